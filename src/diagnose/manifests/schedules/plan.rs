//! The changes that create, change or remove a schedule.

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::{Value, json};

use model::kubernetes::Workload;
use model::names::Target;
use model::schedules::cron::Cron;
use model::schedules::{
    CLUSTER_LABEL, KIND_LABEL, SCHEDULE_LABEL, STORAGE_ANNOTATION, ScheduledWork,
};

use super::login::ScheduleAccount;
use super::objects::backup_pvc_spec;
use super::request::{
    NewPvcSpec, ScheduleEncryption, ScheduleError, ScheduleName, ScheduleRequest, ScheduleStorage,
};
use crate::manifests::object_change::{ObjectChange, object_reference};

/// The manifests of the Kubernetes objects that make up a backup schedule. The PVC for the backups
/// is not included.
#[derive(Debug)]
pub struct ScheduleManifests {
    pub objects: Vec<Value>,
    pub own_account: Option<ScheduleAccount>,
    pub binlog_copy_cron: Option<Cron>,
    /// Notes about the schedule, to show to the user before they confirm it.
    pub notes: Vec<String>,
}

#[derive(Debug, Default)]
pub struct SchedulePlan {
    /// The requested schedule and its objects, or `None` if it is removed or refreshed.
    pub requested_schedule: Option<(ScheduleRequest, ScheduleManifests)>,
    /// The manifest of the PVC, if the user has given a size. An existing PVC is never changed.
    pub pvc_manifest: Option<Value>,
    /// The manifests of a schedule that keeps its settings.
    pub refreshed_objects: Vec<Value>,
    pub changes: Vec<ObjectChange>,
    /// The account of the schedule, if no Job uses it after the changes.
    pub obsolete_account: Option<String>,
}

impl SchedulePlan {
    #[must_use]
    pub fn new_account(&self) -> Option<&ScheduleAccount> {
        self.requested_schedule.as_ref()?.1.own_account.as_ref()
    }

    /// Returns the manifests of the schedule, for a user who keeps them in a Git repository.
    #[must_use]
    pub fn manifests(&self) -> Vec<&Value> {
        let objects = self
            .requested_schedule
            .iter()
            .flat_map(|(_, wanted)| &wanted.objects);
        self.pvc_manifest
            .iter()
            .chain(objects)
            .chain(&self.refreshed_objects)
            .collect()
    }

    /// Returns the CronJob or backup object to run immediately, if any. `run_now` is the user's
    /// choice; by default, it runs if it, its place or its key is new.
    #[must_use]
    pub fn object_to_run(&self, run_now: Option<bool>) -> Option<&Value> {
        let makes_backups = |change: &&ObjectChange| {
            let kind = change.object()["kind"].as_str();
            !matches!(change, ObjectChange::Delete(_))
                && matches!(kind, Some("CronJob" | "Backup" | "PhysicalBackup"))
                && ScheduledWork::of(change.object()) == ScheduledWork::Backup
        };
        let change = self.changes.iter().find(makes_backups)?;
        let key_of = ScheduleEncryption::key_of;
        let is_new = matches!(change, ObjectChange::Create(_))
            || matches!(change, ObjectChange::Update { existing, wanted } if key_of(existing) != key_of(wanted))
            || self
                .changes
                .iter()
                .any(|it| it.abandoned_place(change.object()).is_some());
        run_now.unwrap_or(is_new).then(|| change.object())
    }

    /// Returns the CronJob of the restore test, if it is to run immediately: after a backup that
    /// does, or by default if it is new.
    #[must_use]
    pub fn test_to_run(&self, run_now: Option<bool>) -> Option<&Value> {
        self.requested_schedule.as_ref()?.0.restore_test.as_ref()?;
        let mut changes = self.changes.iter();
        let change =
            changes.find(|it| ScheduledWork::of(it.object()) == ScheduledWork::RestoreTest)?;
        let is_new = matches!(change, ObjectChange::Create(_));
        (run_now.unwrap_or(is_new) || self.object_to_run(run_now).is_some())
            .then(|| change.object())
    }
}

impl ObjectChange {
    /// Where this object has stored backups, if `successor` stores them elsewhere.
    pub fn abandoned_place(&self, successor: &Value) -> Option<String> {
        let (Self::Replace { existing, .. } | Self::Delete(existing)) = self else {
            return None;
        };
        place_of(existing).filter(|old| place_of(successor).as_ref() != Some(old))
    }

    /// Whether the object is suspended now, and runs again after this change.
    #[must_use]
    pub fn resumes_suspended_object(&self) -> bool {
        let (Self::Update { existing, .. } | Self::Replace { existing, .. }) = self else {
            return false;
        };
        let spec = &existing["spec"];
        spec["suspend"] == true || spec["schedule"]["suspend"] == true
    }
}

/// Where a CronJob or an object of mariadb-operator stores its backups.
fn place_of(object: &Value) -> Option<String> {
    let storage = &object["spec"]["storage"];
    let pvc = || {
        Some(format!(
            "pvc/{}",
            storage["volume"]["persistentVolumeClaim"]["claimName"].as_str()?
        ))
    };
    let bucket = || {
        Some(format!(
            "s3://{}/{}",
            storage["s3"]["bucket"].as_str()?,
            storage["s3"]["prefix"].as_str().unwrap_or_default()
        ))
    };
    let annotated = object["metadata"]["annotations"][STORAGE_ANNOTATION].as_str();
    annotated.map(str::to_owned).or_else(pvc).or_else(bucket)
}

