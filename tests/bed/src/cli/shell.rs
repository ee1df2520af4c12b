//! `cargo bed shell`: a shell, or one command, inside the bed's network.

use std::env;
use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};
use bed::Bed;

use super::demo::DEMO_NAMESPACE;

/// Replaces this process with the command `words`, or with the user's shell if `words` is empty.
///
/// # Errors
/// If the bed is not up or the program cannot be started.
pub fn run(bed: &Bed, words: &[String]) -> Result<()> {
    bed.enter_network()?;
    let shell = env::var("SHELL").unwrap_or_else(|_| String::from("/bin/sh"));
    let mut command = match words.split_first() {
        Some((program, args)) => {
            let mut command = Command::new(program);
            command.args(args);
            command
        }
        None => {
            eprintln!(
                "This shell has kubectl and the plugin; `exit` leaves it.\n\
                 `kubectl mariadb status -A` lists the clusters; the demo's needs `-n {DEMO_NAMESPACE}`."
            );
            Command::new(&shell)
        }
    };

    set_bed_environment(&mut command, bed, newest_plugin_dir().as_deref())?;
    let cause = command.exec();
    let program = words.first().unwrap_or(&shell);
    Err(cause).with_context(|| format!("{program} cannot be started"))
}

/// Gives `command` the bed's kubeconfig, and a PATH that begins with the folders of `kubectl` and
/// of the plugin.
///
/// # Errors
/// If a folder cannot be part of PATH.
pub fn set_bed_environment(
    command: &mut Command,
    bed: &Bed,
    plugin_dir: Option<&Path>,
) -> Result<()> {
    let mut path = vec![bed.layout().bin_dir()];
    path.extend(plugin_dir.map(Path::to_owned));
    let inherited = env::var_os("PATH").unwrap_or_default();
    path.extend(env::split_paths(&inherited));
    let path: OsString = env::join_paths(path)?;

    command
        .env("PATH", path)
        .env("KUBECONFIG", bed.kubeconfig())
        .env("BED", bed.layout().name());
    Ok(())
}

/// The folder (debug or release, beside this program) of the most recently built plugin.
fn newest_plugin_dir() -> Option<PathBuf> {
    let current_exe = env::current_exe().ok()?;
    let target = current_exe.parent()?.parent()?;

    ["debug", "release"]
        .into_iter()
        .map(|profile| target.join(profile))
        .filter_map(|folder| {
            let modified = folder
                .join("kubectl-mariadb")
                .metadata()
                .ok()?
                .modified()
                .ok()?;
            Some((modified, folder))
        })
        .max()
        .map(|(_, folder)| folder)
}
