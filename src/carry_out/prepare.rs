//! Before the first step: other writers, two checks, the plan, and whether the API server would accept it.

use std::time::Duration;

use jiff::Timestamp;
use serde_json::Value;

use crate::api::custody::custody;
use crate::api::disruption::list_budgets;
use crate::api::objects::{Scope, get_whole_stateful_set, list_nodes};
use crate::api::writes::Denied;
use crate::api::{Api, PodRef};
use crate::decide::helper::TrialResult;
use crate::decide::operation::action::{Action, Range};
use crate::decide::operation::beginning::Beginning;
use crate::decide::operation::decide;
use crate::decide::operation::departure::acknowledge;
use crate::decide::operation::goal::Goal;
use crate::decide::operation::intent::Intent;
use crate::decide::operation::journal::{Holder, Journal, Operation, Outcome};
use crate::decide::operation::memo::{Memo, Recovery};
use crate::decide::operation::plan::{Decision, Plan, Refusal};
use crate::decide::operation::procedure::Inquiry;
use crate::decide::operation::restart::never_evicted;
use crate::decide::operation::switchover::failover::may_run_elsewhere;
use crate::decide::operation::switchover::scorecard;
use crate::decide::operation::task::Task;
use crate::decide::rules::operations as rules;
use crate::failure::{Failure, Kind};
use crate::model::activity::Activity;
use crate::model::custody::{Autoscaler, Custody};
use crate::model::disruption::Budget;
use crate::model::fact::{Fact, Why};
use crate::model::names::{Ordinal, Target};
use crate::model::operator::Steering;
use crate::model::snapshot::Snapshot;
use crate::observe::activity::activity;
use crate::observe::{Depth, binary_logs, within};
use crate::process::{Clock, Pace};

use super::act::Hands;
use super::journal::{Held, Unwritten};
use super::operation::{check, next};
use super::sst_account;

/// The result before the user is asked and anything is changed.
pub enum Prepared {
    /// There is nothing to do, and why.
    Nothing(String),
    /// The cluster is expected to recover by itself: what is waited for, and the time limit.
    Wait {
        why: String,
        limit: Duration,
        /// Whether an operation begins after the limit.
        then: bool,
    },
    Refused(Refusal),
    Ready(Box<Ready>),
}

/// A plan that the user can confirm.
pub struct Ready {
    pub seen: Snapshot,
    pub memo: Memo,
    pub task: Task,
    pub plan: Plan,
}

pub struct Preparation<'a> {
    pub api: &'a Api,
    pub target: &'a Target,
    pub intent: &'a Intent,
    pub depth: Depth,
    pub pace: Pace,
    /// The user confirms that GitOps is paused (`--gitops-paused`).
    pub gitops_paused: bool,
    /// The time limit of [`Prepared::Wait`] is over.
    pub waited: bool,
}

/// The StatefulSet as the API server returned it.
///
/// # Errors
/// There is none; no response.
pub async fn whole_set(api: &Api, target: &Target) -> Result<Value, Failure> {
    // The specific request first: its errors are clearer.
    crate::api::objects::get_stateful_set(api, &target.namespace, &target.name).await?;
    get_whole_stateful_set(api, &target.namespace, &target.name).await
}

