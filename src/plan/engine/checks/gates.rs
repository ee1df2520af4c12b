//! The conditions that must hold before the next step.

use std::time::Duration;

use diagnose::evidence::exit::missing_facts;
use diagnose::evidence::wait_reason::WaitReason;
use diagnose::report::advice::SpecChange;
use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::operations as rules;
use model::cluster::galera::GaleraComponents;
use model::cluster::member_lookup::member_pod;
use model::cluster::server::Server;
use model::cluster::snapshot::{Member, Snapshot};
use model::cluster::topology::Topology;
use model::fact::{Fact, SqlObstacle, Why};
use model::kubernetes::ordinal_range::OrdinalRange;
use model::kubernetes::{Pod, PodManagement};
use model::names::Ordinal;

use crate::engine::can_stop::{
    MemberShutdownMode, PodBudgetsAndVolumes, PodStopRequest, StopReason, StopReasonSeverity,
    ToleratedLoad, decide_stop,
};
use crate::engine::decision::waiting::{STATEFUL_SET_CONTROLLER_TIMEOUT, wait_decision};

use crate::engine::decision::Decision;
use crate::engine::decision::memo::Memo;
use crate::engine::operator_settings;

/// The grace period of a pod whose server has no open database to close.
pub const SHORT_GRACE_SECONDS: u32 = 1;

/// Checks that the snapshot contains all the information that an operation requires.
///
/// # Errors
/// The reason why the first missing item could not be read.
pub(crate) fn require_complete_snapshot(snapshot: &Snapshot) -> Result<(), Why> {
    let Some(gap) = missing_facts(snapshot).required.into_iter().next() else {
        return Ok(());
    };
    Err(match (gap.pod, gap.why) {
        (None, why) | (_, why @ Why::Forbidden(_)) => why,
        (Some(pod), why) => {
            let member = (snapshot.ordinal_of_pod(&pod)).and_then(|it| snapshot.members.get(&it));
            Why::Failed(WaitReason::for_server(&pod, member, &why).into())
        }
    })
}

/// Refuses if a restarted member has bootstrapped its own cluster instead of joining the others,
/// for example because of its start script. Such a member is recognized by a Galera view that lists
/// only itself, which a network partition does not produce.
pub(crate) fn refuse_if_bootstrapped_alone(
    snapshot: &Snapshot,
    is_restarted: impl Fn(&Ordinal) -> bool,
) -> Option<Refusal> {
    let groups = GaleraComponents::from_snapshot(snapshot);
    let mut lone_components = groups.primary_components().filter(|component| {
        component.ordinals.len() == 1 && component.unconfirmed_members.is_empty()
    });
    let ordinal = *lone_components.find_map(|component| {
        component
            .ordinals
            .first()
            .filter(|ordinal| is_restarted(ordinal))
    })?;

    (groups.primary_components().count() > 1).then(|| {
        let name = &snapshot.target.name;
        let pod = snapshot.pod_name(ordinal);
        let summary = format!("{pod} bootstrapped a cluster of its own after its restart, instead of joining the others");
        Refusal::new(&rules::BOOTSTRAPPED_APART, summary)
            .with_evidence([format!("wsrep_cluster_size on {pod}: 1"), "no other pod is restarted".to_owned()])
            .suggest(Verb::Status, name)
    })
}

/// Returns the reasons why `can-stop` would refuse to stop these pods, ignoring
/// PodDisruptionBudgets and volumes.
///
/// # Errors
/// If no reason was found, but required information about the cluster could not be read.
pub(crate) fn reasons_against_stop(
    snapshot: &Snapshot,
    scope: &PodStopRequest,
) -> Result<Vec<String>, Why> {
    let pod_context = PodBudgetsAndVolumes {
        disruption_budgets: Fact::Unknown(Why::NotRequested),
        local_volumes: Fact::Unknown(Why::NotRequested),
    };
    let decision = decide_stop(snapshot, scope, &pod_context);

    let cluster_reasons = decision.cluster_reasons.iter().map(|reason| (None, reason));
    let all_reasons = || {
        cluster_reasons.clone().chain(
            decision
                .pod_reasons
                .iter()
                .flat_map(|(pod, reasons)| reasons.iter().map(move |reason| (Some(pod), reason))),
        )
    };
    let describe = |(pod, reason): (Option<&Ordinal>, &StopReason)| match pod
        .filter(|_| scope.ordinals.len() > 1)
    {
        Some(pod) => format!("{}: {}", snapshot.pod_name(*pod), reason.text),
        None => reason.text.clone(),
    };

    let objections: Vec<String> = all_reasons()
        .filter(|(_, reason)| reason.severity == StopReasonSeverity::Blocker)
        .map(describe)
        .collect();
    match all_reasons()
        .find(|(_, reason)| reason.severity == StopReasonSeverity::MissingInformation)
    {
        Some(unknown) if objections.is_empty() => Err(Why::Failed(describe(unknown))),
        _ => Ok(objections),
    }
}

