//! Whether the old primary is certain not to run (safety F1), and what has to be done about it first.

use std::time::Duration;

use crate::decide::exit::{Standing, database, standing};
use crate::decide::operation::action::Action;
use crate::decide::operation::formation::server;
use crate::decide::operation::plan::{Refusal, Step};
use crate::decide::recover::proof;
use crate::decide::rules::primary as rules;
use crate::model::fact::Why;
use crate::model::kubernetes::{ContainerState, Node, NodeReady, OUT_OF_SERVICE};
use crate::model::names::Ordinal;
use crate::model::replica::{Channel, IoThread};
use crate::model::snapshot::Snapshot;
use crate::model::source::upstream;

/// The refusal while nothing proves that the old primary does not run on the node of its pod. `next`: the command that continues.
///
/// # Errors
/// A fact that is needed is not known.
pub fn may_run(seen: &Snapshot, from: Ordinal, next: &str) -> Result<Option<Refusal>, Why> {
    if let Standing::Unseen(why @ (Why::Forbidden(_) | Why::NotAsked)) = standing(seen, from) {
        return Err(why.clone());
    }
    may_run_on(
        seen,
        from,
        seen.members
            .get(&from)
            .and_then(|member| member.pod.as_ref()?.node.as_ref()),
        next,
    )
}

/// The same for the node of this name.
///
/// # Errors
/// The nodes are not known.
pub fn may_run_on(
    seen: &Snapshot,
    from: Ordinal,
    name: Option<&String>,
    next: &str,
) -> Result<Option<Refusal>, Why> {
    let Some(name) = name else { return Ok(None) };
    let nodes = seen.objects.nodes.known().map_err(Clone::clone)?;
    Ok(nodes
        .iter()
        .find(|node| node.name == *name && is_unresponsive(node))
        .map(|node| on_node(seen, from, node, next)))
}

/// The same of a server that has not run in the pod that it has now, if it has one: an earlier pod that was deleted by force leaves its
/// server running on a node that does not respond. `nodes`: all of the Kubernetes cluster.
#[must_use]
pub fn may_run_elsewhere(seen: &Snapshot, from: Ordinal, nodes: &[Node]) -> Option<Refusal> {
    nodes
        .iter()
        .find(|node| is_unresponsive(node))
        .map(|node| on_node(seen, from, node, "failover"))
}

fn is_unresponsive(node: &Node) -> bool {
    node.ready != NodeReady::Yes && !node.is_out_of_service()
}

fn on_node(seen: &Snapshot, from: Ordinal, node: &Node, next: &str) -> Refusal {
    let (node, pod) = (&node.name, seen.pod_name(from));
    let summary =
        format!("the node {node} does not respond, so {pod} may still run there and accept writes");
    Refusal::new(&rules::PRIMARY_MAY_RUN, summary)
        .because([format!(
            "node {node}: NotReady. Add the taint only when you know that the machine is off"
        )])
        .kubectl(&format!(
            "taint node {node} {OUT_OF_SERVICE}=nodeshutdown:NoExecute"
        ))
        .plugin(&format!("{next} {}", seen.target.name))
}

/// Whether the primary responds, but a network partition keeps all replicas from connecting to it: a switchover is not possible then.
pub fn is_isolated(seen: &Snapshot, from: Ordinal) -> bool {
    /// Errors of the client library: no connection, unknown host, connection lost.
    const NETWORK: [u32; 4] = [2002, 2003, 2005, 2013];
    /// After a restart of the primary, replicas report the same until their next attempt: `MASTER_CONNECT_RETRY` is 60 s by default.
    const RECONNECTED: Duration = Duration::from_secs(70);
    // The first attempt after a time-out has no error until it fails.
    let is_cut_off = |channel: &Channel| {
        channel.io == IoThread::Connecting
            && channel
                .io_error
                .as_ref()
                .is_none_or(|error| NETWORK.contains(&error.code))
    };
    let mut channels = seen
        .expected()
        .filter_map(|(ordinal, _)| upstream(seen, ordinal))
        .peekable();
    server(seen, from).is_some_and(|primary| primary.uptime > RECONNECTED)
        && channels.peek().is_some()
        && channels.all(is_cut_off)
}

/// Whether the server has run in the pod that it has now. Its volume was there then, so no earlier pod of the same name has it.
#[must_use]
pub fn has_started(seen: &Snapshot, from: Ordinal) -> bool {
    let container = seen
        .members
        .get(&from)
        .and_then(|member| database(seen, member));
    let waits = |state: &ContainerState| {
        matches!(
            state,
            ContainerState::Waiting { .. } | ContainerState::Unreported
        )
    };
    container.is_some_and(|container| !waits(&container.state) || container.last_end.is_some())
}

/// Whether its pod has to be deleted before another server is promoted: its container runs, and may accept writes at any moment.
pub fn must_be_fenced(seen: &Snapshot, from: Ordinal) -> bool {
    proof(seen, from).is_none() && !matches!(standing(seen, from), Standing::Down)
}

pub fn fence(seen: &Snapshot, from: Ordinal) -> Step {
    let pod = seen.pod_name(from);
    let say = format!(
        "delete the pod {pod} with a grace period of 1 s, so that its server cannot accept writes any more"
    );
    Step::new(format!("fence {pod}"), say, Action::Fence { ordinal: from }).without_return()
}
