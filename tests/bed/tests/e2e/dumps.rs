//! `restore` of dumps: the result is that of `mariadb < file`, and a failure changes nothing.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bed::testing::oracle;
use bed::testing::reliability::TrialRecord;
use bed::testing::run::{ProcessOutput, checked_stdout, wait_until};
use bed::testing::shape::{ClusterKind, WRITER_DATABASE};

use crate::backup::{start_writers, start_writers_on};
use crate::operations::{
    describe_output, kill_plugin_when, run_expecting_exit, send_signal, spawn_plugin,
    stdout_contains,
};
use crate::restore::writable_ordinal;
use crate::stage::{DEFAULT_WAIT_TIMEOUT, TestStage};
use crate::upgrade::LONG_POD_TIMEOUT_FLAG;
use bed::testing::writers::WriteTarget;

const CLIENT: &str = "export MYSQL_PWD=$MARIADB_ROOT_PASSWORD; mariadb -uroot --comments --default-character-set=utf8mb4";
const DATABASES: &str = "SELECT SCHEMA_NAME FROM information_schema.SCHEMATA WHERE SCHEMA_NAME NOT LIKE '#%' \
    AND SCHEMA_NAME NOT IN ('information_schema', 'mysql', 'performance_schema', 'sys', 'test', 'trial') ORDER BY 1";

fn fixture(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../fixtures/dumps")
        .join(name)
}

/// `mariadb shop < FILE`.
fn load_by_hand(stage: &TestStage, name: &str, database: &str) -> Result<()> {
    let octal: String = fs::read(fixture(name))?
        .iter()
        .map(|byte| format!("\\{byte:03o}"))
        .collect();
    let script = format!("file=$(cat); printf \"$file\" | {{ {CLIENT} {database}; }}");
    let ended = stage
        .cluster
        .exec(writable_ordinal(stage)?, &script, &octal)?;
    ensure!(ended.is_success(), "{name}: {}", describe_output(&ended));
    Ok(())
}

/// Creates the shop anew.
pub fn reset(stage: &TestStage) -> Result<()> {
    drop_databases(stage)?;
    load_by_hand(stage, "shop-setup.sql", "")?;
    load_by_hand(stage, "related-setup.sql", "")
}

/// Leaves the cluster as other trials expect it.
pub fn drop_databases(stage: &TestStage) -> Result<()> {
    let drop_all = format!(
        "{CLIENT} -N -e \"{DATABASES}\" | sed 's/.*/SET foreign_key_checks = 0; DROP DATABASE `&`;/' | {{ {CLIENT}; }}"
    );
    let ended = stage
        .cluster
        .exec(writable_ordinal(stage)?, &drop_all, "")?;
    ensure!(ended.is_success(), "{}", describe_output(&ended));
    Ok(())
}

/// Every definition and row of a server, without what differs between servers and between loads.
pub fn contents(stage: &TestStage, ordinal: u32) -> Result<String> {
    // The swap renames tables with triggers there, and the server then quotes their names.
    let unquote = match stage.cluster.shape.kind {
        ClusterKind::Galera => "/ TRIGGER /s/`//g",
        _ => "",
    };
    let script = format!(
        "export MYSQL_PWD=$MARIADB_ROOT_PASSWORD; {CLIENT} -N -e \"{DATABASES}\" | while read -r name; do \
         mariadb-dump -uroot --default-character-set=utf8mb4 --routines --events --hex-blob --skip-comments --skip-lock-tables -B \"$name\"; \
         done | sed -E 's/ AUTO_INCREMENT=[0-9]+//; s/DISABLE ON SLAVE/ENABLE/; {unquote}' | cut -c 1-2000; \
         {CLIENT} -e 'SELECT User, Db, Routine_name FROM mysql.procs_priv; SELECT @@log_bin_trust_function_creators'"
    );
    let ended = stage.cluster.exec(ordinal, &script, "")?;
    ensure!(
        ended.is_success() && ended.stderr.is_empty(),
        "{}",
        describe_output(&ended)
    );
    Ok(ended.stdout)
}

