//! The waits for a helper pod to start and to end.

use std::time::Duration;

use serde_json::Value;
use tokio::time::{Instant, sleep, timeout};

use api::PodRef;
use api::objects::{NamespaceScope, list_events};
use diagnose::manifests::helper::{HELPER_CONTAINER_NAME, Helper, HelperKind};
use diagnose::servers::progress::pod_setup::setup_wait;
use model::kubernetes::Pod;
use observe::progress::{SAMPLE_INTERVAL, while_progressing};

use super::error::HelperPodError;
use super::progress::{HelperPodState, has_job_ended, helper_pod_state, is_volume_node_missing};
use super::{CreatedJob, HelperRunner};

/// The time limit for the start of a helper pod on which Kubernetes is not seen to work.
pub(super) const START_TIMEOUT: Duration = Duration::from_secs(60);
/// The time limit for the start of a helper pod whose volume is on a node that no longer exists.
const MISSING_NODE_START_TIMEOUT: Duration = Duration::from_secs(15);
/// The least time for the start of a helper pod that may need a new volume or image.
const PROVISIONING_START_TIMEOUT: Duration = Duration::from_secs(300);

impl HelperRunner<'_> {
    /// Waits until a helper pod has reached the state that its kind requires. For example, a pod
    /// that reads files must be running, and a pod that recovers a position must have ended. A pod
    /// that receives a copy may be in either state.
    pub(super) async fn wait_until_usable(
        &self,
        helper: &Helper,
        job: &CreatedJob,
    ) -> Result<Pod, HelperPodError> {
        let pod = Box::pin(self.wait_for_start(helper, job)).await?;
        self.may_have_run_pod.set(true);
        let has_ended = matches!(helper_pod_state(&pod), HelperPodState::Ended);
        match helper.kind {
            HelperKind::Client
            | HelperKind::Inspect
            | HelperKind::BackupStorage
            | HelperKind::TemporaryServer
            | HelperKind::Maintenance
            | HelperKind::PurgeBinlogs => (!has_ended)
                .then_some(pod)
                .ok_or(HelperPodError::EndedEarly),
            HelperKind::ReceiveCopy => Ok(pod),
            _ if has_ended => Ok(pod),
            _ => self.wait_for_end(helper, job, &pod).await,
        }
    }

    async fn wait_for_start(
        &self,
        helper: &Helper,
        job: &CreatedJob,
    ) -> Result<Pod, HelperPodError> {
        let mut stage_began_at = Instant::now();
        let mut next_review = stage_began_at + MISSING_NODE_START_TIMEOUT;
        let (mut furthest_stage, mut reported_reason) = ((false, false), String::new());
        loop {
            let pod = self
                .find_job_pod(job)
                .await
                .map_err(HelperPodError::PodsNotListed)?;
            let reason = match pod.as_ref().map(|pod| (helper_pod_state(pod), pod)) {
                None if furthest_stage.0 => return Err(HelperPodError::Deleted),
                None => "its pod was not created yet".to_owned(),
                Some((HelperPodState::Running | HelperPodState::Ended, pod)) => {
                    return Ok(pod.clone());
                }
                Some((HelperPodState::CannotStart(reason), pod)) => {
                    let init_log = self.record_blocked_start(helper, Some(pod)).await;
                    return Err(HelperPodError::CannotStart { reason, init_log });
                }
                Some((HelperPodState::Pending(reason), pod)) => {
                    let stage = (pod.node.is_some(), pod.ip.is_some());
                    if stage > furthest_stage {
                        (furthest_stage, stage_began_at) = (stage, Instant::now());
                    }
                    reason
                }
            };

            if Instant::now() >= next_review {
                let (limit, reason) = self.start_limit(helper.kind, pod.as_ref(), reason).await;
                if stage_began_at.elapsed() >= limit {
                    let init_log = self.record_blocked_start(helper, pod.as_ref()).await;
                    return Err(HelperPodError::StartTimedOut {
                        limit,
                        reason,
                        init_log,
                    });
                }
                if limit > START_TIMEOUT
                    && stage_began_at.elapsed() > START_TIMEOUT / 2
                    && reason != reported_reason
                {
                    let (name, minutes) = (&helper.name, limit.as_secs() / 60);
                    self.api.log_notice(&format!(
                        "waiting up to {minutes} minutes for the helper pod {name}: {reason}"
                    ));
                    reported_reason = reason;
                }
                next_review = (Instant::now() + SAMPLE_INTERVAL).min(stage_began_at + limit);
            }
            sleep(self.poll_interval).await;
        }
    }

    /// How long a pod may be pending for `reason`, and that reason with what the events add.
    async fn start_limit(
        &self,
        kind: HelperKind,
        pod: Option<&Pod>,
        reason: String,
    ) -> (Duration, String) {
        let least = match kind {
            HelperKind::CheckImage
            | HelperKind::ReceiveCopy
            | HelperKind::BackupStorage
            | HelperKind::Maintenance
            | HelperKind::TemporaryServer => PROVISIONING_START_TIMEOUT,
            HelperKind::Inspect if is_volume_node_missing(&reason) => MISSING_NODE_START_TIMEOUT,
            _ => START_TIMEOUT,
        };
        let events = list_events(self.api, NamespaceScope::Namespace(self.namespace)).await;
        let events = events.map(|mut found| found.remove(self.namespace).unwrap_or_default());
        let events = events.known().map(Vec::as_slice);
        let Some(wait) = pod.and_then(|pod| setup_wait(pod, events)) else {
            return (least, reason);
        };
        let cause = wait.cause.map_or_else(String::new, |it| format!(" ({it})"));
        (
            wait.limit.min(kind.max_start_time()).max(least),
            reason + &cause,
        )
    }

    /// Whether the Job of an earlier command has ended, or has been pending for longer than that
    /// command would have waited.
    pub(super) async fn is_job_over(&self, helper: &Helper, job: &Value) -> bool {
        if has_job_ended(job) {
            return true;
        }
        let created_at = job["metadata"]["creationTimestamp"]
            .as_str()
            .unwrap_or_default()
            .parse::<jiff::Timestamp>();
        let is_older_than = |limit: Duration| {
            created_at
                .as_ref()
                .is_ok_and(|at| *at + limit + START_TIMEOUT < self.clock.now())
        };
        if !is_older_than(START_TIMEOUT) {
            return false;
        }

        let job = earlier_job(helper, job);
        let Ok(pod) = self.find_job_pod(&job).await else {
            return false;
        };
        match pod.as_ref().map(helper_pod_state) {
            Some(HelperPodState::Running | HelperPodState::Ended) => false,
            Some(HelperPodState::Pending(why)) => {
                is_older_than(self.start_limit(helper.kind, pod.as_ref(), why).await.0)
            }
            Some(HelperPodState::CannotStart(_)) | None => true,
        }
    }

    /// Waits for the pod of an earlier command's Job, if it runs.
    pub(super) async fn wait_for_earlier_pod(
        &self,
        helper: &Helper,
        job: &Value,
    ) -> Result<(), HelperPodError> {
        let job = earlier_job(helper, job);
        if let Ok(Some(pod)) = self.find_job_pod(&job).await
            && matches!(helper_pod_state(&pod), HelperPodState::Running)
            && let Err(HelperPodError::Stalled(stall)) = self.wait_for_end(helper, &job, &pod).await
        {
            return Err(HelperPodError::EarlierJobStalled {
                job: job.name,
                stall,
            });
        }
        Ok(())
    }

    /// Waits until a running helper pod has ended, or makes no more progress.
    pub(super) async fn wait_for_end(
        &self,
        helper: &Helper,
        job: &CreatedJob,
        pod: &Pod,
    ) -> Result<Pod, HelperPodError> {
        let ending = async {
            loop {
                match self.find_job_pod(job).await {
                    Ok(Some(pod)) if matches!(helper_pod_state(&pod), HelperPodState::Ended) => {
                        return Ok(pod);
                    }
                    Ok(Some(_)) => {}
                    // Evicted, or its node was drained: a Job makes no second one.
                    Ok(None) => return Err(HelperPodError::Deleted),
                    Err(failure) => return Err(HelperPodError::PodsNotListed(failure)),
                }
                sleep(self.poll_interval).await;
            }
        };

        let container = PodRef {
            namespace: self.namespace.to_owned(),
            name: pod.name.clone(),
            container: HELPER_CONTAINER_NAME.to_owned(),
        };
        let limit = helper.kind.max_run_time();
        let ended = timeout(
            limit,
            while_progressing(self.api, &container, Box::pin(ending)),
        )
        .await;
        ended.map_err(|_| HelperPodError::FinishTimedOut { limit })??
    }
}

fn earlier_job(helper: &Helper, job: &Value) -> CreatedJob {
    let uid = job["metadata"]["uid"].as_str().unwrap_or_default();
    CreatedJob {
        name: helper.name.clone(),
        uid: uid.to_owned(),
    }
}
