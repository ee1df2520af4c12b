//! The progress of an operation on a terminal: the running phase with what it does or waits for,
//! and the phases to come. A phase that has ended leaves one line.

#[cfg(test)]
mod tests;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use dialoguer::console::{Term, truncate_str};
use indicatif::{ProgressState, ProgressStyle};

use api::process::progress::ScreenInUse;

use super::age::format_duration;
use super::operation::{PlannedPhase, ProgressEvent};
use super::progress::LiveLines;
use super::silence::take_screen;
use super::style::TextStyle;
use super::styled::{Span, StyledText};
use super::transfer::describe_current_progress;

/// The times stand in this column, unless a title is longer.
const TITLE_WIDTH: usize = 44;
const MAX_ACTIVITY_LINES: usize = 3;

pub(super) struct Symbols {
    done: char,
    unfinished: char,
    spinner: &'static [char],
}

pub(super) const UNICODE: Symbols = Symbols {
    done: '✓',
    unfinished: '✗',
    spinner: &['⠋', '⠙', '⠹', '⠸', '⠼', '⠴', '⠦', '⠧', '⠇', '⠏'],
};

pub(super) const ASCII: Symbols = Symbols {
    done: '+',
    unfinished: 'x',
    spinner: &['|', '/', '-', '\\'],
};

pub(super) struct Checklist {
    state: Arc<Mutex<State>>,
    /// `None` while a question is asked.
    live: Option<(ScreenInUse, LiveLines)>,
}

struct State {
    /// The running phase, and those after it.
    phases: Vec<PlannedPhase>,
    since: Instant,
    activity: String,
    symbols: &'static Symbols,
    has_colour: bool,
}

impl Checklist {
    pub fn new(phases: &[PlannedPhase], symbols: &'static Symbols, has_colour: bool) -> Self {
        let state = Arc::new(Mutex::new(State {
            phases: phases.to_vec(),
            since: Instant::now(),
            activity: String::new(),
            symbols,
            has_colour,
        }));
        Self { state, live: None }
    }

    /// Shows `event`, and returns the lasting line of the phase that it ends, if any.
    pub fn update(&mut self, event: &ProgressEvent) -> Option<String> {
        let ended = lock(&self.state).advance(event);
        let state = Arc::clone(&self.state);
        self.live.get_or_insert_with(|| {
            // The width is measured for each frame, because the terminal may have been resized.
            let draw = move |_: &ProgressState, out: &mut dyn std::fmt::Write| {
                let (width, progress) = (Term::stderr().size().1, describe_current_progress());
                let _ = out.write_str(&lock(&state).render(width, progress.as_deref()));
            };
            let style = ProgressStyle::with_template("{list}");
            let style = style.ok().map(|style| style.with_key("list", draw));
            (take_screen(), LiveLines::start(style))
        });
        ended
    }

    pub fn hide(&mut self) {
        self.live = None;
    }

    /// Returns the lasting line of the running phase.
    pub fn end(mut self, is_done: bool) -> Option<String> {
        self.hide();
        let state = lock(&self.state);
        (!state.activity.is_empty()).then(|| state.lasting_line(is_done))
    }
}

impl State {
    fn advance(&mut self, event: &ProgressEvent) -> Option<String> {
        let has_step =
            |phase: &PlannedPhase| phase.steps.iter().any(|id| Some(id) == event.step.as_ref());
        let passed = self.phases.iter().position(has_step).unwrap_or(0);
        let ended = (passed > 0 && !self.activity.is_empty()).then(|| self.lasting_line(true));
        if passed > 0 {
            self.phases.drain(..passed);
            self.since = Instant::now();
        }
        event.brief_message().clone_into(&mut self.activity);
        ended
    }

    fn running_line(&self, symbol: char, style: TextStyle) -> String {
        let title = self.phases.first().map_or("", |phase| &phase.title);
        format!(
            "{} {:<TITLE_WIDTH$} {:>5}",
            style.paint(&symbol.to_string(), self.has_colour),
            Span::plain(title).text,
            format_duration(self.since.elapsed().as_secs())
        )
    }

    fn lasting_line(&self, is_done: bool) -> String {
        let line = if is_done {
            self.running_line(self.symbols.done, TextStyle::Good)
        } else {
            self.running_line(self.symbols.unfinished, TextStyle::Error)
        };
        line + "\n"
    }

    fn render(&self, width: u16, progress: Option<&str>) -> String {
        let frame = self.since.elapsed().as_millis() as usize / 100;
        let spinner = self.symbols.spinner[frame % self.symbols.spinner.len()];
        let mut rest = StyledText::new(Some(width - 1));
        if self
            .phases
            .first()
            .is_none_or(|phase| phase.title != self.activity)
        {
            let indent = vec![Span::plain("    ")];
            rest.push_shortened(indent, TextStyle::Faint, &self.activity, MAX_ACTIVITY_LINES);
        }
        if let Some(progress) = progress {
            rest.push_shortened(vec![Span::plain("    ")], TextStyle::Faint, progress, 1);
        }
        for phase in self.phases.iter().skip(1) {
            rest.push_line(TextStyle::Faint, format!("  {}", phase.title));
        }

        let running = self.running_line(spinner, TextStyle::Info);
        let rest = rest.to_terminal_string(self.has_colour);
        let lines = [running.as_str()].into_iter().chain(rest.lines());
        Vec::from_iter(lines.map(|line| truncate_str(line, usize::from(width) - 1, ""))).join("\n")
    }
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}
