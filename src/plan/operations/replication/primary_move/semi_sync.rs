//! Carries semi-synchronous commits along to the new primary.

use diagnose::manager::declares_semi_sync;
use model::cluster::member_lookup::responding_server;
use model::cluster::server::Server;
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;

use crate::engine::decision::action::{PrimaryMove, SemiSyncWaitSettings};

impl PrimaryMove {
    /// Lets the commits of the new primary wait for a replica, if it has acknowledged those of the
    /// failed one, whose own settings cannot be read. Without such a replica, they would stall.
    pub(crate) fn with_semi_sync_of_replicas(mut self, snapshot: &Snapshot) -> Self {
        if let Some(new) = responding_server(snapshot, self.to)
            && (new.semi_sync.is_enabled_as_replica || declares_semi_sync(snapshot))
            && self.keeps_semi_sync_replica(snapshot)
            && !new.semi_sync.is_enabled_as_primary
        {
            self.semi_sync_to_copy = semi_sync_wait_settings(new);
        }
        self
    }

    /// Whether a replica other than the old primary will acknowledge the commits of the new one.
    pub(crate) fn keeps_semi_sync_replica(&self, snapshot: &Snapshot) -> bool {
        snapshot.servers_by_member().any(|(member, server)| {
            member != self.from
                && self.is_future_replica(member)
                && server.semi_sync.is_enabled_as_replica
        })
    }
}

/// Returns the semi-sync settings to copy from the old primary `from` to the new primary `to`, so
/// that commits still wait for a replica.
///
/// Returns `None` if `from` does not use semi-sync. Also returns `None` if `to` already has it
/// enabled, because a later failover relies on its existing settings.
#[must_use]
pub fn semi_sync_settings_to_copy(
    snapshot: &Snapshot,
    from: Ordinal,
    to: Ordinal,
) -> Option<SemiSyncWaitSettings> {
    let old = responding_server(snapshot, from)?;
    let new = responding_server(snapshot, to)?;
    if !old.semi_sync.is_enabled_as_primary || new.semi_sync.is_enabled_as_primary {
        return None;
    }
    semi_sync_wait_settings(old)
}

fn semi_sync_wait_settings(server: &Server) -> Option<SemiSyncWaitSettings> {
    Some(SemiSyncWaitSettings {
        timeout_ms: server.semi_sync_timeout_ms?,
        is_wait_point_after_sync: server.semi_sync.is_wait_point_after_sync,
    })
}
