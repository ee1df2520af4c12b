//! The transactions of a replicating cluster, to compare them with the binary log on the volume of
//! a stopped replica.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use model::cluster::server::Server;
use model::cluster::snapshot::Snapshot;
use model::cluster::topology::{ReplicationPrimary, Topology};
use model::fact::Why;
use model::names::Ordinal;
use model::replication::gtid::{ErrantRange, Gtid, GtidList, GtidState};
use model::volumes::disk::DataDirState;

/// The placeholder for the pod's name in the name of a binary log.
const POD_PLACEHOLDER: &str = "{pod}";

/// The transactions that the running servers of a replication cluster have. The binary log on a
/// left-over volume is compared with them, and its relay log if the servers do not log what they
/// replicate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BinlogHistory {
    /// The primary's binary log state: its last GTID for each domain and server id.
    #[serde(rename = "primary")]
    pub primary_binlog_state: GtidState,
    /// The GTID position of each replica. No replica has a transaction that the primary lacks.
    #[serde(rename = "replicas")]
    pub replica_positions: BTreeMap<String, GtidList>,
    /// The base name of the binary log, such as `binlog`, with `{pod}` in place of the pod's name.
    #[serde(rename = "name")]
    pub log_name: String,
    /// Whether a server runs without `log_slave_updates`, as those of mariadb-operator do.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub omits_replicated_changes: bool,
    /// Whether the image logs one transaction of its own when it sets up a replica.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_setup_transaction: bool,
}

/// Why the binary log on a volume cannot be compared with the running servers.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum IncomparableBinlog {
    /// A server did not respond. A later attempt may succeed.
    #[error("{0}")]
    ServerUnresponsive(Why),
    #[error("it is unknown which server is the primary, so there is no log to compare with")]
    UnknownPrimary,
    #[error("a server has no binary log, so no log can be compared")]
    BinlogDisabled,
    #[error("the servers do not log what they replicate, and its relay log does not show that")]
    ReplicatedChangesNotLogged,
    #[error(
        "the servers store their binary log in InnoDB, and no file of a stopped server shows the \
         end of it"
    )]
    StoredInInnodb,
    #[error("the binary log of {primary} does not go back far enough to compare with")]
    IncompleteHistory { primary: String },
    #[error("{pod} has transactions that {primary} lacks")]
    ErrantReplica { pod: String, primary: String },
    #[error("the servers name their binary logs differently ({})", .0.join(", "))]
    DifferentNames(Vec<String>),
    #[error("the location of the binary log of {pod} is unknown")]
    UnknownLocation { pod: String },
    #[error("{pod} has its binary log outside of its data directory, in {folder}")]
    OutsideDatadir { pod: String, folder: String },
    #[error("its binary log {log_name} was empty")]
    EmptyOnVolume { log_name: String },
    #[error("the servers log to {expected_name}, but the log on this volume is {}", .found_names.join(", "))]
    MissingOnVolume {
        expected_name: String,
        found_names: Vec<String>,
    },
}

/// Whether the volumes of stopped members can be compared with the running members, by Galera's
/// state files or by binary logs.
#[must_use]
pub fn can_compare_volumes(snapshot: &Snapshot) -> bool {
    Topology::from_snapshot(snapshot) == Topology::Galera
        || BinlogHistory::from_snapshot(snapshot).is_ok()
}

impl BinlogHistory {
    /// Collects the history of the running servers.
    pub fn from_snapshot(snapshot: &Snapshot) -> Result<Self, IncomparableBinlog> {
        let mut servers: BTreeMap<Ordinal, &Server> = BTreeMap::new();
        for (ordinal, member) in snapshot.expected_members() {
            let server = member
                .server
                .as_result()
                .map_err(|why| IncomparableBinlog::ServerUnresponsive(why.clone()))?;
            servers.insert(ordinal, server);
        }

        Self::from_servers(snapshot, &servers)
    }

    fn from_servers(
        snapshot: &Snapshot,
        servers: &BTreeMap<Ordinal, &Server>,
    ) -> Result<Self, IncomparableBinlog> {
        let primary_ordinal = match Topology::from_snapshot(snapshot) {
            Topology::Replication {
                primary: ReplicationPrimary::Pod(ordinal),
            } => Some(ordinal),
            Topology::SingleServer => servers.keys().next().copied(),
            _ => None,
        };
        let (ordinal, primary) = primary_ordinal
            .and_then(|ordinal| Some((ordinal, *servers.get(&ordinal)?)))
            .ok_or(IncomparableBinlog::UnknownPrimary)?;

        if servers.values().any(|server| !server.binlog.is_enabled) {
            return Err(IncomparableBinlog::BinlogDisabled);
        }
        if servers.values().any(|server| server.binlog.is_in_innodb) {
            return Err(IncomparableBinlog::StoredInInnodb);
        }

        let applied = primary.gtid_variables.slave_pos.0.values();
        let unlogged = applied.filter(|_| !primary.binlog.logs_replica_updates);
        let logged = &primary.gtid_variables.binlog_state.merged_with(unlogged);
        let is_logged =
            |gtid: &Gtid| logged.last_sequence(gtid.domain, gtid.server) >= gtid.sequence;
        if logged.is_empty() || !primary.gtid_variables.slave_pos.0.values().all(is_logged) {
            return Err(IncomparableBinlog::IncompleteHistory {
                primary: snapshot.pod_name(ordinal),
            });
        }

        let mut replica_positions = BTreeMap::new();
        for (other, server) in servers.iter().filter(|(other, _)| **other != ordinal) {
            let pod = snapshot.pod_name(*other);
            // Transactions that the primary wrote after it was queried are not errant.
            let errant = server
                .gtid_variables
                .binlog_state
                .errant_ranges_missing_from(logged);
            if errant.iter().any(|errant| {
                errant.server != primary.server_id && !server.is_setup_transaction(errant)
            }) {
                return Err(IncomparableBinlog::ErrantReplica {
                    pod,
                    primary: snapshot.pod_name(ordinal),
                });
            }
            replica_positions.insert(
                pod,
                server
                    .gtid_variables
                    .slave_pos
                    .max_per_domain(&server.gtid_variables.binlog_pos),
            );
        }

        let names: Vec<String> = servers
            .iter()
            .map(|(ordinal, server)| binlog_name_pattern(snapshot, *ordinal, server))
            .collect::<Result<_, _>>()?;
        match names.split_first() {
            Some((name, others)) if others.iter().all(|other| other == name) => Ok(Self {
                primary_binlog_state: logged.clone(),
                replica_positions,
                log_name: name.clone(),
                has_setup_transaction: primary.logs_setup_of_replicas(),
                omits_replicated_changes: servers
                    .values()
                    .any(|server| !server.binlog.logs_replica_updates),
            }),
            _ => Err(IncomparableBinlog::DifferentNames(names)),
        }
    }

