//! The state of a helper pod, as Kubernetes reports it.

use serde_json::Value;

use diagnose::manifests::helper::HELPER_CONTAINER_NAME;
use model::kubernetes::{ContainerState, Pod};

/// Why a container waits whose image cannot be pulled.
pub(super) const IMAGE_WAIT_REASONS: [&str; 3] =
    ["ImagePullBackOff", "InvalidImageName", "ErrImageNeverPull"];

/// The state of a helper pod.
pub(super) enum HelperPodState {
    Pending(String),
    Running,
    Ended,
    /// The pod will never start, for this reason.
    CannotStart(String),
}

pub(super) fn helper_pod_state(pod: &Pod) -> HelperPodState {
    if let Some(init) = pod.blocking_init_container(HELPER_CONTAINER_NAME) {
        return match init.failed_exit_code() {
            Some(_) => HelperPodState::CannotStart(init.describe_init_state()),
            None => HelperPodState::Pending(init.describe_init_state()),
        };
    }

    let state = pod
        .containers
        .iter()
        .find(|container| container.name == HELPER_CONTAINER_NAME)
        .map(|container| &container.state);
    match state {
        Some(ContainerState::Running { .. }) => HelperPodState::Running,
        Some(ContainerState::Terminated(end))
            if ["StartError", "ContainerCannotRun"].contains(&end.reason.as_str()) =>
        {
            HelperPodState::CannotStart(format!(
                "its command cannot be run in this image ({})",
                end.reason
            ))
        }
        Some(ContainerState::Terminated(_)) => HelperPodState::Ended,
        _ if matches!(pod.phase.as_str(), "Failed" | "Succeeded") => HelperPodState::Ended,
        Some(ContainerState::Waiting { reason, message })
            if IMAGE_WAIT_REASONS.contains(&reason.as_str())
                || reason == "CreateContainerConfigError" =>
        {
            HelperPodState::CannotStart(format!("{reason} ({message})"))
        }
        Some(ContainerState::Waiting { reason, message }) if message.is_empty() => {
            HelperPodState::Pending(reason.clone())
        }
        Some(ContainerState::Waiting { reason, message }) => {
            HelperPodState::Pending(format!("{reason} ({message})"))
        }
        _ => HelperPodState::Pending(
            pod.unscheduled_reason
                .clone()
                .unwrap_or_else(|| "its node has not reported its state yet".to_owned()),
        ),
    }
}

/// Whether a pod is unschedulable only because its volume is on a node that no longer exists. This
/// is read from the scheduler's message, as worded up to Kubernetes 1.34. Other reasons, such as a
/// full, tainted or cordoned node, may be temporary.
pub(super) fn is_volume_node_missing(unscheduled: &str) -> bool {
    let is_volume_conflict = |reason: &str| {
        [
            "volume node affinity conflict",
            "PersistentVolume's node affinity",
        ]
        .iter()
        .any(|phrase| reason.contains(phrase))
    };

    // `0/3 nodes are available: 1 Insufficient memory, 2 node(s) didn't match ….`, and what
    // preemption would do after that.
    let reasons = unscheduled
        .split_once(" nodes are available: ")
        .map_or(unscheduled, |(_, reasons)| reasons);
    let reasons = reasons.split(". ").next().unwrap_or_default();
    reasons.split(", ").all(is_volume_conflict)
}

/// Whether a Job has completed or failed.
pub(super) fn has_job_ended(job: &Value) -> bool {
    let conditions = job["status"]["conditions"].as_array();
    conditions.into_iter().flatten().any(|condition| {
        condition["status"] == "True"
            && (condition["type"] == "Complete" || condition["type"] == "Failed")
    })
}
