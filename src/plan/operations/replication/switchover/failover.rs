//! `failover`: the primary does not respond, and the replica that has received the most takes its
//! place.
//!
//! No server is promoted while the old primary may still run. What only the old primary has
//! committed cannot be read now. When it comes back, it replicates from the new one, unless it has
//! such transactions.

mod accepted_losses;
mod election;
mod fencing;
pub(super) mod hold;
mod liveness;
mod notes;
mod old_primary;
#[cfg(test)]
mod tests;

use std::time::Duration;

use diagnose::evidence::exit::{ServerAvailability, server_availability};
use diagnose::evidence::witnesses::proof_of_life;
use diagnose::operation::goal::Goal;
use diagnose::report::command::{NextCommand, Verb};
use diagnose::report::finding::Rule;
use diagnose::report::refusal::Refusal;
use diagnose::report::refusal::loss_token::DataLossToken;
use diagnose::report::rules::operations::UNSUPPORTED_TOPOLOGY;
use diagnose::report::rules::primary::{
    NO_PROMOTABLE_REPLICA, PRIMARY_RESPONDS, PROMOTION_MAY_LOSE,
};
use model::cluster::member_lookup::{member_pod, responding_server};
use model::cluster::replication_source::{
    position_after_relay_log, service_for_host, upstream_channel,
};
use model::cluster::snapshot::Snapshot;
use model::cluster::testimony::SignOfLife;
use model::cluster::topology::{ReplicationPrimary, Topology};
use model::fact::{SqlObstacle, Why};
use model::names::Ordinal;
use model::replication::replica::IoThreadState;

use crate::engine::checks::expected_topology::permanent_start_failure;
use crate::engine::decision::action::{Action, PrimaryMove};
use crate::engine::decision::begin_decision::BeginDecision;
use crate::engine::decision::waiting::wait_decision;
use crate::engine::decision::{Decision, Note, Plan, Step, StepId};
use crate::operations::replication::primary_move::{
    PrimaryMoveError, PrimaryMoveWaitReason, WRITE_OUTAGE_TIMEOUT,
};

use super::{
    FailedPrimary, Switchover, SwitchoverMethod, SwitchoverRequest, attach, no_primary_refusal,
    promotion_refusal, resolve_requested_pod,
};
pub use accepted_losses::AcceptedLosses;
use election::{
    FailoverElection, elect_new_primary, incomparable_replicas, rank_candidates,
    replicas_with_unknown_backlog, transactions_lost_by_promoting, unattachable_replicas,
};
pub(crate) use election::{last_direct_write_on_replica, why_unfit_for_failover};
pub use election::{transactions_received_after_position, writable_replicas};
use fencing::{fence_old_primary_step, is_primary_isolated, refuse_if_primary_node_unresponsive};
pub(crate) use fencing::{has_run_in_current_pod, refuse_if_primary_maybe_running};
pub use fencing::{must_be_fenced, refuse_if_any_node_unresponsive};
use liveness::{
    position_if_commits_hang, refuse_if_primary_may_work, sign_of_life, why_primary_may_work,
};
use notes::failover_notes;
pub(crate) use notes::failover_remarks;
pub(crate) use notes::{interrupted_operation_note, missing_binary_log_note};
pub use old_primary::{may_return_writable, scheduled_events_note};

/// How long the replicas may take to reconnect to an old primary that has come back, and to apply
/// its remaining transactions.
const REPLICA_CATCH_UP_TIMEOUT: Duration = Duration::from_secs(300);
/// How long to wait for the old primary once the new one accepts writes.
const OLD_PRIMARY_RETURN_TIMEOUT: Duration = Duration::from_secs(60);

/// What the user requests with `failover`.
#[derive(Clone, Debug, Default)]
pub struct FailoverRequest {
    /// The name of the pod to promote. `None` lets the plugin choose the best replica.
    pub to: Option<String>,
    /// Whether the user redirects clients to the new primary, so that the plugin changes no Service
    /// (`--routing external`).
    pub has_external_routing: bool,
    /// The value of `--accept-data-loss`, if the user gave one.
    pub accepted_loss: Option<DataLossToken>,
    /// The unfinished operation that this failover ends, if there is one.
    pub interrupted_operation: Option<InterruptedOperation>,
}

/// An unfinished operation, such as an upgrade, that a failover ends instead of waiting for it.
#[derive(Clone, Debug)]
pub struct InterruptedOperation {
    pub goal: Goal,
    /// The member whose PVCs the operation has created last.
    pub added_member: Option<Ordinal>,
    /// The commands that complete the operation afterwards.
    pub remaining_commands: Vec<NextCommand>,
}