pub(super) fn is_object_of_schedule(
    object: &Value,
    schedule: &ScheduleName,
    target: &Target,
) -> bool {
    let labels = &object["metadata"]["labels"];
    labels[SCHEDULE_LABEL] == schedule.as_str() && labels[CLUSTER_LABEL] == *target.name
}

/// Builds the manifest of a PVC for backups. It has no owner and no schedule label, so that it
/// outlives both the cluster and the schedule.
#[must_use]
pub(crate) fn backup_pvc_manifest(namespace: &str, name: &str, new_pvc: &NewPvcSpec) -> Value {
    json!(PersistentVolumeClaim {
        metadata: ObjectMeta {
            name: Some(name.to_owned()),
            namespace: Some(namespace.to_owned()),
            ..Default::default()
        },
        spec: Some(backup_pvc_spec(new_pvc)),
        status: None
    })
}

/// Returns the manifest of a schedule's PVC, if the user has given a size.
///
/// # Errors
/// If the PVC holds a server's data, or does not exist and no size is given.
pub fn plan_pvc(
    storage: &ScheduleStorage,
    stateful_set: &Workload,
    exists: bool,
) -> Result<Option<Value>, ScheduleError> {
    let ScheduleStorage::Pvc { name, new_pvc, .. } = storage else {
        return Ok(None);
    };
    let data_mount = stateful_set.pod_layout.mounts.first();
    if stateful_set.ordinal_of_claim(name).is_some()
        || data_mount.is_some_and(|it| it.shared_pvc_name.as_ref() == Some(name))
    {
        return Err(ScheduleError::PvcHoldsClusterData(name.clone()));
    }

    match new_pvc {
        Some(new_pvc) => Ok(Some(backup_pvc_manifest(
            &stateful_set.namespace,
            name,
            new_pvc,
        ))),
        None if exists => Ok(None),
        None => Err(ScheduleError::MissingPvc(name.clone())),
    }
}

/// Plans the changes that turn the `existing` objects of a schedule into the `wanted` ones.
/// Deletions come first, because the operator's CronJob for a `Backup` has the same name as the
/// plugin's own CronJob.
///
/// # Errors
/// If a wanted name belongs to an unrelated object, or there is nothing to remove.
pub fn plan_changes(
    schedule: &ScheduleName,
    target: &Target,
    existing: &[Value],
    wanted: &[Value],
) -> Result<Vec<ObjectChange>, ScheduleError> {
    let is_own = |object: &Value| is_object_of_schedule(object, schedule, target);
    let is_same = |one: &Value, other: &Value| object_reference(one) == object_reference(other);

    let obsolete = existing
        .iter()
        .filter(|object| is_own(object) && !wanted.iter().any(|it| is_same(it, object)));
    let mut changes: Vec<ObjectChange> = obsolete.cloned().map(ObjectChange::Delete).collect();

    for wanted in wanted.iter().cloned() {
        let is_conflicting = |object: &&Value| {
            let is_cron_job_of_backup = wanted["kind"] == "Backup" && object["kind"] == "CronJob";
            let has_name = object["metadata"]["name"] == wanted["metadata"]["name"];
            let is_of_own_backup = object["metadata"]["ownerReferences"][0]["kind"] == "Backup"
                && existing
                    .iter()
                    .any(|it| it["kind"] == "Backup" && is_own(it));
            (is_same(object, &wanted) || is_cron_job_of_backup && has_name)
                && !is_own(object)
                && !is_of_own_backup
        };
        if let Some(object) = existing.iter().find(is_conflicting) {
            return Err(ScheduleError::NameTaken(object_reference(object)));
        }

        let existing = existing
            .iter()
            .find(|it| is_same(it, &wanted) && is_own(it));
        let kind = |object: &Value| object["metadata"]["labels"][KIND_LABEL].clone();
        if wanted["kind"] == "CronJob" && existing.is_some_and(|it| kind(it) != kind(&wanted)) {
            return Err(ScheduleError::OfNamesake(object_reference(&wanted)));
        }
        changes.push(match existing.cloned() {
            None => ObjectChange::Create(wanted),
            Some(existing)
                if changes_immutable_field(&existing, &wanted)
                    || place_of(&existing) != place_of(&wanted) =>
            {
                ObjectChange::Replace { existing, wanted }
            }
            Some(existing) => ObjectChange::Update { existing, wanted },
        });
    }

    if changes.is_empty() {
        return Err(ScheduleError::NoSchedule {
            cluster: target.name.clone(),
            name: schedule.to_string(),
        });
    }

    Ok(changes)
}

/// Whether `existing` must be replaced to become `wanted`: the webhook of the operator rejects some
/// changes.
fn changes_immutable_field(existing: &Value, wanted: &Value) -> bool {
    let immutable = match wanted["kind"].as_str() {
        Some("Backup") => "/spec/maxRetention",
        Some("PhysicalBackup") => "/spec/schedule/cron",
        // A patch would show the password in the log of requests.
        Some("Secret") => "/data",
        _ => return false,
    };
    let storage = |object: &Value| without_empty_strings(&object["spec"]["storage"]);
    existing.pointer(immutable) != wanted.pointer(immutable) || storage(existing) != storage(wanted)
}

/// Removes fields that are empty strings, because the operator may write unset optional fields back
/// that way.
fn without_empty_strings(value: &Value) -> Value {
    let Some(fields) = value.as_object() else {
        return value.clone();
    };
    fields
        .iter()
        .filter(|(_, field)| *field != "")
        .map(|(name, field)| (name.clone(), without_empty_strings(field)))
        .collect()
}
