//! Pods and their containers.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// The finalizer that keeps the object of a pod whose server has stopped: as long as it exists, the StatefulSet creates no other pod.
pub const PARKED: &str = "kubectl-mariadb/parked";

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Pod {
    pub name: String,
    pub uid: String,
    pub created: Timestamp,
    /// When its grace period is over; of a pod that is being deleted.
    pub deletion: Option<Timestamp>,
    /// It has the finalizer [`PARKED`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub parked: bool,
    /// `deletionGracePeriodSeconds`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deletion_grace: Option<u32>,
    /// `terminationGracePeriodSeconds`: how long its containers may take to stop.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub grace: Option<u32>,
    pub node: Option<String>,
    pub ip: Option<String>,
    pub phase: String,
    /// Condition `Ready`.
    pub ready: bool,
    /// Why it is not scheduled, from condition `PodScheduled` (reason: message).
    pub unscheduled: Option<String>,
    /// `status.reason` and message of the pod as a whole: `Evicted: The node was low on resource: …`.
    pub reason: Option<String>,
    /// Label `controller-revision-hash`.
    pub revision: Option<String>,
    /// The role in a label: only a hint, which may be wrong.
    pub role: Option<RoleLabel>,
    /// Its labels, except those that the StatefulSet controller sets.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    pub containers: Vec<Container>,
    pub init_containers: Vec<Container>,
    /// Names of the PVCs that it mounts.
    pub claims: Vec<String>,
}

impl Pod {
    /// The init containers that a container of the pod waits for. Once it has been started, those that run are sidecars
    /// (`restartPolicy: Always`) and do not block it.
    #[must_use]
    pub fn init_containers_before(&self, container: &str) -> &[Container] {
        let waits = |state: &ContainerState| match state {
            ContainerState::Waiting { reason, .. } => reason == "PodInitializing",
            ContainerState::Unreported => true,
            ContainerState::Running { .. } | ContainerState::Terminated(_) => false,
        };
        let found = self.containers.iter().find(|own| own.name == container);
        if found.is_none_or(|own| waits(&own.state)) {
            &self.init_containers
        } else {
            &[]
        }
    }

    /// The init container that keeps `container` from starting: one that has failed, or else the
    /// last one that runs. Those that run before it are sidecars.
    #[must_use]
    pub fn blocking_init_container(&self, container: &str) -> Option<&Container> {
        let candidates = || self.init_containers_before(container).iter();
        let is_running = |init: &&Container| matches!(init.state, ContainerState::Running { .. });
        candidates()
            .find(|init| init.failed_exit_code().is_some())
            .or_else(|| candidates().rfind(is_running))
    }

    /// Whether its node reports that this container has ended, or all of them.
    #[must_use]
    pub fn has_ended(&self, container: &str) -> bool {
        let ended = |own: &Container| {
            own.name == container && matches!(own.state, ContainerState::Terminated(_))
        };
        matches!(self.phase.as_str(), "Succeeded" | "Failed") || self.containers.iter().any(ended)
    }

    /// Whether its server has ended, and the finalizer [`PARKED`] keeps the StatefulSet from starting another one.
    #[must_use]
    pub fn is_parked(&self, container: &str) -> bool {
        self.parked && self.deletion.is_some() && self.has_ended(container)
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
    /// A label whose key ends in `role`, with a value that names the role of a database server.
    #[must_use]
    pub fn read(key: &str, value: &str) -> Option<Self> {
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

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Container {
    pub name: String,
    pub image: String,
    pub image_id: String,
    pub ready: bool,
    /// Its startup probe has succeeded, or it has none. `None`: the node did not report that.
    pub started: Option<bool>,
    pub restarts: u32,
    pub state: ContainerState,
    pub last_end: Option<ContainerEnd>,
}

impl Container {
    /// The exit code of its last run, if that failed and the container has not been restarted yet.
    #[must_use]
    pub fn failed_exit_code(&self) -> Option<i32> {
        let end = match &self.state {
            ContainerState::Terminated(end) => end,
            ContainerState::Waiting { .. } => self.last_end.as_ref()?,
            ContainerState::Running { .. } | ContainerState::Unreported => return None,
        };
        (end.exit_code != 0).then_some(end.exit_code)
    }

    /// One clause about a [`Pod::blocking_init_container`].
    #[must_use]
    pub fn describe_as_init(&self) -> String {
        match self.failed_exit_code() {
            Some(code) => format!("init container {} ended with exit code {code}", self.name),
            None => format!("init container {} is running", self.name),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ContainerState {
    Waiting {
        reason: String,
        message: String,
    },
    Running {
        since: Option<Timestamp>,
    },
    Terminated(ContainerEnd),
    /// The node has reported nothing about it.
    Unreported,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ContainerEnd {
    pub exit_code: i32,
    pub signal: Option<i32>,
    /// `OOMKilled`, `Error`, `Completed` …
    pub reason: String,
    /// When this run had begun.
    pub started: Option<Timestamp>,
    pub at: Option<Timestamp>,
}
