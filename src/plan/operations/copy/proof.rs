//! Which rows of a move's target are known to be those of its source, while it catches up.

use std::collections::BTreeSet;

use diagnose::copy::contents::rows_key_of_name;
use model::replication::log_rewriter::UnprovenRows;

/// The tables that were equal, and that only row images have changed since (safety O3).
#[derive(Debug, Default)]
pub struct ProvenRows {
    keys: BTreeSet<String>,
    has_gaps: bool,
}

impl ProvenRows {
    #[must_use]
    pub fn contains(&self, key: &str) -> bool {
        self.keys.contains(key)
    }

    /// Whether a statement has changed rows that the last comparison has not read afterwards.
    #[must_use]
    pub const fn has_gaps(&self) -> bool {
        self.has_gaps
    }

    /// Takes the tables that statements have changed out of the proven ones.
    pub fn forget(&mut self, unproven: &UnprovenRows) {
        if unproven.is_anywhere {
            self.keys.clear();
        }
        for table in &unproven.altered_tables {
            // The server may ignore the case of names.
            let key = rows_key_of_name(table).to_lowercase();
            self.keys.retain(|proven| proven.to_lowercase() != key);
        }
        self.has_gaps |= unproven.is_anywhere || !unproven.altered_tables.is_empty();
    }

    /// Adds a comparison that has left out the proven tables. The statements up to its snapshot matter
    /// only for those.
    pub fn add_comparison(
        &mut self,
        until_snapshot: &UnprovenRows,
        equal_keys: impl IntoIterator<Item = String>,
    ) {
        let left_out = self.keys.len();
        self.forget(until_snapshot);
        self.has_gaps = self.keys.len() < left_out;
        self.keys.extend(equal_keys);
    }
}
