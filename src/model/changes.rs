//! Changes in binary logs.

use std::str::FromStr;

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;

use super::gtid::{Errant, Gtid};

/// The transactions that were copied from a binary log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Extracted {
    pub count: u64,
    /// The first and the last one of each domain and server.
    pub ranges: Vec<Errant>,
}

impl Extracted {
    pub fn add(
        &mut self,
        Gtid {
            domain,
            server,
            sequence,
        }: Gtid,
    ) {
        self.count += 1;
        match self
            .ranges
            .iter_mut()
            .find(|range| (range.domain, range.server) == (domain, server))
        {
            Some(range) => range.to = sequence,
            None => self.ranges.push(Errant {
                domain,
                server,
                from: sequence,
                to: sequence,
            }),
        }
    }

    /// Whether the last transaction of `wanted` is among them.
    #[must_use]
    pub fn ends_with(&self, wanted: &Errant) -> bool {
        self.ranges.iter().any(|range| {
            (range.domain, range.server) == (wanted.domain, wanted.server) && range.to >= wanted.to
        })
    }
}

/// A transaction, with the time at which its last statement began.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    pub at: Timestamp,
    pub gtid: Gtid,
}

/// A line of `mariadb-binlog`, with its time in UTC:
/// `#261223  3:12:52 server id 3000  end_log_pos 383 CRC32 0x2be7898f GTID 0-3000-7 ddl thread_id=9`.
impl FromStr for Change {
    type Err = String;

    fn from_str(line: &str) -> Result<Self, String> {
        let mut words = line
            .strip_prefix('#')
            .unwrap_or_default()
            .split_whitespace();
        let read = || {
            let (date, time) = (words.next()?, words.next()?);
            let gtid = words
                .skip_while(|word| *word != "GTID")
                .nth(1)?
                .parse()
                .ok()?;
            let at = DateTime::strptime("%y%m%d %H:%M:%S", format!("{date} {time:0>8}")).ok()?;
            Some(Self {
                at: at.to_zoned(TimeZone::UTC).ok()?.timestamp(),
                gtid,
            })
        };
        read().ok_or_else(|| format!("`{line}` is no transaction"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_transaction_is_read() {
        let line = "#261223  3:12:52 server id 3000  end_log_pos 383 CRC32 0x2be7898f \tGTID 0-3000-7 ddl thread_id=9";
        let change: Change = line.parse().unwrap();
        assert_eq!(
            [change.at.to_string(), change.gtid.to_string()],
            ["2026-12-23T03:12:52Z", "0-3000-7"]
        );
        assert!(
            "kubectl-mariadb: compression gzip"
                .parse::<Change>()
                .is_err()
        );
    }
}
