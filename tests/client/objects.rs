//! Objects as the API server writes them, through real requests, into `model`.

use std::collections::BTreeMap;

use api::lookup::workloads::{get_workload, list_stateful_sets};
use api::objects::{
    ByNamespace, NamespaceScope, PodFilter, get_nodes, is_event_about_set, list_claims,
    list_endpoint_slices, list_events, list_nodes, list_pods, list_services,
};
use kubectl_mariadb::failure::FailureKind;
use model::fact::Fact;
use model::kubernetes::{
    ContainerState, ContainerTermination, NodeReady, Pod, PodManagement, UpdateStrategy,
    VolumeSource, Workload,
};
use model::names::Ordinal;
use serde_json::{Value, json};

use crate::support::{FakeApiServer, FakeResponse};

const SHOP: NamespaceScope<'_> = NamespaceScope::Namespace("shop");

fn documents(name: &str) -> Vec<Value> {
    let path = format!(
        "{}/tests/fixtures/objects/{name}.yaml",
        env!("CARGO_MANIFEST_DIR")
    );
    serde_saphyr::from_multiple(&std::fs::read_to_string(path).unwrap()).unwrap()
}

fn list(items: impl IntoIterator<Item = Value>) -> FakeResponse {
    FakeResponse::Json(
        json!({ "kind": "List", "metadata": {}, "items": items.into_iter().collect::<Vec<_>>() }),
    )
}

/// A server that answers every list with these objects.
async fn with(names: &[&str]) -> FakeApiServer {
    let items: Vec<Value> = names.iter().flat_map(|name| documents(name)).collect();
    FakeApiServer::start(move |_| list(items.clone())).await
}

fn known<T: std::fmt::Debug>(fact: Fact<ByNamespace<T>>, namespace: &str) -> Vec<T> {
    match fact {
        Fact::Known(mut found) => found.remove(namespace).unwrap(),
        Fact::Unknown(why) => panic!("{why}"),
    }
}

async fn sets(fixture: &str) -> BTreeMap<String, Workload> {
    let server = with(&[fixture]).await;
    let found = list_stateful_sets(&server.connect().await, NamespaceScope::AllNamespaces, None)
        .await
        .unwrap();
    found
        .into_iter()
        .map(|set| (set.name.clone(), set))
        .collect()
}

#[tokio::test]
async fn sets_that_run_mariadb_are_recognised() {
    let sets = sets("sets").await;
    assert_eq!(
        sets.keys().collect::<Vec<_>>(),
        ["chart", "forgotten", "plain", "unnamed"]
    );
    let containers: Vec<&str> = sets
        .values()
        .map(|set| set.pod_layout.server_container.as_str())
        .collect();
    assert_eq!(containers, ["mariadb-galera", "db", "server", "app"]);
}

#[tokio::test]
async fn a_set_is_read_with_its_defaults() {
    let sets = sets("sets").await;
    let plain = &sets["plain"];
    assert_eq!(
        (
            plain.replicas,
            plain.start_ordinal,
            plain.generation,
            plain.observed_generation
        ),
        (3, 1, 4, 3)
    );
    assert_eq!(
        (
            plain.current_revision.as_str(),
            plain.update_revision.as_str()
        ),
        ("plain-1", "plain-2")
    );
    assert_eq!(
        plain.update_strategy,
        UpdateStrategy::RollingUpdate { partition: 2 }
    );
    assert_eq!(plain.pod_management, PodManagement::OrderedReady);
    assert!(plain.deletes_claims_when_scaled && !plain.deletes_claims_when_deleted);
    assert!(sets["chart"].deletes_claims_when_deleted);
    assert_eq!(plain.claim_template_names, ["data"]);
    assert_eq!(sets["chart"].update_strategy, UpdateStrategy::OnDelete);
    assert_eq!(sets["chart"].pod_management, PodManagement::Parallel);
    let forgotten = &sets["forgotten"];
    assert_eq!(
        (
            forgotten.replicas,
            forgotten.start_ordinal,
            forgotten.deletes_claims_when_scaled
        ),
        (1, 0, false)
    );
    assert_eq!(
        forgotten.update_strategy,
        UpdateStrategy::RollingUpdate { partition: 0 }
    );
}

