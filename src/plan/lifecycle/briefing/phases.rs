//! Groups the steps of a plan into a few phases, named in the user's terms.

use diagnose::operation::goal::{Goal, GoalEffect};
use model::names::Ordinal;

use super::{Briefer, list_names};
use crate::engine::decision::action::Action;
use crate::engine::decision::maintenance::Maintenance;
use crate::engine::decision::physical_restore::PhysicalRestoreAction;
use crate::engine::decision::{Step, StepId};

const MAX_PHASES: usize = 6;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Phase {
    pub title: String,
    pub steps: Vec<StepId>,
    pub is_irreversible: bool,
}

/// The title of a phase: a text in which `{}` stands for the list of its subjects.
#[derive(Clone, PartialEq)]
struct Label {
    form: String,
    subjects: Vec<String>,
}

struct Group<'a> {
    label: Label,
    steps: Vec<&'a Step>,
}

impl Briefer<'_> {
    pub(super) fn phases(&self) -> Vec<Phase> {
        let steps = &self.plan.steps;
        let mut labels = Vec::from_iter((0..steps.len()).map(|index| self.label(index)));
        if labels.iter().all(Option::is_none) {
            labels = steps.iter().map(|step| Some(own_label(step))).collect();
        }

        // A step without a label belongs to the phase before it, or else to the first.
        let Some(mut label) = labels.iter().flatten().next().cloned() else {
            return Vec::new();
        };
        let mut groups = Vec::new();
        for (step, own) in steps.iter().zip(labels) {
            label = own.unwrap_or(label);
            groups.push(Group {
                label: label.clone(),
                steps: vec![step],
            });
        }
        merge_neighbours(&mut groups, |one, next| one == next);
        if groups.len() > MAX_PHASES {
            merge_neighbours(&mut groups, |one, next| one.form == next.form);
        }
        if groups.len() > MAX_PHASES {
            let rest = groups.split_off(MAX_PHASES - 1).into_iter();
            let steps = Vec::from_iter(rest.flat_map(|group| group.steps));
            let label = Label {
                form: format!("{} more steps", steps.len()),
                subjects: Vec::new(),
            };
            groups.push(Group { label, steps });
        }

        let phase = |Group { label, steps }| Phase {
            title: match &label.subjects[..] {
                [] => label.form,
                subjects => label.form.replace("{}", &list_names(subjects)),
            },
            is_irreversible: steps.iter().any(|step| step.is_irreversible),
            steps: steps.iter().map(|step| step.id.clone()).collect(),
        };
        groups.into_iter().map(phase).collect()
    }

    /// `None` for a step that only serves the mechanism.
    fn label(&self, index: usize) -> Option<Label> {
        let (goal, step) = (self.goal, &self.plan.steps[index]);
        let named = |form: &str, subjects: Vec<String>| {
            let form = form.to_owned();
            Some(Label { form, subjects })
        };
        let plain = |form| named(form, Vec::new());
        let of = |form, member: &Ordinal| named(form, vec![member.name()]);
        let is_stateful_set = self.snapshot.target_workload().is_stateful_set();
        let moves_primary = goal.effect() == GoalEffect::MovesPrimary;
        let is_bootstrapped = (self.actions().take(index))
            .any(|action| matches!(action, Action::CreateBootstrapPod { .. }));

        match (&step.id, &step.action) {
            (_, Action::TestImage { .. }) => plain("check the image"),
            (StepId::PauseRollout | StepId::ContinueRollout, _) => Some(own_label(step)),
            (_, Action::SetVariables { ordinal, .. }) => named(
                "run SET GLOBAL on {}",
                vec![self.snapshot.pod_name(*ordinal)],
            ),
            (_, Action::CreateBootstrapPod { ordinal, .. }) => {
                of("bootstrap the cluster from {}", ordinal)
            }
            (_, Action::PauseForDataCheck { .. }) => plain("pause, so that you can check the data"),
            (_, Action::SetOrdinalRange { .. }) if is_bootstrapped => {
                plain("let the other members join")
            }
            (StepId::StopAll | StepId::StopAllAgain | StepId::DeletePods, _) => {
                plain("stop all servers")
            }
            (_, Action::DeletePvc { name, .. }) => named("delete PVC {}", vec![name.clone()]),
            (StepId::Replace(_) | StepId::Restart(_), _) if !is_stateful_set => {
                Some(own_label(step))
            }
            (StepId::Replace(pod), _) => named("replace {}", vec![pod.clone()]),
            (StepId::Restart(member), _)
                if goal.kind().replaces_member_data && self.is_galera() =>
            {
                of(
                    "restart {}, which copies the data from another member",
                    member,
                )
            }
            (StepId::Restart(member), _) => of("restart {}", member),
            (StepId::CreatePvcs(_), _) if goal == Goal::MovePvc => Some(own_label(step)),
            (StepId::Add(member) | StepId::Seed(member) | StepId::CreatePvcs(member), _) => {
                of("add {}", member)
            }
            (StepId::Start(_) | StepId::Stop(_), _) if !is_stateful_set => Some(own_label(step)),
            (StepId::Start(members), _) => {
                let form = if goal.kind().changes_member_count {
                    "add {}"
                } else {
                    "start {}"
                };
                named(form, members.iter().copied().map(Ordinal::name).collect())
            }
            (StepId::Stop(member), _) if goal.kind().changes_member_count => {
                of("remove {}", member)
            }
            (StepId::Stop(member), _) => of("stop {}", member),
            (StepId::Remove(pod), _) if goal.kind().changes_member_count => {
                named("remove {}", vec![pod.clone()])
            }
            (StepId::ResumeOperator, _) if goal.kind().changes_member_count => {
                Some(own_label(step))
            }
            (_, Action::RequestOperatorSwitchover { to }) => of("make {} the primary", to),
            (_, Action::BeginPrimaryMove { primary_move }) if !moves_primary => {
                of("make {} the primary", &primary_move.to)
            }
            (_, Action::FinishPrimaryMove { ordinal, .. }) if !moves_primary => {
                of("make {} the primary", ordinal)
            }
            (
                _,
                Action::ReadStateFiles { .. }
                | Action::ReadDataDirectories { .. }
                | Action::ReadOtherStatefulSetVolumes { .. }
                | Action::ReadLeftoverVolumes { .. }
                | Action::RecoverPositions { .. },
            ) => match goal {
                Goal::Recover | Goal::Bootstrap => plain("find the member with the newest data"),
                Goal::Scale | Goal::PrunePvcs | Goal::Upgrade => plain("read the volumes"),
                _ => None,
            },
            (_, action) if is_visible(action, goal) => Some(own_label(step)),
            _ => None,
        }
    }
}

