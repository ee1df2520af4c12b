//! The command line as a whole: parsing, help and completion. Each verb has its own flags.

pub mod command_groups;
pub mod complete;
mod guesses;
pub mod manual;
mod short_help;
#[cfg(test)]
mod tests;

use std::ffi::OsString;

use clap::error::{ContextKind, ErrorKind};
use clap::parser::ValueSource;
use clap::{Command, CommandFactory as _, FromArgMatches as _, Parser};

use sql::quote::shell_join;

use crate::flags::global::GlobalArgs;
use crate::output::styled::Span;
use crate::verbs::Verb;

/// Check, upgrade and recover MariaDB clusters on Kubernetes
#[derive(Parser, Clone, Debug)]
#[command(name = "kubectl-mariadb", bin_name = "kubectl mariadb", version)]
pub struct CommandLine {
    #[command(flatten)]
    pub global: GlobalArgs,
    #[command(subcommand)]
    pub verb: Verb,
}

/// A command line that runs no command: it asks for help or the version, or has a usage error.
#[derive(Debug)]
pub struct EarlyExit {
    error: clap::Error,
    /// Without the name of the program.
    args: Vec<String>,
    width: u16,
}

impl EarlyExit {
    /// Whether this is a usage error. Help and version are not, and go to stdout.
    #[must_use]
    pub fn is_usage_error(&self) -> bool {
        self.error.use_stderr()
    }

    /// The text to print, with or without colours.
    #[must_use]
    pub fn render(&self, use_colour: bool) -> String {
        let text = self.error.render();
        let plain = text.to_string();
        let own = match self.error.kind() {
            ErrorKind::DisplayHelp if plain.lines().count() > short_help::MAX_LINES => {
                self.short_help(use_colour)
            }
            ErrorKind::InvalidSubcommand => Some(self.describe_unknown_command()),
            ErrorKind::UnknownArgument
            | ErrorKind::MissingRequiredArgument
            | ErrorKind::ValueValidation => {
                let (problem, _) = plain.split_once("\n\n").unwrap_or_default();
                self.suggestions()
                    .map(|hint| format!("{problem}\n\n{hint}"))
            }
            _ => None,
        };
        own.unwrap_or_else(|| {
            if use_colour {
                text.ansi().to_string()
            } else {
                plain
            }
        })
    }

    /// The innermost command that the line names.
    fn named_command<'a>(&self, root: &'a Command) -> &'a Command {
        let descend = |command: &'a Command, arg| command.find_subcommand(arg).unwrap_or(command);
        self.args.iter().fold(root, descend)
    }

    fn short_help(&self, use_colour: bool) -> Option<String> {
        self.args.iter().find(|arg| *arg == "-h")?;
        let mut root = manual::command_with_manual(self.width.into()).disable_help_subcommand(true);
        root.build();
        let command = self.named_command(&root);
        (command.get_name() != manual::OPTIONS_COMMAND).then(|| {
            short_help::render_short_help(command, self.width).to_terminal_string(use_colour)
        })
    }

    fn describe_unknown_command(&self) -> String {
        let word = self.error.get(ContextKind::InvalidSubcommand);
        let word = Span::plain(word.map(ToString::to_string).unwrap_or_default()).text;
        let root = CommandLine::command();
        let mut before = self.args.iter().take_while(|arg| **arg != word);
        let parent =
            before.find_map(|arg| root.find_subcommand(arg).filter(|it| it.has_subcommands()));

        let (name, hint) = match parent {
            Some(parent) => {
                let names = Vec::from_iter(parent.get_subcommands().map(Command::get_name));
                (
                    format!(" {}", parent.get_name()),
                    format!("its commands are {}", names.join(", ")),
                )
            }
            None => (
                String::new(),
                format!("if '{word}' is the name of a cluster: kubectl mariadb status {word}"),
            ),
        };
        let hint = self
            .suggestions()
            .unwrap_or_else(|| format!("hint: {hint}\nall commands: kubectl mariadb --help\n"));
        format!("error: '{word}' is not a command of kubectl mariadb{name}\n\n{hint}")
    }

    /// The hint with those guesses that are command lines, apart from arguments that they lack.
    fn suggestions(&self) -> Option<String> {
        let guesses = guesses::guess_commands(&CommandLine::command(), &self.args);
        let is_valid = |guess: &&Vec<String>| {
            let line = [String::new()].into_iter().chain(guess.iter().cloned());
            (CommandLine::try_parse_from(line).err())
                .is_none_or(|error| error.kind() == ErrorKind::MissingRequiredArgument)
        };
        let lines = (guesses.iter().filter(is_valid)).map(|guess| {
            format!(
                "  kubectl mariadb {}\n",
                Span::plain(shell_join(guess)).text
            )
        });
        let lines: String = lines.collect();
        (!lines.is_empty()).then(|| format!("hint: did you mean\n{lines}"))
    }
}

/// Parses a command line. The help text is wrapped at `width`.
///
/// # Errors
/// [`EarlyExit`] if there is only a text to print, and nothing to run.
pub fn parse_command_line(
    args: impl IntoIterator<Item = OsString>,
    width: Option<u16>,
) -> Result<CommandLine, EarlyExit> {
    let args: Vec<OsString> = args.into_iter().collect();
    let width = width.unwrap_or(80).clamp(60, 100);
    let early_exit = |error| EarlyExit {
        error,
        args: (args
            .iter()
            .skip(1)
            .map(|arg| arg.to_string_lossy().into_owned()))
        .collect(),
        width,
    };
    let width = usize::from(width);
    let command = manual::command_with_manual(width);

    // clap copies the global options into every command, which is half of the work for a line that
    // names none, such as `--help`.
    let names_command = args
        .iter()
        .any(|arg| command.find_subcommand(arg).is_some());
    let command = if names_command || args.iter().any(|arg| arg == "help") {
        command
    } else {
        command.mut_args(|arg| arg.global(false))
    };

    let mut command = if names_command {
        command
    } else {
        command_groups::group_commands_in_help(command, width)
    };

    let mut matches = command
        .try_get_matches_from_mut(&args)
        .map_err(early_exit)?;
    if matches.subcommand_name() == Some(manual::OPTIONS_COMMAND) {
        matches = command
            .try_get_matches_from_mut([manual::OPTIONS_COMMAND, manual::OPTIONS_COMMAND, "--help"])
            .map_err(early_exit)?;
    }

    let mut commands =
        std::iter::successors(Some(&matches), |matches| Some(matches.subcommand()?.1));
    let with_timeout = commands.find(|matches| {
        matches.ids().any(|id| id == "timeout")
            && matches.value_source("timeout") == Some(ValueSource::CommandLine)
    });

    let mut line = CommandLine::from_arg_matches(&matches).map_err(early_exit)?;
    line.global.is_pod_timeout_given =
        matches.value_source("pod_timeout") == Some(ValueSource::CommandLine);
    line.global.connection.explicit_timeout =
        with_timeout.and_then(|it| it.try_get_one("timeout").ok()?.copied());
    Ok(line)
}
