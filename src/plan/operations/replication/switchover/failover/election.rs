//! Elects the replica that replaces a failed primary, and works out what may be lost.

use std::collections::BTreeSet;

use diagnose::replication::disputed_primary::make_read_only_command;
use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::refusal::loss_token::DataLossToken;
use diagnose::report::rules::primary as rules;
use diagnose::volumes::pod_loss::loss_with_pod;
use model::cluster::member_lookup::responding_server;
use model::cluster::replication_source::{
    ReplicationSource, position_after_relay_log, received_gtid_position, resolve_channel_source,
    service_for_host, upstream_channel,
};
use model::cluster::server::Server;
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;
use model::replication::gtid::{ErrantRange, Gtid, GtidList, GtidState};

use crate::operations::replication::primary_move::{
    own_errant_transactions, replication_source_host_name, why_cannot_replicate_from,
    why_data_may_differ,
};

use super::accepted_losses::range_token;
use super::fencing::must_be_fenced;
use super::liveness::{position_if_commits_hang, why_primary_may_work};

/// The replica chosen as the new primary in a failover, and the data that this choice may lose.
#[derive(Debug, PartialEq, Eq)]
pub struct FailoverElection {
    pub new_primary: Ordinal,
    pub replicas_with_lost_transactions: BTreeSet<Ordinal>,
    pub data_loss_tokens: Vec<DataLossToken>,
}

/// The transactions in `received` that come after `position`. If `replica` has several sources,
/// only the GTID domains in `position` are considered, because the others belong to other clusters.
#[must_use]
pub fn transactions_received_after_position(
    replica: &Server,
    received: &GtidList,
    position: &GtidList,
) -> Vec<ErrantRange> {
    let is_from_cluster =
        |gtid: &Gtid| replica.channels.len() < 2 || position.0.contains_key(&gtid.domain);
    GtidState(
        received
            .0
            .values()
            .copied()
            .filter(is_from_cluster)
            .collect(),
    )
    .errant_ranges_after_position(position)
}

/// Returns the GTID of the last transaction that a client wrote directly on this replica, if one
/// can be detected while the primary is down.
///
/// Such a GTID has the replica's own server id. In addition, either the replica never received it
/// from its source, or another replica has passed that position without it.
#[must_use]
pub(crate) fn last_direct_write_on_replica(snapshot: &Snapshot, ordinal: Ordinal) -> Option<Gtid> {
    let replica = responding_server(snapshot, ordinal)?;
    let received = received_gtid_position(snapshot, ordinal, replica);

    let is_missing_on = |gtid: &Gtid, other: &Server| {
        other
            .gtid_variables
            .slave_pos
            .0
            .get(&gtid.domain)
            .is_some_and(|applied| applied.sequence >= gtid.sequence)
            && own_errant_transactions(replica, other)
                .is_some_and(|errant| errant.domain == gtid.domain)
    };

    let mut own_gtids = replica
        .gtid_variables
        .binlog_state
        .0
        .iter()
        .copied()
        .filter(|gtid| gtid.server == replica.server_id)
        .filter(|gtid| {
            !replica.is_setup_transaction(&ErrantRange {
                domain: gtid.domain,
                server: gtid.server,
                first_sequence: 1,
                last_sequence: gtid.sequence,
            })
        });
    own_gtids.find(|gtid| {
        !GtidState(vec![*gtid])
            .errant_ranges_after_position(&received)
            .is_empty()
            || responding_servers_except(snapshot, ordinal)
                .any(|(_, other)| is_missing_on(gtid, other))
    })
}

fn responding_servers_except(
    snapshot: &Snapshot,
    excluded: Ordinal,
) -> impl Iterator<Item = (Ordinal, &Server)> {
    let others = snapshot
        .desired_ordinals()
        .filter(move |ordinal| *ordinal != excluded);
    others.filter_map(|ordinal| Some((ordinal, responding_server(snapshot, ordinal)?)))
}

fn unresponsive_replicas(snapshot: &Snapshot, from: Ordinal) -> impl Iterator<Item = Ordinal> {
    snapshot
        .desired_ordinals()
        .filter(move |ordinal| *ordinal != from && responding_server(snapshot, *ordinal).is_none())
}

/// The replicas that replicate by file and position, and still have to apply their relay logs
/// before they can be compared with others.
pub(crate) fn replicas_with_unknown_backlog(
    snapshot: &Snapshot,
    from: Ordinal,
) -> impl Iterator<Item = Ordinal> {
    responding_servers_except(snapshot, from)
        .map(|(ordinal, _)| ordinal)
        .filter(|ordinal| {
            upstream_channel(snapshot, *ordinal)
                .is_some_and(|channel| channel.has_unknown_backlog())
        })
}

