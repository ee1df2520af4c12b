//! The steps of a logical restore.

mod blockers;
mod capture;
mod catalog;
mod definitions;
mod encryption;
mod in_place;
mod indexes;
pub mod kept_accounts;
mod live_load;
mod new_database;
pub mod operator;
mod orphans;
pub mod other_members;
pub mod physical;
mod save;
mod saved_tables;
mod session;
mod stage;
pub mod survey;
mod swap;
mod swap_checks;
pub mod writers;

use std::fmt::Display;
use std::path::Path;
use std::sync::Arc;

use api::process::Clock;
use api::process::progress::Progress;
use api::writes::ChangeFailure;
use api::{Api, PodRef};
use model::backup::BackupFileInfo;
use model::cluster::member_lookup::responding_server;
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;
use plan::engine::decision::staged_restore::{RestoreStep, RestoreStepResult};
use plan::lifecycle::task::Task;
use plan::operations::restore::in_place::InPlaceRestore;
use plan::operations::restore::logical::job::{
    RestoreJob, TRUST_FUNCTION_CREATORS_VARIABLE, TemporarySetting,
};
use plan::operations::restore::logical::load_plan::{LoadTask, is_large_load, load_program};
use plan::operations::restore::logical::script::LoadTaskTranslator;
use plan::operations::restore::logical::swap::RestoreProgressMarker;
use plan::operations::restore::logical::write_counts::OTHER_WRITER_ADVICE;
use plan::operations::restore::staged::StagedRestore;
use sql::dump::inventory::{DumpInventory, ObjectKey};
use sql::dump::{DumpError, DumpReadOptions, OutgoingStatement};

use crate::client_site::{ClientSite, ClientTarget};
use crate::executor::StepExecutor;
use crate::executor::server::execute_idempotent;

use crate::backup::loader::{InputEncoding, LoadError, count_bytes, load_statements};
use crate::backup::reader::{dump_size_and_sha256, read_dump_with};
use crate::backup::run_in_thread;
use session::{RestoreSession, tables_query};

/// How long a replica may stay at one transaction, such as the build of an index. After that, the
/// setting that was changed to allow the restored stored functions is reverted.
const REPLICA_APPLY_TIMEOUT_SECONDS: u32 = 3600;

/// Why a step of a logical restore did not complete.
#[derive(Debug, thiserror::Error)]
enum RestoreStepError {
    #[error(transparent)]
    LoadFailed(#[from] LoadError),
    #[error("the server rejects {0}")]
    DefinitionsRejected(String),
    #[error("the indexes cannot be built after the rows: {0}")]
    IndexesNotBuilt(String),
    #[error("a request has failed")]
    RequestFailed(ChangeFailure),
    #[error(
        "a client or event has written to {0} since the save, and the load would lose its rows: stop it first"
    )]
    UnsavedWrite(String),
    #[error(
        "a client or event writes to the server, and the file could overwrite its rows: {OTHER_WRITER_ADVICE}"
    )]
    OtherWriter,
}

impl From<ChangeFailure> for RestoreStepError {
    fn from(denied: ChangeFailure) -> Self {
        Self::RequestFailed(denied)
    }
}

impl From<RestoreStepError> for ChangeFailure {
    fn from(error: RestoreStepError) -> Self {
        match error {
            RestoreStepError::RequestFailed(denied) => denied,
            error => Self::Rejected(error.to_string()),
        }
    }
}

/// Runs the steps of a logical restore on the server that receives the dump.
struct Restorer<'a> {
    api: &'a Api,
    snapshot: &'a Snapshot,
    clock: Clock,
    ordinal: Ordinal,
    pod: PodRef,
    job: &'a RestoreJob,
    in_place: Option<&'a InPlaceRestore>,
}

