//! Staged restores of generated schemas fail at seeded points, while clients read and write.

use std::fs;
use std::process::{Child, Command};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use bed::testing::shape::ClusterKind;
use mysql::Conn;
use mysql::prelude::Queryable as _;
use serde_json::Value;

use crate::dumps::{contents, drop_databases, ensure_every_server_has, restore};
use crate::operations::{
    describe_output, run_expecting_exit, send_signal, spawn_plugin, stdout_contains,
};
use crate::restore::writable_ordinal;
use crate::stage::TestStage;
use crate::upgrade::LONG_POD_TIMEOUT_FLAG;

const TABLES: usize = 4;
/// Lock wait timeout and deadlock, after which applications retry.
const RETRIED_ERRORS: [u16; 2] = [1205, 1213];
/// On Galera, tables are hidden while their triggers and keys change.
const ER_VIEW_INVALID: u16 = 1356;
const FOREIGN_KEY_ERRORS: [u16; 2] = [1451, 1452];

struct Random(u64);

impl Random {
    fn below(&mut self, limit: usize) -> usize {
        self.0 = self
            .0
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) as usize % limit
    }
}

/// One version of `shop`. Each trigger appends a digit to `stamps`, and the default of `expected`
/// is what all triggers of that version make.
fn generate_shop(random: &mut Random, version: usize) -> String {
    let mut lines =
        vec!["DROP DATABASE IF EXISTS shop; CREATE DATABASE shop; USE shop;".to_owned()];
    // The names of keys and triggers move between tables from one version to the next.
    let shift = random.below(2);
    for table in 0..TABLES {
        let name = (table + shift) % TABLES;
        let trigger_count = random.below(3).max(usize::from(table == 0));
        let digits: Vec<usize> = (0..trigger_count).map(|_| 1 + random.below(9)).collect();
        let expected = digits.iter().fold(0, |sum, digit| sum * 10 + digit);
        let constraint =
            [String::new(), format!("CONSTRAINT `ké {name}`")][random.below(3).min(1)].clone();
        let parent = random.below(table + 1);
        let rule = ["", "ON UPDATE CASCADE", "ON DELETE NO ACTION"][random.below(3)];
        lines.push(format!(
            "CREATE TABLE t{table} (id INT PRIMARY KEY, parent INT, stamps INT DEFAULT 0, expected INT DEFAULT {expected}, \
             since_{version} INT, {constraint} FOREIGN KEY (parent) REFERENCES t{parent} (id) {rule});\n\
             INSERT INTO t{table} (id) VALUES (1), (2), (1{version});"
        ));
        lines.extend(digits.iter().enumerate().map(|(index, digit)| {
            format!("CREATE TRIGGER s{name}_{index} BEFORE INSERT ON t{table} FOR EACH ROW SET NEW.stamps = NEW.stamps * 10 + {digit};")
        }));
    }
    let kinds = [
        "VIEW either AS SELECT id FROM t0",
        "TABLE either (id INT PRIMARY KEY)",
    ];
    lines.push(format!(
        "CREATE {};\nCREATE TABLE only_{version} (id INT PRIMARY KEY);\nCREATE VIEW v AS SELECT since_{version} FROM t1;\n",
        kinds[random.below(2)]
    ));
    lines.join("\n")
}

/// Creates `shop`, and a child of two of its tables in another database. Returns the contents.
fn install(stage: &TestStage, shop: &str) -> Result<String> {
    let primary = writable_ordinal(stage)?;
    let script = format!(
        "SET NAMES utf8mb4; CREATE OR REPLACE DATABASE crm; {shop} \
         CREATE TABLE crm.child (id INT PRIMARY KEY, parent INT, other INT, FOREIGN KEY (parent) REFERENCES shop.t0 (id), \
         CONSTRAINT named FOREIGN KEY (other) REFERENCES shop.t3 (id) ON DELETE SET NULL); INSERT INTO crm.child VALUES (1, 2, 2)"
    );
    stage.cluster.sql(primary, &script)?;
    contents(stage, primary)
}

