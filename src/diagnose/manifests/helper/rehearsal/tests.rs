use serde_json::{Value, json};

use super::programs::{mounted_files, program_calls};
use super::*;

fn legacy_programs(container: &Value, config_maps: &ConfigMaps) -> Vec<String> {
    let volumes = json!([{"name": "scripts", "configMap": {"name": "scripts"}}]);
    let calls = program_calls(container, &mounted_files(container, &volumes, config_maps));
    let programs = calls.into_iter().map(|call| call.program);
    programs
        .filter(|program| program.contains("mysql"))
        .collect()
}

#[test]
fn only_words_that_a_script_must_run_are_programs() {
    for (script, expected) in [
        ("MYSQL_PWD=$P mysqlcheck -uroot mysql db", "mysqlcheck"),
        (
            "if [[ -f \"${F:-}\" ]]; then\n p=$(cat \"$F\")\nfi\nmysqladmin status",
            "mysqladmin",
        ),
        ("[ \"$(mysql -Ne \"SELECT (1)\")\" = 1 ]", "mysql"),
        ("state=`/usr/bin/mysql -e 'x'`", "/usr/bin/mysql"),
        ("P=$(cat /p) timeout 3 \\\n mysqladmin ping", "mysqladmin"),
        (
            "# don't\nexec gosu mysql docker-entrypoint.sh mysqld",
            "mysqld",
        ),
        ("f() { mysqldump -V; }; f", "mysqldump"),
        ("mariadb -e x || exit\nmysql -e y", "mysql"),
        ("chown mysql /x # then; mysql", ""),
        ("echo 'a; mysql' \"b\nmysql\"", ""),
        ("case $1 in\nmysqld) true ;; esac", ""),
        ("mariadb-admin ping || mysqladmin ping", ""),
        ("if command -v mariadb; then\nmariadb\nelse\nmysql\nfi", ""),
        ("[ -x /usr/bin/mysql ] && mysql", ""),
    ] {
        let container = json!({"livenessProbe": {"exec": {"command": ["bash", "-ec", script]}}});
        assert_eq!(
            legacy_programs(&container, &ConfigMaps::new()).join(" "),
            expected,
            "{script}"
        );
    }
}

#[test]
fn mounted_scripts_are_followed_once() {
    let scripts = json!({"stop": ". /mysql/lib", "lib": "mysqladmin shutdown; /mysql/stop", "unused": "mysqldump"});
    let container = json!({
        "lifecycle": {"preStop": {"exec": {"command": ["sh", "/mysql/stop"]}}},
        "volumeMounts": [{"name": "scripts", "mountPath": "/mysql/"}],
    });
    assert_eq!(
        legacy_programs(
            &container,
            &[("scripts".to_owned(), json!({"data": scripts}))].into()
        ),
        ["mysqladmin"]
    );
}
