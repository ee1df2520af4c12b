//! Before the first step: other writers, two checks, the plan, and whether the API server would accept it.

use serde_json::Value;

use crate::api::custody::custody;
use crate::api::disruption::list_budgets;
use crate::api::objects::{Scope, get_whole_stateful_set, list_nodes};
use crate::api::writes::Denied;
use crate::api::{Api, PodRef};
use crate::decide::operation::action::Action;
use crate::decide::operation::beginning::Beginning;
use crate::decide::operation::goal::Effect;
use crate::decide::operation::intent::Intent;
use crate::decide::operation::journal::{Journal, Operation};
use crate::decide::operation::plan::{Plan, Refusal};
use crate::decide::operation::procedure::Inquiry;
use crate::decide::operation::prospect::{Prospect, Ready, budget_note};
use crate::decide::operation::restart::never_evicted;
use crate::decide::operation::resumption::unfinished;
use crate::decide::operation::switchover::failover::may_run_elsewhere;
use crate::decide::operation::switchover::scorecard;
use crate::failure::{Failure, Kind};
use crate::model::activity::Activity;
use crate::model::fact::{Fact, Why};
use crate::model::names::{Ordinal, Target};
use crate::model::snapshot::Snapshot;
use crate::observe::activity::activity;
use crate::observe::{Depth, binary_logs, within};
use crate::process::Pace;

use super::act::Hands;
use super::follow::failed_logins;
use super::journal::{Held, Unwritten};
use super::operation::check_for;
use super::sst_account;

pub struct Preparation<'a> {
    pub api: &'a Api,
    pub target: &'a Target,
    pub intent: &'a Intent,
    pub depth: Depth,
    pub pace: Pace,
    /// The user confirms that GitOps is paused (`--gitops-paused`).
    pub gitops_paused: bool,
    /// The time limit of [`Prospect::Wait`] is over.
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
    pub async fn prepare(&self, set: &Value, journal: &Journal) -> Result<Prospect, Failure> {
        let uid = set["metadata"]["uid"].as_str().unwrap_or_default();
        if let Some(operation) = journal.current.as_ref().filter(|_| journal.set_uid == uid)
            && !self.intent.replaces(operation)
        {
            return Ok(Prospect::Refused(unfinished(self.target, operation)));
        }
        let mut custody = custody(self.api, &self.target.namespace, set).await;
        custody.gitops_paused = self.gitops_paused;
        let stopped = journal.stopped.as_ref().filter(|_| journal.set_uid == uid);
        let goal = self.intent.goal();
        let begin = |seen: &Snapshot| {
            let beginning = self.intent.begin(seen, &custody, stopped).map_err(unseen);
            if self.waited {
                beginning.map(Beginning::after_waiting)
            } else {
                beginning
            }
        };
        let mut seen = check_for(goal, self.api, self.target, self.depth, None).await?;
        let mut beginning = begin(&seen)?;
        if matches!(beginning, Beginning::Begin(..)) {
            if goal.settles(&seen) {
                tokio::time::sleep(self.pace.settle).await;
            }
            if !goal.is_urgent() {
                seen = check_for(goal, self.api, self.target, self.depth, None).await?;
            }
            if goal.effect() == Effect::MovesPrimary {
                Box::pin(binary_logs(self.api, &mut seen, self.depth)).await;
            }
            beginning = begin(&seen)?;
        }
        let mut prospect =
            Prospect::of(goal, beginning, seen, journal, &custody).map_err(unseen)?;
        if let Prospect::Ready(ready) = &mut prospect {
            for ask in ready.task.asks(&ready.seen) {
                if let Some(refusal) =
                    Box::pin(self.asked(ask, &ready.seen, &mut ready.plan)).await?
                {
                    return Ok(Prospect::Refused(refusal));
                }
            }
        }
        Ok(prospect)
    }

    /// The refusal if the check that `ask` names fails.
    async fn asked(
        &self,
        ask: Inquiry,
        seen: &Snapshot,
        plan: &mut Plan,
    ) -> Result<Option<Refusal>, Failure> {
        let limit = self.depth.pod_timeout;
        Ok(match ask {
            Inquiry::Donors(member) => {
                Box::pin(sst_account::rejected(self.api, seen, member, limit)).await
            }
            Inquiry::Nodes(server) => {
                let nodes = Box::pin(within(limit, list_nodes(self.api))).await;
                may_run_elsewhere(
                    seen,
                    server,
                    nodes.known().map_err(|why| unseen(why.clone()))?,
                )
            }
            Inquiry::Statements(server) => self
                .activity(seen, plan, server)
                .await
                .and_then(|activity| scorecard::busy(seen, server, &activity)),
            Inquiry::Activity { from, to } => {
                let activity = self.activity(seen, plan, from).await;
                plan.scorecards = scorecard::scorecards(seen, from, to, activity.as_ref());
                activity.and_then(|activity| scorecard::busy(seen, from, &activity))
            }
            Inquiry::ReplicaLogins => Box::pin(self.login_refusal(seen, plan)).await,
            Inquiry::Budgets => {
                let budgets = list_budgets(self.api, Scope::Namespace(&self.target.namespace));
                let budgets = Box::pin(within(limit, budgets)).await;
                plan.notes.extend(budget_note(&budgets, seen));
                budgets
                    .known()
                    .ok()
                    .and_then(|budgets| never_evicted(seen, plan, budgets))
            }
        })
    }

    /// `None`: the plan has no switchover, or every login has succeeded.
    async fn login_refusal(&self, seen: &Snapshot, plan: &Plan) -> Option<Refusal> {
        let primary_move = plan.steps.iter().find_map(|step| match &step.act {
            Action::BeginPrimaryMove { primary_move } => Some(primary_move),
            _ => None,
        })?;
        primary_move.login_refusal(seen, &failed_logins(self.api, seen, primary_move).await)
    }

    /// `None`: the plan makes no server read-only.
    async fn activity(
        &self,
        seen: &Snapshot,
        plan: &Plan,
        server: Ordinal,
    ) -> Option<Fact<Activity>> {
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
            task: None,
        };
        let mut answers = Vec::new();
        for step in &ready.plan.steps {
            let asks = step.act.nature().tested;
            answers.push(if asks {
                Some(
                    Box::pin(hands.act(&step.act, &ready.seen, true))
                        .await
                        .map(drop),
                )
            } else {
                None
            });
        }
        if let Some(later) = ready.required_later() {
            answers.push(Some(
                Box::pin(hands.act(&later, &ready.seen, true))
                    .await
                    .map(drop),
            ));
        }
        answers
    }
}

