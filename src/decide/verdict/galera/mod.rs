//! Galera: which member is in which component, by sets of members.

mod files;
mod load;
mod members;
mod transfer;

pub(super) use load::mixed_versions;

use std::collections::BTreeSet;

use crate::decide::finding::Finding;
use crate::decide::rules::galera as rule;
use crate::model::galera::{Component, OtherMemberKind};
use crate::model::names::Ordinal;
use crate::model::server::{Galera, Server};
use crate::model::wsrep::{ClusterStatus, LocalState, WsrepStatus};

use crate::decide::exit::Standing;
use crate::decide::verdict::scene::{Scene, list, verb};

pub(super) fn findings(scene: &Scene) -> Vec<Finding> {
    if !scene.is_galera() {
        return Vec::new();
    }
    let mut found = sets(scene);
    found.extend(no_primary(scene));
    found.extend(not_in_view(scene));
    found.extend(outsiders(scene));
    found.extend(votes(scene));
    let files = files::findings(scene);
    found.extend(members::findings(scene, &files));
    found.extend(transfer::findings(scene));
    found.extend(files);
    found.extend(load::findings(scene));
    found
}

/// How many members are in order, when there is one primary component.
pub(super) fn shape(scene: &Scene) -> Option<String> {
    let [_] = primaries(scene).as_slice() else {
        return None;
    };
    let wanted: BTreeSet<Ordinal> = scene.wanted().collect();
    let synced = up(scene)
        .filter(|(ordinal, galera)| wanted.contains(ordinal) && galera.status.is_synced())
        .count();
    Some(format!(
        "{synced} of {} members Synced in one primary component",
        wanted.len()
    ))
}

/// Whether clients can use this member.
pub(super) fn serves(status: &WsrepStatus) -> Option<bool> {
    match (&status.cluster_status, &status.local_state) {
        (ClusterStatus::Primary, LocalState::Synced) => Some(status.serves()),
        (ClusterStatus::Primary, LocalState::Inconsistent) => Some(false),
        (ClusterStatus::Primary, _) => None,
        _ => Some(false),
    }
}

/// The Galera state of every server that responded and has one.
fn up<'a>(scene: &Scene<'a>) -> impl Iterator<Item = (Ordinal, &'a Galera)> + use<'a> {
    scene
        .up()
        .filter_map(|(ordinal, server): (_, &Server)| Some((ordinal, server.galera.as_ref()?)))
}

fn primaries<'a>(scene: &'a Scene) -> Vec<&'a Component> {
    scene.groups.primaries().collect()
}

/// The pods in the view of a component, with those that do not respond.
fn inside(component: &Component) -> BTreeSet<Ordinal> {
    let unresponsive = component.others.iter().filter_map(|other| match other.who {
        OtherMemberKind::Unresponsive(ordinal) => Some(ordinal),
        OtherMemberKind::Arbitrator | OtherMemberKind::Elsewhere(_) | OtherMemberKind::Stranger => {
            None
        }
    });
    component
        .ordinals
        .iter()
        .copied()
        .chain(unresponsive)
        .collect()
}

pub(super) fn has_primary(scene: &Scene) -> bool {
    up(scene).any(|(_, galera)| galera.status.is_primary())
}

/// Pods whose servers may run although they do not respond.
fn unseen(scene: &Scene) -> Vec<Ordinal> {
    let hidden = |ordinal: &Ordinal| {
        matches!(scene.standing(*ordinal), Standing::Unseen(_))
            || (scene.standing(*ordinal) == Standing::Hung)
    };
    scene.seen.members.keys().copied().filter(hidden).collect()
}

/// Adds one value of each member as evidence.
fn say<'a>(
    scene: &Scene<'a>,
    mut finding: Finding,
    what: &str,
    of: impl Fn(Ordinal, &'a Galera) -> Option<String>,
) -> Finding {
    for (ordinal, galera) in up(scene) {
        if let Some(value) = of(ordinal, galera) {
            finding = finding.seen(format!("{what} on {}", scene.pod_name(ordinal)), value);
        }
    }
    finding
}

/// The names in a member's own view of the cluster.
fn view(galera: &Galera) -> String {
    galera
        .view
        .iter()
        .map(|member| member.name.as_str())
        .collect::<Vec<_>>()
        .join(", ")
}

