//! The steps of a restore directly into the live databases.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write as _;
use std::path::Path;

use futures::future::try_join_all;

use api::PodRef;
use api::sql::connection::SqlConnection;
use api::writes::ChangeFailure;
use diagnose::backup::source::CatchUpTarget;
use diagnose::copy::pause::set_read_only_transactions_sql;
use model::backup::{BackupDescription, BackupFileInfo};
use model::cluster::member_lookup::galera_state_of;
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;
use observe::backup::schemas::ServerSchemas;
use plan::engine::decision::action_results::PreRestoreDump;
use plan::engine::decision::staged_restore::RestoreStepResult;
use plan::lifecycle::task::Task;
use plan::operations::restore::in_place::InPlaceRestore;
use plan::operations::restore::in_place::revert::SparedObjects;
use plan::operations::restore::logical::affected_tables::AffectedTables;
use plan::operations::restore::logical::job::{RestoreInputs, RestoreJob};
use plan::operations::restore::logical::scope::{RestoreScope, RestoreSelection};
use plan::operations::restore::logical::survey::PreRestoreState;
use plan::operations::restore::logical::write_counts::CountedSessions;
use sql::dump::DumpReadOptions;
use sql::dump::inventory::ObjectKey;
use sql::dump::meaning::ObjectKind;
use sql::quote::{quote_qualified_name, quote_string};
use sql::statement::database_name::is_database_name;

use crate::backup::loader::LoadError;
use crate::backup::storage::local::PartialFile;
use crate::backup::{BackupTask, read_enabled_events, read_server_contents};
use crate::executor::StepExecutor;
use crate::executor::handover::{SavedTables, UnsharedTables};
use crate::executor::server::{execute_idempotent, make_read_only, make_writable};

use super::blockers::free_tables;
use super::encryption::{decrypt_file, read_key_of};
use super::live_load::drop_programs;
use super::new_database::drop_unused_database;
use super::session::RestoreSession;
use super::survey::{read_database_objects, survey_cluster};
use super::writers::{ALLOW_WRITES_SQL, ensure_no_writer, read_write_counts};
use super::{RestoreStepError, scan_unchanged_dump};

