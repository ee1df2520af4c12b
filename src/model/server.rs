//! What one server reported by SQL, in one sample.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::binary_log::LogStart;
use super::fact::Fact;
use super::folders::FolderContents;
use super::gtid::{Errant, Gtid, GtidList, GtidState};
use super::position::Position;
use super::replica::{Channel, IoThread};
use super::version::Version;
use super::wsrep;

/// One sample of one server.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Server {
    pub asked: Timestamp,
    pub version: Version,
    pub uptime: Duration,
    pub server_id: u32,
    pub hostname: String,
    /// `@@read_only` is not OFF; it does not stop accounts with READ_ONLY ADMIN. MariaDB 12 has several values that are not OFF.
    pub read_only: bool,
    pub binlog: Binlog,
    pub gtid: Gtids,
    /// `None`: no Galera provider is loaded, or `wsrep_on` is OFF.
    pub galera: Option<Galera>,
    /// One per `SHOW ALL REPLICAS STATUS` row; empty on a server that is not a replica.
    pub channels: Vec<Channel>,
    /// Replicas with a binlog dump running from this server (`Slaves_connected`).
    pub replicas_connected: u32,
    /// The same replicas one by one (`SHOW REPLICA HOSTS`). Also empty if the account lacks the permission.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub replica_hosts: Vec<ReplicaHost>,
    /// The setting by which its replication ignores errors: `slave_skip_errors: ALL`. Rows may differ then.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub skips_errors: Vec<String>,
    /// `@@rpl_semi_sync_master_timeout`: for how long a commit waits for the acknowledgement of a replica, in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub semi_sync_timeout_ms: Option<u64>,
    #[serde(default)]
    pub semi_sync: SemiSync,
    /// `@@innodb_flush_log_at_trx_commit`: only with 1, no acknowledged row is lost in a power loss.
    pub flush_log_at_commit: u32,
    pub connections: Connections,
    /// The directories that it writes to, by its variables: absolute, or relative to the data directory.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub folders: BTreeMap<FolderContents, String>,
    #[serde(default)]
    pub access: Access,
    /// `@@lower_case_table_names` is not 0: `Shop` and `shop` are one name.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub folds_names: bool,
}

/// A replica as its source lists it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ReplicaHost {
    pub server_id: u32,
    /// Its `report_host`, or else the address that it connects from.
    pub host: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Binlog {
    pub enabled: bool,
    /// `@@log_slave_updates`.
    pub logs_replicated: bool,
    /// `@@log_bin_basename`: where it is, without the number of the file.
    #[serde(default)]
    pub basename: Option<String>,
    /// `@@binlog_storage_engine` is InnoDB (12.3 and later).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub in_innodb: bool,
    /// `None`: it was not read. That takes another connection, and is rarely required.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub start: Option<Fact<LogStart>>,
}

/// The settings of semi-synchronous replication. A variable that a server does not have counts as off.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SemiSync {
    /// `@@rpl_semi_sync_master_enabled`.
    pub as_primary: bool,
    /// `@@rpl_semi_sync_slave_enabled`.
    pub as_replica: bool,
    /// `@@rpl_semi_sync_master_wait_point` is `AFTER_SYNC`.
    pub after_sync: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Gtids {
    pub domain: u32,
    pub strict: bool,
    pub binlog_pos: GtidList,
    pub slave_pos: GtidList,
    pub current_pos: GtidList,
    /// The only one of these that allows divergence checks (per domain and server).
    pub binlog_state: GtidState,
}

impl Server {
    /// Whether the position of its binary log is that of its data.
    #[must_use]
    pub const fn logs_all_changes(&self) -> bool {
        let has_sources = self.galera.is_some() || !self.channels.is_empty();
        self.binlog.enabled && (self.binlog.logs_replicated || !has_sources)
    }

    /// The last write set that it has committed.
    #[must_use]
    pub fn galera_position(&self) -> Option<Position> {
        let status = &self.galera.as_ref()?.status;
        Some(Position {
            uuid: status.local_state_uuid,
            seqno: Some(status.last_committed?),
            gtid: None,
        })
    }

    /// Whether it applies transactions later on purpose (`MASTER_DELAY`).
    #[must_use]
    pub fn is_delayed(&self) -> bool {
        self.channels
            .iter()
            .any(|channel| channel.delay_seconds > 0)
    }

    /// The transactions of this server that `source` lacked when it was queried.
    #[must_use]
    pub fn errant_against(&self, source: &Self) -> Vec<Errant> {
        let predates_log = |errant: &Errant| match &source.binlog.start {
            Some(Fact::Known(start)) if !start.is_after(errant.domain, errant.to) => false,
            // A log that was purged does not show where it once began.
            Some(Fact::Known(start)) if start.purged.is_empty() => true,
            // Replication does not continue after another server's errant transaction, nor in strict mode after one of its own.
            Some(_) | None => self.gtid.strict || errant.server != self.server_id,
        };
        let mut errant = self.gtid.errant_against(&source.gtid);
        errant.retain(|errant| !(self.may_predate_log(errant, source) && predates_log(errant)));
        errant
    }

