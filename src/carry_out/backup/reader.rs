//! Opens a backup file. Its first bytes tell its compression, its format and its encoding; its name
//! tells nothing.

use std::fs::File;
use std::io::{self, BufReader, Cursor, Read, Seek};
use std::path::{Path, PathBuf};

use encoding_rs_io::DecodeReaderBytesBuilder;
use zip::ZipArchive;

use crate::model::dump::{Chunks, DumpError, DumpReader};

const CHUNK_SIZE: u64 = 256 << 10;
/// Enough for the header of a tar archive.
const HEAD_SIZE: u64 = 512;
/// Some versions of mariadb-operator compress twice.
const MAX_COMPRESSION_LAYERS: usize = 3;
/// The largest window of `zstd --long`.
const MAX_ZSTD_WINDOW_LOG: u32 = 31;

pub type ByteStream = Box<dyn Read + Send>;

/// What a file contains once it is decompressed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Content {
    /// Text, which may be SQL.
    Sql,
    /// The output of `mariadb-backup --stream`.
    Mbstream,
    Tar,
    /// No backup.
    Unknown,
    Empty,
}

/// The decompressed bytes of a file.
pub struct Decompressed {
    pub content: Content,
    pub bytes: ByteStream,
}

/// Opens a file in gzip, zstd, xz, bzip2 or zip, or one that is not compressed.
///
/// # Errors
/// It cannot be read, or is a zip archive that does not contain exactly one dump.
pub fn open_file(path: &Path) -> io::Result<Decompressed> {
    let (head, bytes) = peek_head(Box::new(File::open(path)?))?;
    if is_zip(&head) {
        return decompress(open_zip_entry(File::open(path)?)?);
    }
    decompress(bytes)
}

/// Decompresses a stream. A zip archive is copied to a temporary file: its index is at its end.
///
/// # Errors
/// As [`open_file`].
pub fn decompress(mut stream: ByteStream) -> io::Result<Decompressed> {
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
            _ if is_zip(&head) => {
                let mut copy = tempfile::tempfile()?;
                io::copy(&mut bytes, &mut copy)?;
                open_zip_entry(copy)?
            }
            _ => {
                let content = recognise(&head);
                return Ok(Decompressed { content, bytes });
            }
        };
    }
    Err(io::Error::other(format!(
        "it is compressed more than {MAX_COMPRESSION_LAYERS} times"
    )))
}

/// The statements of a local dump. Its `source` commands may name files in and below its folder.
///
/// # Errors
/// It cannot be opened, or contains no SQL.
pub fn read_dump(path: &Path) -> Result<DumpReader, DumpError> {
    let chunks = text_chunks(open_file(path).map_err(unreadable)?)?;
    let dump = path.to_owned();
    let open_source = move |name: &str| {
        let file = resolve_source(&dump, name).map_err(unreadable)?;
        text_chunks(open_file(&file).map_err(unreadable)?)
    };
    Ok(DumpReader::new(chunks).with_sources(Box::new(open_source)))
}

/// The statements of a stream, such as stdin.
///
/// # Errors
/// As [`read_dump`].
pub fn read_dump_stream(stream: ByteStream) -> Result<DumpReader, DumpError> {
    let chunks = text_chunks(decompress(stream).map_err(unreadable)?)?;
    Ok(DumpReader::new(chunks))
}

/// The text of a file without its BOM. UTF-16 becomes UTF-8; all other bytes stay as they are.
fn text_chunks(file: Decompressed) -> Result<Chunks, DumpError> {
    let other_content = match file.content {
        Content::Sql | Content::Empty => None,
        Content::Mbstream => Some("it is a physical backup, not SQL"),
        Content::Tar => Some("it is a tar archive, not SQL: extract the dump first"),
        Content::Unknown => {
            Some("it is neither SQL nor compressed by gzip, zstd, xz, bzip2 or zip")
        }
    };
    if let Some(reason) = other_content {
        return Err(DumpError::Unreadable(reason.to_owned()));
    }

    let mut text = DecodeReaderBytesBuilder::new()
        .utf8_passthru(true)
        .strip_bom(true)
        .build(file.bytes);
    Ok(Box::new(std::iter::from_fn(move || {
        let mut chunk = Vec::with_capacity(CHUNK_SIZE as usize);
        match text.by_ref().take(CHUNK_SIZE).read_to_end(&mut chunk) {
            Ok(0) => None,
            Ok(_) => Some(Ok(chunk)),
            Err(error) => Some(Err(unreadable(error))),
        }
    })))
}

fn recognise(head: &[u8]) -> Content {
    // The first statement may contain any bytes, but not that early.
    let is_binary = |byte: &u8| *byte < b' ' && !byte.is_ascii_whitespace();
    match head {
        [] => Content::Empty,
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => Content::Sql,
        _ if head.starts_with(b"XBSTCK01") => Content::Mbstream,
        _ if head.get(257..262) == Some(b"ustar") && head[..100].ends_with(&[0]) => Content::Tar,
        _ if head.iter().take(16).any(is_binary) => Content::Unknown,
        _ => Content::Sql,
    }
}

/// The first bytes of a stream, and the whole stream.
fn peek_head(mut stream: ByteStream) -> io::Result<(Vec<u8>, ByteStream)> {
    let mut head = Vec::new();
    stream.by_ref().take(HEAD_SIZE).read_to_end(&mut head)?;
    Ok((head.clone(), Box::new(Cursor::new(head).chain(stream))))
}

fn is_zip(head: &[u8]) -> bool {
    head.starts_with(b"PK\x03\x04")
}

