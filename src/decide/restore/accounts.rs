//! Creates the accounts of a dump that the cluster lacks. Existing accounts are never changed.

use crate::model::dump::inventory::{AccountForm, Inventory};
use crate::model::dump::meaning::{Account, Meaning};
use crate::model::dump::tokens::decode;
use crate::model::dump::{Statement, qualify, quote_name};
use crate::model::sql::literal;

use super::job::RestoreJob;
use super::rewrite::Rewrite;

/// The statements of the file that create the missing accounts and grant their privileges, each
/// with the first account that it names.
#[must_use]
pub fn account_statements(job: &RestoreJob, inventory: &Inventory) -> Vec<(Account, String)> {
    let statements = inventory.definitions.iter().filter_map(|(statement, _)| {
        let Meaning::Accounts { subjects, .. } = &statement.meaning else {
            return None;
        };
        let is_wanted = subjects
            .iter()
            .all(|subject| job.accounts.contains(subject))
            && !statement.tokens().accept(&["DROP"]);
        let subject = subjects.first().filter(|_| is_wanted)?;
        Some((subject.clone(), with_target_database(statement, job)))
    });
    statements.collect()
}

/// Grants privileges on the new name of a database.
fn with_target_database(statement: &Statement, job: &RestoreJob) -> String {
    let mut tokens = statement.tokens();
    tokens.skip_past(&["ON"]);
    tokens.accept_any(&["TABLE", "PROCEDURE", "FUNCTION"]);

    let mut rewrite = Rewrite::of(statement);
    if let Some(name) = tokens.next()
        && let Some(database) = job.scope.database(&name.unquoted().replace('\\', ""))
        && database.source != database.target
    {
        rewrite = rewrite.replace(name.span(), quote_name(&database.target));
    }
    decode(&rewrite.finish().text)
}

/// Reads the rows to restore of a table of the `mysql` database from its copy in the control
/// database, each as a list of literals: the server does not let `INSERT … SELECT` write there.
/// `columns`: those that both versions of the table have. `None`: there is nothing to restore.
#[must_use]
pub fn select_system_rows(
    job: &RestoreJob,
    inventory: &Inventory,
    table: &str,
    columns: &[String],
) -> Option<String> {
    let (key, values): (&str, Vec<String>) = if table == "proc" {
        let databases = job.scope.databases.iter();
        let whole = databases.filter(|it| it.tables.is_empty() && it.source == it.target);
        ("db", whole.map(|it| literal(&it.target)).collect())
    } else {
        let rows = job
            .accounts
            .iter()
            .filter(|it| inventory.accounts.get(it) == Some(&AccountForm::Row));
        (
            "(User, Host)",
            rows.map(|it| format!("({}, {})", literal(&it.user), literal(&it.host)))
                .collect(),
        )
    };
    let literals: Vec<String> = columns
        .iter()
        .map(|name| {
            format!(
                "CONCAT('UNHEX(', QUOTE(HEX(CAST({} AS BINARY))), ')')",
                quote_name(name)
            )
        })
        .collect();

    (!values.is_empty() && !columns.is_empty()).then(|| {
        format!(
            "SELECT CONCAT_WS(', ', {}) FROM {} WHERE {key} IN ({})",
            literals.join(", "),
            qualify(&job.scope.control, table),
            values.join(", "),
        )
    })
}
