//! Steps around a switchover that mariadb-operator performs in a replication cluster.
//!
//! While the operator creates its replication account on the new primary, no replica is connected
//! yet. The new primary therefore waits for an acknowledgement until `rpl_semi_sync_master_timeout`
//! expires: 10 s by default, during which no client can write (observed with 25.10.4). That
//! variable is lowered before the switchover, and restored afterwards.

use model::cluster::member_lookup::responding_server;
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;

use crate::engine::checks::expected_topology::{
    ExpectedTopology, verify_replicas_follow, verify_still_primary,
};
use crate::engine::checks::writable_replicas::demotion_step;
use crate::engine::decision::action::Action;
use crate::engine::decision::{Step, StepId};

use diagnose::manager::mariadb_object;

/// The semi-sync timeout that the new primary gets temporarily during a switchover by
/// mariadb-operator, in milliseconds.
pub const LOWERED_SEMI_SYNC_TIMEOUT_MS: u64 = 50;

impl ExpectedTopology {
    /// The step that asks mariadb-operator to promote another server before the primary `ordinal`
    /// stops, together with the resulting topology. Returns `None` if `ordinal` is not the primary
    /// of an operator-managed cluster.
    ///
    /// Without this step the operator would fail over during the restart, and could lose
    /// acknowledged rows. The new primary is preferably a server that is not in `pending_restarts`,
    /// with the lowest ordinal (safety D3).
    #[must_use]
    pub(crate) fn operator_switchover_before_stop(
        self,
        snapshot: &Snapshot,
        ordinal: Ordinal,
        candidates: impl Iterator<Item = Ordinal>,
        pending_restarts: &[Ordinal],
    ) -> Option<(Self, Step)> {
        let Self::Replication { primary, .. } = self else {
            return None;
        };
        mariadb_object(snapshot).filter(|_| primary == ordinal)?;

        let to = (candidates.filter(|other| *other != ordinal))
            .min_by_key(|other| (pending_restarts.contains(other), *other))?;

        let new_primary = snapshot.pod_name(to);
        let old_primary = snapshot.pod_name(ordinal);
        let description = (
            format!("have mariadb-operator promote {new_primary}"),
            format!(", because the primary {old_primary} is replaced next"),
        );
        let step = Step::new(
            StepId::RequestPrimary(to),
            description,
            Action::RequestOperatorSwitchover { to },
        );

        Some((
            Self::Replication {
                primary: to,
                was_writable: true,
            },
            step,
        ))
    }

    /// Returns a warning that a switchover by mariadb-operator can make replicas miss rows that
    /// clients write directly to the pods.
    ///
    /// The operator makes the new primary writable first. It then starts the replicas at the
    /// position that the primary has reached by that time. Clients of the operator's Service arrive
    /// only later, and are not affected. (Observed with 25.10.4: one replica lost 436 acknowledged
    /// rows, with both threads running and no lag.)
    #[must_use]
    pub(crate) fn operator_switchover_warning(
        self,
        snapshot: &Snapshot,
        pending_restarts: &[Ordinal],
    ) -> Option<String> {
        let view = mariadb_object(snapshot)?;
        self.primary()
            .filter(|primary| pending_restarts.contains(primary))?;
        Some(format!(
            "Clients must connect through the Service {}-primary. While mariadb-operator promotes the new primary, which takes about a \
             second, a write that reaches it in another way may be missing on a replica, and nothing shows that.",
            view.name
        ))
    }

    /// The step that makes a restarted replica read-only in a cluster managed by mariadb-operator.
    ///
    /// Such a replica starts writable, because its configuration does not set `read_only`. The
    /// operator corrects this only if it happens to look before replication has started (observed
    /// with 25.10.4: writable for six minutes, until the test ended).
    pub(crate) fn make_replica_read_only_step(
        self,
        snapshot: &Snapshot,
        was_restarted: impl Fn(&Ordinal) -> bool,
    ) -> Option<Step> {
        let Self::Replication {
            primary,
            was_writable,
        } = self
        else {
            return None;
        };
        let view = mariadb_object(snapshot)?;

        // A server that is about to be promoted stays writable.
        let has_no_pending_switchover = view.status.current_primary_index == Some(primary)
            && view.spec.primary_index.is_none_or(|index| index == primary);
        let is_primary_stable = has_no_pending_switchover
            && verify_replicas_follow(snapshot, primary).is_ok()
            && verify_still_primary(snapshot, primary, was_writable).is_ok();

        let is_writable = |ordinal: &Ordinal| {
            responding_server(snapshot, *ordinal)
                .is_some_and(|server| !server.read_only && !server.channels.is_empty())
        };
        let ordinal = snapshot.desired_ordinals().find(|ordinal| {
            is_primary_stable
                && *ordinal != primary
                && was_restarted(ordinal)
                && is_writable(ordinal)
        })?;

        Some(demotion_step(snapshot, ordinal))
    }
}

/// The server's `rpl_semi_sync_master_timeout`, if it has to be lowered before the operator
/// promotes the server.
#[must_use]
pub fn semi_sync_timeout_to_lower(snapshot: &Snapshot, ordinal: Ordinal) -> Option<u64> {
    responding_server(snapshot, ordinal)?
        .semi_sync_timeout_ms
        .filter(|timeout_ms| *timeout_ms > LOWERED_SEMI_SYNC_TIMEOUT_MS)
}

/// The step that restores `rpl_semi_sync_master_timeout` on a server where an interrupted
/// switchover left it lowered. The original value is taken from the other servers, because
/// mariadb-operator gives all servers the same value.
pub(crate) fn restore_semi_sync_timeout_step(snapshot: &Snapshot) -> Option<Step> {
    let view = mariadb_object(snapshot)?;
    if view
        .spec
        .primary_index
        .is_some_and(|wanted| Some(wanted) != view.status.current_primary_index)
    {
        return None;
    }

    let ordinals = || snapshot.desired_ordinals();
    let milliseconds = ordinals()
        .filter_map(|ordinal| semi_sync_timeout_to_lower(snapshot, ordinal))
        .max()?;
    let is_lowered = |ordinal: &Ordinal| {
        responding_server(snapshot, *ordinal)
            .is_some_and(|server| server.semi_sync_timeout_ms == Some(LOWERED_SEMI_SYNC_TIMEOUT_MS))
    };
    let ordinal = ordinals().find(is_lowered)?;

    let pod = snapshot.pod_name(ordinal);
    let id = StepId::RestoreSemiSyncTimeout(ordinal);
    let description = (
        format!("restore rpl_semi_sync_master_timeout of {pod}"),
        format!(": set it back to {milliseconds} ms"),
    );
    Some(
        Step::new(
            id,
            description,
            Action::SetSemiSyncTimeout {
                ordinal,
                milliseconds,
            },
        )
        .into_unconfirmed(),
    )
}
