//! Arguments and examples of `port-forward`.

use clap::Args;

use diagnose::servers::server_choice::ServerSelector;
use model::failure::Exit::{Forbidden, Refused, Unobserved};

use crate::flags::manual::ManualPage;
use crate::verbs::sql::args::parse_server_choice;

/// Open a local port that leads to the writable server
///
/// Listens on 127.0.0.1 until Ctrl-C, for a GUI or a local program. The server is chosen for each
/// new connection, so clients follow a restart or a switchover; they wait up to 30 seconds for it.
/// It prints the account of the application and the command that shows its password.
#[derive(Args, Clone, Debug)]
pub struct PortForwardArgs {
    /// NAME, or KIND/NAME with sts, deploy, mariadb or pod [default: the only cluster of the namespace]
    pub target: Option<String>,
    /// Local port; 0: any free one [default: 3306, or the next free one]
    pub port: Option<String>,
    /// Server: primary (Galera: a Synced member), replica, or a pod [default: primary]
    #[arg(long, value_name = "primary|replica|POD", value_parser = parse_server_choice)]
    pub on: Option<ServerSelector>,
}

pub const MANUAL: &[ManualPage] = &[ManualPage {
    command: "port-forward",
    examples: &[
        ("Connect a GUI to 127.0.0.1:3306", "port-forward db"),
        (
            "Read from a replica on port 3307",
            "port-forward db 3307 --on replica",
        ),
    ],
    exit_codes: &[Unobserved, Refused, Forbidden],
}];
