//! The data that only the rebuilt Galera member has, as far as that is known.

use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::refusal::loss_token::DataLossToken;
use diagnose::report::rules::operations as rules;
use model::cluster::galera::GaleraComponents;
use model::cluster::member_lookup::{galera_state_of, member_datadir_state};
use model::cluster::snapshot::Snapshot;
use model::galera::position::GaleraPosition;
use model::galera::wsrep::ClusterStatus;
use model::volumes::disk::StateFile;

use crate::engine::decision::memo::Memo;

use super::GaleraRebuild;

/// The `--accept-data-loss` value for rows that only the rebuilt member has. Returns `None` if the
/// Galera positions show no such rows.
pub(crate) fn rebuild_loss_token(
    snapshot: &Snapshot,
    memo: &Memo,
    rebuild: &GaleraRebuild,
) -> Option<DataLossToken> {
    let groups = GaleraComponents::from_snapshot(snapshot);
    if groups.primary_components().any(|component| {
        component.ordinals.contains(&rebuild.ordinal)
            && !component.ordinals.is_disjoint(&rebuild.other_members)
    }) {
        return None;
    }

    let name = snapshot.pod_name(rebuild.ordinal);
    if groups
        .primary_components()
        .any(|component| component.ordinals.contains(&rebuild.ordinal))
    {
        let uuid = galera_state_of(snapshot, rebuild.ordinal)?
            .status
            .cluster_state_uuid;
        return Some(DataLossToken(format!("{name}:{uuid}:since-the-split")));
    }

    let highest_of_others = rebuild
        .other_members
        .iter()
        .filter_map(|ordinal| galera_state_of(snapshot, *ordinal)?.status.last_committed)
        .max();

    rebuilt_member_positions(snapshot, memo, rebuild)
        .into_iter()
        .find_map(|position| {
            let seqno = position
                .seqno
                .map_or_else(|| "unknown".to_owned(), |seqno| seqno.to_string());
            let is_ahead = position
                .seqno
                .zip(highest_of_others)
                .is_some_and(|(own_seqno, highest_seqno)| own_seqno > highest_seqno);
            // The loss names only this member's position, because that of the others keeps
            // changing.
            (position.uuid != rebuild.state_uuid || is_ahead)
                .then(|| DataLossToken(format!("{name}:{}:{seqno}", position.uuid)))
        })
}

/// The Galera positions of the member being rebuilt, from its running server and from its
/// `grastate.dat`. Unreliable values are left out.
fn rebuilt_member_positions(
    snapshot: &Snapshot,
    memo: &Memo,
    rebuild: &GaleraRebuild,
) -> Vec<GaleraPosition> {
    let from_server = galera_state_of(snapshot, rebuild.ordinal).map(|galera| {
        let status = &galera.status;
        GaleraPosition {
            uuid: status.local_state_uuid,
            seqno: status.last_committed,
            gtid: None,
        }
    });
    let from_grastate = member_datadir_state(snapshot, rebuild.ordinal)
        .or_else(|| {
            memo.volume_read_results
                .data_directories
                .get(&rebuild.ordinal)
        })
        .and_then(|disk| {
            let state = disk.grastate.parsed()?;
            Some(GaleraPosition {
                uuid: state.uuid,
                seqno: state.seqno.filter(|_| disk.gvwstate == StateFile::Absent),
                gtid: None,
            })
        });

    from_server
        .into_iter()
        .chain(from_grastate)
        .filter(|position| !position.uuid.is_nil())
        .collect()
}

/// Refuses if the rebuild would lose data and the user has not accepted that loss.
pub(crate) fn unaccepted_loss_refusal(
    snapshot: &Snapshot,
    memo: &Memo,
    rebuild: &GaleraRebuild,
) -> Option<Refusal> {
    let loss = rebuild_loss_token(snapshot, memo, rebuild)?;
    if rebuild
        .accepted_loss
        .as_ref()
        .is_some_and(|accepted| accepted.is_same_loss(&loss))
    {
        return None;
    }

    let name = snapshot.pod_name(rebuild.ordinal);
    let summary = if loss.0.ends_with(":since-the-split") {
        format!(
            "{name} is in a primary component of its own: no other member has what clients wrote there"
        )
    } else if loss.0.contains(&rebuild.state_uuid.to_string()) {
        format!("{name} is ahead of the others: it has write sets that no other member has")
    } else {
        format!("{name} has another state UUID: no other member has any of its data")
    };

    let refusal = Refusal::new(&rules::HAS_UNIQUE_DATA, summary)
        .with_evidence([format!("lost by a rebuild: {}", loss.0)]);
    // A loss that is found during the operation requires an abort, and a new start with the
    // accepted loss.
    let refusal = if memo
        .volume_read_results
        .data_directories
        .contains_key(&rebuild.ordinal)
    {
        refusal.suggest(Verb::Abort, &snapshot.target.name)
    } else {
        refusal
    };
    Some(refusal.suggest(
        Verb::Rebuild,
        &format!("{name} --accept-data-loss={}", loss.0),
    ))
}

/// Returns a note for the plan if the member to rebuild is outside the primary component. The note
/// gives the member's Galera position and says what is unknown about its data.
pub(crate) fn rebuild_loss_note(
    snapshot: &Snapshot,
    memo: &Memo,
    rebuild: &GaleraRebuild,
) -> Option<String> {
    let name = snapshot.pod_name(rebuild.ordinal);
    if !rebuild.lost_pvc_uids_by_name.is_empty() {
        let claims: Vec<&str> = rebuild
            .lost_pvc_uids_by_name
            .keys()
            .map(String::as_str)
            .collect();
        return Some(format!(
            "The data in {} cannot be read: if {name} has accepted writes that the others did not receive, they are only on that volume.",
            claims.join(", ")
        ));
    }

    if galera_state_of(snapshot, rebuild.ordinal)
        .is_some_and(|galera| galera.status.cluster_status == ClusterStatus::Primary)
    {
        return None;
    }

    let position = rebuilt_member_positions(snapshot, memo, rebuild)
        .into_iter()
        .find(|position| position.seqno.is_some());
    Some(match position {
        Some(GaleraPosition {
            uuid,
            seqno: Some(seqno),
            ..
        }) => {
            format!("{name} is at {uuid}:{seqno}, and the others are not behind that.")
        }
        _ => format!(
            "The position of {name} is unknown, because it did not shut down gracefully. The others kept the primary component without \
             it, so they have everything that it acknowledged, unless it was bootstrapped apart from them."
        ),
    })
}
