//! Transactions in binary logs.

use std::str::FromStr;

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;

use super::gtid::{ErrantRange, Gtid};

/// The transactions that were copied from a binary log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ExtractedTransactions {
    pub transaction_count: u64,
    /// The GTID ranges that were copied: one for each domain and server, from its first to its last
    /// copied transaction.
    pub ranges: Vec<ErrantRange>,
}

impl ExtractedTransactions {
    pub fn add(
        &mut self,
        Gtid {
            domain,
            server,
            sequence,
        }: Gtid,
    ) {
        self.transaction_count += 1;
        match self
            .ranges
            .iter_mut()
            .find(|range| (range.domain, range.server) == (domain, server))
        {
            Some(range) => range.last_sequence = sequence,
            None => self.ranges.push(ErrantRange {
                domain,
                server,
                first_sequence: sequence,
                last_sequence: sequence,
            }),
        }
    }

    /// Whether the extracted transactions include the last transaction of `wanted`.
    #[must_use]
    pub fn includes_end_of(&self, wanted: &ErrantRange) -> bool {
        self.ranges.iter().any(|range| {
            (range.domain, range.server) == (wanted.domain, wanted.server)
                && range.last_sequence >= wanted.last_sequence
        })
    }
}

/// A transaction, with the time at which its last statement began.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoggedTransaction {
    pub time: Timestamp,
    pub gtid: Gtid,
}

/// The error for a line of `mariadb-binlog` output that lacks the time or the GTID of a
/// transaction.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("`{line}` is no transaction")]
pub struct InvalidGtidLine {
    line: String,
}

/// Parses a GTID line of `mariadb-binlog`, whose time is in UTC:
/// `#261223  3:12:52 server id 3000  end_log_pos 383 CRC32 0x2be7898f GTID 0-3000-7 ddl
/// thread_id=9`.
impl FromStr for LoggedTransaction {
    type Err = InvalidGtidLine;

    fn from_str(line: &str) -> Result<Self, InvalidGtidLine> {
        let mut words = line
            .strip_prefix('#')
            .unwrap_or_default()
            .split_whitespace();

        let parse_words = || {
            let date = words.next()?;
            let time = words.next()?;
            let gtid = words
                .skip_while(|word| *word != "GTID")
                .nth(1)?
                .parse()
                .ok()?;
            let date_time =
                DateTime::strptime("%y%m%d %H:%M:%S", format!("{date} {time:0>8}")).ok()?;
            Some(Self {
                time: date_time.to_zoned(TimeZone::UTC).ok()?.timestamp(),
                gtid,
            })
        };

        parse_words().ok_or_else(|| InvalidGtidLine {
            line: line.to_owned(),
        })
    }
}

#[cfg(test)]
mod tests;
