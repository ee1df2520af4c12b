//! Follows the transactions after a backup through binary logs, and proves that none is missing.
//!
//! A log is entered only at a GTID that the history has reached: either its GTID list names it, or
//! it contains that transaction. From there on, the order of the log decides.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use jiff::{SignedDuration, Timestamp};

use model::replication::changes::LoggedTransaction;
use model::replication::gtid::{Gtid, GtidList};
use model::replication::log_summary::{LogSummary, StoredLogName};

use super::ReplayStartPoint;

const ONE_SECOND: SignedDuration = SignedDuration::from_secs(1);

/// A binary log file that may contain transactions to apply after a backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BinlogCandidate {
    pub name: StoredLogName,
    /// Whether the log comes from the running cluster, and not from the stored copies.
    pub is_from_running_cluster: bool,
    pub summary: LogSummary,
}

impl BinlogCandidate {
    /// Returns a key that is equal for all files of one server's binary log: whether the file comes
    /// from the running cluster, and the server id.
    const fn server_log_key(&self) -> (bool, u32) {
        (self.is_from_running_cluster, self.name.server_id)
    }
}

/// Why a binary log file cannot be applied after the backup and the logs that were already
/// accepted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BinlogMismatch {
    #[error("belongs to another cluster: there, {} is from {}", .0.gtid, .0.time)]
    OtherCluster(LoggedTransaction),
    #[error("does not contain {reached_gtid}, and continues with {found_gtid}")]
    Diverged {
        reached_gtid: Gtid,
        found_gtid: Gtid,
    },
    #[error("does not contain {0}")]
    PositionNotFound(GtidList),
    #[error("does not continue {0}: transactions are missing")]
    Gap(GtidList),
}

/// Why no binary log can continue a backup to the requested time.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UnusableBackupError {
    #[error("the backup already contains {}, from {}: choose a later time, or an older backup", .0.gtid, .0.time)]
    NewerThanTargetTime(LoggedTransaction),
    #[error(
        "the GTID position of the backup is older than its data: {} follows it, and is from {}. A dump of a replica \
         without log_slave_updates has such a position",
        .0.gtid, .0.time
    )]
    PositionOlderThanData(LoggedTransaction),
}

/// The progress of a point-in-time restore: the GTID position reached by following the transactions
/// after a backup, and where to stop.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplayProgress {
    pub position: GtidList,
    /// The last transaction that is applied, or `None` if there is none after the backup.
    pub last_applied: Option<LoggedTransaction>,
    /// The first transaction after the requested time, or `None` if none was found.
    pub first_excluded: Option<LoggedTransaction>,
    /// An upper bound for the commit time of all transactions up to `position`.
    commit_time_upper_bound: Timestamp,
    /// The latest time of any applied transaction.
    newest_commit_at: Option<Timestamp>,
    /// The time of an incident event, by which the server reports that it failed to log a change.
    /// No later transaction is applied.
    pub incident_event_time: Option<Timestamp>,
    target_time: Option<Timestamp>,
    min_next_commit_time: Option<Timestamp>,
}

impl ReplayProgress {
    /// Creates the progress of a replay that starts at `base`. `target_time` is the last second to
    /// apply; `None` applies everything.
    #[must_use]
    pub fn new(base: &ReplayStartPoint, target_time: Option<Timestamp>) -> Self {
        Self {
            position: base.position.clone(),
            last_applied: None,
            first_excluded: None,
            commit_time_upper_bound: base.commit_time_upper_bound,
            newest_commit_at: None,
            incident_event_time: None,
            target_time,
            min_next_commit_time: base.min_next_commit_time,
        }
    }

    /// Returns the position reached so far, as the starting point for further binary logs.
    #[must_use]
    pub fn to_replay_base(&self) -> ReplayStartPoint {
        ReplayStartPoint {
            position: self.position.clone(),
            commit_time_upper_bound: self.commit_time_upper_bound,
            min_next_commit_time: None,
        }
    }

