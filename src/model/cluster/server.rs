//! What one server reported by SQL, in one sample.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::folders::FolderContents;
use super::sessions::{ServerSessions, unread_sessions};
use crate::containers::image_profile::ImageProfile;
use crate::fact::Fact;
use crate::galera::position::GaleraPosition;
use crate::galera::wsrep;
use crate::replication::binary_log::BinlogStart;
use crate::replication::gtid::{ErrantRange, Gtid, GtidList, GtidState};
use crate::replication::replica::{IoThreadState, ReplicationChannel};
use crate::version::Version;

/// The status and settings that one MariaDB server reported over SQL at one point in time.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Server {
    #[serde(rename = "asked")]
    pub queried_at: Timestamp,
    pub version: Version,
    pub uptime: Duration,
    /// Whether a denial, or an aborted connection, is known to have happened since the start.
    #[serde(skip)]
    pub has_failed_clients: bool,
    /// `None` if it listens on no port.
    #[serde(skip)]
    pub port: Option<u16>,
    /// Whether any account is for other hosts. `None` if the plugin's account cannot see that.
    #[serde(skip)]
    pub has_network_account: Option<bool>,
    /// `None` if it was not reported.
    #[serde(skip)]
    pub buffer_pool_bytes: Option<u64>,
    pub server_id: u32,
    pub hostname: String,
    /// Whether `@@read_only` has any value other than OFF (MariaDB 12 has several). Accounts with
    /// READ_ONLY ADMIN can write even then.
    pub read_only: bool,
    pub binlog: Binlog,
    #[serde(rename = "gtid")]
    pub gtid_variables: GtidVariables,
    /// The server's Galera status and settings. `None` if no Galera provider is loaded, or
    /// `wsrep_on` is OFF.
    pub galera: Option<GaleraState>,
    /// The server's replication channels, one per row of `SHOW ALL REPLICAS STATUS`. Empty if it is
    /// not a replica.
    pub channels: Vec<ReplicationChannel>,
    /// Replicas with a binlog dump running from this server (`Slaves_connected`).
    #[serde(rename = "replicasConnected")]
    pub connected_replica_count: u32,
    /// The replicas that are registered with this server (`SHOW REPLICA HOSTS`). Also empty if the
    /// account lacks the permission.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub replica_hosts: Vec<ReplicaHost>,
    /// The settings that make replication ignore errors, such as `slave_skip_errors: ALL`. With
    /// them, rows may differ from the source.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[serde(rename = "skipsErrors")]
    pub error_skipping_settings: Vec<String>,
    /// `@@rpl_semi_sync_master_timeout`: for how long a commit waits for the acknowledgement of a
    /// replica, in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub semi_sync_timeout_ms: Option<u64>,
    #[serde(default)]
    pub semi_sync: SemiSync,
    /// `@@innodb_flush_log_at_trx_commit`. Only the value 1 guarantees that a power failure loses
    /// no acknowledged row.
    pub flush_log_at_commit: u32,
    pub connections: ConnectionCounts,
    /// The directories that the server writes to, from its variables. Each is absolute, or relative
    /// to the data directory.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub folders: BTreeMap<FolderContents, String>,
    /// The other directories that the server writes to. The database survives their loss.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub working_folders: Vec<(FolderContents, String)>,
    /// The path of the file with the keys of encryption at rest.
    #[serde(skip)]
    pub key_file: Option<String>,
    #[serde(default)]
    #[serde(rename = "access")]
    pub client_access: ClientAccessSettings,
    /// Whether database and table names are case-insensitive (`@@lower_case_table_names` is not 0).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[serde(rename = "foldsNames")]
    pub has_case_insensitive_names: bool,
    /// Whether `@@event_scheduler` is ON. Events can write although the server is read-only.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[serde(rename = "eventScheduler")]
    pub is_event_scheduler_on: bool,
    /// The user that the plugin logs in as, if it may not even read the state of replication. The
    /// server's files have then shown that it is not a replica.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limited_account: Option<String>,
    /// The sessions. They are never stored, because their statements contain the users' data.
    #[serde(skip, default = "unread_sessions")]
    pub sessions: Fact<Box<ServerSessions>>,
}

