//! Arguments and examples of `report`.

use std::path::PathBuf;

use clap::{Args, ValueHint};

use model::failure::Exit;
use model::kubernetes::target_name::TargetName;

use crate::flags::manual::ManualPage;
use crate::verbs::logs::args::PeriodArgs;

/// Write an archive for a bug report or a vendor
///
/// The archive has the status, the timeline, the Kubernetes objects and events, the state of each
/// server and of its data directory, and the logs. Objects keep only the values that are known to be
/// harmless. Logs lose secrets and the values in statements as far as they are recognised. Names of
/// hosts, users and tables stay: read the archive before you pass it on.
///
/// What cannot be read is listed, and does not change the exit code.
#[derive(Args, Clone, Debug)]
pub struct ReportArgs {
    /// NAME, or KIND/NAME with sts, deploy, mariadb or pod [default: the only cluster of the namespace]
    pub target: Option<TargetName>,
    /// Local file to create, a tar archive compressed with gzip
    #[arg(id = "new_file", long = "to", value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub to: PathBuf,
    #[command(flatten)]
    pub period: PeriodArgs,
    /// Read only the last LINES lines of each log
    #[arg(long, value_name = "LINES", default_value = "50000", value_parser = clap::value_parser!(u32).range(..=i64::from(i32::MAX)))]
    pub tail: u32,
    /// Also read the slow query log
    #[arg(long)]
    pub slow: bool,
}

pub const MANUAL: &[ManualPage] = &[ManualPage {
    command: "report",
    examples: &[
        ("An archive for a bug report", "report db --to db.tar.gz"),
        (
            "Only the last two hours, with the slow query log",
            "report db --to db.tar.gz --since 2h --slow",
        ),
    ],
    exit_codes: &[Exit::Unobserved, Exit::Declined, Exit::Forbidden],
}];
