//! `kubectl mariadb` diagnoses MariaDB clusters on Kubernetes, suggests repairs, and carries them
//! out safely.
//!
//! This crate is the program. `cli` parses the command line, and one of `verbs` runs it, with what
//! they share: `flags`, `common` and `output`. It may use all other crates, see
//! `docs/architecture.md`; what only presents a result does not use `execute`.
//!
//! Its library exists for the tests and benchmarks: only [`run`], with [`Process`] and [`Exit`],
//! stays the same between releases.

mod cli;
mod common;
mod flags;
#[doc(hidden)]
pub mod internal;
mod output;
#[cfg(test)]
mod tests;
mod verbs;

pub use api::process;
pub use model::failure;

use cli::CommandLine;
use common::context::CommandContext;
use diagnose::report::command::NextCommand;
use failure::{Exit, Failure};
use output::Printer;
use output::command_line::InheritedFlags;
use process::Process;
use verbs::Verb;

/// As much as a main thread has on Linux. Without optimization, an operation needs more than the
/// 2 MiB of other threads.
const STACK_BYTES: usize = 8 << 20;

/// Runs the program: parses the command line, runs the command, writes the result.
pub fn run(process: Process) -> Exit {
    match std::thread::Builder::new()
        .stack_size(STACK_BYTES)
        .spawn(|| run_on_this_thread(process))
    {
        Ok(running) => running
            .join()
            .unwrap_or_else(|panic| std::panic::resume_unwind(panic)),
        Err(error) => {
            eprintln!("error: no thread can be started: {error}");
            Exit::Failed
        }
    }
}

fn run_on_this_thread(mut process: Process) -> Exit {
    if let Some(words) = cli::complete::words_to_complete(&process.args) {
        return cli::complete::complete_words(&words, &process).write_to(&mut process.stdout);
    }

    let args = std::mem::take(&mut process.args);
    let CommandLine { mut global, verb } =
        match cli::parse_command_line(args, process.terminal.width) {
            Ok(line) => line,
            Err(early_exit) => {
                let render = |use_colour| early_exit.render(use_colour);
                return output::print_early_exit(&mut process, early_exit.is_usage_error(), render);
            }
        };

    let mut printer = Printer::new(&mut process, global.output);
    global.connection.log = printer.request_logger(global.connection.verbosity);
    if verb.needs_server() && !global.is_pod_timeout_given {
        global.connection.slow_server_timeout = process.pace.patience / 4;
    }
    // The commands in an explanation are examples, and belong to no cluster.
    if !matches!(verb, Verb::Explain(_)) {
        printer.set_connection_flags(InheritedFlags::of(&global, false));
    }

    let _watch = (!verb.may_be_silent()).then(|| printer.watch_silence());
    let mut context = CommandContext {
        global,
        process,
        printer,
    };
    let result = run_verb(&verb, &mut context);
    context.printer.conclude(result)
}

fn run_verb(verb: &Verb, context: &mut CommandContext) -> Result<Exit, Failure> {
    // Only `sql` asks for the password of another account.
    if context.global.connection.db_user.is_some()
        && context.global.password_from.is_none()
        && !matches!(verb, Verb::Sql(_))
    {
        return Err(Failure::usage(
            "--db-user requires --password-from secret/NAME:KEY",
        ));
    }
    verb.run(context)
}

fn parse_suggestion(command: &NextCommand) -> Option<Verb> {
    let words = ["kubectl-mariadb".to_owned()]
        .into_iter()
        .chain(command.words());
    Some(
        cli::parse_command_line(words.map(Into::into), None)
            .ok()?
            .verb,
    )
}

/// For the assertion in `output` that every printed command can be run.
fn is_valid_command_line<'a>(words: impl Iterator<Item = &'a str>) -> bool {
    cli::parse_command_line(words.map(Into::into), None).is_ok()
}
