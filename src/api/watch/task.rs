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

use model::fact::{WatchInterruption, Why};
use model::failure::FailureKind;

use super::{NamespacedName, WatchSpec, WatchState, Watcher, lock_state};
use crate::ApiRequest;
use crate::connection::backoff::{Backoff, random_fraction};
use crate::error::ApiError;
use crate::objects::{ListPage, PAGE_SIZE};

/// The minimum duration of one watch request. A random time is added, so that the watches do not
/// all restart at once. Without a limit, the API server would end them after a few minutes anyway.
const MIN_WATCH_SECONDS: u32 = 240;
const WATCH_JITTER_SECONDS: f64 = 50.0;
/// A watch connection counts as broken if it stays idle for its requested duration plus this
/// margin.
const WATCH_IDLE_TIMEOUT_MARGIN: Duration = Duration::from_secs(10);
/// The pause between lists if the user has permission to list, but not to watch.
const POLL_INTERVAL: Duration = Duration::from_secs(10);
/// How long to wait before retrying a request that was denied for lack of permission.
const FORBIDDEN_RETRY_DELAY: Duration = Duration::from_secs(60);

/// One event of a Kubernetes watch, which the API server sends as one line of JSON.
#[derive(Deserialize)]
struct WatchLine {
    r#type: String,
    object: Value,
}

/// How a watch ended without an error.
enum WatchEnd {
    /// The API server closed the watch. A new watch can continue from the last `resourceVersion`.
    Closed,
    /// The `resourceVersion` is too old for the API server, so the objects must be listed again.
    Expired,
}

pub struct WatchTask<T> {
    pub watcher: Watcher,
    pub spec: WatchSpec<T>,
    pub state: Arc<Mutex<WatchState<T>>>,
}

impl<T> WatchTask<T> {
    pub async fn run(self) {
        let mut backoff = Backoff::new(Duration::from_millis(250), Duration::from_secs(10));
        let mut outages = self.watcher.reachability.subscribe();
        // The version from which to watch. `None`: list first.
        let mut version: Option<String> = None;

        loop {
            let step = async {
                let from = match version.take() {
                    Some(version) => version,
                    None => self.list_objects().await?,
                };
                let mut last = from;
                let end = self.watch_changes(&mut last).await;
                version = Some(last);
                end
            };

            // A connection from before the API server was unreachable may never receive data again.
            let result = tokio::select! {
                result = step => result,
                () = wait_for_outage_to_pass(&mut outages) => { self.record_gap(&mut version); continue }
            };
            match result {
                Ok(WatchEnd::Closed) => backoff.reset(),
                Ok(WatchEnd::Expired) => self.record_gap(&mut version),
                Err(api_error) => {
                    if api_error.kind == FailureKind::Forbidden || api_error.code == Some(405) {
                        self.record_gap(&mut version);
                    }
                    self.wait_after_error(api_error, &mut backoff).await;
                }
            }
        }
    }

    /// Makes the task list again.
    fn record_gap(&self, version: &mut Option<String>) {
        *version = None;
        lock_state(&self.state).has_gap = true;
    }

    /// Records a failed request, and waits before the next attempt. The kind of error determines
    /// how long.
    async fn wait_after_error(&self, api_error: ApiError, backoff: &mut Backoff) {
        let pause = match api_error.kind {
            FailureKind::Forbidden
                if api_error.required_permission.starts_with("watch ")
                    && !self.spec.keeps_past_objects =>
            {
                POLL_INTERVAL
            }
            FailureKind::Forbidden => {
                self.set_unknown(api_error.into());
                FORBIDDEN_RETRY_DELAY
            }
            _ if api_error.code.is_none()
                && self.watcher.reachability.wait_until_reachable().await =>
            {
                Duration::ZERO
            }
            _ => {
                if self.record_failure(&api_error) == 1 {
                    backoff.reset();
                }
                backoff.next_delay()
            }
        };

        // Otherwise everything that had to wait would continue at one moment.
        sleep(pause + Duration::from_millis(200).mul_f64(random_fraction())).await;
    }

