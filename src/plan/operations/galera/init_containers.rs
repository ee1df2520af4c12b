//! Pods that start only under the name of the first ordinal.
//!
//! Many pod templates let every other ordinal wait for a running member, in an init container or a
//! start script. If such a member is elected, its bootstrap pod takes the host name of the first
//! ordinal, and still uses the volume of the elected member.

use super::progress::RecoveryProgress;
use std::time::Duration;

use diagnose::manifests::helper::BootstrapTestResult;
use diagnose::report::advice::SpecChange;
use diagnose::report::command::{NextCommand, Verb};
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::galera::INIT_CONTAINER_BLOCKS;
use model::cluster::member_lookup::member_pod;
use model::cluster::snapshot::Snapshot;
use model::containers::start_failure::log_message_suffix;
use model::kubernetes::{ContainerState, Pod};
use model::names::Ordinal;

use diagnose::manager;

use crate::engine::decision::action::Action;
use crate::engine::decision::memo::Memo;
use crate::engine::decision::{Decision, Plan, Step, StepId};

/// How long an init container of the bootstrap pod may run. After this time it is assumed to be
/// stuck waiting for another member.
const INIT_CONTAINER_TIMEOUT: Duration = Duration::from_secs(120);

/// Decides what to do if the elected bootstrap node failed its startup test: give the bootstrap pod
/// another host name, or refuse. Returns `None` if the bootstrap can proceed.
pub(crate) fn handle_failed_startup_test(
    snapshot: &Snapshot,
    memo: &Memo,
    recovery: &RecoveryProgress,
    elected: Ordinal,
) -> Option<Decision> {
    let trial = recovery.elected_member_startup_test.as_ref();
    let (cause, is_certain) =
        match trial.filter(|_| recovery.borrowed_host_name_ordinal.is_none())? {
            BootstrapTestResult::OptionRead => return None,
            BootstrapTestResult::OptionNotRead(cause)
            | BootstrapTestResult::InitContainerFailed(cause) => (cause, true),
            BootstrapTestResult::Inconclusive(cause) => (cause, false),
        };

    if let Some(host) = ordinal_to_borrow_host_name_from(snapshot, memo, recovery, elected) {
        return Some(plan_host_name_borrowing(snapshot, elected, host, cause));
    }

    let name = &snapshot.target.name;
    let pod = snapshot.pod_name(elected);
    let first_pod = snapshot.pod_name(memo.original_ordinal_range.first);
    let replicas_flag = recovery
        .member_count_from_user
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
        .with_command(SpecChange::Edit.of_stateful_set(name))
        .suggest(Verb::Resume, name);
    is_certain.then_some(Decision::Refuse(refusal))
}

/// What to do if an init container keeps the server of the bootstrap pod from starting.
pub(crate) fn handle_blocking_init_container(
    snapshot: &Snapshot,
    memo: &Memo,
    recovery: &RecoveryProgress,
    elected: Ordinal,
    pod: &Pod,
) -> Option<Decision> {
    let container = pod.blocking_init_container(&snapshot.layout_of(elected).server_container)?;
    let is_overdue = matches!(
        container.state,
        ContainerState::Running { since: Some(since) } if since + INIT_CONTAINER_TIMEOUT < snapshot.taken_at
    );
    // A sidecar that fails is restarted, and leaves the pod Pending.
    let has_failed = pod.phase == "Failed";

    let cause =
        container.describe_init_state() + &failure_log_suffix(snapshot, elected, &container.name);
    let host = ordinal_to_borrow_host_name_from(snapshot, memo, recovery, elected);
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
        .with_command(SpecChange::Edit.of_stateful_set(name))
        .with_command(NextCommand::delete_pods([&pod.name]))
        .suggest(Verb::Resume, name);
    has_failed.then_some(Decision::Refuse(refusal))
}

/// Whether the pod template must be changed before a recovery can succeed, because it keeps the
/// elected member from starting alone.
pub(crate) fn requires_template_change(
    snapshot: &Snapshot,
    memo: &Memo,
    recovery: &RecoveryProgress,
    elected: Ordinal,
) -> bool {
    let pod = member_pod(snapshot, elected);
    let decision = match pod {
        Some(pod) => handle_blocking_init_container(snapshot, memo, recovery, elected, pod),
        None => handle_failed_startup_test(snapshot, memo, recovery, elected),
    };
    matches!(decision, Some(Decision::Refuse(_)))
}

/// The ordinal whose host name the bootstrap pod can use instead of its own, if any. This requires
/// at least three members, because the StatefulSet can run neither that ordinal nor the elected one
/// while the bootstrap pod exists.
fn ordinal_to_borrow_host_name_from(
    snapshot: &Snapshot,
    memo: &Memo,
    recovery: &RecoveryProgress,
    elected: Ordinal,
) -> Option<Ordinal> {
    let first_ordinal = memo.original_ordinal_range.first;
    let name_selects_data = snapshot.layout_of(elected).has_subpath_per_pod;

    let is_possible = elected != first_ordinal
        && memo.original_ordinal_range.replicas >= 3
        && recovery.borrowed_host_name_ordinal.is_none()
        && !name_selects_data
        && !manager::operator_handles_bootstrap(snapshot);
    is_possible.then_some(first_ordinal)
}

fn plan_host_name_borrowing(
    snapshot: &Snapshot,
    ordinal: Ordinal,
    host_name_ordinal: Ordinal,
    cause: &str,
) -> Decision {
    let pod = snapshot.pod_name(ordinal);
    let host_name = snapshot.pod_name(host_name_ordinal);
    let description = (
        format!("give the bootstrap pod the host name {host_name}"),
        format!(", and the volume of {pod}: under its own name it does not start ({cause})"),
    );
    let id = StepId::UseHostName(host_name.clone());
    Decision::Proceed(Plan {
        steps: vec![Step::new(
            id,
            description,
            Action::ChangeBootstrapHostName {
                ordinal,
                host_name_ordinal,
            },
        )],
        ..Plan::default()
    })
}

/// The log line that shows why the container failed, formatted to be appended to a sentence.
fn failure_log_suffix(snapshot: &Snapshot, ordinal: Ordinal, container: &str) -> String {
    let pod = snapshot.pod_name(ordinal);
    let mut starts = snapshot.failing_containers.iter();
    let start = starts.find(|start| start.pod == pod && start.container == container);
    start
        .map(|start| log_message_suffix(&start.failure))
        .unwrap_or_default()
}
