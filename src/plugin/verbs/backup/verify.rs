//! The `backup verify` command.

pub mod args;
mod foreign_dump;

use std::time::Instant;

use api::permission::MayBeForbidden as _;
use api::process::{Process, run_async};
use diagnose::backup::databases::select_databases;
use execute::backup::storage::Storage;
use execute::backup::storage::pvc::PvcStorage;
use execute::backup::temporary_server::{TableCheckResult, TemporaryServer, TemporaryServerError};
use model::backup::place::BackupLocation;
use model::backup::{BackupContents, BackupCreationMethod, BackupDescription, Database};
use model::failure::{Exit, Failure};

use self::args::{BackupVerifyArgs, VerifyLevel};
use super::screen::{StoredBackup, TestRestoreResult};
use crate::common::backup::accessible::{AccessibleBackup, unusable_backup_failure};
use crate::common::backup::cluster::ClusterHandle;
use crate::common::backup::storages::{StorageAccess, StorageOpener, single_backup_path};
use crate::common::context::CommandContext;
use crate::flags::backup::HelperPodArgs;
use crate::flags::global::GlobalArgs;
use crate::output::Printer;
use crate::output::transfer::ExpectedSize;

/// Runs `backup verify`.
pub fn run_backup_verify(
    args: &BackupVerifyArgs,
    context: &mut CommandContext,
) -> Result<Exit, Failure> {
    let CommandContext {
        global,
        process,
        printer,
    } = context;
    let checked = match args.level {
        VerifyLevel::Checksum => run_async(false, verify_checksum(global, args, process, printer)),
        VerifyLevel::Prepare | VerifyLevel::Start => {
            run_async(false, verify_by_restoring(global, args, process, printer))
        }
    };
    let backup = checked?;
    Ok(printer.print_result(&backup))
}

async fn verify_checksum(
    global: &GlobalArgs,
    args: &BackupVerifyArgs,
    process: &Process,
    printer: &mut Printer,
) -> Result<StoredBackup, Failure> {
    let storages = StorageOpener::new(global, &args.helper_pod, process);
    let place = &storages.resolve_backup(&args.file).await?;
    let no_checksum_error = || {
        Failure::unobserved(format!("{place} has no checksum to compare"))
            .with_hint("add --level start")
    };
    if matches!(place, BackupLocation::Snapshot(_)) {
        return Err(no_checksum_error());
    }

    let path = single_backup_path(place)?;
    let checking = async |storage: &dyn Storage| {
        let file = storage.require_file(&path).await?;
        let mut report_bytes =
            printer.transfer_progress_reporter(ExpectedSize::Approximate(file.size_bytes));
        let (backup, key) = if args.decrypt_with.is_some() {
            storages.describe_with_key(storage, place).await?
        } else {
            // Without its Secret, the checksum still shows that the file is whole.
            (
                storage.describe_backup(&path).await?,
                storages
                    .key_for(place, file.description.as_ref())
                    .await
                    .ok()
                    .flatten(),
            )
        };
        if backup.file.sha256.is_some() {
            let checksum = match &key {
                Some(key) => {
                    key.read_file(storage, &path, std::io::sink(), &mut report_bytes)
                        .await?
                        .stored
                }
                None => storage.compute_checksum(&path, &mut report_bytes).await?,
            };
            checksum.ensure_matches(&storage.display_name(&path), &backup)?;
        }
        let is_complete = backup.file.sha256.is_some()
            || backup.method == BackupCreationMethod::Logical
                && foreign_dump::check_dump_is_complete(
                    storage,
                    place,
                    &file,
                    key.as_ref(),
                    report_bytes,
                )
                .await?;
        Ok(is_complete.then(|| StoredBackup::new(place, &backup)))
    };

    let checked = storages
        .with_storage(place, StorageAccess::Read, checking)
        .await?;
    if checked.as_ref().is_some_and(|it| it.encryption.is_some()) && args.decrypt_with.is_none() {
        printer.print_progress("to test your copy of the key too, add --decrypt-with FILE");
    }
    checked.ok_or_else(no_checksum_error)
}

async fn verify_by_restoring(
    global: &GlobalArgs,
    args: &BackupVerifyArgs,
    process: &Process,
    printer: &mut Printer,
) -> Result<StoredBackup, Failure> {
    let storages = StorageOpener::new(global, &args.helper_pod, process);
    let source = AccessibleBackup::prepare(&args.file, &storages, printer).await?;
    let cluster = ClusterHandle::find(
        global,
        args.helper_pod.like.as_ref(),
        source.origin_cluster_name(),
        process,
    )
    .await?;

    let should_start_server = args.level == VerifyLevel::Start;
    let validate = |backup: &BackupDescription| match backup.method {
        method if should_start_server || method == BackupCreationMethod::Physical => Ok(()),
        _ => Err(
            Failure::usage("only a backup of mariadb-backup can be prepared")
                .with_hint("use --level start"),
        ),
    };

    let checking = async |server: &TemporaryServer, backup: &BackupDescription, _: &mut Printer| {
        if !should_start_server {
            return Ok(None);
        }

        let table_check = server
            .check_tables()
            .await
            .map_err(|error| unusable_backup_failure(error.to_string()))?;
        let actual = server
            .read_contents()
            .await
            .map_err(|error| unusable_backup_failure(error.to_string()))?;
        if let Some(problem) = describe_missing_database(&backup.contents, &actual) {
            return Err(unusable_backup_failure(problem));
        }
        let rejected_views = server
            .loaded_dump
            .get()
            .into_iter()
            .flat_map(|it| &it.rejected_views);
        Ok(Some((
            table_check,
            select_databases(actual.databases, &[], "the backup")?,
            rejected_views.map(|view| view.name.to_string()).collect(),
        )))
    };

    let (backup, duration_seconds, check_result) = TemporaryServerRestore {
        backup: &source,
        should_start_server,
        default_database: None,
        validate_description: &validate,
    }
    .run(&cluster, &args.helper_pod, printer, checking)
    .await?;

    let report = StoredBackup::new(&args.file, &backup);
    Ok(match check_result {
        Some((
            TableCheckResult {
                table_count,
                row_count,
                position,
            },
            databases,
            untested_views,
        )) => StoredBackup {
            untested_views,
            databases,
            test_restore: Some(TestRestoreResult {
                duration_seconds,
                table_count,
                row_count: row_count.to_string(),
                position,
            }),
            ..report
        },
        None => StoredBackup {
            prepare_duration_seconds: Some(duration_seconds),
            ..report
        },
    })
}

