//! The recovery of a Galera cluster without a primary component: stop the remaining pods, read every data directory, recover the positions
//! that the files do not contain, elect a member, and bootstrap it.
//!
//! The steps after the election are not known before it. So the user confirms twice: before the data directories are read, and before the
//! bootstrap.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::decide::election::outside::{BootstrapData, Conflict};
use crate::decide::election::{
    Bar, Candidate, Election, ElectionOutcome, NoElectionReason, ReportedPosition, Trust,
    elect_files,
};
use crate::decide::operation::manager;
use crate::decide::recover::{Route, is_whole, route, were_apart, writes};
use crate::decide::rules::galera::NO_PRIMARY_SEEN;
use crate::decide::rules::operations as rules;
use crate::model::disk::Disk;
use crate::model::fact::Why;
use crate::model::galera::Groups;
use crate::model::grastate::Grastate;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;

use super::action::{Action, Range};
use super::alone::is_alone;
use super::beginning::Beginning;
use super::bootstrapping::{
    afterwards, begin_again, bootstrapping, onward, running, second_cluster,
};
use super::choice::{RecoveryRequest, bootstrap_node, gives_up, unfit, way_out};
use super::gates::{LEAVE, changed_outside, is_to_delete, wait};
use super::goal::Goal;
use super::manager::steering;
use super::memo::{Choice, Memo, Recovery};
use super::outside::OutsideCheck;
use super::plan::{Decision, Plan, Refusal, Step};
use super::preflight::claim_going;
use super::procedure::{Completion, Procedure};
use super::recoverable::obstacle;
use super::stopped::{BootstrapNode, Stopped};
use super::{hold, init_containers, outside, trial, zero};

pub(super) fn begin(
    asked: &RecoveryRequest,
    seen: &Snapshot,
    stopped: Option<&Stopped>,
) -> Result<Beginning<()>, Why> {
    if asked.holds
        && let Some(refusal) = hold::impossible(seen)?
    {
        return Ok(Beginning::Refuse(refusal));
    }
    let beginning = match steering::recovery(seen, stopped).filter(|_| asked.choice.is_none()) {
        // The operator cannot be told to keep clients away.
        Some(beginning) if !(asked.holds && matches!(beginning, Beginning::Wait { .. })) => {
            beginning
        }
        _ => by_steps(asked, seen, stopped)?,
    };
    let holding = |memo: Memo| Memo {
        recovery: Recovery {
            holds: asked.holds,
            ..memo.recovery
        },
        ..memo
    };
    Ok(beginning.with(holding))
}

