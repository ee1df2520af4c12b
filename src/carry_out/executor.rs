//! Carries out one step. Every write tests that the object is still the one in the snapshot (safety
//! E4).

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Value, json};

use crate::api::permission::MayBeForbidden;
use crate::api::writes::{
    ChangeFailure, ObservedSpec, ResourceKind, create_object, delete_object, edit_spec, read_object,
};
use crate::api::{Api, PodRef};
use crate::decide::helper::bootstrap_pod;
use crate::decide::helper::bootstrap_pod::bootstrap_pod_name;
use crate::decide::helper::server_option::ServerOption;
use crate::decide::helper::{GrastateChange, Helper, HelperBuilder, HelperKind, TrialResult};
use crate::decide::operation::lifecycle::task::Task;
use crate::decide::operation::plan::action::Action;
use crate::decide::operation::plan::action_results::{ActionResults, ImageTestResult};
use crate::decide::operation::plan::memo::OriginalSpecForm;
use crate::decide::stop_record::{BootstrapNode, StoppedGrastate};
use crate::model::disk::{Disk, StateFile};
use crate::model::fact::{Fact, Why};
use crate::model::kubernetes::{NodeReady, Pod, StatefulSet};
use crate::model::names::Ordinal;
use crate::model::operator::OperatorControls;
use crate::model::ordinal_range::OrdinalRange;
use crate::model::recovered::RecoveredPosition;
use crate::model::snapshot::Snapshot;
use crate::process::Clock;

use super::drain::drain_connections;
use super::helper::HelperRunner;
use super::safe_to_bootstrap::clear_safe_to_bootstrap;
use super::server::{
    demote_server, execute_idempotent, make_writable, run_mariadb_upgrade, set_galera_weight,
    set_semi_sync_timeout,
};
use super::spec::{self, SpecEditResult};

/// Carries out the actions of a plan against the cluster.
pub struct StepExecutor<'a> {
    pub api: &'a Api,
    pub clock: Clock,
    /// The pause between two checks of a helper pod.
    pub check_interval: Duration,
    /// The StatefulSet as the API server returned it: pods are created from its template.
    pub set_json: &'a Value,
    /// How the spec of the StatefulSet was written before the first step.
    pub original_spec: OriginalSpecForm,
    /// Whether the next step may begin while a finished helper pod is still being removed.
    pub can_overlap_helpers: bool,
    /// The task of the operation; `None` before it has begun.
    pub task: Option<Task>,
}

/// The state files that were read, and for the other members their pod name and the reason, as in
/// [`ActionResults`].
type StateFileResults = (BTreeMap<Ordinal, Disk>, BTreeMap<Ordinal, (String, Why)>);

