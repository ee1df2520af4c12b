//! `switchover` while writers write: repeated, on clusters of mariadb-operator, and killed before
//! it ends.

use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, ensure};
use bed::testing::cluster::IS_READ_ONLY_SQL;
use bed::testing::oracle;
use bed::testing::reliability::TrialRecord;
use bed::testing::run::wait_until;
use bed::testing::shape::{CLIENT_SERVICE, ManifestSource, WRITER_DATABASE};
use bed::testing::writers::{WriteTarget, Writers};
use mysql::prelude::Queryable as _;
use serde_json::{Value, json};

use crate::operations::{
    describe_output, run_and_kill_on_cluster_state, run_expecting_exit, spawn_plugin,
    stdout_contains,
};
use crate::permissions::run_with_documented_roles;
use crate::stage::{DEFAULT_WAIT_TIMEOUT, ExpectedStatus, TestStage};
use crate::upgrade::{LONG_POD_TIMEOUT_FLAG, ensure_primary_is, run_under_load};

/// Of each writer after a row: short enough for writes to be in flight when the primary is closed.
const REST: Duration = Duration::from_millis(20);

/// Each server in turn becomes the primary.
pub fn in_turn(stage: &TestStage) -> Result<()> {
    switched(stage, 3)
}

/// The primary moves three times while no client writes, twice to a server that has just restarted.
pub fn idle(stage: &TestStage) -> Result<()> {
    for command in ["switchover", "restart", "restart"] {
        run_expecting_exit(stage, &[command, "db", "--yes", LONG_POD_TIMEOUT_FLAG], 0)?;
        stage.expect_status(&ExpectedStatus::default())?;
    }
    let written = run_under_load(stage, || {
        thread::sleep(Duration::from_secs(2));
        Ok(())
    })?;
    oracle::check_final_state(&stage.cluster, &written.acknowledged)?;
    stage.record_message(
        "none: a switchover and two restarts, while no client writes",
        "moved the primary each time; later rows reached every replica",
    )
}

/// Fifty switchovers.
pub fn fifty_times(stage: &TestStage) -> Result<()> {
    switched(stage, 50)
}

/// Writers of root and of an application's account, through the Service of the primary.
fn root_pool(stage: &TestStage) -> WriteTarget {
    let service = match stage.cluster.shape.source {
        ManifestSource::Operator | ManifestSource::TwoSets => "db-primary",
        _ => CLIENT_SERVICE,
    };
    WriteTarget::ServiceWithRoot(service.to_owned())
}

fn switched(stage: &TestStage, times: u32) -> Result<()> {
    let shape = &stage.cluster.shape;
    let target = shape.target();
    let writers = Writers::start_steady(
        &stage.cluster,
        &root_pool(stage),
        3,
        REST,
        &stage.artifacts_folder.join("acknowledged"),
    )?;
    let mut gaps = Vec::new();
    let began = Instant::now();
    for number in 1..=times {
        let to = shape.pod_name(number % 3);
        std::thread::sleep(Duration::from_secs(1));
        let _ = writers.longest_gap();
        let args = [
            "switchover",
            &target,
            "--to",
            &to,
            "--yes",
            LONG_POD_TIMEOUT_FLAG,
        ];
        let ended = if number == 1 {
            run_with_documented_roles(stage, &args)?
        } else {
            run_expecting_exit(stage, &args, 0)?
        };
        ensure!(
            stdout_contains(&ended, &format!("{to} is the primary of db")),
            "{}",
            describe_output(&ended)
        );
        std::thread::sleep(Duration::from_millis(300));
        gaps.push(writers.longest_gap());
    }
    let took = began.elapsed() / times;
    let written = writers.stop()?;
    stage.cluster.wait_healthy(DEFAULT_WAIT_TIMEOUT)?;
    oracle::check_final_state(&stage.cluster, &written.acknowledged)?;
    stage.expect_status(&ExpectedStatus::default())?;
    gaps.sort_unstable();
    let median = gaps[gaps.len() / 2];
    let longest = *gaps.last().context("a gap")?;
    let figures = format!(
        "writers waited {:.2} s (median), {:.2} s at most",
        median.as_secs_f32(),
        longest.as_secs_f32()
    );
    eprintln!(
        "         {times} switchovers, {:.1} s each; {figures}",
        took.as_secs_f32()
    );
    if ![ManifestSource::Operator, ManifestSource::TwoSets].contains(&shape.source) {
        ensure_primary_is(stage, times % 3)?;
    }
    stage.record_result(TrialRecord {
        fault: format!("none: {times} switchovers, while root and an application write"),
        plugin_actions: format!("moved the primary each time; {figures}"),
        duration: Some(took),
        acknowledged_rows: Some(written.acknowledged.row_count()),
    })
}

