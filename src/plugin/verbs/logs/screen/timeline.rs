//! The output of `logs --timeline`.

#[cfg(test)]
mod tests;

use std::fmt::Write as _;

use jiff::Timestamp;
use serde::Serialize;

use diagnose::MissingFacts;
use diagnose::report::finding::Severity;
use model::cluster::snapshot::Snapshot;
use model::failure::Exit;
use plan::inspect::logs::{Incident, IncidentKind};

use super::{describe_unread_fact, exit_for_unread, unread_facts};
use crate::output::CommandOutput;
use crate::output::age::format_duration;
use crate::output::style::TextStyle;
use crate::output::styled::{Span, StyledText};
use crate::output::unknown::UnreadFact;

/// The most characters of a pod's name that the screen shows in full.
const MAX_FULL_NAME_CHARS: usize = 18;

/// What happened to a cluster, as far as its logs, events and journals show.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Timeline {
    pub namespace: String,
    pub name: String,
    /// The oldest first.
    pub entries: Vec<TimelineEntry>,
    /// What could not be read, so that its incidents are missing.
    pub unseen: Vec<UnreadFact>,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TimelineEntry {
    pub time: Timestamp,
    /// The pods to which it happened; empty for the whole cluster. For a transfer, this is the
    /// `wsrep_node_name` of the joiner.
    pub pods: Vec<String>,
    #[serde(rename = "type")]
    pub kind: IncidentKind,
    pub severity: Severity,
    /// For display. The text may change between releases.
    pub message: String,
    /// How long a start, a shutdown, a transfer or an operation took. `null` if it has not ended.
    pub duration_seconds: Option<u64>,
    /// How many times it happened up to `time`.
    pub count: u32,
    /// When the first of several happened, if that is known.
    pub first_time: Option<Timestamp>,
}

impl Timeline {
    #[must_use]
    pub fn new(snapshot: &Snapshot, incidents: &[Incident], unread: &MissingFacts) -> Self {
        let to_entry = |incident: &Incident| TimelineEntry {
            time: incident.at,
            pods: incident.pods.clone(),
            kind: incident.kind,
            severity: incident.severity,
            message: incident.text.clone(),
            duration_seconds: incident.seconds,
            count: incident.count,
            first_time: incident.first_at,
        };
        Self {
            namespace: snapshot.target.namespace.clone(),
            name: snapshot.target.name.clone(),
            entries: incidents.iter().map(to_entry).collect(),
            unseen: unread_facts(unread),
        }
    }

    /// The beginning that all pod names share, if they are too long to be repeated in each line.
    fn omitted_prefix(&self) -> Option<&str> {
        let pods = || self.entries.iter().flat_map(|entry| &entry.pods);
        let longest = pods().max_by_key(|pod| pod.len())?;
        let mut prefixes = longest.rmatch_indices('-').map(|(end, _)| &longest[..end]);
        prefixes
            .find(|prefix| pods().all(|pod| pod.starts_with(prefix)))
            .filter(|_| longest.len() > MAX_FULL_NAME_CHARS)
    }
}

impl TimelineEntry {
    /// The pods in a short form, such as `db-0,1,2`.
    fn label(&self) -> String {
        let mut label = String::new();
        let mut previous_set = None;
        for pod in &self.pods {
            let (set, ordinal) = pod.rsplit_once('-').unzip();
            let short_name = ordinal.filter(|_| set == previous_set);
            label.push_str(if label.is_empty() { "" } else { "," });
            label.push_str(short_name.unwrap_or(pod));
            previous_set = set;
        }
        label
    }

    fn text(&self) -> String {
        let mut text = self.message.clone();
        if let Some(seconds @ 1..) = self.duration_seconds {
            let _ = write!(text, " in {}", format_duration(seconds));
        }
        let _ = match (self.count, self.first_time) {
            (0 | 1, _) => Ok(()),
            (count, None) => write!(text, " ({count} times)"),
            (count, Some(first)) => {
                let is_same_day = day_of(first) == day_of(self.time);
                let format = if is_same_day { "%T" } else { "%F %T" };
                write!(text, " ({count} times since {})", first.strftime(format))
            }
        };
        text
    }
}

fn day_of(time: Timestamp) -> String {
    time.strftime("%F").to_string()
}

impl CommandOutput for Timeline {
    const KIND: &'static str = "Timeline";

    fn render(&self, wide: bool, out: &mut StyledText) {
        let omitted = self.omitted_prefix().filter(|_| !wide);
        let shorten = |text: String| match omitted {
            Some(prefix) => text.replace(&format!("{prefix}-"), "…-"),
            None => text,
        };
        let labels = self.entries.iter().map(|entry| shorten(entry.label()));
        let width = labels
            .map(|it| it.chars().count())
            .max()
            .unwrap_or_default();
        if let Some(prefix) = omitted {
            out.push_line(TextStyle::Plain, format!("… is {prefix}"));
        }

        for day in (self.entries).chunk_by(|one, other| day_of(one.time) == day_of(other.time)) {
            out.push_line(TextStyle::Heading, format!("{} (UTC)", day_of(day[0].time)));
            for entry in day {
                let label = shorten(entry.label());
                let prefix = format!("{}  {label:width$}  ", entry.time.strftime("%T"));
                let style = match entry.severity {
                    Severity::Info => TextStyle::Plain,
                    severity => severity.into(),
                };
                out.push_wrapped(vec![Span::plain(prefix)], style, &shorten(entry.text()));
            }
        }

        if self.entries.is_empty() {
            out.push_line(
                TextStyle::Plain,
                format!("no incident of {} found", self.name),
            );
        }
        for unread in &self.unseen {
            let prefix = Span::new(TextStyle::Warning, "warning: ");
            out.push_wrapped(
                vec![prefix],
                TextStyle::Plain,
                &describe_unread_fact(unread),
            );
        }
    }

    fn name_lines(&self) -> Vec<String> {
        Vec::new()
    }

    fn exit_status(&self) -> Exit {
        exit_for_unread(&self.unseen)
    }
}