impl Preparation<'_> {
    /// Checks the cluster twice (safety G1), and returns the plan.
    ///
    /// # Errors
    /// A required fact is not known.
    pub async fn prepare(&self, set: &Value, journal: &Journal) -> Result<Prepared, Failure> {
        let uid = set["metadata"]["uid"].as_str().unwrap_or_default();
        if let Some(operation) = journal.current.as_ref().filter(|_| journal.set_uid == uid)
            && !self.intent.replaces(operation)
        {
            return Ok(Prepared::Refused(unfinished(self.target, operation)));
        }
        let mut custody = custody(self.api, &self.target.namespace, set).await;
        custody.gitops_paused = self.gitops_paused;
        let stopped = journal.stopped.as_ref().filter(|_| journal.set_uid == uid);
        let judge = |seen: &Snapshot| self.intent.begin(seen, &custody, stopped).map_err(unseen);
        let first = check(self.api, self.target, self.depth, None).await?;
        match judge(&first)? {
            Beginning::Nothing(why) => return Ok(Prepared::Nothing(why)),
            Beginning::Refuse(refusal) => return Ok(Prepared::Refused(refusal)),
            Beginning::Wait { then: Some(_), .. } if self.waited => {}
            Beginning::Wait { why, limit, then } => return Ok(Prepared::Wait { why, limit, then: then.is_some() }),
            Beginning::Begin(..) => {}
        }
        if self.intent.goal().settles(&first) {
            tokio::time::sleep(self.pace.settle).await;
        }
        let urgent = self.intent.goal().is_urgent();
        let mut seen = if urgent { first } else { check(self.api, self.target, self.depth, None).await? };
        if matches!(self.intent.goal(), Goal::Switchover | Goal::Failover) {
            Box::pin(binary_logs(self.api, &mut seen, self.depth)).await;
        }
        let (mut memo, mut task) = match judge(&seen)? {
            Beginning::Nothing(why) => return Ok(Prepared::Nothing(why)),
            Beginning::Refuse(refusal) => return Ok(Prepared::Refused(refusal)),
            Beginning::Wait { then: Some(memo), .. } if self.waited => (*memo, Task::Plain),
            Beginning::Wait { why, limit, then } => return Ok(Prepared::Wait { why, limit, then: then.is_some() }),
            Beginning::Begin(memo, task) => (*memo, task),
        };
        journal.remind(&mut memo, &mut task);
        Ok(match decide(self.intent.goal(), &task, &seen, &memo).map_err(unseen)? {
            Decision::Done => Prepared::Nothing(format!("there is nothing to do for {}", self.target.name)),
            Decision::Refuse(refusal) => Prepared::Refused(refusal),
            Decision::Wait { why, .. } => Prepared::Refused(busy(self.target, &why)),
            Decision::Go(mut plan) => {
                plan.notes.extend(notes(&custody));
                for ask in task.own().map(|own| own.asks(&seen)).unwrap_or_default() {
                    if let Some(refusal) = Box::pin(self.asked(ask, &seen, &mut plan)).await? {
                        return Ok(Prepared::Refused(refusal));
                    }
                }
                Prepared::Ready(Box::new(Ready { seen, memo, task, plan }))
            }
        })
    }

    /// The refusal if the check that `ask` names fails.
    async fn asked(&self, ask: Inquiry, seen: &Snapshot, plan: &mut Plan) -> Result<Option<Refusal>, Failure> {
        let limit = self.depth.pod_timeout;
        Ok(match ask {
            Inquiry::Donors(member) => Box::pin(sst_account::rejected(self.api, seen, member, limit)).await,
            Inquiry::Nodes(server) => {
                let nodes = Box::pin(within(limit, list_nodes(self.api))).await;
                may_run_elsewhere(seen, server, nodes.known().map_err(|why| unseen(why.clone()))?)
            }
            Inquiry::Statements(server) => {
                self.activity(seen, plan, server).await.and_then(|activity| scorecard::busy(seen, server, &activity))
            }
            Inquiry::Activity { from, to } => {
                let activity = self.activity(seen, plan, from).await;
                plan.scorecards = scorecard::scorecards(seen, from, to, activity.as_ref());
                activity.and_then(|activity| scorecard::busy(seen, from, &activity))
            }
            Inquiry::Budgets => {
                let budgets = list_budgets(self.api, Scope::Namespace(&self.target.namespace));
                let budgets = Box::pin(within(limit, budgets)).await;
                plan.notes.extend(budget_note(&budgets, seen));
                budgets.known().ok().and_then(|budgets| never_evicted(seen, plan, budgets))
            }
        })
    }

    /// `None`: the plan makes no server read-only.
    async fn activity(&self, seen: &Snapshot, plan: &Plan, server: Ordinal) -> Option<Fact<Activity>> {
        plan.steps.iter().find(|step| step.act.makes_read_only())?;
        let pod = PodRef::of(&seen.objects.stateful_set, server);
        Some(Box::pin(activity(self.api, &pod, self.depth.pod_timeout)).await)
    }

    /// Checks every step that supports it by a dry run of the API server, and, for a stop, also the pod that a later start requires
    /// (safety C3). One result per step: accepted, or why not.
    pub async fn prove(&self, set: &Value, ready: &Ready) -> Vec<Option<Result<(), Denied>>> {
        let hands = Hands {
            api: self.api,
            clock: self.depth.clock,
            check: self.pace.check,
            set,
            written: ready.memo.written.clone(),
            overlap: false,
        };
        let mut answers = Vec::new();
        for step in &ready.plan.steps {
            let asks = step.act.nature().tested;
            answers.push(if asks { Some(Box::pin(hands.act(&step.act, &ready.seen, true)).await.map(drop)) } else { None });
        }
        if (self.intent.goal() == Goal::Stop || self.intent.goal().elects()) && ready.memo.range.replicas > 1 {
            // Before an election, any ordinal can be used for this check.
            let ordinal =
                ready.memo.bootstrap_node.map_or(Ordinal(ready.memo.range.start), |bootstrap_node| bootstrap_node.ordinal);
            let found = Action::Bootstrap { ordinal, holds: ready.memo.recovery.holds };
            answers.push(Some(Box::pin(hands.act(&found, &ready.seen, true)).await.map(drop)));
        }
        answers
    }
}

