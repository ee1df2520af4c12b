//! Replicas whose own configuration leaves `read_only` off: after a restart they accept writes,
//! whatever they did before.

use diagnose::manager;
use model::cluster::member_lookup::{member_datadir_state, responding_server};
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;

use crate::engine::decision::action::Action;
use crate::engine::decision::{Step, StepId};

/// Whether a server would be writable after a restart. Replicas that mariadb-operator manages do
/// not count, because the operator makes them read-only.
pub fn starts_writable(snapshot: &Snapshot, ordinal: Ordinal) -> bool {
    let files = member_datadir_state(snapshot, ordinal);
    !manager::operator_manages_replication_roles(snapshot)
        && files.is_some_and(|disk| disk.starts_read_only == Some(false))
}

/// Whether a server accepts writes, and so may be in use as a primary. A replica that is writable
/// by its configuration does not count.
pub(crate) fn is_competing_writer(snapshot: &Snapshot, ordinal: Ordinal) -> bool {
    responding_server(snapshot, ordinal).is_some_and(|server| {
        !server.read_only && (server.channels.is_empty() || !starts_writable(snapshot, ordinal))
    })
}

/// The step for a replica that has started writable.
pub(crate) fn demotion_step(snapshot: &Snapshot, ordinal: Ordinal) -> Step {
    let description = (
        format!("make {} read-only", snapshot.pod_name(ordinal)),
        ": it is a replica, but has started writable",
    );
    Step::new(
        StepId::MakeReadOnly(ordinal),
        description,
        Action::MakeReadOnly { ordinal },
    )
    .into_unconfirmed()
}
