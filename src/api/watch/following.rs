//! Watches one kind of objects: a list, then watches that continue where the last one ended.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::io::AsyncBufReadExt as _;
use futures::stream::StreamExt as _;
use kube::core::Request;
use kube::core::params::{ListParams, WatchParams};
use serde::Deserialize;
use serde_json::Value;
use tokio::time::{sleep, timeout};

use super::{Key, WatchSpec, WatchState, Watcher, locked};
use crate::api::ApiRequest;
use crate::api::backoff::{Backoff, random};
use crate::api::objects::{ListPage, PAGE};
use crate::api::trouble::Trouble;
use crate::failure::Kind;
use crate::model::fact::{Lost, Why};

/// How long the API server keeps one watch; it ends all of them after some minutes anyway. The time is random, so that not all watches
/// start again at one moment.
const WATCH_SECONDS: u32 = 240;
const WATCH_SPREAD: f64 = 50.0;
/// After this time without data, the connection is considered broken.
const SLACK: Duration = Duration::from_secs(10);
/// The pause between lists if the user has permission to list, but not to watch.
const WITHOUT_WATCH: Duration = Duration::from_secs(10);
/// The pause between attempts to read objects without permission.
const FORBIDDEN: Duration = Duration::from_secs(60);

/// One line of a watch.
#[derive(Deserialize)]
struct WatchLine {
    r#type: String,
    object: Value,
}

/// How a watch ended without an error.
enum WatchEnd {
    /// The server ended it: continue from the last version.
    Over,
    /// The server no longer knows the version: list again.
    Expired,
}

pub struct WatchTask<T> {
    pub watcher: Watcher,
    pub what: WatchSpec<T>,
    pub state: Arc<Mutex<WatchState<T>>>,
}

impl<T> WatchTask<T> {
    pub async fn run(self) {
        let mut backoff = Backoff::new(Duration::from_millis(250), Duration::from_secs(10));
        let mut reached = self.watcher.reach.follow();
        // The version from which to watch. `None`: list first.
        let mut version: Option<String> = None;
        loop {
            let step = async {
                let from = match version.take() {
                    Some(version) => version,
                    None => self.list().await?,
                };
                let mut last = from;
                let end = self.watch(&mut last).await;
                version = Some(last);
                end
            };
            // A connection from before the API server was unreachable may never receive data again.
            let ended = tokio::select! {
                ended = step => ended,
                () = was_lost(&mut reached) => { version = None; continue }
            };
            match ended {
                Ok(WatchEnd::Over) => backoff.reset(),
                Ok(WatchEnd::Expired) => version = None,
                Err(trouble) => {
                    if trouble.kind == Kind::Forbidden || trouble.code == Some(405) {
                        version = None;
                    }
                    self.bear(trouble, &mut backoff).await;
                }
            }
        }
    }

    /// Waits as long as this error requires.
    async fn bear(&self, trouble: Trouble, backoff: &mut Backoff) {
        let pause = match trouble.kind {
            Kind::Forbidden if trouble.permission.starts_with("watch ") => WITHOUT_WATCH,
            Kind::Forbidden => {
                self.unknown(trouble.into());
                FORBIDDEN
            }
            _ if trouble.code.is_none() && self.watcher.reach.wait().await => Duration::ZERO,
            _ => {
                if self.lose(&trouble) == 1 {
                    backoff.reset();
                }
                backoff.pause()
            }
        };
        // Otherwise everything that had to wait would continue at one moment.
        sleep(pause + Duration::from_millis(200).mul_f64(random())).await;
    }

    /// Lists all objects. Returns their version.
    async fn list(&self) -> Result<String, Trouble> {
        let ask = self.ask("list");
        let params = ListParams {
            label_selector: self.what.labels.clone(),
            field_selector: self.what.fields.clone(),
            ..ListParams::default()
        };
        let mut params = params.limit(PAGE);
        let mut objects = BTreeMap::new();
        loop {
            let page: ListPage<Value> = self.watcher.api.page(&ask, &params).await?;
            for object in page.items.unwrap_or_default() {
                if let Some((key, object)) = self.read(object, &ask)? {
                    objects.insert(key, object);
                }
            }
            match page.metadata.next.filter(|next| !next.is_empty()) {
                Some(next) => params.continue_token = Some(next),
                None => {
                    self.put(|state| state.objects = objects);
                    return Ok(page.metadata.resource_version);
                }
            }
        }
    }

