//! Everything that the steps of a restore must know, as the journal keeps it.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::model::backup::Dump;
use crate::model::dump::inventory::{AccountForm, DumpedObject, Inventory};
use crate::model::dump::meaning::{Account, ObjectKind};
use crate::model::dump::{Location, ReadOptions};
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;
use crate::model::transfer::Bytes;

use super::scope::{Scope, Selection};
use super::survey::Survey;

/// The largest `max_allowed_packet`.
const MAX_PACKET: usize = 1 << 30;
/// Translated names make a statement longer.
const PACKET_RESERVE: usize = 64 << 10;
/// Replicas check this setting again when they apply `CREATE FUNCTION`.
const TRUST_FUNCTIONS: &str = "log_bin_trust_function_creators";
/// The engines whose rows Galera replicates only on request.
const UNREPLICATED_ENGINES: [&str; 2] = ["myisam", "aria"];

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RestoreJob {
    /// The local dump.
    pub file: String,
    pub dump: Dump,
    pub read_options: ReadOptions,
    pub scope: Scope,
    /// The accounts of the file that the restore creates.
    pub accounts: BTreeSet<Account>,
    /// Missing accounts or routines are copied from the file's tables of the `mysql` database.
    pub copies_system_tables: bool,
    /// The server's timestamps reach to 2106.
    pub has_extended_timestamps: bool,
    /// What is changed for the time of the restore.
    pub settings: Vec<TemporarySetting>,
    /// `None`: the file is read again, after a resume.
    #[serde(skip)]
    pub inventory: Option<Arc<Inventory>>,
}

/// A global variable of one server. The values are SQL.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TemporarySetting {
    pub ordinal: Ordinal,
    pub name: String,
    pub before: String,
    pub during: String,
}

/// Why a dump is loaded into the databases in use, while clients cannot write.
#[derive(Debug, thiserror::Error)]
pub enum NoStaging {
    #[error("the statement in {0} may change any database")]
    Unconfined(Location),
    #[error("the file changes the table {0} of the cluster instead of replacing it")]
    ChangesTable(String),
    #[error("the file drops the database {0} for good")]
    DropsDatabase(String),
    #[error("replication filters databases by name")]
    Filtered,
    #[error("{pod} has {available} free, and a second copy requires about {required}")]
    NoRoom {
        pod: String,
        available: Bytes,
        required: Bytes,
    },
}

/// A dump that was read, and the cluster that it is for.
#[derive(Clone, Debug)]
pub struct Situation {
    pub file: String,
    pub dump: Dump,
    pub read_options: ReadOptions,
    pub inventory: Arc<Inventory>,
    pub survey: Survey,
    pub selection: Selection,
    pub scope: Scope,
}

impl RestoreJob {
    /// `server`: the one that the dump is loaded into.
    #[must_use]
    pub fn new(situation: &Situation, seen: &Snapshot, server: Ordinal) -> Self {
        let Situation {
            inventory,
            survey,
            selection,
            scope,
            ..
        } = situation;
        let creates_accounts = selection.creates_accounts || !survey.has_tables;
        let missing = inventory.accounts.iter().filter(|(account, form)| {
            creates_accounts && **form != AccountForm::ForeignRow && !survey.has_account(account)
        });
        let has_account_rows = missing.clone().any(|(_, form)| *form == AccountForm::Row);
        let version = seen
            .members
            .get(&server)
            .and_then(|member| member.server.known().ok())
            .map(|server| &server.version);

        let mut job = Self {
            file: situation.file.clone(),
            dump: situation.dump.clone(),
            read_options: situation.read_options.clone(),
            scope: scope.clone(),
            accounts: missing.map(|(account, _)| account.clone()).collect(),
            copies_system_tables: has_account_rows || inventory.has_routine_rows,
            has_extended_timestamps: version.is_some_and(|it| (it.major, it.minor) >= (11, 5)),
            settings: Vec::new(),
            inventory: Some(Arc::clone(inventory)),
        };
        job.settings = job.required_settings(inventory, survey, server);
        job
    }

    /// Whether every server must allow the functions of the file.
    #[must_use]
    pub fn trusts_functions(&self) -> bool {
        self.settings
            .iter()
            .any(|setting| setting.name == TRUST_FUNCTIONS)
    }

    /// The selected objects of the file, in all databases.
    fn objects<'a>(&'a self, inventory: &'a Inventory) -> impl Iterator<Item = &'a DumpedObject> {
        let databases = self.scope.databases.iter();
        databases.flat_map(|database| database.selected(inventory).map(|(_, object)| object))
    }

    /// The size of the statements that fill staged tables.
    #[must_use]
    pub fn staged_bytes(&self, inventory: &Inventory) -> u64 {
        let staged = self.scope.databases.iter().flat_map(|database| {
            database
                .selected(inventory)
                .filter(|(key, _)| !database.kept.contains(key))
        });
        staged.map(|(_, object)| object.rows.bytes).sum()
    }

