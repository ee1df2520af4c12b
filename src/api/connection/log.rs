//! Logs requests to the API server and its responses, for `-v` and `--show-requests`. Secrets are
//! redacted, because users paste this into tickets.
//!
//! The levels are those of kubectl: 6 shows requests and their duration, 7 also their headers, 8
//! also headers and truncated bodies of responses, 9 complete bodies.

use std::fmt;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Instant;

use futures::future::BoxFuture;
use http::{HeaderMap, Request, Response, header};
use kube::client::Body;
use serde_json::Value;
use tower::{Layer, Service};

const VERBOSITY_REQUESTS: u8 = 6;
const VERBOSITY_HEADERS: u8 = 7;
const VERBOSITY_BODIES: u8 = 8;
const VERBOSITY_FULL_BODIES: u8 = 9;
/// The length at which logged bodies are truncated with `-v 8`, as in kubectl.
const MAX_LOGGED_BODY_BYTES: usize = 1024;
const REDACTED: &str = "(not shown)";

/// A callback that receives each log line.
type LogSink = dyn Fn(&str) + Send + Sync;

/// The log of API requests: its verbosity, and where its lines go.
#[derive(Clone, Default)]
pub struct RequestLog {
    verbosity: u8,
    /// Whether mutating requests are logged with their bodies, at every level (`--show-requests`).
    should_log_mutating_requests: bool,
    sink: Option<Arc<LogSink>>,
}

impl RequestLog {
    /// Creates a log that passes each line up to this verbosity to `sink`.
    pub fn new(verbosity: u8, sink: impl Fn(&str) + Send + Sync + 'static) -> Self {
        Self {
            verbosity,
            should_log_mutating_requests: false,
            sink: Some(Arc::new(sink)),
        }
    }

    /// Returns this log with the logging of mutating requests turned on or off.
    #[must_use]
    pub fn with_change_logging(self, should_log_mutating_requests: bool) -> Self {
        Self {
            should_log_mutating_requests,
            ..self
        }
    }

    /// Logs a mutating request that is about to be sent, if `--show-requests` is set.
    pub(crate) fn log_change(&self, method: &str, address: &str, body: &Value) {
        if let Some(sink) = self
            .sink
            .as_ref()
            .filter(|_| self.should_log_mutating_requests)
        {
            sink(&format!("{method} {address}"));
            sink(&format!("  {}", redacted_body(&body.to_string())));
        }
    }

    /// Logs a round trip to a container, which is no request if it goes through a kept shell.
    pub(crate) fn log_work_in_pod(&self, kind: &str, pod: &crate::PodRef, started_at: Instant) {
        self.write_line(VERBOSITY_REQUESTS, || {
            let elapsed_ms = started_at.elapsed().as_millis();
            format!("{kind} in {} in {elapsed_ms} ms", pod.name)
        });
    }

    pub(crate) fn log_notice(&self, line: &str) {
        self.write_line(0, || line.to_owned());
    }

    fn write_line(&self, level: u8, line: impl FnOnce() -> String) {
        if let Some(sink) = self.sink.as_ref().filter(|_| self.verbosity >= level) {
            sink(&line());
        }
    }

    fn log_headers(&self, level: u8, direction: &str, headers: &HeaderMap) {
        for (name, value) in headers {
            let is_secret = value.is_sensitive()
                || [header::AUTHORIZATION, header::COOKIE, header::SET_COOKIE].contains(name);
            let value = if is_secret {
                REDACTED.into()
            } else {
                String::from_utf8_lossy(value.as_bytes())
            };
            self.write_line(level, || format!("  {direction} {name}: {value}"));
        }
    }

    /// Logs the body of a response with secrets redacted. Below `-v 9`, a long body is truncated.
    pub(crate) fn log_body(&self, text: &str) {
        self.write_line(VERBOSITY_BODIES, || {
            let redacted = redacted_body(text);
            let max_len = if self.verbosity >= VERBOSITY_FULL_BODIES {
                redacted.len()
            } else {
                redacted.len().min(MAX_LOGGED_BODY_BYTES)
            };
            let end = (0..=max_len)
                .rev()
                .find(|end| redacted.is_char_boundary(*end))
                .unwrap_or(0);

            let truncation_note = if end < redacted.len() {
                format!(" [truncated: {} bytes in total, see -v=9]", redacted.len())
            } else {
                String::new()
            };
            format!("  body: {}{truncation_note}", &redacted[..end])
        });
    }
}

