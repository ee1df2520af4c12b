//! Dynamic volumes: the provisioner `bed.local/dir`, which runs beside the control plane.
//!
//! A PVC gets a folder on the node that its pod was scheduled to. With the parameter `kind: ext4`
//! or `kind: xfs`, the folder is a file system of the requested size, so that it can really fill
//! up. An xfs volume can grow if its class allows it. All other volumes contain `lost+found`.
//! `kubectl` does the watching and writing; a failed event is retried with the next list, every
//! minute.

mod snapshots;

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::bed::Bed;
use crate::command::{new_command, run_checked, run_with_input};
use crate::node::init::VOLUMES_DIR;
use crate::process::remove_file_if_exists;

const PROVISIONER_NAME: &str = "bed.local/dir";
const NODE_ANNOTATION: &str = "bed.local/node";
const KIND_ANNOTATION: &str = "bed.local/kind";

#[derive(Deserialize)]
struct WatchEvent<T> {
    #[serde(rename = "type")]
    kind: String,
    object: T,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ObjectMetadata {
    name: String,
    #[serde(default)]
    namespace: String,
    uid: String,
    resource_version: String,
    deletion_timestamp: Option<String>,
    #[serde(default)]
    annotations: BTreeMap<String, String>,
}

#[derive(Deserialize)]
struct Claim {
    metadata: ObjectMetadata,
    spec: ClaimSpec,
    #[serde(default)]
    status: ClaimStatus,
}

#[derive(Default, Deserialize)]
struct ClaimStatus {
    #[serde(default)]
    capacity: BTreeMap<String, String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ClaimSpec {
    #[serde(default)]
    volume_name: String,
    #[serde(default)]
    storage_class_name: String,
    #[serde(default)]
    access_modes: Vec<String>,
    resources: ClaimResources,
    #[serde(default)]
    data_source: serde_json::Value,
}

#[derive(Deserialize)]
struct ClaimResources {
    #[serde(default)]
    requests: BTreeMap<String, String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct StorageClass {
    #[serde(default)]
    parameters: BTreeMap<String, String>,
    reclaim_policy: String,
}

#[derive(Deserialize)]
struct PersistentVolume {
    metadata: ObjectMetadata,
    spec: VolumeSpec,
    #[serde(default)]
    status: VolumeStatus,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct VolumeSpec {
    persistent_volume_reclaim_policy: String,
}

#[derive(Default, Deserialize)]
struct VolumeStatus {
    #[serde(default)]
    phase: String,
}

/// Provisions PVCs and snapshots of `bed` and deletes its released volumes, until the process is
/// killed.
pub fn run(bed: &Bed) {
    std::thread::scope(|scope| {
        scope.spawn(|| watch_forever(bed, "persistentvolumes", handle_released_volume));
        scope.spawn(|| watch_forever(bed, "volumesnapshots", snapshots::handle_snapshot));
        watch_forever(bed, "persistentvolumeclaims", handle_claim);
    });
}

/// Watches a resource forever and passes each object to `handle`; errors are logged.
fn watch_forever<T: DeserializeOwned>(
    bed: &Bed,
    resource: &str,
    handle: fn(&Bed, &T) -> Result<()>,
) {
    loop {
        if let Err(cause) = watch_once(bed, resource, handle) {
            eprintln!("{resource}: {cause:#}");
        }
        std::thread::sleep(Duration::from_millis(500));
    }
}

fn watch_once<T: DeserializeOwned>(
    bed: &Bed,
    resource: &str,
    handle: fn(&Bed, &T) -> Result<()>,
) -> Result<()> {
    let mut child = bed
        .kubectl(&[
            "get",
            resource,
            "--all-namespaces",
            "--watch",
            "--output-watch-events",
        ])
        .args(["--output=json", "--request-timeout=60s"])
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()?;
    let stdout = child.stdout.take().context("kubectl has no output")?;

    let events = serde_json::Deserializer::from_reader(stdout).into_iter::<WatchEvent<T>>();
    for event in events {
        let Ok(event) = event else { break };
        if event.kind == "DELETED" {
            continue;
        }
        if let Err(cause) = handle(bed, &event.object) {
            eprintln!("{resource}: {cause:#}");
        }
    }

    child.kill()?;
    child.wait()?;
    Ok(())
}

fn handle_claim(bed: &Bed, claim: &Claim) -> Result<()> {
    let ObjectMetadata {
        name,
        namespace,
        uid,
        resource_version,
        deletion_timestamp,
        annotations,
    } = &claim.metadata;
    let provisioner = annotations.get("volume.kubernetes.io/storage-provisioner");
    let node = annotations.get("volume.kubernetes.io/selected-node");
    let (Some(node), true) = (
        node,
        provisioner.is_some_and(|provisioner_name| provisioner_name == PROVISIONER_NAME),
    ) else {
        return Ok(());
    };
    if deletion_timestamp.is_some() {
        return Ok(());
    }
    if !claim.spec.volume_name.is_empty() {
        return expand_volume(bed, claim, node);
    }

    let class_name = &claim.spec.storage_class_name;
    let class =
        run_checked(&mut bed.kubectl(&["get", "storageclass", class_name, "--output=json"]))?;
    let class: StorageClass = serde_json::from_str(&class)?;
    let kind = class.parameters.get("kind").map_or("dir", String::as_str);
    let size = claim.spec.resources.requests.get("storage");
    let size = size.context("The claim asks for no size.")?;

    let volume = format!("pvc-{uid}");
    let is_new = !volume_dir(bed, node, &volume)?.exists();
    create_volume(bed, node, &volume, kind, size)
        .with_context(|| format!("The volume of {namespace}/{name} cannot be made on {node}"))?;
    if let Some(snapshot) = claim.spec.data_source["name"].as_str().filter(|_| is_new) {
        snapshots::restore_snapshot(bed, namespace, snapshot, node, &volume)?;
    }

    let object = serde_json::json!({
        "apiVersion": "v1",
        "kind": "PersistentVolume",
        "metadata": {
            "name": volume,
            "annotations": {"pv.kubernetes.io/provisioned-by": PROVISIONER_NAME, NODE_ANNOTATION: node, KIND_ANNOTATION: kind},
        },
        "spec": {
            "capacity": {"storage": size},
            "accessModes": claim.spec.access_modes,
            "persistentVolumeReclaimPolicy": class.reclaim_policy,
            "storageClassName": class_name,
            "volumeMode": "Filesystem",
            "claimRef": {
                "apiVersion": "v1", "kind": "PersistentVolumeClaim",
                "namespace": namespace, "name": name, "uid": uid, "resourceVersion": resource_version,
            },
            "local": {"path": format!("/var/lib/{VOLUMES_DIR}/{volume}")},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [
                {"key": "kubernetes.io/hostname", "operator": "In", "values": [node]},
            ]}]}},
        },
    });