/// The operation as it is first written to the journal.
#[must_use]
pub fn operation(goal: Goal, ready: &Ready, holder: Holder, now: Timestamp) -> Operation {
    Operation {
        goal,
        aborting: false,
        holder: Some(holder),
        beat: 0,
        stop_asked: false,
        started: now,
        renewed: now,
        plan: ready.plan.clone(),
        memo: ready.memo.clone(),
        task: ready.task.clone(),
        begun: Vec::new(),
    }
}

/// Writes the new operation to the journal.
///
/// # Errors
/// Another client began one at the same moment, or the journal cannot be written.
pub async fn take(held: &mut Held<'_>, set: &Value, operation: &Operation, clock: Clock) -> Result<(), Unwritten> {
    let uid = set["metadata"]["uid"].as_str().unwrap_or_default().to_owned();
    held.write(|journal| {
        let who = operation.holder.as_ref().map_or_else(String::new, |holder| holder.who.clone());
        if journal.set_uid == uid {
            journal.end(Outcome::Replaced, &who, clock.now());
        } else {
            // Of a deleted StatefulSet with the same name.
            journal.end(Outcome::Orphaned, &who, clock.now());
            journal.stopped = None;
            journal.set_uid.clone_from(&uid);
        }
        journal.current = Some(operation.clone());
    })
    .await
}

/// An unfinished operation, before it is resumed or aborted.
pub struct UnfinishedOperation {
    pub seen: Snapshot,
    pub operation: Operation,
    /// The remaining steps.
    pub plan: Plan,
    pub confirmed: bool,
}

