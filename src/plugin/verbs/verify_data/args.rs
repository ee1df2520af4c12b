//! Arguments and examples of `verify-data`.

use std::time::Duration;

use clap::Args;

use model::failure::Exit;
use model::kubernetes::target_name::TargetName;

use crate::flags::duration::parse;
use crate::flags::manual::ManualPage;

/// Compare the rows of all servers, or find damaged tables
///
/// Reads every table on all servers while clients continue to write, and pauses as long as it
/// reads. Rows that differ are named by their primary key. Nothing is locked or changed.
///
/// --check-tables first runs CHECK TABLE on one server after the other. Writes to an Aria or MyISAM
/// table wait for its check, which is cancelled when they have waited 3 seconds. The server marks a
/// damaged table, and may then refuse to use it. MariaDB 10.5 can crash on a damaged InnoDB page.
/// Rows are compared only if no table is damaged.
///
/// Exit code 0: no fault; 3: rows differ, or a table is damaged; 4: not all data could be read.
#[derive(Args, Clone, Debug)]
pub struct VerifyDataArgs {
    /// NAME, or KIND/NAME with sts, deploy, mariadb or pod [default: the only cluster of the namespace]
    pub target: Option<TargetName>,
    /// Also look for damaged tables with CHECK TABLE; works on a single server, too
    #[arg(long)]
    pub check_tables: bool,
    /// Read only this database; may be repeated [default: all]
    #[arg(short = 'D', long, value_name = "NAME")]
    pub database: Vec<String>,
    /// Time limit for the whole command; 0: no limit
    #[arg(long, value_name = "DURATION", value_parser = parse, default_value = "0")]
    pub timeout: Duration,
}

pub const MANUAL: &[ManualPage] = &[ManualPage {
    command: "verify-data",
    examples: &[
        ("Compare all rows of all servers", "verify-data db"),
        (
            "The same, but give up after 30 minutes",
            "verify-data db --timeout 30m",
        ),
        (
            "Also look for damaged tables",
            "verify-data db --check-tables",
        ),
    ],
    exit_codes: &[
        Exit::Unhealthy,
        Exit::Unobserved,
        Exit::Refused,
        Exit::TimedOut,
        Exit::Declined,
        Exit::Forbidden,
    ],
}];
