//! Opens a backup file. Compression, format and encoding are detected from its first bytes, never
//! from its name.

mod archive;

use std::fs::File;
use std::io::{self, BufReader, Cursor, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use encoding_rs_io::DecodeReaderBytesBuilder;
use zip::ZipArchive;

use model::backup::encryption::EncryptionFormat;
use sql::dump::{DumpChunks, DumpError, DumpReadOptions, DumpReader};

pub(crate) use archive::{dump_size_and_sha256, is_tar_of_dumps};

const CHUNK_SIZE: u64 = 256 << 10;
/// How many bytes are read to detect a format: enough for the header of a tar archive.
const FORMAT_DETECTION_BYTES: u64 = 512;
/// How many nested layers of compression are accepted. Some versions of mariadb-operator compress
/// twice.
const MAX_COMPRESSION_LAYERS: usize = 3;
/// The largest zstd window size that is accepted, as a power of two. It is the maximum that `zstd
/// --long` can use.
const MAX_ZSTD_WINDOW_LOG: u32 = 31;

pub type ByteStream = Box<dyn Read + Send>;

/// What a file contains once it is decompressed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BackupContentType {
    /// Text, which is assumed to be an SQL dump.
    Sql,
    /// The output of `mariadb-backup --stream`.
    Mbstream,
    Tar,
    /// Binary data that is not a backup.
    Unknown,
    Empty,
}

/// The decompressed bytes of a file.
pub struct DecompressedFile {
    pub content_type: BackupContentType,
    pub bytes: ByteStream,
}

/// Opens a file that is uncompressed, or in gzip, zstd, xz, bzip2 or zip.
///
/// # Errors
/// If it cannot be read, or is a zip archive that does not contain exactly one dump.
pub(crate) fn open_decompressed(path: &Path) -> io::Result<DecompressedFile> {
    let (head, bytes) = peek_head(Box::new(File::open(path)?))?;
    if is_zip(&head) {
        return decompress(open_zip_entry(File::open(path)?)?);
    }
    decompress(bytes)
}

/// Decompresses a stream. A zip archive is first copied to a temporary file, because its index is
/// at its end.
///
/// # Errors
/// As for [`open_decompressed`].
pub(crate) fn decompress(mut stream: ByteStream) -> io::Result<DecompressedFile> {
    for _ in 0..=MAX_COMPRESSION_LAYERS {
        let (head, mut bytes) = peek_head(stream)?;
        stream = match head[..] {
            [0x1f, 0x8b, ..] => Box::new(flate2::read::MultiGzDecoder::new(bytes)),
            // pzstd begins with a skippable frame.
            [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..] => {
                let mut decoder = zstd::Decoder::new(bytes)?;
                decoder.window_log_max(MAX_ZSTD_WINDOW_LOG)?;
                Box::new(decoder)
            }
            [0xfd, b'7', b'z', b'X', b'Z', 0, ..] => {
                Box::new(liblzma::read::XzDecoder::new_multi_decoder(bytes))
            }
            [b'B', b'Z', b'h', b'1'..=b'9', ..] => {
                Box::new(bzip2::read::MultiBzDecoder::new(bytes))
            }
            _ if EncryptionFormat::detect(&head).is_some() => {
                return Err(io::Error::other(
                    "it is encrypted; `restore` and `backup` take its key with --decrypt-with FILE",
                ));
            }
            _ if is_from_postgresql(&head) => {
                return Err(io::Error::other(
                    "it is a dump of PostgreSQL, whose SQL MariaDB does not understand",
                ));
            }
            _ if is_zip(&head) => {
                let mut copy = tempfile::tempfile()?;
                io::copy(&mut bytes, &mut copy)?;
                open_zip_entry(copy)?
            }
            _ => {
                let content_type = detect_content_type(&head);
                return Ok(DecompressedFile {
                    content_type,
                    bytes,
                });
            }
        };
    }

    Err(io::Error::other(format!(
        "it is compressed more than {MAX_COMPRESSION_LAYERS} times"
    )))
}

/// Reads the statements of a local dump: an SQL file, a tar archive, or a folder.
///
/// # Errors
/// As for [`read_sql_file`].
pub fn read_dump(path: &Path) -> Result<DumpReader, DumpError> {
    let is_tar =
        || open_decompressed(path).is_ok_and(|it| it.content_type == BackupContentType::Tar);
    if path.is_dir() || path.is_file() && is_tar() {
        let path = path.to_owned();
        return Ok(DumpReader::from_archive(Box::new(move || {
            archive::open_local_archive(&path)
        })));
    }
    Ok(read_sql_file(path)?.with_final_delimiter_required())
}

