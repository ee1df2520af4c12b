//! `version`, and the requests that `-v` prints.

use crate::support::program::run_plugin;
use crate::support::server::{FakeApiServer, FakeResponse};
use crate::support::world::{ExecBehavior, SimCluster, World};

#[tokio::test]
async fn versions_and_what_they_are_known_for() {
    let mut newer = SimCluster::galera("shop", "orders", 3);
    newer.member(2).exec = ExecBehavior::ContainerMissing;
    let world = World::with_clusters([SimCluster::replication("shop", "db", 2), newer]);
    world
        .lock()
        .operator_images
        .push("r.example/mariadb-operator:v26.6.0");
    let server = world.serve().await;
    insta::assert_snapshot!(
        "seen",
        run_plugin(&server, &["version"])
            .await
            .snapshot_text(&server)
    );
    let json = run_plugin(&server, &["version", "-o", "json"]).await;
    let document: serde_json::Value = serde_json::from_str(&json.stdout).unwrap();
    assert_eq!(document["kubernetesVersion"], "v1.34.4");
    assert_eq!(document["operators"][0]["version"], "26.6.0");
    assert_eq!(document["clusters"][1]["unknown"][0]["pod"], "orders-2");
}

/// Only the client's version is required: no other failure may end the command.
#[tokio::test]
async fn it_never_fails_for_others() {
    let world = World::with_clusters([SimCluster::galera("shop", "db", 3)]);
    world
        .lock()
        .denied_permissions
        .extend(["list deployments", "get pods/exec"]);
    let server = world.serve().await;
    insta::assert_snapshot!(
        "denied",
        run_plugin(&server, &["version"])
            .await
            .snapshot_text(&server)
    );
    let silent = FakeApiServer::start(|_| FakeResponse::Hang).await;
    insta::assert_snapshot!(
        "silent",
        run_plugin(&silent, &["version", "--request-timeout", "200ms"])
            .await
            .snapshot_text(&silent)
    );
    let nowhere = run_plugin(&silent, &["version", "--context", "no-such", "-o", "json"]).await;
    assert_eq!((nowhere.exit_code, nowhere.stderr.as_str()), (0, ""));
    assert!(
        nowhere.stdout.contains("the kubeconfig has no context"),
        "{}",
        nowhere.stdout
    );
    let client = run_plugin(&silent, &["version", "--client"]).await;
    assert_eq!(
        client.stdout,
        format!("Client Version: v{}\n", env!("CARGO_PKG_VERSION"))
    );
}

#[tokio::test]
async fn requests_are_printed_on_stderr_without_secrets() {
    let world = World::with_clusters([SimCluster::replication("shop", "db", 1)]);
    let server = world.serve().await;
    let told = run_plugin(&server, &["status", "db", "-v=9"]).await.stderr;
    for part in [
        "/apis/apps/v1/namespaces/shop/statefulsets/db 200 OK in ",
        "/exec?",
        " 101 Switching Protocols in ",
        "  body: {",
    ] {
        assert!(told.contains(part), "{part} is not in {told}");
    }
    assert!(
        !told.contains(crate::support::server::BEARER_TOKEN),
        "{told}"
    );
    let lines = run_plugin(&server, &["status", "db", "-v"]).await.stderr;
    assert!(
        lines.lines().count() > 5
            && lines.lines().all(|line| (line.starts_with("GET http://")
                || line.starts_with("script in db-"))
                && line.ends_with(" ms")),
        "{lines}"
    );
    assert_eq!(
        run_plugin(&server, &["status", "db", "-v=5"]).await.stderr,
        ""
    );
}
