//! Replicas that `restart` or `upgrade` replaces. Their configuration or start script may give them
//! the role of a primary, and the operation then makes them replicas again.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use diagnose::manager;
use diagnose::report::refusal::Refusal;
use model::cluster::member_lookup::{member_pod, responding_server};
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;

use crate::engine::checks::expected_topology::ExpectedTopology;
use crate::engine::checks::writable_replicas::{demotion_step, starts_writable};
use crate::engine::decision::Step;
use crate::engine::decision::action::PrimaryMove;
use crate::operations::replication::primary_move::broken_replica::{
    broken_replica_refusal, start_hook_warning,
};
use crate::operations::replication::primary_move::why_cannot_attach;

/// The replicas that accepted writes when the operation began. They are left writable after their
/// restart, while all other replicas are made read-only.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct WritableReplicas(BTreeSet<Ordinal>);

impl WritableReplicas {
    pub fn from_snapshot(snapshot: &Snapshot, topology: ExpectedTopology) -> Self {
        let is_writable = |ordinal: &Ordinal| {
            responding_server(snapshot, *ordinal).is_some_and(|server| !server.read_only)
        };
        Self(replicas(snapshot, topology).filter(is_writable).collect())
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The warnings about replicas that stay writable.
    pub fn plan_notes(&self, snapshot: &Snapshot, topology: ExpectedTopology) -> Vec<String> {
        let pods = Vec::from_iter(
            replicas(snapshot, topology)
                .filter(|it| self.0.contains(it))
                .map(|it| snapshot.pod_name(it)),
        )
        .join(", ");
        let primary = topology.primary().map_or_else(
            || "the primary".to_owned(),
            |primary| snapshot.pod_name(primary),
        );

        let staying = (!pods.is_empty()).then(|| {
            format!(
                "read_only is OFF on {pods}, as configured, and stays so. Clients must write to \
                 {primary} only: no other server gets what is written on a replica."
            )
        });

        let hook = topology
            .primary()
            .and_then(|primary| start_hook_warning(snapshot, primary));
        [staying, hook].into_iter().flatten().collect()
    }

    /// The step that gives a restarted replica its role back, if it has started writable or without
    /// a replication source.
    pub(crate) fn correction_step(
        &self,
        snapshot: &Snapshot,
        topology: ExpectedTopology,
        is_restarted: impl Fn(&Ordinal) -> bool,
    ) -> Option<Step> {
        let step = replicas(snapshot, topology)
            .filter(is_restarted)
            .find_map(|ordinal| {
                self.make_read_only_step(snapshot, topology, ordinal)
                    .or_else(|| reattach_step(snapshot, ordinal, topology.primary()?))
            })?;
        Some(step.into_unconfirmed())
    }

    /// Whether some replica has lost its role.
    pub(crate) fn needs_correction(&self, snapshot: &Snapshot, topology: ExpectedTopology) -> bool {
        self.correction_step(snapshot, topology, |_| true).is_some()
    }

    fn make_read_only_step(
        &self,
        snapshot: &Snapshot,
        topology: ExpectedTopology,
        ordinal: Ordinal,
    ) -> Option<Step> {
        let replica = responding_server(snapshot, ordinal).filter(|server| !server.read_only)?;
        let has_source = !replica.channels.is_empty();
        let stays_writable =
            has_source && self.0.contains(&ordinal) && starts_writable(snapshot, ordinal);
        // Another client may have promoted it, unless the primary still accepts writes.
        let is_still_replica = has_source
            || topology
                .primary()
                .is_some_and(|primary| is_writable_primary(snapshot, primary));

        (is_still_replica && !stays_writable).then(|| demotion_step(snapshot, ordinal))
    }
}

/// The refusal to continue if a replica has stopped at an error, so that a wait for it would not
/// end. `command` is the command that replaces the remaining pods after the repair.
pub(crate) fn refuse_if_replica_is_broken(
    snapshot: &Snapshot,
    topology: ExpectedTopology,
    command: Option<&str>,
) -> Option<Refusal> {
    let refusal = broken_replica_refusal(snapshot, replicas(snapshot, topology))?;
    Some(refusal.with_evidence(command.map(|command| {
        format!("after the repair, `kubectl mariadb {command}` replaces the other pods")
    })))
}

/// The replicas whose roles the plugin restores. There are none if mariadb-operator does that.
fn replicas(snapshot: &Snapshot, topology: ExpectedTopology) -> impl Iterator<Item = Ordinal> {
    let is_unmanaged = !manager::operator_manages_replication_roles(snapshot);
    snapshot
        .expected_ordinals()
        .filter(move |ordinal| is_unmanaged && topology.is_replica(*ordinal))
}

fn is_writable_primary(snapshot: &Snapshot, ordinal: Ordinal) -> bool {
    responding_server(snapshot, ordinal)
        .is_some_and(|server| !server.read_only && server.channels.is_empty())
}

/// The step that attaches a replica whose start script has removed its replication source. It waits
/// for the pod to be Ready, because a hook may still set a source until then.
fn reattach_step(snapshot: &Snapshot, ordinal: Ordinal, primary: Ordinal) -> Option<Step> {
    let can_attach = responding_server(snapshot, ordinal)?.channels.is_empty()
        && member_pod(snapshot, ordinal)?.is_ready
        && is_writable_primary(snapshot, primary)
        && why_cannot_attach(snapshot, ordinal, primary).is_none();
    can_attach
        .then(|| PrimaryMove::new(ordinal, primary).repoint_replicas_step(snapshot, vec![ordinal]))
}

#[cfg(test)]
mod tests;
