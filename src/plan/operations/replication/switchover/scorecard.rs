//! The scorecards that the user sees for each server before another one becomes the primary.

use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::primary::PRIMARY_BUSY;
use model::cluster::activity::PrimaryClientActivity;
use model::cluster::member_lookup::responding_server;
use model::cluster::replication_source::upstream_channel;
use model::cluster::server::Server;
use model::cluster::snapshot::Snapshot;
use model::fact::Fact;
use model::names::Ordinal;
use model::replication::gtid::GtidList;
use model::replication::replica::ReplicationChannel;

use crate::engine::decision::ServerScorecard;
use crate::operations::replication::primary_move::PromotionObstacle;

use super::candidates::{find_candidate_promotion_obstacle, replicas_by_lag};
use crate::operations::replication::switchover::failover::{
    last_direct_write_on_replica, why_unfit_for_failover,
};

type ScorecardRows = Vec<(&'static str, String)>;

const MAX_LISTED_ENTRIES: usize = 3;

/// Refuses if client activity would block the primary from becoming read-only. If the activity
/// could not be read, the switchover proceeds, because the read-only step has its own time limit.
#[must_use]
pub fn busy_primary_refusal(
    snapshot: &Snapshot,
    primary: Ordinal,
    activity: &Fact<PrimaryClientActivity>,
) -> Option<Refusal> {
    let blockers = &activity.known()?.read_only_blockers;
    let summary = format!(
        "no client could write until these statements and locks on {} have ended",
        snapshot.pod_name(primary)
    );
    let refusal = Refusal::new(&PRIMARY_BUSY, summary).with_evidence(blockers.clone());
    (!blockers.is_empty()).then(|| refusal.suggest(Verb::Status, &snapshot.target.name))
}

/// Builds the summary of checks for each server: the old primary, the new one, and the other
/// replicas. `activity` is the client activity on the old primary, or `None` in a failover.
#[must_use]
pub fn build_scorecards(
    snapshot: &Snapshot,
    from: Ordinal,
    to: Ordinal,
    activity: Option<&Fact<PrimaryClientActivity>>,
) -> Vec<ServerScorecard> {
    let others = replicas_by_lag(snapshot, from)
        .into_iter()
        .filter(|ordinal| *ordinal != to)
        .map(|ordinal| (ordinal, "replica"));

    let scorecard_of = |(ordinal, role): (Ordinal, &'static str)| {
        let mut check_names_and_results =
            match snapshot.members.get(&ordinal).map(|member| &member.server) {
                None => vec![("server", "has no pod".to_owned())],
                Some(Fact::Unknown(why)) => vec![("server", why.to_string())],
                Some(Fact::Known(member_server)) if ordinal == from => {
                    primary_scorecard_rows(member_server, activity)
                }
                Some(Fact::Known(member_server)) => {
                    replica_scorecard_rows(snapshot, ordinal, member_server, from)
                }
            };

        check_names_and_results
            .push(("location", describe_node_zone_and_volume(snapshot, ordinal)));
        if ordinal == from {
            check_names_and_results.extend(
                promotion_on_restart_warning(snapshot, ordinal).map(|risk| ("restart", risk)),
            );
        } else {
            check_names_and_results.extend(
                why_not_eligible(snapshot, from, ordinal, activity.is_some())
                    .map(|why| ("not eligible", why)),
            );
        }

        ServerScorecard {
            pod: snapshot.pod_name(ordinal),
            role,
            check_names_and_results,
        }
    };

    [(from, "old primary"), (to, "new primary")]
        .into_iter()
        .chain(others)
        .map(scorecard_of)
        .collect()
}

fn why_not_eligible(
    snapshot: &Snapshot,
    from: Ordinal,
    ordinal: Ordinal,
    is_switchover: bool,
) -> Option<String> {
    if !is_switchover {
        return why_unfit_for_failover(snapshot, ordinal, from);
    }
    let Ok(Some(PromotionObstacle::UnfitCandidate(why))) =
        find_candidate_promotion_obstacle(snapshot, from, ordinal, true)
    else {
        return None;
    };
    Some(why)
}

/// A warning if the pod template contains an SQL statement that would promote the server when it
/// restarts. It is not a refusal, because the script may run that statement only conditionally.
fn promotion_on_restart_warning(snapshot: &Snapshot, member: Ordinal) -> Option<String> {
    let statement = snapshot
        .layout_of(member)
        .promotion_sql_at_startup
        .as_ref()?;
    Some(format!(
        "the pod template contains `{statement}`: if that runs at every start, this server does not stay a replica"
    ))
}

fn primary_scorecard_rows(
    primary: &Server,
    activity: Option<&Fact<PrimaryClientActivity>>,
) -> ScorecardRows {
    let mut checks = vec![
        ("GTID", format_position(&primary.gtid_variables.binlog_pos)),
        ("semi-sync", describe_semi_sync(primary)),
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
                format_truncated_list(
                    &activity.open_transactions,
                    "will be rolled back: ",
                    "no long one",
                ),
            ),
            (
                "backup",
                match &activity.backup_check_error {
                    Some(why) if activity.running_backups.is_empty() => format!("unknown: {why}"),
                    _ => format_truncated_list(
                        &activity.running_backups,
                        "may fail or block the switchover: ",
                        "none is running",
                    ),
                },
            ),
            (
                "events",
                format_truncated_list(&activity.enabled_events, "", "none"),
            ),
        ]),
    }
    checks
}