    /// Whether [`Self::errant_against`] depends on where the binary log of `source` begins.
    #[must_use]
    pub fn needs_log_start(&self, source: &Self) -> bool {
        self.gtid
            .errant_against(&source.gtid)
            .iter()
            .any(|errant| self.may_predate_log(errant, source))
    }

    /// The binary log of a server that began as a copy knows nothing of earlier primaries, although the server has their transactions. That
    /// is possible here: the log does not know the writer, and both servers are past its last transaction.
    fn may_predate_log(&self, errant: &Errant, source: &Self) -> bool {
        let sequence =
            |position: &GtidList| position.0.get(&errant.domain).map(|gtid| gtid.sequence);
        source
            .gtid
            .binlog_state
            .sequence(errant.domain, errant.server)
            == 0
            && sequence(&source.gtid.slave_pos) > Some(errant.to)
            && sequence(&self.gtid.applied()) > Some(errant.to)
    }

    /// The same without those that the primary may have written since.
    #[must_use]
    pub fn errant(&self, primary: &Self) -> Vec<Errant> {
        self.errant_against(primary)
            .into_iter()
            .filter(|errant| !self.may_have_received(errant, primary))
            .collect()
    }

    /// Whether it normally gets every row of its source: without filters, delay and skipped errors. Its position shows no missing rows.
    #[must_use]
    pub fn is_full_replica(&self) -> bool {
        let is_full = |channel: &Channel| channel.filters.is_empty() && channel.delay_seconds == 0;
        !self.channels.is_empty()
            && self.skips_errors.is_empty()
            && self.channels.iter().all(is_full)
    }

    /// Whether `errant`, which this replica has and its primary lacks, may be a write of the primary after it was queried: the replica receives
    /// from it, and the primary has earlier ones.
    #[must_use]
    pub fn may_have_received(&self, errant: &Errant, primary: &Self) -> bool {
        errant.server == primary.server_id
            && self
                .channels
                .iter()
                .any(|channel| channel.io == IoThread::Yes)
            && primary
                .gtid
                .binlog_state
                .sequence(errant.domain, errant.server)
                > 0
    }
}

impl Gtids {
    /// The last transactions that the server has applied or written.
    #[must_use]
    pub fn applied(&self) -> GtidList {
        self.slave_pos.furthest(&self.binlog_pos)
    }

