//! The commands that bring pods back: hung ones, those without a volume, and all after a scale to 0.

use crate::decide::finding::{Finding, NextCommand};
use crate::decide::verdict::galera;
use crate::decide::verdict::scene::Scene;
use crate::decide::volumes::members;
use crate::model::kubernetes::{Claim, PodManagement};
use crate::model::names::Ordinal;
use crate::model::operator::ClusterMode;

use super::{ordinals_of, replication};

/// For a StatefulSet that another client has scaled to 0. Only the volumes show whether it is a
/// Galera cluster: `galera recover` reads them, and prints how to start any other kind.
pub(super) fn start_unrecorded(scene: &Scene) -> Vec<NextCommand> {
    let name = &scene.seen.target.name;
    let declared_mode = scene.seen.objects.manager.view().map(|view| view.spec.mode);

    let start = NextCommand::plugin(&match (declared_mode, members(scene.seen)) {
        (Some(ClusterMode::Galera), _) => format!("galera recover {name}"),
        (None, Some(count @ 2..)) => format!("galera recover {name} --replicas {count}"),
        _ => format!("start {name}"),
    });
    delete_stuck_pods(scene)
        .into_iter()
        .chain([start])
        .collect()
}

/// With `OrderedReady`, a scale to 0 stops at pods that are not Ready (safety B1).
fn delete_stuck_pods(scene: &Scene) -> Option<NextCommand> {
    let set = &scene.seen.objects.stateful_set;
    let is_stuck = set.pod_management == PodManagement::OrderedReady
        && scene.pods().filter(|(_, pod)| !pod.ready).count() > 1
        && !galera::has_primary(scene);
    let keeps_data = !set.deletes_claims_when_scaled
        && scene
            .pods()
            .all(|(ordinal, _)| data_outlives_pod(scene, ordinal));

    let names: Vec<&str> = scene.pods().map(|(_, pod)| pod.name.as_str()).collect();
    (is_stuck && keeps_data && scene.is_galera())
        .then(|| NextCommand::kubectl(&format!("delete pod {}", names.join(" "))))
}

/// `restart` requires that all other servers are healthy and that no operation is unfinished. So
/// where the cluster is known to continue without the pod, the pod is simply deleted.
pub(super) fn restart_hung_servers(scene: &Scene, finding: &Finding) -> Vec<NextCommand> {
    let restart = |ordinal| {
        let (name, pod) = (&scene.seen.target.name, scene.pod_name(ordinal));
        if can_be_spared(scene, ordinal) {
            NextCommand::kubectl(&format!("delete pod {pod}"))
        } else {
            NextCommand::plugin(&format!("restart {name} --pod {pod}"))
        }
    };

    ordinals_of(scene, finding)
        .filter(|ordinal| data_outlives_pod(scene, *ordinal))
        .map(restart)
        .collect()
}

/// Whether it is a replica of a running primary, or a Galera member that the others keep their
/// quorum without, and that joins them at its next start.
fn can_be_spared(scene: &Scene, ordinal: Ordinal) -> bool {
    if !scene.is_galera() {
        return replication::running_primary(scene).is_some_and(|primary| primary != ordinal)
            && (scene.files(ordinal)).is_some_and(|disk| disk.starts_read_only != Some(false));
    }

    let layout = &scene.seen.objects.stateful_set.layout;
    let joins_again = layout.bootstrap_switches.is_empty()
        && (scene.files(ordinal)).is_some_and(|disk| disk.bootstrap_switches.is_empty());
    let keeps_quorum = scene.groups.primaries().any(|component| {
        component
            .ordinals
            .iter()
            .all(|other| scene.serves(*other) == Some(true))
            && match component.others.len() {
                0 => true,
                1 => component
                    .quorum(scene.seen)
                    .is_some_and(|quorum| quorum.spare() > 0),
                _ => false,
            }
    });
    joins_again && keeps_quorum
}

fn claims_of<'a>(scene: &Scene<'a>, ordinal: Ordinal) -> Option<impl Iterator<Item = &'a Claim>> {
    let names = &scene.pod(ordinal)?.claims;
    let claims = scene.seen.objects.claims.known().ok()?;
    Some(claims.iter().filter(|claim| names.contains(&claim.name)))
}

fn data_outlives_pod(scene: &Scene, ordinal: Ordinal) -> bool {
    let stays = |claim: &Claim| claim.deletion.is_none() && claim.deleted_with.is_none();
    scene.seen.lost_with_pod(ordinal).is_none()
        && claims_of(scene, ordinal).is_some_and(|mut claims| claims.all(stays))
}

/// For pods that wait for a volume on the disk of a node that is down, while a server that can be
/// copied runs.
pub(super) fn replace_lost_volumes(scene: &Scene, finding: &Finding) -> Vec<NextCommand> {
    if !super::can_be_copied(scene, finding) {
        return Vec::new();
    }

    let is_lost = |claim: &Claim| claim.is_local == Some(true) && scene.seen.is_node_down(claim);
    ordinals_of(scene, finding)
        .filter(|ordinal| claims_of(scene, *ordinal).is_some_and(|mut claims| claims.any(is_lost)))
        .map(|ordinal| format!("rebuild {} --new-volume", scene.pod_name(ordinal)))
        .map(|line| NextCommand::plugin(&line))
        .collect()
}
