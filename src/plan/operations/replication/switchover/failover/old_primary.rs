//! What a failed primary will do when it starts again.

use diagnose::manager::mariadb_object;
use diagnose::volumes::pod_loss::loss_with_pod;
use model::cluster::activity::ReplicatedEvents;
use model::cluster::member_lookup::member_datadir_state;
use model::cluster::snapshot::Snapshot;
use model::cluster::writer_service::is_set_of_primary;
use model::fact::Fact;
use model::names::Ordinal;

use super::fencing::must_be_fenced;
use crate::engine::checks::writable_replicas::starts_writable;
use crate::engine::decision::Note;
use crate::engine::decision::action::PrimaryMove;
use crate::operations::replication::primary_move::{file_for_replica_lines, replica_lines_note};

const MAX_LISTED_EVENTS: usize = 5;

/// Whether the options of a server make it read-only at its start. They can only be read while its
/// process runs.
pub(super) fn starts_read_only(snapshot: &Snapshot, ordinal: Ordinal) -> Option<bool> {
    let data_dir = member_datadir_state(snapshot, ordinal)?;
    data_dir.starts_read_only
}

/// Whether a failed primary accepts writes when it starts again.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum ModeAtReturn {
    ReadOnly,
    /// Holds the evidence.
    Writable(String),
    /// Its options cannot be read, and may differ from those of the replicas.
    Unknown,
}

pub(super) fn mode_at_return(snapshot: &Snapshot, from: Ordinal) -> ModeAtReturn {
    let set = snapshot.workload_of(from);
    let siblings = || set.desired_ordinals().filter(|other| *other != from);
    let own_option = starts_read_only(snapshot, from);

    if own_option == Some(false) {
        ModeAtReturn::Writable("its options do not set read_only".to_owned())
    } else if own_option.is_none() && is_set_of_primary(snapshot, set) {
        ModeAtReturn::Writable(format!("the StatefulSet {} starts a primary", set.name))
    } else if own_option.is_none() && siblings().any(|other| starts_writable(snapshot, other)) {
        ModeAtReturn::Writable("the options of the replicas do not set read_only".to_owned())
    } else if set.pod_layout.promotion_sql_at_startup.is_some() {
        ModeAtReturn::Unknown
    } else if own_option == Some(true) {
        ModeAtReturn::ReadOnly
    } else if set.desired_ordinals().next() != Some(from)
        && siblings().any(|other| starts_read_only(snapshot, other) == Some(true))
    {
        // A start script that chooses the role by the ordinal singles out the first pod.
        ModeAtReturn::ReadOnly
    } else {
        ModeAtReturn::Unknown
    }
}

/// Whether the configuration of a failed primary is not known to start it read-only.
#[must_use]
pub fn may_return_writable(snapshot: &Snapshot, from: Ordinal) -> bool {
    mariadb_object(snapshot).is_none() && mode_at_return(snapshot, from) != ModeAtReturn::ReadOnly
}

/// Whether a finalizer can keep this server stopped. It deletes no data that the failover would leave.
pub(super) fn can_be_held(snapshot: &Snapshot, member: Ordinal) -> bool {
    snapshot.workload_of(member).is_stateful_set()
        && snapshot.is_desired(member)
        && mariadb_object(snapshot).is_none()
        && (loss_with_pod(snapshot, member).is_none() || must_be_fenced(snapshot, member))
}

/// Says whether the old primary will accept writes when it is back, and what follows from that.
pub(super) fn old_primary_return_note(snapshot: &Snapshot, primary_move: &PrimaryMove) -> Note {
    let name = &snapshot.target.name;
    let old = snapshot.pod_name(primary_move.from);
    let new = snapshot.pod_name(primary_move.to);
    if let Some(file) = file_for_replica_lines(snapshot, primary_move.to)
        && file.member == primary_move.from
    {
        return Note::warning(format!(
            "Afterwards {} If it is back sooner, run `kubectl mariadb switchover {name} --to {new}`.",
            replica_lines_note(snapshot, file)
        ));
    }
    let prediction = match mode_at_return(snapshot, primary_move.from) {
        ModeAtReturn::ReadOnly => {
            return Note::detail(format!("{old} will be read-only when it is back."));
        }
        ModeAtReturn::Writable(why) => format!("{old} will be writable when it is back: {why}."),
        ModeAtReturn::Unknown => format!("{old} may be writable when it is back."),
    };

    let consequence = if can_be_held(snapshot, primary_move.from) {
        "So it is started read-only once. Unless it is back within a minute, it is kept stopped"
            .to_owned()
    } else {
        format!("Writes that reach it then miss {new}")
    };
    Note::warning(format!(
        "{prediction} {consequence}, until you run `kubectl mariadb switchover {name} --to {new}`."
    ))
}

/// Says what happens to the scheduled events in a failover. `events` is what the new primary `to`
/// reports. Returns `None` if there are no events.
#[must_use]
pub fn scheduled_events_note(
    snapshot: &Snapshot,
    (from, to): (Ordinal, Ordinal),
    events: &Fact<ReplicatedEvents>,
) -> Option<String> {
    let old = snapshot.pod_name(from);
    let new = snapshot.pod_name(to);
    let events = match events {
        Fact::Known(events) if events.names.is_empty() => return None,
        Fact::Known(events) => events,
        Fact::Unknown(why) => {
            return Some(format!(
                "It is unknown whether there are scheduled events ({why}). They would stay \
                 disabled on {new}, and run on {old} when it is back."
            ));
        }
    };

    let mut names = events.names.clone();
    if names.len() > MAX_LISTED_EVENTS {
        names.truncate(MAX_LISTED_EVENTS);
        names.push("and more".to_owned());
    }
    let (prediction, scheduler) = if events.is_scheduler_on {
        ("will run", "")
    } else {
        ("may run", " Its event_scheduler is OFF.")
    };
    Some(format!(
        "Scheduled events ({}) stay disabled on {new} until `ALTER EVENT … ENABLE`.{scheduler} \
         {old} {prediction} the enabled ones when it is back, even while it is read-only. If they \
         write, it has to be rebuilt.",
        names.join(", ")
    ))
}
