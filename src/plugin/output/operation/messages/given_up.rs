//! An operation that is given up, and what is left to do by hand.

use diagnose::operation::goal::Goal;
use model::cluster::journal_summary::journal_name;
use model::failure::Exit;
use model::names::Target;
use plan::engine::gitops::pause::PausePlan;
use plan::lifecycle::briefing::Briefing;
use plan::lifecycle::give_up::ManualCompletion;
use plan::lifecycle::journal::{GIVEN_UP_OPERATION_KEY, Operation};

use super::{OperationMessages, OperationOutput};
use crate::output::command_line::InheritedFlags;
use crate::output::operation::OperationReport;

impl<'a> OperationMessages<'a> {
    /// Creates the message builder for `operation abort --give-up`. `operation` is `None` if the
    /// journal cannot be read.
    #[must_use]
    pub fn for_give_up(
        target: &'a Target,
        operation: Option<&Operation>,
        flags: InheritedFlags,
    ) -> Self {
        match operation {
            Some(operation) => Self::from_operation(target, operation, flags),
            None => Self {
                target,
                goal: Goal::Recover,
                ordinal: None,
                desired_replicas: None,
                typed_command: Some(String::new()),
                flags,
                task: None,
                pauses: PausePlan::default(),
                briefing: Briefing::default(),
            },
        }
    }
}

impl OperationMessages<'_> {
    /// The name of the command that started the operation. If the journal cannot be read, this is
    /// the generic word `operation`.
    fn original_command_name(&self) -> &'static str {
        if self.typed_command.is_some() {
            "operation"
        } else {
            self.goal.command_name()
        }
    }

    #[must_use]
    pub fn give_up_question(&self) -> String {
        let Self { target, .. } = self;
        format!(
            "Give up the unfinished {} of {} in namespace {}?",
            self.original_command_name(),
            target.name,
            target.namespace
        )
    }

    #[must_use]
    pub fn given_up_output(&self, by_hand: ManualCompletion, is_dry_run: bool) -> OperationOutput {
        let config_map_name = journal_name(&self.target.name);
        let verb = self.original_command_name();
        let set = &self.target.name;

        let how = if by_hand.alternatives.is_empty() {
            "run the commands below in this order"
        } else {
            "follow one of the two lines that begin with \"if\""
        };
        let message = if is_dry_run {
            format!(
                "The lock of the unfinished {verb} of {set} would be removed. Nothing was changed."
            )
        } else {
            format!(
                "The lock of the unfinished {verb} of {set} is removed; nothing else was changed. The record is in configmap/{config_map_name}, \
                 key {GIVEN_UP_OPERATION_KEY}. To finish by hand, {how}."
            )
        };

        let report = OperationReport::new(
            self.target,
            verb,
            if is_dry_run { "wouldGiveUp" } else { "givenUp" },
            Exit::Ok,
            message,
        );
        let format = |command| self.flags.format_command(command, &self.target.namespace);
        let alternatives = by_hand.alternatives.iter().map(|(condition, commands)| {
            match Vec::from_iter(commands.iter().map(|it| format!("`{}`", format(it)))).as_slice() {
                [] => format!("{condition}, nothing has to be changed"),
                lines => format!("{condition}, first run {}", lines.join(", then ")),
            }
        });
        let report = by_hand
            .state_lines
            .into_iter()
            .chain(alternatives)
            .fold(report, OperationReport::with_note);
        let lines = by_hand.commands.iter().map(format);
        OperationOutput::Ended(lines.fold(report, OperationReport::with_next_command))
    }
}