/// The replicas of which it cannot be found out what they have received, each with the reason.
pub(crate) fn incomparable_replicas(
    snapshot: &Snapshot,
    from: Ordinal,
) -> impl Iterator<Item = (Ordinal, &'static str)> {
    let cannot_apply = replicas_with_unknown_backlog(snapshot, from).filter(|ordinal| {
        upstream_channel(snapshot, *ordinal)
            .is_some_and(|channel| channel.sql_error.is_some() || channel.delay_seconds > 0)
    });
    unresponsive_replicas(snapshot, from)
        .map(|ordinal| (ordinal, "does not respond"))
        .chain(cannot_apply.map(|ordinal| (ordinal, "cannot apply its relay log now")))
}

/// The servers other than the old primary that accept writes.
pub fn writable_replicas(snapshot: &Snapshot, from: Ordinal) -> impl Iterator<Item = Ordinal> {
    responding_servers_except(snapshot, from)
        .filter(|(_, server)| !server.read_only)
        .map(|(ordinal, _)| ordinal)
}

/// The transactions that replicas have received and that `to` would lack as the primary.
pub(crate) fn transactions_lost_by_promoting(
    snapshot: &Snapshot,
    from: Ordinal,
    to: Ordinal,
) -> Vec<(Ordinal, ErrantRange)> {
    let Some(position) =
        responding_server(snapshot, to).map(|new| position_after_relay_log(snapshot, to, new))
    else {
        return Vec::new();
    };

    let surplus_of = |(ordinal, replica)| {
        transactions_received_after_position(
            replica,
            &received_gtid_position(snapshot, ordinal, replica),
            &position,
        )
        .into_iter()
        .map(move |gtids| (ordinal, gtids))
    };
    responding_servers_except(snapshot, from)
        .flat_map(surplus_of)
        .collect()
}

/// The replicas that cannot replicate from `to`, with the reason.
pub(crate) fn unattachable_replicas(
    snapshot: &Snapshot,
    from: Ordinal,
    to: Ordinal,
) -> Vec<(Ordinal, String)> {
    let lost_transactions = transactions_lost_by_promoting(snapshot, from, to);
    let reason = |ordinal: Ordinal| match lost_transactions
        .iter()
        .find(|(ahead, _)| *ahead == ordinal)
    {
        Some((_, gtids)) => Some(format!(
            "has received transactions that {} lacks ({gtids})",
            snapshot.pod_name(to)
        )),
        None => describe_sql_thread_error(snapshot, ordinal)
            .or_else(|| why_diverged_from_new_primary(snapshot, ordinal, to))
            .or_else(|| why_cannot_replicate_from(snapshot, ordinal, to))
            .or_else(|| why_new_primary_has_no_host_name(snapshot, ordinal, to)),
    };

    responding_servers_except(snapshot, from)
        .filter(|(ordinal, _)| *ordinal != to)
        .filter_map(|(ordinal, _)| Some((ordinal, reason(ordinal)?)))
        .collect()
}

fn why_new_primary_has_no_host_name(
    snapshot: &Snapshot,
    ordinal: Ordinal,
    to: Ordinal,
) -> Option<String> {
    let host = &upstream_channel(snapshot, ordinal)?.source_host;
    let has_name = replication_source_host_name(snapshot, host, to).is_some()
        || service_for_host(snapshot, host).is_some();
    (!has_name).then(|| {
        format!(
            "replicates from {host}, and no headless Service provides a name for {}",
            snapshot.pod_name(to)
        )
    })
}

/// Returns a reason if the server `ordinal`, which has no replication source, has transactions of
/// its own that `to` lacks. Such a server must not become a replica of `to`, because it would
/// silently keep them.
fn why_diverged_from_new_primary(
    snapshot: &Snapshot,
    ordinal: Ordinal,
    to: Ordinal,
) -> Option<String> {
    let replica =
        responding_server(snapshot, ordinal).filter(|replica| replica.channels.is_empty())?;
    let errant = own_errant_transactions(replica, responding_server(snapshot, to)?)?;
    Some(format!(
        "has transactions that {} lacks ({errant})",
        snapshot.pod_name(to)
    ))
}

