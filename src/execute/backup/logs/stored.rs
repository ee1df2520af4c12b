//! The binary logs that are stored beside a backup, in the folder `FILE.binlogs`.

use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use jiff::Timestamp;

use model::backup::StoredBackupFile;
use model::backup::settings::{SETTINGS_FILE_PREFIX, ServerSettings};
use model::replication::log_summary::{
    BINLOG_FOLDER_EXTENSION, LAST_COPY_TIME_FILE_NAME, StoredLogName,
};

use crate::backup::storage::ChecksumHasher;
use crate::backup::storage::Storage;
use crate::backup::storage::encryption::BackupKey;
use crate::backup::storage::local::download_backup;

use super::BinlogError;

const UPLOAD_BUFFER_SIZE: usize = 1 << 20;

pub struct StoredBinlogs<'a> {
    storage: &'a dyn Storage,
    folder: String,
    key: Option<BackupKey>,
}

impl<'a> StoredBinlogs<'a> {
    /// Refers to the stored logs of the backup at `path`.
    #[must_use]
    pub fn for_backup(storage: &'a dyn Storage, path: &str) -> Self {
        Self {
            storage,
            key: None,
            folder: format!("{path}{BINLOG_FOLDER_EXTENSION}"),
        }
    }

    /// The logs of an encrypted backup are encrypted with its key.
    #[must_use]
    pub fn with_key(self, key: Option<BackupKey>) -> Self {
        Self { key, ..self }
    }

    /// Returns the name of the folder for messages.
    #[must_use]
    pub fn display_name(&self) -> String {
        self.storage.display_name(&self.folder)
    }

    /// Lists the stored logs, sorted by server and number.
    pub(super) async fn list_names(&self) -> Result<Vec<StoredLogName>, BinlogError> {
        let files = self.storage.list_files(&self.folder).await?;
        let mut names: Vec<_> = files
            .iter()
            .filter_map(|file| StoredLogName::parse(&file.name))
            .collect();
        names.sort();
        Ok(names)
    }

    /// Returns the start time of the last finished copy of binary logs to this folder. `None` if no
    /// copy has finished, or the file with that time is damaged.
    pub async fn last_copied_at(&self) -> Result<Option<Timestamp>, BinlogError> {
        let path = self.path_of(LAST_COPY_TIME_FILE_NAME);
        if self.storage.find_file(&path).await?.is_none() {
            return Ok(None);
        }

        let mut text = Vec::new();
        self.storage.read_file(&path, &mut text).await?;
        Ok(String::from_utf8_lossy(&text).trim().parse().ok())
    }

    pub(super) async fn save_copy_time(&self, started_at: Timestamp) -> Result<(), BinlogError> {
        Ok(self
            .storage
            .write_file(
                &self.path_of(LAST_COPY_TIME_FILE_NAME),
                format!("{started_at}\n").as_bytes(),
            )
            .await?)
    }

    pub(super) async fn read_settings(&self) -> Result<Vec<ServerSettings>, BinlogError> {
        let mut found = Vec::new();
        for file in self.storage.list_files(&self.folder).await? {
            if file.name.starts_with(SETTINGS_FILE_PREFIX) && !file.is_incomplete {
                let mut text = Vec::new();
                self.storage
                    .read_file(&self.path_of(&file.name), &mut text)
                    .await?;
                found.push(ServerSettings(
                    String::from_utf8_lossy(&text).trim().to_owned(),
                ));
            }
        }
        Ok(found)
    }

    pub(super) async fn save_settings(&self, settings: &ServerSettings) -> Result<(), BinlogError> {
        let start = settings.started_at().unwrap_or_default().as_second();
        let path = self.path_of(&format!("{SETTINGS_FILE_PREFIX}{start}"));
        Ok(self
            .storage
            .write_file(&path, settings.0.as_bytes())
            .await?)
    }

    /// Returns a local file with this log: the stored file itself, or a copy in `temp_dir`.
    pub(super) async fn local_file(
        &self,
        name: &StoredLogName,
        temp_dir: &Path,
    ) -> Result<PathBuf, BinlogError> {
        let path = self.path_of(&name.file_name());
        if self.storage.is_local() && self.key.is_none() {
            return Ok(path.into());
        }

        let copy = temp_dir.join(name.file_name());
        let file = StoredBackupFile::new(path, 0, Timestamp::UNIX_EPOCH);
        download_backup(self.storage, &file, self.key.as_ref(), &copy, |_| {}).await?;
        Ok(copy)
    }

    /// Stores the local `file` as this log, and returns its size.
    pub(super) async fn store_log(
        &self,
        name: &StoredLogName,
        file: &Path,
    ) -> Result<u64, BinlogError> {
        let mut file = File::open(file)?;
        let size = file.metadata()?.len();
        let mut hasher = ChecksumHasher::default();
        let mut writer = self
            .storage
            .create_file(&self.path_of(&name.file_name()), size)
            .await?;
        if let Some(key) = &self.key {
            writer = key.encrypt(writer, &mut hasher)?;
        }

        let mut buffer = vec![0; UPLOAD_BUFFER_SIZE];
        while let length @ 1.. = file.read(&mut buffer)? {
            writer.write(&buffer[..length]).await?;
        }

        writer.finish().await?;
        Ok(size)
    }

    /// Copies all stored logs to another folder.
    pub async fn copy_to(&self, other: &StoredBinlogs<'_>) -> Result<(), BinlogError> {
        let temp_dir = tempfile::tempdir()?;
        let last_copy = self.last_copied_at().await?;
        for name in self.list_names().await? {
            other
                .store_log(&name, &self.local_file(&name, temp_dir.path()).await?)
                .await?;
        }

        for settings in self.read_settings().await? {
            other.save_settings(&settings).await?;
        }
        match last_copy {
            Some(started_at) => other.save_copy_time(started_at).await,
            None => Ok(()),
        }
    }

    fn path_of(&self, file: &str) -> String {
        format!("{}/{file}", self.folder)
    }
}
