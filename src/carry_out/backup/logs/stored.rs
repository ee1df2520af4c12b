//! The binary logs that are stored beside a backup, in the folder `FILE.binlogs`.

use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use jiff::Timestamp;

use crate::carry_out::backup::storage::Storage;
use crate::model::log_summary::{FOLDER_EXTENSION, StoredLogName, UNTIL_FILE};

use super::LogsError;

const PIECE_SIZE: usize = 1 << 20;

pub struct StoredLogs<'a> {
    storage: &'a dyn Storage,
    folder: String,
}

impl<'a> StoredLogs<'a> {
    /// Those of the backup at `path`.
    #[must_use]
    pub fn of(storage: &'a dyn Storage, path: &str) -> Self {
        Self {
            storage,
            folder: format!("{path}{FOLDER_EXTENSION}"),
        }
    }

    /// How messages name the folder.
    #[must_use]
    pub fn display(&self) -> String {
        self.storage.display(&self.folder)
    }

    /// The logs, by server and number.
    pub(super) async fn names(&self) -> Result<Vec<StoredLogName>, LogsError> {
        let files = self.storage.list(&self.folder).await?;
        let mut names: Vec<_> = files
            .iter()
            .filter_map(|file| StoredLogName::parse(&file.name))
            .collect();
        names.sort();
        Ok(names)
    }

    /// When the last complete copy began. `None`: none has ended, or its record is damaged.
    pub(super) async fn copied(&self) -> Result<Option<Timestamp>, LogsError> {
        let path = self.path(UNTIL_FILE);
        if self.storage.find(&path).await?.is_none() {
            return Ok(None);
        }
        let mut text = Vec::new();
        self.storage.read(&path, &mut text).await?;
        Ok(String::from_utf8_lossy(&text).trim().parse().ok())
    }

    pub(super) async fn record_copy(&self, began: Timestamp) -> Result<(), LogsError> {
        Ok(self
            .storage
            .write(&self.path(UNTIL_FILE), format!("{began}\n").as_bytes())
            .await?)
    }

    /// A local file with this log: the stored one, or a copy in `temporary`.
    pub(super) async fn local_file(
        &self,
        name: &StoredLogName,
        temporary: &Path,
    ) -> Result<PathBuf, LogsError> {
        let path = self.path(&name.file());
        if self.storage.is_local() {
            return Ok(path.into());
        }
        let copy = temporary.join(name.file());
        self.storage.read(&path, &mut File::create(&copy)?).await?;
        Ok(copy)
    }

    /// Stores the local `file` as this log, and returns its size.
    pub(super) async fn store(&self, name: &StoredLogName, file: &Path) -> Result<u64, LogsError> {
        let mut file = File::open(file)?;
        let size = file.metadata()?.len();
        let mut writer = self.storage.create(&self.path(&name.file()), size).await?;
        let mut piece = vec![0; PIECE_SIZE];
        while let length @ 1.. = file.read(&mut piece)? {
            writer.write(&piece[..length]).await?;
        }
        writer.finish().await?;
        Ok(size)
    }

    /// Copies all of them to another folder.
    ///
    /// # Errors
    /// One of the storages has failed.
    pub async fn copy_to(&self, other: &StoredLogs<'_>) -> Result<(), LogsError> {
        let (temporary, copied) = (tempfile::tempdir()?, self.copied().await?);
        for name in self.names().await? {
            other
                .store(&name, &self.local_file(&name, temporary.path()).await?)
                .await?;
        }
        match copied {
            Some(began) => other.record_copy(began).await,
            None => Ok(()),
        }
    }

    fn path(&self, file: &str) -> String {
        format!("{}/{file}", self.folder)
    }
}
