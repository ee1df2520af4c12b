//! New operations, for tests.

use std::ops::{Deref, DerefMut};

use crate::model::custody::Custody;
use crate::model::fact::{Fact, Why};
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;
use crate::model::testing::noon;

use super::beginning::Beginning;
use super::goal::Goal;
use super::intent::Intent;
use super::journal::Operation;
use super::manager::scale::Operated;
use super::memo::{Choice, Memo};
use super::plan::{Decision, Plan, Refusal};
use super::rebuild::Rebuild;
use super::rebuild::replica::Renewed;
use super::restore::in_place::Restoring;
use super::scale::Scale;
use super::switchover::{Promotion, Switchover, failover};
use super::task::Task;
use super::upgrade::Upgrade;
use super::{choice, rebuild, scale, upgrade};

/// No other controller changes the StatefulSet.
pub const UNMANAGED: Custody = Custody {
    gitops: None,
    gitops_paused: false,
    helm: None,
    horizontal: Fact::Known(Vec::new()),
    vertical: Fact::Unknown(Why::NotAsked),
};

/// What the journal keeps of an operation that has just begun.
#[derive(Clone, Debug, PartialEq)]
pub struct New {
    pub goal: Goal,
    pub memo: Memo,
    pub task: Task,
}

impl Deref for New {
    type Target = Memo;

    fn deref(&self) -> &Memo {
        &self.memo
    }
}

impl DerefMut for New {
    fn deref_mut(&mut self) -> &mut Memo {
        &mut self.memo
    }
}

macro_rules! task {
    ($name:ident, $kind:ident) => {
        pub fn $name(&mut self) -> &mut $kind {
            match &mut self.task {
                Task::$kind(own) => own,
                other => panic!("{other:?}"),
            }
        }
    };
}

impl New {
    task!(rebuild, Rebuild);
    task!(renewed, Renewed);
    task!(upgrade, Upgrade);
    task!(scale, Scale);
    task!(operated, Operated);
    task!(switchover, Switchover);
    task!(restoring, Restoring);

    pub fn next(&self, seen: &Snapshot) -> Result<Decision, Why> {
        super::decide(self.goal, &self.task, seen, &self.memo)
    }

    pub fn operation(self) -> Operation {
        Operation {
            goal: self.goal,
            aborting: false,
            holder: None,
            beat: 0,
            stop_asked: false,
            started: noon(),
            renewed: noon(),
            plan: Plan::default(),
            memo: self.memo,
            task: self.task,
            begun: Vec::new(),
        }
    }
}

/// The command without any flag, about db-0 where it needs a pod.
pub fn plainly(goal: Goal) -> Intent {
    let ordinal = Ordinal(0);
    match goal {
        Goal::Stop => Intent::Stop,
        Goal::Start => Intent::Start,
        Goal::Recover => Intent::Recover(choice::RecoveryRequest::default()),
        Goal::Bootstrap => Intent::Recover(choice::RecoveryRequest {
            choice: Some(Choice {
                ordinal,
                accepted: None,
            }),
            ..choice::RecoveryRequest::default()
        }),
        Goal::Rebuild => Intent::Rebuild(rebuild::RebuildRequest {
            ordinal,
            new_volume: false,
            accepted: None,
        }),
        Goal::Scale => Intent::Scale(scale::ScaleRequest {
            replicas: 2,
            current: None,
            volumes: scale::Volumes::Refuse,
            accepted: None,
        }),
        Goal::Suspend => Intent::Suspend,
        Goal::Unsuspend => Intent::Unsuspend,
        Goal::Upgrade => Intent::Upgrade(upgrade::UpgradeRequest::default()),
        Goal::Restart => Intent::Restart(None),
        Goal::Switchover => Intent::Switchover(Promotion::default()),
        Goal::Failover => Intent::Failover(failover::FailoverRequest::default()),
        _ => panic!("{goal:?} requires arguments"),
    }
}

/// What begins; or the refusal, or the reason for which nothing does.
pub fn begun(intent: &Intent, seen: &Snapshot) -> Result<New, Result<Refusal, String>> {
    match intent.begin(seen, &UNMANAGED, None) {
        Ok(Beginning::Begin(memo, task)) => Ok(New {
            goal: intent.goal(),
            memo: *memo,
            task,
        }),
        Ok(Beginning::Refuse(refusal)) => Err(Ok(refusal)),
        Ok(Beginning::Nothing(why) | Beginning::Wait { why, .. }) => Err(Err(why)),
        Err(why) => Err(Err(why.to_string())),
    }
}

/// The same, where it must not be refused.
pub fn new(intent: &Intent, seen: &Snapshot) -> New {
    begun(intent, seen).unwrap_or_else(|why| panic!("{why:?}"))
}
