//! The first command while an operation is unfinished.

use crate::decide::finding::{Finding, NextCommand};
use crate::decide::operation::goal::Goal;
use crate::decide::rules::{galera, kubernetes, replication};
use crate::decide::verdict::scene::Scene;

/// An unfinished operation explains most findings, and every other operation is refused until it
/// ends. So the first finding begins with the command that ends it.
pub(super) fn put_its_command_first(scene: &Scene, findings: &mut [Finding]) {
    let name = &scene.seen.target.name;
    let resume = NextCommand::plugin(&format!("operation resume {name}"));
    let show = NextCommand::plugin(&format!("operation show {name}"));

    let mut printed = findings.iter().flat_map(|finding| &finding.next);
    let Some(command) = printed.find(|it| [&resume, &show].contains(it)).cloned() else {
        return;
    };

    let first_command = match findings.iter().find_map(deletion_of_hung_pod) {
        Some(deletion) => deletion.clone(),
        None if command == resume && waits_for_ever(scene, findings) => {
            NextCommand::plugin(&format!("operation abort {name} --give-up"))
        }
        None => command,
    };
    findings[0].next.retain(|other| *other != first_command);
    findings[0].next.insert(0, first_command);
}

/// It requires no lock, and the operation would wait for that server.
fn deletion_of_hung_pod(finding: &Finding) -> Option<&NextCommand> {
    let is_deletion = |command: &&NextCommand| matches!(command, NextCommand::Kubectl(args) if args[0] == "delete");
    let first = finding.next.first().filter(is_deletion);
    first.filter(|_| finding.rule == &kubernetes::SERVER_HANGS)
}

/// Whether the operation waits for a healthy cluster, and only another operation can restore that.
fn waits_for_ever(scene: &Scene, findings: &[Finding]) -> bool {
    let Some(goal) = unfinished_goal(scene) else {
        return false;
    };
    let replaces_pods = matches!(goal, Goal::Stop | Goal::Restart | Goal::Upgrade);
    let requires_running_cluster =
        replaces_pods || matches!(goal, Goal::Scale | Goal::Rebuild | Goal::Switchover);

    findings.iter().any(|finding| match *finding.rule {
        galera::NO_PRIMARY | galera::ALL_DOWN => requires_running_cluster,
        kubernetes::SCALED_TO_ZERO => requires_running_cluster && goal != Goal::Stop,
        kubernetes::CRASH_LOOP => goal == Goal::Stop && scene.up().next().is_none(),
        kubernetes::UNSCHEDULABLE => replaces_pods && super::has_plugin_command(finding),
        kubernetes::SERVER_HANGS
        | galera::ZOMBIE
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

/// `None` also for an operation of a newer version.
fn unfinished_goal(scene: &Scene) -> Option<Goal> {
    let unfinished = scene
        .seen
        .objects
        .undertaking
        .known()
        .ok()?
        .unfinished
        .as_ref()?;
    serde_json::from_value(unfinished.goal.as_str().into()).ok()
}
