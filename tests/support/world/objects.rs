//! The objects of the model world, as the API server writes them.

use serde_json::{Value, json};

use super::{ClusterEngine, NodeState, PodState, SimCluster};

pub(super) const CREATION_TIME: &str = "2026-01-02T03:04:05Z";

impl SimCluster {
    pub fn stateful_set(&self) -> Value {
        let mut container = json!({
            "name": "mariadb", "image": self.image, "args": self.args,
            "ports": [{ "containerPort": 3306 }],
            "volumeMounts": [{ "name": "data", "mountPath": "/var/lib/mysql" }],
        });
        if matches!(self.engine, ClusterEngine::Galera(_)) {
            container["ports"] = json!([{ "containerPort": 3306 }, { "containerPort": 4567 }]);
        }

        let ordinals = json!({ "start": self.controller.first_ordinal });
        let mut set = json!({
            "apiVersion": "apps/v1", "kind": "StatefulSet",
            "metadata": {
                "name": self.name, "namespace": self.namespace, "uid": self.set_uid(), "resourceVersion": "100",
                "generation": self.generation(), "creationTimestamp": CREATION_TIME, "labels": self.controller.labels.as_object().cloned().unwrap_or_default(),
                "ownerReferences": self.operator.iter().map(|operator| operator.owner_reference(&self.name)).collect::<Vec<_>>(),
            },
            "spec": {
                "replicas": self.replicas, "serviceName": self.name, "ordinals": ordinals,
                "podManagementPolicy": if self.controller.is_ordered { "OrderedReady" } else { "Parallel" },
                "persistentVolumeClaimRetentionPolicy": {
                    "whenScaled": if self.controller.deletes_claims { "Delete" } else { "Retain" }, "whenDeleted": "Retain",
                },
                "selector": { "matchLabels": { "app": self.name } },
                "updateStrategy": self.update_strategy(),
                "template": { "metadata": { "labels": { "app": self.name } }, "spec": { "containers": [container] } },
                "volumeClaimTemplates": [{
                    "metadata": { "name": "data" }, "spec": { "resources": { "requests": { "storage": "1Gi" } } },
                }],
            },
            "status": {
                "observedGeneration": self.observed_generation(), "replicas": self.replicas,
                "currentRevision": self.current_revision(), "updateRevision": self.update_revision(),
            },
        });

        if self.has_password_secret {
            let secret = json!({"secretKeyRef": {"name": "db-root", "key": "password"}});
            set["spec"]["template"]["spec"]["containers"][0]["env"] =
                json!([{"name": "MARIADB_ROOT_PASSWORD", "valueFrom": secret}]);
        }
        self.apply_habits_to_set(&mut set["spec"]);
        set
    }

    fn set_uid(&self) -> String {
        format!("uid-{}-{}", self.namespace, self.name)
    }

    pub fn pods(&self) -> Vec<Value> {
        let member_objects = self
            .members
            .keys()
            .filter_map(|ordinal| self.pod_object(*ordinal))
            .chain(self.bootstrap_pod());
        member_objects
            .chain(self.volumes.guest_pod_objects(&self.namespace))
            .collect()
    }

