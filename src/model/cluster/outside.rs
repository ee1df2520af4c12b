//! Members of a Galera cluster that are not pods of its StatefulSet, and how they are identified
//! among the objects of the namespace.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::snapshot::Snapshot;
use crate::fact::Fact;
use crate::galera::cluster_address::ClusterAddress;
use crate::kubernetes::{POD_NAME_LABEL, Service};
use crate::names::{Ordinal, Target, stateful_set_of_pod};

/// The members of a Galera cluster that are not pods of the target StatefulSet: other StatefulSets,
/// unidentified hosts and arbitrators.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct MembersOutsideStatefulSet {
    pub other_stateful_sets: Vec<OtherStatefulSet>,
    /// The hosts in `wsrep_cluster_address` that could not be matched to any StatefulSet.
    pub unknown_hosts: BTreeSet<String>,
    /// The members of the target StatefulSet that `wsrep_cluster_address` names, whether or not they exist.
    pub addressed_members: BTreeSet<Ordinal>,
    /// The number of arbitrators (garbd): members with a vote and without data.
    pub arbitrator_count: usize,
    /// `KIND/NAME` of the arbitrators that name this cluster, and can be scaled.
    pub arbitrator_paths: Vec<String>,
    /// The pods of the arbitrators, if `wsrep_cluster_address` makes joiners connect to one.
    pub addressed_arbitrator_pods: Vec<String>,
    /// The permissions that the search for members lacked. It may have missed some.
    pub missing_permissions: BTreeSet<String>,
}

/// Another StatefulSet with members of the same cluster.
#[derive(Clone, Debug, PartialEq)]
pub struct OtherStatefulSet {
    /// A snapshot of the other StatefulSet, with a member for each ordinal that has a pod or a PVC.
    pub snapshot: Snapshot,
    /// Whether this StatefulSet is only presumed to be part of the cluster: it shares the target's
    /// governing Service, but neither names the other in its cluster address. The state UUIDs then
    /// decide whether they are one cluster.
    pub is_membership_presumed: bool,
    /// Whether the target StatefulSet's `wsrep_cluster_address` is known to name this StatefulSet,
    /// so that the target's pods can connect to it.
    pub is_in_cluster_address: bool,
}

impl OtherStatefulSet {
    /// The name of one of this StatefulSet's pods: `POD` if it is in the same namespace as `home`,
    /// otherwise `NAMESPACE/POD`.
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
        self.snapshot.desired_member_count() > 0 || members.any(|member| member.pod.is_some())
    }
}

/// What an operation saves about the Galera members that are not in the target StatefulSet, because
/// later checks no longer show it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ExternalMembersRecord {
    /// The members of the last primary view that hold data and are not in the target StatefulSet.
    /// The servers reported this view while they were still running.
    #[serde(rename = "lastView")]
    pub members_in_last_view: BTreeSet<String>,
    /// The number of arbitrators in the last primary view.
    #[serde(rename = "arbitrators")]
    pub arbitrator_count: usize,
    /// What was found on the volumes of other StatefulSets, keyed by
    /// [`OtherStatefulSet::member_name`].
    #[serde(rename = "volumes")]
    pub volumes_by_member: BTreeMap<String, ExternalMemberVolume>,
}

impl ExternalMembersRecord {
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// The data directory of a stopped member of another StatefulSet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum ExternalMemberVolume {
    #[serde(rename = "at")]
    HasGaleraPosition {
        state_uuid: Uuid,
        seqno: u64,
        /// Whether the server was the only member of its primary component when it stopped. See
        /// [`crate::volumes::disk::DataDirState::was_sole_member`].
        #[serde(rename = "wasAlone")]
        was_sole_member: bool,
    },
    /// The volume is empty, holds an incomplete SST, or belongs to a server without Galera.
    WithoutData,
    /// The position of the volume is unknown; the text is the reason.
    #[serde(rename = "unread")]
    PositionUnknown(String),
}

/// The objects of a namespace that a host name may refer to.
#[derive(Clone, Debug)]
pub struct NamespaceObjects {
    pub workloads: Vec<NamespaceWorkload>,
    /// Whether `workloads` includes every StatefulSet of the namespace. `false` if they could not
    /// be listed.
    pub has_all_stateful_sets: bool,
    /// The permissions that the search for members lacked. It may have missed some.
    pub missing_permissions: BTreeSet<String>,
    pub pods: Vec<NamespacePod>,
    pub services: Vec<Service>,
    pub claim_names: Fact<Vec<String>>,
}

