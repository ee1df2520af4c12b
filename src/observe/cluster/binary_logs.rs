//! Reads where the binary logs of the servers begin.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use futures::future::join_all;

use api::sql::connection::SqlConnection;
use api::writes::ChangeFailure;
use api::{Api, PodRef};
use model::cluster::server::Server;
use model::cluster::snapshot::Snapshot;
use model::fact::Fact;
use model::replication::binary_log::BinlogStart;
use model::replication::gtid::GtidList;
use sql::quote::quote_string;

use crate::options::{ObserveOptions, unknown_on_timeout};

/// How many events are read from the start of a binary log to find its first transaction. Only a
/// few events precede it: the format description, an encryption marker, the GTID list, and
/// checkpoints.
const EVENTS_TO_READ: usize = 8;

/// Reads where each server's binary log begins, and adds that to the snapshot. Galera members,
/// unresponsive servers and servers without a binary log are skipped.
pub async fn add_binlog_starts(
    api: &Api,
    snapshot: &mut Snapshot,
    observe_options: ObserveOptions,
) {
    add_binlog_starts_where(api, snapshot, observe_options, |server| {
        server.galera.is_none()
    })
    .await;
}

/// Reads where each server's binary log begins, and adds that to the snapshot. Unlike
/// [`add_binlog_starts`], it includes Galera members.
pub async fn add_binlog_starts_including_galera(
    api: &Api,
    snapshot: &mut Snapshot,
    observe_options: ObserveOptions,
) {
    add_binlog_starts_where(api, snapshot, observe_options, |_| true).await;
}

async fn add_binlog_starts_where(
    api: &Api,
    snapshot: &mut Snapshot,
    observe_options: ObserveOptions,
    is_wanted: fn(&Server) -> bool,
) {
    let ordinals = snapshot.members.keys();
    let pods: Vec<PodRef> = ordinals
        .map(|it| PodRef::for_member(snapshot, *it))
        .collect();
    let has_archive = (snapshot.mariadb_object())
        .is_some_and(|object| object.spec.point_in_time_recovery_ref.is_some());
    let members = snapshot.members.values_mut().zip(pods);
    let reads = members.map(async |(member, pod)| {
        let Fact::Known(server) = &mut member.server else {
            return;
        };
        server.binlog.may_continue_other_log = has_archive;
        if !server.binlog.is_enabled || !is_wanted(server) || server.binlog.start.is_some() {
            return;
        }

        let applied = server.gtid_variables.applied_position();
        let read = async {
            read_binlog_start(api, &pod, applied)
                .await
                .map_or_else(|failure| Fact::Unknown(failure.into()), Fact::Known)
        };
        server.binlog.start = Some(unknown_on_timeout(observe_options.pod_timeout, read).await);
    });
    join_all(reads).await;
}

/// Reads the GTID position at which a server's binary log begins. If the log has no transactions,
/// it is taken to begin after `applied`, the position that the server has reached.
async fn read_binlog_start(
    api: &Api,
    pod: &PodRef,
    applied: GtidList,
) -> Result<BinlogStart, ChangeFailure> {
    let mut connection = SqlConnection::open_read_only(api, pod).await?;

    let mut start = None;
    for file in connection
        .execute("SHOW BINARY LOGS")
        .await?
        .iter()
        // A file that was deleted while no server ran is listed with the size 0.
        .filter(|row| row.get(1).and_then(Option::as_deref) != Some("0"))
        .filter_map(|row| row.first()?.as_deref())
    {
        let events = connection
            .query_named_rows(&format!(
                "SHOW BINLOG EVENTS IN {} LIMIT {EVENTS_TO_READ}",
                quote_string(file)
            ))
            .await?;
        start = events.iter().find_map(|row| {
            BinlogStart::from_event(row.get("Event_type")?.as_ref()?, row.get("Info")?.as_ref()?)
        });
        if start.is_some() {
            break;
        }
    }

    connection.close();
    Ok(start.unwrap_or_else(|| BinlogStart::after_gtids(applied.0.into_values())))
}

/// Adds the start positions of binary logs to the snapshot with [`add_binlog_starts`], but only if
/// they are needed to tell whether a server has errant transactions.
pub(crate) async fn add_binlog_starts_if_needed(
    api: &Api,
    snapshot: &mut Snapshot,
    observe_options: ObserveOptions,
) {
    let servers = || snapshot.servers();
    if servers().any(|primary| {
        primary.channels.is_empty()
            && servers().any(|other| other.needs_source_binlog_start(primary))
    }) {
        add_binlog_starts(api, snapshot, observe_options).await;
    }
}

/// The starts of binary logs for a watch, which reads them far less often than its samples.
#[derive(Default)]
pub(crate) struct BinlogStartLookup {
    starts_by_pod_uid: BTreeMap<String, (Instant, Fact<BinlogStart>)>,
}

impl BinlogStartLookup {
    const MAX_AGE: Duration = Duration::from_secs(30);

    pub(crate) async fn add_to(
        &mut self,
        api: &Api,
        clusters: &mut [Snapshot],
        observe_options: ObserveOptions,
    ) {
        let starts = &mut self.starts_by_pod_uid;
        starts.retain(|_, (read_at, _)| read_at.elapsed() < Self::MAX_AGE);
        for snapshot in clusters {
            for (uid, server) in servers_by_pod_uid(snapshot) {
                server.binlog.start = starts.get(uid).map(|(_, start)| start.clone());
            }
            add_binlog_starts_if_needed(api, snapshot, observe_options).await;
            for (uid, server) in servers_by_pod_uid(snapshot) {
                if let Some(start) = &server.binlog.start {
                    (starts.entry(uid.clone())).or_insert_with(|| (Instant::now(), start.clone()));
                }
            }
        }
    }
}

fn servers_by_pod_uid(snapshot: &mut Snapshot) -> impl Iterator<Item = (&String, &mut Server)> {
    (snapshot.members.values_mut()).filter_map(|member| match (&member.pod, &mut member.server) {
        (Some(pod), Fact::Known(server)) => Some((&pod.uid, server)),
        _ => None,
    })
}
