//! The commands that bring pods back: hung ones, those without a volume, and all after a scale to
//! 0.

use model::cluster::topology::Topology;
use model::kubernetes::{Claim, Node, NodeReady, PodManagement};
use model::names::Ordinal;
use model::operator::ClusterMode;

use crate::report::command::NextCommand;
use crate::report::command::Verb;
use crate::report::finding::Finding;
use crate::verdict::context::VerdictContext;
use crate::verdict::galera;
use crate::volumes::data_volume::member_count_from_claims;

use super::{affected_ordinals, replication};

/// Returns the commands that start a StatefulSet that was scaled to 0 without this plugin. For a
/// possible Galera cluster, they suggest `galera recover`. That command reads the volumes, and
/// prints how to start the cluster if it is not Galera.
pub(super) fn commands_to_start_from_zero(context: &VerdictContext) -> Vec<NextCommand> {
    let name = &context.snapshot.target.name;
    let declared_mode = context.snapshot.mariadb_object().map(|view| view.spec.mode);

    // Otherwise `start` reads the volumes, and names the recovery if they are those of Galera.
    let is_galera = context
        .snapshot
        .workloads()
        .any(|it| !it.pod_layout.galera_indicators.is_empty())
        || Topology::from_snapshot(context.snapshot) == Topology::Galera;
    let start = NextCommand::plugin(&match (
        declared_mode,
        member_count_from_claims(context.snapshot),
    ) {
        (Some(ClusterMode::Galera), _) => format!("galera recover {name}"),
        (None, Some(count @ 2..)) if is_galera => {
            format!("galera recover {name} --replicas {count}")
        }
        _ => format!("start {name}"),
    });
    let mut commands = Vec::new();
    commands.extend(delete_stuck_pods_command(context));
    commands.push(start);
    commands
}

/// Returns the command that deletes the pods that remain after a scale to 0. With `OrderedReady`,
/// the StatefulSet controller stops scaling down while pods are not Ready (safety B1).
fn delete_stuck_pods_command(context: &VerdictContext) -> Option<NextCommand> {
    let set = context.snapshot.target_workload();
    let is_stuck = set.pod_management == PodManagement::OrderedReady
        && context.pods().filter(|(_, pod)| !pod.is_ready).count() > 1
        && !galera::has_primary_component(context);
    let keeps_data = !set.deletes_claims_when_scaled
        && context
            .pods()
            .all(|(ordinal, _)| data_outlives_pod(context, ordinal));

    let names: Vec<&str> = context.pods().map(|(_, pod)| pod.name.as_str()).collect();
    (is_stuck && keeps_data && context.is_galera()).then(|| NextCommand::delete_pods(names))
}

/// Returns the commands that restart hung servers. A plain `kubectl delete pod` is used if the
/// cluster can continue without the pod. The plugin's `restart` would require all other servers to
/// be healthy, and no unfinished operation.
pub(super) fn restart_hung_server_commands(
    context: &VerdictContext,
    finding: &Finding,
) -> Vec<NextCommand> {
    let restart = |ordinal| {
        let name = &context.snapshot.target.name;
        let pod = context.pod_name(ordinal);
        if can_continue_without(context, ordinal) {
            NextCommand::replace_pod(context.snapshot, ordinal)
        } else {
            Verb::Restart.command(&format!("{name} --pod {pod}"))
        }
    };

    affected_ordinals(context, finding)
        .filter(|ordinal| data_outlives_pod(context, *ordinal))
        .map(restart)
        .collect()
}

/// Whether the cluster keeps working without this server. True for a replica of a running primary.
/// Also true for a Galera member that is not needed for the quorum and rejoins at its next start.
fn can_continue_without(context: &VerdictContext, ordinal: Ordinal) -> bool {
    if !context.is_galera() {
        return replication::intact_running_primary(context)
            .is_some_and(|primary| primary != ordinal)
            && (context.data_dir_state(ordinal))
                .is_some_and(|disk| disk.starts_read_only != Some(false));
    }

    let layout = context.snapshot.layout_of(ordinal);
    let joins_again = layout.bootstrap_settings.is_empty()
        && (context.data_dir_state(ordinal)).is_some_and(|disk| disk.bootstrap_settings.is_empty());
    let keeps_quorum = context.components.primary_components().any(|component| {
        component
            .ordinals
            .iter()
            .all(|other| context.can_serve_clients(*other) == Some(true))
            && match component.unconfirmed_members.len() {
                0 => true,
                1 => component
                    .quorum(context.snapshot)
                    .is_some_and(|quorum| quorum.tolerated_failures() > 0),
                _ => false,
            }
    });
    joins_again && keeps_quorum
}

fn pod_claims<'a>(
    context: &VerdictContext<'a>,
    ordinal: Ordinal,
) -> Option<impl Iterator<Item = &'a Claim>> {
    let names = &context.pod(ordinal)?.claim_names;
    let claims = context.snapshot.objects.claims.known()?;
    Some(claims.iter().filter(|claim| names.contains(&claim.name)))
}

fn data_outlives_pod(context: &VerdictContext, ordinal: Ordinal) -> bool {
    let is_retained =
        |claim: &Claim| claim.deletion_timestamp.is_none() && claim.owner_pod.is_none();
    context.snapshot.folder_lost_with_pod(ordinal).is_none()
        && pod_claims(context, ordinal).is_some_and(|mut claims| claims.all(is_retained))
}

/// Returns the commands for pods that cannot be scheduled because of the node of their volume.
pub(super) fn scheduling_commands(context: &VerdictContext, finding: &Finding) -> Vec<NextCommand> {
    let has_volume = |node: &Node| {
        affected_ordinals(context, finding)
            .filter_map(|ordinal| pod_claims(context, ordinal))
            .flatten()
            .any(|claim| claim.selected_node.as_ref() == Some(&node.name))
    };
    let nodes = context.snapshot.objects.nodes.known().into_iter().flatten();
    let untaint: Vec<NextCommand> = nodes
        .filter(|node| node.readiness == NodeReady::Yes && node.is_out_of_service())
        .filter(|node| has_volume(node))
        .map(|node| NextCommand::kubectl(&node.untaint_arguments()))
        .collect();
    if untaint.is_empty() {
        rebuild_on_new_volume_commands(context, finding)
    } else {
        untaint
    }
}

/// Returns `rebuild --new-volume` commands for pods whose local volume is on a node that is down.
/// Empty if no running server can provide a copy of the data.
fn rebuild_on_new_volume_commands(context: &VerdictContext, finding: &Finding) -> Vec<NextCommand> {
    if !super::has_server_to_rebuild_from(context, finding) {
        return Vec::new();
    }

    let is_lost =
        |claim: &Claim| claim.is_node_local == Some(true) && context.snapshot.is_node_down(claim);
    affected_ordinals(context, finding)
        .filter(|ordinal| {
            pod_claims(context, *ordinal).is_some_and(|mut claims| claims.any(is_lost))
        })
        .map(|ordinal| format!("rebuild {} --new-volume", context.pod_name(ordinal)))
        .map(|line| NextCommand::plugin(&line))
        .collect()
}
