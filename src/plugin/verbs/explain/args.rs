//! Arguments and examples of `explain`.

use clap::Args;

use model::failure::Exit;
use model::kubernetes::target_name::TargetName;

use crate::flags::manual::ManualPage;

/// Explain an application's error, a finding or an exit code
///
/// An error is its number, or its text as the driver prints it, in quotes. With NAME, each usual
/// cause is checked on that cluster, and the command that ends it is printed. Nothing is changed.
#[derive(Args, Clone, Debug)]
pub struct ExplainArgs {
    /// Error (2006), code of a finding (MDB201) or exit code (3) [default: list all codes]
    pub code: Option<String>,
    /// The cluster on which to look for the cause of an error [default: none]
    #[arg(value_name = "NAME")]
    pub target: Option<TargetName>,
}

pub const MANUAL: &[ManualPage] = &[ManualPage {
    command: "explain",
    examples: &[
        ("What a finding means, and what to do", "explain MDB120"),
        ("Why the application gets an error", "explain 2006 db"),
        ("An exit code", "explain 5"),
    ],
    exit_codes: &[Exit::Unobserved, Exit::Forbidden],
}];
