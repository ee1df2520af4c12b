//! The steps that stop the writes on the old primary, and that end its lock.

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

/// The step that ends the write lock of a former primary, if it has one.
pub(crate) fn release_write_lock_step(
    snapshot: &Snapshot,
    ordinal: Ordinal,
    primary: Ordinal,
    awaits_clients: bool,
) -> Option<Step> {
    let access = &responding_server(snapshot, ordinal)?.client_access;
    let is_needed = access.is_write_locked && !(awaits_clients && access.awaits_move_of_clients);
    let pod = snapshot.pod_name(ordinal);
    let description = if awaits_clients {
        (format!("watch {pod}"), " for clients that come to write")
    } else {
        (
            format!("unlock {pod}"),
            ", when no client comes there to write",
        )
    };
    let action = Action::ReleaseWriteLock {
        ordinal,
        primary,
        awaits_clients,
    };
    is_needed.then(|| {
        Step::new(StepId::ReleaseWriteLock(ordinal), description, action).into_unconfirmed()
    })
}

impl PrimaryMove {
    /// Where no Service has moved, the clients still have the address of the old primary.
    pub(super) fn unlock_old_primary_step(&self, snapshot: &Snapshot) -> Option<Step> {
        let awaits_clients = self.primary_service_names.is_empty();
        release_write_lock_step(snapshot, self.from, self.to, awaits_clients)
    }
}

/// Says that the lock of `from` has outlasted the switchover, if it has.
pub(crate) fn awaited_clients_remark(
    snapshot: &Snapshot,
    from: Ordinal,
    to: Ordinal,
) -> Option<String> {
    let access = &responding_server(snapshot, from)?.client_access;
    access.awaits_move_of_clients.then(|| {
        let [old, new] = [from, to].map(|it| snapshot.pod_name(it));
        format!(
            "Move the clients now. {old} rejects even root's writes until one has written on {new}."
        )
    })
}
