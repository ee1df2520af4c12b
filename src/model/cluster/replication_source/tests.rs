use std::collections::BTreeMap;

use super::*;
use crate::cluster::server::ReplicaHost;
use crate::fact::{Fact, Why};
use crate::kubernetes::EndpointSlice;
use crate::testing::{healthy_replication, make_unresponsive, server_report_mut};

/// Three servers, of which db-1 replicates from `host` and is connected to `server_id`. The
/// server ids here are 10 + ordinal.
fn snapshot_with_source(host: &str, server_id: u32) -> Snapshot {
    let mut snapshot = healthy_replication();
    let channel = &mut server_report_mut(&mut snapshot, 1).channels[0];
    (channel.source_host, channel.source_server_id) = (host.to_owned(), server_id);
    if server_id == 0 {
        channel.io_thread = IoThreadState::Connecting;
    }
    snapshot
}

fn resolved_source(snapshot: &Snapshot) -> ReplicationSource {
    resolve_channel_source(
        snapshot,
        Ordinal::new(1),
        &snapshot.members[&Ordinal::new(1)]
            .server
            .as_result()
            .unwrap()
            .channels[0],
    )
}

fn outside_source(host: &str) -> ReplicationSource {
    ReplicationSource::OutsideStatefulSet {
        host: host.to_owned(),
        port: 3306,
    }
}

fn add_service(snapshot: &mut Snapshot, service: Service, pods: &[&str], addresses: &[&str]) {
    let slice = EndpointSlice {
        service: service.name.clone(),
        is_ready_by_pod: pods.iter().map(|pod| ((*pod).to_owned(), true)).collect(),
        is_ready_by_manual_address: addresses
            .iter()
            .map(|address| ((*address).to_owned(), true))
            .collect(),
    };
    let (Fact::Known(services), Fact::Known(slices)) = (
        &mut snapshot.objects.services,
        &mut snapshot.objects.endpoint_slices,
    ) else {
        panic!("known");
    };
    services.push(service);
    slices.push(slice);
}

fn service(name: &str) -> Service {
    Service {
        name: name.to_owned(),
        addresses: vec!["10.96.0.7".to_owned()],
        ..Service::default()
    }
}

#[test]
fn a_pod_is_found_by_each_of_its_names_without_any_server_id() {
    for host in [
        "db-0",
        "db-0.db",
        "DB-0.db.shop",
        "db-0.db.shop.svc",
        "db-0.db.shop.svc.cluster.local",
        "db-0.db.shop.svc.cluster.local.",
        "127.0.0.11",
        "127-0-0-11.shop.pod.cluster.local",
    ] {
        assert_eq!(
            resolved_source(&snapshot_with_source(host, 0)),
            ReplicationSource::Pod(Ordinal::new(0)),
            "{host}"
        );
    }
}

#[test]
fn a_service_leads_to_the_pod_behind_it_however_it_selects() {
    let by_name = Service {
        selector: BTreeMap::from([(POD_NAME_LABEL.to_owned(), "db-0".to_owned())]),
        ..service("db-primary")
    };
    let by_role = Service {
        selector: BTreeMap::from([("role".to_owned(), "primary".to_owned())]),
        ..service("db-primary")
    };
    let alias = Service {
        external_name: Some("db-0.db.shop.svc.cluster.local".to_owned()),
        ..service("db-primary")
    };

    for (service, pods) in [
        (by_name, &[][..]),
        (by_role, &["db-0"]),
        (service("db-primary"), &["db-0"]),
        (alias, &[]),
    ] {
        for host in [
            "db-primary",
            "db-primary.shop",
            "db-primary.shop.svc.cluster.local",
            "10.96.0.7",
        ] {
            for server_id in [0, 10] {
                let mut snapshot = snapshot_with_source(host, server_id);
                add_service(&mut snapshot, service.clone(), pods, &[]);
                assert_eq!(
                    resolved_source(&snapshot),
                    ReplicationSource::Pod(Ordinal::new(0)),
                    "{host} {server_id} {service:?}"
                );
            }
        }
    }
}

