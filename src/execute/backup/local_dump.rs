//! Dumps that this machine writes itself, from the statements of another dump.

use std::io::{self, BufWriter, Write};
use std::path::Path;

use flate2::write::GzEncoder;
use futures::future::join;

use diagnose::backup::extract::{DatabaseExtractor, ExtractedAccounts};
use model::backup::format::FileFormat;
use model::backup::{BackupDescription, BackupFileInfo, Compression, Database};

use super::reader::read_dump_stream;
use super::storage::encryption::BackupKey;
use super::storage::local::{LocalStorage, PartialFile};
use super::storage::{CountingWriter, HashingWriter, Storage, StorageError};
use super::{BackupCreationError, run_in_thread};

const WRITE_BUFFER_SIZE: usize = 256 << 10;

/// Compresses what `produce` writes, as `format` asks for.
pub(crate) fn write_dump<T>(
    out: impl Write,
    format: FileFormat,
    produce: impl FnOnce(&mut dyn Write) -> io::Result<T>,
) -> io::Result<(T, BackupFileInfo)> {
    let mut out = BufWriter::with_capacity(WRITE_BUFFER_SIZE, HashingWriter::new(out));
    let (produced, compression) = match format {
        FileFormat::Plain => (produce(&mut out)?, None),
        FileFormat::Compressed(Compression::Gzip) => {
            let mut encoder = GzEncoder::new(&mut out, flate2::Compression::fast());
            let produced = produce(&mut encoder)?;
            encoder.finish()?;
            (produced, Some(Compression::Gzip))
        }
        FileFormat::Compressed(Compression::Zstd) | FileFormat::DefaultCompression => {
            let mut encoder = zstd::Encoder::new(&mut out, 1)?;
            encoder.include_checksum(true)?;
            let produced = produce(&mut encoder)?;
            encoder.finish()?;
            (produced, Some(Compression::Zstd))
        }
    };
    out.flush()?;

    let checksum = out.into_inner()?.finish();
    let file = BackupFileInfo {
        compression,
        size_bytes: checksum.size,
        sha256: Some(checksum.sha256),
    };
    Ok((produced, file))
}

/// Takes databases out of one of the plugin's own dumps while that is read from its storage.
pub struct StoredDumpExtraction<'a> {
    pub storage: &'a dyn Storage,
    pub path: &'a str,
    pub backup: &'a BackupDescription,
    pub key: Option<&'a BackupKey>,
    /// The names that the user has given; none for all.
    pub requested: &'a [String],
    pub databases: Vec<Database>,
}

impl StoredDumpExtraction<'_> {
    /// The file appears only if the backup has had its recorded checksum.
    pub async fn create_local_file(
        self,
        file: &Path,
        report_bytes: impl FnMut(u64),
    ) -> Result<BackupDescription, BackupCreationError> {
        let name = file.to_string_lossy();
        let unwritten = |source| StorageError::Write {
            name: name.to_string(),
            source,
        };
        let format = FileFormat::from_file_name(&name)?;
        let part = PartialFile::create(file).map_err(unwritten)?;
        let out = part.file.try_clone().map_err(unwritten)?;
        let extract = self.extract(out, &name, format, report_bytes).await?;
        part.commit().map_err(unwritten)?;
        LocalStorage.write_description(&name, &extract).await?;
        Ok(extract)
    }

    /// Checks the backup first, because what a stream has got cannot be taken back.
    pub async fn stream_to(
        self,
        out: Box<dyn Write + Send>,
        mut report_bytes: impl FnMut(u64),
    ) -> Result<BackupDescription, BackupCreationError> {
        (self.storage.verify_backup(self.path, &mut |_| {})).await?;
        let extracting = self.extract(out, "stdout", FileFormat::Plain, &mut report_bytes);
        Ok(extracting.await?)
    }

    async fn extract(
        self,
        out: impl Write + Send + 'static,
        out_name: &str,
        format: FileFormat,
        report_bytes: impl FnMut(u64),
    ) -> Result<BackupDescription, StorageError> {
        let (dump, sink) = io::pipe().map_err(StorageError::DestinationWriteFailed)?;
        let extractor = DatabaseExtractor::new(self.requested);
        let writing = run_in_thread(move || {
            write_dump(out, format, |out| extract_from_stream(extractor, dump, out))
        });
        let reading = async {
            let Self { storage, path, .. } = self;
            match self.key {
                Some(key) => Ok(key
                    .read_file(storage, path, sink, report_bytes)
                    .await?
                    .stored),
                None => {
                    (storage.read_file(path, &mut CountingWriter::new(sink, report_bytes))).await
                }
            }
        };

        // Whichever side fails closes the pipe, and so ends the other one.
        let (written, read) = join(writing, reading).await;
        let name = self.storage.display_name(self.path);
        if written.is_ok() || !matches!(read, Err(StorageError::DestinationWriteFailed(_))) {
            read?.ensure_matches(&name, self.backup)?;
        }
        let (accounts, file) = written.map_err(|source| match source.kind() {
            io::ErrorKind::InvalidData => {
                StorageError::UnusableBackup(format!("{name} is damaged: {source}"))
            }
            _ => StorageError::Write {
                name: out_name.to_owned(),
                source,
            },
        })?;
        Ok(BackupDescription {
            file,
            ..accounts.describe_extract(self.backup, self.databases, self.requested)
        })
    }
}

fn extract_from_stream(
    extractor: DatabaseExtractor,
    dump: io::PipeReader,
    out: &mut dyn Write,
) -> io::Result<ExtractedAccounts> {
    let damaged = |error| io::Error::new(io::ErrorKind::InvalidData, error);
    let statements = read_dump_stream(Box::new(dump))
        .map_err(damaged)?
        .with_rows_in_pieces();
    extractor.extract(statements.map(|statement| statement.map_err(damaged)), out)
}
