//! Attaches servers that respond but do not replicate from the primary: an old primary that is back
//! after a failover, or a replica that still replicates from another server. The primary stays
//! where it is.

use diagnose::manager::is_operator_active;
use diagnose::replication::primary_services::single_pod_services;
use model::cluster::member_lookup::responding_server;
use model::cluster::replication_source::{
    ReplicationSource, resolve_channel_source, upstream_channel,
};
use model::cluster::snapshot::Snapshot;
use model::cluster::writer_service::{selected_pod, writer_services};
use model::kubernetes::Service;
use model::names::Ordinal;

use crate::engine::decision::action::{Action, PrimaryMove};
use crate::engine::decision::{Step, StepId};
use crate::operations::replication::primary_move::broken_replica::fatal_replication_error;
use crate::operations::replication::primary_move::{
    PrimaryMoveWaitReason, ReplicationProgress, replication_progress, why_cannot_attach,
};

/// A server that responds but does not replicate from the primary.
pub(super) struct UnattachedServer {
    pub ordinal: Ordinal,
    /// The reason why this server cannot replicate from the primary, as a phrase to put after its
    /// pod's name. `None` if it can.
    pub why_cannot_replicate: Option<String>,
}

pub(super) fn find_unattached_servers(
    snapshot: &Snapshot,
    primary: Ordinal,
) -> Vec<UnattachedServer> {
    let responds = |ordinal: Ordinal| responding_server(snapshot, ordinal).is_some();
    if !responds(primary) {
        return Vec::new();
    }

    // A running operator attaches a server that has no source, but never corrects a source.
    let is_left_to_operator =
        |ordinal| is_operator_active(snapshot) && upstream_channel(snapshot, ordinal).is_none();
    snapshot
        .expected_ordinals()
        .filter(|ordinal| {
            *ordinal != primary
                && responds(*ordinal)
                && !is_left_to_operator(*ordinal)
                && !has_primary_or_external_source(snapshot, *ordinal, primary)
        })
        .map(|ordinal| UnattachedServer {
            ordinal,
            why_cannot_replicate: why_cannot_attach(snapshot, ordinal, primary),
        })
        .collect()
}

/// Whether the server replicates from the primary, or from a server outside the StatefulSet.
fn has_primary_or_external_source(snapshot: &Snapshot, ordinal: Ordinal, primary: Ordinal) -> bool {
    let has_outside_source = |channel| {
        !matches!(
            resolve_channel_source(snapshot, ordinal, channel),
            ReplicationSource::Pod(_)
        )
    };
    replication_progress(snapshot, ordinal, primary) != ReplicationProgress::NotStarted
        || responding_server(snapshot, ordinal)
            .is_some_and(|server| server.channels.iter().any(has_outside_source))
}

/// Checks that every server configured to replicate from `primary` is really replicating. A server
/// that has stopped at an error is ignored, because waiting does not help it.
///
/// # Errors
/// A server is not replicating yet. The error names it.
pub(crate) fn ensure_repointed_servers_replicate(
    snapshot: &Snapshot,
    primary: Ordinal,
) -> Result<(), PrimaryMoveWaitReason> {
    let others = snapshot.expected_ordinals().filter(|ordinal| {
        *ordinal != primary && fatal_replication_error(snapshot, *ordinal).is_none()
    });
    let mut pending_reasons =
        others.filter_map(
            |ordinal| match replication_progress(snapshot, ordinal, primary) {
                ReplicationProgress::ConfiguredButNotRunning(why) => Some(why),
                ReplicationProgress::Replicating | ReplicationProgress::NotStarted => None,
            },
        );
    pending_reasons.next().map_or(Ok(()), Err)
}

/// The steps that make the other servers replicate from the primary. A server with errant
/// transactions is not repointed, but only made read-only.
///
/// # Errors
/// The Services could not be read.
pub(crate) fn steps_to_attach_replicas(
    snapshot: &Snapshot,
    primary: Ordinal,
    detached: &[(Ordinal, String)],
) -> Result<Vec<Step>, PrimaryMoveWaitReason> {
    let mut unattached = find_unattached_servers(snapshot, primary);
    unattached.retain(|candidate| {
        detached
            .iter()
            .all(|(ordinal, _)| *ordinal != candidate.ordinal)
    });

    let mut steps: Vec<Step> = writable_unattached_servers(snapshot, &unattached)
        .map(|ordinal| demotion_step(snapshot, ordinal, primary))
        .collect();
    let replicas_to_repoint: Vec<Ordinal> = unattached
        .iter()
        .filter(|candidate| candidate.why_cannot_replicate.is_none())
        .map(|candidate| candidate.ordinal)
        .collect();

    let mut services_by_pod =
        single_pod_services(snapshot).map_err(PrimaryMoveWaitReason::ServicesUnknown)?;
    let primary_move = |from: Ordinal, services: Vec<String>| PrimaryMove {
        has_begun_promotion: true,
        ..PrimaryMove::new(from, primary).with_services(snapshot, services)
    };

    // The Services come first, because a server that has been attached is not found here again. A
    // Service may also still select a server that is down.
    let unresponsive = snapshot.members.keys().copied().filter(|ordinal| {
        let is_for_writers = |service: &&Service| selected_pod(snapshot, service) == Some(*ordinal);
        responding_server(snapshot, *ordinal).is_none()
            && writer_services(snapshot).iter().any(is_for_writers)
    });
    for ordinal in unattached
        .iter()
        .map(|candidate| candidate.ordinal)
        .chain(unresponsive)
    {
        steps.extend(
            primary_move(
                ordinal,
                services_by_pod.remove(&ordinal).unwrap_or_default(),
            )
            .repoint_services_step(snapshot)?,
        );
    }

    if let Some(first) = replicas_to_repoint.first() {
        steps.push(
            primary_move(*first, Vec::new())
                .repoint_replicas_step(snapshot, replicas_to_repoint.clone()),
        );
    }
    Ok(steps)
}

fn writable_unattached_servers(
    snapshot: &Snapshot,
    unattached: &[UnattachedServer],
) -> impl Iterator<Item = Ordinal> {
    let ordinals = unattached.iter().map(|candidate| candidate.ordinal);
    ordinals.filter(|ordinal| {
        responding_server(snapshot, *ordinal).is_some_and(|server| !server.read_only)
    })
}

/// The step that makes a server read-only because another one is the primary.
pub(crate) fn demotion_step(snapshot: &Snapshot, ordinal: Ordinal, primary: Ordinal) -> Step {
    let pod = snapshot.pod_name(ordinal);
    let primary = snapshot.pod_name(primary);
    Step::new(
        StepId::MakeReadOnly(ordinal),
        (
            format!("make {pod} read-only"),
            format!(": {primary} is the primary"),
        ),
        Action::MakeReadOnly { ordinal },
    )
}
