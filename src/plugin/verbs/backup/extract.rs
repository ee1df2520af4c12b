//! The `backup extract` command.

pub mod args;

use std::path::Path;
use std::time::Duration;

use jiff::Timestamp;

use api::permission::MayBeForbidden;
use api::process::run_async;
use diagnose::backup::databases::select_databases;
use diagnose::backup::extract::is_own_dump;
use diagnose::backup::logs::scope::BackupScope;
use diagnose::backup::saved_accounts::AccountScope;
use execute::backup::local_dump::StoredDumpExtraction;
use execute::backup::logs::TransactionsToReplay;
use execute::backup::storage::Storage;
use execute::backup::storage::stream::StreamWriter;
use execute::backup::temporary_server::TemporaryServer;
use execute::backup::{BackupTask, DumpOptions};
use model::backup::encryption::EncryptionFormat;
use model::backup::place::BackupLocation;
use model::backup::{BackupCreationMethod, BackupDescription, join_database_names};
use model::failure::{Exit, Failure};

use self::args::BackupExtractArgs;
use crate::common::backup::accessible::AccessibleBackup;
use crate::common::backup::cluster::ClusterHandle;
use crate::common::backup::new_file::ensure_can_create_backup;
use crate::common::backup::storages::{StorageAccess, StorageOpener, single_backup_path};
use crate::common::backup::test_restore::TemporaryServerRestore;
use crate::common::context::CommandContext;
use crate::flags::backup::HelperPodArgs;
use crate::output::Printer;
use crate::output::transfer::{ExpectedSize, report_transfer};

/// Runs `backup extract`.
pub fn run_backup_extract(
    args: &BackupExtractArgs,
    context: &mut CommandContext,
) -> Result<Exit, Failure> {
    let CommandContext {
        global,
        process,
        printer,
    } = context;
    let work = async {
        if EncryptionFormat::from_file_name(&args.to.to_string_lossy()).is_some() {
            let message = "that is the name of an encrypted file, and an extract is not encrypted";
            return Err(Failure::usage(message).with_hint("end the name with .zst, .gz or .sql"));
        }
        ensure_can_create_backup(&BackupLocation::Local(args.to.clone()))?;
        let storages = StorageOpener::new(global, &args.helper_pod, process);
        let file = storages
            .resolve_backup_until(&args.file, args.to_time)
            .await?;
        if args.decrypt_with.is_some() || EncryptionFormat::from_file_name(&file.path()).is_some() {
            printer.print_progress(&format!("{} will not be encrypted", args.to.display()));
        }
        let asks_for_server = args.to_time.is_some() || args.helper_pod.image.is_some();
        if !asks_for_server
            && !matches!(file, BackupLocation::Snapshot(_))
            && let Some(extract) =
                Box::pin(extract_from_own_dump(args, &file, &storages, printer)).await?
        {
            return Ok(extract);
        }

        let source = AccessibleBackup::prepare(&file, &storages, printer).await?;
        let cluster = ClusterHandle::find(
            global,
            args.helper_pod.like.as_ref(),
            source.origin_cluster_name(),
            process,
        )
        .await?;
        let extraction = DumpExtraction {
            backup: &source,
            output_path: &args.to,
            recovery_target_time: args.to_time,
            databases: &args.database,
        };
        extraction
            .run(&cluster, &args.helper_pod, global.pod_timeout, printer)
            .await
    };

    let backup = run_async(false, work)?;
    Ok(printer.show_new_backup(&BackupLocation::Local(args.to.clone()), &backup))
}

/// Returns `None` for any other backup, which needs a server.
async fn extract_from_own_dump(
    args: &BackupExtractArgs,
    place: &BackupLocation,
    storages: &StorageOpener<'_>,
    printer: &mut Printer,
) -> Result<Option<BackupDescription>, Failure> {
    let path = single_backup_path(place)?;
    let extracting = async |storage: &dyn Storage| {
        let stored = storage.require_file(&path).await?;
        if stored.description.is_none() {
            printer.print_progress(&format!(
                "{place} has no description (.json) beside it, so a temporary server has to load it"
            ));
        }
        let Some(backup) = stored.description.filter(is_own_dump) else {
            return Ok(None);
        };
        let key = storages.key_for(place, Some(&backup)).await?;
        let available = backup.contents.databases.clone();
        let extraction = StoredDumpExtraction {
            storage,
            path: &path,
            backup: &backup,
            key: key.as_ref(),
            requested: &args.database,
            databases: select_databases(available, &args.database, "the backup")?,
        };

        let stdout = (args.to == Path::new("-")).then(|| printer.take_stdout());
        let report_bytes = report_transfer(ExpectedSize::Approximate(stored.size_bytes));
        Ok(Some(match stdout {
            Some(stdout) => extraction.stream_to(stdout, report_bytes).await?,
            None => extraction.create_local_file(&args.to, report_bytes).await?,
        }))
    };
    storages
        .with_storage(place, StorageAccess::Read, extracting)
        .await
}

