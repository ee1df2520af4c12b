use jiff::Timestamp;

use super::*;
use crate::cluster::topology::ReplicationPrimary;
use crate::testing::{
    healthy_galera, healthy_replication, make_unresponsive, server_report_mut,
    single_server_snapshot, split_into_sets, test_stateful_set,
};

fn set_named(name: &str) -> Workload {
    Workload {
        name: name.to_owned(),
        service_name: name.to_owned(),
        ..test_stateful_set(1)
    }
}

fn with_release(mut set: Workload, release: &str) -> Workload {
    let labels = &mut set.pod_layout.pod_labels;
    labels.insert(RELEASE_LABEL.to_owned(), release.to_owned());
    set
}

fn replicating_from(mut set: Workload, host: &str) -> Workload {
    set.pod_layout.declared_source_host = Some(host.to_owned());
    set
}

#[test]
fn specs_relate_a_primary_and_its_replicas() {
    use SpecRelation::{Declared, NamedByRole};

    for (one, other, expected) in [
        (
            set_named("db-master"),
            set_named("db-slave"),
            Some(NamedByRole),
        ),
        (set_named("db"), set_named("db-replica"), Some(NamedByRole)),
        (set_named("db-primary"), set_named("blog-secondary"), None),
        (set_named("db-a"), set_named("db-b"), None),
        (
            with_release(set_named("db-source"), "db"),
            with_release(set_named("db-replicas"), "db"),
            Some(Declared),
        ),
        (
            with_release(set_named("primary-mariadb"), "primary"),
            with_release(set_named("secondary-mariadb"), "secondary"),
            None,
        ),
        (
            set_named("a"),
            replicating_from(set_named("b"), "a"),
            Some(Declared),
        ),
        (
            set_named("a"),
            replicating_from(set_named("b"), "a-0.a.shop.svc"),
            Some(Declared),
        ),
        (
            set_named("a"),
            replicating_from(set_named("b"), "a.other.svc"),
            None,
        ),
    ] {
        let names = format!("{} and {}", one.name, other.name);
        assert_eq!(SpecRelation::between(&one, &other), expected, "{names}");
        assert_eq!(SpecRelation::between(&other, &one), expected, "{names}");
    }
}

#[test]
fn replicas_in_another_set_are_one_cluster_with_their_primary() {
    let sets = split_into_sets(healthy_replication(), 1, "other");
    assert!(sets.iter().all(has_unidentified_partners));

    let [cluster] = &group_into_clusters(sets.into())[..] else {
        panic!("not one cluster");
    };
    let pods: Vec<String> = cluster
        .desired_ordinals()
        .map(|it| cluster.pod_name(it))
        .collect();
    assert_eq!(pods, ["db-0", "other-0", "other-1"]);

    let seen_from_replicas = cluster.targeting("other").unwrap();
    let primary = ReplicationPrimary::Pod(Ordinal::of("db", 0));
    assert_eq!(
        Topology::from_snapshot(&seen_from_replicas),
        Topology::Replication { primary }
    );
    assert_eq!(seen_from_replicas.targeting("db").unwrap(), *cluster);
}

#[test]
fn the_same_server_id_does_not_make_a_source() {
    let [primary, mut replicas] = split_into_sets(healthy_replication(), 1, "other");
    for ordinal in 0..2 {
        server_report_mut(&mut replicas, ordinal).channels[0].source_host =
            "db.example.org".to_owned();
    }
    assert!(!are_one_cluster(&primary, &replicas));
}

#[test]
fn galera_members_in_one_view_are_one_cluster() {
    let [one, other] = split_into_sets(healthy_galera(), 2, "other");
    assert!(are_one_cluster(&one, &other));

    let cluster = one.join_peers(vec![other]);
    assert!(!has_unidentified_partners(&cluster));
}

#[test]
fn a_replica_of_a_galera_cluster_is_not_a_member() {
    let [_, mut replicas] = split_into_sets(healthy_replication(), 1, "db-replica");
    replicas.target_workload_mut().service_name = "db".to_owned();
    assert!(!are_one_cluster(&healthy_galera(), &replicas));
}

#[test]
fn a_similar_name_counts_only_while_the_servers_do_not_contradict_it() {
    let mut two_servers = healthy_replication();
    two_servers.members.pop_last();
    two_servers.target_workload_mut().replicas = 2;
    server_report_mut(&mut two_servers, 1).channels.clear();
    let [_, mut other] = split_into_sets(two_servers, 1, "db-replica");
    let mut primary = single_server_snapshot();
    assert!(!are_one_cluster(&primary, &other));

    other.objects.recorded_peers.names.insert("db".to_owned());
    assert!(are_one_cluster(&primary, &other));

    other.objects.recorded_peers.names.clear();
    make_unresponsive(&mut primary, 0);
    assert!(are_one_cluster(&primary, &other));
}

#[test]
fn the_newest_promotion_counts() {
    for (own_second, peer_second, expected) in [(1, 2, "other-1"), (2, 1, "db-0")] {
        let [mut own, mut peer] = split_into_sets(healthy_replication(), 1, "other");
        for (snapshot, second, promoted) in [(&mut own, own_second, 0), (&mut peer, peer_second, 1)]
        {
            snapshot.objects.last_promoted_member =
                Some(Ordinal::of(&snapshot.target.name, promoted));
            snapshot.objects.recorded_peers.promoted_at = Timestamp::from_second(second).ok();
        }

        let cluster = own.join_peers(vec![peer]);
        assert_eq!(
            cluster.pod_name(cluster.objects.last_promoted_member.unwrap()),
            expected
        );
    }
}
