//! Which helper pods are useful, and why the other members cannot have one.

use std::collections::{BTreeMap, BTreeSet};

use crate::decide::exit::{database, runs};
use crate::model::fact::{Fact, Why};
use crate::model::kubernetes::{Node, NodeReady};
use crate::model::names::Ordinal;
use crate::model::snapshot::{Member, Snapshot};

use super::{Helper, HelperKind, Template};

#[derive(Clone, Debug, Default, PartialEq)]
pub struct HelperPlan {
    pub helpers: Vec<Helper>,
    /// Ordinals that require one and cannot have it, and why.
    pub impossible: BTreeMap<Ordinal, String>,
}

/// Ordinals whose files only a helper pod can read: they have no pod, or a container that does not run.
pub fn unread(seen: &Snapshot) -> impl Iterator<Item = Ordinal> {
    let unread = seen
        .members
        .iter()
        .filter(|(_, member)| matches!(member.files, Fact::Unknown(Why::NotRunning(_))));
    unread.map(|(ordinal, _)| *ordinal)
}

/// A helper for every one of [`unread`]. `homes`: the only node that can mount a PVC, if that is known.
#[must_use]
pub fn inspections(
    seen: &Snapshot,
    template: Template<'_>,
    homes: &BTreeMap<String, Node>,
) -> HelperPlan {
    plan(seen, template, HelperKind::Inspect, unread(seen), homes)
}

/// A helper that reads the volume of each of these ordinals, which need not be members.
#[must_use]
pub fn inspections_of(
    seen: &Snapshot,
    template: Template<'_>,
    ordinals: &[Ordinal],
    homes: &BTreeMap<String, Node>,
) -> HelperPlan {
    plan(
        seen,
        template,
        HelperKind::Inspect,
        ordinals.iter().copied(),
        homes,
    )
}

/// A helper for every one of `which`. Their files must be known.
#[must_use]
pub fn recoveries(
    seen: &Snapshot,
    template: Template<'_>,
    which: &BTreeSet<Ordinal>,
) -> HelperPlan {
    plan(
        seen,
        template,
        HelperKind::Recover,
        which.iter().copied(),
        &BTreeMap::new(),
    )
}

fn plan(
    seen: &Snapshot,
    template: Template<'_>,
    kind: HelperKind,
    ordinals: impl Iterator<Item = Ordinal>,
    homes: &BTreeMap<String, Node>,
) -> HelperPlan {
    let mut plan = HelperPlan::default();
    for ordinal in ordinals {
        let member = seen.members.get(&ordinal);
        let datadir = member
            .and_then(|member| member.files.known().ok())
            .map(|disk| disk.datadir.as_str());
        let helper = obstacle(seen, ordinal, member, kind, homes).map_or_else(
            || {
                template.helper(
                    ordinal,
                    kind,
                    member.and_then(|member| member.pod.as_ref()),
                    datadir,
                )
            },
            Err,
        );
        match helper {
            Ok(helper) => plan.helpers.push(helper),
            Err(why) => drop(plan.impossible.insert(ordinal, why)),
        }
    }
    plan
}

/// Why no helper pod can mount the volume of an ordinal now: only one pod can use its PVC (`ReadWriteOncePod`), and the member's own pod
/// does. A pod without a node does not use it yet, and one that has ended does not use it any more.
#[must_use]
pub fn taken(seen: &Snapshot, ordinal: Ordinal) -> Option<String> {
    let pod = seen.members.get(&ordinal)?.pod.as_ref()?;
    if pod.node.is_none() || matches!(pod.phase.as_str(), "Succeeded" | "Failed") {
        return None;
    }
    let own: Vec<String> = seen.objects.stateful_set.claims_of(ordinal).collect();
    let mut claims = seen.objects.claims.known().ok()?.iter();
    let claim = claims.find(|claim| own.contains(&claim.name) && claim.is_for_one_pod())?;
    Some(format!(
        "only one pod can use the PVC {} (ReadWriteOncePod), and {} does",
        claim.name, pod.name
    ))
}

fn obstacle(
    seen: &Snapshot,
    ordinal: Ordinal,
    member: Option<&Member>,
    kind: HelperKind,
    homes: &BTreeMap<String, Node>,
) -> Option<String> {
    if let Some(member) = member.filter(|member| kind == HelperKind::Recover && runs(seen, member))
    {
        let name = database(seen, member).map_or("mariadb", |container| container.name.as_str());
        return Some(format!(
            "container {name} runs: no position is recovered beside a server"
        ));
    }
    if let Some(why) = taken(seen, ordinal) {
        return Some(why);
    }
    let claims = seen.objects.claims.known().ok()?;
    for name in seen.objects.stateful_set.claims_of(ordinal) {
        match claims.iter().find(|claim| claim.name == name) {
            None => return Some(format!("there is no PVC {name}")),
            Some(claim) if claim.phase != "Bound" => {
                return Some(format!("the PVC {name} has no volume ({})", claim.phase));
            }
            Some(_) => {}
        }
        if let Some((node, trouble)) = homes
            .get(&name)
            .and_then(|node| Some((&node.name, trouble(&node.ready)?)))
        {
            return Some(format!(
                "the volume of {name} is on node {node}, which {trouble}"
            ));
        }
    }
    let node = member?.pod.as_ref()?.node.as_ref()?;
    let nodes = seen.objects.nodes.known().ok()?;
    match nodes.iter().find(|known| known.name == *node) {
        Some(known) => trouble(&known.ready).map(|trouble| format!("its node {node} {trouble}")),
        None => Some(format!("its node {node} does not exist any more")),
    }
}

fn trouble(ready: &NodeReady) -> Option<String> {
    match ready {
        NodeReady::Yes => None,
        NodeReady::No(why) => Some(format!("is NotReady ({why})")),
        NodeReady::Unresponsive { .. } => Some("does not respond".to_owned()),
    }
}
