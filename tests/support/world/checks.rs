//! When the controllers take their next step: at the first request of each check.
//!
//! The program reads a StatefulSet and lists its pods in parallel, so either request may arrive first. Both must show the same step, or
//! what the program sees would depend on their order.

use super::super::server::Request;
use super::{Asked, Cluster};

/// One of the two requests of a check.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Read {
    Set,
    Pods,
}

impl Cluster {
    pub(super) fn follow_check(&mut self, asked: &Asked, request: &Request) {
        // A check does not know the number of pods yet, and names the first nine.
        let names_ninth = |selector: &str| selector.contains(&format!(",{})", self.pod(8)));
        let read = match (asked.verb, asked.resource.as_str()) {
            ("get", "statefulsets") if asked.name.as_ref() == Some(&self.name) => Read::Set,
            ("list", "pods") if request.query("labelSelector").is_some_and(names_ninth) => {
                Read::Pods
            }
            // The StatefulSet is also read before a change; that begins no check. Heartbeats come at any time.
            ("patch" | "create" | "delete", resource) if resource != "configmaps" => {
                self.controller.check = None;
                return;
            }
            _ => return,
        };
        if self
            .controller
            .check
            .take()
            .is_none_or(|first| first == read)
        {
            self.controller.check = Some(read);
            self.tick();
        }
    }
}