fn by_steps(
    asked: &RecoveryRequest,
    seen: &Snapshot,
    stopped: Option<&Stopped>,
) -> Result<Beginning<()>, Why> {
    if let Some(beginning) = zero::begin(asked, seen, stopped)? {
        return Ok(beginning);
    }
    let choice = asked.choice.clone();
    Ok(match route(seen) {
        Route::Nothing => Beginning::Nothing(format!(
            "{} is healthy: there is nothing to recover",
            seen.target.name
        )),
        Route::Wait { why, limit, then } => {
            let recovery = Recovery {
                waited: true,
                choice,
                outside: outside::record_last_view(seen),
                ..Recovery::default()
            };
            let memo = Memo {
                recovery,
                ..Memo::new(seen)
            };
            // Then it only waits: members elsewhere may bring the quorum back.
            let then = then
                .filter(|_| obstacle(seen, &memo).is_none())
                .map(|_| (Box::new(memo), ()));
            Beginning::Wait { why, limit, then }
        }
        Route::Bootstrap { .. } => {
            let refusal = choice.as_ref().and_then(|choice| unfit(seen, choice));
            let recovery = Recovery {
                choice,
                began: Some(seen.taken),
                outside: outside::record_last_view(seen),
                ..Recovery::default()
            };
            let memo = Memo {
                recovery,
                ..Memo::new(seen)
            };
            match refusal.or_else(|| obstacle(seen, &memo)) {
                Some(refusal) => Beginning::Refuse(refusal),
                None => Beginning::of(seen, ()).with(|_| memo),
            }
        }
        other => Beginning::Refuse(no_way(seen, &other)),
    })
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recovering;

impl Procedure for Recovering {
    fn decide(&self, seen: &Snapshot, memo: &Memo) -> Result<Decision, Why> {
        if let Some(stray) = &memo.stray {
            return Ok(Decision::Refuse(second_cluster(seen, stray)));
        }
        if let Some(decision) = changed_outside(seen, memo) {
            return Ok(decision);
        }
        let now = Range::of(&seen.objects.stateful_set);
        let Some(bootstrap_node) = memo.bootstrap_node else {
            return before(seen, memo, now);
        };
        Ok(match onward(seen, memo, bootstrap_node, now) {
            Some(decision) => decision,
            None if memo.bootstrapped => Decision::Go(Plan {
                steps: begin_again(memo, None),
                ..Plan::default()
            }),
            None => after_election(seen, memo, bootstrap_node, now),
        })
    }

    fn summary(&self, seen: &Snapshot, _stopped: Option<&Stopped>) -> Completion {
        running(seen)
    }
}

fn election(seen: &Snapshot, memo: &Memo) -> Election {
    elect_files(
        seen,
        &memo.recovery.files,
        &memo.recovery.unread,
        &memo.recovery.positions,
    )
}

/// Compares the members outside of the StatefulSet with `ordinal`. `None`: it has no position.
fn check_outside<'a>(
    seen: &'a Snapshot,
    memo: &'a Memo,
    ordinal: Ordinal,
    election: &Election,
) -> Option<OutsideCheck<'a>> {
    let Recovery { files, members, .. } = &memo.recovery;
    let own = BootstrapData::of(ordinal, election, files, members.is_some())?;
    Some(OutsideCheck::new(seen, memo, ordinal, own))
}

/// From the election to the bootstrap. An outside member may have been started in the meantime.
fn after_election(
    seen: &Snapshot,
    memo: &Memo,
    bootstrap_node: BootstrapNode,
    now: Range,
) -> Decision {
    let election = election(seen, memo);
    let read_step = outside::read_step(seen, memo);

    let refusal = check_outside(seen, memo, bootstrap_node.ordinal, &election).and_then(|check| {
        if memo.recovery.choice.is_some() || read_step.is_some() {
            check.refuse_second_component()
        } else {
            check.refuse_any_conflict()
        }
    });
    if let Some(refusal) = refusal {
        return Decision::Refuse(refusal);
    }

    if let Some(decision) = init_containers::after_trial(seen, memo, bootstrap_node.ordinal) {
        return decision;
    }

    let bootstrap_steps = bootstrap_steps(seen, memo, bootstrap_node, now, &election);
    Decision::Go(Plan {
        steps: read_step.into_iter().chain(bootstrap_steps).collect(),
        ..Plan::default()
    })
}

/// The state files with which the members start: as they are, or as the plan changes them before.
pub(super) fn starts_with(
    seen: &Snapshot,
    memo: &Memo,
    bootstrap_node: BootstrapNode,
) -> BTreeMap<Ordinal, Grastate> {
    let files = &memo.recovery.files;
    let mut changes = writes(bootstrap_node.ordinal, &election(seen, memo), files);
    let state = |(ordinal, disk): (&Ordinal, &Disk)| {
        let changed = changes.remove(ordinal).and_then(|change| change.after);
        Some((
            *ordinal,
            changed.or_else(|| disk.grastate.parsed().cloned())?,
        ))
    };
    files.iter().filter_map(state).collect()
}

