//! What the user has to know before and after a failover.

use diagnose::manager::{is_operator_active, mariadb_object};
use diagnose::report::command::NextCommand;
use model::cluster::member_lookup::responding_server;
use model::cluster::replication_source::upstream_channel;
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;
use model::replication::gtid::GtidList;
use sql::quote::shell_join;

use crate::engine::checks::writable_replicas::starts_writable;
use crate::engine::decision::Note;
use crate::engine::decision::action::PrimaryMove;
use crate::operations::replication::primary_move::{
    own_errant_transactions, why_cannot_replicate_from,
};
use crate::operations::replication::switchover::{FailedPrimary, Switchover};

use super::InterruptedOperation;
use super::election::writable_replicas;
use super::hold::{hold_note, hold_remark};
use super::old_primary::{old_primary_return_note, starts_read_only};

/// The notes for the plan of a failover. `position` is what the new primary will have applied.
pub(crate) fn failover_notes(
    snapshot: &Snapshot,
    primary_move: &PrimaryMove,
    position: &GtidList,
    is_held: bool,
) -> Vec<Note> {
    let old = snapshot.pod_name(primary_move.from);
    let new = snapshot.pod_name(primary_move.to);
    let backlog = upstream_channel(snapshot, primary_move.to)
        .filter(|channel| channel.has_unknown_backlog())
        .map_or("", |_| ", and what is in its relay log");
    let mut all_notes = vec![
        Note::data(format!(
            "{new} has everything up to {position}{backlog}. What {old} has committed after that is lost for clients; it can be saved to a file \
             when {old} is back."
        )),
        Note::detail(format!(
            "If another replica receives more before {old} has stopped, that replica is promoted instead."
        )),
    ];
    // mariadb-operator keeps the Services and the roles as its object says.
    if mariadb_object(snapshot).is_none() {
        all_notes.extend(primary_move.client_routing_notes(snapshot));
        all_notes.push(if is_held {
            Note::warning(hold_note(snapshot, primary_move.from, primary_move.to))
        } else {
            old_primary_return_note(snapshot, primary_move)
        });
    }
    all_notes.extend(writable_replicas_note(snapshot, primary_move.from).map(Note::detail));

    let mut warnings = Vec::from_iter(read_only_at_restart_note(snapshot, primary_move.to));
    warnings.extend(semi_sync_note(snapshot, primary_move));
    match missing_binary_log_note(snapshot, primary_move.to) {
        Some(note) => warnings.push(note),
        None => {
            warnings.extend(incomplete_binary_log_note(snapshot, primary_move.to));
            warnings.extend(detached_replica_notes(
                snapshot,
                &primary_move.unattachable_replicas_with_reasons,
                primary_move.to,
            ));
        }
    }
    all_notes.extend(warnings.into_iter().map(Note::warning));
    all_notes
}

fn writable_replicas_note(snapshot: &Snapshot, from: Ordinal) -> Option<String> {
    let pods = snapshot.pod_names(writable_replicas(snapshot, from));
    (!pods.is_empty()).then(|| {
        format!(
            "Replicas that accept writes ({}) are made read-only before the promotion.",
            pods.join(", ")
        )
    })
}

fn read_only_at_restart_note(snapshot: &Snapshot, primary: Ordinal) -> Option<String> {
    let name = &snapshot.target.name;
    let pod = snapshot.pod_name(primary);
    (starts_read_only(snapshot, primary) == Some(true)).then(|| {
        format!(
            "{pod} is read-only after every restart, until you run \
             `kubectl mariadb switchover {name} --to {pod}`."
        )
    })
}

/// Says what it costs if `primary` has no binary log, and how to replicate again.
pub(crate) fn missing_binary_log_note(snapshot: &Snapshot, primary: Ordinal) -> Option<String> {
    responding_server(snapshot, primary).filter(|server| !server.binlog.is_enabled)?;
    let name = &snapshot.target.name;
    let pod = snapshot.pod_name(primary);
    Some(format!(
        "{pod} has no binary log, so no server can replicate from it: new rows exist only there. \
         `kubectl mariadb status {name}` prints the repair."
    ))
}

fn incomplete_binary_log_note(snapshot: &Snapshot, primary: Ordinal) -> Option<String> {
    responding_server(snapshot, primary).filter(|server| !server.logs_replicated_writes())?;
    let pod = snapshot.pod_name(primary);
    Some(format!(
        "The binary log of {pod} lacks what it has replicated (log_slave_updates is OFF). A server \
         that has received less than {pod} cannot catch up, and has to be rebuilt."
    ))
}

/// Says that the failover ends an unfinished operation, and how to complete that one afterwards.
pub(crate) fn interrupted_operation_note(operation: &InterruptedOperation) -> String {
    let quote = |command: &NextCommand| match command {
        NextCommand::KubectlToFile { .. } | NextCommand::Create(_) => None,
        _ if command.is_plugin() => {
            Some(format!("`kubectl mariadb {}`", command.words().join(" ")))
        }
        _ => Some(format!("`kubectl {}`", shell_join(&command.words()))),
    };
    let commands: Vec<String> = operation
        .remaining_commands
        .iter()
        .filter_map(quote)
        .collect();

    let note = format!(
        "The failover ends the unfinished `{}`.",
        operation.goal.command_name()
    );
    if commands.is_empty() {
        return note;
    }
    format!(
        "{note} To complete it when the cluster is healthy, run {}.",
        commands.join(", then ")
    )
}

