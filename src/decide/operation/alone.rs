//! A Galera cluster of one member. No other member could serve while a bootstrap pod returns the volume to the StatefulSet, and no
//! bootstrap pod is required: with a `gvwstate.dat` that names only itself, the member forms the primary component at an ordinary start
//! (`pc.recovery`).

use std::collections::BTreeSet;

use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;

use super::action::{Action, Range};
use super::gates::{LEAVE, galera, leaving, together_with_outsiders, wait};
use super::memo::Memo;
use super::plan::{Decision, Step};
use super::stopped::BootstrapNode;

pub(super) const fn is_alone(memo: &Memo) -> bool {
    memo.range.replicas == 1
}

/// What to do after the start. `None`: it was not started yet.
pub(super) fn progress(
    seen: &Snapshot,
    bootstrap_node: BootstrapNode,
    now: Range,
) -> Option<Decision> {
    if let Some(pod) = leaving(seen, now) {
        return Some(wait(format!("{} is stopping", pod.name), LEAVE));
    }
    if now.replicas == 0 {
        return None;
    }
    // A start that fails consumes the saved position, and the next one has a new state UUID. No other member has the old one.
    let history = galera(seen, bootstrap_node.ordinal)
        .map_or(bootstrap_node.state_uuid, |galera| {
            galera.status.cluster_state_uuid
        });
    Some(
        match together_with_outsiders(seen, &BTreeSet::from([bootstrap_node.ordinal]), history) {
            Ok(()) => Decision::Done,
            Err(why) => wait(why, LEAVE),
        },
    )
}

pub(super) fn steps(
    seen: &Snapshot,
    memo: &Memo,
    bootstrap_node: BootstrapNode,
    now: Range,
) -> Vec<Step> {
    let pod = seen.pod_name(bootstrap_node.ordinal);
    let mut steps = Vec::new();
    if !memo.formed {
        let say = format!(
            "write a gvwstate.dat that names only {pod}, so that it forms the primary component alone"
        );
        let act = Action::Form {
            bootstrap_node,
            datadir: datadir(seen, memo, bootstrap_node.ordinal),
        };
        steps.push(Step::new(format!("write gvwstate.dat of {pod}"), say, act));
    }
    let say = format!("start {pod}, and wait until it is Synced");
    steps.push(Step::range(format!("start {pod}"), say, now, memo.range).without_return());
    steps
}

/// The data directory that was read, or else the first mount path.
fn datadir(seen: &Snapshot, memo: &Memo, ordinal: Ordinal) -> String {
    let read = memo
        .recovery
        .files
        .get(&ordinal)
        .map(|disk| disk.datadir.clone());
    let closed = || {
        memo.closed
            .get(&ordinal)
            .and_then(|closed| closed.datadir.clone())
    };
    let mounted = || {
        seen.objects
            .stateful_set
            .layout
            .mounts
            .first()
            .map(|mount| mount.path.clone())
    };
    read.or_else(closed).or_else(mounted).unwrap_or_default()
}
