//! The source server of a replication channel.
//!
//! The two servers prove it: the replica reports the server id that it is connected to, and that server lists the replica. A host
//! name, an address or a Service shows only where a new connection would lead: it counts if the servers do not show the source.

use core::net::{IpAddr, Ipv4Addr};
use std::collections::BTreeSet;

use super::kubernetes::{POD_NAME, Service};
use super::names::Ordinal;
use super::replica::{Channel, IoThread};
use super::server::Server;
use super::snapshot::Snapshot;

/// The source of one channel.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Source {
    Pod(Ordinal),
    Outside {
        host: String,
        port: u16,
    },
    /// Unknown whether it is a server of this StatefulSet: it does not respond, or is behind a Service.
    Unclear,
}

/// The server behind one channel of `replica`.
#[must_use]
pub fn source_of(seen: &Snapshot, replica: Ordinal, channel: &Channel) -> Source {
    let host = Host::of(seen, &channel.source_host, MOST_NAMES);
    let id = channel.source_server_id;
    let same_id: Vec<Ordinal> = others(seen, replica)
        .filter(|(_, server)| id != 0 && server.server_id == id)
        .map(|(ordinal, _)| ordinal)
        .collect();
    // Several servers may have one id: then the name decides.
    let best = |found: &[Ordinal]| {
        found
            .iter()
            .copied()
            .find(|ordinal| host.may_be(*ordinal))
            .or(found.first().copied())
    };
    let listed: Vec<Ordinal> = same_id
        .iter()
        .copied()
        .filter(|ordinal| lists(seen, *ordinal, replica))
        .collect();
    let proven = best(&listed).filter(|_| channel.io == IoThread::Yes);
    let all_answer = seen
        .members
        .values()
        .all(|member| member.server.known().is_ok());
    let found = proven.or_else(|| match &host {
        Host::Pod(ordinal) => Some(*ordinal),
        Host::Pods { .. } | Host::Unknown => best(&same_id),
        Host::Outside => None,
    });
    match (found, host) {
        (Some(ordinal), _) => Source::Pod(ordinal),
        // Not connected, or to one that does not respond: the name leads to this one only.
        (
            None,
            Host::Pods {
                pods,
                others: false,
            },
        ) if pods.len() == 1 => pods.first().copied().map_or(Source::Unclear, Source::Pod),
        (None, Host::Pods { .. }) => Source::Unclear,
        (None, Host::Unknown) if !all_answer => Source::Unclear,
        (None, _) => Source::Outside {
            host: channel.source_host.clone(),
            port: channel.source_port,
        },
    }
}

/// The channel by which a replica gets the transactions of this cluster: its only one, or the only one whose source is a pod of the
/// StatefulSet.
#[must_use]
pub fn upstream(seen: &Snapshot, replica: Ordinal) -> Option<&Channel> {
    let channels = &server(seen, replica)?.channels;
    let mut inside = channels.iter().filter(|channel| {
        channels.len() == 1 || matches!(source_of(seen, replica, channel), Source::Pod(_))
    });
    inside.next().filter(|_| inside.next().is_none())
}

/// How many replicas of this server are outside of the StatefulSet, at least: any member that does not respond may be one of them.
#[must_use]
pub fn replicas_elsewhere(seen: &Snapshot, ordinal: Ordinal) -> usize {
    let Some(source) = server(seen, ordinal) else {
        return 0;
    };
    if source.replica_hosts.is_empty() {
        // The account has no permission to list them.
        return (source.replicas_connected as usize).saturating_sub(seen.members.len() - 1);
    }
    let ours = |id: u32| others(seen, ordinal).any(|(_, server)| server.server_id == id);
    let members: Vec<Ordinal> = source
        .replica_hosts
        .iter()
        .filter_map(|host| seen.ordinal_at(&host.host))
        .collect();
    let unknown = source
        .replica_hosts
        .iter()
        .filter(|host| !ours(host.server_id) && seen.ordinal_at(&host.host).is_none());
    let unresponsive = seen
        .members
        .keys()
        .filter(|other| **other != ordinal && server(seen, **other).is_none());
    unknown.count().saturating_sub(
        unresponsive
            .filter(|other| !members.contains(other))
            .count(),
    )
}

fn server(seen: &Snapshot, ordinal: Ordinal) -> Option<&Server> {
    seen.members.get(&ordinal)?.server.known().ok()
}

