//! Rebuilds a replica. A complete and prepared copy is written beside the old data, while the old
//! server may still run. Then the server stops, a finalizer keeps its Pod object so that the
//! StatefulSet starts no other pod, and the copy replaces the old data (safety D5).

use serde::{Deserialize, Serialize};

use diagnose::galera::stop_record::ClusterStopRecord;
use diagnose::manager;
use diagnose::replication::binary_log_setup::lacks_binary_log;
use diagnose::replication::disputed_primary::ambiguous_primary_refusal;
use diagnose::replication::errant::find_replication_primary;
use diagnose::report::command::Verb;
use diagnose::report::refusal::{PreconditionFailure, Refusal};
use diagnose::report::rules::operations::CHANGED_OUTSIDE;
use diagnose::report::rules::primary::CANNOT_REBUILD_REPLICA;
use model::cluster::member_lookup::{member_datadir_state, member_pod, responding_server};
use model::cluster::replication_source::{
    ReplicationSource, resolve_channel_source, upstream_channel,
};
use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::names::Ordinal;
use model::replication::replica_login::NEW_REPLICATION_USER;

use crate::engine::checks::expected_topology::{
    MAX_LAG_SECONDS, POD_STARTUP_TIMEOUT, verify_lag_within,
};
use crate::engine::checks::gates::why_pod_would_not_be_recreated;
use crate::engine::checks::writable_replicas::demotion_step;
use crate::engine::decision::action::{Action, PrimaryMove};
use crate::engine::decision::action_results::ActionResults;
use crate::engine::decision::begin_decision::BeginDecision;
use crate::engine::decision::memo::Memo;
use crate::engine::decision::waiting::{PlanningBlocker, wait_decision};
use crate::engine::decision::{Decision, Note, Plan, StartedStep, Step, StepId};
use crate::engine::held::{is_held, is_hold_requested};
use crate::engine::held_rollout::continue_rollout_step;
use crate::engine::held_rollout::donors::newer_donor_refusal;
use crate::engine::procedure::{
    GivenUp, Leftovers, OperationSummary, Procedure, Traits, plugin_command,
};
use crate::operations::hold::release_command;
use crate::operations::hold::{hold_step, release_step};
use crate::operations::rebuild::replica_checks::{
    copy_obstacle_refusal, find_primary_for_rebuild, missing_binary_log_refusal, require_donor,
    writable_replica_refusal,
};
use crate::operations::replication::primary_move::broken_replica::{
    broken_replica_refusal, discard_setup_statements_step,
};
use crate::operations::replication::primary_move::{ReplicationProgress, replication_progress};
use crate::operations::rolling::pod_labels::PodLabelsToRestore;

use super::RebuildRequest;
use super::replica_notes::replica_rebuild_notes;
use super::replica_restarts::LossCheck;
use crate::engine::checks::member_volume;
use crate::engine::checks::member_volume::ClaimUids;
use crate::engine::member_pod::{create_pod_step, decide_about_missing_pod};

/// The rebuild of one replica, as the journal stores it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ReplicaRebuild {
    pub ordinal: Ordinal,
    pub primary: Ordinal,
    pub datadir: String,
    /// Identifies the data copy that this rebuild makes, so that it is not confused with a copy
    /// left by another operation.
    #[serde(rename = "mark")]
    pub copy_id: String,
    /// The names and uids of the PVCs that were lost with their node. They are replaced first.
    #[serde(default, skip_serializing_if = "ClaimUids::is_empty")]
    #[serde(rename = "lost")]
    pub lost_pvc_uids: ClaimUids,
    /// Whether a complete copy of the donor's data is on the replica's volume, next to the old
    /// data.
    #[serde(default)]
    #[serde(rename = "copied")]
    pub has_complete_donor_copy: bool,
    /// Whether the copy of the donor's data has replaced the replica's old data.
    #[serde(default)]
    #[serde(rename = "placed")]
    pub is_data_replaced: bool,
    /// Whether the new binary log was searched for statements of a `postStart` hook.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_handled_start_hook: bool,
    #[serde(default, skip_serializing_if = "PodLabelsToRestore::is_empty")]
    #[serde(rename = "labels")]
    pub pod_labels_to_restore: PodLabelsToRestore,
    /// `None` in the journals of earlier releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub loss_check: Option<LossCheck>,
    /// Whether the primary has yet to provide a replication account, because no server has a source.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub needs_account: bool,
}

