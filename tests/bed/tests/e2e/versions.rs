//! What differs between releases of MariaDB. Each trial also runs on a given image.

use anyhow::{Result, ensure};

use crate::copies::run_command_line;
use crate::documents::page::run_in_shell;
use crate::operations::{describe_output, run_expecting_exit, stdout_contains};
use crate::stage::{DEFAULT_WAIT_TIMEOUT, TestStage};

const PROGRAMS: &str = r"SET NAMES utf8mb4; CREATE DATABASE shop; USE shop;
    CREATE TABLE orders (id INT PRIMARY KEY, note TEXT); INSERT INTO orders VALUES (1, 'a');
    CREATE FUNCTION twice(n INT) RETURNS INT DETERMINISTIC COMMENT 'it''s \\' RETURN 2 * n;
    CREATE PROCEDURE `say ``it`(OUT said TEXT) SQL SECURITY INVOKER SET said = 'a\\🙂';
    CREATE VIEW z_doubled AS SELECT twice(id) AS n FROM orders; CREATE VIEW a_top AS SELECT n FROM z_doubled;
    CREATE EVENT summary ON SCHEDULE EVERY 1 DAY DISABLE DO INSERT INTO orders WITH c AS (SELECT id FROM orders) SELECT 9, MAX(id) FROM c;
    CREATE TRIGGER sound BEFORE INSERT ON orders FOR EACH ROW SET NEW.note = 'x'";
const ROUTINES: &str = "SELECT name, MD5(CONCAT_WS('|', BINARY param_list, returns, body, BINARY comment, BINARY definer, \
    BINARY sql_mode, BINARY security_type, BINARY is_deterministic, BINARY collation_connection)) \
    FROM mysql.proc WHERE db = 'shop' AND name <> 'broken' ORDER BY 1";

fn load_with_client(stage: &TestStage, file: &str) -> Result<()> {
    let client = "sh -c 'MYSQL_PWD=$MARIADB_ROOT_PASSWORD mariadb -uroot --comments'";
    run_in_shell(
        stage,
        &format!("kubectl exec -i db-0 -- {client} < {file}"),
        &[0],
    )
    .map(drop)
}

fn ensure_programs(stage: &TestStage, routines: &str) -> Result<()> {
    let now = stage.cluster.sql(0, ROUTINES)?;
    ensure!(now == routines, "{routines} became {now}");
    let results = stage.cluster.sql(
        0,
        "INSERT INTO shop.orders (id) VALUES (2); SELECT CONCAT((SELECT SUM(n) FROM shop.a_top), note) FROM shop.orders WHERE id = 2",
    )?;
    ensure!(results == "6x", "{results}");
    Ok(())
}

fn restart_server(stage: &TestStage) -> Result<()> {
    stage.cluster.kubectl(&["delete", "pod", "db-0"])?;
    stage.cluster.wait_healthy(DEFAULT_WAIT_TIMEOUT).map(drop)
}

/// The stored texts get a word that every series reserves, as if a new one had done so.
pub fn unparsed_programs(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    cluster.sql(0, PROGRAMS)?;
    cluster.sql(
        0,
        "USE shop; CREATE PROCEDURE broken() SET @a = (SELECT abcde FROM orders); \
         CREATE EVENT nightly ON SCHEDULE EVERY 1 DAY DO DELETE FROM orders WHERE abcde; \
         CREATE TRIGGER stamp BEFORE INSERT ON orders FOR EACH ROW SET @a = (SELECT abcde FROM orders); \
         UPDATE mysql.proc SET body = REPLACE(body, 'abcde', 'table') WHERE db = 'shop'; \
         UPDATE mysql.event SET body = REPLACE(body, 'abcde', 'table')",
    )?;
    let triggers = format!("{}/shop/orders.TRG", cluster.shape.layout().datadir);
    cluster.exec(0, &format!("sed -i s/abcde/table/ {triggers}"), "")?;
    cluster.sql(0, "FLUSH TABLES")?;
    let routines = cluster.sql(0, ROUTINES)?;

    cluster.sql(
        0,
        "SET GLOBAL sql_mode = 'ANSI_QUOTES,NO_BACKSLASH_ESCAPES'",
    )?;
    let doctor = run_in_shell(stage, "kubectl mariadb doctor db -o json", &[0, 3])?;
    let backup = run_expecting_exit(
        stage,
        &[
            "backup",
            "create",
            "db",
            "-Dshop",
            "--to=shop.sql",
            "-ojson",
        ],
        3,
    )?;
    for output in [&doctor, &backup] {
        let programs = [
            "procedure shop.broken",
            "trigger shop.stamp",
            "event shop.nightly",
        ];
        let names_all = programs.iter().all(|name| output.stdout.contains(name));
        ensure!(
            names_all
                && !["shop.sound", "shop.summary"]
                    .iter()
                    .any(|name| output.stdout.contains(name)),
            "{}",
            describe_output(output)
        );
    }

    let refused = run_in_shell(
        stage,
        "kubectl mariadb restore db --from shop.sql 2>&1",
        &[5],
    )?;
    let lines = refused.stdout.lines();
    let commands = Vec::from_iter(lines.filter_map(|line| Some(line.split_once("→ ")?.1)));
    ensure!(commands.len() == 2, "{}", describe_output(&refused));
    for command in commands {
        run_in_shell(stage, command, &[0])?;
    }
    run_command_line(stage, "restore db --from shop.sql --yes")?;
    cluster.sql(0, "SET GLOBAL sql_mode = DEFAULT")?;
    ensure_programs(stage, &routines)?;
    load_with_client(stage, "shop.sql")?;
    ensure_programs(stage, &routines)?;

    // What the restore has saved loads, too.
    run_in_shell(
        stage,
        "kubectl mariadb restore db --from shop.sql.before-*.zst",
        &[0],
    )?;
    ensure_programs(stage, &routines)?;
    cluster.sql(0, "DROP DATABASE shop").map(drop)
}

