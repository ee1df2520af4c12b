//! The steps that stop the writes on the old primary, and that end its lock.

use model::cluster::member_lookup::responding_server;
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;

use crate::engine::decision::action::Action;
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

/// The step that ends the write lock of a former primary, if it has one.
pub(crate) fn release_write_lock_step(
    snapshot: &Snapshot,
    ordinal: Ordinal,
    primary: Ordinal,
) -> Option<Step> {
    let is_locked = responding_server(snapshot, ordinal)?
        .client_access
        .is_write_locked;
    let description = (
        format!("unlock {}", snapshot.pod_name(ordinal)),
        ", when no client comes there to write",
    );
    let action = Action::ReleaseWriteLock { ordinal, primary };
    is_locked.then(|| {
        Step::new(StepId::ReleaseWriteLock(ordinal), description, action).into_unconfirmed()
    })
}
