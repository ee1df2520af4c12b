//! What the user reads before confirming the rebuild of a replica.

use diagnose::manager;
use diagnose::replication::binary_log_setup::lacks_binary_log;
use model::cluster::member_lookup::{member_datadir_state, responding_server};
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;

use super::replica::ReplicaRebuild;
use crate::engine::checks::donor::bytes_needed_for_copy;
use crate::engine::decision::Note;
use crate::operations::replication::primary_move::why_data_may_differ;

pub(crate) fn replica_rebuild_notes(
    snapshot: &Snapshot,
    rebuild: &ReplicaRebuild,
    donor: Ordinal,
) -> Vec<Note> {
    let pod = snapshot.pod_name(rebuild.ordinal);
    let source = snapshot.pod_name(donor);
    let needed_bytes = bytes_needed_for_copy(snapshot, donor);
    let size = needed_bytes.map_or_else(String::new, |bytes| {
        format!(" (at most {} MiB)", bytes >> 20)
    });
    let source_note = format!("The data is copied from {source}{size}, which stays in service.");
    if !rebuild.lost_pvc_uids.is_empty() {
        return vec![Note::detail(source_note)];
    }

    let is_space_known =
        needed_bytes.is_some() && member_datadir_state(snapshot, rebuild.ordinal).is_some();
    let space_note = format!(
        "It is unknown whether the volume of {pod} has room for the copy beside the old data."
    );
    let special_setup = responding_server(snapshot, rebuild.ordinal)
        .filter(|replica| !replica.channels.is_empty())
        .and_then(why_data_may_differ);
    let setup_note = special_setup.map(|what| {
        format!(
            "{pod} {what}. Unless its configuration sets that, set it up again after the rebuild."
        )
    });
    let archive_note = manager::point_in_time_recovery_name(snapshot).map(|archive_note| {
        format!(
            "The binary logs of {pod} begin at 1 again. If it was the primary before and becomes it again, mariadb-operator skips \
             the numbers that are in PointInTimeRecovery {archive_note} already: begin a new archive then (`kubectl mariadb explain MDB606`)."
        )
    });

    let mut all_notes = vec![Note::detail(format!(
        "{source_note} {pod} stops when the copy is complete."
    ))];
    if !is_space_known {
        all_notes.push(Note::warning(space_note));
    }
    if lacks_binary_log(snapshot, rebuild.primary) {
        all_notes.push(Note::warning(format!(
            "{source} has no binary log, so {pod} only starts on the copy and does not replicate. \
             It needs another rebuild when {source} has one."
        )));
    }
    if lacks_binary_log(snapshot, rebuild.ordinal) {
        all_notes.push(Note::warning(format!("{pod} has no binary log, so it is unknown whether clients have written to it. To keep \
             such rows, first run `kubectl mariadb backup create {} -n {} --from {pod} --to {pod}.sql`.", snapshot.target.name, snapshot.target.namespace)));
    }
    all_notes.extend(
        [setup_note, archive_note]
            .into_iter()
            .flatten()
            .map(Note::warning),
    );
    all_notes
}
