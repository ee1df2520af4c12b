//! Refusals that all kinds of switchover and failover share.

use diagnose::operation::goal::Goal;
use diagnose::replication::disputed_primary::ambiguous_primary_refusal;
use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::operations::{CHANGED_OUTSIDE, UNSUPPORTED_TOPOLOGY};
use diagnose::report::rules::primary as rules;
use model::cluster::snapshot::Snapshot;
use model::cluster::topology::{ReplicationPrimary, Topology};
use model::names::Ordinal;

use crate::operations::replication::primary_move::{PromotionObstacle, replica_repair_commands};

/// The refusal that explains why `to` cannot become the primary.
pub(crate) fn promotion_refusal(
    snapshot: &Snapshot,
    goal: Goal,
    (from, to): (Ordinal, Ordinal),
    obstacle: &PromotionObstacle,
) -> Refusal {
    let old = snapshot.pod_name(from);
    let new = snapshot.pod_name(to);
    let name = &snapshot.target.name;
    let because = [obstacle.reason().to_owned()];

    match obstacle {
        PromotionObstacle::NoPrimaryService(_) => {
            let summary = format!("clients of {old} would not reach {new}");
            Refusal::new(&rules::CLIENTS_NOT_REROUTED, summary)
                .with_evidence(because)
                .suggest_plugin_command(&format!(
                    "{} {name} --to {new} --routing external",
                    goal.command_name()
                ))
        }
        PromotionObstacle::UnfitCandidate(_) | PromotionObstacle::BlockedByOtherServer(_) => {
            Refusal::new(
                &rules::NO_PROMOTABLE_REPLICA,
                format!("{new} cannot become the primary"),
            )
            .with_evidence(because)
            .with_commands(replica_repair_commands(snapshot, from))
        }
    }
}

/// The refusal for a StatefulSet in which no server is the primary of the others.
pub(crate) fn no_primary_refusal(snapshot: &Snapshot, topology: &Topology) -> Refusal {
    if let Some(refusal) = ambiguous_primary_refusal(snapshot) {
        return refusal;
    }

    let name = &snapshot.target.name;
    let problem = match topology {
        Topology::SingleServer => {
            "has one server, so there is no other one that could become the primary".to_owned()
        }
        Topology::IndependentServers => {
            "has servers that do not replicate from each other".to_owned()
        }
        Topology::Replication {
            primary: ReplicationPrimary::OutsideStatefulSet { host, .. },
        } => {
            format!("has only replicas: their primary is {host}, outside of this StatefulSet")
        }
        _ => "has replicas that do not all replicate from one primary".to_owned(),
    };
    Refusal::new(&UNSUPPORTED_TOPOLOGY, format!("{name} {problem}")).suggest(Verb::Status, name)
}

/// The refusal if another client has chosen a third server as the primary.
pub(crate) fn primary_changed_by_other_client_refusal(
    snapshot: &Snapshot,
    requested: Ordinal,
    current: Option<Ordinal>,
) -> Refusal {
    let name = &snapshot.target.name;
    let to = snapshot.pod_name(requested);
    let current = current.map_or_else(
        || "not set".to_owned(),
        |ordinal| snapshot.pod_name(ordinal),
    );
    Refusal::new(
        &CHANGED_OUTSIDE,
        format!("another client chose a primary for {name} during this operation; nothing was overwritten"),
    )
    .with_evidence([format!("primary that this switchover asked for: {to}"), format!("primary that is asked for now: {current}")])
}
