//! Journals of release 368ead8d whose steps the simulated servers cannot carry out. The trials
//! prepare the server without the plugin, whose own steps may differ from those of that release.

use anyhow::{Context, Result, ensure};
use bed::testing::run::wait_until;
use serde_json::{Value, json};

use crate::grastate::{ensure_no_helpers_remain, run_script_on_volume};
use crate::operations::run_expecting_exit;
use crate::repair::{run, wait_for_status};
use crate::stage::{DEFAULT_WAIT_TIMEOUT, TestStage};

const REPAIR: &str = include_str!("../../../../fixtures/journals/368ead8d/repair.json");
const ROTATION: &str = include_str!("../../../../fixtures/journals/368ead8d/password-rotate.json");

const JOURNAL: &str = "configmap/kubectl-mariadb.db";
const SECRET: &str = "secret/db-passwords";
const REPAIR_FOLDER: &str = ".kubectl-mariadb-repair/20261228T110925Z";
const MISSING_LOG: &str = "./binlog.000999";
const ROTATION_ID: &str = "2026-12-28T11:19:29.834295104Z";
/// Stands for the password that the killed rotation has generated.
const ADDED_PASSWORD: &str = "added-by-the-release";

pub fn repair_resumed(stage: &TestStage) -> Result<()> {
    prepare_repair(stage)?;
    let report = end_operation(stage, "resume", "done")?;
    ensure!(report.contains(REPAIR_FOLDER), "{report}");
    stage.cluster.wait_healthy(DEFAULT_WAIT_TIMEOUT)?;

    let script = format!(
        "cd {} && cat {REPAIR_FOLDER}/binary-log/files/binlog.index && rm -r .kubectl-mariadb-repair",
        stage.cluster.shape.layout().datadir
    );
    let original = stage.cluster.exec(0, &script, "")?.stdout;
    ensure!(original.contains(MISSING_LOG), "the original index is lost");
    ensure_no_helpers_remain(stage)
}

pub fn repair_aborted(stage: &TestStage) -> Result<()> {
    prepare_repair(stage)?;
    end_operation(stage, "abort", "reverted")?;
    wait_for_status(stage, "mariadb repair db")?;

    let index = run_script_on_volume(stage, 0, "cat binlog.index")?;
    ensure!(index.contains(MISSING_LOG), "not put back: {index}");
    ensure_no_helpers_remain(stage)
}

/// No client knows the added password, so another one replaces it.
pub fn rotation_resumed(stage: &TestStage) -> Result<()> {
    prepare_rotation(stage)?;
    end_operation(stage, "resume", "done")?;

    let old = &stage.cluster.secrets.root;
    let declared = declared_password(stage)?;
    ensure!(declared != *old, "the Secret has the old password");
    ensure!(can_log_in(stage, &declared)? && can_log_in(stage, old)?);
    ensure!(!can_log_in(stage, ADDED_PASSWORD)?);
    undo_rotation(stage)
}

/// Clients may have read the added password from the Secret, so it stays.
pub fn rotation_resumed_after_secret(stage: &TestStage) -> Result<()> {
    prepare_rotation(stage)?;
    write_secret(stage, ADDED_PASSWORD, Some(ROTATION_ID))?;
    end_operation(stage, "resume", "done")?;

    ensure!(declared_password(stage)? == ADDED_PASSWORD);
    ensure!(can_log_in(stage, ADDED_PASSWORD)? && can_log_in(stage, &stage.cluster.secrets.root)?);
    undo_rotation(stage)
}

pub fn rotation_aborted(stage: &TestStage) -> Result<()> {
    prepare_rotation(stage)?;
    end_operation(stage, "abort", "reverted")?;

    let old = &stage.cluster.secrets.root;
    ensure!(declared_password(stage)? == *old);
    ensure!(can_log_in(stage, old)? && !can_log_in(stage, ADDED_PASSWORD)?);
    Ok(())
}

/// Holds the pod, and sets a damaged index of the binary logs aside as the release did.
fn prepare_repair(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    install_journal(stage, REPAIR)?;

    let hold = json!({"metadata": {"finalizers": ["kubectl-mariadb/parked"]}});
    cluster.kubectl(&["patch", "pod/db-0", "-p", &hold.to_string()])?;
    cluster.kubectl(&["delete", "pod/db-0", "--wait=false"])?;
    wait_until("the server has stopped", DEFAULT_WAIT_TIMEOUT, || {
        let state = cluster.pod(0)?.container_state;
        ensure!(state.starts_with("terminated"), "{state}");
        Ok(())
    })?;

    let script = format!(
        "kept={REPAIR_FOLDER}/binary-log
        mkdir -p $kept/files
        echo {MISSING_LOG} | cat binlog.index - >$kept/files/binlog.index
        echo ./binlog.index >$kept/names
        touch $kept/kept
        stat -c '%y %s' ib_logfile0 >{REPAIR_FOLDER}/redo-state
        chown -R mysql:mysql .kubectl-mariadb-repair"
    );
    run_script_on_volume(stage, 0, &script).map(drop)
}

