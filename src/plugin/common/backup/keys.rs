//! Finds the key of an encrypted backup.

use execute::backup::storage::encryption::BackupKey;
use execute::backup::storage::{Storage, StorageError};
use model::backup::BackupDescription;
use model::backup::encryption::KeySource;
use model::backup::place::BackupLocation;
use model::failure::Failure;

use super::storages::StorageOpener;

impl StorageOpener<'_> {
    pub async fn read_key(&self, source: &KeySource, named_by: &str) -> Result<BackupKey, Failure> {
        BackupKey::read(source, named_by, self.api()).await
    }

    /// Returns `None` if the backup is not encrypted. One without a description may be, if the user names a key.
    pub async fn key_for(
        &self,
        place: &BackupLocation,
        backup: Option<&BackupDescription>,
    ) -> Result<Option<BackupKey>, Failure> {
        let key = match (backup.map(|it| &it.encryption), self.named_key()) {
            (Some(None), _) | (None, None) => return Ok(None),
            (_, Some(source)) => self.read_key(source, "--decrypt-with").await?,
            (Some(Some(encryption)), None) => {
                let required = Failure::from(StorageError::KeyRequired(place.to_string()));
                let Some(secret) = encryption
                    .key_secret
                    .as_ref()
                    .and_then(|it| it.parse().ok())
                else {
                    return Err(required);
                };
                self.read_key(&KeySource::Secret(secret), "its description")
                    .await
                    .map_err(|it| required.with_detail(&it.message))?
            }
        };
        key.ensure_private()?;
        Ok(Some(key))
    }

    /// Like [`Storage::describe_backup`], and proves the key of an encrypted backup.
    pub async fn describe_with_key(
        &self,
        storage: &dyn Storage,
        place: &BackupLocation,
    ) -> Result<(BackupDescription, Option<BackupKey>), Failure> {
        let path = place.path();
        let described = storage.describe_backup(&path).await;
        let Some(key) = self.key_for(place, described.as_ref().ok()).await? else {
            return Ok((described?, None));
        };
        let file = storage.require_file(&path).await?;
        let backup = match (described, key.inspect(storage, &path).await?) {
            (Err(_), Some(method)) => {
                BackupDescription::from_foreign_file(method, file.modified, file.size_bytes)
                    .with_encryption(Some(key.description()))
            }
            (described, _) => described?,
        };
        Ok((backup, Some(key)))
    }
}
