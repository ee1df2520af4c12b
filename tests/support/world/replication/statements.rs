//! Statements that change a server: whether it is writable, and its source.

use std::collections::BTreeSet;

use super::super::seeding::REPLICATION_PASSWORD;
use super::{GtidServer, ReplicaChannel, SimReplication, SqlError};

const SET_SLAVE_POS: &str = "SET GLOBAL gtid_slave_pos = ";

const SLAVE_RUNNING_ERROR: SqlError = (
    1198,
    "This operation cannot be performed as you have a running slave ''; run STOP SLAVE '' first",
);
const NOT_CONFIGURED_ERROR: SqlError = (
    1200,
    "The server is not configured as slave; fix in config file or with CHANGE MASTER TO",
);
const ACCESS_DENIED_ERROR: SqlError = (
    1045,
    "error connecting to master 'repl@db:3306': Access denied for user 'repl'@'10.0.0.11'",
);
const SOURCE_UNREACHABLE_ERROR: SqlError = (
    2003,
    "error connecting to master 'repl@db:3306': Can't connect to server",
);
const GTID_NOT_IN_BINLOG_ERROR: SqlError = (
    1236,
    "Got fatal error 1236 from master when reading data from binary log: the GTID is not in the master's binlog",
);
const OUT_OF_ORDER_ERROR: SqlError = (
    1950,
    "An attempt was made to binlog a GTID which would create an out-of-order sequence number with existing GTID",
);

impl SimReplication {
    /// Executes a statement that changes `read_only` or replication, or returns `None` for any
    /// other. `ordinal_of_host` resolves a host name.
    pub fn execute_admin_statement(
        &mut self,
        ordinal: u32,
        text: &str,
        ordinal_of_host: impl Fn(&str) -> Option<u32>,
    ) -> Option<Result<(), SqlError>> {
        let has_running_thread = self
            .server(ordinal)
            .channel
            .as_ref()
            .is_some_and(ReplicaChannel::has_running_thread);

        Some(match text {
            "SET GLOBAL read_only = ON" => {
                self.make_read_only(ordinal);
                Ok(())
            }
            "SET GLOBAL read_only = OFF" => {
                self.make_writable(ordinal);
                Ok(())
            }
            text if has_running_thread
                && (text == "RESET SLAVE ALL" || text.starts_with(SET_SLAVE_POS)) =>
            {
                Err(SLAVE_RUNNING_ERROR)
            }
            text if text.starts_with(SET_SLAVE_POS) && self.server(ordinal).is_write_locked => {
                panic!("`{text}` would wait for the write lock")
            }
            "SET GLOBAL gtid_slave_pos = @@GLOBAL.gtid_slave_pos" => {
                let server = self.server(ordinal);
                server.counter = server.newest_gtid().map_or(0, |(_, _, sequence)| sequence);
                Ok(())
            }
            "SET STATEMENT sql_log_bin = 0 FOR DELETE FROM mysql.gtid_slave_pos" => {
                self.server(ordinal).forgets_position = true;
                Ok(())
            }
            text if text.contains("RELEASE_LOCK('kubectl-mariadb write lock trigger')") => {
                let server = self.server(ordinal);
                server.is_write_locked = server.read_only;
                Ok(())
            }
            text if text.contains("IS_USED_LOCK('kubectl-mariadb write lock')") => {
                self.server(ordinal).is_write_locked = false;
                Ok(())
            }
            "RESET MASTER" => {
                self.reset_binary_log(ordinal);
                Ok(())
            }
            "FLUSH ENGINE LOGS" => {
                self.write(ordinal, 1);
                Ok(())
            }
            text if text.starts_with(SET_SLAVE_POS) => {
                let gtids = text[SET_SLAVE_POS.len()..].trim_matches('\'').split(',');
                let applied = gtids.filter_map(|gtid| {
                    let (domain, rest) = gtid.split_once('-')?;
                    let (id, sequence) = rest.split_once('-')?;
                    Some((
                        domain.parse().ok()?,
                        (id.parse().ok()?, sequence.parse().ok()?),
                    ))
                });
                self.server(ordinal).applied = applied.collect();
                self.server(ordinal).forgets_position = false;
                Ok(())
            }
            "RESET SLAVE ALL" => {
                self.server(ordinal).channel = None;
                Ok(())
            }
            "STOP SLAVE" => {
                if let Some(channel) = &mut self.server(ordinal).channel {
                    (
                        channel.io_state,
                        channel.is_sql_running,
                        channel.io_error,
                        channel.lag_seconds,
                    ) = ("No", false, None, None);
                }
                Ok(())
            }
            "STOP SLAVE IO_THREAD" => {
                if let Some(channel) = &mut self.server(ordinal).channel {
                    (channel.io_state, channel.io_error, channel.lag_seconds) = ("No", None, None);
                }
                Ok(())
            }
            "START SLAVE SQL_THREAD" => {
                assert!(
                    has_running_thread,
                    "with both threads stopped, the relay log is deleted"
                );
                self.start_sql_thread(ordinal);
                Ok(())
            }
            text if text.contains("kubectl_mariadb_replica")
                || text.starts_with("SET SESSION sql_log_off") =>
            {
                Ok(())
            }
            "START SLAVE" => self.start_slave(ordinal),
            text if text.starts_with("SET GLOBAL rpl_semi_sync_master_timeout = ") => {
                self.server(ordinal).semi_sync_timeout_ms =
                    text.rsplit(' ').next().and_then(|value| value.parse().ok());
                Ok(())
            }
            text => {
                let change = text.strip_prefix("CHANGE MASTER TO ")?;
                if has_running_thread {
                    return Some(Err(SLAVE_RUNNING_ERROR));
                }
                self.change_master(ordinal, change, ordinal_of_host);
                Ok(())
            }
        })
    }

