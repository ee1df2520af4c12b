//! Arguments and examples of `backup errant`.

use std::path::PathBuf;

use clap::{Args, ValueHint};

use crate::flags::manual::{ManualPage, WRITE_COMMAND_EXITS};
use crate::flags::pod_name::PodName;

/// Save the transactions that a server has and the primary lacks
///
/// An old primary has such transactions after a failover, and a replica after clients wrote to it.
/// They are copied from its binary log to a local SQL file, with the changed rows as comments. `sql
/// --write --file` applies them to the primary, and `rebuild` deletes them on the server.
///
/// The container must have mariadb-binlog 10.9 or later, and the binary log must not be encrypted.
/// If some of the transactions were purged, the exit code is 1.
#[derive(Args, Clone, Debug)]
pub struct BackupErrantArgs {
    /// The old primary or the replica
    #[arg(value_name = "POD")]
    pub pod: PodName,
    /// Local file to create
    #[arg(id = "new_file", long = "to", value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub to: PathBuf,
}

pub const MANUAL: &[ManualPage] = &[ManualPage {
    command: "backup errant",
    examples: &[
        (
            "Save what only db-2 has, before it is rebuilt",
            "backup errant db-2 --to db-2-errant.sql",
        ),
        (
            "The same for a script",
            "backup errant db-2 --to db-2-errant.sql -o json",
        ),
    ],
    exit_codes: WRITE_COMMAND_EXITS,
}];
