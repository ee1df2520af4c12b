//! Scales a replication cluster of mariadb-operator. `spec.replicas` of the `MariaDB` object
//! changes by one, and changes again only when the servers, the StatefulSet and the operator's
//! conditions confirm the last change. For a new replica, the operator takes a backup and restores
//! it there. If anything would prevent that, the operation does not begin, or is cancelled.
//! What the operator cannot scale in this way is left to [`suspended`].

mod abort;
mod checks;
mod steps;
pub(crate) mod suspended;
#[cfg(test)]
mod tests;

use serde_json::json;
use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::time::Duration;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::engine::can_stop::ToleratedLoad;
use crate::engine::checks::expected_topology::permanent_start_failure;
use crate::engine::checks::gates::{
    pod_outside_ordinal_range, reasons_against_removal, require_complete_snapshot,
    wait_for_controller,
};
use crate::engine::decision::action::Action;
use crate::engine::decision::action_results::ActionResults;
use crate::engine::decision::begin_decision::BeginDecision;
use crate::engine::decision::memo::Memo;
use crate::engine::decision::waiting::{
    CONVERGENCE_TIMEOUT, MEMBER_JOIN_TIMEOUT, PlanningBlocker, SHUTDOWN_TIMEOUT, wait_decision,
    wait_for_shutdown,
};
use crate::engine::decision::{Decision, Plan, StartedStep, Step, StepId};
use crate::engine::operator_settings;
use crate::engine::procedure::{OperationSummary, Procedure, Traits};
use crate::operations::scale::steps::format_member_count;
use crate::operations::scale::{ScaleRequest, completion};
use diagnose::evidence::wait_reason::WaitReason;
use diagnose::galera::stop_record::ClusterStopRecord;
use diagnose::manager;
use diagnose::manager::conditions::{operator_busy_reasons, scale_blockers};
use diagnose::manager::replica_backup::{scale_out_backup, scale_out_backup_claim};
use diagnose::report::advice::SpecChange;
use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::operations as rules;
use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::kubernetes::ordinal_range::OrdinalRange;
use model::operator::MariaDbObject;
use steps::{plan_operator_scale_in, plan_operator_scale_out};

/// How long to wait while mariadb-operator is busy, for example with a rollout or a switchover, or
/// has not processed the latest spec yet.
const OPERATOR_BUSY_TIMEOUT: Duration = SHUTDOWN_TIMEOUT;

/// A change of the number of replicas that mariadb-operator carries out, as the journal stores it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct OperatorScale {
    /// The desired number of replicas.
    #[serde(rename = "replicas")]
    pub desired_replicas: u32,
    /// Every value of `spec.replicas` that this operation may have written.
    #[serde(rename = "told")]
    pub written_replica_counts: Vec<u32>,
    /// The highest number of replicas that this operation has requested. If it is above the
    /// original number, any leftover backup PVC comes from this operation's scale-out.
    #[serde(rename = "reached")]
    pub highest_requested_replicas: u32,
    /// The reason why adding the latest replica was cancelled, if it was.
    #[serde(default)]
    #[serde(rename = "failed")]
    pub cancel_reason: Option<String>,
}

impl Procedure for OperatorScale {
    fn decide(&self, snapshot: &Snapshot, memo: &Memo) -> Result<Decision, Why> {
        decide_operator_scale(snapshot, memo, self)
    }

