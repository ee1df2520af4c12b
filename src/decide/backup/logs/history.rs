//! Follows the transactions after a backup through binary logs, and proves that none is missing.
//!
//! A log is entered only at a GTID that the history has reached: either its GTID list names it, or
//! it contains that transaction. From there on, the order of the log decides.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use jiff::{SignedDuration, Timestamp};

use crate::model::changes::LoggedTransaction;
use crate::model::gtid::{Gtid, GtidList};
use crate::model::log_summary::{LogSummary, StoredLogName};

use super::ReplayBase;

const ONE_SECOND: SignedDuration = SignedDuration::from_secs(1);

/// A binary log file that may contain transactions to apply after a backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BinlogCandidate {
    pub name: StoredLogName,
    /// Whether the log comes from the running cluster, and not from the stored copies.
    pub is_live: bool,
    pub summary: LogSummary,
}

impl BinlogCandidate {
    /// Returns `is_live` and the server id. Files with the same key are consecutive parts of one
    /// server's binary log.
    const fn series_key(&self) -> (bool, u32) {
        (self.is_live, self.name.server_id)
    }
}

/// Why a binary log file cannot be applied after the backup and the logs that were already
/// accepted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BinlogMismatch {
    #[error("belongs to another cluster: there, {} is from {}", .0.gtid, .0.time)]
    OtherCluster(LoggedTransaction),
    #[error("does not contain {reached}, and continues with {found}")]
    Diverged { reached: Gtid, found: Gtid },
    #[error("does not contain {0}")]
    PositionNotFound(GtidList),
    #[error("does not continue {0}: transactions are missing")]
    Gap(GtidList),
}

/// Why no binary log can continue a backup to the requested time.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UnusableBackupError {
    #[error("the backup already contains {}, from {}: choose a later time, or an older backup", .0.gtid, .0.time)]
    TooNew(LoggedTransaction),
    #[error(
        "the GTID position of the backup is older than its data: {} follows it, and is from {}. A dump of a replica \
         without log_slave_updates has such a position",
        .0.gtid, .0.time
    )]
    StalePosition(LoggedTransaction),
}

/// The progress of a point-in-time restore: the GTID position reached by following the transactions
/// after a backup, and where to stop.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransactionHistory {
    pub position: GtidList,
    /// The last transaction that is applied, or `None` if there is none after the backup.
    pub last_applied: Option<LoggedTransaction>,
    /// The first transaction after the requested time, or `None` if none was found.
    pub first_excluded: Option<LoggedTransaction>,
    /// An upper bound for the commit time of all transactions up to `position`.
    committed_by: Timestamp,
    /// The latest time of any applied transaction.
    newest_commit_at: Option<Timestamp>,
    /// The time of an incident event, by which the server reports that it failed to log a change.
    /// No later transaction is applied.
    pub incident_at: Option<Timestamp>,
    until: Option<Timestamp>,
    earliest_next_commit: Option<Timestamp>,
}

impl TransactionHistory {
    /// Starts a history at `base`. `until` is the last second to apply; `None` applies everything.
    #[must_use]
    pub fn new(base: &ReplayBase, until: Option<Timestamp>) -> Self {
        Self {
            position: base.position.clone(),
            last_applied: None,
            first_excluded: None,
            committed_by: base.committed_by,
            newest_commit_at: None,
            incident_at: None,
            until,
            earliest_next_commit: base.earliest_next_commit,
        }
    }

    /// Returns the position reached so far, as the starting point for further binary logs.
    #[must_use]
    pub fn to_replay_base(&self) -> ReplayBase {
        ReplayBase {
            position: self.position.clone(),
            committed_by: self.committed_by,
            earliest_next_commit: None,
        }
    }

    #[must_use]
    pub const fn has_ended(&self) -> bool {
        self.first_excluded.is_some() || self.incident_at.is_some()
    }

    /// Whether reading can continue in `log` from the position reached so far, without missing a
    /// transaction.
    fn can_continue_with(&self, log: &LogSummary) -> bool {
        let reached = |domain: &u32| self.position.0.get(domain).map(|gtid| gtid.sequence);
        let has_start = log
            .start
            .0
            .values()
            .all(|gtid| reached(&gtid.domain) >= Some(gtid.sequence));

        // The log of a rebuilt server does not record where it begins.
        let unlisted = || {
            let unlisted = log
                .first_sequences
                .iter()
                .filter(|(domain, _)| !log.start.0.contains_key(domain));
            unlisted.filter_map(|(domain, first)| Some((reached(domain)?, *first)))
        };
        let overlaps = !log.start.is_empty() || unlisted().any(|(reached, first)| reached >= first);
        has_start && overlaps && unlisted().all(|(reached, first)| reached + 1 >= first)
    }
}

