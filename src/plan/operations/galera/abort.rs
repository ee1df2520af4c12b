//! Aborts a start, a recovery or a physical restore before the bootstrap.

use model::cluster::snapshot::Snapshot;

use super::progress::{BootstrapProgress, RecoveryProgress};
use crate::engine::decision::action::Action;
use crate::engine::decision::memo::Memo;
use crate::engine::decision::{Decision, StartedStep, Step, StepId};
use crate::engine::procedure::undo::{GaleraRevertInputs, plan_galera_revert};

/// Decides what the abort of a Galera bootstrap reverts next.
pub(crate) fn plan_bootstrap_abort(
    snapshot: &Snapshot,
    memo: &Memo,
    progress: &BootstrapProgress,
    started_steps: &[StartedStep],
) -> Decision {
    let galera = GaleraRevertInputs {
        state_uuid: progress.bootstrap_node.map(|node| node.state_uuid),
        has_stopped_members: false,
        steps_to_restore_grastate: steps_to_restore_grastates(
            snapshot,
            &progress.recovery,
            started_steps,
        ),
    };
    plan_galera_revert(snapshot, memo, started_steps, galera)
}

/// The steps of an abort that restore the changed `grastate.dat` files. They must run before any
/// server starts on that data.
fn steps_to_restore_grastates(
    snapshot: &Snapshot,
    recovery: &RecoveryProgress,
    started_steps: &[StartedStep],
) -> Vec<Step> {
    let written = started_steps
        .iter()
        .filter(|step| !step.undoes_earlier_step)
        .filter_map(|step| match &step.undo_action {
            Some(Action::WriteGrastate {
                ordinal,
                datadir,
                change,
            }) => Some((*ordinal, datadir, change)),
            _ => None,
        });

    let unrestored =
        written.filter(|(ordinal, ..)| !recovery.members_with_restored_grastate.contains(ordinal));
    unrestored
        .map(|(ordinal, datadir, change)| {
            let pod = snapshot.pod_name(ordinal);
            let action = Action::WriteGrastate {
                ordinal,
                datadir: datadir.clone(),
                change: change.clone(),
            };
            Step::new(
                StepId::RestoreGrastate(ordinal),
                format!("restore grastate.dat of {pod}"),
                action,
            )
        })
        .collect()
}
