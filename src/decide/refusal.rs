//! Why a command refuses, and what the user can do instead.

mod commands;

use crate::decide::finding::{Finding, NextCommand, Rule};
use crate::decide::rules::galera::PRIMARY_UNCERTAIN;
use crate::model::fact::Why;

/// Why a command refuses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    pub rule: &'static Rule,
    /// One sentence about this cluster.
    pub summary: String,
    /// The evidence, each line in the form `source: value`.
    pub evidence: Vec<String>,
    /// The commands to run instead, or first.
    pub suggested_commands: Vec<NextCommand>,
    /// Whether the cause may disappear within seconds, in which case the command waits briefly
    /// before it refuses. Examples are a container that has just started, or a healthy replica that
    /// lags for a moment.
    pub may_be_transient: bool,
}

impl Refusal {
    pub fn from_finding(finding: &Finding) -> Self {
        let evidence_lines = finding
            .evidence
            .iter()
            .map(|evidence| format!("{}: {}", evidence.source, evidence.value));
        let evidence_lines = evidence_lines.collect();
        let rule = finding.rule;
        let summary = finding.summary.clone();
        let suggested_commands = finding.next_commands.clone();

        Self {
            rule,
            summary,
            evidence: evidence_lines,
            suggested_commands,
            may_be_transient: rule == &PRIMARY_UNCERTAIN,
        }
    }

    pub fn new(rule: &'static Rule, summary: impl Into<String>) -> Self {
        Self {
            rule,
            summary: summary.into(),
            evidence: Vec::new(),
            suggested_commands: Vec::new(),
            may_be_transient: false,
        }
    }

    /// Summary and evidence in one line.
    #[must_use]
    pub fn summary_with_evidence(&self) -> String {
        if self.evidence.is_empty() {
            self.summary.clone()
        } else {
            format!("{}: {}", self.summary, self.evidence.join("; "))
        }
    }

    #[must_use]
    pub const fn into_transient(mut self) -> Self {
        self.may_be_transient = true;
        self
    }

    #[must_use]
    pub fn with_evidence(mut self, reasons: impl IntoIterator<Item = String>) -> Self {
        self.evidence.extend(reasons);
        self
    }

    #[must_use]
    pub fn with_commands(mut self, commands: Vec<NextCommand>) -> Self {
        self.suggested_commands.extend(commands);
        self
    }

    /// Suggests a `kubectl` command. `arguments` are separated by spaces.
    #[must_use]
    pub fn suggest_kubectl(mut self, arguments: &str) -> Self {
        self.suggested_commands
            .push(NextCommand::kubectl(arguments));
        self
    }

    /// Suggests a `kubectl mariadb` command. `arguments` are separated by spaces.
    #[must_use]
    pub fn suggest_plugin(mut self, arguments: &str) -> Self {
        self.suggested_commands.push(NextCommand::plugin(arguments));
        self
    }
}

/// Why a check did not pass: it has found a reason to refuse, or lacks a fact.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CheckFailure {
    Refused(Refusal),
    Unknown(Why),
}

impl CheckFailure {
    /// The refusal, for a caller that passes only an unknown fact on as an error.
    ///
    /// # Errors
    /// The check lacks a fact.
    pub fn into_refusal(self) -> Result<Refusal, Why> {
        match self {
            Self::Refused(refusal) => Ok(refusal),
            Self::Unknown(why) => Err(why),
        }
    }
}

impl From<Refusal> for CheckFailure {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

impl From<Why> for CheckFailure {
    fn from(why: Why) -> Self {
        Self::Unknown(why)
    }
}
