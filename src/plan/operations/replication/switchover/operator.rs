//! A switchover that mariadb-operator performs when `primary.podIndex` of the `MariaDB` object
//! changes. The operator has no deadline: a server that does not catch up would leave the primary
//! read-only for hours. The index is therefore changed only while the cluster is healthy, and set
//! back after a timeout.

use std::collections::BTreeSet;
use std::time::Duration;

use diagnose::manager::conditions::busy_reasons_beside_held_rollout;
use diagnose::manager::{
    mariadb_object, max_scale, point_in_time_recovery_name, refuse_switchover_by_outdated_operator,
    resets_binary_logs,
};
use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::primary::OPERATOR_CANNOT_SWITCH;
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;
use model::operator::ClusterMode;

use crate::engine::decision::action::Action;
use crate::engine::decision::waiting::{CONVERGENCE_TIMEOUT, wait_decision};
use crate::engine::decision::{Decision, Note, Step, StepId};
use crate::operations::replication::switchover::refusals::primary_changed_by_other_client_refusal;
use crate::operations::replication::switchover::{Switchover, topology_with_primary};

use crate::engine::checks::operator_primary::restore_semi_sync_timeout_step;
use crate::engine::operator_settings::wait_for_operator_object;

/// How long a switchover by the operator may take: it waits 10 s for a replica, and then makes two
/// attempts.
const OPERATOR_SWITCHOVER_TIMEOUT: Duration = Duration::from_secs(30);

/// The primary of a Galera cluster, as the operator reports it.
pub(crate) fn operator_reported_primary(snapshot: &Snapshot) -> Option<Ordinal> {
    mariadb_object(snapshot)?.status.current_primary_index
}

/// Checks that the operator would perform a switchover to `to` now.
pub(crate) fn ensure_operator_can_switch(
    snapshot: &Snapshot,
    to: Option<Ordinal>,
) -> Result<(), Refusal> {
    if let Some(refusal) = max_scale::switchover_refusal(snapshot, to) {
        return Err(refusal);
    }

    let name = &snapshot.target.name;
    let refuse = |summary: String| Refusal::new(&OPERATOR_CANNOT_SWITCH, summary);
    let Some(view) = mariadb_object(snapshot) else {
        return Err(
            refuse(format!("the MariaDB object of {name} cannot be read"))
                .suggest(Verb::Status, name),
        );
    };

    if view.spec.is_suspended {
        let summary =
            format!("mariadb-operator is suspended for {name}: it would not move the primary");
        return Err(refuse(summary).suggest(Verb::Unsuspend, name));
    }

    if let Some(refusal) = refuse_switchover_by_outdated_operator(snapshot) {
        return Err(refusal);
    }

    let pending_changes = busy_reasons_beside_held_rollout(snapshot, view);
    if !pending_changes.is_empty() {
        let summary = format!(
            "mariadb-operator is changing {name}: it would not move the primary now, or stop in the middle"
        );
        return Err(refuse(summary)
            .mark_as_transient()
            .with_evidence(pending_changes)
            .suggest(Verb::Status, name));
    }

    Ok(())
}

pub(crate) fn decide_operator_switchover(snapshot: &Snapshot, switchover: &Switchover) -> Decision {
    let Some(view) = mariadb_object(snapshot) else {
        return wait_for_operator_object();
    };
    if switchover.is_promotion_done_or_requested && view.spec.primary_index != Some(switchover.to) {
        return Decision::Refuse(primary_changed_by_other_client_refusal(
            snapshot,
            switchover.to,
            view.spec.primary_index,
        ));
    }

    let from = snapshot.pod_name(switchover.from);
    let to = snapshot.pod_name(switchover.to);
    if !switchover.is_promotion_done_or_requested {
        let description = (
            format!("let mariadb-operator make {to} the primary instead of {from}"),
            ", and wait until all others replicate from it",
        );
        let description = if view.spec.mode == ClusterMode::Galera {
            (
                format!("let mariadb-operator point its Services to {to}"),
                "",
            )
        } else {
            description
        };
        let steps = vec![Step::new(
            StepId::RequestPrimary(switchover.to),
            description,
            Action::RequestOperatorSwitchover { to: switchover.to },
        )];
        return Decision::take_with_notes(steps, operator_switchover_notes(snapshot, switchover));
    }

    if view.status.current_primary_index != Some(switchover.to) {
        return wait_decision(
            format!(
                "mariadb-operator has not made {to} the primary yet: {}",
                view.describe_status()
            ),
            OPERATOR_SWITCHOVER_TIMEOUT,
        );
    }

    let health = switchover
        .target_topology(snapshot)
        .and_then(|formation| formation.verify_healthy(snapshot, &BTreeSet::new()));
    if let Err(why) = health {
        return wait_decision(why, CONVERGENCE_TIMEOUT);
    }

    finish_operator_switchover(snapshot)
}