/// A replica as its source lists it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ReplicaHost {
    pub server_id: u32,
    /// The replica's `report_host`, or else the address that it connects from.
    pub host: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Binlog {
    #[serde(rename = "enabled")]
    pub is_enabled: bool,
    /// Whether replicated transactions are written to the binary log too (`@@log_slave_updates`).
    #[serde(rename = "logsReplicated")]
    pub logs_replica_updates: bool,
    /// `@@log_bin_basename`: the path of the binary log, without the file number.
    #[serde(default)]
    pub basename: Option<String>,
    /// Whether the binary log is stored in InnoDB (`@@binlog_storage_engine`, 12.3 and later).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[serde(rename = "inInnodb")]
    pub is_in_innodb: bool,
    /// Where the binary log begins. Usually `None` (not read), because reading it takes another
    /// connection and is rarely required.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub start: Option<Fact<BinlogStart>>,
    /// Whether mariadb-operator lets a former primary keep its log, and yet empties `gtid_slave_pos`
    /// of the server that it promotes. It is set together with `start`.
    #[serde(skip)]
    pub may_continue_other_log: bool,
}

/// The settings of semi-synchronous replication. A variable that a server does not have counts as
/// off.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SemiSync {
    /// Whether the server, as a primary, waits for a replica's acknowledgement
    /// (`@@rpl_semi_sync_master_enabled`).
    #[serde(rename = "asPrimary")]
    pub is_enabled_as_primary: bool,
    /// Whether the server, as a replica, acknowledges transactions
    /// (`@@rpl_semi_sync_slave_enabled`).
    #[serde(rename = "asReplica")]
    pub is_enabled_as_replica: bool,
    /// Whether the primary waits for the acknowledgement before it commits
    /// (`@@rpl_semi_sync_master_wait_point` is `AFTER_SYNC`).
    #[serde(rename = "afterSync")]
    pub is_wait_point_after_sync: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct GtidVariables {
    pub domain: u32,
    #[serde(rename = "strict")]
    pub is_strict_mode: bool,
    pub binlog_pos: GtidList,
    pub slave_pos: GtidList,
    pub current_pos: GtidList,
    /// `@@gtid_binlog_state`: the last GTID for each domain and server. It is the only GTID
    /// variable that is detailed enough to detect divergence.
    pub binlog_state: GtidState,
}

impl Server {
    /// Whether the binary log records every change, so that its position is that of the server's
    /// data.
    #[must_use]
    pub const fn logs_all_changes(&self) -> bool {
        let has_sources = self.galera.is_some() || !self.channels.is_empty();
        self.binlog.is_enabled && (self.binlog.logs_replica_updates || !has_sources)
    }

    /// Whether the binary log also has the transactions that the server replicates.
    #[must_use]
    pub const fn logs_replicated_writes(&self) -> bool {
        self.binlog.is_enabled && self.binlog.logs_replica_updates
    }

    /// The position of the last write set that this server has committed.
    #[must_use]
    pub fn galera_position(&self) -> Option<GaleraPosition> {
        let status = &self.galera.as_ref()?.status;
        Some(GaleraPosition {
            uuid: status.local_state_uuid,
            seqno: Some(status.last_committed?),
            gtid: None,
        })
    }

    /// Whether the server is a deliberately delayed replica (`MASTER_DELAY`).
    #[must_use]
    pub fn is_delayed(&self) -> bool {
        self.channels
            .iter()
            .any(|channel| channel.delay_seconds > 0)
    }

