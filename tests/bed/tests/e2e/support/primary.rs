//! The cells of `switchover` and `failover`.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use bed::testing::run::wait_until;
use bed::testing::shape::{ClusterKind, ManifestSource};
use bed::testing::support::{SupportColumn, SupportCondition};
use bed::testing::writers::pod_behind_service;
use serde_json::{Value, json};

use super::cell::{Cell, OPERATOR_PRIMARY_SERVICE, client_service, writable_ordinal};
use super::printed::follow_printed_commands;
use crate::stage::DEFAULT_WAIT_TIMEOUT;

/// The Service that selects one member of a Galera cluster without an operator.
const SINGLE_MEMBER_SERVICE: &str = "db-writer";

pub fn switchover(cell: &Cell<'_>) -> Result<()> {
    if cell.cluster().shape.kind == ClusterKind::Galera {
        return move_galera_service(cell);
    }

    let old_primary = writable_ordinal(cell.cluster())?;
    switch_to(cell, u32::from(old_primary == 0))?;
    switch_to(cell, old_primary)
}

pub fn failover(cell: &Cell<'_>) -> Result<()> {
    let cluster = cell.cluster();
    if SupportCondition::NoAutoFailover.applies_to(&cluster.shape, SupportColumn::Failover) {
        let patch = json!({"spec": {"replication": {"primary": {"autoFailover": false}}}});
        let target = cluster.shape.target();
        cluster.kubectl(&["patch", &target, "--type=merge", "-p", &patch.to_string()])?;
    }

    let old_primary = writable_ordinal(cluster)?;
    let tablespace = system_tablespace(cell, old_primary)?;
    fs::set_permissions(&tablespace, Permissions::from_mode(0o000))?;
    // The replicas receive every acknowledged row, so any that is missing later was lost by the
    // failover.
    cluster.sql(old_primary, "SHUTDOWN WAIT FOR ALL SLAVES")?;
    wait_until("the primary is down", DEFAULT_WAIT_TIMEOUT, || {
        ensure!(!cluster.pod(old_primary)?.is_ready, "its pod is Ready");
        Ok(())
    })?;

    let result = run_with_routing(cell, &["failover", "--yes"])?;
    cell.wait_for_writes()?;

    if tablespace.exists() {
        fs::set_permissions(&tablespace, Permissions::from_mode(0o660))?;
    }
    wait_for_next_start(cell, old_primary);
    follow_printed_commands(cell, &result)?;

    if writable_ordinal(cluster)? != old_primary {
        switch_to(cell, old_primary)?;
    }
    cell.run_on_cluster(&["status"]).map(drop)
}

fn switch_to(cell: &Cell<'_>, ordinal: u32) -> Result<()> {
    let pod = cell.cluster().shape.pod_name(ordinal);
    cell.cluster().wait_healthy(DEFAULT_WAIT_TIMEOUT)?;
    run_with_routing(cell, &["switchover", "--to", &pod, "--yes"])?;

    ensure!(
        writable_ordinal(cell.cluster())? == ordinal,
        "{pod} is not the primary"
    );
    cell.wait_for_writes()?;
    if client_service(cell.cluster()).is_none() {
        cell.run_on_cluster(&["switchover", "--to", &pod, "--yes"])?;
    }
    Ok(())
}

fn run_with_routing(cell: &Cell<'_>, args: &[&str]) -> Result<Value> {
    match client_service(cell.cluster()) {
        Some(_) => cell.run_on_cluster(args),
        None => cell.run_on_cluster(&[args, &["--routing", "external"]].concat()),
    }
}

fn move_galera_service(cell: &Cell<'_>) -> Result<()> {
    let cluster = cell.cluster();
    let service = if cluster.shape.source == ManifestSource::Operator {
        OPERATOR_PRIMARY_SERVICE
    } else {
        create_single_member_service(cell)?;
        SINGLE_MEMBER_SERVICE
    };
    let mut old_pod = String::new();
    wait_until("the Service selects a pod", DEFAULT_WAIT_TIMEOUT, || {
        old_pod = pod_behind_service(cluster, service)?;
        Ok(())
    })?;
    let new_pod = cluster.shape.pod_names().find(|pod| *pod != old_pod);

    for pod in [new_pod.context("there is only one member")?, old_pod] {
        cell.run_on_cluster(&["switchover", "--to", &pod, "--yes"])?;
        wait_until("the Service has moved", DEFAULT_WAIT_TIMEOUT, || {
            let selected = pod_behind_service(cluster, service)?;
            ensure!(selected == pod, "it selects {selected} instead of {pod}");
            Ok(())
        })?;
    }
    Ok(())
}

fn create_single_member_service(cell: &Cell<'_>) -> Result<()> {
    let cluster = cell.cluster();
    let mut selector =
        cluster.get_object("statefulset/db")?["spec"]["selector"]["matchLabels"].take();
    selector["statefulset.kubernetes.io/pod-name"] = json!(cluster.shape.pod_name(0));
    cluster.apply(&[json!({
        "apiVersion": "v1", "kind": "Service", "metadata": {"name": SINGLE_MEMBER_SERVICE},
        "spec": {"selector": selector, "ports": [{"name": "sql", "port": cluster.shape.layout().port}]},
    })])
}

/// The path of a member's `ibdata1` on this machine.
fn system_tablespace(cell: &Cell<'_>, ordinal: u32) -> Result<PathBuf> {
    let cluster = cell.cluster();
    let volume = cell.stage.faults.host_path(
        cluster.pod(ordinal)?.node()?,
        &cluster.volume_path(ordinal)?,
    )?;
    ["ibdata1", "data/ibdata1"]
        .map(|file| volume.join(file))
        .into_iter()
        .find(|file| file.exists())
        .context("the volume has no ibdata1")
}

/// Waits for the kubelet to start a repaired server again. It is no error if the server stays
/// down: the plugin may keep it from starting, and then has to say how to continue.
fn wait_for_next_start(cell: &Cell<'_>, ordinal: u32) {
    let cluster = cell.cluster();
    wait_until("the old primary runs", 2 * DEFAULT_WAIT_TIMEOUT, || {
        let Ok(pod) = cluster.pod(ordinal) else {
            return Ok(());
        };
        cluster.connect(&pod).map(drop)
    })
    .ok();
}
