//! Replication: never the primary, never a server that others replicate from, never the last
//! replica that replicates.

use model::cluster::member_lookup::responding_server;
use model::cluster::replication_source::{
    ReplicationSource, external_replica_count, resolve_channel_source,
};
use model::cluster::server::Server;
use model::cluster::topology::ReplicationPrimary;
use model::names::Ordinal;
use model::replication::replica::ReplicationChannel;

use super::{
    MemberShutdownMode, ServerAvailability, StopContext, StopDecision, StopReason,
    server_availability,
};

const MAY_BE_PRIMARY_MESSAGE: &str =
    "it accepts writes and replicates from no other server: it may be a primary itself";

pub(super) fn add_replication_stop_reasons(
    context: &StopContext,
    primary: &ReplicationPrimary,
    decision: &mut StopDecision,
) {
    let primary = match primary {
        ReplicationPrimary::Pod(primary) => Some(*primary),
        ReplicationPrimary::OutsideStatefulSet { host, port } => {
            decision.cluster_reasons.push(StopReason::note(format!(
                "the primary is {host}:{port}, outside of this StatefulSet"
            )));
            None
        }
        ReplicationPrimary::Ambiguous(_) | ReplicationPrimary::Unidentified => {
            decision
                .cluster_reasons
                .push(StopReason::missing_information(
                    "it is unknown which server is the primary",
                ));
            for ordinal in &context.running_ordinals {
                let reasons = decision.pod_reasons.entry(*ordinal).or_default();
                reasons.extend(check_dependent_replicas(context, *ordinal));
                if responding_server(context.snapshot, *ordinal)
                    .is_some_and(|own_server| !own_server.read_only && !is_replicating(own_server))
                {
                    reasons.push(StopReason::blocker(MAY_BE_PRIMARY_MESSAGE));
                }
            }
            return;
        }
    };

    let unqueried =
        context.snapshot.members.keys().filter_map(|ordinal| {
            match server_availability(context.snapshot, *ordinal) {
                ServerAvailability::Unknown(why) => Some(StopReason::missing_information(format!(
                    "{} could not be queried: {why}",
                    context.pod_name(*ordinal)
                ))),
                _ => None,
            }
        });
    decision.cluster_reasons.extend(unqueried);

    // A replica that never has all rows does not count as a second copy.
    let is_copy = |ordinal: &Ordinal| {
        responding_server(context.snapshot, *ordinal)
            .is_none_or(|server| server.channels.is_empty() || server.replicates_all_rows())
    };
    let other_copies: Vec<Ordinal> = context
        .remaining_members()
        .into_iter()
        .filter(|ordinal| Some(*ordinal) != primary && is_copy(ordinal))
        .collect();
    let replicating_count = other_copies
        .iter()
        .filter(|ordinal| {
            responding_server(context.snapshot, **ordinal).is_some_and(is_replicating)
        })
        .count();
    let down_primary = primary.filter(|ordinal| {
        matches!(
            server_availability(context.snapshot, *ordinal),
            ServerAvailability::Down
                | ServerAvailability::NotAcceptingSql
                | ServerAvailability::Hung
        )
    });
    let stopping_replica_count = context
        .running_ordinals
        .iter()
        .filter(|ordinal| {
            responding_server(context.snapshot, **ordinal).is_some_and(is_replicating)
        })
        .count();

    for ordinal in &context.running_ordinals {
        let reasons = decision.pod_reasons.entry(*ordinal).or_default();
        if Some(*ordinal) == primary {
            reasons.push(StopReason::blocker(
                "it is the primary: make another server the primary first (`kubectl mariadb switchover`)",
            ));
            continue;
        }

        reasons.extend(check_dependent_replicas(context, *ordinal));
        if let Some(primary) = down_primary {
            reasons.push(StopReason::blocker(format!(
                "the primary {} does not run: this may be the newest copy",
                context.pod_name(primary)
            )));
        }

        let own_server = responding_server(context.snapshot, *ordinal);
        if own_server.is_some_and(|server| !server.read_only) {
            reasons.push(if own_server.is_some_and(is_replicating) {
                StopReason::note("it is writable: writes of clients there reach no other server, and fail while it is down")
            } else {
                StopReason::blocker(MAY_BE_PRIMARY_MESSAGE)
            });
        }

        match (
            own_server.is_some_and(is_replicating),
            replicating_count,
            other_copies.is_empty(),
        ) {
            (true, 0, false) => {
                reasons.push(StopReason::blocker(
                    "no other replica replicates from the primary: without this one, the primary has the only good copy",
                ));
            }
            (true, 0, true) if context.scope.stops_nodes_too && stopping_replica_count > 1 => {
                reasons.push(StopReason::blocker(
                    "all replicas would stop: without them, the primary has the only copy",
                ));
            }
            (true, 0, true) => reasons.push(StopReason::note(
                "until it is back, the primary has the only copy",
            )),
            (true, ..) => {}
            (false, ..) => {
                reasons.push(StopReason::note("it does not replicate from the primary now: find out why before you restart it"));
            }
        }
    }
}

/// Returns the notes and the reasons against stopping the server `ordinal` that come from its
/// replicas. Replicas outside of this StatefulSet count too.
fn check_dependent_replicas(context: &StopContext, ordinal: Ordinal) -> Vec<StopReason> {
    let replicates_from_it = |other: Ordinal, server: &Server| {
        server.channels.iter().any(|channel| {
            resolve_channel_source(context.snapshot, other, channel)
                == ReplicationSource::Pod(ordinal)
        })
    };
    let replicas = context.remaining_members().into_iter().filter(|other| {
        responding_server(context.snapshot, *other)
            .is_some_and(|server| replicates_from_it(*other, server))
    });
    let names: Vec<String> = replicas.map(|other| context.pod_name(other)).collect();
    let mut reasons = Vec::new();
    if !names.is_empty() {
        let verb = if names.len() == 1 {
            "replicates"
        } else {
            "replicate"
        };
        let text = format!("{} {verb} from it", names.join(" and "));
        reasons.push(
            if context.scope.shutdown_mode == MemberShutdownMode::Restart {
                StopReason::note(text)
            } else {
                StopReason::blocker(text)
            },
        );
    }

    let outside_message = match external_replica_count(context.snapshot, ordinal) {
        0 => None,
        1 => Some("1 replica outside of this StatefulSet replicates from it".to_owned()),
        count => Some(format!(
            "{count} replicas outside of this StatefulSet replicate from it"
        )),
    };
    // Servers that replicate from a replica wait for it; clients do not.
    let is_replica = responding_server(context.snapshot, ordinal)
        .is_some_and(|server| !server.channels.is_empty());
    if let Some(text) = outside_message {
        reasons.push(if is_replica {
            StopReason::note(text)
        } else {
            StopReason::blocker(text)
        });
    }
    reasons
}

fn is_replicating(server: &Server) -> bool {
    !server.channels.is_empty() && server.channels.iter().all(ReplicationChannel::is_running)
}
