//! Takes some databases out of one of the plugin's own dumps, without a server.
//!
//! Each statement of such a dump concerns one database, the accounts, or the session. In another
//! program's script, one table may be filled from another, so only a server can take that apart.

use std::collections::BTreeSet;
use std::io::{self, Write};

use model::backup::{BackupCreationMethod, BackupDescription, Database};
use model::client_access::accounts::is_like;
use sql::dump::DumpStatement;
use sql::dump::meaning::{Account, ObjectKind, StatementMeaning};
use sql::dump::row_pieces::is_row_piece;
use sql::statement::database_name::is_builtin_database;

use super::logs::scope::BackupScope;

const HEADER: &[u8] = b"/*M!999999\\- enable the sandbox mode */\n\
    -- MariaDB dump that kubectl mariadb has extracted from a backup\n";
const TRAILER: &[u8] = b"-- Dump completed\n";
/// As in `accounts.sql` of the recipe.
const MAX_NAMED_GRANTS: usize = 30;

#[must_use]
pub fn is_own_dump(backup: &BackupDescription) -> bool {
    backup.method == BackupCreationMethod::Logical
        && backup.origin.is_some()
        && backup.file.sha256.is_some()
}

/// Copies the statements of some databases, in the order of the dump.
pub struct DatabaseExtractor {
    /// Empty for all of them, with all accounts.
    databases: Vec<String>,
    definers: BTreeSet<Account>,
    /// Which of them belong to the databases is known only at the end.
    account_statements: Vec<DumpStatement>,
}

/// What an extract has of the accounts of its backup.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct ExtractedAccounts {
    created: BTreeSet<Account>,
    /// The tables and routines of other databases whose grants are left out.
    absent_objects: BTreeSet<String>,
    /// Those that are left out, but may add rows everywhere, as an application's account might.
    global_writers: BTreeSet<Account>,
}

/// What a `GRANT` gives.
enum Grant {
    Role(Account),
    /// The privilege to add rows in every database.
    GlobalInsert,
    Databases {
        pattern: String,
    },
    Object {
        database: String,
        name: String,
    },
}

impl DatabaseExtractor {
    #[must_use]
    pub fn new(databases: &[String]) -> Self {
        Self {
            databases: databases.to_vec(),
            definers: BTreeSet::new(),
            account_statements: Vec::new(),
        }
    }

    pub fn extract(
        mut self,
        statements: impl Iterator<Item = io::Result<DumpStatement>>,
        out: &mut dyn Write,
    ) -> io::Result<ExtractedAccounts> {
        out.write_all(HEADER)?;
        for statement in statements {
            self.copy_if_wanted(statement?, out)?;
        }
        let accounts = self.write_accounts(out)?;
        out.write_all(TRAILER)?;
        Ok(accounts)
    }

    fn has_database(&self, name: &str) -> bool {
        self.databases.is_empty() || self.databases.iter().any(|wanted| wanted == name)
    }

    fn copy_if_wanted(&mut self, statement: DumpStatement, out: &mut dyn Write) -> io::Result<()> {
        if matches!(statement.meaning, StatementMeaning::ChangeAccounts { .. }) {
            self.account_statements.push(statement);
            return Ok(());
        }
        if database_concerned(&statement).is_some_and(|name| !self.has_database(name)) {
            return Ok(());
        }

        let mut has_body = false;
        if let StatementMeaning::Create(creation) = &statement.meaning {
            let definer = creation.definer_and_clause_span.iter();
            (self.definers).extend(definer.map(|(account, _)| account.clone()));
            has_body = !matches!(creation.kind, ObjectKind::Table | ObjectKind::View);
        }
        if has_body {
            out.write_all(b"DELIMITER ;;\n")?;
            out.write_all(&statement.text)?;
            return out.write_all(b";;\nDELIMITER ;\n");
        }
        write_statement(&statement, out)
    }

    fn write_accounts(&self, out: &mut dyn Write) -> io::Result<ExtractedAccounts> {
        let related = self.related_accounts();
        let mut extracted = ExtractedAccounts::default();
        for statement in &self.account_statements {
            let StatementMeaning::ChangeAccounts {
                accounts,
                is_creation,
            } = &statement.meaning
            else {
                continue;
            };
            if !self.databases.is_empty() && !accounts.iter().any(|it| related.contains(it)) {
                if matches!(parse_grant(statement), Some(Grant::GlobalInsert)) {
                    extracted.global_writers.extend(accounts.first().cloned());
                }
                continue;
            }
            // A grant on an absent table would make the load fail.
            if let Some(Grant::Object { database, name }) = parse_grant(statement)
                && !self.has_database(&database)
                && !is_builtin_database(&database)
            {
                (extracted.absent_objects).insert(format!("{database}.{name}"));
                continue;
            }
            if *is_creation {
                extracted.created.extend(accounts.first().cloned());
            }
            write_statement(statement, out)?;
        }
        Ok(extracted)
    }

