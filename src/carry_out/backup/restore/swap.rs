//! Swaps the staged tables with the live ones, and reverts that swap.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::api::writes::ChangeFailure;
use crate::carry_out::backup::loader::LoadError;
use crate::decide::operation::plan::staged_restore::{RestoreStep, RestoreStepResult};
use crate::decide::restore::accounts::account_statements;
use crate::decide::restore::programs::{RestoreDestination, StoredProgramScript};
use crate::decide::restore::survey::{LiveDatabaseObjects, PreRestoreState};
use crate::decide::restore::swap::{
    DatabaseSwapRecord, MisdirectedForeignKey, RestoreProgressMarker, TableSwap,
    drop_obsolete_programs_script, replace_temporary_names_in_sql, scripts_to_recreate_programs,
    swap_tables_script, target_database_literals,
};
use crate::model::dump::inventory::DumpInventory;
use crate::model::dump::tokens::decode_text;
use crate::model::dump::{OutgoingStatement, quote_name, quote_qualified_name};
use crate::model::sql::quote_string;

use super::session::RestoreSession;
use super::survey::read_database_objects;
use super::{RestoreStepError, Restorer};

/// The error codes `ER_LOCK_WAIT_TIMEOUT` and `ER_LOCK_DEADLOCK`.
const LOCK_ERROR_CODES: [u32; 2] = [1205, 1213];
/// The pause between two attempts to swap the restored tables in. It lets through the writes that
/// the last attempt has blocked.
const SWAP_RETRY_PAUSE: Duration = Duration::from_secs(1);
/// How long a client's transaction may block the swap of the restored tables before it is rolled
/// back.
const BLOCKING_TRANSACTION_GRACE_PERIOD: Duration = Duration::from_secs(5);
const SWAP_TIMEOUT: Duration = Duration::from_secs(30);

/// Whether a statement failed with a lock wait timeout or a deadlock.
pub(super) fn is_lock_error(error: &LoadError) -> bool {
    matches!(error, LoadError::Rejected { code, .. } if LOCK_ERROR_CODES.contains(code))
}

