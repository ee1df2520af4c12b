//! The proof that no write is lost: the replicas have all that the locked old primary has.

use model::cluster::member_lookup::responding_server;
use model::cluster::server::Server;
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;

use crate::engine::decision::action::PrimaryMove;

use super::wait::PrimaryMoveWaitReason;

use super::require_responding_server;

impl PrimaryMove {
    /// Checks that every replica has applied all transactions in the binary log of the read-only
    /// old primary. Also fails if the old primary's GTID position is empty for no known reason,
    /// because a comparison with it would prove nothing (V38).
    pub(super) fn ensure_replicas_caught_up(
        &self,
        snapshot: &Snapshot,
        old: &Server,
    ) -> Result<(), PrimaryMoveWaitReason> {
        // The log of a rebuilt server is empty until it has written or applied a transaction.
        let old_position = match &old.gtid_variables.binlog_pos {
            logged if logged.is_empty() => &old.gtid_variables.slave_pos,
            logged => logged,
        };
        let source = snapshot.pod_name(self.from);
        // After a physical restore, the binary logs are empty until the first write.
        let has_written_nothing =
            old.binlog.is_enabled && old.gtid_variables.current_pos.is_empty();
        if old_position.is_empty() && !has_written_nothing {
            return Err(PrimaryMoveWaitReason::UnknownGtidPosition {
                old_primary: source,
            });
        }

        for ordinal in self.participating_servers_except(snapshot, self.from) {
            let other = require_responding_server(snapshot, ordinal)?;
            if self.must_catch_up(snapshot, ordinal)
                && !other.gtid_variables.applied_position().covers(old_position)
            {
                return Err(PrimaryMoveWaitReason::ReplicaBehind {
                    replica: snapshot.pod_name(ordinal),
                    old_primary: source,
                });
            }
        }

        Ok(())
    }

    /// Whether this server must have applied all of the old primary's transactions before the
    /// promotion. A replica that is delayed on purpose need not: it gets the rest from the new
    /// primary.
    #[must_use]
    pub fn must_catch_up(&self, snapshot: &Snapshot, ordinal: Ordinal) -> bool {
        ordinal == self.to
            || (ordinal != self.from
                && self.is_future_replica(ordinal)
                && !responding_server(snapshot, ordinal).is_some_and(Server::is_delayed))
    }
}
