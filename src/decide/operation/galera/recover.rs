//! Recovers a Galera cluster that has no primary component: stops the remaining pods, reads every
//! data directory, recovers the positions that the files do not contain, elects a member, and
//! bootstraps it.
//!
//! The steps after the election are not known before it, so the user confirms twice: before the
//! data directories are read, and before the bootstrap.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::decide::election::outside::{BootstrapData, OutsideConflict};
use crate::decide::election::{
    DirectoryTrust, Disqualification, Election, ElectionCandidate, ElectionOutcome,
    NoElectionReason, ReportedPosition, elect_from_files,
};
use crate::decide::manager;
use crate::decide::operation::plan::waiting::{SHUTDOWN_TIMEOUT, wait_decision};
use crate::decide::recover::{
    RecoveryRoute, are_all_members_synced, choose_recovery_route, plan_grastate_changes,
    possibly_diverged_members,
};
use crate::decide::refusal::Refusal;
use crate::decide::rules::galera::PRIMARY_UNCERTAIN;
use crate::decide::rules::operations as rules;
use crate::model::disk::Disk;
use crate::model::fact::Why;
use crate::model::galera::GaleraComponents;
use crate::model::grastate::Grastate;
use crate::model::names::Ordinal;
use crate::model::ordinal_range::OrdinalRange;
use crate::model::snapshot::Snapshot;

use super::abort::plan_bootstrap_abort;
use super::bootstrap_sequence::{
    bootstrap_sequence_steps, check_changes_during_bootstrap, cleanup_steps,
    decide_after_bootstrap, running_cluster_summary, second_cluster_refusal,
    steps_to_repeat_election,
};
use super::chosen_bootstrap_node::{
    RecoveryRequest, accepts_unreadable_losses, command_to_accept_unreadable,
    refuse_unusable_choice, validate_bootstrap_choice,
};
use super::outside_members::OutsideMembersCheck;
use super::progress::{BootstrapChoice, BootstrapProgress, RecoveryProgress};
use super::recovery_obstacles::recovery_obstacle;
use super::single_member::is_single_member;
use super::{hold_traffic, outside_members, scaled_to_zero, trial_start};
use crate::decide::goal::Goal;
use crate::decide::operation::checks::gates::should_delete_pod;
use crate::decide::operation::checks::preflight::refuse_pending_pvc_deletion;
use crate::decide::operation::galera::init_containers;
use crate::decide::operation::operator_settings;
use crate::decide::operation::plan::action::Action;
use crate::decide::operation::plan::action_results::ActionResults;
use crate::decide::operation::plan::begin_decision::BeginDecision;
use crate::decide::operation::plan::memo::{Memo, VolumeReads};
use crate::decide::operation::plan::{Decision, Plan, StartedStep, Step};
use crate::decide::operation::procedure::{OperationSummary, Procedure};
use crate::decide::stop_record::{BootstrapNode, ClusterStopRecord};

pub fn begin_recovery(
    request: &RecoveryRequest,
    snapshot: &Snapshot,
    stop_record: Option<&ClusterStopRecord>,
) -> Result<BeginDecision<RecoverProcedure>, Why> {
    if request.holds_traffic
        && let Some(refusal) = hold_traffic::refuse_if_traffic_cannot_be_held(snapshot)?
    {
        return Ok(BeginDecision::Refuse(refusal));
    }

    let decision = match operator_settings::begin_operator_recovery(snapshot, stop_record)
        .filter(|_| request.choice.is_none())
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
        _ => begin_own_recovery(request, snapshot, stop_record)?,
    };

    Ok(decision.map(|recovery| {
        RecoverProcedure::new(RecoveryProgress {
            holds_traffic: request.holds_traffic,
            ..recovery
        })
    }))
}

