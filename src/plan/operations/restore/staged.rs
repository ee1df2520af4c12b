//! A restore through staging databases. Clients keep writing, and nothing is dropped before the
//! cluster has accepted the whole dump and the replaced tables are in a file.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use diagnose::galera::stop_record::ClusterStopRecord;
use model::cluster::snapshot::Snapshot;
use model::fact::Why;

use crate::engine::decision::action::Action;
use crate::engine::decision::action_results::ActionResults;
use crate::engine::decision::memo::Memo;
use crate::engine::decision::staged_restore::{RestoreStep, RestoreStepResult};
use crate::engine::decision::waiting::{CONVERGENCE_TIMEOUT, wait_decision};
use crate::engine::decision::{Decision, Note, StartedStep, Step, StepId, StepText};
use crate::engine::procedure::{
    GivenUp, Leftovers, OperationSummary, Outlook, Procedure, RestoreTraits, Traits, Wording,
    plugin_command,
};
use crate::operations::restore::logical::job::{RestoreInputs, RestoreJob};
use crate::operations::restore::logical::swap_script::hiding::HIDING_NOTE;
use crate::operations::restore::logical::swap_script::hiding::manual_reveal_sql;
use crate::operations::restore::logical_restore_wording;

use super::{RestoreRequest, describe_backup, server_to_load_into};

/// A restore through staging databases, as the journal stores it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StagedRestore {
    pub job: RestoreJob,
    #[serde(rename = "label")]
    backup_display_name: String,
    #[serde(rename = "saveTo")]
    pub pre_restore_dump_path: String,
    /// The notes to show with the plan. They are not serialized here, because the journal stores
    /// them as part of the plan.
    #[serde(skip)]
    plan_notes: Vec<Note>,
    #[serde(rename = "replaces")]
    replaces_data: bool,
    #[serde(rename = "appends")]
    appends_rows: bool,
    /// The next restore step to run, or `None` if all steps are done.
    #[serde(rename = "next")]
    next_step: Option<RestoreStep>,
    /// The last step of the restore that was begun.
    #[serde(rename = "begun")]
    last_begun_step: Option<RestoreStep>,
    /// Whether the final step is being retried. If so, its first attempt may already have dropped
    /// the staging databases.
    #[serde(rename = "repeatsFinish")]
    pub is_retrying_final_step: bool,
    /// Whether a swap has begun and not ended, so that tables may reject clients.
    #[serde(
        default,
        rename = "swapping",
        skip_serializing_if = "std::ops::Not::not"
    )]
    pub is_swapping: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_galera: bool,
    /// The error with which the server rejected the dump, if it did. The restore then rolls itself
    /// back.
    #[serde(rename = "rejection")]
    rejection_error: Option<String>,
    #[serde(rename = "remarks")]
    closing_remarks: Vec<String>,
}

impl StagedRestore {
    pub(super) fn new(
        request: &RestoreRequest,
        situation: &RestoreInputs,
        job: RestoreJob,
        is_galera: bool,
    ) -> Self {
        let replaces_data = situation.replaces_anything();
        let mut plan_notes = situation.plan_notes(&job);
        if replaces_data {
            let blockers = if is_galera {
                "Galera rolls back the transactions that use these tables then."
            } else {
                "A session that is proven to block the swap for 5 s is ended."
            };
            plan_notes.extend([
                Note::data("What clients write to replaced tables before the swap is only in the saved file."),
                Note::clients(format!("They keep working. {}", situation.swap_pause_note(is_galera))),
Note::warning(blockers),
            ]);
        }
        plan_notes.extend(is_galera.then(|| Note::warning(HIDING_NOTE)));

        Self {
            backup_display_name: describe_backup(&request.backup_source_name, &request.backup_time),
            pre_restore_dump_path: request.pre_restore_dump_path.clone(),
            plan_notes,
            replaces_data,
            appends_rows: job.appends_rows(&situation.inventory) || job.copies_system_tables,
            job,
            next_step: Some(RestoreStep::LoadIntoStaging),
            last_begun_step: None,
            is_retrying_final_step: false,
            is_swapping: false,
            is_galera,
            rejection_error: None,
            closing_remarks: Vec::new(),
        }
    }

