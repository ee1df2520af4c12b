//! Backups: where they are stored, and the description beside each.

pub mod catalog;
pub mod format;
pub mod place;

use std::fmt::Display;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::position::Position;

/// The newest format of descriptions that this version reads.
const FORMAT: u32 = 3;

/// The databases of every server that hold no data of users.
const OWN: [&str; 4] = ["information_schema", "mysql", "performance_schema", "sys"];

/// How a backup is made.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Method {
    /// A dump in SQL.
    #[default]
    Logical,
    /// A copy of all files of the server, by `mariadb-backup`.
    Physical,
    /// A VolumeSnapshot, taken while commits were blocked.
    Snapshot,
    /// An archive of the data directory of a stopped server: what a physical restore has replaced.
    Offline,
}

impl Method {
    /// The format of the description. A version that does not know the method refuses it, and does not load such a file as SQL.
    #[must_use]
    pub const fn format(self) -> u32 {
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
pub struct Backup {
    pub format: u32,
    #[serde(default, skip_serializing_if = "is_logical")]
    pub method: Method,
    /// `None`: another program has made the backup.
    #[serde(flatten)]
    pub origin: Option<Origin>,
    pub began: Timestamp,
    pub ended: Timestamp,
    /// The GTID position of its contents. `null`: the server had none.
    pub gtid: Option<String>,
    /// Of a Galera member: it contains at least the write sets up to this one, and a snapshot no later one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub galera_position: Option<Position>,
    #[serde(flatten)]
    pub contents: Contents,
    #[serde(flatten)]
    pub dump: Dump,
    /// What it does not contain, and why: `the view shop.orders, which cannot be read`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub left_out: Vec<String>,
    /// The users (`app@%`) and roles of a logical backup.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub accounts: Vec<String>,
}

/// The server that was backed up.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Origin {
    pub namespace: String,
    pub name: String,
    pub pod: String,
    pub server_version: String,
}

/// What a server or a backup contains.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Contents {
    /// Empty: they are not known before a server has started on the backup.
    pub databases: Vec<Database>,
    /// The server's setting: 0 unless names are not case-sensitive.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub lower_case_table_names: u8,
    /// Scheduled events that ran on the primary, or on a Galera member. Replicas have them disabled.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub events: Vec<String>,
    /// Whether these were all databases of users. `None`: an older version has made the backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub has_all_databases: Option<bool>,
    /// Only the tables that a restore or its abort took out of use.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_replaced_data: bool,
}

impl Contents {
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
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Database {
    pub name: String,
    /// How many tables it has, without views.
    pub tables: u64,
    /// Size of its rows on the server, without indexes. `None`: an older version has made the backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data_bytes: Option<u64>,
}

/// The file itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Dump {
    /// `None`: its first bytes show whether and how it is compressed.
    pub compression: Option<Compression>,
    pub size_bytes: u64,
    /// `None`: a snapshot, or a file of another program.
    pub sha256: Option<String>,
}

impl Dump {
    /// No backup is empty: some storage reports 0, or no size, for a snapshot.
    #[must_use]
    pub fn known_size(&self) -> Option<u64> {
        (self.size_bytes > 0).then_some(self.size_bytes)
    }