#[tokio::test]
async fn the_data_directory_comes_first_with_its_location() {
    let sets = sets("sets").await;
    let first = |name: &str| {
        let mount = &sets[name].pod_layout.mounts[0];
        (mount.path.clone(), mount.source.clone())
    };
    assert_eq!(
        first("plain"),
        ("/var/lib/mysql".into(), VolumeSource::Claim)
    );
    assert_eq!(
        first("chart"),
        ("/bitnami/mariadb".into(), VolumeSource::Claim)
    );
    assert_eq!(
        first("forgotten"),
        ("/var/lib/mysql".into(), VolumeSource::EmptyDir)
    );
    assert_eq!(
        first("unnamed"),
        ("/var/lib/mysql/".into(), VolumeSource::Claim)
    );
    assert_eq!(sets["plain"].pod_layout.mounts.len(), 3);
    let named = |name: &str| sets[name].pod_layout.shared_pvcs_by_volume.clone();
    assert_eq!(
        (named("unnamed"), named("plain")),
        (
            [("data".to_owned(), "old-disk".to_owned())].into(),
            BTreeMap::new()
        )
    );
}

#[tokio::test]
async fn only_a_switch_that_always_works_is_reported() {
    let sets = sets("sets").await;
    let switches = |name: &str| sets[name].pod_layout.bootstrap_settings.clone();
    assert_eq!(switches("plain"), [""; 0]);
    assert_eq!(
        switches("chart"),
        ["env: MARIADB_GALERA_CLUSTER_BOOTSTRAP=yes"]
    );
    assert_eq!(
        switches("forgotten"),
        ["args: --wsrep-new-cluster", "args: gcomm://"]
    );
}

#[tokio::test]
async fn the_operators_sets_and_pods_are_understood() {
    for fixture in ["galera-statefulset", "replication-statefulset"] {
        let layout = sets(fixture).await.into_values().next().unwrap().pod_layout;
        assert_eq!(
            (
                layout.server_container.as_str(),
                layout.mounts[0].path.as_str()
            ),
            ("mariadb", "/var/lib/mysql"),
            "{fixture}"
        );
        assert_eq!(layout.mounts[0].source, VolumeSource::Claim);
        assert_eq!(layout.bootstrap_settings, [""; 0]);
    }
    let set = sets("galera-statefulset").await.remove("gal").unwrap();
    let server = with(&["galera-pods", "job-pod"]).await;
    let pods = list_pods(
        &server.connect().await,
        NamespaceScope::Namespace("mg"),
        &PodFilter::AnyStatefulSet,
    )
    .await
    .unwrap();
    let pods: BTreeMap<Ordinal, Pod> = pods
        .into_values()
        .flatten()
        .filter_map(|it| {
            Ordinal::parse(&it.pod.name)
                .filter(|_| it.belongs_to(&set))
                .zip(Some(it.pod.clone()))
        })
        .collect();
    assert_eq!(
        pods.keys().copied().collect::<Vec<_>>(),
        [
            Ordinal::of("gal", 0),
            Ordinal::of("gal", 1),
            Ordinal::of("gal", 2)
        ]
    );
    let pod = &pods[&Ordinal::of("gal", 0)];
    assert_eq!(
        (pod.phase.as_str(), pod.is_ready, pod.node.as_deref()),
        ("Running", true, Some("n3"))
    );
    assert_eq!(pod.claim_names, ["storage-gal-0", "galera-gal-0"]);
    assert_eq!(
        pod.containers
            .iter()
            .map(|container| container.name.as_str())
            .collect::<Vec<_>>(),
        ["mariadb", "agent"]
    );
    assert!(
        pod.containers
            .iter()
            .all(|container| matches!(container.state, ContainerState::Running { since: Some(_) }))
    );
    assert_eq!(pod.revision.as_deref(), Some(set.update_revision.as_str()));
}

