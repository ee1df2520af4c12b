//! How to make mariadb-operator run a `Backup` or a `PhysicalBackup` immediately.

use serde_json::{Value, json};

use model::operator::BackupKind;

use super::objects::copy_fields;
use super::operator::{build_backup_object, existing_pvc_storage_spec};

/// The label on a temporary copy of a backup object. Its value is the name of the original.
pub const ORIGINAL_OBJECT_LABEL: &str = "kubectl-mariadb/copy-of";
/// The annotation on a backup object that records when a temporary copy of it last made a backup.
pub const TEMPORARY_COPY_SUCCESS_ANNOTATION: &str = "kubectl-mariadb/copy-succeeded";
/// The label on a VolumeSnapshot that names the `PhysicalBackup` whose retention applies to it.
pub const SNAPSHOT_OWNER_LABEL: &str = "physicalbackup.k8s.mariadb.com/name";

/// The maximum length of a backup object's name. Its Job's name adds a timestamp of 15 characters,
/// and must fit into 63.
pub const MAX_OBJECT_NAME_LENGTH: usize = 48;

/// A way to make mariadb-operator run a backup object immediately.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BackupTrigger {
    /// Create a Job from the CronJob that the operator keeps for a scheduled logical backup.
    JobFromCronJob,
    /// Delete the object's finished Job. For an object without a schedule, the operator then
    /// creates a new one.
    DeleteFinishedJob,
    /// Set `spec.schedule.onDemand` if the operator supports it, or else use a temporary copy.
    OnDemandFieldOrCopy,
    /// Create a temporary copy of the object without a schedule.
    TemporaryCopy,
}

#[must_use]
pub fn choose_trigger(kind: BackupKind, object: &Value) -> BackupTrigger {
    let spec = &object["spec"];
    match (kind, &spec["schedule"]) {
        _ if !spec["storage"]["volumeSnapshot"].is_null() => BackupTrigger::TemporaryCopy,
        (_, Value::Null) => BackupTrigger::DeleteFinishedJob,
        (BackupKind::Logical, _) => BackupTrigger::JobFromCronJob,
        (BackupKind::Physical, schedule) if schedule["suspend"] == true => {
            BackupTrigger::TemporaryCopy
        }
        (BackupKind::Physical, _) => BackupTrigger::OnDemandFieldOrCopy,
    }
}

/// Returns the name for a Job that a user starts from the CronJob `name`. `timestamp` has 14
/// digits.
#[must_use]
pub fn manual_job_name(name: &str, timestamp: &str) -> String {
    name_with_suffix(name, timestamp, MAX_OBJECT_NAME_LENGTH + 15)
}

/// Returns `NAME-SUFFIX`, with as much of `name` as fits into `max_length`.
#[must_use]
pub(crate) fn name_with_suffix(name: &str, suffix: &str, max_length: usize) -> String {
    let start: String = name.chars().take(max_length - suffix.len() - 1).collect();
    format!("{}-{suffix}", start.trim_end_matches(['-', '.']))
}

/// Builds a backup object for a cluster that has none. Its PVC has the size and storage class of a
/// server's PVC.
#[must_use]
pub fn default_backup_object(kind: BackupKind, name: &str, mariadb: &Value) -> Value {
    let storage = &mariadb["spec"]["storage"];
    let template = &storage["volumeClaimTemplate"];
    let size = storage
        .get("size")
        .or_else(|| template.pointer("/resources/requests/storage"));

    let mut claim = json!({
        "accessModes": ["ReadWriteOnce"],
        "resources": {"requests": {"storage": size.unwrap_or(&json!("1Gi"))}},
    });
    copy_fields(template, &mut claim, &["storageClassName"]);
    copy_fields(storage, &mut claim, &["storageClassName"]);

    let storage = json!({"persistentVolumeClaim": claim});
    build_backup_object(kind, json!({"name": name}), mariadb, storage)
}

/// Builds an unscheduled copy of a backup object, which runs once and writes to the same storage.
/// The second value is the manifest of the PVC that the operator would create for the original, if
/// any.
#[must_use]
pub fn build_temporary_copy_and_pvc(object: &Value, timestamp: &str) -> (Value, Option<Value>) {
    let name = object["metadata"]["name"].as_str().unwrap_or_default();
    let mut spec = object["spec"].clone();
    if let Some(fields) = spec.as_object_mut() {
        fields.remove("schedule");
    }

    let claim = spec["storage"].get("persistentVolumeClaim").map(|spec| {
        json!({
            "apiVersion": "v1",
            "kind": "PersistentVolumeClaim",
            "metadata": {"name": name},
            "spec": spec,
        })
    });
    if claim.is_some() {
        spec["storage"] = existing_pvc_storage_spec(name);
    }

    let time_of_day = &timestamp[timestamp.len().saturating_sub(6)..];
    let copy = json!({
        "apiVersion": object["apiVersion"],
        "kind": object["kind"],
        "metadata": {
            "name": name_with_suffix(name, time_of_day, MAX_OBJECT_NAME_LENGTH),
            "labels": {"app.kubernetes.io/managed-by": "kubectl-mariadb", ORIGINAL_OBJECT_LABEL: name},
        },
        "spec": spec,
    });
    (copy, claim)
}
