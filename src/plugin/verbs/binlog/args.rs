//! Arguments and examples of the `binlog` commands.

use std::time::Duration;

use clap::{ArgGroup, Args, Subcommand};

use model::kubernetes::target_name::TargetName;
use model::schedules::retention::Retention;
use model::volumes::quantity::Quantity;

use crate::flags::duration;
use crate::flags::manual::{ManualPage, WRITE_COMMAND_EXITS};
use crate::flags::pod_name::PodName;
use crate::flags::write::ChangeFlags;

/// Delete old binary logs
#[derive(Args, Clone, Debug)]
#[command(disable_help_subcommand = true)]
pub struct BinlogArgs {
    #[command(subcommand)]
    pub verb: BinlogVerb,
}

#[derive(Subcommand, Clone, Debug)]
pub enum BinlogVerb {
    Purge(BinlogPurgeArgs),
}

/// Delete old binary logs that no replica needs, also on a full volume
///
/// Keeps every file that a pod of the cluster has not applied yet, also if its replication is
/// stopped. For a replica that does not respond, all files are kept. The plan says which points in
/// time can no longer be restored.
///
/// The files of a crash-looping server are read and deleted in helper pods.
///
/// Exit code 5: files were kept for a replica; 1: the logs are too small for --free.
#[derive(Args, Clone, Debug)]
#[command(group(ArgGroup::new("goal").required(true).args(["keep", "free"])))]
pub struct BinlogPurgeArgs {
    /// NAME, or KIND/NAME with sts, deploy, mariadb or pod [default: the only cluster of the namespace]
    pub target: Option<TargetName>,
    /// Keep the logs of this long, such as 30m, 12h, 3d or 2w
    #[arg(long, value_name = "AGE", value_parser = parse_age)]
    pub keep: Option<Duration>,
    /// Delete the oldest logs until this much is available on each volume, such as 20Gi
    #[arg(long, value_name = "SIZE")]
    pub free: Option<Quantity>,
    /// Delete only the logs of this pod [default: all pods]
    #[arg(long, value_name = "POD")]
    pub on: Option<PodName>,
    /// Keep no logs for this replica, which may then require `rebuild`; may be repeated
    #[arg(long, value_name = "POD")]
    pub ignore_replica: Vec<PodName>,
    #[command(flatten)]
    pub write: ChangeFlags,
}

#[derive(Debug, thiserror::Error)]
#[error("write an age with its unit, such as 30m, 12h, 3d or 2w")]
struct InvalidAge;

/// A bare number is rejected: `--keep 7` could mean days or files, and would keep seven seconds.
fn parse_age(text: &str) -> Result<Duration, InvalidAge> {
    match text.parse() {
        Ok(Retention::MaxAgeSeconds(seconds)) => Ok(Duration::from_secs(seconds.into())),
        _ if text.ends_with(['s', 'm', 'h']) => duration::parse(text).map_err(|_| InvalidAge),
        _ => Err(InvalidAge),
    }
}

pub const MANUAL: &[ManualPage] = &[ManualPage {
    command: "binlog purge",
    examples: &[
        (
            "Delete the binary logs that are older than three days",
            "binlog purge db --keep 3d",
        ),
        (
            "In an emergency: keep only the last minute, and what replicas need",
            "binlog purge db --keep 1m",
        ),
        (
            "Only show what would make 20 GiB available on the volume of db-0",
            "binlog purge db --free 20Gi --on db-0 --dry-run",
        ),
    ],
    exit_codes: WRITE_COMMAND_EXITS,
}];
