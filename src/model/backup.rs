//! Backups: where they are stored, and the description beside each.

pub mod catalog;
pub mod earlier_data;
pub mod encryption;
pub mod format;
pub mod place;
pub mod recipe;
pub mod settings;

use self::encryption::Encryption;
use std::fmt::Display;

use anyhow::{anyhow, bail};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use sql::statement::database_name::is_database_name;

use crate::backup::settings::ServerSettings;

use crate::galera::position::GaleraPosition;

/// The highest format version of a backup's description file (`FILE.json`) that this program can
/// read.
const NEWEST_DESCRIPTION_FORMAT: u32 = ENCRYPTED_DESCRIPTION_FORMAT;
/// An older release refuses this format instead of loading the encrypted bytes.
const ENCRYPTED_DESCRIPTION_FORMAT: u32 = 4;

/// How a backup is made.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum BackupCreationMethod {
    /// A dump in SQL.
    #[default]
    Logical,
    /// A copy of all files of the server, by `mariadb-backup`.
    Physical,
    /// A VolumeSnapshot, taken while commits were blocked.
    Snapshot,
    /// A copy of a stopped server's data directory. A physical restore makes one to save the data
    /// that it replaces.
    Offline,
}

impl BackupCreationMethod {
    /// The format version to write into the description file of this kind of backup. Newer methods
    /// have higher versions, so that an older release refuses the backup instead of loading it as
    /// SQL.
    #[must_use]
    pub const fn description_format_version(self) -> u32 {
        match self {
            Self::Logical => 1,
            Self::Physical => 2,
            Self::Snapshot | Self::Offline => 3,
        }
    }

    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Logical => "logical",
            Self::Physical => "physical",
            Self::Snapshot => "snapshot",
            Self::Offline => "offline",
        }
    }
}

/// The content of `FILE.json`, which describes the backup `FILE`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BackupDescription {
    #[serde(rename = "format")]
    pub format_version: u32,
    #[serde(default, skip_serializing_if = "is_logical")]
    pub method: BackupCreationMethod,
    /// The server that was backed up. `None` if another program made the backup.
    #[serde(flatten)]
    pub origin: Option<BackupOrigin>,
    #[serde(rename = "began")]
    pub started_at: Timestamp,
    #[serde(rename = "ended")]
    pub ended_at: Timestamp,
    /// The GTID position of the backup's contents. `null` if the server had none.
    pub gtid: Option<String>,
    /// The same position in the server's binary log. Only known for a dump that was just made.
    #[serde(skip)]
    pub log_position: Option<crate::replication::log_event::LogPosition>,
    /// The Galera position of the backup, if it was made from a Galera member. The backup contains
    /// every write set up to this position. It may contain later ones too, unless it is a snapshot.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub galera_position: Option<GaleraPosition>,
    #[serde(flatten)]
    pub contents: BackupContents,
    #[serde(flatten)]
    pub file: BackupFileInfo,
    #[serde(flatten)]
    pub encryption: Option<Encryption>,
    /// What was left out of the backup and why, for example `the view shop.orders, which cannot be
    /// read`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[serde(rename = "leftOut")]
    pub omissions: Vec<String>,
    /// Whether one of the omissions is a part that could not be read, and not a limit of the method.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[serde(rename = "incomplete")]
    pub is_incomplete: bool,
    /// The users (`app@%`) and roles of a logical backup.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub accounts: Vec<String>,
}

/// The server that was backed up.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BackupOrigin {
    pub namespace: String,
    pub name: String,
    pub pod: String,
    pub server_version: String,
}

/// What a server or a backup contains.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BackupContents {
    /// The databases. Empty for a backup whose databases are only known once a server has started
    /// on it.
    pub databases: Vec<Database>,
    /// The server's `lower_case_table_names`: 0 if names are case-sensitive.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub lower_case_table_names: u8,
    /// The scheduled events that were enabled on the primary, or on a Galera member. They are
    /// listed because replicas have them disabled.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub events: Vec<String>,
    /// The same with their databases, which may have events of one name. Older backups lack this.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub qualified_events: Vec<(String, String)>,
    /// Whether the backup includes all user databases. `None` if an older version made the backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub has_all_databases: Option<bool>,
    /// Whether this is a safety copy that holds only the tables which a restore, or the abort of a
    /// restore, replaced.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[serde(rename = "isReplacedData")]
    pub has_only_replaced_tables: bool,
    /// The creation times of tables, separated by spaces, by which retention recognizes the data
    /// directories of a cluster. Earlier releases recorded them only in scheduled backups.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data_directories: Option<String>,
    /// `None` in the backups of earlier releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server_settings: Option<ServerSettings>,
}

impl BackupContents {
    pub fn set_enabled_events(&mut self, events: Vec<(String, String)>) {
        self.events = events.iter().map(|it| it.1.clone()).collect();
        self.qualified_events = events;
    }

