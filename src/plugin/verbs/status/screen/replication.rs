//! Replication: sources, lag and errant transactions.

#[cfg(test)]
mod tests;

use serde::Serialize;

use diagnose::replication::errant::transactions_missing_on_primary;
use model::cluster::replication_source::{ReplicationSource, resolve_channel_source};
use model::cluster::server::Server;
use model::cluster::snapshot::Snapshot;
use model::cluster::topology::ReplicationPrimary;
use model::names::Ordinal;
use model::replication::gtid::ErrantRange;
use model::replication::replica::{IoThreadState, ReplicationChannel, ServerError};

use super::pod::Role;

/// One replication channel of a server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ChannelStatus {
    /// The name of the channel. Empty for the default channel.
    pub name: String,
    pub source_host: String,
    pub source_port: u16,
    /// The pod from which this channel replicates. `null` if the source is not a pod of this
    /// cluster.
    pub source_pod: Option<String>,
    /// The value of `Slave_IO_Running`: `Yes`, `No`, `Connecting` or `Preparing`.
    pub io_thread: String,
    pub io_error: Option<ServerErrorStatus>,
    #[serde(rename = "sqlThreadRunning")]
    pub is_sql_thread_running: bool,
    pub sql_error: Option<ServerErrorStatus>,
    /// The value of `Seconds_Behind_Master`. `null` if replication is broken. 0 does not prove that
    /// everything was applied.
    pub lag_seconds: Option<u64>,
    pub delay_seconds: u64,
    pub uses_gtid: bool,
    pub gtid_io_pos: String,
}

/// The number and the text of a server error.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(rename = "ErrorStatus"))]
pub struct ServerErrorStatus {
    pub code: u32,
    pub text: String,
}

impl From<&ServerError> for ServerErrorStatus {
    fn from(error: &ServerError) -> Self {
        Self {
            code: error.code,
            text: error.text.clone(),
        }
    }
}

impl ChannelStatus {
    pub(super) fn new(snapshot: &Snapshot, replica: Ordinal, channel: &ReplicationChannel) -> Self {
        let source = if let ReplicationSource::Pod(source) =
            resolve_channel_source(snapshot, replica, channel)
        {
            Some(source)
        } else {
            None
        };

        Self {
            name: channel.name.clone(),
            source_host: channel.source_host.clone(),
            source_port: channel.source_port,
            source_pod: source.map(|ordinal| snapshot.pod_name(ordinal)),
            io_thread: io_thread_name(channel.io_thread).to_owned(),
            io_error: channel.io_error.as_ref().map(Into::into),
            is_sql_thread_running: channel.is_sql_thread_running,
            sql_error: channel.sql_error.as_ref().map(Into::into),
            lag_seconds: channel.lag_seconds,
            delay_seconds: channel.delay_seconds,
            uses_gtid: channel.uses_gtid,
            gtid_io_pos: channel.gtid_io_pos.to_string(),
        }
    }

    /// The name of the source: its pod, such as `db-0`, or else the configured host.
    #[must_use]
    pub fn source_name(&self) -> &str {
        self.source_pod.as_deref().unwrap_or(&self.source_host)
    }
}

const fn io_thread_name(io: IoThreadState) -> &'static str {
    match io {
        IoThreadState::Yes => "Yes",
        IoThreadState::No => "No",
        IoThreadState::Connecting => "Connecting",
        IoThreadState::Preparing => "Preparing",
    }
}

/// The state of a replica in a word or two.
pub(super) fn replica_state(channels: &[ReplicationChannel]) -> &'static str {
    let all = |predicate: fn(&ReplicationChannel) -> bool| channels.iter().all(predicate);
    let io_stopped = !all(|channel| channel.io_thread != IoThreadState::No);
    match (io_stopped, !all(|channel| channel.is_sql_thread_running)) {
        (true, true) => "stopped",
        (true, false) => "IO stopped",
        (false, true) => "SQL stopped",
        (false, false) if all(|channel| channel.io_thread == IoThreadState::Yes) => "replicating",
        (false, false) => "connecting",
    }
}

/// Returns the highest replication lag among `channels`, in seconds. Returns `None` if any channel
/// is broken.
pub(super) fn max_lag(channels: &[ReplicationChannel]) -> Option<u64> {
    channels
        .iter()
        .map(|channel| channel.lag_seconds)
        .collect::<Option<Vec<u64>>>()?
        .into_iter()
        .max()
}