    /// Watches the changes after `version`, and updates it with each of them.
    async fn watch(&self, version: &mut String) -> Result<WatchEnd, Trouble> {
        let ask = self.ask("watch");
        let api = &self.watcher.api;
        let seconds = WATCH_SECONDS + (WATCH_SPREAD * random()) as u32;
        let params = WatchParams {
            label_selector: self.what.labels.clone(),
            field_selector: self.what.fields.clone(),
            timeout: Some(seconds),
            bookmarks: true,
            ..WatchParams::default()
        };
        let request = Request::new(ask.path()?).watch(&params, version);
        let request = request.map_err(|problem| {
            Trouble::from_kube(&ask, &api.server, kube::Error::BuildRequest(problem))
        })?;
        let current = api.link.current().await;
        let opened = current.client.request_stream(request);
        let opened = match api.request_timeout {
            Some(limit) => timeout(limit, opened)
                .await
                .map_err(|_| Trouble::timed_out(&ask, &api.server, limit))?,
            None => opened.await,
        };
        let lines = match opened {
            Ok(lines) => lines.lines(),
            Err(kube::Error::Api(status)) if status.code == 410 => return Ok(WatchEnd::Expired),
            Err(problem) => {
                let trouble = Trouble::from_kube(&ask, &api.server, problem);
                // The next attempt has the new credential. It comes after a pause, in case that is rejected, too.
                api.has_another_credential(&ask, &current, &trouble).await?;
                return Err(trouble);
            }
        };
        self.put(|_| ());
        let mut lines = std::pin::pin!(lines);
        let patience = Duration::from_secs(seconds.into()) + SLACK;
        loop {
            let line = match timeout(patience, lines.next()).await {
                Ok(Some(Ok(line))) => line,
                Ok(None) => return Ok(WatchEnd::Over),
                Ok(Some(Err(problem))) => return Err(Trouble::broke(&ask, &api.server, &problem)),
                Err(_) => return Err(Trouble::timed_out(&ask, &api.server, patience)),
            };
            if let Some(end) = self.take(&line, version, &ask)? {
                return Ok(end);
            }
        }
    }

    /// One line of a watch. Some of them end it.
    fn take(
        &self,
        line: &str,
        version: &mut String,
        ask: &ApiRequest<'_>,
    ) -> Result<Option<WatchEnd>, Trouble> {
        let unreadable = |problem| Trouble::unreadable(ask, &self.watcher.api.server, &problem);
        let WatchLine { r#type, object } = serde_json::from_str(line).map_err(unreadable)?;
        if r#type == "ERROR" {
            let code = object["code"]
                .as_u64()
                .and_then(|code| u16::try_from(code).ok())
                .unwrap_or(500);
            let words = object["message"].as_str().unwrap_or_default();
            return if code == 410 {
                Ok(Some(WatchEnd::Expired))
            } else {
                Err(Trouble::answered(
                    ask,
                    &self.watcher.api.server,
                    code,
                    words,
                ))
            };
        }
        if let Some(newer) = object["metadata"]["resourceVersion"].as_str() {
            newer.clone_into(version);
        }
        match r#type.as_str() {
            "BOOKMARK" => {}
            "DELETED" => {
                let gone = key(&object);
                self.put(|state| drop(state.objects.remove(&gone)));
            }
            _ => {
                let changed = key(&object);
                let object = self.read(object, ask)?;
                self.put(|state| match object {
                    Some((key, object)) => drop(state.objects.insert(key, object)),
                    // It does not run MariaDB any more.
                    None => drop(state.objects.remove(&changed)),
                });
            }
        }
        Ok(None)
    }

    fn read(&self, object: Value, ask: &ApiRequest<'_>) -> Result<Option<(Key, T)>, Trouble> {
        let key = key(&object);
        let read = (self.what.read)(object)
            .map_err(|problem| Trouble::unreadable(ask, &self.watcher.api.server, &problem))?;
        Ok(read.map(|object| (key, object)))
    }

    /// The API server responded: clears all errors.
    fn put(&self, change: impl FnOnce(&mut WatchState<T>)) {
        {
            let mut state = locked(&self.state);
            state.unknown = None;
            state.lost = None;
            state.failures = 0;
            change(&mut state);
        }
        self.watcher.changed.notify_one();
    }

    fn unknown(&self, why: Why) {
        locked(&self.state).unknown = Some(why);
        self.watcher.changed.notify_one();
    }

    /// One broken connection does not count if the next one works. Returns the number of failures in succession.
    fn lose(&self, trouble: &Trouble) -> u32 {
        let now = self.watcher.clock.now();
        let failures = {
            let mut state = locked(&self.state);
            state.failures += 1;
            if state.failures > 1 {
                let since = state.lost.as_ref().map_or(now, |lost| lost.since);
                state.lost = Some(Lost {
                    since,
                    why: trouble.message.clone(),
                });
                if state.unknown == Some(Why::NotAsked) {
                    state.unknown = Some(trouble.clone().into());
                }
            }
            state.failures
        };
        self.watcher.changed.notify_one();
        failures
    }

    fn ask(&self, verb: &'static str) -> ApiRequest<'_> {
        let WatchSpec {
            group,
            resource,
            namespace,
            ..
        } = &self.what;
        ApiRequest {
            verb,
            group,
            resource,
            namespace: namespace.as_deref(),
            name: None,
        }
    }
}

/// Waits until the API server was unreachable, and can be reached again.
async fn was_lost(reached: &mut tokio::sync::watch::Receiver<Option<Lost>>) {
    let lost = reached.wait_for(Option::is_some).await.is_ok();
    if !lost || reached.wait_for(Option::is_none).await.is_err() {
        std::future::pending::<()>().await;
    }
}

fn key(object: &Value) -> Key {
    let word = |name: &str| {
        object["metadata"][name]
            .as_str()
            .unwrap_or_default()
            .to_owned()
    };
    (word("namespace"), word("name"))
}