/// What clients of the Service see, with the plugin and without it, in turns.
pub fn compared(stage: &TestStage) -> Result<()> {
    const ROUNDS: usize = 3;
    let is_operated = stage.cluster.shape.source == ManifestSource::Operator;
    let target = WriteTarget::Service(
        if is_operated {
            "db-primary"
        } else {
            CLIENT_SERVICE
        }
        .to_owned(),
    );
    if is_operated {
        // The default of the operator; the other trials use a shorter one.
        (0..3).try_for_each(|ordinal| {
            stage
                .cluster
                .sql(ordinal, "SET GLOBAL rpl_semi_sync_master_timeout = 10000")
                .map(drop)
        })?;
    }
    let mut figures = Vec::new();
    let mut rows = 0;
    for with_plugin in [true, false].repeat(ROUNDS) {
        let writers = Writers::start_steady(
            &stage.cluster,
            &target,
            3,
            REST,
            &stage.artifacts_folder.join("compared"),
        )?;
        let old = primary_ordinal(stage)?;
        let new = (old + 1) % 3;
        match (with_plugin, is_operated) {
            (true, _) => drop(run_expecting_exit(
                stage,
                &[
                    "switchover",
                    "db",
                    "--to",
                    &format!("db-{new}"),
                    "--yes",
                    LONG_POD_TIMEOUT_FLAG,
                ],
                0,
            )?),
            (false, true) => by_the_operator(stage, new)?,
            (false, false) => by_hand(stage, old, new)?,
        }
        thread::sleep(Duration::from_secs(3));
        let written = writers.stop()?;
        stage.cluster.wait_healthy(DEFAULT_WAIT_TIMEOUT)?;
        oracle::check_final_state(&stage.cluster, &written.acknowledged)?;
        rows += written.acknowledged.row_count();
        let way = if with_plugin { "with" } else { "without" };
        let figure = format!(
            "{way} the plugin {:.2} s",
            written.longest_gap.as_secs_f32()
        );
        eprintln!("         {figure}, errors {:?}", written.error_codes);
        figures.push(figure);
    }
    let fault =
        "none: switchovers with and without the plugin, while writers use the Service".to_owned();
    stage.record_result(TrialRecord {
        fault,
        plugin_actions: figures.join(", "),
        duration: None,
        acknowledged_rows: Some(rows),
    })
}

/// The same order as a script of `kubectl` commands.
fn by_hand(stage: &TestStage, old: u32, new: u32) -> Result<()> {
    let cluster = &stage.cluster;
    let password = cluster
        .exec(old, "printf %s \"$REPLICATION_PASSWORD\"", "")?
        .stdout;
    let position = cluster.sql(old, "SET GLOBAL read_only = ON; SELECT @@gtid_binlog_pos")?;
    ensure!(
        cluster.sql(new, &format!("SELECT MASTER_GTID_WAIT('{position}', 10)"))? == "0",
        "db-{new} did not catch up"
    );
    cluster.sql(
        new,
        "STOP SLAVE; RESET SLAVE ALL; SET GLOBAL read_only = OFF",
    )?;
    let selector =
        json!({"spec": {"selector": {"statefulset.kubernetes.io/pod-name": format!("db-{new}")}}});
    cluster.kubectl(&[
        "patch",
        "service",
        CLIENT_SERVICE,
        "-p",
        &selector.to_string(),
    ])?;
    let follow = format!(
        "CHANGE MASTER TO MASTER_HOST='db-{new}.db', MASTER_USER='replication', MASTER_PASSWORD='{password}', MASTER_USE_GTID=slave_pos, \
         MASTER_CONNECT_RETRY=2, MASTER_SSL_VERIFY_SERVER_CERT=0; START SLAVE"
    );
    cluster.sql(
        old,
        &format!("SET GLOBAL gtid_slave_pos = @@gtid_current_pos; {follow}"),
    )?;
    cluster
        .sql(3 - old - new, &format!("STOP SLAVE; {follow}"))
        .map(drop)
}

