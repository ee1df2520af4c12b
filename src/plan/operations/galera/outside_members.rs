//! How `galera recover`, `galera bootstrap` and `start` handle members outside of the StatefulSet:
//! they read the stopped ones, or refuse with advice on how to continue (safety A11).

use super::progress::{BootstrapProgress, RecoveryProgress};
use std::collections::BTreeSet;

use diagnose::galera::bootstrap_election::outside::{
    BootstrapNodeState, ExternalMemberAssessment, ExternalMemberConflict,
    ExternalMemberConflictKind, LastPrimaryComponent, assess_external_members,
    is_in_primary_component,
};
use diagnose::report::advice::SpecChange;
use diagnose::report::command::{NextCommand, Verb};
use diagnose::report::refusal::Refusal;
use diagnose::report::refusal::loss_token::DataLossToken;
use diagnose::report::rules::operations as rules;
use diagnose::volumes::data_volume::member_count_from_claims;
use model::cluster::outside::{ExternalMembersRecord, OtherStatefulSet};
use model::cluster::snapshot::Snapshot;
use model::names::{Ordinal, Target};

use diagnose::manager;

use crate::engine::decision::action::Action;
use crate::engine::decision::memo::Memo;
use crate::engine::decision::waiting::{SHUTDOWN_TIMEOUT, wait_decision};
use crate::engine::decision::{Decision, Note, Step, StepId};

/// Collects the Galera members that do not belong to this StatefulSet, from the last primary view
/// that the responding servers report.
pub(crate) fn external_members_in_last_view(snapshot: &Snapshot) -> ExternalMembersRecord {
    let views = snapshot.members.values().filter_map(|member| {
        Some(
            &member
                .server
                .known()?
                .galera
                .as_ref()?
                .last_primary_view_members,
        )
    });
    let rows = views.max_by_key(|view| view.len()).into_iter().flatten();
    let (arbitrators, servers): (Vec<_>, Vec<_>) = rows.partition(|row| row.address.is_empty());

    // Members may have any `wsrep_node_name`, so a foreign name alone proves nothing.
    let own_count = (member_count_from_claims(snapshot).unwrap_or_default() as usize)
        .max(snapshot.members.len());
    let last_view = servers
        .iter()
        .filter(|row| {
            servers.len() > own_count
                && Ordinal::from_pod_name(&snapshot.target.name, &row.name).is_none()
        })
        .map(|row| {
            row.name
                .replace(|c: char| c.is_whitespace() || c == '+', "_")
        });

    ExternalMembersRecord {
        members_in_last_view: last_view.collect(),
        arbitrator_count: arbitrators
            .len()
            .max(snapshot.members_outside_stateful_set.arbitrator_count),
        ..ExternalMembersRecord::default()
    }
}

/// Refuses to stop the pods for a recovery if members outside this StatefulSet are, or may be, a
/// primary component that the pods could still join.
pub(crate) fn refuse_if_primary_may_exist_elsewhere(
    snapshot: &Snapshot,
    memo: &Memo,
    recovery: &RecoveryProgress,
) -> Option<Refusal> {
    let name = &snapshot.target.name;
    let other_members = || {
        snapshot
            .members_outside_stateful_set
            .other_stateful_sets
            .iter()
            .flat_map(|set| {
                let ordinals = set.snapshot.members.keys();
                ordinals.map(move |ordinal| (set, *ordinal))
            })
    };

    let primary_members: Vec<String> = other_members()
        .filter(|(set, ordinal)| {
            !set.is_membership_presumed && is_in_primary_component(set, *ordinal)
        })
        .map(|(set, ordinal)| set.member_name(ordinal, &snapshot.target))
        .collect();
    if !primary_members.is_empty() {
        let summary = format!(
            "the cluster of {name} has a primary component on {}: a bootstrap would create a \
             second one. The pods of {name} join it as soon as they can reach it",
            primary_members.join(", ")
        );
        let refusal = Refusal::new(&rules::MEMBERS_ELSEWHERE, summary);
        return Some(refusal.suggest(Verb::Wait, &format!("{name} --for=synced")));
    }

    let observed: BTreeSet<String> = other_members()
        .map(|(set, ordinal)| set.snapshot.pod_name(ordinal))
        .collect();
    let unobserved: Vec<&String> = recovery
        .members_outside_stateful_set
        .members_in_last_view
        .difference(&observed)
        .collect();
    if unobserved.is_empty() || recovery.bootstrap_choice.is_some() {
        return None;
    }

    let summary = format!(
        "the last primary component of {name} had members that cannot be checked, and that may \
         still be Primary"
    );
    let evidence = unobserved
        .iter()
        .map(|member| format!("member of the last primary component: {member}"));
    let advice = "If one of them runs, repair the network: the members then rejoin by \
                    themselves. Otherwise choose a member to bootstrap.";
    let first_pod = snapshot.pod_name(memo.original_ordinal_range.first);
    Some(
        Refusal::new(&rules::MEMBERS_ELSEWHERE, summary)
            .with_evidence(evidence.chain([advice.to_owned()]))
            .suggest(Verb::Bootstrap, &first_pod),
    )
}

