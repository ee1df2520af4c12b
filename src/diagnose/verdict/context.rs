//! The view of a snapshot that all rules of the verdict share.

use std::collections::BTreeMap;

use model::cluster::galera::GaleraComponents;
use model::cluster::server::Server;
use model::cluster::snapshot::{Member, Snapshot};
use model::cluster::topology::Topology;
use model::fact::Why;
use model::kubernetes::{Container, NodeReady, Pod};
use model::names::Ordinal;
use model::operator::{ClusterMode, MariaDbObject};
use model::volumes::disk::{DataDirState, ServerProcess};

use crate::evidence::exit::{ServerAvailability, database_container, server_availability};
use crate::report::finding::Finding;

/// The input of all diagnostic checks: a snapshot, and the server availability, Galera components
/// and topology derived from it.
pub(super) struct VerdictContext<'a> {
    pub(super) snapshot: &'a Snapshot,
    pub(super) availability_by_ordinal: BTreeMap<Ordinal, ServerAvailability<'a>>,
    pub(super) components: GaleraComponents,
    pub(super) topology: Topology,
}

impl<'a> VerdictContext<'a> {
    pub(super) fn new(snapshot: &'a Snapshot) -> Self {
        let ordinals = snapshot
            .members
            .keys()
            .copied()
            .chain(snapshot.desired_ordinals());
        let availability_by_ordinal = ordinals
            .map(|ordinal| (ordinal, server_availability(snapshot, ordinal)))
            .collect();
        Self {
            snapshot,
            availability_by_ordinal,
            components: GaleraComponents::from_snapshot(snapshot),
            topology: Topology::from_snapshot(snapshot),
        }
    }

    pub(super) fn pod_name(&self, ordinal: Ordinal) -> String {
        self.snapshot.pod_name(ordinal)
    }

    /// The plugin arguments that show the status of this cluster: `status NAME`.
    pub(super) fn status_command_arguments(&self) -> String {
        format!("status {}", self.snapshot.target.name)
    }

    pub(super) fn pod_names(&self, ordinals: impl IntoIterator<Item = Ordinal>) -> Vec<String> {
        ordinals
            .into_iter()
            .map(|ordinal| self.pod_name(ordinal))
            .collect()
    }

