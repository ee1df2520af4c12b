//! Databases as people have them: a backup and a restore keep everything, on every server.

use std::time::Instant;

use anyhow::{Context, Result, ensure};
use bed::testing::reliability::TrialRecord;
use bed::testing::run::wait_until;
use bed::testing::shape::ClusterKind;

use crate::operations::{describe_output, run_expecting_exit};
use crate::stage::{DEFAULT_WAIT_TIMEOUT, TestStage};
use crate::upgrade::LONG_POD_TIMEOUT_FLAG;

/// On the server that is written. The value is larger than a packet as soon as it is written in
/// hexadecimal.
const SHARED: [&str; 12] = [
    "CREATE DATABASE odd CHARACTER SET utf8mb4",
    "CREATE TABLE odd.texts (id INT PRIMARY KEY, t VARCHAR(40) CHARACTER SET utf8mb4)",
    "INSERT INTO odd.texts VALUES (1, CONVERT(X'F09F9880C3A9' USING utf8mb4))",
    "CREATE TABLE odd.large (id INT PRIMARY KEY, b LONGBLOB)",
    "INSERT INTO odd.large VALUES (1, REPEAT(X'00FFAB27', 3000000))",
    "CREATE TABLE odd.audited (id INT PRIMARY KEY, x INT) WITH SYSTEM VERSIONING",
    "INSERT INTO odd.audited VALUES (1, 1)",
    "UPDATE odd.audited SET x = 2",
    "CREATE TABLE odd.gone (id INT)",
    "CREATE VIEW odd.broken AS SELECT * FROM odd.gone",
    "DROP TABLE odd.gone",
    "CREATE EVENT odd.hourly ON SCHEDULE EVERY 1 HOUR DO DELETE FROM odd.texts WHERE id = 99",
];
/// Galera does not replicate their rows.
const LOCAL: [&str; 2] = [
    "CREATE TABLE odd.old (id INT PRIMARY KEY) ENGINE=MyISAM",
    "CREATE TABLE `odd`.`with blank` (id INT) ENGINE=Aria",
];
const ROWS: [&str; 2] = [
    "INSERT INTO odd.old VALUES (1), (2)",
    "INSERT INTO `odd`.`with blank` VALUES (3)",
];
const SUM: &str = "SELECT (SELECT HEX(t) FROM odd.texts), (SELECT MD5(b) FROM odd.large), (SELECT COUNT(*) FROM odd.audited FOR SYSTEM_TIME ALL), \
                   (SELECT COUNT(*) FROM odd.old), (SELECT SUM(id) FROM `odd`.`with blank`)";
const SETTINGS: &str =
    "SELECT @@GLOBAL.max_allowed_packet, @@GLOBAL.wsrep_mode, @@GLOBAL.read_only";

pub fn unusual(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    let all: Vec<u32> = (0..u32::try_from(cluster.pods()?.len())?).collect();
    let is_galera = cluster.shape.kind == ClusterKind::Galera;
    let primary = if cluster.shape.kind == ClusterKind::Replication {
        crate::switchover::primary_ordinal(stage)?
    } else {
        0
    };
    for statement in SHARED.iter().chain(&LOCAL) {
        cluster.sql(primary, statement)?;
    }
    for ordinal in all
        .iter()
        .filter(|ordinal| is_galera || **ordinal == primary)
    {
        for statement in ROWS {
            cluster.sql(*ordinal, statement)?;
        }
    }
    // Images and charts set it for their clients.
    for ordinal in &all {
        cluster.exec(
            *ordinal,
            "printf '[client]\\ndefault-character-set=latin1\\n' >\"$HOME/.my.cnf\"",
            "",
        )?;
    }
    let same = |sum: &str| {
        all.iter().try_for_each(|ordinal| {
            let own = cluster.sql(*ordinal, SUM)?;
            ensure!(own == sum, "db-{ordinal} has {own}, not {sum}");
            Ok(())
        })
    };
    let before = cluster.sql(primary, SUM)?;
    ensure!(
        before.starts_with("F09F9880C3A9") && before.contains("\t2\t2\t3"),
        "{before}"
    );
    wait_until("every server has the rows", DEFAULT_WAIT_TIMEOUT, || {
        same(&before)
    })?;
    let settings = cluster.sql(primary, SETTINGS)?;

    let backup = stage.artifacts_folder.join("unusual");
    let saved = stage.artifacts_folder.join("unusual-before");
    let backup = backup.to_str().context("a path")?;
    let saved = saved.to_str().context("a path")?;
    let made = run_expecting_exit(
        stage,
        &[
            "backup",
            "create",
            "db",
            "--to",
            backup,
            LONG_POD_TIMEOUT_FLAG,
        ],
        3,
    )?;
    ensure!(
        made.stdout.contains("odd.broken"),
        "{}",
        describe_output(&made)
    );
    run_expecting_exit(stage, &["backup", "verify", backup, "--level", "start"], 3)?;
    cluster.sql(primary, "UPDATE odd.texts SET t = 'lost'")?;
    cluster.sql(primary, "DROP TABLE odd.large, odd.audited, odd.old")?;

    let began = Instant::now();
    run_expecting_exit(
        stage,
        &[
            "restore",
            "db",
            "--from",
            backup,
            "--save-to",
            saved,
            "--yes",
            LONG_POD_TIMEOUT_FLAG,
        ],
        0,
    )?;
    let took = began.elapsed();
    wait_until(
        "every server has the rows again",
        DEFAULT_WAIT_TIMEOUT,
        || same(&before),
    )?;
    let after = cluster.sql(primary, SETTINGS)?;
    ensure!(after == settings, "{settings} became {after}");
    let runs = |ordinal: &u32| {
        cluster.sql(
            *ordinal,
            "SELECT STATUS FROM information_schema.EVENTS WHERE EVENT_SCHEMA = 'odd'",
        )
    };
    let runs: Vec<String> = all.iter().map(runs).collect::<Result<_>>()?;
    ensure!(
        runs.iter().filter(|status| *status == "ENABLED").count() == 1,
        "the event is {runs:?}"
    );
    for ordinal in &all {
        cluster.exec(*ordinal, "rm -f \"$HOME/.my.cnf\"", "")?;
    }
    cluster.sql(primary, "DROP DATABASE odd")?;
    cluster.wait_healthy(DEFAULT_WAIT_TIMEOUT)?;
    stage.record_result(TrialRecord {
        fault: "the databases have what dumps lose: emojis, large values, history, events, a broken view, MyISAM tables"
            .to_owned(),
        plugin_actions: "everything but the broken view, which it named, was on every server again".to_owned(),
        duration: Some(took),
        acknowledged_rows: None,
    })
}
