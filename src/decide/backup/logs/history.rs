//! Follows the transactions after a backup through binary logs, and proves that none is missing.
//!
//! A log is entered only at a GTID that the history has reached: its GTID list names it, or it
//! contains that transaction. From there on, the order of the log counts.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use jiff::{SignedDuration, Timestamp};

use crate::model::changes::Change;
use crate::model::gtid::{Gtid, GtidList};
use crate::model::log_summary::{LogSummary, StoredLogName};

use super::Base;

const SECOND: SignedDuration = SignedDuration::from_secs(1);

/// A file that may continue the history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Candidate {
    pub name: StoredLogName,
    /// It comes from the running cluster.
    pub is_live: bool,
    pub summary: LogSummary,
}

impl Candidate {
    /// The same for all files of one server's log.
    const fn series(&self) -> (bool, u32) {
        (self.is_live, self.name.server_id)
    }
}

/// Why a log does not continue the history.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Mismatch {
    #[error("belongs to another cluster: there, {} is from {}", .0.gtid, .0.at)]
    OtherCluster(Change),
    #[error("does not contain {reached}, and continues with {found}")]
    Diverged { reached: Gtid, found: Gtid },
    #[error("does not contain {0}")]
    Unconnected(GtidList),
    #[error("does not continue {0}: transactions are missing")]
    Gap(GtidList),
}

/// Why no log can help.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UnusableBase {
    #[error("the backup already contains {}, from {}: choose a later time, or an older backup", .0.gtid, .0.at)]
    TooNew(Change),
    #[error(
        "the GTID position of the backup is older than its data: {} follows it, and is from {}. A dump of a replica \
         without log_slave_updates has such a position",
        .0.gtid, .0.at
    )]
    StalePosition(Change),
}

/// How far the transactions after a backup are known.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct History {
    pub position: GtidList,
    /// The last transaction that is applied. `None`: there is none after the backup.
    pub last: Option<Change>,
    /// The first transaction after the requested time. `None`: none was found.
    pub next: Option<Change>,
    /// Everything up to `position` was committed by this time.
    committed_by: Timestamp,
    /// The latest time of a transaction that is applied.
    newest: Option<Timestamp>,
    /// The server could not log a change at this time, so that the history ends there.
    pub incident: Option<Timestamp>,
    until: Option<Timestamp>,
    nothing_before: Option<Timestamp>,
}

impl History {
    /// `until`: the last second that is applied; `None`: all.
    #[must_use]
    pub fn new(base: &Base, until: Option<Timestamp>) -> Self {
        Self {
            position: base.position.clone(),
            last: None,
            next: None,
            committed_by: base.committed_by,
            newest: None,
            incident: None,
            until,
            nothing_before: base.nothing_before,
        }
    }

    /// The base for logs that continue this history.
    #[must_use]
    pub fn end(&self) -> Base {
        Base {
            position: self.position.clone(),
            committed_by: self.committed_by,
            nothing_before: None,
        }
    }

    #[must_use]
    pub const fn has_ended(&self) -> bool {
        self.next.is_some() || self.incident.is_some()
    }

    /// Whether no transaction can be missing between the history and the beginning of this log.
    fn can_enter(&self, log: &LogSummary) -> bool {
        let reached = |domain: &u32| self.position.0.get(domain).map(|gtid| gtid.sequence);
        let has_start = log
            .start
            .0
            .values()
            .all(|gtid| reached(&gtid.domain) >= Some(gtid.sequence));

        // The log of a rebuilt server does not record where it begins.
        let unlisted = || {
            let unlisted = log
                .first
                .iter()
                .filter(|(domain, _)| !log.start.0.contains_key(domain));
            unlisted.filter_map(|(domain, first)| Some((reached(domain)?, *first)))
        };
        let overlaps = !log.start.is_empty() || unlisted().any(|(reached, first)| reached >= first);
        has_start && overlaps && unlisted().all(|(reached, first)| reached + 1 >= first)
    }
}

/// What becomes of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Treatment {
    Apply,
    Skip,
    /// Neither this one nor the rest of the file is applied.
    Leave,
    /// Nothing of this file is applied.
    Reject(Mismatch),
}

/// The reading of one log.
#[derive(Debug)]
pub struct Pass {
    index: usize,
    history: History,
    created: Timestamp,
    /// The complete transactions that were not read yet.
    remaining: u64,
    /// The domains in which the log has reached the position.
    joined: BTreeSet<u32>,
    /// The log is known to have a GTID of the position.
    is_connected: bool,
    /// Logs that take over as soon as they can be entered.
    preferred: Vec<LogSummary>,
    is_handed_over: bool,
}

