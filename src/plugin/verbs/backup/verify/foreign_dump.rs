//! Verifies a dump that has no description, and therefore no checksum.

use std::path::{Path, PathBuf};

use execute::backup::reader::read_dump;
use execute::backup::storage::encryption::BackupKey;
use execute::backup::storage::local::download_backup;
use execute::backup::storage::{Storage, StorageError};
use model::backup::StoredBackupFile;
use model::backup::place::BackupLocation;
use sql::dump::DumpError;
use sql::dump::inventory::DumpInventory;

/// Reads a dump to its end, and returns `true` if it has the closing line that proves it complete.
/// Only mariadb-dump and mysqldump write such a line; mydumper records row counts instead.
pub(super) async fn check_dump_is_complete(
    storage: &dyn Storage,
    place: &BackupLocation,
    file: &StoredBackupFile,
    key: Option<&BackupKey>,
    report_bytes: impl FnMut(u64),
) -> Result<bool, StorageError> {
    if let BackupLocation::Local(path) = place
        && key.is_none()
    {
        return check_local_dump_is_complete(place, path.clone()).await;
    }

    // The folder for temporary files is often small.
    let folder = tempfile::tempdir_in(".").or_else(|_| tempfile::tempdir());
    let folder = folder.map_err(StorageError::DestinationWriteFailed)?;
    let copy = folder.path().join("dump");
    download_backup(storage, file, key, &copy, report_bytes).await?;
    check_local_dump_is_complete(place, copy).await
}

async fn check_local_dump_is_complete(
    place: &BackupLocation,
    path: PathBuf,
) -> Result<bool, StorageError> {
    let unusable = |error: &dyn std::fmt::Display| {
        StorageError::UnusableBackup(format!("{place} cannot be restored: {error}"))
    };
    let read = tokio::task::spawn_blocking(move || is_proven_complete(&path)).await;
    read.map_err(|error| unusable(&error))?
        .map_err(|error| unusable(&error))
}

fn is_proven_complete(path: &Path) -> Result<bool, DumpError> {
    Ok(DumpInventory::scan(read_dump(path)?)?.is_proven_complete())
}
