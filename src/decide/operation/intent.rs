//! What the user requests, and whether it begins.

use crate::model::custody::Custody;
use crate::model::fact::Why;
use crate::model::names::Ordinal;
use crate::model::quantity::Quantity;
use crate::model::snapshot::Snapshot;

use super::beginning::Beginning;
use super::goal::Goal;
use super::journal::Operation;
use super::manager::{self, steering, suspension};
use super::plan::Loss;
use super::preflight::{self, PreflightRequest};
use super::replace::{ReplaceRequest, Replacing};
use super::stopped::Stopped;
use super::switchover::{Promotion, failover};
use super::task::Task;
use super::{
    choice, expand, prune, rebuild, recover, restart, restore, scale, start, stop, switchover,
    upgrade,
};

/// A command that begins an operation, with its arguments.
#[derive(Clone, Debug)]
pub enum Intent {
    Stop,
    Start,
    Recover(choice::RecoveryRequest),
    Rebuild(rebuild::RebuildRequest),
    Scale(scale::ScaleRequest),
    Suspend,
    Unsuspend,
    Upgrade(upgrade::UpgradeRequest),
    /// The pod that is restarted; `None`: all.
    Restart(Option<Ordinal>),
    Switchover(Promotion),
    Failover(failover::FailoverRequest),
    Restore(Box<restore::RestoreRequest>),
    Replace(Box<ReplaceRequest>),
    /// With the loss that is accepted.
    Prune(Option<Loss>),
    Expand(Quantity),
}

impl Intent {
    #[must_use]
    pub const fn goal(&self) -> Goal {
        match self {
            Self::Stop => Goal::Stop,
            Self::Start => Goal::Start,
            Self::Recover(asked) if asked.choice.is_some() => Goal::Bootstrap,
            Self::Recover(_) => Goal::Recover,
            Self::Rebuild(_) => Goal::Rebuild,
            Self::Scale(_) => Goal::Scale,
            Self::Suspend => Goal::Suspend,
            Self::Unsuspend => Goal::Unsuspend,
            Self::Upgrade(_) => Goal::Upgrade,
            Self::Restart(_) => Goal::Restart,
            Self::Switchover(_) => Goal::Switchover,
            Self::Failover(_) => Goal::Failover,
            Self::Restore(_) => Goal::Restore,
            Self::Replace(_) => Goal::Replace,
            Self::Prune(_) => Goal::Prune,
            Self::Expand(_) => Goal::Expand,
        }
    }

    /// The only pod that it is about.
    #[must_use]
    pub fn pod(&self) -> Option<Ordinal> {
        match self {
            Self::Recover(asked) => asked.choice.as_ref().map(|choice| choice.ordinal),
            Self::Rebuild(asked) => Some(asked.ordinal),
            Self::Restart(only) => *only,
            Self::Stop
            | Self::Start
            | Self::Scale(_)
            | Self::Suspend
            | Self::Unsuspend
            | Self::Upgrade(_) => None,
            Self::Switchover(_)
            | Self::Failover(_)
            | Self::Restore(_)
            | Self::Replace(_)
            | Self::Prune(_)
            | Self::Expand(_) => None,
        }
    }

    /// The number of members that it is to lead to.
    #[must_use]
    pub const fn members(&self) -> Option<u32> {
        match self {
            Self::Scale(asked) => Some(asked.replicas),
            _ => None,
        }
    }

    /// The command with its arguments, as it is typed.
    #[must_use]
    pub fn words(&self, set: &str) -> String {
        let subject = match (self, self.pod()) {
            (Self::Restart(_), Some(ordinal)) => format!("{set} --pod {}", ordinal.pod(set)),
            (_, Some(ordinal)) => ordinal.pod(set),
            (_, None) => set.to_owned(),
        };
        let flags = match self {
            Self::Rebuild(asked) if asked.new_volume => " --new-volume".to_owned(),
            Self::Stop
            | Self::Start
            | Self::Suspend
            | Self::Unsuspend
            | Self::Rebuild(_)
            | Self::Restart(_) => String::new(),
            Self::Recover(asked) => asked.flags(),
            Self::Scale(asked) => asked.flags(),
            Self::Upgrade(asked) => asked.flags(),
            Self::Switchover(asked) => asked.flags(),
            Self::Failover(asked) => asked.flags(),
            Self::Restore(asked) => asked.flags.clone(),
            Self::Replace(asked) => asked.flags(),
            Self::Prune(accepted) => accepted.as_ref().map_or_else(String::new, |loss| {
                format!(" --accept-data-loss={}", loss.0)
            }),
            Self::Expand(size) => format!(" --size {size}"),
        };
        format!("{} {subject}{flags}", self.goal().verb())
    }

