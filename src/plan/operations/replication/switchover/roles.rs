//! `switchover --to` with the pod of the primary: makes it the only writable server, points the
//! Services for writers to it, and attaches the other servers. This restores the roles after
//! restarts, which reset each server to its configuration.

use diagnose::manager;
use diagnose::replication::binary_log_setup::{commands_to_enable_binary_log, lacks_binary_log};
use diagnose::replication::errant::transactions_missing_on_primary;
use diagnose::replication::primary_services::primary_services;
use diagnose::replication::roles::has_operator_left_replica_behind;
use diagnose::replication::roles::replica_ahead_of_primary;
use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::primary::{PRIMARY_UNWRITABLE, SERVER_DIVERGED};
use model::cluster::member_lookup::responding_server;
use model::cluster::replica_option::leftover_replica_lines;
use model::cluster::replication_source::{
    ReplicationSource, resolve_channel_source, upstream_channel,
};
use model::cluster::snapshot::Snapshot;
use model::cluster::topology::Topology;
use model::cluster::writer_service::writer_services;
use model::names::Ordinal;

use crate::engine::decision::action::{Action, PrimaryMove};
use crate::engine::decision::begin_decision::BeginDecision;
use crate::engine::decision::waiting::{CONVERGENCE_TIMEOUT, wait_decision};
use crate::engine::decision::{Decision, Note, Step, StepId};
use crate::operations::replication::primary_move::broken_replica::describe_broken_replica;
use crate::operations::replication::primary_move::routing::ensure_endpoints_updated;
use crate::operations::replication::primary_move::{
    PrimaryMoveWaitReason, ReplicationProgress, WRITE_OUTAGE_TIMEOUT, release_write_lock_step,
    replication_progress,
};

use super::attach::{
    demotion_step, ensure_repointed_servers_replicate, find_unattached_servers,
    steps_to_attach_replicas,
};
use super::failover::hold::{await_released, ends_hold, release_steps, revive_primary};
use super::failover::missing_binary_log_note;
use super::{Switchover, SwitchoverMethod, SwitchoverRequest};

/// Decides what a switchover to the current primary does. There is nothing to do only if clients can
/// write there, and no other server accepts writes or is left behind.
pub(crate) fn begin_restoring_roles(
    snapshot: &Snapshot,
    primary: Ordinal,
    request: &SwitchoverRequest,
) -> BeginDecision<Switchover> {
    let name = &snapshot.target.name;
    let pod = snapshot.pod_name(primary);
    let nothing_to_do =
        BeginDecision::NothingToDo(format!("{pod} is the primary of {name} already"));
    if Topology::from_snapshot(snapshot) == Topology::Galera {
        return nothing_to_do;
    }
    if let Some(refusal) = unwritable_primary_refusal(snapshot, primary) {
        return BeginDecision::Refuse(refusal);
    }
    let has_operator = manager::operator_manages_replication_roles(snapshot);
    if has_operator
        && !has_operator_left_replica_behind(snapshot, primary)
        && unlocking_steps(snapshot, primary).is_empty()
    {
        return nothing_to_do;
    }

    let switchover = Switchover {
        keeps_services: request.has_external_routing || has_operator,
        ..Switchover::new(primary, primary, SwitchoverMethod::AttachReplicas)
    };
    if !remaining_steps(snapshot, &switchover).is_ok_and(|steps| steps.is_empty()) {
        return BeginDecision::begin_from_snapshot(snapshot, switchover);
    }

    if let Err(why) = ensure_endpoints_updated(snapshot, primary) {
        let refusal = primary_refusal(snapshot, primary, why.to_string());
        return BeginDecision::Refuse(refusal.mark_as_transient());
    }
    left_behind_refusal(snapshot, primary).map_or(nothing_to_do, BeginDecision::Refuse)
}

