//! The images of the bed, as docker archives that `ctr images import` takes. They are made from
//! this machine's own programs, the Go module proxy and the Debian archive; no registry of images
//! is needed. Their names are `bed.local/<name>:<tag>`, so pods must not pull them.

mod apt;
mod archive;
pub mod bitnami;
mod debian;
mod given;
mod layer;
mod mariadb;
mod small;

use std::path::PathBuf;

use anyhow::{Context, Result};

use crate::cache::Cache;
use crate::progress::ProgressReporter;
pub use given::GivenImage;
pub use mariadb::{ServerImage, UpgradePair};
pub use small::{ensure_exporter_image, ensure_rclone_image};

/// The Debian packages that this module's builds need.
pub const BUILD_PACKAGES: &[&str] = &[
    "busybox-static",
    "debian-archive-keyring",
    "gcc",
    "libc6-dev",
    "mmdebstrap",
];

/// The MariaDB images that a bed needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ServerImages {
    /// Those of the newest version. A bed gets the others too once they are built.
    Newest,
    /// Two versions of each series.
    All,
}

/// Returns the archives of the nodes' images, building those that are not cached.
///
/// # Errors
/// If a program is missing or a build fails.
pub fn ensure_archives(
    servers: ServerImages,
    cache: &Cache,
    progress: &ProgressReporter,
) -> Result<Vec<PathBuf>> {
    let mut archives = vec![
        small::ensure_pause_image(cache)?,
        small::ensure_busybox_image(cache)?,
    ];
    if servers == ServerImages::All || mariadb::are_all_cached(cache) {
        // Build the releases in parallel: half of each build uses only one core.
        let results = std::thread::scope(|scope| {
            let spawn_build =
                |release| scope.spawn(move || mariadb::ensure_archive(release, cache, progress));
            mariadb::RELEASES
                .map(spawn_build)
                .map(|thread| thread.join().expect("it has panicked"))
        });
        for archive in results {
            archives.push(archive?);
        }
    } else {
        archives.push(mariadb::ensure_archive(
            mariadb::NEWEST_RELEASE,
            cache,
            progress,
        )?);
    }

    archives.extend(GivenImage::get().map(|given| given.archive.clone()));

    // CoreDNS comes last, because it waits for any other Go build.
    archives.push(small::ensure_coredns_image(cache, progress)?);
    Ok(archives)
}

/// Returns the archive with the image of mariadb-operator, building it if it is not cached.
///
/// # Errors
/// If a program is missing or the build fails.
pub fn ensure_operator_archive(cache: &Cache, progress: &ProgressReporter) -> Result<PathBuf> {
    small::ensure_operator_image(cache, progress)
}

/// The archive with the images of a MariaDB series ("11.8") if it has been built.
#[must_use]
pub fn cached_mariadb_archive(series: &str, cache: &Cache) -> Option<PathBuf> {
    mariadb::cached_archive(series, cache)
}

/// Returns the two versions between which an upgrade within a MariaDB series ("11.8") is tested.
///
/// # Errors
/// If the images have not been built.
pub fn upgrade_versions(series: &str) -> Result<UpgradePair> {
    let pair = match GivenImage::get() {
        Some(given) if given.series() == series => given.upgrade_pair(),
        _ => mariadb::cached_upgrade_pair(series, &Cache::open()?),
    };
    pair.with_context(|| {
        format!("The images of MariaDB {series} are not there; run `cargo bed up`.")
    })
}
