use super::*;

#[test]
fn only_the_last_extension_counts() {
    for (name, format) in [
        ("a/db.SQL", FileFormat::Plain),
        ("db.gz.xb", FileFormat::Plain),
        ("db.sql.gz", FileFormat::Compressed(Compression::Gzip)),
        ("db.zst", FileFormat::Compressed(Compression::Zstd)),
        ("db.sql.before-20261224", FileFormat::DefaultCompression),
        ("a.sql/sql", FileFormat::DefaultCompression),
        ("sql", FileFormat::DefaultCompression),
    ] {
        assert_eq!(FileFormat::from_file_name(name), Ok(format), "{name}");
    }
    assert!(FileFormat::from_file_name("db.sql.xz").is_err());
}
