//! The StatefulSet controller and the kubelets, as far as starting and stopping pods goes: one step
//! per check, so that every state in between is seen.

mod requests;

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::checks::CheckRequest;
use super::{ClusterEngine, PodState, SimCluster, SqlBehavior};

/// The state and settings of the simulated StatefulSet controller and kubelets.
#[derive(Default)]
pub struct SimController {
    /// Whether the controller acts. Otherwise the pods stay as a test has set them.
    pub is_active: bool,
    pub is_ordered: bool,
    pub first_ordinal: u32,
    pub deletes_claims: bool,
    pub generation: u64,
    observed_generation: u64,
    terminating: BTreeSet<u32>,
    /// Terminating Galera pods that last one more tick: even a short grace period is longer than
    /// the next request takes.
    in_short_grace_period: BTreeSet<u32>,
    /// Terminating pods whose short grace period has passed.
    past_short_grace_period: BTreeSet<u32>,
    bootstrap_node: Option<BootstrapNode>,
    /// A bootstrap node's server ends at once.
    pub bootstrap_node_fails: bool,
    /// The first start of this ordinal as a joiner fails: its server keeps running but has left the
    /// group permanently.
    pub stuck_joiner: Option<u32>,
    /// If set, the bootstrap node ends once, after the given number of members have joined it.
    pub bootstrap_node_exit: Option<BootstrapNodeExit>,
    /// No node has room for the pod of this ordinal.
    pub unschedulable_ordinal: Option<u32>,
    /// The test allows the deletion of PVCs.
    pub allows_claim_deletion: bool,
    /// The pod of this ordinal bootstraps its own cluster instead of joining.
    pub stray_bootstrapper: Option<u32>,
    /// The volumes are network storage, which outlives the node that it was created for.
    pub has_network_volumes: bool,
    /// The controller does nothing, as if it were down.
    pub is_down: bool,
    pub labels: Value,
    /// The StatefulSet has `spec.ordinals`, although its author left it out.
    pub has_ordinals_field: bool,
    /// The request that began the current check, until the other one arrives.
    pub(super) pending_check: Option<CheckRequest>,
}

/// When and how the bootstrap node ends: evicted (a graceful shutdown) or killed.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct BootstrapNodeExit {
    pub after_joiners: usize,
    pub is_graceful: bool,
}

struct BootstrapNode {
    ordinal: u32,
    object: Value,
    state: BootstrapNodeState,
}

#[derive(Clone, Copy, PartialEq)]
enum BootstrapNodeState {
    Starting,
    Running,
    Terminating,
    Ended,
}

const CONTAINER_CREATING: PodState = PodState::Waiting {
    reason: "ContainerCreating",
    message: "",
};

impl SimCluster {
    /// Activates the StatefulSet controller, with the pod management policy OrderedReady or
    /// Parallel.
    pub fn with_controller(mut self, is_ordered: bool) -> Self {
        self.controller.is_active = true;
        self.controller.is_ordered = is_ordered;
        (
            self.controller.generation,
            self.controller.observed_generation,
        ) = (1, 1);
        self
    }

    fn is_desired_ordinal(&self, ordinal: u32) -> bool {
        (self.controller.first_ordinal..self.controller.first_ordinal + self.replicas)
            .contains(&ordinal)
    }

    /// Advances the operator, the kubelets and the StatefulSet controller by one step.
    pub fn tick(&mut self) {
        if !self.controller.is_active || self.controller.is_down {
            return;
        }

        self.controller.observed_generation = self.controller.generation;
        self.tick_operator();
        self.tick_bootstrap_node();
        self.tick_kubelets();
        self.tick_controller();

        for (ordinal, member) in &mut self.members {
            if let PodState::Running { ready } = &mut member.pod {
                *ready = match &self.engine {
                    ClusterEngine::Galera(galera) => galera.is_serving(*ordinal),
                    ClusterEngine::Gtid(_) => true,
                };
            }
        }
    }

