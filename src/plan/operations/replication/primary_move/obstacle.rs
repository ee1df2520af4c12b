//! Why another server cannot be promoted in place of the primary, and what the user can do about
//! it.

use std::collections::BTreeSet;

use diagnose::replication::primary_services::primary_services;
use diagnose::report::command::NextCommand;
use model::cluster::member_lookup::member_pod;
use model::cluster::replication_source::{
    ReplicationSource, resolve_channel_source, service_for_host, upstream_channel,
};
use model::cluster::server::Server;
use model::cluster::snapshot::Snapshot;
use model::fact::{Fact, Why};
use model::kubernetes::POD_NAME_LABEL;
use model::names::Ordinal;

use crate::engine::checks::writable_replicas::is_competing_writer;

use super::responding_server;
use super::unlogged::why_unlogged_transactions_are_missed;

/// Why another server cannot be promoted in place of the primary.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PromotionObstacle {
    /// No Service selects only the old primary, so clients would not reach the new one.
    NoPrimaryService(String),
    /// The chosen server cannot become the primary, but another server might. Holds the reason.
    UnfitCandidate(String),
    /// The old primary or another replica prevents the promotion.
    BlockedByOtherServer(String),
}

impl PromotionObstacle {
    #[must_use]
    pub fn reason(&self) -> &str {
        match self {
            Self::NoPrimaryService(why)
            | Self::UnfitCandidate(why)
            | Self::BlockedByOtherServer(why) => why,
        }
    }
}

/// Why a move of the primary cannot be planned.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PrimaryMoveError {
    #[error("{0}")]
    ServicesUnknown(Why),
    #[error("{}", .0.reason())]
    Obstacle(PromotionObstacle),
}

pub(super) fn no_primary_service_obstacle(pod: &str) -> PromotionObstacle {
    PromotionObstacle::NoPrimaryService(format!(
        "no Service selects {pod} by {POD_NAME_LABEL}, its ordinal or its role: it is unknown how clients reach it"
    ))
}

/// The host name that a replica should use to reach the pod `source`. It has the same form as
/// `example_host`, a name by which the replica already reaches another pod.
#[must_use]
pub fn replication_source_host_name(
    snapshot: &Snapshot,
    example_host: &str,
    source: Ordinal,
) -> Option<String> {
    let pod = snapshot.pod_name(source);
    let service = &snapshot.workload_of(source).service_name;
    let (first_label, domain) =
        example_host.split_at(example_host.find('.').unwrap_or(example_host.len()));
    let example_service = snapshot
        .ordinal_of_pod(first_label)
        .map(|example| &snapshot.workload_of(example).service_name);
    if example_service == Some(service) {
        return Some(pod + domain);
    }

    // The example is a Service, an IP address, or a pod with another governing Service. Every pod
    // also has a name in the Service of its own StatefulSet.
    let has_headless_service = snapshot.objects.services.as_result().is_ok_and(|services| {
        services
            .iter()
            .any(|candidate| candidate.is_headless && candidate.name == *service)
    });
    has_headless_service.then(|| format!("{pod}.{service}"))
}

/// The replicas that are down. A switchover skips them, and they resume replicating from the old
/// primary when they come back.
#[must_use]
pub(crate) fn find_down_replicas(
    snapshot: &Snapshot,
    from: Ordinal,
    to: Option<Ordinal>,
) -> BTreeSet<Ordinal> {
    let is_absent = |ordinal: &Ordinal| {
        let pod = member_pod(snapshot, *ordinal);
        responding_server(snapshot, *ordinal).is_none() && pod.is_none_or(|pod| !pod.is_ready)
    };

    snapshot
        .expected_ordinals()
        .filter(|ordinal| *ordinal != from && Some(*ordinal) != to)
        .filter(is_absent)
        .collect()
}

