//! The trial start: before anything is stopped, the pods' start program is run to see whether the
//! cluster can be bootstrapped afterwards.

use crate::decide::helper::{TrialResult, exclusive_mount_conflict};
use crate::decide::refusal::Refusal;
use crate::decide::rules::operations as rules;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;

use super::progress::BootstrapProgress;
use crate::decide::goal::Goal;
use crate::decide::operation::plan::Step;
use crate::decide::operation::plan::action::Action;
use crate::decide::operation::plan::memo::Memo;

/// The step that makes a trial start for `ordinal`. It also reads the files of `ordinals_to_read`,
/// with the same kind of helper pods that must read them later. `None`: no trial is necessary,
/// because the Bitnami images bootstrap through a variable of their own.
pub fn trial_step_if_required(
    snapshot: &Snapshot,
    memo: &Memo,
    ordinal: Ordinal,
    ordinals_to_read: impl Iterator<Item = Ordinal>,
) -> Option<Step> {
    let is_required = snapshot.objects.stateful_set.layout.chart.is_none();
    is_required.then(|| trial_start_step(snapshot, memo, ordinal, ordinals_to_read))
}

/// The step that repeats a successful trial for the elected member: start programs and init
/// containers often depend on the ordinal.
pub fn trial_step_for_elected(
    snapshot: &Snapshot,
    memo: &Memo,
    progress: &BootstrapProgress,
    elected: Ordinal,
) -> Option<Step> {
    let is_required = progress.trial_result == Some(TrialResult::OptionRead)
        && progress.recovery.elected_trial_result.is_none()
        && progress.recovery.borrowed_host.is_none()
        && elected != Ordinal(memo.original_range.start);

    let pod = snapshot.pod_name(elected);
    is_required.then(|| {
        let action = trial_start_step(snapshot, memo, elected, std::iter::empty()).action;
        let description = format!(
            "test in a helper pod without data that {pod} starts while no other member runs"
        );
        Step::new(format!("try the start of {pod}"), description, action)
    })
}

fn trial_start_step(
    snapshot: &Snapshot,
    memo: &Memo,
    ordinal: Ordinal,
    ordinals_to_read: impl Iterator<Item = Ordinal>,
) -> Step {
    let set = &snapshot.objects.stateful_set;
    let files = snapshot
        .members
        .get(&ordinal)
        .and_then(|member| member.files.known().ok())
        .or(memo.volume_reads.data_directories.get(&ordinal));
    let datadir = files
        .map(|disk| disk.datadir.clone())
        .or_else(|| set.layout.mounts.first().map(|mount| mount.path.clone()));

    let ordinals_to_read = ordinals_to_read
        .filter(|ordinal| exclusive_mount_conflict(snapshot, *ordinal).is_none())
        .collect();

    let description = format!(
        "test in helper pods whether {} can be bootstrapped later: its start program must pass the bootstrap switch to the server",
        snapshot.pod_name(ordinal)
    );
    let action = Action::TrialStart {
        ordinal,
        datadir: datadir.unwrap_or_default(),
        ordinals_to_read,
    };
    Step {
        skips_confirmation: true,
        ..Step::new("try the start", description, action)
    }
}

/// The refusal to stop or start the cluster because the trial start has failed.
pub fn refuse_after_failed_trial(
    snapshot: &Snapshot,
    trial_result: Option<&TrialResult>,
    goal: Goal,
) -> Option<Refusal> {
    let name = &snapshot.target.name;
    let (why, summary) = match trial_result? {
        TrialResult::OptionRead => return None,
        TrialResult::OptionNotRead(why) if goal == Goal::Stop => (
            why,
            format!("{name} could not be started again, so it is not stopped"),
        ),
        TrialResult::OptionNotRead(why) => (
            why,
            format!("{name} cannot be bootstrapped from its pod template"),
        ),
        // No server runs, so a failed start interrupts nothing.
        TrialResult::Inconclusive(_) | TrialResult::InitFailed(_) if goal != Goal::Stop => {
            return None;
        }
        TrialResult::Inconclusive(why) | TrialResult::InitFailed(why) => (
            why,
            format!(
                "{name} might not start again, so it is not stopped: in a trial its start program started no server"
            ),
        ),
    };

    Some(Refusal::new(&rules::START_UNPROVEN, summary).with_evidence([format!("trial: {why}")]))
}