/// Split brain, two clusters, renegotiation, zero UUID: how the primary components relate to each other.
fn sets(scene: &Scene) -> Vec<Finding> {
    let mut found = Vec::new();
    let zero: Vec<Ordinal> = up(scene)
        .filter(|(_, galera)| {
            galera.status.is_primary() && galera.status.cluster_state_uuid.is_nil()
        })
        .map(|(ordinal, _)| ordinal)
        .collect();
    if !zero.is_empty() {
        let names = scene.names(zero.iter().copied());
        let summary = format!(
            "the cluster of {} has a zero UUID: the data of its members was never compared",
            list(&names)
        );
        let finding = Finding::new(&rule::ZERO_UUID, summary);
        let finding = say(
            scene,
            finding,
            "wsrep_cluster_state_uuid, wsrep_last_committed",
            |ordinal, galera| {
                let position = galera
                    .status
                    .last_committed
                    .map_or_else(|| "-1".to_owned(), |seqno| seqno.to_string());
                zero.contains(&ordinal)
                    .then(|| format!("{}, {position}", galera.status.cluster_state_uuid))
            },
        );
        found.push(finding.about(names));
    }

    let moving = |galera: &Galera| {
        galera
            .status
            .evs_state
            .as_deref()
            .is_some_and(|state| state != "OPERATIONAL")
    };
    let settled = !up(scene).any(|(_, galera)| moving(galera));
    let split = scene.groups.split_brain();
    if !split.is_empty() && settled {
        found.push(split_brain(scene, &split));
    } else if !split.is_empty() || !settled || scene.groups.unsettled() || conf_ids_differ(scene) {
        let finding = Finding::new(
            &rule::RENEGOTIATING,
            "membership is being renegotiated: check again in ten seconds",
        );
        let finding = say(scene, finding, "wsrep_evs_state, view", |_, galera| {
            Some(format!(
                "{}; {}",
                galera.status.evs_state.as_deref().unwrap_or("none"),
                view(galera)
            ))
        });
        found.push(finding.plugin(&scene.status_command()));
    }
    found
}

/// Whether members of one component have different `wsrep_cluster_conf_id`s: one of them does not know the newest view yet.
fn conf_ids_differ(scene: &Scene) -> bool {
    scene.groups.primaries().any(|component| {
        let ids: BTreeSet<Option<u64>> = up(scene)
            .filter(|(ordinal, galera)| {
                component.ordinals.contains(ordinal) && galera.status.is_primary()
            })
            .map(|(_, galera)| galera.status.conf_id)
            .collect();
        ids.len() > 1
    })
}

fn split_brain(scene: &Scene, primaries: &[&Component]) -> Finding {
    let histories: BTreeSet<_> = primaries
        .iter()
        .map(|component| component.state_uuid)
        .collect();
    let groups: Vec<String> = primaries
        .iter()
        .map(|component| {
            format!(
                "[{}]",
                list(&scene.names(component.ordinals.iter().copied()))
            )
        })
        .collect();
    let (rule, what) = if histories.len() > 1 {
        (&rule::TWO_CLUSTERS, "two clusters with different histories")
    } else {
        (&rule::SPLIT_BRAIN, "split brain")
    };
    let finding = Finding::new(
        rule,
        format!("{what}: {} are separate primary components", list(&groups)),
    );
    let finding = say(scene, finding, "state UUID, view", |_, galera| {
        galera
            .status
            .is_primary()
            .then(|| format!("{}; {}", galera.status.cluster_state_uuid, view(galera)))
    });
    let all: BTreeSet<Ordinal> = primaries
        .iter()
        .flat_map(|component| component.ordinals.iter().copied())
        .collect();
    finding.about(scene.names(all))
}

/// No member that responds is Primary.
fn no_primary(scene: &Scene) -> Option<Finding> {
    let answering: Vec<Ordinal> = up(scene).map(|(ordinal, _)| ordinal).collect();
    if answering.is_empty() || has_primary(scene) {
        return None;
    }
    let names = scene.names(answering);
    let hidden = scene.names(unseen(scene));
    let (rule, summary) = if hidden.is_empty() {
        (
            &rule::NO_PRIMARY,
            format!(
                "no primary component: {} {} no statements",
                list(&names),
                verb(&names, "accepts", "accept")
            ),
        )
    } else {
        let summary = format!(
            "no member that responds is Primary; {} could not be queried, and may be Primary",
            list(&hidden)
        );
        (&rule::NO_PRIMARY_SEEN, summary)
    };
    let finding = say(
        scene,
        Finding::new(rule, summary),
        "wsrep_cluster_status, live members",
        |_, galera| {
            let live: Vec<&str> = galera
                .status
                .incoming_addresses
                .iter()
                .map(String::as_str)
                .collect();
            Some(format!(
                "{}; {}",
                status_name(&galera.status),
                if live.is_empty() {
                    "none".to_owned()
                } else {
                    live.join(", ")
                }
            ))
        },
    );
    Some(finding.about(names))
}

