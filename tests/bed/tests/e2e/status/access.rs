//! Permissions, accounts, and secrets that must not leak.

use std::collections::BTreeSet;
use std::fs;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use bed::testing::audit::AuditLogCursor;
use bed::testing::cluster::PodInfo;
use bed::testing::user::{READ_PERMISSIONS, create_user};
use mysql::prelude::Queryable;

use crate::stage::{ExpectedStatus, TestStage, ensure_status_matches};

/// Every permission but exec: `status` shows the data of the API server, and names the missing
/// permission.
pub fn no_right_to_exec(stage: &TestStage) -> Result<()> {
    let kubeconfig = create_user(
        &stage.cluster,
        "reader",
        &READ_PERMISSIONS,
        &stage.artifacts_folder,
    )?;
    let reader = stage.plugin.with_kubeconfig(&kubeconfig);
    let seen = reader.status(&stage.cluster, &[])?;
    ensure_status_matches(
        &seen,
        &ExpectedStatus {
            exit_code: 8,
            required_codes: &["MDB902"],
            forbidden_codes: &["MDB201", "MDB202"],
            table_texts: &["pods/exec", "db-0", "db-1", "db-2"],
        },
    )
}

/// The password was changed by SQL, and the environment of the container has the old one.
pub fn wrong_root_password(stage: &TestStage) -> Result<()> {
    // This connection stays usable while the probes and the plugin are refused.
    let mut server = stage.cluster.connect(&stage.cluster.pod(0)?)?;
    server.query_drop("ALTER USER root@localhost IDENTIFIED BY 'changed by sql'")?;
    let refused = stage.cluster.sql(1, "SELECT 1");
    let seen = stage.plugin.status(&stage.cluster, &["--pod-timeout=15s"]);
    // Restore the password first: the probes fail meanwhile.
    server
        .exec_drop(
            "ALTER USER root@localhost IDENTIFIED BY ?",
            (&stage.cluster.secrets.root,),
        )
        .or_else(|_| {
            server.query_drop(format!(
                "ALTER USER root@localhost IDENTIFIED BY '{}'",
                stage.cluster.secrets.root
            ))
        })?;
    let why = refused.err().context("the old password still works")?;
    ensure!(
        format!("{why:#}").contains("1045"),
        "refused for another reason: {why:#}"
    );
    let seen = seen?;
    ensure_status_matches(
        &seen,
        &ExpectedStatus {
            exit_code: 4,
            required_codes: &["MDB903"],
            forbidden_codes: &["MDB201", "MDB202"],
            table_texts: &["db-0", "db-1", "db-2"],
        },
    )?;
    stage.record_status_findings(
        "the password of root is another one than the Secret says",
        &seen,
    )
}

/// Wrong name, wrong namespace, an empty namespace: one sentence each, and no verdict.
pub fn nothing_there(stage: &TestStage) -> Result<()> {
    let namespace = stage.cluster.namespace.as_str();
    for (args, exit, says) in [
        (vec!["status", "sts/dbx", "-n", namespace], 1, "dbx"),
        (
            vec!["status", "db", "-n", "no-such-namespace"],
            1,
            "no-such-namespace",
        ),
        (vec!["status", "-n", "kube-public"], 1, "kube-public"),
    ] {
        let ended = stage.plugin.run(&args)?;
        ensure!(
            ended.code == Some(exit),
            "`{}` ended with {:?}: {}{}",
            args.join(" "),
            ended.code,
            ended.stdout,
            ended.stderr
        );
        ensure!(
            ended.stderr.contains(says),
            "`{}` does not name {says}: {}",
            args.join(" "),
            ended.stderr
        );
    }
    Ok(())
}

/// No password in any argument list, in the audit log of the API server, or in what is printed.
pub fn secrets_stay_secret(stage: &TestStage) -> Result<()> {
    let audit = AuditLogCursor::from_now(stage.cluster.bed.layout())?;
    let pods = stage.cluster.pods()?;
    let done = AtomicBool::new(false);
    let (printed, lines) = thread::scope(|scope| {
        let watcher = scope.spawn(|| collect_command_lines(stage, &pods, &done));
        let printed = run_often(stage);
        done.store(true, Ordering::Relaxed);
        (printed, watcher.join())
    });
    let printed = printed?;
    let lines = lines.map_err(|_| anyhow::anyhow!("the watcher died"))?;
    ensure!(
        lines.iter().any(|line| line.contains("mariadb\0")),
        "no client of the plugin was ever seen: {lines:?}"
    );
    let audited = audit.read_new_lines()?;
    ensure!(
        audited.contains(&format!(
            "/namespaces/{}/pods/db-0/exec",
            stage.cluster.namespace
        )),
        "the audit log holds no exec"
    );
    for secret in stage.cluster.secrets.all() {
        ensure!(!printed.contains(secret), "a password was printed");
        ensure!(!audited.contains(secret), "a password is in the audit log");
        let leak = lines.iter().find(|line| line.contains(secret));
        ensure!(
            leak.is_none(),
            "a password is in an argument list: {leak:?}"
        );
    }
    Ok(())
}

fn run_often(stage: &TestStage) -> Result<String> {
    let began = Instant::now();
    let mut printed = String::new();
    while began.elapsed() < Duration::from_secs(4) {
        for form in ["table", "wide", "json"] {
            let ended = stage.plugin.run(&[
                "status",
                "sts/db",
                "-n",
                &stage.cluster.namespace,
                "-o",
                form,
                "--pod-timeout=15s",
            ])?;
            ensure!(
                ended.code == Some(0),
                "status ended with {:?}: {}",
                ended.code,
                ended.stderr
            );
            printed.push_str(&ended.stdout);
            printed.push_str(&ended.stderr);
        }
    }
    Ok(printed)
}

/// Collects the command lines of all processes in `pods`, repeatedly, until `done` is set.
pub fn collect_command_lines(
    stage: &TestStage,
    pods: &[PodInfo],
    done: &AtomicBool,
) -> BTreeSet<String> {
    let mut lines = BTreeSet::new();
    while !done.load(Ordering::Relaxed) {
        for pid in pods
            .iter()
            .flat_map(|pod| stage.faults.pod_pids(pod).unwrap_or_default())
        {
            if let Ok(line) = fs::read(format!("/proc/{pid}/cmdline")) {
                lines.insert(String::from_utf8_lossy(&line).into_owned());
            }
        }
    }
    lines
}