    /// Lists all objects, stores them, and returns the `resourceVersion` of the list.
    async fn list_objects(&self) -> Result<String, ApiError> {
        let api_request = self.api_request("list");
        let params = ListParams {
            label_selector: self.spec.label_selector.clone(),
            field_selector: self.spec.field_selector.clone(),
            ..ListParams::default()
        };
        let mut params = params.limit(PAGE_SIZE);

        let mut objects = BTreeMap::new();
        loop {
            let page: ListPage<Value> = self
                .watcher
                .api
                .get_list_page(&api_request, &params)
                .await?;
            for object in page.items.unwrap_or_default() {
                if let Some((key, object)) = self.parse_object(object, &api_request)? {
                    objects.insert(key, object);
                }
            }
            match page.metadata.continue_token.filter(|next| !next.is_empty()) {
                Some(next) => params.continue_token = Some(next),
                None => {
                    self.update_state(|state| {
                        if !self.spec.keeps_past_objects {
                            state.objects.clear();
                        }
                        state.objects.append(&mut objects);
                    });
                    return Ok(page.metadata.resource_version);
                }
            }
        }
    }

    /// Watches for changes after the `resourceVersion` in `version`, and advances `version` with
    /// each change.
    async fn watch_changes(&self, version: &mut String) -> Result<WatchEnd, ApiError> {
        let api_request = self.api_request("watch");
        let api = &self.watcher.api;
        let seconds = MIN_WATCH_SECONDS + (WATCH_JITTER_SECONDS * random_fraction()) as u32;
        let params = WatchParams {
            label_selector: self.spec.label_selector.clone(),
            field_selector: self.spec.field_selector.clone(),
            timeout: Some(seconds),
            bookmarks: true,
            ..WatchParams::default()
        };
        let request = Request::new(api_request.collection_path()?).watch(&params, version);
        let request = request.map_err(|problem| {
            ApiError::from_kube(
                &api_request,
                &api.server_address,
                kube::Error::BuildRequest(problem),
            )
        })?;

        let active_client = api.client_provider.active_client().await;
        let opened = active_client.client.request_stream(request);
        let opened = match api.request_timeout {
            Some(limit) => timeout(limit, opened)
                .await
                .map_err(|_| ApiError::timed_out(&api_request, &api.server_address, limit))?,
            None => opened.await,
        };
        let lines = match opened {
            Ok(lines) => lines.lines(),
            Err(kube::Error::Api(status)) if status.code == 410 => return Ok(WatchEnd::Expired),
            Err(problem) => {
                let api_error = ApiError::from_kube(&api_request, &api.server_address, problem);
                // The next attempt has the new credential. It comes after a pause, in case that is
                // rejected, too.
                api.renew_rejected_credential(&api_request, &active_client, &api_error)
                    .await?;
                return Err(api_error);
            }
        };

        self.update_state(|state| state.has_opened = true);
        let mut lines = std::pin::pin!(lines);
        let idle_timeout = Duration::from_secs(seconds.into()) + WATCH_IDLE_TIMEOUT_MARGIN;
        loop {
            let line = match timeout(idle_timeout, lines.next()).await {
                Ok(Some(Ok(line))) => line,
                Ok(None) => return Ok(WatchEnd::Closed),
                Ok(Some(Err(problem))) => {
                    return Err(ApiError::from_io_error(
                        &api_request,
                        &api.server_address,
                        &problem,
                    ));
                }
                Err(_) => {
                    return Err(ApiError::timed_out(
                        &api_request,
                        &api.server_address,
                        idle_timeout,
                    ));
                }
            };
            if let Some(end) = self.apply_watch_line(&line, version, &api_request)? {
                return Ok(end);
            }
        }
    }

