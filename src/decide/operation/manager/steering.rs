//! A cluster of mariadb-operator: the operator is suspended while members are stopped and started, and resumed when the cluster is
//! whole (safety F4). A recovery that the operator does correctly is left to it: [`judged`].
//!
//! Its own forced bootstrap is not used: a server that has tried to start before has lost its position, and the operator writes none, so
//! all members get a new state UUID and take an SST (25.10.4, seen on 10.11 and 11.8).

use std::collections::BTreeMap;
use std::time::Duration;

use crate::decide::election::{
    Election, ElectionOutcome, NoElectionReason, OperatorChoice, Trust, elect,
};
use crate::decide::operation::action::{Action, Range};
use crate::decide::operation::beginning::Beginning;
use crate::decide::operation::gates::{AGREE, JOIN, together, wait};
use crate::decide::operation::memo::{Memo, Recovery};
use crate::decide::operation::plan::{Begun, Decision, Plan, Refusal, Step};
use crate::decide::operation::stopped::Stopped;
use crate::decide::recover::{Route, is_whole, route};
use crate::decide::rules::kubernetes::SCALED_TO_ZERO;
use crate::decide::rules::operations as rules;
use crate::model::names::Ordinal;
use crate::model::operator::{ClusterMode, GaleraRecovery, OperatorView, Steering};
use crate::model::position::Position;
use crate::model::snapshot::Snapshot;

use super::view;

/// How long the operator may take to finish what it was doing when it was suspended: it waits for pods to stop and for jobs.
pub const PASS: Duration = Duration::from_secs(600);
/// How long the operator may take for a recovery of its own: it starts again after 10 minutes (`clusterBootstrapTimeout`).
const RECOVERY: Duration = Duration::from_secs(900);
/// The file in which the agent writes the bootstrap switch; it removes the file when all pods are Ready.
const SWITCH: &str = "1-bootstrap.cnf";

/// The memo of an operation during which the operator is suspended.
pub fn steered(seen: &Snapshot, mut memo: Memo) -> Memo {
    let Some(view) = view(seen) else { return memo };
    let now = Steering::of(view);
    memo.steering.get_or_insert_with(|| now.clone());
    memo.steerings = vec![now];
    if memo.range.replicas == 0 {
        // The operator has scaled it to 0 for a recovery of its own.
        memo.range.replicas = view.spec.replicas;
    }
    memo
}

/// Whether an operator owns the StatefulSet, and its object was read.
pub fn is_readable(seen: &Snapshot) -> bool {
    view(seen).is_some()
}

/// Whether an operator owns the StatefulSet, and its object cannot be read now.
pub fn is_unread(seen: &Snapshot) -> bool {
    seen.objects
        .stateful_set
        .owner
        .as_ref()
        .is_some_and(|owner| owner.operator().is_some())
        && view(seen).is_none()
}

/// The wait until the object can be read: before that no step is taken, and none counts as complete.
pub fn unread() -> Decision {
    wait("the MariaDB object of the cluster cannot be read", AGREE)
}

/// The refusal if another client changed the settings of the operator, or the wait if they cannot be read.
pub fn changed_outside(seen: &Snapshot, memo: &Memo) -> Option<Decision> {
    memo.steering.as_ref()?;
    let Some(view) = view(seen) else {
        return Some(unread());
    };
    let now = Steering::of(view);
    (!memo.steerings.contains(&now)).then(|| {
        let summary = format!(
            "another client changed MariaDB {} during this operation; nothing was overwritten",
            view.name
        );
        let wrote = memo
            .steerings
            .last()
            .map_or_else(String::new, Steering::told);
        Decision::Refuse(Refusal::new(&rules::CHANGED_OUTSIDE, summary).because([
            format!("this operation wrote: {wrote}"),
            format!("the object has now: {}", now.told()),
        ]))
    })
}

/// The decision, with the suspension of the operator as the first step. Other steps wait until it is confirmed.
pub fn out_of_the_way(seen: &Snapshot, memo: &Memo, decision: Decision) -> Decision {
    let Decision::Go(mut plan) = decision else {
        return decision;
    };
    let steers = plan
        .steps
        .first()
        .is_some_and(|step| step.act.steering().is_some());
    if memo.steering.is_none() || steers {
        return Decision::Go(plan);
    }
    let Some(view) = view(seen) else {
        return unread();
    };
    if !view.spec.suspended {
        plan.notes.extend(judged(seen).err());
        plan.steps.insert(0, suspend(view));
    } else if let Err(why) = stands_still(view) {
        return wait(why, PASS);
    }
    Decision::Go(plan)
}

