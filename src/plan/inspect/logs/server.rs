//! The starts, ends and errors of one server, from its log.

use jiff::Timestamp;

use diagnose::report::finding::Severity;
use model::containers::logs::LogLine;
use model::containers::logs::times::written_time;
use model::containers::start_failure::{parse_start_failure, redact_log_line};

use super::{Incident, IncidentId, IncidentKind, Incidents, seconds_between, text_between};

/// Errors that follow each other within this time have one cause, which the first one names.
const ERROR_BURST_SECONDS: u64 = 10;
/// How many errors of a start are kept to find out why it failed.
const MAX_START_ERRORS: usize = 50;

#[derive(Default)]
pub(super) struct ServerHistory {
    phase: Phase,
    /// The start of the present run, if the log shows it.
    start: Option<Start>,
    last_error_at: Option<Timestamp>,
    /// The host from which the server replicates in this run.
    source: Option<String>,
}

#[derive(Clone, Copy, Default)]
enum Phase {
    Starting,
    #[default]
    Running,
    /// The server that initialises the database, or only recovers a position.
    Temporary,
    ShuttingDown(IncidentId),
    Ended,
}

struct Start {
    id: IncidentId,
    version: String,
    has_crash_recovery: bool,
    is_bootstrap: bool,
    error_lines: Vec<String>,
    error_ids: Vec<IncidentId>,
}

impl Start {
    fn describe(&self, verb: &str) -> String {
        let recovery = self.has_crash_recovery.then_some(" with crash recovery");
        let bootstrap = self.is_bootstrap.then_some(" as the bootstrap node");
        let [recovery, bootstrap] = [recovery, bootstrap].map(Option::unwrap_or_default);
        format!("{verb} MariaDB {}{bootstrap}{recovery}", self.version)
    }
}

impl ServerHistory {
    /// Whether the server is leaving its cluster, so that its views say nothing about the others.
    pub(super) const fn is_ending(&self) -> bool {
        matches!(self.phase, Phase::ShuttingDown(_) | Phase::Ended)
    }

    pub(super) fn read_line(&mut self, line: &LogLine, incidents: &mut Incidents) {
        let text = line.text.as_str();
        if text.starts_with("Version: '") && text.contains(" port: 0 ") {
            return self.withdraw_temporary_start(incidents);
        }

        match level_and_message(text) {
            Some(("Note", message)) => self.read_note(line, message, incidents),
            // Listing the databases logs this for each other folder, such as `lost+found`.
            Some(("ERROR", message)) if message.starts_with("Invalid (old?) table or data") => {}
            Some(("ERROR", message)) => self.read_error(line, message, incidents),
            Some(("Warning", message)) if message.contains("Disk is full") => {
                self.add_error(line, incidents);
            }
            Some(("Warning", message)) if message.starts_with("Timeout waiting for reply of") => {
                let text = "semi-sync timed out: commits no longer wait for a replica";
                let kind = IncidentKind::Replication;
                incidents.add(incident(line, kind, Severity::Warning, text));
            }
            Some(("Warning", _)) => self.keep_if_starting(text),
            _ if text.starts_with("WSREP_SST: [ERROR]") => self.keep_if_starting(text),
            _ => {}
        }
    }

    fn read_note(&mut self, line: &LogLine, message: &str, incidents: &mut Incidents) {
        if let Some(version) = started_version(message) {
            return self.begin_start(line, version, incidents);
        }

        match self.phase {
            Phase::Starting | Phase::Running if message.ends_with("): Normal shutdown") => {
                let text = "began to shut down; its log does not show the end";
                let id =
                    incidents.add(incident(line, IncidentKind::Shutdown, Severity::Info, text));
                self.phase = Phase::ShuttingDown(id);
            }
            Phase::ShuttingDown(id) if message.ends_with(": Shutdown complete") => {
                incidents.change(id, |shutdown| {
                    "shut down gracefully".clone_into(&mut shutdown.text);
                    shutdown.end_at(line.at);
                });
                self.phase = Phase::Ended;
            }
            Phase::Starting | Phase::Running if message.starts_with("Slave I/O thread: conn") => {
                self.read_source(line, message, incidents);
            }
            Phase::Starting if message.starts_with("WSREP: Recovered position: ") => {
                self.withdraw_temporary_start(incidents);
            }
            Phase::Starting => self.read_progress_of_start(line, message, incidents),
            _ => {}
        }
    }

    fn begin_start(&mut self, line: &LogLine, version: &str, incidents: &mut Incidents) {
        let text = format!("began to start MariaDB {version}");
        let id = incidents.add(incident(line, IncidentKind::Start, Severity::Info, text));
        *self = Self {
            phase: Phase::Starting,
            start: Some(Start {
                id,
                version: version.to_owned(),
                has_crash_recovery: false,
                is_bootstrap: false,
                error_lines: Vec::new(),
                error_ids: Vec::new(),
            }),
            ..Self::default()
        };
    }

