//! Jobs by which mariadb-operator creates or recovers a cluster. While one fails, the object only shows that the operator is busy.

use std::time::Duration;

use futures::future::join_all;
use jiff::Timestamp;

use crate::api::objects::{Pods, Scope, list_pods};
use crate::api::{Api, PodRef};
use crate::model::fact::Fact;
use crate::model::kubernetes::Pod;
use crate::model::names::Ordinal;
use crate::model::operator::OperatorView;
use crate::model::snapshot::Snapshot;
use crate::model::start_failure::{FailedStart, start_failure};

use super::depth::within;
use super::logs::{end_of, failed_run};

/// The failing Jobs of one `MariaDB` object. No request is sent while the object is Ready.
pub async fn failing(
    api: &Api,
    view: &OperatorView,
    now: Timestamp,
    limit: Duration,
) -> Vec<FailedStart> {
    if view
        .status
        .condition("Ready")
        .is_some_and(|ready| ready.holds == Some(true))
    {
        return Vec::new();
    }
    let of_pods = (0..view.spec.replicas).map(|ordinal| Ordinal(ordinal).pod(&view.name));
    let of_pods = of_pods.flat_map(|pod| [format!("{pod}-recovery"), format!("{pod}-pb-init")]);
    let jobs: Vec<String> = [format!("{}-init", view.name)]
        .into_iter()
        .chain(of_pods)
        .collect();
    let selector = format!("job-name in ({})", jobs.join(","));
    let listed = async {
        let found = list_pods(
            api,
            Scope::Namespace(&view.namespace),
            &Pods::Selected(&selector),
        )
        .await;
        Fact::Known(
            found
                .map(|mut found| found.remove(&view.namespace).unwrap_or_default())
                .unwrap_or_default(),
        )
    };
    let Fact::Known(pods) = within(limit, listed).await else {
        return Vec::new();
    };
    let pods: Vec<Pod> = pods.into_iter().map(|owned| owned.pod).collect();
    let reads = jobs
        .iter()
        .filter_map(|job| Some((job, last_failed(job, &pods)?)))
        .filter_map(|(job, pod)| {
            let run = pod
                .init_containers
                .iter()
                .chain(&pod.containers)
                .find_map(|container| failed_run(container, now))?;
            Some(async move {
                let container = run.container.name.clone();
                let place = PodRef {
                    namespace: view.namespace.clone(),
                    name: pod.name.clone(),
                    container: container.clone(),
                };
                let log = end_of(api, &place, run.part, limit, None).await;
                FailedStart {
                    pod: pod.name.clone(),
                    container,
                    job: Some(job.clone()),
                    failure: log.map(|log| start_failure(&log)),
                }
            })
        });
    join_all(reads).await
}

/// Adds the failing Jobs to a cluster that an operator manages.
pub async fn tell(api: &Api, seen: &mut Snapshot, limit: Duration) {
    let operator = seen
        .objects
        .manager
        .operator()
        .filter(|operator| operator.owns);
    let Some(view) = operator.and_then(|operator| operator.view.known().ok()) else {
        return;
    };
    let failed = failing(api, view, seen.taken, limit).await;
    seen.failed_starts.extend(failed);
}

/// The newest pod of a Job, unless one of its pods has succeeded.
fn last_failed<'a>(job: &str, pods: &'a [Pod]) -> Option<&'a Pod> {
    let own = || {
        pods.iter().filter(|pod| {
            pod.name
                .rsplit_once('-')
                .is_some_and(|(name, _)| name == job)
        })
    };
    if own().any(|pod| pod.phase == "Succeeded") {
        None
    } else {
        own().max_by_key(|pod| pod.created)
    }
}