    /// Whether the volume of `pod` fails to show what its server has replicated, because the servers
    /// do not log that.
    #[must_use]
    pub(crate) fn lacks_replicated_changes(&self, pod: &str, files: &DataDirState) -> bool {
        self.final_log_state(pod, files) == Err(IncomparableBinlog::ReplicatedChangesNotLogged)
    }

    /// The transactions on the volume of `pod`. Only a binary log with the name that the servers
    /// use now counts, because a server forgets its old log when the name or the folder changes.
    ///
    /// # Errors
    /// If the logs on the volume do not show them.
    pub fn final_log_state(
        &self,
        pod: &str,
        files: &DataDirState,
    ) -> Result<GtidState, IncomparableBinlog> {
        let log_name = self.log_name.replace(POD_PLACEHOLDER, pod);
        let received = &files.received_gtid_state;

        match files.binlog_states.get(&log_name) {
            None => Err(IncomparableBinlog::MissingOnVolume {
                expected_name: log_name,
                found_names: files.binlog_states.keys().cloned().collect(),
            }),
            Some(_) if self.omits_replicated_changes && received.is_empty() => {
                Err(IncomparableBinlog::ReplicatedChangesNotLogged)
            }
            Some(state) if self.omits_replicated_changes => Ok(state.merged_with(&received.0)),
            Some(state) if state.is_empty() => Err(IncomparableBinlog::EmptyOnVolume { log_name }),
            Some(state) => Ok(state.clone()),
        }
    }

    /// Returns the GTID ranges in `state` that the primary lacks or, if it lacks none, those that
    /// any replica lacks. The ranges are formatted so that they need no shell quoting.
    #[must_use]
    pub fn missing_ranges(&self, state: &GtidState) -> BTreeSet<String> {
        let format_range = |ErrantRange {
                                domain,
                                server,
                                first_sequence,
                                last_sequence,
                            }: ErrantRange| {
            format!("{domain}-{server}-{first_sequence}..{last_sequence}")
        };

        let missing_on_primary: BTreeSet<String> = state
            .errant_ranges_missing_from(&self.primary_binlog_state)
            .into_iter()
            .filter(|range| !(self.has_setup_transaction && range.last_sequence == 1))
            .map(format_range)
            .collect();

        if missing_on_primary.is_empty() {
            self.replica_positions
                .values()
                .flat_map(|position| state.errant_ranges_after_position(position))
                .map(format_range)
                .collect()
        } else {
            missing_on_primary
        }
    }

    /// Whether one of the two binary log histories continues the other. Binary logs only grow, so
    /// any other difference means that transactions were lost or replaced.
    #[must_use]
    pub(crate) fn has_same_history(&self, other: &Self) -> bool {
        let grew = |before: &Self, now: &Self| {
            before
                .primary_binlog_state
                .errant_ranges_missing_from(&now.primary_binlog_state)
                .is_empty()
        };
        self.replica_positions.len() == other.replica_positions.len()
            && self.log_name == other.log_name
            && (grew(self, other) || grew(other, self))
    }
}

/// The name of a server's binary log in its data directory, with a placeholder for the pod's name.
fn binlog_name_pattern(
    snapshot: &Snapshot,
    ordinal: Ordinal,
    server: &Server,
) -> Result<String, IncomparableBinlog> {
    let pod = snapshot.pod_name(ordinal);
    let unknown = || IncomparableBinlog::UnknownLocation { pod: pod.clone() };
    let basename = server.binlog.basename.as_deref().ok_or_else(unknown)?;
    let datadir = snapshot.members[&ordinal]
        .data_dir
        .as_result()
        .map_err(|_| unknown())?
        .datadir
        .trim_end_matches('/');

    let (folder, stem) = basename.rsplit_once('/').ok_or_else(unknown)?;
    if folder.trim_end_matches('/') != datadir {
        return Err(IncomparableBinlog::OutsideDatadir {
            pod,
            folder: folder.to_owned(),
        });
    }

    Ok(stem.replacen(&pod, POD_PLACEHOLDER, 1))
}

#[cfg(test)]
mod tests;
