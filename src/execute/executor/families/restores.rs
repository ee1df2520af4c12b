//! Actions of a restore.

use api::writes::ChangeFailure;
use model::cluster::snapshot::Snapshot;
use plan::engine::decision::action::Action;
use plan::engine::decision::action_results::ActionResults;

use crate::executor::StepExecutor;

impl StepExecutor<'_> {
    pub(super) async fn restore_data(
        &self,
        action: &Action,
        snapshot: &Snapshot,
    ) -> Result<ActionResults, ChangeFailure> {
        match action {
            Action::DumpDatabases {
                ordinal,
                databases,
                file,
            } => {
                let pre_restore_dump =
                    Some(Box::pin(self.save_databases(snapshot, *ordinal, databases, file)).await?);
                return Ok(ActionResults {
                    pre_restore_dump,
                    ..ActionResults::default()
                });
            }
            Action::LoadDump {
                ordinal,
                file,
                dump_file_info,
                databases,
                databases_to_drop,
            } => {
                let loading = self.load_dump_in_place(
                    snapshot,
                    *ordinal,
                    (file, dump_file_info.as_ref()),
                    databases,
                    databases_to_drop,
                );
                return Box::pin(loading)
                    .await
                    .map(ActionResults::from_restore_step);
            }
            Action::StagedRestoreStep { ordinal, step } => {
                let running = self.run_restore_step(snapshot, *ordinal, *step);
                return Box::pin(running)
                    .await
                    .map(ActionResults::from_restore_step);
            }
            Action::PhysicalRestoreStep { volumes, action } => {
                Box::pin(self.run_physical_restore_action(snapshot, volumes, action)).await?;
            }
            _ => return Err(super::of_other_family(action)),
        }
        Ok(ActionResults::default())
    }
}