    /// The events of an older backup stay, because their databases are unknown.
    pub fn forget_events_of_other_databases(&mut self) {
        if !self.qualified_events.is_empty() {
            let mut events = std::mem::take(&mut self.qualified_events);
            events.retain(|(name, _)| self.databases.iter().any(|kept| kept.name == *name));
            self.set_enabled_events(events);
        }
    }

    /// The database, if it is known, and the name of each event that was enabled.
    #[must_use]
    pub fn enabled_events(&self) -> Vec<(Option<&str>, &str)> {
        if self.qualified_events.is_empty() {
            return self.events.iter().map(|it| (None, it.as_str())).collect();
        }
        self.qualified_events
            .iter()
            .map(|it| (Some(it.0.as_str()), it.1.as_str()))
            .collect()
    }

    /// The size of all rows, as far as it is known.
    #[must_use]
    pub fn data_bytes(&self) -> u64 {
        self.databases
            .iter()
            .filter_map(|database| database.data_bytes)
            .sum()
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "testing", derive(schemars::JsonSchema))]
pub struct Database {
    pub name: String,
    /// The number of tables in the database, not counting views.
    #[serde(rename = "tables", deserialize_with = "deserialize_count")]
    pub table_count: u64,
    /// The size of the database's rows on the server, without indexes. Unknown if an older version
    /// of the plugin made the backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data_bytes: Option<u64>,
}

/// On MariaDB 10.5, the schedules of earlier releases wrote the number in quotes.
fn deserialize_count<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
    let count = serde_json::Value::deserialize(deserializer)?;
    count
        .as_u64()
        .or_else(|| count.as_str()?.parse().ok())
        .ok_or_else(|| serde::de::Error::custom(format!("{count} is not a number of tables")))
}

/// The size, compression and checksum of a backup file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BackupFileInfo {
    /// The compression of the file. `None` if it is not recorded, and must be detected from the
    /// file's first bytes.
    pub compression: Option<Compression>,
    pub size_bytes: u64,
    /// The SHA-256 checksum of the file. `None` for a snapshot, or for a file that another program
    /// made.
    pub sha256: Option<String>,
}

impl BackupFileInfo {
    /// The size in bytes, or `None` if it is unknown. A size of 0 counts as unknown: no backup is
    /// empty, but some storage reports 0 or no size for a snapshot.
    #[must_use]
    pub fn known_size(&self) -> Option<u64> {
        (self.size_bytes > 0).then_some(self.size_bytes)
    }

