//! Finds the pods, servers and files of members in a snapshot.

use crate::cluster::manager::OperatorObjects;
use crate::cluster::server::{GaleraState, Server};
use crate::cluster::snapshot::Snapshot;
use crate::containers::usage::Millicores;
use crate::fact::Fact;
use crate::kubernetes::{Claim, Pod, Workload};
use crate::names::Ordinal;
use crate::operator::MariaDbObject;
use crate::volumes::disk::DataDirState;
use std::borrow::Borrow;

/// The server of a member, if it responded.
pub fn responding_server(snapshot: &Snapshot, ordinal: Ordinal) -> Option<&Server> {
    snapshot.members.get(&ordinal)?.server.as_result().ok()
}

/// What the server of one ordinal reports about Galera.
pub fn galera_state_of(snapshot: &Snapshot, ordinal: Ordinal) -> Option<&GaleraState> {
    match &snapshot.members.get(&ordinal)?.server {
        Fact::Known(server) => server.galera.as_ref(),
        Fact::Unknown(_) => None,
    }
}

/// The pod of a member, if it has one.
pub fn member_pod(snapshot: &Snapshot, ordinal: Ordinal) -> Option<&Pod> {
    snapshot.members.get(&ordinal)?.pod.as_ref()
}

/// The data directory of a member, if it was read.
pub fn member_datadir_state(snapshot: &Snapshot, ordinal: Ordinal) -> Option<&DataDirState> {
    snapshot.members.get(&ordinal)?.data_dir.known()
}

impl Snapshot {
    pub fn member_pods(&self) -> impl DoubleEndedIterator<Item = &Pod> + Clone {
        self.members.values().filter_map(|it| it.pod.as_ref())
    }

    /// The servers that responded.
    pub fn servers(&self) -> impl Iterator<Item = &Server> + Clone {
        self.servers_by_member().map(|(_, server)| server)
    }

    pub fn servers_by_member(&self) -> impl Iterator<Item = (Ordinal, &Server)> + Clone {
        let members = self.members.iter();
        members.filter_map(|(ordinal, member)| Some((*ordinal, member.server.known()?)))
    }

    pub fn expected_ordinals(&self) -> impl Iterator<Item = Ordinal> {
        self.expected_members().map(|(ordinal, _)| ordinal)
    }

    /// The memory limit of a member's server, in bytes.
    pub fn memory_limit_of(&self, member: Ordinal) -> Option<u64> {
        let container = &self.layout_of(member).server_container;
        member_pod(self, member)?
            .memory_limits
            .get(container)
            .copied()
    }

    pub fn cpu_limit_of(&self, member: Ordinal) -> Option<Millicores> {
        let container = &self.layout_of(member).server_container;
        member_pod(self, member)?.cpu_limits.get(container).copied()
    }

    /// The CPU limit of a member's server, if it can explain a time-out.
    pub fn small_cpu_limit_of(&self, member: Ordinal) -> Option<Millicores> {
        self.cpu_limit_of(member).filter(|limit| limit.is_small())
    }

    pub fn known_claims(&self) -> impl Iterator<Item = &Claim> + Clone {
        self.objects.claims.known_items()
    }

    pub fn operator(&self) -> Option<&OperatorObjects> {
        self.objects.manager.operator()
    }

    pub fn mariadb_object(&self) -> Option<&MariaDbObject> {
        self.objects.manager.mariadb_object()
    }

    pub fn pod_names(&self, members: impl IntoIterator<Item: Borrow<Ordinal>>) -> Vec<String> {
        Vec::from_iter(members.into_iter().map(|it| self.pod_name(*it.borrow())))
    }

    /// The names of the pods, separated by commas.
    pub fn pod_list(&self, members: impl IntoIterator<Item: Borrow<Ordinal>>) -> String {
        self.pod_names(members).join(", ")
    }
}

/// The object that creates the pods of a workload, as events refer to it: `KIND/NAME`.
#[must_use]
pub fn creator_of_pods(snapshot: &Snapshot, set: &Workload) -> String {
    let events = snapshot.objects.events.known_items();
    let replica_set = events
        .filter(|it| it.reason == "FailedCreate")
        .map(|event| &event.involved_object)
        .rfind(|object| {
            object
                .strip_prefix("ReplicaSet/")
                .is_some_and(|name| set.has_replica_set(name))
        });
    replica_set
        .cloned()
        .unwrap_or_else(|| format!("{}/{}", set.kind, set.object_name))
}
