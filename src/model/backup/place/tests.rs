use super::*;

fn parse_location(text: &str) -> BackupLocation {
    BackupLocation::parse(text.into()).unwrap()
}

#[test]
fn a_folder_or_the_name_of_a_file_comes_before_an_object_of_the_operator() {
    let is_object = |text: &str, has_folder: bool| {
        let is_folder = |folder: &Path| has_folder && folder == Path::new("backup");
        let parsed = NewBackupDestination::parse(text.into(), is_folder).unwrap();
        matches!(parsed, NewBackupDestination::OperatorObject(..))
    };
    assert!(is_object("backup/nightly", false) && is_object("physicalbackup/v1.2", true));
    assert!(is_object("backup.k8s.mariadb.com/nightly", true));
    assert!(!is_object("backup/nightly", true));
    for file in [
        "backup/db.sql",
        "backup/db.sql.gz",
        "backup/",
        "backup/a/b",
        "./backup/db",
    ] {
        assert!(!is_object(file, false), "{file}");
    }
}

#[test]
fn a_place_is_shown_as_it_was_written() {
    for text in ["db.sql", "./pvc/db.sql", "pvc", "/pvc/backups/x", "c://x"] {
        assert_eq!(parse_location(text), BackupLocation::Local(text.into()));
    }
    for text in [
        "pvc/backups",
        "pvc/backups/shop 1.sql",
        "pvc/backups/a/b",
        "pvc/backups/a/",
        "s3://a.b/c/",
        "gs://a/b",
        "az://a/b",
    ] {
        assert!(
            !matches!(parse_location(text), BackupLocation::Local(_)),
            "{text}"
        );
        assert_eq!(parse_location(text).to_string(), text);
    }
}

#[test]
fn a_path_cannot_leave_its_volume_or_replace_a_description() {
    for text in [
        "pvc/",
        "pvc/Backups",
        "pvc/backups//x",
        "pvc/backups/../x",
        "pvc/backups/a/../../x",
        "pvc/b/x.json",
        "pvc/b/-rf",
        "s3://",
        "s3://a@b/c",
        "gs://a/b.json",
        "ftp://a/b",
    ] {
        assert!(BackupLocation::parse(text.into()).is_err(), "{text}");
    }
}

#[test]
fn files_are_named_within_folders() {
    for folder in ["pvc/b", "pvc/b/a", "s3://b/a", "s3://b"] {
        let file = format!("{folder}/x");
        assert_eq!(parse_location(folder).join("x").to_string(), file);
        assert_eq!(
            parse_location(&format!("{folder}/")).join("x").to_string(),
            file
        );
    }
}

#[test]
fn local_copies_have_names_that_windows_accepts() {
    for (stored_name, local_name) in [
        (
            "backup.2026-12-24T03:00:00Z.sql",
            "backup.2026-12-24T03-00-00Z.sql",
        ),
        ("a?b*.sql", "a-b-.sql"),
        ("aux.sql.zst", "_aux.sql.zst"),
        ("Com1", "_Com1"),
        ("auxiliary.sql", "auxiliary.sql"),
    ] {
        for folder in ["s3://b/a", "pvc/b", "backups"] {
            let place = parse_location(&format!("{folder}/{stored_name}"));
            assert_eq!(place.local_file_name(), local_name);
            assert!(place.path().ends_with(stored_name), "{place} is renamed");
        }
    }
}