    fn read_progress_of_start(&mut self, line: &LogLine, message: &str, incidents: &mut Incidents) {
        let Some(start) = &mut self.start else { return };
        if message.ends_with(": ready for connections.") {
            incidents.change(start.id, |incident| {
                incident.text = start.describe("started");
                incident.end_at(line.at);
            });
            self.phase = Phase::Running;
            return;
        }

        if message.starts_with("InnoDB: Starting crash recovery") {
            start.has_crash_recovery = true;
        } else if message.starts_with("WSREP: gcomm: bootstrapping new group") {
            start.is_bootstrap = true;
        } else {
            return;
        }
        incidents.change(start.id, |it| it.text = start.describe("began to start"));
    }

    fn withdraw_temporary_start(&mut self, incidents: &mut Incidents) {
        if let Some(start) = self.start.take() {
            incidents.withdraw(start.id);
        }
        self.phase = Phase::Temporary;
    }

    fn read_source(&mut self, line: &LogLine, message: &str, incidents: &mut Incidents) {
        let Some(host) = text_between(message, "@", ":") else {
            return;
        };
        // The first label of a pod's DNS name is enough.
        let is_address = host.starts_with(|first: char| first.is_ascii_digit());
        let name = host.split('.').next().filter(|_| !is_address);
        let name = name.unwrap_or(host);

        let has_failed_since = self.last_error_at.take().is_some();
        if self.source.replace(name.to_owned()).as_deref() != Some(name) || has_failed_since {
            let text = format!("replicates from {name}");
            incidents.add(incident(
                line,
                IncidentKind::Replication,
                Severity::Info,
                text,
            ));
        }
    }

    fn read_error(&mut self, line: &LogLine, message: &str, incidents: &mut Incidents) {
        let signal = text_between(message, " got signal ", " ");
        match (self.phase, signal) {
            (Phase::Ended, _) if !message.starts_with("[Entrypoint]") => {}
            (Phase::Starting, _) if signal.is_some() || message == "Aborting" => {
                self.keep_if_starting(&line.text);
                self.fail_start(line, incidents);
            }
            // A wrong option ends the server before it logs its start.
            (_, None) if message == "Aborting" => self.phase = Phase::Ended,
            (_, Some(signal)) => {
                let text = format!("crashed with signal {signal}");
                incidents.add(incident(line, IncidentKind::Crash, Severity::Error, text));
                self.phase = Phase::Ended;
            }
            (_, None) => self.add_error(line, incidents),
        }
    }

    fn add_error(&mut self, line: &LogLine, incidents: &mut Incidents) {
        self.keep_if_starting(&line.text);
        let previous = self.last_error_at.replace(line.at);
        if previous.is_some_and(|at| seconds_between(at, line.at) < ERROR_BURST_SECONDS) {
            return;
        }

        let text = redact_log_line(&line.text);
        let id = incidents.add(incident(line, IncidentKind::Error, Severity::Error, text));
        if let (Phase::Starting, Some(start)) = (self.phase, &mut self.start) {
            start.error_ids.push(id);
        }
    }

    fn keep_if_starting(&mut self, line: &str) {
        if let (Phase::Starting, Some(start)) = (self.phase, &mut self.start) {
            if start.error_lines.len() == MAX_START_ERRORS {
                start.error_lines.remove(0);
            }
            start.error_lines.push(line.to_owned());
        }
    }

    /// Replaces the start and its errors by one incident with the cause.
    fn fail_start(&mut self, line: &LogLine, incidents: &mut Incidents) {
        self.phase = Phase::Ended;
        let Some(start) = self.start.take() else {
            return;
        };

        for id in start.error_ids.into_iter().chain([start.id]) {
            incidents.withdraw(id);
        }
        let failure = parse_start_failure(&start.error_lines.join("\n"));
        let text = failure.map_or_else(
            || "failed to start".to_owned(),
            |failure| format!("failed to start: {}", failure.explain()),
        );
        incidents.add(incident(
            line,
            IncidentKind::FailedStart,
            Severity::Error,
            text,
        ));
    }
}

fn incident(
    line: &LogLine,
    kind: IncidentKind,
    severity: Severity,
    text: impl Into<String>,
) -> Incident {
    Incident::new(line.at, kind, severity, text).of_pod(&line.source.pod)
}

/// Splits the first line of a server's message. A statement that is quoted in another line is not
/// mistaken for one.
pub(super) fn level_and_message(line: &str) -> Option<(&str, &str)> {
    written_time(line)?;
    line.split_once(" [")?.1.split_once("] ")
}

/// The version in the first message of a server, which changed its wording in 10.6.12.
fn started_version(message: &str) -> Option<&str> {
    let version = match message.strip_prefix("Starting MariaDB ") {
        Some(rest) => rest,
        None if message.contains(") starting as process ") => message.split_once("(server ")?.1,
        None => return None,
    };
    version.split(['-', ' ', ')']).next()
}