impl Restorer<'_> {
    /// Replaces the live tables with the restored ones, and then creates the stored programs and
    /// accounts. The replacement is skipped if `marker` shows that it is done already.
    pub(super) async fn swap_tables(
        &self,
        session: &mut RestoreSession,
        marker: RestoreProgressMarker,
    ) -> Result<RestoreStepResult, RestoreStepError> {
        let scope = &self.job.scope;
        let inventory = self.load_inventory().await?;
        let mut records = self.read_swap_records(session).await?;
        let programs = StoredProgramScript::new(
            scope,
            &inventory,
            &PreRestoreState::default(),
            RestoreDestination::Live,
        );

        if marker == RestoreProgressMarker::Staged {
            self.recreate_dropped_triggers_and_views(session, &records)
                .await?;
            records = self
                .write_swap_records(session, &inventory, &records)
                .await?;
            for database in &scope.databases {
                let options = session
                    .read_database_options(&scope.staging_database_name(database))
                    .await?;
                self.set_database_options(session, &database.name_on_cluster, options)
                    .await?;
            }
            // A view on a view requires its definer. Grants on tables fail now, and are repeated.
            self.create_accounts(session, &inventory).await?;
        }

        let exchanges: Vec<TableSwap<'_>> = records
            .iter()
            .map(|record| record.forward_swap(scope))
            .collect();
        if marker == RestoreProgressMarker::Staged {
            let rename_script = swap_tables_script(
                scope,
                &exchanges,
                (
                    RestoreProgressMarker::Staged,
                    RestoreProgressMarker::Swapped,
                ),
            );
            let script = [
                &programs.preparation_statements[..],
                &rename_script,
                &programs.trigger_statements,
            ]
            .concat();
            self.rename_with_retries(session, &records, script, RestoreProgressMarker::Staged)
                .await?;
        } else {
            self.run_script(
                [
                    &programs.preparation_statements[..],
                    &programs.trigger_statements,
                ]
                .concat(),
            )
            .await?;
        }
        self.repair_references_after_rename(session).await?;

        let remaining_script = [
            drop_obsolete_programs_script(&exchanges),
            programs.view_routine_event_statements,
        ]
        .concat();
        if !remaining_script.is_empty() {
            self.run_script([programs.preparation_statements, remaining_script].concat())
                .await?;
        }
        self.verify_swap(session, &records).await?;

        let remarks = self.create_accounts(session, &inventory).await?;
        if records
            .iter()
            .all(|record| record.replaced_objects.is_empty())
        {
            return Ok(RestoreStepResult::ContinueAtStep(
                Some(RestoreStep::AppendRows),
                remarks,
            ));
        }
        Ok(RestoreStepResult::Done(remarks))
    }

    /// Undoes a complete or partial table swap, so that the original tables and stored programs are
    /// live again.
    pub(super) async fn undo_table_swap(
        &self,
        session: &mut RestoreSession,
        marker: Option<RestoreProgressMarker>,
    ) -> Result<Vec<String>, RestoreStepError> {
        let scope = &self.job.scope;
        if marker.is_none() {
            return Ok(Vec::new());
        }

        let records = self.read_swap_records(session).await?;

        if marker == Some(RestoreProgressMarker::Swapped) {
            let live = self.read_live_databases(session, &records).await?;
            let backward = records
                .iter()
                .map(|record| record.reverse_swap(scope, &live[&record.database.name_on_cluster]));
            let exchanges: Vec<TableSwap<'_>> = backward.collect();
            let rename_script = swap_tables_script(
                scope,
                &exchanges,
                (
                    RestoreProgressMarker::Swapped,
                    RestoreProgressMarker::Reverted,
                ),
            );
            self.rename_with_retries(session, &[], rename_script, RestoreProgressMarker::Swapped)
                .await?;
        }

        for record in &records {
            self.set_database_options(
                session,
                &record.database.name_on_cluster,
                record.previous_options.clone(),
            )
            .await?;
        }
        self.repair_references_after_rename(session).await?;

        let mut remarks = if marker == Some(RestoreProgressMarker::Staged) {
            self.recreate_dropped_triggers_and_views(session, &records)
                .await?
        } else {
            let live = self.read_live_databases(session, &records).await?;
            let backward = records
                .iter()
                .map(|record| record.reverse_swap(scope, &live[&record.database.name_on_cluster]));
            let obsolete = drop_obsolete_programs_script(&backward.collect::<Vec<_>>());
            self.run_stored_program_scripts(
                [
                    vec![obsolete],
                    scripts_to_recreate_programs(&records, |_, _| true),
                ]
                .concat(),
            )
            .await?
        };

        for record in records
            .iter()
            .filter(|record| record.previous_options.is_none())
        {
            let name = &record.database.name_on_cluster;
            if read_database_objects(session, name).await?.is_empty() {
                session
                    .execute(&format!("DROP DATABASE IF EXISTS {}", quote_name(name)))
                    .await?;
            }
        }

        // Another client, such as an operator, may have created them since the plan was made.
        if !self.job.accounts_to_create.is_empty() && !records.is_empty() {
            remarks.push("Accounts that the restore has created stay.".to_owned());
        }
        if self.has_appended_rows(session).await? {
            remarks.push("The rows that were added to existing tables stay.".to_owned());
        }

        Ok(remarks)
    }

    /// Runs a script that renames tables, and retries it while clients hold locks on them.
    ///
    /// A retry requires that the restore's progress marker still equals `marker_before`, which
    /// proves that nothing was renamed. Between attempts, the dropped triggers in `records` are
    /// recreated.
    async fn rename_with_retries(
        &self,
        session: &mut RestoreSession,
        records: &[DatabaseSwapRecord],
        script: Vec<OutgoingStatement>,
        marker_before: RestoreProgressMarker,
    ) -> Result<(), RestoreStepError> {
        let started_at = Instant::now();
        loop {
            let Err(error) = self.run_script(script.clone()).await else {
                return Ok(());
            };

            // After a lost connection, the statement may still be running.
            let is_rejected = matches!(error, LoadError::Rejected { .. });
            if !is_rejected || self.read_progress_marker(session).await? != Some(marker_before) {
                return Err(error.into());
            }
            self.recreate_dropped_triggers_and_views(session, records)
                .await?;

            if !is_lock_error(&error) {
                return Err(error.into());
            }

            if started_at.elapsed() >= SWAP_TIMEOUT {
                let reason = format!(
                    "clients of {} keep the tables locked: find their sessions with SHOW PROCESSLIST there, and end them with KILL",
                    self.pod.name
                );
                return Err(ChangeFailure::Rejected(reason).into());
            }
            sleep(SWAP_RETRY_PAUSE).await;
            if started_at.elapsed() >= BLOCKING_TRANSACTION_GRACE_PERIOD {
                self.kill_blocking_sessions(session).await?;
            }
        }
    }

    /// Kills the connections to the restored databases whose transaction has been open for longer
    /// than the grace period. No acknowledged write is lost, because these transactions have not
    /// committed.
    async fn kill_blocking_sessions(
        &self,
        session: &mut RestoreSession,
    ) -> Result<(), ChangeFailure> {
        let query = format!(
            "SELECT p.ID FROM information_schema.INNODB_TRX t JOIN information_schema.PROCESSLIST p ON p.ID = t.trx_mysql_thread_id \
             WHERE (p.DB IN ({}) OR p.DB IS NULL AND p.COMMAND = 'Sleep') AND p.USER <> 'system user' \
             AND t.trx_started <= CONVERT_TZ(NOW(), @@time_zone, 'SYSTEM') - INTERVAL {} SECOND",
            target_database_literals(&self.job.scope),
            BLOCKING_TRANSACTION_GRACE_PERIOD.as_secs()
        );
        session.kill_sessions(&query).await
    }

    /// Recreates the triggers and views that were dropped in preparation for a table rename, after
    /// that rename has failed.
    async fn recreate_dropped_triggers_and_views(
        &self,
        session: &mut RestoreSession,
        records: &[DatabaseSwapRecord],
    ) -> Result<Vec<String>, RestoreStepError> {
        let live = self.read_live_databases(session, records).await?;
        self.run_stored_program_scripts(scripts_to_recreate_programs(records, |database, key| {
            !live[database].contains_key(key)
        }))
        .await
    }

    /// Runs one script per stored program. If the server rejects a script, the remaining ones still
    /// run. Returns a remark for each rejected program, whose name is taken from the `location` of
    /// the failed statement.
    async fn run_stored_program_scripts(
        &self,
        mut scripts: Vec<Vec<OutgoingStatement>>,
    ) -> Result<Vec<String>, RestoreStepError> {
        let mut remarks = Vec::new();
        scripts.retain(|script| !script.is_empty());
        while !scripts.is_empty() {
            let (program, message) = match self.run_script(scripts.concat()).await {
                Ok(()) => break,
                Err(LoadError::Rejected {
                    code,
                    message,
                    location: Some(at),
                }) if !LOCK_ERROR_CODES.contains(&code) => (at.file, message),
                Err(error) => return Err(error.into()),
            };

            let is_failed = |script: &Vec<OutgoingStatement>| {
                script[0]
                    .location
                    .as_ref()
                    .is_some_and(|at| at.file == program)
            };
            let failed_index = scripts
                .iter()
                .position(is_failed)
                .unwrap_or(scripts.len() - 1);
            scripts.drain(..=failed_index);
            remarks.extend(program.map(|program| {
                format!("The server does not accept {program} any more: {message}.")
            }));
        }

        Ok(remarks)
    }

    async fn read_live_databases(
        &self,
        session: &mut RestoreSession,
        records: &[DatabaseSwapRecord],
    ) -> Result<BTreeMap<String, LiveDatabaseObjects>, ChangeFailure> {
        let mut live = BTreeMap::new();
        for record in records {
            let name = &record.database.name_on_cluster;
            live.insert(name.clone(), read_database_objects(session, name).await?);
        }
        Ok(live)
    }

    /// Creates or alters a database so that it has `options`. Does nothing if they are `None`.
    async fn set_database_options(
        &self,
        session: &mut RestoreSession,
        database: &str,
        options: Option<String>,
    ) -> Result<(), ChangeFailure> {
        let Some(options) = options else {
            return Ok(());
        };
        let verb = match session.read_database_options(database).await? {
            Some(current) if current == options => return Ok(()),
            Some(_) => "ALTER",
            None => "CREATE",
        };
        session
            .execute(&format!(
                "{verb} DATABASE {} {options}",
                quote_name(database)
            ))
            .await
    }

    /// Repairs foreign keys and column defaults that point into the restore's temporary databases
    /// after tables were renamed. A foreign key follows its parent table when that is moved, and a
    /// column default keeps the old database name of its sequence.
    async fn repair_references_after_rename(
        &self,
        session: &mut RestoreSession,
    ) -> Result<(), ChangeFailure> {
        let scope = &self.job.scope;
        let control = &scope.control_database;
        // InnoDB's own list is read without opening every table of the server.
        let query = format!(
            "SELECT DISTINCT CONVERT(CONVERT(BINARY SUBSTRING_INDEX(FOR_NAME, '/', 1) USING filename) USING utf8mb4) \
             FROM information_schema.INNODB_SYS_FOREIGN WHERE LOCATE('{control}', REF_NAME) = 1 AND LOCATE('{control}', FOR_NAME) <> 1"
        );
        for database in session.query_column(&query).await? {
            for key in find_foreign_keys_to_repair(session, &database, control).await? {
                session.execute(&key.repair_statement(scope)).await?;
            }
        }

        for database in &scope.databases {
            let query = format!(
                "SELECT TABLE_NAME, COLUMN_NAME, COLUMN_DEFAULT FROM information_schema.COLUMNS WHERE TABLE_SCHEMA = {} \
                 AND LOCATE('`{control}', COLUMN_DEFAULT)",
                quote_string(&database.name_on_cluster)
            );
            for [table, column, default] in session.query_rows(&query).await? {
                let table = quote_qualified_name(&database.name_on_cluster, &table);
                let default =
                    decode_text(&replace_temporary_names_in_sql(scope, default.as_bytes()));
                session
                    .execute(&format!(
                        "ALTER TABLE {table} ALTER {} SET DEFAULT ({default})",
                        quote_name(&column)
                    ))
                    .await?;
            }
        }
        Ok(())
    }

    async fn verify_swap(
        &self,
        session: &mut RestoreSession,
        records: &[DatabaseSwapRecord],
    ) -> Result<(), ChangeFailure> {
        use crate::model::dump::meaning::ObjectKind::Event;

        let live = self.read_live_databases(session, records).await?;
        for DatabaseSwapRecord {
            database,
            restored_objects,
            ..
        } in records
        {
            // The server drops an event whose time has passed.
            let missing = restored_objects.iter().find(|key| {
                key.kind != Event && !live[&database.name_on_cluster].contains_key(key)
            });
            if let Some(key) = missing {
                return Err(ChangeFailure::Rejected(format!(
                    "{} lacks {}.{} after the swap",
                    self.pod.name, database.name_on_cluster, key.name
                )));
            }
        }
        Ok(())
    }

    /// Creates the accounts of the dump. Returns a remark for each account with a statement that
    /// the server rejects.
    pub(super) async fn create_accounts(
        &self,
        session: &mut RestoreSession,
        inventory: &DumpInventory,
    ) -> Result<Vec<String>, ChangeFailure> {
        /// The error code for an account that exists already.
        const ER_CANNOT_USER: u32 = 1396;

        let mut errors = BTreeMap::new();
        for (account, statement) in account_statements(self.job, inventory) {
            match session.execute(&statement).await {
                Err(ChangeFailure::SqlError {
                    code: ER_CANNOT_USER,
                    ..
                }) => {}
                Err(error @ ChangeFailure::SqlError { .. }) => {
                    errors.entry(account).or_insert(error);
                }
                other => other?,
            }
        }

        let remark = |(account, error)| format!("The account {account} is incomplete: {error}.");
        Ok(errors.into_iter().map(remark).collect())
    }
}

