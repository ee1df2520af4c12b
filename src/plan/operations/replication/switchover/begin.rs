//! The start of a switchover: the old primary, the new one, and the method.

use std::collections::BTreeSet;

use diagnose::report::command::Verb;
use diagnose::report::refusal::{PreconditionFailure, Refusal};
use diagnose::report::rules::primary as rules;
use model::cluster::member_lookup::responding_server;
use model::cluster::snapshot::Snapshot;
use model::cluster::topology::{ReplicationPrimary, Topology};
use model::fact::Why;
use model::names::Ordinal;

use diagnose::galera::local_rows::ensure_rows_follow;
use diagnose::manager;
use diagnose::replication::roles::primary_behind_held_pod;

use super::refusals::no_primary_refusal;
use super::{
    ClientDrain, Switchover, SwitchoverMethod, SwitchoverRequest, candidates, dispute,
    ensure_all_caught_up, galera, is_replication_without_operator, operator, roles,
};
use crate::engine::decision::begin_decision::BeginDecision;
use crate::operations::replication::primary_move::find_down_replicas;

pub(crate) fn begin_switchover(
    request: &SwitchoverRequest,
    snapshot: &Snapshot,
) -> Result<BeginDecision<Switchover>, Why> {
    let name = &snapshot.target.name;
    let to = match resolve_requested_pod(snapshot, request.to.as_ref()) {
        Ok(to) => to,
        Err(refusal) => return Ok(BeginDecision::Refuse(refusal)),
    };

    if let Some(primary) = primary_behind_held_pod(snapshot).filter(|it| to == Some(*it)) {
        let switchover = Switchover {
            keeps_services: request.has_external_routing,
            ..Switchover::new(primary, primary, SwitchoverMethod::AttachReplicas)
        };
        return Ok(BeginDecision::begin_from_snapshot(snapshot, switchover));
    }

    // With `--expected-primary`, the user relies on a primary that is certain.
    if let Some(chosen) = to
        .filter(|_| is_replication_without_operator(snapshot) && request.expected_primary.is_none())
        && let Some(beginning) = dispute::begin_resolving_primary_conflict(
            snapshot,
            chosen,
            request.has_external_routing,
        )?
    {
        return Ok(beginning);
    }

    let from = match find_current_primary(snapshot, to) {
        Ok(from) => from,
        Err(failure) => return failure.into_refusal().map(BeginDecision::Refuse),
    };
    let pod = snapshot.pod_name(from);
    if let Some(expected) = request
        .expected_primary
        .as_ref()
        .filter(|expected| **expected != pod)
    {
        let refusal = Refusal::new(
            &rules::OTHER_PRIMARY,
            format!("the primary of {name} is {pod}, not {expected}"),
        );
        return Ok(BeginDecision::Refuse(refusal.suggest(Verb::Status, name)));
    }

    if to == Some(from) {
        return Ok(roles::begin_restoring_roles(snapshot, from, request));
    }

    if let Err(why) = ensure_all_caught_up(
        snapshot,
        from,
        &replicas_to_skip(snapshot, from, to),
        request.max_lag_seconds,
    ) {
        let summary =
            format!("{pod} stays the primary of {name}: not every server has caught up with it");
        let refusal = Refusal::new(&rules::REPLICAS_BEHIND, summary)
            .mark_as_transient()
            .with_evidence([why.into()])
            .suggest(Verb::Status, name);
        return Ok(BeginDecision::Refuse(refusal));
    }

    let mut switchover = match choose_new_primary_and_method(snapshot, from, to, request) {
        Ok(switchover) => switchover,
        Err(failure) => return failure.into_refusal().map(BeginDecision::Refuse),
    };
    if Topology::from_snapshot(snapshot) == Topology::Galera {
        if let Err(refusal) = ensure_rows_follow(snapshot, from, switchover.to) {
            return Ok(BeginDecision::Refuse(refusal));
        }
        switchover.connection_drain = request.drain_seconds.map(|timeout_seconds| ClientDrain {
            timeout_seconds,
            is_done: false,
        });
    }

    Ok(BeginDecision::begin_from_snapshot(snapshot, switchover))
}

