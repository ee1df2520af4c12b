//! How a backup is encrypted, and where its key is.

use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::names::secret_key::SecretKey;

pub const RCLONE_MAGIC: &[u8] = b"RCLONE\0\0";
pub const KEEP_KEY_NOTE: &str =
    "Keep a copy of the key outside of the cluster: without it, no one can restore these backups.";

/// The part of a description that only an encrypted backup has. The size and the checksum are those
/// of the encrypted file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Encryption {
    #[serde(rename = "encryption")]
    pub format: EncryptionFormat,
    /// `secret/NAME:KEY`, if the key came from a Secret.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_secret: Option<String>,
    /// A fingerprint of the key of a schedule, whose Secret can change without its owner's knowledge.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_id: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum EncryptionFormat {
    Age,
    /// The `crypt` of rclone, which the Jobs of a schedule write.
    Rclone,
}

impl EncryptionFormat {
    #[must_use]
    pub fn detect(head: &[u8]) -> Option<Self> {
        if head.starts_with(b"age-encryption.org/") {
            Some(Self::Age)
        } else {
            head.starts_with(RCLONE_MAGIC).then_some(Self::Rclone)
        }
    }

    #[must_use]
    pub fn from_file_name(name: &str) -> Option<Self> {
        let (_, extension) = name.rsplit_once('.')?;
        [Self::Age, Self::Rclone]
            .into_iter()
            .find(|it| it.name() == extension)
    }

    /// Also the extension of a file.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Age => "age",
            Self::Rclone => "rclone",
        }
    }
}

/// The value of `--encrypt-with` or `--decrypt-with`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeySource {
    File(PathBuf),
    Secret(SecretKey),
    PublicKey(String),
}

impl FromStr for KeySource {
    type Err = <SecretKey as FromStr>::Err;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if text.starts_with("secret/") {
            text.parse().map(Self::Secret)
        } else if text.starts_with("age1") && !text.contains(['.', '/']) {
            Ok(Self::PublicKey(text.to_owned()))
        } else {
            Ok(Self::File(text.into()))
        }
    }
}

impl fmt::Display for KeySource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(path) => path.display().fmt(f),
            Self::Secret(key) => key.fmt(f),
            Self::PublicKey(text) => text.fmt(f),
        }
    }
}
