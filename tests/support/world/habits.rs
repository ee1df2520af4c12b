//! StatefulSets as people really write them, and how the kubelets run their pods. The manifests are
//! those of the tests on real clusters.

use std::collections::BTreeMap;

use bed::testing::shape::mix::{
    DataLocation, SHARED_CLAIM_NAME, StartCommand, UpdateStrategyStyle,
};
use bed::testing::shape::{
    ClusterKind, ClusterPasswords, ClusterShape, HabitMix, ManifestSource, MariadbSeries,
};
use serde_json::{Value, json};

use super::SimCluster;

/// The habits of a StatefulSet's author, and the spec that results from them.
pub struct AuthorHabits {
    pub mix: HabitMix,
    pub kind: ClusterKind,
    /// The `spec` of the StatefulSet as it was applied.
    applied_spec: Value,
    pub datadir: &'static str,
}

impl SimCluster {
    /// A cluster with the combination of habits that has this number, and with an active
    /// controller.
    pub fn with_habits(number: u64) -> Self {
        let shape = ClusterShape::mix(number, MariadbSeries::V11_8);
        let ManifestSource::Mix(mix) = shape.source else {
            unreachable!("it was made of one")
        };
        let secret = || "secret".to_owned();
        let objects = shape.objects(&ClusterPasswords {
            root: secret(),
            writer: secret(),
            replication: secret(),
        });
        let set = objects
            .into_iter()
            .find(|object| object["kind"] == "StatefulSet")
            .expect("a set");

        let cluster = match shape.kind {
            ClusterKind::Galera => Self::galera("shop", "db", shape.members),
            _ => Self::replication("shop", "db", shape.members),
        };
        let mut cluster = cluster.with_controller(true);

        cluster.rollout.is_strategy_type_only = mix.strategy == UpdateStrategyStyle::TypeOnly;
        if mix.program == StartCommand::IgnoresSignals {
            cluster.rollout.slow_shutdowns = (0..10).collect();
        }
        for member in cluster.members.values_mut() {
            member.has_claim = !mix.loses_data();
        }
        cluster.controller.allows_claim_deletion = mix.loses_data();

        let kind = shape.kind;
        let datadir = shape.layout().datadir;
        cluster.habits = Some(AuthorHabits {
            mix,
            kind,
            applied_spec: set["spec"].clone(),
            datadir,
        });
        cluster
    }

    pub(super) fn datadir(&self) -> &'static str {
        self.habits
            .as_ref()
            .map_or("/var/lib/mysql", |habits| habits.datadir)
    }

    /// Replaces the pod template and the claim templates in `spec` with those of the habits.
    pub(super) fn apply_habits_to_set(&self, spec: &mut Value) {
        let Some(AuthorHabits { applied_spec, .. }) = &self.habits else {
            return;
        };
        spec["template"]["spec"] = applied_spec["template"]["spec"].clone();
        *server_image(spec) = json!(self.image);
        let fields = spec.as_object_mut().unwrap();
        if applied_spec["volumeClaimTemplates"].is_null() {
            fields.remove("volumeClaimTemplates");
        }
        if !self.controller.has_ordinals_field {
            fields.remove("ordinals");
        }
    }

    /// Gives a pod the `spec` of the habits, and the statuses of its other containers.
    pub(super) fn apply_habits_to_pod(&self, ordinal: u32, pod: &mut Value) {
        let Some(AuthorHabits { applied_spec, .. }) = &self.habits else {
            return;
        };
        let template = &applied_spec["template"]["spec"];
        let mut spec = template.clone();
        spec["nodeName"] = pod["spec"]["nodeName"].clone();
        *server_image_in_pod(&mut spec) = json!(self.image_of(ordinal));

        for claim in applied_spec["volumeClaimTemplates"]
            .as_array()
            .into_iter()
            .flatten()
        {
            let name = &claim["metadata"]["name"];
            let claim = json!({ "name": name, "persistentVolumeClaim": { "claimName": format!("data-{}", self.pod_name(ordinal)) } });
            spec["volumes"].as_array_mut().unwrap().push(claim);
        }

        pod["spec"] = spec;
        if pod["status"]["containerStatuses"]
            .as_array()
            .is_none_or(Vec::is_empty)
        {
            return;
        }

        let running_status = |container: &Value| {
            json!({ "name": container["name"], "image": container["image"], "imageID": "i@sha256:2", "ready": true,
                "restartCount": 0, "state": { "running": {} }, "lastState": {} })
        };
        let other_statuses = |list: &str| {
            let all = template[list].as_array().into_iter().flatten();
            all.filter(|container| container["name"] != "mariadb")
                .map(running_status)
                .collect::<Vec<_>>()
        };
        pod["status"]["containerStatuses"]
            .as_array_mut()
            .unwrap()
            .extend(other_statuses("containers"));

        let mut init = other_statuses("initContainers");
        for (status, container) in init
            .iter_mut()
            .zip(template["initContainers"].as_array().into_iter().flatten())
        {
            if container["restartPolicy"] != "Always" {
                status["state"] = json!({ "terminated": { "exitCode": 0, "reason": "Completed" } });
            }
        }
        pod["status"]["initContainerStatuses"] = json!(init);
    }

    /// The PVCs of a StatefulSet whose pods do not have one each; `None` if they do.
    pub(super) fn shared_claims(&self) -> Option<Vec<Value>> {
        match self.habits.as_ref()?.mix.data {
            DataLocation::Claim | DataLocation::SubPath | DataLocation::BelowMount => None,
            DataLocation::EmptyDir | DataLocation::HostPath => Some(Vec::new()),
            DataLocation::SharedClaim => Some(vec![json!({
                "metadata": { "name": SHARED_CLAIM_NAME, "namespace": self.namespace, "uid": "uid-shared", "creationTimestamp": super::objects::CREATION_TIME },
                "spec": { "storageClassName": "standard", "volumeName": format!("pv-{SHARED_CLAIM_NAME}") },
                "status": { "phase": "Bound" },
            })]),
        }
    }

    /// Whether no cluster can be bootstrapped in this pod: the container runtime cannot start it,
    /// or its server does not read the option for it.
    pub(super) fn fails_to_bootstrap(&self, pod: &Value) -> bool {
        let ignores_option =
            |habits: &AuthorHabits| habits.mix.program == StartCommand::DefaultsFile;
        pod_start_failure(&pod["spec"]).is_some()
            || self.habits.as_ref().is_some_and(ignores_option)
    }
}

