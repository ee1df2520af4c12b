//! Replication: whether the Services for writers send clients to the primary.

use std::collections::BTreeSet;

use model::cluster::writer_service::{has_contradictory_selector, writer_services};

use crate::report::finding::Finding;
use crate::report::rules::replication as rule;
use crate::verdict::context::{VerdictContext, join_with_and};

use super::ReplicationRoles;

pub(super) fn writer_service_findings(
    context: &VerdictContext,
    roles: &ReplicationRoles,
) -> Vec<Finding> {
    let Some((primary, _)) = roles.primary_server(context) else {
        return Vec::new();
    };
    let primary = context.pod_name(primary);
    let Ok(slices) = context.snapshot.objects.endpoint_slices.as_result() else {
        return Vec::new();
    };

    let mut findings = Vec::new();
    for service in writer_services(context.snapshot) {
        let ready_pods: BTreeSet<&String> = slices
            .iter()
            .filter(|slice| slice.service == service.name)
            .flat_map(|slice| &slice.is_ready_by_pod)
            .filter(|(_, is_ready)| **is_ready)
            .map(|(pod, _)| pod)
            .collect();
        let leads_elsewhere = ready_pods.iter().any(|pod| **pod != primary);
        if leads_elsewhere || has_contradictory_selector(context.snapshot, service) {
            let pods: Vec<&String> = ready_pods.into_iter().collect();
            let endpoints = if pods.is_empty() {
                "no pod".to_owned()
            } else {
                join_with_and(&pods)
            };
            let summary = format!(
                "Service {} sends writers to {endpoints}; the primary is {primary}",
                service.name
            );
            let selector: Vec<String> = service
                .selector
                .iter()
                .map(|(key, value)| format!("{key}={value}"))
                .collect();
            findings.push(
                Finding::new(&rule::SERVICE_ELSEWHERE, summary)
                    .with_evidence(
                        format!("selector of service/{}", service.name),
                        selector.join(","),
                    )
                    .with_evidence(
                        format!("ready endpoints of service/{}", service.name),
                        endpoints,
                    )
                    .suggest_kubectl(&format!(
                        "get endpointslices -l kubernetes.io/service-name={}",
                        service.name
                    )),
            );
        }
    }

    findings
}
