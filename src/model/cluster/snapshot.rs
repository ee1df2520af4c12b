//! The result of one check.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;

use super::journal_summary::{JournalSummary, RecordedPeers, RemovedReplicas};
use super::manager::ClusterManager;
use super::outside::MembersOutsideStatefulSet;
use super::replication_source::ip_in_dns_name;
use super::revisions::VolumeSeries;
use super::server::Server;
use super::testimony::Testimony;
use super::workloads::Workloads;
use crate::backup::{BackupCreationMethod, LastBackup};
use crate::client_access::survey::ClientSurvey;
use crate::cluster::failing_container::FailingContainer;
use crate::fact::{Fact, Why};
use crate::galera::recovered::LastStartOutcome;
use crate::kubernetes::{Claim, EndpointSlice, Event, Node, NodeReady, Pod, Service, Workload};
use crate::names::{Ordinal, Target};
use crate::operator::BackupKind;
use crate::passwords::probe_test::ProbeTest;
use crate::schedules::BackupCronJob;
use crate::volumes::claims::StorageDetails;
use crate::volumes::disk::DataDirState;
use crate::volumes::disk::ServerProcess;

/// The observed state of one cluster at one time: its Kubernetes objects, servers and data
/// directories. A cluster may have several StatefulSets: the target, and its peers.
#[derive(Clone, Debug, PartialEq)]
pub struct Snapshot {
    pub taken_at: Timestamp,
    pub target: Target,
    pub objects: ClusterObjects,
    /// The members by ordinal: one for each desired replica, and one for each additional pod that
    /// still exists.
    pub members: BTreeMap<Ordinal, Member>,
    /// How the latest run of each crash-looping Galera member ended, according to its log. This is
    /// read only while a primary component exists, and may be missing.
    pub last_start_outcomes: BTreeMap<Ordinal, Fact<Option<LastStartOutcome>>>,
    /// What the running operation has seen of the volumes before it stopped their pods, or read on
    /// them since. Ask [`Self::volume_series`].
    pub recorded_series: BTreeMap<Ordinal, VolumeSeries>,
    /// The logged errors of the Galera members that cannot join because a certificate is rejected.
    pub certificate_errors: BTreeMap<Ordinal, String>,
    /// The containers that keep exiting, with the reasons from their logs. Empty if the logs were
    /// not read.
    pub failing_containers: Vec<FailingContainer>,
    /// The starts that take longer than most. Empty if the logs were not read.
    pub pending_starts: BTreeMap<Ordinal, super::pending_start::PendingStart>,
    /// What other members see of servers that could not be queried, by the uid of the pod.
    pub testimonies: BTreeMap<String, Fact<Testimony>>,
    pub clients: Arc<ClientSurvey>,
    /// The results of running the probe that keeps a member from being Ready.
    pub probe_tests: BTreeMap<Ordinal, ProbeTest>,
    /// The MyISAM and Aria tables of each Synced Galera member that could be asked.
    pub unreplicated_tables: BTreeMap<Ordinal, Vec<crate::backup::catalog::MyisamOrAriaTable>>,
    /// Why the StatefulSets of the namespace could not be listed. The cluster may then have peers
    /// that this snapshot lacks.
    pub why_peers_unknown: Option<Why>,
    /// Details of the PVCs. Only operations on PVCs read them.
    pub storage: Box<StorageDetails>,
    /// The Galera members that are not pods of the StatefulSet. They are looked up only by commands
    /// that may bootstrap the cluster, and only if no member is Primary.
    pub members_outside_stateful_set: Box<MembersOutsideStatefulSet>,
}

/// The Kubernetes objects of a cluster. All except the StatefulSet are optional, and unknown if the
/// permission to read them is missing.
#[derive(Clone, Debug, PartialEq)]
pub struct ClusterObjects {
    pub workloads: Workloads,
    /// What the target's journal records about its peers. It is read only if the namespace has
    /// other MariaDB StatefulSets.
    pub recorded_peers: RecordedPeers,
    /// What the journals record about the last scale-in of each StatefulSet. They are read only if
    /// PVCs are left over.
    pub removed_replicas: Vec<RemovedReplicas>,
    pub claims: Fact<Vec<Claim>>,
    pub services: Fact<Vec<Service>>,
    pub endpoint_slices: Fact<Vec<EndpointSlice>>,
    pub nodes: Fact<Vec<Node>>,
    pub events: Fact<Vec<Event>>,
    pub manager: ClusterManager,
    /// What the journal records about this program's operations on the cluster.
    pub journal_summary: Fact<JournalSummary>,
    /// The server that this program promoted last, according to the operation journal. `None` if
    /// the journal has no promotion, or was not read.
    pub last_promoted_member: Option<Ordinal>,
    /// The newest successful backup made by a CronJob of `backup schedule`. It is looked up only
    /// by the commands that show it.
    pub last_scheduled_backup: Option<Box<LastBackup>>,
    /// When the restore test of a schedule has last passed. It is looked up with that backup.
    pub last_scheduled_test_at: Option<Timestamp>,
    /// The CronJobs of `backup schedule`. Operations and `wait` do not depend on them, and get none.
    pub schedules: Vec<BackupCronJob>,
    /// `None` unless the primary has a StatefulSet of its own, with an option file that can be edited.
    pub primary_option_file: Option<super::replica_option::PrimaryOptionFile>,
}

