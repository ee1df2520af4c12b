//! Arguments and examples of `backup logs`.

use std::time::Duration;

use clap::{Args, ValueHint};

use model::backup::encryption::KeySource;
use model::backup::place::BackupLocation;

use crate::flags::backup::location_parser;
use crate::flags::duration;
use crate::flags::manual::{ManualPage, WRITE_COMMAND_EXITS};

/// Copy the binary logs that continue a backup, so that --to-time works without the cluster
///
/// The logs come from the cluster of the backup, and are stored in the folder FILE.binlogs. Repeat
/// the command to extend the times that can be restored: it copies only logs that are new or have
/// grown. `backup show --from FILE` shows these times.
#[derive(Args, Clone, Debug)]
pub struct BackupLogsArgs {
    /// The backup: a local file, pvc/NAME/FILE or an object in a bucket
    #[arg(value_hint = ValueHint::FilePath, value_parser = location_parser())]
    pub file: BackupLocation,
    /// Key of an encrypted backup: a file, or secret/NAME:KEY [default: the Secret that it was made with]
    #[arg(long, alias = "decrypt-with", value_name = "KEY", value_hint = ValueHint::FilePath)]
    pub encrypt_with: Option<KeySource>,
    /// Time limit for the whole command; 0: no limit
    #[arg(long, value_name = "DURATION", value_parser = duration::parse, default_value = "0")]
    pub timeout: Duration,
}

pub const MANUAL: &[ManualPage] = &[ManualPage {
    command: "backup logs",
    examples: &[
        (
            "Copy the binary logs that are new since the last copy",
            "backup logs db.sql",
        ),
        ("The same for a script", "backup logs db.sql -o json"),
    ],
    exit_codes: WRITE_COMMAND_EXITS,
}];
