//! The server's side of an exec: `v4.channel.k8s.io` and `v5.channel.k8s.io`.

use std::collections::VecDeque;
use std::future::Future;
use std::io::BufRead as _;
use std::pin::Pin;
use std::sync::Arc;

use futures::future::BoxFuture;
use futures::{FutureExt as _, SinkExt as _, StreamExt as _};
use http_body_util::combinators::BoxBody;
use hyper::body::{Bytes, Incoming};
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use tokio::net::TcpStream;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;
use tokio_tungstenite::tungstenite::protocol::{Role, WebSocketConfig};
use tokio_tungstenite::tungstenite::{Error, Message};

use super::server::{FakeResponse, Request, build_response};
use shell::ShellProgram;

mod shell;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExecProtocol {
    V4,
    V5,
}

impl ExecProtocol {
    const fn name(self) -> &'static str {
        match self {
            Self::V4 => "v4.channel.k8s.io",
            Self::V5 => "v5.channel.k8s.io",
        }
    }
}

pub type ExecHandler = Box<dyn FnOnce(FakeExec) -> Pin<Box<dyn Future<Output = ()> + Send>> + Send>;

impl FakeResponse {
    pub fn exec<F: Future<Output = ()> + Send + 'static>(
        handler: impl FnOnce(FakeExec) -> F + Send + 'static,
    ) -> Self {
        Self::Exec(Box::new(move |exec| Box::pin(handler(exec))))
    }
}

/// The server's side of one exec, through which a test plays the command in the container.
pub struct FakeExec {
    pub argv: Vec<String>,
    pub protocol: ExecProtocol,
    socket: WebSocketStream<TokioIo<Upgraded>>,
    stdin_buffer: VecDeque<u8>,
    /// Set while this is one of several programs of a shell.
    program: Option<ShellProgram>,
    /// Set if input takes time, and counts as a request.
    distance: Option<Distance>,
    /// The messages that have travelled with an earlier one.
    arrived: VecDeque<Option<Result<Message, Error>>>,
}

/// Waits for one round trip, and logs it.
pub type Distance = Arc<dyn Fn() -> BoxFuture<'static, ()> + Send + Sync>;

impl FakeExec {
    /// Reads the next stdin frame. Returns `None` at the end of stdin (v5), or when the client is
    /// gone.
    pub async fn read_stdin_frame(&mut self) -> Option<Vec<u8>> {
        if self
            .program
            .as_ref()
            .is_some_and(|program| !program.has_input)
        {
            return None;
        }
        loop {
            match self.next_message().await? {
                Ok(Message::Binary(frame)) if frame.first() == Some(&0) => {
                    return Some(frame[1..].to_vec());
                }
                Ok(Message::Binary(frame)) if frame[..] == [255, 0] => {
                    assert_eq!(self.protocol, ExecProtocol::V5, "v4 cannot end stdin");
                    return None;
                }
                Ok(Message::Close(_)) | Err(_) => return None,
                Ok(_) => {}
            }
        }
    }

    async fn next_message(&mut self) -> Option<Result<Message, Error>> {
        if self.arrived.is_empty() {
            self.arrived.push_back(self.socket.next().await);
            if let Some(distance) = &self.distance {
                distance().await;
                while let Some(Some(Ok(message))) = self.socket.next().now_or_never() {
                    self.arrived.push_back(Some(Ok(message)));
                }
            }
        }
        self.arrived.pop_front()?
    }

    /// Reads stdin to its end (v5 only).
    pub async fn read_stdin_to_end(&mut self) -> Vec<u8> {
        let mut all = Vec::new();
        while let Some(bytes) = self.read_stdin_frame().await {
            all.extend(bytes);
        }
        all
    }

    /// Returns the buffered stdin, or else the next frame; `None` at the end of stdin.
    pub async fn read_available(&mut self) -> Option<Vec<u8>> {
        if self.stdin_buffer.is_empty() {
            self.read_stdin_frame().await
        } else {
            Some(std::mem::take(&mut self.stdin_buffer).into())
        }
    }

    /// Reads one line of stdin without its newline; `None` if stdin ends first.
    pub async fn read_line(&mut self) -> Option<String> {
        loop {
            let mut line = Vec::new();
            self.stdin_buffer.read_until(b'\n', &mut line).unwrap();
            if line.pop_if(|last| *last == b'\n').is_some() {
                let line = String::from_utf8(line).unwrap();
                let key = self.program.as_ref().map(|program| &program.key);
                match key.and_then(|key| line.strip_prefix(key)) {
                    Some(" close") => return None,
                    Some(" stream") => continue,
                    _ => return Some(line),
                }
            }
            // Put the partial line back, because the caller may drop this future while it waits.
            self.stdin_buffer = line.into();
            let bytes = self.read_stdin_frame().await?;
            self.stdin_buffer.extend(&bytes);
        }
    }

    /// Reads stdin up to the line `--go`, as the script loader does, or else to its end.
    pub async fn read_script(&mut self) -> String {
        const END: &[u8] = b"\n--go\n";

        let mut script = Vec::new();
        while let Some(bytes) = self.read_available().await {
            script.extend_from_slice(&bytes);
            if let Some(end) = memchr::memmem::find(&script, END) {
                self.stdin_buffer = script.split_off(end + END.len()).into();
                script.truncate(end + 1);
                break;
            }
        }
        String::from_utf8(script).unwrap()
    }

