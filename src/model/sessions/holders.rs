//! Finds the session that another one waits for.
//!
//! InnoDB names the holder of a row lock. The holder of any other lock is named only by the plugin
//! `metadata_lock_info`. Without it, the holder is inferred from what the sessions run, and from
//! when they became idle.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::statement::{StatementKind, table_names};
use super::waits::{Blocker, Wait, WaitCause, waits_for_semi_sync};
use super::{MemberSessions, Session, SessionKind};
use crate::model::wsrep::LocalState;

/// How much more memory a session uses while it holds `LOCK TABLES` (10.11 and 11.8).
const LOCK_TABLES_MEMORY_BYTES: u64 = 8184;

/// How much later than the first wait a holder may have run its last statement. It also covers that
/// the age of a transaction is known only in whole seconds.
const START_TOLERANCE: Duration = Duration::from_secs(2);

/// The modes of a table's metadata lock that stop ordinary writes.
const STRONG_TABLE_LOCK_MODES: [&str; 4] = [
    "MDL_EXCLUSIVE",
    "MDL_SHARED_NO_READ_WRITE",
    "MDL_SHARED_NO_WRITE",
    "MDL_SHARED_READ_ONLY",
];
const GLOBAL_LOCK_MODE_PREFIXES: [&str; 3] =
    ["MDL_BACKUP_FLUSH", "MDL_BACKUP_FTWRL", "MDL_BACKUP_WAIT_"];

/// Why a session may be the holder of a lock, the weakest reason first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Suspicion {
    /// Nothing speaks against it.
    Possible,
    RunsBackup,
    SeemsToLockTables,
    HasOlderTransaction,
    RunsConflictingStatement,
    /// The plugin `metadata_lock_info` lists its lock.
    Confirmed,
}

/// A session with what its statement tells.
struct Candidate<'a> {
    session: &'a Session,
    kind: Option<StatementKind>,
    tables: Vec<String>,
}

impl<'a> Candidate<'a> {
    fn new(session: &'a Session) -> Self {
        let statement = session.statement.as_deref();
        Self {
            session,
            kind: session.statement_kind(),
            tables: statement.map(table_names).unwrap_or_default(),
        }
    }

    fn is_exclusive(&self) -> bool {
        self.kind.is_some_and(StatementKind::is_exclusive)
    }

    fn shares_table_with(&self, other: &Self) -> bool {
        self.tables.iter().any(|table| other.tables.contains(table))
    }
}

