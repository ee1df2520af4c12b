//! One check of a cluster, as all rules see it.

use std::collections::BTreeMap;

use crate::decide::exit::{Standing, database, standing};
use crate::model::disk::{Disk, ServerProcess};
use crate::model::fact::Why;
use crate::model::galera::Groups;
use crate::model::kubernetes::{Container, NodeReady, Pod};
use crate::model::names::Ordinal;
use crate::model::operator::{ClusterMode, OperatorView};
use crate::model::server::Server;
use crate::model::snapshot::{Member, Snapshot};
use crate::model::topology::Topology;

/// One check of the cluster, and what follows from it before any rule.
pub(super) struct Scene<'a> {
    pub(super) seen: &'a Snapshot,
    pub(super) standings: BTreeMap<Ordinal, Standing<'a>>,
    pub(super) groups: Groups,
    pub(super) topology: Topology,
}

impl<'a> Scene<'a> {
    pub(super) fn new(seen: &'a Snapshot) -> Self {
        let all = seen
            .members
            .keys()
            .copied()
            .chain(seen.objects.stateful_set.wanted());
        let standings = all
            .map(|ordinal| (ordinal, standing(seen, ordinal)))
            .collect();
        Self {
            seen,
            standings,
            groups: Groups::of(seen),
            topology: Topology::of(seen),
        }
    }

    pub(super) fn pod_name(&self, ordinal: Ordinal) -> String {
        self.seen.pod_name(ordinal)
    }

    /// The arguments of the command that checks this cluster again.
    pub(super) fn status_command(&self) -> String {
        format!("status {}", self.seen.target.name)
    }

    pub(super) fn names(&self, ordinals: impl IntoIterator<Item = Ordinal>) -> Vec<String> {
        ordinals
            .into_iter()
            .map(|ordinal| self.pod_name(ordinal))
            .collect()
    }

    pub(super) fn standing(&self, ordinal: Ordinal) -> Standing<'a> {
        self.standings
            .get(&ordinal)
            .copied()
            .unwrap_or(Standing::Down)
    }

    /// The ordinals that the StatefulSet should have, with or without a pod.
    pub(super) fn wanted(&self) -> impl Iterator<Item = Ordinal> + use<'a> {
        self.seen.objects.stateful_set.wanted()
    }

    pub(super) fn member(&self, ordinal: Ordinal) -> Option<&'a Member> {
        self.seen.members.get(&ordinal)
    }

    pub(super) fn pod(&self, ordinal: Ordinal) -> Option<&'a Pod> {
        self.member(ordinal)?.pod.as_ref()
    }

    /// Every existing pod.
    pub(super) fn pods(&self) -> impl Iterator<Item = (Ordinal, &'a Pod)> + use<'a> {
        self.seen
            .members
            .iter()
            .filter_map(|(ordinal, member)| Some((*ordinal, member.pod.as_ref()?)))
    }

    /// Every server that responded.
    pub(super) fn up(&self) -> impl Iterator<Item = (Ordinal, &'a Server)> + use<'a> {
        self.seen
            .members
            .iter()
            .filter_map(|(ordinal, member)| Some((*ordinal, member.server.known().ok()?)))
    }

    /// Why the state of this server is unknown.
    pub(super) fn unknown(&self, ordinal: Ordinal) -> Option<&'a Why> {
        self.member(ordinal)?.server.known().err()
    }

    pub(super) fn files(&self, ordinal: Ordinal) -> Option<&'a Disk> {
        self.member(ordinal)?.files.known().ok()
    }

    /// Why the files of this ordinal are unknown, although its server could be queried.
    pub(super) fn files_gap(&self, ordinal: Ordinal) -> Option<&'a Why> {
        let why = self.member(ordinal)?.files.known().err()?;
        (self.standing(ordinal) == Standing::Up
            && !matches!(why, Why::NotAsked | Why::NotRunning(_)))
        .then_some(why)
    }

    pub(super) fn database(&self, ordinal: Ordinal) -> Option<&'a Container> {
        database(self.seen, self.member(ordinal)?)
    }

    /// Whether the node of this pod is known to be NotReady or gone.
    pub(super) fn on_bad_node(&self, ordinal: Ordinal) -> bool {
        let (Some(name), Ok(nodes)) = (
            self.pod(ordinal).and_then(|pod| pod.node.as_ref()),
            self.seen.objects.nodes.known(),
        ) else {
            return false;
        };
        nodes
            .iter()
            .find(|node| node.name == *name)
            .is_none_or(|node| node.ready != NodeReady::Yes)
    }

    /// After each start of a replica, the operator makes it read-only and sets its source.
    pub(super) fn is_kept_by_operator(&self) -> bool {
        let manager = &self.seen.objects.manager;
        let owned = manager.operator().is_some_and(|operator| operator.owns);
        owned
            && manager.view().is_none_or(|view| {
                view.spec.mode == ClusterMode::Replication && !view.spec.suspended
            })
    }

    /// The operator's maintenance mode keeps every server read-only.
    pub(super) fn is_kept_read_only(&self) -> bool {
        let maintenance = self
            .seen
            .objects
            .manager
            .view()
            .and_then(OperatorView::maintenance);
        maintenance.is_some_and(|maintenance| maintenance.read_only)
    }

    /// The update strategy is `OnDelete`, and the operator deletes the old pods itself, one after the other.
    pub(super) fn operator_deletes_old_pods(&self) -> bool {
        let strategy = self
            .seen
            .objects
            .manager
            .view()
            .map(|view| view.spec.update_strategy.as_deref());
        matches!(strategy, Some(None | Some("ReplicasFirstPrimaryLast")))
    }

    /// Kubernetes runs no server there.
    pub(super) fn is_down(&self, ordinal: Ordinal) -> bool {
        self.standing(ordinal) == Standing::Down
    }

    pub(super) fn is_galera(&self) -> bool {
        self.topology == Topology::Galera
    }
}

/// `a`, `a and b`, `a, b and c`.
pub(super) fn list<T: AsRef<str>>(names: &[T]) -> String {
    let names: Vec<&str> = names.iter().map(AsRef::as_ref).collect();
    match names.as_slice() {
        [] => String::new(),
        [only] => (*only).to_owned(),
        [first @ .., last] => format!("{} and {last}", first.join(", ")),
    }
}

/// The verb that fits this many names.
pub(super) fn verb<T>(names: &[T], one: &'static str, several: &'static str) -> &'static str {
    if names.len() == 1 { one } else { several }
}

/// The server process of a container, for evidence.
pub(super) fn process(disk: &Disk) -> String {
    match &disk.process {
        ServerProcess::None => "none runs".to_owned(),
        ServerProcess::Running {
            pid,
            state,
            listening,
        } => {
            let ports: Vec<String> = listening.iter().map(u16::to_string).collect();
            let ports = if ports.is_empty() {
                "no port".to_owned()
            } else {
                format!("port {}", ports.join(", "))
            };
            format!("pid {pid}, state {state}, listens on {ports}")
        }
    }
}
