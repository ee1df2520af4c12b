//! Keeps the option file of a primary's own StatefulSet in line with the role of its server.

use api::writes::{ChangeFailure, ResourceKind, patch_if_unchanged, read_object};
use model::cluster::replica_option::{PrimaryOptionFile, text_for_role};
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;

use crate::executor::StepExecutor;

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

    async fn write_role(
        &self,
        snapshot: &Snapshot,
        file: &PrimaryOptionFile,
        is_replica: bool,
    ) -> Result<(), ChangeFailure> {
        let (kind, namespace) = (ResourceKind::ConfigMaps, &snapshot.target.namespace);
        let before = read_object(self.api, kind, namespace, &file.config_map).await?;
        let text = (before["data"][&file.key].as_str()).ok_or(ChangeFailure::Conflict)?;
        let mut after = before.clone();
        after["data"][&file.key] = text_for_role(text, is_replica).into();
        patch_if_unchanged(self.api, kind, &before, &after).await
    }
}
