//! MariaDB images, laid out like the official ones: Debian's packages under an entry point of our own.
//!
//! Two cache entries per Debian release: the layers with the packages, which take a minute, and the
//! archive of the images, which takes seconds to pack anew when the entry point changes.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};

use super::apt::Sources;
use super::archive::{self, Image};
use super::bitnami::{self, Flavor};
use super::debian::{KEPT, LEFT_OUT, NOT_PACKED, Tree};
use super::layer::{Layer, LayerWriter, changes, whole};
use crate::cache::{Cache, digest};
use crate::progress::{Progress, Step};

/// A Debian release with a MariaDB series of its own.
#[derive(Debug, Clone, Copy)]
pub struct Release {
    suite: &'static str,
    /// "10.11"
    series: &'static str,
    /// Further packages. The official images have `zstd` and Bitnami's do not, so backups are tried with and without it.
    tools: &'static [&'static str],
}

/// The releases whose MariaDB the bed runs.
pub const RELEASES: [Release; 2] = [
    Release {
        suite: "bookworm",
        series: "10.11",
        tools: &[],
    },
    Release {
        suite: "trixie",
        series: "11.8",
        tools: &["zstd"],
    },
];

impl Release {
    /// Of all that the layers with MariaDB's packages depend on.
    fn layers_digest(self) -> String {
        let lists = [BASE, self.tools, MARIADB, LEFT_OUT, KEPT, NOT_PACKED].concat();
        digest([RECIPE, self.suite, self.series].into_iter().chain(lists))
    }

    fn archive_digest(self) -> String {
        let layers = self.layers_digest();
        let top = TOP
            .iter()
            .flat_map(|(name, _, content)| [*name, *content])
            .chain(bitnami::SOURCES);
        digest([PACKING, &layers].into_iter().chain(top))
    }

    fn archive_name(self) -> String {
        format!("mariadb-{}.tar", self.series)
    }
}

const IMAGE: &str = "bed.local/mariadb";

/// How many versions of a series become images, if the archive has them: an upgrade needs two.
const VERSIONS: usize = 2;

/// Changed when the code makes other layers from the same inputs.
const RECIPE: &str = "1";
/// Changed when the code makes other archives from the same layers.
const PACKING: &str = "3";

const USUAL_LAYERS: Duration = Duration::from_secs(95);

/// The user of the official images.
const MYSQL: (&str, u32, &str) = ("mysql", 999, "/var/lib/mysql");

/// All that the server, its state transfers and its backups depend on: common to all versions, so
/// that their layers share it. What a release calls otherwise comes with MariaDB itself.
const BASE: &[&str] = &[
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

const MARIADB: &[&str] = &[
    "mariadb-backup",
    "mariadb-client",
    "mariadb-client-core",
    "mariadb-common",
    "mariadb-server",
    "mariadb-server-core",
];

/// The top layer's files: name, mode, content.
const TOP: [(&str, u32, &str); 5] = [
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

/// What the layers of a release are, in their folder.
#[derive(Debug, Serialize, Deserialize)]
struct Layers {
    base: Layer,
    /// Newest first: the version as the images call it, and its layer on top of `base`.
    versions: Vec<(String, Layer)>,
}

impl Layers {
    const FILE: &str = "layers.json";

    /// Reads what [`build`] wrote.
    fn read(folder: &Path) -> Result<Self> {
        let text = fs::read(folder.join(Self::FILE))?;
        let mut layers: Self = serde_json::from_slice(&text)?;
        let all = layers.versions.iter_mut().map(|(_, layer)| layer);
        for layer in all.chain([&mut layers.base]) {
            layer.path = folder.join(&layer.path);
        }
        Ok(layers)
    }
}

/// An image, and the version that its server reports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Server {
    pub image: String,
    pub version: String,
}

/// What an upgrade within a series goes between.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pair {
    /// By the name of the series, which clusters are made with.
    pub newest: Server,
    /// The version before it. Where the archive has none: the newest, built again, as official images are.
    pub other: Server,
}

impl Pair {
    /// `versions`: newest first.
    fn of(series: &str, versions: &[String]) -> Option<Self> {
        let newest = versions.first()?;
        let server = |tag: &str, version: &str| Server {
            image: format!("{IMAGE}:{tag}"),
            version: version.to_owned(),
        };
        let other = versions.get(1).map_or_else(
            || server(&format!("{newest}-r2"), newest),
            |older| server(older, older),
        );
        Some(Self {
            newest: server(series, newest),
            other,
        })
    }
}

/// The archive with the images of a release: `bed.local/mariadb:<version>` each and those of its [`Pair`]; the newest also,
/// laid out like each of Bitnami's images.
///
/// # Errors
/// If a program is missing, the archive of Debian is out of reach, or a package does not install.
pub fn archive(release: Release, cache: &Cache, progress: &Progress) -> Result<PathBuf> {
    let Release { suite, series, .. } = release;
    let layers = cache.get("mariadb-layers", &release.layers_digest(), |place| {
        let doing = format!("installing MariaDB {series} of Debian {suite} for the images");
        progress.during(doing, Some(USUAL_LAYERS), |step| {
            build(release, place, step)
        })
    })?;
    let name = release.archive_name();
    let place = cache.get("image", &release.archive_digest(), |place| {
        progress.during(
            format!("packing the images of MariaDB {series}"),
            None,
            |_| pack(series, Layers::read(&layers)?, place, &name),
        )
    })?;
    Ok(place.join(name))
}

