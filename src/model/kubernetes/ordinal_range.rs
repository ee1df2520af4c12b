//! The range of ordinals that a StatefulSet runs.

use serde::{Deserialize, Serialize};

use crate::model::kubernetes::StatefulSet;
use crate::model::names::Ordinal;

/// The ordinals of a StatefulSet, `[start, start + replicas)`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct OrdinalRange {
    pub start: u32,
    pub replicas: u32,
}

impl OrdinalRange {
    #[must_use]
    pub const fn from_stateful_set(set: &StatefulSet) -> Self {
        Self {
            start: set.start_ordinal,
            replicas: set.replicas,
        }
    }

    pub fn ordinals(self) -> impl DoubleEndedIterator<Item = Ordinal> {
        (self.start..self.start.saturating_add(self.replicas)).map(Ordinal::new)
    }

    /// The first ordinal above the range.
    #[must_use]
    pub const fn end(self) -> u32 {
        self.start.saturating_add(self.replicas)
    }

    #[must_use]
    pub const fn with_replicas(self, replicas: u32) -> Self {
        Self { replicas, ..self }
    }
}