    /// The transactions of this server that `source` lacked when it was queried.
    #[must_use]
    pub fn errant_ranges_missing_from(&self, source: &Self) -> Vec<ErrantRange> {
        let predates_log = |errant: &ErrantRange| match &source.binlog.start {
            Some(Fact::Known(start))
                if !start.begins_after(errant.domain, errant.last_sequence) =>
            {
                false
            }
            // A log that was purged does not show where it once began.
            Some(Fact::Known(start)) if start.purged_gtids.is_empty() => true,
            // Replication does not continue after another server's errant transaction, nor in
            // strict mode after one of its own.
            Some(_) | None => {
                let may_have_been_replica = source.binlog.may_continue_other_log
                    || !source.gtid_variables.slave_pos.is_empty();
                may_have_been_replica
                    && (self.gtid_variables.is_strict_mode || errant.server != self.server_id)
            }
        };

        let mut errant = self
            .gtid_variables
            .errant_ranges_missing_from(&source.gtid_variables, source.binlog.logs_replica_updates);
        errant.retain(|errant| {
            !(self.may_predate_source_binlog(errant, source) && predates_log(errant))
        });
        errant.retain(|errant| !self.is_setup_transaction(errant));
        errant
    }

    /// See [`Self::is_setup_transaction`].
    #[must_use]
    pub fn logs_setup_of_replicas(&self) -> bool {
        let log_path = self.binlog.basename.as_deref();
        ImageProfile::detect("", log_path.as_slice(), &[]).logs_setup_of_replicas
    }

    /// Whether `errant` is the transaction with which Bitnami's image deletes the default accounts
    /// of a new replica. It is the first one in the binary log, before anything is replicated.
    #[must_use]
    pub fn is_setup_transaction(&self, errant: &ErrantRange) -> bool {
        errant.last_sequence == 1
            && self.logs_setup_of_replicas()
            && !self.gtid_variables.slave_pos.0.is_empty()
    }

    /// Whether [`Self::errant_ranges_missing_from`] must know where the binary log of `source`
    /// begins to give an exact result.
    #[must_use]
    pub fn needs_source_binlog_start(&self, source: &Self) -> bool {
        self.gtid_variables
            .errant_ranges_missing_from(&source.gtid_variables, source.binlog.logs_replica_updates)
            .iter()
            .any(|errant| self.may_predate_source_binlog(errant, source))
    }

    /// Whether the `errant` transactions may be older than the binary log of `source`, and so only
    /// seem to be missing there.
    ///
    /// A server that was created from a copy, or promoted without `log_slave_updates`, has the
    /// transactions of earlier primaries, but its binary log does not list them. Returns `true` if
    /// that log has nothing from the server that wrote `errant`, and both servers are past the end
    /// of `errant`.
    fn may_predate_source_binlog(&self, errant: &ErrantRange, source: &Self) -> bool {
        let sequence_in_domain =
            |position: &GtidList| position.0.get(&errant.domain).map(|gtid| gtid.sequence);

        source
            .gtid_variables
            .binlog_state
            .last_sequence(errant.domain, errant.server)
            == 0
            && sequence_in_domain(&source.gtid_variables.applied_position())
                > Some(errant.last_sequence)
            && sequence_in_domain(&self.gtid_variables.applied_position())
                > Some(errant.last_sequence)
    }

    /// The transactions that this server has and `primary` lacks. Transactions that the primary may
    /// have written between the queries of the two servers are left out.
    #[must_use]
    pub fn errant_ranges_missing_from_primary(&self, primary: &Self) -> Vec<ErrantRange> {
        self.errant_ranges_missing_from(primary)
            .into_iter()
            .filter(|errant| !self.may_be_newly_replicated(errant, primary))
            .collect()
    }

    /// Whether this replica is configured to get every row of its source: no filters, no delay and
    /// no skipped errors. The settings are checked because a GTID position does not show missing
    /// rows.
    #[must_use]
    pub fn replicates_all_rows(&self) -> bool {
        let is_full =
            |channel: &ReplicationChannel| channel.filters.is_empty() && channel.delay_seconds == 0;
        !self.channels.is_empty()
            && self.error_skipping_settings.is_empty()
            && self.channels.iter().all(is_full)
    }

