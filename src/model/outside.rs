//! Members of a Galera cluster that are not pods of its StatefulSet, and how they are identified
//! among the objects of the namespace.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::cluster_address::ClusterAddress;
use super::fact::Fact;
use super::kubernetes::{POD_NAME, Service};
use super::names::{Ordinal, Target, set_of_pod};
use super::snapshot::Snapshot;

/// What belongs to a Galera cluster besides the StatefulSet of a snapshot.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Outside {
    pub sets: Vec<OtherSet>,
    /// Hosts in `wsrep_cluster_address` that belong to no StatefulSet that could be observed.
    pub unknown_hosts: BTreeSet<String>,
    /// The number of arbitrators (garbd): members with a vote and without data.
    pub arbitrators: usize,
}

/// Another StatefulSet with members of the same cluster.
#[derive(Clone, Debug, PartialEq)]
pub struct OtherSet {
    /// It has a member for each ordinal with a pod or a PVC.
    pub snapshot: Snapshot,
    /// No address links the two StatefulSets. They only share their governing Service, so the
    /// state UUIDs decide whether they are one cluster.
    pub is_presumed: bool,
    /// `wsrep_cluster_address` of the first StatefulSet is known to name it, so its pods find it.
    pub is_named: bool,
}

impl OtherSet {
    /// The name of one of its pods, with the namespace if that is not the one of `home`.
    #[must_use]
    pub fn member_name(&self, ordinal: Ordinal, home: &Target) -> String {
        let pod = self.snapshot.pod_name(ordinal);
        match &self.snapshot.target.namespace {
            namespace if *namespace == home.namespace => pod,
            namespace => format!("{namespace}/{pod}"),
        }
    }

    #[must_use]
    pub fn has_pods(&self) -> bool {
        let mut members = self.snapshot.members.values();
        self.snapshot.objects.stateful_set.replicas > 0
            || members.any(|member| member.pod.is_some())
    }
}

/// What an operation has learned about outside members, and no later check shows.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct OutsideRecord {
    /// The outside members with data in the last primary view, as servers reported it before they
    /// were stopped.
    pub last_view: BTreeSet<String>,
    /// The number of arbitrators in that view.
    pub arbitrators: usize,
    /// The volumes of other StatefulSets that were read, by [`OtherSet::member_name`].
    pub volumes: BTreeMap<String, OutsideVolume>,
}

impl OutsideRecord {
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// The data directory of a stopped member of another StatefulSet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum OutsideVolume {
    At {
        state_uuid: Uuid,
        seqno: u64,
        /// See [`super::disk::Disk::was_alone`].
        was_alone: bool,
    },
    /// It is empty, an incomplete SST, or of a server without Galera.
    WithoutData,
    /// Why its position is unknown.
    Unread(String),
}

/// The objects of a namespace that a host name may refer to.
#[derive(Clone, Debug)]
pub struct Neighbours {
    pub workloads: Vec<Workload>,
    /// `false`: the other StatefulSets could not be listed.
    pub has_all_sets: bool,
    pub pods: Vec<NeighbourPod>,
    pub services: Vec<Service>,
    pub claim_names: Fact<Vec<String>>,
}

/// A StatefulSet, a Deployment, or a pod without a controller.
#[derive(Clone, Debug)]
pub struct Workload {
    pub name: String,
    pub role: WorkloadRole,
    /// `spec.serviceName` of a StatefulSet, `spec.subdomain` of a pod.
    pub service_name: String,
    /// The labels of its pods.
    pub labels: BTreeMap<String, String>,
    pub address: ClusterAddress,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WorkloadRole {
    /// A StatefulSet of MariaDB servers.
    Servers,
    Arbitrator,
}

#[derive(Clone, Debug)]
pub struct NeighbourPod {
    pub name: String,
    pub ip: Option<String>,
    pub labels: BTreeMap<String, String>,
}

/// The StatefulSets, hosts and arbitrators that belong to one cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Links {
    /// Each other StatefulSet, with the hosts that name it. No host: it names this one.
    pub sets: BTreeMap<Target, BTreeSet<String>>,
    /// See [`OtherSet::is_presumed`].
    pub presumed_sets: BTreeSet<Target>,
    pub unknown_hosts: BTreeSet<String>,
    pub arbitrators: usize,
}

