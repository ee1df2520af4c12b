//! Checks that the expected Galera members form one primary component, and are Synced.

use std::collections::BTreeSet;

use uuid::Uuid;

use model::cluster::galera::{GaleraComponents, UnconfirmedMemberKind};
use model::cluster::snapshot::Snapshot;
use model::galera::wsrep::{ClusterStatus, LocalState};
use model::names::Ordinal;

use crate::evidence::wait_reason::WaitReason;

/// Checks that exactly `members` form the only primary component, that it has `state_uuid`, and
/// that all are Synced. Counting members would not be enough, because a member that formed a second
/// cluster also reports Primary and Synced (safety A7).
///
/// # Errors
/// The unmet condition, as text for a "waiting: …" progress message.
pub fn verify_single_primary_component(
    snapshot: &Snapshot,
    members: &BTreeSet<Ordinal>,
    state_uuid: Uuid,
) -> Result<(), WaitReason> {
    verify_component_allowing_other_members(snapshot, members, state_uuid, |_| false)
}

/// Checks that `members` are Synced and form the only primary component, which may also contain an
/// arbitrator (garbd).
///
/// # Errors
/// The unmet condition, as text for a "waiting: …" progress message.
pub fn verify_component_allowing_arbitrator(
    snapshot: &Snapshot,
    members: &BTreeSet<Ordinal>,
    state_uuid: Uuid,
) -> Result<(), WaitReason> {
    verify_component_allowing_other_members(snapshot, members, state_uuid, |kind| {
        kind == UnconfirmedMemberKind::Arbitrator
    })
}

/// Checks that `members` are Synced and form the only primary component, which may also contain
/// arbitrators and servers outside of the StatefulSet.
///
/// # Errors
/// The unmet condition, as text for a "waiting: …" progress message.
pub fn verify_component_allowing_external_members(
    snapshot: &Snapshot,
    members: &BTreeSet<Ordinal>,
    state_uuid: Uuid,
) -> Result<(), WaitReason> {
    verify_component_allowing_other_members(snapshot, members, state_uuid, |kind| {
        matches!(
            kind,
            UnconfirmedMemberKind::Arbitrator | UnconfirmedMemberKind::External
        )
    })
}

/// Whether an arbitrator (garbd) is in a primary component.
#[must_use]
pub fn has_arbitrator(snapshot: &Snapshot) -> bool {
    GaleraComponents::from_snapshot(snapshot)
        .primary_components()
        .flat_map(|it| &it.unconfirmed_members)
        .any(|it| it.kind == UnconfirmedMemberKind::Arbitrator)
}

fn verify_component_allowing_other_members(
    snapshot: &Snapshot,
    members: &BTreeSet<Ordinal>,
    state_uuid: Uuid,
    is_allowed: fn(UnconfirmedMemberKind) -> bool,
) -> Result<(), WaitReason> {
    for ordinal in members {
        verify_member_synced(snapshot, *ordinal, state_uuid)?;
    }

    let groups = GaleraComponents::from_snapshot(snapshot);
    let primaries: Vec<_> = groups.primary_components().collect();
    let [component] = primaries[..] else {
        return Err(WaitReason::new(
            "the members do not see each other in one primary component yet",
        ));
    };

    if let Some(other) = component
        .unconfirmed_members
        .iter()
        .find(|other| !is_allowed(other.kind))
    {
        return Err(WaitReason::new(match other.kind {
            UnconfirmedMemberKind::Arbitrator => "an arbitrator (garbd) is in the group".to_owned(),
            UnconfirmedMemberKind::Unresponsive(ordinal)
            | UnconfirmedMemberKind::InOtherView(ordinal) => {
                format!(
                    "the others still count {} as a member",
                    snapshot.pod_name(ordinal)
                )
            }
            UnconfirmedMemberKind::External => {
                format!(
                    "{} ({}) is in the group, and is not a pod of the StatefulSet",
                    other.name, other.address
                )
            }
        }));
    }

    if component.ordinals == *members {
        Ok(())
    } else {
        let names = |set: BTreeSet<&Ordinal>| {
            set.into_iter()
                .map(|ordinal| snapshot.pod_name(*ordinal))
                .collect::<Vec<_>>()
                .join(", ")
        };
        let unexpected = names(component.ordinals.difference(members).collect());
        let missing = names(members.difference(&component.ordinals).collect());
        Err(WaitReason::new(if unexpected.is_empty() {
            format!("{missing} is not in the primary component")
        } else {
            format!("{unexpected} has not left yet")
        }))
    }
}

/// Checks that one member is Synced in a primary component with `state_uuid`. It must not be
/// desynced, or negotiating the membership.
///
/// # Errors
/// The unmet condition, as text for a "waiting: …" progress message.
pub fn verify_member_synced(
    snapshot: &Snapshot,
    ordinal: Ordinal,
    state_uuid: Uuid,
) -> Result<(), WaitReason> {
    let name = snapshot.pod_name(ordinal);
    let member = snapshot
        .members
        .get(&ordinal)
        .ok_or_else(|| WaitReason::new(format!("{name} has no pod yet")))?;
    // The bootstrap pod's name differs from that of the member whose volume it uses.
    let name = member.pod.as_ref().map_or(name, |pod| pod.name.clone());
    let server = member
        .server
        .as_result()
        .map_err(|why| WaitReason::for_server(&name, Some(member), why))?;
    let galera = server
        .galera
        .as_ref()
        .ok_or_else(|| WaitReason::new(format!("{name} runs without Galera")))?;

    let status = &galera.status;
    if status.cluster_status != ClusterStatus::Primary {
        return Err(WaitReason::new(format!(
            "{name} is in no primary component"
        )));
    }
    if status.cluster_state_uuid != state_uuid || status.local_state_uuid != state_uuid {
        return Err(WaitReason::new(format!(
            "{name} has the state UUID {}, not {state_uuid}",
            status.cluster_state_uuid
        )));
    }
    if status.local_state != LocalState::Synced || !status.is_ready {
        return Err(WaitReason::new(format!(
            "{name} is {}",
            status.state_comment
        )));
    }
    if status.evs_state.as_deref() != Some("OPERATIONAL") {
        return Err(WaitReason::new(format!(
            "{name} is negotiating the membership of the group"
        )));
    }
    if galera.desync || status.desync_count.is_some_and(|count| count > 0) {
        return Err(WaitReason::new(format!("{name} is desynced")));
    }

    Ok(())
}
