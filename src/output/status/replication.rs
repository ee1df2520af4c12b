//! Replication: sources, lag and errant transactions.

use serde::Serialize;

use super::pod::Role;
use crate::decide::errant::missing_on_primary;
use crate::model::gtid::Errant;
use crate::model::names::Ordinal;
use crate::model::replica::{Channel, IoThread, ServerError};
use crate::model::server::Server;
use crate::model::snapshot::Snapshot;
use crate::model::source::{Source, source_of};
use crate::model::topology::Primary;

/// One replication channel of a server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ChannelStatus {
    /// The name of the channel. Empty: the default channel.
    pub name: String,
    pub source_host: String,
    pub source_port: u16,
    /// The source, if it is a pod of this cluster.
    pub source_pod: Option<String>,
    /// `Slave_IO_Running`: `Yes`, `No`, `Connecting`, `Preparing`.
    pub io_thread: String,
    pub io_error: Option<ErrorStatus>,
    pub sql_thread_running: bool,
    pub sql_error: Option<ErrorStatus>,
    /// `Seconds_Behind_Master`. `null`: replication is broken. 0 does not prove that everything was applied.
    pub lag_seconds: Option<u64>,
    pub delay_seconds: u64,
    pub uses_gtid: bool,
    pub gtid_io_pos: String,
}

/// The number and the text of a server error.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ErrorStatus {
    pub code: u32,
    pub text: String,
}

impl From<&ServerError> for ErrorStatus {
    fn from(error: &ServerError) -> Self {
        Self {
            code: error.code,
            text: error.text.clone(),
        }
    }
}

impl ChannelStatus {
    pub(super) fn new(seen: &Snapshot, replica: Ordinal, channel: &Channel) -> Self {
        let source = if let Source::Pod(source) = source_of(seen, replica, channel) {
            Some(source)
        } else {
            None
        };
        Self {
            name: channel.name.clone(),
            source_host: channel.source_host.clone(),
            source_port: channel.source_port,
            source_pod: source.map(|ordinal| seen.pod_name(ordinal)),
            io_thread: io_thread(channel.io).to_owned(),
            io_error: channel.io_error.as_ref().map(Into::into),
            sql_thread_running: channel.sql_running,
            sql_error: channel.sql_error.as_ref().map(Into::into),
            lag_seconds: channel.lag_seconds,
            delay_seconds: channel.delay_seconds,
            uses_gtid: channel.uses_gtid,
            gtid_io_pos: channel.gtid_io_pos.to_string(),
        }
    }

    /// `db-0`, or the host as it is configured.
    #[must_use]
    pub fn source(&self) -> &str {
        self.source_pod.as_deref().unwrap_or(&self.source_host)
    }
}

const fn io_thread(io: IoThread) -> &'static str {
    match io {
        IoThread::Yes => "Yes",
        IoThread::No => "No",
        IoThread::Connecting => "Connecting",
        IoThread::Preparing => "Preparing",
    }
}

/// The state of a replica in a word or two.
pub(super) fn state(channels: &[Channel]) -> &'static str {
    let all = |is: fn(&Channel) -> bool| channels.iter().all(is);
    let io_stopped = !all(|channel| channel.io != IoThread::No);
    match (io_stopped, !all(|channel| channel.sql_running)) {
        (true, true) => "stopped",
        (true, false) => "IO stopped",
        (false, true) => "SQL stopped",
        (false, false) if all(|channel| channel.io == IoThread::Yes) => "replicating",
        (false, false) => "connecting",
    }
}

/// The largest lag of all channels; `None` when one is broken.
pub(super) fn lag(channels: &[Channel]) -> Option<u64> {
    channels
        .iter()
        .map(|channel| channel.lag_seconds)
        .collect::<Option<Vec<u64>>>()?
        .into_iter()
        .max()
}

/// The role of a server in a set that replicates.
pub(super) fn role(ordinal: Ordinal, server: &Server, primary: &Primary) -> Option<Role> {
    match primary {
        Primary::Pod(one) if *one == ordinal => Some(Role::Primary),
        Primary::Several(several) if several.contains(&ordinal) => Some(Role::Primary),
        _ if !server.channels.is_empty() => Some(Role::Replica),
        _ => None,
    }
}

