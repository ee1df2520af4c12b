//! Arguments and examples of `backup list`.

use clap::{Args, ValueHint};

use model::backup::place::BackupLocation;

use crate::flags::backup::{HelperPodArgs, location_parser};
use crate::flags::manual::{ManualPage, WRITE_COMMAND_EXITS};

/// List the backups in a folder, on a PVC or in a bucket, the newest first
///
/// Without an argument, or with the name of a cluster, it shows the cluster's last backup and
/// schedules, and the backups in the current folder.
///
/// A file whose size differs from its description is marked; `backup verify` also compares its
/// checksum.
///
/// A PVC is mounted by a helper pod. In a namespace without a cluster, `--image` names its image.
#[derive(Args, Clone, Debug)]
pub struct BackupListArgs {
    /// Cluster, local folder, pvc/NAME[/FOLDER], s3://BUCKET/PREFIX (also gs:// and az://), volumesnapshot/,
    /// cronjob/NAME, backup/NAME or physicalbackup/NAME [default: the current folder]
    #[arg(value_hint = ValueHint::DirPath, value_parser = location_parser())]
    pub folder: Option<BackupLocation>,
    #[command(flatten)]
    pub helper_pod: HelperPodArgs,
}

pub const MANUAL: &[ManualPage] = &[ManualPage {
    command: "backup list",
    examples: &[
        ("What is known of a cluster's backups", "backup list db"),
        (
            "The backups on a PVC, the newest first",
            "backup list pvc/backups",
        ),
        ("Only their names", "backup list pvc/backups -o name"),
    ],
    exit_codes: WRITE_COMMAND_EXITS,
}];
