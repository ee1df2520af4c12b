//! A planned stop of a whole Galera cluster: from the highest ordinal down, one member at a time, when exactly the expected members are
//! Synced with each other. The lowest ordinal stops last, and its position is recorded.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::decide::rules::operations as rules;
use crate::model::fact::Why;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;
use crate::model::topology::Topology;

use super::action::{Action, Range};
use super::alone::is_alone;
use super::beginning::Beginning;
use super::gates::{AGREE, LEAVE, changed_outside, galera, leaving, observed, together, wait};
use super::goal::Goal;
use super::memo::Memo;
use super::plan::{Begun, Decision, Plan, Refusal, Step};
use super::preflight::claim_going;
use super::procedure::{Completion, Procedure};
use super::stopped::{BootstrapNode, Stopped};
use super::trial;
use super::undo::reverted;

pub(super) fn begin(seen: &Snapshot, stopped: Option<&Stopped>) -> Result<Beginning<()>, Why> {
    let name = &seen.target.name;
    let range = Range::of(&seen.objects.stateful_set);
    if range.replicas == 0 && seen.members.is_empty() {
        return Ok(Beginning::Nothing(match stopped {
            Some(stopped) => format!(
                "{name} was already stopped by {} at {}",
                stopped.by, stopped.at
            ),
            None => format!(
                "{name} runs no pod: replicas is 0, and how it was stopped was not recorded"
            ),
        }));
    }
    observed(seen)?;
    let topology = Topology::of(seen);
    match topology {
        Topology::Galera => {}
        Topology::Unknown { .. } => {
            return Err(Why::Failed(
                "the kind of cluster is unknown: no server responds".to_owned(),
            ));
        }
        other => return Ok(Beginning::Refuse(not_this_kind(seen, &other))),
    }
    let members: BTreeSet<Ordinal> = range.ordinals().collect();
    let not_whole = |why: String| {
        let summary = format!(
            "{name} is not healthy: the member that stops last might lack data of the others"
        );
        Ok(Beginning::Refuse(
            Refusal::new(&rules::NOT_WHOLE, summary)
                .because([why])
                .plugin(&format!("status {name}")),
        ))
    };
    let history = galera(seen, range.ordinals().next().unwrap_or(Ordinal(0)))
        .map(|galera| galera.status.cluster_state_uuid);
    let Some(history) = history.filter(|history| !history.is_nil()) else {
        return not_whole(format!(
            "{} reports no state UUID",
            seen.pod_name(Ordinal(range.start))
        ));
    };
    if let Some(pod) = leaving(seen, range) {
        return not_whole(format!(
            "{} still exists, but its ordinal is not in the StatefulSet any more",
            pod.name
        ));
    }
    if let Err(why) = together(seen, &members, history) {
        return not_whole(why);
    }
    let bootstrap_node = BootstrapNode {
        ordinal: Ordinal(range.start),
        state_uuid: history,
    };
    Ok(Beginning::of(seen, ()).with(|memo| Memo {
        bootstrap_node: Some(bootstrap_node),
        recorded: false,
        ..memo
    }))
}

