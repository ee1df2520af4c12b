//! The steps that bootstrap a cluster and let the other members join.

use std::collections::BTreeSet;

use model::cluster::snapshot::Snapshot;
use model::galera::grastate::Grastate;
use model::kubernetes::ordinal_range::OrdinalRange;
use model::names::Ordinal;

use diagnose::galera::stop_record::{BootstrapNode, StoppedGrastate};
use diagnose::manifests::helper::bootstrap_pod::bootstrap_pod_name;

use super::bootstrap_sequence::{is_bootstrapped_by_entrypoint, ordinals_joining_bootstrap_pod};
use crate::engine::checks::member_volume;
use crate::engine::decision::action::Action;
use crate::engine::decision::memo::Memo;
use crate::engine::decision::{Step, StepId};
use crate::engine::held_rollout::continue_rollout_step;
use crate::operations::galera::hold_traffic::pause_for_data_check_step;
use crate::operations::galera::progress::BootstrapProgress;
use crate::operations::galera::recover::grastates_after_planned_changes;
use crate::operations::galera::single_member::{self, is_single_member};

/// All steps that bootstrap a stopped cluster and start its members. `current_range` is the
/// StatefulSet's present range of ordinals.
pub(crate) fn bootstrap_sequence_steps(
    snapshot: &Snapshot,
    memo: &Memo,
    progress: &BootstrapProgress,
    bootstrap_node: BootstrapNode,
    current_range: OrdinalRange,
) -> Vec<Step> {
    if is_single_member(memo) {
        return single_member::single_member_start_steps(
            snapshot,
            memo,
            progress,
            bootstrap_node,
            current_range,
        );
    }
    let mut keeping_data = members_joining_by_ist(snapshot, memo, progress, bootstrap_node);
    keeping_data.insert(bootstrap_node.ordinal);
    let mut steps = Vec::from_iter(end_held_rollout_step(
        snapshot,
        memo,
        progress,
        bootstrap_node,
    ));
    steps.extend(progress.volume_passwords.steps(&keeping_data));
    if is_bootstrapped_by_entrypoint(progress) {
        let description = (
            "start all members at once",
            ": their start program waits until all have reported, and then bootstraps one of \
             them by itself",
        );
        steps.push(
            Step::change_ordinal_range(
                StepId::StartAll,
                description,
                current_range,
                memo.original_ordinal_range,
            )
            .into_irreversible(),
        );
        return steps;
    }

    let bootstrap_member = snapshot.pod_name(bootstrap_node.ordinal);
    let idle_range = ordinals_joining_bootstrap_pod(
        memo,
        bootstrap_node,
        progress.recovery.borrowed_host_name_ordinal,
    )
    .with_replicas(0);
    if current_range != idle_range {
        let description = (
            format!("set ordinals.start to {}", idle_range.start()),
            format!(", so that the StatefulSet leaves out {bootstrap_member}; no pod starts yet"),
        );
        steps.push(Step::change_ordinal_range(
            StepId::LeaveOut(bootstrap_node.ordinal),
            description,
            current_range,
            idle_range,
        ));
    }

    let pod = bootstrap_pod_name(bootstrap_node.ordinal);
    let blocks_service_traffic = progress.recovery.holds_traffic;
    let clients = if blocks_service_traffic {
        "no Service sends clients to it (--hold-traffic)"
    } else {
        "clients can connect when it is Ready"
    };
    let description = (
        format!("bootstrap the cluster in the pod {pod}, on the volume of {bootstrap_member}"),
        format!("; {clients}"),
    );
    let action = Action::CreateBootstrapPod {
        ordinal: bootstrap_node.ordinal,
        blocks_service_traffic,
        host_name_ordinal: progress.recovery.borrowed_host_name_ordinal,
    };
    steps.push(
        Step::new(
            StepId::Bootstrap(bootstrap_node.ordinal),
            description,
            action,
        )
        .into_irreversible(),
    );

    steps.extend(steps_to_join_members(
        snapshot,
        memo,
        progress,
        bootstrap_node,
        0,
    ));
    steps
}

/// The step that gives all members the new revision, if the cluster would have only canaries for a
/// time. An older version could then need an SST from them, or lack the protocol that they agree on.
/// And a StatefulSet that runs only canaries takes its rollout for complete.
fn end_held_rollout_step(
    snapshot: &Snapshot,
    memo: &Memo,
    progress: &BootstrapProgress,
    bootstrap_node: BootstrapNode,
) -> Option<Step> {
    let rollout = snapshot.held_rollout(snapshot.target_workload())?;
    let borrowed_host = progress.recovery.borrowed_host_name_ordinal;
    let joiners = ordinals_joining_bootstrap_pod(memo, bootstrap_node, borrowed_host);
    let can_keep = rollout.holds_back(joiners.first)
        && (rollout.holds_back(bootstrap_node.ordinal) || rollout.old.image == rollout.new.image);
    if can_keep {
        return None;
    }
    let range = memo.original_ordinal_range;
    continue_rollout_step(snapshot, range.first, range.start())
}

