//! The databases of a server, and who may use them.

use std::collections::BTreeMap;

use sql::dump::meaning::Account;
use sql::quote::quote_name;

use crate::client_access::accounts::is_like;
use crate::cluster::audit::GlobalVariables;
use crate::fact::Fact;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Catalog {
    /// Without those of the server itself.
    pub databases: BTreeMap<String, Vec<TableSize>>,
    /// Unknown unless an administrator can log in.
    pub accounts: Fact<BTreeMap<Account, Vec<Privilege>>>,
}

/// With the free space in its file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TableSize {
    pub name: String,
    pub bytes: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Privilege {
    /// Such as `INSERT`.
    pub name: String,
    /// A pattern of `LIKE`. `None` for all databases.
    pub database: Option<String>,
    /// The table or routine, also if the privilege is only for some columns.
    pub table: Option<String>,
}

impl Privilege {
    #[must_use]
    pub fn covers(&self, database: &str) -> bool {
        self.database
            .as_ref()
            .is_none_or(|pattern| match self.table {
                Some(_) => pattern == database,
                None => is_like(database.as_bytes(), pattern.as_bytes()),
            })
    }
}

/// The account as which `user` logs in from `host`: of those that match, the most specific.
pub fn find_account<'a>(
    accounts: impl Iterator<Item = &'a Account>,
    user: &str,
    host: &str,
) -> Option<&'a Account> {
    let matches = |account: &&Account| {
        account.user == user && is_like(host.as_bytes(), account.host.as_bytes())
    };
    accounts
        .filter(matches)
        .max_by_key(|account| (account.host == host, account.host.len()))
}

/// What `GRANT` takes for exactly this database.
#[must_use]
pub fn database_pattern(database: &str) -> String {
    database
        .replace('\\', r"\\")
        .replace('_', r"\_")
        .replace('%', r"\%")
}

#[must_use]
pub fn grant_statement(privileges: &str, database: &str, account: &Account) -> String {
    let (user, host) = (quote_name(&account.user), quote_name(&account.host));
    format!(
        "GRANT {privileges} ON {}.* TO {user}@{host}",
        quote_name(&database_pattern(database))
    )
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TextColumn {
    pub name: String,
    /// Such as `varchar(50)`.
    pub data_type: String,
    pub collation: String,
}

impl TextColumn {
    /// Whether a comparison with another collation of utf8mb4 fails. A binary one wins over any.
    #[must_use]
    pub fn can_clash(&self) -> bool {
        self.collation.starts_with("utf8mb4") && !self.collation.ends_with("_bin")
    }
}

/// What the causes of an application's error require beside the facts of an audit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ErrorFacts {
    pub catalog: Catalog,
    /// By database and table.
    pub text_columns: BTreeMap<(String, String), Vec<TextColumn>>,
    /// `SHOW GLOBAL STATUS`, with names in lower case.
    pub counters: GlobalVariables,
    pub has_time_zones: bool,
}