/// The grace period, in seconds, with which to delete a member's pod, or `None` to use the pod's
/// own. A server that is still waiting for other members gets 1 second: it ignores SIGTERM while it
/// waits, and has no open database to close.
pub fn deletion_grace_seconds(member: &Member) -> Option<u32> {
    // A hanging server may have open databases, and some file systems do not report their locks.
    let has_no_socket = matches!(
        &member.server,
        Fact::Unknown(Why::SqlUnavailable {
            obstacle: SqlObstacle::NoSocket,
            ..
        })
    );
    let is_waiting_for_members = has_no_socket
        && member
            .data_dir
            .as_result()
            .is_ok_and(|disk| disk.is_waiting_to_open_databases);
    is_waiting_for_members.then_some(SHORT_GRACE_SECONDS)
}

/// The pods that are deleted with [`SHORT_GRACE_SECONDS`] at the moment when a recovery stops all
/// pods: those whose server waits for other members, or is between two starts. Init containers may
/// be changing the data, so they keep the pod's own period.
pub fn pods_without_open_databases(snapshot: &Snapshot) -> impl Iterator<Item = &Pod> {
    snapshot
        .members
        .iter()
        .filter_map(move |(ordinal, member)| {
            let container = &snapshot.layout_of(*ordinal).server_container;
            let pod = member.pod.as_ref()?;
            let is_between_starts = matches!(member.server, Fact::Unknown(Why::NotRunning(_)))
                && pod.blocking_init_container(container).is_none();
            let has_nothing_to_close =
                is_between_starts || deletion_grace_seconds(member).is_some();
            // The reported state of a terminating pod's containers may be out of date.
            (has_nothing_to_close && pod.deletion_timestamp.is_none()).then_some(pod)
        })
}

/// Whether a Galera member is joining the cluster. True if at least one expected member is not
/// known to be Synced, and every unresponsive server is not running, has no socket yet, or is
/// starting. A join that then completes proves that all members can reach each other.
pub(crate) fn is_member_joining(snapshot: &Snapshot) -> bool {
    let is_starting = |why: &Why| {
        matches!(
            why,
            Why::NotRunning(_)
                | Why::SqlUnavailable {
                    obstacle: SqlObstacle::NoSocket | SqlObstacle::Starting,
                    ..
                }
        )
    };
    let servers = || {
        snapshot
            .expected_members()
            .map(|(_, member)| member.server.as_result())
    };
    let is_synced = |server: &Server| {
        server
            .galera
            .as_ref()
            .is_some_and(|galera| galera.status.is_synced())
    };

    servers().all(|server| server.map_or_else(is_starting, |_| true))
        && servers().any(|server| !server.is_ok_and(is_synced))
}

/// Whether a member's pod has to be deleted. This includes a pod that is already stopping, but with
/// a longer grace period than it needs.
pub(crate) fn should_delete_pod(snapshot: &Snapshot, member: &Member) -> bool {
    const IMMINENT_DELETION_WINDOW: Duration = Duration::from_secs(3);
    let is_deletion_imminent = |pod: &Pod| {
        pod.deletion_timestamp
            .is_some_and(|until| until <= snapshot.taken_at + IMMINENT_DELETION_WINDOW)
    };
    member.pod.as_ref().is_some_and(|pod| {
        pod.deletion_timestamp.is_none()
            || (deletion_grace_seconds(member).is_some() && !is_deletion_imminent(pod))
    })
}

/// Decides to wait if a controller has not processed the latest spec of a workload yet, because the
/// current pods may not reflect that spec.
pub(crate) fn wait_for_controller(snapshot: &Snapshot) -> Option<Decision> {
    let set = snapshot
        .workloads()
        .find(|it| it.observed_generation < it.generation)?;
    let why = format!(
        "the {} controller has not seen the last change yet",
        set.kind
    );
    Some(wait_decision(why, STATEFUL_SET_CONTROLLER_TIMEOUT))
}

/// The pod with the highest ordinal that is not in `range`. The StatefulSet controller is about to
/// stop such a pod.
pub(crate) fn pod_outside_ordinal_range(snapshot: &Snapshot, range: OrdinalRange) -> Option<&Pod> {
    let outside = snapshot.members.iter().filter(|(ordinal, _)| {
        ordinal.belongs_to(&snapshot.target.name)
            && !range.ordinals().any(|wanted| wanted == **ordinal)
    });
    outside
        .filter_map(|(_, member)| member.pod.as_ref())
        .next_back()
}