/// Refuses if turning `read_only` off would not let clients write on the primary, or would hide that
/// it has lost data.
pub(crate) fn unwritable_primary_refusal(snapshot: &Snapshot, primary: Ordinal) -> Option<Refusal> {
    let pod = snapshot.pod_name(primary);
    let refuse = |why: String| Some(primary_refusal(snapshot, primary, why));
    let Some(server) = responding_server(snapshot, primary) else {
        return refuse(format!("{pod} does not respond"));
    };

    if let Some(setting) = server.client_access.setting_blocking_writes() {
        return refuse(format!("{setting} on {pod}"));
    }
    if !server.read_only {
        return None;
    }
    if manager::operator_manages_replication_roles(snapshot) {
        return refuse(format!(
            "{pod} is read-only, and mariadb-operator controls that"
        ));
    }

    let (replica, gtids) = replica_ahead_of_primary(snapshot, primary)?;
    let replica = snapshot.pod_name(replica);
    let name = &snapshot.target.name;
    let refusal = refuse(format!(
        "{pod} stays read-only, because it has lost {gtids}, which {replica} has"
    ))?;
    Some(refusal.suggest(
        Verb::CreateBackup,
        &format!("{name} --from {replica} --to {replica}.sql"),
    ))
}

fn primary_refusal(snapshot: &Snapshot, primary: Ordinal, why: String) -> Refusal {
    let name = &snapshot.target.name;
    let pod = snapshot.pod_name(primary);
    let summary = format!("{pod} is the primary of {name}, but clients cannot write there");
    Refusal::new(&PRIMARY_UNWRITABLE, summary)
        .with_evidence([why])
        .suggest(Verb::Status, name)
}

pub(crate) fn decide_restoring_roles(snapshot: &Snapshot, switchover: &Switchover) -> Decision {
    let primary = switchover.to;
    if let Some(decision) = revive_primary(snapshot, switchover) {
        return decision;
    }
    if ends_hold(snapshot, switchover)
        && let Some(refusal) = unwritable_primary_refusal(snapshot, primary)
    {
        return Decision::Refuse(refusal);
    }
    let steps = match remaining_steps(snapshot, switchover) {
        Ok(steps) => steps,
        Err(why) => return wait_decision(why, WRITE_OUTAGE_TIMEOUT),
    };
    if steps.is_empty() {
        if let Some(waiting) = await_released(snapshot, switchover) {
            return waiting;
        }
        // A replica tries to reconnect to a restarted primary only once a minute by default.
        return ensure_repointed_servers_replicate(snapshot, primary)
            .and_then(|()| ensure_endpoints_updated(snapshot, primary))
            .map_or_else(
                |why| wait_decision(why, CONVERGENCE_TIMEOUT),
                |()| Decision::Done,
            );
    }

    if switchover.released_member.is_some() {
        // The confirmation of its start covers what makes it a replica.
        return Decision::take(steps.into_iter().map(Step::into_unconfirmed).collect());
    }
    let mut notes = left_behind_notes(snapshot, primary);
    if switchover.resolves_primary_conflict {
        let pod = snapshot.pod_name(primary);
        let unresponsive = others(snapshot, primary)
            .filter(|other| responding_server(snapshot, *other).is_none())
            .map(|other| snapshot.pod_name(other));
        notes.extend(unresponsive.map(|other| {
            format!("{other} does not respond, and may have transactions that {pod} lacks.")
        }));
    }
    Decision::take_with_notes(steps, notes.into_iter().map(Note::warning).collect())
}

/// The steps that are still needed, in this order: the other servers become read-only, the primary
/// becomes writable, the Services move, and the other servers are attached, unlocked and
/// started.
fn remaining_steps(
    snapshot: &Snapshot,
    switchover: &Switchover,
) -> Result<Vec<Step>, PrimaryMoveWaitReason> {
    let primary = switchover.to;
    if responding_server(snapshot, primary).is_none() {
        let pod = snapshot.pod_name(primary);
        return Err(PrimaryMoveWaitReason::Unresponsive { pod });
    }

    let unattached = find_unattached_servers(snapshot, primary);
    let must_be_demoted = |ordinal: &Ordinal| {
        let belongs_to_primary = unattached.iter().any(|server| server.ordinal == *ordinal)
            || replication_progress(snapshot, *ordinal, primary) != ReplicationProgress::NotStarted;
        belongs_to_primary
            && responding_server(snapshot, *ordinal).is_some_and(|server| !server.read_only)
    };
    let mut steps: Vec<Step> = others(snapshot, primary)
        .filter(must_be_demoted)
        .map(|ordinal| demotion_step(snapshot, ordinal, primary))
        .collect();

    if let Some(step) = make_writable_step(snapshot, switchover) {
        if steps.is_empty() {
            ensure_source_applied(snapshot, primary)?;
        }
        steps.push(step);
    }

    // Clients can write again even if the Services cannot be read.
    match routing_and_attaching_steps(snapshot, switchover) {
        Ok(later_steps) => steps.extend(later_steps),
        Err(why) if steps.is_empty() && !unattached.is_empty() => return Err(why),
        Err(_) => {}
    }
    steps.extend(unlocking_steps(snapshot, primary));
    steps.extend(release_steps(snapshot));
    Ok(steps)
}

