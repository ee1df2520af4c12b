//! The recovery of a Galera cluster that has several StatefulSets.

use std::collections::BTreeSet;

use diagnose::evidence::wait_reason::WaitReason;
use diagnose::galera::bootstrap_election::outside::is_in_primary_component;
use diagnose::galera::component::verify_component_allowing_external_members;
use diagnose::volumes::data_volume::member_count_from_claims;
use model::cluster::galera::GaleraComponents;
use model::cluster::outside::{MembersOutsideStatefulSet, OtherStatefulSet};
use model::cluster::snapshot::Snapshot;
use model::names::{Ordinal, Target};

use crate::operations::galera::chosen_bootstrap_node::RecoveryRequest;

/// The recovery of the cluster from the members of one StatefulSet.
#[derive(Clone, Debug)]
pub struct RecoveryStage {
    pub target: Target,
    pub request: RecoveryRequest,
}

/// The recoveries of the cluster's other StatefulSets. There are none if the user has to decide:
/// if a member is Primary, or if a StatefulSet is in another namespace, is missing from the cluster
/// address, or has an unfinished operation.
#[must_use]
pub fn other_recovery_stages(
    target: &Target,
    outside: &MembersOutsideStatefulSet,
) -> Vec<RecoveryStage> {
    let stage_of = |set: &OtherStatefulSet| {
        let snapshot = &set.snapshot;
        let mut ordinals = snapshot.members.keys();
        let journal = snapshot.objects.journal_summary.known()?;
        if !set.is_in_cluster_address
            || snapshot.target.namespace != target.namespace
            || journal.unfinished_operation.is_some()
            || ordinals.any(|ordinal| is_in_primary_component(set, *ordinal))
        {
            return None;
        }

        let is_scaled_to_zero = snapshot.desired_member_count() == 0;
        let request = RecoveryRequest {
            member_count_from_user: member_count_from_claims(snapshot)
                .filter(|_| is_scaled_to_zero),
            ..RecoveryRequest::default()
        };
        let target = snapshot.target.clone();
        Some(RecoveryStage { target, request })
    };

    let sets = outside.other_stateful_sets.iter();
    let stages: Option<Vec<_>> = sets
        .filter(|set| !set.snapshot.members.is_empty())
        .map(stage_of)
        .collect();
    stages.unwrap_or_default()
}

/// Checks that the members of all StatefulSets are Synced in one primary component, and returns a
/// sentence that says so.
///
/// # Errors
/// The unmet condition.
pub fn ensure_all_members_synced(snapshot: &Snapshot) -> Result<String, WaitReason> {
    let components = GaleraComponents::from_snapshot(snapshot);
    let component = components.primary_components().next();
    let component = component.ok_or_else(|| {
        WaitReason::new(format!(
            "no member of {} has joined yet",
            snapshot.target.name
        ))
    })?;

    let members: BTreeSet<Ordinal> = snapshot.desired_ordinals().collect();
    verify_component_allowing_external_members(snapshot, &members, component.state_uuid)?;

    let names: Vec<&str> = snapshot.workloads().map(|set| set.name.as_str()).collect();
    Ok(format!(
        "The cluster runs again: all {} members of {} are Synced.",
        members.len(),
        names.join(" and ")
    ))
}
