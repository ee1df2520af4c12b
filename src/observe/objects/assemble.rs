//! Builds snapshots from Kubernetes objects, before any server is queried.

use std::collections::BTreeMap;

use jiff::Timestamp;

use model::cluster::journal_summary::RecordedPeers;
use model::cluster::manager::ClusterManager;
use model::cluster::snapshot::{ClusterObjects, Member, Snapshot};
use model::cluster::workloads::Workloads;
use model::fact::{Fact, Why};
use model::kubernetes::{ContainerState, OUTDATED_REVISION, Pod, Workload};
use model::names::Ordinal;

/// Builds a cluster's snapshot from its StatefulSet and pods, without querying any server. Each
/// member's server state and files start as unknown. The reason is `NotRequested` if the database
/// container is running, and otherwise says why it is not.
#[must_use]
pub(crate) fn initial_snapshot(set: Workload, pods: Vec<Pod>, taken_at: Timestamp) -> Snapshot {
    let mut by_ordinal = number_pods(&set, pods);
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

    let target = set.target();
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
            last_scheduled_test_at: None,
            schedules: Vec::new(),
            primary_option_file: None,
            removed_replicas: Vec::new(),
            recorded_peers: RecordedPeers::default(),
            workloads: Workloads::only(set),
        },
        members,
        last_start_outcomes: BTreeMap::new(),
        recorded_series: BTreeMap::new(),
        certificate_errors: BTreeMap::new(),
        pending_starts: BTreeMap::new(),
        failing_containers: Vec::new(),
        testimonies: BTreeMap::new(),
        clients: std::sync::Arc::default(),
        probe_tests: BTreeMap::new(),
        unreplicated_tables: BTreeMap::new(),
        why_peers_unknown: None,
        storage: Box::default(),
        members_outside_stateful_set: Box::default(),
    }
}

/// Assigns pods to members. Of a Deployment's pods the oldest comes first: it has the volume.
fn number_pods(set: &Workload, mut pods: Vec<Pod>) -> BTreeMap<Ordinal, Pod> {
    if set.is_stateful_set() {
        let numbered = |pod: Pod| Some((set.ordinal_of_pod(&pod.name)?, pod));
        return pods.into_iter().filter_map(numbered).collect();
    }

    pods.sort_by_cached_key(|pod| {
        (
            pod.deletion_timestamp.is_some(),
            pod.created_at,
            pod.name.clone(),
        )
    });
    let layout = &set.pod_layout;
    for (index, pod) in pods.iter_mut().enumerate() {
        // The Deployment only counts its outdated pods, and not those that are stopping.
        let is_stopping_with_other_image = pod.deletion_timestamp.is_some()
            && (pod.containers.iter())
                .any(|it| it.name == layout.server_container && it.image != layout.image);
        pod.revision = Some(match index {
            _ if is_stopping_with_other_image => OUTDATED_REVISION.to_owned(),
            0 => set.current_revision.clone(),
            _ => set.update_revision.clone(),
        });
    }
    (0..).map(|number| set.ordinal(number)).zip(pods).collect()
}

pub(crate) fn initial_member(set: &Workload, ordinal: Ordinal, pod: Option<Pod>) -> Member {
    let why = match &pod {
        None if !set.is_stateful_set() => Why::NotRunning(format!("{} has no pod", set.name)),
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
