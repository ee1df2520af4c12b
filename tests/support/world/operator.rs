//! Objects of mariadb-operator, with the fields that 25.10.4 writes.

use serde_json::{Value, json};

use super::controller::apply_json_patch;
use super::scaling::ScaleOutPhase;
use super::{ClusterEngine, PodState, SimCluster};

const TRANSITION_TIME: &str = "2026-01-02T03:05:00Z";
const MARIADB_UID: &str = "uid-mariadb";

/// The `MariaDB` object of a cluster and the state of its operator; a test writes into it what it
/// needs.
pub struct SimOperator {
    /// The API group, such as `k8s.mariadb.com`.
    pub group: &'static str,
    /// The `spec` of the `MariaDB` object.
    pub spec: Value,
    pub status: Value,
    /// Whole `Backup` objects.
    pub backups: Vec<Value>,
    pub physical_backups: Vec<Value>,
    pub jobs: Vec<Value>,
    /// The StatefulSet has not been created.
    pub is_set_missing: bool,
    /// Whether the operator reconciles. Otherwise the object stays as a test has written it.
    pub is_active: bool,
    /// The ordinal that the operator bootstraps if none is forced.
    pub bootstrap_choice: u32,
    /// The ordinals that the operator has bootstrapped so far.
    pub bootstrapped: Vec<u32>,
    /// The operator's progress in adding a replica.
    pub scale_out_phase: ScaleOutPhase,
    /// The backup that the operator takes for a new replica fails.
    pub backup_fails: bool,
    /// Each reconcile makes the primary writable, and the replicas read-only.
    pub resets_read_only: bool,
    /// How many switchovers the operator itself has begun in a replication cluster.
    pub own_switchover_count: u32,
    generation: u64,
}

impl SimOperator {
    /// An operator that reports `cluster` as Ready, with ordinal 0 as the primary.
    pub(super) fn healthy(cluster: &SimCluster) -> Self {
        let image = "ghcr.io/mariadb-operator/mariadb-operator:26.10.1";
        let mode = json!({ "enabled": true, "primary": { "podIndex": 0, "autoFailover": true }, "agent": { "image": image } });
        let mut spec = json!({
            "image": cluster.image, "replicas": cluster.replicas, "suspend": false,
            "updateStrategy": { "type": "ReplicasFirstPrimaryLast" },
        });
        let mut status = json!({
            "conditions": [condition_object("Ready", "True", "StatefulSetReady", "Running"), condition_object("Updated", "True", "Updated", "Updated")],
            "currentPrimary": cluster.pod_name(0), "currentPrimaryPodIndex": 0, "replicas": cluster.replicas,
        });

        match &cluster.engine {
            ClusterEngine::Galera(_) => {
                spec["galera"] = mode;
                spec["galera"]["recovery"] = json!({ "enabled": true, "minClusterSize": 1 });
                let ready = condition_object("GaleraReady", "True", "GaleraReady", "Galera ready");
                status["conditions"].as_array_mut().unwrap().push(ready);
            }
            ClusterEngine::Gtid(_) if cluster.replicas > 1 => {
                spec["replication"] = mode;
                let role = |ordinal| if ordinal == 0 { "Primary" } else { "Replica" };
                status["replication"]["roles"] = cluster
                    .members
                    .keys()
                    .map(|ordinal| (cluster.pod_name(*ordinal), json!(role(*ordinal))))
                    .collect();
            }
            ClusterEngine::Gtid(_) => {}
        }

        Self {
            group: "k8s.mariadb.com",
            spec,
            status,
            backups: Vec::new(),
            physical_backups: Vec::new(),
            jobs: Vec::new(),
            is_set_missing: false,
            is_active: false,
            bootstrap_choice: 0,
            bootstrapped: Vec::new(),
            scale_out_phase: ScaleOutPhase::Idle,
            backup_fails: false,
            resets_read_only: false,
            own_switchover_count: 0,
            generation: 1,
        }
    }

    /// Replaces a condition, or adds it.
    pub fn set_condition(&mut self, name: &str, status: &str, reason: &str, message: &str) {
        let conditions = self.status["conditions"].as_array_mut().unwrap();
        conditions.retain(|condition| condition["type"] != name);
        conditions.push(condition_object(name, status, reason, message));
    }

    fn is_suspended(&self) -> bool {
        self.spec["suspend"] == true
    }

    pub(super) fn is_condition_false(&self, name: &str) -> bool {
        let mut conditions = self.status["conditions"].as_array().unwrap().iter();
        conditions.any(|condition| condition["type"] == name && condition["status"] == "False")
    }

    fn report_galera_not_ready(&mut self) {
        self.status["galeraRecovery"] = Value::Null;
        self.set_condition("GaleraReady", "False", "GaleraNotReady", "Galera not ready");
    }

    /// Applies JSON-patch operations to the spec; `None`: they cannot be applied.
    fn patch_spec(&mut self, operations: &Value) -> Option<()> {
        let mut object = json!({ "metadata": { "uid": MARIADB_UID, "generation": self.generation }, "spec": self.spec });
        apply_json_patch(&mut object, operations)?;
        self.spec = object["spec"].take();
        self.generation += 1;
        Some(())
    }

    /// The owner reference on the objects that the operator creates.
    pub(super) fn owner_reference(&self, name: &str) -> Value {
        json!({ "apiVersion": format!("{}/v1alpha1", self.group), "kind": "MariaDB", "name": name, "uid": MARIADB_UID, "controller": true })
    }
}

