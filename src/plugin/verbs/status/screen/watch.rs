//! `status --watch`: a live screen, or a line or a document for each change.

use std::collections::VecDeque;

use jiff::Timestamp;

use model::fact::WatchInterruption;
use model::failure::Exit;

use super::{ClusterStatusReport, StatusList, describe_changes};
use crate::flags::global::OutputFormat;
use crate::output::style::TextStyle;
use crate::output::styled::{Span, StyledText};
use crate::output::{CommandOutput, Printer};

/// How many recent changes the live screen shows.
const MAX_RECENT_CHANGES: usize = 5;

const KEYBOARD_SHORTCUTS_HELP: &str = "q: end · Ctrl-C: interrupt";

/// The state of `status --watch`: the last status of each cluster, and what has changed.
pub struct StatusHistory {
    latest_reports: Vec<ClusterStatusReport>,
    connection_loss: Option<WatchInterruption>,
    /// Whether to show a list with one row for each cluster, even if there is only one.
    always_shows_list: bool,
    /// The recent changes, as `(time, description)`.
    recent_change_times_and_texts: VecDeque<(String, String)>,
    /// The changes that were not printed yet, as `(cluster status, sentences that describe the
    /// change)`. The list of sentences is empty for the first status of a cluster.
    unprinted_reports_and_changes: Vec<(ClusterStatusReport, Vec<String>)>,
    has_recorded_first_observation: bool,
}

impl StatusHistory {
    #[must_use]
    pub const fn new(always_shows_list: bool) -> Self {
        Self {
            latest_reports: Vec::new(),
            connection_loss: None,
            always_shows_list,
            recent_change_times_and_texts: VecDeque::new(),
            unprinted_reports_and_changes: Vec::new(),
            has_recorded_first_observation: false,
        }
    }

    /// Records the latest status reports of all watched clusters, and what has changed since the
    /// previous ones.
    pub fn record_statuses(
        &mut self,
        items: Vec<ClusterStatusReport>,
        connection_loss: Option<&WatchInterruption>,
    ) {
        let is_same_cluster = |one: &ClusterStatusReport, other: &ClusterStatusReport| {
            (&one.namespace, &one.name) == (&other.namespace, &other.name)
        };

        for new in &items {
            match self
                .latest_reports
                .iter()
                .find(|old| is_same_cluster(old, new))
            {
                Some(old) => {
                    let sentences = describe_changes(old, new);
                    if !sentences.is_empty() {
                        self.unprinted_reports_and_changes
                            .push((new.clone(), sentences));
                    }
                }
                None if self.has_recorded_first_observation => self
                    .unprinted_reports_and_changes
                    .push((new.clone(), vec!["is new".to_owned()])),
                None => self
                    .unprinted_reports_and_changes
                    .push((new.clone(), Vec::new())),
            }
        }

        for old in self
            .latest_reports
            .iter()
            .filter(|old| !items.iter().any(|new| is_same_cluster(old, new)))
        {
            self.unprinted_reports_and_changes
                .push((old.clone(), vec!["the cluster is gone".to_owned()]));
        }

        self.latest_reports = items;
        self.connection_loss = connection_loss.cloned();
        self.has_recorded_first_observation = true;
    }

    /// Prints what has changed since the last call. Returns `false` if the output is closed.
    pub fn print_changes(&mut self, printer: &mut Printer) -> bool {
        let pending_changes = std::mem::take(&mut self.unprinted_reports_and_changes);
        if printer.can_show_live_screen() {
            for (status, sentences) in pending_changes
                .iter()
                .filter(|(_, sentences)| !sentences.is_empty())
            {
                let at = change_time(status);
                let cluster_prefix = if self.latest_reports.len() > 1 {
                    format!("{}/{}  ", status.namespace, status.name)
                } else {
                    String::new()
                };
                self.recent_change_times_and_texts.push_back((
                    at.strftime("%H:%M:%S").to_string(),
                    format!("{cluster_prefix}{}", sentences.join("; ")),
                ));
            }

            while self.recent_change_times_and_texts.len() > MAX_RECENT_CHANGES {
                self.recent_change_times_and_texts.pop_front();
            }
            return !self.has_recorded_first_observation || self.draw_live_screen(printer).is_ok();
        }

        pending_changes.iter().all(|(status, sentences)| {
            if printer.format() == OutputFormat::Jsonl {
                printer.print_jsonl(status).is_ok()
            } else {
                printer
                    .print_line(&format_change_line(status, sentences))
                    .is_ok()
            }
        })
    }

    fn draw_live_screen(&self, printer: &mut Printer) -> std::io::Result<()> {
        match &self.latest_reports[..] {
            [only] if !self.always_shows_list => {
                printer.redraw_live_screen(only, |out| self.render_footer(out))
            }
            several => printer.redraw_live_screen(&StatusList::new(several.to_vec()), |out| {
                self.render_footer(out);
            }),
        }
    }

    /// Writes the recent changes and the list of keyboard shortcuts. The newest change comes first,
    /// so that older ones are cut off if the screen is too small.
    fn render_footer(&self, out: &mut StyledText) {
        if self.latest_reports.is_empty() {
            let why = self
                .connection_loss
                .as_ref()
                .map_or("no cluster is left", |connection_loss| {
                    connection_loss.reason.as_str()
                });
            out.push_wrapped(Vec::new(), TextStyle::Faint, why);
        }

        out.end_line();
        for (at, what) in self.recent_change_times_and_texts.iter().rev() {
            out.push_wrapped(
                vec![Span::new(TextStyle::Faint, format!("{at}  "))],
                TextStyle::Faint,
                what,
            );
        }
        if !self.recent_change_times_and_texts.is_empty() {
            out.end_line();
        }
        out.push_line(TextStyle::Faint, KEYBOARD_SHORTCUTS_HELP);
    }

    /// Prints the last state on the normal screen, and returns its exit code.
    pub fn finish(self, printer: &mut Printer) -> Exit {
        let list = StatusList::new(self.latest_reports);
        let exit = list.exit_status();
        let exit = if self.connection_loss.is_some() && exit == Exit::Ok {
            Exit::Unobserved
        } else {
            exit
        };

        if printer.can_show_live_screen() {
            match &list.items[..] {
                [only] if !self.always_shows_list => drop(printer.print_result(only)),
                _ => drop(printer.print_result(&list)),
            }
        }

        exit
    }
}

/// Formats a log line such as `2026-11-21T03:43:07Z shop/db Degraded: … | db-2 Synced → Running;
/// db-2 is not Ready`.
fn format_change_line(status: &ClusterStatusReport, sentences: &[String]) -> String {
    let at = change_time(status).strftime("%Y-%m-%dT%H:%M:%SZ");
    let what = if sentences.is_empty() {
        String::new()
    } else {
        format!(" | {}", sentences.join("; "))
    };
    format!(
        "{at} {}/{} {}{what}",
        status.namespace, status.name, status.headline
    )
}

/// Returns the time to show next to a status change. This is normally the time at which the cluster
/// was observed. If the API server cannot be reached, it is the time at which the connection was
/// lost.
fn change_time(status: &ClusterStatusReport) -> Timestamp {
    status
        .connection_loss
        .as_ref()
        .map_or(status.checked_at, |connection_loss| connection_loss.since)
}