    /// Whether the primary may have written the `errant` transactions just after it was queried, so
    /// that they only seem to be errant.
    ///
    /// This requires three things: they carry the primary's server id, this replica's IO thread
    /// runs, and the primary has written in that domain before.
    #[must_use]
    pub fn may_be_newly_replicated(&self, errant: &ErrantRange, primary: &Self) -> bool {
        errant.server == primary.server_id
            && self
                .channels
                .iter()
                .any(|channel| channel.io_thread == IoThreadState::Yes)
            && primary
                .gtid_variables
                .binlog_state
                .last_sequence(errant.domain, errant.server)
                > 0
    }
}

impl GtidVariables {
    /// The last transactions that the server has applied or written.
    #[must_use]
    pub fn applied_position(&self) -> GtidList {
        self.slave_pos.max_per_domain(&self.binlog_pos)
    }

    /// The last transactions that the server has from a source or a copy, and that are not in its
    /// binary log.
    fn unlogged_gtids(&self) -> impl Iterator<Item = Gtid> {
        let replicated = self.slave_pos.0.values().copied();
        replicated.filter(|gtid| {
            self.binlog_state.last_sequence(gtid.domain, gtid.server) < gtid.sequence
        })
    }

    /// A transaction of this server that a replica at `position` lacks, and that the binary log
    /// cannot supply.
    #[must_use]
    pub fn unlogged_gtid_missing_at(&self, position: &GtidList) -> Option<Gtid> {
        self.unlogged_gtids().find(|unlogged| {
            !position.0.get(&unlogged.domain).is_some_and(|reached| {
                let is_in_log = self
                    .binlog_state
                    .last_sequence(reached.domain, reached.server)
                    > unlogged.sequence;
                reached == unlogged || (reached.sequence > unlogged.sequence && is_in_log)
            })
        })
    }

    /// The transactions of this server that `source` lacks. The result is exact if the source's
    /// binary log goes back far enough. If the source was rebuilt or reset, or does not log what it
    /// replicates, only transactions beyond what it has replicated are found.
    fn errant_ranges_missing_from(
        &self,
        source: &Self,
        logs_replica_updates: bool,
    ) -> Vec<ErrantRange> {
        let logged = &source.binlog_state;
        let is_log_complete = source.unlogged_gtids().next().is_none()
            && (logs_replica_updates || source.slave_pos.is_empty());
        let mut errant = if !logged.is_empty() && is_log_complete {
            self.binlog_state.errant_ranges_missing_from(logged)
        } else {
            let unreplicated = self
                .binlog_state
                .errant_ranges_after_position(&source.slave_pos);
            let after_logged = |range: ErrantRange| {
                let last_logged = logged.last_sequence(range.domain, range.server);
                (last_logged < range.last_sequence).then(|| ErrantRange {
                    first_sequence: range.first_sequence.max(last_logged + 1),
                    ..range
                })
            };
            unreplicated.into_iter().filter_map(after_logged).collect()
        };

        let applied = self.applied_position().0.into_values();
        let unlogged_writes = applied.filter(|gtid| {
            gtid.marks_unlogged_writes() && source.slave_pos.0.get(&gtid.domain) != Some(gtid)
        });
        errant.extend(unlogged_writes.map(|gtid| ErrantRange {
            domain: gtid.domain,
            server: gtid.server,
            first_sequence: gtid.sequence,
            last_sequence: gtid.sequence,
        }));
        errant
    }
}

