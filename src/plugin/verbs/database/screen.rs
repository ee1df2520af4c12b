//! The documents and screens of the `database` commands.

use serde::Serialize;

use model::cluster::catalog::Catalog;
use model::cluster::transfer::ByteSize;
use model::failure::Exit;
use model::names::Target;

use crate::output::CommandOutput;
use crate::output::style::TextStyle;
use crate::output::styled::{Column, Span, StyledText};

const LARGEST_TABLES: usize = 3;

/// The databases of a cluster, the largest first.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DatabaseList {
    namespace: String,
    name: String,
    items: Vec<ListedDatabase>,
    /// Why accounts are unknown. Databases may then be missing, too.
    unknown: Option<String>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct ListedDatabase {
    name: String,
    /// Of the files of its tables, or else the server's estimate.
    bytes: u64,
    /// Including views.
    table_count: usize,
    /// Each as `USER@HOST`. `null` if they are unknown.
    accounts: Option<Vec<String>>,
    largest_tables: Vec<ListedTable>,
}

#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct ListedTable {
    name: String,
    bytes: u64,
}

impl DatabaseList {
    pub(super) fn new(target: &Target, catalog: &Catalog) -> Self {
        let mut items = Vec::from_iter(catalog.databases.iter().map(|(name, tables)| {
            let accounts = catalog.accounts.known().map(|accounts| {
                let users = accounts.iter().filter(|(_, privileges)| {
                    privileges
                        .iter()
                        .any(|it| it.database.is_some() && it.covers(name))
                });
                users.map(|(account, _)| account.to_string()).collect()
            });
            let largest = tables
                .iter()
                .take(LARGEST_TABLES)
                .filter(|table| table.bytes > 0);
            ListedDatabase {
                name: name.clone(),
                bytes: tables.iter().map(|table| table.bytes).sum(),
                table_count: tables.len(),
                accounts,
                largest_tables: largest
                    .map(|table| ListedTable {
                        name: table.name.clone(),
                        bytes: table.bytes,
                    })
                    .collect(),
            }
        }));
        items.sort_by_key(|database| std::cmp::Reverse(database.bytes));
        let unknown = catalog.accounts.as_result().err().map(ToString::to_string);
        Self {
            namespace: target.namespace.clone(),
            name: target.name.clone(),
            items,
            unknown,
        }
    }
}

impl CommandOutput for DatabaseList {
    const KIND: &'static str = "DatabaseList";

    fn render(&self, wide: bool, out: &mut StyledText) {
        let list = |items: &[String]| {
            if items.is_empty() {
                "-".to_owned()
            } else {
                items.join(", ")
            }
        };
        let columns = ["DATABASE", "SIZE", "TABLES", "ACCOUNTS", "LARGEST"].map(|header| Column {
            header,
            drop_priority: 0,
        });
        let rows = Vec::from_iter(self.items.iter().map(|database| {
            let tables = database
                .largest_tables
                .iter()
                .take(if wide { LARGEST_TABLES } else { 2 });
            let tables = Vec::from_iter(
                tables.map(|table| format!("{} {}", table.name, ByteSize(table.bytes))),
            );
            let accounts = database
                .accounts
                .as_deref()
                .map_or_else(|| "?".to_owned(), list);
            Vec::from(
                [
                    database.name.clone(),
                    ByteSize(database.bytes).to_string(),
                    database.table_count.to_string(),
                    accounts,
                    list(&tables),
                ]
                .map(Span::plain),
            )
        }));
        if rows.is_empty() {
            out.push_line(
                TextStyle::Plain,
                format!(
                    "{}/{} has no database of an application.",
                    self.namespace, self.name
                ),
            );
        } else {
            out.push_table(&columns, &rows);
        }
        if let Some(why) = &self.unknown {
            out.push_wrapped(
                Vec::new(),
                TextStyle::Faint,
                &format!("? {why}, so databases may be missing, too"),
            );
        }
    }

    fn name_lines(&self) -> Vec<String> {
        self.items
            .iter()
            .map(|database| database.name.clone())
            .collect()
    }
}

/// A database for an application. It never has the password.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct CreatedDatabase {
    pub(super) namespace: String,
    pub(super) name: String,
    pub(super) database: String,
    pub(super) user: String,
    pub(super) host: String,
    pub(super) port: u64,
    /// It has the keys `host`, `port`, `database`, `user` and `password`.
    pub(super) secret: String,
    /// If true, nothing was changed.
    pub(super) dry_run: bool,
    /// Why the login through the Service has failed, if it has.
    pub(super) login_error: Option<String>,
    /// For display.
    pub(super) steps: Vec<String>,
    /// For display.
    pub(super) notes: Vec<String>,
}

impl CreatedDatabase {
    pub(super) fn render_plan(&self, out: &mut StyledText) {
        out.push_wrapped(
            Vec::new(),
            TextStyle::Heading,
            &format!("Create the database {} on {}", self.database, self.name),
        );
        out.end_line();
        for (step, number) in self.steps.iter().zip(1..) {
            out.push_wrapped(
                vec![Span::plain(format!("  {number}  "))],
                TextStyle::Plain,
                step,
            );
        }
        out.end_line();
        for note in &self.notes {
            out.push_wrapped(
                vec![Span::new(TextStyle::Warning, "! ")],
                TextStyle::Plain,
                note,
            );
        }
    }
}

impl CommandOutput for CreatedDatabase {
    const KIND: &'static str = "CreatedDatabase";

    fn render(&self, _wide: bool, out: &mut StyledText) {
        if self.dry_run {
            self.render_plan(out);
            return out.push_line(TextStyle::Plain, "Nothing was changed.");
        }
        let Self {
            database,
            user,
            host,
            port,
            secret,
            ..
        } = self;
        let result = self.login_error.as_ref().map_or_else(
            || format!("{database} is ready: {user} has logged in at {host}:{port}."),
            |error| format!("{database} is created, but {user} cannot log in at {host}:{port} from the server's own pod: {error}. A NetworkPolicy may forbid only that. Repeat this command to test again."),
        );
        out.push_wrapped(Vec::new(), TextStyle::Heading, &result);
        out.push_wrapped(Vec::new(), TextStyle::Plain, &format!("The Secret {secret} has host, port, database, user and password. Give each to the application like this:"));
        for line in [
            "- name: DB_PASSWORD",
            "  valueFrom:",
            &format!("    secretKeyRef: {{name: {secret}, key: password}}"),
        ] {
            out.push_plain("    ").push_line(TextStyle::Command, line);
        }
    }

    fn name_lines(&self) -> Vec<String> {
        vec![format!("secret/{}", self.secret)]
    }

    fn exit_status(&self) -> Exit {
        if self.login_error.is_some() {
            Exit::Unhealthy
        } else {
            Exit::Ok
        }
    }
}
