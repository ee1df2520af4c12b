use serde_json::json;

use super::*;

fn nightly_backup_object() -> OperatorBackupName {
    OperatorBackupName {
        kind: BackupKind::Logical,
        name: "nightly".to_owned(),
    }
}

fn timestamp_at(second: i64) -> Timestamp {
    Timestamp::from_second(second).unwrap()
}

#[test]
fn every_storage_of_the_operator_is_a_place() {
    let folder = |storage: Value| {
        storage_folder(&nightly_backup_object(), &json!({"storage": storage}))
            .map(|it| it.to_string())
    };
    for (storage, expected) in [
        (json!({"persistentVolumeClaim": {}}), "pvc/nightly"),
        (
            json!({"volume": {"persistentVolumeClaim": {"claimName": "b"}}}),
            "pvc/b",
        ),
        (
            json!({"s3": {"bucket": "b", "prefix": "/db"}}),
            "s3://b/db/",
        ),
        (json!({"azureBlob": {"containerName": "b"}}), "az://b/"),
        (json!({"volumeSnapshot": {}}), "volumesnapshot/nightly-"),
    ] {
        assert_eq!(folder(storage).as_deref(), Ok(expected));
    }
    assert!(folder(json!({"volume": {"nfs": {}}})).is_err());
}

#[test]
fn endpoint_ca_and_keys_come_from_the_object() {
    let reference = |key: &str| json!({"name": "minio", "key": key});
    let access = parse_bucket_settings(&json!({"storage": {"s3": {
        "endpoint": "minio:9000", "accessKeyIdSecretKeyRef": reference("id"),
        "tls": {"enabled": true, "caSecretKeyRef": reference("ca")},
    }}}));
    assert_eq!(
        access.env_variables,
        [("AWS_ENDPOINT_URL", "https://minio:9000".to_owned())]
    );
    assert_eq!(
        (
            access.env_variables_from_secrets[0].0,
            &*access.env_variables_from_secrets[0].1.key
        ),
        ("AWS_ACCESS_KEY_ID", "id")
    );
    assert_eq!(access.ca_secret.unwrap().key, "ca");
}

#[test]
fn files_of_failed_runs_and_of_other_objects_are_ignored() {
    let files = [
        ("backup.2026-01-01T03:00:00Z.sql", 100),
        ("backup.2026-01-02T03:00:00Z.sql", 200),
        ("backup.2026-01-03T03:00:00Z.sql", 300),
        ("backup.2026-01-04T03:00:00Z.sql", 400),
        ("backup.notes.txt", 200),
        ("physicalbackup-20260102030000.xb", 200),
    ]
    .map(|(name, second)| StoredBackupFile::new(name.to_owned(), 9, timestamp_at(second)));
    let run = |started, state| BackupRun {
        job: "job".to_owned(),
        started_at: Some(timestamp_at(started)),
        state,
    };
    let failed = BackupRunState::Failed {
        at: Some(timestamp_at(310)),
        reason: String::new(),
    };
    let newest = |runs: &[BackupRun], single_run_succeeded_at| {
        let history = BackupRunHistory {
            backup_object: &nightly_backup_object(),
            runs,
            single_run_succeeded_at,
        };
        let folder = BackupLocation::Local(".".into());
        history
            .newest_complete_file(&folder, &files)
            .map(|file| file.modified)
    };

    assert_eq!(newest(&[], None), Some(timestamp_at(400)));
    assert_eq!(
        newest(&[run(290, failed), run(390, BackupRunState::Running)], None),
        Some(timestamp_at(200))
    );
    assert_eq!(
        newest(&[], Some(timestamp_at(105))),
        Some(timestamp_at(100))
    );
    assert_eq!(newest(&[], Some(timestamp_at(50))), None);
}
