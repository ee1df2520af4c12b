//! An upgrade to another series asks the new server first.

use std::fs;
use std::time::Duration;

use anyhow::{Result, ensure};

use bed::testing::run::wait_until;

use crate::documents::page::run_in_shell;
use crate::operations::{describe_output, kill_plugin_when, run_expecting_exit, spawn_plugin};
use crate::stage::TestStage;
use crate::upgrade::LONG_POD_TIMEOUT_FLAG;

/// All of it works with 11.8, or with no version. The views are not in the order of their names.
const HARMLESS: &str = "CREATE DATABASE wiki; USE wiki; CREATE TABLE page (id INT PRIMARY KEY, `vector` INT, n INT) PAGE_COMPRESSED = 1; \
    CREATE VIEW b AS SELECT * FROM page; CREATE VIEW a AS SELECT * FROM b; CREATE TABLE gone (id INT); \
    CREATE VIEW broken AS SELECT * FROM gone; DROP TABLE gone; CREATE ROLE reader; GRANT SELECT ON page TO reader; \
    CREATE EVENT tidy ON SCHEDULE EVERY 1 DAY DO DELETE FROM page WHERE n = 0";
/// 11.8 reserves `vector`, has a function `format_bytes`, and lacks that variable.
const HARMFUL: &str = "USE wiki; CREATE TRIGGER counts BEFORE INSERT ON page FOR EACH ROW SET NEW.n = (SELECT MAX(vector) FROM page); \
    CREATE PROCEDURE defragment () SELECT @@innodb_defragment; CREATE FUNCTION format_bytes (n INT) RETURNS INT DETERMINISTIC RETURN n";
const STATEMENTS: &str = "USE wiki; SELECT vector FROM page WHERE n = 4711; SELECT n FROM page; SELECT n FROM own_temporary; SELECT vector FROM own_temporary";

pub fn names_what_would_fail(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    let upgrade = |flags: &[&str], exit| {
        let command = [
            "upgrade",
            "db",
            "--image=bed.local/mariadb:11.8",
            LONG_POD_TIMEOUT_FLAG,
        ];
        let output = run_expecting_exit(stage, &[&command, flags].concat(), exit)?;
        anyhow::Ok(Vec::from_iter(describe_output(&output).split_whitespace()).join(" "))
    };
    cluster.sql(0, HARMLESS)?;
    let ready = upgrade(&["--check", "-o=wide"], 0)?;
    ensure!(
        ready.contains("innodb_snapshot_isolation from OFF to ON")
            && ready.contains("histogram_type")
            && !ready.contains("log_bin "),
        "{ready}"
    );

    cluster.sql(0, HARMFUL)?;
    fs::write(stage.artifacts_folder.join("statements.sql"), STATEMENTS)?;
    let checked = upgrade(&["--check", "--statements=statements.sql"], 3)?;
    let refused = upgrade(&["--yes"], 5)?;
    for screen in [&checked, &refused] {
        let named = [
            "wiki.counts",
            "quote `vector`",
            "innodb_defragment",
            "FORMAT_BYTES",
        ];
        ensure!(named.iter().all(|it| screen.contains(it)), "{screen}");
    }
    ensure!(
        refused.contains("1 function, 1 procedure and 1 trigger would fail"),
        "{refused}"
    );
    ensure!(
        checked.contains("1 trigger and 2 statements") && !checked.contains("4711"),
        "{checked}"
    );
    ensure!(
        cluster.sql(0, "SELECT VERSION()")?.starts_with("10.11"),
        "it has upgraded"
    );

    let plan = upgrade(&["--yes", "--allow-rejected"], 0)?;
    let answers = [
        "changes settings:",
        "innodb_snapshot_isolation",
        "A restart takes about",
        "1 trigger will fail",
    ];
    ensure!(answers.iter().all(|answer| plan.contains(answer)), "{plan}");
    let write = cluster.sql(0, "INSERT wiki.page (id) VALUES (1)");
    ensure!(write.is_err(), "the trigger that was named works");
    stage.record_message(
        "a trigger, two routines and a statement would fail after an upgrade to another series",
        "named these and no others, and upgraded only with `--allow-rejected`",
    )
}

/// The application's connection is older than the watch, and never names its database again.
pub fn watches_and_compares(stage: &TestStage) -> Result<()> {
    const CHECK: [&str; 5] = [
        "upgrade",
        "db",
        "--image=bed.local/mariadb:11.8",
        "--check",
        LONG_POD_TIMEOUT_FLAG,
    ];
    const LOG_SETTINGS: &str = "SELECT @@general_log, @@general_log_file, @@log_output";
    let cluster = &stage.cluster;
    cluster.sql(
        0,
        &format!("{HARMLESS}; INSERT page SELECT seq, seq, seq FROM seq_1_to_50; DROP VIEW broken"),
    )?;
    cluster.sql(
        0,
        "CREATE DATABASE other; CREATE TABLE other.t (id INT PRIMARY KEY)",
    )?;
    let original = cluster.sql(0, LOG_SETTINGS)?;
    let is_as_before = || {
        ensure!(
            cluster.sql(0, LOG_SETTINGS)? == original,
            "the settings differ"
        );
        run_in_shell(
            stage,
            "kubectl exec db-0 -- sh -c '! ls /var/lib/mysql/*watch*'",
            &[0],
        )
        .map(drop)
    };

    kill_plugin_when(
        spawn_plugin(stage, &[&CHECK[..], &["--watch-for=5m"]].concat())?,
        "the general log is on",
        || {
            ensure!(cluster.sql(0, LOG_SETTINGS)?.starts_with('1'), "it is off");
            Ok(())
        },
    )?;
    wait_until("the watch has ended", Duration::from_secs(30), is_as_before)?;

    // Only the collation of a conversion differs between the versions.
    let script = r#"set -e; kubectl mariadb backup create db --to rows.sql; kubectl mariadb backup verify rows.sql --level start
        (until [ -e end ]; do
          echo "SELECT vector FROM page WHERE n = 4711; SELECT NOW(), n FROM page; SELECT COLLATION(CONVERT(n USING utf8mb4)) FROM page;"; sleep 0.5
        done | kubectl exec -i db-0 -- sh -c 'mariadb -uroot -p"$MARIADB_ROOT_PASSWORD" wiki') >/dev/null 2>&1 &
        trap 'touch end' EXIT
        kubectl mariadb upgrade db --image bed.local/mariadb:11.8 --check --watch-for 4s --from rows.sql"#;
    let screen =
        Vec::from_iter(run_in_shell(stage, script, &[3])?.stdout.split_whitespace()).join(" ");
    let expected = [
        "2 statements would fail or differ",
        "quote `vector`",
        "it returns other values",
        "a restore test passed",
    ];
    ensure!(
        expected.iter().all(|text| screen.contains(text)) && !screen.contains("4711"),
        "{screen}"
    );
    ensure!(!screen.contains("general_log"), "{screen}");
    is_as_before()?;
    stage.record_message(
        "`upgrade --check --watch-for` is killed; then a read has another result with the new version",
        "the general log went off by itself; named that read, and no other",
    )
}
