//! An init container that fails while no member runs, depending on the host name of its pod.

use serde_json::{Value, json};

use super::super::server::{Answer, Request};
use super::{Asked, Cluster};

const NAME: &str = "wait-for-member";

impl Cluster {
    /// Whether the init container fails in a helper or bootstrap pod with this spec.
    pub(super) fn init_fails_in(&self, spec: &Value) -> bool {
        self.init_fails_as
            .iter()
            .any(|host| spec["hostname"] == *host)
    }

    /// Replaces the status of a pod in which the init container fails.
    pub(super) fn fail_init_container(&self, pod: &mut Value) {
        if !self.init_fails_in(&pod["spec"]) {
            return;
        }

        let status = |name: &Value, state: Value| json!([{"name": name, "image": self.image, "imageID": "", "state": state}]);
        let failed = json!({"terminated": {"exitCode": 2, "reason": "Error"}});
        let waiting = json!({"waiting": {"reason": "PodInitializing"}});
        pod["spec"]["initContainers"] = json!([{"name": NAME, "image": self.image}]);
        pod["status"] = json!({
            "phase": "Failed",
            "initContainerStatuses": status(&json!(NAME), failed),
            "containerStatuses": status(&pod["spec"]["containers"][0]["name"], waiting),
        });
    }
}

/// The response to a request for the log of that container.
pub(super) fn answer(asked: &Asked, request: &Request) -> Option<Answer> {
    let is_its_log = asked.resource == "pods/log" && request.query("container") == Some(NAME);
    is_its_log.then_some(Answer::Page(200, "no member is Ready\n"))
}
