//! Test helpers that begin operations.

use std::ops::{Deref, DerefMut};

use diagnose::report::refusal::Refusal;
use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::names::Ordinal;
use model::testing::{NO_OTHER_CONTROLLERS, noon};

use diagnose::operation::goal::Goal;

use crate::engine::decision::begin_decision::BeginDecision;
use crate::engine::decision::memo::Memo;
use crate::engine::decision::{Decision, Plan};
use crate::engine::guards::{Impact, Objection, Scope, find_objections};
use crate::lifecycle::intent::Intent;
use crate::lifecycle::journal::Operation;
use crate::lifecycle::task::Task;
use crate::operations::galera::chosen_bootstrap_node;
use crate::operations::galera::progress::{BootstrapChoice, BootstrapProgress};
use crate::operations::rebuild::GaleraRebuild;
use crate::operations::rebuild::replica::ReplicaRebuild;
use crate::operations::replication::switchover::{Switchover, SwitchoverRequest, failover};
use crate::operations::restore::in_place::InPlaceRestore;
use crate::operations::scale::ScaleProcedure;
use crate::operations::upgrade;
use crate::{operations::rebuild, operations::scale};

/// The journal's state of an operation that has just begun.
#[derive(Clone, Debug, PartialEq)]
pub struct NewOperation {
    pub goal: Goal,
    pub memo: Memo,
    pub task: Task,
}

impl Deref for NewOperation {
    type Target = Memo;

    fn deref(&self) -> &Memo {
        &self.memo
    }
}

impl DerefMut for NewOperation {
    fn deref_mut(&mut self) -> &mut Memo {
        &mut self.memo
    }
}

/// Defines an accessor for the state of one kind of task.
macro_rules! task {
    ($name:ident, $variant:path, $state:ty) => {
        pub fn $name(&mut self) -> &mut $state {
            match &mut self.task {
                $variant(state) => state,
                other => panic!("{other:?}"),
            }
        }
    };
}

impl NewOperation {
    task!(rebuild, Task::Rebuild, GaleraRebuild);
    task!(renewed, Task::RebuildReplica, ReplicaRebuild);
    task!(scale, Task::Scale, ScaleProcedure);
    task!(switchover, Task::Switchover, Switchover);
    task!(restoring, Task::InPlaceRestore, InPlaceRestore);

    /// A recovery that has made no progress yet.
    pub fn recovery(snapshot: &Snapshot) -> Self {
        Self {
            goal: Goal::Recover,
            memo: Memo::new(snapshot),
            task: Task::Recover(Box::default()),
        }
    }

    pub fn bootstrap(&mut self) -> &mut BootstrapProgress {
        self.task.bootstrap_progress_mut().unwrap()
    }

    /// Makes this recovery a `galera bootstrap` of the chosen member.
    pub fn choose(&mut self, choice: BootstrapChoice) {
        self.goal = Goal::Bootstrap;
        self.bootstrap().recovery.bootstrap_choice = Some(choice);
    }

    pub fn decide_next(&self, snapshot: &Snapshot) -> Result<Decision, Why> {
        crate::lifecycle::decide::decide_operation(self.goal, &self.task, snapshot, &self.memo)
    }

    fn guard_refusal(&self, snapshot: &Snapshot) -> Option<Refusal> {
        let Ok(Decision::Proceed(plan)) = self.decide_next(snapshot) else {
            return None;
        };
        let impact = Impact::of_steps(snapshot, &plan.steps, &[]);
        match find_objections(self.goal, &impact, Scope::WholePlan)
            .ok()?
            .into_iter()
            .next()?
        {
            Objection::Refusal(refusal) => Some(refusal),
            Objection::Wait(_) | Objection::Warning(_) => None,
        }
    }

    pub fn into_operation(self) -> Operation {
        Operation {
            goal: self.goal,
            is_aborting: false,
            lock_holder: None,
            heartbeat_counter: 0,
            is_stop_requested: false,
            started_at: noon(),
            lock_renewed_at: noon(),
            confirmed_plan: Plan::default(),
            memo: self.memo,
            task: self.task,
            started_steps: Vec::new(),
        }
    }
}

/// The command for `goal` without any flag. It targets db-0 if it needs a pod.
pub fn default_intent(goal: Goal) -> Intent {
    let ordinal = Ordinal::new(0);
    match goal {
        Goal::Stop => Intent::Stop,
        Goal::Start => Intent::Start(None),
        Goal::Recover => Intent::Recover(chosen_bootstrap_node::RecoveryRequest::default()),
        Goal::Bootstrap => Intent::Recover(chosen_bootstrap_node::RecoveryRequest {
            bootstrap_choice: Some(BootstrapChoice {
                ordinal,
                accepted_loss: None,
            }),
            ..crate::operations::galera::chosen_bootstrap_node::RecoveryRequest::default()
        }),
        Goal::Rebuild => Intent::Rebuild(rebuild::RebuildRequest {
            ordinal,
            needs_new_volume: false,
            accepted_loss: None,
        }),
        Goal::Scale => Intent::Scale(scale::ScaleRequest {
            replicas: 2,
            expected_current_replicas: None,
            existing_volume_policy: scale::ExistingVolumePolicy::Refuse,
            accepted_loss: None,
        }),
        Goal::Suspend => Intent::Suspend,
        Goal::Unsuspend => Intent::Unsuspend,
        Goal::Upgrade => Intent::Upgrade(upgrade::UpgradeRequest::default()),
        Goal::Restart => Intent::Restart(None),
        Goal::Switchover => Intent::Switchover(SwitchoverRequest::default()),
        Goal::Failover => Intent::Failover(failover::FailoverRequest::default()),
        _ => panic!("{goal:?} requires arguments"),
    }
}

/// Begins an operation. Fails with the refusal, or with the reason why nothing begins.
pub fn try_begin_operation(
    intent: &Intent,
    snapshot: &Snapshot,
) -> Result<NewOperation, Result<Refusal, String>> {
    match intent.decide_begin(snapshot, &NO_OTHER_CONTROLLERS, None) {
        Ok(BeginDecision::Begin(memo, task)) => {
            let new = NewOperation {
                goal: intent.goal(),
                memo: *memo,
                task,
            };
            new.guard_refusal(snapshot)
                .map_or(Ok(new), |it| Err(Ok(it)))
        }
        Ok(BeginDecision::Refuse(refusal)) => Err(Ok(refusal)),
        Ok(BeginDecision::NothingToDo(why) | BeginDecision::Wait { why, .. }) => Err(Err(why)),
        Err(why) => Err(Err(why.to_string())),
    }
}

/// Begins an operation, and panics if it does not begin.
pub fn begin_test_operation(intent: &Intent, snapshot: &Snapshot) -> NewOperation {
    try_begin_operation(intent, snapshot).unwrap_or_else(|why| panic!("{why:?}"))
}
