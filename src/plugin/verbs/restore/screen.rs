//! The plan and the result of `restore --method operator`.

use serde::Serialize;

use diagnose::backup::operator_restore::DumpedTables;
use model::backup::join_database_names;
use model::backup::place::BackupLocation;
use model::names::Target;

use crate::output::CommandOutput;
use crate::output::operation::render_answers;
use crate::output::style::TextStyle;
use crate::output::styled::StyledText;

/// The plan or the result of a restore that mariadb-operator carries out.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct OperatorRestoreReport {
    /// The namespace of the cluster.
    pub namespace: String,
    pub name: String,
    /// The `Restore` object, as `restore/NAME`.
    #[serde(rename = "object")]
    pub restore_object_name: String,
    #[serde(rename = "file")]
    pub backup_file: String,
    pub databases: Vec<String>,
    #[serde(rename = "tables")]
    pub table_count: usize,
    /// Whether tables of the database `mysql` are replaced, too.
    pub replaces_system_tables: bool,
    /// Whether this is a dry run, in which nothing was changed.
    #[serde(rename = "dryRun")]
    pub is_dry_run: bool,
    /// What has become of the stored logins, if anything.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub remarks: Vec<String>,
}

impl OperatorRestoreReport {
    #[must_use]
    pub fn planned_restore(
        target: &Target,
        file: &BackupLocation,
        restore_object_name: String,
        dumped: &DumpedTables,
    ) -> Self {
        let mut databases: Vec<String> = dumped
            .database_and_table_names
            .iter()
            .map(|table| table.0.clone())
            .collect();
        databases.dedup();

        Self {
            namespace: target.namespace.clone(),
            name: target.name.clone(),
            restore_object_name,
            backup_file: file.to_string(),
            databases,
            table_count: dumped.database_and_table_names.len(),
            replaces_system_tables: dumped.has_system_tables,
            is_dry_run: true,
            remarks: Vec::new(),
        }
    }

    fn describe_tables(&self) -> String {
        let names: Vec<&str> = self.databases.iter().map(String::as_str).collect();
        let noun = if self.table_count == 1 {
            "table"
        } else {
            "tables"
        };
        format!(
            "{} {noun} of {}",
            self.table_count,
            join_database_names(&names)
        )
    }

    pub fn render_plan(&self, out: &mut StyledText) {
        let Self {
            namespace,
            name,
            restore_object_name,
            backup_file,
            ..
        } = self;
        let title = format!(
            "Create {restore_object_name}, with which mariadb-operator loads {backup_file} into {namespace}/{name}"
        );
        let accounts = if self.replaces_system_tables {
            " The accounts and grants of the backup are added. Those that exist now keep their passwords."
        } else {
            ""
        };
        let data = format!("It replaces {}.{accounts}", self.describe_tables());
        let clients = "They keep working, but see partly loaded tables.";
        let undo = "None: the current tables are not saved. A restore without --method operator saves them, and hides the load.";
        render_answers(&title, [clients, &data, undo], true, out);
    }
}

impl CommandOutput for OperatorRestoreReport {
    const KIND: &'static str = "OperatorRestore";

    fn render(&self, _wide: bool, out: &mut StyledText) {
        if self.is_dry_run {
            self.render_plan(out);
            return out.push_line(TextStyle::Plain, "Nothing was changed (dry run).");
        }

        let Self {
            restore_object_name,
            backup_file,
            ..
        } = self;
        let text = format!(
            "mariadb-operator has restored {} from {backup_file} ({restore_object_name}).",
            self.describe_tables()
        );
        out.push_wrapped(Vec::new(), TextStyle::Good, &text);
        for remark in &self.remarks {
            out.push_wrapped(Vec::new(), TextStyle::Plain, remark);
        }
    }

    fn name_lines(&self) -> Vec<String> {
        vec![self.restore_object_name.clone()]
    }
}
