//! Encrypts what a restore saves with the key of its backup, and reads it back for a revert.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;

use tempfile::NamedTempFile;

use api::Api;
use api::writes::ChangeFailure;
use model::backup::BackupFileInfo;
use model::backup::encryption::KeySource;
use plan::operations::restore::logical::job::RestoreJob;

use crate::backup::storage::encryption::BackupKey;
use crate::backup::storage::local::LocalStorage;
use crate::backup::storage::{ChecksumHasher, FileChecksum, Storage as _, StorageError};

/// `None` if the backup is not encrypted.
pub(super) async fn read_key_of(
    api: &Api,
    job: Option<&RestoreJob>,
) -> Result<Option<BackupKey>, ChangeFailure> {
    let Some(source) = job.and_then(|job| job.key_source.as_ref()) else {
        return Ok(None);
    };
    let source: KeySource = source.parse().map_err(rejection)?;
    let key = BackupKey::read(&source, "--decrypt-with", async { Ok(api) }).await;
    key.map(Some).map_err(|failure| rejection(failure.message))
}

pub(super) async fn encrypt_file(
    key: &BackupKey,
    clear: &Path,
    encrypted: &str,
) -> Result<FileChecksum, StorageError> {
    let mut input = File::open(clear).map_err(StorageError::DestinationWriteFailed)?;
    let mut hasher = ChecksumHasher::default();
    let mut writer = key.encrypt(LocalStorage.create_file(encrypted, 0).await?, &mut hasher)?;
    let mut buffer = vec![0; 256 << 10];
    loop {
        match (input.read(&mut buffer)).map_err(StorageError::DestinationWriteFailed)? {
            0 => break,
            length => writer.write(&buffer[..length]).await?,
        }
    }
    writer.finish().await?;
    Ok(hasher.finish())
}

/// Makes a temporary copy beside the saved `file`, and returns it with its size and checksum.
pub(super) async fn decrypt_file(
    key: &BackupKey,
    file: &str,
    saved: &BackupFileInfo,
) -> Result<(NamedTempFile, BackupFileInfo), ChangeFailure> {
    let copy = NamedTempFile::new_in(Path::new(file).with_file_name(".")).map_err(rejection)?;
    let sink = copy.reopen().map_err(rejection)?;
    let checksums = (key.read_file(&LocalStorage, file, sink, |_| {}).await).map_err(rejection)?;
    let FileChecksum { size, sha256 } = checksums.stored;
    (saved.verify_size_and_checksum(file, size, &sha256)).map_err(rejection)?;

    let clear = BackupFileInfo {
        compression: saved.compression,
        size_bytes: checksums.clear.size,
        sha256: Some(checksums.clear.sha256),
    };
    Ok((copy, clear))
}

fn rejection(cause: impl ToString) -> ChangeFailure {
    ChangeFailure::Rejected(cause.to_string())
}