    pub(super) fn pod_object(&self, ordinal: u32) -> Option<Value> {
        let member = &self.members[&ordinal];
        let (phase, state, ready, is_scheduled) = match &member.pod {
            PodState::Absent => return None,
            PodState::Pending(_) => ("Pending", Value::Null, false, false),
            _ if self.is_parked(ordinal) => (
                "Succeeded",
                json!({ "terminated": { "exitCode": 0, "reason": "Completed" } }),
                false,
                true,
            ),
            PodState::Waiting { reason, message } => (
                "Running",
                json!({ "waiting": { "reason": reason, "message": message } }),
                false,
                true,
            ),
            PodState::Running { .. } if self.is_killed(ordinal) => (
                "Running",
                json!({ "terminated": { "exitCode": 137, "reason": "Error" } }),
                false,
                true,
            ),
            PodState::Running { ready } => (
                "Running",
                json!({ "running": { "startedAt": CREATION_TIME } }),
                *ready,
                true,
            ),
        };

        let name = self.pod_name(ordinal);
        let image = self.image_of(ordinal);
        let uid = object_uid(&name, member.pod_recreations);
        let mut conditions =
            vec![json!({ "type": "Ready", "status": if ready { "True" } else { "False" } })];
        if let PodState::Pending(message) = &member.pod {
            conditions.push(json!({ "type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": message }));
        }

        let last_state = match &member.pod {
            // As the kubelet reports a container that waits for its next start.
            PodState::Waiting {
                reason: "CrashLoopBackOff",
                ..
            } => json!({ "terminated": { "exitCode": 1, "reason": "Error" } }),
            _ => json!({}),
        };
        let statuses = if is_scheduled {
            json!([{ "name": "mariadb", "image": image, "imageID": format!("{image}@sha256:1"), "ready": ready,
                "restartCount": member.restarts, "state": state, "lastState": last_state }])
        } else {
            json!([])
        };

        let mut object = json!({
            "apiVersion": "v1", "kind": "Pod",
            "metadata": {
                "name": name, "namespace": self.namespace, "uid": uid,
                "creationTimestamp": self.pod_creation_time(ordinal), "resourceVersion": "1",
                "finalizers": if self.seeding.parked_pods.contains(&ordinal) { vec!["kubectl-mariadb/parked"] } else { Vec::new() },
                "deletionTimestamp": self.is_terminating(ordinal).then_some("2026-01-02T04:00:00Z"),
                "deletionGracePeriodSeconds": self.is_terminating(ordinal).then_some(30),
                "labels": {
                    "app": self.name, "controller-revision-hash": self.revision_of(ordinal), "statefulset.kubernetes.io/pod-name": name,
                },
                "ownerReferences": [{ "kind": "StatefulSet", "name": self.name, "uid": self.set_uid(), "controller": true }],
            },
            "spec": {
                "nodeName": is_scheduled.then(|| member.node.clone()), "terminationGracePeriodSeconds": 30,
                "containers": [{ "name": "mariadb", "image": image, "volumeMounts": [{ "name": "data", "mountPath": "/var/lib/mysql" }] }],
                "volumes": [{ "name": "data", "persistentVolumeClaim": { "claimName": self.claim_name(ordinal) } }],
            },
            "status": {
                "phase": phase, "podIP": is_scheduled.then(|| self.pod_ip(ordinal)), "conditions": conditions, "containerStatuses": statuses,
            },
        });

        if let Some(role) = &member.role {
            object["metadata"]["labels"]["role"] = json!(role);
        }
        if self.seeding.failed_primaries.contains(&ordinal) {
            object["metadata"]["labels"][super::seeding::FAILED_PRIMARY_LABEL] = json!("true");
        }
        self.apply_habits_to_pod(ordinal, &mut object);
        self.apply_workload_to_pod(&mut object);
        Some(object)
    }

    /// Whether the pod's server has stopped while a finalizer keeps its object.
    fn is_parked(&self, ordinal: u32) -> bool {
        self.seeding.parked_pods.contains(&ordinal)
            && self.is_terminating(ordinal)
            && !self.engine.is_running(ordinal)
    }

    pub(super) fn claim_name(&self, ordinal: u32) -> String {
        format!("data-{}-{ordinal}", self.name)
    }

