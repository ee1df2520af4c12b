//! The state and settings of mariadb-operator, compared with the real state.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bed::testing::cluster::IS_READ_ONLY_SQL;
use bed::testing::run::wait_until;
use serde_json::{Value, json};

use crate::stage::{DEFAULT_WAIT_TIMEOUT, ExpectedStatus, TestStage};

/// The time limit for mariadb-operator's own Galera recovery, which takes 190 s on an idle machine.
pub const OPERATOR_RECOVERY_TIMEOUT: Duration = Duration::from_secs(420);

fn patch(stage: &TestStage, spec: &Value) -> Result<()> {
    let patch = json!({"spec": spec}).to_string();
    stage
        .cluster
        .kubectl(&[
            "patch",
            "mariadb.k8s.mariadb.com",
            "db",
            "--type=merge",
            "-p",
            &patch,
        ])
        .map(drop)
}

/// `status`, `reason` and `message` of a condition of an object.
fn condition(stage: &TestStage, object: &str, kind: &str) -> Result<[String; 3]> {
    let object = stage.cluster.get_object(object)?;
    let mut conditions = object["status"]["conditions"]
        .as_array()
        .into_iter()
        .flatten();
    let found = conditions
        .find(|one| one["type"] == kind)
        .with_context(|| format!("no condition {kind}"))?;
    Ok(["status", "reason", "message"]
        .map(|field| found[field].as_str().unwrap_or_default().to_owned()))
}

/// Suspends the operator, and waits until it reports that.
pub fn suspend_operator(stage: &TestStage) -> Result<()> {
    patch(stage, &json!({"suspend": true}))?;
    wait_until(
        "the operator keeps its hands off",
        DEFAULT_WAIT_TIMEOUT,
        || {
            let ready = condition(stage, "mariadb/db", "Ready")?;
            ensure!(ready[1] == "Suspended", "{ready:?}");
            Ok(())
        },
    )
    .map(drop)
}

pub fn resume_operator(stage: &TestStage) -> Result<()> {
    patch(stage, &json!({"suspend": false}))
}

/// A user suspended the operator, and forgot to resume it.
pub fn suspended(stage: &TestStage) -> Result<()> {
    suspend_operator(stage)?;
    stage.expect_status(&ExpectedStatus {
        exit_code: 0,
        required_codes: &["MDB501"],
        forbidden_codes: &["MDB201", "MDB508"],
        table_texts: &["suspend"],
    })?;
    resume_operator(stage)
}

/// The operator waits for a password that does not exist, so it creates no StatefulSet.
pub fn object_without_a_set(stage: &TestStage) -> Result<()> {
    let namespace = &stage.cluster.namespace;
    stage.cluster.apply(&[json!({
        "apiVersion": "k8s.mariadb.com/v1alpha1", "kind": "MariaDB", "metadata": {"name": "ghost"},
        "spec": {
            "rootPasswordSecretKeyRef": {"name": "nosuch", "key": "password", "generate": false},
            "storage": {"size": "1Gi"},
        },
    })])?;
    let shown = |args: &[&str], first: &str| {
        let ended = stage
            .plugin
            .run(&[&["status", "-n", namespace], args].concat())?;
        let told = format!(
            "{args:?} ended with {:?}: {}{}",
            ended.code, ended.stdout, ended.stderr
        );
        let words = |line: &str| line.split_whitespace().collect::<Vec<_>>().join(" ");
        let begins = ended
            .stdout
            .lines()
            .any(|line| words(line).starts_with(first));
        ensure!(
            ended.code == Some(3) && begins && ended.stdout.contains("MDB525"),
            "{told}"
        );
        Ok(told)
    };
    let own = shown(&["ghost"], "Critical: MariaDB ghost has no StatefulSet")?;
    let rows = shown(&["--pod-timeout=15s"], &format!("{namespace} ghost"))?;
    eprintln!("{own}\n{rows}");
    let without = stage.cluster.kubectl(&["get", "statefulset", "ghost"]);
    ensure!(without.is_err(), "the operator has created the StatefulSet");
    stage
        .cluster
        .kubectl(&["delete", "mariadb.k8s.mariadb.com", "ghost"])
        .map(drop)
}

/// Left from an earlier outage; the operator never clears the field, and does not report it.
pub fn forced_bootstrap_left(stage: &TestStage) -> Result<()> {
    patch(
        stage,
        &json!({"galera": {"recovery": {"enabled": true, "forceClusterBootstrapInPod": "db-0"}}}),
    )?;
    stage.cluster.wait_healthy(DEFAULT_WAIT_TIMEOUT)?;
    let force = stage.cluster.get_object("mariadb/db")?["spec"]["galera"]["recovery"]["forceClusterBootstrapInPod"].clone();
    ensure!(
        force == "db-0",
        "the operator has changed the field: {force}"
    );
    let seen = stage.expect_status(&ExpectedStatus {
        exit_code: 3,
        required_codes: &["MDB505"],
        forbidden_codes: &["MDB507", "MDB202"],
        table_texts: &["db-0"],
    })?;
    patch(
        stage,
        &json!({"galera": {"recovery": {"forceClusterBootstrapInPod": null}}}),
    )?;
    stage.record_status_findings(
        "`forceClusterBootstrapInPod` was forgotten in the MariaDB object",
        &seen,
    )
}