/// The replicas that can be promoted, best first. They are ranked by least data loss, then by
/// having no direct writes, by how many servers could follow them, by the oldest version, and by
/// the smallest relay log backlog.
pub(crate) fn rank_candidates(snapshot: &Snapshot, from: Ordinal) -> Vec<Ordinal> {
    let mut eligible: Vec<(Ordinal, &Server)> = responding_servers_except(snapshot, from)
        .filter(|(ordinal, _)| why_unfit_for_failover(snapshot, *ordinal, from).is_none())
        .collect();

    let count_transactions =
        |gtids: &ErrantRange| u128::from(gtids.last_sequence - gtids.first_sequence) + 1;
    eligible.sort_by_cached_key(|(ordinal, replica)| {
        let lost: u128 = transactions_lost_by_promoting(snapshot, from, *ordinal)
            .iter()
            .map(|(_, gtids)| count_transactions(gtids))
            .sum();
        let backlog: u128 = transactions_received_after_position(
            replica,
            &received_gtid_position(snapshot, *ordinal, replica),
            &replica.gtid_variables.slave_pos,
        )
        .iter()
        .map(count_transactions)
        .sum();
        (
            lost,
            last_direct_write_on_replica(snapshot, *ordinal).is_some(),
            !replica.binlog.is_enabled,
            unattachable_replicas(snapshot, from, *ordinal).len(),
            !replica.logs_replicated_writes(),
            (replica.version.major, replica.version.minor),
            backlog,
        )
    });

    eligible.into_iter().map(|(ordinal, _)| ordinal).collect()
}

/// Elects the best replica, or the requested one. Refuses if none can be promoted, or if a possible
/// loss was not accepted. `unstarted_member` is a member whose server has never run.
pub(crate) fn elect_new_primary(
    snapshot: &Snapshot,
    from: Ordinal,
    requested: Option<Ordinal>,
    accepted_loss: Option<&DataLossToken>,
    unstarted_member: Option<Ordinal>,
) -> Result<FailoverElection, Refusal> {
    let name = &snapshot.target.name;
    let ranking = rank_candidates(snapshot, from);
    if let Some(refusal) = writable_rival_refusal(snapshot, from) {
        return Err(refusal);
    }

    let failover_command = |to: Ordinal| format!("failover {name} --to {}", snapshot.pod_name(to));
    let Some(new_primary) = ranking
        .iter()
        .copied()
        .find(|ordinal| requested.is_none_or(|requested| requested == *ordinal))
    else {
        let mut refusal = no_candidate_refusal(snapshot, from, requested);
        if let Some(best) = ranking.first() {
            refusal = refusal.suggest_plugin_command(&failover_command(*best));
        }
        return Err(refusal);
    };

    let (data_loss_tokens, reasons): (Vec<DataLossToken>, Vec<String>) =
        failover_losses(snapshot, from, new_primary, unstarted_member)
            .into_iter()
            .unzip();
    let loss = DataLossToken::join(&data_loss_tokens);
    if !data_loss_tokens.is_empty()
        && !accepted_loss.is_some_and(|accepted_loss| accepted_loss.is_same_loss(&loss))
    {
        let summary = format!(
            "a failover to {} may lose transactions",
            snapshot.pod_name(new_primary)
        );
        let mut refusal = Refusal::new(&rules::PROMOTION_MAY_LOSE, summary).with_evidence(reasons);
        if let Some(best) = ranking.first().filter(|best| **best != new_primary) {
            refusal = refusal.suggest_plugin_command(&failover_command(*best));
        }
        return Err(refusal.suggest_plugin_command(&format!(
            "{} --accept-data-loss={}",
            failover_command(new_primary),
            loss.0
        )));
    }

    let ahead = transactions_lost_by_promoting(snapshot, from, new_primary)
        .into_iter()
        .map(|(ordinal, _)| ordinal);
    Ok(FailoverElection {
        new_primary,
        data_loss_tokens,
        replicas_with_lost_transactions: ahead
            .chain(incomparable_replicas(snapshot, from).map(|(ordinal, _)| ordinal))
            .collect(),
    })
}

/// Refuses if a server without a replication source accepts writes: clients may use it as a
/// primary. A writable replica is no obstacle, because the failover makes it read-only.
fn writable_rival_refusal(snapshot: &Snapshot, from: Ordinal) -> Option<Refusal> {
    let (rival, _) = responding_servers_except(snapshot, from)
        .find(|(_, server)| !server.read_only && server.channels.is_empty())?;
    let summary = format!(
        "{} accepts writes and is no replica, so no server is promoted beside it",
        snapshot.pod_name(rival)
    );
    Some(
        Refusal::new(&rules::NO_PROMOTABLE_REPLICA, summary)
            .with_commands(vec![make_read_only_command(snapshot, rival)])
            .suggest(Verb::Failover, &snapshot.target.name),
    )
}

