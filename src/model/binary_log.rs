//! How far back the binary log of a server goes.
//!
//! The log of a server that was rebuilt begins where its copy ended, and does not record that. Without `gtid_strict_mode`, a replica that
//! asks it for an earlier position gets no error, and misses the transactions in between.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use super::gtid::{Gtid, GtidList, GtidState};

/// Where a binary log begins.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogStart {
    /// For each domain, the last sequence number that the log does not contain.
    before: BTreeMap<u32, u64>,
    /// The last transactions in files that were purged. Empty: the log still has its first transaction.
    pub purged: GtidState,
}

impl LogStart {
    /// A log that begins after these transactions.
    pub fn after(gtids: impl IntoIterator<Item = Gtid>) -> Self {
        let mut start = BTreeMap::new();
        for gtid in gtids.into_iter().filter(|gtid| gtid.sequence > 0) {
            let last = start.entry(gtid.domain).or_insert(0);
            *last = gtid.sequence.max(*last);
        }
        Self {
            before: start,
            purged: GtidState::default(),
        }
    }

    /// By `Event_type` and `Info` of a row of `SHOW BINLOG EVENTS`. `None`: this event does not show it.
    #[must_use]
    pub fn of_event(kind: &str, info: &str) -> Option<Self> {
        match kind {
            "Gtid_list" => {
                let earlier: GtidState = info.trim_matches(['[', ']']).parse().ok()?;
                (!earlier.is_empty()).then(|| Self {
                    purged: earlier.clone(),
                    ..Self::after(earlier.0)
                })
            }
            "Gtid" => {
                let first: Gtid = info
                    .split_whitespace()
                    .skip_while(|word| *word != "GTID")
                    .nth(1)?
                    .parse()
                    .ok()?;
                Some(Self::after([Gtid {
                    sequence: first.sequence.saturating_sub(1),
                    ..first
                }]))
            }
            _ => None,
        }
    }

    /// Whether the log begins after this transaction.
    #[must_use]
    pub fn is_after(&self, domain: u32, sequence: u64) -> bool {
        self.before
            .get(&domain)
            .is_some_and(|last| *last >= sequence)
    }

    /// Whether the log has every transaction after `position`.
    #[must_use]
    pub fn reaches(&self, position: &GtidList) -> bool {
        self.before.iter().all(|(domain, last)| {
            position
                .0
                .get(domain)
                .is_some_and(|gtid| gtid.sequence >= *last)
        })
    }
}

impl fmt::Display for LogStart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.before.is_empty() {
            return f.write_str("begins at the first transaction");
        }
        let domains: Vec<String> = self
            .before
            .iter()
            .map(|(domain, last)| format!("{last} of domain {domain}"))
            .collect();
        write!(f, "begins after transaction {}", domains.join(", "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_reaches_the_positions_from_its_start_on() {
        for (kind, info, position, expected) in [
            ("Gtid_list", "[0-101-9,0-100-57]", "0-100-57", Some(true)),
            ("Gtid_list", "[0-100-57,0-101-9]", "0-100-56", Some(false)),
            ("Gtid_list", "[0-100-57,7-100-2]", "0-100-99", Some(false)),
            ("Gtid_list", "[]", "", None),
            ("Gtid", "BEGIN GTID 0-100-58 cid=12", "0-100-57", Some(true)),
            ("Gtid", "BEGIN GTID 0-100-58", "0-100-56", Some(false)),
            ("Gtid", "GTID 0-100-1", "", Some(true)),
            ("Query", "GTID 0-100-58", "", None),
        ] {
            let reaches = LogStart::of_event(kind, info)
                .map(|start| start.reaches(&position.parse().unwrap()));
            assert_eq!(reaches, expected, "{kind} {info}, {position}");
        }
    }
}
