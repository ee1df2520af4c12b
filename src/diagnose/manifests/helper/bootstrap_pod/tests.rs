use super::*;
use model::kubernetes::{Chart, ChartKind};
use model::testing::healthy_galera;

fn galera_stateful_set() -> Workload {
    healthy_galera().target_workload().clone()
}

/// The bootstrap pod for a template whose database container is `container`.
fn pod_from_container(
    set: &Workload,
    ordinal: u32,
    container: Value,
) -> Result<Value, PodTemplateError> {
    let mut container = container;
    container["name"] = json!(set.pod_layout.server_container);
    let template =
        json!({"metadata": {"labels": {"app": "db"}}, "spec": {"containers": [container]}});
    build_bootstrap_pod(
        set,
        &template,
        Ordinal::new(ordinal),
        false,
        ServerOption::Bootstrap,
    )
}

fn env_value<'a>(pod: &'a Value, name: &str) -> &'a Value {
    let variables = pod["spec"]["containers"][0]["env"].as_array().unwrap();
    &variables
        .iter()
        .find(|variable| variable["name"] == name)
        .unwrap_or(&Value::Null)["value"]
}

#[test]
fn the_pod_equals_the_template_except_for_the_bootstrap_switch() {
    let set = galera_stateful_set();
    let template = json!({
        "metadata": {"labels": {"app": "db"}},
        "spec": {
            "containers": [{"name": set.pod_layout.server_container, "command": ["bash", "/start.sh"], "volumeMounts": [{"name": "data"}]}],
            "volumes": [{"name": "config", "configMap": {"name": "db"}}], "terminationGracePeriodSeconds": 60,
        },
    });

    let pod = build_bootstrap_pod(
        &set,
        &template,
        Ordinal::new(0),
        false,
        ServerOption::Bootstrap,
    )
    .unwrap();
    assert_eq!(
        Ordinal::from_pod_name("db", pod["metadata"]["name"].as_str().unwrap()),
        None,
        "a set would adopt it"
    );
    assert_eq!(pod["metadata"]["labels"]["app"], "db");
    assert_eq!(
        (&pod["spec"]["hostname"], &pod["spec"]["restartPolicy"]),
        (&json!("db-0"), &json!("Never"))
    );
    assert_eq!(pod["spec"]["terminationGracePeriodSeconds"], 60);
    assert_eq!(
        pod["spec"]["containers"][0]["command"],
        template["spec"]["containers"][0]["command"]
    );
    let claims: Vec<&Value> = pod["spec"]["volumes"]
        .as_array()
        .unwrap()
        .iter()
        .map(|volume| &volume["name"])
        .collect();
    assert!(
        claims.contains(&&json!("config")) && claims.contains(&&json!(set.claim_template_names[0])),
        "{claims:?}"
    );
    assert!(
        pod["metadata"]["ownerReferences"][0]["controller"].is_null(),
        "it would be a member"
    );
    assert!(
        pod["spec"]
            .as_object()
            .unwrap()
            .values()
            .all(|value| !value.is_null()),
        "{pod:#}"
    );

    let empty_template = json!({"metadata": {"labels": {}}, "spec": {"containers": []}});
    assert!(
        super::build_bootstrap_pod(
            &set,
            &empty_template,
            Ordinal::new(0),
            false,
            ServerOption::Bootstrap
        )
        .is_err()
    );
    let gates = &super::build_bootstrap_pod(
        &set,
        &template,
        Ordinal::new(0),
        true,
        ServerOption::Bootstrap,
    )
    .unwrap()["spec"]["readinessGates"];
    assert_eq!(
        (&pod["spec"]["readinessGates"], gates),
        (&Value::Null, &json!([{"conditionType": NEVER_READY_GATE}]))
    );
}

