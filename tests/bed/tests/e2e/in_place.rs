//! Loads in place, beside clients that `read_only` does not stop.

use std::fs;
use std::path::PathBuf;
use std::process::Child;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use bed::testing::shape::ClusterKind;
use mysql::prelude::Queryable as _;

use crate::dumps::{drop_databases, restore};
use crate::operations::{run_expecting_exit, spawn_plugin};
use crate::restore::writable_ordinal;
use crate::stage::TestStage;
use crate::swaps::connect;
use crate::upgrade::LONG_POD_TIMEOUT_FLAG;

const INSERT: &str = "INSERT INTO shop.t VALUES (424242)";

/// Starts a load in place that takes `seconds` before it empties `shop.t`.
fn begin_load_in_place(stage: &TestStage, primary: u32, seconds: u32) -> Result<Child> {
    const IS_LOADING: &str =
        "SELECT 1 FROM information_schema.PROCESSLIST WHERE INFO LIKE 'DO SLEEP%'";

    drop_databases(stage)?;
    stage.cluster.sql(
        primary,
        &format!(
            "CREATE DATABASE shop; CREATE TABLE shop.t (id INT PRIMARY KEY); \
         CREATE PROCEDURE shop.migrate() DO SLEEP({seconds})"
        ),
    )?;
    let dump = "USE shop; CALL migrate(); CREATE OR REPLACE TABLE t (id INT PRIMARY KEY);\n";
    fs::write(stage.artifacts_folder.join("migrate.sql"), dump)?;

    let save_to = format!("--save-to=saved-{seconds}");
    let args = [
        "restore",
        "db",
        "--from=migrate.sql",
        &save_to,
        "--yes",
        LONG_POD_TIMEOUT_FLAG,
    ];
    let mut plugin = spawn_plugin(stage, &args)?;
    while !stage
        .cluster
        .sql(primary, IS_LOADING)
        .is_ok_and(|it| it == "1")
    {
        ensure!(plugin.try_wait()?.is_none(), "the load was not seen");
        thread::sleep(Duration::from_millis(100));
    }
    Ok(plugin)
}

/// A client that logs in as root cannot write during a load in place, and afterwards it can.
pub fn root_during_load_in_place(stage: &TestStage) -> Result<()> {
    const ER_READ_ONLY_TRANSACTION: u16 = 1792;

    let primary = writable_ordinal(stage)?;
    let mut early = connect(stage, primary)?;
    let plugin = begin_load_in_place(stage, primary, 8)?;
    let mut late = connect(stage, primary)?;
    let writes = [&mut early, &mut late].map(|it| it.query_drop(INSERT));
    let ended = plugin.wait_with_output()?;
    ensure!(ended.status.success(), "{ended:?}");
    ensure!(
        matches!(&writes, [Err(_), Err(mysql::Error::MySqlError(it))] if it.code == ER_READ_ONLY_TRANSACTION),
        "{writes:?}"
    );
    ensure!(late.ping().is_err(), "a read-only session stays");
    stage.cluster.sql(primary, INSERT)?;

    let args = [
        "restore",
        "db",
        "--from=migrate.sql",
        "--yes",
        LONG_POD_TIMEOUT_FLAG,
    ];
    let mut plugin = spawn_plugin(stage, &args)?;
    while plugin.try_wait()?.is_none() {
        let overriding = "SET SESSION TRANSACTION READ WRITE; UPDATE shop.t SET id = id + 1";
        stage.cluster.sql(primary, overriding).ok();
        thread::sleep(Duration::from_millis(100));
    }
    ensure!(!plugin.wait()?.success(), "it has loaded beside a writer");
    run_expecting_exit(stage, &["operation", "abort", "db", "--yes"], 0)?;
    ensure!(stage.cluster.sql(primary, "SELECT COUNT(*) FROM shop.t")? == "1");
    drop_databases(stage)
}

/// A member that restarts is writable. The load must not overwrite what it acknowledges.
pub fn restart_during_load_in_place(stage: &TestStage) -> Result<()> {
    let plugin = begin_load_in_place(stage, 0, 90)?;
    connect(stage, 1)?.query_drop("SHUTDOWN")?;
    let deadline = Instant::now() + Duration::from_mins(3);
    while let Err(error) = stage.cluster.sql(1, INSERT) {
        ensure!(Instant::now() < deadline, error);
        thread::sleep(Duration::from_secs(1));
    }
    let ended = plugin.wait_with_output()?;
    let rows = || {
        stage
            .cluster
            .sql(1, "SET wsrep_sync_wait = 1; SELECT * FROM shop.t")
    };
    ensure!(rows()? == "424242", "the row is lost: {ended:?}");

    let args = ["operation", "abort", "db", "--yes", LONG_POD_TIMEOUT_FLAG];
    run_expecting_exit(stage, &args, 0)?;
    ensure!(rows()?.is_empty());
    restore(stage, &stage.artifacts_folder.join("saved-90.2"), &[], 0)?;
    ensure!(rows()? == "424242", "the row was not saved");
    drop_databases(stage)
}

