//! The websocket of an exec: binary messages whose first byte names a stream (`v4.channel.k8s.io`,
//! `v5.channel.k8s.io`).
//!
//! This replaces kube's `AttachedProcess`, which hangs if output is not read, if the connection is
//! reset, and if stdin is dropped.

use futures::{SinkExt as _, StreamExt as _};
use kube::Client;
use kube::api::AttachParams;
use kube::core::Request;
use serde::Deserialize;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::{Bytes, Error as SocketError, Message};

use model::fact::Why;

use crate::error::ApiError;
use crate::{Api, ApiRequest, PodRef};
use keep_alive::{PING_INTERVAL, PingedSocket};

pub(crate) mod duplex;
mod keep_alive;
pub(crate) mod tunnel;

const STDIN_STREAM: u8 = 0;
const STDOUT_STREAM: u8 = 1;
const STDERR_STREAM: u8 = 2;
const STATUS_STREAM: u8 = 3;
/// The first byte of a message that closes the stream named in its second byte (protocol v5 only).
const CLOSE_STREAM_MARKER: u8 = 255;
/// Maximum payload of one message; the API server and the kubelet use the same limit.
const MAX_MESSAGE_BYTES: usize = 32 * 1024;

type ExecSocket = PingedSocket<WebSocketStream<hyper_util::rt::TokioIo<hyper::upgrade::Upgraded>>>;

/// The websocket connection of an exec that the API server has accepted.
pub(crate) struct ExecChannel {
    socket: ExecSocket,
    /// Whether stdin can be closed without closing the connection (protocol v5).
    can_close_stdin: bool,
}

/// A message from a running exec: some of its output, or its final status.
pub(crate) enum ExecMessage {
    Stdout(Bytes),
    Stderr(Bytes),
    FinalStatus(ExecFinalStatus),
}

/// How an exec ended, according to its status frame.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum ExecFinalStatus {
    Exited(i32),
    /// The container runtime or the API server reported an error instead of an exit code.
    Error {
        message: String,
        is_certain_nothing_ran: bool,
    },
}

/// How the connection of an exec ended. The command may still be running in the container.
#[derive(Debug, thiserror::Error)]
pub enum ConnectionEnd {
    #[error("the connection ended")]
    EndOfStream,
    #[error("the connection broke: {0}")]
    Broken(Box<SocketError>),
    #[error("the connection was closed")]
    Closed,
    #[error("the connection was closed: {0}")]
    ClosedWithReason(String),
    #[error("a text message came where only binary ones are allowed")]
    TextMessage,
    #[error("a message came for the unknown stream {0}")]
    UnknownStream(u8),
}

/// Why an exec was refused.
pub(crate) struct ExecOpenError {
    pub why: Why,
    /// Whether it is certain that the command was not started.
    pub is_certain_nothing_ran: bool,
}

impl ExecChannel {
    /// Starts an exec of `argv` in the container, and waits until the connection is upgraded to a
    /// websocket. There is no timeout; the caller must set one.
    pub(crate) async fn open(
        api: &Api,
        pod: &PodRef,
        argv: &[&str],
    ) -> Result<Self, ExecOpenError> {
        api.ensure_can_exec(pod)?;
        let api_request = ApiRequest::get_core("pods/exec", Some(&pod.namespace), &pod.name);
        let to_open_error = |api_error: ApiError| ExecOpenError {
            is_certain_nothing_ran: proves_command_did_not_run(&api_error),
            why: classify_api_error(api_error, pod),
        };

        let params = AttachParams {
            container: Some(pod.container.clone()),
            stdin: true,
            ..AttachParams::default()
        };
        let request = Request::new(api_request.collection_path().map_err(to_open_error)?).exec(
            &pod.name,
            argv.iter().copied(),
            &params,
        );
        let connection = upgrade(api, &api_request, request)
            .await
            .map_err(to_open_error)?;

        Ok(Self {
            can_close_stdin: connection.supports_stream_close(),
            socket: PingedSocket::new(connection.into_stream(), PING_INTERVAL),
        })
    }

