//! Arguments and examples of `backup verify`.

use clap::{Args, ValueEnum, ValueHint};

use model::backup::encryption::KeySource;
use model::backup::place::BackupLocation;

use crate::flags::backup::{HelperPodArgs, location_parser};
use crate::flags::manual::{CHECKING_COMMAND_EXITS, ManualPage};

/// Check that a backup is complete, or that a server starts on it
///
/// The files of mariadb-operator and other programs have no checksum. Such a dump is read to its
/// end instead: the closing line of mariadb-dump or mysqldump, or the row counts of mydumper, show
/// that it is complete.
///
/// Other dumps, snapshots, and other programs' physical backups (a stream, folder or tar archive of
/// mariadb-backup, also compressed) end with exit code 4: test them with `--level start`.
#[derive(Args, Clone, Debug)]
pub struct BackupVerifyArgs {
    /// The backup: a local file, pvc/NAME/FILE, s3://BUCKET/KEY (also gs:// and az://),
    /// volumesnapshot/NAME, cronjob/NAME, backup/NAME or physicalbackup/NAME
    #[arg(value_hint = ValueHint::FilePath, value_parser = location_parser())]
    pub file: BackupLocation,
    /// How much is checked
    #[arg(long, value_enum, default_value_t)]
    pub level: VerifyLevel,
    /// Key of an encrypted backup: a file, or secret/NAME:KEY [default: the Secret that it was made with]
    #[arg(long, value_name = "KEY", value_hint = ValueHint::FilePath)]
    pub decrypt_with: Option<KeySource>,
    #[command(flatten)]
    pub helper_pod: HelperPodArgs,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum VerifyLevel {
    /// The file is as it was made
    #[default]
    Checksum,
    /// A helper pod extracts a physical backup, and applies its redo log
    Prepare,
    /// A temporary server is started on the backup, and reads every table
    Start,
}

pub const MANUAL: &[ManualPage] = &[ManualPage {
    command: "backup verify",
    examples: &[
        ("Is the file as it was made?", "backup verify db.sql"),
        (
            "Does a server start on it, and can every table be read?",
            "backup verify db.sql --level start",
        ),
    ],
    exit_codes: CHECKING_COMMAND_EXITS,
}];
