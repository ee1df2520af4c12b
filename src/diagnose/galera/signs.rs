//! Recognizes Galera, also while no server runs.

use model::cluster::snapshot::Snapshot;
use model::cluster::topology::Topology;
use model::operator::ClusterMode;

use crate::galera::stop_record::ClusterStopRecord;
use crate::manager;

/// Whether anything shows that the cluster uses Galera. Without a running server or a record,
/// only the data directories can prove the opposite.
#[must_use]
pub fn has_signs_of_galera(snapshot: &Snapshot, stop_record: Option<&ClusterStopRecord>) -> bool {
    let set = snapshot.target_workload();
    match (Topology::from_snapshot(snapshot), stop_record) {
        (Topology::Unknown { .. }, Some(record)) => record.servers.is_none(),
        (Topology::Unknown { .. }, None) => manager::declared_cluster_mode(snapshot).map_or(
            set.is_stateful_set() && !set.pod_layout.galera_indicators.is_empty(),
            |mode| mode == ClusterMode::Galera,
        ),
        (topology, _) => topology == Topology::Galera,
    }
}
