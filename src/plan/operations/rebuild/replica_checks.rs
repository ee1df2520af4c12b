//! Checks whether a replica can be rebuilt, what that would lose, and which server is copied.

use diagnose::evidence::restarts::{is_between_restarts, is_in_back_off};
use diagnose::manifests::helper::exclusive_mount_conflict;
use diagnose::replication::binary_log_setup::{commands_to_enable_binary_log, lacks_binary_log};
use diagnose::replication::disputed_primary::{ambiguous_primary_refusal, make_read_only_command};
use diagnose::replication::errant::{
    find_replication_primary, is_position_rejected, transactions_missing_on_primary,
};
use diagnose::report::command::{NextCommand, Verb};
use diagnose::report::refusal::Refusal;
use diagnose::report::refusal::loss_token::DataLossToken;
use diagnose::report::rules::primary::{CANNOT_REBUILD_REPLICA, SERVER_DIVERGED, TARGET_WRITABLE};
use diagnose::report::rules::volumes as rules;
use model::cluster::member_lookup::{member_datadir_state, member_pod, responding_server};
use model::cluster::replication_source::upstream_channel;
use model::cluster::snapshot::Snapshot;
use model::cluster::topology::{ReplicationPrimary, Topology};
use model::cluster::writer_service::{selected_pod, writer_services};
use model::names::Ordinal;
use model::replication::gtid::ErrantRange;

use crate::engine::checks::donor::{Recipient, choose_donor};
use crate::engine::decision::Plan;
use crate::operations::rebuild::replica_restarts::{LossCheck, unread_token};
use crate::operations::rebuild::{RebuildRequest, describe_access_modes};

/// Finds the primary whose data the rebuilt replica will get. Returns `None` for a Galera cluster,
/// or if no server responds.
pub(crate) fn find_primary_for_rebuild(
    snapshot: &Snapshot,
    ordinal: Ordinal,
) -> Result<Option<Ordinal>, Refusal> {
    let name = &snapshot.target.name;
    let pod = snapshot.pod_name(ordinal);
    if let Some(refusal) = ambiguous_primary_refusal(snapshot) {
        return Err(refusal);
    }

    let found = match Topology::from_snapshot(snapshot) {
        Topology::Galera => None,
        Topology::Replication {
            primary: ReplicationPrimary::Pod(primary),
        } => Some(primary),
        Topology::Replication {
            primary: ReplicationPrimary::OutsideStatefulSet { host, port },
        } => {
            let summary = format!(
                "{pod} replicates from {host}:{port}, and `rebuild` copies only within a StatefulSet"
            );
            let because =
                ["take a backup of that server, and set up the replica from it again".to_owned()];
            return Err(Refusal::new(&CANNOT_REBUILD_REPLICA, summary)
                .with_evidence(because)
                .suggest(Verb::Status, name));
        }
        _ if snapshot
            .expected_members()
            .all(|(other, _)| responding_server(snapshot, other).is_none()) =>
        {
            None
        }
        _ => Some(find_replication_primary(snapshot).ok_or_else(|| {
            let summary =
                format!("{name} has no single primary from which {pod} could get its data");
            Refusal::new(&CANNOT_REBUILD_REPLICA, summary).suggest(Verb::Status, name)
        })?),
    };

    match found {
        Some(primary) if primary == ordinal => {
            let summary =
                format!("{pod} is the primary of {name}: make another server the primary first");
            Err(Refusal::new(&CANNOT_REBUILD_REPLICA, summary).suggest(Verb::Switchover, name))
        }
        found => Ok(found),
    }
}

