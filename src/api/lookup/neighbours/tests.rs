use serde_json::json;

use super::*;

fn workload_with(container: &Value, runs_mariadb: bool) -> Option<NamespaceWorkload> {
    let files = json!({"a.cnf": "gcomm://in-a", "b.cnf": "gcomm://in-b.$NS", "PEERS": "listed"});
    let config_maps = ConfigMapDataByName::from([("config".to_owned(), string_map(&files))]);
    let only_a = json!({"name": "config", "items": [{"key": "a.cnf", "path": "my.cnf"}]});
    let volumes = json!([
        {"name": "whole", "configMap": {"name": "config"}},
        {"name": "selected", "projected": {"sources": [{"configMap": only_a}]}},
    ]);
    let pod = json!({"spec": {"containers": [container], "volumes": volumes}});
    parse_workload(
        &json!({"spec": {"template": pod}}),
        runs_mariadb,
        "shop",
        &config_maps,
    )
}

#[test]
fn the_address_is_found_wherever_the_template_has_it() {
    let namespace = json!({"fieldRef": {"fieldPath": "metadata.namespace"}});
    let key = json!({"configMapKeyRef": {"name": "config", "key": "PEERS"}});
    for (container, expected) in [
        (json!({"args": ["--wsrep-cluster-address=gcomm://x"]}), "x"),
        (
            json!({"env": [{"name": "ADDRESS", "value": "gcomm://x"}]}),
            "x",
        ),
        (
            json!({"env": [{"name": "CLUSTER_ADDRESS", "valueFrom": key}]}),
            "listed",
        ),
        (json!({"volumeMounts": [{"name": "selected"}]}), "in-a"),
        (
            json!({
                "volumeMounts": [{"name": "whole", "subPath": "b.cnf"}],
                "env": [{"name": "NS", "valueFrom": namespace}],
            }),
            "in-b.shop",
        ),
        (
            json!({
                "command": ["sh", "-c", "exec mariadbd --wsrep_cluster_address=gcomm://$PEERS"],
                "envFrom": [{"configMapRef": {"name": "config"}}],
            }),
            "in-a listed",
        ),
    ] {
        let hosts = workload_with(&container, true)
            .unwrap()
            .cluster_address
            .hosts;
        assert_eq!(Vec::from_iter(hosts).join(" "), expected, "{container}");
    }
}

#[test]
fn an_arbitrator_is_recognized_by_its_program() {
    let role = |container| workload_with(&container, false).map(|workload| workload.role);
    let arbitrator = json!({"command": ["/usr/bin/garbd", "--group=shop"]});
    assert_eq!(role(arbitrator), Some(WorkloadRole::Arbitrator));
    for name in ["garbage-collector", "mongodb-arbiter"] {
        assert_eq!(role(json!({"name": name})), None);
    }
}

#[test]
fn a_failed_read_is_not_an_absent_object() {
    let mut missing = BTreeSet::new();
    let mut read = |failure| read_if_permitted::<()>(Err(failure), &mut missing);
    assert!(read(ChangeFailure::NotFound).is_ok());
    assert!(read(ChangeFailure::OutcomeUnknown("time-out".to_owned())).is_err());
    assert!(read(ChangeFailure::Forbidden("get configmaps".to_owned())).is_ok());
    assert_eq!(Vec::from_iter(missing), ["get configmaps"]);
}