/// A restore of a backup on a temporary server in a helper pod.
pub(super) struct TemporaryServerRestore<'a> {
    pub backup: &'a AccessibleBackup,
    /// Whether to start a server on the restored files. If not, the backup is only unpacked and
    /// prepared.
    pub should_start_server: bool,
    /// The database into which a dump is loaded if the dump does not name one.
    pub default_database: Option<&'a str>,
    /// A callback that rejects the backup if its description shows that the command cannot use it.
    pub validate_description: &'a dyn Fn(&BackupDescription) -> Result<(), Failure>,
}

impl TemporaryServerRestore<'_> {
    /// Restores the backup on a temporary server, and runs `work` with that server. Returns the
    /// backup's description, the duration of the restore in seconds, and the result of `work`.
    pub(super) async fn run<T>(
        self,
        cluster: &ClusterHandle<'_>,
        helper_args: &HelperPodArgs,
        printer: &mut Printer,
        work: impl AsyncFnOnce(&TemporaryServer, &BackupDescription, &mut Printer) -> Result<T, Failure>,
    ) -> Result<(BackupDescription, u64, T), Failure> {
        let place = &self.backup.readable_location;
        let backup = self.backup.describe(cluster).await?;
        (self.validate_description)(&backup)?;

        printer.print_progress(&format!(
            "starting a helper pod like those of {}",
            cluster.target.name
        ));
        let helper = cluster
            .temporary_server_helper(place, &backup, helper_args.image.as_deref())
            .await?;
        let restore_and_work = |pod| async {
            let mut server = TemporaryServer::new(&cluster.api, pod)?;
            if let Some(name) = self.default_database {
                name.clone_into(&mut server.default_database);
            }
            if let BackupLocation::Pvc(on_pvc) = place {
                let store = PvcStorage::for_reading(&cluster.api, server.pod.clone())
                    .with_pvc_name(&on_pvc.pvc_name);
                store.verify_backup(&place.path(), &mut |_| {}).await?;
            }

            printer.print_progress(&format!(
                "restoring {}, as of {}",
                backup.describe_databases(),
                backup.as_of()
            ));
            let started_at = Instant::now();
            let restore_result = if self.should_start_server {
                server.start(&backup, place).await
            } else {
                server.prepare_physical_backup(&backup, place).await
            };
            restore_result
                .map_err(|error| explain_restore_error(&error, &backup, &cluster.target.name))?;

            for remark in server.notes_on_loaded_dump() {
                printer.print_progress(&remark);
            }
            Ok((
                started_at.elapsed().as_secs(),
                work(&server, &backup, printer).await?,
            ))
        };

        let (seconds, result) = cluster
            .run_in_helper_pod(helper, helper_args, restore_and_work)
            .await?;
        Ok((backup, seconds, result))
    }
}

/// Builds the failure for a backup that a temporary server could not restore. Its hint warns
/// against relying on the backup, except if the backup only needs to be converted, or if a
/// permission is missing.
fn explain_restore_error(
    error: &TemporaryServerError,
    backup: &BackupDescription,
    cluster_name: &str,
) -> Failure {
    if error.needs_conversion() || error.missing_permission().is_some() {
        return error.to_failure();
    }

    let version = backup.origin.as_ref().map_or_else(String::new, |origin| {
        format!(" ({})", origin.server_version)
    });
    Failure::other(error.to_string()).with_hint(format!(
        "if {cluster_name} runs another series than the backup{version}, name an image of that \
         series with --image; otherwise do not rely on this backup"
    ))
}

/// Returns an error message if a database in `expected` is missing from `actual`. Tables are not
/// compared, because clients may have created or dropped some during the backup. Databases without
/// tables are ignored, because older plugin releases also listed plain folders as databases.
fn describe_missing_database(expected: &BackupContents, actual: &BackupContents) -> Option<String> {
    let is_present = |database: &&Database| {
        actual
            .databases
            .iter()
            .any(|found| found.name == database.name)
    };

    expected
        .databases
        .iter()
        .find(|database| database.table_count > 0 && !is_present(database))
        .map(|database| format!("the backup has no database {}", database.name))
}
