//! Storage of the model world: classes, reclaim policies, PVCs that grow, and PVCs that no set
//! uses.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::super::server::{FakeResponse, Request};
use super::{ApiCall, PodState, SimCluster, World};

/// The storage of a cluster, and its faults.
pub struct SimVolumes {
    /// `allowVolumeExpansion` of the class `standard`.
    pub allows_expansion: bool,
    /// Every claim is `ReadWriteOncePod`.
    pub is_read_write_once_pod: bool,
    /// The parameter `shared`, if the class is one of OpenEBS LocalPV.
    pub openebs_shared: Option<&'static str>,
    /// Reclaim policy of every volume.
    pub reclaim_policy: &'static str,
    /// The requested and actual size in Gi, for ordinals that do not have the default of 1Gi.
    pub sizes: BTreeMap<u32, (u64, u64)>,
    /// The ordinal whose expansion the storage reports as infeasible.
    pub infeasible_expansion: Option<u32>,
    /// The ordinal whose expansion never makes progress.
    pub stuck_expansion: Option<u32>,
    /// Ordinals whose file systems are still to grow: at the next read of the PVCs, if a pod mounts
    /// them.
    pub pending_resizes: BTreeSet<u32>,
    /// The ordinals whose volumes have no files.
    pub empty_ordinals: BTreeSet<u32>,
    /// PVC objects that belong to no StatefulSet of the model world.
    pub other_claims: Vec<Value>,
    /// Pods that mount a PVC but are not members: pod name and PVC name.
    pub guest_pods: Vec<(String, String)>,
    /// Names of claims that were deleted, in order.
    pub deleted_claims: Vec<String>,
}

impl Default for SimVolumes {
    fn default() -> Self {
        Self {
            allows_expansion: true,
            is_read_write_once_pod: false,
            openebs_shared: None,
            reclaim_policy: "Delete",
            sizes: BTreeMap::new(),
            infeasible_expansion: None,
            stuck_expansion: None,
            pending_resizes: BTreeSet::new(),
            empty_ordinals: BTreeSet::new(),
            other_claims: Vec::new(),
            guest_pods: Vec::new(),
            deleted_claims: Vec::new(),
        }
    }
}

impl SimVolumes {
    /// The requested and actual size of this ordinal's volume, in Gi.
    pub fn size_gi(&self, ordinal: u32) -> (u64, u64) {
        self.sizes.get(&ordinal).copied().unwrap_or((1, 1))
    }

    /// Writes the sizes, access mode and resize status into a PVC object.
    pub fn fill_claim(&self, ordinal: u32, claim: &mut Value) {
        let (requested, capacity) = self.size_gi(ordinal);
        claim["spec"]["resources"] = json!({ "requests": { "storage": format!("{requested}Gi") } });
        if self.openebs_shared.is_some() {
            claim["metadata"]["annotations"]["volume.kubernetes.io/storage-provisioner"] =
                json!("zfs.csi.openebs.io");
        }
        claim["spec"]["accessModes"] = json!([if self.is_read_write_once_pod {
            "ReadWriteOncePod"
        } else {
            "ReadWriteOnce"
        }]);
        claim["status"]["capacity"] = json!({ "storage": format!("{capacity}Gi") });
        if self.infeasible_expansion == Some(ordinal) && requested > capacity {
            claim["status"]["allocatedResourceStatuses"] =
                json!({ "storage": "ControllerResizeInfeasible" });
        } else if self.pending_resizes.contains(&ordinal) {
            claim["status"]["conditions"] =
                json!([{ "type": "FileSystemResizePending", "status": "True" }]);
        }
    }

    pub fn storage_class(&self) -> Value {
        let annotations = json!({ "storageclass.kubernetes.io/is-default-class": "true" });
        json!({ "metadata": { "name": "standard", "annotations": annotations }, "provisioner": "disk.example", "parameters": {"shared": self.openebs_shared.unwrap_or("no")}, "allowVolumeExpansion": self.allows_expansion })
    }

    pub fn guest_pod_objects(&self, namespace: &str) -> Vec<Value> {
        let pod = |(name, claim): &(String, String)| {
            json!({
                "metadata": { "name": name, "namespace": namespace, "uid": format!("uid-{name}"), "creationTimestamp": "2026-01-02T03:04:05Z" },
                "spec": { "nodeName": "n1", "containers": [], "volumes": [{ "name": "v", "persistentVolumeClaim": { "claimName": claim } }] },
                "status": { "phase": "Running" },
            })
        };
        self.guest_pods.iter().map(pod).collect()
    }
}

