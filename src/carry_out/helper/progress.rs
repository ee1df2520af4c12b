//! The state of a helper pod, as Kubernetes reports it.

use serde_json::Value;

use crate::decide::helper::CONTAINER;
use crate::model::kubernetes::{ContainerState, Pod};

/// The state of a helper pod.
pub(super) enum HelperProgress {
    Waits(String),
    Runs,
    Ended,
    /// It will not start, however long one waits.
    Fails(String),
}

pub(super) fn progress(pod: &Pod) -> HelperProgress {
    if let Some(init) = pod.blocking_init_container(CONTAINER) {
        return match init.failed_exit_code() {
            Some(_) => HelperProgress::Fails(init.describe_as_init()),
            None => HelperProgress::Waits(init.describe_as_init()),
        };
    }
    let state = pod
        .containers
        .iter()
        .find(|container| container.name == CONTAINER)
        .map(|container| &container.state);
    match state {
        Some(ContainerState::Running { .. }) => HelperProgress::Runs,
        Some(ContainerState::Terminated(end))
            if ["StartError", "ContainerCannotRun"].contains(&end.reason.as_str()) =>
        {
            HelperProgress::Fails(format!(
                "its command cannot be run in this image ({})",
                end.reason
            ))
        }
        Some(ContainerState::Terminated(_)) => HelperProgress::Ended,
        _ if matches!(pod.phase.as_str(), "Failed" | "Succeeded") => HelperProgress::Ended,
        Some(ContainerState::Waiting { reason, message })
            if [
                "ImagePullBackOff",
                "InvalidImageName",
                "CreateContainerConfigError",
                "ErrImageNeverPull",
            ]
            .contains(&reason.as_str()) =>
        {
            HelperProgress::Fails(format!("{reason} ({message})"))
        }
        Some(ContainerState::Waiting { reason, message }) if message.is_empty() => {
            HelperProgress::Waits(reason.clone())
        }
        Some(ContainerState::Waiting { reason, message }) => {
            HelperProgress::Waits(format!("{reason} ({message})"))
        }
        _ => HelperProgress::Waits(
            pod.unscheduled
                .clone()
                .unwrap_or_else(|| "its node has not reported its state yet".to_owned()),
        ),
    }
}

/// Whether the only reason of the scheduler is that the volume is on a node that is missing (in its words up to 1.34). With other reasons
/// the pod may still start: a node that is full, tainted or cordoned becomes available again.
pub(super) fn is_nodeless(unscheduled: &str) -> bool {
    let says = |reason: &str| {
        [
            "volume node affinity conflict",
            "PersistentVolume's node affinity",
        ]
        .iter()
        .any(|words| reason.contains(words))
    };
    // `0/3 nodes are available: 1 Insufficient memory, 2 node(s) didn't match ….`, and what preemption would do after that.
    let reasons = unscheduled
        .split_once(" nodes are available: ")
        .map_or(unscheduled, |(_, reasons)| reasons);
    let reasons = reasons.split(". ").next().unwrap_or_default();
    reasons.split(", ").all(says)
}

/// Whether a Job has come to its end, good or bad.
pub(super) fn has_ended(job: &Value) -> bool {
    let conditions = job["status"]["conditions"].as_array();
    conditions.into_iter().flatten().any(|condition| {
        condition["status"] == "True"
            && (condition["type"] == "Complete" || condition["type"] == "Failed")
    })
}