    fn end_bootstrap_node(&mut self) {
        let Some(bootstrap_node) = self
            .controller
            .bootstrap_node
            .as_ref()
            .filter(|bootstrap_node| bootstrap_node.state == BootstrapNodeState::Running)
        else {
            return;
        };
        let (ordinal, Some(exit)) = (bootstrap_node.ordinal, self.controller.bootstrap_node_exit)
        else {
            return;
        };

        if !self
            .as_galera()
            .primary_components()
            .iter()
            .any(|members| members.contains(&ordinal) && members.len() > exit.after_joiners)
        {
            return;
        }

        if exit.is_graceful {
            self.as_galera().stop(ordinal);
        } else {
            self.as_galera().kill(&[ordinal]);
        }
        self.controller.bootstrap_node_exit = None;
        self.controller.bootstrap_node.as_mut().unwrap().state = BootstrapNodeState::Ended;
    }

    fn tick_bootstrap_node(&mut self) {
        self.end_bootstrap_node();
        let fails = self.controller.bootstrap_node_fails;
        let pod = self
            .controller
            .bootstrap_node
            .as_ref()
            .map(|node| &node.object);
        let is_blocked = pod.is_some_and(|pod| self.init_fails_in(&pod["spec"]));
        let Some(bootstrap_node) = &mut self.controller.bootstrap_node else {
            return;
        };

        let ordinal = bootstrap_node.ordinal;
        match bootstrap_node.state {
            BootstrapNodeState::Starting if is_blocked => {}
            BootstrapNodeState::Starting => {
                bootstrap_node.state = if fails {
                    BootstrapNodeState::Ended
                } else {
                    BootstrapNodeState::Running
                };
                self.as_galera().bootstrap(ordinal, !fails);
            }
            BootstrapNodeState::Terminating => {
                self.controller.bootstrap_node = None;
                if self.engine.is_running(ordinal) {
                    self.as_galera().stop(ordinal);
                }
            }
            BootstrapNodeState::Running | BootstrapNodeState::Ended => {}
        }
    }

    fn tick_kubelets(&mut self) {
        for ordinal in std::mem::take(&mut self.controller.terminating) {
            if self.controller.in_short_grace_period.remove(&ordinal) {
                self.controller.past_short_grace_period.insert(ordinal);
                self.controller.terminating.insert(ordinal);
                continue;
            }
            // While no server runs, the replacement of a crash-looping pod crash-loops, too.
            if self.controller.past_short_grace_period.remove(&ordinal)
                && self.is_desired_ordinal(ordinal)
                && !self
                    .members
                    .keys()
                    .any(|other| self.engine.is_running(*other))
            {
                self.member(ordinal).pod_recreations += 1;
                continue;
            }
            if self.advance_termination(ordinal) {
                self.controller.terminating.insert(ordinal);
                continue;
            }
            // A server that crashed keeps the files of its crash.
            if self.engine.is_running(ordinal) {
                self.engine.stop(ordinal);
            }
            if self.seeding.parked_pods.contains(&ordinal) {
                self.controller.terminating.insert(ordinal);
                continue;
            }

            let member = self.member(ordinal);
            member.pod = PodState::Absent;
            member.pod_recreations += 1;
            member.role = None;
            member.starts_read_only = member.next_starts_read_only.or(member.starts_read_only);
            // Kubernetes keeps a PVC as long as its pod exists.
            if std::mem::take(&mut member.is_claim_deleted) {
                member.has_claim = false;
            }
        }

        let creating: Vec<u32> = self
            .members
            .iter()
            .filter(|(_, member)| member.pod == CONTAINER_CREATING)
            .map(|(ordinal, _)| *ordinal)
            .collect();
        for ordinal in creating {
            assert!(
                !self.engine.is_running(ordinal),
                "two servers on the volume of {}",
                self.pod_name(ordinal)
            );
            if let Some(pod) = self.startup_failure(ordinal) {
                self.member(ordinal).pod = pod;
                continue;
            }

            if self.controller.stray_bootstrapper == Some(ordinal) {
                self.as_galera().partition_network(&[&[], &[ordinal]]);
                self.as_galera().mark_safe(ordinal);
                self.as_galera().bootstrap(ordinal, true);
            } else {
                self.start_server(ordinal);
            }
            if self.controller.stuck_joiner == Some(ordinal) {
                self.controller.stuck_joiner = None;
                self.as_galera().disconnect(ordinal);
            }
            self.member(ordinal).pod = PodState::Running { ready: false };
        }
    }

