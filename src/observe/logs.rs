//! The ends of the logs of failed containers: Kubernetes only has their exit codes.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use jiff::Timestamp;
use tokio::sync::Semaphore;

use crate::api::pod_log::{LogPart, log_end};
use crate::api::{Api, PodRef};
use crate::model::fact::Fact;
use crate::model::galera::Groups;
use crate::model::kubernetes::{Container, ContainerEnd, ContainerState, Pod};
use crate::model::names::Ordinal;
use crate::model::recovered::{LastStart, last_start};
use crate::model::snapshot::Snapshot;
use crate::model::start_failure::{
    Cause, FailedStart, StartFailure, refused_transfer, start_failure,
};

use super::depth::within;

/// A failed start logs a few hundred lines at most.
const LINES: i64 = 500;
/// How many seconds after a failure it still matters, if the container runs again.
const RECENT: i64 = 900;

/// The log of the last failed run of a container.
pub struct FailedRunLog {
    ordinal: Ordinal,
    container: String,
    began: Option<Timestamp>,
    log: Fact<String>,
}

/// A failed container, and where the log of that run is.
pub struct FailedContainer<'a> {
    pub container: &'a Container,
    end: &'a ContainerEnd,
    pub part: LogPart,
}

/// One failed run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailedRun {
    pub pod: String,
    uid: String,
    container: String,
    ended: Option<Timestamp>,
}

/// The last failed runs in a cluster. Empty if every pod is Ready.
pub fn runs(seen: &Snapshot) -> Vec<FailedRun> {
    let run = |(_, pod, failed): (Ordinal, &Pod, FailedContainer<'_>)| FailedRun {
        pod: pod.name.clone(),
        uid: pod.uid.clone(),
        container: failed.container.name.clone(),
        ended: failed.end.at,
    };
    all_failed(seen).map(run).collect()
}

fn all_failed(seen: &Snapshot) -> impl Iterator<Item = (Ordinal, &Pod, FailedContainer<'_>)> {
    let database = &seen.objects.stateful_set.layout.container;
    seen.members.iter().filter_map(|(ordinal, member)| {
        let pod = member.pod.as_ref()?;
        Some((*ordinal, pod, failed(pod, database, seen.taken)?))
    })
}

/// The logs of these runs, read in parallel.
pub async fn of_failed_runs(
    api: &Api,
    seen: &Snapshot,
    limit: Duration,
    permits: Option<&Semaphore>,
) -> Vec<FailedRunLog> {
    let reads = all_failed(seen).map(
        |(
            ordinal,
            pod,
            FailedContainer {
                container,
                end,
                part,
            },
        )| async move {
            let place = place(seen, &pod.name, &container.name);
            let log = end_of(api, &place, part, limit, permits).await;
            FailedRunLog {
                ordinal,
                container: place.container,
                began: end.started,
                log,
            }
        },
    );
    join_all(reads).await
}

fn place(seen: &Snapshot, pod: &str, container: &str) -> PodRef {
    PodRef {
        namespace: seen.target.namespace.clone(),
        name: pod.to_owned(),
        container: container.to_owned(),
    }
}

/// The end of one log, with a time limit of its own.
pub async fn end_of(
    api: &Api,
    place: &PodRef,
    part: LogPart,
    limit: Duration,
    permits: Option<&Semaphore>,
) -> Fact<String> {
    // The semaphore is never closed.
    let _permit = match permits {
        Some(permits) => permits.acquire().await.ok(),
        None => None,
    };
    within(limit, log_end(api, place, part, LINES)).await
}

/// The container that keeps a pod from being Ready: the first failed init container, or else the server's.
fn failed<'a>(pod: &'a Pod, database: &str, now: Timestamp) -> Option<FailedContainer<'a>> {
    if pod.ready || pod.deletion.is_some() || pod.node.is_none() {
        return None;
    }
    let own = pod
        .containers
        .iter()
        .filter(|container| container.name == database);
    pod.init_containers
        .iter()
        .chain(own)
        .find_map(|container| failed_run(container, now))
}

