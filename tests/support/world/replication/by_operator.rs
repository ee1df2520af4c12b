//! What mariadb-operator 26.6.0 does to the servers of a replication cluster.

use super::SimReplication;

impl SimReplication {
    /// Turns `log_slave_updates` off, as the operator's configuration has it.
    pub fn log_only_own_transactions(&mut self) {
        self.logs_replica_updates = false;
        for server in self.servers.values_mut().filter(|it| it.channel.is_some()) {
            server.counter = server.newest_gtid().map_or(0, |(_, _, sequence)| sequence);
            (server.binlog, server.first_logged) = Default::default();
        }
    }

    /// `RESET MASTER`. The server counts from 1 again, until it has applied another transaction.
    pub fn reset_binary_log(&mut self, ordinal: u32) {
        let server = self.server(ordinal);
        (server.binlog, server.first_logged, server.counter) = Default::default();
    }

    /// Makes a server that has started without a source a replica. Returns whether its source finds
    /// the position that is left after `RESET MASTER`.
    pub fn attach_by_operator(&mut self, ordinal: u32, primary: u32) -> bool {
        self.reset_binary_log(ordinal);
        self.set_source(ordinal, primary);
        let server = self.server(ordinal);
        if std::mem::take(&mut server.forgets_position) {
            server.applied.clear();
        }
        let position = server.applied.get(&0).map(|(_, sequence)| *sequence);
        let first = self.servers[&primary].first_logged.map(|(_, first)| first);
        position.is_none_or(|position| Some(position + 1) >= first)
    }

    /// The operator's own switchover. With an archive, it deletes no binary log.
    ///
    /// # Errors
    /// The message with which it stops for good.
    pub fn switch_by_operator(
        &mut self,
        from: u32,
        to: u32,
        has_archive: bool,
    ) -> Result<(), String> {
        self.server(from).read_only = true;
        let new = self.server(to);
        new.channel = None;
        // Otherwise error 1948 silently ends the promotion.
        if new.binlog.is_empty() {
            new.applied.clear();
            new.read_only = false;
            // The statements for the replication account write no row.
            let rows = new.rows.clone();
            self.write(to, 2);
            self.server(to).rows = rows;
        }

        let (domain, id, sequence) = self.servers[&to].last_logged_gtid().expect("a binary log");
        let mut others: Vec<u32> = self.servers.keys().copied().collect();
        others.retain(|ordinal| ![from, to].contains(ordinal));
        for ordinal in others.into_iter().chain([from]) {
            if !has_archive {
                self.reset_binary_log(ordinal);
            }
            if self.servers[&ordinal].last_logged_gtid().map(|it| it.2) > Some(sequence) {
                return Err(format!(
                    "Error 1947 (HY000): Specified GTID {domain}-{id}-{sequence} conflicts with \
                     the binary log which contains a more recent GTID"
                ));
            }
            self.server(ordinal).applied = [(domain, (id, sequence))].into();
            self.set_source(ordinal, to);
        }
        Ok(())
    }
}