/// The unfinished operation in the journal, for `resume` or `abort`.
///
/// # Errors
/// The cluster could not be read.
pub async fn left(
    api: &Api,
    target: &Target,
    depth: Depth,
    journal: &Journal,
    abort: bool,
) -> Result<Result<UnfinishedOperation, Refusal>, Failure> {
    let Some(mut operation) = journal.current.clone() else {
        return Err(Failure::new(Kind::NotFound, format!("no operation on {} is unfinished", target.name)));
    };
    operation.aborting |= abort;
    operation.stop_asked = false;
    let seen = check(api, target, depth, operation.memo.bootstrap_node.map(|bootstrap_node| bootstrap_node.ordinal)).await?;
    // The user has corrected what stopped the operation.
    (operation.memo.stray, operation.memo.begun_again) = (None, false);
    operation.memo.trial = operation.memo.trial.filter(|trial| *trial == TrialResult::Reached);
    operation.notice(&seen);
    acknowledge(&mut operation.memo);
    if !operation.aborting {
        read_again(&mut operation, &seen);
    }
    if let Some(now) = seen.objects.manager.view().map(Steering::of).filter(|_| !operation.aborting)
        && !operation.memo.steerings.contains(&now)
    {
        operation.memo.steerings = vec![now];
    }
    let now = Range::of(&seen.objects.stateful_set);
    let revision = &seen.objects.stateful_set.update_revision;
    if !operation.aborting && (!operation.memo.ranges.contains(&now) || operation.memo.revision != *revision) {
        operation.memo.revision.clone_from(revision);
        // The user sees the new plan, and confirms it. Files that were read before may have changed.
        operation.memo.ranges = vec![now];
        operation.memo.closed.clear();
        operation.memo.recorded = false;
        if operation.goal == Goal::Scale {
            operation.memo.recovery = Recovery::default();
        }
    }
    Ok(match next(&operation, &seen).map_err(unseen)? {
        Decision::Refuse(refusal) => Err(match operation.left_closed(&seen) {
            Some(closed) => refusal.because([closed]).plugin(&format!("operation abort {}", target.name)),
            None => refusal,
        }),
        Decision::Go(plan) => {
            let confirmed = operation.aborting || plan.is_within(&operation.plan);
            Ok(UnfinishedOperation { seen, operation, plan, confirmed })
        }
        Decision::Done => Ok(UnfinishedOperation { seen, operation, plan: Plan::default(), confirmed: true }),
        Decision::Wait { .. } => {
            let begun = |id: &str| operation.begun.iter().any(|step| step.id == id && step.done);
            let steps = operation.plan.steps.iter().filter(|step| !begun(&step.id)).cloned().collect();
            let plan = Plan { steps: if operation.aborting { Vec::new() } else { steps }, ..operation.plan.clone() };
            Ok(UnfinishedOperation { seen, operation, plan, confirmed: true })
        }
    })
}

/// Discards earlier results that may be outdated: servers may have been started since, and have ended again, even if the StatefulSet has
/// the same values as then. What failed is tried again.
fn read_again(operation: &mut Operation, seen: &Snapshot) {
    let adopted = operation.task.own_mut().is_some_and(|own| own.adopts(seen, &operation.begun));
    let memo = &mut operation.memo;
    let set = &seen.objects.stateful_set;
    let changed = memo.recovery.generation.is_some_and(|generation| generation != set.generation);
    if memo.recovery.elects() && !memo.bootstrapped && (changed || !memo.ranges.contains(&Range::of(set))) {
        (memo.bootstrap_node, memo.recovery) = (None, memo.recovery.anew(seen.taken));
        memo.closed.clear();
        operation.goal = if memo.recovery.choice.is_some() { Goal::Bootstrap } else { Goal::Recover };
    } else if operation.goal == Goal::Scale && (changed || adopted) {
        memo.recovery = Recovery::default();
    } else if memo.bootstrap_node.is_none() {
        memo.recovery.unread.clear();
        memo.recovery.positions.retain(|_, found| found.position.known().is_ok());
    }
}

/// Waits until the heartbeat has not changed for long enough (safety E1).
///
/// # Errors
/// The journal cannot be read.
pub async fn stands_still(held: &mut Held<'_>, pace: Pace) -> Result<bool, Failure> {
    let Some(beat) = held.journal.current.as_ref().map(|operation| (operation.holder.clone(), operation.beat)) else {
        return Ok(true);
    };
    if beat.0.is_none() {
        return Ok(true);
    }
    let began = std::time::Instant::now();
    while began.elapsed() < pace.silence {
        tokio::time::sleep(pace.silence / 20).await;
        held.refresh().await?;
        match &held.journal.current {
            None => return Ok(true),
            Some(operation) if operation.holder.is_none() => return Ok(true),
            Some(operation) if (operation.holder.clone(), operation.beat) != beat => return Ok(false),
            Some(_) => {}
        }
    }
    Ok(true)
}

