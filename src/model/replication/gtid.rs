//! MariaDB GTIDs: `domain-server-sequence`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Gtid {
    pub domain: u32,
    pub server: u32,
    pub sequence: u64,
}

/// The server id in a GTID that stands for all writes of a primary without a binary log. No server
/// has this id.
const UNLOGGED_SERVER_ID: u32 = 0;

impl Gtid {
    /// Whether this GTID stands for writes that no binary log has.
    #[must_use]
    pub const fn marks_unlogged_writes(self) -> bool {
        self.server == UNLOGGED_SERVER_ID
    }
}

/// A replication position: the last GTID of each domain.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct GtidList(pub BTreeMap<u32, Gtid>);

/// The value of `gtid_binlog_state`: the last sequence number for each pair of domain and server
/// id, in the order that the server reports.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct GtidState(pub Vec<Gtid>);

/// A range of errant transactions: transactions of one server in one domain that the replication
/// source lacks. The range includes both ends. It may have gaps, because all servers of a domain
/// share one sequence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ErrantRange {
    pub domain: u32,
    pub server: u32,
    #[serde(rename = "from")]
    pub first_sequence: u64,
    #[serde(rename = "to")]
    pub last_sequence: u64,
}

impl ErrantRange {
    /// Whether it stands for writes of which no binary log has a record.
    #[must_use]
    pub const fn is_unlogged(&self) -> bool {
        self.server == UNLOGGED_SERVER_ID
    }
}

impl GtidList {
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether this position has reached `other` in every domain of `other`. This is the condition
    /// that `MASTER_GTID_WAIT` waits for. It is always true if `other` is empty.
    #[must_use]
    pub fn covers(&self, other: &Self) -> bool {
        other.0.values().all(|theirs| {
            self.0
                .get(&theirs.domain)
                .is_some_and(|mine| mine.sequence > theirs.sequence || mine == theirs)
        })
    }

    /// Whether `other` has the same GTID as this position in each of this position's domains.
    /// Additional domains of `other` are ignored.
    #[must_use]
    pub fn matches_in_own_domains(&self, other: &Self) -> bool {
        self.0
            .iter()
            .all(|(domain, last)| other.0.get(domain) == Some(last))
    }

    /// This position, followed in `domain` by a GTID that stands for writes that no binary log has.
    ///
    /// A server without a binary log gives its own writes no GTIDs. With this as its
    /// `gtid_slave_pos`, it does not seem to have the same data as the servers that stayed behind,
    /// and it rejects them as replicas once it has a binary log.
    #[must_use]
    pub fn with_unlogged_writes(mut self, domain: u32) -> Self {
        let last = self.0.get(&domain).copied();
        if !last.is_some_and(Gtid::marks_unlogged_writes) {
            let marker = Gtid {
                domain,
                server: UNLOGGED_SERVER_ID,
                sequence: last.map_or(0, |last| last.sequence) + 1,
            };
            self.0.insert(domain, marker);
        }
        self
    }

    /// Merges two positions of one server, keeping the later GTID of each domain.
    #[must_use]
    pub fn max_per_domain(&self, other: &Self) -> Self {
        let mut furthest = self.clone();
        for gtid in other.0.values() {
            let latest = furthest.0.entry(gtid.domain).or_insert(*gtid);
            if gtid.sequence > latest.sequence {
                *latest = *gtid;
            }
        }
        furthest
    }
}

impl GtidState {
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The last sequence number of `server` in `domain`, or 0 if this state has none.
    #[must_use]
    pub fn last_sequence(&self, domain: u32, server: u32) -> u64 {
        self.0
            .iter()
            .find(|gtid| (gtid.domain, gtid.server) == (domain, server))
            .map_or(0, |gtid| gtid.sequence)
    }

    /// This state with `gtids` added. The later GTID of each domain and server is kept.
    #[must_use]
    pub fn merged_with<'a>(&self, gtids: impl IntoIterator<Item = &'a Gtid>) -> Self {
        let mut merged = self.0.clone();
        for gtid in gtids {
            let is_same_origin =
                |known: &&mut Gtid| (known.domain, known.server) == (gtid.domain, gtid.server);
            match merged.iter_mut().find(is_same_origin) {
                Some(known) => known.sequence = known.sequence.max(gtid.sequence),
                None => merged.push(*gtid),
            }
        }
        Self(merged)
    }

    /// The transactions in this state that `source` lacks, found by comparing sequence numbers for
    /// each domain and server. This works with and without `gtid_strict_mode`.
    ///
    /// `source` must be complete: its server logs what it replicates, and has had no `RESET
    /// MASTER`. Otherwise use [`Self::errant_ranges_after_position`].
    #[must_use]
    pub fn errant_ranges_missing_from(&self, source: &Self) -> Vec<ErrantRange> {
        self.ranges_after_source_sequence(|gtid| source.last_sequence(gtid.domain, gtid.server))
    }

    /// The transactions in this state that lie beyond a source's `position`. This is the fallback
    /// for a source whose binary log is empty or does not go back far enough. It misses errant
    /// transactions before that position.
    #[must_use]
    pub fn errant_ranges_after_position(&self, position: &GtidList) -> Vec<ErrantRange> {
        self.ranges_after_source_sequence(|gtid| match position.0.get(&gtid.domain) {
            Some(reached) if reached.marks_unlogged_writes() => reached.sequence.saturating_sub(1),
            Some(reached) if reached.sequence == gtid.sequence && reached.server != gtid.server => {
                gtid.sequence.saturating_sub(1)
            }
            Some(reached) => reached.sequence,
            None => 0,
        })
    }

    fn ranges_after_source_sequence(
        &self,
        source_sequence: impl Fn(&Gtid) -> u64,
    ) -> Vec<ErrantRange> {
        let errant_range = |gtid: &Gtid| {
            let last_known = source_sequence(gtid);
            let domain = gtid.domain;
            let server = gtid.server;
            let last_sequence = gtid.sequence;
            (last_sequence > last_known).then_some(ErrantRange {
                domain,
                server,
                first_sequence: last_known + 1,
                last_sequence,
            })
        };
        self.0.iter().filter_map(errant_range).collect()
    }
}

