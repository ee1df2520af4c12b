//! The manifests of helper pods, and the safety rules that they must follow.

mod planning;
mod rehearsal;
mod seeder;
mod trial;

use serde_json::{Value, json};

use model::cluster::snapshot::Snapshot;
use model::testing::{healthy_galera, operator_managed_replication, test_stateful_set};

use super::*;

/// A pod template with everything that a helper must leave out or change.
fn sample_pod_template() -> Value {
    json!({
        "metadata": {"labels": {"app": "db"}},
        "spec": {
            "serviceAccountName": "db", "imagePullSecrets": [{"name": "pull"}], "nodeSelector": {"disk": "ssd"},
            "tolerations": [{"key": "db", "operator": "Exists"}],
            "securityContext": {"runAsUser": 999, "fsGroup": 999},
            "affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": []}},
            "topologySpreadConstraints": [{"maxSkew": 1}],
            "initContainers": [
                {"name": "render", "image": "busybox", "volumeMounts": [
                    {"name": "rendered", "mountPath": "/out"}, {"name": "data", "mountPath": "/data"}]},
                {"name": "chown", "image": "busybox", "volumeMounts": [{"name": "data", "mountPath": "/data"}]},
            ],
            "containers": [
                {"name": "metrics", "image": "exporter"},
                {"name": "mariadb", "image": "mariadb:10.11", "command": ["docker-entrypoint.sh"],
                    "args": ["--wsrep-on=ON", "--wsrep_new_cluster"], "env": [{"name": "A", "value": "b"}],
                    "resources": {"limits": {"memory": "1Gi"}}, "livenessProbe": {"exec": {}}, "ports": [{"containerPort": 3306}],
                    "volumeMounts": [
                        {"name": "data", "mountPath": "/var/lib/mysql", "subPath": "mysql"},
                        {"name": "rendered", "mountPath": "/etc/mysql/conf.d"},
                        {"name": "extra", "mountPath": "/extra"},
                        {"name": "token", "mountPath": "/var/run/secrets/kubernetes.io/serviceaccount"}]},
            ],
            "volumes": [
                {"name": "rendered", "emptyDir": {}},
                {"name": "extra", "persistentVolumeClaim": {"claimName": "shared"}},
                {"name": "token", "projected": {"sources": [
                    {"serviceAccountToken": {"path": "token"}}, {"configMap": {"name": "kube-root-ca.crt"}}]}},
            ],
        },
    })
}

fn build_helper(kind: HelperKind, ordinal: u32, snapshot: &Snapshot) -> Helper {
    let template = sample_pod_template();
    let set = snapshot.target_workload();
    let pod = snapshot.members[&Ordinal::new(ordinal)].pod.as_ref();
    HelperBuilder {
        set,
        pod_template: &template,
    }
    .volume_helper(Ordinal::new(ordinal), kind, pod, Some("/var/lib/mysql"))
    .unwrap()
}

