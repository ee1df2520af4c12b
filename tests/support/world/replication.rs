//! A model of GTID replication's positions and threads. A single server is a primary without
//! replicas.

use std::collections::{BTreeMap, BTreeSet};

mod by_operator;
mod statements;

/// A server error: its code and message.
pub type SqlError = (u32, &'static str);

/// Servers by StatefulSet ordinal.
pub struct SimReplication {
    servers: BTreeMap<u32, GtidServer>,
    /// A replica that falls behind, once, while the primary becomes read-only.
    pub lagging_replica: Option<LaggingReplica>,
    /// The highest number of servers that were writable at once.
    pub max_writable_at_once: usize,
    /// `log_slave_updates`
    logs_replica_updates: bool,
}

/// A replica that stops applying before its primary's last transactions.
pub struct LaggingReplica {
    pub ordinal: u32,
    /// The error that stops it; `None` if its thread was stopped by hand.
    pub error: Option<SqlError>,
}

pub struct GtidServer {
    pub server_id: u32,
    pub is_running: bool,
    pub read_only: bool,
    /// A session of the plugin holds the global read lock.
    pub is_write_locked: bool,
    pub channel: Option<ReplicaChannel>,
    /// `rpl_semi_sync_master_timeout`, or `None` if the server has no such variable.
    pub semi_sync_timeout_ms: Option<u64>,
    /// Last sequence of each (domain, server id) in the binary log.
    binlog: BTreeMap<(u32, u32), u64>,
    /// The last transaction applied from a source, by domain: server ID and sequence.
    applied: BTreeMap<u32, (u32, u64)>,
    /// The first transaction in a binary log that was emptied: server ID and sequence.
    first_logged: Option<(u32, u64)>,
    /// `mysql.gtid_slave_pos` was emptied: `applied` is lost at the next start.
    pub forgets_position: bool,
    /// The sequence after which the server numbers its own transactions, if its log has no higher one.
    counter: u64,
    /// The rows on its volume, by server id and sequence of the transaction that wrote each.
    rows: BTreeSet<(u32, u64)>,
}

/// The source of a replica, and the state of its threads.
#[derive(Clone)]
pub struct ReplicaChannel {
    pub source: u32,
    /// The host name by which the replica knows its source; `None`: the name of the pod.
    pub host: Option<String>,
    /// The replica has no account, or a wrong password.
    pub is_login_refused: bool,
    pub io_state: &'static str,
    /// Empty until the source has sent anything.
    pub source_log_file: &'static str,
    pub is_sql_running: bool,
    pub io_error: Option<(u32, &'static str)>,
    pub sql_error: Option<(u32, &'static str)>,
    /// `Seconds_Behind_Master`; `None` (NULL) when a thread is not running.
    pub lag_seconds: Option<u64>,
}

impl ReplicaChannel {
    fn from_source(source: u32) -> Self {
        Self {
            source,
            host: None,
            is_login_refused: false,
            io_state: "Yes",
            source_log_file: "binlog.000001",
            is_sql_running: true,
            io_error: None,
            sql_error: None,
            lag_seconds: Some(0),
        }
    }

    /// Whether the I/O thread or the SQL thread is running.
    fn has_running_thread(&self) -> bool {
        self.io_state != "No" || self.is_sql_running
    }

    /// Stops the SQL thread with this error.
    pub fn stop_applying(&mut self, code: u32, text: &'static str) {
        self.is_sql_running = false;
        self.sql_error = Some((code, text));
        self.lag_seconds = None;
    }
}

impl GtidServer {
    /// Domain, server id and sequence of the last transaction in the binary log.
    fn last_logged_gtid(&self) -> Option<(u32, u32, u64)> {
        self.binlog
            .iter()
            .max_by_key(|(_, sequence)| **sequence)
            .map(|((domain, id), sequence)| (*domain, *id, *sequence))
    }

    /// The last transaction that the server has logged or applied.
    fn newest_gtid(&self) -> Option<(u32, u32, u64)> {
        let applied =
            (self.applied.iter()).map(|(domain, (id, sequence))| (*domain, *id, *sequence));
        (applied.chain(self.last_logged_gtid())).max_by_key(|(_, _, sequence)| *sequence)
    }
}

pub const fn default_server_id(ordinal: u32) -> u32 {
    100 + ordinal
}

impl SimReplication {
    /// Servers of which the first is the primary and the others replicate from it.
    pub fn healthy(ordinals: impl IntoIterator<Item = u32>) -> Self {
        let ordinals: Vec<u32> = ordinals.into_iter().collect();
        let first = ordinals.first().copied();
        Self::with_primary(first, ordinals)
    }

    /// Servers that all replicate from `primary`.
    pub fn with_primary(primary: Option<u32>, ordinals: Vec<u32>) -> Self {
        let servers = ordinals.into_iter().map(|ordinal| {
            let channel = primary
                .filter(|source| *source != ordinal)
                .map(ReplicaChannel::from_source);
            let server = GtidServer {
                server_id: default_server_id(ordinal),
                is_running: true,
                read_only: channel.is_some(),
                is_write_locked: false,
                channel,
                semi_sync_timeout_ms: None,
                binlog: BTreeMap::new(),
                applied: BTreeMap::new(),
                first_logged: None,
                forgets_position: false,
                counter: 0,
                rows: BTreeSet::new(),
            };
            (ordinal, server)
        });
        let servers = servers.collect();

        let mut replication = Self {
            servers,
            lagging_replica: None,
            max_writable_at_once: 0,
            logs_replica_updates: true,
        };
        if let Some(primary) = primary {
            replication.write(primary, 7);
        }
        replication
    }

    pub fn server(&mut self, ordinal: u32) -> &mut GtidServer {
        self.servers
            .get_mut(&ordinal)
            .expect("a server of this cluster")
    }

    pub fn has_no_writable_server(&self) -> bool {
        self.servers
            .values()
            .all(|server| server.read_only || !server.is_running)
    }

    pub fn server_id_of(&self, ordinal: u32) -> u32 {
        self.servers[&ordinal].server_id
    }

    pub fn has_server(&self, ordinal: u32) -> bool {
        self.servers.contains_key(&ordinal)
    }

    pub fn is_running(&self, ordinal: u32) -> bool {
        self.servers
            .get(&ordinal)
            .is_some_and(|server| server.is_running)
    }

    pub fn is_write_locked(&self, ordinal: u32) -> bool {
        self.servers[&ordinal].is_write_locked
    }

    /// Whether the server has a replication source.
    pub fn has_source(&self, ordinal: u32) -> bool {
        self.servers[&ordinal].channel.is_some()
    }

    /// Gives a server a new volume, on which the start script creates an empty database.
    pub fn wipe_volume(&mut self, ordinal: u32) {
        let server = self.server(ordinal);
        (server.is_running, server.read_only, server.channel) = (false, true, None);
        server.binlog.clear();
        server.applied.clear();
        server.counter = 0;
        server.rows.clear();
    }

    /// Creates a server on a copy of the donor's data, with an empty binary log.
    pub fn clone_from_donor(&mut self, donor: u32, ordinal: u32) {
        // A copy of a primary replicates from where the copy ends, with the account that the
        // replica had.
        let previous_channel = self
            .servers
            .get(&ordinal)
            .and_then(|server| server.channel.clone())
            .map(|previous| ReplicaChannel {
                host: previous.host,
                is_login_refused: previous.is_login_refused,
                ..ReplicaChannel::from_source(previous.source)
            });

        let donor = &self.servers[&donor];
        let newest = donor.last_logged_gtid().filter(|_| donor.channel.is_none());
        let server = GtidServer {
            server_id: default_server_id(ordinal),
            is_running: false,
            read_only: true,
            is_write_locked: false,
            channel: donor.channel.clone().or(previous_channel),
            semi_sync_timeout_ms: donor.semi_sync_timeout_ms,
            first_logged: None,
            forgets_position: false,
            counter: 0,
            rows: donor.rows.clone(),
            binlog: BTreeMap::new(),
            applied: newest.map_or_else(
                || donor.applied.clone(),
                |(domain, id, sequence)| [(domain, (id, sequence))].into(),
            ),
        };
        self.servers.insert(ordinal, server);
    }

    /// Creates a stopped server on a full copy of the donor's data, binary log included, replacing
    /// whatever was there.
    pub fn restore_from_donor(&mut self, ordinal: u32, donor: u32) {
        let GtidServer {
            binlog,
            applied,
            semi_sync_timeout_ms,
            ..
        } = &self.servers[&donor];
        let binlog = binlog.clone();
        let applied = applied.clone();
        let semi_sync_timeout_ms = *semi_sync_timeout_ms;
        let server_id = default_server_id(ordinal);
        let copy = GtidServer {
            is_running: false,
            server_id,
            read_only: false,
            is_write_locked: false,
            channel: None,
            semi_sync_timeout_ms,
            binlog,
            applied,
            first_logged: None,
            forgets_position: false,
            counter: 0,
            rows: self.servers[&donor].rows.clone(),
        };
        self.servers.insert(ordinal, copy);
    }

    pub fn set_source(&mut self, ordinal: u32, source: u32) {
        self.server(ordinal).channel = Some(ReplicaChannel::from_source(source));
    }

    /// `STOP SLAVE SQL_THREAD`: events still arrive and are not applied.
    pub fn stop_sql_thread(&mut self, ordinal: u32) {
        let channel = self.server(ordinal).channel.as_mut().expect("a replica");
        channel.is_sql_running = false;
        channel.lag_seconds = None;
    }

    /// `START SLAVE SQL_THREAD`: what has arrived is applied.
    pub fn start_sql_thread(&mut self, ordinal: u32) {
        let ReplicaChannel { source, host, .. } =
            self.servers[&ordinal].channel.clone().expect("a replica");
        let binlog = self.servers[&source].binlog.clone();
        let newest = self.servers[&source].last_logged_gtid();
        let rows = self.servers[&source].rows.clone();

        let logs_updates = self.logs_replica_updates;
        let replica = self.server(ordinal);
        replica.rows.extend(rows);
        for (writer, sequence) in binlog.into_iter().filter(|_| logs_updates) {
            let own = replica.binlog.entry(writer).or_default();
            *own = sequence.max(*own);
        }

        if let Some((domain, id, sequence)) = newest {
            let is_new = (replica.applied.get(&domain)).is_none_or(|(_, last)| *last < sequence);
            if is_new && !logs_updates {
                replica.counter = sequence;
            }
            if is_new || logs_updates {
                replica.applied.insert(domain, (id, sequence));
            }
        }
        replica.channel = Some(ReplicaChannel {
            host,
            ..ReplicaChannel::from_source(source)
        });
    }

    /// Applies what was written while a server was down, if its threads are running.
    pub fn catch_up(&mut self, ordinal: u32) {
        let channel = self.servers[&ordinal].channel.as_ref();
        if channel.is_some_and(|channel| {
            channel.io_state == "Yes" && channel.is_sql_running && channel.sql_error.is_none()
        }) {
            self.start_sql_thread(ordinal);
        }
    }

    /// Commits transactions on one server and replicates them to all its replicas that have both
    /// threads running.
    pub fn write(&mut self, ordinal: u32, transactions: u64) {
        let last = self.servers[&ordinal]
            .binlog
            .iter()
            .filter(|((domain, _), _)| *domain == 0)
            .map(|(_, sequence)| *sequence)
            .max();
        let last = last.unwrap_or(0).max(self.servers[&ordinal].counter);
        let sequence = last + transactions;
        let id = default_server_id(ordinal);
        if self.servers[&ordinal].binlog.is_empty() {
            self.server(ordinal).first_logged = Some((id, last + 1));
        }

        let mut reached = BTreeSet::from([ordinal]);
        while let Some(next) = self.find_new_replica(&reached) {
            reached.insert(next);
            self.server(next).applied.insert(0, (id, sequence));
        }

        for server in reached {
            if server == ordinal || self.logs_replica_updates {
                self.server(server).binlog.insert((0, id), sequence);
            } else {
                self.server(server).counter = sequence;
            }
            let rows = (0..transactions).map(|offset| (id, sequence - offset));
            self.server(server).rows.extend(rows);
        }
    }

    /// The rows on the volume of a server, by server id and sequence. Each transaction writes one.
    pub fn rows(&self, ordinal: u32) -> &BTreeSet<(u32, u64)> {
        &self.servers[&ordinal].rows
    }

    fn find_new_replica(&self, sources: &BTreeSet<u32>) -> Option<u32> {
        let is_replicating = |server: &GtidServer| {
            server.is_running
                && server.channel.as_ref().is_some_and(|channel| {
                    channel.io_state == "Yes"
                        && channel.is_sql_running
                        && sources.contains(&channel.source)
                })
        };
        self.servers
            .iter()
            .find(|(ordinal, server)| !sources.contains(ordinal) && is_replicating(server))
            .map(|(ordinal, _)| *ordinal)
    }

    /// The server's GTID variables (`gtid_binlog_pos`, `gtid_binlog_state`, `gtid_slave_pos`,
    /// `gtid_current_pos`), `read_only` and semi-sync timeout.
    pub fn variables(&self, ordinal: u32) -> BTreeMap<String, String> {
        let server = &self.servers[&ordinal];
        let gtid = |(domain, id, sequence): (u32, u32, u64)| format!("{domain}-{id}-{sequence}");
        let state: Vec<String> = server
            .binlog
            .iter()
            .map(|((domain, id), sequence)| gtid((*domain, *id, *sequence)))
            .collect();
        let position = server.last_logged_gtid().map_or_else(String::new, gtid);
        let applied: Vec<String> = server
            .applied
            .iter()
            .map(|(domain, (id, sequence))| gtid((*domain, *id, *sequence)))
            .collect();
        let current = if self.logs_replica_updates {
            position.clone()
        } else {
            server.newest_gtid().map_or_else(String::new, gtid)
        };
        let on_or_off = |is_on| if is_on { "ON" } else { "OFF" }.to_owned();

        [
            ("gtid_binlog_pos", position),
            ("gtid_binlog_state", state.join(",")),
            ("gtid_slave_pos", applied.join(",")),
            ("gtid_current_pos", current),
            ("read_only", on_or_off(server.read_only)),
            ("log_slave_updates", on_or_off(self.logs_replica_updates)),
        ]
        .into_iter()
        .chain(
            server
                .semi_sync_timeout_ms
                .map(|timeout| ("rpl_semi_sync_master_timeout", timeout.to_string())),
        )
        .map(|(name, value)| (name.to_owned(), value))
        .collect()
    }

    /// The number of replicas that are connected to this server.
    pub fn connected_replica_count(&self, ordinal: u32) -> usize {
        let is_connected = |server: &&GtidServer| {
            server.is_running
                && server
                    .channel
                    .as_ref()
                    .is_some_and(|channel| channel.source == ordinal && channel.io_state == "Yes")
        };
        self.servers.values().filter(is_connected).count()
    }

    /// The row of `SHOW ALL SLAVES STATUS`, if the server follows another: column names and values.
    pub fn slave_status_row(
        &self,
        ordinal: u32,
        host: impl Fn(u32) -> String,
    ) -> Option<Vec<(&'static str, String)>> {
        let server = &self.servers[&ordinal];
        let channel = server.channel.as_ref()?;
        let null = || "NULL".to_owned();
        let error = |error: Option<(u32, &str)>| {
            error.map_or((0, String::new()), |(code, text)| (code, text.to_owned()))
        };
        let (io_code, io_text) = error(channel.io_error);
        let (sql_code, sql_text) = error(channel.sql_error);

        // What was received stays until it is applied.
        let position_owner = if channel.io_state == "Yes" || !channel.is_sql_running {
            channel.source
        } else {
            ordinal
        };
        let io_position = self.variables(position_owner)["gtid_current_pos"].clone();

        Some(vec![
            ("Connection_name", String::new()),
            (
                "Master_Host",
                channel.host.clone().unwrap_or_else(|| host(channel.source)),
            ),
            ("Master_Port", "3306".to_owned()),
            ("Master_Log_File", channel.source_log_file.to_owned()),
            ("Slave_IO_Running", channel.io_state.to_owned()),
            (
                "Slave_SQL_Running",
                if channel.is_sql_running { "Yes" } else { "No" }.to_owned(),
            ),
            (
                "Seconds_Behind_Master",
                channel.lag_seconds.map_or_else(null, |lag| lag.to_string()),
            ),
            ("Last_IO_Errno", io_code.to_string()),
            ("Last_IO_Error", io_text),
            ("Last_SQL_Errno", sql_code.to_string()),
            ("Last_SQL_Error", sql_text),
            (
                "Master_Server_Id",
                default_server_id(channel.source).to_string(),
            ),
            ("Using_Gtid", "Slave_Pos".to_owned()),
            ("Gtid_IO_Pos", io_position),
            ("SQL_Delay", "0".to_owned()),
        ])
    }
}