/// Returns a refusal if another client has changed what the operation relies on. Returns a decision
/// to wait if the StatefulSet controller has not processed the last change yet.
pub(crate) fn check_external_changes(snapshot: &Snapshot, memo: &Memo) -> Option<Decision> {
    let set = snapshot.target_workload();
    if let Some(refusal) =
        refuse_if_ordinal_range_changed(snapshot, memo, RevertScaleAdvice::Suggested)
    {
        return Some(Decision::Refuse(refusal));
    }
    if let Some(decision) = operator_settings::check_settings_unchanged(snapshot, memo) {
        return Some(decision);
    }
    if let Some(decision) = wait_for_controller(snapshot) {
        return Some(decision);
    }

    // The operation itself alternates between these two at zero replicas.
    let is_of_held_rollout = memo.held_rollout.as_ref().is_some_and(|rollout| {
        rollout.is_template_old(set) || set.update_revision == rollout.new.name
    });
    (set.update_revision != memo.update_revision && !is_of_held_rollout).then(|| {
        let summary = format!(
            "another client changed the pod template of {} during this operation",
            snapshot.target.name
        );
        Decision::Refuse(
            Refusal::new(&rules::CHANGED_OUTSIDE, summary).with_evidence([
                format!(
                    "status.updateRevision at the beginning: {}",
                    memo.update_revision
                ),
                format!("status.updateRevision now: {}", set.update_revision),
            ]),
        )
    })
}

/// Whether a refusal should advise the user to revert another client's change of `replicas`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum RevertScaleAdvice {
    /// Suggest reverting the change of `replicas`, because it may have been a mistake.
    Suggested,
    /// Do not suggest reverting the change of `replicas`. Servers may have started by now, and may
    /// be the running cluster.
    Unsafe,
}

/// Refuses if another client has changed the StatefulSet's `replicas` or `ordinals.start` during
/// the operation.
pub(crate) fn refuse_if_ordinal_range_changed(
    snapshot: &Snapshot,
    memo: &Memo,
    scaling_back: RevertScaleAdvice,
) -> Option<Refusal> {
    let current_range = snapshot.ordinal_range();
    if memo.expected_ordinal_ranges.contains(&current_range) {
        return None;
    }

    let written_range = memo
        .expected_ordinal_ranges
        .last()
        .copied()
        .unwrap_or(memo.original_ordinal_range);
    let describe = |range: OrdinalRange| {
        format!(
            "replicas {}, ordinals.start {}",
            range.replicas,
            range.start()
        )
    };

    let set = snapshot.target_workload();
    let (name, kind, path) = (&set.name, set.kind, set.path());
    let refusal = Refusal::new(
        &rules::CHANGED_OUTSIDE,
        format!("another client changed the {kind} {name} during this operation; nothing was overwritten"),
    )
    .with_evidence([format!("this operation wrote: {}", describe(written_range)), format!("the {kind} has now: {}", describe(current_range))]);

    let refusal = if current_range.start() == written_range.start()
        && scaling_back == RevertScaleAdvice::Suggested
    {
        refusal.with_command(SpecChange::Scale(written_range.replicas).of(path))
    } else {
        refusal
    };
    Some(refusal.suggest(Verb::Resume, name))
}

/// The reason why Kubernetes would not recreate this member's pod, if any. With the `OrderedReady`
/// policy, it creates no pod while a pod with a lower ordinal is not Ready (safety B1).
pub(crate) fn why_pod_would_not_be_recreated(
    snapshot: &Snapshot,
    member: Ordinal,
) -> Option<String> {
    let set = snapshot.workload_of(member);
    let is_ready = |ordinal: &Ordinal| {
        let pod = member_pod(snapshot, *ordinal);
        pod.is_some_and(|pod| pod.is_ready && pod.deletion_timestamp.is_none())
    };

    let unready_below = set
        .desired_ordinals()
        .filter(|ordinal| *ordinal < member)
        .find(|ordinal| !is_ready(ordinal))?;
    let name = snapshot.pod_name(member);
    let unready_below = snapshot.pod_name(unready_below);
    (set.pod_management == PodManagement::OrderedReady)
        .then(|| format!("{unready_below} is not Ready, and Kubernetes creates the pod {name} only after it (OrderedReady)"))
}

#[cfg(test)]
mod tests;

/// [`reasons_against_stop`] for members that leave in this order. Of Galera members only the next is
/// judged. Replicas are judged together, because the remaining servers must do without all of them.
pub(crate) fn reasons_against_removal(
    snapshot: &Snapshot,
    members: impl IntoIterator<Item = Ordinal>,
    load: ToleratedLoad,
) -> Result<Vec<String>, Why> {
    let (count, mode) = match Topology::from_snapshot(snapshot) {
        // One of two members is no majority: it stays Primary only after a graceful shutdown.
        Topology::Galera if snapshot.desired_member_count() == 2 => {
            (1, MemberShutdownMode::Graceful)
        }
        Topology::Galera => (1, MemberShutdownMode::PossiblyAbrupt),
        _ => (usize::MAX, MemberShutdownMode::PossiblyAbrupt),
    };
    let members = members.into_iter().take(count);
    reasons_against_stop(snapshot, &PodStopRequest::of_members(members, load, mode))
}
