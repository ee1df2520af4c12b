//! Runs the start program of the StatefulSet without its data, to test whether the bootstrap option
//! would reach the server.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use diagnose::manifests::helper::server_option::parse_bootstrap_test_log;
use diagnose::manifests::helper::{BootstrapTestResult, HELPER_CONTAINER_NAME, Helper};
use model::fact::{Fact, Why};

use super::progress::{HelperPodState, helper_pod_state};
use super::{CreatedJob, HelperPodError, HelperRunner, START_TIMEOUT};

/// How long a pod's start command may take to launch the server, in the test of the bootstrap
/// option.
const BOOTSTRAP_OPTION_TEST_TIMEOUT: Duration = Duration::from_secs(60);

impl HelperRunner<'_> {
    /// Tests whether a pod's start command passes the bootstrap option on to the server. It runs
    /// that command in a helper pod, and reads the answer from the log. A negative answer is a
    /// normal result; this fails only if the test gave no answer.
    pub(crate) async fn test_bootstrap_option(
        &self,
        helper: &Helper,
    ) -> Result<BootstrapTestResult, HelperPodError> {
        let created_job = self.create_job(helper).await?;
        let trial = self.wait_for_option_test_result(&created_job).await;
        // The pod mounts no data, so there is no need to wait for its removal.
        self.remove_without_waiting(&created_job).await;
        trial
    }

    async fn wait_for_option_test_result(
        &self,
        created_job: &CreatedJob,
    ) -> Result<BootstrapTestResult, HelperPodError> {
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
                    if pod.blocking_init_container(HELPER_CONTAINER_NAME).is_some() =>
                {
                    return Ok(BootstrapTestResult::InitContainerFailed(
                        why + &self.describe_init_log(Some(&pod)).await,
                    ));
                }
                (HelperPodState::CannotStart(why), _) => {
                    return Ok(BootstrapTestResult::OptionNotRead(why));
                }
                (HelperPodState::Pending(why), pod) if started_at.elapsed() >= START_TIMEOUT => {
                    return Ok(BootstrapTestResult::Inconclusive(
                        why + &self.describe_init_log(pod.as_ref()).await,
                    ));
                }
                (HelperPodState::Pending(_), _) | (_, None) => {}
                (state, Some(pod)) => {
                    let log = match self.read_log(pod).await {
                        Fact::Known(log) => log,
                        Fact::Unknown(why @ Why::Forbidden(_)) => {
                            return Err(HelperPodError::LogUnreadable(why));
                        }
                        Fact::Unknown(_) => String::new(),
                    };
                    if let Some(result) = parse_bootstrap_test_log(&log) {
                        return Ok(result);
                    }

                    let since: &mut Instant = running_since.get_or_insert_with(Instant::now);
                    let limit = if matches!(state, HelperPodState::Ended) {
                        self.poll_interval
                    } else {
                        BOOTSTRAP_OPTION_TEST_TIMEOUT
                    };
                    if since.elapsed() > limit {
                        let last_line = log.lines().map(str::trim).rfind(|line| !line.is_empty());
                        return Ok(BootstrapTestResult::Inconclusive(last_line.map_or_else(
                            || "no output".to_owned(),
                            |last_line| format!("last output: {last_line}"),
                        )));
                    }
                }
            }

            sleep(self.poll_interval).await;
        }
    }
}
