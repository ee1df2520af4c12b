use std::fs;

use super::*;

fn create_file(root: &Path, name: &str) -> PathBuf {
    let file = root.join(name);
    fs::create_dir_all(file.parent().unwrap()).unwrap();
    fs::write(&file, "").unwrap();
    file
}

#[test]
fn a_batch_file_is_found_before_a_program_later_on_the_path() {
    let root = tempfile::tempdir().unwrap();
    let root = root.path();
    let unix_script = create_file(root, "first/login");
    let batch_file = create_file(root, "first/login.cmd");
    create_file(root, "second/login.exe");
    let path = std::env::join_paths([root.join("first"), root.join("second")]).unwrap();
    let path = path.to_str().unwrap();

    assert_eq!(find_with_extension("login", path), Some(batch_file.clone()));
    assert_eq!(
        find_with_extension(unix_script.to_str().unwrap(), ""),
        Some(batch_file)
    );
    assert_eq!(find_with_extension("other", path), None);
}

#[test]
fn the_first_home_with_a_kubeconfig_is_preferred() {
    let root = tempfile::tempdir().unwrap();
    let root = root.path();
    let env = with_uppercase_names(BTreeMap::from([
        ("Home".to_owned(), root.join("home").display().to_string()),
        ("HomeDrive".to_owned(), root.display().to_string()),
        ("HomePath".to_owned(), "/share".to_owned()),
    ]));
    assert_eq!(find_preferred_kubeconfig(&env), None);

    for name in ["share/.kube/config", "home/.kube/config"] {
        let file = create_file(root, name);
        assert_eq!(find_preferred_kubeconfig(&env), Some(file));
    }
}
