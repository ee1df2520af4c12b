//! What the cluster has before a restore.

use std::collections::{BTreeMap, BTreeSet};

use model::names::Ordinal;
use sql::dump::inventory::ObjectKey;
use sql::dump::meaning::Account;
use sql::dump::references::ColumnReference;

/// The databases, accounts and settings of a cluster before a restore.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PreRestoreState {
    /// The user databases that already exist on the server into which the dump is loaded. Objects
    /// are listed only for the databases that the restore may change.
    pub databases: BTreeMap<String, LiveDatabaseObjects>,
    /// The size of each listed table with its indexes, by database.
    pub table_bytes: BTreeMap<String, BTreeMap<ObjectKey, u64>>,
    /// The listed triggers that the server cannot parse, each after its database.
    pub unparsed_triggers: Vec<(String, String)>,
    /// Whether any user database has a table.
    pub has_tables: bool,
    /// Those of all foreign keys. They are read only for a dump with masked emojis.
    pub column_references: Vec<ColumnReference>,
    /// When the data directory was created, if the account may see that.
    pub created_at: Option<jiff::Timestamp>,
    /// Plain folders in the data directory that the server reports as databases.
    pub non_database_folders: Vec<String>,
    pub accounts: BTreeSet<Account>,
    /// The plugin's account, if it is not an administrator. `accounts` then has no other one.
    pub limited_account: Option<Account>,
    /// For each database, why that account cannot replace it.
    pub account_obstacles: BTreeMap<String, Vec<String>>,
    /// Whether the server's binary log filters databases by name.
    pub has_binlog_database_filter: bool,
    /// The listed databases whose tables or triggers differ between the members of a Galera cluster.
    pub diverged_databases: BTreeSet<String>,
    /// The settings of every server that responds.
    pub server_settings: BTreeMap<Ordinal, RestoreServerSettings>,
}

pub type LiveDatabaseObjects = BTreeMap<ObjectKey, ExistingDatabaseObject>;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ExistingDatabaseObject {
    /// The table that the trigger belongs to, or `None` if the object is not a trigger.
    pub trigger_table: Option<String>,
    /// The position of the trigger among the triggers for the same event. It has no meaning for
    /// other objects.
    pub trigger_order: u32,
    pub is_innodb: bool,
    pub is_sequence: bool,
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
    /// Whether the binary log has each statement twice: as its rows, and as an annotation.
    pub annotates_logged_rows: bool,
    /// Whether the grants on a routine are dropped with it (`automatic_sp_privileges`).
    pub revokes_with_routines: bool,
    pub defaults_to_innodb: bool,
    /// Whether the server cannot drop a database or create a routine before `mariadb-upgrade`.
    pub has_old_routine_table: bool,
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
    pub fn find_object(&self, database: &str, key: &ObjectKey) -> Option<&ExistingDatabaseObject> {
        self.databases.get(database)?.get(key)
    }
}