/// Refuses to rebuild a replica that is writable, because the rebuild would delete what clients
/// write there. Clients can always reach a pod through the StatefulSet's governing Service, so the
/// other Services do not matter. The exception is a replica that every start makes writable, and
/// that no Service for writers selects: the rebuild makes it read-only as often as necessary.
pub(crate) fn writable_replica_refusal(
    snapshot: &Snapshot,
    ordinal: Ordinal,
    primary: Ordinal,
) -> Option<Refusal> {
    responding_server(snapshot, ordinal).filter(|server| !server.read_only)?;
    let mut writer_services = writer_services(snapshot).into_iter();
    if upstream_channel(snapshot, ordinal).is_some()
        && member_datadir_state(snapshot, ordinal)
            .is_some_and(|disk| disk.starts_read_only == Some(false))
        && !writer_services.any(|service| selected_pod(snapshot, service) == Some(ordinal))
    {
        return None;
    }

    let pod = snapshot.pod_name(ordinal);
    let slices = snapshot.objects.endpoint_slices.known_items();
    let services = slices
        .filter(|slice| slice.is_ready_by_pod.contains_key(&pod))
        .map(|slice| format!("endpoint of service/{}: {pod}", slice.service));

    let summary = format!(
        "{pod} accepts writes, which a rebuild would delete; the primary is {}",
        snapshot.pod_name(primary)
    );
    let refusal = Refusal::new(&TARGET_WRITABLE, summary)
        .with_evidence([format!("read_only on {pod}: OFF")])
        .with_evidence(services);
    Some(refusal.with_commands(vec![make_read_only_command(snapshot, ordinal)]))
}

/// Refuses to replace the data of a running server by a copy that could not replicate. A server
/// that is down gets such a copy, because the primary cannot be restarted until its pod runs.
pub(crate) fn missing_binary_log_refusal(
    snapshot: &Snapshot,
    ordinal: Ordinal,
    primary: Ordinal,
) -> Option<Refusal> {
    responding_server(snapshot, ordinal).filter(|_| lacks_binary_log(snapshot, primary))?;
    let source = snapshot.pod_name(primary);
    let summary = format!(
        "{} could not replicate after a rebuild: the primary {source} has no binary log",
        snapshot.pod_name(ordinal)
    );
    Some(
        Refusal::new(&CANNOT_REBUILD_REPLICA, summary)
            .with_evidence([format!(
                "required in the configuration of {source}: log_bin, log_slave_updates=ON"
            )])
            .with_commands(commands_to_enable_binary_log(snapshot, primary)),
    )
}

/// Refuses if the donor's data cannot be copied to the replica's volume, or if replacing the
/// replica's data would cause a loss that the user has not accepted.
pub(crate) fn copy_obstacle_refusal(
    request: &RebuildRequest,
    snapshot: &Snapshot,
    ordinal: Ordinal,
    primary: Ordinal,
) -> Option<Refusal> {
    let name = &snapshot.target.name;
    let pod_name = snapshot.pod_name(ordinal);
    if let Some(why) = exclusive_mount_conflict(snapshot, ordinal) {
        let summary = format!("the copy cannot be written beside the data of {pod_name}: {why}");
        return Some(
            Refusal::new(&rules::ONE_POD_ONLY, summary)
                .with_evidence(describe_access_modes(snapshot, ordinal)),
        );
    }
    if member_pod(snapshot, ordinal).is_none() {
        let summary = format!(
            "{pod_name} has no pod now, so it is unknown on which node its volume can be mounted"
        );
        return Some(Refusal::new(&CANNOT_REBUILD_REPLICA, summary).suggest(Verb::Status, name));
    }
    if let Some(refusal) = files_outside_datadir_refusal(snapshot, ordinal) {
        return Some(refusal);
    }

    let lost_transactions = LossCheck::new(request, snapshot, primary).confirmed_loss?;
    if request
        .accepted_loss
        .as_ref()
        .is_some_and(|accepted| accepted.is_same_loss(&lost_transactions))
    {
        return None;
    }

    let responds = responding_server(snapshot, ordinal).is_some();
    let summary = if responds {
        format!(
            "{pod_name} has transactions that the primary does not have, and they would be deleted"
        )
    } else {
        format!(
            "{pod_name} does not respond, so it is unknown whether it has transactions of its own"
        )
    };
    let mut refusal = Refusal::new(&SERVER_DIVERGED, summary)
        .with_evidence([format!("deleted by a rebuild: {}", lost_transactions.0)]);
    // While the events of an old primary run, the loss grows before it can be accepted.
    if responding_server(snapshot, ordinal)
        .is_some_and(|server| server.is_event_scheduler_on && server.channels.is_empty())
    {
        let stop_events = "SET GLOBAL event_scheduler = OFF";
        return Some(
            refusal
                .with_evidence([format!("event_scheduler on {pod_name}: ON")])
                .with_commands(vec![NextCommand::sql_write(name, &pod_name, stop_events)])
                .suggest(Verb::Rebuild, &pod_name),
        );
    }
    let is_restarting = is_between_restarts(snapshot, ordinal);
    let errant = transactions_missing_on_primary(snapshot, ordinal, primary).unwrap_or_default();
    if errant.iter().any(ErrantRange::is_unlogged) || responds && errant.is_empty() {
        refusal = refusal.suggest_plugin_command(&format!(
            "backup create {name} --from {pod_name} --to {pod_name}.sql"
        ));
    } else if responds || is_restarting && is_in_back_off(snapshot, ordinal) {
        refusal = refusal.suggest(
            Verb::SaveErrant,
            &format!("{pod_name} --to {pod_name}-errant.sql"),
        );
    } else if is_restarting {
        refusal = refusal.mark_as_transient();
    }
    Some(refusal.suggest(
        Verb::Rebuild,
        &format!("{pod_name} --accept-data-loss={}", lost_transactions.0),
    ))
}

