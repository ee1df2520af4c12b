//! MariaDB images, laid out like the official ones: Debian's packages under an entry point of our
//! own.
//!
//! Two cache entries per Debian release: the layers with the packages, which take a minute, and the
//! archive of the images, which takes seconds to pack anew when the entry point changes.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};

use super::apt::AptSources;
use super::archive::{self, Image};
use super::bitnami;
use super::debian::{DPKG_EXCLUDED_PATHS, DPKG_INCLUDED_PATHS, DebianTree, LAYER_EXCLUDED_PATHS};
use super::layer::{Layer, LayerWriter, write_changes, write_tree};
use crate::cache::{Cache, digest};
use crate::progress::{ProgressReporter, ProgressStep};
use crate::testing::shape::BitnamiFlavor;

/// A Debian release with a MariaDB series of its own.
#[derive(Debug, Clone, Copy)]
pub struct DebianRelease {
    suite: &'static str,
    /// The MariaDB series, such as "10.11".
    series: &'static str,
    /// How many versions of the series become images, if the archive has them. An upgrade needs two.
    version_count: usize,
    /// Further packages. The official images have `zstd` and Bitnami's do not, so backups are tried
    /// with and without it.
    extra_packages: &'static [&'static str],
    /// Programs that Debian's packages have, and the official image of the series lacks.
    removed_programs: &'static [&'static str],
    /// What the official image of this series sets in `50-server.cnf`.
    server_options: &'static str,
}

/// The releases whose MariaDB the bed runs.
pub const RELEASES: [DebianRelease; 2] = [
    DebianRelease {
        suite: "bookworm",
        series: "10.11",
        version_count: 2,
        extra_packages: &[],
        server_options: "[mysqld]\nexpire_logs_days = 10\ncharacter-set-server = utf8mb4\ncollation-server = utf8mb4_general_ci\n",
        removed_programs: &[],
    },
    DebianRelease {
        suite: "trixie",
        series: "11.8",
        version_count: 2,
        extra_packages: &["zstd"],
        server_options: "[mariadbd]\nexpire_logs_days = 10\n",
        removed_programs: &[
            "usr/bin/mysql",
            "usr/bin/mysql_install_db",
            "usr/bin/mysql_upgrade",
            "usr/bin/mysqladmin",
            "usr/bin/mysqld_safe",
            "usr/bin/mysqldump",
            "usr/sbin/mysqld",
        ],
    },
];

/// Only the newest version of the newest series.
pub const NEWEST_RELEASE: DebianRelease = DebianRelease {
    version_count: 1,
    ..RELEASES[RELEASES.len() - 1]
};

impl DebianRelease {
    /// A digest of everything that the layers with MariaDB's packages depend on.
    fn layers_digest(self) -> String {
        let lists = [
            BASE_PACKAGES,
            self.extra_packages,
            MARIADB_PACKAGES,
            DPKG_EXCLUDED_PATHS,
            DPKG_INCLUDED_PATHS,
            LAYER_EXCLUDED_PATHS,
        ]
        .concat();
        let version_count = self.version_count.to_string();
        digest(
            [
                LAYER_RECIPE_VERSION,
                self.suite,
                self.series,
                &version_count,
            ]
            .into_iter()
            .chain(lists),
        )
    }

    fn archive_digest(self) -> String {
        let layers = self.layers_digest();
        let top = TOP_LAYER_FILES
            .iter()
            .flat_map(|(name, _, content)| [*name, *content])
            .chain(self.removed_programs.iter().copied())
            .chain([self.server_options])
            .chain(bitnami::SOURCE_FILES);
        digest([ARCHIVE_RECIPE_VERSION, &layers].into_iter().chain(top))
    }

    fn archive_name(self) -> String {
        format!("mariadb-{}.tar", self.series)
    }
}

pub(super) const IMAGE_REPOSITORY: &str = "bed.local/mariadb";

/// Increment this when the code produces different layers from the same inputs.
const LAYER_RECIPE_VERSION: &str = "1";
/// Increment this when the code produces different archives from the same layers.
const ARCHIVE_RECIPE_VERSION: &str = "5";

const USUAL_LAYER_BUILD_TIME: Duration = Duration::from_secs(180);

/// The user of the official images: name, UID and home directory.
const MYSQL_USER: (&str, u32, &str) = ("mysql", 999, "/var/lib/mysql");

