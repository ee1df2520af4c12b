//! The file format of a new backup, as its name determines it.

use super::{BackupCreationMethod, Compression};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileFormat {
    Plain,
    Compressed(Compression),
    /// The backup is compressed with zstd, or with gzip if the server's image has no zstd. This
    /// applies when the file name has no known extension.
    DefaultCompression,
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("backups are not written as .{0}: name a file that ends with .zst, .gz or .sql")]
pub struct UnsupportedFormat(String);

impl FileFormat {
    /// The format that a file name asks for.
    ///
    /// # Errors
    /// The extension names a format that this program can read but not write.
    pub fn from_file_name(path: &str) -> Result<Self, UnsupportedFormat> {
        let path = path.strip_suffix(".age").unwrap_or(path);
        let extension = path.rsplit_once('.').map_or("", |(_, extension)| extension);
        Ok(match extension.to_lowercase().as_str() {
            "sql" | "xb" | "xbstream" | "mbstream" => Self::Plain,
            "gz" | "gzip" => Self::Compressed(Compression::Gzip),
            "zst" | "zstd" => Self::Compressed(Compression::Zstd),
            "xz" | "bz2" | "zip" | "tar" | "tgz" => {
                return Err(UnsupportedFormat(extension.to_owned()));
            }
            _ => Self::DefaultCompression,
        })
    }

    /// The extensions of a backup's default file name.
    #[must_use]
    pub const fn default_extension(method: BackupCreationMethod) -> &'static str {
        match method {
            BackupCreationMethod::Logical => ".sql.zst",
            BackupCreationMethod::Physical => ".xb.zst",
            BackupCreationMethod::Snapshot | BackupCreationMethod::Offline => "",
        }
    }
}

#[cfg(test)]
mod tests;
