//! Plans which helper pods to create, and explains why a member cannot have one.

use std::collections::{BTreeMap, BTreeSet};

use model::cluster::member_lookup::member_pod;
use model::cluster::snapshot::{Member, Snapshot};
use model::fact::{Fact, Why};
use model::kubernetes::{Node, NodeReady};
use model::names::Ordinal;

use crate::evidence::exit::{database_container, is_container_running};

use super::{Helper, HelperBuilder, HelperKind};

#[derive(Clone, Debug, Default, PartialEq)]
pub struct HelperPlan {
    pub helpers: Vec<Helper>,
    /// The members for which a required helper pod cannot be created, each with the reason.
    pub obstacle_by_member: BTreeMap<Ordinal, String>,
}

/// The ordinals whose files only a helper pod can read, because they have no pod or their container
/// does not run.
pub fn ordinals_needing_helper(snapshot: &Snapshot) -> impl Iterator<Item = Ordinal> {
    let unread = snapshot
        .members
        .iter()
        .filter(|(_, member)| matches!(member.data_dir, Fact::Unknown(Why::NotRunning(_))));
    unread.map(|(ordinal, _)| *ordinal)
}

/// Plans a read-only helper pod for each member whose files cannot be read in its own pod.
/// `claim_nodes` maps a PVC to the only node that can mount it, if known.
#[must_use]
pub fn plan_file_reading_helpers(
    snapshot: &Snapshot,
    builder: HelperBuilder<'_>,
    claim_nodes: &BTreeMap<String, Node>,
) -> HelperPlan {
    plan_helpers(
        snapshot,
        builder,
        HelperKind::Inspect,
        ordinals_needing_helper(snapshot),
        claim_nodes,
    )
}

/// Plans a read-only helper pod for the volume of each of `ordinals`. These may include ordinals
/// that the StatefulSet no longer has.
#[must_use]
pub fn plan_reading_helpers_for_ordinals(
    snapshot: &Snapshot,
    builder: HelperBuilder<'_>,
    ordinals: &[Ordinal],
    claim_nodes: &BTreeMap<String, Node>,
) -> HelperPlan {
    plan_helpers(
        snapshot,
        builder,
        HelperKind::Inspect,
        ordinals.iter().copied(),
        claim_nodes,
    )
}

/// Plans a helper pod that recovers the Galera position for each of `ordinals`. The snapshot must
/// already contain the files of these members.
#[must_use]
pub fn plan_position_recovery_helpers(
    snapshot: &Snapshot,
    builder: HelperBuilder<'_>,
    ordinals: &BTreeSet<Ordinal>,
) -> HelperPlan {
    plan_helpers(
        snapshot,
        builder,
        HelperKind::RecoverPosition,
        ordinals.iter().copied(),
        &BTreeMap::new(),
    )
}

/// Plans a helper pod of one kind for the volumes of each of `ordinals`.
pub fn plan_helpers(
    snapshot: &Snapshot,
    builder: HelperBuilder<'_>,
    kind: HelperKind,
    ordinals: impl Iterator<Item = Ordinal>,
    claim_nodes: &BTreeMap<String, Node>,
) -> HelperPlan {
    let mut plan = HelperPlan::default();
    for ordinal in ordinals {
        let member = snapshot.members.get(&ordinal);
        let datadir = member
            .and_then(|member| member.data_dir.known())
            .map(|disk| disk.datadir.as_str());
        let pod = member.and_then(|member| member.pod.as_ref());

        let helper = match why_helper_cannot_run(snapshot, ordinal, member, kind, claim_nodes) {
            Some(reason) => Err(reason),
            None => HelperBuilder {
                pod_template: &snapshot.template_of(ordinal, builder.pod_template),
                ..builder
            }
            .volume_helper(ordinal, kind, pod, datadir)
            .map_err(|error| error.to_string()),
        };
        match helper {
            Ok(helper) => plan.helpers.push(helper),
            Err(why) => drop(plan.obstacle_by_member.insert(ordinal, why)),
        }
    }

    plan
}

/// Returns an explanation if a helper pod cannot mount a member's volume, because the PVC is
/// for one pod only, and in use by the member's pod. An unscheduled or terminated pod does not
/// count as using it.
#[must_use]
pub fn exclusive_mount_conflict(snapshot: &Snapshot, ordinal: Ordinal) -> Option<String> {
    let pod = member_pod(snapshot, ordinal)?;
    if pod.node.is_none() || matches!(pod.phase.as_str(), "Succeeded" | "Failed") {
        return None;
    }

    let own_claims: Vec<String> = snapshot
        .claim_names(ordinal)
        .chain(snapshot.data_pvc_name(ordinal).ok())
        .collect();
    let (claim, reason) = snapshot
        .known_claims()
        .filter(|it| own_claims.contains(&it.name))
        .find_map(|it| Some((it, it.single_pod_reason()?)))?;
    Some(format!(
        "only one pod can use the PVC {} ({reason}), and {} does",
        claim.name, pod.name
    ))
}

fn why_helper_cannot_run(
    snapshot: &Snapshot,
    ordinal: Ordinal,
    member: Option<&Member>,
    kind: HelperKind,
    claim_nodes: &BTreeMap<String, Node>,
) -> Option<String> {
    if let Some(member) = member.filter(|member| {
        kind == HelperKind::RecoverPosition && is_container_running(snapshot, member)
    }) {
        let name = database_container(snapshot, member)
            .map_or("mariadb", |container| container.name.as_str());
        return Some(format!(
            "container {name} runs: no position is recovered beside a server"
        ));
    }

    if let Some(why) = exclusive_mount_conflict(snapshot, ordinal) {
        return Some(why);
    }

    let claims = snapshot.objects.claims.known()?;
    for name in snapshot.claim_names(ordinal) {
        match claims.iter().find(|claim| claim.name == name) {
            None => return Some(format!("there is no PVC {name}")),
            Some(claim) if claim.phase != "Bound" => {
                return Some(format!("the PVC {name} has no volume ({})", claim.phase));
            }
            Some(_) => {}
        }

        if let Some((node, problem)) = claim_nodes
            .get(&name)
            .and_then(|node| Some((&node.name, node_problem(&node.readiness)?)))
        {
            return Some(format!(
                "the volume of {name} is on node {node}, which {problem}"
            ));
        }
    }

    let node = member?.pod.as_ref()?.node.as_ref()?;
    let nodes = snapshot.objects.nodes.known()?;
    match nodes.iter().find(|known| known.name == *node) {
        Some(known) => {
            node_problem(&known.readiness).map(|problem| format!("its node {node} {problem}"))
        }
        None => Some(format!("its node {node} does not exist any more")),
    }
}

fn node_problem(ready: &NodeReady) -> Option<String> {
    match ready {
        NodeReady::Yes => None,
        NodeReady::No(why) => Some(format!("is NotReady ({why})")),
        NodeReady::Unresponsive { .. } => Some("does not respond".to_owned()),
    }
}
