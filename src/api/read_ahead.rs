//! A check of a cluster reads nearly the same as the one before, so it sends those reads at once,
//! although they depend on each other. No response is older than the start of its check.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use futures::FutureExt as _;
use futures::future::RemoteHandle;
use jiff::Timestamp;

use model::names::Target;

use crate::exec::{ContainerRun, ExecOutcome, ScriptRun};
use crate::process::Clock;
use crate::{Api, PodRef, WholeResponse, send_and_collect};

/// As many as a check uses at once.
const SPARE_CONNECTION_COUNT: usize = 9;

/// What a check reads of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CheckKind {
    Snapshot,
    Credentials,
}

/// What the last check of each kind and cluster has read. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct EarlierChecks(Arc<Mutex<BTreeMap<(CheckKind, Target), SharedReads>>>);

type SharedReads = Arc<Mutex<Reads>>;

#[derive(Default)]
struct Reads {
    /// In their order, in which they also get connections.
    requests: Vec<http::Request<Vec<u8>>>,
    /// The last one of each container.
    scripts: BTreeMap<PodRef, (ScriptRun, Clock)>,
}

/// A running check. What it has not asked for is cancelled when it ends.
pub(crate) struct Check {
    reads: SharedReads,
    responses: Mutex<BTreeMap<String, RemoteHandle<WholeResponse>>>,
    scripts: Mutex<BTreeMap<PodRef, StartedScript>>,
}

struct StartedScript {
    script: ScriptRun,
    container: Option<ContainerRun>,
    started_at: Timestamp,
    outcome: RemoteHandle<ExecOutcome>,
}

impl Api {
    /// For a command that sends a single request before its first check: the connections for that
    /// check are opened meanwhile, each by a request for the API server's version.
    pub fn open_spare_connections(&self) {
        for _ in 0..SPARE_CONNECTION_COUNT {
            let mut request = http::Request::default();
            *request.uri_mut() = http::Uri::from_static("/version");
            tokio::spawn(self.send_unchecked(request));
        }
    }

    fn send_unchecked(
        &self,
        request: http::Request<Vec<u8>>,
    ) -> impl Future<Output = WholeResponse> + use<> {
        let provider = self.client_provider.clone();
        async move { send_and_collect(&provider.active_client().await.client, request).await }
    }

    /// Returns this connection for one check of a cluster, and starts the reads of the check before.
    /// A check within another one is a part of that.
    #[must_use]
    pub fn begin_check(&self, kind: CheckKind, target: &Target) -> Self {
        let mut api = self.clone();
        // With a snapshot at hand, nothing is read.
        if api.check.is_some() || api.snapshot_at_hand.is_some() {
            return api;
        }
        let reads = SharedReads::default();
        let earlier =
            lock_state(&self.earlier_checks.0).insert((kind, target.clone()), Arc::clone(&reads));
        let earlier =
            earlier.map_or_else(Reads::default, |old| std::mem::take(&mut *lock_state(&old)));

        let mut scripts = BTreeMap::new();
        // Without a shell, the container may have ended.
        for (pod, (script, clock)) in earlier.scripts {
            if api.shells.has_idle(&pod) {
                scripts.insert(pod.clone(), api.start_script(pod, script, clock));
            }
        }
        let requests = earlier.requests.into_iter();
        let responses = requests.map(|request| {
            (
                request.uri().to_string(),
                spawn_until_dropped(api.send_unchecked(request)),
            )
        });

        let responses = Mutex::new(responses.collect());
        api.check = Some(Arc::new(Check {
            reads,
            responses,
            scripts: Mutex::new(scripts),
        }));
        api
    }

    fn start_script(&self, pod: PodRef, script: ScriptRun, clock: Clock) -> StartedScript {
        let api = self.clone();
        StartedScript {
            script: script.clone(),
            container: self.shells.run_of(&pod),
            started_at: clock.now(),
            outcome: spawn_until_dropped(async move { script.read(&api, &pod).await }),
        }
    }

    /// Like [`ScriptRun::read`], for the script that each check runs in the container. Also returns
    /// when it was started, which may be before this call.
    pub async fn read_in_each_check(
        &self,
        pod: &PodRef,
        script: ScriptRun,
        clock: Clock,
    ) -> (Timestamp, ExecOutcome) {
        if let Some(check) = &self.check {
            lock_state(&check.reads)
                .scripts
                .insert(pod.clone(), (script.clone(), clock));
            let started = lock_state(&check.scripts).remove(pod);
            if let Some(started) = started
                && started.script == script
                && started.container == self.shells.run_of(pod)
            {
                return (started.started_at, started.outcome.await);
            }
        }
        (clock.now(), script.read(self, pod).await)
    }

    /// Notes a request for the next check, and returns its response if it has been sent already.
    pub(super) fn take_response_read_ahead(
        &self,
        request: &http::Request<Vec<u8>>,
    ) -> Option<RemoteHandle<WholeResponse>> {
        let check = self.check.as_ref()?;
        if request.method() != http::Method::GET {
            return None;
        }
        let requests = &mut lock_state(&check.reads).requests;
        if requests.iter().all(|other| other.uri() != request.uri()) {
            requests.push(request.clone());
        }
        lock_state(&check.responses).remove(&request.uri().to_string())
    }
}

fn spawn_until_dropped<T: Send + 'static>(
    work: impl Future<Output = T> + Send + 'static,
) -> RemoteHandle<T> {
    let (task, handle) = work.remote_handle();
    tokio::spawn(task);
    handle
}

fn lock_state<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
