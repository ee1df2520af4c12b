//! Predicts which member mariadb-operator would bootstrap in a recovery of its own, and whether
//! that would lose data.

use std::collections::BTreeMap;

use crate::decide::bootstrap_election::{
    BootstrapEligibility, Election, ElectionOutcome, NoElectionReason, OperatorBootstrapChoice,
    elect_bootstrap_node,
};
use crate::decide::manager::mariadb_object;
use crate::model::names::Ordinal;
use crate::model::operator::GaleraRecovery;
use crate::model::position::GaleraPosition;
use crate::model::snapshot::Snapshot;

/// Why a recovery must not be left to mariadb-operator.
#[derive(Debug, thiserror::Error)]
pub enum UnsafeOperatorRecovery {
    #[error(
        "state UUIDs differ, and mariadb-operator would bootstrap the highest seqno of all: it \
         ignores the UUID"
    )]
    SeveralStateUuids,
    #[error("mariadb-operator would start from {pod} ({basis}): {risk}")]
    WrongBootstrapNode {
        pod: String,
        basis: OperatorChoiceBasis,
        risk: BootstrapRisk,
    },
}

/// Why mariadb-operator would bootstrap a certain member.
#[derive(Clone, Copy, Debug, thiserror::Error)]
pub enum OperatorChoiceBasis {
    #[error("forceClusterBootstrapInPod names it")]
    Forced,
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
    Untrusted,
    #[error("{pod} has more data")]
    Behind { pod: String },
    #[error("the positions of the others are unknown")]
    PositionsUnknown,
}

/// Predicts whether mariadb-operator would bootstrap a member without losing data. Unreadable files
/// are not counted as a risk, because the operator cannot read them either and would wait.
///
/// # Errors
/// The reason why the operator's choice would be wrong.
pub fn ensure_operator_recovery_is_lossless(
    snapshot: &Snapshot,
) -> Result<(), UnsafeOperatorRecovery> {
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
            OperatorChoiceBasis::Forced,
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
            OperatorChoiceBasis::AlreadyChosen,
        ),
        (OperatorBootstrapChoice::BySafeToBootstrap(ordinal), _) => ensure_bootstrap_loses_nothing(
            snapshot,
            &election,
            *ordinal,
            OperatorChoiceBasis::SafeToBootstrap,
        ),
        (OperatorBootstrapChoice::BySeqno { ordinal, .. }, _) => ensure_bootstrap_loses_nothing(
            snapshot,
            &election,
            *ordinal,
            OperatorChoiceBasis::HighestSeqno,
        ),
        (OperatorBootstrapChoice::AfterPositionRecovery(_), _) => {
            ensure_single_state_uuid(&election)
        }
    }
}

/// Whether the operator has read the position of every pod, `ordinal` has the highest, and all have
/// the same state UUID.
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
    basis: OperatorChoiceBasis,
) -> Result<(), UnsafeOperatorRecovery> {
    let reject = |risk: BootstrapRisk| {
        let pod = snapshot.pod_name(ordinal);
        Err(UnsafeOperatorRecovery::WrongBootstrapNode { pod, basis, risk })
    };

    if election.candidates.get(&ordinal).is_some_and(|candidate| {
        matches!(candidate.eligibility, BootstrapEligibility::Disqualified(_))
    }) {
        return reject(BootstrapRisk::Untrusted);
    }
    ensure_single_state_uuid(election)?;

    match &election.outcome {
        ElectionOutcome::NotNeeded { .. } => Ok(()),
        ElectionOutcome::Elected {
            ordinal: best,
            tied,
        } if *best == ordinal || tied.contains(&ordinal) => Ok(()),
        ElectionOutcome::Elected { ordinal: best, .. } => reject(BootstrapRisk::Behind {
            pod: snapshot.pod_name(*best),
        }),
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