/// What to do with a transaction of a binary log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TransactionTreatment {
    Apply,
    Skip,
    /// Neither this transaction nor the rest of the file is applied.
    StopReading,
    /// Nothing of this file is applied.
    Reject(BinlogMismatch),
}

/// The state of reading one binary log file, transaction by transaction.
#[derive(Debug)]
pub struct BinlogScan {
    candidate_index: usize,
    history: TransactionHistory,
    log_created_at: Timestamp,
    /// How many complete transactions were not read yet.
    unread_transactions: u64,
    /// The GTID domains in which reading has caught up with the position reached so far.
    caught_up_domains: BTreeSet<u32>,
    /// Whether this log is known to contain a GTID of the position reached so far, which proves
    /// that it continues from there.
    contains_position: bool,
    /// Logs with a higher priority. Reading switches to one of them as soon as that leaves no gap
    /// in the transactions.
    preferred_logs: Vec<LogSummary>,
    has_yielded_to_preferred: bool,
}

impl BinlogScan {
    /// Returns the index of the candidate that is being read.
    #[must_use]
    pub const fn candidate_index(&self) -> usize {
        self.candidate_index
    }

    /// Decides what to do with the next transaction of the log.
    ///
    /// # Errors
    /// If the transaction shows that this backup cannot be continued to the requested time.
    pub fn decide_treatment(
        &mut self,
        change: &LoggedTransaction,
    ) -> Result<TransactionTreatment, UnusableBackupError> {
        if self.unread_transactions == 0 || self.contains_position && self.history.has_ended() {
            return Ok(TransactionTreatment::StopReading);
        }
        if self.contains_position
            && self
                .preferred_logs
                .iter()
                .any(|log| self.history.can_continue_with(log))
        {
            self.has_yielded_to_preferred = true;
            return Ok(TransactionTreatment::StopReading);
        }
        self.unread_transactions -= 1;

        let gtid = change.gtid;
        if !self.caught_up_domains.contains(&gtid.domain) {
            match self.history.position.0.get(&gtid.domain).copied() {
                Some(reached) if gtid.sequence < reached.sequence || gtid == reached => {
                    return self.skip_known_transaction(change, gtid == reached);
                }
                // The log of a rebuilt server has no earlier transaction of this domain.
                Some(reached)
                    if !self.contains_position || gtid.sequence != reached.sequence + 1 =>
                {
                    return Ok(TransactionTreatment::Reject(BinlogMismatch::Diverged {
                        reached,
                        found: gtid,
                    }));
                }
                _ => drop(self.caught_up_domains.insert(gtid.domain)),
            }
        }

        self.extend_history(change)
    }

    /// Skips a transaction that the backup or an earlier log already contains. Rejects the log
    /// instead if the transaction's time shows that it comes from another cluster.
    fn skip_known_transaction(
        &mut self,
        change: &LoggedTransaction,
        is_last: bool,
    ) -> Result<TransactionTreatment, UnusableBackupError> {
        let history = &self.history;
        // A cluster that was created again has the same GTIDs for later transactions.
        if self.log_created_at.min(change.time) > history.committed_by {
            return Ok(TransactionTreatment::Reject(BinlogMismatch::OtherCluster(
                change.clone(),
            )));
        }
        if is_last {
            if history.last_applied.is_none()
                && history.until.is_some_and(|until| change.time > until)
            {
                return Err(UnusableBackupError::TooNew(change.clone()));
            }
            self.caught_up_domains.insert(change.gtid.domain);
            self.contains_position = true;
        }

        Ok(TransactionTreatment::Skip)
    }

