//! The examples and exit codes that each verb states beside its flags.

use model::failure::Exit;
use model::failure::Exit::{Declined, Forbidden, Refused, TimedOut, Unhealthy, Unobserved};

/// The examples and exit codes of one command.
#[derive(Clone, Copy)]
pub struct ManualPage {
    /// The command that this page describes, as the words after `kubectl mariadb`.
    pub command: &'static str,
    /// The examples, as `(description, words after "kubectl mariadb")` pairs.
    pub examples: &'static [(&'static str, &'static str)],
    /// The possible exit codes of the command, in addition to [`COMMON_EXITS`].
    pub exit_codes: &'static [Exit],
}

/// The exit codes that every command can return.
pub const COMMON_EXITS: [Exit; 4] = [Exit::Ok, Exit::Failed, Exit::Usage, Exit::Interrupted];

/// The additional exit codes of a command that changes a cluster or creates pods.
pub const WRITE_COMMAND_EXITS: &[Exit] = &[Unobserved, Refused, TimedOut, Declined, Forbidden];

/// The same for a command that may also report a finding, such as an incomplete backup.
pub const CHECKING_COMMAND_EXITS: &[Exit] = &[
    Unhealthy, Unobserved, Refused, TimedOut, Declined, Forbidden,
];
