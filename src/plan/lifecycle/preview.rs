//! What a new operation would do, before the user is asked and anything is changed.

use std::time::Duration;

use jiff::Timestamp;

use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::operations as rules;
use model::cluster::snapshot::Snapshot;
use model::fact::{Fact, Why};
use model::kubernetes::disruption::DisruptionBudget;
use model::kubernetes::other_controllers::{Autoscaler, OtherControllers};
use model::names::Target;

use diagnose::operation::goal::{Goal, GoalEffect};

use super::journal::{Journal, LockHolder, Operation};
use super::task::Task;
use crate::engine::decision::action::Action;
use crate::engine::decision::action_results::ActionResults;
use crate::engine::decision::begin_decision::BeginDecision;
use crate::engine::decision::memo::Memo;
use crate::engine::decision::{Decision, Note, Plan};
use crate::engine::guards::announce_series_changes;
use crate::engine::guards::{Impact, Objection, Scope, find_objections};
use crate::lifecycle::decide::decide_operation;

/// What a new operation would do, before the user is asked and anything is changed.
pub enum OperationPreview {
    /// The operation has nothing to do. Holds the reason.
    NothingToDo(String),
    /// The goal of the operation is already reached.
    GoalAlreadyReached {
        task: Box<Task>,
        /// Whether the unfinished operation in the journal can be closed as well, because it was
        /// interrupted only after its last step.
        ends_current_operation: bool,
    },
    /// The cluster is expected to recover by itself within `limit`.
    Wait {
        why: String,
        limit: Duration,
        /// Whether an operation begins if the cluster has not recovered when the time limit
        /// expires.
        begins_after_timeout: bool,
    },
    Refused(Refusal),
    ReadyToConfirm(Box<PreparedOperation>),
}

/// An operation whose plan is ready for the user to confirm.
pub struct PreparedOperation {
    pub goal: Goal,
    pub snapshot: Snapshot,
    pub memo: Memo,
    pub task: Task,
    pub plan: Plan,
    /// Whether only a rehearsal can show the passwords of the next pods.
    pub has_unread_passwords: bool,
}

impl OperationPreview {
    /// Works out what a new operation would do, starting from `begin_decision`.
    ///
    /// # Errors
    /// If required information about the cluster could not be read.
    pub fn new(
        goal: Goal,
        begin_decision: BeginDecision<Task>,
        snapshot: Snapshot,
        journal: &Journal,
        controllers: &OtherControllers,
    ) -> Result<Self, Why> {
        let (mut memo, mut task) = match begin_decision {
            BeginDecision::NothingToDo(why) => return Ok(Self::NothingToDo(why)),
            BeginDecision::Refuse(refusal) => {
                return Ok(Self::Refused(refusal.with_safe_advice(&snapshot)));
            }
            BeginDecision::Wait {
                why,
                limit,
                operation_after_timeout,
            } => {
                return Ok(Self::Wait {
                    why,
                    limit,
                    begins_after_timeout: operation_after_timeout.is_some(),
                });
            }
            BeginDecision::Begin(memo, task) => (*memo, task),
        };

        journal.inherit_settings_to_restore(&mut memo, &mut task);
        memo.helm_release.clone_from(&controllers.helm_release);
        Ok(match decide_operation(goal, &task, &snapshot, &memo)? {
            Decision::Done => {
                let ends_current_operation = journal
                    .current_operation
                    .clone()
                    .filter(|unfinished| {
                        unfinished.goal.is_preemptible() && unfinished.goal == goal
                    })
                    .is_some_and(|mut unfinished| {
                        unfinished.record_observations(&snapshot);
                        unfinished.decide_next(&snapshot) == Ok(Decision::Done)
                    });
                Self::GoalAlreadyReached {
                    task: Box::new(task),
                    ends_current_operation,
                }
            }
            Decision::Refuse(refusal) => Self::Refused(refusal.with_safe_advice(&snapshot)),
            Decision::Wait { why, .. } => {
                Self::Refused(cluster_changing_refusal(&snapshot.target, &why))
            }
            Decision::Proceed(mut plan) => {
                if goal.effect() != GoalEffect::ChangesPvcs {
                    let notes = other_controller_notes(controllers).into_iter();
                    plan.notes.extend(notes.map(Note::detail));
                }
                announce_series_changes(goal, &snapshot, &mut plan, &[]);
                let mut prepared = Box::new(PreparedOperation {
                    goal,
                    snapshot,
                    memo,
                    task,
                    plan,
                    has_unread_passwords: false,
                });
                let objections = find_objections(goal, &prepared.impact(), Scope::WholePlan)?;
                match objections.into_iter().find_map(|it| prepared.heed(it)) {
                    Some(refusal) => Self::Refused(refusal),
                    None => Self::ReadyToConfirm(prepared),
                }
            }
        })
    }
}

