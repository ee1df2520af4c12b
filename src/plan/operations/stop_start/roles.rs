//! Gives servers that have all restarted their former roles. Each starts as its configuration or
//! start script says, which knows nothing of a switchover.

use diagnose::galera::stop_record::{ServerRoles, StoppedServers};
use diagnose::manager::mariadb_object;
use diagnose::replication::roles::replica_ahead_of_primary;
use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::primary::PRIMARY_UNWRITABLE;
use model::cluster::folders::StorageMedium;
use model::cluster::member_lookup::{member_pod, responding_server};
use model::cluster::snapshot::Snapshot;
use model::cluster::topology::{PrimaryEvidence, ReplicationPrimary, Topology};
use model::names::Ordinal;
use model::replication::replica::ReplicationChannel;

use super::steps::scale_up_steps;
use crate::engine::checks::expected_topology::{
    make_writable_step, permanent_start_failure, verify_pod_ready, verify_replicas_follow,
    verify_server_responds,
};
use crate::engine::checks::gates::why_pod_would_not_be_recreated;
use crate::engine::checks::writable_replicas::{demotion_step, starts_writable};
use crate::engine::decision::action::Action;
use crate::engine::decision::waiting::{MEMBER_JOIN_TIMEOUT, wait_decision};
use crate::engine::decision::{Decision, Step, StepId};
use crate::engine::procedure::stop_all::wait_for_free_volume;
use crate::operations::replication::primary_move::broken_replica::fatal_replication_error;
use crate::operations::replication::primary_move::operator::record_primary_step;
use crate::operations::replication::primary_move::{
    ReplicationProgress, replication_progress, why_cannot_attach,
};
use crate::operations::replication::switchover::roles::source_in_cluster;
use crate::operations::rolling::pod_labels::PodLabelsToRestore;

/// The roles of servers that are about to stop.
pub(super) fn observed_roles(snapshot: &Snapshot) -> ServerRoles {
    let primary = match Topology::from_snapshot(snapshot) {
        Topology::Replication {
            primary: ReplicationPrimary::Pod(primary),
        } => Some(primary),
        Topology::SingleServer => snapshot.desired_ordinals().next(),
        _ => None,
    };
    let is_writable = |ordinal: &Ordinal| {
        responding_server(snapshot, *ordinal)
            .map_or(primary == Some(*ordinal), |server| !server.read_only)
    };
    let is_faulty = |ordinal: &Ordinal| {
        verify_pod_ready(snapshot, *ordinal).is_err()
            || responding_server(snapshot, *ordinal).is_none()
            || (primary.is_some_and(|it| it != *ordinal) && !replicates(snapshot, *ordinal))
    };
    ServerRoles {
        primary,
        primary_volume: primary
            .filter(|_| snapshot.desired_member_count() > 1)
            .and_then(|it| data_volume(snapshot, it)),
        writable_servers: snapshot.desired_ordinals().filter(is_writable).collect(),
        faulty_servers: snapshot.desired_ordinals().filter(is_faulty).collect(),
    }
}

/// Whether the primary has got another volume since, on which it may be a replica.
pub(super) fn are_roles_of_other_data(roles: &ServerRoles, snapshot: &Snapshot) -> bool {
    let present = roles.primary.and_then(|it| data_volume(snapshot, it));
    present.is_some() && roles.primary_volume.is_some() && present != roles.primary_volume
}

/// These roles, or, if they name no primary, those that the started servers show.
pub(super) fn recorded_or_evident_roles(roles: &ServerRoles, snapshot: &Snapshot) -> ServerRoles {
    let mut roles = roles.clone();
    if roles.primary.is_some() || !do_all_respond(&roles, snapshot) {
        return roles;
    }
    if let Topology::Replication { primary } = Topology::from_snapshot(snapshot) {
        roles.primary = match primary {
            ReplicationPrimary::Pod(primary) => Some(primary),
            ReplicationPrimary::Ambiguous(_) => PrimaryEvidence::from_snapshot(snapshot)
                .intended_primary()
                .filter(|intended| {
                    responding_server(snapshot, *intended).is_some_and(|it| it.channels.is_empty())
                        && awaited(&roles, snapshot).all(|other| {
                            other == *intended
                                || why_cannot_attach(snapshot, other, *intended).is_none()
                        })
                }),
            _ => None,
        };
        roles.writable_servers.extend(roles.primary);
    }
    roles
}

/// Once it is resumed, mariadb-operator promotes the server that its object names, whatever that lacks.
fn inform_operator(roles: &ServerRoles, snapshot: &Snapshot) -> Option<Decision> {
    let object = mariadb_object(snapshot).filter(|it| it.spec.is_suspended)?;
    let named = object
        .spec
        .primary_index
        .filter(|_| do_all_respond(roles, snapshot))?;
    match roles.primary {
        Some(primary) => (primary != named).then(|| {
            Decision::take(vec![
                record_primary_step(snapshot, primary).into_unconfirmed(),
            ])
        }),
        None => lost_transactions_refusal(snapshot, named).map(Decision::Refuse),
    }
}

