//! The member that mariadb-operator would start first, by the rules in its source code (25.10): the
//! first one whose file says `safe_to_bootstrap: 1`, else the one with the highest seqno, and among
//! equals the highest ordinal. It does not compare state UUIDs.

use std::collections::{BTreeMap, BTreeSet};

use model::cluster::snapshot::Snapshot;
use model::galera::grastate::Grastate;
use model::galera::recovered::{RecoveredBy, RecoveredPosition};
use model::names::Ordinal;

use super::candidate::ElectionMemberStates;

/// The member that mariadb-operator would bootstrap from, and by which of its rules.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OperatorBootstrapChoice {
    /// `forceClusterBootstrapInPod` names this member, whatever data it has.
    Forced(Ordinal),
    /// The `grastate.dat` of this member says `safe_to_bootstrap: 1`, so the operator picks it
    /// without comparing positions.
    BySafeToBootstrap(Ordinal),
    /// This member has the highest seqno, whatever its state UUID is.
    BySeqno { ordinal: Ordinal, seqno: u64 },
    /// The operator scales the StatefulSet to 0, and first recovers the positions of these members.
    AfterPositionRecovery(BTreeSet<Ordinal>),
}

pub(super) fn predict_operator_choice(
    snapshot: &Snapshot,
    participants: &ElectionMemberStates<'_>,
    recovered: &BTreeMap<Ordinal, RecoveredPosition>,
) -> OperatorBootstrapChoice {
    let forced = snapshot
        .mariadb_object()
        .and_then(|view| view.spec.force_bootstrap_pod.as_deref());
    if let Some(ordinal) = forced.and_then(|pod| Ordinal::from_pod_name(&snapshot.target.name, pod))
    {
        return OperatorBootstrapChoice::Forced(ordinal);
    }

    let states: BTreeMap<Ordinal, &Grastate> = participants
        .iter()
        .filter_map(|(ordinal, participant)| {
            Some((*ordinal, participant.datadir_state.ok()?.grastate.parsed()?))
        })
        .collect();
    if let Some((ordinal, _)) = states
        .iter()
        .find(|(_, state)| state.safe_to_bootstrap == Some(true))
    {
        return OperatorBootstrapChoice::BySafeToBootstrap(*ordinal);
    }

    let recovered_position = |ordinal: &Ordinal| {
        let recovered = recovered
            .get(ordinal)
            .filter(|recovered| recovered.recovered_by == RecoveredBy::HelperPod)?;
        recovered.position.known()
    };
    let seqno_of = |ordinal: &Ordinal| {
        states
            .get(ordinal)
            .and_then(|state| state.seqno)
            .or_else(|| recovered_position(ordinal)?.seqno)
    };
    // Members without a position in their database are skipped.
    let is_skipped = |ordinal: &Ordinal| {
        recovered_position(ordinal)
            .is_some_and(|found| found.uuid.is_nil() && found.seqno.is_none())
    };

    let without_position: BTreeSet<Ordinal> = participants
        .keys()
        .filter(|ordinal| seqno_of(ordinal).is_none() && !is_skipped(ordinal))
        .copied()
        .collect();
    let best = participants
        .keys()
        .filter_map(|ordinal| Some((seqno_of(ordinal)?, *ordinal)))
        .max();
    match best {
        Some((seqno, ordinal)) if without_position.is_empty() => {
            OperatorBootstrapChoice::BySeqno { ordinal, seqno }
        }
        _ => OperatorBootstrapChoice::AfterPositionRecovery(without_position),
    }
}
