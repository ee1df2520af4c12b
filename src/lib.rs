//! `kubectl mariadb` diagnoses MariaDB clusters on Kubernetes, suggests repairs, and carries them
//! out safely.
//!
//! This crate is a program. Its library exists for the tests and benchmarks: only [`run`], with
//! [`Process`] and [`Exit`], stays the same between releases.
//!
//! Data flows one way, see `docs/architecture.md`:
//! arguments → request → `observe` → snapshot → `decide` → `output`.

mod api;
mod carry_out;
mod cli;
mod commands;
mod decide;
pub mod failure;
#[doc(hidden)]
pub mod internal;
mod model;
mod observe;
mod output;
pub mod process;
#[cfg(test)]
mod tests;

use cli::backup::{BackupArgs, BackupVerb};
use cli::binlog::{BinlogArgs, BinlogVerb};
use cli::galera::{GaleraArgs, GaleraVerb};
use cli::pvc::{PvcArgs, PvcVerb};
use cli::{CommandLine, TopLevelCommand};
use failure::Exit;
use output::Printer;
use output::command_line::InheritedFlags;
use process::Process;

/// As much as a main thread has on Linux. Without optimization, an operation needs more than the
/// 2 MiB of other threads.
const STACK_BYTES: usize = 8 << 20;

/// Runs the program: parses the command line, runs the command, writes the result.
pub fn run(process: Process) -> Exit {
    let thread = std::thread::Builder::new().stack_size(STACK_BYTES);
    match thread.spawn(|| run_on_this_thread(process)) {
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
        return commands::complete::complete_words(&words, &process).write_to(&mut process.stdout);
    }

    let mut request =
        match cli::parse_command_line(std::mem::take(&mut process.args), process.terminal.width) {
            Ok(request) => request,
            Err(early_exit) => return output::print_early_exit(&mut process, &early_exit),
        };

    let mut printer = Printer::new(&mut process, request.output);
    request.connection.log = printer.request_logger(request.connection.verbosity);
    // The commands in an explanation are examples, and belong to no cluster.
    if !matches!(request.verb, TopLevelCommand::Explain(_)) {
        let password_from = request.password_from.as_ref();
        printer.set_connection_flags(InheritedFlags::new(
            &request.connection,
            password_from,
            false,
        ));
    }

    // Only `sql` asks for the password of another account.
    if request.connection.db_user.is_some()
        && request.password_from.is_none()
        && !matches!(request.verb, TopLevelCommand::Sql(_))
    {
        let message = "--db-user requires --password-from secret/NAME:KEY";
        return printer.print_failure(&failure::Failure::new(failure::FailureKind::Usage, message));
    }

    dispatch_command(&request, &mut process, &mut printer)
}

