//! The steps of a physical restore.

mod error;
pub mod sub_path;

use std::cell::Cell;
use std::time::Duration;

use futures::future::join_all;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};
use uuid::Uuid;

use api::PodRef;
use api::exec::in_pod::{self, PodScriptError};
use api::exec::transfer::find_reported_value;
use api::sql::connection::SqlConnection;
use api::writes::{
    ChangeFailure, ResourceKind, create_object, delete_object, read_all_objects, read_object,
};
use diagnose::manifests::helper::DATADIR_FILE_SHELL_FUNCTIONS;
use diagnose::manifests::helper::{
    BACKUPS_MOUNT_PATH, HELPER_LABEL, Helper, TemporaryServerVolume, clone_claim_spec,
    exclusive_mount_conflict, parse_server_version, requested_claim_size,
};
use diagnose::pvc::shared_claim::reaches_server_files;
use diagnose::volumes::data_volume::RESTORE_ID_LABEL;
use model::backup::place::{BackupLocation, PvcPath};
use model::backup::{
    BackupCreationMethod, BackupDescription, BackupFileInfo, BackupOrigin, Compression,
};
use model::cluster::applications::pods::has_ended;
use model::cluster::journal_summary::JOURNAL_LABEL;
use model::cluster::snapshot::Snapshot;
use model::galera::grastate::Grastate;
use model::kubernetes::Pod;
use model::names::Ordinal;
use observe::progress::run_long_script;
use observe::volumes::new_volume::{ensure_volume_can_be_had, provisioned_spec};
use plan::engine::decision::physical_restore::{
    PhysicalRestoreAction, RestorePoint, RestoreVolumes,
};
use sql::quote::quote_string;

use crate::executor::events::enable_restored_events;
use crate::executor::{StepExecutor, scheduled_pod};
use crate::relay::{RelayEndpoint, relay_between_pods};

use crate::backup::storage::Storage;
use crate::backup::storage::pvc::{PvcStorage, parse_size_and_checksum};
use crate::backup::temporary_server::TemporaryServer;
use crate::backup::{now_in_whole_seconds, read_enabled_events};
use error::RestoreHelperError;

const REPLACE_DATADIR_SCRIPT: &str = include_str!("replace.sh");
/// The name suffix of the Job that restores the backup onto the staging PVC. The suffix is fixed,
/// so that a resumed restore finds a Job that is still running and waits for it.
const STAGING_JOB_SUFFIX: &str = "stage";
/// The time limit for deleting a PVC. It allows for the pod of a finished Job, which can keep the
/// PVC in use for a minute.
const PVC_DELETION_TIMEOUT: Duration = Duration::from_secs(180);

impl StepExecutor<'_> {
    pub(crate) async fn run_physical_restore_action(
        &self,
        snapshot: &Snapshot,
        volumes: &RestoreVolumes,
        action: &PhysicalRestoreAction,
    ) -> Result<(), ChangeFailure> {
        let step = PhysicalRestoreStep {
            executor: self,
            snapshot,
            volumes,
        };

        if !matches!(action, PhysicalRestoreAction::DeleteTemporaryPvcs { .. }) {
            Box::pin(step.ensure_same_sub_path()).await?;
        }
        match action {
            PhysicalRestoreAction::StageBackup {
                restore_point,
                server_to_copy_accounts_from,
            } => Box::pin(step.stage_backup(restore_point, *server_to_copy_accounts_from)).await,
            PhysicalRestoreAction::CreateOldDataPvcs { is_topology_known } => {
                Box::pin(step.create_pvcs_for_old_data(*is_topology_known)).await
            }
            PhysicalRestoreAction::ArchiveOldData { file } => {
                Box::pin(step.run_on_all_members(async |ordinal, store| {
                    step.save_old_datadir(ordinal, store, file).await
                }))
                .await
            }
            PhysicalRestoreAction::ReplaceData { file, state_uuid } => {
                Box::pin(step.replace_datadirs(file, *state_uuid)).await
            }
            PhysicalRestoreAction::EnableScheduledEvents { ordinal } => {
                let mut connection =
                    SqlConnection::open(self.api, &PodRef::for_member(snapshot, *ordinal)).await?;
                enable_restored_events(&mut connection).await?;
                connection.close();
                Ok(())
            }
            PhysicalRestoreAction::DeleteTemporaryPvcs {
                includes_old_data_pvcs,
            } => {
                if *includes_old_data_pvcs {
                    for ordinal in volumes.data_pvc_names.keys() {
                        step.delete_pvc(&volumes.old_data_pvc_name(*ordinal))
                            .await?;
                    }
                }
                step.delete_pvc(&volumes.staging_pvc_name()).await.map(drop)
            }
        }
    }
}