/// One member of a cluster: its pod, what its server reported, and the state of its data directory.
#[derive(Clone, Debug, PartialEq)]
pub struct Member {
    /// The member's pod, or `None` if no pod has its ordinal.
    pub pod: Option<Pod>,
    pub server: Fact<Server>,
    pub data_dir: Fact<DataDirState>,
}

impl Snapshot {
    /// The newest backup: recorded by this program, or made by a schedule or by mariadb-operator.
    #[must_use]
    pub fn last_backup(&self) -> Option<LastBackup> {
        let recorded = self
            .objects
            .journal_summary
            .known()
            .and_then(|summary| summary.last_backup.clone());
        let operator_backups = self
            .operator()
            .and_then(|operator| operator.backups.known());

        let operator_successes = operator_backups.into_iter().flatten().filter_map(|backup| {
            let (kind, method) = match backup.kind {
                BackupKind::Logical => ("backup", BackupCreationMethod::Logical),
                BackupKind::Physical => ("physicalbackup", BackupCreationMethod::Physical),
            };
            let location = format!("{kind}/{}", backup.name);
            Some(LastBackup {
                location,
                local_host: None,
                method,
                as_of: backup.last_success()?,
                size_bytes: None,
                description: None,
            })
        });

        let scheduled = self.objects.last_scheduled_backup.as_deref().cloned();
        operator_successes
            .chain(scheduled)
            .chain(recorded)
            .max_by_key(|backup| backup.as_of)
    }

    /// When a backup of the cluster has last passed a restore test.
    #[must_use]
    pub fn backup_tested_at(&self) -> Option<Timestamp> {
        let journal = self.objects.journal_summary.known();
        let recorded = journal.and_then(|summary| summary.backup_tested_at);
        recorded.max(self.objects.last_scheduled_test_at)
    }

    /// The ports on which any container of a member's pod listens, while its server runs.
    #[must_use]
    pub fn listening_ports(&self, member: Ordinal) -> Option<&[u16]> {
        match &self.members.get(&member)?.data_dir.known()?.process {
            ServerProcess::Running {
                listening_ports, ..
            } if !listening_ports.is_empty() => Some(listening_ports),
            _ => None,
        }
    }

    /// What other members see of this server. `None` if they were not asked.
    #[must_use]
    pub fn testimony_about(&self, ordinal: Ordinal) -> Option<Result<&Testimony, &Why>> {
        let pod = self.members.get(&ordinal)?.pod.as_ref()?;
        self.testimonies.get(&pod.uid).map(Fact::as_result)
    }

    /// Whether an event is about an earlier pod, PVC or StatefulSet than the one that has this name
    /// now.
    #[must_use]
    pub fn is_about_replaced_object(&self, event: &Event) -> bool {
        let mut pods = self.member_pods();
        let mut claims = self.known_claims();
        let mut sets = self.workloads();
        let current_uid = match event.involved_object.split_once('/') {
            Some(("Pod", name)) => pods.find(|it| it.name == name).map(|it| &it.uid),
            Some(("PersistentVolumeClaim", name)) => {
                claims.find(|it| it.name == name).map(|it| &it.uid)
            }
            Some(("StatefulSet", name)) => sets.find(|it| it.name == name).map(|it| &it.uid),
            _ => None,
        };
        let uids = current_uid.zip(event.involved_uid.as_ref());
        uids.is_some_and(|(current, involved)| current != involved)
    }

