//! The output of `logs`.

pub mod timeline;

use std::fmt::Write as _;

use jiff::Timestamp;
use serde::Serialize;

use diagnose::{MissingFact, MissingFacts};
use model::containers::logs::{LogKind, LogLine, LogSource};
use model::failure::{Exit, Failure};
use model::names::Target;

use crate::flags::global::OutputFormat;
use crate::output::structured::serialize_document;
use crate::output::style::TextStyle;
use crate::output::styled::StyledText;
use crate::output::unknown::UnreadFact;
use crate::output::{CommandOutput, Printer};

/// The most lines in a single JSON or YAML document, which is built in memory.
const MAX_DOCUMENT_LINES: usize = 100_000;

/// Formats log lines for the formats that print them as they arrive.
#[derive(Clone, Copy, Debug)]
pub struct LineFormatter {
    pub format: OutputFormat,
    pub use_colour: bool,
    pub name_width: usize,
    pub has_times: bool,
}

impl LineFormatter {
    /// `None` if the format is a single document.
    #[must_use]
    pub fn format_lines(&self, lines: &[LogLine]) -> Option<String> {
        match self.format {
            OutputFormat::Json | OutputFormat::Yaml => None,
            OutputFormat::Jsonl => (lines.iter().map(LogLineOutput::from))
                .map(|line| serialize_document(self.format, LogLineOutput::KIND, &line))
                .collect(),
            OutputFormat::Table | OutputFormat::Wide | OutputFormat::Name => {
                Some(self.format_text(lines))
            }
        }
    }

    fn format_text(&self, lines: &[LogLine]) -> String {
        let mut text = String::new();
        for same_log in lines.chunk_by(|one, other| one.source == other.source) {
            let label = label_of(&same_log[0].source);
            let label = format!("{label:width$} ", width = self.name_width);
            let label = TextStyle::Info.paint(&label, self.use_colour);

            for line in same_log {
                if self.has_times || self.format == OutputFormat::Wide {
                    let _ = write!(text, "{:.3} ", line.at);
                }
                text.push_str(&label);
                text.push_str(&line.text);
                text.push('\n');
            }
        }
        text
    }
}

/// What precedes the lines of a log, such as `db-0` or `db-0/sst`.
fn label_of(source: &LogSource) -> String {
    let pod = &source.pod;
    match source.kind {
        LogKind::Operator => "operator".to_owned(),
        LogKind::Sst => format!("{pod}/sst"),
        LogKind::Slow => format!("{pod}/slow"),
        _ if source.is_server => pod.clone(),
        _ => format!("{pod}/{}", source.container),
    }
}

/// One line of a log.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(rename = "LogLine"))]
pub struct LogLineOutput {
    /// When the kubelet received the line, or the time that is written in a log file.
    pub time: Timestamp,
    pub pod: String,
    pub container: String,
    pub log: LogKind,
    pub text: String,
}

impl LogLineOutput {
    pub const KIND: &'static str = "LogLine";
}

impl From<&LogLine> for LogLineOutput {
    fn from(line: &LogLine) -> Self {
        Self {
            time: line.at,
            pod: line.source.pod.clone(),
            container: line.source.container.clone(),
            log: line.source.kind,
            text: line.text.clone(),
        }
    }
}

/// The logs of a cluster, merged by time.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(rename = "Logs"))]
pub struct LogsOutput {
    pub namespace: String,
    pub name: String,
    /// Empty with `-o jsonl`, which prints each line as a `LogLine` before this document.
    pub lines: Vec<LogLineOutput>,
    /// The logs that could not be read, or not to their ends.
    pub unseen: Vec<UnreadFact>,
}

impl LogsOutput {
    #[must_use]
    pub fn new(cluster: &Target) -> Self {
        Self {
            namespace: cluster.namespace.clone(),
            name: cluster.name.clone(),
            lines: Vec::new(),
            unseen: Vec::new(),
        }
    }

    /// # Errors
    /// If the document would have too many lines.
    pub fn add_lines(&mut self, lines: &[LogLine]) -> Result<(), Failure> {
        if self.lines.len() + lines.len() > MAX_DOCUMENT_LINES {
            let message = format!("a single document may have at most {MAX_DOCUMENT_LINES} lines");
            return Err(Failure::usage(message)
                .with_hint("use -o jsonl, or select fewer lines with --since, --tail or --grep"));
        }
        self.lines.extend(lines.iter().map(LogLineOutput::from));
        Ok(())
    }

    #[must_use]
    pub fn with_unread(self, unread: &MissingFacts) -> Self {
        Self {
            unseen: unread_facts(unread),
            ..self
        }
    }
}

impl CommandOutput for LogsOutput {
    const KIND: &'static str = "Logs";

    /// The lines and warnings were printed as they arrived.
    fn render(&self, _wide: bool, _out: &mut StyledText) {}

    fn name_lines(&self) -> Vec<String> {
        Vec::new()
    }

    fn exit_status(&self) -> Exit {
        exit_for_unread(&self.unseen)
    }
}

#[must_use]
pub fn describe_unread(unread: &MissingFact) -> String {
    describe_unread_fact(&UnreadFact::new(unread, false))
}

pub fn describe_unread_fact(unread: &UnreadFact) -> String {
    let of_pod = unread.pod.as_ref().map(|pod| format!(" of {pod}"));
    let (subject, of_pod) = (&unread.information_kind, of_pod.unwrap_or_default());
    format!("cannot read the {subject}{of_pod}: {}", unread.message)
}

pub fn unread_facts(unread: &MissingFacts) -> Vec<UnreadFact> {
    let required = unread.required.iter().map(|it| UnreadFact::new(it, true));
    let optional = unread.optional.iter().map(|it| UnreadFact::new(it, false));
    let mut facts: Vec<UnreadFact> = required.chain(optional).collect();
    facts.sort_by_cached_key(|it| (it.pod.clone(), it.information_kind.clone()));
    facts.dedup();
    facts
}

fn exit_for_unread(unread: &[UnreadFact]) -> Exit {
    let required = || unread.iter().filter(|fact| fact.is_required);
    if required().any(|fact| fact.reason == "Forbidden") {
        Exit::Forbidden
    } else if required().next().is_some() {
        Exit::Unobserved
    } else {
        Exit::Ok
    }
}

impl Printer {
    /// Creates the formatter for log lines, whose pods have names of at most `name_width` characters.
    #[must_use]
    pub const fn log_formatter(&self, name_width: usize, has_times: bool) -> LineFormatter {
        LineFormatter {
            format: self.format(),
            use_colour: self.has_stdout_colour(),
            name_width,
            has_times,
        }
    }
}
