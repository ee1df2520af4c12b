//! The screen of `backup show`.

use jiff::Timestamp;
use serde::Serialize;

use super::Screen;
use super::age::age;
use super::operator_restore::{RestoreStatus, show_restores};
use super::status::LastBackupStatus;
use super::style::Label;
use super::styled::{Column, Span, Styled};
use crate::decide::backup::logs::Window;
use crate::decide::backup::operator_restore::RestoreRun;
use crate::decide::schedules::{Schedule, ScheduleState};
use crate::failure::Exit;
use crate::model::backup::Backup;
use crate::model::fact::{Fact, Why};
use crate::model::schedule::BackupCronJob;
use crate::model::snapshot::Snapshot;

/// What is recorded about the backups of a cluster. Of a backup, only the description and the stored logs are read.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct BackupSummary {
    pub namespace: String,
    pub name: String,
    pub taken: Timestamp,
    /// `false`: the cluster of the backup of `--from` does not exist in this namespace.
    pub cluster_exists: bool,
    /// The newest one of `backup create` or of mariadb-operator.
    pub last_backup: Option<LastBackupStatus>,
    /// Of the backup of `--from`, or of the last one of `backup create`.
    pub window: Option<RestoreWindow>,
    pub schedules: Vec<ScheduleStatus>,
    /// The `Restore` objects of mariadb-operator, the newest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub restores: Vec<RestoreStatus>,
    /// What could not be read, and why.
    pub unread: Vec<String>,
}

/// The times that can be restored from one backup.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RestoreWindow {
    pub backup: String,
    pub from: Timestamp,
    pub until: Timestamp,
    /// Why no later time can be restored. `null`: the window reaches until now.
    pub limit: Option<String>,
    /// Whether the binary logs beside the backup were read; that requires `--from`.
    pub includes_stored_logs: bool,
    /// The last second that can be restored from those logs alone.
    pub stored_until: Option<Timestamp>,
}

impl RestoreWindow {
    #[must_use]
    pub fn new(backup: String, window: Window) -> Self {
        Self {
            backup,
            from: window.from,
            until: window.until,
            limit: window.limit,
            includes_stored_logs: true,
            stored_until: window.stored_until,
        }
    }

    fn describe(&self) -> String {
        let Self {
            backup,
            from,
            until,
            ..
        } = self;
        let any_second = format!("With {backup} and --to-time, any second from {from} until");
        match (&self.limit, self.stored_until) {
            (None, None) => format!("{any_second} now can be restored."),
            (None, Some(stored)) => {
                format!("{any_second} now can be restored; without the cluster, until {stored}.")
            }
            (Some(why), Some(_)) => format!(
                "{any_second} {until} can be restored. The window ends there because {why}."
            ),
            (Some(why), None) if self.includes_stored_logs => {
                format!("With {backup}, only {from} can be restored, because {why}.")
            }
            (Some(why), None) => format!(
                "With {backup}, only {from} can be restored, because {why}. --from also reads the binary logs stored beside a backup."
            ),
        }
    }
}

/// An object that makes backups.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ScheduleStatus {
    /// `KIND/NAME`.
    pub object: String,
    /// `null`: it runs once.
    pub cron: Option<String>,
    /// The argument for `backup list`.
    pub storage: Option<String>,
    pub last_success: Option<Timestamp>,
    /// `ok`, `pending`, `running`, `suspended`, `failed` or `late`.
    pub state: &'static str,
    /// Why it has failed, or is late.
    pub problem: Option<String>,
    /// It copies binary logs, and makes no backups.
    pub copies_logs: bool,
}

impl From<Schedule> for ScheduleStatus {
    fn from(
        Schedule {
            object,
            cron,
            storage,
            last_success,
            state,
            copies_logs,
        }: Schedule,
    ) -> Self {
        let (state, problem) = match state {
            ScheduleState::Ok => ("ok", None),
            ScheduleState::Pending => ("pending", None),
            ScheduleState::Running => ("running", None),
            ScheduleState::Suspended => ("suspended", None),
            ScheduleState::Failed(why) => ("failed", Some(why)),
            ScheduleState::Late(why) => ("late", Some(why)),
        };
        Self {
            object,
            cron,
            storage,
            last_success,
            state,
            problem,
            copies_logs,
        }
    }
}

impl BackupSummary {
    /// Of a backup whose cluster is gone.
    #[must_use]
    pub fn without_cluster(backup: &Backup, window: RestoreWindow, now: Timestamp) -> Self {
        let (namespace, name) = match &backup.origin {
            Some(origin) => (origin.namespace.clone(), origin.name.clone()),
            None => ("?".to_owned(), "?".to_owned()),
        };
        Self {
            namespace,
            name,
            taken: now,
            cluster_exists: false,
            last_backup: None,
            window: Some(window),
            schedules: Vec::new(),
            restores: Vec::new(),
            unread: Vec::new(),
        }
    }

