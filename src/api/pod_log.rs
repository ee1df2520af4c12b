//! The end of a container's log, without control characters, which a terminal would interpret.

use std::time::Duration;

use anstream::adapter::strip_str;
use futures::io::AsyncReadExt as _;
use jiff::Timestamp;
use kube::api::LogParams;
use kube::core::Request;
use tokio::time::timeout;

use crate::model::fact::{Fact, Why};

use super::trouble::Trouble;
use super::{Api, ApiRequest, PodRef};

/// The maximum number of bytes. The API server removes the end, not the beginning, so the limit that matters is the number of lines.
const MAX_LOG: u64 = 4 << 20;
/// The response of the kubelet if the file does not exist. It has status 200, like a log.
const NO_FILE: &str = "unable to retrieve container logs for ";

/// Which part of a container's logs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogPart {
    /// Of the current run, or else of the last one.
    Latest,
    /// Of the run before the current one, or else of the last one.
    Previous,
    /// Of the current run, from now on.
    Since(Timestamp),
}

/// The end of a log, up to `lines` lines.
pub async fn log_end(api: &Api, pod: &PodRef, part: LogPart, lines: i64) -> Fact<String> {
    let ask = ApiRequest {
        verb: "get",
        group: "/api/v1",
        resource: "pods/log",
        namespace: Some(&pod.namespace),
        name: Some(&pod.name),
    };
    let params = LogParams {
        container: Some(pod.container.clone()),
        tail_lines: Some(lines),
        limit_bytes: i64::try_from(MAX_LOG).ok(),
        previous: part == LogPart::Previous,
        since_time: if let LogPart::Since(moment) = part {
            Some(moment)
        } else {
            None
        },
        ..LogParams::default()
    };
    let log = async {
        let request = Request::new(ask.path()?).logs(&pod.name, &params);
        let request = request.map_err(|problem| {
            Trouble::from_kube(&ask, &api.server, kube::Error::BuildRequest(problem))
        })?;
        api.fresh_credential().await;
        let limit = api.request_timeout.unwrap_or(Duration::MAX);
        timeout(limit, read(api, &ask, request))
            .await
            .map_err(|_| Trouble::timed_out(&ask, &api.server, limit))?
    };
    match log.await {
        Ok(bytes) => printable(&String::from_utf8_lossy(&bytes)),
        Err(trouble) => Fact::Unknown(trouble.into()),
    }
}

/// `-v` does not print the response: the log of a server may contain secrets, and bytes that are not UTF-8.
async fn read(
    api: &Api,
    ask: &ApiRequest<'_>,
    request: http::Request<Vec<u8>>,
) -> Result<Vec<u8>, Trouble> {
    let body = api
        .link
        .current()
        .await
        .client
        .request_stream(request)
        .await;
    let body = body.map_err(|problem| Trouble::from_kube(ask, &api.server, problem))?;
    let mut bytes = Vec::new();
    let read = body.take(MAX_LOG).read_to_end(&mut bytes).await;
    read.map_err(|problem| Trouble::broke(ask, &api.server, &problem))?;
    Ok(bytes)
}

fn printable(log: &str) -> Fact<String> {
    if log.starts_with(NO_FILE) {
        return Fact::Unknown(Why::Failed("the node no longer has this log".to_owned()));
    }
    let is_unsafe = |c: char| c != '\n' && (c.is_control() || is_invisible(c));
    Fact::Known(strip_str(log).to_string().replace(is_unsafe, " "))
}

/// Characters that change the text direction, or have no width.
const fn is_invisible(c: char) -> bool {
    matches!(c, '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{2069}' | '\u{feff}')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_has_no_control_characters() {
        let wild = "\u{1b}[31mred\u{1b}[0m \u{1b}]0;title\u{7}bell\u{7} back\u{8}\r\u{202e}over\u{9b}2J\nnext\ttab";
        let Fact::Known(text) = printable(wild) else {
            panic!("no log")
        };
        assert_eq!(text.lines().count(), 2);
        assert!(
            text.starts_with("red ") && text.ends_with("next tab"),
            "{text:?}"
        );
        assert!(
            text.chars()
                .all(|c| c == '\n' || !(c.is_control() || is_invisible(c))),
            "{text:?}"
        );
        assert!(!text.contains("title"), "{text:?}");
    }

    #[test]
    fn a_lost_log_is_no_log() {
        assert!(
            printable("unable to retrieve container logs for containerd://0123")
                .known()
                .is_err()
        );
    }
}
