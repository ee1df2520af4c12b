//! Replicas whose own configuration leaves `read_only` off: after a restart they accept writes,
//! whatever they did before.

use crate::decide::operation::plan::Step;
use crate::decide::operation::plan::action::Action;
use crate::decide::refusal::Refusal;
use crate::decide::rules::operations as rules;
use crate::model::member_lookup::responding_server;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;

use super::expected_topology::ExpectedTopology;
use crate::decide::manager;

/// Whether a server would be writable after a restart. Replicas that mariadb-operator manages do
/// not count, because the operator makes them read-only.
pub fn starts_writable(snapshot: &Snapshot, ordinal: Ordinal) -> bool {
    let files = snapshot
        .members
        .get(&ordinal)
        .and_then(|member| member.data_dir.as_result().ok());
    !manager::operator_manages_replication_roles(snapshot)
        && files.is_some_and(|disk| disk.starts_read_only == Some(false))
}

/// The refusal to replace `pending_pods` if one of them is a read-only replica that would be
/// writable afterwards.
pub fn refuse_if_replica_turns_writable(
    snapshot: &Snapshot,
    topology: ExpectedTopology,
    pending_pods: &[Ordinal],
) -> Option<Refusal> {
    let turns_writable = |ordinal: &&Ordinal| {
        topology.is_replica(**ordinal)
            && responding_server(snapshot, **ordinal).is_some_and(|server| server.read_only)
            && starts_writable(snapshot, **ordinal)
    };
    let pods: Vec<String> = pending_pods
        .iter()
        .filter(turns_writable)
        .map(|ordinal| snapshot.pod_name(*ordinal))
        .collect();
    let (first, others) = pods.split_first()?;

    let summary = if others.is_empty() {
        format!("{first} is a read-only replica and would accept writes after its restart")
    } else {
        format!(
            "{} are read-only replicas and would accept writes after their restart",
            pods.join(", ")
        )
    };
    let evidence = pods
        .iter()
        .map(|pod| format!("read_only at the next start of {pod}, by its configuration: OFF"));
    Some(
        Refusal::new(&rules::REPLICA_RESTARTS_WRITABLE, summary)
            .with_evidence(evidence)
            .suggest_plugin_command("explain MDB742"),
    )
}

/// The warning, shown before a restart, that some replicas are configured to be writable and will
/// stay writable.
pub fn writable_replicas_note(snapshot: &Snapshot, topology: ExpectedTopology) -> Option<String> {
    let is_writable_replica = |ordinal: &Ordinal| {
        topology.is_replica(*ordinal)
            && !manager::operator_manages_replication_roles(snapshot)
            && responding_server(snapshot, *ordinal).is_some_and(|server| !server.read_only)
    };
    let pods: Vec<String> = snapshot
        .objects
        .stateful_set
        .desired_ordinals()
        .filter(is_writable_replica)
        .map(|ordinal| snapshot.pod_name(ordinal))
        .collect();

    let primary = topology.primary().map_or_else(
        || "the primary".to_owned(),
        |primary| snapshot.pod_name(primary),
    );
    (!pods.is_empty()).then(|| {
        format!(
            "read_only is OFF on {}, as configured, and stays so. Clients must write to {primary} only: no other server gets what is \
             written on a replica.",
            pods.join(", ")
        )
    })
}

/// The step that makes a restarted replica read-only if it came up writable although its options
/// set `read_only`. A start script can cause that.
pub fn read_only_replica_step(
    snapshot: &Snapshot,
    topology: ExpectedTopology,
    is_restarted: impl Fn(&Ordinal) -> bool,
) -> Option<Step> {
    let primary = topology
        .primary()
        .filter(|_| !manager::operator_manages_replication_roles(snapshot))?;
    responding_server(snapshot, primary).filter(|server| !server.read_only)?;
    let ordinal = snapshot.members.keys().copied().find(|ordinal| {
        *ordinal != primary
            && is_restarted(ordinal)
            && !starts_writable(snapshot, *ordinal)
            && responding_server(snapshot, *ordinal)
                .is_some_and(|server| !server.read_only && !server.channels.is_empty())
    })?;

    let pod = snapshot.pod_name(ordinal);
    let step = Step::new(
        format!("close {pod}"),
        format!("make {pod} read-only: it is a replica, but has started writable"),
        Action::MakeReadOnly { ordinal },
    );
    Some(Step {
        skips_confirmation: true,
        ..step
    })
}

#[cfg(test)]
mod tests;
