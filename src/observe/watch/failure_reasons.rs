//! Why containers fail while their cluster is watched: the log is read once after each failed run.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use tokio::task::JoinHandle;

use api::watch::Watcher;
use model::cluster::failing_container::FailingContainer;
use model::cluster::pending_start::PendingStart;
use model::cluster::snapshot::Snapshot;
use model::names::{Ordinal, Target};

use crate::ObserveOptions;
use crate::objects::failure_logs;

/// Caches, for each watched cluster, why its containers failed according to their logs.
#[derive(Default)]
pub struct FailureReasonCache(BTreeMap<Target, LogReadTask>);

#[derive(Default)]
struct FailureReasons {
    containers: Vec<FailingContainer>,
    certificate_errors: BTreeMap<Ordinal, String>,
    pending_starts: BTreeMap<Ordinal, PendingStart>,
}

struct LogReadTask {
    /// The failed container runs whose logs are being read.
    failed_runs: Vec<failure_logs::FailedRun>,
    failed_starts: Arc<Mutex<FailureReasons>>,
    task: JoinHandle<()>,
}

impl Drop for LogReadTask {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl FailureReasonCache {
    /// Adds to a snapshot the cached reasons why its containers failed. For a new failure, the log
    /// is read in the background, and the previous reasons are shown until that has finished.
    pub fn add_to_snapshot(
        &mut self,
        watcher: &Watcher,
        snapshot: &mut Snapshot,
        observe_options: ObserveOptions,
    ) {
        let runs = failure_logs::last_failed_runs(snapshot);
        if runs.is_empty() {
            self.0.remove(&snapshot.target);
            return;
        }

        let previous = self.0.get(&snapshot.target);
        let is_of_replaced_pod = |old: &failure_logs::FailedRun| {
            runs.iter()
                .any(|run| run.pod == old.pod && run.uid != old.uid)
        };
        let failed_starts = previous
            .filter(|reading| !reading.failed_runs.iter().any(is_of_replaced_pod))
            .map(|reading| Arc::clone(&reading.failed_starts))
            .unwrap_or_default();
        if previous.is_none_or(|reading| reading.failed_runs != runs) {
            let task = tokio::spawn(read_failure_reasons(
                watcher.clone(),
                snapshot.clone(),
                observe_options,
                Arc::clone(&failed_starts),
            ));
            self.0.insert(
                snapshot.target.clone(),
                LogReadTask {
                    failed_runs: runs.clone(),
                    failed_starts: Arc::clone(&failed_starts),
                    task,
                },
            );
        }

        let failed_starts = failed_starts.lock().unwrap_or_else(PoisonError::into_inner);
        let is_still_failing =
            |start: &&FailingContainer| runs.iter().any(|run| run.pod == start.pod);
        snapshot
            .certificate_errors
            .clone_from(&failed_starts.certificate_errors);
        let mut pending_starts = failed_starts.pending_starts.clone();
        pending_starts.retain(|member, _| PendingStart::find(snapshot, *member).is_some());
        snapshot.pending_starts = pending_starts;
        snapshot.failing_containers = failed_starts
            .containers
            .iter()
            .filter(is_still_failing)
            .cloned()
            .collect();
    }
}

async fn read_failure_reasons(
    watcher: Watcher,
    mut snapshot: Snapshot,
    observe_options: ObserveOptions,
    failed_starts: Arc<Mutex<FailureReasons>>,
) {
    let limit = observe_options.pod_timeout;
    let failed_runs =
        failure_logs::read_failed_run_logs(&watcher.api, &snapshot, limit, None).await;
    failure_logs::add_failure_reasons(&watcher.api, &mut snapshot, failed_runs, limit, None).await;
    *failed_starts.lock().unwrap_or_else(PoisonError::into_inner) = FailureReasons {
        containers: snapshot.failing_containers,
        certificate_errors: snapshot.certificate_errors,
        pending_starts: snapshot.pending_starts,
    };
    watcher.change_notifier.notify_one();
}
