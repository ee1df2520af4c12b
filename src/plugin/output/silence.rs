//! Shows that a command still works while it prints nothing: as a spinner on a terminal, and
//! otherwise as a line every few seconds.

#[cfg(test)]
mod tests;

use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use api::process::progress::ScreenInUse;

use super::age::format_duration;
use super::progress::LiveLines;
use super::transfer::describe_current_progress;

const SPINNER_DELAY: Duration = Duration::from_secs(2);
const LINE_INTERVAL: Duration = Duration::from_secs(4);
const TICK: Duration = Duration::from_millis(200);
const WITHOUT_PROGRESS: &str = "still working";

static SILENCE: Mutex<Silence> = Mutex::new(Silence::ENDED);

struct Silence {
    /// `None` from an output until the next tick.
    since: Option<Instant>,
    lines_printed: u32,
    spinner: Option<LiveLines>,
}

fn lock_silence() -> MutexGuard<'static, Silence> {
    SILENCE.lock().unwrap_or_else(PoisonError::into_inner)
}

fn end_silence() {
    *lock_silence() = Silence::ENDED;
}

/// Ends the silence, and shows none until the result is dropped. Call it before any output.
pub(super) fn take_screen() -> ScreenInUse {
    let screen = ScreenInUse::begin();
    end_silence();
    screen
}

/// Watches the output until it is dropped. It has a thread, because work may block the main one.
pub struct SilenceWatch {
    _stop: Sender<()>,
}

impl SilenceWatch {
    pub(super) fn start(
        can_redraw: bool,
        mut print_line: impl FnMut(&str) + Send + 'static,
    ) -> Self {
        let (stop, stopped) = channel();
        std::thread::spawn(move || {
            while stopped.recv_timeout(TICK) == Err(RecvTimeoutError::Timeout) {
                let mut silence = lock_silence();
                if ScreenInUse::exists() {
                    *silence = Silence::ENDED;
                } else {
                    silence.show_if_due(Instant::now(), can_redraw, &mut print_line);
                }
            }
        });
        Self { _stop: stop }
    }
}

impl Drop for SilenceWatch {
    fn drop(&mut self) {
        end_silence();
    }
}

impl Silence {
    const ENDED: Self = Self {
        since: None,
        lines_printed: 0,
        spinner: None,
    };

    fn show_if_due(&mut self, now: Instant, can_redraw: bool, print_line: &mut impl FnMut(&str)) {
        let elapsed = now - *self.since.get_or_insert(now);
        if can_redraw {
            if elapsed >= SPINNER_DELAY && self.spinner.is_none() {
                self.spinner = Some(LiveLines::spinner(WITHOUT_PROGRESS, elapsed));
            }
        } else if elapsed >= LINE_INTERVAL * (self.lines_printed + 1) {
            // A process that was suspended does not make up for the lines that it has missed.
            self.lines_printed = elapsed.div_duration_f64(LINE_INTERVAL) as u32;
            let text = describe_current_progress().unwrap_or_else(|| WITHOUT_PROGRESS.to_owned());
            print_line(&format!("{text} ({})", format_duration(elapsed.as_secs())));
        }
    }
}
