//! The JSON in which the journal stores an operation. Every release must be able to resume what
//! another one has written, so this form never changes.
//!
//! It has no `task`. The state of most tasks is one field of `memo`, named after the task. The
//! fields of a stop and of a [`BootstrapProgress`] are fields of `memo` themselves, and every
//! operation has them.

use serde_json::{Value, json};

use crate::decide::operation::galera::progress::BootstrapProgress;

/// The tasks whose state is stored as one field of the memo.
const NESTED_TASKS: [&str; 12] = [
    "rebuild",
    "renewed",
    "upgrade",
    "restart",
    "scale",
    "operated",
    "switchover",
    "restoring",
    "staging",
    PHYSICAL_RESTORE,
    "pruning",
    "expanding",
];

/// The tasks whose fields are stored among those of the memo.
const INLINE_TASKS: [&str; 3] = ["stop", "start", "recover"];

const PHYSICAL_RESTORE: &str = "replacing";
/// The field of a physical restore that holds its [`BootstrapProgress`].
const BOOTSTRAP_FIELD: &str = "bootstrap";

/// Converts a serialized operation to its stored form.
#[must_use]
pub fn to_stored_form(mut operation: Value) -> Value {
    let Some(Value::Object(task)) = remove_field(&mut operation, "task") else {
        return operation;
    };

    let memo = &mut operation["memo"];
    merge_into(memo, json!(BootstrapProgress::default()));
    for (kind, mut state) in task {
        if kind == PHYSICAL_RESTORE
            && let Some(progress) = remove_field(&mut state, BOOTSTRAP_FIELD)
        {
            merge_into(memo, progress);
        }

        if INLINE_TASKS.contains(&kind.as_str()) {
            merge_into(memo, state);
        } else if !state.is_null() {
            memo[kind] = state;
        }
    }

    operation
}

/// Converts an operation from its stored form. The inverse of [`to_stored_form`]. Types that share
/// the memo each get all of it, and ignore the fields of the others.
#[must_use]
pub fn from_stored_form(mut operation: Value) -> Value {
    let Some(memo) = operation.get_mut("memo") else {
        return operation;
    };

    let nested_task = NESTED_TASKS.into_iter().find_map(|kind| {
        let state = memo.get_mut(kind).filter(|state| !state.is_null())?;
        Some((kind, state.take()))
    });
    let memo = memo.clone();

    // Any other task is named by the goal.
    let goal = operation["goal"].as_str().unwrap_or_default();
    operation["task"] = match (nested_task, goal) {
        (Some((PHYSICAL_RESTORE, Value::Object(mut restore))), _) => {
            restore.insert(BOOTSTRAP_FIELD.to_owned(), memo);
            json!({PHYSICAL_RESTORE: restore})
        }
        (Some((kind, state)), _) => json!({kind: state}),
        (None, "bootstrap") => json!({"recover": memo}),
        (None, goal) if INLINE_TASKS.contains(&goal) => json!({goal: memo}),
        (None, goal) => json!({goal: null}),
    };

    operation
}

fn remove_field(object: &mut Value, name: &str) -> Option<Value> {
    object.as_object_mut()?.remove(name)
}

/// Writes the fields of `source` into `target`. Objects that both have are merged in turn.
fn merge_into(target: &mut Value, source: Value) {
    match (target, source) {
        (Value::Object(target), Value::Object(source)) => {
            for (name, value) in source {
                merge_into(target.entry(name).or_insert(Value::Null), value);
            }
        }
        (target, source) => *target = source,
    }
}

#[cfg(test)]
mod tests;