/// A StatefulSet, a Deployment, or a pod without a controller.
#[derive(Clone, Debug)]
pub struct NamespaceWorkload {
    pub name: String,
    /// The kind for `kubectl scale`. `None` for a pod, and after a scale to 0.
    pub scalable_kind: Option<&'static str>,
    pub role: WorkloadRole,
    /// `spec.serviceName` of a StatefulSet, `spec.subdomain` of a pod.
    pub service_name: String,
    pub pod_labels: BTreeMap<String, String>,
    pub cluster_address: ClusterAddress,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WorkloadRole {
    /// A StatefulSet of MariaDB servers.
    DatabaseServers,
    Arbitrator,
}

#[derive(Clone, Debug)]
pub struct NamespacePod {
    pub name: String,
    pub ip: Option<String>,
    pub labels: BTreeMap<String, String>,
}

/// The other StatefulSets, hosts and arbitrators that were found to be in the same Galera cluster
/// as the target StatefulSet.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DiscoveredClusterPeers {
    /// The other StatefulSets of the Galera cluster. Each maps to its hosts in the target
    /// StatefulSet's `wsrep_cluster_address`. There are no hosts if the other StatefulSet names the
    /// target, but the target does not name it.
    pub hosts_by_stateful_set: BTreeMap<Target, BTreeSet<String>>,
    /// The StatefulSets that are presumed to be in the cluster, only because they share the
    /// target's governing Service. See [`OtherStatefulSet::is_membership_presumed`].
    pub presumed_stateful_sets: BTreeSet<Target>,
    pub unknown_hosts: BTreeSet<String>,
    pub addressed_members: BTreeSet<Ordinal>,
    pub arbitrator_count: usize,
    /// `KIND/NAME` of the arbitrators that name this cluster, and can be scaled.
    pub arbitrator_paths: Vec<String>,
    /// The pods of the arbitrators, if `wsrep_cluster_address` makes joiners connect to one.
    pub addressed_arbitrator_pods: Vec<String>,
}

/// What a host name or IP address refers to.
#[derive(Debug, PartialEq, Eq)]
enum HostOwner {
    /// The host refers to these StatefulSets. Empty if it refers to nothing with data, such as a
    /// pod whose StatefulSet and PVC were deleted.
    StatefulSets(Vec<Target>),
    Arbitrator,
    Unknown,
}

/// Whether a name or a command line mentions Galera's arbitrator.
#[must_use]
pub fn mentions_arbitrator(text: &str) -> bool {
    let mut words = text.split(|c: char| !c.is_ascii_alphabetic());
    words.any(|word| ["garb", "garbd", "arbitrator"].contains(&word))
}

impl NamespaceObjects {
    /// Finds the other parts of the Galera cluster that the StatefulSet `home` belongs to. These
    /// are the hosts in the cluster address of `home`, and the workloads whose own cluster address
    /// refers to `home`.
    #[must_use]
    pub fn find_cluster_peers(&self, home: &Target) -> DiscoveredClusterPeers {
        let mut links = DiscoveredClusterPeers::default();
        let Some(home_workload) = self
            .server_stateful_sets()
            .find(|set| set.name == home.name)
        else {
            return links;
        };

        let mut named_arbitrators = 0;
        for host in &home_workload.cluster_address.hosts {
            let pod = host.split('.').next().unwrap_or_default();
            (links.addressed_members).extend(Ordinal::from_pod_name(&home.name, pod));
            match self.owner_of_host(host, home, home_workload) {
                HostOwner::StatefulSets(sets) => {
                    for set in sets.into_iter().filter(|set| set != home) {
                        links
                            .hosts_by_stateful_set
                            .entry(set)
                            .or_default()
                            .insert(host.clone());
                    }
                }
                HostOwner::Arbitrator => named_arbitrators += 1,
                HostOwner::Unknown => drop(links.unknown_hosts.insert(host.clone())),
            }
        }

        let mut found_arbitrators = 0;
        for other in &self.workloads {
            let names_home = other.cluster_address.hosts.iter().any(|host| {
                matches!(self.owner_of_host(host, home, home_workload), HostOwner::StatefulSets(sets) if sets.contains(home))
            });
            let target = home.sibling(&other.name);
            match other.role {
                WorkloadRole::Arbitrator if names_home || !other.cluster_address.has_all_hosts => {
                    found_arbitrators += 1;
                    if named_arbitrators > 0 {
                        links
                            .addressed_arbitrator_pods
                            .extend(self.pods_with_address(other));
                    }
                    if let Some(kind) = other.scalable_kind.filter(|_| names_home) {
                        links
                            .arbitrator_paths
                            .push(format!("{kind}/{}", other.name));
                    }
                }
                WorkloadRole::Arbitrator => {}
                WorkloadRole::DatabaseServers
                    if target == *home || links.hosts_by_stateful_set.contains_key(&target) => {}
                WorkloadRole::DatabaseServers if names_home => {
                    links.hosts_by_stateful_set.insert(target, BTreeSet::new());
                }
                WorkloadRole::DatabaseServers => {
                    let shares_service = !home_workload.service_name.is_empty()
                        && other.service_name == home_workload.service_name;
                    if shares_service
                        && !(home_workload.cluster_address.has_all_hosts
                            && other.cluster_address.has_all_hosts)
                    {
                        links.presumed_stateful_sets.insert(target);
                    }
                }
            }
        }

        links.arbitrator_count = found_arbitrators.max(named_arbitrators);
        links
    }