impl FailoverRequest {
    pub(crate) fn command_line_flags(&self) -> String {
        SwitchoverRequest {
            to: self.to.clone(),
            has_external_routing: self.has_external_routing,
            ..SwitchoverRequest::default()
        }
        .command_line_flags()
    }
}

pub(crate) fn begin_failover(
    request: &FailoverRequest,
    snapshot: &Snapshot,
) -> Result<BeginDecision<Switchover>, Why> {
    let name = &snapshot.target.name;
    let from = match Topology::from_snapshot(snapshot) {
        Topology::Replication {
            primary: ReplicationPrimary::Pod(primary),
        } => primary,
        Topology::Galera => {
            let summary = format!(
                "{name} is a Galera cluster: the other members accept writes without a failover"
            );
            return Ok(BeginDecision::Refuse(
                Refusal::new(&UNSUPPORTED_TOPOLOGY, summary).suggest(Verb::Status, name),
            ));
        }
        Topology::Unknown { .. }
        | Topology::Replication {
            primary: ReplicationPrimary::Unidentified,
        } => {
            return Err(Why::Failed(
                "it is unknown which server was the primary: too few servers respond".to_owned(),
            ));
        }
        topology => {
            return Ok(BeginDecision::Refuse(no_primary_refusal(
                snapshot, &topology,
            )));
        }
    };

    let is_cut_off = is_primary_isolated(snapshot, from);
    let commits_hang_at = position_if_commits_hang(snapshot, from);
    if let Some(refusal) = refuse_if_primary_responds(snapshot, from)
        .filter(|_| !is_cut_off && commits_hang_at.is_none())
    {
        return Ok(BeginDecision::Refuse(refusal));
    }
    let retry = Verb::Failover.command(&snapshot.target.name);
    if let Some(refusal) = refuse_if_primary_maybe_running(snapshot, from, &retry)? {
        return Ok(BeginDecision::Refuse(refusal));
    }

    let interrupted = request.interrupted_operation.as_ref();
    let unstarted_member = interrupted
        .and_then(|operation| operation.added_member)
        .filter(|member| !has_run_in_current_pod(snapshot, *member));
    let elected = resolve_requested_pod(snapshot, request.to.as_ref()).and_then(|to| {
        let accepted_loss = request.accepted_loss.as_ref();
        elect_new_primary(snapshot, from, to, accepted_loss, unstarted_member)
    });
    let FailoverElection {
        new_primary,
        replicas_with_lost_transactions: replicas_with_accepted_loss,
        data_loss_tokens,
    } = match elected {
        Ok(elected) => elected,
        Err(refusal) => {
            return Ok(BeginDecision::Refuse(
                match refuse_if_primary_may_work(snapshot, from) {
                    Some(mut doubt) if refusal.rule == &PROMOTION_MAY_LOSE => {
                        doubt.suggested_commands.extend(refusal.suggested_commands);
                        doubt.with_evidence(refusal.evidence)
                    }
                    _ => refusal,
                },
            ));
        }
    };

    let primary_move = match PrimaryMove::for_failover(
        snapshot,
        from,
        new_primary,
        request.has_external_routing,
    ) {
        Ok(primary_move) => PrimaryMove {
            unattachable_replicas_with_reasons: unattachable_replicas(snapshot, from, new_primary),
            replicas_with_accepted_loss,
            ..primary_move
        }
        .with_semi_sync_of_replicas(snapshot),
        Err(PrimaryMoveError::ServicesUnknown(why)) => return Err(why),
        Err(PrimaryMoveError::Obstacle(obstacle)) => {
            return Ok(BeginDecision::Refuse(promotion_refusal(
                snapshot,
                Goal::Failover,
                (from, new_primary),
                &obstacle,
            )));
        }
    };

    let failed_primary = Some(FailedPrimary {
        pod_uid: pod_uid(snapshot, from),
        node: snapshot
            .members
            .get(&from)
            .and_then(|member| member.pod.as_ref()?.node.clone()),
        is_unreachable_from_replicas: is_cut_off,
        commits_hang_at: commits_hang_at.cloned(),
        may_respond_to_replicas: commits_hang_at.is_some()
            || why_primary_may_work(snapshot, from).is_some()
            || sign_of_life(snapshot, from) == Some(SignOfLife::Responds),
        accepted_losses: data_loss_tokens,
        unattachable_replicas_with_reasons: primary_move.unattachable_replicas_with_reasons.clone(),
        interrupted_operation_note: interrupted.map(notes::interrupted_operation_note),
        ..FailedPrimary::default()
    });

    let method = SwitchoverMethod::ReconfigureServers {
        has_external_routing: request.has_external_routing,
    };
    let switchover = Switchover {
        primary_move: Some(primary_move),
        failed_primary,
        ..Switchover::new(from, new_primary, method)
    };
    Ok(BeginDecision::begin_from_snapshot(snapshot, switchover))
}

