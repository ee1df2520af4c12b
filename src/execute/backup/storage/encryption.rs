//! Encrypts a file on its way into a storage, and decrypts one on its way out.

mod key;
mod rclone;
#[cfg(test)]
mod tests;

use std::cell::RefCell;
use std::io::{self, Cursor, Read, Write};
use std::rc::Rc;

use async_trait::async_trait;

pub use self::key::BackupKey;
use super::{
    ChecksumHasher, CountingWriter, FileChecksum, FileWriter, HashingWriter, Storage, StorageError,
    detect,
};
use model::backup::BackupCreationMethod;
use model::backup::encryption::EncryptionFormat;

const CHUNK_BYTES: usize = 64 << 10;

#[derive(Debug)]
enum DecryptionError {
    WrongKey,
    Damaged,
    Output(io::Error),
}

/// Of a file that was decrypted.
pub struct Checksums {
    pub stored: FileChecksum,
    pub clear: FileChecksum,
}

impl BackupKey {
    /// Passes the content of a file to `sink`. A file that is not encrypted passes as it is.
    pub async fn read_file(
        &self,
        storage: &dyn Storage,
        path: &str,
        sink: impl Write + Send + 'static,
        report_bytes: impl FnMut(u64),
    ) -> Result<Checksums, StorageError> {
        // A storage pushes bytes, and age pulls them.
        let (reader, writer) = io::pipe().map_err(StorageError::DestinationWriteFailed)?;
        let key = self.clone();
        let decrypting = std::thread::spawn(move || {
            let mut output = HashingWriter::new(sink);
            key.decrypt(reader, &mut output).map(|()| output.finish())
        });
        let stored = storage
            .read_file(path, &mut CountingWriter::new(writer, report_bytes))
            .await;
        match (
            stored,
            decrypting.join().expect("decryption does not panic"),
        ) {
            (Ok(stored), Ok(clear)) => Ok(Checksums { stored, clear }),
            (Ok(_) | Err(StorageError::DestinationWriteFailed(_)), Err(error)) => {
                Err(self.explain(error, storage.display_name(path)))
            }
            (Err(error), _) => Err(error),
        }
    }

    /// Decrypts only the beginning of a backup, which proves the key, and describes it by that.
    pub async fn inspect(
        &self,
        storage: &dyn Storage,
        path: &str,
    ) -> Result<Option<BackupCreationMethod>, StorageError> {
        let (name, mut head) = (storage.display_name(path), Vec::new());
        match self.decrypt(&detect::read_head(storage, path).await?[..], &mut head) {
            Err(error) if head.is_empty() => Err(self.explain(error, name)),
            _ => detect::detect_method(&name, head),
        }
    }

    /// Returns a writer that encrypts with age. `hasher` gets what `file` gets.
    pub fn encrypt<'a>(
        &self,
        file: Box<dyn FileWriter + 'a>,
        hasher: &'a mut ChecksumHasher,
    ) -> Result<Box<dyn FileWriter + 'a>, StorageError> {
        let recipients = self.recipients();
        let encryptor = age::Encryptor::with_recipients(recipients.iter().map(AsRef::as_ref))
            .map_err(|why| {
                StorageError::invalid_settings(
                    format!("{} cannot be used: {why}", self.source),
                    "name keys of one kind",
                )
            })?;
        let pending = SharedBuffer::default();
        let stream = encryptor
            .wrap_output(pending.clone())
            .map_err(StorageError::DestinationWriteFailed)?;
        Ok(Box::new(EncryptingWriter {
            stream,
            pending,
            file,
            hasher,
        }))
    }

    fn decrypt(
        &self,
        mut input: impl Read,
        output: &mut impl Write,
    ) -> Result<(), DecryptionError> {
        let mut head = Vec::new();
        input
            .by_ref()
            .take(CHUNK_BYTES as u64)
            .read_to_end(&mut head)
            .map_err(|_| DecryptionError::Damaged)?;
        let format = EncryptionFormat::detect(&head);
        let input = Cursor::new(head).chain(input);
        match format {
            None => copy(input, output),
            Some(EncryptionFormat::Rclone) => rclone::decrypt(self, input, output),
            Some(EncryptionFormat::Age) => {
                let opened = age::Decryptor::new(input)
                    .and_then(|it| it.decrypt(self.identities().iter().map(AsRef::as_ref)));
                match opened {
                    Ok(clear) => copy(clear, output),
                    Err(
                        age::DecryptError::NoMatchingKeys | age::DecryptError::DecryptionFailed,
                    ) => Err(DecryptionError::WrongKey),
                    Err(_) => Err(DecryptionError::Damaged),
                }
            }
        }
    }

    fn explain(&self, error: DecryptionError, name: String) -> StorageError {
        match error {
            DecryptionError::WrongKey => StorageError::WrongKey {
                name,
                key: self.source.to_string(),
            },
            DecryptionError::Damaged => StorageError::UnusableBackup(format!(
                "{name} is damaged or cut off, and cannot be decrypted"
            )),
            DecryptionError::Output(error) => StorageError::DestinationWriteFailed(error),
        }
    }
}

/// Unlike `io::copy`, this tells a damaged file from a full disk.
fn copy(mut input: impl Read, output: &mut impl Write) -> Result<(), DecryptionError> {
    let mut chunk = vec![0; CHUNK_BYTES];
    while let length @ 1.. = input
        .read(&mut chunk)
        .map_err(|_| DecryptionError::Damaged)?
    {
        output
            .write_all(&chunk[..length])
            .map_err(DecryptionError::Output)?;
    }
    Ok(())
}

#[derive(Clone, Default)]
struct SharedBuffer(Rc<RefCell<Vec<u8>>>);

impl Write for SharedBuffer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.borrow_mut().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

struct EncryptingWriter<'a> {
    stream: age::stream::StreamWriter<SharedBuffer>,
    /// What `stream` has written, and `file` has not got yet.
    pending: SharedBuffer,
    file: Box<dyn FileWriter + 'a>,
    hasher: &'a mut ChecksumHasher,
}

#[async_trait(?Send)]
impl FileWriter for EncryptingWriter<'_> {
    async fn write(&mut self, bytes: &[u8]) -> Result<(), StorageError> {
        self.stream
            .write_all(bytes)
            .map_err(StorageError::DestinationWriteFailed)?;
        let encrypted = self.pending.0.take();
        if encrypted.is_empty() {
            return Ok(());
        }
        self.hasher.update(&encrypted);
        self.file.write(&encrypted).await
    }

    async fn finish(mut self: Box<Self>) -> Result<(), StorageError> {
        let rest = self
            .stream
            .finish()
            .map_err(StorageError::DestinationWriteFailed)?
            .0
            .take();
        self.hasher.update(&rest);
        self.file.write(&rest).await?;
        self.file.finish().await
    }
}
