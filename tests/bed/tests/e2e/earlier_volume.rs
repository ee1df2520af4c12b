//! The PVCs are deleted and created again, while their volumes are retained.

use anyhow::Result;

use crate::documents::page::run_in_shell;
use crate::stage::TestStage;

const RETAIN: &str = r#"kubectl patch pv $(kubectl get pvc -o jsonpath='{..volumeName}') -p '{"spec":{"persistentVolumeReclaimPolicy":"Retain"}}'"#;

pub fn leads_back(stage: &TestStage) -> Result<()> {
    let run = |script: &str| run(stage, script);
    let (target, members) = (stage.cluster.shape.target(), stage.cluster.shape.members);
    run(
        "kubectl mariadb sql db --write -e 'CREATE DATABASE kept; CREATE TABLE kept.t (a INT PRIMARY KEY) SELECT 4711 a'",
    )?;
    run(&format!(
        r#"{RETAIN}
        kubectl patch $(kubectl get pvc -o name) --dry-run=client -o json -p '{{"metadata":{{"annotations":null}},"spec":{{"volumeName":null}}}}' >claims
        kubectl get mariadb db -o json >object || true
        # One member's second volume is not retained.
        if second=$(kubectl get pvc galera-db-0 -o jsonpath={{..volumeName}}); then
          kubectl patch pv $second -p '{{"spec":{{"persistentVolumeReclaimPolicy":"Delete"}}}}'; fi
        kubectl mariadb stop db; kubectl delete pvc --all; kubectl create -f claims
        kubectl mariadb start db 2>&1 | grep MDB423
        if [ -s object ]; then kubectl delete mariadb db; kubectl delete pvc --all; kubectl create -f object
          kubectl wait mariadb/db --for=condition=Ready --timeout=4m
        else kubectl scale {target} --replicas={members}; kubectl rollout status {target}; fi"#
    ))?;
    run("kubectl mariadb wait db --for healthy --timeout 10s 2>&1 | grep MDB423")?;
    run(
        "kubectl mariadb sql db --write -e 'CREATE DATABASE since; CREATE TABLE since.t (a INT PRIMARY KEY) SELECT 815 a'",
    )?;

    run_printed(stage, "kubectl annotate")?;
    run(
        "kubectl mariadb wait db --for healthy --timeout 1m; kubectl annotate pvc --all kubectl-mariadb/keep-volume-",
    )?;
    go_back(stage)?;
    run(
        "kubectl mariadb wait db --for healthy --timeout 2m; kubectl mariadb restore db --from ./*.sql.zst -D since",
    )?;
    run("kubectl mariadb sql db -e 'SELECT k.a + s.a FROM kept.t k, since.t s' | grep 5526")
}

/// The earlier primary was db-1, and the others lack its last row. The new object names db-0, and
/// has no database.
pub fn keeps_the_earlier_primary(stage: &TestStage) -> Result<()> {
    run(
        stage,
        r#"kubectl patch mariadb db --type merge --dry-run=client -o json -p '{"spec":{"database":null}}' >object
        kubectl mariadb switchover db --to db-1"#,
    )?;
    for replica in [0, 2] {
        stage
            .cluster
            .sql(replica, "SET sql_log_bin = 0; CREATE DATABASE kept")?;
    }
    stage
        .cluster
        .sql(1, "CREATE DATABASE kept; CREATE TABLE kept.t SELECT 4711 a")?;
    run(stage, &format!("{RETAIN}; kubectl delete mariadb db; kubectl delete pvc --all; kubectl create -f object
        kubectl wait mariadb/db --for=condition=Ready --timeout=4m; kubectl mariadb wait db --for healthy --timeout 20s || true"))?;
    go_back(stage)?;
    run(
        stage,
        "sleep 20; kubectl mariadb sql db --on primary -e 'SELECT a FROM kept.t' | grep 4711
        kubectl get service db-primary -o jsonpath={.spec.selector} | grep db-1",
    )
}

fn run(stage: &TestStage, script: &str) -> Result<()> {
    run_in_shell(stage, &format!("set -e; {script}"), &[0]).map(drop)
}

fn run_printed(stage: &TestStage, start: &str) -> Result<()> {
    run(
        stage,
        &format!(
            r#"line=$(kubectl mariadb status db | tee /dev/stderr | grep -o '{start}.*'); eval "${{line//-n $NAMESPACE/}}""#
        ),
    )
}

/// The first command reserves the volumes, and the second does the rest.
fn go_back(stage: &TestStage) -> Result<()> {
    run_printed(stage, "kubectl patch pv")?;
    run_printed(stage, "kubectl patch pv")
}
