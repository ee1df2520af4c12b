//! Waiting for a Job that makes or restores a backup.

use std::time::Duration;

use serde_json::Value;
use tokio::time::{Instant, sleep};

use crate::api::pod_log::{LogPart, log_end};
use crate::api::writes::{Denied, Resource, read, read_all, read_labelled};
use crate::api::{Api, PodRef};
use crate::decide::helper::variables::list;
use crate::decide::schedules::on_demand::MAX_OBJECT_NAME;
use crate::failure::{Failure, Kind};
use crate::model::fact::Why;
use crate::model::job::{JobEnd, is_owned_by};

/// How long mariadb-operator may take to create a Job.
pub(super) const START_TIMEOUT: Duration = Duration::from_secs(60);
/// A pod usually waits a few seconds for its volume.
const PENDING_GRACE: Duration = Duration::from_secs(20);
const LOG_LINES: i64 = 4;

#[derive(Debug, thiserror::Error)]
pub enum JobError {
    #[error("{}", Why::from(.0.clone()))]
    Api(Denied),
    #[error("the Job {job} failed: {reason}")]
    Failed { job: String, reason: String },
    #[error("{0} was deleted")]
    Deleted(String),
    #[error("mariadb-operator has not begun it within {} s: {}", START_TIMEOUT.as_secs(), .0)]
    NotStarted(String),
    #[error(
        "the name of a new object has at most {MAX_OBJECT_NAME} characters, because its Jobs get a time stamp"
    )]
    LongName,
    #[error("the snapshot failed: {0}")]
    Snapshot(String),
    #[error("{object} is for {owner}, and not for {cluster}")]
    OtherCluster {
        object: String,
        owner: String,
        cluster: String,
    },
}

impl From<Denied> for JobError {
    fn from(denied: Denied) -> Self {
        Self::Api(denied)
    }
}

impl From<JobError> for Failure {
    fn from(error: JobError) -> Self {
        let kind = match error {
            JobError::Api(Denied::Forbidden(_)) => Kind::Forbidden,
            JobError::LongName => Kind::Usage,
            _ => Kind::Other,
        };
        Self::new(kind, error.to_string())
    }
}

/// A field of the metadata that the API server sets in every object.
pub(super) fn metadata<'a>(object: &'a Value, field: &str) -> &'a str {
    object["metadata"][field].as_str().unwrap_or_default()
}

/// The Jobs of one namespace.
#[derive(Clone, Copy)]
pub struct Jobs<'a> {
    pub api: &'a Api,
    pub namespace: &'a str,
    pub check_interval: Duration,
}

