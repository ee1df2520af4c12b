//! Snapshots of Deployments.

use super::{snapshot_from_servers, writable_server};
use crate::cluster::snapshot::Snapshot;
use crate::fact::Fact;
use crate::kubernetes::WorkloadKind;

/// A Deployment with the default strategy, whose pods all mount one PVC.
pub fn deployment_with_pods(count: u32) -> Snapshot {
    let mut snapshot = snapshot_from_servers((0..count).map(writable_server));
    let claim = "data-db-0".to_owned();
    for (ordinal, member) in &mut snapshot.members {
        let pod = member.pod.as_mut().unwrap();
        pod.name = format!("db-7d9c8b6f4-xkq2{ordinal}");
        pod.claim_names = vec![claim.clone()];
    }
    snapshot.objects.services = Fact::Known(Vec::new());
    snapshot.objects.endpoint_slices = Fact::Known(Vec::new());

    let workload = snapshot.target_workload_mut();
    workload.kind = WorkloadKind::Deployment;
    workload.overlapping_strategy = Some(serde_json::json!({"type": "RollingUpdate"}));
    workload.service_name.clear();
    workload.claim_template_names.clear();
    workload.pod_layout.mounts[0].shared_pvc_name = Some(claim.clone());
    workload.pod_layout.shared_pvcs_by_volume = [("data".to_owned(), claim)].into();
    snapshot
}