#[test]
fn an_inspect_helper_is_read_only_and_inherits_only_what_it_needs() {
    let snapshot = healthy_galera();
    let helper = build_helper(HelperKind::Inspect, 1, &snapshot);
    let spec = &helper.job_manifest["spec"]["template"]["spec"];

    // No init container or command of the pod template, no token, no sidecar (safety C1).
    assert_eq!(spec["initContainers"], json!([]));
    assert_eq!(spec["containers"].as_array().unwrap().len(), 1);
    assert_eq!(spec["containers"][0]["command"][0], "sh");
    for field in ["env", "ports", "args"] {
        assert!(spec["containers"][0][field].is_null(), "{field}");
    }
    assert_eq!(spec["automountServiceAccountToken"], false);

    let (temporary, volumes) = spec["volumes"].as_array().unwrap().split_last().unwrap();
    assert_eq!(temporary["emptyDir"], json!({}));
    assert_eq!(volumes.len(), 2, "claims only: {volumes:?}");
    assert!(
        volumes
            .iter()
            .all(|volume| volume["persistentVolumeClaim"]["readOnly"] == true),
        "{volumes:?}"
    );

    let (tmp, mounts) = spec["containers"][0]["volumeMounts"]
        .as_array()
        .unwrap()
        .split_last()
        .unwrap();
    assert_eq!(
        *tmp,
        json!({"name": temporary["name"], "mountPath": "/tmp"})
    );
    assert!(
        mounts.iter().all(|mount| mount["readOnly"] == true),
        "{mounts:?}"
    );
    assert_eq!(mounts[0]["subPath"], "mysql");
    assert!(
        helper
            .pvc_names_and_writability
            .iter()
            .all(|(_, written)| !written),
        "{:?}",
        helper.pvc_names_and_writability
    );
    assert_eq!(helper.mount_paths, ["/var/lib/mysql", "/extra"]);

    // On the node of the volume, as the user of the server, with the image that it actually ran.
    assert_eq!(
        spec["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"]["nodeSelectorTerms"]
            [0]["matchFields"][0]["values"],
        json!(["node-1"])
    );
    assert!(spec["nodeName"].is_null() && spec["affinity"]["podAntiAffinity"].is_null());
    assert_eq!(spec["securityContext"]["runAsUser"], 999);
    assert_eq!(helper.image, "docker.io/library/mariadb@sha256:0123");
}

#[test]
fn a_recovery_helper_has_the_server_settings_but_not_its_start_command() {
    let snapshot = healthy_galera();
    let helper = build_helper(HelperKind::RecoverPosition, 2, &snapshot);
    let spec = &helper.job_manifest["spec"]["template"]["spec"];
    let container = &spec["containers"][0];
    let command: Vec<&str> = container["command"]
        .as_array()
        .unwrap()
        .iter()
        .filter_map(Value::as_str)
        .collect();

    // Options of the server, but none that would bootstrap a cluster.
    assert_eq!(command[3..], ["recover", "/var/lib/mysql", "--wsrep-on=ON"]);
    assert_eq!(spec["hostname"], "db-2");
    assert_eq!(
        (
            &container["env"][0]["name"],
            &container["resources"]["limits"]["memory"]
        ),
        (&json!("A"), &json!("1Gi"))
    );
    assert_eq!(container["livenessProbe"]["exec"]["command"][2], ":");
    assert!(container["ports"].is_null());

    // The container that renders the configuration runs, with an empty directory instead of the
    // data. The one that changes only the data does not run.
    let init_containers = spec["initContainers"].as_array().unwrap();
    assert_eq!(init_containers.len(), 1);
    assert_eq!(
        (
            &init_containers[0]["name"],
            &init_containers[0]["volumeMounts"][1]["name"]
        ),
        (&json!("render"), &json!("kubectl-mariadb-scratch"))
    );
    assert!(init_containers[0]["volumeMounts"][0]["readOnly"].is_null());

    let rendered = spec["volumes"]
        .as_array()
        .unwrap()
        .iter()
        .find(|volume| volume["name"] == "rendered");
    assert_eq!(
        rendered,
        Some(&json!({"name": "rendered", "emptyDir": {}})),
        "of one type, or the API server refuses it"
    );
    assert!(
        helper
            .pvc_names_and_writability
            .contains(&("data-db-2".to_owned(), true)),
        "{:?}",
        helper.pvc_names_and_writability
    );
}

#[test]
fn no_helper_carries_a_token_that_the_template_mounts_itself() {
    let snapshot = healthy_galera();
    for kind in [HelperKind::Inspect, HelperKind::RecoverPosition] {
        assert!(
            !build_helper(kind, 0, &snapshot)
                .job_manifest
                .to_string()
                .contains("serviceAccountToken"),
            "{kind:?}"
        );
    }
}