/// The Galera status and settings that one server reports.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct GaleraState {
    pub status: wsrep::WsrepStatus,
    /// `mysql.wsrep_cluster_members`: the last *Primary* view that this server was in.
    #[serde(rename = "view")]
    pub last_primary_view_members: Vec<wsrep::ViewMember>,
    pub cluster_name: String,
    pub node_name: String,
    /// `wsrep_provider_options`, parsed.
    #[serde(rename = "options")]
    pub provider_options: BTreeMap<String, String>,
    /// Whether `@@wsrep_desync` is on, which exempts the member from flow control.
    pub desync: bool,
    /// The configured SST method (`@@wsrep_sst_method`).
    pub sst_method: String,
    /// `@@wsrep_provider`: the path of the Galera library.
    #[serde(default)]
    #[serde(rename = "provider")]
    pub provider_path: Option<String>,
}

impl GaleraState {
    /// The length of the receive queue at which this member pauses the writers: `gcs.fc_limit`, or
    /// its default if the server does not report it.
    #[must_use]
    pub fn flow_control_limit(&self) -> u64 {
        const DEFAULT_LIMIT: u64 = 16;

        self.provider_options
            .get("gcs.fc_limit")
            .and_then(|limit| limit.parse().ok())
            .unwrap_or(DEFAULT_LIMIT)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ConnectionCounts {
    #[serde(rename = "now")]
    pub connected: u32,
    pub limit: u32,
}

/// Settings that decide whether clients can connect and write. A variable that a server does not
/// have counts as off.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ClientAccessSettings {
    /// `@@skip_networking`: the server listens only on its Unix socket.
    pub skip_networking: bool,
    /// `@@bind_address`, if one was given.
    pub bind_address: Option<String>,
    /// The address of its pod, if a connection to it was tried and refused.
    #[serde(skip)]
    pub refusing_address: Option<String>,
    /// `@@innodb_force_recovery`: from 4 on, InnoDB accepts no writes.
    pub innodb_force_recovery: u32,
    /// Whether InnoDB is read-only (`@@innodb_read_only`).
    pub innodb_read_only: bool,
    /// `@@tx_read_only`: transactions are read-only by default.
    pub tx_read_only: bool,
    /// Whether `copy --final` has set that, and has completed its copy.
    #[serde(skip)]
    pub has_moved: bool,
    /// Whether a move of the primary holds the global read lock here, so that not even root can write.
    #[serde(skip)]
    pub is_write_locked: bool,
    /// Whether the server rejects unencrypted network connections (`@@require_secure_transport`).
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub require_secure_transport: bool,
}

impl ClientAccessSettings {
    /// The setting that prevents connections from other pods, as `NAME: VALUE`.
    #[must_use]
    pub fn setting_blocking_connections(&self) -> Option<String> {
        if self.skip_networking {
            return Some("skip_networking: ON".to_owned());
        }

        let address = self
            .bind_address
            .as_ref()
            .filter(|address| !address.is_empty())?;

        let is_local =
            |host: &str| host == "localhost" || host == "::1" || host.starts_with("127.");
        let is_closed =
            self.refusing_address.is_some() || address.split(',').all(|host| is_local(host.trim()));
        is_closed.then(|| format!("bind_address: {address}"))
    }

    /// The setting other than `read_only` that prevents writes, as `NAME: VALUE`.
    #[must_use]
    pub fn setting_blocking_writes(&self) -> Option<String> {
        let recovery = self.innodb_force_recovery;
        let settings = [
            (recovery >= 4, format!("innodb_force_recovery: {recovery}")),
            (self.innodb_read_only, "innodb_read_only: ON".to_owned()),
            (self.tx_read_only, "tx_read_only: ON".to_owned()),
        ];
        settings
            .into_iter()
            .find(|(is_set, _)| *is_set)
            .map(|(_, setting)| setting)
    }
}

impl ConnectionCounts {
    /// How many more clients can connect. This program's own connection counts as free, because it
    /// is closed after the query.
    #[must_use]
    pub const fn available(&self) -> u32 {
        self.limit.saturating_sub(self.connected.saturating_sub(1))
    }
}

#[cfg(test)]
mod tests;