/// The bootstrap file of a recovery that failed at its end; it stays on the operator's volume for
/// configuration.
pub fn bootstrap_file_left(stage: &TestStage) -> Result<()> {
    let file = "/etc/mysql/mariadb.conf.d/1-bootstrap.cnf";
    let written = stage.cluster.exec(
        1,
        &format!(
            "printf '[galera]\\nwsrep_new_cluster=\"ON\"\\n' >{file}; mariadbd --print-defaults"
        ),
        "",
    )?;
    ensure!(
        written.stdout.contains("--wsrep_new_cluster=ON"),
        "a start would not read it: {written:?}"
    );
    stage.cluster.check_health()?;
    let seen = stage.expect_status(&ExpectedStatus {
        exit_code: 3,
        required_codes: &["MDB243"],
        forbidden_codes: &["MDB203"],
        table_texts: &["db-1"],
    })?;
    stage.cluster.exec(1, &format!("rm {file}"), "")?;
    stage.record_status_findings("the bootstrap file of an earlier recovery was left", &seen)
}

/// A dump that failed at once: the operator reports it as complete.
pub fn failed_backup_shown_complete(stage: &TestStage) -> Result<()> {
    stage.cluster.apply(&[json!({
        "apiVersion": "k8s.mariadb.com/v1alpha1", "kind": "Backup", "metadata": {"name": "nightly"},
        "spec": {
            "mariaDbRef": {"name": "db"},
            "args": ["--no-such-option"],
            "backoffLimit": 1,
            "restartPolicy": "Never",
            "storage": {"persistentVolumeClaim": {
                "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "100Mi"}},
            }},
        },
    })])?;
    wait_until("its job has failed", DEFAULT_WAIT_TIMEOUT * 2, || {
        let failed = condition(stage, "job/nightly", "Failed")?;
        ensure!(failed[0] == "True", "{failed:?}");
        Ok(())
    })?;
    wait_until(
        "the operator calls it complete",
        DEFAULT_WAIT_TIMEOUT,
        || {
            let complete = condition(stage, "backup/nightly", "Complete")?;
            ensure!(
                complete[0] == "True" && complete[1] == "JobFailed",
                "{complete:?}"
            );
            Ok(())
        },
    )?;
    stage.expect_status(&ExpectedStatus {
        exit_code: 0,
        required_codes: &["MDB603"],
        forbidden_codes: &["MDB601"],
        table_texts: &["nightly"],
    })?;
    stage
        .cluster
        .kubectl(&["delete", "backup.k8s.mariadb.com", "nightly"])
        .map(drop)
}

/// A rollout that is paused by a partition: Ready is False, and no backup starts any more.
pub fn rollout_paused(stage: &TestStage) -> Result<()> {
    let spec = stage.cluster.get_object("mariadb/db")?["spec"].clone();
    let config = spec["myCnf"].as_str().context("the object has no myCnf")?;
    patch(
        stage,
        &json!({
            "updateStrategy": {"type": "RollingUpdate", "rollingUpdate": {"partition": 2}},
            "myCnf": format!("{config}max_connections=61\n"),
        }),
    )?;
    wait_until(
        "the last pod alone is new",
        DEFAULT_WAIT_TIMEOUT * 2,
        || {
            let limit = |ordinal| stage.cluster.sql(ordinal, "SELECT @@max_connections");
            let limits = [limit(0)?, limit(1)?, limit(2)?];
            ensure!(limits == ["60", "60", "61"], "{limits:?}");
            let pods = stage.cluster.pods()?;
            let updated = condition(stage, "mariadb/db", "Updated")?;
            ensure!(
                pods.iter().all(|pod| pod.is_ready) && updated[0] == "False",
                "{pods:?} {updated:?}"
            );
            Ok(())
        },
    )?;
    stage.expect_status(&ExpectedStatus {
        exit_code: 0,
        required_codes: &["MDB133", "MDB516"],
        forbidden_codes: &["MDB201", "MDB223"],
        table_texts: &["db-2"],
    })?;
    Ok(())
}

