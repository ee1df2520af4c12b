//! Replication: whether the Services for writers send clients to the primary.

use std::collections::BTreeSet;

use crate::decide::finding::Finding;
use crate::decide::rules::replication as rule;
use crate::decide::verdict::scene::{Scene, list};
use crate::model::writer_service::writer_services;

use super::Roles;

pub(super) fn findings(scene: &Scene, roles: &Roles) -> Vec<Finding> {
    let Some((primary, _)) = roles.primary_server(scene) else {
        return Vec::new();
    };
    let primary = scene.pod_name(primary);
    let Ok(slices) = scene.seen.objects.endpoint_slices.known() else {
        return Vec::new();
    };
    let mut found = Vec::new();
    for service in writer_services(scene.seen) {
        let ready: BTreeSet<&String> = slices
            .iter()
            .filter(|slice| slice.service == service.name)
            .flat_map(|slice| &slice.endpoints)
            .filter(|(_, ready)| **ready)
            .map(|(pod, _)| pod)
            .collect();
        let leads_elsewhere = ready.iter().any(|pod| **pod != primary);
        if leads_elsewhere {
            let pods: Vec<&String> = ready.into_iter().collect();
            let summary = format!(
                "Service {} sends writers to {}; the primary is {primary}",
                service.name,
                list(&pods)
            );
            let selector: Vec<String> = service
                .selector
                .iter()
                .map(|(key, value)| format!("{key}={value}"))
                .collect();
            found.push(
                Finding::new(&rule::SERVICE_ELSEWHERE, summary)
                    .seen(
                        format!("selector of service/{}", service.name),
                        selector.join(","),
                    )
                    .seen(
                        format!("ready endpoints of service/{}", service.name),
                        list(&pods),
                    )
                    .kubectl(&format!(
                        "get endpointslices -l kubernetes.io/service-name={}",
                        service.name
                    )),
            );
        }
    }
    found
}
