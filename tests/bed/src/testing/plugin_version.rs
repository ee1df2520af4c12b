//! The version of the plugin that the result of a trial is of.

use std::fmt;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::Result;
use serde::{Deserialize, Serialize};

use super::run::checked_stdout;

const SOURCE_PATHS: [&str; 3] = ["src", "Cargo.toml", "Cargo.lock"];
const GIT_TIMEOUT: Duration = Duration::from_secs(30);

/// The last commit that changed the plugin's sources, such as `2026-12-28T06:28:00 368ead8d`, with
/// `-dirty` if they have changed since. Sorts by age. The default, an unknown version, comes first.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PluginVersion(String);

impl PluginVersion {
    /// The version of `binary`. It is unknown unless the binary is in the build folder of the
    /// running test, and git knows the `repository`.
    #[must_use]
    pub fn of_binary(binary: &Path, repository: &Path) -> Self {
        // The test is target/debug/deps/e2e-….
        let test = std::env::current_exe().unwrap_or_default();
        let binary = binary.canonicalize().unwrap_or_default();
        if test.ancestors().nth(2) != binary.parent() {
            return Self::default();
        }
        Self::of_sources(repository).unwrap_or_default()
    }

    fn of_sources(repository: &Path) -> Result<Self> {
        let query_git = |args: &[&str]| {
            let mut git = Command::new("git");
            git.current_dir(repository).env("TZ", "UTC");
            git.args(args).arg("--").args(SOURCE_PATHS);
            checked_stdout(git, "", GIT_TIMEOUT)
        };
        let commit = query_git(&[
            "log",
            "-1",
            "--abbrev=8",
            "--date=format-local:%FT%T",
            "--format=%cd %h",
        ])?;
        let changes = query_git(&["--no-optional-locks", "status", "--porcelain"])?;
        let suffix = if changes.is_empty() { "" } else { "-dirty" };
        Ok(Self(format!("{}{suffix}", commit.trim())))
    }
}

/// The date and the commit, in Markdown.
impl fmt::Display for PluginVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.0.split_once('T'), self.0.split_once(' ')) {
            (Some((date, _)), Some((_, commit))) => write!(f, "{date} `{commit}`"),
            _ => f.write_str("an unknown version"),
        }
    }
}

/// The cell of the column "oldest result".
pub(super) fn describe_oldest<'a>(versions: impl Iterator<Item = &'a PluginVersion>) -> String {
    versions
        .min()
        .map_or_else(|| "–".to_owned(), ToString::to_string)
}

/// The paragraph that says which versions the results of a page are of.
pub(super) fn describe_versions<'a>(
    versions: impl Iterator<Item = &'a PluginVersion> + Clone,
) -> String {
    let range = match versions.clone().min().zip(versions.max()) {
        None => return String::new(),
        Some((oldest, newest)) if oldest == newest => oldest.to_string(),
        Some((oldest, newest)) => format!("versions from {oldest} to {newest}"),
    };
    format!(
        "The results are of {range}. A version is a commit of the\n\
         plugin's sources. A result may no longer hold for a later version.\n"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_binary_from_elsewhere_has_an_unknown_version() {
        let repository = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        let version = PluginVersion::of_binary(Path::new("/bin/sh"), &repository);
        assert_eq!(version.to_string(), "an unknown version");
    }
}