impl StepExecutor<'_> {
    /// Carries out one step of a restore through staging databases.
    pub(crate) async fn run_restore_step(
        &self,
        snapshot: &Snapshot,
        ordinal: Ordinal,
        step: RestoreStep,
    ) -> Result<RestoreStepResult, ChangeFailure> {
        let Some(Task::StagedRestore(restore)) = &self.operation_details else {
            return Err(ChangeFailure::Rejected(
                "the journal describes no restore".to_owned(),
            ));
        };
        let restorer = self.restorer(snapshot, ordinal, &restore.job);

        // Tables may be hidden, so the engine must repeat the step, on another member if necessary.
        let must_continue = restorer.is_galera() && step.swaps_tables();
        let as_repeatable = |why: &dyn Display| ChangeFailure::OutcomeUnknown(why.to_string());

        let mut session = if must_continue {
            let opened = RestoreSession::open_caught_up(self.api, &restorer.pod).await;
            opened.map_err(|failure| match failure {
                ChangeFailure::Forbidden(_) | ChangeFailure::OutcomeUnknown(_) => failure,
                failure => as_repeatable(&failure),
            })?
        } else {
            RestoreSession::open(self.api, &restorer.pod).await?
        };
        let outcome = match restorer.run_step(&mut session, restore, step).await {
            Err(RestoreStepError::LoadFailed(LoadError::Interrupted(why))) if must_continue => {
                Err(as_repeatable(&why))
            }
            Err(RestoreStepError::RequestFailed(why @ ChangeFailure::SqlError { .. }))
                if must_continue =>
            {
                Err(as_repeatable(&why))
            }
            Err(RestoreStepError::LoadFailed(error @ LoadError::Rejected { .. }))
                if step < RestoreStep::DropStagingAfterSuccess && !swap::is_lock_error(&error) =>
            {
                Ok(RestoreStepResult::StatementRejected(
                    restore
                        .job
                        .scope
                        .replace_temporary_database_names(&error.to_string()),
                ))
            }
            Err(RestoreStepError::DefinitionsRejected(list)) => {
                Ok(RestoreStepResult::StatementRejected(
                    restore.job.scope.replace_temporary_database_names(&list),
                ))
            }
            result => result.map_err(ChangeFailure::from),
        };
        session.report_side_notes(outcome)
    }

    fn restorer<'a>(
        &'a self,
        snapshot: &'a Snapshot,
        ordinal: Ordinal,
        job: &'a RestoreJob,
    ) -> Restorer<'a> {
        Restorer {
            api: self.api,
            snapshot,
            clock: self.clock,
            ordinal,
            pod: PodRef::for_member(snapshot, ordinal),
            job,
            in_place: self.in_place_restore(),
        }
    }
}

