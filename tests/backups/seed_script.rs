//! The script that replaces the data of a replica, on real files.
#![cfg(target_os = "linux")]

use std::fs;
use std::process::Command;

const SCRIPT: &str = concat!(
    "sync() { :; }\n",
    include_str!("../../src/diagnose/manifests/helper/folders.sh"),
    include_str!("../../src/diagnose/manifests/helper/files.sh"),
    include_str!("../../src/diagnose/manifests/helper/start_mark.sh"),
    include_str!("../../src/diagnose/manifests/helper/seed.sh")
);

#[test]
fn a_copy_replaces_only_the_files_of_the_server_and_only_in_time() {
    let foreign = [
        ".user_scripts_initialized",
        "server key.pem",
        "keyfile.enc",
        "search.index",
        "certs/ca.pem",
        "logs/audit.log",
    ];
    let old = [
        "shop/db.opt",
        "undo001",
        "bin.index",
        "bin.000007",
        "bin.state",
        "logs/relay.index",
        "logs/relay.000002",
        "master-second.info",
        "relay-log.info",
        "binlog-000001.ibb",
    ];
    let copy = [
        ".kubectl-mariadb-copied",
        ".kubectl-mariadb-seed/mysql/db.opt",
    ];
    let datadir = tempfile::tempdir().unwrap();
    let path = |name: &str| datadir.path().join(name);
    for name in foreign.iter().chain(&old).chain(&copy) {
        fs::create_dir_all(path(name).parent().unwrap()).unwrap();
        fs::write(path(name), "mark").unwrap();
    }

    let place = |not_after: &str| {
        let mut script = Command::new("sh");
        script.args(["-c", SCRIPT, "sh"]).arg(datadir.path());
        script.args(["place", "mark", not_after]).output().unwrap()
    };
    assert_eq!(place("1").status.code(), Some(3));
    assert!(old.iter().chain(&copy).all(|name| path(name).exists()));

    let output = place("99999999999");
    assert!(output.status.success(), "{output:?}");

    let names = foreign.into_iter().chain(old).chain(copy);
    let remaining: Vec<&str> = names.filter(|name| path(name).exists()).collect();
    assert_eq!(remaining, foreign);
    assert!(path("mysql/db.opt").exists());
    let options = fs::read_to_string(path(".my.cnf")).unwrap();
    assert!(
        options.ends_with("[mysqld]\nloose_read_only=ON\n"),
        "{options}"
    );
}
