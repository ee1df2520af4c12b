//! Recovers a Galera cluster that has no primary component: stops the remaining pods, reads every
//! data directory, recovers the positions that the files do not contain, elects a member, and
//! bootstraps it.
//!
//! The steps after the election are not known before it, so the user confirms twice: before the
//! data directories are read, and before the bootstrap.

mod after_election;
pub(crate) mod before_election;
pub(crate) mod keep_one;
mod refusals;
pub mod stages;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use diagnose::galera::bootstrap_election::outside::{BootstrapNodeState, LastPrimaryComponent};
use diagnose::galera::bootstrap_election::{Election, elect_from_files};
use diagnose::manager::declared_member_count;
use diagnose::manifests::helper::GrastateChange;
use diagnose::operation::goal::Goal;
use diagnose::recover::{
    RecoveryStrategy, are_all_members_synced, are_probes_denied, choose_recovery_strategy,
    choose_strategy_with, is_about_diverged_members, plan_grastate_changes,
};
use diagnose::report::command::Verb;
use model::cluster::member_lookup::member_pod;
use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::galera::grastate::Grastate;
use model::kubernetes::ordinal_range::OrdinalRange;
use model::names::Ordinal;
use model::volumes::disk::DataDirState;

use diagnose::galera::stop_record::{BootstrapNode, ClusterStopRecord};

use self::after_election::steps_after_election;
use self::before_election::decide_before_election;
use self::refusals::recovery_impossible_refusal;
use super::abort::plan_bootstrap_abort;
use super::bootstrap_sequence::{
    check_changes_during_bootstrap, cleanup_steps, decide_after_bootstrap, running_cluster_summary,
    second_cluster_refusal, steps_to_repeat_election,
};
use super::chosen_bootstrap_node::{RecoveryRequest, refuse_unusable_chosen_member};
use super::outside_members::ExternalMembersComparison;
use super::progress::{BootstrapProgress, RecoveryProgress};
use super::recovery_obstacles::refuse_unsafe_recovery;
use super::{hold_traffic, outside_members, scaled_to_zero};
use crate::engine::decision::action::Action;
use crate::engine::decision::action_results::ActionResults;
use crate::engine::decision::begin_decision::BeginDecision;
use crate::engine::decision::memo::Memo;
use crate::engine::decision::waiting::{CONVERGENCE_TIMEOUT, wait_decision};
use crate::engine::decision::{Decision, StartedStep, Step, StepId};
use crate::engine::operator_settings;
use crate::engine::procedure::{OperationSummary, Outlook, Procedure, Traits, Wording};
use crate::operations::galera::init_containers;
use crate::operations::galera::scaled_to_zero::pvcs_outside_range;

pub(crate) fn begin_recovery(
    request: &RecoveryRequest,
    snapshot: &Snapshot,
    stop_record: Option<&ClusterStopRecord>,
) -> Result<BeginDecision<RecoverProcedure>, Why> {
    if request.holds_traffic
        && let Some(refusal) = hold_traffic::refuse_if_traffic_cannot_be_held(snapshot)?
    {
        return Ok(BeginDecision::Refuse(refusal));
    }

    let adds_passwords = request.adds_passwords || are_probes_denied(snapshot);
    let decision = match operator_settings::begin_operator_recovery(
        snapshot,
        stop_record,
        request.adds_passwords,
    )
    .filter(|_| request.bootstrap_choice.is_none())
    .filter(|_| stop_record.is_none() || request.member_count_from_user.is_none())
    {
        // The operator cannot be told to keep clients away.
        Some(decision)
            if !(request.holds_traffic && matches!(decision, BeginDecision::Wait { .. })) =>
        {
            decision.map(|()| RecoveryProgress {
                began_at: Some(snapshot.taken_at),
                ..RecoveryProgress::default()
            })
        }
        _ => begin_recovery_by_plugin(request, snapshot, stop_record)?,
    };

    let new_state_uuid = keep_one::new_state_uuid(request, &snapshot.target, snapshot.taken_at);
    let decision = decision.map_memo(|memo| Memo {
        new_state_uuid,
        ..memo
    });
    Ok(decision.map(|recovery| {
        let mut procedure = RecoverProcedure::new(RecoveryProgress {
            holds_traffic: request.holds_traffic,
            may_replace_uuid: new_state_uuid.is_some(),
            ..recovery
        });
        procedure.progress.volume_passwords.are_needed = adds_passwords;
        procedure
    }))
}

