//! Arguments and examples of `wait`.

use std::time::Duration;

use anyhow::bail;
use clap::Args;

use model::failure::Exit;
use model::kubernetes::target_name::TargetName;
use plan::inspect::wait::WaitCondition;

use crate::flags::duration;
use crate::flags::manual::ManualPage;
use crate::flags::pod_name::PodName;

/// Wait until a cluster is healthy, synced or has a certain primary
///
/// Two checks at least 8 seconds apart must meet the conditions, with no change in between: for
/// about six seconds after a network partition begins, both sides still report the old members.
/// Progress goes to stderr, the last state to stdout.
///
/// Exit codes: 0 the conditions are met, 6 not within --timeout, 130 interrupted, 1 they can never
/// be met.
#[derive(Args, Clone, Debug)]
pub struct WaitArgs {
    /// NAME, or KIND/NAME with sts, deploy, mariadb or pod [default: the only cluster of the namespace]
    pub target: Option<TargetName>,
    /// Condition: healthy, synced or primary=POD; if repeated, all must be met at once
    #[arg(long = "for", value_name = "WHAT", required = true, value_parser = parse_condition)]
    pub wishes: Vec<WaitCondition>,
    /// How long to wait; 0: no limit
    #[arg(long, value_name = "DURATION", value_parser = duration::parse, default_value = "5m")]
    pub timeout: Duration,
}

/// Parses the value of `--for`: `healthy`, `synced` or `primary=POD`.
fn parse_condition(text: &str) -> anyhow::Result<WaitCondition> {
    match text.split_once('=') {
        None if text == "healthy" => Ok(WaitCondition::Healthy),
        None if text == "synced" => Ok(WaitCondition::Synced),
        Some(("primary", pod)) => Ok(WaitCondition::Primary(pod.parse::<PodName>()?.0)),
        _ => bail!("wait for healthy, synced or primary=POD"),
    }
}

pub const MANUAL: &[ManualPage] = &[ManualPage {
    command: "wait",
    examples: &[
        (
            "Wait until all members of a Galera cluster are Synced",
            "wait db --for=synced --timeout=10m",
        ),
        (
            "Wait until db-0 is the primary",
            "wait db --for=primary=db-0",
        ),
    ],
    exit_codes: &[Exit::TimedOut, Exit::Declined, Exit::Forbidden],
}];