    fn tick_controller(&mut self) {
        let present: Vec<u32> = self
            .members
            .iter()
            .filter(|(_, member)| member.pod != PodState::Absent)
            .map(|(ordinal, _)| *ordinal)
            .collect();
        let is_ready = |cluster: &Self, ordinal: u32| {
            cluster.members[&ordinal].pod == PodState::Running { ready: true }
        };

        let is_ordered = self.controller.is_ordered;
        for ordinal in present
            .iter()
            .rev()
            .copied()
            .filter(|ordinal| !self.is_desired_ordinal(*ordinal))
            .collect::<Vec<_>>()
        {
            // The controller waits for an unready pod below before it continues from the top
            // (safety B1).
            if is_ordered
                && present
                    .iter()
                    .any(|other| *other != ordinal && !is_ready(self, *other))
            {
                return;
            }
            self.controller.terminating.insert(ordinal);
            if self.controller.deletes_claims {
                self.member(ordinal).has_claim = false;
            }
            if is_ordered {
                return;
            }
        }

        let wanted: Vec<u32> = (self.controller.first_ordinal
            ..self.controller.first_ordinal + self.replicas)
            .collect();
        for ordinal in wanted {
            let bootstrap_pod = self
                .controller
                .bootstrap_node
                .as_ref()
                .map(|node| &node.object);
            assert!(
                bootstrap_pod.is_none_or(|pod| pod["spec"]["hostname"] != self.pod_name(ordinal)),
                "two pods have the host name {}",
                self.pod_name(ordinal)
            );
            if !self.members.contains_key(&ordinal) {
                self.add_galera_member(ordinal);
            }
            let is_schedulable = self.controller.unschedulable_ordinal != Some(ordinal);
            if self.members[&ordinal].pod == PodState::Absent {
                self.assign_revision(ordinal);
                let member = self.member(ordinal);
                // The process that hung was in the previous pod.
                if matches!(
                    member.sql,
                    SqlBehavior::Unresponsive | SqlBehavior::SlowClient { .. }
                ) {
                    member.sql = SqlBehavior::Responds;
                }
                member.pod = if is_schedulable {
                    CONTAINER_CREATING
                } else {
                    PodState::Pending("0/3 nodes are available: 3 Insufficient memory.")
                };
                if !member.has_claim {
                    if member.claim_node.take().is_some() {
                        member.node = "n1".to_owned();
                    }
                    member.has_claim = true;
                    member.claim_recreations += 1;
                    match &mut self.engine {
                        ClusterEngine::Galera(galera) => galera.wipe_volume(ordinal),
                        ClusterEngine::Gtid(replication) => replication.wipe_volume(ordinal),
                    }
                }
                if is_ordered {
                    return;
                }
            } else if is_ordered && !is_ready(self, ordinal) {
                return;
            }
        }

        self.advance_rollout();
    }

    pub(super) fn terminate_pod(&mut self, ordinal: u32) {
        self.controller.terminating.insert(ordinal);
    }

    pub fn is_terminating(&self, ordinal: u32) -> bool {
        self.controller.terminating.contains(&ordinal)
    }

    pub fn generation(&self) -> u64 {
        self.controller.generation.max(1)
    }