    fn extend_history(
        &mut self,
        change: &LoggedTransaction,
    ) -> Result<TransactionTreatment, UnusableBackupError> {
        let history = &mut self.history;
        if history.has_ended() {
            return Ok(TransactionTreatment::Skip);
        }
        if history.until.is_some_and(|until| change.time > until) {
            history.first_excluded = Some(change.clone());
            return Ok(TransactionTreatment::Skip);
        }
        if history.last_applied.is_none()
            && history
                .earliest_next_commit
                .is_some_and(|limit| change.time < limit)
        {
            return Err(UnusableBackupError::StalePosition(change.clone()));
        }

        history.position.0.insert(change.gtid.domain, change.gtid);
        history.newest_commit_at = history.newest_commit_at.max(Some(change.time));
        history.committed_by = history.committed_by.max(change.time);
        history.last_applied = Some(change.clone());
        Ok(TransactionTreatment::Apply)
    }

    /// Records an incident event, by which the log says that a change is missing here.
    pub fn record_incident(&mut self, at: Timestamp) {
        if self.contains_position && !self.history.has_ended() {
            self.history.incident_at = Some(at);
        }
    }
}

/// Chooses which binary log files to apply after a backup, and in which order.
///
/// After a failover, the old primary may have transactions that the new one never received. To
/// leave those out, the chain switches to the log of the server that wrote last as early as
/// possible.
#[derive(Debug)]
pub struct BinlogChain<'a> {
    candidates: &'a [BinlogCandidate],
    /// The indexes of the unread candidates, the preferred ones first.
    unread_indexes: Vec<usize>,
    /// The indexes in `candidates` of the logs that were applied up to their last transaction.
    fully_applied_indexes: BTreeSet<usize>,
    rejected_logs: Vec<(usize, BinlogMismatch)>,
    pub history: TransactionHistory,
}

impl<'a> BinlogChain<'a> {
    #[must_use]
    pub fn new(candidates: &'a [BinlogCandidate], history: TransactionHistory) -> Self {
        let mut unread_indexes: Vec<usize> = (0..candidates.len()).collect();
        unread_indexes.retain(|index| {
            let log = &candidates[*index].summary;
            log.transaction_count > 0 || !log.start.is_empty()
        });
        unread_indexes.sort_by_cached_key(|index| {
            let candidate = &candidates[*index];
            (
                Reverse(log_priority(candidates, candidate)),
                candidate.name.number,
            )
        });

        Self {
            candidates,
            unread_indexes,
            fully_applied_indexes: BTreeSet::new(),
            rejected_logs: Vec::new(),
            history,
        }
    }

    /// Starts reading the next binary log. Returns `None` if the target time or an incident event
    /// is reached, or if no log continues from the current position.
    #[must_use]
    pub fn start_next_scan(&self) -> Option<BinlogScan> {
        if self.history.has_ended() {
            return None;
        }

        let can_enter = |index: &usize| {
            self.history
                .can_continue_with(&self.candidates[*index].summary)
        };
        let rank = self.unread_indexes.iter().position(can_enter)?;
        let candidate = &self.candidates[self.unread_indexes[rank]];

        let mut series = BTreeSet::from([candidate.series_key()]);
        let higher_ranked = self.unread_indexes[..rank]
            .iter()
            .map(|index| &self.candidates[*index]);
        let preferred_logs = higher_ranked.filter(|other| series.insert(other.series_key()));

        let log = &candidate.summary;
        let is_reached = |gtid: &&Gtid| self.history.position.0.get(&gtid.domain) == Some(*gtid);
        let caught_up_domains: BTreeSet<u32> = log
            .start
            .0
            .values()
            .filter(is_reached)
            .map(|gtid| gtid.domain)
            .collect();

        Some(BinlogScan {
            candidate_index: self.unread_indexes[rank],
            history: self.history.clone(),
            log_created_at: log.created_at,
            unread_transactions: log.transaction_count,
            contains_position: !caught_up_domains.is_empty(),
            caught_up_domains,
            preferred_logs: preferred_logs.map(|other| other.summary.clone()).collect(),
            has_yielded_to_preferred: false,
        })
    }