pub fn ensure_every_server_has(stage: &TestStage, expected: &str, after: &str) -> Result<()> {
    for ordinal in stage.cluster.shape.ordinals() {
        wait_until("every server has the same", DEFAULT_WAIT_TIMEOUT, || {
            let found = contents(stage, ordinal)?;
            let difference = found
                .lines()
                .zip(expected.lines())
                .find(|(found, expected)| found != expected);
            ensure!(
                found == expected,
                "db-{ordinal} after {after}: {difference:?}"
            );
            Ok(())
        })?;
    }
    Ok(())
}

pub fn restore(stage: &TestStage, file: &Path, flags: &[&str], exit: i32) -> Result<ProcessOutput> {
    for name in ["saved", "saved.json", "saved.2", "saved.2.json"] {
        let _ = fs::remove_file(stage.artifacts_folder.join(name));
    }
    let file = file.to_str().context("a path")?;
    let args = [
        "restore",
        "db",
        "--from",
        file,
        "--save-to",
        "saved",
        "--yes",
        LONG_POD_TIMEOUT_FLAG,
    ];
    run_expecting_exit(stage, &[&args, flags].concat(), exit)
}

/// The folder of a real mydumper, and its archive, bring back what was dumped.
pub fn of_mydumper(stage: &TestStage) -> Result<()> {
    const DUMP_SCRIPT: &str = "mydumper -h \"$1\" -u dumper -p dumper --regex '^(shop|crm)' \
        --triggers --events --routines --compress --no-locks -o export && tar -czf export.tgz ./export";

    reset(stage)?;
    let ordinal = writable_ordinal(stage)?;
    stage.cluster.sql(
        ordinal,
        "UPDATE crm.notes SET id = 0; GRANT ALL ON mysql.* TO dumper IDENTIFIED BY 'dumper'; \
         GRANT ALL ON shop.* TO dumper; GRANT ALL ON crm.* TO dumper",
    )?;
    let expected = contents(stage, ordinal)?;

    let pod = stage.cluster.pod(ordinal)?;
    let mut dump = Command::new("sh");
    dump.args(["-c", DUMP_SCRIPT, "sh", pod.address()?])
        .current_dir(&stage.artifacts_folder);
    checked_stdout(dump, "", DEFAULT_WAIT_TIMEOUT)?;
    stage.cluster.sql(ordinal, "DROP USER dumper")?;

    for name in ["export", "export.tgz"] {
        let damage = "DROP DATABASE crm; DELETE FROM shop.orders; DROP VIEW shop.big_orders; \
            DROP TRIGGER shop.round_total; DROP EVENT shop.tidy; DO NEXTVAL(shop.ticket)";
        stage.cluster.sql(ordinal, damage)?;
        restore(stage, &stage.artifacts_folder.join(name), &[], 0)?;
        ensure_every_server_has(stage, &expected, name)?;
    }
    drop_databases(stage)
}

/// Files in the layouts of other programs.
pub fn as_the_client_loads_them(stage: &TestStage) -> Result<()> {
    let into_shop = ["--into", "shop"];
    for (file, plain, flags) in [
        ("crlf.sql", "one-table.sql", &[][..]),
        ("bom.sql", "one-table.sql", &[]),
        ("utf16.sql", "one-table.sql", &[]),
        ("sandbox-line.sql", "one-table.sql", &[]),
        ("raw-blob.sql", "raw-blob.sql", &into_shop),
        (
            "gui-export-no-database.sql",
            "gui-export-no-database.sql",
            &into_shop,
        ),
        ("gui-export-with-use.sql", "gui-export-with-use.sql", &[]),
        (
            "view-on-other-database.sql",
            "view-on-other-database.sql",
            &[],
        ),
    ] {
        reset(stage)?;
        // The client cannot drop a table to which another one refers.
        stage
            .cluster
            .sql(writable_ordinal(stage)?, "DROP TABLE shop.items")?;
        load_by_hand(stage, plain, "shop")?;
        let expected = contents(stage, writable_ordinal(stage)?)?;

        reset(stage)?;
        stage
            .cluster
            .sql(writable_ordinal(stage)?, "DROP TABLE shop.items")?;
        restore(stage, &fixture(file), flags, 0)?;
        ensure_every_server_has(stage, &expected, file)?;
    }
    drop_databases(stage)?;
    stage.record_message(
        "dumps of other programs are restored",
        "the result was that of the mariadb client",
    )
}

