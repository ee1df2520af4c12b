//! The screen of `status -o wide` for one cluster, and the parts that the default screen shares.

use std::collections::BTreeMap;

use diagnose::report::arrows::chain_length;
use diagnose::report::finding::Severity;
use diagnose::{ClusterState, report::rules};
use model::fact::Why;

use super::pod::{PodStatus, ServerStatus};
use super::{ClusterStatusReport, FindingStatus, Role, TopologyStatus, blocks};
use crate::output::age::{format_age, format_duration};
use crate::output::arrow::commands_of;
use crate::output::style::TextStyle;
use crate::output::styled::{Column, Span, StyledText};
use crate::output::unknown::UnreadFact;

/// The volume usage, in percent, at or above which the usage is shown as a warning.
const VOLUME_WARNING_PERCENT: u64 = 80;

const VOLUME_ERROR_PERCENT: u64 = 95;

pub(super) fn render_wide_status(status: &ClusterStatusReport, out: &mut StyledText) {
    render_headline(status, out);
    render_context(status, out);
    render_connection_loss(status, out);
    render_stability(status, usize::MAX, out);
    render_findings(status, out);

    if status.has_stateful_set {
        out.end_line();
        render_pod_table(status, true, out);
    }
    for (reason, pods) in pods_by_unknown_reason(status, false) {
        out.push_wrapped(
            vec![Span::new(TextStyle::Warning, "? ")],
            TextStyle::Plain,
            &format!("{}: {reason}", pods.join(", ")),
        );
    }

    if let Some(replication) = &status.replication {
        blocks::render_replication(status, replication, out);
    }
    if status.has_stateful_set {
        out.end_line();
        if let Some(galera) = &status.galera {
            blocks::render_components(galera, out);
            blocks::render_transfers(galera, out);
            blocks::render_galera_details(galera, out);
        }
        blocks::render_last_backup(status, out);
    }
    if let Some(text) = describe_unread_optional_facts(status) {
        out.end_line();
        out.push_wrapped(Vec::new(), TextStyle::Faint, &text);
    }
}

pub(super) const fn state_style(state: ClusterState) -> TextStyle {
    match state {
        ClusterState::Healthy => TextStyle::Good,
        ClusterState::Degraded | ClusterState::Unknown => TextStyle::Warning,
        ClusterState::Critical => TextStyle::Error,
    }
}

fn render_headline(status: &ClusterStatusReport, out: &mut StyledText) {
    let (state, rest) = status
        .headline
        .split_at(status.state.name().len().min(status.headline.len()));
    out.push_wrapped(
        vec![Span::new(state_style(status.state), state)],
        TextStyle::Plain,
        rest,
    );
}

/// Writes which cluster this is, when it was checked, and what manages it.
pub(super) fn render_context(status: &ClusterStatusReport, out: &mut StyledText) {
    let versions = match &status.versions[..] {
        [] => String::new(),
        versions => format!(", MariaDB {}", versions.join(" and ")),
    };
    let topology = match status.topology {
        TopologyStatus::Galera => "Galera",
        TopologyStatus::Replication => "replication",
        TopologyStatus::Single => "single server",
        TopologyStatus::Independent => "independent servers",
        TopologyStatus::Unknown => "topology unknown",
    };
    let at = status.checked_at.strftime("%H:%M:%S UTC");
    let what = if status.has_stateful_set {
        format!(
            "{topology}{versions}, {}/{} ready",
            status.ready_replicas, status.replicas
        )
    } else {
        format!("no StatefulSet, {} replicas requested", status.replicas)
    };

    let peers = match status.stateful_sets.get(1..) {
        None | Some([]) => String::new(),
        Some(peers) => format!(" with {}", peers.join(" and ")),
    };
    let line = format!(
        "{}/{}{peers}: {what} at {at}",
        status.namespace, status.name
    );
    out.push_wrapped(Vec::new(), TextStyle::Faint, &line);
    if let Some(manager) = status.manager.summary_line(status.checked_at) {
        out.push_wrapped(Vec::new(), TextStyle::Faint, &manager);
    }
}

pub(super) fn render_connection_loss(status: &ClusterStatusReport, out: &mut StyledText) {
    let Some(lost) = &status.connection_loss else {
        return;
    };
    let clock = |at: jiff::Timestamp| at.strftime("%H:%M:%S UTC");
    let text = format!(
        "API server not reachable since {}; this is the state of {} ({})",
        clock(lost.since),
        clock(status.checked_at),
        lost.message
    );
    out.push_wrapped(Vec::new(), TextStyle::Error, &text);
}