/// Fails if the server accepts a write without the triggers or keys. Leaves the rows as they were.
fn write_and_check(client: &mut Conn, table: usize) -> Result<()> {
    client.query_drop("BEGIN")?;
    let insert = format!(
        "INSERT INTO shop.t{table} (id, parent) VALUES (100, 1) RETURNING stamps, expected"
    );
    let rows: Vec<(u32, u32)> = client.query(insert)?;
    ensure!(
        rows[0].0 == rows[0].1,
        "the triggers of t{table} made {rows:?}"
    );
    client.query_drop(format!("DELETE FROM shop.t{table} WHERE id = 100"))?;
    client.query_drop("COMMIT")?;

    for forbidden in [
        &format!("INSERT INTO shop.t{table} (id, parent) VALUES (101, 999)"),
        "INSERT INTO crm.child (id, parent) VALUES (101, 999)",
        "DELETE FROM shop.t0 WHERE id = 2",
    ] {
        match client.query_drop(forbidden) {
            Err(mysql::Error::MySqlError(error)) if FOREIGN_KEY_ERRORS.contains(&error.code) => {}
            Err(error) => return Err(error.into()),
            Ok(()) => bail!("the server accepted {forbidden}"),
        }
    }
    Ok(client.query_drop("SELECT COUNT(*) FROM shop.t1 JOIN crm.child")?)
}

fn write_until(mut client: Conn, is_stopped: &AtomicBool, is_galera: bool) -> Result<()> {
    let is_retried = |code| RETRIED_ERRORS.contains(&code) || is_galera && code == ER_VIEW_INVALID;
    let mut successes = 0;
    for table in (0..TABLES)
        .cycle()
        .take_while(|_| !is_stopped.load(Ordering::SeqCst))
    {
        match write_and_check(&mut client, table) {
            Ok(()) => successes += 1,
            Err(error) => match error.downcast_ref() {
                Some(mysql::Error::MySqlError(it)) if is_retried(it.code) => {
                    // Galera may report to this statement that it has aborted the transaction.
                    client
                        .query_drop("ROLLBACK")
                        .or_else(|_| client.query_drop("ROLLBACK"))?;
                }
                _ => return Err(error),
            },
        }
        thread::sleep(Duration::from_millis(3));
    }
    ensure!(successes > 0, "no write succeeded");
    Ok(())
}

pub fn connect(stage: &TestStage, ordinal: u32) -> Result<Conn> {
    stage.cluster.connect(&stage.cluster.pod(ordinal)?)
}

#[derive(Clone, Copy, Debug)]
enum Fault {
    /// Ctrl-C while the dump is loaded.
    InterruptLoad,
    /// The plugin is killed after so many schema changes of the swap.
    Kill(usize),
    /// The session that runs the swap is killed at that point, and the plugin gets Ctrl-C.
    Cut(usize),
}

/// Waits for the point of `fault`, or for the end of the swap, and causes the fault.
fn interrupt(mut plugin: Child, server: &mut Conn, fault: Fault) -> Result<()> {
    const CONTROL: &str = "SELECT SCHEMA_NAME FROM information_schema.SCHEMATA WHERE SCHEMA_NAME LIKE 'kubectl_mariadb%' ORDER BY 1";
    const CHANGES: &str = "SELECT SUM(VARIABLE_VALUE) FROM information_schema.GLOBAL_STATUS \
        WHERE VARIABLE_NAME IN ('COM_ALTER_TABLE', 'COM_RENAME_TABLE', 'COM_CREATE_TRIGGER', 'COM_DROP_TRIGGER')";

    let is_galera = server.query_first::<u8, _>("SELECT @@wsrep_on")? == Some(1);
    let mut changes_at_start = None;
    while plugin.try_wait()?.is_none() {
        thread::sleep(Duration::from_millis(1));
        let Some(control) = server.query_first::<String, _>(CONTROL)? else {
            continue;
        };
        let (Fault::Kill(after) | Fault::Cut(after)) = fault else {
            break;
        };
        let (session, changes): (Option<u64>, usize) = server
            .query_first(format!("SELECT IS_USED_LOCK('{control}'), ({CHANGES})"))?
            .context("no row")?;
        match session {
            Some(id) if changes >= *changes_at_start.get_or_insert(changes) + after => {
                // Galera completes a killed schema change on the other members only.
                if matches!(fault, Fault::Cut(_)) && !is_galera {
                    // It may have ended meanwhile.
                    let _ = server.query_drop(format!("KILL {id}"));
                }
                break;
            }
            None if changes_at_start.is_some_and(|start| changes > start) => break,
            _ => {}
        }
    }
    // After SIGKILL, the next command waits a minute for the lock.
    send_signal(
        &plugin,
        if matches!(fault, Fault::Kill(_)) {
            "KILL"
        } else {
            "INT"
        },
    )?;
    ensure!(
        !plugin.wait()?.success(),
        "the restore ended before {fault:?}"
    );
    Ok(())
}

