//! The findings for which `repair` is the next command.

use model::cluster::member_lookup::responding_server;
use model::cluster::snapshot::Snapshot;
use model::containers::start_failure::Cure;
use model::containers::start_failure::LoggedFailureCause;
use model::names::Ordinal;

use crate::evidence::start_fault::{StartFault, has_outdated_pod};
use crate::report::advice::SpecChange;
use crate::report::command::NextCommand;
use crate::report::command::Verb;
use crate::report::finding::{Finding, Rule};
use crate::report::rules::kubernetes;
use crate::verdict::context::VerdictContext;

const FAILED_START_RULES: &[&Rule] = &[
    &kubernetes::CRASH_LOOP,
    &kubernetes::CONTAINER_ENDED,
    &kubernetes::OOM_LOOP,
    &kubernetes::IMAGE_PULL,
    &kubernetes::CANNOT_START,
    &kubernetes::INIT_FAILING,
    &kubernetes::PROBE_KILLS,
    &kubernetes::UNSCHEDULABLE,
    &kubernetes::NO_POD_READY,
    &kubernetes::HEALTHY_BUT_NOT_READY,
    &kubernetes::SERVER_DIED,
];

/// Returns the command, and rewrites a summary that names only a consequence, or whose advice the
/// user may have followed already.
pub(super) fn suggest_repair(
    context: &VerdictContext,
    finding: &mut Finding,
) -> Option<NextCommand> {
    let snapshot = context.snapshot;
    let holds_up_rollout = |member: &Ordinal| {
        finding.rule == &kubernetes::ROLLOUT_UNFINISHED
            && StartFault::find(snapshot, *member) == Some(StartFault::UnreadyAndOutdated)
    };
    let ordinal = super::affected_ordinals(context, finding)
        .find(|member| FAILED_START_RULES.contains(&finding.rule) || holds_up_rollout(member))?;
    let fault =
        StartFault::find(snapshot, ordinal).filter(|it| it.cure() != Some(Cure::GaleraRecovery))?;
    if finding.rule != &kubernetes::SERVER_DIED
        && finding
            .next_commands
            .iter()
            .any(|it| it.is_plugin() && !it.is_explain())
    {
        return None;
    }

    let set = snapshot.workload_of(ordinal);
    // The second pod of a rollout cannot have used the files, which the first one locks.
    if !snapshot.is_desired(ordinal) {
        let is_old_pod_serving = !set.is_stateful_set()
            && snapshot
                .desired_ordinals()
                .any(|it| responding_server(snapshot, it).is_some());
        return is_old_pod_serving.then(|| SpecChange::UndoRollout.of(set.path()));
    }
    let cause = match &fault {
        StartFault::Logged(failure) => failure.cause,
        _ => None,
    };
    if cause == Some(LoggedFailureCause::SstFileUnwritable) {
        return Some(Verb::Rebuild.command(&context.pod_name(ordinal)));
    }
    if let Some(canary) = newer_galera_member(snapshot, ordinal)
        && cause == Some(LoggedFailureCause::SstFailed)
    {
        let (pod, canary) = (context.pod_name(ordinal), context.pod_name(canary));
        finding.summary = format!(
            "the state transfer to {pod} has failed, as it can if Galera chooses the newer {canary} as its donor"
        );
        return Some(Verb::Rebuild.command(&pod));
    }
    let is_outdated = has_outdated_pod(snapshot, ordinal)
        && !matches!(fault, StartFault::Hidden if context.is_galera());
    let has_new_template = set.current_revision != set.update_revision;
    let is_single = snapshot.desired_member_count() == 1;
    let lacks_value = (snapshot.failing_containers.iter())
        .any(|it| it.named_variable.as_ref().is_some_and(|it| it.lacks_value));
    let can_help = match &fault {
        _ if is_outdated => true,
        StartFault::ImageUnavailable(_) | StartFault::OutOfMemory | StartFault::ProgramMissing => {
            true
        }
        StartFault::Blocked(_) => has_new_template,
        StartFault::ProbeDenied => false,
        StartFault::HealthcheckDenied
        | StartFault::ProbeLacksShell
        | StartFault::VolumeWasFull
        | StartFault::Idle(_)
        | StartFault::UnreadyAndOutdated => true,
        StartFault::KilledWhileStarting | StartFault::TooLittleCpu(_) => is_single,
        StartFault::Logged(_) if lacks_value => false,
        StartFault::Logged(failure) => failure.cure().map_or(is_single, |it| it != Cure::Manual),
        StartFault::Hidden => set.pod_layout.profile.hidden_error_advice.is_some(),
    };
    can_help.then_some(())?;

    let pod = context.pod_name(ordinal);
    if is_outdated {
        finding.summary = format!(
            "Kubernetes keeps the broken pod {pod}, although its template has changed. With the old template, {}",
            fault.explain()
        );
    } else if matches!(
        fault,
        StartFault::ProgramMissing | StartFault::Hidden | StartFault::VolumeWasFull
    ) {
        finding.summary = format!("{pod} does not start: {}", fault.explain());
    }
    Some(Verb::Repair.command(&snapshot.target.name))
}

fn newer_galera_member(snapshot: &Snapshot, member: Ordinal) -> Option<Ordinal> {
    let own = snapshot.series_of_image(&snapshot.server_container_of(member)?.image)?;
    let (newer, _) = (snapshot.servers_by_member())
        .find(|(_, server)| server.galera.is_some() && server.version.series_numbers() > own)?;
    Some(newer)
}