/// A client that overrides `tx_read_only` begins to write when the save ends, or during the load.
/// Each row that it gets acknowledged is in the saved file or in the restored table.
pub fn late_writer(stage: &TestStage) -> Result<()> {
    const FIRST_ID: u32 = 7_000_000;
    const IS_LOADING: &str =
        "SELECT 1 FROM information_schema.PROCESSLIST WHERE INFO LIKE 'SELECT SLEEP(4)%'";

    let primary = writable_ordinal(stage)?;
    let is_galera = stage.cluster.shape.kind == ClusterKind::Galera;
    let member = if is_galera { 1 } else { primary };
    let table = "CREATE TABLE t (id INT PRIMARY KEY, twice INT AS (id * 2))";
    let view = "CREATE VIEW v AS SELECT id FROM t";
    let dump = format!(
        "USE shop; DROP VIEW v; CREATE TABLE v (id INT); SELECT SLEEP(4); DROP TABLE t; {table}; \
         DROP TABLE v; {view}; DO 1;\n"
    );
    fs::write(stage.artifacts_folder.join("late.sql"), dump)?;

    let is_loading = || {
        stage
            .cluster
            .sql(primary, IS_LOADING)
            .is_ok_and(|it| it == "1")
    };
    for waits_for_load in [false, true] {
        drop_databases(stage)?;
        stage.cluster.sql(
            primary,
            &format!("CREATE DATABASE shop; USE shop; {table}; {view}"),
        )?;
        let saved = stage
            .artifacts_folder
            .join(format!("late-{waits_for_load}.sql"));
        let save_to = format!("--save-to={}", saved.display());
        let args = [
            "restore",
            "db",
            "--from=late.sql",
            &save_to,
            "--yes",
            LONG_POD_TIMEOUT_FLAG,
        ];
        let mut plugin = spawn_plugin(stage, &args)?;
        while !saved.exists() || waits_for_load && !is_loading() {
            ensure!(
                plugin.try_wait()?.is_none(),
                "{:?}",
                plugin.wait_with_output()
            );
            thread::sleep(Duration::from_millis(10));
        }

        let (mut acknowledged, mut id) = (Vec::new(), FIRST_ID);
        while plugin.try_wait()?.is_none() {
            id += 1;
            let target = if id % 2 == 0 { "t" } else { "v" };
            let insert = format!(
                "SET SESSION TRANSACTION READ WRITE; INSERT shop.{target} (id) VALUES ({id})"
            );
            // Galera refuses to begin beside a writer that never pauses.
            let is_paused = is_galera && !waits_for_load && !acknowledged.is_empty();
            if !is_paused && stage.cluster.sql(member, &insert).is_ok() {
                acknowledged.push(id.to_string());
            }
            thread::sleep(Duration::from_millis(10));
        }
        let ended = plugin.wait_with_output()?;
        ensure!(
            ended.status.success() && !acknowledged.is_empty(),
            "{ended:?}"
        );
        let kept =
            fs::read_to_string(saved)? + &stage.cluster.sql(member, "SELECT id FROM shop.t")?;
        acknowledged.retain(|id| !kept.contains(id));
        ensure!(acknowledged.is_empty(), "lost: {acknowledged:?}");
    }

    drop_databases(stage)
}

/// What a script does after a pause, and what a client does during that pause.
struct Race {
    /// What precedes `SLEEP`. Unlike `DO`, a `SELECT` leaves the plugin sure of what the script does.
    pause: &'static str,
    script: &'static str,
    client: &'static str,
    flag: Option<&'static str>,
    /// A query and its result after a success. Without it, the load must stop and save the client's row.
    expected: Option<(&'static str, &'static str)>,
}

const STOPS: Race = Race {
    pause: "DO",
    script: "",
    client: INSERT,
    flag: None,
    expected: None,
};

