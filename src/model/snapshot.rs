//! The result of one check.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::backup::{LastBackup, Method};
use super::disk::Disk;
use super::fact::{Fact, Why};
use super::kubernetes::{Claim, EndpointSlice, Event, Node, NodeReady, Pod, Service, StatefulSet};
use super::manager::Manager;
use super::names::{Ordinal, Target};
use super::operator::BackupKind;
use super::outside::Outside;
use super::recovered::LastStart;
use super::server::Server;
use super::source::address_in;
use super::start_failure::FailedStart;
use super::undertaking::Undertaking;
use super::volumes::VolumeFacts;

/// One check of one cluster. Fixtures, bundles and replay are this value.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Snapshot {
    pub taken: Timestamp,
    pub target: Target,
    pub objects: Objects,
    /// Every ordinal of the StatefulSet, and every other pod that it still has.
    pub members: BTreeMap<Ordinal, Member>,
    /// How the latest run of Galera members ended that crash beside a primary component, by their logs. Optional.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub last_starts: BTreeMap<Ordinal, Fact<Option<LastStart>>>,
    /// Containers that do not keep running, and the reasons in their logs. Optional.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failed_starts: Vec<FailedStart>,
    /// Only operations on PVCs read these.
    #[serde(skip)]
    pub storage: Box<VolumeFacts>,
    /// Only commands that may bootstrap a Galera cluster read this, while no member is Primary.
    #[serde(skip)]
    pub outside: Box<Outside>,
}

/// What the API server returned. Everything except the StatefulSet is optional: without a permission it is unknown.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Objects {
    pub stateful_set: StatefulSet,
    pub claims: Fact<Vec<Claim>>,
    pub services: Fact<Vec<Service>>,
    pub endpoint_slices: Fact<Vec<EndpointSlice>>,
    pub nodes: Fact<Vec<Node>>,
    pub events: Fact<Vec<Event>>,
    pub manager: Manager,
    /// What this program has begun on this cluster.
    #[serde(default = "not_asked", skip_serializing_if = "is_not_asked")]
    pub undertaking: Fact<Undertaking>,
    /// The server that this program promoted last. `None`: the journal names none, or was not read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recorded_primary: Option<Ordinal>,
    /// The last success of the CronJobs of `backup schedule`. Only `status` of one cluster reads it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scheduled_backup: Option<Box<LastBackup>>,
}

const fn not_asked() -> Fact<Undertaking> {
    Fact::Unknown(Why::NotAsked)
}

fn is_not_asked(undertaking: &Fact<Undertaking>) -> bool {
    *undertaking == not_asked()
}

/// One ordinal: its pod and volume in Kubernetes, the report of its server, and its files.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Member {
    /// `None`: there is no pod of this ordinal.
    pub pod: Option<Pod>,
    pub server: Fact<Server>,
    pub files: Fact<Disk>,
}

impl Snapshot {
    /// The newest backup: recorded by this program, or made by a schedule or by mariadb-operator.
    #[must_use]
    pub fn last_backup(&self) -> Option<LastBackup> {
        let recorded = self
            .objects
            .undertaking
            .known()
            .ok()
            .and_then(|known| known.backup.clone());
        let by_operator = self
            .objects
            .manager
            .operator()
            .and_then(|operator| operator.backups.known().ok());
        let succeeded = by_operator.into_iter().flatten().filter_map(|backup| {
            let (kind, method) = match backup.kind {
                BackupKind::Logical => ("backup", Method::Logical),
                BackupKind::Physical => ("physicalbackup", Method::Physical),
            };
            let place = format!("{kind}/{}", backup.name);
            Some(LastBackup {
                place,
                on: None,
                method,
                as_of: backup.last_success()?,
                size_bytes: None,
                description: None,
            })
        });
        let scheduled = self.objects.scheduled_backup.as_deref().cloned();
        succeeded
            .chain(scheduled)
            .chain(recorded)
            .max_by_key(|backup| backup.as_of)
    }

