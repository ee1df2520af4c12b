//! Findings about the nodes that the pods run on.

use std::collections::BTreeMap;

use model::kubernetes::{Node, NodeReady};
use model::names::Ordinal;

use crate::evidence::exit::ServerAvailability;
use crate::report::age::format_age;
use crate::report::finding::Finding;
use crate::report::rules::kubernetes as rule;
use crate::verdict::context::{VerdictContext, join_with_and};

/// Returns one finding for each node that is NotReady, gone or cordoned. The second value lists the
/// members whose problems these findings explain.
pub(super) fn node_findings_and_affected_members(
    context: &VerdictContext,
) -> (Vec<Finding>, Vec<Ordinal>) {
    let Ok(nodes) = context.snapshot.objects.nodes.as_result() else {
        return (Vec::new(), Vec::new());
    };

    let mut ordinals_by_node: BTreeMap<&str, Vec<Ordinal>> = BTreeMap::new();
    for (ordinal, pod) in context.pods() {
        if let Some(node) = &pod.node {
            ordinals_by_node.entry(node).or_default().push(ordinal);
        }
    }

    let mut findings = Vec::new();
    let mut explained = Vec::new();
    for (name, ordinals) in ordinals_by_node {
        let node = nodes.iter().find(|node| node.name == name);
        let pods: Vec<String> = ordinals
            .iter()
            .map(|ordinal| context.pod_name(*ordinal))
            .collect();
        let Some(finding) = node_finding(context, name, node, &pods) else {
            continue;
        };

        let is_failed = finding.rule != &rule::NODE_CORDONED;
        let mut finding = finding
            .suggest_kubectl(&format!("describe node {name}"))
            .with_pods(pods);
        for ordinal in ordinals.into_iter().filter(|_| is_failed) {
            let server_state = match context.availability(ordinal) {
                ServerAvailability::Responding => "responds".to_owned(),
                ServerAvailability::Unknown(why) => why.to_string(),
                ServerAvailability::NotAcceptingSql
                | ServerAvailability::Hung
                | ServerAvailability::Down => "accepts no statements".to_owned(),
            };
            finding = finding.with_evidence(
                format!("server of {}", context.pod_name(ordinal)),
                server_state,
            );
            explained.push(ordinal);
        }
        findings.push(finding);
    }

    (findings, explained)
}

fn node_finding(
    context: &VerdictContext,
    name: &str,
    node: Option<&Node>,
    pods: &[String],
) -> Option<Finding> {
    let pods = join_with_and(pods);
    let Some(node) = node else {
        return Some(
            Finding::new(
                &rule::NODE_GONE,
                format!("node {name}, on which {pods} ran, no longer exists"),
            )
            .with_evidence(format!("node/{name}"), "not found"),
        );
    };

    match &node.readiness {
        NodeReady::Unresponsive { since } => {
            let since = since.map_or_else(
                || "an unknown time".to_owned(),
                |since| format_age(context.snapshot.taken_at, since),
            );
            Some(
                Finding::new(
                    &rule::NODE_UNRESPONSIVE,
                    format!("node {name} with {pods} has not responded for {since}"),
                )
                .with_evidence(format!("condition Ready of node/{name}"), "Unknown"),
            )
        }
        NodeReady::No(message) => Some(
            Finding::new(
                &rule::NODE_NOT_READY,
                format!("node {name} with {pods} reports that it is not ready"),
            )
            .with_evidence(
                format!("condition Ready of node/{name}"),
                format!("False: {message}"),
            ),
        ),
        NodeReady::Yes if node.is_cordoned => Some(
            Finding::new(
                &rule::NODE_CORDONED,
                format!("node {name} with {pods} is cordoned"),
            )
            .with_evidence(format!("spec.unschedulable of node/{name}"), true),
        ),
        NodeReady::Yes => None,
    }
}