/// Suspends the operator.
pub fn suspend(view: &OperatorView) -> Step {
    let from = Steering::of(view);
    let to = Steering {
        suspended: true,
        ..from.clone()
    };
    let undo = Some(Action::Steer {
        from: to.clone(),
        to: from.clone(),
    });
    let say = "suspend mariadb-operator for this cluster, and wait until it confirms that";
    Step {
        undo,
        ..Step::new("suspend mariadb-operator", say, Action::Steer { from, to })
    }
}

/// Whether it has finished what it was doing when it was suspended.
///
/// # Errors
/// It has not, in words that follow "waiting: ". The operator sets the condition Ready when it has finished.
pub fn stands_still(view: &OperatorView) -> Result<(), String> {
    if view.status.is_suspended() {
        return Ok(());
    }
    let says = view
        .status
        .condition("Ready")
        .map_or_else(|| "missing".to_owned(), ToString::to_string);
    Err(format!(
        "mariadb-operator is not suspended yet: the condition Ready is {says}"
    ))
}

/// How a recovery begins on a cluster of the operator. `None`: as on any other.
pub fn recovery(seen: &Snapshot, stopped: Option<&Stopped>) -> Option<Beginning<()>> {
    let view = view(seen)?;
    let replicas = seen.objects.stateful_set.replicas;
    let name = &seen.target.name;
    if stopped.is_some() && replicas == 0 {
        let summary =
            format!("{name} was stopped with `kubectl mariadb stop`: there is nothing to recover");
        return Some(Beginning::Refuse(
            Refusal::new(&SCALED_TO_ZERO, summary).plugin(&format!("start {name}")),
        ));
    }
    let works = !view.spec.suspended
        && view.spec.recovery_enabled == Some(true)
        && view.spec.mode == ClusterMode::Galera;
    let left_to_it = || {
        let why = format!(
            "mariadb-operator recovers {name} itself, without losing known data: {}",
            doing(view)
        );
        Some(Beginning::Wait {
            why,
            limit: RECOVERY,
            then: None,
        })
    };
    // The operator detects an outage within 40 s. During its recovery, its own steps cause various findings.
    let is_at_it = replicas == 0 || view.status.denies("GaleraReady");
    match route(seen) {
        Route::Nothing => None,
        Route::Bootstrap { .. } | Route::Wait { then: Some(_), .. }
            if works && judged(seen).is_ok() =>
        {
            left_to_it()
        }
        Route::Refused(_) if works && is_at_it && judged(seen).is_ok() => left_to_it(),
        // The operator has scaled it to 0 for its recovery.
        Route::Refused(finding) if finding.rule == &SCALED_TO_ZERO && view.spec.replicas > 0 => {
            let recovery = Recovery {
                began: Some(seen.taken),
                ..Recovery::default()
            };
            Some(Beginning::of(seen, ()).with(|memo| Memo { recovery, ..memo }))
        }
        _ => None,
    }
}

/// Whether the operator would bootstrap a member without data loss, as far as that can be predicted. Files that cannot be read here cannot
/// be read by the operator either, so that it waits.
///
/// # Errors
/// Why its choice would be wrong.
fn judged(seen: &Snapshot) -> Result<(), String> {
    let election = elect(seen, &BTreeMap::new());
    let recovery = view(seen)
        .filter(|view| view.status.denies("GaleraReady"))
        .and_then(|view| view.status.recovery.as_ref());
    let chosen = recovery.and_then(|recovery| {
        Ordinal::of_pod(&seen.target.name, recovery.bootstrap_pod.as_deref()?)
    });
    match (&election.operator, chosen) {
        (OperatorChoice::Forced(ordinal), _) => loses_nothing(
            seen,
            &election,
            *ordinal,
            "forceClusterBootstrapInPod names it",
        ),
        // Servers that have tried to start have erased the positions in their files, but the operator has read them before.
        (_, Some(ordinal))
            if recovery.is_some_and(|recovery| holds_most(seen, recovery, ordinal)) =>
        {
            Ok(())
        }
        (_, Some(ordinal)) => {
            loses_nothing(seen, &election, ordinal, "it has chosen this pod already")
        }
        (OperatorChoice::BySafe(ordinal), _) => loses_nothing(
            seen,
            &election,
            *ordinal,
            "its grastate.dat says safe_to_bootstrap: 1",
        ),
        (OperatorChoice::BySeqno { ordinal, .. }, _) => {
            loses_nothing(seen, &election, *ordinal, "it has the highest seqno")
        }
        (OperatorChoice::RecoversFirst(_), _) => one_history(&election),
    }
}

