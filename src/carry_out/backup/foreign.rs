//! Local backups that other programs made. They have no description file, and their names are not
//! reliable.

use std::fs;
use std::io;
use std::path::Path;

use crate::model::backup::BackupCreationMethod;

use super::reader::{BackupContentType, open_decompressed};

/// The names of the checkpoint file that identifies a folder as written by mariadb-backup. The file
/// is called `xtrabackup_checkpoints` before MariaDB 11.1, and `mariadb_backup_checkpoints` from
/// 11.1 on.
const CHECKPOINT_FILES: [&str; 2] = ["xtrabackup_checkpoints", "mariadb_backup_checkpoints"];

/// Whether mariadb-backup has written this folder.
#[must_use]
pub fn is_backup_folder(path: &Path) -> bool {
    CHECKPOINT_FILES
        .iter()
        .any(|name| path.join(name).is_file())
}

/// The size of all files in and below a folder.
pub(super) fn folder_size(folder: &Path) -> io::Result<u64> {
    fs::read_dir(folder)?
        .map(|entry| {
            let entry = entry?;
            match entry.metadata()? {
                metadata if metadata.is_dir() => folder_size(&entry.path()),
                metadata => Ok(metadata.len()),
            }
        })
        .sum()
}

/// Detects the backup method from the first bytes of a file. Returns `None` if it is not a backup.
pub(super) fn detect_backup_method(path: &Path) -> io::Result<Option<BackupCreationMethod>> {
    if is_backup_folder(path) {
        return Ok(Some(BackupCreationMethod::Physical));
    }

    Ok(backup_method_for(open_decompressed(path)?.content_type))
}

pub(super) const fn backup_method_for(content: BackupContentType) -> Option<BackupCreationMethod> {
    match content {
        BackupContentType::Sql | BackupContentType::TarOfDumps => {
            Some(BackupCreationMethod::Logical)
        }
        BackupContentType::Mbstream | BackupContentType::Tar => {
            Some(BackupCreationMethod::Physical)
        }
        BackupContentType::Unknown | BackupContentType::Empty => None,
    }
}

#[cfg(test)]
mod tests;