    /// Applies one line of a watch. Returns `Some` if the line ends the watch.
    fn apply_watch_line(
        &self,
        line: &str,
        version: &mut String,
        api_request: &ApiRequest<'_>,
    ) -> Result<Option<WatchEnd>, ApiError> {
        let unreadable = |problem| {
            ApiError::invalid_response(api_request, &self.watcher.api.server_address, &problem)
        };
        let WatchLine { r#type, object } = serde_json::from_str(line).map_err(unreadable)?;
        if r#type == "ERROR" {
            let code = object["code"]
                .as_u64()
                .and_then(|code| u16::try_from(code).ok())
                .unwrap_or(500);
            let message = object["message"].as_str().unwrap_or_default();
            return if code == 410 {
                Ok(Some(WatchEnd::Expired))
            } else {
                Err(ApiError::from_status(
                    api_request,
                    &self.watcher.api.server_address,
                    code,
                    message,
                ))
            };
        }

        if let Some(newer) = object["metadata"]["resourceVersion"].as_str() {
            newer.clone_into(version);
        }
        let key = object_key(&object);
        let parsed = match r#type.as_str() {
            "BOOKMARK" => return Ok(None),
            "DELETED" => None,
            _ => self.parse_object(object, api_request)?,
        };
        self.update_state(|state| match parsed {
            Some((key, object)) => drop(state.objects.insert(key, object)),
            None if self.spec.keeps_past_objects => {
                if r#type == "DELETED" && state.objects.contains_key(&key) {
                    state.deleted.insert(key);
                }
            }
            None => drop(state.objects.remove(&key)),
        });
        Ok(None)
    }

    fn parse_object(
        &self,
        object: Value,
        api_request: &ApiRequest<'_>,
    ) -> Result<Option<(NamespacedName, T)>, ApiError> {
        let key = object_key(&object);
        let parsed = (self.spec.parse)(object).map_err(|problem| {
            ApiError::invalid_response(api_request, &self.watcher.api.server_address, &problem)
        })?;
        Ok(parsed.map(|object| (key, object)))
    }

    /// Applies `change` to the state after a successful response, and clears all errors.
    fn update_state(&self, change: impl FnOnce(&mut WatchState<T>)) {
        {
            let mut state = lock_state(&self.state);
            state.unknown_reason = None;
            state.outage = None;
            state.consecutive_failures = 0;
            change(&mut state);
        }
        self.watcher.change_notifier.notify_one();
    }

    fn set_unknown(&self, why: Why) {
        lock_state(&self.state).unknown_reason = Some(why);
        self.watcher.change_notifier.notify_one();
    }

    /// Counts a failed request, and returns the number of consecutive failures. An outage is only
    /// reported from the second failure on, because a single broken connection is harmless.
    fn record_failure(&self, api_error: &ApiError) -> u32 {
        let now = self.watcher.clock.now();
        let failures = {
            let mut state = lock_state(&self.state);
            state.consecutive_failures += 1;
            if state.consecutive_failures > 1 {
                let since = state.outage.as_ref().map_or(now, |lost| lost.since);
                state.outage = Some(WatchInterruption {
                    since,
                    reason: api_error.message.clone(),
                });
                if state.unknown_reason == Some(Why::NotRequested) {
                    state.unknown_reason = Some(api_error.clone().into());
                }
            }
            state.consecutive_failures
        };

        self.watcher.change_notifier.notify_one();
        failures
    }

    fn api_request(&self, verb: &'static str) -> ApiRequest<'_> {
        let WatchSpec {
            group: api_group_path,
            resource,
            namespace,
            ..
        } = &self.spec;
        ApiRequest {
            verb,
            api_group_path,
            resource,
            namespace: namespace.as_deref(),
            name: None,
        }
    }
}

/// Waits until an outage of the API server has begun and ended.
async fn wait_for_outage_to_pass(
    outages: &mut tokio::sync::watch::Receiver<Option<WatchInterruption>>,
) {
    let has_outage = outages.wait_for(Option::is_some).await.is_ok();
    if !has_outage || outages.wait_for(Option::is_none).await.is_err() {
        std::future::pending::<()>().await;
    }
}

fn object_key(object: &Value) -> NamespacedName {
    let metadata_field = |name: &str| {
        object["metadata"][name]
            .as_str()
            .unwrap_or_default()
            .to_owned()
    };
    (metadata_field("namespace"), metadata_field("name"))
}
