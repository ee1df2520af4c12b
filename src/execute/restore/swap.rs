//! Swaps the staged tables with the live ones, and reverts that swap.

use std::collections::BTreeMap;

use api::writes::ChangeFailure;
use plan::engine::decision::staged_restore::{RestoreStep, RestoreStepResult};
use plan::operations::restore::logical::accounts::account_statements;
use plan::operations::restore::logical::catalog::SwapCatalog;
use plan::operations::restore::logical::programs::{RestoreDestination, StoredProgramScript};
use plan::operations::restore::logical::survey::PreRestoreState;
use plan::operations::restore::logical::swap::{
    DatabaseSwapRecord, RestoreProgressMarker, SwapDirection, replaced_programs,
};
use plan::operations::restore::logical::swap_script::SwapScript;
use sql::dump::inventory::DumpInventory;
use sql::dump::meaning::ObjectKind;
use sql::quote::quote_name;
use sql::statement::values::error_without_values;

use crate::backup::loader::LoadError;

use super::blockers::{Blockers, LOCK_ERROR_CODES};
use super::new_database::drop_unused_database;
use super::session::{RestoreSession, database_options_query, tables_query};
use super::survey::read_database_objects;
use super::{RestoreStepError, Restorer};

/// Whether a statement failed with a lock wait timeout or a deadlock.
pub(super) fn is_lock_error(error: &LoadError) -> bool {
    matches!(error, LoadError::Rejected { code, .. } if LOCK_ERROR_CODES.contains(code))
}

