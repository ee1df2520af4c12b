//! Carries out one step. Every write tests that the object is still the one in the snapshot (safety
//! E4).

mod bootstrap;
pub mod dirty_pages;
mod donors;
pub(crate) mod drain;
pub(crate) mod events;
pub(crate) mod handover;
pub(crate) mod object_edit;
mod operator;
mod pods;
mod revisions;
mod safe_to_bootstrap;
pub mod server;
pub(crate) mod spec;
mod spec_edits;
mod start_hook;
mod state_files;
mod trials;
mod variables;

use std::cell::Cell;
use std::time::Duration;

use serde_json::Value;

use api::process::Clock;
use api::writes::{ChangeFailure, ResourceKind, delete_object};
use api::{Api, PodRef};
use diagnose::helper::{Helper, HelperBuilder, ReseedTask};
use model::backup::catalog::QualifiedName;
use model::cluster::snapshot::Snapshot;
use model::kubernetes::{Pod, Workload};
use model::names::Ordinal;
use plan::decision::action::Action;
use plan::decision::action_results::ActionResults;
use plan::decision::memo::OriginalSpecDetails;
use plan::lifecycle::task::Task;

use crate::executor::handover::SavedTables;

use crate::helper::HelperRunner;
use bootstrap::BootstrapPodRequest;
use drain::drain_connections;
use safe_to_bootstrap::clear_safe_to_bootstrap;
use server::{
    demote_server, make_writable, reset_binary_log, run_mariadb_upgrade, set_galera_weight,
    set_semi_sync_timeout,
};
use start_hook::discard_setup_statements;

/// Carries out the actions of a plan against the cluster.
pub struct StepExecutor<'a> {
    pub api: &'a Api,
    pub clock: Clock,
    /// The pause between two polls of a helper pod's status.
    pub poll_interval: Duration,
    /// The StatefulSet as the API server returned it: pods are created from its template.
    pub workload_json: &'a Value,
    /// How the StatefulSet's spec was written when the operation began, such as which optional
    /// fields it omitted.
    pub original_spec: OriginalSpecDetails,
    /// Whether the operation's next step may begin while a finished helper pod is still being
    /// removed.
    pub can_skip_helper_removal_wait: bool,
    /// The details of the running operation; `None` if the operation has not begun yet.
    pub operation_details: Option<Task>,
    pub saved_tables: &'a Cell<SavedTables>,
}