#[test]
fn recovery_may_write_to_the_data_and_not_to_a_volume_of_configuration() {
    let mut snapshot = healthy_galera();
    snapshot
        .target_workload_mut()
        .claim_template_names
        .push("galera".to_owned());
    let mut template = sample_pod_template();
    let mounts = template["spec"]["containers"][1]["volumeMounts"]
        .as_array_mut()
        .unwrap();
    mounts.push(json!({"name": "galera", "mountPath": "/etc/mysql/mariadb.conf.d"}));

    let helper = HelperBuilder {
        set: snapshot.target_workload(),
        pod_template: &template,
    }
    .volume_helper(
        Ordinal::new(1),
        HelperKind::RecoverPosition,
        None,
        Some("/var/lib/mysql"),
    )
    .unwrap();

    let written = |claim: &str| {
        helper
            .pvc_names_and_writability
            .iter()
            .find(|(name, _)| name == claim)
            .map(|(_, written)| *written)
    };
    assert_eq!(
        (written("data-db-1"), written("galera-db-1")),
        (Some(true), Some(false)),
        "{:?}",
        helper.pvc_names_and_writability
    );
}

#[test]
fn no_selector_of_the_set_finds_a_helper_and_no_set_adopts_it() {
    let snapshot = healthy_galera();
    for kind in [HelperKind::Inspect, HelperKind::RecoverPosition] {
        let helper = build_helper(kind, 0, &snapshot);
        let metadata = &helper.job_manifest["spec"]["template"]["metadata"];
        let labels = metadata["labels"].as_object().unwrap();
        let set = snapshot.target_workload();
        assert!(
            set.selector
                .iter()
                .any(|(key, value)| labels.get(key) != Some(&json!(value))),
            "{labels:?}"
        );

        // Service meshes stay out.
        assert_eq!(metadata["annotations"]["linkerd.io/inject"], "disabled");
        assert_eq!(Ordinal::from_pod_name(&set.name, &helper.name), None);
        let owner = &helper.job_manifest["metadata"]["ownerReferences"][0];
        assert_eq!(
            (&owner["uid"], &owner["controller"]),
            (&json!(set.uid), &Value::Null)
        );

        let spec = &helper.job_manifest["spec"];
        let lifetime = json!(kind.max_lifetime().as_secs());
        assert_eq!(
            (
                &spec["activeDeadlineSeconds"],
                &spec["template"]["spec"]["activeDeadlineSeconds"]
            ),
            (&lifetime, &lifetime)
        );
        assert_eq!(
            (
                &spec["backoffLimit"],
                &spec["template"]["spec"]["restartPolicy"]
            ),
            (&json!(0), &json!("Never"))
        );
        assert!(spec["ttlSecondsAfterFinished"].is_u64());
        assert_eq!(
            helper.pod_manifest()["metadata"]["name"],
            helper.name.as_str()
        );
    }
}

#[test]
fn helper_names_fit_for_any_length_of_the_stateful_set_name() {
    let mut set = test_stateful_set(1);
    set.name = "a".repeat(39) + "-" + &"b".repeat(20);
    let template = sample_pod_template();
    let helper = HelperBuilder {
        set: &set,
        pod_template: &template,
    }
    .volume_helper(
        set.ordinal(4_000_000_000),
        HelperKind::RecoverPosition,
        None,
        Some("/var/lib/mysql"),
    )
    .unwrap();

    assert!(
        helper.name.len() < 63 && !helper.name.contains("--"),
        "{}",
        helper.name
    );
    // The claims keep the whole name.
    assert!(
        helper
            .pvc_names_and_writability
            .iter()
            .any(|(claim, _)| *claim == format!("data-{}-4000000000", set.name)),
        "{:?}",
        helper.pvc_names_and_writability
    );
}

#[test]
fn recovery_does_not_guess_where_the_data_is() {
    let set = test_stateful_set(1);
    let template = sample_pod_template();

    let result = HelperBuilder {
        set: &set,
        pod_template: &template,
    }
    .volume_helper(Ordinal::new(0), HelperKind::RecoverPosition, None, None);
    assert!(result.is_err_and(|why| why.to_string().contains("was not found")));
}

