//! The `backup verify` command.

pub mod args;
mod foreign_dump;

use api::process::{Process, run_async};
use diagnose::backup::databases::select_databases;
use execute::backup::storage::Storage;
use execute::backup::temporary_server::{TableCheckResult, TemporaryServer};
use model::backup::place::BackupLocation;
use model::backup::{BackupContents, BackupCreationMethod, BackupDescription, Database};
use model::failure::{Exit, Failure};

use self::args::{BackupVerifyArgs, VerifyLevel};
use super::screen::{StoredBackup, TestRestoreResult};
use crate::common::backup::accessible::{AccessibleBackup, unusable_backup_failure};
use crate::common::backup::cluster::ClusterHandle;
use crate::common::backup::storages::{StorageAccess, StorageOpener, single_backup_path};
use crate::common::backup::test_restore::TemporaryServerRestore;
use crate::common::context::CommandContext;
use crate::flags::global::GlobalArgs;
use crate::output::Printer;
use crate::output::transfer::{ExpectedSize, report_transfer};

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
        let mut report_bytes = report_transfer(ExpectedSize::Approximate(file.size_bytes));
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
            Vec::from_iter(rejected_views.map(|view| view.name.to_string())),
        )))
    };

    let (backup, duration_seconds, check_result) = TemporaryServerRestore {
        backup: &source,
        should_start_server,
        default_database: None,
        successor_image: None,
        validate_description: &validate,
    }
    .run(&cluster, &args.helper_pod, printer, checking)
    .await?;

    if matches!(&check_result, Some((_, _, untested_views)) if untested_views.is_empty()) {
        cluster.record_restore_test(&backup).await;
    }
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
