//! `docs/runbooks/new-volume.md`: what an interrupted move deletes on its new volume.

use anyhow::{Context, Result};
use serde_json::{Value, json};

use super::page::run_in_shell;
use crate::repair::{run, with_writers};
use crate::stage::TestStage;

/// Starts a move, and runs the script `then` as soon as the PVC has files.
fn during_copy(stage: &TestStage, claim: &str, then: &str) -> Result<()> {
    let wait = r#"until job=$(kubectl get job -o name) &&
          kubectl exec "$job" -- timeout 9 sh -c 'until find /kubectl-mariadb/new -name aria_log_control | grep -q .; do sleep 0.02; done'; do
          pause
        done"#;
    at_copy_step(stage, claim, &format!("{wait}; {then}"))
}

fn at_copy_step(stage: &TestStage, claim: &str, then: &str) -> Result<()> {
    stage.cluster.apply(&[json!({
        "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": claim},
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "2Gi"}}},
    })])?;
    let script = format!(
        r#": >said; "$PLUGIN" pvc move db --to pvc/{claim} -y --skip-rehearsal -n "$NAMESPACE" --pod-timeout=15s >said 2>&1 &
        pause() {{ kill -CONT $! || {{ cat said; exit 1; }}; sleep 0.1; }}
        until grep -q '] copy' said; do pause; done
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

/// The commands that run `script` in a pod with the PVC.
fn run_other_pod(claim: &str, script: &str) -> String {
    format!(
        "echo '{}' | kubectl create -f - && kubectl wait pod/other --for=jsonpath={{.status.phase}}=Succeeded &&
        kubectl logs other",
        other_pod(claim, script)
    )
}

fn visit(claim: &str, script: &str) -> String {
    run_other_pod(claim, script) + " && kubectl delete pod/other"
}

fn run_on_volume(stage: &TestStage, claim: &str, script: &str) -> Result<()> {
    run_in_shell(stage, &visit(claim, script), &[0]).map(drop)
}

/// Runs `commands` when the copy is finished, while a finalizer makes the move wait for the end of its helper pod.
fn before_switch(commands: &str) -> String {
    format!(
        r#"until kill -STOP $! && helper=$(kubectl get pod -l job-name -o name | grep .); do pause; done
        kubectl patch "$helper" -p '{{"metadata":{{"finalizers":["bed.local/wait"]}}}}' && kill -CONT $! &&
        kubectl wait "$helper" --for=jsonpath={{.metadata.deletionTimestamp}} --timeout=2m && {commands} &&
        kubectl patch "$helper" -p '{{"metadata":{{"finalizers":null}}}}'"#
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
        let is_cancelled = "wait $!; cat said; grep -q 'not moved' said";
        during_copy(stage, "early", &format!("{unseen}; {is_cancelled}"))?;
        let late = before_switch(&visit("late", OVERWRITE));
        at_copy_step(stage, "late", &format!("{late}; {is_cancelled}"))?;
        for claim in ["early", "late"] {
            run_on_volume(stage, claim, "grep theirs mysql/db.opt").context("the file is gone")?;
        }
        let unwatched = r#"kubectl create role no-watch --verb=get,list,create,update,patch,delete --resource='*.*' &&
            kubectl create rolebinding no-watch --role=no-watch --user=no-watch &&
            ! "$PLUGIN" pvc move db --to pvc/late --as=no-watch -y -n "$NAMESPACE" --pod-timeout=15s >said 2>&1
            cat said; grep -q 'watch pods' said && ! grep '] stop' said"#;
        run_in_shell(stage, unwatched, &[0]).map(drop)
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

/// A PVC cannot be renamed while a pod names it, even one that has ended.
pub fn ended_pod_cancels_rename(stage: &TestStage) -> Result<()> {
    let look = before_switch(&run_other_pod("new", "ls"));
    with_writers(stage, || {
        at_copy_step(
            stage,
            "new",
            &format!("{look} && ! wait $! && grep 'pod other' said"),
        )
    })
}