impl Restorer<'_> {
    /// Replaces the live tables and programs with the restored ones, and creates the accounts.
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
            self.restore_original_objects(session, &records).await?;
            records = self
                .write_swap_records(session, &inventory, &records)
                .await?;
            let names = self.live_and_staging_names();
            (session.read_ahead(names.map(|name| database_options_query(&name)))).await?;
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

        let swapped = self.run_with_retries(session, &records, |catalog, marker| {
            let mut script = SwapScript::new(scope, &records, catalog);
            script
                .preparation
                .clone_from(&programs.preparation_statements);
            if marker == RestoreProgressMarker::Staged {
                script.swap(SwapDirection::Forward, &programs.triggers);
            }
            let others = programs.view_routine_event_statements.clone();
            script.complete_swap(SwapDirection::Forward, &programs.triggers, others);
            script
        });
        if let Err(error) = swapped.await {
            let is_blocked = matches!(
                error,
                RestoreStepError::RequestFailed(ChangeFailure::Rejected(_))
            );
            if is_blocked
                && self.read_progress_marker(session).await? == Some(RestoreProgressMarker::Staged)
            {
                self.restore_database_options(session, &records).await?;
            }
            return Err(error);
        }
        let restored = records.iter().flat_map(|record| {
            let database = record.database.name_on_cluster.as_str();
            record
                .restored_objects
                .iter()
                .map(move |key| (database, key))
        });
        self.verify_objects(session, restored.collect()).await?;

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
        if marker.is_none() {
            return Ok(Vec::new());
        }

        let mut records = self.read_swap_records(session).await?;
        if marker == Some(RestoreProgressMarker::Swapped) {
            self.record_reverted_triggers(session, &mut records).await?;
        }
        // Programs keep the collation that their database has when they are created.
        self.restore_database_options(session, &records).await?;
        let mut remarks = self.restore_original_objects(session, &records).await?;

        for record in records
            .iter()
            .filter(|record| record.previous_options.is_none())
        {
            let name = &record.database.name_on_cluster;
            if read_database_objects(session, name).await?.is_empty() {
                drop_unused_database(self.api, (self.snapshot, self.ordinal), session, name)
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

    /// Puts the original tables and programs in use, however far the swap has come, and reads them
    /// back. Returns a remark for each program that the server rejects.
    async fn restore_original_objects(
        &self,
        session: &mut RestoreSession,
        records: &[DatabaseSwapRecord],
    ) -> Result<Vec<String>, RestoreStepError> {
        let mut remarks = Vec::new();
        if records.is_empty() {
            return Ok(remarks);
        }

        let mut programs = replaced_programs(records);
        loop {
            let plan =
                |catalog, marker| SwapScript::undo(self.job, records, &programs, catalog, marker);
            let Err(error) = self.run_with_retries(session, records, plan).await else {
                break;
            };
            let RestoreStepError::LoadFailed(LoadError::Rejected {
                message,
                location: Some(at),
                ..
            }) = &error
            else {
                return Err(error);
            };
            let rejected = programs.iter().position(|(database, program)| {
                at.file.as_deref() == Some(program.describe(database).as_str())
            });
            let Some((database, program)) = rejected.map(|index| programs.remove(index)) else {
                return Err(error);
            };
            remarks.push(format!(
                "Not reverted: {}, which the server does not accept any more: {message}.",
                program.describe(database)
            ));
        }

        let mut expected: Vec<_> = programs
            .iter()
            .map(|(database, program)| (*database, &program.key))
            .collect();
        // Without a swap, a missing table is one that a client has dropped.
        if self.read_progress_marker(session).await? != Some(RestoreProgressMarker::Staged) {
            for record in records {
                let tables = record
                    .replaced_objects
                    .iter()
                    .filter(|key| key.kind == ObjectKind::Table);
                expected.extend(tables.map(|key| (record.database.name_on_cluster.as_str(), key)));
            }
        }
        self.verify_objects(session, expected).await?;
        Ok(remarks)
    }

    /// Plans a script from what the server has, and runs it. Repeats both while clients hold locks.
    async fn run_with_retries<'a>(
        &self,
        session: &mut RestoreSession,
        records: &[DatabaseSwapRecord],
        plan: impl Fn(SwapCatalog, RestoreProgressMarker) -> SwapScript<'a>,
    ) -> Result<(), RestoreStepError> {
        let mut blockers = Blockers::default();
        loop {
            let marker_query = tables_query(&self.job.scope.control_database);
            (session.read_ahead([marker_query].into_iter().chain(self.catalog_queries()))).await?;
            let marker = self.read_progress_marker(session).await?.ok_or_else(|| {
                ChangeFailure::Rejected(
                    "another client has dropped the staging databases".to_owned(),
                )
            })?;
            let script = plan(self.read_catalog(session).await?, marker);
            if script.is_empty() {
                return Ok(());
            }
            blockers.end_holders(session, &script.locked_tables).await?;
            session.may_have_hidden_tables = script.hides_tables();
            let error = match self.run_script(script.finish()).await {
                Ok(()) => {
                    session.may_have_hidden_tables = false;

                    return Ok(());
                }
                Err(error @ LoadError::Rejected { .. }) => error,
                // After a lost connection, the script may still be running.
                Err(error) => return Err(error.into()),
            };

            let catalog = self.read_catalog(session).await?;

            // A second foreign key rejects rows that the first one allows, so it goes at once.
            // Tables that the swap has left hidden may lack triggers, and wait for the next script.
            let can_tidy = catalog.hidden.is_empty()
                || self.read_progress_marker(session).await? == Some(RestoreProgressMarker::Staged);
            let mut cleanup = SwapScript::new(&self.job.scope, records, catalog);
            cleanup.tidy_tables();
            if can_tidy && !cleanup.is_empty() {
                match self.run_script(cleanup.finish()).await {
                    // The next script includes it.
                    Err(LoadError::Rejected { .. }) => {}
                    other => other?,
                }
            }

            if !is_lock_error(&error) {
                return Err(error.into());
            }
            blockers.pause(session, &self.pod.name).await?;
        }
    }

    async fn restore_database_options(
        &self,
        session: &mut RestoreSession,
        records: &[DatabaseSwapRecord],
    ) -> Result<(), ChangeFailure> {
        for record in records {
            let options = record.previous_options.clone();
            self.set_database_options(session, &record.database.name_on_cluster, options)
                .await?;
        }
        Ok(())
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
                    // A later GRANT would create the rejected account without a password.
                    session
                        .execute(
                            "SET SESSION sql_mode = CONCAT(@@sql_mode, ',NO_AUTO_CREATE_USER')",
                        )
                        .await?;
                }
                other => other?,
            }
        }

        // A syntax error quotes the statement, which may have the hash of a password.
        let remark = |(account, error): (_, ChangeFailure)| {
            let error = error_without_values(&error.to_string());
            format!("The account {account} is missing or incomplete: {error}.")
        };
        Ok(errors.into_iter().map(remark).collect())
    }
}