    pub async fn write_stdout(&mut self, bytes: impl AsRef<[u8]>) {
        self.write_stream(1, bytes.as_ref()).await;
    }

    pub async fn write_stderr(&mut self, bytes: impl AsRef<[u8]>) {
        self.write_stream(2, bytes.as_ref()).await;
    }

    async fn write_stream(&mut self, stream: u8, bytes: &[u8]) {
        for chunk in bytes.chunks(32 * 1024) {
            self.send_frame(stream, chunk).await;
        }
    }

    async fn send_frame(&mut self, stream: u8, bytes: &[u8]) {
        let mut frame = vec![stream];
        frame.extend_from_slice(bytes);
        // The client may have closed the connection.
        let _ = self.socket.send(Message::binary(frame)).await;
    }

    /// Ends the command with this exit code: sends the status frame and closes the socket.
    pub async fn exit(mut self, code: i32) {
        if let Some(program) = self.program.take() {
            return program.end(self, code).await;
        }
        self.send_exit_status(code).await;
        self.close().await;
    }

    /// Sends the status frame for this exit code without closing the socket.
    pub async fn send_exit_status(&mut self, code: i32) {
        let status = if code == 0 {
            json!({ "metadata": {}, "status": "Success" })
        } else {
            json!({
                "metadata": {}, "status": "Failure", "reason": "NonZeroExitCode",
                "message": format!("command terminated with non-zero exit code: error executing command, exit code {code}"),
                "details": { "causes": [{ "reason": "ExitCode", "message": code.to_string() }] },
            })
        };
        self.send_status(&status).await;
    }

    /// Reports that the command could not be run, as the API server does after the upgrade.
    pub async fn fail(mut self, message: &str) {
        self.send_status(&json!({ "status": "Failure", "reason": "InternalError", "message": message, "code": 500 })).await;
        self.close().await;
    }

    async fn send_status(&mut self, status: &Value) {
        self.send_frame(3, status.to_string().as_bytes()).await;
    }

    /// Sends a close frame and waits until the client has closed, too.
    pub async fn close(mut self) {
        let _ = self.socket.close(None).await;
        while let Some(Ok(_)) = self.socket.next().await {}
    }

    /// Resets the TCP connection.
    pub fn reset(self) {
        let upgraded = self.socket.into_inner().into_inner();
        let parts = upgraded
            .downcast::<TokioIo<TcpStream>>()
            .expect("a reset is for plain HTTP");
        parts.io.into_inner().set_zero_linger().unwrap();
    }

    /// Sends a text frame, which a real API server never does.
    pub async fn send_text(&mut self, message: &str) {
        self.socket
            .send(Message::text(message.to_owned()))
            .await
            .unwrap();
    }

    pub async fn ping(&mut self) {
        self.socket
            .send(Message::Ping(Bytes::from_static(b"there?")))
            .await
            .unwrap();
    }

    /// Sends nothing until the client closes the connection.
    pub async fn hang(mut self) {
        while let Some(Ok(_)) = self.socket.next().await {}
    }
}

/// Answers 101 and hands the socket to `handler`. If the command is a shell that runs several
/// programs, `respond_again` is asked for each further one, as if that were a new exec.
pub fn upgrade_to_exec(
    mut request: hyper::Request<Incoming>,
    parsed: &Request,
    newest: ExecProtocol,
    handler: ExecHandler,
    respond_again: impl Fn() -> FakeResponse + Send + 'static,
    distance: Option<Distance>,
) -> hyper::Response<BoxBody<Bytes, std::io::Error>> {
    let offered = parsed.header_values("sec-websocket-protocol").join(",");
    let offers = |protocol: ExecProtocol| {
        offered
            .split(',')
            .any(|name| name.trim() == protocol.name())
    };
    let protocol = if newest == ExecProtocol::V5 && offers(ExecProtocol::V5) {
        ExecProtocol::V5
    } else {
        ExecProtocol::V4
    };
    if !offers(protocol) {
        return build_response(400, "text/plain", "no common protocol".to_owned());
    }

    let argv = parsed.argv().into_iter().map(str::to_owned).collect();
    let key = parsed.header_values("sec-websocket-key")[0].to_owned();
    tokio::spawn(async move {
        let Ok(upgraded) = hyper::upgrade::on(&mut request).await else {
            return;
        };
        // The whole buffer is zeroed before each read, and the default has 128 KiB.
        let config = WebSocketConfig::default().read_buffer_size(16 << 10);
        let socket =
            WebSocketStream::from_raw_socket(TokioIo::new(upgraded), Role::Server, Some(config))
                .await;
        let mut exec = FakeExec {
            argv,
            protocol,
            socket,
            stdin_buffer: VecDeque::new(),
            program: None,
            distance,
            arrived: VecDeque::new(),
        };
        for stream in [0, 1, 2, 3] {
            // The API server opens each stream with an empty frame.
            exec.send_frame(stream, b"").await;
        }
        shell::run(exec, handler, respond_again).await;
    });

    let mut response = build_response(101, "text/plain", String::new());
    let headers = response.headers_mut();
    headers.remove("content-type");
    headers.insert("connection", "Upgrade".parse().unwrap());
    headers.insert("upgrade", "websocket".parse().unwrap());
    headers.insert(
        "sec-websocket-accept",
        derive_accept_key(key.as_bytes()).parse().unwrap(),
    );
    headers.insert("sec-websocket-protocol", protocol.name().parse().unwrap());
    response
}
