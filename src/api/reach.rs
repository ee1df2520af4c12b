//! Whether the API server can be reached: checked after a failed request, and repeated until it responds.

use std::sync::Arc;
use std::time::Duration;

use kube::core::Request;
use kube::core::params::GetParams;
use tokio::sync::{Mutex, watch};
use tokio::time::{Instant, sleep, timeout};

use crate::failure::Kind;
use crate::model::fact::Lost;
use crate::process::Clock;

use super::backoff::Backoff;
use super::trouble::Trouble;
use super::{Api, ApiRequest};

/// The time limit for requesting the version of the API server.
const LIMIT: Duration = Duration::from_secs(3);
/// A response is valid for this long.
const FRESH: Duration = Duration::from_millis(500);

/// The connection state. Clones share it.
#[derive(Clone)]
pub struct Reach {
    api: Api,
    clock: Clock,
    lost: watch::Sender<Option<Lost>>,
    /// When it last responded; locked during a check, so that several failed requests cause only one.
    answered: Arc<Mutex<Option<Instant>>>,
}

impl Reach {
    #[must_use]
    pub fn new(api: &Api, clock: Clock) -> Self {
        Self {
            api: api.clone(),
            clock,
            lost: watch::Sender::new(None),
            answered: Arc::default(),
        }
    }

    /// `None`: no problem is known.
    #[must_use]
    pub fn lost(&self) -> Option<Lost> {
        self.lost.borrow().clone()
    }

    /// For the result of [`Self::lost`].
    #[must_use]
    pub fn follow(&self) -> watch::Receiver<Option<Lost>> {
        self.lost.subscribe()
    }

    /// A request failed: waits until the API server responds, and returns whether it had to wait.
    pub async fn wait(&self) -> bool {
        let mut answered = self.answered.lock().await;
        if answered.is_some_and(|at| at.elapsed() < FRESH) {
            return false;
        }
        let since = self.clock.now();
        let mut backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(2));
        let mut waited = false;
        while let Err(trouble) = self.ask().await {
            waited = true;
            self.lost.send_if_modified(|lost| {
                let news = Lost {
                    since: lost.as_ref().map_or(since, |lost| lost.since),
                    why: trouble.message,
                };
                let changed = lost.as_ref() != Some(&news);
                *lost = Some(news);
                changed
            });
            sleep(backoff.pause()).await;
        }
        *answered = Some(Instant::now());
        self.lost.send_if_modified(|lost| lost.take().is_some());
        waited
    }

    /// Any response of the API server counts, even an error; the response of a proxy does not.
    async fn ask(&self) -> Result<(), Trouble> {
        let ask = ApiRequest {
            verb: "get",
            group: "/version",
            resource: "version",
            namespace: None,
            name: None,
        };
        let request = Request::new("").get("version", &GetParams::default());
        let request = request.map_err(|problem| {
            Trouble::from_kube(&ask, &self.api.server, kube::Error::BuildRequest(problem))
        })?;
        let client = self.api.link.current().await.client;
        let limit = self
            .api
            .request_timeout
            .map_or(LIMIT, |limit| limit.min(LIMIT));
        let answer = timeout(limit, client.request_text(request)).await;
        let answer = answer.map_err(|_| Trouble::timed_out(&ask, &self.api.server, limit))?;
        match answer.map_err(|problem| Trouble::from_kube(&ask, &self.api.server, problem)) {
            Err(trouble) if trouble.kind == Kind::Unreachable || trouble.unsent => Err(trouble),
            Ok(_) | Err(_) => Ok(()),
        }
    }
}