/// Whether the operator has read the position of every pod, this one has the highest, and all have one state UUID.
fn holds_most(seen: &Snapshot, recovery: &GaleraRecovery, ordinal: Ordinal) -> bool {
    let at = |ordinal: &Ordinal| {
        let pod = seen.pod_name(*ordinal);
        let of_file = recovery
            .states
            .get(&pod)
            .map(|state| &state.position)
            .filter(|at| at.seqno.is_some());
        recovery.recovered.get(&pod).or(of_file)
    };
    let Some(own) = at(&ordinal).filter(|own| own.seqno.is_some()) else {
        return false;
    };
    // A database without any position has no data.
    let fits = |at: &Position| {
        (at.uuid.is_nil() && at.seqno.is_none())
            || (at.uuid == own.uuid && at.seqno.is_some() && at.seqno <= own.seqno)
    };
    seen.members
        .keys()
        .all(|ordinal| at(ordinal).is_some_and(fits))
}

fn one_history(election: &Election) -> Result<(), String> {
    let ElectionOutcome::Refused(reasons) = &election.outcome else {
        return Ok(());
    };
    if reasons
        .iter()
        .any(|reason| matches!(reason, NoElectionReason::Histories(_)))
    {
        return Err(
            "state UUIDs differ, and mariadb-operator would bootstrap the highest seqno of all: it ignores the UUID".to_owned()
        );
    }
    Ok(())
}

fn loses_nothing(
    seen: &Snapshot,
    election: &Election,
    ordinal: Ordinal,
    because: &str,
) -> Result<(), String> {
    let wrong = |why: &str| {
        let pod = seen.pod_name(ordinal);
        Err(format!(
            "mariadb-operator would start from {pod} ({because}): {why}"
        ))
    };
    if election
        .candidates
        .get(&ordinal)
        .is_some_and(|candidate| matches!(candidate.trust, Trust::Never(_)))
    {
        return wrong("its data must not be trusted");
    }
    one_history(election)?;
    match &election.outcome {
        ElectionOutcome::NotNeeded { .. } => Ok(()),
        ElectionOutcome::Elected {
            ordinal: best,
            tied,
        } if *best == ordinal || tied.contains(&ordinal) => Ok(()),
        ElectionOutcome::Elected { ordinal: best, .. } => {
            wrong(&format!("{} has more data", seen.pod_name(*best)))
        }
        // A forced bootstrap happens in any case.
        ElectionOutcome::Refused(reasons)
            if matches!(election.operator, OperatorChoice::Forced(_))
                || reasons
                    .iter()
                    .any(|reason| matches!(reason, NoElectionReason::PositionUnknown(_))) =>
        {
            wrong("the positions of the others are unknown")
        }
        ElectionOutcome::Refused(_) => Ok(()),
    }
}

/// The progress of the operator's recovery, as its object reports.
fn doing(view: &OperatorView) -> String {
    let recovery = view
        .status
        .recovery
        .as_ref()
        .filter(|_| view.status.denies("GaleraReady"));
    match recovery.map(|recovery| (&recovery.bootstrap_pod, recovery.pods_restarted)) {
        None => view.says(),
        Some((None, _)) => "it reads positions".to_owned(),
        Some((Some(pod), false)) => format!("it bootstraps {pod} and restarts the others"),
        Some((Some(pod), true)) => {
            format!("it has bootstrapped {pod} and waits until all are Ready")
        }
    }
}

/// Whether the operator considers the cluster lost. Then it scales even a whole one to 0 as soon as it is resumed, unless a forced
/// bootstrap keeps it from reading positions: it finds every pod Synced and restarts none (25.10.4, seen).
pub fn is_lost_to(view: &OperatorView) -> bool {
    view.spec.mode == ClusterMode::Galera && view.status.denies("GaleraReady")
}

/// Its settings when the cluster is whole: as before, but never a forced bootstrap, which loses rows at the next outage.
fn last(before: &Steering) -> Steering {
    Steering {
        force: None,
        ..before.clone()
    }
}

