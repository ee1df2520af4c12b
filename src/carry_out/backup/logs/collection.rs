//! The logs that may continue a backup, as files on this machine.

use std::path::PathBuf;

use jiff::Timestamp;
use tempfile::TempDir;

use crate::api::{Api, PodRef};
use crate::decide::backup::logs::history::{Candidate, History};
use crate::decide::backup::logs::scope::Scope;
use crate::decide::backup::logs::{Base, LogSource, Window};
use crate::failure::Failure;
use crate::model::backup::Backup;
use crate::model::log_summary::{ServerLog, ServerLogs, StoredLogName};
use crate::model::snapshot::Snapshot;

use super::follow::{ChangeFile, follow};
use super::reader::{LogFileError, summarize};
use super::server::LogServer;
use super::{LogsError, StoredLogs, in_background};

pub struct LogCollection {
    temporary: TempDir,
    candidates: Vec<Candidate>,
    /// The file of each candidate.
    files: Vec<PathBuf>,
    /// When the last complete copy of the stored logs began.
    copied: Option<Timestamp>,
    /// Why a stored log is no candidate.
    damage: Option<String>,
}

/// The transactions between a backup and a time, of which none is missing.
pub struct Changes {
    pub(super) file: ChangeFile,
    pub history: History,
    /// Where they come from, for a sentence.
    source: String,
}

impl Changes {
    /// Where they begin and end, and what is left out, as progress lines.
    #[must_use]
    pub fn report(&self) -> Vec<String> {
        let last = match &self.history.last {
            Some(last) => format!("the last change is {}, from {}", last.gtid, last.at),
            None => "there was no change between the backup and that time".to_owned(),
        };
        let next = match &self.history.next {
            Some(next) => format!("the next one is {}, from {}", next.gtid, next.at),
            None => "they contain no later one".to_owned(),
        };
        let mut lines = vec![format!(
            "{} continue the backup without a gap: {last}; {next}",
            self.source
        )];

        let skipped = self.file.filter.skipped_statements;
        if skipped > 0 {
            lines.push(format!(
                "warning: logged statements that name no database of the backup are skipped ({skipped}); what their triggers \
                 or routines wrote to its databases is missing"
            ));
        }
        lines
    }
}

/// How far the logs of a collection lead.
struct Reach {
    history: History,
    file: Option<ChangeFile>,
    last_second: Option<Timestamp>,
    has_all_live_logs: bool,
    obstacle: Option<String>,
}

impl LogCollection {
    /// A collection without stored logs.
    ///
    /// # Errors
    /// There is no temporary folder.
    pub fn empty() -> Result<Self, LogsError> {
        Ok(Self {
            temporary: tempfile::tempdir()?,
            candidates: Vec::new(),
            files: Vec::new(),
            copied: None,
            damage: None,
        })
    }

    /// Reads the stored logs. A damaged one only limits the window.
    ///
    /// # Errors
    /// The storage cannot be read.
    pub async fn read(
        stored: &StoredLogs<'_>,
        mut progress: impl FnMut(&str),
    ) -> Result<Self, LogsError> {
        let mut collection = Self::empty()?;
        if stored.names().await?.is_empty() {
            return Ok(collection);
        }
        progress(&format!("reading the binary logs in {}", stored.display()));

        // In this order, a copy that runs meanwhile only adds logs.
        collection.copied = stored.copied().await?;
        for name in stored.names().await? {
            let file = stored
                .local_file(&name, collection.temporary.path())
                .await?;
            match summarize(file.clone()).await {
                Ok((summary, _)) => collection.add(
                    Candidate {
                        name,
                        is_live: false,
                        summary,
                    },
                    file,
                ),
                Err(source) => {
                    let name = format!("the stored log {}", name.file());
                    collection.damage = Some(LogsError::File { name, source }.to_string());
                    collection.copied = None;
                }
            }
        }
        Ok(collection)
    }

    fn add(&mut self, candidate: Candidate, file: PathBuf) {
        self.candidates.push(candidate);
        self.files.push(file);
    }

    /// The times that can be restored. Of a running cluster, only the list of its logs is read.
    ///
    /// # Errors
    /// A stored log cannot be read again.
    pub async fn window(
        &self,
        backup: &Backup,
        cluster: Option<(&Api, &Snapshot)>,
    ) -> Result<Window, LogsError> {
        let base = match Base::of(backup) {
            Ok(base) => base,
            Err(error) => return Ok(Window::closed(backup, error.to_string())),
        };
        let reach = match self.follow(History::new(&base, None), None).await {
            Err(LogsError::UnusableBase(error)) => {
                return Ok(Window::closed(backup, error.to_string()));
            }
            reach => reach?,
        };

        let Some((api, seen)) = cluster else {
            return Ok(self.window_of(
                backup,
                &reach,
                Some("no cluster runs that could have later ones".to_owned()),
            ));
        };
        Ok(
            match LiveLogs::list(api, seen, backup, &reach.history).await {
                Ok(_) if reach.history.incident.is_some() => self.window_of(backup, &reach, None),
                Ok(live) if live.may_lag.is_some() => self.window_of(backup, &reach, live.may_lag),
                Ok(_) => Window {
                    until: seen.taken,
                    limit: None,
                    ..self.window_of(backup, &reach, None)
                },
                Err(error) => self.window_of(backup, &reach, Some(error.to_string())),
            },
        )
    }

