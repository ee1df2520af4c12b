//! Which backups of a folder may be deleted.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

use crate::model::backup::{Backup, Method, Stored};
use crate::model::retention::Retention;

/// What happens to a backup, and why.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PruneVerdict {
    /// The newest good backup of its cluster.
    Newest,
    /// No newer good backup has tables of this database.
    LastOfDatabase(String),
    Retained,
    /// It is damaged and does not count, but no good backup as recent is deleted either.
    Damaged,
    Delete,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JudgedBackup {
    pub name: String,
    /// `NAMESPACE/NAME`.
    pub cluster: String,
    pub as_of: Timestamp,
    pub size_bytes: u64,
    pub verdict: PruneVerdict,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PrunePlan {
    /// By cluster, the newest first.
    pub backups: Vec<JudgedBackup>,
    /// How many files are not backups of this program.
    pub other_files: usize,
}

impl PrunePlan {
    /// `damaged`: the names of backups whose checksum is known to differ.
    #[must_use]
    pub fn new(
        files: &[Stored],
        damaged: &BTreeSet<String>,
        retention: Retention,
        now: Timestamp,
    ) -> Self {
        let mut clusters: BTreeMap<String, Vec<(&Stored, &Backup)>> = BTreeMap::new();
        for file in files {
            if let Some(backup) = file.backup.as_ref().filter(|backup| is_prunable(backup)) {
                clusters
                    .entry(backup.cluster())
                    .or_default()
                    .push((file, backup));
            }
        }

        let backups: Vec<JudgedBackup> = clusters
            .into_values()
            .flat_map(|backups| judge_cluster(backups, damaged, retention, now))
            .collect();
        Self {
            other_files: files.len() - backups.len(),
            backups,
        }
    }

    pub fn deletions(&self) -> impl Iterator<Item = &JudgedBackup> {
        self.backups
            .iter()
            .filter(|it| it.verdict == PruneVerdict::Delete)
    }

    /// The backups that must be intact, because older ones are deleted in their favour.
    pub fn relied_on(&self) -> impl Iterator<Item = &JudgedBackup> {
        self.backups.iter().filter(|backup| {
            matches!(
                backup.verdict,
                PruneVerdict::Newest | PruneVerdict::LastOfDatabase(_)
            ) && self
                .deletions()
                .any(|deleted| deleted.cluster == backup.cluster)
        })
    }
}

/// A file of another program has no origin. What a restore has saved, also as an archive of a
/// stopped server, is the only copy of what it has replaced, and no substitute for a backup.
fn is_prunable(backup: &Backup) -> bool {
    backup.origin.is_some() && backup.method != Method::Offline && !backup.contents.is_replaced_data
}

fn judge_cluster(
    mut backups: Vec<(&Stored, &Backup)>,
    damaged: &BTreeSet<String>,
    retention: Retention,
    now: Timestamp,
) -> Vec<JudgedBackup> {
    backups.sort_by_key(|(file, backup)| Reverse((backup.as_of(), &file.name)));
    let mut newer_good = 0;
    let mut covered_databases = BTreeSet::new();

    let mut judged = Vec::new();
    for (file, backup) in backups {
        let is_retained = match retention {
            Retention::Count(count) => newer_good < count.get(),
            Retention::Seconds(seconds) => {
                newer_good == 0 || now.duration_since(backup.as_of()).as_secs() <= seconds.into()
            }
        };
        let databases = backup.contents.databases.iter();
        let uncovered: Vec<&String> = databases
            .filter(|it| it.tables > 0 && !covered_databases.contains(&it.name))
            .map(|database| &database.name)
            .collect();
        let is_good = looks_intact(file, backup) && !damaged.contains(&file.name);

        let verdict = match uncovered.first() {
            None if !is_retained => PruneVerdict::Delete,
            _ if !is_good => PruneVerdict::Damaged,
            _ if newer_good == 0 => PruneVerdict::Newest,
            Some(&database) => PruneVerdict::LastOfDatabase(database.clone()),
            None => PruneVerdict::Retained,
        };
        if is_good {
            newer_good += 1;
            covered_databases.extend(uncovered);
        }
        judged.push(JudgedBackup {
            name: file.name.clone(),
            cluster: backup.cluster(),
            as_of: backup.as_of(),
            size_bytes: file.size_bytes,
            verdict,
        });
    }
    judged
}

/// The size that a storage reports for a snapshot may change.
fn looks_intact(file: &Stored, backup: &Backup) -> bool {
    !file.is_cut && (backup.method == Method::Snapshot || file.size_bytes == backup.dump.size_bytes)
}

#[cfg(test)]
mod tests {
    use jiff::ToSpan as _;
    use proptest::prelude::*;

    use super::*;
    use crate::model::backup::Database;
    use crate::model::testing::{backup, noon};

    /// The file `CLUSTER-DAYS`, which is that many days old.
    fn stored(cluster: &str, days: i64, databases: &[&str]) -> Stored {
        let mut backup = backup();
        backup.origin.as_mut().unwrap().name = cluster.to_owned();
        backup.began = noon() - (24 * days).hours();
        backup.ended = backup.began;
        backup.dump.size_bytes = 100;
        let database = |name: &&str| Database {
            name: (*name).to_owned(),
            tables: 1,
            data_bytes: None,
        };
        backup.contents.databases = databases.iter().map(database).collect();
        Stored {
            backup: Some(backup),
            ..Stored::new(format!("{cluster}-{days}"), 100, noon())
        }
    }

    fn deleted(files: &[Stored], damaged: &[&str], keep: &str) -> Vec<String> {
        let damaged = damaged.iter().map(|name| (*name).to_owned()).collect();
        let plan = PrunePlan::new(files, &damaged, keep.parse().unwrap(), noon());
        plan.deletions().map(|it| it.name.clone()).collect()
    }

    #[test]
    fn each_cluster_keeps_its_count_or_its_age_and_at_least_one() {
        let files = [("a", 3), ("a", 1), ("a", 2), ("b", 30), ("b", 40)]
            .map(|(cluster, days)| stored(cluster, days, &["shop"]));
        assert_eq!(deleted(&files, &[], "2"), ["a-3"]);
        assert_eq!(deleted(&files, &[], "2d"), ["a-3", "b-40"]);
        assert_eq!(deleted(&files, &[], "1h"), ["a-2", "a-3", "b-40"]);
    }

    #[test]
    fn a_damaged_backup_does_not_count() {
        let mut files = [1, 2, 3, 4].map(|days| stored("a", days, &["shop"]));
        files[0].size_bytes = 99;
        assert_eq!(deleted(&files, &["a-2"], "1"), ["a-4"]);
        assert_eq!(deleted(&files, &["a-2", "a-3", "a-4"], "1"), [""; 0]);
    }

    #[test]
    fn a_partial_backup_does_not_displace_a_whole_one() {
        let files = [
            stored("a", 1, &["crm"]),
            stored("a", 2, &["crm", "shop"]),
            stored("a", 3, &["crm", "shop"]),
        ];
        assert_eq!(deleted(&files, &[], "1"), ["a-3"]);
    }

    #[test]
    fn files_of_other_programs_and_replaced_data_stay() {
        let mut files = [1, 2, 3, 4, 5].map(|days| stored("a", days, &["shop"]));
        files[0].backup.as_mut().unwrap().contents.is_replaced_data = true;
        files[2].backup = None;
        files[3].backup.as_mut().unwrap().origin = None;
        files[4].backup.as_mut().unwrap().method = Method::Offline;
        assert_eq!(deleted(&files, &[], "1"), [""; 0]);
    }

    proptest! {
        #[test]
        fn every_database_keeps_its_newest_good_backup(
            shapes in prop::collection::vec((any::<bool>(), 0..3usize, any::<bool>()), 0..12),
            keep in prop::sample::select(vec!["1", "3", "1h", "4d"]),
        ) {
            let files: Vec<Stored> = (1..).zip(&shapes).map(|(days, &(is_a, first, is_cut))| {
                let cluster = if is_a { "a" } else { "b" };
                Stored { is_cut, ..stored(cluster, days, &["x", "y", "z"][first..]) }
            }).collect();
            let deleted = deleted(&files, &[], keep);

            for (cluster, index) in ["a", "b"].into_iter().flat_map(|it| [(it, 0), (it, 1), (it, 2)]) {
                let newest = files.iter().zip(&shapes).find(|(file, shape)| {
                    file.name.starts_with(cluster) && !file.is_cut && shape.1 <= index
                });
                prop_assert!(newest.is_none_or(|(file, _)| !deleted.contains(&file.name)));
            }
        }
    }
}