/// Whether the step's own description names a phase.
fn is_visible(action: &Action, goal: Goal) -> bool {
    match action {
        Action::MakeReadOnly { .. }
        | Action::MakeWritable { .. }
        | Action::RepointReplicas { .. }
        | Action::RepointServices { .. }
        | Action::PromoteReplica { .. }
        | Action::DrainConnections { .. } => goal.effect() == GoalEffect::MovesPrimary,
        Action::UpgradeSystemTables { .. } => !goal.kind().changes_image,
        Action::EditObject { is_hold, .. } => !is_hold,
        Action::Maintain { work, .. } => **work != Maintenance::RemoveHelper,
        Action::PhysicalRestoreStep { action, .. } => matches!(
            action,
            PhysicalRestoreAction::StageBackup { .. }
                | PhysicalRestoreAction::ArchiveOldData { .. }
                | PhysicalRestoreAction::ReplaceData { .. }
        ),
        Action::SetOrdinalRange { from, to } => from.replicas != to.replicas,
        Action::FencePod { .. }
        | Action::CheckVariables { .. }
        | Action::DeletePods { .. }
        | Action::EvictPod { .. }
        | Action::RecreatePod
        | Action::StopServerAndHoldPod { .. }
        | Action::ReleaseHeldPod { .. }
        | Action::CopyFromDonor { .. }
        | Action::ReplaceDataWithCopy { .. }
        | Action::EraseData { .. }
        | Action::ExpandPvc { .. }
        | Action::SetOperatorReplicaCount { .. }
        | Action::SetReadOnly { .. }
        | Action::ReleaseWriteLock { .. }
        | Action::DumpDatabases { .. }
        | Action::LoadDump { .. }
        | Action::StagedRestoreStep { .. }
        | Action::ChangePasswords { .. }
        | Action::RepairTable { .. } => true,
        _ => false,
    }
}

fn own_label(step: &Step) -> Label {
    let text = &step.description;
    Label {
        form: text.short.as_ref().unwrap_or(&text.full).clone(),
        subjects: Vec::new(),
    }
}

fn merge_neighbours(groups: &mut Vec<Group<'_>>, belong_together: fn(&Label, &Label) -> bool) {
    groups.dedup_by(|next, kept| {
        let merges = belong_together(&kept.label, &next.label);
        if merges {
            kept.steps.append(&mut next.steps);
            next.label
                .subjects
                .retain(|it| !kept.label.subjects.contains(it));
            kept.label.subjects.append(&mut next.label.subjects);
        }
        merges
    });
}
