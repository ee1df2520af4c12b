//! Whether a run of this program is still there: alive, awake, and with or without its terminal.

use std::cell::Cell;
use std::convert::Infallible;
use std::fs::{self, File};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};

use super::Clock;

static OUTLIVES_TERMINAL: AtomicBool = AtomicBool::new(false);

/// Keeps the program running if its terminal is closed, as under `nohup`. Must be called inside the
/// async runtime.
pub fn outlive_terminal() {
    OUTLIVES_TERMINAL.store(true, Ordering::Relaxed);
    // The handler stays installed when its stream is dropped.
    #[cfg(unix)]
    let _ = tokio::signal::unix::signal(tokio::signal::unix::SignalKind::hangup());
}

/// Completes when the terminal is closed, unless the program is to outlive it.
pub(super) async fn wait_for_hangup() {
    #[cfg(unix)]
    if !*IS_UNDER_NOHUP
        && let Ok(mut hangups) =
            tokio::signal::unix::signal(tokio::signal::unix::SignalKind::hangup())
        && hangups.recv().await.is_some()
        && !OUTLIVES_TERMINAL.load(Ordering::Relaxed)
    {
        return;
    }
    std::future::pending::<()>().await;
}

/// Whether the program was started with SIGHUP ignored, which a handler would undo. Only Linux shows
/// that; `nohup` also takes stderr from the terminal.
#[cfg(unix)]
static IS_UNDER_NOHUP: std::sync::LazyLock<bool> = std::sync::LazyLock::new(|| {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    match mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok()) {
        Some(ignored) => ignored & 1 == 1,
        None => !std::io::IsTerminal::is_terminal(&std::io::stderr()),
    }
});

/// An empty file that a run keeps locked. The system ends the lock with the process, so another run
/// on this machine can prove that it is gone.
pub struct SessionFile {
    path: PathBuf,
    _lock: File,
}

impl SessionFile {
    /// `None` if the temporary folder is unfit. Others then have only the heartbeat to go by.
    pub fn create(session_id: &str) -> Option<Self> {
        let path = session_path(session_id)?;
        // It gets its name only when it is locked.
        let file = tempfile::NamedTempFile::new().ok()?;
        file.as_file().try_lock().ok()?;
        Some(Self {
            _lock: file.persist(&path).ok()?,
            path,
        })
    }

    /// The file of a run that has ended without removing it.
    pub fn find_abandoned(session_id: &str) -> Option<Self> {
        let path = session_path(session_id).filter(|it| it.is_file())?;
        let file = File::open(&path).ok()?;
        file.try_lock_shared().ok()?;
        Some(Self { path, _lock: file })
    }

    pub fn remove(self) {
        let _ = fs::remove_file(self.path);
    }
}

/// The id comes from the journal, which others can write.
fn session_path(session_id: &str) -> Option<PathBuf> {
    let is_valid = session_id.bytes().all(|it| it.is_ascii_hexdigit());
    is_valid.then(|| std::env::temp_dir().join(format!("kubectl-mariadb-{session_id}.lock")))
}

/// Notices that the machine has slept, or that the process was stopped.
pub struct SleepDetector {
    clock: Clock,
    last_awake: Cell<Timestamp>,
    has_slept: Cell<bool>,
}

impl SleepDetector {
    const SHORTEST_SLEEP: SignedDuration = SignedDuration::from_secs(20);

    pub fn new(clock: Clock) -> Self {
        Self {
            clock,
            last_awake: Cell::new(clock.now()),
            has_slept: Cell::new(false),
        }
    }

    /// Must be polled beside the work.
    pub async fn watch(&self) -> Infallible {
        loop {
            self.has_slept();
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    }

    /// Since the last call of [`Self::take_sleep`].
    pub fn has_slept(&self) -> bool {
        let now = self.clock.now();
        let gap = now.duration_since(self.last_awake.replace(now));
        self.has_slept
            .update(|it| it || gap >= Self::SHORTEST_SLEEP);
        self.has_slept.get()
    }

    pub fn take_sleep(&self) -> bool {
        self.has_slept() && self.has_slept.take()
    }
}

#[cfg(test)]
mod tests;
