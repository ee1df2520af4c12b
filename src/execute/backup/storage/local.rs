//! Backups in files on this machine.

use std::fs::{self, File};
use std::io::{self, Read as _, Write};
use std::path::{Path, PathBuf};
use std::thread::{self, JoinHandle};

use async_trait::async_trait;
use jiff::Timestamp;

use model::backup::BackupDescription;
use model::backup::{
    BackupCreationMethod, StoredBackupFile, guess_method_from_name, parse_description_json,
};

use crate::backup::foreign::{detect_backup_method, folder_size, is_backup_folder};

use super::encryption::{BackupKey, Checksums};
use super::{
    ChecksumHasher, CountingWriter, FileChecksum, FileWriter, Storage, StorageError,
    description_path, parse_description,
};

const READ_BUFFER_SIZE: usize = 1 << 20;
/// A backup is synced while it arrives, so that only about this much is left at its end.
const SYNC_INTERVAL_BYTES: usize = 16 << 20;

/// The storage on this machine's disk. Its paths are those of the operating system.
pub struct LocalStorage;

#[async_trait(?Send)]
impl Storage for LocalStorage {
    fn is_local(&self) -> bool {
        true
    }

    fn display_name(&self, path: &str) -> String {
        path.to_owned()
    }

    async fn list_files(&self, folder: &str) -> Result<Vec<StoredBackupFile>, StorageError> {
        match list_folder(folder) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
            listed => listed.map_err(read_error(folder)),
        }
    }

    /// Lists only the files that look like backups, because a local folder has all kinds of files.
    async fn list_backups(&self, path: &str) -> Result<Vec<StoredBackupFile>, StorageError> {
        let mut files = list_folder(path).map_err(read_error(&format!("the folder {path}")))?;
        files.retain(|file| {
            file.description.is_some() || guess_method_from_name(&file.name).is_some()
        });
        Ok(files)
    }

    async fn find_file(&self, path: &str) -> Result<Option<StoredBackupFile>, StorageError> {
        let file = match read_file_metadata(Path::new(path), path.to_owned()) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            file => file.map_err(read_error(path))?,
        };

        let description = description_path(path);
        let description = match fs::read_to_string(&description) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            text => Some(parse_description(
                path,
                &text.map_err(read_error(&description))?,
            )?),
        };
        Ok(Some(StoredBackupFile {
            description,
            ..file
        }))
    }

    async fn detect_method(
        &self,
        path: &str,
    ) -> Result<Option<BackupCreationMethod>, StorageError> {
        detect_backup_method(Path::new(path)).map_err(read_error(path))
    }

    async fn read_file(
        &self,
        path: &str,
        sink: &mut dyn Write,
    ) -> Result<FileChecksum, StorageError> {
        let mut file = File::open(path).map_err(read_error(path))?;
        let mut hasher = ChecksumHasher::default();
        let mut buffer = vec![0; READ_BUFFER_SIZE];
        loop {
            let length = file.read(&mut buffer).map_err(read_error(path))?;
            if length == 0 {
                return Ok(hasher.finish());
            }
            hasher.update(&buffer[..length]);
            sink.write_all(&buffer[..length])
                .map_err(StorageError::DestinationWriteFailed)?;
            // Lets Ctrl-C and time limits take effect.
            tokio::task::yield_now().await;
        }
    }

    async fn create_file<'s>(
        &'s self,
        path: &str,
        _expected_size: u64,
    ) -> Result<Box<dyn FileWriter + 's>, StorageError> {
        let file = Path::new(path);
        let part = file
            .parent()
            .map_or(Ok(()), fs::create_dir_all)
            .and_then(|()| PartialFile::create(file));
        Ok(Box::new(part.map_err(write_error(file))?))
    }

    async fn delete_file(&self, path: &str) -> Result<(), StorageError> {
        ignore_missing(path, fs::remove_file(path))
    }

    async fn delete_folder(&self, folder: &str) -> Result<(), StorageError> {
        let deleted = fs::read_dir(folder).and_then(|mut entries| {
            entries.try_for_each(|entry| fs::remove_file(entry?.path()))?;
            fs::remove_dir(folder)
        });
        ignore_missing(folder, deleted)
    }
}

/// A file that is being written under a temporary name. It is deleted if it is dropped before
/// [`Self::commit`].
pub struct PartialFile {
    pub file: File,
    pub temporary_path: PathBuf,
    final_path: PathBuf,
    unsynced_bytes: usize,
    background_sync: Option<JoinHandle<io::Result<()>>>,
}

impl PartialFile {
    pub fn create(final_path: &Path) -> io::Result<Self> {
        let temporary_path = with_suffix(final_path, ".part");
        let mut options = File::options();
        options.write(true).create(true).truncate(true);
        // A backup contains all data of the databases, so only the owner may read it.
        #[cfg(unix)]
        std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);

