//! Everything that the steps of a restore must know, as the journal keeps it.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use model::backup::BackupFileInfo;
use model::cluster::member_lookup::responding_server;
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;
use sql::dump::effects::find_named_databases;
use sql::dump::inventory::{DumpInventory, DumpedAccountFormat, DumpedObject, ObjectKey};
use sql::dump::meaning::{Account, ObjectKind};
use sql::dump::{DumpLocation, DumpReadOptions};
use sql::quote::quote_name;

use super::accounts::grantees_of_restored_data;
use super::scope::{RestoreScope, RestoreSelection, RestoredDatabase};
use super::space::SpaceShortage;
use super::survey::PreRestoreState;

/// The largest possible value of `max_allowed_packet`.
const LARGEST_MAX_ALLOWED_PACKET: usize = 1 << 30;
/// The bytes to add to the required `max_allowed_packet`, because rewriting database names can make
/// a statement longer.
const PACKET_HEADROOM: usize = 64 << 10;
/// The server variable that allows creating functions that are unsafe for the binary log. It is
/// needed on replicas too, because they check it when they apply `CREATE FUNCTION`.
pub const TRUST_FUNCTION_CREATORS_VARIABLE: &str = "log_bin_trust_function_creators";
/// The storage engines whose tables Galera does not replicate by default.
const UNREPLICATED_ENGINES: [&str; 2] = ["myisam", "aria"];

/// The parameters of one logical restore, as stored in the journal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RestoreJob {
    /// The path of the local dump.
    #[serde(rename = "file")]
    pub dump_path: String,
    pub dump: BackupFileInfo,
    pub read_options: DumpReadOptions,
    pub scope: RestoreScope,
    /// The accounts from the dump that the restore creates.
    #[serde(rename = "accounts")]
    pub accounts_to_create: BTreeSet<Account>,
    /// The existing accounts of a new installation that get the dump's roles, and its grants on the
    /// restored databases.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub accounts_to_grant: BTreeSet<Account>,
    /// Whether missing accounts or routines are copied from the dump's tables of the `mysql`
    /// database.
    pub copies_system_tables: bool,
    /// Whether the server supports `TIMESTAMP` values up to the year 2106, instead of 2038.
    pub has_extended_timestamps: bool,
    /// Whether a prepared `LOCK TABLES` keeps all other writers out. On Galera, it covers one member.
    #[serde(default)]
    pub can_lock_tables: bool,
    #[serde(default)]
    pub defaults_to_innodb: bool,
    /// What the backup lacks, if it is incomplete.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing_parts: Vec<String>,
    /// Where the key of an encrypted backup is. What the restore saves is encrypted with it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_source: Option<String>,
    /// The global variables that are changed for the duration of the restore.
    #[serde(rename = "settings")]
    pub temporary_settings: Vec<TemporarySetting>,
    /// The list of what the dump contains. It is not stored in the journal, so it is `None` in a
    /// resumed operation until the file has been scanned.
    #[serde(skip)]
    pub inventory: Option<Arc<DumpInventory>>,
}

/// A global variable that a restore changes temporarily on one server. Both values are written as
/// SQL expressions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TemporarySetting {
    pub ordinal: Ordinal,
    pub name: String,
    #[serde(rename = "before")]
    pub original_value: String,
    #[serde(rename = "during")]
    pub temporary_value: String,
}

/// Why a dump cannot be loaded into staging databases first. It must then be loaded directly into
/// the live databases, while clients cannot write.
#[derive(Debug, thiserror::Error)]
pub enum StagingObstacle {
    #[error("the statement in {0} may change any database")]
    StatementMayChangeAnyDatabase(DumpLocation),
    #[error("the file changes the table {0} of the cluster instead of replacing it")]
    ModifiesExistingTable(String),
    #[error("the file reads the table {0} of the cluster before it replaces it")]
    ReadsReplacedTable(String),
    #[error("the file drops the database {0} for good")]
    DropsDatabase(String),
    #[error("the file changes rows through the view {0}")]
    WritesThroughView(String),
    #[error("replication filters databases by name")]
    ReplicationFilters,
    #[error("the account may not create staging databases")]
    LimitedAccount,
    #[error("{} has {} free, and a second copy requires about {}", .0.pod, .0.available, .0.required)]
    InsufficientSpace(SpaceShortage),
    /// A member cannot move a table with a trigger that the swap does not know.
    #[error("the members have different tables or triggers in {0}")]
    DivergedMembers(String),
}

