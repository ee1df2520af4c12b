//! How far back the binary log of a server goes.
//!
//! The log of a server that was rebuilt begins where its copy ended, and does not record that.
//! Without `gtid_strict_mode`, a replica that asks it for an earlier position gets no error, and
//! misses the transactions in between.

use std::collections::BTreeMap;
use std::fmt;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::gtid::{Gtid, GtidList, GtidState};

/// Where a binary log begins.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BinlogStart {
    /// For each GTID domain, the last sequence number before the binary log begins.
    #[serde(rename = "before")]
    preceding_sequence_by_domain: BTreeMap<u32, u64>,
    /// The last GTIDs of the binary log files that were purged. Empty if the log still has its
    /// first transaction.
    #[serde(rename = "purged")]
    pub purged_gtids: GtidState,
}

impl BinlogStart {
    /// The start of a binary log that begins right after `gtids`.
    pub fn after_gtids(gtids: impl IntoIterator<Item = Gtid>) -> Self {
        let mut last_missing = BTreeMap::new();
        for gtid in gtids.into_iter().filter(|gtid| gtid.sequence > 0) {
            let last = last_missing.entry(gtid.domain).or_insert(0);
            *last = gtid.sequence.max(*last);
        }

        Self {
            preceding_sequence_by_domain: last_missing,
            purged_gtids: GtidState::default(),
        }
    }

    /// Determines where a binary log begins from one row of `SHOW BINLOG EVENTS`: `kind` is its
    /// `Event_type`, and `info` its `Info`. Returns `None` if this event does not show the start.
    #[must_use]
    pub fn from_event(kind: &str, info: &str) -> Option<Self> {
        match kind {
            "Gtid_list" => {
                let earlier: GtidState = info.trim_matches(['[', ']']).parse().ok()?;
                (!earlier.is_empty()).then(|| Self {
                    purged_gtids: earlier.clone(),
                    ..Self::after_gtids(earlier.0)
                })
            }
            "Gtid" => {
                let first: Gtid = info
                    .split_whitespace()
                    .skip_while(|word| *word != "GTID")
                    .nth(1)?
                    .parse()
                    .ok()?;
                Some(Self::after_gtids([Gtid {
                    sequence: first.sequence.saturating_sub(1),
                    ..first
                }]))
            }
            _ => None,
        }
    }

    /// Whether the log begins after the transaction with number `sequence` in `domain`.
    #[must_use]
    pub(crate) fn begins_after(&self, domain: u32, sequence: u64) -> bool {
        self.preceding_sequence_by_domain
            .get(&domain)
            .is_some_and(|last| *last >= sequence)
    }

    /// Whether the log has every transaction after `position`.
    #[must_use]
    pub fn has_all_transactions_after(&self, position: &GtidList) -> bool {
        self.preceding_sequence_by_domain
            .iter()
            .all(|(domain, last)| {
                position
                    .0
                    .get(domain)
                    .is_some_and(|gtid| gtid.sequence >= *last)
            })
    }
}

impl fmt::Display for BinlogStart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.preceding_sequence_by_domain.is_empty() {
            return f.write_str("begins at the first transaction");
        }

        let domains: Vec<String> = self
            .preceding_sequence_by_domain
            .iter()
            .map(|(domain, last)| format!("{last} of domain {domain}"))
            .collect();
        write!(f, "begins after transaction {}", domains.join(", "))
    }
}

/// The result of one run that copies a server's new binary logs to backup storage.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CopiedBinlogs {
    pub pod: String,
    /// The names of the stored files that were written.
    pub files: Vec<String>,
    pub size_bytes: u64,
    /// The stored logs contain everything that was committed before this time.
    pub complete_until: Timestamp,
    /// Whether the logs were decrypted: the server encrypts them, but the copies are not encrypted.
    pub was_decrypted: bool,
}

#[cfg(test)]
mod tests;
