//! Requests to the API server since a given moment, from its audit log.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use crate::layout::Layout;

/// A position in the audit log of a bed.
///
/// The API server rotates a full log, which a trial of a few minutes can see on a busy bed. The
/// file that was current is therefore identified by its inode, and every later file is read in
/// full.
#[derive(Debug)]
pub struct AuditLogCursor {
    folder: PathBuf,
    inode: u64,
    offset: u64,
}

impl AuditLogCursor {
    /// A cursor at the current end of the audit log.
    ///
    /// # Errors
    /// The API server writes no audit log.
    pub fn from_now(bed: &Layout) -> Result<Self> {
        Self::at_end_of(bed.log_dir())
    }

    fn at_end_of(folder: PathBuf) -> Result<Self> {
        let current =
            fs::metadata(folder.join("audit.log")).context("the API server writes no audit log")?;
        Ok(Self {
            folder,
            inode: current.ino(),
            offset: current.len(),
        })
    }

    /// Reads the lines that were written after this position.
    ///
    /// # Errors
    /// The log cannot be read, or the file with this position has been rotated away.
    pub fn read_new_lines(&self) -> Result<String> {
        let files = list_log_files(&self.folder)?;
        let first = files
            .iter()
            .position(|(_, inode)| *inode == self.inode)
            .context("the audit log from then is gone")?;

        let mut written = Vec::new();
        for (number, (path, _)) in files.iter().skip(first).enumerate() {
            let content = fs::read(path).with_context(|| path.display().to_string())?;
            let start = if number == 0 {
                usize::try_from(self.offset)?
            } else {
                0
            };
            written.extend_from_slice(
                content
                    .get(start..)
                    .context("the audit log was truncated")?,
            );
        }
        Ok(String::from_utf8_lossy(&written).into_owned())
    }
}

/// The log files and their inodes, oldest first: each rotated `audit-TIME.log`, then the current
/// one.
fn list_log_files(folder: &Path) -> Result<Vec<(PathBuf, u64)>> {
    let mut paths = Vec::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        if name.starts_with("audit-") && name.ends_with(".log") {
            paths.push(entry.path());
        }
    }

    paths.sort();
    paths.push(folder.join("audit.log"));
    paths
        .into_iter()
        .map(|path| {
            fs::metadata(&path)
                .map(|file| (path, file.ino()))
                .map_err(Into::into)
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;

    fn append_line(folder: &Path, line: &str) {
        let mut file = fs::OpenOptions::new()
            .create(true)
            .append(true)
            .open(folder.join("audit.log"))
            .unwrap();
        writeln!(file, "{line}").unwrap();
    }

    fn rotate(folder: &Path, time: &str) {
        fs::rename(
            folder.join("audit.log"),
            folder.join(format!("audit-{time}.log")),
        )
        .unwrap();
    }

    #[test]
    fn a_log_that_is_renamed_meanwhile_is_read_whole() {
        let folder = tempfile::tempdir().unwrap();
        let folder = folder.path();
        append_line(folder, "before");
        rotate(folder, "2026-11-22T02-00-00.000");
        append_line(folder, "earlier");
        let log = AuditLogCursor::at_end_of(folder.to_owned()).unwrap();
        assert_eq!(log.read_new_lines().unwrap(), "");
        append_line(folder, "one");
        rotate(folder, "2026-11-22T02-10-00.000");
        append_line(folder, "two");
        rotate(folder, "2026-11-22T02-20-00.000");
        append_line(folder, "three");
        assert_eq!(log.read_new_lines().unwrap(), "one\ntwo\nthree\n");
        fs::remove_file(folder.join("audit-2026-11-22T02-10-00.000.log")).unwrap();
        assert!(log.read_new_lines().is_err());
    }
}
