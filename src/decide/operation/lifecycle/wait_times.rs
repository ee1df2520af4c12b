//! How long a command has waited for a cluster that recovers by itself.

use std::collections::BTreeMap;
use std::time::Duration;

/// The time that a command has waited under each time limit.
///
/// The reason for waiting changes, and its limit with it. A ten-minute SST must not use up the two
/// minutes allowed for the membership change that follows it. The times add up, so that the wait
/// also ends for a member that keeps joining and crashing.
#[derive(Default)]
pub struct WaitTimes {
    spent_by_limit: BTreeMap<Duration, Duration>,
    /// The limit at the previous check, and the time of that check.
    previous_check: Option<(Duration, Duration)>,
}

impl WaitTimes {
    /// Records a check, made `elapsed` after the start, whose reason for waiting has this `limit`.
    /// Returns the time spent under that limit so far.
    pub fn record_check(&mut self, limit: Duration, elapsed: Duration) -> Duration {
        if let Some((limit, since)) = self.previous_check.replace((limit, elapsed)) {
            *self.spent_by_limit.entry(limit).or_default() += elapsed.saturating_sub(since);
        }
        self.spent_by_limit.get(&limit).copied().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests;
