//! Actions that learn something in helper pods.

use api::writes::ChangeFailure;
use model::cluster::snapshot::Snapshot;
use plan::engine::decision::action::Action;
use plan::engine::decision::action_results::ActionResults;

use crate::executor::StepExecutor;

impl StepExecutor<'_> {
    pub(super) async fn inspect_in_helpers(
        &self,
        action: &Action,
        snapshot: &Snapshot,
    ) -> Result<ActionResults, ChangeFailure> {
        let set = snapshot.target_workload();
        match action {
            Action::ReadStateFiles { ordinals } => {
                let grastates_of_stopped_members =
                    self.read_shutdown_states(snapshot, ordinals).await?;
                Ok(ActionResults {
                    grastates_of_stopped_members,
                    ..ActionResults::default()
                })
            }
            Action::ReadDataDirectories { ordinals } => {
                let state_files = self.read_state_files(snapshot, ordinals).await?;
                Ok(ActionResults {
                    data_directories: state_files.states_by_member,
                    unreadable_datadir_pods_and_reasons: state_files.unread_pods_and_reasons,
                    ..ActionResults::default()
                })
            }
            Action::ReadOtherStatefulSetVolumes { stateful_sets } => Ok(ActionResults {
                other_stateful_set_volumes: Box::pin(
                    self.read_volumes_of_other_stateful_sets(snapshot, stateful_sets),
                )
                .await,
                ..ActionResults::default()
            }),
            Action::ReadLeftoverVolumes { ordinals } => {
                Box::pin(self.read_volumes(snapshot, ordinals)).await
            }
            Action::RecoverPositions { datadirs } => {
                let recovered_positions = self.recover_positions(snapshot, datadirs).await?;
                Ok(ActionResults {
                    recovered_positions,
                    ..ActionResults::default()
                })
            }
            Action::TestPodStartup {
                ordinal,
                datadir,
                ordinals_to_read,
            } => {
                let startup_test_result = Box::pin(self.test_bootstrap_option(
                    snapshot,
                    *ordinal,
                    datadir,
                    ordinals_to_read,
                ))
                .await?;
                Ok(ActionResults {
                    startup_test_result,
                    ..ActionResults::default()
                })
            }
            Action::TestImage {
                image,
                galera_library_path,
            } => {
                self.probe_image_version(set, image, galera_library_path.as_deref())
                    .await
            }
            _ => Err(super::of_other_family(action)),
        }
    }
}