impl Pass {
    /// Which candidate is read.
    #[must_use]
    pub const fn index(&self) -> usize {
        self.index
    }

    /// Decides about the next transaction of the log.
    ///
    /// # Errors
    /// The transaction shows that this backup cannot be continued to the requested time.
    pub fn treat(&mut self, change: &Change) -> Result<Treatment, UnusableBase> {
        if self.remaining == 0 || self.is_connected && self.history.has_ended() {
            return Ok(Treatment::Leave);
        }
        if self.is_connected && self.preferred.iter().any(|log| self.history.can_enter(log)) {
            self.is_handed_over = true;
            return Ok(Treatment::Leave);
        }
        self.remaining -= 1;

        let gtid = change.gtid;
        if !self.joined.contains(&gtid.domain) {
            match self.history.position.0.get(&gtid.domain).copied() {
                Some(reached) if gtid.sequence < reached.sequence || gtid == reached => {
                    return self.pass_over(change, gtid == reached);
                }
                // The log has no earlier transaction of this domain, if it is that of a rebuilt server.
                Some(reached) if !self.is_connected || gtid.sequence != reached.sequence + 1 => {
                    return Ok(Treatment::Reject(Mismatch::Diverged {
                        reached,
                        found: gtid,
                    }));
                }
                _ => drop(self.joined.insert(gtid.domain)),
            }
        }
        self.extend(change)
    }

    /// A transaction that the history has already.
    fn pass_over(&mut self, change: &Change, is_last: bool) -> Result<Treatment, UnusableBase> {
        let history = &self.history;
        // A cluster that was created again has the same GTIDs for later transactions.
        if self.created.min(change.at) > history.committed_by {
            return Ok(Treatment::Reject(Mismatch::OtherCluster(change.clone())));
        }
        if is_last {
            if history.last.is_none() && history.until.is_some_and(|until| change.at > until) {
                return Err(UnusableBase::TooNew(change.clone()));
            }
            self.joined.insert(change.gtid.domain);
            self.is_connected = true;
        }
        Ok(Treatment::Skip)
    }

    fn extend(&mut self, change: &Change) -> Result<Treatment, UnusableBase> {
        let history = &mut self.history;
        if history.has_ended() {
            return Ok(Treatment::Skip);
        }
        if history.until.is_some_and(|until| change.at > until) {
            history.next = Some(change.clone());
            return Ok(Treatment::Skip);
        }
        if history.last.is_none()
            && history
                .nothing_before
                .is_some_and(|limit| change.at < limit)
        {
            return Err(UnusableBase::StalePosition(change.clone()));
        }

        history.position.0.insert(change.gtid.domain, change.gtid);
        history.newest = history.newest.max(Some(change.at));
        history.committed_by = history.committed_by.max(change.at);
        history.last = Some(change.clone());
        Ok(Treatment::Apply)
    }

    /// The log records that a change is missing here.
    pub fn note_incident(&mut self, at: Timestamp) {
        if self.is_connected && !self.history.has_ended() {
            self.history.incident = Some(at);
        }
    }
}

/// Chooses the logs that continue a history, one after the other.
///
/// After a failover, the old primary may have transactions that the new one never got. So the log of
/// the server that has written last takes over as early as possible.
#[derive(Debug)]
pub struct Route<'a> {
    candidates: &'a [Candidate],
    /// Indexes of the candidates, the preferred ones first.
    unread: Vec<usize>,
    /// Those that end where the history stood when they were read.
    followed: BTreeSet<usize>,
    rejected: Vec<(usize, Mismatch)>,
    pub history: History,
}

impl<'a> Route<'a> {
    #[must_use]
    pub fn new(candidates: &'a [Candidate], history: History) -> Self {
        let mut unread: Vec<usize> = (0..candidates.len()).collect();
        unread.retain(|index| {
            let log = &candidates[*index].summary;
            log.transactions > 0 || !log.start.is_empty()
        });
        unread.sort_by_cached_key(|index| {
            let candidate = &candidates[*index];
            (
                Reverse(series_rank(candidates, candidate)),
                candidate.name.number,
            )
        });
        Self {
            candidates,
            unread,
            followed: BTreeSet::new(),
            rejected: Vec::new(),
            history,
        }
    }

