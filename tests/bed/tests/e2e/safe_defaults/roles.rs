//! With default settings, no restart brings a second writable server, and no member goes unnoticed.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::thread;
use std::time::Duration;

use anyhow::{Result, ensure};
use bed::testing::cluster::IS_READ_ONLY_SQL;
use bed::testing::oracle;
use bed::testing::run::wait_until;
use bed::testing::shape::{PRIMARY_SET, WRITER_DATABASE};
use bed::testing::writers::{WriteTarget, Writers};
use mysql::prelude::Queryable as _;
use serde_json::json;

use super::beside;
use crate::copies::run_command_line;
use crate::operations::{describe_output, run_expecting_exit};
use crate::stage::{DEFAULT_WAIT_TIMEOUT, ExpectedStatus, TestStage};
use crate::upgrade::ensure_primary_is;

/// The primary of Bitnami's chart restarts in the role that it has at that time.
pub fn restart_of_former_primary(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    let options = || Ok::<_, anyhow::Error>(cluster.get_object("configmap/db")?["data"].take());
    let is_read_only_after_restart = |keeps_pod: bool| {
        if keeps_pod {
            cluster.sql(0, "SHUTDOWN")?;
        } else {
            cluster.kubectl(&["delete", "pod", "db-primary-0"])?;
        }
        let mut answer = String::new();
        wait_until("db-primary-0 is back", 3 * DEFAULT_WAIT_TIMEOUT, || {
            answer = cluster.sql(0, IS_READ_ONLY_SQL)?;
            Ok(())
        })?;
        cluster.wait_healthy(3 * DEFAULT_WAIT_TIMEOUT)?;
        Ok::<_, anyhow::Error>(answer == "1")
    };

    let owners_options = options()?;
    let service = WriteTarget::ServiceWithRoot(PRIMARY_SET.to_owned());
    let log = stage.artifacts_folder.join("acknowledged");
    let writers = Writers::start_steady(cluster, &service, 2, Duration::from_millis(50), &log)?;
    let mut replicas_options = json!(null);
    for keeps_pod in [false, true] {
        run_command_line(stage, "switchover db-primary --to db-secondary-0 --yes")?;
        replicas_options = options()?;
        ensure!(
            is_read_only_after_restart(keeps_pod)?,
            "two servers are writable"
        );
        let status = describe_output(&run_command_line(stage, "status")?);
        ensure!(!status.contains("MDB343"), "{status}");
        run_command_line(stage, "switchover db-primary --to db-primary-0 --yes")?;
        ensure!(options()? == owners_options, "{}", options()?);
    }

    // As after a promotion by hand.
    let patch = json!({"data": replicas_options}).to_string();
    cluster.kubectl(&["patch", "configmap/db", "-p", &patch])?;
    stage.expect_status(&ExpectedStatus {
        required_codes: &["MDB359"],
        ..ExpectedStatus::default()
    })?;
    run_command_line(stage, "switchover db-primary --to db-primary-0 --yes")?;
    ensure!(options()? == owners_options, "{}", options()?);
    ensure!(!is_read_only_after_restart(true)?, "no server is writable");

    oracle::check_final_state(cluster, &writers.stop()?.acknowledged)?;
    stage.record_message(
        "the first primary of Bitnami's chart restarts after a switchover, and after the way back",
        "had made it restart read-only, and then writable again",
    )
}