    /// Whether the restore may already have swapped staged tables with live ones.
    #[must_use]
    pub(crate) fn may_have_swapped_tables(&self) -> bool {
        self.last_begun_step >= Some(RestoreStep::SwapTables)
    }

    /// Describes the databases and settings that stay on the servers if the restore is abandoned
    /// with `--give-up`.
    #[must_use]
    pub(crate) fn describe_leftovers(&self) -> Vec<String> {
        let control = &self.job.scope.control_database;
        let mut lines = vec![format!(
            "databases {control}*: drop them when you do not need their tables any more"
        )];
        if self.may_have_swapped_tables() {
            lines.push(format!(
                "databases {}: may have the tables of the backup, without its views and programs; the former tables are in {control}_old*",
                self.job.scope.format_target_database_names()
            ));
            lines.push(format!(
                "tables, triggers and foreign keys named {control}*: stand in for those of an unfinished swap; triggers {control}_guard* reject writes"
            ));
            lines.push(format!(
                "tables {control}_hidden*, on Galera: your tables, maybe without triggers; \
                 a command below renames them, and repeating the restore then adds the triggers"
            ));
        }

        let settings = self.job.temporary_settings.iter();
        lines.extend(settings.map(|setting| {
            format!(
                "{} of ordinal {}: may be {}; before: {}",
                setting.name,
                setting.ordinal.number(),
                setting.temporary_value,
                setting.original_value
            )
        }));
        lines
    }

    /// Returns the path of the local file to which `step` dumps tables.
    #[must_use]
    pub fn output_file_for_step(&self, step: RestoreStep) -> String {
        match step {
            RestoreStep::SaveRevertedTables => format!("{}.2", self.pre_restore_dump_path),
            _ => self.pre_restore_dump_path.clone(),
        }
    }

    fn remaining_restore_steps(&self) -> Vec<RestoreStep> {
        use RestoreStep::{
            AppendRows, DropStagingAfterSuccess, LoadIntoStaging, SaveReplacedTables, SwapTables,
        };

        // A client may create a table during the load: then it is saved without a step in the plan.
        let should_save = self.replaces_data || self.next_step == Some(SaveReplacedTables);
        [
            LoadIntoStaging,
            SwapTables,
            SaveReplacedTables,
            AppendRows,
            DropStagingAfterSuccess,
        ]
        .into_iter()
        .filter(|step| {
            (*step != SaveReplacedTables || should_save)
                && (*step != AppendRows || self.appends_rows)
        })
        .filter(|step| self.next_step.is_some_and(|next| *step >= next))
        .collect()
    }

    fn remaining_revert_steps(&self) -> Vec<RestoreStep> {
        use RestoreStep::{DropStagingAfterAbort, SaveRevertedTables, SwapTablesBack};

        [SwapTablesBack, SaveRevertedTables, DropStagingAfterAbort]
            .into_iter()
            .filter(|step| {
                if *step == DropStagingAfterAbort {
                    self.last_begun_step.is_some()
                } else {
                    self.may_have_swapped_tables()
                }
            })
            .filter(|step| self.next_step.is_some_and(|next| *step >= next))
            .collect()
    }