    /// Finishes reading one binary log, and returns whether its transactions are applied.
    /// `rejection` is the reason if the log was rejected while it was read.
    pub fn finish_scan(&mut self, scan: BinlogScan, rejection: Option<BinlogMismatch>) -> bool {
        let candidate = &self.candidates[scan.candidate_index];
        let is_unconnected = !scan.contains_position && scan.history != self.history;
        let rejection = rejection.or_else(|| {
            is_unconnected.then(|| BinlogMismatch::PositionNotFound(self.history.position.clone()))
        });
        if !scan.has_yielded_to_preferred {
            self.unread_indexes
                .retain(|index| *index != scan.candidate_index);
        }

        let Some(mismatch) = rejection else {
            self.history = scan.history;
            if scan.contains_position
                && candidate
                    .summary
                    .end
                    .matches_in_own_domains(&self.history.position)
            {
                self.fully_applied_indexes.insert(scan.candidate_index);
            }
            return true;
        };

        // Drop the later files of this series too: one might begin with the right GTID by chance.
        self.unread_indexes.retain(|index| {
            let other = &self.candidates[*index];
            other.series_key() != candidate.series_key()
                || other.summary.created_at < candidate.summary.created_at
        });
        self.rejected_logs.push((scan.candidate_index, mismatch));
        false
    }

    /// Returns the newest log file of the server that wrote last, if all of its transactions are
    /// applied. `is_live` selects the logs of the running cluster instead of the stored copies.
    fn fully_applied_last_log(&self, is_live: bool) -> Option<&LogSummary> {
        let candidates = self.candidates.iter().enumerate();
        let (index, tail) = candidates
            .filter(|(_, candidate)| candidate.is_live == is_live)
            .max_by_key(|(_, candidate)| {
                (
                    log_priority(self.candidates, candidate),
                    candidate.name.number,
                )
            })?;

        (self.fully_applied_indexes.contains(&index) && self.history.incident_at.is_none())
            .then_some(&tail.summary)
    }

    /// Whether the binary logs that were read from the running cluster are applied up to their end.
    #[must_use]
    pub fn has_all_live_logs(&self) -> bool {
        self.fully_applied_last_log(true).is_some()
    }

    /// Returns the latest time, in whole seconds, up to which the logs contain every transaction.
    /// `last_copied_at` is the start time of the last complete run that copied logs to the backup
    /// storage.
    #[must_use]
    pub fn last_covered_second(&self, last_copied_at: Option<Timestamp>) -> Option<Timestamp> {
        // If the last file is closed, the next one was created after the copy, or is lost.
        let stored = self.fully_applied_last_log(false).and_then(|tail| {
            match (last_copied_at, tail.closed_at) {
                (Some(last_copied_at), Some(closed)) => Some(last_copied_at.min(closed)),
                (last_copied_at, closed) => last_copied_at.or(closed),
            }
        });

        let next = self.history.first_excluded.as_ref().map(|next| next.time);
        stored
            .max(self.history.newest_commit_at)
            .max(next)?
            .checked_sub(ONE_SECOND)
            .ok()
    }

    /// Explains in one sentence why the restore cannot get further: a log was rejected,
    /// transactions are missing, or the server failed to log a change.
    #[must_use]
    pub fn describe_obstacle(&self) -> Option<String> {
        if let Some(at) = self.history.incident_at {
            return Some(format!("the server could not log a change at {at}"));
        }

        let is_relevant = |index: usize| {
            self.fully_applied_last_log(self.candidates[index].is_live)
                .is_none()
        };
        let unreached = self
            .unread_indexes
            .iter()
            .map(|index| (*index, BinlogMismatch::Gap(self.history.position.clone())));
        let mut mismatches = self.rejected_logs.iter().cloned().chain(unreached);
        let (index, mismatch) = mismatches.find(|(index, _)| is_relevant(*index))?;

        let BinlogCandidate { name, is_live, .. } = &self.candidates[index];
        Some(if *is_live {
            format!("{} of the cluster {mismatch}", name.log_name)
        } else {
            format!("the stored log {} {mismatch}", name.file_name())
        })
    }
}

/// Returns a sort key that is higher for the running cluster, and for the server that wrote last.
fn log_priority(
    candidates: &[BinlogCandidate],
    ranked: &BinlogCandidate,
) -> (bool, Option<(Option<Timestamp>, u128)>, u32) {
    let progress = |candidate: &BinlogCandidate| {
        let sequences = candidate
            .summary
            .end
            .0
            .values()
            .map(|gtid| u128::from(gtid.sequence));
        (candidate.summary.last_transaction_at, sequences.sum())
    };

    let series = candidates
        .iter()
        .filter(|candidate| candidate.series_key() == ranked.series_key());
    (
        ranked.is_live,
        series.map(progress).max(),
        ranked.name.server_id,
    )
}
