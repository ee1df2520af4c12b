//! Arguments and examples of `backup show`.

use clap::{Args, ValueHint};

use model::backup::encryption::KeySource;
use model::backup::place::BackupLocation;
use model::failure::Exit;
use model::kubernetes::target_name::TargetName;

use crate::flags::backup::location_parser;
use crate::flags::manual::ManualPage;

/// Show the last backup of a cluster, its schedules, and the times that can be restored
///
/// Schedules are the Backup and PhysicalBackup objects of mariadb-operator, and CronJobs that
/// mention a backup and the cluster. The exit code is 3 if no backup is known, or if a schedule has
/// failed or is late.
#[derive(Args, Clone, Debug)]
pub struct BackupShowArgs {
    /// NAME, or KIND/NAME with sts, deploy, mariadb or pod [default: the only cluster of the namespace]
    pub target: Option<TargetName>,
    /// Show the times that can be restored from this backup and its stored binary logs, also
    /// without a cluster [default: the last one of `backup create`]
    #[arg(id = "file", long = "from", value_name = "FILE", value_hint = ValueHint::FilePath, value_parser = location_parser())]
    pub from: Option<BackupLocation>,
    /// Key of an encrypted backup: a file, or secret/NAME:KEY [default: the Secret that it was made with]
    #[arg(long, value_name = "KEY", value_hint = ValueHint::FilePath, requires = "file")]
    pub decrypt_with: Option<KeySource>,
    /// Image of the helper pod that reads a PVC, if the namespace has no cluster
    #[arg(long, value_name = "IMAGE", requires = "file")]
    pub image: Option<String>,
}

pub const MANUAL: &[ManualPage] = &[ManualPage {
    command: "backup show",
    examples: &[
        (
            "Is there a backup, and do the schedules work?",
            "backup show db",
        ),
        (
            "Which times can be restored from one backup?",
            "backup show db --from pvc/backups/monday",
        ),
    ],
    exit_codes: &[Exit::Unhealthy, Exit::Unobserved, Exit::Forbidden],
}];