/// Before the election.
fn before(seen: &Snapshot, memo: &Memo, now: Range) -> Result<Decision, Why> {
    if Groups::of(seen).primaries().next().is_some() {
        return Ok(reformed(seen, memo, now));
    }
    if let Some(refusal) = claim_going(seen)?.or_else(|| trial::refusal(seen, memo, Goal::Recover))
    {
        return Ok(Decision::Refuse(refusal));
    }
    let mut notes = Vec::new();
    if now.replicas > 0 {
        match route(seen) {
            Route::Bootstrap { alive } => notes.extend(stopped_too(seen, &alive)),
            Route::Wait {
                then: Some(alive),
                limit,
                ..
            } if has_waited(seen, memo, limit) => {
                notes.extend(stopped_too(seen, &alive));
            }
            // Twice the time that the members get to find each other: after that time the recovery continues, instead of a timeout.
            Route::Wait { why, limit, then } => {
                return Ok(wait(why, if then.is_some() { 2 * limit } else { limit }));
            }
            // A container that has just started does not respond for a moment.
            Route::Refused(finding) if finding.rule == &NO_PRIMARY_SEEN => {
                return Err(Why::Failed(finding.summary));
            }
            other => return Ok(Decision::Refuse(no_way(seen, &other))),
        }
    }
    if now.replicas == 0
        && !seen
            .members
            .values()
            .any(|member| is_to_delete(seen, member))
        && let Some(pod) = seen.members.values().find_map(|member| member.pod.as_ref())
    {
        return Ok(wait(format!("{} is stopping", pod.name), LEAVE));
    }
    let mut steps = looking(seen, memo, now);
    steps.extend(outside::read_step(seen, memo));
    if !steps.is_empty() {
        let name = &seen.target.name;
        notes.push(match &memo.recovery.choice {
            None => format!(
                "Then the command shows which member of {name} it would bootstrap, and asks again. Until then \
                 `kubectl mariadb operation abort {name}` restores the previous state."
            ),
            Some(choice) => format!(
                "Then the command shows what is lost if {} is bootstrapped, and asks again. Until then \
                 `kubectl mariadb operation abort {name}` restores the previous state.",
                seen.pod_name(choice.ordinal)
            ),
        });
        return Ok(Decision::Go(Plan {
            steps,
            notes,
            ..Plan::default()
        }));
    }
    if let Some(refusal) = obstacle(seen, memo) {
        return Ok(Decision::Refuse(
            refusal.plugin(&format!("operation abort {}", seen.target.name)),
        ));
    }
    if let Some(wait) = outside::wait_for_stopping_pods(seen) {
        return Ok(wait);
    }
    match &memo.recovery.choice {
        Some(choice) => Ok(plan_chosen_member(seen, memo, choice, now)),
        None => plan_elected_member(seen, memo, now),
    }
}

/// The plan from the user's choice to the whole cluster.
fn plan_chosen_member(seen: &Snapshot, memo: &Memo, choice: &Choice, now: Range) -> Decision {
    let election = election(seen, memo);
    let outside = check_outside(seen, memo, choice.ordinal, &election);
    if let Some(refusal) = outside
        .as_ref()
        .and_then(OutsideCheck::refuse_second_component)
    {
        return Decision::Refuse(refusal);
    }

    let outside_losses = outside
        .as_ref()
        .map(OutsideCheck::losses)
        .unwrap_or_default();
    let members = memo.recovery.members;
    let (bootstrap_node, loss) =
        match bootstrap_node(seen, choice, members, &election, &outside_losses) {
            Ok(chosen) => chosen,
            Err(refusal) => return Decision::Refuse(refusal),
        };

    let description = format!(
        "use {} as the bootstrap node: you chose it, and {}",
        seen.pod_name(choice.ordinal),
        stands(seen, choice.ordinal, &election)
    );
    let mut steps = vec![elect_step(seen, bootstrap_node, description)];
    steps.extend(bootstrap_steps(seen, memo, bootstrap_node, now, &election));
    Decision::Go(Plan {
        steps,
        losses: loss.into_iter().collect(),
        notes: outside
            .as_ref()
            .map(OutsideCheck::notes)
            .unwrap_or_default(),
        ..Plan::default()
    })
}