    pub fn claims(&self) -> Vec<Value> {
        if let Some(shared) = self.shared_claims() {
            return shared;
        }
        let claim = |(ordinal, member): (&u32, &super::SimMember)| {
            let name = self.claim_name(*ordinal);
            let deletion = member.is_claim_deleted.then_some("2026-01-03T00:00:00Z");
            let annotations = member.claim_node.map(|node| {
                json!({ "volume.kubernetes.io/selected-node": node, "volume.kubernetes.io/storage-provisioner": "local.example" })
            });
            let mut claim = json!({
                "metadata": {
                    "name": name, "namespace": self.namespace, "uid": object_uid(&name, member.claim_recreations), "creationTimestamp": CREATION_TIME,
                    "deletionTimestamp": deletion, "annotations": annotations.unwrap_or_else(|| json!({})),
                },
                "spec": { "storageClassName": "standard", "volumeName": format!("pv-{name}") },
                "status": { "phase": "Bound" },
            });

            for (key, value) in self
                .seeding
                .claim_annotations
                .get(ordinal)
                .and_then(Value::as_object)
                .into_iter()
                .flatten()
            {
                claim["metadata"]["annotations"][key] = value.clone();
            }
            self.volumes.fill_claim(*ordinal, &mut claim);
            claim
        };

        let member_objects = self
            .members
            .iter()
            .filter(|(_, member)| member.has_claim)
            .map(claim);
        member_objects
            .chain(self.volumes.other_claims.iter().cloned())
            .collect()
    }

    /// The PersistentVolumes of the members: local ones, or network storage if the controller says
    /// so.
    pub fn persistent_volumes(&self) -> Vec<Value> {
        let mut spec = if self.controller.has_network_volumes {
            json!({ "csi": {} })
        } else {
            json!({ "local": { "path": "/disk" } })
        };
        spec["persistentVolumeReclaimPolicy"] = json!(self.volumes.reclaim_policy);
        let volume = |ordinal: &u32| json!({ "metadata": { "name": format!("pv-{}", self.claim_name(*ordinal)) }, "spec": spec });
        self.members.keys().map(volume).collect()
    }

    pub fn disruption_budgets(&self) -> Vec<Value> {
        vec![json!({
            "metadata": { "name": self.name, "namespace": self.namespace, "generation": 1 },
            "spec": { "maxUnavailable": 1, "selector": { "matchLabels": { "app": self.name } } },
            "status": { "disruptionsAllowed": self.disruptions_allowed, "observedGeneration": 1 },
        })]
    }

    /// The pod that the Service for clients selects. `None`: all of them.
    fn client_service_pod(&self) -> Option<String> {
        self.client_service_target
            .map(|ordinal| self.pod_name(ordinal))
    }

    fn client_service_name(&self) -> String {
        let is_operated = self
            .operator
            .as_ref()
            .is_some_and(|operator| operator.is_active);
        format!(
            "{}-{}",
            self.name,
            if is_operated { "primary" } else { "sql" }
        )
    }

    /// Applies JSON-patch operations that change which pod the client Service selects. Returns
    /// `None` if a test fails.
    pub(super) fn patch_service(
        &mut self,
        name: &str,
        operations: &Value,
        dry_run: bool,
    ) -> Option<Value> {
        const POD_SELECTOR_PATH: &str = "/spec/selector/statefulset.kubernetes.io~1pod-name";
        let service = |cluster: &Self| {
            cluster
                .services()
                .into_iter()
                .find(|service| service["metadata"]["name"] == name)
        };

        let before = (service(self)?, self.client_service_target);
        let mut has_tested_selector = false;
        for operation in operations.as_array().unwrap() {
            let path = operation["path"].as_str().unwrap();
            let value = &operation["value"];
            match (operation["op"].as_str().unwrap(), path) {
                ("test", path) if before.0.pointer(path) != Some(value) => return None,
                ("test", path) => has_tested_selector |= path == POD_SELECTOR_PATH,
                ("replace", POD_SELECTOR_PATH) => {
                    let selected = self
                        .members
                        .keys()
                        .copied()
                        .find(|ordinal| *value == self.pod_name(*ordinal));
                    self.client_service_target = Some(selected.expect("a pod of this set"));
                }
                other => panic!("no operation of this world: {other:?}"),
            }
        }

        assert!(
            has_tested_selector,
            "a change must test what it was made for: {operations}"
        );
        let after = service(self);
        if dry_run {
            self.client_service_target = before.1;
        }
        after
    }