fn awaited<'a>(
    roles: &'a ServerRoles,
    snapshot: &'a Snapshot,
) -> impl Iterator<Item = Ordinal> + 'a {
    snapshot.desired_ordinals().filter(|it| {
        !roles.faulty_servers.contains(it) && !is_failing_replica(roles, snapshot, *it)
    })
}

/// Whether a replica does not come up, or waits for one that does not. Clients must not wait for it.
fn is_failing_replica(roles: &ServerRoles, snapshot: &Snapshot, ordinal: Ordinal) -> bool {
    let fails = |it: Ordinal| {
        let pod = member_pod(snapshot, it);
        let keeps_exiting = pod.is_some_and(|pod| {
            !pod.is_ready && pod.all_containers().any(|it| it.restart_count >= 2)
        });
        keeps_exiting || permanent_start_failure(snapshot, it).is_some()
    };
    let mut lower = snapshot
        .workload_of(ordinal)
        .desired_ordinals()
        .filter(|it| *it < ordinal);
    roles.primary.is_some_and(|primary| primary != ordinal)
        && responding_server(snapshot, ordinal).is_none()
        && (fails(ordinal)
            || why_pod_would_not_be_recreated(snapshot, ordinal).is_some() && lower.any(fails))
}

fn do_all_respond(roles: &ServerRoles, snapshot: &Snapshot) -> bool {
    awaited(roles, snapshot).all(|it| verify_server_responds(snapshot, it).is_ok())
}

/// The next step that gives a server its role back. The primary becomes writable last.
/// With `has_equal_data`, a server is attached even if it has no GTID position.
#[must_use]
pub(crate) fn correction_step(
    roles: &ServerRoles,
    snapshot: &Snapshot,
    has_equal_data: bool,
) -> Option<Step> {
    let primary = roles.primary?;
    let mut replicas = snapshot.desired_ordinals().filter(|it| *it != primary);
    let step = replicas
        .find_map(|replica| replica_step(roles, snapshot, replica))
        .or_else(|| {
            awaited(roles, snapshot)
                .filter(|it| *it != primary)
                .find_map(|replica| {
                    start_replication_step(snapshot, replica, primary, has_equal_data)
                })
        })
        .or_else(|| primary_step(roles, snapshot, primary))?;
    Some(step.into_unconfirmed())
}

fn replica_step(roles: &ServerRoles, snapshot: &Snapshot, ordinal: Ordinal) -> Option<Step> {
    let replica = responding_server(snapshot, ordinal)?;
    let stays_writable = roles.writable_servers.contains(&ordinal)
        && starts_writable(snapshot, ordinal)
        && !replica.channels.is_empty();
    (!replica.read_only && !stays_writable).then(|| Step {
        id: StepId::RestoreReadOnly(ordinal),
        ..demotion_step(snapshot, ordinal)
    })
}

fn primary_step(roles: &ServerRoles, snapshot: &Snapshot, ordinal: Ordinal) -> Option<Step> {
    let server = responding_server(snapshot, ordinal)?;
    if !roles.writable_servers.contains(&ordinal) || !do_all_respond(roles, snapshot) {
        return None;
    }
    if source_in_cluster(snapshot, ordinal).is_none() {
        return server
            .read_only
            .then(|| make_writable_step(snapshot, ordinal));
    }
    Some(Step::new(
        StepId::Promote(ordinal),
        format!(
            "end the replication of {}, and make it writable again",
            snapshot.pod_name(ordinal)
        ),
        Action::PromoteReplica {
            ordinal,
            semi_sync_to_apply: None,
        },
    ))
}

fn data_volume(snapshot: &Snapshot, member: Ordinal) -> Option<String> {
    let StorageMedium::Claim(name) = snapshot.server_folders(member).swap_remove(0).medium else {
        return None;
    };
    snapshot
        .known_claims()
        .find(|it| it.name == name)?
        .volume_name
        .clone()
}

pub(super) fn replicates(snapshot: &Snapshot, ordinal: Ordinal) -> bool {
    responding_server(snapshot, ordinal)
        .is_some_and(|server| server.channels.iter().any(ReplicationChannel::is_running))
}

