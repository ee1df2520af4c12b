//! Installs an archive that was made on this machine with krew.

use std::process::Command;

use anyhow::{Context as _, Result, ensure};

use crate::archive::Archive;
use crate::manifest::{self, Addresses};
use crate::platform::Platform;

/// Replaces an earlier installation, once `prepare` has made the archive.
///
/// # Errors
/// If krew is missing or fails, or `prepare` does.
pub fn install(
    kubectl: impl Fn() -> Command,
    prepare: impl FnOnce(Platform) -> Result<Archive>,
) -> Result<()> {
    let krew = |verb: &str| {
        let mut command = kubectl();
        command.args(["krew", verb]);
        command
    };
    let listed = krew("list")
        .output()
        .ok()
        .filter(|it| it.status.success())
        .context("`kubectl krew list` fails: install krew first, or use `cargo install --locked --path .`")?;
    let archive =
        prepare(Platform::here().context("there is no archive for this kind of machine")?)?;
    let file = archive.path.with_file_name("mariadb.yaml");
    std::fs::write(
        &file,
        manifest::of(Addresses::UNPUBLISHED, std::slice::from_ref(&archive)),
    )?;

    // krew would skip a plugin that it has, and report success.
    if String::from_utf8_lossy(&listed.stdout)
        .lines()
        .any(|it| it.rsplit('/').next() == Some("mariadb"))
    {
        ensure!(
            krew("uninstall").arg("mariadb").status()?.success(),
            "krew has not removed the installed version"
        );
    }
    let status = krew("install")
        .arg("--manifest")
        .arg(file)
        .arg("--archive")
        .arg(&archive.path)
        .status()?;
    ensure!(
        status.success(),
        "krew has not installed {}",
        archive.path.display()
    );
    Ok(())
}
