//! The manager of a cluster: found by owner, by name, in every API group, and without permission to
//! read it.

use std::time::Duration;

use api::objects::NamespaceScope;
use jiff::Timestamp;
use kubectl_mariadb::process::Clock;
use model::cluster::manager::{ClusterManager, OperatorObjects};
use model::fact::{Fact, Why};
use model::names::{Ordinal, Target};
use model::operator::{BackupKind, ClusterMode, OperatorApiGroup};
use observe::{ObserveOptions, observe_cluster, observe_fleet};
use serde_json::json;

use crate::support::server::FakeApiServer;
use crate::support::world::{SharedWorld, SimCluster, World};

fn depth() -> ObserveOptions {
    ObserveOptions::new(Duration::from_secs(2), Clock::Fixed(Timestamp::UNIX_EPOCH))
}

async fn manager_seen(server: &FakeApiServer) -> ClusterManager {
    let target = Target {
        namespace: "shop".into(),
        name: "db".into(),
    };
    observe_cluster(&server.connect().await, &target, depth())
        .await
        .unwrap()
        .objects
        .manager
}

async fn manager(world: &SharedWorld) -> ClusterManager {
    manager_seen(&world.serve().await).await
}

fn operator(manager: &ClusterManager) -> &OperatorObjects {
    manager.operator().expect("an operator")
}

#[tokio::test]
async fn an_operator_is_read_with_what_it_believes() {
    let mut cluster = SimCluster::galera("shop", "db", 3).with_passive_operator();
    cluster.operator().spec["galera"]["recovery"]["forceClusterBootstrapInPod"] = "db-1".into();
    cluster.operator().status["galeraRecovery"] = json!({
        "state": { "db-0": { "version": "2.1", "uuid": "2ec812f1-e4f6-11f1-ad8a-7a5c33de3170", "seqno": -1, "safeToBootstrap": false } },
        "recovered": { "db-0": { "uuid": "2ec812f1-e4f6-11f1-ad8a-7a5c33de3170", "seqno": 23 } },
        "bootstrap": { "pod": "db-1", "time": "2026-01-02T03:05:00Z" }, "podsRestarted": true,
    });
    let manager = manager(&World::with_clusters([cluster])).await;
    let operator = operator(&manager);
    assert_eq!(
        (operator.api_group, operator.owns_stateful_set),
        (OperatorApiGroup::MariaDb, true)
    );
    let view = operator.mariadb_object.as_result().unwrap();
    assert_eq!(
        (view.spec.mode, view.spec.primary_index),
        (ClusterMode::Galera, Some(Ordinal::of("db", 0)))
    );
    assert_eq!(view.spec.force_bootstrap_pod.as_deref(), Some("db-1"));
    assert_eq!(view.spec.min_cluster_size.as_deref(), Some("1"));
    assert_eq!(
        view.data_plane_version()
            .map(|version| version.to_string())
            .as_deref(),
        Some("26.10.1")
    );
    let recovery = view.status.recovery.as_ref().unwrap();
    assert_eq!(recovery.grastates["db-0"].position.seqno, None);
    assert_eq!(recovery.recovered_positions["db-0"].seqno, Some(23));
    assert_eq!(
        (
            recovery.bootstrap_pod.as_deref(),
            recovery.has_restarted_pods
        ),
        (Some("db-1"), true)
    );
    assert_eq!(operator.backups, Fact::Known(vec![]));
}

#[tokio::test]
async fn a_set_without_an_owner_costs_one_request() {
    let server = World::with_clusters([SimCluster::galera("shop", "db", 3)])
        .serve()
        .await;
    assert_eq!(manager_seen(&server).await, ClusterManager::StatefulSet);
    let text = server.log().render();
    assert_eq!(text.matches("mariadb.com").count(), 1, "{text}");
    assert!(
        !text.contains("backups") && !text.contains("jobs") && !text.contains("deployments"),
        "{text}"
    );
}

#[tokio::test]
async fn an_object_that_may_not_be_read_is_an_extra_only_if_something_hints_at_it() {
    let world = World::with_clusters([SimCluster::galera("shop", "db", 3).with_passive_operator()]);
    world
        .lock()
        .denied_permissions
        .extend(["get mariadbs", "list physicalbackups"]);
    let manager_of_owned = manager(&world).await;
    let operator = operator(&manager_of_owned);
    let forbidden = |right: &str| Some(Why::Forbidden(format!("{right} in namespace shop")));
    assert_eq!(
        operator.mariadb_object.as_result().err().cloned(),
        forbidden("get mariadbs.k8s.mariadb.com")
    );
    assert_eq!(
        operator.backups.as_result().err().cloned(),
        forbidden("list physicalbackups.k8s.mariadb.com")
    );
    let world = World::with_clusters([SimCluster::galera("shop", "db", 3)]);
    world.lock().denied_permissions.insert("get mariadbs");
    assert_eq!(manager(&world).await, ClusterManager::StatefulSet);
}

