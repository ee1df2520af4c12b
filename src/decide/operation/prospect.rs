//! What a new operation would do, before the user is asked and anything is changed.

use std::time::Duration;

use jiff::Timestamp;

use crate::decide::rules::operations as rules;
use crate::model::custody::{Autoscaler, Custody};
use crate::model::disruption::Budget;
use crate::model::fact::{Fact, Why};
use crate::model::names::{Ordinal, Target};
use crate::model::snapshot::Snapshot;

use super::action::Action;
use super::beginning::Beginning;
use super::decide;
use super::goal::{Effect, Goal};
use super::journal::{Holder, Journal, Operation};
use super::memo::Memo;
use super::plan::{Decision, Plan, Refusal};
use super::task::Task;

pub enum Prospect {
    /// There is nothing to do, and why.
    Nothing(String),
    /// Its goal is reached already.
    Reached {
        task: Task,
        /// So is that of the unfinished operation: an earlier run was interrupted after its last step.
        ends_current: bool,
    },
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
    pub goal: Goal,
    pub seen: Snapshot,
    pub memo: Memo,
    pub task: Task,
    pub plan: Plan,
}

impl Prospect {
    /// # Errors
    /// A required fact is not known.
    pub fn of(
        goal: Goal,
        beginning: Beginning<Task>,
        seen: Snapshot,
        journal: &Journal,
        custody: &Custody,
    ) -> Result<Self, Why> {
        let (mut memo, mut task) = match beginning {
            Beginning::Nothing(why) => return Ok(Self::Nothing(why)),
            Beginning::Refuse(refusal) => return Ok(Self::Refused(refusal)),
            Beginning::Wait { why, limit, then } => {
                return Ok(Self::Wait {
                    why,
                    limit,
                    then: then.is_some(),
                });
            }
            Beginning::Begin(memo, task) => (*memo, task),
        };
        journal.remind(&mut memo, &mut task);
        Ok(match decide(goal, &task, &seen, &memo)? {
            Decision::Done => {
                let ends_current = journal
                    .current
                    .clone()
                    .filter(|old| old.goal.yields() && old.goal == goal)
                    .is_some_and(|mut old| {
                        old.notice(&seen);
                        old.next(&seen) == Ok(Decision::Done)
                    });
                Self::Reached { task, ends_current }
            }
            Decision::Refuse(refusal) => Self::Refused(refusal),
            Decision::Wait { why, .. } => Self::Refused(busy(&seen.target, &why)),
            Decision::Go(mut plan) => {
                if goal.effect() != Effect::ChangesClaims {
                    plan.notes.extend(notes(custody));
                }
                Self::Ready(Box::new(Ready {
                    goal,
                    seen,
                    memo,
                    task,
                    plan,
                }))
            }
        })
    }
}

impl Ready {
    /// The bootstrap pod that is required after this plan, so that the API server must accept it, too (safety C3).
    #[must_use]
    pub fn required_later(&self) -> Option<Action> {
        // Before an election, any ordinal can be used for this check.
        let ordinal = self
            .memo
            .bootstrap_node
            .map_or(Ordinal(self.memo.range.start), |node| node.ordinal);
        let is_required =
            (self.goal == Goal::Stop || self.goal.elects()) && self.memo.range.replicas > 1;
        is_required.then_some(Action::Bootstrap {
            ordinal,
            holds: self.memo.recovery.holds,
            host: None,
        })
    }

    /// The operation as it is first written to the journal.
    #[must_use]
    pub fn operation(self, holder: Holder, now: Timestamp) -> Operation {
        let Self {
            goal,
            memo,
            task,
            plan,
            ..
        } = self;
        let (holder, begun) = (Some(holder), Vec::new());
        Operation {
            goal,
            aborting: false,
            holder,
            beat: 0,
            stop_asked: false,
            started: now,
            renewed: now,
            plan,
            memo,
            task,
            begun,
        }
    }
}

fn busy(target: &Target, why: &str) -> Refusal {
    let summary = format!("{} is changing now", target.name);
    Refusal::new(&rules::NOT_WHOLE, summary)
        .because([why.to_owned()])
        .plugin(&format!("status {}", target.name))
}

fn notes(custody: &Custody) -> Vec<String> {
    let helm = custody.helm.as_ref().map(|release| {
        format!(
            "It belongs to the Helm release {release}: a `helm upgrade` before the cluster runs again would set replicas back."
        )
    });
    let unknown = |kind: &str, found: &Fact<Vec<Autoscaler>>| {
        found
            .known()
            .err()
            .map(|why| format!("It is unknown whether a {kind} targets it: {why}."))
    };
    let horizontal = unknown("HorizontalPodAutoscaler", &custody.horizontal);
    let vertical = unknown("VerticalPodAutoscaler", &custody.vertical);
    helm.into_iter().chain(horizontal).chain(vertical).collect()
}

/// The warning if another client may evict a pod at the same time (safety D6).
#[must_use]
pub fn budget_note(budgets: &Fact<Vec<Budget>>, seen: &Snapshot) -> Option<String> {
    let (name, first) = (
        &seen.target.name,
        Ordinal(seen.objects.stateful_set.start).pod(&seen.target.name),
    );
    let budgets = match budgets {
        Fact::Known(budgets) => budgets,
        Fact::Unknown(why) => {
            return Some(format!(
                "It is unknown whether a PodDisruptionBudget prevents the eviction of a second pod: {why}."
            ));
        }
    };
    let own: Vec<&Budget> = budgets
        .iter()
        .filter(|budget| budget.namespace == seen.target.namespace && budget.pods.contains(&first))
        .collect();
    let least = own.iter().map(|budget| budget.allowed).min();
    match least {
        None => Some(format!(
            "{name} has no PodDisruptionBudget: a drain may evict another pod at the same time."
        )),
        Some(0 | 1) => None,
        Some(several) => Some(format!(
            "The PodDisruptionBudget of {name} allows {several} evictions at once: a drain may evict another pod at the same time."
        )),
    }
}
