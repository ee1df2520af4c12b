//! A line that shows what the command waits for, on stderr and only on a terminal.

use std::cell::{Cell, RefCell};
use std::sync::LazyLock;
use std::time::Duration;

use indicatif::{MultiProgress, ProgressBar, ProgressState, ProgressStyle};

use api::process::Terminal;
use api::process::progress::ScreenInUse;

use super::age::format_duration;
use super::silence::take_screen;
use super::transfer::describe_current_progress;

/// How long to wait before showing the spinner. Most commands finish sooner, and a line that
/// appears for a moment only distracts.
const SPINNER_DELAY: Duration = Duration::from_millis(500);

/// Runs `work`, and shows a spinner with `message` if it takes longer than half a second.
pub async fn with_spinner<T>(
    terminal: Terminal,
    message: &'static str,
    work: impl Future<Output = T>,
) -> T {
    WaitIndicator::new(terminal, message)
        .show_during(work)
        .await
}

/// A spinner line that shows what the command is waiting for. It can be hidden while the user is
/// asked a question.
pub struct WaitIndicator {
    terminal: Terminal,
    message: &'static str,
    is_hidden: Cell<bool>,
    spinner: RefCell<Option<(ScreenInUse, LiveLines)>>,
}

impl WaitIndicator {
    #[must_use]
    pub const fn new(terminal: Terminal, message: &'static str) -> Self {
        Self {
            terminal,
            message,
            is_hidden: Cell::new(false),
            spinner: RefCell::new(None),
        }
    }

    pub async fn show_during<T>(&self, work: impl Future<Output = T>) -> T {
        if !self.terminal.stderr_is {
            return work.await;
        }

        let show_spinner = async {
            loop {
                tokio::time::sleep(SPINNER_DELAY).await;
                if !self.is_hidden.get() && self.spinner.borrow().is_none() {
                    let screen = take_screen();
                    let spinner = LiveLines::spinner(self.message, Duration::ZERO);
                    *self.spinner.borrow_mut() = Some((screen, spinner));
                }
            }
        };

        let result = tokio::select! {
            biased;
            result = work => result,
            never = show_spinner => never,
        };

        self.spinner.take();
        result
    }

    /// Clears the spinner until [`Self::unhide`] is called.
    pub fn hide(&self) {
        self.is_hidden.set(true);
        self.spinner.take();
    }

    pub fn unhide(&self) {
        self.is_hidden.set(false);
    }
}

/// All lines that are redrawn in place. They stay at the bottom of stderr.
static LIVE_AREA: LazyLock<MultiProgress> = LazyLock::new(MultiProgress::new);

/// Runs `write` while the live lines are off the screen.
pub(super) fn above_live_lines<T>(write: impl FnOnce() -> T) -> T {
    LIVE_AREA.suspend(write)
}

/// Lines that are redrawn until this is dropped.
pub(super) struct LiveLines(ProgressBar);

impl LiveLines {
    /// One line with the progress of the current work, or else with `message`.
    pub fn spinner(message: &'static str, waited: Duration) -> Self {
        let draw = move |state: &ProgressState, out: &mut dyn std::fmt::Write| {
            let text = describe_current_progress().unwrap_or_else(|| message.to_owned());
            let time = format_duration((waited + state.elapsed()).as_secs());
            let _ = write!(out, "{text} ({time})");
        };
        let style = ProgressStyle::with_template("{spinner} {text}").ok();
        Self::start(style.map(|style| style.with_key("text", draw)))
    }

    pub fn start(style: Option<ProgressStyle>) -> Self {
        let style = style.unwrap_or_else(ProgressStyle::default_spinner);
        let bar = LIVE_AREA.add(ProgressBar::new_spinner().with_style(style));
        bar.enable_steady_tick(Duration::from_millis(100));
        Self(bar)
    }
}

impl Drop for LiveLines {
    fn drop(&mut self) {
        self.0.finish_and_clear();
        LIVE_AREA.remove(&self.0);
    }
}
