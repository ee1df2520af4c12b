//! The changes that create, change or remove a schedule.

use serde_json::{Value, json};

use super::operator::changes_immutable_field;
use super::request::{NewClaim, ScheduleError, ScheduleName, ScheduleRequest, ScheduleStorage};
use crate::model::cron::Cron;
use crate::model::kubernetes::StatefulSet;
use crate::model::names::Target;
use crate::model::schedule::{CLUSTER_LABEL, SCHEDULE_LABEL};

/// The objects of a schedule, without its PVC.
#[derive(Debug)]
pub struct ScheduleManifests {
    pub objects: Vec<Value>,
    pub logs_cron: Option<Cron>,
    /// What the user should know before confirming.
    pub notes: Vec<String>,
}

#[derive(Debug, Default)]
pub struct SchedulePlan {
    /// `None`: the schedule is removed.
    pub wanted: Option<(ScheduleRequest, ScheduleManifests)>,
    /// The manifest of the PVC, if the user has given a size. An existing PVC is never changed.
    pub claim: Option<Value>,
    pub changes: Vec<ObjectChange>,
}

impl SchedulePlan {
    /// Everything that belongs into a Git repository.
    #[must_use]
    pub fn manifests(&self) -> Vec<&Value> {
        let objects = self.wanted.iter().flat_map(|(_, wanted)| &wanted.objects);
        self.claim.iter().chain(objects).collect()
    }

