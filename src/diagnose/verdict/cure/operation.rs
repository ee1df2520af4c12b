//! The command that findings suggest first while an operation is unfinished.

use crate::evidence::start_fault::upgrade_to_rejoin;
use crate::galera::signs::has_signs_of_galera;
use crate::operation::goal::{Goal, GoalEffect};
use crate::report::command::{NextCommand, Verb};
use crate::report::finding::Finding;
use crate::report::rules::{galera, kubernetes, managers, replication, start, unreadable};
use crate::verdict::context::VerdictContext;

/// If an operation is unfinished, makes the command that resumes or ends it the first suggestion.
/// It comes first because such an operation explains most findings, and blocks all other
/// operations.
pub(super) fn put_operation_command_first(context: &VerdictContext, findings: &mut [Finding]) {
    let name = &context.snapshot.target.name;
    let resume = Verb::Resume.command(name);
    let show = Verb::ShowOperation.command(name);

    // The end of a pause of GitOps can wait, and must not displace the repair of a fault.
    let others = findings
        .iter()
        .filter(|finding| finding.rule != &kubernetes::GITOPS_PAUSED);
    let mut printed = others.flat_map(|finding| &finding.next_commands);
    let Some(command) = printed
        .find(|candidate| [&resume, &show].contains(candidate))
        .cloned()
    else {
        return;
    };

    let is_restore = unfinished_operation_goal(context) == Some(Goal::LogicalRestore);
    let first_command = match findings.iter().find_map(hung_pod_delete_command) {
        Some(deletion) => deletion.clone(),
        // A recovery or start suspends a restore.
        None if is_restore && findings.iter().any(needs_bootstrap) => return,
        None if is_restore && context.snapshot.is_scaled_to_zero() => Verb::Start.command(name),
        // A failover ends the operation that waits for the operator's switchover.
        None if findings[0].rule == &managers::SWITCHOVER_HANGS
            && unfinished_operation_goal(context)
                .is_some_and(|goal| goal.effect() == GoalEffect::StopsOrStartsPods) =>
        {
            return;
        }
        None if command == resume && must_be_cured_first(context, findings) => return,
        None if command == resume && would_resume_wait_forever(context, findings) => {
            Verb::GiveUp.command(name)
        }
        None => command,
    };
    // A choice is printed as one chain, which the operation would stop halfway.
    if !std::mem::take(&mut findings[0].alternatives).is_empty() {
        findings[0].next_commands.clear();
    }
    findings[0]
        .next_commands
        .retain(|other| *other != first_command);
    findings[0].next_commands.insert(0, first_command);
}

/// Whether the operation waits for a start that fails, and gives way to the command that cures it.
fn must_be_cured_first(context: &VerdictContext, findings: &[Finding]) -> bool {
    let finding = &findings[0];
    let mut causes = findings
        .iter()
        .filter_map(|it| it.start_error.as_ref()?.rule);
    let is_half_restored = causes.any(|it| it == &start::RESTORE_INCOMPLETE);
    match unfinished_operation_goal(context) {
        Some(Goal::LogicalRestore) => finding
            .next_commands
            .first()
            .is_some_and(|it| it.verb() == Some(Verb::Repair)),
        Some(Goal::Start) if is_half_restored => true,
        Some(Goal::Upgrade) => {
            finding.rule == &kubernetes::START_STUCK && super::has_plugin_command(finding)
        }
        Some(Goal::Start | Goal::Restart) => {
            [&kubernetes::PROBE_DENIED, &unreadable::WRONG_PASSWORD].contains(&finding.rule)
                && !has_signs_of_galera(context.snapshot, None)
        }
        _ => false,
    }
}

fn needs_bootstrap(finding: &Finding) -> bool {
    matches!(*finding.rule, galera::NO_PRIMARY | galera::ALL_DOWN)
}

/// Returns the `kubectl delete` command if `finding` is about a hung server. The command is
/// suggested even during an unfinished operation: it needs no lock, and the operation would wait
/// for that server.
fn hung_pod_delete_command(finding: &Finding) -> Option<&NextCommand> {
    let is_deletion = |command: &&NextCommand| matches!(command, NextCommand::Change(_));
    let first = finding.next_commands.first().filter(is_deletion);
    first.filter(|_| finding.rule == &kubernetes::SERVER_HANGS)
}

/// Whether resuming the unfinished operation would wait forever: it needs a healthy cluster, and
/// only another operation can repair the cluster.
fn would_resume_wait_forever(context: &VerdictContext, findings: &[Finding]) -> bool {
    let Some(goal) = unfinished_operation_goal(context) else {
        return false;
    };
    let snapshot = context.snapshot;
    if snapshot
        .desired_ordinals()
        .any(|it| upgrade_to_rejoin(snapshot, it).is_some())
    {
        return true;
    }
    let replaces_pods = goal.stops_cluster() || goal.kind().replaces_pods_in_turn;

    findings.iter().any(|finding| match *finding.rule {
        galera::NO_PRIMARY | galera::ALL_DOWN => {
            goal.kind().needs_running_cluster || goal.stops_cluster()
        }
        kubernetes::SCALED_TO_ZERO => goal.kind().needs_running_cluster,
        kubernetes::CRASH_LOOP => {
            goal.stops_cluster() && context.responding_servers().next().is_none()
        }
        kubernetes::UNSCHEDULABLE => replaces_pods && super::has_plugin_command(finding),
        kubernetes::SERVER_HANGS
        | galera::DISCONNECTED
        | galera::INCONSISTENT
        | galera::SPLIT_BRAIN
        | replication::SQL_STOPPED
        | replication::DUPLICATE_KEY
        | replication::ROW_MISSING
        | replication::OUT_OF_ORDER
        | replication::DIVERGED
        | replication::PURGED => replaces_pods,
        _ => false,
    })
}

/// The goal of the unfinished operation. `None` if there is none, or if a newer version of the
/// plugin started it.
fn unfinished_operation_goal(context: &VerdictContext) -> Option<Goal> {
    let unfinished = context
        .snapshot
        .objects
        .journal_summary
        .known()?
        .unfinished_operation
        .as_ref()?;
    serde_json::from_value(unfinished.name.as_str().into()).ok()
}