/// Checks whether the rebuild of a replica can begin. `None`: this is not a replication cluster.
pub(crate) fn begin_replica_rebuild(
    request: &RebuildRequest,
    snapshot: &Snapshot,
) -> Result<Option<BeginDecision<ReplicaRebuild>>, Why> {
    let ordinal = request.ordinal;
    let prepared = match find_primary_for_rebuild(snapshot, ordinal) {
        Ok(None) => return Ok(None),
        Ok(Some(primary)) => prepare_replica_rebuild(request, snapshot, ordinal, primary),
        Err(refusal) => Err(refusal.into()),
    };

    Ok(Some(match prepared {
        Ok(rebuild) => BeginDecision::begin_from_snapshot(snapshot, rebuild),
        Err(failure) => BeginDecision::Refuse(failure.into_refusal()?),
    }))
}

/// Checks that the replica can be rebuilt now, and returns the initial state of the rebuild.
fn prepare_replica_rebuild(
    request: &RebuildRequest,
    snapshot: &Snapshot,
    ordinal: Ordinal,
    primary: Ordinal,
) -> Result<ReplicaRebuild, PreconditionFailure> {
    if let Some(refusal) = manager::rebuild::operator_rebuild_refusal(
        snapshot,
        request.ordinal,
        request.needs_new_volume,
        primary,
    ) {
        return Err(refusal.into());
    }

    let lost_pvc_uids = if request.needs_new_volume {
        member_volume::find_lost_claims(snapshot, ordinal)?
    } else {
        member_volume::ensure_volume_reachable(snapshot, ordinal)?
    };

    if responding_server(snapshot, primary).is_none() {
        let name = &snapshot.target.name;
        let source = snapshot.pod_name(primary);
        let summary = format!("{source}, the primary of {name}, does not respond");
        return Err(Refusal::new(&CANNOT_REBUILD_REPLICA, summary)
            .suggest(Verb::Status, name)
            .into());
    }
    if let Some(refusal) = writable_replica_refusal(snapshot, ordinal, primary) {
        return Err(refusal
            .suggest(Verb::Rebuild, &snapshot.pod_name(ordinal))
            .into());
    }

    if let Some(refusal) = missing_binary_log_refusal(snapshot, ordinal, primary) {
        return Err(refusal.into());
    }

    if let Some(why) = why_pod_would_not_be_recreated(snapshot, ordinal)
        && (request.needs_new_volume || create_pod_step(snapshot, ordinal).is_none())
    {
        let summary = format!(
            "{} would not start again after its rebuild",
            snapshot.pod_name(ordinal)
        );
        let refusal = Refusal::new(&CANNOT_REBUILD_REPLICA, summary)
            .mark_as_transient()
            .with_evidence([why]);
        return Err(refusal.suggest(Verb::Status, &snapshot.target.name).into());
    }

    let (_, datadir) = require_donor(snapshot, ordinal, primary)?;
    if !request.needs_new_volume
        && let Some(refusal) = copy_obstacle_refusal(request, snapshot, ordinal, primary)
    {
        return Err(refusal.into());
    }
    // A replica that is down has the account on its volume.
    let needs_account = (request.needs_new_volume
        || responding_server(snapshot, ordinal).is_some())
        && !lacks_binary_log(snapshot, primary)
        && snapshot
            .members
            .keys()
            .all(|member| upstream_channel(snapshot, *member).is_none());

    let datadir = member_datadir_state(snapshot, ordinal)
        .map_or(datadir, |disk| &disk.datadir)
        .to_owned();
    Ok(ReplicaRebuild {
        lost_pvc_uids,
        pod_labels_to_restore: PodLabelsToRestore::from_snapshot(snapshot),
        loss_check: Some(LossCheck::new(request, snapshot, primary)),
        needs_account,
        ..ReplicaRebuild::new(snapshot, ordinal, primary, datadir)
    })
}

