//! The cluster that a backup command works on, whose pod template is used for helper pods.

use std::time::Duration;

use serde_json::Value;

use api::Api;
use api::connection::connect;
use api::lookup::workloads::{find_workload, get_workload};
use api::process::Process;
use api::writes::{ChangeFailure, ResourceKind, read_object};
use diagnose::manifests::helper::{
    Helper, HelperBuilder, HelperKind, PodTemplateError, TemporaryServerVolume, clone_claim_spec,
    requested_claim_size,
};
use diagnose::operation::lock::{Conflict, ensure_unlocked};
use execute::operation::journal::{record_backup, record_backup_test};
use model::backup::encryption::KeySource;
use model::backup::place::BackupLocation;
use model::backup::{BackupDescription, LastBackup};
use model::cluster::snapshot::Snapshot;
use model::failure::{Failure, FailureKind};
use model::kubernetes::target_name::TargetName;
use model::kubernetes::{Pod, Workload};
use model::names::Target;
use observe::ObserveOptions;
use observe::volumes::new_volume::provisioned_spec;

use super::helper_pod::{helper_name_suffix, with_helper_pod};
use crate::common::cluster::{connect_for_checks, select_target_to_change};
use crate::flags::backup::HelperPodArgs;
use crate::flags::global::GlobalArgs;

/// Why the manifest of a helper pod for a backup cannot be built.
#[derive(Debug, thiserror::Error)]
pub enum BackupHelperError {
    #[error(transparent)]
    InvalidPodTemplate(#[from] PodTemplateError),
    #[error("{stateful_set} has no PVC whose storage class could restore the snapshot")]
    NoStorageClass { stateful_set: String },
}

impl From<BackupHelperError> for Failure {
    fn from(error: BackupHelperError) -> Self {
        Self::new(
            FailureKind::Other,
            format!("no helper pod can be made: {error}"),
        )
    }
}

/// A connection to one cluster, with the StatefulSet whose pod template is used for helper pods.
pub struct ClusterHandle<'a> {
    pub api: Api,
    pub target: Target,
    pub process: &'a Process,
    pub(super) backup_key: Option<KeySource>,
    pub stateful_set: Workload,
    /// The complete StatefulSet, as the API server returned it.
    pub workload_json: Value,
}

impl<'a> ClusterHandle<'a> {
    /// Connects to the API server, and finds the cluster to work on. If the user has not named one,
    /// the cluster `origin_name` is preferred. That is the cluster from which the backup was taken.
    pub async fn find(
        global: &GlobalArgs,
        requested_name: Option<&TargetName>,
        origin_name: Option<&str>,
        process: &'a Process,
    ) -> Result<Self, Failure> {
        let api = connect_for_checks(global, process).await?;

        let target = match (requested_name, origin_name) {
            (None, Some(name)) if get_workload(&api, api.namespace(), name).await.is_ok() => {
                Target {
                    namespace: api.namespace().to_owned(),
                    name: name.to_owned(),
                }
            }
            (requested_name, _) => {
                select_target_to_change(&api, requested_name, false, process.terminal).await?
            }
        };

        Ok(Self {
            backup_key: global.backup_key.clone(),
            ..Self::new(api, target, process).await?
        })
    }

    pub async fn new(api: Api, target: Target, process: &'a Process) -> Result<Self, Failure> {
        let finding = find_workload(&api, &target.namespace, &target.name);
        let (stateful_set, workload_json) = Box::pin(finding).await?;
        Ok(Self {
            api,
            target,
            process,
            backup_key: None,
            stateful_set,
            workload_json,
        })
    }

