//! Servers that do not start, and passwords that do not match.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bed::testing::oracle;
use bed::testing::run::wait_until;
use bed::testing::shape::{CLIENT_SERVICE, ManifestSource};
use bed::testing::writers::{WriteTarget, Writers};
use serde_json::json;

use crate::grastate::{ensure_no_helpers_remain, run_script_on_volume, scale_to_zero};
use crate::operations::{
    describe_output, kill_plugin_when, run_expecting_exit, spawn_plugin, stdout_contains,
};
use crate::permissions::run_with_documented_roles;
use crate::stage::TestStage;
use crate::support::cell::OPERATOR_PRIMARY_SERVICE;
use crate::upgrade::LONG_POD_TIMEOUT_FLAG;

const TIMEOUT: Duration = Duration::from_secs(180);
const FLAGS: [&str; 3] = ["db", "--yes", LONG_POD_TIMEOUT_FLAG];
pub const LOSE_ROOT_PASSWORD: &str = "DROP USER IF EXISTS mysql@localhost; \
    ALTER USER IF EXISTS root@localhost IDENTIFIED BY 'lost', root@'%' IDENTIFIED BY 'lost'";
pub const BREAK_ARIA_LOG: &str = "truncate -s 16384 aria_log.00000001";

pub fn run(stage: &TestStage, command: &[&str], exit: i32) -> Result<String> {
    let output = run_expecting_exit(stage, &[command, &FLAGS].concat(), exit)?;
    Ok(Vec::from_iter(describe_output(&output).split_whitespace()).join(" "))
}

/// Runs `incident` under writers, and checks that all ends healthy with every acknowledged row.
pub fn with_writers(stage: &TestStage, incident: impl FnOnce() -> Result<()>) -> Result<()> {
    let service = match stage.cluster.shape.source {
        ManifestSource::Operator => OPERATOR_PRIMARY_SERVICE,
        _ => CLIENT_SERVICE,
    };
    let target = WriteTarget::Service(service.to_owned());
    let log = stage.artifacts_folder.join("acknowledged");
    let writers =
        Writers::start_steady(&stage.cluster, &target, 2, Duration::from_millis(200), &log)?;
    writers.wait_for_next_row(TIMEOUT)?;
    incident()?;
    writers.wait_for_next_row(TIMEOUT)?;
    oracle::check_final_state(&stage.cluster, &writers.stop()?.acknowledged)?;
    wait_for_status(stage, "Healthy")?;
    ensure_no_helpers_remain(stage)
}

pub fn wait_for_status(stage: &TestStage, words: &str) -> Result<()> {
    wait_until(words, TIMEOUT, || {
        let status = stage.plugin.run(&[
            "status",
            "db",
            "-n",
            &stage.cluster.namespace,
            LONG_POD_TIMEOUT_FLAG,
        ])?;
        ensure!(
            stdout_contains(&status, words),
            "{}",
            describe_output(&status)
        );
        Ok(())
    })
    .map(drop)
}

/// Runs `script` in the data directory of the stopped server, and returns its output.
pub fn damage(stage: &TestStage, script: &str) -> Result<String> {
    scale_to_zero(stage)?;
    let output = run_script_on_volume(stage, 0, script)?;
    stage
        .cluster
        .kubectl(&["scale", "statefulset/db", "--replicas=1"])?;
    wait_for_status(stage, "mariadb repair db")?;
    Ok(output)
}

/// An unknown option hides behind a damaged Aria log.
pub fn two_faults(stage: &TestStage) -> Result<()> {
    let options = stage.cluster.get_object("configmap/db")?["data"]["db.cnf"].take();
    let patch = json!({"data": {"db.cnf": format!("[mariadb]\nmax_conections=9\n{}", options.as_str().context("no options")?)}});
    with_writers(stage, || {
        stage
            .cluster
            .kubectl(&["patch", "configmap/db", "-p", &patch.to_string()])?;
        damage(stage, BREAK_ARIA_LOG)?;
        let output = run_with_documented_roles(stage, &["repair", "db", "--yes"])?;
        ensure!(
            ["Aria log aside", "configmap/db, db.cnf, line 2"]
                .iter()
                .all(|it| stdout_contains(&output, it)),
            "{}",
            describe_output(&output)
        );
        Ok(())
    })
}