fn pod_uid(snapshot: &Snapshot, ordinal: Ordinal) -> Option<String> {
    Some(member_pod(snapshot, ordinal)?.uid.clone())
}

fn refuse_if_primary_responds(snapshot: &Snapshot, from: Ordinal) -> Option<Refusal> {
    let name = &snapshot.target.name;
    let pod = snapshot.pod_name(from);
    if responding_server(snapshot, from).is_some() {
        let refusal = Refusal::new(&PRIMARY_RESPONDS, format!("the primary {pod} responds"));
        return Some(
            refusal
                .suggest(Verb::Switchover, name)
                .suggest(Verb::Status, name),
        );
    }

    if sign_of_life(snapshot, from) == Some(SignOfLife::SendsTransactions) {
        return refuse_if_primary_may_work(snapshot, from);
    }

    // A server that rejects this login still serves the clients that are connected.
    let ServerAvailability::Unknown(Why::SqlUnavailable { obstacle, message }) =
        server_availability(snapshot, from)
    else {
        return None;
    };
    let is_running = matches!(
        obstacle,
        SqlObstacle::WrongPassword
            | SqlObstacle::NoPassword
            | SqlObstacle::TooManyConnections
            | SqlObstacle::AccountConnectionLimit
            | SqlObstacle::TlsMismatch
    );
    is_running.then(|| {
        let summary =
            format!("the primary {pod} runs, although it rejects the connection of this command");
        Refusal::new(&PRIMARY_RESPONDS, summary)
            .with_evidence([message.clone()])
            .suggest(Verb::Status, name)
    })
}

