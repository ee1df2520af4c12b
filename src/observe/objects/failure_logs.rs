//! Reads the logs of failed containers, because Kubernetes only reports their exit codes.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use jiff::Timestamp;
use tokio::sync::Semaphore;

use api::exec::pod_log::{LogPart, read_log_tail};
use api::writes::ResourceKind;
use api::{Api, PodRef};
use diagnose::evidence::exit::{ServerAvailability, server_availability};
use model::cluster::applications::pods::containers_of;
use model::cluster::failing_container::{FailingContainer, NamedVariable};
use model::cluster::galera::GaleraComponents;
use model::cluster::pending_start::{LastLogLine, PendingStart};
use model::cluster::snapshot::Snapshot;
use model::containers::start_failure::certificate_error::find_join_certificate_error;
use model::containers::start_failure::{
    LoggedFailureCause, StartFailure, find_cause_in_donor_log, parse_start_failure,
};
use model::fact::Fact;
use model::galera::recovered::{LastStartOutcome, parse_last_start};
use model::kubernetes::{Container, ContainerState, ContainerTermination, Pod};
use model::names::Ordinal;
use model::passwords::denied_login::DeniedLogin;
use model::passwords::environment::{ContainerEnvironment, ReferencedData};
use model::replication::logged_error::parse_replication_error;
use model::volumes::disk::ServerProcess;

use crate::options::unknown_on_timeout;
use crate::referenced_data::{read_or_null, resolve_with_data};

/// How many lines of a log are read. A failed start logs a few hundred at most.
const LOG_LINES: i64 = 500;
/// How long a container's failure is still reported after the container has restarted.
const RECENT_FAILURE_SECONDS: i64 = 900;
/// How often a watch reads the log of a pending start.
const PENDING_LOG_SECONDS: i64 = 15;

/// The log of the last failed run of a container.
pub struct FailedRunLog {
    ordinal: Ordinal,
    container: String,
    started_at: Option<Timestamp>,
    log: Fact<String>,
}

/// A failed container, and where the log of that run is.
pub struct FailedContainer<'a> {
    pub container: &'a Container,
    termination: &'a ContainerTermination,
    pub log_part: LogPart,
}

/// Identifies one failed run of a container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailedRun {
    pub pod: String,
    pub uid: String,
    container: String,
    ended_at: Option<Timestamp>,
}

/// The last failed run of each pod of a cluster. Empty if every pod is Ready. A pending start counts
/// as a new run now and then, because its log grows.
pub(crate) fn last_failed_runs(snapshot: &Snapshot) -> Vec<FailedRun> {
    let run = |(_, pod, failed): (Ordinal, &Pod, FailedContainer<'_>)| FailedRun {
        pod: pod.name.clone(),
        uid: pod.uid.clone(),
        container: failed.container.name.clone(),
        ended_at: failed.termination.finished_at,
    };
    let now = snapshot.taken_at.as_second();
    let pending = snapshot.members.iter().filter_map(|(ordinal, member)| {
        let (start, pod) = PendingStart::find(snapshot, *ordinal).zip(member.pod.as_ref())?;
        Some(FailedRun {
            pod: pod.name.clone(),
            uid: pod.uid.clone(),
            container: start.container,
            ended_at: Timestamp::from_second(now - now % PENDING_LOG_SECONDS).ok(),
        })
    });
    failed_containers(snapshot)
        .map(run)
        .chain(pending)
        .collect()
}

fn failed_containers(
    snapshot: &Snapshot,
) -> impl Iterator<Item = (Ordinal, &Pod, FailedContainer<'_>)> {
    let database = &snapshot.target_workload().pod_layout.server_container;
    snapshot.members.iter().filter_map(|(ordinal, member)| {
        let pod = member.pod.as_ref()?;
        Some((
            *ordinal,
            pod,
            find_failed_container(pod, database, snapshot.taken_at)?,
        ))
    })
}

