//! The range of ordinals that a StatefulSet runs.

use serde::{Deserialize, Serialize};

use crate::names::Ordinal;

/// The ordinals of a StatefulSet, `[start, start + replicas)`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct OrdinalRange {
    #[serde(rename = "start")]
    pub first: Ordinal,
    pub replicas: u32,
}

impl OrdinalRange {
    #[must_use]
    pub const fn start(self) -> u32 {
        self.first.number()
    }

    /// The member at this distance from the first, inside or above the range.
    #[must_use]
    pub const fn nth(self, index: u32) -> Ordinal {
        self.first.with_number(self.start().saturating_add(index))
    }

    #[must_use]
    pub const fn next_above(self) -> Ordinal {
        self.nth(self.replicas)
    }

    pub fn ordinals(self) -> impl DoubleEndedIterator<Item = Ordinal> + Clone {
        (0..self.replicas).map(move |index| self.nth(index))
    }

    /// The first ordinal above the range.
    #[must_use]
    pub const fn end(self) -> u32 {
        self.next_above().number()
    }

    #[must_use]
    pub const fn with_replicas(self, replicas: u32) -> Self {
        Self { replicas, ..self }
    }
}