/// Reads the dump of a restore, which is encrypted if `copy` has made it.
pub(crate) fn read_dump_with(
    path: &Path,
    options: &DumpReadOptions,
) -> Result<DumpReader, DumpError> {
    let reader = match &options.file_secret {
        Some(secret) => {
            read_dump_stream(open_encrypted(path, secret).map_err(unreadable_dump_error)?)
        }
        None => read_dump(path),
    };
    Ok(reader?.with_options(options))
}

fn open_encrypted(path: &Path, secret: &str) -> io::Result<ByteStream> {
    let identity: age::pq::Identity = secret.parse().map_err(io::Error::other)?;
    let clear = age::Decryptor::new_buffered(BufReader::new(File::open(path)?))
        .and_then(|file| file.decrypt(std::iter::once(&identity as &dyn age::Identity)));
    Ok(Box::new(clear.map_err(io::Error::other)?))
}

/// Reads the statements of an SQL file or a tar archive from a stream.
///
/// # Errors
/// As for [`read_sql_file`].
pub(crate) fn read_dump_stream(stream: ByteStream) -> Result<DumpReader, DumpError> {
    let file = decompress(stream).map_err(unreadable_dump_error)?;
    if file.content_type == BackupContentType::Tar {
        return Ok(DumpReader::from_archive(Box::new(|| {
            archive::open_tar_stream(file.bytes)
        })));
    }
    Ok(DumpReader::new(text_chunks(file)?).with_final_delimiter_required())
}

/// Reads the statements of one SQL file. Its `source` commands may name files in and below its
/// folder.
///
/// # Errors
/// If the file cannot be opened, or contains no SQL.
pub fn read_sql_file(path: &Path) -> Result<DumpReader, DumpError> {
    let chunks = text_chunks(open_decompressed(path).map_err(unreadable_dump_error)?)?;
    let dump = path.to_owned();
    let open_source = move |name: &str| {
        let file = resolve_source_path(&dump, name).map_err(unreadable_dump_error)?;
        text_chunks(open_decompressed(&file).map_err(unreadable_dump_error)?)
    };
    Ok(DumpReader::new(chunks).with_source_file_opener(Box::new(open_source)))
}

/// Reads the statements of one SQL file from a stream, such as stdin.
///
/// # Errors
/// As for [`read_sql_file`].
pub fn read_sql_stream(stream: ByteStream) -> Result<DumpReader, DumpError> {
    let chunks = text_chunks(decompress(stream).map_err(unreadable_dump_error)?)?;
    Ok(DumpReader::new(chunks))
}

/// Returns the text of a file in chunks, without its BOM. UTF-16 becomes UTF-8; all other bytes are
/// unchanged.
fn text_chunks(file: DecompressedFile) -> Result<DumpChunks, DumpError> {
    let rejection = match file.content_type {
        BackupContentType::Sql | BackupContentType::Empty => None,
        BackupContentType::Mbstream => Some("it is a physical backup, not SQL"),
        BackupContentType::Tar => {
            Some("it is a tar archive, not SQL: unpack it with `tar -xf`, and name the dump")
        }
        BackupContentType::Unknown => {
            Some("it is neither SQL nor compressed by gzip, zstd, xz, bzip2 or zip")
        }
    };
    if let Some(reason) = rejection {
        return Err(DumpError::Unreadable(reason.to_owned()));
    }

    let text = DecodeReaderBytesBuilder::new()
        .utf8_passthru(true)
        .strip_bom(true)
        .build(file.bytes);
    Ok(split_into_chunks(text))
}

fn split_into_chunks(mut bytes: impl Read + Send + 'static) -> DumpChunks {
    Box::new(std::iter::from_fn(move || {
        let mut chunk = Vec::with_capacity(CHUNK_SIZE as usize);
        match bytes.by_ref().take(CHUNK_SIZE).read_to_end(&mut chunk) {
            Ok(0) => None,
            Ok(_) => Some(Ok(chunk)),
            Err(error) => Some(Err(unreadable_dump_error(error))),
        }
    }))
}

fn detect_content_type(head: &[u8]) -> BackupContentType {
    // The first statement may contain binary data, but not within the first 16 bytes.
    let is_binary = |byte: &u8| *byte < b' ' && !byte.is_ascii_whitespace();
    match head {
        [] => BackupContentType::Empty,
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => BackupContentType::Sql,
        _ if head.starts_with(b"XBSTCK01") => BackupContentType::Mbstream,
        _ if head.get(257..262) == Some(b"ustar") && head[..100].ends_with(&[0]) => {
            BackupContentType::Tar
        }
        _ if head.iter().take(16).any(is_binary) => BackupContentType::Unknown,
        _ => BackupContentType::Sql,
    }
}