/// A request to turn a backup, or some of its databases, into a dump.
pub struct DumpExtraction<'a> {
    pub backup: &'a AccessibleBackup,
    pub output_path: &'a Path,
    pub recovery_target_time: Option<Timestamp>,
    /// The databases to extract. If this is empty, all are extracted.
    pub databases: &'a [String],
}

impl DumpExtraction<'_> {
    pub async fn run(
        self,
        cluster: &ClusterHandle<'_>,
        helper_args: &HelperPodArgs,
        pod_timeout: Duration,
        printer: &mut Printer,
    ) -> Result<BackupDescription, Failure> {
        let changes = match self.recovery_target_time {
            Some(until) => Some((
                until,
                Box::pin(cluster.collect_binlog_changes_until(
                    &self.backup.original_location,
                    until,
                    helper_args,
                    pod_timeout,
                    printer,
                ))
                .await?,
            )),
            None => None,
        };

        let dump_from_server = async |server: &TemporaryServer,
                                      backup: &BackupDescription,
                                      printer: &mut Printer| {
            let as_of = match &changes {
                Some((until, changes)) => (
                    *until,
                    Some(apply_binlog_changes(server, changes, printer).await?),
                ),
                None => (backup.as_of(), backup.gtid.clone()),
            };

            let mut contents = server
                .read_contents()
                .await
                .map_err(|error| error.to_failure())?;
            contents.databases =
                select_databases(contents.databases, self.databases, "the backup")?;
            contents.has_all_databases = Some(
                self.databases.is_empty()
                    && BackupScope::from_backup(backup).has_all_user_databases(),
            );
            contents.events.clone_from(&backup.contents.events);
            contents
                .qualified_events
                .clone_from(&backup.contents.qualified_events);
            contents.forget_events_of_other_databases();
            contents
                .data_directories
                .clone_from(&backup.contents.data_directories);
            contents.server_settings = changes
                .as_ref()
                .and_then(|(_, it)| it.settings.last())
                .or(backup.contents.server_settings.as_ref())
                .cloned();

            let names: Vec<&str> = contents
                .databases
                .iter()
                .map(|database| database.name.as_str())
                .collect();
            printer.print_progress(&format!(
                "dumping {} from the temporary server to {}",
                join_database_names(&names),
                self.output_path.display()
            ));

            let stdout = (self.output_path == Path::new("-")).then(|| printer.take_stdout());
            let report_bytes = report_transfer(ExpectedSize::Uncompressed(contents.data_bytes()));
            let loaded = server.loaded_dump.get();
            let task = BackupTask {
                key: None,
                api: server.api(),
                pod: server.pod.clone(),
                member: None,
                method: BackupCreationMethod::Logical,
                has_binlog: false,
                contents,
                options: DumpOptions {
                    accounts_to_include: AccountScope::for_databases(self.databases),
                    has_no_concurrent_writes: true,
                    is_partial: loaded.is_some_and(|loaded| !loaded.drops_databases),
                    extra_views: loaded
                        .map_or_else(Vec::new, |loaded| loaded.rejected_views.clone()),
                    omissions_of_original_backup: backup.omissions.clone(),
                    is_original_backup_incomplete: backup.is_incomplete,
                    ..DumpOptions::default()
                },
                origin: backup.origin.clone(),
                galera_position: backup.galera_position,
                data_time_and_gtid: Some(as_of),
                clock: cluster.process.clock,
            };

            if let Some(stdout) = stdout {
                return Ok(task.stream_to(StreamWriter(stdout), report_bytes).await?);
            }
            task.create_local_file(self.output_path, report_bytes)
                .await
                .map_err(|error| error.to_failure())
        };

        let (_, _, extracted_backup) = TemporaryServerRestore {
            backup: self.backup,
            should_start_server: true,
            default_database: self.databases.first().map(String::as_str),
            successor_image: None,
            validate_description: &|_| Ok(()),
        }
        .run(cluster, helper_args, printer, dump_from_server)
        .await?;
        Ok(extracted_backup)
    }
}

/// Applies transactions from binary logs to the temporary server, and returns the GTID position
/// that it has reached.
async fn apply_binlog_changes(
    server: &TemporaryServer,
    changes: &TransactionsToReplay,
    printer: &mut Printer,
) -> Result<String, Failure> {
    printer.print_progress("applying the changes from the binary logs");
    server.replay_changes(changes).await.map_err(|error| {
        error
            .to_failure()
            .with_hint("choose an earlier time or another backup, or leave out --to-time")
    })?;
    Ok(changes.history.position.to_string())
}
