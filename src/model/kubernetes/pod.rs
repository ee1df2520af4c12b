//! Pods and their containers.

use crate::containers::usage::Millicores;
use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// The finalizer that parks a pod: the Pod object remains after its server has stopped, which keeps
/// the StatefulSet from creating a replacement.
pub const BLOCK_REPLACEMENT_FINALIZER: &str = "kubectl-mariadb/parked";
/// The label of a pod that a failover has parked. Unlike other parked pods, it has all its data.
pub const FAILED_PRIMARY_LABEL: &str = "kubectl-mariadb/failed-primary";

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pod {
    pub name: String,
    pub uid: String,
    pub created_at: Timestamp,
    /// For a pod that is being deleted: when its grace period ends.
    pub deletion_timestamp: Option<Timestamp>,
    /// Whether the pod has [`BLOCK_REPLACEMENT_FINALIZER`], which keeps the StatefulSet from
    /// replacing it.
    pub has_replacement_blocking_finalizer: bool,
    /// Whether it has no controller.
    pub is_orphan: bool,
    /// The grace period of the pod's pending deletion (`deletionGracePeriodSeconds`).
    pub deletion_grace_seconds: Option<u32>,
    /// `terminationGracePeriodSeconds`: how long its containers may take to stop.
    pub termination_grace_seconds: Option<u32>,
    pub node: Option<String>,
    pub ip: Option<String>,
    pub phase: String,
    /// The pod's `Ready` condition is true.
    pub is_ready: bool,
    /// Why the pod is not scheduled, as `reason: message` from its `PodScheduled` condition.
    pub unscheduled_reason: Option<String>,
    /// The pod's `status.reason` and `status.message`, such as `Evicted: The node was low on
    /// resource: …`.
    pub status_reason: Option<String>,
    /// The value of the label `controller-revision-hash`.
    pub revision: Option<String>,
    /// The label that names the server's role. It is only a hint, and may be wrong.
    pub role_label: Option<RoleLabel>,
    /// The pod's labels, except those that the StatefulSet controller sets.
    pub labels: BTreeMap<String, String>,
    pub containers: Vec<Container>,
    /// In bytes, by container. Unlike the template, a pod shows what a `LimitRange` has added.
    pub memory_limits: BTreeMap<String, u64>,
    pub cpu_limits: BTreeMap<String, Millicores>,
    /// The SELinux level of the server's container, if that runs and was checked.
    pub selinux_level: Option<String>,
    pub init_containers: Vec<Container>,
    /// The names of the PVCs that the pod mounts.
    pub claim_names: Vec<String>,
    /// By container. They differ from the template's until an outdated pod is replaced.
    pub mounts: BTreeMap<String, Vec<super::Mount>>,
}

impl Pod {
    /// The init containers that `container` is waiting for. Empty once `container` has started,
    /// because any init container that still runs is then a sidecar (`restartPolicy: Always`).
    #[must_use]
    pub fn init_containers_awaited_by(&self, container: &str) -> &[Container] {
        let is_waiting_for_init = |state: &ContainerState| match state {
            ContainerState::Waiting { reason, .. } => reason == "PodInitializing",
            ContainerState::Unreported => true,
            ContainerState::Running { .. } | ContainerState::Terminated(_) => false,
        };

        let found = self
            .containers
            .iter()
            .find(|candidate| candidate.name == container);
        if found.is_none_or(|candidate| is_waiting_for_init(&candidate.state)) {
            &self.init_containers
        } else {
            &[]
        }
    }

    /// The init container that keeps `container` from starting. This is a failed one if there is
    /// any. Otherwise it is the last running one, because earlier running ones are sidecars.
    #[must_use]
    pub fn blocking_init_container(&self, container: &str) -> Option<&Container> {
        let candidates = || self.init_containers_awaited_by(container).iter();
        let is_running = |init: &&Container| matches!(init.state, ContainerState::Running { .. });
        candidates()
            .find(|init| init.failed_exit_code().is_some())
            .or_else(|| candidates().rfind(is_running))
    }

