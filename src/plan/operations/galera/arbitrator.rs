//! An arbitrator (garbd) while all members are down. If they leave gracefully, it remains as a
//! primary component without data, and every member that connects to it crashes.

use diagnose::galera::component::has_arbitrator;
use diagnose::report::advice::SpecChange;
use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::operations as rules;
use model::cluster::outside::ExternalMembersRecord;
use model::cluster::snapshot::Snapshot;

use crate::engine::decision::Decision;
use crate::engine::decision::action::Action;
use crate::engine::decision::waiting::{CONVERGENCE_TIMEOUT, wait_decision};

pub(super) fn stop_refusal(snapshot: &Snapshot) -> Refusal {
    let name = &snapshot.target.name;
    let summary = format!(
        "the arbitrator (garbd) of {name} would remain as a primary component without data"
    );
    suggest_stopping(snapshot, Refusal::new(&rules::UNHEALTHY_FOR_STOP, summary))
        .suggest(Verb::Stop, name)
}

/// Holds back a plan that bootstraps while the joiners would connect to an arbitrator.
pub(super) fn hold_bootstrap(snapshot: &Snapshot, decision: Decision) -> Decision {
    let outside = &snapshot.members_outside_stateful_set;
    let (Decision::Proceed(plan), Some(pod)) =
        (&decision, outside.addressed_arbitrator_pods.first())
    else {
        return decision;
    };
    let mut steps = plan.steps.iter();
    if !steps.any(|it| matches!(it.action, Action::CreateBootstrapPod { .. })) {
        return decision;
    }
    if outside.arbitrator_paths.is_empty() {
        let why = format!("the arbitrator in {pod} must stop before the bootstrap");
        return wait_decision(why, CONVERGENCE_TIMEOUT);
    }

    let summary = format!(
        "the arbitrator (garbd) in {pod} may still be a primary component: members that connect \
         to it crash, and the bootstrap node loses its quorum"
    );
    let refusal = suggest_stopping(snapshot, Refusal::new(&rules::MEMBERS_ELSEWHERE, summary));
    Decision::Refuse(refusal.suggest(Verb::Resume, &snapshot.target.name))
}

fn suggest_stopping(snapshot: &Snapshot, refusal: Refusal) -> Refusal {
    let advice = "stop the arbitrator first, and start it again after the members";
    let paths = snapshot
        .members_outside_stateful_set
        .arbitrator_paths
        .iter();
    paths.fold(
        refusal.with_evidence([advice.to_owned()]),
        |refusal, path| refusal.with_command(SpecChange::Scale(0).of(path)),
    )
}

/// The remark after a recovery whose arbitrator has not come back.
pub(super) fn missing_vote_remark(
    snapshot: &Snapshot,
    record: &ExternalMembersRecord,
) -> Option<String> {
    let remark = "The arbitrator (garbd) has not joined, so its vote is missing. Start or restart \
                  it: it resolves the addresses of the members only at its start.";
    (record.arbitrator_count > 0 && !has_arbitrator(snapshot)).then(|| remark.to_owned())
}

#[cfg(test)]
mod tests;
