//! The result of `upgrade --check`.

use std::collections::BTreeSet;

use serde::Serialize;

use diagnose::manager::rollout::backup_status_note;
use diagnose::manifests::helper::rehearsal::RehearsalOutcome;
use diagnose::report::command::Verb;
use diagnose::servers::next_start::{
    SettingChange, lost_settings, noticeable_changes, other_changes,
};
use model::cluster::snapshot::Snapshot;
use model::cluster::upgrade_check::{Incompatibility, Subject, count_by_kind};
use model::failure::Exit;

use super::Findings;
use crate::output::CommandOutput;
use crate::output::arrow::Arrow;
use crate::output::command_line::InheritedFlags;
use crate::output::style::TextStyle;
use crate::output::styled::{Span, StyledText};

const SHOWN_REJECTIONS: usize = 5;
const LABEL_WIDTH: usize = 11;

/// Whether a cluster and its application would work with another image.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct UpgradeCheck {
    namespace: String,
    name: String,
    image: String,
    /// Absent if the start or the definitions could not be tried, and nothing else has failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    ready: Option<bool>,
    /// For display.
    summary: String,
    /// Why the server would not start. For display.
    #[serde(skip_serializing_if = "Option::is_none")]
    start_fault: Option<String>,
    rejected: Vec<RejectedSql>,
    /// The variables that change. Those that applications or backups notice come first.
    settings: Vec<ChangedVariable>,
    /// The newest backup. For display.
    way_back: String,
    /// What was not tried. For display.
    not_seen: Vec<String>,
    #[cfg_attr(test, schemars(with = "Vec<String>"))]
    next: Vec<Arrow>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct RejectedSql {
    /// `statement`, or the kind of an object, such as `trigger`.
    kind: String,
    /// For a statement, its text with `?` for its values.
    name: String,
    /// For display.
    reason: String,
    /// How often a statement has run.
    #[serde(skip_serializing_if = "Option::is_none")]
    count: Option<u64>,
    /// One that has run the statement, if that is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    account: Option<String>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct ChangedVariable {
    name: String,
    /// Both values. For display.
    change: String,
    noticeable: bool,
}

impl From<Incompatibility> for RejectedSql {
    fn from(Incompatibility { subject, reason }: Incompatibility) -> Self {
        let (kind, name) = (subject.kind().to_owned(), subject.name().to_owned());
        let (count, account) = match subject {
            Subject::Statement { count, account, .. } => {
                (Some(count), Some(account).filter(|it| !it.is_empty()))
            }
            Subject::Definition { .. } => (None, None),
        };
        Self {
            kind,
            name,
            reason,
            count,
            account,
        }
    }
}

impl Findings<'_> {
    fn changed_variables(&self, snapshot: &Snapshot) -> Vec<ChangedVariable> {
        let Some(settings) = self.settings.known() else {
            return Vec::new();
        };
        let (of_log, others) = other_changes(settings, &self.start.variables);
        let mut noticed = [noticeable_changes(settings, &self.start.variables), of_log].concat();
        let mut lost = lost_settings(settings, snapshot);
        lost.retain(|change| noticed.iter().all(|it| it.name != change.name));
        noticed.extend(lost);
        let variable = |noticeable| {
            move |SettingChange {
                      name, description, ..
                  }| ChangedVariable {
                name,
                change: description,
                noticeable,
            }
        };
        let noticed = noticed.into_iter().map(variable(true));
        noticed
            .chain(others.into_iter().map(variable(false)))
            .collect()
    }

    /// Such as `212 definitions and 41 statements`.
    fn describe_tried(&self, unjudged: &[Subject]) -> String {
        let subjects = BTreeSet::from_iter(self.definitions.tried.iter().map(|it| &it.subject));
        let judged = subjects
            .into_iter()
            .filter(|it| unjudged.binary_search(it).is_err());
        let (statements, definitions): (Vec<_>, Vec<_>) = judged.partition(|it| it.is_statement());
        format!(
            "{} definitions and {} statements",
            definitions.len(),
            statements.len()
        )
    }
}

