//! The faults of a pod that no waiting clears, as the kubelet reports them.

use super::{Container, ContainerState, Event, Pod};

/// What a registry answers if it will never deliver an image, unlike a timeout or a rate limit.
const FINAL_PULL_ERRORS: [&str; 5] = [
    "not found",
    "manifest unknown",
    "denied",
    "nauthorized",
    "no match for platform",
];
const MISSING_REFERENCE_ERRORS: [&str; 3] = [
    "\" not found",
    "couldn't find key",
    "references non-existent",
];

impl Container {
    /// Why the image cannot be had.
    #[must_use]
    pub fn image_fault(&self) -> Option<String> {
        self.describe_wait_if(|reason, message| match reason {
            "InvalidImageName" | "ErrImageNeverPull" => true,
            "ErrImagePull" | "ImagePullBackOff" => FINAL_PULL_ERRORS
                .iter()
                .any(|error| message.contains(error)),
            _ => false,
        })
    }

    /// Why the container cannot be created, such as a missing key of a Secret.
    #[must_use]
    pub fn configuration_fault(&self) -> Option<String> {
        self.describe_wait_if(|reason, message| {
            reason == "CreateContainerConfigError"
                && (names_missing_reference(message) || message.contains("runAs"))
        })
    }

    /// The reason and the message of a waiting container, if they satisfy `predicate`.
    pub fn describe_wait_if(&self, predicate: impl Fn(&str, &str) -> bool) -> Option<String> {
        match &self.state {
            ContainerState::Waiting { reason, message } if predicate(reason, message) => {
                Some(format!("{reason} ({message})"))
            }
            _ => None,
        }
    }
}

impl Pod {
    pub fn all_containers(&self) -> impl Iterator<Item = &Container> {
        self.init_containers.iter().chain(&self.containers)
    }

    /// The events of this pod with this reason, without those of earlier pods of its name.
    pub fn events_with_reason<'a>(
        &'a self,
        events: &'a [Event],
        reason: &'a str,
    ) -> impl Iterator<Item = &'a Event> {
        events.iter().filter(move |event| {
            event.reason == reason && event.involved_uid.as_ref() == Some(&self.uid)
        })
    }

    /// The missing Secret, ConfigMap or key that keeps a volume from being mounted.
    #[must_use]
    pub fn mount_fault(&self, events: &[Event]) -> Option<String> {
        // A pod gets its address after its volumes. The object may be created together with it.
        let mut failures = self
            .events_with_reason(events, "FailedMount")
            .filter(|event| self.ip.is_none() && event.count >= 3);
        failures
            .find(|event| names_missing_reference(&event.message))
            .map(|event| event.message.clone())
    }
}

fn names_missing_reference(message: &str) -> bool {
    MISSING_REFERENCE_ERRORS
        .iter()
        .any(|error| message.contains(error))
}
