//! Arguments of the `backup` commands.

mod create;
mod errant;
mod extract;
mod list;
mod logs;
mod prune;
mod schedule;
mod show;
mod verify;

use std::time::Duration;

use clap::builder::{OsStringValueParser, TypedValueParser};
use clap::{Args, Subcommand};

use super::duration;
use crate::model::backup::place::BackupLocation;
use crate::model::target_name::TargetName;

pub use create::{BackupCreateArgs, BackupMethod};
pub use errant::BackupErrantArgs;
pub use extract::BackupExtractArgs;
pub use list::BackupListArgs;
pub use logs::BackupLogsArgs;
pub use prune::BackupPruneArgs;
pub use schedule::{ScheduleArgs, ScheduleSettings, ScheduledMethod, Scheduler};
pub use show::BackupShowArgs;
pub use verify::{BackupVerifyArgs, VerifyLevel};

/// The clap parser for the location of a backup, such as a local file, `pvc/NAME/FILE` or
/// `s3://BUCKET/KEY`.
pub(super) fn location_parser() -> impl TypedValueParser<Value = BackupLocation> {
    OsStringValueParser::new().try_map(BackupLocation::parse)
}

/// Back up a cluster; list, check and convert backups
#[derive(Args, Clone, Debug)]
#[command(disable_help_subcommand = true)]
pub struct BackupArgs {
    #[command(subcommand)]
    pub verb: BackupVerb,
}

#[derive(Subcommand, Clone, Debug)]
pub enum BackupVerb {
    Create(BackupCreateArgs),
    Schedule(Box<ScheduleArgs>),
    List(BackupListArgs),
    Logs(BackupLogsArgs),
    Prune(BackupPruneArgs),
    Show(BackupShowArgs),
    Verify(BackupVerifyArgs),
    Extract(BackupExtractArgs),
    Errant(BackupErrantArgs),
}

/// The cluster that helper pods are made like.
#[derive(Args, Clone, Debug, Default)]
pub struct HelperPodArgs {
    /// Cluster whose image and storage class a helper pod gets [default: the only one of the
    /// namespace]
    #[arg(id = "target", long = "like", value_name = "NAME")]
    pub like: Option<TargetName>,
    /// Image of a temporary server [default: that of the cluster]
    #[arg(long, value_name = "IMAGE")]
    pub image: Option<String>,
    /// Time limit for the whole command; 0: no limit
    #[arg(long, value_name = "DURATION", value_parser = duration::parse, default_value = "0")]
    pub timeout: Duration,
}
