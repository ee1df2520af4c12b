//! Runs the start program of the StatefulSet without its data, to test whether the bootstrap option
//! would reach the server.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::decide::helper::server_option::trial_result_from_log;
use crate::decide::helper::{HELPER_CONTAINER, Helper, TrialResult};
use crate::model::fact::{Fact, Why};

use super::progress::{HelperPodState, helper_pod_state};
use super::{CreatedJob, HelperPodError, HelperRunner, START_TIMEOUT};

/// How long a start program may take to start its server.
const TRIAL_START_TIMEOUT: Duration = Duration::from_secs(60);

impl HelperRunner<'_> {
    /// Runs the start program once, and watches its log until it shows whether the server got the
    /// option. Fails only if the result is unknown.
    pub async fn run_trial_start(&self, helper: &Helper) -> Result<TrialResult, HelperPodError> {
        let created_job = self.create_job(helper).await?;
        let trial = self.watch_trial(&created_job).await;
        // The pod mounts no data, so there is no need to wait for its removal.
        self.remove_without_waiting(&created_job).await;
        trial
    }

    async fn watch_trial(&self, created_job: &CreatedJob) -> Result<TrialResult, HelperPodError> {
        let started_at = Instant::now();
        let mut running_since = None;
        loop {
            let pod = self
                .find_job_pod(created_job)
                .await
                .map_err(HelperPodError::PodsNotListed)?;
            let state = pod.as_ref().map_or(
                HelperPodState::Pending("its pod was not created yet".to_owned()),
                helper_pod_state,
            );

            match (state, pod) {
                (HelperPodState::CannotStart(why), Some(pod))
                    if pod.blocking_init_container(HELPER_CONTAINER).is_some() =>
                {
                    return Ok(TrialResult::InitFailed(
                        why + &self.describe_init_log(Some(&pod)).await,
                    ));
                }
                (HelperPodState::CannotStart(why), _) => {
                    return Ok(TrialResult::OptionNotRead(why));
                }
                (HelperPodState::Pending(why), pod) if started_at.elapsed() >= START_TIMEOUT => {
                    return Ok(TrialResult::Inconclusive(
                        why + &self.describe_init_log(pod.as_ref()).await,
                    ));
                }
                (HelperPodState::Pending(_), _) | (_, None) => {}
                (state, Some(pod)) => {
                    let log = match self.read_log(pod).await {
                        Fact::Known(log) => log,
                        Fact::Unknown(why @ Why::Forbidden(_)) => {
                            return Err(HelperPodError::LogUnknown(why));
                        }
                        Fact::Unknown(_) => String::new(),
                    };
                    if let Some(result) = trial_result_from_log(&log) {
                        return Ok(result);
                    }

                    let since: &mut Instant = running_since.get_or_insert_with(Instant::now);
                    let limit = if matches!(state, HelperPodState::Ended) {
                        self.check_interval
                    } else {
                        TRIAL_START_TIMEOUT
                    };
                    if since.elapsed() > limit {
                        let last_line = log.lines().map(str::trim).rfind(|line| !line.is_empty());
                        return Ok(TrialResult::Inconclusive(last_line.map_or_else(
                            || "no output".to_owned(),
                            |last_line| format!("last output: {last_line}"),
                        )));
                    }
                }
            }

            sleep(self.check_interval).await;
        }
    }
}
