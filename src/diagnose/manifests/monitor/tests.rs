use model::fact::{Fact, Why};
use model::testing::{healthy_galera, operator_managed_galera};

use super::*;

fn facts(snapshot: &Snapshot) -> MonitorFacts<'_> {
    MonitorFacts {
        snapshot,
        pod_templates: [("db".to_owned(), json!({"spec": {"containers": []}}))].into(),
        server_pod: Value::Null,
        sql_port: 3306,
        services: Vec::new(),
        prometheus_operator: None,
        mariadb: None,
        cron_jobs: Vec::new(),
        existing: Vec::new(),
    }
}

/// As kube-prometheus-stack installs it.
fn stack() -> PrometheusOperator {
    let selector = json!({"matchLabels": {"release": "stack"}});
    let prometheus = json!({
        "metadata": {"name": "stack", "namespace": "monitoring"},
        "spec": {
            "serviceMonitorSelector": selector, "serviceMonitorNamespaceSelector": {},
            "ruleSelector": selector, "ruleNamespaceSelector": {},
        },
    });
    PrometheusOperator {
        prometheuses: Fact::Known(vec![prometheus]),
        service_monitors: Vec::new(),
    }
}

fn plan(facts: &MonitorFacts) -> MonitorPlan {
    facts.plan(&MonitorRequest::default()).unwrap()
}

fn kinds(plan: &MonitorPlan) -> String {
    Vec::from_iter(plan.objects.iter().filter_map(|it| it["kind"].as_str())).join(" ")
}

#[test]
fn the_objects_get_the_labels_that_prometheus_selects() {
    let snapshot = healthy_galera();
    let mut facts = facts(&snapshot);
    facts.prometheus_operator = Some(stack());
    let planned = plan(&facts);
    let selected = planned
        .objects
        .iter()
        .filter(|it| it["metadata"]["labels"]["release"] == "stack");
    assert_eq!(
        Vec::from_iter(selected.map(|it| &it["kind"])),
        ["ServiceMonitor", "PrometheusRule"]
    );

    facts.prometheus_operator = Some(PrometheusOperator {
        prometheuses: Fact::Unknown(Why::Forbidden("list prometheuses".to_owned())),
        ..stack()
    });
    assert!(plan(&facts).notes[0].contains("--labels"));
}

#[test]
fn a_second_run_changes_only_what_differs() {
    let snapshot = healthy_galera();
    let mut facts = facts(&snapshot);
    let request = MonitorRequest {
        exporter_image: Some("mirror/exporter:1".to_owned()),
        ..MonitorRequest::default()
    };
    facts.existing = facts.plan(&request).unwrap().objects;
    facts.existing.push(facts.secret_manifest("password"));
    assert_eq!(facts.changes_to(&plan(&facts).objects), []);

    let removed_member = facts.new_object("apps/v1", "Deployment", "db-3");
    facts.existing.push(removed_member.clone());
    assert_eq!(
        facts.changes_to(&plan(&facts).objects),
        [ObjectChange::Delete(removed_member)]
    );
}

#[test]
fn the_objects_of_release_bfcc8ad6_are_kept_and_removed() {
    let stored: Value =
        serde_json::from_str(model::testing::fixture!("objects/monitor-bfcc8ad6.json")).unwrap();
    let snapshot = model::testing::single_server_snapshot();
    let mut facts = facts(&snapshot);
    facts.existing = stored["items"].as_array().unwrap().clone();
    facts.existing.push(facts.secret_manifest("password"));

    assert!(has_own_exporters(&facts.existing));
    let changes = facts.changes_to(&plan(&facts).objects);
    assert!(
        changes
            .iter()
            .all(|change| matches!(change, ObjectChange::Update { .. })),
        "{changes:?}"
    );
    assert_eq!(plan_removal(&facts.existing, None).len(), 4);
}

#[test]
fn an_owner_who_has_turned_the_service_monitor_off_gets_our_exporters() {
    let snapshot = operator_managed_galera();
    for (is_enabled, is_by_operator) in [(true, true), (false, false)] {
        let mut facts = facts(&snapshot);
        facts.prometheus_operator = Some(stack());
        let metrics = json!({"enabled": true, "serviceMonitor": {"enabled": is_enabled, "prometheusRelease": "stack"}});
        facts.mariadb = Some(json!({"metadata": {"name": "db"}, "spec": {"metrics": metrics}}));
        assert_eq!(!has_own_exporters(&plan(&facts).objects), is_by_operator);
    }
}

#[test]
fn a_sidecar_gets_a_service_monitor_unless_prometheus_selects_that_of_its_chart() {
    let mut snapshot = healthy_galera();
    snapshot.target_workload_mut().pod_layout.pod_labels = [("app".into(), "db".into())].into();
    let mut facts = facts(&snapshot);
    let sidecar =
        json!({"image": "bitnami/mysqld-exporter:0.17", "ports": [{"containerPort": 9104}]});
    facts
        .pod_templates
        .insert("db".to_owned(), json!({"spec": {"containers": [sidecar]}}));
    facts.services = vec![json!({
        "metadata": {"name": "db", "labels": {"app": "db"}},
        "spec": {"selector": {"app": "db"}, "ports": [{"name": "metrics", "port": 9104}]},
    })];
    for (labels, expected) in [
        (json!({}), "ConfigMap Service ServiceMonitor PrometheusRule"),
        (json!({"release": "stack"}), "ConfigMap PrometheusRule"),
    ] {
        let spec =
            json!({"selector": {"matchLabels": {"app": "db"}}, "endpoints": [{"port": "metrics"}]});
        facts.prometheus_operator = Some(PrometheusOperator {
            service_monitors: vec![json!({"metadata": {"labels": labels}, "spec": spec})],
            ..stack()
        });
        assert_eq!(kinds(&plan(&facts)), expected);
    }
}

#[test]
fn only_metrics_that_the_plugin_has_turned_on_are_turned_off() {
    let snapshot = operator_managed_galera();
    for (metrics, expected) in [
        (Value::Null, "ConfigMap Grant MariaDB PrometheusRule"),
        (
            json!({"enabled": true, "serviceMonitor": {"prometheusRelease": "stack"}}),
            "ConfigMap PrometheusRule",
        ),
    ] {
        let mut facts = facts(&snapshot);
        facts.mariadb = Some(json!({
            "apiVersion": "k8s.mariadb.com/v1alpha1", "kind": "MariaDB",
            "metadata": {"name": "db"}, "spec": {"metrics": metrics},
        }));
        // Without ServiceMonitors, the operator starts no exporter.
        assert_eq!(plan(&facts).exporter, ExporterKind::Own);

        facts.prometheus_operator = Some(stack());
        let planned = plan(&facts);
        assert_eq!(kinds(&planned), expected);
        let removal = plan_removal(&planned.objects, facts.mariadb.as_ref());
        assert_eq!(removal[0].verb() == "update", metrics.is_null());
    }
}