#[test]
fn a_service_that_leads_elsewhere_or_to_several_pods_is_no_pod() {
    let mut other_set = snapshot_with_source("db-primary", 10);
    let selector = BTreeMap::from([(POD_NAME_LABEL.to_owned(), "main-0".to_owned())]);
    add_service(
        &mut other_set,
        Service {
            selector,
            ..service("db-primary")
        },
        &[],
        &[],
    );
    assert_eq!(resolved_source(&other_set), outside_source("db-primary"));

    let mut alias = snapshot_with_source("db-primary", 10);
    add_service(
        &mut alias,
        Service {
            external_name: Some("db.example.org".to_owned()),
            ..service("db-primary")
        },
        &[],
        &[],
    );
    assert_eq!(resolved_source(&alias), outside_source("db-primary"));

    // It has moved since the replica connected.
    let mut moved = snapshot_with_source("db-primary", 10);
    add_service(&mut moved, service("db-primary"), &["db-2"], &[]);
    assert_eq!(
        resolved_source(&moved),
        ReplicationSource::Pod(Ordinal::new(0))
    );

    let mut any = snapshot_with_source("db", 0);
    assert_eq!(resolved_source(&any), ReplicationSource::Unidentified);
    server_report_mut(&mut any, 1).channels[0].source_server_id = 12;
    assert_eq!(
        resolved_source(&any),
        ReplicationSource::Pod(Ordinal::new(2))
    );

    let mut mixed = snapshot_with_source("db-primary", 0);
    add_service(&mut mixed, service("db-primary"), &["db-0"], &["10.1.1.1"]);
    assert_eq!(resolved_source(&mixed), ReplicationSource::Unidentified);
}

#[test]
fn two_servers_that_agree_outweigh_every_name() {
    let listed = |host: &str| {
        let mut snapshot = snapshot_with_source(host, 10);
        server_report_mut(&mut snapshot, 0).replica_hosts = vec![ReplicaHost {
            server_id: 11,
            host: "10.0.0.9".to_owned(),
        }];
        snapshot
    };

    for host in [
        "db.example.org",
        "203.0.113.7",
        "db-2.db",
        "db-0.db.other.svc",
    ] {
        assert_eq!(
            resolved_source(&listed(host)),
            ReplicationSource::Pod(Ordinal::new(0)),
            "{host}"
        );
    }

    // What a source reported before the connection ended proves nothing.
    let mut ended = listed("db.example.org");
    server_report_mut(&mut ended, 1).channels[0].io_thread = IoThreadState::Connecting;
    assert_eq!(resolved_source(&ended), outside_source("db.example.org"));
}

#[test]
fn external_replicas_are_counted_separately_from_members() {
    let mut snapshot = healthy_replication();
    assert_eq!(external_replica_count(&snapshot, Ordinal::new(0)), 0);
    server_report_mut(&mut snapshot, 0).connected_replica_count = 4;
    assert_eq!(external_replica_count(&snapshot, Ordinal::new(0)), 2);

    let host = |(server_id, host): (u32, &str)| ReplicaHost {
        server_id,
        host: host.to_owned(),
    };
    server_report_mut(&mut snapshot, 0).replica_hosts =
        [(11, "10.0.0.8"), (901, "127.0.0.13"), (457, "10.0.0.9")]
            .map(host)
            .to_vec();
    assert_eq!(external_replica_count(&snapshot, Ordinal::new(0)), 1);

    // The one that is not known may be the member that does not respond.
    snapshot.members.get_mut(&Ordinal::new(1)).unwrap().server = Fact::Unknown(Why::NotRequested);
    server_report_mut(&mut snapshot, 0).replica_hosts =
        [(11, "old-name"), (901, "127.0.0.13")].map(host).to_vec();
    assert_eq!(external_replica_count(&snapshot, Ordinal::new(0)), 0);
}

#[test]
fn another_cluster_may_use_the_same_server_ids() {
    for host in [
        "db.example.org",
        "db-0.db.other.svc",
        "db-0.db.shop.example.org",
    ] {
        assert_eq!(
            resolved_source(&snapshot_with_source(host, 10)),
            outside_source(host)
        );
    }
}

#[test]
fn an_unused_address_may_have_belonged_to_a_pod() {
    assert_eq!(
        resolved_source(&snapshot_with_source("10.0.0.9", 10)),
        ReplicationSource::Pod(Ordinal::new(0))
    );
    assert_eq!(
        resolved_source(&snapshot_with_source("10.0.0.9", 99)),
        outside_source("10.0.0.9")
    );
    let mut unresponsive = snapshot_with_source("10.0.0.9", 10);
    make_unresponsive(&mut unresponsive, 0);
    assert_eq!(
        resolved_source(&unresponsive),
        ReplicationSource::Unidentified
    );
}

#[test]
fn without_permission_to_read_services_a_server_id_decides() {
    let mut snapshot = snapshot_with_source("db-primary", 10);
    assert_eq!(resolved_source(&snapshot), outside_source("db-primary"));
    snapshot.objects.services = Fact::Unknown(Why::Forbidden("list services".to_owned()));
    assert_eq!(
        resolved_source(&snapshot),
        ReplicationSource::Pod(Ordinal::new(0))
    );
}
