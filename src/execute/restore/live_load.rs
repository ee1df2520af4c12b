//! Loads one dump into the live databases.
//!
//! A database that it replaces is emptied object by object. `DROP DATABASE` would also drop a table
//! that a client has just created and filled.

use std::sync::Arc;

use api::process::progress::{ExpectedSize, Progress};
use api::writes::ChangeFailure;
use plan::operations::restore::logical::affected_tables::AffectedTables;
use plan::operations::restore::logical::load_plan::LoadTask;
use plan::operations::restore::logical::script::{LiveObjects, LoadTaskTranslator};
use plan::operations::restore::logical::write_counts::{CountedSessions, WriteCounts};
use sql::dump::inventory::{DumpInventory, ObjectKey};
use sql::quote::quote_name;

use crate::backup::loader::{InputEncoding, await_stored_rows};
use crate::client_site::ClientSite;
use crate::executor::StepExecutor;
use crate::executor::handover::SavedTables;

use super::blockers::free_tables;
use super::saved_tables::execute_in;
use super::session::RestoreSession;
use super::survey::read_database_objects;
use super::writers::{ensure_no_write_since, read_write_counts};
use super::{RestoreStepError, Restorer};

/// What the databases still have when the load begins.
#[derive(Default)]
struct RemainingObjects {
    live: LiveObjects,
    /// A limited account drops them last, because it cannot keep the grants on them for a revert.
    obsolete_routines: Vec<(String, ObjectKey)>,
}

impl Restorer<'_> {
    pub(super) async fn load_in_place(
        &self,
        executor: &StepExecutor<'_>,
        session: &mut RestoreSession,
        mut saved: SavedTables,
    ) -> Result<Vec<String>, RestoreStepError> {
        let inventory = self.load_inventory().await?;
        self.set_temporary_settings(|setting| &setting.temporary_value)
            .await?;
        let loaded = self
            .with_load_site(&inventory, async |site, encoding| {
                let remaining = self
                    .drop_replaced_objects(executor, session, &inventory, &mut saved)
                    .await?;
                self.load_with_accounts(
                    session,
                    &inventory,
                    (site, encoding),
                    remaining,
                    saved.write_counts,
                )
                .await
            })
            .await;
        let reverted = self.revert_settings(session).await;
        Ok([loaded?, reverted?].concat())
    }

    async fn drop_replaced_objects(
        &self,
        executor: &StepExecutor<'_>,
        session: &mut RestoreSession,
        inventory: &DumpInventory,
        saved: &mut SavedTables,
    ) -> Result<RemainingObjects, RestoreStepError> {
        let mut affected = AffectedTables::default();
        let mut remaining = RemainingObjects::default();
        let mut programs = Vec::new();
        for database in &self.job.scope.databases {
            let name = &database.name_on_cluster;
            let live = read_database_objects(session, name).await?;
            affected.add(database, inventory, &live);
            if saved.write_counts.is_some() {
                affected.add_unnamed(database, inventory, &live);
            }
            let diverged = saved.unshared.missing.iter().filter(|(owner, table)| {
                owner == name
                    && !database.is_spared(&ObjectKey::table(table), None)
                    && (database.is_replaced_entirely
                        || database.replaces_object(&ObjectKey::table(table), inventory))
            });
            affected.diverged.extend(diverged.cloned());
            let routines = database.obsolete_routines(inventory, &live).into_iter();
            remaining
                .obsolete_routines
                .extend(routines.map(|key| (name.clone(), key)));
            remaining.live.add_database(database, inventory, &live);
            let first = live
                .into_keys()
                .filter(|it| database.drops_program_first(it, inventory));
            programs.extend(first.map(|it| (name.clone(), it)));
        }
        let is_limited = self.in_place.is_some_and(|it| it.stays_writable);
        let drops_database = inventory
            .databases
            .values()
            .any(|it| it.is_dropped && !it.is_created);
        if !is_limited
            || drops_database
            || inventory.has_routine_rows
            || inventory.first_statement_with_unknown_target.is_some()
        {
            programs.append(&mut remaining.obsolete_routines);
        }

        if let Some(counts) = saved.write_counts
            && !affected.unsafe_beside_writers().is_empty()
        {
            ensure_no_write_since(session, counts).await?;
        }

        let reserved = executor
            .drop_saved_tables(session, (self.snapshot, self.ordinal), saved, &affected)
            .await?;
        remaining.live.remove_tables(&affected.dropped, reserved);

        free_tables(session, self.snapshot, self.ordinal, &affected.with_views()).await?;
        drop_programs(session, &programs).await?;
        Ok(remaining)
    }

    async fn load_with_accounts(
        &self,
        session: &mut RestoreSession,
        inventory: &Arc<DumpInventory>,
        route: (&ClientSite, InputEncoding),
        remaining: RemainingObjects,
        counts: Option<WriteCounts>,
    ) -> Result<Vec<String>, RestoreStepError> {
        for database in &self.job.scope.databases {
            let name = &database.name_on_cluster;
            if session.read_database_options(name).await?.is_none() {
                session
                    .execute(&format!("CREATE DATABASE {}", quote_name(name)))
                    .await?;
            }
            if let Some(statement) = self.job.recollation(database, name) {
                session.execute(&statement).await?;
            }
        }

        // A view on a view requires its definer. Grants on tables fail now, and are repeated.
        self.create_accounts(session, inventory).await?;
        let control = quote_name(&self.job.scope.control_database);
        if self.job.copies_system_tables {
            session
                .execute(&format!("CREATE OR REPLACE DATABASE {control}"))
                .await?;
        }

        let loaded = async {
            let own = read_write_counts(&mut session.connection, CountedSessions::Own).await?;
            let translator = LoadTaskTranslator::new(self.job, inventory, LoadTask::InPlace)
                .over(remaining.live, counts.map(|it| it + own));
            let size = ExpectedSize::Approximate(self.job.bytes_to_stage(inventory));
            let _storing = await_stored_rows();
            let progress = Progress::start("loading", size);
            let load = self.load_file(translator, route, progress, Vec::new());
            self.while_others_are_read_only(session, Box::pin(load))
                .await?;
            drop_programs(session, &remaining.obsolete_routines).await?;
            let remarks = self.create_accounts(session, inventory).await?;
            Ok([remarks, self.copy_system_tables(session, inventory).await?].concat())
        }
        .await;
        if self.job.copies_system_tables {
            session.execute(&format!("DROP DATABASE {control}")).await?;
        }
        loaded
    }
}

pub(super) async fn drop_programs(
    session: &mut RestoreSession,
    programs: &[(String, ObjectKey)],
) -> Result<(), ChangeFailure> {
    for (database, key) in programs {
        let drop = format!(
            "DROP {} IF EXISTS {}",
            key.kind.keyword(),
            quote_name(&key.name)
        );
        execute_in(&mut session.connection, database, &drop).await?;
    }
    Ok(())
}
