//! The member that mariadb-operator would start first, by the rules in its source code (25.10): the first one whose file says
//! `safe_to_bootstrap: 1`, else the one with the highest seqno, and among equals the highest ordinal. It does not compare state UUIDs.

use std::collections::{BTreeMap, BTreeSet};

use crate::model::grastate::Grastate;
use crate::model::names::Ordinal;
use crate::model::recovered::{Recovered, RecoveredBy};
use crate::model::snapshot::Snapshot;

use super::candidate::Participants;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OperatorChoice {
    /// `forceClusterBootstrapInPod` names it, whatever data it has.
    Forced(Ordinal),
    /// Its file says `safe_to_bootstrap: 1`. Nothing else counts.
    BySafe(Ordinal),
    /// The highest seqno, whatever the state UUID.
    BySeqno { ordinal: Ordinal, seqno: u64 },
    /// The operator scales the StatefulSet to 0 and first recovers the positions of these.
    RecoversFirst(BTreeSet<Ordinal>),
}

pub(super) fn choice(
    seen: &Snapshot,
    participants: &Participants<'_>,
    recovered: &BTreeMap<Ordinal, Recovered>,
) -> OperatorChoice {
    let forced = seen
        .objects
        .manager
        .view()
        .and_then(|view| view.spec.force_bootstrap_in.as_deref());
    if let Some(ordinal) = forced.and_then(|pod| Ordinal::of_pod(&seen.target.name, pod)) {
        return OperatorChoice::Forced(ordinal);
    }
    let states: BTreeMap<Ordinal, &Grastate> = participants
        .iter()
        .filter_map(|(ordinal, participant)| {
            Some((*ordinal, participant.files.ok()?.grastate.parsed()?))
        })
        .collect();
    if let Some((ordinal, _)) = states
        .iter()
        .find(|(_, state)| state.safe_to_bootstrap == Some(true))
    {
        return OperatorChoice::BySafe(*ordinal);
    }
    let helper = |ordinal: &Ordinal| {
        let recovered = recovered
            .get(ordinal)
            .filter(|recovered| recovered.by == RecoveredBy::Helper)?;
        recovered.position.known().ok()
    };
    let seqno = |ordinal: &Ordinal| {
        states
            .get(ordinal)
            .and_then(|state| state.seqno)
            .or_else(|| helper(ordinal)?.seqno)
    };
    // Members without a position in their database are skipped.
    let skipped = |ordinal: &Ordinal| {
        helper(ordinal).is_some_and(|found| found.uuid.is_nil() && found.seqno.is_none())
    };
    let open: BTreeSet<Ordinal> = participants
        .keys()
        .filter(|ordinal| seqno(ordinal).is_none() && !skipped(ordinal))
        .copied()
        .collect();
    let best = participants
        .keys()
        .filter_map(|ordinal| Some((seqno(ordinal)?, *ordinal)))
        .max();
    match best {
        Some((seqno, ordinal)) if open.is_empty() => OperatorChoice::BySeqno { ordinal, seqno },
        _ => OperatorChoice::RecoversFirst(open),
    }
}