    /// The program that decompresses it; empty: not known.
    #[must_use]
    pub fn packer(&self) -> &'static str {
        self.compression.map_or("", Compression::program)
    }

    /// Compares it with a file that was read.
    ///
    /// # Errors
    /// How the file differs, as one sentence.
    pub fn compare(&self, file: impl Display, size: u64, sha256: &str) -> Result<(), String> {
        if size != self.size_bytes {
            return Err(format!(
                "{file} has {size} bytes instead of {}",
                self.size_bytes
            ));
        }
        match &self.sha256 {
            Some(own) if own != sha256 => Err(format!(
                "{file} was changed since it was made: its checksum differs"
            )),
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

    /// The compression of a program.
    #[must_use]
    pub fn of(program: &str) -> Option<Self> {
        [Self::Zstd, Self::Gzip]
            .into_iter()
            .find(|compression| compression.program() == program)
    }
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde passes references")]
fn is_logical(method: &Method) -> bool {
    *method == Method::Logical
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde passes references")]
const fn is_zero(value: &u8) -> bool {
    *value == 0
}

/// A file on a volume with backups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stored {
    pub name: String,
    pub size_bytes: u64,
    pub modified: Timestamp,
    /// `None`: this program has not made it, or its description is missing.
    pub backup: Option<Backup>,
    /// It is known to be incomplete.
    pub is_cut: bool,
}

impl Stored {
    /// A file without a description. An empty one, or a part, is incomplete.
    #[must_use]
    pub fn new(name: String, size_bytes: u64, modified: Timestamp) -> Self {
        Self {
            is_cut: size_bytes == 0 || name.ends_with(".part"),
            name,
            size_bytes,
            modified,
            backup: None,
        }
    }
}

/// How a file was probably made, by its extensions. Only listings use that.
#[must_use]
pub fn method_by_name(name: &str) -> Option<Method> {
    name.rsplit('/')
        .next()?
        .split('.')
        .skip(1)
        .find_map(|extension| match extension.to_ascii_lowercase().as_str() {
            "sql" => Some(Method::Logical),
            "xb" | "xbstream" | "mbstream" | "tar" | "tgz" => Some(Method::Physical),
            _ => None,
        })
}

/// The newest backup of a cluster that is known to be complete.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LastBackup {
    /// A path, `pvc/NAME/FILE`, or an object of mariadb-operator.
    pub place: String,
    /// `user@host` of a local file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub on: Option<String>,
    pub method: Method,
    pub as_of: Timestamp,
    /// `None`: mariadb-operator does not report it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub size_bytes: Option<u64>,
    /// Without its databases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<Box<Backup>>,
}

/// The beginning of the names of the databases in which a restore works.
pub const SCRATCH_PREFIX: &str = "kubectl_mariadb_";

/// Whether a database belongs to the server, and not to users.
#[must_use]
pub fn is_own(database: &str) -> bool {
    OWN.iter().any(|own| own.eq_ignore_ascii_case(database))
}

/// Whether a schema that a server reports can be a database. It adds a prefix to the name of a
/// folder that it cannot have created, such as `lost+found`, and rejects that name in statements.
#[must_use]
pub fn is_database_name(schema: &str) -> bool {
    !schema.starts_with("#mysql50#")
}

/// The description of a backup, from its text.
///
/// # Errors
/// The rest of a sentence that begins with the name of the file.
pub fn readable(text: &str) -> Result<Backup, String> {
    let mut backup: Backup =
        serde_json::from_str(text).map_err(|problem| format!("describes no backup: {problem}"))?;
    if backup.format > FORMAT {
        return Err("was written by a newer version of kubectl mariadb".to_owned());
    }

    // Earlier releases listed every folder of the data directory.
    backup
        .contents
        .databases
        .retain(|database| is_database_name(&database.name));
    Ok(backup)
}

impl Backup {
    /// A backup of which nothing else is known.
    #[must_use]
    pub fn new(method: Method, at: Timestamp, dump: Dump) -> Self {
        let (format, contents) = (method.format(), Contents::default());
        Self {
            format,
            method,
            origin: None,
            began: at,
            ended: at,
            gtid: None,
            galera_position: None,
            contents,
            dump,
            left_out: Vec::new(),
            accounts: Vec::new(),
        }
    }

    /// A backup of another program, which has no description.
    #[must_use]
    pub fn foreign(method: Method, modified: Timestamp, size_bytes: u64) -> Self {
        let dump = Dump {
            compression: None,
            size_bytes,
            sha256: None,
        };
        Self::new(method, modified, dump)
    }

    /// The same for a journal, whose size is limited: a server may have thousands of databases and accounts.
    #[must_use]
    pub fn without_databases(&self) -> Self {
        Self {
            contents: Contents {
                databases: Vec::new(),
                ..self.contents.clone()
            },
            accounts: Vec::new(),
            ..self.clone()
        }
    }

    /// Whether it can be loaded into a cluster as it is. A dump of another program may be incomplete, and may replace accounts.
    #[must_use]
    pub fn is_loadable(&self) -> bool {
        self.method == Method::Logical && self.dump.sha256.is_some()
    }

    /// `NAMESPACE/NAME`, for a sentence.
    #[must_use]
    pub fn cluster(&self) -> String {
        self.origin.as_ref().map_or_else(
            || "an unknown cluster".to_owned(),
            |origin| format!("{}/{}", origin.namespace, origin.name),
        )
    }

    /// The databases are as they were at this time.
    #[must_use]
    pub const fn as_of(&self) -> Timestamp {
        match self.method {
            Method::Logical => self.began,
            Method::Physical | Method::Snapshot | Method::Offline => self.ended,
        }
    }

    /// The names of its databases, for a sentence.
    #[must_use]
    pub fn names(&self) -> String {
        let names: Vec<&str> = self
            .contents
            .databases
            .iter()
            .map(|database| database.name.as_str())
            .collect();
        if names.is_empty() {
            "all databases".to_owned()
        } else {
            listed(&names)
        }
    }
}

/// `shop`, `shop and crm`, `shop, crm and 12 more`.
#[must_use]
pub fn listed(names: &[&str]) -> String {
    match names {
        [] => "no database".to_owned(),
        [one] => (*one).to_owned(),
        [one, two] => format!("{one} and {two}"),
        [one, two, three] => format!("{one}, {two} and {three}"),
        [one, two, more @ ..] => format!("{one}, {two} and {} more", more.len()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What users have stored stays readable.
    #[test]
    fn the_description_of_the_first_format_is_read() {
        let text = r#"{"format":1,"namespace":"shop","name":"db","pod":"db-1","serverVersion":"11.8.9","began":"2026-12-21T20:00:00Z",
            "ended":"2026-12-21T20:00:05Z","gtid":"0-100-7","databases":[{"name":"shop","tables":3}],
            "compression":"zstd","sizeBytes":1024,"sha256":"ab"}"#;
        let backup: Backup = serde_json::from_str(text).unwrap();
        assert_eq!(
            (backup.names(), backup.dump.packer()),
            ("shop".to_owned(), "zstd")
        );
        let again: Backup = serde_json::from_str(&serde_json::to_string(&backup).unwrap()).unwrap();
        assert_eq!(again, backup);
    }

    #[test]
    fn many_databases_are_counted() {
        assert_eq!(listed(&["a", "b", "c", "d"]), "a, b and 2 more");
        assert!(is_own("MySQL") && !is_own("shop"));
    }
}
