//! The output of `wait`.

use std::time::{Duration, Instant};

use serde::Serialize;

use model::failure::Exit;
use plan::inspect::wait::WaitCondition;

use crate::output::style::TextStyle;
use crate::output::styled::{Span, StyledText};
use crate::output::{CommandOutput, Printer};
use crate::verbs::status::screen::ClusterStatusReport;

/// The result of `wait`.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(rename = "Waited"))]
pub struct WaitReport {
    /// The conditions, as given with `--for`.
    pub r#for: Vec<String>,
    /// Whether the conditions were met in two observations of the cluster at least 8 s apart.
    #[serde(rename = "met")]
    pub are_conditions_met: bool,
    pub waited_seconds: f64,
    /// Why the conditions were not met when the cluster was last observed. Empty if they were met.
    #[serde(rename = "missing")]
    pub unmet_reasons: Vec<String>,
    /// The exit code: 0 met, 6 timed out, 130 interrupted.
    pub exit_code: u8,
    /// The last observed status of the cluster. `null` if the cluster was never observed.
    pub status: Option<ClusterStatusReport>,
    #[serde(skip)]
    #[cfg_attr(test, schemars(skip))]
    exit: Exit,
}

impl WaitReport {
    #[must_use]
    pub fn new(
        conditions: &[WaitCondition],
        exit: Exit,
        waited: Duration,
        unmet_reasons: Vec<String>,
        status: Option<ClusterStatusReport>,
    ) -> Self {
        Self {
            r#for: conditions.iter().map(ToString::to_string).collect(),
            are_conditions_met: exit == Exit::Ok,
            waited_seconds: (waited.as_secs_f64() * 10.0).round() / 10.0,
            unmet_reasons,
            exit_code: exit.code(),
            status,
            exit,
        }
    }
}

/// Prints on stderr what `wait` is still waiting for, each time that changes. Updates in which only
/// numbers change are rate-limited.
pub struct WaitReporter {
    conditions: String,
    last_message_and_time: Option<(String, Instant)>,
}

/// The minimum interval between two progress lines that differ only in their numbers. Without it,
/// constantly changing numbers would flood the output.
const NUMERIC_PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

impl WaitReporter {
    #[must_use]
    pub fn new(conditions: &[WaitCondition]) -> Self {
        let conditions: Vec<String> = conditions.iter().map(ToString::to_string).collect();
        Self {
            conditions: conditions.join(" and "),
            last_message_and_time: None,
        }
    }

    pub fn report_unmet_conditions(&mut self, missing: &[String], printer: &mut Printer) {
        let text = missing.join("; ");
        let without_digits = |text: &str| text.replace(|c: char| c.is_ascii_digit(), "");
        let should_print = self
            .last_message_and_time
            .as_ref()
            .is_none_or(|(previous, at)| {
                without_digits(previous) != without_digits(&text)
                    || (*previous != text && at.elapsed() >= NUMERIC_PROGRESS_INTERVAL)
            });

        if should_print {
            printer.print_progress(&format!("waiting for {}: {text}", self.conditions));
            self.last_message_and_time = Some((text, Instant::now()));
        }
    }
}

impl CommandOutput for WaitReport {
    const KIND: &'static str = "Waited";

    fn render(&self, wide: bool, out: &mut StyledText) {
        let conditions = self.r#for.join(" and ");
        let (label, outcome) = match self.exit {
            Exit::Ok => (TextStyle::Good, "met"),
            Exit::Interrupted => (TextStyle::Warning, "interrupted"),
            _ => (TextStyle::Error, "timed out"),
        };
        let text = match self.exit {
            Exit::Ok => format!(
                ": {conditions}, in two checks, after {:.1} s",
                self.waited_seconds
            ),
            _ => format!(": not {conditions} after {:.1} s", self.waited_seconds),
        };
        out.push_wrapped(vec![Span::new(label, outcome)], TextStyle::Plain, &text);

        // The headline of the last check follows anyway.
        let headline = self.status.as_ref().map(|status| &status.headline);
        for missing in self
            .unmet_reasons
            .iter()
            .filter(|missing| Some(*missing) != headline)
        {
            out.push_wrapped(vec![Span::plain("  - ")], TextStyle::Plain, missing);
        }

        if let Some(status) = &self.status {
            out.end_line();
            status.render(wide, out);
        }
    }

    fn name_lines(&self) -> Vec<String> {
        self.status
            .iter()
            .flat_map(CommandOutput::name_lines)
            .collect()
    }

    fn exit_status(&self) -> Exit {
        self.exit
    }
}
