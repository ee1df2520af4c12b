//! The operations `suspend` and `unsuspend`, which pause and resume mariadb-operator for one
//! cluster.

use serde::{Deserialize, Serialize};
use serde_json::json;

use diagnose::evidence::wait_reason::WaitReason;
use diagnose::galera::component::verify_component_allowing_arbitrator;
use diagnose::galera::stop_record::ClusterStopRecord;
use diagnose::operation::goal::Goal;
use diagnose::replication::errant::find_replication_primary;
use diagnose::report::advice::SpecChange;
use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::operations as rules;
use model::cluster::galera::GaleraComponents;
use model::cluster::member_lookup::galera_state_of;
use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::names::Ordinal;
use model::operator::{ClusterMode, MariaDbObject, OperatorControls};

use diagnose::manager::conditions::waits_for_partition;
use diagnose::manager::mariadb_object;

use crate::engine::decision::begin_decision::BeginDecision;
use crate::engine::decision::memo::Memo;
use crate::engine::decision::waiting::{MEMBER_JOIN_TIMEOUT, wait_decision};
use crate::engine::decision::{Decision, Note};
use crate::engine::operator_settings::{
    OPERATOR_SUSPEND_TIMEOUT, ensure_operator_suspended, operator_considers_cluster_lost,
    pending_operator_work, pod_with_bootstrap_config, remaining_resume_steps,
    resume_operator_steps, suspend_operator_step,
};
use crate::engine::procedure::{OperationSummary, Procedure};
use crate::operations::replication::primary_move::operator::record_primary_step;
use crate::operations::replication::switchover::roles::source_in_cluster;

