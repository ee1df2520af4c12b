//! Imitations of Bitnami's two images, as layers above one like the official image. They have the
//! paths, the user and the programs of the originals, and start scripts of our own.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use anyhow::{Context, Result, bail};

use super::archive::Image;
use super::layer::{Layer, LayerWriter};

/// The user of the images, which has no name there.
const USER: u32 = 1001;
const HOME: &str = "opt/bitnami/mariadb";
const PATH: &str = "PATH=/opt/bitnami/common/bin:/opt/bitnami/mariadb/bin:/opt/bitnami/mariadb/sbin:\
                    /usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
const GALERA_LIBRARY: &str = "libgalera_smm.so";

const DEFAULTS: &str = include_str!("../../images/bitnami/my.cnf");
const ENTRY_POINT: &str = include_str!("../../images/bitnami/entrypoint.sh");
const RUN: &str = include_str!("../../images/bitnami/run.sh");
const RUN_GALERA: &str = include_str!("../../images/bitnami/run-galera.sh");

/// The files of the images, for the digest of their archive.
pub const SOURCES: [&str; 4] = [DEFAULTS, ENTRY_POINT, RUN, RUN_GALERA];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flavor {
    /// `bitnami/mariadb`
    Standalone,
    /// `bitnami/mariadb-galera`
    Galera,
}

impl Flavor {
    /// The name of the chart, and of the folder with its start scripts.
    #[must_use]
    pub const fn chart(self) -> &'static str {
        match self {
            Self::Standalone => "mariadb",
            Self::Galera => "mariadb-galera",
        }
    }

    #[must_use]
    pub fn image(self, series: &str) -> String {
        match self {
            Self::Standalone => format!("bed.local/bitnami-mariadb:{series}"),
            Self::Galera => format!("bed.local/mariadb-galera:{series}"),
        }
    }
}

/// The image of `flavor` above `official`. Its last layer is a new file in `folder`.
pub(super) fn build_image(
    flavor: Flavor,
    series: &str,
    official: &Image,
    folder: &Path,
) -> Result<Image> {
    let scripts = format!("opt/bitnami/scripts/{}", flavor.chart());
    let mut writer = LayerWriter::create(folder.join(format!("bitnami-{}.tar", flavor.chart())))?;
    write_home(&mut writer)?;

    writer.folder(&scripts, 0o755, 0)?;
    writer.file(
        &format!("{scripts}/entrypoint.sh"),
        0o755,
        ENTRY_POINT.as_bytes(),
    )?;
    writer.whiteout(Path::new("usr/lib/galera"))?;
    writer.whiteout(&Path::new("usr/lib").join(GALERA_LIBRARY))?;
    match flavor {
        Flavor::Standalone => {
            writer.file(&format!("{scripts}/run.sh"), 0o755, RUN.as_bytes())?;
            for program in ["socat", "socat1", "bzip2", "xz", "zstd"] {
                writer.whiteout(&Path::new("usr/bin").join(program))?;
            }
        }
        Flavor::Galera => {
            writer.file(&format!("{scripts}/run.sh"), 0o755, RUN_GALERA.as_bytes())?;
            let library =
                read_galera_library(official.layers.first().context("an image has a layer")?)?;
            writer.file(&format!("{HOME}/lib/{GALERA_LIBRARY}"), 0o755, &library)?;
        }
    }

    Ok(Image {
        names: vec![flavor.image(series)],
        layers: official
            .layers
            .iter()
            .cloned()
            .chain([writer.finish()?])
            .collect(),
        entrypoint: vec![format!("/{scripts}/entrypoint.sh")],
        command: vec![format!("/{scripts}/run.sh")],
        environment: vec![PATH.into()],
        user: Some(USER),
    })
}

/// Writes what both images have below /opt/bitnami and /bitnami.
fn write_home(writer: &mut LayerWriter) -> Result<()> {
    for folder in [
        "etc/mysql",
        "opt",
        "opt/bitnami",
        "opt/bitnami/scripts",
        HOME,
    ] {
        writer.folder(folder, 0o755, 0)?;
    }
    for folder in ["bin", "lib"] {
        writer.folder(&format!("{HOME}/{folder}"), 0o755, 0)?;
    }
    for folder in [".bootstrap", "conf", "logs", "secrets", "tmp"] {
        writer.folder(&format!("{HOME}/{folder}"), 0o755, USER)?;
    }
    for folder in ["bitnami", "bitnami/mariadb"] {
        writer.folder(folder, 0o755, USER)?;
    }

    writer.file("etc/mysql/mariadb.cnf", 0o644, DEFAULTS.as_bytes())?;
    for (name, program) in [
        ("mariadb", "mariadb"),
        ("mariadb-admin", "mariadb-admin"),
        ("mysql", "mariadb"),
        ("mysqladmin", "mariadb-admin"),
    ] {
        writer.symlink(
            &format!("{HOME}/bin/{name}"),
            &format!("/usr/bin/{program}"),
        )?;
    }

    // The entry point below writes to these folders, and the charts make only their own writable.
    writer.symlink("run/mysqld", &format!("/{HOME}/tmp"))?;
    writer.symlink("docker-entrypoint-initdb.d", &format!("/{HOME}/tmp/initdb"))
}

fn read_galera_library(base: &Layer) -> Result<Vec<u8>> {
    for entry in tar::Archive::new(File::open(&base.path)?).entries_with_seek()? {
        let mut entry = entry?;
        if entry.header().entry_type().is_file() && entry.path()?.ends_with(GALERA_LIBRARY) {
            let mut library = Vec::new();
            entry.read_to_end(&mut library)?;
            return Ok(library);
        }
    }
    bail!("The base layer has no {GALERA_LIBRARY}.")
}