    /// Whether the file adds rows to tables that the cluster keeps.
    #[must_use]
    pub fn appends(&self, inventory: &Inventory) -> bool {
        self.scope
            .databases
            .iter()
            .any(|it| it.appended(inventory).next().is_some())
    }

    fn required_settings(
        &self,
        inventory: &Inventory,
        survey: &Survey,
        server: Ordinal,
    ) -> Vec<TemporarySetting> {
        // An abort creates the replaced functions again.
        let replaces_untrusted = self.scope.databases.iter().any(|database| {
            survey.databases.get(&database.target).is_some_and(|live| {
                database
                    .outgoing(inventory, live)
                    .iter()
                    .any(|key| live[key].needs_trust)
            })
        });
        let needs_trust = replaces_untrusted || self.objects(inventory).any(|it| it.needs_trust);
        let has_unreplicated_rows = self.copies_system_tables
            || self.objects(inventory).any(|object| {
                // A file may also set the default engine, or fill a table that it does not define.
                let engine = object.rows.engine.as_deref();
                object.rows.bytes > 0 && engine.is_none_or(|it| UNREPLICATED_ENGINES.contains(&it))
            });

        let mut required = Vec::new();
        for (ordinal, settings) in &survey.settings {
            let mut set = |name: &str, before: String, during: String| {
                required.push(TemporarySetting {
                    ordinal: *ordinal,
                    name: name.to_owned(),
                    before,
                    during,
                });
            };
            if needs_trust && settings.distrusts_functions {
                set(TRUST_FUNCTIONS, "OFF".to_owned(), "ON".to_owned());
            }
            if *ordinal != server {
                continue;
            }
            if inventory.largest_statement + PACKET_RESERVE > settings.max_allowed_packet {
                set(
                    "max_allowed_packet",
                    settings.max_allowed_packet.to_string(),
                    MAX_PACKET.to_string(),
                );
            }
            if let Some(mode) = settings
                .wsrep_mode
                .as_ref()
                .filter(|_| has_unreplicated_rows)
            {
                let during = format!("{mode},REPLICATE_MYISAM,REPLICATE_ARIA");
                set(
                    "wsrep_mode",
                    format!("'{mode}'"),
                    format!("'{}'", during.trim_start_matches(',')),
                );
            }
        }
        required
    }
}

impl Situation {
    /// Why the file cannot go through staging databases. `None`: it can.
    #[must_use]
    pub fn obstacle_to_staging(&self, seen: &Snapshot, required: u64) -> Option<NoStaging> {
        let has_filters = seen
            .members
            .values()
            .filter_map(|member| member.server.known().ok())
            .flat_map(|server| &server.channels)
            .any(|channel| !channel.filters.is_empty());
        if has_filters || self.survey.filters_binary_log {
            return Some(NoStaging::Filtered);
        }

        let is_tables_only = self.scope.databases.iter().all(|it| !it.tables.is_empty());
        let unconfined = self
            .inventory
            .unconfined
            .clone()
            .filter(|_| !is_tables_only);
        unconfined
            .map(NoStaging::Unconfined)
            .or_else(|| self.change_in_place())
            .or_else(|| lack_of_room(seen, required))
    }

    fn change_in_place(&self) -> Option<NoStaging> {
        self.scope.databases.iter().find_map(|database| {
            let dumped = &self.inventory.databases[&database.source];
            if database.is_replaced && dumped.is_dropped && !dumped.is_created {
                return Some(NoStaging::DropsDatabase(database.target.clone()));
            }

            // Only new rows in a transaction can be reverted without a copy of their table.
            let mut tables = database
                .kept
                .iter()
                .filter(|key| key.kind == ObjectKind::Table);
            let changed = tables.find(|key| {
                let rows = &dumped.objects[key].rows;
                let is_innodb = self
                    .survey
                    .object(&database.target, key)
                    .is_some_and(|it| it.is_innodb);
                let has_trigger = dumped
                    .objects
                    .values()
                    .any(|it| it.table.as_ref() == Some(&key.name));
                rows.is_modified || (rows.bytes > 0 && (!is_innodb || has_trigger))
            })?;
            Some(NoStaging::ChangesTable(format!(
                "{}.{}",
                database.target, changed.name
            )))
        })
    }
}

/// A member whose volume cannot hold the tables twice, and their rows in its logs.
fn lack_of_room(seen: &Snapshot, table_bytes: u64) -> Option<NoStaging> {
    seen.expected().find_map(|(ordinal, member)| {
        let space = &member.files.known().ok()?.space;
        let has_binlog = member
            .server
            .known()
            .is_ok_and(|server| server.binlog.enabled);
        let required = table_bytes * if has_binlog { 2 } else { 1 };

        (space.total > 0 && space.available < required).then(|| NoStaging::NoRoom {
            pod: seen.pod_name(ordinal),
            available: Bytes(space.available),
            required: Bytes(required),
        })
    })
}
