//! Actions that change PVCs, or the files of a member.

use api::PodRef;
use api::writes::{ChangeFailure, ResourceKind, delete_object};
use diagnose::manifests::helper::ReseedTask;
use model::cluster::snapshot::Snapshot;
use plan::engine::decision::action::Action;
use plan::engine::decision::action_results::ActionResults;

use crate::executor::safe_to_bootstrap::clear_safe_to_bootstrap;

use crate::executor::StepExecutor;

impl StepExecutor<'_> {
    pub(super) async fn change_volumes(
        &self,
        action: &Action,
        snapshot: &Snapshot,
    ) -> Result<ActionResults, ChangeFailure> {
        let set = snapshot.target_workload();
        match action {
            Action::WriteGrastate {
                ordinal,
                datadir,
                change,
            } => {
                self.write_grastate(set, *ordinal, datadir, change).await?;
            }
            Action::RemoveBootstrapFile { ordinal, path } => {
                self.remove_file(snapshot, *ordinal, path).await?;
            }
            Action::WriteGvwstate {
                bootstrap_node,
                datadir,
            } => {
                self.write_gvwstate(set, *bootstrap_node, datadir).await?;
            }
            Action::InvalidateGaleraPosition {
                ordinal, datadir, ..
            } => {
                self.reset_grastate(snapshot, *ordinal, datadir).await?;
            }
            Action::ClearSafeToBootstrap { ordinal, datadir } => {
                clear_safe_to_bootstrap(self.api, &PodRef::for_member(snapshot, *ordinal), datadir)
                    .await?;
            }
            Action::DeletePvc { name, uid } => {
                match delete_object(self.api, ResourceKind::Claims, &set.namespace, name, uid).await
                {
                    Ok(()) | Err(ChangeFailure::NotFound) => {}
                    Err(denied) => return Err(denied),
                }
            }
            Action::ExpandPvc {
                name,
                uid,
                from,
                to,
            } => {
                self.expand_claim(&set.namespace, (name, uid), (from, to))
                    .await?;
            }
            Action::CreatePvcs {
                ordinal,
                size_source_ordinal,
                operation_id,
            } => {
                let created_pvc_uids_by_name = self
                    .create_claims(snapshot, *ordinal, *size_source_ordinal, operation_id)
                    .await?;
                return Ok(ActionResults {
                    created_pvc_uids_by_name,
                    ..ActionResults::default()
                });
            }
            Action::SeedVolume {
                ordinal,
                donor,
                datadir,
            } => {
                Box::pin(self.seed_volume(snapshot, *ordinal, *donor, datadir)).await?;
            }
            Action::CopyFromDonor {
                ordinal,
                donor,
                datadir,
                copy_id,
            } => {
                Box::pin(self.copy_data_to_staging(snapshot, *ordinal, *donor, (datadir, copy_id)))
                    .await?;
            }
            Action::ReplaceDataWithCopy {
                ordinal,
                datadir,
                copy_id,
            } => {
                let task = ReseedTask::Install {
                    operation_id: copy_id,
                    checked_at: snapshot.taken_at,
                };
                Box::pin(self.change_data(snapshot, *ordinal, datadir, task)).await?;
            }
            Action::DiscardDonorCopy { ordinal, datadir } => {
                let task = ReseedTask::Discard;
                Box::pin(self.change_data(snapshot, *ordinal, datadir, task)).await?;
            }
            Action::EraseData { ordinal, datadir } => {
                let task = ReseedTask::Erase {
                    checked_at: snapshot.taken_at,
                };
                Box::pin(self.change_data(snapshot, *ordinal, datadir, task)).await?;
            }
            Action::Maintain {
                ordinal,
                node,
                work,
            } => {
                return Box::pin(self.maintain(snapshot, (*ordinal, node.as_deref()), work)).await;
            }
            _ => return Err(super::of_other_family(action)),
        }
        Ok(ActionResults::default())
    }
}
