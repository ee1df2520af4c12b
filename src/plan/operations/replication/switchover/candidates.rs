//! Chooses the replica that becomes the primary in a planned switchover.

use diagnose::operation::goal::Goal;
use diagnose::replication::binary_log_setup::lacks_binary_log;
use diagnose::report::command::Verb;
use diagnose::report::refusal::{PreconditionFailure, Refusal};
use diagnose::report::rules::primary::NO_PROMOTABLE_REPLICA;
use model::cluster::member_lookup::responding_server;
use model::cluster::snapshot::Snapshot;
use model::cluster::topology::Topology;
use model::fact::Why;
use model::names::Ordinal;

use crate::engine::checks::expected_topology::{MAX_LAG_SECONDS, replica_lag_seconds};
use crate::engine::decision::action::PrimaryMove;
use crate::operations::replication::primary_move::{
    PrimaryMoveError, PromotionObstacle, find_down_replicas, replica_repair_commands,
};

use super::{SwitchoverRequest, operator, promotion_refusal};

/// Chooses the requested server, or else the eligible replica with the least lag. Replicas that log
/// what they replicate are preferred.
///
/// # Errors
/// No server can be promoted, or a required fact is not known.
pub(crate) fn choose_new_primary(
    snapshot: &Snapshot,
    from: Ordinal,
    to: Option<Ordinal>,
    request: &SwitchoverRequest,
) -> Result<Ordinal, PreconditionFailure> {
    let obstacle_of = |to: Ordinal| -> Result<Option<PromotionObstacle>, Why> {
        find_candidate_promotion_obstacle(snapshot, from, to, request.has_external_routing)
    };
    let refuse = |to: Ordinal, obstacle: &PromotionObstacle| {
        PreconditionFailure::Refused(promotion_refusal(
            snapshot,
            Goal::Switchover,
            (from, to),
            obstacle,
        ))
    };

    if let Some(to) = to {
        return obstacle_of(to)?.map_or(Ok(to), |obstacle| Err(refuse(to, &obstacle)));
    }

    let mut reasons = Vec::new();
    let mut unlogged_candidate = None;
    for ordinal in ranked_candidates(snapshot, from) {
        match obstacle_of(ordinal)? {
            // Its promotion ends all replication, so the user has to name it.
            None if lacks_binary_log(snapshot, ordinal)
                && Topology::from_snapshot(snapshot) != Topology::Galera =>
            {
                unlogged_candidate.get_or_insert(ordinal);
                reasons.push(format!(
                    "{} has no binary log, so no server could replicate from it",
                    snapshot.pod_name(ordinal)
                ));
            }
            None => return Ok(ordinal),
            Some(obstacle @ PromotionObstacle::UnfitCandidate(_)) => {
                reasons.push(obstacle.reason().to_owned());
            }
            // This obstacle applies to every other replica as well.
            Some(obstacle) => return Err(refuse(ordinal, &obstacle)),
        }
    }

    let summary = format!(
        "no replica of {} can become the primary",
        snapshot.target.name
    );
    let refusal = Refusal::new(&NO_PROMOTABLE_REPLICA, summary).with_evidence(reasons);
    let Some(ordinal) = unlogged_candidate else {
        let repairs = replica_repair_commands(snapshot, from);
        return Err(refusal.with_commands(repairs).into());
    };

    let name = &snapshot.target.name;
    let explicit_request = SwitchoverRequest {
        to: Some(snapshot.pod_name(ordinal)),
        ..request.clone()
    };
    Err(refusal
        .with_evidence([format!(
            "to keep replication, run `kubectl mariadb config set {name} log_bin=ON log_slave_updates=ON` \
             first; with --to, one is promoted as it is"
        )])
        .suggest(Verb::Switchover, &format!("{name}{}", explicit_request.command_line_flags()))
        .into())
}

/// The replicas of `from`, the best new primary first.
///
/// Replicas that are down can continue later only from a server that has logged everything. And an
/// older series may be unable to replicate from a canary.
pub(crate) fn ranked_candidates(snapshot: &Snapshot, from: Ordinal) -> Vec<Ordinal> {
    let mut candidates = replicas_by_lag(snapshot, from);
    candidates.sort_by_key(|ordinal| {
        let replica = responding_server(snapshot, *ordinal);
        (
            replica.is_none_or(|replica| !replica.logs_replicated_writes()),
            replica.is_none(),
            replica.map(|replica| replica.version.series_numbers()),
        )
    });
    candidates
}

/// The move that `switchover` makes without flags, for an operation that has to stop `from`.
///
/// # Errors
/// No server can be promoted, or a required fact is not known.
pub(crate) fn plan_default_switchover(
    snapshot: &Snapshot,
    from: Ordinal,
) -> Result<PrimaryMove, PreconditionFailure> {
    let chosen = choose_new_primary(snapshot, from, None, &SwitchoverRequest::default());
    operator::ensure_operator_can_switch(snapshot, chosen.as_ref().ok().copied())?;
    let to = chosen?;
    plan_primary_move(snapshot, from, to, false).map_err(|error| match error {
        PrimaryMoveError::ServicesUnknown(why) => why.into(),
        PrimaryMoveError::Obstacle(obstacle) => {
            promotion_refusal(snapshot, Goal::Switchover, (from, to), &obstacle).into()
        }
    })
}

/// Plans the move of the primary role from `from` to `to`. If `has_external_routing` is set, no
/// Service is changed and the user redirects the clients.
pub(crate) fn plan_primary_move(
    snapshot: &Snapshot,
    from: Ordinal,
    to: Ordinal,
    has_external_routing: bool,
) -> Result<PrimaryMove, PrimaryMoveError> {
    let absent_replicas = find_down_replicas(snapshot, from, Some(to));
    if has_external_routing {
        PrimaryMove::for_switchover_without_services(snapshot, from, to, absent_replicas)
            .map_err(PrimaryMoveError::Obstacle)
    } else {
        PrimaryMove::for_switchover(snapshot, from, to, absent_replicas)
    }
}

/// The replicas of `primary`, the one with the least lag first. All that have caught up are equal.
pub(crate) fn replicas_by_lag(snapshot: &Snapshot, primary: Ordinal) -> Vec<Ordinal> {
    let mut replicas: Vec<Ordinal> = snapshot
        .expected_ordinals()
        .filter(|ordinal| *ordinal != primary)
        .collect();
    replicas.sort_by_key(|ordinal| {
        (
            replica_lag_seconds(snapshot, *ordinal)
                .map_or(u64::MAX, |lag| lag.max(MAX_LAG_SECONDS)),
            *ordinal,
        )
    });
    replicas
}

/// The reason why the replica `to` cannot become the primary, if any.
///
/// # Errors
/// Required information about the cluster could not be read.
pub(crate) fn find_candidate_promotion_obstacle(
    snapshot: &Snapshot,
    from: Ordinal,
    to: Ordinal,
    has_external_routing: bool,
) -> Result<Option<PromotionObstacle>, Why> {
    // Any Galera member can take the writes.
    if Topology::from_snapshot(snapshot) == Topology::Galera {
        return Ok(None);
    }
    match plan_primary_move(snapshot, from, to, has_external_routing) {
        Ok(_) => Ok(None),
        Err(PrimaryMoveError::Obstacle(obstacle)) => Ok(Some(obstacle)),
        Err(PrimaryMoveError::ServicesUnknown(why)) => Err(why),
    }
}