/// Begins a recovery that the plugin carries out itself, as opposed to one left to
/// mariadb-operator.
fn begin_recovery_by_plugin(
    request: &RecoveryRequest,
    snapshot: &Snapshot,
    stop_record: Option<&ClusterStopRecord>,
) -> Result<BeginDecision<RecoveryProgress>, Why> {
    if let Some(decision) =
        scaled_to_zero::begin_recovery_from_zero(request, snapshot, stop_record)?
    {
        return Ok(decision);
    }

    let bootstrap_choice = request.bootstrap_choice.clone();
    let replaces_uuid = keep_one::keeps_one_member(request);
    Ok(match choose_strategy_with(snapshot, replaces_uuid) {
        RecoveryStrategy::Refused(finding) if is_about_diverged_members(&finding) => {
            BeginDecision::Refuse(keep_one::choice_required_refusal(
                request, snapshot, &finding,
            ))
        }
        RecoveryStrategy::NotNeeded => decide_without_recovery(snapshot),
        RecoveryStrategy::Wait {
            reason,
            timeout,
            bootstrap_after_timeout,
        } => {
            let recovery = RecoveryProgress {
                has_waited_for_quorum: true,
                bootstrap_choice,
                members_outside_stateful_set: outside_members::external_members_in_last_view(
                    snapshot,
                ),
                ..RecoveryProgress::default()
            };
            let memo = Memo::new(snapshot);
            // With an obstacle, the command only waits: members elsewhere may restore the quorum.
            let operation_after_timeout = bootstrap_after_timeout
                .filter(|_| refuse_unsafe_recovery(snapshot, &memo, &recovery).is_none())
                .map(|_| (Box::new(memo), recovery));
            BeginDecision::Wait {
                why: reason,
                limit: timeout,
                operation_after_timeout,
            }
        }
        RecoveryStrategy::Bootstrap { .. } => {
            let refusal = bootstrap_choice
                .as_ref()
                // A zero UUID would count as unusable. The election checks the data later.
                .filter(|choice| {
                    !replaces_uuid || snapshot.desired_ordinals().all(|it| it != choice.ordinal)
                })
                .and_then(|choice| refuse_unusable_chosen_member(snapshot, choice));
            let recovery = RecoveryProgress {
                bootstrap_choice,
                began_at: Some(snapshot.taken_at),
                members_outside_stateful_set: outside_members::external_members_in_last_view(
                    snapshot,
                ),
                ..RecoveryProgress::default()
            };
            let memo = Memo::new(snapshot);
            match refusal.or_else(|| refuse_unsafe_recovery(snapshot, &memo, &recovery)) {
                Some(refusal) => BeginDecision::Refuse(refusal),
                None => BeginDecision::Begin(Box::new(memo), recovery),
            }
        }
        other => BeginDecision::Refuse(recovery_impossible_refusal(snapshot, &other)),
    })
}

/// All members are Synced, but clients reach only those whose pods are Ready.
fn decide_without_recovery(snapshot: &Snapshot) -> BeginDecision<RecoveryProgress> {
    let is_unready =
        |member: &Ordinal| member_pod(snapshot, *member).is_some_and(|pod| !pod.is_ready);
    let unready = snapshot.pod_list(snapshot.desired_ordinals().filter(is_unready));
    if unready.is_empty() {
        let name = &snapshot.target.name;
        return BeginDecision::NothingToDo(format!(
            "{name} is healthy: there is nothing to recover"
        ));
    }
    BeginDecision::Wait {
        why: format!("all members are Synced and need no recovery; not Ready yet: {unready}"),
        limit: CONVERGENCE_TIMEOUT,
        operation_after_timeout: None,
    }
}

