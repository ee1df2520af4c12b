//! The `password` commands.

mod check;
mod client;

use crate::cli::CommandLine;
use crate::cli::password::PasswordVerb;
use crate::commands::operation::run_password_change;
use crate::decide::operation::password::begin::PasswordMode;
use crate::failure::Exit;
use crate::output::Printer;
use crate::process::Process;

pub fn run_password(
    request: &CommandLine,
    verb: &PasswordVerb,
    process: &mut Process,
    printer: &mut Printer,
) -> Exit {
    match verb {
        PasswordVerb::Check(args) => match &args.client {
            Some(name) => {
                client::run_client_check(request, args.target.as_ref(), name, process, printer)
            }
            None => check::run_password_check(request, args, process, printer),
        },
        PasswordVerb::Reset(args) => run_password_change(
            request,
            (PasswordMode::Reset, args.account.as_deref()),
            &args.cluster_change,
            process,
            printer,
        ),
        PasswordVerb::Rotate(args) => {
            let mode = match (args.finish, args.ignore_clients) {
                (false, false) => PasswordMode::Rotate,
                (false, true) => PasswordMode::ForceRotation,
                (true, false) => PasswordMode::Finish,
                (true, true) => PasswordMode::Revoke,
            };
            run_password_change(
                request,
                (mode, args.account.as_deref()),
                &args.cluster_change,
                process,
                printer,
            )
        }
        PasswordVerb::Set(args) => client::run_password_set(request, args, process, printer),
    }
}
