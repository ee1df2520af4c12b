//! Proof that the server of an ordinal does not run (safety F1). A node that does not respond is no proof, and neither is a missing pod:
//! if it was deleted by force, its server may still run.

use crate::decide::exit::database;
use crate::model::kubernetes::{ContainerState, NodeReady, Pod};
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;

/// What proves that a server is dead.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Proof {
    /// The kubelet of a Ready node reports that the container has ended.
    Ended { container: String, exit_code: i32 },
    /// Its node no longer exists.
    NodeGone(String),
    /// The node has the taint that says that it is off.
    OutOfService(String),
}

/// The proof, if there is one.
#[must_use]
pub fn proof(seen: &Snapshot, ordinal: Ordinal) -> Option<Proof> {
    let member = seen.members.get(&ordinal)?;
    let pod = member.pod.as_ref()?;
    let name = pod
        .node
        .as_ref()
        .or_else(|| node_of_local_volume(seen, pod))?;
    let nodes = seen.objects.nodes.known().ok()?;
    let Some(node) = nodes.iter().find(|node| node.name == *name) else {
        return Some(Proof::NodeGone(name.clone()));
    };
    if node.is_out_of_service() {
        return Some(Proof::OutOfService(name.clone()));
    }
    let container = database(seen, member).filter(|_| node.ready == NodeReady::Yes)?;
    let end = match &container.state {
        ContainerState::Terminated(end) => end,
        ContainerState::Waiting { .. } => container.last_end.as_ref()?,
        ContainerState::Running { .. } | ContainerState::Unreported => return None,
    };
    Some(Proof::Ended {
        container: container.name.clone(),
        exit_code: end.exit_code,
    })
}

/// The only node on which an earlier pod of the same name can have run.
fn node_of_local_volume<'a>(seen: &'a Snapshot, pod: &Pod) -> Option<&'a String> {
    let claims = seen.objects.claims.known().ok()?;
    claims
        .iter()
        .find(|claim| pod.claims.contains(&claim.name) && claim.is_local == Some(true))?
        .node
        .as_ref()
}

impl std::fmt::Display for Proof {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Ended {
                container,
                exit_code,
            } => {
                write!(
                    f,
                    "its node says that the container {container} has ended (exit code {exit_code})"
                )
            }
            Self::NodeGone(node) => write!(f, "its node {node} no longer exists"),
            Self::OutOfService(node) => write!(f, "its node {node} is marked out of service"),
        }
    }
}
