//! What this plugin and mariadb-operator have done to a cluster.

use jiff::Timestamp;

use diagnose::report::finding::Severity;
use model::cluster::snapshot::Snapshot;
use model::containers::logs::LogLine;
use model::containers::start_failure::redact_log_line;
use model::kubernetes::Event;

use super::{Incident, IncidentKind, text_between};
use crate::lifecycle::journal::Journal;

/// The operations in a journal.
pub(super) fn from_journal(journal: &Journal) -> Vec<Incident> {
    let finished = journal.history.iter().map(|past| {
        let outcome = past.outcome.describe(past.was_given_up);
        let text = format!("{} by {}: {outcome}", past.command_name(), past.ended_by);
        let mut incident = Incident::new(
            past.started_at,
            IncidentKind::Operation,
            Severity::Info,
            text,
        );
        incident.end_at(past.ended_at);
        incident
    });

    let unfinished = journal.current_operation.iter().map(|operation| {
        let holder = operation.lock_holder.as_ref();
        let by = holder.map_or_else(String::new, |it| format!(" by {}", it.user_at_host));
        let text = format!("{}{by}: not finished", operation.goal.command_name());
        Incident::new(
            operation.started_at,
            IncidentKind::Operation,
            Severity::Warning,
            text,
        )
    });

    let promotion = journal.last_promotion_target.zip(journal.last_promotion_at);
    let promotion = promotion.map(|(member, at)| {
        let text = format!("promotion of {} began", member.name());
        Incident::new(at, IncidentKind::Primary, Severity::Info, text)
    });
    finished.chain(unfinished).chain(promotion).collect()
}

/// Events expire after an hour, and the operator's log needs more permissions. So both are read,
/// and yield the same texts.
pub(super) fn from_operator_event(
    snapshot: &Snapshot,
    at: Timestamp,
    event: &Event,
) -> Option<Incident> {
    let message = event.message.as_str();
    match event.reason.as_str() {
        "PrimarySwitched" => {
            let from = text_between(message, "from index '", "'")?;
            let to = text_between(message, "to index '", "'")?;
            Some(primary_switch(snapshot, at, from, to))
        }
        "GaleraClusterBootstrap" => Some(bootstrap(at, text_between(message, "Pod '", "'")?)),
        "GaleraClusterHealthy" => Some(galera_health(at, true)),
        "GaleraClusterNotHealthy" => Some(galera_health(at, false)),
        reason
            if ["Err", "Error", "Failed"]
                .iter()
                .any(|end| reason.ends_with(end)) =>
        {
            let text = format!("mariadb-operator: {}", redact_log_line(message));
            Some(Incident::new(
                at,
                IncidentKind::Operator,
                Severity::Warning,
                text,
            ))
        }
        _ => None,
    }
}

pub(super) fn from_operator_line(snapshot: &Snapshot, line: &LogLine) -> Option<Incident> {
    let (at, text) = (line.at, line.text.as_str());
    // An earlier cluster may have had the same name.
    if Some(at) < snapshot.created_at() {
        return None;
    }

    let field = |names: &[&str]| {
        let mut fields = text.split(' ').filter_map(|word| word.split_once('='));
        let (_, value) = fields.find(|(name, _)| names.contains(name))?;
        Some(value.trim_matches('"'))
    };

    if text.contains("Primary switched") {
        let from = field(&["primary", "from-index"])?;
        let to = field(&["new-primary", "to-index"])?;
        Some(primary_switch(snapshot, at, from, to))
    } else if text.contains("Bootstrapping cluster") {
        Some(bootstrap(at, field(&["pod"])?))
    } else if text.contains("Galera cluster is ") {
        Some(galera_health(at, text.contains("cluster is healthy")))
    } else if text.contains("Updating replica Pod") || text.contains("Updating primary Pod") {
        let text = "mariadb-operator replaces the pod to update it";
        Some(
            Incident::new(at, IncidentKind::Operator, Severity::Info, text)
                .of_pod(field(&["pod"])?),
        )
    } else {
        None
    }
}

fn primary_switch(snapshot: &Snapshot, at: Timestamp, from: &str, to: &str) -> Incident {
    let set = &snapshot.target.name;
    let text = format!("mariadb-operator made {set}-{to} the primary instead of {set}-{from}");
    Incident::new(at, IncidentKind::Primary, Severity::Warning, text)
}

fn bootstrap(at: Timestamp, pod: &str) -> Incident {
    let text = format!("mariadb-operator bootstraps the cluster from {pod}");
    Incident::new(at, IncidentKind::Operator, Severity::Warning, text)
}

fn galera_health(at: Timestamp, is_healthy: bool) -> Incident {
    let (severity, state) = if is_healthy {
        (Severity::Info, "healthy")
    } else {
        (Severity::Warning, "not healthy")
    };
    let text = format!("mariadb-operator finds the cluster {state}");
    Incident::new(at, IncidentKind::Operator, severity, text)
}
