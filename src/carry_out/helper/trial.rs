//! Runs the start program of the StatefulSet without its data: whether the bootstrap switch would reach the server.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::decide::helper::switch::reached;
use crate::decide::helper::{CONTAINER, Helper, TrialResult};
use crate::model::fact::{Fact, Why};

use super::progress::{HelperProgress, progress};
use super::{CreatedJob, Helpers, START_LIMIT, unread};

/// How long a start program may take to start its server.
const TRIAL_LIMIT: Duration = Duration::from_secs(60);

impl Helpers<'_> {
    /// Runs the start program once, and watches its log until it shows whether the server got the option.
    ///
    /// # Errors
    /// The result is unknown.
    pub async fn try_start(&self, helper: &Helper) -> Result<TrialResult, Why> {
        let made = self.make(helper).await?;
        let trial = self.watch_trial(&made).await;
        // It has no data.
        self.dismiss(&made).await;
        trial
    }

    async fn watch_trial(&self, made: &CreatedJob) -> Result<TrialResult, Why> {
        let (began, mut ran) = (Instant::now(), None);
        loop {
            let pod = self.pod_of(made).await.map_err(unread)?;
            let state = pod.as_ref().map_or(
                HelperProgress::Waits("its pod was not created yet".to_owned()),
                progress,
            );
            match (state, pod) {
                (HelperProgress::Fails(why), Some(pod))
                    if pod.blocking_init_container(CONTAINER).is_some() =>
                {
                    return Ok(TrialResult::InitFailed(
                        why + &self.init_log(Some(&pod)).await,
                    ));
                }
                (HelperProgress::Fails(why), _) => return Ok(TrialResult::Missed(why)),
                (HelperProgress::Waits(why), pod) if began.elapsed() >= START_LIMIT => {
                    return Ok(TrialResult::Unclear(
                        why + &self.init_log(pod.as_ref()).await,
                    ));
                }
                (HelperProgress::Waits(_), _) | (_, None) => {}
                (state, Some(pod)) => {
                    let log = match self.log(pod).await {
                        Fact::Known(log) => log,
                        Fact::Unknown(why @ Why::Forbidden(_)) => return Err(why),
                        Fact::Unknown(_) => String::new(),
                    };
                    if let Some(reached) = reached(&log) {
                        return Ok(
                            reached.map_or_else(TrialResult::Missed, |()| TrialResult::Reached)
                        );
                    }
                    let since: &mut Instant = ran.get_or_insert_with(Instant::now);
                    let limit = if matches!(state, HelperProgress::Ended) {
                        self.check
                    } else {
                        TRIAL_LIMIT
                    };
                    if since.elapsed() > limit {
                        let said = log.lines().map(str::trim).rfind(|line| !line.is_empty());
                        return Ok(TrialResult::Unclear(said.map_or_else(
                            || "no output".to_owned(),
                            |said| format!("last output: {said}"),
                        )));
                    }
                }
            }
            sleep(self.check).await;
        }
    }
}