fn run_round(stage: &TestStage, seed: u64, fault: Fault, command: &str) -> Result<()> {
    let mut random = Random(seed);
    let (dump, migrated) = (generate_shop(&mut random, 1), generate_shop(&mut random, 2));
    let (restored, original) = (install(stage, &dump)?, install(stage, &migrated)?);
    ensure_every_server_has(stage, &original, "the migration")?;
    fs::write(
        stage.artifacts_folder.join("shop.sql"),
        format!("SET NAMES utf8mb4;\n{dump}"),
    )?;

    let primary = writable_ordinal(stage)?;
    let is_galera = stage.cluster.shape.kind == ClusterKind::Galera;
    let client = connect(stage, if is_galera { 1 } else { primary })?;
    let is_stopped = AtomicBool::new(false);
    let fail_and_finish = || {
        let save_to = format!("--save-to=saved-{seed}");
        let args = [
            "restore",
            "db",
            "--from=shop.sql",
            &save_to,
            "--yes",
            LONG_POD_TIMEOUT_FLAG,
        ];
        interrupt(
            spawn_plugin(stage, &args)?,
            &mut connect(stage, primary)?,
            fault,
        )?;
        run_expecting_exit(
            stage,
            &["operation", command, "db", "--yes", LONG_POD_TIMEOUT_FLAG],
            0,
        )
    };
    thread::scope(|scope| {
        let writer = scope.spawn(|| write_until(client, &is_stopped, is_galera));
        let finished = fail_and_finish();
        is_stopped.store(true, Ordering::SeqCst);
        writer.join().expect("it does not panic").and(finished)
    })?;

    let expected = if command == "abort" {
        original
    } else {
        restored
    };
    ensure_every_server_has(stage, &expected, command)
}

pub fn interrupted_anywhere(stage: &TestStage) -> Result<()> {
    let rounds = [
        (Fault::InterruptLoad, "resume"),
        (Fault::Cut(5), "resume"),
        (Fault::Cut(10), "abort"),
        (Fault::Kill(8), "abort"),
        (Fault::Cut(16), "resume"),
        (Fault::Cut(22), "abort"),
        (Fault::Cut(30), "resume"),
        (Fault::Cut(34), "abort"),
    ];
    drop_databases(stage)?;
    for (seed, (fault, command)) in (1..).zip(rounds) {
        run_round(stage, seed, fault, command)
            .with_context(|| format!("seed {seed}, {fault:?}, {command}"))?;
    }
    drop_databases(stage)
}

/// A key that cannot fit changes nothing, and of three idle transactions only the blocker is ended.
pub fn obstacles(stage: &TestStage) -> Result<()> {
    let primary = writable_ordinal(stage)?;
    let shop = generate_shop(&mut Random(1), 1);
    drop_databases(stage)?;
    let before = install(stage, &shop)?;
    let file = stage.artifacts_folder.join("obstacles.sql");

    fs::write(
        &file,
        "USE shop; CREATE OR REPLACE TABLE t0 (id BIGINT PRIMARY KEY);\n",
    )?;
    let ended = restore(stage, &file, &[], 1)?;
    let message = ended
        .stderr
        .split_whitespace()
        .collect::<Vec<_>>()
        .join(" ");
    ensure!(
        message.contains("--into shop_before") && message.contains("nothing was changed"),
        "{message}"
    );
    ensure_every_server_has(stage, &before, "a key that does not fit")?;

    let begin = |statement: &str| -> Result<Conn> {
        let mut client = connect(stage, primary)?;
        client.query_drop(format!("BEGIN; {statement}"))?;
        Ok(client)
    };
    let mut blocker = begin("SELECT * FROM crm.child")?;
    let bystanders = [
        begin("USE shop; INSERT INTO only_1 VALUES (1)")?,
        begin("INSERT INTO shop.only_1 VALUES (2)")?,
    ];
    fs::write(&file, format!("SET NAMES utf8mb4;\n{shop}"))?;
    let ended = restore(stage, &file, &["--table", "shop.t0"], 0)?;
    for mut bystander in bystanders {
        bystander.query_drop("COMMIT")?;
    }
    let is_named = stdout_contains(
        &ended,
        &format!("Ended session {} ", blocker.connection_id()),
    );
    ensure!(
        is_named || stage.cluster.shape.kind == ClusterKind::Galera,
        "{}",
        describe_output(&ended)
    );
    ensure!(blocker.query_drop("COMMIT").is_err(), "the blocker lives");
    ensure!(
        stage
            .cluster
            .sql(primary, "DELETE FROM shop.only_1 RETURNING id")?
            == "1\n2"
    );
    ensure_every_server_has(stage, &before, "a blocked swap")?;
    drop_databases(stage)
}