async fn find_foreign_keys_to_repair(
    session: &mut RestoreSession,
    database: &str,
    control: &str,
) -> Result<Vec<MisdirectedForeignKey>, ChangeFailure> {
    let column_list = |column| {
        format!(
            "GROUP_CONCAT(CONCAT('`', REPLACE(k.{column}, '`', '``'), '`') ORDER BY k.ORDINAL_POSITION)"
        )
    };
    let name = quote_string(database);
    let query = format!(
        "SELECT k.TABLE_NAME, k.CONSTRAINT_NAME, k.REFERENCED_TABLE_SCHEMA, k.REFERENCED_TABLE_NAME, {}, {}, r.UPDATE_RULE, r.DELETE_RULE \
         FROM information_schema.KEY_COLUMN_USAGE k JOIN information_schema.REFERENTIAL_CONSTRAINTS r \
         ON r.TABLE_NAME = BINARY k.TABLE_NAME AND r.CONSTRAINT_NAME = k.CONSTRAINT_NAME \
         WHERE k.TABLE_SCHEMA = {name} AND r.CONSTRAINT_SCHEMA = {name} AND LOCATE('{control}', k.REFERENCED_TABLE_SCHEMA) = 1 \
         GROUP BY BINARY k.TABLE_NAME, k.CONSTRAINT_NAME",
        column_list("COLUMN_NAME"),
        column_list("REFERENCED_COLUMN_NAME")
    );

    let mut keys = Vec::new();
    for row in session.query_rows(&query).await? {
        let [
            table,
            constraint,
            parent_database,
            parent,
            child_columns,
            parent_columns,
            on_update,
            on_delete,
        ] = row;
        let index_query = format!(
            "SELECT DISTINCT INDEX_NAME FROM information_schema.STATISTICS WHERE TABLE_SCHEMA = {name} AND TABLE_NAME = {} \
             AND NON_UNIQUE AND INDEX_TYPE = 'BTREE'",
            quote_string(&table)
        );
        keys.push(MisdirectedForeignKey {
            child_database_and_table: (database.to_owned(), table),
            name: constraint,
            parent_database_and_table: (parent_database, parent),
            child_and_parent_columns: (child_columns, parent_columns),
            non_unique_indexes: session.query_column(&index_query).await?,
            on_update,
            on_delete,
        });
    }
    Ok(keys)
}