/// Chooses the new primary, and the method that suits the cluster.
pub(super) fn choose_new_primary_and_method(
    snapshot: &Snapshot,
    from: Ordinal,
    to: Option<Ordinal>,
    request: &SwitchoverRequest,
) -> Result<Switchover, PreconditionFailure> {
    if manager::operator_manages_replication_roles(snapshot) {
        // An unknown fact is reported first, then the operator's refusal, then the candidate's.
        let chosen = candidates::choose_new_primary(snapshot, from, to, request);
        if !matches!(chosen, Err(PreconditionFailure::MissingInformation(_))) {
            operator::ensure_operator_can_switch(snapshot, chosen.as_ref().ok().copied())?;
            operator::ensure_operator_is_idle(snapshot)?;
        }
        let method = if Topology::from_snapshot(snapshot) == Topology::Galera {
            SwitchoverMethod::DelegateToOperator {}
        } else {
            // The operator would move its Service anyway.
            SwitchoverMethod::ReconfigureServers {
                has_external_routing: false,
            }
        };
        Ok(Switchover::new(from, chosen?, method))
    } else if is_replication_without_operator(snapshot) {
        let to = candidates::choose_new_primary(snapshot, from, to, request)?;
        let method = SwitchoverMethod::ReconfigureServers {
            has_external_routing: request.has_external_routing,
        };
        Ok(Switchover::new(from, to, method))
    } else {
        Ok(galera::begin_galera_switchover(snapshot, from, to)?)
    }
}

/// The ordinal of the pod that the user names.
pub(super) fn resolve_requested_pod(
    snapshot: &Snapshot,
    pod: Option<&String>,
) -> Result<Option<Ordinal>, Refusal> {
    let Some(pod) = pod else { return Ok(None) };
    if let Some(ordinal) = snapshot
        .ordinal_of_pod(pod)
        .filter(|ordinal| snapshot.is_desired(*ordinal))
    {
        return Ok(Some(ordinal));
    }

    let pods = snapshot.pod_names(snapshot.desired_ordinals());
    let refusal = Refusal::new(
        &rules::NO_PROMOTABLE_REPLICA,
        format!("{pod} is not a pod of {}", snapshot.target.name),
    );
    Err(refusal.with_evidence([format!("its pods: {}", pods.join(", "))]))
}

/// Finds the current primary. If the servers are independent of each other, `requested` counts as
/// the primary provided that it is writable.
///
/// # Errors
/// There is no primary, or required information about the cluster could not be read.
pub(super) fn find_current_primary(
    snapshot: &Snapshot,
    requested: Option<Ordinal>,
) -> Result<Ordinal, PreconditionFailure> {
    let topology = Topology::from_snapshot(snapshot);
    let is_eligible = |ordinal: &Ordinal| {
        let is_writable_source = responding_server(snapshot, *ordinal)
            .is_some_and(|server| !server.read_only && server.channels.is_empty());
        is_writable_source && !manager::operator_manages_replication_roles(snapshot)
    };

    match topology {
        Topology::Replication {
            primary: ReplicationPrimary::Pod(primary),
        } => Ok(primary),
        Topology::Galera => match operator::operator_reported_primary(snapshot) {
            Some(primary) => Ok(primary),
            None => galera::find_writer_member(snapshot),
        },
        Topology::Unknown { .. }
        | Topology::Replication {
            primary: ReplicationPrimary::Unidentified,
        } => Err(PreconditionFailure::MissingInformation(Why::Failed(
            "it is unknown which server is the primary: too few servers respond".to_owned(),
        ))),
        Topology::IndependentServers => requested
            .filter(is_eligible)
            .ok_or_else(|| no_primary_refusal(snapshot, &topology).into()),
        Topology::SingleServer
        | Topology::Replication {
            primary:
                ReplicationPrimary::OutsideStatefulSet { .. } | ReplicationPrimary::Ambiguous(_),
        } => Err(no_primary_refusal(snapshot, &topology).into()),
    }
}

/// Returns the replicas that a switchover does not wait for because they are down. Empty for Galera
/// clusters and for clusters with an operator.
pub(super) fn replicas_to_skip(
    snapshot: &Snapshot,
    from: Ordinal,
    to: Option<Ordinal>,
) -> BTreeSet<Ordinal> {
    if is_replication_without_operator(snapshot) {
        find_down_replicas(snapshot, from, to)
    } else {
        BTreeSet::new()
    }
}
