//! Creates the accounts of a dump that the cluster lacks. Existing accounts keep their passwords.

use model::cluster::programs::definer_statements;
use sql::dump::DumpStatement;
use sql::dump::inventory::{DumpInventory, DumpedAccountFormat};
use sql::dump::meaning::{Account, StatementMeaning};
use sql::dump::tokens::decode_text;
use sql::quote::{quote_name, quote_qualified_name, quote_string};

use crate::operations::restore::logical::scope::RestoreScope;

use super::job::RestoreJob;
use super::rewrite::StatementRewrite;

/// Returns the statements of the dump that create the missing accounts and grant their privileges,
/// each with the first account that it names.
#[must_use]
pub fn account_statements(job: &RestoreJob, inventory: &DumpInventory) -> Vec<(Account, String)> {
    let statements = inventory
        .non_row_statements
        .iter()
        .filter_map(|(statement, _)| {
            let StatementMeaning::ChangeAccounts { accounts, .. } = &statement.meaning else {
                return None;
            };
            let is_wanted = accounts.iter().all(|subject| {
                job.accounts_to_create.contains(subject)
                    || (job.accounts_to_grant.contains(subject)
                        && grants_restored_data(statement, &job.scope))
            }) && !statement.tokens().consume_if_next(&["DROP"]);
            let subject = accounts.first().filter(|_| is_wanted)?;
            Some((subject.clone(), with_target_database(statement, job)))
        });
    let mut statements = Vec::from_iter(statements);
    if let Some(account) = job.stand_in_definer() {
        let databases = job
            .scope
            .databases
            .iter()
            .map(|database| database.name_on_cluster.as_str());
        let creation = definer_statements(account, databases).into_iter();
        statements.extend(creation.map(|statement| (account.clone(), statement)));
    }
    statements
}

/// Whether the statement only grants privileges within a restored database or, if all are restored, a
/// role.
fn grants_restored_data(statement: &DumpStatement, scope: &RestoreScope) -> bool {
    let mut tokens = statement.tokens();
    if tokens.consume_if_next(&["SET", "DEFAULT", "ROLE"]) {
        return scope.is_whole_dump;
    }
    if !tokens.consume_if_next(&["GRANT"])
        || tokens
            .clone()
            .skip_past(&["IDENTIFIED", "REQUIRE", "PROXY"])
            .is_some()
    {
        return false;
    }
    if tokens.skip_past(&["ON"]).is_none() {
        return scope.is_whole_dump;
    }
    tokens.consume_if_one_of(&["TABLE", "PROCEDURE", "FUNCTION"]);
    tokens.next().is_some_and(|name| {
        let pattern = name.unquoted().replace('\\', "");
        scope.find_database(&pattern).is_some() || (scope.is_whole_dump && pattern.contains('%'))
    })
}

pub(super) fn grantees_of_restored_data<'a>(
    scope: &'a RestoreScope,
    inventory: &'a DumpInventory,
) -> impl Iterator<Item = &'a Account> + Clone {
    inventory
        .non_row_statements
        .iter()
        .flat_map(|(statement, _)| match &statement.meaning {
            StatementMeaning::ChangeAccounts { accounts, .. }
                if grants_restored_data(statement, scope) =>
            {
                accounts.as_slice()
            }
            _ => &[],
        })
}

/// Rewrites a GRANT so that it refers to the new name of a renamed database.
fn with_target_database(statement: &DumpStatement, job: &RestoreJob) -> String {
    let mut tokens = statement.tokens();
    tokens.skip_past(&["ON"]);
    tokens.consume_if_one_of(&["TABLE", "PROCEDURE", "FUNCTION"]);

    let mut rewrite = StatementRewrite::new(statement);
    if let Some(name) = tokens.next()
        && let Some(database) = job.scope.find_database(&name.unquoted().replace('\\', ""))
        && database.name_in_dump != database.name_on_cluster
    {
        rewrite = rewrite.replace(name.span(), quote_name(&database.name_on_cluster));
    }

    decode_text(&rewrite.finish().text)
}

/// Builds the query that selects the rows to restore into the system table `mysql.<table>`, from
/// the dump's copy of that table. `columns` are the columns that both tables have. Returns `None`
/// if there is nothing to restore.
///
/// The query returns each row as SQL literals, because the server does not allow `INSERT … SELECT`
/// into system tables.
#[must_use]
pub fn system_rows_query(
    job: &RestoreJob,
    inventory: &DumpInventory,
    table: &str,
    columns: &[String],
) -> Option<String> {
    let (key, values): (&str, Vec<String>) = if table == "proc" {
        let databases = job.scope.databases.iter();
        let whole_databases = databases
            .filter(|it| it.selected_tables.is_empty() && it.name_in_dump == it.name_on_cluster);
        (
            "db",
            whole_databases
                .map(|it| quote_string(&it.name_on_cluster))
                .collect(),
        )
    } else {
        let rows = job
            .accounts_to_create
            .iter()
            .filter(|it| inventory.accounts.get(it) == Some(&DumpedAccountFormat::GlobalPrivRow));
        (
            "(User, Host)",
            rows.map(|it| format!("({}, {})", quote_string(&it.user), quote_string(&it.host)))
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
            quote_qualified_name(&job.scope.control_database, table),
            values.join(", "),
        )
    })
}
