//! Operations under an imitation of Flux, which applies the StatefulSet every second unless its
//! Kustomization is suspended.

use std::sync::Mutex;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;

use anyhow::{Result, anyhow, ensure};
use bed::testing::run::wait_until;
use bed::testing::shape::WRITER_USER;
use serde_json::{Value, json};

use crate::documents::page::run_in_shell;
use crate::operations::describe_output;
use crate::permissions::{grant, grant_gitops_role, grant_secrets};
use crate::repair::{run, wait_for_status, with_writers};
use crate::stage::{DEFAULT_WAIT_TIMEOUT, TestStage};

const GROUP: &str = "kustomize.toolkit.fluxcd.io";
const IMAGE: &str = "/spec/template/spec/containers/0/image";
const NEW_IMAGE: &str = "bed.local/mariadb:11.8";

fn create_kustomization(stage: &TestStage) -> Result<()> {
    let name = format!("kustomizations.{GROUP}");
    let schema = json!({"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}});
    let cluster = &stage.cluster;
    cluster.apply(&[json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": {"name": name},
        "spec": {
            "group": GROUP, "scope": "Namespaced", "names": {"kind": "Kustomization", "plural": "kustomizations"},
            "versions": [{"name": "v1", "served": true, "storage": true, "schema": schema, "subresources": {"status": {}}}],
        },
    })])?;
    cluster.kubectl(&[
        "wait",
        "--for=condition=Established",
        &format!("crd/{name}"),
    ])?;
    cluster.apply(&[json!({
        "apiVersion": format!("{GROUP}/v1"), "kind": "Kustomization",
        "metadata": {"name": "apps", "namespace": cluster.namespace}, "spec": {"prune": true},
    })])
}

fn sync(stage: &TestStage, manifest: &Value) -> Result<()> {
    let cluster = &stage.cluster;
    let set_status = |status: Value| {
        let patch = json!({"status": status}).to_string();
        cluster.kubectl(&[
            "patch",
            "kustomization/apps",
            "--subresource=status",
            "--type=merge",
            "-o=json",
            "-p",
            &patch,
        ])
    };
    let begun =
        set_status(json!({"conditions": [{"type": "Reconciling", "reason": "Progressing"}]}))?;
    let kustomization: Value = serde_json::from_str(&begun)?;
    if kustomization["spec"]["suspend"] != true {
        let file = stage.artifacts_folder.join("manifest.json");
        std::fs::write(&file, manifest.to_string())?;
        cluster.kubectl(&[
            "apply",
            "--server-side",
            "--force-conflicts",
            "--field-manager=kustomize-controller",
            "-f",
            &file.to_string_lossy(),
        ])?;
    }
    set_status(
        json!({"conditions": [], "observedGeneration": kustomization["metadata"]["generation"]}),
    )
    .map(drop)
}

fn while_syncing(
    apply: impl Fn() -> Result<()> + Send,
    work: impl FnOnce() -> Result<()>,
) -> Result<()> {
    std::thread::scope(|scope| {
        let (running, ended) = channel::<()>();
        let flux = scope.spawn(move || {
            while ended.recv_timeout(Duration::from_secs(1)) == Err(RecvTimeoutError::Timeout) {
                apply()?;
            }
            anyhow::Ok(())
        });
        work()?;
        drop(running);
        flux.join()
            .map_err(|_| anyhow!("the imitation has panicked"))?
    })
}

/// A single server of 10.11 is stopped, started and upgraded.
pub fn upgrade_and_commit(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    let mut spec = cluster.get_object("statefulset/db")?["spec"].take();
    spec["updateStrategy"] = json!({"type": "RollingUpdate"});
    let image_in_git = Mutex::new(spec["template"]["spec"]["containers"][0]["image"].clone());
    let image_in_git = || {
        image_in_git
            .lock()
            .map_err(|_| anyhow!("a thread has panicked"))
    };
    let apply = || {
        let labels = json!({format!("{GROUP}/name"): "apps", format!("{GROUP}/namespace"): cluster.namespace});
        let mut spec = spec.clone();
        spec["template"]["spec"]["containers"][0]["image"] = image_in_git()?.clone();
        sync(
            stage,
            &json!({
                "apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "db", "labels": labels},
                "spec": spec,
            }),
        )
    };
    let ensure_resumed = || {
        let spec = cluster.get_object("kustomization/apps")?["spec"].take();
        ensure!(spec == json!({"prune": true}), "{spec}");
        Ok(())
    };
    create_kustomization(stage)?;
    // The second apply shows whether the manifest is complete.
    apply().and_then(|()| apply())?;

    while_syncing(apply, || {
        with_writers(stage, || {
            run(stage, &["stop"], 0)?;
            run(stage, &["start"], 0)?;
            ensure_resumed()?;

            let upgraded = run(
                stage,
                &["upgrade", "--allow-lts-skip", "--image", NEW_IMAGE],
                0,
            )?;
            ensure!(
                upgraded.contains(&format!("image: {NEW_IMAGE}")),
                "{upgraded}"
            );
            wait_for_status(stage, "MDB197")?;
            run(stage, &["operation", "resume"], 5)?;

            let pod_uid = || anyhow::Ok(cluster.get_object("pod/db-0")?["metadata"]["uid"].take());
            let upgraded_pod = pod_uid()?;
            let too_early = run(stage, &["operation", "resume", "--committed"], 1)?;
            ensure!(too_early.contains("a sync reverted it"), "{too_early}");
            ensure!(
                pod_uid()? == upgraded_pod,
                "the old image has replaced the pod"
            );

            *image_in_git()? = NEW_IMAGE.into();
            run(stage, &["operation", "resume", "--committed"], 0)?;
            ensure!(
                cluster.get_object("statefulset/db")?.pointer(IMAGE) == Some(&NEW_IMAGE.into())
            );
            ensure_resumed()
        })
    })
}