pub(super) fn render_stability(
    status: &ClusterStatusReport,
    max_reasons: usize,
    out: &mut StyledText,
) {
    let Some(settled) = &status.stability else {
        return;
    };

    let checks = format!(
        "two checks since {}",
        settled.first_checked_at.strftime("%H:%M:%S UTC")
    );
    if settled.is_settled {
        out.push_wrapped(
            vec![Span::new(TextStyle::Good, "settled")],
            TextStyle::Plain,
            &format!(": {checks} agree"),
        );
        return;
    }

    out.push_wrapped(
        vec![Span::new(TextStyle::Warning, "not settled")],
        TextStyle::Plain,
        &format!(": {checks} do not agree"),
    );
    for reason in settled
        .changes
        .iter()
        .chain(&settled.unread_facts)
        .take(max_reasons)
    {
        out.push_wrapped(vec![Span::plain("  - ")], TextStyle::Faint, reason);
    }
}

fn render_findings(status: &ClusterStatusReport, out: &mut StyledText) {
    let shown = (status.findings.iter())
        .filter(|finding| finding.code != rules::unreadable::EXTRAS_UNREADABLE.code);
    for finding in shown {
        out.end_line();
        finding.render_summary_and_evidence(out);
        if finding.severity > Severity::Info {
            finding.render_to_do(usize::MAX, out);
        }
        finding.render_commands(out);
    }
}

impl FindingStatus {
    /// The severity and the code, which stand before the summary.
    pub(super) fn label(&self) -> Vec<Span> {
        vec![
            Span::new(self.severity.into(), self.severity.name()),
            Span::plain(format!(" {}  ", self.code)),
        ]
    }

    pub fn render_summary_and_evidence(&self, out: &mut StyledText) {
        out.push_wrapped(self.label(), TextStyle::Plain, &self.summary);
        for evidence in &self.evidence {
            out.push_wrapped(
                vec![Span::plain("  - ")],
                TextStyle::Faint,
                &format!("{}: {}", evidence.source, evidence.value),
            );
        }
    }

    /// Returns whether the text is complete.
    pub fn render_to_do(&self, max_lines: usize, out: &mut StyledText) -> bool {
        let label = || vec![Span::plain("  to do: ")];
        let mut to_do = self.to_do.iter();
        to_do.all(|text| out.push_shortened(label(), TextStyle::Plain, text, max_lines))
    }

    pub fn render_commands(&self, out: &mut StyledText) {
        // Beside other choices, these commands are one, which must stop at the first that fails.
        if self.alternatives.is_empty() {
            return out.push_arrows(&self.next_commands);
        }
        let length = chain_length(&commands_of(&self.next_commands));
        let (chain, showing) = self.next_commands.split_at(length);
        out.push_chain(chain);
        self.render_alternatives(out);
        for arrow in showing {
            out.push_plain("see ")
                .push_line(TextStyle::Command, &arrow.line);
        }
    }

    pub(super) fn render_alternatives(&self, out: &mut StyledText) {
        for command in &self.alternatives {
            out.push_plain(" or ")
                .push_line(TextStyle::Command, &command.line);
        }
    }
}

/// A function that computes one cell in the table of pods.
type PodCellFn = fn(&ClusterStatusReport, &PodStatus) -> Span;

