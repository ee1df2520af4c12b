//! Running cargo on the workspace that this program was built from.

use std::env;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, bail};
use serde::Deserialize;

/// The programs that one build made.
pub struct Built(Vec<Program>);

struct Program {
    name: String,
    is_test: bool,
    path: PathBuf,
}

/// One of the lines that cargo prints with `--message-format=json`.
#[derive(Deserialize)]
struct Message {
    executable: Option<PathBuf>,
    target: Option<Target>,
    profile: Option<Profile>,
}

#[derive(Deserialize)]
struct Target {
    name: String,
}

#[derive(Deserialize)]
struct Profile {
    test: bool,
}

impl Built {
    /// The program `name` as users run it.
    ///
    /// # Errors
    /// This build did not make it.
    pub fn program(&self, name: &str) -> Result<&Path> {
        self.find(name, false)
    }

    /// The test program `name`.
    ///
    /// # Errors
    /// This build did not make it.
    pub fn test(&self, name: &str) -> Result<&Path> {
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

/// `cargo args…` in the workspace.
pub fn cargo(args: &[&str]) -> Command {
    // `cargo run` names the cargo that runs this.
    let mut cargo = Command::new(env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    cargo
        .args(args)
        .current_dir(workspace())
        .stdin(Stdio::null());
    cargo
}

/// Builds what `args` say.
///
/// # Errors
/// If it does not build; cargo has said why.
pub fn build(args: &[&str]) -> Result<Built> {
    let mut child = cargo(args)
        .args(["--quiet", "--message-format=json-render-diagnostics"])
        .stdout(Stdio::piped())
        .spawn()
        .context("cargo cannot be started")?;
    let stdout = child.stdout.take().context("cargo has no output")?;
    let mut built = Vec::new();
    for line in BufReader::new(stdout).lines() {
        let message: Message = serde_json::from_str(&line?)?;
        if let (Some(path), Some(target), Some(profile)) =
            (message.executable, message.target, message.profile)
        {
            built.push(Program {
                name: target.name,
                is_test: profile.test,
                path,
            });
        }
    }
    if !child.wait()?.success() {
        bail!("`cargo {}` failed; its messages are above.", args.join(" "));
    }
    Ok(Built(built))
}

pub fn workspace() -> PathBuf {
    let package = Path::new(env!("CARGO_MANIFEST_DIR"));
    package.ancestors().nth(2).unwrap_or(package).to_owned()
}
