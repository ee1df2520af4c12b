//! Checks one pod repeatedly: through one open exec if there are few pods, by an exec for each check if there are many.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, sleep_until};

use crate::api::backoff::Backoff;
use crate::api::script::LOADER;
use crate::api::session::ExecSession;
use crate::api::watch::Watcher;
use crate::api::{Api, Password, PodRef};
use crate::model::fact::Why;
use crate::model::kubernetes::Layout;
use crate::observe::depth::Depth;
use crate::observe::members::check;
use crate::observe::probe::{self, END, Observations, Sample};

/// How often, and by what means.
#[derive(Clone)]
pub enum PollingPace {
    /// An exec that stays open, with this time from one sample to the next.
    Session(Duration),
    /// An exec for each check, when a permit is free, with this time from one check to the next.
    Observations {
        every: Duration,
        permits: Arc<Semaphore>,
    },
}

/// A pod that is checked repeatedly. Dropping this ends its exec.
pub struct Asking {
    last: Arc<Mutex<Option<Sample>>>,
    since: Instant,
    task: tokio::task::JoinHandle<()>,
}

impl Drop for Asking {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Asking {
    #[must_use]
    pub fn start(
        watcher: &Watcher,
        pod: PodRef,
        layout: &Layout,
        depth: Depth,
        pace: PollingPace,
    ) -> Self {
        let last = Arc::new(Mutex::new(None));
        let checks = if matches!(pace, PollingPace::Session(_)) {
            Observations::Session
        } else {
            Observations::Once
        };
        let asker = Poller {
            watcher: watcher.clone(),
            script: probe::script_with(
                layout,
                checks,
                watcher.api.password().map(Password::reveal),
            )
            .into_bytes(),
            pod,
            depth,
            last: Arc::clone(&last),
        };
        let task = tokio::spawn(async move {
            match pace {
                PollingPace::Session(every) => asker.sessions(every).await,
                PollingPace::Observations { every, permits } => asker.checks(every, &permits).await,
            }
        });
        Self {
            last,
            since: Instant::now(),
            task,
        }
    }

    /// The newest sample. `None`: there is none yet, and the time limit has not passed. A pod that has never responded within `limit` is
    /// unknown: otherwise its cluster would look as if it did not exist.
    #[must_use]
    pub fn last(&self, limit: Duration) -> Option<Sample> {
        let last = self
            .last
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone();
        last.or_else(|| {
            (self.since.elapsed() >= limit).then(|| Sample::unknown(&Why::TimedOut(limit)))
        })
    }
}

struct Poller {
    watcher: Watcher,
    pod: PodRef,
    script: Vec<u8>,
    depth: Depth,
    last: Arc<Mutex<Option<Sample>>>,
}

impl Poller {
    /// Opens one exec after another. If that fails, the pod is unknown for the reason of the last attempt.
    async fn sessions(&self, every: Duration) {
        let mut backoff = Backoff::new(Duration::from_millis(250), Duration::from_secs(5));
        let mut failures = 0;
        loop {
            let mut samples = 0_u64;
            let why = self.session(every, &mut samples).await;
            if samples > 0 {
                backoff.reset();
                failures = 0;
            }
            // While the API server cannot be reached, the last sample stays: the pod is not the cause.
            if self.watcher.reach.wait().await {
                continue;
            }
            failures += 1;
            // The exec may only have ended with its container or its connection, which the next attempt shows.
            if failures == 1 && samples > 0 && !matches!(why, Why::TimedOut(_)) {
                continue;
            }
            self.tell(Sample::unknown(&why));
            sleep(backoff.pause()).await;
        }
    }

    /// One exec until it ends, and why it ended.
    async fn session(&self, every: Duration, samples: &mut u64) -> Why {
        let limit = self.depth.pod_timeout;
        let api: &Api = &self.watcher.api;
        let mut session =
            match ExecSession::open(api, &self.pod, &LOADER, &self.script, END, limit).await {
                Ok(session) => session,
                Err(why) => return why,
            };
        loop {
            let (begun, asked) = (Instant::now(), self.depth.clock.now());
            match session.sample(limit).await {
                Ok(mut sample) => {
                    sample.extend_from_slice(END.as_bytes());
                    self.tell(probe::read(&sample, asked));
                    // Error messages of the shell would accumulate.
                    session.take_stderr();
                    *samples += 1;
                }
                Err(why) => return why,
            }
            sleep_until(begun + every).await;
        }
    }

    async fn checks(&self, every: Duration, permits: &Semaphore) {
        loop {
            let begun = Instant::now();
            {
                // The semaphore is never closed.
                let _permit = permits.acquire().await.ok();
                let sample = check(&self.watcher.api, &self.pod, &self.script, self.depth).await;
                let failed = matches!(
                    sample.server.known(),
                    Err(Why::TimedOut(_) | Why::Unreachable(_) | Why::Failed(_))
                );
                if !(failed && self.watcher.reach.wait().await) {
                    self.tell(sample);
                }
            }
            sleep_until(begun + every).await;
        }
    }

    fn tell(&self, sample: Sample) {
        *self.last.lock().unwrap_or_else(PoisonError::into_inner) = Some(sample);
        self.watcher.changed.notify_one();
    }
}
