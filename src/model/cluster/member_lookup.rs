//! Finds the pod, the server or the Galera state of one member in a snapshot.

use crate::model::cluster::server::{GaleraState, Server};
use crate::model::cluster::snapshot::Snapshot;
use crate::model::fact::Fact;
use crate::model::kubernetes::Pod;
use crate::model::names::Ordinal;

/// The server of a member, if it responded.
pub fn responding_server(snapshot: &Snapshot, ordinal: Ordinal) -> Option<&Server> {
    snapshot.members.get(&ordinal)?.server.as_result().ok()
}

/// What the server of one ordinal reports about Galera.
pub fn galera_state_of(snapshot: &Snapshot, ordinal: Ordinal) -> Option<&GaleraState> {
    match &snapshot.members.get(&ordinal)?.server {
        Fact::Known(server) => server.galera.as_ref(),
        Fact::Unknown(_) => None,
    }
}

/// The pod of a member, if it has one.
pub fn member_pod(snapshot: &Snapshot, ordinal: Ordinal) -> Option<&Pod> {
    snapshot.members.get(&ordinal)?.pod.as_ref()
}
