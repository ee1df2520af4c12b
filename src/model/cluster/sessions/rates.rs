//! Rates of queries and commits, from two readings of a server's counters.

use std::collections::BTreeMap;
use std::time::Duration;

use super::MemberSessions;
use crate::cluster::snapshot::Snapshot;
use crate::names::Ordinal;

/// The least time over which rates are measured. In less, one burst of queries would dominate.
pub const MIN_RATE_INTERVAL: Duration = Duration::from_secs(1);

/// The status counters of a server at one moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    /// The server's clock, since 1970.
    pub time: Duration,
    pub queries: u64,
    /// How many of `queries` the session that read the counters has sent.
    pub own_queries: u64,
    /// The committed transactions that have changed data.
    pub commits: u64,
    /// Galera: local transactions that failed certification, or that an applier aborted.
    pub conflicts: u64,
    /// Galera: for how long flow control has paused writes.
    pub paused: Duration,
    /// Galera: how often this member has asked the others to pause.
    pub pauses_sent: u64,
}

/// What a server did between two readings of its counters.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Rates {
    pub interval: Duration,
    pub queries_per_second: f64,
    pub commits_per_second: f64,
    pub conflicts_per_second: f64,
    pub paused_fraction: f64,
    pub has_requested_pause: bool,
}

impl Rates {
    /// Computes the rates since `previous_check`, the last reading of an earlier check, or else
    /// between the two readings of one check. `None` if the server was restarted in between, or if
    /// the interval is too short.
    fn measure([first, last]: [Counters; 2], previous_check: Option<Counters>) -> Option<Self> {
        let (start, own_queries) = match previous_check {
            // The server also counts the end of the earlier check's connection.
            Some(previous) => (previous, last.own_queries + 1),
            None => (first, last.own_queries.saturating_sub(first.own_queries)),
        };
        let interval = last
            .time
            .checked_sub(start.time)
            .filter(|it| *it >= MIN_RATE_INTERVAL)?;
        let queries = last.queries.checked_sub(start.queries)?;
        let per_second = |count: u64| count as f64 / interval.as_secs_f64();

        Some(Self {
            interval,
            queries_per_second: per_second(queries.saturating_sub(own_queries)),
            commits_per_second: per_second(last.commits.checked_sub(start.commits)?),
            conflicts_per_second: per_second(last.conflicts.saturating_sub(start.conflicts)),
            paused_fraction: (last.paused.saturating_sub(start.paused))
                .div_duration_f64(interval)
                .min(1.0),
            has_requested_pause: last.pauses_sent > start.pauses_sent,
        })
    }
}

/// Measures the rates of all servers over consecutive snapshots.
#[derive(Clone, Debug, Default)]
pub struct RateMeter {
    /// The last reading of each server, and the rates up to it.
    readings: BTreeMap<Ordinal, (Counters, Option<Rates>)>,
}

impl RateMeter {
    /// Returns the rates of each server since its previous sample. A sample that was measured
    /// before keeps its rates.
    pub fn measure(&mut self, snapshot: &Snapshot) -> BTreeMap<Ordinal, Rates> {
        let read = |member: MemberSessions| {
            let counters = member.list.counters?;
            let rates = match self.readings.get(&member.ordinal) {
                Some((previous, rates)) if *previous == counters[1] => *rates,
                previous => Rates::measure(counters, previous.map(|it| it.0)),
            };
            Some((member.ordinal, (counters[1], rates)))
        };
        self.readings = MemberSessions::all(snapshot).filter_map(read).collect();

        let readings = self.readings.iter();
        readings
            .filter_map(|(ordinal, (_, rates))| Some((*ordinal, (*rates)?)))
            .collect()
    }
}
