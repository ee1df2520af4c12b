//! The steps of a recovery up to the election: stopping the pods, and reading their data
//! directories.

use crate::engine::checks::gates::should_delete_pod;
use crate::engine::decision::action::Action;
use crate::engine::decision::memo::{Memo, VolumeReadResults};
use crate::engine::decision::waiting::{wait_decision, wait_for_shutdown};
use crate::engine::decision::{Decision, Note, Step, StepId};
use crate::engine::procedure::stop_all::stop_servers_steps;
use crate::operations::galera::chosen_bootstrap_node::accepts_loss_of_unreadable_data;
use crate::operations::galera::progress::{BootstrapProgress, RecoveryProgress};
use crate::operations::galera::recovery_obstacles::refuse_unsafe_recovery;
use crate::operations::galera::single_member::is_single_member;
use crate::operations::galera::{outside_members, trial_start};
use diagnose::manager;
use diagnose::operation::goal::Goal;
use diagnose::recover::{RecoveryStrategy, choose_strategy_with, may_have_diverged};
use diagnose::report::command::Verb;
use diagnose::report::rules::galera::PRIMARY_UNCERTAIN;
use model::cluster::galera::GaleraComponents;
use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::kubernetes::ordinal_range::OrdinalRange;
use model::names::Ordinal;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::after_election::{plan_bootstrap_of_chosen_member, plan_bootstrap_of_elected_member};
use super::decide_after_primary_component_returned;
use super::refusals::recovery_impossible_refusal;
use super::run_election;