/// A dump that was scanned, and what is known about the cluster that it is restored into.
#[derive(Clone, Debug)]
pub struct RestoreInputs {
    pub dump_path: String,
    pub dump: BackupFileInfo,
    pub read_options: DumpReadOptions,
    pub inventory: Arc<DumpInventory>,
    pub pre_restore_state: PreRestoreState,
    pub selection: RestoreSelection,
    /// Whether the data directory was created after the backup, as after the loss of a volume.
    pub is_new_installation: bool,
    /// Tells that stored binary logs allow a later time than that of the backup.
    pub later_time_note: Option<String>,
    pub scope: RestoreScope,
}

impl RestoreJob {
    /// What must follow the name of the backup in the result.
    #[must_use]
    pub(crate) fn describe_missing_parts(&self) -> String {
        if self.missing_parts.is_empty() {
            return String::new();
        }
        format!(
            ", which is INCOMPLETE: it lacks {}",
            self.missing_parts.join("; ")
        )
    }

    /// Creates the job for loading the dump into the member `server`.
    #[must_use]
    pub fn new(situation: &RestoreInputs, snapshot: &Snapshot, server: Ordinal) -> Self {
        let RestoreInputs {
            inventory,
            pre_restore_state,
            selection,
            scope,
            ..
        } = situation;

        let is_administrator = pre_restore_state.limited_account.is_none();
        let is_for_use = is_administrator && !scope.databases.iter().any(RestoredDatabase::is_copy);
        let is_recovery = is_for_use
            && situation.is_new_installation
            && selection.database_and_table_names.is_empty();
        let creates_accounts = selection.creates_accounts
            || (is_administrator && !pre_restore_state.has_tables)
            || (is_recovery && scope.is_whole_dump);
        let mut needed = situation.definers();
        needed.retain(|_| is_for_use);
        let grantees = grantees_of_restored_data(scope, inventory).filter(|_| is_recovery);
        needed.extend(grantees.clone());
        let missing_accounts = inventory.accounts.iter().filter(|(account, form)| {
            (creates_accounts || needed.contains(account))
                && **form != DumpedAccountFormat::LegacyUserTableRow
                && !pre_restore_state.has_account(account)
        });
        let has_account_rows = missing_accounts
            .clone()
            .any(|(_, form)| *form == DumpedAccountFormat::GlobalPrivRow);
        let version = responding_server(snapshot, server).map(|server| &server.version);

        let mut job = Self {
            dump_path: situation.dump_path.clone(),
            dump: situation.dump.clone(),
            read_options: situation.read_options.clone(),
            scope: scope.clone(),
            accounts_to_create: missing_accounts
                .map(|(account, _)| account.clone())
                .collect(),
            accounts_to_grant: grantees
                .filter(|it| pre_restore_state.has_account(it))
                .cloned()
                .collect(),
            copies_system_tables: has_account_rows || inventory.has_routine_rows,
            has_extended_timestamps: version.is_some_and(|it| (it.major, it.minor) >= (11, 5)),
            can_lock_tables: responding_server(snapshot, server).is_some_and(|it| {
                it.galera.is_none() && (it.version.major, it.version.minor) >= (10, 6)
            }),
            defaults_to_innodb: pre_restore_state
                .server_settings
                .get(&server)
                .is_some_and(|it| it.defaults_to_innodb),
            temporary_settings: Vec::new(),
            missing_parts: Vec::new(),
            key_source: None,
            inventory: Some(Arc::clone(inventory)),
        };
        let stand_in = job
            .stand_in_definer()
            .filter(|account| !pre_restore_state.has_account(account));
        job.accounts_to_create.extend(stand_in.cloned());
        job.temporary_settings = job.required_settings(inventory, pre_restore_state, server);

        job
    }

