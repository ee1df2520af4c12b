//! Adds the examples of each verb to its help. The man pages and `docs/commands.md` have them, too.

use std::sync::LazyLock;

use clap::{Command, CommandFactory as _};

use super::CommandLine;
use crate::flags::manual::ManualPage;
use crate::verbs;

/// The name of the subcommand whose help lists the global options.
pub const OPTIONS_COMMAND: &str = "options";

pub static MANUAL_PAGES: LazyLock<Vec<ManualPage>> = LazyLock::new(|| {
    let mut pages = verbs::MANUALS.concat();
    pages.push(ManualPage {
        command: OPTIONS_COMMAND,
        examples: &[("Connection, credentials, output format", "options")],
        exit_codes: &[],
    });
    pages
});

/// Builds the clap command with its examples. The global options appear only in the help of
/// `options`, not in that of every command.
#[must_use]
pub fn command_with_manual(width: usize) -> Command {
    let options = Command::new(OPTIONS_COMMAND)
        .about("List the options that all commands accept")
        .defer(show_global_options_as_help);
    let root = CommandLine::command().mut_args(|arg| {
        if arg.is_global_set() {
            arg.hide(true)
        } else {
            arg
        }
    });

    let footer = format!(
        "Start with: kubectl mariadb status\nExit codes and findings: kubectl mariadb explain\n{OPTIONS_HINT}"
    );
    let root = root
        .subcommand(options)
        .term_width(width)
        .after_help(footer);
    root.mut_subcommands(|command| add_examples(command, ""))
}

/// Replaces the help of `command` by the list of the global options that it has inherited.
fn show_global_options_as_help(command: Command) -> Command {
    let listed = command
        .clone()
        .disable_help_flag(true)
        .help_template("{all-args}")
        .mut_args(|arg| arg.hide(false))
        .render_help();
    command.override_help(listed)
}

const OPTIONS_HINT: &str = "Options of all commands, such as -n and -o: kubectl mariadb options";

/// Adds the examples from [`MANUAL_PAGES`] to the help of `command` and its subcommands.
fn add_examples(command: Command, parent_prefix: &str) -> Command {
    let name = format!("{parent_prefix}{}", command.get_name());
    let command = command.mut_subcommands(|command| add_examples(command, &format!("{name} ")));

    let Some(page) = MANUAL_PAGES.iter().find(|page| page.command == name) else {
        return command.after_help(OPTIONS_HINT);
    };

    let examples = page
        .examples
        .iter()
        .map(|(description, line)| format!("  # {description}\n  kubectl mariadb {line}\n"));
    command.after_help(OPTIONS_HINT).after_long_help(format!(
        "Examples:\n{}\n{OPTIONS_HINT}",
        examples.collect::<String>()
    ))
}
