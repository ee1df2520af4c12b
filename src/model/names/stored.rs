//! How a journal stores members: those of its own workload by number, and all others by name.

use std::cell::RefCell;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use super::Ordinal;

thread_local! {
    /// The argument of the running [`in_journal_of`]. Derived implementations of serde's traits
    /// cannot pass one on.
    static JOURNAL_OWNER: RefCell<Option<String>> = const { RefCell::new(None) };
}

/// Runs `convert`, which writes or reads a part of the journal of a workload.
pub fn in_journal_of<T>(workload_name: &str, convert: impl FnOnce() -> T) -> T {
    let outer = JOURNAL_OWNER.replace(Some(workload_name.to_owned()));
    let converted = convert();
    JOURNAL_OWNER.set(outer);
    converted
}

fn member_of_journal_owner(number: u32) -> Option<Ordinal> {
    JOURNAL_OWNER.with_borrow(|owner| Some(Ordinal::of(owner.as_ref()?, number)))
}

impl Serialize for Ordinal {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if member_of_journal_owner(self.number) == Some(*self) {
            serializer.serialize_u32(self.number)
        } else {
            serializer.serialize_str(&self.name())
        }
    }
}

impl<'de> Deserialize<'de> for Ordinal {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        // The key of a JSON object is text even if it is a number.
        let text = match serde_json::Value::deserialize(deserializer)? {
            serde_json::Value::String(text) => text,
            other => other.to_string(),
        };
        text.parse()
            .map_or_else(|_| Self::parse(&text), member_of_journal_owner)
            .ok_or_else(|| de::Error::custom(format!("`{text}` is not an ordinal or a pod name")))
    }
}