/// What a host name or IP address refers to.
#[derive(Debug, PartialEq, Eq)]
enum HostOwner {
    /// Empty: it refers to nothing with data, such as a pod whose StatefulSet and PVC were deleted.
    Sets(Vec<Target>),
    Arbitrator,
    Unknown,
}

/// Whether a name or a command line mentions Galera's arbitrator.
#[must_use]
pub fn mentions_arbitrator(text: &str) -> bool {
    let mut words = text.split(|c: char| !c.is_ascii_alphabetic());
    words.any(|word| ["garb", "garbd", "arbitrator"].contains(&word))
}

impl Neighbours {
    /// Follows the addresses of the StatefulSet `home`, and those that lead to it.
    #[must_use]
    pub fn links_of(&self, home: &Target) -> Links {
        let mut links = Links::default();
        let Some(own) = self.server_sets().find(|set| set.name == home.name) else {
            return links;
        };

        let mut named_arbitrators = 0;
        for host in &own.address.hosts {
            match self.owner_of(host, home, own) {
                HostOwner::Sets(sets) => {
                    for set in sets.into_iter().filter(|set| set != home) {
                        links.sets.entry(set).or_default().insert(host.clone());
                    }
                }
                HostOwner::Arbitrator => named_arbitrators += 1,
                HostOwner::Unknown => drop(links.unknown_hosts.insert(host.clone())),
            }
        }

        let mut found_arbitrators = 0;
        for other in &self.workloads {
            let names_home = other.address.hosts.iter().any(|host| {
                matches!(self.owner_of(host, home, own), HostOwner::Sets(sets) if sets.contains(home))
            });
            let target = in_namespace_of(home, &other.name);
            match other.role {
                WorkloadRole::Arbitrator if names_home || !other.address.is_complete => {
                    found_arbitrators += 1;
                }
                WorkloadRole::Arbitrator => {}
                WorkloadRole::Servers if target == *home || links.sets.contains_key(&target) => {}
                WorkloadRole::Servers if names_home => {
                    links.sets.insert(target, BTreeSet::new());
                }
                WorkloadRole::Servers => {
                    let shares_service =
                        !own.service_name.is_empty() && other.service_name == own.service_name;
                    if shares_service && !(own.address.is_complete && other.address.is_complete) {
                        links.presumed_sets.insert(target);
                    }
                }
            }
        }

        links.arbitrators = found_arbitrators.max(named_arbitrators);
        links
    }

    fn server_sets(&self) -> impl Iterator<Item = &Workload> {
        let workloads = self.workloads.iter();
        workloads.filter(|workload| workload.role == WorkloadRole::Servers)
    }

    fn owner_of(&self, host: &str, home: &Target, own: &Workload) -> HostOwner {
        let is_ip = host.contains(':') || host.chars().all(|c| c.is_ascii_digit() || c == '.');
        let owner = if host == "localhost" || host == "::1" || host.starts_with("127.") {
            HostOwner::Sets(Vec::new())
        } else if is_ip {
            self.owner_of_ip(host, home)
        } else {
            self.owner_of_name(host, home, own)
        };

        match owner {
            HostOwner::Unknown if mentions_arbitrator(host) => HostOwner::Arbitrator,
            owner => owner,
        }
    }

    fn owner_of_ip(&self, ip: &str, home: &Target) -> HostOwner {
        let has_ip = |service: &&Service| service.addresses.iter().any(|own| own == ip);
        if let Some(service) = self.services.iter().find(has_ip) {
            return self.owner_of_service(service, home);
        }

        let pod = self.pods.iter().find(|pod| pod.ip.as_deref() == Some(ip));
        pod.map_or(HostOwner::Unknown, |pod| {
            self.owner_among(home, |workload| {
                !workload.labels.is_empty() && has_labels(&pod.labels, &workload.labels)
            })
        })
    }