#[must_use]
pub fn unfinished(target: &Target, operation: &Operation) -> Refusal {
    let name = &target.name;
    let who = operation.holder.as_ref().map_or_else(|| "not running now".to_owned(), |holder| format!("by {}", holder.who));
    let summary = format!("a {} of {name}, begun {:.0}, is unfinished ({who})", operation.goal.verb(), operation.started);
    let refusal = Refusal::new(&rules::UNFINISHED, summary).plugin(&format!("operation show {name}"));
    let refusal = refusal.plugin(&format!("operation resume {name}"));
    let refusal = if operation.can_abort() { refusal.plugin(&format!("operation abort {name}")) } else { refusal };
    refusal.plugin(&format!("operation abort {name} --give-up"))
}

/// The refusal while another client carries it out.
#[must_use]
pub fn held_by(target: &Target, holder: Option<&Holder>) -> Refusal {
    let name = &target.name;
    let who = holder.map_or("another client", |holder| holder.who.as_str());
    Refusal::new(&rules::HELD, format!("the operation on {name} is being carried out by {who}"))
        .plugin(&format!("operation show {name}"))
        .plugin(&format!("operation stop {name}"))
}

fn busy(target: &Target, why: &str) -> Refusal {
    let summary = format!("{} is changing now", target.name);
    Refusal::new(&rules::NOT_WHOLE, summary).because([why.to_owned()]).plugin(&format!("status {}", target.name))
}

fn notes(custody: &Custody) -> Vec<String> {
    let helm = custody.helm.as_ref().map(|release| {
        format!(
            "It belongs to the Helm release {release}: a `helm upgrade` before the cluster runs again would set replicas back."
        )
    });
    let unknown = |kind: &str, found: &Fact<Vec<Autoscaler>>| {
        found.known().err().map(|why| format!("It is unknown whether a {kind} targets it: {why}."))
    };
    let horizontal = unknown("HorizontalPodAutoscaler", &custody.horizontal);
    let vertical = unknown("VerticalPodAutoscaler", &custody.vertical);
    helm.into_iter().chain(horizontal).chain(vertical).collect()
}

/// The warning if another client may evict a pod at the same time (safety D6).
fn budget_note(budgets: &Fact<Vec<Budget>>, seen: &Snapshot) -> Option<String> {
    let (name, first) = (&seen.target.name, Ordinal(seen.objects.stateful_set.start).pod(&seen.target.name));
    let budgets = match budgets {
        Fact::Known(budgets) => budgets,
        Fact::Unknown(why) => {
            return Some(format!("It is unknown whether a PodDisruptionBudget prevents the eviction of a second pod: {why}."));
        }
    };
    let own: Vec<&Budget> =
        budgets.iter().filter(|budget| budget.namespace == seen.target.namespace && budget.pods.contains(&first)).collect();
    let least = own.iter().map(|budget| budget.allowed).min();
    match least {
        None => Some(format!("{name} has no PodDisruptionBudget: a drain may evict another pod at the same time.")),
        Some(0 | 1) => None,
        Some(several) => Some(format!(
            "The PodDisruptionBudget of {name} allows {several} evictions at once: a drain may evict another pod at the same time."
        )),
    }
}

#[must_use]
pub fn unseen(why: Why) -> Failure {
    let kind = if matches!(why, Why::Forbidden(_)) { Kind::Forbidden } else { Kind::Unreachable };
    Failure::new(kind, format!("a required fact is unknown: {why}; nothing more was changed"))
}
