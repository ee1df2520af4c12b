//! Makes a backup readable for a temporary server. One that is encrypted or in a bucket is copied to
//! this machine first.

use std::path::Path;

use execute::backup::storage::StorageError;
use model::backup::BackupDescription;
use model::backup::encryption::EncryptionFormat;
use model::backup::place::BackupLocation;
use model::failure::Failure;

use super::cluster::ClusterHandle;
use super::storages::{LocalBackup, StorageOpener};
use crate::output::Printer;

/// A backup that a temporary server can read: on a volume that a helper pod can mount, or in a
/// local file. A local copy is deleted when this is dropped.
pub struct AccessibleBackup {
    pub readable_location: BackupLocation,
    /// Where the backup is stored permanently.
    pub original_location: BackupLocation,
    local_file: Option<LocalBackup>,
}

impl AccessibleBackup {
    /// Returns the name of the cluster that was backed up. Returns `None` unless the backup is on
    /// this machine (as a local file or a downloaded copy) and its description names the cluster.
    pub fn origin_cluster_name(&self) -> Option<&str> {
        let backup = self.local_file.as_ref()?.description.as_ref()?;
        Some(&backup.origin.as_ref()?.name)
    }

    /// Describes the file that the server reads.
    pub async fn describe(
        &self,
        cluster: &ClusterHandle<'_>,
    ) -> Result<BackupDescription, Failure> {
        let backup = cluster
            .read_backup_description(&self.readable_location)
            .await?;
        match backup.encryption {
            Some(_) => Err(StorageError::KeyRequired(self.original_location.to_string()).into()),
            None => Ok(backup),
        }
    }

    /// Leaves a local copy on this machine.
    pub fn keep_on_disk(self) {
        if let Some(mut file) = self.local_file {
            file.keep_on_disk();
        }
    }

    /// Makes a backup readable for a temporary server. A backup in a bucket is downloaded to the
    /// current folder, and a local backup has its checksum verified.
    pub async fn prepare(
        place: &BackupLocation,
        storages: &StorageOpener<'_>,
        printer: &mut Printer,
    ) -> Result<Self, Failure> {
        let place = &storages.resolve_backup(place).await?;
        let may_be_encrypted = storages.named_key().is_some()
            || EncryptionFormat::from_file_name(&place.path()).is_some();
        if matches!(place, BackupLocation::Snapshot(_))
            || matches!(place, BackupLocation::Pvc(_)) && !may_be_encrypted
        {
            return Ok(Self {
                readable_location: place.clone(),
                original_location: place.clone(),
                local_file: None,
            });
        }

        let local = storages
            .fetch_local_backup(place, Path::new(""), printer)
            .await?;
        Ok(Self {
            readable_location: BackupLocation::Local(local.path.clone()),
            original_location: place.clone(),
            local_file: Some(local),
        })
    }
}

pub fn unusable_backup_failure(reason: String) -> Failure {
    Failure::other(reason).with_hint("if this repeats, do not rely on this backup: make a new one")
}
