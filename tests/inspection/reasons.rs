//! Why a server does not start: read from the logs of containers that do not stay up, and from
//! nowhere else.

use serde_json::{Value, json};

use crate::support::program::run_plugin;
use crate::support::server::{FakeApiServer, FakeResponse};
use crate::support::world::{SimCluster, World};

const STATUS: &[&str] = &["status", "db", "-n", "shop"];
const UNKNOWN_VARIABLE: &str = "2026-12-18  6:23:13 0 [ERROR] mariadbd: unknown variable 'max_tmp_space_usage=10G'\n\
    2026-12-18  6:23:13 0 [ERROR] Aborting\n";
const NO_STATE: &str = "2026-12-18  6:24:21 0 [ERROR] WSREP: gcs_group_handle_join_msg():1225: Will never receive state. Need to abort.\n";
const REFUSES: &str = "WSREP_SST: [INFO] Evaluating /usr//bin/mariadb-backup --backup --user='sst' --stream=mbstream\n\
    2026-12-18  6:24:21 24 [Warning] Access denied for user 'sst'@'localhost' (using password: YES)\n\
    WSREP_SST: [ERROR] mariadb-backup finished with error: 1. Check syslog for details (20261218 06:24:21.517)\n";

fn crashing(mut cluster: SimCluster, ordinal: u32, log: &'static str) -> SimCluster {
    cluster.crash_loop(ordinal);
    cluster.member(ordinal).log = log;
    cluster
}

#[tokio::test]
async fn a_server_that_does_not_start_has_its_reason() {
    let world = World::with_clusters([crashing(
        SimCluster::replication("shop", "db", 1),
        0,
        UNKNOWN_VARIABLE,
    )]);
    let server = world.serve().await;
    insta::assert_snapshot!(
        "known",
        run_plugin(&server, STATUS).await.snapshot_text(&server)
    );
    world.lock().cluster("db").member(0).log =
        "\u{1b}]0;owned\u{7}\u{1b}[31m[ERROR] cannot reach the vault: token hunter2\u{1b}[0m\n";
    insta::assert_snapshot!(
        "unknown",
        run_plugin(&server, STATUS).await.snapshot_text(&server)
    );
    world.lock().denied_permissions.insert("get pods/log");
    insta::assert_snapshot!(
        "no_right",
        run_plugin(&server, STATUS).await.snapshot_text(&server)
    );
}

#[tokio::test]
async fn what_the_donor_refuses_is_in_its_own_log() {
    let mut cluster = crashing(SimCluster::galera("shop", "db", 3), 2, NO_STATE);
    cluster.member(0).log = REFUSES;
    let server = World::with_clusters([cluster]).serve().await;
    insta::assert_snapshot!(
        "donor",
        run_plugin(&server, STATUS).await.snapshot_text(&server)
    );
    let json = run_plugin(&server, &[STATUS, &["-o", "json"]].concat())
        .await
        .stdout;
    let document: Value = serde_json::from_str(&json).unwrap();
    let finding = document["findings"]
        .as_array()
        .unwrap()
        .iter()
        .find(|finding| finding["code"] == "MDB111")
        .unwrap();
    assert_eq!(finding["reason"]["code"], "MDB181");
}

#[tokio::test]
async fn no_log_is_read_where_all_is_well() {
    let server = World::with_clusters([SimCluster::galera("shop", "db", 3)])
        .serve()
        .await;
    run_plugin(&server, STATUS).await;
    assert!(
        !server.log().render().contains("/log"),
        "{}",
        server.log().render()
    );
}

/// A `MariaDB` object whose first Job fails: there is no StatefulSet yet, and the operator only
/// reports that it initialises.
#[tokio::test]
async fn a_failing_job_of_the_operator_says_why_there_is_no_set() {
    let object = json!({
        "metadata": { "name": "db", "namespace": "shop", "uid": "uid-db" },
        "spec": { "replicas": 3, "galera": { "enabled": true } },
        "status": { "conditions": [{ "type": "Ready", "status": "False", "reason": "Initializing", "message": "Initializing" }] },
    });
    let end = json!({ "exitCode": 1, "reason": "Error", "startedAt": "2026-01-02T04:00:00Z", "finishedAt": "2026-01-02T04:00:01Z" });
    let pod = json!({
        "metadata": { "name": "db-init-x7k2p", "namespace": "shop", "uid": "uid-pod", "creationTimestamp": "2026-01-02T04:00:00Z" },
        "spec": { "nodeName": "n1", "containers": [{ "name": "mariadb" }] },
        "status": { "phase": "Failed", "containerStatuses": [{ "name": "mariadb", "state": { "terminated": end } }] },
    });
    let server = FakeApiServer::start(move |request| {
        let is = |end: &str| request.path.ends_with(end);
        if is("/k8s.mariadb.com/v1alpha1/namespaces/shop/mariadbs/db") {
            FakeResponse::Json(object.clone())
        } else if is("/pods") {
            let asked = request.query_param("labelSelector").unwrap_or_default().contains("db-init");
            FakeResponse::Json(json!({ "metadata": {}, "items": if asked { vec![pod.clone()] } else { Vec::new() } }))
        } else if is("/pods/db-init-x7k2p/log") {
            FakeResponse::Text(200, UNKNOWN_VARIABLE)
        } else {
            FakeResponse::error(404, "not found")
        }
    })
    .await;
    insta::assert_snapshot!(
        "job",
        run_plugin(&server, STATUS).await.snapshot_text(&server)
    );
}
