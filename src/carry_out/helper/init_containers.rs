//! Helper pods that an init container of the pod template keeps from starting.

use crate::api::PodRef;
use crate::api::pod_log::{LogPart, read_log_tail};
use crate::decide::helper::{HELPER_CONTAINER, Helper};
use crate::model::fact::Fact;
use crate::model::kubernetes::Pod;
use crate::model::snapshot::Snapshot;
use crate::model::start_failure::{log_message_suffix, parse_start_failure};

use super::{HelperPodError, HelperRunner, LOG_LINES};

impl HelperRunner<'_> {
    /// Describes the log of the init container that blocks the pod, as the end of a sentence. Empty
    /// if none blocks it.
    pub(super) async fn describe_init_log(&self, pod: Option<&Pod>) -> String {
        let Some((pod, init)) =
            pod.and_then(|pod| Some((pod, pod.blocking_init_container(HELPER_CONTAINER)?)))
        else {
            return String::new();
        };

        let container = PodRef {
            namespace: self.namespace.to_owned(),
            name: pod.name.clone(),
            container: init.name.clone(),
        };
        let log = read_log_tail(self.api, &container, LogPart::Latest, LOG_LINES).await;
        log_message_suffix(&log.map(|log| parse_start_failure(&log)))
    }

    /// Like [`Self::describe_init_log`], for a pod that is no longer waited for. Also records
    /// whether an init container was the cause.
    pub(super) async fn note_blocked_start(&self, helper: &Helper, pod: Option<&Pod>) -> String {
        if pod.is_some_and(|pod| pod.blocking_init_container(HELPER_CONTAINER).is_some()) {
            self.blocked_by_init
                .borrow_mut()
                .insert(helper.name.clone());
        }
        self.describe_init_log(pod).await
    }

    /// Runs a helper to its end, and returns its log. If an init container blocks it, it runs once
    /// more under the host name of the first ordinal, which waits for no other member.
    pub(super) async fn run_with_host_name_fallback(
        &self,
        helper: &Helper,
        snapshot: &Snapshot,
    ) -> Result<Fact<String>, HelperPodError> {
        let result = self.with_pod(helper, |pod| self.read_log(pod)).await;

        let was_blocked = self.blocked_by_init.borrow_mut().remove(&helper.name);
        match helper
            .with_first_host_name(snapshot)
            .filter(|_| was_blocked)
        {
            Some(renamed) => self.with_pod(&renamed, |pod| self.read_log(pod)).await,
            None => result,
        }
    }
}