    match run_with_input(
        &mut bed.kubectl(&["create", "--filename=-"]),
        &object.to_string(),
    ) {
        Err(cause) if !cause.to_string().contains("AlreadyExists") => Err(cause),
        _ => {
            eprintln!("{namespace}/{name}: {size} of {kind} on {node}");
            Ok(())
        }
    }
}

/// Expands the volume of a PVC that requests more than it has, as a resizer would: first the
/// mounted file system, then the capacity of the volume and of the PVC. Kubernetes accepts a larger
/// request only if the class allows it.
fn expand_volume(bed: &Bed, claim: &Claim, node: &str) -> Result<()> {
    let size = claim.spec.resources.requests.get("storage");
    let capacity = claim.status.capacity.get("storage");
    let (Some(size), Some(capacity)) = (size, capacity) else {
        return Ok(());
    };
    if parse_quantity(size)? <= parse_quantity(capacity)? {
        return Ok(());
    }

    let volume = &claim.spec.volume_name;
    let ObjectMetadata {
        name, namespace, ..
    } = &claim.metadata;
    let image = volume_dir(bed, node, volume)?.with_extension("img");
    fs::OpenOptions::new()
        .write(true)
        .open(&image)?
        .set_len(parse_quantity(size)?)?;
    let mount_point = format!("/var/lib/{VOLUMES_DIR}/{volume}");
    let script = format!(
        "device=$(awk -v place={mount_point} '$2 == place {{ print $1 }}' /proc/mounts); losetup -c $device && xfs_growfs {mount_point}"
    );
    run_checked(&mut bed.node_named(node)?.command(&["sh", "-c", &script])?)
        .with_context(|| format!("The volume of {namespace}/{name} does not grow on {node}"))?;

    let volume_patch = serde_json::json!({"spec": {"capacity": {"storage": size}}}).to_string();
    run_checked(&mut bed.kubectl(&[
        "patch",
        "persistentvolume",
        volume,
        "--type=merge",
        "--patch",
        &volume_patch,
    ]))?;

    let claim_patch = serde_json::json!({"status": {"capacity": {"storage": size}}}).to_string();
    let patch_claim_args = [
        "patch",
        "persistentvolumeclaim",
        name,
        "--namespace",
        namespace,
        "--subresource=status",
    ];
    run_checked(
        bed.kubectl(&patch_claim_args)
            .args(["--type=merge", "--patch", &claim_patch]),
    )?;

    eprintln!("{namespace}/{name}: grown from {capacity} to {size}");
    Ok(())
}

fn handle_released_volume(bed: &Bed, volume: &PersistentVolume) -> Result<()> {
    let annotations = &volume.metadata.annotations;
    let provisioner = annotations.get("pv.kubernetes.io/provisioned-by");
    let should_delete = volume.status.phase == "Released"
        && volume.spec.persistent_volume_reclaim_policy == "Delete"
        && volume.metadata.deletion_timestamp.is_none();
    let (Some(node), true, true) = (
        annotations.get(NODE_ANNOTATION),
        should_delete,
        provisioner.is_some_and(|provisioner_name| provisioner_name == PROVISIONER_NAME),
    ) else {
        return Ok(());
    };

    let name = &volume.metadata.name;
    remove_volume(bed, node, name)
        .with_context(|| format!("The volume {name} cannot be removed from {node}"))?;
    run_checked(&mut bed.kubectl(&["delete", "persistentvolume", name, "--wait=false"]))?;
    eprintln!("{name}: removed from {node}");
    Ok(())
}