/// One table, one database and a copy are restored from a backup, while clients write elsewhere.
pub fn parts_of_a_backup(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    let primary = writable_ordinal(stage)?;
    reset(stage)?;
    let expected = contents(stage, primary)?;
    run_expecting_exit(
        stage,
        &[
            "backup",
            "create",
            "db",
            "--to",
            "whole",
            LONG_POD_TIMEOUT_FLAG,
        ],
        0,
    )?;
    let backup = stage.artifacts_folder.join("whole");
    let (writers, _) = start_writers_on(stage, &WriteTarget::Pod(primary))?;

    cluster.sql(
        primary,
        "UPDATE shop.orders SET total = 0; DROP TRIGGER shop.round_total",
    )?;
    restore(stage, &backup, &["--table", "shop.orders"], 0)?;
    ensure_every_server_has(stage, &expected, "--table")?;

    cluster.sql(primary, "UPDATE shop.customers SET name = 'later'; CREATE TABLE shop.later (id INT PRIMARY KEY); DROP VIEW shop.big_orders")?;
    let changed = contents(stage, primary)?;
    restore(stage, &backup, &["-D", "shop"], 0)?;
    ensure_every_server_has(stage, &expected, "-D")?;
    fs::rename(
        stage.artifacts_folder.join("saved"),
        stage.artifacts_folder.join("replaced"),
    )?;
    restore(stage, &stage.artifacts_folder.join("replaced"), &[], 0)?;
    ensure_every_server_has(stage, &changed, "the restore of what was replaced")?;

    let ended = restore(stage, &backup, &["-D", "shop", "--into", "copy"], 0)?;
    ensure!(
        ended.stderr.contains("app@%"),
        "{}",
        describe_output(&ended)
    );
    // A replica grants a new routine to its definer, and DROP DATABASE would leave that grant.
    cluster.sql(primary, "DROP PROCEDURE copy.order_count")?;
    let copied = cluster.sql(
        primary,
        "GRANT SELECT ON copy.* TO app; INSERT INTO copy.queue (note) VALUES ('x'); SELECT COUNT(*) FROM copy.big_orders; DROP DATABASE copy",
    )?;
    ensure!(copied == "2", "{copied}");
    ensure_every_server_has(stage, &changed, "--into")?;

    let written = writers.stop()?;
    drop_databases(stage)?;
    oracle::check_final_state(cluster, &written.acknowledged)?;
    ensure!(
        written.error_count == 0,
        "writers of {WRITER_DATABASE} had errors: {:?}",
        written.error_codes
    );
    stage.record_result(TrialRecord {
        fault: "a table, a database and a copy are restored while clients write to another database".to_owned(),
        plugin_actions: "foreign keys, sequences, triggers and grants were as before on every server; no write failed".to_owned(),
        duration: None,
        acknowledged_rows: Some(written.acknowledged.row_count()),
    })
}