fn no_candidate_refusal(snapshot: &Snapshot, from: Ordinal, requested: Option<Ordinal>) -> Refusal {
    let summary = match requested {
        Some(to) => format!("{} cannot become the primary", snapshot.pod_name(to)),
        None => format!(
            "no replica of {} can become the primary",
            snapshot.target.name
        ),
    };

    let unfit_replicas = responding_servers_except(snapshot, from).filter_map(|(ordinal, _)| {
        Some((ordinal, why_unfit_for_failover(snapshot, ordinal, from)?))
    });
    let reasons = unfit_replicas.chain(
        unresponsive_replicas(snapshot, from)
            .map(|ordinal| (ordinal, "does not respond".to_owned())),
    );
    Refusal::new(&rules::NO_PROMOTABLE_REPLICA, summary)
        .with_evidence(
            reasons.map(|(ordinal, why)| format!("{} {why}", snapshot.pod_name(ordinal))),
        )
        .suggest(Verb::Status, &snapshot.target.name)
}

/// Why a replica cannot replace the failed primary `from`, as a phrase to put after its pod's name.
/// Only its data counts: a configuration that makes it a poor primary is a warning in the plan.
pub(crate) fn why_unfit_for_failover(
    snapshot: &Snapshot,
    ordinal: Ordinal,
    from: Ordinal,
) -> Option<String> {
    let wrong_source = || {
        let channel = upstream_channel(snapshot, ordinal)?;
        let source = resolve_channel_source(snapshot, ordinal, channel);
        (source != ReplicationSource::Pod(from)).then(|| {
            format!(
                "replicates from {}, which is not known to be {}",
                channel.source_host,
                snapshot.pod_name(from)
            )
        })
    };
    why_data_may_differ(responding_server(snapshot, ordinal)?)
        .or_else(wrong_source)
        .or_else(|| describe_sql_thread_error(snapshot, ordinal))
}

fn describe_sql_thread_error(snapshot: &Snapshot, ordinal: Ordinal) -> Option<String> {
    let error = upstream_channel(snapshot, ordinal)?.sql_error.as_ref()?;
    Some(format!(
        "has stopped applying: {} {}",
        error.code, error.text
    ))
}

/// The data losses that the user must accept to promote `to`, each as an `--accept-data-loss` value
/// and a description. Transactions that only the failed primary has are not listed as long as its
/// volume exists, because they are missing whichever replica is promoted.
fn failover_losses(
    snapshot: &Snapshot,
    from: Ordinal,
    to: Ordinal,
    unstarted_member: Option<Ordinal>,
) -> Vec<(DataLossToken, String)> {
    let old = snapshot.pod_name(from);
    let new = snapshot.pod_name(to);
    let mut losses = Vec::new();

    let incomparable = incomparable_replicas(snapshot, from);
    for (ordinal, why) in incomparable.filter(|(ordinal, _)| Some(*ordinal) != unstarted_member) {
        let pod = snapshot.pod_name(ordinal);
        losses.push((
            DataLossToken(format!("{pod}:unread")),
            format!("{pod} {why}, and may have received more than {new}"),
        ));
    }

    for (ordinal, gtids) in transactions_lost_by_promoting(snapshot, from, to) {
        let pod = snapshot.pod_name(ordinal);
        let why = if ordinal == to {
            format!(
                "{pod} has received {gtids}, but its replication was stopped: the server deletes its relay log at the next start"
            )
        } else {
            format!("{pod} has received {gtids}, which {new} would lack")
        };
        losses.push((range_token(&pod, &gtids), why));
    }

    if let Some((primary, replica)) =
        responding_server(snapshot, from).zip(responding_server(snapshot, to))
    {
        // Clients may still write there, so only the beginning of the loss is fixed.
        let position = position_after_relay_log(snapshot, to, replica);
        let problem = match position_if_commits_hang(snapshot, from) {
            Some(_) => "its commits do not complete",
            None => "no replica can connect to it",
        };
        let logged = &primary.gtid_variables.binlog_pos;
        let why = format!(
            "{old} still runs and is at {logged}, but {problem}; {new} has received {position}"
        );
        losses.push((DataLossToken(format!("{old}:after:{position}")), why));
    }

    if why_primary_may_work(snapshot, from).is_some()
        && let Some(replica) = responding_server(snapshot, to)
    {
        let position = position_after_relay_log(snapshot, to, replica);
        let why = format!("{old} may only be idle: accept the loss only if clients cannot write");
        losses.push((DataLossToken(format!("{old}:after:{position}")), why));
    }

    if loss_with_pod(snapshot, from).is_some() && must_be_fenced(snapshot, from) {
        let why = format!(
            "the data of {old} is deleted together with its pod, and may hold transactions that no replica has"
        );
        losses.push((DataLossToken(format!("{old}:unread")), why));
    }

    losses
}