    /// Answers a query about a position or a thread with one row of column names and values.
    /// Returns `None` for any other query.
    pub fn query_row(&self, ordinal: u32, text: &str) -> Option<Vec<(&'static str, String)>> {
        if text == "SHOW SLAVE STATUS" {
            return self.slave_status_row(ordinal, |source| source.to_string());
        }
        if text == "SHOW BINARY LOGS" {
            return Some(vec![("Log_name", "binlog.000001".to_owned())]);
        }
        if text.starts_with("SHOW BINLOG EVENTS") {
            let server = &self.servers[&ordinal];
            let (kind, (id, sequence)) = match server.first_logged {
                _ if self.logs_replica_updates => ("Gtid", (100, 1)),
                Some(first) => ("Gtid", first),
                None => ("Format_desc", (0, 0)),
            };
            return Some(vec![
                ("Event_type", kind.to_owned()),
                ("Info", format!("BEGIN GTID 0-{id}-{sequence}")),
            ]);
        }
        Some(
            self.query_values(ordinal, text)?
                .into_iter()
                .map(|value| ("value", value))
                .collect(),
        )
    }

    fn query_values(&self, ordinal: u32, text: &str) -> Option<Vec<String>> {
        let variables = self.variables(ordinal);
        if text == "SELECT @@GLOBAL.gtid_binlog_pos, @@GLOBAL.gtid_slave_pos" {
            return Some(vec![
                variables["gtid_binlog_pos"].clone(),
                variables["gtid_slave_pos"].clone(),
            ]);
        }
        if text == "SELECT IS_FREE_LOCK('kubectl-mariadb write lock')" {
            let is_free = !self.servers[&ordinal].is_write_locked;
            return Some(vec![u8::from(is_free).to_string()]);
        }
        if text.starts_with("SELECT @@strict_password_validation") {
            return Some(vec!["0".to_owned()]);
        }
        if text.starts_with("SELECT @@port, @@have_ssl") {
            return Some(vec!["3306".to_owned(), "0".to_owned(), "NULL".to_owned()]);
        }
        if text.contains("VARIABLE_NAME = 'SLAVE_RUNNING'") {
            let channel = self.servers[&ordinal].channel.as_ref();
            let is_running =
                channel.is_some_and(|channel| channel.io_state == "Yes" && channel.is_sql_running);
            return Some(vec![if is_running { "ON" } else { "OFF" }.to_owned()]);
        }

        let (position, _) = text
            .strip_prefix("SELECT MASTER_GTID_WAIT('")?
            .split_once('\'')?;
        let sequence = |position: &str| {
            position
                .rsplit('-')
                .next()
                .and_then(|number| number.parse::<u64>().ok())
                .unwrap_or(0)
        };
        let applied = self.servers[&ordinal]
            .applied
            .get(&0)
            .map_or(0, |(_, sequence)| *sequence);
        // The timeout is not waited for here.
        Some(vec![
            if applied >= sequence(position) {
                "0"
            } else {
                "-1"
            }
            .to_owned(),
        ])
    }

    fn make_read_only(&mut self, ordinal: u32) {
        if let Some(behind) = self.lagging_replica.take() {
            self.stop_sql_thread(behind.ordinal);
            let channel = self.server(behind.ordinal).channel.as_mut();
            if let (Some(channel), Some((code, text))) = (channel, behind.error) {
                channel.stop_applying(code, text);
            }
            self.write(ordinal, 3);
        }
        self.server(ordinal).read_only = true;
    }

