//! How mariadb-operator is made to run a `Backup` or a `PhysicalBackup` now.

use serde_json::{Value, json};

use super::cron_job::copy_fields;
use super::operator::{backup_object, claim_storage};
use crate::model::operator::BackupKind;

/// On a temporary copy: the name of the original.
pub const COPY_LABEL: &str = "kubectl-mariadb/copy-of";
/// On the original: when a copy last made a backup.
pub const COPY_SUCCESS_ANNOTATION: &str = "kubectl-mariadb/copy-succeeded";
/// On a VolumeSnapshot: the `PhysicalBackup` whose retention applies to it.
pub const SNAPSHOT_OWNER_LABEL: &str = "physicalbackup.k8s.mariadb.com/name";

/// The name of a Job has up to 63 characters, of which a time stamp takes 15.
pub const MAX_OBJECT_NAME: usize = 48;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trigger {
    /// The operator gives a scheduled dump to a CronJob.
    JobFromCronJob,
    /// The operator runs an object without a schedule whenever it has no Job.
    DeleteJob,
    /// `spec.schedule.onDemand`, if the operator has it; else a copy.
    OnDemand,
    /// A temporary object without a schedule.
    Copy,
}

#[must_use]
pub fn trigger_for(kind: BackupKind, object: &Value) -> Trigger {
    let spec = &object["spec"];
    match (kind, &spec["schedule"]) {
        _ if !spec["storage"]["volumeSnapshot"].is_null() => Trigger::Copy,
        (_, Value::Null) => Trigger::DeleteJob,
        (BackupKind::Logical, _) => Trigger::JobFromCronJob,
        (BackupKind::Physical, schedule) if schedule["suspend"] == true => Trigger::Copy,
        (BackupKind::Physical, _) => Trigger::OnDemand,
    }
}

/// The name of a Job that a user starts from the CronJob `name`. `stamp`: 14 digits.
#[must_use]
pub fn manual_job_name(name: &str, stamp: &str) -> String {
    with_suffix(name, stamp, MAX_OBJECT_NAME + 15)
}

/// `NAME-SUFFIX`, with as much of `name` as fits into `length`.
#[must_use]
pub fn with_suffix(name: &str, suffix: &str, length: usize) -> String {
    let start: String = name.chars().take(length - suffix.len() - 1).collect();
    format!("{}-{suffix}", start.trim_end_matches(['-', '.']))
}

/// An object for a cluster that has none. Its PVC is like that of a server.
#[must_use]
pub fn first_backup_object(kind: BackupKind, name: &str, mariadb: &Value) -> Value {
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
    backup_object(kind, json!({"name": name}), mariadb, storage)
}

/// The same backup without a schedule and in the same place, and the PVC that the operator would
/// create for the original.
#[must_use]
pub fn temporary_copy(object: &Value, stamp: &str) -> (Value, Option<Value>) {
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
        spec["storage"] = claim_storage(name);
    }

    let time_of_day = &stamp[stamp.len().saturating_sub(6)..];
    let copy = json!({
        "apiVersion": object["apiVersion"],
        "kind": object["kind"],
        "metadata": {
            "name": with_suffix(name, time_of_day, MAX_OBJECT_NAME),
            "labels": {"app.kubernetes.io/managed-by": "kubectl-mariadb", COPY_LABEL: name},
        },
        "spec": spec,
    });
    (copy, claim)
}