/// Returns the obstacle, if any, that prevents `to` from becoming the primary or the old primary
/// `from` from becoming a replica.
pub(super) fn find_promotion_obstacle(
    snapshot: &Snapshot,
    from: Ordinal,
    to: Ordinal,
    absent_replicas: &BTreeSet<Ordinal>,
) -> Option<PromotionObstacle> {
    let old = snapshot.pod_name(from);
    let new = snapshot.pod_name(to);

    for (ordinal, _) in snapshot
        .expected_members()
        .filter(|(ordinal, _)| *ordinal != from && !absent_replicas.contains(ordinal))
    {
        let pod = snapshot.pod_name(ordinal);
        let Some(replica) = responding_server(snapshot, ordinal) else {
            let why = format!("{pod} does not respond");
            return Some(if ordinal == to {
                PromotionObstacle::UnfitCandidate(why)
            } else {
                PromotionObstacle::BlockedByOtherServer(why)
            });
        };
        let setup_obstacle = why_replica_blocks_switchover(snapshot, ordinal, from);
        if ordinal == to {
            if let Some(why) = setup_obstacle.or_else(|| why_data_may_differ(replica)) {
                return Some(PromotionObstacle::UnfitCandidate(format!("{pod} {why}")));
            }
        } else if let Some(why) = setup_obstacle {
            return Some(PromotionObstacle::BlockedByOtherServer(format!(
                "{pod} {why}"
            )));
        } else if replica.is_delayed()
            && responding_server(snapshot, to).is_some_and(|new| !new.logs_all_changes())
        {
            return Some(PromotionObstacle::UnfitCandidate(format!(
                "{new} does not log what it replicates (log_slave_updates), so the delayed replica \
                 {pod} would miss transactions"
            )));
        } else if let Some(why) =
            why_binlog_is_insufficient(snapshot, ordinal, to).filter(|_| replica.is_delayed())
        {
            return Some(PromotionObstacle::UnfitCandidate(format!(
                "the delayed replica {pod} {why}"
            )));
        }
    }

    let Some((new_server, old_server)) =
        responding_server(snapshot, to).zip(responding_server(snapshot, from))
    else {
        let why = format!("{old} does not respond");
        return Some(PromotionObstacle::BlockedByOtherServer(why));
    };

    // The candidate may have had another server id when it wrote.
    let mut errant = new_server
        .errant_ranges_missing_from(old_server)
        .into_iter();
    if let Some(errant) = errant.find(|errant| errant.server != old_server.server_id) {
        let why = format!(
            "{new} has transactions that {old} lacks ({errant}): the others would never get them"
        );
        return Some(PromotionObstacle::UnfitCandidate(why));
    }

    (!can_continue_as_replica(old_server, new_server)).then(|| {
        PromotionObstacle::BlockedByOtherServer(format!(
            "gtid_slave_pos of {old} is ahead of its binary log and of {new}, so it could not \
             continue from there as a replica"
        ))
    })
}

/// The reason why a replica of `primary` cannot take part in a switchover.
///
/// A replica by file and position can, if it has a GTID position: the server keeps `gtid_slave_pos`
/// up to date all the same, and the replica continues from there by GTID.
fn why_replica_blocks_switchover(
    snapshot: &Snapshot,
    ordinal: Ordinal,
    primary: Ordinal,
) -> Option<String> {
    if is_competing_writer(snapshot, ordinal) {
        return Some("is not read-only".to_owned());
    }
    let Some(channel) = upstream_channel(snapshot, ordinal) else {
        return Some("does not replicate from exactly one server of the cluster".to_owned());
    };

    let applied = &responding_server(snapshot, ordinal)?
        .gtid_variables
        .slave_pos;
    let logged = &responding_server(snapshot, primary)?
        .gtid_variables
        .binlog_pos;
    let unknown_domain = logged
        .0
        .keys()
        .find(|domain| !applied.0.contains_key(domain));
    match unknown_domain.filter(|_| !channel.uses_gtid) {
        Some(domain) => Some(format!(
            "replicates by file and position, and has no GTID position until it has applied a \
             transaction of domain {domain}"
        )),
        None => why_source_is_unsupported(snapshot, ordinal, primary),
    }
}

