//! The names under which the Job of a schedule reaches the servers.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{self, ServicePort, ServiceSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::{Value, json};

use model::cluster::snapshot::Snapshot;
use model::cluster::writer_service::{selected_pod, writer_services};
use model::kubernetes::{Service, Workload, WorkloadKind};

use super::objects::object_metadata;
use super::request::{OWN_SERVICE_PREFIX, ScheduleError, ScheduleName};

pub const DEFAULT_SQL_PORT: u16 = 3306;

#[derive(Debug)]
pub struct ServerAddresses {
    /// The environment variables by which `backup.sh` finds the servers.
    pub variables: Vec<(&'static str, String)>,
    /// The manifest of a Service for a single server that has no suitable one.
    pub own_service: Option<Value>,
}

impl ServerAddresses {
    /// # Errors
    /// If the servers have no DNS names, and no Service of the schedule could give them one.
    pub fn find(
        snapshot: &Snapshot,
        schedule: &ScheduleName,
        port: u16,
    ) -> Result<Self, ScheduleError> {
        let mut own_service = None;
        let mut words = Vec::new();
        for set in snapshot.workloads() {
            if !set.is_stateful_set() && set.replicas > 1 {
                return Err(ScheduleError::SeveralPodsOfDeployment(set.name.clone()));
            }
            let service = if let Some(service) = find_service(snapshot, set, port) {
                service.to_owned()
            } else {
                let metadata =
                    object_metadata(&schedule.service_name(), schedule, &snapshot.target);
                own_service = Some(build_own_service(snapshot, set, metadata, port)?);
                schedule.service_name()
            };

            let name = &set.name;
            words.push(match set.kind {
                WorkloadKind::StatefulSet => {
                    format!("{name}:{service}:{}:{}", set.start_ordinal, set.replicas)
                }
                WorkloadKind::Deployment => format!("{name}:{service}"),
                WorkloadKind::Pod => format!("{}:{service}", set.object_name),
            });
        }
        words.sort();

        let writer_service = writer_services(snapshot)
            .into_iter()
            .filter(|service| selected_pod(snapshot, service).is_some())
            .map(|service| service.name.clone())
            .min()
            .filter(|_| snapshot.desired_member_count() != 1);
        let variables = vec![
            ("STATEFUL_SETS", words.join(" ")),
            ("WRITER_SERVICE", writer_service.unwrap_or_default()),
        ];
        Ok(Self {
            variables,
            own_service,
        })
    }
}

/// Finds the Service under which the pods have DNS names. For a single server, any Service will do
/// that leads to it alone, on its own port.
pub(crate) fn find_service<'a>(
    snapshot: &'a Snapshot,
    set: &'a Workload,
    port: u16,
) -> Option<&'a str> {
    let Ok(services) = snapshot.objects.services.as_result() else {
        return Some(set.service_name.as_str()).filter(|name| !name.is_empty());
    };

    let is_governing = |service: &Service| service.name == set.service_name;
    let is_single = set.replicas == 1 || !set.is_stateful_set();
    let is_suitable = |service: &&Service| {
        if is_governing(service) && (!is_single || snapshot.has_peers()) {
            return true;
        }
        let gives_pod_names = is_governing(service) && service.is_headless;
        let has_port = service.is_headless || service.unchanged_ports.contains(&port);
        // The Service of another schedule is deleted with that schedule.
        is_single
            && !service.name.starts_with(OWN_SERVICE_PREFIX)
            && selects(snapshot, service, set)
            && (gives_pod_names
                || has_port
                    && endpoint_pods(snapshot, service)
                        .all(|pod| snapshot.ordinal_of_pod(pod).is_some()))
    };
    let suitable = services.iter().filter(is_suitable);
    Some(
        &suitable
            .min_by_key(|it| (!is_governing(it), &it.name))?
            .name,
    )
}

fn selects(snapshot: &Snapshot, service: &Service, set: &Workload) -> bool {
    let has_label = |(key, value)| set.pod_layout.pod_labels.get(key) == Some(value);
    !service.selector.is_empty() && service.selector.iter().all(has_label)
        || selected_pod(snapshot, service) == Some(set.first_ordinal())
}

fn endpoint_pods<'a>(
    snapshot: &'a Snapshot,
    service: &'a Service,
) -> impl Iterator<Item = &'a String> {
    let slices = snapshot.objects.endpoint_slices.known_items();
    slices
        .filter(|slice| slice.service == service.name)
        .flat_map(|slice| slice.is_ready_by_pod.keys())
}

pub(crate) fn build_own_service(
    snapshot: &Snapshot,
    set: &Workload,
    metadata: ObjectMeta,
    port: u16,
) -> Result<Value, ScheduleError> {
    if snapshot.has_peers() || set.is_stateful_set() && set.replicas != 1 {
        return Err(ScheduleError::NoService {
            cluster: set.name.clone(),
            service: set.service_name.clone(),
        });
    }
    let selector = own_selector(set);
    if selector.is_empty() {
        return Err(ScheduleError::NoLabels(set.object_name.clone()));
    }
    // What a narrower selector matches, this one matches too.
    let services = snapshot.objects.services.known_items();
    let narrower = services.filter(|it| {
        selector
            .iter()
            .all(|(key, value)| it.selector.get(key) == Some(value))
    });
    let mut selected_pods = narrower.flat_map(|it| endpoint_pods(snapshot, it));
    if let Some(pod) = selected_pods.find(|pod| snapshot.ordinal_of_pod(pod).is_none()) {
        return Err(ScheduleError::LabelsOfOtherPod(pod.clone()));
    }

    Ok(json!(v1::Service {
        metadata,
        spec: Some(ServiceSpec {
            cluster_ip: Some("None".to_owned()),
            selector: Some(selector),
            ports: Some(vec![ServicePort {
                name: Some("mysql".to_owned()),
                port: port.into(),
                ..Default::default()
            }]),
            ..Default::default()
        }),
        status: None
    }))
}

/// The selector of a workload may also match the pods of another one, so all labels are used but
/// those that change with a release.
pub(crate) fn own_selector(set: &Workload) -> BTreeMap<String, String> {
    const CHANGING_WORDS: [&str; 5] = ["version", "chart", "revision", "hash", "checksum"];

    let mut labels = set.pod_layout.pod_labels.clone();
    labels.retain(|key, _| !CHANGING_WORDS.iter().any(|word| key.contains(word)));
    labels.extend(set.selector.clone());
    labels
}
