//! Builds snapshots from Kubernetes objects, before any server is queried.

use std::collections::BTreeMap;

use jiff::Timestamp;

use crate::model::cluster::journal_summary::RecordedPeers;
use crate::model::cluster::manager::ClusterManager;
use crate::model::cluster::snapshot::{ClusterObjects, Member, Snapshot};
use crate::model::cluster::workloads::Workloads;
use crate::model::fact::{Fact, Why};
use crate::model::kubernetes::{ContainerState, Pod, Workload};
use crate::model::names::{Ordinal, Target};

/// Builds a cluster's snapshot from its StatefulSet and pods, without querying any server. Each
/// member's server state and files start as unknown. The reason is `NotRequested` if the database
/// container is running, and otherwise says why it is not.
#[must_use]
pub fn initial_snapshot(set: Workload, pods: Vec<Pod>, taken_at: Timestamp) -> Snapshot {
    let mut by_ordinal: BTreeMap<Ordinal, Pod> = pods
        .into_iter()
        .filter_map(|pod| Some((Ordinal::from_pod_name(&set.name, &pod.name)?, pod)))
        .collect();
    let ordinals: Vec<Ordinal> = set
        .desired_ordinals()
        .chain(
            by_ordinal
                .keys()
                .copied()
                .filter(|ordinal| !set.includes_ordinal(*ordinal)),
        )
        .collect();
    let members = ordinals
        .into_iter()
        .map(|ordinal| {
            (
                ordinal,
                initial_member(&set, ordinal, by_ordinal.remove(&ordinal)),
            )
        })
        .collect();

    let target = Target {
        namespace: set.namespace.clone(),
        name: set.name.clone(),
    };
    Snapshot {
        taken_at,
        target,
        objects: ClusterObjects {
            claims: Fact::Unknown(Why::NotRequested),
            services: Fact::Unknown(Why::NotRequested),
            endpoint_slices: Fact::Unknown(Why::NotRequested),
            nodes: Fact::Unknown(Why::NotRequested),
            events: Fact::Unknown(Why::NotRequested),
            manager: ClusterManager::detect(&set, Fact::Unknown(Why::NotRequested)),
            journal_summary: Fact::Unknown(Why::NotRequested),
            last_promoted_member: None,
            last_scheduled_backup: None,
            removed_replicas: Vec::new(),
            recorded_peers: RecordedPeers::default(),
            workloads: Workloads::only(set),
        },
        members,
        last_start_outcomes: BTreeMap::new(),
        failing_containers: Vec::new(),
        testimonies: BTreeMap::new(),
        why_peers_unknown: None,
        storage: Box::default(),
        members_outside_stateful_set: Box::default(),
    }
}

pub(super) fn initial_member(set: &Workload, ordinal: Ordinal, pod: Option<Pod>) -> Member {
    let why = match &pod {
        None => Why::NotRunning(format!("there is no pod {}", ordinal.name())),
        Some(pod) => reason_not_running(set, pod).map_or(Why::NotRequested, Why::NotRunning),
    };
    Member {
        pod,
        server: Fact::Unknown(why.clone()),
        data_dir: Fact::Unknown(why),
    }
}

/// Returns why a pod's database container is not running, or `None` if it is running.
fn reason_not_running(set: &Workload, pod: &Pod) -> Option<String> {
    if pod.node.is_none() {
        let why = pod
            .unscheduled_reason
            .as_deref()
            .unwrap_or("the scheduler has not chosen a node yet");
        return Some(format!("the pod is not on any node: {why}"));
    }

    let name = &set.pod_layout.server_container;
    if let Some(init) = pod.blocking_init_container(name) {
        return Some(init.describe_init_state());
    }
    let Some(container) = pod
        .containers
        .iter()
        .find(|container| container.name == *name)
    else {
        return Some(format!("the node has not reported container {name} yet"));
    };

    match &container.state {
        ContainerState::Running { .. } => None,
        ContainerState::Waiting { reason, message } if message.is_empty() => {
            Some(format!("container {name} waits: {reason}"))
        }
        ContainerState::Waiting { reason, message } => {
            Some(format!("container {name} waits: {reason} ({message})"))
        }
        ContainerState::Terminated(end) => Some(format!(
            "container {name} has ended: {} (exit code {})",
            end.reason, end.exit_code
        )),
        ContainerState::Unreported => Some(format!(
            "the node has not reported the state of container {name} yet"
        )),
    }
}
