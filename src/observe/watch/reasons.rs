//! Why containers fail while their cluster is watched: the log is read once after each failed run.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use tokio::task::JoinHandle;

use crate::api::watch::Watcher;
use crate::model::names::Target;
use crate::model::snapshot::Snapshot;
use crate::model::start_failure::FailedStart;
use crate::observe::{Depth, logs};

/// The reasons in the logs of each cluster.
#[derive(Default)]
pub struct Reasons(BTreeMap<Target, Reading>);

struct Reading {
    /// The runs whose logs are being read.
    runs: Vec<logs::FailedRun>,
    told: Arc<Mutex<Vec<FailedStart>>>,
    task: JoinHandle<()>,
}

impl Drop for Reading {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Reasons {
    /// Adds to a cluster what is known about its failed runs. The log of a new one is read; until then the old reasons stay.
    pub fn tell(&mut self, watcher: &Watcher, seen: &mut Snapshot, depth: Depth) {
        let runs = logs::runs(seen);
        if runs.is_empty() {
            self.0.remove(&seen.target);
            return;
        }
        let last = self.0.get(&seen.target);
        let told = last
            .map(|reading| Arc::clone(&reading.told))
            .unwrap_or_default();
        if last.is_none_or(|reading| reading.runs != runs) {
            let task = tokio::spawn(read(
                watcher.clone(),
                seen.clone(),
                depth,
                Arc::clone(&told),
            ));
            self.0.insert(
                seen.target.clone(),
                Reading {
                    runs: runs.clone(),
                    told: Arc::clone(&told),
                    task,
                },
            );
        }
        let told = told.lock().unwrap_or_else(PoisonError::into_inner);
        let fails = |start: &&FailedStart| runs.iter().any(|run| run.pod == start.pod);
        seen.failed_starts = told.iter().filter(fails).cloned().collect();
    }
}

async fn read(
    watcher: Watcher,
    mut seen: Snapshot,
    depth: Depth,
    told: Arc<Mutex<Vec<FailedStart>>>,
) {
    let limit = depth.pod_timeout;
    let ended = logs::of_failed_runs(&watcher.api, &seen, limit, None).await;
    logs::tell(&watcher.api, &mut seen, ended, limit, None).await;
    *told.lock().unwrap_or_else(PoisonError::into_inner) = seen.failed_starts;
    watcher.changed.notify_one();
}
