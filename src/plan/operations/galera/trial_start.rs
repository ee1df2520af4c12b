//! The trial start: before anything is stopped, the pods' start program is run to see whether the
//! cluster can be bootstrapped afterwards.

use diagnose::manifests::helper::{BootstrapTestResult, exclusive_mount_conflict};
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::operations as rules;
use model::cluster::member_lookup::member_datadir_state;
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;

use diagnose::operation::goal::Goal;

use super::progress::BootstrapProgress;
use crate::engine::decision::action::Action;
use crate::engine::decision::memo::Memo;
use crate::engine::decision::{Step, StepId};

/// Returns the step that tests in a helper pod whether member `ordinal` can bootstrap the cluster.
/// The step also reads the files of `ordinals_to_read`, with the same kind of helper pods that must
/// read them later. Returns `None` for Bitnami images, which bootstrap through a variable of their
/// own and need no test.
pub(crate) fn startup_test_step_if_required(
    snapshot: &Snapshot,
    memo: &Memo,
    ordinal: Ordinal,
    ordinals_to_read: impl Iterator<Item = Ordinal>,
) -> Option<Step> {
    let is_required = snapshot
        .layout_of(ordinal)
        .profile
        .bootstrap_variable
        .is_none();
    is_required.then(|| startup_test_step(snapshot, memo, ordinal, ordinals_to_read))
}

/// The step that tests whether the elected member's pod can start alone. A successful test of the
/// first ordinal is not enough, because entrypoints and init containers often depend on the
/// ordinal.
pub(crate) fn elected_member_startup_test_step(
    snapshot: &Snapshot,
    memo: &Memo,
    progress: &BootstrapProgress,
    elected: Ordinal,
) -> Option<Step> {
    let is_required = progress.startup_test_result == Some(BootstrapTestResult::OptionRead)
        && progress.recovery.elected_member_startup_test.is_none()
        && progress.recovery.borrowed_host_name_ordinal.is_none()
        && elected != memo.original_ordinal_range.first;

    let pod = snapshot.pod_name(elected);
    is_required.then(|| {
        let action = startup_test_step(snapshot, memo, elected, std::iter::empty()).action;
        let description = format!(
            "test in a helper pod without data that {pod} starts while no other member runs"
        );
        Step::new(StepId::TestStartOf(elected), description, action)
    })
}

fn startup_test_step(
    snapshot: &Snapshot,
    memo: &Memo,
    ordinal: Ordinal,
    ordinals_to_read: impl Iterator<Item = Ordinal>,
) -> Step {
    let set = snapshot.workload_of(ordinal);
    let files = member_datadir_state(snapshot, ordinal)
        .or(memo.volume_read_results.data_directories.get(&ordinal));
    let datadir = files.map(|disk| disk.datadir.clone()).or_else(|| {
        set.pod_layout
            .mounts
            .first()
            .map(|mount| mount.path.clone())
    });

    let ordinals_to_read = ordinals_to_read
        .filter(|ordinal| exclusive_mount_conflict(snapshot, *ordinal).is_none())
        .collect();

    let description = (
        format!(
            "test in helper pods whether {} can be bootstrapped later",
            set.name
        ),
        ": its start program must pass the bootstrap switch to the server",
    );
    let action = Action::TestPodStartup {
        ordinal,
        datadir: datadir.unwrap_or_default(),
        ordinals_to_read,
    };
    Step::new(StepId::TestStart, description, action).into_unconfirmed()
}

/// Refuses to stop or start the cluster if a test start in a helper pod has shown that it could not
/// be bootstrapped. A stop is also refused if the test started no server.
pub(crate) fn refuse_if_startup_test_failed(
    snapshot: &Snapshot,
    trial_result: Option<&BootstrapTestResult>,
    goal: Goal,
) -> Option<Refusal> {
    let name = &snapshot.target.name;
    let (why, summary) = match trial_result? {
        BootstrapTestResult::OptionRead => return None,
        BootstrapTestResult::OptionNotRead(why) if goal == Goal::Stop => (
            why,
            format!("{name} could not be started again, so it is not stopped"),
        ),
        BootstrapTestResult::OptionNotRead(why) => (
            why,
            format!("{name} cannot be bootstrapped from its pod template"),
        ),
        // No server runs, so a failed start interrupts nothing.
        BootstrapTestResult::Inconclusive(_) | BootstrapTestResult::InitContainerFailed(_)
            if goal != Goal::Stop =>
        {
            return None;
        }
        BootstrapTestResult::Inconclusive(why) | BootstrapTestResult::InitContainerFailed(why) => (
            why,
            format!(
                "{name} might not start again, so it is not stopped: in a trial its start program started no server"
            ),
        ),
    };

    Some(Refusal::new(&rules::START_UNPROVEN, summary).with_evidence([format!("trial: {why}")]))
}