impl ReplicaRebuild {
    pub(crate) fn new(
        snapshot: &Snapshot,
        ordinal: Ordinal,
        primary: Ordinal,
        datadir: String,
    ) -> Self {
        Self {
            ordinal,
            primary,
            datadir,
            copy_id: snapshot.taken_at.to_string(),
            lost_pvc_uids: ClaimUids::new(),
            has_complete_donor_copy: false,
            is_data_replaced: false,
            has_handled_start_hook: false,
            pod_labels_to_restore: PodLabelsToRestore::default(),
            loss_check: None,
            needs_account: false,
        }
    }

    /// The remaining steps that give a held replica the data of `donor`.
    pub(crate) fn steps_to_replace_data(&self, snapshot: &Snapshot, donor: Ordinal) -> Vec<Step> {
        let mut steps = Vec::new();
        if !self.is_data_replaced {
            if !self.has_complete_donor_copy {
                steps.push(copy_data_step(snapshot, self, donor));
            }
            steps.push(replace_data_step(snapshot, self));
        }
        steps
    }
}

/// Refuses if the servers' roles have changed since the rebuild began. Checked only until the
/// replica's old data is replaced.
fn changed_roles_refusal(snapshot: &Snapshot, rebuild: &ReplicaRebuild) -> Option<Refusal> {
    let name = &snapshot.target.name;

    if let Some(refusal) = ambiguous_primary_refusal(snapshot) {
        return Some(
            Refusal {
                suggested_commands: Vec::new(),
                ..refusal
            }
            .suggest(Verb::Abort, name),
        );
    }
    if let Some(primary) =
        find_replication_primary(snapshot).filter(|primary| *primary != rebuild.primary)
    {
        let current = snapshot.pod_name(primary);
        let expected = snapshot.pod_name(rebuild.primary);
        let summary =
            format!("the primary of {name} is {current}, not {expected} as this rebuild assumed");
        return Some(Refusal::new(&CHANGED_OUTSIDE, summary).suggest(Verb::Abort, name));
    }

    let refusal = writable_replica_refusal(snapshot, rebuild.ordinal, rebuild.primary)?;
    Some(refusal.suggest(Verb::Resume, name))
}

/// The step that points the replica to the current primary before its data is replaced. The new
/// data keeps the replica's `master.info`, so a former primary left in that file could send
/// transactions that the current primary lacks.
fn repoint_to_primary_step(snapshot: &Snapshot, rebuild: &ReplicaRebuild) -> Option<Step> {
    let ordinal = rebuild.ordinal;
    let primary = rebuild.primary;
    let channel = upstream_channel(snapshot, ordinal).filter(|channel| channel.uses_gtid)?;
    let has_other_source = matches!(resolve_channel_source(snapshot, ordinal, channel), ReplicationSource::Pod(source) if source != primary);

    has_other_source.then(|| {
        PrimaryMove::new(ordinal, primary)
            .repoint_replicas_step(snapshot, vec![ordinal])
            .into_unconfirmed()
    })
}

impl Procedure for ReplicaRebuild {
    fn decide(&self, snapshot: &Snapshot, _memo: &Memo) -> Result<Decision, Why> {
        decide_replica_rebuild(snapshot, self)
    }