    fn traits(&self) -> Traits<'_> {
        Traits {
            desired_member_count: Some(self.desired_replicas),
            ..Traits::default()
        }
    }

    fn completion_summary(
        &self,
        snapshot: &Snapshot,
        _stop_record: Option<&ClusterStopRecord>,
    ) -> OperationSummary {
        completion::scale_completion_summary(snapshot, false)
    }

    fn abort_summary(
        &self,
        snapshot: &Snapshot,
        memo: &Memo,
        mut reverted: OperationSummary,
    ) -> OperationSummary {
        let name = &snapshot.target.name;
        let replicas = snapshot.desired_member_count();
        let original_replicas = memo.original_ordinal_range.replicas;
        if self.desired_replicas < original_replicas && replicas < original_replicas {
            reverted.message = format!(
                "The scale of {name} was ended with {replicas} members: a replica that was removed returns only as a new one."
            );
        }

        completion::with_kept_volumes_note(snapshot, reverted)
    }

    fn plan_abort(
        &self,
        snapshot: &Snapshot,
        memo: &Memo,
        _started_steps: &[StartedStep],
    ) -> Decision {
        abort::plan_operator_scale_abort(snapshot, memo, self)
    }

    fn verify_stable_between_snapshots(
        &self,
        first: &Snapshot,
        second: &Snapshot,
        aborting: bool,
    ) -> Result<(), WaitReason> {
        // An abort may remove a server that never became a replica.
        if aborting {
            Ok(())
        } else {
            checks::current_replication_topology(first)?.verify_stable_between(first, second)
        }
    }

    fn revert_after_timeout(
        &self,
        snapshot: &Snapshot,
        memo: &Memo,
        started_steps: &[StartedStep],
    ) -> Option<Step> {
        abort::cancel_unapplied_scale_step(snapshot, memo, self)
            .filter(|_| !started_steps.is_empty())
    }

    fn record_step_start(&mut self, step: &Step, _at: Timestamp) {
        if let Action::SetOperatorReplicaCount {
            from,
            to,
            scale_out_failure_reason,
        } = &step.action
        {
            self.written_replica_counts = vec![*from, *to];
            self.highest_requested_replicas = self.highest_requested_replicas.max(*to);
            self.cancel_reason.clone_from(scale_out_failure_reason);
        }
    }

    fn record_result(&mut self, action: &Action, _results: &ActionResults, _aborting: bool) {
        if let Action::SetOperatorReplicaCount { to, .. } = action {
            self.written_replica_counts = vec![*to];
        }
    }

    /// Accepts a `spec.replicas` that another client has set. Also clears the last failure,
    /// assuming that the user has fixed its cause before resuming.
    fn adopt_external_changes(
        &mut self,
        snapshot: &Snapshot,
        _started_steps: &[StartedStep],
    ) -> bool {
        self.cancel_reason = None;
        if let Some(view) = manager::mariadb_object(snapshot)
            .filter(|view| !self.written_replica_counts.contains(&view.spec.replicas))
        {
            self.written_replica_counts = vec![view.spec.replicas];
        }
        false
    }
}

/// Decides how a scale by mariadb-operator begins. `None`: no operator manages the cluster.
pub(crate) fn begin_operator_scale(
    request: &ScaleRequest,
    snapshot: &Snapshot,
) -> Result<Option<BeginDecision<OperatorScale>>, Why> {
    let current = snapshot.ordinal_range();
    manager::mariadb_object(snapshot)
        .map(|view| check_and_begin_scale(snapshot, view, request.replicas, current))
        .transpose()
}

/// Decides against a scale that is not needed, or that the state of the `MariaDB` object rules out.
fn decide_against_scale<T>(
    snapshot: &Snapshot,
    view: &MariaDbObject,
    desired_replicas: u32,
    current: OrdinalRange,
) -> Option<BeginDecision<T>> {
    if view.spec.replicas != current.replicas {
        return Some(BeginDecision::Refuse(pending_scale_refusal(
            snapshot, view, current,
        )));
    }
    if desired_replicas == current.replicas {
        return Some(BeginDecision::NothingToDo(format!(
            "{} has {} already: there is nothing to do",
            snapshot.target.name,
            format_member_count(desired_replicas)
        )));
    }
    view.spec
        .is_suspended
        .then(|| BeginDecision::Refuse(suspended_operator_refusal(snapshot, view)))
}

fn busy_operator_refusal(snapshot: &Snapshot, because: Vec<String>) -> Refusal {
    if let Some(refusal) =
        diagnose::manager::maintenance::refuse_in_maintenance(snapshot, "it is scaled")
    {
        return refusal;
    }
    let name = &snapshot.target.name;
    let summary = format!(
        "{name} is not healthy, or mariadb-operator is changing it, so spec.replicas is not changed now"
    );
    Refusal::new(&rules::OPERATOR_BUSY, summary)
        .with_evidence(because)
        .suggest(Verb::Status, name)
}