/// The packages that the server, its state transfers and its backups depend on. They are common to
/// all versions, which therefore share the base layer. Packages whose names differ between releases
/// are pulled in with MariaDB itself.
const BASE_PACKAGES: &[&str] = &[
    "adduser",
    "ca-certificates",
    "galera-4",
    "gawk",
    "iproute2",
    "libdbi-perl",
    "libncurses6",
    "libnuma1",
    "libsnappy1v5",
    "libxml2",
    "lsof",
    "passwd",
    "perl",
    "procps",
    "psmisc",
    "pv",
    "rsync",
    "socat",
    "tzdata",
];

const MARIADB_PACKAGES: &[&str] = &[
    "mariadb-backup",
    "mariadb-client",
    "mariadb-client-core",
    "mariadb-common",
    "mariadb-server",
    "mariadb-server-core",
];

/// The top layer's files: name, mode, content.
const TOP_LAYER_FILES: [(&str, u32, &str); 5] = [
    (
        "etc/mysql/mariadb.cnf",
        0o644,
        include_str!("../../images/mariadb/mariadb.cnf"),
    ),
    (
        "etc/mysql/mariadb.conf.d/05-bed.cnf",
        0o644,
        include_str!("../../images/mariadb/05-bed.cnf"),
    ),
    (
        "usr/local/bin/docker-entrypoint.sh",
        0o755,
        include_str!("../../images/mariadb/docker-entrypoint.sh"),
    ),
    (
        "usr/local/bin/gosu",
        0o755,
        include_str!("../../images/mariadb/gosu"),
    ),
    (
        "usr/local/bin/healthcheck.sh",
        0o755,
        include_str!("../../images/mariadb/healthcheck.sh"),
    ),
];

/// The list of a release's layers, stored in their cache folder.
#[derive(Debug, Serialize, Deserialize)]
struct ReleaseLayers {
    base: Layer,
    /// Newest first: the version as the images call it, and its layer on top of `base`.
    versions: Vec<(String, Layer)>,
}

impl ReleaseLayers {
    const FILE_NAME: &str = "layers.json";

    /// Reads the list that [`build_layers`] wrote.
    fn read(folder: &Path) -> Result<Self> {
        let text = fs::read(folder.join(Self::FILE_NAME))?;
        let mut layers: Self = serde_json::from_slice(&text)?;
        let version_layers = layers.versions.iter_mut().map(|(_, layer)| layer);
        for layer in version_layers.chain([&mut layers.base]) {
            layer.path = folder.join(&layer.path);
        }
        Ok(layers)
    }
}

/// An image, and the version that its server reports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerImage {
    pub image: String,
    pub version: String,
}

/// The two images between which an upgrade within a series is tested.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UpgradePair {
    /// The newest version, tagged with the series name that clusters are created with.
    pub newest: ServerImage,
    /// The previous version. If the Debian archive has none, a rebuild of the newest, as happens
    /// with official images.
    pub other: ServerImage,
}

pub(super) fn rebuild_of(version: &str) -> ServerImage {
    ServerImage {
        image: format!("{IMAGE_REPOSITORY}:{version}-r2"),
        version: version.to_owned(),
    }
}

impl UpgradePair {
    /// The pair for a rolling change of a Galera cluster, which an older version may be unable to
    /// join: `other` is the rebuild.
    #[must_use]
    pub fn without_downgrade(self) -> Self {
        Self {
            other: rebuild_of(&self.newest.version),
            ..self
        }
    }

    /// Chooses the pair from `versions`, which are sorted newest first.
    pub(super) fn from_versions(series: &str, versions: &[String]) -> Option<Self> {
        let newest = versions.first()?;
        let server = |tag: &str, version: &str| ServerImage {
            image: format!("{IMAGE_REPOSITORY}:{tag}"),
            version: version.to_owned(),
        };
        let other = versions
            .get(1)
            .map_or_else(|| rebuild_of(newest), |older| server(older, older));
        Some(Self {
            newest: server(series, newest),
            other,
        })
    }
}

