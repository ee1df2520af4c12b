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
    let is_required = memo.trial.is_none() && seen.objects.stateful_set.layout.chart.is_none();
    is_required.then(|| try_start_step(seen, memo, ordinal, reads))
}

/// The step that repeats a successful trial for the elected member: start programs and init
/// containers often depend on the ordinal.
pub(super) fn step_for_elected(seen: &Snapshot, memo: &Memo, elected: Ordinal) -> Option<Step> {
    let is_required = memo.trial == Some(TrialResult::Reached)
        && memo.recovery.elected_trial.is_none()
        && memo.recovery.host.is_none()
        && elected != Ordinal(memo.range.start);

    let pod = seen.pod_name(elected);
    is_required.then(|| {
        let action = try_start_step(seen, memo, elected, std::iter::empty()).act;
        let description = format!(
            "test in a helper pod without data that {pod} starts while no other member runs"
        );
        Step::new(format!("try the start of {pod}"), description, action)
    })
}

fn try_start_step(
    seen: &Snapshot,
    memo: &Memo,
    ordinal: Ordinal,
    reads: impl Iterator<Item = Ordinal>,
) -> Step {
    let set = &seen.objects.stateful_set;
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
    Step {
        unasked: true,
        ..Step::new("try the start", say, act)
    }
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
        TrialResult::Unclear(_) | TrialResult::InitFailed(_) if goal != Goal::Stop => return None,
        TrialResult::Unclear(why) | TrialResult::InitFailed(why) => (
            why,
            format!(
                "{name} might not start again, so it is not stopped: in a trial its start program started no server"
            ),
        ),
    };
    Some(Refusal::new(&rules::START_UNPROVEN, summary).because([format!("trial: {why}")]))
}
