//! Galera with at least one member that accepts clients.

use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bed::testing::faults::ActiveFault;
use bed::testing::run::wait_until;
use bed::testing::shape::MariadbSeries;
use mysql::prelude::Queryable;
use serde_json::json;

use crate::stage::{DEFAULT_WAIT_TIMEOUT, ExpectedStatus, TestStage};

/// The killed member restarts by itself; until then it is missing, and the cluster has no other
/// problem.
pub fn member_killed(stage: &TestStage) -> Result<()> {
    // Killed repeatedly: the second restart is delayed by ten seconds, which is enough for a check.
    wait_until(
        "the container waits for its next start",
        DEFAULT_WAIT_TIMEOUT,
        || {
            let now = stage.cluster.pod(2)?;
            if now.container_state == "running" {
                stage.faults.kill_server(&now).ok();
            }
            ensure!(
                now.container_state.contains("CrashLoopBackOff"),
                "it is {}",
                now.container_state
            );
            Ok(())
        },
    )?;
    stage.wait_for_wsrep_status("the others go on", &[0, 1], |wsrep| {
        wsrep.cluster_status == "Primary" && wsrep.cluster_size == 2
    })?;
    let seen = stage.expect_status(&ExpectedStatus {
        exit_code: 3,
        required_codes: &["MDB111"],
        forbidden_codes: &["MDB201", "MDB203"],
        table_texts: &["db-2"],
    })?;
    stage.record_status_findings("the server of db-2 is killed, again and again", &seen)
}

/// The SST is stopped at the donor while `status` runs.
pub fn member_in_sst(stage: &TestStage) -> Result<()> {
    // Without its state file a member requests an SST. An earlier SST may have left a process id
    // that another process has in the next container: the server would wait for that one, and crash
    // (10.11, seen).
    let datadir = stage.cluster.shape.layout().datadir;
    stage.cluster.exec(
        2,
        &format!("rm {datadir}/grastate.dat; rm -f {datadir}/rsync_sst.pid"),
        "",
    )?;
    stage
        .faults
        .delete_pods(&stage.cluster.namespace, &["db-2"])?;
    let copy = hold_copy(stage)?;
    let seen = stage.expect_status(&ExpectedStatus {
        exit_code: 0,
        required_codes: &["MDB216", "MDB217"],
        forbidden_codes: &["MDB218", "MDB251", "MDB214", "MDB120"],
        table_texts: &["db-2"],
    })?;
    let transfer = &seen.document["galera"]["transfers"][0];
    ensure!(
        transfer["joiner"] == "db-2" && transfer["donor"].is_string(),
        "{transfer}"
    );
    copy.heal()
}

/// Stops an SST to the third member, and waits until its donor reports it.
fn hold_copy(stage: &TestStage) -> Result<ActiveFault> {
    let copy = stage.pause_next_sst()?;
    wait_until("a member is donor", DEFAULT_WAIT_TIMEOUT, || {
        let donors = [0, 1].map(|ordinal| {
            stage
                .wsrep_status(ordinal)
                .is_ok_and(|wsrep| wsrep.local_state.starts_with("Donor"))
        });
        ensure!(donors.contains(&true), "none");
        Ok(())
    })?;
    Ok(copy)
}

/// Both halves of a network partition between pods; probes, exec and the API server work on both
/// sides.
pub fn network_partition(stage: &TestStage) -> Result<()> {
    let pods = stage.cluster.pods()?;
    let [a, b, c] = pods.as_slice() else {
        anyhow::bail!("three pods")
    };
    let cut = stage.faults.partition(&[a, b], &[c])?;
    stage.wait_for_wsrep_status("the majority goes on", &[0, 1], |wsrep| {
        wsrep.cluster_status == "Primary" && wsrep.cluster_size == 2
    })?;
    stage.wait_for_wsrep_status("the minority stops", &[2], |wsrep| {
        wsrep.cluster_status == "non-Primary" && !wsrep.is_ready
    })?;
    let seen = stage.expect_status(&ExpectedStatus {
        exit_code: 3,
        required_codes: &["MDB211", "MDB223"],
        forbidden_codes: &["MDB201", "MDB203", "MDB212"],
        table_texts: &["db-2", "non-Primary"],
    })?;
    cut.into_iter().try_for_each(ActiveFault::heal)?;
    stage.record_status_findings("a network partition between pods, 2 and 1", &seen)
}

