//! Whether the API server can be reached: checked after a failed request, and repeated until it
//! responds.

use std::sync::Arc;
use std::time::Duration;

use kube::core::Request;
use kube::core::params::GetParams;
use tokio::sync::{Mutex, watch};
use tokio::time::{Instant, sleep, timeout};

use model::fact::WatchInterruption;
use model::failure::FailureKind;

use crate::process::Clock;

use super::backoff::Backoff;
use crate::error::ApiError;
use crate::{Api, ApiRequest};

/// The time limit for requesting the version of the API server.
const VERSION_REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a response counts as proof that the API server is reachable.
const REACHABILITY_CACHE_TTL: Duration = Duration::from_millis(500);

/// Tracks whether the API server is reachable. Clones share the state.
#[derive(Clone)]
pub struct ApiReachability {
    api: Api,
    clock: Clock,
    outage: watch::Sender<Option<WatchInterruption>>,
    /// When the API server last responded. The mutex is held during a reachability check, so that
    /// several failed requests cause only one check.
    last_response_at: Arc<Mutex<Option<Instant>>>,
}

impl ApiReachability {
    #[must_use]
    pub fn new(api: &Api, clock: Clock) -> Self {
        Self {
            api: api.clone(),
            clock,
            outage: watch::Sender::new(None),
            last_response_at: Arc::default(),
        }
    }

    /// The current outage of the API server; `None` if no problem is known.
    #[must_use]
    pub fn current_outage(&self) -> Option<WatchInterruption> {
        self.outage.borrow().clone()
    }

    /// Subscribes to changes of [`Self::current_outage`].
    #[must_use]
    pub fn subscribe(&self) -> watch::Receiver<Option<WatchInterruption>> {
        self.outage.subscribe()
    }

    /// Waits until the API server responds, and returns whether it had to wait. Call it after a
    /// failed request.
    pub async fn wait_until_reachable(&self) -> bool {
        let mut last_response_at = self.last_response_at.lock().await;
        if last_response_at.is_some_and(|at| at.elapsed() < REACHABILITY_CACHE_TTL) {
            return false;
        }

        let since = self.clock.now();
        let mut backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(2));
        let mut has_waited = false;
        while let Err(api_error) = self.ping().await {
            has_waited = true;
            self.outage.send_if_modified(|outage| {
                let updated = WatchInterruption {
                    since: outage.as_ref().map_or(since, |outage| outage.since),
                    reason: api_error.message,
                };
                let changed = outage.as_ref() != Some(&updated);
                *outage = Some(updated);
                changed
            });
            sleep(backoff.next_delay()).await;
        }

        *last_response_at = Some(Instant::now());
        self.outage
            .send_if_modified(|outage| outage.take().is_some());
        has_waited
    }

    /// Checks that the API server is reachable by requesting `/version`. Any response from the API
    /// server counts as success, even an error. An error response from a proxy counts as failure.
    async fn ping(&self) -> Result<(), ApiError> {
        let api_request = ApiRequest {
            verb: "get",
            api_group_path: "/version",
            resource: "version",
            namespace: None,
            name: None,
        };
        let request = Request::new("").get("version", &GetParams::default());
        let request = request.map_err(|problem| {
            ApiError::from_kube(
                &api_request,
                &self.api.server_address,
                kube::Error::BuildRequest(problem),
            )
        })?;

        let client = self.api.client_provider.active_client().await.client;
        let limit = self
            .api
            .request_timeout
            .map_or(VERSION_REQUEST_TIMEOUT, |limit| {
                limit.min(VERSION_REQUEST_TIMEOUT)
            });
        let response = timeout(limit, client.request_text(request)).await;
        let response = response
            .map_err(|_| ApiError::timed_out(&api_request, &self.api.server_address, limit))?;

        match response
            .map_err(|problem| ApiError::from_kube(&api_request, &self.api.server_address, problem))
        {
            Err(api_error)
                if api_error.kind == FailureKind::Unreachable || api_error.was_never_sent =>
            {
                Err(api_error)
            }
            Ok(_) | Err(_) => Ok(()),
        }
    }
}