    fn server_stateful_sets(&self) -> impl Iterator<Item = &NamespaceWorkload> {
        let workloads = self.workloads.iter();
        workloads.filter(|workload| workload.role == WorkloadRole::DatabaseServers)
    }

    fn owner_of_host(
        &self,
        host: &str,
        home: &Target,
        home_workload: &NamespaceWorkload,
    ) -> HostOwner {
        let is_ip = host.contains(':') || host.chars().all(|c| c.is_ascii_digit() || c == '.');
        let owner = if host == "localhost" || host == "::1" || host.starts_with("127.") {
            HostOwner::StatefulSets(Vec::new())
        } else if is_ip {
            self.owner_of_ip(host, home)
        } else {
            self.owner_of_name(host, home, home_workload)
        };

        match owner {
            HostOwner::Unknown if mentions_arbitrator(host) => HostOwner::Arbitrator,
            owner => owner,
        }
    }

    fn pods_with_address(&self, workload: &NamespaceWorkload) -> Vec<String> {
        let labels = &workload.pod_labels;
        let is_its_pod = |pod: &&NamespacePod| {
            pod.ip.is_some() && !labels.is_empty() && has_labels(&pod.labels, labels)
        };
        self.pods
            .iter()
            .filter(is_its_pod)
            .map(|it| it.name.clone())
            .collect()
    }

    fn owner_of_ip(&self, ip: &str, home: &Target) -> HostOwner {
        let has_ip = |service: &&Service| service.addresses.iter().any(|address| address == ip);
        if let Some(service) = self.services.iter().find(has_ip) {
            return self.owner_of_service(service, home);
        }

        let pod = self.pods.iter().find(|pod| pod.ip.as_deref() == Some(ip));
        pod.map_or(HostOwner::Unknown, |pod| {
            self.owner_of_matching_workloads(home, |workload| {
                !workload.pod_labels.is_empty() && has_labels(&pod.labels, &workload.pod_labels)
            })
        })
    }

    /// Finds the workload that a DNS name refers to. Cluster DNS names have the form
    /// `SERVICE[.NAMESPACE]` or `POD[.SERVICE[.NAMESPACE]]`, optionally followed by `.svc` and the
    /// cluster's domain.
    fn owner_of_name(
        &self,
        host: &str,
        home: &Target,
        home_workload: &NamespaceWorkload,
    ) -> HostOwner {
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
                return stateful_set_of_pod(pod).map_or(HostOwner::Unknown, |set| {
                    HostOwner::StatefulSets(vec![Target {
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
            if first == home_workload.service_name {
                return HostOwner::StatefulSets(vec![home.clone()]);
            }
        }

        let owner = self.owner_of_matching_workloads(home, |workload| {
            let is_its_pod =
                workload.name == first || stateful_set_of_pod(first) == Some(&workload.name);
            is_its_pod && subdomain.is_none_or(|service| service == workload.service_name)
        });
        let is_local = subdomain.is_some_and(|service| service_named(service).is_some());
        match (owner, stateful_set_of_pod(first)) {
            (HostOwner::Unknown, Some(set)) if !self.has_all_stateful_sets => {
                HostOwner::StatefulSets(vec![home.sibling(set)])
            }
            (HostOwner::Unknown, Some(_)) if is_local && self.is_pod_and_pvc_deleted(first) => {
                HostOwner::StatefulSets(Vec::new())
            }
            (owner, _) => owner,
        }
    }

    fn owner_of_service(&self, service: &Service, home: &Target) -> HostOwner {
        if service.selector.is_empty() {
            return HostOwner::Unknown;
        }

        let selected_pod = service.selector.get(POD_NAME_LABEL);
        self.owner_of_matching_workloads(home, |workload| match selected_pod {
            Some(pod) => Ordinal::from_pod_name(&workload.name, pod).is_some(),
            None => has_labels(&workload.pod_labels, &service.selector),
        })
    }

    fn owner_of_matching_workloads(
        &self,
        home: &Target,
        is_match: impl Fn(&NamespaceWorkload) -> bool,
    ) -> HostOwner {
        let sets: Vec<Target> = self
            .server_stateful_sets()
            .filter(|set| is_match(set))
            .map(|set| home.sibling(&set.name))
            .collect();

        if !sets.is_empty() {
            HostOwner::StatefulSets(sets)
        } else if self.workloads.iter().any(is_match) {
            HostOwner::Arbitrator
        } else {
            HostOwner::Unknown
        }
    }

    /// Whether `pod` and all its PVCs are known to be gone.
    fn is_pod_and_pvc_deleted(&self, pod: &str) -> bool {
        let suffix = format!("-{pod}");
        let has_no_claim = |names: &Vec<String>| !names.iter().any(|name| name.ends_with(&suffix));
        self.claim_names.as_result().is_ok_and(has_no_claim)
            && !self.pods.iter().any(|existing| existing.name == pod)
    }
}

fn has_labels(labels: &BTreeMap<String, String>, required: &BTreeMap<String, String>) -> bool {
    required
        .iter()
        .all(|(key, value)| labels.get(key) == Some(value))
}

#[cfg(test)]
mod tests;
