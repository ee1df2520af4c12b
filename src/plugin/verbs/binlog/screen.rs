//! The plan and the result of `binlog purge`.

mod notes;

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::Serialize;

use diagnose::exit_code_of_unread;
use model::cluster::snapshot::Snapshot;
use model::cluster::transfer::ByteSize;
use model::fact::Why;
use model::failure::Exit;
use model::names::Ordinal;
use model::volumes::binlog_files::BinlogFiles;
use plan::operations::binlog::{LogsByMember, PurgePlan, PurgeRequest, ServerPurge, Shortfall};

use crate::output::CommandOutput;
use crate::output::age::format_age;
use crate::output::command_line::InheritedFlags;
use crate::output::style::TextStyle;
use crate::output::styled::{Column, Span, StyledText};
use crate::verbs::pvc::usage::screen::UnreadPod;

pub use self::notes::PurgeNote;

pub struct PurgeReportContext<'a> {
    pub snapshot: &'a Snapshot,
    pub request: &'a PurgeRequest,
    pub flags: &'a InheritedFlags,
    pub is_dry_run: bool,
}

/// What was read back from the members on which a purge ran.
pub struct PurgeOutcomes {
    pub logs_after: LogsByMember,
    /// Whether the servers that had no space write again.
    pub resumptions: BTreeMap<Ordinal, Result<(), Why>>,
}

/// The binary logs that were deleted on each server, or would be in a dry run.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct BinlogPurgeReport {
    pub namespace: String,
    pub name: String,
    #[serde(rename = "dryRun")]
    pub is_dry_run: bool,
    pub servers: Vec<PurgedServer>,
    /// The pods whose logs could not be read. Nothing is deleted there.
    pub unread: Vec<UnreadPod>,
    /// Why logs are kept, what failed, and what follows from the purge.
    pub notes: Vec<PurgeNote>,
    pub exit_code: u8,
    #[serde(skip)]
    exit: Exit,
    #[serde(skip)]
    is_carried_out: bool,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PurgedServer {
    pub pod: String,
    /// The names of the deleted files.
    pub deleted: Vec<String>,
    pub deleted_bytes: u64,
    pub first_kept: String,
    /// The time at which the logs began before the purge; `null` if it is unknown.
    pub began: Option<Timestamp>,
    /// The time at which the logs begin after the purge; `null` if it is unknown.
    pub begins: Option<Timestamp>,
    /// The space on the volume after the purge; an estimate in a dry run.
    pub available_bytes: u64,
    #[serde(skip)]
    listed_at: Timestamp,
}

impl PurgedServer {
    fn new(pod: String, purge: &ServerPurge, after: Option<&BinlogFiles>) -> Self {
        let deleted_bytes = purge.purged_files().map(|file| file.size_bytes).sum();
        let mut existing = purge
            .logs
            .files
            .iter()
            .filter(|it| it.modified_at.is_some());
        let began = existing.next().and_then(|file| file.head.created_at);
        let estimate = purge.logs.usage.space.available_bytes + deleted_bytes;

        Self {
            pod,
            deleted: purge
                .purged_files()
                .map(|it| it.name().to_owned())
                .collect(),
            deleted_bytes,
            first_kept: purge.first_kept_file().name().to_owned(),
            began,
            begins: purge.purged_until().or(began),
            available_bytes: after.map_or(estimate, |logs| logs.usage.space.available_bytes),
            listed_at: purge.logs.listed_at,
        }
    }

    fn row(&self) -> Vec<Span> {
        let age = |time: Option<Timestamp>| {
            time.map_or_else(|| "?".to_owned(), |time| format_age(time, self.listed_at))
        };
        let (deleted, history) = match self.deleted.len() {
            0 => ("nothing".to_owned(), age(self.began)),
            count => (
                describe_files(count, self.deleted_bytes),
                format!("{} → {}", age(self.began), age(self.begins)),
            ),
        };

        let available = ByteSize(self.available_bytes).to_string();
        let cells = [&self.pod, &deleted, &self.first_kept, &history, &available];
        cells.map(Span::plain).to_vec()
    }
}

fn describe_files(count: usize, bytes: u64) -> String {
    let noun = if count == 1 { "file" } else { "files" };
    format!("{count} {noun} ({})", ByteSize(bytes))
}