    /// Cluster DNS has `SERVICE[.NAMESPACE]` and `POD[.SERVICE[.NAMESPACE]]`, each optionally
    /// followed by `.svc` and the cluster's domain.
    fn owner_of_name(&self, host: &str, home: &Target, own: &Workload) -> HostOwner {
        let labels: Vec<&str> = host
            .split('.')
            .take_while(|label| *label != "svc")
            .collect();
        let service_named = |name: &str| self.services.iter().find(|service| service.name == name);

        let (first, subdomain) = match labels[..] {
            [first] => (first, None),
            [first, namespace] if namespace == home.namespace => (first, None),
            [first, service] => (first, Some(service)),
            [first, service, namespace] if namespace == home.namespace => (first, Some(service)),
            [pod, _, namespace] => {
                return set_of_pod(pod).map_or(HostOwner::Unknown, |set| {
                    HostOwner::Sets(vec![Target {
                        namespace: namespace.to_owned(),
                        name: set.to_owned(),
                    }])
                });
            }
            _ => return HostOwner::Unknown,
        };

        if subdomain.is_none() {
            if let Some(service) = service_named(first) {
                return self.owner_of_service(service, home);
            }
            if first == own.service_name {
                return HostOwner::Sets(vec![home.clone()]);
            }
        }

        let owner = self.owner_among(home, |workload| {
            let is_its_pod = workload.name == first || set_of_pod(first) == Some(&workload.name);
            is_its_pod && subdomain.is_none_or(|service| service == workload.service_name)
        });
        let is_local = subdomain.is_some_and(|service| service_named(service).is_some());
        match (owner, set_of_pod(first)) {
            (HostOwner::Unknown, Some(set)) if !self.has_all_sets => {
                HostOwner::Sets(vec![in_namespace_of(home, set)])
            }
            (HostOwner::Unknown, Some(_)) if is_local && self.is_deleted(first) => {
                HostOwner::Sets(Vec::new())
            }
            (owner, _) => owner,
        }
    }

    fn owner_of_service(&self, service: &Service, home: &Target) -> HostOwner {
        if service.selector.is_empty() {
            return HostOwner::Unknown;
        }

        let selected_pod = service.selector.get(POD_NAME);
        self.owner_among(home, |workload| match selected_pod {
            Some(pod) => Ordinal::of_pod(&workload.name, pod).is_some(),
            None => has_labels(&workload.labels, &service.selector),
        })
    }

    fn owner_among(&self, home: &Target, is_meant: impl Fn(&Workload) -> bool) -> HostOwner {
        let sets: Vec<Target> = self
            .server_sets()
            .filter(|set| is_meant(set))
            .map(|set| in_namespace_of(home, &set.name))
            .collect();

        if !sets.is_empty() {
            HostOwner::Sets(sets)
        } else if self.workloads.iter().any(is_meant) {
            HostOwner::Arbitrator
        } else {
            HostOwner::Unknown
        }
    }

    /// Whether it is known that neither this pod nor a PVC of it exists.
    fn is_deleted(&self, pod: &str) -> bool {
        let suffix = format!("-{pod}");
        let has_no_claim = |names: &Vec<String>| !names.iter().any(|name| name.ends_with(&suffix));
        self.claim_names.known().is_ok_and(has_no_claim)
            && !self.pods.iter().any(|existing| existing.name == pod)
    }
}

fn in_namespace_of(home: &Target, name: &str) -> Target {
    Target {
        namespace: home.namespace.clone(),
        name: name.to_owned(),
    }
}

