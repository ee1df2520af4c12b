//! How single requests end: refusals, no response, broken responses; and how many there are.

use std::time::Duration;

use api::PodRef;
use api::exec::{ExecOutcome, exec_command};
use api::lookup::workloads::get_workload;
use api::objects::{NamespaceScope, PodFilter, list_nodes, list_pods};
use futures::future::join_all;
use kubectl_mariadb::failure::{Exit, FailureKind};
use model::fact::{Fact, Why};
use serde_json::json;
use tokio::time::Instant;

use crate::support::log::ROUND_DELAY;
use crate::support::time::use_stepped_clock;
use crate::support::{FakeApiServer, FakeResponse};

/// Requests the StatefulSet `db` from a server with this response. Its short timeout requires the
/// stepped clock.
async fn asked(
    answer: impl Fn() -> FakeResponse + Send + Sync + 'static,
) -> (kubectl_mariadb::failure::Failure, usize) {
    let server = FakeApiServer::start(move |_| answer()).await;
    let api = server
        .connect_with(|flags| flags.request_timeout = Some(Duration::from_millis(300)))
        .await;
    let failure = get_workload(&api, "shop", "db").await.unwrap_err();
    (failure, server.log().len())
}

#[tokio::test]
async fn every_error_status_is_one_request_with_the_servers_words() {
    use_stepped_clock();
    for (code, kind, exit) in [
        (401, FailureKind::Unauthorized, Exit::Unobserved),
        (403, FailureKind::Forbidden, Exit::Forbidden),
        (404, FailureKind::NotFound, Exit::Failed),
        (409, FailureKind::Other, Exit::Failed),
        (429, FailureKind::Unreachable, Exit::Unobserved),
        (500, FailureKind::Unreachable, Exit::Unobserved),
        (503, FailureKind::Unreachable, Exit::Unobserved),
    ] {
        let (failure, requests) =
            asked(move || FakeResponse::error(code, "the server's own words")).await;
        assert_eq!(
            (failure.kind, failure.exit_code(), requests),
            // Another kind of workload may be allowed, or exist.
            (kind, exit, if matches!(code, 403 | 404) { 3 } else { 1 }),
            "{code}: {failure}"
        );
        if code != 404 {
            assert!(
                failure.message.contains("the server's own words"),
                "{failure}"
            );
        }
        assert!(!failure.message.contains("Status {"), "{failure}");
    }
}

#[tokio::test]
async fn a_missing_permission_is_named() {
    use_stepped_clock();
    let (failure, _) =
        asked(|| FakeResponse::error(403, "statefulsets.apps \"db\" is forbidden")).await;
    assert_eq!(failure.message, "statefulsets.apps \"db\" is forbidden");
    assert_eq!(
        failure.hint.as_deref(),
        Some("you need the permission to get statefulsets.apps in namespace shop")
    );
    let server = FakeApiServer::start(|_| FakeResponse::error(403, "no")).await;
    assert_eq!(
        list_nodes(&server.connect().await).await,
        Fact::Unknown(Why::Forbidden("list nodes".into()))
    );
}

#[tokio::test]
async fn a_server_that_never_responds_costs_the_request_timeout() {
    use_stepped_clock();
    let started = Instant::now();
    let (failure, requests) = asked(|| FakeResponse::Hang).await;
    assert_eq!((failure.kind, requests), (FailureKind::Unreachable, 1));
    assert!(
        failure
            .message
            .ends_with("did not respond within 0.3s (get statefulsets.apps in namespace shop)"),
        "{failure}"
    );
    assert!(started.elapsed() < Duration::from_secs(2));
}

#[tokio::test]
async fn broken_and_foreign_responses_are_reported() {
    use_stepped_clock();
    let (failure, requests) = asked(|| FakeResponse::Truncated("{\"metadata\": ")).await;
    assert_eq!((failure.kind, requests), (FailureKind::Unreachable, 1));
    assert!(failure.message.contains("broke"), "{failure}");
    let (failure, _) = asked(|| FakeResponse::Text(502, "<html>bad gateway</html>")).await;
    assert_eq!(failure.kind, FailureKind::Unreachable);
    assert!(
        failure.message.ends_with("<html>bad gateway</html>"),
        "{failure}"
    );
    let (failure, _) = asked(|| FakeResponse::Text(200, "<html>a login page</html>")).await;
    assert!(failure.message.contains("cannot be parsed"), "{failure}");
}

#[tokio::test]
async fn a_refused_connection_is_reported_at_once() {
    let server = FakeApiServer::start(|_| FakeResponse::Hang).await;
    let api = server
        .connect_with(|flags| flags.server = Some("http://127.0.0.1:1".into()))
        .await;
    let failure = get_workload(&api, "shop", "db").await.unwrap_err();
    assert_eq!(failure.kind, FailureKind::Unreachable);
    assert_eq!(
        failure.message,
        "no connection to the API server http://127.0.0.1:1: Connection refused (os error 111)"
    );
}

/// The sequence of `status`: two GETs, then an exec for each of three pods.
#[tokio::test]
async fn execs_use_the_connections_of_the_requests_before_them() {
    use_stepped_clock();
    let server = FakeApiServer::builder().delay(ROUND_DELAY);
    let server = server
        .start(|request| match request.exec_pod() {
            Some(_) => FakeResponse::exec(|exec| exec.exit(0)),
            None => FakeResponse::Json(json!({ "items": [] })),
        })
        .await;
    let api = server.connect().await;
    let pods = PodFilter::Ordinals {
        set: "db",
        ordinals: 0..9,
    };
    let (nodes, pods) = tokio::join!(
        list_nodes(&api),
        list_pods(&api, NamespaceScope::Namespace("shop"), &pods)
    );
    assert!(nodes.as_result().is_ok() && pods.is_ok());
    assert_eq!(server.connection_count(), 2);
    let execs = (0..3).map(|ordinal| {
        let api = api.clone();
        async move {
            let pod = PodRef {
                namespace: "shop".into(),
                name: format!("db-{ordinal}"),
                container: "mariadb".into(),
            };
            exec_command(&api, &pod, &["true"], b"", Duration::from_secs(5), 1000).await
        }
    });
    for end in join_all(execs).await {
        assert_eq!(
            end,
            ExecOutcome::Exited {
                code: 0,
                stdout: vec![],
                stderr: vec![]
            }
        );
    }
    // Two are taken over from the first round; a race may open one more.
    assert!(
        (3..=4).contains(&server.connection_count()),
        "{}",
        server.connection_count()
    );
    assert_eq!(
        server
            .log()
            .rounds()
            .iter()
            .map(Vec::len)
            .collect::<Vec<_>>(),
        [2, 3],
        "{}",
        server.log().render()
    );
}