    fn plan_steps(
        &self,
        snapshot: &Snapshot,
        steps: Vec<RestoreStep>,
        notes: Vec<Note>,
    ) -> Decision {
        if steps.is_empty() {
            return Decision::Done;
        }
        let ordinal = match server_to_load_into(snapshot) {
            Ok(ordinal) => ordinal,
            Err(failure) => return wait_decision(failure.message, CONVERGENCE_TIMEOUT),
        };

        let steps = steps.into_iter().map(|step| {
            let (id, description) = self.step_id_and_description(step, &snapshot.pod_name(ordinal));
            Step {
                is_irreversible: step == RestoreStep::DropStagingAfterSuccess,
                skips_confirmation: step > RestoreStep::DropStagingAfterSuccess
                    || (step == RestoreStep::SaveReplacedTables && !self.replaces_data),
                ..Step::new(id, description, Action::StagedRestoreStep { ordinal, step })
            }
        });
        Decision::take_with_notes(steps.collect(), notes)
    }

    fn step_id_and_description(&self, step: RestoreStep, pod: &str) -> (StepId, StepText) {
        let names = self.job.scope.format_target_database_names();
        let file = self.output_file_for_step(step);
        match step {
            RestoreStep::LoadIntoStaging => (
                StepId::StageBackup,
                format!(
                    "load {} into staging databases on {pod}",
                    self.backup_display_name
                )
                .into(),
            ),
            RestoreStep::SwapTables => (
                StepId::SwapTables,
                format!("swap the staged tables into {names}").into(),
            ),
            RestoreStep::SaveReplacedTables => (
                StepId::SaveReplacedTables,
                ("save what was replaced", format!(" to {file}")).into(),
            ),
            RestoreStep::AppendRows if self.job.copies_system_tables => (
                StepId::AppendRows,
                (
                    "add missing accounts and routines",
                    ", and the rows for tables that stay",
                )
                    .into(),
            ),
            RestoreStep::AppendRows => (
                StepId::AppendRows,
                "add the rows for tables that stay".into(),
            ),
            RestoreStep::DropStagingAfterSuccess => {
                (StepId::DropStaging, "drop the staging databases".into())
            }
            RestoreStep::SwapTablesBack => (
                StepId::SwapTablesBack,
                format!("swap the former tables back into {names}").into(),
            ),
            RestoreStep::SaveRevertedTables => (
                StepId::SaveRevertedTables,
                (
                    "save the restored tables",
                    format!(", with later writes, to {file}"),
                )
                    .into(),
            ),
            RestoreStep::DropStagingAfterAbort => {
                (StepId::DiscardStaging, "drop the staging databases".into())
            }
        }
    }
}

impl Procedure for StagedRestore {
    fn decide(&self, snapshot: &Snapshot, _memo: &Memo) -> Result<Decision, Why> {
        Ok(match self.rejection_error {
            Some(_) => self.plan_steps(snapshot, self.remaining_revert_steps(), Vec::new()),
            None => self.plan_steps(
                snapshot,
                self.remaining_restore_steps(),
                self.plan_notes.clone(),
            ),
        })
    }

