//! Volumes that Kubernetes deletes together with their StatefulSet.

use crate::decide::finding::Finding;
use crate::decide::rules::storage as rule;
use crate::model::kubernetes::Claim;
use crate::model::operator::OperatorView;

use crate::decide::verdict::scene::{Scene, list};

/// The StatefulSet, or the object that owns it, is being deleted: this is the last chance to keep the volumes.
pub(super) fn findings(scene: &Scene) -> Option<Finding> {
    let set = &scene.seen.objects.stateful_set;
    let manager = &scene.seen.objects.manager;
    let owner = manager
        .operator()
        .filter(|operator| operator.owns)
        .and_then(|_| manager.view());
    let of_owner = owner.and_then(|view: &OperatorView| view.deletion);
    let at = set
        .deletion
        .or(of_owner)
        .filter(|_| set.deletes_claims_when_deleted)?;
    let claims = scene
        .seen
        .objects
        .claims
        .known()
        .map_or(&[][..], Vec::as_slice);
    let own: Vec<&Claim> = claims
        .iter()
        .filter(|claim| set.ordinal_of_claim(&claim.name).is_some())
        .collect();
    let names: Vec<&str> = own.iter().map(|claim| claim.name.as_str()).collect();
    let which = if names.is_empty() {
        "its volumes".to_owned()
    } else {
        list(&names)
    };
    let finding = Finding::new(
        &rule::CLAIMS_GO_WITH_SET,
        format!("{} is being deleted, and {which} with it", set.name),
    )
    .seen(
        "spec.persistentVolumeClaimRetentionPolicy.whenDeleted",
        "Delete",
    )
    .seen("metadata.deletionTimestamp", at);
    if set.deletion.is_none() {
        // The controller then removes the owner references from the PVCs.
        let keep = r#"{"spec":{"persistentVolumeClaimRetentionPolicy":{"whenDeleted":"Retain"}}}"#;
        return Some(finding.kubectl(&format!(
            "patch statefulset {} --type=merge -p {keep}",
            set.name
        )));
    }
    Some(
        own.into_iter()
            .filter_map(rescue)
            .fold(finding, |finding, line| finding.kubectl(&line)),
    )
}

/// A PVC that is itself marked for deletion cannot be kept any more, but its volume can.
fn rescue(claim: &Claim) -> Option<String> {
    Some(match (claim.deletion, &claim.volume) {
        (None, _) => format!(
            "patch pvc {} --type=merge -p {}",
            claim.name, r#"{"metadata":{"ownerReferences":null}}"#
        ),
        (Some(_), Some(volume)) => format!(
            "patch pv {volume} -p {}",
            r#"{"spec":{"persistentVolumeReclaimPolicy":"Retain"}}"#
        ),
        (Some(_), None) => return None,
    })
}
