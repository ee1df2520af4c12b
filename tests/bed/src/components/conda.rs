//! Programs from conda-forge, installed with `micromamba`. They depend only on the C library, so
//! nothing else is kept.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result};

use super::tool;
use crate::host::find_program;
use crate::progress::ProgressStep;

const MICROMAMBA: &str = "micromamba";

/// Whether this machine can install packages of conda-forge.
pub fn is_available() -> bool {
    find_program(MICROMAMBA).is_some()
}

/// Installs only the `programs` of these packages (`NAME=VERSION`) into `dir`.
///
/// # Errors
/// If conda-forge is unreachable, or has no such package for this architecture.
pub fn install_programs(
    packages: &[String],
    programs: &[&str],
    dir: &Path,
    step: &ProgressStep,
) -> Result<()> {
    let root = dir.join("root");
    let environment = dir.join("environment");
    let mut command = Command::new(MICROMAMBA);
    command
        .args([
            "create",
            "--yes",
            "--override-channels",
            "--channel",
            "conda-forge",
            "--root-prefix",
        ])
        .arg(&root);
    command.arg("--prefix").arg(&environment).args(packages);
    // micromamba keeps a list of its environments in HOME.
    command.env("HOME", &root);
    tool::run(&mut command, MICROMAMBA, |line| step.set_detail(line))?;

    for program in programs {
        let from = environment.join("bin").join(program);
        fs::rename(&from, dir.join(program))
            .with_context(|| format!("The packages have no program {program}"))?;
    }

    fs::remove_dir_all(environment)?;
    Ok(fs::remove_dir_all(root)?)
}