fn check_and_begin_scale(
    snapshot: &Snapshot,
    view: &MariaDbObject,
    desired_replicas: u32,
    current: OrdinalRange,
) -> Result<BeginDecision<OperatorScale>, Why> {
    if let Some(decision) = decide_against_scale(snapshot, view, desired_replicas, current) {
        return Ok(decision);
    }

    require_complete_snapshot(snapshot)?;
    let is_scale_out = desired_replicas > current.replicas;
    let refusal = if is_scale_out {
        checks::operator_scale_out_refusal(snapshot, view, current, desired_replicas)?.map_or_else(
            || checks::leftover_backup_refusal(snapshot, view),
            |refusal| Ok(Some(refusal)),
        )?
    } else {
        checks::operator_scale_in_refusal(snapshot, view, current, desired_replicas)
    };
    if let Some(refusal) = refusal {
        return Ok(BeginDecision::Refuse(refusal));
    }

    let mut because = operator_busy_reasons(snapshot, view);
    because.extend(ensure_replicas_healthy(snapshot).err().map(String::from));
    if because.is_empty() && !is_scale_out {
        let removed = current.ordinals().skip(desired_replicas as usize);
        because = reasons_against_removal(snapshot, removed, ToleratedLoad::Any)?;
    }
    if !because.is_empty() {
        return Ok(BeginDecision::Refuse(busy_operator_refusal(
            snapshot, because,
        )));
    }

    let scale = OperatorScale {
        desired_replicas,
        written_replica_counts: vec![current.replicas],
        highest_requested_replicas: current.replicas,
        cancel_reason: None,
    };
    Ok(BeginDecision::begin_from_snapshot(snapshot, scale))
}

/// Builds the refusal to scale while mariadb-operator has not completed an earlier change of
/// `spec.replicas`.
fn pending_scale_refusal(
    snapshot: &Snapshot,
    view: &MariaDbObject,
    current: OrdinalRange,
) -> Refusal {
    let name = &snapshot.target.name;
    let summary = format!(
        "mariadb-operator has not completed an earlier change of the number of replicas of {name}"
    );
    let condition_evidence = view
        .status
        .condition("ScaledOut")
        .map(|condition| format!("condition ScaledOut of MariaDB {}: {condition}", view.name));
    let revert = SpecChange::Merge(json!({"replicas": current.replicas}));

    Refusal::new(&rules::OPERATOR_BUSY, summary)
        .with_evidence([
            format!(
                "spec.replicas of MariaDB {}: {}",
                view.name, view.spec.replicas
            ),
            format!("spec.replicas of the StatefulSet: {}", current.replicas),
        ])
        .with_evidence(condition_evidence)
        .with_command(revert.of_mariadb(view.api_group, &view.name))
}

fn suspended_operator_refusal(snapshot: &Snapshot, view: &MariaDbObject) -> Refusal {
    let name = &snapshot.target.name;
    let summary =
        format!("mariadb-operator is suspended for {name}: it would scale only after `unsuspend`");
    Refusal::new(&rules::OPERATOR_BUSY, summary)
        .with_evidence([format!("spec.suspend of MariaDB {}: true", view.name)])
        .suggest(Verb::Unsuspend, name)
}

/// Checks that every replica replicates from the primary, has caught up, is read-only and is Ready.
fn ensure_replicas_healthy(snapshot: &Snapshot) -> Result<(), WaitReason> {
    checks::current_replication_topology(snapshot)?.verify_healthy(snapshot, &BTreeSet::new())
}

