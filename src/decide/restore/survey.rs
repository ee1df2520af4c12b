//! What the cluster has before a restore.

use std::collections::{BTreeMap, BTreeSet};

use crate::model::dump::inventory::ObjectKey;
use crate::model::dump::meaning::Account;
use crate::model::names::Ordinal;

/// The databases, accounts and settings of a cluster before a restore.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PreRestoreState {
    /// The user databases on the server that a dump is loaded into. Objects are listed only for
    /// those that may be restored.
    pub databases: BTreeMap<String, LiveDatabaseObjects>,
    /// Whether any user database has a table.
    pub has_tables: bool,
    /// Plain folders in the data directory that the server reports as databases.
    pub non_database_folders: Vec<String>,
    pub accounts: BTreeSet<Account>,
    /// Whether the server's binary log filters databases by name.
    pub filters_binary_log: bool,
    /// The settings of every server that responds.
    pub server_settings: BTreeMap<Ordinal, RestoreServerSettings>,
}

pub type LiveDatabaseObjects = BTreeMap<ObjectKey, LiveObject>;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LiveObject {
    /// For a trigger: its table.
    pub trigger_table: Option<String>,
    /// For a trigger: its position among the triggers for the same event.
    pub trigger_order: u32,
    pub is_innodb: bool,
    /// Whether this is a function that can be recreated only with
    /// `log_bin_trust_function_creators`.
    pub needs_trust_function_creators: bool,
}

/// The settings that may make a server reject a valid dump.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestoreServerSettings {
    pub max_allowed_packet: usize,
    /// Whether the server has a binary log, and `log_bin_trust_function_creators` is off.
    pub rejects_unsafe_functions: bool,
    /// The value of `wsrep_mode`, or `None` if the server is not a Galera member or lacks the
    /// variable.
    pub wsrep_mode: Option<String>,
}

impl PreRestoreState {
    /// Whether the cluster has this account. A user that a statement names without a host means
    /// `user@%`.
    #[must_use]
    pub fn has_account(&self, account: &Account) -> bool {
        let with_any_host = || Account {
            user: account.user.clone(),
            host: "%".to_owned(),
        };
        self.accounts.contains(account)
            || (account.host.is_empty() && self.accounts.contains(&with_any_host()))
    }

    #[must_use]
    pub fn find_object(&self, database: &str, key: &ObjectKey) -> Option<&LiveObject> {
        self.databases.get(database)?.get(key)
    }
}
