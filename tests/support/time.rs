//! Ways to wait that do not depend on the speed of the machine.

use std::time::{Duration, Instant};

/// The time limit for something that must happen. Only a test that fails waits this long.
pub const HANG_TIMEOUT: Duration = Duration::from_secs(120);

const CLOCK_STEP: Duration = Duration::from_millis(1);

/// Waits until `condition` holds. Returns `false` after [`HANG_TIMEOUT`].
pub async fn becomes_true(condition: impl Fn() -> bool) -> bool {
    let started_at = Instant::now();
    while !condition() {
        if started_at.elapsed() > HANG_TIMEOUT {
            return false;
        }
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
    true
}

pub async fn wait_until(condition: impl Fn() -> bool) {
    assert!(
        becomes_true(condition).await,
        "the condition never became true"
    );
}

/// Makes Tokio's clock advance by a millisecond with each turn of this test's event loop. A message
/// to the fake API server then takes a few milliseconds, however busy the machine is.
///
/// A run of the whole program has its own event loop, and is not affected.
pub fn use_stepped_clock() {
    tokio::time::pause();
    // This task is always ready, so Tokio never skips to the next timer while a message travels.
    tokio::spawn(async {
        loop {
            std::thread::sleep(CLOCK_STEP);
            tokio::time::advance(CLOCK_STEP).await;
        }
    });
}

/// For a `--timeout` on the real clock that must expire at a certain point of a command. `attempt`
/// gets the flag, and returns `None` if it expired before that point. It then gets a longer one.
pub async fn with_sufficient_timeout<T>(attempt: impl AsyncFn(&str) -> Option<T>) -> T {
    for seconds in [1, 4, 16, 64] {
        if let Some(result) = attempt(&format!("--timeout={seconds}s")).await {
            return result;
        }
    }
    panic!("the command never reached the point at which it should time out");
}