    fn traits(&self) -> Traits<'_> {
        Traits {
            target_ordinal: Some(self.ordinal),
            ..Traits::default()
        }
    }

    /// The finalizer that keeps the pod from restarting stays if its data may be only partly replaced.
    fn leftovers(&self, given_up: &GivenUp<'_>) -> Leftovers {
        let snapshot = given_up.snapshot;
        let pod = snapshot.pod_name(self.ordinal);
        let mut leftovers = Leftovers::default();
        let mut is_replacing_data = !self.lost_pvc_uids.is_empty();
        for step in given_up.started_steps {
            if let Action::ReplaceDataWithCopy { .. } = step.action {
                is_replacing_data = true;
                if !self.is_data_replaced && !step.undoes_earlier_step {
                    leftovers.state_lines.push(format!("data of {pod}: being replaced by a copy; no server can start on it until it is rebuilt"));
                }
            }
        }

        if is_hold_requested(snapshot, self.ordinal)
            && (self.is_data_replaced || !is_replacing_data)
        {
            leftovers
                .commands
                .push(release_command(snapshot, self.ordinal));
        }
        if !self.is_data_replaced {
            leftovers.commands.push(plugin_command(&["rebuild", &pod]));
        }
        leftovers
    }

    fn completion_summary(
        &self,
        snapshot: &Snapshot,
        _stop_record: Option<&ClusterStopRecord>,
    ) -> OperationSummary {
        let pod = snapshot.pod_name(self.ordinal);
        let primary = snapshot.pod_name(self.primary);
        OperationSummary::new(if lacks_binary_log(snapshot, self.primary) {
            format!(
                "{pod} runs on a copy of the data, but does not replicate: {primary} has no binary \
                 log. `kubectl mariadb status {}` prints the next commands.",
                snapshot.target.name
            )
        } else {
            format!("{pod} has a new copy of the data, and replicates from {primary}.")
        })
    }

    fn plan_abort(
        &self,
        snapshot: &Snapshot,
        _memo: &Memo,
        started_steps: &[StartedStep],
    ) -> Decision {
        plan_replica_rebuild_abort(snapshot, self, started_steps)
    }

    fn record_observations(&mut self, snapshot: &Snapshot) {
        self.pod_labels_to_restore
            .refresh_from_current_pods(snapshot);
    }

    fn record_result(&mut self, action: &Action, _results: &ActionResults, _aborting: bool) {
        self.needs_account &= !matches!(action, Action::ProvideReplicationAccount { .. });
        self.has_handled_start_hook |= matches!(action, Action::DiscardSetupStatements { .. });
        if matches!(
            action,
            Action::CopyFromDonor { .. }
                | Action::ReplaceDataWithCopy { .. }
                | Action::DiscardDonorCopy { .. }
        ) {
            self.has_complete_donor_copy = matches!(action, Action::CopyFromDonor { .. });
            self.is_data_replaced = matches!(action, Action::ReplaceDataWithCopy { .. });
        }
    }
}