/// The reason why a server that does not replicate from `primary` must not be attached to it, as a
/// phrase to put after its pod's name.
#[must_use]
pub(crate) fn why_cannot_attach(
    snapshot: &Snapshot,
    ordinal: Ordinal,
    primary: Ordinal,
) -> Option<String> {
    let server = responding_server(snapshot, ordinal)?;

    // It receives nothing from the primary, so its additional transactions are its own.
    let errant = server.errant_ranges_missing_from(responding_server(snapshot, primary)?);
    if let Some(errant) = errant.first() {
        let primary = snapshot.pod_name(primary);
        return Some(format!("has transactions that {primary} lacks ({errant})"));
    }
    if server.gtid_variables.applied_position().is_empty() {
        return Some("has no GTID position, so what its data holds is not known".to_owned());
    }
    why_cannot_replicate_from(snapshot, ordinal, primary)
}

/// The reason why a replica's data may differ from its primary's even when it has caught up, if
/// any. Such a server can stay a replica, but should not be promoted.
#[must_use]
pub(crate) fn why_data_may_differ(replica: &Server) -> Option<String> {
    let [channel] = &replica.channels[..] else {
        return Some(format!(
            "has {} replication sources instead of one",
            replica.channels.len()
        ));
    };

    if let Some(filter) = channel.filters.first() {
        return Some(format!(
            "has a replication filter ({filter}), so its position does not show which data it has"
        ));
    }
    if replica.is_delayed() {
        return Some(format!(
            "has a replication delay of {} s",
            channel.delay_seconds
        ));
    }

    replica
        .error_skipping_settings
        .first()
        .map(|setting| format!("skips replication errors ({setting}): its rows may differ"))
}

/// Returns the reason, if any, why the server `ordinal` cannot replicate from `source` starting at
/// its current GTID position.
#[must_use]
pub(crate) fn why_cannot_replicate_from(
    snapshot: &Snapshot,
    ordinal: Ordinal,
    source: Ordinal,
) -> Option<String> {
    let is_replica = !responding_server(snapshot, ordinal)?.channels.is_empty();
    is_replica
        .then(|| why_replica_cannot_be_repointed(snapshot, ordinal))
        .flatten()
        .filter(|_| !can_change_to_gtid(snapshot, ordinal, source))
        .or_else(|| why_binlog_is_insufficient(snapshot, ordinal, source))
}

/// Whether a replica knows its position in every GTID domain of `source`. One that replicates by
/// file and position records the GTIDs that it applies, but not those of the copy that it began
/// with.
fn can_change_to_gtid(snapshot: &Snapshot, ordinal: Ordinal, source: Ordinal) -> bool {
    let both = responding_server(snapshot, ordinal).zip(responding_server(snapshot, source));
    upstream_channel(snapshot, ordinal).is_some()
        && both.is_some_and(|(replica, source)| {
            let applied = &replica.gtid_variables.slave_pos;
            let mut domains = source.gtid_variables.binlog_pos.0.keys();
            !applied.is_empty() && domains.all(|domain| applied.0.contains_key(domain))
        })
}

/// Whether the GTID position at which each server's binary logs begin has to be queried. It is
/// needed if a server may change its source while it is behind, or may have errant transactions.
#[must_use]
pub fn needs_binlog_start_position(snapshot: &Snapshot) -> bool {
    let servers = || snapshot.servers();
    let is_behind = |subject: &Server| {
        servers().any(|other| {
            !subject
                .gtid_variables
                .applied_position()
                .covers(&other.gtid_variables.applied_position())
        })
    };
    let may_have_errant_transactions =
        |subject: &Server| servers().any(|other| subject.needs_source_binlog_start(other));
    // In the middle of a switchover, the old primary has a source, too.
    let is_mid_switchover = servers().all(|subject| !subject.channels.is_empty());

    servers().any(|subject| {
        subject.is_delayed()
            || (is_mid_switchover && may_have_errant_transactions(subject))
            || (subject.channels.iter().any(|channel| !channel.is_running()) && is_behind(subject))
    })
}