impl Restorer<'_> {
    fn is_galera(&self) -> bool {
        responding_server(self.snapshot, self.ordinal).is_some_and(|it| it.galera.is_some())
    }

    async fn run_step(
        &self,
        session: &mut RestoreSession,
        restore: &StagedRestore,
        step: RestoreStep,
    ) -> Result<RestoreStepResult, RestoreStepError> {
        use RestoreStep::{
            AppendRows, DropStagingAfterAbort, DropStagingAfterSuccess, LoadIntoStaging,
            SaveReplacedTables, SaveRevertedTables, SwapTables, SwapTablesBack,
        };

        if step.swaps_tables() {
            self.wait_for_earlier_script(session).await?;
        }
        let mut queries = vec![tables_query(&self.job.scope.control_database)];
        if matches!(step, SwapTables | DropStagingAfterSuccess) {
            queries.push(self.swap_records_query());
        }
        session.read_ahead(queries).await?;
        let marker = self.read_progress_marker(session).await?;
        if matches!(
            step,
            LoadIntoStaging | SwapTables | AppendRows | SwapTablesBack
        ) {
            self.set_temporary_settings(|setting| &setting.temporary_value)
                .await?;
        }

        let go_back_to =
            |earlier_step| RestoreStepResult::ContinueAtStep(Some(earlier_step), Vec::new());
        let remarks = match (step, marker) {
            (LoadIntoStaging, Some(_))
            | (SaveRevertedTables, None | Some(RestoreProgressMarker::Staged)) => Vec::new(),
            (SwapTables | SaveReplacedTables | AppendRows, None) => {
                return Ok(go_back_to(LoadIntoStaging));
            }
            // Only an earlier attempt of this step may have dropped the marker.
            (DropStagingAfterSuccess, None) if !restore.is_retrying_final_step => {
                return Ok(go_back_to(LoadIntoStaging));
            }
            (
                SaveReplacedTables | AppendRows | DropStagingAfterSuccess,
                Some(RestoreProgressMarker::Staged),
            ) => {
                return Ok(go_back_to(SwapTables));
            }
            (SaveRevertedTables | DropStagingAfterAbort, Some(RestoreProgressMarker::Swapped)) => {
                return Ok(go_back_to(SwapTablesBack));
            }
            (LoadIntoStaging, None) => {
                self.load_into_staging(session).await.map(|()| Vec::new())?
            }
            (SwapTables, Some(marker)) => return self.swap_tables(session, marker).await,
            (SaveReplacedTables, _) => {
                self.save_replaced_tables(session, &restore.output_file_for_step(step))
                    .await?
            }
            (AppendRows, _) => self.append_rows(session).await?,
            (SwapTablesBack, marker) => self.undo_table_swap(session, marker).await?,
            (SaveRevertedTables, _) => {
                return Ok(self
                    .save_reverted_tables(session, &restore.output_file_for_step(step))
                    .await?);
            }
            (DropStagingAfterSuccess | DropStagingAfterAbort, _) => {
                let mut remarks = Vec::new();
                if step == DropStagingAfterSuccess && marker.is_some() {
                    let records = self.read_swap_records(session).await?;
                    let is_restored = |(database, table): &(String, String)| {
                        records.iter().any(|record| {
                            record.database.name_on_cluster == *database
                                && record.restored_objects.contains(&ObjectKey::table(table))
                        })
                    };
                    remarks = self.describe_orphans(session, is_restored).await?;
                }
                self.drop_scratch_databases(session).await?;
                remarks.extend(self.revert_settings(session).await?);
                remarks
            }
        };

        Ok(RestoreStepResult::Done(remarks))
    }

    /// Reads how far the restore has progressed on the server. Returns `None` if the dump is not
    /// completely loaded yet, or if the restore's temporary databases have been dropped.
    async fn read_progress_marker(
        &self,
        session: &mut RestoreSession,
    ) -> Result<Option<RestoreProgressMarker>, ChangeFailure> {
        let tables = session
            .list_tables(&self.job.scope.control_database)
            .await?;
        let is_present = |marker: &RestoreProgressMarker| {
            tables.iter().any(|table| table == marker.table_name())
        };
        Ok(RestoreProgressMarker::ALL.into_iter().find(is_present))
    }

    /// Returns the list of objects in the dump. A resumed restore no longer has the list, so it
    /// scans the dump file again. That scan fails if the file has changed.
    async fn load_inventory(&self) -> Result<Arc<DumpInventory>, LoadError> {
        let RestoreJob {
            dump_path,
            dump,
            read_options,
            inventory,
            ..
        } = self.job;

        match inventory {
            Some(inventory) => Ok(Arc::clone(inventory)),
            None => scan_unchanged_dump(dump_path, dump, read_options).await,
        }
    }

    /// Runs `work` with a site that has the memory for loading the dump, and with the way to send it there.
    async fn with_load_site<T>(
        &self,
        inventory: &DumpInventory,
        work: impl AsyncFnOnce(&ClientSite, InputEncoding) -> Result<T, RestoreStepError>,
    ) -> Result<T, RestoreStepError> {
        let mut encoding = InputEncoding::Plain;
        if is_large_load(self.job, inventory) {
            let found = InputEncoding::of_container(self.api, &self.pod).await;
            encoding =
                found.map_err(|error| error.into_change_failure("inspecting the container"))?;
        }
        let server = ClientTarget {
            api: self.api,
            snapshot: self.snapshot,
            member: self.ordinal,
            clock: self.clock,
            databases: &[],
        };
        let program = load_program(&self.job.scope, inventory);
        Box::pin(server.with_room_for(program, async |site| work(site, encoding).await))
            .await
            .map_err(ChangeFailure::from)?
    }

    /// Runs the statements of the dump that `pass` selects, followed by `epilogue`, in one session.
    async fn load_part_of_dump(
        &self,
        inventory: &Arc<DumpInventory>,
        pass: LoadTask,
        route: (&ClientSite, InputEncoding),
        progress: Arc<Progress>,
        epilogue: Vec<OutgoingStatement>,
    ) -> Result<(), LoadError> {
        let translator = LoadTaskTranslator::new(self.job, inventory, pass);
        if !pass.reads_rows() {
            let mut script = translator.translate_definitions();
            script.extend(epilogue);
            return self.run_script(script).await;
        }
        self.load_file(translator, route, progress, epilogue).await
    }

    async fn load_file(
        &self,
        translator: LoadTaskTranslator,
        (site, encoding): (&ClientSite, InputEncoding),
        progress: Arc<Progress>,
        epilogue: Vec<OutgoingStatement>,
    ) -> Result<(), LoadError> {
        let statements = read_dump_with(Path::new(&self.job.dump_path), &self.job.read_options)?;
        let script = self
            .loader_prologue()
            .into_iter()
            .map(Ok)
            .chain(count_bytes(translator.translate_file(statements), progress))
            .chain(epilogue.into_iter().map(Ok));
        load_statements(self.api, site, encoding, script).await
    }

    async fn run_script(&self, script: Vec<OutgoingStatement>) -> Result<(), LoadError> {
        // On Galera, half a swap would leave tables hidden.
        let encoding = if self.is_galera() {
            InputEncoding::Whole
        } else {
            InputEncoding::Plain
        };
        load_statements(
            self.api,
            &ClientSite::beside(&self.pod, None),
            encoding,
            script.into_iter().map(Ok),
        )
        .await
    }

    /// Sets each server variable that the restore changes temporarily. `select_value` chooses
    /// between its temporary and its original value. Servers that do not respond are skipped.
    async fn set_temporary_settings(
        &self,
        select_value: impl Fn(&TemporarySetting) -> &String,
    ) -> Result<(), ChangeFailure> {
        for setting in &self.job.temporary_settings {
            let member = self.snapshot.members.get(&setting.ordinal);
            if member.is_some_and(|member| member.server.as_result().is_ok()) {
                let pod = PodRef::for_member(self.snapshot, setting.ordinal);
                let statement = format!("SET GLOBAL {} = {}", setting.name, select_value(setting));
                execute_idempotent(self.api, &pod, &[statement]).await?;
            }
        }
        Ok(())
    }

    /// Reverts the server variables that the restore changed temporarily. It first waits until the
    /// other servers have applied the statements that needed the temporary values.
    async fn revert_settings(
        &self,
        session: &mut RestoreSession,
    ) -> Result<Vec<String>, ChangeFailure> {
        let other_servers_settings = self
            .job
            .temporary_settings
            .iter()
            .filter(|setting| setting.ordinal != self.ordinal);
        let mut remarks = Vec::new();
        for setting in other_servers_settings {
            let pod = PodRef::for_member(self.snapshot, setting.ordinal);
            let member = self.snapshot.members.get(&setting.ordinal);
            let Some(server) = member.and_then(|member| member.server.known()) else {
                remarks.push(format!(
                    "{} does not respond. Unless it restarts, run SET GLOBAL {} = {} there.",
                    pod.name, setting.name, setting.original_value
                ));
                continue;
            };

            let is_applying = server
                .channels
                .iter()
                .all(|it| it.is_running() && it.delay_seconds == 0);
            let has_applied = if server.galera.is_some() {
                execute_idempotent(
                    self.api,
                    &pod,
                    &["SET SESSION wsrep_sync_wait = 1", "SELECT 1"],
                )
                .await
                .is_ok()
            } else if is_applying {
                let position = session.query_value("SELECT @@gtid_binlog_pos").await?;
                let mut replica = RestoreSession::open(self.api, &pod).await?;
                wait_while_applying(&mut replica, &position).await?
            } else {
                false
            };
            if !has_applied && setting.name == TRUST_FUNCTION_CREATORS_VARIABLE {
                remarks.push(format!(
                    "{} has not applied the restore yet. If it stops with error 1418, set {} = ON there, and start its replication.",
                    pod.name, setting.name
                ));
            }
        }

        self.set_temporary_settings(|setting| &setting.original_value)
            .await?;
        Ok(remarks)
    }
}

