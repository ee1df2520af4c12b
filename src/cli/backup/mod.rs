//! `backup …`.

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
use crate::model::backup::place::Place;
use crate::model::target_name::TargetName;

pub use create::{BackupMethod, Create};
pub use errant::SaveErrant;
pub use extract::Extract;
pub use list::List;
pub use logs::CopyLogs;
pub use prune::PruneArgs;
pub use schedule::{ScheduleArgs, ScheduleSettings, ScheduledMethod, Scheduler};
pub use show::ShowArgs;
pub use verify::{Level, Verify};

/// A local file, `pvc/NAME/FILE` or `s3://BUCKET/KEY`.
pub(super) fn place() -> impl TypedValueParser<Value = Place> {
    OsStringValueParser::new().try_map(Place::parse)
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
    Create(Create),
    Schedule(Box<ScheduleArgs>),
    List(List),
    Logs(CopyLogs),
    Prune(PruneArgs),
    Show(ShowArgs),
    Verify(Verify),
    Extract(Extract),
    Errant(SaveErrant),
}

/// The cluster that helper pods are made like.
#[derive(Args, Clone, Debug, Default)]
pub struct Beside {
    /// Cluster whose image and storage class a helper pod gets [default: the only one of the namespace]
    #[arg(id = "target", long = "like", value_name = "NAME")]
    pub like: Option<TargetName>,
    /// Image of a temporary server [default: that of the cluster]
    #[arg(long, value_name = "IMAGE")]
    pub image: Option<String>,
    /// Time limit for the whole command; 0: no limit
    #[arg(long, value_name = "DURATION", value_parser = duration::parse, default_value = "0")]
    pub timeout: Duration,
}
