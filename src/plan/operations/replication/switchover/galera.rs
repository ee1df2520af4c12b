//! A switchover in a plain Galera cluster. Every member is writable, and a Service may send all
//! writes to one of them, so the switchover changes that Service.

use std::collections::BTreeSet;

use diagnose::replication::primary_services::{primary_label, single_pod_services};
use diagnose::report::refusal::{PreconditionFailure, Refusal};
use diagnose::report::rules::operations::UNSUPPORTED_TOPOLOGY;
use diagnose::report::rules::primary::NO_PROMOTABLE_REPLICA;

use model::cluster::member_lookup::responding_server;
use model::cluster::snapshot::Snapshot;
use model::kubernetes::POD_NAME_LABEL;
use model::names::Ordinal;

use super::{Switchover, SwitchoverMethod};
use crate::engine::decision::action::Action;
use crate::engine::decision::waiting::{CONVERGENCE_TIMEOUT, wait_decision};
use crate::engine::decision::{Decision, Note, Step, StepId};
use crate::operations::replication::primary_move::routing;

/// Finds the Galera member that receives client writes through a Service.
///
/// # Errors
/// There is no such member or more than one, or the Services could not be read.
pub(crate) fn find_writer_member(snapshot: &Snapshot) -> Result<Ordinal, PreconditionFailure> {
    let name = &snapshot.target.name;
    let services = single_pod_services(snapshot)?;
    let mut members = services.keys();

    match (members.next(), members.next()) {
        (Some(only), None) => Ok(*only),
        (None, _) => {
            let summary = format!(
                "{name} is a Galera cluster: every member is writable, and no Service selects a single one"
            );
            Err(Refusal::new(&UNSUPPORTED_TOPOLOGY, summary).with_evidence([format!(
                "Services that select a single pod by {POD_NAME_LABEL}, its ordinal or its role: none")]).into())
        }
        _ => {
            let evidence = services.iter().map(|(ordinal, names)| {
                format!("{}: {}", snapshot.pod_name(*ordinal), names.join(", "))
            });
            let summary =
                format!("several Services select a single member of {name}, each another one");
            Err(Refusal::new(&UNSUPPORTED_TOPOLOGY, summary)
                .with_evidence(evidence.collect::<Vec<_>>())
                .into())
        }
    }
}

pub(crate) fn begin_galera_switchover(
    snapshot: &Snapshot,
    from: Ordinal,
    to: Option<Ordinal>,
) -> Result<Switchover, Refusal> {
    let others = || {
        snapshot
            .expected_ordinals()
            .filter(|ordinal| *ordinal != from)
    };
    let summary = format!("{} has no other member", snapshot.target.name);
    let to = to
        .or_else(|| others().next())
        .ok_or_else(|| Refusal::new(&NO_PROMOTABLE_REPLICA, summary))?;

    let service_names = single_pod_services(snapshot)
        .unwrap_or_default()
        .remove(&from)
        .unwrap_or_default();
    Ok(Switchover::new(
        from,
        to,
        SwitchoverMethod::RepointServices { service_names },
    ))
}

pub(crate) fn decide_galera_switchover(snapshot: &Snapshot, switchover: &Switchover) -> Decision {
    let health = switchover
        .target_topology(snapshot)
        .and_then(|formation| formation.verify_healthy(snapshot, &BTreeSet::new()));
    match health {
        Err(why) => wait_decision(why, CONVERGENCE_TIMEOUT),
        Ok(()) => decide_repointing_services(snapshot, switchover, switchover.from, switchover.to),
    }
}

/// Decides the next step in aborting a Galera switchover. The abort requires only that the member
/// that previously received the writes responds.
pub(crate) fn plan_galera_switchover_abort(
    snapshot: &Snapshot,
    switchover: &Switchover,
) -> Decision {
    match responding_server(snapshot, switchover.from) {
        None => wait_decision(
            format!("{} does not respond", snapshot.pod_name(switchover.from)),
            CONVERGENCE_TIMEOUT,
        ),
        Some(_) => decide_repointing_services(snapshot, switchover, switchover.to, switchover.from),
    }
}

fn decide_repointing_services(
    snapshot: &Snapshot,
    switchover: &Switchover,
    from: Ordinal,
    to: Ordinal,
) -> Decision {
    let SwitchoverMethod::RepointServices { service_names } = &switchover.method else {
        return Decision::Done;
    };
    let services_by_pod = match single_pod_services(snapshot) {
        Err(why) => {
            return wait_decision(
                format!("the Services could not be read: {why}"),
                CONVERGENCE_TIMEOUT,
            );
        }
        Ok(services_by_pod) => services_by_pod,
    };

    let services: Vec<String> = services_by_pod
        .get(&from)
        .into_iter()
        .flatten()
        .filter(|name| service_names.contains(name))
        .cloned()
        .collect();
    if services.is_empty() {
        return routing::ensure_endpoints_updated(snapshot, to).map_or_else(
            |why| wait_decision(why, CONVERGENCE_TIMEOUT),
            |()| Decision::Done,
        );
    }

    let old = snapshot.pod_name(from);
    let new = snapshot.pod_name(to);
    let service_names = services.join(" and ");
    let step = Step::new(
        StepId::RepointServices(to),
        format!("point Service {service_names} to {new}"),
        Action::RepointServices {
            services,
            from,
            to,
            role_label: primary_label(snapshot, from),
        },
    );

    let open_connections_note = match switchover.connection_drain {
        None => format!(
            " Connections that clients keep open stay on {old}, which remains writable: `--drain` closes them."
        ),
        Some(_) => String::new(),
    };
    let note = format!(
        "New connections through Service {service_names} reach {new}.{open_connections_note}"
    );
    Decision::take_with_notes(vec![step], vec![Note::clients(note)])
}

/// Appends the step that closes the client connections to the old Galera member, if `--drain`
/// requests it.
pub(crate) fn with_drain_step(
    snapshot: &Snapshot,
    switchover: &Switchover,
    decision: Decision,
) -> Decision {
    let Some(drain) = switchover.connection_drain.filter(|drain| !drain.is_done) else {
        return decision;
    };

    let pod = snapshot.pod_name(switchover.from);
    let description = format!(
        "close the client connections to {pod}, each after its transaction, the last ones after {} s",
        drain.timeout_seconds
    );
    let action = Action::DrainConnections {
        ordinal: switchover.from,
        timeout_seconds: drain.timeout_seconds,
    };
    let step = Step::new(StepId::Drain(switchover.from), description, action);

    match decision {
        Decision::Done => Decision::take(vec![step]),
        Decision::Proceed(mut plan) => {
            plan.steps.push(step);
            Decision::Proceed(plan)
        }
        other => other,
    }
}
