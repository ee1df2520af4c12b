//! The only module that sends requests to the API server.

use std::sync::Arc;
use std::time::Duration;

use http_body_util::BodyExt as _;
use kube::Client;
use kube::client::Body;
use kube::core::Request;
use kube::core::params::{GetParams, ListParams};
use serde::de::DeserializeOwned;
use tokio::time::{Instant, sleep, timeout_at};

use link::{ActiveClient, Link};
use log::Log;
use trouble::Trouble;

use crate::model::kubernetes::StatefulSet;
use crate::model::names::Ordinal;

pub mod backoff;
pub mod connect;
pub mod custody;
pub mod deployments;
pub mod disruption;
pub mod exec;
pub mod feed;
pub mod flags;
pub mod groups;
pub mod log;
pub mod names;
pub mod neighbours;
pub mod objects;
pub mod pod_log;
pub mod reach;
pub mod script;
pub mod secret;
pub mod session;
pub mod sql;
pub mod transfer;
pub mod volumes;
pub mod watch;
pub mod writes;

mod access;
mod channel;
mod credential;
mod layout;
mod link;
pub mod proxy;
mod raw;
mod trouble;
pub mod versions;

/// As often as kubectl.
const MOST_REPEATS: u32 = 10;

/// A connection to one API server as one user. Clones share connections and credentials.
#[derive(Clone)]
pub struct Api {
    link: Link,
    server: Arc<str>,
    namespace: Arc<str>,
    request_timeout: Option<Duration>,
    log: Log,
    /// Of the database servers' root account, if the user has named one.
    password: Option<Arc<Password>>,
}

/// A password. It goes into the stdin of an exec and nowhere else: not into argv, not into any text (safety G5).
pub struct Password(String);

impl Password {
    /// The password that the user typed; `None`: it was empty.
    #[must_use]
    pub fn typed(text: String) -> Option<Self> {
        (!text.is_empty()).then_some(Self(text))
    }

    #[must_use]
    pub fn reveal(&self) -> &str {
        &self.0
    }
}

/// A container that can run a command by exec.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PodRef {
    pub namespace: String,
    pub name: String,
    pub container: String,
}

impl PodRef {
    /// The container that runs the server of one ordinal.
    #[must_use]
    pub fn of(set: &StatefulSet, ordinal: Ordinal) -> Self {
        Self {
            namespace: set.namespace.clone(),
            name: ordinal.pod(&set.name),
            container: set.layout.container.clone(),
        }
    }
}

/// A request to the API server, in the terms of a role's rules.
#[derive(Clone, Copy, Debug)]
struct ApiRequest<'a> {
    verb: &'static str,
    /// `/api/v1`, `/apis/apps/v1` …
    group: &'static str,
    /// Plural name, with the sub-resource: `pods/exec`.
    resource: &'static str,
    /// `None`: cluster-wide.
    namespace: Option<&'a str>,
    name: Option<&'a str>,
}

impl ApiRequest<'_> {
    /// The permission that it requires, as in `kubectl auth can-i VERB RESOURCE`.
    fn permission(&self) -> String {
        let api_group = self
            .group
            .strip_prefix("/apis/")
            .and_then(|group| group.split('/').next());
        let resource = api_group.map_or_else(
            || self.resource.to_owned(),
            |group| format!("{}.{group}", self.resource),
        );
        let place = match self.namespace {
            Some(namespace) => format!(" in namespace {namespace}"),
            None if matches!(
                self.resource,
                "nodes" | "persistentvolumes" | "storageclasses" | "/apis"
            ) =>
            {
                String::new()
            }
            None => " in all namespaces".to_owned(),
        };
        format!("{} {resource}{place}", self.verb)
    }

    /// The collection's path.
    fn path(&self) -> Result<String, Trouble> {
        // Names reach the path as they are; a name with a slash would request something else.
        for name in [self.namespace, self.name].into_iter().flatten() {
            let proper = |byte: u8| {
                byte.is_ascii_lowercase()
                    || byte.is_ascii_digit()
                    || matches!(byte, b'-' | b'.' | b':')
            };
            if name.is_empty() || !name.bytes().all(proper) {
                return Err(Trouble::bad_name(self, name));
            }
        }
        let resource = self.resource.split('/').next().unwrap_or(self.resource);
        Ok(match self.namespace {
            Some(namespace) => format!("{}/namespaces/{namespace}/{resource}", self.group),
            None => format!("{}/{resource}", self.group),
        })
    }
}

impl Api {
    /// The namespace of the flags, of the context, or `default`.
    #[must_use]
    pub fn namespace(&self) -> &str {
        &self.namespace
    }

    /// The same connection, with a password for the database servers that it reaches.
    #[must_use]
    pub fn with_password(self, password: Password) -> Self {
        Self {
            password: Some(Arc::new(password)),
            ..self
        }
    }

    /// The same connection, for a server whose account needs no password.
    #[must_use]
    pub fn without_password(&self) -> Self {
        Self {
            password: None,
            ..self.clone()
        }
    }

    /// The password that the user has named.
    #[must_use]
    pub fn password(&self) -> Option<&Password> {
        self.password.as_deref()
    }

    /// The address of the API server, for messages.
    #[must_use]
    pub fn server(&self) -> &str {
        &self.server
    }

    /// Tells the user, at every level of the log, how requests are about to be used.
    pub fn notify(&self, line: &str) {
        self.log.notify(line);
    }

