//! Jobs by which mariadb-operator creates or recovers a cluster. While one fails, the object only
//! shows that the operator is busy.

use std::time::Duration;

use futures::future::join_all;
use jiff::Timestamp;

use api::objects::{NamespaceScope, PodFilter, list_pods};
use api::{Api, PodRef};
use model::cluster::failing_container::FailingContainer;
use model::cluster::snapshot::Snapshot;
use model::containers::start_failure::parse_start_failure;
use model::fact::Fact;
use model::kubernetes::Pod;
use model::names::Ordinal;
use model::operator::MariaDbObject;

use super::failure_logs::{last_failed_run, read_log_with_timeout};
use crate::options::unknown_on_timeout;

/// Finds the failing Jobs of one `MariaDB` object. No request is sent while the object is Ready.
pub(crate) async fn find_failing_jobs(
    api: &Api,
    view: &MariaDbObject,
    now: Timestamp,
    limit: Duration,
) -> Vec<FailingContainer> {
    if view
        .status
        .condition("Ready")
        .is_some_and(|ready| ready.status == Some(true))
    {
        return Vec::new();
    }

    let pod_names = (0..view.spec.replicas).map(|ordinal| Ordinal::of(&view.name, ordinal).name());
    let pod_jobs = pod_names.flat_map(|pod| [format!("{pod}-recovery"), format!("{pod}-pb-init")]);
    let jobs: Vec<String> = [format!("{}-init", view.name)]
        .into_iter()
        .chain(pod_jobs)
        .collect();
    let selector = format!("job-name in ({})", jobs.join(","));

    let listed = async {
        let found = list_pods(
            api,
            NamespaceScope::Namespace(&view.namespace),
            &PodFilter::LabelSelector(&selector),
        )
        .await;
        Fact::Known(
            found
                .map(|mut found| found.remove(&view.namespace).unwrap_or_default())
                .unwrap_or_default(),
        )
    };
    let Fact::Known(pods) = unknown_on_timeout(limit, listed).await else {
        return Vec::new();
    };

    let pods: Vec<Pod> = pods.into_iter().map(|owned| owned.pod).collect();
    let reads = jobs
        .iter()
        .filter_map(|job| Some((job, newest_unsuccessful_pod(job, &pods)?)))
        .filter_map(|(job, pod)| {
            let run = pod
                .init_containers
                .iter()
                .chain(&pod.containers)
                .find_map(|container| last_failed_run(container, now))?;
            Some(async move {
                let container = run.container.name.clone();
                let pod_ref = PodRef {
                    namespace: view.namespace.clone(),
                    name: pod.name.clone(),
                    container: container.clone(),
                };
                let log = read_log_with_timeout(api, &pod_ref, run.log_part, limit, None).await;
                FailingContainer {
                    named_variable: None,
                    denied_login: None,
                    replication_error: None,
                    pod: pod.name.clone(),
                    container,
                    job: Some(job.clone()),
                    failure: log.map(|log| parse_start_failure(&log)),
                }
            })
        });
    join_all(reads).await
}

/// Adds the failing Jobs to a cluster that an operator manages.
pub(crate) async fn add_failing_jobs(api: &Api, snapshot: &mut Snapshot, limit: Duration) {
    let operator = snapshot
        .operator()
        .filter(|operator| operator.owns_stateful_set);
    let Some(view) = operator.and_then(|operator| operator.mariadb_object.known()) else {
        return;
    };

    let failed = find_failing_jobs(api, view, snapshot.taken_at, limit).await;
    snapshot.failing_containers.extend(failed);
}

/// The newest pod of a Job, unless one of its pods has succeeded.
fn newest_unsuccessful_pod<'a>(job: &str, pods: &'a [Pod]) -> Option<&'a Pod> {
    let job_pods = || {
        pods.iter().filter(|pod| {
            pod.name
                .rsplit_once('-')
                .is_some_and(|(name, _)| name == job)
        })
    };
    if job_pods().any(|pod| pod.phase == "Succeeded") {
        None
    } else {
        job_pods().max_by_key(|pod| pod.created_at)
    }
}
