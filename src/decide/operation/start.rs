//! The start after a planned stop: exactly the member that stopped last is bootstrapped.

use serde::{Deserialize, Serialize};

use crate::decide::election::outside::{BootstrapData, LastComponent};
use crate::decide::rules::operations as rules;
use crate::decide::volumes::members;
use crate::model::fact::Why;
use crate::model::snapshot::Snapshot;

use super::action::{Action, Range};
use super::alone::is_alone;
use super::beginning::Beginning;
use super::bootstrapping::{
    afterwards, begin_again, bootstrapping, onward, running, second_cluster,
};
use super::gates::changed_outside;
use super::goal::Goal;
use super::memo::Memo;
use super::outside::OutsideCheck;
use super::plan::{Decision, Plan, Refusal, Step};
use super::procedure::{Completion, Procedure};
use super::stopped::{BootstrapNode, Closed, Stopped};
use super::{outside, trial};

pub(super) fn begin(seen: &Snapshot, stopped: Option<&Stopped>) -> Result<Beginning<()>, Why> {
    let name = &seen.target.name;
    let now = Range::of(&seen.objects.stateful_set);
    let Some(stopped) = stopped else {
        return Ok(if now.replicas > 0 {
            Beginning::Nothing(format!(
                "{name} was not stopped by `kubectl mariadb stop`: replicas is {}",
                now.replicas
            ))
        } else {
            Beginning::Refuse(no_record(seen))
        });
    };
    if now != stopped.range && (now.replicas > 0 || !seen.members.is_empty()) {
        let summary = format!(
            "{name} was stopped with `kubectl mariadb stop`, and another client has begun to start it since"
        );
        return Ok(Beginning::Refuse(
            Refusal::new(&rules::CHANGED_OUTSIDE, summary)
                .because([format!(
                    "the StatefulSet has now: replicas {}, ordinals.start {}",
                    now.replicas, now.start
                )])
                .plugin(&format!("status {name}")),
        ));
    }
    let image = &seen.objects.stateful_set.layout.image;
    if *image != stopped.image {
        return Ok(Beginning::Refuse(image_changed(seen, stopped)));
    }
    let mut others = stopped.positions.clone();
    others.remove(&stopped.last);
    Ok(Beginning::of(seen, ()).with(|memo| Memo {
        range: stopped.range,
        deleted_claims: stopped.deleted_claims,
        bootstrap_node: Some(BootstrapNode {
            ordinal: stopped.last,
            state_uuid: stopped.state_uuid,
        }),
        stopped_at: stopped.positions.get(&stopped.last).cloned(),
        // Those of the others show whether they can join at the same time. The files of the bootstrap node are read again.
        closed: others,
        recorded: false,
        steering: stopped.steering.clone(),
        images: stopped.images.clone(),
        ..memo
    }))
}

/// A single server can be started at once. Of several Galera members, the state files show which one comes first.
fn no_record(seen: &Snapshot) -> Refusal {
    let name = &seen.target.name;
    let summary = format!(
        "{name} was not stopped by `kubectl mariadb stop`: there is no record of which member has to start first"
    );
    let refusal = Refusal::new(&rules::NO_RECORD, summary);
    match members(seen) {
        Some(1) => refusal
            .because(["it has the volumes of a single server, which can start at once".to_owned()])
            .kubectl(&format!("scale statefulset {name} --replicas=1")),
        Some(members) => refusal
            .plugin(&format!("galera grastate {name}"))
            .plugin(&format!("galera recover {name} --replicas {members}")),
        None => refusal.plugin(&format!("galera grastate {name}")),
    }
}

