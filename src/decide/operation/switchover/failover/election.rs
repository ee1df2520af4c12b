//! Which replica replaces a primary that does not run, and what may be lost by that.

use std::collections::BTreeSet;

use crate::decide::operation::formation::server;
use crate::decide::operation::plan::{Loss, Refusal};
use crate::decide::operation::primary_move::{cannot_attach, cannot_lead, remedies, written_alone};
use crate::decide::rules::primary as rules;
use crate::model::gtid::{Errant, Gtid, GtidList, GtidState};
use crate::model::names::Ordinal;
use crate::model::server::Server;
use crate::model::snapshot::Snapshot;
use crate::model::source::upstream;

use super::death::must_be_fenced;

/// The new primary, and the replicas that may have received more.
#[derive(Debug, PartialEq, Eq)]
pub struct Elected {
    pub to: Ordinal,
    pub forfeited: BTreeSet<Ordinal>,
    pub losses: Vec<Loss>,
}

/// The transactions of the old primary that a replica has received, applied or not. What it wrote itself does not count.
fn received(seen: &Snapshot, ordinal: Ordinal, replica: &Server) -> GtidList {
    let applied = &replica.gtid.slave_pos;
    upstream(seen, ordinal).map_or_else(
        || applied.clone(),
        |channel| applied.furthest(&channel.gtid_io_pos),
    )
}

/// The position that a replica can reach without its source.
pub fn attainable(seen: &Snapshot, ordinal: Ordinal, replica: &Server) -> GtidList {
    let loses_relay_log = upstream(seen, ordinal).is_some_and(|channel| channel.is_stopped());
    if loses_relay_log {
        replica.gtid.slave_pos.clone()
    } else {
        received(seen, ordinal, replica)
    }
}

/// What `replica` has `received` beyond `position`. If it has several sources, only the domains of `position` are from this cluster.
#[must_use]
pub fn surplus(replica: &Server, received: &GtidList, position: &GtidList) -> Vec<Errant> {
    let counts = |gtid: &Gtid| replica.channels.len() < 2 || position.0.contains_key(&gtid.domain);
    GtidState(received.0.values().copied().filter(counts).collect()).errant_after(position)
}

/// The last transaction that a replica wrote itself, as far as that shows without the primary: it did not receive it, or another replica
/// has passed its number and lacks it.
#[must_use]
pub fn own_writes(seen: &Snapshot, ordinal: Ordinal) -> Option<Gtid> {
    let own = server(seen, ordinal)?;
    let received = received(seen, ordinal, own);
    let is_lacked = |gtid: &Gtid, other: &Server| {
        other
            .gtid
            .slave_pos
            .0
            .get(&gtid.domain)
            .is_some_and(|applied| applied.sequence >= gtid.sequence)
            && written_alone(own, other).is_some_and(|errant| errant.domain == gtid.domain)
    };
    let mut written = own
        .gtid
        .binlog_state
        .0
        .iter()
        .copied()
        .filter(|gtid| gtid.server == own.server_id);
    written.find(|gtid| {
        !GtidState(vec![*gtid]).errant_after(&received).is_empty()
            || replicas(seen, ordinal).any(|(_, other)| is_lacked(gtid, other))
    })
}

/// The servers that respond, except one.
fn replicas(seen: &Snapshot, but: Ordinal) -> impl Iterator<Item = (Ordinal, &Server)> {
    let others = seen
        .objects
        .stateful_set
        .wanted()
        .filter(move |ordinal| *ordinal != but);
    others.filter_map(|ordinal| Some((ordinal, server(seen, ordinal)?)))
}

/// The replicas that do not respond.
pub fn unread(seen: &Snapshot, from: Ordinal) -> impl Iterator<Item = Ordinal> {
    seen.objects
        .stateful_set
        .wanted()
        .filter(move |ordinal| *ordinal != from && server(seen, *ordinal).is_none())
}

