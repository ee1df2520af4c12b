//! The result of `upgrade --check`.

use std::collections::BTreeSet;

use serde::Serialize;

use diagnose::manager::rollout::backup_status_note;
use diagnose::manifests::helper::rehearsal::RehearsalOutcome;
use diagnose::report::command::Verb;
use diagnose::report::rules::start::PROTOCOL_TOO_OLD;
use diagnose::servers::limited_account::limited_account;
use diagnose::servers::next_start::{
    SettingChange, describe_how_to_keep, lost_settings, noticeable_changes, noticeable_effect,
    other_changes,
};
use model::cluster::settings::canonical_name;
use model::cluster::upgrade_check::{Incompatibility, Subject, count_by_kind};
use model::fact::Fact;
use model::failure::Exit;

use super::{Findings, start_request};
use crate::output::CommandOutput;
use crate::output::arrow::Arrow;
use crate::output::command_line::InheritedFlags;
use crate::output::style::TextStyle;
use crate::output::styled::{Span, StyledText};

const SHOWN_REJECTIONS: usize = 4;
const EXAMPLE_CHARACTERS: usize = 40;
const SHOWN_SETTINGS: usize = 5;
/// A longer name may be cut on a screen of 80 columns.
const SHORT_NAME_BYTES: usize = 60;
const LABEL_WIDTH: usize = 11;