/// Decides what to do before a bootstrap node is elected.
pub(super) fn decide_before_election(
    snapshot: &Snapshot,
    memo: &Memo,
    progress: &BootstrapProgress,
    current_range: OrdinalRange,
) -> Result<Decision, Why> {
    let replaces_uuid = memo.new_state_uuid.is_some();
    let components = GaleraComponents::from_snapshot(snapshot);
    let may_stop_primary = replaces_uuid
        && if progress.recovery.bootstrap_choice.is_some() {
            // Of two clusters, the one with a state UUID may be the last to stop.
            may_have_diverged(snapshot) || current_range.replicas == 0
        } else {
            components.has_primary_with_zero_uuid()
                && components.split_brain_components().is_empty()
        };
    if components.has_primary() && !may_stop_primary {
        return Ok(decide_after_primary_component_returned(
            snapshot,
            memo,
            &progress.recovery,
            current_range,
        ));
    }
    if let Some(refusal) = trial_start::refuse_if_startup_test_failed(
        snapshot,
        progress.startup_test_result.as_ref(),
        Goal::Recover,
    ) {
        return Ok(Decision::Refuse(refusal));
    }

    let mut notes = Vec::from_iter(progress.volume_passwords.are_needed.then(|| {
        Note::warning("Before the bootstrap, the data gets the passwords that the pods declare.")
    }));
    if current_range.replicas > 0 {
        match choose_strategy_with(snapshot, replaces_uuid) {
            RecoveryStrategy::Bootstrap { running_members } => {
                let note = note_on_stopping_running_members(snapshot, &running_members);
                notes.extend(note.map(Note::warning));
            }
            RecoveryStrategy::Wait {
                bootstrap_after_timeout: Some(running_members),
                timeout,
                ..
            } if has_waited_for_quorum(snapshot, &progress.recovery, timeout) => {
                let note = note_on_stopping_running_members(snapshot, &running_members);
                notes.extend(note.map(Note::warning));
            }
            // Allow twice the time that the members get to find each other, so that the recovery
            // continues after that time instead of timing out.
            RecoveryStrategy::Wait {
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
            RecoveryStrategy::Refused(finding) if finding.rule == &PRIMARY_UNCERTAIN => {
                return Err(Why::Failed(finding.summary));
            }
            other => {
                return Ok(Decision::Refuse(recovery_impossible_refusal(
                    snapshot, &other,
                )));
            }
        }
    }

    // An active operator is suspended first, or it would start the servers again.
    if current_range.replicas == 0
        && !manager::is_operator_active(snapshot)
        && !snapshot
            .members
            .values()
            .any(|member| should_delete_pod(snapshot, member))
        && let Some(pod) = snapshot
            .members
            .values()
            .find_map(|member| member.pod.as_ref())
    {
        return Ok(wait_for_shutdown(pod));
    }

    let mut steps = steps_before_election(snapshot, memo, progress);
    steps.extend(outside_members::read_other_stateful_set_volumes_step(
        snapshot,
        &progress.recovery,
    ));
    if !steps.is_empty() {
        if replaces_uuid {
            notes.push(Note::undo(
                "Once the members have stopped, an abort may leave them down.",
            ));
        }
        return Ok(Decision::take_with_notes(steps, notes));
    }

    if let Some(refusal) = refuse_unsafe_recovery(snapshot, memo, &progress.recovery) {
        return Ok(Decision::Refuse(
            refusal.suggest(Verb::Abort, &snapshot.target.name),
        ));
    }
    if let Some(wait) = outside_members::wait_for_other_stateful_set_to_stop(snapshot) {
        return Ok(wait);
    }

    match &progress.recovery.bootstrap_choice {
        Some(choice) => Ok(plan_bootstrap_of_chosen_member(
            snapshot,
            memo,
            progress,
            choice,
            current_range,
        )),
        None => plan_bootstrap_of_elected_member(snapshot, memo, progress, current_range),
    }
}

/// Whether the recovery has waited long enough for the members to regain quorum by themselves.
pub(super) fn has_waited_for_quorum(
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
fn note_on_stopping_running_members(
    snapshot: &Snapshot,
    running_members: &BTreeSet<Ordinal>,
) -> Option<String> {
    let pods = snapshot.pod_names(running_members.iter());
    (!pods.is_empty()).then(|| {
        format!(
            "No quorum on {}: clients cannot use it, and it is stopped, too. `pc.bootstrap` there would be faster, but would lose \
             what other members may have written since: only their files show that.",
            pods.join(", ")
        )
    })
}

/// The remaining steps that must run before the bootstrap node can be elected. Empty once all the
/// required data has been read.
fn steps_before_election(
    snapshot: &Snapshot,
    memo: &Memo,
    progress: &BootstrapProgress,
) -> Vec<Step> {
    let set = snapshot.target_workload();
    let mut steps = Vec::new();
    // mariadb-operator bootstraps its clusters itself.
    if progress.startup_test_result.is_none()
        && !is_single_member(memo)
        && !manager::operator_handles_bootstrap(snapshot)
        && memo.volume_read_results.data_directories.is_empty()
    {
        let first = memo.original_ordinal_range.first;
        steps.extend(trial_start::startup_test_step_if_required(
            snapshot,
            memo,
            first,
            std::iter::empty(),
        ));
    }

    if set.deletes_claims_when_scaled {
        steps.push(Step::set_pvc_retention_to_retain());
    }
    steps.extend(stop_servers_steps(snapshot, &[set], false));

    let VolumeReadResults {
        data_directories,
        unreadable_directories: unreadable,
        ..
    } = &memo.volume_read_results;
    let was_read_attempted = |ordinal: &Ordinal| {
        data_directories.contains_key(ordinal) || unreadable.contains_key(ordinal)
    };
    let unread_members: Vec<Ordinal> = memo
        .original_ordinal_range
        .ordinals()
        .filter(|ordinal| !was_read_attempted(ordinal))
        .collect();
    if !unread_members.is_empty() {
        steps.extend(steps_to_read_data_directories(unread_members));
        return steps;
    }

    let election = run_election(snapshot, memo);
    let datadirs: BTreeMap<Ordinal, String> = election
        .members_needing_position_recovery()
        .into_iter()
        .map(|ordinal| (ordinal, data_directories[&ordinal].datadir.clone()))
        .collect();
    // Position recovery writes, so it runs only after every member was read or its loss was
    // accepted (safety A4).
    let may_recover_positions = election.are_all_files_read()
        || progress
            .recovery
            .bootstrap_choice
            .as_ref()
            .is_some_and(|choice| accepts_loss_of_unreadable_data(snapshot, choice, &election));
    if !datadirs.is_empty() && may_recover_positions {
        let names = snapshot.pod_names(datadirs.keys());
        let description = (
            format!("recover the position of {}", names.join(", ")),
            " with `mariadbd --wsrep-recover` in helper pods",
        );
        steps.push(Step::new(
            StepId::RecoverPositions,
            description,
            Action::RecoverPositions { datadirs },
        ));
    }

    steps
}

/// The steps that read the data directories of `ordinals`, and recover their Galera positions if
/// necessary.
pub(crate) fn steps_to_read_data_directories(ordinals: Vec<Ordinal>) -> [Step; 2] {
    let read_description = (
        "read the state files of every member",
        " with helper pods that mount the volumes read-only",
    );
    let recover_description = (
        "recover positions that the files do not contain",
        ", with `mariadbd --wsrep-recover` in helper pods: InnoDB does its crash recovery, \
         as at every start",
    );
    [
        Step::new(
            StepId::ReadStateFiles,
            read_description,
            Action::ReadDataDirectories { ordinals },
        ),
        Step::new(
            StepId::RecoverPositions,
            recover_description,
            Action::RecoverPositions {
                datadirs: BTreeMap::new(),
            },
        ),
    ]
}
