//! The source server of a replication channel.
//!
//! The two servers prove the source: the replica reports the server id that it is connected to, and
//! that server lists the replica. A host name, an address or a Service only shows where a new
//! connection would lead, so it counts only if the servers do not show the source.

use core::net::{IpAddr, Ipv4Addr};
use std::collections::BTreeSet;

use super::member_lookup::responding_server;
use super::server::Server;
use super::snapshot::Snapshot;
use super::writer_service::pod_named_by_selector;
use crate::kubernetes::{POD_NAME_LABEL, Service};
use crate::names::Ordinal;
use crate::replication::gtid::GtidList;
use crate::replication::replica::{IoThreadState, ReplicationChannel};

/// The server that a replication channel replicates from.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ReplicationSource {
    Pod(Ordinal),
    OutsideStatefulSet {
        host: String,
        port: u16,
    },
    /// The source could not be identified, because it does not respond or is behind a Service. It
    /// may or may not be a pod of this StatefulSet.
    Unidentified,
}

/// Determines the server that one channel of `replica` replicates from.
#[must_use]
pub fn resolve_channel_source(
    snapshot: &Snapshot,
    replica: Ordinal,
    channel: &ReplicationChannel,
) -> ReplicationSource {
    let host = HostResolution::resolve(snapshot, &channel.source_host, MAX_SERVICE_ALIAS_DEPTH);
    let source_id = channel.source_server_id;
    let same_id: Vec<Ordinal> = other_responding_servers(snapshot, replica)
        .filter(|(_, server)| source_id != 0 && server.server_id == source_id)
        .map(|(ordinal, _)| ordinal)
        .collect();

    // Several servers may have one id: then the name decides.
    let best_match = |candidates: &[Ordinal]| {
        candidates
            .iter()
            .copied()
            .find(|ordinal| host.may_lead_to(*ordinal))
            .or(candidates.first().copied())
    };

    let listing_the_replica: Vec<Ordinal> = same_id
        .iter()
        .copied()
        .filter(|ordinal| is_registered_replica(snapshot, *ordinal, replica))
        .collect();
    let proven =
        best_match(&listing_the_replica).filter(|_| channel.io_thread == IoThreadState::Yes);

    let all_respond = snapshot
        .members
        .values()
        .all(|member| member.server.as_result().is_ok());
    let source_pod = proven.or_else(|| match &host {
        HostResolution::Pod(ordinal) => Some(*ordinal),
        HostResolution::Pods { .. } | HostResolution::Unknown => best_match(&same_id),
        HostResolution::OutsideStatefulSet => None,
    });

    match (source_pod, host) {
        (Some(ordinal), _) => ReplicationSource::Pod(ordinal),
        // The replica is not connected, or its source does not respond. The name leads to this pod
        // only.
        (
            None,
            HostResolution::Pods {
                pods,
                has_other_endpoints: false,
            },
        ) if pods.len() == 1 => pods
            .first()
            .copied()
            .map_or(ReplicationSource::Unidentified, ReplicationSource::Pod),
        (None, HostResolution::Pods { .. }) => ReplicationSource::Unidentified,
        (None, HostResolution::Unknown) if !all_respond => ReplicationSource::Unidentified,
        (None, _) => ReplicationSource::OutsideStatefulSet {
            host: channel.source_host.clone(),
            port: channel.source_port,
        },
    }
}

/// The channel through which a replica receives this cluster's transactions. If the replica has
/// several channels, exactly one of them must have a pod of the StatefulSet as its source.
#[must_use]
pub fn upstream_channel(snapshot: &Snapshot, replica: Ordinal) -> Option<&ReplicationChannel> {
    let channels = &responding_server(snapshot, replica)?.channels;
    let mut own_channels = channels.iter().filter(|channel| {
        channels.len() == 1
            || matches!(
                resolve_channel_source(snapshot, replica, channel),
                ReplicationSource::Pod(_)
            )
    });
    own_channels
        .next()
        .filter(|_| own_channels.next().is_none())
}

