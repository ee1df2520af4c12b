//! Backups in files of this machine.

use std::fs::{self, File};
use std::io::{self, Read as _, Write};
use std::path::{Path, PathBuf};

use async_trait::async_trait;
use jiff::Timestamp;

use crate::carry_out::backup::foreign::{folder_size, is_backup_folder, method_by_content};
use crate::model::backup::{Method, Stored, method_by_name, readable};

use super::{
    Checksum, Counted, FileWriter, Hasher, Storage, StorageError, description_path,
    parse_description,
};

const READ_SIZE: usize = 1 << 20;

/// Its paths are those of the operating system.
pub struct LocalStorage;

#[async_trait(?Send)]
impl Storage for LocalStorage {
    fn is_local(&self) -> bool {
        true
    }

    fn display(&self, path: &str) -> String {
        path.to_owned()
    }

    async fn list(&self, folder: &str) -> Result<Vec<Stored>, StorageError> {
        match list_files(folder) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
            listed => listed.map_err(read_error(folder)),
        }
    }

    /// A local folder has all kinds of files, so only those that look like backups are shown.
    async fn list_backups(&self, path: &str) -> Result<Vec<Stored>, StorageError> {
        let mut files = list_files(path).map_err(read_error(&format!("the folder {path}")))?;
        files.retain(|file| file.backup.is_some() || method_by_name(&file.name).is_some());
        Ok(files)
    }

    async fn find(&self, path: &str) -> Result<Option<Stored>, StorageError> {
        let file = match stat(Path::new(path), path.to_owned()) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            file => file.map_err(read_error(path))?,
        };

        let description = description_path(path);
        let backup = match fs::read_to_string(&description) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            text => Some(parse_description(
                path,
                &text.map_err(read_error(&description))?,
            )?),
        };
        Ok(Some(Stored { backup, ..file }))
    }

    async fn recognise(&self, path: &str) -> Result<Option<Method>, StorageError> {
        method_by_content(Path::new(path)).map_err(read_error(path))
    }

    async fn read(&self, path: &str, sink: &mut dyn Write) -> Result<Checksum, StorageError> {
        let mut file = File::open(path).map_err(read_error(path))?;
        let (mut hasher, mut buffer) = (Hasher::default(), vec![0; READ_SIZE]);
        loop {
            let length = file.read(&mut buffer).map_err(read_error(path))?;
            if length == 0 {
                return Ok(hasher.finish());
            }
            hasher.update(&buffer[..length]);
            sink.write_all(&buffer[..length])
                .map_err(StorageError::Sink)?;
            // Lets Ctrl-C and time limits take effect.
            tokio::task::yield_now().await;
        }
    }

    async fn create<'s>(
        &'s self,
        path: &str,
        _expected_size: u64,
    ) -> Result<Box<dyn FileWriter + 's>, StorageError> {
        let file = Path::new(path);
        let part = file
            .parent()
            .map_or(Ok(()), fs::create_dir_all)
            .and_then(|()| Part::create(file));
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

/// A file that is being written under another name. Dropped before it is complete, it is deleted.
pub struct Part {
    pub file: File,
    pub path: PathBuf,
    complete: PathBuf,
}

impl Part {
    /// # Errors
    /// The file cannot be created.
    pub fn create(complete: &Path) -> io::Result<Self> {
        let path = with_suffix(complete, ".part");
        let mut options = File::options();
        options.write(true).create(true).truncate(true);
        // It contains everything that the databases do.
        #[cfg(unix)]
        std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
        Ok(Self {
            file: options.open(&path)?,
            path,
            complete: complete.to_owned(),
        })
    }

    /// Gives the file its final name.
    ///
    /// # Errors
    /// It cannot be flushed or renamed.
    pub fn keep(mut self) -> io::Result<()> {
        self.file.sync_all()?;
        fs::rename(&self.path, &self.complete)?;
        self.path = PathBuf::new();
        Ok(())
    }
}

impl Drop for Part {
    fn drop(&mut self) {
        if self.path != Path::new("") {
            let _ = fs::remove_file(&self.path);
        }
    }
}

#[async_trait(?Send)]
impl FileWriter for Part {
    async fn write(&mut self, bytes: &[u8]) -> Result<(), StorageError> {
        let written = self.file.write_all(bytes);
        written.map_err(write_error(&self.complete))
    }

    async fn finish(self: Box<Self>) -> Result<(), StorageError> {
        let complete = self.complete.clone();
        self.keep().map_err(write_error(&complete))
    }
}

/// Copies a file that [`Storage::find`] has returned to this machine. If it has a description, its
/// checksum is compared, and the description is copied, too.
///
/// # Errors
/// It did not arrive unchanged, or cannot be written.
pub async fn download(
    storage: &dyn Storage,
    file: &Stored,
    to: &Path,
    progress: impl FnMut(u64),
) -> Result<(), StorageError> {
    let mut part = Part::create(to).map_err(write_error(to))?;
    let mut sink = Counted::new(&mut part.file, progress);
    let checksum = match storage.read(&file.name, &mut sink).await {
        Err(StorageError::Sink(error)) => return Err(write_error(to)(error)),
        read => read?,
    };

    let Some(backup) = &file.backup else {
        return part.keep().map_err(write_error(to));
    };
    checksum.compare(&storage.display(&file.name), backup)?;
    part.keep().map_err(write_error(to))?;
    LocalStorage
        .write_description(&to.to_string_lossy(), backup)
        .await
}

/// Deletes a backup and its description, as far as that is possible.
pub fn remove(file: &Path) {
    let _ = fs::remove_file(file);
    let _ = fs::remove_file(with_suffix(file, ".json"));
    let _ = fs::remove_dir_all(with_suffix(file, ".binlogs"));
}

fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    name.into()
}

fn stat(path: &Path, name: String) -> io::Result<Stored> {
    let metadata = fs::metadata(path)?;
    let size = match metadata.is_dir() {
        true if is_backup_folder(path) => folder_size(path)?,
        true => return Err(io::ErrorKind::IsADirectory.into()),
        false => metadata.len(),
    };
    let modified = Timestamp::try_from(metadata.modified()?)
        .and_then(|time| Timestamp::from_second(time.as_second()))
        .map_err(io::Error::other)?;
    Ok(Stored::new(name, size, modified))
}

fn list_files(folder: &str) -> io::Result<Vec<Stored>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(if folder.is_empty() { "." } else { folder })? {
        let entry = entry?;
        let (path, name) = (
            entry.path(),
            entry.file_name().to_string_lossy().into_owned(),
        );
        if name.ends_with(".json") || !path.is_file() {
            continue;
        }
        let Ok(file) = stat(&path, name) else {
            continue;
        };

        // Other programs write `.json` files, too.
        let backup = fs::read_to_string(with_suffix(&path, ".json"))
            .ok()
            .and_then(|text| readable(&text).ok());
        files.push(Stored { backup, ..file });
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
