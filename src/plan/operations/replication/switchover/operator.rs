//! What mariadb-operator requires of a switchover, and the one that it makes for a Galera cluster
//! when `primary.podIndex` of the `MariaDB` object changes. The operator has no deadline, so the
//! index is set back after a timeout.

use std::collections::BTreeSet;
use std::time::Duration;

use diagnose::manager::conditions::busy_reasons_beside_held_rollout;
use diagnose::manager::maintenance::refuse_in_maintenance;
use diagnose::manager::{mariadb_object, max_scale, refuse_switchover_by_outdated_operator};
use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::primary::OPERATOR_CANNOT_SWITCH;
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;
use model::operator::ClusterMode;

use crate::engine::decision::action::Action;
use crate::engine::decision::waiting::{CONVERGENCE_TIMEOUT, wait_decision};
use crate::engine::decision::{Decision, Step, StepId};
use crate::operations::replication::switchover::Switchover;
use crate::operations::replication::switchover::refusals::primary_changed_by_other_client_refusal;

use crate::engine::operator_settings::wait_for_operator_object;

/// How long the operator may take to move its Services.
const OPERATOR_SWITCHOVER_TIMEOUT: Duration = Duration::from_secs(30);

/// The primary of a Galera cluster, as the operator reports it.
pub(crate) fn operator_reported_primary(snapshot: &Snapshot) -> Option<Ordinal> {
    mariadb_object(snapshot)?.status.current_primary_index
}

/// Checks that the operator would keep `to` as the primary.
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

    // A promotion would let clients write, and a cordoned Service names no primary.
    match refuse_in_maintenance(snapshot, "the primary is moved") {
        Some(refusal) if view.spec.mode == ClusterMode::Replication => Err(refusal),
        _ => Ok(()),
    }
}

/// Checks that the operator is not in the middle of a change of its own.
pub(super) fn ensure_operator_is_idle(snapshot: &Snapshot) -> Result<(), Refusal> {
    let name = &snapshot.target.name;
    let pending_changes = mariadb_object(snapshot).map_or_else(Vec::new, |view| {
        busy_reasons_beside_held_rollout(snapshot, view)
    });
    if pending_changes.is_empty() {
        return Ok(());
    }

    let summary = format!("mariadb-operator is changing {name}, so the primary is not moved now");
    Err(Refusal::new(&OPERATOR_CANNOT_SWITCH, summary)
        .mark_as_transient()
        .with_evidence(pending_changes)
        .suggest(Verb::Status, name))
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

    let to = snapshot.pod_name(switchover.to);
    if !switchover.is_promotion_done_or_requested {
        return Decision::take(vec![Step::new(
            StepId::RequestPrimary(switchover.to),
            format!("let mariadb-operator point its Services to {to}"),
            Action::RequestOperatorSwitchover { to: switchover.to },
        )]);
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
    health.map_or_else(
        |why| wait_decision(why, CONVERGENCE_TIMEOUT),
        |()| Decision::Done,
    )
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

    Decision::Done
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
        let description = format!("tell mariadb-operator to keep {pod} as the primary");
        Step::new(
            StepId::KeepPrimary(switchover.from),
            description,
            Action::RequestOperatorSwitchover {
                to: switchover.from,
            },
        )
    })
}

/// Whether the spec of the `MariaDB` object requests this server as the primary.
#[must_use]
pub(crate) fn is_primary_in_operator_spec(snapshot: &Snapshot, primary: Ordinal) -> bool {
    mariadb_object(snapshot).is_some_and(|view| view.spec.primary_index == Some(primary))
}