fn start_replication_step(
    snapshot: &Snapshot,
    ordinal: Ordinal,
    primary: Ordinal,
    has_equal_data: bool,
) -> Option<Step> {
    responding_server(snapshot, primary).filter(|server| server.channels.is_empty())?;
    let channels = &responding_server(snapshot, ordinal)?.channels;
    let is_idle = |channel: &ReplicationChannel| {
        channel.is_stopped() && channel.io_error.is_none() && channel.sql_error.is_none()
    };
    let can_start = if channels.is_empty() && !has_equal_data {
        why_cannot_attach(snapshot, ordinal, primary).is_none()
    } else {
        channels.iter().all(is_idle) && verify_replicas_follow(snapshot, primary).is_ok()
    };
    can_start.then(|| {
        Step::new(
            StepId::StartReplication(ordinal),
            format!("start replication on {}", snapshot.pod_name(ordinal)),
            Action::RepointReplicas {
                ordinals: vec![ordinal],
                source: primary,
            },
        )
    })
}

/// Decides how the servers start, until they run in their former roles.
pub(super) fn decide_starting(stopped: &StoppedServers, snapshot: &Snapshot) -> Decision {
    if let Some(wait) = wait_for_free_volume(snapshot) {
        return wait;
    }
    let mut steps = scale_up_steps(stopped, snapshot);
    steps.extend(
        PodLabelsToRestore::of_removed_pods(&stopped.pod_labels).steps_to_restore_labels(snapshot),
    );
    if !steps.is_empty() {
        return Decision::Done.with_steps_appended(steps);
    }

    let roles = recorded_or_evident_roles(&stopped.roles, snapshot);
    if let Some(step) = correction_step(&roles, snapshot, false) {
        let obstacle = match step.action {
            Action::MakeWritable { ordinal } => {
                lost_transactions_refusal(snapshot, ordinal).map(Decision::Refuse)
            }
            Action::PromoteReplica { ordinal, .. } => unapplied_writes_of_source(snapshot, ordinal)
                .map(|why| wait_decision(why, MEMBER_JOIN_TIMEOUT)),
            _ => None,
        };
        return obstacle.unwrap_or_else(|| Decision::Done.with_steps_appended([step]));
    }

    if stopped.roles.primary.is_none()
        && let Some(decision) = inform_operator(&roles, snapshot)
    {
        return decision;
    }

    let pending =
        awaited(&roles, snapshot).filter(|it| fatal_replication_error(snapshot, *it).is_none());
    for ordinal in pending {
        let is_up = verify_server_responds(snapshot, ordinal)
            .and_then(|()| verify_pod_ready(snapshot, ordinal));
        if let Err(why) = is_up {
            return wait_decision(why, MEMBER_JOIN_TIMEOUT);
        }
        if let Some(source) = source_in_cluster(snapshot, ordinal)
            && responding_server(snapshot, source).is_some()
            && let ReplicationProgress::ConfiguredButNotRunning(why) =
                replication_progress(snapshot, ordinal, source)
        {
            return wait_decision(why, MEMBER_JOIN_TIMEOUT);
        }
    }

    // A replica that did not work before may start writable too, and is corrected once it responds.
    let is_starting = |it: &&Ordinal| {
        let pod = member_pod(snapshot, **it);
        roles.primary.is_some_and(|primary| primary != **it)
            && pod.map_or_else(
                || {
                    snapshot.is_desired(**it)
                        && why_pod_would_not_be_recreated(snapshot, **it).is_none()
                },
                |pod| pod.unscheduled_reason.is_none(),
            )
            && responding_server(snapshot, **it).is_none()
            && !is_failing_replica(&roles, snapshot, **it)
    };
    roles
        .faulty_servers
        .iter()
        .find(is_starting)
        .map_or(Decision::Done, |it| {
            wait_decision(
                format!("{} is starting", snapshot.pod_name(*it)),
                MEMBER_JOIN_TIMEOUT,
            )
        })
}

/// What a primary that has started as a replica still lacks. Clients may have written to its source,
/// whether the replication works or not.
fn unapplied_writes_of_source(snapshot: &Snapshot, primary: Ordinal) -> Option<String> {
    let source = source_in_cluster(snapshot, primary)?;
    let written = &responding_server(snapshot, source)?
        .gtid_variables
        .binlog_pos;
    let applied = responding_server(snapshot, primary)?
        .gtid_variables
        .applied_position();
    (!applied.covers(written)).then(|| {
        format!(
            "{} has not applied {written} of {} yet",
            snapshot.pod_name(primary),
            snapshot.pod_name(source)
        )
    })
}

/// Refuses to let clients write on a primary that has come back with less than a replica has.
fn lost_transactions_refusal(snapshot: &Snapshot, primary: Ordinal) -> Option<Refusal> {
    let (replica, gtids) = replica_ahead_of_primary(snapshot, primary)?;
    let name = &snapshot.target.name;
    let summary = format!(
        "{} stays read-only, because it has lost {gtids}, which {} has",
        snapshot.pod_name(primary),
        snapshot.pod_name(replica)
    );
    Some(
        Refusal::new(&PRIMARY_UNWRITABLE, summary)
            .suggest(Verb::GiveUp, name)
            .suggest(Verb::Status, name),
    )
}
