//! Which backups of a folder may be deleted.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

use model::backup::earlier_data::EarlierData;
use model::backup::{BackupCreationMethod, BackupDescription, StoredBackupFile};
use model::schedules::retention::Retention;

/// Whether pruning keeps or deletes a backup, and why.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PruneVerdict {
    /// The backup is kept because it is the newest intact backup of its cluster.
    Newest,
    /// The backup is kept because no newer intact backup has tables of the named database.
    NewestWithDatabase(String),
    /// The backup is kept because the newer backups of the named database are incomplete.
    NewestComplete(String),
    WithinRetention,
    /// The backup is damaged, and does not count towards the retention. It is kept only where an
    /// intact backup of the same age would be kept.
    Damaged,
    /// The backup is kept, and does not count towards the retention.
    EarlierData(EarlierData),
    Delete,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupWithVerdict {
    pub name: String,
    /// The cluster that was backed up, as `NAMESPACE/NAME`.
    pub cluster: String,
    pub as_of: Timestamp,
    pub size_bytes: u64,
    pub verdict: PruneVerdict,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PrunePlan {
    /// The backups, grouped by cluster, newest first.
    pub backups: Vec<BackupWithVerdict>,
    /// The number of files that pruning ignores, because they are not backups that this plugin may
    /// delete.
    pub other_file_count: usize,
}

impl PrunePlan {
    /// Decides about each backup in `files`. `damaged` names the backups whose checksum is known to
    /// be wrong.
    #[must_use]
    pub fn new(
        files: &[StoredBackupFile],
        damaged: &BTreeSet<String>,
        retention: Retention,
        includes_earlier_data: bool,
        now: Timestamp,
    ) -> Self {
        let mut clusters: BTreeMap<_, Vec<(&StoredBackupFile, &BackupDescription)>> =
            BTreeMap::new();
        for file in files {
            if let Some(backup) = file
                .description
                .as_ref()
                .filter(|backup| is_prunable(backup))
            {
                // Dumps of single databases must not displace the backups of all.
                let is_partial = backup.contents.has_all_databases == Some(false);
                clusters
                    .entry((backup.describe_cluster(), is_partial))
                    .or_default()
                    .push((file, backup));
            }
        }

        let backups: Vec<BackupWithVerdict> = clusters
            .into_values()
            .flat_map(|backups| {
                decide_prune_verdicts(backups, damaged, retention, includes_earlier_data, now)
            })
            .collect();
        Self {
            other_file_count: files.len() - backups.len(),
            backups,
        }
    }

    pub fn deletions(&self) -> impl Iterator<Item = &BackupWithVerdict> {
        self.backups
            .iter()
            .filter(|it| it.verdict == PruneVerdict::Delete)
    }

    /// Returns the kept backups that must be intact before older backups of the same cluster are
    /// deleted.
    pub fn backups_to_verify(&self) -> impl Iterator<Item = &BackupWithVerdict> {
        self.backups.iter().filter(|backup| {
            matches!(
                backup.verdict,
                PruneVerdict::Newest
                    | PruneVerdict::NewestWithDatabase(_)
                    | PruneVerdict::NewestComplete(_)
            ) && self
                .deletions()
                .any(|deleted| deleted.cluster == backup.cluster)
        })
    }
}

/// Whether pruning may delete a backup.
///
/// Files that other programs wrote are never pruned. Neither is the data that a restore saved
/// before replacing it, including the archive of a stopped server. Such a file is the only copy of
/// that data, and does not count as a regular backup.
fn is_prunable(backup: &BackupDescription) -> bool {
    backup.origin.is_some()
        && backup.method != BackupCreationMethod::Offline
        && !backup.contents.has_only_replaced_tables
}

fn decide_prune_verdicts(
    mut backups: Vec<(&StoredBackupFile, &BackupDescription)>,
    damaged: &BTreeSet<String>,
    retention: Retention,
    includes_earlier_data: bool,
    now: Timestamp,
) -> Vec<BackupWithVerdict> {
    backups.sort_by_key(|(file, backup)| Reverse((backup.as_of(), &file.name)));
    let mut newer_intact_count = 0;
    let mut covered_databases = BTreeSet::new();
    let mut completely_covered_databases = BTreeSet::new();
    let mut newest_intact: Vec<&BackupDescription> = Vec::new();

    let mut judged = Vec::new();
    for (file, backup) in backups {
        let with_verdict = |verdict| BackupWithVerdict {
            name: file.name.clone(),
            cluster: backup.describe_cluster(),
            as_of: backup.as_of(),
            size_bytes: file.size_bytes,
            verdict,
        };
        // A dump of single databases is compared with the newest that has all of them.
        let has = |newer: &BackupDescription, name: &str| {
            newer.contents.databases.iter().any(|it| it.name == name)
        };
        let successors = newest_intact.iter().filter(|newer| {
            backup.contents.has_all_databases != Some(false)
                || backup
                    .contents
                    .databases
                    .iter()
                    .all(|it| has(newer, &it.name))
        });
        // One that records its data directory tells more.
        let successor = successors.min_by_key(|it| it.contents.data_directories.is_none());
        if let Some(why) = successor.and_then(|newest| EarlierData::find(backup, newest))
            && !includes_earlier_data
        {
            judged.push(with_verdict(PruneVerdict::EarlierData(why)));
            continue;
        }

        let is_retained = match retention {
            Retention::Count(count) => newer_intact_count < count.get(),
            Retention::MaxAgeSeconds(seconds) => {
                newer_intact_count == 0
                    || now.duration_since(backup.as_of()).as_secs() <= seconds.into()
            }
        };
        let databases = backup.contents.databases.iter();
        let names = databases.filter(|it| it.table_count > 0).map(|it| &it.name);
        let complete_names = names.clone().filter(|_| !backup.is_incomplete);
        let uncovered = names.clone().find(|name| !covered_databases.contains(name));
        let partly_covered = complete_names
            .clone()
            .find(|name| !completely_covered_databases.contains(name));
        let is_intact = looks_intact(file, backup) && !damaged.contains(&file.name);

        let verdict = match (uncovered, partly_covered) {
            (None, None) if !is_retained => PruneVerdict::Delete,
            _ if !is_intact => PruneVerdict::Damaged,
            _ if newer_intact_count == 0 => PruneVerdict::Newest,
            (Some(database), _) => PruneVerdict::NewestWithDatabase(database.clone()),
            (None, Some(database)) => PruneVerdict::NewestComplete(database.clone()),
            (None, None) => PruneVerdict::WithinRetention,
        };
        if is_intact {
            newer_intact_count += 1;
            newest_intact.push(backup);
            covered_databases.extend(names);
            completely_covered_databases.extend(complete_names);
        }

        judged.push(with_verdict(verdict));
    }

    judged
}

/// Whether a file is complete and has the size in its description. The size of a snapshot is not
/// compared, because the storage may report a different one later.
fn looks_intact(file: &StoredBackupFile, backup: &BackupDescription) -> bool {
    !file.is_incomplete
        && (backup.method == BackupCreationMethod::Snapshot
            || file.size_bytes == backup.file.size_bytes)
}

#[cfg(test)]
mod tests;