/// What the journal stores about a recovery.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct RecoverProcedure {
    pub progress: BootstrapProgress,
}

impl RecoverProcedure {
    #[must_use]
    pub fn new(recovery: RecoveryProgress) -> Self {
        let progress = BootstrapProgress {
            recovery,
            ..BootstrapProgress::default()
        };
        Self { progress }
    }
}

impl Procedure for RecoverProcedure {
    fn decide(&self, snapshot: &Snapshot, memo: &Memo) -> Result<Decision, Why> {
        let decision = decide_recovery(snapshot, memo, &self.progress)?;
        Ok(super::arbitrator::hold_bootstrap(snapshot, decision))
    }

    fn traits(&self) -> Traits<'_> {
        Traits {
            target_ordinal: self
                .progress
                .recovery
                .bootstrap_choice
                .as_ref()
                .map(|choice| choice.ordinal),
            ..Traits::default()
        }
    }

    fn wording(&self, outlook: &Outlook<'_>) -> Wording {
        let name = &outlook.snapshot.target.name;
        let is_chosen = outlook.goal == Goal::Bootstrap;
        let title = match outlook.bootstrap_node.map(Ordinal::name) {
            None => {
                format!("Recover {name}: read the members first, and ask again before a bootstrap")
            }
            Some(node) if is_chosen => format!("Bootstrap {name} from {node}, as you chose"),
            Some(node) => format!("Bootstrap {name} from {node}, which has the newest data"),
        };
        let is_loss_unknown = is_chosen && outlook.bootstrap_node.is_none() && !outlook.is_aborting;
        Wording {
            title: Some(title),
            data: is_loss_unknown
                .then(|| "Not known yet: the next plan names what is lost.".to_owned()),
            way_back: outlook
                .is_irreversible()
                .then(|| "None after the bootstrap.".to_owned()),
        }
    }

    fn final_remarks(&self, snapshot: &Snapshot) -> Vec<String> {
        let record = &self.progress.recovery.members_outside_stateful_set;
        Vec::from_iter(super::arbitrator::missing_vote_remark(snapshot, record))
    }

    fn completion_summary(
        &self,
        snapshot: &Snapshot,
        _stop_record: Option<&ClusterStopRecord>,
    ) -> OperationSummary {
        let left_out = &self.progress.incompatible_joiners;
        if left_out.is_empty() {
            return running_cluster_summary(snapshot, !self.progress.recovery.may_replace_uuid);
        }
        let name = &snapshot.target.name;
        let pods = snapshot.pod_list(left_out);
        OperationSummary::new(format!(
            "{name} is running without {pods}, whose image lacks the Galera protocol of the other members (MDB195)."
        ))
        .suggest(Verb::Status, name)
    }

    fn tolerates_failed_start(&self, member: Ordinal) -> bool {
        self.progress.incompatible_joiners.contains(&member)
    }

    fn record_observations(&mut self, snapshot: &Snapshot) {
        self.progress.record_incompatible_joiners(snapshot);
    }

    fn plan_abort(
        &self,
        snapshot: &Snapshot,
        memo: &Memo,
        started_steps: &[StartedStep],
    ) -> Decision {
        plan_bootstrap_abort(snapshot, memo, &self.progress, started_steps)
    }

    fn record_step_start(&mut self, step: &Step, _at: Timestamp) {
        self.progress.record_step_start(step);
    }

    fn record_result(&mut self, action: &Action, results: &ActionResults, is_aborting: bool) {
        self.progress.record_result(action, results, is_aborting);
    }

    fn forget_failures(&mut self) {
        self.progress.forget_failures();
    }
}

