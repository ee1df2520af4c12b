//! Chooses the replica that becomes the primary in a planned switchover.

use diagnose::manager;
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

use crate::engine::checks::expected_topology::replica_lag_seconds;
use crate::engine::decision::action::PrimaryMove;
use crate::operations::replication::primary_move::{
    PrimaryMoveError, PromotionObstacle, find_down_replicas, own_errant_transactions,
    replica_repair_commands, why_data_may_differ,
};

use super::{SwitchoverRequest, promotion_refusal};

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
    let mut candidates = replicas_by_lag(snapshot, from);
    // Replicas that are down can continue later only from a server that has logged everything.
    // And an older series may be unable to replicate from a canary.
    candidates.sort_by_key(|ordinal| {
        let replica = responding_server(snapshot, *ordinal);
        (
            replica.is_none_or(|replica| !replica.logs_all_changes()),
            replica.map(|replica| replica.version.series_numbers()),
        )
    });
    let mut unlogged_candidate = None;
    for ordinal in candidates {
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

/// The replicas of `primary`, the one with the least lag first.
pub(crate) fn replicas_by_lag(snapshot: &Snapshot, primary: Ordinal) -> Vec<Ordinal> {
    let mut replicas: Vec<Ordinal> = snapshot
        .expected_ordinals()
        .filter(|ordinal| *ordinal != primary)
        .collect();
    replicas.sort_by_key(|ordinal| {
        (
            replica_lag_seconds(snapshot, *ordinal).unwrap_or(u64::MAX),
            *ordinal,
        )
    });
    replicas
}

/// The reason why the replica `to` cannot become the primary, if any. With mariadb-operator only
/// the replica's data is checked: the operator handles the configuration, but would promote any
/// replica.
///
/// # Errors
/// Required information about the cluster could not be read.
pub(crate) fn find_candidate_promotion_obstacle(
    snapshot: &Snapshot,
    from: Ordinal,
    to: Ordinal,
    has_external_routing: bool,
) -> Result<Option<PromotionObstacle>, Why> {
    if !manager::operator_manages_replication_roles(snapshot) {
        return match plan_primary_move(snapshot, from, to, has_external_routing) {
            Ok(_) => Ok(None),
            Err(PrimaryMoveError::Obstacle(obstacle)) => Ok(Some(obstacle)),
            Err(PrimaryMoveError::ServicesUnknown(why)) => Err(why),
        };
    }

    let both = responding_server(snapshot, to)
        .zip(responding_server(snapshot, from))
        .filter(|(new, _)| new.galera.is_none());
    let why = both.and_then(|(new, old)| {
        let errant = own_errant_transactions(new, old).map(|errant| {
            format!(
                "has transactions that {} lacks ({errant})",
                snapshot.pod_name(from)
            )
        });
        why_data_may_differ(new).or(errant)
    });

    Ok(
        why.map(|why| {
            PromotionObstacle::UnfitCandidate(format!("{} {why}", snapshot.pod_name(to)))
        }),
    )
}