impl UpgradeCheck {
    pub(super) fn new(snapshot: &Snapshot, findings: Findings<'_>, flags: &InheritedFlags) -> Self {
        let (target, image) = (&snapshot.target, findings.start.image.clone());
        let upgrade = format!("{} --image {image}", target.name);
        let start_refusal =
            (findings.start).refusal(snapshot, &findings.request, &format!("upgrade {upgrade}"));
        let mut doubts = findings.start.warnings(snapshot, &findings.request);
        doubts.extend(
            (findings.checked.as_ref().err())
                .map(|why| format!("the definitions could not be tried: {why}")),
        );
        doubts.extend(
            (findings.settings.as_result().err())
                .map(|why| format!("the settings could not be read: {why}")),
        );

        if findings.start.outcome == RehearsalOutcome::Passed && findings.start.variables.is_empty()
        {
            doubts.push("the new version has not reported its settings".to_owned());
        }

        let mut not_seen = findings.unseen.clone();
        let (ready, summary) = match (&findings.checked, &start_refusal) {
            (Ok(checked), _) if !checked.incompatibilities.is_empty() => {
                let (found, tried) = (
                    count_by_kind(&checked.incompatibilities),
                    findings.describe_tried(&checked.unjudged),
                );
                (
                    Some(false),
                    format!(
                        "Not ready: of {tried}, {found} would fail with {}",
                        checked.version
                    ),
                )
            }
            (_, Some(_)) => (
                Some(false),
                format!("Not ready: {} would not start with {image}", target.name),
            ),
            (Ok(checked), None) if doubts.is_empty() => {
                let tried = findings.describe_tried(&checked.unjudged);
                (
                    Some(true),
                    format!("Ready: {} starts, and accepts {tried}", checked.version),
                )
            }
            _ => (None, format!("Unknown: {}", doubts.remove(0))),
        };
        if let Ok(checked) = &findings.checked {
            let gaps = checked.describe_gaps(&findings.definitions);
            not_seen.extend(gaps.map(|it| format!("The {it}.")));
            let count = checked
                .unjudged
                .iter()
                .filter(|it| it.is_statement())
                .count();
            not_seen.extend((count > 0).then(|| {
                format!("More than the syntax of statements that lack a table, as without a USE: {count}.")
            }));
        }
        not_seen.extend(
            doubts
                .into_iter()
                .filter(|_| start_refusal.is_none())
                .map(|it| format!("Also, {it}.")),
        );

        let next =
            (ready == Some(true)).then(|| Verb::Upgrade.command(&format!("{upgrade} --dry-run")));
        Self {
            namespace: target.namespace.clone(),
            name: target.name.clone(),
            image,
            ready,
            summary,
            start_fault: start_refusal.map(|it| it.summary),
            settings: findings.changed_variables(snapshot),
            rejected: (findings.checked.into_iter())
                .flat_map(|it| it.incompatibilities)
                .map(Into::into)
                .collect(),
            way_back: backup_status_note(snapshot),
            not_seen,
            next: flags.format_commands(next.as_slice(), &target.namespace),
        }
    }
}

impl CommandOutput for UpgradeCheck {
    const KIND: &'static str = "UpgradeCheck";

    fn render(&self, wide: bool, out: &mut StyledText) {
        let label = |text: &str| {
            vec![Span::plain(format!(
                "  {text:<width$} ",
                width = LABEL_WIDTH - 1
            ))]
        };
        out.push_wrapped(Vec::new(), TextStyle::Heading, &self.summary);
        out.end_line();
        if let Some(fault) = &self.start_fault {
            out.push_wrapped(label("start"), TextStyle::Plain, fault);
        }
        let shown = if wide { usize::MAX } else { SHOWN_REJECTIONS };
        for it in self.rejected.iter().take(shown) {
            out.push_shortened(
                label(&it.kind),
                TextStyle::Plain,
                &it.name,
                if wide { usize::MAX } else { 1 },
            );
            let by = it
                .account
                .as_ref()
                .map_or_else(String::new, |it| format!(" by {it}"));
            let runs = it.count.map_or_else(String::new, |count| match count {
                1 => format!("; run once{by}"),
                _ => format!("; run {count} times{by}"),
            });
            out.push_wrapped(label(""), TextStyle::Plain, &format!("{}{runs}", it.reason));
        }
        if let Some(more) = self.rejected.len().checked_sub(shown).filter(|it| *it > 0) {
            out.push_wrapped(
                label(""),
                TextStyle::Faint,
                &format!("{more} more with -o wide"),
            );
        }

        let (noticed, others): (Vec<_>, Vec<_>) =
            self.settings.iter().partition(|it| it.noticeable);
        let lines = if wide {
            Vec::from_iter(
                self.settings
                    .iter()
                    .map(|it| format!("{} {}", it.name, it.change)),
            )
        } else {
            let mut names = Vec::from_iter(noticed.iter().map(|it| it.name.clone()));
            names.extend((!others.is_empty()).then(|| format!("{} that few notice", others.len())));
            Vec::from_iter((!names.is_empty()).then(|| {
                format!(
                    "These change: {}; -o wide has the values.",
                    names.join(", ")
                )
            }))
        };
        let way_back = std::slice::from_ref(&self.way_back);
        for (title, lines) in [
            ("settings", &lines[..]),
            ("way back", way_back),
            ("not seen", &self.not_seen),
        ] {
            for (index, line) in lines.iter().enumerate() {
                out.push_wrapped(
                    label(if index == 0 { title } else { "" }),
                    TextStyle::Plain,
                    line,
                );
            }
        }
        out.push_arrows(&self.next);
    }

    fn name_lines(&self) -> Vec<String> {
        self.rejected.iter().map(|it| it.name.clone()).collect()
    }

    fn exit_status(&self) -> Exit {
        match self.ready {
            Some(true) => Exit::Ok,
            Some(false) => Exit::Unhealthy,
            None => Exit::Unobserved,
        }
    }
}