/// The replication of a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ReplicationStatus {
    /// The pod of the primary. `null`: there is not exactly one, or it is unknown.
    pub primary: Option<String>,
    /// The servers that may each be the primary, if the evidence disagrees or they form a ring.
    pub several: Vec<String>,
    /// The primary, if it is outside of this StatefulSet: `HOST:PORT`.
    pub outside_source: Option<String>,
    /// The replicas, with the transactions that only they have.
    pub replicas: Vec<ReplicaStatus>,
}

/// A replica.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ReplicaStatus {
    pub pod: String,
    /// Its sources: pods or hosts.
    pub sources: Vec<String>,
    /// The highest lag of its channels. `null`: one of them is broken.
    pub lag_seconds: Option<u64>,
    /// Transactions that the primary lacks. `null`: the primary could not be queried, or there is not exactly one.
    pub errant: Option<Vec<ErrantStatus>>,
}

/// Transactions of one server in one domain: at most those from `first` to `last`, since servers share a domain's numbers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ErrantStatus {
    pub domain: u32,
    pub server: u32,
    pub first: String,
    pub last: String,
    /// The same for people. The text may change.
    pub text: String,
}

impl From<&Errant> for ErrantStatus {
    fn from(errant: &Errant) -> Self {
        let Errant {
            domain,
            server,
            from,
            to,
        } = *errant;
        Self {
            domain,
            server,
            first: from.to_string(),
            last: to.to_string(),
            text: errant.to_string(),
        }
    }
}

impl ReplicationStatus {
    pub(super) fn new(seen: &Snapshot, primary: &Primary) -> Self {
        let server = |ordinal: Ordinal| seen.members.get(&ordinal)?.server.known().ok();
        let one = if let Primary::Pod(ordinal) = primary {
            Some(*ordinal)
        } else {
            None
        };
        let several = if let Primary::Several(several) = primary {
            several.iter().copied().collect()
        } else {
            Vec::new()
        };
        let replicas = seen.members.keys().filter_map(|ordinal| {
            let replica = server(*ordinal).filter(|server| !server.channels.is_empty())?;
            let source = |channel| {
                ChannelStatus::new(seen, *ordinal, channel)
                    .source()
                    .to_owned()
            };
            let errant = one.and_then(|primary| missing_on_primary(seen, *ordinal, primary));
            Some(ReplicaStatus {
                pod: seen.pod_name(*ordinal),
                sources: replica.channels.iter().map(source).collect(),
                lag_seconds: lag(&replica.channels),
                errant: errant.map(|errant| errant.iter().map(Into::into).collect()),
            })
        });
        Self {
            replicas: replicas.collect(),
            primary: one.map(|ordinal| seen.pod_name(ordinal)),
            several: several
                .into_iter()
                .map(|ordinal| seen.pod_name(ordinal))
                .collect(),
            outside_source: match primary {
                Primary::Outside { host, port } => Some(format!("{host}:{port}")),
                Primary::Pod(_) | Primary::Several(_) | Primary::Unclear => None,
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decide::verdict;
    use crate::model::testing::{healthy_replication, server_of};

    #[test]
    fn errant_transactions_are_those_that_the_verdict_reports() {
        for (name, state, is_connected, expected) in [
            (
                "written after the primary responded",
                "0-10-3600",
                true,
                None,
            ),
            (
                "written on the replica",
                "0-10-3514,0-12-3515",
                true,
                Some("MDB341"),
            ),
            ("lost by the primary", "0-10-3600", false, Some("MDB356")),
        ] {
            let mut seen = healthy_replication();
            let replica = server_of(&mut seen, 2);
            replica.gtid.binlog_state = state.parse().unwrap();
            if !is_connected {
                replica.channels[0].io = IoThread::No;
            }

            let status = ReplicationStatus::new(&seen, &Primary::Pod(Ordinal(0)));
            let listed = status.replicas[1].errant.as_ref().unwrap();
            let mut codes = verdict(&seen)
                .findings
                .into_iter()
                .map(|finding| finding.rule.code);
            let reported = codes.find(|code| ["MDB341", "MDB356"].contains(code));
            assert_eq!(reported, expected, "{name}");
            assert_eq!(listed.len(), usize::from(expected.is_some()), "{name}");
        }
    }
}
