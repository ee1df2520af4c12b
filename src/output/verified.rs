//! The output of `verify-data`.

use serde::Serialize;

use super::Screen;
use super::style::Label;
use super::styled::{Span, Styled};
use crate::failure::Exit;
use crate::model::comparison::{ComparedTable, Difference, Sameness};
use crate::model::names::Target;
use crate::observe::comparison::NAMED;

/// The rows of the servers of a cluster, compared.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Verified {
    pub namespace: String,
    pub name: String,
    /// The server that the others were compared with: the primary, or a Synced member.
    pub reference: String,
    /// `true`: every row of every table is the same on all servers. `null`: that is not known.
    pub same: Option<bool>,
    pub tables: Vec<VerifiedTable>,
    /// Servers that could not be compared.
    pub unread: Vec<UnreadServer>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct VerifiedTable {
    pub database: String,
    pub name: String,
    /// On the reference.
    pub rows: u64,
    pub servers: Vec<VerifiedServer>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct VerifiedServer {
    pub pod: String,
    /// `null`: not known, see `why`.
    pub same: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub why: Option<String>,
    /// Not more than 20 rows are named.
    pub differences: Vec<DifferentRow>,
    /// There are more than those.
    pub more: bool,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DifferentRow {
    /// `id=17`. `null`: the table has no primary key that can be used.
    pub key: Option<String>,
    /// `missing` on this server, `extra` there, or `other values`.
    pub difference: &'static str,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct UnreadServer {
    pub pod: String,
    pub why: String,
}

impl Verified {
    #[must_use]
    pub fn new(
        target: &Target,
        reference: &str,
        tables: Vec<ComparedTable>,
        unread: Vec<(String, String)>,
    ) -> Self {
        let tables: Vec<VerifiedTable> = tables.into_iter().map(VerifiedTable::from).collect();
        let servers = || tables.iter().flat_map(|table| &table.servers);
        let same = if servers().any(|server| server.same == Some(false)) {
            Some(false)
        } else {
            (unread.is_empty() && servers().all(|server| server.same.is_some())).then_some(true)
        };
        let unread = unread
            .into_iter()
            .map(|(pod, why)| UnreadServer { pod, why })
            .collect();
        let (namespace, name) = (target.namespace.clone(), target.name.clone());
        Self {
            namespace,
            name,
            reference: reference.to_owned(),
            same,
            tables,
            unread,
        }
    }
}

impl From<ComparedTable> for VerifiedTable {
    fn from(table: ComparedTable) -> Self {
        let server = |(pod, sameness)| {
            let (same, why, found) = match sameness {
                Sameness::Same => (Some(true), None, Vec::new()),
                Sameness::Different(found) => (Some(false), None, found),
                Sameness::Unknown(why) => (None, Some(why), Vec::new()),
            };
            let more = found.len() > NAMED;
            let row = |Difference { key, kind }| DifferentRow {
                key,
                difference: kind.name(),
            };
            VerifiedServer {
                pod,
                same,
                why,
                differences: found.into_iter().take(NAMED).map(row).collect(),
                more,
            }
        };
        let servers = table.members.into_iter().map(server).collect();
        Self {
            database: table.database,
            name: table.name,
            rows: table.rows,
            servers,
        }
    }
}

impl Screen for Verified {
    const KIND: &'static str = "VerifiedData";

    fn screen(&self, _wide: bool, out: &mut Styled) {
        let rows: u64 = self.tables.iter().map(|table| table.rows).sum();
        let all = format!("{rows} rows in {} tables", self.tables.len());
        let (label, text) = match self.same {
            Some(true) => (
                Label::Good,
                format!("{}: all servers have the same data ({all})", self.name),
            ),
            Some(false) => (
                Label::Error,
                format!(
                    "{}: servers have different data ({all}, compared with {})",
                    self.name, self.reference
                ),
            ),
            None => (
                Label::Warning,
                format!("{}: not all data could be compared ({all})", self.name),
            ),
        };
        out.hanging(Vec::new(), label, &text);
        for server in &self.unread {
            out.hanging(
                vec![Span::new(Label::Warning, "  ? ")],
                Label::Plain,
                &format!("{}: {}", server.pod, server.why),
            );
        }
        for table in &self.tables {
            for server in table
                .servers
                .iter()
                .filter(|server| server.same != Some(true))
            {
                let subject = format!("{}.{} on {}", table.database, table.name, server.pod);
                let text = match &server.why {
                    Some(why) => format!("{subject}: {why}"),
                    None => format!("{subject}: {}", server.words()),
                };
                let label = if server.same.is_none() {
                    Label::Warning
                } else {
                    Label::Error
                };
                out.hanging(vec![Span::new(label, "  - ")], Label::Plain, &text);
            }
        }
    }

    fn names(&self) -> Vec<String> {
        vec![self.name.clone()]
    }

    fn exit(&self) -> Exit {
        match self.same {
            Some(true) => Exit::Ok,
            Some(false) => Exit::Unhealthy,
            None => Exit::Unobserved,
        }
    }
}

impl VerifiedServer {
    fn words(&self) -> String {
        let row = |row: &DifferentRow| {
            match &row.key {
            Some(key) => format!("{key} ({})", row.difference),
            None => "rows differ; which is not known, because the table has no primary key that can be used".to_owned(),
        }
        };
        let mut rows: Vec<String> = self.differences.iter().map(row).collect();
        if self.more {
            rows.push("and more".to_owned());
        }
        rows.join("; ")
    }
}
