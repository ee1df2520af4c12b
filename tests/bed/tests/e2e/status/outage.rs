//! Galera after the loss of all members at once.

use std::thread;
use std::time::Duration;

use anyhow::{Result, ensure};
use bed::testing::run::wait_until;

use crate::stage::{DEFAULT_WAIT_TIMEOUT, ExpectedStatus, TestStage};

/// All members die at once, and one of them has no pod any more. The others wait for it, and since
/// none of them is Ready, Kubernetes never creates that pod in an ordered set: the outage does not
/// end by itself.
pub fn limbo(stage: &TestStage) -> Result<()> {
    // A finalizer keeps the pod until the controller knows that the other two are not Ready.
    let hold = |finalizers: &str| {
        let patch = format!(r#"{{"metadata":{{"finalizers":{finalizers}}}}}"#);
        stage
            .cluster
            .kubectl(&["patch", "pod", "db-2", "--type=merge", "--patch", &patch])
    };
    hold(r#"["bed.local/hold"]"#)?;
    // A frozen server does not receive the signal to stop, so it does not leave the cluster
    // cleanly, and the others notice only after 5 s. The kubelet restarts no container of a pod
    // that is being deleted.
    let frozen = stage
        .faults
        .pause_process(&stage.cluster.pod(2)?, "mariadbd")?;
    stage
        .cluster
        .kubectl(&["delete", "pod", "db-2", "--wait=false"])?;
    thread::sleep(Duration::from_secs(1));
    stage.faults.kill_servers(&stage.cluster.pods()?)?;
    frozen.heal()?;
    let unready = wait_until("the other two are not Ready", DEFAULT_WAIT_TIMEOUT, || {
        ensure!(
            stage
                .cluster
                .pods()?
                .iter()
                .all(|pod| pod.name == "db-2" || !pod.is_ready),
            "they are"
        );
        Ok(())
    });
    hold("null")?;
    unready?;
    wait_until("the third pod is gone", DEFAULT_WAIT_TIMEOUT, || {
        ensure!(stage.cluster.pods()?.len() == 2, "it is still there");
        Ok(())
    })?;
    // A server that did not wait for db-2 would exit after 34 s.
    wait_until(
        "two servers listen on the group port only",
        DEFAULT_WAIT_TIMEOUT,
        || {
            for ordinal in [0, 1] {
                let listening = stage
                    .cluster
                    .exec(ordinal, "cat /proc/net/tcp /proc/net/tcp6", "")?
                    .stdout;
                ensure!(
                    listens(&listening, 4567) && !listens(&listening, 3306),
                    "db-{ordinal}: {listening}"
                );
                let view = stage
                    .cluster
                    .exec(ordinal, "grep -c ^member: /var/lib/mysql/gvwstate.dat", "")?
                    .stdout;
                ensure!(
                    view.trim() == "3",
                    "db-{ordinal} remembers {} members",
                    view.trim()
                );
            }
            Ok(())
        },
    )?;
    let seen = stage.expect_status(&ExpectedStatus {
        exit_code: 3,
        required_codes: &["MDB103", "MDB214", "MDB202"],
        forbidden_codes: &["MDB215"],
        table_texts: &["db-2"],
    })?;
    stage.record_status_findings(
        "all die at once, and db-2 has no pod any more: the others wait for it for ever",
        &seen,
    )
}

/// All members die at once and have lost their saved view: without a primary component, each start
/// fails.
pub fn crash_loop(stage: &TestStage) -> Result<()> {
    let view = format!("rm {}/gvwstate.dat", stage.cluster.shape.layout().datadir);
    for ordinal in 0..3 {
        ensure!(
            stage.cluster.exec(ordinal, &view, "")?.is_success(),
            "db-{ordinal} has no gvwstate.dat"
        );
    }
    stage.faults.kill_servers(&stage.cluster.pods()?)?;
    wait_until(
        "a container waits for its next start",
        DEFAULT_WAIT_TIMEOUT * 2,
        || {
            let pods = stage.cluster.pods()?;
            ensure!(
                pods.iter()
                    .any(|pod| pod.container_state.contains("CrashLoopBackOff")),
                "{pods:?}"
            );
            Ok(())
        },
    )?;
    let expected = ExpectedStatus {
        exit_code: 3,
        required_codes: &["MDB111", "MDB202"],
        forbidden_codes: &["MDB214"],
        table_texts: &["db-0", "db-1", "db-2"],
    };
    wait_until("that is what is said", DEFAULT_WAIT_TIMEOUT * 3, || {
        stage.expect_status(&expected).map(drop)
    })?;
    let pods = stage.cluster.pods()?;
    ensure!(
        pods.iter().all(|pod| !pod.is_ready && pod.restarts > 0),
        "they came back: {pods:?}"
    );
    let seen = stage
        .plugin
        .status(&stage.cluster, &["--pod-timeout=15s"])?;
    stage.record_status_findings(
        "all die at once and have forgotten their last view: they crash-loop",
        &seen,
    )
}

/// All members die at once and restart with the plain start of the official image: they form one
/// cluster again, without a comparison of their positions.
pub fn zero_uuid(stage: &TestStage) -> Result<()> {
    stage.faults.kill_servers(&stage.cluster.pods()?)?;
    let zero = "00000000-0000-0000-0000-000000000000";
    stage.wait_for_wsrep_status(
        "the members are Primary and Synced again",
        &[0, 1, 2],
        |wsrep| {
            wsrep.cluster_status == "Primary"
                && wsrep.local_state == "Synced"
                && wsrep.is_ready
                && wsrep.state_uuid == zero
        },
    )?;
    wait_until("Kubernetes shows green", DEFAULT_WAIT_TIMEOUT, || {
        ensure!(
            stage.cluster.pods()?.iter().all(|pod| pod.is_ready),
            "not yet"
        );
        Ok(())
    })?;
    let seen = stage.expect_status(&ExpectedStatus {
        exit_code: 3,
        required_codes: &["MDB207"],
        forbidden_codes: &["MDB203", "MDB205"],
        table_texts: &["db-0"],
    })?;
    stage.record_status_findings(
        "all die at once and form a cluster again by themselves, with a state UUID of zeros",
        &seen,
    )
}

/// Whether a kernel table of sockets has a listener on `port`.
fn listens(table: &str, port: u16) -> bool {
    let local = format!(":{port:04X}");
    table.lines().any(|line| {
        let mut fields = line.split_whitespace().skip(1);
        fields
            .next()
            .is_some_and(|address| address.ends_with(&local))
            && fields.nth(1) == Some("0A")
    })
}
