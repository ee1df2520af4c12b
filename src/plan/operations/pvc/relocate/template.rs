//! The pod templates of a move: the server's new one, and that for the helper pod.

use serde_json::{Value, json};

use diagnose::manifests::helper::HelperBuilder;
use diagnose::manifests::helper::HelperKind;
use diagnose::manifests::helper::variables::push_item;
use model::cluster::applications::pods::containers_of;
use model::kubernetes::json::items;
use model::kubernetes::{Mount, VolumeSource, Workload};
use model::names::Ordinal;

use crate::engine::decision::maintenance::{EditedObject, FieldChange, ObjectEdit};
use crate::engine::decision::volume_move::{VolumeMove, VolumeSwitch};

const POD_SPEC: &str = "/spec/template/spec";
/// Where the helper pod has both volumes.
pub const OLD_PATH: &str = "/kubectl-mariadb/old";
pub const NEW_PATH: &str = "/kubectl-mariadb/new";
/// The new volume without the server's `subPath`.
pub const WHOLE_PATH: &str = "/kubectl-mariadb/whole";
const OLD_VOLUME: &str = "kubectl-mariadb-old";

fn items_mut(value: &mut Value) -> impl Iterator<Item = &mut Value> {
    value.as_array_mut().into_iter().flatten()
}

pub(super) fn claim_volume(name: &Value, claim: &str) -> Value {
    json!({"name": name, "persistentVolumeClaim": {"claimName": claim}})
}

fn put_volume(volumes: &mut Value, volume: Value) {
    match items(volumes)
        .iter()
        .position(|it| it["name"] == volume["name"])
    {
        Some(index) => volumes[index] = volume,
        None => push_item(volumes, volume),
    }
}

pub(super) fn has_sub_path(mount: &Value) -> bool {
    mount["subPath"].is_string() || mount["subPathExpr"].is_string()
}

/// A name that no volume of the workload has.
pub(super) fn free_volume_name(set: &Workload, pod_spec: &Value) -> Value {
    let mut name = "mariadb-data".to_owned();
    while set.claim_template_names.contains(&name)
        || items(&pod_spec["volumes"])
            .iter()
            .any(|it| it["name"] == name)
    {
        name.push('2');
    }
    json!(name)
}

/// The edit that puts `mount` on `claim`. Other folders of its volume stay where they are.
pub(super) fn mount_claim(
    set: &Workload,
    workload: &Value,
    mount: &Value,
    claim: &str,
) -> ObjectEdit {
    let spec = &workload["spec"]["template"]["spec"];
    let is_moved = |it: &Value| {
        ["name", "subPath", "subPathExpr"]
            .iter()
            .all(|field| it[field] == mount[field])
    };
    let mut mounts = containers_of(spec).flat_map(|it| items(&it["volumeMounts"]));
    let is_shared =
        has_sub_path(mount) && mounts.any(|it| it["name"] == mount["name"] && !is_moved(it));
    let name = if is_shared {
        free_volume_name(set, spec)
    } else {
        mount["name"].clone()
    };

    let mut volumes = spec["volumes"].clone();
    put_volume(&mut volumes, claim_volume(&name, claim));
    let mut fields = vec![(format!("{POD_SPEC}/volumes"), volumes)];
    for list in ["containers", "initContainers"] {
        for (index, container) in items(&spec[list]).iter().enumerate() {
            let mut mounts = container["volumeMounts"].clone();
            if container["name"] == set.pod_layout.server_container {
                if !items(&mounts).contains(mount) {
                    push_item(&mut mounts, mount.clone());
                }
                // Unlike an emptyDir, a new volume is writable only for root.
                let setting = |field| {
                    [container, spec]
                        .iter()
                        .find_map(|it| it["securityContext"][field].as_u64())
                };
                if let (Some(user @ 1..), None) = (setting("runAsUser"), setting("fsGroup")) {
                    fields.push((
                        format!("{POD_SPEC}/securityContext/fsGroup"),
                        json!(setting("runAsGroup").unwrap_or(user)),
                    ));
                }
            }
            for moved in items_mut(&mut mounts).filter(|it| is_moved(it)) {
                moved["name"] = name.clone();
            }
            fields.push((format!("{POD_SPEC}/{list}/{index}/volumeMounts"), mounts));
        }
    }
    if set.overlapping_strategy.is_some() {
        fields.push(("/spec/strategy".to_owned(), json!({"type": "Recreate"})));
    }

    let changes = fields.into_iter().filter_map(|(pointer, to)| {
        let from = workload.pointer(&pointer).cloned().unwrap_or_default();
        (from != to).then_some((pointer, FieldChange::Value { from, to }))
    });
    ObjectEdit {
        description: format!(
            "mount the PVC {claim} at {}",
            mount["mountPath"].as_str().unwrap_or("")
        ),
        object: EditedObject::Workload,
        changes: changes.collect(),
    }
}

