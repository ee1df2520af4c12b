//! Helper pods that an init container of the pod template keeps from starting.

use crate::api::PodRef;
use crate::api::pod_log::{LogPart, log_end};
use crate::decide::helper::{CONTAINER, Helper};
use crate::model::fact::{Fact, Why};
use crate::model::kubernetes::Pod;
use crate::model::snapshot::Snapshot;
use crate::model::start_failure::{describe_log, start_failure};

use super::{Helpers, LOG_LINES};

impl Helpers<'_> {
    /// What the log of the blocking init container shows, as the end of a sentence. Empty if no
    /// init container blocks the pod.
    pub(super) async fn init_log(&self, pod: Option<&Pod>) -> String {
        let Some((pod, init)) =
            pod.and_then(|pod| Some((pod, pod.blocking_init_container(CONTAINER)?)))
        else {
            return String::new();
        };

        let container = PodRef {
            namespace: self.namespace.to_owned(),
            name: pod.name.clone(),
            container: init.name.clone(),
        };
        let log = log_end(self.api, &container, LogPart::Latest, LOG_LINES).await;
        describe_log(&log.map(|log| start_failure(&log)))
    }

    /// [`Self::init_log`] for a pod that is given up. Remembers whether an init container was the cause.
    pub(super) async fn note_blocked_start(&self, helper: &Helper, pod: Option<&Pod>) -> String {
        if pod.is_some_and(|pod| pod.blocking_init_container(CONTAINER).is_some()) {
            self.blocked_by_init
                .borrow_mut()
                .insert(helper.name.clone());
        }
        self.init_log(pod).await
    }

    /// Runs a helper to its end, and returns its log. If an init container blocks it, it runs once
    /// more under the host name of the first ordinal, which waits for no other member.
    pub(super) async fn log_under_any_host_name(
        &self,
        helper: &Helper,
        snapshot: &Snapshot,
    ) -> Result<Fact<String>, Why> {
        let result = self.with_pod(helper, |pod| self.log(pod)).await;

        let was_blocked = self.blocked_by_init.borrow_mut().remove(&helper.name);
        match helper
            .under_first_host_name(snapshot)
            .filter(|_| was_blocked)
        {
            Some(renamed) => self.with_pod(&renamed, |pod| self.log(pod)).await,
            None => result,
        }
    }
}