/// Writes the new operation to the journal.
///
/// # Errors
/// Another client began one at the same moment, or the journal cannot be written.
pub async fn take(
    held: &mut Held<'_>,
    set: &Value,
    operation: &Operation,
) -> Result<(), Unwritten> {
    let uid = set["metadata"]["uid"].as_str().unwrap_or_default();
    let earlier = held.journal.clone();
    loop {
        let written = held
            .write(|journal| journal.begin(uid, operation.clone()))
            .await;
        if !matches!(written, Err(Unwritten::TakenOver(_)))
            || held.refresh().await.is_err()
            || !held.journal.has_yielded_since(&earlier)
        {
            return written;
        }
    }
}

/// Waits until the heartbeat has not changed for long enough (safety E1).
///
/// # Errors
/// The journal cannot be read.
pub async fn stands_still(held: &mut Held<'_>, pace: Pace) -> Result<bool, Failure> {
    let Some(beat) = held
        .journal
        .current
        .as_ref()
        .map(|operation| (operation.holder.clone(), operation.beat))
    else {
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
            Some(operation) if (operation.holder.clone(), operation.beat) != beat => {
                return Ok(false);
            }
            Some(_) => {}
        }
    }
    Ok(true)
}

#[must_use]
pub fn unseen(why: Why) -> Failure {
    let kind = if matches!(why, Why::Forbidden(_)) {
        Kind::Forbidden
    } else {
        Kind::Unreachable
    };
    Failure::new(
        kind,
        format!("a required fact is unknown: {why}; nothing more was changed"),
    )
}
