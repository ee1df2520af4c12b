//! Refusals that the ways to move a primary share.

use crate::decide::disputed_primary::dispute_refusal;
use crate::decide::operation::formation::server;
use crate::decide::operation::goal::Goal;
use crate::decide::operation::manager;
use crate::decide::operation::plan::Refusal;
use crate::decide::operation::primary_move::{PromotionObstacle, remedies};
use crate::decide::operation::writable::starts_writable;
use crate::decide::rules::operations::{CHANGED_OUTSIDE, NOT_THIS_KIND, OPENS_ITSELF};
use crate::decide::rules::primary as rules;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;
use crate::model::topology::{Primary, Topology};

/// Why this server cannot become the primary.
pub fn cannot(
    seen: &Snapshot,
    goal: Goal,
    (from, to): (Ordinal, Ordinal),
    obstacle: &PromotionObstacle,
) -> Refusal {
    let (old, new, name) = (seen.pod_name(from), seen.pod_name(to), &seen.target.name);
    let because = [obstacle.because().to_owned()];
    match obstacle {
        PromotionObstacle::Clients(_) => {
            let summary = format!("clients of {old} would not reach {new}");
            Refusal::new(&rules::CLIENTS_STAY, summary)
                .because(because)
                .plugin(&format!(
                    "{} {name} --to {new} --routing external",
                    goal.verb()
                ))
        }
        PromotionObstacle::StartsWritable(_) => {
            let summary =
                format!("{old} would be a replica, and would accept writes after its next restart");
            Refusal::new(&OPENS_ITSELF, summary).because(because)
        }
        PromotionObstacle::Candidate(_) | PromotionObstacle::Others(_) => Refusal::new(
            &rules::CANNOT_LEAD,
            format!("{new} cannot become the primary"),
        )
        .because(because)
        .because(settings(seen, from, to))
        .commands(remedies(seen, from)),
    }
}

/// The required settings that take a restart, so that the user learns all of them at once.
fn settings(seen: &Snapshot, from: Ordinal, to: Ordinal) -> impl Iterator<Item = String> {
    let logs = server(seen, to).is_none_or(|new| new.binlog.enabled && new.binlog.logs_replicated);
    let missing = [
        (!logs, to, "log_bin, log_slave_updates=ON"),
        (starts_writable(seen, from), from, "read_only=ON"),
    ];
    let missing = missing
        .into_iter()
        .filter(|(is_missing, ..)| *is_missing && !manager::sets_roles(seen));
    missing.map(|(_, ordinal, setting)| {
        format!(
            "required in the configuration of {}: {setting}",
            seen.pod_name(ordinal)
        )
    })
}

/// Sets in which no server is the primary of the others.
pub fn no_role(seen: &Snapshot, topology: &Topology) -> Refusal {
    if let Some(refusal) = dispute_refusal(seen) {
        return refusal;
    }

    let name = &seen.target.name;
    let what = match topology {
        Topology::Single => {
            "has one server, so there is no other one that could become the primary".to_owned()
        }
        Topology::Independent => "has servers that do not replicate from each other".to_owned(),
        Topology::Replication {
            primary: Primary::Outside { host, .. },
        } => {
            format!("has only replicas: their primary is {host}, outside of this StatefulSet")
        }
        _ => "has replicas that do not all replicate from one primary".to_owned(),
    };
    Refusal::new(&NOT_THIS_KIND, format!("{name} {what}")).plugin(&format!("status {name}"))
}

/// Another client has chosen a third server.
pub fn elsewhere(seen: &Snapshot, asked: Ordinal, now: Option<Ordinal>) -> Refusal {
    let (name, to) = (&seen.target.name, seen.pod_name(asked));
    let now = now.map_or_else(|| "not set".to_owned(), |ordinal| seen.pod_name(ordinal));
    Refusal::new(
        &CHANGED_OUTSIDE,
        format!("another client chose a primary for {name} during this operation; nothing was overwritten"),
    )
    .because([format!("primary that this switchover asked for: {to}"), format!("primary that is asked for now: {now}")])
}
