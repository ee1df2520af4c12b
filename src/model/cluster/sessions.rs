//! The sessions of a server, and which of them waits for which. `status`, `top` and `kill` share
//! this model.

pub mod clients;
mod holders;
mod proof;
pub mod rates;
pub mod statement;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
mod tests;
pub mod waits;

use std::time::Duration;

use sql::statement::values::without_values;

use super::server::Server;
use super::snapshot::Snapshot;
use crate::fact::{Fact, Why};
use crate::names::Ordinal;
use crate::volumes::disk::TransferSide;

use self::rates::Counters;
use self::statement::StatementKind;

/// The most sessions that are read from one server.
pub const MAX_SESSIONS: usize = 10_000;

/// How long a statement must have been running before a check reads the sessions of its server.
pub const SLOW_STATEMENT_TIME: Duration = Duration::from_secs(2);

/// The named lock by which a snapshot backup of this program marks its session.
pub const BACKUP_LOCK_NAME: &str = "kubectl-mariadb backup";
/// The user lock of the session that stops all writes on a primary while it loses its role.
pub const WRITE_LOCK_NAME: &str = "kubectl-mariadb write lock";

/// When a check reads the sessions of a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SessionScope {
    /// Only while a statement has been running for [`SLOW_STATEMENT_TIME`].
    IfSlow,
    /// Always, together with the counters for rates.
    Always,
    /// The same, and the counters are read again after a pause, so one check gives rates.
    WithRates,
}

impl SessionScope {
    /// How long a check waits between two readings of a counter.
    #[must_use]
    pub const fn pause(self) -> Duration {
        match self {
            Self::WithRates => rates::MIN_RATE_INTERVAL,
            Self::IfSlow | Self::Always => Duration::ZERO,
        }
    }
}

/// The sessions of one server and their locks, at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ServerSessions {
    /// The sessions without the one that read them. With [`SessionScope::IfSlow`], the list is
    /// empty unless a statement is slow.
    pub sessions: Vec<Session>,
    /// The transactions without a listed session, such as prepared XA transactions.
    pub detached_transactions: Vec<Transaction>,
    pub row_lock_waits: Vec<RowLockWait>,
    /// The granted metadata locks. With its default settings, a server lists none.
    pub metadata_locks: Vec<MetadataLock>,
    /// Whether a session without a listed lock certainly has none.
    pub has_all_metadata_locks: bool,
    /// The name of a backup program that runs in the server's container.
    pub backup_program: Option<String>,
    /// The counters before and after the sessions were read.
    pub counters: Option<[Counters; 2]>,
}

/// A row of `information_schema.PROCESSLIST`, with its InnoDB transaction.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Session {
    pub id: u64,
    pub user: String,
    /// `localhost`, or the client's host and port.
    pub host: String,
    /// The default database; empty if there is none.
    pub database: String,
    pub command: String,
    pub state: String,
    /// For how long the statement has been running, or the session has been idle.
    pub time: Duration,
    /// The server's number of the running statement, or else of the last one.
    pub query_id: u64,
    /// The beginning of the running statement, with `…` if it is cut. It contains values and
    /// passwords, so only [`Self::statement_without_values`] is shown.
    pub statement: Option<String>,
    pub memory_bytes: u64,
    /// Whether the session holds the lock [`BACKUP_LOCK_NAME`].
    pub has_backup_lock: bool,
    pub transaction: Option<Transaction>,
}

/// A row of `information_schema.INNODB_TRX`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Transaction {
    /// 0 until the transaction writes.
    pub id: u64,
    pub age: Duration,
    /// For how long it has been waiting for a row lock, in whole seconds.
    pub lock_wait: Option<Duration>,
    /// The number of changes that a rollback has to undo.
    pub rows_modified: u64,
    pub rows_locked: u64,
    pub tables_in_use: u64,
}

/// A row of `information_schema.INNODB_LOCK_WAITS`: the ids of two transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RowLockWait {
    pub waiting: u64,
    pub blocking: u64,
}

/// A granted metadata lock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MetadataLock {
    pub session_id: u64,
    /// The mode, such as `MDL_SHARED_READ`.
    pub mode: String,
    pub object: LockedObject,
    pub database: String,
    /// The name of the table or other object in the database.
    pub table: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LockedObject {
    Server,
    Database,
    Table,
    StoredProgram,
    /// The argument of `GET_LOCK`.
    Name,
}

/// On whose behalf a session runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SessionKind {
    Client,
    /// A thread of a replica, or the connection that sends the binary log to one.
    Replication,
    /// A Galera applier or another thread of the server itself.
    Internal,
}

