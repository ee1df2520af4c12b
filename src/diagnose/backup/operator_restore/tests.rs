use super::*;

#[test]
fn a_restore_is_pinned_to_its_file_and_names_no_backup_object() {
    let mariadb = json!({"apiVersion": "k8s.mariadb.com/v1alpha1", "metadata": {"name": "db"}});
    let backup = json!({"metadata": {"name": "nightly"}, "spec": {"storage": {"persistentVolumeClaim": {}}}});
    let object = |file| build_restore_object(&mariadb, &backup, file, "20260102030000");

    let spec = &object("backup.2026-01-01T03:00:07Z.gzip.sql").unwrap()["spec"];
    assert_eq!(spec["targetRecoveryTime"], "2026-01-01T03:00:07Z");
    assert_eq!(
        spec["volume"]["persistentVolumeClaim"]["claimName"],
        "nightly"
    );
    assert!(spec.get("backupRef").is_none() && spec.get("stagingStorage").is_none());
    assert!(object("backup.latest.sql").is_err());
}

#[test]
fn a_backup_is_never_its_own_decompressed_copy() {
    let copy = |place: &str| decompressed_copy_path(&BackupLocation::parse(place.into()).unwrap());
    assert_eq!(
        copy("pvc/b/backup.T.gzip.sql").as_deref(),
        Some("backup.T.sql")
    );
    assert_eq!(copy("pvc/b/backup.T.sql"), None);
    assert_eq!(copy("s3://b/backup.T.sql.gz"), None);
}

#[test]
fn the_state_comes_from_the_job_and_not_from_the_condition() {
    let restore = json!({
        "metadata": {"name": "r", "uid": "1"},
        "spec": {"mariaDbRef": {"name": "db"}},
        "status": {"conditions": [{"type": "Complete", "status": "True", "message": "Failed"}]},
    });
    let runs = |cluster, conditions: Value| {
        let job = json!({"metadata": {"ownerReferences": [{"uid": "1"}]}, "status": {"conditions": conditions}});
        parse_restore_runs(cluster, std::slice::from_ref(&restore), &[job])
    };

    let failed = runs(
        "db",
        json!([{"type": "Failed", "status": "True", "reason": "BackoffLimitExceeded"}]),
    );
    assert_eq!(
        failed[0].state,
        RestoreState::Failed("BackoffLimitExceeded".to_owned())
    );
    assert_eq!(
        restore_runs_to_replace(&failed),
        Ok(Vec::new()),
        "it is the user's"
    );
    assert!(restore_runs_to_replace(&runs("db", json!([]))).is_err());
    assert_eq!(runs("other", json!([])), []);

    let without_job = parse_restore_runs("db", std::slice::from_ref(&restore), &[]);
    assert!(restore_runs_to_replace(&without_job).is_err());
}

#[test]
fn every_table_of_the_dump_must_have_been_created() {
    let dump = "USE mysql; CREATE TABLE db (a INT); USE shop; CREATE TABLE orders (a INT);\n\
                CREATE TABLE v (a INT); DROP TABLE v; CREATE VIEW v AS SELECT 1;\n";
    let dumped = DumpedTables::scan(DumpReader::from_text(dump)).unwrap();
    let orders = BTreeSet::from([("shop".to_owned(), "orders".to_owned())]);

    assert!(dumped.has_system_tables);
    assert_eq!(dumped.ensure_all_tables_loaded(&orders), Ok(()));
    assert!(dumped.ensure_all_tables_loaded(&BTreeSet::new()).is_err());
}
