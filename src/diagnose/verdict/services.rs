//! Whether Services send clients to servers that can serve them.

use std::collections::BTreeMap;

use model::cluster::galera::Component;
use model::cluster::member_lookup::member_pod;
use model::cluster::writer_service::{pod_named_by_selector, writer_services};
use model::galera::wsrep::{ClusterStatus, LocalState};
use model::names::Ordinal;
use model::replication::replica::IoThreadState;

use crate::replication::primary_services::select_pod_command;
use crate::report::finding::Finding;
use crate::report::rules::kubernetes as rule;
use crate::report::rules::replication::SERVICE_ELSEWHERE;
use crate::servers::server_choice::synced_members;

use crate::verdict::context::{VerdictContext, join_with_and, singular_or_plural};

/// Returns findings for Services whose ready endpoints cannot serve clients. Headless Services are
/// skipped, because the members use them to find each other.
pub(super) fn service_findings(context: &VerdictContext) -> Vec<Finding> {
    let (Ok(services), Ok(slices)) = (
        context.snapshot.objects.services.as_result(),
        context.snapshot.objects.endpoint_slices.as_result(),
    ) else {
        return Vec::new();
    };

    let mut findings = Vec::new();
    for service in services.iter().filter(|service| !service.is_headless) {
        let ready_pods: BTreeMap<Ordinal, &String> = slices
            .iter()
            .filter(|slice| slice.service == service.name)
            .flat_map(|slice| &slice.is_ready_by_pod)
            .filter(|(_, is_ready)| **is_ready)
            .filter_map(|(pod, _)| Some((context.snapshot.ordinal_of_pod(pod)?, pod)))
            .collect();
        let faulty_pods: Vec<(&String, String)> = ready_pods
            .iter()
            .filter_map(|(ordinal, pod)| Some((*pod, describe_client_problem(context, *ordinal)?)))
            .collect();
        let sides = endpoints_by_split_brain_side(context, &ready_pods);
        if faulty_pods.is_empty() && sides.is_empty() {
            continue;
        }

        let names: Vec<&String> = faulty_pods.iter().map(|(pod, _)| *pod).collect();
        let summary = match faulty_pods.as_slice() {
            [] => format!(
                "Service {} sends clients to both sides of a split brain",
                service.name
            ),
            [(pod, problem)] => format!(
                "Service {} sends clients to {pod}, which {problem}",
                service.name
            ),
            _ => {
                let verb = singular_or_plural(&names, "does", "do");
                format!(
                    "Service {} sends clients to {}, which {verb} not serve them correctly",
                    service.name,
                    join_with_and(&names)
                )
            }
        };

        let pods: Vec<&String> = ready_pods.values().copied().collect();
        let mut finding = Finding::new(&rule::SERVICE_TO_BAD_POD, summary).with_evidence(
            format!("ready endpoints of service/{}", service.name),
            join_with_and(&pods),
        );
        for (pod, problem) in &faulty_pods {
            finding = finding.with_evidence(format!("server of {pod}"), problem);
        }
        for side in sides {
            finding = finding.with_evidence("primary component", side);
        }

        let get_slices = format!(
            "get endpointslices -l kubernetes.io/service-name={}",
            service.name
        );
        findings.push(finding.suggest_kubectl(&get_slices).with_pods(names));
    }

    findings
}

/// Galera has no primary, so only the user, or the operator, moves a Service for writers off its member.
pub(super) fn check_absent_writer(context: &VerdictContext) -> Option<Finding> {
    let snapshot = context.snapshot;
    let is_ready = |member: &Ordinal| member_pod(snapshot, *member).is_some_and(|pod| pod.is_ready);
    let other = synced_members(snapshot).into_iter().find(is_ready)?;
    if snapshot.operator().is_some() {
        return None;
    }
    let (service, member) = writer_services(snapshot).into_iter().find_map(|service| {
        let member = pod_named_by_selector(snapshot, service)?;
        (!is_ready(&member) && !service.is_for_readers()).then_some((service, member))
    })?;
    let pod = snapshot.pod_name(member);
    let summary = format!(
        "clients cannot connect: Service {} selects only {pod}, which is not Ready",
        service.name
    );
    Some(
        Finding::new(&SERVICE_ELSEWHERE, summary)
            .with_evidence(
                "fix",
                format!(
                    "Wait for it, or send the clients to {}.",
                    snapshot.pod_name(other)
                ),
            )
            .with_command(select_pod_command(snapshot, service, other)),
    )
}

/// Describes the problem that clients of this server notice, if any. Neither a Galera donor nor a
/// server that may be starting counts as a problem.
fn describe_client_problem(context: &VerdictContext, ordinal: Ordinal) -> Option<String> {
    let Ok(server) = &context.member(ordinal)?.server.as_result() else {
        return (context.can_serve_clients(ordinal) == Some(false))
            .then(|| "does not respond".to_owned());
    };

    if super::clients::network_blocking_setting(context, server).is_some() {
        return Some("accepts no connections from other pods".to_owned());
    }

    if let Some(galera) = &server.galera {
        let status = &galera.status;
        return match (&status.cluster_status, &status.local_state) {
            (ClusterStatus::NonPrimary, _) => Some("is non-Primary".to_owned()),
            (ClusterStatus::Disconnected | ClusterStatus::Other(_), _) => {
                Some("has left the cluster".to_owned())
            }
            (ClusterStatus::Primary, LocalState::Synced | LocalState::DonorDesynced)
                if status.is_ready =>
            {
                None
            }
            (ClusterStatus::Primary, LocalState::Synced) => {
                Some("accepts no statements".to_owned())
            }
            (ClusterStatus::Primary, _) => {
                Some(format!("is {} and not Synced", status.state_comment))
            }
        };
    }

    let is_stopped = server
        .channels
        .iter()
        .any(|channel| !channel.is_sql_thread_running || channel.io_thread == IoThreadState::No);
    is_stopped.then(|| "has stopped replicating".to_owned())
}

/// Describes the ready endpoints of a Service on each side of a split brain. Empty unless the
/// Service selects both sides.
fn endpoints_by_split_brain_side(
    context: &VerdictContext,
    ready_pods: &BTreeMap<Ordinal, &String>,
) -> Vec<String> {
    let split = context.components.split_brain_components();
    let endpoints_in = |component: &&Component| {
        let endpoints: Vec<&String> = component
            .ordinals
            .iter()
            .filter_map(|ordinal| ready_pods.get(ordinal).copied())
            .collect();
        (!endpoints.is_empty()).then(|| join_with_and(&endpoints))
    };

    let sides: Vec<String> = split.iter().filter_map(endpoints_in).collect();
    if sides.len() > 1 { sides } else { Vec::new() }
}