impl StepExecutor<'_> {
    /// The servers on which the operation sets `tx_read_only`, if it does that.
    fn servers_with_tx_read_only(&self) -> Option<&BTreeSet<Ordinal>> {
        let restore = self.in_place_restore()?;
        restore
            .stops_privileged_writers
            .then_some(&restore.originally_writable_servers)
    }

    pub(super) fn in_place_restore(&self) -> Option<&InPlaceRestore> {
        match &self.operation_details {
            Some(Task::InPlaceRestore(restore)) => Some(restore),
            _ => None,
        }
    }

    fn in_place_job(&self) -> Option<&RestoreJob> {
        self.in_place_restore()?.job.as_ref()
    }

    pub(super) async fn allow_writes(
        &self,
        session: &mut SqlConnection,
    ) -> Result<(), ChangeFailure> {
        if self.servers_with_tx_read_only().is_some() {
            session.execute(ALLOW_WRITES_SQL).await?;
        }
        Ok(())
    }

    /// Makes all `ordinals` read-only or writable, at the same time.
    pub(crate) async fn set_read_only_on_members(
        &self,
        snapshot: &Snapshot,
        ordinals: &[Ordinal],
        read_only: bool,
    ) -> Result<(), ChangeFailure> {
        let set_on_member = async |ordinal: &Ordinal| {
            let pod = PodRef::for_member(snapshot, *ordinal);
            if read_only {
                make_read_only(self.api, &pod).await
            } else {
                if self.servers_with_tx_read_only().is_some() {
                    execute_idempotent(self.api, &pod, &[set_read_only_transactions_sql(false)])
                        .await?;
                }
                make_writable(self.api, &pod).await
            }
        };
        try_join_all(ordinals.iter().map(set_on_member))
            .await
            .map(drop)
    }

    /// Stops the remaining writers, and dumps those of the databases in `names` that exist to a file.
    pub(crate) async fn save_databases(
        &self,
        snapshot: &Snapshot,
        ordinal: Ordinal,
        names: &[String],
        file: &str,
    ) -> Result<PreRestoreDump, ChangeFailure> {
        self.saved_tables.take();
        for member in self.servers_with_tx_read_only().into_iter().flatten() {
            let pod = PodRef::for_member(snapshot, *member);
            execute_idempotent(self.api, &pod, &[set_read_only_transactions_sql(true)]).await?;
        }

        let pod = PodRef::for_member(snapshot, ordinal);
        let task = self.prepare_save(snapshot, ordinal, names).await?;
        let databases = &task.contents.databases;
        let is_galera = galera_state_of(snapshot, ordinal).is_some();
        let mut session = if is_galera {
            RestoreSession::open_caught_up(self.api, &pod).await?
        } else {
            RestoreSession::open(self.api, &pod).await?
        };
        let write_counts =
            Some(read_write_counts(&mut session.connection, CountedSessions::All).await?);
        let restore = self.in_place_restore();
        if !databases.is_empty() && restore.is_some_and(|it| it.should_watch_for_writers(is_galera))
        {
            ensure_no_writer(&mut session, names).await?;
        }
        let unshared = UnsharedTables::find(self.api, (snapshot, ordinal), names).await?;
        let save_member = async |member, file: &str| {
            save_to(&self.prepare_save(snapshot, member, names).await?, file)
                .await
                .map(drop)
        };
        let omissions = unshared.save_members(snapshot, file, save_member).await?;
        if databases.is_empty() {
            self.saved_tables.set(SavedTables {
                write_counts,
                unshared,
                ..SavedTables::default()
            });
            return Ok(PreRestoreDump {
                file_info: None,
                databases: Vec::new(),
                omissions,
            });
        }

        let should_lock =
            !is_galera && restore.is_some_and(InPlaceRestore::should_lock_during_save);

        let (saved, mut backup) = SavedTables::around(
            (self.api, &pod),
            &mut session,
            databases,
            should_lock,
            Box::pin(save_to(&task, file)),
        )
        .await?;
        if backup.is_incomplete
            && save_invalid_views(&mut session, names, &format!("{file}.views")).await?
        {
            backup.omissions.push(format!(
                "the queries of invalid views, which are in {file}.views"
            ));
        }
        self.saved_tables.set(SavedTables {
            write_counts,
            unshared,
            ..saved
        });
        Ok(PreRestoreDump {
            file_info: Some(backup.file),
            databases: databases.iter().map(|it| it.name.clone()).collect(),
            omissions: [backup.omissions, omissions].concat(),
        })
    }

    async fn prepare_save<'a>(
        &'a self,
        snapshot: &'a Snapshot,
        member: Ordinal,
        names: &[String],
    ) -> Result<BackupTask<'a>, ChangeFailure> {
        let mut task = BackupTask::for_member(self.api, snapshot, member, self.clock)
            .map_err(|why| ChangeFailure::Rejected(why.to_string()))?;
        task.contents = read_server_contents(self.api, &task.pod, &CatchUpTarget::Nothing).await?;
        task.contents
            .databases
            .retain(|it| names.contains(&it.name));
        task.contents
            .set_enabled_events(read_enabled_events(self.api, snapshot).await);
        task.contents.has_only_replaced_tables = true;
        task.options.has_no_concurrent_writes = true;
        task.options.other_members.clear();
        task.key = read_key_of(self.api, self.in_place_job()).await?;
        Ok(task)
    }

    /// Drops databases, and loads a dump into the live databases of one server. The other servers
    /// follow by replication.
    pub(crate) async fn load_dump_in_place(
        &self,
        snapshot: &Snapshot,
        ordinal: Ordinal,
        (file, dump): (&str, Option<&BackupFileInfo>),
        expected_databases: &[String],
        databases_to_drop: &[String],
    ) -> Result<RestoreStepResult, ChangeFailure> {
        let job_of_saved_dump = self.in_place_job().filter(|job| job.dump_path != file);
        let clear_copy = match (dump, read_key_of(self.api, job_of_saved_dump).await?) {
            (Some(saved), Some(key)) => Some(decrypt_file(&key, file, saved).await?),
            _ => None,
        };
        let (file, dump) = match &clear_copy {
            Some((copy, clear)) => (copy.path().to_str().unwrap_or(file), Some(clear)),
            None => (file, dump),
        };

        let pod = PodRef::for_member(snapshot, ordinal);
        let mut session = RestoreSession::open(self.api, &pod).await?;
        self.allow_writes(&mut session.connection).await?;
        let outcome = self
            .drop_and_load(
                &mut session,
                (snapshot, ordinal),
                (file, dump),
                expected_databases,
                databases_to_drop,
            )
            .await;
        session.report_side_notes(match outcome {
            Err(error @ (RestoreStepError::UnsavedWrite(_) | RestoreStepError::OtherWriter))
                if self
                    .in_place_restore()
                    .is_some_and(InPlaceRestore::can_handle_outdated_save) =>
            {
                Ok(RestoreStepResult::SaveOutdated(error.to_string()))
            }
            other => other.map_err(ChangeFailure::from),
        })
    }

    async fn confine_revert(
        &self,
        session: &mut RestoreSession,
        snapshot: &Snapshot,
        revert: &mut RestoreInputs,
    ) -> Result<Option<SparedObjects>, ChangeFailure> {
        let mut live = BTreeMap::new();
        for database in &revert.scope.databases {
            let name = &database.name_on_cluster;
            live.insert(name.clone(), read_database_objects(session, name).await?);
        }
        Ok(self
            .in_place_restore()
            .map(|it| it.confine_revert(revert, &live, &snapshot.target.name)))
    }

    async fn drop_and_load(
        &self,
        session: &mut RestoreSession,
        (snapshot, ordinal): (&Snapshot, Ordinal),
        (file, dump): (&str, Option<&BackupFileInfo>),
        expected_databases: &[String],
        databases_to_drop: &[String],
    ) -> Result<RestoreStepResult, RestoreStepError> {
        let mut saved = self.saved_tables.take();
        let pod = PodRef::for_member(snapshot, ordinal);
        let survey = survey_cluster(self.api, snapshot, ordinal, &[], false).await?;

        // The journal of an earlier release may name folders that are not databases.
        for name in databases_to_drop
            .iter()
            .filter(|name| survey.databases.contains_key(*name))
        {
            let mut tables = AffectedTables::default();
            let objects = read_database_objects(session, name).await?;
            tables.add_all(name, &objects);
            tables.diverged.extend(
                saved
                    .unshared
                    .missing
                    .iter()
                    .filter(|it| it.0 == *name)
                    .cloned(),
            );
            self.drop_saved_tables(session, (snapshot, ordinal), &mut saved, &tables)
                .await?;
            free_tables(session, snapshot, ordinal, &tables.with_views()).await?;
            let programs = objects
                .into_keys()
                .filter(|it| !matches!(it.kind, ObjectKind::Table | ObjectKind::Trigger));
            drop_programs(
                session,
                &Vec::from_iter(programs.map(|it| (name.clone(), it))),
            )
            .await?;
            if let Some(table) = session.list_tables(name).await?.pop() {
                return Err(RestoreStepError::UnsavedWrite(format!("{name}.{table}")));
            }
            drop_unused_database(self.api, (snapshot, ordinal), session, name).await?;
        }

        // An interrupted load has left its temporary settings behind.
        let first_job = self.in_place_job();
        let Some(dump) = dump else {
            return Ok(RestoreStepResult::Done(match first_job {
                Some(job) => {
                    self.restorer(snapshot, ordinal, job)
                        .revert_settings(session)
                        .await?
                }
                None => Vec::new(),
            }));
        };
        let planned_job = first_job.filter(|job| job.dump_path == file);
        let mut remarks = Vec::new();
        let job = if let Some(job) = planned_job {
            job.clone()
        } else {
            let mut inputs = read_own_dump((file, dump), survey).await?;
            match self.confine_revert(session, snapshot, &mut inputs).await? {
                Some(SparedObjects::MustBeLoaded(reach)) => {
                    return Ok(RestoreStepResult::WiderRevertNeeded(reach));
                }
                Some(SparedObjects::SomeDropped(remark)) => remarks.push(remark),
                Some(SparedObjects::Exist) | None => {}
            }
            let mut job = RestoreJob::new(&inputs, snapshot, ordinal);
            job.accounts_to_create.clear();
            job.temporary_settings.extend(
                first_job
                    .iter()
                    .flat_map(|it| it.temporary_settings.clone()),
            );
            job
        };

        if planned_job.is_some()
            && self
                .in_place_restore()
                .is_some_and(|it| !it.tolerates_writers)
        {
            saved.admit_writers().await;
        }
        let restorer = self.restorer(snapshot, ordinal, &job);
        // The plugin's own dumps overwrite nothing.
        let is_guarded = planned_job.is_some()
            && self
                .in_place_restore()
                .is_some_and(|it| !it.ignores_writers);
        saved.write_counts.take_if(|_| !is_guarded);
        match restorer.load_in_place(self, session, saved).await {
            Err(RestoreStepError::LoadFailed(error @ LoadError::Rejected { .. }))
                if planned_job.is_some()
                    && self
                        .in_place_restore()
                        .is_some_and(InPlaceRestore::can_revert_without_loss) =>
            {
                return Ok(RestoreStepResult::StatementRejected(error.to_string()));
            }
            loaded => remarks.extend(loaded?),
        }

        if planned_job.is_some() {
            let inventory = restorer.load_inventory().await?;
            let is_restored = |(database, table): &(String, String)| {
                let key = ObjectKey::table(table);
                job.scope.restored_as(database).is_some_and(|restored| {
                    let dumped = inventory.object(&restored.name_in_dump, &key);
                    dumped.is_some_and(|object| object.is_created)
                        && restored.replaces_object(&key, &inventory)
                })
            };
            remarks.extend(restorer.describe_orphans(session, is_restored).await?);
        }

        let schemas = ServerSchemas::read(self.api, &pod, &mut session.connection).await?;
        let is_expected = |name: &&String| planned_job.is_none() && is_database_name(name);
        match expected_databases
            .iter()
            .filter(is_expected)
            .find(|name| !schemas.contains(name))
        {
            None => Ok(RestoreStepResult::Done(remarks)),
            Some(missing) => Err(ChangeFailure::Rejected(format!(
                "{} has no database {missing} after the dump was loaded",
                pod.name
            ))
            .into()),
        }
    }
}

