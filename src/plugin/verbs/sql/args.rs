//! Arguments and examples of `sql`.

use std::path::PathBuf;
use std::str::FromStr;

use clap::Args;

use diagnose::servers::server_choice::ServerSelector;
use model::failure::Exit;
use model::kubernetes::target_name::TargetName;

use crate::flags::manual::ManualPage;
use crate::flags::pod_name::{InvalidPodName, PodName};

/// Run SQL on the primary, a replica or all servers
///
/// Without --write, only SELECT, SHOW, EXPLAIN, DESCRIBE, CHECKSUM TABLE, WITH, USE and SET @x are
/// allowed, in read-only transactions. Statements come from -e, from -f, from stdin, or from a
/// prompt if stdin is a terminal. Ctrl-C stops the statement on the server.
///
/// With -o json, values are exact: NULL is `null`, and binary values are `0x…`.
#[derive(Args, Clone, Debug)]
pub struct SqlArgs {
    /// NAME, or KIND/NAME with sts, deploy, mariadb or pod [default: the only cluster of the namespace]
    pub target: Option<TargetName>,
    /// `-`: statements from stdin
    #[arg(hide = true, conflicts_with_all = ["execute", "file"])]
    pub stdin: Option<StdinDash>,
    /// Statements to run; may be repeated
    #[arg(short = 'e', long, value_name = "STATEMENTS", conflicts_with = "file")]
    pub execute: Vec<String>,
    /// File with statements, or a dump; it may be compressed. - reads stdin
    #[arg(short = 'f', long, value_name = "FILE")]
    pub file: Option<PathBuf>,
    /// Server: primary (Galera: a Synced member), replica, all (results side by side), or a pod [default: primary]
    #[arg(long, value_name = "primary|replica|all|POD", value_parser = parse_server_choice)]
    pub on: Option<ServerSelector>,
    /// Allow statements that change something; data can be changed only on the primary
    #[arg(long)]
    pub write: bool,
    /// Database to use
    #[arg(short = 'D', long, value_name = "NAME")]
    pub database: Option<String>,
}

impl SqlArgs {
    /// The server of `--on`, or else the pod that names the cluster, or else the primary.
    #[must_use]
    pub fn server(&self) -> ServerSelector {
        let named_pod = || Some(ServerSelector::Pod(self.target.as_ref()?.pod()?.to_owned()));
        self.on
            .clone()
            .or_else(named_pod)
            .unwrap_or(ServerSelector::Primary)
    }
}

/// The argument `-`, which stands for stdin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StdinDash;

/// The error for an argument after the cluster name that is not `-` (stdin).
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("only - may follow the cluster; statements are given with -e")]
pub struct NotStdinDash;

impl FromStr for StdinDash {
    type Err = NotStdinDash;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if text == "-" {
            Ok(Self)
        } else {
            Err(NotStdinDash)
        }
    }
}

pub fn parse_server_choice(text: &str) -> Result<ServerSelector, InvalidPodName> {
    Ok(match text {
        "primary" => ServerSelector::Primary,
        "replica" => ServerSelector::Replica,
        "all" => ServerSelector::All,
        pod => ServerSelector::Pod(pod.parse::<PodName>()?.0),
    })
}

pub const MANUAL: &[ManualPage] = &[ManualPage {
    command: "sql",
    examples: &[
        (
            "Run a statement on all servers, and mark differences",
            "sql db -e 'SELECT COUNT(*) FROM shop.orders' --on all",
        ),
        (
            "Values for a script",
            "sql db -e 'SELECT COUNT(*) FROM shop.orders' -o json",
        ),
    ],
    exit_codes: &[
        Exit::Unobserved,
        Exit::Refused,
        Exit::Declined,
        Exit::Forbidden,
    ],
}];
