//! The volume of the member: whether it can be reached, and its replacement where it is lost with its node.

use std::collections::BTreeMap;

use crate::decide::operation::action::Action;
use crate::decide::operation::plan::{Refusal, Step};
use crate::decide::rules::volumes as rules;
use crate::decide::volumes::node_of;
use crate::model::fact::Why;
use crate::model::kubernetes::{Claim, NodeReady, OUT_OF_SERVICE};
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;

use super::pod;

/// PVCs by name, with the uid of the one that is meant.
pub type Claims = BTreeMap<String, String>;

/// Whether a node is available.
enum Stand {
    /// Proven to be off for good (safety F1), and how.
    Lost(String),
    /// It is NotReady: it may be back in a minute, and its servers may still run.
    Away,
    Here,
}

fn stand(seen: &Snapshot, name: &str) -> Result<Stand, Why> {
    let nodes = seen.objects.nodes.known().map_err(Clone::clone)?;
    let Some(node) = nodes.iter().find(|node| node.name == name) else {
        return Ok(Stand::Lost(format!("node {name}: it no longer exists")));
    };
    if node.is_out_of_service() {
        return Ok(Stand::Lost(format!(
            "taint of node {name}: {OUT_OF_SERVICE}"
        )));
    }
    Ok(if node.ready == NodeReady::Yes {
        Stand::Here
    } else {
        Stand::Away
    })
}

fn claims(seen: &Snapshot, ordinal: Ordinal) -> Result<Vec<&Claim>, Why> {
    let all = seen.objects.claims.known().map_err(Clone::clone)?;
    let names: Vec<String> = seen.objects.stateful_set.claims_of(ordinal).collect();
    Ok(all
        .iter()
        .filter(|claim| names.contains(&claim.name))
        .collect())
}

/// The nodes of the member: that of its pod, and those of its volumes.
fn nodes(seen: &Snapshot, ordinal: Ordinal) -> Result<Vec<String>, Why> {
    let own = pod(seen, ordinal).and_then(|pod| pod.node.clone());
    Ok(own
        .into_iter()
        .chain(
            claims(seen, ordinal)?
                .into_iter()
                .filter_map(|claim| node_of(seen, claim).cloned()),
        )
        .collect())
}

/// Without `--new-volume`: whether the old volume can be reached. Then no PVC is replaced.
pub fn in_reach(seen: &Snapshot, ordinal: Ordinal) -> Result<Result<Claims, Refusal>, Why> {
    let name = seen.pod_name(ordinal);
    // Without permission to read nodes, a helper pod that cannot be scheduled shows it.
    let nodes = if seen.objects.nodes.known().is_ok() {
        nodes(seen, ordinal)?
    } else {
        Vec::new()
    };
    for node in nodes {
        match stand(seen, &node)? {
            Stand::Here => {}
            Stand::Lost(proof)
                if !claims(seen, ordinal)?
                    .iter()
                    .any(|claim| node_of(seen, claim) == Some(&node)) =>
            {
                let summary = format!(
                    "the pod {name} is still bound to its node {node}, which is gone; its volume is not known to be there"
                );
                let refusal = Refusal::new(&rules::NODE_AWAY, summary).because([proof]);
                return Ok(Err(refusal.kubectl(&format!("describe pod {name}"))));
            }
            Stand::Lost(proof) => {
                let summary = format!(
                    "the volume of {name} is lost with its node {node}: it needs a new one"
                );
                let refusal = Refusal::new(&rules::NODE_AWAY, summary).because([proof]);
                return Ok(Err(refusal.plugin(&format!("rebuild {name} --new-volume"))));
            }
            Stand::Away => return Ok(Err(away(&name, &node))),
        }
    }
    Ok(Ok(Claims::new()))
}

