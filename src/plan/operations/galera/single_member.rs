//! Starts a Galera cluster of one member. No other member could serve while a bootstrap pod hands
//! the volume back to the StatefulSet, and no bootstrap pod is required: with a `gvwstate.dat` that
//! names only itself, the member forms the primary component at an ordinary start (`pc.recovery`).

use super::progress::BootstrapProgress;
use std::collections::BTreeSet;

use diagnose::galera::component::verify_component_allowing_external_members;
use model::cluster::member_lookup::galera_state_of;
use model::cluster::snapshot::Snapshot;
use model::kubernetes::ordinal_range::OrdinalRange;
use model::names::Ordinal;

use diagnose::galera::stop_record::BootstrapNode;

use crate::engine::checks::gates::pod_outside_ordinal_range;
use crate::engine::decision::action::Action;
use crate::engine::decision::memo::Memo;
use crate::engine::decision::waiting::{SHUTDOWN_TIMEOUT, wait_decision, wait_for_shutdown};
use crate::engine::decision::{Decision, Step, StepId};

pub(crate) const fn is_single_member(memo: &Memo) -> bool {
    memo.original_ordinal_range.replicas == 1
}

/// Decides what to do after the single member was started. `None`: it was not started yet.
pub(crate) fn decide_after_single_member_start(
    snapshot: &Snapshot,
    bootstrap_node: BootstrapNode,
    current_range: OrdinalRange,
) -> Option<Decision> {
    if let Some(pod) = pod_outside_ordinal_range(snapshot, current_range) {
        return Some(wait_for_shutdown(pod));
    }
    if current_range.replicas == 0 {
        return None;
    }

    // A start that fails consumes the saved position, and the next one has a new state UUID. No
    // other member has the old one.
    let state_uuid = galera_state_of(snapshot, bootstrap_node.ordinal)
        .map_or(bootstrap_node.state_uuid, |galera| {
            galera.status.cluster_state_uuid
        });
    Some(
        match verify_component_allowing_external_members(
            snapshot,
            &BTreeSet::from([bootstrap_node.ordinal]),
            state_uuid,
        ) {
            Ok(()) => Decision::Done,
            Err(why) => wait_decision(why, SHUTDOWN_TIMEOUT),
        },
    )
}

pub(crate) fn single_member_start_steps(
    snapshot: &Snapshot,
    memo: &Memo,
    progress: &BootstrapProgress,
    bootstrap_node: BootstrapNode,
    current_range: OrdinalRange,
) -> Vec<Step> {
    let pod = snapshot.pod_name(bootstrap_node.ordinal);
    let mut steps = Vec::new();

    if !progress.has_written_gvwstate {
        let description = (
            format!("write a gvwstate.dat that names only {pod}"),
            ", so that it forms the primary component alone",
        );
        let action = Action::WriteGvwstate {
            bootstrap_node,
            datadir: datadir_path(snapshot, memo, progress, bootstrap_node.ordinal),
        };
        steps.push(Step::new(
            StepId::WriteGvwstate(bootstrap_node.ordinal),
            description,
            action,
        ));
    }

    let description = (format!("start {pod}"), ", and wait until it is Synced");
    steps.push(
        Step::change_ordinal_range(
            StepId::Start(vec![bootstrap_node.ordinal]),
            description,
            current_range,
            memo.original_ordinal_range,
        )
        .into_irreversible(),
    );
    steps
}

/// The path of the member's data directory, if a helper pod has read it. Otherwise the path of the
/// first volume mount.
fn datadir_path(
    snapshot: &Snapshot,
    memo: &Memo,
    progress: &BootstrapProgress,
    ordinal: Ordinal,
) -> String {
    let from_recovery = memo
        .volume_read_results
        .data_directories
        .get(&ordinal)
        .map(|disk| disk.datadir.clone());
    let from_grastate = || {
        progress
            .stopped_grastates
            .get(&ordinal)
            .and_then(|grastate| grastate.datadir.clone())
    };
    let from_first_mount = || {
        snapshot
            .layout_of(ordinal)
            .mounts
            .first()
            .map(|mount| mount.path.clone())
    };

    from_recovery
        .or_else(from_grastate)
        .or_else(from_first_mount)
        .unwrap_or_default()
}
