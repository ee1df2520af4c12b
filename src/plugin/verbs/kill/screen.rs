//! The plan, the progress and the result of `kill`.

use serde::Serialize;

use diagnose::servers::sessions::count_of;
use diagnose::servers::sessions::kill::{
    KillPlan, KillProgress, KillRequest, SelectedSession, SessionSelector, SkipReason,
};
use model::cluster::sessions::MemberSessions;
use model::cluster::sessions::clients::ClientDirectory;
use model::cluster::snapshot::Snapshot;
use model::failure::Exit;

use crate::output::CommandOutput;
use crate::output::session::SessionDetails;
use crate::output::style::TextStyle;
use crate::output::styled::{Span, StyledText};

/// The sessions that `kill` has selected, and what has become of each.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct KillReport {
    pub namespace: String,
    pub name: String,
    #[serde(rename = "dryRun")]
    pub is_dry_run: bool,
    /// Whether only statements are ended (`--query`).
    #[serde(rename = "queryOnly")]
    pub is_query_only: bool,
    /// The sessions to kill, then the skipped ones.
    pub sessions: Vec<KilledSession>,
    /// The waits behind these sessions that have not ended, each as one sentence.
    pub remaining_waits: Vec<String>,
    /// The servers whose sessions could not be read, each as `POD: reason`.
    pub unread: Vec<String>,
    #[serde(skip)]
    is_for_blockers: bool,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct KilledSession {
    /// The session at the time of the plan.
    pub session: SessionDetails,
    pub description: String,
    /// The number of sessions that waited behind it.
    pub blocked_sessions: usize,
    /// Always false: only a proven holder counts as blocking them.
    #[serde(rename = "inferred")]
    pub is_inferred: bool,
    pub result: SessionResult,
    /// Why the session was skipped, or why the result is unknown.
    pub reason: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub enum SessionResult {
    /// It would be killed (dry run).
    Planned,
    /// It was killed, and its rollback is complete.
    Killed,
    /// It had ended by itself.
    Gone,
    /// It was not killed, because it had changed since the plan.
    Changed,
    Skipped,
    /// Its server could not be read afterwards.
    Unknown,
}

impl KillReport {
    #[must_use]
    pub fn new(
        snapshot: &Snapshot,
        clients: &ClientDirectory,
        request: &KillRequest,
        plan: &KillPlan,
        is_dry_run: bool,
    ) -> Self {
        let entry = |selected: &SelectedSession, skip_reason: Option<&str>| KilledSession {
            session: SessionDetails::new(&selected.pod, &selected.session, clients),
            description: selected.description.clone(),
            blocked_sessions: selected.waiting_statements.len(),
            is_inferred: false,
            result: skip_reason.map_or(SessionResult::Planned, |_| SessionResult::Skipped),
            reason: skip_reason.map(str::to_owned),
        };
        let targets = plan.targets.iter().map(|it| entry(it, None));
        // A client may have hundreds of idle sessions, which `--query` does not concern.
        let is_for_client = matches!(request.selector, SessionSelector::Client(_));
        let skipped = plan
            .skipped
            .iter()
            .filter(|(_, reason)| !is_for_client || *reason != SkipReason::NoStatement)
            .map(|(it, reason)| entry(it, Some(reason.text())));
        let unread = MemberSessions::unread(snapshot).into_iter();

        Self {
            namespace: snapshot.target.namespace.clone(),
            name: snapshot.target.name.clone(),
            is_dry_run,
            is_query_only: request.is_query_only,
            sessions: targets.chain(skipped).collect(),
            remaining_waits: Vec::new(),
            unread: unread.map(|(pod, why)| format!("{pod}: {why}")).collect(),
            is_for_blockers: request.selector == SessionSelector::Blockers,
        }
    }

    /// Records for each target of the plan, in order, whether it was killed and its last state.
    pub fn record_results(
        &mut self,
        results: impl Iterator<Item = (bool, KillProgress)>,
        remaining_waits: Vec<String>,
    ) {
        for (entry, result) in self.sessions.iter_mut().zip(results) {
            entry.result = match result {
                (_, KillProgress::Unknown(why)) => {
                    entry.reason = Some(why.to_string());
                    SessionResult::Unknown
                }
                (true, _) => SessionResult::Killed,
                (false, KillProgress::Ended) => SessionResult::Gone,
                (false, KillProgress::Ending(_)) => SessionResult::Changed,
            };
        }
        self.remaining_waits = remaining_waits;
    }

    fn with_result(&self, result: SessionResult) -> impl Iterator<Item = &KilledSession> {
        self.sessions.iter().filter(move |it| it.result == result)
    }

    /// The number of sessions with this result, such as `2 sessions` or `1 statement`.
    fn count_with(&self, result: SessionResult) -> String {
        let noun = if self.is_query_only {
            "statement"
        } else {
            "session"
        };
        count_of(self.with_result(result).count() as u64, noun)
    }

    #[must_use]
    pub fn question(&self) -> String {
        format!("Kill {}?", self.count_with(SessionResult::Planned))
    }

    pub fn render_plan(&self, out: &mut StyledText) {
        for entry in &self.sessions {
            let mut text = entry.description.clone();
            if entry.blocked_sessions > 0 {
                let blocked = count_of(entry.blocked_sessions as u64, "session");
                text = format!("{text}; blocks {blocked}");
            }
            let (prefix, text) = match &entry.reason {
                Some(reason) => (
                    Span::new(TextStyle::Faint, "skip  "),
                    format!("{text}; {reason}"),
                ),
                None => (Span::new(TextStyle::Warning, "kill  "), text),
            };
            out.push_wrapped(vec![prefix], TextStyle::Plain, &text);
        }
        for server in &self.unread {
            out.push_wrapped(
                vec![Span::new(TextStyle::Warning, "?     ")],
                TextStyle::Plain,
                server,
            );
        }

        let planned = || self.with_result(SessionResult::Planned);
        if planned().any(|it| it.session.rows_to_roll_back > 0) {
            let what = if self.is_query_only {
                "statements"
            } else {
                "open transactions"
            };
            let text =
                format!("The changes of the {what} are rolled back. No committed row is lost.");
            out.push_wrapped(Vec::new(), TextStyle::Plain, &text);
        }
    }

    fn render_results(&self, out: &mut StyledText) {
        let mut print = |style, text: String| out.push_wrapped(Vec::new(), style, &text);
        let killed = || self.with_result(SessionResult::Killed);
        if killed().next().is_some() {
            let has_freed_others =
                self.remaining_waits.is_empty() && killed().any(|it| it.blocked_sessions > 0);
            let effect = if has_freed_others {
                " The waiting sessions continue."
            } else {
                ""
            };
            let count = self.count_with(SessionResult::Killed);
            print(TextStyle::Good, format!("Killed {count}.{effect}"));
        }

        for entry in &self.sessions {
            let id = &entry.session.id;
            let reason = entry.reason.as_deref().unwrap_or_default();
            match entry.result {
                SessionResult::Gone => {
                    print(TextStyle::Plain, format!("{id} had ended by itself."));
                }
                SessionResult::Changed => print(
                    TextStyle::Warning,
                    format!(
                        "{id} was not killed: it has changed since the plan. To kill it whatever \
                         it runs: `kubectl mariadb kill {} --id {id} -y`",
                        self.name
                    ),
                ),
                SessionResult::Unknown => {
                    print(
                        TextStyle::Warning,
                        format!("It is unknown whether {id} has ended: {reason}"),
                    );
                }
                SessionResult::Planned | SessionResult::Killed | SessionResult::Skipped => {}
            }
        }

        for waits in &self.remaining_waits {
            print(TextStyle::Warning, format!("Still blocked: {waits}"));
        }
        if !self.remaining_waits.is_empty() {
            let command = format!("kubectl mariadb kill {} --blockers", self.name);
            print(
                TextStyle::Plain,
                format!("To end the next blocker: `{command}`"),
            );
        }
    }
}

/// Describes the killed sessions that have not ended yet, each given with its rows to roll back.
#[must_use]
pub fn rollback_progress_line(ending: &[(&SelectedSession, u64)]) -> String {
    let subject = match ending {
        [(only, _)] => format!("{}:{}", only.pod, only.session.id),
        _ => count_of(ending.len() as u64, "session"),
    };
    let total: u64 = ending
        .iter()
        .map(|(it, left)| it.session.rows_to_roll_back().max(*left))
        .sum();
    match ending.iter().map(|(_, left)| left).sum::<u64>() {
        0 => format!("waiting for {subject} to end"),
        left => format!("rolling back {subject}: {left} of {total} rows left"),
    }
}

impl CommandOutput for KillReport {
    const KIND: &'static str = "Kill";

    fn render(&self, _wide: bool, out: &mut StyledText) {
        let has_targets = self
            .sessions
            .iter()
            .any(|it| it.result != SessionResult::Skipped);
        if has_targets && !self.is_dry_run {
            return self.render_results(out);
        }

        self.render_plan(out);
        let text = if has_targets {
            format!(
                "{} would be killed (dry run).",
                self.count_with(SessionResult::Planned)
            )
        } else if self.is_for_blockers {
            format!("No session of {} blocks another one.", self.name)
        } else {
            format!("There is nothing to kill in {}.", self.name)
        };
        out.push_wrapped(Vec::new(), TextStyle::Plain, &text);
    }

    fn name_lines(&self) -> Vec<String> {
        let results = [SessionResult::Planned, SessionResult::Killed];
        let entries = self
            .sessions
            .iter()
            .filter(|it| results.contains(&it.result));
        entries.map(|it| it.session.id.clone()).collect()
    }

    fn exit_status(&self) -> Exit {
        let has_result = |result| self.with_result(result).next().is_some();
        if has_result(SessionResult::Changed) {
            Exit::Refused
        } else if self.is_for_blockers && !self.remaining_waits.is_empty() {
            Exit::Unhealthy
        } else if has_result(SessionResult::Unknown)
            || !(self.unread.is_empty() || self.is_for_blockers)
        {
            Exit::Unobserved
        } else {
            Exit::Ok
        }
    }
}