#[tokio::test]
async fn pods_in_trouble_keep_the_words_of_kubernetes_and_foreign_pods_are_left_out() {
    let set = sets("sets").await.remove("plain").unwrap();
    let server = with(&["states"]).await;
    let api = server.connect().await;
    let found = list_pods(
        &api,
        SHOP,
        &PodFilter::Ordinals {
            set: "plain",
            ordinals: 0..3,
        },
    )
    .await
    .unwrap();
    assert_eq!(server.log().rounds()[0].len(), 1);
    assert!(
        server
            .log()
            .render()
            .contains("statefulset.kubernetes.io/pod-name in (plain-0,plain-1,plain-2)"),
        "{}",
        server.log().render()
    );
    let pods: BTreeMap<Ordinal, Pod> = found["shop"]
        .iter()
        .cloned()
        .filter_map(|it| {
            Ordinal::parse(&it.pod.name)
                .filter(|_| it.belongs_to(&set))
                .zip(Some(it.pod.clone()))
        })
        .collect();
    assert_eq!(
        pods.keys().copied().collect::<Vec<_>>(),
        [Ordinal::of("plain", 1), Ordinal::of("plain", 2)]
    );

    let crashing = &pods[&Ordinal::of("plain", 1)];
    assert!(crashing.deletion_timestamp.is_some() && !crashing.is_ready);
    assert_eq!(
        (crashing.ip.as_deref(), crashing.claim_names.as_slice()),
        (Some("10.0.0.7"), ["data-plain-1".to_owned()].as_slice())
    );
    assert_eq!(crashing.containers[0].state, ContainerState::Unreported);
    let database = &crashing.containers[1];
    assert_eq!(database.restart_count, 5);
    let waiting = ContainerState::Waiting {
        reason: "CrashLoopBackOff".into(),
        message: "back-off 2m40s".into(),
    };
    assert_eq!(database.state, waiting);
    let finished_at = Some("2026-01-02T03:50:00Z".parse().unwrap());
    assert_eq!(
        database.last_termination,
        Some(ContainerTermination {
            exit_code: 137,
            signal: Some(9),
            reason: "OOMKilled".into(),
            started_at: None,
            finished_at
        })
    );
    assert!(
        matches!(&crashing.init_containers[0].state, ContainerState::Terminated(end) if end.exit_code == 0)
    );

    let pending = &pods[&Ordinal::of("plain", 2)];
    assert_eq!(
        pending.unscheduled_reason.as_deref(),
        Some("Unschedulable: 0/3 nodes are available")
    );
    assert_eq!(
        (pending.node.as_deref(), pending.revision.as_deref()),
        (None, None)
    );
}

#[tokio::test]
async fn claims_services_and_endpoints_are_read() {
    let claims = known(
        list_claims(
            &with(&["galera-pvc"]).await.connect().await,
            NamespaceScope::AllNamespaces,
        )
        .await,
        "mg",
    );
    assert_eq!(claims.len(), 6);
    assert!(claims.iter().all(|claim| claim.phase == "Bound"
        && claim.volume_name.is_some()
        && claim.deletion_timestamp.is_none()));
    let storage = claims
        .iter()
        .find(|claim| claim.name == "galera-gal-0")
        .unwrap();
    assert_eq!(
        (
            storage.capacity.as_deref(),
            storage.storage_class.as_deref()
        ),
        (Some("100Mi"), Some("bed-dir"))
    );

    let services = known(
        list_services(
            &with(&["galera-services"]).await.connect().await,
            NamespaceScope::AllNamespaces,
        )
        .await,
        "mg",
    );
    let internal = services
        .iter()
        .find(|service| service.name == "gal-internal")
        .unwrap();
    assert!(internal.is_headless && internal.publishes_not_ready_addresses);
    let primary = services
        .iter()
        .find(|service| service.name == "gal-primary")
        .unwrap();
    assert!(!primary.is_headless);
    assert_eq!(services.len(), 4);

    let slices = known(
        list_endpoint_slices(
            &with(&["galera-endpointslices"]).await.connect().await,
            NamespaceScope::AllNamespaces,
        )
        .await,
        "mg",
    );
    let of = |name: &str| slices.iter().find(|slice| slice.service == name).unwrap();
    assert_eq!(
        of("gal").is_ready_by_pod,
        ["gal-0", "gal-1", "gal-2"]
            .map(|pod| (pod.to_owned(), true))
            .into()
    );
}