fn by_the_operator(stage: &TestStage, new: u32) -> Result<()> {
    let object = stage.cluster.shape.target();
    let change = json!({"spec": {"replication": {"primary": {"podIndex": new}}}});
    stage
        .cluster
        .kubectl(&["patch", &object, "--type=merge", "-p", &change.to_string()])?;
    let is_moved = || {
        ensure!(
            stage.cluster.get_object(&object)?["status"]["currentPrimaryPodIndex"] == new,
            "not yet"
        );
        Ok(())
    };
    wait_until(
        "the operator has moved the primary",
        DEFAULT_WAIT_TIMEOUT,
        is_moved,
    )
    .map(drop)
}

/// Two users choose different servers at the same time. Afterwards the pod of the old primary is
/// replaced, and stays a replica.
pub fn two_at_once(stage: &TestStage) -> Result<()> {
    let writers = Writers::start_steady(
        &stage.cluster,
        &WriteTarget::Writable,
        3,
        REST,
        &stage.artifacts_folder.join("two"),
    )?;
    let old = primary_ordinal(stage)?;
    let pod = format!("db-{old}");
    let choices = [(old + 1) % 3, (old + 2) % 3];
    let start = |to| {
        spawn_plugin(
            stage,
            &[
                "switchover",
                "db",
                "--to",
                &format!("db-{to}"),
                "--expected-primary",
                &pod,
                "--yes",
                LONG_POD_TIMEOUT_FLAG,
            ],
        )
    };
    let mut one = start(choices[0])?;
    let mut other = start(choices[1])?;
    let exits = [one.wait()?.code(), other.wait()?.code()];
    ensure!(
        exits.contains(&Some(0)) && exits.contains(&Some(5)),
        "{exits:?}"
    );
    stage.cluster.kubectl(&["delete", "pod", &pod])?;
    let written = writers.stop()?;
    ensure_primary_is(stage, choices[usize::from(exits[1] == Some(0))])?;
    oracle::check_final_state(&stage.cluster, &written.acknowledged)?;
    stage.record_message(
        "two users run `switchover` at once; the old primary restarts",
        "one was refused; the old primary stayed a replica",
    )
}

/// The plugin is killed as soon as the old primary is read-only: `operation resume` finishes the
/// switchover, `operation abort` reverts it.
pub fn killed(stage: &TestStage) -> Result<()> {
    let writers = Writers::start_steady(
        &stage.cluster,
        &root_pool(stage),
        3,
        REST,
        &stage.artifacts_folder.join("killed"),
    )?;
    let began = Instant::now();
    for (number, way) in ["resume", "abort", "resume", "abort"]
        .into_iter()
        .enumerate()
    {
        let primary = primary_ordinal(stage)?;
        let to = format!("db-{}", (primary + 1) % 3);
        let is_closed = |_: &Value, _: &[String]| {
            stage
                .cluster
                .sql(primary, IS_READ_ONLY_SQL)
                .is_ok_and(|value| value == "1")
        };
        run_and_kill_on_cluster_state(
            stage,
            &[
                "switchover",
                "db",
                "--to",
                &to,
                "--yes",
                LONG_POD_TIMEOUT_FLAG,
            ],
            is_closed,
        )?;
        run_expecting_exit(
            stage,
            &["operation", way, "db", "--yes", LONG_POD_TIMEOUT_FLAG],
            0,
        )?;
        let now = self::primary_ordinal(stage)?;
        ensure_primary_is(stage, now)?;
        eprintln!(
            "         {number}: killed, then {way}: the primary was db-{primary} and is db-{now}"
        );
        ensure!(
            way == "abort" || now == (primary + 1) % 3,
            "it was not finished"
        );
    }
    let written = writers.stop()?;
    oracle::check_final_state(&stage.cluster, &written.acknowledged)?;
    stage.record_result(TrialRecord {
        fault: "the plugin is killed during a switchover, while no client can write".to_owned(),
        plugin_actions: "`operation resume` finished it, `operation abort` gave the role back or left it with the promoted server"
            .to_owned(),
        duration: Some(began.elapsed()),
        acknowledged_rows: Some(written.acknowledged.row_count()),
    })
}

