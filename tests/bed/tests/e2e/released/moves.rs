//! The journals of `pvc move` and `copy --final` that release 63404d80 left of a Deployment, and
//! those of release bfcc8ad6 after `copy --catch-up`.

use std::fs;

use anyhow::{Result, bail, ensure};
use bed::testing::shape::DEPLOYMENT_PVC;
use serde_json::{Value, json};

use super::journals::{end_operation, store_journal};
use super::{drop_application, ensure_application};
use crate::documents::moving::create_plain_server;
use crate::documents::page::run_in_shell;
use crate::repair::with_writers;
use crate::stage::TestStage;

const FIXTURES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../fixtures/journals/63404d80");

const NEW_PVC: &str = "db-data-20270102t231244";
const FORMER_PVC: &str = "db-data-before-20270102t231244";
const DUMP: &str = "copied-db.dump-20270102T231248Z";

pub fn pvc_move_resumed(stage: &TestStage) -> Result<()> {
    with_writers(stage, || {
        let (old, new) = prepare_pvc_move(stage)?;
        end_operation(stage, "resume", "done")?;
        ensure!(volume_of(stage, DEPLOYMENT_PVC)? == new);
        ensure!(volume_of(stage, FORMER_PVC)? == old);
        Ok(())
    })
}

pub fn pvc_move_aborted(stage: &TestStage) -> Result<()> {
    with_writers(stage, || {
        let (old, _) = prepare_pvc_move(stage)?;
        end_operation(stage, "abort", "reverted")?;
        ensure!(volume_of(stage, DEPLOYMENT_PVC)? == old);
        stage
            .cluster
            .kubectl(&["wait", "--for=delete", "pvc", NEW_PVC])
            .map(drop)
    })
}

pub fn copy_resumed(stage: &TestStage) -> Result<()> {
    prepare_copy(stage)?;
    end_operation(stage, "resume", "done")?;
    ensure!(copied_databases(stage)? == "shop");
    ensure_application(stage, "id, name", &["1 Ana", "2 Zoë"])?;
    drop_application(stage)
}

pub fn copy_aborted(stage: &TestStage) -> Result<()> {
    prepare_copy(stage)?;
    end_operation(stage, "abort", "reverted")?;
    let left = copied_databases(stage)?;
    ensure!(left.is_empty(), "left: {left}");
    Ok(())
}

/// The stored move is given the identities and the position of these servers.
pub fn caught_up_move_is_finished(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    let read = |name: &str| fs::read_to_string(format!("{FIXTURES}/../bfcc8ad6/move-{name}"));
    create_plain_server(stage, "new")?;
    let contents = read("target.sql")?;
    cluster.sql(
        0,
        &format!("SET NAMES utf8mb4; {contents}; DROP DATABASE kubectl_mariadb_move"),
    )?;
    let status = cluster.sql(0, "SHOW MASTER STATUS")?;
    let [file, offset, ..] = Vec::from_iter(status.split('\t'))[..] else {
        bail!("no binary log: {status}");
    };
    let gtids = cluster.sql(0, "SELECT @@gtid_binlog_pos")?;
    let uid_of = |target: &str| cluster.kubectl(&["get", target, "-o=jsonpath={.metadata.uid}"]);
    let (source_uid, target_uid) = (uid_of(&cluster.shape.target())?, uid_of("deploy/new")?);

    for (side, name, uid) in [
        ("source", "db", &source_uid),
        ("target", "new", &target_uid),
    ] {
        let mut journal: Value = serde_json::from_str(&read(&format!("{side}.json"))?)?;
        let mut open: Value =
            serde_json::from_str(journal["data"]["moving"].as_str().unwrap_or_default())?;
        open["arguments"] = json!(["db", "new", "--database=shop"]);
        open["level"][1] = json!({"file": file, "offset": offset.parse::<u64>()?, "gtids": gtids});
        open["source"] =
            json!({"name": "db", "namespace": cluster.namespace, "workloadUid": source_uid});
        open["target"] =
            json!({"name": "new", "namespace": cluster.namespace, "workloadUid": target_uid});
        journal["data"]["moving"] = json!(open.to_string());
        journal["data"]["setUid"] = json!(uid);
        let mut labels = journal["metadata"]["labels"].take();
        labels["kubectl-mariadb/set"] = json!(name);
        journal["metadata"] = json!({"name": format!("kubectl-mariadb.{name}"), "labels": labels});
        cluster.kubectl(&[
            "delete",
            "configmap",
            &format!("kubectl-mariadb.{name}"),
            "--ignore-not-found",
        ])?;
        cluster.apply(&[journal])?;
    }
    let position = format!("'{file}',{offset},'{gtids}'");
    let contents = contents.replace("'binlog.000002',903,'0-1-6'", &position);
    fs::write(stage.artifacts_folder.join("target.sql"), contents)?;
    let client = "kubectl exec -i deploy/new -- mariadb -uroot -pof-new -N";
    run_in_shell(stage, &format!("{client} < target.sql"), &[0])?;

    cluster.sql(0, "INSERT INTO shop.customers VALUES (3, 'Ivo')")?;
    let moved = run_in_shell(
        stage,
        "kubectl mariadb copy db new -D shop --final --keep-services",
        &[0],
    )?;
    ensure!(
        !moved.stderr.contains("] dump "),
        "it began anew: {}",
        moved.stderr
    );
    let query = "SELECT GROUP_CONCAT(name ORDER BY id) FROM shop.customers";
    let rows = run_in_shell(stage, &format!("{client} -e '{query}'"), &[0])?.stdout;
    ensure!(rows.trim() == "Ana,Zoë,Ivo", "{rows}");
    Ok(())
}

