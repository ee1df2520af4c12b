//! A logical backup equals the server at one instant, bit for bit.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use bed::testing::cluster::TestCluster;
use bed::testing::run::wait_until;
use fastrand::Rng;
use mysql::prelude::Queryable as _;

use crate::copies::run_command_line;
use crate::documents::page::run_in_shell;
use crate::operations::{describe_output, stdout_contains};
use crate::stage::{DEFAULT_WAIT_TIMEOUT, TestStage};

const SEED: u64 = 111;
const TABLE_COUNT: usize = 30;
const ENGINES: [&str; 4] = ["InnoDB", "MyISAM", "Aria", "InnoDB PARTITION BY HASH (id)"];

/// Each type with its edge values, separated by `|`.
const TYPES: [(&str, &str); 25] = [
    ("FLOAT", "52.520008|1234567|3.402823466e38|1e-45|-0.1"),
    ("FLOAT(12,3)", "1234567.891|0.001"),
    ("DOUBLE", "1.7976931348623157e308|4.9e-324|0.1e0+0.2e0"),
    ("DOUBLE(20,5)", "123456789012.12345"),
    ("DECIMAL(65,30)", "-0.000000000000000000000000000001|1e35"),
    ("BIGINT UNSIGNED ZEROFILL", "~0|0"),
    ("BIT(64)", "~0|0|39"),
    ("YEAR", "0|1901|2155"),
    ("DATE", "0|'2020-02-30'|'2020-00-00'|'9999-12-31'"),
    ("TIMESTAMP(6)", "0|'2021-10-31 02:30:00.000001'"),
    ("TIME(3)", "'-838:59:59.999'|0"),
    ("CHAR(9) CHARSET latin1", "0x81E4FF|' a '|''"),
    (
        "VARCHAR(40) CHARSET utf8mb4",
        r"'NULL'|'😀 ''a'' \\ \0\Z\t'|'a\r\nb\n'|'),(;'|''",
    ),
    ("VARCHAR(9) CHARSET cp1251", "0x98C0|'я'"),
    ("VARCHAR(9) CHARSET cp932", "0x81CA|0xFA54|0x955C"),
    ("TEXT CHARSET utf16", "'😀'|REPEAT('ä\n', 5000)"),
    (
        "LONGTEXT CHARSET utf8mb4",
        r"REPEAT('€''\r\n', 250000)|'-- Dump completed'",
    ),
    ("BINARY(4)", "0x00|'a'|0x27200000"),
    ("LONGBLOB", "''|REPEAT(0x00FF27, 400000)"),
    ("ENUM('', 'a', '1', '👍') COLLATE utf8mb4_bin", "0|1|3|4"),
    ("SET('x', 'y', '2')", "0|3|4"),
    ("JSON", r#"'{"a": "\\n"}'|'null'"#),
    ("INET6", "'::1'|'::ffff:1.2.3.4'"),
    ("UUID", "UUID()|'00000000-0000-4000-8000-000000000001'"),
    ("INT INVISIBLE", "-2147483648"),
];

fn draw_table(rng: &mut Rng, number: usize) -> String {
    let types = Vec::from_iter((0..rng.usize(1..7)).map(|_| TYPES[rng.usize(..TYPES.len())]));
    let list =
        |item: &mut dyn FnMut(usize) -> String| String::from_iter((0..types.len()).map(item));
    let mut sql = format!(
        "CREATE TABLE t{number} (id INT AUTO_INCREMENT PRIMARY KEY{}, next INT AS (c0 IS NULL)) ENGINE={};",
        list(&mut |index| format!(", c{index} {} NULL", types[index].0)),
        ENGINES[number % ENGINES.len()]
    );
    for id in 0..rng.usize(..6) {
        let names = list(&mut |index| format!(", c{index}"));
        let values = list(&mut |index| {
            let values = Vec::from_iter(types[index].1.split('|').chain(["NULL"]));
            format!(", {}", values[rng.usize(..values.len())])
        });
        sql += &format!("INSERT INTO t{number} (id{names}) VALUES ({id}{values});");
    }
    sql
}

/// The checksum of each table of a database, which covers every stored byte.
fn read_checksums(cluster: &TestCluster, database: &str) -> Result<String> {
    let names = cluster.sql(0, &format!("SHOW TABLES IN {database}"))?;
    let names = names.replace('\n', ", ");
    let sums = cluster.sql(0, &format!("USE {database}; CHECKSUM TABLE {names}"))?;
    Ok(sums.replace(&format!("{database}."), ""))
}

/// Drawn tables return from the file of each caller of the recipe, also through the plain client.
pub fn drawn_tables(stage: &TestStage) -> Result<()> {
    let mut rng = Rng::with_seed(SEED);
    let tables = String::from_iter((0..TABLE_COUNT).map(|number| draw_table(&mut rng, number)));
    stage.cluster.sql(
        0,
        &format!(
            "SET NAMES utf8mb4, sql_mode = 'ALLOW_INVALID_DATES,NO_AUTO_VALUE_ON_ZERO'; \
             CREATE DATABASE drawn; USE drawn; {tables} \
             CREATE TABLE map (place GEOMETRY); INSERT INTO map VALUES (POINT(0.1, 2)), (NULL); \
             CREATE TABLE cache (v FLOAT) ENGINE=MEMORY; INSERT INTO cache VALUES (1234567)"
        ),
    )?;
    let drawn = read_checksums(&stage.cluster, "drawn")?;
    let ensure_equal = |source: &str| {
        let restored = read_checksums(&stage.cluster, "drawn")?;
        ensure!(restored == drawn, "from {source}:\n{restored}\n\n{drawn}");
        Ok(())
    };

    let created = run_command_line(stage, "backup create db --to by-hand.sql")?;
    ensure!(
        !stdout_contains(&created, "omissions"),
        "{}",
        describe_output(&created)
    );
    run_command_line(
        stage,
        "backup schedule db --cron @monthly --keep 1 --to pvc/drawn --size 1Gi --yes",
    )?;
    let shown = run_command_line(stage, "backup show db")?;
    let json = run_command_line(stage, "backup show db -o json")?.stdout;
    ensure!(
        json.contains(r#""earliestBackup": "2"#),
        "{}",
        describe_output(&shown)
    );

    run_in_shell(
        stage,
        r#"kubectl mariadb backup create db -D drawn --to - >plain.sql &&
           kubectl exec -i db-0 -- sh -c 'MYSQL_PWD=$MARIADB_ROOT_PASSWORD mariadb -uroot' <plain.sql"#,
        &[0],
    )?;
    ensure_equal("the client")?;
    for (source, flag) in [
        ("by-hand.sql", " --save-to saved.sql"),
        ("cronjob/db-backup", ""),
        ("saved.sql", ""),
    ] {
        run_command_line(
            stage,
            &format!("restore db --from {source} -D drawn --yes{flag}"),
        )?;
        ensure_equal(source)?;
    }

    let other = TestCluster::create(&stage.cluster.bed, stage.cluster.shape.clone())?;
    other.finish_startup(2 * DEFAULT_WAIT_TIMEOUT)?;
    let (from, to) = (&stage.cluster.namespace, &other.namespace);
    let copy =
        format!("NAMESPACE={to}; kubectl mariadb copy db db --source-namespace {from} -D drawn");
    let copied = run_in_shell(stage, &copy, &[0]).and_then(|_| read_checksums(&other, "drawn"));
    other.delete()?;
    ensure!(copied? == drawn, "the copy differs");
    Ok(())
}

const CHANGING_TABLES: &str = "CREATE OR REPLACE DATABASE live; USE live; \
    CREATE TABLE a_gate (id INT); CREATE TABLE orders (id SERIAL, weight FLOAT); \
    CREATE TABLE visits (id BIGINT) ENGINE=MyISAM; \
    CREATE TABLE x (id INT PRIMARY KEY, c INT) SELECT 1 id, 1 c; CREATE TABLE y LIKE x; \
    CREATE TABLE parts (id INT PRIMARY KEY, c INT) PARTITION BY RANGE (id) \
    (PARTITION low VALUES LESS THAN (5), PARTITION mid VALUES LESS THAN (9), PARTITION top VALUES LESS THAN MAXVALUE); \
    INSERT INTO parts VALUES (2, 2), (7, 7), (20, 20)";
const MIGRATIONS: [&str; 6] = [
    "ALTER TABLE parts EXCHANGE PARTITION low WITH TABLE x",
    "ALTER TABLE parts DROP PARTITION mid",
    "ALTER TABLE x DROP c, ADD c INT",
    "RENAME TABLE x TO z, y TO x, z TO y",
    "OPTIMIZE TABLE y",
    "TRUNCATE y",
];

/// Runs `command` while its dump waits for the first table, and `migration` meanwhile.
fn migrate_during(stage: &TestStage, command: &str, migration: &str) -> Result<String> {
    let cluster = &stage.cluster;
    let mut gate = cluster.connect(&cluster.pod(0)?)?;
    gate.query_drop("LOCK TABLES live.a_gate WRITE")?;
    thread::scope(|scope| {
        let backup = scope.spawn(|| run_command_line(stage, command));
        let migrated = wait_until("the dump waits", DEFAULT_WAIT_TIMEOUT, || {
            let waiting: Option<u8> = gate.query_first(
                "SELECT 1 FROM information_schema.PROCESSLIST WHERE INFO LIKE 'SELECT /*!%a_gate%'",
            )?;
            waiting.map(drop).context("it does not")
        })
        .and_then(|_| cluster.sql(0, &format!("USE live; {migration}")));
        drop(gate);
        let output = backup.join().expect("the plugin is only run")?;
        migrated.map(|_| output.stderr)
    })
}

/// Each migration makes the dump start again. With the binary logs, the backup then equals the server.
pub fn beside_writers_and_migrations(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    cluster.sql(0, CHANGING_TABLES)?;
    let is_done = AtomicBool::new(false);
    thread::scope(|scope| {
        let writer = scope.spawn(|| {
            let mut client = cluster.connect(&cluster.pod(0)?)?;
            while !is_done.load(Ordering::Relaxed) {
                client.query_drop("INSERT INTO live.orders (weight) VALUES (RAND())")?;
                client.query_drop("INSERT INTO live.visits VALUES (LAST_INSERT_ID())")?;
                thread::sleep(Duration::from_millis(10));
            }
            anyhow::Ok(())
        });
        let backed_up = (|| {
            for (number, migration) in MIGRATIONS.iter().enumerate() {
                let place = ["pvc/live/", ""][number.min(1)];
                if number == 0 {
                    let schedule = "backup schedule db --cron @monthly --logs-cron none --keep 1 \
                        --to pvc/live --size 1Gi --yes";
                    migrate_during(stage, schedule, "ALTER TABLE y ADD d INT")?;
                    let log = cluster.kubectl(&["logs", "-l", "kubectl-mariadb/backup-of=db"])?;
                    ensure!(log.contains("starts again"), "{log}");
                }
                let command = format!("backup create db -D live --to {place}{number}.sql");
                let said = migrate_during(stage, &command, migration)?;
                ensure!(said.contains("starts again"), "{migration}: {said}");
            }
            Ok(())
        })();
        is_done.store(true, Ordering::Relaxed);
        writer.join().expect("the writer does not panic")?;
        backed_up
    })?;

    let written = read_checksums(&stage.cluster, "live")?;
    let time = cluster.sql(
        0,
        "SELECT DATE_FORMAT(UTC_TIMESTAMP(), '%Y-%m-%dT%TZ'); DO SLEEP(2)",
    )?;
    for (source, copy) in [("1.sql", "of_file"), ("cronjob/db-backup", "of_job")] {
        let restore = format!("restore db --from {source} -D live --into {copy} --to-time {time}");
        run_command_line(stage, &format!("{restore} --yes"))?;
        let restored = read_checksums(&stage.cluster, copy)?;
        ensure!(
            restored == written,
            "from {source}:\n{restored}\n\n{written}"
        );
    }
    Ok(())
}

/// On a temporary server, the definer of a function is created after the views that call it.
pub fn views_of_an_application(stage: &TestStage) -> Result<()> {
    stage.cluster.sql(
        0,
        "CREATE DATABASE mini; USE mini; CREATE USER owner; GRANT ALL ON mini.* TO owner; \
         CREATE TABLE t (id INT PRIMARY KEY); CREATE TABLE old (id INT) ENGINE=MyISAM; \
         CREATE DEFINER=owner FUNCTION twice(x INT) RETURNS INT DETERMINISTIC RETURN x * 2; \
         CREATE DEFINER=owner VIEW doubled AS SELECT twice(id) AS n FROM t; \
         CREATE VIEW counted AS SELECT COUNT(*) AS n FROM doubled",
    )?;
    run_command_line(stage, "backup create db -D mini --to mini.sql")?;
    run_command_line(stage, "backup verify mini.sql --level start")?;
    let cleanup = "DROP DATABASE mini; DROP USER owner";
    stage.cluster.sql(0, cleanup).map(drop)
}

/// A dump that cannot pass its rows on has released the earlier tables, and yields the present one.
pub fn yields_to_a_migration(stage: &TestStage) -> Result<()> {
    stage.cluster.sql(
        0,
        "CREATE DATABASE wide; USE wide; \
         CREATE TABLE early (id INT); CREATE TABLE t SELECT seq, REPEAT(MD5(seq), 30) AS filler FROM seq_1_to_60000",
    )?;
    let script = r#"
        sql() { kubectl exec db-0 -- sh -c 'MYSQL_PWD=$MARIADB_ROOT_PASSWORD mariadb -uroot -N -e "$1"' - "$1"; }
        kubectl mariadb backup create db -D wide --to - 2>said | {
          head -c 100000 >/dev/null
          sql 'ALTER TABLE wide.early NOWAIT ADD later INT; SET lock_wait_timeout = 5; ALTER TABLE wide.t ADD later INT' || exit 1
          cat >/dev/null
        } && grep disturbed said"#;
    run_in_shell(stage, script, &[0])?;
    stage.cluster.sql(0, "DROP DATABASE wide").map(drop)
}

/// What a restore from an encrypted backup replaces stays secret, and rows without a parent are named.
pub fn encrypted_save_and_orphans(stage: &TestStage) -> Result<()> {
    stage.cluster.sql(
        0,
        "CREATE DATABASE club; USE club; CREATE TABLE people (id INT PRIMARY KEY); \
         CREATE TABLE fees (person INT, FOREIGN KEY (person) REFERENCES people (id)); \
         INSERT INTO people VALUES (1); INSERT INTO fees VALUES (1), (NULL)",
    )?;
    let script = r#"set -e
        echo 0123456789abcdef0123456789abcdef >key
        kubectl mariadb backup create db -D club --to club.age --encrypt-with key
        kubectl mariadb sql db --write -e 'INSERT INTO club.people VALUES (2); INSERT INTO club.fees VALUES (2), (2)'
        kubectl mariadb restore db --from club.age --decrypt-with key --table club.people | tr '\n' ' ' | tee /dev/stderr |
          grep -q 'club.fees was not restored, and 2 of'
        saved=$(ls club.age.before-*.age)
        head -c 18 "$saved" | grep -qx age-encryption.org
        kubectl mariadb restore db --from "$saved" --decrypt-with key"#;
    run_in_shell(stage, script, &[0])?;
    let people = stage
        .cluster
        .sql(0, "SELECT COUNT(*) FROM club.people; DROP DATABASE club")?;
    ensure!(people == "2", "{people}");
    Ok(())
}