    /// The next log to read. `None`: the history is complete, or no log continues it.
    #[must_use]
    pub fn next_pass(&self) -> Option<Pass> {
        if self.history.has_ended() {
            return None;
        }
        let can_enter = |index: &usize| self.history.can_enter(&self.candidates[*index].summary);
        let rank = self.unread.iter().position(can_enter)?;
        let candidate = &self.candidates[self.unread[rank]];

        let mut series = BTreeSet::from([candidate.series()]);
        let before = self.unread[..rank]
            .iter()
            .map(|index| &self.candidates[*index]);
        let preferred = before.filter(|other| series.insert(other.series()));

        let log = &candidate.summary;
        let is_reached = |gtid: &&Gtid| self.history.position.0.get(&gtid.domain) == Some(*gtid);
        let joined: BTreeSet<u32> = log
            .start
            .0
            .values()
            .filter(is_reached)
            .map(|gtid| gtid.domain)
            .collect();
        Some(Pass {
            index: self.unread[rank],
            history: self.history.clone(),
            created: log.created,
            remaining: log.transactions,
            is_connected: !joined.is_empty(),
            joined,
            preferred: preferred.map(|other| other.summary.clone()).collect(),
            is_handed_over: false,
        })
    }

    /// Ends a pass, which `rejection` may have cut short. Returns whether its transactions count.
    pub fn finish(&mut self, pass: Pass, rejection: Option<Mismatch>) -> bool {
        let candidate = &self.candidates[pass.index];
        let is_unconnected = !pass.is_connected && pass.history != self.history;
        let rejection = rejection.or_else(|| {
            is_unconnected.then(|| Mismatch::Unconnected(self.history.position.clone()))
        });
        if !pass.is_handed_over {
            self.unread.retain(|index| *index != pass.index);
        }

        let Some(mismatch) = rejection else {
            self.history = pass.history;
            if pass.is_connected && candidate.summary.end.is_where(&self.history.position) {
                self.followed.insert(pass.index);
            }
            return true;
        };
        // One of its later files might begin with the right GTID by chance.
        self.unread.retain(|index| {
            let other = &self.candidates[*index];
            other.series() != candidate.series()
                || other.summary.created < candidate.summary.created
        });
        self.rejected.push((pass.index, mismatch));
        false
    }

    /// The last file of the server that has written last, among the stored or the live logs, if the
    /// history includes all of it.
    fn followed_tail(&self, is_live: bool) -> Option<&LogSummary> {
        let candidates = self.candidates.iter().enumerate();
        let (index, tail) = candidates
            .filter(|(_, candidate)| candidate.is_live == is_live)
            .max_by_key(|(_, candidate)| {
                (
                    series_rank(self.candidates, candidate),
                    candidate.name.number,
                )
            })?;
        (self.followed.contains(&index) && self.history.incident.is_none()).then_some(&tail.summary)
    }

    /// Whether the history includes everything that was read from the running cluster.
    #[must_use]
    pub fn has_all_live_logs(&self) -> bool {
        self.followed_tail(true).is_some()
    }

    /// The last second of which all transactions are known. `copied`: when the last complete copy of
    /// the stored logs began.
    #[must_use]
    pub fn last_second(&self, copied: Option<Timestamp>) -> Option<Timestamp> {
        // If the last file is closed, the next one was begun after the copy, or is lost.
        let stored = self
            .followed_tail(false)
            .and_then(|tail| match (copied, tail.closed) {
                (Some(copied), Some(closed)) => Some(copied.min(closed)),
                (copied, closed) => copied.or(closed),
            });
        let next = self.history.next.as_ref().map(|next| next.at);
        stored
            .max(self.history.newest)
            .max(next)?
            .checked_sub(SECOND)
            .ok()
    }

    /// Why a log that should continue the history does not, as a sentence.
    #[must_use]
    pub fn obstacle(&self) -> Option<String> {
        if let Some(at) = self.history.incident {
            return Some(format!("the server could not log a change at {at}"));
        }
        let is_relevant =
            |index: usize| self.followed_tail(self.candidates[index].is_live).is_none();
        let unreached = self
            .unread
            .iter()
            .map(|index| (*index, Mismatch::Gap(self.history.position.clone())));
        let mut mismatches = self.rejected.iter().cloned().chain(unreached);
        let (index, mismatch) = mismatches.find(|(index, _)| is_relevant(*index))?;

        let Candidate { name, is_live, .. } = &self.candidates[index];
        Some(if *is_live {
            format!("{} of the cluster {mismatch}", name.log)
        } else {
            format!("the stored log {} {mismatch}", name.file())
        })
    }
}

/// Higher for the running cluster, and for the server that has written last.
fn series_rank(
    all: &[Candidate],
    of: &Candidate,
) -> (bool, Option<(Option<Timestamp>, u128)>, u32) {
    let progress = |candidate: &Candidate| {
        let sequences = candidate
            .summary
            .end
            .0
            .values()
            .map(|gtid| u128::from(gtid.sequence));
        (candidate.summary.newest, sequences.sum())
    };
    let series = all
        .iter()
        .filter(|candidate| candidate.series() == of.series());
    (of.is_live, series.map(progress).max(), of.name.server_id)
}
