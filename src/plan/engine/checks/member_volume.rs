//! Checks whether the volume of a rebuilt member can be reached, and replaces it if it was lost
//! with its node.

use std::collections::BTreeMap;

use diagnose::evidence::wait_reason::WaitReason;
use diagnose::report::command::Verb;
use diagnose::report::refusal::{PreconditionFailure, Refusal};
use diagnose::report::rules::volumes as rules;
use diagnose::volumes::data_volume::node_holding_data;
use model::cluster::member_lookup::member_pod;
use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::kubernetes::{Claim, NodeReady, OUT_OF_SERVICE_TAINT};
use model::names::Ordinal;

use crate::engine::decision::action::Action;
use crate::engine::decision::{Note, Step, StepId};

/// The uids of PVCs, by name.
pub type ClaimUids = BTreeMap<String, String>;

/// Whether a node is available.
enum NodeAvailability {
    /// The node is proven to be permanently off (safety F1). Holds the evidence as text.
    Lost(String),
    /// The node may be back in a minute, and its servers may still run.
    NotReady,
    Ready,
}

fn node_availability(snapshot: &Snapshot, name: &str) -> Result<NodeAvailability, Why> {
    let nodes = snapshot.objects.nodes.required()?;
    let Some(node) = nodes.iter().find(|node| node.name == name) else {
        return Ok(NodeAvailability::Lost(format!(
            "node {name}: it no longer exists"
        )));
    };

    if node.is_out_of_service() {
        return Ok(NodeAvailability::Lost(format!(
            "taint of node {name}: {OUT_OF_SERVICE_TAINT}"
        )));
    }

    Ok(if node.readiness == NodeReady::Yes {
        NodeAvailability::Ready
    } else {
        NodeAvailability::NotReady
    })
}

fn member_claims(snapshot: &Snapshot, ordinal: Ordinal) -> Result<Vec<&Claim>, Why> {
    let all_claims = snapshot.objects.claims.required()?;
    let names: Vec<String> = snapshot.claim_names(ordinal).collect();
    Ok(all_claims
        .iter()
        .filter(|claim| names.contains(&claim.name))
        .collect())
}

/// The names of the Kubernetes nodes on which the member's pod and volumes are.
fn member_nodes(snapshot: &Snapshot, ordinal: Ordinal) -> Result<Vec<String>, Why> {
    let mut node_names =
        Vec::from_iter(member_pod(snapshot, ordinal).and_then(|pod| pod.node.clone()));
    for claim in member_claims(snapshot, ordinal)? {
        if let Some(node) = node_holding_data(snapshot, claim) {
            node_names.push(node.clone());
        }
    }
    Ok(node_names)
}

/// Checks that the member's existing volume is on an available node, for a rebuild without
/// `--new-volume`. On success it returns the PVCs to replace, which is always an empty map.
pub(crate) fn ensure_volume_reachable(
    snapshot: &Snapshot,
    ordinal: Ordinal,
) -> Result<ClaimUids, PreconditionFailure> {
    let name = snapshot.pod_name(ordinal);
    // Without permission to read nodes, a lost node shows only as a helper pod that cannot be
    // scheduled.
    let nodes = if snapshot.objects.nodes.as_result().is_ok() {
        member_nodes(snapshot, ordinal)?
    } else {
        Vec::new()
    };

    for node in nodes {
        match node_availability(snapshot, &node)? {
            NodeAvailability::Ready => {}
            NodeAvailability::Lost(proof)
                if !member_claims(snapshot, ordinal)?
                    .iter()
                    .any(|claim| node_holding_data(snapshot, claim) == Some(&node)) =>
            {
                let summary = format!(
                    "the pod {name} is still bound to its node {node}, which is gone; its volume is not known to be there"
                );
                let refusal =
                    Refusal::new(&rules::NODE_UNAVAILABLE, summary).with_evidence([proof]);
                return Err(refusal
                    .suggest_kubectl(&format!("describe pod {name}"))
                    .into());
            }
            NodeAvailability::Lost(proof) => {
                let summary = format!(
                    "the volume of {name} is lost with its node {node}: it needs a new one"
                );
                let refusal =
                    Refusal::new(&rules::NODE_UNAVAILABLE, summary).with_evidence([proof]);
                return Err(refusal
                    .suggest(Verb::Rebuild, &format!("{name} --new-volume"))
                    .into());
            }
            NodeAvailability::NotReady => return Err(node_not_ready_refusal(&name, &node).into()),
        }
    }

    Ok(ClaimUids::new())
}

