//! An operation that is given up, and what is left to do by hand.

use crate::carry_out::journal::{GIVEN_UP, name};
use crate::decide::operation::give_up::ByHand;
use crate::decide::operation::goal::Goal;
use crate::decide::operation::journal::Operation;
use crate::failure::Exit;
use crate::model::names::Target;
use crate::output::command_line::OwnFlags;

use super::{Ended, OperationMessages, OperationOutput};

impl<'a> OperationMessages<'a> {
    /// `operation`: `None` where the journal cannot be read.
    #[must_use]
    pub fn of_given_up(target: &'a Target, operation: Option<&Operation>, flags: OwnFlags) -> Self {
        match operation {
            Some(operation) => Self::of_operation(target, operation, flags),
            None => Self {
                target,
                goal: Goal::Recover,
                ordinal: None,
                replicas: None,
                words: Some(String::new()),
                flags,
                task: None,
            },
        }
    }
}

impl OperationMessages<'_> {
    /// The command that started it, or `operation` if that cannot be read.
    fn begun_command(&self) -> &'static str {
        if self.words.is_some() {
            "operation"
        } else {
            self.goal.verb()
        }
    }

    #[must_use]
    pub fn asks_to_give_up(&self) -> String {
        let Self { target, .. } = self;
        format!(
            "Give up the unfinished {} of {} in namespace {}?",
            self.begun_command(),
            target.name,
            target.namespace
        )
    }

    #[must_use]
    pub fn given_up(&self, by_hand: ByHand, dry_run: bool) -> OperationOutput {
        let (name_of_map, verb, set) = (
            name(&self.target.name),
            self.begun_command(),
            &self.target.name,
        );
        let message = if dry_run {
            format!(
                "The lock of the unfinished {verb} of {set} would be removed. Nothing was changed."
            )
        } else {
            format!(
                "The lock of the unfinished {verb} of {set} is removed; nothing else was changed. The record is in configmap/{name_of_map}, \
                 key {GIVEN_UP}. To finish by hand, run the commands below in this order."
            )
        };
        let ended = Ended::new(
            self.target,
            verb,
            if dry_run { "wouldGiveUp" } else { "givenUp" },
            Exit::Ok,
            message,
        );
        let ended = by_hand.state.into_iter().fold(ended, Ended::note);
        let lines = by_hand
            .commands
            .iter()
            .map(|command| self.flags.line(command, &self.target.namespace));
        OperationOutput::Ended(lines.fold(ended, Ended::next))
    }
}