fn decide_operator_scale(
    snapshot: &Snapshot,
    memo: &Memo,
    scale: &OperatorScale,
) -> Result<Decision, Why> {
    let Some(view) = manager::mariadb_object(snapshot) else {
        return Ok(operator_settings::wait_for_operator_object());
    };
    if !scale.written_replica_counts.contains(&view.spec.replicas) {
        return Ok(Decision::Refuse(replicas_changed_refusal(view, scale)));
    }
    if let Some(wait) = wait_for_controller(snapshot) {
        return Ok(wait);
    }

    let current = snapshot.ordinal_range();
    let requested = view.spec.replicas;
    if let Some(reason) = scale
        .cancel_reason
        .as_ref()
        .filter(|_| current.replicas == requested)
    {
        return Ok(Decision::Refuse(failed_scale_out_refusal(snapshot, reason)));
    }
    if view.spec.is_suspended {
        let name = &snapshot.target.name;
        return Ok(Decision::Refuse(
            suspended_operator_refusal(snapshot, view).suggest(Verb::Abort, name),
        ));
    }

    if current.replicas < requested {
        return Ok(decide_while_adding_replica(snapshot, view, scale, current));
    }
    if current.replicas > requested {
        return Ok(wait_decision(
            format!(
                "mariadb-operator has not removed the replica yet: {}",
                view.describe_status()
            ),
            SHUTDOWN_TIMEOUT,
        ));
    }
    if let Some(pod) = pod_outside_ordinal_range(snapshot, current) {
        return Ok(wait_for_shutdown(pod));
    }

    decide_when_replica_counts_match(snapshot, memo, view, scale, current)
}

fn replicas_changed_refusal(view: &MariaDbObject, scale: &OperatorScale) -> Refusal {
    let summary = format!(
        "another client changed MariaDB {} during this operation; nothing was overwritten",
        view.name
    );
    let last_written = scale
        .written_replica_counts
        .last()
        .copied()
        .unwrap_or(scale.desired_replicas);
    Refusal::new(&rules::CHANGED_OUTSIDE, summary).with_evidence([
        format!("this operation wrote: spec.replicas {last_written}"),
        format!("the object has now: spec.replicas {}", view.spec.replicas),
    ])
}

fn failed_scale_out_refusal(snapshot: &Snapshot, reason: &str) -> Refusal {
    let name = &snapshot.target.name;
    let summary = format!(
        "mariadb-operator did not add the new replica of {name}; the scale-out was cancelled, and spec.replicas was set back"
    );
    Refusal::new(&rules::NOT_SEEDED, summary)
        .with_evidence([reason.to_owned()])
        .suggest(Verb::Abort, name)
        .suggest(Verb::Resume, name)
}

/// Decides the next step while mariadb-operator prepares a new replica and the StatefulSet has not
/// grown yet.
///
/// On any failure, the request is cancelled immediately, without a second snapshot. Otherwise the
/// operator would retry forever, or could add the pod without a copy of the data.
fn decide_while_adding_replica(
    snapshot: &Snapshot,
    view: &MariaDbObject,
    scale: &OperatorScale,
    current: OrdinalRange,
) -> Decision {
    let first_obstacle = || scale_blockers(snapshot, view).into_iter().next();
    let Some(reason) = checks::scale_out_failure(snapshot, view).or_else(first_obstacle) else {
        return wait_decision(
            checks::describe_scale_out_progress(snapshot, view, scale, current),
            MEMBER_JOIN_TIMEOUT,
        );
    };

    let step = cancel_scale_step(snapshot, view, current, Some(reason));
    Decision::Proceed(Plan {
        steps: vec![Step {
            is_emergency: true,
            ..step
        }],
        ..Plan::default()
    })
}

/// The step that cancels a change of `spec.replicas` before the operator has applied it to the
/// StatefulSet.
fn cancel_scale_step(
    snapshot: &Snapshot,
    view: &MariaDbObject,
    current: OrdinalRange,
    scale_out_failure_reason: Option<String>,
) -> Step {
    let action = Action::SetOperatorReplicaCount {
        from: view.spec.replicas,
        to: current.replicas,
        scale_out_failure_reason,
    };
    let description = (
        "cancel the change in mariadb-operator",
        format!(
            ": {} keeps {}",
            snapshot.target.name,
            format_member_count(current.replicas)
        ),
    );
    Step::new(
        StepId::SettleReplicas(current.replicas),
        description,
        action,
    )
    .into_undo_step()
}

