//! Attaches servers that respond but do not replicate from the primary: an old primary that is back
//! after a failover, or a replica that still replicates from another server. The primary stays
//! where it is.

use crate::decide::disputed_primary::make_read_only_command;
use crate::decide::operation::plan::action::{Action, PrimaryMove};
use crate::decide::operation::plan::begin_decision::BeginDecision;
use crate::decide::operation::plan::waiting::wait_decision;
use crate::decide::operation::plan::{Decision, Plan, Step};
use crate::decide::operation::primary_move::{
    PrimaryMoveWaitReason, ReplicationProgress, WRITE_OUTAGE_TIMEOUT, replication_progress,
    why_cannot_replicate_from,
};
use crate::decide::primary_services::single_pod_services;
use crate::decide::refusal::Refusal;
use crate::decide::rules::primary::SERVER_DIVERGED;
use crate::model::fact::Why;
use crate::model::kubernetes::Service;
use crate::model::member_lookup::responding_server;
use crate::model::names::Ordinal;
use crate::model::replication_source::{ReplicationSource, resolve_channel_source};
use crate::model::snapshot::Snapshot;
use crate::model::writer_service::{selected_pod, writer_services};

use super::{Switchover, SwitchoverMethod};

/// A server that responds but does not replicate from the primary.
struct UnattachedServer {
    ordinal: Ordinal,
    /// The reason why this server cannot replicate from the primary, as a phrase to put after its
    /// pod's name. `None` if it can.
    why_cannot_replicate: Option<String>,
}

fn find_unattached_servers(snapshot: &Snapshot, primary: Ordinal) -> Vec<UnattachedServer> {
    let Some(primary_server) = responding_server(snapshot, primary) else {
        return Vec::new();
    };

    let others = snapshot
        .expected_members()
        .map(|(ordinal, _)| ordinal)
        .filter(|ordinal| *ordinal != primary);
    let not_attached =
        others.filter(|ordinal| !has_primary_or_external_source(snapshot, *ordinal, primary));

    let examine = |ordinal: Ordinal| {
        let gtid = &responding_server(snapshot, ordinal)?.gtid_variables;
        // It receives nothing from the new primary, so its additional transactions are its own.
        let errant = responding_server(snapshot, ordinal)?
            .errant_ranges_missing_from(primary_server)
            .into_iter()
            .next();
        let errant_reason = errant.map(|errant| {
            format!(
                "has transactions that {} lacks ({errant})",
                snapshot.pod_name(primary)
            )
        });

        let has_position = !gtid.binlog_pos.is_empty() || !gtid.slave_pos.is_empty();
        let data_obstacle = errant_reason.or_else(|| {
            (!has_position)
                .then(|| "has no GTID position, so what its data holds is not known".to_owned())
        });
        Some(UnattachedServer {
            ordinal,
            why_cannot_replicate: data_obstacle
                .or_else(|| why_cannot_replicate_from(snapshot, ordinal, primary)),
        })
    };

    not_attached.filter_map(examine).collect()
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

/// Begins an operation that makes the other servers replicate from `primary`, without moving the
/// primary role.
pub fn begin_attaching_replicas(
    snapshot: &Snapshot,
    primary: Ordinal,
) -> Result<BeginDecision<Switchover>, Why> {
    let name = &snapshot.target.name;
    let pod = snapshot.pod_name(primary);
    let unattached = find_unattached_servers(snapshot, primary);
    let Some(first) = unattached.first() else {
        return Ok(BeginDecision::NothingToDo(format!(
            "{pod} is the primary of {name} already"
        )));
    };

    let diverged: Vec<&UnattachedServer> = unattached
        .iter()
        .filter(|candidate| candidate.why_cannot_replicate.is_some())
        .collect();
    // A server that has to be rebuilt does not keep the others from being attached.
    if diverged.len() == unattached.len() {
        let pods: Vec<String> = diverged
            .iter()
            .map(|candidate| snapshot.pod_name(candidate.ordinal))
            .collect();
        let because = diverged.iter().zip(&pods).filter_map(|(candidate, pod)| {
            Some(format!(
                "{pod} {}",
                candidate.why_cannot_replicate.as_ref()?
            ))
        });
        let refusal = Refusal::new(
            &SERVER_DIVERGED,
            format!("{} cannot replicate from {pod}", pods.join(" and ")),
        )
        .with_evidence(because)
        .with_commands(
            writable_unattached_servers(snapshot, &unattached)
                .map(|pod| make_read_only_command(snapshot, pod))
                .collect(),
        );
        return Ok(BeginDecision::Refuse(
            pods.iter().fold(refusal, |refusal, pod| {
                refusal.suggest_plugin_command(&format!("rebuild {pod}"))
            }),
        ));
    }

    Ok(BeginDecision::begin_from_snapshot(
        snapshot,
        Switchover::new(first.ordinal, primary, SwitchoverMethod::AttachReplicas),
    ))
}

pub fn decide_attaching_replicas(snapshot: &Snapshot, primary: Ordinal) -> Decision {
    if responding_server(snapshot, primary).is_none() {
        return wait_decision(
            format!("{} does not respond", snapshot.pod_name(primary)),
            WRITE_OUTAGE_TIMEOUT,
        );
    }

    match steps_to_attach_replicas(snapshot, primary, &[]) {
        Err(why) => wait_decision(why, WRITE_OUTAGE_TIMEOUT),
        Ok(steps) if !steps.is_empty() => Decision::Proceed(Plan {
            steps,
            notes: unattached_server_notes(snapshot, primary),
            ..Plan::default()
        }),
        Ok(_) => ensure_repointed_servers_replicate(snapshot, primary).map_or_else(
            |why| wait_decision(why, WRITE_OUTAGE_TIMEOUT),
            |()| Decision::Done,
        ),
    }
}

/// Checks that every server configured to replicate from `primary` is really replicating.
///
/// # Errors
/// A server is not replicating yet. The error names it.
pub fn ensure_repointed_servers_replicate(
    snapshot: &Snapshot,
    primary: Ordinal,
) -> Result<(), PrimaryMoveWaitReason> {
    let others = snapshot
        .expected_members()
        .map(|(ordinal, _)| ordinal)
        .filter(|ordinal| *ordinal != primary);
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
pub fn steps_to_attach_replicas(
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
        .map(|ordinal| make_unattached_read_only_step(snapshot, ordinal, primary))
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

/// One note for each server that cannot replicate from the primary, with the command to run.
pub fn unattached_server_notes(snapshot: &Snapshot, primary: Ordinal) -> Vec<String> {
    let note = |candidate: UnattachedServer| {
        let pod = snapshot.pod_name(candidate.ordinal);
        let obstacle = candidate.why_cannot_replicate?;
        Some(format!(
            "{pod} {obstacle}, so it is not attached. `kubectl mariadb rebuild {pod}` replaces its data."
        ))
    };
    find_unattached_servers(snapshot, primary)
        .into_iter()
        .filter_map(note)
        .collect()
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

fn make_unattached_read_only_step(snapshot: &Snapshot, ordinal: Ordinal, primary: Ordinal) -> Step {
    let pod = snapshot.pod_name(ordinal);
    let primary = snapshot.pod_name(primary);
    Step::new(
        format!("close {pod}"),
        format!("make {pod} read-only: {primary} is the primary"),
        Action::MakeReadOnly { ordinal },
    )
}
