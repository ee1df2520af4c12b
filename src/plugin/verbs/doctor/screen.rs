//! The documents and screens of `doctor`.

use jiff::Timestamp;
use serde::Serialize;

use diagnose::report::app_errors::ReportedError;
use diagnose::report::check::{Check, CheckOutcome, Fix, Snippet};
use diagnose::report::finding::{Finding, Severity};
use diagnose::verdict_exit_code;
use model::failure::Exit;
use model::names::Target;
use plan::inspect::doctor::Audit;

use crate::output::CommandOutput;
use crate::output::command_line::InheritedFlags;
use crate::output::structured::yaml_lines;
use crate::output::style::TextStyle;
use crate::output::styled::{Column, Span, StyledText};
use crate::output::unknown::UnreadFact;
use crate::verbs::status::screen::{FindingStatus, exit_rank, listing_error};

/// The audit of one cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(rename = "Audit"))]
pub struct AuditReport {
    /// When the plugin began to observe the cluster.
    #[serde(rename = "taken")]
    checked_at: Timestamp,
    namespace: String,
    name: String,
    /// The exit code for this cluster alone.
    exit_code: u8,
    /// The findings of all checks, the most severe first.
    findings: Vec<AuditFindingReport>,
    /// The checks that apply to this cluster.
    checks: Vec<CheckReport>,
    /// The required information that could not be read.
    #[serde(rename = "unseen")]
    unread_facts: Vec<UnreadFact>,
    #[serde(skip)]
    #[cfg_attr(test, schemars(skip))]
    exit: Exit,
    /// The label and the meaning of the error whose causes the checks are.
    #[serde(skip)]
    #[cfg_attr(test, schemars(skip))]
    error: Option<(String, &'static str)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct AuditFindingReport {
    #[serde(flatten)]
    finding: FindingStatus,
    /// What to change, together with the commands in `next`. `null` for a present fault, which has
    /// only commands.
    fix: Option<FixReport>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct FixReport {
    /// What to change and where, for display. The text may change between releases.
    description: String,
    /// The lines to put there: Helm values, a part of a manifest, server options or statements.
    lines: Vec<String>,
    #[serde(skip)]
    are_lines_in_command: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct CheckReport {
    /// The stable name of the check, such as `memory`.
    name: &'static str,
    result: CheckResult,
    /// What was seen, the codes of the findings, or why the check was skipped. For display.
    message: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
enum CheckResult {
    Passed,
    /// The check has findings.
    Found,
    /// What the check requires could not be read.
    Skipped,
}

impl From<&Fix> for FixReport {
    fn from(fix: &Fix) -> Self {
        let lines = match &fix.snippet {
            None => Vec::new(),
            Some(Snippet::Lines(lines) | Snippet::SetOptions(lines)) => lines.clone(),
            Some(Snippet::Yaml(value)) => yaml_lines(value),
        };
        Self {
            description: fix.description.clone(),
            lines,
            are_lines_in_command: matches!(fix.snippet, Some(Snippet::SetOptions(_))),
        }
    }
}

impl From<&Check> for CheckReport {
    fn from(check: &Check) -> Self {
        let (result, message) = match &check.result {
            Ok(CheckOutcome::Passed(note)) => (CheckResult::Passed, note.clone()),
            Ok(CheckOutcome::Found(findings)) => {
                let mut codes: Vec<_> = findings.iter().map(|it| it.finding.rule.code).collect();
                codes.dedup();
                (CheckResult::Found, codes.join(", "))
            }
            Err(why) => (CheckResult::Skipped, why.to_string()),
        };
        Self {
            name: check.name,
            result,
            message,
        }
    }
}

impl AuditReport {
    /// A finding with severity `fail_on` or higher sets exit code 3.
    #[must_use]
    pub fn new(
        target: &Target,
        checked_at: Timestamp,
        audit: &Audit,
        fail_on: Option<Severity>,
        flags: &InheritedFlags,
    ) -> Self {
        let findings = audit.findings();
        let without_fixes: Vec<Finding> = findings.iter().map(|it| it.finding.clone()).collect();
        let exit = verdict_exit_code(&without_fixes, &audit.missing, fail_on);

        let findings = findings.iter().map(|found| AuditFindingReport {
            finding: FindingStatus::new(&found.finding, target, flags),
            fix: found.fix.as_ref().map(Into::into),
        });
        let unread = audit.missing.required.iter();
        Self {
            checked_at,
            namespace: target.namespace.clone(),
            name: target.name.clone(),
            exit_code: exit.code(),
            findings: findings.collect(),
            checks: audit.checks.iter().map(Into::into).collect(),
            unread_facts: unread.map(|gap| UnreadFact::new(gap, true)).collect(),
            exit,
            error: None,
        }
    }

    #[must_use]
    pub fn about_error(self, reported: &ReportedError) -> Self {
        Self {
            error: Some((reported.label(), reported.error.meaning)),
            ..self
        }
    }

    #[must_use]
    pub fn with_exit(self, exit: Exit) -> Self {
        Self {
            exit_code: exit.code(),
            exit,
            ..self
        }
    }

    fn count_findings(&self, severity: Severity) -> usize {
        let findings = self.findings.iter();
        findings
            .filter(|it| it.finding.severity == severity)
            .count()
    }

    fn count_checks(&self, result: CheckResult) -> usize {
        self.checks.iter().filter(|it| it.result == result).count()
    }

    /// Such as `1 error, 2 warnings; 9 of 13 checks passed, 1 skipped`.
    fn headline(&self) -> String {
        if let Some((label, _)) = &self.error {
            let found = match self.findings.len() {
                0 => "no cause".to_owned(),
                1 => "one possible cause".to_owned(),
                count => format!("{count} possible causes"),
            };
            return format!("found {found} of {label}");
        }
        let counts = [Severity::Error, Severity::Warning, Severity::Info].map(|severity| {
            match (self.count_findings(severity), severity.name()) {
                (0, _) => None,
                (count @ 2.., name) if severity != Severity::Info => {
                    Some(format!("{count} {name}s"))
                }
                (count, name) => Some(format!("{count} {name}")),
            }
        });
        let counts: Vec<String> = counts.into_iter().flatten().collect();
        let findings = if counts.is_empty() {
            "no findings".to_owned()
        } else {
            counts.join(", ")
        };

        let skipped = match self.count_checks(CheckResult::Skipped) {
            0 => String::new(),
            count => format!(", {count} skipped"),
        };
        let (passed, total) = (self.count_checks(CheckResult::Passed), self.checks.len());
        format!("{findings}; {passed} of {total} checks passed{skipped}")
    }

    fn table_row(&self) -> Vec<Span> {
        let count_cell = |count: usize, style| {
            Span::new(
                if count == 0 { TextStyle::Faint } else { style },
                count.to_string(),
            )
        };
        let mut codes: Vec<&str> = self.findings.iter().map(|it| &*it.finding.code).collect();
        codes.dedup();
        let codes = match codes.as_slice() {
            [] => "-".to_owned(),
            [first, second, _, _, ..] => format!("{first} {second} +{}", codes.len() - 2),
            few => few.join(" "),
        };

        vec![
            Span::plain(&self.namespace),
            Span::plain(&self.name),
            count_cell(self.count_findings(Severity::Error), TextStyle::Error),
            count_cell(self.count_findings(Severity::Warning), TextStyle::Warning),
            count_cell(self.count_checks(CheckResult::Skipped), TextStyle::Warning),
            Span::plain(codes),
        ]
    }
}

impl CommandOutput for AuditReport {
    const KIND: &'static str = "Audit";

    fn render(&self, _wide: bool, out: &mut StyledText) {
        let title = format!("{}/{}: {}", self.namespace, self.name, self.headline());
        out.push_wrapped(Vec::new(), TextStyle::Heading, &title);
        if let Some((_, meaning)) = &self.error {
            out.push_wrapped(Vec::new(), TextStyle::Plain, meaning);
        }

        for AuditFindingReport { finding, fix } in &self.findings {
            out.end_line();
            finding.render_summary_and_evidence(out);
            if let Some(fix) = fix {
                out.push_wrapped(
                    vec![Span::plain("  fix: ")],
                    TextStyle::Plain,
                    &fix.description,
                );
                let lines = if fix.are_lines_in_command {
                    &[][..]
                } else {
                    &fix.lines
                };
                for line in lines {
                    out.push_plain("       ")
                        .push_line(TextStyle::Command, line);
                }
            }
            if fix.is_none() || finding.has_obstacle {
                finding.render_to_do(usize::MAX, out);
            }
            finding.render_commands(out);
        }

        out.end_line();
        for (index, check) in self.checks.iter().enumerate() {
            let (style, word) = match check.result {
                CheckResult::Passed if self.error.is_some() => (TextStyle::Good, "ruled out"),
                CheckResult::Passed => (TextStyle::Good, "passed"),
                CheckResult::Found => (TextStyle::Warning, "found"),
                CheckResult::Skipped => (TextStyle::Warning, "skipped"),
            };
            let prefix = vec![
                Span::plain(format!("{:<11}", check.name)),
                Span::new(
                    style,
                    format!("{word:<0$}", 9 + usize::from(self.error.is_some())),
                ),
            ];
            let mut earlier = self.checks[..index].iter();
            let message = match earlier.find(|it| it.message == check.message) {
                Some(same) if check.result == CheckResult::Skipped => format!("see {}", same.name),
                _ => check.message.clone(),
            };
            out.push_wrapped(prefix, TextStyle::Plain, &message);
        }
        for unread in &self.unread_facts {
            let pod = unread.pod.as_deref().unwrap_or(&self.name);
            let text = format!("? {} of {pod}: {}", unread.information_kind, unread.message);
            out.push_wrapped(Vec::new(), TextStyle::Faint, &text);
        }
    }

    fn name_lines(&self) -> Vec<String> {
        vec![format!("statefulset.apps/{}", self.name)]
    }

    fn exit_status(&self) -> Exit {
        self.exit
    }
}

/// The audits of several clusters.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct AuditList {
    /// The clusters, the worst first.
    items: Vec<AuditReport>,
    /// The information that could not be read. Because of it, some clusters may be missing.
    #[serde(rename = "unseen")]
    unread_facts: Vec<UnreadFact>,
}

impl AuditList {
    /// `unlisted` are the kinds of objects that could not be listed.
    #[must_use]
    pub fn new(mut items: Vec<AuditReport>, unlisted: &[diagnose::MissingFact]) -> Self {
        items.sort_by_key(|audit| {
            let counts = [Severity::Error, Severity::Warning].map(|it| audit.count_findings(it));
            (exit_rank(audit.exit), std::cmp::Reverse(counts))
        });
        Self {
            items,
            unread_facts: unlisted.iter().map(listing_error).collect(),
        }
    }
}

impl CommandOutput for AuditList {
    const KIND: &'static str = "AuditList";

    fn render(&self, wide: bool, out: &mut StyledText) {
        if wide {
            for audit in &self.items {
                audit.render(wide, out);
                out.end_line();
            }
        }

        let headers = [
            "NAMESPACE",
            "NAME",
            "ERRORS",
            "WARNINGS",
            "SKIPPED",
            "FINDINGS",
        ];
        let columns = headers.map(|header| Column {
            header,
            drop_priority: u8::from(header == "FINDINGS"),
        });
        let rows: Vec<_> = self.items.iter().map(AuditReport::table_row).collect();
        out.push_table(&columns, &rows);
        for unread in &self.unread_facts {
            let text = format!("MariaDB objects could not be listed: {}", unread.message);
            out.push_wrapped(Vec::new(), TextStyle::Faint, &text);
        }
    }

    fn name_lines(&self) -> Vec<String> {
        self.items
            .iter()
            .flat_map(CommandOutput::name_lines)
            .collect()
    }

    /// The worst exit code, which is that of the first cluster.
    fn exit_status(&self) -> Exit {
        self.items.first().map_or(Exit::Ok, |worst| worst.exit)
    }
}
