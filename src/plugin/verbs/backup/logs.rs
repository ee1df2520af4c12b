//! The `backup logs` command, and the binary logs for `--to-time`.

pub mod args;
pub mod screen;

use std::time::Duration;

use jiff::Timestamp;

use api::process::{run_async, run_until_interrupted, with_time_limit};
use diagnose::backup::logs::ReplayStartPoint;
use diagnose::evidence::exit::ensure_exec_is_permitted;
use execute::backup::logs::{
    BinlogCollection, BinlogError, StoredBinlogs, TransactionsToReplay, copy_logs,
};
use execute::backup::storage::Storage;
use execute::backup::storage::local::LocalStorage;
use model::backup::encryption::EncryptionFormat;
use model::backup::place::BackupLocation;
use model::backup::{BackupCreationMethod, BackupDescription};
use model::failure::{Exit, Failure};
use model::kubernetes::target_name::TargetName;

use self::args::BackupLogsArgs;
use self::screen::BackupLogs;
use crate::common::backup::accessible::AccessibleBackup;
use crate::common::backup::cluster::ClusterHandle;
use crate::common::backup::storages::{StorageAccess, StorageOpener, single_backup_path};
use crate::common::context::CommandContext;
use crate::flags::backup::HelperPodArgs;
use crate::output::Printer;

/// Runs `backup logs`.
pub fn run_backup_logs(
    args: &BackupLogsArgs,
    context: &mut CommandContext,
) -> Result<Exit, Failure> {
    let CommandContext {
        global,
        process,
        printer,
    } = context;
    let helper_args = HelperPodArgs {
        timeout: args.timeout,
        ..HelperPodArgs::default()
    };
    let work = async {
        let place = &args.file;
        let path = single_backup_path(&args.file)?;
        if matches!(place, BackupLocation::Snapshot(_)) {
            let failure = Failure::usage("no files can be stored beside a VolumeSnapshot");
            return Err(failure.with_hint("make a backup in a file, on a PVC or in a bucket"));
        }

        let storages = StorageOpener::new(global, &helper_args, process);
        let copying = async |storage: &dyn Storage| {
            let (backup, key) = storages.describe_with_key(storage, place).await?;
            ensure_logs_can_match(args, &backup)?;
            ReplayStartPoint::from_backup(&backup)?;
            let origin_name = backup
                .origin
                .as_ref()
                .map(|origin| TargetName::AnyKind(origin.name.clone()));
            let cluster = ClusterHandle::find(global, origin_name.as_ref(), None, process).await?;
            let snapshot = cluster.observe_with_binary_logs(global.pod_timeout).await?;
            ensure_exec_is_permitted(&snapshot)?;

            let stored_logs = StoredBinlogs::for_backup(storage, &path).with_key(key);
            let copied = copy_logs(&cluster.api, &snapshot, &backup, &stored_logs, |text| {
                printer.print_progress(text);
            })
            .await;
            let copied = copied.map_err(|error| match error {
                BinlogError::Discontinuity(error) if error.is_permanent() => Failure::from(error)
                    .with_hint(format!(
                        "the stored logs are unchanged; make a new backup with `kubectl mariadb \
                         backup create {}`, and copy its logs",
                        cluster.target.name
                    )),
                error => error.into(),
            })?;
            Ok(BackupLogs::new(
                place.to_string(),
                stored_logs.display_name(),
                copied,
            ))
        };
        storages
            .with_storage(place, StorageAccess::Write, copying)
            .await
    };

    let copied = run_async(false, work)?;
    Ok(printer.print_result(&copied))
}

/// The logs of a backup are encrypted as the backup is.
fn ensure_logs_can_match(args: &BackupLogsArgs, backup: &BackupDescription) -> Result<(), Failure> {
    let place = &args.file;
    match backup.encryption.as_ref().map(|it| it.format) {
        None if args.encrypt_with.is_some() => Err(Failure::usage(format!(
            "{place} is not encrypted, so its logs cannot be"
        ))
        .with_hint("make a new backup with --encrypt-with")),
        Some(EncryptionFormat::Rclone) => {
            let file = place.local_file_name();
            let schedule = file.rsplit_once('-').unwrap_or_default().0;
            Err(Failure::usage(format!(
                "only the Jobs of its schedule can encrypt logs for {place}"
            ))
            .with_hint(format!(
                "run `kubectl create job {schedule}-logs-now --from cronjob/{schedule}-logs`"
            )))
        }
        _ => Ok(()),
    }
}

