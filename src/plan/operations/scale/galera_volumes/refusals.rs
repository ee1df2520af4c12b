//! The refusals for an old volume that has data which the cluster lacks.

use std::collections::{BTreeMap, BTreeSet};

use uuid::Uuid;

use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::refusal::loss_token::DataLossToken;
use diagnose::report::rules::volumes as rules;
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;

use super::VolumeComparison;
use crate::operations::scale::memo::{ExistingVolumePolicy, ScaleProcedure};

/// The `--accept-data-loss` value for a volume that may hold data that the running members lack.
pub(super) fn volume_loss_token(
    snapshot: &Snapshot,
    ordinal: Ordinal,
    comparison: &VolumeComparison,
) -> Option<DataLossToken> {
    let name = snapshot.pod_name(ordinal);
    match comparison {
        VolumeComparison::OtherHistory { uuid, seqno } => {
            let seqno = seqno.map_or_else(|| "unknown".to_owned(), |seqno| seqno.to_string());
            Some(DataLossToken(format!("{name}:{uuid}:{seqno}")))
        }
        VolumeComparison::MayHaveDiverged { uuid, seqno, .. } => {
            Some(DataLossToken(format!("{name}:{uuid}:{seqno}")))
        }
        VolumeComparison::Unknown(_) => Some(DataLossToken(format!("{name}:unknown:unknown"))),
        VolumeComparison::NoData(_)
        | VolumeComparison::SameHistory { .. }
        | VolumeComparison::Ahead { .. } => None,
    }
}

/// Refuses if an existing volume has the cluster's state UUID but is ahead of all members.
/// `--accept-data-loss` cannot override this refusal.
pub(super) fn volume_ahead_refusal(
    snapshot: &Snapshot,
    comparisons: &BTreeMap<Ordinal, VolumeComparison>,
    state_uuid: Uuid,
) -> Option<Refusal> {
    let because: Vec<String> = comparisons
        .iter()
        .filter_map(|(ordinal, comparison)| match comparison {
            VolumeComparison::Ahead {
                seqno,
                cluster_seqno,
            } => Some(format!(
                "write sets {} to {seqno} of {state_uuid}: only on the volume of {}",
                cluster_seqno + 1,
                snapshot.pod_name(*ordinal)
            )),
            _ => None,
        })
        .collect();
    let pods = snapshot.pod_list(
        comparisons
            .iter()
            .filter(|(_, comparison)| matches!(comparison, VolumeComparison::Ahead { .. }))
            .map(|(ordinal, _)| *ordinal),
    );

    (!because.is_empty()).then(|| {
        let name = &snapshot.target.name;
        let summary =
            format!("the volume of {pods} is ahead of {name}: it has rows that no member has");
        Refusal::new(&rules::VOLUME_AHEAD, summary)
            .with_evidence(because)
            .suggest(Verb::Abort, name)
    })
}

/// Refuses if an existing volume may hold data that the cluster lacks, unless the user has chosen
/// to delete the volumes and has accepted each loss. An SST or a deletion would erase that data,
/// and an IST would leave the member inconsistent with the cluster.
pub(super) fn diverged_volume_refusal(
    snapshot: &Snapshot,
    scale: &ScaleProcedure,
    comparisons: &BTreeMap<Ordinal, VolumeComparison>,
    losses: &[DataLossToken],
) -> Option<Refusal> {
    let accepted_losses: BTreeSet<&str> = scale.accepted_losses().collect();
    if losses.is_empty()
        || scale.existing_volume_policy == ExistingVolumePolicy::Prune
            && losses
                .iter()
                .all(|loss| accepted_losses.contains(loss.0.as_str()))
    {
        return None;
    }

    let is_loss = |comparison: &&VolumeComparison| {
        matches!(
            comparison,
            VolumeComparison::OtherHistory { .. }
                | VolumeComparison::MayHaveDiverged { .. }
                | VolumeComparison::Unknown(_)
        )
    };
    let because = comparisons.iter().filter(|(_, comparison)| is_loss(comparison)).map(|(ordinal, comparison)| {
        let pod = snapshot.pod_name(*ordinal);
        match comparison {
            VolumeComparison::Unknown(why) => format!("the contents of the volume of {pod} are unknown: {why}"),
            VolumeComparison::MayHaveDiverged { uuid, seqno, isolated_member } if isolated_member != ordinal => format!(
                "the server on the volume of {} was alone in a primary component when it ended, and that of {pod}, at {uuid}:{seqno}, may \
                 have been with it before: the same positions may have other rows",
                snapshot.pod_name(*isolated_member)
            ),
            VolumeComparison::MayHaveDiverged { uuid, seqno, .. } => format!(
                "the server on the volume of {pod} was alone in a primary component when it ended, at {uuid}:{seqno}, and the others \
                 continued without it: the same positions may have other rows"
            ),
            _ => format!(
                "another state UUID on the volume of {pod}: {}",
                volume_loss_token(snapshot, *ordinal, comparison).unwrap_or(DataLossToken(String::new())).0
            ),
        }
    });
    let pods = snapshot.pod_list(
        comparisons
            .iter()
            .filter(|(_, comparison)| is_loss(comparison))
            .map(|(ordinal, _)| *ordinal),
    );

    let name = &snapshot.target.name;
    let consequence = match scale.existing_volume_policy {
        ExistingVolumePolicy::Prune => "it would be deleted",
        ExistingVolumePolicy::Reuse | ExistingVolumePolicy::Refuse => {
            "a new member would erase it, or keep rows that no other member has"
        }
    };
    let summary =
        format!("the volume of {pods} may have data that {name} never had, and {consequence}");
    Some(
        Refusal::new(&rules::VOLUME_FOREIGN, summary)
            .with_evidence(because)
            .suggest(Verb::Abort, name)
            .suggest(Verb::Scale, &accept_loss_arguments(name, scale, losses)),
    )
}

/// The arguments of the `scale` command that accepts these losses.
pub(in crate::operations::scale) fn accept_loss_arguments(
    name: &str,
    scale: &ScaleProcedure,
    losses: &[DataLossToken],
) -> String {
    format!(
        "{name} --replicas {} --prune-pvcs --accept-data-loss={}",
        scale.desired_replicas,
        DataLossToken::join(losses).0
    )
}