fn has_labels(labels: &BTreeMap<String, String>, required: &BTreeMap<String, String>) -> bool {
    required
        .iter()
        .all(|(key, value)| labels.get(key) == Some(value))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn workload(name: &str, role: WorkloadRole, service: &str, hosts: &str) -> Workload {
        Workload {
            name: name.to_owned(),
            role,
            service_name: service.to_owned(),
            labels: labels(&[("app", service), ("set", name)]),
            address: ClusterAddress::find(&[format!("gcomm://{hosts}")], &BTreeMap::new()),
        }
    }

    fn servers(name: &str, service: &str, hosts: &str) -> Workload {
        workload(name, WorkloadRole::Servers, service, hosts)
    }

    fn labels(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        let pairs = pairs.iter();
        pairs
            .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
            .collect()
    }

    /// The links of the StatefulSet `a` in one line. Each governing Service selects by `app`.
    fn links(workloads: Vec<Workload>) -> String {
        let services = workloads.iter().map(|workload| Service {
            name: workload.service_name.clone(),
            selector: labels(&[("app", &workload.service_name)]),
            ..Service::default()
        });
        let neighbours = Neighbours {
            services: services.collect(),
            workloads,
            has_all_sets: true,
            pods: Vec::new(),
            claim_names: Fact::Known(vec!["data-kept-0".to_owned()]),
        };

        let links = neighbours.links_of(&Target {
            namespace: "shop".to_owned(),
            name: "a".to_owned(),
        });

        let sets = links.sets.keys().map(ToString::to_string);
        let presumed = links.presumed_sets.iter().map(|set| format!("{set}?"));
        let arbitrators = std::iter::repeat_n("garbd".to_owned(), links.arbitrators);
        let all = sets.chain(presumed).chain(links.unknown_hosts.clone());
        all.chain(arbitrators).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn ordinary_addresses_name_no_outside_member() {
        for hosts in [
            "a-0.db,a-1.db,a-7.db",
            "a-0,a-1.db.shop,a-2.db.shop.svc.cluster.local",
            "db",
            "db.shop.svc.cluster.local",
            "127.0.0.1,localhost",
            "a-0.db,deleted-0.db",
        ] {
            let unrelated = servers("c", "other", "c-0.other");
            assert_eq!(
                links(vec![servers("a", "db", hosts), unrelated]),
                "",
                "{hosts}"
            );
        }

        let sharing_the_service = vec![servers("a", "db", "a-0.db"), servers("b", "db", "b-0.db")];
        assert_eq!(links(sharing_the_service), "");
    }

    #[test]
    fn another_set_is_linked_by_either_address() {
        for (of_a, of_b, expected) in [
            ("a-0.db,b-0.db", "b-0.db", "shop/b"),
            ("db", "b-0.db", "shop/b"),
            ("a-0.db", "a-0.db", "shop/b"),
            ("a-0.db", "db.shop.svc", "shop/b"),
            ("$peers", "$peers", "shop/b?"),
            ("a-0.db.dr.svc.cluster.local", "b-0.db", "dr/a"),
        ] {
            let sets = vec![servers("a", "db", of_a), servers("b", "db", of_b)];
            assert_eq!(links(sets), expected, "{of_a} and {of_b}");
        }
    }

    #[test]
    fn other_hosts_are_unknown() {
        for host in ["10.1.2.3", "vm.example.org", "db.dr.svc", "kept-0.db"] {
            assert_eq!(links(vec![servers("a", "db", host)]), host);
        }
    }

    #[test]
    fn an_arbitrator_is_no_member_with_data() {
        let witness = |hosts| workload("witness", WorkloadRole::Arbitrator, "vote", hosts);
        for (hosts, of_witness, expected) in [
            ("db,vote", "db", "garbd"),
            ("db,witness-0.vote", "db", "garbd"),
            ("db", "a-0.db", "garbd"),
            ("db,garbd.example.org", "elsewhere", "garbd"),
            ("db", "elsewhere", ""),
        ] {
            let workloads = vec![servers("a", "db", hosts), witness(of_witness)];
            assert_eq!(links(workloads), expected, "{hosts}");
        }
    }
}
