//! Arguments and examples of `backup extract`.

use std::path::PathBuf;

use clap::{Args, ValueHint};
use jiff::Timestamp;

use model::backup::encryption::KeySource;
use model::backup::place::BackupLocation;

use crate::flags::backup::{HelperPodArgs, location_parser};
use crate::flags::manual::{CHECKING_COMMAND_EXITS, ManualPage};

/// Make a dump from a backup: of some databases, or as of a later time
///
/// From a logical backup of this plugin, the databases and their accounts are copied to a local file.
/// For other backups, `--to-time` or `--image`, a temporary server is started in a pod that no client
/// can reach, and dumped. `restore` accepts the file.
///
/// With `--to-time`, the changes since the backup are applied first. They come from the binary logs
/// that are stored beside it, and from those of the running cluster.
#[derive(Args, Clone, Debug)]
pub struct BackupExtractArgs {
    /// The backup: a local file, pvc/NAME/FILE, s3://BUCKET/KEY (also gs:// and az://),
    /// volumesnapshot/NAME, cronjob/NAME, backup/NAME or physicalbackup/NAME
    #[arg(value_hint = ValueHint::FilePath, value_parser = location_parser())]
    pub file: BackupLocation,
    /// Local file to create, or - for stdout
    #[arg(id = "new_file", long = "to", value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub to: PathBuf,
    /// The databases as they were at the end of this second: 2026-12-24T14:31:59Z, or with an
    /// offset such as +01:00
    #[arg(long, value_name = "TIME")]
    pub to_time: Option<Timestamp>,
    /// Only this database; may be repeated [default: all]
    #[arg(short = 'D', long, value_name = "NAME")]
    pub database: Vec<String>,
    /// Key of an encrypted backup: a file, or secret/NAME:KEY [default: the Secret that it was made with]
    #[arg(long, value_name = "KEY", value_hint = ValueHint::FilePath)]
    pub decrypt_with: Option<KeySource>,
    #[command(flatten)]
    pub helper_pod: HelperPodArgs,
}

pub const MANUAL: &[ManualPage] = &[ManualPage {
    command: "backup extract",
    examples: &[
        (
            "A dump of one database from a backup of all",
            "backup extract db.sql --to shop.sql -D shop",
        ),
        (
            "The same for a script",
            "backup extract db.sql --to shop.sql -D shop -o json",
        ),
    ],
    exit_codes: CHECKING_COMMAND_EXITS,
}];