/// Its lock lets the load pass its check, and makes it wait until the row is committed.
const SLOW_CLIENT: &str =
    "BEGIN; SELECT * FROM t FOR UPDATE; DO SLEEP(8); INSERT t VALUES (424242); COMMIT";

const RACES: [Race; 14] = [
    Race {
        pause: "SELECT",
        script: "TRUNCATE t; DO 1",
        client: SLOW_CLIENT,
        ..STOPS
    },
    Race {
        pause: "DO 1; SELECT",
        script: "DROP TABLE IF EXISTS missing, t",
        client: SLOW_CLIENT,
        ..STOPS
    },
    Race {
        pause: "SELECT",
        script: "CREATE TABLE t (id INT PRIMARY KEY); CREATE VIEW v AS SELECT id FROM t; INSERT v VALUES (2)",
        client: "CREATE OR REPLACE TABLE t (id INT); BEGIN; INSERT t VALUES (424242); DO SLEEP(8); COMMIT",
        ..STOPS
    },
    Race {
        pause: "CREATE TABLE fresh (id INT); DO",
        script: "DROP TABLE fresh; CREATE VIEW fresh AS SELECT 1",
        client: "CREATE OR REPLACE TABLE fresh (id INT); INSERT fresh VALUES (424242)",
        ..STOPS
    },
    Race {
        script: "DELETE FROM t",
        ..STOPS
    },
    Race {
        script: "DROP TABLE t",
        ..STOPS
    },
    Race {
        script: "DROP TABLE IF EXISTS fresh; CREATE OR REPLACE TABLE fresh (id INT)",
        client: "CREATE TABLE fresh (id INT PRIMARY KEY); INSERT fresh VALUES (424242)",
        ..STOPS
    },
    Race {
        script: "DROP DATABASE shop; CREATE DATABASE shop CHARSET ascii; USE shop; \
            CREATE TABLE t (name TEXT); DROP PROCEDURE IF EXISTS kept; CREATE PROCEDURE kept() DO 2",
        client: "CREATE TABLE IF NOT EXISTS t (id INT); CREATE TABLE own (id INT PRIMARY KEY); INSERT own VALUES (7)",
        expected: Some((
            "SELECT CONCAT_WS(' ', id, @@character_set_database, (SELECT COUNT(name) FROM t), \
             (SELECT GROUP_CONCAT(body) FROM mysql.proc WHERE db = 'shop'), \
             @@automatic_sp_privileges, (SELECT COUNT(*) FROM mysql.procs_priv WHERE User = 'caller')) FROM own",
            "7 ascii 0 DO 2 ON 2",
        )),
        ..STOPS
    },
    // The server counts the rows of this query as written.
    Race {
        script: "REPLACE t VALUES (2); REPLACE t VALUES (3); CALL kept(); DELETE FROM t; \
            INSERT t VALUES (ROW_COUNT()); BEGIN; DELETE FROM t; ROLLBACK",
        client: "SELECT ROW_NUMBER() OVER (ORDER BY seq) FROM seq_1_to_9",
        expected: Some(("SELECT id FROM t", "3")),
        ..STOPS
    },
    Race {
        script: "CREATE TABLE IF NOT EXISTS fresh (id INT PRIMARY KEY); INSERT fresh VALUES (1); \
            CREATE TABLE IF NOT EXISTS fresh (id INT PRIMARY KEY); INSERT fresh VALUES (2)",
        expected: Some(("SELECT COUNT(*) FROM fresh, t", "4")),
        ..STOPS
    },
    Race {
        script: "DELETE FROM t",
        client: "CREATE TABLE own (id INT PRIMARY KEY); INSERT own VALUES (7)",
        flag: Some("--ignore-writers"),
        expected: Some(("SELECT id FROM own UNION SELECT id FROM t", "7")),
        ..STOPS
    },
    // The client writes while the statement runs. Galera would not roll this one back.
    Race {
        pause: "DELIMITER //\nBEGIN NOT ATOMIC DO",
        script: "DELETE FROM t; END//\nDELIMITER ;\nDELETE FROM t",
        ..STOPS
    },
    Race {
        pause: "SELECT",
        script: "CREATE TABLE t (id INT PRIMARY KEY); CREATE VIEW v AS SELECT id FROM t; INSERT v VALUES (2)",
        client: "CREATE OR REPLACE TABLE t (id INT); INSERT t VALUES (424242)",
        ..STOPS
    },
    // A placeholder keeps the client from creating the table. Galera has none.
    Race {
        pause: "SELECT",
        script: "CREATE TABLE t (id INT PRIMARY KEY); CREATE VIEW v AS SELECT id FROM t; INSERT v VALUES (2)",
        client: "CREATE TABLE IF NOT EXISTS t (id INT); EXECUTE IMMEDIATE 'BEGIN NOT ATOMIC DECLARE EXIT HANDLER FOR SQLEXCEPTION DO 0; \
            INSERT IGNORE t VALUES (''9''); CREATE TABLE v (was_acknowledged INT); END'",
        expected: Some(("SELECT id FROM t", "2")),
        ..STOPS
    },
];

