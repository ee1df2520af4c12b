//! `auth-provider: oidc`, with an issuer that accepts each refresh token once.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use api::Api;
use api::connection::connect;
use api::connection::flags::ConnectionFlags;
use api::objects::list_nodes;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use kubectl_mariadb::failure::{Failure, FailureKind};
use model::fact::Fact;
use serde_json::{Value, json};

use crate::support::server::encode_base64;
use crate::support::tls::TestCertificates;
use crate::support::{FakeApiServer, FakeResponse, Request};

const PAST: u64 = 1_000_000_000;
const FUTURE: u64 = 30_000_000_000;
const CLIENT_SECRET: &str = "s3cret+/";

/// How the issuer expects the client to identify itself.
#[derive(Clone, Copy, PartialEq)]
enum ClientAuth {
    SecretInHeader,
    SecretInForm,
    NoSecret,
}

/// An issuer, an API server that accepts only its last ID token, and a kubeconfig for both.
struct Login {
    issuer: FakeApiServer,
    api_server: FakeApiServer,
    refresh_count: Arc<AtomicU32>,
    kubeconfig: PathBuf,
}

fn id_token(serial: u32, expiry: u64) -> String {
    let claims = URL_SAFE_NO_PAD.encode(json!({ "exp": expiry }).to_string());
    format!("header.{claims}.{serial}")
}

fn refresh_token(serial: u32) -> String {
    format!("refresh+{serial}")
}

