//! An init container that fails while no member runs, depending on the host name of its pod.

use serde_json::{Value, json};

use super::super::server::{FakeResponse, Request};
use super::{ApiCall, SimCluster};

const INIT_CONTAINER_NAME: &str = "wait-for-member";

impl SimCluster {
    /// Whether the init container fails in a helper or bootstrap pod with this spec.
    pub(super) fn init_fails_in(&self, spec: &Value) -> bool {
        self.failing_init_hosts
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
        pod["spec"]["initContainers"] = json!([{"name": INIT_CONTAINER_NAME, "image": self.image}]);
        pod["status"] = json!({
            "phase": "Failed",
            "initContainerStatuses": status(&json!(INIT_CONTAINER_NAME), failed),
            "containerStatuses": status(&pod["spec"]["containers"][0]["name"], waiting),
        });
    }
}

/// Responds to a request for the init container's log. Returns `None` for other requests.
pub(super) fn handle_log_request(api_call: &ApiCall, request: &Request) -> Option<FakeResponse> {
    let is_its_log = api_call.resource == "pods/log"
        && request.query_param("container") == Some(INIT_CONTAINER_NAME);
    is_its_log.then_some(FakeResponse::Text(200, "no member is Ready\n"))
}
