//! Fills the staging databases, appends rows to tables that are kept, and drops the scratch
//! databases.

use std::collections::BTreeMap;
use std::iter::repeat_n;
use std::sync::Arc;

use futures::future::try_join_all;

use api::process::progress::{ExpectedSize, Progress};
use api::writes::ChangeFailure;
use model::cluster::member_lookup::responding_server;
use plan::operations::restore::logical::accounts::system_rows_query;
use plan::operations::restore::logical::deferred_indexes::{IndexedTable, find_indexed_tables};
use plan::operations::restore::logical::foreign_keys::{
    ForeignKey, MISFIT_ERROR_CODES, NAME_CLASH_ERROR_CODE,
};
use plan::operations::restore::logical::load_plan::{
    LoadCapacity, LoadTask, is_large_load, plan_staging_rounds,
};
use plan::operations::restore::logical::programs::{RestoreDestination, StoredProgramScript};
use plan::operations::restore::logical::survey::PreRestoreState;
use plan::operations::restore::logical::swap::RestoreProgressMarker;
use sql::dump::OutgoingStatement;
use sql::dump::inventory::{DumpInventory, ObjectKey, ROUTINE_AND_ACCOUNT_TABLES};
use sql::dump::meaning::ObjectKind;
use sql::quote::{quote_name, quote_qualified_name, quote_string};

use crate::backup::loader::{InputEncoding, LoadError, await_stored_rows};
use crate::client_site::ClientSite;

use super::blockers::free_tables;
use super::session::{RestoreSession, database_options_query, tables_query};
use super::survey::read_database_objects;
use super::{RestoreStepError, Restorer};

/// The name of the table in which a restore stores what its table swap changes in each database.
pub(super) const SWAP_RECORDS_TABLE: &str = "records";
/// The name of the marker table that shows whether a restore has already appended the dump's rows
/// to existing tables. The marker row is inserted in the same transaction as those rows.
pub(super) const APPEND_MARKER_TABLE: &str = "appended";

async fn add_keys(session: &mut RestoreSession, keys: &[ForeignKey]) -> Result<(), ChangeFailure> {
    for key in keys {
        session.execute(&key.add_statement()).await?;
    }
    Ok(())
}