    pub(super) fn availability(&self, ordinal: Ordinal) -> ServerAvailability<'a> {
        self.availability_by_ordinal
            .get(&ordinal)
            .copied()
            .unwrap_or(ServerAvailability::Down)
    }

    /// The ordinals that the StatefulSets should have, with or without a pod.
    pub(super) fn desired_ordinals(&self) -> impl Iterator<Item = Ordinal> + use<'a> {
        self.snapshot.desired_ordinals()
    }

    pub(super) fn member(&self, ordinal: Ordinal) -> Option<&'a Member> {
        self.snapshot.members.get(&ordinal)
    }

    pub(super) fn pod(&self, ordinal: Ordinal) -> Option<&'a Pod> {
        self.member(ordinal)?.pod.as_ref()
    }

    /// Iterates over the cluster's existing pods, each with its ordinal.
    pub(super) fn pods(&self) -> impl Iterator<Item = (Ordinal, &'a Pod)> + use<'a> {
        self.snapshot
            .members
            .iter()
            .filter_map(|(ordinal, member)| Some((*ordinal, member.pod.as_ref()?)))
    }

    /// Iterates over the servers that responded, each with its ordinal.
    pub(super) fn responding_servers(
        &self,
    ) -> impl Iterator<Item = (Ordinal, &'a Server)> + use<'a> {
        self.snapshot.servers_by_member()
    }

    /// Why the server of this member could not be queried.
    pub(super) fn server_error(&self, ordinal: Ordinal) -> Option<&'a Why> {
        self.member(ordinal)?.server.as_result().err()
    }

    /// Adds as evidence what other members see of this server, if they were asked.
    pub(super) fn with_testimony(&self, finding: Finding, ordinal: Ordinal) -> Finding {
        let source = format!("witness of {}", self.pod_name(ordinal));
        match self.snapshot.testimony_about(ordinal) {
            Some(Ok(testimony)) => finding.with_evidence(source, testimony),
            Some(Err(why)) => finding.with_evidence(source, format!("none could be asked: {why}")),
            None => finding,
        }
    }

    pub(super) fn data_dir_state(&self, ordinal: Ordinal) -> Option<&'a DataDirState> {
        self.member(ordinal)?.data_dir.known()
    }

    /// Returns why the data directory of a responding server could not be read. `None` if it was
    /// read, if no read was attempted, or if the server does not respond.
    pub(super) fn data_dir_read_error(&self, ordinal: Ordinal) -> Option<&'a Why> {
        let why = self.member(ordinal)?.data_dir.as_result().err()?;
        (self.availability(ordinal) == ServerAvailability::Responding
            && !matches!(why, Why::NotRequested | Why::NotRunning(_)))
        .then_some(why)
    }

    pub(super) fn database_container(&self, ordinal: Ordinal) -> Option<&'a Container> {
        database_container(self.snapshot, self.member(ordinal)?)
    }

    /// Whether the node of this pod is known to be NotReady or gone.
    pub(super) fn is_on_failed_node(&self, ordinal: Ordinal) -> bool {
        let (Some(name), Ok(nodes)) = (
            self.pod(ordinal).and_then(|pod| pod.node.as_ref()),
            self.snapshot.objects.nodes.as_result(),
        ) else {
            return false;
        };
        nodes
            .iter()
            .find(|node| node.name == *name)
            .is_none_or(|node| node.readiness != NodeReady::Yes)
    }

    /// Whether mariadb-operator makes each replica read-only and sets its source after every start.
    pub(super) fn operator_configures_replicas(&self) -> bool {
        let manager = &self.snapshot.objects.manager;
        let is_owned = manager
            .operator()
            .is_some_and(|operator| operator.owns_stateful_set);
        is_owned
            && manager.mariadb_object().is_none_or(|view| {
                view.spec.mode == ClusterMode::Replication && !view.spec.is_suspended
            })
    }

    /// Whether the operator's maintenance mode keeps every server read-only.
    pub(super) fn is_in_read_only_maintenance(&self) -> bool {
        let maintenance = self
            .snapshot
            .mariadb_object()
            .and_then(MariaDbObject::active_maintenance);
        maintenance.is_some_and(|maintenance| maintenance.read_only)
    }

    /// Whether the operator deletes outdated pods itself, one after the other. The StatefulSet's
    /// update strategy is then `OnDelete`.
    pub(super) fn operator_deletes_outdated_pods(&self) -> bool {
        let strategy = self
            .snapshot
            .mariadb_object()
            .map(|view| view.spec.update_strategy.as_deref());
        matches!(strategy, Some(None | Some("ReplicasFirstPrimaryLast")))
    }

    /// Whether this member's pod or database container is not running.
    pub(super) fn is_down(&self, ordinal: Ordinal) -> bool {
        self.availability(ordinal) == ServerAvailability::Down
    }

    pub(super) fn is_galera(&self) -> bool {
        self.topology == Topology::Galera
    }
}

/// Joins names as in a sentence: `a`, `a and b`, `a, b and c`.
pub(super) fn join_with_and<T: AsRef<str>>(names: &[T]) -> String {
    let names: Vec<&str> = names.iter().map(AsRef::as_ref).collect();
    match names.as_slice() {
        [] => String::new(),
        [only] => (*only).to_owned(),
        [first @ .., last] => format!("{} and {last}", first.join(", ")),
    }
}

/// Returns `singular` for exactly one name and `plural` otherwise, so that a verb agrees with the
/// names.
pub(super) fn singular_or_plural<T>(
    names: &[T],
    singular: &'static str,
    plural: &'static str,
) -> &'static str {
    if names.len() == 1 { singular } else { plural }
}

/// Describes the server process of a container, as text for the evidence of a finding.
pub(super) fn describe_process(disk: &DataDirState) -> String {
    match &disk.process {
        ServerProcess::NotRunning => "none runs".to_owned(),
        ServerProcess::Running {
            pid,
            proc_stat_state,
            listening_ports,
        } => {
            let ports: Vec<String> = listening_ports.iter().map(u16::to_string).collect();
            let ports = if ports.is_empty() {
                "no port".to_owned()
            } else {
                format!("port {}", ports.join(", "))
            };
            format!("pid {pid}, state {proc_stat_state}, listens on {ports}")
        }
    }
}