/// The GTID position up to which a replica has received transactions from its source, whether or
/// not it has applied them. The replica's own writes are not included.
#[must_use]
pub fn received_gtid_position(snapshot: &Snapshot, ordinal: Ordinal, replica: &Server) -> GtidList {
    let applied = &replica.gtid_variables.slave_pos;
    upstream_channel(snapshot, ordinal)
        .filter(|channel| channel.uses_gtid)
        .map_or_else(
            || applied.clone(),
            |channel| applied.max_per_domain(&channel.gtid_io_pos),
        )
}

/// The GTID position that a replica can reach by applying its relay log, without receiving anything
/// more.
#[must_use]
pub fn position_after_relay_log(
    snapshot: &Snapshot,
    ordinal: Ordinal,
    replica: &Server,
) -> GtidList {
    if upstream_channel(snapshot, ordinal).is_some_and(ReplicationChannel::discards_relay_log) {
        replica.gtid_variables.slave_pos.clone()
    } else {
        received_gtid_position(snapshot, ordinal, replica)
    }
}

/// Counts the replicas of the member `ordinal` that are not pods of the StatefulSet.
///
/// The count is a lower bound. A replica that cannot be identified is assumed to be a member that
/// does not respond, if there is one.
#[must_use]
pub fn external_replica_count(snapshot: &Snapshot, ordinal: Ordinal) -> usize {
    let Some(source) = responding_server(snapshot, ordinal) else {
        return 0;
    };
    if source.replica_hosts.is_empty() {
        // The account has no permission to list them.
        return (source.connected_replica_count as usize)
            .saturating_sub(snapshot.members.len() - 1);
    }

    let is_member_id = |id: u32| {
        other_responding_servers(snapshot, ordinal).any(|(_, server)| server.server_id == id)
    };
    let listed_members: Vec<Ordinal> = source
        .replica_hosts
        .iter()
        .filter_map(|host| snapshot.ordinal_for_host(&host.host))
        .collect();
    let unidentified = source.replica_hosts.iter().filter(|host| {
        !is_member_id(host.server_id) && snapshot.ordinal_for_host(&host.host).is_none()
    });
    let unresponsive = snapshot
        .members
        .keys()
        .filter(|other| **other != ordinal && responding_server(snapshot, **other).is_none());

    unidentified.count().saturating_sub(
        unresponsive
            .filter(|other| !listed_members.contains(other))
            .count(),
    )
}

/// The possible sources of `replica`: every other server that responds.
fn other_responding_servers(
    snapshot: &Snapshot,
    replica: Ordinal,
) -> impl Iterator<Item = (Ordinal, &Server)> {
    let others = snapshot
        .members
        .keys()
        .filter(move |ordinal| **ordinal != replica);
    others.filter_map(|ordinal| Some((*ordinal, responding_server(snapshot, *ordinal)?)))
}

/// Whether `replica` is registered on the server of `ordinal`.
fn is_registered_replica(snapshot: &Snapshot, ordinal: Ordinal, replica: Ordinal) -> bool {
    let id = responding_server(snapshot, replica).map(|server| server.server_id);
    responding_server(snapshot, ordinal).is_some_and(|server| {
        server
            .replica_hosts
            .iter()
            .any(|host| Some(host.server_id) == id)
    })
}

/// The maximum length of a chain of ExternalName Services that is followed to resolve a host name.
const MAX_SERVICE_ALIAS_DEPTH: u8 = 4;

/// Where a host name or an address leads now, according to the Kubernetes objects.
#[derive(Clone, Debug, PartialEq, Eq)]
enum HostResolution {
    Pod(Ordinal),
    /// The host is a Service that leads to these pods of the StatefulSet. `has_other_endpoints` is
    /// true if the Service also leads to something else.
    Pods {
        pods: BTreeSet<Ordinal>,
        has_other_endpoints: bool,
    },
    /// The host could not be resolved. It is either an IP address that no object has now, such as
    /// that of a deleted pod, or a name that may belong to a Service that the user may not read.
    Unknown,
    OutsideStatefulSet,
}

impl HostResolution {
    fn resolve(snapshot: &Snapshot, host: &str, aliases_left: u8) -> Self {
        let host = host.trim_end_matches('.').to_ascii_lowercase();
        let services = snapshot.objects.services.as_result();

        if let Some(service) = service_for_host(snapshot, &host) {
            return Self::resolve_service(snapshot, service, aliases_left);
        }
        if let Some(ordinal) = snapshot.ordinal_for_host(&host) {
            return Self::Pod(ordinal);
        }

        let may_be_service = services.is_err() && service_name_in_host(snapshot, &host).is_some();
        if host.parse::<IpAddr>().is_ok() || may_be_service {
            Self::Unknown
        } else {
            Self::OutsideStatefulSet
        }
    }