impl Jobs<'_> {
    /// The object of this name, if there is one and the API server knows its kind.
    pub async fn find(&self, resource: Resource, name: &str) -> Result<Option<Value>, Denied> {
        match read(self.api, resource, self.namespace, name).await {
            Err(Denied::Gone) => Ok(None),
            found => found.map(Some),
        }
    }

    pub(super) async fn owned_by(&self, owner: &Value) -> Result<Vec<Value>, Denied> {
        let mut jobs = read_all(self.api, Resource::Jobs, self.namespace).await?;
        jobs.retain(|job| is_owned_by(job, owner));
        Ok(jobs)
    }

    /// Waits until the operator has created a Job for `owner` that is not among `earlier`.
    pub(super) async fn await_created(
        &self,
        resource: Resource,
        owner: &Value,
        earlier: &[Value],
    ) -> Result<String, JobError> {
        let is_new = |job: &&Value| {
            !earlier
                .iter()
                .any(|old| metadata(old, "uid") == metadata(job, "uid"))
        };
        let began = Instant::now();
        while began.elapsed() < START_TIMEOUT {
            if let Some(job) = self.owned_by(owner).await?.iter().find(is_new) {
                return Ok(metadata(job, "name").to_owned());
            }
            sleep(self.check_interval).await;
        }
        Err(self.explain_not_started(resource, owner).await)
    }

    pub(super) async fn explain_not_started(&self, resource: Resource, owner: &Value) -> JobError {
        let current = self.find(resource, metadata(owner, "name")).await;
        let message = current.ok().flatten().and_then(|object| {
            let last = list(&object["status"]["conditions"]).last()?;
            last["message"].as_str().map(str::to_owned)
        });
        JobError::NotStarted(message.unwrap_or_else(|| "it gives no reason".to_owned()))
    }

    /// Waits until the Job has succeeded, and reports what delays it.
    pub async fn await_success(
        &self,
        name: &str,
        report_progress: &mut impl FnMut(&str),
    ) -> Result<(), JobError> {
        report_progress(&format!("the Job {name} is running"));
        let began = Instant::now();
        let mut last_problem = None;
        loop {
            let job = self.find(Resource::Jobs, name).await?;
            let job = job.ok_or_else(|| JobError::Deleted(format!("the Job {name}")))?;
            let end = JobEnd::of(&job);
            if end == Some(JobEnd::Succeeded) {
                return Ok(());
            }

            // Kubernetes may delete the pod, and so its log, when the Job fails.
            let problem = self
                .pod_problem(&job, began.elapsed() > PENDING_GRACE)
                .await;
            if let Some(JobEnd::Failed(of_job)) = end {
                let reason = match problem.or(last_problem) {
                    Some(problem) => format!("{of_job}: {problem}"),
                    None => of_job,
                };
                return Err(JobError::Failed {
                    job: name.to_owned(),
                    reason,
                });
            }
            if let Some(problem) = problem.filter(|new| last_problem.as_ref() != Some(new)) {
                report_progress(&format!("the Job has not succeeded yet: {problem}"));
                last_problem = Some(problem);
            }
            sleep(self.check_interval).await;
        }
    }

    /// Why the newest pod of a Job has failed or, if `is_overdue`, does not start.
    async fn pod_problem(&self, job: &Value, is_overdue: bool) -> Option<String> {
        let selector = format!("controller-uid={}", metadata(job, "uid"));
        let pods = read_labelled(self.api, Resource::Pods, self.namespace, &selector).await;
        let pods = pods.ok()?;
        let Some(pod) = pods
            .iter()
            .max_by_key(|pod| metadata(pod, "creationTimestamp"))
        else {
            let name = metadata(job, "name");
            return (is_overdue && JobEnd::of(job).is_none())
                .then(|| format!("it has no pod, and `kubectl describe job {name}` shows why"));
        };
        let status = &pod["status"];
        let containers =
            || list(&status["initContainerStatuses"]).chain(list(&status["containerStatuses"]));

        let has_failed = |container: &&Value| {
            let exit_code = |state: &str| container[state]["terminated"]["exitCode"].as_i64();
            exit_code("state")
                .or_else(|| exit_code("lastState"))
                .is_some_and(|code| code != 0)
        };
        if let Some(container) = containers().find(has_failed) {
            let pod = PodRef {
                namespace: self.namespace.to_owned(),
                name: metadata(pod, "name").to_owned(),
                container: container["name"].as_str()?.to_owned(),
            };
            let is_running = container["state"]["running"].is_object();
            let part = if is_running {
                LogPart::Previous
            } else {
                LogPart::Latest
            };
            let log = log_end(self.api, &pod, part, LOG_LINES).await;
            let lines: Vec<&str> = log.known().ok()?.lines().collect();
            return (!lines.is_empty()).then(|| lines.join("; "));
        }

        let unscheduled = list(&status["conditions"]).filter(|it| it["type"] == "PodScheduled");
        let waiting = containers().map(|container| &container["state"]["waiting"]);
        let message = unscheduled
            .chain(waiting)
            .find_map(|it| it["message"].as_str());
        message.filter(|_| is_overdue).map(str::to_owned)
    }
}
