use crate::report::rules::kubernetes as rule;
use model::cluster::snapshot::Snapshot;
use model::fact::Fact;
use model::galera::wsrep::LocalState;
use model::kubernetes::{EndpointSlice, Service};
use model::testing::{
    galera_state_mut, healthy_galera, healthy_replication, partitioned_galera, server_report_mut,
    split_brain_galera,
};

use super::*;

pub(super) fn service_cases() -> Vec<RuleCase> {
    vec![RuleCase {
        rule: &rule::SERVICE_TO_BAD_POD,
        base: healthy_galera,
        trigger: |snapshot| {
            add_read_service(snapshot);
            galera_state_mut(snapshot, 2).status.local_state = LocalState::Joined;
        },
        // A donor serves.
        near_miss: |snapshot| {
            add_read_service(snapshot);
            galera_state_mut(snapshot, 2).status.local_state = LocalState::DonorDesynced;
        },
    }]
}

/// Adds a Service for clients that leads to every pod.
fn add_read_service(snapshot: &mut Snapshot) {
    let (Fact::Known(services), Fact::Known(slices)) = (
        &mut snapshot.objects.services,
        &mut snapshot.objects.endpoint_slices,
    ) else {
        panic!("the Services are unknown");
    };

    let service = Service {
        name: "db-read".to_owned(),
        is_headless: false,
        publishes_not_ready_addresses: false,
        unchanged_ports: vec![3306],
        ..services[0].clone()
    };
    services.push(service);
    slices.push(EndpointSlice {
        service: "db-read".to_owned(),
        ..slices[0].clone()
    });
}

#[test]
fn a_service_that_sends_clients_to_unhealthy_servers_is_reported() {
    let summary_of = |snapshot: &Snapshot| {
        let found = compute_verdict(snapshot).findings;
        found
            .into_iter()
            .find(|finding| finding.rule == &rule::SERVICE_TO_BAD_POD)
            .map(|finding| finding.summary)
    };

    let mut split = split_brain_galera();
    add_read_service(&mut split);
    assert_eq!(
        summary_of(&split).as_deref(),
        Some("Service db-read sends clients to both sides of a split brain")
    );

    let mut cut = partitioned_galera();
    add_read_service(&mut cut);
    assert_eq!(
        summary_of(&cut).as_deref(),
        Some("Service db-read sends clients to db-2, which is non-Primary")
    );

    let mut replicas = healthy_replication();
    add_read_service(&mut replicas);
    assert_eq!(summary_of(&replicas), None);
    server_report_mut(&mut replicas, 1).channels[0].is_sql_thread_running = false;
    assert_eq!(
        summary_of(&replicas).as_deref(),
        Some("Service db-read sends clients to db-1, which has stopped replicating")
    );

    // The Service has no such endpoint.
    let Fact::Known(slices) = &mut replicas.objects.endpoint_slices else {
        panic!("known")
    };
    slices[1].is_ready_by_pod.insert("db-1".to_owned(), false);
    assert_eq!(summary_of(&replicas), None);
}

#[test]
fn a_service_for_one_galera_member_is_an_outage_while_that_is_away() {
    let mut snapshot = model::testing::healthy_galera();
    model::testing::point_writer_service_at(&mut snapshot, Some(1));
    let rule = &crate::report::rules::replication::SERVICE_ELSEWHERE;
    let find = |snapshot: &_| {
        crate::verdict::compute_verdict(snapshot)
            .findings
            .into_iter()
            .find(|finding| finding.rule == rule)
    };
    assert_eq!(find(&snapshot), None);
    snapshot
        .members
        .values_mut()
        .nth(1)
        .unwrap()
        .pod
        .as_mut()
        .unwrap()
        .is_ready = false;
    assert!(
        find(&snapshot).unwrap().next_commands[0]
            .words()
            .join(" ")
            .contains("db-0")
    );
}