/// What the cluster rejects, before and after the swap, and what it accepts only with a setting.
pub fn rejected(stage: &TestStage) -> Result<()> {
    let primary = writable_ordinal(stage)?;
    reset(stage)?;
    let commented =
        "USE shop; CREATE TRIGGER noted BEFORE UPDATE ON orders FOR EACH ROW DO 1 -- end\n;";
    let created = stage.cluster.exec(primary, CLIENT, commented)?;
    ensure!(created.is_success(), "{}", describe_output(&created));
    let before = contents(stage, primary)?;
    let table = "USE shop;\nDROP TABLE orders;\nCREATE TABLE orders (id INT PRIMARY KEY);\n";

    let file = stage.artifacts_folder.join("rejected.sql");
    for (statement, error) in [
        (
            "INSERT INTO orders VALUES (1), (1);",
            "error 1062 in line 4",
        ),
        // It reads a table that stays, so it cannot be tried before the swap.
        (
            "CREATE VIEW v AS SELECT nothing FROM customers;",
            "the swap was reverted",
        ),
        (
            "INSERT INTO customers VALUES (3, 'new'), (1, 'twice');",
            "error 1062 in line 4",
        ),
    ] {
        fs::write(&file, format!("{table}{statement}\n"))?;
        let ended = restore(stage, &file, &[], 1)?;
        let message = ended
            .stderr
            .split_whitespace()
            .collect::<Vec<_>>()
            .join(" ");
        ensure!(message.contains(error), "{}", describe_output(&ended));
        ensure_every_server_has(stage, &before, statement)?;
    }
    if stage.cluster.shape.kind == ClusterKind::Galera {
        restore(stage, &fixture("galera-sequence.sql"), &[], 1)?;
        ensure_every_server_has(stage, &before, "a sequence with a cache")?;
    }

    // The file has another table `orders`.
    stage.cluster.sql(primary, "DROP VIEW shop.big_orders")?;
    restore(stage, &fixture("function-not-deterministic.sql"), &[], 0)?;
    let after = contents(stage, primary)?;
    ensure!(
        after.contains("with_tax") && after.lines().last() == before.lines().last(),
        "{after}"
    );
    ensure_every_server_has(stage, &after, "a function that is not deterministic")?;
    drop_databases(stage)?;
    stage.cluster.wait_healthy(DEFAULT_WAIT_TIMEOUT)?;
    stage.record_message(
        "the cluster rejects a statement of a dump",
        "it named the line, and every server was as before",
    )
}

/// Clients write to the tables that are replaced, and one holds a transaction open.
pub fn under_writers(stage: &TestStage) -> Result<()> {
    use mysql::prelude::Queryable as _;

    let cluster = &stage.cluster;
    let (writers, first) = start_writers(stage)?;
    run_expecting_exit(
        stage,
        &[
            "backup",
            "create",
            "db",
            "-D",
            WRITER_DATABASE,
            "--to",
            "older",
            LONG_POD_TIMEOUT_FLAG,
        ],
        0,
    )?;
    let mut blocker = cluster.connect(&cluster.pod(writable_ordinal(stage)?)?)?;
    blocker.query_drop(format!(
        "USE {WRITER_DATABASE}; BEGIN; SELECT COUNT(*) FROM w0"
    ))?;

    let ended = restore(stage, &stage.artifacts_folder.join("older"), &[], 0)?;
    ensure!(
        stdout_contains(&ended, "What was replaced is in"),
        "{}",
        describe_output(&ended)
    );
    let mut written = writers.stop()?;
    oracle::check_final_state(cluster, &first)?;
    let longest_gap = written.longest_gap;
    ensure!(
        longest_gap < Duration::from_secs(5),
        "no write for {longest_gap:?}"
    );

    // Each acknowledged row is in use, or in the saved file.
    fs::rename(
        stage.artifacts_folder.join("saved"),
        stage.artifacts_folder.join("replaced"),
    )?;
    restore(
        stage,
        &stage.artifacts_folder.join("replaced"),
        &["--into", "replaced"],
        0,
    )?;
    let rows = written.acknowledged.row_count();
    for (writer, ids) in written.acknowledged.0.iter_mut().enumerate() {
        let query = format!(
            "SELECT id FROM {WRITER_DATABASE}.w{writer} UNION SELECT id FROM replaced.w{writer}"
        );
        for id in cluster.sql(writable_ordinal(stage)?, &query)?.lines() {
            ids.remove(&id.parse()?);
        }
        ensure!(ids.is_empty(), "rows of writer {writer} are lost: {ids:?}");
    }
    cluster.sql(writable_ordinal(stage)?, "DROP DATABASE replaced")?;
    stage.record_result(TrialRecord {
        fault: "a database is restored while clients write to it, and a transaction is open".to_owned(),
        plugin_actions: format!("every acknowledged row was in use or in the saved file; the longest wait was {longest_gap:.1?}"),
        duration: None,
        acknowledged_rows: Some(rows),
    })
}

