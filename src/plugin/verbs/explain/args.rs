//! Arguments and examples of `explain`.

use clap::Args;

use crate::flags::manual::ManualPage;

/// Explain a finding or an exit code
#[derive(Args, Clone, Debug)]
pub struct ExplainArgs {
    /// Code of a finding (MDB201) or exit code (3) [default: list all]
    pub code: Option<String>,
}

pub const MANUAL: &[ManualPage] = &[ManualPage {
    command: "explain",
    examples: &[
        ("What a finding means, and what to do", "explain MDB120"),
        ("An exit code", "explain 5"),
    ],
    exit_codes: &[],
}];