    /// The program that decompresses the file; empty if that is not known.
    #[must_use]
    pub fn decompression_program(&self) -> &'static str {
        self.compression.map_or("", Compression::program)
    }

    /// Checks that a file that was read has the recorded size and checksum.
    pub fn verify_size_and_checksum(
        &self,
        file: impl Display,
        size: u64,
        sha256: &str,
    ) -> anyhow::Result<()> {
        if size != self.size_bytes {
            bail!("{file} has {size} bytes instead of {}", self.size_bytes);
        }

        match &self.sha256 {
            Some(recorded) if recorded != sha256 => {
                bail!("{file} was changed since it was made: its checksum differs")
            }
            _ => Ok(()),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Compression {
    Zstd,
    Gzip,
}

impl Compression {
    /// The program that compresses, and with `-d` decompresses.
    #[must_use]
    pub const fn program(self) -> &'static str {
        match self {
            Self::Zstd => "zstd",
            Self::Gzip => "gzip",
        }
    }

    /// The compression that the program of this name produces.
    #[must_use]
    pub fn from_program(program: &str) -> Option<Self> {
        [Self::Zstd, Self::Gzip]
            .into_iter()
            .find(|compression| compression.program() == program)
    }
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde passes references")]
fn is_logical(method: &BackupCreationMethod) -> bool {
    *method == BackupCreationMethod::Logical
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde passes references")]
const fn is_zero(value: &u8) -> bool {
    *value == 0
}

/// A file on a volume with backups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredBackupFile {
    pub name: String,
    pub size_bytes: u64,
    pub modified: Timestamp,
    /// The description of the backup. `None` if this program did not make the file, or its
    /// description is missing.
    pub description: Option<BackupDescription>,
    /// The file is known to be incomplete.
    pub is_incomplete: bool,
}

impl StoredBackupFile {
    /// Creates the entry for a file that has no description file. The file counts as incomplete if
    /// it is empty or its name ends with `.part`.
    #[must_use]
    pub fn new(name: String, size_bytes: u64, modified: Timestamp) -> Self {
        Self {
            is_incomplete: size_bytes == 0 || name.ends_with(".part"),
            name,
            size_bytes,
            modified,
            description: None,
        }
    }
}

/// Guesses from a file name's extensions how the backup was made. The guess is used only in
/// listings.
#[must_use]
pub fn guess_method_from_name(name: &str) -> Option<BackupCreationMethod> {
    name.rsplit('/')
        .next()?
        .split('.')
        .skip(1)
        .find_map(|extension| match extension.to_ascii_lowercase().as_str() {
            "sql" => Some(BackupCreationMethod::Logical),
            "xb" | "xbstream" | "mbstream" | "tar" | "tgz" => Some(BackupCreationMethod::Physical),
            _ => None,
        })
}

/// The newest backup of a cluster that is known to be complete.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LastBackup {
    /// Where the backup is stored: a local path, `pvc/NAME/FILE`, or an object of mariadb-operator.
    #[serde(rename = "place")]
    pub location: String,
    /// For a local file, the `user@host` that has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "on")]
    pub local_host: Option<String>,
    pub method: BackupCreationMethod,
    pub as_of: Timestamp,
    /// The size of the backup. `None` for backups of mariadb-operator, which does not report their
    /// size.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub size_bytes: Option<u64>,
    /// The backup's description, without its list of databases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<Box<BackupDescription>>,
}

/// Parses the JSON description of a backup. An error's message follows the name of the file.
pub fn parse_description_json(text: &str) -> anyhow::Result<BackupDescription> {
    let mut backup: BackupDescription =
        serde_json::from_str(text).map_err(|error| anyhow!("describes no backup: {error}"))?;
    if backup.format_version > NEWEST_DESCRIPTION_FORMAT {
        bail!("was written by a newer version of kubectl mariadb");
    }

    // Earlier releases listed every folder of the data directory.
    backup
        .contents
        .databases
        .retain(|database| is_database_name(&database.name));
    // In the descriptions of earlier releases, only this text marks the loss of the accounts.
    backup.is_incomplete |=
        (backup.omissions.iter()).any(|it| it.starts_with("the accounts, which cannot be read"));
    Ok(backup)
}

impl BackupDescription {
    /// Creates a backup description that has only the method, the time and the file information.
    #[must_use]
    pub fn new(method: BackupCreationMethod, made_at: Timestamp, file: BackupFileInfo) -> Self {
        let format_version = method.description_format_version();
        let contents = BackupContents::default();
        Self {
            log_position: None,
            format_version,
            method,
            origin: None,
            encryption: None,
            started_at: made_at,
            ended_at: made_at,
            gtid: None,
            galera_position: None,
            contents,
            file,
            omissions: Vec::new(),
            is_incomplete: false,
            accounts: Vec::new(),
        }
    }

    /// Describes a backup that another program made, and that has no description file.
    #[must_use]
    pub fn from_foreign_file(
        method: BackupCreationMethod,
        modified: Timestamp,
        size_bytes: u64,
    ) -> Self {
        let file = BackupFileInfo {
            compression: None,
            size_bytes,
            sha256: None,
        };
        Self::new(method, modified, file)
    }

    #[must_use]
    pub fn with_encryption(self, encryption: Option<Encryption>) -> Self {
        let format_version = match encryption {
            Some(_) => ENCRYPTED_DESCRIPTION_FORMAT,
            None => self.method.description_format_version(),
        };
        Self {
            format_version,
            encryption,
            ..self
        }
    }

    /// A copy of this description without its lists of databases and accounts. A server may have
    /// thousands of them, which would not fit into the operation journal.
    #[must_use]
    pub fn without_databases(&self) -> Self {
        Self {
            contents: BackupContents {
                databases: Vec::new(),
                ..self.contents.clone()
            },
            accounts: Vec::new(),
            ..self.clone()
        }
    }

    /// The backed-up cluster as `NAMESPACE/NAME`, for use in a sentence.
    #[must_use]
    pub fn describe_cluster(&self) -> String {
        self.origin.as_ref().map_or_else(
            || "an unknown cluster".to_owned(),
            |origin| format!("{}/{}", origin.namespace, origin.name),
        )
    }

    /// The point in time whose data the backup contains.
    #[must_use]
    pub const fn as_of(&self) -> Timestamp {
        match self.method {
            BackupCreationMethod::Logical => self.started_at,
            BackupCreationMethod::Physical
            | BackupCreationMethod::Snapshot
            | BackupCreationMethod::Offline => self.ended_at,
        }
    }

    /// The names of the backup's databases, for use in a sentence.
    #[must_use]
    pub fn describe_databases(&self) -> String {
        let names: Vec<&str> = self
            .contents
            .databases
            .iter()
            .map(|database| database.name.as_str())
            .collect();

        if names.is_empty() {
            "all databases".to_owned()
        } else {
            join_database_names(&names)
        }
    }
}

/// Lists database names for a sentence: `shop`, `shop and crm`, `shop, crm and 12 more`.
#[must_use]
pub fn join_database_names(names: &[&str]) -> String {
    match names {
        [] => "no database".to_owned(),
        [one] => (*one).to_owned(),
        [one, two] => format!("{one} and {two}"),
        [one, two, three] => format!("{one}, {two} and {three}"),
        [one, two, more @ ..] => format!("{one}, {two} and {} more", more.len()),
    }
}

#[cfg(test)]
mod tests;