/// The writers of a Galera cluster use one member, and keep their connections. `--drain` closes
/// them, but waits for open transactions until its time is over.
pub fn drained(stage: &TestStage) -> Result<()> {
    const PATIENCE: Duration = Duration::from_secs(4);
    let cluster = &stage.cluster;
    let selector = json!({ "statefulset.kubernetes.io/pod-name": "db-0" });
    let port = cluster.shape.layout().port;
    let service = json!({
        "apiVersion": "v1", "kind": "Service", "metadata": { "name": "db-writer" },
        "spec": { "selector": selector, "ports": [{ "port": port }] },
    });
    cluster.apply(&[service])?;
    let target = WriteTarget::Service("db-writer".to_owned());
    let is_led = || {
        cluster
            .get_object("endpoints/db-writer")
            .map(|found| found["subsets"][0]["addresses"][0]["targetRef"]["name"].clone())
    };
    wait_until("the Service leads to db-0", DEFAULT_WAIT_TIMEOUT, || {
        is_led().and_then(|pod| {
            ensure!(pod == "db-0", "{pod}");
            Ok(())
        })
    })?;
    let writers = Writers::start_steady(
        cluster,
        &target,
        3,
        REST,
        &stage.artifacts_folder.join("drained"),
    )?;
    let old = cluster.pod(0)?;
    let mut short = cluster.connect_writer(&old)?;
    let mut long = cluster.connect_writer(&old)?;
    for (server, id) in [(&mut short, 1), (&mut long, 2)] {
        server.query_drop(format!(
            "CREATE TABLE IF NOT EXISTS {WRITER_DATABASE}.held (id INT PRIMARY KEY)"
        ))?;
        server.query_drop("START TRANSACTION")?;
        server.query_drop(format!("INSERT INTO {WRITER_DATABASE}.held VALUES ({id})"))?;
    }
    let commits = thread::spawn(move || {
        thread::sleep(PATIENCE / 2);
        short.query_drop("COMMIT")
    });
    let ended = run_expecting_exit(
        stage,
        &[
            "switchover",
            "db",
            "--to",
            "db-1",
            "--drain",
            "4s",
            "--yes",
            LONG_POD_TIMEOUT_FLAG,
        ],
        0,
    )?;
    ensure!(
        stdout_contains(&ended, "The client connections to db-0 were closed."),
        "{}",
        describe_output(&ended)
    );
    commits
        .join()
        .map_err(|_| anyhow!("the commit panicked"))?
        .context("a short transaction was not waited for")?;
    ensure!(
        long.query_drop("COMMIT").is_err(),
        "a long transaction still has its connection"
    );
    let on = |ordinal| {
        cluster.sql(
            ordinal,
            "SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE USER = 'writer'",
        )
    };
    wait_until("the writers are back", DEFAULT_WAIT_TIMEOUT, || {
        on(1).and_then(|count| {
            ensure!(count == "3", "{count} on db-1");
            Ok(())
        })
    })?;
    ensure!(on(0)? == "0", "{} are left on db-0", on(0)?);
    let written = writers.stop()?;
    oracle::check_final_state(cluster, &written.acknowledged)?;
    ensure!(
        cluster.sql(
            1,
            &format!("SELECT GROUP_CONCAT(id) FROM {WRITER_DATABASE}.held")
        )? == "1",
        "only the short one was committed"
    );
    stage.record_result(TrialRecord {
        fault: "none: the writers of a Galera cluster are moved to another member".to_owned(),
        plugin_actions: format!(
            "closed their connections; writers waited {:.2} s at most",
            written.longest_gap.as_secs_f32()
        ),
        duration: None,
        acknowledged_rows: Some(written.acknowledged.row_count()),
    })
}

