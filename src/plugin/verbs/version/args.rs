//! Arguments and examples of `version`.

use clap::Args;

use crate::flags::manual::ManualPage;

/// Show versions of the plugin, Kubernetes, the operator and servers
///
/// A version that cannot be read is shown as `?`; the exit code stays 0.
#[derive(Args, Clone, Copy, Debug)]
pub struct VersionArgs {
    /// Show only the version of the plugin, without any request
    #[arg(long)]
    pub client: bool,
    /// Show the servers of all namespaces
    #[arg(short = 'A', long)]
    pub all_namespaces: bool,
}

pub const MANUAL: &[ManualPage] = &[ManualPage {
    command: "version",
    examples: &[
        (
            "Of the plugin, Kubernetes, mariadb-operator and the servers",
            "version",
        ),
        (
            "Only of the plugin, without any request",
            "version --client",
        ),
    ],
    exit_codes: &[],
}];
