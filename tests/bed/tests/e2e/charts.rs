//! What Helm charts bring with them: a bootstrap switch in a generated file, a strict
//! PodDisruptionBudget, and server-side apply.

use anyhow::{Result, ensure};
use serde_json::json;

use crate::operations::{describe_output, run_expecting_exit, stdout_contains};
use crate::stage::{DEFAULT_WAIT_TIMEOUT, ExpectedStatus, TestStage};
use crate::upgrade::{LONG_POD_TIMEOUT_FLAG, ensure_cluster_intact, run_under_load};

/// The pod that bootstrapped a fresh cluster can be restarted, also under a budget that allows no
/// eviction, and then has no switch any more.
pub fn restart_after_install(stage: &TestStage) -> Result<()> {
    let expect_codes = |required_codes: &[&str], forbidden_codes: &[&str]| {
        stage.expect_status(&ExpectedStatus {
            exit_code: 0,
            required_codes,
            forbidden_codes,
            table_texts: &["db-0"],
        })
    };
    expect_codes(&["MDB258"], &["MDB243"])?;

    let strict = json!({"spec": {"maxUnavailable": 0}}).to_string();
    let cluster = &stage.cluster;
    cluster.kubectl(&["patch", "pdb/db", "--type=merge", "-p", &strict])?;
    cluster.kubectl(&[
        "wait",
        "pdb/db",
        "--for=jsonpath={.status.desiredHealthy}=3",
    ])?;

    let written = run_under_load(stage, || {
        let restart = ["restart", "db", "--pod=db-0", "-y", LONG_POD_TIMEOUT_FLAG];
        let output = run_expecting_exit(stage, &restart, 0)?;
        ensure!(
            output.stderr.contains("never allows"),
            "{}",
            describe_output(&output)
        );
        Ok(())
    })?;
    ensure_cluster_intact(stage, &written, 0)?;
    expect_codes(&[], &["MDB243", "MDB258"]).map(drop)
}

/// After `scale`, the next server-side apply of a Helm release has no conflict.
pub fn apply_after_scale(stage: &TestStage) -> Result<()> {
    let manifest = stage.artifacts_folder.join("release.json");
    let set = json!({
        "apiVersion": "apps/v1", "kind": "StatefulSet",
        "metadata": {"name": "db", "annotations": {"meta.helm.sh/release-name": "shop"}},
        "spec": stage.cluster.get_object("statefulset/db")?["spec"],
    });
    std::fs::create_dir_all(&stage.artifacts_folder)?;
    std::fs::write(&manifest, set.to_string())?;
    let file = format!("--filename={}", manifest.display());
    let apply = ["apply", "--server-side", "--field-manager=helm", &file];
    stage.cluster.kubectl(&apply)?;

    let scale = ["scale", "db", "--replicas=2", "-y", LONG_POD_TIMEOUT_FLAG];
    let output = run_expecting_exit(stage, &scale, 0)?;
    let remark = "the values of release shop";
    ensure!(
        stdout_contains(&output, remark),
        "{}",
        describe_output(&output)
    );

    stage.cluster.kubectl(&apply)?;
    stage.cluster.wait_healthy(DEFAULT_WAIT_TIMEOUT).map(drop)
}