/// The decision, with the steps that resume the operator as before at the end.
pub fn given_back(seen: &Snapshot, memo: &Memo, decision: Decision) -> Decision {
    let Some(before) = &memo.steering else {
        return decision;
    };
    let Some(view) = view(seen) else {
        return unread();
    };
    match decision {
        Decision::Go(mut plan) => {
            plan.steps
                .extend(giving_back(seen, view, last(before), memo.range));
            plan.notes
                .extend(before.suspended.then(|| stays_suspended(&seen.target.name)));
            Decision::Go(plan)
        }
        Decision::Done => match left(seen, view, &last(before)) {
            Some(why) => wait(why, JOIN),
            None => match next(seen, view, last(before), memo.range) {
                steps if steps.is_empty() => Decision::Done,
                steps => Decision::Go(Plan {
                    steps,
                    ..Plan::default()
                }),
            },
        },
        // A whole cluster is returned with the same care as after a recovery.
        Decision::Refuse(refusal)
            if memo.recovery.elects()
                && memo.bootstrap_node.is_none()
                && is_whole(seen)
                && changed_outside(seen, memo).is_none() =>
        {
            match given_back(seen, memo, Decision::Done) {
                Decision::Done => Decision::Refuse(refusal),
                remaining => remaining,
            }
        }
        other => other,
    }
}

/// The step that gives the operator its former settings in one change. `None`: it has them.
pub fn restore_step(seen: &Snapshot, memo: &Memo) -> Option<Step> {
    let (from, to) = (Steering::of(view(seen)?), last(memo.steering.as_ref()?));
    (from != to).then(|| {
        let description = "restore the settings of mariadb-operator";
        Step::new(
            "give back to mariadb-operator",
            description,
            Action::Steer { from, to },
        )
    })
}

/// Every step from a suspended operator to one with the settings `last`, as a forecast.
pub fn giving_back(
    seen: &Snapshot,
    view: &OperatorView,
    last: Steering,
    range: Range,
) -> Vec<Step> {
    if last.suspended {
        return Vec::new();
    }
    let mut steps = vec![resume(seen, view, &last, range)];
    if is_lost_to(view) {
        steps.extend([
            unforce(view, last),
            unflag(seen, Ordinal(range.start), String::new()),
        ]);
    }
    steps
}

/// Those of them that remain on a whole cluster.
pub fn next(seen: &Snapshot, view: &OperatorView, last: Steering, range: Range) -> Vec<Step> {
    let now = Steering::of(view);
    if now == last {
        flagged(seen, range)
            .filter(|_| !last.suspended)
            .into_iter()
            .collect()
    } else if now.suspended && !last.suspended {
        giving_back(seen, view, last, range)
    } else {
        vec![unforce(view, last)]
    }
}

/// What the operator has not finished yet, in words that follow "waiting: ".
pub fn left(seen: &Snapshot, view: &OperatorView, last: &Steering) -> Option<String> {
    if view.spec.suspended {
        return None;
    }
    if is_lost_to(view) {
        return Some(format!(
            "mariadb-operator does not report GaleraReady yet: {}",
            doing(view)
        ));
    }
    let switch = switch_left(seen).filter(|_| Steering::of(view) == *last)?;
    Some(format!("{switch} still has the file {SWITCH}"))
}

fn stays_suspended(name: &str) -> String {
    format!(
        "mariadb-operator stays suspended, as it was before. `kubectl mariadb unsuspend {name}` resumes it, and prevents it from scaling \
         the whole cluster to 0."
    )
}

fn resume(seen: &Snapshot, view: &OperatorView, last: &Steering, range: Range) -> Step {
    let pod = seen.pod_name(Ordinal(range.start));
    let force = is_lost_to(view).then_some(pod);
    let say = match &force {
        Some(pod) => format!(
            "resume mariadb-operator with forceClusterBootstrapInPod: {pod}, so that it finds every pod Synced and restarts none; \
             otherwise it would scale the cluster to 0 to read positions"
        ),
        None => "resume mariadb-operator".to_owned(),
    };
    let to = Steering {
        force,
        ..last.clone()
    };
    Step::new(
        "hand back to mariadb-operator",
        say,
        Action::Steer {
            from: Steering::of(view),
            to,
        },
    )
}

/// It requires no confirmation: also a suspended operator can declare the cluster lost at any moment of an operation (25.10.4, seen).
fn unforce(view: &OperatorView, last: Steering) -> Step {
    let say =
        "remove forceClusterBootstrapInPod: if it stayed, rows could be lost at the next outage";
    Step {
        unasked: true,
        ..Step::new(
            "remove the forced bootstrap",
            say,
            Action::Steer {
                from: Steering::of(view),
                to: last,
            },
        )
    }
}

