//! Pods that start only under the name of the first ordinal.
//!
//! Many pod templates let every other ordinal wait for a running member, in an init container or a
//! start script. If such a member is elected, its bootstrap pod takes the host name of the first
//! ordinal, and still uses the volume of the elected member.

use super::progress::{BootstrapProgress, RecoveryProgress};
use std::time::Duration;

use crate::decide::helper::TrialResult;
use crate::decide::refusal::Refusal;
use crate::decide::rules::galera::INIT_CONTAINER_BLOCKS;
use crate::model::kubernetes::{ContainerState, Pod};
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;
use crate::model::start_failure::log_message_suffix;

use crate::decide::manager;
use crate::decide::operation::plan::action::Action;
use crate::decide::operation::plan::memo::Memo;
use crate::decide::operation::plan::{Decision, Plan, Step};

/// How long an init container of the bootstrap pod may run before it counts as waiting for a
/// member.
const INIT_CONTAINER_TIMEOUT: Duration = Duration::from_secs(120);

/// Decides what follows from the elected member's trial start. `None`: the bootstrap can proceed.
pub fn decide_after_trial_start(
    snapshot: &Snapshot,
    memo: &Memo,
    recovery: &RecoveryProgress,
    elected: Ordinal,
) -> Option<Decision> {
    let trial = recovery.elected_trial_result.as_ref();
    let (cause, is_certain) = match trial.filter(|_| recovery.borrowed_host.is_none())? {
        TrialResult::OptionRead => return None,
        TrialResult::OptionNotRead(cause) | TrialResult::InitFailed(cause) => (cause, true),
        TrialResult::Inconclusive(cause) => (cause, false),
    };

    if let Some(host) = host_to_borrow(snapshot, memo, recovery, elected) {
        return Some(plan_host_name_borrowing(snapshot, elected, host, cause));
    }

    let name = &snapshot.target.name;
    let pod = snapshot.pod_name(elected);
    let first_pod = snapshot.pod_name(Ordinal(memo.original_range.start));
    let replicas_flag = recovery
        .requested_members
        .map(|members| format!(" --replicas {members}"));
    let advice = format!(
        "To keep all rows, change the pod template so that {pod} starts while no other member \
         runs, and resume. Or abort, and run `kubectl mariadb galera bootstrap {first_pod}{}`: it \
         first names what would be lost.",
        replicas_flag.unwrap_or_default()
    );
    let summary = format!("{pod} is the member to bootstrap, but its pod does not start alone");
    let refusal = Refusal::new(&INIT_CONTAINER_BLOCKS, summary)
        .with_evidence([format!("trial start of {pod}: {cause}"), advice])
        .suggest_kubectl(&format!("edit statefulset {name}"))
        .suggest_plugin(&format!("operation resume {name}"));
    is_certain.then_some(Decision::Refuse(refusal))
}

/// What to do if an init container keeps the server of the bootstrap pod from starting.
pub fn decide_after_blocked_start(
    snapshot: &Snapshot,
    memo: &Memo,
    recovery: &RecoveryProgress,
    elected: Ordinal,
    pod: &Pod,
) -> Option<Decision> {
    let container =
        pod.blocking_init_container(&snapshot.objects.stateful_set.layout.server_container)?;
    let is_overdue = matches!(
        container.state,
        ContainerState::Running { since: Some(since) } if since + INIT_CONTAINER_TIMEOUT < snapshot.taken_at
    );
    // A sidecar that fails is restarted, and leaves the pod Pending.
    let has_failed = pod.phase == "Failed";

    let cause =
        container.describe_as_init() + &failure_log_suffix(snapshot, elected, &container.name);
    let host = host_to_borrow(snapshot, memo, recovery, elected);
    if let Some(host) = host.filter(|_| has_failed || is_overdue) {
        return Some(plan_host_name_borrowing(snapshot, elected, host, &cause));
    }

    let name = &snapshot.target.name;
    let summary = format!("the bootstrap pod {} does not start: {cause}", pod.name);
    let advice = format!(
        "No server has run. `kubectl logs {} -c {}` shows the whole log. Change the pod template \
         so that this container succeeds while no member runs.",
        pod.name, container.name
    );
    let refusal = Refusal::new(&INIT_CONTAINER_BLOCKS, summary)
        .with_evidence([advice])
        .suggest_kubectl(&format!("edit statefulset {name}"))
        .suggest_kubectl(&format!("delete pod {}", pod.name))
        .suggest_plugin(&format!("operation resume {name}"));
    has_failed.then_some(Decision::Refuse(refusal))
}

/// Whether another recovery would end in the same way, unless the pod template is changed.
pub fn requires_template_change(
    snapshot: &Snapshot,
    memo: &Memo,
    progress: &BootstrapProgress,
) -> bool {
    let Some(elected) = progress.bootstrap_node.map(|node| node.ordinal) else {
        return false;
    };

    let pod = snapshot
        .members
        .get(&elected)
        .and_then(|member| member.pod.as_ref());
    let decision = match pod {
        Some(pod) => decide_after_blocked_start(snapshot, memo, &progress.recovery, elected, pod),
        None => decide_after_trial_start(snapshot, memo, &progress.recovery, elected),
    };
    matches!(decision, Some(Decision::Refuse(_)))
}

/// The ordinal whose host name the bootstrap pod can take. The StatefulSet must run neither that
/// ordinal nor the elected one until the bootstrap pod has ended, so a third member is required.
fn host_to_borrow(
    snapshot: &Snapshot,
    memo: &Memo,
    recovery: &RecoveryProgress,
    elected: Ordinal,
) -> Option<Ordinal> {
    let first_ordinal = Ordinal(memo.original_range.start);
    let name_selects_data = snapshot.objects.stateful_set.layout.has_subpath_per_pod;

    let is_possible = elected != first_ordinal
        && memo.original_range.replicas >= 3
        && recovery.borrowed_host.is_none()
        && !name_selects_data
        && !manager::manager_bootstraps(snapshot);
    is_possible.then_some(first_ordinal)
}

fn plan_host_name_borrowing(
    snapshot: &Snapshot,
    ordinal: Ordinal,
    host: Ordinal,
    cause: &str,
) -> Decision {
    let pod = snapshot.pod_name(ordinal);
    let host_name = snapshot.pod_name(host);
    let description = format!(
        "give the bootstrap pod the host name {host_name}, and the volume of {pod}: under its own \
         name it does not start ({cause})"
    );
    let id = format!("use the host name {host_name}");
    Decision::Proceed(Plan {
        steps: vec![Step::new(
            id,
            description,
            Action::BorrowHostName { ordinal, host },
        )],
        ..Plan::default()
    })
}

/// The line of the container's log that shows why it failed, worded as the end of a sentence.
fn failure_log_suffix(snapshot: &Snapshot, ordinal: Ordinal, container: &str) -> String {
    let pod = snapshot.pod_name(ordinal);
    let mut starts = snapshot.failed_starts.iter();
    let start = starts.find(|start| start.pod == pod && start.container == container);
    start
        .map(|start| log_message_suffix(&start.failure))
        .unwrap_or_default()
}
