//! The commands that repair findings about replication.

use crate::decide::exit::Standing;
use crate::decide::finding::{Finding, NextCommand, Rule};
use crate::decide::rules::replication as rule;
use crate::decide::verdict::replication::gtids::lost;
use crate::decide::verdict::scene::Scene;
use crate::model::kubernetes::POD_NAME;
use crate::model::names::Ordinal;
use crate::model::server::Server;
use crate::model::topology::{Primary, Topology};

use super::{ordinals_of, rebuild_each};

/// The replica needs a copy of another server.
const NEEDS_COPY: &[&Rule] = &[
    &rule::SQL_STOPPED,
    &rule::PURGED,
    &rule::DIVERGED,
    &rule::OUT_OF_ORDER,
    &rule::DUPLICATE_KEY,
    &rule::ROW_MISSING,
    &rule::ERRANT,
];

/// The server has to become a replica of the primary.
const NEEDS_ATTACHING: &[&Rule] = &[&rule::WRONG_SOURCE, &rule::NOT_REPLICATING];

/// Whether the repair of this finding may have to wait until another server is back.
pub(super) fn depends_on_others(rule: &Rule) -> bool {
    let of_roles = [
        &rule::NO_PRIMARY,
        &rule::PRIMARY_READ_ONLY,
        &rule::TWO_WRITABLE,
        &rule::STOPPED,
    ];
    [&of_roles, NEEDS_COPY, NEEDS_ATTACHING]
        .concat()
        .contains(&rule)
}

fn primary(scene: &Scene) -> Option<Ordinal> {
    match scene.topology {
        Topology::Replication {
            primary: Primary::Pod(primary),
        } => Some(primary),
        Topology::Single => scene.up().next().map(|(ordinal, _)| ordinal),
        _ => None,
    }
}

/// The primary, if it responds and has all that it ever wrote. Otherwise the replicas may have the
/// only good copies, and even `START SLAVE` would discard their relay logs.
pub(super) fn running_primary(scene: &Scene) -> Option<Ordinal> {
    primary(scene).filter(|primary| {
        scene.standing(*primary) == Standing::Up && lost(scene.seen, *primary).is_empty()
    })
}

/// `failover`, if the finding is about the primary and no operator does that.
pub(super) fn fail_over_from(scene: &Scene, finding: &Finding) -> Option<NextCommand> {
    let primary = primary(scene).filter(|primary| scene.standing(*primary) != Standing::Up)?;
    let is_affected = ordinals_of(scene, finding).any(|ordinal| ordinal == primary);
    (is_affected && !is_operated(scene))
        .then(|| NextCommand::plugin(&format!("failover {}", scene.seen.target.name)))
}

fn is_operated(scene: &Scene) -> bool {
    scene.seen.objects.manager.operator().is_some()
}

pub(super) fn repair_commands(scene: &Scene, finding: &Finding) -> Vec<NextCommand> {
    let name = &scene.seen.target.name;
    if finding.rule == &rule::INDEPENDENT {
        return vec![NextCommand::plugin(&format!("verify-data {name}"))];
    }
    let Some(primary) = running_primary(scene) else {
        return Vec::new();
    };

    let others = || ordinals_of(scene, finding).filter(|ordinal| *ordinal != primary);
    match *finding.rule {
        _ if NEEDS_ATTACHING.contains(&finding.rule) && !is_operated(scene) => {
            vec![attach_all(scene, primary)]
        }
        _ if NEEDS_ATTACHING.contains(&finding.rule) || NEEDS_COPY.contains(&finding.rule) => {
            rebuild_each(&scene.names(others()))
        }
        rule::CHAINED if !is_operated(scene) => vec![attach_all(scene, primary)],
        rule::PRIMARY_READ_ONLY if finding.next.is_empty() => {
            make_operators_primary_writable(scene, primary)
                .into_iter()
                .collect()
        }
        rule::STOPPED => others()
            .map(|replica| start_replica(scene, replica))
            .collect(),
        rule::LAG => others()
            .map(|replica| show_threads(scene, replica))
            .collect(),
        rule::SERVICE_ELSEWHERE => point_services_to(scene, primary),
        _ => Vec::new(),
    }
}