pub(super) fn render_pod_table(status: &ClusterStatusReport, wide: bool, out: &mut StyledText) {
    let is_galera = status.topology == TopologyStatus::Galera;
    let is_replication = status.topology == TopologyStatus::Replication;
    let column = |header, drop_priority, cell: PodCellFn| {
        Some((
            Column {
                header,
                drop_priority,
            },
            cell,
        ))
    };

    let columns = [
        column("POD", 0, |_, pod| Span::plain(&pod.name)),
        column("ROLE", 0, role_cell),
        column("STATE", 0, state_cell),
        if is_galera {
            column("SEQNO", 0, seqno_cell)
        } else {
            column("GTID", 1, gtid_cell)
        },
        column("LAG", 0, lag_cell).filter(|_| is_replication),
        // If all servers have one version, the line above already shows it.
        column(
            "VERSION",
            if status.versions.len() > 1 { 0 } else { 6 },
            version_cell,
        ),
        column("RESTARTS", 3, restarts_cell),
        column("VOLUME", 2, volume_usage_cell),
        column("NODE", 5, |_, pod| optional_cell(pod.node.clone())),
        column("AGE", 4, |status, pod| {
            optional_cell(
                pod.created_at
                    .map(|created| format_age(created, status.checked_at)),
            )
        }),
        column("IP", 0, |_, pod| optional_cell(pod.ip.clone())).filter(|_| wide),
        column("IMAGE", 0, |_, pod| optional_cell(pod.image.clone())).filter(|_| wide),
        column("REVISION", 0, |_, pod| optional_cell(pod.revision.clone())).filter(|_| wide),
        column("GCACHE", 0, gcache_cell).filter(|_| wide && is_galera),
        column("PAUSED", 0, flow_control_paused_cell).filter(|_| wide && is_galera),
        column("QUEUE", 0, queue_cell).filter(|_| wide && is_galera),
        column("CONNECTIONS", 0, connections_cell).filter(|_| wide),
    ];

    let columns: Vec<(Column, PodCellFn)> = columns.into_iter().flatten().collect();
    let rows: Vec<Vec<Span>> = status
        .pods
        .iter()
        .map(|pod| columns.iter().map(|(_, cell)| cell(status, pod)).collect())
        .collect();
    out.push_table(
        &columns
            .iter()
            .map(|(column, _)| *column)
            .collect::<Vec<_>>(),
        &rows,
    );
}

/// A cell with `value`, or `-` if there is none.
fn optional_cell(value: Option<String>) -> Span {
    value.map_or_else(|| Span::new(TextStyle::Faint, "-"), Span::plain)
}

/// A cell with a value of the pod's server: `?` if it could not be read, `-` if there is no server
/// or no value.
fn server_value_cell(pod: &PodStatus, value: impl FnOnce(&ServerStatus) -> Option<String>) -> Span {
    match &pod.server {
        Some(server) => optional_cell(value(server)),
        None if is_down(pod) => optional_cell(None),
        None => Span::new(TextStyle::Warning, "?"),
    }
}

/// Whether a member has no server, because its pod is missing or its container does not run.
fn is_down(pod: &PodStatus) -> bool {
    !pod.exists
        || pod
            .server_unknown_reason
            .as_ref()
            .is_some_and(|unknown| unknown.reason == "NotRunning")
}

fn role_cell(_: &ClusterStatusReport, pod: &PodStatus) -> Span {
    match pod.role {
        Some(role @ (Role::Donor | Role::Joiner)) => Span::new(TextStyle::Warning, role.name()),
        Some(role) => Span::plain(role.name()),
        None => server_value_cell(pod, |_| None),
    }
}

pub(super) fn is_in_good_state(pod: &PodStatus) -> bool {
    ["Synced", "writable", "replicating"].contains(&pod.state.as_str())
}

fn state_cell(_: &ClusterStatusReport, pod: &PodStatus) -> Span {
    let label = match &pod.server {
        Some(_) if is_in_good_state(pod) => TextStyle::Good,
        Some(server) if server.galera.is_none() && pod.state == "read-only" => TextStyle::Plain,
        _ => TextStyle::Warning,
    };
    Span::new(label, &pod.state)
}

fn seqno_cell(_: &ClusterStatusReport, pod: &PodStatus) -> Span {
    server_value_cell(pod, |server| server.galera.as_ref()?.seqno.clone())
}

/// The GTID cell: what a replica has applied, or what a primary has logged.
fn gtid_cell(_: &ClusterStatusReport, pod: &PodStatus) -> Span {
    server_value_cell(pod, |server| {
        let position = match (
            server.channels.is_empty(),
            server.gtid.binlog_pos.is_empty(),
        ) {
            (false, _) => &server.gtid.slave_pos,
            (true, false) => &server.gtid.binlog_pos,
            (true, true) => &server.gtid.current_pos,
        };
        Some(position.clone()).filter(|position| !position.is_empty())
    })
}

fn lag_cell(_: &ClusterStatusReport, pod: &PodStatus) -> Span {
    server_value_cell(pod, |server| {
        let lags: Option<Vec<u64>> = server
            .channels
            .iter()
            .map(|channel| channel.lag_seconds)
            .collect();
        lags?.into_iter().max().map(format_duration)
    })
}

fn version_cell(_: &ClusterStatusReport, pod: &PodStatus) -> Span {
    server_value_cell(pod, |server| Some(server.version.clone()))
}

