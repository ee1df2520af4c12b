//! Whether slow work makes progress. Time limits count from the last progress, so that none depends
//! on the size of the data. What clients cause, and what a crash loop repeats, is no progress.

pub mod pod_setup;
pub mod transfer;

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;

use model::cluster::server::Server;
use model::cluster::snapshot::{Member, Snapshot};
use model::fact::{SqlObstacle, Why};
use model::kubernetes::{Container, ContainerState, Pod};
use model::names::Ordinal;

use pod_setup::{SETUP_TIMEOUT, is_creating, setup_wait};

/// How long work may make no progress. It outlasts the 5 minutes of a CrashLoopBackOff, and the 6
/// after which Kubernetes detaches a volume from a lost node.
pub const STALL_TIMEOUT: Duration = Duration::from_secs(600);

/// After this many restarts during one wait, a pod only repeats its work.
const MAX_RESTARTS: u32 = 2;

/// A backlog that has shrunk and then exceeded its peak more often than this is growing.
const MAX_SETBACKS: u32 = 2;

/// How long the activity of a replica at one position is progress. Readers cause activity, too.
const MAX_TRANSACTION_TIME: Duration = Duration::from_secs(3600);

/// An amount of work that is left, and that may grow before it shrinks.
#[derive(Clone, Copy, Debug, Default)]
pub struct Backlog {
    recent: [u64; 3],
    peak: u64,
    lowest_since_peak: u64,
    setbacks: u32,
}

impl Backlog {
    /// Records the amount, and returns whether the median of the last three is the lowest since
    /// its peak.
    pub fn record(&mut self, amount: u64) -> bool {
        // A replica that is far behind reports 0 whenever it has applied its relay log.
        if amount == 0 {
            return false;
        }
        self.recent = [self.recent[1], self.recent[2], amount];
        let mut sorted = self.recent;
        sorted.sort_unstable();
        let median = sorted[1];

        if median > self.peak {
            self.setbacks += u32::from(self.lowest_since_peak < self.peak);
            if self.setbacks <= MAX_SETBACKS {
                (self.peak, self.lowest_since_peak) = (median, median);
            }
        }
        let has_shrunk = median < self.lowest_since_peak;
        self.lowest_since_peak = self.lowest_since_peak.min(median);
        has_shrunk
    }
}

/// How far each member has come during one wait.
#[derive(Debug, Default)]
pub struct ClusterProgress(BTreeMap<Ordinal, MemberProgress>);

#[derive(Debug, Default)]
struct MemberProgress {
    furthest_stage: usize,
    pod_uid_and_restart_count: Option<(String, u32)>,
    restarts: u32,
    backlog: Backlog,
    applied_position: Option<String>,
    position_reached_at: Option<Timestamp>,
    /// Whether a replica that is behind still works on the transaction of the previous check.
    is_in_long_transaction: bool,
}

impl ClusterProgress {
    /// Records a check, and returns whether a member has advanced since the earlier ones.
    pub fn record(&mut self, snapshot: &Snapshot) -> bool {
        let events = snapshot.objects.events.known().map(Vec::as_slice);
        let mut has_advanced = false;
        for (ordinal, member) in &snapshot.members {
            let Some(pod) = &member.pod else { continue };
            let progress = self.0.entry(*ordinal).or_default();
            has_advanced |= progress.record_start(pod);
            has_advanced |= progress.record_catch_up(member, snapshot.taken_at);
            has_advanced |= progress.restarts <= MAX_RESTARTS
                && snapshot.taken_at + STALL_TIMEOUT < pod.created_at + SETUP_TIMEOUT
                && setup_wait(pod, events).is_some_and(|wait| wait.limit == SETUP_TIMEOUT);
        }
        has_advanced
    }

    /// The containers whose activity is progress: their servers start, stop, receive an SST or apply
    /// one long transaction.
    #[must_use]
    pub fn containers_to_measure<'a>(
        &self,
        snapshot: &'a Snapshot,
    ) -> Vec<(&'a Pod, &'a Container)> {
        let containers = snapshot.members.iter().filter_map(|(ordinal, member)| {
            let (pod, progress) = member.pod.as_ref().zip(self.0.get(ordinal))?;
            let is_working =
                progress.is_in_long_transaction || is_starting_or_stopping(member, pod);
            let container = working_container(pod, &snapshot.layout_of(*ordinal).server_container)?;
            (is_working && progress.restarts <= MAX_RESTARTS).then_some((pod, container))
        });
        containers.collect()
    }
}