/// A script destroys no row of a client that first writes while it runs.
pub fn script_beside_a_client(stage: &TestStage) -> Result<()> {
    const IS_PAUSED: &str =
        "SELECT 1 FROM information_schema.PROCESSLIST WHERE INFO RLIKE '^(DO|SELECT) SLEEP.6'";
    const SHOP: &str = "CREATE DATABASE shop; USE shop; CREATE TABLE t (id INT PRIMARY KEY); INSERT t VALUES (1); \
        ANALYZE TABLE t PERSISTENT FOR ALL; CREATE PROCEDURE kept() DO 1; CREATE PROCEDURE obsolete() DO 1; \
        CREATE OR REPLACE USER caller ACCOUNT LOCK; GRANT EXECUTE ON PROCEDURE kept TO caller; \
        GRANT EXECUTE ON PROCEDURE obsolete TO caller";

    let primary = writable_ordinal(stage)?;
    let is_galera = stage.cluster.shape.kind == ClusterKind::Galera;
    let member = if is_galera { 1 } else { primary };
    let mut failures = Vec::new();
    for (number, race) in RACES
        .iter()
        .filter(|it| !is_galera || it.pause == "DO")
        .enumerate()
    {
        drop_databases(stage)?;
        stage.cluster.sql(primary, SHOP)?;
        fs::write(
            stage.artifacts_folder.join("race.sql"),
            format!("USE shop;\n{} SLEEP(6); {};\n", race.pause, race.script),
        )?;
        let save_to = format!("--save-to=race-{number}");
        let mut args = vec![
            "restore",
            "db",
            "--from=race.sql",
            &save_to,
            "--yes",
            LONG_POD_TIMEOUT_FLAG,
        ];
        args.extend(race.flag);
        let mut plugin = spawn_plugin(stage, &args)?;
        while !stage
            .cluster
            .sql(primary, IS_PAUSED)
            .is_ok_and(|it| it == "1")
        {
            ensure!(
                plugin.try_wait()?.is_none(),
                "{} was not seen; earlier: {failures:#?}",
                race.script
            );
            thread::sleep(Duration::from_millis(50));
        }
        let client = format!(
            "SET SESSION TRANSACTION READ WRITE; USE shop; {}",
            race.client
        );
        stage.cluster.sql(member, &client)?;

        let exit = plugin.wait()?.code();
        let (query, rows) = race.expected.unwrap_or(("SELECT id FROM t", "1"));
        let found = stage.cluster.sql(primary, &format!("USE shop; {query}"));
        let is_right = match race.expected {
            Some(_) => exit == Some(0),
            None if exit == Some(1) => {
                restore(
                    stage,
                    &stage.artifacts_folder.join(format!("race-{number}.2")),
                    &[],
                    0,
                )?;
                let table = if race.client.contains("fresh") {
                    "fresh"
                } else {
                    "t"
                };
                stage
                    .cluster
                    .sql(primary, &format!("SELECT MAX(id) FROM shop.{table}"))
                    .is_ok_and(|it| it == "424242")
            }
            None => false,
        };
        if !is_right || !found.as_ref().is_ok_and(|it| it == rows) {
            failures.push(format!("{}: exit {exit:?}, {found:?}", race.script));
        }
    }
    ensure!(failures.is_empty(), "{failures:#?}");
    stage.cluster.sql(primary, "DROP USER caller")?;
    drop_databases(stage)
}

fn write_script(stage: &TestStage, script: &str) -> Result<PathBuf> {
    let file = stage.artifacts_folder.join("script.sql");
    fs::write(&file, format!("USE shop; {script};\n"))?;
    Ok(file)
}