/// Returns the first bytes of a stream, and a stream that still begins with them.
fn peek_head(mut stream: ByteStream) -> io::Result<(Vec<u8>, ByteStream)> {
    let mut head = Vec::new();
    stream
        .by_ref()
        .take(FORMAT_DETECTION_BYTES)
        .read_to_end(&mut head)?;
    Ok((head.clone(), Box::new(Cursor::new(head).chain(stream))))
}

fn is_from_postgresql(head: &[u8]) -> bool {
    let text = String::from_utf8_lossy(head);
    text.starts_with("PGDMP")
        || (text.starts_with("--") && text.contains("\n-- PostgreSQL database "))
}

fn is_zip(head: &[u8]) -> bool {
    head.starts_with(b"PK\x03\x04")
}

/// Opens the only file of a zip archive, or its only `.sql` file.
fn open_zip_entry(file: File) -> io::Result<ByteStream> {
    let mut archive = ZipArchive::new(BufReader::new(file))?;
    let index = choose_zip_entry(&mut archive)?;

    // An entry borrows its archive, so a thread owns both.
    let (sender, receiver) = std::sync::mpsc::sync_channel(2);
    std::thread::spawn(move || {
        let mut copy = || -> io::Result<()> {
            let mut entry = archive.by_index(index)?;
            loop {
                let mut chunk = Vec::new();
                let length = entry.by_ref().take(CHUNK_SIZE).read_to_end(&mut chunk)?;
                if length == 0 || sender.send(Ok(chunk)).is_err() {
                    return Ok(());
                }
            }
        };
        if let Err(error) = copy() {
            let _ = sender.send(Err(error));
        }
    });

    Ok(Box::new(ChannelReader {
        receiver,
        current_chunk: Cursor::default(),
    }))
}

fn choose_zip_entry(archive: &mut ZipArchive<impl Read + Seek>) -> io::Result<usize> {
    let mut files = Vec::new();
    for index in 0..archive.len() {
        let entry = archive.by_index_raw(index)?;
        let name = String::from_utf8_lossy(entry.name_raw()).to_lowercase();
        // macOS adds a file with attributes for each file.
        if entry.is_file() && !name.starts_with("__macosx/") {
            files.push((index, name));
        }
    }

    if files.len() > 1 {
        files.retain(|(_, name)| name.ends_with(".sql"));
    }

    match files[..] {
        [(index, _)] => Ok(index),
        _ => Err(io::Error::other(format!(
            "the zip archive contains {} dumps: extract it, and name one of them",
            files.len()
        ))),
    }
}

/// A reader with its own offset in a file that several readers share.
#[derive(Clone)]
pub struct SharedFileReader {
    file: Arc<Mutex<File>>,
    offset: u64,
}

impl SharedFileReader {
    #[must_use]
    pub fn new(file: File) -> Self {
        Self {
            file: Arc::new(Mutex::new(file)),
            offset: 0,
        }
    }

    fn at(&self, offset: u64) -> Self {
        Self {
            file: Arc::clone(&self.file),
            offset,
        }
    }
}

impl Read for SharedFileReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut file = self.file.lock().unwrap_or_else(PoisonError::into_inner);
        file.seek(SeekFrom::Start(self.offset))?;
        let length = file.read(buffer)?;
        self.offset += length as u64;
        Ok(length)
    }
}

struct ChannelReader {
    receiver: std::sync::mpsc::Receiver<io::Result<Vec<u8>>>,
    current_chunk: Cursor<Vec<u8>>,
}

impl Read for ChannelReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.current_chunk.position() == self.current_chunk.get_ref().len() as u64
            && let Ok(chunk) = self.receiver.recv()
        {
            self.current_chunk = Cursor::new(chunk?);
        }
        self.current_chunk.read(buffer)
    }
}

/// Resolves the file name in a `source` command of a dump. The file must be inside the dump's
/// folder, so that an untrusted dump cannot send arbitrary local files to a server.
fn resolve_source_path(dump: &Path, name: &str) -> io::Result<PathBuf> {
    let folder = dump.canonicalize()?.with_file_name("");
    let file = folder.join(name).canonicalize()?;
    if !file.starts_with(&folder) {
        return Err(io::Error::other("it is outside of the folder of the dump"));
    }
    Ok(file)
}

#[allow(clippy::needless_pass_by_value, reason = "for map_err")]
fn unreadable_dump_error(error: io::Error) -> DumpError {
    DumpError::Unreadable(match error.kind() {
        io::ErrorKind::UnexpectedEof => {
            "it is incomplete: its compressed data ends early".to_owned()
        }
        _ => error.to_string(),
    })
}

#[cfg(test)]
mod tests;