/// Returns the archive with the images of a release, building it if it is not cached. It holds
/// `bed.local/mariadb:<version>` for each version, the images of the [`UpgradePair`], and the
/// newest version laid out like each of Bitnami's images.
///
/// # Errors
/// If a program is missing, the Debian archive is unreachable, or a package does not install.
pub fn ensure_archive(
    release: DebianRelease,
    cache: &Cache,
    progress: &ProgressReporter,
) -> Result<PathBuf> {
    let DebianRelease { suite, series, .. } = release;
    let layers = cache.get_or_build("mariadb-layers", &release.layers_digest(), |dir| {
        let activity = format!("installing MariaDB {series} of Debian {suite} for the images");
        progress.run_step(activity, Some(USUAL_LAYER_BUILD_TIME), |step| {
            build_layers(release, dir, step)
        })
    })?;

    let name = release.archive_name();
    let dir = cache.get_or_build("image", &release.archive_digest(), |dir| {
        progress.run_step(
            format!("packing the images of MariaDB {series}"),
            None,
            |_| pack_archive(release, ReleaseLayers::read(&layers)?, dir, &name),
        )
    })?;
    Ok(dir.join(name))
}

/// The archive of a series if it has been built.
pub fn cached_archive(series: &str, cache: &Cache) -> Option<PathBuf> {
    let release = find_release(series)?;
    Some(
        cache
            .find("image", &release.archive_digest())?
            .join(release.archive_name()),
    )
}

/// Whether the archives of all [`RELEASES`] have been built.
pub fn are_all_cached(cache: &Cache) -> bool {
    RELEASES
        .iter()
        .all(|release| cached_archive(release.series, cache).is_some())
}

/// The images for upgrade tests within a series, if they have been built.
pub fn cached_upgrade_pair(series: &str, cache: &Cache) -> Option<UpgradePair> {
    let layers =
        ReleaseLayers::read(&cache.find("mariadb-layers", &find_release(series)?.layers_digest())?)
            .ok()?;
    let versions: Vec<String> = layers
        .versions
        .into_iter()
        .map(|(version, _)| version)
        .collect();
    UpgradePair::from_versions(series, &versions)
}

fn find_release(series: &str) -> Option<DebianRelease> {
    RELEASES
        .into_iter()
        .find(|release| release.series == series)
}

/// Builds the layers of `release` in `dir`.
fn build_layers(release: DebianRelease, dir: &Path, step: &ProgressStep) -> Result<()> {
    let DebianRelease { suite, series, .. } = release;
    step.set_detail("Debian");
    let sources = AptSources::from_host()?;
    let tree = DebianTree::bootstrap(
        &dir.join("tree"),
        suite,
        &[BASE_PACKAGES, release.extra_packages].concat(),
        &sources,
    )?;

    let (user, id, home) = MYSQL_USER;
    tree.add_user(user, id, home)?;
    let mut versions = tree.available_versions("mariadb-server")?;
    versions.retain(|version| version.series() == series);
    versions.truncate(release.version_count);
    versions
        .first()
        .with_context(|| format!("The Debian archive has no MariaDB {series} for {suite}."))?;

    step.set_detail("base layer");
    let mut writer = LayerWriter::create(dir.join("base.tar"))?;
    for (name, mode) in [
        ("dev", 0o755),
        ("proc", 0o555),
        ("sys", 0o555),
        ("run", 0o755),
        ("tmp", 0o1777),
    ] {
        writer.add_folder(name, mode, 0)?;
    }
    let base = write_tree(tree.path(), LAYER_EXCLUDED_PATHS, &mut writer)?;
    let mut layers = ReleaseLayers {
        base: with_relative_path(writer.finish()?)?,
        versions: Vec::new(),
    };

    for version in versions {
        let name = version.upstream().to_owned();
        step.set_detail(&name);
        let installed = tree.copy_to(&dir.join(format!("tree-{name}")))?;
        installed.install(MARIADB_PACKAGES, &version)?;
        let mut writer = LayerWriter::create(dir.join(format!("{name}.tar")))?;
        write_changes(&base, installed.path(), LAYER_EXCLUDED_PATHS, &mut writer)?;
        fs::remove_dir_all(installed.path())?;
        layers
            .versions
            .push((name, with_relative_path(writer.finish()?)?));
    }

    fs::remove_dir_all(tree.path())?;
    Ok(fs::write(
        dir.join(ReleaseLayers::FILE_NAME),
        serde_json::to_vec_pretty(&layers)?,
    )?)
}

/// Reduces the layer's path to its file name, because its folder is renamed when the build is
/// complete.
fn with_relative_path(layer: Layer) -> Result<Layer> {
    let name = layer.path.file_name().context("a layer is a file")?;
    Ok(Layer {
        path: name.into(),
        ..layer
    })
}