/// Why the binary log of `source` may lack transactions that a server needs.
fn why_binlog_is_insufficient(
    snapshot: &Snapshot,
    ordinal: Ordinal,
    source: Ordinal,
) -> Option<String> {
    if let Some(why) = why_unlogged_transactions_are_missed(snapshot, ordinal, source) {
        return Some(why);
    }

    let applied = responding_server(snapshot, ordinal)?
        .gtid_variables
        .applied_position();
    let pod = snapshot.pod_name(source);
    let source = responding_server(snapshot, source).filter(|source| source.logs_all_changes())?;

    match source
        .binlog
        .start
        .as_ref()
        .filter(|_| !applied.covers(&source.gtid_variables.applied_position()))?
    {
        Fact::Known(start) if start.has_all_transactions_after(&applied) => None,
        Fact::Known(start) => Some(format!(
            "is at {applied}, but the binary log of {pod} {start}"
        )),
        Fact::Unknown(why) => Some(format!(
            "is at {applied}, and it is unknown where the binary log of {pod} begins: {why}"
        )),
    }
}

/// SQL commands for the user that correct the settings of the replicas of `primary`. Only
/// corrections that can neither lose nor repeat a transaction are included.
#[must_use]
pub(crate) fn replica_repair_commands(snapshot: &Snapshot, primary: Ordinal) -> Vec<NextCommand> {
    let mut commands = Vec::new();
    for (ordinal, _) in snapshot
        .expected_members()
        .filter(|(ordinal, _)| *ordinal != primary)
    {
        let Some((replica, channel)) =
            responding_server(snapshot, ordinal).zip(upstream_channel(snapshot, ordinal))
        else {
            continue;
        };
        let sql = |statement: &str| {
            NextCommand::sql_write(
                &snapshot.target.name,
                &snapshot.pod_name(ordinal),
                statement,
            )
        };

        if !replica.read_only {
            commands.push(sql("SET GLOBAL read_only = ON"));
        }

        // The change deletes the relay log, and an empty position would start with the first
        // transaction again.
        let is_safe = (channel.is_running() && responding_server(snapshot, primary).is_some())
            || channel.is_relay_log_applied;
        if !channel.uses_gtid
            && channel.name.is_empty()
            && is_safe
            && !replica.gtid_variables.slave_pos.is_empty()
        {
            commands.push(sql(
                "STOP SLAVE; CHANGE MASTER TO MASTER_USE_GTID = slave_pos; START SLAVE",
            ));
        }
    }

    commands
}

/// Whether the old primary could continue as a replica of `new` without losing or repeating
/// transactions. It continues after the last GTID that it has written or applied, so `new` must
/// know that GTID. It does not if the binary log of the old primary was reset after its promotion.
fn can_continue_as_replica(old: &Server, new: &Server) -> bool {
    let mut applied = old.gtid_variables.applied_position();
    let logged = &old.gtid_variables.binlog_pos;
    applied
        .0
        .retain(|domain, last| logged.0.get(domain).is_some_and(|logged| logged != last));
    new.gtid_variables.applied_position().covers(&applied)
}

fn why_source_is_unsupported(
    snapshot: &Snapshot,
    ordinal: Ordinal,
    primary: Ordinal,
) -> Option<String> {
    let channel = upstream_channel(snapshot, ordinal)?;
    let host = &channel.source_host;
    if resolve_channel_source(snapshot, ordinal, channel) != ReplicationSource::Pod(primary) {
        return Some(format!(
            "replicates from {host}, which is not known to be {}",
            snapshot.pod_name(primary)
        ));
    }

    // A Service that moves with the primary needs no names of pods.
    let follows_primary = service_for_host(snapshot, host).is_some_and(|service| {
        primary_services(snapshot, primary).is_ok_and(|names| names.contains(&service.name))
    });
    let service = &snapshot.workload_of(primary).service_name;
    (replication_source_host_name(snapshot, host, primary).is_none() && !follows_primary)
        .then(|| format!("replicates from {host}, and no headless Service {service} provides names of other servers for it"))
}

fn why_replica_cannot_be_repointed(snapshot: &Snapshot, ordinal: Ordinal) -> Option<String> {
    match upstream_channel(snapshot, ordinal) {
        None => Some("does not replicate from exactly one server of the cluster".to_owned()),
        Some(channel) => (!channel.uses_gtid)
            .then(|| "does not replicate by GTID, but by file and position".to_owned()),
    }
}