/// A note on the state of semi-synchronous replication after the failover. The new primary keeps
/// its own settings, because those of the failed primary cannot be read.
fn semi_sync_note(snapshot: &Snapshot, primary_move: &PrimaryMove) -> Option<String> {
    let pod = snapshot.pod_name(primary_move.to);
    let new_primary = responding_server(snapshot, primary_move.to)?;

    let is_acknowledged = primary_move.keeps_semi_sync_replica(snapshot);
    if !new_primary.semi_sync.is_enabled_as_primary {
        if primary_move.semi_sync_to_copy.is_some() || !new_primary.semi_sync.is_enabled_as_replica
        {
            return None;
        }
        return Some(format!(
            "{pod} has no semi-synchronous replica, so its commits are on no other server when they return."
        ));
    }

    let timeout = new_primary
        .semi_sync_timeout_ms
        .filter(|_| !is_acknowledged)?;
    Some(format!(
        "{pod} has no semi-synchronous replica: its first commit may wait for {timeout} ms (rpl_semi_sync_master_timeout)."
    ))
}

fn detached_replica_notes(
    snapshot: &Snapshot,
    replicas: &[(Ordinal, String)],
    primary: Ordinal,
) -> impl Iterator<Item = String> {
    replicas.iter().map(move |(ordinal, why)| {
        let pod = snapshot.pod_name(*ordinal);
        let new = snapshot.pod_name(primary);
        format!(
            "{pod} keeps its data, and does not replicate from {new}: it {why}. \
             `kubectl mariadb rebuild {pod}` replaces its data."
        )
    })
}

/// The remarks printed at the end of a failover. They name each server that does not replicate from
/// the new primary, or would not stay a replica.
#[must_use]
pub(crate) fn failover_remarks(
    snapshot: &Snapshot,
    switchover: &Switchover,
    failed_primary: &FailedPrimary,
) -> Vec<String> {
    let mut remarks = Vec::from_iter(hold_remark(snapshot, switchover));
    match missing_binary_log_note(snapshot, switchover.to) {
        Some(note) => remarks.push(note),
        None => remarks.extend(unattached_server_remarks(
            snapshot,
            switchover,
            failed_primary,
        )),
    }

    if starts_writable(snapshot, switchover.from) && mariadb_object(snapshot).is_none() {
        remarks.push(format!(
            "{} is writable again after every restart: set read_only=ON in its configuration.",
            snapshot.pod_name(switchover.from)
        ));
    }
    remarks.extend(failed_primary.interrupted_operation_note.clone());
    remarks
}

fn unattached_server_remarks(
    snapshot: &Snapshot,
    switchover: &Switchover,
    failed_primary: &FailedPrimary,
) -> Vec<String> {
    let new = snapshot.pod_name(switchover.to);
    let name = &snapshot.target.name;
    let is_taken_care_of =
        is_operator_active(snapshot) || hold_remark(snapshot, switchover).is_some();
    let absent = snapshot.desired_ordinals().filter(|ordinal| {
        *ordinal != switchover.to
            && responding_server(snapshot, *ordinal).is_none()
            && !(*ordinal == switchover.from && is_taken_care_of)
    });
    let absent_remarks = absent.map(|ordinal| {
        let pod = snapshot.pod_name(ordinal);
        let state = if ordinal == switchover.from { "run" } else { "respond" };
        format!(
            "{pod} does not {state}. When it is back, make it a replica of {new}: `kubectl mariadb switchover {name} --to {new}`."
        )
    });

    absent_remarks
        .chain(detached_replica_notes(
            snapshot,
            &failed_primary.unattachable_replicas_with_reasons,
            switchover.to,
        ))
        .chain(unattached_old_primary_remark(snapshot, switchover))
        .collect()
}

/// Returns a remark that explains why the old primary, which is running again after a failover,
/// does not replicate from the new one.
fn unattached_old_primary_remark(snapshot: &Snapshot, switchover: &Switchover) -> Option<String> {
    let old = snapshot.pod_name(switchover.from);
    let new = snapshot.pod_name(switchover.to);
    let old_primary = responding_server(snapshot, switchover.from)?;

    if let Some(primary) = responding_server(snapshot, switchover.to)
        .filter(|primary| own_errant_transactions(old_primary, primary).is_some())
    {
        let errant: Vec<String> = old_primary
            .errant_ranges_missing_from_primary(primary)
            .iter()
            .map(ToString::to_string)
            .collect();
        return Some(format!(
            "{old} has transactions that {new} lacks ({}), so it does not replicate. `kubectl mariadb rebuild {old}` replaces its data.",
            errant.join(", ")
        ));
    }

    let no_source_remark = || match why_cannot_replicate_from(
        snapshot,
        switchover.from,
        switchover.to,
    ) {
        Some(why) => format!("{old} {why}. `kubectl mariadb rebuild {old}` replaces its data."),
        None => format!(
            "{old} is back and replicates from no server: `kubectl mariadb status` says how to change that."
        ),
    };
    old_primary.channels.is_empty().then(no_source_remark)
}
