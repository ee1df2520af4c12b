//! Optional facts: without permission to read them, they are unknown, and all else works.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::task::JoinHandle;

use super::depth::{joined, within};
use crate::api::Api;
use crate::api::objects::{
    ByNamespace, OwnScope, Scope, get_nodes, is_about, list_claims, list_endpoint_slices,
    list_events, list_nodes, list_services,
};
use crate::model::fact::Fact;
use crate::model::kubernetes::{Claim, EndpointSlice, Event, Node, POD_NAME, Service, StatefulSet};
use crate::model::names::Ordinal;
use crate::model::snapshot::{Member, Snapshot};

/// Lists that are requested in parallel with the required objects. They never delay the checks of the pods.
pub struct Extras {
    claims: JoinHandle<Fact<ByNamespace<Claim>>>,
    services: JoinHandle<Fact<ByNamespace<Service>>>,
    slices: JoinHandle<Fact<ByNamespace<EndpointSlice>>>,
    events: JoinHandle<Fact<ByNamespace<Event>>>,
}

/// The results of the lists.
pub struct ListedExtras {
    pub claims: Fact<ByNamespace<Claim>>,
    pub services: Fact<ByNamespace<Service>>,
    pub slices: Fact<ByNamespace<EndpointSlice>>,
    pub events: Fact<ByNamespace<Event>>,
}

impl Extras {
    /// Sends all requests.
    pub fn ask(api: &Api, scope: Scope<'_>) -> Self {
        let scope = OwnScope::from(scope);
        macro_rules! start {
            ($list:ident) => {{
                let (api, scope) = (api.clone(), scope.clone());
                tokio::spawn(async move { $list(&api, scope.get()).await })
            }};
        }
        Self {
            claims: start!(list_claims),
            services: start!(list_services),
            slices: start!(list_endpoint_slices),
            events: start!(list_events),
        }
    }

    /// Waits for all of them, up to `limit`.
    pub async fn wait(self, limit: Duration) -> ListedExtras {
        let (claims, services, slices, events) = tokio::join!(
            within(limit, joined(self.claims)),
            within(limit, joined(self.services)),
            within(limit, joined(self.slices)),
            within(limit, joined(self.events)),
        );
        ListedExtras {
            claims,
            services,
            slices,
            events,
        }
    }
}

impl ListedExtras {
    /// Adds to a snapshot the objects that concern its StatefulSet.
    pub fn share(&self, snapshot: &mut Snapshot) {
        let namespace = snapshot.target.namespace.clone();
        let set = &snapshot.objects.stateful_set;
        let pods: BTreeSet<String> = snapshot
            .members
            .keys()
            .map(|ordinal| ordinal.pod(&set.name))
            .collect();
        let mounted: BTreeSet<&String> = snapshot
            .members
            .values()
            .filter_map(|member| member.pod.as_ref())
            .flat_map(|pod| &pod.claims)
            .collect();
        // PVCs of pods that are gone, too, and those from which mariadb-operator copies new replicas.
        let is_temporary = |name: &str| {
            name.strip_prefix(set.name.as_str())
                .is_some_and(|rest| matches!(rest, "-pb-scaleout" | "-pb-recovery"))
        };
        let found_claims = own(&self.claims, &namespace, |claim| {
            set.ordinal_of_claim(&claim.name).is_some()
                || mounted.contains(&claim.name)
                || is_temporary(&claim.name)
        });
        let addresses: BTreeMap<&String, &String> =
            snapshot.members.values().filter_map(address).collect();
        let mut slices = own(&self.slices, &namespace, |slice| {
            slice.endpoints.keys().any(|pod| pods.contains(pod))
                || slice.addresses.keys().any(|ip| addresses.contains_key(ip))
        });
        if let Fact::Known(slices) = &mut slices {
            slices
                .iter_mut()
                .for_each(|slice| name_pods(slice, &addresses));
        }
        let leads = |service: &Service| {
            slices
                .known()
                .is_ok_and(|slices| slices.iter().any(|one| one.service == service.name))
        };
        let services = own(&self.services, &namespace, |service| {
            reaches(service, set) || leads(service)
        });
        let events = own(&self.events, &namespace, |event| is_about(event, set));
        let objects = &mut snapshot.objects;
        objects.claims = found_claims;
        objects.endpoint_slices = slices;
        objects.services = services;
        objects.events = events;
    }
}

/// Adds pod names to endpoints that were written by hand, by their addresses.
fn name_pods(slice: &mut EndpointSlice, pods: &BTreeMap<&String, &String>) {
    for (address, pod) in pods {
        if let Some(ready) = slice.addresses.remove(*address) {
            slice.endpoints.insert((*pod).clone(), ready);
        }
    }
}

/// The address and the name of its pod.
fn address(member: &Member) -> Option<(&String, &String)> {
    let pod = member.pod.as_ref()?;
    Some((pod.ip.as_ref()?, &pod.name))
}

/// Whether a Service is meant for the pods of the StatefulSet: it is its governing Service, selects one of its pods by name, or selects by
/// a label that the StatefulSet also selects by. An ExternalName Service may lead here, too.
fn reaches(service: &Service, set: &StatefulSet) -> bool {
    let agrees = |(key, value): (&String, &String)| set.selector.get(key).map(|own| own == value);
    let labels: Vec<bool> = service.selector.iter().filter_map(agrees).collect();
    let pod = service
        .selector
        .get(POD_NAME)
        .and_then(|pod| Ordinal::of_pod(&set.name, pod));
    service.name == set.service_name
        || service.external_name.is_some()
        || pod.is_some()
        || (!labels.is_empty() && labels.into_iter().all(|same| same))
}

fn own<T: Clone>(
    all: &Fact<ByNamespace<T>>,
    namespace: &str,
    mine: impl Fn(&T) -> bool,
) -> Fact<Vec<T>> {
    match all {
        Fact::Known(found) => Fact::Known(
            found
                .get(namespace)
                .into_iter()
                .flatten()
                .filter(|object| mine(object))
                .cloned()
                .collect(),
        ),
        Fact::Unknown(why) => Fact::Unknown(why.clone()),
    }
}

/// The nodes of the pods of one cluster.
pub async fn nodes(api: &Api, names: Vec<String>, limit: Duration) -> Fact<Vec<Node>> {
    within(limit, get_nodes(api, names.iter().map(String::as_str))).await
}

/// Adds a node on which the cluster may have no pod any more.
pub async fn add_node(api: &Api, seen: &mut Snapshot, name: &str, limit: Duration) {
    let Fact::Known(known) = &mut seen.objects.nodes else {
        return;
    };
    if known.iter().all(|node| node.name != name) {
        match nodes(api, vec![name.to_owned()], limit).await {
            Fact::Known(found) => known.extend(found),
            unknown @ Fact::Unknown(_) => seen.objects.nodes = unknown,
        }
    }
}

/// All nodes, for many clusters.
pub async fn all_nodes(api: &Api, limit: Duration) -> Fact<Vec<Node>> {
    within(limit, list_nodes(api)).await
}

/// The name of the only node. `None`: there are several, or they cannot be listed.
pub async fn only_node(api: &Api, limit: Duration) -> Option<String> {
    match all_nodes(api, limit).await.known().ok()?.as_slice() {
        [node] => Some(node.name.clone()),
        _ => None,
    }
}
