//! What is left to do in the repository of a cluster, and with its pause.

use crate::output::arrow::Arrow;
use serde::Serialize;

use plan::engine::gitops::commit::commit_parts;
use plan::engine::gitops::resume::Drift;

use super::style::TextStyle;
use super::styled::StyledText;

/// The state of Argo CD or Flux after a command.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct GitOpsReport {
    pub message: String,
    /// The objects that the plugin keeps paused.
    pub paused: Vec<String>,
    /// The changes that the repository requires.
    pub commit: Vec<CommitLines>,
    /// The commands that end the pause, after the commit.
    #[serde(rename = "next")]
    pub next_commands: Vec<Arrow>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct CommitLines {
    /// Where the lines belong.
    pub description: String,
    /// YAML.
    pub lines: Vec<String>,
}

impl GitOpsReport {
    #[must_use]
    pub fn new(message: impl Into<String>, drifts: &[Drift]) -> Self {
        let commit = commit_parts(drifts).into_iter().map(|part| CommitLines {
            description: part.description,
            lines: if part.lines.is_null() {
                Vec::new()
            } else {
                crate::output::structured::yaml_lines(&part.lines)
            },
        });
        Self {
            message: message.into(),
            commit: commit.collect(),
            ..Self::default()
        }
    }

    pub fn render(report: Option<&Self>, out: &mut StyledText) {
        let Some(report) = report else { return };
        out.push_line(TextStyle::Plain, "");
        let is_settled = report.commit.is_empty() && report.paused.is_empty();
        out.push_wrapped(
            Vec::new(),
            if is_settled {
                TextStyle::Plain
            } else {
                TextStyle::Warning
            },
            &report.message,
        );
        for part in &report.commit {
            out.push_wrapped(Vec::new(), TextStyle::Plain, &part.description);
            for line in &part.lines {
                out.push_line(TextStyle::Command, format!("    {line}"));
            }
        }
        if !report.commit.is_empty() && !report.next_commands.is_empty() {
            out.push_line(TextStyle::Plain, "When that is pushed:");
        }
        out.push_arrows(&report.next_commands);
    }
}
