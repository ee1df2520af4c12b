//! Arguments and examples of `logs`.

use std::time::Duration;

use clap::Args;
use jiff::Timestamp;
use regex::Regex;

use model::failure::Exit;
use model::kubernetes::target_name::TargetName;

use crate::flags::duration;
use crate::flags::manual::ManualPage;
use crate::flags::pod_name::PodName;

/// Print the logs of all pods, merged by time
///
/// Reads the log of each server's container, its log_error file if it has one, and the logs of its
/// last SST. If an init container keeps a server from starting, its log is read too.
///
/// With --timeline, prints one line for each incident instead: starts, crashes, Galera views, SST
/// and IST, OOM and probe kills, evictions, changes of the primary, and operations of this plugin.
///
/// Exit code 4: a log could not be read; 8: a permission is missing. The other logs are printed.
#[derive(Args, Clone, Debug)]
pub struct LogsArgs {
    /// NAME, or KIND/NAME with sts, deploy, mariadb or pod [default: the only cluster of the namespace]
    pub target: Option<TargetName>,
    /// Print only what happened, from the logs, events and operations
    #[arg(
        long,
        conflicts_with_all = [
            "follow", "previous", "tail", "pod", "container", "slow", "operator", "timestamps",
        ]
    )]
    pub timeline: bool,
    /// Print new lines as they are written, also after a restart and from new pods
    #[arg(short, long, conflicts_with = "previous")]
    pub follow: bool,
    /// Print the logs from before the last restart of each container
    #[arg(short, long)]
    pub previous: bool,
    #[command(flatten)]
    pub period: PeriodArgs,
    /// Read only the last LINES lines of each log; -1: all
    #[arg(long, value_name = "LINES", default_value = "-1", allow_negative_numbers = true, value_parser = clap::value_parser!(i32).range(-1..))]
    pub tail: i32,
    /// Print only lines that match this regular expression; (?i) at its start ignores case
    #[arg(long, value_name = "REGEX")]
    pub grep: Option<Regex>,
    /// Read only this pod; may be repeated [default: all]
    #[arg(long, value_name = "POD")]
    pub pod: Vec<PodName>,
    /// Read this container instead of the server's
    #[arg(short, long, value_name = "NAME", conflicts_with = "slow")]
    pub container: Option<String>,
    /// Also read the slow query log
    #[arg(long, conflicts_with = "no_exec")]
    pub slow: bool,
    /// Also read the lines of mariadb-operator about this cluster
    #[arg(long)]
    pub operator: bool,
    /// Begin each line with its time in UTC
    #[arg(long)]
    pub timestamps: bool,
    /// Run no command in the pods, and so read no log file
    #[arg(long)]
    pub no_exec: bool,
}

// The flags that limit logs to their newer part.
#[derive(Args, Clone, Copy, Debug)]
pub struct PeriodArgs {
    /// Only what is newer than this, such as 30m or 12h
    #[arg(long, value_name = "DURATION", value_parser = duration::parse, conflicts_with = "since_time")]
    pub since: Option<Duration>,
    /// Only from this time on, such as 2026-12-24T03:00:00Z
    #[arg(long, value_name = "TIME")]
    pub since_time: Option<Timestamp>,
}

impl PeriodArgs {
    /// The start of the period. `None` if there is none, or it is before 1970. As in kubectl,
    /// `--since 0` means all.
    #[must_use]
    pub fn start(self, now: Timestamp) -> Option<Timestamp> {
        let age = self.since.filter(|age| !age.is_zero());
        let start = self.since_time.or_else(|| now.checked_sub(age?).ok());
        start.filter(|start| *start > Timestamp::UNIX_EPOCH)
    }
}

pub const MANUAL: &[ManualPage] = &[ManualPage {
    command: "logs",
    examples: &[
        (
            "What happened in the last twelve hours?",
            "logs db --timeline --since 12h",
        ),
        ("The errors of all servers", "logs db --grep ERROR"),
        (
            "Follow all pods, also those that replace them",
            "logs db -f --tail 10",
        ),
        (
            "Why did the server of db-1 restart?",
            "logs db --pod db-1 --previous",
        ),
    ],
    exit_codes: &[Exit::Unobserved, Exit::Declined, Exit::Forbidden],
}];