        Ok(Self {
            file: options.open(&temporary_path)?,
            temporary_path,
            final_path: final_path.to_owned(),
            unsynced_bytes: 0,
            background_sync: None,
        })
    }

    fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.file.write_all(bytes)?;
        self.unsynced_bytes += bytes.len();
        if self.unsynced_bytes >= SYNC_INTERVAL_BYTES
            && self
                .background_sync
                .as_ref()
                .is_none_or(JoinHandle::is_finished)
        {
            self.finish_background_sync()?;
            let file = self.file.try_clone()?;
            self.background_sync = Some(thread::spawn(move || file.sync_data()));
            self.unsynced_bytes = 0;
        }
        Ok(())
    }

    /// The system reports a failed write to only one sync, so no result may be dropped.
    fn finish_background_sync(&mut self) -> io::Result<()> {
        match self.background_sync.take() {
            Some(sync) => sync.join().expect("a sync does not panic"),
            None => Ok(()),
        }
    }

    /// Flushes the file and gives it its final name.
    pub fn commit(mut self) -> io::Result<()> {
        self.finish_background_sync()?;
        self.file.sync_all()?;
        fs::rename(&self.temporary_path, &self.final_path)?;
        self.temporary_path = PathBuf::new();
        Ok(())
    }
}

impl Drop for PartialFile {
    fn drop(&mut self) {
        if self.temporary_path != Path::new("") {
            let _ = fs::remove_file(&self.temporary_path);
        }
    }
}

#[async_trait(?Send)]
impl FileWriter for PartialFile {
    async fn write(&mut self, bytes: &[u8]) -> Result<(), StorageError> {
        let written = self.append(bytes);
        written.map_err(write_error(&self.final_path))
    }

    async fn finish(self: Box<Self>) -> Result<(), StorageError> {
        let final_path = self.final_path.clone();
        self.commit().map_err(write_error(&final_path))
    }
}

/// Downloads a backup file to this machine, and decrypts it with `key`. If the backup has a description,
/// the checksum is verified, and the description of the copy is written and returned.
///
/// # Errors
/// If the file did not arrive unchanged, or cannot be written.
pub async fn download_backup(
    storage: &dyn Storage,
    file: &StoredBackupFile,
    key: Option<&BackupKey>,
    destination: &Path,
    report_bytes: impl FnMut(u64),
) -> Result<Option<BackupDescription>, StorageError> {
    let part = PartialFile::create(destination).map_err(write_error(destination))?;
    let sink = part.file.try_clone().map_err(write_error(destination))?;
    let read = match key {
        Some(key) => key.read_file(storage, &file.name, sink, report_bytes).await,
        None => storage
            .read_file(&file.name, &mut CountingWriter::new(sink, report_bytes))
            .await
            .map(|it| Checksums {
                stored: it.clone(),
                clear: it,
            }),
    };
    let Checksums { stored, clear } = match read {
        Err(StorageError::DestinationWriteFailed(error)) => {
            return Err(write_error(destination)(error));
        }
        read => read?,
    };
    let Some(backup) = &file.description else {
        return part
            .commit()
            .map(|()| None)
            .map_err(write_error(destination));
    };
    stored.ensure_matches(&storage.display_name(&file.name), backup)?;
    part.commit().map_err(write_error(destination))?;

    let mut backup = backup.clone().with_encryption(None);
    (backup.file.size_bytes, backup.file.sha256) = (clear.size, Some(clear.sha256));
    LocalStorage
        .write_description(&destination.to_string_lossy(), &backup)
        .await?;
    Ok(Some(backup))
}

/// Deletes a local backup with its description and its stored binary logs, and ignores errors.
pub fn remove_local_backup(file: &Path) {
    let _ = fs::remove_file(file);
    let _ = fs::remove_file(with_suffix(file, ".json"));
    let _ = fs::remove_dir_all(with_suffix(file, ".binlogs"));
}

fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    name.into()
}

fn read_file_metadata(path: &Path, name: String) -> io::Result<StoredBackupFile> {
    let metadata = fs::metadata(path)?;
    let size = match metadata.is_dir() {
        true if is_backup_folder(path) => folder_size(path)?,
        true => return Err(io::ErrorKind::IsADirectory.into()),
        false => metadata.len(),
    };
    let modified = Timestamp::try_from(metadata.modified()?)
        .and_then(|time| Timestamp::from_second(time.as_second()))
        .map_err(io::Error::other)?;
    Ok(StoredBackupFile::new(name, size, modified))
}

fn list_folder(folder: &str) -> io::Result<Vec<StoredBackupFile>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(if folder.is_empty() { "." } else { folder })? {
        let entry = entry?;
        let path = entry.path();
        let name = entry.file_name().to_string_lossy().into_owned();
        if name.ends_with(".json") || !path.is_file() {
            continue;
        }

        let Ok(file) = read_file_metadata(&path, name) else {
            continue;
        };

        // Other programs write `.json` files, too.
        let description = fs::read_to_string(with_suffix(&path, ".json"))
            .ok()
            .and_then(|text| parse_description_json(&text).ok());
        files.push(StoredBackupFile {
            description,
            ..file
        });
    }

    Ok(files)
}

fn ignore_missing(path: &str, deleted: io::Result<()>) -> Result<(), StorageError> {
    match deleted {
        Err(source) if source.kind() != io::ErrorKind::NotFound => Err(StorageError::Delete {
            name: path.to_owned(),
            source,
        }),
        _ => Ok(()),
    }
}

fn read_error(name: &str) -> impl FnOnce(io::Error) -> StorageError {
    move |source| StorageError::Read {
        name: name.to_owned(),
        source,
    }
}

fn write_error(path: &Path) -> impl FnOnce(io::Error) -> StorageError {
    move |source| StorageError::Write {
        name: path.display().to_string(),
        source,
    }
}