#[tokio::test]
async fn an_absent_ready_condition_of_an_endpoint_counts_as_ready() {
    let server = FakeApiServer::start(|_| {
        let endpoint = |name: &str, ready: Value| json!({ "targetRef": { "kind": "Pod", "name": name }, "conditions": { "ready": ready } });
        list([
            json!({ "metadata": { "namespace": "shop", "labels": { "kubernetes.io/service-name": "s" } },
                "endpoints": [endpoint("a", Value::Null), endpoint("b", false.into())] }),
            json!({ "metadata": { "namespace": "shop", "labels": { "kubernetes.io/service-name": "empty" } }, "endpoints": null }),
            json!({ "metadata": { "namespace": "shop" }, "endpoints": null }),
        ])
    })
    .await;
    let slices = known(
        list_endpoint_slices(&server.connect().await, SHOP).await,
        "shop",
    );
    assert_eq!(slices.len(), 2);
    assert_eq!(
        slices[0].is_ready_by_pod,
        BTreeMap::from([("a".to_owned(), true), ("b".to_owned(), false)])
    );
}

#[tokio::test]
async fn nodes_are_ready_not_ready_or_unknown() {
    let node = |name: &str, status: &str| {
        json!({ "metadata": { "name": name }, "spec": { "unschedulable": name == "a", "taints": [{ "key": "k", "effect": "NoExecute" }] },
            "status": { "conditions": [{ "type": "Ready", "status": status, "reason": "R", "message": "words",
                "lastTransitionTime": "2026-01-02T03:04:05Z" }] } })
    };
    let server = FakeApiServer::start(move |request| match request.path.rsplit('/').next() {
        Some("nodes") => list([node("a", "True"), node("b", "False"), node("c", "Unknown")]),
        Some("b") => FakeResponse::Json(node("b", "False")),
        _ => FakeResponse::error(404, "no such node"),
    })
    .await;
    let api = server.connect().await;
    let Fact::Known(nodes) = list_nodes(&api).await else {
        panic!()
    };
    let since = Some("2026-01-02T03:04:05Z".parse().unwrap());
    let ready: Vec<NodeReady> = nodes.iter().map(|node| node.readiness.clone()).collect();
    assert_eq!(
        ready,
        [
            NodeReady::Yes,
            NodeReady::No("R: words".into()),
            NodeReady::Unresponsive { since }
        ]
    );
    assert_eq!(
        (
            nodes[0].is_cordoned,
            nodes[1].is_cordoned,
            nodes[0].taints.as_slice()
        ),
        (true, false, ["k:NoExecute".to_owned()].as_slice())
    );
    // A node that is gone is no error.
    let Fact::Known(named) = get_nodes(&api, ["b", "gone"]).await else {
        panic!()
    };
    assert_eq!(
        named
            .iter()
            .map(|node| node.name.as_str())
            .collect::<Vec<_>>(),
        ["b"]
    );
}