impl BinlogPurgeReport {
    /// Reports a plan, or with `outcomes` what has become of it.
    #[must_use]
    pub fn new(
        context: &PurgeReportContext,
        plan: &PurgePlan,
        outcomes: Option<&PurgeOutcomes>,
    ) -> Self {
        let snapshot = context.snapshot;
        let after = |ordinal| outcomes?.logs_after.get(&ordinal);
        let reduced_to_deleted = |purge: &ServerPurge| match after(purge.ordinal) {
            None => Some(purge.clone()),
            Some(logs) => Some(purge.clone().reduced_to_deleted(logs.as_ref().ok()?)),
        };
        let plan = PurgePlan {
            servers: plan.servers.iter().filter_map(reduced_to_deleted).collect(),
            unread: plan.unread.clone(),
        };

        let server = |purge: &ServerPurge| {
            let logs_after = after(purge.ordinal).and_then(|logs| logs.as_ref().ok());
            PurgedServer::new(snapshot.pod_name(purge.ordinal), purge, logs_after)
        };
        let unread = |(ordinal, why): &(Ordinal, Why)| UnreadPod::new(snapshot, *ordinal, why);
        let exit = exit_of_purge(&plan, outcomes);

        Self {
            namespace: snapshot.target.namespace.clone(),
            name: snapshot.target.name.clone(),
            is_dry_run: context.is_dry_run,
            servers: plan.servers.iter().map(server).collect(),
            unread: plan.unread.iter().map(unread).collect(),
            notes: notes::purge_notes(context, &plan, outcomes),
            exit_code: exit.code(),
            exit,
            is_carried_out: outcomes.is_some(),
        }
    }

    #[must_use]
    pub fn question(&self) -> String {
        match self.describe_deletions() {
            Some(files) => format!("Delete {files}? This is irreversible."),
            None => "Remove the files that no longer exist from the index?".to_owned(),
        }
    }

    fn describe_deletions(&self) -> Option<String> {
        let count = self.servers.iter().map(|it| it.deleted.len()).sum();
        let bytes = self.servers.iter().map(|it| it.deleted_bytes).sum();
        (count > 0).then(|| describe_files(count, bytes))
    }

    /// Writes the table and the notes that the user needs before the confirmation.
    pub fn render_plan(&self, out: &mut StyledText) {
        self.render_table("DELETE", out);
        for note in self.notes.iter().filter(|note| note.is_part_of_plan()) {
            note.render_message(out);
        }
    }

    fn render_table(&self, action: &'static str, out: &mut StyledText) {
        let columns = [
            ("POD", 0),
            (action, 0),
            ("FIRST KEPT", 2),
            ("HISTORY", 1),
            ("AVAILABLE", 0),
        ];
        let columns = columns.map(|(header, drop_priority)| Column {
            header,
            drop_priority,
        });
        let rows: Vec<Vec<Span>> = self.servers.iter().map(PurgedServer::row).collect();

        if !rows.is_empty() {
            out.push_table(&columns, &rows);
            out.end_line();
        }
        for pod in &self.unread {
            pod.render(out);
        }
    }
}

/// The exit code of the worst outcome on any member.
fn exit_of_purge(plan: &PurgePlan, outcomes: Option<&PurgeOutcomes>) -> Exit {
    let outcomes = || outcomes.into_iter();
    let deletions = outcomes().flat_map(|it| it.logs_after.values());
    let failures = deletions.filter_map(|logs| logs.as_ref().err());
    let mut resumptions = outcomes().flat_map(|it| it.resumptions.values());
    let shortfalls = || plan.servers.iter().filter_map(|it| it.shortfall.as_ref());

    match exit_code_of_unread(failures) {
        Exit::Forbidden => Exit::Forbidden,
        Exit::Ok if resumptions.any(Result::is_err) => Exit::TimedOut,
        Exit::Ok if shortfalls().any(|it| *it != Shortfall::NoMoreLogs) => Exit::Refused,
        Exit::Ok if shortfalls().next().is_none() => {
            exit_code_of_unread(plan.unread.iter().map(|(_, why)| why))
        }
        _ => Exit::Failed,
    }
}

impl CommandOutput for BinlogPurgeReport {
    const KIND: &'static str = "BinlogPurge";

    fn render(&self, _wide: bool, out: &mut StyledText) {
        let action = if self.is_carried_out {
            "DELETED"
        } else {
            "DELETE"
        };
        self.render_table(action, out);
        let is_new = |note: &&PurgeNote| !(self.is_carried_out && note.is_only_for_plan());
        for note in self.notes.iter().filter(is_new) {
            note.render(out);
        }

        let text = match self.describe_deletions() {
            Some(files) if self.is_dry_run => format!("{files} would be deleted (dry run)."),
            Some(files) => format!("Deleted {files}."),
            None if self.notes.iter().any(PurgeNote::is_failure) => return,
            None if self.servers.is_empty() && self.unread.is_empty() => {
                "There is no binary log to purge.".to_owned()
            }
            None => "Nothing was deleted.".to_owned(),
        };
        out.push_wrapped(Vec::new(), TextStyle::Plain, &text);
    }

    fn name_lines(&self) -> Vec<String> {
        let files = |server: &PurgedServer| -> Vec<String> {
            let names = server.deleted.iter();
            names.map(|name| format!("{}/{name}", server.pod)).collect()
        };
        self.servers.iter().flat_map(files).collect()
    }

    fn exit_status(&self) -> Exit {
        self.exit
    }
}
