//! The views and state transfers of a Galera cluster. Every member logs them, so each is reported
//! once, and is known even if the pods that it concerns were replaced.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

use diagnose::report::finding::Severity;
use model::containers::logs::LogLine;

use super::server::level_and_message;
use super::{Incident, IncidentId, IncidentKind, Incidents, seconds_between, text_between};

/// Members log the same request for a transfer within this time.
const SAME_REQUEST_SECONDS: u64 = 3;

#[derive(Default)]
pub(super) struct GaleraHistory {
    /// By pod: the view whose lines are being read.
    incomplete_views: BTreeMap<String, View>,
    reported_primary_views: BTreeSet<(String, BTreeSet<String>)>,
    /// The members of the last primary component, unless it has ended.
    primary_members: Option<BTreeSet<String>>,
    /// By the name of the joiner: its last transfer.
    transfers: BTreeMap<String, Transfer>,
}

#[derive(Default)]
struct View {
    id: String,
    is_primary: bool,
    /// Whether the member has left the cluster with this view.
    is_final: bool,
    members: BTreeSet<String>,
}

struct Transfer {
    id: IncidentId,
    requested_at: Timestamp,
    donor: String,
    /// `SST` or `IST`. Only the logs of the donor and the joiner tell which.
    method: Option<&'static str>,
    has_ended: bool,
}

impl Transfer {
    fn describe(&self, outcome: &str) -> String {
        let method = self.method.unwrap_or("state transfer");
        format!("{method} from {} {outcome}", self.donor)
    }
}

impl GaleraHistory {
    pub(super) fn read_line(&mut self, line: &LogLine, incidents: &mut Incidents) {
        let pod = &line.source.pod;
        if line.text == "View:" {
            self.incomplete_views.insert(pod.clone(), View::default());
        } else if line.text.starts_with("=====") {
            if let Some(view) = self.incomplete_views.remove(pod) {
                self.report_view(line, view, incidents);
            }
        } else if line.text.starts_with([' ', '\t']) {
            if let Some(view) = self.incomplete_views.get_mut(pod) {
                view.read_field(line.text.trim());
            }
        } else if let Some(message) = line.text.strip_prefix("WSREP_SST: [INFO] ") {
            self.read_method(pod, message, incidents);
        } else if let Some((_, message)) = level_and_message(&line.text)
            && let Some(message) = message.strip_prefix("WSREP: ")
        {
            self.read_transfer(line.at, message, incidents);
        }
    }

    fn report_view(&mut self, line: &LogLine, view: View, incidents: &mut Incidents) {
        let pod = &line.source.pod;
        if view.is_final || view.members.is_empty() {
            return;
        }
        if !view.is_primary {
            let text = format!("non-Primary, in a component of {}", join(&view.members));
            incidents
                .add(Incident::new(line.at, IncidentKind::View, Severity::Error, text).of_pod(pod));
            return;
        }

        // A joiner logs the views that an IST contains.
        let is_joining = self.transfers.get(pod).is_some_and(|it| !it.has_ended);
        let identity = (view.id, view.members.clone());
        if is_joining && view.members.len() > 1 || !self.reported_primary_views.insert(identity) {
            return;
        }

        let previous = self.primary_members.replace(view.members.clone());
        let (severity, text) = describe_primary_view(previous.as_ref(), &view.members);
        incidents.add(Incident::new(line.at, IncidentKind::View, severity, text));
    }

    fn read_transfer(&mut self, at: Timestamp, message: &str, incidents: &mut Incidents) {
        if message.starts_with("gcomm: bootstrapping new group") {
            self.primary_members = None;
        } else if let Some((joiner, rest)) = message.split_once(" requested state transfer from ") {
            let donor = rest.split_once("Selected ").map(|(_, donor)| donor);
            if let (Some(joiner), Some(donor)) = (member_name(joiner), donor.and_then(member_name))
            {
                self.begin_transfer(at, joiner, donor, incidents);
            }
        } else if let Some((joiner, rest)) = message.split_once(": State transfer from ") {
            self.end_transfer(at, joiner, rest.ends_with(" complete."), incidents);
        } else if let Some((_, joiner)) = message.split_once(": State transfer to ")
            && joiner.contains(" failed")
        {
            self.end_transfer(at, joiner, false, incidents);
        }
    }