/// The switch is in a directory of its own, whatever the pod template mounts.
#[test]
fn the_switch_does_not_depend_on_how_the_configuration_is_mounted() {
    let folder = json!([{"name": "config", "mountPath": "/etc/mysql/conf.d"}]);
    let file = json!([{"name": "config", "mountPath": "/etc/mysql/my.cnf", "subPath": "my.cnf"}]);
    for mounts in [folder, file, Value::Null] {
        let pod =
            pod_from_container(&galera_stateful_set(), 1, json!({"volumeMounts": mounts})).unwrap();
        let switch_mount = pod["spec"]["containers"][0]["volumeMounts"]
            .as_array()
            .unwrap()
            .last()
            .unwrap();
        assert_eq!(
            (&switch_mount["mountPath"], &switch_mount["subPath"]),
            (&json!("/kubectl-mariadb"), &Value::Null)
        );
        assert_eq!(
            (
                env_value(&pod, "MYSQL_HOME"),
                env_value(&pod, "MARIADB_HOME")
            ),
            (&json!("/kubectl-mariadb"), &json!("/kubectl-mariadb"))
        );
        let volume = pod["spec"]["volumes"]
            .as_array()
            .unwrap()
            .iter()
            .find(|volume| volume["name"] == switch_mount["name"])
            .unwrap();
        assert_eq!(volume["downwardAPI"]["items"][0]["path"], "my.cnf");
        assert_eq!(
            pod["metadata"]["annotations"]["kubectl-mariadb/my.cnf"],
            "[galera]\nwsrep_new_cluster=ON\n"
        );
    }
}

#[test]
fn an_existing_my_cnf_is_still_included() {
    let pod = pod_from_container(
        &galera_stateful_set(),
        0,
        json!({"env": [{"name": "MYSQL_HOME", "value": "/own/"}]}),
    )
    .unwrap();
    assert_eq!(
        pod["metadata"]["annotations"]["kubectl-mariadb/my.cnf"],
        "!include /own/my.cnf\n[galera]\nwsrep_new_cluster=ON\n"
    );
    assert_eq!(
        pod["spec"]["containers"][0]["env"]
            .as_array()
            .unwrap()
            .len(),
        2,
        "each once"
    );

    let elsewhere = json!({"env": [{"name": "MYSQL_HOME", "valueFrom": {"configMapKeyRef": {"name": "a", "key": "b"}}}]});
    assert!(
        pod_from_container(&galera_stateful_set(), 0, elsewhere)
            .unwrap_err()
            .to_string()
            .contains("MYSQL_HOME")
    );
}

/// With `--defaults-file` or `--no-defaults` the server reads no other file, so only an
/// argument reaches it.
#[test]
fn a_server_with_its_own_defaults_file_gets_the_switch_as_an_argument() {
    for container in [
        json!({"args": ["--defaults-file=/own.cnf"]}),
        json!({"command": ["/usr/sbin/mariadbd"], "args": ["--defaults-file=/own.cnf"]}),
        json!({"command": ["docker-entrypoint.sh", "mariadbd", "--no-defaults"]}),
    ] {
        let pod = pod_from_container(&galera_stateful_set(), 0, container).unwrap();
        assert_eq!(
            pod["spec"]["containers"][0]["args"]
                .as_array()
                .unwrap()
                .last(),
            Some(&json!("--wsrep-new-cluster"))
        );
    }

    let script = json!({"command": ["sh", "-c", "exec mariadbd --defaults-file=/own.cnf"]});
    assert!(
        pod_from_container(&galera_stateful_set(), 0, script)
            .unwrap_err()
            .to_string()
            .contains("starts sh")
    );
}

#[test]
fn the_bitnami_image_gets_its_bootstrap_variable_and_the_member_name() {
    let mut set = galera_stateful_set();
    set.pod_layout.profile = &model::containers::image_profile::BITNAMI;
    set.pod_layout.chart = Some(Chart {
        kind: ChartKind::BitnamiGalera,
        version: None,
    });
    let name =
        json!({"name": "MY_POD_NAME", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}});
    let address =
        json!({"name": "MY_POD_IP", "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}});
    let no = json!({"name": "MARIADB_GALERA_CLUSTER_BOOTSTRAP", "value": "no"});

    let pod = pod_from_container(&set, 1, json!({"env": [name, address, no]})).unwrap();
    let yes = json!({"name": "MARIADB_GALERA_CLUSTER_BOOTSTRAP", "value": "yes"});
    assert_eq!(
        pod["spec"]["containers"][0]["env"],
        json!([{"name": "MY_POD_NAME", "value": "db-1"}, address, yes])
    );
    assert!(
        pod["spec"]["containers"][0]["volumeMounts"].is_null(),
        "its server reads one file only"
    );
}
