//! Whether the cluster can be bootstrapped after it was stopped: tried with the start program of its pods, before anything stops.

use crate::decide::helper::{TrialResult, taken};
use crate::decide::rules::operations as rules;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;

use super::action::Action;
use super::goal::Goal;
use super::memo::Memo;
use super::plan::{Refusal, Step};

/// The step that tries it for `ordinal`, and reads the files of `reads` with the same kind of helper pods that have to read them later.
/// `None`: it was tried, or is not necessary: the Bitnami images bootstrap by a variable of their own.
pub(super) fn step(
    seen: &Snapshot,
    memo: &Memo,
    ordinal: Ordinal,
    reads: impl Iterator<Item = Ordinal>,
) -> Option<Step> {
    let set = &seen.objects.stateful_set;
    if memo.trial.is_some() || set.layout.chart.is_some() {
        return None;
    }
    let files = seen
        .members
        .get(&ordinal)
        .and_then(|member| member.files.known().ok())
        .or(memo.recovery.files.get(&ordinal));
    let datadir = files
        .map(|disk| disk.datadir.clone())
        .or_else(|| set.layout.mounts.first().map(|mount| mount.path.clone()));
    let reads = reads
        .filter(|ordinal| taken(seen, *ordinal).is_none())
        .collect();
    let say = format!(
        "test in helper pods whether {} can be bootstrapped later: its start program must pass the bootstrap switch to the server",
        seen.pod_name(ordinal)
    );
    let act = Action::TryStart {
        ordinal,
        datadir: datadir.unwrap_or_default(),
        reads,
    };
    Some(Step {
        unasked: true,
        ..Step::new("try the start", say, act)
    })
}

/// The refusal to stop or start anything, because of the trial.
pub(super) fn refusal(seen: &Snapshot, memo: &Memo, goal: Goal) -> Option<Refusal> {
    let name = &seen.target.name;
    let (why, summary) = match memo.trial.as_ref()? {
        TrialResult::Reached => return None,
        TrialResult::Missed(why) if goal == Goal::Stop => (
            why,
            format!("{name} could not be started again, so it is not stopped"),
        ),
        TrialResult::Missed(why) => (
            why,
            format!("{name} cannot be bootstrapped from its pod template"),
        ),
        // No server runs, so a failed start interrupts nothing.
        TrialResult::Unclear(_) if goal != Goal::Stop => return None,
        TrialResult::Unclear(why) => (
            why,
            format!(
                "{name} might not start again, so it is not stopped: in a trial its start program started no server"
            ),
        ),
    };
    Some(Refusal::new(&rules::START_UNPROVEN, summary).because([format!("trial: {why}")]))
}