    /// The statement that gives the database `name`, into which `database` is loaded, the default
    /// collation that its programs need.
    #[must_use]
    pub fn recollation(&self, database: &RestoredDatabase, name: &str) -> Option<String> {
        let substitutions = &self.read_options.substitutions;
        let on_cluster = &database.name_on_cluster;
        let collation = if substitutions.recollated_databases.contains(on_cluster) {
            substitutions.default_collation()
        } else {
            substitutions.database_collations.get(on_cluster)
        };
        Some(format!(
            "ALTER DATABASE {} COLLATE {}",
            quote_name(name),
            collation?
        ))
    }

    /// The account that takes the place of missing definers.
    pub(super) fn stand_in_definer(&self) -> Option<&Account> {
        Some(&self.read_options.substitutions.definers.as_ref()?.1)
    }

    /// Whether `log_bin_trust_function_creators` must be turned on temporarily on every server, to
    /// create the functions of the dump.
    #[must_use]
    pub fn needs_trust_function_creators(&self) -> bool {
        self.temporary_settings
            .iter()
            .any(|setting| setting.name == TRUST_FUNCTION_CREATORS_VARIABLE)
    }

    /// Returns the objects of the dump that the user has selected for the restore, in all
    /// databases.
    pub(super) fn selected_objects<'a>(
        &'a self,
        inventory: &'a DumpInventory,
    ) -> impl Iterator<Item = &'a DumpedObject> {
        let databases = self.scope.databases.iter();
        databases.flat_map(|database| {
            database
                .selected_objects(inventory)
                .map(|(_, object)| object)
        })
    }

    /// Returns the total size in bytes of the dump's statements that insert rows into the staging
    /// databases.
    #[must_use]
    pub fn bytes_to_stage(&self, inventory: &DumpInventory) -> u64 {
        let staged = self.scope.databases.iter().flat_map(|database| {
            database
                .selected_objects(inventory)
                .filter(|(key, _)| !database.kept_objects.contains(key))
        });
        staged
            .map(|(_, object)| object.table_details.insert_bytes)
            .sum()
    }

    /// Whether the dump inserts rows into existing tables without replacing those tables.
    #[must_use]
    pub fn appends_rows(&self, inventory: &DumpInventory) -> bool {
        self.scope
            .databases
            .iter()
            .any(|it| it.tables_to_append_to(inventory).next().is_some())
    }

    fn required_settings(
        &self,
        inventory: &DumpInventory,
        survey: &PreRestoreState,
        server: Ordinal,
    ) -> Vec<TemporarySetting> {
        // An abort creates the replaced functions again.
        let replaces_untrusted = self.scope.databases.iter().any(|database| {
            survey
                .databases
                .get(&database.name_on_cluster)
                .is_some_and(|live| {
                    database
                        .objects_to_replace_or_drop(inventory, live)
                        .iter()
                        .any(|key| live[key].needs_trust_function_creators)
                })
        });
        let needs_trust = replaces_untrusted
            || self
                .selected_objects(inventory)
                .any(|it| it.needs_trust_function_creators);
        let has_unreplicated_rows = self.copies_system_tables
            || self.selected_objects(inventory).any(|object| {
                // A file may also set the default engine, or fill a table that it does not define.
                let engine = object.table_details.engine.as_deref();
                object.table_details.insert_bytes > 0
                    && engine.is_none_or(|it| UNREPLICATED_ENGINES.contains(&it))
            });

        // `DROP DATABASE` keeps the grants on routines, so that the saved file brings them back to use.
        let keeps_grants = survey.limited_account.is_none()
            && self.scope.databases.iter().any(|database| {
                let live = survey.databases.get(&database.name_on_cluster);
                live.is_some_and(|it| !database.obsolete_routines(inventory, it).is_empty())
            });

        let mut required = Vec::new();
        for (ordinal, settings) in &survey.server_settings {
            let mut require = |name: &str, original_value: String, temporary_value: String| {
                required.push(TemporarySetting {
                    ordinal: *ordinal,
                    name: name.to_owned(),
                    original_value,
                    temporary_value,
                });
            };
            if needs_trust && settings.rejects_unsafe_functions {
                require(
                    TRUST_FUNCTION_CREATORS_VARIABLE,
                    "OFF".to_owned(),
                    "ON".to_owned(),
                );
            }
            if keeps_grants && settings.revokes_with_routines {
                require("automatic_sp_privileges", "ON".to_owned(), "OFF".to_owned());
            }
            if *ordinal != server {
                continue;
            }
            if inventory.largest_statement_bytes + PACKET_HEADROOM > settings.max_allowed_packet {
                require(
                    "max_allowed_packet",
                    settings.max_allowed_packet.to_string(),
                    LARGEST_MAX_ALLOWED_PACKET.to_string(),
                );
            }
            if let Some(mode) = settings
                .wsrep_mode
                .as_ref()
                .filter(|_| has_unreplicated_rows)
            {
                let during = format!("{mode},REPLICATE_MYISAM,REPLICATE_ARIA");
                require(
                    "wsrep_mode",
                    format!("'{mode}'"),
                    format!("'{}'", during.trim_start_matches(',')),
                );
            }
        }

        required
    }
}

