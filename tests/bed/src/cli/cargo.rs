//! Running cargo on the workspace that this program was built from.

use std::env;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, bail};
use serde::Deserialize;

/// The executables that one cargo build produced.
pub struct BuildArtifacts(Vec<Executable>);

struct Executable {
    name: String,
    is_test: bool,
    path: PathBuf,
}

/// One of the lines that cargo prints with `--message-format=json`.
#[derive(Deserialize)]
struct CargoMessage {
    executable: Option<PathBuf>,
    target: Option<CargoTarget>,
    profile: Option<CargoProfile>,
}

#[derive(Deserialize)]
struct CargoTarget {
    name: String,
}

#[derive(Deserialize)]
struct CargoProfile {
    #[serde(rename = "test")]
    is_test: bool,
}

impl BuildArtifacts {
    /// The path of the binary `name`.
    ///
    /// # Errors
    /// If this build did not produce it.
    pub fn binary_path(&self, name: &str) -> Result<&Path> {
        self.find(name, false)
    }

    /// The path of the test executable `name`.
    ///
    /// # Errors
    /// If this build did not produce it.
    pub fn test_path(&self, name: &str) -> Result<&Path> {
        self.find(name, true)
    }

    fn find(&self, name: &str, is_test: bool) -> Result<&Path> {
        let found = self
            .0
            .iter()
            .find(|program| program.name == name && program.is_test == is_test);
        found
            .map(|program| program.path.as_path())
            .with_context(|| format!("cargo has built no program {name}."))
    }
}

/// Builds the command `cargo args…`, to be run in the workspace.
pub fn cargo_command(args: &[&str]) -> Command {
    // `cargo run` sets CARGO to the cargo that runs this program.
    let mut cargo = Command::new(env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    cargo
        .args(args)
        .current_dir(workspace_root())
        .stdin(Stdio::null());

    // The build script of ring watches these variables. With them, this cargo would rebuild ring
    // and all that depends on it, and so would the next cargo without them.
    for (name, _) in env::vars_os() {
        if describes_package(&name.to_string_lossy()) {
            cargo.env_remove(name);
        }
    }
    cargo
}

/// Whether `cargo run` sets this environment variable to describe the package of the program.
fn describes_package(variable: &str) -> bool {
    variable.starts_with("CARGO_PKG_") || variable.starts_with("CARGO_MANIFEST_")
}

/// Runs the cargo build that `args` describe and returns its executables.
///
/// # Errors
/// If the build fails; cargo has printed the reason.
pub fn cargo_build(args: &[&str]) -> Result<BuildArtifacts> {
    let mut child = cargo_command(args)
        .args(["--quiet", "--message-format=json-render-diagnostics"])
        .stdout(Stdio::piped())
        .spawn()
        .context("cargo cannot be started")?;
    let stdout = child.stdout.take().context("cargo has no output")?;

    let mut executables = Vec::new();
    for line in BufReader::new(stdout).lines() {
        let message: CargoMessage = serde_json::from_str(&line?)?;
        if let (Some(path), Some(target), Some(profile)) =
            (message.executable, message.target, message.profile)
        {
            executables.push(Executable {
                name: target.name,
                is_test: profile.is_test,
                path,
            });
        }
    }

    if !child.wait()?.success() {
        bail!("`cargo {}` failed; its messages are above.", args.join(" "));
    }
    Ok(BuildArtifacts(executables))
}

/// Builds the plugin and all tests at once: a build of fewer packages enables other features in the
/// dependencies, and would rebuild them.
///
/// # Errors
/// If the build fails; cargo has printed the reason.
pub fn build_for_tests() -> Result<BuildArtifacts> {
    cargo_build(&["test", "--no-run", "--lib", "--bins", "--test=*"])
}

pub fn workspace_root() -> PathBuf {
    let package = Path::new(env!("CARGO_MANIFEST_DIR"));
    package.ancestors().nth(2).unwrap_or(package).to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cargo_keeps_the_settings_of_the_user_but_not_the_description_of_this_package() {
        for variable in ["CARGO_MANIFEST_DIR", "CARGO_PKG_NAME"] {
            assert!(describes_package(variable), "{variable}");
        }
        for variable in ["CARGO", "CARGO_HOME", "CARGO_TARGET_DIR"] {
            assert!(!describes_package(variable), "{variable}");
        }
    }
}