    /// The changes up to and including the second `until`. The cluster is asked only for what the
    /// stored logs lack.
    ///
    /// # Errors
    /// The logs do not cover that time; the refusal names their window.
    pub async fn changes_until(
        mut self,
        api: &Api,
        seen: &Snapshot,
        backup: &Backup,
        until: Timestamp,
        progress: impl FnMut(&str),
    ) -> Result<Changes, Failure> {
        let history = History::new(&Base::for_time(backup, until, seen.taken)?, Some(until));
        let scope = Some(Scope::of(backup));
        let stored = self.follow(history.clone(), scope.clone()).await?;
        if stored.last_second >= Some(until) {
            return Ok(stored.into_changes("the stored binary logs".to_owned()));
        }

        let live = match LiveLogs::list(api, seen, backup, &stored.history).await {
            Ok(live) => live,
            Err(error @ LogsError::Discontinuity(_)) => {
                return Err(self
                    .window_of(backup, &stored, Some(error.to_string()))
                    .refuse(until));
            }
            Err(error) => return Err(error.into()),
        };
        let is_complete = self.fetch(&live, until, progress).await? && live.may_lag.is_none();
        let both = self.follow(history, scope).await?;
        if both.last_second < Some(until) && !(is_complete && both.has_all_live_logs) {
            let further = if stored.last_second > both.last_second {
                &stored
            } else {
                &both
            };
            let limit = both
                .obstacle
                .clone()
                .filter(|_| further.obstacle != both.obstacle)
                .or(live.may_lag);
            return Err(self.window_of(backup, further, limit).refuse(until));
        }

        let pod = &live.server.pod.name;
        Ok(both.into_changes(match stored.history.last {
            Some(_) => format!("the stored binary logs and those of {pod}"),
            None => format!("the binary logs of {pod}"),
        }))
    }

    /// Adds the logs of the cluster up to the first one with a transaction after `until`. Returns
    /// whether these are all.
    async fn fetch(
        &mut self,
        live: &LiveLogs<'_>,
        until: Timestamp,
        mut progress: impl FnMut(&str),
    ) -> Result<bool, LogsError> {
        progress(&format!(
            "reading the binary logs of {}",
            live.server.pod.name
        ));
        for (index, log) in live.needed.iter().enumerate() {
            let name = StoredLogName::new(live.logs.server_id, &log.name).ok_or_else(|| {
                LogsError::File {
                    name: log.name.clone(),
                    source: LogFileError::OtherFormat,
                }
            })?;
            let file = self.temporary.path().join(format!("live-{index}"));
            let summary = live.server.fetch(&live.logs, log, &file).await?.summary;
            let is_beyond = summary.newest > Some(until);
            self.add(
                Candidate {
                    name,
                    is_live: true,
                    summary,
                },
                file,
            );
            if is_beyond {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// `scope`: the transactions are written to a file, for a server with these databases.
    async fn follow(&self, history: History, scope: Option<Scope>) -> Result<Reach, LogsError> {
        let (candidates, files, copied) =
            (self.candidates.clone(), self.files.clone(), self.copied);
        in_background(move || {
            let mut file = scope.map(ChangeFile::create).transpose()?;
            let route = follow(&candidates, &files, history, file.as_mut())?;
            Ok(Reach {
                last_second: route.last_second(copied),
                has_all_live_logs: route.has_all_live_logs(),
                obstacle: route.obstacle(),
                history: route.history,
                file,
            })
        })
        .await
    }

    /// `of_cluster`: why the running cluster does not extend it.
    fn window_of(&self, backup: &Backup, reach: &Reach, of_cluster: Option<String>) -> Window {
        let from = backup.as_of();
        let stored_until = reach.last_second.filter(|last| *last >= from);
        let is_empty = self.candidates.is_empty() && self.damage.is_none();
        let limits = [self.damage.clone(), reach.obstacle.clone(), of_cluster];
        let limits: Vec<String> = limits.into_iter().flatten().collect();
        Window {
            from,
            stored_until: stored_until.filter(|_| !is_empty),
            until: stored_until.unwrap_or(from),
            limit: (!limits.is_empty()).then(|| limits.join("; ")),
        }
    }
}

impl Reach {
    fn into_changes(self, source: String) -> Changes {
        let file = self.file.expect("a scope was given");
        Changes {
            file,
            history: self.history,
            source,
        }
    }
}

/// The logs of the running cluster that continue a history.
struct LiveLogs<'a> {
    server: LogServer<'a>,
    logs: ServerLogs,
    needed: Vec<ServerLog>,
    /// Why the cluster may have committed transactions after the end of these logs.
    may_lag: Option<String>,
}

impl<'a> LiveLogs<'a> {
    async fn list(
        api: &'a Api,
        seen: &Snapshot,
        backup: &Backup,
        history: &History,
    ) -> Result<Self, LogsError> {
        let source = LogSource::choose(seen, backup)?;
        let server = LogServer {
            api,
            pod: PodRef::of(&seen.objects.stateful_set, source.ordinal),
        };
        let current = match LogSource::choose_current(seen, backup) {
            Ok(_) => server.list(source.is_galera_member()).await,
            Err(error) => Err(error.into()),
        };
        let (logs, may_lag) = match current {
            Ok(logs) => (logs, None),
            Err(error) => (server.list(false).await?, Some(error.to_string())),
        };

        let needed = source.files_after(&logs, &history.end())?.to_vec();
        Ok(Self {
            server,
            logs,
            needed,
            may_lag,
        })
    }
}
