//! Collects the binary logs that may continue a backup, as files on this machine.

use std::path::PathBuf;

use jiff::Timestamp;
use tempfile::TempDir;

use api::{Api, PodRef};
use diagnose::backup::logs::history::{BinlogCandidate, ReplayProgress};
use diagnose::backup::logs::scope::BackupScope;
use diagnose::backup::logs::{BinlogSource, ReplayStartPoint, RestorableRange};
use model::backup::BackupDescription;
use model::backup::settings::{ServerSettings, settings_in_order};
use model::cluster::snapshot::Snapshot;
use model::failure::Failure;
use model::replication::log_summary::{ServerBinlogFile, ServerLogs, StoredLogName};

use crate::backup::run_in_thread;

use super::follow::{BinlogReplayFile, build_binlog_chain};
use super::reader::{BinlogFileError, summarize_log};
use super::server::BinlogServer;
use super::{BinlogError, StoredBinlogs};

pub struct BinlogCollection {
    temp_dir: TempDir,
    candidate_logs: Vec<BinlogCandidate>,
    /// The local path of each candidate binary log, in the same order as the candidates.
    candidate_log_paths: Vec<PathBuf>,
    /// The start time of the last `backup logs` run that copied binary logs to the storage and
    /// finished.
    last_copied_at: Option<Timestamp>,
    /// The error message for a stored binary log that is damaged and cannot be used.
    damage_message: Option<String>,
    settings: Vec<ServerSettings>,
}

/// The complete sequence of transactions between a backup and a point in time.
pub struct TransactionsToReplay {
    pub(super) file: BinlogReplayFile,
    pub history: ReplayProgress,
    /// Those of the servers that wrote the transactions, in order. Empty if none were recorded.
    pub settings: Vec<ServerSettings>,
    /// Which logs the transactions come from, as a phrase for messages.
    origin_description: String,
}

impl TransactionsToReplay {
    /// Returns progress lines that say where the changes end and what was skipped.
    #[must_use]
    pub fn progress_lines(&self) -> Vec<String> {
        let last = match &self.history.last_applied {
            Some(last) => format!("the last change is {}, from {}", last.gtid, last.time),
            None => "there was no change between the backup and that time".to_owned(),
        };
        let next = match &self.history.first_excluded {
            Some(next) => format!("the next one is {}, from {}", next.gtid, next.time),
            None => "they contain no later one".to_owned(),
        };
        let mut lines = vec![format!(
            "{} continue the backup without a gap: {last}; {next}",
            self.origin_description
        )];

        if self.settings.is_empty() && self.history.last_applied.is_some() {
            lines.push("warning: this backup does not record its server's time zone and settings, so statements are replayed with those of the cluster".to_owned());
        }
        let skipped = self.file.filter.skipped_statement_count;
        if skipped > 0 {
            lines.push(format!(
                "warning: logged statements that name no database of the backup are skipped ({skipped}); what their triggers \
                 or routines wrote to its databases is missing"
            ));
        }
        lines
    }
}

/// How far past a backup the collected binary logs reach without a gap.
struct BinlogCoverage {
    history: ReplayProgress,
    file: Option<BinlogReplayFile>,
    last_covered_second: Option<Timestamp>,
    has_all_server_logs: bool,
    end_of_coverage_reason: Option<String>,
}

impl BinlogCollection {
    /// Creates a collection without stored logs.
    ///
    /// # Errors
    /// If no temporary folder can be created.
    pub fn empty() -> Result<Self, BinlogError> {
        Ok(Self {
            temp_dir: tempfile::tempdir()?,
            candidate_logs: Vec::new(),
            candidate_log_paths: Vec::new(),
            last_copied_at: None,
            damage_message: None,
            settings: Vec::new(),
        })
    }

    /// Reads the stored logs. A damaged log is not an error; it only limits the restore window.
    pub async fn from_stored(
        stored: &StoredBinlogs<'_>,
        mut report_progress: impl FnMut(&str),
    ) -> Result<Self, BinlogError> {
        let mut collection = Self::empty()?;
        if stored.list_names().await?.is_empty() {
            return Ok(collection);
        }

        report_progress(&format!(
            "reading the binary logs in {}",
            stored.display_name()
        ));

        // The time is read before the names, so a copy that runs meanwhile only adds logs.
        collection.last_copied_at = stored.last_copied_at().await?;
        collection.settings = stored.read_settings().await?;
        for name in stored.list_names().await? {
            let file = stored.local_file(&name, collection.temp_dir.path()).await?;
            match summarize_log(file.clone()).await {
                Ok((summary, _)) => collection.add_candidate(
                    BinlogCandidate {
                        name,
                        is_from_running_cluster: false,
                        summary,
                    },
                    file,
                ),
                Err(source) => {
                    let name = format!("the stored log {}", name.file_name());
                    collection.damage_message =
                        Some(BinlogError::UnusableFile { name, source }.to_string());
                    collection.last_copied_at = None;
                }
            }
        }

        Ok(collection)
    }

