//! VolumeSnapshots, in place of a CSI driver: archives of a volume, taken while its server is
//! stopped by a signal.
//!
//! With the class `stuck`, no snapshot is ever taken. Any other class except the default one and
//! `bed` is an error.

use std::fs::{self, File};
use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use crate::bed::Bed;
use crate::command::run_checked;
use crate::node::init::VOLUMES_DIR;

/// A script that writes the volume `$1` to stdout as a tar. It finds the servers to pause by their
/// working directory, which is their data directory.
const ARCHIVE_SCRIPT: &str = r#"cd "$1" || exit
servers=$(find . -name ibdata1 | while read -r file; do
  for process in /proc/[0-9]*; do [ "$process/cwd/ibdata1" -ef "$file" ] && grep -qx mariadbd "$process/comm" && echo "${process#/proc/}"; done
done)
trap '[ -z "$servers" ] || kill -CONT $servers' EXIT
[ -z "$servers" ] || kill -STOP $servers
sleep 0.1
tar -c --numeric-owner ."#;

pub(super) fn handle_snapshot(bed: &Bed, snapshot: &Value) -> Result<()> {
    let text = |path| {
        snapshot
            .pointer(path)
            .and_then(Value::as_str)
            .unwrap_or_default()
    };
    let namespace = text("/metadata/namespace");
    let name = text("/metadata/name");

    let status = match text("/spec/volumeSnapshotClassName") {
        class if class == "stuck" || !snapshot["status"].is_null() => return Ok(()),
        "" | "bed" => take_snapshot(
            bed,
            namespace,
            name,
            text("/spec/source/persistentVolumeClaimName"),
        )?,
        class => {
            json!({"readyToUse": false, "error": {"message": format!("there is no VolumeSnapshotClass {class}")}})
        }
    };

    let patch = json!({"status": status}).to_string();
    run_checked(&mut bed.kubectl(&[
        "patch",
        "volumesnapshot",
        name,
        "--namespace",
        namespace,
        "--type=merge",
        "--patch",
        &patch,
    ]))
    .map(drop)
}

fn take_snapshot(bed: &Bed, namespace: &str, name: &str, claim: &str) -> Result<Value> {
    let claim: Value = serde_json::from_str(&run_checked(&mut bed.kubectl(&[
        "get",
        "pvc",
        claim,
        "--namespace",
        namespace,
        "--output=json",
    ]))?)?;
    let node = claim["metadata"]["annotations"]["volume.kubernetes.io/selected-node"]
        .as_str()
        .context("The claim has no node.")?;
    let mount_point = format!(
        "/var/lib/{VOLUMES_DIR}/{}",
        claim["spec"]["volumeName"]
            .as_str()
            .context("The claim is not bound.")?
    );

    let mut command =
        bed.node_named(node)?
            .command(&["sh", "-c", ARCHIVE_SCRIPT, "archive", &mount_point])?;
    ensure!(
        command
            .stdout(File::create(archive_path(bed, namespace, name)?)?)
            .status()?
            .success(),
        "{mount_point} cannot be archived"
    );

    let now = jiff::Timestamp::now().strftime("%FT%TZ").to_string();
    let size = &claim["status"]["capacity"]["storage"];
    Ok(
        json!({"boundVolumeSnapshotContentName": name, "creationTime": now, "readyToUse": true, "restoreSize": size}),
    )
}

/// Fills a new volume from the snapshot `name`.
pub(super) fn restore_snapshot(
    bed: &Bed,
    namespace: &str,
    name: &str,
    node: &str,
    volume: &str,
) -> Result<()> {
    let mut command = bed.node_named(node)?.command(&[
        "tar",
        "-x",
        "--numeric-owner",
        "-C",
        &format!("/var/lib/{VOLUMES_DIR}/{volume}"),
    ])?;
    ensure!(
        command
            .stdin(File::open(archive_path(bed, namespace, name)?)?)
            .status()?
            .success(),
        "{name} cannot be restored"
    );
    Ok(())
}

/// The path of a snapshot's archive, which stays until the bed is purged.
fn archive_path(bed: &Bed, namespace: &str, name: &str) -> Result<PathBuf> {
    let folder = bed.layout().root().join("snapshots");
    fs::create_dir_all(&folder)?;
    Ok(folder.join(format!("{namespace}.{name}.tar")))
}
