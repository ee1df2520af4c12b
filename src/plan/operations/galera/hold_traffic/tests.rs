use super::*;
use model::fact::Fact;
use model::kubernetes::Service;
use model::testing::healthy_galera;

#[test]
fn only_the_governing_service_may_route_to_a_pod_that_is_not_ready() {
    let mut snapshot = healthy_galera();
    assert!(matches!(
        refuse_if_traffic_cannot_be_held(&snapshot),
        Ok(None)
    ));

    let Fact::Known(services) = &mut snapshot.objects.services else {
        panic!("services")
    };
    let clients = Service {
        name: "db-sql".to_owned(),
        is_headless: false,
        publishes_not_ready_addresses: false,
        unchanged_ports: vec![3306],
        ..services[0].clone()
    };
    services.push(clients);
    assert!(matches!(
        refuse_if_traffic_cannot_be_held(&snapshot),
        Ok(None)
    ));

    let Fact::Known(services) = &mut snapshot.objects.services else {
        panic!("services")
    };
    services[1].publishes_not_ready_addresses = true;
    let refusal = refuse_if_traffic_cannot_be_held(&snapshot)
        .unwrap()
        .unwrap();
    assert!(
        refusal.rule == &rules::CANNOT_HOLD_TRAFFIC && refusal.summary.contains("service/db-sql"),
        "{refusal:?}"
    );

    let Fact::Known(services) = &mut snapshot.objects.services else {
        panic!("services")
    };
    (
        services[0].publishes_not_ready_addresses,
        services[1].publishes_not_ready_addresses,
    ) = (false, false);
    let refusal = refuse_if_traffic_cannot_be_held(&snapshot)
        .unwrap()
        .unwrap();
    assert!(
        refusal.summary.contains("would not find a bootstrap pod"),
        "{refusal:?}"
    );

    snapshot.objects.services = Fact::Unknown(Why::Forbidden("list services".to_owned()));
    assert!(refuse_if_traffic_cannot_be_held(&snapshot).is_err());
}

#[test]
fn the_operation_pauses_only_once() {
    let snapshot = healthy_galera();
    let mut recovery = RecoveryProgress::default();
    assert_eq!(
        pause_for_data_check_step(&snapshot, &recovery, Ordinal::new(1)),
        None
    );

    recovery.holds_traffic = true;
    let step = pause_for_data_check_step(&snapshot, &recovery, Ordinal::new(1)).unwrap();
    assert!(
        step.action
            == Action::PauseForDataCheck {
                ordinal: Ordinal::new(1)
            }
            && step.description.full.contains("db-1-bootstrap alone"),
        "{step:?}"
    );

    recovery.has_paused_for_data_check = true;
    assert_eq!(
        pause_for_data_check_step(&snapshot, &recovery, Ordinal::new(1)),
        None
    );
}