    /// The accounts that `accounts.sql` of the recipe would choose on a server: the definers, those
    /// with a grant on the databases, of their own or through a role, and all their roles.
    fn related_accounts(&self) -> BTreeSet<Account> {
        let mut related = self.definers.clone();
        let mut roles_and_members = Vec::new();
        for statement in &self.account_statements {
            let StatementMeaning::ChangeAccounts { accounts, .. } = &statement.meaning else {
                continue;
            };
            let (Some(grant), Some(grantee)) = (parse_grant(statement), accounts.first()) else {
                continue;
            };
            let gives_access = match grant {
                Grant::Role(role) => {
                    roles_and_members.push((role, grantee.clone()));
                    false
                }
                Grant::GlobalInsert => false,
                Grant::Databases { pattern } => {
                    (self.databases.iter()).any(|name| is_like(name.as_bytes(), pattern.as_bytes()))
                }
                Grant::Object { database, .. } => self.has_database(&database),
            };
            if gives_access {
                related.insert(grantee.clone());
            }
        }

        let edges = roles_and_members.iter();
        add_reachable(
            &mut related,
            &edges.clone().map(|(role, member)| (role, member)),
        );
        add_reachable(&mut related, &edges.map(|(role, member)| (member, role)));
        related
    }
}

impl ExtractedAccounts {
    /// The description of an extract of `backup`, with the size and checksum of the backup still.
    /// `requested` is empty if all `databases` of the backup were extracted.
    #[must_use]
    pub fn describe_extract(
        self,
        backup: &BackupDescription,
        databases: Vec<Database>,
        requested: &[String],
    ) -> BackupDescription {
        let mut extract = backup.clone().with_encryption(None);
        extract.contents.databases = databases;
        extract.contents.forget_events_of_other_databases();
        extract.contents.has_all_databases =
            Some(requested.is_empty() && BackupScope::from_backup(backup).has_all_user_databases());
        extract.accounts = self.created.iter().map(Account::to_string).collect();

        if !self.global_writers.is_empty() {
            let names = Vec::from_iter(self.global_writers.iter().map(Account::to_string));
            let names = names.join(", ").replace(char::is_control, " ");
            (extract.omissions).push(format!(
                "the accounts {names}, which have only global grants"
            ));
        }

        let named = self.absent_objects.iter().take(MAX_NAMED_GRANTS);
        let mut names = Vec::from_iter(named.map(String::as_str)).join(", ");
        if let more @ 1.. = self.absent_objects.len().saturating_sub(MAX_NAMED_GRANTS) {
            names += &format!(" and {more} more");
        }
        if !names.is_empty() {
            let names = names.replace(char::is_control, " ");
            (extract.omissions).push(format!("the grants on {names}, which it does not contain"));
        }
        extract
    }
}

fn write_statement(statement: &DumpStatement, out: &mut dyn Write) -> io::Result<()> {
    out.write_all(&statement.text)?;
    out.write_all(b";\n")
}

/// `None` for a setting of the session, on which the statements of any database may rely.
fn database_concerned(statement: &DumpStatement) -> Option<&str> {
    use StatementMeaning::{
        AlterDatabase, AlterTable, ChangeRows, CreateDatabase, Drop, DropDatabase, Set, Use,
    };
    Some(match &statement.meaning {
        Set(_) if !is_row_piece(&statement.text) => return None,
        Use(name)
        | CreateDatabase { name, .. }
        | DropDatabase(name)
        | AlterDatabase {
            name: Some(name), ..
        } => name,
        AlterTable(table) | ChangeRows { table, .. } => statement.database_of(table),
        Drop { names, .. } if !names.is_empty() => statement.database_of(&names[0]),
        // A trigger names its database as it was typed, which may be in another letter case.
        _ => &statement.database,
    })
}

/// Reads a `GRANT` as `SHOW GRANTS` prints it. `None` if it is none of these kinds.
fn parse_grant(statement: &DumpStatement) -> Option<Grant> {
    let mut tokens = statement.tokens();
    if !tokens.consume_if_next(&["GRANT"]) || tokens.consume_if_next(&["PROXY"]) {
        return None;
    }
    let granted = tokens.clone();
    if tokens.skip_past(&["ON", "TO"])?.is_keyword_or_symbol("TO") {
        let (user, host) = (granted.peek()?.unquoted(), String::new());
        return Some(Grant::Role(Account { user, host }));
    }

    while tokens.consume_if_one_of(&["TABLE", "PROCEDURE", "FUNCTION", "PACKAGE", "BODY"]) {}
    let (database, name) = (tokens.next()?, tokens.nth(1)?);
    if database.is_keyword_or_symbol("*") {
        let mut privileges = granted.take_while(|word| !word.is_keyword_or_symbol("ON"));
        let may_insert = privileges.any(|word| word.is_one_of(&["ALL", "INSERT"]));
        return may_insert.then_some(Grant::GlobalInsert);
    }
    let database = database.unquoted();
    Some(if name.is_keyword_or_symbol("*") {
        Grant::Databases { pattern: database }
    } else {
        let name = name.unquoted();
        Grant::Object { database, name }
    })
}

fn add_reachable<'a>(
    accounts: &mut BTreeSet<Account>,
    edges: &(impl Iterator<Item = (&'a Account, &'a Account)> + Clone),
) {
    let mut has_grown = true;
    while std::mem::take(&mut has_grown) {
        for (from, to) in edges.clone() {
            has_grown |= accounts.contains(from) && accounts.insert(to.clone());
        }
    }
}

#[cfg(test)]
mod tests;