/// Repeats `statements` on another member while `work` runs. The swap makes some of them fail.
fn beside_writers(
    stage: &TestStage,
    statements: &[&'static str],
    work: impl FnOnce() -> Result<()>,
) -> Result<()> {
    let is_running = Arc::new(());
    for &statement in statements {
        let (mut client, is_running) = (connect(stage, 1)?, Arc::downgrade(&is_running));
        client.query_drop(statement)?;
        // Not joined: in a deadlocked cluster, it never ends.
        thread::spawn(move || {
            while is_running.strong_count() > 0 {
                client.query_drop(statement).ok();
                thread::sleep(Duration::from_millis(2));
            }
        });
    }
    work()
}

/// Writes to the parents and children of restored tables, which Galera applies beside schema changes.
pub fn beside_related_writes(stage: &TestStage) -> Result<()> {
    const SHOP: &str = "SET foreign_key_checks = 0; USE shop; DROP TABLE IF EXISTS orders; \
        CREATE TABLE orders (id INT PRIMARY KEY, customer INT, stamp INT DEFAULT 0, \
        FOREIGN KEY (customer) REFERENCES crm.customers (id) ON DELETE CASCADE); \
        INSERT INTO orders VALUES (1, NULL, 1); \
        CREATE TRIGGER stamp BEFORE INSERT ON orders FOR EACH ROW SET NEW.stamp = NEW.stamp + 1;\n";
    const CRM: &str = "CREATE DATABASE shop; CREATE DATABASE crm; SET foreign_key_checks = 0; \
        CREATE TABLE crm.customers (id INT PRIMARY KEY); INSERT INTO crm.customers VALUES (1); \
        CREATE TABLE crm.`nö-tes` (id INT PRIMARY KEY, about INT REFERENCES shop.orders (id));";
    let writes = [
        "REPLACE INTO crm.customers VALUES (1)",
        "INSERT IGNORE INTO crm.customers VALUES (2); DELETE FROM crm.customers WHERE id = 2",
        "REPLACE INTO shop.orders (id) VALUES (1)",
        "INSERT IGNORE INTO crm.`nö-tes` (id) VALUES (1); DELETE FROM crm.`nö-tes`",
    ];
    drop_databases(stage)?;
    stage
        .cluster
        .sql(0, &format!("SET NAMES utf8mb4; {CRM} {SHOP}"))?;
    let expected = contents(stage, 0)?;
    ensure_every_server_has(stage, &expected, "the installation")?;

    let file = stage.artifacts_folder.join("orders.sql");
    fs::write(&file, SHOP)?;
    beside_writers(stage, &writes, || {
        for _ in 0..6 {
            restore(stage, &file, &[], 0)?;
        }
        // This needs a load in place, which stops these writers although they are root.
        fs::write(
            &file,
            format!("{SHOP} CALL sys.table_exists('shop', 'orders', @kind);\n"),
        )?;
        restore(stage, &file, &[], 0).map(drop)
    })?;
    thread::sleep(Duration::from_secs(1));
    stage.cluster.sql(
        1,
        "SET NAMES utf8mb4; DELETE FROM crm.`nö-tes`; DELETE FROM crm.customers WHERE id = 2",
    )?;
    ensure_every_server_has(stage, &expected, "restores beside writers")?;

    stage.cluster.sql(
        1,
        "SET wsrep_on = 0; CREATE TRIGGER shop.stray AFTER DELETE ON shop.orders FOR EACH ROW DO 1",
    )?;
    fs::write(&file, SHOP)?;
    restore(stage, &file, &[], 0)?;
    ensure_every_server_has(stage, &expected, "a restore over diverged triggers")?;
    drop_databases(stage)
}

const LONG_SWAP_TRIGGERS: usize = 100;
const HIDDEN_TABLES_QUERY: &str = "SELECT TABLE_NAME FROM information_schema.TABLES \
    WHERE TABLE_SCHEMA = 'shop' AND TABLE_NAME LIKE '%hidden%' AND TABLE_NAME NOT LIKE '%view'";

/// Starts a restore whose swap is larger than all buffers on its way, and waits for hidden tables.
fn begin_long_swap(stage: &TestStage) -> Result<Child> {
    let padding = "x".repeat(250_000);
    let tables = (0..LONG_SWAP_TRIGGERS).map(|it| {
        format!(
            "CREATE TABLE t{it} (id INT PRIMARY KEY); \
             CREATE TRIGGER t{it} AFTER INSERT ON t{it} FOR EACH ROW DO '{padding}';\n"
        )
    });
    let dump = format!("USE shop; {}", String::from_iter(tables));
    fs::write(stage.artifacts_folder.join("large.sql"), dump)?;
    drop_databases(stage)?;
    let mut server = connect(stage, 0)?;
    server.query_drop("CREATE DATABASE shop")?;

    let args = [
        "restore",
        "db",
        "--from=large.sql",
        "--yes",
        LONG_POD_TIMEOUT_FLAG,
    ];
    let mut plugin = spawn_plugin(stage, &args)?;
    while server
        .query_first::<String, _>(HIDDEN_TABLES_QUERY)?
        .is_none()
    {
        ensure!(plugin.try_wait()?.is_none(), "no table was hidden");
        thread::sleep(Duration::from_millis(5));
    }
    Ok(plugin)
}

fn ensure_long_swap_is_complete(stage: &TestStage) -> Result<()> {
    stage.cluster.wait_healthy(Duration::from_mins(5))?;
    for member in 0..stage.cluster.shape.members {
        let mut server = connect(stage, member)?;
        server.query_drop("SET wsrep_sync_wait = 15")?;
        for list in ["TABLES", "TRIGGERS"] {
            let count = server.query_iter(format!("SHOW {list} FROM shop"))?.count();
            ensure!(
                count == LONG_SWAP_TRIGGERS,
                "db-{member} has {count} {list}"
            );
        }
    }
    drop_databases(stage)
}

fn resume(stage: &TestStage) -> Result<()> {
    let args = ["operation", "resume", "db", "--yes", LONG_POD_TIMEOUT_FLAG];
    run_expecting_exit(stage, &args, 0).map(drop)
}

/// The tables return without the plugin, and a client cannot take their names meanwhile.
pub fn outlives_the_plugin(stage: &TestStage) -> Result<()> {
    let mut server = connect(stage, 0)?;
    let mut plugin = begin_long_swap(stage)?;
    server.query_drop("CREATE TABLE IF NOT EXISTS shop.t0 (id INT PRIMARY KEY)")?;
    plugin.kill()?;
    plugin.wait()?;

    let deadline = Instant::now() + Duration::from_mins(1);
    while let Some(table) = server.query_first::<String, _>(HIDDEN_TABLES_QUERY)? {
        ensure!(Instant::now() < deadline, "{table} stays");
        thread::sleep(Duration::from_millis(200));
    }
    ensure!(server.query_iter("SHOW TRIGGERS FROM shop")?.count() == LONG_SWAP_TRIGGERS);
    resume(stage)?;
    ensure_long_swap_is_complete(stage)
}

/// Another member completes the swap of one that crashes or shuts down.
pub fn outlives_its_member(stage: &TestStage) -> Result<()> {
    for is_crash in [true, false] {
        let (pod, mut server) = (stage.cluster.pod(0)?, connect(stage, 0)?);
        let plugin = begin_long_swap(stage)?;
        if is_crash {
            stage.faults.kill_server(&pod)?;
        } else {
            server.query_drop("SHUTDOWN")?;
        }
        let ended = plugin.wait_with_output()?;
        ensure!(ended.status.success(), "{ended:?}");
        ensure_long_swap_is_complete(stage)?;
    }
    Ok(())
}

fn crash_cluster_in_swap(stage: &TestStage) -> Result<()> {
    let pods = stage.cluster.pods()?;
    let mut plugin = begin_long_swap(stage)?;
    // A crash during the RENAME would undo it.
    let mut server = connect(stage, 0)?;
    while server.query_iter("SHOW TRIGGERS FROM shop")?.count() < 2 {
        ensure!(plugin.try_wait()?.is_none(), "no trigger was created");
    }
    stage.faults.kill_servers(&pods)?;
    plugin.kill()?;
    plugin.wait()?;
    Ok(())
}

/// After a crash of all members, the recovery keeps the journal that completes the swap.
pub fn outlives_the_cluster(stage: &TestStage) -> Result<()> {
    crash_cluster_in_swap(stage)?;

    let namespace = &stage.cluster.namespace;
    let result = follow(
        stage,
        &format!("kubectl mariadb galera recover db {LONG_POD_TIMEOUT_FLAG} -n {namespace}"),
    )?;
    ensure!(result.contains("A restore is unfinished"), "{result}");
    run_expecting_exit(
        stage,
        &["operation", "abort", "db", "--give-up", "--yes"],
        5,
    )?;
    resume(stage)?;
    ensure_long_swap_is_complete(stage)
}

/// Another member completes the swap of one whose node loses its power.
pub fn outlives_its_node(stage: &TestStage) -> Result<()> {
    let pod = stage.cluster.pod(0)?;
    let plugin = begin_long_swap(stage)?;
    let off = stage.faults.power_off(pod.node()?)?;
    let ended = plugin.wait_with_output()?;
    let triggers = connect(stage, 1)?
        .query_iter("SHOW TRIGGERS FROM shop")?
        .count();
    drop(off);
    ensure!(
        ended.status.success() && triggers == LONG_SWAP_TRIGGERS,
        "{triggers}: {ended:?}"
    );
    ensure_long_swap_is_complete(stage)
}

fn next_commands(result: &str) -> Result<Vec<String>> {
    Ok(serde_json::from_value(
        serde_json::from_str::<Value>(result)?["next"].take(),
    )?)
}

/// Runs a printed command, and returns its result. Members that crash in a schema change may restart
/// with a zero UUID: then it chooses the first one, as the refusal offers.
fn follow(stage: &TestStage, command: &str) -> Result<String> {
    let printing = format!("printf '%s\\n' {command}");
    let words = String::from_utf8(Command::new("sh").args(["-c", &printing]).output()?.stdout)?;
    let mut args = Vec::from_iter(words.lines().skip(2).chain(["-ojson"]));
    args.extend((args[0] != "sql").then_some("--yes"));
    let ended = stage.plugin.run_within(&args, Duration::from_mins(10))?;
    if ended.code == Some(0) {
        return Ok(ended.stdout);
    }
    let mut offered = next_commands(&ended.stdout).unwrap_or_default().into_iter();
    let choice = offered.find(|it| it.contains("all-but-db-0:zero-uuid") && it != command);
    follow(stage, &choice.with_context(|| describe_output(&ended))?)
}

/// Half a swap is given up while no member runs. The printed commands bring its tables back.
pub fn given_up(stage: &TestStage) -> Result<()> {
    crash_cluster_in_swap(stage)?;

    stage
        .cluster
        .kubectl(&["scale", "sts/db", "--replicas=0"])?;
    stage
        .cluster
        .kubectl(&["delete", "pod", "--all", "--grace-period=1"])?;
    let args = ["operation", "abort", "db", "--give-up", "--yes", "-ojson"];
    let commands = next_commands(&run_expecting_exit(stage, &args, 0)?.stdout)?;
    for command in commands.iter().filter(|it| !it.contains(" status ")) {
        if command.contains("RENAME") {
            ensure!(
                !stage.cluster.sql(0, HIDDEN_TABLES_QUERY)?.is_empty(),
                "no table is hidden"
            );
        }
        follow(stage, command)?;
    }
    stage.cluster.sql(
        0,
        "SET wsrep_sync_wait = 15; INSERT INTO shop.t99 VALUES (1)",
    )?;
    restore(stage, &stage.artifacts_folder.join("large.sql"), &[], 0)?;
    for name in stage
        .cluster
        .sql(0, "SHOW DATABASES LIKE 'kubectl%'")?
        .lines()
    {
        stage.cluster.sql(0, &format!("DROP DATABASE {name}"))?;
    }
    ensure_long_swap_is_complete(stage)
}
