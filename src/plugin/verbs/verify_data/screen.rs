//! The output of `verify-data`.

pub mod checked_tables;

use serde::Serialize;

use model::cluster::verify_data::{ComparedTable, RowDifference, TableMatch};
use model::failure::Exit;
use model::names::Target;
use observe::inspect::verify_data::MAX_REPORTED_ROWS;

use self::checked_tables::TableCheckReport;
use crate::output::CommandOutput;
use crate::output::style::TextStyle;
use crate::output::styled::{Span, StyledText};

/// The result of comparing the rows of all servers of a cluster.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(rename = "Verified"))]
pub struct VerifyDataReport {
    pub namespace: String,
    pub name: String,
    /// The server that the others were compared with: the primary, or a Synced member. Empty if
    /// `--check-tables` compared no rows, because there is one server or a table is damaged.
    #[serde(rename = "reference")]
    pub reference_pod: String,
    /// Whether every row of every table is the same on all servers. `null` if that is unknown.
    #[serde(rename = "same")]
    pub is_same_on_all_servers: Option<bool>,
    pub tables: Vec<VerifiedTable>,
    /// Servers that could not be compared.
    #[serde(rename = "unread")]
    pub uncompared_servers: Vec<UnreadServer>,
    /// Present with `--check-tables`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub table_check: Option<TableCheckReport>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct VerifiedTable {
    pub database: String,
    pub name: String,
    /// The number of rows that the table has on the reference server, with which the others are
    /// compared.
    #[serde(rename = "rows")]
    pub row_count: u64,
    pub servers: Vec<VerifiedServer>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct VerifiedServer {
    pub pod: String,
    /// Whether the table has the same rows on this server as on the reference server. `null` if
    /// that is unknown; the field `why` then has the reason.
    #[serde(rename = "same")]
    pub matches_reference: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[serde(rename = "why")]
    pub unknown_reason: Option<String>,
    /// The rows that differ, at most 20.
    pub differences: Vec<DifferentRow>,
    /// Whether more rows differ than `differences` lists.
    #[serde(rename = "more")]
    pub has_more_differences: bool,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DifferentRow {
    /// The primary key of the row, such as `id=17`. `null` if the table has no usable primary key.
    pub key: Option<String>,
    /// How the row differs on this server: `missing`, `extra` or `other values`.
    pub difference: &'static str,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct UnreadServer {
    pub pod: String,
    #[serde(rename = "why")]
    pub reason: String,
}

impl VerifyDataReport {
    #[must_use]
    pub fn new(
        target: &Target,
        reference_pod: &str,
        tables: Vec<ComparedTable>,
        unread: Vec<(String, String)>,
    ) -> Self {
        let tables: Vec<VerifiedTable> = tables.into_iter().map(VerifiedTable::from).collect();
        let servers = || tables.iter().flat_map(|table| &table.servers);
        let is_same_on_all_servers =
            if servers().any(|server| server.matches_reference == Some(false)) {
                Some(false)
            } else {
                (unread.is_empty() && servers().all(|server| server.matches_reference.is_some()))
                    .then_some(true)
            };

        let uncompared_servers = unread
            .into_iter()
            .map(|(pod, reason)| UnreadServer { pod, reason })
            .collect();
        let namespace = target.namespace.clone();
        let name = target.name.clone();
        Self {
            namespace,
            name,
            reference_pod: reference_pod.to_owned(),
            is_same_on_all_servers,
            tables,
            uncompared_servers,
            table_check: None,
        }
    }

    #[must_use]
    pub fn without_comparison(target: &Target, unread: Vec<(String, String)>) -> Self {
        Self {
            is_same_on_all_servers: None,
            ..Self::new(target, "", Vec::new(), unread)
        }
    }

    fn has_tried_comparison(&self) -> bool {
        !self.reference_pod.is_empty() || !self.uncompared_servers.is_empty()
    }
}

impl From<ComparedTable> for VerifiedTable {
    fn from(table: ComparedTable) -> Self {
        let server = |(pod, sameness)| {
            let (matches_reference, unknown_reason, found) = match sameness {
                TableMatch::Same => (Some(true), None, Vec::new()),
                TableMatch::Different(found) => (Some(false), None, found),
                TableMatch::Unknown(why) => (None, Some(why), Vec::new()),
            };
            let has_more_differences = found.len() > MAX_REPORTED_ROWS;

            let row = |RowDifference { primary_key, kind }| DifferentRow {
                key: primary_key,
                difference: kind.name(),
            };
            VerifiedServer {
                pod,
                matches_reference,
                unknown_reason,
                differences: found.into_iter().take(MAX_REPORTED_ROWS).map(row).collect(),
                has_more_differences,
            }
        };

        let servers = table.results_by_pod.into_iter().map(server).collect();
        Self {
            database: table.database,
            name: table.name,
            row_count: table.reference_row_count,
            servers,
        }
    }
}

impl CommandOutput for VerifyDataReport {
    const KIND: &'static str = "VerifiedData";

    fn render(&self, _wide: bool, out: &mut StyledText) {
        if let Some(check) = &self.table_check {
            check.render(&self.name, out);
        }
        if !self.has_tried_comparison() {
            return;
        }

        let rows: u64 = self.tables.iter().map(|table| table.row_count).sum();
        let totals = format!("{rows} rows in {} tables", self.tables.len());
        let (label, text) = match self.is_same_on_all_servers {
            Some(true) => (
                TextStyle::Good,
                format!("{}: all servers have the same data ({totals})", self.name),
            ),
            Some(false) => (
                TextStyle::Error,
                format!(
                    "{}: servers have different data ({totals}, compared with {})",
                    self.name, self.reference_pod
                ),
            ),
            None => (
                TextStyle::Warning,
                format!("{}: not all data could be compared ({totals})", self.name),
            ),
        };
        out.push_wrapped(Vec::new(), label, &text);

        for server in &self.uncompared_servers {
            out.push_wrapped(
                vec![Span::new(TextStyle::Warning, "  ? ")],
                TextStyle::Plain,
                &format!("{}: {}", server.pod, server.reason),
            );
        }

        for table in &self.tables {
            for server in table
                .servers
                .iter()
                .filter(|server| server.matches_reference != Some(true))
            {
                let subject = format!("{}.{} on {}", table.database, table.name, server.pod);
                let text = match &server.unknown_reason {
                    Some(why) => format!("{subject}: {why}"),
                    None => format!("{subject}: {}", server.describe_differences()),
                };
                let label = if server.matches_reference.is_none() {
                    TextStyle::Warning
                } else {
                    TextStyle::Error
                };
                out.push_wrapped(vec![Span::new(label, "  - ")], TextStyle::Plain, &text);
            }
        }
    }

    fn name_lines(&self) -> Vec<String> {
        vec![self.name.clone()]
    }

    fn exit_status(&self) -> Exit {
        let comparison = self
            .has_tried_comparison()
            .then_some(self.is_same_on_all_servers);
        let check = self.table_check.as_ref().map(|it| it.is_intact);
        let results = Vec::from_iter(comparison.into_iter().chain(check));
        if results.contains(&Some(false)) {
            Exit::Unhealthy
        } else if results.contains(&None) {
            Exit::Unobserved
        } else {
            Exit::Ok
        }
    }
}

impl VerifiedServer {
    fn describe_differences(&self) -> String {
        let row = |row: &DifferentRow| {
            match &row.key {
            Some(key) => format!("{key} ({})", row.difference),
            None => "rows differ; which is not known, because the table has no primary key that can be used".to_owned(),
        }
        };
        let mut rows: Vec<String> = self.differences.iter().map(row).collect();
        if self.has_more_differences {
            rows.push("and more".to_owned());
        }
        rows.join("; ")
    }
}
