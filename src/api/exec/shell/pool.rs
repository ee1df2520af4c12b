//! The idle shells of a command, by the container in which they run.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

use super::ShellConnection;
use crate::PodRef;

const MAX_IDLE_SHELLS: usize = 4;
/// A connection can break unnoticed, as when a laptop sleeps, so an older shell is not trusted.
const MAX_IDLE_TIME: Duration = Duration::from_secs(20);

/// One start of a container. On a node that is cut off, an earlier one may still respond.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ContainerRun {
    pub pod_uid: String,
    pub restart_count: u32,
}

/// Keeps shells only for containers whose run is known. Clones share them.
#[derive(Clone, Default)]
pub struct ShellPool(Arc<Mutex<BTreeMap<PodRef, KnownContainer>>>);

struct KnownContainer {
    run: ContainerRun,
    /// Each with the wall-clock time of its return, which also advances while the machine sleeps.
    idle_shells: Vec<(ShellConnection, SystemTime)>,
}

/// Where a shell returns to.
pub(super) struct Loan {
    pool: ShellPool,
    pod: PodRef,
    run: ContainerRun,
}

impl ShellPool {
    /// Records which container the API server now reports under this name, if any. The shells of
    /// another one are closed.
    pub fn record_run(&self, pod: &PodRef, run: Option<ContainerRun>) {
        let mut containers = self.lock();
        if containers.get(pod).map(|known| &known.run) == run.as_ref() {
            return;
        }
        containers.remove(pod);
        if let Some(run) = run {
            let idle_shells = Vec::new();
            containers.insert(pod.clone(), KnownContainer { run, idle_shells });
        }
    }

    pub(crate) fn run_of(&self, pod: &PodRef) -> Option<ContainerRun> {
        self.lock().get(pod).map(|known| known.run.clone())
    }

    /// For a container of which one shell has failed: the others may share the cause.
    pub(crate) fn close_idle(&self, pod: &PodRef) {
        if let Some(known) = self.lock().get_mut(pod) {
            known.idle_shells.clear();
        }
    }

    pub(crate) fn has_idle(&self, pod: &PodRef) -> bool {
        let mut containers = self.lock();
        containers
            .get_mut(pod)
            .is_some_and(|known| !known.usable_shells().is_empty())
    }

    pub(super) fn take_idle(&self, pod: &PodRef) -> Option<ShellConnection> {
        let (connection, _) = self.lock().get_mut(pod)?.usable_shells().pop()?;
        Some(connection)
    }

    pub(super) fn loan(&self, pod: &PodRef) -> Option<Loan> {
        Some(Loan {
            run: self.run_of(pod)?,
            pool: self.clone(),
            pod: pod.clone(),
        })
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<PodRef, KnownContainer>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl KnownContainer {
    fn usable_shells(&mut self) -> &mut Vec<(ShellConnection, SystemTime)> {
        self.idle_shells.retain_mut(|(connection, returned_at)| {
            let is_recent = returned_at.elapsed().is_ok_and(|age| age < MAX_IDLE_TIME);
            is_recent && !connection.has_ended()
        });
        &mut self.idle_shells
    }
}

impl Loan {
    pub(super) fn end_with(self, connection: ShellConnection) {
        if let Some(known) = self.pool.lock().get_mut(&self.pod)
            && known.run == self.run
            && known.idle_shells.len() < MAX_IDLE_SHELLS
        {
            known.idle_shells.push((connection, SystemTime::now()));
        }
    }
}
