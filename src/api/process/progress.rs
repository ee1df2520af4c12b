//! How far the running work has come. The work only counts; the output decides when to show that.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::{Duration, Instant};

/// In the order of their start. A process has one stderr, and so one of these lists.
static RUNNING: Mutex<Vec<Weak<Progress>>> = Mutex::new(Vec::new());

static SCREEN_USER_COUNT: AtomicUsize = AtomicUsize::new(0);

/// While it exists, something is at the end of the screen that no progress may disturb, such as a
/// question.
#[derive(Debug)]
pub struct ScreenInUse(());

impl ScreenInUse {
    #[must_use]
    pub fn begin() -> Self {
        SCREEN_USER_COUNT.fetch_add(1, Ordering::SeqCst);
        Self(())
    }

    pub fn exists() -> bool {
        SCREEN_USER_COUNT.load(Ordering::SeqCst) > 0
    }
}

impl Drop for ScreenInUse {
    fn drop(&mut self) {
        SCREEN_USER_COUNT.fetch_sub(1, Ordering::SeqCst);
    }
}

/// The size that a transfer is expected to have.
#[derive(Clone, Copy, Debug)]
pub enum ExpectedSize {
    Unknown,
    /// The approximate size, taken from the file itself or from the previous backup.
    Approximate(u64),
    /// The size of the data before compression.
    Uncompressed(u64),
}

/// A piece of work, which is shown until this is dropped.
pub struct Progress {
    pub subject: String,
    pub expected: ExpectedSize,
    started_at: Instant,
    bytes: AtomicU64,
}

impl Progress {
    #[must_use]
    pub fn start(subject: impl Into<String>, expected: ExpectedSize) -> Arc<Self> {
        let progress = Arc::new(Self {
            subject: subject.into(),
            expected,
            started_at: Instant::now(),
            bytes: AtomicU64::new(0),
        });
        let mut running = RUNNING.lock().unwrap_or_else(PoisonError::into_inner);
        running.retain(|earlier| earlier.strong_count() > 0);
        running.push(Arc::downgrade(&progress));
        progress
    }

    /// The work that has started last, of all that still runs.
    pub fn current() -> Option<Arc<Self>> {
        let running = RUNNING.lock().unwrap_or_else(PoisonError::into_inner);
        running.iter().rev().find_map(Weak::upgrade)
    }

    pub fn add_bytes(&self, count: usize) {
        self.bytes.fetch_add(count as u64, Ordering::Relaxed);
    }

    pub fn set_bytes(&self, total: u64) {
        self.bytes.store(total, Ordering::Relaxed);
    }

    pub fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    pub fn elapsed(&self) -> Duration {
        self.started_at.elapsed()
    }
}
