//! `failover`: the primary does not respond, and the replica that has received most takes its place.
//!
//! Nothing is promoted beside a primary that may still run ([`death`]). What only the old primary has committed cannot be read now. When it
//! comes back it replicates from the new one, unless it has such transactions.

mod death;
mod election;
mod notes;
#[cfg(test)]
mod tests;

use std::time::Duration;

use crate::decide::exit::{Standing, standing};
use crate::decide::finding::Rule;
use crate::decide::operation::action::{Action, PrimaryMove};
use crate::decide::operation::beginning::Beginning;
use crate::decide::operation::formation::{does_not_start, server};
use crate::decide::operation::gates::wait;
use crate::decide::operation::goal::Goal;
use crate::decide::operation::manager;
use crate::decide::operation::plan::{Decision, Loss, Plan, Refusal, Step};
use crate::decide::operation::primary_move::AWAITED;
use crate::decide::rules::operations::NOT_THIS_KIND;
use crate::decide::rules::primary::{CANNOT_LEAD, PRIMARY_RESPONDS, PROMOTION_MAY_LOSE};
use crate::model::fact::{Obstacle, Why};
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;
use crate::model::topology::{Primary, Topology};

use super::{
    FailedPrimary, Promotion, Switchover, SwitchoverMethod, asked_for, cannot, no_role, strays,
};
use death::{fence, is_isolated, may_run_on};
pub use death::{has_started, may_run, may_run_elsewhere, must_be_fenced};
use election::{Elected, attainable, detached, elect, lacking, ranked, unread};
pub use election::{own_writes, surplus};
use notes::notes;
pub use notes::remarks;

/// How long the replicas may take to connect to an old primary that is back, and to apply the rest.
const APPLIES: Duration = Duration::from_secs(300);
/// How long the old primary is waited for once the new one accepts writes.
const RETURNS: Duration = Duration::from_secs(60);

/// What the user requests.
#[derive(Clone, Debug, Default)]
pub struct FailoverRequest {
    /// The pod that becomes the primary; `None`: the best one.
    pub to: Option<String>,
    /// The user moves the clients.
    pub external: bool,
    /// What may be lost, in the words of the refusal that named it.
    pub accepted: Option<Loss>,
}

impl FailoverRequest {
    pub fn flags(&self) -> String {
        Promotion {
            to: self.to.clone(),
            external: self.external,
            ..Promotion::default()
        }
        .flags()
    }
}

pub fn begin(asked: &FailoverRequest, seen: &Snapshot) -> Result<Beginning<Switchover>, Why> {
    let name = &seen.target.name;
    let from = match Topology::of(seen) {
        Topology::Replication {
            primary: Primary::Pod(primary),
        } => primary,
        Topology::Galera => {
            let summary = format!(
                "{name} is a Galera cluster: the other members accept writes without a failover"
            );
            return Ok(Beginning::Refuse(
                Refusal::new(&NOT_THIS_KIND, summary).plugin(&format!("status {name}")),
            ));
        }
        Topology::Unknown { .. }
        | Topology::Replication {
            primary: Primary::Unclear,
        } => {
            return Err(Why::Failed(
                "it is unknown which server was the primary: too few servers respond".to_owned(),
            ));
        }
        topology => return Ok(Beginning::Refuse(no_role(seen, &topology))),
    };
    let isolated = is_isolated(seen, from);
    if let Some(refusal) = manager::refusals::failover(seen, from)
        .or_else(|| responds(seen, from).filter(|_| !isolated))
    {
        return Ok(Beginning::Refuse(refusal));
    }
    if let Some(refusal) = may_run(seen, from, "failover")? {
        return Ok(Beginning::Refuse(refusal));
    }
    let elected = asked_for(seen, asked.to.as_ref())
        .and_then(|to| elect(seen, from, to, asked.accepted.as_ref()));
    let Elected {
        to,
        forfeited,
        losses,
    } = match elected {
        Ok(elected) => elected,
        Err(refusal) => return Ok(Beginning::Refuse(refusal)),
    };
    let primary_move = match PrimaryMove::of_failed(seen, from, to, asked.external)? {
        Ok(primary_move) => PrimaryMove {
            detached: detached(seen, from, to),
            forfeited,
            ..primary_move
        },
        Err(obstacle) => {
            return Ok(Beginning::Refuse(cannot(
                seen,
                Goal::Failover,
                (from, to),
                &obstacle,
            )));
        }
    };
    let failed = Some(FailedPrimary {
        pod: uid(seen, from),
        node: seen
            .members
            .get(&from)
            .and_then(|member| member.pod.as_ref()?.node.clone()),
        isolated,
        losses,
        detached: primary_move.detached.clone(),
        ..FailedPrimary::default()
    });
    let way = SwitchoverMethod::Servers {
        external: asked.external,
    };
    let switchover = Switchover {
        primary_move: Some(primary_move),
        failed,
        ..Switchover::new(from, to, way)
    };
    Ok(Beginning::of(seen, switchover))
}

