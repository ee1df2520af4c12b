//! When the controllers take their next step: at the first request of each check.
//!
//! The program reads a StatefulSet and lists its pods in parallel, so either request may arrive
//! first. Both must show the same step, or what the program sees would depend on their order.

use super::super::server::Request;
use super::{ApiCall, SimCluster};

/// One of the two requests of a check.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum CheckRequest {
    GetStatefulSet,
    ListPods,
}

impl SimCluster {
    pub(super) fn tick_on_new_check(&mut self, api_call: &ApiCall, request: &Request) {
        // A check does not know the number of pods yet, and names the first nine.
        let names_ninth_pod =
            |selector: &str| selector.contains(&format!(",{})", self.pod_name(8)));
        let read = match (api_call.verb, api_call.resource.as_str()) {
            ("get", "statefulsets") if api_call.name.as_ref() == Some(&self.name) => {
                CheckRequest::GetStatefulSet
            }
            ("list", "pods")
                if request
                    .query_param("labelSelector")
                    .is_some_and(names_ninth_pod) =>
            {
                CheckRequest::ListPods
            }
            // The StatefulSet is also read before a change; that begins no check. Heartbeats come
            // at any time.
            ("patch" | "create" | "delete", resource) if resource != "configmaps" => {
                self.controller.pending_check = None;
                return;
            }
            _ => return,
        };

        if self
            .controller
            .pending_check
            .take()
            .is_none_or(|first| first == read)
        {
            self.controller.pending_check = Some(read);
            self.tick();
        }
    }
}