    #[must_use]
    pub fn new(
        seen: &Snapshot,
        cron_jobs: &Fact<Vec<BackupCronJob>>,
        window: Option<RestoreWindow>,
    ) -> Self {
        let (objects, now) = (&seen.objects, seen.taken);
        let operated = objects
            .manager
            .operator()
            .map(|operator| operator.backups.known());
        let of_operator = || operated.into_iter().flatten().flatten();
        let schedules =
            of_operator().map(|backup| Schedule::of_operator(backup, objects.manager.view(), now));
        let schedules = schedules.chain(
            cron_jobs
                .known()
                .into_iter()
                .flatten()
                .map(|job| Schedule::of_cron_job(job, now)),
        );
        let logs = seen.members.values().find_map(|member| {
            member
                .server
                .known()
                .ok()?
                .binlog
                .start
                .as_ref()?
                .known()
                .err()
        });
        let unread = [
            ("the journal", objects.undertaking.known().err()),
            ("CronJobs", cron_jobs.known().err()),
            (
                "the backups of mariadb-operator",
                operated.and_then(Result::err),
            ),
            (
                "their Jobs",
                of_operator().find_map(|backup| backup.runs.known().err()),
            ),
            ("the beginning of a binary log", logs),
        ];
        Self {
            namespace: seen.target.namespace.clone(),
            name: seen.target.name.clone(),
            taken: now,
            cluster_exists: true,
            last_backup: seen.last_backup().map(Into::into),
            window,
            restores: Vec::new(),
            schedules: schedules.map(Into::into).collect(),
            unread: unread
                .into_iter()
                .filter_map(|(what, why)| Some(format!("{what}: {}", why?)))
                .collect(),
        }
    }

    #[must_use]
    pub fn with_restores(mut self, restores: Result<Vec<RestoreRun>, Why>) -> Self {
        match restores {
            Ok(runs) => self.restores = runs.into_iter().map(Into::into).collect(),
            // They say nothing about backups, and roles written for earlier releases lack them.
            Err(Why::Forbidden(_)) => {}
            Err(why) => self.unread.push(format!("Restore objects: {why}")),
        }
        self
    }

    /// When the newest backup was made, and where it is or what has made it.
    fn newest(&self) -> Option<(Timestamp, &str)> {
        let scheduled = self
            .schedules
            .iter()
            .filter(|schedule| !schedule.copies_logs)
            .filter_map(|schedule| Some((schedule.last_success?, schedule.object.as_str())));
        let named = self
            .window
            .iter()
            .filter(|window| window.includes_stored_logs);
        let named = named.map(|window| (window.from, window.backup.as_str()));
        scheduled
            .chain(
                self.last_backup
                    .iter()
                    .map(|last| (last.as_of, last.place.as_str())),
            )
            .max()
            .or_else(|| named.max())
    }

    fn show_schedules(&self, out: &mut Styled) {
        let columns = ["SCHEDULE", "CRON", "STATE", "LAST SUCCESS", "STORAGE"]
            .map(|head| Column { head, yields: 0 });
        let row = |schedule: &ScheduleStatus| {
            vec![
                Span::plain(&schedule.object),
                Span::plain(schedule.cron.as_deref().unwrap_or("once")),
                Span::new(
                    if schedule.problem.is_some() {
                        Label::Error
                    } else {
                        Label::Plain
                    },
                    schedule.state,
                ),
                Span::plain(schedule.last_success.map_or_else(
                    || "none".to_owned(),
                    |at| format!("{} ago", age(at, self.taken)),
                )),
                Span::plain(schedule.storage.as_deref().unwrap_or("?")),
            ]
        };
        out.end_line();
        out.table(
            &columns,
            &self.schedules.iter().map(row).collect::<Vec<_>>(),
        );
        for (object, problem) in self
            .schedules
            .iter()
            .filter_map(|schedule| Some((&schedule.object, schedule.problem.as_ref()?)))
        {
            out.hanging(Vec::new(), Label::Error, &format!("{object}: {problem}"));
        }
        out.hanging(
            Vec::new(),
            Label::Plain,
            "`kubectl mariadb backup list STORAGE` shows the files, and `backup verify` tests one.",
        );
    }
}

impl Screen for BackupSummary {
    const KIND: &'static str = "BackupSummary";

    fn screen(&self, _wide: bool, out: &mut Styled) {
        let Self {
            namespace, name, ..
        } = self;
        match self.newest() {
            _ if !self.cluster_exists => out.hanging(
                Vec::new(),
                Label::Warning,
                "No cluster was found in this namespace: create one from your manifests, and restore into it.",
            ),
            Some((at, place)) => out.hanging(
                Vec::new(),
                Label::Plain,
                &format!("{namespace}/{name} was last backed up {} ago: {place}", age(at, self.taken)),
            ),
            None => out.hanging(
                Vec::new(),
                Label::Error,
                &format!("No backup of {namespace}/{name} is known: `kubectl mariadb backup create {name}` makes one."),
            ),
        }
        if let Some(window) = &self.window {
            out.hanging(Vec::new(), Label::Plain, &window.describe());
        }
        if !self.cluster_exists {
            return;
        }
        if self.schedules.is_empty() {
            out.hanging(
                Vec::new(),
                Label::Warning,
                "No schedule was found in this namespace.",
            );
        } else {
            self.show_schedules(out);
        }
        show_restores(&self.restores, self.taken, out);
        for unread in &self.unread {
            out.hanging(
                Vec::new(),
                Label::Warning,
                &format!("Could not read {unread}"),
            );
        }
    }

    fn names(&self) -> Vec<String> {
        self.schedules
            .iter()
            .map(|schedule| schedule.object.clone())
            .collect()
    }

    fn exit(&self) -> Exit {
        if self
            .schedules
            .iter()
            .any(|schedule| schedule.problem.is_some())
        {
            Exit::Unhealthy
        } else if self.unread.is_empty() {
            self.newest().map_or(Exit::Unhealthy, |_| Exit::Ok)
        } else {
            Exit::Unobserved
        }
    }
}
