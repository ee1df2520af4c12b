//! Arguments of `backup show`.

use clap::{Args, ValueHint};

use super::location_parser;
use crate::model::backup::encryption::KeySource;
use crate::model::backup::place::BackupLocation;
use crate::model::target_name::TargetName;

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
