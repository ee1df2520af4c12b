//! Fixes in the values of a Helm chart.

use super::*;

#[test]
fn a_known_chart_gets_values_below_the_key_of_its_stateful_set() {
    let mut cluster = Cluster::replication();
    cluster.pod(0).termination_grace_seconds = Some(1);
    cluster.controllers().helm_release = Some("shop".to_owned());
    let layout = &mut cluster.snapshot.target_workload_mut().pod_layout;
    layout.chart = Some(Chart {
        kind: ChartKind::Bitnami,
        version: Some("20.5.3".to_owned()),
    });
    layout.pod_labels =
        BTreeMap::from([("app.kubernetes.io/component".into(), "secondary".into())]);

    let fix = cluster.find(&rules::UNCLEAN_SHUTDOWN).unwrap().fix.unwrap();
    let values = json!({"secondary": {"terminationGracePeriodSeconds": 300}});
    assert_eq!(fix.snippet, Some(Snippet::Yaml(values)));
}

#[test]
fn the_chart_of_cloud_pirates_is_spread_by_affinity_because_it_rejects_constraints() {
    let mut cluster = Cluster::galera();
    cluster.controllers().helm_release = Some("shop".to_owned());
    let layout = &mut cluster.snapshot.target_workload_mut().pod_layout;
    layout.galera_indicators = vec!["env: MARIADB_GALERA_CLUSTER".to_owned()];
    cluster.pod(1).node = cluster.pod(0).node.clone();

    let finding = cluster.find(&rules::SHARED_FAILURE_DOMAIN).unwrap();
    let Some(Snippet::Yaml(values)) = finding.fix.unwrap().snippet else {
        panic!("there are no values")
    };
    let terms =
        &values["affinity"]["podAntiAffinity"]["preferredDuringSchedulingIgnoredDuringExecution"];
    assert_eq!(
        terms[0]["podAffinityTerm"]["topologyKey"],
        "kubernetes.io/hostname"
    );
    assert_eq!(values.get("topologySpreadConstraints"), None);
}
