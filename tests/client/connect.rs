//! From flags, environment and kubeconfig to a connection that works.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use api::connection::connect;
use api::connection::flags::ConnectionFlags;
use api::connection::reachability::ApiReachability;
use api::exec::{ExecOutcome, exec_command};
use api::objects::list_nodes;
use api::watch::Watcher;
use api::writes::{ChangeFailure, ResourceKind, create_object};
use api::{Api, PodRef};
use kubectl_mariadb::failure::{Failure, FailureKind};
use model::fact::{Fact, Why};
use serde_json::{Value, json};

use crate::support::proxy::FakeProxy;
use crate::support::server::BEARER_TOKEN;
use crate::support::time::HANG_TIMEOUT;
use crate::support::tls::{ClientCertificate, TestCertificates};
use crate::support::{FakeApiServer, FakeResponse, Request};

fn no_items(_: &Request) -> FakeResponse {
    FakeResponse::Json(json!({ "items": [] }))
}

fn flags(kubeconfig: PathBuf) -> ConnectionFlags {
    ConnectionFlags {
        kubeconfig: Some(kubeconfig),
        ..ConnectionFlags::default()
    }
}

fn env<const N: usize>(pairs: [(&str, String); N]) -> BTreeMap<String, String> {
    pairs
        .into_iter()
        .map(|(name, value)| (name.to_owned(), value))
        .collect()
}

async fn plain(flags: &ConnectionFlags) -> Result<Api, Failure> {
    connect(flags, &BTreeMap::new(), None).await
}

/// One request, and why it brought nothing.
async fn try_out(api: &Api) -> Result<(), Why> {
    match list_nodes(api).await {
        Fact::Known(nodes) => {
            assert_eq!(nodes, []);
            Ok(())
        }
        Fact::Unknown(why) => Err(why),
    }
}

