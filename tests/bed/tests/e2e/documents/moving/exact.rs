//! A move changes no value, whatever the statements that have made it.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use bed::testing::shape::{CLIENT_SERVICE, WRITER_DATABASE};
use mysql::Conn;
use mysql::prelude::Queryable;

use super::{create_plain_server, run_in_shell, run_sql};
use crate::stage::TestStage;

const SEED: u64 = 124;
const TABLES: &str = "CREATE TABLE drawn (id INT PRIMARY KEY, v VARBINARY(200)); CREATE TABLE a_small (id INT PRIMARY KEY); \
    INSERT a_small VALUES (1); CREATE FUNCTION share (n INT) RETURNS DOUBLE DETERMINISTIC RETURN @d / n";
const BALLAST: &str = "CREATE TABLE ballast (id INT PRIMARY KEY, text LONGBLOB) SELECT seq AS id, REPEAT(MD5(seq), 10) AS text \
    FROM seq_1_to_100000; INSERT ballast VALUES (0, REPEAT(RANDOM_BYTES(1000), 7000))";
const ZONE: &str = "INSERT mysql.time_zone VALUES (9001, 'N'); INSERT mysql.time_zone_name VALUES ('Test/Zone', 9001); \
    INSERT mysql.time_zone_transition_type VALUES (9001, 0, 3600, 0, 'TST')";
/// A row of 7 MB, and a transaction of 70 MB.
const LARGE_CHANGES: &str = "UPDATE ballast SET text = REVERSE(text) WHERE id = 0; UPDATE ballast SET text = UPPER(text) WHERE id > 0";
/// What a session runs first, and the expression that it then stores.
const WORKLOADS: [(&str, &str); 7] = [
    ("SET @d = EXP(1)", "share(3)"),
    ("SET @d = SQRT(2)", "@d"),
    ("SET div_precision_increment = 10", "1 / 3"),
    (
        "DO 0",
        "CONVERT_TZ('2027-01-08 12:00:00', '+00:00', 'Test/Zone')",
    ),
    (
        "CREATE TEMPORARY TABLE IF NOT EXISTS own SELECT 7 AS n",
        "(SELECT n FROM own)",
    ),
    (
        "SET group_concat_max_len = 9",
        "(SELECT LEFT(GROUP_CONCAT(id), 8) FROM a_small)",
    ),
    ("SET default_week_format = 7", "WEEK('2027-01-01')"),
];

/// Writes over lasting connections until `has_ended`. Returns the values that were acknowledged.
fn write_drawn_values(
    connect: impl Fn() -> Result<Conn>,
    has_ended: &AtomicBool,
) -> BTreeMap<u32, String> {
    let (mut random, mut acknowledged) = (fastrand::Rng::with_seed(SEED), BTreeMap::new());
    let (mut server, mut id) = (None, 0);
    while !has_ended.load(Ordering::Relaxed) {
        id += 1;
        let (setup, value) = WORKLOADS[random.usize(..WORKLOADS.len())];
        let mut write = || {
            let mut connection = server.take().map_or_else(&connect, Ok)?;
            connection.query_drop(format!("USE {WRITER_DATABASE}"))?;
            connection.query_drop(setup)?;
            let stored = connection
                .query_first(format!("INSERT drawn VALUES ({id}, {value}) RETURNING v"))?;
            server = Some(connection);
            stored.context("no row")
        };
        acknowledged.extend(write().map(|stored: String| (id, stored)));
        thread::sleep(Duration::from_millis(20));
    }
    acknowledged
}

/// Gives `db` the tables and the time zone of the workloads, and creates `new`.
pub(super) fn prepare_servers(stage: &TestStage, format: &str) -> Result<()> {
    let setup =
        format!("SET GLOBAL binlog_format = {format}; {ZONE}; USE {WRITER_DATABASE}; {TABLES}");
    stage.cluster.sql(0, &setup)?;
    create_plain_server(stage, "new")
}

/// Writes through the Service during `moving`, which has to end with the data on `db`. Each
/// acknowledged value must be there.
pub(super) fn beside_drawn_writes(
    stage: &TestStage,
    moving: impl FnOnce() -> Result<()>,
) -> Result<()> {
    let cluster = &stage.cluster;
    let service = cluster.get_object(&format!("service/{CLIENT_SERVICE}"))?;
    let address = service["spec"]["clusterIP"]
        .as_str()
        .context("no address")?;
    let has_ended = AtomicBool::new(false);
    let acknowledged = thread::scope(|threads| {
        let client = threads.spawn(|| {
            cluster.bed.enter_node_network(1)?;
            let connect = || cluster.connect_writer_at(address, 3306);
            anyhow::Ok(write_drawn_values(connect, &has_ended))
        });
        let moved = moving();
        has_ended.store(true, Ordering::Relaxed);
        let acknowledged = client
            .join()
            .map_err(|_| anyhow!("the client has panicked"))?;
        moved.and(acknowledged)
    })?;

    let mut server = cluster.connect(&cluster.pod(0)?)?;
    let stored: Vec<(u32, Option<String>)> =
        server.query(format!("SELECT id, v FROM {WRITER_DATABASE}.drawn"))?;
    let stored = BTreeMap::from_iter(stored);
    ensure!(acknowledged.len() > 100, "only {} rows", acknowledged.len());
    for (id, value) in acknowledged {
        let found = stored.get(&id).cloned().flatten();
        ensure!(
            found.as_ref() == Some(&value),
            "row {id} has {found:?}, and had {value}"
        );
    }
    Ok(())
}

pub fn values_stay(stage: &TestStage) -> Result<()> {
    there_and_back(stage, "MIXED")
}

pub fn values_stay_with_rows(stage: &TestStage) -> Result<()> {
    there_and_back(stage, "ROW")
}

/// There, to a newer series without time zones, and back. Clients write in every phase.
fn there_and_back(stage: &TestStage, format: &str) -> Result<()> {
    let cluster = &stage.cluster;
    let run = |script: &str| run_in_shell(stage, script, &[0]);
    prepare_servers(stage, format)?;
    cluster.sql(0, &format!("USE {WRITER_DATABASE}; {BALLAST}"))?;
    let log_format = || run_sql(stage, "db", "SELECT @@global.binlog_format");
    let owners_format = log_format()?;
    ensure!(owners_format.contains(format), "{owners_format}");
    run("kubectl mariadb copy db new --catch-up && kubectl mariadb operation abort new")?;
    ensure!(log_format()? == owners_format, "the abort has left ROW");

    let moving = || {
        run("kubectl mariadb copy db new --catch-up")?;
        run_sql(stage, "db", LARGE_CHANGES)?;
        // A statement of a session with its own format, after the comparison has begun.
        run(&format!(
            "kubectl mariadb copy db new --final 2>said & \
                 until grep -q '] compare' said; do kill -0 $! || break; sleep 0.05; done; \
                 kubectl mariadb sql db --write -D {WRITER_DATABASE} -e 'SET binlog_format = STATEMENT; \
                 INSERT a_small VALUES (2); ALTER TABLE a_small ADD n INT DEFAULT 5'; wait $! || {{ cat said; exit 1; }}"
        ))?;
        let back = run(
            "kubectl mariadb start db && kubectl mariadb copy new db --final --ignore-clients",
        )?;
        ensure!(
            back.stdout.contains("SHOW CREATE ROUTINE"),
            "{}",
            back.stdout
        );
        Ok(())
    };
    beside_drawn_writes(stage, moving)?;
    stage.record_message(
        "none: values from variables, settings and time zones are written during a move to a newer series, and back",
        "every acknowledged value has arrived",
    )
}
