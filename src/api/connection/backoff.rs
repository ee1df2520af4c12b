//! Pauses between attempts. They increase, and are random, so that clients do not retry at the same
//! moment.

use std::hash::{BuildHasher as _, Hasher as _, RandomState};
use std::time::Duration;

/// Exponential backoff with jitter. The nominal delay doubles with each attempt, from
/// `initial_delay` up to `max_delay`. The actual delay is a random 50 to 100 % of the nominal one.
#[derive(Clone, Copy, Debug)]
pub struct Backoff {
    initial_delay: Duration,
    current_delay: Duration,
    max_delay: Duration,
}

impl Backoff {
    #[must_use]
    pub const fn new(initial_delay: Duration, max_delay: Duration) -> Self {
        Self {
            initial_delay,
            current_delay: initial_delay,
            max_delay,
        }
    }

    /// Returns the delay before the next attempt, and doubles the one after it.
    pub fn next_delay(&mut self) -> Duration {
        let full_delay = self.current_delay;
        self.current_delay = (full_delay * 2).min(self.max_delay);
        full_delay / 2 + (full_delay / 2).mul_f64(random_fraction())
    }

    /// Resets the delay to its initial value. Call this after an attempt has succeeded.
    pub const fn reset(&mut self) {
        self.current_delay = self.initial_delay;
    }
}

/// Returns a random number from 0 to 1, for jitter. It is derived from the random seed of the
/// standard library's hash maps, which is good enough for that purpose.
pub(crate) fn random_fraction() -> f64 {
    f64::from(RandomState::new().build_hasher().finish() as u32) / f64::from(u32::MAX)
}

#[cfg(test)]
mod tests;