/// The data directories may have to be converted, or may be too new (safety D4, B8).
fn image_changed(seen: &Snapshot, stopped: &Stopped) -> Refusal {
    let (set, container) = (
        &seen.target.name,
        &seen.objects.stateful_set.layout.container,
    );
    Refusal::new(
        &rules::IMAGE_CHANGED,
        format!("the image of {set} was changed while it was stopped"),
    )
    .because([
        format!("image at the stop: {}", stopped.image),
        format!(
            "image in the pod template now: {}",
            seen.objects.stateful_set.layout.image
        ),
    ])
    .kubectl(&format!(
        "set image sts {set} {container}={}",
        stopped.image
    ))
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Starting;

impl Procedure for Starting {
    fn decide(&self, seen: &Snapshot, memo: &Memo) -> Result<Decision, Why> {
        let (now, bootstrap_node) = (
            Range::of(&seen.objects.stateful_set),
            memo.bootstrap_node()?,
        );
        if let Some(stray) = &memo.stray {
            return Ok(Decision::Refuse(second_cluster(seen, stray)));
        }
        if let Some(decision) = changed_outside(seen, memo) {
            return Ok(decision);
        }
        // The record stays until the cluster is whole.
        Ok(onward(seen, memo, bootstrap_node, now)
            .unwrap_or_else(|| at_rest(seen, memo, bootstrap_node, now)))
    }

    fn summary(&self, seen: &Snapshot, _stopped: Option<&Stopped>) -> Completion {
        running(seen)
    }
}

/// While no server runs.
fn at_rest(seen: &Snapshot, memo: &Memo, bootstrap_node: BootstrapNode, now: Range) -> Decision {
    let mut steps = Vec::new();
    if let Some(refusal) = trial::refusal(seen, memo, Goal::Start) {
        return Decision::Refuse(refusal);
    }
    if !is_alone(memo) {
        steps.extend(trial::step(
            seen,
            memo,
            bootstrap_node.ordinal,
            std::iter::empty(),
        ));
    }
    match memo.closed.get(&bootstrap_node.ordinal) {
        None => {
            let first = seen.pod_name(bootstrap_node.ordinal);
            let say = format!(
                "read the state files of {first} with a helper pod, and check that they are as the stop left them"
            );
            steps.push(Step::new(
                format!("read the state files of {first}"),
                say,
                Action::Inspect {
                    ordinals: vec![bootstrap_node.ordinal],
                },
            ));
        }
        Some(found)
            if memo
                .stopped_at
                .as_ref()
                .is_some_and(|stopped| may_bootstrap(found, stopped)) => {}
        // The server of the bootstrap pod has changed them.
        Some(_) if memo.bootstrapped => {
            return Decision::Go(Plan {
                steps: begin_again(memo, None),
                ..Plan::default()
            });
        }
        Some(found) => return Decision::Refuse(files_changed(seen, memo, bootstrap_node, found)),
    }
    steps.extend(outside::read_step(seen, memo));

    let own = BootstrapData {
        state_uuid: bootstrap_node.state_uuid,
        seqno: stopped_seqno(memo, bootstrap_node),
        was_alone: true,
        last_component: LastComponent::Read,
    };
    let outside = OutsideCheck::new(seen, memo, bootstrap_node.ordinal, own);
    if let Some(refusal) = outside.refuse_any_conflict() {
        return Decision::Refuse(refusal);
    }
    // Members that are about to be read require no caveat.
    let notes = match outside::read_step(seen, memo) {
        Some(_) => Vec::new(),
        None => outside.notes(),
    };

    steps.extend(bootstrapping(seen, memo, bootstrap_node, now));
    steps.extend(afterwards(seen, memo));
    Decision::Go(Plan {
        steps,
        notes,
        ..Plan::default()
    })
}

/// The seqno of the member that stopped last: as it was read again, or else as it was recorded.
fn stopped_seqno(memo: &Memo, bootstrap_node: BootstrapNode) -> u64 {
    let closed = memo
        .closed
        .get(&bootstrap_node.ordinal)
        .or(memo.stopped_at.as_ref());
    closed.and_then(|closed| closed.seqno).unwrap_or_default()
}

fn files_changed(
    seen: &Snapshot,
    memo: &Memo,
    bootstrap_node: BootstrapNode,
    found: &Closed,
) -> Refusal {
    let stopped = memo
        .stopped_at
        .as_ref()
        .map_or_else(|| "nothing".to_owned(), Closed::told);
    let pod = seen.pod_name(bootstrap_node.ordinal);
    let summary = format!(
        "the state files of {pod} are not as `stop` left them: its server was started in the meantime"
    );
    let name = &seen.target.name;
    let refusal = Refusal::new(&rules::FILES_CHANGED, summary)
        .because([
            format!("recorded at the stop: {stopped}"),
            format!("grastate.dat now: {}", found.told()),
        ])
        .plugin(&format!("galera grastate {name}"));
    if memo.steering.is_some() {
        return refusal;
    }
    refusal.plugin(&format!(
        "galera recover {name} --replicas {}",
        memo.range.replicas
    ))
}

/// Whether the files are as the stop left them; or ahead, if only this member ran since and shut down gracefully.
fn may_bootstrap(found: &Closed, stopped: &Closed) -> bool {
    found.safe_to_bootstrap
        && !found.unclean
        && found.state_uuid == stopped.state_uuid
        && found.seqno >= stopped.seqno
}