#[tokio::test]
async fn older_groups_are_asked_only_where_the_owner_names_one() {
    for (group, expected) in [
        ("enterprise.mariadb.com", OperatorApiGroup::Enterprise),
        ("mariadb.mmontes.io", OperatorApiGroup::Mmontes),
    ] {
        let mut cluster = SimCluster::replication("shop", "db", 3).with_passive_operator();
        cluster.operator().group = group;
        let spec = &mut cluster.operator().spec;
        spec["replication"]["primary"] = json!({ "podIndex": 2, "automaticFailover": false });
        spec["image"] = json!({ "repository": "mariadb", "tag": "10.6" });
        cluster.operator().status["replication"] = json!(null);
        cluster.operator().status["replicationStatus"] =
            json!({ "db-0": "Master", "db-1": "Slave" });
        let manager = manager(&World::with_clusters([cluster])).await;
        let view = manager.mariadb_object().unwrap();
        assert_eq!(view.api_group, expected);
        assert_eq!(
            (view.spec.primary_index, view.spec.auto_failover),
            (Some(Ordinal::of("db", 2)), Some(false))
        );
        assert_eq!(view.spec.image.as_deref(), Some("mariadb:10.6"));
        assert_eq!(
            view.status.roles.get("db-1").map(String::as_str),
            Some("Slave")
        );
    }
}

#[tokio::test]
async fn backups_are_those_of_the_cluster_with_their_own_jobs() {
    let mut cluster = SimCluster::replication("shop", "db", 3).with_passive_operator();
    let backup = |kind: &str, name: &str, of: &str| {
        json!({
            "kind": kind, "metadata": { "name": name, "namespace": "shop", "uid": format!("uid-{name}") },
            "spec": { "mariaDbRef": { "name": of }, "schedule": { "cron": "0 3 * * *" } },
            "status": { "conditions": [{ "type": "Complete", "status": "True", "reason": "JobFailed", "message": "Failed" }] },
        })
    };
    let job = |name: &str, owner: serde_json::Value, end: &str| {
        json!({
            "metadata": { "name": name, "namespace": "shop", "uid": name, "ownerReferences": [owner] },
            "status": { "startTime": "2026-01-02T03:00:00Z", "completionTime": "2026-01-02T03:01:00Z",
                "conditions": [{ "type": end, "status": "True", "reason": "R", "message": "words" }] },
        })
    };
    let by = |kind: &str, name: &str| json!({ "kind": kind, "name": name, "uid": format!("uid-{name}"), "controller": true });
    let operator = cluster.operator();
    operator.backups = vec![
        backup("Backup", "dump", "db"),
        backup("Backup", "other", "db2"),
    ];
    operator.physical_backups = vec![backup("PhysicalBackup", "phys", "db")];
    operator.jobs = vec![
        job("dump-1", by("CronJob", "dump"), "Complete"),
        job("phys-1", by("PhysicalBackup", "phys"), "Failed"),
        job("unrelated", by("CronJob", "cleanup"), "Complete"),
    ];
    let world = World::with_clusters([
        cluster,
        SimCluster::replication("shop", "db2", 1).with_passive_operator(),
    ]);
    let manager = manager(&world).await;
    let backups = manager.operator().unwrap().backups.as_result().unwrap();
    assert_eq!(
        backups
            .iter()
            .map(|backup| (backup.kind, backup.name.as_str()))
            .collect::<Vec<_>>(),
        [
            (BackupKind::Logical, "dump"),
            (BackupKind::Physical, "phys")
        ]
    );
    assert_eq!(
        backups[0].last_success(),
        Some("2026-01-02T03:01:00Z".parse().unwrap())
    );
    assert_eq!(
        backups[1]
            .last_failure_time_and_reason()
            .map(|(_, why)| why)
            .as_deref(),
        Some("R: words")
    );
    assert_eq!(backups[1].last_success(), None);
}

