//! The format of a new backup, which its name tells.

use super::{Compression, Method};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileFormat {
    Plain,
    Compressed(Compression),
    /// The name has no known extension: zstd, or gzip if the server's image has no zstd.
    AnyCompression,
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("backups are not written as .{0}: name a file that ends with .zst, .gz or .sql")]
pub struct UnsupportedFormat(String);

impl FileFormat {
    /// # Errors
    /// The name promises a format that is only read.
    pub fn of_name(path: &str) -> Result<Self, UnsupportedFormat> {
        let extension = path.rsplit_once('.').map_or("", |(_, it)| it);
        Ok(match extension.to_lowercase().as_str() {
            "sql" | "xb" | "xbstream" | "mbstream" => Self::Plain,
            "gz" | "gzip" => Self::Compressed(Compression::Gzip),
            "zst" | "zstd" => Self::Compressed(Compression::Zstd),
            "xz" | "bz2" | "zip" | "tar" | "tgz" => {
                return Err(UnsupportedFormat(extension.to_owned()));
            }
            _ => Self::AnyCompression,
        })
    }

    /// The extensions of a default name.
    #[must_use]
    pub const fn default_extension(method: Method) -> &'static str {
        match method {
            Method::Logical => ".sql.zst",
            Method::Physical => ".xb.zst",
            Method::Snapshot | Method::Offline => "",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_last_extension_counts() {
        for (name, format) in [
            ("a/db.SQL", FileFormat::Plain),
            ("db.gz.xb", FileFormat::Plain),
            ("db.sql.gz", FileFormat::Compressed(Compression::Gzip)),
            ("db.zst", FileFormat::Compressed(Compression::Zstd)),
            ("db.sql.before-20261224", FileFormat::AnyCompression),
            ("a.sql/sql", FileFormat::AnyCompression),
            ("sql", FileFormat::AnyCompression),
        ] {
            assert_eq!(FileFormat::of_name(name), Ok(format), "{name}");
        }
        assert!(FileFormat::of_name("db.sql.xz").is_err());
    }
}