impl fmt::Debug for RequestLog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Log({})", self.verbosity)
    }
}

/// Only the level is compared: the sink makes no difference between two connections.
impl PartialEq for RequestLog {
    fn eq(&self, other: &Self) -> bool {
        self.verbosity == other.verbosity
    }
}

impl Eq for RequestLog {}

/// Returns a body with everything redacted that may be secret. A body that is not JSON is not shown
/// at all.
fn redacted_body(text: &str) -> String {
    let Ok(mut body) = serde_json::from_str::<Value>(text) else {
        return format!("({} bytes that are no JSON, not shown)", text.len());
    };
    redact_secrets(&mut body);
    body.to_string()
}

fn redact_secrets(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            let kind = fields
                .get("kind")
                .and_then(Value::as_str)
                .unwrap_or_default();
            let is_secret_kind =
                ["Secret", "SecretList", "TokenRequest", "TokenReview"].contains(&kind);
            // An environment variable: its name does not prove that the value is no secret, so no
            // value is shown.
            let is_env_var = fields.get("name").is_some_and(Value::is_string)
                && fields.get("value").is_some_and(Value::is_string);

            // An operation of a JSON patch that writes a Secret, an option file or a command.
            let path = fields
                .get("path")
                .and_then(Value::as_str)
                .unwrap_or_default();
            let patches_text = ["/data", "/env/", "/command", "/args", "/myCnf"]
                .iter()
                .any(|it| path.contains(it));

            for (name, field) in fields {
                let is_secret = match name.as_str() {
                    "data" | "stringData" | "items" | "status" | "spec" => is_secret_kind,
                    "value" => is_env_var || patches_text,
                    // This annotation holds a copy of the whole object.
                    "kubectl.kubernetes.io/last-applied-configuration" => true,
                    _ => false,
                };
                if is_secret {
                    *field = REDACTED.into();
                } else {
                    redact_secrets(field);
                }
            }
        }
        Value::Array(items) => items.iter_mut().for_each(redact_secrets),
        // The journal of a `copy` has the key of its temporary file.
        Value::String(text) if text.contains("AGE-SECRET-KEY-") => *value = REDACTED.into(),
        _ => {}
    }
}

/// A tower layer that logs every request to the API server, including execs.
#[derive(Clone)]
pub(super) struct LogLayer {
    pub log: RequestLog,
    pub server: Arc<str>,
}

impl<S> Layer<S> for LogLayer {
    type Service = LoggingService<S>;

    fn layer(&self, inner: S) -> LoggingService<S> {
        LoggingService {
            inner,
            layer: self.clone(),
        }
    }
}

pub(super) struct LoggingService<S> {
    inner: S,
    layer: LogLayer,
}

impl<S, B> Service<Request<Body>> for LoggingService<S>
where
    S: Service<Request<Body>, Response = Response<B>>,
    S::Future: Send + 'static,
    S::Error: fmt::Display,
{
    type Error = S::Error;
    type Future = BoxFuture<'static, Result<Response<B>, S::Error>>;
    type Response = Response<B>;

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let LogLayer { log, server } = self.layer.clone();
        let request_line = format!(
            "{} {}{}",
            request.method(),
            server.trim_end_matches('/'),
            request.uri()
        );
        log.log_headers(VERBOSITY_HEADERS, "request", request.headers());

        let started_at = Instant::now();
        let response = self.inner.call(request);
        Box::pin(async move {
            let response = response.await;
            let elapsed_ms = started_at.elapsed().as_millis();
            match &response {
                Ok(response) => {
                    log.write_line(VERBOSITY_REQUESTS, || {
                        format!("{request_line} {} in {elapsed_ms} ms", response.status())
                    });
                    log.log_headers(VERBOSITY_BODIES, "answer", response.headers());
                }
                Err(why) => log.write_line(VERBOSITY_REQUESTS, || {
                    format!("{request_line} failed after {elapsed_ms} ms: {why}")
                }),
            }
            response
        })
    }

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(context)
    }
}

#[cfg(test)]
mod tests;
