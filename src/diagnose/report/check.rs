//! The result of one check of a cluster or a client.

use serde_json::Value;

use model::fact::Why;

use crate::report::command::NextCommand;
use crate::report::finding::Finding;

#[derive(Clone, Debug, PartialEq)]
pub struct Check {
    /// The stable name of the check, such as `memory`.
    pub name: &'static str,
    /// An error is the reason why the check was skipped.
    pub result: Result<CheckOutcome, Why>,
}

#[derive(Clone, Debug, PartialEq)]
pub enum CheckOutcome {
    /// Nothing was found. The text says what was seen.
    Passed(String),
    Found(Vec<AuditFinding>),
}

impl CheckOutcome {
    pub fn from_findings(
        findings: impl IntoIterator<Item = AuditFinding>,
        if_passed: impl Into<String>,
    ) -> Self {
        let findings: Vec<AuditFinding> = findings.into_iter().collect();
        if findings.is_empty() {
            Self::Passed(if_passed.into())
        } else {
            Self::Found(findings)
        }
    }
}

impl Check {
    #[must_use]
    pub fn findings(&self) -> &[AuditFinding] {
        match &self.result {
            Ok(CheckOutcome::Found(findings)) => findings,
            Ok(CheckOutcome::Passed(_)) | Err(_) => &[],
        }
    }
}

/// A finding with its fix. The commands of the fix are those of the finding.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuditFinding {
    pub finding: Finding,
    /// `None` for a present fault, whose commands `status` chooses.
    pub fix: Option<Fix>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fix {
    /// What to change, and where.
    pub description: String,
    pub snippet: Option<Snippet>,
}

/// Text for the user to put into a file or a statement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Snippet {
    Lines(Vec<String>),
    /// The options that the command of the fix sets. Only JSON and YAML repeat them.
    SetOptions(Vec<String>),
    /// Helm values, or a part of a manifest.
    Yaml(Value),
}

impl AuditFinding {
    pub fn new(finding: Finding, description: impl Into<String>) -> Self {
        let fix = Fix {
            description: description.into(),
            snippet: None,
        };
        Self {
            finding,
            fix: Some(fix),
        }
    }

    pub fn with_snippet(mut self, snippet: Snippet) -> Self {
        if let Some(fix) = &mut self.fix {
            fix.snippet = Some(snippet);
        }
        self
    }

    pub fn with_commands(mut self, commands: impl IntoIterator<Item = NextCommand>) -> Self {
        self.finding.next_commands.extend(commands);
        self
    }
}

impl From<Finding> for AuditFinding {
    fn from(finding: Finding) -> Self {
        Self { finding, fix: None }
    }
}
