//! Actions that change a running server, but not its role.

use std::time::Duration;

use api::PodRef;
use api::writes::ChangeFailure;
use model::backup::catalog::QualifiedName;
use model::cluster::snapshot::Snapshot;
use plan::engine::decision::action::Action;
use plan::engine::decision::action_results::ActionResults;

use crate::executor::drain::drain_connections;
use crate::executor::server::{
    reset_binary_log, run_mariadb_upgrade, set_galera_weight, set_semi_sync_timeout,
};
use crate::executor::start_hook::discard_setup_statements;

use crate::executor::{StepExecutor, server, variables};

impl StepExecutor<'_> {
    pub(super) async fn change_servers(
        &self,
        action: &Action,
        snapshot: &Snapshot,
    ) -> Result<ActionResults, ChangeFailure> {
        match action {
            Action::RepairTable {
                ordinal,
                database,
                table,
            } => {
                let table = QualifiedName::new(database, table);
                return Box::pin(self.repair_table(snapshot, *ordinal, &table)).await;
            }
            Action::SetVariables { ordinal, values } => {
                return Box::pin(variables::set_variables(
                    self.api, snapshot, *ordinal, values,
                ))
                .await;
            }
            Action::CheckVariables { values } => {
                return Box::pin(variables::check_variables(self.api, snapshot, values)).await;
            }
            Action::SetSemiSyncTimeout {
                ordinal,
                milliseconds,
            } => {
                Box::pin(set_semi_sync_timeout(
                    self.api,
                    &PodRef::for_member(snapshot, *ordinal),
                    *milliseconds,
                ))
                .await?;
            }
            Action::SetQuorumWeight { ordinal, weight } => {
                Box::pin(set_galera_weight(
                    self.api,
                    &PodRef::for_member(snapshot, *ordinal),
                    *weight,
                ))
                .await?;
            }
            Action::SetDesync {
                ordinal,
                is_desynced,
            } => {
                let pod = PodRef::for_member(snapshot, *ordinal);
                let sql = [format!(
                    "SET GLOBAL wsrep_desync = {}",
                    u8::from(*is_desynced)
                )];
                Box::pin(server::execute_idempotent(self.api, &pod, &sql)).await?;
            }
            Action::DrainConnections {
                ordinal,
                timeout_seconds,
            } => {
                Box::pin(drain_connections(
                    self.api,
                    &PodRef::for_member(snapshot, *ordinal),
                    Duration::from_secs(*timeout_seconds),
                ))
                .await?;
            }
            Action::ResetBinaryLog { ordinal } => {
                Box::pin(reset_binary_log(
                    self.api,
                    &PodRef::for_member(snapshot, *ordinal),
                ))
                .await?;
            }
            Action::DiscardSetupStatements { ordinal } => {
                let pod = PodRef::for_member(snapshot, *ordinal);
                Box::pin(discard_setup_statements(self.api, &pod)).await?;
            }
            Action::ProvideReplicationAccount { primary } => {
                Box::pin(self.provide_replication_account(snapshot, *primary)).await?;
            }
            Action::UpgradeSystemTables { ordinal } => {
                let datadir = crate::require_datadir(snapshot, *ordinal)?;
                run_mariadb_upgrade(self.api, &PodRef::for_member(snapshot, *ordinal), datadir)
                    .await?;
            }
            Action::ChangePasswords { accounts, work } => {
                return Box::pin(self.change_passwords(snapshot, accounts, work)).await;
            }
            _ => return Err(super::of_other_family(action)),
        }
        Ok(ActionResults::default())
    }
}
