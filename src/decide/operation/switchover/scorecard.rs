//! What the user sees of each server before another one becomes the primary.

use crate::decide::operation::formation::server;
use crate::decide::operation::plan::{Refusal, Scorecard};
use crate::decide::operation::primary_move::{PromotionObstacle, cannot_lead};
use crate::decide::rules::primary::PRIMARY_BUSY;
use crate::model::activity::Activity;
use crate::model::fact::Fact;
use crate::model::gtid::GtidList;
use crate::model::names::Ordinal;
use crate::model::replica::Channel;
use crate::model::server::Server;
use crate::model::snapshot::Snapshot;
use crate::model::source::upstream;

use super::candidates::{obstacle, replicas};
use super::failover::own_writes;

type Checks = Vec<(&'static str, String)>;

/// How many entries of a list are shown.
const SHOWN: usize = 3;

/// The refusal if clients would keep the primary from becoming read-only. Unknown activity is no reason: that step has a time limit.
#[must_use]
pub fn busy(seen: &Snapshot, primary: Ordinal, activity: &Fact<Activity>) -> Option<Refusal> {
    let blockers = &activity.known().ok()?.blockers;
    let summary = format!(
        "no client could write until these statements and locks on {} have ended",
        seen.pod_name(primary)
    );
    let refusal = Refusal::new(&PRIMARY_BUSY, summary).because(blockers.clone());
    (!blockers.is_empty()).then(|| refusal.plugin(&format!("status {}", seen.target.name)))
}

/// The old primary, the new one, and the other replicas. `activity`: on the old primary; `None` for a failover.
#[must_use]
pub fn scorecards(
    seen: &Snapshot,
    from: Ordinal,
    to: Ordinal,
    activity: Option<&Fact<Activity>>,
) -> Vec<Scorecard> {
    let others = replicas(seen, from)
        .into_iter()
        .filter(|ordinal| *ordinal != to)
        .map(|ordinal| (ordinal, "replica"));
    let card = |(ordinal, role): (Ordinal, &'static str)| {
        let mut checks = match seen.members.get(&ordinal).map(|member| &member.server) {
            None => vec![("server", "has no pod".to_owned())],
            Some(Fact::Unknown(why)) => vec![("server", why.to_string())],
            Some(Fact::Known(own)) if ordinal == from => of_primary(own, activity),
            Some(Fact::Known(own)) => of_replica(seen, ordinal, own, from),
        };
        checks.push(("location", location(seen, ordinal)));
        if ordinal == from {
            checks.extend(restart_risk(seen).map(|risk| ("restart", risk)));
        } else {
            checks.extend(
                unfit(seen, from, ordinal, activity.is_some()).map(|why| ("not eligible", why)),
            );
        }
        Scorecard {
            pod: seen.pod_name(ordinal),
            role,
            checks,
        }
    };
    [(from, "old primary"), (to, "new primary")]
        .into_iter()
        .chain(others)
        .map(card)
        .collect()
}

fn unfit(seen: &Snapshot, from: Ordinal, ordinal: Ordinal, is_planned: bool) -> Option<String> {
    if !is_planned {
        return cannot_lead(seen, ordinal, from);
    }
    let Ok(Some(PromotionObstacle::Candidate(why))) = obstacle(seen, from, ordinal, true) else {
        return None;
    };
    Some(why)
}

/// Whether a script runs the statement only under some condition cannot be seen, so this is a warning.
fn restart_risk(seen: &Snapshot) -> Option<String> {
    let statement = seen
        .objects
        .stateful_set
        .layout
        .promoting_statement
        .as_ref()?;
    Some(format!(
        "the pod template contains `{statement}`: if that runs at every start, this server does not stay a replica"
    ))
}

fn of_primary(primary: &Server, activity: Option<&Fact<Activity>>) -> Checks {
    let mut checks = vec![
        ("GTID", position(&primary.gtid.binlog_pos)),
        ("semi-sync", semi_sync(primary)),
    ];
    match activity {
        None => {}
        Some(Fact::Unknown(why)) => checks.push(("clients", format!("unknown: {why}"))),
        Some(Fact::Known(activity)) => checks.extend([
            (
                "statements",
                "no long write or DDL, no LOCK TABLES".to_owned(),
            ),
            (
                "transactions",
                list(
                    &activity.transactions,
                    "will be rolled back: ",
                    "no long one",
                ),
            ),
            (
                "backup",
                match &activity.backups_unknown {
                    Some(why) if activity.backups.is_empty() => format!("unknown: {why}"),
                    _ => list(
                        &activity.backups,
                        "may fail or block the switchover: ",
                        "none is running",
                    ),
                },
            ),
            ("events", list(&activity.events, "", "none")),
        ]),
    }
    checks
}

fn of_replica(seen: &Snapshot, ordinal: Ordinal, replica: &Server, primary: Ordinal) -> Checks {
    let channel = upstream(seen, ordinal);
    let received = channel
        .filter(|channel| channel.uses_gtid)
        .map(|channel| format!("received {}, ", position(&channel.gtid_io_pos)));
    let errant = match server(seen, primary) {
        Some(primary) => list(&replica.errant(primary), "", "none"),
        None => list(
            own_writes(seen, ordinal).as_slice(),
            "",
            "none that the replicas show",
        ),
    };
    vec![
        (
            "replication",
            channel.map_or_else(|| "has no single source in the cluster".to_owned(), threads),
        ),
        (
            "GTID",
            format!(
                "{}applied {}",
                received.unwrap_or_default(),
                position(&replica.gtid.slave_pos)
            ),
        ),
        ("errant GTIDs", errant),
        ("binary log", binary_log(replica)),
        ("semi-sync", semi_sync(replica)),
    ]
}

fn threads(channel: &Channel) -> String {
    let sql = if channel.sql_running { "Yes" } else { "No" };
    let lag = channel
        .lag_seconds
        .map_or_else(|| "lag unknown".to_owned(), |lag| format!("lag {lag} s"));
    format!(
        "IO {:?}, SQL {sql}, {lag}, delay {} s{}",
        channel.io,
        channel.delay_seconds,
        channel.because()
    )
}

fn binary_log(server: &Server) -> String {
    match &server.binlog.start {
        _ if !server.binlog.enabled => "off".to_owned(),
        _ if !server.binlog.logs_replicated => {
            "only its own writes (log_slave_updates is OFF)".to_owned()
        }
        Some(Fact::Known(start)) => start.to_string(),
        Some(Fact::Unknown(why)) => format!("on; its start is unknown: {why}"),
        None => "on".to_owned(),
    }
}

fn semi_sync(server: &Server) -> String {
    match (server.semi_sync.as_primary, server.semi_sync.as_replica) {
        (true, true) => "enabled as primary and as replica",
        (true, false) => "enabled as primary",
        (false, true) => "enabled as replica",
        (false, false) => "off",
    }
    .to_owned()
}

fn location(seen: &Snapshot, ordinal: Ordinal) -> String {
    let member = seen.members.get(&ordinal);
    let Some(name) = member.and_then(|member| member.pod.as_ref()?.node.as_ref()) else {
        return "on no node".to_owned();
    };
    let zone = match seen.objects.nodes.known() {
        Ok(nodes) => nodes
            .iter()
            .find(|node| node.name == *name)
            .and_then(|node| Some(format!("zone {}", node.zone.as_ref()?))),
        Err(_) => Some("zone unknown".to_owned()),
    };
    let volume = member
        .and_then(|member| member.files.known().ok())
        .map(|disk| format!("volume {}% full", disk.space.used_percent()));
    [format!("node {name}")]
        .into_iter()
        .chain(zone)
        .chain(volume)
        .collect::<Vec<_>>()
        .join(", ")
}

fn position(gtids: &GtidList) -> String {
    if gtids.is_empty() {
        "nothing".to_owned()
    } else {
        gtids.to_string()
    }
}

fn list(entries: &[impl ToString], lead: &str, empty: &str) -> String {
    let shown: Vec<String> = entries
        .iter()
        .take(SHOWN)
        .map(ToString::to_string)
        .collect();
    match entries.len() {
        0 => empty.to_owned(),
        1..=SHOWN => format!("{lead}{}", shown.join(", ")),
        all => format!("{lead}{} and {} more", shown.join(", "), all - SHOWN),
    }
}