fn condition_object(name: &str, status: &str, reason: &str, message: &str) -> Value {
    json!({ "type": name, "status": status, "reason": reason, "message": message, "lastTransitionTime": TRANSITION_TIME })
}

impl SimCluster {
    /// Puts the cluster under a mariadb-operator that reconciles.
    pub fn with_active_operator(self) -> Self {
        let mut cluster = self.with_passive_operator();
        cluster.operator().is_active = true;
        cluster.rollout.is_on_delete = true;
        cluster
    }

    /// Changes the `MariaDB` spec as another client would.
    pub fn edit_operator_spec(&mut self, change: impl FnOnce(&mut Value)) {
        let operator = self.operator();
        change(&mut operator.spec);
        operator.generation += 1;
    }

    /// Applies JSON-patch operations to the `MariaDB` object and returns it, or `None` if a test of
    /// the patch fails.
    pub(super) fn patch_operator(&mut self, operations: &Value, dry_run: bool) -> Option<Value> {
        let operator = self.operator();
        let before = (operator.spec.clone(), operator.generation);
        operator.patch_spec(operations)?;
        let object = self.operator_objects("mariadbs").remove(0);
        if dry_run {
            let operator = self.operator();
            (operator.spec, operator.generation) = before;
        }
        Some(object)
    }

    /// One step of the operator: the number of pods, then a recovery where no server is Primary.
    pub(super) fn tick_operator(&mut self) {
        if !self
            .operator
            .as_ref()
            .is_some_and(|operator| operator.is_active)
        {
            return;
        }
        if matches!(self.engine, ClusterEngine::Gtid(_)) {
            self.tick_replicas();
            return;
        }

        let has_no_primary = self.as_galera().primary_components().is_empty();
        let operator = self.operator();
        if operator.is_suspended() {
            operator.set_condition("Ready", "False", "Suspended", "Suspended");
            // Another part of the operator watches the health of Galera, and ignores the
            // suspension.
            if has_no_primary {
                operator.report_galera_not_ready();
            }
            return;
        }

        let spec = operator.spec.clone();
        if self.apply_operator_spec(&spec) {
            return;
        }

        let operator = self.operator();
        let replicas = u32::try_from(operator.spec["replicas"].as_u64().unwrap()).unwrap();
        let force = operator.spec["galera"]["recovery"]["forceClusterBootstrapInPod"].as_str();
        let force = force.map(|pod| pod.rsplit('-').next().unwrap().parse().unwrap());
        let chosen = force.unwrap_or(operator.bootstrap_choice);
        let is_recovery_enabled = operator.spec["galera"]["recovery"]["enabled"] == true;
        let is_galera_not_ready = operator.is_condition_false("GaleraReady");
        let ordinals = 0..replicas;
        if self.replicas != replicas {
            self.scale_from_outside(replicas);
            return;
        }

        let serving = ordinals
            .clone()
            .filter(|ordinal| self.as_galera().is_serving(*ordinal))
            .count();
        let are_all_running = ordinals
            .clone()
            .all(|ordinal| matches!(self.members[&ordinal].pod, PodState::Running { .. }));
        let are_all_serving = serving == replicas as usize;
        let pod = self.pod_name(chosen);
        let operator = self.operator();

        if has_no_primary && is_recovery_enabled && !is_galera_not_ready {
            operator.report_galera_not_ready();
            operator.set_condition("Ready", "False", "GaleraNotReady", "Galera not ready");
        } else if is_galera_not_ready
            && !has_no_primary
            && force.is_none()
            && operator.status["galeraRecovery"]["bootstrap"].is_null()
        {
            // The operator scales to 0 to read the positions, even if the cluster is healthy.
            self.scale_from_outside(0);
        } else if has_no_primary && is_recovery_enabled && are_all_running {
            operator.bootstrapped.push(chosen);
            operator.status["galeraRecovery"] =
                json!({ "bootstrap": { "pod": pod, "time": TRANSITION_TIME } });
            self.as_galera().kill(&[chosen]);
            self.as_galera().mark_safe(chosen);
            self.as_galera().bootstrap(chosen, true);
        } else if let Some(other) = ordinals
            .clone()
            .find(|ordinal| !self.as_galera().is_serving(*ordinal))
            .filter(|_| is_galera_not_ready && !has_no_primary && are_all_running)
        {
            self.as_galera().kill(&[other]);
            self.as_galera().start(other);
        } else if are_all_serving {
            if force.is_some() && is_galera_not_ready {
                self.as_galera().mark_safe(chosen);
            }
            let operator = self.operator();
            operator.set_condition("GaleraReady", "True", "GaleraReady", "Galera ready");
            operator.set_condition("Ready", "True", "StatefulSetReady", "Running");
        }
    }

    pub(super) fn operator_objects(&self, resource: &str) -> Vec<Value> {
        let Some(operator) = &self.operator else {
            return Vec::new();
        };
        match resource {
            "mariadbs" => vec![json!({
                "apiVersion": format!("{}/v1alpha1", operator.group), "kind": "MariaDB",
                "metadata": { "name": self.name, "namespace": self.namespace, "uid": MARIADB_UID, "generation": operator.generation, "creationTimestamp": TRANSITION_TIME },
                "spec": operator.spec, "status": operator.status,
            })],
            "backups" => operator.backups.clone(),
            "physicalbackups" => operator.physical_backups.clone(),
            _ => Vec::new(),
        }
    }
}