    #[must_use]
    pub const fn has_ended(&self) -> bool {
        self.first_excluded.is_some() || self.incident_event_time.is_some()
    }

    /// Whether reading can continue in `log` from the position reached so far, without missing a
    /// transaction.
    fn can_continue_with(&self, log: &LogSummary) -> bool {
        let reached = |domain: &u32| self.position.0.get(domain).map(|gtid| gtid.sequence);
        let has_start = log
            .start_position
            .0
            .values()
            .all(|gtid| reached(&gtid.domain) >= Some(gtid.sequence));

        // The log of a rebuilt server does not record where it begins.
        let unlisted = || {
            let unlisted = log
                .first_sequence_by_domain
                .iter()
                .filter(|(domain, _)| !log.start_position.0.contains_key(domain));
            unlisted.filter_map(|(domain, first)| Some((reached(domain)?, *first)))
        };
        let overlaps =
            !log.start_position.is_empty() || unlisted().any(|(reached, first)| reached >= first);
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
    /// The whole binary log file is rejected, so none of its transactions is applied.
    Reject(BinlogMismatch),
}

/// The state of reading one binary log file, transaction by transaction.
#[derive(Debug)]
pub struct BinlogScan {
    candidate_index: usize,
    progress: ReplayProgress,
    log_created_at: Timestamp,
    /// How many complete transactions were not read yet.
    unread_transaction_count: u64,
    /// The GTID domains in which reading has caught up with the position reached so far.
    caught_up_domains: BTreeSet<u32>,
    /// Whether this log is known to contain a GTID of the position reached so far, which proves
    /// that it continues from there.
    contains_reached_position: bool,
    /// Logs with a higher priority. Reading switches to one of them as soon as that leaves no gap
    /// in the transactions.
    preferred_logs: Vec<LogSummary>,
    stopped_for_preferred_log: bool,
}

impl BinlogScan {
    /// Returns the index of the binary log file that is being read, in the list of all candidate
    /// files.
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
        if self.unread_transaction_count == 0
            || self.contains_reached_position && self.progress.has_ended()
        {
            return Ok(TransactionTreatment::StopReading);
        }
        if self.contains_reached_position
            && self
                .preferred_logs
                .iter()
                .any(|log| self.progress.can_continue_with(log))
        {
            self.stopped_for_preferred_log = true;
            return Ok(TransactionTreatment::StopReading);
        }
        self.unread_transaction_count -= 1;

        let gtid = change.gtid;
        if !self.caught_up_domains.contains(&gtid.domain) {
            match self.progress.position.0.get(&gtid.domain).copied() {
                Some(reached) if gtid.sequence < reached.sequence || gtid == reached => {
                    return self.skip_already_applied_transaction(change, gtid == reached);
                }
                // The log of a rebuilt server has no earlier transaction of this domain.
                Some(reached_gtid)
                    if !self.contains_reached_position
                        || gtid.sequence != reached_gtid.sequence + 1 =>
                {
                    return Ok(TransactionTreatment::Reject(BinlogMismatch::Diverged {
                        reached_gtid,
                        found_gtid: gtid,
                    }));
                }
                _ => drop(self.caught_up_domains.insert(gtid.domain)),
            }
        }

        self.record_new_transaction(change)
    }

    /// Skips a transaction that the backup or an earlier log already contains. Rejects the log
    /// instead if the transaction's time shows that it comes from another cluster.
    fn skip_already_applied_transaction(
        &mut self,
        change: &LoggedTransaction,
        is_last: bool,
    ) -> Result<TransactionTreatment, UnusableBackupError> {
        let history = &self.progress;
        // A cluster that was created again has the same GTIDs for later transactions.
        if self.log_created_at.min(change.time) > history.commit_time_upper_bound {
            return Ok(TransactionTreatment::Reject(BinlogMismatch::OtherCluster(
                change.clone(),
            )));
        }
        if is_last {
            if history.last_applied.is_none()
                && history.target_time.is_some_and(|until| change.time > until)
            {
                return Err(UnusableBackupError::NewerThanTargetTime(change.clone()));
            }
            self.caught_up_domains.insert(change.gtid.domain);
            self.contains_reached_position = true;
        }

        Ok(TransactionTreatment::Skip)
    }