    fn add_candidate(&mut self, candidate: BinlogCandidate, file: PathBuf) {
        self.candidate_logs.push(candidate);
        self.candidate_log_paths.push(file);
    }

    /// Returns the period to which the backup can be restored with binary logs. If a running
    /// `cluster` is given, its binary logs are listed but not downloaded.
    ///
    /// # Errors
    /// If a stored log cannot be read.
    pub async fn restore_window(
        &self,
        backup: &BackupDescription,
        cluster: Option<(&Api, &Snapshot)>,
    ) -> Result<RestorableRange, BinlogError> {
        let base = match ReplayStartPoint::from_backup(backup) {
            Ok(base) => base,
            Err(error) => return Ok(RestorableRange::backup_only(backup, error.to_string())),
        };
        let coverage = match self
            .compute_coverage(ReplayProgress::new(&base, None), None)
            .await
        {
            Err(BinlogError::UnusableBaseBackup(error)) => {
                return Ok(RestorableRange::backup_only(backup, error.to_string()));
            }
            coverage => coverage?,
        };

        let Some((api, snapshot)) = cluster else {
            return Ok(self.build_restore_window(
                backup,
                &coverage,
                Some("no cluster runs that could have later ones".to_owned()),
            ));
        };

        Ok(
            match LiveBinlogs::list(api, snapshot, backup, &coverage.history).await {
                Ok(_) if coverage.history.incident_event_time.is_some() => {
                    self.build_restore_window(backup, &coverage, None)
                }
                Ok(live) if live.possibly_outdated_reason.is_some() => {
                    self.build_restore_window(backup, &coverage, live.possibly_outdated_reason)
                }
                Ok(_) => RestorableRange {
                    until: snapshot.taken_at,
                    limit_reason: None,
                    ..self.build_restore_window(backup, &coverage, None)
                },
                Err(error) => self.build_restore_window(backup, &coverage, Some(error.to_string())),
            },
        )
    }

    /// Collects the transactions from the backup up to the time `until`, including that whole
    /// second. Binary logs are only downloaded from the cluster if the stored ones are not enough.
    ///
    /// # Errors
    /// If the logs do not cover that time. The refusal names the period that they cover.
    pub async fn changes_until(
        mut self,
        api: &Api,
        snapshot: &Snapshot,
        backup: &BackupDescription,
        until: Timestamp,
        report_progress: impl FnMut(&str),
    ) -> Result<TransactionsToReplay, Failure> {
        let history = ReplayProgress::new(
            &ReplayStartPoint::for_target_time(backup, until, snapshot.taken_at)?,
            Some(until),
        );
        let scope = Some(BackupScope::from_backup(backup));
        let stored_coverage = self
            .compute_coverage(history.clone(), scope.clone())
            .await?;

        if stored_coverage.last_covered_second >= Some(until) {
            return Ok(stored_coverage.into_changes(
                backup,
                self.settings,
                "the stored binary logs".to_owned(),
            ));
        }

        let live = match LiveBinlogs::list(api, snapshot, backup, &stored_coverage.history).await {
            Ok(live) => live,
            Err(error @ (BinlogError::Discontinuity(_) | BinlogError::NoPrivilege(_))) => {
                return Err(self
                    .build_restore_window(backup, &stored_coverage, Some(error.to_string()))
                    .target_time_too_late_failure(until));
            }
            Err(error) => return Err(error.into()),
        };

        let is_complete = self
            .fetch_server_logs(&live, until, report_progress)
            .await?
            && live.possibly_outdated_reason.is_none();
        let combined_coverage = self.compute_coverage(history, scope).await?;
        if combined_coverage.last_covered_second < Some(until)
            && !(is_complete && combined_coverage.has_all_server_logs)
        {
            let best_coverage =
                if stored_coverage.last_covered_second > combined_coverage.last_covered_second {
                    &stored_coverage
                } else {
                    &combined_coverage
                };
            let limit = combined_coverage
                .end_of_coverage_reason
                .clone()
                .filter(|_| {
                    best_coverage.end_of_coverage_reason != combined_coverage.end_of_coverage_reason
                })
                .or(live.possibly_outdated_reason);
            return Err(self
                .build_restore_window(backup, best_coverage, limit)
                .target_time_too_late_failure(until));
        }

        self.settings.extend(live.server.read_settings().await?);
        let pod = &live.server.pod.name;
        Ok(combined_coverage.into_changes(
            backup,
            self.settings,
            match stored_coverage.history.last_applied {
                Some(_) => format!("the stored binary logs and those of {pod}"),
                None => format!("the binary logs of {pod}"),
            },
        ))
    }