pub(crate) fn decide_failover(
    snapshot: &Snapshot,
    switchover: &Switchover,
    failed_primary: &FailedPrimary,
) -> Result<Decision, Why> {
    let from = switchover.from;
    let to = switchover.to;
    let Some(primary_move) = &switchover.primary_move else {
        return Ok(decide_after_promotion(snapshot, switchover, failed_primary));
    };
    let Some(new_primary) = responding_server(snapshot, to) else {
        return Ok(wait_decision(
            format!("{} does not respond", snapshot.pod_name(to)),
            WRITE_OUTAGE_TIMEOUT,
        ));
    };

    if primary_move.has_promotion_begun(snapshot) {
        // The old primary may have started again, as writable as its configuration makes it.
        let steps = read_only_steps(snapshot, writable_replicas(snapshot, to));
        return Ok(decide_to_run_without_confirmation(if steps.is_empty() {
            primary_move.steps_to_finish_without_waiting(snapshot)
        } else {
            Ok(steps)
        }));
    }

    let mut steps = primary_move.forecast_failover_steps(snapshot);
    let is_same_pod = pod_uid(snapshot, from) == failed_primary.pod_uid;
    if is_same_pod {
        let still_hangs = position_if_commits_hang(snapshot, from)
            .is_some_and(|position| Some(position) == failed_primary.commits_hang_at.as_ref());
        if let Some(refusal) = refuse_if_primary_responds(snapshot, from).filter(|_| {
            !(still_hangs
                || (failed_primary.is_unreachable_from_replicas
                    && is_primary_isolated(snapshot, from)))
        }) {
            return Ok(Decision::Refuse(refusal));
        }
        if let Some(refusal) = refuse_if_primary_maybe_running(
            snapshot,
            from,
            &Verb::Resume.command(&snapshot.target.name),
        )? {
            return Ok(Decision::Refuse(refusal));
        }
        if !failed_primary.may_respond_to_replicas
            && let Some(refusal) = refuse_if_primary_may_work(snapshot, from)
        {
            return Ok(Decision::Refuse(refusal));
        }
    } else if responding_server(snapshot, from).is_some() {
        return Ok(decide_with_returned_primary(snapshot, primary_move));
    } else if let Some(proof) = proof_of_life(snapshot, from) {
        // Its new pod may accept writes, and cannot be made read-only yet.
        let why = format!(
            "{} is back and cannot be queried, but {proof}",
            snapshot.pod_name(from)
        );
        return Ok(wait_decision(why, WRITE_OUTAGE_TIMEOUT));
    } else if let Some(refusal) = refuse_if_primary_node_unresponsive(
        snapshot,
        from,
        failed_primary.node.as_ref(),
        &Verb::Resume.command(&snapshot.target.name),
    )? {
        // A pod that was deleted by force leaves its server running.
        return Ok(Decision::Refuse(refusal));
    }

    let accepted = AcceptedLosses {
        snapshot,
        primary_move,
        tokens: &failed_primary.accepted_losses,
    };
    let is_compared = |ordinal: &Ordinal| !accepted.is_given_up(*ordinal);
    if let Some((replica, why)) =
        incomparable_replicas(snapshot, from).find(|(ordinal, _)| is_compared(ordinal))
    {
        let why = format!(
            "{} {why}, and may have received more; a new `failover` can accept that loss",
            snapshot.pod_name(replica)
        );
        return Ok(wait_decision(why, WRITE_OUTAGE_TIMEOUT));
    }

    let position = position_after_relay_log(snapshot, to, new_primary);
    let mut hold = hold::hold_step(snapshot, switchover);
    let is_held =
        switchover.has_external_routing() && (hold.is_some() || hold::is_held(snapshot, from));
    if let Some(step) = hold.take_if(|_| is_held) {
        // The confirmation also covers a pod that has replaced the failed one meanwhile.
        steps.insert(
            0,
            if is_same_pod {
                step
            } else {
                step.into_unconfirmed()
            },
        );
    } else if is_same_pod && must_be_fenced(snapshot, from) {
        steps.insert(0, fence_old_primary_step(snapshot, from));
    } else if let Some(replica) = replicas_with_unknown_backlog(snapshot, from).find(is_compared) {
        steps.insert(0, apply_relay_log_step(snapshot, replica));
    } else if let Some(decision) = reelect_if_behind(snapshot, primary_move, accepted) {
        return Ok(decision);
    } else if !new_primary.gtid_variables.slave_pos.covers(&position) {
        steps.insert(0, apply_relay_log_step(snapshot, to));
    } else if let Some(step) = hold
        && failed_primary.restarted_at.is_none()
        && hold::may_try_hold(snapshot, from, failed_primary)
    {
        // Until now, its return would have ended the outage without loss.
        steps.insert(0, step.into_unconfirmed());
    }

    if let Some(error) = new_primary
        .channels
        .iter()
        .find_map(|channel| channel.sql_error.as_ref())
    {
        let why = format!(
            "{} cannot apply what it has received: {} {}",
            snapshot.pod_name(to),
            error.code,
            error.text
        );
        return Ok(stale_election_refusal(
            snapshot,
            &NO_PROMOTABLE_REPLICA,
            why,
        ));
    }

    let mut notes = failover_notes(snapshot, primary_move, &position, is_held);
    notes.extend(snapshot.why_peers_unknown.as_ref().map(|why| {
        Note::warning(format!(
            "Replicas in other StatefulSets were not compared, because {why}."
        ))
    }));
    notes.extend(
        failed_primary
            .interrupted_operation_note
            .clone()
            .map(Note::warning),
    );
    Ok(if failed_primary.was_new_primary_reelected {
        decide_to_run_without_confirmation(Ok(steps))
    } else {
        Decision::Proceed(Plan {
            steps,
            notes,
            possible_data_losses: failed_primary.accepted_losses.clone(),
            ..Plan::default()
        })
    })
}

/// Applying the relay log is a step of its own: once the promotion is in the journal, nothing is
/// waited for.
fn apply_relay_log_step(snapshot: &Snapshot, ordinal: Ordinal) -> Step {
    let pod = snapshot.pod_name(ordinal);
    Step::new(
        StepId::ApplyRelayLog(ordinal),
        format!("let {pod} apply its relay log"),
        Action::ApplyRelayLog { ordinal },
    )
    .into_unconfirmed()
}

fn read_only_steps(snapshot: &Snapshot, ordinals: impl Iterator<Item = Ordinal>) -> Vec<Step> {
    let step = |ordinal| {
        let pod = snapshot.pod_name(ordinal);
        Step::new(
            StepId::MakeReadOnly(ordinal),
            format!("make {pod} read-only"),
            Action::MakeReadOnly { ordinal },
        )
    };
    ordinals.map(step).collect()
}

