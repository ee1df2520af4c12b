//! Programs as conda-forge has built them, installed by `micromamba`. These depend on the C library only, so nothing else is kept.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result};

use super::tool;
use crate::host::find_program;
use crate::progress::Step;

const MICROMAMBA: &str = "micromamba";

/// Whether this machine can install packages of conda-forge.
pub fn is_there() -> bool {
    find_program(MICROMAMBA).is_some()
}

/// Puts `programs` of these packages (`NAME=VERSION`) into the folder `place`, and nothing else.
///
/// # Errors
/// If conda-forge is out of reach, or has no such package for this processor.
pub fn install(packages: &[String], programs: &[&str], place: &Path, step: &Step) -> Result<()> {
    let (root, environment) = (place.join("root"), place.join("environment"));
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
    // It keeps a list of its environments there.
    command.env("HOME", &root);
    tool::run(&mut command, MICROMAMBA, |line| step.note(line))?;
    for program in programs {
        let from = environment.join("bin").join(program);
        fs::rename(&from, place.join(program))
            .with_context(|| format!("The packages have no program {program}"))?;
    }
    fs::remove_dir_all(environment)?;
    Ok(fs::remove_dir_all(root)?)
}
