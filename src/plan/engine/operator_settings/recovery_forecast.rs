//! Predicts which member mariadb-operator would bootstrap in a recovery of its own, and whether
//! that would lose data.

use std::collections::BTreeMap;

use diagnose::galera::bootstrap_election::{
    BootstrapEligibility, Election, ElectionOutcome, NoElectionReason, OperatorBootstrapChoice,
    elect_bootstrap_node,
};
use diagnose::manager::mariadb_object;
use model::cluster::galera::GaleraComponents;
use model::cluster::snapshot::Snapshot;
use model::galera::position::GaleraPosition;
use model::names::Ordinal;
use model::operator::GaleraRecovery;

/// Why a recovery must not be left to mariadb-operator.
#[derive(Debug, thiserror::Error)]
pub enum UnsafeOperatorRecovery {
    #[error(
        "state UUIDs differ, and mariadb-operator would bootstrap the highest seqno of all: it \
         ignores the UUID"
    )]
    SeveralStateUuids,
    #[error(
        "members serve with a zero UUID, and mariadb-operator would bootstrap a second cluster"
    )]
    ServesWithZeroUuid,
    #[error("a rollout is held, and mariadb-operator would start all members with {image}")]
    EndsHeldRollout { image: String },
    #[error("mariadb-operator would start from {pod} ({basis}): {risk}")]
    WrongBootstrapNode {
        pod: String,
        basis: BootstrapChoiceReason,
        risk: BootstrapRisk,
    },
}

/// The reason why mariadb-operator would choose a given member as the bootstrap node.
#[derive(Clone, Copy, Debug, thiserror::Error)]
pub enum BootstrapChoiceReason {
    #[error("forceClusterBootstrapInPod names it")]
    ForcedInSpec,
    #[error("it has chosen this pod already")]
    AlreadyChosen,
    #[error("its grastate.dat says safe_to_bootstrap: 1")]
    SafeToBootstrap,
    #[error("it has the highest seqno")]
    HighestSeqno,
}

/// Why the bootstrap of the member that mariadb-operator chooses may lose data.
#[derive(Debug, thiserror::Error)]
pub enum BootstrapRisk {
    #[error("its data must not be trusted")]
    UntrustedData,
    #[error("{pod} has more data")]
    BehindOtherMember { pod: String },
    #[error("the positions of the others are unknown")]
    PositionsUnknown,
}

/// Predicts whether mariadb-operator would bootstrap a member without losing data. Unreadable files
/// are not counted as a risk, because the operator cannot read them either and would wait.
///
/// # Errors
/// The reason why the operator's choice would be wrong.
pub(crate) fn ensure_operator_recovery_is_lossless(
    snapshot: &Snapshot,
) -> Result<(), UnsafeOperatorRecovery> {
    if super::is_operator_recovering(snapshot)
        && GaleraComponents::from_snapshot(snapshot).has_primary_with_zero_uuid()
    {
        return Err(UnsafeOperatorRecovery::ServesWithZeroUuid);
    }
    let set = snapshot.target_workload();
    let may_have_forgotten_rollout =
        set.has_partition() && snapshot.revisions_of_older_series(set).next().is_some();
    if snapshot.held_rollout(set).is_some() || may_have_forgotten_rollout {
        let image = set.pod_layout.image.clone();
        return Err(UnsafeOperatorRecovery::EndsHeldRollout { image });
    }
    let election = elect_bootstrap_node(snapshot, &BTreeMap::new());
    let recovery = mariadb_object(snapshot)
        .filter(|view| view.status.is_condition_false("GaleraReady"))
        .and_then(|view| view.status.recovery.as_ref());
    let chosen = recovery.and_then(|recovery| {
        Ordinal::from_pod_name(&snapshot.target.name, recovery.bootstrap_pod.as_deref()?)
    });

    match (&election.operator_choice, chosen) {
        (OperatorBootstrapChoice::Forced(ordinal), _) => ensure_bootstrap_loses_nothing(
            snapshot,
            &election,
            *ordinal,
            BootstrapChoiceReason::ForcedInSpec,
        ),
        // Servers that have tried to start have erased the positions in their files, but the
        // operator has read them before.
        (_, Some(ordinal))
            if recovery
                .is_some_and(|recovery| has_highest_position(snapshot, recovery, ordinal)) =>
        {
            Ok(())
        }
        (_, Some(ordinal)) => ensure_bootstrap_loses_nothing(
            snapshot,
            &election,
            ordinal,
            BootstrapChoiceReason::AlreadyChosen,
        ),
        (OperatorBootstrapChoice::BySafeToBootstrap(ordinal), _) => ensure_bootstrap_loses_nothing(
            snapshot,
            &election,
            *ordinal,
            BootstrapChoiceReason::SafeToBootstrap,
        ),
        (OperatorBootstrapChoice::BySeqno { ordinal, .. }, _) => ensure_bootstrap_loses_nothing(
            snapshot,
            &election,
            *ordinal,
            BootstrapChoiceReason::HighestSeqno,
        ),
        (OperatorBootstrapChoice::AfterPositionRecovery(_), _) => {
            ensure_single_state_uuid(&election)
        }
    }
}