/// Whether two members may join at once. A canary must not become the donor of an older member.
fn can_join_together(memo: &Memo, ist_members: &BTreeSet<Ordinal>, pair: [Ordinal; 2]) -> bool {
    let rollout = memo.held_rollout.as_ref();
    let [one, other] = pair.map(|member| rollout.map(|rollout| rollout.holds_back(member)));
    one == other && pair.iter().all(|member| ist_members.contains(member))
}

/// The remaining steps until all members run, given that the bootstrap pod and `joiner_count` other
/// members are already started.
pub(super) fn steps_to_join_members(
    snapshot: &Snapshot,
    memo: &Memo,
    progress: &BootstrapProgress,
    bootstrap_node: BootstrapNode,
    joiner_count: u32,
) -> Vec<Step> {
    let bootstrap_member = snapshot.pod_name(bootstrap_node.ordinal);
    let mut steps = Vec::new();
    if joiner_count == 0 {
        steps.extend(pause_for_data_check_step(
            snapshot,
            &progress.recovery,
            bootstrap_node.ordinal,
        ));
    }

    let all_joiners = ordinals_joining_bootstrap_pod(
        memo,
        bootstrap_node,
        progress.recovery.borrowed_host_name_ordinal,
    );
    let ist_members = members_joining_by_ist(snapshot, memo, progress, bootstrap_node);
    let mut joiner_count = joiner_count;
    while joiner_count < all_joiners.replicas {
        let from = all_joiners.with_replicas(joiner_count);
        let next = from.nth(joiner_count);
        steps.extend(steps_to_discard_unreadable_data(snapshot, memo, next));
        let later_joiners = all_joiners
            .ordinals()
            .skip_while(|ordinal| *ordinal <= next);
        let parallel_joiners = later_joiners
            .take_while(|ordinal| can_join_together(memo, &ist_members, [next, *ordinal]));
        let members: Vec<_> = std::iter::once(next).chain(parallel_joiners).collect();
        let pods = snapshot.pod_names(members.iter());
        joiner_count += u32::try_from(pods.len()).unwrap_or(u32::MAX);

        let (pods, they_are) = (
            pods.join(", "),
            if pods.len() == 1 { "it is" } else { "they are" },
        );
        let description = (
            format!("start {pods}"),
            format!(", and wait until {they_are} Synced with {bootstrap_member}"),
        );
        steps.push(Step {
            undo_action: None,
            ..Step::change_ordinal_range(
                StepId::Start(members),
                description,
                from,
                all_joiners.with_replicas(joiner_count),
            )
        });
    }

    let pod = bootstrap_pod_name(bootstrap_node.ordinal);
    let description = (
        format!("shut {pod} down gracefully"),
        ": the other members keep the cluster running",
    );
    steps.push(Step::new(
        StepId::EndBootstrapPod(bootstrap_node.ordinal),
        description,
        Action::DeleteBootstrapPod {
            ordinal: bootstrap_node.ordinal,
        },
    ));

    steps.extend(steps_to_start_remaining_ordinals(
        snapshot,
        memo,
        progress,
        bootstrap_node,
        all_joiners,
    ));
    steps
}

/// The members that can join by IST, according to their state files. These members are started
/// together. Members that need an SST are started one by one, because an SST occupies its donor.
fn members_joining_by_ist(
    snapshot: &Snapshot,
    memo: &Memo,
    progress: &BootstrapProgress,
    bootstrap_node: BootstrapNode,
) -> BTreeSet<Ordinal> {
    if memo.volume_read_results.data_directories.is_empty() {
        let has_position = |grastate: &StoppedGrastate| {
            grastate.was_shut_down_gracefully() && grastate.state_uuid == bootstrap_node.state_uuid
        };
        return progress
            .stopped_grastates
            .iter()
            .filter(|(_, grastate)| has_position(grastate))
            .map(|(ordinal, _)| *ordinal)
            .collect();
    }

    let has_position =
        |state: &Grastate| state.seqno.is_some() && state.uuid == bootstrap_node.state_uuid;
    grastates_after_planned_changes(snapshot, memo, bootstrap_node)
        .into_iter()
        .filter(|(_, state)| has_position(state))
        .map(|(ordinal, _)| ordinal)
        .collect()
}