/// Writes the archive `name` in `dir`.
fn pack_archive(
    release: DebianRelease,
    layers: ReleaseLayers,
    dir: &Path,
    name: &str,
) -> Result<()> {
    let series = release.series;
    let top = write_top_layer(release, &dir.join("top.tar"))?;
    let mut temporary_layers = vec![top.path.clone()];
    let image = |version: &str, layer: &Layer, names: Vec<String>| Image {
        names,
        layers: vec![layers.base.clone(), layer.clone(), top.clone()],
        entrypoint: vec!["docker-entrypoint.sh".into()],
        command: vec!["mariadbd".into()],
        environment: vec![
            "LANG=C.UTF-8".into(),
            format!("MARIADB_VERSION=1:{version}+bed"),
        ],
        user: None,
        volumes: vec![MYSQL_USER.2.into()],
    };

    let versions: Vec<String> = layers
        .versions
        .iter()
        .map(|(version, _)| version.clone())
        .collect();
    let pair = UpgradePair::from_versions(series, &versions).context("a release has a version")?;

    let mut images = Vec::new();
    for (version, layer) in &layers.versions {
        let version_tag = format!("{IMAGE_REPOSITORY}:{version}");
        let series_tag = (*version == pair.newest.version).then(|| pair.newest.image.clone());
        images.push(image(
            version,
            layer,
            [version_tag].into_iter().chain(series_tag).collect(),
        ));
    }

    if let Some((version, layer)) = layers.versions.first() {
        let rebuilt = image(version, layer, vec![rebuild_of(version).image]);
        let environment = rebuilt
            .environment
            .iter()
            .cloned()
            .chain(["BUILT=again".into()])
            .collect();
        images.push(Image {
            environment,
            ..rebuilt
        });
    }

    for flavor in [BitnamiFlavor::Galera, BitnamiFlavor::Standalone] {
        let newest = images.first().context("a release has a version")?;
        let imitation = bitnami::build_image(flavor, series, newest, dir)?;
        temporary_layers.extend(imitation.layers.last().map(|layer| layer.path.clone()));
        images.push(imitation);
    }

    archive::write_archive(&images, &dir.join(name))?;
    temporary_layers
        .iter()
        .try_for_each(|layer| Ok(fs::remove_file(layer)?))
}

/// Writes the layer that turns MariaDB's packages into an image: entry point, configuration and
/// mount points.
fn write_top_layer(release: DebianRelease, path: &Path) -> Result<Layer> {
    let (_, mysql_uid, home) = MYSQL_USER;
    let mut writer = LayerWriter::create(path)?;
    for folder in [
        "docker-entrypoint-initdb.d",
        "etc/mysql",
        "etc/mysql/conf.d",
        "etc/mysql/mariadb.conf.d",
    ] {
        writer.add_folder(folder, 0o755, 0)?;
    }

    writer.add_symlink("etc/mysql/my.cnf", "mariadb.cnf")?;
    for (name, mode, content) in TOP_LAYER_FILES {
        writer.add_file(name, mode, content.as_bytes())?;
    }
    let options = release.server_options.as_bytes();
    writer.add_file("etc/mysql/mariadb.conf.d/50-server.cnf", 0o644, options)?;
    for program in release.removed_programs {
        writer.add_whiteout(Path::new(program))?;
    }
    writer.add_folder("run/mysqld", 0o1777, mysql_uid)?;
    for folder in ["var/cache", "var/log"] {
        writer.add_folder(folder, 0o755, 0)?;
    }
    writer.add_folder("var/log/mysql", 0o755, mysql_uid)?;
    writer.add_folder(home.trim_start_matches('/'), 0o755, mysql_uid)?;
    writer.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_upgrade_goes_between_two_images_whatever_the_archive_has() {
        let pair = |versions: &[&str]| {
            UpgradePair::from_versions(
                "10.11",
                &versions.iter().map(ToString::to_string).collect::<Vec<_>>(),
            )
        };
        let two = pair(&["10.11.19", "10.11.18"]).unwrap();
        assert_eq!(
            (two.newest.image.as_str(), two.newest.version.as_str()),
            ("bed.local/mariadb:10.11", "10.11.19")
        );
        assert_eq!(
            (two.other.image.as_str(), two.other.version.as_str()),
            ("bed.local/mariadb:10.11.18", "10.11.18")
        );
        let one = pair(&["10.11.19"]).unwrap();
        assert_eq!(
            (one.other.image.as_str(), one.other.version.as_str()),
            ("bed.local/mariadb:10.11.19-r2", "10.11.19")
        );
        assert_eq!(pair(&[]), None);
    }
}
