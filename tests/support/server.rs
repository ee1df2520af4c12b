//! The fake API server, in which one function of the test answers every request.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use api::Api;
use api::connection::connect;
use api::connection::flags::ConnectionFlags;

use futures::stream;
use http_body_util::combinators::BoxBody;
use http_body_util::{BodyExt as _, Full, StreamBody};
use hyper::body::{Bytes, Frame, Incoming};
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

use super::log::ReceivedRequests;
use super::streams::{Distance, ExecHandler, ExecProtocol, upgrade_to_exec};
use super::time::wait_until;
use super::tls::TestCertificates;

pub const BEARER_TOKEN: &str = "the-token-of-the-test";

/// A request as the test sees it.
pub struct Request {
    pub method: String,
    pub path: String,
    pub query: Vec<(String, String)>,
    pub headers: http::HeaderMap,
    /// The request body; empty for reads.
    pub body: Vec<u8>,
}

impl Request {
    pub fn query_param(&self, name: &str) -> Option<&str> {
        self.query
            .iter()
            .find(|(key, _)| key == name)
            .map(|(_, value)| value.as_str())
    }

    pub fn header_values(&self, name: &str) -> Vec<&str> {
        self.headers
            .get_all(name)
            .iter()
            .map(|value| value.to_str().unwrap())
            .collect()
    }

    /// The command line of an exec request.
    pub fn argv(&self) -> Vec<&str> {
        self.query
            .iter()
            .filter(|(name, _)| name == "command")
            .map(|(_, value)| value.as_str())
            .collect()
    }

    /// The name of the pod that an exec request targets.
    pub fn exec_pod(&self) -> Option<&str> {
        self.path.strip_suffix("/exec")?.rsplit('/').next()
    }
}