/// Decides what a recovery does next.
///
/// # Errors
/// If required information about the cluster could not be read.
pub(crate) fn decide_recovery(
    snapshot: &Snapshot,
    memo: &Memo,
    progress: &BootstrapProgress,
) -> Result<Decision, Why> {
    if let Some(step_id) = &memo.split_brain_stop_step_id {
        return Ok(Decision::Refuse(second_cluster_refusal(snapshot, step_id)));
    }
    if let Some(decision) = check_changes_during_bootstrap(snapshot, memo, progress) {
        return Ok(decision);
    }

    let current_range = snapshot.ordinal_range();
    let Some(bootstrap_node) = progress.bootstrap_node else {
        return decide_before_election(snapshot, memo, progress, current_range);
    };
    Ok(
        match decide_after_bootstrap(snapshot, memo, progress, bootstrap_node, current_range) {
            Some(decision) => decision,
            None if progress.has_bootstrapped => {
                Decision::take(steps_to_repeat_election(memo, None))
            }
            None => decide_after_election(snapshot, memo, progress, bootstrap_node, current_range),
        },
    )
}

fn run_election(snapshot: &Snapshot, memo: &Memo) -> Election {
    let mut volumes = memo.volume_read_results.clone();
    if let Some(uuid) = memo.new_state_uuid {
        keep_one::replace_zero_uuid(&mut volumes, uuid);
    }
    elect_from_files(
        snapshot,
        &volumes.data_directories,
        &volumes.unreadable_directories,
        &volumes.recovered_positions,
    )
}

/// Compares the data of the member `ordinal` with that of the Galera members outside the
/// StatefulSet. Returns `None` if the position of `ordinal` is unknown.
fn compare_with_external_members<'a>(
    snapshot: &'a Snapshot,
    memo: &'a Memo,
    progress: &'a BootstrapProgress,
    ordinal: Ordinal,
    election: &Election,
) -> Option<ExternalMembersComparison<'a>> {
    let left_over = pvcs_outside_range(snapshot, memo.original_ordinal_range);
    let was_scaled_in = left_over.is_ok_and(|claims| !claims.is_empty())
        && declared_member_count(snapshot).is_none();
    let mut bootstrap_data = BootstrapNodeState::from_candidate(
        ordinal,
        election,
        &memo.volume_read_results.data_directories,
        was_scaled_in || progress.recovery.member_count_from_user.is_some(),
    )?;
    // A failed start erases the signs of a graceful shutdown. But the only member of a cluster
    // would have been alone in its last primary component.
    if was_scaled_in
        && election.candidates.len() == 1
        && bootstrap_data.last_component == LastPrimaryComponent::Unknown
    {
        bootstrap_data.last_component = LastPrimaryComponent::OtherMemberStoppedLater { ordinal };
    }
    Some(ExternalMembersComparison::new(
        snapshot,
        memo,
        progress,
        ordinal,
        bootstrap_data,
    ))
}

/// Decides the next step after the bootstrap node is elected and before it is started. Members
/// outside the StatefulSet are rechecked here, because one may have started since the election.
fn decide_after_election(
    snapshot: &Snapshot,
    memo: &Memo,
    progress: &BootstrapProgress,
    bootstrap_node: BootstrapNode,
    current_range: OrdinalRange,
) -> Decision {
    let election = run_election(snapshot, memo);
    let read_step =
        outside_members::read_other_stateful_set_volumes_step(snapshot, &progress.recovery);

    let refusal =
        compare_with_external_members(snapshot, memo, progress, bootstrap_node.ordinal, &election)
            .and_then(|check| {
                if progress.recovery.bootstrap_choice.is_some() || read_step.is_some() {
                    check.refuse_second_primary_component()
                } else {
                    check.refuse_any_conflict()
                }
            });
    if let Some(refusal) = refusal {
        return Decision::Refuse(refusal);
    }

    if let Some(decision) = init_containers::handle_failed_startup_test(
        snapshot,
        memo,
        &progress.recovery,
        bootstrap_node.ordinal,
    ) {
        return decision;
    }

    let remaining_steps = steps_after_election(
        snapshot,
        memo,
        progress,
        bootstrap_node,
        current_range,
        &election,
    );
    Decision::take(read_step.into_iter().chain(remaining_steps).collect())
}

