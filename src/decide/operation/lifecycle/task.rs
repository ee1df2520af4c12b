//! The state that the journal stores for each kind of operation, and its [`Procedure`].

use std::ops::{Deref, DerefMut};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::decide::operation::galera::recover::RecoverProcedure;
use crate::decide::operation::galera::start::StartProcedure;
use crate::decide::operation::galera::stop::StopProcedure;
use crate::decide::operation::operator::scale::OperatorScale;
use crate::decide::operation::operator::suspension::{SuspendOperator, UnsuspendOperator};
use crate::decide::operation::procedure::Procedure;
use crate::decide::operation::pvc::expand::ExpandProcedure;
use crate::decide::operation::pvc::prune::PruneProcedure;
use crate::decide::operation::rebuild::GaleraRebuild;
use crate::decide::operation::rebuild::replica::RebuildReplica;
use crate::decide::operation::restore::LogicalRestore;
use crate::decide::operation::restore::in_place::InPlaceRestore;
use crate::decide::operation::restore::physical::PhysicalRestore;
use crate::decide::operation::restore::staged::StagedRestore;
use crate::decide::operation::rolling::restart::RestartProcedure;
use crate::decide::operation::rolling::upgrade::Upgrade;
use crate::decide::operation::scale::Scale;
use crate::decide::operation::switchover::Switchover;

/// The kind of an operation, with the state that only this kind needs. State common to all kinds is
/// in the memo.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Task {
    Stop(StopProcedure),
    Start(StartProcedure),
    /// A recovery, with a bootstrap node that is elected or chosen by the user.
    Recover(RecoverProcedure),
    Suspend(SuspendOperator),
    Unsuspend(UnsuspendOperator),
    /// Gives a Galera member a new copy of the data.
    Rebuild(GaleraRebuild),
    /// Gives a replica a new copy of the data.
    #[serde(rename = "renewed")]
    RebuildReplica(RebuildReplica),
    Upgrade(Box<Upgrade>),
    Restart(RestartProcedure),
    Scale(Box<Scale>),
    /// A change of the number of replicas that mariadb-operator carries out.
    #[serde(rename = "operated")]
    OperatorScale(OperatorScale),
    /// A switchover, or a failover.
    Switchover(Box<Switchover>),
    /// A restore into the databases in use.
    #[serde(rename = "restoring")]
    InPlaceRestore(Box<InPlaceRestore>),
    /// A restore through staging databases.
    #[serde(rename = "staging")]
    StagedRestore(Box<StagedRestore>),
    #[serde(rename = "replacing")]
    PhysicalRestore(Box<PhysicalRestore>),
    #[serde(rename = "pruning")]
    PrunePvcs(Box<PruneProcedure>),
    #[serde(rename = "expanding")]
    ExpandPvcs(Box<ExpandProcedure>),
}

/// The stored names of the [`Task`] variants that have data.
const STORED_TASK_NAMES: [&str; 12] = [
    "rebuild",
    "renewed",
    "upgrade",
    "restart",
    "scale",
    "operated",
    "switchover",
    "restoring",
    "staging",
    "replacing",
    "pruning",
    "expanding",
];

/// Converts a serialized operation to its stored form: the task becomes a field of the memo, where
/// every release looks for it.
#[must_use]
pub fn to_stored_form(mut operation: Value) -> Value {
    let task = operation
        .as_object_mut()
        .and_then(|operation| operation.remove("task"));
    if let Some(Value::Object(task)) = task
        && let Some(memo) = operation["memo"].as_object_mut()
    {
        memo.extend(task.into_iter().filter(|(_, state)| !state.is_null()));
    }

    operation
}

/// Converts an operation from its stored form. The inverse of [`to_stored_form`].
#[must_use]
pub fn from_stored_form(mut operation: Value) -> Value {
    let Some(memo) = operation.get_mut("memo") else {
        return operation;
    };

    let stored_task = STORED_TASK_NAMES.iter().find_map(|kind| {
        Some((
            kind,
            memo.get_mut(kind).filter(|state| !state.is_null())?.take(),
        ))
    });
    operation["task"] = match (stored_task, operation["goal"].as_str().unwrap_or_default()) {
        (Some((kind, state)), _) => json!({*kind: state}),
        // A task without data is named by its goal.
        (None, "bootstrap") => json!({"recover": null}),
        (None, goal) => json!({goal: null}),
    };

    operation
}

impl Deref for Task {
    type Target = dyn Procedure;

    fn deref(&self) -> &Self::Target {
        match self {
            Self::Stop(procedure) => procedure,
            Self::Start(procedure) => procedure,
            Self::Recover(procedure) => procedure,
            Self::Suspend(procedure) => procedure,
            Self::Unsuspend(procedure) => procedure,
            Self::Rebuild(procedure) => procedure,
            Self::RebuildReplica(procedure) => procedure,
            Self::Restart(procedure) => procedure,
            Self::OperatorScale(procedure) => procedure,
            Self::Upgrade(procedure) => procedure.as_ref(),
            Self::Scale(procedure) => procedure.as_ref(),
            Self::Switchover(procedure) => procedure.as_ref(),
            Self::InPlaceRestore(procedure) => procedure.as_ref(),
            Self::StagedRestore(procedure) => procedure.as_ref(),
            Self::PhysicalRestore(procedure) => procedure.as_ref(),
            Self::PrunePvcs(procedure) => procedure.as_ref(),
            Self::ExpandPvcs(procedure) => procedure.as_ref(),
        }
    }
}

impl DerefMut for Task {
    fn deref_mut(&mut self) -> &mut Self::Target {
        match self {
            Self::Stop(procedure) => procedure,
            Self::Start(procedure) => procedure,
            Self::Recover(procedure) => procedure,
            Self::Suspend(procedure) => procedure,
            Self::Unsuspend(procedure) => procedure,
            Self::Rebuild(procedure) => procedure,
            Self::RebuildReplica(procedure) => procedure,
            Self::Restart(procedure) => procedure,
            Self::OperatorScale(procedure) => procedure,
            Self::Upgrade(procedure) => procedure.as_mut(),
            Self::Scale(procedure) => procedure.as_mut(),
            Self::Switchover(procedure) => procedure.as_mut(),
            Self::InPlaceRestore(procedure) => procedure.as_mut(),
            Self::StagedRestore(procedure) => procedure.as_mut(),
            Self::PhysicalRestore(procedure) => procedure.as_mut(),
            Self::PrunePvcs(procedure) => procedure.as_mut(),
            Self::ExpandPvcs(procedure) => procedure.as_mut(),
        }
    }
}

impl From<LogicalRestore> for Task {
    fn from(restore: LogicalRestore) -> Self {
        match restore {
            LogicalRestore::Staged(procedure) => Self::StagedRestore(procedure),
            LogicalRestore::InPlace(procedure) => Self::InPlaceRestore(procedure),
        }
    }
}

#[cfg(test)]
mod tests;