    /// Whether the node reports that this container, or the whole pod, has terminated.
    #[must_use]
    pub fn has_ended(&self, container: &str) -> bool {
        let is_terminated = |candidate: &Container| {
            candidate.name == container && matches!(candidate.state, ContainerState::Terminated(_))
        };
        matches!(self.phase.as_str(), "Succeeded" | "Failed")
            || self.containers.iter().any(is_terminated)
    }

    /// Whether the pod is parked: it was deleted and its server has stopped, but
    /// [`BLOCK_REPLACEMENT_FINALIZER`] keeps the StatefulSet from replacing it.
    #[must_use]
    pub fn is_parked(&self, container: &str) -> bool {
        self.has_replacement_blocking_finalizer
            && self.deletion_timestamp.is_some()
            && self.has_ended(container)
    }

    /// Whether a failover keeps its server stopped until the clients have moved.
    #[must_use]
    pub fn is_held_by_failover(&self) -> bool {
        self.has_replacement_blocking_finalizer && self.labels.contains_key(FAILED_PRIMARY_LABEL)
    }
}

/// A label such as `k8s.mariadb.com/role=primary`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RoleLabel {
    pub key: String,
    pub value: String,
    pub role: LabelledRole,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum LabelledRole {
    Primary,
    Replica,
}

impl RoleLabel {
    /// Recognizes a role label: its key ends in `role`, and its value names the role of a database
    /// server.
    #[must_use]
    pub fn from_label(key: &str, value: &str) -> Option<Self> {
        let role = match value.to_ascii_lowercase().as_str() {
            "primary" | "master" | "leader" => LabelledRole::Primary,
            "replica" | "secondary" | "slave" => LabelledRole::Replica,
            _ => return None,
        };

        let is_role = key.rsplit('/').next() == Some("role");
        is_role.then(|| Self {
            key: key.to_owned(),
            value: value.to_owned(),
            role,
        })
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Container {
    pub name: String,
    pub image: String,
    pub image_id: String,
    pub is_ready: bool,
    /// The container's startup probe has succeeded, or it has none. `None` if the node did not
    /// report this.
    pub has_started: Option<bool>,
    pub restart_count: u32,
    pub state: ContainerState,
    pub last_termination: Option<ContainerTermination>,
}

impl Container {
    #[must_use]
    pub const fn has_run(&self) -> bool {
        self.last_termination.is_some()
            || matches!(
                self.state,
                ContainerState::Running { .. } | ContainerState::Terminated(_)
            )
    }

    /// The image that it ran. A digest without a name is only known to one node, and cannot be pulled.
    #[must_use]
    pub fn image_by_digest(&self) -> Option<&str> {
        let id = self.image_id.trim_start_matches("docker-pullable://");
        let (name, _) = id.split_once("@sha256:")?;
        (!name.is_empty()).then_some(id)
    }

    /// The exit code of the container's last run, if that run failed and the container has not been
    /// restarted yet.
    #[must_use]
    pub fn failed_exit_code(&self) -> Option<i32> {
        let end = match &self.state {
            ContainerState::Terminated(end) => end,
            ContainerState::Waiting { .. } => self.last_termination.as_ref()?,
            ContainerState::Running { .. } | ContainerState::Unreported => return None,
        };
        (end.exit_code != 0).then_some(end.exit_code)
    }

    /// Describes the state of this init container in one clause, such as `init container NAME is
    /// running`.
    #[must_use]
    pub fn describe_init_state(&self) -> String {
        match self.failed_exit_code() {
            Some(code) => format!("init container {} ended with exit code {code}", self.name),
            None => format!("init container {} is running", self.name),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ContainerState {
    Waiting {
        reason: String,
        message: String,
    },
    Running {
        since: Option<Timestamp>,
    },
    Terminated(ContainerTermination),
    /// The node has not reported a state for the container.
    Unreported,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ContainerTermination {
    pub exit_code: i32,
    pub signal: Option<i32>,
    /// Why the container terminated, such as `OOMKilled`, `Error` or `Completed`.
    pub reason: String,
    pub started_at: Option<Timestamp>,
    pub finished_at: Option<Timestamp>,
}
