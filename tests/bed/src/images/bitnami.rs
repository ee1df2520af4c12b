//! Imitations of Bitnami's two images, as layers on top of our imitation of the official image.
//! They have the paths, the user and the programs of the originals, and our own start scripts.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use anyhow::{Context, Result, bail};

use super::archive::Image;
use super::layer::{Layer, LayerWriter};
use crate::testing::shape::BitnamiFlavor;

/// The UID that the images run as, which has no user name there.
const BITNAMI_UID: u32 = 1001;
const MARIADB_HOME: &str = "opt/bitnami/mariadb";
const PATH_VARIABLE: &str = "PATH=/opt/bitnami/common/bin:/opt/bitnami/mariadb/bin:/opt/bitnami/mariadb/sbin:\
                    /usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
const GALERA_LIBRARY: &str = "libgalera_smm.so";

const DEFAULT_CONFIG: &str = include_str!("../../images/bitnami/my.cnf");
const ENTRYPOINT_SCRIPT: &str = include_str!("../../images/bitnami/entrypoint.sh");
const RUN_SCRIPT: &str = include_str!("../../images/bitnami/run.sh");
const RUN_GALERA_SCRIPT: &str = include_str!("../../images/bitnami/run-galera.sh");

/// The files of the images, for the digest of their archive.
pub const SOURCE_FILES: [&str; 4] = [
    DEFAULT_CONFIG,
    ENTRYPOINT_SCRIPT,
    RUN_SCRIPT,
    RUN_GALERA_SCRIPT,
];

/// The image of `flavor` above `official`. Its last layer is a new file in `folder`.
pub(super) fn build_image(
    flavor: BitnamiFlavor,
    series: &str,
    official: &Image,
    folder: &Path,
) -> Result<Image> {
    let scripts = format!("opt/bitnami/scripts/{}", flavor.chart_name());
    let mut writer =
        LayerWriter::create(folder.join(format!("bitnami-{}.tar", flavor.chart_name())))?;
    write_home(&mut writer)?;

    writer.add_folder(&scripts, 0o755, 0)?;
    writer.add_file(
        &format!("{scripts}/entrypoint.sh"),
        0o755,
        ENTRYPOINT_SCRIPT.as_bytes(),
    )?;
    writer.add_whiteout(Path::new("usr/lib/galera"))?;
    writer.add_whiteout(&Path::new("usr/lib").join(GALERA_LIBRARY))?;
    match flavor {
        BitnamiFlavor::Standalone => {
            writer.add_file(&format!("{scripts}/run.sh"), 0o755, RUN_SCRIPT.as_bytes())?;
            for program in ["socat", "socat1", "bzip2", "xz", "zstd"] {
                writer.add_whiteout(&Path::new("usr/bin").join(program))?;
            }
        }
        BitnamiFlavor::Galera => {
            writer.add_file(
                &format!("{scripts}/run.sh"),
                0o755,
                RUN_GALERA_SCRIPT.as_bytes(),
            )?;
            let library =
                read_galera_library(official.layers.first().context("an image has a layer")?)?;
            writer.add_file(
                &format!("{MARIADB_HOME}/lib/{GALERA_LIBRARY}"),
                0o755,
                &library,
            )?;
        }
    }

    Ok(Image {
        names: vec![flavor.image_name(series)],
        layers: official
            .layers
            .iter()
            .cloned()
            .chain([writer.finish()?])
            .collect(),
        entrypoint: vec![format!("/{scripts}/entrypoint.sh")],
        command: vec![format!("/{scripts}/run.sh")],
        environment: vec![PATH_VARIABLE.into()],
        user: Some(BITNAMI_UID),
        volumes: Vec::new(),
    })
}

/// Writes what both images have below /opt/bitnami and /bitnami.
fn write_home(writer: &mut LayerWriter) -> Result<()> {
    for folder in [
        "etc/mysql",
        "opt",
        "opt/bitnami",
        "opt/bitnami/scripts",
        MARIADB_HOME,
    ] {
        writer.add_folder(folder, 0o755, 0)?;
    }
    for folder in ["bin", "lib"] {
        writer.add_folder(&format!("{MARIADB_HOME}/{folder}"), 0o755, 0)?;
    }
    for folder in [".bootstrap", "conf", "logs", "secrets", "tmp"] {
        writer.add_folder(&format!("{MARIADB_HOME}/{folder}"), 0o755, BITNAMI_UID)?;
    }
    for folder in ["bitnami", "bitnami/mariadb"] {
        writer.add_folder(folder, 0o755, BITNAMI_UID)?;
    }

    writer.add_file("etc/mysql/mariadb.cnf", 0o644, DEFAULT_CONFIG.as_bytes())?;
    for (name, program) in [
        ("mariadb", "mariadb"),
        ("mariadb-admin", "mariadb-admin"),
        ("mysql", "mariadb"),
        ("mysqladmin", "mariadb-admin"),
    ] {
        writer.add_symlink(
            &format!("{MARIADB_HOME}/bin/{name}"),
            &format!("/usr/bin/{program}"),
        )?;
    }

    // The entry point below writes to these folders, and the charts make only their own writable.
    writer.add_symlink("run/mysqld", &format!("/{MARIADB_HOME}/tmp"))?;
    writer.add_symlink(
        "docker-entrypoint-initdb.d",
        &format!("/{MARIADB_HOME}/tmp/initdb"),
    )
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
