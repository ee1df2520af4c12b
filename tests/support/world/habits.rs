//! Sets as people really write them, and what the kubelets make of their pods: the manifests are those of the tests on real
//! clusters.

use std::collections::BTreeMap;

use bed::testing::shape::mix::{Data, Program, SHARED, Strategy};
use bed::testing::shape::{Kind, Mix, Secrets, Shape, Source, Version};
use serde_json::{Value, json};

use super::Cluster;

/// The set of an author with habits.
pub struct Habits {
    pub mix: Mix,
    pub kind: Kind,
    /// `spec` of the set as it was applied.
    written: Value,
    pub datadir: &'static str,
}

impl Cluster {
    /// A set with one of the combinations of habits, whose controller acts.
    pub fn with_habits(number: u64) -> Self {
        let shape = Shape::mix(number, Version::V11_8);
        let Source::Mix(mix) = shape.source else {
            unreachable!("it was made of one")
        };
        let secret = || "secret".to_owned();
        let objects = shape.objects(&Secrets {
            root: secret(),
            writer: secret(),
            replication: secret(),
        });
        let set = objects
            .into_iter()
            .find(|object| object["kind"] == "StatefulSet")
            .expect("a set");
        let cluster = match shape.kind {
            Kind::Galera => Self::galera("shop", "db", shape.members),
            _ => Self::replication("shop", "db", shape.members),
        };
        let mut cluster = cluster.controlled(true);
        cluster.rolling.bare = mix.strategy == Strategy::Type;
        if mix.program == Program::Deaf {
            cluster.rolling.outstay = (0..10).collect();
        }
        cluster
            .members
            .values_mut()
            .for_each(|member| member.has_claim = !mix.loses_data());
        cluster.controller.prunes = mix.loses_data();
        let (kind, datadir) = (shape.kind, shape.layout().datadir);
        cluster.habits = Some(Habits {
            mix,
            kind,
            written: set["spec"].clone(),
            datadir,
        });
        cluster
    }

    pub(super) fn datadir(&self) -> &'static str {
        self.habits
            .as_ref()
            .map_or("/var/lib/mysql", |habits| habits.datadir)
    }

    /// The pod template and the claim templates in the place of the usual ones.
    pub(super) fn put_on_habits(&self, spec: &mut Value) {
        let Some(Habits { written, .. }) = &self.habits else {
            return;
        };
        spec["template"]["spec"] = written["template"]["spec"].clone();
        *server_image(spec) = json!(self.image);
        let fields = spec.as_object_mut().unwrap();
        if written["volumeClaimTemplates"].is_null() {
            fields.remove("volumeClaimTemplates");
        }
        if !self.controller.writes_ordinals {
            fields.remove("ordinals");
        }
    }

    /// `spec` of a pod, and the states of the containers beside the server's.
    pub(super) fn put_on_containers(&self, ordinal: u32, pod: &mut Value) {
        let Some(Habits { written, .. }) = &self.habits else {
            return;
        };
        let template = &written["template"]["spec"];
        let mut spec = template.clone();
        spec["nodeName"] = pod["spec"]["nodeName"].clone();
        *image_in(&mut spec) = json!(self.image_of(ordinal));
        for claim in written["volumeClaimTemplates"]
            .as_array()
            .into_iter()
            .flatten()
        {
            let name = &claim["metadata"]["name"];
            let claim = json!({ "name": name, "persistentVolumeClaim": { "claimName": format!("data-{}", self.pod(ordinal)) } });
            spec["volumes"].as_array_mut().unwrap().push(claim);
        }
        pod["spec"] = spec;
        if pod["status"]["containerStatuses"]
            .as_array()
            .is_none_or(Vec::is_empty)
        {
            return;
        }
        let running = |container: &Value| {
            json!({ "name": container["name"], "image": container["image"], "imageID": "i@sha256:2", "ready": true,
                "restartCount": 0, "state": { "running": {} }, "lastState": {} })
        };
        let others = |list: &str| {
            let all = template[list].as_array().into_iter().flatten();
            all.filter(|container| container["name"] != "mariadb")
                .map(running)
                .collect::<Vec<_>>()
        };
        pod["status"]["containerStatuses"]
            .as_array_mut()
            .unwrap()
            .extend(others("containers"));
        let mut init = others("initContainers");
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

    /// The claims of a set whose pods do not have one each. `None`: they have.
    pub(super) fn shared_claims(&self) -> Option<Vec<Value>> {
        match self.habits.as_ref()?.mix.data {
            Data::Claim | Data::SubPath | Data::Below => None,
            Data::InPod | Data::OnNode => Some(Vec::new()),
            Data::Shared => Some(vec![json!({
                "metadata": { "name": SHARED, "namespace": self.namespace, "uid": "uid-shared", "creationTimestamp": super::objects::CREATED },
                "spec": { "storageClassName": "standard", "volumeName": format!("pv-{SHARED}") },
                "status": { "phase": "Bound" },
            })]),
        }
    }

    /// Whether no cluster can be bootstrapped in this pod: the container runtime cannot start it, or its server does not read the
    /// option for it.
    pub(super) fn fails_to_bootstrap(&self, pod: &Value) -> bool {
        let deaf = |habits: &Habits| habits.mix.program == Program::OwnDefaults;
        cannot_start(&pod["spec"]).is_some() || self.habits.as_ref().is_some_and(deaf)
    }
}

/// The image of the server in the `spec` of a set.
pub(super) fn server_image(spec: &mut Value) -> &mut Value {
    image_in(&mut spec["template"]["spec"])
}

fn image_in(pod: &mut Value) -> &mut Value {
    let containers = pod["containers"]
        .as_array_mut()
        .expect("a pod has containers");
    &mut containers
        .iter_mut()
        .find(|container| container["name"] == "mariadb")
        .expect("the server's is among them")["image"]
}

/// Why a kubelet cannot start a pod: reason and message of the waiting container.
pub(super) fn cannot_start(pod: &Value) -> Option<(&'static str, String)> {
    let list = |value: &Value| value.as_array().cloned().unwrap_or_default();
    let volumes: BTreeMap<String, Value> = list(&pod["volumes"])
        .into_iter()
        .map(|volume| (volume["name"].as_str().unwrap().to_owned(), volume))
        .collect();
    for container in [list(&pod["initContainers"]), list(&pod["containers"])].concat() {
        let known: Vec<Value> = list(&container["env"])
            .into_iter()
            .map(|variable| variable["name"].clone())
            .collect();
        let mounts = list(&container["volumeMounts"]);
        for mount in &mounts {
            let expression = mount["subPathExpr"].as_str().unwrap_or_default();
            let mut named = expression
                .split("$(")
                .skip(1)
                .filter_map(|rest| rest.split(')').next());
            if let Some(missing) = named.find(|name| !known.contains(&json!(name))) {
                return Some((
                    "CreateContainerConfigError",
                    format!("failed to expand subPath: {missing} is not defined"),
                ));
            }
            let path = mount["mountPath"].as_str().unwrap().trim_end_matches('/');
            let within = |other: &&Value| {
                let folder = other["mountPath"].as_str().unwrap().trim_end_matches('/');
                path.strip_prefix(folder)
                    .is_some_and(|rest| rest.starts_with('/'))
            };
            // The runtime makes the place to mount at, and a volume of files from the API server takes none.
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
                .filter(within)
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