    /// The pod name of an ordinal.
    #[must_use]
    pub fn pod_name(&self, ordinal: Ordinal) -> String {
        ordinal.pod(&self.target.name)
    }

    /// The ordinal a host name or IP belongs to: `db-0`, `db-0.SERVICE`, `db-0.SERVICE.NAMESPACE.svc…`, or the name that cluster
    /// DNS gives to its address. A pod of that name in another namespace is not meant.
    #[must_use]
    pub fn ordinal_at(&self, host: &str) -> Option<Ordinal> {
        let host = host.trim_end_matches('.').to_ascii_lowercase();
        let mut labels = host.split('.');
        let pod = labels
            .next()
            .and_then(|name| Ordinal::of_pod(&self.target.name, name));
        let here = labels
            .next()
            .is_none_or(|service| service == self.objects.stateful_set.service_name)
            && labels
                .next()
                .is_none_or(|namespace| namespace == self.target.namespace)
            && labels.next().is_none_or(|kind| kind == "svc");
        let address = address_in(&host).map_or_else(|| host.clone(), |address| address.to_string());
        let is_ip = |member: &Member| {
            member
                .pod
                .as_ref()
                .is_some_and(|pod| pod.ip.as_ref() == Some(&address))
        };
        let by_ip = || {
            self.members
                .iter()
                .find(|(_, member)| is_ip(member))
                .map(|(ordinal, _)| *ordinal)
        };
        pod.filter(|ordinal| here && self.members.contains_key(ordinal))
            .or_else(by_ip)
    }

    /// Whether the node that a PVC records is known to be gone, NotReady or out of service.
    #[must_use]
    pub fn is_node_down(&self, claim: &Claim) -> bool {
        let serves = |node: &Node| {
            Some(&node.name) == claim.node.as_ref()
                && node.ready == NodeReady::Yes
                && !node.is_out_of_service()
        };
        claim.node.is_some()
            && self
                .objects
                .nodes
                .known()
                .is_ok_and(|nodes| !nodes.iter().any(serves))
    }

    /// Whether nothing can have changed since a moment ago: no pod exists, and the StatefulSet creates none.
    #[must_use]
    pub fn is_still(&self) -> bool {
        let set = &self.objects.stateful_set;
        let is_empty = self.members.values().all(|member| member.pod.is_none());
        set.replicas == 0 && set.observed_generation >= set.generation && is_empty
    }

    /// The members that the StatefulSet runs now, `[start, start + replicas)`.
    pub fn expected(&self) -> impl Iterator<Item = (Ordinal, &Member)> {
        let set = &self.objects.stateful_set;
        self.members
            .iter()
            .map(|(ordinal, member)| (*ordinal, member))
            .filter(|(ordinal, _)| set.wants(*ordinal))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::testing::{healthy_galera, healthy_replication, moment, zero_uuid};

    #[test]
    fn a_host_is_a_pod_by_its_name_here_or_its_ip() {
        let seen = healthy_galera();
        for host in [
            "db-1",
            "db-1.db",
            "db-1.db.shop",
            "db-1.db.shop.svc.cluster.local",
            "127.0.0.12",
        ] {
            assert_eq!(seen.ordinal_at(host), Some(Ordinal(1)), "{host}");
        }
        for host in [
            "",
            "db",
            "db-7",
            "db-1.db.other.svc",
            "db-1.example.org",
            "10.0.0.1",
            "db-01",
        ] {
            assert_eq!(seen.ordinal_at(host), None, "{host}");
        }
    }

    #[test]
    fn a_snapshot_survives_being_written_down() {
        for seen in [
            healthy_galera(),
            healthy_replication(),
            zero_uuid(),
            moment(["killed-1s-n1", "-", "-"]),
        ] {
            let text = serde_json::to_string(&seen).unwrap();
            assert_eq!(serde_json::from_str::<Snapshot>(&text).unwrap(), seen);
        }
    }
}