#[test]
fn a_tag_is_kept_where_no_digest_is_known() {
    let mut snapshot = healthy_galera();
    let database = &mut snapshot
        .members
        .get_mut(&Ordinal::new(0))
        .unwrap()
        .pod
        .as_mut()
        .unwrap()
        .containers[0];
    database.image_id = "sha256:0123".to_owned();

    assert_eq!(
        build_helper(HelperKind::Inspect, 0, &snapshot).image,
        "mariadb:10.11"
    );
    snapshot.members.get_mut(&Ordinal::new(0)).unwrap().pod = None;
    let helper = build_helper(HelperKind::Inspect, 0, &snapshot);
    assert_eq!(
        (helper.image.as_str(), helper.required_node),
        ("mariadb:10.11", None)
    );
    assert_eq!(
        helper.job_manifest["spec"]["template"]["spec"]["nodeSelector"]["disk"],
        "ssd"
    );
}

#[test]
fn data_without_a_claim_has_no_helper() {
    let snapshot = healthy_galera();
    let mut template = sample_pod_template();
    template["spec"]["containers"][1]["volumeMounts"] =
        json!([{"name": "rendered", "mountPath": "/var/lib/mysql"}]);

    let refused = HelperBuilder {
        set: snapshot.target_workload(),
        pod_template: &template,
    }
    .volume_helper(Ordinal::new(0), HelperKind::Inspect, None, None);
    assert_eq!(
        refused.unwrap_err().to_string(),
        "its data is not on a PVC, so it was deleted with its pod"
    );
}

#[test]
fn the_recovery_script_is_posix_shell_and_refuses_what_it_must() {
    let folder = tempfile::tempdir().unwrap();
    let datadir = folder.path();
    let run = || {
        let script = include_str!("recover.sh");
        // With this PATH, the script finds no server.
        let mut shell = std::process::Command::new("/bin/sh");
        let output = shell
            .args(["-c", script, "recover"])
            .arg(datadir)
            .env("PATH", datadir)
            .output()
            .unwrap();
        String::from_utf8(output.stdout).unwrap()
    };

    assert!(run().contains("contains no database"));
    std::fs::create_dir(datadir.join("mysql")).unwrap();
    std::fs::write(datadir.join("ibdata1"), "").unwrap();
    std::fs::write(datadir.join("grastate.dat"), "").unwrap();
    assert!(run().contains("grastate.dat is empty"));
    std::fs::write(datadir.join("grastate.dat"), "uuid").unwrap();
    // The data of a donor that was killed is complete.
    std::fs::write(datadir.join("wsrep_sst.pid"), "").unwrap();
    assert!(run().contains("the image has no mariadbd"));
    std::fs::write(datadir.join("sst_in_progress"), "").unwrap();
    assert!(run().contains("sst_in_progress shows that a state transfer was interrupted"));
}

/// The official image of 12.3 names a provider on every server, and leaves Galera off.
#[test]
fn the_recovery_turns_galera_on_and_keeps_a_configured_provider() {
    let folder = tempfile::tempdir().unwrap();
    std::fs::create_dir(folder.path().join("mysql")).unwrap();
    for file in ["ibdata1", "libgalera_smm.so"] {
        std::fs::write(folder.path().join(file), "").unwrap();
    }
    for (options, adds_provider) in [("--wsrep_provider=/lib/own.so", false), ("", true)] {
        let script = format!(
            "galera_folders=$1; mariadbd() {{ :; }}; print_defaults_file() {{ :; }}; find_owner() {{ :; }}\n\
             my_print_defaults() {{ echo {options}; }}; exec_on_data() {{ echo \"$@\"; }}\n{}",
            include_str!("recover.sh")
        );
        let mut shell = std::process::Command::new("/bin/sh");
        let output = shell
            .args(["-c", &script, "recover"])
            .arg(folder.path())
            .output()
            .unwrap();
        let arguments = String::from_utf8(output.stdout).unwrap();
        assert!(arguments.contains("--wsrep-on=ON"), "{arguments}");
        assert_eq!(
            arguments.contains("--wsrep-provider="),
            adds_provider,
            "{arguments}"
        );
    }
}