fn respond_as_issuer(request: &Request, auth: ClientAuth, count: &AtomicU32) -> FakeResponse {
    if request.path == "/realm/.well-known/openid-configuration" {
        let host = request.header_values("host")[0];
        return FakeResponse::Json(json!({ "token_endpoint": format!("https://{host}/token") }));
    }

    let form: BTreeMap<_, _> = form_urlencoded::parse(&request.body).collect();
    let field = |name: &str| form.get(name).map(ToString::to_string).unwrap_or_default();
    let basic = format!("Basic {}", encode_base64("kubernetes:s3cret%2B%2F"));
    let is_known_client = match auth {
        ClientAuth::SecretInHeader => request.header_values("authorization") == [basic],
        ClientAuth::SecretInForm => field("client_secret") == CLIENT_SECRET,
        ClientAuth::NoSecret => field("client_id") == "kubernetes",
    };
    if !is_known_client {
        return FakeResponse::Text(401, r#"{"error": "invalid_client"}"#);
    }
    if field("grant_type") != "refresh_token"
        || field("refresh_token") != refresh_token(count.load(Ordering::SeqCst))
    {
        return FakeResponse::Text(400, r#"{"error": "invalid_grant"}"#);
    }

    let serial = count.fetch_add(1, Ordering::SeqCst) + 1;
    FakeResponse::Json(json!({
        "id_token": id_token(serial, FUTURE),
        "refresh_token": refresh_token(serial),
    }))
}

impl Login {
    /// Starts both servers. The kubeconfig has an expired ID token, unless `edit` changes that.
    async fn start(auth: ClientAuth, edit: impl FnOnce(&mut Value)) -> Self {
        let refresh_count = Arc::new(AtomicU32::new(0));
        let count = Arc::clone(&refresh_count);
        let issuer = FakeApiServer::builder()
            .tls(TestCertificates::for_name("127.0.0.1"))
            .start(move |request| respond_as_issuer(request, auth, &count))
            .await;

        let count = Arc::clone(&refresh_count);
        let api_server = FakeApiServer::start(move |request| {
            let token = id_token(count.load(Ordering::SeqCst), FUTURE);
            if request.header_values("authorization") == [format!("Bearer {token}")] {
                FakeResponse::Json(json!({ "items": [] }))
            } else {
                FakeResponse::error(401, "Unauthorized")
            }
        })
        .await;

        let authority = issuer.certificate_authority.as_deref().unwrap();
        let mut settings = json!({
            "idp-issuer-url": format!("{}/realm/", issuer.url()),
            "idp-certificate-authority-data": encode_base64(authority),
            "client-id": "kubernetes",
            "id-token": id_token(0, PAST),
            "refresh-token": refresh_token(0),
        });
        if auth != ClientAuth::NoSecret {
            settings["client-secret"] = CLIENT_SECRET.into();
        }
        edit(&mut settings);
        let user = json!({ "auth-provider": { "name": "oidc", "config": settings } });

        Self {
            kubeconfig: api_server.kubeconfig_with(user),
            issuer,
            api_server,
            refresh_count,
        }
    }

    /// Connects with a `KUBECONFIG` list in which the user's file is not the first.
    async fn connect(&self, flags: &ConnectionFlags) -> Result<Api, Failure> {
        let first = self.api_server.dir().join("first");
        fs::write(&first, "users: []").unwrap();
        let list = std::env::join_paths([&first, &self.kubeconfig]).unwrap();
        let env = BTreeMap::from([("KUBECONFIG".to_owned(), list.into_string().unwrap())]);
        connect(flags, &env, None).await
    }

    async fn run_command(&self) -> Api {
        let api = self.connect(&ConnectionFlags::default()).await.unwrap();
        assert_eq!(list_nodes(&api).await, Fact::Known(Vec::new()));
        api
    }

    /// Returns the message of a connection that fails and leaves all tokens as they were.
    async fn failure_message(&self, flags: &ConnectionFlags) -> String {
        let before = self.kubeconfig_text();
        let failure = self.connect(flags).await.err().expect("it fails");

        assert_eq!(failure.kind, FailureKind::Unauthorized);
        assert_eq!((self.kubeconfig_text(), self.refresh_count()), (before, 0));
        failure.message
    }

    fn kubeconfig_text(&self) -> String {
        fs::read_to_string(&self.kubeconfig).unwrap()
    }

    fn refresh_count(&self) -> u32 {
        self.refresh_count.load(Ordering::SeqCst)
    }
}

#[tokio::test]
async fn an_expired_token_is_refreshed_once_and_stored() {
    for auth in [
        ClientAuth::SecretInHeader,
        ClientAuth::SecretInForm,
        ClientAuth::NoSecret,
    ] {
        let login = Login::start(auth, |_| {}).await;
        let expected = login
            .kubeconfig_text()
            .replace(&id_token(0, PAST), &id_token(1, FUTURE))
            .replace(&refresh_token(0), &refresh_token(1));

        login.run_command().await;
        login.run_command().await;

        assert_eq!(login.refresh_count(), 1);
        assert_eq!(login.kubeconfig_text(), expected);
        assert!(!login.kubeconfig.with_extension("lock").exists());
    }
}

#[tokio::test]
async fn a_valid_token_needs_no_issuer() {
    let login = Login::start(ClientAuth::NoSecret, |settings| {
        *settings = json!({ "id-token": id_token(0, FUTURE) });
    })
    .await;

    login.run_command().await;

    assert_eq!(login.issuer.connection_count(), 0);
}

#[tokio::test]
async fn a_running_command_takes_the_tokens_that_another_one_has_stored() {
    let login = Login::start(ClientAuth::NoSecret, |_| {}).await;
    let running = login.run_command().await;

    let expired = login
        .kubeconfig_text()
        .replace(&id_token(1, FUTURE), &id_token(1, PAST));
    fs::write(&login.kubeconfig, expired).unwrap();
    login.run_command().await;

    assert_eq!(list_nodes(&running).await, Fact::Known(Vec::new()));
    assert_eq!(login.refresh_count(), 2);
}

#[tokio::test]
async fn a_failed_refresh_names_its_cause() {
    let other_authority = encode_base64(&TestCertificates::for_name("127.0.0.1").authority_pem);
    for (key, value, cause) in [
        ("refresh-token", "", "the kubeconfig has no refresh-token"),
        ("refresh-token", "revoked", "invalid_grant"),
        ("client-secret", "wrong", "invalid_client"),
        ("idp-issuer-url", "http://127.0.0.1", "it is no https URL"),
        (
            "idp-certificate-authority-data",
            other_authority.as_str(),
            "invalid peer certificate",
        ),
    ] {
        let edit = |settings: &mut Value| settings[key] = value.into();
        let login = Login::start(ClientAuth::SecretInForm, edit).await;

        let message = login.failure_message(&ConnectionFlags::default()).await;

        assert!(message.contains(cause), "{message}");
    }
}

#[tokio::test]
async fn the_refresh_token_is_not_spent_if_the_next_one_may_be_lost() {
    let login = Login::start(ClientAuth::NoSecret, |_| {}).await;

    let completion = ConnectionFlags {
        is_unattended: true,
        ..ConnectionFlags::default()
    };
    login.failure_message(&completion).await;

    let lock = login.kubeconfig.with_extension("lock");
    fs::write(&lock, "").unwrap();
    let message = login.failure_message(&ConnectionFlags::default()).await;
    assert!(message.contains("it is locked by"), "{message}");
    assert!(lock.exists());
    assert_eq!(login.issuer.connection_count(), 0);
}
