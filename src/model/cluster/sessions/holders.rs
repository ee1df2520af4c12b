//! Finds the session that another one waits for.
//!
//! InnoDB names the holder of a row lock. For any other lock, the proof requires the server's list
//! of metadata locks. Without proof there are only candidates, which are ranked by what they run,
//! and by when they became idle.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::proof::conflicting_holder_ids;
use super::statement::{StatementKind, TableAccess, TableUse, used_tables};
use super::waits::{Blocker, Wait, WaitCause, waits_for_semi_sync};
use super::{LockedObject, MAX_SESSIONS, MemberSessions, MetadataLock, Session, SessionKind};
use crate::galera::wsrep::LocalState;

/// How much more memory a session uses while it holds `LOCK TABLES` (10.11 and 11.8).
const LOCK_TABLES_MEMORY_BYTES: u64 = 8184;

/// How much later than the first wait a holder may have run its last statement. It also covers that
/// the age of a transaction is known only in whole seconds.
const START_TOLERANCE: Duration = Duration::from_secs(2);

/// Why a session may be the holder of a lock, the weakest reason first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Suspicion {
    /// Nothing speaks against it.
    Possible,
    RunsBackup,
    SeemsToLockTables,
    HasOlderTransaction,
    RunsConflictingStatement,
}

/// A session with what its statement tells.
struct Candidate<'a> {
    session: &'a Session,
    kind: Option<StatementKind>,
    tables: Vec<TableUse>,
}

impl<'a> Candidate<'a> {
    fn new(session: &'a Session) -> Self {
        let statement = session.statement.as_deref();
        Self {
            session,
            kind: session.statement_kind(),
            tables: statement
                .map(|it| used_tables(it, &session.database))
                .unwrap_or_default(),
        }
    }

    fn is_exclusive(&self) -> bool {
        self.kind.is_some_and(StatementKind::is_exclusive)
    }

    fn shares_table_with(&self, other: &Self) -> bool {
        let is_shared = |own: &TableUse| {
            let mut tables = other.tables.iter();
            tables.any(|it| it.database == own.database && it.name == own.name)
        };
        self.tables.iter().any(is_shared)
    }
}