    /// Whether it takes the place of an unfinished operation: one that yields, or, if no client carries it out, an upgrade to another image
    /// or a failover before any server was promoted.
    #[must_use]
    pub fn replaces(&self, unfinished: &Operation) -> bool {
        let supersedes = match (self, &unfinished.task) {
            (Self::Upgrade(asked), _) => asked.image.is_some() && unfinished.goal == Goal::Upgrade,
            (Self::Failover(_), Task::Switchover(old)) => old.is_urgent(),
            _ => false,
        };
        // A scheduled prune does not end an expansion that is running.
        let goes_first =
            !self.goal().yields() || self.goal() == unfinished.goal || unfinished.holder.is_none();
        (unfinished.goal.yields() && goes_first)
            || (supersedes && unfinished.holder.is_none() && !unfinished.aborting)
    }

    /// Decides on the first check whether the operation begins, and returns what it keeps in the journal.
    ///
    /// # Errors
    /// A required fact is not known.
    pub fn begin(
        &self,
        seen: &Snapshot,
        custody: &Custody,
        stopped: Option<&Stopped>,
    ) -> Result<Beginning<Task>, Why> {
        let goal = self.goal();
        let zero = match self {
            Self::Recover(asked) => asked.members,
            Self::Replace(asked) => asked.members,
            _ => None,
        };
        let words = self.words(&seen.target.name);
        let moves_clients = match self {
            Self::Switchover(asked) => !asked.external,
            Self::Failover(asked) => !asked.external,
            _ => false,
        };
        let request = PreflightRequest {
            goal,
            pod: self.pod(),
            members: self.members(),
            of_zero: zero,
            moves_clients,
            words,
        };
        if let Some(refusal) = preflight::anyone(&request, seen, custody) {
            return Ok(Beginning::Refuse(refusal));
        }
        if goal.moves_pods()
            && let Some(refusal) = preflight::claim_going(seen)?
        {
            return Ok(Beginning::Refuse(refusal));
        }
        let beginning = self.of_its_kind(seen, custody, stopped)?;
        // Staging changes no setting that the operator would revert.
        let is_staged = matches!(beginning, Beginning::Begin(_, Task::Staging(_)));
        Ok(if goal.steers() && !is_staged {
            beginning.with(|memo| steering::steered(seen, memo))
        } else {
            beginning
        })
    }

    fn of_its_kind(
        &self,
        seen: &Snapshot,
        custody: &Custody,
        stopped: Option<&Stopped>,
    ) -> Result<Beginning<Task>, Why> {
        Ok(match self {
            Self::Stop => stop::begin(seen, stopped)?.map(|()| Task::Stop(stop::Stopping)),
            Self::Start => start::begin(seen, stopped)?.map(|()| Task::Start(start::Starting)),
            Self::Recover(asked) => {
                recover::begin(asked, seen, stopped)?.map(|()| Task::Recover(recover::Recovering))
            }
            Self::Suspend => suspension::begin(Goal::Suspend, seen, stopped)?
                .map(|()| Task::Suspend(suspension::Suspending)),
            Self::Unsuspend => suspension::begin(Goal::Unsuspend, seen, stopped)?
                .map(|()| Task::Unsuspend(suspension::Unsuspending)),
            Self::Rebuild(asked) => match rebuild::unwanted(asked, seen) {
                Some(refusal) => Beginning::Refuse(refusal),
                None => match rebuild::replica::begin(asked, seen)? {
                    Some(beginning) => beginning.map(Task::Renewed),
                    None => rebuild::begin(asked, seen)?.map(Task::Rebuild),
                },
            },
            Self::Scale(asked) => match scale::refused(asked, seen) {
                Some(refusal) => Beginning::Refuse(refusal),
                None => match manager::scale::begin(asked, seen)? {
                    Some(beginning) => beginning.map(Task::Operated),
                    None => scale::begin(asked, seen)?.map(|scale| Task::Scale(Box::new(scale))),
                },
            },
            Self::Upgrade(asked) => {
                upgrade::begin(asked, seen)?.map(|upgrade| Task::Upgrade(Box::new(upgrade)))
            }
            Self::Restart(only) => restart::begin(*only, seen)?.map(Task::Restart),
            Self::Switchover(asked) => {
                switchover::begin(asked, seen)?.map(|moves| Task::Switchover(Box::new(moves)))
            }
            Self::Failover(asked) => {
                failover::begin(asked, seen)?.map(|moves| Task::Switchover(Box::new(moves)))
            }
            Self::Replace(asked) => {
                Replacing::begin(asked, seen, stopped)?.map(|own| Task::Replacing(Box::new(own)))
            }
            Self::Prune(accepted) => prune::begin(accepted.as_ref(), seen, custody, stopped)?
                .map(|own| Task::Pruning(Box::new(own))),
            Self::Expand(size) => {
                expand::begin(size, seen)?.map(|own| Task::Expanding(Box::new(own)))
            }
            Self::Restore(asked) => restore::begin(asked, seen),
        })
    }
}
