use std::io::Write as _;

use super::*;

const SAMPLE_SQL: &[u8] = b"INSERT INTO t VALUES ('\x89PNG\xff');\n";

fn read_statements(file: &[u8]) -> Result<Vec<Vec<u8>>, DumpError> {
    read_dump_stream(Box::new(Cursor::new(file.to_vec())))?
        .map(|statement| Ok(statement?.text))
        .collect()
}

fn read_all(mut encoder: impl Read) -> Vec<u8> {
    let mut bytes = Vec::new();
    encoder.read_to_end(&mut bytes).unwrap();
    bytes
}

fn gzip_compress(bytes: &[u8]) -> Vec<u8> {
    read_all(flate2::read::GzEncoder::new(
        bytes,
        flate2::Compression::fast(),
    ))
}

fn zip_archive(names: &[&str]) -> Vec<u8> {
    let mut archive = zip::ZipWriter::new(Cursor::new(Vec::new()));
    for name in names {
        let options = zip::write::SimpleFileOptions::default();
        archive.start_file(*name, options).unwrap();
        archive.write_all(SAMPLE_SQL).unwrap();
    }
    archive.finish().unwrap().into_inner()
}

fn compressed_files() -> [Vec<u8>; 6] {
    [
        gzip_compress(SAMPLE_SQL),
        gzip_compress(&gzip_compress(SAMPLE_SQL)),
        zstd::encode_all(SAMPLE_SQL, 1).unwrap(),
        read_all(liblzma::read::XzEncoder::new(SAMPLE_SQL, 1)),
        read_all(bzip2::read::BzEncoder::new(
            SAMPLE_SQL,
            bzip2::Compression::fast(),
        )),
        zip_archive(&["README", "shop.sql", "__MACOSX/._shop.sql"]),
    ]
}

#[test]
fn every_compression_gives_the_same_bytes() {
    for file in compressed_files() {
        assert_eq!(
            read_statements(&file).unwrap(),
            [&SAMPLE_SQL[..SAMPLE_SQL.len() - 2]]
        );
    }
    let concatenated = [gzip_compress(SAMPLE_SQL), gzip_compress(SAMPLE_SQL)].concat();
    assert_eq!(read_statements(&concatenated).unwrap().len(), 2);
}

#[test]
fn a_compressed_file_without_its_end_is_an_error() {
    for file in compressed_files() {
        assert!(
            read_statements(&file[..file.len() - 3]).is_err(),
            "{file:?}"
        );
    }
}

#[test]
fn a_bom_is_removed_and_utf16_is_converted() {
    let with_bom = [b"\xef\xbb\xbf", SAMPLE_SQL].concat();
    assert_eq!(read_statements(&with_bom), read_statements(SAMPLE_SQL));

    let text = "\u{feff}DO 'é';\r\n".encode_utf16();
    for encode in [u16::to_le_bytes, u16::to_be_bytes] {
        let file: Vec<u8> = text.clone().flat_map(encode).collect();
        assert_eq!(read_statements(&file).unwrap(), ["DO 'é'".as_bytes()]);
    }
}

#[test]
fn other_files_are_named_as_what_they_are() {
    let error = |file: &[u8]| read_statements(file).unwrap_err().to_string();
    assert!(error(&gzip_compress(b"XBSTCK01\0P")).contains("physical backup"));
    assert!(error(b"\x89PNG\r\n\x1a\n").contains("neither SQL nor compressed"));
    assert!(error(&zip_archive(&["a.sql", "b.sql"])).contains("2 dumps"));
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
