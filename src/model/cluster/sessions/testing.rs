//! Sessions for tests. States and memory sizes are those that MariaDB 10.11 and 11.8 report.

use std::time::Duration;

use super::{LockedObject, MetadataLock, RowLockWait, ServerSessions, Session, Transaction};
use crate::cluster::snapshot::Snapshot;
use crate::fact::Fact;
use crate::testing::server_report_mut;

pub const METADATA_LOCK: &str = "Waiting for table metadata lock";
pub const BACKUP_LOCK: &str = "Waiting for backup lock";
pub const CERTIFICATION: &str = "Waiting for certification";
pub const SEMI_SYNC: &str = "Waiting for semi-sync ACK from slave";
pub const INSERT: &str = "insert into t(v) values(1)";

/// An idle session of the application. Earlier statements have lower query ids.
pub fn idle(id: u64, seconds: u64) -> Session {
    Session {
        id,
        user: "app".to_owned(),
        host: format!("10.88.1.15:{}", 40_000 + id),
        database: "s".to_owned(),
        command: "Sleep".to_owned(),
        time: Duration::from_secs(seconds),
        query_id: 1_000_000 - seconds * 100 + id,
        memory_bytes: 95_272,
        ..Session::default()
    }
}

pub fn running(id: u64, seconds: u64, state: &str, statement: &str) -> Session {
    Session {
        command: "Query".to_owned(),
        state: state.to_owned(),
        statement: Some(statement.to_owned()),
        ..idle(id, seconds)
    }
}

impl Session {
    pub fn holding_lock_tables(self) -> Self {
        let memory_bytes = 103_456;
        Self {
            memory_bytes,
            ..self
        }
    }

    pub fn of_local_root(self) -> Self {
        let (user, host) = ("root".to_owned(), "localhost".to_owned());
        Self { user, host, ..self }
    }

    pub fn of_applier(self) -> Self {
        Self {
            user: "system user".to_owned(),
            host: String::new(),
            command: "Sleep".to_owned(),
            ..self
        }
    }

    /// Adds a transaction with the session's id and time.
    pub fn in_transaction(mut self, rows_modified: u64) -> Self {
        self.transaction = Some(Transaction {
            id: self.id,
            age: self.time,
            rows_modified,
            rows_locked: rows_modified,
            ..Transaction::default()
        });
        self
    }
}

/// Sets the sessions of a member, and returns them.
pub fn set_sessions(
    snapshot: &mut Snapshot,
    ordinal: u32,
    sessions: impl Into<Vec<Session>>,
) -> &mut ServerSessions {
    let server = server_report_mut(snapshot, ordinal);
    server.sessions = Fact::Known(Box::new(ServerSessions {
        sessions: sessions.into(),
        ..ServerSessions::default()
    }));
    match &mut server.sessions {
        Fact::Known(sessions) => sessions,
        Fact::Unknown(_) => unreachable!(),
    }
}

impl ServerSessions {
    /// Adds a lock on `DATABASE.TABLE`, as the plugin `metadata_lock_info` lists it.
    pub fn add_table_lock(&mut self, session_id: u64, mode: &str, table: &str) -> &mut Self {
        let (database, table) = table.split_once('.').unwrap();
        self.has_all_metadata_locks = true;
        self.metadata_locks.push(MetadataLock {
            session_id,
            mode: format!("MDL_{mode}"),
            object: LockedObject::Table,
            database: database.to_owned(),
            table: table.to_owned(),
        });
        self
    }

    /// Adds a session that waits for a row of the transaction `blocking`.
    pub fn add_row_lock_wait(&mut self, id: u64, seconds: u64, blocking: u64) -> &mut Self {
        let mut session =
            running(id, seconds, "Updating", "update t set v=3 where id=1").in_transaction(0);
        session.transaction.as_mut().unwrap().lock_wait = Some(session.time);
        self.sessions.push(session);
        self.row_lock_waits.push(RowLockWait {
            waiting: id,
            blocking,
        });
        self
    }
}
