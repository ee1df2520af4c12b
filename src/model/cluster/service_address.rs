//! The address at which applications reach the server that takes writes, and their logins there.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::cluster::snapshot::Snapshot;
use crate::cluster::topology::Topology;
use crate::cluster::writer_service::writer_services;
use crate::kubernetes::json::items;

/// Where applications reach the server that takes writes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceAddress {
    pub host: String,
    pub port: u64,
}

impl ServiceAddress {
    /// Whether it names one pod, because no Service follows the primary.
    #[must_use]
    pub fn is_of_pod(&self) -> bool {
        self.host.matches('.').count() > 2
    }
}

/// A login of an application's account that has worked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct WorkingLogin {
    pub user: String,
    pub address: ServiceAddress,
    /// Whether neither the server nor the session was read-only.
    pub can_write: bool,
}

/// What a login with an application's account, and one statement, have led to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LoginResult {
    Works {
        can_write: bool,
    },
    /// With the client's error.
    Fails(String),
}

/// Of `services`, the best that leads to `pod` on `port`. Beside replicas, it must lead there alone.
#[must_use]
pub fn find_service_address(
    snapshot: &Snapshot,
    pod: &Value,
    port: u64,
    services: &[Value],
) -> Option<ServiceAddress> {
    let has_replicas = matches!(
        Topology::from_snapshot(snapshot),
        Topology::Replication { .. }
    );
    let writers = writer_services(snapshot);
    let mut ports = items(&pod["spec"]["containers"])
        .iter()
        .flat_map(|container| items(&container["ports"]));
    let port_name = ports
        .find(|named| named["containerPort"] == port)
        .and_then(|named| named.get("name"));

    let addresses = snapshot
        .objects
        .services
        .known_items()
        .filter_map(|service| {
            let selects_pod = service
                .selector
                .iter()
                .all(|(key, value)| pod["metadata"]["labels"][key] == *value);
            let is_writer = writers.iter().any(|writer| writer.name == service.name);
            if service.selector.is_empty()
                || !selects_pod
                || (has_replicas && !is_writer && !service.is_headless)
            {
                return None;
            }
            let object = services
                .iter()
                .find(|object| object["metadata"]["name"] == service.name)?;
            let mut host = format!("{}.{}.svc", service.name, snapshot.target.namespace);
            let port = if service.is_headless {
                if has_replicas {
                    (pod["spec"]["subdomain"] == service.name).then_some(())?;
                    host = format!("{}.{host}", pod["metadata"]["name"].as_str()?);
                }
                port
            } else {
                let mut ports = items(&object["spec"]["ports"]).iter();
                ports.find(|it| {
                        it["targetPort"] == port || Some(&it["targetPort"]) == port_name
                    })?["port"]
                        .as_u64()?
            };
            Some((
                (
                    !is_writer,
                    service.is_headless,
                    service.is_for_readers(),
                    service.name.len(),
                ),
                ServiceAddress { host, port },
            ))
        });
    addresses
        .min_by_key(|(rank, _)| *rank)
        .map(|(_, address)| address)
}