fn sample_grastate(seqno: Option<u64>, safe: bool) -> Grastate {
    let uuid = uuid::uuid!("2ec812f1-e4f6-11f1-ad8a-7a5c33de3170");
    Grastate {
        version: Some("2.1".to_owned()),
        uuid,
        seqno,
        safe_to_bootstrap: Some(safe),
    }
}

#[test]
fn a_write_helper_mounts_only_the_data_directory() {
    let snapshot = healthy_galera();
    let change = GrastateChange {
        before: Some(sample_grastate(None, false)),
        after: Some(sample_grastate(Some(58), true)),
    };
    let template = sample_pod_template();
    let builder = HelperBuilder {
        set: snapshot.target_workload(),
        pod_template: &template,
    };
    let helper = builder
        .write_grastate_helper(Ordinal::new(1), None, "/var/lib/mysql", &change)
        .unwrap();

    let spec = &helper.job_manifest["spec"]["template"]["spec"];
    assert_eq!(
        helper.pvc_names_and_writability,
        [("data-db-1".to_owned(), true)]
    );
    assert_eq!(
        (
            spec["volumes"].as_array().unwrap().len(),
            &spec["initContainers"]
        ),
        (2, &json!([])),
        "the data and /tmp"
    );
    assert_eq!(spec["containers"][0]["volumeMounts"][0]["subPath"], "mysql");
    assert!(
        spec["containers"][0]["env"].is_null(),
        "no secret goes to a writer"
    );
    assert_eq!(helper.name, "db-1-write");
}

#[test]
fn a_seqno_is_cleared_only_with_the_view_that_shows_it_to_be_outdated() {
    let (snapshot, template) = (healthy_galera(), sample_pod_template());
    let builder = HelperBuilder {
        set: snapshot.target_workload(),
        pod_template: &template,
    };
    let helper = builder
        .remove_file_helper(Ordinal::new(1), None, "/var/lib/mysql/gvwstate.dat")
        .unwrap();
    let script = helper.job_manifest["spec"]["template"]["spec"]["containers"][0]["command"][2]
        .as_str()
        .unwrap();

    for (name, exists, seqno) in [
        ("gvwstate.dat", true, None),
        ("gvwstate.dat", false, Some(58)),
        ("bootstrap.cnf", true, Some(58)),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let (file, state) = (folder.path().join(name), folder.path().join("grastate.dat"));
        std::fs::write(&state, sample_grastate(Some(58), false).to_string()).unwrap();
        if exists {
            std::fs::write(&file, "").unwrap();
        }
        let output = std::process::Command::new("sh")
            .args(["-c", script, "remove"])
            .arg(&file)
            .output()
            .unwrap();
        assert!(output.status.success() && !file.exists());
        assert_eq!(
            Grastate::parse(&std::fs::read_to_string(state).unwrap()).unwrap(),
            sample_grastate(seqno, false)
        );
    }
}

/// Runs `write.sh` on `datadir`, and returns its exit code and its last line.
fn run_write_script(datadir: &std::path::Path, change: &GrastateChange) -> (Option<i32>, String) {
    let text =
        |state: &Option<Grastate>| state.as_ref().map(ToString::to_string).unwrap_or_default();
    let output = std::process::Command::new("sh")
        .args(["-c", include_str!("write.sh"), "write"])
        .arg(datadir)
        .args([text(&change.before), text(&change.after)])
        .output()
        .unwrap();

    let log = String::from_utf8(output.stdout).unwrap();
    (
        output.status.code(),
        log.lines().last().unwrap_or_default().to_owned(),
    )
}