    fn resolve_service(snapshot: &Snapshot, service: &Service, aliases_left: u8) -> Self {
        if let Some(name) = &service.external_name {
            return if aliases_left == 0 {
                Self::Unknown
            } else {
                Self::resolve(snapshot, name, aliases_left - 1)
            };
        }

        let member_ordinal = |pod: &String| {
            snapshot
                .ordinal_of_pod(pod)
                .filter(|ordinal| snapshot.members.contains_key(ordinal))
        };
        if let Some(pod) = service.selector.get(POD_NAME_LABEL) {
            return member_ordinal(pod).map_or(Self::OutsideStatefulSet, |ordinal| Self::Pods {
                pods: BTreeSet::from([ordinal]),
                has_other_endpoints: false,
            });
        }

        // The pod of the primary may be missing, and so be no endpoint.
        if let Some(ordinal) =
            pod_named_by_selector(snapshot, service).filter(|_| snapshot.has_peers())
        {
            return Self::Pods {
                pods: BTreeSet::from([ordinal]),
                has_other_endpoints: false,
            };
        }

        let Ok(slices) = snapshot.objects.endpoint_slices.as_result() else {
            return Self::Unknown;
        };
        let slices: Vec<_> = slices
            .iter()
            .filter(|slice| slice.service == service.name)
            .collect();
        let endpoints: Vec<Option<Ordinal>> = slices
            .iter()
            .flat_map(|slice| slice.is_ready_by_pod.keys())
            .map(member_ordinal)
            .collect();

        let has_other_endpoints = endpoints.contains(&None)
            || slices
                .iter()
                .any(|slice| !slice.is_ready_by_manual_address.is_empty());
        let pods: BTreeSet<Ordinal> = endpoints.into_iter().flatten().collect();
        if pods.is_empty() && has_other_endpoints {
            Self::OutsideStatefulSet
        } else {
            Self::Pods {
                pods,
                has_other_endpoints,
            }
        }
    }

    fn may_lead_to(&self, ordinal: Ordinal) -> bool {
        match self {
            Self::Pod(pod) => *pod == ordinal,
            Self::Pods { pods, .. } => pods.contains(&ordinal),
            Self::Unknown | Self::OutsideStatefulSet => false,
        }
    }
}

/// The Service that a host name or an address stands for.
#[must_use]
pub fn service_for_host<'a>(snapshot: &'a Snapshot, host: &str) -> Option<&'a Service> {
    let host = host.trim_end_matches('.').to_ascii_lowercase();
    let services = snapshot.objects.services.known()?;
    services
        .iter()
        .find(|service| service_matches_host(snapshot, service, &host))
}

fn service_matches_host(snapshot: &Snapshot, service: &Service, host: &str) -> bool {
    service_name_in_host(snapshot, host) == Some(&service.name)
        || service.addresses.iter().any(|address| address == host)
}

/// Extracts the Service name from a host such as `NAME`, `NAME.NAMESPACE` or `NAME.NAMESPACE.svc…`.
/// `None` if the host is not in the cluster's namespace.
fn service_name_in_host<'a>(snapshot: &Snapshot, host: &'a str) -> Option<&'a str> {
    let mut labels = host.split('.');
    let name = labels.next()?;
    let is_in_namespace = labels
        .next()
        .is_none_or(|namespace| namespace == snapshot.target.namespace);
    (is_in_namespace && labels.next().is_none_or(|kind| kind == "svc")).then_some(name)
}

/// The IP address that is encoded in a cluster DNS name such as `10-0-0-7.NAMESPACE.pod.…`.
pub(crate) fn ip_in_dns_name(host: &str) -> Option<IpAddr> {
    let label = host.split('.').next()?;
    label
        .replace('-', ".")
        .parse::<Ipv4Addr>()
        .ok()
        .map(IpAddr::V4)
}

#[cfg(test)]
mod tests;
