//! The part of the output of `verify-data` that `--check-tables` adds.

use std::collections::BTreeMap;

use serde::Serialize;

use diagnose::servers::verify_data::damaged_table_findings;
use model::cluster::snapshot::Snapshot;
use model::cluster::verify_data::table_check::{MemberTables, TableCondition};

use crate::output::command_line::InheritedFlags;
use crate::output::style::TextStyle;
use crate::output::styled::{Span, StyledText};
use crate::verbs::status::screen::FindingStatus;

/// The result of `CHECK TABLE` on all servers.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TableCheckReport {
    /// Whether every table is intact on every server. `null` if that is unknown.
    #[serde(rename = "intact")]
    pub is_intact: Option<bool>,
    servers: Vec<CheckedServer>,
    /// One finding for each server with damaged tables.
    findings: Vec<FindingStatus>,
}

#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct CheckedServer {
    pod: String,
    /// The number of tables that have passed the check.
    intact_tables: usize,
    /// The server's message for each damaged table, by `DB.TABLE`.
    damaged: BTreeMap<String, String>,
    /// The reason for each table that could not be checked, by `DB.TABLE`.
    unchecked: BTreeMap<String, String>,
    /// Why the server may have further tables. `null` if all were listed.
    incomplete: Option<String>,
}

impl CheckedServer {
    fn new(pod: String, member: &MemberTables) -> Self {
        let mut server = Self {
            pod,
            incomplete: member.incomplete_reason.clone(),
            ..Self::default()
        };
        for (table, condition) in &member.tables {
            match condition {
                TableCondition::Intact => server.intact_tables += 1,
                TableCondition::Damaged(message) => {
                    server
                        .damaged
                        .insert(table.qualified_name(), message.clone());
                }
                TableCondition::Unknown(reason) => {
                    server
                        .unchecked
                        .insert(table.qualified_name(), reason.clone());
                }
            }
        }
        server
    }

    /// One line for each reason why tables were not checked.
    fn describe_gaps(&self) -> Vec<String> {
        let pod = &self.pod;
        let mut by_reason = BTreeMap::new();
        for (table, reason) in &self.unchecked {
            by_reason
                .entry(reason)
                .and_modify(|(_, more)| *more += 1)
                .or_insert((table, 0_usize));
        }
        let tables = by_reason
            .into_iter()
            .map(|(reason, (table, more))| match more {
                0 => format!("{table} on {pod}: {reason}"),
                _ => format!("{table} and {more} more on {pod}: {reason}"),
            });
        self.incomplete
            .iter()
            .map(|reason| format!("{pod}: {reason}"))
            .chain(tables)
            .collect()
    }
}

impl TableCheckReport {
    #[must_use]
    pub fn new(snapshot: &Snapshot, members: &[MemberTables], flags: &InheritedFlags) -> Self {
        let servers = Vec::from_iter(
            members
                .iter()
                .map(|it| CheckedServer::new(snapshot.pod_name(it.ordinal), it)),
        );
        let findings = damaged_table_findings(snapshot, members);
        let is_complete = servers
            .iter()
            .all(|it| it.unchecked.is_empty() && it.incomplete.is_none());
        Self {
            is_intact: if findings.is_empty() {
                is_complete.then_some(true)
            } else {
                Some(false)
            },
            servers,
            findings: findings
                .iter()
                .map(|it| FindingStatus::new(it, &snapshot.target, flags))
                .collect(),
        }
    }

    pub fn render(&self, name: &str, out: &mut StyledText) {
        let (style, result) = match self.is_intact {
            Some(true) => (TextStyle::Good, "no table is damaged"),
            Some(false) => (TextStyle::Error, "tables are damaged"),
            None => (TextStyle::Warning, "not all tables could be checked"),
        };
        let counts = Vec::from_iter(
            self.servers
                .iter()
                .map(|it| format!("{} on {}", it.intact_tables, it.pod)),
        );
        out.push_wrapped(
            Vec::new(),
            style,
            &format!("{name}: {result} (intact: {})", counts.join(", ")),
        );

        for gap in self.servers.iter().flat_map(CheckedServer::describe_gaps) {
            out.push_wrapped(
                vec![Span::new(TextStyle::Warning, "  ? ")],
                TextStyle::Plain,
                &gap,
            );
        }
        for finding in &self.findings {
            out.end_line();
            finding.render_summary_and_evidence(out);
            finding.render_commands(out);
        }
    }
}