    /// Sends all of `bytes` to the command's stdin, and leaves stdin open. No output is read while
    /// sending, so `bytes` must be smaller than the network buffers.
    pub(crate) async fn send(&mut self, bytes: &[u8]) -> Result<(), SocketError> {
        for message in stdin_messages(bytes) {
            self.socket.feed(message).await?;
        }
        self.socket.flush().await
    }

    /// Waits for the next message.
    pub(crate) async fn next_message(&mut self) -> Result<ExecMessage, ConnectionEnd> {
        loop {
            if let Some(exec_message) = decode_message(self.socket.next().await)? {
                return Ok(exec_message);
            }
        }
    }
}

impl Api {
    pub(super) fn ensure_can_exec(&self, pod: &PodRef) -> Result<(), ExecOpenError> {
        if self.mode == (crate::Mode::DryRun { may_exec: false }) {
            return Err(ExecOpenError {
                why: Why::Failed(format!("a dry run runs nothing in {}", pod.name)),
                is_certain_nothing_ran: true,
            });
        }
        Ok(())
    }
}

/// Sends a request for a websocket, again with a renewed credential if that is rejected.
async fn upgrade(
    api: &Api,
    api_request: &ApiRequest<'_>,
    request: Result<http::Request<Vec<u8>>, kube::core::request::Error>,
) -> Result<kube::client::Connection, ApiError> {
    let to_error = |problem| ApiError::from_kube(api_request, &api.server_address, problem);
    let request = request.map_err(|problem| to_error(kube::Error::BuildRequest(problem)))?;
    let connect = async |client: Client| client.connect(request.clone()).await.map_err(to_error);

    let current = api.client_provider.active_client().await;
    let connection = connect(current.client.clone()).await;
    if let Err(api_error) = &connection
        && api
            .renew_rejected_credential(api_request, &current, api_error)
            .await?
    {
        return connect(api.client_provider.active_client().await.client).await;
    }
    connection
}

fn stdin_messages(bytes: &[u8]) -> impl Iterator<Item = Message> + '_ {
    bytes.chunks(MAX_MESSAGE_BYTES).map(|chunk| {
        let mut frame = Vec::with_capacity(chunk.len() + 1);
        frame.push(STDIN_STREAM);
        frame.extend_from_slice(chunk);
        Message::binary(frame)
    })
}

/// Decodes a websocket message; `None` if it carries no data.
fn decode_message(
    message: Option<Result<Message, SocketError>>,
) -> Result<Option<ExecMessage>, ConnectionEnd> {
    let frame = match message {
        None => return Err(ConnectionEnd::EndOfStream),
        Some(Err(problem)) => return Err(ConnectionEnd::Broken(Box::new(problem))),
        Some(Ok(Message::Close(Some(close)))) if !close.reason.is_empty() => {
            return Err(ConnectionEnd::ClosedWithReason(close.reason.to_string()));
        }
        Some(Ok(Message::Close(_))) => return Err(ConnectionEnd::Closed),
        Some(Ok(Message::Binary(frame))) => frame,
        Some(Ok(Message::Text(_))) => {
            return Err(ConnectionEnd::TextMessage);
        }
        // The websocket library answers pings.
        Some(Ok(Message::Ping(_) | Message::Pong(_) | Message::Frame(_))) => return Ok(None),
    };

    // The API server opens each stream with an empty message.
    if frame.len() < 2 {
        return Ok(None);
    }

    let payload = frame.slice(1..);
    match frame[0] {
        STDOUT_STREAM => Ok(Some(ExecMessage::Stdout(payload))),
        STDERR_STREAM => Ok(Some(ExecMessage::Stderr(payload))),
        STATUS_STREAM => Ok(Some(ExecMessage::FinalStatus(parse_status(&payload)))),
        CLOSE_STREAM_MARKER => Ok(None),
        other => Err(ConnectionEnd::UnknownStream(other)),
    }
}

