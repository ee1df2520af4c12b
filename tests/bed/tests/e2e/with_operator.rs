//! What mariadb-operator does not do by itself, or not safely: scaling, expanding volumes, a
//! failover without a Ready replica, and a rotated root password.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;

use anyhow::{Result, ensure};
use bed::testing::run::wait_until;
use bed::testing::writers::WriteTarget;
use serde_json::{Value, json};

use crate::permissions::run_with_documented_roles;
use crate::scale::{
    ensure_stdout_contains, record_scale_result, run_and_log_duration, run_scale,
    run_under_load_and_verify,
};
use crate::stage::{DEFAULT_WAIT_TIMEOUT, TestStage};

const MARIADB: &str = "mariadb.k8s.mariadb.com/db";

fn primary_service() -> WriteTarget {
    WriteTarget::Service("db-primary".to_owned())
}

/// Waits until the operator reports the cluster as Ready, and returns its object.
fn managed_object(stage: &TestStage) -> Result<Value> {
    wait_until("the operator is Ready", 3 * DEFAULT_WAIT_TIMEOUT, || {
        let wait = ["wait", MARIADB, "--for=condition=Ready", "--timeout=0"];
        stage.cluster.kubectl(&wait).map(drop)
    })?;
    stage.cluster.get_object(MARIADB)
}

/// Two members are added and removed again, and their volumes are deleted without any accepted
/// loss. A replication cluster has no backup template.
pub fn out_and_in(stage: &TestStage) -> Result<()> {
    let scale_to = |replicas: u32| {
        run_under_load_and_verify(stage, &primary_service(), replicas, || {
            run_scale(stage, replicas, &[], 0)?;
            let requested = &managed_object(stage)?["spec"]["replicas"];
            ensure!(requested == replicas, "the object requests {requested}");
            Ok(())
        })
    };
    let out = scale_to(5)?;
    scale_to(3)?;
    ensure_stdout_contains(&run_scale(stage, 5, &[], 5)?, "--prune-pvcs")?;
    run_and_log_duration(stage, &["pvc", "prune", "db", "--yes"], 0)?;
    record_scale_result(
        stage,
        "none: a cluster of mariadb-operator grows to 5 members, and shrinks to 3",
        "one at a time, with the operator suspended where necessary",
        &out,
    )
}

/// The volumes grow while clients write, and the operator's claim template follows.
pub fn expanded(stage: &TestStage) -> Result<()> {
    run_under_load_and_verify(stage, &primary_service(), 3, || {
        run_with_documented_roles(stage, &["pvc", "expand", "db", "--size", "1Gi", "--yes"])
            .map(drop)
    })?;
    let requested = &managed_object(stage)?["spec"]["storage"]["size"];
    let set = stage.cluster.get_object("statefulset/db")?;
    let template = &set["spec"]["volumeClaimTemplates"][0]["spec"]["resources"]["requests"];
    ensure!(
        requested == "1Gi" && template["storage"] == "1Gi",
        "{requested}, {template}"
    );
    Ok(())
}

/// The primary cannot start again, and the operator does not replace it. After `failover`, the
/// operator attaches the old primary, and can move the role back to it.
pub fn failover(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    let patch = json!({"spec": {"replication": {"primary": {"autoFailover": false}}}});
    cluster.kubectl(&["patch", MARIADB, "--type=merge", "-p", &patch.to_string()])?;
    let node = cluster.pod(0)?.node()?.to_owned();
    let volume = stage.faults.host_path(&node, &cluster.volume_path(0)?)?;
    let tablespace = volume.join("ibdata1");

    let done = run_under_load_and_verify(stage, &primary_service(), 3, || {
        fs::set_permissions(&tablespace, Permissions::from_mode(0o000))?;
        cluster.sql(0, "SHUTDOWN WAIT FOR ALL SLAVES")?;
        wait_until("the primary is down", DEFAULT_WAIT_TIMEOUT, || {
            ensure!(cluster.sql(0, "SELECT 1").is_err(), "it responds");
            Ok(())
        })?;
        let ended = run_with_documented_roles(stage, &["failover", "db", "--to=db-1", "--yes"])?;
        ensure_stdout_contains(&ended, "mariadb-operator manages db again")?;

        fs::set_permissions(&tablespace, Permissions::from_mode(0o660))?;
        cluster.kubectl(&["delete", "pod", "db-0"])?;
        let primary = &managed_object(stage)?["status"]["currentPrimary"];
        ensure!(primary == "db-1", "the operator's primary is {primary}");
        cluster.wait_healthy(3 * DEFAULT_WAIT_TIMEOUT)?;
        run_and_log_duration(stage, &["switchover", "db", "--to=db-0", "--yes"], 0).map(drop)
    })?;
    record_scale_result(
        stage,
        "the primary of mariadb-operator cannot start, and autoFailover is off",
        "`failover` promoted a replica, and the operator adopted it",
        &done,
    )
}

/// The root password changes in the servers and in the Secret, but not in the running containers.
pub fn rotated_password(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    let key = &cluster.get_object(MARIADB)?["spec"]["rootPasswordSecretKeyRef"];
    let [secret, key] = ["name", "key"].map(|field| key[field].as_str().unwrap_or_default());
    cluster.sql(
        0,
        "ALTER USER root@localhost IDENTIFIED BY 'it''s new', root@'%' IDENTIFIED BY 'it''s new'",
    )?;
    let patch = json!({"stringData": {key: "it's new"}});
    cluster.kubectl(&["patch", "secret", secret, "-p", &patch.to_string()])?;

    let query = ["sql", "db", "--execute", "SELECT CURRENT_USER()"];
    ensure_stdout_contains(&run_and_log_duration(stage, &query, 0)?, "root@localhost")
}