/// A PVC object that belongs to no StatefulSet of the model world.
pub fn standalone_claim(name: &str, labels: &Value) -> Value {
    json!({
        "metadata": { "name": name, "namespace": "shop", "uid": format!("uid-{name}"), "labels": labels },
        "spec": {
            "storageClassName": "standard", "volumeName": format!("pv-{name}"), "resources": { "requests": { "storage": "1Gi" } },
        },
        "status": { "phase": "Bound", "capacity": { "storage": "1Gi" } },
    })
}

/// Handles reads and patches of PVCs. Returns `None` for other requests.
pub(super) fn handle_claim_request(
    world: &mut World,
    api_call: &ApiCall,
    request: &Request,
) -> Option<FakeResponse> {
    if (api_call.verb, api_call.resource.as_str()) == ("list", "persistentvolumeclaims") {
        world.clusters.iter_mut().for_each(advance_expansion);
    }

    let ("persistentvolumeclaims", Some(name)) =
        (api_call.resource.as_str(), api_call.name.as_deref())
    else {
        return None;
    };
    if (api_call.verb, name) == ("get", "backups") {
        return Some(FakeResponse::Json(super::backups::backups_claim(
            api_call.namespace.as_deref().unwrap_or_default(),
        )));
    }

    let (set, ordinal) = name.strip_prefix("data-")?.rsplit_once('-')?;
    let ordinal: u32 = ordinal.parse().ok()?;
    let cluster = world
        .clusters
        .iter_mut()
        .find(|cluster| cluster.name == set)?;

    match api_call.verb {
        "patch" => {
            let operations: Value = serde_json::from_slice(&request.body).unwrap();
            Some(patch_claim(
                cluster,
                name,
                ordinal,
                &operations,
                request.query_param("dryRun").is_some(),
            ))
        }
        _ => None,
    }
}

/// Advances the storage driver and the kubelet by one step of volume expansion.
fn advance_expansion(
    SimCluster {
        volumes, members, ..
    }: &mut SimCluster,
) {
    volumes
        .pending_resizes
        .retain(|ordinal| matches!(members[ordinal].pod, PodState::Absent));
    for (ordinal, (requested, capacity)) in &mut volumes.sizes {
        if requested > capacity
            && ![volumes.stuck_expansion, volumes.infeasible_expansion].contains(&Some(*ordinal))
        {
            *capacity = *requested;
            volumes.pending_resizes.insert(*ordinal);
        }
    }
}

fn patch_claim(
    cluster: &mut SimCluster,
    name: &str,
    ordinal: u32,
    operations: &Value,
    dry_run: bool,
) -> FakeResponse {
    let claims = cluster.claims();
    let Some(before) = claims
        .iter()
        .find(|claim| claim["metadata"]["name"] == name)
    else {
        return FakeResponse::error(404, format!("persistentvolumeclaims \"{name}\" not found"));
    };

    let mut test_count = 0;
    for operation in operations.as_array().unwrap() {
        let path = operation["path"].as_str().unwrap();
        match operation["op"].as_str().unwrap() {
            "test" if before.pointer(path) != Some(&operation["value"]) => {
                return FakeResponse::error(
                    422,
                    "the server rejected our request due to an error in our request",
                );
            }
            "test" => test_count += 1,
            "replace" => {
                assert_eq!(
                    (path, test_count),
                    ("/spec/resources/requests/storage", 2),
                    "a size is changed only as it was seen"
                );
                if !cluster.volumes.allows_expansion {
                    let message = "only dynamically provisioned pvc can be resized and the storageclass that provisions the pvc must support resize";
                    return FakeResponse::error(
                        403,
                        format!("persistentvolumeclaims \"{name}\" is forbidden: {message}"),
                    );
                }
                let size: u64 = operation["value"]
                    .as_str()
                    .unwrap()
                    .strip_suffix("Gi")
                    .unwrap()
                    .parse()
                    .unwrap();
                let capacity = cluster.volumes.size_gi(ordinal).1;
                if !dry_run {
                    cluster.volumes.sizes.insert(ordinal, (size, capacity));
                }
            }
            other => panic!("no operation of this world: {other}"),
        }
    }
    FakeResponse::Json(before.clone())
}

/// Deletes a PVC: at once if its pod is gone, otherwise when the pod is.
pub(super) fn delete_claim(cluster: &mut SimCluster, name: &str, ordinal: u32) {
    cluster.volumes.deleted_claims.push(name.to_owned());
    let Some(member) = cluster.members.get_mut(&ordinal) else {
        return;
    };
    if member.pod == PodState::Absent {
        member.has_claim = false;
    } else {
        member.is_claim_deleted = true;
    }
}