/// Whether mariadb-operator's recovery status shows that the member `ordinal` has the highest
/// Galera position. Returns `false` if a pod's position is unread or has a different state UUID.
pub(super) fn has_highest_position(
    snapshot: &Snapshot,
    recovery: &GaleraRecovery,
    ordinal: Ordinal,
) -> bool {
    let position_of = |ordinal: &Ordinal| {
        let pod = snapshot.pod_name(*ordinal);
        let from_grastate = recovery
            .grastates
            .get(&pod)
            .map(|state| &state.position)
            .filter(|position| position.seqno.is_some());
        recovery.recovered_positions.get(&pod).or(from_grastate)
    };

    let Some(own) = position_of(&ordinal).filter(|own| own.seqno.is_some()) else {
        return false;
    };

    // A database without any position has no data.
    let is_not_ahead = |position: &GaleraPosition| {
        (position.uuid.is_nil() && position.seqno.is_none())
            || (position.uuid == own.uuid
                && position.seqno.is_some()
                && position.seqno <= own.seqno)
    };
    snapshot
        .members
        .keys()
        .all(|ordinal| position_of(ordinal).is_some_and(is_not_ahead))
}

fn ensure_single_state_uuid(election: &Election) -> Result<(), UnsafeOperatorRecovery> {
    let ElectionOutcome::Refused(reasons) = &election.outcome else {
        return Ok(());
    };

    if reasons
        .iter()
        .any(|reason| matches!(reason, NoElectionReason::SeveralStateUuids(_)))
    {
        return Err(UnsafeOperatorRecovery::SeveralStateUuids);
    }

    Ok(())
}

fn ensure_bootstrap_loses_nothing(
    snapshot: &Snapshot,
    election: &Election,
    ordinal: Ordinal,
    basis: BootstrapChoiceReason,
) -> Result<(), UnsafeOperatorRecovery> {
    let reject = |risk: BootstrapRisk| {
        let pod = snapshot.pod_name(ordinal);
        Err(UnsafeOperatorRecovery::WrongBootstrapNode { pod, basis, risk })
    };

    if election.candidates.get(&ordinal).is_some_and(|candidate| {
        matches!(candidate.eligibility, BootstrapEligibility::Disqualified(_))
    }) {
        return reject(BootstrapRisk::UntrustedData);
    }
    ensure_single_state_uuid(election)?;

    match &election.outcome {
        ElectionOutcome::NotNeeded { .. } => Ok(()),
        ElectionOutcome::Elected {
            ordinal: best,
            tied_members,
        } if *best == ordinal || tied_members.contains(&ordinal) => Ok(()),
        ElectionOutcome::Elected { ordinal: best, .. } => {
            reject(BootstrapRisk::BehindOtherMember {
                pod: snapshot.pod_name(*best),
            })
        }
        // A forced bootstrap happens in any case.
        ElectionOutcome::Refused(reasons)
            if matches!(election.operator_choice, OperatorBootstrapChoice::Forced(_))
                || reasons
                    .iter()
                    .any(|reason| matches!(reason, NoElectionReason::PositionUnknown(_))) =>
        {
            reject(BootstrapRisk::PositionsUnknown)
        }
        ElectionOutcome::Refused(_) => Ok(()),
    }
}