fn status_name(status: &WsrepStatus) -> &str {
    match &status.cluster_status {
        ClusterStatus::Primary => "Primary",
        ClusterStatus::NonPrimary => "non-Primary",
        ClusterStatus::Disconnected => "Disconnected",
        ClusterStatus::Other(other) => other,
    }
}

/// Pods that could not be queried, and that the only primary component does not list.
fn not_in_view(scene: &Scene) -> Option<Finding> {
    let [component] = primaries(scene)[..] else {
        return None;
    };
    let inside = inside(component);
    let lost: Vec<Ordinal> = unseen(scene)
        .into_iter()
        .filter(|ordinal| !inside.contains(ordinal) && !scene.on_bad_node(*ordinal))
        .collect();
    if lost.is_empty() {
        return None;
    }
    let names = scene.names(lost);
    let finding = Finding::new(
        &rule::NOT_IN_VIEW,
        format!(
            "the cluster runs without {}, which could not be queried",
            list(&names)
        ),
    );
    let finding = say(scene, finding, "wsrep_cluster_members", |_, galera| {
        galera.status.is_primary().then(|| view(galera))
    });
    Some(
        finding
            .kubectl(&format!("logs {} --tail=50", names[0]))
            .about(names),
    )
}

/// Members of a primary component that are not pods of this StatefulSet.
fn outsiders(scene: &Scene) -> Vec<Finding> {
    let mut found = Vec::new();
    for component in scene.groups.primaries() {
        let who = |who: OtherMemberKind| {
            component
                .others
                .iter()
                .filter(move |other| other.who == who)
        };
        let empty_addresses = up(scene)
            .filter(|(ordinal, _)| component.ordinals.contains(ordinal))
            .map(|(_, galera)| {
                galera
                    .status
                    .incoming_addresses
                    .iter()
                    .filter(|address| address.is_empty())
                    .count()
            })
            .max();
        let arbitrators = who(OtherMemberKind::Arbitrator)
            .count()
            .max(empty_addresses.unwrap_or(0));
        let views = |finding| {
            say(
                scene,
                finding,
                "wsrep_cluster_members",
                |ordinal, galera| component.ordinals.contains(&ordinal).then(|| view(galera)),
            )
        };
        if arbitrators > 0 {
            let finding = Finding::new(
                &rule::ARBITRATOR,
                format!("{arbitrators} of the votes come from arbitrators without data"),
            );
            found.push(say(
                scene,
                finding,
                "wsrep_incoming_addresses",
                |_, galera| Some(galera.status.incoming_addresses.join(",")),
            ));
        }
        let strangers: Vec<String> = who(OtherMemberKind::Stranger)
            .map(|member| format!("{} ({})", member.name, member.address))
            .collect();
        if !strangers.is_empty() {
            let summary = format!(
                "the cluster has members outside of this StatefulSet: {}",
                list(&strangers)
            );
            found.push(views(Finding::new(&rule::OUTSIDER, summary)));
        }
    }
    found
}

/// What the loss of one more member would do.
fn votes(scene: &Scene) -> Option<Finding> {
    let [component] = primaries(scene)[..] else {
        return None;
    };
    let quorum = component.quorum(scene.seen)?;
    let inside = inside(component);
    let wanted: Vec<Ordinal> = scene.wanted().collect();
    let away: Vec<Ordinal> = wanted
        .iter()
        .copied()
        .filter(|ordinal| !inside.contains(ordinal))
        .collect();
    let (rule, summary) = if quorum.spare() == 0 && !away.is_empty() {
        let left = wanted.len() - away.len();
        let summary = format!(
            "one more loss stops all writes: {left} of {} members are left in the primary component",
            wanted.len()
        );
        (&rule::MARGIN_GONE, summary)
    } else if away.is_empty() && quorum.total().is_multiple_of(2) {
        (
            &rule::EVEN_SIZE,
            format!(
                "the cluster has an even number of votes ({})",
                quorum.total()
            ),
        )
    } else {
        return None;
    };
    let finding = Finding::new(rule, summary)
        .seen("wsrep_cluster_weight", quorum.total())
        .seen("members that may fail at the same time", quorum.spare());
    Some(finding.about(scene.names(away)))
}