impl PreparedOperation {
    #[must_use]
    pub fn impact(&self) -> Impact<'_> {
        let mut impact = Impact::of_steps(&self.snapshot, &self.plan.steps, &[]);
        impact.effects.extend(self.task.traits().later_effects);
        impact
    }

    /// Adds a warning to the plan. Any other objection keeps the operation from beginning.
    pub fn heed(&mut self, objection: Objection) -> Option<Refusal> {
        match objection {
            Objection::Refusal(refusal) => Some(refusal),
            Objection::Wait(why) => {
                Some(cluster_changing_refusal(&self.snapshot.target, &why).mark_as_transient())
            }
            Objection::Warning(note) => {
                self.plan.notes.push(note);
                None
            }
        }
    }

    /// The first step, if it only tries an image, so that it can run before the question.
    #[must_use]
    pub fn image_test(&self) -> Option<Action> {
        let action = &self.plan.steps.first()?.action;
        matches!(action, Action::TestImage { .. }).then(|| action.clone())
    }

    /// Plans again with the result of [`Self::image_test`], and returns the refusal that follows.
    pub fn record_image_test(
        &mut self,
        action: &Action,
        results: &ActionResults,
    ) -> Option<Refusal> {
        let decide = |task: &Task| decide_operation(self.goal, task, &self.snapshot, &self.memo);
        let Ok(Decision::Proceed(before)) = decide(&self.task) else {
            return None;
        };
        self.task.record_result(action, results, false);
        match decide(&self.task) {
            Ok(Decision::Refuse(refusal)) => return Some(refusal),
            Ok(Decision::Proceed(after)) => {
                self.plan.steps = after.steps;
                self.plan.notes.retain(|note| !before.notes.contains(note));
                self.plan.notes.splice(..0, after.notes);
            }
            _ => {}
        }
        None
    }

    /// Adapts the steps to the PodDisruptionBudgets.
    pub fn adapt_to_budgets(&mut self, budgets: &[DisruptionBudget]) {
        if self.task.adapt_to_budgets(&self.snapshot, budgets)
            && let Ok(Decision::Proceed(plan)) =
                decide_operation(self.goal, &self.task, &self.snapshot, &self.memo)
        {
            self.plan.steps = plan.steps;
        }
    }

    /// The action that will create the bootstrap pod at a later stage, if one will be needed. It is
    /// returned now so that a dry run can confirm that the API server would accept it (safety C3).
    #[must_use]
    pub fn future_bootstrap_pod_action(&self) -> Option<Action> {
        // Before an election, any ordinal can be used for this check.
        let ordinal = self
            .task
            .bootstrap_node()
            .map_or(self.memo.original_ordinal_range.first, |node| node.ordinal);
        let is_required = (matches!(self.task, Task::Stop(_))
            || self.goal.kind().elects_bootstrap_node)
            && self.memo.original_ordinal_range.replicas > 1;

        is_required.then_some(Action::CreateBootstrapPod {
            ordinal,
            blocks_service_traffic: self
                .task
                .bootstrap_progress()
                .is_some_and(|progress| progress.recovery.holds_traffic),
            host_name_ordinal: None,
        })
    }

    /// The operation as it is first written to the journal.
    #[must_use]
    pub fn into_operation(self, holder: LockHolder, now: Timestamp) -> Operation {
        let Self {
            goal,
            memo,
            task,
            plan: confirmed_plan,
            ..
        } = self;
        let lock_holder = Some(holder);
        let started_steps = Vec::new();
        Operation {
            goal,
            is_aborting: false,
            lock_holder,
            heartbeat_counter: 0,
            is_stop_requested: false,
            started_at: now,
            lock_renewed_at: now,
            confirmed_plan,
            memo,
            task,
            started_steps,
        }
    }
}

fn cluster_changing_refusal(target: &Target, why: &str) -> Refusal {
    let summary = format!("{} is changing now", target.name);
    Refusal::new(&rules::UNHEALTHY_FOR_STOP, summary)
        .with_evidence([why.to_owned()])
        .suggest(Verb::Status, &target.name)
}

fn other_controller_notes(controllers: &OtherControllers) -> Vec<String> {
    let helm = controllers.helm_release.as_ref().filter(|_| controllers.gitops_owner.is_none()).map(|release| {
        format!(
            "It belongs to the Helm release {release}: a `helm upgrade` during this operation would revert its changes."
        )
    });

    let unknown_autoscaler_note = |kind: &str, found: &Fact<Vec<Autoscaler>>| {
        found
            .as_result()
            .err()
            .map(|why| format!("It is unknown whether a {kind} targets it: {why}."))
    };
    let horizontal = unknown_autoscaler_note(
        "HorizontalPodAutoscaler",
        &controllers.horizontal_autoscalers,
    );
    let vertical =
        unknown_autoscaler_note("VerticalPodAutoscaler", &controllers.vertical_autoscalers);

    helm.into_iter().chain(horizontal).chain(vertical).collect()
}

/// The warning if another client could evict a second pod at the same time (safety D6).
#[must_use]
pub fn concurrent_eviction_note(
    budgets: &Fact<Vec<DisruptionBudget>>,
    snapshot: &Snapshot,
) -> Option<String> {
    if snapshot.members.len() < 2 {
        return None;
    }

    let name = &snapshot.target.name;
    let first_pod = snapshot.ordinal_range().first.name();
    let budgets = match budgets {
        Fact::Known(budgets) => budgets,
        Fact::Unknown(why) => {
            return Some(format!(
                "It is unknown whether a PodDisruptionBudget prevents the eviction of a second pod: {why}."
            ));
        }
    };

    let matching_budgets: Vec<&DisruptionBudget> = budgets
        .iter()
        .filter(|budget| {
            budget.namespace == snapshot.target.namespace
                && budget.covered_pods.contains(&first_pod)
        })
        .collect();
    let allowed_evictions = matching_budgets
        .iter()
        .map(|budget| budget.disruptions_allowed)
        .min();
    match allowed_evictions {
        None => Some(format!(
            "{name} has no PodDisruptionBudget: a drain may evict another pod at the same time."
        )),
        Some(0 | 1) => None,
        Some(several) => Some(format!(
            "The PodDisruptionBudget of {name} allows {several} evictions at once: a drain may evict another pod at the same time."
        )),
    }
}
