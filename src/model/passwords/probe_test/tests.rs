use super::only_reads;

#[test]
fn the_usual_probes_are_run() {
    for command in [
        "healthcheck.sh --connect --innodb_initialized",
        "mysqladmin ping -h localhost",
        r#"bash -c mariadb -u root -p"${MARIADB_ROOT_PASSWORD}" -e "SELECT 1;""#,
        "/bin/bash -ec if [[ -f $F ]]; then\n p=$(cat $F)\nfi\nmysqladmin status -p$p",
        "sh -c MYSQL_PWD=$P timeout 3 mariadb -Ne 'SHOW STATUS' 2>&1 | grep -q Synced",
    ] {
        assert!(only_reads(command), "{command}");
    }
}

#[test]
fn a_probe_that_may_change_something_is_not_run() {
    for command in [
        "sh /scripts/healthcheck.sh",
        "mysqladmin ping flush-hosts",
        "sh -c mysqladmin ping || kill 1",
        "sh -c mysqladmin ping && echo ok >>/tmp/count",
        "mariadb -e SELECT 1; START SLAVE",
        "mariadb -e SELECT 1; set global read_only=0",
        "mariadb -e SELECT heartbeat()",
        "mariadb --execute=REPLACE beat SELECT 1",
        "sh -c cat grants.sql | mariadb",
    ] {
        assert!(!only_reads(command), "{command}");
    }
}

#[test]
fn a_password_variable_needs_a_shell() {
    for word in ["-p$PW", "-p${PW}", "-p$(PW)", "-p\"$PW\""] {
        assert_eq!(
            super::script_for_variables(&["mysql", word, "-e", "SELECT 1"]).as_deref(),
            Some("mysql '-p'\"$PW\" '-e' 'SELECT 1'")
        );
    }
    assert_eq!(super::script_for_variables(&["mysql", "-ppa$word"]), None);
    assert_eq!(
        super::script_for_variables(&["sh", "-c", "mysql", "-p$PW"]),
        None
    );
}
