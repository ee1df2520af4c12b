//! How the suggested commands of one screen relate: as a sequence, as a choice, or as further reading.

use super::command::{NextCommand, Question, Verb};

/// How a command follows those above it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Link {
    /// It is the only command.
    Only,
    First,
    Then,
    Either,
    Or,
    /// It only shows more, and nothing depends on it.
    See,
}

impl Link {
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Only => "",
            Self::First => "first",
            Self::Then => "then",
            Self::Either => "either",
            Self::Or => "or",
            Self::See => "see",
        }
    }
}

fn is_choice(earlier: &NextCommand, command: &NextCommand) -> bool {
    // Giving up makes room for another command.
    let is_step = earlier.verb() == Some(Verb::GiveUp) && !command.is_about_operation();
    let has_same_question =
        earlier.question().is_some() && earlier.question() == command.question();
    let discards_instead =
        earlier.question() == Some(Question::WhatBecomesOfOldData) && command.deletes_pvcs();
    command.goes_back() || discards_instead || (has_same_question && !is_step)
}

/// The link of each command.
#[must_use]
pub fn link_commands(commands: &[NextCommand]) -> Vec<Link> {
    let link = |(index, command): (usize, &NextCommand)| match index {
        _ if commands.len() == 1 => Link::Only,
        _ if commands[index..].iter().all(NextCommand::only_shows) => Link::See,
        0 if is_choice(command, &commands[1]) => Link::Either,
        0 => Link::First,
        _ if commands[..index]
            .iter()
            .any(|earlier| is_choice(earlier, command)) =>
        {
            Link::Or
        }
        _ => Link::Then,
    };
    commands.iter().enumerate().map(link).collect()
}

/// The commands that apply to the present state: the first that does something, and the choices
/// beside it. All others depend on what these change.
pub(super) fn opening_commands(commands: &[NextCommand]) -> Vec<NextCommand> {
    let mut acting = commands.iter().filter(|command| !command.only_shows());
    let Some(first) = acting.next() else {
        return Vec::new();
    };
    let choices = acting.take_while(|command| is_choice(first, command));
    std::iter::once(first).chain(choices).cloned().collect()
}

/// How many of the commands are run as one chain. Those that only show more are no part of it.
#[must_use]
pub fn chain_length(commands: &[NextCommand]) -> usize {
    let last_acting = commands.iter().rposition(|command| !command.only_shows());
    last_acting.map_or(commands.len().min(1), |index| index + 1)
}

#[cfg(test)]
mod tests;