/// The workload as if it had moved already, and could write to no other lasting volume. `None` if
/// its volumes have changed since the plan.
#[must_use]
pub fn moved_workload(
    plan: &VolumeMove,
    (set, workload): (&Workload, &Value),
    member: Ordinal,
    mounts_old: bool,
) -> Option<(Workload, Value)> {
    let builder = HelperBuilder {
        set,
        pod_template: &workload["spec"]["template"],
    };
    let old_volume = builder
        .member_volumes(member, HelperKind::Maintenance)
        .into_iter()
        .find(|it| it["name"] == plan.mount["name"]);
    let (mut moved, mut folder) = match &plan.switch {
        VolumeSwitch::Edit(edit) => (edit.applied_to(workload)?, plan.mount.clone()),
        VolumeSwitch::Rebind { .. } => (workload.clone(), json!({})),
    };
    let spec = moved.pointer_mut(POD_SPEC)?;
    let index = items(&spec["containers"])
        .iter()
        .position(|it| it["name"] == set.pod_layout.server_container)?;
    let name = items(&spec["containers"][index]["volumeMounts"])
        .iter()
        .find(|it| it["mountPath"] == plan.mount["mountPath"])?["name"]
        .clone();
    put_volume(&mut spec["volumes"], claim_volume(&name, &plan.claim));

    let is_lasting = |mount: &Value| {
        set.pod_layout
            .mounts
            .iter()
            .any(|it| mount["name"] == it.volume && it.source != VolumeSource::EmptyDir)
    };
    for list in ["containers", "initContainers"] {
        let mounts = spec
            .get_mut(list)
            .into_iter()
            .flat_map(items_mut)
            .filter_map(|it| it.get_mut("volumeMounts"))
            .flat_map(items_mut);
        for mount in mounts.filter(|it| it["name"] != name && is_lasting(it)) {
            mount["readOnly"] = json!(true);
        }
    }
    (folder["name"], folder["mountPath"]) = (name.clone(), json!(NEW_PATH));
    push_item(
        &mut spec["containers"][index]["volumeMounts"],
        folder.clone(),
    );
    // The node may have no room for the server's requests twice.
    spec["containers"][index]["resources"]["requests"] = json!({"cpu": "10m", "memory": "64Mi"});
    if mounts_old {
        let mut volume = old_volume?;
        // A pod that has one PVC as two volumes never starts.
        if volume["name"] == name {
            volume["name"] = json!(OLD_VOLUME);
        }
        put_volume(&mut spec["volumes"], volume.clone());
        (folder["name"], folder["mountPath"], folder["readOnly"]) =
            (volume["name"].take(), json!(OLD_PATH), json!(true));
        push_item(&mut spec["containers"][index]["volumeMounts"], folder);
    }

    push_item(
        &mut spec["containers"][index]["volumeMounts"],
        json!({"name": name, "mountPath": WHOLE_PATH}),
    );

    let mut set = set.clone();
    set.claim_template_names.retain(|it| name != *it);
    set.pod_layout.mounts = vec![Mount {
        path: plan.mount_path().to_owned(),
        volume: name.as_str()?.to_owned(),
        source: VolumeSource::Claim,
        shared_pvc_name: Some(plan.claim.clone()),
        sub_path: None,
    }];
    Some((set, moved))
}
