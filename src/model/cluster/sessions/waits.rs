//! Which sessions wait, for what, and behind whom.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use serde::Serialize;

use super::holders::HolderSearch;
use super::statement::StatementKind;
use super::{MemberSessions, SLOW_STATEMENT_TIME, Session, Transaction};

/// The wait from which a commit counts as hanging. It outlasts a change of Galera's members, and
/// the default of `rpl_semi_sync_master_timeout`.
pub const LONG_COMMIT_WAIT: Duration = Duration::from_secs(10);

/// The states of a client's session while Galera orders its write among those of all members.
const GALERA_ORDER_STATES: [&str; 5] = [
    "acquiring total order isolation",
    "waiting for certification",
    "waiting for flow control",
    "waiting for toi ddl",
    "waiting to execute in isolation",
];

/// What a session waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "testing", derive(schemars::JsonSchema))]
pub enum WaitCause {
    RowLock,
    /// A metadata lock, or the table lock of an engine such as MyISAM.
    TableLock,
    /// `FLUSH TABLES WITH READ LOCK` or `BACKUP STAGE`.
    GlobalLock,
    /// A DDL statement, during which no member of a Galera cluster commits.
    GaleraDdl,
    /// The acknowledgement of a semi-synchronous replica.
    SemiSync,
    /// The commit does not complete, for example because of flow control or the storage.
    Commit,
}

impl WaitCause {
    /// The cause as the object of "waits for".
    #[must_use]
    pub const fn phrase(self) -> &'static str {
        match self {
            Self::RowLock => "a row lock",
            Self::TableLock => "a table lock",
            Self::GlobalLock => "a global read lock or backup stage",
            Self::GaleraDdl => "a DDL statement",
            Self::SemiSync => "a semi-sync acknowledgement",
            Self::Commit => "a commit to complete",
        }
    }

    /// Whether the waiting transaction is already being committed.
    #[must_use]
    pub const fn is_in_commit(self) -> bool {
        matches!(self, Self::GaleraDdl | Self::SemiSync | Self::Commit)
    }
}

