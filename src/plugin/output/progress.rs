//! A line that shows what the command waits for, on stderr and only on a terminal.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};

use api::process::Terminal;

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
    spinner: RefCell<Option<SpinnerLine>>,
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
                    *self.spinner.borrow_mut() = Some(SpinnerLine::start(self.message));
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

/// A spinner with the elapsed time; removed when it is dropped.
struct SpinnerLine(ProgressBar);

impl SpinnerLine {
    fn start(message: &'static str) -> Self {
        // Draws to stderr.
        let bar = ProgressBar::new_spinner().with_message(message);
        if let Ok(style) = ProgressStyle::with_template("{spinner} {msg} ({elapsed})") {
            bar.set_style(style);
        }
        bar.enable_steady_tick(Duration::from_millis(100));
        Self(bar)
    }
}

impl Drop for SpinnerLine {
    fn drop(&mut self) {
        self.0.finish_and_clear();
    }
}
