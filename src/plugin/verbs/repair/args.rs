//! Arguments and examples of `repair`.

use std::path::PathBuf;

use clap::{Args, ValueHint};

use crate::flags::manual::{ManualPage, WRITE_COMMAND_EXITS};
use crate::flags::pod_name::PodName;
use crate::flags::table_name::parse_table;
use crate::flags::write::ClusterChangeArgs;

/// Repair a server that does not start
///
/// Stops the server, finds the first cause in a helper pod, and does the least that helps: against
/// a bad option, a missing image, too little memory, the wrong owner, or damaged logs and system
/// tables. No data file is deleted, and `operation abort` puts the originals back. Damaged InnoDB files
/// are read on a copy, and saved as a backup.
///
/// On running servers it runs mariadb-upgrade if that is due, or repairs the tables of --table.
#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "Changes")]
pub struct RepairArgs {
    /// Repair this pod [default: the first that does not start]
    #[arg(long, value_name = "POD")]
    pub pod: Option<PodName>,
    /// Image to use if the present one is missing or does not fit the data [default: an earlier one]
    #[arg(long, group = "way")]
    pub image: Option<String>,
    /// Return to the previous pod template, unless its server is older than the data
    #[arg(long, group = "way")]
    pub roll_back: bool,
    /// Only save what can be read from a copy of the files, to this local file
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath, group = "way")]
    pub save_to: Option<PathBuf>,
    /// Set the database files aside, and start with this local dump and the present accounts
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath, group = "way")]
    pub from: Option<PathBuf>,
    /// Hold the server, and start a pod with its volume for `kubectl exec`
    #[arg(long, group = "way")]
    pub shell: bool,
    /// Repair this table of a running server; may be repeated
    #[arg(long, value_name = "DB.TABLE", value_parser = parse_table, group = "way")]
    pub table: Vec<(String, String)>,
    #[command(flatten, next_help_heading = None)]
    pub cluster_change: ClusterChangeArgs,
}

impl RepairArgs {
    /// The flags that a repeated command needs, each after a space.
    #[must_use]
    pub fn flags(&self) -> String {
        let flags = [
            self.pod.as_ref().map(|it| format!(" --pod {}", it.0)),
            self.image.as_ref().map(|it| format!(" --image {it}")),
            self.save_to
                .as_ref()
                .map(|it| format!(" --save-to {}", it.display())),
            self.from
                .as_ref()
                .map(|it| format!(" --from {}", it.display())),
            self.roll_back.then(|| " --roll-back".to_owned()),
            self.shell.then(|| " --shell".to_owned()),
        ];
        let tables = self
            .table
            .iter()
            .map(|(database, table)| format!(" --table {database}.{table}"));
        flags.into_iter().flatten().chain(tables).collect()
    }
}

pub const MANUAL: &[ManualPage] = &[ManualPage {
    command: "repair",
    examples: &[
        (
            "See why the server does not start, and what would help",
            "repair db --dry-run",
        ),
        ("Repair it", "repair db"),
        (
            "Repair a crashed table of a running server",
            "repair db --table shop.sessions",
        ),
    ],
    exit_codes: WRITE_COMMAND_EXITS,
}];