    fn traits(&self) -> Traits<'_> {
        Traits {
            // A network partition cannot make a staged restore unsafe, because no step
            // depends on which members can reach each other.
            tolerates_network_partition: true,
            restore: Some(RestoreTraits {
                source: &self.job.dump_path,
                saved_data: &self.pre_restore_dump_path,
                is_galera: self.is_galera,
                is_swapping: self.is_swapping,
            }),
            ..Traits::default()
        }
    }

    fn wording(&self, outlook: &Outlook<'_>) -> Wording {
        let saves_tables = outlook.has_step(&StepId::SaveReplacedTables);
        let mut wording = logical_restore_wording(
            outlook,
            saves_tables.then_some(&self.pre_restore_dump_path),
            Some(&self.job),
        );
        if outlook.is_aborting && self.may_have_swapped_tables() {
            let file = self.output_file_for_step(RestoreStep::SaveRevertedTables);
            wording.data = Some(format!(
                "The former tables return. What clients have written to the restored ones \
                 leaves the server, and is saved to {file}."
            ));
        } else if !saves_tables && outlook.has_step(&StepId::StageBackup) {
            wording.way_back = Some("Nothing is replaced: drop what was created.".to_owned());
        }
        wording
    }

    fn leftovers(&self, given_up: &GivenUp<'_>) -> Leftovers {
        let (name, scope) = (&given_up.snapshot.target.name, &self.job.scope);
        let mut commands = Vec::new();
        if self.is_swapping && self.is_galera {
            let reveal = manual_reveal_sql(scope);
            commands.push(plugin_command(&["sql", name, "--write", "-e", &reveal]));
        }
        let query = format!("SHOW DATABASES LIKE '{}%'", scope.control_database);
        commands.push(plugin_command(&["sql", name, "-e", &query]));
        Leftovers {
            state_lines: Vec::from_iter(self.describe_leftovers()),
            commands,
            ..Leftovers::default()
        }
    }

    fn plan_abort(
        &self,
        snapshot: &Snapshot,
        _memo: &Memo,
        _started_steps: &[StartedStep],
    ) -> Decision {
        self.plan_steps(snapshot, self.remaining_revert_steps(), Vec::new())
    }

    fn completion_summary(
        &self,
        snapshot: &Snapshot,
        _stop_record: Option<&ClusterStopRecord>,
    ) -> OperationSummary {
        let names = self.job.scope.format_restored_names();
        OperationSummary::new(format!(
            "Restored {names} on {} from {}{}.",
            snapshot.target.name,
            self.backup_display_name,
            self.job.describe_missing_parts()
        ))
    }

    fn failure_message(&self) -> Option<String> {
        let rejection = self.rejection_error.as_ref()?;
        let state = if self.may_have_swapped_tables() {
            "the swap was reverted"
        } else {
            "nothing was changed"
        };

        let remarks: String = self
            .closing_remarks
            .iter()
            .map(|remark| format!(". {}", remark.trim_end_matches('.')))
            .collect();
        // Several rejections follow their count, each in a line of its own.
        let (first_line, list) =
            rejection.split_at(rejection.find('\n').unwrap_or(rejection.len()));
        Some(format!(
            "the server rejects the backup: {first_line}; {state}{remarks}{list}"
        ))
    }

    fn abort_summary(
        &self,
        _snapshot: &Snapshot,
        _memo: &Memo,
        default_summary: OperationSummary,
    ) -> OperationSummary {
        default_summary.with_remarks(&self.closing_remarks)
    }

    fn final_remarks(&self, _snapshot: &Snapshot) -> Vec<String> {
        self.closing_remarks.clone()
    }

    fn record_step_start(&mut self, step: &Step, _at: Timestamp) {
        self.is_swapping |=
            matches!(step.action, Action::StagedRestoreStep { step, .. } if step.swaps_tables());
        if let Action::StagedRestoreStep { step, .. } = step.action
            && step <= RestoreStep::DropStagingAfterSuccess
        {
            self.is_retrying_final_step =
                self.last_begun_step == Some(RestoreStep::DropStagingAfterSuccess);
            self.last_begun_step = self.last_begun_step.max(Some(step));
        }
    }

    fn record_result(&mut self, action: &Action, results: &ActionResults, _aborting: bool) {
        let (Action::StagedRestoreStep { step, .. }, Some(result)) =
            (action, &results.restore_step_result)
        else {
            return;
        };

        self.is_swapping &= matches!(result, RestoreStepResult::StatementRejected(_));
        match result {
            RestoreStepResult::Done(remarks) => {
                self.next_step = step.successor();
                self.closing_remarks.extend(remarks.iter().cloned());
            }
            RestoreStepResult::ContinueAtStep(next, remarks) => {
                self.next_step = *next;
                self.closing_remarks.extend(remarks.iter().cloned());
            }
            RestoreStepResult::StatementRejected(error) => {
                self.rejection_error = Some(error.clone());
            }
            RestoreStepResult::SaveOutdated(_) | RestoreStepResult::WiderRevertNeeded(_) => {}
        }
    }
}