#[tokio::test]
async fn events_of_the_set_its_pods_and_claims_are_about_it() {
    let event = |kind: &str, name: &str, last: &str| {
        json!({ "metadata": { "namespace": "shop" }, "involvedObject": { "kind": kind, "name": name }, "reason": "R", "message": "m",
            "type": "Warning", "count": 3, "lastTimestamp": last })
    };
    let server = FakeApiServer::start(move |request| {
        // What is written everywhere all the time stays out; `Killing` comes in.
        let fields = request
            .query_param("fieldSelector")
            .unwrap_or_default()
            .to_owned();
        assert!(
            fields.contains("reason!=Pulled")
                && !fields.contains("Killing")
                && !fields.contains("type"),
            "{fields}"
        );
        list([
            event("Pod", "plain-1", "2026-01-02T03:04:06Z"),
            event("StatefulSet", "plain", "2026-01-02T03:04:05Z"),
            event(
                "PersistentVolumeClaim",
                "data-plain-2",
                "2026-01-02T03:04:07Z",
            ),
            event("Pod", "plain-x", "2026-01-02T03:04:08Z"),
            event("Pod", "other-1", "2026-01-02T03:04:08Z"),
        ])
    })
    .await;
    let set = sets("sets").await.remove("plain").unwrap();
    let events = known(list_events(&server.connect().await, SHOP).await, "shop");
    let about: Vec<&str> = events
        .iter()
        .filter(|event| is_event_about_set(event, &set))
        .map(|event| event.involved_object.as_str())
        .collect();
    assert_eq!(
        about,
        [
            "StatefulSet/plain",
            "Pod/plain-1",
            "PersistentVolumeClaim/data-plain-2"
        ]
    );
    assert_eq!(events[0].count, 3);
}

#[tokio::test]
async fn long_lists_come_in_pages_and_start_again_when_a_page_expires() {
    let set = documents("sets").remove(0);
    let expired = std::sync::atomic::AtomicBool::new(false);
    let server = FakeApiServer::start(move |request| {
        assert_eq!(request.query_param("limit"), Some("500"));
        match request.query_param("continue") {
            None => {
                FakeResponse::Json(json!({ "metadata": { "continue": "second" }, "items": [set] }))
            }
            Some("second") if !expired.swap(true, std::sync::atomic::Ordering::SeqCst) => {
                FakeResponse::error(410, "too old")
            }
            Some("second") => {
                FakeResponse::Json(json!({ "metadata": { "continue": "" }, "items": [set] }))
            }
            other => panic!("{other:?}"),
        }
    })
    .await;
    let sets = list_stateful_sets(&server.connect().await, SHOP, Some("app=g"))
        .await
        .unwrap();
    assert_eq!((sets.len(), server.log().len()), (2, 4));
    assert!(
        server.log().render().contains("labelSelector=app=g"),
        "{}",
        server.log().render()
    );
}

#[tokio::test]
async fn a_set_by_name_is_found_missing_or_something_else() {
    let server = FakeApiServer::start(|request| match request.path.as_str() {
        "/apis/apps/v1/namespaces/shop/statefulsets/plain" => {
            FakeResponse::Json(documents("sets").remove(0))
        }
        "/apis/apps/v1/namespaces/shop/statefulsets/cache" => {
            FakeResponse::Json(documents("sets").pop().unwrap())
        }
        _ => FakeResponse::error(404, "statefulsets.apps not found"),
    })
    .await;
    let api = server.connect().await;
    assert_eq!(
        get_workload(&api, "shop", "plain").await.unwrap().name,
        "plain"
    );
    let missing = get_workload(&api, "shop", "nothing").await.unwrap_err();
    assert_eq!(
        (missing.kind, missing.message.as_str()),
        (
            FailureKind::NotFound,
            "there is no StatefulSet or Deployment nothing in namespace shop"
        )
    );
    let other = get_workload(&api, "shop", "cache").await.unwrap_err();
    assert_eq!(
        (other.kind, other.message.as_str()),
        (
            FailureKind::NotFound,
            "the StatefulSet cache in namespace shop does not run MariaDB"
        )
    );
    let odd = get_workload(&api, "shop", "../secrets/x")
        .await
        .unwrap_err();
    assert_eq!(odd.kind, FailureKind::Usage);
    // A name that no StatefulSet has is looked up as a Deployment and as a pod.
    assert_eq!(server.log().len(), 1 + 2 * 3);
}
