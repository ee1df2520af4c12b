//! The steps with which any operation but `upgrade` keeps the revision of each member, while a
//! canary is held or a rollout has stopped halfway (safety L).

pub(crate) mod donors;

use diagnose::evidence::start_fault::outdated_system_tables;
use diagnose::manager::rollout::RolloutSettings;
use diagnose::operation::goal::{Goal, GoalEffect};
use model::cluster::member_lookup::responding_server;
use model::cluster::snapshot::Snapshot;
use model::kubernetes::revision::HeldRollout;
use model::names::Ordinal;

use crate::engine::decision::action::Action;
use crate::engine::decision::effect::Effect;
use crate::engine::decision::memo::Memo;
use crate::engine::decision::waiting::{CONVERGENCE_TIMEOUT, wait_decision};
use crate::engine::decision::{Decision, Plan, Step, StepId};

/// Adds the steps without which Kubernetes would give a member another revision.
pub(crate) fn keep_revisions(
    goal: Goal,
    snapshot: &Snapshot,
    memo: &Memo,
    decision: Decision,
) -> Decision {
    let Decision::Proceed(mut plan) = decision else {
        return decision;
    };
    if plan.steps.first().is_none_or(|step| step.is_emergency) {
        return Decision::Proceed(plan);
    }
    let set = snapshot.target_workload();
    let Some(rollout) = snapshot.held_rollout(set) else {
        if let Some(step) = read_volumes_step(snapshot, memo, &plan) {
            plan.steps.insert(0, step);
        }
        return Decision::Proceed(plan);
    };

    let partition = rollout.first_new - memo.original_ordinal_range.start();
    let ends_old_pod = ends_pod_above_partition(snapshot, &rollout, &plan);
    let pause = rollout_with_partition(snapshot, partition);
    if ends_old_pod && pause.is_none() {
        let why = "mariadb-operator has not applied the partition yet";
        return wait_decision(why, CONVERGENCE_TIMEOUT);
    }
    // Any work on the servers can make an old pod unready for a moment, such as a donor.
    let touches_servers = !matches!(
        goal.effect(),
        GoalEffect::ChangesOperatorSettings | GoalEffect::ChangesPvcs
    );
    if let Some((from, to)) = pause
        && (ends_old_pod || (touches_servers && rollout.exposes_unready_members(set)))
    {
        let description = (
            format!("pause the rollout at partition {partition}"),
            format!(", so that the pods below it keep {}", rollout.old.image),
        );
        let step = Step::new(StepId::PauseRollout, description, set_partition(from, to));
        plan.steps.insert(0, step);
    }

    if let Some(index) = first_start_from_zero(&plan)
        && set.replicas == 0
        && rollout.holds_back(memo.original_ordinal_range.first)
        && !plan.steps.iter().any(is_continuation)
        && !rollout.is_old_revision_current(set)
    {
        if !rollout.is_template_old(set) {
            plan.steps.insert(index, restore_revision_step(&rollout));
        } else if index == 0 {
            let why = "the StatefulSet has not taken its earlier revision back yet";
            return wait_decision(why, CONVERGENCE_TIMEOUT);
        }
    }
    Decision::Proceed(plan)
}

/// The step that gives `member` and all above it the new revision, if it is held back. It is needed
/// if only canaries can give it their data.
pub(crate) fn continue_rollout_step(
    snapshot: &Snapshot,
    member: Ordinal,
    start: u32,
) -> Option<Step> {
    let set = snapshot.target_workload();
    let rollout = (snapshot.held_rollout(set)).filter(|rollout| rollout.holds_back(member))?;
    let from = RolloutSettings::from_snapshot(snapshot).filter(|_| set.owns_member(member))?;
    let members = (member.number()..rollout.first_new).map(|number| member.with_number(number));
    let description = (
        format!("give {} {}", snapshot.pod_list(members), rollout.new.image),
        ": the older version could not join or copy the newer one",
    );
    let to = from.with_partition(member.number() - start);
    let step = Step::new(
        StepId::ContinueRollout,
        description,
        set_partition(from, to),
    );
    Some(step.into_irreversible())
}

/// The servers that have got system tables of an older series, and can convert them.
pub(crate) fn members_to_convert(snapshot: &Snapshot, memo: &Memo) -> Vec<Ordinal> {
    let is_due = |member: &Ordinal| {
        outdated_system_tables(snapshot, *member).is_some()
            && responding_server(snapshot, *member)
                .is_some_and(|server| server.limited_account.is_none())
            && !memo.converted_members.contains(member)
    };
    snapshot.desired_ordinals().filter(is_due).collect()
}

fn is_continuation(step: &Step) -> bool {
    step.id == StepId::ContinueRollout
}

const fn set_partition(from: RolloutSettings, to: RolloutSettings) -> Action {
    Action::SetImageAndPartition {
        from,
        to,
        template_revision: None,
    }
}

/// The present settings, and those with `partition`. `None` if they are the same.
fn rollout_with_partition(
    snapshot: &Snapshot,
    partition: u32,
) -> Option<(RolloutSettings, RolloutSettings)> {
    let from = RolloutSettings::from_snapshot(snapshot)?;
    let to = from.with_partition(partition);
    (from != to).then_some((from, to))
}

/// Whether the plan ends the pod of a member that the rollout has only not reached yet.
fn ends_pod_above_partition(snapshot: &Snapshot, rollout: &HeldRollout, plan: &Plan) -> bool {
    let set = snapshot.target_workload();
    let steps = plan.steps.iter().take_while(|step| !is_continuation(step));
    let mut effects = steps.flat_map(|step| step.action.effects(snapshot));
    effects.any(|effect| match effect {
        Effect::Replaces(member) | Effect::Holds(member) | Effect::Removes(member) => {
            set.owns_member(member)
                && rollout.holds_back(member)
                && member.number() >= set.first_released_ordinal()
        }
        _ => false,
    })
}

fn first_start_from_zero(plan: &Plan) -> Option<usize> {
    plan.steps.iter().position(|step| {
        (step.action.old_and_new_ordinal_range())
            .is_some_and(|(from, to)| from.replicas == 0 && to.replicas > 0)
    })
}

fn restore_revision_step(rollout: &HeldRollout) -> Step {
    let revision = rollout.old.clone();
    let description = (
        format!(
            "let the StatefulSet recall its revision with {}",
            revision.image
        ),
        ", which it forgets without pods",
    );
    let action = Action::RestoreCurrentRevision { revision };
    Step::new(StepId::RestoreRevision, description, action).into_unconfirmed()
}

/// The step that reads the series of the volumes, before a StatefulSet is started that may have held
/// a canary when another client scaled it to 0.
fn read_volumes_step(snapshot: &Snapshot, memo: &Memo, plan: &Plan) -> Option<Step> {
    let set = snapshot.target_workload();
    let results = &memo.volume_read_results;
    let (_, range) = plan.steps[first_start_from_zero(plan)?]
        .action
        .old_and_new_ordinal_range()?;
    let is_due = set.replicas == 0
        && set.has_partition()
        && set.owns_member(range.first)
        && snapshot.revisions_of_older_series(set).next().is_some()
        && results.data_directories.is_empty()
        && results.unreadable_directories.is_empty();
    let ordinals = range.ordinals().collect();
    is_due.then(|| {
        let description = ("read the volumes", ", to start each with its own series");
        let action = Action::ReadDataDirectories { ordinals };
        Step::new(StepId::ReadVolumes, description, action).into_unconfirmed()
    })
}