pub(crate) fn begin_suspend_or_unsuspend(
    goal: Goal,
    snapshot: &Snapshot,
    stop_record: Option<&ClusterStopRecord>,
) -> Result<BeginDecision<()>, Why> {
    let name = &snapshot.target.name;
    let Some(view) = mariadb_object(snapshot) else {
        let summary = format!(
            "no mariadb-operator manages {name}: there is nothing to {}",
            goal.command_name()
        );
        return Ok(BeginDecision::Refuse(Refusal::new(
            &rules::UNSUPPORTED_TOPOLOGY,
            summary,
        )));
    };

    match goal {
        Goal::Suspend if view.spec.is_suspended && view.status.is_suspended() => Ok(
            BeginDecision::NothingToDo(format!("mariadb-operator is suspended for {name} already")),
        ),
        Goal::Unsuspend if !view.spec.is_suspended => Ok(BeginDecision::NothingToDo(format!(
            "mariadb-operator is not suspended for {name}"
        ))),
        Goal::Unsuspend => Ok(match unsuspend_refusal(snapshot, view, stop_record) {
            Some(refusal) => BeginDecision::Refuse(refusal),
            None => BeginDecision::begin_from_snapshot(snapshot, ()),
        }),
        _ => Ok(BeginDecision::begin_from_snapshot(snapshot, ())),
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SuspendOperator;

impl Procedure for SuspendOperator {
    fn decide(&self, snapshot: &Snapshot, _memo: &Memo) -> Result<Decision, Why> {
        Ok(decide_suspend(snapshot, require_mariadb_object(snapshot)?))
    }

    fn completion_summary(
        &self,
        snapshot: &Snapshot,
        _stop_record: Option<&ClusterStopRecord>,
    ) -> OperationSummary {
        let name = &snapshot.target.name;
        OperationSummary::new(format!(
            "mariadb-operator is suspended for {name} until `kubectl mariadb unsuspend {name}`."
        ))
        .suggest(Verb::Unsuspend, name)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnsuspendOperator;

impl Procedure for UnsuspendOperator {
    fn decide(&self, snapshot: &Snapshot, memo: &Memo) -> Result<Decision, Why> {
        Ok(decide_unsuspend(
            snapshot,
            require_mariadb_object(snapshot)?,
            memo,
        ))
    }

    fn completion_summary(
        &self,
        snapshot: &Snapshot,
        _stop_record: Option<&ClusterStopRecord>,
    ) -> OperationSummary {
        let state = match mariadb_object(snapshot) {
            Some(view) if waits_for_partition(snapshot, view) => "its rollout is held",
            _ => "it is ready",
        };
        OperationSummary::new(format!(
            "mariadb-operator manages {} again, and reports that {state}.",
            snapshot.target.name
        ))
    }
}

fn require_mariadb_object(snapshot: &Snapshot) -> Result<&MariaDbObject, Why> {
    mariadb_object(snapshot)
        .ok_or_else(|| Why::Failed("the MariaDB object cannot be read".to_owned()))
}

fn decide_suspend(snapshot: &Snapshot, view: &MariaDbObject) -> Decision {
    if !view.spec.is_suspended {
        return Decision::take_with_notes(
            vec![suspend_operator_step(view)],
            suspension_notes(snapshot),
        );
    }

    ensure_operator_suspended(view).map_or_else(
        |why| wait_decision(why, OPERATOR_SUSPEND_TIMEOUT),
        |()| Decision::Done,
    )
}

fn decide_unsuspend(snapshot: &Snapshot, view: &MariaDbObject, memo: &Memo) -> Decision {
    let final_settings = OperatorControls {
        is_suspended: false,
        force_bootstrap_pod: None,
        ..OperatorControls::from_mariadb_object(view)
    };

    if view.spec.is_suspended {
        if let Some(refusal) = unsuspend_refusal(snapshot, view, None) {
            return Decision::Refuse(refusal);
        }
        let steps =
            resume_operator_steps(snapshot, view, final_settings, memo.original_ordinal_range);
        let correction =
            source_of_named_primary(snapshot, view).map(|it| record_primary_step(snapshot, it));
        return Decision::take_with_notes(
            correction.into_iter().chain(steps).collect(),
            pending_change_notes(snapshot, view),
        );
    }

    if let Some(why) = pending_operator_work(snapshot, view, &final_settings) {
        return wait_decision(why, MEMBER_JOIN_TIMEOUT);
    }

    let steps = remaining_resume_steps(snapshot, view, final_settings, memo.original_ordinal_range);
    if !steps.is_empty() {
        return Decision::take(steps);
    }

    match view.status.condition("Ready") {
        _ if view.status.is_ready() => Decision::Done,
        Some(ready) if ready.reason == "Updating" && waits_for_partition(snapshot, view) => {
            Decision::Done
        }
        // In maintenance mode with `cordon`, the cluster never becomes Ready.
        Some(ready)
            if ready.reason == "Cordoned"
                && view
                    .active_maintenance()
                    .is_some_and(|mode| mode.is_cordoned) =>
        {
            Decision::Done
        }
        Some(ready) => wait_decision(
            format!("the condition Ready of MariaDB {} is {ready}", view.name),
            MEMBER_JOIN_TIMEOUT,
        ),
        None => wait_decision(
            format!(
                "mariadb-operator has not reported the state of {} yet",
                view.name
            ),
            MEMBER_JOIN_TIMEOUT,
        ),
    }
}

/// The true primary, if the operator takes one of its replicas for it. The operator would promote
/// that replica, whatever it lacks.
fn source_of_named_primary(snapshot: &Snapshot, view: &MariaDbObject) -> Option<Ordinal> {
    let named = view.status.current_primary_index.filter(|_| {
        view.spec.mode == ClusterMode::Replication
            && !view.status.is_condition_false("PrimarySwitched")
    })?;
    source_in_cluster(snapshot, named)
        .filter(|it| *it != named && find_replication_primary(snapshot) == Some(*it))
}

fn suspension_notes(snapshot: &Snapshot) -> Vec<Note> {
    let name = &snapshot.target.name;
    vec![Note::warning(format!(
        "While mariadb-operator is suspended, it does no failover, recovery or physical backup for {name}, and does not update the status \
         of its object."
    ))]
}

/// Notes on changes that were requested during the suspension, and that the operator applies as
/// soon as it is resumed.
fn pending_change_notes(snapshot: &Snapshot, view: &MariaDbObject) -> Vec<Note> {
    let mut notes = Vec::new();

    let desired = view.spec.primary_index;
    let current = view.status.current_primary_index;
    if let (Some(desired), Some(current)) = (desired, current)
        && desired != current
        && source_of_named_primary(snapshot, view).is_none()
    {
        notes.push(Note::clients(format!(
            "It then moves the primary from {} to {}.",
            snapshot.pod_name(current),
            snapshot.pod_name(desired)
        )));
    }

    if let Some(mode) = view
        .spec
        .maintenance
        .filter(|mode| mode.restricts_clients())
    {
        notes.push(Note::clients(format!("It then enforces its maintenance mode ({mode}): clients cannot work as usual until that is ended.")));
    }

    notes
}

/// Checks that every member is Synced in one primary component.
fn ensure_all_synced(snapshot: &Snapshot) -> Result<(), WaitReason> {
    let range = snapshot.ordinal_range();
    let first = range.first;
    let state_uuid =
        galera_state_of(snapshot, first).map(|galera| galera.status.cluster_state_uuid);
    let state_uuid = state_uuid.ok_or_else(|| {
        WaitReason::new(format!(
            "{} reports no state UUID",
            snapshot.pod_name(first)
        ))
    })?;
    verify_component_allowing_arbitrator(snapshot, &range.ordinals().collect(), state_uuid)
}

/// Refuses to resume mariadb-operator if that is unsafe in the cluster's current state (safety F4).
fn unsuspend_refusal(
    snapshot: &Snapshot,
    view: &MariaDbObject,
    stop_record: Option<&ClusterStopRecord>,
) -> Option<Refusal> {
    let name = &snapshot.target.name;
    let set = snapshot.target_workload();
    let refuse = |summary: String| Refusal::new(&rules::UNSAFE_TO_UNSUSPEND, summary);

    if stop_record.is_some() && set.replicas == 0 {
        let summary = format!(
            "{name} was stopped with `kubectl mariadb stop`: mariadb-operator would start members in any order"
        );
        return Some(refuse(summary).suggest(Verb::Start, name));
    }

    let is_galera = view.spec.mode == ClusterMode::Galera;
    if is_galera
        && GaleraComponents::from_snapshot(snapshot)
            .primary_components()
            .next()
            .is_none()
    {
        let summary =
            format!("no member of {name} is Primary: mariadb-operator would bootstrap one at once");
        return Some(refuse(summary).suggest(Verb::Recover, name));
    }

    // A forced bootstrap keeps the operator from scaling the cluster to 0, but would bootstrap a
    // second cluster in a pod that is not Synced (safety A1).
    if operator_considers_cluster_lost(view)
        && let Err(why) = ensure_all_synced(snapshot)
    {
        let summary = format!(
            "mariadb-operator considers {name} lost, and would restart or bootstrap pods at once: not all are Synced"
        );
        return Some(
            refuse(summary)
                .with_evidence([why.into()])
                .suggest(Verb::Recover, name)
                .suggest(Verb::Status, name),
        );
    }

    if view.spec.replicas != set.replicas {
        let summary = format!("mariadb-operator would change the number of pods of {name} at once");
        return Some(refuse(summary).with_evidence([
            format!(
                "spec.replicas of MariaDB {}: {}",
                view.name, view.spec.replicas
            ),
            format!("spec.replicas of the StatefulSet: {}", set.replicas),
        ]));
    }

    if let Some(pod) = &view.spec.force_bootstrap_pod {
        let remove = SpecChange::Merge(
            json!({"galera": {"recovery": {"forceClusterBootstrapInPod": null}}}),
        );
        let summary = format!(
            "a forced bootstrap from {pod} is set: mariadb-operator would use it at the next outage"
        );
        return Some(refuse(summary).with_command(remove.of_mariadb(view.api_group, name)));
    }

    let pod = pod_with_bootstrap_config(snapshot)?;
    Some(
        refuse(format!(
            "{pod} would bootstrap a cluster of its own at its next start"
        ))
        .suggest(Verb::Status, name),
    )
}

#[cfg(test)]
mod tests;
