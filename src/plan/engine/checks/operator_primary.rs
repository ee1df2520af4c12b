//! What mariadb-operator does to the roles of a replication cluster while its pods are replaced.

use model::cluster::member_lookup::responding_server;
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;

use crate::engine::checks::expected_topology::{
    ExpectedTopology, verify_replicas_follow, verify_still_primary,
};
use crate::engine::checks::writable_replicas::demotion_step;
use crate::engine::decision::Step;

use diagnose::manager::mariadb_object;

impl ExpectedTopology {
    /// Adopts the primary that the operator has promoted by itself, as after a crash.
    pub(crate) fn follow_operator(&mut self, snapshot: &Snapshot) {
        if let Self::Replication { primary, .. } = self
            && let Some(object) = mariadb_object(snapshot)
            && let Some(named) = object.status.current_primary_index
            && object.names_primary(named)
            && verify_still_primary(snapshot, named, true).is_ok()
        {
            *primary = named;
        }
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
        let is_primary_stable = view.names_primary(primary)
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
