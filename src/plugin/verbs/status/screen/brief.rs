//! The default screen of `status`, which fits a terminal of 24 lines: the verdict, the cause, one
//! next command and the pods. `-o wide` shows what it leaves out.

use diagnose::ClusterState;
use diagnose::report::finding::Severity;
use diagnose::report::rules::kubernetes::GITOPS_PAUSED;
use diagnose::report::rules::unreadable::EXTRAS_UNREADABLE;
use diagnose::verdict::Verdict;

use super::{ClusterStatusReport, EvidenceStatus, FindingStatus, blocks, table};
use crate::output::arrow::Arrow;
use crate::output::command_line::InheritedFlags;
use crate::output::style::TextStyle;
use crate::output::styled::{Span, StyledText};

/// The height of the screen without the rows of the pods. With three pods, the shell's next prompt
/// is the 24th line.
const MAX_HEIGHT_WITHOUT_PODS: usize = 20;

/// A value of at least this many bytes is not repeated as evidence if the summary quotes it. A
/// shorter one may be in the summary by chance.
const MIN_QUOTED_VALUE_LENGTH: usize = 16;

/// How much the screen shows of each of its parts.
#[derive(Clone, Copy)]
struct Detail {
    /// The most lines for the verdict, and for the summary of the cause.
    summary_lines: usize,
    /// The most pieces of evidence, and the most other problems.
    list_items: usize,
    /// The most lines for each of these.
    item_lines: usize,
    /// Whether the facts below the table of pods are shown.
    has_facts: bool,
}

impl Detail {
    const fn new(summary_lines: usize, list_items: usize, item_lines: usize) -> Self {
        Self {
            summary_lines,
            list_items,
            item_lines,
            has_facts: true,
        }
    }

    const fn to_do_lines(self) -> usize {
        self.list_items * 2
    }

    const fn without_facts(self) -> Self {
        Self {
            has_facts: false,
            ..self
        }
    }
}

/// The screen has the first of these that fits.
const DETAIL_LEVELS: [Detail; 7] = [
    Detail::new(5, 6, 4),
    Detail::new(4, 4, 2),
    Detail::new(4, 4, 2).without_facts(),
    Detail::new(4, 3, 2).without_facts(),
    Detail::new(4, 3, 1).without_facts(),
    Detail::new(3, 2, 1).without_facts(),
    Detail::new(2, 1, 1).without_facts(),
];

/// What the screen selects from a verdict. Findings are given by their index in the report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct BriefSelection {
    /// The state of the topology, such as `2 of 3 members Synced in one primary component`.
    overview: Option<String>,
    cause: Option<usize>,
    command_chain: Vec<Arrow>,
    other_problems: Vec<usize>,
}

impl BriefSelection {
    pub(super) fn new(
        verdict: &Verdict,
        fail_on: Option<Severity>,
        flags: &InheritedFlags,
        namespace: &str,
    ) -> Self {
        let focus = verdict.focus(fail_on);
        let commands = focus.iter().flat_map(|focus| &focus.command_chain);
        Self {
            overview: verdict.overview.clone(),
            cause: focus.as_ref().map(|focus| focus.cause),
            command_chain: commands
                .map(|command| flags.format_command(command, namespace))
                .collect(),
            other_problems: focus.map(|focus| focus.other_problems).unwrap_or_default(),
        }
    }
}

pub(super) fn render_brief_status(status: &ClusterStatusReport, out: &mut StyledText) {
    let max_height = MAX_HEIGHT_WITHOUT_PODS + status.pods.len().max(3);
    let mut screen = out.empty_copy();
    for detail in DETAIL_LEVELS {
        screen = out.empty_copy();
        BriefScreen { status, detail }.render(&mut screen);
        if screen.height() <= max_height {
            break;
        }
    }
    out.append(screen);
}

struct BriefScreen<'a> {
    status: &'a ClusterStatusReport,
    detail: Detail,
}

impl<'a> BriefScreen<'a> {
    fn render(&self, out: &mut StyledText) {
        let Self { status, detail } = *self;
        self.render_verdict(out);
        table::render_context(status, out);
        table::render_connection_loss(status, out);
        table::render_stability(status, detail.list_items, out);
        self.render_cause(out);
        self.render_other_problems(out);

        if status.has_stateful_set {
            out.end_line();
            table::render_pod_table(status, false, out);
        }
        self.render_unknown_reasons(out);
        self.render_facts(out);
    }

