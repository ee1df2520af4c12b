//! Screens of `backup`.

use std::time::Duration;

use jiff::Timestamp;
use serde::Serialize;

use super::age::duration;
use super::style::Label;
use super::styled::{Column, Span, Styled};
use super::{Printer, Screen};
use crate::failure::Exit;
use crate::model::backup::place::Place;
use crate::model::backup::{Backup, Compression, Database, Stored, listed as names_of};
use crate::model::names::Target;
use crate::model::operator::BackupKind;
use crate::model::transfer::Bytes;

/// A backup, complete and unchanged.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct StoredBackup {
    /// A local path, `pvc/NAME/FILE`, `s3://BUCKET/KEY` or `volumesnapshot/NAME`.
    pub file: String,
    /// `logical`: a dump in SQL. `physical`: the files of a running server. `snapshot`: its volume. `offline`: the files of a stopped
    /// server.
    pub method: &'static str,
    /// The namespace of the cluster. `null`, like the next three: another program has made the backup.
    pub namespace: Option<String>,
    pub name: Option<String>,
    /// The pod whose server was backed up.
    pub pod: Option<String>,
    pub server_version: Option<String>,
    pub began: String,
    pub ended: String,
    /// The databases are as they were at this time.
    pub as_of: String,
    /// The GTID position of the contents. `null`: the server had none.
    pub gtid: Option<String>,
    /// `UUID:SEQNO` of a Galera member: the backup contains at least the write sets up to this one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub galera_position: Option<String>,
    /// Empty: they are not known before a server has started on the backup.
    pub databases: Vec<Database>,
    /// `null`: it is not compressed or, if it has no checksum either, a snapshot or a file of another program.
    pub compression: Option<&'static str>,
    /// `null`: the storage does not report the size of this snapshot.
    pub size_bytes: Option<u64>,
    pub sha256: Option<String>,
    /// How long `backup verify --level prepare` took.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub prepared_seconds: Option<u64>,
    /// The users (`app@%`) and roles of a logical backup.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub accounts: Vec<String>,
    /// What it does not contain, and why.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub left_out: Vec<String>,
    /// Of `backup verify --level start`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restored: Option<Restored>,
}

/// A temporary server has started on the backup.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Restored {
    /// How long that took.
    pub seconds: u64,
    /// How many tables were read, with those of the server itself. None was damaged.
    pub tables: u64,
    /// How many rows the InnoDB, Aria and MyISAM tables of users have.
    pub rows: String,
    /// The Galera or GTID position in the restored files. `null`: they contain none.
    pub position: Option<String>,
}

impl StoredBackup {
    fn size(&self) -> String {
        self.size_bytes
            .map_or_else(|| "unknown".to_owned(), |size| Bytes(size).to_string())
    }

    fn cluster(&self) -> Option<String> {
        Some(format!(
            "{}/{}",
            self.namespace.as_ref()?,
            self.name.as_ref()?
        ))
    }

    #[must_use]
    pub fn new(place: &Place, backup: &Backup) -> Self {
        let origin = backup.origin.as_ref();
        Self {
            file: place.to_string(),
            method: backup.method.name(),
            as_of: backup.as_of().to_string(),
            restored: None,
            prepared_seconds: None,
            galera_position: backup.galera_position.map(|position| position.to_string()),
            accounts: backup.accounts.clone(),
            left_out: backup.left_out.clone(),
            namespace: origin.map(|origin| origin.namespace.clone()),
            name: origin.map(|origin| origin.name.clone()),
            pod: origin.map(|origin| origin.pod.clone()),
            server_version: origin.map(|origin| origin.server_version.clone()),
            began: backup.began.to_string(),
            ended: backup.ended.to_string(),
            gtid: backup.gtid.clone(),
            databases: backup.contents.databases.clone(),
            compression: backup.dump.compression.map(Compression::program),
            size_bytes: backup.dump.known_size(),
            sha256: backup.dump.sha256.clone(),
        }
    }
}

impl Printer {
    /// Shows a backup that was just made. If it went to stdout, it is described on stderr.
    pub fn show_new_backup(&mut self, place: &Place, backup: &Backup) -> Exit {
        let mut shown = StoredBackup::new(place, backup);
        if !place.is_stream() {
            return self.show(&shown);
        }
        "the output".clone_into(&mut shown.file);
        self.brief(|out| shown.screen(false, out));
        Exit::Ok
    }
}

