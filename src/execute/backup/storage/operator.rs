//! Reads where and how an object of mariadb-operator stores its backups.

use serde_json::Value;

use api::Api;
use api::objects::{NamespaceScope, list_backup_runs, parse_operator_backup};
use api::writes::{ChangeFailure, ResourceKind, read_object};
use diagnose::backup::operator_source::{BackupRunHistory, parse_bucket_settings, storage_folder};
use model::backup::StoredBackupFile;
use model::backup::place::{BackupLocation, BucketSettings, OperatorBackupName};
use model::fact::Fact;
use model::failure::Failure;
use model::operator::{BackupRun, OperatorApiGroup};

use super::StorageError;

/// A `Backup` or `PhysicalBackup` object of mariadb-operator, read to find out where it stores its
/// files.
pub struct OperatorBackupStorage<'a> {
    api: &'a Api,
    object_name: &'a OperatorBackupName,
    manifest: Value,
}

impl<'a> OperatorBackupStorage<'a> {
    /// Reads the object from the API server.
    ///
    /// # Errors
    /// If it exists in no API group of the operator, or cannot be read.
    pub async fn read(api: &'a Api, object_name: &'a OperatorBackupName) -> Result<Self, Failure> {
        let namespace = api.namespace();
        let kind = object_name.kind;
        for group in OperatorApiGroup::ALL {
            match read_object(
                api,
                ResourceKind::Backups(group, kind),
                namespace,
                &object_name.name,
            )
            .await
            {
                Ok(manifest) => {
                    return Ok(Self {
                        api,
                        object_name,
                        manifest,
                    });
                }
                Err(ChangeFailure::NotFound) => {}
                // A role for the current operator need not cover its other API groups.
                Err(ChangeFailure::Forbidden(_)) if group != OperatorApiGroup::MariaDb => {}
                Err(denied) => return Err(StorageError::RequestFailed(denied).into()),
            }
        }

        let kind = kind.kind_name();
        let name = &object_name.name;
        let message = format!(
            "there is no {kind} {name} in namespace {namespace}, and no local file {object_name}"
        );
        Err(Failure::not_found(message)
            .with_hint("`backup show` lists the backup objects of a cluster"))
    }

    /// Returns the folder in which the object stores its backups.
    ///
    /// # Errors
    /// If its storage is not a PVC, a bucket or a VolumeSnapshot.
    pub fn backup_folder(&self) -> Result<BackupLocation, Failure> {
        storage_folder(self.object_name, &self.manifest["spec"]).map_err(|error| {
            Failure::usage(error.to_string())
                .with_hint("create a PVC for that volume, and name pvc/NAME/FILE")
        })
    }

    /// Finds the newest complete backup among `files`, which are the files in the folder of the
    /// operator's backup object.
    ///
    /// # Errors
    /// If there is none, or the Jobs that show which files are complete cannot be listed.
    pub async fn newest_complete_backup(
        &self,
        folder: &BackupLocation,
        files: &[StoredBackupFile],
    ) -> Result<BackupLocation, Failure> {
        let unreadable = || Failure::other(format!("{} is not readable", self.object_name));
        let mut backup =
            parse_operator_backup(&self.manifest, self.object_name.kind).ok_or_else(unreadable)?;

        let jobs =
            list_backup_runs(self.api, NamespaceScope::Namespace(self.api.namespace())).await;
        let jobs = jobs
            .as_result()
            .map_err(|why| StorageError::BackupJobsNotListed(why.clone()))?;
        let own_runs = jobs
            .values()
            .flatten()
            .filter(|(owner, _)| owner.refers_to(&backup));
        let runs: Vec<BackupRun> = own_runs.map(|(_, run)| run.clone()).collect();
        backup.runs = Fact::Known(runs.clone());

        let history = BackupRunHistory {
            backup_object: self.object_name,
            runs: &runs,
            single_run_succeeded_at: backup.last_success().filter(|_| backup.schedule.is_none()),
        };
        let may_have_files = backup.schedule.is_some() || history.single_run_succeeded_at.is_some();
        let newest = history
            .newest_complete_file(folder, files)
            .filter(|_| may_have_files);

        let newest = newest.ok_or_else(|| {
            let message = format!("{} has no complete backup in {folder}", self.object_name);
            Failure::not_found(message).with_hint(format!(
                "`backup list {}` shows its files",
                self.object_name
            ))
        })?;
        Ok(folder.join(&newest.name))
    }

    #[must_use]
    pub(crate) fn bucket_settings(&self) -> BucketSettings {
        parse_bucket_settings(&self.manifest["spec"])
    }
}