/// An application's account cannot stop its clients. Only what a lock or rollback covers runs beside them.
pub fn with_limited_account(stage: &TestStage) -> Result<()> {
    const LOGIN: [&str; 2] = [
        "--db-user=writer",
        "--password-from=secret/limited:password",
    ];
    const SHOP: &str = "CREATE DATABASE shop; CREATE TABLE shop.t (id INT PRIMARY KEY); \
        INSERT shop.t VALUES (1); GRANT ALL ON shop.* TO writer";

    let cluster = &stage.cluster;
    let primary = writable_ordinal(stage)?;
    drop_databases(stage)?;
    cluster.sql(primary, SHOP)?;
    let password = format!("--from-literal=password={}", cluster.secrets.writer);
    cluster.kubectl(&["create", "secret", "generic", "limited", &password])?;
    let load = |script, exit, rows| {
        restore(stage, &write_script(stage, script)?, &LOGIN, exit)?;
        ensure!(
            cluster.sql(primary, "SELECT id FROM shop.t")? == rows,
            "{script}"
        );
        Ok(())
    };

    let client = cluster.connect_writer(&cluster.pod(primary)?)?;
    load(
        "TRUNCATE t; INSERT t VALUES (2); UPDATE t SET id = 3",
        0,
        "3",
    )?;
    load("DELETE FROM t; EXECUTE IMMEDIATE 'DO 1'", 5, "3")?;
    drop(client);
    load("DELETE FROM t; EXECUTE IMMEDIATE 'DO 1'", 0, "")?;

    cluster.kubectl(&["delete", "secret", "limited"])?;
    cluster.sql(primary, "REVOKE ALL ON shop.* FROM writer")?;
    drop_databases(stage)
}

/// A revert drops the database that the load has created, unless a client uses it.
pub fn new_database_is_reverted(stage: &TestStage) -> Result<()> {
    let primary = writable_ordinal(stage)?;
    let is_galera = stage.cluster.shape.kind == ClusterKind::Galera;
    let member = if is_galera { 1 } else { primary };
    // A half-loaded MERGE table must not keep the revert from saving the database.
    write_script(
        stage,
        "CREATE TABLE t (id INT) ENGINE = MERGE UNION = (later); DO SLEEP(4); CALL missing()",
    )?;
    for (has_client, left) in [(false, ""), (true, "shop")] {
        drop_databases(stage)?;
        let args = [
            "restore",
            "db",
            "--from=script.sql",
            "--yes",
            LONG_POD_TIMEOUT_FLAG,
        ];
        let mut plugin = spawn_plugin(stage, &args)?;
        let mut client = None;
        while plugin.try_wait()?.is_none() {
            if has_client && client.is_none() {
                client = connect(stage, member).ok();
                client.take_if(|it| it.query_drop("USE shop").is_err());
            }
            thread::sleep(Duration::from_millis(100));
        }
        ensure!(plugin.wait()?.code() == Some(1));
        ensure!(stage.cluster.sql(primary, "SHOW DATABASES LIKE 'shop'")? == left);
    }
    ensure!(
        stage
            .cluster
            .sql(primary, "SHOW TABLES IN shop")?
            .is_empty()
    );
    drop_databases(stage)
}

/// Rows that only another Galera member has are saved before they are replaced.
pub fn rows_of_another_member(stage: &TestStage) -> Result<()> {
    const TABLE: &str = "CREATE TABLE shop.t (id INT PRIMARY KEY)";

    for (shared, own, last_statement) in [
        ("DO 1", TABLE, "SELECT 1"),
        (TABLE, "DO 1", "SELECT 1"),
        (&format!("{TABLE} ENGINE = MyISAM"), "DO 1", "SELECT 1"),
        (&format!("{TABLE} ENGINE = Aria"), "DO 1", "DO 1"),
    ] {
        drop_databases(stage)?;
        stage
            .cluster
            .sql(1, &format!("CREATE DATABASE shop; {shared}"))?;
        stage
            .cluster
            .sql(1, &format!("SET wsrep_on = OFF; {own}; {INSERT}"))?;
        let script = format!("DROP TABLE IF EXISTS t; {TABLE}; {last_statement}");
        let ended = restore(stage, &write_script(stage, &script)?, &[], 0)?;
        ensure!(
            ended.stdout.contains("saved.db-1"),
            "{shared}: {}",
            ended.stdout
        );
        ensure!(stage.cluster.sql(1, "SELECT id FROM shop.t")?.is_empty());

        let saved = stage.artifacts_folder.join("saved.db-1");
        restore(stage, &saved, &[], 0)?;
        ensure!(stage.cluster.sql(0, "SELECT id FROM shop.t")? == "424242");
        fs::remove_file(saved)?;
    }
    drop_databases(stage)
}