/// Refuses to resume a rebuild that would now delete more than the user has accepted: `--yes`
/// accepts no loss.
#[must_use]
pub(crate) fn grown_loss_refusal(
    snapshot: &Snapshot,
    ordinal: Ordinal,
    confirmed: &Plan,
    remaining: &Plan,
) -> Option<Refusal> {
    // The server does not respond because the rebuild is stopping it.
    if member_pod(snapshot, ordinal).is_some_and(|pod| {
        pod.has_replacement_blocking_finalizer && pod.deletion_timestamp.is_some()
    }) {
        return None;
    }
    let mut losses = remaining.possible_data_losses.iter();
    let loss = losses.find(|loss| !confirmed.possible_data_losses.contains(loss))?;

    let pod = snapshot.pod_name(ordinal);
    let summary = format!("{pod} may now have transactions whose loss was not accepted");
    Some(
        Refusal::new(&SERVER_DIVERGED, summary)
            .with_evidence([format!("deleted by a rebuild: {}", loss.0)])
            .suggest(Verb::Abort, &snapshot.target.name)
            .suggest(Verb::Rebuild, &pod),
    )
}

/// Refuses if the replica keeps binary logs or a redo log outside its data directory. A rebuild
/// would not replace those files, and they would not match the new data.
fn files_outside_datadir_refusal(snapshot: &Snapshot, ordinal: Ordinal) -> Option<Refusal> {
    let persistent_folder = snapshot
        .server_folders(ordinal)
        .into_iter()
        .skip(1)
        .find(|folder| !folder.medium.is_deleted_with_pod())?;

    let pod = snapshot.pod_name(ordinal);
    let summary = format!(
        "{pod} has files outside of its data directory, and `rebuild` replaces only that directory"
    );
    let refusal = Refusal::new(&CANNOT_REBUILD_REPLICA, summary).with_evidence([format!(
        "{}: {}",
        persistent_folder.contents, persistent_folder.path
    )]);
    Some(refusal.suggest(Verb::Status, &snapshot.target.name))
}

/// The `--accept-data-loss` value for the transactions that only this replica has. Returns `None`
/// if there are none.
pub(crate) fn replica_loss_token(
    snapshot: &Snapshot,
    ordinal: Ordinal,
    primary: Ordinal,
) -> Option<DataLossToken> {
    let pod = snapshot.pod_name(ordinal);
    let Some(replica) = responding_server(snapshot, ordinal) else {
        return Some(unread_token(snapshot, ordinal));
    };

    let primary = responding_server(snapshot, primary)?;
    let errant = replica
        .errant_ranges_missing_from_primary(primary)
        .into_iter();
    let errant: Vec<String> = errant
        .map(|range| {
            format!(
                "{pod}:{}-{}-{}",
                range.domain, range.server, range.last_sequence
            )
        })
        .collect();
    if errant.is_empty() {
        let position = &replica.gtid_variables.slave_pos;
        return is_position_rejected(replica).then(|| DataLossToken(format!("{pod}:{position}")));
    }
    Some(DataLossToken(errant.join("+")))
}

/// The server to copy, with its data directory.
pub(crate) fn require_donor(
    snapshot: &Snapshot,
    ordinal: Ordinal,
    primary: Ordinal,
) -> Result<(Ordinal, &str), Refusal> {
    choose_donor(snapshot, Some(primary), Recipient::Rebuilt(ordinal)).map_err(|reasons| {
        let summary = format!("no server of {} can be copied", snapshot.target.name);
        Refusal::new(&CANNOT_REBUILD_REPLICA, summary).with_evidence(reasons)
    })
}
