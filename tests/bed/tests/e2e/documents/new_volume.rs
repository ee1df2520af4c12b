//! `docs/runbooks/new-volume.md`: what an interrupted move deletes on its new volume.

use anyhow::{Context, Result};
use serde_json::{Value, json};

use super::page::run_in_shell;
use crate::repair::{run, with_writers};
use crate::stage::TestStage;

/// Starts a move, and runs the script `then` as soon as the PVC has files.
fn during_copy(stage: &TestStage, claim: &str, then: &str) -> Result<()> {
    stage.cluster.apply(&[json!({
        "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": claim},
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "2Gi"}}},
    })])?;
    let script = format!(
        r#": >said; "$PLUGIN" pvc move db --to pvc/{claim} -y --skip-rehearsal -n "$NAMESPACE" --pod-timeout=15s >said 2>&1 &
        until grep -q '] copy' said && job=$(kubectl get job -o name) &&
          kubectl exec "$job" -- timeout 9 sh -c 'until [ -e /kubectl-mariadb/new/aria_log_control ]; do sleep 0.02; done'; do
          kill -0 $! || {{ cat said; exit 1; }}; sleep 0.1
        done
        {then}"#
    );
    run_in_shell(stage, &script, &[0]).map(drop)
}

fn interrupt_copy(stage: &TestStage, claim: &str) -> Result<()> {
    let kill = r#"kill -9 $!; kubectl delete "$job" --cascade=foreground"#;
    during_copy(stage, claim, kill)
}

fn other_pod(claim: &str, script: &str) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "other"},
        "spec": {
            "restartPolicy": "Never",
            "containers": [{
                "name": "other", "image": "bed.local/busybox:1", "command": ["sh", "-c", script], "workingDir": "/volume",
                "volumeMounts": [{"name": "volume", "mountPath": "/volume"}],
            }],
            "volumes": [{"name": "volume", "persistentVolumeClaim": {"claimName": claim}}],
        },
    })
}

/// The commands that run `script` in a pod with the PVC, and delete that pod.
fn visit(claim: &str, script: &str) -> String {
    format!(
        "echo '{}' | kubectl create -f - && kubectl wait pod/other --for=jsonpath={{.status.phase}}=Succeeded &&
        kubectl logs other && kubectl delete pod/other",
        other_pod(claim, script)
    )
}

fn run_on_volume(stage: &TestStage, claim: &str, script: &str) -> Result<()> {
    run_in_shell(stage, &visit(claim, script), &[0]).map(drop)
}

/// Runs `script` on the finished copy, while a finalizer makes the move wait for the end of its helper pod.
fn visit_before_switch(claim: &str, script: &str) -> String {
    format!(
        r#"helper=$(kubectl get pod -l job-name -o name) &&
        kubectl patch "$helper" -p '{{"metadata":{{"finalizers":["bed.local/wait"]}}}}' &&
        kubectl wait "$helper" --for=jsonpath={{.metadata.deletionTimestamp}} --timeout=2m && {} &&
        kubectl patch "$helper" -p '{{"metadata":{{"finalizers":null}}}}'"#,
        visit(claim, script)
    )
}

pub fn changed_copy_is_not_used(stage: &TestStage) -> Result<()> {
    const OVERWRITE: &str =
        "until [ -s mysql/db.opt ]; do sleep 1; done; echo theirs >mysql/db.opt";
    let unseen = format!(
        "kill -STOP $!; {}; kill -CONT $!",
        visit("early", OVERWRITE)
    );
    with_writers(stage, || {
        for (claim, change) in [
            ("early", unseen),
            ("late", visit_before_switch("late", OVERWRITE)),
        ] {
            during_copy(
                stage,
                claim,
                &format!("{change}; wait $!; cat said; grep -q 'not moved' said"),
            )?;
            run_on_volume(stage, claim, "grep theirs mysql/db.opt").context("the file is gone")?;
        }
        let look = visit_before_switch("read", "ls");
        during_copy(stage, "read", &format!("{look} && wait $! || ! cat said"))
    })
}

pub fn files_of_others_stay(stage: &TestStage) -> Result<()> {
    const UPLOAD: &str = "touch -t 200101010000 photo";
    let ensure_kept = |claim, said: String| {
        run_on_volume(stage, claim, "ls photo").with_context(|| format!("the file is gone: {said}"))
    };
    with_writers(stage, || {
        let pod = other_pod("mounted", "sleep 600");
        let mount =
            format!("echo '{pod}' | kubectl create -f - && ! wait $! && grep 'pod other' said");
        during_copy(stage, "mounted", &mount)?;
        stage.cluster.kubectl(&["delete", "pod/other", "--now"])?;

        interrupt_copy(stage, "shared")?;
        run_on_volume(stage, "shared", UPLOAD)?;
        ensure_kept("shared", run(stage, &["operation", "abort"], 0)?)?;

        run_on_volume(stage, "shared", "rm -rf ./* ./.[a-z]*")?;
        interrupt_copy(stage, "shared")?;
        run_on_volume(stage, "shared", UPLOAD)?;
        ensure_kept("shared", run(stage, &["operation", "resume"], 1)?)?;

        interrupt_copy(stage, "own")?;
        run(stage, &["operation", "abort"], 0)?;
        interrupt_copy(stage, "own")?;
        run(stage, &["operation", "resume"], 0)?;

        run_on_volume(stage, "db-data", UPLOAD)?;
        ensure_kept(
            "db-data",
            run(stage, &["pvc", "move", "--to", "pvc/db-data"], 1)?,
        )
    })
}
