//! `backup logs`, and the binary logs for `--to-time`.

use std::time::Duration;

use jiff::Timestamp;

use crate::carry_out::backup::logs::{Changes, LogCollection, LogsError, StoredLogs, copy_logs};
use crate::carry_out::backup::storage::Storage;
use crate::carry_out::backup::storage::local::LocalStorage;
use crate::cli::Request;
use crate::cli::backup::{Beside, CopyLogs};
use crate::decide::backup::logs::Base;
use crate::failure::{Exit, Failure, Kind};
use crate::model::backup::place::Place;
use crate::model::backup::{Backup, Method};
use crate::model::target_name::TargetName;
use crate::output::Printer;
use crate::output::backup_logs::BackupLogs;
use crate::process::{Process, limited, run_async, until_interrupted};

use super::near::Near;
use super::site::Site;
use super::storages::{Access, Storages, file_path};

/// `backup logs`.
pub fn logs(request: &Request, args: &CopyLogs, process: &Process, printer: &mut Printer) -> Exit {
    let beside = Beside {
        timeout: args.timeout,
        ..Beside::default()
    };
    let work = async {
        let (place, path) = (&args.file, file_path(&args.file)?);
        if matches!(place, Place::Snapshot(_)) {
            let failure = Failure::new(
                Kind::Usage,
                "no files can be stored beside a VolumeSnapshot",
            );
            return Err(failure.hint("make a backup in a file, on a PVC or in a bucket"));
        }

        let copying = async |storage: &dyn Storage| {
            let backup = storage.describe(&path).await?;
            Base::of(&backup)?;
            let cluster = backup
                .origin
                .as_ref()
                .map(|origin| TargetName::Any(origin.name.clone()));
            let site = Site::find(request, cluster.as_ref(), None, process).await?;
            let seen = site.with_logs(request.pod_timeout).await?;

            let stored = StoredLogs::of(storage, &path);
            let copied = copy_logs(&site.api, &seen, &backup, &stored, |text| {
                printer.progress(text);
            })
            .await;
            let copied = copied.map_err(|error| match error {
                LogsError::Discontinuity(error) if error.is_final() => Failure::from(error).hint(format!(
                    "the stored logs are unchanged; make a new backup with `kubectl mariadb backup create {}`, and copy its logs",
                    site.target.name
                )),
                error => error.into(),
            })?;
            Ok(BackupLogs::new(place.to_string(), stored.display(), copied))
        };
        Storages::new(request, &beside, process)
            .open(place, Access::Write, copying)
            .await
    };
    match run_async(false, work) {
        Ok(copied) => printer.show(&copied),
        Err(failure) => printer.fail(&failure),
    }
}

/// The description of a backup that `accepts` accepts, and the logs that are stored beside it.
pub(super) async fn read_stored(
    storages: &Storages<'_>,
    place: &Place,
    accepts: impl FnOnce(&Backup) -> Result<(), Failure>,
    printer: &mut Printer,
) -> Result<(Backup, LogCollection), Failure> {
    let path = file_path(place)?;
    let reading = async |storage: &dyn Storage| {
        let backup = storage.describe(&path).await?;
        accepts(&backup)?;
        let logs = match backup.method {
            Method::Snapshot => LogCollection::empty()?,
            _ => {
                LogCollection::read(&StoredLogs::of(storage, &path), |text| {
                    printer.progress(text);
                })
                .await?
            }
        };
        Ok((backup, logs))
    };
    storages.open(place, Access::Read, reading).await
}

impl Site<'_> {
    /// The changes from the backup at `place` up to and including the second `until`.
    pub(in crate::commands) async fn changes_until(
        &self,
        place: &Place,
        until: Timestamp,
        beside: &Beside,
        pod_timeout: Duration,
        printer: &mut Printer,
    ) -> Result<Changes, Failure> {
        let seen = self.with_logs(pod_timeout).await?;
        let accepts = |backup: &Backup| Ok(Base::for_time(backup, until, seen.taken).map(drop)?);
        let (backup, logs) = read_stored(&self.storages(beside), place, accepts, printer).await?;

        let finding = logs.changes_until(&self.api, &seen, &backup, until, |text| {
            printer.progress(text);
        });
        let finding = limited(beside.timeout, "nothing was made", Box::pin(finding));
        let changes = until_interrupted(self.process.signals, finding).await?;
        for line in changes.report() {
            printer.progress(&line);
        }
        Ok(changes)
    }
}

impl Near {
    /// Copies the stored logs of a backup in a bucket, too, so that an operation finds them.
    pub(in crate::commands) async fn fetch_logs(
        &self,
        storages: &Storages<'_>,
    ) -> Result<(), Failure> {
        if self.place == self.named {
            return Ok(());
        }
        let copying = async |storage: &dyn Storage| {
            let copy = StoredLogs::of(&LocalStorage, &self.place.path());
            Ok(StoredLogs::of(storage, &self.named.path())
                .copy_to(&copy)
                .await?)
        };
        storages.open(&self.named, Access::Read, copying).await
    }
}
