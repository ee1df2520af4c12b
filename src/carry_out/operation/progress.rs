//! What the loop remembers between checks.

use std::time::{Duration, Instant};

use crate::decide::finding::Rule;
use crate::model::snapshot::Snapshot;

pub(super) struct StepProgress {
    /// When the last step was carried out, or the loop began.
    pub since: Instant,
    /// The result of the last check, and since when every check has had it: it counts after some time.
    asked: Option<(Conclusion, Instant)>,
    /// The first check with this result.
    pub first: Option<Box<Snapshot>>,
    /// The step that was tried last, and how often.
    pub attempts: (String, u32),
    /// Since when the cluster could not be read, or a required fact was unknown.
    pub blind: Option<Instant>,
    /// The last wait was for a joiner.
    pub joined: bool,
    /// Whether the user was told that it will stop.
    pub told: bool,
    pub waiting_for: String,
}

#[derive(PartialEq)]
pub(super) enum Conclusion {
    Done,
    Step(String),
    Refuse(&'static Rule),
    Changed(String),
}

impl StepProgress {
    pub fn new() -> Self {
        let attempts = (String::new(), 0);
        let (since, waiting_for) = (Instant::now(), String::new());
        Self {
            since,
            asked: None,
            first: None,
            attempts,
            blind: None,
            joined: false,
            told: false,
            waiting_for,
        }
    }

    /// Whether all checks had the same result, at least two of them, since at least `apart`.
    pub fn agrees(&mut self, asked: Conclusion, apart: Duration) -> bool {
        match &self.asked {
            Some((before, since)) if *before == asked => since.elapsed() >= apart,
            _ => {
                self.asked = Some((asked, Instant::now()));
                self.first = None;
                false
            }
        }
    }

    pub fn disagrees(&mut self) {
        self.asked = None;
        self.first = None;
    }

    /// Notes an attempt. Returns whether it is another step than the last one.
    pub fn tries(&mut self, step: &str) -> bool {
        let other = self.attempts.0 != step;
        self.attempts = (step.to_owned(), if other { 1 } else { self.attempts.1 + 1 });
        other
    }
}