/// Every other server that responds: no server replicates from itself.
fn others(seen: &Snapshot, replica: Ordinal) -> impl Iterator<Item = (Ordinal, &Server)> {
    let others = seen
        .members
        .keys()
        .filter(move |ordinal| **ordinal != replica);
    others.filter_map(|ordinal| Some((*ordinal, server(seen, *ordinal)?)))
}

/// Whether `replica` is registered on the server of `ordinal`.
fn lists(seen: &Snapshot, ordinal: Ordinal, replica: Ordinal) -> bool {
    let id = server(seen, replica).map(|server| server.server_id);
    server(seen, ordinal).is_some_and(|server| {
        server
            .replica_hosts
            .iter()
            .any(|host| Some(host.server_id) == id)
    })
}

/// One Service may be another name for the next.
const MOST_NAMES: u8 = 4;

/// Where a host name or an address leads now, by the objects of Kubernetes.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Host {
    Pod(Ordinal),
    /// A Service that leads to these pods of the StatefulSet. `others`: also to something else.
    Pods {
        pods: BTreeSet<Ordinal>,
        others: bool,
    },
    /// An address that no object has now, perhaps of a deleted pod. Or a Service, without the permission to read Services.
    Unknown,
    Outside,
}

impl Host {
    fn of(seen: &Snapshot, host: &str, names: u8) -> Self {
        let host = host.trim_end_matches('.').to_ascii_lowercase();
        let services = seen.objects.services.known();
        if let Some(service) = service_at(seen, &host) {
            return Self::behind(seen, service, names);
        }
        if let Some(ordinal) = seen.ordinal_at(&host) {
            return Self::Pod(ordinal);
        }
        let may_be_service = services.is_err() && is_service_name(seen, &host).is_some();
        if host.parse::<IpAddr>().is_ok() || may_be_service {
            Self::Unknown
        } else {
            Self::Outside
        }
    }

    fn behind(seen: &Snapshot, service: &Service, names: u8) -> Self {
        if let Some(name) = &service.external_name {
            return if names == 0 {
                Self::Unknown
            } else {
                Self::of(seen, name, names - 1)
            };
        }
        let ordinal = |pod: &String| {
            Ordinal::of_pod(&seen.target.name, pod)
                .filter(|ordinal| seen.members.contains_key(ordinal))
        };
        if let Some(pod) = service.selector.get(POD_NAME) {
            return ordinal(pod).map_or(Self::Outside, |ordinal| Self::Pods {
                pods: BTreeSet::from([ordinal]),
                others: false,
            });
        }
        let Ok(slices) = seen.objects.endpoint_slices.known() else {
            return Self::Unknown;
        };
        let slices: Vec<_> = slices
            .iter()
            .filter(|slice| slice.service == service.name)
            .collect();
        let endpoints: Vec<Option<Ordinal>> = slices
            .iter()
            .flat_map(|slice| slice.endpoints.keys())
            .map(ordinal)
            .collect();
        let others =
            endpoints.contains(&None) || slices.iter().any(|slice| !slice.addresses.is_empty());
        let pods: BTreeSet<Ordinal> = endpoints.into_iter().flatten().collect();
        if pods.is_empty() && others {
            Self::Outside
        } else {
            Self::Pods { pods, others }
        }
    }

    fn may_be(&self, ordinal: Ordinal) -> bool {
        match self {
            Self::Pod(pod) => *pod == ordinal,
            Self::Pods { pods, .. } => pods.contains(&ordinal),
            Self::Unknown | Self::Outside => false,
        }
    }
}

/// The Service that a host name or an address stands for.
#[must_use]
pub fn service_at<'a>(seen: &'a Snapshot, host: &str) -> Option<&'a Service> {
    let host = host.trim_end_matches('.').to_ascii_lowercase();
    let services = seen.objects.services.known().ok()?;
    services.iter().find(|service| is_at(seen, service, &host))
}

fn is_at(seen: &Snapshot, service: &Service, host: &str) -> bool {
    is_service_name(seen, host) == Some(&service.name)
        || service.addresses.iter().any(|address| address == host)
}