    fn record_new_transaction(
        &mut self,
        change: &LoggedTransaction,
    ) -> Result<TransactionTreatment, UnusableBackupError> {
        let history = &mut self.progress;
        if history.has_ended() {
            return Ok(TransactionTreatment::Skip);
        }
        if history.target_time.is_some_and(|until| change.time > until) {
            history.first_excluded = Some(change.clone());
            return Ok(TransactionTreatment::Skip);
        }
        if history.last_applied.is_none()
            && history
                .min_next_commit_time
                .is_some_and(|limit| change.time < limit)
        {
            return Err(UnusableBackupError::PositionOlderThanData(change.clone()));
        }

        history.position.0.insert(change.gtid.domain, change.gtid);
        history.newest_commit_at = history.newest_commit_at.max(Some(change.time));
        history.commit_time_upper_bound = history.commit_time_upper_bound.max(change.time);
        history.last_applied = Some(change.clone());
        Ok(TransactionTreatment::Apply)
    }

    /// Records that the binary log has an incident event at the time `at`. With such an event, the
    /// server reports that it failed to log a change.
    pub fn record_incident(&mut self, at: Timestamp) {
        if self.contains_reached_position && !self.progress.has_ended() {
            self.progress.incident_event_time = Some(at);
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
    unread_candidate_indexes: Vec<usize>,
    /// The indexes in `candidates` of the logs that were applied up to their last transaction.
    fully_applied_indexes: BTreeSet<usize>,
    rejected_logs: Vec<(usize, BinlogMismatch)>,
    pub progress: ReplayProgress,
}

impl<'a> BinlogChain<'a> {
    #[must_use]
    pub fn new(candidates: &'a [BinlogCandidate], progress: ReplayProgress) -> Self {
        let mut unread_candidate_indexes: Vec<usize> = (0..candidates.len()).collect();
        unread_candidate_indexes.retain(|index| {
            let log = &candidates[*index].summary;
            log.transaction_count > 0 || !log.start_position.is_empty()
        });
        unread_candidate_indexes.sort_by_cached_key(|index| {
            let candidate = &candidates[*index];
            (
                Reverse(log_priority(candidates, candidate)),
                candidate.name.file_number,
            )
        });

        Self {
            candidates,
            unread_candidate_indexes,
            fully_applied_indexes: BTreeSet::new(),
            rejected_logs: Vec::new(),
            progress,
        }
    }

    /// Starts reading the next binary log. Returns `None` if the target time or an incident event
    /// is reached, or if no log continues from the current position.
    #[must_use]
    pub fn start_next_scan(&self) -> Option<BinlogScan> {
        if self.progress.has_ended() {
            return None;
        }

        let can_enter = |index: &usize| {
            self.progress
                .can_continue_with(&self.candidates[*index].summary)
        };
        let rank = self.unread_candidate_indexes.iter().position(can_enter)?;
        let candidate = &self.candidates[self.unread_candidate_indexes[rank]];

        let mut series = BTreeSet::from([candidate.server_log_key()]);
        let higher_ranked = self.unread_candidate_indexes[..rank]
            .iter()
            .map(|index| &self.candidates[*index]);
        let preferred_logs = higher_ranked.filter(|other| series.insert(other.server_log_key()));

        let log = &candidate.summary;
        let is_reached = |gtid: &&Gtid| self.progress.position.0.get(&gtid.domain) == Some(*gtid);
        let caught_up_domains: BTreeSet<u32> = log
            .start_position
            .0
            .values()
            .filter(is_reached)
            .map(|gtid| gtid.domain)
            .collect();

        Some(BinlogScan {
            candidate_index: self.unread_candidate_indexes[rank],
            progress: self.progress.clone(),
            log_created_at: log.created_at,
            unread_transaction_count: log.transaction_count,
            contains_reached_position: !caught_up_domains.is_empty(),
            caught_up_domains,
            preferred_logs: preferred_logs.map(|other| other.summary.clone()).collect(),
            stopped_for_preferred_log: false,
        })
    }

    /// Finishes reading one binary log, and returns whether its transactions are applied.
    /// `rejection` is the reason if the log was rejected while it was read.
    pub fn finish_scan(&mut self, scan: BinlogScan, rejection: Option<BinlogMismatch>) -> bool {
        let candidate = &self.candidates[scan.candidate_index];
        let is_unconnected = !scan.contains_reached_position && scan.progress != self.progress;
        let rejection = rejection.or_else(|| {
            is_unconnected.then(|| BinlogMismatch::PositionNotFound(self.progress.position.clone()))
        });
        if !scan.stopped_for_preferred_log {
            self.unread_candidate_indexes
                .retain(|index| *index != scan.candidate_index);
        }

        let Some(mismatch) = rejection else {
            self.progress = scan.progress;
            if scan.contains_reached_position
                && candidate
                    .summary
                    .end_position
                    .matches_in_own_domains(&self.progress.position)
            {
                self.fully_applied_indexes.insert(scan.candidate_index);
            }
            return true;
        };

        // Drop the later files of this series too: one might begin with the right GTID by chance.
        self.unread_candidate_indexes.retain(|index| {
            let other = &self.candidates[*index];
            other.server_log_key() != candidate.server_log_key()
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
            .filter(|(_, candidate)| candidate.is_from_running_cluster == is_live)
            .max_by_key(|(_, candidate)| {
                (
                    log_priority(self.candidates, candidate),
                    candidate.name.file_number,
                )
            })?;

        (self.fully_applied_indexes.contains(&index) && self.progress.incident_event_time.is_none())
            .then_some(&tail.summary)
    }

    /// Whether the binary logs that were read from the running cluster are applied up to their end.
    #[must_use]
    pub fn has_applied_all_cluster_logs(&self) -> bool {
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

        let next = self.progress.first_excluded.as_ref().map(|next| next.time);
        stored
            .max(self.progress.newest_commit_at)
            .max(next)?
            .checked_sub(ONE_SECOND)
            .ok()
    }

    /// Explains in one sentence why the restore cannot get further: a log was rejected,
    /// transactions are missing, or the server failed to log a change.
    #[must_use]
    pub fn describe_obstacle(&self) -> Option<String> {
        if let Some(at) = self.progress.incident_event_time {
            return Some(format!("the server could not log a change at {at}"));
        }

        let is_relevant = |index: usize| {
            self.fully_applied_last_log(self.candidates[index].is_from_running_cluster)
                .is_none()
        };
        let unreached = self
            .unread_candidate_indexes
            .iter()
            .map(|index| (*index, BinlogMismatch::Gap(self.progress.position.clone())));
        let mut mismatches = self.rejected_logs.iter().cloned().chain(unreached);
        let (index, mismatch) = mismatches.find(|(index, _)| is_relevant(*index))?;

        let BinlogCandidate {
            name,
            is_from_running_cluster,
            ..
        } = &self.candidates[index];
        Some(if *is_from_running_cluster {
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
            .end_position
            .0
            .values()
            .map(|gtid| u128::from(gtid.sequence));
        (candidate.summary.last_transaction_at, sequences.sum())
    };

    let series = candidates
        .iter()
        .filter(|candidate| candidate.server_log_key() == ranked.server_log_key());
    (
        ranked.is_from_running_cluster,
        series.map(progress).max(),
        ranked.name.server_id,
    )
}