    fn helper_builder(&self) -> HelperBuilder<'_> {
        HelperBuilder {
            set: &self.stateful_set,
            pod_template: &self.workload_json["spec"]["template"],
        }
    }

    /// Builds a helper that mounts a PVC with backups.
    pub fn pvc_helper(&self, claim: &str, is_writable: bool) -> Result<Helper, BackupHelperError> {
        self.helper_builder()
            .backup_storage_helper(&helper_name_suffix(self.process), claim, is_writable)
            .map_err(BackupHelperError::InvalidPodTemplate)
    }

    /// Builds the helper pod in which a temporary MariaDB server is started on the data of a
    /// backup.
    pub async fn temporary_server_helper(
        &self,
        place: &BackupLocation,
        backup: &BackupDescription,
        image: Option<&str>,
    ) -> Result<Helper, BackupHelperError> {
        let volume_snapshot = if let BackupLocation::Snapshot(name) = place {
            Some((name.as_str(), backup.file.size_bytes))
        } else {
            None
        };

        let volume = match self.data_pvc_spec(volume_snapshot.is_some()).await {
            Some(spec) => {
                TemporaryServerVolume::Ephemeral(clone_claim_spec(&spec, volume_snapshot))
            }
            None if volume_snapshot.is_none() => TemporaryServerVolume::NodeDisk,
            None => {
                return Err(BackupHelperError::NoStorageClass {
                    stateful_set: self.stateful_set.name.clone(),
                });
            }
        };

        self.helper_builder()
            .temporary_server_helper(
                &helper_name_suffix(self.process),
                &volume,
                if let BackupLocation::Pvc(on_pvc) = place {
                    Some(&on_pvc.pvc_name)
                } else {
                    None
                },
                image,
            )
            .map_err(BackupHelperError::InvalidPodTemplate)
    }

    /// Returns the spec of a member's data PVC. The member's largest PVC is assumed to hold the
    /// data. The PVC itself is read, because it may have been expanded beyond the size in the claim
    /// template.
    async fn data_pvc_spec(&self, is_for_snapshot: bool) -> Option<Value> {
        let templates = self.workload_json["spec"]["volumeClaimTemplates"]
            .as_array()
            .into_iter()
            .flatten();
        let mut claims: Vec<Value> = templates.cloned().collect();

        let named_claims = self
            .stateful_set
            .pod_layout
            .shared_pvcs_by_volume
            .values()
            .filter(|_| self.stateful_set.claim_template_names.is_empty())
            .cloned();
        for name in self
            .stateful_set
            .claim_names(self.stateful_set.first_ordinal())
            .chain(named_claims)
        {
            let claim = read_object(
                &self.api,
                ResourceKind::Claims,
                &self.target.namespace,
                &name,
            )
            .await;
            claims.extend(claim);
        }

        let largest = claims
            .iter()
            .max_by_key(|it| requested_claim_size(&it["spec"]))?;
        // No other class or disk can restore a snapshot.
        if is_for_snapshot {
            return Some(largest["spec"].clone()).filter(|it| it["storageClassName"] != "");
        }
        provisioned_spec(&self.api, largest).await
    }

    /// Reads the description of a backup, without reading the backup itself.
    pub async fn read_backup_description(
        &self,
        place: &BackupLocation,
    ) -> Result<BackupDescription, Failure> {
        self.storage_opener(&HelperPodArgs::default())
            .read_backup_description(place)
            .await
    }

    /// Observes the cluster as `status` does, including the record of its last backup.
    pub async fn observe(&self, pod_timeout: Duration) -> Result<Snapshot, Failure> {
        let observe_options = ObserveOptions::new(pod_timeout, self.process.clock);
        Box::pin(observe::observe_with_journal(
            &self.api,
            &self.target,
            observe_options,
        ))
        .await
    }

    /// Whether the cluster is seen to have no unfinished operation.
    pub async fn is_known_to_be_idle(&self, pod_timeout: Duration) -> bool {
        self.observe(pod_timeout)
            .await
            .is_ok_and(|it| ensure_unlocked(&it, Conflict::Unfinished).is_ok())
    }

    /// Observes the cluster, including the start positions of its binary logs.
    pub async fn observe_with_binary_logs(
        &self,
        pod_timeout: Duration,
    ) -> Result<Snapshot, Failure> {
        let mut snapshot = self.observe(pod_timeout).await?;
        let observe_options = ObserveOptions::new(pod_timeout, self.process.clock);
        Box::pin(observe::add_binlog_starts_including_galera(
            &self.api,
            &mut snapshot,
            observe_options,
        ))
        .await;
        Ok(snapshot)
    }

    /// Records a backup as the cluster's latest one, so that `status` can show it.
    pub async fn record_last_backup(
        &self,
        place: &BackupLocation,
        backup: &BackupDescription,
    ) -> Result<(), ChangeFailure> {
        let path = if let BackupLocation::Local(path) = place {
            std::path::absolute(path).ok()
        } else {
            None
        };

        let last = LastBackup {
            location: path.map_or_else(|| place.to_string(), |path| path.display().to_string()),
            local_host: matches!(place, BackupLocation::Local(_)).then(|| self.process.who.clone()),
            method: backup.method,
            as_of: backup.as_of(),
            size_bytes: backup.file.known_size(),
            description: Some(Box::new(backup.without_databases())),
        };
        record_backup(&self.api, &self.target, &self.stateful_set, &last).await
    }

    /// Records that a backup has passed a restore test, if it is one of this cluster and the user may.
    pub async fn record_restore_test(&self, backup: &BackupDescription) {
        let is_own = backup.origin.as_ref().is_some_and(|origin| {
            origin.namespace == self.target.namespace && origin.name == self.target.name
        });
        if is_own && !backup.is_incomplete {
            let now = self.process.clock.now();
            record_backup_test(&self.api, &self.target, &self.stateful_set, now)
                .await
                .ok();
        }
    }

    /// Runs `work` with the pod of a helper, which is always removed afterwards.
    pub async fn run_in_helper_pod<T, F>(
        &self,
        helper: Helper,
        args: &HelperPodArgs,
        work: impl FnOnce(Pod) -> F,
    ) -> Result<T, Failure>
    where
        F: Future<Output = Result<T, Failure>>,
    {
        let larger = helper
            .with_more_memory()
            .filter(|it| it.kind == HelperKind::TemporaryServer);
        let candidates = Vec::from_iter(larger.into_iter().chain([helper]));
        with_helper_pod(&self.api, self.process, &candidates, args.timeout, work).await
    }
}

pub async fn connect_to_api(global: &GlobalArgs, process: &Process) -> Result<Api, Failure> {
    let flags = (&global.connection).into();
    connect(&flags, &process.env, process.home.as_deref()).await
}
