//! A line that shows what the command waits for, on stderr and only on a terminal.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};

use crate::process::Terminal;

/// Most commands are faster; a line that appears for a moment only distracts.
const PATIENCE: Duration = Duration::from_millis(500);

/// Does the work, and shows `message` if that takes longer.
pub async fn during<T>(
    terminal: Terminal,
    message: &'static str,
    work: impl Future<Output = T>,
) -> T {
    WaitIndicator::new(terminal, message).during(work).await
}

/// A line that shows what the command waits for; hidden while a question is on the screen.
pub struct WaitIndicator {
    terminal: Terminal,
    message: &'static str,
    aside: Cell<bool>,
    line: RefCell<Option<SpinnerLine>>,
}

impl WaitIndicator {
    #[must_use]
    pub const fn new(terminal: Terminal, message: &'static str) -> Self {
        Self {
            terminal,
            message,
            aside: Cell::new(false),
            line: RefCell::new(None),
        }
    }

    pub async fn during<T>(&self, work: impl Future<Output = T>) -> T {
        if !self.terminal.stderr_is {
            return work.await;
        }
        let say = async {
            loop {
                tokio::time::sleep(PATIENCE).await;
                if !self.aside.get() && self.line.borrow().is_none() {
                    *self.line.borrow_mut() = Some(SpinnerLine::start(self.message));
                }
            }
        };
        let result = tokio::select! {
            biased;
            result = work => result,
            never = say => never,
        };
        self.line.take();
        result
    }

    /// Clears the line until [`Self::back`].
    pub fn aside(&self) {
        self.aside.set(true);
        self.line.take();
    }

    pub fn back(&self) {
        self.aside.set(false);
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
