//! Optional facts: without permission to read them, they are unknown, and all else works.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::task::JoinHandle;

use api::Api;
use api::objects::{
    ByNamespace, NamespaceScope, OwnedNamespaceScope, get_nodes, is_event_about_set, list_claims,
    list_endpoint_slices, list_events, list_nodes, list_services,
};
use model::cluster::snapshot::{Member, Snapshot};
use model::fact::Fact;
use model::kubernetes::{Claim, EndpointSlice, Event, Node, POD_NAME_LABEL, Service, Workload};
use model::names::Ordinal;

use crate::options::{join_read_task, unknown_on_timeout};

/// The in-flight requests for a cluster's optional objects: PVCs, Services, EndpointSlices and
/// events. They run in the background, so they do not delay querying the pods.
pub struct OptionalObjectRequests {
    claims: JoinHandle<Fact<ByNamespace<Claim>>>,
    services: JoinHandle<Fact<ByNamespace<Service>>>,
    slices: JoinHandle<Fact<ByNamespace<EndpointSlice>>>,
    events: JoinHandle<Fact<ByNamespace<Event>>>,
}

/// The PVCs, Services, EndpointSlices and events, by namespace.
pub struct OptionalObjects {
    pub claims: Fact<ByNamespace<Claim>>,
    pub services: Fact<ByNamespace<Service>>,
    pub slices: Fact<ByNamespace<EndpointSlice>>,
    pub events: Fact<ByNamespace<Event>>,
}

impl OptionalObjectRequests {
    /// Starts listing the PVCs, Services, EndpointSlices and events in the background.
    pub fn spawn(api: &Api, scope: NamespaceScope<'_>) -> Self {
        let scope = OwnedNamespaceScope::from(scope);
        macro_rules! start {
            ($list:ident) => {{
                let (api, scope) = (api.clone(), scope.clone());
                tokio::spawn(async move {
                    // Each exec uses up a connection. The required requests get those that are left.
                    tokio::task::yield_now().await;
                    $list(&api, scope.as_scope()).await
                })
            }};
        }
        Self {
            claims: start!(list_claims),
            services: start!(list_services),
            slices: start!(list_endpoint_slices),
            events: start!(list_events),
        }
    }

    /// Waits up to `limit` for the lists of PVCs, Services, EndpointSlices and events.
    pub async fn wait(self, limit: Duration) -> OptionalObjects {
        let (claims, services, slices, events) = tokio::join!(
            unknown_on_timeout(limit, join_read_task(self.claims)),
            unknown_on_timeout(limit, join_read_task(self.services)),
            unknown_on_timeout(limit, join_read_task(self.slices)),
            unknown_on_timeout(limit, join_read_task(self.events)),
        );
        OptionalObjects {
            claims,
            services,
            slices,
            events,
        }
    }
}

impl OptionalObjects {
    /// Adds to a snapshot the objects that concern its StatefulSet.
    pub fn add_to_snapshot(&self, snapshot: &mut Snapshot) {
        let namespace = snapshot.target.namespace.clone();
        let set = snapshot.target_workload();
        let pods: BTreeSet<String> = snapshot
            .members
            .keys()
            .map(|ordinal| snapshot.pod_name(*ordinal))
            .collect();
        let mounted: BTreeSet<&String> = snapshot
            .member_pods()
            .flat_map(|pod| &pod.claim_names)
            .chain(set.pod_layout.shared_pvcs_by_volume.values())
            .collect();

        // The PVCs include those of pods that are gone, and those from which mariadb-operator
        // copies new replicas.
        let is_temporary = |name: &str| {
            name.strip_prefix(set.name.as_str())
                .is_some_and(|rest| matches!(rest, "-pb-scaleout" | "-pb-recovery"))
        };
        let found_claims = filter_in_namespace(&self.claims, &namespace, |claim| {
            set.ordinal_of_claim(&claim.name).is_some()
                || mounted.contains(&claim.name)
                || is_temporary(&claim.name)
                || claim
                    .moved_from
                    .as_ref()
                    .is_some_and(|it| it.split(':').next() == Some(&set.name))
        });

        let addresses: BTreeMap<&String, &String> = snapshot
            .members
            .values()
            .filter_map(ip_and_pod_name)
            .collect();
        let mut slices = filter_in_namespace(&self.slices, &namespace, |slice| {
            slice.is_ready_by_pod.keys().any(|pod| pods.contains(pod))
                || slice
                    .is_ready_by_manual_address
                    .keys()
                    .any(|ip| addresses.contains_key(ip))
        });
        if let Fact::Known(slices) = &mut slices {
            for slice in slices {
                resolve_endpoint_pods(slice, &addresses);
            }
        }

        let has_member_endpoints = |service: &Service| {
            slices
                .as_result()
                .is_ok_and(|slices| slices.iter().any(|slice| slice.service == service.name))
        };
        let services = filter_in_namespace(&self.services, &namespace, |service| {
            is_service_for_set(service, set) || has_member_endpoints(service)
        });
        let events = filter_in_namespace(&self.events, &namespace, |event| {
            is_event_about_set(event, set)
                || event
                    .involved_object
                    .strip_prefix("Pod/")
                    .is_some_and(|pod| pods.contains(pod))
        });

        let objects = &mut snapshot.objects;
        objects.claims = found_claims;
        objects.endpoint_slices = slices;
        objects.services = services;
        objects.events = events;
    }
}

