//! Proof that the server of an ordinal does not run (safety F1). A node that does not respond is no
//! proof, and neither is a missing pod: if it was deleted by force, its server may still run.

use model::cluster::snapshot::Snapshot;
use model::kubernetes::{ContainerState, NodeReady, Pod};
use model::names::Ordinal;

use crate::evidence::exit::database_container;

/// Evidence that a member's server is certainly not running.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ServerDownProof {
    /// The kubelet of a Ready node reports that the container has ended.
    ContainerEnded { container: String, exit_code: i32 },
    /// The node of the pod no longer exists.
    NodeGone(String),
    /// The node has the out-of-service taint, which says that it is powered off.
    NodeOutOfService(String),
}

/// The proof that the server of a member does not run, if there is any.
#[must_use]
pub fn find_server_down_proof(snapshot: &Snapshot, ordinal: Ordinal) -> Option<ServerDownProof> {
    let member = snapshot.members.get(&ordinal)?;
    let pod = member.pod.as_ref()?;
    let node_name = pod
        .node
        .as_ref()
        .or_else(|| node_of_local_volume(snapshot, pod))?;

    let nodes = snapshot.objects.nodes.known()?;
    let Some(node) = nodes.iter().find(|node| node.name == *node_name) else {
        return Some(ServerDownProof::NodeGone(node_name.clone()));
    };
    if node.is_out_of_service() {
        return Some(ServerDownProof::NodeOutOfService(node_name.clone()));
    }

    let container =
        database_container(snapshot, member).filter(|_| node.readiness == NodeReady::Yes)?;
    let end = match &container.state {
        ContainerState::Terminated(end) => end,
        ContainerState::Waiting { .. } => container.last_termination.as_ref()?,
        ContainerState::Running { .. } | ContainerState::Unreported => return None,
    };

    Some(ServerDownProof::ContainerEnded {
        container: container.name.clone(),
        exit_code: end.exit_code,
    })
}

/// The node that holds the local volume of `pod`. Any earlier pod of the same name must have run on
/// that node.
fn node_of_local_volume<'a>(snapshot: &'a Snapshot, pod: &Pod) -> Option<&'a String> {
    let claims = snapshot.objects.claims.known()?;
    claims
        .iter()
        .find(|claim| pod.claim_names.contains(&claim.name) && claim.is_node_local == Some(true))?
        .selected_node
        .as_ref()
}

impl std::fmt::Display for ServerDownProof {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::ContainerEnded {
                container,
                exit_code,
            } => {
                write!(
                    f,
                    "its node says that the container {container} has ended (exit code {exit_code})"
                )
            }
            Self::NodeGone(node) => write!(f, "its node {node} no longer exists"),
            Self::NodeOutOfService(node) => write!(f, "its node {node} is marked out of service"),
        }
    }
}

#[cfg(test)]
mod tests;