fn restarts_cell(_: &ClusterStatusReport, pod: &PodStatus) -> Span {
    let style = if pod.restarts.is_some_and(|restarts| restarts > 0) {
        TextStyle::Warning
    } else {
        TextStyle::Plain
    };
    Span {
        style,
        ..optional_cell(pod.restarts.map(|restarts| restarts.to_string()))
    }
}

fn volume_usage_cell(_: &ClusterStatusReport, pod: &PodStatus) -> Span {
    match pod.files.as_ref().map(|files| files.volume_used_percent) {
        Some(percent) => {
            let label = match percent {
                VOLUME_ERROR_PERCENT.. => TextStyle::Error,
                VOLUME_WARNING_PERCENT.. => TextStyle::Warning,
                _ => TextStyle::Plain,
            };
            Span::new(label, format!("{percent}%"))
        }
        None if is_down(pod) => optional_cell(None),
        None => Span::new(TextStyle::Warning, "?"),
    }
}

fn gcache_cell(_: &ClusterStatusReport, pod: &PodStatus) -> Span {
    server_value_cell(pod, |server| {
        server
            .galera
            .as_ref()?
            .cached_downto
            .as_ref()
            .map(|seqno| format!("from {seqno}"))
    })
}

fn flow_control_paused_cell(_: &ClusterStatusReport, pod: &PodStatus) -> Span {
    server_value_cell(pod, |server| {
        server
            .galera
            .as_ref()
            .map(|galera| format_percent(galera.flow_control.paused_fraction))
    })
}

fn queue_cell(_: &ClusterStatusReport, pod: &PodStatus) -> Span {
    server_value_cell(pod, |server| {
        server
            .galera
            .as_ref()
            .map(|galera| galera.receive_queue.clone())
    })
}

fn connections_cell(_: &ClusterStatusReport, pod: &PodStatus) -> Span {
    server_value_cell(pod, |server| {
        Some(format!(
            "{}/{}",
            server.connection_count, server.connections_limit
        ))
    })
}

pub(super) fn format_percent(fraction: f64) -> String {
    format!("{:.1}%", fraction * 100.0)
}

/// Why values in the pod table are unknown (shown as `?`), each reason with its pods. With
/// `is_brief`, a server that has not opened its socket is described without the client's error.
pub(super) fn pods_by_unknown_reason(
    status: &ClusterStatusReport,
    is_brief: bool,
) -> BTreeMap<String, Vec<&str>> {
    let not_listening = "the server accepts no connections".to_owned();
    let mut pods_by_reason: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for pod in status.pods.iter().filter(|pod| !is_down(pod)) {
        let server = pod.server_unknown_reason.as_ref().map(|unknown| {
            if is_brief && unknown.is_closed_socket() {
                &not_listening
            } else {
                &unknown.message
            }
        });
        let files = pod
            .files_unknown_reason
            .as_ref()
            .map(|unknown| &unknown.message);
        let reasons = match (server, files) {
            (Some(server), Some(files)) if server == files => vec![server.clone()],
            _ => server
                .into_iter()
                .cloned()
                .chain(files.map(|files| format!("files: {files}")))
                .collect(),
        };
        for reason in reasons {
            let reason = if reason == Why::NotRequested.to_string() {
                format!("{reason} (--no-exec)")
            } else {
                reason
            };
            pods_by_reason.entry(reason).or_default().push(&pod.name);
        }
    }

    pods_by_reason
}

/// The last line of `status`, which lists the optional information that could not be read, for
/// example because a permission is missing.
pub(super) fn describe_unread_optional_facts(status: &ClusterStatusReport) -> Option<String> {
    let (forbidden, failed): (Vec<&UnreadFact>, Vec<&UnreadFact>) = status
        .unread_facts
        .iter()
        .filter(|unseen| !unseen.is_required)
        .partition(|unseen| unseen.reason == "Forbidden");
    let permissions: Vec<&str> = forbidden
        .iter()
        .map(|unseen| unseen.message.trim_start_matches("you may not "))
        .collect();
    let failed: Vec<String> = failed
        .iter()
        .map(|unseen| format!("{} ({})", unseen.information_kind, unseen.message))
        .collect();

    let mut parts = Vec::new();
    if !permissions.is_empty() {
        parts.push(format!("missing permissions: {}", permissions.join(", ")));
    }
    if !failed.is_empty() {
        parts.push(format!("could not be read: {}", failed.join(", ")));
    }

    (!parts.is_empty())
        .then(|| format!("{}; the verdict does not depend on this", parts.join("; ")))
}