impl RestoreInputs {
    /// Why `account`, which is not an administrator, would fail halfway through `job`.
    #[must_use]
    pub(crate) fn obstacles_for_account(&self, account: &Account, job: &RestoreJob) -> Vec<String> {
        let state = &self.pre_restore_state;
        let restricts_programs = state
            .server_settings
            .values()
            .any(|it| it.rejects_unsafe_functions);
        let mut obstacles = Vec::new();
        for database in &self.scope.databases {
            let name = &database.name_on_cluster;
            obstacles.extend(
                state
                    .account_obstacles
                    .get(name)
                    .into_iter()
                    .flatten()
                    .cloned(),
            );
            let live = state
                .databases
                .get(name)
                .into_iter()
                .flat_map(|it| it.keys());
            let mut keys = database
                .selected_objects(&self.inventory)
                .map(|(key, _)| key)
                .chain(live);
            if restricts_programs
                && keys.any(|key| matches!(key.kind, ObjectKind::Trigger | ObjectKind::Function))
            {
                obstacles.push(format!(
                    "with a binary log, it may not create the triggers and functions of {name}"
                ));
            }
        }

        for definer in self.definers().into_iter().filter(|it| *it != account) {
            obstacles.push(format!("the backup has objects with the definer {definer}"));
        }
        for setting in &job.temporary_settings {
            obstacles.push(format!("it may not change {}", setting.name));
        }
        if job.copies_system_tables || !job.accounts_to_create.is_empty() {
            obstacles.push("it may not write to the database mysql".to_owned());
        }
        obstacles
    }

    /// The existing databases that are not restored, but that a statement of the file may change.
    #[must_use]
    pub(crate) fn other_named_databases(&self) -> BTreeSet<String> {
        // A revert would drop objects there that this account may be unable to create again.
        if self.pre_restore_state.limited_account.is_some() {
            return BTreeSet::new();
        }
        let (scope, statements) = (&self.scope, self.inventory.unclassified_statements());
        let sql = self
            .inventory
            .dynamic_sql(|it| scope.runs_unclassified_in(&it.database));
        let existing = self.pre_restore_state.databases.keys();
        statements
            .filter(|it| scope.runs_unclassified_in(&it.database))
            .flat_map(find_named_databases)
            .chain(existing.filter(|it| sql.find_name(it).is_some()).cloned())
            .filter(|it| scope.find_database(it).is_none() && scope.restored_as(it).is_none())
            .filter(|it| self.pre_restore_state.databases.contains_key(it))
            .collect()
    }