/// Every pod has a Service of its own, and an administrator's event writes every second: only the
/// primary may run it.
pub fn events_and_services(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    let old = primary_ordinal(stage)?;
    let all = 0..3;
    let pod = "statefulset.kubernetes.io/pod-name";
    let service = |ordinal: u32| {
        json!({
            "apiVersion": "v1", "kind": "Service", "metadata": { "name": format!("db-{ordinal}-external") },
            "spec": { "selector": { pod: format!("db-{ordinal}") }, "ports": [{ "port": cluster.shape.layout().port }] },
        })
    };
    cluster.apply(&all.clone().map(service).collect::<Vec<_>>())?;
    for ordinal in all.clone() {
        cluster.sql(ordinal, "SET GLOBAL event_scheduler = ON")?;
    }
    cluster.sql(old, &format!("CREATE OR REPLACE TABLE {WRITER_DATABASE}.ticks (id INT AUTO_INCREMENT PRIMARY KEY, by_server INT)"))?;
    let event = format!(
        "CREATE OR REPLACE EVENT {WRITER_DATABASE}.tick ON SCHEDULE EVERY 1 SECOND DO INSERT INTO {WRITER_DATABASE}.ticks VALUES (NULL, @@server_id)"
    );
    cluster.sql(old, &event)?;
    let to = (old + 1) % 3;
    for (to, back) in [(to, old), (old, to)] {
        thread::sleep(Duration::from_secs(2));
        run_expecting_exit(
            stage,
            &[
                "switchover",
                "db",
                "--to",
                &format!("db-{to}"),
                "--yes",
                LONG_POD_TIMEOUT_FLAG,
            ],
            0,
        )?;
        thread::sleep(Duration::from_secs(3));
        let last = cluster.sql(
            to,
            &format!(
                "SELECT by_server = @@server_id FROM {WRITER_DATABASE}.ticks ORDER BY id DESC LIMIT 1"
            ),
        )?;
        ensure!(last == "1", "the event does not run on db-{to}");
        let status = cluster.sql(
            back,
            &format!(
                "SELECT STATUS FROM information_schema.EVENTS WHERE EVENT_SCHEMA = '{WRITER_DATABASE}'"
            ),
        )?;
        ensure!(
            status == "SLAVESIDE_DISABLED",
            "the event is {status} on db-{back}"
        );
        ensure_primary_is(stage, to)?;
    }
    for ordinal in all {
        let found =
            cluster.get_object(&format!("service/db-{ordinal}-external"))?["spec"]["selector"][pod]
                .clone();
        ensure!(
            found == format!("db-{ordinal}"),
            "db-{ordinal}-external leads to {found}"
        );
    }
    cluster.sql(old, &format!("DROP EVENT {WRITER_DATABASE}.tick"))?;
    stage.record_result(TrialRecord {
        fault: "none: the primary runs a scheduled event, and every pod has a Service of its own"
            .to_owned(),
        plugin_actions: "the event runs on the new primary only, and these Services stay as they are"
            .to_owned(),
        duration: None,
        acknowledged_rows: None,
    })
}

/// Returns the ordinal of the server that accepts writes. Fails unless there is exactly one.
pub fn primary_ordinal(stage: &TestStage) -> Result<u32> {
    let writable = (0..3).filter(|ordinal| {
        stage
            .cluster
            .sql(*ordinal, IS_READ_ONLY_SQL)
            .is_ok_and(|value| value == "0")
    });
    let writable: Vec<u32> = writable.collect();
    ensure!(writable.len() == 1, "writable: {writable:?}");
    Ok(writable[0])
}
