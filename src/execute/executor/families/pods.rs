//! Actions that create, stop or label pods.

use api::writes::ChangeFailure;
use model::cluster::snapshot::Snapshot;
use plan::engine::decision::action::Action;
use plan::engine::decision::action_results::ActionResults;

use crate::executor::bootstrap::BootstrapPodRequest;

use crate::executor::StepExecutor;

impl StepExecutor<'_> {
    pub(super) async fn change_pods(
        &self,
        action: &Action,
        snapshot: &Snapshot,
    ) -> Result<ActionResults, ChangeFailure> {
        match action {
            Action::DeletePods { ordinals } => {
                self.delete_pods(snapshot, ordinals).await?;
            }
            Action::EvictPod { ordinal } => self.evict_member(snapshot, *ordinal).await?,
            Action::FencePod { ordinal, hold } => {
                Box::pin(self.fence_pod(snapshot, *ordinal, *hold)).await?;
            }
            Action::StopServerAndHoldPod { ordinal } => {
                Box::pin(self.stop_and_hold_pod(snapshot, *ordinal)).await?;
            }
            Action::ReleaseHeldPod { ordinal } => {
                Box::pin(self.mark_failed_primary(snapshot, *ordinal)).await;
                self.release_held_pod(snapshot, *ordinal).await?;
            }
            Action::CreateMemberPod { ordinal } => {
                Box::pin(self.create_member_pod(snapshot, *ordinal)).await?;
            }
            Action::AddPodLabels { ordinal, labels } => {
                self.add_labels(snapshot, *ordinal, labels).await?;
            }
            Action::CreateBootstrapPod {
                ordinal,
                blocks_service_traffic,
                host_name_ordinal,
            } => {
                let request = BootstrapPodRequest {
                    ordinal: *ordinal,
                    host_name_ordinal: host_name_ordinal.unwrap_or(*ordinal),
                    should_keep_clients_away: *blocks_service_traffic,
                };
                self.create_bootstrap_pod(snapshot, request).await?;
            }
            Action::ChangeBootstrapHostName { ordinal, .. } => {
                match self.stop_bootstrap_node(snapshot, *ordinal).await {
                    Ok(()) | Err(ChangeFailure::NotFound) => {}
                    Err(denied) => return Err(denied),
                }
            }
            Action::DeleteBootstrapPod { ordinal } => {
                self.stop_bootstrap_node(snapshot, *ordinal).await?;
            }
            Action::DiscardElection {
                bootstrap_pod_to_delete,
            } => {
                if let Some(ordinal) = bootstrap_pod_to_delete {
                    self.stop_bootstrap_node(snapshot, *ordinal).await?;
                }
            }
            _ => return Err(super::of_other_family(action)),
        }
        Ok(ActionResults::default())
    }
}
