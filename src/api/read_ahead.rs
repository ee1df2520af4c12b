//! A check of a cluster reads nearly the same as the one before, so it sends those reads at once,
//! although they depend on each other. No response is older than the start of its check.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use futures::FutureExt as _;
use futures::future::RemoteHandle;

use model::names::Target;

use crate::exec::{ContainerRun, ExecOutcome, ScriptRun};
use crate::{Api, PodRef, WholeResponse, send_and_collect};

/// What the last check of each cluster has read. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct EarlierChecks(Arc<Mutex<BTreeMap<Target, Arc<Mutex<Reads>>>>>);

#[derive(Default)]
struct Reads {
    /// By URL.
    requests: BTreeMap<String, http::Request<Vec<u8>>>,
    /// The last one of each container.
    scripts: BTreeMap<PodRef, ScriptRun>,
}

/// A running check. What it has not asked for is cancelled when it ends.
pub(crate) struct Check {
    reads: Arc<Mutex<Reads>>,
    responses: Mutex<BTreeMap<String, RemoteHandle<WholeResponse>>>,
    scripts: Mutex<BTreeMap<PodRef, StartedScript>>,
}

struct StartedScript {
    script: ScriptRun,
    container: Option<ContainerRun>,
    outcome: RemoteHandle<ExecOutcome>,
}

impl Api {
    /// Returns this connection for one check of a cluster, and starts the reads of the check before.
    #[must_use]
    pub fn begin_check(&self, target: &Target) -> Self {
        let reads = Arc::<Mutex<Reads>>::default();
        let earlier = lock(&self.earlier_checks.0).insert(target.clone(), Arc::clone(&reads));
        let earlier = earlier.map_or_else(Reads::default, |old| std::mem::take(&mut *lock(&old)));
        let mut api = Self {
            check: None,
            ..self.clone()
        };

        let mut scripts = BTreeMap::new();
        // Without a shell, the container may have ended.
        for (pod, script) in earlier.scripts {
            if api.shells.has_idle(&pod) {
                scripts.insert(pod.clone(), api.start_script(pod, script));
            }
        }
        let responses = earlier.requests.into_iter().map(|(url, request)| {
            let provider = api.client_provider.clone();
            let sending = async move {
                send_and_collect(&provider.active_client().await.client, request).await
            };
            (url, spawn(sending))
        });

        let responses = Mutex::new(responses.collect());
        api.check = Some(Arc::new(Check {
            reads,
            responses,
            scripts: Mutex::new(scripts),
        }));
        api
    }

    fn start_script(&self, pod: PodRef, script: ScriptRun) -> StartedScript {
        let api = self.clone();
        StartedScript {
            script: script.clone(),
            container: self.shells.run_of(&pod),
            outcome: spawn(async move { script.read(&api, &pod).await }),
        }
    }

    /// Like [`ScriptRun::read`], for the script that each check runs in the container.
    pub async fn read_in_each_check(&self, pod: &PodRef, script: ScriptRun) -> ExecOutcome {
        if let Some(check) = &self.check {
            lock(&check.reads)
                .scripts
                .insert(pod.clone(), script.clone());
            let started = lock(&check.scripts).remove(pod);
            if let Some(started) = started
                && started.script == script
                && started.container == self.shells.run_of(pod)
            {
                return started.outcome.await;
            }
        }
        script.read(self, pod).await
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
        let url = request.uri().to_string();
        let response = lock(&check.responses).remove(&url);
        lock(&check.reads).requests.insert(url, request.clone());
        response
    }
}

fn spawn<T: Send + 'static>(work: impl Future<Output = T> + Send + 'static) -> RemoteHandle<T> {
    let (task, handle) = work.remote_handle();
    tokio::spawn(task);
    handle
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
