//! The `sql` command: runs statements on one server or on all, or opens a SQL shell.

mod all;
pub mod args;
mod context;
mod file;
mod input;
pub mod run;
pub mod screen;
mod shell;

use diagnose::servers::server_choice::{ServerSelector, ensure_write_allowed};
use model::failure::{Exit, Failure};

use self::args::SqlArgs;
use self::input::SqlInput;
use crate::common::context::CommandContext;
use crate::flags::global::OutputFormat;

/// Runs the given statements, or opens a SQL shell if there are none.
pub fn run_sql(args: &SqlArgs, context: &mut CommandContext) -> Result<Exit, Failure> {
    let CommandContext {
        global, process, ..
    } = context;
    if global.output.format == OutputFormat::Name {
        return Err(
            Failure::usage("sql has no -o name").with_hint("table, wide, json, yaml or jsonl")
        );
    }
    if args.write {
        ensure_write_allowed(&args.server())?;
    }

    let Some(input) = SqlInput::from_args(args, process)? else {
        shell::validate_shell_args(global, args)?;
        return shell::run_shell(args, context);
    };
    let input = input.validate(args.write)?;
    if args.server() == ServerSelector::All {
        all::run_on_all_servers(args, &input, context)
    } else {
        run::run_on_one_server(args, &input, context)
    }
}
