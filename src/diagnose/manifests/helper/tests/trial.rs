//! Trial starts, and helper pods for StatefulSets with unusual mounts.

use serde_json::{Value, json};

use model::names::Ordinal;
use model::testing::healthy_galera;

use super::super::{HelperBuilder, HelperKind};
use super::sample_pod_template;
use crate::manifests::helper::BootstrapTestResult;
use crate::manifests::helper::server_option::parse_bootstrap_test_log;

#[test]
fn a_trial_start_has_the_start_program_and_nothing_that_it_could_harm() {
    let snapshot = healthy_galera();
    let set = snapshot.target_workload();
    let mut template = sample_pod_template();
    let volumes = template["spec"]["volumes"].as_array_mut().unwrap();
    volumes.extend([
        json!({"name": "shared", "nfs": {"path": "/"}}),
        json!({"name": "time", "hostPath": {"path": "/etc/localtime"}}),
    ]);
    let mounts = template["spec"]["containers"][1]["volumeMounts"]
        .as_array_mut()
        .unwrap();
    mounts.extend([
        json!({"name": "shared", "mountPath": "/s"}),
        json!({"name": "time", "mountPath": "/t"}),
    ]);

    let pod = snapshot.members[&Ordinal::new(1)].pod.as_ref();
    let trial = HelperBuilder {
        set,
        pod_template: &template,
    }
    .bootstrap_test_helper(Ordinal::new(1), pod, "/var/lib/mysql")
    .unwrap();

    let spec = &trial.job_manifest["spec"]["template"]["spec"];
    let container = &spec["containers"][0];
    assert_eq!(
        (&container["command"], &container["name"]),
        (&json!(["docker-entrypoint.sh"]), &json!("helper"))
    );
    assert_eq!(container["livenessProbe"]["exec"]["command"][2], ":");
    assert!(container["ports"].is_null());

    let volume = |name: &str| {
        spec["volumes"]
            .as_array()
            .unwrap()
            .iter()
            .find(|volume| volume["name"] == name)
            .unwrap()
    };
    assert_eq!(
        volume("data"),
        &json!({"name": "data", "emptyDir": {}}),
        "no server but the member's own opens its data"
    );
    assert_eq!(volume("shared"), &json!({"name": "shared", "emptyDir": {}}));
    assert_eq!(volume("extra")["persistentVolumeClaim"]["readOnly"], true);

    let mount = |name: &str| {
        container["volumeMounts"]
            .as_array()
            .unwrap()
            .iter()
            .find(|mount| mount["name"] == name)
            .unwrap()
    };
    assert_eq!(
        (&mount("time")["readOnly"], &mount("extra")["readOnly"]),
        (&json!(true), &json!(true))
    );

    // It cannot find other members, and they cannot find it.
    assert_eq!(
        (&spec["dnsPolicy"], &spec["dnsConfig"]["nameservers"]),
        (&json!("None"), &json!(["127.0.0.1"]))
    );
    let metadata = &trial.job_manifest["spec"]["template"]["metadata"];
    assert!(
        metadata["labels"]["app"].is_null()
            && !trial
                .job_manifest
                .to_string()
                .contains("serviceAccountToken")
    );
    assert!(
        metadata["annotations"]["kubectl-mariadb/my.cnf"]
            .as_str()
            .unwrap()
            .contains("binlog_format=kubectl-mariadb-trial")
    );
    assert!(
        !trial
            .job_manifest
            .to_string()
            .contains("wsrep_new_cluster=ON"),
        "it would bootstrap a cluster"
    );

    let init_container_names: Vec<&Value> = spec["initContainers"]
        .as_array()
        .unwrap()
        .iter()
        .map(|one| &one["name"])
        .collect();
    assert_eq!(init_container_names, ["prepare", "render"]);
    assert_eq!(
        spec["initContainers"][1]["volumeMounts"][1]["name"], "kubectl-mariadb-scratch",
        "it may change the owner of what it likes"
    );
    assert_eq!(trial.container_names, ["helper", "prepare", "render"]);
}

#[test]
fn only_an_error_of_the_server_proves_that_the_option_reached_it() {
    let refused = "2026-01-02 4:00:00 0 [ERROR] mariadbd: Error while setting value 'kubectl-mariadb-trial' to 'binlog_format'";
    assert_eq!(
        parse_bootstrap_test_log(refused),
        Some(BootstrapTestResult::OptionRead)
    );
    assert_eq!(
        parse_bootstrap_test_log(
            "starting with --binlog-format=kubectl-mariadb-trial\nwaiting for db-1"
        ),
        None
    );
    for started in [
        "0 [Note] Starting MariaDB 11.8.9-MariaDB source revision 1 as process 1",
        "mysqld (server 10.6.12) starting as process 7 ...",
    ] {
        assert!(
            matches!(parse_bootstrap_test_log(started), Some(BootstrapTestResult::OptionNotRead(why)) if why.contains("as process")),
            "{started}"
        );
    }
}

/// All members share one PVC, and each has a folder named after its pod.
#[test]
fn a_helper_finds_the_folder_that_a_variable_names() {
    let snapshot = healthy_galera();
    let mut template = sample_pod_template();
    let database = &mut template["spec"]["containers"][1];
    database["env"] = json!([
        {"name": "SECRET", "value": "s"},
        {"name": "POD", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}},
        {"name": "FOLDER", "value": "galera/$(POD)"},
    ]);
    database["volumeMounts"] =
        json!([{"name": "extra", "mountPath": "/var/lib/mysql", "subPathExpr": "$(FOLDER)"}]);

    for kind in [HelperKind::Inspect, HelperKind::RecoverPosition] {
        let helper = HelperBuilder {
            set: snapshot.target_workload(),
            pod_template: &template,
        }
        .volume_helper(Ordinal::new(2), kind, None, Some("/var/lib/mysql"))
        .unwrap();
        let container = &helper.job_manifest["spec"]["template"]["spec"]["containers"][0];
        assert_eq!(container["volumeMounts"][0]["subPathExpr"], "$(FOLDER)");
        let variables = container["env"].as_array().unwrap();
        let pod = json!({"name": "POD", "value": "db-2"});
        assert!(variables.contains(&pod), "{kind:?}: {variables:?}");
        assert_eq!(
            variables.len(),
            if kind == HelperKind::Inspect { 2 } else { 3 },
            "a reader gets no secret"
        );
    }
}
