//! What all objects of a schedule are made of: metadata, variables and volumes.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{PersistentVolumeClaimSpec, VolumeResourceRequirements};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::{Value, json};

use model::names::Target;
use model::schedules::{CLUSTER_LABEL, SCHEDULE_LABEL};

use super::request::{NewPvcSpec, ScheduleName};
use crate::manifests::helper::variables::array_items;

pub(super) fn object_metadata(name: &str, schedule: &ScheduleName, target: &Target) -> ObjectMeta {
    ObjectMeta {
        name: Some(name.to_owned()),
        namespace: Some(target.namespace.clone()),
        labels: Some(schedule_labels(schedule, target)),
        ..Default::default()
    }
}

pub(super) fn schedule_labels(
    schedule: &ScheduleName,
    target: &Target,
) -> BTreeMap<String, String> {
    BTreeMap::from([
        (SCHEDULE_LABEL.to_owned(), schedule.as_str().to_owned()),
        (CLUSTER_LABEL.to_owned(), target.name.clone()),
    ])
}

pub(super) fn backup_pvc_spec(new_pvc: &NewPvcSpec) -> PersistentVolumeClaimSpec {
    PersistentVolumeClaimSpec {
        access_modes: Some(vec!["ReadWriteOnce".to_owned()]),
        resources: Some(VolumeResourceRequirements {
            requests: Some([("storage".to_owned(), Quantity(new_pvc.size.to_string()))].into()),
            limits: None,
        }),
        storage_class_name: new_pvc.storage_class.clone(),
        ..Default::default()
    }
}

/// Copies each of `fields` from the JSON object `from` to `to`, if it is present.
pub(super) fn copy_fields(from: &Value, to: &mut Value, fields: &[&str]) {
    for field in fields {
        if let Some(value) = from.get(field) {
            to[field] = value.clone();
        }
    }
}

/// The literal value of an environment variable of a CronJob.
pub(super) fn job_variable<'a>(cron_job: &'a Value, name: &str) -> Option<&'a str> {
    let container = &cron_job["spec"]["jobTemplate"]["spec"]["template"]["spec"]["containers"][0];
    find_env_variables(container, &[name]).next()?["value"].as_str()
}

/// Builds an environment variable whose value Kubernetes does not expand.
pub(super) fn literal_env_variable(name: &str, value: &str) -> Value {
    json!({"name": name, "value": value.replace('$', "$$")})
}

pub(super) fn find_env_variables<'a>(
    server: &'a Value,
    names: &[&str],
) -> impl Iterator<Item = &'a Value> {
    names.iter().filter_map(|name| {
        array_items(&server["env"])
            .filter(|variable| variable["name"] == *name)
            .last()
    })
}

pub(super) fn extend_pod(
    pod: &mut Value,
    env: Vec<Value>,
    mounts: Vec<Value>,
    volumes: Vec<Value>,
) {
    for (path, added) in [
        ("/containers/0/env", env),
        ("/containers/0/volumeMounts", mounts),
        ("/volumes", volumes),
    ] {
        if let Some(list) = pod.pointer_mut(path).and_then(Value::as_array_mut) {
            list.extend(added);
        }
    }
}
