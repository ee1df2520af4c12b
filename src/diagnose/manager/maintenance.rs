//! The maintenance mode of mariadb-operator 26.6 and later.

use serde_json::json;

use model::cluster::snapshot::Snapshot;
use model::failure::{Failure, FailureKind};
use model::operator::MariaDbObject;

use crate::report::advice::SpecChange;
use crate::report::command::NextCommand;
use crate::report::refusal::Refusal;
use crate::report::rules::managers::MAINTENANCE_BLOCKS_CLIENTS;

use super::mariadb_object;

#[must_use]
pub(crate) fn end_maintenance_command(object: &MariaDbObject) -> NextCommand {
    SpecChange::Merge(json!({"maintenance": {"enabled": false}}))
        .of_mariadb(object.api_group, &object.name)
}

/// The refusal of `work` while the mode keeps clients away. Waiting never ends that.
#[must_use]
pub fn refuse_in_maintenance(snapshot: &Snapshot, work: &str) -> Option<Refusal> {
    let object = mariadb_object(snapshot)?;
    let mode = (object.active_maintenance()).filter(|mode| mode.restricts_clients())?;
    let summary = format!(
        "{} is in the operator's maintenance mode: end that mode before {work}",
        object.name
    );
    let evidence = format!("spec.maintenance of mariadb/{}: {mode}", object.name);
    Some(
        Refusal::new(&MAINTENANCE_BLOCKS_CLIENTS, summary)
            .with_evidence([evidence])
            .with_command(end_maintenance_command(object)),
    )
}

/// If the operator ends every session that waits or runs a statement for long, root's too: a hint
/// with the command that turns this off, and keeps the rest of the mode.
#[must_use]
pub fn drained_sessions_hint(snapshot: &Snapshot) -> Option<String> {
    let object = mariadb_object(snapshot)?;
    object.active_maintenance()?.drains_connections.then(|| {
        format!(
            "the operator's maintenance mode ends long sessions on {name}. Turn that off first: \
             kubectl -n {} patch mariadbs.{} {name} --type=merge -p '{}'",
            object.namespace,
            object.api_group.name(),
            json!({"spec": {"maintenance": {"drainConnections": false}}}),
            name = object.name,
        )
    })
}

/// Adds that hint to the failure of a dump, whose session the operator may have ended.
#[must_use]
pub fn explain_drained_dump(snapshot: &Snapshot, failure: Failure) -> Failure {
    match drained_sessions_hint(snapshot) {
        Some(hint) if failure.kind == FailureKind::Other => failure.with_hint(hint),
        _ => failure,
    }
}