/// `pc.bootstrap` on the smaller side of a network partition, while the larger one runs: two
/// primary components with one UUID.
pub fn split_brain(stage: &TestStage) -> Result<()> {
    let pods = stage.cluster.pods()?;
    let [a, b, c] = pods.as_slice() else {
        anyhow::bail!("three pods")
    };
    let cut = stage.faults.partition(&[a], &[b, c])?;
    stage.wait_for_wsrep_status("the minority stops", &[0], |wsrep| {
        wsrep.cluster_status == "non-Primary"
    })?;
    force_primary_component(stage, 0)?;
    stage.wait_for_wsrep_status("the minority is Primary too", &[0], |wsrep| {
        wsrep.cluster_status == "Primary" && wsrep.cluster_size == 1 && wsrep.is_ready
    })?;
    stage.wait_for_wsrep_status("the majority stays Primary", &[1, 2], |wsrep| {
        wsrep.cluster_status == "Primary" && wsrep.cluster_size == 2
    })?;
    let uuids = [
        stage.wsrep_status(0)?.state_uuid,
        stage.wsrep_status(1)?.state_uuid,
    ];
    ensure!(
        uuids[0] == uuids[1],
        "the state UUIDs should be equal: {uuids:?}"
    );
    let expected = ExpectedStatus {
        exit_code: 3,
        required_codes: &["MDB203"],
        forbidden_codes: &["MDB205", "MDB211"],
        table_texts: &["db-0"],
    };
    stage.expect_status(&expected)?;
    // The two components do not merge when the network is healed.
    cut.into_iter().try_for_each(ActiveFault::heal)?;
    thread::sleep(Duration::from_secs(8));
    let seen = stage
        .expect_status(&expected)
        .context("after the network was healed")?;
    stage.record_status_findings(
        "`pc.bootstrap` on the smaller side of a cut; the network is whole again",
        &seen,
    )
}

/// Makes a member's Galera component the primary component, by setting `pc.bootstrap`.
pub fn force_primary_component(stage: &TestStage, ordinal: u32) -> Result<()> {
    // 11.8 has a variable for each option, and `wsrep_provider_options` is read-only there.
    let sql = match stage.cluster.shape.version {
        MariadbSeries::V10_11 => "SET GLOBAL wsrep_provider_options='pc.bootstrap=YES'",
        _ => "SET GLOBAL wsrep_provider_pc_bootstrap=ON",
    };
    stage.cluster.sql(ordinal, sql).map(drop)
}

/// A member with a row of its own is voted out; its server keeps running, and the probes of this
/// set succeed.
pub fn zombie(stage: &TestStage) -> Result<()> {
    let mut other = stage.cluster.connect_writer(&stage.cluster.pod(0)?)?;
    other.query_drop("CREATE OR REPLACE TABLE trial.voted (id INT PRIMARY KEY)")?;
    stage.cluster.sql(
        2,
        "SET SESSION wsrep_on=OFF; INSERT INTO trial.voted VALUES (1)",
    )?;
    other.query_drop("INSERT INTO trial.voted VALUES (1)")?;
    stage.wait_for_wsrep_status("the member is out", &[2], |wsrep| {
        wsrep.cluster_status == "Disconnected"
    })?;
    stage.wait_for_wsrep_status("the others go on", &[0, 1], |wsrep| {
        wsrep.cluster_status == "Primary" && wsrep.cluster_size == 2
    })?;
    ensure!(stage.cluster.pod(2)?.is_ready, "the probes have failed");
    let seen = stage.expect_status(&ExpectedStatus {
        exit_code: 3,
        required_codes: &["MDB118"],
        forbidden_codes: &["MDB211", "MDB203"],
        table_texts: &["db-2", "Disconnected"],
    })?;
    stage
        .faults
        .delete_pods(&stage.cluster.namespace, &["db-2"])?;
    stage.record_status_findings(
        "db-2 is voted out; its server lives on, and its probes are green",
        &seen,
    )
}

