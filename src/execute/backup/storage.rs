//! Where backups are kept: one interface, and one implementation for each kind of place.
//!
//! A path is relative to its storage, and has `/` between folders: a local path, a path on a PVC,
//! the key of an object, or the name of a snapshot. The description of `FILE` is `FILE.json`.

pub mod configured;
mod detect;
pub mod encryption;
mod error;
pub mod local;
pub mod object;
pub mod operator;
pub mod pvc;
pub mod snapshot;
pub mod stream;

use std::io::{self, Write};

use async_trait::async_trait;
use sha2::{Digest as _, Sha256};

use model::backup::{
    BackupCreationMethod, BackupDescription, StoredBackupFile, parse_description_json,
};
use sql::quote::to_hex;

pub use error::StorageError;

/// The size and the SHA-256 of a whole file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileChecksum {
    pub size: u64,
    pub sha256: String,
}

/// A place where backups are stored: a local disk, a PVC, a bucket, or the VolumeSnapshots of a
/// namespace.
#[async_trait(?Send)]
pub trait Storage {
    /// Returns the name of the file at `path` for messages.
    fn display_name(&self, path: &str) -> String;

    /// Lists the files directly in `folder`, with names relative to it. Description files are not
    /// listed. A folder that does not exist is empty.
    async fn list_files(&self, folder: &str) -> Result<Vec<StoredBackupFile>, StorageError>;

    /// Lists the files that `backup list` shows for `path`.
    async fn list_backups(&self, path: &str) -> Result<Vec<StoredBackupFile>, StorageError> {
        self.list_files(path).await
    }

    /// Returns the file at `path` with its description, or `None` if it does not exist.
    async fn find_file(&self, path: &str) -> Result<Option<StoredBackupFile>, StorageError>;

    /// Passes the whole file to `sink`.
    async fn read_file(
        &self,
        path: &str,
        sink: &mut dyn Write,
    ) -> Result<FileChecksum, StorageError>;

    /// Computes the checksum of a file. `report_bytes` receives the number of bytes that have
    /// reached this machine.
    async fn compute_checksum(
        &self,
        path: &str,
        report_bytes: &mut dyn FnMut(u64),
    ) -> Result<FileChecksum, StorageError> {
        self.read_file(path, &mut CountingWriter::new(io::sink(), report_bytes))
            .await
    }

    /// Starts writing a file, and creates its folders. An existing file is replaced when the new
    /// one is finished. `expected_size` may be a rough estimate. Only one file is written at a
    /// time.
    async fn create_file<'s>(
        &'s self,
        path: &str,
        expected_size: u64,
    ) -> Result<Box<dyn FileWriter + 's>, StorageError>;

    /// Deletes one file, if it exists.
    async fn delete_file(&self, path: &str) -> Result<(), StorageError>;

    /// Deletes a folder with the files directly in it, if it exists.
    async fn delete_folder(&self, folder: &str) -> Result<(), StorageError>;

    /// Removes what an unfinished [`FileWriter`] left behind.
    async fn discard_unfinished_file(&self) {}

    /// Whether the paths of this storage are paths on this machine.
    fn is_local(&self) -> bool {
        false
    }

    /// Returns this storage as a PVC storage, or `None` for other kinds. Callers use it to send a
    /// backup directly from a server to the PVC's helper pod.
    fn as_pvc(&self) -> Option<&pvc::PvcStorage<'_>> {
        None
    }

    /// Returns the description of a backup. If there is none, it is derived from the first bytes of
    /// the file.
    async fn describe_backup(&self, path: &str) -> Result<BackupDescription, StorageError> {
        let file = self.require_file(path).await?;
        if let Some(backup) = file.description {
            return Ok(backup);
        }

        if file.is_incomplete {
            return Err(StorageError::UnusableBackup(format!(
                "{} is incomplete: the program that wrote it did not finish",
                self.display_name(path)
            )));
        }

        let method = self.detect_method(path).await?.ok_or_else(|| {
            let name = self.display_name(path);
            StorageError::UnusableBackup(format!(
                "{name} is neither a dump in SQL nor a backup of mariadb-backup"
            ))
        })?;
        Ok(BackupDescription::from_foreign_file(
            method,
            file.modified,
            file.size_bytes,
        ))
    }

    /// Detects the backup method from the content of a file. Returns `None` if it is not a backup.
    async fn detect_method(
        &self,
        path: &str,
    ) -> Result<Option<BackupCreationMethod>, StorageError> {
        detect::detect_method(
            &self.display_name(path),
            detect::read_head(self, path).await?,
        )
    }

    /// Like [`Self::find_file`], but a missing file is an error.
    async fn require_file(&self, path: &str) -> Result<StoredBackupFile, StorageError> {
        let found = self.find_file(path).await?;
        found.ok_or_else(|| StorageError::NotFound(self.display_name(path)))
    }

    /// Writes a small file.
    async fn write_file(&self, path: &str, contents: &[u8]) -> Result<(), StorageError> {
        let mut writer = self.create_file(path, contents.len() as u64).await?;
        writer.write(contents).await?;
        writer.finish().await
    }

    async fn write_description(
        &self,
        path: &str,
        backup: &BackupDescription,
    ) -> Result<(), StorageError> {
        let text = description_json(backup);
        self.write_file(&description_path(path), text.as_bytes())
            .await
    }

    /// Deletes a backup, its stored binary logs and its description.
    async fn delete_backup(&self, path: &str) -> Result<(), StorageError> {
        // The file is deleted after its logs: as long as it is listed, the deletion can be
        // repeated.
        self.delete_folder(&format!("{path}.binlogs")).await?;
        self.delete_file(path).await?;
        self.delete_file(&description_path(path)).await
    }

    /// Returns the description of a backup, after verifying the file's checksum if the description
    /// has one.
    async fn verify_backup(
        &self,
        path: &str,
        report_bytes: &mut dyn FnMut(u64),
    ) -> Result<BackupDescription, StorageError> {
        let backup = self.describe_backup(path).await?;
        if backup.file.sha256.is_some() {
            let checksum = self.compute_checksum(path, report_bytes).await?;
            checksum.ensure_matches(&self.display_name(path), &backup)?;
        }
        Ok(backup)
    }
}