/// A user with only the documented roles rotates a password whose `User` object is applied from Git, and requires TLS.
pub fn rotation_of_applied_user(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    cluster.kubectl(&["wait", "--for=create", "user/db-user", "--timeout=60s"])?;
    let mut generated = cluster.get_object("user/db-user")?;
    let mut spec = generated["spec"].take();
    spec["require"] = json!({"ssl": true});
    let labels =
        json!({format!("{GROUP}/name"): "apps", format!("{GROUP}/namespace"): cluster.namespace});
    let manifest = json!({"apiVersion": generated["apiVersion"], "kind": "User", "metadata": {"name": "shop", "labels": labels}, "spec": spec});
    create_kustomization(stage)?;
    sync(stage, &manifest)?;
    let show_account = || cluster.sql(0, &format!("SHOW CREATE USER {WRITER_USER}"));
    wait_until("the account requires TLS", DEFAULT_WAIT_TIMEOUT, || {
        ensure!(show_account()?.contains("REQUIRE SSL"));
        Ok(())
    })?;

    let run = |line: &str, exit| run_in_shell(stage, line, &[exit]);
    let rotate = format!(
        "kubectl mariadb password rotate db --account {WRITER_USER} --as ann --as-group mariadb-on-call"
    );
    grant(stage)?;
    grant_secrets(stage)?;
    let refusal = describe_output(&run(&rotate, 5)?);
    ensure!(refusal.contains("MDB703"), "{refusal}");
    grant_gitops_role(stage)?;
    run(&rotate, 0)?;
    sync(stage, &manifest)?;
    run("kubectl annotate users --all checked=again && sleep 10", 0)?;
    let account = show_account()?;
    ensure!(
        account.contains(" OR ") && account.contains("REQUIRE SSL"),
        "{account}"
    );

    run(&format!("{rotate} --finish"), 0)?;
    ensure!(!show_account()?.contains(" OR "));
    ensure!(cluster.get_object("user/shop")?["spec"] == manifest["spec"]);
    ensure!(cluster.get_object("kustomization/apps")?["spec"] == json!({"prune": true}));
    Ok(())
}

/// The data of a Deployment moves to another PVC. Neither a missing commit nor a wrong one restarts the pod.
pub fn move_and_commit(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    let read_manifest = || {
        let labels = json!({format!("{GROUP}/name"): "apps", format!("{GROUP}/namespace"): cluster.namespace});
        let spec = cluster.get_object("deployment/db")?["spec"].take();
        anyhow::Ok(
            json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "db", "labels": labels}, "spec": spec}),
        )
    };
    let old = read_manifest()?;
    create_kustomization(stage)?;
    sync(stage, &old)?;
    let live = cluster.get_object("pvc/db-data")?;
    let mut claim = json!({
        "apiVersion": "v1", "kind": "PersistentVolumeClaim",
        "metadata": {"name": "db-data", "labels": old["metadata"]["labels"]},
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": live["spec"]["resources"]},
    });
    sync(stage, &claim)?;
    claim["spec"]["resources"]["requests"]["storage"] = json!("3Gi");

    with_writers(stage, || {
        let said = run(stage, &["pvc", "move", "--size", "3Gi"], 0)?;
        ensure!(said.contains("storage: 3Gi"), "{said}");
        ensure!(cluster.get_object("kustomization/apps")?["spec"]["suspend"] == true);
        while_syncing(
            || sync(stage, &claim).and_then(|()| sync(stage, &old)),
            || run(stage, &["operation", "resume", "--committed"], 0).map(drop),
        )?;

        // Flux would now delete a PVC that differs from its manifest.
        cluster.kubectl(&[
            "patch",
            "kustomization/apps",
            "--type=merge",
            "-p",
            r#"{"spec": {"force": true}}"#,
        ])?;
        let said = run(stage, &["pvc", "move", "--size", "4Gi"], 0)?;
        ensure!(
            cluster.get_object("pvc/db-data")?["spec"]["resources"] == claim["spec"]["resources"]
        );
        ensure!(
            said.contains("claimName: db-data-") && said.contains("type: Recreate"),
            "{said}"
        );
        let right = read_manifest()?;
        let mut wrong = right.clone();
        let mounts = &mut wrong["spec"]["template"]["spec"]["containers"][0]["volumeMounts"];
        for mount in mounts.as_array_mut().into_iter().flatten() {
            mount["subPath"] = json!("other");
        }
        let list_pods = || cluster.kubectl(&["get", "pods", "-l", "pod-template-hash", "-o=name"]);
        let pods = list_pods()?;
        for (commit, exit) in [(old, 1), (wrong, 1), (right, 0)] {
            while_syncing(
                || sync(stage, &commit),
                || run(stage, &["operation", "resume", "--committed"], exit).map(drop),
            )?;
            ensure!(list_pods()? == pods, "this has replaced the pod: {commit}");
        }

        ensure!(
            said.contains("--to pvc/db-data") && said.contains("delete pvc db-data"),
            "{said}"
        );
        run(stage, &["pvc", "move", "--to", "pvc/db-data"], 0)?;
        let back = read_manifest()?;
        while_syncing(
            || sync(stage, &back),
            || run(stage, &["operation", "resume", "--committed"], 0).map(drop),
        )?;
        run_in_shell(stage, "kubectl mariadb status db", &[0])?;
        let places = cluster.get_object("pvc/db-data")?["metadata"]["annotations"]["kubectl-mariadb/moved-from"].to_string();
        ensure!(
            places.contains("db:db-data-") && places.matches("db:").count() == 1,
            "{places}"
        );
        Ok(())
    })
}
