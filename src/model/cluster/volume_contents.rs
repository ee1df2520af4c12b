//! What uses the space of a volume.

use std::collections::BTreeMap;

use serde::Serialize;

use super::folders::{FolderContents, is_within_folder};
use super::server::Server;
use super::written_volumes::WrittenVolume;

/// A kind of files on a volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "testing", derive(schemars::JsonSchema))]
pub enum FileKind {
    Tables,
    BinaryLogs,
    RelayLogs,
    Gcache,
    UndoLogs,
    RedoLogs,
    SystemTablespace,
    TemporaryFiles,
    /// Files in the server's directories that are of no other kind.
    OtherFiles,
    /// The used space that is in none of the server's directories.
    Elsewhere,
}

/// A file or a subdirectory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FolderEntry {
    pub name: String,
    pub is_folder: bool,
    pub size_bytes: u64,
    /// The number of inodes; `None` if they could not be counted.
    pub file_count: Option<u64>,
}

/// The contents of the directories of one server.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FolderListings {
    pub entries_by_folder: BTreeMap<String, Vec<FolderEntry>>,
    pub device_by_folder: BTreeMap<String, u64>,
    /// The server's open files that have no name, as most temporary files, by device.
    pub unlinked_bytes_by_device: BTreeMap<u64, u64>,
}

/// The files of one kind on a volume.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KindUsage {
    pub kind: FileKind,
    pub size_bytes: u64,
    pub file_count: Option<u64>,
    pub largest: Option<FolderEntry>,
}

impl FolderListings {
    /// Sums up the files of each of a server's `volumes` by kind, the largest first.
    #[must_use]
    pub fn usage_by_kind(
        mut self,
        volumes: &[WrittenVolume],
        server: Option<&Server>,
    ) -> Vec<Vec<KindUsage>> {
        let binlog_path = server.and_then(|server| server.binlog.basename.as_deref());
        let binlog_name = binlog_path.and_then(|path| path.rsplit('/').next());

        // Volumes may share a device. Its unlinked files then count for the one with `tmpdir`.
        let mut in_order: Vec<usize> = (0..volumes.len()).collect();
        in_order.sort_by_key(|index| !volumes[*index].holds(FolderContents::TemporaryFiles));

        let mut usages = vec![Vec::new(); volumes.len()];
        for index in in_order {
            usages[index] = self.take_volume_usage(&volumes[index], binlog_name);
        }
        usages
    }

    fn take_volume_usage(
        &mut self,
        volume: &WrittenVolume,
        binlog_name: Option<&str>,
    ) -> Vec<KindUsage> {
        let mut usages: Vec<KindUsage> = Vec::new();
        for (contents, folder) in &volume.folders {
            let entries = self.entries_by_folder.remove(folder).unwrap_or_default();
            for entry in entries {
                let path = format!("{folder}/{}", entry.name);
                let mut listed_folders = self.device_by_folder.keys();
                if !listed_folders.any(|listed| is_within_folder(listed, &path)) {
                    let kind = classify_entry(&entry, *contents, binlog_name);
                    add_entry(&mut usages, kind, entry);
                }
            }

            let device = self.device_by_folder.get(folder);
            if let Some(size) = device.and_then(|it| self.unlinked_bytes_by_device.remove(it)) {
                add_entry(&mut usages, FileKind::TemporaryFiles, unnamed_files(size));
            }
        }

        let listed_bytes = usages.iter().map(|usage| usage.size_bytes).sum();
        let rest = volume.usage.space.used_bytes.saturating_sub(listed_bytes);
        add_entry(&mut usages, FileKind::Elsewhere, unnamed_files(rest));

        usages.retain(|usage| usage.size_bytes > 0 || usage.file_count > Some(0));
        usages.sort_by_key(|usage| std::cmp::Reverse(usage.size_bytes));
        usages
    }
}

fn unnamed_files(size_bytes: u64) -> FolderEntry {
    FolderEntry {
        size_bytes,
        ..FolderEntry::default()
    }
}

fn add_entry(usages: &mut Vec<KindUsage>, kind: FileKind, entry: FolderEntry) {
    let index = usages.iter().position(|usage| usage.kind == kind);
    let index = index.unwrap_or_else(|| {
        usages.push(KindUsage {
            kind,
            size_bytes: 0,
            file_count: None,
            largest: None,
        });
        usages.len() - 1
    });

    let usage = &mut usages[index];
    usage.size_bytes += entry.size_bytes;
    if let Some(count) = entry.file_count {
        *usage.file_count.get_or_insert(0) += count;
    }
    let largest_bytes = usage.largest.as_ref().map(|largest| largest.size_bytes);
    if !entry.name.is_empty() && Some(entry.size_bytes) > largest_bytes {
        usage.largest = Some(entry);
    }
}

/// Tells the kind of an entry by its name. `binlog_name` is the name of the binary logs without
/// their number, if the server has reported it.
fn classify_entry(
    entry: &FolderEntry,
    folder: FolderContents,
    binlog_name: Option<&str>,
) -> FileKind {
    let name = entry.name.as_str();
    let starts_with = |prefixes: &[&str]| prefixes.iter().any(|it| name.starts_with(it));

    if starts_with(&["ibtmp", "#sql", "#binlog_cache_files"]) {
        FileKind::TemporaryFiles
    } else if entry.is_folder {
        let is_database = folder == FolderContents::Data && !starts_with(&[".", "lost+found"]);
        if is_database {
            FileKind::Tables
        } else {
            FileKind::OtherFiles
        }
    } else if starts_with(&["galera.cache", "gcache.page."]) {
        FileKind::Gcache
    } else if starts_with(&["ib_logfile", "aria_log"]) {
        FileKind::RedoLogs
    } else if starts_with(&["ibdata"]) {
        FileKind::SystemTablespace
    } else if name.strip_prefix("undo").is_some_and(is_number) {
        FileKind::UndoLogs
    } else if name.ends_with(".ibb") {
        FileKind::BinaryLogs
    } else {
        match (numbered_log_name(name), binlog_name) {
            (None, _) => FileKind::OtherFiles,
            (Some(log), Some(binlog)) if log == binlog => FileKind::BinaryLogs,
            (Some(log), _) if log.contains("relay") => FileKind::RelayLogs,
            (Some(_), None) => FileKind::BinaryLogs,
            (Some(_), Some(_)) if folder == FolderContents::RelayLogs => FileKind::RelayLogs,
            // Logs of an earlier configuration, which the server does not purge.
            (Some(_), Some(_)) => FileKind::OtherFiles,
        }
    }
}

/// The name of a log without its number: `db-bin` for `db-bin.000007` and its GTID index.
fn numbered_log_name(file: &str) -> Option<&str> {
    let (name, number) = file.trim_end_matches(".idx").rsplit_once('.')?;
    (number.len() >= 6 && is_number(number)).then_some(name)
}

fn is_number(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}