#[derive(Deserialize)]
struct StatusFrame {
    status: Option<String>,
    #[serde(default)]
    message: String,
    details: Option<StatusDetails>,
}

#[derive(Deserialize)]
struct StatusDetails {
    #[serde(default)]
    causes: Vec<StatusCause>,
}

#[derive(Deserialize)]
struct StatusCause {
    #[serde(default)]
    reason: String,
    #[serde(default)]
    message: String,
}

fn parse_status(payload: &[u8]) -> ExecFinalStatus {
    let Ok(frame) = serde_json::from_slice::<StatusFrame>(payload) else {
        let message = format!(
            "the end status is not understood: {}",
            String::from_utf8_lossy(payload)
        );
        return ExecFinalStatus::Error {
            message,
            is_certain_nothing_ran: false,
        };
    };

    if frame.status.as_deref() == Some("Success") {
        return ExecFinalStatus::Exited(0);
    }

    let causes = frame
        .details
        .map(|details| details.causes)
        .unwrap_or_default();
    let code = causes
        .iter()
        .find(|cause| cause.reason == "ExitCode")
        .and_then(|cause| cause.message.trim().parse().ok());
    match code {
        Some(code) => ExecFinalStatus::Exited(code),
        None => ExecFinalStatus::Error {
            is_certain_nothing_ran: is_container_not_running_error(&frame.message)
                || is_command_not_started_error(&frame.message),
            message: frame.message,
        },
    }
}

/// Whether an error message of the kubelet or containerd says that the container does not exist or
/// does not run.
fn is_container_not_running_error(message: &str) -> bool {
    [
        "container not found",
        "is not running",
        "not in running state",
        "is not created or running",
        "CONTAINER_EXITED",
        "does not have a host assigned",
        "in a completed pod",
    ]
    .iter()
    .any(|phrase| message.contains(phrase))
}

/// Whether an error message says that the command could not be started, for a reason other than a
/// stopped container.
fn is_command_not_started_error(message: &str) -> bool {
    [
        "error dialing backend",
        "failed to start exec",
        "unable to start container process",
        "unable to upgrade connection",
    ]
    .iter()
    .any(|phrase| message.contains(phrase))
}

/// Converts the error message of a failed exec to a reason: the container is not running, the
/// kubelet is unreachable, or another failure.
pub(crate) fn classify_exec_error(message: String) -> Why {
    if is_container_not_running_error(&message) {
        return Why::NotRunning(message);
    }
    match kubelet_connection_error(&message) {
        Some(reason) => Why::KubeletUnreachable(reason.to_owned()),
        None => Why::Failed(message),
    }
}

/// Extracts the part of an API server error that describes a failed connection to the kubelet. The
/// start of the error is dropped, because it is a URL that contains the whole command.
fn kubelet_connection_error(message: &str) -> Option<&str> {
    message
        .find("dial tcp ")
        .map(|at| &message[at..])
        .or_else(|| {
            message
                .split_once("error dialing backend: ")
                .map(|(_, reason)| reason)
        })
}

fn classify_api_error(api_error: ApiError, pod: &PodRef) -> Why {
    let message = api_error.server_message.as_deref().unwrap_or_default();
    let no_such_container =
        api_error.code == Some(400) && message.contains(&format!("container {}", pod.container));
    if api_error.code == Some(404) || no_such_container || is_container_not_running_error(message) {
        return Why::NotRunning(message.to_owned());
    }

    match kubelet_connection_error(message) {
        Some(reason) if api_error.code.is_some() => Why::KubeletUnreachable(reason.to_owned()),
        _ => api_error.into(),
    }
}

/// Whether the error proves that the command was not started. A 502 or 504 is no proof, because the
/// gateway may have forwarded the request before it failed.
fn proves_command_did_not_run(api_error: &ApiError) -> bool {
    api_error.was_never_sent
        || api_error
            .code
            .is_some_and(|code| !matches!(code, 502 | 504))
}

#[cfg(test)]
mod tests;
