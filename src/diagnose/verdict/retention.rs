//! Volumes that Kubernetes deletes together with their StatefulSet.

use model::kubernetes::{Claim, Workload};
use model::operator::MariaDbObject;

use crate::report::advice::SpecChange;
use crate::report::finding::Finding;
use crate::report::rules::storage as rule;
use crate::verdict::context::{VerdictContext, join_with_and};
use crate::volumes::pod_loss::retain_data_command;

/// Returns a finding if the PVCs are about to be deleted together with the StatefulSet or its
/// owner. It includes the commands that can still save them.
pub(super) fn check_claim_retention(context: &VerdictContext, set: &Workload) -> Option<Finding> {
    let manager = &context.snapshot.objects.manager;
    let owner = manager
        .operator()
        .filter(|operator| operator.owns_stateful_set)
        .and_then(|_| manager.mariadb_object());
    let owner_deleted_at = owner.and_then(|view: &MariaDbObject| view.deletion_timestamp);
    let deleted_at = set
        .deletion_timestamp
        .or(owner_deleted_at)
        .filter(|_| set.deletes_claims_when_deleted)?;

    let claims = context
        .snapshot
        .objects
        .claims
        .as_result()
        .map_or(&[][..], Vec::as_slice);
    let own_claims: Vec<&Claim> = claims
        .iter()
        .filter(|claim| set.ordinal_of_claim(&claim.name).is_some())
        .collect();
    let names: Vec<&str> = own_claims.iter().map(|claim| claim.name.as_str()).collect();
    let claim_list = if names.is_empty() {
        "its volumes".to_owned()
    } else {
        join_with_and(&names)
    };

    let finding = Finding::new(
        &rule::CLAIMS_GO_WITH_SET,
        format!("{} is being deleted, and {claim_list} with it", set.name),
    )
    .with_evidence(
        "spec.persistentVolumeClaimRetentionPolicy.whenDeleted",
        "Delete",
    )
    .with_evidence("metadata.deletionTimestamp", deleted_at);

    if set.deletion_timestamp.is_none() {
        // The controller then removes the owner references from the PVCs.

        return Some(
            finding.with_command(SpecChange::retain_pvcs("whenDeleted").of(set.reference())),
        );
    }

    let commands = own_claims
        .into_iter()
        .filter_map(|it| retain_data_command(context.snapshot, it));
    Some(commands.fold(finding, Finding::with_command))
}
