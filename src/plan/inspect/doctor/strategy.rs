//! Checks that a Deployment stops its server before it starts the next one.

use serde_json::json;

use diagnose::manager::rollout::is_rolling_out;
use diagnose::report::check::CheckOutcome;
use diagnose::report::command::NextCommand;
use diagnose::report::finding::Finding;
use diagnose::report::rules::audit as rules;
use model::fact::Why;

use super::context::AuditContext;
use super::fix::{fix_by_patch, recreate_strategy};

pub(super) fn check_strategy(context: &AuditContext) -> Result<CheckOutcome, Why> {
    let set = context.snapshot.target_workload();
    let Some(strategy) = &set.overlapping_strategy else {
        return Ok(CheckOutcome::Passed(
            "the old pod stops before a new one starts".to_owned(),
        ));
    };
    if context.loses_data_with_pod(set) {
        return Ok(CheckOutcome::Passed(
            "a new pod would share no volume with the old one".to_owned(),
        ));
    }
    // The fix would then replace the pod.
    if context.snapshot.members.len() > 1 || is_rolling_out(context.snapshot) {
        return Err(Why::Failed("a rollout has not finished".to_owned()));
    }

    let summary = format!(
        "a change of the pod template of {} starts a second server on its volume",
        set.name
    );
    let mut finding = Finding::new(&rules::ROLLING_UPDATE_OVERLAPS, summary)
        .with_evidence("spec.strategy.type", "RollingUpdate");
    let surge = &strategy["rollingUpdate"]["maxSurge"];
    if *surge == 0 || *surge == "0%" {
        finding = finding.with_evidence("maxSurge", "0, which does not wait for a terminating pod");
    }

    let action = "Use the strategy Recreate. This does not restart the pod";
    let patch = json!({"spec": {"strategy": recreate_strategy()}});
    let command = NextCommand::merge_into_spec(set, json!({}));
    Ok(CheckOutcome::Found(vec![fix_by_patch(
        context,
        set,
        finding,
        action,
        patch,
        Some(vec![command]),
    )]))
}