/// The last run of a container, if it failed and no later run has succeeded.
pub fn failed_run(container: &Container, now: Timestamp) -> Option<FailedContainer<'_>> {
    let last = container.last_end.as_ref();
    let (end, part) = match &container.state {
        ContainerState::Terminated(end) => (end, LogPart::Latest),
        ContainerState::Waiting { .. } => (last?, LogPart::Previous),
        ContainerState::Running { .. } => {
            let recent = |end: &&ContainerEnd| {
                end.at
                    .is_some_and(|at| now.duration_since(at).as_secs() < RECENT)
            };
            (last.filter(recent)?, LogPart::Previous)
        }
        ContainerState::Unreported => return None,
    };
    let has_failed =
        end.exit_code != 0 || !matches!(container.state, ContainerState::Terminated(_));
    has_failed.then_some(FailedContainer {
        container,
        end,
        part,
    })
}

/// Adds to the snapshot why containers failed. After a failed state transfer, it also reads the logs of the donors: only they contain the
/// reason.
pub async fn tell(
    api: &Api,
    seen: &mut Snapshot,
    ended: Vec<FailedRunLog>,
    limit: Duration,
    permits: Option<&Semaphore>,
) {
    seen.last_starts = last_starts(seen, &ended);
    let mut starts: Vec<FailedStart> = ended
        .iter()
        .map(|ended| failed_start(seen, ended))
        .collect();
    let transfer_failed = |start: &FailedStart| {
        matches!(
            &start.failure,
            Fact::Known(Some(StartFailure {
                cause: Some(Cause::TransferFailed),
                ..
            }))
        )
    };
    let began: Vec<_> = ended
        .iter()
        .zip(&starts)
        .filter(|(_, start)| transfer_failed(start))
        .map(|(run, _)| run.began)
        .collect();
    if !began.is_empty()
        && let Some((donor, line)) =
            refusal(api, seen, began.into_iter().flatten().min(), limit, permits).await
    {
        for start in starts.iter_mut().filter(|start| transfer_failed(start)) {
            let failure = StartFailure {
                cause: Some(Cause::TransferRefused),
                line: line.clone(),
                seen_by: Some(donor.clone()),
            };
            start.failure = Fact::Known(Some(failure));
        }
    }
    seen.failed_starts = starts;
}

fn failed_start(seen: &Snapshot, ended: &FailedRunLog) -> FailedStart {
    FailedStart {
        pod: seen.pod_name(ended.ordinal),
        container: ended.container.clone(),
        job: None,
        failure: ended.log.clone().map(|log| start_failure(&log)),
    }
}

/// A server that has rejected the login of the SST account since then, with the line of its log.
async fn refusal(
    api: &Api,
    seen: &Snapshot,
    since: Option<Timestamp>,
    limit: Duration,
    permits: Option<&Semaphore>,
) -> Option<(String, String)> {
    let container = &seen.objects.stateful_set.layout.container;
    let part = since.map_or(LogPart::Latest, LogPart::Since);
    let donors = seen
        .members
        .iter()
        .filter(|(_, member)| member.server.known().is_ok());
    let reads = donors.map(|(ordinal, _)| async move {
        let pod = seen.pod_name(*ordinal);
        let log = end_of(api, &place(seen, &pod, container), part, limit, permits).await;
        let line = refused_transfer(log.known().ok()?)?;
        Some((pod, line))
    });
    join_all(reads).await.into_iter().flatten().next()
}

/// How the latest runs of crashed members ended that are beside a primary component. Only these logs show whether a member is ahead of it,
/// and the next start may erase that member's data.
fn last_starts(
    seen: &Snapshot,
    ended: &[FailedRunLog],
) -> BTreeMap<Ordinal, Fact<Option<LastStart>>> {
    if Groups::of(seen).primaries().next().is_none() {
        return BTreeMap::new();
    }
    let database = &seen.objects.stateful_set.layout.container;
    let rests = |ended: &&FailedRunLog| {
        ended.container == *database && seen.members[&ended.ordinal].files.known().is_err()
    };
    ended
        .iter()
        .filter(rests)
        .map(|ended| (ended.ordinal, ended.log.clone().map(|log| last_start(&log))))
        .collect()
}
