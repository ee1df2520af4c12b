//! The JSON in which the journal stores an operation. Every release must be able to resume what
//! another one has written, so this form never changes.
//!
//! It has no `task`. The state of most tasks is one field of `memo`, named after the task. The
//! fields of a stop and of a [`BootstrapProgress`] are fields of `memo` themselves, and every
//! operation has them.

use serde_json::{Value, json};

use super::task::Task;
use crate::operations::galera::progress::BootstrapProgress;

/// The JSON keys of the task kinds whose fields the journal stores directly in `memo`.
const FLATTENED_TASK_KEYS: [&str; 3] = ["stop", "start", "recover"];

const PHYSICAL_RESTORE_KEY: &str = "replacing";
/// The field of a physical restore that holds its [`BootstrapProgress`].
const BOOTSTRAP_PROGRESS_KEY: &str = "bootstrap";

/// Converts the JSON of an operation to the layout that the journal stores, in which the task's
/// state is part of `memo`.
#[must_use]
pub fn to_stored_form(mut operation: Value) -> Value {
    let Some(Value::Object(task)) = remove_field(&mut operation, "task") else {
        return operation;
    };

    let memo = &mut operation["memo"];
    merge_into(memo, json!(BootstrapProgress::default()));
    for (kind, mut state) in task {
        if kind == PHYSICAL_RESTORE_KEY
            && let Some(progress) = remove_field(&mut state, BOOTSTRAP_PROGRESS_KEY)
        {
            merge_into(memo, progress);
        }

        if FLATTENED_TASK_KEYS.contains(&kind.as_str()) {
            merge_into(memo, state);
        } else if !state.is_null() {
            memo[kind] = state;
        }
    }

    operation
}

/// Converts the JSON of an operation back from the layout that the journal stores. The inverse of
/// [`to_stored_form`]. Each type whose fields are stored in `memo` gets its own copy of it, and
/// ignores the other fields.
#[must_use]
pub fn from_stored_form(mut operation: Value) -> Value {
    let Some(memo) = operation.get_mut("memo") else {
        return operation;
    };

    let nested_task = Task::STORED_KEYS.iter().find_map(|&kind| {
        if FLATTENED_TASK_KEYS.contains(&kind) {
            return None;
        }
        let state = memo.get_mut(kind).filter(|state| !state.is_null())?;
        Some((kind, state.take()))
    });
    let memo = memo.clone();

    // Any other task is named by the goal.
    let goal = operation["goal"].as_str().unwrap_or_default();
    operation["task"] = match (nested_task, goal) {
        (Some((PHYSICAL_RESTORE_KEY, Value::Object(mut restore))), _) => {
            restore.insert(BOOTSTRAP_PROGRESS_KEY.to_owned(), memo);
            json!({PHYSICAL_RESTORE_KEY: restore})
        }
        // Release 0.4.0 has stored new limits as a change of settings.
        (Some((_, state)), "resize") => json!({"resize": state}),
        (Some((kind, state)), _) => json!({kind: state}),
        (None, "bootstrap") => json!({"recover": memo}),
        (None, goal) if FLATTENED_TASK_KEYS.contains(&goal) => json!({goal: memo}),
        (None, goal) => json!({goal: null}),
    };

    operation
}

fn remove_field(object: &mut Value, name: &str) -> Option<Value> {
    object.as_object_mut()?.remove(name)
}

/// Copies the fields of the JSON object `source` into `target`. Nested objects that both have are
/// merged recursively.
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
