//! The time limit of a whole operation.

use std::sync::Arc;
use std::time::{Duration, Instant};

/// Returns the current instant.
pub type MonotonicClock = Arc<dyn Fn() -> Instant + Send + Sync>;

/// The instant at which `--timeout` ends a command, if any.
#[derive(Clone)]
pub struct Deadline {
    end: Option<Instant>,
    clock: MonotonicClock,
}

impl Deadline {
    /// A `timeout` of zero means no limit.
    #[must_use]
    pub fn after(timeout: Duration, clock: &MonotonicClock) -> Self {
        Self {
            end: clock().checked_add(timeout).filter(|_| !timeout.is_zero()),
            clock: Arc::clone(clock),
        }
    }

    #[must_use]
    pub fn remaining(&self) -> Duration {
        self.end.map_or(Duration::MAX, |end| {
            end.saturating_duration_since((self.clock)())
        })
    }

    #[must_use]
    pub fn has_passed(&self) -> bool {
        self.remaining().is_zero()
    }
}