impl Session {
    #[must_use]
    pub fn kind(&self) -> SessionKind {
        if self.command.starts_with("Slave_") || self.command.starts_with("Binlog Dump") {
            SessionKind::Replication
        } else if self.user == "system user" || self.command == "Daemon" {
            SessionKind::Internal
        } else {
            SessionKind::Client
        }
    }

    #[must_use]
    pub fn is_client(&self) -> bool {
        self.kind() == SessionKind::Client
    }

    /// Whether the session runs no statement. An applier's command is `Sleep` even while it works.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.command == "Sleep" && self.statement.is_none()
    }

    #[must_use]
    pub fn is_idle_in_transaction(&self) -> bool {
        self.is_client() && self.is_idle() && self.transaction.is_some()
    }

    /// Whether the session was killed, and has not ended yet.
    #[must_use]
    pub fn is_killed(&self) -> bool {
        self.command == "Killed"
    }

    #[must_use]
    pub(crate) fn statement_kind(&self) -> Option<StatementKind> {
        self.statement.as_deref().map(StatementKind::of)
    }

    #[must_use]
    pub fn statement_without_values(&self) -> Option<String> {
        self.statement.as_deref().map(without_values)
    }

    /// The client's host without the port.
    #[must_use]
    pub fn address(&self) -> &str {
        let host = self.host.rsplit_once(':').map_or(&*self.host, |it| it.0);
        host.trim_matches(['[', ']']).trim_start_matches("::ffff:")
    }

    /// Whether the client runs in the server's own pod.
    #[must_use]
    pub fn is_local(&self) -> bool {
        matches!(self.address(), "localhost" | "127.0.0.1" | "::1")
    }

    #[must_use]
    pub fn rows_to_roll_back(&self) -> u64 {
        self.transaction.as_ref().map_or(0, |it| it.rows_modified)
    }
}

/// The value of [`Server::sessions`] in a stored snapshot, which contains no statements.
#[must_use]
pub const fn unread_sessions() -> Fact<Box<ServerSessions>> {
    Fact::Unknown(Why::NotRequested)
}

/// A member whose sessions were read.
#[derive(Clone, Debug)]
pub struct MemberSessions<'a> {
    pub ordinal: Ordinal,
    pub pod: String,
    pub server: &'a Server,
    pub list: &'a ServerSessions,
    pub is_sst_donor: bool,
}

impl<'a> MemberSessions<'a> {
    /// Returns the sessions of one member, or why they are unknown.
    pub fn of(snapshot: &'a Snapshot, ordinal: Ordinal) -> Result<Self, &'a Why> {
        let member = snapshot.members.get(&ordinal).ok_or(&Why::NotRequested)?;
        let server = member.server.as_result()?;
        let files = member.data_dir.known();
        let sst = files.and_then(|files| files.sst_process.as_ref());

        Ok(Self {
            ordinal,
            pod: snapshot.pod_name(ordinal),
            server,
            list: server.sessions.as_result()?,
            is_sst_donor: sst.is_some_and(|sst| sst.side == TransferSide::Donor),
        })
    }

    /// All members whose sessions are known.
    pub fn all(snapshot: &'a Snapshot) -> impl Iterator<Item = Self> {
        let ordinals = snapshot.members.keys();
        ordinals.filter_map(|ordinal| Self::of(snapshot, *ordinal).ok())
    }

    /// The members whose container runs, but whose sessions could not be read, by pod name.
    #[must_use]
    pub fn unread(snapshot: &'a Snapshot) -> Vec<(String, &'a Why)> {
        let unread = |ordinal: &Ordinal| match Self::of(snapshot, *ordinal) {
            Ok(_) | Err(Why::NotRunning(_)) => None,
            Err(why) => Some((snapshot.pod_name(*ordinal), why)),
        };
        snapshot.members.keys().filter_map(unread).collect()
    }

    #[must_use]
    pub fn session(&self, id: u64) -> Option<&'a Session> {
        self.list.sessions.iter().find(|session| session.id == id)
    }

    /// The name of a session in the cluster, as `POD:ID`.
    #[must_use]
    pub fn name_of(&self, session: &Session) -> String {
        format!("{}:{}", self.pod, session.id)
    }

    /// Whether the session runs a DDL statement that all members of a Galera cluster run at once.
    #[must_use]
    pub fn runs_galera_ddl(&self, session: &Session) -> bool {
        self.server.galera.is_some() && session.statement_kind() == Some(StatementKind::Ddl)
    }

    /// Whether the session belongs to a backup. The server does not tell which of the local
    /// sessions belongs to a backup program in its container, so all of them count.
    #[must_use]
    pub fn may_be_backup(&self, session: &Session) -> bool {
        let kind = session.statement_kind();
        session.has_backup_lock
            || matches!(kind, Some(StatementKind::Dump | StatementKind::BackupStage))
            || (session.is_local() && self.list.backup_program.is_some())
    }
}