/// A user deletes the PVC of a running pod: it exists only as long as the pod.
pub fn claim_deleted(stage: &TestStage) -> Result<()> {
    stage
        .cluster
        .kubectl(&["delete", "pvc", "data-db-2", "--wait=false"])?;
    wait_until("the claim is marked", DEFAULT_WAIT_TIMEOUT, || {
        let claim = stage.cluster.get_object("pvc/data-db-2")?;
        claim["metadata"]["deletionTimestamp"]
            .as_str()
            .map(drop)
            .context("no deletion timestamp")
    })?;
    stage.cluster.check_health()?;
    let seen = stage.expect_status(&ExpectedStatus {
        exit_code: 3,
        required_codes: &["MDB411"],
        forbidden_codes: &["MDB412"],
        table_texts: &["data-db-2"],
    })?;
    stage.record_status_findings("somebody deletes the volume claim of a running pod", &seen)
}

/// A set that deletes volumes when it is scaled in; the cluster is healthy.
pub fn scaling_in_deletes(stage: &TestStage) -> Result<()> {
    let policy = |when: &str| {
        let patch = json!({"spec": {"persistentVolumeClaimRetentionPolicy": {"whenScaled": when}}})
            .to_string();
        stage
            .cluster
            .kubectl(&["patch", "sts", "db", "--type=merge", "-p", &patch])
            .map(drop)
    };
    policy("Delete")?;
    let set =
        stage.cluster.get_object("sts/db")?["spec"]["persistentVolumeClaimRetentionPolicy"].clone();
    ensure!(
        set == json!({"whenDeleted": "Retain", "whenScaled": "Delete"}),
        "{set}"
    );
    stage.expect_status(&ExpectedStatus {
        exit_code: 0,
        required_codes: &["MDB136"],
        forbidden_codes: &["MDB411"],
        table_texts: &["whenScaled"],
    })?;
    policy("Retain")
}

/// On a slow network an SST takes longer than the startup probe of the joiner allows: `status`
/// reports it before the kubelet kills the joiner, and after.
pub fn joiner_that_its_probe_kills(stage: &TestStage) -> Result<()> {
    let probe = json!([
        {"op": "replace", "path": "/spec/updateStrategy", "value": {"type": "OnDelete"}},
        {"op": "replace", "path": "/spec/template/spec/containers/0/startupProbe/failureThreshold", "value": 22},
    ]);
    stage.cluster.kubectl(&[
        "patch",
        "sts",
        "db",
        "--type=json",
        "-p",
        &probe.to_string(),
    ])?;
    stage
        .cluster
        .exec(2, "rm /var/lib/mysql/grastate.dat", "")?;
    let slow = stage
        .faults
        .throttle_link(stage.cluster.pod(2)?.node()?, "4mbit")?;
    stage
        .faults
        .delete_pods(&stage.cluster.namespace, &["db-2"])?;
    let forecast = ExpectedStatus {
        exit_code: 0,
        required_codes: &["MDB216", "MDB220"],
        forbidden_codes: &["MDB128"],
        table_texts: &["db-2", "by rsync"],
    };
    wait_until("the end is foretold", DEFAULT_WAIT_TIMEOUT, || {
        let seen = stage.expect_status(&forecast)?;
        let transfer = &seen.document["galera"]["transfers"][0];
        ensure!(
            transfer["joiner"] == "db-2" && transfer["donor"].is_string(),
            "{transfer}"
        );
        ensure!(
            transfer["secondsLeft"]
                .as_u64()
                .is_some_and(|left| left > 45),
            "{transfer}"
        );
        Ok(())
    })?;
    ensure!(
        stage.cluster.pod(2)?.restarts == 0,
        "the kubelet was faster than the forecast"
    );
    wait_until("the kubelet has ended it", Duration::from_secs(120), || {
        let pod = stage.cluster.pod(2)?;
        ensure!(pod.restarts > 0, "{pod:?}");
        Ok(())
    })?;
    let events =
        stage
            .cluster
            .kubectl(&["get", "events", "--field-selector=involvedObject.name=db-2"])?;
    ensure!(events.contains("failed startup probe"), "{events}");
    let seen = stage.expect_status(&ExpectedStatus {
        exit_code: 3,
        required_codes: &["MDB128"],
        forbidden_codes: &["MDB201"],
        table_texts: &["db-2"],
    })?;
    slow.heal()?;
    stage.record_status_findings(
        "a full copy takes longer than the startup probe of its joiner lasts (foretold as MDB220)",
        &seen,
    )
}