/// The steps for former primaries whose lock has outlasted their switchover.
fn unlocking_steps(snapshot: &Snapshot, primary: Ordinal) -> Vec<Step> {
    let step = |other| release_write_lock_step(snapshot, other, primary);
    others(snapshot, primary).filter_map(step).collect()
}

/// The step that makes the primary writable, if it is still needed. It is a promotion if the primary
/// was disputed, or if a start script has made it a replica of its own cluster.
fn make_writable_step(snapshot: &Snapshot, switchover: &Switchover) -> Option<Step> {
    let ordinal = switchover.to;
    let pod = snapshot.pod_name(ordinal);
    let is_read_only = responding_server(snapshot, ordinal)?.read_only;
    let has_source = source_in_cluster(snapshot, ordinal).is_some();
    let is_disputed =
        switchover.resolves_primary_conflict && !switchover.is_promotion_done_or_requested;

    if is_disputed || (is_read_only && has_source) {
        let source_clause = if has_source {
            ", end its replication"
        } else {
            ""
        };
        let description = (
            format!("make {pod} writable{source_clause}"),
            ", and record in the journal that it is the primary",
        );
        let action = Action::PromoteReplica {
            ordinal,
            semi_sync_to_apply: None,
        };
        return Some(Step::new(StepId::Promote(ordinal), description, action).into_irreversible());
    }

    let summary = if is_read_only {
        format!("make {pod} writable")
    } else {
        let file = leftover_replica_lines(snapshot, ordinal)?;
        format!(
            "remove read_only for {pod} from configmap/{}",
            file.config_map
        )
    };
    Some(Step::new(
        StepId::MakeWritable(ordinal),
        (summary, ": it is the primary"),
        Action::MakeWritable { ordinal },
    ))
}

pub fn source_in_cluster(snapshot: &Snapshot, ordinal: Ordinal) -> Option<Ordinal> {
    match resolve_channel_source(snapshot, ordinal, upstream_channel(snapshot, ordinal)?) {
        ReplicationSource::Pod(source) => Some(source),
        ReplicationSource::OutsideStatefulSet { .. } | ReplicationSource::Unidentified => None,
    }
}

/// Checks that a primary that still replicates from another server has applied all its writes.
pub(crate) fn ensure_source_applied(
    snapshot: &Snapshot,
    primary: Ordinal,
) -> Result<(), PrimaryMoveWaitReason> {
    let is_ahead = |source: &Ordinal| {
        let both = responding_server(snapshot, primary).zip(responding_server(snapshot, *source));
        replication_progress(snapshot, primary, *source) == ReplicationProgress::Replicating
            && both.is_some_and(|(primary, source)| {
                let applied = primary.gtid_variables.applied_position();
                !applied.covers(&source.gtid_variables.binlog_pos)
            })
    };

    match source_in_cluster(snapshot, primary).filter(is_ahead) {
        Some(source) => Err(PrimaryMoveWaitReason::ReplicaBehind {
            replica: snapshot.pod_name(primary),
            old_primary: snapshot.pod_name(source),
        }),
        None => Ok(()),
    }
}

fn routing_and_attaching_steps(
    snapshot: &Snapshot,
    switchover: &Switchover,
) -> Result<Vec<Step>, PrimaryMoveWaitReason> {
    let moves_services = |step: &Step| matches!(step.action, Action::RepointServices { .. });
    let mut steps = steps_to_attach_replicas(snapshot, switchover.to, &[])?;
    steps.retain(|step| !matches!(step.action, Action::MakeReadOnly { .. }));

    if switchover.keeps_services {
        steps.retain(|step| !moves_services(step));
    } else if !steps.iter().any(moves_services) {
        steps.splice(0..0, misdirected_services_step(snapshot, switchover.to)?);
    }
    Ok(steps)
}

