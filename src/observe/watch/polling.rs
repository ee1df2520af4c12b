//! Checks one pod repeatedly: through one open exec if there are few pods, by an exec for each
//! check if there are many.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, sleep_until};

use api::connection::backoff::Backoff;
use api::exec::script::SCRIPT_LOADER_ARGV;
use api::exec::session::ExecSession;
use api::watch::Watcher;
use api::{Api, Password, PodRef};
use model::fact::Why;
use model::kubernetes::PodLayout;

use crate::cluster::members::sample_member;
use crate::options::ObserveOptions;
use crate::probe::{self, PodSample, ProbeMode, SAMPLE_END_LINE};

/// How often the Secret of a pod is read while its server rejects the root password.
const SECRET_RETRY_INTERVAL: Duration = Duration::from_secs(15);

/// How a pod is polled, and how often.
#[derive(Clone)]
pub enum PollingMode {
    /// All samples are taken through one exec that stays open. The value is the time between two
    /// samples.
    LongLivedExec(Duration),
    /// Each sample starts a new exec, once one of the `permits` is free. `interval` is the time
    /// between two samples.
    ExecPerSample {
        interval: Duration,
        permits: Arc<Semaphore>,
    },
}

/// A handle to the task that samples one pod repeatedly. Dropping it ends the exec.
pub struct PollerHandle {
    latest_sample: Arc<Mutex<Option<PodSample>>>,
    started_at: Instant,
    task: tokio::task::JoinHandle<()>,
}

impl Drop for PollerHandle {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl PollerHandle {
    #[must_use]
    pub fn start(
        watcher: &Watcher,
        pod: PodRef,
        layout: &PodLayout,
        observe_options: ObserveOptions,
        polling_mode: PollingMode,
    ) -> Self {
        let latest_sample = Arc::new(Mutex::new(None));
        let poller = PodPoller {
            watcher: watcher.clone(),
            layout: layout.clone(),
            pod,
            observe_options,
            latest_sample: Arc::clone(&latest_sample),
        };

        let task = tokio::spawn(async move {
            match polling_mode {
                PollingMode::LongLivedExec(interval) => {
                    poller.poll_through_long_lived_exec(interval).await;
                }
                PollingMode::ExecPerSample { interval, permits } => {
                    poller.poll_with_exec_per_sample(interval, &permits).await;
                }
            }
        });

        Self {
            latest_sample,
            started_at: Instant::now(),
            task,
        }
    }

    /// Returns the pod's newest sample, or `None` while the first one is still awaited. If the
    /// first sample takes longer than `limit`, a timed-out sample is returned, so that the cluster
    /// is still shown.
    #[must_use]
    pub(crate) fn latest_sample(&self, limit: Duration) -> Option<PodSample> {
        let latest_sample = self
            .latest_sample
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone();
        latest_sample.or_else(|| {
            (self.started_at.elapsed() >= limit).then(|| PodSample::unknown(&Why::TimedOut(limit)))
        })
    }
}

struct PodPoller {
    watcher: Watcher,
    pod: PodRef,
    layout: PodLayout,
    observe_options: ObserveOptions,
    latest_sample: Arc<Mutex<Option<PodSample>>>,
}

impl PodPoller {
    /// Polls the pod through a long-lived exec, and opens a new exec whenever it ends. If an exec
    /// cannot be opened, the pod's state is published as unknown, with that error.
    async fn poll_through_long_lived_exec(&self, interval: Duration) {
        let mut backoff = Backoff::new(Duration::from_millis(250), Duration::from_secs(5));
        let mut failures = 0;
        loop {
            let mut samples = 0_u64;
            let why = self.sample_until_exec_ends(interval, &mut samples).await;
            if samples > 0 {
                backoff.reset();
                failures = 0;
            }

            // While the API server cannot be reached, the last sample stays: the pod is not the
            // cause.
            if self.watcher.reachability.wait_until_reachable().await {
                continue;
            }
            failures += 1;
            // The exec may only have ended with its container or its connection, which the next
            // attempt shows.
            if failures == 1 && samples > 0 && !matches!(why, Why::TimedOut(_)) {
                continue;
            }
            self.publish_sample(PodSample::unknown(&why));
            sleep(backoff.next_delay()).await;
        }
    }

    /// Takes samples through one exec until it ends, and returns why it ended.
    async fn sample_until_exec_ends(&self, interval: Duration, samples: &mut u64) -> Why {
        let limit = self.observe_options.pod_timeout;
        let api: &Api = &self.watcher.api;
        let script = api.known_login_line(&self.pod)
            + &probe::probe_script_with_password(
                &self.layout,
                ProbeMode::Session,
                self.observe_options.sessions,
                api.db_user(),
                api.password_for(&self.pod).as_deref().map(Password::reveal),
            );
        let mut session = match ExecSession::open(
            api,
            &self.pod,
            &SCRIPT_LOADER_ARGV,
            script.as_bytes(),
            SAMPLE_END_LINE,
            limit,
        )
        .await
        {
            Ok(session) => session,
            Err(why) => return why,
        };

        let mut next_secret_attempt = Instant::now();
        let mut retry_interval = SECRET_RETRY_INTERVAL;
        loop {
            let started_at = Instant::now();
            let requested_at = self.observe_options.clock.now();
            match session.request_sample(limit).await {
                Ok(mut sample) => {
                    sample.extend_from_slice(SAMPLE_END_LINE.as_bytes());
                    api.remember_login(&self.pod, probe::parse_known_login(&sample));
                    let sample = probe::parse_sample(&sample, requested_at);
                    // Error messages of the shell would accumulate.
                    session.take_stderr();
                    *samples += 1;

                    if sample.is_password_rejected() && started_at >= next_secret_attempt {
                        next_secret_attempt = started_at + retry_interval;
                        // Each attempt adds denied logins to the server's log.
                        retry_interval *= 4;
                        let second_sample = self.sample_once().await;
                        if second_sample.server.as_result().is_ok() {
                            self.publish_sample(second_sample);
                            return Why::Failed("the root password has changed".to_owned());
                        }
                    }
                    self.publish_sample(sample);
                }
                Err(why) => return why,
            }
            sleep_until(started_at + interval).await;
        }
    }

    async fn poll_with_exec_per_sample(&self, interval: Duration, permits: &Semaphore) {
        loop {
            let started_at = Instant::now();
            {
                // The semaphore is never closed.
                let _permit = permits.acquire().await.ok();
                let sample = self.sample_once().await;
                let has_failed = matches!(
                    sample.server.as_result(),
                    Err(Why::TimedOut(_) | Why::KubeletUnreachable(_) | Why::Failed(_))
                );
                if !(has_failed && self.watcher.reachability.wait_until_reachable().await) {
                    self.publish_sample(sample);
                }
            }
            sleep_until(started_at + interval).await;
        }
    }

    async fn sample_once(&self) -> PodSample {
        sample_member(
            &self.watcher.api,
            &self.pod,
            &self.layout,
            self.observe_options,
        )
        .await
    }

    fn publish_sample(&self, sample: PodSample) {
        *self
            .latest_sample
            .lock()
            .unwrap_or_else(PoisonError::into_inner) = Some(sample);
        self.watcher.change_notifier.notify_one();
    }
}