/// Reads the log of the last failed run of each pod, in parallel.
pub(crate) async fn read_failed_run_logs(
    api: &Api,
    snapshot: &Snapshot,
    limit: Duration,
    permits: Option<&Semaphore>,
) -> Vec<FailedRunLog> {
    let reads = failed_containers(snapshot).map(
        |(
            ordinal,
            pod,
            FailedContainer {
                container,
                termination,
                log_part,
            },
        )| async move {
            let pod_ref = container_ref(snapshot, &pod.name, &container.name);
            let log = read_log_with_timeout(api, &pod_ref, log_part, limit, permits).await;
            FailedRunLog {
                ordinal,
                container: pod_ref.container,
                started_at: termination.started_at,
                log,
            }
        },
    );
    join_all(reads).await
}

fn container_ref(snapshot: &Snapshot, pod: &str, container: &str) -> PodRef {
    PodRef {
        namespace: snapshot.target.namespace.clone(),
        name: pod.to_owned(),
        container: container.to_owned(),
    }
}

/// Reads the end of one log, with a time limit that starts when a permit is free.
pub(crate) async fn read_log_with_timeout(
    api: &Api,
    pod_ref: &PodRef,
    part: LogPart,
    limit: Duration,
    permits: Option<&Semaphore>,
) -> Fact<String> {
    // The semaphore is never closed.
    let _permit = match permits {
        Some(permits) => permits.acquire().await.ok(),
        None => None,
    };
    unknown_on_timeout(limit, read_log_tail(api, pod_ref, part, LOG_LINES)).await
}

/// The container that keeps a pod from being Ready: the first failed init container, or else the
/// server's.
fn find_failed_container<'a>(
    pod: &'a Pod,
    database: &str,
    now: Timestamp,
) -> Option<FailedContainer<'a>> {
    if pod.is_ready || pod.deletion_timestamp.is_some() || pod.node.is_none() {
        return None;
    }

    let server = pod.containers.iter().find(|it| it.name == database);
    let mut init_containers = pod.init_containers.iter();
    init_containers
        .find_map(|container| last_failed_run(container, now))
        // A server that a probe has ended exits with 0.
        .or_else(|| last_ended_run(server?, now))
}

/// The last run of a container, if it failed and no later run has succeeded.
pub(crate) fn last_failed_run(
    container: &Container,
    now: Timestamp,
) -> Option<FailedContainer<'_>> {
    last_ended_run(container, now).filter(|run| {
        run.termination.exit_code != 0 || !matches!(container.state, ContainerState::Terminated(_))
    })
}

fn last_ended_run(container: &Container, now: Timestamp) -> Option<FailedContainer<'_>> {
    let last = container.last_termination.as_ref();
    let (termination, log_part) = match &container.state {
        ContainerState::Terminated(end) => (end, LogPart::Latest),
        ContainerState::Waiting { .. } => (last?, LogPart::Previous),
        ContainerState::Running { .. } => {
            let recent = |end: &&ContainerTermination| {
                end.finished_at
                    .is_some_and(|at| now.duration_since(at).as_secs() < RECENT_FAILURE_SECONDS)
            };
            (last.filter(recent)?, LogPart::Previous)
        }
        ContainerState::Unreported => return None,
    };

    Some(FailedContainer {
        container,
        termination,
        log_part,
    })
}

