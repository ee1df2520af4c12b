//! Completion scripts for shells. They contain no words themselves, but call this program, which
//! also knows the clusters.

use std::path::Path;

use super::args::Shell;

#[must_use]
pub const fn completion_script(shell: Shell) -> &'static str {
    match shell {
        Shell::Bash => include_str!("scripts/kubectl-mariadb.bash"),
        Shell::Zsh => include_str!("scripts/kubectl-mariadb.zsh"),
        Shell::Fish => include_str!("scripts/kubectl-mariadb.fish"),
        Shell::Powershell => include_str!("scripts/kubectl-mariadb.ps1"),
    }
}

#[must_use]
pub fn link_installed_message(link: &Path) -> String {
    format!(
        "Created {}.\nShells that have loaded kubectl's completion now complete `kubectl mariadb`.\nIf yours has not: kubectl \
         completion --help\n",
        link.display()
    )
}