struct PhysicalRestoreStep<'a> {
    executor: &'a StepExecutor<'a>,
    snapshot: &'a Snapshot,
    volumes: &'a RestoreVolumes,
}

impl PhysicalRestoreStep<'_> {
    /// Restores the backup onto the staging PVC. Each attempt begins with a new PVC, because binary
    /// logs must not be applied twice.
    async fn stage_backup(
        &self,
        point: &RestorePoint,
        accounts_source: Option<Ordinal>,
    ) -> Result<(), ChangeFailure> {
        self.ensure_no_other_pod_mounts_data().await?;
        let name = self.volumes.staging_pvc_name();
        let place = BackupLocation::parse(point.backup_location.clone().into())
            .map_err(|error| ChangeFailure::Rejected(error.to_string()))?;
        let helper =
            self.build_staging_helper_pod(if let BackupLocation::Pvc(on_pvc) = &place {
                Some(&on_pvc.pvc_name)
            } else {
                None
            })?;
        self.executor
            .prepare_helpers(
                self.snapshot.target_workload(),
                std::slice::from_ref(&helper),
            )
            .await?;

        let deletion = async {
            while !self.executor.api.is_dry_run() && self.delete_pvc(&name).await? {
                sleep(self.executor.poll_interval).await;
            }
            Ok::<_, ChangeFailure>(())
        };
        timeout(PVC_DELETION_TIMEOUT, deletion)
            .await
            .map_err(|_| {
                ChangeFailure::Rejected(format!(
                    "the PVC {name} of an earlier attempt is still in use"
                ))
            })??;

        // What fits on the smallest volume fits on all.
        let specs = join_all(
            self.volumes
                .data_pvc_names
                .values()
                .map(|claim| self.read_pvc_spec(claim)),
        )
        .await
        .into_iter()
        .collect::<Result<Vec<_>, _>>()?;
        let smallest = specs
            .into_iter()
            .min_by_key(requested_claim_size)
            .ok_or(ChangeFailure::NotFound)?;

        let volume_snapshot = if let BackupLocation::Snapshot(name) = &place {
            Some((name.as_str(), point.backup.file.size_bytes))
        } else {
            None
        };
        if volume_snapshot.is_some_and(|(_, size)| requested_claim_size(&smallest) < Some(size)) {
            return Err(ChangeFailure::NotRun(
                "the snapshot is larger than a PVC of the cluster: run `pvc expand` first"
                    .to_owned(),
            ));
        }

        self.create_pvc(&name, clone_claim_spec(&smallest, volume_snapshot))
            .await?;
        match self
            .with_helper_pod(&helper, async |pod| {
                self.restore_on_temporary_server(pod, point, &place, accounts_source)
                    .await
            })
            .await
        {
            Err(ChangeFailure::Rejected(why)) if self.delete_pvc(&name).await.is_ok() => {
                Err(ChangeFailure::NotRun(why))
            }
            staged => staged,
        }
    }

    async fn restore_on_temporary_server(
        &self,
        pod: Pod,
        point: &RestorePoint,
        place: &BackupLocation,
        accounts_source: Option<Ordinal>,
    ) -> Result<(), RestoreHelperError> {
        let api = self.executor.api;
        let backup = &point.backup;
        let mut server = TemporaryServer::new(api, pod)?;
        server.cluster_datadir = Some(self.volumes.datadir.clone());
        if let BackupLocation::Pvc(PvcPath {
            path: Some(file), ..
        }) = place
            && PvcStorage::for_reading(api, server.pod.clone())
                .verify_backup(file, &mut |_| {})
                .await?
                .file
                != backup.file
        {
            return Err(RestoreHelperError::BackupReplaced {
                backup_location: place.to_string(),
            });
        }
        server.start(backup, place).await?;

        if let Some(until) = point.replay_binlogs_until {
            Box::pin(server.roll_forward(api, self.snapshot, backup, place, until)).await?;
        }
        if let Some(ordinal) = accounts_source {
            server
                .load_from_member(api, self.snapshot, ordinal, &[], "accounts")
                .await?;
        }

        // The files of a replica do not show which events ran, and only `backup create` records
        // that.
        let has_recorded_events =
            backup.origin.is_some() && backup.method != BackupCreationMethod::Offline;
        let mut contents = backup.contents.clone();
        if !has_recorded_events {
            contents.set_enabled_events(read_enabled_events(api, self.snapshot).await);
        }
        let event_literals: Vec<String> = [quote_string("")]
            .into_iter()
            .chain(contents.enabled_events().iter().map(|(database, name)| {
                quote_string(&format!("{}.{name}", database.unwrap_or("")))
            }))
            .collect();
        let backup_version = backup
            .origin
            .as_ref()
            .map_or("", |origin| &origin.server_version);

        server
            .run_script(&server.build_script(
                &[
                    ("events", &event_literals.join(", ")),
                    ("made", backup_version),
                ],
                "finish",
            ))
            .await?;
        Ok(())
    }

    /// Creates, for each member, the PVC that will keep a copy of its old data. Each new PVC is
    /// test-mounted together with the data PVC, so that a mount problem is found while the cluster
    /// is still running.
    async fn create_pvcs_for_old_data(&self, is_kind_known: bool) -> Result<(), ChangeFailure> {
        for (ordinal, claim) in &self.volumes.data_pvc_names {
            self.create_pvc(
                &self.volumes.old_data_pvc_name(*ordinal),
                clone_claim_spec(&self.read_pvc_spec(claim).await?, None),
            )
            .await?;
        }

        let script = self.build_script(&[], "try_volumes");
        let mountable_members = self
            .volumes
            .data_pvc_names
            .keys()
            .filter(|ordinal| exclusive_mount_conflict(self.snapshot, **ordinal).is_none());
        let standalone_count = Cell::new(0);
        self.run_on_members(mountable_members, async |_, store| {
            let is_standalone =
                find_reported_value(&self.run_script(store, &script).await?, "joins")
                    == Some("none");
            standalone_count.set(standalone_count.get() + usize::from(is_standalone));
            Ok(())
        })
        .await?;

        if !is_kind_known && standalone_count.get() == self.volumes.data_pvc_names.len() {
            return Err(ChangeFailure::Rejected(
                "no data directory is that of a replica or a Galera member: the servers would not form a cluster".to_owned(),
            ));
        }
        Ok(())
    }

    async fn save_old_datadir(
        &self,
        ordinal: Ordinal,
        store: &PvcStorage<'_>,
        file: &str,
    ) -> Result<(), RestoreHelperError> {
        let started_at = now_in_whole_seconds(self.executor.clock);
        let output = self
            .run_script(store, &self.build_script(&[("file", file)], "archive"))
            .await?;

        let (size_bytes, sha256) =
            parse_size_and_checksum(&output).ok_or(RestoreHelperError::ArchiveChecksumUnknown)?;
        let dump = BackupFileInfo {
            compression: find_reported_value(&output, "compression")
                .and_then(Compression::from_program),
            size_bytes,
            sha256: Some(sha256),
        };
        let origin = BackupOrigin {
            namespace: self.snapshot.target.namespace.clone(),
            name: self.snapshot.target.name.clone(),
            pod: self.snapshot.pod_name(ordinal),
            server_version: parse_server_version(&output)
                .map_err(RestoreHelperError::ServerVersionUnknown)?
                .to_string(),
        };

        store
            .commit_backup(
                file,
                &BackupDescription {
                    origin: Some(origin),
                    ..BackupDescription::new(BackupCreationMethod::Offline, started_at, dump)
                },
            )
            .await?;
        Ok(())
    }

    async fn replace_datadirs(
        &self,
        file: &str,
        state_uuid: Option<Uuid>,
    ) -> Result<(), ChangeFailure> {
        let api = self.executor.api;
        let first_member = self.volumes.data_pvc_names.keys().next();
        let is_only_member = self.volumes.data_pvc_names.len() == 1;
        let grastate_text = |ordinal: Ordinal| match state_uuid {
            Some(uuid) if Some(&ordinal) == first_member => Grastate {
                uuid,
                seqno: Some(0),
                safe_to_bootstrap: Some(true),
                ..Grastate::forcing_sst()
            }
            .to_string(),
            Some(_) => Grastate::forcing_sst().to_string(),
            None => String::new(),
        };

        let send_files = async |server: &TemporaryServer, ordinal, store: &PvcStorage<'_>| {
            self.ensure_still_stopped().await?;
            let sender = RelayEndpoint {
                pod: &server.pod,
                ip: &server.ip,
                script: server.build_script(&[], "give_files"),
            };
            let receiver = RelayEndpoint {
                pod: &store.pod,
                ip: &store.ip,
                script: self.build_script(
                    &[
                        ("file", file),
                        ("grastate", &grastate_text(ordinal)),
                        ("is_only_member", if is_only_member { "yes" } else { "" }),
                    ],
                    "replace",
                ),
            };
            relay_between_pods(api, &sender, &receiver).await?;
            Ok::<_, RestoreHelperError>(())
        };

        self.with_helper_pod(&self.build_staging_helper_pod(None)?, async |pod| {
            let server = TemporaryServer::new(api, pod)?;
            // An idle helper pod ends, and the receivers may need minutes to start.
            let keep_alive = async {
                loop {
                    sleep(Duration::from_secs(15)).await;
                    let _ = server.run_script(&in_pod::build_plain_script(&[], &[], "sleep 10; echo \"$done\"")).await;
                }
            };
            tokio::select! {
                sent = Box::pin(self.run_on_all_members(async |ordinal, store| send_files(&server, ordinal, store).await)) => Ok(sent?),
                never = keep_alive => never,
            }
        })
        .await?;

        if is_only_member {
            return Ok(());
        }
        // No server may run on the new data beside one on the old data.
        let script = self.build_script(&[], "allow_start");
        self.run_on_all_members(async |_, store| {
            Ok(self.run_script(store, &script).await.map(drop)?)
        })
        .await
    }

    /// Verifies that no server can have been started on the data. Fails if the StatefulSet has
    /// changed, or if another pod mounts a data PVC. Both are read from the API server again,
    /// because the cluster snapshot may be minutes old.
    async fn ensure_still_stopped(&self) -> Result<(), RestoreHelperError> {
        Box::pin(self.ensure_same_sub_path()).await?;
        self.ensure_no_other_pod_mounts_data().await?;
        let stateful_set = self.snapshot.target_workload();
        let current = read_object(
            self.executor.api,
            stateful_set.kind.into(),
            &stateful_set.namespace,
            &stateful_set.object_name,
        )
        .await?;

        if current["metadata"]["generation"] == stateful_set.generation {
            Ok(())
        } else {
            Err(RestoreHelperError::StatefulSetChanged)
        }
    }

    /// Fails if a pod that does not belong to the workload mounts the data. Such a pod may be
    /// running a server on the data; the bootstrap pod of an abandoned recovery is an example.
    async fn ensure_no_other_pod_mounts_data(&self) -> Result<(), ChangeFailure> {
        let stateful_set = self.snapshot.target_workload();
        let own_spec = &self.executor.workload_json["spec"]["template"]["spec"];
        let server = &stateful_set.pod_layout.server_container;
        let is_foreign_user = |pod: &Value| {
            let is_ours = pod["metadata"]["name"]
                .as_str()
                .and_then(|name| stateful_set.ordinal_of_pod(name))
                .is_some()
                || self
                    .snapshot
                    .member_pods()
                    .any(|own| pod["metadata"]["uid"] == own.uid)
                || !pod["metadata"]["labels"][HELPER_LABEL].is_null();
            !is_ours
                && !has_ended(pod)
                && self
                    .volumes
                    .data_pvc_names
                    .values()
                    .any(|claim| reaches_server_files(&pod["spec"], own_spec, server, claim))
        };

        let foreign_pod = read_all_objects(
            self.executor.api,
            ResourceKind::Pods,
            &stateful_set.namespace,
        )
        .await?
        .into_iter()
        .find(is_foreign_user);
        foreign_pod.map_or(Ok(()), |pod| {
            Err(ChangeFailure::NotRun(format!(
                "the pod {} mounts a PVC of {}: end it first",
                pod["metadata"]["name"], stateful_set.name
            )))
        })
    }

    async fn run_on_all_members(
        &self,
        work: impl AsyncFn(Ordinal, &PvcStorage<'_>) -> Result<(), RestoreHelperError>,
    ) -> Result<(), ChangeFailure> {
        self.run_on_members(self.volumes.data_pvc_names.keys(), work)
            .await
    }

    /// Does `work` on the volumes of all `ordinals` at the same time.
    async fn run_on_members(
        &self,
        ordinals: impl Iterator<Item = &Ordinal>,
        work: impl AsyncFn(Ordinal, &PvcStorage<'_>) -> Result<(), RestoreHelperError>,
    ) -> Result<(), ChangeFailure> {
        let tasks = ordinals.map(async |ordinal| {
            self.with_helper_pod(
                &self.build_datadir_archive_helper_pod(*ordinal)?,
                async |pod| work(*ordinal, &PvcStorage::new(self.executor.api, pod)?).await,
            )
            .await
        });
        join_all(tasks).await.into_iter().collect()
    }

    async fn with_helper_pod(
        &self,
        helper: &Helper,
        work: impl AsyncFnOnce(Pod) -> Result<(), RestoreHelperError>,
    ) -> Result<(), ChangeFailure> {
        let pods = self
            .executor
            .prepare_helpers(
                self.snapshot.target_workload(),
                std::slice::from_ref(helper),
            )
            .await?;
        let Some(pods) = pods.map(|pods| pods.with_removal_wait_skipped(false)) else {
            return Ok(());
        };

        match Box::pin(pods.with_helper_pod(helper, |pod| work(pod))).await {
            Ok(worked) => Ok(worked?),
            Err(error) => Err(RestoreHelperError::HelperPod(error).into()),
        }
    }

    fn build_datadir_archive_helper_pod(&self, ordinal: Ordinal) -> Result<Helper, ChangeFailure> {
        let template = self
            .executor
            .helper_builder(self.snapshot.workload_of(ordinal));
        let claim = self.volumes.old_data_pvc_name(ordinal);
        template
            .datadir_archive_helper(
                ordinal,
                scheduled_pod(self.snapshot, ordinal),
                &self.volumes.datadir,
                &claim,
            )
            .map_err(|error| ChangeFailure::Rejected(error.to_string()))
    }

    fn build_staging_helper_pod(&self, backup_pvc: Option<&str>) -> Result<Helper, ChangeFailure> {
        let volume = TemporaryServerVolume::ExistingClaim(self.volumes.staging_pvc_name());
        self.executor
            .helper_builder(self.snapshot.target_workload())
            .temporary_server_helper(STAGING_JOB_SUFFIX, &volume, backup_pvc, None)
            .map_err(|error| ChangeFailure::Rejected(error.to_string()))
    }

    fn build_script(&self, extra_settings: &[(&str, &str)], function: &str) -> String {
        in_pod::build_plain_script(
            &[
                &[
                    ("folder", BACKUPS_MOUNT_PATH),
                    ("datadir", &self.volumes.datadir),
                ],
                extra_settings,
            ]
            .concat(),
            &[DATADIR_FILE_SHELL_FUNCTIONS, REPLACE_DATADIR_SCRIPT],
            function,
        )
    }

    async fn run_script(
        &self,
        store: &PvcStorage<'_>,
        script: &str,
    ) -> Result<String, PodScriptError> {
        run_long_script(self.executor.api, &store.pod, script).await
    }

    /// Reads the spec of a PVC, with the actual size of its volume, which may be more than was
    /// requested.
    async fn read_pvc_spec(&self, claim: &str) -> Result<Value, ChangeFailure> {
        let mut object = read_object(
            self.executor.api,
            ResourceKind::Claims,
            &self.snapshot.target.namespace,
            claim,
        )
        .await?;
        if let Some(size) = object.pointer("/status/capacity/storage").cloned() {
            object["spec"]["resources"] = json!({"requests": {"storage": size}});
        }
        let api = self.executor.api;
        if let Some(spec) = provisioned_spec(api, &object).await {
            return Ok(spec);
        }
        // The user may not be allowed to see that there is a default class.
        let mut spec = object["spec"].take();
        if spec["storageClassName"] == ""
            && self
                .snapshot
                .target_workload()
                .claim_template_names
                .is_empty()
        {
            spec["storageClassName"] = Value::Null;
            spec["accessModes"] = json!(["ReadWriteOnce"]);
        }
        Ok(spec)
    }

    /// Creates a PVC, unless an earlier attempt has created it already. The PVC has no owner
    /// reference, because it may hold old data that must outlive the StatefulSet.
    async fn create_pvc(&self, name: &str, spec: Value) -> Result<(), ChangeFailure> {
        if self.executor.api.is_dry_run()
            && let Err(why) = ensure_volume_can_be_had(self.executor.api, &spec).await
        {
            let count = self.volumes.data_pvc_names.len() + 1;
            return Err(ChangeFailure::Rejected(format!(
                "{why}: create {count} that are as large as a data volume or, if the server runs, leave out --method physical"
            )));
        }
        let labels =
            json!({JOURNAL_LABEL.0: JOURNAL_LABEL.1, RESTORE_ID_LABEL: self.volumes.restore_id});
        let claim = json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": name, "labels": labels}, "spec": spec});
        match create_object(
            self.executor.api,
            ResourceKind::Claims,
            &self.snapshot.target.namespace,
            &claim,
        )
        .await
        {
            Ok(_) | Err(ChangeFailure::AlreadyExists) => Ok(()),
            Err(denied) => Err(denied),
        }
    }

    /// Deletes a PVC that this restore created, and returns whether it existed.
    async fn delete_pvc(&self, name: &str) -> Result<bool, ChangeFailure> {
        let api = self.executor.api;
        let namespace = &self.snapshot.target.namespace;
        let deletion = async {
            let claim = read_object(api, ResourceKind::Claims, namespace, name).await?;
            let uid = claim["metadata"]["uid"].as_str().filter(|_| {
                claim["metadata"]["labels"][RESTORE_ID_LABEL] == self.volumes.restore_id
            });
            let uid = uid.ok_or_else(|| {
                ChangeFailure::Rejected(format!(
                    "there is a PVC {name} that this restore did not create"
                ))
            })?;
            delete_object(api, ResourceKind::Claims, namespace, name, uid).await
        };

        match deletion.await {
            Err(ChangeFailure::NotFound) => Ok(false),
            deleted => deleted.map(|()| true),
        }
    }
}