/// uid of the pod of a server.
fn uid(seen: &Snapshot, ordinal: Ordinal) -> Option<String> {
    Some(seen.members.get(&ordinal)?.pod.as_ref()?.uid.clone())
}

fn responds(seen: &Snapshot, from: Ordinal) -> Option<Refusal> {
    let (name, pod) = (&seen.target.name, seen.pod_name(from));
    if server(seen, from).is_some() {
        let refusal = Refusal::new(&PRIMARY_RESPONDS, format!("the primary {pod} responds"));
        return Some(
            refusal
                .plugin(&format!("switchover {name}"))
                .plugin(&format!("status {name}")),
        );
    }
    // It rejects this login, and serves the clients that are connected.
    let Standing::Unseen(Why::NoSql { obstacle, message }) = standing(seen, from) else {
        return None;
    };
    let is_running = matches!(
        obstacle,
        Obstacle::WrongPassword
            | Obstacle::NoPassword
            | Obstacle::TooManyConnections
            | Obstacle::AccountLimit
            | Obstacle::Tls
    );
    is_running.then(|| {
        let summary =
            format!("the primary {pod} runs, although it rejects the connection of this command");
        Refusal::new(&PRIMARY_RESPONDS, summary)
            .because([message.clone()])
            .plugin(&format!("status {name}"))
    })
}

pub fn decide(
    seen: &Snapshot,
    switchover: &Switchover,
    failed: &FailedPrimary,
) -> Result<Decision, Why> {
    let (from, to) = (switchover.from, switchover.to);
    let Some(primary_move) = &switchover.primary_move else {
        return Ok(returned(seen, switchover, failed));
    };
    let Some(new) = server(seen, to) else {
        return Ok(wait(
            format!("{} does not respond", seen.pod_name(to)),
            AWAITED,
        ));
    };
    if primary_move.promoting || primary_move.is_promoted(seen) {
        return Ok(unasked(primary_move.ended(seen)));
    }
    let mut steps = primary_move.failed_over(seen);
    let is_same_pod = uid(seen, from) == failed.pod;
    if is_same_pod {
        if let Some(refusal) =
            responds(seen, from).filter(|_| !(failed.isolated && is_isolated(seen, from)))
        {
            return Ok(Decision::Refuse(refusal));
        }
        if let Some(refusal) = may_run(seen, from, "operation resume")? {
            return Ok(Decision::Refuse(refusal));
        }
    } else if server(seen, from).is_some() {
        // It is back before another server was promoted, with all its data: the failover continues as a switchover, without loss.
        return Ok(primary_move
            .left(seen)
            .map_or_else(|why| wait(why, APPLIES), |steps| unasked(Ok(steps))));
    } else if let Some(refusal) = may_run_on(seen, from, failed.node.as_ref(), "operation resume")?
    {
        // A pod that was deleted by force leaves its server running.
        return Ok(Decision::Refuse(refusal));
    }
    if let Some(replica) =
        unread(seen, from).find(|ordinal| !primary_move.forfeited.contains(ordinal))
    {
        let why = format!(
            "{} does not respond, and may have received more; a new `failover` can accept that loss",
            seen.pod_name(replica)
        );
        return Ok(wait(why, AWAITED));
    }
    let position = attainable(seen, to, new);
    if is_same_pod && must_be_fenced(seen, from) {
        steps.insert(0, fence(seen, from));
    } else if let Some(decision) = reelection(seen, primary_move) {
        return Ok(decision);
    } else if !new.gtid.slave_pos.covers(&position) {
        // A step of its own: once the promotion is in the journal, nothing is waited for.
        let pod = seen.pod_name(to);
        let step = Step::new(
            format!("apply on {pod}"),
            format!("let {pod} apply its relay log"),
            Action::Apply { ordinal: to },
        );
        steps.insert(
            0,
            Step {
                unasked: true,
                ..step
            },
        );
    }
    if let Some(error) = new
        .channels
        .iter()
        .find_map(|channel| channel.sql_error.as_ref())
    {
        let why = format!(
            "{} cannot apply what it has received: {} {}",
            seen.pod_name(to),
            error.code,
            error.text
        );
        return Ok(begin_again(seen, &CANNOT_LEAD, why));
    }
    let notes = notes(seen, primary_move, &position);
    Ok(if failed.reelected {
        unasked(Ok(steps))
    } else {
        Decision::Go(Plan {
            steps,
            notes,
            losses: failed.losses.clone(),
            ..Plan::default()
        })
    })
}