pub fn killed_and_aborted(stage: &TestStage) -> Result<()> {
    const CHECKSUMS: &str = "sha256sum aria_log* mysql/*.MA?";
    with_writers(stage, || {
        let before = damage(stage, &format!("{BREAK_ARIA_LOG}; {CHECKSUMS}"))?;
        kill_plugin_when(
            spawn_plugin(stage, &[&["repair"][..], &FLAGS].concat())?,
            "the files are changed",
            || {
                let journal = stage.cluster.get_object("configmap/kubectl-mariadb.db")?;
                ensure!(
                    journal.to_string().contains("The original files are in"),
                    "not yet"
                );
                Ok(())
            },
        )?;
        run(stage, &["operation", "abort"], 0)?;
        ensure!(damage(stage, CHECKSUMS)? == before, "the files differ");
        run(stage, &["repair"], 0).map(drop)
    })
}

/// The redo log was deleted, and a page of one table is overwritten.
pub fn only_copy_of_innodb(stage: &TestStage) -> Result<()> {
    const CHECKSUMS: &str = "sha256sum ibdata1 */*.ibd";
    stage.cluster.sql(0, "CREATE DATABASE `a-b`; USE `a-b`; CREATE TABLE torn (id INT PRIMARY KEY, note CHAR(200)) CHARSET latin1 SELECT seq id, 'x' note FROM seq_1_to_900")?;
    let file = stage
        .artifacts_folder
        .join("salvaged.sql")
        .display()
        .to_string();
    with_writers(stage, || {
        let before = damage(
            stage,
            &format!(
                "rm ib_logfile0; head -c 16384 /dev/zero | tr -c x x | dd of=a@002db/torn.ibd bs=16384 seek=9 conv=notrunc status=none; {CHECKSUMS}"
            ),
        )?;
        let report = run(stage, &["repair", "--save-to", &file], 1)?;
        ensure!(report.contains("Missing: the table a-b.torn"), "{report}");
        run(stage, &["repair", "--from", &file], 0)?;

        let kept = run_script_on_volume(
            stage,
            0,
            &format!("cd .kubectl-mariadb-repair/*/databases/files; {CHECKSUMS}"),
        )?;
        ensure!(kept == before, "the originals have changed");
        let ends = stage.cluster.sql(
            0,
            "SELECT CONCAT(MIN(id), '-', MAX(id)) FROM `a-b`.torn_salvaged",
        )?;
        ensure!(format!("{ends:?}").contains("1-900"), "{ends:?}");
        Ok(())
    })
}

/// No administrator can log in to any member.
pub fn lost_root_password(stage: &TestStage) -> Result<()> {
    with_writers(stage, || {
        stage.cluster.sql(0, LOSE_ROOT_PASSWORD)?;
        wait_for_status(stage, "password reset db")?;
        run(stage, &["password", "reset"], 0).map(drop)
    })
}

/// The reset begins before the probes notice, and must not leave the outage to mariadb-operator.
pub fn root_password_reset_at_once(stage: &TestStage) -> Result<()> {
    with_writers(stage, || {
        stage.cluster.sql(0, LOSE_ROOT_PASSWORD)?;
        let said = run(stage, &["password", "reset"], 0)?;
        ensure!(!said.contains("mariadb-operator is recovering"), "{said}");
        Ok(())
    })
}

pub fn rotated_root_password(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    let mut shown = String::new();
    with_writers(stage, || {
        shown = run(stage, &["password", "rotate", "--show-requests", "-v=9"], 0)?;
        run(stage, &["restart"], 0).map(drop)
    })?;
    run(stage, &["password", "rotate", "--finish"], 0)?;
    ensure!(
        cluster.sql(0, "DO 0").is_err(),
        "the old password still works"
    );
    run_expecting_exit(
        stage,
        &["password", "check", "db", LONG_POD_TIMEOUT_FLAG],
        0,
    )?;

    shown += &cluster.kubectl(&["get", "configmaps,events,pods", "-o", "json"])?;
    ensure!(shown.contains("PasswordRotated"), "there is no Event");
    for template in ["{{.data.root}}", "{{.data.root | base64decode}}"] {
        let password = cluster.kubectl(&["get", "secret/db-passwords", "--template", template])?;
        ensure!(
            !shown.contains(password.trim()),
            "the new password is shown or stored"
        );
    }
    Ok(())
}
