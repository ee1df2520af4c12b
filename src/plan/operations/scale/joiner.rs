//! `operation abort` while a new Galera member still receives its SST.
//!
//! The joiner has a vote but no data. It ignores SIGTERM during an SST and is killed, so the others
//! must keep the quorum without a graceful shutdown.

use uuid::Uuid;

use diagnose::galera::component::verify_member_synced;
use model::cluster::galera::GaleraComponents;
use model::cluster::member_lookup::galera_state_of;
use model::cluster::snapshot::Snapshot;
use model::galera::wsrep::LocalState;
use model::kubernetes::ordinal_range::OrdinalRange;
use model::names::Ordinal;

use crate::engine::checks::gates::should_delete_pod;
use crate::engine::decision::action::Action;
use crate::engine::decision::{StartedStep, Step, StepId};

use super::health::members_with_range;

/// Returns the steps that make it safe for an abort to remove the highest ordinal of `range` while
/// that member is still joining. The steps raise another member's quorum weight if necessary.
///
/// Returns `None` unless there is exactly one primary component, it has `state_uuid`, and the
/// joiner is the only member of `range` that is not Synced or a donor in it. Also returns `None` if
/// the quorum weights are unknown.
pub(crate) fn steps_before_removing_joiner(
    snapshot: &Snapshot,
    range: OrdinalRange,
    state_uuid: Uuid,
) -> Option<Vec<Step>> {
    let joiner = range.ordinals().next_back()?;
    let remaining = || members_with_range(snapshot, range.with_replicas(range.replicas - 1));
    let groups = GaleraComponents::from_snapshot(snapshot);
    let [component] = groups.primary_components().collect::<Vec<_>>()[..] else {
        return None;
    };

    let has_all_data = |ordinal: Ordinal| {
        let state = galera_state_of(snapshot, ordinal).map(|galera| &galera.status.local_state);
        component.ordinals.contains(&ordinal)
            && matches!(state, Some(LocalState::Synced | LocalState::DonorDesynced))
    };
    if component.state_uuid != state_uuid || has_all_data(joiner) || !remaining().all(has_all_data)
    {
        return None;
    }

    let quorum = component.quorum(snapshot)?;
    if quorum.survives_loss([joiner]) {
        return Some(Vec::new());
    }

    let ordinal = remaining().next()?;
    let former_weight = quorum_weight(snapshot, ordinal)?;
    let weight = former_weight + quorum.total_weight();
    let pod = snapshot.pod_name(ordinal);
    let description = (
        format!("set pc.weight of {pod} to {weight}"),
        format!(
            ": otherwise it would lose the quorum when {} is stopped during its SST",
            snapshot.pod_name(joiner)
        ),
    );
    let step = Step::new(
        StepId::RaiseWeight(ordinal),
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

/// The step that deletes the pod of a still-joining member after the StatefulSet was scaled back
/// down. Leaving this to the controller is too slow: it allows the full grace period and, with
/// `OrderedReady`, waits for the SST donor to be Ready.
pub(crate) fn delete_joiner_pod_step(
    snapshot: &Snapshot,
    range: OrdinalRange,
    state_uuid: Uuid,
) -> Option<Step> {
    let joiner = range.next_above();
    let member = snapshot.members.get(&joiner)?;
    let should_delete = should_delete_pod(snapshot, member)
        && verify_member_synced(snapshot, joiner, state_uuid).is_err();

    let pod = snapshot.pod_name(joiner);
    should_delete.then(|| {
        let description = (format!("delete the pod {pod}"), ": its SST is cancelled");
        Step::new(
            StepId::Delete(joiner.name()),
            description,
            Action::DeletePods {
                ordinals: vec![joiner],
            },
        )
    })
}

/// The step that restores a member's `pc.weight`, if an abort raised it to keep quorum and it is
/// still raised.
pub(crate) fn restore_quorum_weight_step(
    snapshot: &Snapshot,
    begun_steps: &[StartedStep],
) -> Option<Step> {
    begun_steps.iter().find_map(|step| {
        let (Action::SetQuorumWeight { ordinal, weight }, Some(undo)) =
            (&step.action, &step.undo_action)
        else {
            return None;
        };

        let pod = snapshot.pod_name(*ordinal);
        (quorum_weight(snapshot, *ordinal) == Some(*weight)).then(|| {
            Step::new(
                StepId::RestoreWeight(*ordinal),
                format!("restore pc.weight of {pod}"),
                undo.clone(),
            )
        })
    })
}

fn quorum_weight(snapshot: &Snapshot, ordinal: Ordinal) -> Option<u32> {
    galera_state_of(snapshot, ordinal)?
        .provider_options
        .get("pc.weight")?
        .parse()
        .ok()
}