/// The user moves the clients, and root's is silent while another one writes on the new primary.
pub fn silent_root(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    let table = format!("{WRITER_DATABASE}.moved");
    cluster.sql(0, &format!("CREATE TABLE {table} (id INT PRIMARY KEY)"))?;
    let insert_on = |ordinal: u32| {
        let mut server = cluster.connect(&cluster.pod(ordinal)?)?;
        Ok(server.query_drop(format!("INSERT INTO {table} VALUES ({ordinal})"))?)
    };

    run_command_line(stage, "switchover db --to db-1 --routing external --yes")?;
    insert_on(1)?;
    stage.expect_status(&ExpectedStatus {
        exit_code: 3,
        required_codes: &["MDB350"],
        ..ExpectedStatus::default()
    })?;
    thread::sleep(Duration::from_secs(15));
    let late_write: Result<()> = insert_on(0);
    ensure!(late_write.is_err(), "db-0 has acknowledged a row");

    run_command_line(stage, "switchover db --to db-1 --yes")?;
    wait_until("db-0 applies again", DEFAULT_WAIT_TIMEOUT, || {
        let ids = cluster.sql(0, &format!("SELECT id FROM {table}"))?;
        ensure!(ids == "1", "it has the rows {ids:?}");
        Ok(())
    })?;

    // The user moves no client, and takes the switchover back.
    for pod in ["db-2", "db-1"] {
        run_command_line(
            stage,
            &format!("switchover db --to {pod} --routing external --yes"),
        )?;
    }
    run_command_line(stage, "switchover db --to db-1 --yes")?;
    cluster.wait_healthy(DEFAULT_WAIT_TIMEOUT)?;
    ensure_primary_is(stage, 1)?;
    stage.record_message(
        "with `--routing external`, root writes to the old primary's address after the switchover",
        "had left that server locked until the user ended the lock",
    )
}

/// The user moves the clients, and the old primary could start again before that.
pub fn failed_primary_stays_stopped(stage: &TestStage) -> Result<()> {
    stays_stopped(stage, "external")
}

/// The Service has moved, and the old primary would return writable after the command.
pub fn late_primary_stays_stopped(stage: &TestStage) -> Result<()> {
    stays_stopped(stage, "services")
}

/// Lets db-0 crash-loop. Returns the file that it cannot open.
fn crash_primary(stage: &TestStage) -> Result<PathBuf> {
    let cluster = &stage.cluster;
    let volume = (stage.faults).host_path(cluster.pod(0)?.node()?, &cluster.volume_path(0)?)?;
    let data_file = volume.join("ibdata1");
    fs::set_permissions(&data_file, Permissions::from_mode(0o000))?;
    cluster.sql(0, "SHUTDOWN WAIT FOR ALL SLAVES")?;
    wait_until("db-0 is crash-looping", 2 * DEFAULT_WAIT_TIMEOUT, || {
        let pod = cluster.get_object("pod/db-0")?.to_string();
        ensure!(pod.contains("CrashLoopBackOff"), "it still starts");
        Ok(())
    })?;
    Ok(data_file)
}

fn stays_stopped(stage: &TestStage, routing: &str) -> Result<()> {
    let cluster = &stage.cluster;
    let data_file = crash_primary(stage)?;
    run_command_line(
        stage,
        &format!("failover db --to db-1 --routing {routing} --yes"),
    )?;
    fs::set_permissions(data_file, Permissions::from_mode(0o660))?;
    cluster.kubectl(&["delete", "pod", "db-0", "--wait=false"])?;
    thread::sleep(Duration::from_secs(30));
    ensure!(cluster.sql(0, "DO 0").is_err(), "db-0 runs again");
    let ensure_advice = || {
        let screen = describe_output(&run_expecting_exit(stage, &["status", "db"], 3)?);
        ensure!(
            screen.contains("MDB358") && screen.contains("switchover db --to db-1"),
            "{screen}"
        );
        Ok(())
    };
    ensure_advice()?;

    let repair = describe_output(&run_expecting_exit(stage, &["repair", "db", "--yes"], 5)?);
    ensure!(repair.contains("MDB358"), "{repair}");

    // With OrderedReady, Kubernetes does not replace this pod.
    cluster.kubectl(&["delete", "pod", "db-1"])?;
    ensure_advice()?;

    run_command_line(stage, "switchover db --to db-1 --yes")?;
    cluster.wait_healthy(DEFAULT_WAIT_TIMEOUT)?;
    ensure_primary_is(stage, 1)?;
    stage.record_message(
        &format!("with `--routing {routing}`, the old primary could start again after a failover, and the pod of the new one is deleted"),
        "kept it stopped until `switchover --to` had started both",
    )
}

