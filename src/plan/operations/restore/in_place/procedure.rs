//! What a restore in place records of its steps, and what it tells the user.

use jiff::Timestamp;

use diagnose::galera::stop_record::ClusterStopRecord;
use diagnose::report::command::NextCommand;
use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::names::Ordinal;
use sql::statement::session::end_sessions_sql;

use crate::engine::decision::action::Action;
use crate::engine::decision::action_results::ActionResults;
use crate::engine::decision::memo::Memo;
use crate::engine::decision::staged_restore::RestoreStepResult;
use crate::engine::decision::{Decision, StartedStep, Step};
use crate::engine::procedure::undo::plan_revert;
use crate::engine::procedure::{
    GivenUp, Leftovers, OperationSummary, Outlook, PreflightQuery, Procedure, RestoreTraits,
    Traits, Wording, plugin_command,
};
use crate::operations::restore::logical::job::RestoreJob;
use crate::operations::restore::logical::write_counts::OTHER_WRITER_ERROR;
use crate::operations::restore::logical_restore_wording;

use crate::operations::restore::describe_backup;

use super::InPlaceRestore;
use super::steps::{
    allow_writes_step, currently_writable_servers, decide_in_place_restore,
    decide_loading_saved_databases, join_pod_names, servers_to_make_writable,
};

impl Procedure for InPlaceRestore {
    fn decide(&self, snapshot: &Snapshot, _memo: &Memo) -> Result<Decision, Why> {
        if self.rejection_error.is_none() {
            return decide_in_place_restore(snapshot, self);
        }

        let mut decision = decide_loading_saved_databases(snapshot, self);
        if let Decision::Proceed(plan) = &mut decision {
            for step in &mut plan.steps {
                step.skips_confirmation = true;
            }
        }
        Ok(decision)
    }