/// Begins a recovery that the plugin carries out itself, as opposed to one left to
/// mariadb-operator.
fn begin_own_recovery(
    request: &RecoveryRequest,
    snapshot: &Snapshot,
    stop_record: Option<&ClusterStopRecord>,
) -> Result<BeginDecision<RecoveryProgress>, Why> {
    if let Some(decision) =
        scaled_to_zero::begin_recovery_from_zero(request, snapshot, stop_record)?
    {
        return Ok(decision);
    }

    let choice = request.choice.clone();
    Ok(match choose_recovery_route(snapshot) {
        RecoveryRoute::NotNeeded => BeginDecision::NothingToDo(format!(
            "{} is healthy: there is nothing to recover",
            snapshot.target.name
        )),
        RecoveryRoute::Wait {
            reason,
            timeout,
            bootstrap_after_timeout,
        } => {
            let recovery = RecoveryProgress {
                has_waited_for_quorum: true,
                choice,
                outside_members: outside_members::record_last_view(snapshot),
                ..RecoveryProgress::default()
            };
            let memo = Memo::new(snapshot);
            // With an obstacle, the command only waits: members elsewhere may restore the quorum.
            let after_limit = bootstrap_after_timeout
                .filter(|_| recovery_obstacle(snapshot, &memo, &recovery).is_none())
                .map(|_| (Box::new(memo), recovery));
            BeginDecision::Wait {
                why: reason,
                limit: timeout,
                after_limit,
            }
        }
        RecoveryRoute::Bootstrap { .. } => {
            let refusal = choice
                .as_ref()
                .and_then(|choice| refuse_unusable_choice(snapshot, choice));
            let recovery = RecoveryProgress {
                choice,
                began_at: Some(snapshot.taken_at),
                outside_members: outside_members::record_last_view(snapshot),
                ..RecoveryProgress::default()
            };
            let memo = Memo::new(snapshot);
            match refusal.or_else(|| recovery_obstacle(snapshot, &memo, &recovery)) {
                Some(refusal) => BeginDecision::Refuse(refusal),
                None => BeginDecision::Begin(Box::new(memo), recovery),
            }
        }
        other => BeginDecision::Refuse(no_recovery_refusal(snapshot, &other)),
    })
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
        decide_recovery(snapshot, memo, &self.progress)
    }

    fn completion_summary(
        &self,
        snapshot: &Snapshot,
        _stop_record: Option<&ClusterStopRecord>,
    ) -> OperationSummary {
        running_cluster_summary(snapshot)
    }

    fn plan_abort(
        &self,
        snapshot: &Snapshot,
        memo: &Memo,
        started_steps: &[StartedStep],
    ) -> Decision {
        plan_bootstrap_abort(snapshot, memo, &self.progress, started_steps)
    }

    fn target_ordinal(&self) -> Option<Ordinal> {
        self.progress
            .recovery
            .choice
            .as_ref()
            .map(|choice| choice.ordinal)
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
/// A required fact is not known.
pub fn decide_recovery(
    snapshot: &Snapshot,
    memo: &Memo,
    progress: &BootstrapProgress,
) -> Result<Decision, Why> {
    if let Some(step_id) = &memo.second_cluster_step {
        return Ok(Decision::Refuse(second_cluster_refusal(snapshot, step_id)));
    }
    if let Some(decision) = check_changes_during_bootstrap(snapshot, memo, progress) {
        return Ok(decision);
    }

    let current_range = OrdinalRange::from_stateful_set(&snapshot.objects.stateful_set);
    let Some(bootstrap_node) = progress.bootstrap_node else {
        return decide_before_election(snapshot, memo, progress, current_range);
    };
    Ok(
        match decide_after_bootstrap(snapshot, memo, progress, bootstrap_node, current_range) {
            Some(decision) => decision,
            None if progress.has_bootstrapped => Decision::Proceed(Plan {
                steps: steps_to_repeat_election(memo, None),
                ..Plan::default()
            }),
            None => decide_after_election(snapshot, memo, progress, bootstrap_node, current_range),
        },
    )
}

fn run_election(snapshot: &Snapshot, memo: &Memo) -> Election {
    elect_from_files(
        snapshot,
        &memo.volume_reads.data_directories,
        &memo.volume_reads.unreadable_directories,
        &memo.volume_reads.recovered_positions,
    )
}

/// Compares the members outside of the StatefulSet with the member `ordinal`. `None`: that member
/// has no position.
fn check_outside_members<'a>(
    snapshot: &'a Snapshot,
    memo: &'a Memo,
    progress: &'a BootstrapProgress,
    ordinal: Ordinal,
    election: &Election,
) -> Option<OutsideMembersCheck<'a>> {
    let bootstrap_data = BootstrapData::from_candidate(
        ordinal,
        election,
        &memo.volume_reads.data_directories,
        progress.recovery.requested_members.is_some(),
    )?;
    Some(OutsideMembersCheck::new(
        snapshot,
        memo,
        progress,
        ordinal,
        bootstrap_data,
    ))
}