/// A file that is being written. The file appears under its name only when it is finished.
#[async_trait(?Send)]
pub trait FileWriter {
    async fn write(&mut self, bytes: &[u8]) -> Result<(), StorageError>;

    async fn finish(self: Box<Self>) -> Result<(), StorageError>;
}

impl FileChecksum {
    /// Checks that the file `name` has the size and checksum that `backup` describes.
    pub fn ensure_matches(
        &self,
        name: &str,
        backup: &BackupDescription,
    ) -> Result<(), StorageError> {
        let compared = backup
            .file
            .verify_size_and_checksum(name, self.size, &self.sha256);
        compared.map_err(|error| StorageError::UnusableBackup(error.to_string()))
    }
}

/// Computes a [`FileChecksum`] incrementally.
#[derive(Default)]
pub struct ChecksumHasher {
    digest: Sha256,
    size: u64,
}

impl ChecksumHasher {
    pub fn update(&mut self, bytes: &[u8]) {
        self.digest.update(bytes);
        self.size += bytes.len() as u64;
    }

    #[must_use]
    pub const fn size(&self) -> u64 {
        self.size
    }

    #[must_use]
    pub fn finish(self) -> FileChecksum {
        FileChecksum {
            size: self.size,
            sha256: to_hex(&self.digest.finalize()),
        }
    }
}

/// A writer that computes the checksum of what has passed.
pub(crate) struct HashingWriter<W> {
    inner: W,
    hasher: ChecksumHasher,
}

impl<W> HashingWriter<W> {
    pub(crate) fn new(inner: W) -> Self {
        let hasher = ChecksumHasher::default();
        Self { inner, hasher }
    }

    pub(crate) fn finish(self) -> FileChecksum {
        self.hasher.finish()
    }
}

impl<W: Write> Write for HashingWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.inner.write(bytes)?;
        self.hasher.update(&bytes[..written]);
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}

/// A writer that reports how many bytes have passed.
pub struct CountingWriter<W, F> {
    inner: W,
    report_bytes: F,
    bytes_written: u64,
}

impl<W, F> CountingWriter<W, F> {
    pub const fn new(inner: W, report_bytes: F) -> Self {
        Self {
            inner,
            report_bytes,
            bytes_written: 0,
        }
    }
}

impl<W: Write, F: FnMut(u64)> Write for CountingWriter<W, F> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.inner.write(bytes)?;
        self.bytes_written += written as u64;
        (self.report_bytes)(self.bytes_written);
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}

fn description_path(path: &str) -> String {
    format!("{path}.json")
}

fn description_json(backup: &BackupDescription) -> String {
    serde_json::to_string_pretty(backup).expect("a description has only string keys") + "\n"
}

/// Parses the JSON description of a backup. `name` is the backup's name in error messages.
fn parse_description(name: &str, text: &str) -> Result<BackupDescription, StorageError> {
    parse_description_json(text)
        .map_err(|why| StorageError::UnusableBackup(format!("{name}.json {why}")))
}