/// The archive of a series if it has been built.
pub fn built(series: &str, cache: &Cache) -> Option<PathBuf> {
    let release = of(series)?;
    Some(
        cache
            .find("image", &release.archive_digest())?
            .join(release.archive_name()),
    )
}

/// The images of a series that upgrades go between, if they have been built.
pub fn pair(series: &str, cache: &Cache) -> Option<Pair> {
    let layers = Layers::read(&cache.find("mariadb-layers", &of(series)?.layers_digest())?).ok()?;
    let versions: Vec<String> = layers
        .versions
        .into_iter()
        .map(|(version, _)| version)
        .collect();
    Pair::of(series, &versions)
}

fn of(series: &str) -> Option<Release> {
    RELEASES
        .into_iter()
        .find(|release| release.series == series)
}

/// Makes the layers in `place`.
fn build(release: Release, place: &Path, step: &Step) -> Result<()> {
    let Release { suite, series, .. } = release;
    step.note("Debian");
    let sources = Sources::of_this_machine()?;
    let tree = Tree::bootstrap(
        &place.join("tree"),
        suite,
        &[BASE, release.tools].concat(),
        &sources,
    )?;
    let (user, id, home) = MYSQL;
    tree.add_user(user, id, home)?;
    let mut found = tree.versions("mariadb-server")?;
    found.retain(|version| version.series() == series);
    found.truncate(VERSIONS);
    found
        .first()
        .with_context(|| format!("The Debian archive has no MariaDB {series} for {suite}."))?;

    step.note("base layer");
    let mut writer = LayerWriter::create(place.join("base.tar"))?;
    for (name, mode) in [
        ("dev", 0o755),
        ("proc", 0o555),
        ("sys", 0o555),
        ("run", 0o755),
        ("tmp", 0o1777),
    ] {
        writer.folder(name, mode, 0)?;
    }
    let base = whole(tree.path(), NOT_PACKED, &mut writer)?;
    let mut layers = Layers {
        base: named(writer.finish()?)?,
        versions: Vec::new(),
    };
    for version in found {
        let name = version.upstream().to_owned();
        step.note(&name);
        let installed = tree.copy(&place.join(format!("tree-{name}")))?;
        installed.install(MARIADB, &version)?;
        let mut writer = LayerWriter::create(place.join(format!("{name}.tar")))?;
        changes(&base, installed.path(), NOT_PACKED, &mut writer)?;
        fs::remove_dir_all(installed.path())?;
        layers.versions.push((name, named(writer.finish()?)?));
    }
    fs::remove_dir_all(tree.path())?;
    Ok(fs::write(
        place.join(Layers::FILE),
        serde_json::to_vec_pretty(&layers)?,
    )?)
}

/// The layer by its file's name alone: the folder it was made in gets another name when it is complete.
fn named(layer: Layer) -> Result<Layer> {
    let name = layer.path.file_name().context("a layer is a file")?;
    Ok(Layer {
        path: name.into(),
        ..layer
    })
}

/// Writes the archive `name` in `place`.
fn pack(series: &str, layers: Layers, place: &Path, name: &str) -> Result<()> {
    let top = top(&place.join("top.tar"))?;
    let mut unpacked = vec![top.path.clone()];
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
    };
    let versions: Vec<String> = layers
        .versions
        .iter()
        .map(|(version, _)| version.clone())
        .collect();
    let pair = Pair::of(series, &versions).context("a release has a version")?;
    let mut images = Vec::new();
    for (version, layer) in &layers.versions {
        let own = format!("{IMAGE}:{version}");
        let of_series = (*version == pair.newest.version).then(|| pair.newest.image.clone());
        images.push(image(
            version,
            layer,
            [own].into_iter().chain(of_series).collect(),
        ));
    }
    if let [(version, layer)] = layers.versions.as_slice() {
        let again = image(version, layer, vec![pair.other.image]);
        let environment = again
            .environment
            .iter()
            .cloned()
            .chain(["BUILT=again".into()])
            .collect();
        images.push(Image {
            environment,
            ..again
        });
    }
    for flavor in [Flavor::Galera, Flavor::Standalone] {
        let newest = images.first().context("a release has a version")?;
        let imitation = bitnami::build_image(flavor, series, newest, place)?;
        unpacked.extend(imitation.layers.last().map(|layer| layer.path.clone()));
        images.push(imitation);
    }
    archive::write(&images, &place.join(name))?;
    unpacked
        .iter()
        .try_for_each(|layer| Ok(fs::remove_file(layer)?))
}

/// The layer that makes MariaDB's packages an image: entry point, configuration, folders to mount on.
fn top(path: &Path) -> Result<Layer> {
    let (_, mysql, home) = MYSQL;
    let mut writer = LayerWriter::create(path)?;
    for folder in [
        "docker-entrypoint-initdb.d",
        "etc/mysql",
        "etc/mysql/conf.d",
        "etc/mysql/mariadb.conf.d",
    ] {
        writer.folder(folder, 0o755, 0)?;
    }
    writer.symlink("etc/mysql/my.cnf", "mariadb.cnf")?;
    for (name, mode, content) in TOP {
        writer.file(name, mode, content.as_bytes())?;
    }
    writer.folder("run/mysqld", 0o1777, mysql)?;
    for folder in ["var/cache", "var/log"] {
        writer.folder(folder, 0o755, 0)?;
    }
    writer.folder("var/log/mysql", 0o755, mysql)?;
    writer.folder(home.trim_start_matches('/'), 0o755, mysql)?;
    writer.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_upgrade_goes_between_two_images_whatever_the_archive_has() {
        let pair = |versions: &[&str]| {
            Pair::of(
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