/// Reads the description of a backup, checks it with `validate`, and reads the binary logs that are
/// stored beside it.
pub(super) async fn read_description_and_binlogs(
    storages: &StorageOpener<'_>,
    place: &BackupLocation,
    validate: impl FnOnce(&BackupDescription) -> Result<(), Failure>,
    printer: &mut Printer,
) -> Result<(BackupDescription, BinlogCollection), Failure> {
    let place = &storages.resolve_backup(place).await?;
    let path = single_backup_path(place)?;
    let reading = async |storage: &dyn Storage| {
        let (backup, key) = storages.describe_with_key(storage, place).await?;
        validate(&backup)?;
        let logs = match backup.method {
            BackupCreationMethod::Snapshot => BinlogCollection::empty()?,
            _ => {
                BinlogCollection::from_stored(
                    &StoredBinlogs::for_backup(storage, &path).with_key(key),
                    |text| {
                        printer.print_progress(text);
                    },
                )
                .await?
            }
        };
        Ok((backup, logs))
    };
    storages
        .with_storage(place, StorageAccess::Read, reading)
        .await
}

impl ClusterHandle<'_> {
    /// Collects the transactions that were committed after the backup at `place`, up to and
    /// including the second `until`. They are read from the binary logs.
    pub async fn collect_binlog_changes_until(
        &self,
        place: &BackupLocation,
        until: Timestamp,
        helper_args: &HelperPodArgs,
        pod_timeout: Duration,
        printer: &mut Printer,
    ) -> Result<TransactionsToReplay, Failure> {
        let snapshot = self.observe_with_binary_logs(pod_timeout).await?;
        ensure_exec_is_permitted(&snapshot)?;
        let validate = |backup: &BackupDescription| {
            Ok(ReplayStartPoint::for_target_time(backup, until, snapshot.taken_at).map(drop)?)
        };
        let (backup, logs) = read_description_and_binlogs(
            &self.storage_opener(helper_args),
            place,
            validate,
            printer,
        )
        .await?;

        let collecting = logs.changes_until(&self.api, &snapshot, &backup, until, |text| {
            printer.print_progress(text);
        });
        let collecting = with_time_limit(
            helper_args.timeout,
            "nothing was made",
            Box::pin(collecting),
        );
        let changes = run_until_interrupted(self.process.signals, collecting).await?;
        for line in changes.progress_lines() {
            printer.print_progress(&line);
        }

        Ok(changes)
    }
}

impl AccessibleBackup {
    /// Downloads the binary logs that are stored with the backup, if the backup itself was
    /// downloaded. The restore operation looks for them next to the local copy.
    pub async fn download_stored_binlogs(
        &self,
        storages: &StorageOpener<'_>,
    ) -> Result<(), Failure> {
        if self.readable_location == self.original_location {
            return Ok(());
        }

        let copying = async |storage: &dyn Storage| {
            let (_, key) = storages
                .describe_with_key(storage, &self.original_location)
                .await?;
            let copy = StoredBinlogs::for_backup(&LocalStorage, &self.readable_location.path());
            Ok(
                StoredBinlogs::for_backup(storage, &self.original_location.path())
                    .with_key(key)
                    .copy_to(&copy)
                    .await?,
            )
        };
        storages
            .with_storage(&self.original_location, StorageAccess::Read, copying)
            .await
    }
}

impl StorageOpener<'_> {
    /// Reads the description of a backup, and a note if its stored binary logs reach a later time.
    pub async fn describe_with_later_time(
        &self,
        place: &BackupLocation,
    ) -> Result<(BackupDescription, Option<String>), Failure> {
        let place = &self.resolve_backup(place).await?;
        let path = single_backup_path(place)?;
        let reading = async |storage: &dyn Storage| {
            let (backup, _) = self.describe_with_key(storage, place).await?;
            if backup.gtid.is_none() || backup.method == BackupCreationMethod::Snapshot {
                return Ok((backup, None));
            }
            let note = match StoredBinlogs::for_backup(storage, &path)
                .last_copied_at()
                .await
            {
                // The second in which the copy began is not complete.
                Ok(copied_at) => copied_at.filter(|it| *it > backup.ended_at).map(|it| {
                    format!(
                        "Binary logs are stored with this backup. To restore the later changes \
                         too, add --to-time {}.",
                        it - Duration::from_secs(1)
                    )
                }),
                Err(error) => Some(format!(
                    "It is unknown whether binary logs are stored with this backup: {error}."
                )),
            };
            Ok((backup, note))
        };
        self.with_storage(place, StorageAccess::Read, reading).await
    }
}