/// The old primary may have sent transactions between the election and its end. `None`: the elected replica has all of them.
fn reelection(seen: &Snapshot, primary_move: &PrimaryMove) -> Option<Decision> {
    let from = primary_move.from;
    let lacks = |to: Ordinal| {
        lacking(seen, from, to)
            .into_iter()
            .find(|(ordinal, _)| !primary_move.forfeited.contains(ordinal))
    };
    let (ahead, gtids) = lacks(primary_move.to)?;
    let why = format!(
        "{} has received {gtids}, which {} lacks",
        seen.pod_name(ahead),
        seen.pod_name(primary_move.to)
    );
    let Some(to) = ranked(seen, from)
        .into_iter()
        .find(|to| lacks(*to).is_none())
    else {
        return Some(begin_again(
            seen,
            &PROMOTION_MAY_LOSE,
            format!("{why}, but cannot be promoted"),
        ));
    };
    let (pod, elected) = (
        seen.pod_name(to),
        PrimaryMove {
            to,
            detached: detached(seen, from, to),
            ..primary_move.clone()
        },
    );
    let step = Step::new(
        format!("elect {pod}"),
        format!("choose {pod} instead: {why}"),
        Action::BeginPrimaryMove {
            primary_move: elected,
        },
    );
    // Services that were moved already return first: only those of the old primary are moved to the new one.
    let has_moved = primary_move
        .unled(seen)
        .is_ok_and(|unled| unled != primary_move.services);
    let back = if has_moved {
        primary_move.reversed().lead(seen)
    } else {
        Ok(None)
    };
    Some(unasked(
        back.map(|back| back.into_iter().chain([step]).collect()),
    ))
}

/// The refusal if the election does not hold any more. A new failover replaces this one.
fn begin_again(seen: &Snapshot, rule: &'static Rule, why: String) -> Decision {
    Decision::Refuse(Refusal::new(rule, why).plugin(&format!("failover {}", seen.target.name)))
}

/// Steps that follow from what was confirmed: the user is not asked again.
fn unasked(steps: Result<Vec<Step>, String>) -> Decision {
    match steps {
        Err(why) => wait(why, AWAITED),
        Ok(steps) => {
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
    }
}

/// The new primary accepts writes. The old one gets some time to come back as a replica.
fn returned(seen: &Snapshot, switchover: &Switchover, failed: &FailedPrimary) -> Decision {
    let (from, to) = (switchover.from, switchover.to);
    if server(seen, from).is_none() {
        let since = switchover
            .promoted
            .and_then(|at| Duration::try_from(seen.taken.duration_since(at)).ok());
        let starts = matches!(standing(seen, from), Standing::Quiet) || is_starting(seen, from);
        let waits = starts && since.is_some_and(|since| since < RETURNS);
        let why = || {
            format!(
                "{} is starting, and becomes a replica then; clients can write meanwhile",
                seen.pod_name(from)
            )
        };
        return if waits {
            wait(why(), 2 * RETURNS)
        } else {
            Decision::Done
        };
    }
    let mut servers = seen
        .members
        .values()
        .filter_map(|member| member.server.known().ok());
    let knows_account = failed.keeps_source || servers.any(|server| !server.channels.is_empty());
    let steps = strays::steps(seen, to, &failed.detached).map(|mut steps| {
        steps.retain(|step| knows_account || !matches!(step.act, Action::Follow { .. }));
        if switchover.way == (SwitchoverMethod::Servers { external: true }) {
            steps.retain(|step| !matches!(step.act, Action::Lead { .. }));
        }
        steps
    });
    match steps {
        Ok(steps) if steps.is_empty() => {
            strays::arrived(seen, to).map_or_else(|why| wait(why, 2 * RETURNS), |()| Decision::Done)
        }
        steps => unasked(steps),
    }
}

/// Kubernetes has a pod for it that has not started its server yet.
fn is_starting(seen: &Snapshot, ordinal: Ordinal) -> bool {
    let pod = seen
        .members
        .get(&ordinal)
        .and_then(|member| member.pod.as_ref());
    pod.is_some_and(|pod| pod.deletion.is_none() && pod.unscheduled.is_none())
        && does_not_start(seen, ordinal).is_none()
}
