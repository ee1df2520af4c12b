//! Servers that do not respond only for the moment, because the kubelet restarts them.

use model::cluster::snapshot::Snapshot;
use model::kubernetes::{Container, ContainerState};
use model::names::Ordinal;

use super::exit::{ServerAvailability, database_container, server_availability};

/// The exit codes after SIGTERM or SIGKILL, which a failed probe causes.
const EXIT_CODES_AFTER_KILL: [i32; 3] = [0, 137, 143];

/// Whether the server is down, but is expected to respond again without help: it is starting or
/// stopping, or waits for its next start, and its last run did not fail by itself.
#[must_use]
pub fn is_between_restarts(snapshot: &Snapshot, ordinal: Ordinal) -> bool {
    let Some(container) = server_container(snapshot, ordinal) else {
        return false;
    };
    let last_end = match &container.state {
        ContainerState::Terminated(end) => Some(end),
        ContainerState::Running { .. } => container.last_termination.as_ref(),
        _ if is_in_back_off(snapshot, ordinal) => container.last_termination.as_ref(),
        _ => return false,
    };

    matches!(
        server_availability(snapshot, ordinal),
        ServerAvailability::Down | ServerAvailability::NotAcceptingSql
    ) && last_end.is_none_or(|end| {
        EXIT_CODES_AFTER_KILL.contains(&end.exit_code) && end.reason != "OOMKilled"
    })
}

/// Whether the kubelet delays the next start of the server, for up to five minutes.
#[must_use]
pub fn is_in_back_off(snapshot: &Snapshot, ordinal: Ordinal) -> bool {
    server_container(snapshot, ordinal).is_some_and(|container| {
        matches!(&container.state, ContainerState::Waiting { reason, .. } if reason == "CrashLoopBackOff")
    })
}

fn server_container(snapshot: &Snapshot, ordinal: Ordinal) -> Option<&Container> {
    database_container(snapshot, snapshot.members.get(&ordinal)?)
}