#[cfg(unix)]
#[test]
fn marking_data_removes_only_the_data_files_that_the_server_cannot_write() {
    use std::os::unix::fs::PermissionsExt as _;

    let files = [
        ("ibdata1", 0o000, false),
        ("shop/orders.ibd", 0o440, false),
        ("ib_logfile0", 0o660, true),
        ("keys.enc", 0o400, true),
        ("ibdata1.bak", 0o400, true),
    ];
    let folder = tempfile::tempdir().unwrap();
    std::fs::create_dir(folder.path().join("shop")).unwrap();
    for (name, mode, _) in files {
        let file = std::fs::File::create(folder.path().join(name)).unwrap();
        let mode = std::fs::Permissions::from_mode(mode);
        file.set_permissions(mode).unwrap();
    }
    let mut script = std::process::Command::new("sh");
    script.args(["-c", include_str!("reset.sh"), "reset"]);
    let output = script.arg(folder.path()).arg("seqno: -1").output().unwrap();
    assert!(output.status.success(), "{output:?}");
    for (name, _, stays) in files {
        assert_eq!(folder.path().join(name).exists(), stays, "{name}");
    }
}

#[test]
fn a_state_is_written_only_over_what_was_seen_and_can_be_reverted() {
    let folder = tempfile::tempdir().unwrap();
    let datadir = folder.path();
    let file = folder.path().join("grastate.dat");
    let killed =
        include_str!("../../../../tests/fixtures/galera-10.11/e4-after-kill9-grastate.dat");
    let change = GrastateChange {
        before: Some(Grastate::parse(killed).unwrap()),
        after: Some(sample_grastate(Some(58), true)),
    };

    assert!(
        run_write_script(datadir, &change)
            .1
            .ends_with("contains no database")
    );
    std::fs::create_dir(datadir.join("mysql")).unwrap();
    // As Galera pads a file that it has rewritten.
    std::fs::write(&file, format!("{killed}   ")).unwrap();

    let done = (
        Some(0),
        "kubectl-mariadb: grastate.dat: uuid 2ec812f1-e4f6-11f1-ad8a-7a5c33de3170 seqno 58 safe_to_bootstrap 1 ".to_owned(),
    );
    assert_eq!(run_write_script(datadir, &change), done);
    assert_eq!(
        Grastate::parse(&std::fs::read_to_string(&file).unwrap()),
        Ok(sample_grastate(Some(58), true))
    );
    assert_eq!(
        run_write_script(datadir, &change),
        done,
        "a step that is repeated changes nothing"
    );

    assert_eq!(confirm_grastate_written(&done.1, &change), Ok(()));
    assert!(
        confirm_grastate_written(&done.1, &change.reversed())
            .is_err_and(|why| why.to_string().contains("now says"))
    );
    assert!(
        confirm_grastate_written("", &change).is_err_and(|why| why.to_string().contains("unknown"))
    );
    assert_eq!(run_write_script(datadir, &change.reversed()).0, Some(0));
    assert_eq!(
        Grastate::parse(&std::fs::read_to_string(&file).unwrap()).ok(),
        change.before
    );

    std::fs::write(&file, sample_grastate(Some(59), false).to_string()).unwrap();
    let (code, log) = run_write_script(datadir, &change);
    assert!(confirm_grastate_written(&log, &change).is_err_and(|why| {
        why.to_string()
            .starts_with("it was refused: grastate.dat has changed")
    }));
    assert!(
        code == Some(3)
            && log.contains("has changed since it was checked: uuid")
            && log.contains("seqno 59"),
        "{log}"
    );
    assert_eq!(
        Grastate::parse(&std::fs::read_to_string(&file).unwrap()),
        Ok(sample_grastate(Some(59), false)),
        "E4"
    );

    // A file that was not there is not left behind.
    std::fs::remove_file(&file).unwrap();
    let new = GrastateChange {
        before: None,
        after: Some(sample_grastate(Some(58), true)),
    };
    assert_eq!(
        (
            run_write_script(datadir, &new).0,
            run_write_script(datadir, &new.reversed()).0,
            file.exists()
        ),
        (Some(0), Some(0), false)
    );
}