/// The member of a forced bootstrap: its agent has written `safe_to_bootstrap: 1`.
fn flagged(seen: &Snapshot, range: Range) -> Option<Step> {
    let ordinal = Ordinal(range.start);
    let disk = seen.members.get(&ordinal)?.files.known().ok()?;
    // For a single member that is correct.
    let is = range.replicas > 1 && disk.grastate.parsed()?.safe_to_bootstrap == Some(true);
    is.then(|| unflag(seen, ordinal, disk.datadir.clone()))
}

fn unflag(seen: &Snapshot, ordinal: Ordinal, datadir: String) -> Step {
    let pod = seen.pod_name(ordinal);
    let say = format!(
        "set safe_to_bootstrap back to 0 in grastate.dat of {pod}: with the 1 of the operator it would be bootstrapped after the next \
         outage, even if it is behind then"
    );
    Step {
        unasked: true,
        ..Step::new(
            format!("unflag {pod}"),
            say,
            Action::Unflag { ordinal, datadir },
        )
    }
}

/// A pod whose configuration would bootstrap a cluster at its next start.
pub fn switch_left(seen: &Snapshot) -> Option<String> {
    let has = |ordinal: &Ordinal| {
        let files = seen
            .members
            .get(ordinal)
            .and_then(|member| member.files.known().ok());
        files.is_some_and(|disk| {
            disk.bootstrap_switches
                .iter()
                .any(|switch| switch.ends_with(SWITCH))
        })
    };
    seen.members
        .keys()
        .find(|ordinal| has(ordinal))
        .map(|ordinal| seen.pod_name(*ordinal))
}

/// The settings of the operator are restored last, because it acts at once.
pub fn reverted(seen: &Snapshot, memo: &Memo, begun: &[Begun]) -> Vec<Step> {
    let mut changes = begun.iter().filter_map(|step| step.act.steering());
    let (Some(view), Some((before, _))) = (view(seen), changes.clone().next()) else {
        return Vec::new();
    };
    let now = Steering::of(view);
    // Another client has changed them, or the change was never made.
    if now == *before || !changes.any(|(_, to)| *to == now) {
        return Vec::new();
    }
    let whole = memo.bootstrap_node.is_some_and(|bootstrap_node| {
        together(
            seen,
            &memo.range.ordinals().collect(),
            bootstrap_node.state_uuid,
        )
        .is_ok()
    });
    if whole {
        return next(seen, view, before.clone(), memo.range);
    }
    let act = Action::Steer {
        from: now,
        to: before.clone(),
    };
    vec![Step::new(
        "give back to mariadb-operator",
        "restore the settings of mariadb-operator",
        act,
    )]
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;
    use crate::model::testing::{condition, healthy_galera, operated_replication, view_of};

    #[test]
    fn a_plan_stays_confirmed_when_the_operator_declares_the_cluster_lost() {
        let mut seen = operated_replication();
        view_of(&mut seen).spec.mode = ClusterMode::Galera;
        let (before, range) = (
            Steering::of(view_of(&mut seen)),
            Range::of(&seen.objects.stateful_set),
        );
        view_of(&mut seen).spec.suspended = true;
        let plan = |seen: &Snapshot| Plan {
            steps: giving_back(seen, view(seen).unwrap(), before.clone(), range),
            ..Plan::default()
        };
        let confirmed = plan(&seen);
        view_of(&mut seen).status.conditions =
            vec![condition("GaleraReady", false, "GaleraNotReady")];
        assert_eq!((confirmed.steps.len(), plan(&seen).steps.len()), (1, 3));
        assert!(plan(&seen).is_within(&confirmed));
    }

    #[test]
    fn a_choice_of_the_operator_is_right_where_it_has_read_nothing_further() {
        let seen = healthy_galera();
        let at = |history: u128, seqno| Position {
            uuid: Uuid::from_u128(history),
            seqno,
            gtid: None,
        };
        let holds = |positions: &[Position]| {
            let pods = (0..).map(|ordinal| seen.pod_name(Ordinal(ordinal)));
            let recovered = pods.zip(positions.iter().cloned()).collect();
            holds_most(
                &seen,
                &GaleraRecovery {
                    recovered,
                    ..GaleraRecovery::default()
                },
                Ordinal(1),
            )
        };
        let five = || at(1, Some(5));
        assert!(holds(&[five(), five(), five()]));
        assert!(holds(&[at(0, None), five(), five()]), "it holds nothing");
        assert!(!holds(&[at(1, Some(6)), five(), five()]));
        assert!(!holds(&[at(2, Some(5)), five(), five()]));
        assert!(!holds(&[at(1, None), five(), five()]));
        assert!(!holds(&[five(), five()]), "what db-2 holds was not read");
        assert!(!holds(&[]));
    }
}