/// Decides what to do between the election and the bootstrap. An outside member may have been
/// started in the meantime.
fn decide_after_election(
    snapshot: &Snapshot,
    memo: &Memo,
    progress: &BootstrapProgress,
    bootstrap_node: BootstrapNode,
    current_range: OrdinalRange,
) -> Decision {
    let election = run_election(snapshot, memo);
    let read_step = outside_members::read_outside_volumes_step(snapshot, &progress.recovery);

    let refusal =
        check_outside_members(snapshot, memo, progress, bootstrap_node.ordinal, &election)
            .and_then(|check| {
                if progress.recovery.choice.is_some() || read_step.is_some() {
                    check.refuse_second_component()
                } else {
                    check.refuse_any_conflict()
                }
            });
    if let Some(refusal) = refusal {
        return Decision::Refuse(refusal);
    }

    if let Some(decision) = init_containers::decide_after_trial_start(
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
    Decision::Proceed(Plan {
        steps: read_step.into_iter().chain(remaining_steps).collect(),
        ..Plan::default()
    })
}

/// The state files with which the members will start, including the changes that the plan makes
/// first.
pub fn grastates_at_start(
    snapshot: &Snapshot,
    memo: &Memo,
    bootstrap_node: BootstrapNode,
) -> BTreeMap<Ordinal, Grastate> {
    let files = &memo.volume_reads.data_directories;
    let mut changes =
        plan_grastate_changes(bootstrap_node.ordinal, &run_election(snapshot, memo), files);
    let planned_state = |(ordinal, disk): (&Ordinal, &Disk)| {
        let changed = changes.remove(ordinal).and_then(|change| change.after);
        Some((
            *ordinal,
            changed.or_else(|| disk.grastate.parsed().cloned())?,
        ))
    };
    files.iter().filter_map(planned_state).collect()
}

/// Decides what to do before a bootstrap node is elected.
fn decide_before_election(
    snapshot: &Snapshot,
    memo: &Memo,
    progress: &BootstrapProgress,
    current_range: OrdinalRange,
) -> Result<Decision, Why> {
    if GaleraComponents::from_snapshot(snapshot)
        .primary_components()
        .next()
        .is_some()
    {
        return Ok(decide_after_primary_returned(
            snapshot,
            memo,
            &progress.recovery,
            current_range,
        ));
    }
    if let Some(refusal) = refuse_pending_pvc_deletion(snapshot)?.or_else(|| {
        trial_start::refuse_after_failed_trial(
            snapshot,
            progress.trial_result.as_ref(),
            Goal::Recover,
        )
    }) {
        return Ok(Decision::Refuse(refusal));
    }

    let mut notes = Vec::new();
    if current_range.replicas > 0 {
        match choose_recovery_route(snapshot) {
            RecoveryRoute::Bootstrap { running_members } => {
                notes.extend(non_primary_stop_note(snapshot, &running_members));
            }
            RecoveryRoute::Wait {
                bootstrap_after_timeout: Some(running_members),
                timeout,
                ..
            } if has_waited_for_quorum(snapshot, &progress.recovery, timeout) => {
                notes.extend(non_primary_stop_note(snapshot, &running_members));
            }
            // Allow twice the time that the members get to find each other, so that the recovery
            // continues after that time instead of timing out.
            RecoveryRoute::Wait {
                reason,
                timeout,
                bootstrap_after_timeout,
            } => {
                return Ok(wait_decision(
                    reason,
                    if bootstrap_after_timeout.is_some() {
                        2 * timeout
                    } else {
                        timeout
                    },
                ));
            }
            // A container that has just started does not respond for a moment.
            RecoveryRoute::Refused(finding) if finding.rule == &PRIMARY_UNCERTAIN => {
                return Err(Why::Failed(finding.summary));
            }
            other => return Ok(Decision::Refuse(no_recovery_refusal(snapshot, &other))),
        }
    }

    if current_range.replicas == 0
        && !snapshot
            .members
            .values()
            .any(|member| should_delete_pod(snapshot, member))
        && let Some(pod) = snapshot
            .members
            .values()
            .find_map(|member| member.pod.as_ref())
    {
        return Ok(wait_decision(
            format!("{} is stopping", pod.name),
            SHUTDOWN_TIMEOUT,
        ));
    }

    let mut steps = steps_before_election(snapshot, memo, progress, current_range);
    steps.extend(outside_members::read_outside_volumes_step(
        snapshot,
        &progress.recovery,
    ));
    if !steps.is_empty() {
        let name = &snapshot.target.name;
        notes.push(match &progress.recovery.choice {
            None => format!(
                "Then the command shows which member of {name} it would bootstrap, and asks again. Until then \
                 `kubectl mariadb operation abort {name}` restores the previous state."
            ),
            Some(choice) => format!(
                "Then the command shows what is lost if {} is bootstrapped, and asks again. Until then \
                 `kubectl mariadb operation abort {name}` restores the previous state.",
                snapshot.pod_name(choice.ordinal)
            ),
        });
        return Ok(Decision::Proceed(Plan {
            steps,
            notes,
            ..Plan::default()
        }));
    }

    if let Some(refusal) = recovery_obstacle(snapshot, memo, &progress.recovery) {
        return Ok(Decision::Refuse(refusal.suggest_plugin(&format!(
            "operation abort {}",
            snapshot.target.name
        ))));
    }
    if let Some(wait) = outside_members::wait_for_stopping_pods(snapshot) {
        return Ok(wait);
    }

    match &progress.recovery.choice {
        Some(choice) => Ok(plan_chosen_member(
            snapshot,
            memo,
            progress,
            choice,
            current_range,
        )),
        None => plan_elected_member(snapshot, memo, progress, current_range),
    }
}

/// The plan from the user's choice to the running cluster.
fn plan_chosen_member(
    snapshot: &Snapshot,
    memo: &Memo,
    progress: &BootstrapProgress,
    choice: &BootstrapChoice,
    current_range: OrdinalRange,
) -> Decision {
    let election = run_election(snapshot, memo);
    let outside = check_outside_members(snapshot, memo, progress, choice.ordinal, &election);
    if let Some(refusal) = outside
        .as_ref()
        .and_then(OutsideMembersCheck::refuse_second_component)
    {
        return Decision::Refuse(refusal);
    }

    let outside_losses = outside
        .as_ref()
        .map(OutsideMembersCheck::losses)
        .unwrap_or_default();
    let members = progress.recovery.requested_members;
    let (bootstrap_node, loss) =
        match validate_bootstrap_choice(snapshot, choice, members, &election, &outside_losses) {
            Ok(chosen) => chosen,
            Err(refusal) => return Decision::Refuse(refusal),
        };

    let description = format!(
        "use {} as the bootstrap node: you chose it, and {}",
        snapshot.pod_name(choice.ordinal),
        describe_positions(snapshot, choice.ordinal, &election)
    );
    let mut steps = vec![elect_step(snapshot, bootstrap_node, description)];
    steps.extend(steps_after_election(
        snapshot,
        memo,
        progress,
        bootstrap_node,
        current_range,
        &election,
    ));
    Decision::Proceed(Plan {
        steps,
        losses: loss.into_iter().collect(),
        notes: outside
            .as_ref()
            .map(OutsideMembersCheck::notes)
            .unwrap_or_default(),
        ..Plan::default()
    })
}

/// The plan from the election to the running cluster.
fn plan_elected_member(
    snapshot: &Snapshot,
    memo: &Memo,
    progress: &BootstrapProgress,
    current_range: OrdinalRange,
) -> Result<Decision, Why> {
    let election = run_election(snapshot, memo);
    let ordinal = match &election.outcome {
        ElectionOutcome::Elected { ordinal, .. } => *ordinal,
        ElectionOutcome::Refused(reasons) => {
            return Ok(Decision::Refuse(no_election_refusal(
                snapshot,
                &progress.recovery,
                &election,
                reasons,
            )));
        }
        ElectionOutcome::NotNeeded { .. } => {
            return Err(Why::Failed(
                "a stopped cluster has a primary component".to_owned(),
            ));
        }
    };

    let position = election.candidates[&ordinal].electable_position();
    let Some((position, outside)) = position.zip(check_outside_members(
        snapshot, memo, progress, ordinal, &election,
    )) else {
        return Err(Why::Failed("the elected member has no position".to_owned()));
    };
    if let Some(refusal) = outside.refuse_any_conflict() {
        return Ok(Decision::Refuse(refusal));
    }

    // The evidence is shown before anything is started (safety A10).
    let mut description = format!(
        "use {} as the bootstrap node: {}",
        snapshot.pod_name(ordinal),
        describe_positions(snapshot, ordinal, &election)
    );
    for (member, seqno) in &outside.assessment.members_behind {
        description += &format!("; {member} is at {seqno}");
    }
    if outside.assessment.former_members.is_empty() {
        description += ". No known data is lost";
    }

    let bootstrap_node = BootstrapNode {
        ordinal,
        state_uuid: position.uuid,
    };
    let mut steps = vec![elect_step(snapshot, bootstrap_node, description)];
    steps.extend(steps_after_election(
        snapshot,
        memo,
        progress,
        bootstrap_node,
        current_range,
        &election,
    ));

    let mut notes = outside.notes();
    notes.push(
        "If innodb_flush_log_at_trx_commit was not 1, a server that was killed may lack up to one \
         second of the transactions that it acknowledged. No file shows that."
            .to_owned(),
    );
    Ok(Decision::Proceed(Plan {
        steps,
        notes,
        ..Plan::default()
    }))
}

fn elect_step(snapshot: &Snapshot, bootstrap_node: BootstrapNode, description: String) -> Step {
    let id = format!("elect {}", snapshot.pod_name(bootstrap_node.ordinal));
    Step::new(
        id,
        description,
        Action::ElectBootstrapNode { bootstrap_node },
    )
}

/// Decides what to do when a server has become Primary in the meantime. The others should join it,
/// because a bootstrap would create a second cluster (safety A1). A stop that has begun is
/// reverted.
fn decide_after_primary_returned(
    snapshot: &Snapshot,
    memo: &Memo,
    recovery: &RecoveryProgress,
    current_range: OrdinalRange,
) -> Decision {
    if current_range.replicas == 0 && recovery.requested_members.is_some() {
        // Another client has started the server. This operation began without any server running,
        // and that one may lack data.
        return Decision::Refuse(no_recovery_refusal(snapshot, &RecoveryRoute::NotNeeded));
    }

    if current_range != memo.original_range {
        let description = format!(
            "set replicas back to {}: the members have formed a primary component again",
            memo.original_range.replicas
        );
        let step = Step {
            skips_confirmation: true,
            ..Step::change_range(
                "let every pod run",
                description,
                current_range,
                memo.original_range,
            )
        };
        return Decision::Proceed(Plan {
            steps: vec![step],
            ..Plan::default()
        });
    }

    // While mariadb-operator is being resumed, its agent leaves a bootstrap switch for a moment.
    let route = if are_all_members_synced(snapshot) {
        RecoveryRoute::NotNeeded
    } else {
        choose_recovery_route(snapshot)
    };
    match route {
        // The chosen member was not bootstrapped, and its rows may be missing, so the operation is
        // not complete.
        RecoveryRoute::NotNeeded | RecoveryRoute::Wait { .. } if recovery.choice.is_some() => {
            Decision::Refuse(no_recovery_refusal(snapshot, &RecoveryRoute::NotNeeded))
        }
        RecoveryRoute::NotNeeded => match cleanup_steps(snapshot, memo) {
            steps if steps.is_empty() => Decision::Done,
            steps => {
                let steps = steps
                    .into_iter()
                    .map(|step| Step {
                        skips_confirmation: true,
                        ..step
                    })
                    .collect();
                Decision::Proceed(Plan {
                    steps,
                    ..Plan::default()
                })
            }
        },
        RecoveryRoute::Wait {
            reason, timeout, ..
        } => wait_decision(reason, timeout),
        other => Decision::Refuse(no_recovery_refusal(snapshot, &other)),
    }
}

/// Whether the members have had enough time to find each other again.
fn has_waited_for_quorum(
    snapshot: &Snapshot,
    recovery: &RecoveryProgress,
    limit: Duration,
) -> bool {
    let elapsed = recovery
        .began_at
        .and_then(|began| Duration::try_from(snapshot.taken_at.duration_since(began)).ok());
    recovery.has_waited_for_quorum || elapsed.is_some_and(|elapsed| elapsed >= limit)
}

/// The note about servers that still run without quorum, and will be stopped too.
fn non_primary_stop_note(
    snapshot: &Snapshot,
    running_members: &BTreeSet<Ordinal>,
) -> Option<String> {
    let pods: Vec<String> = running_members
        .iter()
        .map(|ordinal| snapshot.pod_name(*ordinal))
        .collect();
    (!pods.is_empty()).then(|| {
        format!(
            "No quorum on {}: clients cannot use it, and it is stopped, too. `pc.bootstrap` there would be faster, but would lose \
             what other members may have written since: only their files show that.",
            pods.join(", ")
        )
    })
}

/// The remaining steps before the election. Empty once everything is known.
fn steps_before_election(
    snapshot: &Snapshot,
    memo: &Memo,
    progress: &BootstrapProgress,
    current_range: OrdinalRange,
) -> Vec<Step> {
    let set = &snapshot.objects.stateful_set;
    let mut steps = Vec::new();
    // mariadb-operator bootstraps its clusters itself.
    if progress.trial_result.is_none()
        && !is_single_member(memo)
        && !manager::manager_bootstraps(snapshot)
        && memo.volume_reads.data_directories.is_empty()
    {
        let first = Ordinal(memo.original_range.start);
        steps.extend(trial_start::trial_step_if_required(
            snapshot,
            memo,
            first,
            std::iter::empty(),
        ));
    }

    if set.deletes_claims_when_scaled {
        steps.push(Step::retain_pvcs());
    }
    if current_range.replicas > 0 {
        let description = "set replicas to 0: no member serves clients, and no server may start during the next steps";
        steps.push(Step::change_range(
            "stop every pod",
            description,
            current_range,
            current_range.with_replicas(0),
        ));
    }

    let pods_to_delete: Vec<Ordinal> = snapshot
        .members
        .iter()
        .filter(|(_, member)| should_delete_pod(snapshot, member))
        .map(|(ordinal, _)| *ordinal)
        .collect();
    if !pods_to_delete.is_empty() {
        // Under OrderedReady the controller stops at the first pod that is not Ready (safety B1).
        let description = "delete the remaining pods: a server that has not opened its databases gets 1 s, any other its own grace period";
        steps.push(Step::new(
            "delete the pods",
            description,
            Action::DeletePods {
                ordinals: pods_to_delete,
            },
        ));
    }

    let VolumeReads {
        data_directories,
        unreadable_directories: unreadable,
        ..
    } = &memo.volume_reads;
    let was_read_attempted = |ordinal: &Ordinal| {
        data_directories.contains_key(ordinal) || unreadable.contains_key(ordinal)
    };
    let unread_members: Vec<Ordinal> = memo
        .original_range
        .ordinals()
        .filter(|ordinal| !was_read_attempted(ordinal))
        .collect();
    if !unread_members.is_empty() {
        steps.extend(steps_to_read_data_directories(unread_members));
        return steps;
    }

    let election = run_election(snapshot, memo);
    let datadirs: BTreeMap<Ordinal, String> = election
        .members_needing_recovery()
        .into_iter()
        .map(|ordinal| (ordinal, data_directories[&ordinal].datadir.clone()))
        .collect();
    // Position recovery writes, so it runs only after every member was read or its loss was
    // accepted (safety A4).
    let may_recover_positions = election.are_all_files_read()
        || progress
            .recovery
            .choice
            .as_ref()
            .is_some_and(|choice| accepts_unreadable_losses(snapshot, choice, &election));
    if !datadirs.is_empty() && may_recover_positions {
        let names: Vec<String> = datadirs
            .keys()
            .map(|ordinal| snapshot.pod_name(*ordinal))
            .collect();
        let description = format!(
            "recover the position of {} with `mariadbd --wsrep-recover` in helper pods",
            names.join(", ")
        );
        steps.push(Step::new(
            "recover positions",
            description,
            Action::RecoverPositions { datadirs },
        ));
    }

    steps
}

/// The steps that read these data directories, and recover positions if necessary.
pub fn steps_to_read_data_directories(ordinals: Vec<Ordinal>) -> [Step; 2] {
    let read_description =
        "read the state files of every member with helper pods that mount the volumes read-only";
    let recover_description = "recover positions that the files do not contain, with `mariadbd --wsrep-recover` in helper pods: InnoDB does its \
                   crash recovery, as at every start";
    [
        Step::new(
            "read the state files",
            read_description,
            Action::ReadDataDirectories { ordinals },
        ),
        Step::new(
            "recover positions",
            recover_description,
            Action::RecoverPositions {
                datadirs: BTreeMap::new(),
            },
        ),
    ]
}

/// All steps from the election to the running cluster.
fn steps_after_election(
    snapshot: &Snapshot,
    memo: &Memo,
    progress: &BootstrapProgress,
    bootstrap_node: BootstrapNode,
    current_range: OrdinalRange,
    election: &Election,
) -> Vec<Step> {
    let mut steps = Vec::from_iter(trial_start::trial_step_for_elected(
        snapshot,
        memo,
        progress,
        bootstrap_node.ordinal,
    ));

    let bootstrap_position = election.candidates[&bootstrap_node.ordinal].known_position();
    let is_behind = |ordinal: Ordinal| {
        election.candidates[&ordinal]
            .known_position()
            .map(|at| at.seqno)
            < bootstrap_position.map(|at| at.seqno)
    };
    let isolated_members = bootstrap_position
        .map(|at| possibly_diverged_members(at, election, &memo.volume_reads.data_directories))
        .unwrap_or_default();
    let mut grastate_changes: Vec<_> = plan_grastate_changes(
        bootstrap_node.ordinal,
        election,
        &memo.volume_reads.data_directories,
    )
    .into_iter()
    .collect();
    // Only their own files show that members were isolated. So the members that may have been with
    // them are written first.
    grastate_changes.sort_by_key(|(ordinal, _)| isolated_members.contains(ordinal));

    for (ordinal, change) in grastate_changes {
        let pod = snapshot.pod_name(ordinal);
        let seqno = change
            .after
            .as_ref()
            .and_then(|state| state.seqno)
            .map_or_else(String::new, |seqno| seqno.to_string());
        let description = if ordinal == bootstrap_node.ordinal {
            format!(
                "write seqno {seqno} and safe_to_bootstrap 1 into grastate.dat of {pod}: the cluster keeps its state UUID"
            )
        } else if seqno.is_empty() && is_behind(ordinal) && !isolated_members.contains(&ordinal) {
            format!(
                "remove the position from grastate.dat of {pod}, so that it takes an SST: another member was Primary without the \
                 bootstrap node, and this one may have been with it"
            )
        } else if isolated_members.contains(&ordinal) {
            format!(
                "remove the position from grastate.dat of {pod}, so that it takes an SST: it ended alone in a primary component, behind \
                 the bootstrap node. Rows that only it may have are erased"
            )
        } else if seqno.is_empty() {
            format!(
                "remove the position from grastate.dat of {pod}, so that it takes an SST: it is ahead of the bootstrap node"
            )
        } else {
            format!(
                "write seqno {seqno} into grastate.dat of {pod}, so that it can join without an SST"
            )
        };

        let datadir = memo.volume_reads.data_directories[&ordinal].datadir.clone();
        let undo_action = Some(Action::WriteGrastate {
            ordinal,
            datadir: datadir.clone(),
            change: change.reversed(),
        });
        let step = Step::new(
            format!("write grastate.dat of {pod}"),
            description,
            Action::WriteGrastate {
                ordinal,
                datadir,
                change,
            },
        );
        steps.push(Step {
            undo_action,
            ..step
        });
    }

    steps.extend(bootstrap_sequence_steps(
        snapshot,
        memo,
        progress,
        bootstrap_node,
        current_range,
    ));
    steps.extend(cleanup_steps(snapshot, memo));
    steps
}

/// Describes the positions of the bootstrap node and of the other members.
fn describe_positions(snapshot: &Snapshot, bootstrap_node: Ordinal, election: &Election) -> String {
    let describe_position = |candidate: &ElectionCandidate| match candidate.known_position() {
        Some(at) if candidate.electable_position().is_some() => format!("at {}", at.seqno),
        Some(at) => format!("at {}, but its data must not be used", at.seqno),
        None if matches!(candidate.trust, DirectoryTrust::Unread(_)) => {
            "given up, because its files could not be read".to_owned()
        }
        None => "without a position, and its data must not be used".to_owned(),
    };

    let elected = &election.candidates[&bootstrap_node];
    let state_uuid = elected
        .electable_position()
        .map(|at| at.uuid.to_string())
        .unwrap_or_default();
    let others: Vec<String> = election
        .candidates
        .iter()
        .filter(|(ordinal, _)| **ordinal != bootstrap_node)
        .map(|(ordinal, candidate)| {
            format!(
                "{} is {}",
                snapshot.pod_name(*ordinal),
                describe_position(candidate)
            )
        })
        .collect();
    let others = if others.is_empty() {
        String::new()
    } else {
        format!("; {}", others.join(", "))
    };

    format!(
        "it is {} of {state_uuid}{others}",
        describe_position(elected)
    )
}

/// Whether no data directory has a Galera state file: the servers replicated in another way, or not
/// at all.
fn ran_without_galera(election: &Election) -> bool {
    let lacks_grastate = |trust: &DirectoryTrust| matches!(trust, DirectoryTrust::Disqualified(defects) if defects.contains(&Disqualification::NoGrastate));
    !election.candidates.is_empty()
        && election
            .candidates
            .values()
            .all(|candidate| lacks_grastate(&candidate.trust))
}

/// The refusal that explains why no member can be elected.
fn no_election_refusal(
    snapshot: &Snapshot,
    recovery: &RecoveryProgress,
    election: &Election,
    reasons: &[NoElectionReason],
) -> Refusal {
    let name = &snapshot.target.name;
    if let Some(members) = recovery.requested_members
        && ran_without_galera(election)
    {
        let summary = format!(
            "{name} is no Galera cluster, as its files show: no member has to be bootstrapped, and all can start"
        );
        let absent = snapshot
            .members
            .keys()
            .map(|ordinal| format!("grastate.dat of {}: missing", snapshot.pod_name(*ordinal)));
        let refusal = Refusal::new(&rules::UNSUPPORTED_TOPOLOGY, summary)
            .with_evidence(absent.collect::<Vec<_>>());
        return refusal.suggest_kubectl(&format!("scale statefulset {name} --replicas={members}"));
    }

    let join_pod_names = |ordinals: &mut dyn Iterator<Item = &Ordinal>| -> String {
        ordinals
            .map(|ordinal| snapshot.pod_name(*ordinal))
            .collect::<Vec<_>>()
            .join(", ")
    };
    let evidence = reasons.iter().map(|reason| match reason {
        NoElectionReason::VolumesUnknown(why) => format!("PVCs: {why}"),
        NoElectionReason::MayBePrimary(unconfirmed) => {
            format!(
                "servers that may run: {}",
                join_pod_names(&mut unconfirmed.keys())
            )
        }
        NoElectionReason::FilesUnread(unread) => {
            let descriptions = unread
                .iter()
                .map(|(ordinal, why)| format!("{} ({why})", snapshot.pod_name(*ordinal)));
            format!(
                "files that could not be read: {}",
                descriptions.collect::<Vec<_>>().join("; ")
            )
        }
        NoElectionReason::SeveralStateUuids(histories) => {
            let descriptions = histories.iter().map(|(uuid, ordinals)| {
                format!("{uuid} on {}", join_pod_names(&mut ordinals.iter()))
            });
            format!(
                "state UUIDs: {}",
                descriptions.collect::<Vec<_>>().join("; ")
            )
        }
        NoElectionReason::PositionUnknown(ordinals) => {
            let descriptions = ordinals
                .iter()
                .map(|ordinal| match &election.candidates[ordinal] {
                    // Say why the position recovery failed. It was not tried for the other members.
                    ElectionCandidate {
                        position: ReportedPosition::Unknown(why),
                        was_recovery_tried: true,
                        ..
                    } => {
                        format!("{} ({why})", snapshot.pod_name(*ordinal))
                    }
                    _ => snapshot.pod_name(*ordinal),
                });
            format!(
                "unknown positions: {}",
                descriptions.collect::<Vec<_>>().join(", ")
            )
        }
        NoElectionReason::UntrustedAhead {
            ordinals,
            first_seqno,
            last_seqno,
            ..
        } => {
            format!(
                "write sets {first_seqno} to {last_seqno}: only on {}, whose data must not be used",
                join_pod_names(&mut ordinals.iter())
            )
        }
        NoElectionReason::NoCompleteDirectory => "complete data directories: none".to_owned(),
        NoElectionReason::OutsideMembers(conflicts) => {
            let clauses: Vec<String> = conflicts.iter().map(OutsideConflict::describe).collect();
            clauses.join("; ")
        }
    });

    let summary = format!("no member of {name} can be bootstrapped without possible data loss");
    let mut refusal = Refusal::new(&rules::NO_MEMBER_ELECTED, summary)
        .with_evidence(evidence.collect::<Vec<_>>())
        .suggest_plugin(&format!("galera grastate {name}"))
        .suggest_plugin(&format!("operation resume {name}"))
        .suggest_plugin(&format!("operation abort {name}"));

    // For a StatefulSet that is scaled to 0, this refusal ends the operation, so it has to be
    // started again.
    let members = recovery.requested_members;
    if let Some(members) = members {
        refusal = refusal.suggest_plugin(&format!("galera recover {name} --replicas {members}"));
    }
    // To be run after the abort: it accepts the loss of the data that could not be read.
    if let Some(command) = command_to_accept_unreadable(snapshot, members, election) {
        refusal = refusal.suggest_plugin(&command);
    }
    refusal
}

/// The refusal that explains why no recovery is possible, and what to do instead.
fn no_recovery_refusal(snapshot: &Snapshot, route: &RecoveryRoute) -> Refusal {
    let name = &snapshot.target.name;
    match route {
        RecoveryRoute::Refused(finding) => Refusal::from_finding(finding),
        RecoveryRoute::Rebuild(members) => {
            let pods: Vec<String> = members
                .keys()
                .map(|ordinal| snapshot.pod_name(*ordinal))
                .collect();
            let summary = format!(
                "the cluster has a primary component, and {} does not rejoin it by itself",
                pods.join(", ")
            );
            // One finding may be the reason for several members.
            let reasons: BTreeSet<String> = members.values().cloned().collect();
            let refusal = Refusal::new(&rules::NEEDS_COPY, summary).with_evidence(reasons);
            pods.iter().fold(refusal, |refusal, pod| {
                refusal.suggest_plugin(&format!("rebuild {pod}"))
            })
        }
        RecoveryRoute::NotNeeded | RecoveryRoute::Wait { .. } | RecoveryRoute::Bootstrap { .. } => {
            let summary =
                format!("{name} has changed during this operation: a server is Primary again");
            Refusal::new(&rules::CHANGED_OUTSIDE, summary).suggest_plugin(&format!("status {name}"))
        }
    }
}