/// Ctrl-C while a dump is staged, and a kill after the swap. Each is aborted without the dump and
/// without the files of the first command, as from another machine.
pub fn interrupted(stage: &TestStage) -> Result<()> {
    const TRIGGER_QUERY: &str = "SHOW TRIGGERS FROM shop WHERE `Trigger` = 'doubled'";

    let primary = writable_ordinal(stage)?;
    reset(stage)?;
    let before = contents(stage, primary)?;

    let first_machine = stage.artifacts_folder.join("first");
    let dump = first_machine.join("dump");
    let saved = first_machine.join("saved");
    let begin_restore = |seconds: u32| {
        fs::create_dir_all(&first_machine)?;
        let statements = format!(
            "USE shop;\nDROP TABLE queue;\nCREATE TABLE queue (slow INT PRIMARY KEY);\n\
             INSERT INTO queue VALUES (SLEEP({seconds}));\n\
             CREATE TRIGGER doubled BEFORE INSERT ON queue FOR EACH ROW SET NEW.slow = 2 * NEW.slow;\n"
        );
        fs::write(&dump, statements)?;
        let from = format!("--from={}", dump.display());
        let save_to = format!("--save-to={}", saved.display());
        spawn_plugin(
            stage,
            &[
                "restore",
                "db",
                &from,
                &save_to,
                "--yes",
                LONG_POD_TIMEOUT_FLAG,
            ],
        )
    };
    let has_row = |query: &str| {
        ensure!(!stage.cluster.sql(primary, query)?.is_empty(), "no row");
        Ok(())
    };
    let abort_elsewhere = |after: &str| {
        fs::remove_dir_all(&first_machine)?;
        run_expecting_exit(
            stage,
            &["operation", "abort", "db", "--yes", LONG_POD_TIMEOUT_FLAG],
            0,
        )?;
        ensure_every_server_has(stage, &before, after)
    };

    let mut plugin = begin_restore(600)?;
    wait_until("the dump is being staged", DEFAULT_WAIT_TIMEOUT, || {
        has_row("SELECT ID FROM information_schema.PROCESSLIST WHERE STATE = 'User sleep'")
    })?;
    send_signal(&plugin, "INT")?;
    let status = plugin.wait()?;
    ensure!(status.code() == Some(130), "{status}");
    abort_elsewhere("Ctrl-C")?;

    kill_plugin_when(begin_restore(0)?, "the tables are swapped", || {
        has_row("SHOW COLUMNS FROM shop.queue LIKE 'slow'")
    })?;
    abort_elsewhere("a kill")?;

    // The file of an abort brings back later writes, and the triggers of their tables.
    kill_plugin_when(begin_restore(0)?, "the trigger exists", || {
        has_row(TRIGGER_QUERY)
    })?;
    (stage.cluster).sql(primary, "INSERT INTO shop.queue VALUES (21)")?;
    let abort = ["operation", "abort", "db", "--yes", LONG_POD_TIMEOUT_FLAG];
    run_expecting_exit(stage, &abort, 0)?;
    ensure_every_server_has(stage, &before, "an abort")?;
    restore(stage, &first_machine.join("saved.2"), &[], 0)?;
    has_row("SELECT slow FROM shop.queue WHERE slow = 42")?;
    has_row(TRIGGER_QUERY)?;

    drop_databases(stage)?;
    stage.record_message(
        "a restore is interrupted before and after its swap",
        "`operation abort` needed no local file, and every server was as before",
    )
}
