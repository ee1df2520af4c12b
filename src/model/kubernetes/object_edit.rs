//! A change of an object from which pods are made. It can be repeated and reversed.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::kubernetes::json::set_at;
use crate::option_file::replace_text;
use crate::version::series_from_image_tag;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ObjectEdit {
    pub description: String,
    pub object: EditedObject,
    /// Each with a JSON pointer into the object.
    pub changes: Vec<(String, FieldChange)>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum EditedObject {
    Workload,
    MariaDb,
    ConfigMap(String),
}

/// The journal stores these, so none has the text around a change, which may hold a password.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum FieldChange {
    /// `null` stands for a missing field.
    Value { from: Value, to: Value },
    /// A missing `spec.myCnf` counts as empty.
    Text {
        offset: usize,
        from: String,
        to: String,
    },
    /// An item of a list. `null` stands for none, and a new item is appended.
    Item { from: Value, to: Value },
}

/// Whether the tags show that the first image has an earlier series of MariaDB than the second.
#[must_use]
pub fn is_earlier_image(image: &str, other: &str) -> bool {
    series_from_image_tag(image)
        .zip(series_from_image_tag(other))
        .is_some_and(|(first, second)| first < second)
}

impl ObjectEdit {
    #[must_use]
    pub fn is_downgrade(&self) -> bool {
        self.changes.iter().any(|(pointer, change)| match change {
            FieldChange::Value {
                from: Value::String(from),
                to: Value::String(to),
            } => pointer.ends_with("/image") && is_earlier_image(to, from),
            _ => false,
        })
    }

    #[must_use]
    pub fn reversed(&self) -> Self {
        let mut edit = self.clone();
        edit.changes.reverse();
        for (_, change) in &mut edit.changes {
            match change {
                FieldChange::Value { from, to } | FieldChange::Item { from, to } => {
                    std::mem::swap(from, to);
                }
                FieldChange::Text { from, to, .. } => std::mem::swap(from, to),
            }
        }
        edit
    }

    /// The object after the edit, which may have been made already. `None` if a field has another
    /// value than before or after it.
    #[must_use]
    pub fn applied_to(&self, object: &Value) -> Option<Value> {
        let apply = |edit: &Self| {
            let mut object = object.clone();
            edit.changes
                .iter()
                .try_for_each(|(pointer, change)| change.apply(&mut object, pointer))?;
            Some(object)
        };
        apply(self).or_else(|| apply(&self.reversed()).map(|_| object.clone()))
    }
}

impl FieldChange {
    fn apply(&self, object: &mut Value, pointer: &str) -> Option<()> {
        match self {
            Self::Text { offset, from, to } => {
                if pointer == "/spec/myCnf" && object.pointer(pointer).is_none() {
                    set_at(object, pointer, "".into())?;
                }
                let field = object.pointer_mut(pointer)?;
                let (before, rest) = field.as_str()?.split_at_checked(*offset)?;
                let is_done = to.len() > from.len() && rest.starts_with(to);
                let after = rest.strip_prefix(from).filter(|_| !is_done)?;
                *field = replace_text(before, (from, to), after).into();
            }
            Self::Item { from, to } => {
                let list = object.pointer(pointer).and_then(Value::as_array);
                let mut items = list.cloned().unwrap_or_default();
                match items.iter().position(|item| item == from) {
                    Some(index) if to.is_null() => drop(items.remove(index)),
                    Some(index) => items[index] = to.clone(),
                    None if from.is_null() && !items.contains(to) => items.push(to.clone()),
                    None => return None,
                }
                let list = if items.is_empty() {
                    Value::Null
                } else {
                    items.into()
                };
                set_at(object, pointer, list)?;
            }
            Self::Value { from, to } => {
                (object.pointer(pointer).unwrap_or(&Value::Null) == from).then_some(())?;
                set_at(object, pointer, to.clone())?;
            }
        }
        Some(())
    }
}