/// With `--new-volume`: the PVCs that are lost with their node, by uid.
pub fn lost(seen: &Snapshot, ordinal: Ordinal) -> Result<Result<Claims, Refusal>, Why> {
    let name = seen.pod_name(ordinal);
    let mut lost = Claims::new();
    for claim in claims(seen, ordinal)? {
        let Some(node) = node_of(seen, claim) else {
            continue;
        };
        match stand(seen, node)? {
            Stand::Here => {}
            Stand::Away => return Ok(Err(away(&name, node))),
            Stand::Lost(_) if claim.provisioner.is_none() => {
                let class = claim
                    .storage_class
                    .as_deref()
                    .unwrap_or("its storage class");
                let summary = format!(
                    "no new volume would be created for PVC {}: {class} has no provisioner",
                    claim.name
                );
                return Ok(Err(Refusal::new(&rules::VOLUME_STAYS, summary)
                    .because([format!(
                        "annotation volume.kubernetes.io/storage-provisioner of PVC {}: none",
                        claim.name
                    )])
                    .kubectl(&format!("get pvc {} -o yaml", claim.name))));
            }
            Stand::Lost(_) => {
                lost.insert(claim.name.clone(), claim.uid.clone());
            }
        }
    }
    if let Some(node) = pod(seen, ordinal).and_then(|pod| pod.node.as_deref())
        && let Stand::Here = stand(seen, node)?
    {
        lost.clear();
    }
    if lost.is_empty() {
        let summary = format!(
            "no volume of {name} is lost with its node, so it can be rebuilt on the old one"
        );
        let told = claims(seen, ordinal)?.into_iter().map(|claim| {
            let node = node_of(seen, claim).map_or("none is known", String::as_str);
            format!("node of PVC {}: {node}", claim.name)
        });
        let told: Vec<String> = told.collect();
        let refusal = Refusal::new(&rules::VOLUME_STAYS, summary).because(told);
        return Ok(Err(refusal.plugin(&format!("rebuild {name}"))));
    }
    Ok(Ok(lost))
}

fn away(name: &str, node: &str) -> Refusal {
    let summary = format!(
        "the node {node} with the data of {name} does not respond; that does not prove that it is lost"
    );
    Refusal::new(&rules::NODE_AWAY, summary)
        .because([format!(
            "node {node}: NotReady. Add the taint only when you know that the machine is off"
        )])
        .kubectl(&format!("describe node {node}"))
        .kubectl(&format!(
            "taint node {node} {OUT_OF_SERVICE}=nodeshutdown:NoExecute"
        ))
}

/// The steps that replace the lost PVCs. Kubernetes keeps a PVC as long as a pod on a node uses it, and the StatefulSet creates a new one
/// together with the next pod.
pub fn replace(seen: &Snapshot, ordinal: Ordinal, lost: &Claims) -> Result<Vec<Step>, Why> {
    let claims = claims(seen, ordinal)?;
    let open = claims
        .iter()
        .filter(|claim| lost.get(&claim.name) == Some(&claim.uid) && claim.deletion.is_none());
    Ok(open
        .map(|claim| {
            let say =
                format!("delete PVC {} of the lost volume: the StatefulSet creates a new one with the next pod", claim.name);
            let act = Action::DeleteClaim { name: claim.name.clone(), uid: claim.uid.clone() };
            Step::new(format!("replace {}", claim.name), say, act).without_return()
        })
        .collect())
}

/// The refusal if the node of a PVC that would be deleted is back: its data is not lost.
pub fn came_back(seen: &Snapshot, ordinal: Ordinal, lost: &Claims) -> Result<Option<Refusal>, Why> {
    for claim in claims(seen, ordinal)?
        .into_iter()
        .filter(|claim| claim.deletion.is_none())
    {
        if lost.get(&claim.name) == Some(&claim.uid)
            && let Some(node) = node_of(seen, claim)
            && !matches!(stand(seen, node)?, Stand::Lost(_))
        {
            let name = seen.pod_name(ordinal);
            let summary = format!("the node {node} is back, and with it the volume of {name}");
            return Ok(Some(
                Refusal::new(&rules::VOLUME_STAYS, summary).plugin(&format!("rebuild {name}")),
            ));
        }
    }
    Ok(None)
}

/// Whether every lost PVC was replaced by a new one.
pub fn is_new(seen: &Snapshot, ordinal: Ordinal, lost: &Claims) -> Result<(), String> {
    if lost.is_empty() {
        return Ok(());
    }
    let now = claims(seen, ordinal).map_err(|why| why.to_string())?;
    match lost.iter().find(|(name, uid)| {
        !now.iter()
            .any(|claim| claim.name == **name && claim.uid != **uid)
    }) {
        Some((name, _)) => Err(format!("there is no new PVC {name} yet")),
        None => Ok(()),
    }
}

pub fn notes(seen: &Snapshot, lost: &Claims) -> Option<String> {
    let claims = seen.objects.claims.known().ok()?;
    let old: Vec<&str> = claims
        .iter()
        .filter(|claim| lost.get(&claim.name) == Some(&claim.uid))
        .filter_map(|claim| claim.volume.as_deref())
        .collect();
    (!old.is_empty()).then(|| {
        format!(
            "The reclaim policy of the old volume {} decides what becomes of it: with Retain it stays, and can be read if the node comes \
             back.",
            old.join(", ")
        )
    })
}
