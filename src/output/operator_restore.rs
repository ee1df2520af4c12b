//! `Restore` objects of mariadb-operator: the plan and the result of one, and their rows in `backup show`.

use jiff::Timestamp;
use serde::Serialize;

use super::Screen;
use super::age::age;
use super::style::Label;
use super::styled::{Column, Span, Styled};
use crate::decide::backup::operator_restore::{DumpedTables, RestoreRun, RestoreState};
use crate::failure::Exit;
use crate::model::backup::listed;
use crate::model::backup::place::Place;
use crate::model::names::Target;

/// A restore by mariadb-operator.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct OperatorRestoreReport {
    /// The namespace of the cluster.
    pub namespace: String,
    pub name: String,
    /// `restore/NAME`.
    pub object: String,
    pub file: String,
    pub databases: Vec<String>,
    pub tables: usize,
    /// Tables of the database `mysql` are replaced, too.
    pub replaces_system_tables: bool,
    /// Nothing was changed.
    pub dry_run: bool,
}

impl OperatorRestoreReport {
    #[must_use]
    pub fn planned(target: &Target, file: &Place, object: String, dumped: &DumpedTables) -> Self {
        let mut databases: Vec<String> = dumped.tables.iter().map(|it| it.0.clone()).collect();
        databases.dedup();
        Self {
            namespace: target.namespace.clone(),
            name: target.name.clone(),
            object,
            file: file.to_string(),
            databases,
            tables: dumped.tables.len(),
            replaces_system_tables: dumped.has_system_tables,
            dry_run: true,
        }
    }

    fn tables_in_words(&self) -> String {
        let names: Vec<&str> = self.databases.iter().map(String::as_str).collect();
        let noun = if self.tables == 1 { "table" } else { "tables" };
        format!("{} {noun} of {}", self.tables, listed(&names))
    }

    pub fn show_plan(&self, out: &mut Styled) {
        let Self {
            namespace,
            name,
            object,
            file,
            ..
        } = self;
        let plan = format!(
            "Create {object}, with which mariadb-operator loads {file} into {namespace}/{name}. It replaces {}.",
            self.tables_in_words()
        );
        out.hanging(Vec::new(), Label::Plain, &plan);
        if self.replaces_system_tables {
            let text = "It also replaces the accounts and grants that the backup contains.";
            out.hanging(Vec::new(), Label::Warning, text);
        }
        let risk = "This is irreversible: the current tables are not saved, and clients see partly loaded ones. A restore \
                    without --method operator avoids both.";
        out.hanging(Vec::new(), Label::Warning, risk);
    }
}

impl Screen for OperatorRestoreReport {
    const KIND: &'static str = "OperatorRestore";

    fn screen(&self, _wide: bool, out: &mut Styled) {
        if self.dry_run {
            self.show_plan(out);
            return out.line(Label::Plain, "Nothing was changed (dry run).");
        }
        let Self { object, file, .. } = self;
        let text = format!(
            "mariadb-operator has restored {} from {file} ({object}).",
            self.tables_in_words()
        );
        out.hanging(Vec::new(), Label::Good, &text);
    }

    fn names(&self) -> Vec<String> {
        vec![self.object.clone()]
    }

    fn exit(&self) -> Exit {
        Exit::Ok
    }
}

/// A `Restore` object of mariadb-operator.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RestoreStatus {
    /// `restore/NAME`.
    pub object: String,
    pub created: Option<Timestamp>,
    /// That of its Job: `waiting` without one, `running`, `succeeded` or `failed`.
    pub state: &'static str,
    /// Why it waits, or has failed.
    pub problem: Option<String>,
}

impl From<RestoreRun> for RestoreStatus {
    fn from(run: RestoreRun) -> Self {
        let (state, problem) = match run.state {
            RestoreState::Waiting(message) => ("waiting", message),
            RestoreState::Running => ("running", None),
            RestoreState::Succeeded => ("succeeded", None),
            RestoreState::Failed(reason) => ("failed", Some(reason)),
        };
        Self {
            object: format!("restore/{}", run.name),
            created: run.created,
            state,
            problem,
        }
    }
}

pub(super) fn show_restores(restores: &[RestoreStatus], now: Timestamp, out: &mut Styled) {
    if restores.is_empty() {
        return;
    }
    let columns = ["RESTORE", "AGE", "STATE"].map(|head| Column { head, yields: 0 });
    let row = |restore: &RestoreStatus| {
        let state = match &restore.problem {
            Some(problem) => Span::new(Label::Error, format!("{}: {problem}", restore.state)),
            None => Span::plain(restore.state),
        };
        let age = restore
            .created
            .map_or_else(|| "?".to_owned(), |at| age(at, now));
        vec![Span::plain(&restore.object), Span::plain(age), state]
    };
    out.end_line();
    out.table(&columns, &restores.iter().map(row).collect::<Vec<_>>());
}
