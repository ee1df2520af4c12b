//! Arguments and examples of `top`.

use std::time::Duration;

use clap::{Args, ValueEnum};

use model::failure::Exit;
use model::kubernetes::target_name::TargetName;

use crate::flags::duration;
use crate::flags::manual::ManualPage;

/// Show what the servers do now, and who blocks whom
///
/// Shows queries and commits per second, CPU and memory against their limits,
/// the sessions that run or have an open transaction, and
/// each blocker with the sessions that wait behind it. Clients are named by their workload and pod.
/// If the server does not name the holder of a lock, candidates are listed. Statements are shown
/// without their values. With --since, only the command that explains the worst one has them. Nothing is changed.
#[derive(Args, Clone, Debug)]
pub struct TopArgs {
    /// NAME, or KIND/NAME with sts, deploy, mariadb or pod [default: the only cluster of the namespace]
    pub target: Option<TargetName>,
    /// Refresh every 2 seconds; on a terminal, q quits
    #[arg(short = 'w', long)]
    pub watch: bool,
    /// Count the sessions in groups instead of listing them
    #[arg(long, value_name = "WHAT", value_enum)]
    pub by: Option<SessionGrouping>,
    /// Rank the statements of the slow log of this time instead, such as 30m or 12h; 0 for all
    #[arg(long, value_name = "DURATION", value_parser = duration::parse, conflicts_with_all = ["watch", "by"])]
    pub since: Option<Duration>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum SessionGrouping {
    Client,
    User,
    Statement,
}

pub const MANUAL: &[ManualPage] = &[ManualPage {
    command: "top",
    examples: &[
        ("What the servers do now, and who blocks whom", "top db"),
        ("Which workloads are connected", "top db --by client"),
        ("What was slow in the last hour", "top db --since 1h"),
    ],
    exit_codes: &[Exit::Unobserved, Exit::Declined, Exit::Forbidden],
}];
