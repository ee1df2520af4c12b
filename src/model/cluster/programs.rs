//! The views, routines, triggers and events of a server that do not run.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;

use sql::dump::meaning::Account;
use sql::quote::quote_name;

use crate::client_access::accounts::is_like;
use crate::cluster::catalog::database_pattern;

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct StoredProgram {
    /// Such as `trigger`.
    pub kind: String,
    pub database: String,
    pub name: String,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ServerPrograms {
    pub unparsed: Vec<StoredProgram>,
    pub by_missing_definer: BTreeMap<Account, Vec<StoredProgram>>,
    pub enabled_events: Vec<StoredProgram>,
    /// The programs that compare a text variable with a column, although no column has its
    /// collation. The key is their database, and the collation of most of its columns.
    pub by_needed_collation: BTreeMap<(String, String), Vec<StoredProgram>>,
}

/// Whether a program of `definer` finds an account to run as: `shop@%` also serves `shop@localhost`.
#[must_use]
pub fn has_definer(accounts: &BTreeSet<Account>, definer: &Account) -> bool {
    let first = Account {
        user: definer.user.clone(),
        host: String::new(),
    };
    let mut namesakes =
        (accounts.range(first..)).take_while(|account| account.user == definer.user);
    namesakes.any(|account| is_like(definer.host.as_bytes(), account.host.as_bytes()))
}

/// The statements that create an account without a login, as which the programs of `databases` can run.
pub fn definer_statements<'a>(
    definer: &Account,
    databases: impl IntoIterator<Item = &'a str>,
) -> Vec<String> {
    let user = quote_name(&definer.user);
    let (create, name) = match definer.host.as_str() {
        "" => (format!("CREATE ROLE IF NOT EXISTS {user}"), user),
        host => {
            let name = format!("{user}@{}", quote_name(host));
            (
                format!("CREATE USER IF NOT EXISTS {name} ACCOUNT LOCK"),
                name,
            )
        }
    };
    let grants = databases.into_iter().map(|database| {
        format!(
            "GRANT ALL ON {}.* TO {name}",
            quote_name(&database_pattern(database))
        )
    });
    [create].into_iter().chain(grants).collect()
}
