//! How long a command has waited for a cluster that recovers by itself.

use std::collections::BTreeMap;
use std::time::Duration;

/// The time spent under each time limit.
///
/// The reason for waiting changes, and its limit with it. An SST of ten minutes must not use up the two minutes of the change of
/// membership that follows it. Times add up, so that the wait also ends for a member that keeps joining and crashing.
#[derive(Default)]
pub struct Waits {
    spent: BTreeMap<Duration, Duration>,
    /// The limit at the previous check, and the time of that check.
    previous: Option<(Duration, Duration)>,
}

impl Waits {
    /// Notes a check, `elapsed` after the start, that found a reason with this `limit`. Returns the time spent under that limit.
    pub fn under(&mut self, limit: Duration, elapsed: Duration) -> Duration {
        if let Some((limit, since)) = self.previous.replace((limit, elapsed)) {
            *self.spent.entry(limit).or_default() += elapsed.saturating_sub(since);
        }
        self.spent.get(&limit).copied().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// For checks as (second, limit): the seconds spent under the limit of each.
    fn spent(checks: &[(u64, u64)]) -> Vec<u64> {
        let (mut waits, seconds) = (Waits::default(), Duration::from_secs);
        checks
            .iter()
            .map(|(at, limit)| waits.under(seconds(*limit), seconds(*at)).as_secs())
            .collect()
    }

    #[test]
    fn a_long_transfer_does_not_count_against_the_short_limit_that_follows() {
        assert_eq!(
            spent(&[(0, 3600), (599, 3600), (600, 120), (605, 120)]),
            [0, 599, 0, 5]
        );
    }

    #[test]
    fn reasons_that_alternate_reach_their_limits() {
        assert_eq!(
            spent(&[(0, 120), (70, 3600), (80, 120), (150, 3600), (160, 120)]),
            [0, 0, 70, 10, 140]
        );
    }
}