fn server<'a>(scene: &Scene<'a>, ordinal: Ordinal) -> Option<&'a Server> {
    scene.member(ordinal)?.server.known().ok()
}

/// With the present primary, `switchover` only makes the other servers its replicas.
fn attach_all(scene: &Scene, primary: Ordinal) -> NextCommand {
    let (name, pod) = (&scene.seen.target.name, scene.pod_name(primary));
    NextCommand::plugin(&format!("switchover {name} --to {pod}"))
}

/// Only if mariadb-operator agrees on the primary and is not moving it, and all other servers are
/// read-only replicas.
fn make_operators_primary_writable(scene: &Scene, primary: Ordinal) -> Option<NextCommand> {
    let objects = &scene.seen.objects;
    let view = objects.manager.view()?;
    let is_settled = view.status.current_primary_index == Some(primary)
        && view
            .spec
            .primary_index
            .is_none_or(|wanted| wanted == primary)
        && !view.status.denies("PrimarySwitched")
        && objects
            .undertaking
            .known()
            .is_ok_and(|it| it.unfinished.is_none());

    let is_replica = |ordinal| {
        server(scene, ordinal).is_some_and(|server| server.read_only && !server.channels.is_empty())
    };
    let has_no_rival = scene
        .wanted()
        .all(|ordinal| (ordinal == primary) != is_replica(ordinal));

    let (name, pod) = (&scene.seen.target.name, scene.pod_name(primary));
    (is_settled && has_no_rival)
        .then(|| NextCommand::write(name, &pod, "SET GLOBAL read_only = OFF"))
}

/// Shows what the replica is applying, and what else keeps it busy.
fn show_threads(scene: &Scene, replica: Ordinal) -> NextCommand {
    let (name, pod) = (&scene.seen.target.name, scene.pod_name(replica));
    let query = "SELECT user, time, state, info FROM information_schema.PROCESSLIST";
    let words = ["sql", name, "--on", &pod, "-e", query];
    NextCommand::Plugin(words.map(str::to_owned).to_vec())
}

fn start_replica(scene: &Scene, replica: Ordinal) -> NextCommand {
    let has_named_channel = server(scene, replica)
        .is_some_and(|server| server.channels.iter().any(|it| !it.name.is_empty()));
    let statement = if has_named_channel {
        "START ALL SLAVES"
    } else {
        "START SLAVE"
    };
    NextCommand::write(&scene.seen.target.name, &scene.pod_name(replica), statement)
}

/// The patch for the only Service for writers, if it selects a read-only replica by its name.
fn point_services_to(scene: &Scene, primary: Ordinal) -> Vec<NextCommand> {
    let services = scene
        .seen
        .objects
        .services
        .known()
        .map_or(&[][..], Vec::as_slice);
    let mut by_name = services
        .iter()
        .filter(|service| !service.headless && !service.is_for_readers())
        .filter_map(|service| Some((&service.name, service.selector.get(POD_NAME)?)));
    let (Some((service, selected)), None) = (by_name.next(), by_name.next()) else {
        return Vec::new();
    };

    let selects_replica = Ordinal::of_pod(&scene.seen.target.name, selected)
        .and_then(|ordinal| server(scene, ordinal))
        .is_some_and(|server| server.read_only && !server.channels.is_empty());
    if is_operated(scene) || !selects_replica {
        return Vec::new();
    }

    let patch = serde_json::json!({"spec": {"selector": {POD_NAME: scene.pod_name(primary)}}});
    vec![NextCommand::kubectl(&format!(
        "patch service {service} --type=merge -p {patch}"
    ))]
}