/// A backup that mariadb-operator has made.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RanBackup {
    /// The namespace of the cluster.
    pub namespace: String,
    pub name: String,
    /// `Backup` or `PhysicalBackup`.
    pub object_kind: &'static str,
    /// The object that describes the backup, and where it is stored.
    pub object: String,
    /// `null`: a snapshot has none.
    pub job: Option<String>,
    pub seconds: u64,
}

impl RanBackup {
    #[must_use]
    pub fn new(
        target: &Target,
        kind: BackupKind,
        object: &str,
        job: Option<String>,
        took: Duration,
    ) -> Self {
        let Target { namespace, name } = target.clone();
        Self {
            namespace,
            name,
            object_kind: kind.name(),
            object: object.to_owned(),
            job,
            seconds: took.as_secs(),
        }
    }
}

impl Screen for RanBackup {
    const KIND: &'static str = "OperatorBackup";

    fn screen(&self, _wide: bool, out: &mut Styled) {
        let text = format!(
            "mariadb-operator has backed up {}/{} within {}, as {} {} describes{}",
            self.namespace,
            self.name,
            duration(self.seconds),
            self.object_kind,
            self.object,
            self.job
                .as_ref()
                .map_or_else(String::new, |job| format!(" (Job {job})"))
        );
        out.hanging(Vec::new(), Label::Good, &text);
    }

    fn names(&self) -> Vec<String> {
        self.job.iter().cloned().collect()
    }

    fn exit(&self) -> Exit {
        Exit::Ok
    }
}

/// The backups in a folder, on a volume or in a bucket.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct BackupList {
    /// A local path, `pvc/NAME` or `s3://BUCKET/PREFIX`.
    pub folder: String,
    /// The newest first.
    pub backups: Vec<ListedBackup>,
    /// Files that have no description: of other programs, or parts of backups that failed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub others: Vec<OtherFile>,
}

/// One backup.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ListedBackup {
    /// Whether the file has the size that its description says. Its checksum was not compared.
    pub has_its_size: bool,
    pub age_seconds: i64,
    #[serde(flatten)]
    pub backup: StoredBackup,
}

/// A file without a description.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct OtherFile {
    pub name: String,
    pub size_bytes: u64,
    pub age_seconds: i64,
    /// It is known to be incomplete. Otherwise only `backup verify --level start` shows that.
    pub incomplete: bool,
}

impl BackupList {
    #[must_use]
    pub fn stored(folder: &Place, mut files: Vec<Stored>, now: Timestamp) -> Self {
        let made = |file: &Stored| file.backup.as_ref().map_or(file.modified, Backup::as_of);
        files.sort_by(|a, b| made(b).cmp(&made(a)).then_with(|| a.name.cmp(&b.name)));
        let place = |name: &str| match folder {
            // A listing of a bucket has whole keys.
            Place::Bucket { .. } => folder.with_path(name),
            _ => folder.join(name),
        };
        let (mut backups, mut others) = (Vec::new(), Vec::new());
        for stored in files {
            match &stored.backup {
                Some(backup) => {
                    let has_its_size = stored.size_bytes == backup.dump.size_bytes;
                    backups.push(ListedBackup::new(
                        &place(&stored.name),
                        backup,
                        has_its_size,
                        now,
                    ));
                }
                None => others.push(OtherFile {
                    age_seconds: now.as_second() - stored.modified.as_second(),
                    size_bytes: stored.size_bytes,
                    incomplete: stored.is_cut,
                    name: stored.name,
                }),
            }
        }
        Self {
            folder: folder.to_string(),
            backups,
            others,
        }
    }
}

impl ListedBackup {
    fn new(place: &Place, backup: &Backup, has_its_size: bool, now: Timestamp) -> Self {
        let age_seconds = now.as_second() - backup.as_of().as_second();
        Self {
            has_its_size,
            age_seconds,
            backup: StoredBackup::new(place, backup),
        }
    }
}

impl Screen for BackupList {
    const KIND: &'static str = "BackupList";

