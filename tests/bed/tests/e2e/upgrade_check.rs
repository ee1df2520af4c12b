//! An upgrade to another series asks the new server first.

use std::fs;

use anyhow::{Result, ensure};

use crate::operations::{describe_output, run_expecting_exit};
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

    upgrade(&["--yes", "--allow-rejected"], 0)?;
    let write = cluster.sql(0, "INSERT wiki.page (id) VALUES (1)");
    ensure!(write.is_err(), "the trigger that was named works");
    stage.record_message(
        "a trigger, two routines and a statement would fail after an upgrade to another series",
        "named these and no others, and upgraded only with `--allow-rejected`",
    )
}