impl StepExecutor<'_> {
    /// Carries out `action` for the cluster in `snapshot`. Actions that only change the journal do
    /// nothing here.
    pub async fn execute(
        &self,
        action: &Action,
        snapshot: &Snapshot,
        dry_run: bool,
    ) -> Result<ActionResults, ChangeFailure> {
        let set = &snapshot.objects.stateful_set;

        match action {
            Action::SetOrdinalRange { to, .. } => self.set_ordinal_range(set, *to, dry_run).await?,
            Action::SetWhenScaled { deletes_pvcs } => {
                let value = json!(if *deletes_pvcs { "Delete" } else { "Retain" });
                self.edit_stateful_set(
                    set,
                    |spec| {
                        spec::set_field(
                            spec,
                            "persistentVolumeClaimRetentionPolicy/whenScaled",
                            value,
                        )
                    },
                    dry_run,
                )
                .await?;
            }
            Action::ReadStateFiles { ordinals } => {
                let (files, unread) = self.read_state_files(snapshot, ordinals, dry_run).await?;
                if let Some((pod, why)) = unread.into_values().next() {
                    return Err(ChangeFailure::Rejected(format!(
                        "the files of {pod} could not be read: {why}"
                    )));
                }
                return Ok(ActionResults {
                    stopped_grastates: shutdown_states(set, &files)?,
                    ..ActionResults::default()
                });
            }
            Action::ReadDataDirectories { ordinals } => {
                let (data_directories, unreadable_directories) =
                    self.read_state_files(snapshot, ordinals, dry_run).await?;
                return Ok(ActionResults {
                    data_directories,
                    unreadable_directories,
                    ..ActionResults::default()
                });
            }
            Action::ReadOutsideVolumes { sets } => {
                return Ok(ActionResults {
                    outside_volumes: Box::pin(self.read_outside_volumes(snapshot, sets)).await,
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
            Action::WriteGvwstate {
                bootstrap_node,
                datadir,
            } => {
                self.write_gvwstate(set, *bootstrap_node, datadir, dry_run)
                    .await?;
            }
            Action::InvalidatePosition {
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
                sized_like,
                operation_marker,
            } => {
                let created_pvcs = self
                    .create_claims(set, *ordinal, *sized_like, operation_marker, dry_run)
                    .await?;
                return Ok(ActionResults {
                    created_pvcs,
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
                operation_marker,
            } => {
                Box::pin(self.stage_copy(
                    snapshot,
                    *ordinal,
                    *donor,
                    (datadir, operation_marker),
                    dry_run,
                ))
                .await?;
            }
            Action::ReplaceDataWithCopy {
                ordinal,
                datadir,
                operation_marker,
            } => {
                Box::pin(self.install_or_discard_copy(
                    snapshot,
                    *ordinal,
                    datadir,
                    Some(operation_marker),
                    dry_run,
                ))
                .await?;
            }
            Action::DiscardDonorCopy { ordinal, datadir } => {
                Box::pin(self.install_or_discard_copy(snapshot, *ordinal, datadir, None, dry_run))
                    .await?;
            }
            Action::PhysicalRestoreStep { volumes, action } => {
                Box::pin(self.run_file_action(snapshot, volumes, action, dry_run)).await?;
            }
            Action::StopAndHoldPod { ordinal } => {
                Box::pin(self.park_pod(snapshot, *ordinal, dry_run)).await?;
            }
            Action::ReleaseHeldPod { ordinal } => {
                self.unpark_pod(snapshot, *ordinal, dry_run).await?;
            }
            Action::SetOperatorSettings { to, .. } => {
                self.apply_steering(snapshot, to, dry_run).await?;
            }
            Action::ClearSafeToBootstrap { ordinal, datadir } if !dry_run => {
                clear_safe_to_bootstrap(self.api, &PodRef::for_member(set, *ordinal), datadir)
                    .await?;
            }
            Action::TrialStart {
                ordinal,
                datadir,
                ordinals_to_read,
            } => {
                let trial_result = Box::pin(self.run_trial_start(
                    snapshot,
                    *ordinal,
                    datadir,
                    ordinals_to_read,
                    dry_run,
                ))
                .await?;
                return Ok(ActionResults {
                    trial_result,
                    ..ActionResults::default()
                });
            }
            Action::TestImage {
                image,
                provider_path,
            } => {
                let image_test = self
                    .try_image(set, image, provider_path.as_deref(), dry_run)
                    .await?;
                return Ok(ActionResults {
                    image_test,
                    ..ActionResults::default()
                });
            }
            Action::SetRollout { from, to, .. } if to.operator_strategy.is_some() => {
                self.edit_mariadb_spec(
                    snapshot,
                    |spec| spec::set_operator_rollout(spec, from, to),
                    dry_run,
                )
                .await?;
            }
            Action::SetRollout { from, to, .. } => {
                self.edit_stateful_set(
                    set,
                    |spec| {
                        spec::set_stateful_set_rollout(
                            spec,
                            &set.layout.server_container,
                            &self.original_spec,
                            from,
                            to,
                        )
                    },
                    dry_run,
                )
                .await?;
            }
            Action::OperatorSwitchover { to } => {
                Box::pin(self.move_primary_by_operator(snapshot, *to, dry_run)).await?;
            }
            Action::SetSemiSyncTimeout {
                ordinal,
                milliseconds,
            } if !dry_run => {
                Box::pin(set_semi_sync_timeout(
                    self.api,
                    &PodRef::for_member(set, *ordinal),
                    *milliseconds,
                ))
                .await?;
            }
            Action::SetQuorumWeight { ordinal, weight } if !dry_run => {
                Box::pin(set_galera_weight(
                    self.api,
                    &PodRef::for_member(set, *ordinal),
                    *weight,
                ))
                .await?;
            }
            Action::DrainConnections {
                ordinal,
                timeout_seconds,
            } if !dry_run => {
                Box::pin(drain_connections(
                    self.api,
                    &PodRef::for_member(set, *ordinal),
                    Duration::from_secs(*timeout_seconds),
                ))
                .await?;
            }
            // Never the scale subresource: it skips the operator's webhook (safety F4a).
            Action::SetOperatorReplicas { to, .. } => {
                self.edit_mariadb_spec(
                    snapshot,
                    |spec| spec::set_field(spec, "replicas", json!(to)),
                    dry_run,
                )
                .await?;
            }
            Action::FencePod { ordinal } => {
                Box::pin(self.fence_pod(snapshot, *ordinal, dry_run)).await?;
            }
            Action::EvictPod { ordinal } => self.evict_member(snapshot, *ordinal, dry_run).await?,
            Action::UpgradeSystemTables { ordinal } if !dry_run => {
                self.upgrade_system_tables(snapshot, *ordinal).await?;
            }
            Action::MakeWritable { ordinal } if !dry_run => {
                Box::pin(make_writable(self.api, &PodRef::for_member(set, *ordinal))).await?;
            }
            Action::MakeReadOnly { ordinal } if !dry_run => {
                Box::pin(demote_server(self.api, &PodRef::for_member(set, *ordinal))).await?;
            }
            Action::BeginPrimaryMove { primary_move } if !dry_run => {
                Box::pin(self.ensure_account_readable(snapshot, primary_move.to)).await?;
            }
            Action::RepointReplicas { ordinals, source } if !dry_run => {
                Box::pin(self.repoint_replicas(snapshot, ordinals, *source)).await?;
            }
            Action::FinishPrimaryMove { ordinal, from } if !dry_run => {
                Box::pin(self.move_events(snapshot, *from, *ordinal)).await?;
            }
            Action::PromoteReplica { ordinal, semi_sync } if !dry_run => {
                Box::pin(self.promote_server(snapshot, *ordinal, *semi_sync)).await?;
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
                let saved_databases =
                    Some(Box::pin(self.save_databases(snapshot, *ordinal, databases, file)).await?);
                return Ok(ActionResults {
                    saved_databases,
                    ..ActionResults::default()
                });
            }
            Action::LoadDump {
                ordinal,
                file,
                dump,
                databases,
                databases_to_drop,
            } if !dry_run => {
                let loading = self.load_dump_in_place(
                    snapshot,
                    *ordinal,
                    (file, dump.as_ref()),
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
            Action::AddPodLabels { ordinal, labels } => {
                self.add_labels(snapshot, *ordinal, labels, dry_run).await?;
            }
            Action::CreateBootstrapPod {
                ordinal,
                holds_traffic,
                borrowed_host,
            } => {
                self.create_bootstrap_pod(set, (*ordinal, *borrowed_host), *holds_traffic, dry_run)
                    .await?;
            }
            Action::BorrowHostName { ordinal, .. } if !dry_run => {
                match self.stop_bootstrap_node(snapshot, *ordinal).await {
                    Ok(()) | Err(ChangeFailure::NotFound) => {}
                    Err(denied) => return Err(denied),
                }
            }
            Action::DeleteBootstrapPod { ordinal } if !dry_run => {
                self.stop_bootstrap_node(snapshot, *ordinal).await?;
            }
            Action::DiscardElection {
                ended_bootstrap_pod: Some(ordinal),
            } if !dry_run => self.stop_bootstrap_node(snapshot, *ordinal).await?,
            // Only the journal changes, or a dry run cannot test it.
            Action::DeleteBootstrapPod { .. }
            | Action::BorrowHostName { .. }
            | Action::PauseForDataCheck { .. }
            | Action::ClearSafeToBootstrap { .. }
            | Action::RecordStop { .. }
            | Action::RemoveStopRecord
            | Action::ElectBootstrapNode { .. }
            | Action::UpgradeSystemTables { .. }
            | Action::MakeWritable { .. }
            | Action::MakeReadOnly { .. }
            | Action::BeginPrimaryMove { .. }
            | Action::FinishPrimaryMove { .. }
            | Action::SetSemiSyncTimeout { .. }
            | Action::SetQuorumWeight { .. }
            | Action::DrainConnections { .. }
            | Action::SetReadOnly { .. }
            | Action::DumpDatabases { .. }
            | Action::LoadDump { .. }
            | Action::StagedRestoreStep { .. }
            | Action::RepointReplicas { .. }
            | Action::ApplyRelayLog { .. }
            | Action::PromoteReplica { .. }
            | Action::DiscardElection { .. } => {}
        }

        Ok(ActionResults::default())
    }

    async fn set_ordinal_range(
        &self,
        set: &StatefulSet,
        to: OrdinalRange,
        dry_run: bool,
    ) -> Result<(), ChangeFailure> {
        let stored = self
            .edit_stateful_set(
                set,
                |spec| {
                    spec::set_ordinal_range(
                        spec,
                        &self.original_spec,
                        OrdinalRange::from_stateful_set(set),
                        to,
                    )
                },
                dry_run,
            )
            .await?;

        // API servers before 1.27 ignore the field without an error (safety B6). No pod exists yet
        // when `ordinals.start` changes.
        let start = stored["spec"]["ordinals"]["start"].as_u64().unwrap_or(0);
        if start == u64::from(to.start) {
            Ok(())
        } else {
            Err(ChangeFailure::Rejected(
                "this API server does not support ordinals.start; Kubernetes 1.27 or newer is required".to_owned(),
            ))
        }
    }

    /// Changes the spec of the StatefulSet, if it is still the one that was observed.
    async fn edit_stateful_set(
        &self,
        set: &StatefulSet,
        change: impl FnOnce(&mut Value) -> SpecEditResult,
        dry_run: bool,
    ) -> Result<Value, ChangeFailure> {
        let observed = ObservedSpec {
            namespace: &set.namespace,
            name: &set.name,
            uid: &set.uid,
            generation: set.generation,
        };
        edit_spec(
            self.api,
            ResourceKind::StatefulSets,
            observed,
            change,
            dry_run,
        )
        .await
    }

    async fn apply_steering(
        &self,
        snapshot: &Snapshot,
        to: &OperatorControls,
        dry_run: bool,
    ) -> Result<(), ChangeFailure> {
        let view = snapshot
            .objects
            .manager
            .operator_view()
            .ok_or(ChangeFailure::NotFound)?;
        if OperatorControls::from_view(view) == *to {
            return Ok(());
        }

        self.edit_mariadb_spec(
            snapshot,
            |spec| spec::set_steering(spec, &view.spec, to),
            dry_run,
        )
        .await
    }

    /// Changes the spec of the `MariaDB` object, if it is still the one in the snapshot.
    pub(super) async fn edit_mariadb_spec(
        &self,
        snapshot: &Snapshot,
        change: impl FnOnce(&mut Value) -> SpecEditResult,
        dry_run: bool,
    ) -> Result<(), ChangeFailure> {
        let view = snapshot
            .objects
            .manager
            .operator_view()
            .ok_or(ChangeFailure::NotFound)?;

        let observed = ObservedSpec {
            namespace: &view.namespace,
            name: &view.name,
            uid: &view.uid,
            generation: view.generation,
        };
        edit_spec(
            self.api,
            ResourceKind::MariaDbs(view.group),
            observed,
            change,
            dry_run,
        )
        .await
        .map(drop)
    }

    async fn upgrade_system_tables(
        &self,
        snapshot: &Snapshot,
        ordinal: Ordinal,
    ) -> Result<(), ChangeFailure> {
        let set = &snapshot.objects.stateful_set;
        let files = snapshot
            .members
            .get(&ordinal)
            .and_then(|member| member.files.known().ok());
        let datadir = files.map(|disk| disk.datadir.as_str());
        let datadir = datadir.ok_or_else(|| {
            ChangeFailure::OutcomeUnknown(format!(
                "the data directory of {} is unknown now",
                ordinal.pod_name(&set.name)
            ))
        })?;

        run_mariadb_upgrade(self.api, &PodRef::for_member(set, ordinal), datadir).await
    }

    /// Runs a trial start in a helper pod, and meanwhile reads the state files of `reads`. Returns
    /// `None` in a dry run, which only asks the API server whether it would accept the pods.
    async fn run_trial_start(
        &self,
        snapshot: &Snapshot,
        ordinal: Ordinal,
        datadir: &str,
        reads: &[Ordinal],
        dry_run: bool,
    ) -> Result<Option<TrialResult>, ChangeFailure> {
        let set = &snapshot.objects.stateful_set;
        // It mounts no data, so it may run elsewhere.
        let pod = scheduled_pod(snapshot, ordinal).filter(|pod| is_on_ready_node(snapshot, pod));
        let trial_helper = match self
            .helper_template(set)
            .trial_start_helper(ordinal, pod, datadir)
        {
            Ok(start) => start,
            Err(why) => return Ok(Some(TrialResult::OptionNotRead(why.to_string()))),
        };

        let Some(runner) = self
            .prepare_helpers(set, std::slice::from_ref(&trial_helper), dry_run)
            .await?
        else {
            return Box::pin(self.read_state_files(snapshot, reads, true))
                .await
                .map(|_| None);
        };

        let (trial, state_files) = tokio::join!(
            runner.run_trial_start(&trial_helper),
            Box::pin(self.read_state_files(snapshot, reads, false))
        );
        let trial = trial.map_err(|error| match error.missing_permission() {
            Some(permission) => ChangeFailure::Forbidden(permission.to_owned()),
            None => ChangeFailure::Rejected(format!("the trial start: {error}")),
        })?;

        Ok(Some(match state_files?.1.into_values().next() {
            Some((pod, why)) if trial == TrialResult::OptionRead => {
                TrialResult::OptionNotRead(format!("the files of {pod} could not be read: {why}"))
            }
            _ => trial,
        }))
    }

    /// Starts an image in a helper pod to learn its version. Returns `None` in a dry run, which
    /// only asks the API server whether it would accept the pod.
    async fn try_image(
        &self,
        set: &StatefulSet,
        image: &str,
        provider: Option<&str>,
        dry_run: bool,
    ) -> Result<Option<ImageTestResult>, ChangeFailure> {
        let helper = self
            .helper_template(set)
            .check_image_helper(image, provider)
            .map_err(|error| ChangeFailure::Rejected(error.to_string()))?;
        let Some(runner) = self
            .prepare_helpers(set, std::slice::from_ref(&helper), dry_run)
            .await?
        else {
            return Ok(None);
        };

        runner.try_image(&helper).await.map(Some)
    }

    async fn stop_bootstrap_node(
        &self,
        snapshot: &Snapshot,
        ordinal: Ordinal,
    ) -> Result<(), ChangeFailure> {
        let name = bootstrap_pod_name(&snapshot.target.name, ordinal);
        let member = snapshot.members.get(&ordinal);
        let pod = member
            .and_then(|member| member.pod.as_ref())
            .filter(|pod| pod.name == name);
        let uid = pod
            .map(|pod| pod.uid.as_str())
            .ok_or(ChangeFailure::NotFound)?;

        if member.is_some_and(|member| member.server.known().is_ok()) {
            // Process 1 may not pass SIGTERM on, and of two members the other one stays Primary
            // only after a graceful shutdown. If this fails, the deletion of the pod shuts the
            // server down, or kills it.
            let container = PodRef {
                name: name.clone(),
                ..PodRef::for_member(&snapshot.objects.stateful_set, ordinal)
            };
            execute_idempotent(self.api, &container, &["SHUTDOWN"])
                .await
                .ok();
        }

        delete_object(
            self.api,
            ResourceKind::Pods,
            &snapshot.target.namespace,
            &name,
            uid,
            false,
        )
        .await
    }

    async fn read_state_files(
        &self,
        snapshot: &Snapshot,
        ordinals: &[Ordinal],
        dry_run: bool,
    ) -> Result<StateFileResults, ChangeFailure> {
        let set = &snapshot.objects.stateful_set;
        let template = self.helper_template(set);
        let helpers: Result<Vec<Helper>, _> = ordinals
            .iter()
            .map(|ordinal| {
                template.volume_helper(
                    *ordinal,
                    HelperKind::Inspect,
                    scheduled_pod(snapshot, *ordinal),
                    None,
                )
            })
            .collect();
        let helpers = helpers.map_err(|error| ChangeFailure::Rejected(error.to_string()))?;

        let Some(runner) = self.prepare_helpers(set, &helpers, dry_run).await? else {
            return Ok(StateFileResults::default());
        };

        let (mut files, mut unread) = StateFileResults::default();
        for (ordinal, found) in runner.inspect_volumes(&helpers).await {
            match found {
                Fact::Known(disk) => drop(files.insert(ordinal, disk)),
                // The volume itself may be readable.
                Fact::Unknown(Why::Forbidden(permission)) => {
                    return Err(ChangeFailure::Forbidden(permission));
                }
                Fact::Unknown(why) => {
                    drop(unread.insert(ordinal, (ordinal.pod_name(&set.name), why)));
                }
            }
        }

        Ok((files, unread))
    }

    async fn recover_positions(
        &self,
        snapshot: &Snapshot,
        datadirs: &BTreeMap<Ordinal, String>,
        dry_run: bool,
    ) -> Result<BTreeMap<Ordinal, RecoveredPosition>, ChangeFailure> {
        let set = &snapshot.objects.stateful_set;
        let template = self.helper_template(set);
        let helper = |(ordinal, datadir): (&Ordinal, &String)| {
            template.volume_helper(*ordinal, HelperKind::RecoverPosition, None, Some(datadir))
        };
        let helpers = datadirs
            .iter()
            .map(helper)
            .collect::<Result<Vec<Helper>, _>>()
            .map_err(|error| ChangeFailure::Rejected(error.to_string()))?;

        match self.prepare_helpers(set, &helpers, dry_run).await? {
            Some(runner) => Ok(runner.recover_positions(&helpers, snapshot).await),
            None => Ok(BTreeMap::new()),
        }
    }

    async fn write_grastate(
        &self,
        set: &StatefulSet,
        ordinal: Ordinal,
        datadir: &str,
        change: &GrastateChange,
        dry_run: bool,
    ) -> Result<(), ChangeFailure> {
        let helper = self
            .helper_template(set)
            .write_grastate_helper(ordinal, None, datadir, change)
            .map_err(|error| ChangeFailure::Rejected(error.to_string()))?;
        let Some(runner) = self
            .prepare_helpers(set, std::slice::from_ref(&helper), dry_run)
            .await?
        else {
            return Ok(());
        };

        let result = runner.write_grastate(&helper, change).await;
        result.map_err(|error| {
            runner.change_failure(format!(
                "grastate.dat of {}: {error}",
                ordinal.pod_name(&set.name)
            ))
        })
    }

    async fn write_gvwstate(
        &self,
        set: &StatefulSet,
        bootstrap_node: BootstrapNode,
        datadir: &str,
        dry_run: bool,
    ) -> Result<(), ChangeFailure> {
        let BootstrapNode {
            ordinal,
            state_uuid,
        } = bootstrap_node;
        let helper = self
            .helper_template(set)
            .write_gvwstate_helper(ordinal, datadir, state_uuid)
            .map_err(|error| ChangeFailure::Rejected(error.to_string()))?;
        let Some(runner) = self
            .prepare_helpers(set, std::slice::from_ref(&helper), dry_run)
            .await?
        else {
            return Ok(());
        };

        let result = runner.write_gvwstate(&helper).await;
        result.map_err(|error| {
            runner.change_failure(format!(
                "gvwstate.dat of {}: {error}",
                ordinal.pod_name(&set.name)
            ))
        })
    }

    async fn reset_grastate(
        &self,
        snapshot: &Snapshot,
        ordinal: Ordinal,
        datadir: &str,
        dry_run: bool,
    ) -> Result<(), ChangeFailure> {
        let set = &snapshot.objects.stateful_set;
        let helper = self
            .helper_template(set)
            .reset_position_helper(ordinal, scheduled_pod(snapshot, ordinal), datadir)
            .map_err(|error| ChangeFailure::Rejected(error.to_string()))?;
        let Some(runner) = self
            .prepare_helpers(set, std::slice::from_ref(&helper), dry_run)
            .await?
        else {
            return Ok(());
        };

        let result = runner
            .write_grastate(&helper, &GrastateChange::reset())
            .await;
        result.map_err(|error| {
            runner.change_failure(format!(
                "grastate.dat of {}: {error}",
                ordinal.pod_name(&set.name)
            ))
        })
    }

    pub(super) fn helper_template<'a>(&'a self, set: &'a StatefulSet) -> HelperBuilder<'a> {
        HelperBuilder {
            set,
            pod_template: &self.set_json["spec"]["template"],
        }
    }

    /// Returns a runner for these helpers, once no Job of an earlier command is in their way. A dry
    /// run only validates them, and returns `None`.
    pub(super) async fn prepare_helpers<'a>(
        &'a self,
        set: &'a StatefulSet,
        helpers: &[Helper],
        dry_run: bool,
    ) -> Result<Option<HelperRunner<'a>>, ChangeFailure> {
        let runner = HelperRunner::new(self.api, &set.namespace, self.clock, self.check_interval)
            .with_overlap(self.can_overlap_helpers);
        if dry_run {
            return runner
                .find_rejected(helpers)
                .await
                .into_values()
                .next()
                .map_or(Ok(None), Err);
        }

        runner.wait_for_earlier_jobs(helpers).await?;
        Ok(Some(runner))
    }

    async fn create_bootstrap_pod(
        &self,
        set: &StatefulSet,
        (ordinal, host): (Ordinal, Option<Ordinal>),
        holds: bool,
        dry_run: bool,
    ) -> Result<(), ChangeFailure> {
        let pod = match bootstrap_pod::build_bootstrap_pod_as_host(
            set,
            &self.set_json["spec"]["template"],
            (ordinal, host.unwrap_or(ordinal)),
            holds,
            ServerOption::Bootstrap,
        ) {
            Ok(pod) => pod,
            // The trial start comes first, and refuses for the same reason.
            Err(_) if dry_run => return Ok(()),
            Err(why) => return Err(ChangeFailure::Rejected(why.to_string())),
        };

        match create_object(self.api, ResourceKind::Pods, &set.namespace, &pod, dry_run).await {
            Err(ChangeFailure::AlreadyExists) => {
                let name = bootstrap_pod_name(&set.name, ordinal);
                let found =
                    read_object(self.api, ResourceKind::Pods, &set.namespace, &name).await?;
                let is_ours = found["metadata"]["labels"][bootstrap_pod::BOOTSTRAP_POD_LABEL]
                    == set.name.as_str();
                if is_ours {
                    Ok(())
                } else {
                    Err(ChangeFailure::Rejected(format!(
                        "there is a pod {name} that this plugin did not create"
                    )))
                }
            }
            // The server ends when this pod is deleted, so a container that a service mesh adds
            // does no harm.
            created => created.map(drop),
        }
    }
}

/// The pod of a member, if it is scheduled. Its volume may be mountable only on that node.
pub(super) fn scheduled_pod(snapshot: &Snapshot, ordinal: Ordinal) -> Option<&Pod> {
    snapshot
        .members
        .get(&ordinal)?
        .pod
        .as_ref()
        .filter(|pod| pod.node.is_some())
}

/// Whether the pod's node is Ready; also `true` if the nodes are unknown.
fn is_on_ready_node(snapshot: &Snapshot, pod: &Pod) -> bool {
    let Ok(nodes) = snapshot.objects.nodes.known() else {
        return true;
    };
    nodes
        .iter()
        .any(|node| Some(&node.name) == pod.node.as_ref() && node.ready == NodeReady::Yes)
}

/// How each server was stopped, by its state files.
fn shutdown_states(
    set: &StatefulSet,
    files: &BTreeMap<Ordinal, Disk>,
) -> Result<BTreeMap<Ordinal, StoppedGrastate>, ChangeFailure> {
    let shutdown_state = |(ordinal, disk): (&Ordinal, &Disk)| match &disk.grastate {
        StateFile::Parsed(grastate) => Ok((
            *ordinal,
            StoppedGrastate::new(grastate, disk.gvwstate != StateFile::Absent, &disk.datadir),
        )),
        _ => Err(ChangeFailure::Rejected(format!(
            "{} has no readable grastate.dat in {}",
            ordinal.pod_name(&set.name),
            disk.datadir
        ))),
    };
    files.iter().map(shutdown_state).collect()
}
