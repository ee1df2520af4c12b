//! The files of a backup: the dump, and its description in a file of the same name with `.json` added.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use jiff::Timestamp;

use crate::api::transfer::checksum;
use crate::model::backup::{Backup, Dump, Stored, method_by_name, readable};

/// A file that is being written under another name. Dropped before it is complete, it is deleted.
pub(super) struct Part {
    pub file: File,
    pub path: PathBuf,
    complete: PathBuf,
}

impl Part {
    pub(super) fn create(complete: &Path) -> io::Result<Self> {
        let path = with(complete, ".part");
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

    pub(super) fn keep(mut self) -> io::Result<()> {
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

fn with(path: &Path, extension: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(extension);
    name.into()
}

/// Stores the description of a backup.
///
/// # Errors
/// It cannot be written.
pub fn describe(file: &Path, backup: &Backup) -> io::Result<()> {
    fs::write(
        with(file, ".json"),
        serde_json::to_string_pretty(backup)? + "\n",
    )
}

/// Deletes a backup and its description, as far as they are there.
pub fn remove(file: &Path) {
    let _ = fs::remove_file(file);
    let _ = fs::remove_file(with(file, ".json"));
}

/// The description of a backup.
///
/// # Errors
/// What is wrong with it, as one sentence.
pub fn described(file: &Path) -> Result<Backup, String> {
    let path = with(file, ".json");
    match fs::read_to_string(&path) {
        Ok(text) => readable(&text).map_err(|why| format!("{} {why}", path.display())),
        Err(problem) if problem.kind() == io::ErrorKind::NotFound => stored(file)
            .map_err(|problem| format!("{} cannot be read: {problem}", file.display()))?
            .described(),
        Err(problem) => Err(format!("{} cannot be read: {problem}", path.display())),
    }
}

fn stored(file: &Path) -> io::Result<Stored> {
    let (metadata, name) = (
        fs::metadata(file)?,
        file.file_name()
            .unwrap_or_default()
            .to_string_lossy()
            .into_owned(),
    );
    let modified = Timestamp::try_from(metadata.modified()?)
        .and_then(|at| Timestamp::from_second(at.as_second()));
    Ok(Stored::new(
        name,
        metadata.len(),
        modified.map_err(io::Error::other)?,
    ))
}

/// The backups in a folder, and files with the names of backups.
///
/// # Errors
/// The folder cannot be read.
pub fn all(folder: &Path) -> io::Result<Vec<Stored>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        let Some(file) = stored(&path)
            .ok()
            .filter(|file| path.is_file() && !file.name.ends_with(".json"))
        else {
            continue;
        };
        // Other programs write such files, too.
        let backup = fs::read_to_string(with(&path, ".json"))
            .ok()
            .and_then(|text| readable(&text).ok());
        if backup.is_some() || method_by_name(&file.name).is_some() {
            found.push(Stored { backup, ..file });
        }
    }
    Ok(found)
}

/// Whether the file still is what was received.
///
/// # Errors
/// It is not, or cannot be read; as one sentence.
pub fn intact(file: &Path, dump: &Dump) -> Result<(), String> {
    let read = File::open(file).and_then(|mut file| checksum(&mut file));
    let (size, sha256) =
        read.map_err(|problem| format!("{} cannot be read: {problem}", file.display()))?;
    dump.compare(file.display(), size, &sha256)
}