/// Creates the empty PVC and stops the server. Returns the old volume and the new one.
fn prepare_pvc_move(stage: &TestStage) -> Result<(String, String)> {
    let cluster = &stage.cluster;
    let pod = cluster.pod(0)?;
    let annotations = json!({
        "kubectl-mariadb/created-by-move": NEW_PVC, "volume.kubernetes.io/selected-node": pod.node()?,
    });
    cluster.apply(&[json!({
        "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": NEW_PVC, "annotations": annotations},
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "2Gi"}}},
    })])?;
    cluster.kubectl(&[
        "wait",
        "--for=jsonpath={.status.phase}=Bound",
        "pvc",
        NEW_PVC,
    ])?;
    let old = volume_of(stage, DEPLOYMENT_PVC)?;
    let new = volume_of(stage, NEW_PVC)?;

    let journal = read_fixture("pvc-move.json")?
        .replace(r#"\"n2\""#, &format!(r#"\"{}\""#, pod.node()?))
        .replace("pvc-9a545822-eda2-4ca8-b546-5282021cbd4b", &old)
        .replace("pvc-b031c9a4-6618-4b97-9cb0-c6cbd7336ff4", &new);
    store_journal(stage, &journal, |_| {})?;
    cluster.kubectl(&["scale", "deploy/db", "--replicas=0"])?;
    cluster.kubectl(&["wait", "--for=delete", "pod", &pod.name])?;
    Ok((old, new))
}

/// Puts the dump and its staged tables where the release had them.
fn prepare_copy(stage: &TestStage) -> Result<()> {
    for file in [DUMP, &format!("{DUMP}.json")] {
        fs::copy(
            format!("{FIXTURES}/{file}"),
            stage.artifacts_folder.join(file),
        )?;
    }
    stage
        .cluster
        .sql(0, &read_fixture("copy-final.staged.sql")?)?;

    let journal = read_fixture("copy-final.json")?
        .replace("/home/admin", &stage.artifacts_folder.to_string_lossy())
        .replace(
            "pvc-eed45bb2-b974-4902-8549-1659c606e8f9",
            &volume_of(stage, DEPLOYMENT_PVC)?,
        );
    store_journal(stage, &journal, |_| {})
}

fn copied_databases(stage: &TestStage) -> Result<String> {
    stage.cluster.sql(
        0,
        "SHOW DATABASES WHERE `Database` RLIKE '^(shop|kubectl_mariadb)'",
    )
}

fn volume_of(stage: &TestStage, pvc: &str) -> Result<String> {
    stage
        .cluster
        .kubectl(&["get", "pvc", pvc, "-o=jsonpath={.spec.volumeName}"])
}

fn read_fixture(name: &str) -> Result<String> {
    Ok(fs::read_to_string(format!("{FIXTURES}/{name}"))?)
}