#[test]
fn a_pod_that_admission_changed_is_not_accepted() {
    let snapshot = healthy_galera();
    for kind in [HelperKind::Inspect, HelperKind::RecoverPosition] {
        let helper = build_helper(kind, 0, &snapshot);
        check_admitted_pod(&helper, &helper.pod_manifest()).unwrap();
        let mut injected = helper.pod_manifest();
        injected["spec"]["initContainers"]
            .as_array_mut()
            .unwrap()
            .push(json!({"name": "istio-proxy", "restartPolicy": "Always"}));
        assert!(
            check_admitted_pod(&helper, &injected)
                .unwrap_err()
                .to_string()
                .contains("istio-proxy")
        );
    }

    let helper = build_helper(HelperKind::Inspect, 0, &snapshot);
    let mut writable = helper.pod_manifest();
    writable["spec"]["volumes"][0]["persistentVolumeClaim"]["readOnly"] = json!(false);
    assert!(check_admitted_pod(&helper, &writable).is_err());
}

#[test]
fn the_init_container_of_the_operator_does_not_run_in_a_helper() {
    let mut template = sample_pod_template();
    template["spec"]["initContainers"][0]["name"] = json!("init");
    let count_init_containers = |snapshot: &Snapshot| {
        let builder = HelperBuilder {
            set: snapshot.target_workload(),
            pod_template: &template,
        };
        builder
            .required_init_containers(builder.database_container().unwrap(), None)
            .len()
    };

    assert_eq!(count_init_containers(&healthy_galera()), 1);
    assert_eq!(count_init_containers(&operator_managed_replication()), 0);
}

#[test]
fn a_helper_gets_the_labels_of_the_user_but_none_that_selects_the_servers() {
    let mut snapshot = healthy_galera();
    let set = snapshot.target_workload_mut();
    set.selector = [("app".to_owned(), "db".to_owned())].into();
    set.helper_labels = "team=shop, app=db,kubectl-mariadb/helper=x".to_owned();
    let pod = build_helper(HelperKind::Inspect, 0, &snapshot).pod_manifest();
    let labels = &pod["metadata"]["labels"];
    assert_eq!(
        json!([labels["team"], labels["app"], labels[HELPER_LABEL]]),
        json!(["shop", null, HelperKind::Inspect.name()])
    );
    assert_eq!(
        pod["spec"]["containers"][0]["livenessProbe"]["exec"]["command"][2],
        ":"
    );
}

#[test]
fn an_init_container_that_clones_is_left_out() {
    let snapshot = healthy_galera();
    for (script, count) in [
        ("cp /config/my.cnf /etc/mysql", 1),
        (
            "mariadbd --skip-networking & mariadb-dump -h db -A | mariadb",
            0,
        ),
    ] {
        let mut template = sample_pod_template();
        template["spec"]["initContainers"][0]["command"] = json!(["sh", "-c", script]);
        let builder = HelperBuilder {
            set: snapshot.target_workload(),
            pod_template: &template,
        };
        assert_eq!(
            builder
                .required_init_containers(builder.database_container().unwrap(), None)
                .len(),
            count
        );
    }
}

#[test]
fn a_helper_on_the_volume_of_a_running_server_has_its_selinux_level() {
    let (snapshot, template) = (healthy_galera(), sample_pod_template());
    let builder = HelperBuilder {
        set: snapshot.target_workload(),
        pod_template: &template,
    };
    let member = Ordinal::new(0);
    let mut pod = snapshot.members[&member].pod.clone().unwrap();
    pod.selinux_level = Some("s0:c1,c2".to_owned());
    let (datadir, purpose) = ("/var/lib/mysql", maintenance::MaintenancePurpose::ReadCopy);
    for helper in [
        builder.volume_helper(member, HelperKind::Inspect, Some(&pod), None),
        builder.client_helper("x", &pod, Some(member)),
        builder.reseed_helper(member, Some(&pod), datadir, ReseedTask::Discard),
        builder.datadir_archive_helper(member, Some(&pod), datadir, "archive"),
        builder.maintenance_helper(member, (None, Some(&pod)), purpose, &Default::default()),
    ] {
        let spec = &helper.unwrap().pod_manifest()["spec"];
        assert_eq!(
            spec["securityContext"]["seLinuxOptions"]["level"],
            "s0:c1,c2"
        );
    }
}