fn decide_replica_rebuild(snapshot: &Snapshot, rebuild: &ReplicaRebuild) -> Result<Decision, Why> {
    let ordinal = rebuild.ordinal;
    if (rebuild.lost_pvc_uids.is_empty() || rebuild.is_data_replaced)
        && let Some(decision) = decide_about_missing_pod(snapshot, ordinal)
    {
        return Ok(decision);
    }
    if rebuild.is_data_replaced && !is_hold_requested(snapshot, ordinal) {
        return Ok(decide_after_restart(snapshot, rebuild));
    }

    // On a new volume there is no old data, and once the pod is parked no client reaches it.
    if rebuild.lost_pvc_uids.is_empty()
        && !is_held(snapshot, ordinal)
        && !rebuild.is_data_replaced
        && let Some(refusal) = changed_roles_refusal(snapshot, rebuild)
    {
        return Ok(Decision::Refuse(refusal));
    }

    let mut steps = match replace_volume_steps(snapshot, rebuild) {
        Ok(steps) => steps,
        Err(halt) => return halt.into_decision(),
    };
    let mut notes: Vec<Note> = member_volume::reclaim_policy_note(snapshot, &rebuild.lost_pvc_uids)
        .into_iter()
        .collect();
    let mut possible_data_losses = Vec::new();

    if !rebuild.is_data_replaced {
        let mut copy_and_stop = Vec::new();
        let mut changes_revision = false;
        if !rebuild.has_complete_donor_copy {
            let donor = match require_donor(snapshot, ordinal, rebuild.primary) {
                Ok((donor, _)) => donor,
                Err(refusal) => return Ok(wait_decision(refusal.summary, POD_STARTUP_TIMEOUT)),
            };
            if rebuild.needs_account {
                copy_and_stop.push(provide_account_step(snapshot, rebuild.primary));
            }
            if donor == rebuild.primary {
                copy_and_stop.extend(repoint_to_primary_step(snapshot, rebuild));
            }
            let image = snapshot.revision_of(ordinal).image;
            let start = snapshot.workload_of(ordinal).start_ordinal;
            let continuation = newer_donor_refusal(snapshot, donor, ordinal, &image)
                .and_then(|_| continue_rollout_step(snapshot, ordinal, start));
            changes_revision = continuation.is_some();
            copy_and_stop.extend(continuation);
            copy_and_stop.push(copy_data_step(snapshot, rebuild, donor));
            notes.splice(0..0, replica_rebuild_notes(snapshot, rebuild, donor));
        }

        if !is_held(snapshot, ordinal) {
            // What the StatefulSet starts on an empty volume is no replica, and clients must not
            // use it: it stops before the copy begins. Nor must it replace the pod for its revision.
            let stop_index = if changes_revision {
                copy_and_stop.len() - 2
            } else if rebuild.lost_pvc_uids.is_empty() {
                copy_and_stop.len()
            } else {
                0
            };
            // No finalizer can be added to a pod that is being deleted: the next pod gets it.
            let is_stopping = member_pod(snapshot, ordinal).is_some_and(|pod| {
                pod.deletion_timestamp.is_some() && !pod.has_replacement_blocking_finalizer
            });
            if steps.is_empty() && stop_index == 0 && is_stopping {
                return Ok(wait_decision(
                    format!("{} is stopping", snapshot.pod_name(ordinal)),
                    POD_STARTUP_TIMEOUT,
                ));
            }
            copy_and_stop.insert(stop_index, stop_and_hold_pod_step(snapshot, ordinal));
            if rebuild.lost_pvc_uids.is_empty()
                && responding_server(snapshot, rebuild.primary).is_none()
            {
                return Ok(wait_decision(
                    format!("{} does not respond", snapshot.pod_name(rebuild.primary)),
                    POD_STARTUP_TIMEOUT,
                ));
            }
            // Until it stops, the replica may get transactions that were not accepted as a loss.
            if rebuild.lost_pvc_uids.is_empty() {
                possible_data_losses.extend(rebuild.expected_loss(snapshot));
                match rebuild.step_before_loss_check(snapshot) {
                    Ok(step) => steps.extend(step),
                    Err(blocker) => return blocker.into_decision(),
                }
            }
        }

        steps.extend(copy_and_stop);
        steps.push(replace_data_step(snapshot, rebuild));
    }

    steps.push(start_replica_step(
        snapshot,
        rebuild,
        (" on the copy", ", and wait until it has caught up"),
    ));
    steps.extend(create_pod_step(snapshot, ordinal));
    steps.extend(
        rebuild
            .pod_labels_to_restore
            .forecast_relabel_step(snapshot, ordinal),
    );
    Ok(Decision::Proceed(Plan {
        steps,
        possible_data_losses,
        notes,
        ..Plan::default()
    }))
}