/// The server has a second password, which the Secret does not have yet.
fn prepare_rotation(stage: &TestStage) -> Result<()> {
    set_root_passwords(stage, &[ADDED_PASSWORD, &stage.cluster.secrets.root])?;
    install_journal(stage, ROTATION)
}

fn undo_rotation(stage: &TestStage) -> Result<()> {
    let old = &stage.cluster.secrets.root;
    set_root_passwords(stage, &[old])?;
    write_secret(stage, old, None)
}

/// Stores the journal with the node, revision and image of this cluster.
fn install_journal(stage: &TestStage, fixture: &str) -> Result<()> {
    let cluster = &stage.cluster;
    let set = cluster.get_object("statefulset/db")?;
    let pod = cluster.get_object("pod/db-0")?;
    let image_id = pod["status"]["containerStatuses"][0]["imageID"].as_str();

    let node = format!(r#"\"{}\""#, cluster.pod(0)?.node()?);
    store_journal(stage, &fixture.replace(r#"\"n3\""#, &node), |memo| {
        memo["revision"] = set["status"]["updateRevision"].clone();
        memo["images"]["db-0"] = json!(image_id.and_then(|id| id.rsplit('@').next()));
    })
}

/// Stores the journal as that of this cluster, without a holder.
pub(super) fn store_journal(
    stage: &TestStage,
    fixture: &str,
    adapt_memo: impl FnOnce(&mut Value),
) -> Result<()> {
    let cluster = &stage.cluster;
    let workload = cluster.get_object(&cluster.shape.target())?;
    let mut journal: Value = serde_json::from_str(fixture)?;
    let text = journal["data"]["current"]
        .as_str()
        .context("no operation")?;
    let mut operation: Value = serde_json::from_str(text)?;
    adapt_memo(&mut operation["memo"]);
    // Taking the lock over takes a minute, and the hermetic tests cover it.
    operation["holder"] = Value::Null;

    journal["data"]["current"] = json!(operation.to_string());
    journal["data"]["setUid"] = workload["metadata"]["uid"].clone();
    journal["metadata"] =
        json!({"name": journal["metadata"]["name"], "labels": journal["metadata"]["labels"]});
    cluster.kubectl(&["delete", JOURNAL, "--ignore-not-found"])?;
    cluster.apply(&[journal])
}

/// Runs `operation VERB`, and returns its report.
pub(super) fn end_operation(stage: &TestStage, verb: &str, outcome: &str) -> Result<String> {
    let show = || anyhow::Ok(run_expecting_exit(stage, &["operation", "show", "db"], 0)?.stdout);
    let before = show()?;
    ensure!(before.contains("operation resume db"), "{before}");

    let report = run(stage, &["operation", verb], 0)?;
    let after = show()?;
    ensure!(
        after.contains(outcome) && !after.contains("operation resume db"),
        "{after}"
    );
    Ok(report)
}

fn set_root_passwords(stage: &TestStage, passwords: &[&str]) -> Result<()> {
    let methods = passwords
        .iter()
        .map(|it| format!("mysql_native_password USING PASSWORD('{it}')"));
    let methods = Vec::from_iter(methods).join(" OR ");
    let sql = format!(
        "ALTER USER root@localhost IDENTIFIED VIA {methods}, root@'%' IDENTIFIED VIA {methods}"
    );
    stage.cluster.sql(0, &sql).map(drop)
}

fn write_secret(stage: &TestStage, password: &str, rotation_id: Option<&str>) -> Result<()> {
    let patch = json!({
        "metadata": {"annotations": {"kubectl-mariadb/rotated": rotation_id}},
        "stringData": {"root": password},
    });
    stage
        .cluster
        .kubectl(&["patch", SECRET, "-p", &patch.to_string()])
        .map(drop)
}

fn declared_password(stage: &TestStage) -> Result<String> {
    stage
        .cluster
        .kubectl(&["get", SECRET, "--template={{.data.root | base64decode}}"])
}

fn can_log_in(stage: &TestStage, password: &str) -> Result<bool> {
    let login = "MYSQL_PWD=$(cat) mariadb -uroot -e 'DO 0'";
    Ok(stage.cluster.exec(0, login, password)?.is_success())
}