/// The plan from the election to the whole cluster.
fn plan_elected_member(seen: &Snapshot, memo: &Memo, now: Range) -> Result<Decision, Why> {
    let election = election(seen, memo);
    let ordinal = match &election.outcome {
        ElectionOutcome::Elected { ordinal, .. } => *ordinal,
        ElectionOutcome::Refused(reasons) => {
            return Ok(Decision::Refuse(none_elected(
                seen, memo, &election, reasons,
            )));
        }
        ElectionOutcome::NotNeeded { .. } => {
            return Err(Why::Failed(
                "a stopped cluster has a primary component".to_owned(),
            ));
        }
    };

    let position = election.candidates[&ordinal].electable();
    let Some((position, outside)) = position.zip(check_outside(seen, memo, ordinal, &election))
    else {
        return Err(Why::Failed("the elected member has no position".to_owned()));
    };
    if let Some(refusal) = outside.refuse_any_conflict() {
        return Ok(Decision::Refuse(refusal));
    }

    // The evidence is shown before anything is started (safety A10).
    let mut description = format!(
        "use {} as the bootstrap node: {}",
        seen.pod_name(ordinal),
        stands(seen, ordinal, &election)
    );
    for (member, seqno) in &outside.assessment.behind {
        description += &format!("; {member} is at {seqno}");
    }
    if outside.assessment.left_earlier.is_empty() {
        description += ". No known data is lost";
    }

    let bootstrap_node = BootstrapNode {
        ordinal,
        state_uuid: position.uuid,
    };
    let mut steps = vec![elect_step(seen, bootstrap_node, description)];
    steps.extend(bootstrap_steps(seen, memo, bootstrap_node, now, &election));

    let mut notes = outside.notes();
    notes.push(
        "If innodb_flush_log_at_trx_commit was not 1, a server that was killed may lack up to one \
         second of the transactions that it acknowledged. No file shows that."
            .to_owned(),
    );
    Ok(Decision::Go(Plan {
        steps,
        notes,
        ..Plan::default()
    }))
}

fn elect_step(seen: &Snapshot, bootstrap_node: BootstrapNode, description: String) -> Step {
    let id = format!("elect {}", seen.pod_name(bootstrap_node.ordinal));
    Step::new(id, description, Action::Elect { bootstrap_node })
}

/// A server is Primary in the meantime: the others should join it, and a bootstrap would create a second cluster (safety A1). A stop that
/// has begun is reverted.
fn reformed(seen: &Snapshot, memo: &Memo, now: Range) -> Decision {
    if now.replicas == 0 && memo.recovery.members.is_some() {
        // Another client started it: this operation began without any server, and this one may lack data.
        return Decision::Refuse(no_way(seen, &Route::Nothing));
    }
    if now != memo.range {
        let say = format!(
            "set replicas back to {}: the members have formed a primary component again",
            memo.range.replicas
        );
        let step = Step {
            unasked: true,
            ..Step::range("let every pod run", say, now, memo.range)
        };
        return Decision::Go(Plan {
            steps: vec![step],
            ..Plan::default()
        });
    }
    // While mariadb-operator is being resumed, its agent leaves a bootstrap switch for a moment.
    let route = if is_whole(seen) {
        Route::Nothing
    } else {
        route(seen)
    };
    match route {
        // The chosen member was not bootstrapped, and its rows may be missing, so the operation is not complete.
        Route::Nothing | Route::Wait { .. } if memo.recovery.choice.is_some() => {
            Decision::Refuse(no_way(seen, &Route::Nothing))
        }
        Route::Nothing => match afterwards(seen, memo) {
            steps if steps.is_empty() => Decision::Done,
            steps => {
                let steps = steps
                    .into_iter()
                    .map(|step| Step {
                        unasked: true,
                        ..step
                    })
                    .collect();
                Decision::Go(Plan {
                    steps,
                    ..Plan::default()
                })
            }
        },
        Route::Wait { why, limit, .. } => wait(why, limit),
        other => Decision::Refuse(no_way(seen, &other)),
    }
}

/// Whether the members had their time to find each other again.
fn has_waited(seen: &Snapshot, memo: &Memo, limit: Duration) -> bool {
    let since = memo
        .recovery
        .began
        .and_then(|began| Duration::try_from(seen.taken.duration_since(began)).ok());
    memo.recovery.waited || since.is_some_and(|since| since >= limit)
}

/// Servers that still run, without a quorum.
fn stopped_too(seen: &Snapshot, alive: &BTreeSet<Ordinal>) -> Option<String> {
    let pods: Vec<String> = alive
        .iter()
        .map(|ordinal| seen.pod_name(*ordinal))
        .collect();
    (!pods.is_empty()).then(|| {
        format!(
            "No quorum on {}: clients cannot use it, and it is stopped, too. `pc.bootstrap` there would be faster, but would lose \
             what other members may have written since: only their files show that.",
            pods.join(", ")
        )
    })
}