/// Label, Service and SQL each name another primary; SQL is correct.
pub fn three_opinions_of_the_primary(stage: &TestStage) -> Result<()> {
    // Otherwise the operator corrects both within a second.
    suspend_operator(stage)?;
    stage.cluster.kubectl(&[
        "label",
        "pod",
        "db-1",
        "k8s.mariadb.com/role=primary",
        "--overwrite",
    ])?;
    let selector =
        json!({"spec": {"selector": {"statefulset.kubernetes.io/pod-name": "db-2"}}}).to_string();
    stage.cluster.kubectl(&[
        "patch",
        "service",
        "db-primary",
        "--type=merge",
        "-p",
        &selector,
    ])?;
    let read_only = [0, 1, 2].map(|ordinal| {
        stage
            .cluster
            .sql(ordinal, IS_READ_ONLY_SQL)
            .unwrap_or_default()
    });
    ensure!(
        read_only == ["0", "1", "1"],
        "by SQL the primary is not db-0: {read_only:?}"
    );
    let two = stage.cluster.pod(2)?;
    wait_until(
        "the Service leads to the replica",
        DEFAULT_WAIT_TIMEOUT,
        || {
            let slices = stage.cluster.kubectl(&[
                "get",
                "endpointslices",
                "-l",
                "kubernetes.io/service-name=db-primary",
                "-o",
                "yaml",
            ])?;
            ensure!(slices.contains(two.address()?), "{slices}");
            Ok(())
        },
    )?;
    stage.expect_status(&ExpectedStatus {
        exit_code: 3,
        required_codes: &["MDB351", "MDB514", "MDB501"],
        forbidden_codes: &["MDB302", "MDB303"],
        table_texts: &["db-0", "db-1", "db-2", "db-primary"],
    })?;
    resume_operator(stage)?;
    wait_until("the operator puts it right", DEFAULT_WAIT_TIMEOUT, || {
        let label = stage.cluster.get_object("pod/db-1")?["metadata"]["labels"]["k8s.mariadb.com/role"].clone();
        let service = stage.cluster.get_object("service/db-primary")?["spec"]["selector"]["statefulset.kubernetes.io/pod-name"].clone();
        ensure!(label == "replica" && service == "db-0", "label {label}, Service {service}");
        Ok(())
    })
    .map(drop)
}

/// A replica replicates from another replica, which does not log the transactions that it applies:
/// both threads run, the lag is 0, the operator and Kubernetes report no problem, and no new row
/// ever arrives.
pub fn replica_of_a_replica(stage: &TestStage) -> Result<()> {
    let source = format!(
        "db-2.db-internal.{}.svc.cluster.local",
        stage.cluster.namespace
    );
    stage.cluster.sql(
        1,
        &format!("STOP SLAVE; CHANGE MASTER TO MASTER_HOST='{source}'; START SLAVE"),
    )?;
    wait_until("both threads run", DEFAULT_WAIT_TIMEOUT, || {
        let status = stage.cluster.sql(1, "SHOW ALL SLAVES STATUS")?;
        ensure!(
            status.contains(&source) && status.matches("\tYes\t").count() >= 2,
            "{status}"
        );
        Ok(())
    })?;
    stage
        .cluster
        .sql(0, "CREATE TABLE trial.unheard (id INT PRIMARY KEY)")?;
    wait_until("the other replica has it", DEFAULT_WAIT_TIMEOUT, || {
        stage
            .cluster
            .sql(2, "SELECT COUNT(*) FROM trial.unheard")
            .map(drop)
    })?;
    let missing = stage.cluster.sql(1, "SELECT COUNT(*) FROM trial.unheard");
    ensure!(missing.is_err(), "the replica has the table");
    ensure!(stage.cluster.pod(1)?.is_ready, "the probes have failed");
    stage.expect_status(&ExpectedStatus {
        exit_code: 3,
        required_codes: &["MDB335"],
        forbidden_codes: &["MDB303", "MDB341"],
        table_texts: &["db-1", "db-2"],
    })?;
    Ok(())
}

/// All servers die at once and have lost their saved view. The operator detects this, reads
/// positions and bootstraps; meanwhile `status` shows the outage and the running recovery.
pub fn recovers_by_itself(stage: &TestStage) -> Result<()> {
    for ordinal in 0..3 {
        stage
            .cluster
            .exec(ordinal, "rm /var/lib/mysql/gvwstate.dat", "")?;
    }
    stage.faults.kill_servers(&stage.cluster.pods()?)?;
    wait_until("the operator begins", DEFAULT_WAIT_TIMEOUT * 2, || {
        let galera = condition(stage, "mariadb/db", "GaleraReady")?;
        ensure!(galera[0] == "False", "{galera:?}");
        Ok(())
    })?;
    stage.expect_status(&ExpectedStatus {
        exit_code: 3,
        required_codes: &["MDB507"],
        forbidden_codes: &["MDB203", "MDB508"],
        table_texts: &["db"],
    })?;
    stage.cluster.wait_healthy(OPERATOR_RECOVERY_TIMEOUT)?;
    let recovery = stage.cluster.get_object("mariadb/db")?["status"]["galeraRecovery"].clone();
    ensure!(
        recovery.is_object(),
        "the operator has not recovered it: {recovery}"
    );
    // The recovery stays in the operator's status, and means nothing any more.
    stage.expect_status(&ExpectedStatus {
        exit_code: 0,
        forbidden_codes: &["MDB507", "MDB505"],
        ..ExpectedStatus::default()
    })?;
    Ok(())
}