/// Finds the PVCs that were lost with their node, for a rebuild with `--new-volume`.
pub(crate) fn find_lost_claims(
    snapshot: &Snapshot,
    ordinal: Ordinal,
) -> Result<ClaimUids, PreconditionFailure> {
    let name = snapshot.pod_name(ordinal);
    let mut lost_claims = ClaimUids::new();
    for claim in member_claims(snapshot, ordinal)? {
        let Some(node) = node_holding_data(snapshot, claim) else {
            continue;
        };
        match node_availability(snapshot, node)? {
            NodeAvailability::Ready => {}
            NodeAvailability::NotReady => return Err(node_not_ready_refusal(&name, node).into()),
            NodeAvailability::Lost(_) if claim.provisioner.is_none() => {
                let class = claim
                    .storage_class
                    .as_deref()
                    .unwrap_or("its storage class");
                let summary = format!(
                    "no new volume would be created for PVC {}: {class} has no provisioner",
                    claim.name
                );
                return Err(Refusal::new(&rules::VOLUME_NOT_REPLACEABLE, summary)
                    .with_evidence([format!(
                        "annotation volume.kubernetes.io/storage-provisioner of PVC {}: none",
                        claim.name
                    )])
                    .suggest_kubectl(&format!("get pvc {} -o yaml", claim.name))
                    .into());
            }
            NodeAvailability::Lost(_) => {
                lost_claims.insert(claim.name.clone(), claim.uid.clone());
            }
        }
    }

    if let Some(node) = member_pod(snapshot, ordinal).and_then(|pod| pod.node.as_deref())
        && let NodeAvailability::Ready = node_availability(snapshot, node)?
    {
        lost_claims.clear();
    }

    if lost_claims.is_empty() {
        let summary = format!(
            "no volume of {name} is lost with its node, so it can be rebuilt on the old one"
        );
        let evidence = member_claims(snapshot, ordinal)?.into_iter().map(|claim| {
            let node = node_holding_data(snapshot, claim).map_or("none is known", String::as_str);
            format!("node of PVC {}: {node}", claim.name)
        });
        let evidence: Vec<String> = evidence.collect();
        let refusal = Refusal::new(&rules::VOLUME_NOT_REPLACEABLE, summary).with_evidence(evidence);
        return Err(refusal.suggest(Verb::Rebuild, &name).into());
    }

    Ok(lost_claims)
}

fn node_not_ready_refusal(name: &str, node: &str) -> Refusal {
    let summary = format!(
        "the node {node} with the data of {name} does not respond; that does not prove that it is lost"
    );
    Refusal::new(&rules::NODE_UNAVAILABLE, summary)
        .with_evidence([format!(
            "node {node}: NotReady. Add the taint only when you know that the machine is off, \
             and remove it when the machine is back"
        )])
        .suggest_kubectl(&format!("describe node {node}"))
        .suggest_kubectl(&format!(
            "taint node {node} {OUT_OF_SERVICE_TAINT}=nodeshutdown:NoExecute"
        ))
}

/// The steps that delete the PVCs lost with their node, so that the StatefulSet creates new ones
/// with the next pod. Kubernetes completes the deletion of a PVC only when no scheduled pod uses
/// it.
pub(crate) fn delete_lost_claims_steps(
    snapshot: &Snapshot,
    ordinal: Ordinal,
    lost_claims: &ClaimUids,
) -> Result<Vec<Step>, Why> {
    let claims = member_claims(snapshot, ordinal)?;
    let to_delete = claims.iter().filter(|claim| {
        lost_claims.get(&claim.name) == Some(&claim.uid) && claim.deletion_timestamp.is_none()
    });

    Ok(to_delete
        .map(|claim| {
            let description = (
                format!("delete PVC {} of the lost volume", claim.name),
                ": the StatefulSet creates a new one with the next pod",
            );
            let action = Action::DeletePvc {
                name: claim.name.clone(),
                uid: claim.uid.clone(),
            };
            Step::new(StepId::Replace(claim.name.clone()), description, action).into_irreversible()
        })
        .collect())
}

/// Refuses to delete a PVC whose lost node has come back. The data on the PVC is then available
/// again.
pub(crate) fn node_returned_refusal(
    snapshot: &Snapshot,
    ordinal: Ordinal,
    lost_claims: &ClaimUids,
) -> Result<Option<Refusal>, Why> {
    for claim in member_claims(snapshot, ordinal)?
        .into_iter()
        .filter(|claim| claim.deletion_timestamp.is_none())
    {
        if lost_claims.get(&claim.name) == Some(&claim.uid)
            && let Some(node) = node_holding_data(snapshot, claim)
            && !matches!(
                node_availability(snapshot, node)?,
                NodeAvailability::Lost(_)
            )
        {
            let name = snapshot.pod_name(ordinal);
            let summary = format!("the node {node} is back, and with it the volume of {name}");
            return Ok(Some(
                Refusal::new(&rules::VOLUME_NOT_REPLACEABLE, summary).suggest(Verb::Rebuild, &name),
            ));
        }
    }
    Ok(None)
}

/// Checks that every lost PVC has been replaced by a new one.
pub(crate) fn ensure_claims_replaced(
    snapshot: &Snapshot,
    ordinal: Ordinal,
    lost_claims: &ClaimUids,
) -> Result<(), WaitReason> {
    if lost_claims.is_empty() {
        return Ok(());
    }

    let current_claims =
        member_claims(snapshot, ordinal).map_err(|why| WaitReason::new(why.to_string()))?;
    match lost_claims.iter().find(|(name, uid)| {
        !current_claims
            .iter()
            .any(|claim| claim.name == **name && claim.uid != **uid)
    }) {
        Some((name, _)) => Err(WaitReason::new(format!("there is no new PVC {name} yet"))),
        None => Ok(()),
    }
}

pub(crate) fn reclaim_policy_note(snapshot: &Snapshot, lost_claims: &ClaimUids) -> Option<Note> {
    let claims = snapshot.objects.claims.known()?;
    let old_volumes: Vec<&str> = claims
        .iter()
        .filter(|claim| lost_claims.get(&claim.name) == Some(&claim.uid))
        .filter_map(|claim| claim.volume_name.as_deref())
        .collect();

    (!old_volumes.is_empty()).then(|| {
        Note::detail(format!(
            "The reclaim policy of the old volume {} decides what becomes of it: with Retain it stays, and can be read if the node comes \
             back.",
            old_volumes.join(", ")
        ))
    })
}