fn not_this_kind(seen: &Snapshot, topology: &Topology) -> Refusal {
    let name = &seen.target.name;
    let (what, instead) = match topology {
        Topology::Replication { .. } => (
            "a replication cluster",
            "`stop` and `start` support only Galera",
        ),
        Topology::Single => (
            "a single server",
            "it needs no order, so scale it to 0 and back",
        ),
        Topology::Independent | Topology::Galera | Topology::Unknown { .. } => {
            ("no cluster", "its servers do not replicate from each other")
        }
    };
    Refusal::new(
        &rules::NOT_THIS_KIND,
        format!("{name} is {what}: {instead}"),
    )
    .kubectl(&format!("scale sts {name} --replicas 0"))
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stopping;

impl Procedure for Stopping {
    fn decide(&self, seen: &Snapshot, memo: &Memo) -> Result<Decision, Why> {
        let set = &seen.objects.stateful_set;
        let (now, last) = (Range::of(set), memo.bootstrap_node()?);
        if let Some(decision) = changed_outside(seen, memo) {
            return Ok(decision);
        }
        if let Some(refusal) = trial::refusal(seen, memo, Goal::Stop).filter(|_| now.replicas > 0) {
            return Ok(Decision::Refuse(refusal));
        }
        if set.deletes_claims_when_scaled {
            // If members have stopped since it was set to Retain, another client has changed it back.
            let mine = memo.deleted_claims && now == memo.range;
            return Ok(if mine {
                Decision::Go(forecast(seen, memo, last, now))
            } else {
                Decision::Refuse(deletes_again(seen))
            });
        }
        if let Some(refusal) = claim_going(seen)? {
            return Ok(Decision::Refuse(refusal));
        }
        if let Some(pod) = leaving(seen, now) {
            return Ok(wait(format!("{} is stopping", pod.name), LEAVE));
        }
        if now.replicas > 0 {
            if let Some(refusal) = killed(seen, memo, now) {
                return Ok(Decision::Refuse(refusal));
            }
            // Before the others are checked: without quorum they would never agree.
            if unread(memo, now).next().is_some() {
                return Ok(Decision::Go(forecast(seen, memo, last, now)));
            }
            return Ok(
                match together(seen, &now.ordinals().collect(), last.state_uuid) {
                    Err(why) => wait(why, AGREE),
                    Ok(()) => Decision::Go(forecast(seen, memo, last, now)),
                },
            );
        }
        if unread(memo, now).next().is_some() {
            return Ok(Decision::Go(forecast(seen, memo, last, now)));
        }
        if let Some(refusal) = not_last(seen, memo, last) {
            return Ok(Decision::Refuse(refusal));
        }
        Ok(if memo.recorded {
            Decision::Done
        } else {
            Decision::Go(forecast(seen, memo, last, now))
        })
    }

    fn summary(&self, seen: &Snapshot, stopped: Option<&Stopped>) -> Completion {
        let name = &seen.target.name;
        let Some(stopped) = stopped else {
            return Completion::new(format!("{name} is stopped."));
        };
        let last = stopped.last.pod(name);
        let position = stopped
            .positions
            .get(&stopped.last)
            .map_or_else(String::new, |closed| format!(" at {}", closed.told()));
        Completion::new(format!("{name} is stopped. {last} stopped last{position}: it has all data, and `start` begins with it."))
            .plugin(&format!("start {name}"))
    }

    fn back(&self, seen: &Snapshot, memo: &Memo, begun: &[Begun]) -> Decision {
        reverted(seen, memo, begun, true)
    }
}

/// Members that have stopped, and whose state files were not read yet.
fn unread(memo: &Memo, now: Range) -> impl Iterator<Item = Ordinal> {
    memo.range.ordinals().filter(move |ordinal| {
        !now.ordinals().any(|wanted| wanted == *ordinal) && !memo.closed.contains_key(ordinal)
    })
}

/// The refusal if a server was killed: the next one might end in the same way, and the others would lose quorum.
fn killed(seen: &Snapshot, memo: &Memo, now: Range) -> Option<Refusal> {
    let (name, stopped) = (&seen.target.name, |ordinal: &Ordinal| {
        !now.ordinals().any(|wanted| wanted == *ordinal)
    });
    let (ordinal, closed) = memo
        .closed
        .iter()
        .find(|(ordinal, closed)| stopped(ordinal) && !closed.left())?;
    let pod = seen.pod_name(*ordinal);
    let summary = format!(
        "the server of {pod} was killed instead of being shut down, so no other member is stopped"
    );
    Some(
        Refusal::new(&rules::KILLED_AT_STOP, summary)
            .because([format!("grastate.dat of {pod}: {}", closed.told())])
            .plugin(&format!("operation abort {name}")),
    )
}

/// All remaining steps.
fn forecast(seen: &Snapshot, memo: &Memo, bootstrap_node: BootstrapNode, now: Range) -> Plan {
    let mut steps = Vec::new();
    if now.replicas > 0 && !is_alone(memo) {
        steps.extend(trial::step(
            seen,
            memo,
            bootstrap_node.ordinal,
            now.ordinals(),
        ));
    }
    if seen.objects.stateful_set.deletes_claims_when_scaled {
        steps.push(Step::retain_claims());
    }
    steps.extend(
        unread(memo, now)
            .collect::<Vec<_>>()
            .into_iter()
            .rev()
            .map(|ordinal| read(seen, bootstrap_node, ordinal)),
    );
    for left in (0..now.replicas).rev() {
        let pod = seen.pod_name(Ordinal(now.start + left));
        let (from, to) = (now.with(left + 1), now.with(left));
        let step = if left > 0 {
            Step::range(
                format!("stop {pod}"),
                format!("stop {pod}, and wait until the others agree that it has left"),
                from,
                to,
            )
        } else {
            Step::range(
                format!("stop {pod}"),
                format!("stop {pod}, the last member: no client can read or write after this step"),
                from,
                to,
            )
            .without_return()
        };
        steps.extend([step, read(seen, bootstrap_node, Ordinal(now.start + left))]);
    }
    if !memo.recorded {
        // The positions are added when the step is carried out: they are not known before.
        let stopped = Box::new(record(seen, memo, bootstrap_node));
        let say = "record how the cluster was stopped, for `start`";
        steps.push(Step::new("write it down", say, Action::Record { stopped }));
    }
    let notes = vec![format!(
        "The database is down until you run `kubectl mariadb start {}`. No row is lost.",
        seen.target.name
    )];
    Plan {
        steps,
        notes,
        ..Plan::default()
    }
}

fn read(seen: &Snapshot, bootstrap_node: BootstrapNode, ordinal: Ordinal) -> Step {
    let pod = seen.pod_name(ordinal);
    let what = if ordinal == bootstrap_node.ordinal {
        "that it has all data"
    } else {
        "that its server was shut down, not killed"
    };
    let say = format!("read the state files of {pod} with a helper pod, and check {what}");
    Step::new(
        format!("read the state files of {pod}"),
        say,
        Action::Inspect {
            ordinals: vec![ordinal],
        },
    )
}

fn record(seen: &Snapshot, memo: &Memo, bootstrap_node: BootstrapNode) -> Stopped {
    Stopped {
        at: seen.taken,
        by: String::new(),
        range: memo.range,
        deleted_claims: memo.deleted_claims,
        last: bootstrap_node.ordinal,
        state_uuid: bootstrap_node.state_uuid,
        positions: memo.closed.clone(),
        images: memo.images.clone(),
        image: seen.objects.stateful_set.layout.image.clone(),
        steering: memo.steering.clone(),
    }
}

/// The refusal unless the files of the last member show that it has all data.
fn not_last(seen: &Snapshot, memo: &Memo, bootstrap_node: BootstrapNode) -> Option<Refusal> {
    let last = memo.closed.get(&bootstrap_node.ordinal)?;
    let highest = memo
        .closed
        .values()
        .map(|closed| closed.seqno)
        .max()
        .flatten();
    let holds = last.safe_to_bootstrap
        && !last.unclean
        && last.state_uuid == bootstrap_node.state_uuid
        && last.seqno.is_some()
        && last.seqno == highest
        && memo
            .closed
            .values()
            .all(|closed| closed.state_uuid == bootstrap_node.state_uuid);
    let told = memo.closed.iter().map(|(ordinal, closed)| {
        format!(
            "grastate.dat of {}: {}",
            seen.pod_name(*ordinal),
            closed.told()
        )
    });
    (!holds).then(|| {
        let name = &seen.target.name;
        Refusal::new(
            &rules::NOT_LAST,
            format!(
                "{} stopped last, but its state files do not show that it has all data",
                seen.pod_name(bootstrap_node.ordinal)
            ),
        )
        .because(told)
        .plugin(&format!("galera grastate {name}"))
        .plugin(&format!("operation abort {name} --give-up"))
        .plugin(&format!(
            "galera recover {name} --replicas {}",
            memo.range.replicas
        ))
    })
}

/// Another client has set `whenScaled` to Delete.
pub(super) fn deletes_again(seen: &Snapshot) -> Refusal {
    let name = &seen.target.name;
    let summary = format!(
        "another client changed {name} during this operation: stopping a member would delete its PVC"
    );
    let path = "spec.persistentVolumeClaimRetentionPolicy.whenScaled";
    Refusal::new(&rules::CHANGED_OUTSIDE, summary).because([format!("{path}: Delete")]).kubectl(&format!(
        "patch sts {name} --type merge -p {{\"spec\":{{\"persistentVolumeClaimRetentionPolicy\":{{\"whenScaled\":\"Retain\"}}}}}}"
    ))
}
