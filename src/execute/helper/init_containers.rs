//! Helper pods that an init container of the pod template keeps from starting.

use api::PodRef;
use api::exec::pod_log::{LogPart, read_log_tail};
use diagnose::manifests::helper::{HELPER_CONTAINER_NAME, Helper};
use model::cluster::snapshot::Snapshot;
use model::containers::start_failure::{log_message_suffix, parse_start_failure};
use model::fact::Fact;
use model::kubernetes::Pod;

use super::{HelperPodError, HelperRunner, LOG_LINES};

impl HelperRunner<'_> {
    /// Describes why an init container blocks the pod, based on that container's log. The text is
    /// meant to be appended to an error message. It is empty if no init container blocks the pod.
    pub(super) async fn describe_init_log(&self, pod: Option<&Pod>) -> String {
        let Some((pod, init)) =
            pod.and_then(|pod| Some((pod, pod.blocking_init_container(HELPER_CONTAINER_NAME)?)))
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

    /// Records that an init container keeps a helper pod from starting, if that is the case.
    /// Returns a description of that container's log, to be appended to the error message.
    pub(super) async fn record_blocked_start(&self, helper: &Helper, pod: Option<&Pod>) -> String {
        if pod.is_some_and(|pod| pod.blocking_init_container(HELPER_CONTAINER_NAME).is_some()) {
            self.jobs_blocked_by_init_container
                .borrow_mut()
                .insert(helper.name.clone());
        }
        self.describe_init_log(pod).await
    }

    /// Runs a helper pod to its end, and returns its log. If an init container blocks the pod, it
    /// is retried with the host name of the first member. With that name, init containers do not
    /// wait for other members.
    pub(super) async fn run_with_host_name_fallback(
        &self,
        helper: &Helper,
        snapshot: &Snapshot,
    ) -> Result<Fact<String>, HelperPodError> {
        let result = self.with_helper_pod(helper, |pod| self.read_log(pod)).await;

        let was_blocked = self
            .jobs_blocked_by_init_container
            .borrow_mut()
            .remove(&helper.name);
        match helper
            .with_host_name_of_first_pod(snapshot)
            .filter(|_| was_blocked)
        {
            Some(renamed) => {
                self.with_helper_pod(&renamed, |pod| self.read_log(pod))
                    .await
            }
            None => result,
        }
    }
}