/// `mysql.proc` loses a column that the recipe does not read, as if it were of an earlier series.
pub fn unconverted_system_tables(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    cluster.sql(0, PROGRAMS)?;
    let routines = cluster.sql(0, ROUTINES)?;
    cluster.sql(0, "CREATE TABLE mysql.kept LIKE mysql.proc; INSERT INTO mysql.kept SELECT * FROM mysql.proc; ALTER TABLE mysql.proc DROP body_utf8")?;
    restart_server(stage)?;
    ensure!(
        cluster.sql(0, "SELECT * FROM shop.a_top").is_err(),
        "the functions still work"
    );

    run_command_line(stage, "backup create db -D shop --to shop.sql")?;
    let refused = run_in_shell(
        stage,
        "kubectl mariadb restore db --from shop.sql 2>&1",
        &[5],
    )?;
    ensure!(
        stdout_contains(&refused, "until mariadb-upgrade has run"),
        "{}",
        describe_output(&refused)
    );
    cluster.sql(
        0,
        "DROP TABLE mysql.proc; RENAME TABLE mysql.kept TO mysql.proc; DROP DATABASE shop",
    )?;
    run_command_line(stage, "restore db --from shop.sql --yes")?;
    ensure_programs(stage, &routines)?;
    load_with_client(stage, "shop.sql")?;
    ensure_programs(stage, &routines)?;
    cluster.sql(0, "DROP DATABASE shop").map(drop)
}

/// `utf8` stays utf8mb3. From 12.3 on, a routine keeps its `PATH`, and XML counts as large.
pub fn new_meanings(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    let old_dump = "CREATE DATABASE old CHARSET utf8; USE old; CREATE TABLE t (a VARCHAR(20000) COLLATE utf8_bin) CHARSET=utf8;";
    std::fs::write(stage.artifacts_folder.join("old.sql"), old_dump)?;
    run_command_line(stage, "restore db --from old.sql --yes")?;
    let collation = cluster.sql(
        0,
        "SELECT COLLATION_NAME FROM information_schema.COLUMNS WHERE TABLE_SCHEMA = 'old'",
    )?;
    ensure!(collation == "utf8mb3_bin", "{collation}");

    if cluster.sql(0, "SELECT @@path").is_ok() {
        cluster.sql(
            0,
            "CREATE DATABASE lib; CREATE PROCEDURE lib.helper() SELECT 7; SET PATH 'lib'; CREATE PROCEDURE old.p() CALL helper(); \
             CREATE TABLE old.documents (body XMLTYPE) SELECT CONCAT('<a>', REPEAT('x', 100000), '</a>') AS body FROM old.seq_1_to_300",
        )?;
        let backup = run_command_line(stage, "backup create db -D old --to new.sql")?;
        ensure!(
            !stdout_contains(&backup, "omissions"),
            "{}",
            describe_output(&backup)
        );
        run_command_line(stage, "restore db --from new.sql --yes")?;
        ensure!(cluster.sql(0, "CALL old.p()")? == "7");
        let undo = "kubectl mariadb restore db --from new.sql.before-*.zst";
        run_in_shell(stage, undo, &[0])?;
        ensure!(cluster.sql(0, "CALL old.p()")? == "7");
        load_with_client(stage, "new.sql")?;
        let results = cluster.sql(
            0,
            "CALL old.p(); SELECT SUM(LENGTH(body)) FROM old.documents; DROP DATABASE lib",
        )?;
        ensure!(results == "7\n30002100", "{results}");
    }
    cluster.sql(0, "DROP DATABASE old").map(drop)
}