/// The step that reads the volumes of the other StatefulSets in the same Galera cluster.
/// StatefulSets that have pods are skipped, because their servers may start at any moment.
pub(crate) fn read_other_stateful_set_volumes_step(
    snapshot: &Snapshot,
    recovery: &RecoveryProgress,
) -> Option<Step> {
    let mut stateful_sets = Vec::new();
    let mut unread_members = Vec::new();
    for set in snapshot
        .members_outside_stateful_set
        .other_stateful_sets
        .iter()
        .filter(|set| !set.has_pods())
    {
        let ordinals = set.snapshot.members.keys();
        let unread: Vec<String> = ordinals
            .map(|ordinal| set.member_name(*ordinal, &snapshot.target))
            .filter(|member| {
                !recovery
                    .members_outside_stateful_set
                    .volumes_by_member
                    .contains_key(member)
            })
            .collect();
        if !unread.is_empty() {
            stateful_sets.push(set.snapshot.target.clone());
            unread_members.extend(unread);
        }
    }

    (!stateful_sets.is_empty()).then(|| {
        let description = (
            "read the state files of the members outside of this StatefulSet",
            format!(
                " ({}) with helper pods, and recover their positions if necessary",
                unread_members.join(", ")
            ),
        );
        Step::new(
            StepId::ReadOtherSets,
            description,
            Action::ReadOtherStatefulSetVolumes { stateful_sets },
        )
    })
}

/// Decides to wait while another StatefulSet of the same Galera cluster is being scaled to 0,
/// because its volumes can be read only once its pods are gone.
pub(crate) fn wait_for_other_stateful_set_to_stop(snapshot: &Snapshot) -> Option<Decision> {
    let sets = snapshot
        .members_outside_stateful_set
        .other_stateful_sets
        .iter();
    let stopping = sets
        .filter(|set| set.snapshot.desired_member_count() == 0)
        .flat_map(|set| set.snapshot.members.values())
        .find_map(|member| {
            member
                .pod
                .as_ref()
                .filter(|pod| pod.deletion_timestamp.is_some())
        })?;
    Some(wait_decision(
        format!("{} is stopping", stopping.name),
        SHUTDOWN_TIMEOUT,
    ))
}

/// A sentence that advises adding a pod of `other` to the `wsrep_cluster_address` of the
/// StatefulSet `name`. Empty if the address already includes `other`.
fn cluster_address_advice(name: &str, other: &OtherStatefulSet) -> String {
    if other.is_in_cluster_address {
        return String::new();
    }

    let set = other.snapshot.target_workload();
    let pod = other.snapshot.pod_name(set.first_ordinal());
    format!(
        " Before they start, make sure that wsrep_cluster_address of {name} contains {pod}.{}.{}: otherwise they do not find it.",
        set.service_name, set.namespace
    )
}

/// Compares the member that is about to be bootstrapped with the Galera members that do not belong
/// to its StatefulSet.
pub struct ExternalMembersComparison<'a> {
    snapshot: &'a Snapshot,
    memo: &'a Memo,
    progress: &'a BootstrapProgress,
    bootstrap_ordinal: Ordinal,
    bootstrap_node_state: BootstrapNodeState,
    pub assessment: ExternalMemberAssessment,
}

impl<'a> ExternalMembersComparison<'a> {
    pub fn new(
        snapshot: &'a Snapshot,
        memo: &'a Memo,
        progress: &'a BootstrapProgress,
        bootstrap_ordinal: Ordinal,
        bootstrap_node_state: BootstrapNodeState,
    ) -> Self {
        let assessment = assess_external_members(
            snapshot,
            &progress.recovery.members_outside_stateful_set,
            &bootstrap_node_state,
        );
        Self {
            snapshot,
            memo,
            progress,
            bootstrap_ordinal,
            bootstrap_node_state,
            assessment,
        }
    }

    /// Refuses if a member outside the StatefulSet may be Primary, because a bootstrap would then
    /// create a second cluster.
    pub(crate) fn refuse_second_primary_component(&self) -> Option<Refusal> {
        let mut conflicts = self.assessment.conflicts.iter();
        conflicts
            .any(ExternalMemberConflict::may_be_primary)
            .then(|| self.conflict_refusal())
    }

    /// Refuses if any member outside the StatefulSet conflicts with the bootstrap, for example
    /// because it is Primary or has newer data.
    pub(crate) fn refuse_any_conflict(&self) -> Option<Refusal> {
        (!self.assessment.conflicts.is_empty()).then(|| self.conflict_refusal())
    }

