use jiff::ToSpan as _;
use proptest::prelude::*;

use model::backup::Database;
use model::testing::{noon, physical_backup_of_db_1};

use super::*;

/// Builds the backup file `CLUSTER-DAYS`, which is that many days old.
fn stored_backup(cluster: &str, days: i64, databases: &[&str]) -> StoredBackupFile {
    let mut backup = physical_backup_of_db_1();
    backup.origin.as_mut().unwrap().name = cluster.to_owned();
    backup.started_at = noon() - (24 * days).hours();
    backup.ended_at = backup.started_at;
    backup.file.size_bytes = 100;
    let database = |name: &&str| Database {
        name: (*name).to_owned(),
        table_count: 1,
        data_bytes: None,
    };
    backup.contents.databases = databases.iter().map(database).collect();

    StoredBackupFile {
        description: Some(backup),
        ..StoredBackupFile::new(format!("{cluster}-{days}"), 100, noon())
    }
}

fn deleted_names(files: &[StoredBackupFile], damaged: &[&str], keep: &str) -> Vec<String> {
    let damaged = damaged.iter().map(|name| (*name).to_owned()).collect();
    let plan = PrunePlan::new(files, &damaged, keep.parse().unwrap(), false, noon());
    plan.deletions().map(|it| it.name.clone()).collect()
}

#[test]
fn each_cluster_keeps_its_count_or_its_age_and_at_least_one() {
    let files = [("a", 3), ("a", 1), ("a", 2), ("b", 30), ("b", 40)]
        .map(|(cluster, days)| stored_backup(cluster, days, &["shop"]));
    assert_eq!(deleted_names(&files, &[], "2"), ["a-3"]);
    assert_eq!(deleted_names(&files, &[], "2d"), ["a-3", "b-40"]);
    assert_eq!(deleted_names(&files, &[], "1h"), ["a-2", "a-3", "b-40"]);
}

#[test]
fn a_damaged_backup_does_not_count() {
    let mut files = [1, 2, 3, 4].map(|days| stored_backup("a", days, &["shop"]));
    files[0].size_bytes = 99;
    assert_eq!(deleted_names(&files, &["a-2"], "1"), ["a-4"]);
    assert_eq!(deleted_names(&files, &["a-2", "a-3", "a-4"], "1"), [""; 0]);
}

#[test]
fn a_partial_backup_does_not_displace_a_whole_one() {
    let files = [
        stored_backup("a", 1, &["crm"]),
        stored_backup("a", 2, &["crm", "shop"]),
        stored_backup("a", 3, &["crm", "shop"]),
    ];
    assert_eq!(deleted_names(&files, &[], "1"), ["a-3"]);
}

#[test]
fn dumps_of_chosen_databases_are_counted_by_themselves() {
    let mut files = [1, 2, 3, 4, 5].map(|days| stored_backup("a", days, &["shop"]));
    for file in &mut files[..3] {
        file.description
            .as_mut()
            .unwrap()
            .contents
            .has_all_databases = Some(false);
    }
    assert_eq!(deleted_names(&files, &[], "2"), ["a-3"]);
}

#[test]
fn files_of_other_programs_and_replaced_data_stay() {
    let mut files = [1, 2, 3, 4, 5, 6].map(|days| stored_backup("a", days, &["shop"]));
    files[0]
        .description
        .as_mut()
        .unwrap()
        .contents
        .has_only_replaced_tables = true;
    files[2].description = None;
    files[3].description.as_mut().unwrap().origin = None;
    files[4].description.as_mut().unwrap().method = BackupCreationMethod::Offline;
    // A single file without an origin would stay as the newest of its kind.
    description_mut(&mut files[5]).origin = None;
    assert_eq!(deleted_names(&files, &[], "1"), [""; 0]);
}

fn description_mut(file: &mut StoredBackupFile) -> &mut BackupDescription {
    file.description.as_mut().unwrap()
}

fn plan_keeping(files: &[StoredBackupFile], keep: &str, includes_earlier_data: bool) -> PrunePlan {
    PrunePlan::new(
        files,
        &BTreeSet::new(),
        keep.parse().unwrap(),
        includes_earlier_data,
        noon(),
    )
}

#[test]
fn neither_an_empty_database_nor_an_incomplete_dump_replaces_a_backup() {
    let mut files = [1, 2, 3, 4, 5].map(|days| stored_backup("a", days, &["shop"]));
    files[0].size_bytes = 99;
    description_mut(&mut files[1]).contents.databases[0].table_count = 0;
    description_mut(&mut files[2]).is_incomplete = true;

    let backups = plan_keeping(&files, "1h", false).backups;
    assert_eq!(
        Vec::from_iter(backups.into_iter().map(|it| it.verdict)),
        [
            PruneVerdict::Damaged,
            PruneVerdict::Newest,
            PruneVerdict::NewestWithDatabase("shop".to_owned()),
            PruneVerdict::NewestComplete("shop".to_owned()),
            PruneVerdict::Delete,
        ]
    );
}

#[test]
fn the_newest_backup_is_verified_for_each_cluster_that_loses_one() {
    let files = [("a", 1), ("a", 2), ("b", 1), ("c", 1), ("c", 2)]
        .map(|(cluster, days)| stored_backup(cluster, days, &["shop"]));
    let plan = plan_keeping(&files, "1", false);
    assert_eq!(
        Vec::from_iter(plan.backups_to_verify().map(|it| &it.name)),
        ["a-1", "c-1"]
    );
}

#[test]
fn backups_of_an_earlier_data_directory_are_deleted_only_on_request() {
    // The newest one is of an earlier release, so it names no data directory.
    let mut files = [1, 2, 3].map(|days| stored_backup("a", days, &["shop"]));
    description_mut(&mut files[1]).contents.data_directories = Some("200".to_owned());
    description_mut(&mut files[2]).contents.data_directories = Some("100".to_owned());

    assert_eq!(deleted_names(&files, &[], "1"), ["a-2"]);
    assert_eq!(plan_keeping(&files, "1", true).deletions().count(), 2);
}

#[test]
fn a_snapshot_whose_size_has_changed_is_intact() {
    let mut files = [1, 2].map(|days| stored_backup("a", days, &["shop"]));
    files[0].size_bytes = 99;
    description_mut(&mut files[0]).method = BackupCreationMethod::Snapshot;
    assert_eq!(deleted_names(&files, &[], "1"), ["a-2"]);
}

proptest! {
    #[test]
    fn every_database_keeps_its_newest_good_backup(
        shapes in prop::collection::vec((any::<bool>(), 0..3usize, any::<bool>()), 0..12),
        keep in prop::sample::select(vec!["1", "3", "1h", "4d"]),
    ) {
        let files: Vec<StoredBackupFile> = (1..).zip(&shapes).map(|(days, &(is_a, first, is_incomplete))| {
            let cluster = if is_a { "a" } else { "b" };
            StoredBackupFile { is_incomplete, ..stored_backup(cluster, days, &["x", "y", "z"][first..]) }
        }).collect();
        let deleted = deleted_names(&files, &[], keep);

        for (cluster, index) in ["a", "b"].into_iter().flat_map(|it| [(it, 0), (it, 1), (it, 2)]) {
            let newest = files.iter().zip(&shapes).find(|(file, shape)| {
                file.name.starts_with(cluster) && !file.is_incomplete && shape.1 <= index
            });
            prop_assert!(newest.is_none_or(|(file, _)| !deleted.contains(&file.name)));
        }
    }
}