/// Ends a completed switchover, after restoring the semi-sync timeout of the new primary if it is
/// still lowered.
fn finish_operator_switchover(snapshot: &Snapshot) -> Decision {
    match restore_semi_sync_timeout_step(snapshot) {
        None => Decision::Done,
        Some(step) => Decision::take(vec![step]),
    }
}

/// The next step of an abort: sets `primary.podIndex` back if the operator has not moved the
/// primary yet. Otherwise the new primary stays.
pub(crate) fn plan_operator_switchover_abort(
    snapshot: &Snapshot,
    switchover: &Switchover,
) -> Decision {
    let Some(view) = mariadb_object(snapshot) else {
        return wait_for_operator_object();
    };

    if let Some(step) = cancel_operator_switchover_step(snapshot, switchover) {
        return Decision::take(vec![step]);
    }

    if view.spec.primary_index.is_some()
        && view.spec.primary_index != view.status.current_primary_index
    {
        return wait_decision(
            format!(
                "mariadb-operator is moving the primary: {}",
                view.describe_status()
            ),
            OPERATOR_SWITCHOVER_TIMEOUT,
        );
    }

    finish_operator_switchover(snapshot)
}

/// The step that tells the operator to keep the old primary. `None`: no switchover was requested,
/// or the operator has completed it.
pub(crate) fn cancel_operator_switchover_step(
    snapshot: &Snapshot,
    switchover: &Switchover,
) -> Option<Step> {
    let view = mariadb_object(snapshot)?;
    let is_under_way = view.spec.primary_index == Some(switchover.to)
        && view.status.current_primary_index == Some(switchover.from);
    is_under_way.then(|| {
        let pod = snapshot.pod_name(switchover.from);
        let description = (
            format!("tell mariadb-operator to keep {pod} as the primary"),
            ": the operator makes it writable again",
        );
        Step::new(
            StepId::KeepPrimary(switchover.from),
            description,
            Action::RequestOperatorSwitchover {
                to: switchover.from,
            },
        )
    })
}

fn operator_switchover_notes(snapshot: &Snapshot, switchover: &Switchover) -> Vec<Note> {
    let current_formation = topology_with_primary(snapshot, switchover.from, true).ok();
    let warning = current_formation
        .and_then(|formation| formation.operator_switchover_warning(snapshot, &[switchover.from]));

    let mut all_notes = Vec::from_iter(warning.map(Note::warning));
    let is_replication =
        mariadb_object(snapshot).is_some_and(|view| view.spec.mode == ClusterMode::Replication);
    if is_replication
        && resets_binary_logs(snapshot) != Some(false)
        && point_in_time_recovery_name(snapshot).is_none()
    {
        all_notes.push(
        Note::warning("Before version 26.10, mariadb-operator deletes binary logs in a switchover. Save what you need of them first, with backup logs or backup errant."),
    );
    }

    all_notes
}

/// Whether the spec of the `MariaDB` object requests this server as the primary.
#[must_use]
pub(crate) fn is_primary_in_operator_spec(snapshot: &Snapshot, primary: Ordinal) -> bool {
    mariadb_object(snapshot).is_some_and(|view| view.spec.primary_index == Some(primary))
}