    fn traits(&self) -> Traits<'_> {
        Traits {
            interrupts_writes: true,
            restore: Some(RestoreTraits {
                source: &self.dump_path,
                saved_data: &self.pre_restore_dump_path,
                is_galera: self.originally_writable_servers.len() > 1,
                is_swapping: false,
            }),
            ..Traits::default()
        }
    }

    fn wording(&self, outlook: &Outlook<'_>) -> Wording {
        logical_restore_wording(
            outlook,
            Some(&self.pre_restore_dump_path),
            self.job.as_ref(),
        )
    }

    fn leftovers(&self, given_up: &GivenUp<'_>) -> Leftovers {
        let (snapshot, saved_path) = (given_up.snapshot, &self.pre_restore_dump_path);
        let name = snapshot.target.name.as_str();
        let pods = snapshot.pod_names(self.servers_still_read_only(snapshot));
        let on_each = |sql: &str| {
            Vec::from_iter(
                pods.iter()
                    .map(|pod| NextCommand::sql_write(name, pod, sql)),
            )
        };

        let (mut state_lines, mut commands) = (Vec::new(), Vec::new());
        if self.stops_privileged_writers {
            commands.extend(on_each("SET GLOBAL tx_read_only=OFF"));
        }
        if self.is_partly_loaded() {
            let databases = self.format_database_names();
            state_lines.push(format!(
                "databases {databases}: may be incomplete; before: as in {saved_path}"
            ));
            if (self.pre_restore_dump.as_ref()).is_some_and(|saved| saved.file_info.is_some()) {
                let words = [vec!["restore", name], self.saved_dump_arguments()].concat();
                commands.push(plugin_command(&words));
            }
        }
        commands.extend(on_each("SET GLOBAL read_only=OFF"));
        if self.stops_privileged_writers {
            commands.extend(on_each(&end_sessions_sql("TRUE")));
        }
        // The warning names commands that `--give-up` replaces.
        Leftovers {
            state_lines,
            replaces_write_warning: true,
            start_commands: None,
            commands,
        }
    }

    fn failure_message(&self) -> Option<String> {
        let rejection = self.rejection_error.as_ref()?;
        if !self.has_load_begun {
            return Some(format!("{rejection}; no data was changed"));
        }
        let later_writes = self.files_with_writes_during_load.iter();
        let later_writes: String = later_writes
            .map(|file| format!(". If clients wrote during the load, that is in {file}"))
            .chain(
                self.closing_remarks
                    .iter()
                    .map(|it| format!(". {}", it.trim_end_matches('.'))),
            )
            .collect();
        let cause = match rejection.strip_prefix(&format!("error {OTHER_WRITER_ERROR}")) {
            Some(reason) => format!("the load has stopped{reason}"),
            None => format!("the server rejects the backup: {rejection}"),
        };
        Some(format!(
            "{cause}; the restore of {} was reverted, and clients can write again. \
             If earlier statements have changed accounts or other databases, that stays{later_writes}",
            self.format_database_names()
        ))
    }

    fn completion_summary(
        &self,
        snapshot: &Snapshot,
        _stop_record: Option<&ClusterStopRecord>,
    ) -> OperationSummary {
        OperationSummary::new(format!(
            "Restored {} on {} from {}{}.",
            self.format_database_names(),
            snapshot.target.name,
            describe_backup(&self.backup_source_name, &self.backup_time),
            String::from_iter(self.job.iter().map(RestoreJob::describe_missing_parts))
        ))
    }

    fn plan_abort(
        &self,
        snapshot: &Snapshot,
        memo: &Memo,
        begun_steps: &[StartedStep],
    ) -> Decision {
        // mariadb-operator is resumed last.
        match decide_loading_saved_databases(snapshot, self) {
            Decision::Done => plan_revert(snapshot, memo, begun_steps),
            decision => decision,
        }
    }

    /// The steps that make the servers writable again. Empty while the databases may be only partly
    /// loaded.
    fn steps_to_restore_writes(
        &self,
        snapshot: &Snapshot,
        _started_steps: &[StartedStep],
    ) -> Vec<Step> {
        if self.is_partly_loaded() {
            Vec::new()
        } else {
            allow_writes_step(snapshot, servers_to_make_writable(snapshot, self))
                .into_iter()
                .collect()
        }
    }

    fn blocked_writes_warning(
        &self,
        snapshot: &Snapshot,
        _started_steps: &[StartedStep],
    ) -> Option<String> {
        read_only_warning(snapshot, self)
    }

    fn preflight_queries(&self, _snapshot: &Snapshot) -> Vec<PreflightQuery> {
        match self.originally_writable_servers.first() {
            Some(ordinal) => vec![PreflightQuery::BlockingStatements(*ordinal)],
            None => Vec::new(),
        }
    }

    /// Tells the user which files hold the contents that the databases had before the restore.
    fn abort_summary(
        &self,
        snapshot: &Snapshot,
        _memo: &Memo,
        default_summary: OperationSummary,
    ) -> OperationSummary {
        let summary = match self.unsaved_parts().filter(|_| self.has_load_begun) {
            Some(parts) => OperationSummary::new(format!(
                "The restore of {} was reverted, except for {parts}.",
                snapshot.target.name
            )),
            None => default_summary,
        };
        summary
            .with_remarks(&self.later_write_remarks())
            .with_remarks(&self.closing_remarks)
    }

    fn final_remarks(&self, _snapshot: &Snapshot) -> Vec<String> {
        let mut lines = Vec::new();
        if self
            .pre_restore_dump
            .as_ref()
            .is_some_and(|saved| saved.file_info.is_some())
        {
            lines.push(format!(
                "What was replaced is in {}, which `restore` accepts as well.",
                self.pre_restore_dump_path
            ));
        }
        lines.extend(
            self.unsaved_parts()
                .map(|parts| format!("That file lacks {parts}.")),
        );
        lines.extend(self.later_write_remarks());
        lines.extend(self.closing_remarks.iter().cloned());
        lines
    }

    fn record_step_start(&mut self, step: &Step, _at: Timestamp) {
        if matches!(step.action, Action::LoadDump { .. }) {
            self.is_first_load = !self.has_load_begun;
            self.has_load_begun = true;
            self.may_have_unsaved_client_writes = true;
            self.is_backup_loaded = false;
            self.is_rolled_back_for_retry = false;
        }
        // Either the servers have been writable since the load began, or they are about to be.
        if matches!(step.action, Action::SetReadOnly { .. }) {
            self.may_have_unsaved_client_writes |= self.has_load_begun;
        }
    }

    fn forget_failures(&mut self) {
        // What was saved before the interruption may be outdated.
        self.may_have_unsaved_client_writes = self.has_load_begun;
        self.pre_restore_dump.take_if(|_| !self.has_load_begun);
    }

    fn record_result(&mut self, action: &Action, results: &ActionResults, aborting: bool) {
        if let Some(RestoreStepResult::SaveOutdated(reason)) = &results.restore_step_result {
            return self.record_outdated_save(reason);
        }
        if let Some(RestoreStepResult::WiderRevertNeeded(reach)) = &results.restore_step_result {
            self.reach.clone_from(reach);
            return;
        }
        if let Some(RestoreStepResult::StatementRejected(error)) = &results.restore_step_result {
            self.rejection_error = Some(error.clone());
            return;
        }

        let aborting = aborting || self.rejection_error.is_some();
        match action {
            Action::DumpDatabases { file, .. } if *file == self.pre_restore_dump_path => {
                self.pre_restore_dump.clone_from(&results.pre_restore_dump);
            }
            Action::DumpDatabases { file, .. } => {
                self.may_have_unsaved_client_writes = false;
                if results
                    .pre_restore_dump
                    .as_ref()
                    .is_some_and(|saved| saved.file_info.is_some())
                {
                    self.files_with_writes_during_load.push(file.clone());
                }
            }
            Action::LoadDump { file, .. } if *file == self.pre_restore_dump_path && !aborting => {
                self.is_rolled_back_for_retry = true;
            }
            Action::LoadDump { .. } => {
                (self.is_backup_loaded, self.is_reverted_by_abort) = (!aborting, aborting);
                if let Some(RestoreStepResult::Done(remarks)) = &results.restore_step_result {
                    self.closing_remarks.clone_from(remarks);
                }
            }
            _ => {}
        }
    }
}

fn read_only_warning(snapshot: &Snapshot, restore: &InPlaceRestore) -> Option<String> {
    if restore.is_partly_loaded() {
        let writable_now: Vec<Ordinal> = currently_writable_servers(snapshot).collect();
        let clients = join_pod_names(snapshot, &writable_now).map_or_else(
            || {
                if restore.stays_writable {
                    "clients can write whenever the server runs"
                } else {
                    "clients cannot write unless a server restarts"
                }
                .to_owned()
            },
            |pod_names| format!("{pod_names} accepts writes"),
        );
        return Some(format!(
            "the databases may be incomplete, and {clients}: `operation resume` completes the restore, and `operation abort` loads {} again{}",
            restore.pre_restore_dump_path,
            restore.loss_of_revert()
        ));
    }

    let read_only_pods = snapshot.pod_names(servers_to_make_writable(snapshot, restore));
    (!read_only_pods.is_empty()).then(|| {
        format!(
            "{} was not seen to be writable again: `operation {}` makes it so",
            read_only_pods.join(", "),
            if restore.is_backup_loaded {
                "resume"
            } else {
                "abort"
            }
        )
    })
}