/// The steps that replace a lost volume.
fn replace_volume_steps(
    snapshot: &Snapshot,
    rebuild: &ReplicaRebuild,
) -> Result<Vec<Step>, PlanningBlocker> {
    let ordinal = rebuild.ordinal;
    let lost_claims = &rebuild.lost_pvc_uids;
    let name = snapshot.pod_name(ordinal);
    if lost_claims.is_empty() || rebuild.is_data_replaced {
        return Ok(Vec::new());
    }
    if let Some(refusal) = member_volume::node_returned_refusal(snapshot, ordinal, lost_claims)? {
        return Err(PlanningBlocker::Refuse(refusal));
    }

    let mut steps = member_volume::delete_lost_claims_steps(snapshot, ordinal, lost_claims)?;
    let pod_on_old_volume = member_pod(snapshot, ordinal).filter(|pod| {
        pod.deletion_timestamp.is_none()
            && member_volume::ensure_claims_replaced(snapshot, ordinal, lost_claims).is_err()
    });
    if pod_on_old_volume.is_some() {
        let action = Action::DeletePods {
            ordinals: vec![ordinal],
        };
        steps.push(
            Step::new(
                StepId::Restart(ordinal),
                format!("delete the pod {name} of the lost node"),
                action,
            )
            .into_irreversible(),
        );
    }
    if !steps.is_empty() {
        return Ok(steps);
    }

    if let Err(why) = member_volume::ensure_claims_replaced(snapshot, ordinal, lost_claims) {
        return Err(PlanningBlocker::wait(why, POD_STARTUP_TIMEOUT));
    }
    match member_pod(snapshot, ordinal) {
        None => Err(PlanningBlocker::wait(
            format!("{name} has no pod yet"),
            POD_STARTUP_TIMEOUT,
        )),
        Some(pod) => match &pod.unscheduled_reason {
            Some(why) => Err(PlanningBlocker::wait(
                format!("{name} cannot be scheduled: {why}"),
                POD_STARTUP_TIMEOUT,
            )),
            None => Ok(steps),
        },
    }
}

fn stop_and_hold_pod_step(snapshot: &Snapshot, ordinal: Ordinal) -> Step {
    let pod = snapshot.pod_name(ordinal);
    let description = (
        format!("stop the server of {pod}"),
        ", and keep the StatefulSet from starting it again meanwhile",
    );
    hold_step(snapshot, ordinal, description)
}

fn provide_account_step(snapshot: &Snapshot, primary: Ordinal) -> Step {
    let description = (
        format!(
            "get a replication account from {}",
            snapshot.pod_name(primary)
        ),
        format!(
            ": the one that it had as a replica, or else the new account {NEW_REPLICATION_USER}@'%' with a random password"
        ),
    );
    Step::new(
        StepId::ProvideAccount(primary),
        description,
        Action::ProvideReplicationAccount { primary },
    )
}

fn copy_data_step(snapshot: &Snapshot, rebuild: &ReplicaRebuild, donor: Ordinal) -> Step {
    let pod = snapshot.pod_name(rebuild.ordinal);
    let source = snapshot.pod_name(donor);
    let volume_kind = if rebuild.lost_pvc_uids.is_empty() {
        "volume"
    } else {
        "new volume"
    };
    let description = (
        format!("copy the data of {source}"),
        format!(" with mariadb-backup to the {volume_kind} of {pod}, beside the existing data"),
    );
    let datadir = rebuild.datadir.clone();
    let copy_id = rebuild.copy_id.clone();

    Step::new(
        StepId::CopyData(rebuild.ordinal),
        description,
        Action::CopyFromDonor {
            ordinal: rebuild.ordinal,
            donor,
            datadir,
            copy_id,
        },
    )
}

fn replace_data_step(snapshot: &Snapshot, rebuild: &ReplicaRebuild) -> Step {
    let pod = snapshot.pod_name(rebuild.ordinal);
    let replaced_data = if rebuild.lost_pvc_uids.is_empty() {
        "old data"
    } else {
        "empty database"
    };
    let description = format!("replace the {replaced_data} of {pod} by the copy");

    let datadir = rebuild.datadir.clone();
    let copy_id = rebuild.copy_id.clone();
    let action = Action::ReplaceDataWithCopy {
        ordinal: rebuild.ordinal,
        datadir,
        copy_id,
    };
    Step::new(StepId::ReplaceDataOf(rebuild.ordinal), description, action).into_irreversible()
}

fn start_replica_step(
    snapshot: &Snapshot,
    rebuild: &ReplicaRebuild,
    (data, wait): (&str, &str),
) -> Step {
    let pod = snapshot.pod_name(rebuild.ordinal);
    let description = (format!("let the StatefulSet start {pod}{data}"), wait);
    release_step(snapshot, rebuild.ordinal, description)
}

