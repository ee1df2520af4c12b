//! `operation abort` while a new Galera member still receives its SST.
//!
//! The joiner has a vote but no data. It ignores SIGTERM during an SST and is killed, so the others
//! must keep the quorum without a graceful shutdown.

use uuid::Uuid;

use crate::decide::component::verify_member_synced;
use crate::decide::operation::checks::gates::should_delete_pod;
use crate::decide::operation::plan::action::Action;
use crate::decide::operation::plan::{StartedStep, Step};
use crate::model::galera::GaleraComponents;
use crate::model::member_lookup::galera_state_of;
use crate::model::names::Ordinal;
use crate::model::ordinal_range::OrdinalRange;
use crate::model::snapshot::Snapshot;
use crate::model::wsrep::LocalState;

/// The steps that have to precede the removal of the highest ordinal of `range`. `None`: it is not
/// the only member that is unfinished, so the abort has to wait.
pub fn steps_before_removal(
    snapshot: &Snapshot,
    range: OrdinalRange,
    state_uuid: Uuid,
) -> Option<Vec<Step>> {
    let joiner = range.ordinals().next_back()?;
    let mut remaining = range.with_replicas(range.replicas - 1).ordinals();
    let groups = GaleraComponents::from_snapshot(snapshot);
    let [component] = groups.primary_components().collect::<Vec<_>>()[..] else {
        return None;
    };

    let has_all_data = |ordinal: Ordinal| {
        let state = galera_state_of(snapshot, ordinal).map(|galera| &galera.status.local_state);
        component.ordinals.contains(&ordinal)
            && matches!(state, Some(LocalState::Synced | LocalState::DonorDesynced))
    };
    if component.state_uuid != state_uuid || has_all_data(joiner) || !remaining.all(has_all_data) {
        return None;
    }

    let quorum = component.quorum(snapshot)?;
    if quorum.survives_loss([joiner]) {
        return Some(Vec::new());
    }

    let ordinal = Ordinal(range.start);
    let former_weight = weight_of(snapshot, ordinal)?;
    let weight = former_weight + quorum.total_weight();
    let pod = snapshot.pod_name(ordinal);
    let description = format!(
        "set pc.weight of {pod} to {weight}: otherwise it would lose the quorum when {} is stopped during its SST",
        snapshot.pod_name(joiner)
    );
    let step = Step::new(
        format!("raise the weight of {pod}"),
        description,
        Action::SetQuorumWeight { ordinal, weight },
    );
    Some(vec![Step {
        undo_action: Some(Action::SetQuorumWeight {
            ordinal,
            weight: former_weight,
        }),
        ..step
    }])
}

/// The step that deletes the pod of a joiner that has left the range. The controller would give it
/// the whole grace period, and with `OrderedReady` would not delete it while its donor is not
/// Ready.
pub fn deletion_step(snapshot: &Snapshot, range: OrdinalRange, state_uuid: Uuid) -> Option<Step> {
    let joiner = Ordinal(range.end());
    let member = snapshot.members.get(&joiner)?;
    let should_delete = should_delete_pod(snapshot, member)
        && verify_member_synced(snapshot, joiner, state_uuid).is_err();

    let pod = snapshot.pod_name(joiner);
    should_delete.then(|| {
        let description = format!("delete the pod {pod}: its SST is cancelled");
        Step::new(
            format!("delete {pod}"),
            description,
            Action::DeletePods {
                ordinals: vec![joiner],
            },
        )
    })
}

/// Restores the weight that [`steps_before_removal`] has raised, if the server still has it.
pub fn weight_restoration_step(snapshot: &Snapshot, begun_steps: &[StartedStep]) -> Option<Step> {
    begun_steps.iter().find_map(|step| {
        let (Action::SetQuorumWeight { ordinal, weight }, Some(undo)) =
            (&step.action, &step.undo_action)
        else {
            return None;
        };

        let pod = snapshot.pod_name(*ordinal);
        (weight_of(snapshot, *ordinal) == Some(*weight)).then(|| {
            Step::new(
                format!("restore the weight of {pod}"),
                format!("restore pc.weight of {pod}"),
                undo.clone(),
            )
        })
    })
}

fn weight_of(snapshot: &Snapshot, ordinal: Ordinal) -> Option<u32> {
    galera_state_of(snapshot, ordinal)?
        .options
        .get("pc.weight")?
        .parse()
        .ok()
}