fn failed(result: Result<(), Why>) -> String {
    match result {
        Err(Why::Failed(message)) => message,
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn files_of_a_list_that_do_not_exist_are_skipped() {
    let server = FakeApiServer::start(no_items).await;
    let list = std::env::join_paths([
        Path::new("/does/not/exist"),
        &server.kubeconfig(),
        Path::new(""),
    ])
    .unwrap();
    let env = env([("KUBECONFIG", list.into_string().unwrap())]);
    let api = connect(&ConnectionFlags::default(), &env, None)
        .await
        .unwrap();
    assert_eq!(api.namespace(), "shop");
    assert_eq!(try_out(&api).await, Ok(()));
}

#[tokio::test]
async fn the_file_of_the_home_directory_is_the_default() {
    let server = FakeApiServer::start(no_items).await;
    let home = tempfile::tempdir().unwrap();
    std::fs::create_dir(home.path().join(".kube")).unwrap();
    std::fs::copy(server.kubeconfig(), home.path().join(".kube/config")).unwrap();
    let api = connect(
        &ConnectionFlags::default(),
        &BTreeMap::new(),
        Some(home.path()),
    )
    .await
    .unwrap();
    assert_eq!(try_out(&api).await, Ok(()));
}

#[tokio::test]
async fn an_address_and_a_token_need_no_kubeconfig() {
    let server = FakeApiServer::start(|request| {
        assert_eq!(request.header_values("authorization"), ["Bearer abc"]);
        no_items(request)
    })
    .await;
    let flags = ConnectionFlags {
        server: Some(server.url()),
        token: Some("abc".into()),
        ..ConnectionFlags::default()
    };
    let api = plain(&flags).await.unwrap();
    assert_eq!(api.namespace(), "default");
    assert_eq!(try_out(&api).await, Ok(()));
}

#[tokio::test]
async fn the_identity_to_act_as_is_sent() {
    let server = FakeApiServer::start(|request| {
        assert_eq!(
            request.header_values("authorization"),
            [format!("Bearer {BEARER_TOKEN}")]
        );
        assert_eq!(request.header_values("impersonate-user"), ["eve"]);
        assert_eq!(request.header_values("impersonate-group"), ["ops"]);
        no_items(request)
    })
    .await;
    let api = server.connect_with(|flags| {
        flags.as_user = Some("eve".into());
        flags.as_groups = vec!["ops".into()];
    });
    assert_eq!(try_out(&api.await).await, Ok(()));
}

#[tokio::test]
async fn certificates_are_checked_against_the_given_authority_and_name() {
    let server = FakeApiServer::builder()
        .tls(TestCertificates::for_name("kube.test"))
        .start(no_items)
        .await;
    let message = failed(try_out(&server.connect().await).await);
    assert!(
        message.contains(" is not trusted: invalid peer certificate: "),
        "{message}"
    );
    let named = server
        .connect_with(|flags| flags.tls_server_name = Some("kube.test".into()))
        .await;
    assert_eq!(try_out(&named).await, Ok(()));
    let unchecked = server
        .connect_with(|flags| flags.insecure_skip_tls_verify = Some(true))
        .await;
    assert_eq!(try_out(&unchecked).await, Ok(()));

    let other_authority = server.dir().join("other.pem");
    std::fs::write(
        &other_authority,
        TestCertificates::for_name("kube.test").authority_pem,
    )
    .unwrap();
    let wrong = server.connect_with(|flags| {
        flags.tls_server_name = Some("kube.test".into());
        flags.certificate_authority = Some(other_authority);
    });
    let message = failed(try_out(&wrong.await).await);
    assert!(
        message.contains(" is not trusted: invalid peer certificate: "),
        "{message}"
    );
}

#[tokio::test]
async fn a_proxy_is_used_unless_no_proxy_names_the_server() {
    let server = FakeApiServer::start(no_items).await;
    let http = FakeProxy::start_http(server.address).await;
    let socks = FakeProxy::start_socks(server.address).await;
    let named = ConnectionFlags {
        server: Some("http://api.cluster.test:6443".into()),
        ..flags(server.kubeconfig())
    };

    let through_http = env([
        ("http_proxy", format!("http://{}", http.address)),
        ("no_proxy", "other.test,".into()),
    ]);
    assert_eq!(
        try_out(&connect(&named, &through_http, None).await.unwrap()).await,
        Ok(())
    );
    assert_eq!(http.requested_targets(), ["api.cluster.test:6443"]);

    let through_socks = env([("HTTP_PROXY", format!("socks5://{}", socks.address))]);
    assert_eq!(
        try_out(&connect(&named, &through_socks, None).await.unwrap()).await,
        Ok(())
    );
    assert_eq!(socks.requested_targets(), ["api.cluster.test:6443"]);

    // The client connects directly to a name in NO_PROXY, and this name does not exist.
    let direct = env([
        ("HTTP_PROXY", format!("http://{}", http.address)),
        ("NO_PROXY", ".cluster.test".into()),
    ]);
    let message = failed(try_out(&connect(&named, &direct, None).await.unwrap()).await);
    assert!(
        message.starts_with("no connection to the API server http://api.cluster.test:6443"),
        "{message}"
    );
    assert_eq!(http.requested_targets().len(), 1);
}

#[tokio::test]
async fn a_proxy_of_the_kubeconfig_is_used_by_tls_and_exec_too() {
    let certificates = TestCertificates::for_name("api.cluster.test");
    let server = FakeApiServer::builder()
        .tls(certificates)
        .start(|_| FakeResponse::exec(|exec| exec.exit(0)))
        .await;
    let proxy = FakeProxy::start_http(server.address).await;
    let path = server.kubeconfig();
    let mut kubeconfig: Value =
        serde_json::from_str(&std::fs::read_to_string(&path).unwrap()).unwrap();
    kubeconfig["clusters"][0]["cluster"]["proxy-url"] = format!("http://{}", proxy.address).into();
    kubeconfig["clusters"][0]["cluster"]["server"] = "https://api.cluster.test".into();
    std::fs::write(&path, kubeconfig.to_string()).unwrap();
    let api = connect(&flags(path), &env([("NO_PROXY", "*".into())]), None)
        .await
        .unwrap();
    let pod = PodRef {
        namespace: "shop".into(),
        name: "db-0".into(),
        container: "mariadb".into(),
    };
    let end = exec_command(&api, &pod, &["true"], b"", Duration::from_secs(5), 1000).await;
    assert_eq!(
        end,
        ExecOutcome::Exited {
            code: 0,
            stdout: vec![],
            stderr: vec![]
        }
    );
    assert_eq!(proxy.requested_targets(), ["api.cluster.test:443"]);
}

/// A credential plugin that counts its runs in `runs` and returns `status`.
fn plugin(dir: &Path, status: &Value) -> Value {
    let answer = json!({ "apiVersion": "client.authentication.k8s.io/v1", "kind": "ExecCredential", "status": status });
    std::fs::write(dir.join("answer.json"), answer.to_string()).unwrap();
    let script = format!(
        "echo run >> {0}/runs; printf %s \"$KUBERNETES_EXEC_INFO\" > {0}/info; echo \"$GREETING\" >> {0}/runs; cat {0}/answer.json",
        dir.display()
    );
    json!({ "exec": {
        "apiVersion": "client.authentication.k8s.io/v1", "command": "sh", "args": ["-c", script],
        "interactiveMode": "Never", "provideClusterInfo": true, "env": [{ "name": "GREETING", "value": "hello" }],
    }})
}

fn certificate_status(certificate: &ClientCertificate) -> Value {
    json!({ "clientCertificateData": certificate.pem, "clientKeyData": certificate.key_pem })
}

fn runs(dir: &Path) -> usize {
    std::fs::read_to_string(dir.join("runs"))
        .unwrap()
        .lines()
        .filter(|line| *line == "run")
        .count()
}

fn path_env() -> BTreeMap<String, String> {
    env([("PATH", "/usr/bin:/bin".into())])
}

#[tokio::test]
async fn a_credential_plugin_runs_once_for_many_requests() {
    let server = FakeApiServer::start(|request| {
        assert_eq!(request.header_values("authorization"), ["Bearer fresh"]);
        no_items(request)
    })
    .await;
    let user = plugin(
        server.dir(),
        &json!({ "token": "fresh", "expirationTimestamp": "2999-01-01T00:00:00Z" }),
    );
    let api = connect(&flags(server.kubeconfig_with(user)), &path_env(), None)
        .await
        .unwrap();
    let (one, two, three) = tokio::join!(try_out(&api), try_out(&api), try_out(&api));
    assert_eq!((one, two, three), (Ok(()), Ok(()), Ok(())));
    assert_eq!(runs(server.dir()), 1);
    let info: Value =
        serde_json::from_str(&std::fs::read_to_string(server.dir().join("info")).unwrap()).unwrap();
    assert_eq!(
        info["spec"],
        json!({ "interactive": false, "cluster": { "server": server.url() } })
    );
    assert!(
        std::fs::read_to_string(server.dir().join("runs"))
            .unwrap()
            .contains("hello")
    );
}

#[tokio::test]
async fn a_token_about_to_expire_is_renewed() {
    let server = FakeApiServer::start(no_items).await;
    let user = plugin(
        server.dir(),
        &json!({ "token": "short", "expirationTimestamp": "2020-01-01T00:00:00Z" }),
    );
    let api = connect(&flags(server.kubeconfig_with(user)), &path_env(), None)
        .await
        .unwrap();
    assert_eq!(runs(server.dir()), 1);
    assert_eq!(try_out(&api).await, Ok(()));
    assert!(runs(server.dir()) > 1);
}

/// A plugin whose every run gives another credential: `token-1`, `token-2` … or certificates.
fn changing(dir: &Path, certificate: Option<&ClientCertificate>) -> Value {
    let status = certificate.map_or_else(|| json!({ "token": "token-RUN" }), certificate_status);
    std::fs::write(
        dir.join("answer.json"),
        json!({ "status": status }).to_string(),
    )
    .unwrap();
    let script = format!(
        "echo run >> {0}/runs; sed \"s/RUN/$(($(wc -l <{0}/runs)))/\" {0}/answer.json",
        dir.display()
    );
    json!({ "exec": {
        "apiVersion": "client.authentication.k8s.io/v1", "command": "sh", "args": ["-c", script], "interactiveMode": "Never",
    }})
}

/// A token may expire without an expiry date. A request that is refused for it has changed nothing,
/// so a write is sent again too.
#[tokio::test]
async fn a_credential_that_is_not_accepted_any_more_is_replaced() {
    let accepted = std::sync::Arc::new(std::sync::Mutex::new(1));
    let valid = accepted.clone();
    let server = FakeApiServer::start(move |request| {
        if request.header_values("authorization")
            != [format!("Bearer token-{}", valid.lock().unwrap())]
        {
            return FakeResponse::error(401, "Unauthorized");
        }
        if request.path.ends_with("/exec") {
            FakeResponse::exec(|exec| exec.exit(0))
        } else {
            no_items(request)
        }
    })
    .await;
    let api = connect(
        &flags(server.kubeconfig_with(changing(server.dir(), None))),
        &path_env(),
        None,
    )
    .await
    .unwrap();
    assert_eq!(try_out(&api).await, Ok(()));
    let end = || *accepted.lock().unwrap() += 1;
    end();
    let (one, two) = tokio::join!(try_out(&api), try_out(&api));
    assert_eq!(
        (one, two, runs(server.dir())),
        (Ok(()), Ok(()), 2),
        "one run for both"
    );
    end();
    assert!(
        create_object(&api, ResourceKind::Pods, "shop", &json!({}))
            .await
            .is_ok()
    );
    end();
    let pod = PodRef {
        namespace: "shop".into(),
        name: "db-0".into(),
        container: "mariadb".into(),
    };
    let ended = exec_command(&api, &pod, &["true"], b"", Duration::from_secs(5), 1000).await;
    assert_eq!(
        ended,
        ExecOutcome::Exited {
            code: 0,
            stdout: vec![],
            stderr: vec![]
        }
    );
    // If the new credential is refused as well, the request fails.
    *accepted.lock().unwrap() = 99;
    assert!(failed(try_out(&api).await).contains("does not accept your credentials: Unauthorized"));
}

/// A waiting command may have no open requests but watches.
#[tokio::test]
async fn a_watch_continues_after_a_token_has_expired() {
    use kubectl_mariadb::process::Clock;
    let (heard, mut watched) = tokio::sync::mpsc::unbounded_channel();
    let server = FakeApiServer::start(move |request| {
        if request.query_param("watch").is_none() {
            return FakeResponse::Json(
                json!({ "metadata": { "resourceVersion": "1" }, "items": [] }),
            );
        }
        let with = request.header_values("authorization").concat();
        heard.send(with.clone()).unwrap();
        if with == "Bearer token-2" {
            FakeResponse::Hang
        } else {
            FakeResponse::error(401, "Unauthorized")
        }
    })
    .await;
    let api = connect(
        &flags(server.kubeconfig_with(changing(server.dir(), None))),
        &path_env(),
        None,
    )
    .await
    .unwrap();
    let clock = Clock::Fixed(jiff::Timestamp::UNIX_EPOCH);
    let watcher = Watcher {
        reachability: ApiReachability::new(&api, clock),
        api,
        clock,
        change_notifier: std::sync::Arc::default(),
    };
    let nodes = watcher.watch_nodes(None);
    for token in ["Bearer token-1", "Bearer token-2"] {
        let next = tokio::time::timeout(HANG_TIMEOUT, watched.recv()).await;
        assert_eq!(next.unwrap().unwrap(), token);
    }
    assert_eq!(nodes.outage(), None);
}

#[tokio::test]
async fn a_certificate_that_is_not_accepted_any_more_is_replaced() {
    let refused = std::sync::atomic::AtomicBool::new(false);
    let handler =
        move |request: &Request| match refused.swap(true, std::sync::atomic::Ordering::Relaxed) {
            false => FakeResponse::error(401, "Unauthorized"),
            true => no_items(request),
        };
    let certificate = ClientCertificate::generate();
    let server = FakeApiServer::builder()
        .tls(TestCertificates::requiring_client(
            "127.0.0.1",
            &certificate,
        ))
        .start(handler)
        .await;
    let user = changing(server.dir(), Some(&certificate));
    let api = connect(&flags(server.kubeconfig_with(user)), &path_env(), None)
        .await
        .unwrap();
    assert_eq!((try_out(&api).await, runs(server.dir())), (Ok(()), 2));
    assert_eq!(
        server.connection_count(),
        2,
        "a certificate belongs to its connection"
    );
}

#[tokio::test]
async fn a_read_is_repeated_when_the_server_asks_for_it_and_a_write_is_not() {
    let asked = std::sync::Arc::new(std::sync::Mutex::new(Vec::new()));
    let seen = asked.clone();
    let server = FakeApiServer::start(move |request| {
        let mut seen = seen.lock().unwrap();
        seen.push(request.method.clone());
        let code = if seen.len() == 1 { 429 } else { 503 };
        if seen.len() == 3 {
            no_items(request)
        } else {
            FakeResponse::RetryAfter(code, u64::from(seen.len() > 4) * 60)
        }
    })
    .await;
    let api = server
        .connect_with(|flags| flags.request_timeout = Some(Duration::from_secs(5)))
        .await;
    assert_eq!(try_out(&api).await, Ok(()));
    assert_eq!(*asked.lock().unwrap(), ["GET", "GET", "GET"]);
    let denied = create_object(&api, ResourceKind::Pods, "shop", &json!({}))
        .await
        .unwrap_err();
    assert!(
        matches!(denied, ChangeFailure::OutcomeUnknown(_)),
        "{denied:?}"
    );
    assert_eq!(
        asked.lock().unwrap().len(),
        4,
        "the client has to check whether it was done"
    );
    // The server asks for a longer delay than a request may take: its error is returned.
    assert!(failed(try_out(&api).await).contains("answered 503"));
    assert_eq!(asked.lock().unwrap().len(), 5);
}

#[tokio::test]
async fn a_plugin_may_give_a_certificate() {
    let trusted = ClientCertificate::generate();
    for (case, status, is_accepted) in [
        ("trusted", certificate_status(&trusted), true),
        (
            "another issuer",
            certificate_status(&ClientCertificate::generate()),
            false,
        ),
        ("no certificate", json!({ "token": "fresh" }), false),
    ] {
        let server = FakeApiServer::builder()
            .tls(TestCertificates::requiring_client("127.0.0.1", &trusted))
            .start(no_items)
            .await;
        let user = plugin(server.dir(), &status);
        let api = connect(&flags(server.kubeconfig_with(user)), &path_env(), None)
            .await
            .unwrap();

        let result = try_out(&api).await;
        assert_eq!(result.is_ok(), is_accepted, "{case}: {result:?}");
        assert_eq!(server.log().len(), usize::from(is_accepted), "{case}");
        assert_eq!(runs(server.dir()), 1, "{case}");
    }
}

#[tokio::test]
async fn a_plugin_that_fails_is_quoted() {
    let server = FakeApiServer::start(no_items).await;
    let entry = |command: &str, script: &str| {
        json!({ "exec": { "apiVersion": "client.authentication.k8s.io/v1", "command": command, "args": ["-c", script],
            "interactiveMode": "Never", "installHint": "install the login tool" } })
    };
    for (user, message, hint) in [
        (
            entry(
                "sh",
                "echo first >&2; echo 'token expired, log in' >&2; exit 4",
            ),
            "the credential plugin sh failed (exit status: 4): token expired, log in",
            None,
        ),
        (
            entry("no-such-login", ""),
            "the credential plugin no-such-login cannot be run: No such file or directory (os error 2)",
            Some("install the login tool"),
        ),
        (
            entry("sh", "echo no json"),
            "the output of the credential plugin sh cannot be used: it is not an ExecCredential",
            None,
        ),
        (
            entry("sh", "echo '{\"status\": {}}'"),
            "the output of the credential plugin sh cannot be used: it has neither a token nor a certificate with its key",
            None,
        ),
    ] {
        let failure = connect(&flags(server.kubeconfig_with(user)), &path_env(), None)
            .await
            .err()
            .unwrap();
        assert_eq!(
            (failure.kind, failure.message.as_str()),
            (FailureKind::Unauthorized, message)
        );
        assert_eq!(failure.hint.as_deref(), hint);
    }
    // With a token on the command line the plugin is not required.
    let with_token = ConnectionFlags {
        token: Some("t".into()),
        ..flags(server.kubeconfig_with(entry("no-such-login", "")))
    };
    assert!(plain(&with_token).await.is_ok());
}