    fn cause(&self) -> Option<&'a FindingStatus> {
        Some(&self.status.findings[self.status.brief.cause?])
    }

    /// The finding whose summary is the verdict, because the state of the topology says less.
    fn verdict_finding(&self) -> Option<&'a FindingStatus> {
        let status = self.status;
        let is_flawless = status.pods.iter().all(table::is_in_good_state);
        let is_overview_reason = match status.state {
            ClusterState::Healthy => true,
            ClusterState::Degraded | ClusterState::Unknown => !is_flawless,
            ClusterState::Critical => false,
        };
        if is_overview_reason && status.brief.overview.is_some() {
            return None;
        }
        let worst = status.findings.first();
        (worst.filter(|finding| finding.severity > Severity::Info)).or_else(|| self.cause())
    }

    /// The problems beside the verdict and the cause, as many as there is room for.
    fn other_problems(&self) -> impl Iterator<Item = &'a FindingStatus> {
        let (status, verdict_finding) = (self.status, self.verdict_finding());
        (status.brief.other_problems.iter())
            .map(move |index| &status.findings[*index])
            .filter(move |finding| Some(*finding) != verdict_finding)
            .take(self.detail.list_items)
    }

    fn render_verdict(&self, out: &mut StyledText) {
        let state = self.status.state;
        let summary = self.verdict_finding().map(|finding| &finding.summary);
        let text = summary.or(self.status.brief.overview.as_ref());
        out.push_shortened(
            vec![
                Span::new(table::state_style(state), state.name()),
                Span::plain(": "),
            ],
            TextStyle::Plain,
            text.map_or("the state of its servers is unknown", String::as_str),
            self.detail.summary_lines,
        );
    }

    fn render_cause(&self, out: &mut StyledText) {
        let Some(cause) = self.cause() else {
            return;
        };

        let mut text = if Some(cause) == self.verdict_finding() {
            cause.title.clone()
        } else {
            cause.summary.clone()
        };
        if let Some(code) = (cause.start_failure.as_ref()).and_then(|it| it.code.as_ref()) {
            text = format!("{text} ({code})");
        }
        out.end_line();
        let lines = self.detail.summary_lines;
        out.push_shortened(cause.label(), TextStyle::Plain, &text, lines);

        for evidence in self.merged_evidence().iter().take(self.detail.list_items) {
            let (dash, lines) = (vec![Span::plain("  - ")], self.detail.item_lines);
            out.push_shortened(dash, TextStyle::Faint, evidence, lines);
        }

        let commands = &self.status.brief.command_chain;
        if (cause.has_obstacle || commands.iter().all(|arrow| arrow.command.only_shows()))
            && !cause.render_to_do(self.detail.to_do_lines(), out)
        {
            let code = (cause.start_failure.as_ref()).and_then(|it| it.code.as_ref());
            let explain = format!("kubectl mariadb explain {}", code.unwrap_or(&cause.code));
            out.push_plain("         in full: ")
                .push_line(TextStyle::Command, explain);
        }
        out.push_chain(commands);
        if cause.next_commands.starts_with(commands) {
            cause.render_alternatives(out);
        }
    }

    /// The evidence of the cause that neither its summary nor the table of pods repeats.
    fn merged_evidence(&self) -> Vec<String> {
        let Some(cause) = self.cause() else {
            return Vec::new();
        };
        let is_quoted = |value: &String| {
            value.len() >= MIN_QUOTED_VALUE_LENGTH && cause.summary.contains(value)
        };
        let is_below_table = |value: &String| {
            let mut reasons = self
                .status
                .pods
                .iter()
                .flat_map(|pod| &pod.server_unknown_reason);
            reasons.any(|unknown| unknown.message == *value)
        };
        let is_new = |it: &&EvidenceStatus| !is_quoted(&it.value) && !is_below_table(&it.value);

        let pods: Vec<&str> = self.status.pods.iter().map(|pod| &*pod.name).collect();
        merge_equal_evidence(cause.evidence.iter().filter(is_new), &pods)
    }

    fn render_other_problems(&self, out: &mut StyledText) {
        for (number, finding) in self.other_problems().enumerate() {
            if number == 0 {
                out.end_line();
            }
            let lines = self.detail.item_lines;
            out.push_shortened(finding.label(), TextStyle::Plain, &finding.summary, lines);
        }
    }

    /// Writes the reasons for each `?` in the table that the findings above do not give.
    fn render_unknown_reasons(&self, out: &mut StyledText) {
        let shown = || self.cause().into_iter().chain(self.other_problems());
        let reasons = table::pods_by_unknown_reason(self.status, true);
        let untold = reasons
            .iter()
            .filter(|(reason, _)| !shown().any(|finding| finding.summary.contains(*reason)));

        for (reason, pods) in untold.take(self.detail.list_items) {
            out.push_shortened(
                vec![Span::new(TextStyle::Warning, "? ")],
                TextStyle::Plain,
                &format!("{}: {reason}", pods.join(", ")),
                self.detail.item_lines,
            );
        }
    }

    fn render_facts(&self, out: &mut StyledText) {
        let Self { status, detail } = *self;
        if let Some(replication) = status.replication.as_ref().filter(|_| detail.has_facts) {
            blocks::render_replication(status, replication, out);
        }

        let mut facts = out.empty_copy();
        if let Some(galera) = &status.galera {
            if detail.has_facts {
                blocks::render_components(galera, &mut facts);
            }
            blocks::render_transfers(galera, &mut facts);
            if detail.has_facts && self.cause().is_none() {
                blocks::render_galera_details(galera, &mut facts);
            }
        }
        if detail.has_facts && status.has_stateful_set {
            blocks::render_last_backup(status, &mut facts);
        }
        let has_all_notes = self.render_notes(&mut facts);
        self.render_omissions(has_all_notes, &mut facts);
        if let Some(text) = table::describe_unread_optional_facts(status) {
            facts.push_shortened(Vec::new(), TextStyle::Faint, &text, detail.item_lines);
        }

        if facts.height() > 0 {
            out.end_line();
            out.append(facts);
        }
    }

    /// The findings that have no line of their own.
    fn omitted_findings(&self) -> impl Iterator<Item = &'a FindingStatus> {
        let shown: Vec<_> = self
            .cause()
            .into_iter()
            .chain(self.other_problems())
            .collect();
        (self.status.findings.iter()).filter(move |finding| {
            !shown.contains(finding)
                && ![EXTRAS_UNREADABLE.code, GITOPS_PAUSED.code].contains(&&*finding.code)
        })
    }

    /// Writes a pause of GitOps, and all other notes in one line.
    /// Advice is left to `doctor`, which is the next command of a
    /// cluster that has no problem. Returns whether the notes are shown in full.
    fn render_notes(&self, out: &mut StyledText) -> bool {
        let (advice, notes): (Vec<_>, Vec<_>) = (self.omitted_findings())
            .filter(|finding| finding.severity == Severity::Info)
            .partition(|finding| self.status.leaves_to_doctor(finding));

        for pause in (self.status.findings.iter()).filter(|it| it.code == GITOPS_PAUSED.code) {
            let label = blocks::fact_label("sync paused", TextStyle::Warning);
            out.push_wrapped(
                label,
                TextStyle::Plain,
                &format!("{} ({})", pause.summary, pause.code),
            );
            if self.cause().is_none() {
                out.push_arrows(&pause.next_commands);
            }
        }

        let mut is_complete = false;
        if !notes.is_empty() && self.detail.has_facts {
            let summaries: Vec<&str> = notes.iter().map(|note| &*note.summary).collect();
            let label = blocks::fact_label("notes", TextStyle::Plain);
            is_complete = out.push_shortened(label, TextStyle::Plain, &summaries.join("; "), 1);
        }
        if let Some(command) = &self.status.doctor_command
            && !advice.is_empty()
            && self.cause().is_none()
        {
            out.push_plain(format!("{:<1$}", "advice", blocks::LABEL_WIDTH))
                .push_line(TextStyle::Command, command);
        }
        is_complete
    }

    /// Writes the line that says what else `-o wide` shows about the findings.
    fn render_omissions(&self, has_all_notes: bool, out: &mut StyledText) {
        let mut parts: Vec<&str> = (self.omitted_findings())
            .filter(|finding| !self.status.leaves_to_doctor(finding))
            .filter(|finding| finding.severity > Severity::Info || !has_all_notes)
            .map(|finding| &*finding.code)
            .collect();
        parts.dedup();

        let has_others = self.other_problems().next().is_some();
        let chain_length = self.status.brief.command_chain.len();
        if has_others || self.merged_evidence().len() > self.detail.list_items {
            parts.push("evidence");
        }
        if has_others || (self.cause()).is_some_and(|it| it.next_commands.len() > chain_length) {
            parts.push("more commands");
        }

        if !parts.is_empty() {
            let label = blocks::fact_label("-o wide adds", TextStyle::Faint);
            out.push_shortened(label, TextStyle::Faint, &parts.join(", "), 1);
        }
    }
}

/// Formats evidence. Pieces that differ only in the pod of their source become one.
fn merge_equal_evidence<'a>(
    evidence: impl Iterator<Item = &'a EvidenceStatus>,
    pods: &[&str],
) -> Vec<String> {
    let mut groups: Vec<((&str, &str), Vec<&str>)> = Vec::new();
    for EvidenceStatus { source, value } in evidence {
        let last_word = source.rsplit([' ', '/']).next().unwrap_or_default();
        let pod = if pods.contains(&last_word) {
            last_word
        } else {
            ""
        };
        let key = (&source[..source.len() - pod.len()], value.as_str());

        match groups.iter_mut().find(|(other, _)| *other == key) {
            Some((_, names)) if names.contains(&pod) => {}
            Some((_, names)) => names.push(pod),
            None => groups.push((key, vec![pod])),
        }
    }

    groups
        .into_iter()
        .map(|((source, value), names)| format!("{source}{}: {value}", names.join(", ")))
        .collect()
}
