//! The `password` commands.

pub mod args;
pub mod change;
mod check;
mod client;
pub mod screen;

use model::failure::{Exit, Failure};
use plan::operations::passwords::begin::PasswordMode;

use self::args::{PasswordArgs, PasswordVerb};
use self::change::run_password_change;
use crate::common::context::CommandContext;

pub fn run_password(args: &PasswordArgs, context: &mut CommandContext) -> Result<Exit, Failure> {
    match &args.verb {
        PasswordVerb::Check(args) => match &args.client {
            Some(name) => client::run_client_check(args.target.as_ref(), name, context),
            None => check::run_password_check(args, context),
        },
        PasswordVerb::Reset(args) => run_password_change(
            (PasswordMode::Reset, args.account.as_deref()),
            &args.cluster_change.skipping_rehearsal(args.skip_rehearsal),
            context,
        ),
        PasswordVerb::Rotate(args) => {
            let mode = match (args.finish, args.ignore_clients) {
                (false, false) => PasswordMode::Rotate,
                (false, true) => PasswordMode::ForceRotation,
                (true, false) => PasswordMode::Finish,
                (true, true) => PasswordMode::Revoke,
            };
            run_password_change(
                (mode, args.account.as_deref()),
                &args.cluster_change,
                context,
            )
        }
        PasswordVerb::Set(args) => client::run_password_set(args, context),
    }
}
