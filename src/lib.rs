//! `kubectl mariadb`: what is true of a MariaDB cluster on Kubernetes, what to do, and doing it safely.
//!
//! Data flows one way, see `docs/architecture.md`:
//! arguments → request → `observe` → snapshot → `decide` → `output`.

pub mod api;
pub mod carry_out;
pub mod cli;
pub mod commands;
pub mod decide;
pub mod failure;
#[cfg(test)]
mod files_tests;
#[cfg(test)]
mod generated;
pub mod model;
pub mod observe;
pub mod output;
pub mod process;

use cli::backup::{BackupArgs, BackupVerb};
use cli::galera::{GaleraArgs, GaleraVerb};
use cli::pvc::{Pvc, PvcVerb};
use cli::{Request, Verb};
use failure::Exit;
use output::Printer;
use output::command_line::OwnFlags;
use process::Process;

/// Runs the program: parses the command line, runs the command, writes the result.
pub fn run(mut process: Process) -> Exit {
    if let Some(words) = cli::complete::asked(&process.args) {
        return commands::complete::run(&words, &process).write(&mut process.stdout);
    }
    let mut request = match cli::parse(std::mem::take(&mut process.args), process.terminal.width) {
        Ok(request) => request,
        Err(stop) => return output::stop(&mut process, &stop),
    };
    let mut printer = Printer::new(&mut process, request.output);
    request.connection.log = printer.log(request.connection.verbosity);
    // The commands in an explanation are examples, and belong to no cluster.
    if !matches!(request.verb, Verb::Explain(_)) {
        let password_from = request.password_from.as_ref();
        printer.set_flags(OwnFlags::new(&request.connection, password_from, false));
    }
    answer(&request, &mut process, &mut printer)
}

fn answer(request: &Request, process: &mut Process, printer: &mut Printer) -> Exit {
    match &request.verb {
        Verb::Completion(cli::Completion {
            shell: Some(shell), ..
        }) => printer.text(output::completion::script(*shell)),
        Verb::Completion(_) => {
            match commands::completion::install(process.env.get("PATH").map_or("", String::as_str))
            {
                Ok(link) => printer.text(&output::completion::installed(&link)),
                Err(failure) => printer.fail(&failure),
            }
        }
        Verb::Explain(cli::Explain { code: None }) => printer.show(&commands::explain::list()),
        Verb::Explain(cli::Explain { code: Some(code) }) => {
            match commands::explain::explain(code) {
                Ok(explanation) => printer.show(&explanation),
                Err(failure) => printer.fail(&failure),
            }
        }
        Verb::Wait(args) => commands::wait::run(request, args, process, printer),
        Verb::CanStop(args) => commands::can_stop::run(request, args, process, printer),
        Verb::Status(args) if args.settled => {
            commands::settled::run(request, args, process, printer)
        }
        Verb::Status(args) if args.watch => commands::watch::run(request, args, process, printer),
        Verb::Sql(args) => commands::sql::run(request, args, process, printer),
        Verb::Galera(GaleraArgs {
            verb: GaleraVerb::Grastate(args),
        }) => commands::galera::grastate(request, args, process, printer),
        Verb::Galera(GaleraArgs {
            verb: GaleraVerb::Recover(args),
        }) => commands::operation::recover(request, args, process, printer),
        Verb::Galera(GaleraArgs {
            verb: GaleraVerb::Bootstrap(args),
        }) => commands::operation::bootstrap(request, args, process, printer),
        Verb::Change(verb) => commands::operation::change(request, verb, process, printer),
        Verb::Pvc(Pvc {
            verb: PvcVerb::List(args),
        }) => commands::pvc::list(request, args, process, printer),
        Verb::Pvc(Pvc {
            verb: PvcVerb::Prune(args),
        }) => commands::operation::prune(request, args, process, printer),
        Verb::Pvc(Pvc {
            verb: PvcVerb::Expand(args),
        }) => commands::operation::expand(request, args, process, printer),
        Verb::Restore(args) => {
            match commands::backup::resolve_restore_source(request, args, process) {
                Ok(args) => commands::operation::restore(request, &args, process, printer),
                Err(failure) => printer.fail(&failure),
            }
        }
        Verb::Backup(BackupArgs {
            verb: BackupVerb::Create(args),
        }) => commands::backup::create(request, args, process, printer),
        Verb::Backup(BackupArgs {
            verb: BackupVerb::Schedule(args),
        }) => commands::backup::schedule(request, args, process, printer),
        Verb::Backup(BackupArgs {
            verb: BackupVerb::List(args),
        }) => commands::backup::list(request, args, process, printer),
        Verb::Backup(BackupArgs {
            verb: BackupVerb::Prune(args),
        }) => commands::backup::prune(request, args, process, printer),
        Verb::Backup(BackupArgs {
            verb: BackupVerb::Show(args),
        }) => commands::backup::show(request, args, process, printer),
        Verb::Backup(BackupArgs {
            verb: BackupVerb::Verify(args),
        }) => commands::backup::verify(request, args, process, printer),
        Verb::Backup(BackupArgs {
            verb: BackupVerb::Errant(args),
        }) => commands::backup::errant(request, args, process, printer),
        Verb::Backup(BackupArgs {
            verb: BackupVerb::Extract(args),
        }) => commands::backup::extract(request, args, process, printer),
        Verb::Backup(BackupArgs {
            verb: BackupVerb::Logs(args),
        }) => commands::backup::logs(request, args, process, printer),
        Verb::VerifyData(args) => commands::verify_data::run(request, args, process, printer),
        Verb::Operation(args) => {
            commands::operation::operations(request, &args.verb, process, printer)
        }
        Verb::Status(args) => commands::status::run(request, args, process, printer),
        Verb::Version(args) => commands::version::run(request, args, process, printer),
    }
}
