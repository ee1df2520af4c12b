//! A sentence of a plan, with the weight that decides where the user reads it.

use std::borrow::Borrow;
use std::fmt;
use std::ops::Deref;

use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Weight {
    /// What clients notice. It replaces the answer that follows from the steps, as do the next two.
    Clients,
    /// What happens to the data.
    Data,
    /// Whether there is a way back.
    Undo,
    /// It may change the decision, or asks for an action.
    #[default]
    Warning,
    /// It is shown on request. Never a loss or an outage that the operation causes.
    Detail,
}

/// A journal has only the text, so a stored note is a warning, and is not folded away.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Note {
    text: String,
    #[serde(skip)]
    pub weight: Weight,
}

impl Note {
    pub fn clients(text: impl Into<String>) -> Self {
        Self::new(Weight::Clients, text)
    }

    pub fn data(text: impl Into<String>) -> Self {
        Self::new(Weight::Data, text)
    }

    pub fn undo(text: impl Into<String>) -> Self {
        Self::new(Weight::Undo, text)
    }

    pub fn warning(text: impl Into<String>) -> Self {
        Self::new(Weight::Warning, text)
    }

    pub fn detail(text: impl Into<String>) -> Self {
        Self::new(Weight::Detail, text)
    }

    pub(crate) fn warning_if(is_warning: bool, text: impl Into<String>) -> Self {
        if is_warning {
            Self::warning(text)
        } else {
            Self::detail(text)
        }
    }

    fn new(weight: Weight, text: impl Into<String>) -> Self {
        let text = text.into();
        Self { text, weight }
    }
}

/// A note equals its copy from the journal.
impl<T: Borrow<str>> PartialEq<T> for Note {
    fn eq(&self, other: &T) -> bool {
        self.text == other.borrow()
    }
}

impl Eq for Note {}

impl Deref for Note {
    type Target = str;

    fn deref(&self) -> &str {
        &self.text
    }
}

impl Borrow<str> for Note {
    fn borrow(&self) -> &str {
        &self.text
    }
}

impl fmt::Display for Note {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}
