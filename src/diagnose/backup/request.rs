//! What the flags of `backup create` ask for.

use anyhow::bail;
use jiff::Timestamp;

use model::backup::BackupCreationMethod;
use model::backup::encryption::EncryptionFormat;
use model::backup::format::FileFormat;
use model::backup::place::{BackupLocation, NewBackupDestination};

pub struct BackupRequest<'a> {
    pub destination: Option<&'a NewBackupDestination>,
    pub method: Option<BackupCreationMethod>,
    pub has_source_flag: bool,
    pub has_database_flag: bool,
    pub has_snapshot_class_flag: bool,
    pub has_no_accounts_flag: bool,
    pub is_encrypted: bool,
}

impl BackupRequest<'_> {
    /// Returns the backup method that the flags select.
    ///
    /// # Errors
    /// If the flags contradict each other.
    pub fn resolve_method(&self) -> anyhow::Result<BackupCreationMethod> {
        let is_to_snapshot = matches!(
            self.destination,
            Some(NewBackupDestination::BackupLocation(
                BackupLocation::Snapshot(_)
            ))
        );
        let method = match self.method {
            Some(method) => method,
            None if is_to_snapshot => BackupCreationMethod::Snapshot,
            None => BackupCreationMethod::Logical,
        };

        let describes_backup =
            self.method.is_some() || self.has_source_flag || self.has_database_flag;
        if matches!(
            self.destination,
            Some(NewBackupDestination::OperatorObject(..))
        ) && describes_backup
        {
            bail!(
                "the object of mariadb-operator describes the backup: leave out --method, --from and -D"
            )
        } else if self.destination.is_some()
            && is_to_snapshot != (method == BackupCreationMethod::Snapshot)
        {
            bail!(
                "--method snapshot and --to volumesnapshot/NAME belong together: leave out one of the flags"
            )
        } else if self.has_snapshot_class_flag && method != BackupCreationMethod::Snapshot {
            bail!("--snapshot-class requires --method snapshot")
        } else if method != BackupCreationMethod::Logical && self.has_database_flag {
            bail!(
                "a physical backup or a snapshot contains all databases: leave out -D, or use --method logical"
            )
        } else if self.has_no_accounts_flag
            && (method != BackupCreationMethod::Logical
                || matches!(
                    self.destination,
                    Some(NewBackupDestination::OperatorObject(..))
                ))
        {
            bail!(
                "--no-accounts requires a logical backup to a file: all other backups contain the accounts"
            )
        } else if self.is_encrypted
            && (method == BackupCreationMethod::Snapshot
                || matches!(
                    self.destination,
                    Some(NewBackupDestination::OperatorObject(..))
                ))
        {
            bail!(
                "snapshots and the backups of mariadb-operator cannot be encrypted: name a file, a PVC or a bucket"
            )
        } else if !self.is_encrypted
            && matches!(self.destination, Some(NewBackupDestination::BackupLocation(it)) if EncryptionFormat::from_file_name(&it.path()).is_some())
        {
            bail!("that is the name of an encrypted file: add --encrypt-with KEY")
        } else {
            Ok(method)
        }
    }
}

/// Returns the location of a new backup. If `requested` names a file, that is used. Otherwise the
/// file name is built from the cluster name and the time.
#[must_use]
pub fn choose_backup_location(
    requested: Option<BackupLocation>,
    method: BackupCreationMethod,
    is_encrypted: bool,
    cluster: &str,
    now: Timestamp,
) -> BackupLocation {
    let extension = FileFormat::default_extension(method);
    let suffix = if is_encrypted { ".age" } else { "" };
    let name = format!(
        "{cluster}-{}{extension}{suffix}",
        now.strftime("%Y%m%dT%H%M%SZ")
    );
    match requested {
        Some(place) if !place.is_folder() => place,
        _ if method == BackupCreationMethod::Snapshot => {
            BackupLocation::Snapshot(name.to_lowercase())
        }
        Some(folder) => folder.join(&name),
        None => BackupLocation::Local(name.into()),
    }
}
