//! How long a command has waited for a cluster that recovers by itself.

use std::collections::BTreeMap;
use std::time::Duration;

/// Tracks how long a command has waited, separately for each time limit.
///
/// Each reason for waiting has its own limit, so a ten-minute SST does not use up the two minutes
/// allowed for the membership change after it. Repeated waits under one limit add up, so that a
/// member that keeps joining and crashing still causes a timeout.
#[derive(Default)]
pub struct WaitTimes {
    time_spent_per_limit: BTreeMap<Duration, Duration>,
    /// The time limit and the elapsed time that were passed to the previous call of `record_wait`.
    previous_limit_and_elapsed: Option<(Duration, Duration)>,
}

impl WaitTimes {
    /// Records that the command is waiting under the time limit `limit`, at `elapsed` since it
    /// started. Returns the total time waited under that limit so far.
    pub fn record_wait(&mut self, limit: Duration, elapsed: Duration) -> Duration {
        if let Some((limit, since)) = self.previous_limit_and_elapsed.replace((limit, elapsed)) {
            *self.time_spent_per_limit.entry(limit).or_default() += elapsed.saturating_sub(since);
        }
        self.time_spent_per_limit
            .get(&limit)
            .copied()
            .unwrap_or_default()
    }
}

#[cfg(test)]
mod tests;