    /// The same connection, which shows every request that changes something.
    #[must_use]
    pub fn showing_changes(self, changes: bool) -> Self {
        Self {
            log: self.log.clone().with_changes(changes),
            ..self
        }
    }

    /// Renews what is about to expire before a deadline starts: a login may take longer than a request. A failure shows in
    /// the request that follows, which tries once more.
    async fn fresh_credential(&self) {
        self.link.current().await;
    }

    /// Whether the request can be repeated with another credential: after a 401, the API server has changed nothing.
    async fn has_another_credential(
        &self,
        ask: &ApiRequest<'_>,
        used: &ActiveClient,
        trouble: &Trouble,
    ) -> Result<bool, Trouble> {
        if trouble.code != Some(401) {
            return Ok(false);
        }
        self.link
            .replaced(used)
            .await
            .map_err(|plugin| Trouble::no_credential(ask, &plugin))
    }

    /// One GET of one object.
    async fn get<T: DeserializeOwned>(&self, ask: &ApiRequest<'_>) -> Result<T, Trouble> {
        let request =
            Request::new(ask.path()?).get(ask.name.unwrap_or_default(), &GetParams::default());
        self.ask(ask, request).await
    }

    /// One GET of one page of a list.
    async fn page<T: DeserializeOwned>(
        &self,
        ask: &ApiRequest<'_>,
        params: &ListParams,
    ) -> Result<T, Trouble> {
        let request = Request::new(ask.path()?).list(params);
        self.ask(ask, request).await
    }

    async fn ask<T: DeserializeOwned>(
        &self,
        ask: &ApiRequest<'_>,
        request: Result<http::Request<Vec<u8>>, kube::core::request::Error>,
    ) -> Result<T, Trouble> {
        let text = self.text(ask, request).await?;
        self.log.body(&text);
        serde_json::from_str(&text)
            .map_err(|problem| Trouble::unreadable(ask, &self.server, &problem))
    }

    /// The body of the response. It is not logged here: the log of a server may contain secrets.
    async fn text(
        &self,
        ask: &ApiRequest<'_>,
        request: Result<http::Request<Vec<u8>>, kube::core::request::Error>,
    ) -> Result<String, Trouble> {
        let request = request.map_err(|problem| {
            Trouble::from_kube(ask, &self.server, kube::Error::BuildRequest(problem))
        })?;
        let current = self.link.current().await;
        let answer = self.repeated(ask, &current.client, &request).await;
        if let Err(trouble) = &answer
            && self.has_another_credential(ask, &current, trouble).await?
        {
            return self
                .repeated(ask, &self.link.current().await.client, &request)
                .await;
        }
        answer
    }

    /// Repeats a read as long as the API server requests that and the time limit of a request allows it. A write is sent once: its caller
    /// must check the result before it sends another one.
    async fn repeated(
        &self,
        ask: &ApiRequest<'_>,
        client: &Client,
        request: &http::Request<Vec<u8>>,
    ) -> Result<String, Trouble> {
        let limit = self
            .request_timeout
            .map(|limit| (limit, Instant::now() + limit));
        let (mut refused, mut repeats) = (None, 0);
        loop {
            let answer = self.once(ask, client, request.clone());
            let answer = match limit {
                Some((limit, end)) => match timeout_at(end, answer).await {
                    Ok(answer) => answer,
                    Err(_) => {
                        return Err(
                            refused.unwrap_or_else(|| Trouble::timed_out(ask, &self.server, limit))
                        );
                    }
                },
                None => answer.await,
            };
            let (trouble, again) = match answer {
                Ok(text) => return Ok(text),
                Err(refusal) => refusal,
            };
            let in_time =
                |pause: &Duration| limit.is_none_or(|(_, end)| Instant::now() + *pause < end);
            let Some(pause) = again
                .filter(in_time)
                .filter(|_| request.method() == http::Method::GET && repeats < MOST_REPEATS)
            else {
                return Err(trouble);
            };
            (refused, repeats) = (Some(trouble), repeats + 1);
            sleep(pause).await;
        }
    }

    /// An error includes the delay that the API server requests before the next attempt (`Retry-After`).
    async fn once(
        &self,
        ask: &ApiRequest<'_>,
        client: &Client,
        request: http::Request<Vec<u8>>,
    ) -> Result<String, (Trouble, Option<Duration>)> {
        let failed = |problem| (Trouble::from_kube(ask, &self.server, problem), None);
        let answer = client.send(request.map(Body::from)).await.map_err(failed)?;
        let status = answer.status();
        let again = answer
            .headers()
            .get(http::header::RETRY_AFTER)
            .and_then(|after| after.to_str().ok()?.parse().ok());
        let body = answer
            .into_body()
            .collect()
            .await
            .map_err(failed)?
            .to_bytes();
        if status.is_client_error() || status.is_server_error() {
            let trouble = Trouble::answered(ask, &self.server, status.as_u16(), &words(&body));
            let asks = status == http::StatusCode::TOO_MANY_REQUESTS || status.is_server_error();
            return Err((trouble, again.filter(|_| asks).map(Duration::from_secs)));
        }
        String::from_utf8(body.to_vec()).map_err(|problem| failed(kube::Error::FromUtf8(problem)))
    }
}

/// The message of an error: that of a `Status`, or the text of a proxy.
fn words(body: &[u8]) -> String {
    let status: Option<serde_json::Value> = serde_json::from_slice(body).ok();
    let message = status
        .as_ref()
        .and_then(|status| status["message"].as_str());
    message.map_or_else(
        || String::from_utf8_lossy(body).trim().to_owned(),
        str::to_owned,
    )
}