/// The Service of this namespace that a name stands for: `NAME`, `NAME.NAMESPACE`, `NAME.NAMESPACE.svc` and longer.
fn is_service_name<'a>(seen: &Snapshot, host: &'a str) -> Option<&'a str> {
    let mut labels = host.split('.');
    let name = labels.next()?;
    let here = labels
        .next()
        .is_none_or(|namespace| namespace == seen.target.namespace);
    (here && labels.next().is_none_or(|kind| kind == "svc")).then_some(name)
}

/// The address that cluster DNS writes as a name: `10-0-0-7.NAMESPACE.pod.…`.
pub(super) fn address_in(host: &str) -> Option<IpAddr> {
    let label = host.split('.').next()?;
    label
        .replace('-', ".")
        .parse::<Ipv4Addr>()
        .ok()
        .map(IpAddr::V4)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::model::fact::{Fact, Why};
    use crate::model::kubernetes::EndpointSlice;
    use crate::model::server::ReplicaHost;
    use crate::model::testing::{healthy_replication, server_of, silence};

    /// db-1 of three servers follows `host` and is connected to `server_id`, which is 10 + ordinal here.
    fn following(host: &str, server_id: u32) -> Snapshot {
        let mut seen = healthy_replication();
        let channel = &mut server_of(&mut seen, 1).channels[0];
        (channel.source_host, channel.source_server_id) = (host.to_owned(), server_id);
        if server_id == 0 {
            channel.io = IoThread::Connecting;
        }
        seen
    }

    fn source(seen: &Snapshot) -> Source {
        source_of(
            seen,
            Ordinal(1),
            &seen.members[&Ordinal(1)].server.known().unwrap().channels[0],
        )
    }

    fn outside(host: &str) -> Source {
        Source::Outside {
            host: host.to_owned(),
            port: 3306,
        }
    }

    fn add(seen: &mut Snapshot, service: Service, pods: &[&str], addresses: &[&str]) {
        let slice = EndpointSlice {
            service: service.name.clone(),
            endpoints: pods.iter().map(|pod| ((*pod).to_owned(), true)).collect(),
            addresses: addresses
                .iter()
                .map(|address| ((*address).to_owned(), true))
                .collect(),
        };
        let (Fact::Known(services), Fact::Known(slices)) = (
            &mut seen.objects.services,
            &mut seen.objects.endpoint_slices,
        ) else {
            panic!("known");
        };
        services.push(service);
        slices.push(slice);
    }

    fn service(name: &str) -> Service {
        Service {
            name: name.to_owned(),
            addresses: vec!["10.96.0.7".to_owned()],
            ..Service::default()
        }
    }

    #[test]
    fn a_pod_is_found_by_each_of_its_names_without_any_server_id() {
        for host in [
            "db-0",
            "db-0.db",
            "DB-0.db.shop",
            "db-0.db.shop.svc",
            "db-0.db.shop.svc.cluster.local",
            "db-0.db.shop.svc.cluster.local.",
            "127.0.0.11",
            "127-0-0-11.shop.pod.cluster.local",
        ] {
            assert_eq!(
                source(&following(host, 0)),
                Source::Pod(Ordinal(0)),
                "{host}"
            );
        }
    }

    #[test]
    fn a_service_leads_to_the_pod_behind_it_however_it_selects() {
        let by_name = Service {
            selector: BTreeMap::from([(POD_NAME.to_owned(), "db-0".to_owned())]),
            ..service("db-primary")
        };
        let by_role = Service {
            selector: BTreeMap::from([("role".to_owned(), "primary".to_owned())]),
            ..service("db-primary")
        };
        let alias = Service {
            external_name: Some("db-0.db.shop.svc.cluster.local".to_owned()),
            ..service("db-primary")
        };
        for (service, pods) in [
            (by_name, &[][..]),
            (by_role, &["db-0"]),
            (service("db-primary"), &["db-0"]),
            (alias, &[]),
        ] {
            for host in [
                "db-primary",
                "db-primary.shop",
                "db-primary.shop.svc.cluster.local",
                "10.96.0.7",
            ] {
                for server_id in [0, 10] {
                    let mut seen = following(host, server_id);
                    add(&mut seen, service.clone(), pods, &[]);
                    assert_eq!(
                        source(&seen),
                        Source::Pod(Ordinal(0)),
                        "{host} {server_id} {service:?}"
                    );
                }
            }
        }
    }

    #[test]
    fn a_service_that_leads_elsewhere_or_to_several_pods_is_no_pod() {
        let mut other_set = following("db-primary", 10);
        let selector = BTreeMap::from([(POD_NAME.to_owned(), "main-0".to_owned())]);
        add(
            &mut other_set,
            Service {
                selector,
                ..service("db-primary")
            },
            &[],
            &[],
        );
        assert_eq!(source(&other_set), outside("db-primary"));
        let mut alias = following("db-primary", 10);
        add(
            &mut alias,
            Service {
                external_name: Some("db.example.org".to_owned()),
                ..service("db-primary")
            },
            &[],
            &[],
        );
        assert_eq!(source(&alias), outside("db-primary"));
        // It has moved since the replica connected.
        let mut moved = following("db-primary", 10);
        add(&mut moved, service("db-primary"), &["db-2"], &[]);
        assert_eq!(source(&moved), Source::Pod(Ordinal(0)));
        let mut any = following("db", 0);
        assert_eq!(source(&any), Source::Unclear);
        server_of(&mut any, 1).channels[0].source_server_id = 12;
        assert_eq!(source(&any), Source::Pod(Ordinal(2)));
        let mut mixed = following("db-primary", 0);
        add(&mut mixed, service("db-primary"), &["db-0"], &["10.1.1.1"]);
        assert_eq!(source(&mixed), Source::Unclear);
    }

    #[test]
    fn two_servers_that_agree_outweigh_every_name() {
        let listed = |host: &str| {
            let mut seen = following(host, 10);
            server_of(&mut seen, 0).replica_hosts = vec![ReplicaHost {
                server_id: 11,
                host: "10.0.0.9".to_owned(),
            }];
            seen
        };
        for host in [
            "db.example.org",
            "203.0.113.7",
            "db-2.db",
            "db-0.db.other.svc",
        ] {
            assert_eq!(source(&listed(host)), Source::Pod(Ordinal(0)), "{host}");
        }
        // What a source reported before the connection ended proves nothing.
        let mut ended = listed("db.example.org");
        server_of(&mut ended, 1).channels[0].io = IoThread::Connecting;
        assert_eq!(source(&ended), outside("db.example.org"));
    }

    #[test]
    fn replicas_of_other_sets_are_counted_apart_from_the_own() {
        let mut seen = healthy_replication();
        assert_eq!(replicas_elsewhere(&seen, Ordinal(0)), 0);
        server_of(&mut seen, 0).replicas_connected = 4;
        assert_eq!(replicas_elsewhere(&seen, Ordinal(0)), 2);
        let host = |(server_id, host): (u32, &str)| ReplicaHost {
            server_id,
            host: host.to_owned(),
        };
        server_of(&mut seen, 0).replica_hosts =
            [(11, "10.0.0.8"), (901, "127.0.0.13"), (457, "10.0.0.9")]
                .map(host)
                .to_vec();
        assert_eq!(replicas_elsewhere(&seen, Ordinal(0)), 1);
        // The one that is not known may be the member that does not respond.
        seen.members.get_mut(&Ordinal(1)).unwrap().server = Fact::Unknown(Why::NotAsked);
        server_of(&mut seen, 0).replica_hosts =
            [(11, "old-name"), (901, "127.0.0.13")].map(host).to_vec();
        assert_eq!(replicas_elsewhere(&seen, Ordinal(0)), 0);
    }

    #[test]
    fn another_cluster_may_use_the_same_server_ids() {
        for host in [
            "db.example.org",
            "db-0.db.other.svc",
            "db-0.db.shop.example.org",
        ] {
            assert_eq!(source(&following(host, 10)), outside(host));
        }
    }

    #[test]
    fn an_unused_address_may_have_belonged_to_a_pod() {
        assert_eq!(source(&following("10.0.0.9", 10)), Source::Pod(Ordinal(0)));
        assert_eq!(source(&following("10.0.0.9", 99)), outside("10.0.0.9"));
        let mut unresponsive = following("10.0.0.9", 10);
        silence(&mut unresponsive, 0);
        assert_eq!(source(&unresponsive), Source::Unclear);
    }

    #[test]
    fn without_permission_to_read_services_a_server_id_decides() {
        let mut seen = following("db-primary", 10);
        assert_eq!(source(&seen), outside("db-primary"));
        seen.objects.services = Fact::Unknown(Why::Forbidden("list services".to_owned()));
        assert_eq!(source(&seen), Source::Pod(Ordinal(0)));
    }
}