    /// The headless Service of the set, and one for clients.
    pub fn services(&self) -> Vec<Value> {
        let service = |name: String, headless: bool| {
            let mut selector = json!({ "app": self.name });
            if let Some(pod) = self.client_service_pod().filter(|_| !headless) {
                selector["statefulset.kubernetes.io/pod-name"] = json!(pod);
            }
            json!({
                "metadata": { "name": name, "namespace": self.namespace, "uid": format!("uid-{name}"), "creationTimestamp": CREATION_TIME },
                "spec": {
                    "clusterIP": if headless { "None" } else { "10.96.0.10" }, "selector": selector,
                    "publishNotReadyAddresses": headless,
                },
            })
        };
        vec![
            service(self.name.clone(), true),
            service(self.client_service_name(), false),
        ]
    }

    pub fn endpoint_slices(&self) -> Vec<Value> {
        let endpoints: Vec<Value> = self
            .members
            .iter()
            .filter(|(_, member)| !matches!(member.pod, PodState::Absent | PodState::Pending(_)))
            .filter(|(ordinal, _)| self.client_service_pod().is_none_or(|pod| pod == self.pod_name(**ordinal)))
            .map(|(ordinal, member)| {
                json!({
                    "addresses": [self.pod_ip(*ordinal)], "conditions": { "ready": member.pod == PodState::Running { ready: true } },
                    "targetRef": { "kind": "Pod", "name": self.pod_name(*ordinal), "namespace": self.namespace },
                })
            })
            .collect();
        let service = self.client_service_name();
        vec![json!({
            "metadata": {
                "name": format!("{service}-abc"), "namespace": self.namespace, "uid": format!("uid-{service}-abc"),
                "labels": { "kubernetes.io/service-name": service },
            },
            "addressType": "IPv4", "endpoints": endpoints,
        })]
    }

    pub fn events(&self) -> Vec<Value> {
        let event = |(object, reason, message): &(String, &str, &str)| {
            let (kind, name) = object.split_once('/').expect("KIND/NAME");
            json!({
                "metadata": { "name": format!("{name}.1"), "namespace": self.namespace }, "type": "Warning", "reason": reason,
                "message": message, "count": 1, "lastTimestamp": CREATION_TIME, "involvedObject": { "kind": kind, "name": name },
            })
        };
        self.warning_events.iter().map(event).collect()
    }
}

fn object_uid(name: &str, recreations: u32) -> String {
    if recreations == 0 {
        format!("uid-{name}")
    } else {
        format!("uid-{name}-{recreations}")
    }
}

impl NodeState {
    pub fn to_object(self, name: &str) -> Value {
        let (status, reason) = match self {
            Self::Ready | Self::OutOfService { is_back: true } => ("True", "KubeletReady"),
            Self::NotReady => ("False", "KubeletNotReady"),
            Self::Unresponsive | Self::OutOfService { .. } => ("Unknown", "NodeStatusUnknown"),
        };
        let taint = matches!(self, Self::OutOfService { .. }).then(|| {
            json!({ "key": "node.kubernetes.io/out-of-service", "value": "nodeshutdown", "effect": "NoExecute" })
        });
        json!({
            "metadata": {
                "name": name, "uid": format!("uid-{name}"), "creationTimestamp": CREATION_TIME,
                "labels": { "topology.kubernetes.io/zone": format!("zone-{name}") },
            },
            "spec": { "taints": Vec::from_iter(taint) },
            "status": { "conditions": [{ "type": "Ready", "status": status, "reason": reason, "message": "as the test says",
                "lastTransitionTime": CREATION_TIME }] },
        })
    }
}

/// The Deployment of a mariadb-operator, as its chart makes it.
pub fn operator_deployment(image: &str) -> Value {
    json!({
        "metadata": {
            "namespace": "ops", "name": "mariadb-operator", "labels": { "app.kubernetes.io/name": "mariadb-operator" },
        },
        "spec": { "template": { "spec": { "containers": [{ "name": "controller", "image": image }] } } },
    })
}
