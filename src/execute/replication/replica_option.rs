//! Keeps the option file of a primary's own StatefulSet in line with the role of its server.

use std::time::Duration;

use serde_json::json;
use tokio::time::sleep;

use api::writes::{
    ChangeFailure, ResourceKind, apply_merge_patch, patch_if_unchanged, read_all_objects,
    read_object,
};
use diagnose::manifests::config::has_reloader;
use diagnose::manifests::helper::rehearsal::mounted_config_maps;
use model::cluster::replica_option::{PrimaryOptionFile, text_for_role};
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;

use crate::executor::StepExecutor;

const ROLE_ANNOTATION: &str = "kubectl-mariadb/starts-as";
/// A node learns of a changed ConfigMap by a watch.
const NODE_CACHE_DELAY: Duration = Duration::from_millis(300);

impl StepExecutor<'_> {
    /// A failure must not hold up a failover. The result and `status` read the file back.
    pub(crate) async fn align_option_file(&self, snapshot: &Snapshot, primary: Ordinal) {
        let Some(file) = &snapshot.objects.primary_option_file else {
            return;
        };
        let is_replica = file.member != primary;
        let is_needed = if is_replica {
            !file.has_replica_lines && file.concerns_only_its_member(snapshot)
        } else {
            file.has_replica_lines
        };
        if is_needed && let Err(why) = self.write_role(snapshot, file, is_replica).await {
            self.api.log_notice(&format!(
                "read_only for the next start of {} cannot be changed in configmap/{}: {why}",
                snapshot.pod_name(file.member),
                file.config_map
            ));
        }
    }

    /// The option must reach no other server, and its removal must not restart the primary.
    async fn ensure_edit_stays_local(
        &self,
        snapshot: &Snapshot,
        file: &PrimaryOptionFile,
    ) -> Result<(), ChangeFailure> {
        let namespace = &snapshot.target.namespace;
        for pod in read_all_objects(self.api, ResourceKind::Pods, namespace).await? {
            let name = pod["metadata"]["name"].as_str().unwrap_or_default();
            let is_of_job = pod["metadata"]["ownerReferences"][0]["kind"] == "Job";
            if mounted_config_maps(&pod).contains(file.config_map.as_str())
                && snapshot.ordinal_of_pod(name).is_none()
                && !is_of_job
            {
                return Err(ChangeFailure::Rejected(format!("{name} mounts it, too")));
            }
        }
        for set in snapshot.workloads() {
            let workload = read_object(self.api, set.kind.into(), namespace, &set.object_name);
            if has_reloader(&workload.await?) {
                let why = format!("Reloader would restart the pods of {}", set.name);
                return Err(ChangeFailure::Rejected(why));
            }
        }
        Ok(())
    }

    async fn write_role(
        &self,
        snapshot: &Snapshot,
        file: &PrimaryOptionFile,
        is_replica: bool,
    ) -> Result<(), ChangeFailure> {
        let (kind, namespace) = (ResourceKind::ConfigMaps, &snapshot.target.namespace);
        if is_replica {
            self.ensure_edit_stays_local(snapshot, file).await?;
        }
        let before = read_object(self.api, kind, namespace, &file.config_map).await?;
        let text = (before["data"][&file.key].as_str()).ok_or(ChangeFailure::Conflict)?;
        let mut after = before.clone();
        after["data"][&file.key] = text_for_role(text, is_replica).into();
        patch_if_unchanged(self.api, kind, &before, &after).await?;

        // A change of the pod makes its node fetch the file now. Otherwise a container that restarts
        // within a minute gets the old one.
        sleep(NODE_CACHE_DELAY).await;
        let role = if is_replica { "replica" } else { "primary" };
        let patch = json!({"metadata": {"annotations": {ROLE_ANNOTATION: role}}});
        let pod = snapshot.pod_name(file.member);
        (apply_merge_patch(self.api, ResourceKind::Pods, namespace, &pod, &patch).await).ok();
        Ok(())
    }
}