impl fmt::Display for Gtid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}-{}", self.domain, self.server, self.sequence)
    }
}

/// Formats the range as `0-12-3512` or `0-12-3512..3513`, or as `≤0-12-3513` if the source knows
/// nothing of that server. The number of earlier transactions is then unknown, because all servers
/// of a domain share its numbers.
impl fmt::Display for ErrantRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            domain,
            server,
            first_sequence,
            last_sequence,
        } = self;
        match first_sequence {
            _ if self.is_unlogged() => f.write_str("written without a binary log"),
            1 if *last_sequence > 1 => write!(f, "≤{domain}-{server}-{last_sequence}"),
            _ if last_sequence > first_sequence => {
                write!(f, "{domain}-{server}-{first_sequence}..{last_sequence}")
            }
            _ => write!(f, "{domain}-{server}-{first_sequence}"),
        }
    }
}

impl fmt::Display for GtidList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_gtids(f, self.0.values())
    }
}

impl fmt::Display for GtidState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_gtids(f, &self.0)
    }
}

fn write_gtids<'a>(
    f: &mut fmt::Formatter<'_>,
    gtids: impl IntoIterator<Item = &'a Gtid>,
) -> fmt::Result {
    for (index, gtid) in gtids.into_iter().enumerate() {
        if index > 0 {
            f.write_str(",")?;
        }
        write!(f, "{gtid}")?;
    }
    Ok(())
}

/// Why a text is not a GTID, a GTID position or a GTID state.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidGtid {
    #[error("`{0}` is no GTID (DOMAIN-SERVER-SEQUENCE)")]
    Malformed(String),
    #[error("the position `{text}` names domain {domain} twice")]
    DuplicateDomain { text: String, domain: u32 },
    #[error("the state `{text}` names server {server} of domain {domain} twice")]
    DuplicateServer {
        text: String,
        server: u32,
        domain: u32,
    },
}

impl FromStr for Gtid {
    type Err = InvalidGtid;

    fn from_str(text: &str) -> Result<Self, InvalidGtid> {
        parse_gtid(text.trim()).ok_or_else(|| InvalidGtid::Malformed(text.to_owned()))
    }
}

fn parse_gtid(text: &str) -> Option<Gtid> {
    let mut parts = text
        .split('-')
        .map(|part| if part.starts_with('+') { "" } else { part });
    let domain = parts.next()?;
    let server = parts.next()?;
    let sequence = parts.next()?;
    if parts.next().is_some() {
        return None;
    }

    Some(Gtid {
        domain: domain.parse().ok()?,
        server: server.parse().ok()?,
        sequence: sequence.parse().ok()?,
    })
}

impl FromStr for GtidList {
    type Err = InvalidGtid;

    fn from_str(text: &str) -> Result<Self, InvalidGtid> {
        let mut list = BTreeMap::new();
        for gtid in parse_gtids(text)? {
            if let Some(other) = list.insert(gtid.domain, gtid) {
                return Err(InvalidGtid::DuplicateDomain {
                    text: text.to_owned(),
                    domain: other.domain,
                });
            }
        }
        Ok(Self(list))
    }
}

impl FromStr for GtidState {
    type Err = InvalidGtid;

    fn from_str(text: &str) -> Result<Self, InvalidGtid> {
        let state = parse_gtids(text)?;
        let mut unique_keys = BTreeSet::new();
        match state
            .iter()
            .find(|gtid| !unique_keys.insert((gtid.domain, gtid.server)))
        {
            Some(gtid) => Err(InvalidGtid::DuplicateServer {
                text: text.to_owned(),
                server: gtid.server,
                domain: gtid.domain,
            }),
            None => Ok(Self(state)),
        }
    }
}

fn parse_gtids(text: &str) -> Result<Vec<Gtid>, InvalidGtid> {
    if text.trim().is_empty() {
        Ok(Vec::new())
    } else {
        text.split(',').map(str::parse).collect()
    }
}

/// Implements the conversions by which serde stores a type as the text that the server prints.
macro_rules! as_text {
    ($($kind:ty),*) => {$(
        impl TryFrom<String> for $kind {
            type Error = InvalidGtid;

            fn try_from(text: String) -> Result<Self, InvalidGtid> {
                text.parse()
            }
        }

        impl From<$kind> for String {
            fn from(value: $kind) -> Self {
                value.to_string()
            }
        }
    )*};
}

as_text!(Gtid, GtidList, GtidState);

#[cfg(test)]
mod tests;
