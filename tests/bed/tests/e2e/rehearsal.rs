//! The rehearsal of the next start, with real servers and start scripts.

use anyhow::{Context, Result, ensure};
use serde_json::json;

use crate::documents::page::run_in_shell;
use crate::operations::{describe_output, run_expecting_exit, stdout_contains};
use crate::stage::TestStage;
use crate::upgrade::LONG_POD_TIMEOUT_FLAG;

const RESTART: &[&str] = &[
    "restart",
    "db",
    "--pod=db-0",
    "--yes",
    LONG_POD_TIMEOUT_FLAG,
];

/// Options with which the server would not start are refused, and those of an installed plugin pass.
pub fn judges_options(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    let config_maps = cluster.get_object("configmaps")?;
    let mut config_maps = config_maps["items"].as_array().into_iter().flatten();
    let (name, file, original) = config_maps
        .find_map(|map| {
            let (file, text) = map["data"]
                .as_object()?
                .iter()
                .find(|(file, _)| matches!(file.as_str(), "db.cnf" | "my.cnf"))?;
            Some((map["metadata"]["name"].as_str()?, file, text.as_str()?))
        })
        .context("no ConfigMap has an option file")?;
    let configure = |option: &str| {
        let patch = json!({"data": {file: format!("{original}\n[mariadb]\n{option}\n")}});
        cluster.kubectl(&["patch", "configmap", name, "-p", &patch.to_string()])
    };
    let pod_uid = || cluster.kubectl(&["get", "pod/db-0", "-o=jsonpath={.metadata.uid}"]);

    let original_uid = pod_uid()?;
    for (option, named) in [
        ("max_conections=200", "max_conections"),
        ("ssl_cert=/missing.crt", "/missing.crt"),
        ("init_file=/missing.sql", "/missing.sql"),
        ("[client]\ndefault-charset=utf8mb4", "default-charset"),
        ("datadir=/tmp", "without its data"),
        ("bind_address=0.0.0.0:3306", "0.0.0.0:3306"),
    ] {
        configure(option)?;
        let ended = run_expecting_exit(stage, RESTART, 5)?;
        ensure!(
            stdout_contains(&ended, "MDB772") && stdout_contains(&ended, named),
            "{}",
            describe_output(&ended)
        );
    }
    ensure!(pod_uid()? == original_uid, "db-0 was replaced");

    cluster.sql(0, "INSTALL SONAME 'server_audit'")?;
    configure("server_audit_events=CONNECT")?;
    let output = describe_output(&run_expecting_exit(stage, RESTART, 0)?);
    ensure!(
        output.contains("rehearsing") && !output.contains("could not be rehearsed"),
        "{output}"
    );
    Ok(())
}

/// The user may do everything but read Secrets.
pub fn finds_change_of_unread_secret(stage: &TestStage) -> Result<()> {
    let run = |script: &str| run_in_shell(stage, &format!("set -e; {script}"), &[0]).map(drop);
    run(
        r#"kubectl create role on-call --verb='*' --resource=pods,pods/exec,pods/log,pods/ephemeralcontainers,cm,pvc,svc,deploy,sts,jobs,events
        kubectl create rolebinding on-call --role on-call --user on-call
        kubectl mariadb restart db --as on-call
        kubectl patch secret db-passwords -p '{"stringData":{"root":"Another-one-8"}}'"#,
    )?;
    let is_refused = "kubectl mariadb restart db --as on-call --timeout 90s 2>&1 | tee /dev/stderr | grep 'may read that Secret'";
    run(is_refused)?;
    run(
        "kubectl create quota jobs --hard count/jobs.batch=0; kubectl wait quota --all --for=jsonpath={.status.used}",
    )?;
    run(is_refused)?;
    run(
        "kubectl mariadb password reset db; kubectl mariadb restart db --as on-call; kubectl mariadb sql db --as on-call -e 'SELECT 1'",
    )
}

/// A full quota admits the next pod, until a LimitRange makes that larger than another quota allows.
pub fn judges_quotas(stage: &TestStage) -> Result<()> {
    let run = |script: &str| run_in_shell(stage, &format!("set -e; {script}"), &[0]).map(drop);
    run(
        "kubectl create quota count --hard pods=$(kubectl get pods -o name | wc -l)
        kubectl create quota disk --hard limits.ephemeral-storage=1Gi
        kubectl wait quota --all --for=jsonpath={.status.used}; kubectl mariadb restart db",
    )?;
    stage.cluster.apply(&[json!({
        "apiVersion": "v1", "kind": "LimitRange", "metadata": {"name": "disk"},
        "spec": {"limits": [{"type": "Container", "default": {"ephemeral-storage": "2Gi"}}]},
    })])?;
    run("kubectl mariadb doctor db | grep MDB564")?;
    run("kubectl mariadb restart db --timeout 40s 2>&1 | tee /dev/stderr | grep 'quota disk'")?;
    run(r#"kubectl delete quota --all; kubectl mariadb stop db
        kubectl patch deployment db -p '{"spec":{"template":{"spec":{"containers":[{"name":"mariadb","resources":null}]}}}}'
        kubectl mariadb start db
        kubectl create quota sets --hard count/replicasets.apps=1; kubectl wait quota --all --for=jsonpath={.status.used}
        kubectl mariadb restart db --timeout 40s 2>&1 | tee /dev/stderr | grep count/replicasets; kubectl delete quota --all
        kubectl patch limitrange disk -p '{"spec":{"limits":[{"type":"Container","default":{"memory":"32Mi"}}]}}'
        kubectl mariadb restart db --timeout 40s 2>&1 | tee /dev/stderr | grep 'limit of 32Mi'"#)
}
