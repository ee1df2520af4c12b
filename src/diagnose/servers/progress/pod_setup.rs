//! How long Kubernetes may work on a pod before its containers start. It reports no progress of a
//! volume or an image, only failures.

use std::time::Duration;

use model::kubernetes::{ContainerState, Event, Pod};

use super::STALL_TIMEOUT;

/// How long a node may attach volumes, change their owner and pull images, if nothing fails.
pub(crate) const SETUP_TIMEOUT: Duration = Duration::from_secs(3600);
/// Kubernetes detaches a volume from a lost node after 6 minutes.
const FAILING_ATTACH_TIMEOUT: Duration = Duration::from_secs(480);
const FAILING_SETUP_TIMEOUT: Duration = Duration::from_secs(120);

const FAILURE_REASONS: [&str; 4] = [
    "Failed",
    "FailedCreatePodSandBox",
    "FailedMount",
    "NetworkNotReady",
];
/// With these words, an event says only that the work has not finished yet.
const UNFINISHED_PHRASES: [&str; 3] = [
    "timed out waiting for the condition",
    "deadline exceeded",
    "DeadlineExceeded",
];

/// A wait for Kubernetes to set up a pod.
#[derive(Debug, PartialEq, Eq)]
pub struct SetupWait<'a> {
    pub limit: Duration,
    /// The message of the event that explains the wait.
    pub cause: Option<&'a str>,
}

/// `None` if Kubernetes is not seen to work on the pod. `events` are oldest first, and `None` if
/// they cannot be read.
#[must_use]
pub fn setup_wait<'a>(pod: &Pod, events: Option<&'a [Event]>) -> Option<SetupWait<'a>> {
    let wait = |limit, event: Option<&'a Event>| SetupWait {
        limit,
        cause: event.map(|it| it.message.trim()),
    };
    let newest_first = || events.unwrap_or_default().iter().rev();
    let of_pod = || newest_first().filter(|it| it.involved_uid.as_ref() == Some(&pod.uid));
    let is_unfinished = |event: &Event| {
        UNFINISHED_PHRASES
            .iter()
            .any(|it| event.message.contains(it))
    };

    if pod.node.is_none() {
        let provisioning = newest_first().find(|event| {
            let claim = event.involved_object.strip_prefix("PersistentVolumeClaim/");
            claim.is_some_and(|claim| pod.claim_names.iter().any(|it| it == claim))
                && event.reason == "ProvisioningFailed"
                && event.last_seen_at >= Some(pod.created_at)
        });
        return match provisioning {
            Some(event) if is_unfinished(event) => Some(wait(SETUP_TIMEOUT, provisioning)),
            Some(_) => Some(wait(FAILING_SETUP_TIMEOUT, provisioning)),
            None => of_pod()
                .find(|it| ["TriggeredScaleUp", "Nominated"].contains(&it.reason.as_str()))
                .map(|it| wait(STALL_TIMEOUT, Some(it))),
        };
    }
    if !is_being_created(pod) {
        return None;
    }
    if events.is_none() {
        return Some(wait(STALL_TIMEOUT, None));
    }

    let explained = of_pod().find_map(|event| match event.reason.as_str() {
        "VolumePermissionChangeInProgress" => Some(wait(SETUP_TIMEOUT, Some(event))),
        "FailedAttachVolume" => Some(wait(FAILING_ATTACH_TIMEOUT, Some(event))),
        // A first attempt often fails while a new node starts its drivers.
        reason if FAILURE_REASONS.contains(&reason) && !is_unfinished(event) => {
            let limit = if event.count > 2 {
                FAILING_SETUP_TIMEOUT
            } else {
                STALL_TIMEOUT
            };
            Some(wait(limit, Some(event)))
        }
        _ => None,
    });
    Some(explained.unwrap_or_else(|| wait(SETUP_TIMEOUT, None)))
}

/// Whether Kubernetes is seen to work on the pod, and may still do so after `waited`.
#[must_use]
pub fn is_setup_in_time(pod: &Pod, events: Option<&[Event]>, waited: Duration) -> bool {
    setup_wait(pod, events).is_some_and(|wait| waited < wait.limit)
}

pub(super) fn is_creating(state: &ContainerState) -> bool {
    matches!(state, ContainerState::Waiting { reason, .. } if reason == "ContainerCreating" || reason == "PodInitializing")
}

fn is_being_created(pod: &Pod) -> bool {
    pod.deletion_timestamp.is_none()
        && pod.containers.iter().any(|it| is_creating(&it.state))
        && pod
            .all_containers()
            .all(|it| it.is_ready || is_creating(&it.state))
}
