use super::*;
use crate::fact::Fact;
use crate::testing::healthy_replication;

fn labels(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
    let owned = pairs
        .iter()
        .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
    owned.collect()
}

fn service(name: &str, component: &str) -> Service {
    Service {
        name: name.to_owned(),
        selector: labels(&[("app", "db"), ("component", component)]),
        ..Service::default()
    }
}

/// The StatefulSet `db` for the primary, and `db-secondary` with one replica.
fn two_sets() -> Snapshot {
    let mut snapshot = healthy_replication();
    let primary = snapshot.target_workload_mut();
    primary.replicas = 1;
    primary.pod_layout.pod_labels = service("", "primary").selector;

    let mut secondary = primary.clone();
    secondary.name = "db-secondary".to_owned();
    secondary.pod_layout.pod_labels = service("", "secondary").selector;
    snapshot.peer_workloads_mut().push(secondary);
    snapshot
}

#[test]
fn only_the_service_of_the_primarys_stateful_set_names_a_pod() {
    let snapshot = two_sets();
    let named = |service: &Service| pod_named_by_selector(&snapshot, service);
    let headless = Service {
        is_headless: true,
        ..service("db-pods", "primary")
    };

    assert_eq!(named(&service("db", "primary")), Some(Ordinal::new(0)));
    assert_eq!(named(&service("db-secondary", "secondary")), None);
    assert_eq!(named(&headless), None);
}

#[test]
fn a_service_moves_to_the_other_stateful_set_and_back_to_the_selector_of_its_chart() {
    let snapshot = two_sets();
    let original = service("db", "primary");
    let secondary = Ordinal::of("db-secondary", 0);

    let moved = Service {
        selector: selector_for_pod(&snapshot, &original, secondary),
        ..original.clone()
    };
    assert_eq!(
        moved.selector,
        labels(&[
            ("app", "db"),
            ("component", "secondary"),
            (POD_NAME_LABEL, "db-secondary-0")
        ])
    );
    assert_eq!(selected_pod(&snapshot, &moved), Some(secondary));
    assert_eq!(
        selector_for_pod(&snapshot, &moved, Ordinal::new(0)),
        original.selector
    );
}

#[test]
fn a_selector_that_helm_has_half_restored_selects_no_pod() {
    let mut snapshot = two_sets();
    let mut restored = service("db", "primary");
    restored
        .selector
        .insert(POD_NAME_LABEL.to_owned(), "db-secondary-0".to_owned());
    snapshot.objects.services = Fact::Known(vec![restored.clone()]);

    assert_eq!(selected_pod(&snapshot, &restored), None);
    assert_eq!(writer_services(&snapshot), [&restored]);
}