/// The folder of a volume as the host sees it.
fn volume_dir(bed: &Bed, node: &str, volume: &str) -> Result<PathBuf> {
    let node = bed.node_named(node)?;
    Ok(node.layout().var_lib().join(VOLUMES_DIR).join(volume))
}

fn create_volume(bed: &Bed, node: &str, volume: &str, kind: &str, size: &str) -> Result<()> {
    let folder = volume_dir(bed, node, volume)?;
    fs::create_dir_all(&folder)?;
    fs::set_permissions(&folder, fs::Permissions::from_mode(0o777))?;

    match kind {
        "dir" => create_lost_and_found(&folder),
        "ext4" | "xfs" => {
            let image = folder.with_extension("img");
            if !image.exists() {
                let new_image = folder.with_extension("new");
                fs::File::create(&new_image)?.set_len(parse_quantity(size)?)?;
                // Growing a mounted ext4 requires CAP_SYS_RESOURCE, which CI containers often lack.
                let mkfs: &[&str] = match kind {
                    "xfs" => &["mkfs.xfs", "-q"],
                    _ => &[
                        "mkfs.ext4",
                        "-q",
                        "-m",
                        "0",
                        "-E",
                        "lazy_itable_init=1,nodiscard",
                    ],
                };
                run_checked(new_command(mkfs).arg(&new_image))?;
                fs::rename(&new_image, &image)?;
            }

            let mount_point = format!("/var/lib/{VOLUMES_DIR}/{volume}");
            let script = format!(
                "mountpoint -q {mount_point} || mount -o loop {mount_point}.img {mount_point}; chmod 777 {mount_point}; mountpoint -q {mount_point}"
            );
            run_checked(&mut bed.node_named(node)?.command(&["sh", "-c", &script])?)?;
            Ok(())
        }
        other => bail!("There is no kind {other:?} of volume; use dir, ext4 or xfs."),
    }
}

/// Makes the folder that every ext4 volume has, and that only root may read.
fn create_lost_and_found(volume: &Path) -> Result<()> {
    let mut builder = fs::DirBuilder::new();
    Ok(builder
        .recursive(true)
        .mode(0o700)
        .create(volume.join("lost+found"))?)
}

fn remove_volume(bed: &Bed, node: &str, volume: &str) -> Result<()> {
    let folder = volume_dir(bed, node, volume)?;
    let node = bed.node_named(node)?;
    if node.init_pid().is_some() {
        let mount_point = format!("/var/lib/{VOLUMES_DIR}/{volume}");
        let script = format!("! mountpoint -q {mount_point} || umount {mount_point}");
        run_checked(&mut node.command(&["sh", "-c", &script])?)?;
    }

    if folder.exists() {
        fs::remove_dir_all(&folder)?;
    }
    remove_file_if_exists(&folder.with_extension("img"))
}

/// Parses a Kubernetes quantity of bytes: `768Mi`, `1.5G`, `1000`.
fn parse_quantity(quantity: &str) -> Result<u64> {
    let digits = quantity.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let factor: u64 = match &quantity[digits.len()..] {
        "" => 1,
        "k" => 1000,
        "M" => 1000_u64.pow(2),
        "G" => 1000_u64.pow(3),
        "Ki" => 1 << 10,
        "Mi" => 1 << 20,
        "Gi" => 1 << 30,
        other => {
            bail!("The size {quantity} has the unknown unit {other:?}; use Ki, Mi, Gi, k, M or G.")
        }
    };

    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    let scale = 10_u64.pow(u32::try_from(fraction.len())?);
    let number: u64 = format!("{whole}{fraction}")
        .parse()
        .with_context(|| format!("{quantity:?} is no size."))?;
    Ok(number * factor / scale)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantities_are_read() {
        for (quantity, wanted) in [
            ("768Mi", 768 << 20),
            ("1.5G", 1_500_000_000),
            ("1000", 1000),
            ("64Ki", 65536),
        ] {
            assert_eq!(parse_quantity(quantity).unwrap(), wanted, "{quantity}");
        }
        for bad in ["", "Mi", "1X", "-1", "1Ei"] {
            assert!(parse_quantity(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn a_claim_is_read_from_what_kubectl_prints() {
        let event = r#"{"type": "ADDED", "object": {"kind": "PersistentVolumeClaim", "metadata": {"name": "data-g-0", "namespace": "demo", "uid": "u", "resourceVersion": "7", "annotations": {"volume.kubernetes.io/selected-node": "n1"}}, "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}, "storageClassName": "bed-ext4"}, "status": {"phase": "Pending"}}}"#;
        let event: WatchEvent<Claim> = serde_json::from_str(event).unwrap();
        assert_eq!(event.object.spec.storage_class_name, "bed-ext4");
        assert_eq!(event.object.spec.volume_name, "");
    }
}
