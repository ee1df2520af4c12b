//! What every command gets beside its own arguments.

use api::process::Process;

use crate::flags::global::GlobalArgs;
use crate::output::Printer;

/// A command prints its result and returns the exit code. A failure is returned, not printed.
pub struct CommandContext {
    pub global: GlobalArgs,
    pub process: Process,
    pub printer: Printer,
}
