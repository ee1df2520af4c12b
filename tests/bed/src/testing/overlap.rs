//! Detects two pods of a Deployment that can open its volume at the same time.

use std::collections::BTreeMap;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use anyhow::{Result, anyhow};

use super::cluster::{PodInfo, TestCluster};
use super::faults::FaultInjector;

/// Much shorter than the time that a pod of the Deployment takes to stop.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// Watches until it is stopped or dropped. A pod counts from its creation, so the result does not
/// depend on how fast it starts. It counts until it has ended both for Kubernetes and on its node.
pub struct OverlapWatcher {
    stop: Sender<()>,
    thread: JoinHandle<Result<Vec<String>>>,
}

impl OverlapWatcher {
    #[must_use]
    pub fn start(cluster: &TestCluster) -> Self {
        let (stop, stopped) = channel();
        let cluster = cluster.clone();
        let thread = thread::spawn(move || find_overlap(&cluster, &stopped));
        Self { stop, thread }
    }

    /// Returns the first pods that overlapped, or none.
    ///
    /// # Errors
    /// The pods could not be listed at some moment.
    pub fn stop(self) -> Result<Vec<String>> {
        drop(self.stop);
        self.thread
            .join()
            .map_err(|_| anyhow!("the watcher died"))?
    }
}

fn find_overlap(cluster: &TestCluster, stopped: &Receiver<()>) -> Result<Vec<String>> {
    let nodes = FaultInjector::new(&cluster.bed);
    let mut live_pods: BTreeMap<String, PodInfo> = BTreeMap::new();
    while stopped.recv_timeout(CHECK_INTERVAL) == Err(RecvTimeoutError::Timeout) {
        let listed = cluster.pods()?;
        live_pods.retain(|_, pod| nodes.find_processes(pod, "mariadbd").is_ok());
        live_pods.extend(listed.into_iter().map(|pod| (pod.name.clone(), pod)));
        if live_pods.len() > 1 {
            return Ok(live_pods.into_keys().collect());
        }
    }
    Ok(Vec::new())
}