    /// The data that members outside the StatefulSet would lose by the bootstrap. Each entry is an
    /// `--accept-data-loss` value and a description of the loss.
    pub(crate) fn loss_tokens_and_descriptions(&self) -> Vec<(DataLossToken, String)> {
        let bootstrap_seqno = self.bootstrap_node_state.seqno;
        let loss_of = |conflict: &ExternalMemberConflict| {
            let range = match conflict.kind {
                ExternalMemberConflictKind::Ahead { seqno } => {
                    format!("{}-{seqno}", bootstrap_seqno + 1)
                }
                ExternalMemberConflictKind::Diverged { state_uuid, seqno } => {
                    format!("{state_uuid}:{seqno}")
                }
                _ => format!("after-{bootstrap_seqno}"),
            };
            let description = format!(
                "lost: data outside of this StatefulSet: {}",
                conflict.describe()
            );
            (
                DataLossToken(format!("{}:{range}", conflict.member)),
                description,
            )
        };
        self.assessment.conflicts.iter().map(loss_of).collect()
    }

    /// Notes for the user about the members outside the StatefulSet, shown before the bootstrap.
    pub fn notes(&self) -> Vec<Note> {
        let mut notes = Vec::new();
        if let Some(caveat) = self.assessment.unread_members_warning() {
            notes.push(Note::warning(caveat + "."));
        }

        for conflict in &self.assessment.conflicts {
            notes.push(Note::warning(format!(
                "Delete the data of {} before it starts again. Otherwise it may join by IST and \
                 keep rows that no other member has.",
                conflict.member
            )));
        }

        for set in &self
            .snapshot
            .members_outside_stateful_set
            .other_stateful_sets
        {
            let mut ordinals = set.snapshot.members.keys();
            let is_behind = ordinals.any(|ordinal| {
                let member = set.member_name(*ordinal, &self.snapshot.target);
                self.assessment
                    .seqnos_of_members_behind
                    .contains_key(&member)
            });
            if is_behind {
                notes.push(Note::warning(format!(
                    "StatefulSet {} was read, and has no later data. It stays stopped: its members \
                     join when it is scaled up afterwards.",
                    set.snapshot.target.name
                )));
            }
        }
        notes
    }

    fn conflict_refusal(&self) -> Refusal {
        let name = &self.snapshot.target.name;
        let conflicts = &self.assessment.conflicts;
        let risk = if conflicts.iter().any(ExternalMemberConflict::may_be_primary) {
            "create a second primary component"
        } else {
            "lose data"
        };
        let summary = format!(
            "the cluster has members outside of StatefulSet {name}, and a bootstrap of {} at \
             seqno {} could {risk}",
            self.snapshot.pod_name(self.bootstrap_ordinal),
            self.bootstrap_node_state.seqno
        );

        let (advice, commands) = self.advice_and_commands();
        Refusal::new(&rules::MEMBERS_ELSEWHERE, summary)
            .with_evidence(
                conflicts
                    .iter()
                    .map(ExternalMemberConflict::describe)
                    .chain([advice]),
            )
            .with_commands(commands)
    }

    /// Advice on how to resolve the conflict with members outside the StatefulSet, and the commands
    /// that do it.
    fn advice_and_commands(&self) -> (String, Vec<NextCommand>) {
        let own_target = &self.snapshot.target;
        let name = &self.snapshot.target.name;
        let find_conflicting_set =
            |is_match: &dyn Fn(&ExternalMemberConflictKind, &OtherStatefulSet) -> bool| {
                self.assessment.conflicts.iter().find_map(|conflict| {
                    let set = &self
                        .snapshot
                        .members_outside_stateful_set
                        .other_stateful_sets[conflict.stateful_set_index?];
                    is_match(&conflict.kind, set).then_some(set)
                })
            };

        if let Some(set) = find_conflicting_set(&|kind, _| {
            *kind == ExternalMemberConflictKind::Primary { can_join: false }
        }) {
            let other = &set.snapshot.target.name;
            let advice = format!(
                "{name} may have rows that {other} lacks, and only you can choose which to keep. \
                 For those of {other}, delete the PVCs of {name} and scale it up. For those of \
                 {name}, stop {other} and run this command again."
            );
            return (
                advice,
                vec![command_for_other_stateful_set(
                    set,
                    own_target,
                    &format!("status {other}"),
                )],
            );
        }

        if let Some(set) = find_conflicting_set(&|kind, _| {
            matches!(kind, ExternalMemberConflictKind::Primary { .. })
        }) {
            let advice =
                format!("No bootstrap is required: the pods of {name} join when they start.");
            return (
                advice + &cluster_address_advice(name, set),
                self.commands_to_join(),
            );
        }

        if let Some(set) =
            find_conflicting_set(&|kind, _| *kind == ExternalMemberConflictKind::MayBePrimary)
        {
            let status = format!("status {}", set.snapshot.target.name);
            let advice = "Bring that server back, or prove that it is off.".to_owned();
            return (
                advice,
                vec![command_for_other_stateful_set(set, own_target, &status)],
            );
        }

        // The recovery of the other StatefulSet stops its pods, and reads this one in turn.
        let ahead = find_conflicting_set(&|kind, _| {
            matches!(kind, ExternalMemberConflictKind::Ahead { .. })
        });
        if let Some(set) = ahead.or_else(|| find_conflicting_set(&|_, set| set.has_pods())) {
            let other = &set.snapshot.target.name;
            let advice =
                format!("Recover {other} first. Then start the pods of {name}: they join it.");
            let recover =
                command_for_other_stateful_set(set, own_target, &recovery_arguments(&set.snapshot));
            let commands = [vec![recover], self.commands_to_join()].concat();
            return (advice + &cluster_address_advice(name, set), commands);
        }

        self.advice_for_unverifiable_members()
    }