fn remove_read_only_option(stage: &TestStage) -> Result<()> {
    let data = stage.cluster.get_object("configmap/db")?["data"].to_string();
    let patch = format!(r#"{{"data": {}}}"#, data.replace("read_only=ON", ""));
    stage
        .cluster
        .kubectl(&["patch", "configmap/db", "-p", &patch])?;
    // From now on, its pod shows that configuration.
    run_command_line(stage, "restart db --pod db-2 --yes").map(drop)
}

/// Asks a server by its address, and pauses.
fn is_writable(stage: &TestStage, ordinal: u32) -> bool {
    let server = (stage.cluster.pod(ordinal)).and_then(|pod| stage.cluster.connect(&pod));
    let answer = server.and_then(|mut it| Ok(it.query_first::<u8, _>(IS_READ_ONLY_SQL)?));
    thread::sleep(Duration::from_millis(20));
    answer.is_ok_and(|it| it == Some(0))
}

/// The configuration lacks `read_only`, and the old primary can start again right after the promotion.
pub fn failed_primary_returns_read_only(stage: &TestStage) -> Result<()> {
    remove_read_only_option(stage)?;
    let data_file = crash_primary(stage)?;
    let (mut is_mended, mut was_writable) = (false, false);
    let ask = || {
        is_mended = is_mended
            || (is_writable(stage, 1)
                && fs::set_permissions(&data_file, Permissions::from_mode(0o660)).is_ok());
        was_writable |= is_mended && is_writable(stage, 0);
    };
    beside(ask, || {
        run_command_line(stage, "failover db --to db-1 --yes")
    })?;
    ensure!(!was_writable, "db-0 has returned writable");
    ensure_primary_is(stage, 1)?;
    let files = stage.cluster.exec(0, "ls -A /var/lib/mysql", "")?.stdout;
    ensure!(!files.contains(".my.cnf"), "{files}");
    stage.record_message(
        "a crashed primary whose configuration lacks `read_only` returns during the failover",
        "started it read-only, and made it a replica",
    )
}

/// The configuration lacks `read_only`.
pub fn replicas_start_read_only(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    remove_read_only_option(stage)?;
    for (ordinal, command) in [(2, "restart db --pod db-2"), (3, "scale db --replicas 4")] {
        let mut was_writable = false;
        let ask = || was_writable |= is_writable(stage, ordinal);
        beside(ask, || run_command_line(stage, &format!("{command} --yes")))?;
        ensure!(!was_writable, "`{command}` has started a writable replica");
        let files = cluster.exec(ordinal, "ls -A /var/lib/mysql", "")?.stdout;
        ensure!(!files.contains(".my.cnf"), "{files}");
    }
    stage.record_message(
        "`restart` and `scale` start replicas whose configuration lacks `read_only`",
        "started them read-only, and left no file",
    )
}

/// The StatefulSet is scaled to 0, and the PVC of its last member is gone.
pub fn last_pvc_is_gone(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    for replicas in ["2", "1", "0"] {
        cluster.kubectl(&["scale", "statefulset/db", "--replicas", replicas])?;
        let pod = format!("pod/db-{replicas}");
        cluster.kubectl(&["wait", "--for=delete", "--timeout=50s", &pod])?;
    }
    cluster.kubectl(&["delete", "pvc", &cluster.shape.pvc_name(2)])?;

    let recovered = run_command_line(stage, "galera recover db --replicas 2 --yes")?;
    let screen = describe_output(&recovered);
    ensure!(screen.contains("and not started: db-2"), "{screen}");
    Ok(())
}