/// Every step up to the election. Empty when everything is known.
fn looking(seen: &Snapshot, memo: &Memo, now: Range) -> Vec<Step> {
    let set = &seen.objects.stateful_set;
    let mut steps = Vec::new();
    // mariadb-operator bootstraps its clusters itself.
    if !is_alone(memo) && !manager::bootstraps(seen) && memo.recovery.files.is_empty() {
        let first = Ordinal(memo.range.start);
        steps.extend(trial::step(seen, memo, first, std::iter::empty()));
    }
    if set.deletes_claims_when_scaled {
        steps.push(Step::retain_claims());
    }
    if now.replicas > 0 {
        let say = "set replicas to 0: no member serves clients, and no server may start during the next steps";
        steps.push(Step::range("stop every pod", say, now, now.with(0)));
    }
    let left: Vec<Ordinal> = seen
        .members
        .iter()
        .filter(|(_, member)| is_to_delete(seen, member))
        .map(|(ordinal, _)| *ordinal)
        .collect();
    if !left.is_empty() {
        // Under OrderedReady the controller stops at the first pod that is not Ready (safety B1).
        let say = "delete the remaining pods: a server that has not opened its databases gets 1 s, any other its own grace period";
        steps.push(Step::new(
            "delete the pods",
            say,
            Action::DeletePods { ordinals: left },
        ));
    }
    let Recovery {
        files,
        unread: failed,
        choice,
        ..
    } = &memo.recovery;
    let tried = |ordinal: &Ordinal| files.contains_key(ordinal) || failed.contains_key(ordinal);
    let unread: Vec<Ordinal> = memo
        .range
        .ordinals()
        .filter(|ordinal| !tried(ordinal))
        .collect();
    if !unread.is_empty() {
        steps.extend(reading(unread));
        return steps;
    }
    let election = election(seen, memo);
    let datadirs: BTreeMap<Ordinal, String> = election
        .to_recover()
        .into_iter()
        .map(|ordinal| (ordinal, files[&ordinal].datadir.clone()))
        .collect();
    // Recovery writes: only after every member was read, or its loss was accepted (safety A4).
    let all_read = election.all_read()
        || choice
            .as_ref()
            .is_some_and(|choice| gives_up(seen, choice, &election));
    if !datadirs.is_empty() && all_read {
        let names: Vec<String> = datadirs
            .keys()
            .map(|ordinal| seen.pod_name(*ordinal))
            .collect();
        let say = format!(
            "recover the position of {} with `mariadbd --wsrep-recover` in helper pods",
            names.join(", ")
        );
        steps.push(Step::new(
            "recover positions",
            say,
            Action::Recover { datadirs },
        ));
    }
    steps
}

/// The steps that read these data directories, and recover positions if necessary.
pub(super) fn reading(ordinals: Vec<Ordinal>) -> [Step; 2] {
    let read =
        "read the state files of every member with helper pods that mount the volumes read-only";
    let recover = "recover positions that the files do not contain, with `mariadbd --wsrep-recover` in helper pods: InnoDB does its \
                   crash recovery, as at every start";
    [
        Step::new("read the state files", read, Action::Read { ordinals }),
        Step::new(
            "recover positions",
            recover,
            Action::Recover {
                datadirs: BTreeMap::new(),
            },
        ),
    ]
}