/// Prepares the load of a dump made by this plugin: the saved databases, or the backup of a restore
/// that an older release has begun.
async fn read_own_dump(
    (file, dump): (&str, &BackupFileInfo),
    pre_restore_state: PreRestoreState,
) -> Result<RestoreInputs, RestoreStepError> {
    let read_options = DumpReadOptions::default();
    let inventory = scan_unchanged_dump(file, dump, &read_options).await?;
    let selection = RestoreSelection::default();
    let scope = RestoreScope::new("unused", &selection, &inventory, &pre_restore_state)
        .map_err(|error| ChangeFailure::Rejected(format!("{file} cannot be loaded: {error}")))?;
    Ok(RestoreInputs {
        dump_path: file.to_owned(),
        dump: dump.clone(),
        read_options,
        inventory,
        is_new_installation: false,
        later_time_note: None,
        pre_restore_state,
        selection,
        scope,
    })
}

async fn save_to(task: &BackupTask<'_>, file: &str) -> Result<BackupDescription, ChangeFailure> {
    let created = task.create_local_file(Path::new(file), |_| {}).await;
    created.map_err(|error| ChangeFailure::Rejected(error.to_string()))
}

/// No server would create them from a dump. Returns whether there are any.
async fn save_invalid_views(
    session: &mut RestoreSession,
    databases: &[String],
    file: &str,
) -> Result<bool, ChangeFailure> {
    let mut text = String::new();
    for database in databases {
        let query = format!(
            "SELECT TABLE_NAME, VIEW_DEFINITION FROM information_schema.VIEWS WHERE TABLE_SCHEMA = {0} \
             AND BINARY TABLE_NAME NOT IN (SELECT TABLE_NAME FROM information_schema.COLUMNS WHERE TABLE_SCHEMA = {0})",
            quote_string(database)
        );
        for [name, select] in session.query_rows(&query).await? {
            let name = quote_qualified_name(database, &name);
            text += &format!("CREATE VIEW {name} AS {select};\n");
        }
    }
    if text.is_empty() {
        return Ok(false);
    }
    let written = PartialFile::create(Path::new(file)).and_then(|mut part| {
        part.file.write_all(text.as_bytes())?;
        part.commit()
    });
    written.map_err(|why| ChangeFailure::Rejected(format!("{file} cannot be written: {why}")))?;
    Ok(true)
}
