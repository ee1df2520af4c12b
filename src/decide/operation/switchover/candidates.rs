//! Which replica becomes the primary.

use crate::decide::operation::action::PrimaryMove;
use crate::decide::operation::formation::{lag, server};
use crate::decide::operation::goal::Goal;
use crate::decide::operation::manager;
use crate::decide::operation::plan::Refusal;
use crate::decide::operation::primary_move::{
    PromotionObstacle, away, incomplete, remedies, written_alone,
};
use crate::decide::rules::primary::CANNOT_LEAD;
use crate::model::fact::Why;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;

use super::{Promotion, cannot};

/// The server that was asked for, or else the closest one that can do it.
///
/// # Errors
/// A fact that is needed is not known. Inside of it: why none can.
pub fn choose(
    seen: &Snapshot,
    from: Ordinal,
    to: Option<Ordinal>,
    asked: &Promotion,
) -> Result<Result<Ordinal, Refusal>, Why> {
    let judge = |to: Ordinal| -> Result<Option<PromotionObstacle>, Why> {
        obstacle(seen, from, to, asked.external)
    };
    if let Some(to) = to {
        return Ok(judge(to)?.map_or(Ok(to), |obstacle| {
            Err(cannot(seen, Goal::Switchover, (from, to), &obstacle))
        }));
    }
    let mut against = Vec::new();
    for ordinal in replicas(seen, from) {
        match judge(ordinal)? {
            None => return Ok(Ok(ordinal)),
            Some(obstacle @ PromotionObstacle::Candidate(_)) => {
                against.push(obstacle.because().to_owned());
            }
            // It is the same for every other one.
            Some(obstacle) => {
                return Ok(Err(cannot(
                    seen,
                    Goal::Switchover,
                    (from, ordinal),
                    &obstacle,
                )));
            }
        }
    }
    let summary = format!("no replica of {} can become the primary", seen.target.name);
    Ok(Err(Refusal::new(&CANNOT_LEAD, summary)
        .because(against)
        .commands(remedies(seen, from))))
}

/// The switchover from one server to the other. `external`: the user moves the clients.
///
/// # Errors
/// As [`PrimaryMove::of`].
pub fn planned(
    seen: &Snapshot,
    from: Ordinal,
    to: Ordinal,
    external: bool,
) -> Result<Result<PrimaryMove, PromotionObstacle>, Why> {
    let away = away(seen, from, Some(to));
    if external {
        Ok(PrimaryMove::without_services(seen, from, to, away))
    } else {
        PrimaryMove::of(seen, from, to, away)
    }
}

/// The closest one first.
pub fn replicas(seen: &Snapshot, primary: Ordinal) -> Vec<Ordinal> {
    let mut replicas: Vec<Ordinal> = seen
        .expected()
        .map(|(ordinal, _)| ordinal)
        .filter(|ordinal| *ordinal != primary)
        .collect();
    replicas.sort_by_key(|ordinal| (lag(seen, *ordinal).unwrap_or(u64::MAX), *ordinal));
    replicas
}

/// What keeps a replica from becoming the primary. mariadb-operator configures the servers itself, but promotes any of them.
///
/// # Errors
/// A fact that is needed is not known.
pub fn obstacle(
    seen: &Snapshot,
    from: Ordinal,
    to: Ordinal,
    external: bool,
) -> Result<Option<PromotionObstacle>, Why> {
    if !manager::sets_roles(seen) {
        return Ok(planned(seen, from, to, external)?.err());
    }
    let both = server(seen, to)
        .zip(server(seen, from))
        .filter(|(new, _)| new.galera.is_none());
    let why = both.and_then(|(new, old)| {
        let errant = written_alone(new, old).map(|errant| {
            format!(
                "has transactions that {} lacks ({errant})",
                seen.pod_name(from)
            )
        });
        incomplete(new).or(errant)
    });
    Ok(why.map(|why| PromotionObstacle::Candidate(format!("{} {why}", seen.pod_name(to)))))
}
