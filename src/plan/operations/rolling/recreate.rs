//! Replaces the pod of a Deployment (safety B12).
//!
//! A deleted pod is replaced at once, while its server still has the volume. So the template is
//! changed instead, together with the strategy `Recreate`. Kubernetes then waits for the old pod,
//! and starts the new one even if this program has died.

use diagnose::manager::rollout::is_rolling_out;
use model::cluster::snapshot::Snapshot;

use crate::engine::checks::gates::wait_for_controller;
use crate::engine::decision::action::Action;
use crate::engine::decision::memo::Memo;
use crate::engine::decision::waiting::wait_for_shutdown;
use crate::engine::decision::{Decision, Step, StepId};

/// Adds to a decision the last step, which gives a Deployment its own strategy back. While its
/// old pod exists, any further change of the spec could start a second server, and so has to wait.
pub(crate) fn decide_around_recreation(
    snapshot: &Snapshot,
    memo: &Memo,
    decision: Decision,
) -> Decision {
    let workload = snapshot.target_workload();
    if workload.is_stateful_set() {
        return decision;
    }
    if let Some(wait) = wait_for_controller(snapshot) {
        return wait;
    }

    let is_recreating = workload.overlapping_strategy.is_none();
    let stops_outdated_pod = is_recreating && !workload.is_paused && is_rolling_out(snapshot);
    let mut pods = snapshot.member_pods();
    if let Some(pod) = pods.find(|pod| stops_outdated_pod || pod.deletion_timestamp.is_some()) {
        return wait_for_shutdown(pod);
    }

    let will_recreate = matches!(&decision, Decision::Proceed(plan) if plan.steps.iter().any(|step| {
        matches!(step.action, Action::RecreatePod | Action::SetImageAndPartition { .. })
    }));
    let original = memo.original_spec_details.overlapping_strategy.clone();
    decision.with_steps_appended(original.filter(|_| is_recreating || will_recreate).map(
        |strategy| {
            Step::new(
                StepId::RestoreStrategy,
                "set the strategy back to RollingUpdate",
                Action::SetDeploymentStrategy { strategy },
            )
            .into_unconfirmed()
        },
    ))
}

/// What a step says about how the pod is replaced.
pub(crate) const fn strategy_clause(snapshot: &Snapshot) -> &'static str {
    if snapshot.target_workload().overlapping_strategy.is_some() {
        ", with the strategy Recreate so that the old server stops first"
    } else {
        ""
    }
}

#[cfg(test)]
mod tests;
