//! What the user has to know before and after a failover.

use crate::decide::operation::action::PrimaryMove;
use crate::decide::operation::formation::server;
use crate::decide::operation::primary_move::written_alone;
use crate::decide::operation::rebuild::held_back;
use crate::decide::operation::switchover::{FailedPrimary, Switchover};
use crate::decide::operation::writable::starts_writable;
use crate::model::gtid::GtidList;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;

/// The notes of the plan. `position`: what the new primary will have applied.
pub fn notes(seen: &Snapshot, primary_move: &PrimaryMove, position: &GtidList) -> Vec<String> {
    let (old, new) = (
        seen.pod_name(primary_move.from),
        seen.pod_name(primary_move.to),
    );
    let always = [
        format!(
            "{new} has everything up to {position}. What {old} has committed after that is lost for clients; it can be saved to a file \
             when {old} is back. If another replica receives more before {old} has stopped, that replica is promoted instead."
        ),
        primary_move.clients_note(seen),
        format!(
            "Scheduled events (`CREATE EVENT`) stay disabled on {new}: which of them ran on {old} cannot be seen now. Enable them there, and \
             disable them on {old} when it is back."
        ),
    ];
    always
        .into_iter()
        .chain(semi_sync(seen, primary_move))
        .chain(detached(seen, &primary_move.detached, primary_move.to))
        .collect()
}

/// The settings of the old primary cannot be read, so those of the new one stay as they are.
fn semi_sync(seen: &Snapshot, primary_move: &PrimaryMove) -> Option<String> {
    let (pod, new) = (
        seen.pod_name(primary_move.to),
        server(seen, primary_move.to)?,
    );
    if !new.semi_sync.as_primary {
        let note = format!(
            "Commits on {pod} do not wait for a replica until you run `SET GLOBAL rpl_semi_sync_master_enabled = ON` there."
        );
        return new.semi_sync.as_replica.then_some(note);
    }
    let mut replicas = seen
        .expected()
        .map(|(ordinal, _)| ordinal)
        .filter(|ordinal| *ordinal != primary_move.from && primary_move.attaches(*ordinal));
    let is_acknowledged = replicas
        .any(|ordinal| server(seen, ordinal).is_some_and(|replica| replica.semi_sync.as_replica));
    let timeout = new.semi_sync_timeout_ms.filter(|_| !is_acknowledged)?;
    Some(format!(
        "{pod} has no semi-synchronous replica: its first commit may wait for {timeout} ms (rpl_semi_sync_master_timeout)."
    ))
}

fn detached(
    seen: &Snapshot,
    replicas: &[(Ordinal, String)],
    primary: Ordinal,
) -> impl Iterator<Item = String> {
    replicas.iter().map(move |(ordinal, why)| {
        let (pod, new) = (seen.pod_name(*ordinal), seen.pod_name(primary));
        let first = held_back(seen, *ordinal).map_or_else(String::new, |why| {
            format!(" {why}, so repair that pod first.")
        });
        format!(
            "{pod} is left as it is, and does not replicate from {new}: it {why}.{first} \
             `kubectl mariadb rebuild {pod}` replaces its data."
        )
    })
}

/// The remarks at the end: every server that does not replicate from the new primary, or would not stay a replica.
#[must_use]
pub fn remarks(seen: &Snapshot, switchover: &Switchover, failed: &FailedPrimary) -> Vec<String> {
    let (new, name) = (seen.pod_name(switchover.to), &seen.target.name);
    let absent = seen
        .objects
        .stateful_set
        .wanted()
        .filter(|ordinal| *ordinal != switchover.to && server(seen, *ordinal).is_none());
    let absent = absent.map(|ordinal| {
        let (pod, state) = (seen.pod_name(ordinal), if ordinal == switchover.from { "run" } else { "respond" });
        format!(
            "{pod} does not {state}. When it is back, make it a replica of {new}: `kubectl mariadb switchover {name} --to {new}`."
        )
    });
    let old = seen.pod_name(switchover.from);
    let writable = starts_writable(seen, switchover.from).then(|| {
        format!(
            "{old} is writable again after every restart: set read_only=ON in its configuration."
        )
    });
    absent
        .chain(detached(seen, &failed.detached, switchover.to))
        .chain(writable)
        .chain(left_behind(seen, switchover))
        .collect()
}

/// Why an old primary that is back does not replicate from the new one.
fn left_behind(seen: &Snapshot, switchover: &Switchover) -> Option<String> {
    let (old, new) = (seen.pod_name(switchover.from), seen.pod_name(switchover.to));
    let returned = server(seen, switchover.from)?;
    if let Some(primary) =
        server(seen, switchover.to).filter(|primary| written_alone(returned, primary).is_some())
    {
        let errant: Vec<String> = returned
            .errant(primary)
            .iter()
            .map(ToString::to_string)
            .collect();
        return Some(format!(
            "{old} has transactions that {new} lacks ({}), so it does not replicate. `kubectl mariadb rebuild {old}` replaces its data.",
            errant.join(", ")
        ));
    }
    let alone = || {
        format!(
            "{old} is back and replicates from no server: `kubectl mariadb status` says how to change that."
        )
    };
    returned.channels.is_empty().then(alone)
}