/// The steps that discard a member's unreadable data, whose loss the user has accepted, before the
/// member starts. If the volume was lost with its node it is replaced, because no pod could start
/// on it.
fn steps_to_discard_unreadable_data(
    snapshot: &Snapshot,
    memo: &Memo,
    ordinal: Ordinal,
) -> Vec<Step> {
    if !memo
        .volume_read_results
        .unreadable_directories
        .contains_key(&ordinal)
    {
        return Vec::new();
    }

    let replacement = match member_volume::find_lost_claims(snapshot, ordinal) {
        Ok(lost) => member_volume::delete_lost_claims_steps(snapshot, ordinal, &lost).ok(),
        Err(_) => None,
    };
    replacement.unwrap_or_else(|| {
        invalidate_data_step(snapshot, memo, ordinal)
            .into_iter()
            .collect()
    })
}

/// The step that marks a member's unreadable data as invalid, so that the member joins by SST.
/// Otherwise it might join by IST and silently keep rows that no other member has. Returns `None`
/// if its PVC was deleted, because the new one is empty.
fn invalidate_data_step(snapshot: &Snapshot, memo: &Memo, ordinal: Ordinal) -> Option<Step> {
    let set = snapshot.workload_of(ordinal);
    let pvc_names: Vec<String> = set.claim_names(ordinal).collect();
    if snapshot
        .objects
        .claims
        .as_result()
        .is_ok_and(|claims| !claims.iter().any(|claim| pvc_names.contains(&claim.name)))
    {
        return None;
    }

    // Use the path that was read for another member: all have the same pod template.
    let known_datadir = memo
        .volume_read_results
        .data_directories
        .values()
        .next()
        .map(|disk| disk.datadir.clone());
    let datadir = known_datadir
        .or_else(|| {
            set.pod_layout
                .mounts
                .first()
                .map(|mount| mount.path.clone())
        })
        .unwrap_or_default();

    let pod = snapshot.pod_name(ordinal);
    let claims = pvc_names.join(", ");
    let description = (
        format!("mark the data of {pod}"),
        format!(
            ", which was given up, as invalid, so that its server takes an SST (if the volume \
             is lost for good, delete the PVC {claims} and resume)"
        ),
    );
    Some(Step::new(
        StepId::InvalidateData(ordinal),
        description,
        Action::InvalidateGaleraPosition {
            ordinal,
            datadir,
            pod_uid: None,
        },
    ))
}

/// The steps that scale the StatefulSet back to all of its original ordinals after a bootstrap.
/// Neighbours start together if they need no SST, which the bootstrap node does not either.
pub(super) fn steps_to_start_remaining_ordinals(
    snapshot: &Snapshot,
    memo: &Memo,
    progress: &BootstrapProgress,
    bootstrap_node: BootstrapNode,
    current_range: OrdinalRange,
) -> Vec<Step> {
    let mut ist_members = members_joining_by_ist(snapshot, memo, progress, bootstrap_node);
    ist_members.insert(bootstrap_node.ordinal);

    let mut from = current_range;
    let mut steps = Vec::new();
    while let Some((first, mut to)) = widen_by_one_ordinal(from, memo.original_ordinal_range) {
        let mut members = vec![first];
        while let Some((next, wider)) = widen_by_one_ordinal(to, memo.original_ordinal_range)
            && can_join_together(memo, &ist_members, [first, next])
        {
            members.push(next);
            to = wider;
        }

        steps.extend(steps_to_discard_unreadable_data(snapshot, memo, first));
        let pods = snapshot.pod_names(members.iter());
        let they_are = if pods.len() == 1 { "it is" } else { "they are" };
        let pods = pods.join(", ");
        let description = (
            format!("let the StatefulSet start {pods}"),
            format!(", and wait until {they_are} Synced"),
        );
        steps.push(Step {
            undo_action: None,
            ..Step::change_ordinal_range(StepId::Start(members), description, from, to)
        });
        from = to;
    }

    steps
}

/// The next ordinal of `full` that `range` lacks, first below and then above it, and the range that
/// includes it. `None` if `range` is complete.
fn widen_by_one_ordinal(
    range: OrdinalRange,
    full: OrdinalRange,
) -> Option<(Ordinal, OrdinalRange)> {
    if range.replicas >= full.replicas {
        return None;
    }

    let replicas = range.replicas + 1;
    Some(if range.start() > full.start() {
        let start = range.start() - 1;
        let first = range.first.with_number(start);
        (first, OrdinalRange { first, replicas })
    } else {
        let next = range.nth(range.replicas);
        (next, range.with_replicas(replicas))
    })
}