/// The replicas that must stop receiving before the Services move. Those that stay behind would
/// reconnect to the wrong server. Those that follow a Service by file and position would read the
/// binary log of the new primary at an offset of the old one.
#[must_use]
pub fn replicas_to_disconnect(snapshot: &Snapshot, primary_move: &PrimaryMove) -> Vec<Ordinal> {
    let must_disconnect = |ordinal: &Ordinal| {
        upstream_channel(snapshot, *ordinal).is_some_and(|channel| {
            let follows_service_by_file =
                !channel.uses_gtid && service_for_host(snapshot, &channel.source_host).is_some();
            // With both threads stopped, a relay log that no other server has would be deleted.
            let keeps_relay_log = !channel.uses_gtid || channel.is_sql_thread_running;
            channel.io_thread != IoThreadState::No
                && keeps_relay_log
                && (follows_service_by_file || !primary_move.is_future_replica(*ordinal))
        })
    };

    let members = snapshot.members.keys().copied();
    members
        .filter(|ordinal| ![primary_move.from, primary_move.to].contains(ordinal))
        .filter(must_disconnect)
        .collect()
}

/// Continues as a lossless switchover, because the old primary is back with all its data before
/// another server was promoted.
fn decide_with_returned_primary(snapshot: &Snapshot, primary_move: &PrimaryMove) -> Decision {
    let from = primary_move.from;
    let steps = read_only_steps(snapshot, writable_replicas(snapshot, from));
    if !steps.is_empty() {
        return decide_to_run_without_confirmation(Ok(steps));
    }

    let mut primary_move = primary_move.clone();
    if responding_server(snapshot, primary_move.to).is_some_and(|new| !new.binlog.is_enabled) {
        let reason = (from, "needs a binary log on the new primary".to_owned());
        primary_move.unattachable_replicas_with_reasons.push(reason);
    }
    primary_move.remaining_steps(snapshot).map_or_else(
        |why| wait_decision(why, REPLICA_CATCH_UP_TIMEOUT),
        |steps| decide_to_run_without_confirmation(Ok(steps)),
    )
}

/// Elects a different replica if the elected one has fallen behind, because the old primary sent
/// more transactions after the election. Returns `None` if the elected replica has them all.
fn reelect_if_behind(
    snapshot: &Snapshot,
    primary_move: &PrimaryMove,
    accepted: AcceptedLosses<'_>,
) -> Option<Decision> {
    let from = primary_move.from;
    let missing_transactions = |to: Ordinal| {
        transactions_lost_by_promoting(snapshot, from, to)
            .into_iter()
            .find(|(ordinal, gtids)| !accepted.covers(*ordinal, gtids))
    };
    let (ahead, gtids) = missing_transactions(primary_move.to)?;

    let why = format!(
        "{} has received {gtids}, which {} lacks",
        snapshot.pod_name(ahead),
        snapshot.pod_name(primary_move.to)
    );
    let Some(to) = rank_candidates(snapshot, from)
        .into_iter()
        .find(|to| missing_transactions(*to).is_none())
    else {
        return Some(stale_election_refusal(
            snapshot,
            &PROMOTION_MAY_LOSE,
            format!("{why}, but cannot be promoted"),
        ));
    };

    let pod = snapshot.pod_name(to);
    let elected = PrimaryMove {
        to,
        unattachable_replicas_with_reasons: unattachable_replicas(snapshot, from, to),
        ..primary_move.clone()
    };
    let step = Step::new(
        StepId::Elect(to),
        (format!("choose {pod} instead"), format!(": {why}")),
        Action::BeginPrimaryMove {
            primary_move: elected,
        },
    );

    // Services that were already moved go back first, because only those of the old primary are
    // moved to the new one.
    let has_moved = primary_move
        .services_to_repoint(snapshot)
        .is_ok_and(|remaining| remaining != primary_move.primary_service_names);
    let revert_services = if has_moved {
        primary_move.reversed().repoint_services_step(snapshot)
    } else {
        Ok(None)
    };

    Some(decide_to_run_without_confirmation(revert_services.map(
        |revert_step| revert_step.into_iter().chain([step]).collect(),
    )))
}

/// Refuses to continue a failover whose elected replica is no longer the right choice, and suggests
/// starting a new failover.
fn stale_election_refusal(snapshot: &Snapshot, rule: &'static Rule, why: String) -> Decision {
    Decision::Refuse(Refusal::new(rule, why).suggest(Verb::Failover, &snapshot.target.name))
}

