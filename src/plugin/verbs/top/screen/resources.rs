//! The CPU and memory of the servers, against their limits.

use serde::Serialize;

use diagnose::servers::load::MIN_THROTTLED_SHARE;
use model::cluster::snapshot::Snapshot;
use model::cluster::transfer::ByteSize;
use model::containers::usage::Millicores;
use model::fact::Why;
use model::names::Ordinal;

use super::{TopReport, TopServer};
use crate::output::style::TextStyle;
use crate::output::styled::{Column, Span, StyledText};
use crate::output::unknown::UnknownReason;

/// What the server's container uses. A limit is `null` if there is none. CPU and throttling are
/// `null` in the first refresh of `--watch`, and with `usageUnknown`.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ServerResources {
    pub cpu_millicores: Option<u64>,
    pub cpu_limit_millicores: Option<u64>,
    /// The share of the time in which the CPU limit held the container back.
    pub throttled_percent: Option<f64>,
    /// Without the inactive file cache, as in `kubectl top`.
    pub memory_bytes: Option<u64>,
    pub memory_limit_bytes: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub usage_unknown: Option<UnknownReason>,
}

impl ServerResources {
    pub(super) fn new(snapshot: &Snapshot, member: Ordinal) -> Self {
        let hidden = Why::Failed("the container does not show its cgroup".to_owned());
        let files = snapshot.members[&member].data_dir.as_result();
        let read = files.and_then(|files| files.usage.ok_or(&hidden));
        let usage = read.ok();
        Self {
            cpu_millicores: usage.and_then(|usage| Some(usage.cpu()?.0)),
            cpu_limit_millicores: snapshot.cpu_limit_of(member).map(|limit| limit.0),
            throttled_percent: usage
                .and_then(|usage| Some((usage.throttled_share()? * 100.0).round())),
            memory_bytes: usage.map(|usage| usage.last.memory_bytes),
            memory_limit_bytes: snapshot.memory_limit_of(member),
            usage_unknown: read.err().map(Into::into),
        }
    }

    fn is_throttled(&self) -> bool {
        self.throttled_percent >= Some(MIN_THROTTLED_SHARE * 100.0)
    }
}

fn row(TopServer { pod, resources, .. }: &TopServer) -> Vec<Span> {
    let cell =
        |text: Option<String>, otherwise: &str| Span::plain(text.as_deref().unwrap_or(otherwise));
    let cpu = |amount: u64| Millicores(amount).to_string();
    let memory = |bytes: u64| ByteSize(bytes).to_string();
    vec![
        Span::plain(pod),
        cell(resources.cpu_millicores.map(cpu), "?"),
        cell(resources.cpu_limit_millicores.map(cpu), "none"),
        cell(
            resources
                .throttled_percent
                .map(|percent| format!("{percent}%")),
            "?",
        ),
        cell(resources.memory_bytes.map(memory), "?"),
        cell(resources.memory_limit_bytes.map(memory), "none"),
    ]
}

fn has_conflicts(server: &TopServer) -> bool {
    let galera = server
        .activity
        .as_ref()
        .and_then(|activity| activity.galera.as_ref());
    galera.is_some_and(|galera| galera.conflicts_per_second > Some(0.0))
}

pub(super) fn render_resources(report: &TopReport, out: &mut StyledText) {
    let servers = || report.servers.iter();
    let columns = [
        ("POD", 0),
        ("CPU", 0),
        ("LIMIT", 2),
        ("THROTTLED", 0),
        ("MEMORY", 0),
        ("LIMIT", 3),
    ]
    .map(|(header, drop_priority)| Column {
        header,
        drop_priority,
    });
    out.end_line();
    out.push_table(&columns, &Vec::from_iter(servers().map(row)));

    let mut responding = servers().filter(|server| server.activity.is_some());
    if let Some(unknown) = responding.find_map(|server| server.resources.usage_unknown.as_ref()) {
        out.push_wrapped(
            vec![Span::new(TextStyle::Warning, "? ")],
            TextStyle::Plain,
            &unknown.message,
        );
    }
    let signs = [
        (
            servers().any(|server| server.resources.is_throttled()),
            "The CPU limit slows queries down",
        ),
        (
            servers().any(has_conflicts),
            "Writes conflict, and fail with error 1213",
        ),
    ];
    for (_, sign) in signs.into_iter().filter(|(is_seen, _)| *is_seen) {
        let text = format!(
            "{sign}. If that lasts: `kubectl mariadb doctor {}`",
            report.name
        );
        out.push_wrapped(Vec::new(), TextStyle::Warning, &text);
    }
}
