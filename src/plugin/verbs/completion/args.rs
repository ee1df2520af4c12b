//! Arguments and examples of `completion`.

use clap::{Args, ValueEnum};

use crate::flags::manual::ManualPage;

/// Complete commands, flags and names in a shell
///
/// `kubectl mariadb …`: kubectl 1.26 or later finds the plugin by a second name, kubectl_complete-mariadb. --install creates it beside
/// kubectl-mariadb. The shell must have loaded kubectl's own completion.
///
/// `kubectl-mariadb …`: load the script that this command prints for your shell:
///
///   source <(kubectl mariadb completion bash)
///   kubectl mariadb completion zsh > "${fpath[1]}/_kubectl-mariadb"
///   kubectl mariadb completion fish | source
///   kubectl mariadb completion powershell | Out-String | Invoke-Expression
///
/// Names come from the API server if it responds within 150 ms.
/// KUBECTL_MARIADB_COMPLETION_TIMEOUT=500ms sets another limit.
#[derive(Args, Clone, Copy, Debug)]
#[command(verbatim_doc_comment)]
pub struct CompletionArgs {
    /// Shell that loads the script
    #[arg(value_enum, required_unless_present = "install")]
    pub shell: Option<Shell>,
    /// Let kubectl complete `kubectl mariadb`, in every shell
    #[arg(long, conflicts_with = "shell")]
    pub install: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Shell {
    Bash,
    Zsh,
    Fish,
    Powershell,
}

pub const MANUAL: &[ManualPage] = &[ManualPage {
    command: "completion",
    examples: &[
        (
            "For `kubectl mariadb`, in every shell",
            "completion --install",
        ),
        ("For `kubectl-mariadb`, in this shell", "completion bash"),
    ],
    exit_codes: &[],
}];
