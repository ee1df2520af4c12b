//! A server image from outside, which takes the place of the newest series that the bed builds.
//!
//! `BED_SERVER_IMAGE` names it: an archive of `docker save`, or an image of a registry.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use anyhow::{Context, Result};
use serde::Deserialize;

use super::mariadb::{IMAGE_REPOSITORY, UpgradePair, rebuild_of};
use crate::cache::{Cache, digest};
use crate::command::{new_command, run_checked};
use crate::host::install_missing_programs;
use crate::progress::ProgressReporter;

const ENV_VAR: &str = "BED_SERVER_IMAGE";
const ARCHIVE_NAME: &str = "image.tar";
const VERSION_FILE: &str = "version";

static GIVEN: OnceLock<Option<GivenImage>> = OnceLock::new();

#[derive(Debug)]
pub struct GivenImage {
    /// Such as `12.3.3`.
    pub version: String,
    /// It has the bed's names for its version and its series, and `mariadb:VERSION`.
    pub(super) archive: PathBuf,
}

/// The part of `skopeo inspect` that is read.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Inspection {
    env: Vec<String>,
}

impl GivenImage {
    /// Copies the image into the cache, unless it is there. A program calls this before
    /// [`Self::get`], and outside the bed's network.
    ///
    /// # Errors
    /// If it cannot be read, or does not name its version as the official image does.
    pub fn load() -> Result<()> {
        let image = match std::env::var(ENV_VAR) {
            Ok(name) if !name.is_empty() => {
                Some(Self::fetch(&name).with_context(|| format!("{ENV_VAR}={name}"))?)
            }
            _ => None,
        };
        GIVEN.get_or_init(|| image);
        Ok(())
    }

    #[must_use]
    pub fn get() -> Option<&'static Self> {
        GIVEN.get()?.as_ref()
    }

    /// Such as `12.3`.
    #[must_use]
    pub fn series(&self) -> &str {
        series_of(&self.version)
    }

    /// An upgrade goes to the same image under another name.
    pub(super) fn upgrade_pair(&self) -> Option<UpgradePair> {
        UpgradePair::from_versions(self.series(), std::slice::from_ref(&self.version))
    }

    /// A tag is pulled once, and an archive is read again after it has changed.
    fn fetch(name: &str) -> Result<Self> {
        let (source, state) = match fs::metadata(name) {
            Ok(file) => (
                format!("docker-archive:{name}"),
                format!("{} {}", file.size(), file.mtime()),
            ),
            Err(_) => (format!("docker://{name}"), String::new()),
        };
        let folder =
            Cache::open()?.get_or_build("given", &digest([&source, &state]), |folder| {
                let progress = ProgressReporter::new();
                install_missing_programs(&[("skopeo", "skopeo")], &progress)?;
                progress.run_step(format!("copying {name}"), None, |_| copy(&source, folder))
            })?;
        Ok(Self {
            version: fs::read_to_string(folder.join(VERSION_FILE))?,
            archive: folder.join(ARCHIVE_NAME),
        })
    }
}

fn copy(source: &str, folder: &Path) -> Result<()> {
    let inspection = run_checked(&mut new_command(&[
        "skopeo",
        "inspect",
        "--no-tags",
        source,
    ]))?;
    let Inspection { env } = serde_json::from_str(&inspection)?;
    let version = (env.iter().find_map(|variable| parse_version(variable)))
        .context("The image has no variable MARIADB_VERSION, which the official one has.")?;

    let names = [
        format!("{IMAGE_REPOSITORY}:{version}"),
        format!("{IMAGE_REPOSITORY}:{}", series_of(version)),
        rebuild_of(version).image,
    ];
    let archive = folder.join(ARCHIVE_NAME);
    let target = format!("docker-archive:{}:mariadb:{version}", archive.display());
    run_checked(
        new_command(&["skopeo", "copy", source, &target])
            .args(names.map(|name| format!("--additional-tag={name}"))),
    )?;
    Ok(fs::write(folder.join(VERSION_FILE), version)?)
}

fn parse_version(variable: &str) -> Option<&str> {
    let package = variable.strip_prefix("MARIADB_VERSION=")?;
    let without_epoch = package.rsplit(':').next()?;
    without_epoch.split(['+', '-', '~']).next()
}

fn series_of(version: &str) -> &str {
    version
        .rsplit_once('.')
        .map_or(version, |(series, _)| series)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_version_is_read_from_both_kinds_of_official_image() {
        let ubuntu = parse_version("MARIADB_VERSION=1:12.3.3+maria~ubu2404");
        assert_eq!(ubuntu, Some("12.3.3"));
        assert_eq!(parse_version("MARIADB_VERSION=13.1.1"), Some("13.1.1"));
        assert_eq!(parse_version("GOSU_VERSION=1.20"), None);
        assert_eq!(series_of("10.11.19"), "10.11");
    }
}
