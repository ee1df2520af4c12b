//! A backup that is written to a stream, such as stdout.

use std::io::{self, Write};

use async_trait::async_trait;

use super::{FileWriter, StorageError};

pub struct StreamWriter(pub Box<dyn Write + Send>);

#[async_trait(?Send)]
impl FileWriter for StreamWriter {
    async fn write(&mut self, bytes: &[u8]) -> Result<(), StorageError> {
        self.0.write_all(bytes).map_err(stdout_write_error)
    }

    async fn finish(mut self: Box<Self>) -> Result<(), StorageError> {
        self.0.flush().map_err(stdout_write_error)
    }
}

fn stdout_write_error(source: io::Error) -> StorageError {
    let name = "stdout".to_owned();
    StorageError::Write { name, source }
}