    fn make_writable(&mut self, ordinal: u32) {
        self.server(ordinal).read_only = false;
        self.server(ordinal).is_write_locked = false;
        let writable = self
            .servers
            .values()
            .filter(|server| server.is_running && !server.read_only)
            .count();
        self.max_writable_at_once = self.max_writable_at_once.max(writable);
    }

    fn change_master(
        &mut self,
        ordinal: u32,
        change: &str,
        ordinal_of_host: impl Fn(&str) -> Option<u32>,
    ) {
        let option = |name: &str| {
            let mut options = change.split(',');
            let value =
                options.find_map(|option| option.trim().strip_prefix(name)?.strip_prefix('='))?;
            Some(value.trim_matches('\'').to_owned())
        };
        assert_eq!(
            option("MASTER_USE_GTID").as_deref(),
            Some("slave_pos"),
            "every channel here replicates by GTID"
        );

        let before = self.server(ordinal).channel.clone();
        let host = option("MASTER_HOST").expect("a replication source");
        let source = ordinal_of_host(&host).expect("the name of a pod of this world");
        // Omitted options keep their values; a server that had no source has no account.
        let is_login_refused = match (option("MASTER_USER"), option("MASTER_PASSWORD")) {
            (None, None) => before.as_ref().is_none_or(|before| before.is_login_refused),
            (user, password) => {
                user.as_deref() != Some("repl") || password.as_deref() != Some(REPLICATION_PASSWORD)
            }
        };
        // The error that stopped the SQL thread persists.
        let sql_error = before.and_then(|before| before.sql_error);

        let channel = ReplicaChannel {
            io_state: "No",
            is_sql_running: false,
            lag_seconds: None,
            is_login_refused,
            sql_error,
            ..ReplicaChannel::from_source(source)
        };
        self.server(ordinal).channel = Some(ReplicaChannel {
            host: Some(host),
            ..channel
        });
    }

    fn start_slave(&mut self, ordinal: u32) -> Result<(), SqlError> {
        let server = &self.servers[&ordinal];
        let Some(channel) = server.channel.clone() else {
            return Err(NOT_CONFIGURED_ERROR);
        };
        if channel.io_state == "Yes" && channel.is_sql_running {
            return Ok(());
        }

        let source = &self.servers[&channel.source];
        let sequence = |server: &GtidServer| {
            server
                .last_logged_gtid()
                .map_or(0, |(_, _, sequence)| sequence)
        };
        let own_sequence = sequence(server);
        let source_sequence = sequence(source).max(source.counter).max(
            (source
                .applied
                .get(&0)
                .filter(|_| !self.logs_replica_updates))
            .map_or(0, |(_, sequence)| *sequence),
        );
        let applied_sequence = server.applied.get(&0).map_or(0, |(_, sequence)| *sequence);
        let connected = ReplicaChannel {
            io_state: "Yes",
            is_sql_running: true,
            io_error: None,
            ..channel
        };
        let with_io_error = |error, io_state| ReplicaChannel {
            io_state,
            io_error: Some(error),
            lag_seconds: None,
            ..connected.clone()
        };

        let channel = if connected.is_login_refused {
            with_io_error(ACCESS_DENIED_ERROR, "Connecting")
        } else if !source.is_running {
            with_io_error(SOURCE_UNREACHABLE_ERROR, "Connecting")
        } else if applied_sequence > source_sequence {
            with_io_error(GTID_NOT_IN_BINLOG_ERROR, "No")
        } else if applied_sequence < own_sequence && applied_sequence < source_sequence {
            // It would apply its own transactions again.
            ReplicaChannel {
                is_sql_running: false,
                sql_error: Some(OUT_OF_ORDER_ERROR),
                ..connected
            }
        } else if connected.sql_error.is_some() {
            ReplicaChannel {
                is_sql_running: false,
                ..connected
            }
        } else {
            self.server(ordinal).channel = Some(connected);
            self.start_sql_thread(ordinal);
            self.propagate_to_replicas(ordinal);
            return Ok(());
        };
        self.server(ordinal).channel = Some(channel);
        Ok(())
    }

    /// Passes this server's transactions on to the servers that replicate from it.
    fn propagate_to_replicas(&mut self, ordinal: u32) {
        let mut reached = BTreeSet::from([ordinal]);
        while let Some(next) = self.find_new_replica(&reached) {
            reached.insert(next);
            self.start_sql_thread(next);
        }
    }
}
