//! What happened to a cluster: its logs, events, pod states and operations, reduced to one line for
//! each incident.

mod condense;
mod galera;
mod kubernetes;
mod operations;
mod server;

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::Serialize;

use diagnose::report::finding::Severity;
use model::cluster::snapshot::Snapshot;
use model::containers::logs::{LogKind, LogLine};

use self::galera::GaleraHistory;
use self::server::ServerHistory;
use crate::lifecycle::journal::Journal;

/// What an entry of the timeline is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "testing", derive(schemars::JsonSchema))]
pub enum IncidentKind {
    /// A server was started.
    Start,
    /// A server exited before it accepted clients.
    FailedStart,
    Shutdown,
    /// A server ended by a fatal signal.
    Crash,
    /// A server logged an error.
    Error,
    /// The members of a Galera component changed.
    View,
    /// An SST or an IST.
    Transfer,
    /// A replica connected to a source, or semi-synchronous replication timed out.
    Replication,
    /// Another server became the primary.
    Primary,
    /// A container exceeded its memory limit.
    OomKill,
    /// The kubelet ended a container because of a probe.
    ProbeKill,
    /// A container ended for another reason.
    Exit,
    /// A pod was evicted or preempted.
    Eviction,
    /// A pod was created or deleted, or cannot run.
    Pod,
    Node,
    /// An action of mariadb-operator.
    Operator,
    /// An operation of this plugin.
    Operation,
}

/// One entry of the timeline.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Incident {
    pub at: Timestamp,
    /// The pods to which it happened; empty for the whole cluster.
    pub pods: Vec<String>,
    pub kind: IncidentKind,
    pub severity: Severity,
    pub text: String,
    /// How long a start, a transfer or an operation took.
    pub seconds: Option<u64>,
    /// How many times it happened, if the entry stands for earlier ones too.
    pub count: u32,
    /// When the first of those happened, if that is known.
    pub first_at: Option<Timestamp>,
}

impl Incident {
    fn new(at: Timestamp, kind: IncidentKind, severity: Severity, text: impl Into<String>) -> Self {
        Self {
            at,
            pods: Vec::new(),
            kind,
            severity,
            text: text.into(),
            seconds: None,
            count: 1,
            first_at: None,
        }
    }

    fn of_pod(self, pod: &str) -> Self {
        Self {
            pods: vec![pod.to_owned()],
            ..self
        }
    }

    fn end_at(&mut self, end: Timestamp) {
        self.seconds = Some(seconds_between(self.at, end));
    }
}

fn seconds_between(one: Timestamp, other: Timestamp) -> u64 {
    one.as_second().abs_diff(other.as_second())
}

/// The incidents found so far. Later lines of a log complete or withdraw earlier incidents.
#[derive(Default)]
struct Incidents(Vec<Option<Incident>>);

#[derive(Clone, Copy, Debug)]
struct IncidentId(usize);

impl Incidents {
    fn add(&mut self, incident: Incident) -> IncidentId {
        self.0.push(Some(incident));
        IncidentId(self.0.len() - 1)
    }

    fn change(&mut self, id: IncidentId, change: impl FnOnce(&mut Incident)) {
        self.0[id.0].as_mut().map(change);
    }

    fn withdraw(&mut self, id: IncidentId) {
        self.0[id.0] = None;
    }
}

/// Builds a timeline from log lines that arrive in the order of their times.
pub struct TimelineBuilder<'a> {
    snapshot: &'a Snapshot,
    incidents: Incidents,
    servers: BTreeMap<String, ServerHistory>,
    galera: GaleraHistory,
}

impl<'a> TimelineBuilder<'a> {
    #[must_use]
    pub fn new(snapshot: &'a Snapshot) -> Self {
        Self {
            snapshot,
            incidents: Incidents::default(),
            servers: BTreeMap::new(),
            galera: GaleraHistory::default(),
        }
    }

    pub fn add_line(&mut self, line: &LogLine) {
        let source = &line.source;
        match source.kind {
            LogKind::Operator => {
                if let Some(incident) = operations::from_operator_line(self.snapshot, line) {
                    self.incidents.add(incident);
                }
            }
            LogKind::Container | LogKind::Previous | LogKind::ErrorFile if source.is_server => {
                let server = self.servers.entry(source.pod.clone()).or_default();
                server.read_line(line, &mut self.incidents);
                if !server.is_ending() {
                    self.galera.read_line(line, &mut self.incidents);
                }
            }
            _ => {}
        }
    }

    /// Adds what Kubernetes and the journals have recorded, and returns the incidents from `since`
    /// on, the oldest first.
    #[must_use]
    pub fn finish(self, journals: &[(String, Journal)], since: Option<Timestamp>) -> Vec<Incident> {
        let mut incidents: Vec<Incident> = self.incidents.0.into_iter().flatten().collect();
        incidents.extend(kubernetes::find_incidents(self.snapshot, &incidents));
        for (_, journal) in journals {
            incidents.extend(operations::from_journal(journal));
        }

        let ends_in_period = |incident: &Incident| {
            let seconds = incident.seconds.unwrap_or_default();
            since.is_none_or(|it| incident.at >= it || seconds_between(incident.at, it) <= seconds)
        };
        incidents.retain(ends_in_period);
        condense::condense_incidents(incidents)
    }
}

/// The part of `text` between the first `before` and the next `after`.
fn text_between<'a>(text: &'a str, before: &str, after: &str) -> Option<&'a str> {
    Some(text.split_once(before)?.1.split_once(after)?.0)
}