/// The image of the server in the `spec` of a set.
pub(super) fn server_image(spec: &mut Value) -> &mut Value {
    server_image_in_pod(&mut spec["template"]["spec"])
}

fn server_image_in_pod(pod: &mut Value) -> &mut Value {
    let containers = pod["containers"]
        .as_array_mut()
        .expect("a pod has containers");
    &mut containers
        .iter_mut()
        .find(|container| container["name"] == "mariadb")
        .expect("the server's is among them")["image"]
}

/// Why a kubelet cannot start a pod: the reason and message of the waiting container. `None` if it
/// can.
pub(super) fn pod_start_failure(pod: &Value) -> Option<(&'static str, String)> {
    let list = |value: &Value| value.as_array().cloned().unwrap_or_default();
    let volumes: BTreeMap<String, Value> = list(&pod["volumes"])
        .into_iter()
        .map(|volume| (volume["name"].as_str().unwrap().to_owned(), volume))
        .collect();

    for container in [list(&pod["initContainers"]), list(&pod["containers"])].concat() {
        let variable_names: Vec<Value> = list(&container["env"])
            .into_iter()
            .map(|variable| variable["name"].clone())
            .collect();
        let mounts = list(&container["volumeMounts"]);
        for mount in &mounts {
            let expression = mount["subPathExpr"].as_str().unwrap_or_default();
            let mut referenced = expression
                .split("$(")
                .skip(1)
                .filter_map(|rest| rest.split(')').next());
            if let Some(missing) = referenced.find(|name| !variable_names.contains(&json!(name))) {
                return Some((
                    "CreateContainerConfigError",
                    format!("failed to expand subPath: {missing} is not defined"),
                ));
            }

            let path = mount["mountPath"].as_str().unwrap().trim_end_matches('/');
            let is_parent_mount = |other: &&Value| {
                let folder = other["mountPath"].as_str().unwrap().trim_end_matches('/');
                path.strip_prefix(folder)
                    .is_some_and(|rest| rest.starts_with('/'))
            };
            // The runtime must create the mount point, which fails inside a read-only volume of
            // files from the API server.
            let is_read_only = |other: &&Value| {
                let volume = volumes
                    .get(other["name"].as_str().unwrap())
                    .expect("a mount has a volume");
                ["configMap", "secret", "projected", "downwardAPI"]
                    .iter()
                    .any(|kind| !volume[*kind].is_null())
            };
            let nearest = mounts
                .iter()
                .filter(is_parent_mount)
                .max_by_key(|other| other["mountPath"].as_str().unwrap().len());
            if let Some(folder) = nearest.filter(is_read_only) {
                return Some((
                    "RunContainerError",
                    format!(
                        "mkdir {path}: read-only file system, in {}",
                        folder["mountPath"]
                    ),
                ));
            }
        }
    }
    None
}
