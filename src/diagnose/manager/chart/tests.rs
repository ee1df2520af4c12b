use super::*;

fn chart(kind: KnownChart, version: ChartVersion) -> InstalledChart {
    InstalledChart {
        kind,
        version: Some(version),
        is_secondary: Some(true),
    }
}

#[test]
fn a_budget_has_the_keys_of_the_installed_version() {
    for (kind, version, switch) in [
        (BitnamiGalera, (8, 2, 6), "/podDisruptionBudget/create"),
        (BitnamiGalera, (13, 2, 0), "/pdb/create"),
        (Bitnami, (7, 10, 0), "/slave/podDisruptionBudget/enabled"),
        (Bitnami, (9, 8, 1), "/secondary/pdb/enabled"),
        (Bitnami, (10, 0, 0), "/secondary/pdb/create"),
    ] {
        let mut chart = chart(kind, version);
        assert_eq!(
            chart.budget_values().unwrap().pointer(switch),
            Some(&json!(true))
        );
        chart.version = None;
        assert_eq!(chart.budget_values(), None);
    }
}

#[test]
fn a_value_that_the_version_lacks_is_not_suggested() {
    let values = json!({"terminationGracePeriodSeconds": 300});
    assert_eq!(
        chart(Bitnami, (20, 5, 2)).place_values(values.clone()),
        None
    );
    assert!(chart(Bitnami, (20, 5, 3)).place_values(values).is_some());
}