/// Every step from the election to the whole cluster.
fn bootstrap_steps(
    seen: &Snapshot,
    memo: &Memo,
    bootstrap_node: BootstrapNode,
    now: Range,
    election: &Election,
) -> Vec<Step> {
    let mut steps = Vec::from_iter(trial::step_for_elected(seen, memo, bootstrap_node.ordinal));
    let at = election.candidates[&bootstrap_node.ordinal].at();
    let behind = |ordinal: Ordinal| {
        election.candidates[&ordinal].at().map(|at| at.seqno) < at.map(|at| at.seqno)
    };
    let apart = at
        .map(|at| were_apart(at, election, &memo.recovery.files))
        .unwrap_or_default();
    let mut writes: Vec<_> = writes(bootstrap_node.ordinal, election, &memo.recovery.files)
        .into_iter()
        .collect();
    // Only their own files show that they were apart. So members that may have been with them are written first.
    writes.sort_by_key(|(ordinal, _)| apart.contains(ordinal));
    for (ordinal, change) in writes {
        let pod = seen.pod_name(ordinal);
        let seqno = change
            .after
            .as_ref()
            .and_then(|state| state.seqno)
            .map_or_else(String::new, |seqno| seqno.to_string());
        let say = if ordinal == bootstrap_node.ordinal {
            format!(
                "write seqno {seqno} and safe_to_bootstrap 1 into grastate.dat of {pod}: the cluster keeps its state UUID"
            )
        } else if seqno.is_empty() && behind(ordinal) && !apart.contains(&ordinal) {
            format!(
                "remove the position from grastate.dat of {pod}, so that it takes an SST: another member was Primary without the \
                 bootstrap node, and this one may have been with it"
            )
        } else if apart.contains(&ordinal) {
            format!(
                "remove the position from grastate.dat of {pod}, so that it takes an SST: it ended alone in a primary component, behind \
                 the bootstrap node. Rows that only it may have are erased"
            )
        } else if seqno.is_empty() {
            format!(
                "remove the position from grastate.dat of {pod}, so that it takes an SST: it is ahead of the bootstrap node"
            )
        } else {
            format!(
                "write seqno {seqno} into grastate.dat of {pod}, so that it can join without an SST"
            )
        };
        let datadir = memo.recovery.files[&ordinal].datadir.clone();
        let undo = Some(Action::Write {
            ordinal,
            datadir: datadir.clone(),
            change: change.reversed(),
        });
        let step = Step::new(
            format!("write grastate.dat of {pod}"),
            say,
            Action::Write {
                ordinal,
                datadir,
                change,
            },
        );
        steps.push(Step { undo, ..step });
    }
    steps.extend(bootstrapping(seen, memo, bootstrap_node, now));
    steps.extend(afterwards(seen, memo));
    steps
}

/// The positions of the bootstrap node and of the others.
fn stands(seen: &Snapshot, bootstrap_node: Ordinal, election: &Election) -> String {
    let at = |candidate: &Candidate| match candidate.at() {
        Some(at) if candidate.electable().is_some() => format!("at {}", at.seqno),
        Some(at) => format!("at {}, but its data must not be used", at.seqno),
        None if matches!(candidate.trust, Trust::Unread(_)) => {
            "given up, because its files could not be read".to_owned()
        }
        None => "without a position, and its data must not be used".to_owned(),
    };
    let own = &election.candidates[&bootstrap_node];
    let history = own
        .electable()
        .map(|at| at.uuid.to_string())
        .unwrap_or_default();
    let others: Vec<String> = election
        .candidates
        .iter()
        .filter(|(ordinal, _)| **ordinal != bootstrap_node)
        .map(|(ordinal, candidate)| format!("{} is {}", seen.pod_name(*ordinal), at(candidate)))
        .collect();
    let others = if others.is_empty() {
        String::new()
    } else {
        format!("; {}", others.join(", "))
    };
    format!("it is {} of {history}{others}", at(own))
}

/// Whether no data directory has a state file of Galera: the servers replicated in another way, or not at all.
fn ran_without_galera(election: &Election) -> bool {
    let has_none =
        |trust: &Trust| matches!(trust, Trust::Never(bars) if bars.contains(&Bar::NoGrastate));
    !election.candidates.is_empty()
        && election
            .candidates
            .values()
            .all(|candidate| has_none(&candidate.trust))
}