    /// The object that makes a backup at once. Unless the user decides, only a new one does.
    #[must_use]
    pub fn object_to_run(&self, run_now: Option<bool>) -> Option<&Value> {
        let makes_backups = |change: &&ObjectChange| {
            let kind = change.object()["kind"].as_str();
            !matches!(change, ObjectChange::Delete(_))
                && matches!(kind, Some("CronJob" | "Backup" | "PhysicalBackup"))
        };
        let change = self.changes.iter().find(makes_backups)?;
        let is_new = matches!(change, ObjectChange::Create(_));
        run_now.unwrap_or(is_new).then(|| change.object())
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ObjectChange {
    Create(Value),
    Update {
        existing: Value,
        wanted: Value,
    },
    /// Deleted and created again, because an immutable field changes.
    Replace {
        existing: Value,
        wanted: Value,
    },
    Delete(Value),
}

impl ObjectChange {
    #[must_use]
    pub const fn object(&self) -> &Value {
        match self {
            Self::Create(object) | Self::Delete(object) => object,
            Self::Update { wanted, .. } | Self::Replace { wanted, .. } => wanted,
        }
    }

    /// Whether the object is suspended now, and runs again after this change.
    #[must_use]
    pub fn resumes(&self) -> bool {
        let (Self::Update { existing, .. } | Self::Replace { existing, .. }) = self else {
            return false;
        };
        let spec = &existing["spec"];
        spec["suspend"] == true || spec["schedule"]["suspend"] == true
    }

    #[must_use]
    pub const fn verb(&self) -> &'static str {
        match self {
            Self::Create(_) => "create",
            Self::Update { .. } => "update",
            Self::Replace { .. } => "replace",
            Self::Delete(_) => "delete",
        }
    }
}

/// `KIND/NAME`, as kubectl accepts it.
#[must_use]
pub fn object_reference(object: &Value) -> String {
    let text = |field: &Value| field.as_str().unwrap_or("?").to_lowercase();
    format!(
        "{}/{}",
        text(&object["kind"]),
        text(&object["metadata"]["name"])
    )
}

pub(super) fn schedule_labels(schedule: &ScheduleName, target: &Target) -> Value {
    json!({SCHEDULE_LABEL: schedule.as_str(), CLUSTER_LABEL: target.name})
}

pub(super) fn object_metadata(name: &str, schedule: &ScheduleName, target: &Target) -> Value {
    let labels = schedule_labels(schedule, target);
    json!({"name": name, "namespace": target.namespace, "labels": labels})
}

/// A PVC for backups. It has no owner and no label of a schedule, so that it outlives both the
/// cluster and the schedule.
#[must_use]
pub fn claim_manifest(namespace: &str, name: &str, new: &NewClaim) -> Value {
    let mut claim = json!({
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {"name": name, "namespace": namespace},
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": new.size}}},
    });
    if let Some(class) = &new.storage_class {
        claim["spec"]["storageClassName"] = json!(class);
    }
    claim
}

/// The manifest of the PVC of a schedule, if the user has given a size.
///
/// # Errors
/// The PVC is that of a server, or it does not exist and has no size.
pub fn plan_claim(
    storage: &ScheduleStorage,
    set: &StatefulSet,
    exists: bool,
) -> Result<Option<Value>, ScheduleError> {
    let ScheduleStorage::Claim { name, new, .. } = storage else {
        return Ok(None);
    };
    if set.ordinal_of_claim(name).is_some() {
        return Err(ScheduleError::DataClaim(name.clone()));
    }

    match new {
        Some(new) => Ok(Some(claim_manifest(&set.namespace, name, new))),
        None if exists => Ok(None),
        None => Err(ScheduleError::NoClaim(name.clone())),
    }
}

/// The changes from the objects that have the names of a schedule to the wanted ones. Deletions come
/// first: the operator gives the CronJob of a `Backup` the same name as ours.
///
/// # Errors
/// A wanted name belongs to an object of something else, or there is nothing to remove.
pub fn plan_changes(
    schedule: &ScheduleName,
    target: &Target,
    existing: &[Value],
    wanted: &[Value],
) -> Result<Vec<ObjectChange>, ScheduleError> {
    let is_own = |object: &Value| {
        let labels = &object["metadata"]["labels"];
        labels[SCHEDULE_LABEL] == schedule.as_str() && labels[CLUSTER_LABEL] == *target.name
    };
    let is_same = |one: &Value, other: &Value| object_reference(one) == object_reference(other);

    let obsolete = existing
        .iter()
        .filter(|object| is_own(object) && !wanted.iter().any(|it| is_same(it, object)));
    let mut changes: Vec<ObjectChange> = obsolete.cloned().map(ObjectChange::Delete).collect();

    for wanted in wanted.iter().cloned() {
        let is_in_the_way = |object: &&Value| {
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
        if let Some(object) = existing.iter().find(is_in_the_way) {
            return Err(ScheduleError::NameTaken(object_reference(object)));
        }

        let existing = existing
            .iter()
            .find(|it| is_same(it, &wanted) && is_own(it));
        changes.push(match existing.cloned() {
            None => ObjectChange::Create(wanted),
            Some(existing) if changes_immutable_field(&existing, &wanted) => {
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

/// The JSON patch that gives `existing` the contents of `wanted`, unless another object has taken
/// its name. Labels and annotations of other tools stay.
#[must_use]
pub fn update_operations(existing: &Value, wanted: &Value) -> Value {
    let mut updated = existing.clone();
    match wanted["kind"].as_str() {
        Some("ConfigMap") => updated["data"] = wanted["data"].clone(),
        Some("CronJob") => updated["spec"] = wanted["spec"].clone(),
        // The operator has added defaults, some of which are immutable.
        _ => {
            let time_zone = json!({"timeZone": wanted["spec"]["timeZone"]});
            json_patch::merge(&mut updated["spec"], &wanted["spec"]);
            json_patch::merge(&mut updated["spec"], &time_zone);
        }
    }
    json_patch::merge(&mut updated["metadata"], &wanted["metadata"]);

    let test = json!({"op": "test", "path": "/metadata/uid", "value": existing["metadata"]["uid"]});
    let differences = json_patch::diff(existing, &updated).0;
    std::iter::once(test)
        .chain(differences.iter().map(|operation| json!(operation)))
        .collect()
}