/// Adds to the snapshot the reasons why containers failed, from their logs. For a failed SST it
/// also reads the logs of possible donors, because only the donor logs the reason.
pub(crate) async fn add_failure_reasons(
    api: &Api,
    snapshot: &mut Snapshot,
    failed_runs: Vec<FailedRunLog>,
    limit: Duration,
    permits: Option<&Semaphore>,
) {
    snapshot.last_start_outcomes = parse_last_start_outcomes(snapshot, &failed_runs);
    snapshot.certificate_errors =
        read_certificate_errors(api, snapshot, &failed_runs, limit, permits).await;
    let mut starts: Vec<FailingContainer> = failed_runs
        .iter()
        .map(|run_log| parse_failing_container(snapshot, run_log))
        .collect();

    let transfer_failed = |start: &FailingContainer| {
        matches!(
            &start.failure,
            Fact::Known(Some(StartFailure {
                cause: Some(LoggedFailureCause::SstFailed),
                ..
            }))
        )
    };
    let start_times: Vec<_> = failed_runs
        .iter()
        .zip(&starts)
        .filter(|(_, start)| transfer_failed(start))
        .map(|(run, _)| run.started_at)
        .collect();

    if !start_times.is_empty()
        && let Some(failure) = search_donor_logs(
            api,
            snapshot,
            start_times.into_iter().flatten().min(),
            limit,
            permits,
        )
        .await
    {
        for start in starts.iter_mut().filter(|start| transfer_failed(start)) {
            start.failure = Fact::Known(Some(failure.clone()));
        }
    }

    for start in read_aborted_servers(api, snapshot, limit, permits).await {
        starts.retain(|it| it.pod != start.pod);
        starts.push(start);
    }
    let namespace = &snapshot.target.namespace;
    join_all(starts.iter_mut().map(async |start| {
        start.named_variable = Box::pin(trace_variable(api, namespace, start, limit)).await;
    }))
    .await;
    snapshot.failing_containers = starts;
    snapshot.pending_starts = read_pending_starts(api, snapshot, limit, permits).await;
}

/// Reads the pod and its Secrets only if the error has a word that may be a variable.
async fn trace_variable(
    api: &Api,
    namespace: &str,
    start: &FailingContainer,
    limit: Duration,
) -> Option<NamedVariable> {
    let line = &start.failure.known()?.as_ref()?.log_line;
    NamedVariable::names_in(line).next()?;
    let pod = read_or_null(api, ResourceKind::Pods, namespace, &start.pod, limit).await;
    let pod_spec = &pod.known()?["spec"];
    let container = containers_of(pod_spec).find(|it| it["name"] == start.container)?;
    let find = |data: &mut ReferencedData| {
        let mut environment = ContainerEnvironment {
            pod_spec,
            container,
            data,
            running: None,
        };
        NamedVariable::names_in(line).find_map(|name| {
            let value = environment.variable(name)?;
            Some(NamedVariable {
                name: name.to_owned(),
                lacks_value: value.known_text() == Some("") && NamedVariable::is_demanded_by(line),
                origin: value.origin,
            })
        })
    };
    resolve_with_data(api, namespace, &mut ReferencedData::default(), limit, find).await
}

async fn read_pending_starts(
    api: &Api,
    snapshot: &Snapshot,
    limit: Duration,
    permits: Option<&Semaphore>,
) -> BTreeMap<Ordinal, PendingStart> {
    let reads = snapshot.members.keys().map(|member| async move {
        let mut start = PendingStart::find(snapshot, *member)?;
        let container = container_ref(snapshot, &snapshot.pod_name(*member), &start.container);
        let log = read_log_with_timeout(api, &container, LogPart::Latest, limit, permits).await;
        start.last_line = log.known().and_then(|log| LastLogLine::parse(log));
        Some((*member, start))
    });
    join_all(reads).await.into_iter().flatten().collect()
}

/// A start script may wait for minutes for a server that has failed in the background.
async fn read_aborted_servers(
    api: &Api,
    snapshot: &Snapshot,
    limit: Duration,
    permits: Option<&Semaphore>,
) -> Vec<FailingContainer> {
    let reads = snapshot.members.iter().map(|(ordinal, member)| async move {
        member
            .data_dir
            .known()
            .filter(|it| it.process == ServerProcess::NotRunning)?;
        let pod = PodRef::for_member(snapshot, *ordinal);
        let log = read_log_with_timeout(api, &pod, LogPart::Latest, limit, permits).await;
        log.known()?
            .lines()
            .rev()
            .take(5)
            .find(|it| it.ends_with("[ERROR] Aborting"))?;
        Some(parse_failing_container(
            snapshot,
            &FailedRunLog {
                ordinal: *ordinal,
                container: pod.container,
                started_at: None,
                log,
            },
        ))
    });
    join_all(reads).await.into_iter().flatten().collect()
}