fn replica_scorecard_rows(
    snapshot: &Snapshot,
    ordinal: Ordinal,
    replica: &Server,
    primary: Ordinal,
) -> ScorecardRows {
    let channel = upstream_channel(snapshot, ordinal);
    let received = channel
        .filter(|channel| channel.uses_gtid)
        .map(|channel| format!("received {}, ", format_position(&channel.gtid_io_pos)));
    let errant = match responding_server(snapshot, primary) {
        Some(primary) => format_truncated_list(
            &replica.errant_ranges_missing_from_primary(primary),
            "",
            "none",
        ),
        None if !replica.binlog.is_enabled => "unknown without a binary log".to_owned(),
        None => format_truncated_list(
            last_direct_write_on_replica(snapshot, ordinal).as_slice(),
            "",
            "none that the replicas show",
        ),
    };

    vec![
        (
            "replication",
            channel.map_or_else(
                || "has no single source in the cluster".to_owned(),
                describe_replication_threads,
            ),
        ),
        (
            "GTID",
            format!(
                "{}applied {}",
                received.unwrap_or_default(),
                format_position(&replica.gtid_variables.slave_pos)
            ),
        ),
        ("errant GTIDs", errant),
        ("binary log", describe_binary_log(replica)),
        ("semi-sync", describe_semi_sync(replica)),
    ]
}

fn describe_replication_threads(channel: &ReplicationChannel) -> String {
    let sql = if channel.is_sql_thread_running {
        "Yes"
    } else {
        "No"
    };
    let lag = channel
        .lag_seconds
        .map_or_else(|| "lag unknown".to_owned(), |lag| format!("lag {lag} s"));
    format!(
        "IO {:?}, SQL {sql}, {lag}, delay {} s{}",
        channel.io_thread,
        channel.delay_seconds,
        channel.error_suffix()
    )
}

fn describe_binary_log(server: &Server) -> String {
    match &server.binlog.start {
        _ if !server.binlog.is_enabled => "off".to_owned(),
        _ if !server.binlog.logs_replica_updates => {
            "only its own writes (log_slave_updates is OFF)".to_owned()
        }
        Some(Fact::Known(start)) => start.to_string(),
        Some(Fact::Unknown(why)) => format!("on; its start is unknown: {why}"),
        None => "on".to_owned(),
    }
}

fn describe_semi_sync(server: &Server) -> String {
    match (
        server.semi_sync.is_enabled_as_primary,
        server.semi_sync.is_enabled_as_replica,
    ) {
        (true, true) => "enabled as primary and as replica",
        (true, false) => "enabled as primary",
        (false, true) => "enabled as replica",
        (false, false) => "off",
    }
    .to_owned()
}

fn describe_node_zone_and_volume(snapshot: &Snapshot, ordinal: Ordinal) -> String {
    let member = snapshot.members.get(&ordinal);
    let Some(name) = member.and_then(|member| member.pod.as_ref()?.node.as_ref()) else {
        return "on no node".to_owned();
    };

    let zone = match snapshot.objects.nodes.as_result() {
        Ok(nodes) => nodes
            .iter()
            .find(|node| node.name == *name)
            .and_then(|node| Some(format!("zone {}", node.zone.as_ref()?))),
        Err(_) => Some("zone unknown".to_owned()),
    };
    let volume = member
        .and_then(|member| member.data_dir.known())
        .map(|disk| format!("volume {}% full", disk.disk_space.used_percent()));

    let mut parts = vec![format!("node {name}")];
    parts.extend(zone);
    parts.extend(volume);
    parts.join(", ")
}

fn format_position(gtids: &GtidList) -> String {
    if gtids.is_empty() {
        "nothing".to_owned()
    } else {
        gtids.to_string()
    }
}

fn format_truncated_list(entries: &[impl ToString], prefix: &str, if_empty: &str) -> String {
    let shown: Vec<String> = entries
        .iter()
        .take(MAX_LISTED_ENTRIES)
        .map(ToString::to_string)
        .collect();
    match entries.len() {
        0 => if_empty.to_owned(),
        1..=MAX_LISTED_ENTRIES => format!("{prefix}{}", shown.join(", ")),
        count => format!(
            "{prefix}{} and {} more",
            shown.join(", "),
            count - MAX_LISTED_ENTRIES
        ),
    }
}