/// The repaired server accepts writes before the restore is resumed. Those to other tables stay.
pub fn repair_after_kill(stage: &TestStage) -> Result<()> {
    let script = r#"set -e
        sql() { kubectl mariadb sql db --write -e "$1"; }
        sql 'CREATE DATABASE a; CREATE SEQUENCE a.s; CREATE DATABASE b; USE b; CREATE TABLE t SELECT 1 i; CREATE TABLE w SELECT 20 i;
            CREATE VIEW v AS SELECT * FROM w; CREATE TRIGGER twice BEFORE INSERT ON w FOR EACH ROW SET NEW.i = 2 * NEW.i'
        echo 'CREATE TABLE a.n (i INT); USE b; UPDATE t SET i = i + 1; COMMIT; DO SLEEP(10);' >slow.sql
        "$PLUGIN" restore db --from slow.sql -y -n "$NAMESPACE" --pod-timeout=15s &
        until kubectl mariadb sql db -e 'SHOW PROCESSLIST' | grep 'DO SLEEP'; do kill -0 $!; done; kill -9 $!
        kubectl patch deployment db -p '{"spec":{"strategy":{"type":"Recreate","rollingUpdate":null},
            "template":{"spec":{"containers":[{"name":"mariadb","command":null,"args":["--max-conections=50"]}]}}}}'
        until kubectl mariadb status db | grep '→ kubectl mariadb repair'; do [ $SECONDS -lt 300 ]; sleep 3; done
        kubectl mariadb repair db
        sql 'INSERT INTO b.w VALUES (100); CREATE TABLE b.late SELECT 2000 i'
        kubectl mariadb operation resume db
        sql 'USE b; INSERT INTO w VALUES (10000); SELECT SUM(v.i) + MAX(t.i + late.i) FROM v, t, late' | grep 22222"#;
    crate::documents::page::run_in_shell(stage, script, &[0]).map(drop)
}

/// Between a killed restore and its abort, the database is dropped. The second time, a client changes
/// only what the file does not name.
pub fn abort_after_drops(stage: &TestStage) -> Result<()> {
    let script = r#"set -e
        sql() { kubectl mariadb sql db --write -e "$1"; }
        interrupt_restore() {
            "$PLUGIN" restore db --from slow.sql -y -n "$NAMESPACE" --pod-timeout=15s &
            until kubectl mariadb sql db -e 'SHOW PROCESSLIST' | grep 'DO SLEEP'; do kill -0 $!; done; kill -9 $!
            kubectl scale deployment db --replicas 0; kubectl delete $(kubectl get pods -o name | grep /db-) --ignore-not-found
            kubectl scale deployment db --replicas 1; kubectl rollout status deployment/db
        }
        sql 'CREATE DATABASE b; USE b; CREATE TABLE t (p FLOAT DEFAULT 4.99) SELECT 1 i; CREATE TABLE w SELECT 20 i; CREATE TABLE x SELECT 300 i'
        sql 'CREATE DATABASE c; CREATE TABLE c.t SELECT 1 i; CREATE TABLE c.w SELECT 1 i'
        echo 'USE c; UPDATE t SET i = 2; USE b; SET @p = "hush"; UPDATE t SET i = i + 1; COMMIT; DO SLEEP(10);' >slow.sql
        interrupt_restore; sql 'DROP DATABASE b; UPDATE c.w SET i = 7000'
        kubectl mariadb operation abort db
        sql 'USE b; SELECT t.i + w.i + x.i + o.i FROM t, w, x, c.w o' | grep 7321
        sql 'USE b; CREATE TABLE gone (i INT); CREATE VIEW broken AS SELECT i FROM gone; DROP TABLE gone; CREATE VIEW on_x AS SELECT i FROM x'
        interrupt_restore; sql 'DROP TABLE b.x; UPDATE b.w SET i = 50'
        sql 'USE b; CREATE FUNCTION f() RETURNS INT DETERMINISTIC RETURN 4000; CREATE VIEW late AS SELECT f() i'
        [ "$(kubectl get configmaps -o yaml | grep -c hush)" = 0 ]
        kubectl mariadb operation abort db >result
        eval "kubectl mariadb $(tr '\n' ' ' <result | grep -o 'restore db [^`]*' | sed -n "s/-n $NAMESPACE//p")"
        sql 'USE b; SELECT t.i + w.i + on_x.i + late.i FROM t, w, on_x, late' | grep 4351"#;
    crate::documents::page::run_in_shell(stage, script, &[0]).map(drop)
}
