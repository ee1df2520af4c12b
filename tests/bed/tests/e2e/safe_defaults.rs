//! With default settings, a backup comes and loads, and no row is lost.

pub mod roles;
pub mod secrets;

use std::collections::BTreeSet;
use std::fs;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use anyhow::{Result, ensure};
use bed::testing::oracle;
use bed::testing::shape::WRITER_DATABASE;
use bed::testing::writers::AcknowledgedRows;
use mysql::prelude::Queryable as _;

use crate::copies::run_command_line;
use crate::documents::page::run_in_shell;
use crate::operations::{describe_output, run_expecting_exit, stdout_contains};
use crate::stage::{ExpectedStatus, TestStage};
use crate::upgrade::{LONG_POD_TIMEOUT_FLAG, ensure_primary_is};

const PLAIN_CLIENT: &str =
    "kubectl exec -i db-0 -- sh -c 'MYSQL_PWD=$MARIADB_ROOT_PASSWORD mariadb -uroot'";

/// Runs `work` while `client` is called again and again.
pub fn beside<T>(mut client: impl FnMut() + Send, work: impl FnOnce() -> Result<T>) -> Result<T> {
    let has_ended = AtomicBool::new(false);
    thread::scope(|threads| {
        threads.spawn(|| {
            while !has_ended.load(Ordering::Relaxed) {
                client();
            }
        });
        let result = work();
        has_ended.store(true, Ordering::Relaxed);
        result
    })
}

/// Two tables are emptied all the time, and temporary ones come and go.
pub fn emptied_tables(stage: &TestStage) -> Result<()> {
    const ROUND: &str = "TRUNCATE busy.stage; INSERT INTO busy.stage VALUES (1); TRUNCATE busy.z_cache; \
        CREATE TEMPORARY TABLE busy.x SELECT SLEEP(0.1) AS a; DROP TEMPORARY TABLE busy.x";
    let cluster = &stage.cluster;
    let tables = (0..300).map(|number| format!("CREATE TABLE a{number} (id INT PRIMARY KEY);"));
    cluster.sql(
        0,
        &format!(
            "CREATE DATABASE busy; USE busy; CREATE TABLE stage (id INT PRIMARY KEY); \
             CREATE TABLE z_cache (id INT PRIMARY KEY); {}",
            String::from_iter(tables)
        ),
    )?;

    let mut server = cluster.connect(&cluster.pod(0)?)?;
    let mut errors = Vec::new();
    beside(
        || errors.extend(server.query_drop(ROUND).err()),
        || run_command_line(stage, "backup create db -D busy --to busy.sql"),
    )?;
    ensure!(errors.is_empty(), "the client has failed: {errors:?}");
    run_command_line(stage, "backup verify busy.sql")?;
    cluster.sql(0, "DROP DATABASE busy").map(drop)
}

/// A value of nearly `max_allowed_packet` loads with the server's settings, also from an extract.
pub fn large_value(stage: &TestStage) -> Result<()> {
    const CHECKSUM: &str = "CHECKSUM TABLE files.attachments";
    let cluster = &stage.cluster;
    cluster.sql(
        0,
        "CREATE DATABASE files; CREATE TABLE files.attachments (id INT PRIMARY KEY, body LONGBLOB, note TEXT); \
         INSERT INTO files.attachments VALUES (1, REPEAT(RANDOM_BYTES(1000), 9000), 'a;b'), (2, NULL, NULL); \
         CREATE DATABASE secret; CREATE TABLE secret.notes SELECT REPEAT('hidden', 400000) AS note",
    )?;
    let before = cluster.sql(0, CHECKSUM)?;
    run_command_line(stage, "backup create db -D files -D secret --to both.sql")?;
    run_command_line(stage, "backup extract both.sql -D files --to files.sql")?;
    run_in_shell(stage, "grep -q hiddenhidden files.sql", &[1])?;

    for load in [
        format!("{PLAIN_CLIENT} <both.sql"),
        format!("{PLAIN_CLIENT} <files.sql"),
        "kubectl mariadb restore db --from files.sql".to_owned(),
    ] {
        cluster.sql(0, "DELETE FROM files.attachments")?;
        run_in_shell(stage, &load, &[0])?;
        ensure!(
            cluster.sql(0, CHECKSUM)? == before,
            "`{load}` has changed a row"
        );
    }
    cluster
        .sql(0, "DROP DATABASE files; DROP DATABASE secret")
        .map(drop)
}

/// `-D` has no account of an administrator, and names the databases that its objects need.
pub fn one_database(stage: &TestStage) -> Result<()> {
    stage.cluster.sql(
        0,
        "CREATE DATABASE wiki; CREATE DATABASE people; CREATE TABLE people.staff (id INT PRIMARY KEY); \
         CREATE VIEW wiki.staff AS SELECT * FROM people.staff; CREATE USER dba IDENTIFIED BY 'Green-Field-3', editor; \
         GRANT ALL ON *.* TO dba; GRANT ALL ON wiki.* TO editor",
    )?;
    let created = run_command_line(stage, "backup create db -D wiki --to wiki.sql")?;
    let file = fs::read_to_string(stage.artifacts_folder.join("wiki.sql"))?;
    ensure!(
        file.contains("`editor`") && !file.contains("`dba`"),
        "{file}"
    );
    ensure!(
        stdout_contains(
            &created,
            "the database people, which the view wiki.staff needs"
        ),
        "{}",
        describe_output(&created)
    );
    ensure!(
        stdout_contains(&created, "dba@%, which have only global grants"),
        "{}",
        describe_output(&created)
    );
    let cleanup = "DROP DATABASE wiki; DROP DATABASE people; DROP USER dba, editor";
    stage.cluster.sql(0, cleanup).map(drop)
}