/// The role of a server in a replication cluster.
pub(super) fn replication_role(
    ordinal: Ordinal,
    server: &Server,
    primary: &ReplicationPrimary,
) -> Option<Role> {
    match primary {
        ReplicationPrimary::Pod(one) if *one == ordinal => Some(Role::Primary),
        ReplicationPrimary::Ambiguous(several) if several.contains(&ordinal) => Some(Role::Primary),
        _ if !server.channels.is_empty() => Some(Role::Replica),
        _ => None,
    }
}

/// The replication state of a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ReplicationStatus {
    /// The pod of the primary. `null` if there is not exactly one, or it is unknown.
    pub primary: Option<String>,
    /// The pods that could be the primary, if there is more than one. That happens if the evidence
    /// is contradictory, or if the servers replicate in a ring.
    #[serde(rename = "several")]
    pub possible_primaries: Vec<String>,
    /// The primary as `HOST:PORT`, if it is outside of this StatefulSet.
    #[serde(rename = "outsideSource")]
    pub external_primary: Option<String>,
    /// The replicas, each with its lag and its errant transactions.
    pub replicas: Vec<ReplicaStatus>,
}

/// A replica, with its sources, its lag and its errant transactions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ReplicaStatus {
    pub pod: String,
    /// The sources of the replica, as pod names or hosts.
    pub sources: Vec<String>,
    /// The highest lag of the replica's channels. `null` if one of them is broken.
    pub lag_seconds: Option<u64>,
    /// The transactions that the replica has and the primary lacks. `null` if the primary could not
    /// be queried, or if the cluster does not have exactly one primary.
    #[serde(rename = "errant")]
    pub errant_transactions: Option<Vec<ErrantRangeStatus>>,
}

/// A range of errant transactions of one server in one domain. The range from `first` to `last` may
/// have gaps, because all servers of a domain share one sequence.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(rename = "ErrantStatus"))]
pub struct ErrantRangeStatus {
    #[serde(rename = "domain")]
    pub domain_id: u32,
    #[serde(rename = "server")]
    pub server_id: u32,
    #[serde(rename = "first")]
    pub first_sequence_number: String,
    #[serde(rename = "last")]
    pub last_sequence_number: String,
    /// The range as text, for display. The text may change between releases.
    pub text: String,
}

impl From<&ErrantRange> for ErrantRangeStatus {
    fn from(errant: &ErrantRange) -> Self {
        let ErrantRange {
            domain: domain_id,
            server: server_id,
            first_sequence,
            last_sequence,
        } = *errant;
        Self {
            domain_id,
            server_id,
            first_sequence_number: first_sequence.to_string(),
            last_sequence_number: last_sequence.to_string(),
            text: errant.to_string(),
        }
    }
}

impl ReplicationStatus {
    pub(super) fn new(snapshot: &Snapshot, primary: &ReplicationPrimary) -> Self {
        let server = |ordinal: Ordinal| snapshot.members.get(&ordinal)?.server.known();
        let single_primary = if let ReplicationPrimary::Pod(ordinal) = primary {
            Some(*ordinal)
        } else {
            None
        };
        let possible_primaries = if let ReplicationPrimary::Ambiguous(possible_primaries) = primary
        {
            possible_primaries.iter().copied().collect()
        } else {
            Vec::new()
        };

        let replicas = snapshot.members.keys().filter_map(|ordinal| {
            let replica = server(*ordinal).filter(|server| !server.channels.is_empty())?;
            let source = |channel| {
                ChannelStatus::new(snapshot, *ordinal, channel)
                    .source_name()
                    .to_owned()
            };
            let errant = single_primary
                .and_then(|primary| transactions_missing_on_primary(snapshot, *ordinal, primary));
            Some(ReplicaStatus {
                pod: snapshot.pod_name(*ordinal),
                sources: replica.channels.iter().map(source).collect(),
                lag_seconds: max_lag(&replica.channels),
                errant_transactions: errant.map(|errant| errant.iter().map(Into::into).collect()),
            })
        });

        Self {
            replicas: replicas.collect(),
            primary: single_primary.map(|ordinal| snapshot.pod_name(ordinal)),
            possible_primaries: possible_primaries
                .into_iter()
                .map(|ordinal| snapshot.pod_name(ordinal))
                .collect(),
            external_primary: match primary {
                ReplicationPrimary::OutsideStatefulSet { host, port } => {
                    Some(format!("{host}:{port}"))
                }
                ReplicationPrimary::Pod(_)
                | ReplicationPrimary::Ambiguous(_)
                | ReplicationPrimary::Unidentified => None,
            },
        }
    }
}
