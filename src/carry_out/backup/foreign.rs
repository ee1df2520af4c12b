//! Local backups of other programs. They have no description, and their names tell nothing.

use std::fs;
use std::io;
use std::path::Path;

use crate::model::backup::Method;

use super::reader::{Content, open_file};

/// Every `--target-dir` of mariadb-backup has one of these: before 11.1, and from then on.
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

/// How a backup was made, by its first bytes. `None`: it is no backup.
pub(super) fn method_by_content(path: &Path) -> io::Result<Option<Method>> {
    if is_backup_folder(path) {
        return Ok(Some(Method::Physical));
    }
    Ok(method_of_content(open_file(path)?.content))
}

pub(super) const fn method_of_content(content: Content) -> Option<Method> {
    match content {
        Content::Sql => Some(Method::Logical),
        Content::Mbstream | Content::Tar => Some(Method::Physical),
        Content::Unknown | Content::Empty => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_content_decides_and_not_the_name() {
        let folder = tempfile::tempdir().unwrap();
        let method = |name: &str, content: &[u8]| {
            fs::write(folder.path().join(name), content).unwrap();
            method_by_content(&folder.path().join(name)).unwrap()
        };
        assert_eq!(method("a.xb", b"DO 1;"), Some(Method::Logical));
        assert_eq!(method("b.sql", b"XBSTCK01\0"), Some(Method::Physical));
        assert_eq!(method("c.sql", b"\x89PNG\0"), None);

        assert!(!is_backup_folder(folder.path()));
        method("xtrabackup_checkpoints", b"1");
        assert_eq!(
            method_by_content(folder.path()).unwrap(),
            Some(Method::Physical)
        );
        assert_eq!(folder_size(folder.path()).unwrap(), 20);
    }
}
