//! Progress reporting on stderr: the current activity, its elapsed time, and its usual duration.
//!
//! A terminal gets a spinner per step; any other output gets plain lines: one at the start, one per
//! minute, and one at the end.

use std::io::IsTerminal;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use anyhow::Result;
use indicatif::{MultiProgress, ProgressBar, ProgressStyle};

/// Shows the progress of steps. Clones share the terminal, so steps of several threads do not mix.
#[derive(Debug, Clone)]
pub struct ProgressReporter {
    spinners: Option<MultiProgress>,
    is_silent: bool,
}

impl Default for ProgressReporter {
    fn default() -> Self {
        Self::new()
    }
}

impl ProgressReporter {
    #[must_use]
    pub fn new() -> Self {
        Self {
            spinners: std::io::stderr().is_terminal().then(MultiProgress::new),
            is_silent: false,
        }
    }

    /// A reporter that prints plain lines even on a terminal, where other programs may print, too.
    #[must_use]
    pub const fn plain() -> Self {
        Self {
            spinners: None,
            is_silent: false,
        }
    }

    /// A reporter that shows nothing.
    #[must_use]
    pub const fn silent() -> Self {
        Self {
            spinners: None,
            is_silent: true,
        }
    }

    /// Starts a step. `activity` reads like "building Kubernetes 1.34"; `usual_duration` is how
    /// long it takes on two cores, or `None` for a step of about a second.
    #[must_use = "the step ends when it is dropped"]
    pub fn start_step(
        &self,
        activity: impl Into<String>,
        usual_duration: Option<Duration>,
    ) -> ProgressStep {
        let activity = activity.into();
        let display = match (&self.spinners, self.is_silent) {
            (_, true) => StepDisplay::Hidden,
            (Some(spinners), false) => {
                StepDisplay::Spinner(add_spinner(spinners, &activity, usual_duration))
            }
            (None, false) => StepDisplay::start_lines(activity.clone(), usual_duration),
        };
        ProgressStep {
            activity,
            started_at: Instant::now(),
            display,
            has_ended: false,
        }
    }

    /// Runs `work` as a step, and reports it as done or failed according to the result.
    ///
    /// # Errors
    /// The error of `work`.
    pub fn run_step<T>(
        &self,
        activity: impl Into<String>,
        usual_duration: Option<Duration>,
        work: impl FnOnce(&ProgressStep) -> Result<T>,
    ) -> Result<T> {
        let step = self.start_step(activity, usual_duration);
        let result = work(&step)?;
        step.finish();
        Ok(result)
    }

    /// Prints a permanent line outside any step.
    pub fn print_line(&self, line: &str) {
        match &self.spinners {
            _ if self.is_silent => {}
            Some(spinners) => spinners.suspend(|| eprintln!("{line}")),
            None => eprintln!("{line}"),
        }
    }
}

/// A running step. If it is dropped without [`ProgressStep::finish`], it is reported as failed.
#[derive(Debug)]
pub struct ProgressStep {
    activity: String,
    started_at: Instant,
    display: StepDisplay,
    has_ended: bool,
}

impl ProgressStep {
    /// Shows the current phase of the step ("unpacking", "3 of 7").
    pub fn set_detail(&self, detail: &str) {
        if let StepDisplay::Spinner(bar) = &self.display {
            bar.set_message(format!("{} ({detail})", self.activity));
        }
    }

    /// Reports that the step has succeeded.
    pub fn finish(mut self) {
        self.report_end("done in");
    }

    fn report_end(&mut self, outcome: &str) {
        if std::mem::replace(&mut self.has_ended, true) {
            return;
        }

        let line = format!(
            "{}: {outcome} {}",
            self.activity,
            format_duration(self.started_at.elapsed())
        );
        match std::mem::replace(&mut self.display, StepDisplay::Hidden) {
            StepDisplay::Hidden => {}
            StepDisplay::Spinner(bar) => {
                bar.set_style(spinner_style("{msg}"));
                bar.finish_with_message(line);
            }
            StepDisplay::Lines { stop, ticker } => {
                drop(stop);
                // A panic in the ticker loses a line, nothing else.
                let _ = ticker.join();
                eprintln!("{line}");
            }
        }
    }
}

impl Drop for ProgressStep {
    fn drop(&mut self) {
        self.report_end("failed after");
    }
}

#[derive(Debug)]
enum StepDisplay {
    Hidden,
    Spinner(ProgressBar),
    Lines {
        stop: Sender<()>,
        ticker: JoinHandle<()>,
    },
}

impl StepDisplay {
    fn start_lines(activity: String, usual_duration: Option<Duration>) -> Self {
        let hint = usual_duration_hint(usual_duration);
        eprintln!("{activity}{hint}");

        let (stop, stopped) = channel::<()>();
        let started_at = Instant::now();
        let ticker = std::thread::spawn(move || {
            while stopped.recv_timeout(Duration::from_secs(60)) == Err(RecvTimeoutError::Timeout) {
                eprintln!(
                    "{activity}: {} so far{hint}",
                    format_duration(started_at.elapsed())
                );
            }
        });
        Self::Lines { stop, ticker }
    }
}

fn add_spinner(
    spinners: &MultiProgress,
    activity: &str,
    usual_duration: Option<Duration>,
) -> ProgressBar {
    let bar = spinners.add(ProgressBar::new_spinner());
    let hint = usual_duration_hint(usual_duration);
    bar.set_style(spinner_style(&format!(
        "{{spinner}} {{msg}} {{elapsed}}{hint}"
    )));
    bar.set_message(activity.to_owned());
    bar.enable_steady_tick(Duration::from_millis(120));
    bar
}

fn spinner_style(template: &str) -> ProgressStyle {
    ProgressStyle::with_template(template).expect("the templates of this file are well formed")
}

fn usual_duration_hint(usual_duration: Option<Duration>) -> String {
    usual_duration.map_or_else(String::new, |d| {
        format!(" (usually {})", format_duration(d))
    })
}

/// Formats a duration with a precision that suits its length: `0.4 s`, `12 s`, `7 min 39 s`.
#[must_use]
pub fn format_duration(time: Duration) -> String {
    let seconds = time.as_secs();
    match seconds {
        0..10 => format!("{:.1} s", time.as_secs_f64()),
        10..60 => format!("{seconds} s"),
        _ if seconds.is_multiple_of(60) => format!("{} min", seconds / 60),
        _ => format!("{} min {} s", seconds / 60, seconds % 60),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_formatted_as_precisely_as_needed() {
        let format_millis = |ms| format_duration(Duration::from_millis(ms));
        assert_eq!(format_millis(432), "0.4 s");
        assert_eq!(format_millis(12_900), "12 s");
        assert_eq!(format_millis(459_000), "7 min 39 s");
        assert_eq!(format_millis(120_000), "2 min");
    }

    #[test]
    fn a_step_returns_the_result_of_its_work() {
        let progress = ProgressReporter::silent();
        let ok = progress.run_step("counting", None, |_| Ok(3)).unwrap();
        assert_eq!(ok, 3);
        let failed: Result<()> = progress.run_step("counting", None, |step| {
            step.set_detail("half way");
            anyhow::bail!("lost count")
        });
        assert_eq!(failed.unwrap_err().to_string(), "lost count");
    }
}
