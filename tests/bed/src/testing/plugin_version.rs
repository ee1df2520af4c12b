//! The version of the plugin that the result of a trial is of.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::Result;
use serde::{Deserialize, Serialize};

use super::run::checked_stdout;
use crate::images::GivenImage;

const SOURCE_PATHS: [&str; 3] = ["src", "Cargo.toml", "Cargo.lock"];
const SERVER_SEPARATOR: &str = " with MariaDB ";
const OPERATOR_SEPARATOR: &str = " on mariadb-operator ";
const GIT_TIMEOUT: Duration = Duration::from_secs(30);

/// The last commit that changed the plugin's sources, with `-dirty` if they have changed since, and
/// their version number: `2027-01-04T06:28:00 368ead8d 0.3.0`. The versions of a given server image
/// and of mariadb-operator follow, if the cluster had them. Sorts by age. The default, an unknown version, comes first.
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

    /// # Errors
    /// Git does not know the `repository`.
    pub fn of_sources(repository: &Path) -> Result<Self> {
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
        let number = env!("CARGO_PKG_VERSION");
        Ok(Self(format!("{}{suffix} {number}", commit.trim())))
    }

    #[must_use]
    pub fn with_server(&self, given: Option<&GivenImage>) -> Self {
        match given {
            Some(given) if self.number().is_some() => {
                Self(format!("{}{SERVER_SEPARATOR}{}", self.0, given.version))
            }
            _ => self.clone(),
        }
    }

    #[must_use]
    pub fn with_operator(&self, operator: Option<&str>) -> Self {
        match operator {
            Some(operator) if self.number().is_some() => {
                Self(format!("{}{OPERATOR_SEPARATOR}{operator}", self.0))
            }
            _ => self.clone(),
        }
    }

    fn server(&self) -> Option<&str> {
        self.0.split_once(SERVER_SEPARATOR)?.1.split(' ').next()
    }

    fn operator(&self) -> Option<&str> {
        Some(self.0.split_once(OPERATOR_SEPARATOR)?.1)
    }

    /// Results from before 0.3.0 have none.
    fn number(&self) -> Option<&str> {
        self.0.split(' ').nth(2)
    }
}

/// The paragraph that names the version which a page is about, and counts the results that are older.
pub(super) fn describe_versions<'a>(
    versions: impl Iterator<Item = &'a PluginVersion> + Clone,
) -> String {
    let Some(number) = versions.clone().max().and_then(PluginVersion::number) else {
        return "The version that was tried is unknown.\n".to_owned();
    };
    let all = versions.clone().count();
    let operators: BTreeSet<&str> = (versions.clone())
        .filter_map(PluginVersion::operator)
        .collect();
    let servers: BTreeSet<&str> = (versions.clone())
        .filter_map(PluginVersion::server)
        .collect();
    let current = versions.filter(|it| it.number() == Some(number)).count();
    let plugin = if current == all {
        format!("All results are of version {number}.")
    } else {
        format!(
            "Of the {all} results, {current} are of version {number}. The other trials have not been repeated with it."
        )
    };
    let mut sentences = vec![plugin];
    for (program, versions) in [("MariaDB", servers), ("mariadb-operator", operators)] {
        if !versions.is_empty() {
            let versions = Vec::from_iter(versions).join(", and ");
            sentences.push(format!("They include {program} {versions}."));
        }
    }
    sentences.join(" ") + "\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_binary_from_elsewhere_has_an_unknown_version() {
        let repository = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        let version = PluginVersion::of_binary(Path::new("/bin/sh"), &repository);
        assert_eq!(version, PluginVersion::default());
    }

    #[test]
    fn a_page_claims_for_a_version_only_the_results_of_that_version() {
        let versions = [
            "2027-01-09T10:00:00 dddddddd-dirty 0.4.0",
            "2027-01-08T10:00:00 cccccccc 0.4.0",
            "2027-01-04T10:00:00 bbbbbbbb 0.3.0",
            "2026-12-30T10:00:00 aaaaaaaa",
        ]
        .map(|text| PluginVersion(text.to_owned()));

        let describe = |versions: &[PluginVersion]| describe_versions(versions.iter());
        assert_eq!(
            describe(&versions[..2]),
            "All results are of version 0.4.0.\n"
        );
        assert!(describe(&versions).starts_with("Of the 4 results, 2 are of version 0.4.0."));
        assert!(describe(&versions[3..]).contains("unknown"));
        let on_given_image = PluginVersion(format!("{} with MariaDB 12.3.3", versions[0].0));
        assert!(
            describe(&[on_given_image.with_operator(Some("26.10.2"))])
                .ends_with("They include MariaDB 12.3.3. They include mariadb-operator 26.10.2.\n")
        );
        assert_eq!(
            describe(&[versions[0].with_operator(Some("26.6.0"))]),
            "All results are of version 0.4.0. They include mariadb-operator 26.6.0.\n"
        );
    }
}
