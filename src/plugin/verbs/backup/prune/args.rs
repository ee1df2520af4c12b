//! Arguments and examples of `backup prune`.

use clap::{Args, ValueHint};

use model::backup::place::BackupLocation;
use model::kubernetes::target_name::TargetName;
use model::schedules::retention::Retention;

use crate::flags::backup::location_parser;
use crate::flags::manual::{ManualPage, WRITE_COMMAND_EXITS};
use crate::flags::write::ChangeFlags;

/// Delete old backups from a folder, a PVC or a bucket
///
/// Each cluster is counted by itself. Its newest good backup always stays, and so does the last
/// backup of each of its databases. Their checksums are compared before anything is deleted.
///
/// A backup is deleted with its description and its stored binary logs. Files of other programs
/// stay.
#[derive(Args, Clone, Debug)]
pub struct BackupPruneArgs {
    /// Local folder, pvc/NAME[/FOLDER], s3://BUCKET/FOLDER, volumesnapshot/, or cronjob/NAME for
    /// the backups of one schedule
    #[arg(value_hint = ValueHint::DirPath, value_parser = location_parser())]
    pub folder: BackupLocation,
    /// How many backups of each cluster are kept (7), or for how long (36h, 14d, 8w)
    #[arg(long, value_name = "COUNT|AGE")]
    pub keep: Retention,
    /// Also delete backups of another data directory than the newest, or of more than
    /// twice its size
    #[arg(long)]
    pub include_earlier_data: bool,
    /// Compare only the sizes of the backups that stay, and read none of them
    #[arg(long)]
    pub no_verify: bool,
    /// Cluster whose image a helper pod gets [default: any of the namespace]
    #[arg(id = "target", long = "like", value_name = "NAME")]
    pub like: Option<TargetName>,
    /// Image of the helper pod [default: that of the cluster]
    #[arg(long, value_name = "IMAGE")]
    pub image: Option<String>,
    #[command(flatten)]
    pub write: ChangeFlags,
}

pub const MANUAL: &[ManualPage] = &[ManualPage {
    command: "backup prune",
    examples: &[
        (
            "Only show which backups are older than two weeks",
            "backup prune pvc/backups --keep 14d --dry-run",
        ),
        (
            "Keep only the newest backup of each cluster",
            "backup prune pvc/backups --keep 1",
        ),
    ],
    exit_codes: WRITE_COMMAND_EXITS,
}];