    fn begin_transfer(
        &mut self,
        at: Timestamp,
        joiner: &str,
        donor: &str,
        incidents: &mut Incidents,
    ) {
        let is_known = |last: &Transfer| {
            last.donor == donor && seconds_between(last.requested_at, at) <= SAME_REQUEST_SECONDS
        };
        if self.transfers.get(joiner).is_some_and(is_known) {
            return;
        }

        let incident = Incident::new(at, IncidentKind::Transfer, Severity::Warning, "");
        let transfer = Transfer {
            id: incidents.add(incident.of_pod(joiner)),
            requested_at: at,
            donor: donor.to_owned(),
            method: None,
            has_ended: false,
        };
        incidents.change(transfer.id, |it| it.text = transfer.describe(UNFINISHED));
        self.transfers.insert(joiner.to_owned(), transfer);
    }

    /// The joiner's script says "SST started" before it knows the method.
    fn read_method(&mut self, pod: &str, message: &str, incidents: &mut Incidents) {
        let says_method = |method: &&str| {
            message.contains(&format!(" {method} started on donor"))
                || message.contains(&format!(" {method} completed on joiner"))
        };
        let Some(method) = ["SST", "IST"].into_iter().find(says_method) else {
            return;
        };

        // The names of the members may differ from those of their pods.
        let unfinished = self.transfers.iter_mut().filter(|(_, it)| !it.has_ended);
        let most_likely = unfinished
            .max_by_key(|(joiner, it)| (*joiner == pod || it.donor == pod, it.requested_at));
        if let Some((_, transfer)) = most_likely {
            transfer.method = Some(method);
            incidents.change(transfer.id, |it| it.text = transfer.describe(UNFINISHED));
        }
    }

    fn end_transfer(
        &mut self,
        at: Timestamp,
        joiner: &str,
        is_complete: bool,
        incidents: &mut Incidents,
    ) {
        let transfer = member_name(joiner).and_then(|name| self.transfers.get_mut(name));
        let Some(transfer) = transfer.filter(|it| !it.has_ended) else {
            return;
        };

        transfer.has_ended = true;
        incidents.change(transfer.id, |incident| {
            (incident.severity, incident.text) = if is_complete {
                (Severity::Info, transfer.describe("completed"))
            } else {
                (Severity::Error, transfer.describe("failed"))
            };
            incident.end_at(at);
        });
    }
}

const UNFINISHED: &str = "began; no log shows its end";

impl View {
    fn read_field(&mut self, field: &str) {
        match field.split_once(": ") {
            Some(("id", id)) => id.clone_into(&mut self.id),
            Some(("status", status)) => self.is_primary = status == "primary",
            Some(("final", value)) => self.is_final = value == "yes",
            Some((index, member)) if index.parse::<u32>().is_ok() => {
                let name = member.split_once(", ").map_or(member, |(_, name)| name);
                // Members may have the same name.
                if !self.members.insert(name.to_owned()) {
                    self.members.insert(format!("{name} ({index})"));
                }
            }
            _ => {}
        }
    }
}

/// Only the number of members is given if their names are equal. Galera cuts them at 31 characters.
fn describe_primary_view(
    previous: Option<&BTreeSet<String>>,
    members: &BTreeSet<String>,
) -> (Severity, String) {
    let previous = previous.unwrap_or(members);
    if members
        .iter()
        .chain(previous)
        .any(|name| name.ends_with(')'))
    {
        let severity = if members.len() < previous.len() {
            Severity::Warning
        } else {
            Severity::Info
        };
        return (severity, format!("primary component of {}", members.len()));
    }

    let (left, joined) = (previous - members, members - previous);
    let changes = [(&left, "left"), (&joined, "joined")].into_iter();
    let mut parts: Vec<String> = changes
        .filter(|(names, _)| !names.is_empty())
        .map(|(names, verb)| format!("{} {verb}", join(names)))
        .collect();
    parts.push(format!("primary component: {}", join(members)));

    let severity = if left.is_empty() {
        Severity::Info
    } else {
        Severity::Warning
    };
    (severity, parts.join("; "))
}

fn join(names: &BTreeSet<String>) -> String {
    Vec::from_iter(names.iter().map(String::as_str)).join(", ")
}

/// The name in a text such as `Member 1.0 (db-1)`.
fn member_name(text: &str) -> Option<&str> {
    text_between(text, "(", ")")
}
