//! Changes in binary logs.

use std::fmt;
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

/// A transaction, as `mariadb-binlog` describes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    pub at: Timestamp,
    pub gtid: String,
}

/// Where a replay of binary logs up to a time has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Replay {
    /// The last transaction that was applied. `None`: there was none after the backup.
    pub last: Option<Change>,
    /// The first transaction after the requested time. `None`: the logs end before it.
    pub next: Option<Change>,
}

/// How a replay differs from what was requested.
#[derive(Debug, PartialEq, Eq)]
pub enum ReplayGap {
    /// The server does not report the GTID position of the requested time.
    TargetUnknown,
    EndedElsewhere {
        reached: String,
        target: String,
    },
    WentTooFar(Change),
}

impl Replay {
    /// Compares the end of a replay that began after the GTID `since` with `target`: the GTID
    /// position that the server itself reports for the place where the replay was to stop.
    ///
    /// # Errors
    /// The two differ.
    pub fn verify(
        &self,
        since: &str,
        target: Option<&str>,
        until: Timestamp,
    ) -> Result<(), ReplayGap> {
        let target = target
            .filter(|target| !matches!(*target, "" | "NULL"))
            .ok_or(ReplayGap::TargetUnknown)?;
        let reached = self.last.as_ref().map_or(since, |last| &last.gtid);
        if !target.split(',').any(|gtid| gtid == reached) {
            return Err(ReplayGap::EndedElsewhere {
                reached: reached.to_owned(),
                target: target.to_owned(),
            });
        }

        match &self.last {
            Some(last) if last.at > until => Err(ReplayGap::WentTooFar(last.clone())),
            _ => Ok(()),
        }
    }
}

impl fmt::Display for ReplayGap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TargetUnknown => {
                f.write_str("the server does not report its GTID position at that time")
            }
            Self::EndedElsewhere { reached, target } => {
                write!(f, "the replay ended at {reached} instead of {target}")
            }
            Self::WentTooFar(Change { at, gtid }) => {
                write!(f, "the replay included {gtid}, which is from {at}")
            }
        }
    }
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
            let gtid = words.skip_while(|word| *word != "GTID").nth(1)?.to_owned();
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
    fn a_replay_counts_only_if_it_ends_where_the_server_says() {
        let until: Timestamp = "2026-12-23T03:12:52Z".parse().unwrap();
        let verify = |last: Option<&str>, target| {
            let last = last.map(|gtid| Change {
                at: until,
                gtid: gtid.to_owned(),
            });
            Replay { last, next: None }.verify("0-1-7", target, until)
        };
        let ended_at = |reached: &str| {
            Err(ReplayGap::EndedElsewhere {
                reached: reached.to_owned(),
                target: "0-1-90".to_owned(),
            })
        };

        assert_eq!(verify(Some("0-1-90"), Some("5-1-2,0-1-90")), Ok(()));
        assert_eq!(verify(None, Some("0-1-7")), Ok(()));
        // Only the first file was read.
        assert_eq!(verify(Some("0-1-9"), Some("0-1-90")), ended_at("0-1-9"));
        assert_eq!(verify(None, Some("0-1-90")), ended_at("0-1-7"));
        assert_eq!(verify(None, Some("NULL")), Err(ReplayGap::TargetUnknown));

        let late = Change {
            at: until + jiff::Span::new().seconds(1),
            gtid: "0-1-90".to_owned(),
        };
        let replay = Replay {
            last: Some(late.clone()),
            next: None,
        };
        assert_eq!(
            replay.verify("0-1-7", Some("0-1-90"), until),
            Err(ReplayGap::WentTooFar(late))
        );
    }

    #[test]
    fn a_transaction_is_read() {
        let line = "#261223  3:12:52 server id 3000  end_log_pos 383 CRC32 0x2be7898f \tGTID 0-3000-7 ddl thread_id=9";
        let change: Change = line.parse().unwrap();
        assert_eq!(
            (change.at.to_string().as_str(), change.gtid.as_str()),
            ("2026-12-23T03:12:52Z", "0-3000-7")
        );
        assert!(
            "kubectl-mariadb: compression gzip"
                .parse::<Change>()
                .is_err()
        );
    }
}