/// Turns `steps` into a plan that runs without asking the user, because the earlier confirmation
/// covers it. If `steps` is an error, the decision is to wait for that reason.
fn decide_to_run_without_confirmation(steps: Result<Vec<Step>, PrimaryMoveWaitReason>) -> Decision {
    match steps {
        Err(why) => wait_decision(why, WRITE_OUTAGE_TIMEOUT),
        Ok(steps) => {
            let steps = steps
                .into_iter()
                .map(|step| step.into_unconfirmed())
                .collect();
            Decision::take(steps)
        }
    }
}

/// Decides the next step of a failover once the new primary accepts writes. It waits a limited time
/// for the old primary to come back as a replica.
fn decide_after_promotion(
    snapshot: &Snapshot,
    switchover: &Switchover,
    failed_primary: &FailedPrimary,
) -> Decision {
    let from = switchover.from;
    let to = switchover.to;
    if responding_server(snapshot, from).is_none() {
        return decide_about_absent_primary(snapshot, switchover, failed_primary);
    }

    let mut servers = snapshot.servers();
    let knows_account = failed_primary.new_primary_kept_replica_settings
        || servers.any(|server| !server.channels.is_empty());
    let steps = attach::steps_to_attach_replicas(
        snapshot,
        to,
        &failed_primary.unattachable_replicas_with_reasons,
    )
    .map(|mut steps| {
        steps
            .retain(|step| knows_account || !matches!(step.action, Action::RepointReplicas { .. }));
        if switchover.has_external_routing() {
            steps.retain(|step| !matches!(step.action, Action::RepointServices { .. }));
        }
        steps
    });

    match steps {
        Ok(steps) if steps.is_empty() => attach::ensure_repointed_servers_replicate(snapshot, to)
            .map_or_else(
                |why| wait_decision(why, 2 * OLD_PRIMARY_RETURN_TIMEOUT),
                |()| Decision::Done,
            ),
        steps => decide_to_run_without_confirmation(steps),
    }
}

/// Starts the old primary read-only and waits for it. It is kept stopped if it does not come in time.
fn decide_about_absent_primary(
    snapshot: &Snapshot,
    switchover: &Switchover,
    failed_primary: &FailedPrimary,
) -> Decision {
    let from = switchover.from;
    let pod = snapshot.pod_name(from);
    let may_hold = hold::may_try_hold(snapshot, from, failed_primary);
    let hold = hold::hold_step(snapshot, switchover).filter(|_| may_hold);
    let is_final_hold = switchover.has_external_routing() || failed_primary.restarted_at.is_some();
    if let Some(step) = hold::restart_step(snapshot, from).filter(|_| !is_final_hold) {
        return decide_to_run_without_confirmation(Ok(vec![step]));
    }
    let is_starting = is_pod_starting(snapshot, from)
        || matches!(
            server_availability(snapshot, from),
            ServerAvailability::NotAcceptingSql
        );

    let why = if hold.is_some()
        && (switchover.has_external_routing() || failed_primary.restarted_at.is_none())
    {
        None
    } else if is_starting {
        Some(format!("{pod} is starting, and is made read-only then"))
    } else {
        // A pod that is gone, or being deleted, cannot get a finalizer.
        (hold.is_none() && may_hold && hold::needs_hold(snapshot, switchover))
            .then(|| format!("Kubernetes has not replaced the pod {pod} yet"))
    };
    let has_time = (switchover
        .promotion_started_at
        .max(failed_primary.restarted_at))
    .and_then(|at| Duration::try_from(snapshot.taken_at.duration_since(at)).ok())
    .is_some_and(|waited| waited < OLD_PRIMARY_RETURN_TIMEOUT);

    match (why.filter(|_| has_time), hold) {
        (Some(why), _) => wait_decision(
            format!("{why}; clients can write meanwhile"),
            2 * OLD_PRIMARY_RETURN_TIMEOUT,
        ),
        (None, Some(step)) => decide_to_run_without_confirmation(Ok(vec![step])),
        (None, None) => Decision::Done,
    }
}

/// Whether Kubernetes has a pod for this ordinal that has not started its server yet.
fn is_pod_starting(snapshot: &Snapshot, ordinal: Ordinal) -> bool {
    let pod = member_pod(snapshot, ordinal);
    pod.is_some_and(|pod| pod.deletion_timestamp.is_none() && pod.unscheduled_reason.is_none())
        && permanent_start_failure(snapshot, ordinal).is_none()
}
