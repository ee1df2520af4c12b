//! Every operation on sets as users really write them, checked against rules for any cluster: a
//! refusal comes before any change, a success keeps every acknowledged row and the set as it was,
//! and an unfinished operation can be resumed or aborted.

use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use bed::testing::oracle;
use bed::testing::run::ProcessOutput;
use bed::testing::shape::mix::{DataLocation, StartCommand};
use bed::testing::shape::{CLIENT_SERVICE, ClusterKind, HabitMix, ManifestSource, WRITER_DATABASE};
use bed::testing::writers::{AcknowledgedRows, WriteTarget, Writers};
use serde_json::{Value, json};

use crate::operations::{describe_output, get_stateful_set, run_expecting_exit};
use crate::stage::{DEFAULT_WAIT_TIMEOUT, TestStage};
use crate::upgrade::LONG_POD_TIMEOUT_FLAG;

/// A pod after the other, each killed at the end of its grace period, on a busy machine.
const LIMIT: Duration = Duration::from_secs(500);

/// The set, without the fields that an operation is asked to change.
#[derive(Debug, PartialEq)]
struct Form {
    replicas: Value,
    spec: Value,
    pods: Vec<String>,
}

/// Runs every operation on one set.
pub fn keep_every_row(stage: &TestStage) -> Result<()> {
    let ManifestSource::Mix(mix) = stage.cluster.shape.source else {
        bail!("this shape has no habits")
    };
    let kind = stage.cluster.shape.kind;
    let members = stage.cluster.shape.members;
    eprintln!("         {kind:?} of {members}: {mix}");
    let more = (members + 1).to_string();
    let as_many = members.to_string();
    let image = stage.upgrade_images.other.image.as_str();
    let mut said = Vec::new();
    for args in [
        &["restart", "db"][..],
        &["upgrade", "db", "--image", image],
        &["scale", "db", "--replicas", &more],
        &["scale", "db", "--replicas", &as_many],
        &["pvc", "prune", "db"],
        &["stop", "db"],
    ] {
        said.push(play(stage, mix, args)?);
    }
    if kind == ClusterKind::Galera && !mix.loses_data() {
        said.push(recovered(stage, mix)?);
    }
    stage.record_message(
        &format!("none: every operation on a set with habits ({mix})"),
        &said.join("; "),
    )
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

/// Runs one operation on a healthy cluster with rows of its own. Returns the result.
fn play(stage: &TestStage, mix: HabitMix, args: &[&str]) -> Result<String> {
    let acknowledged = write(stage)?;
    let before = form(stage)?;
    let ended = run(stage, args)?;
    let name = args
        .iter()
        .filter(|arg| !arg.contains('/') && **arg != "db")
        .copied()
        .collect::<Vec<_>>()
        .join(" ");
    eprintln!(
        "         {name}: exit {:?}: {}",
        ended.code,
        first_line(&ended)
    );
    let context = || format!("{args:?} on {mix}: {}", describe_output(&ended));
    match ended.code {
        Some(0) if args[0] == "stop" => {
            ensure!(form(stage)?.pods.is_empty(), "pods are left: {}", context());
            // The rows are checked when the cluster runs again.
            let started = run(stage, &["start", "db"])?;
            ensure!(
                started.code == Some(0),
                "it does not start again: {}",
                describe_output(&started)
            );
            holds(stage, &before, &acknowledged).with_context(context)?;
        }
        Some(0) => {
            let after = form(stage)?;
            let expected = Form {
                replicas: after.replicas.clone(),
                pods: after.pods.clone(),
                ..before
            };
            holds(stage, &expected, &acknowledged).with_context(context)?;
        }
        Some(5) if !is_unfinished(stage)? => {
            ensure!(
                mix.may_refuse(
                    stage.cluster.shape.kind,
                    stage.cluster.shape.members,
                    args[0]
                ),
                "an ordinary set is refused: {}",
                context()
            );
            ensure!(
                form(stage)? == before,
                "it was refused, and something has changed: {}",
                context()
            );
            holds(stage, &before, &acknowledged).with_context(context)?;
        }
        _ => {
            ensure!(
                mix.program == StartCommand::IgnoresSignals,
                "it did not come to an end: {}",
                context()
            );
            led_on(stage).with_context(context)?;
            let expected = Form {
                pods: form(stage)?.pods,
                ..before
            };
            holds(stage, &expected, &acknowledged).with_context(context)?;
        }
    }
    Ok(format!("`{name}`: exit {}", ended.code.unwrap_or(-1)))
}

/// The set is scaled to 0 by hand, and `galera recover` starts it again.
fn recovered(stage: &TestStage, mix: HabitMix) -> Result<String> {
    let acknowledged = write(stage)?;
    let before = form(stage)?;
    let members = stage.cluster.shape.members.to_string();
    // A left-over volume with an unknown position would count as that of a member: the user deletes
    // it.
    let left = format!("{}-db-{members}", stage.cluster.shape.layout().claim_name);
    stage
        .cluster
        .kubectl(&["delete", "pvc", &left, "--ignore-not-found"])?;
    // Scaled to 0 by hand: the plugin has not recorded which member stopped last.
    stage
        .cluster
        .kubectl(&["scale", "statefulset/db", "--replicas=0"])?;
    bed::testing::run::wait_until("no pod is left", LIMIT, || {
        ensure!(form(stage)?.pods.is_empty(), "pods are left");
        Ok(())
    })?;
    let ended = run(stage, &["galera", "recover", "db", "--replicas", &members])?;
    eprintln!(
        "         galera recover: exit {:?}: {}",
        ended.code,
        first_line(&ended)
    );
    if ended.code == Some(5)
        && mix.may_refuse(ClusterKind::Galera, stage.cluster.shape.members, "recover")
    {
        ensure!(
            !is_unfinished(stage)?,
            "refused, and an unfinished operation is left: {}",
            describe_output(&ended)
        );
        return Ok("`galera recover`: exit 5".to_owned());
    }
    ensure!(
        ended.code == Some(0),
        "it is not recovered: {mix}: {}",
        describe_output(&ended)
    );
    holds(stage, &before, &acknowledged)?;
    Ok("`galera recover`: exit 0".to_owned())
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

/// Aborts the operation or, where that is no longer possible, resumes it.
fn led_on(stage: &TestStage) -> Result<()> {
    let back = run(stage, &["operation", "abort", "db"])?;
    if back.code != Some(0) {
        let on = run(stage, &["operation", "resume", "db"])?;
        ensure!(
            on.code == Some(0),
            "neither abort nor resume succeeds: {}\n{}",
            describe_output(&back),
            describe_output(&on)
        );
    }
    ensure!(!is_unfinished(stage)?, "it is locked");
    Ok(())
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
    // `upgrade` changes the server's image, also in other containers that use it.
    for one in spec["template"]["spec"]["containers"]
        .as_array_mut()
        .into_iter()
        .flatten()
    {
        if one["image"]
            .as_str()
            .is_some_and(|image| image.starts_with("bed.local/mariadb:"))
        {
            one["image"] = json!("");
        }
    }
    spec["updateStrategy"]["rollingUpdate"] = json!(null);
    let mut pods = stage
        .cluster
        .pods()?
        .into_iter()
        .map(|pod| pod.uid)
        .collect::<Vec<_>>();
    pods.sort();
    Ok(Form {
        replicas,
        spec,
        pods,
    })
}

fn write(stage: &TestStage) -> Result<AcknowledgedRows> {
    let target = match stage.cluster.shape.kind {
        ClusterKind::Replication => WriteTarget::Service(CLIENT_SERVICE.to_owned()),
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

fn first_line(ended: &ProcessOutput) -> String {
    let text = if ended.stdout.trim().is_empty() {
        &ended.stderr
    } else {
        &ended.stdout
    };
    text.split_whitespace()
        .take(40)
        .collect::<Vec<_>>()
        .join(" ")
}