    /// The name of a member's pod. A Deployment's own name stands for a pod that does not exist.
    #[must_use]
    pub fn pod_name(&self, ordinal: Ordinal) -> String {
        let workload = self.workload_of(ordinal);
        if workload.is_stateful_set() {
            return ordinal.name();
        }
        let pod = self.members.get(&ordinal).and_then(|it| it.pod.as_ref());
        pod.map_or(&workload.name, |pod| &pod.name).clone()
    }

    /// The member that a pod name stands for, whether that pod exists or not.
    #[must_use]
    pub fn ordinal_of_pod(&self, pod: &str) -> Option<Ordinal> {
        let mut members = self.members.keys().copied();
        members
            .find(|it| self.pod_name(*it) == pod)
            .or_else(|| self.workloads().find_map(|set| set.ordinal_of_pod(pod)))
    }

    /// The members that the StatefulSets should run now, with or without a pod.
    pub fn desired_ordinals(&self) -> impl Iterator<Item = Ordinal> {
        self.workloads().flat_map(Workload::desired_ordinals)
    }

    /// Whether the member's StatefulSet should run a pod for it.
    #[must_use]
    pub fn is_desired(&self, ordinal: Ordinal) -> bool {
        self.workload_of(ordinal).includes_ordinal(ordinal)
    }

    /// The sum of `spec.replicas` of all StatefulSets of the cluster.
    #[must_use]
    pub fn desired_member_count(&self) -> u32 {
        self.workloads()
            .fold(0, |count, set| count.saturating_add(set.replicas))
    }

    /// The ordinal that a host name or IP address belongs to: `db-0`, `db-0.SERVICE`,
    /// `db-0.SERVICE.NAMESPACE.svc…`, or the name that cluster DNS gives to the pod's address. A
    /// pod of the same name in another namespace does not match.
    #[must_use]
    pub fn ordinal_for_host(&self, host: &str) -> Option<Ordinal> {
        let host = host.trim_end_matches('.').to_ascii_lowercase();
        let mut labels = host.split('.');
        let pod = labels.next().and_then(|name| self.ordinal_of_pod(name));
        let is_in_this_set = labels.next().is_none_or(|service| {
            pod.is_some_and(|pod| service == self.workload_of(pod).service_name)
        }) && labels
            .next()
            .is_none_or(|namespace| namespace == self.target.namespace)
            && labels.next().is_none_or(|kind| kind == "svc");

        let address =
            ip_in_dns_name(&host).map_or_else(|| host.clone(), |address| address.to_string());
        let has_ip = |member: &Member| {
            member
                .pod
                .as_ref()
                .is_some_and(|pod| pod.ip.as_ref() == Some(&address))
        };
        let by_ip = || {
            self.members
                .iter()
                .find(|(_, member)| has_ip(member))
                .map(|(ordinal, _)| *ordinal)
        };

        pod.filter(|ordinal| is_in_this_set && self.members.contains_key(ordinal))
            .or_else(by_ip)
    }

    /// Whether the node selected for the volume of `claim` is known to be deleted, NotReady or out
    /// of service.
    #[must_use]
    pub fn is_node_down(&self, claim: &Claim) -> bool {
        let is_healthy_claim_node = |node: &Node| {
            Some(&node.name) == claim.selected_node.as_ref()
                && node.readiness == NodeReady::Yes
                && !node.is_out_of_service()
        };

        claim.selected_node.is_some()
            && self
                .objects
                .nodes
                .as_result()
                .is_ok_and(|nodes| !nodes.iter().any(is_healthy_claim_node))
    }

    /// Whether the StatefulSets have no pods and will create none. No server can change any data in
    /// this state.
    #[must_use]
    pub fn is_scaled_to_zero(&self) -> bool {
        let has_no_pods = self.members.values().all(|member| member.pod.is_none());
        let stays_empty =
            |set: &Workload| set.replicas == 0 && set.observed_generation >= set.generation;
        has_no_pods && self.workloads().all(stays_empty)
    }

    /// The members that the StatefulSets should run now: of each, the ordinals `[start_ordinal,
    /// start_ordinal + replicas)`.
    pub fn expected_members(&self) -> impl Iterator<Item = (Ordinal, &Member)> {
        self.members
            .iter()
            .map(|(ordinal, member)| (*ordinal, member))
            .filter(|(ordinal, _)| self.is_desired(*ordinal))
    }

    /// The members that the target StatefulSet should run now, without those of its peers.
    pub fn expected_members_of_target(&self) -> impl Iterator<Item = (Ordinal, &Member)> {
        self.expected_members()
            .filter(|(ordinal, _)| ordinal.belongs_to(&self.target.name))
    }
}

#[cfg(test)]
mod tests;