/// Describes a wait for `why` that has stalled, with what Kubernetes reports of pending pods.
#[must_use]
pub fn describe_stall(snapshot: &Snapshot, why: &str) -> String {
    let events = snapshot.objects.events.known().map(Vec::as_slice);
    let mut pods = snapshot.member_pods();
    let cause = pods.find_map(|pod| setup_wait(pod, events)?.cause);
    let cause = cause
        .filter(|it| !why.contains(it))
        .map_or_else(String::new, |it| format!(" ({it})"));
    format!(
        "no progress for {} minutes; {why}{cause}",
        STALL_TIMEOUT.as_secs() / 60
    )
}

fn is_starting_or_stopping(member: &Member, pod: &Pod) -> bool {
    match member.server.as_result() {
        Ok(_) => false,
        Err(Why::SqlUnavailable {
            obstacle: SqlObstacle::Starting | SqlObstacle::NoSocket,
            ..
        }) => true,
        // A server that only this program cannot query may be busy with clients.
        Err(_) => !pod.is_ready || pod.deletion_timestamp.is_some(),
    }
}

fn is_applier_blocked(server: &Server) -> bool {
    let sessions = server
        .sessions
        .as_result()
        .into_iter()
        .flat_map(|it| &it.sessions);
    sessions.filter(|it| !it.is_client()).any(|session| {
        (session.state.starts_with("Waiting for ") && session.state.ends_with(" lock"))
            || session
                .transaction
                .as_ref()
                .is_some_and(|it| it.lock_wait.is_some())
    })
}

/// Whether a container of the pod runs, and no other one fails to start.
#[must_use]
pub fn is_pod_working(pod: &Pod) -> bool {
    let states = || pod.all_containers().map(|it| &it.state);
    states().any(|it| matches!(it, ContainerState::Running { .. }))
        && !states().any(|it| matches!(it, ContainerState::Waiting { .. }) && !is_creating(it))
}

/// The container `name` if it runs, or the running init container that it waits for.
#[must_use]
pub fn working_container<'a>(pod: &'a Pod, name: &str) -> Option<&'a Container> {
    pod.blocking_init_container(name)
        .or_else(|| pod.containers.iter().find(|it| it.name == name))
        .filter(|it| matches!(it.state, ContainerState::Running { .. }))
}

impl MemberProgress {
    fn record_start(&mut self, pod: &Pod) -> bool {
        let run = (
            pod.uid.clone(),
            pod.all_containers().map(|it| it.restart_count).sum(),
        );
        if let Some(previous) = self.pod_uid_and_restart_count.replace(run.clone()) {
            self.restarts += u32::from(previous != run);
            if previous.0 != pod.uid && self.restarts <= MAX_RESTARTS {
                self.furthest_stage = 0;
            }
        }

        let stage = usize::from(pod.node.is_some())
            + usize::from(pod.ip.is_some())
            + pod.all_containers().filter(|it| it.is_ready).count();
        let is_further = stage > self.furthest_stage;
        self.furthest_stage = self.furthest_stage.max(stage);
        is_further
    }

    fn record_catch_up(&mut self, member: &Member, now: Timestamp) -> bool {
        self.is_in_long_transaction = false;
        let Ok(server) = member.server.as_result() else {
            return false;
        };
        if let Some(galera) = &server.galera {
            return !galera.status.is_synced() && self.backlog.record(galera.status.recv_queue);
        }

        let position = server.gtid_variables.slave_pos.to_string();
        let previous = self.applied_position.replace(position.clone());
        let has_applied = previous.is_some_and(|it| it != position);
        let mut channels = server.channels.iter();
        let behind = channels.find(|it| {
            it.is_sql_thread_running && !it.is_relay_log_applied && it.delay_seconds == 0
        });
        let reached_at = self
            .position_reached_at
            .filter(|_| !has_applied)
            .unwrap_or(now);
        self.position_reached_at = Some(reached_at);
        self.is_in_long_transaction = behind.is_some()
            && !has_applied
            && now < reached_at + MAX_TRANSACTION_TIME
            && !is_applier_blocked(server);

        // Without a connection to its source, a replica has no lag, and its relay log cannot grow.
        let lag = server.channels.iter().filter_map(|it| it.lag_seconds).max();
        lag.map_or(has_applied, |lag| self.backlog.record(lag))
    }
}

#[cfg(test)]
mod tests;