/// Waits for as long as a replica advances, and returns whether it has reached `position`.
async fn wait_while_applying(
    replica: &mut RestoreSession,
    position: &str,
) -> Result<bool, ChangeFailure> {
    let wait_query =
        format!("SELECT MASTER_GTID_WAIT('{position}', {REPLICA_APPLY_TIMEOUT_SECONDS})");
    let mut previous = None;
    while replica.query_value(&wait_query).await? != "0" {
        let applied = Some(replica.query_value("SELECT @@gtid_slave_pos").await?);
        if applied == previous {
            return Ok(false);
        }
        previous = applied;
    }
    Ok(true)
}

/// Reads a local dump to its end, and returns its inventory, size and checksum.
///
/// # Errors
/// If the file cannot be read, or is incomplete.
pub async fn scan_dump(
    file: &Path,
    options: &DumpReadOptions,
) -> Result<(Arc<DumpInventory>, BackupFileInfo), DumpError> {
    let reader = read_dump_with(file, options)?;
    let file = file.to_owned();
    let checksum_task = run_in_thread(move || dump_size_and_sha256(&file));
    let (inventory, checksum_result) =
        tokio::join!(run_in_thread(|| DumpInventory::scan(reader)), checksum_task);

    let (size_bytes, sha256) =
        checksum_result.map_err(|error| DumpError::Unreadable(error.to_string()))?;
    let dump = BackupFileInfo {
        compression: None,
        size_bytes,
        sha256: Some(sha256),
    };
    Ok((Arc::new(inventory?), dump))
}

/// Scans the dump file of a restore operation. Fails if the file differs from `planned`, the one
/// for which the restore was planned.
async fn scan_unchanged_dump(
    file: &str,
    planned: &BackupFileInfo,
    options: &DumpReadOptions,
) -> Result<Arc<DumpInventory>, LoadError> {
    let (inventory, dump) = scan_dump(Path::new(file), options).await?;
    if dump.sha256 != planned.sha256 {
        return Err(
            DumpError::Unreadable(format!("{file} has changed since the restore began")).into(),
        );
    }
    Ok(inventory)
}
