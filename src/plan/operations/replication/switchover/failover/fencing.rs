//! Checks whether the old primary is certain not to run (safety F1), and fences it if necessary.

use std::time::Duration;

use diagnose::evidence::exit::{ServerAvailability, database_container, server_availability};
use diagnose::recover::find_server_down_proof;
use diagnose::report::command::NextCommand;
use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::primary as rules;
use model::cluster::member_lookup::responding_server;
use model::cluster::replication_source::upstream_channel;
use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::kubernetes::{ContainerState, Node, NodeReady, OUT_OF_SERVICE_TAINT};
use model::names::Ordinal;
use model::replication::replica::{IoThreadState, ReplicationChannel, ServerError};

use crate::engine::decision::action::Action;
use crate::engine::decision::{Step, StepId};

/// Refuses a promotion if the old primary may still be running on its pod's node. `next_command` is
/// the command to suggest for retrying.
///
/// # Errors
/// Required information about the cluster could not be read.
pub(crate) fn refuse_if_primary_maybe_running(
    snapshot: &Snapshot,
    from: Ordinal,
    next_command: &NextCommand,
) -> Result<Option<Refusal>, Why> {
    if let ServerAvailability::Unknown(why @ (Why::Forbidden(_) | Why::NotRequested)) =
        server_availability(snapshot, from)
    {
        return Err(why.clone());
    }

    refuse_if_primary_node_unresponsive(
        snapshot,
        from,
        snapshot
            .members
            .get(&from)
            .and_then(|member| member.pod.as_ref()?.node.as_ref()),
        next_command,
    )
}

/// Refuses a promotion if the Kubernetes node `node_name` does not respond, because the old primary
/// may still be running there.
///
/// # Errors
/// The nodes could not be read.
pub(crate) fn refuse_if_primary_node_unresponsive(
    snapshot: &Snapshot,
    from: Ordinal,
    node_name: Option<&String>,
    next_command: &NextCommand,
) -> Result<Option<Refusal>, Why> {
    let Some(node_name) = node_name else {
        return Ok(None);
    };
    let nodes = snapshot.objects.nodes.required()?;
    Ok(nodes
        .iter()
        .find(|node| node.name == *node_name && is_node_unresponsive(node))
        .map(|node| unresponsive_node_refusal(snapshot, from, node, next_command)))
}

/// Refuses a failover while any Kubernetes node is unresponsive. Used when the old primary's last
/// node is unknown, because its pod is missing or has never run. A force-deleted earlier pod could
/// still be running on the unresponsive node.
#[must_use]
pub fn refuse_if_any_node_unresponsive(
    snapshot: &Snapshot,
    from: Ordinal,
    nodes: &[Node],
) -> Option<Refusal> {
    nodes
        .iter()
        .find(|node| is_node_unresponsive(node))
        .map(|node| {
            let retry = Verb::Failover.command(&snapshot.target.name);
            unresponsive_node_refusal(snapshot, from, node, &retry)
        })
}

fn is_node_unresponsive(node: &Node) -> bool {
    node.readiness != NodeReady::Yes && !node.is_out_of_service()
}

fn unresponsive_node_refusal(
    snapshot: &Snapshot,
    from: Ordinal,
    node: &Node,
    next_command: &NextCommand,
) -> Refusal {
    let node = &node.name;
    let pod = snapshot.pod_name(from);
    let summary =
        format!("the node {node} does not respond, so {pod} may still run there and accept writes");
    Refusal::new(&rules::PRIMARY_MAY_RUN, summary)
        .with_evidence([format!(
            "node {node}: NotReady. Add the taint only when you know that the machine is off, \
             and remove it when the machine is back"
        )])
        .suggest_kubectl(&format!(
            "taint node {node} {OUT_OF_SERVICE_TAINT}=nodeshutdown:NoExecute"
        ))
        .with_commands(vec![next_command.clone()])
}

/// Whether the primary responds, but a network partition keeps all replicas from connecting to it:
/// a switchover is not possible then.
pub(crate) fn is_primary_isolated(snapshot: &Snapshot, from: Ordinal) -> bool {
    /// After a restart of the primary, replicas report a network error until their next attempt:
    /// `MASTER_CONNECT_RETRY` is 60 s by default.
    const RECONNECT_GRACE_PERIOD: Duration = Duration::from_secs(70);

    // The first attempt after a time-out has no error until it fails.
    let is_cut_off = |channel: &ReplicationChannel| {
        channel.io_thread == IoThreadState::Connecting
            && channel
                .io_error
                .as_ref()
                .is_none_or(ServerError::is_network_error)
    };

    let mut channels = snapshot
        .expected_members()
        .filter_map(|(ordinal, _)| upstream_channel(snapshot, ordinal))
        .peekable();
    responding_server(snapshot, from).is_some_and(|primary| primary.uptime > RECONNECT_GRACE_PERIOD)
        && channels.peek().is_some()
        && channels.all(is_cut_off)
}

/// Whether the server has ever started in its current pod. If so, this pod has mounted the volume,
/// which proves that no earlier pod of the same name still uses it.
#[must_use]
pub(crate) fn has_run_in_current_pod(snapshot: &Snapshot, from: Ordinal) -> bool {
    let container = snapshot
        .members
        .get(&from)
        .and_then(|member| database_container(snapshot, member));
    let is_waiting = |state: &ContainerState| {
        matches!(
            state,
            ContainerState::Waiting { .. } | ContainerState::Unreported
        )
    };
    container.is_some_and(|container| {
        !is_waiting(&container.state) || container.last_termination.is_some()
    })
}

/// Whether the old primary's pod has to be deleted before another server is promoted: its container
/// runs, and may accept writes at any moment.
#[must_use]
pub fn must_be_fenced(snapshot: &Snapshot, from: Ordinal) -> bool {
    find_server_down_proof(snapshot, from).is_none()
        && !matches!(
            server_availability(snapshot, from),
            ServerAvailability::Down
        )
}

pub(crate) fn fence_old_primary_step(snapshot: &Snapshot, from: Ordinal) -> Step {
    let pod = snapshot.pod_name(from);
    let description = (
        format!("delete the pod {pod} with a grace period of 1 s"),
        ", so that its server cannot accept writes any more",
    );
    Step::new(
        StepId::Fence(from),
        description,
        Action::FencePod {
            ordinal: from,
            hold: None,
        },
    )
    .into_irreversible()
}