/// The search for the blockers of one server's waits.
pub(super) struct HolderSearch<'a, 'm> {
    member: &'m MemberSessions<'a>,
    /// The sessions that do not wait for a table lock or a global lock themselves.
    candidates: Vec<Candidate<'a>>,
    /// The waiting statements behind which others queue, the longest wait first.
    exclusive_waiters: Vec<(WaitCause, Candidate<'a>)>,
    memory_sizes: BTreeSet<u64>,
    row_lock_holders: BTreeMap<u64, Blocker<'a>>,
    /// The holders that were found, by cause and first table. The first wait tells most about a
    /// holder, so the later ones share its result.
    found_holders: BTreeMap<(WaitCause, Option<String>), Blocker<'a>>,
    /// Why the commits of this server do not complete, if it is known.
    commit_obstacle: Option<(WaitCause, Blocker<'a>)>,
}

impl<'a, 'm> HolderSearch<'a, 'm> {
    pub(super) fn new(member: &'m MemberSessions<'a>, waits: &[Wait<'a>]) -> Self {
        let sessions = &member.list.sessions;
        let lock_waits = waits
            .iter()
            .filter(|wait| matches!(wait.cause, WaitCause::TableLock | WaitCause::GlobalLock));
        let waiting_ids: BTreeSet<u64> = lock_waits.clone().map(|wait| wait.session.id).collect();
        let may_hold_lock = |session: &&Session| {
            !waiting_ids.contains(&session.id)
                && (session.is_client()
                    || session.statement.is_some()
                    || session.transaction.is_some())
        };

        let candidates = sessions.iter().filter(may_hold_lock);
        Self {
            member,
            candidates: candidates.map(Candidate::new).collect(),
            exclusive_waiters: lock_waits
                .map(|wait| (wait.cause, Candidate::new(wait.session)))
                .filter(|(_, waiter)| waiter.is_exclusive())
                .collect(),
            memory_sizes: sessions.iter().map(|it| it.memory_bytes).collect(),
            row_lock_holders: row_lock_holders(member),
            found_holders: BTreeMap::new(),
            commit_obstacle: commit_obstacle(member, waits),
        }
    }

    /// Adds the blocker to a wait. Call it for the longest wait first.
    pub(super) fn explain(&mut self, wait: Wait<'a>) -> Wait<'a> {
        let galera = self.member.server.galera.as_ref();
        let is_desynced =
            galera.is_some_and(|it| it.status.local_state == LocalState::DonorDesynced);

        let (cause, blocker) = match (wait.cause, self.commit_obstacle) {
            (WaitCause::RowLock, _) => {
                let transaction = wait.session.transaction.as_ref();
                let holder = transaction.and_then(|it| self.row_lock_holders.get(&it.id));
                (wait.cause, holder.copied().unwrap_or(Blocker::NoSession))
            }
            (WaitCause::TableLock | WaitCause::GlobalLock, _) => {
                (wait.cause, self.lock_holder(wait.cause, wait.session))
            }
            (WaitCause::Commit, Some(obstacle)) => obstacle,
            // A backup stage pauses the Galera provider, and commits wait there.
            (WaitCause::Commit, None) if is_desynced => {
                let cause = WaitCause::GlobalLock;
                (cause, self.lock_holder(cause, wait.session))
            }
            _ => (wait.cause, Blocker::NoSession),
        };
        Wait {
            cause,
            blocker,
            ..wait
        }
    }

    fn lock_holder(&mut self, cause: WaitCause, session: &'a Session) -> Blocker<'a> {
        let is_global = cause == WaitCause::GlobalLock;
        if is_global && self.member.is_sst_donor {
            return Blocker::Sst;
        }

        let waiter = Candidate::new(session);
        let is_ahead = |(other_cause, other): &&(WaitCause, Candidate)| {
            let needs_same_lock = if is_global {
                other.kind != Some(StatementKind::Ddl)
            } else {
                other.tables.is_empty() || other.shares_table_with(&waiter)
            };
            *other_cause == cause && other.session.query_id < session.query_id && needs_same_lock
        };
        if let Some((_, ahead)) = self.exclusive_waiters.iter().find(is_ahead) {
            return Blocker::Session {
                session: ahead.session,
                is_inferred: true,
            };
        }

        let key = (cause, waiter.tables.first().filter(|_| !is_global).cloned());
        if let Some(holder) = self.found_holders.get(&key) {
            return *holder;
        }
        let holder = self.most_probable_holder(is_global, &waiter);
        self.found_holders.insert(key, holder);
        holder
    }

    fn most_probable_holder(&self, is_global: bool, waiter: &Candidate) -> Blocker<'a> {
        let confirmed_ids = self.confirmed_holder_ids(is_global, waiter);
        let suspects = self.candidates.iter().filter_map(|candidate| {
            let suspicion = if confirmed_ids.contains(&candidate.session.id) {
                Suspicion::Confirmed
            } else if is_global {
                self.suspicion_of_global_lock(candidate, waiter)?
            } else {
                self.suspicion_of_table_lock(candidate, waiter)?
            };
            Some((suspicion, candidate.session))
        });

        suspects
            .max_by_key(|(suspicion, session)| (*suspicion, circumstances(session, waiter.session)))
            .map_or(Blocker::NoSession, |(suspicion, session)| {
                Blocker::Session {
                    session,
                    is_inferred: suspicion != Suspicion::Confirmed,
                }
            })
    }

    fn confirmed_holder_ids(&self, is_global: bool, waiter: &Candidate) -> BTreeSet<u64> {
        let locks = self.member.list.metadata_locks.iter();
        let conflicting = locks.filter(|lock| {
            if is_global {
                let mut prefixes = GLOBAL_LOCK_MODE_PREFIXES.iter();
                prefixes.any(|prefix| lock.mode.starts_with(prefix))
            } else {
                waiter.tables.contains(&lock.table.to_lowercase())
                    && (waiter.is_exclusive() || STRONG_TABLE_LOCK_MODES.contains(&&*lock.mode))
            }
        });
        conflicting.map(|lock| lock.session_id).collect()
    }

    /// An ordinary statement waits only for `LOCK TABLES` or a DDL statement. An exclusive one
    /// waits for every statement and open transaction that has used the table.
    fn suspicion_of_table_lock(&self, holder: &Candidate, waiter: &Candidate) -> Option<Suspicion> {
        let session = holder.session;
        let is_older = |time: Duration| time + START_TOLERANCE >= waiter.session.time;
        let conflicts_with_any_use =
            waiter.is_exclusive() || !waiter.session.state.ends_with("metadata lock");
        let has_older_transaction = session
            .transaction
            .as_ref()
            .is_some_and(|it| is_older(it.age));

        if holder.shares_table_with(waiter)
            && (holder.is_exclusive() || (conflicts_with_any_use && is_older(session.time)))
        {
            Some(Suspicion::RunsConflictingStatement)
        } else if waiter.is_exclusive() && has_older_transaction {
            Some(Suspicion::HasOlderTransaction)
        } else if self.seems_to_lock_tables(session) {
            Some(Suspicion::SeemsToLockTables)
        } else {
            self.weak_suspicion(session)
        }
    }

    /// A request for the global lock waits for running writes and for `LOCK TABLES`.
    fn suspicion_of_global_lock(
        &self,
        holder: &Candidate,
        waiter: &Candidate,
    ) -> Option<Suspicion> {
        let session = holder.session;
        let requests_lock = waiter.is_exclusive() && waiter.kind != Some(StatementKind::Ddl);
        let is_older_write = matches!(holder.kind, Some(StatementKind::Write | StatementKind::Ddl))
            && session.query_id < waiter.session.query_id;

        if requests_lock && is_older_write {
            Some(Suspicion::RunsConflictingStatement)
        } else if requests_lock && self.seems_to_lock_tables(session) {
            Some(Suspicion::SeemsToLockTables)
        } else if session.rows_to_roll_back() > 0 || holder.kind == Some(StatementKind::Write) {
            None
        } else {
            self.weak_suspicion(session)
        }
    }

    fn weak_suspicion(&self, session: &Session) -> Option<Suspicion> {
        session.is_client().then(|| {
            if self.member.may_be_backup(session) {
                Suspicion::RunsBackup
            } else {
                Suspicion::Possible
            }
        })
    }

    fn seems_to_lock_tables(&self, session: &Session) -> bool {
        let transaction = session.transaction.as_ref();
        let keeps_tables_open =
            session.is_idle() && transaction.is_some_and(|it| it.tables_in_use > 0);
        let size_without_lock = session.memory_bytes.checked_sub(LOCK_TABLES_MEMORY_BYTES);
        let has_memory_for_lock =
            size_without_lock.is_some_and(|it| self.memory_sizes.contains(&it));
        session.is_client() && (keeps_tables_open || has_memory_for_lock)
    }
}

/// Ranks equally suspicious sessions. The most probable holder has been quiet since the wait began,
/// is not one of the waiting application's own connections, and was active just before the wait.
fn circumstances(session: &Session, waiter: &Session) -> (bool, bool, Reverse<Duration>) {
    let is_quiet = session.time + START_TOLERANCE >= waiter.time;
    let is_other_client = (&session.user, session.address()) != (&waiter.user, waiter.address());
    let distance = session.time.abs_diff(waiter.time);
    let weight = if session.time < waiter.time { 10 } else { 1 };
    (is_quiet, is_other_client, Reverse(distance * weight))
}

/// The holder that each waiting transaction is behind, by the id of the waiting one. Of several
/// holders of a shared lock, the oldest is chosen.
fn row_lock_holders<'a>(member: &MemberSessions<'a>) -> BTreeMap<u64, Blocker<'a>> {
    let list = member.list;
    let mut holders_by_id: BTreeMap<u64, Vec<(Duration, Blocker)>> = BTreeMap::new();
    let attached = list.sessions.iter().filter_map(|session| {
        let is_inferred = false;
        Some((
            session.transaction.as_ref()?,
            Blocker::Session {
                session,
                is_inferred,
            },
        ))
    });
    let detached = list.detached_transactions.iter();
    for (transaction, holder) in
        attached.chain(detached.map(|it| (it, Blocker::DetachedTransaction(it))))
    {
        if transaction.id != 0 || (transaction.rows_locked > 0 && transaction.lock_wait.is_none()) {
            let holders = holders_by_id.entry(transaction.id).or_default();
            holders.push((transaction.age, holder));
        }
    }

    let mut edges: Vec<(Duration, u64, Blocker)> = Vec::new();
    for wait in &list.row_lock_waits {
        // All transactions that have only read share the id 0.
        let holders = holders_by_id
            .get(&wait.blocking)
            .map_or(&[][..], Vec::as_slice);
        if let Some(&(age, mut holder)) = holders.iter().max_by_key(|(age, _)| *age) {
            if let Blocker::Session { is_inferred, .. } = &mut holder {
                *is_inferred = holders.len() > 1;
            }
            edges.push((age, wait.waiting, holder));
        }
    }

    edges.sort_by_key(|(age, ..)| *age);
    edges
        .into_iter()
        .map(|(_, waiting, holder)| (waiting, holder))
        .collect()
}

/// Finds what stops all commits of a server. Only the first commit of a group shows that it waits
/// for a replica. In Galera, commits wait for an earlier DDL statement, or for a blocked applier.
fn commit_obstacle<'a>(
    member: &MemberSessions<'a>,
    waits: &[Wait<'a>],
) -> Option<(WaitCause, Blocker<'a>)> {
    let sessions = &member.list.sessions;
    if sessions.iter().any(waits_for_semi_sync) {
        return Some((WaitCause::SemiSync, Blocker::NoSession));
    }
    member.server.galera.as_ref()?;

    let is_queued = |session: &Session| {
        let mut commits = waits.iter().filter(|wait| wait.cause == WaitCause::Commit);
        commits.any(|wait| wait.session.id == session.id)
    };
    let ddl = sessions
        .iter()
        .filter(|session| member.runs_galera_ddl(session) && !is_queued(session))
        .max_by_key(|session| session.time)
        .filter(|session| session.time >= Duration::from_secs(1));
    let mut waiting = waits.iter().map(|wait| wait.session);
    let blocked_applier = waiting.find(|session| session.kind() == SessionKind::Internal);

    let (cause, session) = match (ddl, blocked_applier) {
        (Some(ddl), _) => (WaitCause::GaleraDdl, ddl),
        (None, applier) => (WaitCause::Commit, applier?),
    };
    let is_inferred = false;
    Some((
        cause,
        Blocker::Session {
            session,
            is_inferred,
        },
    ))
}