    fn advice_for_unverifiable_members(&self) -> (String, Vec<NextCommand>) {
        let name = &self.snapshot.target.name;
        let replicas = self.memo.original_ordinal_range.replicas;

        let members_with_pvcs = member_count_from_claims(self.snapshot).unwrap_or_default();
        if members_with_pvcs > replicas
            && matches!(
                self.bootstrap_node_state.last_component,
                LastPrimaryComponent::HasUnknownMembers { .. }
                    | LastPrimaryComponent::OtherMemberStoppedLater { .. }
            )
        {
            let advice = format!(
                "{name} has the PVCs of {members_with_pvcs} members: recover it with all of them."
            );
            let recover = format!("galera recover {name} --replicas {members_with_pvcs}");
            return (
                advice,
                vec![Verb::GiveUp.command(name), NextCommand::plugin(&recover)],
            );
        }

        let advice = format!(
            "Only you can check the other members. If one runs or has the data to keep, make it \
             Primary, then start the pods of {name}: they join it. Bootstrap here only if none \
             runs and you accept the loss."
        );
        let replicas_flag = if self.was_scaled_to_zero_at_start()
            && manager::declared_member_count(self.snapshot).is_none()
        {
            format!(" --replicas {replicas}")
        } else {
            String::new()
        };

        let losses = self.loss_tokens_and_descriptions();
        let bootstrap = format!(
            "galera bootstrap {}{replicas_flag} --accept-data-loss={}",
            self.snapshot.pod_name(self.bootstrap_ordinal),
            DataLossToken::join(losses.iter().map(|(loss, _)| loss)).0
        );
        let abort = Verb::Abort.command(name);
        (advice, vec![abort, NextCommand::plugin(&bootstrap)])
    }

    /// The commands that start the pods of the StatefulSet without a bootstrap.
    fn commands_to_join(&self) -> Vec<NextCommand> {
        let name = &self.snapshot.target.name;
        let mut commands = vec![Verb::Abort.command(name)];
        if self.was_scaled_to_zero_at_start() {
            let replicas = self.memo.original_ordinal_range.replicas;
            commands.push(SpecChange::Scale(replicas).of_stateful_set(name));
        }
        commands.push(Verb::Wait.command(&format!("{name} --for=synced")));
        commands
    }

    /// Whether the StatefulSet was already scaled to 0 when this operation began. If so, an abort
    /// starts no pods.
    const fn was_scaled_to_zero_at_start(&self) -> bool {
        self.progress.recovery.member_count_from_user.is_some()
            || self.progress.last_stopped_grastate.is_some()
    }
}

/// The plugin's command-line arguments that recover the cluster from the StatefulSet's current
/// state.
#[must_use]
pub fn recovery_arguments(snapshot: &Snapshot) -> String {
    let name = &snapshot.target.name;
    let undertaking = snapshot.objects.journal_summary.as_result();
    if undertaking.is_ok_and(|undertaking| undertaking.unfinished_operation.is_some()) {
        return format!("operation resume {name}");
    }

    let is_unsized = snapshot.target_workload().replicas == 0
        && manager::declared_member_count(snapshot).is_none();
    match member_count_from_claims(snapshot).filter(|_| is_unsized) {
        Some(members) => format!("galera recover {name} --replicas {members}"),
        None => format!("galera recover {name}"),
    }
}

/// A plugin command for another StatefulSet, which may be in another namespace.
fn command_for_other_stateful_set(
    set: &OtherStatefulSet,
    own_target: &Target,
    arguments: &str,
) -> NextCommand {
    match &set.snapshot.target.namespace {
        namespace if *namespace == own_target.namespace => NextCommand::plugin(arguments),
        namespace => NextCommand::plugin(&format!("{arguments} -n {namespace}")),
    }
}