impl StepExecutor<'_> {
    /// Carries out `action` for the cluster in `snapshot`. Actions that only change the journal do
    /// nothing here.
    pub async fn execute(
        &self,
        action: &Action,
        snapshot: &Snapshot,
        dry_run: bool,
    ) -> Result<ActionResults, ChangeFailure> {
        let set = snapshot.target_workload();

        match action {
            Action::SetOrdinalRange { from, to } => {
                let stops_all_pods = from.replicas > 0 && to.replicas == 0;
                if stops_all_pods
                    && !dry_run
                    && matches!(self.operation_details, Some(Task::Recover(_)))
                {
                    self.delete_pods_without_open_databases(snapshot).await;
                }
                self.set_ordinal_range(snapshot, *to, dry_run).await?;
            }
            Action::RestoreCurrentRevision { revision } => {
                self.restore_current_revision(set, revision, dry_run)
                    .await?;
            }
            Action::SetPvcRetentionWhenScaled { deletes_pvcs } => {
                self.set_scale_down_pvc_policy(set, *deletes_pvcs, dry_run)
                    .await?;
            }
            Action::SetPeerPvcRetention {
                stateful_set,
                deletes_pvcs,
            } => {
                let peer = snapshot.workloads().find(|it| it.name == *stateful_set);
                self.set_scale_down_pvc_policy(
                    peer.ok_or(ChangeFailure::NotFound)?,
                    *deletes_pvcs,
                    dry_run,
                )
                .await?;
            }
            Action::ReadStateFiles { ordinals } => {
                let grastates_of_stopped_members = self
                    .read_shutdown_states(snapshot, ordinals, dry_run)
                    .await?;
                return Ok(ActionResults {
                    grastates_of_stopped_members,
                    ..ActionResults::default()
                });
            }
            Action::ReadDataDirectories { ordinals } => {
                let state_files = self.read_state_files(snapshot, ordinals, dry_run).await?;
                return Ok(ActionResults {
                    data_directories: state_files.states_by_member,
                    unreadable_datadir_pods_and_reasons: state_files.unread_pods_and_reasons,
                    ..ActionResults::default()
                });
            }
            Action::ReadOtherStatefulSetVolumes { stateful_sets } => {
                return Ok(ActionResults {
                    other_stateful_set_volumes: Box::pin(
                        self.read_volumes_of_other_stateful_sets(snapshot, stateful_sets),
                    )
                    .await,
                    ..ActionResults::default()
                });
            }
            Action::RecoverPositions { datadirs } => {
                let recovered_positions =
                    self.recover_positions(snapshot, datadirs, dry_run).await?;
                return Ok(ActionResults {
                    recovered_positions,
                    ..ActionResults::default()
                });
            }
            Action::DeletePods { ordinals } => {
                self.delete_pods(snapshot, ordinals, dry_run).await?;
            }
            Action::WriteGrastate {
                ordinal,
                datadir,
                change,
            } => {
                self.write_grastate(set, *ordinal, datadir, change, dry_run)
                    .await?;
            }
            Action::RemoveBootstrapFile { ordinal, path } => {
                self.remove_file(snapshot, *ordinal, path, dry_run).await?;
            }
            Action::WriteGvwstate {
                bootstrap_node,
                datadir,
            } => {
                self.write_gvwstate(set, *bootstrap_node, datadir, dry_run)
                    .await?;
            }
            Action::InvalidateGaleraPosition {
                ordinal, datadir, ..
            } => {
                self.reset_grastate(snapshot, *ordinal, datadir, dry_run)
                    .await?;
            }
            Action::DeletePvc { name, uid } => {
                match delete_object(
                    self.api,
                    ResourceKind::Claims,
                    &set.namespace,
                    name,
                    uid,
                    dry_run,
                )
                .await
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
                self.expand_claim(&set.namespace, (name, uid), (from, to), dry_run)
                    .await?;
            }
            Action::ReadLeftoverVolumes { ordinals } => {
                return Box::pin(self.read_volumes(snapshot, ordinals, dry_run)).await;
            }
            Action::CreatePvcs {
                ordinal,
                size_source_ordinal,
                operation_id,
            } => {
                let created_pvc_uids_by_name = self
                    .create_claims(
                        snapshot,
                        *ordinal,
                        *size_source_ordinal,
                        operation_id,
                        dry_run,
                    )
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
                Box::pin(self.seed_volume(snapshot, *ordinal, *donor, datadir, dry_run)).await?;
            }
            Action::CopyFromDonor {
                ordinal,
                donor,
                datadir,
                copy_id,
            } => {
                Box::pin(self.copy_data_to_staging(
                    snapshot,
                    *ordinal,
                    *donor,
                    (datadir, copy_id),
                    dry_run,
                ))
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
                Box::pin(self.change_data(snapshot, *ordinal, datadir, task, dry_run)).await?;
            }
            Action::DiscardDonorCopy { ordinal, datadir } => {
                let task = ReseedTask::Discard;
                Box::pin(self.change_data(snapshot, *ordinal, datadir, task, dry_run)).await?;
            }
            Action::EraseData { ordinal, datadir } => {
                let task = ReseedTask::Erase {
                    checked_at: snapshot.taken_at,
                };
                Box::pin(self.change_data(snapshot, *ordinal, datadir, task, dry_run)).await?;
            }
            Action::PhysicalRestoreStep { volumes, action } => {
                Box::pin(self.run_physical_restore_action(snapshot, volumes, action, dry_run))
                    .await?;
            }
            Action::ChangePasswords { accounts, work } => {
                return Box::pin(self.change_passwords(snapshot, accounts, work, dry_run)).await;
            }
            Action::Maintain {
                ordinal,
                node,
                work,
            } => {
                return Box::pin(self.maintain(
                    snapshot,
                    (*ordinal, node.as_deref()),
                    work,
                    dry_run,
                ))
                .await;
            }
            Action::RepairTable {
                ordinal,
                database,
                table,
            } if !dry_run => {
                let table = QualifiedName::new(database, table);
                return Box::pin(self.repair_table(snapshot, *ordinal, &table)).await;
            }
            Action::SetVariables { ordinal, values } if !dry_run => {
                return Box::pin(variables::set_variables(
                    self.api, snapshot, *ordinal, values,
                ))
                .await;
            }
            Action::CheckVariables { values } if !dry_run => {
                return Box::pin(variables::check_variables(self.api, snapshot, values)).await;
            }
            Action::EditObject { ordinal, edit, .. } => {
                let set = snapshot.workload_of(*ordinal);
                Box::pin(object_edit::edit_object(
                    self.api, snapshot, set, edit, dry_run,
                ))
                .await?;
            }
            Action::StopServerAndHoldPod { ordinal } => {
                Box::pin(self.stop_and_hold_pod(snapshot, *ordinal, dry_run)).await?;
            }
            Action::CreateMemberPod { ordinal } => {
                Box::pin(self.create_member_pod(snapshot, *ordinal, dry_run)).await?;
            }
            Action::ReleaseHeldPod { ordinal } => {
                self.release_held_pod(snapshot, *ordinal, dry_run).await?;
            }
            Action::SetOperatorSettings { to, .. } => {
                self.set_operator_controls(snapshot, to, dry_run).await?;
            }
            Action::ClearSafeToBootstrap { ordinal, datadir } if !dry_run => {
                clear_safe_to_bootstrap(self.api, &PodRef::for_member(snapshot, *ordinal), datadir)
                    .await?;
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
                    dry_run,
                ))
                .await?;
                return Ok(ActionResults {
                    startup_test_result,
                    ..ActionResults::default()
                });
            }
            Action::TestImage {
                image,
                galera_library_path,
            } => {
                let image_test_result = self
                    .probe_image_version(set, image, galera_library_path.as_deref(), dry_run)
                    .await?;
                return Ok(ActionResults {
                    image_test_result,
                    ..ActionResults::default()
                });
            }
            Action::SetImageAndPartition { from, to, .. } => {
                self.set_rollout(snapshot, from, to, dry_run).await?;
            }
            Action::RequestOperatorSwitchover { to } => {
                Box::pin(self.move_primary_by_operator(snapshot, *to, dry_run)).await?;
            }
            Action::SetSemiSyncTimeout {
                ordinal,
                milliseconds,
            } if !dry_run => {
                Box::pin(set_semi_sync_timeout(
                    self.api,
                    &PodRef::for_member(snapshot, *ordinal),
                    *milliseconds,
                ))
                .await?;
            }
            Action::SetQuorumWeight { ordinal, weight } if !dry_run => {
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
            } if !dry_run => {
                let pod = PodRef::for_member(snapshot, *ordinal);
                let sql = [format!(
                    "SET GLOBAL wsrep_desync = {}",
                    u8::from(*is_desynced)
                )];
                Box::pin(server::execute_idempotent(self.api, &pod, &sql)).await?;
            }
            Action::PreferDonors { donors } if !dry_run => {
                Box::pin(donors::prefer_donors(self.api, snapshot, donors)).await;
            }
            Action::DrainConnections {
                ordinal,
                timeout_seconds,
            } if !dry_run => {
                Box::pin(drain_connections(
                    self.api,
                    &PodRef::for_member(snapshot, *ordinal),
                    Duration::from_secs(*timeout_seconds),
                ))
                .await?;
            }
            Action::SetOperatorReplicaCount { to, .. } => {
                self.set_operator_replicas(snapshot, *to, dry_run).await?;
            }
            Action::RecordOperatorPrimary { ordinal } => {
                Box::pin(self.record_operator_primary(snapshot, *ordinal, dry_run)).await?;
            }
            Action::SetOperatorStorageSize { size } => {
                Box::pin(self.set_operator_storage_size(snapshot, size, dry_run)).await?;
            }
            Action::ResetBinaryLog { ordinal } if !dry_run => {
                Box::pin(reset_binary_log(
                    self.api,
                    &PodRef::for_member(snapshot, *ordinal),
                ))
                .await?;
            }
            Action::DiscardSetupStatements { ordinal } if !dry_run => {
                let pod = PodRef::for_member(snapshot, *ordinal);
                Box::pin(discard_setup_statements(self.api, &pod)).await?;
            }
            Action::ProvideReplicationAccount { primary } if !dry_run => {
                Box::pin(self.provide_replication_account(snapshot, *primary)).await?;
            }
            Action::FencePod { ordinal } => {
                Box::pin(self.fence_pod(snapshot, *ordinal, dry_run)).await?;
            }
            Action::RecreatePod => {
                let change = |spec: &mut _| spec::request_recreation(spec, snapshot.taken_at);
                self.edit_workload(set, change, dry_run).await?;
            }
            Action::SetDeploymentStrategy { strategy } => {
                let change = |spec: &mut _| spec::set_field(spec, "strategy", strategy.clone());
                self.edit_workload(set, change, dry_run).await?;
            }
            Action::EvictPod { ordinal } => self.evict_member(snapshot, *ordinal, dry_run).await?,
            Action::UpgradeSystemTables { ordinal } if !dry_run => {
                self.upgrade_system_tables(snapshot, *ordinal).await?;
            }
            Action::MakeWritable { ordinal } if !dry_run => {
                Box::pin(make_writable(
                    self.api,
                    &PodRef::for_member(snapshot, *ordinal),
                ))
                .await?;
            }
            Action::MakeReadOnly { ordinal } if !dry_run => {
                Box::pin(demote_server(
                    self.api,
                    &PodRef::for_member(snapshot, *ordinal),
                ))
                .await?;
            }
            Action::BeginPrimaryMove { primary_move } if !dry_run => {
                Box::pin(self.prepare_primary_move(snapshot, primary_move)).await?;
            }
            Action::RepointReplicas { ordinals, source } if !dry_run => {
                Box::pin(self.repoint_replicas(snapshot, ordinals, *source)).await?;
            }
            Action::FinishPrimaryMove { ordinal, from } if !dry_run => {
                Box::pin(self.move_events(snapshot, *from, *ordinal)).await?;
                Box::pin(self.restore_declared_sources(snapshot, *ordinal)).await?;
            }
            Action::PromoteReplica {
                ordinal,
                semi_sync_to_apply,
            } if !dry_run => {
                Box::pin(self.promote_server(snapshot, *ordinal, *semi_sync_to_apply)).await?;
            }
            Action::ApplyRelayLog { ordinal } if !dry_run => {
                Box::pin(self.apply_member_relay_log(snapshot, *ordinal)).await?;
            }
            Action::SetReadOnly {
                ordinals,
                read_only,
            } if !dry_run => {
                Box::pin(self.set_read_only_on_members(snapshot, ordinals, *read_only)).await?;
            }
            Action::DumpDatabases {
                ordinal,
                databases,
                file,
            } if !dry_run => {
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
            } if !dry_run => {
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
            Action::StagedRestoreStep { ordinal, step } if !dry_run => {
                let running = self.run_restore_step(snapshot, *ordinal, *step);
                return Box::pin(running)
                    .await
                    .map(ActionResults::from_restore_step);
            }
            Action::RepointServices {
                services,
                from,
                to,
                role_label,
            } => {
                self.repoint_services(
                    snapshot,
                    services,
                    role_label.as_ref(),
                    (*from, *to),
                    dry_run,
                )
                .await?;
                if !dry_run {
                    Box::pin(self.disconnect_clients(snapshot, *from)).await;
                }
            }
            Action::RouteClients { service, from, to } => {
                let services = std::slice::from_ref(service);
                let moving = self.repoint_services(snapshot, services, None, (*from, *to), dry_run);
                match moving.await {
                    Err(ChangeFailure::Forbidden(_)) => self.api.log_notice(&format!(
                        "you may not patch Service {service}: its clients wait for {}",
                        from.name()
                    )),
                    result => result?,
                }
            }
            Action::AddPodLabels { ordinal, labels } => {
                self.add_labels(snapshot, *ordinal, labels, dry_run).await?;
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
                self.create_bootstrap_pod(snapshot, request, dry_run)
                    .await?;
            }
            Action::ChangeBootstrapHostName { ordinal, .. } if !dry_run => {
                match self.stop_bootstrap_node(snapshot, *ordinal).await {
                    Ok(()) | Err(ChangeFailure::NotFound) => {}
                    Err(denied) => return Err(denied),
                }
            }
            Action::DeleteBootstrapPod { ordinal } if !dry_run => {
                self.stop_bootstrap_node(snapshot, *ordinal).await?;
            }
            Action::DiscardElection {
                bootstrap_pod_to_delete: Some(ordinal),
            } if !dry_run => self.stop_bootstrap_node(snapshot, *ordinal).await?,
            // Only the journal changes, or a dry run cannot test it.
            Action::DeleteBootstrapPod { .. }
            | Action::ChangeBootstrapHostName { .. }
            | Action::PauseForDataCheck { .. }
            | Action::ClearSafeToBootstrap { .. }
            | Action::RecordStop { .. }
            | Action::RemoveStopRecord
            | Action::RecordBootstrapNode { .. }
            | Action::UpgradeSystemTables { .. }
            | Action::MakeWritable { .. }
            | Action::MakeReadOnly { .. }
            | Action::BeginPrimaryMove { .. }
            | Action::FinishPrimaryMove { .. }
            | Action::ResetBinaryLog { .. }
            | Action::DiscardSetupStatements { .. }
            | Action::ProvideReplicationAccount { .. }
            | Action::SetSemiSyncTimeout { .. }
            | Action::SetQuorumWeight { .. }
            | Action::SetDesync { .. }
            | Action::PreferDonors { .. }
            | Action::DrainConnections { .. }
            | Action::SetReadOnly { .. }
            | Action::DumpDatabases { .. }
            | Action::LoadDump { .. }
            | Action::StagedRestoreStep { .. }
            | Action::RepointReplicas { .. }
            | Action::ApplyRelayLog { .. }
            | Action::PromoteReplica { .. }
            | Action::RepairTable { .. }
            | Action::SetVariables { .. }
            | Action::CheckVariables { .. }
            | Action::DiscardElection { .. } => {}
        }

        Ok(ActionResults::default())
    }

    async fn upgrade_system_tables(
        &self,
        snapshot: &Snapshot,
        ordinal: Ordinal,
    ) -> Result<(), ChangeFailure> {
        let datadir = crate::require_datadir(snapshot, ordinal)?;

        run_mariadb_upgrade(self.api, &PodRef::for_member(snapshot, ordinal), datadir).await
    }

    pub(super) fn helper_builder<'a>(&'a self, set: &'a Workload) -> HelperBuilder<'a> {
        HelperBuilder {
            set,
            pod_template: &self.workload_json["spec"]["template"],
        }
    }

    /// The pod template of the member's revision, for whatever starts a server (safety L1).
    pub(super) fn template_of(&self, snapshot: &Snapshot, member: Ordinal) -> Value {
        snapshot.template_of(member, &self.workload_json["spec"]["template"])
    }

    /// Waits until no Job of an earlier command blocks these helper pods, and returns a runner for
    /// them. A dry run only validates the helpers, and returns `None`.
    pub(super) async fn prepare_helpers<'a>(
        &'a self,
        set: &'a Workload,
        helpers: &[Helper],
        dry_run: bool,
    ) -> Result<Option<HelperRunner<'a>>, ChangeFailure> {
        let runner = HelperRunner::new(self.api, &set.namespace, self.clock, self.poll_interval)
            .with_removal_wait_skipped(self.can_skip_helper_removal_wait);
        if dry_run {
            return runner
                .find_rejected_helpers(helpers)
                .await
                .into_values()
                .next()
                .map_or(Ok(None), Err);
        }

        runner.wait_for_earlier_jobs(helpers).await?;
        Ok(Some(runner))
    }
}

/// Returns a member's pod if it is scheduled on a node. Helper pods use that node, because the
/// member's volume may not be mountable elsewhere.
pub(super) fn scheduled_pod(snapshot: &Snapshot, ordinal: Ordinal) -> Option<&Pod> {
    snapshot
        .members
        .get(&ordinal)?
        .pod
        .as_ref()
        .filter(|pod| pod.node.is_some())
}
