use super::*;

#[test]
fn the_second_name_is_beside_the_program() {
    let folder = tempfile::tempdir().unwrap();
    let path = format!("/nowhere:{}", folder.path().display());
    let missing = install_completion_link(&path).unwrap_err();
    assert!(
        missing.to_string().contains("in no folder of PATH"),
        "{missing}"
    );
    std::fs::write(folder.path().join(PROGRAM_NAME), "program").unwrap();
    let link = install_completion_link(&path).unwrap();
    assert_eq!(std::fs::read_to_string(&link).unwrap(), "program");
    assert_eq!(install_completion_link(&path).unwrap(), link, "again");
    std::fs::remove_file(&link).unwrap();
    std::os::unix::fs::symlink("/of/an/old/version", &link).unwrap();
    install_completion_link(&path).unwrap();
    assert_eq!(std::fs::read_to_string(&link).unwrap(), "program");
    std::fs::remove_file(&link).unwrap();
    std::fs::write(&link, "of another program").unwrap();
    let other = install_completion_link(&path).unwrap_err();
    assert!(other.to_string().contains("is another program"), "{other}");
    assert_eq!(
        std::fs::read_to_string(&link).unwrap(),
        "of another program"
    );
}
