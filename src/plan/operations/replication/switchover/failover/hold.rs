//! Keeps a failed primary stopped if it would accept writes when it is back: by its configuration, or
//! from root where the user moves the clients, which still have its address.
//!
//! Where the Services move, it is started again after the promotion, with a file that makes it read-only.

use std::time::Duration;

use diagnose::replication::roles::{
    members_held_by_failover, restore_roles_arguments, successor_of_held_primary,
};
use diagnose::volumes::pod_loss::loss_with_pod;
use model::cluster::member_lookup::{member_pod, responding_server};
use model::cluster::snapshot::Snapshot;
use model::kubernetes::NodeReady;
use model::names::Ordinal;

use super::super::{FailedPrimary, Switchover};
use super::old_primary::{can_be_held, may_return_writable};
use crate::engine::checks::expected_topology::{POD_STARTUP_TIMEOUT, permanent_start_failure};
use crate::engine::checks::writable_replicas::demotion_step;
use crate::engine::decision::action::{Action, HoldNeed};
use crate::engine::decision::waiting::wait_decision;
use crate::engine::decision::{Decision, Step, StepId};
use crate::engine::member_pod::create_pod_step;
use crate::operations::replication::primary_move::file_for_replica_lines;

/// How long a released server may take to respond. After that, it is left for another run.
const START_TIMEOUT: Duration = Duration::from_secs(120);

pub(super) fn is_held(snapshot: &Snapshot, member: Ordinal) -> bool {
    members_held_by_failover(snapshot).any(|it| it == member)
}

/// Whether the failover must not end while the old primary can still start by itself.
pub(super) fn needs_hold(snapshot: &Snapshot, switchover: &Switchover) -> bool {
    let from = switchover.from;
    let has_replica_lines = file_for_replica_lines(snapshot, switchover.to)
        .is_some_and(|file| file.member == from && file.has_replica_lines);
    let would_accept_writes = switchover.has_external_routing()
        || (may_return_writable(snapshot, from) && !has_replica_lines);
    would_accept_writes && can_be_held(snapshot, from) && !is_held(snapshot, from)
}

/// The step that stops the old primary for good, if it has a pod that is not being deleted.
pub(super) fn hold_step(snapshot: &Snapshot, switchover: &Switchover) -> Option<Step> {
    let from = switchover.from;
    let pod = member_pod(snapshot, from).filter(|pod| pod.deletion_timestamp.is_none())?;
    let is_needed = needs_hold(snapshot, switchover) || pod.is_held_by_failover();
    let description = (
        format!("stop {} and keep it stopped", pod.name),
        ", by deleting its pod with a finalizer: it could accept writes",
    );
    let is_required = switchover.has_external_routing() && switchover.primary_move.is_some();
    let action = Action::FencePod {
        ordinal: from,
        hold: Some(if is_required {
            HoldNeed::Required
        } else {
            HoldNeed::IfPermitted
        }),
    };
    is_needed.then(|| Step::new(StepId::Fence(from), description, action).into_irreversible())
}

/// Whether a hold that the failover can do without is still to be tried. It deletes no data.
pub(super) fn may_try_hold(snapshot: &Snapshot, from: Ordinal, failed: &FailedPrimary) -> bool {
    !failed.has_tried_hold && loss_with_pod(snapshot, from).is_none()
}

/// The step that starts the held old primary again, if its node can run the helper pod for that.
pub(super) fn restart_step(snapshot: &Snapshot, from: Ordinal) -> Option<Step> {
    let pod = member_pod(snapshot, from).filter(|pod| pod.is_held_by_failover())?;
    let mut nodes = snapshot.objects.nodes.known_items();
    let is_node_ready =
        nodes.any(|it| Some(&it.name) == pod.node.as_ref() && it.readiness == NodeReady::Yes);
    let description = format!("start {} read-only", pod.name);
    let action = Action::ReleaseHeldPod { ordinal: from };
    is_node_ready.then(|| Step::new(StepId::Start(vec![from]), description, action))
}

pub(super) fn hold_note(snapshot: &Snapshot, from: Ordinal, to: Ordinal) -> String {
    format!(
        "{} stays stopped. When no client uses its address any more, start it with `kubectl mariadb {}`.",
        snapshot.pod_name(from),
        restore_roles_arguments(snapshot, to)
    )
}

pub(super) fn hold_remark(snapshot: &Snapshot, switchover: &Switchover) -> Option<String> {
    is_held(snapshot, switchover.from).then(|| hold_note(snapshot, switchover.from, switchover.to))
}

pub(crate) fn release_steps(snapshot: &Snapshot) -> Vec<Step> {
    let step = |member| {
        let description = (
            format!("start {} and make it a replica", snapshot.pod_name(member)),
            ": no client may use its address any more",
        );
        let action = Action::ReleaseHeldPod { ordinal: member };
        Step::new(StepId::Start(vec![member]), description, action)
    };
    members_held_by_failover(snapshot).map(step).collect()
}

/// Whether this switchover is to start a held server, or has done so.
pub(crate) fn ends_hold(snapshot: &Snapshot, switchover: &Switchover) -> bool {
    switchover.released_member.is_some()
        || successor_of_held_primary(snapshot) == Some(switchover.to)
}

/// With `OrderedReady`, a held pod keeps Kubernetes from replacing the pod of the new primary. Both
/// start at once: the old one may never become Ready, and a start script of the new one may wait for it.
pub(crate) fn revive_primary(snapshot: &Snapshot, switchover: &Switchover) -> Option<Decision> {
    let primary = switchover.to;
    if responding_server(snapshot, primary).is_some() || !ends_hold(snapshot, switchover) {
        return None;
    }
    let has_no_pod = member_pod(snapshot, primary).is_none();
    let mut steps = release_steps(snapshot);
    steps.extend(create_pod_step(snapshot, primary).filter(|_| has_no_pod));
    if let Some((member, _)) = switchover.released_member
        && responding_server(snapshot, member).is_some_and(|it| !it.read_only)
    {
        steps.push(demotion_step(snapshot, member));
    }
    let why = format!("{} does not respond", snapshot.pod_name(primary));
    Some(if steps.is_empty() {
        wait_decision(why, POD_STARTUP_TIMEOUT)
    } else {
        Decision::take(steps)
    })
}

/// Waits for a released server, which may start writable.
pub(crate) fn await_released(snapshot: &Snapshot, switchover: &Switchover) -> Option<Decision> {
    let (member, at) = switchover.released_member?;
    let waited = Duration::try_from(snapshot.taken_at.duration_since(at)).unwrap_or_default();
    let is_coming = responding_server(snapshot, member).is_none()
        && waited < START_TIMEOUT
        && member_pod(snapshot, member).is_none_or(|pod| pod.unscheduled_reason.is_none())
        && permanent_start_failure(snapshot, member).is_none();
    let why = format!("{} is starting", snapshot.pod_name(member));
    is_coming.then(|| wait_decision(why, 2 * START_TIMEOUT))
}

/// Says that a released server has not come.
pub(crate) fn released_remark(snapshot: &Snapshot, switchover: &Switchover) -> Option<String> {
    let (member, _) = switchover.released_member?;
    responding_server(snapshot, member).is_none().then(|| {
        format!(
            "{} does not respond. When it is back, repeat this command.",
            snapshot.pod_name(member)
        )
    })
}