/// How the fake API server responds to a request.
pub enum FakeResponse {
    Json(Value),
    /// An error with a `Status` body.
    Error(u16, String),
    /// An error status with a `Retry-After` of this many seconds.
    RetryAfter(u16, u64),
    /// A status with a body that is not JSON, such as a pod's log or a proxy's error page.
    Text(u16, &'static str),
    /// No response.
    Hang,
    /// The start of a response, then the connection ends.
    Truncated(&'static str),
    /// Upgrades to a websocket and passes it to the handler.
    Exec(ExecHandler),
    /// A streamed response that lasts as long as its channel; an error breaks the connection.
    Stream(tokio::sync::mpsc::Receiver<std::io::Result<Bytes>>),
}

impl FakeResponse {
    pub fn error(code: u16, message: impl Into<String>) -> Self {
        Self::Error(code, message.into())
    }
}

pub type RequestHandler = dyn Fn(&Request) -> FakeResponse + Send + Sync;

/// Settings of a server; `start` runs it.
pub struct FakeServerBuilder {
    delay: Duration,
    delays_input: bool,
    first_round_size: usize,
    protocol: ExecProtocol,
    certificates: Option<TestCertificates>,
}

impl FakeServerBuilder {
    /// Sets a delay before every response, including upgrades.
    pub fn delay(mut self, delay: Duration) -> Self {
        self.delay = delay;
        self
    }

    /// Like [`Self::delay`], and the input of execs is delayed and logged like a request.
    pub fn round_trip(mut self, time: Duration) -> Self {
        self.delays_input = true;
        self.delay(time)
    }

    /// Holds back all responses until this many requests have arrived.
    pub fn first_round_size(mut self, requests: usize) -> Self {
        self.first_round_size = requests;
        self
    }

    /// The newest exec protocol the server speaks.
    pub fn protocol(mut self, protocol: ExecProtocol) -> Self {
        self.protocol = protocol;
        self
    }

    pub fn tls(mut self, certificates: TestCertificates) -> Self {
        self.certificates = Some(certificates);
        self
    }

    pub async fn start(
        self,
        handler: impl Fn(&Request) -> FakeResponse + Send + Sync + 'static,
    ) -> FakeApiServer {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let state = Arc::new(ServerState {
            handler: Box::new(handler),
            delay: self.delay,
            delays_input: self.delays_input,
            first_round_size: self.first_round_size,
            protocol: self.protocol,
            log: ReceivedRequests::default(),
            connection_count: AtomicUsize::new(0),
        });

        let acceptor = self.certificates.as_ref().map(TestCertificates::acceptor);
        let accept_task = tokio::spawn(accept_connections(listener, acceptor, Arc::clone(&state)));
        let certificate_authority = self
            .certificates
            .map(|certificates| certificates.authority_pem);
        FakeApiServer {
            address,
            state,
            certificate_authority,
            dir: tempfile::tempdir().unwrap(),
            accept_task,
        }
    }
}

/// A fake Kubernetes API server on the loopback interface. It stops when dropped.
pub struct FakeApiServer {
    pub address: SocketAddr,
    pub certificate_authority: Option<String>,
    state: Arc<ServerState>,
    dir: TempDir,
    accept_task: tokio::task::JoinHandle<()>,
}

impl Drop for FakeApiServer {
    fn drop(&mut self) {
        self.accept_task.abort();
    }
}

struct ServerState {
    handler: Box<RequestHandler>,
    delay: Duration,
    delays_input: bool,
    first_round_size: usize,
    protocol: ExecProtocol,
    log: ReceivedRequests,
    connection_count: AtomicUsize,
}

impl FakeApiServer {
    pub const fn builder() -> FakeServerBuilder {
        FakeServerBuilder {
            delay: Duration::ZERO,
            delays_input: false,
            first_round_size: 0,
            protocol: ExecProtocol::V5,
            certificates: None,
        }
    }

    pub async fn start(handler: impl Fn(&Request) -> FakeResponse + Send + Sync + 'static) -> Self {
        Self::builder().start(handler).await
    }

    pub fn url(&self) -> String {
        let scheme = if self.certificate_authority.is_some() {
            "https"
        } else {
            "http"
        };
        format!("{scheme}://{}", self.address)
    }

    pub fn log(&self) -> &ReceivedRequests {
        &self.state.log
    }

    /// Connects to this server with its kubeconfig, after `configure` has adjusted the connection
    /// flags.
    pub async fn connect_with(&self, configure: impl FnOnce(&mut ConnectionFlags)) -> Api {
        let mut settings = ConnectionFlags {
            kubeconfig: Some(self.kubeconfig()),
            ..ConnectionFlags::default()
        };
        configure(&mut settings);
        connect(&settings, &BTreeMap::new(), None).await.unwrap()
    }

    pub async fn connect(&self) -> Api {
        self.connect_with(|_| {}).await
    }

    /// The number of TCP connections accepted so far.
    pub fn connection_count(&self) -> usize {
        self.state.connection_count.load(Ordering::SeqCst)
    }

    pub fn dir(&self) -> &Path {
        self.dir.path()
    }

    /// Writes a kubeconfig with a token for this server, and returns its path.
    pub fn kubeconfig(&self) -> PathBuf {
        self.kubeconfig_with(json!({ "token": BEARER_TOKEN }))
    }

    /// Writes a kubeconfig with the credentials `user` for this server, and returns its path.
    pub fn kubeconfig_with(&self, user: Value) -> PathBuf {
        let mut cluster = json!({ "server": self.url() });
        if let Some(pem) = &self.certificate_authority {
            cluster["certificate-authority-data"] = encode_base64(pem).into();
        }

        let value = json!({
            "apiVersion": "v1",
            "kind": "Config",
            "current-context": "test",
            "clusters": [{ "name": "fake", "cluster": cluster }],
            "users": [{ "name": "someone", "user": user }],
            "contexts": [{ "name": "test", "context": { "cluster": "fake", "user": "someone", "namespace": "shop" } }],
        });

        let path = self.dir.path().join("kubeconfig");
        // Replace it atomically: another run of the program may be reading it.
        let file = tempfile::NamedTempFile::new_in(self.dir()).unwrap();
        std::fs::write(&file, value.to_string()).unwrap();
        file.persist(&path).unwrap();
        path
    }
}

pub fn encode_base64(text: &str) -> String {
    use base64::Engine as _;
    base64::engine::general_purpose::STANDARD.encode(text)
}

async fn accept_connections(
    listener: TcpListener,
    acceptor: Option<TlsAcceptor>,
    state: Arc<ServerState>,
) {
    loop {
        let Ok((stream, _)) = listener.accept().await else {
            return;
        };
        stream.set_nodelay(true).unwrap();
        state.connection_count.fetch_add(1, Ordering::SeqCst);
        let state = Arc::clone(&state);
        let acceptor = acceptor.clone();
        tokio::spawn(async move {
            match acceptor {
                // A client that does not trust the certificate closes the connection, which some
                // tests expect.
                Some(acceptor) => {
                    if let Ok(stream) = acceptor.accept(stream).await {
                        serve_http(stream, state).await;
                    }
                }
                None => serve_http(stream, state).await,
            }
        });
    }
}

async fn serve_http(
    stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
    state: Arc<ServerState>,
) {
    let service = service_fn(move |request| {
        let state = Arc::clone(&state);
        async move { Ok::<_, Infallible>(state.respond(request).await) }
    });
    // Ends with an error when the test cuts a response short.
    let _ = hyper::server::conn::http1::Builder::new()
        .serve_connection(TokioIo::new(stream), service)
        .with_upgrades()
        .await;
}

type ResponseBody = BoxBody<Bytes, std::io::Error>;

impl ServerState {
    fn distance_of_input(&self, exec: &Request) -> Distance {
        let (log, delay) = (self.log.clone(), self.delay);
        let line = format!("INPUT {}", exec.exec_pod().unwrap_or_default());
        Arc::new(move || {
            let (log, index) = (log.clone(), log.record_line(line.clone()));
            Box::pin(async move {
                tokio::time::sleep(delay).await;
                log.record_response(index);
            })
        })
    }

    async fn respond(
        self: &Arc<Self>,
        mut request: hyper::Request<Incoming>,
    ) -> hyper::Response<ResponseBody> {
        // Keep the request itself intact, because an exec upgrades it.
        let body = request
            .body_mut()
            .collect()
            .await
            .map(|body| body.to_bytes().to_vec())
            .unwrap_or_default();
        let parsed = Request {
            method: request.method().to_string(),
            path: request.uri().path().to_owned(),
            query: form_urlencoded::parse(request.uri().query().unwrap_or_default().as_bytes())
                .into_owned()
                .collect(),
            headers: request.headers().clone(),
            body,
        };

        let log_index = self.log.record_request(&parsed);
        wait_until(|| self.log.len() >= self.first_round_size).await;
        tokio::time::sleep(self.delay).await;
        let reply = (self.handler)(&parsed);
        if matches!(reply, FakeResponse::Hang) {
            std::future::pending::<()>().await;
        }
        self.log.record_response(log_index);

        match reply {
            FakeResponse::Json(value) => build_response(200, "application/json", value.to_string()),
            FakeResponse::Error(code, message) => build_response(
                code,
                "application/json",
                status_object(code, &message).to_string(),
            ),
            FakeResponse::RetryAfter(code, seconds) => {
                let mut retry_response = build_response(
                    code,
                    "text/plain",
                    "Too many requests, please try again later.".to_owned(),
                );
                retry_response
                    .headers_mut()
                    .insert("retry-after", seconds.into());
                retry_response
            }
            FakeResponse::Text(code, text) => build_response(code, "text/html", text.to_owned()),
            FakeResponse::Truncated(start) => truncated_response(start),
            FakeResponse::Stream(pieces) => streaming_response(pieces),
            FakeResponse::Exec(handler) => {
                let parsed = Arc::new(parsed);
                let (state, same) = (Arc::clone(self), Arc::clone(&parsed));
                let respond_again = move || (state.handler)(&same);
                let distance = self.delays_input.then(|| self.distance_of_input(&parsed));
                upgrade_to_exec(
                    request,
                    &parsed,
                    self.protocol,
                    handler,
                    respond_again,
                    distance,
                )
            }
            FakeResponse::Hang => unreachable!("it hangs above"),
        }
    }
}

pub fn build_response(
    code: u16,
    content_type: &str,
    text: String,
) -> hyper::Response<ResponseBody> {
    let body = Full::new(Bytes::from(text))
        .map_err(|never| match never {})
        .boxed();
    hyper::Response::builder()
        .status(code)
        .header("content-type", content_type)
        .body(body)
        .unwrap()
}

fn streaming_response(
    pieces: tokio::sync::mpsc::Receiver<std::io::Result<Bytes>>,
) -> hyper::Response<ResponseBody> {
    let pieces = stream::unfold(pieces, |mut pieces| async {
        Some((pieces.recv().await?, pieces))
    });
    let frames = futures::StreamExt::map(pieces, |piece| piece.map(Frame::data));
    hyper::Response::builder()
        .header("content-type", "application/json")
        .body(StreamBody::new(frames).boxed())
        .unwrap()
}

fn truncated_response(start: &'static str) -> hyper::Response<ResponseBody> {
    let frames = [
        Ok(Frame::data(Bytes::from_static(start.as_bytes()))),
        Err(std::io::Error::other("cut")),
    ];
    let body = StreamBody::new(stream::iter(frames)).boxed();
    hyper::Response::builder()
        .header("content-length", start.len() + 1000)
        .body(body)
        .unwrap()
}

fn status_object(code: u16, message: &str) -> Value {
    let reason = match code {
        401 => "Unauthorized",
        403 => "Forbidden",
        404 => "NotFound",
        409 => "Conflict",
        410 => "Expired",
        429 => "TooManyRequests",
        _ => "InternalError",
    };
    json!({ "kind": "Status", "apiVersion": "v1", "status": "Failure", "message": message, "reason": reason, "code": code })
}