/// The only file of an archive, or its only `.sql` file.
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
    Ok(Box::new(ReceivedChunks {
        receiver,
        current: Cursor::default(),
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

struct ReceivedChunks {
    receiver: std::sync::mpsc::Receiver<io::Result<Vec<u8>>>,
    current: Cursor<Vec<u8>>,
}

impl Read for ReceivedChunks {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.current.position() == self.current.get_ref().len() as u64
            && let Ok(chunk) = self.receiver.recv()
        {
            self.current = Cursor::new(chunk?);
        }
        self.current.read(buffer)
    }
}

/// A dump from elsewhere must not send any file of this machine to a server.
fn resolve_source(dump: &Path, name: &str) -> io::Result<PathBuf> {
    let folder = dump.canonicalize()?.with_file_name("");
    let file = folder.join(name).canonicalize()?;
    if !file.starts_with(&folder) {
        return Err(io::Error::other("it is outside of the folder of the dump"));
    }
    Ok(file)
}

#[allow(clippy::needless_pass_by_value, reason = "for map_err")]
fn unreadable(error: io::Error) -> DumpError {
    DumpError::Unreadable(match error.kind() {
        io::ErrorKind::UnexpectedEof => {
            "it is incomplete: its compressed data ends early".to_owned()
        }
        _ => error.to_string(),
    })
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;

    const SQL: &[u8] = b"INSERT INTO t VALUES ('\x89PNG\xff');\n";

    fn statements(file: &[u8]) -> Result<Vec<Vec<u8>>, DumpError> {
        read_dump_stream(Box::new(Cursor::new(file.to_vec())))?
            .map(|statement| Ok(statement?.text))
            .collect()
    }

    fn read_all(mut encoder: impl Read) -> Vec<u8> {
        let mut bytes = Vec::new();
        encoder.read_to_end(&mut bytes).unwrap();
        bytes
    }

    fn gzip(bytes: &[u8]) -> Vec<u8> {
        read_all(flate2::read::GzEncoder::new(
            bytes,
            flate2::Compression::fast(),
        ))
    }

    fn zip(names: &[&str]) -> Vec<u8> {
        let mut archive = zip::ZipWriter::new(Cursor::new(Vec::new()));
        for name in names {
            let options = zip::write::SimpleFileOptions::default();
            archive.start_file(*name, options).unwrap();
            archive.write_all(SQL).unwrap();
        }
        archive.finish().unwrap().into_inner()
    }

    fn compressed_files() -> [Vec<u8>; 6] {
        [
            gzip(SQL),
            gzip(&gzip(SQL)),
            zstd::encode_all(SQL, 1).unwrap(),
            read_all(liblzma::read::XzEncoder::new(SQL, 1)),
            read_all(bzip2::read::BzEncoder::new(SQL, bzip2::Compression::fast())),
            zip(&["README", "shop.sql", "__MACOSX/._shop.sql"]),
        ]
    }

    #[test]
    fn every_compression_gives_the_same_bytes() {
        for file in compressed_files() {
            assert_eq!(statements(&file).unwrap(), [&SQL[..SQL.len() - 2]]);
        }
        let concatenated = [gzip(SQL), gzip(SQL)].concat();
        assert_eq!(statements(&concatenated).unwrap().len(), 2);
    }

    #[test]
    fn a_compressed_file_without_its_end_is_an_error() {
        for file in compressed_files() {
            assert!(statements(&file[..file.len() - 3]).is_err(), "{file:?}");
        }
    }

    #[test]
    fn a_bom_is_removed_and_utf16_is_converted() {
        let with_bom = [b"\xef\xbb\xbf", SQL].concat();
        assert_eq!(statements(&with_bom), statements(SQL));

        let text = "\u{feff}DO 'é';\r\n".encode_utf16();
        for encode in [u16::to_le_bytes, u16::to_be_bytes] {
            let file: Vec<u8> = text.clone().flat_map(encode).collect();
            assert_eq!(statements(&file).unwrap(), ["DO 'é'".as_bytes()]);
        }
    }

    #[test]
    fn other_files_are_named_as_what_they_are() {
        let error = |file: &[u8]| statements(file).unwrap_err().to_string();
        assert!(error(&gzip(b"XBSTCK01\0P")).contains("physical backup"));
        assert!(error(b"\x89PNG\r\n\x1a\n").contains("neither SQL nor compressed"));
        assert!(error(&zip(&["a.sql", "b.sql"])).contains("2 dumps"));
    }

    #[test]
    fn source_reads_only_files_beside_the_dump() {
        let root = tempfile::tempdir().unwrap();
        let folder = root.path().join("dump");
        std::fs::create_dir(&folder).unwrap();
        std::fs::write(root.path().join("other.sql"), "DO 0;").unwrap();
        std::fs::write(folder.join("rows.dump"), "\nDO 1;").unwrap();
        let read = |text: &str| {
            std::fs::write(folder.join("main.sql"), text).unwrap();
            read_dump(&folder.join("main.sql"))
                .unwrap()
                .map(|statement| statement.map(|it| it.location.to_string()))
                .collect::<Result<Vec<_>, _>>()
                .map_err(|error| error.to_string())
        };

        assert_eq!(
            read("source rows.dump ;\nDO 2;").unwrap(),
            ["line 2 of rows.dump", "line 2"]
        );
        for (text, reason) in [
            ("source ../other.sql", "outside of the folder"),
            ("source main.sql", "nested more than 16 deep"),
            ("/*M!999999\\- sandbox */\nsource rows.dump", "sandbox line"),
        ] {
            assert!(read(text).unwrap_err().contains(reason), "{text}");
        }
    }
}