    /// The transactions of this server that `source` lacks. Exact if the source's binary log goes back far enough; of a source that was
    /// rebuilt or reset, or that does not log what it replicates, only those beyond its position are found.
    fn errant_against(&self, source: &Self) -> Vec<Errant> {
        let logged =
            |gtid: &Gtid| source.binlog_state.sequence(gtid.domain, gtid.server) >= gtid.sequence;
        if !source.binlog_state.is_empty() && source.slave_pos.0.values().all(logged) {
            self.binlog_state.errant_against(&source.binlog_state)
        } else {
            self.binlog_state.errant_after(&source.applied())
        }
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Galera {
    pub status: wsrep::WsrepStatus,
    /// `mysql.wsrep_cluster_members`: the last *Primary* view this server was in.
    pub view: Vec<wsrep::ViewMember>,
    pub cluster_name: String,
    pub node_name: String,
    /// `wsrep_provider_options`, parsed.
    pub options: BTreeMap<String, String>,
    /// `@@wsrep_desync`.
    pub desync: bool,
    /// `@@wsrep_sst_method`.
    pub sst_method: String,
    /// `@@wsrep_provider`: the path of the Galera library.
    #[serde(default)]
    pub provider: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Connections {
    pub now: u32,
    pub limit: u32,
}

/// Settings that decide whether clients can connect and write. A variable that a server does not have counts as off.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Access {
    /// `@@skip_networking`: it listens on its socket only.
    pub skip_networking: bool,
    /// `@@bind_address`, if one was given.
    pub bind_address: Option<String>,
    /// `@@innodb_force_recovery`: from 4 on, InnoDB accepts no writes.
    pub innodb_force_recovery: u32,
    /// `@@innodb_read_only`.
    pub innodb_read_only: bool,
    /// `@@tx_read_only`: transactions are read-only by default.
    pub tx_read_only: bool,
    /// `@@require_secure_transport`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub require_secure_transport: bool,
}

impl Access {
    /// The setting that prevents connections from other pods, as `NAME: VALUE`.
    #[must_use]
    pub fn closed_by(&self) -> Option<String> {
        if self.skip_networking {
            return Some("skip_networking: ON".to_owned());
        }
        let address = self
            .bind_address
            .as_ref()
            .filter(|address| !address.is_empty())?;
        let is_local = |one: &str| one == "localhost" || one == "::1" || one.starts_with("127.");
        address
            .split(',')
            .all(|one| is_local(one.trim()))
            .then(|| format!("bind_address: {address}"))
    }

    /// The setting that prevents writes, as `NAME: VALUE`. `read_only` is handled elsewhere.
    #[must_use]
    pub fn unwritable_by(&self) -> Option<String> {
        let recovery = self.innodb_force_recovery;
        let settings = [
            (recovery >= 4, format!("innodb_force_recovery: {recovery}")),
            (self.innodb_read_only, "innodb_read_only: ON".to_owned()),
            (self.tx_read_only, "tx_read_only: ON".to_owned()),
        ];
        settings
            .into_iter()
            .find(|(holds, _)| *holds)
            .map(|(_, setting)| setting)
    }
}

impl Connections {
    /// How many more clients may connect. One connection belongs to this program, and ends with the check.
    #[must_use]
    pub const fn left(&self) -> u32 {
        self.limit.saturating_sub(self.now.saturating_sub(1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::testing::{healthy_replication, server_of};

    fn gtids(binlog_state: &str, slave_pos: &str, binlog_pos: &str) -> Gtids {
        let position = |text: &str| text.parse::<GtidList>().unwrap();
        Gtids {
            domain: 0,
            strict: true,
            binlog_pos: position(binlog_pos),
            slave_pos: position(slave_pos),
            current_pos: position(binlog_pos),
            binlog_state: binlog_state.parse().unwrap(),
        }
    }

    #[test]
    fn only_an_address_of_the_pod_itself_keeps_clients_away() {
        let closed = |address: &str| {
            Access {
                bind_address: Some(address.to_owned()),
                ..Access::default()
            }
            .closed_by()
            .is_some()
        };
        for (address, expected) in [
            ("127.0.0.1", true),
            ("localhost", true),
            ("::1,127.0.0.1", true),
            ("127.0.0.1, 10.0.0.7", false),
            ("*", false),
            ("::", false),
            ("0.0.0.0", false),
            ("", false),
        ] {
            assert_eq!(closed(address), expected, "{address}");
        }
    }

    /// Server 10 was the primary up to 1716, and server 11 up to 9000. The source is the primary now.
    #[test]
    fn transactions_from_before_the_log_of_a_rebuilt_primary_are_not_errant() {
        let mut replica = server_of(&mut healthy_replication(), 0).clone();
        let mut source = replica.clone();
        source.gtid = gtids("0-11-9000,0-12-9050", "0-11-9000", "0-12-9050");
        replica.gtid = gtids("0-10-1716,0-11-9000,0-12-9050", "0-12-9050", "0-12-9050");
        assert!(replica.needs_log_start(&source));
        for (id, strict, start, is_errant) in [
            (10, false, Some("0-11-5000"), false),
            (10, true, Some("0-11-1000"), true),
            (10, false, None, true),
            (10, true, None, false),
            (11, false, None, false),
        ] {
            (replica.server_id, replica.gtid.strict) = (id, strict);
            source.binlog.start =
                start.map(|gtid| Fact::Known(LogStart::after([gtid.parse().unwrap()])));
            assert_eq!(
                !replica.errant_against(&source).is_empty(),
                is_errant,
                "{id} {strict} {start:?}"
            );
        }
        (replica.server_id, source.binlog.start) = (
            10,
            LogStart::of_event("Gtid_list", "[0-11-5000]").map(Fact::Known),
        );
        assert_eq!(
            replica.errant_against(&source).len(),
            1,
            "logs that expire hide nothing"
        );
        replica.gtid = gtids("0-10-1716", "", "0-10-1716");
        assert_eq!(
            replica.errant_against(&source).len(),
            1,
            "an old primary that has not replicated since"
        );
    }

    #[test]
    fn errant_transactions_are_found_by_what_the_source_can_show() {
        let old_primary = gtids("0-12-3513", "", "0-12-3513");
        for (source, expected) in [
            // Promoted replica with its whole log.
            (
                gtids("0-12-3511,0-11-3514", "0-12-3511", "0-11-3514"),
                "0-12-3512..3513",
            ),
            // Rebuilt: an empty binary log.
            (gtids("", "0-12-3511", ""), "0-12-3512..3513"),
            (gtids("", "0-12-3600", ""), ""),
            // Rebuilt and promoted: what server 12 wrote is not in its log, its position is beyond it.
            (gtids("0-11-3600", "0-12-3599", "0-11-3600"), ""),
        ] {
            let errant: Vec<String> = old_primary
                .errant_against(&source)
                .iter()
                .map(ToString::to_string)
                .collect();
            assert_eq!(errant.join(","), expected, "{source:?}");
        }
    }
}
