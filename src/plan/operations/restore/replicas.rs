//! Whether the replicas have applied a logical restore.

use diagnose::replication::errant::find_replication_primary;
use model::cluster::member_lookup::responding_server;
use model::cluster::replication_source::upstream_channel;
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;
use model::replication::gtid::GtidList;

/// Where the binary log of the primary ended after a restore.
pub struct RestoredPosition {
    primary: Ordinal,
    position: GtidList,
}

impl RestoredPosition {
    /// `None` unless the cluster has a primary with replicas.
    #[must_use]
    pub fn of_primary(snapshot: &Snapshot) -> Option<Self> {
        let primary = find_replication_primary(snapshot)?;
        let gtids = &responding_server(snapshot, primary)?.gtid_variables;
        Some(Self {
            primary,
            position: gtids.binlog_pos.clone(),
        })
    }

    fn replicas_behind(&self, snapshot: &Snapshot) -> impl Iterator<Item = Ordinal> {
        snapshot.desired_ordinals().filter(move |member| {
            let has_applied = responding_server(snapshot, *member).is_some_and(|server| {
                (server.gtid_variables.applied_position()).covers(&self.position)
            });
            *member != self.primary && !has_applied
        })
    }

    /// Names the replicas that are still applying it. Stopped and delayed ones are not waited for.
    #[must_use]
    pub fn reason_to_wait(&self, snapshot: &Snapshot) -> Option<String> {
        let is_applying = |member: &Ordinal| {
            upstream_channel(snapshot, *member)
                .is_some_and(|channel| channel.is_running() && channel.delay_seconds == 0)
        };
        let pods = snapshot.pod_list(self.replicas_behind(snapshot).filter(is_applying));
        (!pods.is_empty()).then(|| format!("the restore is still being applied on {pods}"))
    }

    #[must_use]
    pub fn describe_replicas_behind(&self, snapshot: &Snapshot) -> Vec<String> {
        let name = &snapshot.target.name;
        let describe = |member| {
            format!(
                "{} was not seen to have the restored data: see `kubectl mariadb status {name}`.",
                snapshot.pod_name(member)
            )
        };
        self.replicas_behind(snapshot).map(describe).collect()
    }
}
