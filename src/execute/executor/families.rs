//! Leads each action to its code. A file has one family of actions.

mod inspection;
mod pods;
mod restores;
mod roles;
mod servers;
mod volumes;
mod workload;

use api::writes::ChangeFailure;
use model::cluster::snapshot::Snapshot;
use plan::engine::decision::action::Action;
use plan::engine::decision::action_results::ActionResults;

use super::StepExecutor;

impl StepExecutor<'_> {
    /// Carries out `action` for the cluster in `snapshot`. If the executor's `api` is that of a dry
    /// run, the action is only checked, as far as that is possible.
    pub async fn execute(
        &self,
        action: &Action,
        snapshot: &Snapshot,
    ) -> Result<ActionResults, ChangeFailure> {
        if self.api.is_dry_run() && !action.properties().supports_dry_run {
            return Ok(ActionResults::default());
        }
        Box::pin(self.mark_replicas_stopped_by(action, snapshot)).await;
        match action {
            Action::SetOrdinalRange { .. }
            | Action::RestoreCurrentRevision { .. }
            | Action::SetPvcRetentionWhenScaled { .. }
            | Action::SetPeerPvcRetention { .. }
            | Action::SetImageAndPartition { .. }
            | Action::RecreatePod
            | Action::SetDeploymentStrategy { .. }
            | Action::EditObject { .. }
            | Action::PreferDonors { .. }
            | Action::SetOperatorSettings { .. }
            | Action::SetOperatorReplicaCount { .. }
            | Action::RecordOperatorPrimary { .. }
            | Action::RequestOperatorSwitchover { .. }
            | Action::SetOperatorStorageSize { .. } => {
                Box::pin(self.change_workload(action, snapshot)).await
            }
            Action::DeletePods { .. }
            | Action::EvictPod { .. }
            | Action::FencePod { .. }
            | Action::StopServerAndHoldPod { .. }
            | Action::ReleaseHeldPod { .. }
            | Action::CreateMemberPod { .. }
            | Action::AddPodLabels { .. }
            | Action::CreateBootstrapPod { .. }
            | Action::ChangeBootstrapHostName { .. }
            | Action::DeleteBootstrapPod { .. }
            | Action::DiscardElection { .. } => Box::pin(self.change_pods(action, snapshot)).await,
            Action::ReadStateFiles { .. }
            | Action::ReadDataDirectories { .. }
            | Action::ReadOtherStatefulSetVolumes { .. }
            | Action::ReadLeftoverVolumes { .. }
            | Action::RecoverPositions { .. }
            | Action::TestPodStartup { .. }
            | Action::TestImage { .. } => Box::pin(self.inspect_in_helpers(action, snapshot)).await,
            Action::WriteGrastate { .. }
            | Action::RemoveBootstrapFile { .. }
            | Action::WriteGvwstate { .. }
            | Action::InvalidateGaleraPosition { .. }
            | Action::ClearSafeToBootstrap { .. }
            | Action::DeletePvc { .. }
            | Action::ExpandPvc { .. }
            | Action::CreatePvcs { .. }
            | Action::SeedVolume { .. }
            | Action::CopyFromDonor { .. }
            | Action::ReplaceDataWithCopy { .. }
            | Action::DiscardDonorCopy { .. }
            | Action::EraseData { .. }
            | Action::Maintain { .. } => Box::pin(self.change_volumes(action, snapshot)).await,
            Action::RepairTable { .. }
            | Action::SetVariables { .. }
            | Action::CheckVariables { .. }
            | Action::SetSemiSyncTimeout { .. }
            | Action::SetQuorumWeight { .. }
            | Action::SetDesync { .. }
            | Action::DrainConnections { .. }
            | Action::ResetBinaryLog { .. }
            | Action::DiscardSetupStatements { .. }
            | Action::ProvideReplicationAccount { .. }
            | Action::UpgradeSystemTables { .. }
            | Action::ChangePasswords { .. } => {
                Box::pin(self.change_servers(action, snapshot)).await
            }
            Action::LogEmptyTransaction { .. }
            | Action::SetReplicaPosition { .. }
            | Action::MakeWritable { .. }
            | Action::MakeReadOnly { .. }
            | Action::ReleaseWriteLock { .. }
            | Action::SetReadOnly { .. }
            | Action::BeginPrimaryMove { .. }
            | Action::RepointReplicas { .. }
            | Action::FinishPrimaryMove { .. }
            | Action::PromoteReplica { .. }
            | Action::ApplyRelayLog { .. }
            | Action::RepointServices { .. }
            | Action::RouteClients { .. } => Box::pin(self.change_roles(action, snapshot)).await,
            Action::DumpDatabases { .. }
            | Action::LoadDump { .. }
            | Action::StagedRestoreStep { .. }
            | Action::PhysicalRestoreStep { .. } => {
                Box::pin(self.restore_data(action, snapshot)).await
            }
            // Only the journal changes.
            Action::PauseForDataCheck { .. }
            | Action::RecordStop { .. }
            | Action::RemoveStopRecord
            | Action::RecordBootstrapNode { .. } => Ok(ActionResults::default()),
        }
    }
}

fn of_other_family(action: &Action) -> ChangeFailure {
    ChangeFailure::NotRun(format!(
        "{action:?} is listed in the wrong family of actions"
    ))
}
