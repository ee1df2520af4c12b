//! Findings: the parts of a verdict.

use serde::Serialize;

use crate::report::command::{NextCommand, Verb};

/// How serious a finding is. Each rule has a fixed severity, so a problem that can be more or less
/// serious needs two rules.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "testing", derive(schemars::JsonSchema))]
pub enum Severity {
    Info,
    Warning,
    Error,
}

impl Severity {
    /// Returns the name of the severity, as it is printed and as flags accept it.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Info => "info",
            Self::Warning => "warning",
            Self::Error => "error",
        }
    }
}

/// What precedes each line of a note that the user copies into a file.
pub const NOTE_LINE_PREFIX: &str = "\n    ";

/// A note that ends with lines for a file. They are printed without wrapping.
#[must_use]
pub fn note_with_lines(text: &str, lines: &[String]) -> String {
    [&[text.to_owned()], lines].concat().join(NOTE_LINE_PREFIX)
}

/// The definition of one kind of finding or refusal: its code, severity and explanation. `explain
/// CODE` and `docs/findings.md` show this text.
#[derive(Debug, PartialEq, Eq)]
pub struct Rule {
    /// The code, such as `MDB207`. Its first digit is the area: 1 Kubernetes, 2 Galera, 3
    /// replication, 4 storage, 5 managers, 6 backup, 9 unreadable information.
    pub code: &'static str,
    pub severity: Severity,
    pub title: &'static str,
    /// A paragraph on what the finding means and why it matters, and then those on what to do.
    pub explanation: &'static str,
}

impl Rule {
    /// Whether the rule reports that something could not be read (`MDB9xx`), rather than that
    /// something is wrong.
    #[must_use]
    pub fn is_about_missing_fact(&self) -> bool {
        self.code.starts_with("MDB9")
    }

    /// What to do, or to decide, as one paragraph.
    #[must_use]
    pub fn remedy(&self) -> Option<String> {
        let (_, paragraphs) = self.explanation.split_once("\n\n")?;
        Some(paragraphs.replace("\n\n", " "))
    }
}

/// A problem or a notable condition of one cluster, with its evidence and the commands to run next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    pub rule: &'static Rule,
    /// One sentence that states the problem in this cluster, with the names of the affected pods.
    pub summary: String,
    /// The affected pods; empty if the finding is about the whole cluster.
    pub pods: Vec<String>,
    pub evidence: Vec<Evidence>,
    /// The commands to run next, without connection flags. The flags that the user gave are added
    /// when the commands are printed.
    pub next_commands: Vec<NextCommand>,
    /// What the user may choose instead of all those. Each is a choice of its own.
    pub alternatives: Vec<NextCommand>,
    /// What stands in the way of the commands, according to their planner.
    pub obstacle: Option<String>,
    /// Why a container does not start, from its log.
    pub start_error: Option<LoggedStartError>,
    /// Whether the kubelet ends the server because of its liveness probe.
    pub is_liveness_kill: bool,
}

/// Why a container does not start: an error in its log, and the rule that explains it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoggedStartError {
    /// The rule for the cause, or `None` if it is not one of the known causes.
    pub rule: Option<&'static Rule>,
    /// The log line that shows the cause.
    pub log_line: String,
}

impl Finding {
    #[must_use]
    pub fn new(rule: &'static Rule, summary: impl Into<String>) -> Self {
        Self {
            rule,
            summary: summary.into(),
            pods: Vec::new(),
            evidence: Vec::new(),
            next_commands: Vec::new(),
            alternatives: Vec::new(),
            obstacle: None,
            start_error: None,
            is_liveness_kill: false,
        }
    }

    /// Adds pods that the finding is about.
    #[must_use]
    pub fn with_pods(mut self, pods: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.pods.extend(pods.into_iter().map(Into::into));
        self
    }

    /// Adds a piece of evidence: where it was read, and its value.
    #[must_use]
    pub fn with_evidence(mut self, source: impl Into<String>, value: impl ToString) -> Self {
        self.evidence.push(Evidence {
            source: source.into(),
            value: value.to_string(),
        });
        self
    }

    /// Adds a command to run next. The arguments are separated by spaces.
    #[must_use]
    pub fn suggest(mut self, verb: Verb, arguments: &str) -> Self {
        self.next_commands.push(verb.command(arguments));
        self
    }

    #[must_use]
    pub fn with_command(mut self, command: NextCommand) -> Self {
        self.next_commands.push(command);
        self
    }

    /// Adds a `kubectl` command to run next. The arguments are separated by spaces.
    #[must_use]
    pub fn suggest_kubectl(mut self, arguments: &str) -> Self {
        self.next_commands.push(NextCommand::kubectl(arguments));
        self
    }

    /// Adds a `kubectl mariadb` command to run next. The arguments are separated by spaces.
    #[must_use]
    pub fn suggest_plugin_command(mut self, arguments: &str) -> Self {
        self.next_commands.push(NextCommand::plugin(arguments));
        self
    }
}

/// One observation that supports a finding: its source and its value, as in `wsrep_cluster_status
/// on db-1: non-Primary`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Evidence {
    pub source: String,
    pub value: String,
}