/// Fills in the pod names of endpoints that only have an IP address, as in a manually written
/// EndpointSlice.
fn resolve_endpoint_pods(slice: &mut EndpointSlice, pods: &BTreeMap<&String, &String>) {
    for (address, pod) in pods {
        if let Some(ready) = slice.is_ready_by_manual_address.remove(*address) {
            slice.is_ready_by_pod.insert((*pod).clone(), ready);
        }
    }
}

/// The IP address and the name of a member's pod.
fn ip_and_pod_name(member: &Member) -> Option<(&String, &String)> {
    let pod = member.pod.as_ref()?;
    Some((pod.ip.as_ref()?, &pod.name))
}

/// Whether a Service may lead to the pods of the StatefulSet. That is true for its governing
/// Service, for a Service that selects one of its pods by name, and for every ExternalName Service.
/// It is also true if the two selectors have label keys in common and agree on all of them.
fn is_service_for_set(service: &Service, set: &Workload) -> bool {
    let agrees = |(key, value): (&String, &String)| {
        set.selector.get(key).map(|own_value| own_value == value)
    };
    let labels: Vec<bool> = service.selector.iter().filter_map(agrees).collect();
    let pod = service
        .selector
        .get(POD_NAME_LABEL)
        .and_then(|pod| Ordinal::from_pod_name(&set.name, pod));
    service.name == set.service_name
        || service.external_name.is_some()
        || pod.is_some()
        || (!labels.is_empty() && labels.into_iter().all(|same| same))
}

fn filter_in_namespace<T: Clone>(
    all: &Fact<ByNamespace<T>>,
    namespace: &str,
    is_relevant: impl Fn(&T) -> bool,
) -> Fact<Vec<T>> {
    match all {
        Fact::Known(found) => Fact::Known(
            found
                .get(namespace)
                .into_iter()
                .flatten()
                .filter(|object| is_relevant(object))
                .cloned()
                .collect(),
        ),
        Fact::Unknown(why) => Fact::Unknown(why.clone()),
    }
}

/// Reads the nodes with these names, with a time limit.
pub(crate) async fn read_nodes(api: &Api, names: Vec<String>, limit: Duration) -> Fact<Vec<Node>> {
    unknown_on_timeout(limit, get_nodes(api, names.iter().map(String::as_str))).await
}

/// Adds a node to the snapshot, even if the cluster has no pod on it any more.
pub async fn add_node(api: &Api, snapshot: &mut Snapshot, name: &str, limit: Duration) {
    let Fact::Known(known) = &mut snapshot.objects.nodes else {
        return;
    };
    if known.iter().all(|node| node.name != name) {
        match read_nodes(api, vec![name.to_owned()], limit).await {
            Fact::Known(found) => known.extend(found),
            unknown @ Fact::Unknown(_) => snapshot.objects.nodes = unknown,
        }
    }
}

/// Lists all Kubernetes nodes, with a time limit.
pub async fn read_all_nodes(api: &Api, limit: Duration) -> Fact<Vec<Node>> {
    unknown_on_timeout(limit, list_nodes(api)).await
}

/// The name of the only node; `None` if there are several, or they cannot be listed.
pub(crate) async fn only_node_name(api: &Api, limit: Duration) -> Option<String> {
    match read_all_nodes(api, limit).await.known()?.as_slice() {
        [node] => Some(node.name.clone()),
        _ => None,
    }
}
