//! `completion --install`: creates the second name of this program, by which kubectl calls it for
//! shell completion.

pub mod args;
mod screen;
#[cfg(all(test, unix))]
mod tests;

use std::env::consts::EXE_SUFFIX;
use std::env::split_paths;
use std::io;
use std::path::{Path, PathBuf};

use model::failure::{Exit, Failure};

use self::args::CompletionArgs;
use self::screen::{completion_script, link_installed_message};
use crate::common::context::CommandContext;

/// The program name under which kubectl runs the plugin to complete `kubectl mariadb …`.
pub const COMPLETION_PROGRAM_NAME: &str = "kubectl_complete-mariadb";

const PROGRAM_NAME: &str = "kubectl-mariadb";

pub fn run_completion(
    args: &CompletionArgs,
    context: &mut CommandContext,
) -> Result<Exit, Failure> {
    if let Some(shell) = args.shell {
        return Ok(context.printer.print_raw(completion_script(shell)));
    }
    let path = context.process.env.get("PATH").map_or("", String::as_str);
    let link = install_completion_link(path)?;
    Ok(context.printer.print_raw(&link_installed_message(&link)))
}

/// Creates the link through which kubectl calls the plugin's shell completion, and returns the
/// link's path. The link is created next to the plugin's executable. `path` is the value of `PATH`,
/// in which the executable is searched.
///
/// # Errors
/// If the plugin is not on `path`, another file has the link's name, or the folder cannot be
/// written.
pub fn install_completion_link(path: &str) -> Result<PathBuf, Failure> {
    let program = format!("{PROGRAM_NAME}{EXE_SUFFIX}");
    let folder = split_paths(path)
        .find(|folder| folder.join(&program).is_file())
        .ok_or_else(|| {
            Failure::not_found(format!(
                "{PROGRAM_NAME} is in no folder of PATH, so kubectl does not find it"
            ))
            .with_hint("move it into one of them, and try again")
        })?;

    let link = folder.join(format!("{COMPLETION_PROGRAM_NAME}{EXE_SUFFIX}"));
    let creation_failure = |error: &io::Error| {
        let command = if cfg!(windows) {
            format!(
                "copy \"{}\" \"{}\"",
                folder.join(&program).display(),
                link.display()
            )
        } else {
            format!("ln -s {program} {}", link.display())
        };
        let hint = format!(
            "create it as a user who may write to {}: {command}",
            folder.display()
        );
        Failure::other(format!("{} cannot be created: {error}", link.display())).with_hint(hint)
    };

    if link.symlink_metadata().is_ok() {
        if !is_own_completion_link(&folder.join(&program), &link) {
            let hint = format!(
                "if you do not need it, remove it and try again: rm {}",
                link.display()
            );
            return Err(Failure::other(format!(
                "{} exists, and is another program",
                link.display()
            ))
            .with_hint(hint));
        }
        std::fs::remove_file(&link).map_err(|error| creation_failure(&error))?;
    }

    create_link(&program, &link).map_err(|error| creation_failure(&error))?;
    Ok(link)
}

/// Whether `link` comes from an earlier installation of this plugin. That is assumed for a link to
/// the program and for a dangling link. On Windows, where a copy is installed, it is assumed for
/// any file.
fn is_own_completion_link(program: &Path, link: &Path) -> bool {
    let is_link = link
        .symlink_metadata()
        .is_ok_and(|found| found.is_symlink());
    match (program.canonicalize(), link.canonicalize()) {
        (Ok(program), Ok(to)) if program == to => true,
        (Ok(_), Err(_)) => is_link,
        _ => cfg!(windows),
    }
}

/// Creates a relative link, which stays valid when the program is replaced by a newer version.
#[cfg(unix)]
fn create_link(program: &str, link: &Path) -> io::Result<()> {
    std::os::unix::fs::symlink(program, link)
}

#[cfg(windows)]
fn create_link(program: &str, link: &Path) -> io::Result<()> {
    std::fs::copy(link.with_file_name(program), link).map(|_| ())
}
