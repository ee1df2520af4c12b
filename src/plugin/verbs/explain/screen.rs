//! The output of `explain`.

use serde::Serialize;

use diagnose::report::app_errors::ReportedError;
use diagnose::report::finding::{Rule, Severity};
use model::failure::Exit;

use crate::output::CommandOutput;
use crate::output::style::TextStyle;
use crate::output::styled::{Column, Span, StyledText};

/// The explanation of a finding, an exit code or an application's error.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Explanation {
    pub code: String,
    /// The severity of a finding. `null` for an exit code or an error.
    pub severity: Option<Severity>,
    pub title: String,
    /// The text of the explanation, one paragraph per line.
    pub explanation: String,
}

impl From<&Rule> for Explanation {
    fn from(rule: &Rule) -> Self {
        Self {
            code: rule.code.to_owned(),
            severity: Some(rule.severity),
            title: rule.title.to_owned(),
            explanation: rule.explanation.to_owned(),
        }
    }
}

impl From<&ReportedError> for Explanation {
    fn from(reported: &ReportedError) -> Self {
        let error = reported.error;
        let check = if error.causes.is_empty() {
            ""
        } else {
            "\nAdd the name of a cluster to check the usual causes there."
        };
        Self {
            title: format!("{}: {}", reported.label(), error.message),
            code: (reported.numbers.first().map(u32::to_string)).unwrap_or_default(),
            severity: None,
            explanation: format!("{}{check}", error.meaning),
        }
    }
}

impl From<Exit> for Explanation {
    fn from(exit: Exit) -> Self {
        Self {
            code: exit.code().to_string(),
            severity: None,
            title: format!("exit code {}", exit.code()),
            explanation: exit.meaning().to_owned(),
        }
    }
}

impl CommandOutput for Explanation {
    const KIND: &'static str = "Explanation";

    fn render(&self, _wide: bool, out: &mut StyledText) {
        match self.severity {
            Some(severity) => {
                out.push(TextStyle::Heading, self.code.as_str())
                    .push_plain(" ")
                    .push(severity.into(), severity.name());
                out.push_plain(format!(": {}", self.title));
            }
            None => {
                out.push(TextStyle::Heading, self.title.as_str());
            }
        }
        out.end_line();

        for paragraph in self.explanation.lines().filter(|line| !line.is_empty()) {
            out.end_line();
            out.push_wrapped(Vec::new(), TextStyle::Plain, paragraph);
        }
    }

    fn name_lines(&self) -> Vec<String> {
        vec![self.code.clone()]
    }
}

/// The explanations of all findings and exit codes.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ExplanationList {
    pub items: Vec<Explanation>,
}

impl CommandOutput for ExplanationList {
    const KIND: &'static str = "ExplanationList";

    fn render(&self, _wide: bool, out: &mut StyledText) {
        let columns = [
            Column {
                header: "CODE",
                drop_priority: 0,
            },
            Column {
                header: "SEVERITY",
                drop_priority: 0,
            },
            Column {
                header: "TITLE",
                drop_priority: 0,
            },
        ];
        let findings = self.items.iter().filter_map(|item| {
            let severity = item.severity?;
            Some(vec![
                Span::plain(&item.code),
                Span::new(severity.into(), severity.name()),
                Span::plain(&item.title),
            ])
        });
        out.push_table(&columns, &findings.collect::<Vec<_>>());
        out.end_line();

        let exits = self.items.iter().filter(|item| item.severity.is_none());
        let columns = [
            Column {
                header: "EXIT",
                drop_priority: 0,
            },
            Column {
                header: "MEANING",
                drop_priority: 0,
            },
        ];
        out.push_table(
            &columns,
            &exits
                .map(|item| vec![Span::plain(&item.code), Span::plain(&item.explanation)])
                .collect::<Vec<_>>(),
        );
    }

    fn name_lines(&self) -> Vec<String> {
        self.items.iter().map(|item| item.code.clone()).collect()
    }
}