/// Whether a cluster and its application would work with another image.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct UpgradeCheck {
    namespace: String,
    name: String,
    image: String,
    /// Absent if a part could not be tried, and nothing else would fail.
    #[serde(skip_serializing_if = "Option::is_none")]
    ready: Option<bool>,
    /// For display.
    summary: String,
    /// Why `upgrade` would be refused, apart from `rejected`. For display.
    obstacles: Vec<String>,
    /// What the new version rejects, and the reads that differ on the backup.
    rejected: Vec<RejectedSql>,
    /// The variables that change. Those that applications or backups notice come first.
    settings: Vec<ChangedVariable>,
    /// How to keep the present values. For display.
    #[serde(skip_serializing_if = "Option::is_none")]
    settings_advice: Option<String>,
    /// An estimate of the time for which a restarted server is not Ready.
    #[serde(skip_serializing_if = "Option::is_none")]
    restart_seconds: Option<u32>,
    /// With `--from`.
    #[serde(skip_serializing_if = "Option::is_none")]
    backup: Option<TriedBackup>,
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

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct TriedBackup {
    /// The first start of the new version on its files, and `mariadb-upgrade`.
    conversion_seconds: u64,
    compared_reads: usize,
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

#[derive(Default)]
struct ChangedSettings {
    /// Those that applications or backups notice.
    noticed: Vec<SettingChange>,
    others: Vec<SettingChange>,
    advice: Option<String>,
}

impl Findings {
    fn changed_settings(&self) -> ChangedSettings {
        let Some(settings) = self.settings.known() else {
            return ChangedSettings::default();
        };
        let (of_log, others) = other_changes(settings, &self.start.variables);
        let mut noticed = noticeable_changes(settings, &self.start.variables);
        noticed.extend(of_log);
        // A SET GLOBAL may be meant for a while only.
        let advice = describe_how_to_keep(&self.snapshot.target.name, &noticed);
        let mut lost = lost_settings(settings, &self.snapshot);
        lost.retain(|change| noticed.iter().all(|named| named.name != change.name));
        noticed.extend(lost);
        ChangedSettings {
            noticed,
            others,
            advice,
        }
    }

    /// Such as `212 definitions and 41 statements`.
    fn describe_tried(&self, unjudged: &BTreeSet<Subject>) -> String {
        let mut subjects =
            BTreeSet::from_iter(self.definitions.tried.iter().map(|tried| &tried.subject));
        subjects.retain(|subject| !unjudged.contains(subject));
        let statement_count = subjects
            .iter()
            .filter(|subject| subject.is_statement())
            .count();
        let definition_count = subjects.len() - statement_count;
        let counted = |count, noun| format!("{count} {noun}{}", if count == 1 { "" } else { "s" });
        format!(
            "{} and {}",
            counted(definition_count, "definition"),
            counted(statement_count, "statement")
        )
    }

    fn incompatibilities(&self) -> Vec<Incompatibility> {
        let checked = self.checked.iter();
        let mut found =
            Vec::from_iter(checked.flat_map(|checked| checked.incompatibilities.clone()));
        for difference in self.reads.iter().flat_map(|reads| &reads.differences) {
            if found
                .iter()
                .all(|named| named.subject != difference.subject)
            {
                found.push(difference.clone());
            }
        }
        found
    }

    /// A clause for each part that could not be tried.
    fn all_doubts(&self) -> Vec<String> {
        let request = start_request(self.member, &self.pod, &self.image);
        let mut doubts = self.start.warnings(&self.snapshot, &request);
        if let Err(why) = &self.checked {
            doubts.push(format!("the definitions could not be tried: {why}"));
        }
        if let Fact::Unknown(why) = &self.settings {
            doubts.push(format!("the settings could not be read: {why}"));
        }
        if self.start.outcome == RehearsalOutcome::Passed && self.start.variables.is_empty() {
            doubts.push("the new version has not reported its settings".to_owned());
        }
        doubts.extend(self.doubts.clone());
        doubts
    }

    /// A sentence for each kind of SQL that was not tried in full.
    fn describe_gaps(&self) -> Vec<String> {
        let mut gaps = [&self.gaps_of_logs[..], &self.unseen].concat();
        if let Ok(checked) = &self.checked {
            gaps.extend(
                checked
                    .describe_gaps()
                    .map(|definitions| format!("The {definitions}.")),
            );
            let unjudged = Vec::from_iter(
                checked
                    .unjudged
                    .iter()
                    .filter(|subject| subject.is_statement()),
            );
            if let Some(first) = unjudged.first() {
                let start = String::from_iter(first.name().chars().take(EXAMPLE_CHARACTERS));
                gaps.push(format!(
                    "Statements that the present version cannot prepare either, such as \"{start}\": {}. Only their syntax was tried.",
                    unjudged.len()
                ));
            }
        }
        if let Some(count @ 1..) = self.reads.as_ref().map(|reads| reads.skipped_count) {
            gaps.push(format!(
                "The results of reads that fail on the backup, vary, lock rows, or exceed 10,000 rows or 10 s: {count}."
            ));
        }
        gaps
    }
}

impl UpgradeCheck {
    pub(super) fn new(findings: &Findings, allows_lts_skip: bool, flags: &InheritedFlags) -> Self {
        let (snapshot, image) = (&findings.snapshot, &findings.image);
        let target = &snapshot.target;
        let skip = if allows_lts_skip {
            " --allow-lts-skip"
        } else {
            ""
        };
        let upgrade = format!("{} --image {image}{skip}", target.name);
        let request = start_request(findings.member, &findings.pod, image);
        let start_refusal =
            (findings.start).refusal(snapshot, &request, &format!("upgrade {upgrade}"));
        let (found, mut doubts) = (findings.incompatibilities(), findings.all_doubts());
        if start_refusal.is_some() {
            // The others follow from a server that does not start.
            doubts.clone_from(&findings.doubts);
        }

        let ChangedSettings {
            noticed,
            others,
            advice,
        } = findings.changed_settings();
        let (ready, summary) = match &findings.checked {
            Ok(checked) if !found.is_empty() => {
                let (found, tried) = (
                    count_by_kind(&found),
                    findings.describe_tried(&checked.unjudged),
                );
                let verb = if findings.reads.is_some() {
                    "fail or differ"
                } else {
                    "fail"
                };
                (
                    Some(false),
                    format!(
                        "Not ready: of {tried}, {found} would {verb} with {}",
                        checked.version
                    ),
                )
            }
            _ if !found.is_empty() => (
                Some(false),
                format!(
                    "Not ready: {} would differ with {image}",
                    count_by_kind(&found)
                ),
            ),
            _ if start_refusal.is_some() => (
                Some(false),
                format!("Not ready: {} would not start with {image}", target.name),
            ),
            _ if findings.refusal.is_some() => (
                Some(false),
                format!("Not ready: the upgrade to {image} would be refused"),
            ),
            Ok(checked) if doubts.is_empty() => {
                let caveat = if noticed.is_empty() {
                    ""
                } else {
                    ", but settings change"
                };
                let tried = findings.describe_tried(&checked.unjudged);
                (
                    Some(true),
                    format!(
                        "Ready{caveat}: {} starts, and accepts {tried}",
                        checked.version
                    ),
                )
            }
            _ => (None, format!("Unknown: {}", doubts.remove(0))),
        };
        let mut not_seen = findings.describe_gaps();
        not_seen.extend(doubts.iter().map(|doubt| format!("Also, {doubt}.")));

        let mut next = Vec::new();
        // The logs may also have statements that the application has since corrected.
        let names_old_statement =
            findings.has_read_logs && found.iter().any(|named| named.subject.is_statement());
        let may_watch = limited_account(snapshot).is_none();
        if may_watch && (names_old_statement || !findings.gaps_of_logs.is_empty()) {
            next.push(Verb::Upgrade.command(&format!("{upgrade} --check --watch-for 5m")));
        }
        // The dry run explains a refusal and prints its way on, but it starts no server.
        if let Some(refusal) = &findings.refusal
            && refusal.rule == &PROTOCOL_TOO_OLD
        {
            next.push(Verb::Explain.command(refusal.rule.code));
        } else if ready == Some(true) || findings.refusal.is_some() {
            next.push(Verb::Upgrade.command(&format!("{upgrade} --dry-run")));
        }

        let variable = |change: &SettingChange, noticeable| ChangedVariable {
            name: change.name.clone(),
            change: change.description.clone(),
            noticeable,
        };
        let mut settings = Vec::from_iter(noticed.iter().map(|change| variable(change, true)));
        settings.extend(others.iter().map(|change| variable(change, false)));
        let refusals = findings.refusal.iter().chain(&start_refusal);
        Self {
            namespace: target.namespace.clone(),
            name: target.name.clone(),
            image: image.clone(),
            ready,
            summary,
            obstacles: refusals
                .map(|refusal| format!("{} ({})", refusal.summary, refusal.rule.code))
                .collect(),
            rejected: found.into_iter().map(Into::into).collect(),
            settings,
            settings_advice: advice,
            restart_seconds: findings
                .start
                .estimate_restart_seconds(snapshot, findings.member),
            backup: findings.reads.as_ref().map(|reads| TriedBackup {
                conversion_seconds: reads.conversion_seconds,
                compared_reads: reads.compared_count,
            }),
            way_back: backup_status_note(snapshot),
            not_seen,
            next: flags.format_commands(&next, &target.namespace),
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
        for obstacle in &self.obstacles {
            out.push_wrapped(label("obstacle"), TextStyle::Plain, obstacle);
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
        let more = self.rejected.len().saturating_sub(shown);
        let has_long_name = self
            .rejected
            .iter()
            .any(|rejected| rejected.name.len() > SHORT_NAME_BYTES);
        if more > 0 {
            out.push_wrapped(
                label(""),
                TextStyle::Faint,
                &format!("{more} more with -o wide"),
            );
        } else if has_long_name && !wide {
            out.push_wrapped(
                label(""),
                TextStyle::Faint,
                "-o wide has the whole statements",
            );
        }

        let (noticed, others): (Vec<_>, Vec<_>) =
            self.settings.iter().partition(|it| it.noticeable);
        let lines = if wide {
            let describe =
                |variable: &&ChangedVariable| format!("{} {}", variable.name, variable.change);
            let mut lines = Vec::from_iter(noticed.iter().map(describe));
            lines.extend(self.settings_advice.clone());
            lines.extend(others.iter().map(describe));
            lines
        } else if self.rejected.is_empty() && self.obstacles.is_empty() && !noticed.is_empty() {
            let describe = |variable: &&ChangedVariable| match noticeable_effect(canonical_name(
                &variable.name,
            )) {
                Some(effect) => format!("{}: {effect}", variable.name),
                None => format!("{} {}", variable.name, variable.change),
            };
            let mut lines = Vec::from_iter(noticed.iter().take(SHOWN_SETTINGS).map(describe));
            lines.push(format!(
                "-o wide has all {}, and how to keep the values.",
                self.settings.len()
            ));
            lines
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
        let outage = (self.restart_seconds)
            .map(|seconds| format!("About {seconds} s for a restart, or longer with much data."));
        let backup = self.backup.as_ref().map(|backup| {
            format!(
                "It was converted in {} s. Reads compared: {}; writes and CALLs were not run.",
                backup.conversion_seconds, backup.compared_reads
            )
        });
        let way_back = std::slice::from_ref(&self.way_back);
        for (title, lines) in [
            ("settings", &lines[..]),
            ("outage", outage.as_slice()),
            ("backup", backup.as_slice()),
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
