//! Arguments and examples of `status`.

use clap::{Args, ValueEnum};

use diagnose::report::finding::Severity;
use model::failure::Exit;
use model::kubernetes::target_name::TargetName;

use crate::flags::manual::ManualPage;

/// Show the state of clusters, what is wrong, and what to do
///
/// The screen shows the verdict, its cause and the next command. -o wide shows every finding, with
/// all of its evidence and commands.
///
/// The exit code is the verdict: 0 no finding at or above --fail-on, 3 such a finding, 4 a required
/// fact could not be read, 8 a permission is missing.
#[derive(Args, Clone, Debug)]
pub struct StatusArgs {
    /// NAME, or KIND/NAME with sts, deploy, mariadb or pod [default: all clusters of the namespace]
    pub target: Option<TargetName>,
    /// Show the clusters of all namespaces
    #[arg(short = 'A', long, conflicts_with = "target")]
    pub all_namespaces: bool,
    /// Show only clusters that match this label selector
    #[arg(short = 'l', long, value_name = "SELECTOR", conflicts_with = "target")]
    pub selector: Option<String>,
    /// Watch for changes; on a terminal, q quits with the exit code of the last verdict
    #[arg(short = 'w', long)]
    pub watch: bool,
    /// Check twice, at least 8 seconds apart, and report whether anything changed in between
    #[arg(long, conflicts_with = "watch")]
    pub settled: bool,
    /// Read only from the API server, and run nothing in the pods: exit code 0 then does not mean
    /// that the servers are healthy
    #[arg(long)]
    pub no_exec: bool,
    /// Lowest severity of a finding that sets exit code 3
    #[arg(long, value_name = "SEVERITY", value_enum, default_value_t)]
    pub fail_on: FailOn,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum FailOn {
    Info,
    Warning,
    #[default]
    Error,
    Never,
}

impl FailOn {
    /// The lowest severity that makes a cluster count as unhealthy. `None` for `never`.
    #[must_use]
    pub const fn min_severity(self) -> Option<Severity> {
        match self {
            Self::Info => Some(Severity::Info),
            Self::Warning => Some(Severity::Warning),
            Self::Error => Some(Severity::Error),
            Self::Never => None,
        }
    }
}

pub const MANUAL: &[ManualPage] = &[ManualPage {
    command: "status",
    examples: &[
        (
            "All clusters that you may see, the worst first",
            "status -A",
        ),
        ("One cluster: what is wrong, and what to do", "status db"),
    ],
    exit_codes: &[Exit::Unhealthy, Exit::Unobserved, Exit::Forbidden],
}];