fn planned_grastate_changes(
    memo: &Memo,
    bootstrap_node: BootstrapNode,
    election: &Election,
) -> BTreeMap<Ordinal, GrastateChange> {
    let files = &memo.volume_read_results.data_directories;
    let mut changes = plan_grastate_changes(bootstrap_node.ordinal, election, files);
    if memo.new_state_uuid.is_some() {
        keep_one::require_ssts(&mut changes, bootstrap_node, files);
    }
    changes
}

/// The `grastate.dat` contents with which each member will start, after the planned changes to
/// those files.
pub(crate) fn grastates_after_planned_changes(
    snapshot: &Snapshot,
    memo: &Memo,
    bootstrap_node: BootstrapNode,
) -> BTreeMap<Ordinal, Grastate> {
    let files = &memo.volume_read_results.data_directories;
    let mut changes = planned_grastate_changes(memo, bootstrap_node, &run_election(snapshot, memo));
    let planned_state = |(ordinal, disk): (&Ordinal, &DataDirState)| {
        let changed = changes.remove(ordinal).and_then(|change| change.after);
        Some((
            *ordinal,
            changed.or_else(|| disk.grastate.parsed().cloned())?,
        ))
    };
    files.iter().filter_map(planned_state).collect()
}

/// Decides the next step when a primary component has formed by itself during a recovery. The
/// recovery restarts any pods that it has stopped and lets them join, because a bootstrap would
/// create a second cluster (safety A1).
fn decide_after_primary_component_returned(
    snapshot: &Snapshot,
    memo: &Memo,
    recovery: &RecoveryProgress,
    current_range: OrdinalRange,
) -> Decision {
    if current_range.replicas == 0 && recovery.member_count_from_user.is_some() {
        // Another client has started the server. This operation began without any server running,
        // and that one may lack data.
        return Decision::Refuse(recovery_impossible_refusal(
            snapshot,
            &RecoveryStrategy::NotNeeded,
        ));
    }

    if current_range != memo.original_ordinal_range {
        let description = (
            format!(
                "set replicas back to {}",
                memo.original_ordinal_range.replicas
            ),
            ": the members have formed a primary component again",
        );
        let step = Step::change_ordinal_range(
            StepId::RestoreReplicas,
            description,
            current_range,
            memo.original_ordinal_range,
        )
        .into_unconfirmed();
        return Decision::take(vec![step]);
    }

    // While mariadb-operator is being resumed, its agent leaves a bootstrap switch for a moment.
    let route = if are_all_members_synced(snapshot) {
        RecoveryStrategy::NotNeeded
    } else {
        choose_recovery_strategy(snapshot)
    };
    match route {
        // The chosen member was not bootstrapped, and its rows may be missing, so the operation is
        // not complete.
        RecoveryStrategy::NotNeeded | RecoveryStrategy::Wait { .. }
            if recovery.bootstrap_choice.is_some() =>
        {
            Decision::Refuse(recovery_impossible_refusal(
                snapshot,
                &RecoveryStrategy::NotNeeded,
            ))
        }
        RecoveryStrategy::NotNeeded => match cleanup_steps(snapshot, memo) {
            steps if steps.is_empty() => Decision::Done,
            steps => {
                let steps = steps
                    .into_iter()
                    .map(|step| step.into_unconfirmed())
                    .collect();
                Decision::take(steps)
            }
        },
        RecoveryStrategy::Wait {
            reason, timeout, ..
        } => wait_decision(reason, timeout),
        other => Decision::Refuse(recovery_impossible_refusal(snapshot, &other)),
    }
}