/// The search for the blockers of one server's waits.
pub(super) struct HolderSearch<'a, 'm> {
    member: &'m MemberSessions<'a>,
    /// The sessions that do not wait for a table lock or a global lock themselves.
    candidates: Vec<Candidate<'a>>,
    /// The waiting statements behind which others queue, the longest wait first.
    exclusive_waiters: Vec<(WaitCause, Candidate<'a>)>,
    causes_by_waiter: BTreeMap<u64, WaitCause>,
    /// Whether all that wait for a table are plain reads and writes, which only a strong lock stops.
    has_only_plain_waiters: bool,
    memory_sizes: BTreeSet<u64>,
    row_lock_holders: BTreeMap<u64, Blocker<'a>>,
    /// The holders that were found, by state and tables. The first wait tells most about a
    /// holder, so the later ones share its result.
    found_holders: BTreeMap<(&'a str, Vec<TableUse>), Blocker<'a>>,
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

        let is_plain = |wait: &Wait| {
            let waiter = Candidate::new(wait.session);
            !waiter.is_exclusive() && !waiter.tables.is_empty()
        };

        let candidates = sessions.iter().filter(may_hold_lock);
        Self {
            member,
            candidates: candidates.map(Candidate::new).collect(),
            causes_by_waiter: waits.iter().map(|it| (it.session.id, it.cause)).collect(),
            has_only_plain_waiters: lock_waits.clone().all(is_plain),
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

        let (cause, blocker) = match (wait.cause, self.commit_obstacle.clone()) {
            (WaitCause::RowLock, _) => {
                let transaction = wait.session.transaction.as_ref();
                let holder = transaction.and_then(|it| self.row_lock_holders.get(&it.id));
                (wait.cause, holder.cloned().unwrap_or(Blocker::NoSession))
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
            return Blocker::of_session(ahead.session);
        }

        let tables = if is_global {
            Vec::new()
        } else {
            waiter.tables.clone()
        };
        let key = (session.state.as_str(), tables);
        if let Some(holder) = self.found_holders.get(&key) {
            return holder.clone();
        }
        let holder = self.find_holder(cause, &waiter);
        self.found_holders.insert(key, holder.clone());
        holder
    }

    fn find_holder(&self, cause: WaitCause, waiter: &Candidate) -> Blocker<'a> {
        let mut proven_ids =
            conflicting_holder_ids(self.member, cause, waiter.session, &waiter.tables);
        let possible_ids = self.possible_holder_ids(cause, waiter);
        if proven_ids.is_empty() {
            proven_ids.extend(possible_ids.iter().filter(|ids| ids.len() == 1).flatten());
        }
        let mut holders: Vec<_> = proven_ids
            .iter()
            .filter_map(|id| self.member.session(*id))
            .collect();
        let is_waiting = |session: &&Session| self.causes_by_waiter.contains_key(&session.id);
        if !holders.iter().all(is_waiting) {
            holders.retain(|it| !is_waiting(it));
        }
        if !holders.is_empty() {
            return Blocker::Sessions(holders.into());
        }

        // No write completes before a DDL statement in Galera does, whatever holds the lock.
        if let Some((WaitCause::GaleraDdl, ddl)) = &self.commit_obstacle
            && !ddl.sessions().iter().any(is_waiting)
        {
            return ddl.clone();
        }

        let mut candidates = self.ranked_candidates(cause, waiter);
        candidates.retain(|it| possible_ids.as_ref().is_none_or(|ids| ids.contains(&it.id)));
        if candidates.is_empty() {
            Blocker::NoSession
        } else {
            Blocker::Unproven(candidates.into())
        }
    }

    /// The ids of sessions among which the holder certainly is, if the others can be ruled out.
    fn possible_holder_ids(&self, cause: WaitCause, waiter: &Candidate) -> Option<BTreeSet<u64>> {
        let list = self.member.list;
        // Otherwise, it is only a conclusion that the session waits for a lock at all.
        if self.causes_by_waiter.get(&waiter.session.id) != Some(&cause) {
            return None;
        }
        let is_not_queued = |id: &u64| self.causes_by_waiter.get(id) != Some(&cause);

        if list.has_all_metadata_locks {
            let locks = list.metadata_locks.iter();
            let relevant = locks.filter(|lock| self.may_be_in_the_way(lock, cause, waiter));
            return Some(
                relevant
                    .map(|it| it.session_id)
                    .filter(is_not_queued)
                    .collect(),
            );
        }

        // Only a client can take a global lock, and then it cannot write.
        let is_decidable = cause == WaitCause::GlobalLock
            && self.exclusive_waiters.is_empty()
            && list.sessions.len() < MAX_SESSIONS;
        let clients = list.sessions.iter().filter(|it| it.is_client());
        is_decidable.then(|| clients.map(|it| it.id).filter(is_not_queued).collect())
    }

    fn may_be_in_the_way(&self, lock: &MetadataLock, cause: WaitCause, waiter: &Candidate) -> bool {
        let is_table = lock.object == LockedObject::Table;
        match waiter.session.state.as_str() {
            _ if cause == WaitCause::GlobalLock => lock.object == LockedObject::Server,
            "Waiting for table metadata lock" if self.has_only_plain_waiters => {
                is_table && lock.prevents(TableAccess::Write)
            }
            // The engine's lock is requested after the metadata locks of all tables.
            "Waiting for table level lock" => {
                let is_waiters = |own: &MetadataLock| {
                    own.session_id == waiter.session.id
                        && (&own.database, &own.table) == (&lock.database, &lock.table)
                };
                is_table && self.member.list.metadata_locks.iter().any(is_waiters)
            }
            _ => !matches!(lock.object, LockedObject::Server | LockedObject::Name),
        }
    }

    fn ranked_candidates(&self, cause: WaitCause, waiter: &Candidate) -> Vec<&'a Session> {
        let suspects = self.candidates.iter().filter_map(|candidate| {
            let suspicion = if cause == WaitCause::GlobalLock {
                self.suspicion_of_global_lock(candidate, waiter)?
            } else {
                self.suspicion_of_table_lock(candidate, waiter)?
            };
            Some((suspicion, candidate.session))
        });

        let mut suspects: Vec<_> = suspects.filter(|it| it.1.id != waiter.session.id).collect();
        suspects.sort_by_key(|(suspicion, session)| {
            Reverse((*suspicion, circumstances(session, waiter.session)))
        });
        suspects.into_iter().map(|(_, session)| session).collect()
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
    let attached = (list.sessions.iter())
        .filter_map(|it| Some((it.transaction.as_ref()?, Blocker::of_session(it))));
    let detached = list.detached_transactions.iter();
    for (transaction, holder) in
        attached.chain(detached.map(|it| (it, Blocker::DetachedTransaction(it))))
    {
        let requested_rows = u64::from(transaction.lock_wait.is_some());
        if transaction.id != 0 || transaction.rows_locked > requested_rows {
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
        let sessions = || holders.iter().filter_map(|it| it.1.session()).collect();
        let (age, holder) = match holders {
            [] => continue,
            [only] => only.clone(),
            _ => (Duration::ZERO, Blocker::Unproven(sessions())),
        };
        edges.push((age, wait.waiting, holder));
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
    Some((cause, Blocker::of_session(session)))
}
