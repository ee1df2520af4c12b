//! The steps that stop the writes on the old primary, and that end its lock.

use diagnose::replication::roles::restore_roles_arguments;
use model::cluster::member_lookup::responding_server;
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;

use crate::engine::decision::action::{Action, PrimaryMove};
use crate::engine::decision::{Step, StepId};

/// The step that makes the old primary read-only.
pub(crate) fn make_read_only_step(snapshot: &Snapshot, ordinal: Ordinal) -> Step {
    let pod = snapshot.pod_name(ordinal);
    let description = (
        format!("make {pod} read-only"),
        ", and wait until every replica has applied everything; until the promotion no \
         client can write",
    );
    Step::new(
        StepId::MakeReadOnly(ordinal),
        description,
        Action::MakeReadOnly { ordinal },
    )
}

fn is_write_locked(snapshot: &Snapshot, ordinal: Ordinal) -> bool {
    responding_server(snapshot, ordinal).is_some_and(|it| it.client_access.is_write_locked)
}

/// The step that ends the write lock of a former primary, if it has one.
pub(crate) fn release_write_lock_step(
    snapshot: &Snapshot,
    ordinal: Ordinal,
    primary: Ordinal,
) -> Option<Step> {
    let description = (
        format!("unlock {}", snapshot.pod_name(ordinal)),
        ", when no client comes there to write",
    );
    let action = Action::ReleaseWriteLock { ordinal, primary };
    is_write_locked(snapshot, ordinal).then(|| {
        Step::new(StepId::ReleaseWriteLock(ordinal), description, action).into_unconfirmed()
    })
}

impl PrimaryMove {
    /// Where no Service has moved, clients still have the address of the old primary. A silent one
    /// cannot be seen, so only the user can say when the lock may end.
    pub(super) fn unlock_old_primary_step(&self, snapshot: &Snapshot) -> Option<Step> {
        release_write_lock_step(snapshot, self.from, self.to)
            .filter(|_| !self.primary_service_names.is_empty())
    }
}

pub(super) fn lasting_lock_note(snapshot: &Snapshot, from: Ordinal, to: Ordinal) -> String {
    format!(
        "{} stays locked, also for root, and applies nothing. When no client writes there any more, \
         run `kubectl mariadb {}`.",
        snapshot.pod_name(from),
        restore_roles_arguments(snapshot, to)
    )
}

/// Says that the lock of `from` has outlasted the move of the primary, if it has.
pub(crate) fn lasting_lock_remark(
    snapshot: &Snapshot,
    from: Ordinal,
    to: Ordinal,
) -> Option<String> {
    is_write_locked(snapshot, from).then(|| lasting_lock_note(snapshot, from, to))
}