    fn screen(&self, _wide: bool, out: &mut Styled) {
        if self.backups.is_empty() && self.others.is_empty() {
            let text = format!(
                "No backups in {0}: `kubectl mariadb backup create --to {0}` makes one.",
                self.folder
            );
            return out.hanging(Vec::new(), Label::Plain, &text);
        }
        if self.backups.is_empty() {
            return self.show_others(out);
        }
        let heads = ["FILE", "CLUSTER", "METHOD", "AGE", "SIZE", "DATABASES"];
        let columns = heads.map(|head| Column { head, yields: 0 });
        let row = |listed: &ListedBackup| {
            let backup = &listed.backup;
            let name = backup
                .file
                .rsplit('/')
                .next()
                .unwrap_or_default()
                .to_owned();
            let size = backup.size();
            let names: Vec<&str> = backup
                .databases
                .iter()
                .map(|database| database.name.as_str())
                .collect();
            vec![
                Span::plain(name),
                Span::plain(backup.cluster().unwrap_or_else(|| "?".to_owned())),
                Span::plain(backup.method),
                Span::plain(duration(
                    u64::try_from(listed.age_seconds).unwrap_or_default(),
                )),
                if listed.has_its_size {
                    Span::plain(size)
                } else {
                    Span::new(Label::Error, "incomplete")
                },
                Span::plain(if names.is_empty() {
                    "all".to_owned()
                } else {
                    names_of(&names)
                }),
            ]
        };
        out.table(&columns, &self.backups.iter().map(row).collect::<Vec<_>>());
        self.show_others(out);
    }

    fn names(&self) -> Vec<String> {
        self.backups
            .iter()
            .map(|listed| listed.backup.file.clone())
            .collect()
    }

    fn exit(&self) -> Exit {
        Exit::Ok
    }
}

impl BackupList {
    fn show_others(&self, out: &mut Styled) {
        if self.others.is_empty() {
            return;
        }
        out.hanging(
            Vec::new(),
            Label::Plain,
            "Without a description (`backup verify --level start` tests one):",
        );
        let columns = ["FILE", "AGE", "SIZE", "STATE"].map(|head| Column { head, yields: 0 });
        let row = |other: &OtherFile| {
            let age = duration(u64::try_from(other.age_seconds).unwrap_or_default());
            let state = if other.incomplete {
                Span::new(Label::Error, "incomplete")
            } else {
                Span::plain("unverified")
            };
            vec![
                Span::plain(other.name.clone()),
                Span::plain(age),
                Span::plain(Bytes(other.size_bytes).to_string()),
                state,
            ]
        };
        out.table(&columns, &self.others.iter().map(row).collect::<Vec<_>>());
    }
}

impl Screen for StoredBackup {
    const KIND: &'static str = "Backup";

    fn screen(&self, _wide: bool, out: &mut Styled) {
        let of = self
            .cluster()
            .map_or_else(String::new, |cluster| format!(" of {cluster}"));
        let text = format!("{} is a complete {} backup{of}", self.file, self.method);
        out.hanging(Vec::new(), Label::Good, &text);
        let tables = |database: &Database| match database.tables {
            1 => format!("{} (1 table)", database.name),
            tables => format!("{} ({tables} tables)", database.name),
        };
        let databases: Vec<String> = self.databases.iter().map(tables).collect();
        let server = self
            .pod
            .as_ref()
            .zip(self.server_version.as_ref())
            .map(|(pod, version)| format!("{pod}, MariaDB {version}"));
        let restored = self.restored.as_ref().map(|Restored { seconds, tables, rows, position }| {
            let at = position.as_ref().map_or_else(String::new, |position| format!("; position in its files: {position}"));
            format!(
                "in {} on a temporary server, which read {tables} tables without an error (rows: {rows}{at})",
                duration(*seconds)
            )
        });
        let listed = |items: &[String], between| (!items.is_empty()).then(|| items.join(between));
        let facts = [
            (
                "as of",
                Label::Plain,
                Some(if server.is_some() {
                    self.as_of.clone()
                } else {
                    format!("{} or earlier", self.as_of)
                }),
            ),
            ("databases", Label::Plain, listed(&databases, ", ")),
            ("size", Label::Plain, Some(self.size())),
            ("server", Label::Plain, server),
            (
                "GTID",
                Label::Plain,
                Some(self.gtid.clone().unwrap_or_else(|| "not known".to_owned())),
            ),
            (
                "Galera",
                Label::Plain,
                self.galera_position
                    .as_ref()
                    .map(|position| format!("at least {position}")),
            ),
            ("accounts", Label::Plain, listed(&self.accounts, ", ")),
            ("left out", Label::Warning, listed(&self.left_out, "; ")),
            (
                "prepared",
                Label::Good,
                self.prepared_seconds
                    .map(|seconds| format!("in {}; no server was started", duration(seconds))),
            ),
            ("restored", Label::Good, restored),
        ];
        for (name, label, value) in facts
            .into_iter()
            .filter_map(|(name, label, value)| Some((name, label, value?)))
        {
            out.hanging(vec![Span::plain(format!("  {name:<10} "))], label, &value);
        }
    }

    fn names(&self) -> Vec<String> {
        vec![self.file.clone()]
    }

    fn exit(&self) -> Exit {
        Exit::Ok
    }
}
