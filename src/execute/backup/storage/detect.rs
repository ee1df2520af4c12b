//! Detects the method of a backup without a description from its first bytes.

use std::io::{self, Cursor, Write};

use model::backup::BackupCreationMethod;
use model::backup::encryption::EncryptionFormat;

use crate::backup::foreign::backup_method_for;
use crate::backup::reader::decompress;

use super::{Storage, StorageError};

/// How many bytes of a file are read to detect its format. This must exceed one bzip2 block,
/// because bzip2 only decompresses whole blocks.
const DETECTION_BYTES: usize = 1 << 20;

/// A writer that keeps the first bytes of a file, and then stops the transfer by returning an
/// error.
struct FileHeadWriter(Vec<u8>);

impl Write for FileHeadWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.0.len() >= DETECTION_BYTES {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

pub(super) async fn read_head<S: Storage + ?Sized>(
    storage: &S,
    path: &str,
) -> Result<Vec<u8>, StorageError> {
    let mut head = FileHeadWriter(Vec::new());
    match storage.read_file(path, &mut head).await {
        Ok(_) | Err(StorageError::DestinationWriteFailed(_)) => Ok(head.0),
        Err(error) => Err(error),
    }
}

pub(super) fn detect_method(
    name: &str,
    head: Vec<u8>,
) -> Result<Option<BackupCreationMethod>, StorageError> {
    if EncryptionFormat::detect(&head).is_some() {
        return Err(StorageError::KeyRequired(name.to_owned()));
    }

    // The index of a zip archive is at its end. Only dumps are accepted in one.
    if head.starts_with(b"PK\x03\x04") {
        return Ok(Some(BackupCreationMethod::Logical));
    }

    let file = decompress(Box::new(Cursor::new(head)))
        .map_err(|error| StorageError::UnusableBackup(format!("{name} is damaged: {error}")))?;
    Ok(backup_method_for(file))
}