/// A closed terminal ends a backup like Ctrl-C, unless it runs under `nohup`.
pub fn closed_terminal(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    cluster.sql(
        0,
        "CREATE DATABASE slow; CREATE TABLE slow.t (id INT PRIMARY KEY)",
    )?;
    let hang_up = |wrapper: &str| {
        let command = format!(
            "{wrapper} \"$PLUGIN\" backup create db -D slow --to slow.sql -n \"$NAMESPACE\" & \
             for _ in $(seq 3000); do ls slow.sql*.part >/dev/null 2>&1 && break; sleep 0.01; done; \
             kill -HUP $!; wait $!; ls | grep ^slow"
        );
        run_in_shell(stage, &command, &[0, 1])
    };

    let ended = hang_up("env --default-signal=HUP")?;
    ensure!(
        ended.stdout.trim().is_empty(),
        "{}",
        describe_output(&ended)
    );
    let kept = hang_up("nohup")?;
    ensure!(
        kept.stdout.contains("slow.sql.json"),
        "{}",
        describe_output(&kept)
    );
    cluster.sql(0, "DROP DATABASE slow").map(drop)
}

/// A replica cannot apply anything for a while. The restore ends when it has the data.
pub fn restore_on_replicas(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    let dump = "CREATE DATABASE late;\nUSE late;\nCREATE TABLE t (id INT PRIMARY KEY);\nINSERT INTO t VALUES (1);\n";
    fs::write(stage.artifacts_folder.join("late.sql"), dump)?;
    let mut replica = cluster.connect(&cluster.pod(2)?)?;
    let mut primary = cluster.connect(&cluster.pod(0)?)?;
    let mut count_databases = move |pattern: &str| {
        let names = primary.query::<String, _>(format!("SHOW DATABASES LIKE '{pattern}'"));
        names.map_or(0, |names| names.len())
    };

    let mut is_locked = false;
    let hold_replica_back = || {
        let is_loading = count_databases("kubectl\\_mariadb%") > 0;
        if is_loading && !is_locked {
            is_locked = replica.query_drop("FLUSH TABLES WITH READ LOCK").is_ok();
        } else if !is_loading && is_locked {
            thread::sleep(Duration::from_secs(8));
            is_locked = replica.query_drop("UNLOCK TABLES").is_err();
        }
        thread::sleep(Duration::from_millis(10));
    };
    beside(hold_replica_back, || {
        let restored = run_command_line(stage, "restore db --from late.sql --yes")?;
        let rows = cluster.sql(2, "SELECT COUNT(*) FROM late.t")?;
        ensure!(rows == "1", "{}", describe_output(&restored));
        Ok(())
    })?;
    cluster.sql(0, "DROP DATABASE late").map(drop)
}

/// A client of root keeps connecting to the old primary's own address. That server acknowledges
/// none of its writes, and the switchover ends when the client is gone.
pub fn root_stays_behind(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    let table = format!("{WRITER_DATABASE}.w0");
    cluster.sql(0, &format!("CREATE OR REPLACE TABLE {table} (id BIGINT UNSIGNED PRIMARY KEY, payload VARCHAR(64) NOT NULL)"))?;
    let old_primary = cluster.pod(0)?;
    let (mut id, mut acknowledged) = (0_u64, BTreeSet::new());
    let write_directly = || {
        id += 1;
        let insert = format!("INSERT INTO {table} VALUES ({id}, 'row {id} of writer 0')");
        let written =
            (cluster.connect(&old_primary)).and_then(|mut server| Ok(server.query_drop(insert)?));
        acknowledged.extend(written.is_ok().then_some(id));
        thread::sleep(Duration::from_millis(500));
    };
    let switchover = [
        "switchover",
        "db",
        "--to=db-1",
        "--timeout=60s",
        "--yes",
        LONG_POD_TIMEOUT_FLAG,
    ];
    let waited = beside(write_directly, || run_expecting_exit(stage, &switchover, 6))?;
    ensure!(
        waited.stderr.contains("still connects to db-0"),
        "{}",
        describe_output(&waited)
    );

    run_command_line(stage, "operation resume db --yes")?;
    ensure_primary_is(stage, 1)?;
    oracle::check_final_state(cluster, &AcknowledgedRows(vec![acknowledged]))?;
    stage.expect_status(&ExpectedStatus::default())?;
    stage.record_message(
        "root keeps writing to the old primary's address during a switchover",
        "kept that server locked, and named the client; `operation resume` finished",
    )
}
