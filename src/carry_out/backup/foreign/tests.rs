use super::*;

#[test]
fn the_content_decides_and_not_the_name() {
    let folder = tempfile::tempdir().unwrap();
    let method = |name: &str, content: &[u8]| {
        fs::write(folder.path().join(name), content).unwrap();
        detect_backup_method(&folder.path().join(name)).unwrap()
    };
    assert_eq!(
        method("a.xb", b"DO 1;"),
        Some(BackupCreationMethod::Logical)
    );
    assert_eq!(
        method("b.sql", b"XBSTCK01\0"),
        Some(BackupCreationMethod::Physical)
    );
    assert_eq!(method("c.sql", b"\x89PNG\0"), None);

    assert!(!is_backup_folder(folder.path()));
    method("xtrabackup_checkpoints", b"1");
    assert_eq!(
        detect_backup_method(folder.path()).unwrap(),
        Some(BackupCreationMethod::Physical)
    );
    assert_eq!(folder_size(folder.path()).unwrap(), 20);
}