/// What a waiting session is behind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Blocker<'a> {
    /// The sessions that are proven to be in the way: at least one. Those that wait themselves are
    /// left out if there are others.
    Sessions(Rc<[&'a Session]>),
    /// The server does not name the holder. It may be any of these sessions, the most probable
    /// first.
    Unproven(Rc<[&'a Session]>),
    /// A transaction without a session: a prepared XA transaction, or a rollback after a crash.
    DetachedTransaction(&'a Transaction),
    /// The SST that this member sends.
    Sst,
    /// No session of this server is known to cause the wait.
    NoSession,
}

impl<'a> Blocker<'a> {
    pub(super) fn of_session(session: &'a Session) -> Self {
        Self::Sessions(Rc::new([session]))
    }

    #[must_use]
    pub fn session(&self) -> Option<&'a Session> {
        self.sessions().first().copied()
    }

    #[must_use]
    pub fn sessions(&self) -> &[&'a Session] {
        match self {
            Self::Sessions(sessions) => sessions,
            _ => &[],
        }
    }

    #[must_use]
    pub fn candidates(&self) -> &[&'a Session] {
        match self {
            Self::Unproven(candidates) => candidates,
            _ => &[],
        }
    }

    #[must_use]
    pub const fn is_unproven(&self) -> bool {
        matches!(self, Self::Unproven(_))
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wait<'a> {
    pub session: &'a Session,
    pub cause: WaitCause,
    /// Exact to a second for a row lock; otherwise the time since the statement began.
    pub duration: Duration,
    pub blocker: Blocker<'a>,
}

/// A blocker that does not wait itself, and all sessions behind it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BlockerTree<'a> {
    pub root: Blocker<'a>,
    pub cause: WaitCause,
    /// Each wait is followed by those behind it. The depth is 0 directly behind the root.
    pub waits: Vec<(usize, Wait<'a>)>,
}

impl BlockerTree<'_> {
    #[must_use]
    pub fn longest_wait(&self) -> Duration {
        let durations = self.waits.iter().map(|(_, wait)| wait.duration);
        durations.max().unwrap_or_default()
    }
}

impl<'a> MemberSessions<'a> {
    /// The waits of this server, the longest first.
    #[must_use]
    pub fn waits(&self) -> Vec<Wait<'a>> {
        let mut waits: Vec<Wait> = self.list.sessions.iter().filter_map(own_wait).collect();
        waits.sort_by_key(|wait| (Reverse(wait.duration), wait.session.query_id));

        let mut search = HolderSearch::new(self, &waits);
        waits.into_iter().map(|wait| search.explain(wait)).collect()
    }

    /// The waits of this server by their root blocker, the tree with the longest wait first.
    #[must_use]
    pub fn blocker_trees(&self) -> Vec<BlockerTree<'a>> {
        let waits = self.waits();
        let waiting_ids: BTreeSet<u64> = waits.iter().map(|wait| wait.session.id).collect();
        let mut waits_by_blocker: BTreeMap<u64, Vec<Wait>> = BTreeMap::new();
        let mut behind_roots = Vec::new();
        for wait in &waits {
            match wait
                .blocker
                .session()
                .filter(|it| waiting_ids.contains(&it.id))
            {
                Some(blocker) => waits_by_blocker
                    .entry(blocker.id)
                    .or_default()
                    .push(wait.clone()),
                None => behind_roots.push(wait.clone()),
            }
        }

        // Waits that no root leads to form a cycle, so they deadlock or were read at
        // different moments.
        let without_root = waits.iter().map(|wait| Wait {
            blocker: Blocker::NoSession,
            ..*wait
        });
        let mut trees: Vec<BlockerTree> = Vec::new();
        let mut placed_ids = BTreeSet::new();
        for first in behind_roots.into_iter().chain(without_root) {
            let mut branch = Vec::new();
            let mut pending = vec![(0, first)];
            while let Some((depth, wait)) = pending.pop() {
                if placed_ids.insert(wait.session.id) {
                    let behind = waits_by_blocker
                        .remove(&wait.session.id)
                        .unwrap_or_default();
                    pending.extend(behind.into_iter().rev().map(|next| (depth + 1, next)));
                    branch.push((depth, wait));
                }
            }
            self.add_branch(&mut trees, branch);
        }

        trees.sort_by_key(|tree| Reverse(tree.longest_wait()));
        trees
    }

    fn add_branch(&self, trees: &mut Vec<BlockerTree<'a>>, branch: Vec<(usize, Wait<'a>)>) {
        let Some((_, first)) = branch.first() else {
            return;
        };
        let root = first.blocker.clone();
        let cause = match root.session() {
            Some(session) if self.runs_galera_ddl(session) => WaitCause::GaleraDdl,
            _ => first.cause,
        };

        let has_same_root = |tree: &&mut BlockerTree| {
            tree.root == root && (root.session().is_some() || tree.cause == cause)
        };
        match trees.iter_mut().find(has_same_root) {
            Some(tree) => tree.waits.extend(branch),
            None => trees.push(BlockerTree {
                root,
                cause,
                waits: branch,
            }),
        }
    }
}

/// The wait that a session's own row shows, without its blocker. A wait for a lock of `GET_LOCK`
/// does not count: applications use it to take turns.
fn own_wait(session: &Session) -> Option<Wait<'_>> {
    if session.is_idle() || session.is_killed() {
        return None;
    }

    let state = session.state.to_ascii_lowercase();
    let row_lock_wait = session.transaction.as_ref().and_then(|it| it.lock_wait);
    let is_slow_client = session.is_client() && session.time >= SLOW_STATEMENT_TIME;

    let cause = match state.as_str() {
        _ if row_lock_wait.is_some() => WaitCause::RowLock,
        "waiting for backup lock" | "waiting for global read lock" => WaitCause::GlobalLock,
        "waiting for table level lock" | "waiting for table flush" => WaitCause::TableLock,
        _ if state.ends_with("metadata lock") => WaitCause::TableLock,
        _ if is_slow_client && waits_for_semi_sync(session) => WaitCause::SemiSync,
        _ if is_slow_client && session.is_committing() => WaitCause::Commit,
        _ => return None,
    };
    let rounded_up = row_lock_wait.map(|seconds| seconds + Duration::from_secs(1));
    Some(Wait {
        session,
        cause,
        duration: rounded_up.map_or(session.time, |wait| wait.min(session.time)),
        blocker: Blocker::NoSession,
    })
}

impl Session {
    /// Whether a kill would leave the client without knowing if its transaction was committed.
    #[must_use]
    pub fn is_committing(&self) -> bool {
        let state = self.state.to_ascii_lowercase();
        ["commit", "writing to binlog"].contains(&state.as_str())
            || GALERA_ORDER_STATES.contains(&state.as_str())
            || state.contains("free space")
            || waits_for_semi_sync(self)
            || self.statement_kind() == Some(StatementKind::Commit)
    }
}

pub(super) fn waits_for_semi_sync(session: &Session) -> bool {
    session.state.starts_with("Waiting for semi-sync ACK")
}