/// Decides the next step after the rebuilt replica has started. The replica is always made
/// read-only and pointed to the primary, regardless of its configuration and the copied data.
pub(crate) fn decide_after_restart(snapshot: &Snapshot, rebuild: &ReplicaRebuild) -> Decision {
    let ordinal = rebuild.ordinal;
    let primary = rebuild.primary;
    let pod = snapshot.pod_name(ordinal);
    let Some(replica) = responding_server(snapshot, ordinal) else {
        return wait_decision(format!("{pod} is starting"), POD_STARTUP_TIMEOUT);
    };

    let run_unconfirmed = |step: Step| {
        Decision::Proceed(Plan {
            steps: vec![step.into_unconfirmed()],
            ..Plan::default()
        })
    };

    if !replica.read_only {
        return run_unconfirmed(demotion_step(snapshot, ordinal));
    }

    if lacks_binary_log(snapshot, primary) {
        return Decision::Done;
    }
    if !rebuild.has_handled_start_hook
        && let Some(step) = discard_setup_statements_step(snapshot, ordinal, primary)
    {
        return run_unconfirmed(step);
    }

    match replication_progress(snapshot, ordinal, primary) {
        ReplicationProgress::NotStarted => {
            let primary_move = PrimaryMove {
                has_begun_promotion: true,
                ..PrimaryMove::new(ordinal, primary)
            };
            run_unconfirmed(primary_move.repoint_replicas_step(snapshot, vec![ordinal]))
        }
        // mariadb-operator may still configure the replica again.
        ReplicationProgress::ConfiguredButNotRunning(why) => {
            broken_replica_refusal(snapshot, [ordinal])
                .filter(|_| !manager::operator_manages_replication_roles(snapshot))
                .map_or_else(|| wait_decision(why, POD_STARTUP_TIMEOUT), Decision::Refuse)
        }
        ReplicationProgress::Replicating => {
            match verify_lag_within(snapshot, ordinal, MAX_LAG_SECONDS) {
                Err(why) => wait_decision(why, POD_STARTUP_TIMEOUT),
                // Only now may Services send clients to it.
                Ok(()) => Decision::Done.with_steps_appended(
                    rebuild
                        .pod_labels_to_restore
                        .steps_to_restore_labels(snapshot),
                ),
            }
        }
    }
}

/// Decides the next step in aborting a replica rebuild. If the old data has not been replaced yet,
/// the abort deletes the new copy and restarts the server on the old data.
fn plan_replica_rebuild_abort(
    snapshot: &Snapshot,
    rebuild: &ReplicaRebuild,
    begun_steps: &[StartedStep],
) -> Decision {
    let has_begun = |matches_action: fn(&Action) -> bool| {
        begun_steps.iter().any(|step| matches_action(&step.action))
    };
    if rebuild.is_data_replaced
        || has_begun(|action| matches!(action, Action::ReplaceDataWithCopy { .. }))
    {
        return decide_replica_rebuild(snapshot, rebuild)
            .unwrap_or_else(|why| wait_decision(why.to_string(), POD_STARTUP_TIMEOUT));
    }

    let mut steps = Vec::new();
    if has_begun(|action| matches!(action, Action::CopyFromDonor { .. }))
        && !has_begun(|action| matches!(action, Action::DiscardDonorCopy { .. }))
        || rebuild.has_complete_donor_copy
    {
        let pod = snapshot.pod_name(rebuild.ordinal);
        let datadir = rebuild.datadir.clone();
        let action = Action::DiscardDonorCopy {
            ordinal: rebuild.ordinal,
            datadir,
        };
        steps.push(Step::new(
            StepId::DeleteCopy(rebuild.ordinal),
            format!("delete the copy beside the data of {pod}"),
            action,
        ));
    }
    if is_hold_requested(snapshot, rebuild.ordinal) {
        steps.push(start_replica_step(
            snapshot,
            rebuild,
            (" again, on its old data", ""),
        ));
    }

    if steps.is_empty() {
        decide_about_missing_pod(snapshot, rebuild.ordinal)
            .or_else(|| rebuild.pod_labels_to_restore.plan_abort(snapshot))
            .unwrap_or(Decision::Done)
    } else {
        Decision::take(steps)
    }
}
