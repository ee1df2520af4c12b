//! Why a command refuses, and what the user can do instead.

mod commands;
pub mod loss_token;

use model::fact::Why;

use crate::report::command::{NextCommand, Verb};
use crate::report::finding::{Finding, Rule};
use crate::report::rules::galera::{NOT_IN_VIEW, PRIMARY_UNCERTAIN};

/// The reason why a command refuses to act on a cluster, with its evidence and the commands to run
/// instead.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    pub rule: &'static Rule,
    /// One sentence that says what in this cluster causes the refusal.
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
            may_be_transient: [&PRIMARY_UNCERTAIN, &NOT_IN_VIEW].contains(&rule),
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
    pub const fn mark_as_transient(mut self) -> Self {
        self.may_be_transient = true;
        self
    }

    #[must_use]
    pub fn with_evidence(mut self, reasons: impl IntoIterator<Item = String>) -> Self {
        self.evidence.extend(reasons);
        self
    }

    #[must_use]
    pub fn with_command(self, command: NextCommand) -> Self {
        self.with_commands(vec![command])
    }

    #[must_use]
    pub fn with_commands(mut self, commands: Vec<NextCommand>) -> Self {
        self.suggested_commands.extend(commands);
        self
    }

    /// Adds a command to run next. The arguments are separated by spaces.
    #[must_use]
    pub fn suggest(mut self, verb: Verb, arguments: &str) -> Self {
        self.suggested_commands.push(verb.command(arguments));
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
    pub fn suggest_plugin_command(mut self, arguments: &str) -> Self {
        self.suggested_commands.push(NextCommand::plugin(arguments));
        self
    }
}

/// Why a precondition of a command is not met: there is a reason to refuse, or required information
/// could not be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PreconditionFailure {
    Refused(Refusal),
    MissingInformation(Why),
}

impl PreconditionFailure {
    /// Returns the refusal that this failure holds.
    ///
    /// # Errors
    /// If the failure is not a refusal, but required information that could not be read.
    pub fn into_refusal(self) -> Result<Refusal, Why> {
        match self {
            Self::Refused(refusal) => Ok(refusal),
            Self::MissingInformation(why) => Err(why),
        }
    }
}

impl From<Refusal> for PreconditionFailure {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

impl From<Why> for PreconditionFailure {
    fn from(why: Why) -> Self {
        Self::MissingInformation(why)
    }
}
