//! The command line as a whole: parsing, help and completion. Each verb has its own flags.

pub mod command_groups;
pub mod complete;
pub mod manual;
#[cfg(test)]
mod tests;

use std::ffi::OsString;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::parser::ValueSource;
use clap::{FromArgMatches as _, Parser};

use crate::flags::global::GlobalArgs;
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
pub struct EarlyExit(clap::Error);

impl EarlyExit {
    /// Whether this is a usage error. Help and version are not, and go to stdout.
    #[must_use]
    pub fn is_usage_error(&self) -> bool {
        self.0.use_stderr()
    }

    /// The text to print, with or without colours.
    #[must_use]
    pub fn render(&self, use_colour: bool) -> String {
        if let Some(verb) = self.unknown_command() {
            return unknown_command_message(verb, self.suggested_command());
        }

        let text = self.0.render();
        if use_colour {
            text.ansi().to_string()
        } else {
            text.to_string()
        }
    }

    fn unknown_command(&self) -> Option<&str> {
        match self.0.get(ContextKind::InvalidSubcommand) {
            Some(ContextValue::String(verb)) if self.0.kind() == ErrorKind::InvalidSubcommand => {
                Some(verb)
            }
            _ => None,
        }
    }

    /// The command to suggest for a mistyped one. Only read-only commands are suggested, so that a
    /// typo never leads to a change.
    fn suggested_command(&self) -> Option<&str> {
        match self.0.get(ContextKind::SuggestedSubcommand) {
            // The last one is the most similar.
            Some(ContextValue::Strings(verbs)) => verbs
                .iter()
                .rev()
                .map(String::as_str)
                .find(|verb| READ_ONLY_COMMANDS.contains(verb)),
            _ => None,
        }
    }
}

/// The top-level commands that are safe to suggest after a typo: typed alone, they change nothing.
const READ_ONLY_COMMANDS: &[&str] = &[
    "backup",
    "verify-data",
    "status",
    "doctor",
    "wait",
    "can-stop",
    "top",
    "logs",
    "report",
    "sql",
    "galera",
    "password",
    "pvc",
    "operation",
    "explain",
    "completion",
    "options",
    "version",
    "help",
];

/// What other tools call our commands.
const OTHER_WORDS: [(&str, &str); 7] = [
    ("clone", "copy SOURCE TARGET"),
    ("cp", "copy SOURCE TARGET"),
    ("migrate", "copy SOURCE TARGET --final"),
    ("move", "copy SOURCE TARGET --final"),
    ("import", "restore --from FILE"),
    ("dump", "backup create"),
    ("export", "backup create"),
];

fn unknown_command_message(verb: &str, suggestion: Option<&str>) -> String {
    let known = OTHER_WORDS.iter().find(|it| it.0 == verb).map(|it| it.1);
    let hint = match known.or(suggestion) {
        Some(suggestion) => format!("did you mean 'kubectl mariadb {suggestion}'?"),
        None => format!("if '{verb}' is the name of a cluster: kubectl mariadb status {verb}"),
    };
    format!(
        "error: '{verb}' is not a command of kubectl mariadb\n\nhint: {hint}\nall commands: kubectl mariadb --help\n"
    )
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
    let width = width.map_or(80, usize::from).clamp(60, 100);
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

    let mut matches = command.try_get_matches_from_mut(args).map_err(EarlyExit)?;
    if matches.subcommand_name() == Some(manual::OPTIONS_COMMAND) {
        matches = command
            .try_get_matches_from_mut([manual::OPTIONS_COMMAND, manual::OPTIONS_COMMAND, "--help"])
            .map_err(EarlyExit)?;
    }

    let mut commands =
        std::iter::successors(Some(&matches), |matches| Some(matches.subcommand()?.1));
    let with_timeout = commands.find(|matches| {
        matches.ids().any(|id| id == "timeout")
            && matches.value_source("timeout") == Some(ValueSource::CommandLine)
    });

    let mut line = CommandLine::from_arg_matches(&matches).map_err(EarlyExit)?;
    line.global.is_pod_timeout_given =
        matches.value_source("pod_timeout") == Some(ValueSource::CommandLine);
    line.global.connection.explicit_timeout =
        with_timeout.and_then(|it| it.try_get_one("timeout").ok()?.copied());
    Ok(line)
}
