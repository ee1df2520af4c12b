//! Tells what a file without a description is, by its first bytes.

use std::io::{self, Cursor, Write};

use crate::carry_out::backup::foreign::method_of_content;
use crate::carry_out::backup::reader::decompress;
use crate::model::backup::Method;

use super::{Storage, StorageError};

/// More than a block of bzip2, which yields nothing before its end.
const HEAD_SIZE: usize = 1 << 20;

/// Takes the first bytes of a file, and then ends its transfer by an error.
struct Head(Vec<u8>);

impl Write for Head {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.0.len() >= HEAD_SIZE {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

pub(super) async fn method_of<S: Storage + ?Sized>(
    storage: &S,
    path: &str,
) -> Result<Option<Method>, StorageError> {
    let mut head = Head(Vec::new());
    match storage.read(path, &mut head).await {
        Ok(_) | Err(StorageError::Sink(_)) => {}
        Err(error) => return Err(error),
    }
    // The index of a zip archive is at its end. Only dumps are accepted in one.
    if head.0.starts_with(b"PK\x03\x04") {
        return Ok(Some(Method::Logical));
    }

    let name = storage.display(path);
    let file = decompress(Box::new(Cursor::new(head.0)))
        .map_err(|error| StorageError::Unusable(format!("{name} is damaged: {error}")))?;
    Ok(method_of_content(file.content))
}