#[tokio::test]
async fn a_fleet_asks_for_all_objects_at_once() {
    let managed = (0..5).map(|number| {
        SimCluster::replication("shop", &format!("db{number}"), 2).with_passive_operator()
    });
    let mut enterprise = SimCluster::galera("other", "g", 3).with_passive_operator();
    enterprise.operator().group = "enterprise.mariadb.com";
    let world =
        World::with_clusters(managed.chain([enterprise, SimCluster::galera("other", "plain", 3)]));
    let server = world.serve().await;
    let fleet = observe_fleet(
        &server.connect().await,
        NamespaceScope::AllNamespaces,
        None,
        depth(),
        |_| {},
    )
    .await
    .unwrap();
    assert_eq!(
        (fleet.clusters_without_stateful_set, fleet.unlisted.first()),
        (Vec::new(), None)
    );
    let managers: Vec<Option<OperatorApiGroup>> = fleet
        .clusters
        .iter()
        .map(|snapshot| {
            snapshot
                .objects
                .manager
                .mariadb_object()
                .map(|view| view.api_group)
        })
        .collect();
    assert_eq!(managers[..2], [Some(OperatorApiGroup::Enterprise), None]);
    assert_eq!(managers[2..], [Some(OperatorApiGroup::MariaDb); 5]);
    let text = server.log().render();
    let lists = text
        .lines()
        .filter(|line| line.contains("GET") && !line.contains("/exec"))
        .count();
    // Twelve of any fleet (see `look`); the older group, two kinds of backups of each of two groups,
    // jobs, Deployments.
    assert_eq!(lists, 12 + 1 + 2 * 2 + 2, "{text}");
}

/// In any API group, although no existing object refers to it; with as many requests as for any
/// other fleet of these groups.
#[tokio::test]
async fn an_object_without_a_set_is_found_in_every_group() {
    let groups = [
        ("k8s.mariadb.com", 0),
        ("enterprise.mariadb.com", 1),
        ("mariadb.mmontes.io", 1),
        ("database.mmontes.io", 1),
    ];
    for (group, older) in groups {
        let unmade = |number| {
            let mut cluster =
                SimCluster::galera("other", &format!("lost{number}"), 3).with_passive_operator();
            cluster.operator().group = group;
            cluster.operator().is_set_missing = true;
            cluster
        };
        let world = World::with_clusters(
            (0..7)
                .map(unmade)
                .chain([SimCluster::galera("shop", "db", 3)]),
        );
        let server = world.serve().await;
        let fleet = observe_fleet(
            &server.connect().await,
            NamespaceScope::AllNamespaces,
            None,
            depth(),
            |_| {},
        )
        .await
        .unwrap();
        let names: Vec<String> = fleet
            .clusters_without_stateful_set
            .iter()
            .map(|unmade| unmade.target().to_string())
            .collect();
        assert_eq!(
            (names.len(), names[0].as_str(), fleet.clusters.len()),
            (7, "other/lost0", 1),
            "{group}"
        );
        let text = server.log().render();
        let requests = text
            .lines()
            .filter(|line| line.contains("GET") && !line.contains("/exec"))
            .count();
        // Nodes of the only cluster one by one.
        assert_eq!(requests, 11 + 3 + older, "{text}");
        let target = Target {
            namespace: "other".into(),
            name: "lost0".into(),
        };
        let failure = observe_cluster(&server.connect().await, &target, depth())
            .await
            .unwrap_err();
        assert!(
            failure
                .message
                .starts_with("MariaDB lost0 in namespace other has no StatefulSet: "),
            "{failure}"
        );
        let selected = observe_fleet(
            &server.connect().await,
            NamespaceScope::AllNamespaces,
            Some("app=db"),
            depth(),
            |_| {},
        )
        .await;
        assert_eq!(selected.unwrap().clusters_without_stateful_set, []);
    }
}

/// A missing permission to list the objects is reported if the API server has their kind, and not
/// if the kind is unknown.
#[tokio::test]
async fn what_may_not_be_listed_is_missed_only_where_it_is_served() {
    let world = World::with_clusters([
        SimCluster::galera("shop", "db", 3),
        SimCluster::galera("shop", "managed", 3).with_passive_operator(),
    ]);
    world.lock().denied_permissions.insert("list mariadbs");
    let unlisted = async |world: &SharedWorld| {
        let server = world.serve().await;
        observe_fleet(
            &server.connect().await,
            NamespaceScope::AllNamespaces,
            None,
            depth(),
            |_| {},
        )
        .await
        .unwrap()
        .unlisted
        .first()
        .map(|it| it.why.clone())
    };
    let forbidden = Why::Forbidden("list mariadbs.k8s.mariadb.com in all namespaces".into());
    assert_eq!(unlisted(&world).await, Some(forbidden));
    let world = World::with_clusters([SimCluster::galera("shop", "db", 3)]);
    world.lock().denied_permissions.insert("list mariadbs");
    assert_eq!(unlisted(&world).await, None);
}
