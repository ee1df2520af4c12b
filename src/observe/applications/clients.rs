//! Finds the pods behind the addresses of a cluster's clients.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::{join, join_all};

use crate::api::Api;
use crate::api::client_pods::{find_client_pods_by_ip, list_client_pods};
use crate::failure::Failure;
use crate::model::cluster::sessions::MemberSessions;
use crate::model::cluster::sessions::clients::{ClientDirectory, ClientPod, ip_of};
use crate::model::cluster::snapshot::Snapshot;
use crate::model::fact::{Fact, Why};

use crate::observe::options::unknown_on_timeout;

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
