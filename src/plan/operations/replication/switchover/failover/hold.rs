//! Keeps a failed primary stopped where the user moves the clients. They still have its address, and
//! it would accept their writes when it is back: by its configuration, or because they are root.

use std::time::Duration;

use diagnose::manager::mariadb_object;
use diagnose::replication::roles::restore_roles_arguments;
use diagnose::volumes::pod_loss::loss_with_pod;
use model::cluster::member_lookup::{member_pod, responding_server};
use model::cluster::snapshot::Snapshot;
use model::kubernetes::Pod;
use model::names::Ordinal;

use super::super::{Switchover, SwitchoverMethod};
use super::fencing::must_be_fenced;
use crate::engine::checks::expected_topology::permanent_start_failure;
use crate::engine::decision::action::Action;
use crate::engine::decision::waiting::wait_decision;
use crate::engine::decision::{Decision, Step, StepId};

/// How long a released server may take to respond. After that, it is left for another run.
const START_TIMEOUT: Duration = Duration::from_secs(120);

fn is_held(snapshot: &Snapshot, member: Ordinal) -> bool {
    member_pod(snapshot, member).is_some_and(Pod::is_held_by_failover)
}

/// The step that stops the old primary for good, if it is still needed. It deletes no data that the
/// failover would leave.
pub(super) fn hold_step(snapshot: &Snapshot, switchover: &Switchover) -> Option<Step> {
    let from = switchover.from;
    let pod = member_pod(snapshot, from)?;
    let by_user = SwitchoverMethod::ReconfigureServers {
        has_external_routing: true,
    };
    let is_needed = switchover.method == by_user
        && pod.deletion_timestamp.is_none()
        && snapshot.workload_of(from).is_stateful_set()
        && mariadb_object(snapshot).is_none()
        && (loss_with_pod(snapshot, from).is_none() || must_be_fenced(snapshot, from));
    let description = (
        format!("stop {} and keep it stopped", pod.name),
        ", by deleting its pod with a finalizer: clients still have its address",
    );
    let action = Action::FencePod {
        ordinal: from,
        holds: true,
    };
    is_needed.then(|| Step::new(StepId::Fence(from), description, action).into_irreversible())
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
    let held = (snapshot.expected_ordinals()).filter(|member| is_held(snapshot, *member));
    let step = |member| {
        let description = (
            format!("start {} and make it a replica", snapshot.pod_name(member)),
            ": no client may use its address any more",
        );
        let action = Action::ReleaseHeldPod { ordinal: member };
        Step::new(StepId::Start(vec![member]), description, action)
    };
    held.map(step).collect()
}

/// Waits for a released server, which may start writable.
pub(crate) fn await_released(snapshot: &Snapshot, switchover: &Switchover) -> Option<Decision> {
    let (member, at) = switchover.released_member?;
    let waited = Duration::try_from(snapshot.taken_at.duration_since(at)).unwrap_or_default();
    let is_coming = responding_server(snapshot, member).is_none()
        && waited < START_TIMEOUT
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