/// What replicas have received and `to` would lack as the primary.
pub fn lacking(seen: &Snapshot, from: Ordinal, to: Ordinal) -> Vec<(Ordinal, Errant)> {
    let Some(position) = server(seen, to).map(|new| attainable(seen, to, new)) else {
        return Vec::new();
    };
    let of = |(ordinal, replica)| {
        surplus(replica, &received(seen, ordinal, replica), &position)
            .into_iter()
            .map(move |gtids| (ordinal, gtids))
    };
    replicas(seen, from).flat_map(of).collect()
}

/// The replicas that cannot replicate from `to`, with the reason.
pub fn detached(seen: &Snapshot, from: Ordinal, to: Ordinal) -> Vec<(Ordinal, String)> {
    let lacking = lacking(seen, from, to);
    let reason = |ordinal: Ordinal| match lacking.iter().find(|(ahead, _)| *ahead == ordinal) {
        Some((_, gtids)) => Some(format!(
            "has received transactions that {} lacks ({gtids})",
            seen.pod_name(to)
        )),
        None => broken(seen, ordinal)
            .or_else(|| diverged_alone(seen, ordinal, to))
            .or_else(|| cannot_attach(seen, ordinal, to)),
    };
    replicas(seen, from)
        .filter(|(ordinal, _)| *ordinal != to)
        .filter_map(|(ordinal, _)| Some((ordinal, reason(ordinal)?)))
        .collect()
}

/// Why a server without a source must not become a replica of `to`: it has written transactions of
/// its own, and would keep them unnoticed.
fn diverged_alone(seen: &Snapshot, ordinal: Ordinal, to: Ordinal) -> Option<String> {
    let own = server(seen, ordinal).filter(|own| own.channels.is_empty())?;
    let errant = written_alone(own, server(seen, to)?)?;
    Some(format!(
        "has transactions that {} lacks ({errant})",
        seen.pod_name(to)
    ))
}

/// The replicas that can be promoted, the best first: the least loss, no writes of its own, the most replicas, the least left to apply.
pub fn ranked(seen: &Snapshot, from: Ordinal) -> Vec<Ordinal> {
    let mut fit: Vec<(Ordinal, &Server)> = replicas(seen, from)
        .filter(|(ordinal, _)| unfit(seen, *ordinal, from).is_none())
        .collect();
    let count = |gtids: &Errant| u128::from(gtids.to - gtids.from) + 1;
    fit.sort_by_cached_key(|(ordinal, own)| {
        let lost: u128 = lacking(seen, from, *ordinal)
            .iter()
            .map(|(_, gtids)| count(gtids))
            .sum();
        let backlog: u128 = surplus(own, &received(seen, *ordinal, own), &own.gtid.slave_pos)
            .iter()
            .map(count)
            .sum();
        (
            lost,
            own_writes(seen, *ordinal).is_some(),
            detached(seen, from, *ordinal).len(),
            backlog,
        )
    });
    fit.into_iter().map(|(ordinal, _)| ordinal).collect()
}

/// The best replica, or the one that was asked for; otherwise why none is promoted.
pub fn elect(
    seen: &Snapshot,
    from: Ordinal,
    asked: Option<Ordinal>,
    accepted: Option<&Loss>,
) -> Result<Elected, Refusal> {
    let (name, ranked) = (&seen.target.name, ranked(seen, from));
    if replicas(seen, from).any(|(_, replica)| !replica.read_only) {
        let summary =
            format!("a replica of {name} is writable, and no server is promoted beside it");
        return Err(Refusal {
            summary,
            ..ineligible(seen, from, asked)
        });
    }
    let failover = |to: Ordinal| format!("failover {name} --to {}", seen.pod_name(to));
    let Some(to) = ranked
        .iter()
        .copied()
        .find(|ordinal| asked.is_none_or(|asked| asked == *ordinal))
    else {
        let refusal = ineligible(seen, from, asked);
        return Err(ranked
            .iter()
            .take(1)
            .fold(refusal, |refusal, best| refusal.plugin(&failover(*best))));
    };
    let (losses, reasons): (Vec<Loss>, Vec<String>) = losses(seen, from, to).into_iter().unzip();
    let loss = Loss::all(&losses);
    if !losses.is_empty() && !accepted.is_some_and(|accepted| accepted.is(&loss)) {
        let summary = format!("a failover to {} may lose transactions", seen.pod_name(to));
        let better = ranked.iter().take(1).filter(|best| **best != to);
        let refusal = Refusal::new(&rules::PROMOTION_MAY_LOSE, summary).because(reasons);
        let refusal = better.fold(refusal, |refusal, best| refusal.plugin(&failover(*best)));
        return Err(refusal.plugin(&format!("{} --accept-data-loss={}", failover(to), loss.0)));
    }
    let ahead = lacking(seen, from, to)
        .into_iter()
        .map(|(ordinal, _)| ordinal);
    Ok(Elected {
        to,
        losses,
        forfeited: ahead.chain(unread(seen, from)).collect(),
    })
}

