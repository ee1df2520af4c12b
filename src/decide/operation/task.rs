//! What only operations of one kind keep in the journal, and their [`Procedure`].

use std::ops::{Deref, DerefMut};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::expand::Expanding;
use super::manager::scale::Operated;
use super::manager::suspension::{Suspending, Unsuspending};
use super::procedure::Procedure;
use super::prune::Pruning;
use super::rebuild::Rebuild;
use super::rebuild::replica::Renewed;
use super::recover::Recovering;
use super::replace::Replacing;
use super::restart::Restart;
use super::restore::in_place::Restoring;
use super::restore::staged::StagedRestore;
use super::scale::Scale;
use super::start::Starting;
use super::stop::Stopping;
use super::switchover::Switchover;
use super::upgrade::Upgrade;

/// Beside the memo, which all of them have.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Task {
    Stop(Stopping),
    Start(Starting),
    /// With an elected bootstrap node, or one that the user has chosen.
    Recover(Recovering),
    Suspend(Suspending),
    Unsuspend(Unsuspending),
    /// A new copy for a Galera member.
    Rebuild(Rebuild),
    /// A new copy for a replica.
    Renewed(Renewed),
    Upgrade(Box<Upgrade>),
    Restart(Restart),
    Scale(Box<Scale>),
    /// A change of the number of replicas that mariadb-operator carries out.
    Operated(Operated),
    /// A switchover, or a failover.
    Switchover(Box<Switchover>),
    /// A restore into the databases in use.
    Restoring(Box<Restoring>),
    /// A restore through staging databases.
    Staging(Box<StagedRestore>),
    Replacing(Box<Replacing>),
    Pruning(Box<Pruning>),
    Expanding(Box<Expanding>),
}

/// The variants of [`Task`] with data, as the journal names them.
const KINDS: [&str; 12] = [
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

/// An operation as the journal keeps it: the task is a field of the memo, where every release looks for it.
#[must_use]
pub fn stored(mut operation: Value) -> Value {
    let task = operation
        .as_object_mut()
        .and_then(|operation| operation.remove("task"));
    if let Some(Value::Object(task)) = task
        && let Some(memo) = operation["memo"].as_object_mut()
    {
        memo.extend(task.into_iter().filter(|(_, own)| !own.is_null()));
    }
    operation
}

/// The inverse of [`stored`].
#[must_use]
pub fn restored(mut operation: Value) -> Value {
    let Some(memo) = operation.get_mut("memo") else {
        return operation;
    };
    let found = KINDS.iter().find_map(|kind| {
        Some((
            kind,
            memo.get_mut(kind).filter(|own| !own.is_null())?.take(),
        ))
    });
    operation["task"] = match (found, operation["goal"].as_str().unwrap_or_default()) {
        (Some((kind, own)), _) => json!({*kind: own}),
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
            Self::Stop(own) => own,
            Self::Start(own) => own,
            Self::Recover(own) => own,
            Self::Suspend(own) => own,
            Self::Unsuspend(own) => own,
            Self::Rebuild(own) => own,
            Self::Renewed(own) => own,
            Self::Restart(own) => own,
            Self::Operated(own) => own,
            Self::Upgrade(own) => own.as_ref(),
            Self::Scale(own) => own.as_ref(),
            Self::Switchover(own) => own.as_ref(),
            Self::Restoring(own) => own.as_ref(),
            Self::Staging(own) => own.as_ref(),
            Self::Replacing(own) => own.as_ref(),
            Self::Pruning(own) => own.as_ref(),
            Self::Expanding(own) => own.as_ref(),
        }
    }
}

impl DerefMut for Task {
    fn deref_mut(&mut self) -> &mut Self::Target {
        match self {
            Self::Stop(own) => own,
            Self::Start(own) => own,
            Self::Recover(own) => own,
            Self::Suspend(own) => own,
            Self::Unsuspend(own) => own,
            Self::Rebuild(own) => own,
            Self::Renewed(own) => own,
            Self::Restart(own) => own,
            Self::Operated(own) => own,
            Self::Upgrade(own) => own.as_mut(),
            Self::Scale(own) => own.as_mut(),
            Self::Switchover(own) => own.as_mut(),
            Self::Restoring(own) => own.as_mut(),
            Self::Staging(own) => own.as_mut(),
            Self::Replacing(own) => own.as_mut(),
            Self::Pruning(own) => own.as_mut(),
            Self::Expanding(own) => own.as_mut(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A kind that is missing there would be lost when a journal is read.
    #[test]
    fn every_task_is_found_in_a_journal() {
        let message = serde_json::from_value::<Task>(json!("?"))
            .unwrap_err()
            .to_string();
        let has_data = |name: &&str| serde_json::from_value::<Task>(json!({*name: null})).is_err();
        let variants: Vec<&str> = message
            .split('`')
            .skip(3)
            .step_by(2)
            .filter(has_data)
            .collect();
        assert_eq!(variants, KINDS, "{message}");
    }
}
