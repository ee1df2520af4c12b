//! Faults that break a shell which the plugin keeps in a container.

use std::io::Write as _;
use std::thread;

use anyhow::{Context as _, Result, bail, ensure};
use bed::testing::run::wait_until;
use portable_pty::{PtySize, native_pty_system};

use crate::examples::screencast::{read_in_background, terminal_command};
use crate::stage::{DEFAULT_WAIT_TIMEOUT, TestStage};

pub fn api_server_killed(stage: &TestStage) -> Result<()> {
    withstand(stage, 71, || stage.faults.kill_api_server()?.heal())
}

pub fn container_restarted(stage: &TestStage) -> Result<()> {
    withstand(stage, 72, || {
        let started = read_start_time(stage)?;
        stage.faults.kill_server(&stage.cluster.pod(0)?)?;
        await_later_start(stage, &started)
    })
}

pub fn pod_replaced(stage: &TestStage) -> Result<()> {
    withstand(stage, 73, || {
        let started = read_start_time(stage)?;
        (stage.faults).delete_pods(&stage.cluster.namespace, &["db-0"])?;
        await_later_start(stage, &started)
    })
}

fn read_start_time(stage: &TestStage) -> Result<String> {
    let path = "-o=jsonpath={.status.containerStatuses[0].state.running.startedAt}";
    stage.cluster.kubectl(&["get", "pod", "db-0", path])
}

fn await_later_start(stage: &TestStage, earlier: &str) -> Result<()> {
    wait_until("another container runs", DEFAULT_WAIT_TIMEOUT, || {
        ensure!(*read_start_time(stage)? > *earlier, "not yet");
        Ok(())
    })
    .map(drop)
}

fn withstand(stage: &TestStage, value: u32, fault: impl Fn() -> Result<()>) -> Result<()> {
    let fault_and_recovery = || {
        fault()?;
        stage.cluster.wait_healthy(DEFAULT_WAIT_TIMEOUT).map(drop)
    };
    break_idle_shell(stage, value, fault_and_recovery)?;
    break_running_write(stage, fault_and_recovery)?;
    stage.record_message(
        "a kept shell breaks while it is idle, and during a write",
        "`config set` reached the server, and the write was not sent again",
    )
}

/// While the user reads the plan. The change must reach the server that runs afterwards.
fn break_idle_shell(stage: &TestStage, value: u32, fault: impl Fn() -> Result<()>) -> Result<()> {
    let (namespace, setting) = (
        &stage.cluster.namespace,
        format!("net_write_timeout={value}"),
    );
    let command = (stage.plugin).command(&["config", "set", "db", &setting, "-n", namespace]);
    let pty = native_pty_system().openpty(PtySize::default())?;
    let mut child = pty.slave.spawn_command(terminal_command(&command))?;
    drop(pty.slave);
    let output = read_in_background(pty.master.try_clone_reader()?);
    let mut keyboard = pty.master.take_writer()?;

    let (mut screen, mut is_answered) = (String::new(), false);
    while let Ok(bytes) = output.recv_timeout(DEFAULT_WAIT_TIMEOUT) {
        screen += &String::from_utf8_lossy(&bytes);
        if !is_answered && screen.contains("d for details]") {
            fault()?;
            keyboard.write_all(b"y\n")?;
            is_answered = true;
        }
    }
    child.kill().ok();
    ensure!(is_answered && child.wait()?.success(), "{screen}");
    let present = stage.cluster.sql(0, "SELECT @@global.net_write_timeout")?;
    ensure!(present == value.to_string(), "the server has {present}");
    Ok(())
}

/// The row before the fault is there once, and nothing is sent afterwards.
fn break_running_write(stage: &TestStage, fault: impl Fn() -> Result<()>) -> Result<()> {
    let cluster = &stage.cluster;
    cluster.sql(
        0,
        "CREATE OR REPLACE DATABASE kept; CREATE TABLE kept.sent (id INT)",
    )?;
    let statements =
        "INSERT INTO kept.sent VALUES (1); DO SLEEP(200); INSERT INTO kept.sent VALUES (2)";
    let args = [
        "sql",
        "db",
        "-n",
        &cluster.namespace,
        "--write",
        "-e",
        statements,
    ];

    let output = thread::scope(|scope| {
        let running = scope.spawn(|| stage.plugin.run_within(&args, 2 * DEFAULT_WAIT_TIMEOUT));
        wait_until("the statement runs", DEFAULT_WAIT_TIMEOUT, || {
            let query = "SELECT ID FROM information_schema.PROCESSLIST WHERE STATE = 'User sleep'";
            ensure!(!cluster.sql(0, query)?.is_empty(), "not yet");
            Ok(())
        })?;
        fault()?;
        let Ok(output) = running.join() else {
            bail!("the command could not be run")
        };
        output.context("the command has not noticed the fault")
    })?;
    // A server that shuts down may still answer with an error.
    ensure!(!output.is_success(), "it has succeeded: {}", output.stderr);
    let rows = cluster.sql(0, "SELECT GROUP_CONCAT(id) FROM kept.sent")?;
    ensure!(rows == "1", "the table has {rows}: {}", output.stderr);
    let end = "FOR sleeper IN (SELECT ID FROM information_schema.PROCESSLIST WHERE STATE = 'User sleep') DO KILL sleeper.ID; END FOR";
    cluster
        .sql(0, &format!("DELIMITER //\n{end} // DROP DATABASE kept //"))
        .map(drop)
}
