//! Where backups are kept: one interface, and one implementation for each kind of place.
//!
//! A path is relative to its storage, and has `/` between folders: a local path, a path on a PVC,
//! the key of an object, or the name of a snapshot. The description of `FILE` is `FILE.json`.

pub mod claim;
mod error;
pub mod local;
pub mod object;
pub mod operator;
mod recognise;
pub mod snapshot;
pub mod stream;

use std::io::{self, Write};

use async_trait::async_trait;
use sha2::{Digest as _, Sha256};

use crate::api::transfer::hex;
use crate::model::backup::{Backup, Method, Stored, readable};

pub use error::StorageError;

/// The size and the SHA-256 of a whole file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Checksum {
    pub size: u64,
    pub sha256: String,
}

/// A local disk, a PVC, a bucket, or the VolumeSnapshots of a namespace.
#[async_trait(?Send)]
pub trait Storage {
    /// How a message names the file at `path`.
    fn display(&self, path: &str) -> String;

    /// The files directly in `folder`, named relative to it. Descriptions are not listed as files.
    /// A folder that does not exist is empty.
    async fn list(&self, folder: &str) -> Result<Vec<Stored>, StorageError>;

    /// What `backup list` shows for `path`.
    async fn list_backups(&self, path: &str) -> Result<Vec<Stored>, StorageError> {
        self.list(path).await
    }

    /// The file at `path` with its description, if there is such a file.
    async fn find(&self, path: &str) -> Result<Option<Stored>, StorageError>;

    /// Passes the whole file to `sink`.
    async fn read(&self, path: &str, sink: &mut dyn Write) -> Result<Checksum, StorageError>;

    /// The checksum of a file. `progress` gets the number of bytes that have reached this machine.
    async fn checksum(
        &self,
        path: &str,
        progress: &mut dyn FnMut(u64),
    ) -> Result<Checksum, StorageError> {
        self.read(path, &mut Counted::new(io::sink(), progress))
            .await
    }

    /// Begins a file, and creates its folders. An existing file is replaced when the new one is
    /// finished. `expected_size` may be a rough estimate. Only one file is written at a time.
    async fn create<'s>(
        &'s self,
        path: &str,
        expected_size: u64,
    ) -> Result<Box<dyn FileWriter + 's>, StorageError>;

    /// Deletes one file, if it exists.
    async fn delete_file(&self, path: &str) -> Result<(), StorageError>;

    /// Deletes a folder with the files directly in it, if it exists.
    async fn delete_folder(&self, folder: &str) -> Result<(), StorageError>;

    /// Removes what an unfinished [`FileWriter`] has left.
    async fn discard_unfinished(&self) {}

    /// Whether its paths are those of this machine.
    fn is_local(&self) -> bool {
        false
    }

    /// The helper pod of a PVC, to which a server can send directly.
    fn as_claim(&self) -> Option<&claim::Store<'_>> {
        None
    }

    /// The description of a backup, or else what its first bytes tell.
    async fn describe(&self, path: &str) -> Result<Backup, StorageError> {
        let file = self.get(path).await?;
        if let Some(backup) = file.backup {
            return Ok(backup);
        }
        if file.is_cut {
            return Err(StorageError::Unusable(format!(
                "{} is incomplete: the program that wrote it did not finish",
                self.display(path)
            )));
        }
        let method = self.recognise(path).await?.ok_or_else(|| {
            let name = self.display(path);
            StorageError::Unusable(format!(
                "{name} is neither a dump in SQL nor a backup of mariadb-backup"
            ))
        })?;
        Ok(Backup::foreign(method, file.modified, file.size_bytes))
    }

    /// How a file was made, by its content. `None`: it is no backup.
    async fn recognise(&self, path: &str) -> Result<Option<Method>, StorageError> {
        recognise::method_of(self, path).await
    }

    /// Like [`Self::find`], for a file that must exist.
    async fn get(&self, path: &str) -> Result<Stored, StorageError> {
        let found = self.find(path).await?;
        found.ok_or_else(|| StorageError::NotFound(self.display(path)))
    }

    /// Writes a small file.
    async fn write(&self, path: &str, contents: &[u8]) -> Result<(), StorageError> {
        let mut writer = self.create(path, contents.len() as u64).await?;
        writer.write(contents).await?;
        writer.finish().await
    }

    async fn write_description(&self, path: &str, backup: &Backup) -> Result<(), StorageError> {
        let text = description_text(backup);
        self.write(&description_path(path), text.as_bytes()).await
    }

    /// Deletes a backup, its stored binary logs and its description.
    async fn delete_backup(&self, path: &str) -> Result<(), StorageError> {
        // While the file is listed, the deletion can be repeated.
        self.delete_folder(&format!("{path}.binlogs")).await?;
        self.delete_file(path).await?;
        self.delete_file(&description_path(path)).await
    }

    /// The description of a backup, after a comparison of its checksum if it has one.
    async fn verify(
        &self,
        path: &str,
        progress: &mut dyn FnMut(u64),
    ) -> Result<Backup, StorageError> {
        let backup = self.describe(path).await?;
        if backup.dump.sha256.is_some() {
            let checksum = self.checksum(path, progress).await?;
            checksum.compare(&self.display(path), &backup)?;
        }
        Ok(backup)
    }
}

/// A file that is being written. It appears under its name only when it is finished.
#[async_trait(?Send)]
pub trait FileWriter {
    async fn write(&mut self, bytes: &[u8]) -> Result<(), StorageError>;

    async fn finish(self: Box<Self>) -> Result<(), StorageError>;
}

impl Checksum {
    /// # Errors
    /// The file `name` is not what `backup` describes.
    pub fn compare(&self, name: &str, backup: &Backup) -> Result<(), StorageError> {
        let compared = backup.dump.compare(name, self.size, &self.sha256);
        compared.map_err(StorageError::Unusable)
    }
}

/// Computes a [`Checksum`] piece by piece.
#[derive(Default)]
pub struct Hasher {
    digest: Sha256,
    size: u64,
}

impl Hasher {
    pub fn update(&mut self, bytes: &[u8]) {
        self.digest.update(bytes);
        self.size += bytes.len() as u64;
    }

    #[must_use]
    pub const fn size(&self) -> u64 {
        self.size
    }

    #[must_use]
    pub fn finish(self) -> Checksum {
        Checksum {
            size: self.size,
            sha256: hex(&self.digest.finalize()),
        }
    }
}

/// A writer that reports how many bytes have passed.
pub struct Counted<W, F> {
    inner: W,
    progress: F,
    size: u64,
}

impl<W, F> Counted<W, F> {
    pub const fn new(inner: W, progress: F) -> Self {
        Self {
            inner,
            progress,
            size: 0,
        }
    }
}

impl<W: Write, F: FnMut(u64)> Write for Counted<W, F> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.inner.write(bytes)?;
        self.size += written as u64;
        (self.progress)(self.size);
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}

fn description_path(path: &str) -> String {
    format!("{path}.json")
}

fn description_text(backup: &Backup) -> String {
    serde_json::to_string_pretty(backup).expect("a description has only string keys") + "\n"
}

/// Parses the description of the file that messages call `name`.
fn parse_description(name: &str, text: &str) -> Result<Backup, StorageError> {
    readable(text).map_err(|why| StorageError::Unusable(format!("{name}.json {why}")))
}