    pub fn observed_generation(&self) -> u64 {
        self.controller.observed_generation.max(1)
    }

    /// The bootstrap pod, as the API server returns it.
    pub fn bootstrap_pod(&self) -> Option<Value> {
        let bootstrap_node = self.controller.bootstrap_node.as_ref()?;
        let running = bootstrap_node.state == BootstrapNodeState::Running
            || bootstrap_node.state == BootstrapNodeState::Terminating;
        let state = match bootstrap_node.state {
            BootstrapNodeState::Starting => json!({ "waiting": { "reason": "ContainerCreating" } }),
            BootstrapNodeState::Running | BootstrapNodeState::Terminating => {
                json!({ "running": {} })
            }
            BootstrapNodeState::Ended => {
                json!({ "terminated": { "exitCode": 1, "reason": "Error" } })
            }
        };

        let mut object = bootstrap_node.object.clone();
        if bootstrap_node.state == BootstrapNodeState::Terminating {
            object["metadata"]["deletionTimestamp"] = json!("2026-01-02T04:00:00Z");
        }
        object["spec"]["nodeName"] = json!("n1");
        // No readiness gate is ever satisfied here.
        let ready = running && object["spec"]["readinessGates"].is_null();
        object["status"] = json!({
            "phase": if bootstrap_node.state == BootstrapNodeState::Ended { "Failed" } else { "Running" }, "podIP": self.pod_ip(bootstrap_node.ordinal),
            "conditions": [{ "type": "Ready", "status": if ready { "True" } else { "False" } }],
            "containerStatuses": [{ "name": "mariadb", "image": self.image, "imageID": "i@sha256:1", "ready": running,
                "restartCount": 0, "state": state, "lastState": {} }],
        });
        self.fail_init_container(&mut object);
        Some(object)
    }

    /// Applies RFC 6902 JSON-patch operations to the StatefulSet. Returns `None` if a test fails or
    /// the parent of a field is missing.
    fn patch_stateful_set(&mut self, operations: &Value) -> Option<()> {
        let mut object = self.stateful_set();
        apply_json_patch(&mut object, operations)?;
        let spec = &object["spec"];
        let number = |value: &Value| u32::try_from(value.as_u64().unwrap_or(0)).unwrap();

        self.replicas = number(&spec["replicas"]);
        self.controller.first_ordinal = number(&spec["ordinals"]["start"]);
        self.controller.has_ordinals_field = !spec["ordinals"].is_null();
        self.controller.deletes_claims =
            spec["persistentVolumeClaimRetentionPolicy"]["whenScaled"] == "Delete";
        self.patch_rollout(spec);

        assert_eq!(
            self.stateful_set()["spec"],
            *spec,
            "no change of this world: {operations}"
        );
        self.controller.generation += 1;
        Some(())
    }

    /// Scales the StatefulSet as another client would.
    pub fn scale_from_outside(&mut self, replicas: u32) {
        self.replicas = replicas;
        self.controller.generation += 1;
    }
}

/// Applies JSON-patch operations to `object`, all or none. Asserts that they test the state that
/// they were made for.
pub(super) fn apply_json_patch(object: &mut Value, operations: &Value) -> Option<()> {
    let test_count = operations
        .as_array()
        .unwrap()
        .iter()
        .filter(|operation| operation["op"] == "test")
        .count();
    // JSON Patch cannot test that a label is absent.
    let only_labels = operations.as_array().unwrap().iter().all(|operation| {
        let path = operation["path"].as_str().unwrap();
        operation["op"] == "test" || path.starts_with("/metadata/labels/")
    });

    assert!(
        test_count >= 2 || (test_count == 1 && only_labels),
        "a change must test what it was made for: {operations}"
    );

    let operations: json_patch::Patch = serde_json::from_value(operations.clone()).unwrap();
    json_patch::patch(object, &operations).ok()
}