/// Decides the next step of a scaling operation once the StatefulSet has as many pods as the
/// `MariaDB` object requests.
fn decide_when_replica_counts_match(
    snapshot: &Snapshot,
    memo: &Memo,
    view: &MariaDbObject,
    scale: &OperatorScale,
    current: OrdinalRange,
) -> Result<Decision, Why> {
    let pending_changes = operator_busy_reasons(snapshot, view);
    if pending_changes.is_empty()
        && let Ok(formation) = checks::current_replication_topology(snapshot)
        && let Some(step) = formation.make_replica_read_only_step(snapshot, |ordinal| {
            ordinal.number() >= memo.original_ordinal_range.end()
        })
    {
        return Ok(Decision::take(vec![step]));
    }

    if let Err(why) = ensure_replicas_healthy(snapshot) {
        return Ok(wait_for_healthy_replicas(snapshot, memo, current, why));
    }
    if let Some(why) = pending_changes.into_iter().next() {
        return Ok(wait_decision(why, OPERATOR_BUSY_TIMEOUT));
    }

    let cleanup = if scale.highest_requested_replicas > memo.original_ordinal_range.replicas {
        delete_backup_claim_step(snapshot, view)
    } else {
        Ok(None)
    };
    let cleanup_step = match cleanup {
        Ok(step) => step,
        Err(halt) => return halt.into_decision(),
    };

    let decision = match current.replicas.cmp(&scale.desired_replicas) {
        Ordering::Less => plan_operator_scale_out(snapshot, view, scale, current)?,
        Ordering::Greater => plan_operator_scale_in(snapshot, view, scale, current)?,
        Ordering::Equal => Decision::Done,
    };
    Ok(match (cleanup_step, decision) {
        (Some(step), Decision::Proceed(plan)) => Decision::Proceed(Plan {
            steps: [vec![step], plan.steps].concat(),
            ..plan
        }),
        (Some(step), Decision::Done) => Decision::take(vec![step]),
        (_, decision) => decision,
    })
}

fn wait_for_healthy_replicas(
    snapshot: &Snapshot,
    memo: &Memo,
    current: OrdinalRange,
    why: WaitReason,
) -> Decision {
    let newest = current
        .ordinals()
        .next_back()
        .filter(|newest| newest.number() >= memo.original_ordinal_range.end());
    let Some(newest) = newest else {
        return wait_decision(why, CONVERGENCE_TIMEOUT);
    };

    let why = match permanent_start_failure(snapshot, newest) {
        Some(failure) => format!("{} does not start: {failure}", snapshot.pod_name(newest)),
        None => why.into(),
    };
    wait_decision(why, MEMBER_JOIN_TIMEOUT)
}

/// The step that deletes the PVC left over from the operator's backup. No such PVC existed when the
/// operation began, so it belongs to a replica that this operation added.
fn delete_backup_claim_step(
    snapshot: &Snapshot,
    view: &MariaDbObject,
) -> Result<Option<Step>, PlanningBlocker> {
    if let Some(backup) = scale_out_backup(snapshot, view)? {
        return Err(PlanningBlocker::wait(
            format!(
                "mariadb-operator has not removed PhysicalBackup {} yet",
                backup.name
            ),
            OPERATOR_BUSY_TIMEOUT,
        ));
    }

    let Some(claim) = scale_out_backup_claim(snapshot, view)? else {
        return Ok(None);
    };
    if claim.deletion_timestamp.is_some() {
        return Err(PlanningBlocker::wait(
            format!("PVC {} is being deleted", claim.name),
            CONVERGENCE_TIMEOUT,
        ));
    }

    let description = (
        format!("delete PVC {}", claim.name),
        ", which is left over from the backup of mariadb-operator",
    );
    let action = Action::DeletePvc {
        name: claim.name.clone(),
        uid: claim.uid.clone(),
    };
    Ok(Some(
        Step::new(StepId::Delete(claim.name.clone()), description, action).into_unconfirmed(),
    ))
}
