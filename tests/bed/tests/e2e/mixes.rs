//! A restore on sets as users really write them. It keeps every acknowledged row, and leaves the
//! set as it was.

use std::thread;
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use bed::testing::oracle;
use bed::testing::run::ProcessOutput;
use bed::testing::shape::mix::{DataLocation, StartCommand};
use bed::testing::shape::{CLIENT_SERVICE, ClusterKind, ManifestSource, WRITER_DATABASE};
use bed::testing::writers::{AcknowledgedRows, WriteTarget, Writers};
use serde_json::{Value, json};

use crate::operations::{describe_output, get_stateful_set, run_expecting_exit};
use crate::stage::{DEFAULT_WAIT_TIMEOUT, TestStage};
use crate::upgrade::LONG_POD_TIMEOUT_FLAG;

/// A pod after the other, each killed at the end of its grace period, on a busy machine.
const LIMIT: Duration = Duration::from_secs(500);

/// The set, without the fields that an operation is asked to change.
struct Form {
    replicas: Value,
    spec: Value,
}

/// A snapshot replaces the files of a set from which a table was dropped.
pub fn restored(stage: &TestStage) -> Result<()> {
    let ManifestSource::Mix(mix) = stage.cluster.shape.source else {
        bail!("this shape has no habits")
    };
    eprintln!(
        "         {:?} of {}: {mix}",
        stage.cluster.shape.kind, stage.cluster.shape.members
    );
    let acknowledged = write(stage)?;
    let before = form(stage)?;
    let has_claims = !matches!(mix.data, DataLocation::EmptyDir | DataLocation::HostPath);
    run_expecting_exit(
        stage,
        &[
            "backup",
            "create",
            "db",
            "--to",
            "volumesnapshot/monday",
            LONG_POD_TIMEOUT_FLAG,
        ],
        if has_claims { 0 } else { 5 },
    )?;
    if has_claims {
        stage
            .cluster
            .sql(0, &format!("DROP TABLE {WRITER_DATABASE}.w0"))?;
        let restore = |method| {
            run(
                stage,
                &[
                    "restore",
                    "db",
                    "--method",
                    method,
                    "--from",
                    "volumesnapshot/monday",
                ],
            )
        };
        let mut ended = restore("physical")?;
        // Such a Galera cluster cannot be bootstrapped.
        if mix.program == StartCommand::DefaultsFile && ended.stdout.contains("MDB764") {
            ended = restore("logical")?;
        }
        ensure!(ended.code == Some(0), "{mix}: {}", describe_output(&ended));
    }
    holds(stage, &before, &acknowledged)
}

fn run(stage: &TestStage, args: &[&str]) -> Result<ProcessOutput> {
    stage.plugin.run_within(
        &[
            args,
            &["-n", &stage.cluster.namespace, "--yes", "--pod-timeout=15s"],
        ]
        .concat(),
        LIMIT,
    )
}

pub fn is_unfinished(stage: &TestStage) -> Result<bool> {
    let journals = stage.cluster.kubectl(&[
        "get",
        "configmaps",
        "-l",
        "app.kubernetes.io/managed-by=kubectl-mariadb",
        "-o",
        "json",
    ])?;
    let journals: Value = serde_json::from_str(&journals)?;
    Ok(journals["items"]
        .as_array()
        .into_iter()
        .flatten()
        .any(|journal| !journal["data"]["current"].is_null()))
}

/// The cluster is healthy, with every row, and the set is the same.
fn holds(stage: &TestStage, before: &Form, acknowledged: &AcknowledgedRows) -> Result<()> {
    let now = form(stage)?;
    let members = u32::try_from(now.replicas.as_u64().unwrap_or_default())?;
    let cluster = stage.cluster.with_members(members);
    cluster.wait_healthy(DEFAULT_WAIT_TIMEOUT)?;
    oracle::check_final_state(&cluster, acknowledged)?;
    ensure!(
        now.spec == before.spec,
        "the set is another one:\n{}\n{}",
        before.spec,
        now.spec
    );
    ensure!(
        now.replicas == before.replicas,
        "{} replicas instead of {}",
        now.replicas,
        before.replicas
    );
    let left =
        stage
            .cluster
            .kubectl(&["get", "jobs", "-l", "kubectl-mariadb/helper", "-o", "name"])?;
    ensure!(left.trim().is_empty(), "left: {left}");
    Ok(())
}

fn form(stage: &TestStage) -> Result<Form> {
    let set = get_stateful_set(stage)?;
    let mut spec = set["spec"].clone();
    let replicas = spec["replicas"].take();
    spec["updateStrategy"]["rollingUpdate"] = json!(null);
    Ok(Form { replicas, spec })
}

fn write(stage: &TestStage) -> Result<AcknowledgedRows> {
    let target = match stage.cluster.shape.kind {
        ClusterKind::Replication => WriteTarget::ServiceWithRoot(CLIENT_SERVICE.to_owned()),
        _ => WriteTarget::Any,
    };
    let writers = Writers::start(
        &stage.cluster,
        &target,
        2,
        &stage.artifacts_folder.join("acknowledged"),
    )?;
    thread::sleep(Duration::from_secs(1));
    let written = writers.stop()?;
    ensure!(
        written.acknowledged.row_count() > 0,
        "not a row was written: {written:?}"
    );
    Ok(written.acknowledged)
}