/// Why no member can be elected.
fn none_elected(
    seen: &Snapshot,
    memo: &Memo,
    election: &Election,
    reasons: &[NoElectionReason],
) -> Refusal {
    let name = &seen.target.name;
    if let Some(members) = memo.recovery.members
        && ran_without_galera(election)
    {
        let summary = format!(
            "{name} is no Galera cluster, as its files show: no member has to be bootstrapped, and all can start"
        );
        let absent = seen
            .members
            .keys()
            .map(|ordinal| format!("grastate.dat of {}: missing", seen.pod_name(*ordinal)));
        let refusal =
            Refusal::new(&rules::NOT_THIS_KIND, summary).because(absent.collect::<Vec<_>>());
        return refusal.kubectl(&format!("scale statefulset {name} --replicas={members}"));
    }
    let pods = |ordinals: &mut dyn Iterator<Item = &Ordinal>| -> String {
        ordinals
            .map(|ordinal| seen.pod_name(*ordinal))
            .collect::<Vec<_>>()
            .join(", ")
    };
    let because = reasons.iter().map(|reason| match reason {
        NoElectionReason::VolumesUnseen(why) => format!("PVCs: {why}"),
        NoElectionReason::MayBePrimary(hidden) => {
            format!("servers that may run: {}", pods(&mut hidden.keys()))
        }
        NoElectionReason::Unread(unread) => {
            let told = unread
                .iter()
                .map(|(ordinal, why)| format!("{} ({why})", seen.pod_name(*ordinal)));
            format!(
                "files that could not be read: {}",
                told.collect::<Vec<_>>().join("; ")
            )
        }
        NoElectionReason::Histories(histories) => {
            let told = histories
                .iter()
                .map(|(uuid, of)| format!("{uuid} on {}", pods(&mut of.iter())));
            format!("state UUIDs: {}", told.collect::<Vec<_>>().join("; "))
        }
        NoElectionReason::PositionUnknown(of) => {
            let told = of
                .iter()
                .map(|ordinal| match &election.candidates[ordinal] {
                    // Why the recovery failed; of the others it was not tried.
                    Candidate {
                        position: ReportedPosition::Unknown(why),
                        recovery_tried: true,
                        ..
                    } => {
                        format!("{} ({why})", seen.pod_name(*ordinal))
                    }
                    _ => seen.pod_name(*ordinal),
                });
            format!("unknown positions: {}", told.collect::<Vec<_>>().join(", "))
        }
        NoElectionReason::DistrustedAhead {
            ordinals, from, to, ..
        } => {
            format!(
                "write sets {from} to {to}: only on {}, whose data must not be used",
                pods(&mut ordinals.iter())
            )
        }
        NoElectionReason::NoneComplete => "complete data directories: none".to_owned(),
        NoElectionReason::OutsideMembers(conflicts) => {
            let clauses: Vec<String> = conflicts.iter().map(Conflict::describe).collect();
            clauses.join("; ")
        }
    });
    let summary = format!("no member of {name} can be bootstrapped without possible data loss");
    let refusal = Refusal::new(&rules::NO_MEMBER_ELECTED, summary)
        .because(because.collect::<Vec<_>>())
        .plugin(&format!("galera grastate {name}"))
        .plugin(&format!("operation resume {name}"))
        .plugin(&format!("operation abort {name}"));
    // For a StatefulSet that is scaled to 0, this refusal ends the operation, so that it has to be started again.
    let members = memo.recovery.members;
    let again = members.map(|members| format!("galera recover {name} --replicas {members}"));
    // After the abort: this accepts the loss of the data that could not be read.
    again
        .into_iter()
        .chain(way_out(seen, members, election))
        .fold(refusal, |refusal, way| refusal.plugin(&way))
}

/// Why there is no recovery, and what to do instead.
fn no_way(seen: &Snapshot, route: &Route) -> Refusal {
    let name = &seen.target.name;
    match route {
        Route::Refused(finding) => Refusal::of(finding),
        Route::Rebuild(members) => {
            let pods: Vec<String> = members
                .keys()
                .map(|ordinal| seen.pod_name(*ordinal))
                .collect();
            let summary = format!(
                "the cluster has a primary component, and {} does not rejoin it by itself",
                pods.join(", ")
            );
            // One finding may be the reason for several members.
            let reasons: BTreeSet<String> = members.values().cloned().collect();
            let refusal = Refusal::new(&rules::NEEDS_COPY, summary).because(reasons);
            pods.iter().fold(refusal, |refusal, pod| {
                refusal.plugin(&format!("rebuild {pod}"))
            })
        }
        Route::Nothing | Route::Wait { .. } | Route::Bootstrap { .. } => {
            let summary =
                format!("{name} has changed during this operation: a server is Primary again");
            Refusal::new(&rules::CHANGED_OUTSIDE, summary).plugin(&format!("status {name}"))
        }
    }
}