/// A rejected member tries for half a minute or for ever, so the log of its present run is read too.
async fn read_certificate_errors(
    api: &Api,
    snapshot: &Snapshot,
    failed_runs: &[FailedRunLog],
    limit: Duration,
    permits: Option<&Semaphore>,
) -> BTreeMap<Ordinal, String> {
    let reads = snapshot.members.iter().map(|(ordinal, member)| async move {
        let log = match server_availability(snapshot, *ordinal) {
            ServerAvailability::Down => failed_runs
                .iter()
                .find(|run| run.ordinal == *ordinal)?
                .log
                .clone(),
            ServerAvailability::NotAcceptingSql => {
                (member.data_dir.known())
                    .filter(|disk| disk.certificate.is_some() && disk.sst_process.is_none())?;
                let pod = PodRef::for_member(snapshot, *ordinal);
                read_log_with_timeout(api, &pod, LogPart::Latest, limit, permits).await
            }
            _ => return None,
        };
        Some((*ordinal, find_join_certificate_error(log.known()?)?))
    });
    join_all(reads).await.into_iter().flatten().collect()
}

fn parse_failing_container(snapshot: &Snapshot, run_log: &FailedRunLog) -> FailingContainer {
    FailingContainer {
        pod: snapshot.pod_name(run_log.ordinal),
        container: run_log.container.clone(),
        job: None,
        named_variable: None,
        denied_login: run_log
            .log
            .known()
            .and_then(|log| DeniedLogin::find_repeated(log)),
        replication_error: (run_log.log.known()).and_then(|log| parse_replication_error(log)),
        failure: run_log.log.clone().map(|log| parse_start_failure(&log)),
    }
}

/// Searches the servers' logs, from the time `since`, for the cause of a failed SST.
async fn search_donor_logs(
    api: &Api,
    snapshot: &Snapshot,
    since: Option<Timestamp>,
    limit: Duration,
    permits: Option<&Semaphore>,
) -> Option<StartFailure> {
    let container = &snapshot.target_workload().pod_layout.server_container;
    let part = since.map_or(LogPart::Latest, LogPart::Since);
    let donors = snapshot
        .members
        .iter()
        .filter(|(_, member)| member.server.as_result().is_ok());
    let reads = donors.map(|(ordinal, _)| async move {
        let pod = snapshot.pod_name(*ordinal);
        let log = read_log_with_timeout(
            api,
            &container_ref(snapshot, &pod, container),
            part,
            limit,
            permits,
        )
        .await;
        let (cause, log_line) = find_cause_in_donor_log(log.known()?)?;
        Some(StartFailure {
            cause: Some(cause),
            log_line,
            logged_by_pod: Some(pod),
        })
    });
    join_all(reads).await.into_iter().flatten().next()
}

/// Parses from the logs how the latest run of each crashed Galera member ended. The result is empty
/// if the cluster has no primary component.
///
/// Only the log shows whether a crashed member is ahead of the primary component, in which case its
/// next start may erase data.
fn parse_last_start_outcomes(
    snapshot: &Snapshot,
    failed_runs: &[FailedRunLog],
) -> BTreeMap<Ordinal, Fact<Option<LastStartOutcome>>> {
    if GaleraComponents::from_snapshot(snapshot)
        .primary_components()
        .next()
        .is_none()
    {
        return BTreeMap::new();
    }

    let database = &snapshot.target_workload().pod_layout.server_container;
    let is_stopped_server = |run_log: &&FailedRunLog| {
        run_log.container == *database
            && snapshot.members[&run_log.ordinal]
                .data_dir
                .as_result()
                .is_err()
    };
    failed_runs
        .iter()
        .filter(is_stopped_server)
        .map(|run_log| {
            (
                run_log.ordinal,
                run_log.log.clone().map(|log| parse_last_start(&log)),
            )
        })
        .collect()
}