impl Restorer<'_> {
    /// Loads the dump into the staging databases, and tests its stored programs. Leftovers of an
    /// earlier attempt are dropped first.
    pub(super) async fn load_into_staging(
        &self,
        session: &mut RestoreSession,
    ) -> Result<(), RestoreStepError> {
        let scope = &self.job.scope;
        let inventory = self.load_inventory().await?;
        self.drop_scratch_databases(session).await?;
        self.create_scratch_databases(session).await?;

        let mut capacity = LoadCapacity {
            free_connections: responding_server(self.snapshot, self.ordinal)
                .map_or(0, |server| server.connections.available()),
            free_memory_bytes: None,
        };
        if is_large_load(self.job, &inventory) {
            let (limit, used) = session.read_account_connections().await?;
            capacity = capacity.with_account_limit(limit, used);
        }
        self.with_load_site(&inventory, async |site, encoding| {
            capacity.free_memory_bytes = site.free_memory_bytes;
            let rounds = plan_staging_rounds(self.job, &inventory, capacity);
            let indexed = find_indexed_tables(self.job, &inventory, self.snapshot, self.ordinal);
            let route = (site, encoding);
            match Box::pin(self.load_rounds(session, &inventory, &rounds, &indexed, route)).await {
                Err(error @ RestoreStepError::IndexesNotBuilt(_)) => {
                    let notice = format!("loading again, row by row, because {error}");
                    self.api
                        .log_notice(&scope.replace_temporary_database_names(&notice));
                    self.drop_scratch_databases(session).await?;
                    self.create_scratch_databases(session).await?;
                    Box::pin(self.load_rounds(session, &inventory, &rounds, &[], route)).await
                }
                other => other,
            }
        })
        .await?;
        self.rehearse_foreign_keys(session, &inventory).await?;

        let marker = quote_qualified_name(
            &scope.control_database,
            RestoreProgressMarker::Staged.table_name(),
        );
        session
            .execute(&format!(
                "CREATE TABLE {marker} (id INT PRIMARY KEY) ENGINE=InnoDB"
            ))
            .await?;
        Ok(())
    }

    /// Every definition is tried before any row is loaded, unless definitions may depend on rows.
    async fn load_rounds(
        &self,
        session: &mut RestoreSession,
        inventory: &Arc<DumpInventory>,
        rounds: &[Vec<LoadTask>],
        indexed_tables: &[IndexedTable],
        route: (&ClientSite, InputEncoding),
    ) -> Result<(), RestoreStepError> {
        let first_with_rows = rounds.iter().position(|round| round[0].reads_rows());
        let (before_rows, others) = rounds.split_at(first_with_rows.unwrap_or(0));
        let run = async |session: &mut RestoreSession, rounds: &[Vec<LoadTask>]| {
            for round in rounds {
                let (mut detached, mut pending) = (Vec::new(), None);
                if matches!(round[..], [LoadTask::Rows { .. }, ..]) {
                    detached = self.detach_from_live_parents(session).await?;
                    pending =
                        Box::pin(self.defer_indexes(session, indexed_tables, round.len())).await?;
                }
                let _storing = await_stored_rows();
                let progress = if round[0].reads_rows() {
                    let size = ExpectedSize::Approximate(self.job.bytes_to_stage(inventory));
                    Progress::start("loading the rows", size)
                } else {
                    Progress::start("loading the definitions", ExpectedSize::Unknown)
                };
                let loads = round.iter().zip(repeat_n(progress, round.len()));
                let load = |(pass, progress): (&LoadTask, _)| {
                    self.load_part_of_dump(inventory, *pass, route, progress, Vec::new())
                };
                let loading = try_join_all(loads.map(load));
                loading.await?;
                if let Some(pending) = pending {
                    let _progress = Progress::start("building the indexes", ExpectedSize::Unknown);
                    Box::pin(self.build_indexes(session, pending)).await?;
                }
                add_keys(session, &detached).await?;
            }
            Ok::<_, RestoreStepError>(())
        };

        if inventory.depends_on_load_order {
            run(session, rounds).await?;
            return self.test_stored_programs(session, inventory).await;
        }
        if before_rows.is_empty() || others.len() > 1 {
            self.try_all_definitions(session, inventory).await?;
            return run(session, rounds).await;
        }

        // These rounds create every table anyway. Only a rejection makes a separate trial worthwhile.
        let mut created = run(session, before_rows).await;
        if created.is_ok() {
            created = self.test_stored_programs(session, inventory).await;
        }
        if matches!(
            created,
            Err(RestoreStepError::LoadFailed(LoadError::Rejected { .. }))
        ) {
            self.drop_scratch_databases(session).await?;
            self.create_scratch_databases(session).await?;
            self.try_all_definitions(session, inventory).await?;
        }
        created?;
        run(session, others).await
    }

    pub(super) async fn create_scratch_databases(
        &self,
        session: &mut RestoreSession,
    ) -> Result<(), ChangeFailure> {
        let scope = &self.job.scope;
        let control = &scope.control_database;
        let mut statements = vec![format!("CREATE DATABASE {}", quote_name(control))];
        for table in [SWAP_RECORDS_TABLE, APPEND_MARKER_TABLE] {
            let table = quote_qualified_name(control, table);
            statements.push(format!(
                "CREATE TABLE {table} (id INT PRIMARY KEY, text LONGBLOB) ENGINE=InnoDB"
            ));
        }

        // Tables inherit the character set of their database.
        let live_names = scope.databases.iter().map(|it| &*it.name_on_cluster);
        let queries = Vec::from_iter(live_names.map(database_options_query));
        let options = session.query_rows_of_each(&queries).await?;
        for (database, rows) in scope.databases.iter().zip(options) {
            let options = rows.first().map_or("", |[options]| options);
            let staging = scope.staging_database_name(database);
            for name in [&staging, &scope.replaced_tables_database_name(database)] {
                statements.push(format!("CREATE DATABASE {} {options}", quote_name(name)));
            }
            statements.extend(self.job.recollation(database, &staging));
        }
        session.execute_all(&statements).await.map(drop)
    }

    pub(super) async fn staged_programs(
        &self,
        session: &mut RestoreSession,
        inventory: &DumpInventory,
    ) -> Result<StoredProgramScript, ChangeFailure> {
        let scope = &self.job.scope;
        let mut survey = PreRestoreState::default();
        for database in &scope.databases {
            let objects = read_database_objects(session, &database.name_on_cluster).await?;
            survey
                .databases
                .insert(database.name_on_cluster.clone(), objects);
        }
        Ok(StoredProgramScript::new(
            scope,
            inventory,
            &survey,
            RestoreDestination::Staging,
        ))
    }

    async fn test_stored_programs(
        &self,
        session: &mut RestoreSession,
        inventory: &DumpInventory,
    ) -> Result<(), RestoreStepError> {
        let script = self.staged_programs(session, inventory).await?;
        let mut detached = Vec::new();
        if !script.triggers.is_empty() {
            detached = self.detach_from_live_parents(session).await?;
        }
        if !script.is_empty() {
            self.drop_staged_triggers(session).await?;
            self.run_script(script.into_statements()).await?;
        }

        // A table with a trigger cannot be renamed to another database.
        self.drop_staged_triggers(session).await?;
        Ok(add_keys(session, &detached).await?)
    }

    /// On Galera, drops and returns the keys by which writes to live tables reach scratch databases.
    /// Those writes abort inserts there, and can deadlock with any schema change but `ALTER TABLE`.
    pub(super) async fn detach_from_live_parents(
        &self,
        session: &mut RestoreSession,
    ) -> Result<Vec<ForeignKey>, ChangeFailure> {
        if !self.is_galera() {
            return Ok(Vec::new());
        }
        let scope = &self.job.scope;
        let mut keys = self.read_foreign_keys(session).await?;
        keys.retain(|key| scope.is_temporary(&key.child.0) && scope.is_live(&key.parent));
        for key in &keys {
            session.execute(&key.drop_statement()).await?;
        }
        Ok(keys)
    }

    /// Tests whether the foreign keys of the tables that stay fit their restored parents.
    async fn rehearse_foreign_keys(
        &self,
        session: &mut RestoreSession,
        inventory: &DumpInventory,
    ) -> Result<(), RestoreStepError> {
        let scope = &self.job.scope;

        let requires_unique_names = responding_server(self.snapshot, self.ordinal)
            .is_some_and(|server| (server.version.major, server.version.minor) < (12, 1));

        let keys = self.read_foreign_keys(session).await?;
        let by_name: BTreeMap<_, _> = (keys.iter())
            .map(|key| ((key.child.0.clone(), key.name.to_lowercase()), key))
            .collect();
        for key in &keys {
            let is_child_replaced = scope.restored_as(&key.child.0).is_some_and(|it| {
                it.is_replaced_entirely
                    || it.replaces_object(&ObjectKey::table(&key.child.1), inventory)
            });
            let stays = !is_child_replaced && !key.child.0.starts_with(&scope.control_database);
            if let Some(database) = scope
                .restored_as(&key.child.0)
                .filter(|_| stays && requires_unique_names)
                && let Some(staged) = by_name.get(&(
                    scope.staging_database_name(database),
                    key.name.to_lowercase(),
                ))
            {
                return Err(LoadError::Rejected {
                    code: NAME_CLASH_ERROR_CODE,
                    message: key.describe_name_clash(staged, database),
                    location: None,
                }
                .into());
            }
            let Some(database) = scope.restored_as(&key.parent.0).filter(|it| {
                stays && it.replaces_object(&ObjectKey::table(&key.parent.1), inventory)
            }) else {
                continue;
            };

            let staged_parent = (scope.staging_database_name(database), key.parent.1.clone());
            let script =
                key.rehearsal_script(&scope.control_database, staged_parent, self.is_galera());
            match self.run_script(script).await {
                Err(LoadError::Rejected { code, .. }) if MISFIT_ERROR_CODES.contains(&code) => {
                    let message = key.describe_misfit(database);
                    return Err(LoadError::Rejected {
                        code,
                        message,
                        location: None,
                    }
                    .into());
                }
                // The swap adds the real key before it takes anything away.
                Err(LoadError::Rejected { .. }) => {}
                other => other?,
            }
        }
        Ok(())
    }

    async fn drop_staged_triggers(
        &self,
        session: &mut RestoreSession,
    ) -> Result<(), ChangeFailure> {
        let scope = &self.job.scope;
        for database in &scope.databases {
            let staging = scope.staging_database_name(database);
            let objects = read_database_objects(session, &staging).await?.into_keys();
            for trigger in objects.filter(|key| key.kind == ObjectKind::Trigger) {
                session
                    .execute(&format!(
                        "DROP TRIGGER {}",
                        quote_qualified_name(&staging, &trigger.name)
                    ))
                    .await?;
            }
        }
        Ok(())
    }

    /// Appends the dump's rows to the existing tables that are not replaced, unless an earlier
    /// attempt has done so. Then it copies missing entries into the system tables.
    pub(super) async fn append_rows(
        &self,
        session: &mut RestoreSession,
    ) -> Result<Vec<String>, RestoreStepError> {
        let inventory = self.load_inventory().await?;
        if self.job.appends_rows(&inventory) && !self.has_appended_rows(session).await? {
            let table = quote_qualified_name(&self.job.scope.control_database, APPEND_MARKER_TABLE);
            let epilogue = [
                format!("INSERT INTO {table} (id) VALUES (1)"),
                "COMMIT".to_owned(),
            ];
            self.with_load_site(&inventory, async |site, encoding| {
                let task = LoadTask::AppendToExistingTables;
                let _storing = await_stored_rows();
                let progress = Progress::start("adding the rows", ExpectedSize::Unknown);
                let epilogue = epilogue.map(OutgoingStatement::from).into();
                Ok(self
                    .load_part_of_dump(&inventory, task, (site, encoding), progress, epilogue)
                    .await?)
            })
            .await?;
        }

        Ok(self.copy_system_tables(session, &inventory).await?)
    }

    pub(super) async fn has_appended_rows(
        &self,
        session: &mut RestoreSession,
    ) -> Result<bool, ChangeFailure> {
        let table = quote_qualified_name(&self.job.scope.control_database, APPEND_MARKER_TABLE);
        Ok(session
            .query_value(&format!("SELECT COUNT(*) FROM {table}"))
            .await?
            != "0")
    }

    /// Copies routines and accounts that the server lacks from the `mysql` database in the dump.
    /// Returns a remark for each one that the server rejects.
    pub(super) async fn copy_system_tables(
        &self,
        session: &mut RestoreSession,
        inventory: &DumpInventory,
    ) -> Result<Vec<String>, ChangeFailure> {
        if !self.job.copies_system_tables {
            return Ok(Vec::new());
        }

        let mut remarks = Vec::new();
        for table in ROUTINE_AND_ACCOUNT_TABLES {
            let columns_in = |database: &str| {
                format!(
                    "SELECT COLUMN_NAME FROM information_schema.COLUMNS WHERE TABLE_SCHEMA = {} AND TABLE_NAME = '{table}'",
                    quote_string(database)
                )
            };

            let query = format!(
                "{} INTERSECT {}",
                columns_in("mysql"),
                columns_in(&self.job.scope.control_database)
            );
            let columns = session.query_column(&query).await?;
            let Some(query) = system_rows_query(self.job, inventory, table, &columns) else {
                continue;
            };

            let names: Vec<String> = columns.iter().map(|name| quote_name(name)).collect();
            for row in session.query_column(&query).await? {
                let insert = format!(
                    "INSERT IGNORE INTO mysql.{table} ({}) VALUES ({row})",
                    names.join(", ")
                );
                match session.execute(&insert).await {
                    Err(error @ ChangeFailure::SqlError { .. }) => {
                        remarks.push(format!(
                            "The rows of mysql.{table} were not restored: {error}."
                        ));
                        break;
                    }
                    other => other?,
                }
            }
        }

        session.execute("FLUSH PRIVILEGES").await?;
        Ok(remarks)
    }

    /// Drops the temporary databases of the restore. The one that records the restore's progress is
    /// dropped last, because it shows whether the others may be dropped.
    pub(super) async fn drop_scratch_databases(
        &self,
        session: &mut RestoreSession,
    ) -> Result<(), ChangeFailure> {
        let scope = &self.job.scope;

        // An interrupted load runs on in the pod, and would write into the databases of the next one.
        let prefix = quote_string(&scope.control_database);
        let loaders = format!(
            "SELECT ID FROM information_schema.PROCESSLIST WHERE ID <> CONNECTION_ID() \
             AND USER = SUBSTRING_INDEX(USER(), '@', 1) \
             AND LOCATE({prefix}, DB) = 1"
        );
        let data_databases = scope.databases.iter().flat_map(|it| {
            [
                scope.staging_database_name(it),
                scope.replaced_tables_database_name(it),
            ]
        });
        let names = Vec::from_iter(data_databases.chain([scope.control_database.clone()]));
        let queries = Vec::from_iter(names.iter().map(|name| tables_query(name)));
        (session.read_ahead([loaders.clone()].into_iter().chain(queries.clone()))).await?;
        session.end_loaders(&loaders).await?;
        self.detach_from_live_parents(session).await?;
        let tables_of_each = session.query_rows_of_each(&queries).await?;

        let mut drops = Vec::new();
        for (name, tables) in names.iter().zip(tables_of_each) {
            drops.push(format!("DROP DATABASE IF EXISTS {}", quote_name(name)));
            if !tables.is_empty() {
                // A client that changes a parent table also locks its children here.
                let tables = tables.into_iter().map(|[table]| (name.clone(), table));
                free_tables(session, self.snapshot, self.ordinal, &tables.collect()).await?;
                session.execute_all(&std::mem::take(&mut drops)).await?;
            }
        }
        session.execute_all(&drops).await.map(drop)
    }
}
