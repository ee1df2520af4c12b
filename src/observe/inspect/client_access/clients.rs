//! Finds the pods behind the addresses of a cluster's clients.

use serde_json::Value;
use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::{join, join_all};

use api::Api;
use api::lookup::client_pods::parse_client_pod;
use api::lookup::client_pods::{find_client_pods_by_ip, list_client_pods};
use model::cluster::sessions::MemberSessions;
use model::cluster::sessions::clients::ip_of_host;
use model::cluster::sessions::clients::{ClientDirectory, ClientPod, ip_of};
use model::cluster::snapshot::Snapshot;
use model::fact::{Fact, Why};
use model::failure::Failure;

use crate::options::unknown_on_timeout;

/// How many addresses are looked up in all namespaces. The others are usually in the namespaces
/// that these lead to.
const MAX_ADDRESS_LOOKUPS: usize = 8;

/// Awaits a snapshot, and finds the clients of its sessions. The cluster's own namespace is listed
/// meanwhile.
pub async fn observe_with_clients(
    api: &Api,
    observation: impl Future<Output = Result<Snapshot, Failure>>,
    limit: Duration,
) -> Result<(Snapshot, ClientDirectory), Failure> {
    let mut directory = ClientDirectory::new(api.namespace());
    let own_namespace = [list_client_pods(api, api.namespace())];
    let (snapshot, _) = join(
        observation,
        add_found_pods(&mut directory, own_namespace, limit),
    )
    .await;
    let snapshot = snapshot?;

    let addresses = unknown_client_ips(&snapshot, &directory);
    let lookups = addresses.iter().take(MAX_ADDRESS_LOOKUPS);
    let lookups = lookups.map(|ip| find_client_pods_by_ip(api, ip));
    let namespaces = add_found_pods(&mut directory, lookups, limit).await;

    if addresses.len() > MAX_ADDRESS_LOOKUPS {
        let lists = namespaces
            .iter()
            .map(|namespace| list_client_pods(api, namespace));
        add_found_pods(&mut directory, lists, limit).await;
    }
    Ok((snapshot, directory))
}

/// Finds the pods behind `hosts`: among `pods`, which are those of `namespace`, or else anywhere.
pub(super) async fn locate_hosts(
    api: &Api,
    (namespace, pods): (&str, &Fact<Vec<Value>>),
    hosts: &[&str],
    limit: Duration,
) -> ClientDirectory {
    let mut directory = ClientDirectory::new(namespace);
    directory.add_pods(pods.known_items().filter_map(parse_client_pod));
    let unknown = Vec::from_iter(hosts.iter().filter(|it| directory.pod_at(it).is_none()));
    let addresses = BTreeSet::from_iter(unknown.iter().filter_map(|it| ip_of_host(it)));
    let lookups = addresses
        .iter()
        .take(MAX_ADDRESS_LOOKUPS)
        .map(|ip| find_client_pods_by_ip(api, ip));
    add_found_pods(&mut directory, lookups, limit).await;

    let named = unknown.iter().filter(|it| directory.pod_at(it).is_none());
    let namespaces =
        BTreeSet::from_iter(named.filter_map(|it| it.split_once(".svc")?.0.rsplit('.').next()));
    let others = namespaces
        .into_iter()
        .filter(|it| *it != namespace)
        .take(MAX_ADDRESS_LOOKUPS);
    add_found_pods(
        &mut directory,
        others.map(|it| list_client_pods(api, it)),
        limit,
    )
    .await;
    directory
}

/// The IP addresses of the clients that `directory` has no pod for.
#[must_use]
pub fn unknown_client_ips(snapshot: &Snapshot, directory: &ClientDirectory) -> BTreeSet<String> {
    MemberSessions::all(snapshot)
        .flat_map(|member| &member.list.sessions)
        .filter(|session| session.is_client() && directory.pod_of(session).is_none())
        .filter_map(ip_of)
        .collect()
}

/// Runs `requests` in parallel, adds their pods to `directory`, and returns the pods' namespaces.
async fn add_found_pods(
    directory: &mut ClientDirectory,
    requests: impl IntoIterator<Item = impl Future<Output = Result<Vec<ClientPod>, Why>>>,
    limit: Duration,
) -> BTreeSet<String> {
    let limited = requests
        .into_iter()
        .map(|request| unknown_on_timeout(limit, async { Fact::from(request.await) }));

    let mut namespaces = BTreeSet::new();
    for result in join_all(limited).await {
        match result {
            Fact::Known(pods) => {
                namespaces.extend(pods.iter().map(|pod| pod.namespace.clone()));
                directory.add_pods(pods);
            }
            Fact::Unknown(why) => directory.lookup_failure = Some(why),
        }
    }
    namespaces
}
