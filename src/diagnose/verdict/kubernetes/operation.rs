//! Unfinished operations of this plugin, and clusters that it has stopped.

use model::cluster::journal_summary::UnfinishedOperation;
use model::fact::Why;

use crate::manager::rollout::is_rolling_out;
use crate::operation::goal::Goal;
use crate::report::age::{format_age, seconds_since};
use crate::report::command::Verb;
use crate::report::finding::Finding;
use crate::report::rules::kubernetes as rule;
use crate::verdict::context::VerdictContext;
use crate::verdict::moved::check_stopped_source;
use crate::volumes::missing_claims::{
    commands_to_recreate_claim, describe_kept_data, find_kept_volume, missing_claims,
};

/// The finding for an unfinished operation, if there is one.
pub(super) fn check_unfinished_operation(context: &VerdictContext) -> Option<Finding> {
    let name = &context.snapshot.target.name;
    let operation = unfinished_operation(context)?;
    let finding = Finding::new(
        &rule::OPERATION_UNFINISHED,
        describe_operation(context, operation),
    );
    let finding = finding.with_evidence(
        format!("started, in configmap/kubectl-mariadb.{name}"),
        format!("{:.0}", operation.started_at),
    );
    Some(with_unfinished_operation_command(
        context, finding, operation,
    ))
}

pub(super) fn check_gitops_pauses(context: &VerdictContext) -> Vec<Finding> {
    let snapshot = context.snapshot;
    let journal = snapshot.objects.journal_summary.as_result();
    // Otherwise another finding has the command that ends the pause. At a partition, `resume` would
    // continue the upgrade.
    let can_resume = unfinished_operation(context).is_none()
        && snapshot.desired_member_count() > 0
        && !is_rolling_out(snapshot);
    journal
        .iter()
        .flat_map(|it| &it.gitops_pauses)
        .map(|pause| {
            let effect = if pause.holds_pods {
                "the pods are held until `operation resume` has checked a sync; do not release \
                 them by hand"
            } else {
                "no commit is deployed"
            };
            let summary = format!(
                "this plugin paused {} {} ago: {effect}",
                pause.owners.join(" and "),
                format_age(snapshot.taken_at, pause.paused_at)
            );
            let finding = Finding::new(&rule::GITOPS_PAUSED, summary).with_evidence(
                format!("paused, in configmap/kubectl-mariadb.{}", pause.workload),
                format!("{:.0}", pause.paused_at),
            );
            if can_resume || pause.holds_pods {
                finding.suggest(Verb::Resume, &pause.workload)
            } else {
                finding
            }
        })
        .collect()
}

/// The finding that the StatefulSet is scaled to 0, with the reason and the command to run next.
pub(super) fn scaled_to_zero_finding(context: &VerdictContext) -> Finding {
    let snapshot = context.snapshot;
    let set = &context.snapshot.target.name;
    let finding = |suffix: &str| {
        let workload = snapshot.target_workload();
        let kind = workload.kind;
        let summary = format!("{kind} {set} is scaled to 0: no server runs{suffix}");
        Finding::new(&rule::SCALED_TO_ZERO, summary)
            .with_evidence(format!("spec.replicas of {}", workload.path()), 0)
    };

    let undertaking = snapshot.objects.journal_summary.as_result();
    if let Some(operation) = unfinished_operation(context) {
        return with_unfinished_operation_command(
            context,
            finding(&format!("; {}", describe_operation(context, operation))),
            operation,
        );
    }

    if let Some(finding) = check_stopped_source(snapshot) {
        return finding;
    }

    for claim in missing_claims(snapshot) {
        if let Some(volume) = find_kept_volume(snapshot, &claim) {
            let finding = finding(&format!(
                "; PVC {claim} is gone, but a volume {}",
                describe_kept_data(snapshot, volume)
            ));
            return commands_to_recreate_claim(volume)
                .into_iter()
                .fold(finding, Finding::with_command)
                .suggest(Verb::Start, set);
        }
    }

    let finding = match undertaking.map(|known| &known.stop_record) {
        Ok(Some(stopped)) => {
            let ago = format_age(snapshot.taken_at, stopped.stopped_at);
            let summary = format!(
                "{set} is stopped on purpose: {} ran `stop` {ago} ago",
                stopped.stopped_by
            );
            return Finding {
                summary,
                ..finding("")
            }
            .suggest(Verb::Start, set);
        }
        Ok(None) | Err(Why::NotRequested) => finding(""),
        Err(why) => finding("").with_evidence(
            "an unfinished operation, or a stop with this plugin",
            format!("? ({why})"),
        ),
    };
    finding.suggest_kubectl(&format!(
        "get pvc -l {}",
        snapshot.target_workload().label_selector()
    ))
}

fn unfinished_operation<'a>(context: &VerdictContext<'a>) -> Option<&'a UnfinishedOperation> {
    context
        .snapshot
        .objects
        .journal_summary
        .known()?
        .unfinished_operation
        .as_ref()
}

/// Describes an operation that has not ended:
///
/// ```text
/// `stop`, started 5 min ago by eve@laptop, is running
/// ```
fn describe_operation(context: &VerdictContext, operation: &UnfinishedOperation) -> String {
    // A newer version may know other operations.
    let goal = serde_json::from_value::<Goal>(serde_json::Value::String(operation.name.clone()));
    let verb = goal
        .as_ref()
        .map_or(operation.name.as_str(), |goal| goal.command_name());
    let by = operation
        .executing_client
        .as_ref()
        .map_or_else(String::new, |holder| format!(" by {}", holder.user_at_host));

    let journal = context.snapshot.objects.journal_summary.known();
    let state = if operation.is_running(context.snapshot.taken_at) {
        "running"
    } else if journal.is_some_and(|it| it.is_swapping_tables) {
        "unfinished, and some tables may reject clients"
    } else if journal.is_some_and(|it| it.is_overwriting_databases) {
        "unfinished, and its databases may be incomplete"
    } else {
        "unfinished"
    };
    format!(
        "`{verb}`, started {} ago{by}, is {state}",
        format_age(context.snapshot.taken_at, operation.started_at)
    )
}

fn with_unfinished_operation_command(
    context: &VerdictContext,
    finding: Finding,
    operation: &UnfinishedOperation,
) -> Finding {
    let name = &context.snapshot.target.name;
    let heartbeat_age = seconds_since(context.snapshot.taken_at, operation.last_heartbeat_at);
    if operation.is_running(context.snapshot.taken_at) {
        return finding
            .with_evidence("last heartbeat", format!("{} s ago", heartbeat_age.max(0)))
            .suggest(Verb::ShowOperation, name);
    }

    finding.suggest(Verb::Resume, name)
}