/// The step that points the Services for writers to the primary, if they select a replica or a role
/// label that a replaced pod has lost.
fn misdirected_services_step(
    snapshot: &Snapshot,
    primary: Ordinal,
) -> Result<Option<Step>, PrimaryMoveWaitReason> {
    let for_writers = writer_services(snapshot);
    for other in others(snapshot, primary) {
        let mut services =
            primary_services(snapshot, other).map_err(PrimaryMoveWaitReason::ServicesUnknown)?;
        services.retain(|name| for_writers.iter().any(|service| service.name == *name));

        let primary_move = PrimaryMove::new(other, primary).with_services(snapshot, services);
        if let Some(step) = primary_move.repoint_services_step(snapshot)? {
            return Ok(Some(step));
        }
    }
    Ok(None)
}

fn others(snapshot: &Snapshot, primary: Ordinal) -> impl Iterator<Item = Ordinal> {
    let members = snapshot.expected_ordinals();
    members.filter(move |ordinal| *ordinal != primary)
}

/// The pods whose servers cannot replicate from the primary until they are rebuilt, each with the
/// reason.
fn servers_left_behind(snapshot: &Snapshot, primary: Ordinal) -> Vec<(String, String)> {
    let unattached = find_unattached_servers(snapshot, primary);
    let reason = |ordinal| match unattached.iter().find(|server| server.ordinal == ordinal) {
        Some(server) => server.why_cannot_replicate.clone(),
        None => describe_broken_replica(snapshot, ordinal),
    };
    others(snapshot, primary)
        .filter_map(|ordinal| Some((snapshot.pod_name(ordinal), reason(ordinal)?)))
        .collect()
}

/// One note for each server that cannot replicate from the primary, with the command to run.
pub(crate) fn left_behind_notes(snapshot: &Snapshot, primary: Ordinal) -> Vec<String> {
    if let Some(note) = missing_binary_log_note(snapshot, primary) {
        return vec![note];
    }

    let note = |(pod, why)| {
        format!(
            "{pod} is not attached: it {why}. `kubectl mariadb rebuild {pod}` replaces its data."
        )
    };
    servers_left_behind(snapshot, primary)
        .into_iter()
        .map(note)
        .collect()
}

/// One note for each replica that still replicates, although clients have written on it.
pub(crate) fn direct_write_notes(snapshot: &Snapshot, primary: Ordinal) -> Vec<String> {
    let note = |ordinal: Ordinal| {
        let errant = transactions_missing_on_primary(snapshot, ordinal, primary)?;
        let errant = errant.first()?;
        let pod = snapshot.pod_name(ordinal);
        let primary = snapshot.pod_name(primary);
        Some(format!(
            "{pod} has transactions that {primary} lacks ({errant}). \
             `kubectl mariadb backup errant {pod} --to {pod}-errant.sql` saves them."
        ))
    };

    others(snapshot, primary)
        .filter(|ordinal| {
            replication_progress(snapshot, *ordinal, primary) == ReplicationProgress::Replicating
        })
        .filter_map(note)
        .collect()
}

fn left_behind_refusal(snapshot: &Snapshot, primary: Ordinal) -> Option<Refusal> {
    let servers = servers_left_behind(snapshot, primary);
    let pods: Vec<&str> = servers.iter().map(|(pod, _)| pod.as_str()).collect();
    let summary = format!(
        "{} cannot replicate from {}",
        pods.join(" and "),
        snapshot.pod_name(primary)
    );

    let refusal = Refusal::new(&SERVER_DIVERGED, summary)
        .with_evidence(servers.iter().map(|(pod, why)| format!("{pod} {why}")));
    (!pods.is_empty()).then(|| {
        if lacks_binary_log(snapshot, primary) {
            return refusal.with_commands(commands_to_enable_binary_log(snapshot, primary));
        }
        pods.iter()
            .fold(refusal, |refusal, pod| refusal.suggest(Verb::Rebuild, pod))
    })
}