    /// Downloads the binary logs of the running cluster into this collection, up to and including
    /// the first log with a transaction later than `until`. Returns `true` if no log has such a
    /// transaction, so that the end of the logs was reached.
    async fn fetch_server_logs(
        &mut self,
        live: &LiveBinlogs<'_>,
        until: Timestamp,
        mut report_progress: impl FnMut(&str),
    ) -> Result<bool, BinlogError> {
        report_progress(&format!(
            "reading the binary logs of {}",
            live.server.pod.name
        ));

        for (index, log) in live.needed_logs.iter().enumerate() {
            let name = StoredLogName::new(live.logs.server_id, &log.name).ok_or_else(|| {
                BinlogError::UnusableFile {
                    name: log.name.clone(),
                    source: BinlogFileError::NotABinlog,
                }
            })?;
            let file = self.temp_dir.path().join(format!("live-{index}"));
            let summary = live.server.fetch_log(&live.logs, log, &file).await?.summary;
            let is_past_target = summary.last_transaction_at > Some(until);
            self.add_candidate(
                BinlogCandidate {
                    name,
                    is_from_running_cluster: true,
                    summary,
                },
                file,
            );
            if is_past_target {
                return Ok(false);
            }
        }

        Ok(true)
    }

    /// Reads the collected binary logs to find how far they extend `history` without a gap. If
    /// `scope` is given, the transactions for its databases are also written to a file.
    async fn compute_coverage(
        &self,
        history: ReplayProgress,
        scope: Option<BackupScope>,
    ) -> Result<BinlogCoverage, BinlogError> {
        let candidates = self.candidate_logs.clone();
        let files = self.candidate_log_paths.clone();
        let last_copied_at = self.last_copied_at;
        run_in_thread(move || {
            let mut file = scope.map(BinlogReplayFile::create).transpose()?;
            let route = build_binlog_chain(&candidates, &files, history, file.as_mut())?;
            Ok(BinlogCoverage {
                last_covered_second: route.last_covered_second(last_copied_at),
                has_all_server_logs: route.has_applied_all_cluster_logs(),
                end_of_coverage_reason: route.describe_obstacle(),
                history: route.progress,
                file,
            })
        })
        .await
    }

    /// Builds the time range to which the backup can be restored with the binary logs in
    /// `coverage`. `cluster_limit` is the reason, if any, why the running cluster's binary logs
    /// cannot extend the range.
    fn build_restore_window(
        &self,
        backup: &BackupDescription,
        coverage: &BinlogCoverage,
        cluster_limit: Option<String>,
    ) -> RestorableRange {
        let from = backup.as_of();
        let stored_until = coverage.last_covered_second.filter(|last| *last >= from);
        let is_empty = self.candidate_logs.is_empty() && self.damage_message.is_none();
        let limits = [
            self.damage_message.clone(),
            coverage.end_of_coverage_reason.clone(),
            cluster_limit,
        ];
        let limits: Vec<String> = limits.into_iter().flatten().collect();

        RestorableRange {
            from,
            stored_logs_cover_until: stored_until.filter(|_| !is_empty),
            until: stored_until.unwrap_or(from),
            limit_reason: (!limits.is_empty()).then(|| limits.join("; ")),
        }
    }
}

impl BinlogCoverage {
    fn into_changes(
        self,
        backup: &BackupDescription,
        settings: Vec<ServerSettings>,
        origin_description: String,
    ) -> TransactionsToReplay {
        let file = self.file.expect("a scope was given");
        let from = backup.as_of();
        let until = self
            .history
            .last_applied
            .as_ref()
            .map_or(from, |it| it.time);
        TransactionsToReplay {
            file,
            settings: settings_in_order(
                backup.contents.server_settings.as_ref(),
                settings,
                (from, until),
            ),
            history: self.history,
            origin_description,
        }
    }
}

/// The binary logs on a running server that are needed to roll a backup forward.
struct LiveBinlogs<'a> {
    server: BinlogServer<'a>,
    logs: ServerLogs,
    needed_logs: Vec<ServerBinlogFile>,
    /// The reason why the cluster may have newer transactions than these binary logs contain;
    /// `None` if the logs are up to date.
    possibly_outdated_reason: Option<String>,
}

impl<'a> LiveBinlogs<'a> {
    async fn list(
        api: &'a Api,
        snapshot: &Snapshot,
        backup: &BackupDescription,
        history: &ReplayProgress,
    ) -> Result<Self, BinlogError> {
        let source = BinlogSource::choose(snapshot, backup)?;
        let server = BinlogServer {
            api,
            pod: PodRef::for_member(snapshot, source.ordinal),
        };

        let current = match BinlogSource::choose_with_latest_commits(snapshot, backup) {
            Ok(_) => server.list_logs(source.is_galera_member()).await,
            Err(error) => Err(error.into()),
        };
        let (logs, possibly_outdated_reason) = match current {
            Ok(logs) => (logs, None),
            Err(error) => (server.list_logs(false).await?, Some(error.to_string())),
        };

        let needed_logs = source
            .files_after(&logs, &history.to_replay_base())?
            .to_vec();
        Ok(Self {
            server,
            logs,
            needed_logs,
            possibly_outdated_reason,
        })
    }
}