fn ineligible(seen: &Snapshot, from: Ordinal, asked: Option<Ordinal>) -> Refusal {
    let summary = match asked {
        Some(to) => format!("{} cannot become the primary", seen.pod_name(to)),
        None => format!("no replica of {} can become the primary", seen.target.name),
    };
    let unfit = replicas(seen, from)
        .filter_map(|(ordinal, _)| Some((ordinal, unfit(seen, ordinal, from)?)));
    let reasons =
        unfit.chain(unread(seen, from).map(|ordinal| (ordinal, "does not respond".to_owned())));
    Refusal::new(&rules::CANNOT_LEAD, summary)
        .because(reasons.map(|(ordinal, why)| format!("{} {why}", seen.pod_name(ordinal))))
        .commands(remedies(seen, from))
}

/// Why this replica cannot be the primary.
fn unfit(seen: &Snapshot, ordinal: Ordinal, from: Ordinal) -> Option<String> {
    cannot_lead(seen, ordinal, from).or_else(|| broken(seen, ordinal))
}

fn broken(seen: &Snapshot, ordinal: Ordinal) -> Option<String> {
    let error = upstream(seen, ordinal)?.sql_error.as_ref()?;
    Some(format!(
        "has stopped applying: {} {}",
        error.code, error.text
    ))
}

/// What the user has to accept, and why. What only a dead primary has is not among it while its volume stays: no choice would keep it.
fn losses(seen: &Snapshot, from: Ordinal, to: Ordinal) -> Vec<(Loss, String)> {
    let (old, new) = (seen.pod_name(from), seen.pod_name(to));
    let mut losses = Vec::new();
    for pod in unread(seen, from).map(|ordinal| seen.pod_name(ordinal)) {
        losses.push((
            Loss(format!("{pod}:unread")),
            format!("{pod} does not respond, and may have received more than {new}"),
        ));
    }
    for (ordinal, gtids) in lacking(seen, from, to) {
        let pod = seen.pod_name(ordinal);
        let why = if ordinal == to {
            format!(
                "{pod} has received {gtids}, but its replication was stopped: the server deletes its relay log at the next start"
            )
        } else {
            format!("{pod} has received {gtids}, which {new} would lack")
        };
        losses.push((
            Loss(format!(
                "{pod}:{}-{}-{}..{}",
                gtids.domain, gtids.server, gtids.from, gtids.to
            )),
            why,
        ));
    }
    if let Some((primary, replica)) = server(seen, from).zip(server(seen, to)) {
        // Clients may still write there, so only the beginning of the loss is fixed.
        let (position, logged) = (attainable(seen, to, replica), &primary.gtid.binlog_pos);
        let why = format!(
            "{old} still runs and is at {logged}, but no replica can connect to it; {new} has received {position}"
        );
        losses.push((Loss(format!("{old}:after:{position}")), why));
    }
    if seen.lost_with_pod(from).is_some() && must_be_fenced(seen, from) {
        let why = format!(
            "the data of {old} is deleted together with its pod, and may hold transactions that no replica has"
        );
        losses.push((Loss(format!("{old}:unread")), why));
    }
    losses
}