fn dispatch_command(request: &CommandLine, process: &mut Process, printer: &mut Printer) -> Exit {
    match &request.verb {
        TopLevelCommand::Completion(cli::CompletionArgs {
            shell: Some(shell), ..
        }) => printer.print_raw(output::completion::completion_script(*shell)),
        TopLevelCommand::Completion(_) => {
            match commands::completion::install_completion_link(
                process.env.get("PATH").map_or("", String::as_str),
            ) {
                Ok(link) => printer.print_raw(&output::completion::link_installed_message(&link)),
                Err(failure) => printer.print_failure(&failure),
            }
        }
        TopLevelCommand::Explain(cli::ExplainArgs { code: None }) => {
            printer.print_result(&commands::explain::list_explanations())
        }
        TopLevelCommand::Explain(cli::ExplainArgs { code: Some(code) }) => {
            match commands::explain::explain_code(code) {
                Ok(explanation) => printer.print_result(&explanation),
                Err(failure) => printer.print_failure(&failure),
            }
        }
        TopLevelCommand::Doctor(args) => {
            commands::doctor::run_doctor(request, args, process, printer)
        }
        TopLevelCommand::Password(args) => {
            commands::password::run_password(request, &args.verb, process, printer)
        }
        TopLevelCommand::Wait(args) => commands::wait::run_wait(request, args, process, printer),
        TopLevelCommand::Logs(args) => commands::logs::run_logs(request, args, process, printer),
        TopLevelCommand::Report(args) => {
            commands::report::run_report(request, args, process, printer)
        }
        TopLevelCommand::CanStop(args) => {
            commands::can_stop::run_can_stop(request, args, process, printer)
        }
        TopLevelCommand::Status(args) if args.settled => {
            commands::settled::run_settled_status(request, args, process, printer)
        }
        TopLevelCommand::Status(args) if args.watch => {
            commands::watch::run_status_watch(request, args, process, printer)
        }
        TopLevelCommand::Top(args) => commands::top::run_top(request, args, process, printer),
        TopLevelCommand::Kill(args) => commands::kill::run_kill(request, args, process, printer),
        TopLevelCommand::Sql(args) => commands::sql::run(request, args, process, printer),
        TopLevelCommand::Galera(GaleraArgs {
            verb: GaleraVerb::Grastate(args),
        }) => commands::galera::run_grastate(request, args, process, printer),
        TopLevelCommand::Galera(GaleraArgs {
            verb: GaleraVerb::Recover(args),
        }) => commands::operation::run_galera_recover(request, args, process, printer),
        TopLevelCommand::Galera(GaleraArgs {
            verb: GaleraVerb::Bootstrap(args),
        }) => commands::operation::run_galera_bootstrap(request, args, process, printer),
        TopLevelCommand::Change(verb) => {
            commands::operation::run_state_change_command(request, verb, process, printer)
        }
        TopLevelCommand::Pvc(PvcArgs {
            verb: PvcVerb::List(args),
        }) => commands::pvc::run_pvc_list(request, args, process, printer),
        TopLevelCommand::Pvc(PvcArgs {
            verb: PvcVerb::Prune(args),
        }) => commands::operation::run_pvc_prune(request, args, process, printer),
        TopLevelCommand::Pvc(PvcArgs {
            verb: PvcVerb::Expand(args),
        }) => commands::operation::run_pvc_expand(request, args, process, printer),
        TopLevelCommand::Pvc(PvcArgs {
            verb: PvcVerb::Move(args),
        }) => commands::operation::pvc_move::run_pvc_move(request, args, process, printer),
        TopLevelCommand::Pvc(PvcArgs {
            verb: PvcVerb::Usage(args),
        }) => commands::volume_usage::run_pvc_usage(request, args, process, printer),
        TopLevelCommand::Binlog(BinlogArgs {
            verb: BinlogVerb::Purge(args),
        }) => commands::binlog_purge::run_binlog_purge(request, args, process, printer),
        TopLevelCommand::Copy(args) => {
            commands::operation::copy::run_copy(request, args, process, printer)
        }
        TopLevelCommand::Restore(args) => {
            match commands::backup::resolve_restore_source(request, args, process) {
                Ok(args) => commands::operation::run_restore(request, &args, process, printer),
                Err(failure) => printer.print_failure(&failure),
            }
        }
        TopLevelCommand::Backup(BackupArgs {
            verb: BackupVerb::Create(args),
        }) => commands::backup::run_backup_create(request, args, process, printer),
        TopLevelCommand::Backup(BackupArgs {
            verb: BackupVerb::Schedule(args),
        }) => commands::backup::run_backup_schedule(request, args, process, printer),
        TopLevelCommand::Backup(BackupArgs {
            verb: BackupVerb::List(args),
        }) => commands::backup::run_backup_list(request, args, process, printer),
        TopLevelCommand::Backup(BackupArgs {
            verb: BackupVerb::Prune(args),
        }) => commands::backup::run_backup_prune(request, args, process, printer),
        TopLevelCommand::Backup(BackupArgs {
            verb: BackupVerb::Show(args),
        }) => commands::backup::run_backup_show(request, args, process, printer),
        TopLevelCommand::Backup(BackupArgs {
            verb: BackupVerb::Verify(args),
        }) => commands::backup::run_backup_verify(request, args, process, printer),
        TopLevelCommand::Backup(BackupArgs {
            verb: BackupVerb::Errant(args),
        }) => commands::backup::run_backup_errant(request, args, process, printer),
        TopLevelCommand::Backup(BackupArgs {
            verb: BackupVerb::Extract(args),
        }) => commands::backup::run_backup_extract(request, args, process, printer),
        TopLevelCommand::Backup(BackupArgs {
            verb: BackupVerb::Logs(args),
        }) => commands::backup::run_backup_logs(request, args, process, printer),
        TopLevelCommand::VerifyData(args) => {
            commands::verify_data::run_verify_data(request, args, process, printer)
        }
        TopLevelCommand::Operation(args) => {
            commands::operation::run_operation_command(request, &args.verb, process, printer)
        }
        TopLevelCommand::Status(args) => {
            commands::status::run_status(request, args, process, printer)
        }
        TopLevelCommand::Version(args) => {
            commands::version::run_version(request, args, process, printer)
        }
    }
}
