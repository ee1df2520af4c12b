//! Actions that change the spec of a workload, or of the `MariaDB` object.

use api::writes::ChangeFailure;
use model::cluster::snapshot::Snapshot;
use plan::engine::decision::action::Action;
use plan::engine::decision::action_results::ActionResults;
use plan::lifecycle::task::Task;

use crate::executor::{StepExecutor, donors, object_edit, spec};

impl StepExecutor<'_> {
    pub(super) async fn change_workload(
        &self,
        action: &Action,
        snapshot: &Snapshot,
    ) -> Result<ActionResults, ChangeFailure> {
        let set = snapshot.target_workload();
        match action {
            Action::SetOrdinalRange { from, to } => {
                let stops_all_pods = from.replicas > 0 && to.replicas == 0;
                if stops_all_pods
                    && !self.api.is_dry_run()
                    && matches!(self.operation_details, Some(Task::Recover(_)))
                {
                    self.delete_pods_without_open_databases(snapshot).await;
                }
                self.set_ordinal_range(snapshot, *to).await?;
            }
            Action::RestoreCurrentRevision { revision } => {
                self.restore_current_revision(set, revision).await?;
            }
            Action::SetPvcRetentionWhenScaled { deletes_pvcs } => {
                self.set_scale_down_pvc_policy(set, *deletes_pvcs).await?;
            }
            Action::SetPeerPvcRetention {
                stateful_set,
                deletes_pvcs,
            } => {
                let peer = snapshot.workloads().find(|it| it.name == *stateful_set);
                self.set_scale_down_pvc_policy(peer.ok_or(ChangeFailure::NotFound)?, *deletes_pvcs)
                    .await?;
            }
            Action::SetImageAndPartition { from, to, .. } => {
                self.set_rollout(snapshot, from, to).await?;
            }
            Action::RecreatePod => {
                let change = |spec: &mut _| spec::request_recreation(spec, snapshot.taken_at);
                self.edit_workload(set, change).await?;
            }
            Action::SetDeploymentStrategy { strategy } => {
                let change = |spec: &mut _| spec::set_field(spec, "strategy", strategy.clone());
                self.edit_workload(set, change).await?;
            }
            Action::EditObject { ordinal, edit, .. } => {
                let set = snapshot.workload_of(*ordinal);
                Box::pin(object_edit::edit_object(self.api, snapshot, set, edit)).await?;
            }
            Action::PreferDonors { donors } => {
                Box::pin(donors::prefer_donors(self.api, snapshot, donors)).await;
            }
            Action::SetOperatorSettings { to, .. } => {
                self.set_operator_controls(snapshot, to).await?;
            }
            Action::SetOperatorReplicaCount { to, .. } => {
                self.set_operator_replicas(snapshot, *to).await?;
            }
            Action::RequestOperatorSwitchover { to } => {
                Box::pin(self.request_operator_primary(snapshot, *to)).await?;
            }
            Action::RecordOperatorPrimary { ordinal } => {
                Box::pin(self.record_operator_primary(snapshot, *ordinal)).await?;
            }
            Action::SetOperatorStorageSize { size } => {
                Box::pin(self.set_operator_storage_size(snapshot, size)).await?;
            }
            _ => return Err(super::of_other_family(action)),
        }
        Ok(ActionResults::default())
    }
}
