//! What only operations of one kind keep in the journal, and their [`Procedure`].

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::procedure::Procedure;
use super::rebuild::Rebuild;
use super::rebuild::replica::Renewed;
use super::replace::Replacing;
use super::restart::Restart;
use super::restore::Restoring;
use super::scale::{Operated, Scale};
use super::switchover::Switchover;
use super::upgrade::Upgrade;

/// Beside the memo, which all of them have.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Task {
    /// The memo is everything: a stop, a start, a recovery, or a change of how far mariadb-operator may act.
    #[default]
    Plain,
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
    Restoring(Box<Restoring>),
    Replacing(Box<Replacing>),
}

/// The variants of [`Task`] with data, as the journal names them.
const KINDS: [&str; 9] =
    ["rebuild", "renewed", "upgrade", "restart", "scale", "operated", "switchover", "restoring", "replacing"];

/// An operation as the journal keeps it: the task is a field of the memo, where every release looks for it.
#[must_use]
pub fn stored(mut operation: Value) -> Value {
    let task = operation.as_object_mut().and_then(|operation| operation.remove("task"));
    if let Some(Value::Object(task)) = task
        && let Some(memo) = operation["memo"].as_object_mut()
    {
        memo.extend(task);
    }
    operation
}

/// The inverse of [`stored`].
#[must_use]
pub fn restored(mut operation: Value) -> Value {
    let Some(memo) = operation.get_mut("memo") else { return operation };
    let found = KINDS.iter().find_map(|kind| Some((kind, memo.get_mut(kind).filter(|own| !own.is_null())?.take())));
    if let Some((kind, own)) = found {
        operation["task"] = json!({*kind: own});
    }
    operation
}

impl Task {
    /// `None`: it has no rules of its own.
    #[must_use]
    pub fn own(&self) -> Option<&dyn Procedure> {
        Some(match self {
            Self::Plain => return None,
            Self::Rebuild(own) => own,
            Self::Renewed(own) => own,
            Self::Upgrade(own) => own.as_ref(),
            Self::Restart(own) => own,
            Self::Scale(own) => own.as_ref(),
            Self::Operated(own) => own,
            Self::Switchover(own) => own.as_ref(),
            Self::Restoring(own) => own.as_ref(),
            Self::Replacing(own) => own.as_ref(),
        })
    }

    /// The same, to be changed.
    pub fn own_mut(&mut self) -> Option<&mut dyn Procedure> {
        Some(match self {
            Self::Plain => return None,
            Self::Rebuild(own) => own,
            Self::Renewed(own) => own,
            Self::Upgrade(own) => own.as_mut(),
            Self::Restart(own) => own,
            Self::Scale(own) => own.as_mut(),
            Self::Operated(own) => own,
            Self::Switchover(own) => own.as_mut(),
            Self::Restoring(own) => own.as_mut(),
            Self::Replacing(own) => own.as_mut(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A kind that is missing there would be lost when a journal is read.
    #[test]
    fn every_task_is_found_in_a_journal() {
        let message = serde_json::from_value::<Task>(json!("?")).unwrap_err().to_string();
        let variants: Vec<&str> = message.split('`').skip(3).step_by(2).filter(|name| *name != "plain").collect();
        assert_eq!(variants, KINDS, "{message}");
    }
}