    /// Returns why the dump cannot go through staging databases, or `None` if it can.
    #[must_use]
    pub fn obstacle_to_staging(
        &self,
        snapshot: &Snapshot,
        table_bytes: u64,
    ) -> Option<StagingObstacle> {
        if self.pre_restore_state.limited_account.is_some() {
            return Some(StagingObstacle::LimitedAccount);
        }

        let has_filters = snapshot
            .servers()
            .flat_map(|server| &server.channels)
            .any(|channel| !channel.filters.is_empty());
        if has_filters || self.pre_restore_state.has_binlog_database_filter {
            return Some(StagingObstacle::ReplicationFilters);
        }

        let is_tables_only = self
            .scope
            .databases
            .iter()
            .all(|it| !it.selected_tables.is_empty());
        let unconfined = self
            .inventory
            .first_statement_with_unknown_target
            .clone()
            .filter(|_| !is_tables_only);
        unconfined
            .map(StagingObstacle::StatementMayChangeAnyDatabase)
            .or_else(|| self.find_statement_preventing_staging())
            .or_else(|| {
                let diverged = &self.pre_restore_state.diverged_databases;
                let database = diverged
                    .iter()
                    .find(|it| self.scope.restored_as(it).is_some());
                database.cloned().map(StagingObstacle::DivergedMembers)
            })
            .or_else(|| {
                let shortage = self.shortage_for_staging(snapshot, table_bytes);
                shortage.map(StagingObstacle::InsufficientSpace)
            })
    }

    /// Finds a trigger of a table that stays, whose name the dump uses on another table, as after
    /// a `RENAME TABLE`. Returns its database, its name and its table.
    #[must_use]
    pub(crate) fn find_displaced_trigger(&self) -> Option<(&RestoredDatabase, String, &str)> {
        self.scope.databases.iter().find_map(|database| {
            let outgoing = self.objects_to_replace_or_drop(database);
            outgoing.iter().find_map(|key| {
                let live = self
                    .pre_restore_state
                    .find_object(&database.name_on_cluster, key)?;
                let table = live.trigger_table.as_deref()?;
                let dumped = self.inventory.object(&database.name_in_dump, key)?;
                let is_displaced = dumped.trigger_table.as_deref()? != table
                    && !outgoing.contains(&ObjectKey::table(table));
                is_displaced.then(|| (database, key.name.clone(), table))
            })
        })
    }

    fn find_statement_preventing_staging(&self) -> Option<StagingObstacle> {
        self.scope.databases.iter().find_map(|database| {
            let dumped = &self.inventory.databases[&database.name_in_dump];
            if database.is_replaced_entirely && dumped.is_dropped && !dumped.is_created {
                return Some(StagingObstacle::DropsDatabase(
                    database.name_on_cluster.clone(),
                ));
            }

            if let Some(view) = dumped.find_written_view() {
                return Some(StagingObstacle::WritesThroughView(format!(
                    "{}.{view}",
                    database.name_on_cluster
                )));
            }

            let name = &database.name_on_cluster;
            if !database.is_replaced_entirely
                && let Some((key, _)) =
                    database
                        .selected_objects(&self.inventory)
                        .find(|(key, it)| {
                            it.is_read_before_replaced
                                && self.pre_restore_state.find_object(name, key).is_some()
                        })
            {
                return Some(StagingObstacle::ReadsReplacedTable(format!(
                    "{name}.{}",
                    key.name
                )));
            }

            // Without a copy of a table, only rows that were added in a transaction can be
            // reverted.
            let mut tables = database
                .kept_objects
                .iter()
                .filter(|key| key.kind == ObjectKind::Table);
            let changed = tables.find(|key| {
                let rows = &dumped.objects[key].table_details;
                let is_innodb = self
                    .pre_restore_state
                    .find_object(&database.name_on_cluster, key)
                    .is_some_and(|it| it.is_innodb);
                let has_trigger = dumped
                    .objects
                    .values()
                    .any(|it| it.trigger_table.as_ref() == Some(&key.name));
                rows.is_modified || (rows.insert_bytes > 0 && (!is_innodb || has_trigger))
            })?;
            Some(StagingObstacle::ModifiesExistingTable(format!(
                "{}.{}",
                database.name_on_cluster, changed.name
            )))
        })
    }
}
