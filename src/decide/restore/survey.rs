//! What the cluster has before a restore.

use std::collections::{BTreeMap, BTreeSet};

use crate::model::dump::inventory::ObjectKey;
use crate::model::dump::meaning::Account;
use crate::model::names::Ordinal;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Survey {
    /// The databases of users on the server that a dump is loaded into. Only those that may be
    /// restored have their objects.
    pub databases: BTreeMap<String, LiveDatabase>,
    /// Any of them has a table.
    pub has_tables: bool,
    /// Folders of its data directory that it reports as databases.
    pub foreign_folders: Vec<String>,
    pub accounts: BTreeSet<Account>,
    /// Its binary log leaves out databases by name.
    pub filters_binary_log: bool,
    /// Of every server that responds.
    pub settings: BTreeMap<Ordinal, ServerSettings>,
}

pub type LiveDatabase = BTreeMap<ObjectKey, LiveObject>;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LiveObject {
    /// The table of a trigger.
    pub table: Option<String>,
    /// The place of a trigger among those for the same change.
    pub position: u32,
    pub is_innodb: bool,
    /// A function that can be created again only with `log_bin_trust_function_creators`.
    pub needs_trust: bool,
}

/// The settings by which a server may reject a valid dump.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerSettings {
    pub max_allowed_packet: usize,
    /// It has a binary log, and `log_bin_trust_function_creators` is off.
    pub distrusts_functions: bool,
    /// `None`: it is no Galera member.
    pub wsrep_mode: Option<String>,
}

impl Survey {
    /// A user that a statement names without a host is `user@%`.
    #[must_use]
    pub fn has_account(&self, account: &Account) -> bool {
        let anywhere = || Account {
            user: account.user.clone(),
            host: "%".to_owned(),
        };
        self.accounts.contains(account)
            || (account.host.is_empty() && self.accounts.contains(&anywhere()))
    }

    #[must_use]
    pub fn object(&self, database: &str, key: &ObjectKey) -> Option<&LiveObject> {
        self.databases.get(database)?.get(key)
    }
}
