//! `backup show`.

use crate::carry_out::backup::logs::LogCollection;
use crate::cli::Request;
use crate::cli::backup::{Beside, ShowArgs};
use crate::failure::{Exit, Failure, Kind};
use crate::model::snapshot::Snapshot;
use crate::observe::cron_jobs::backup_cron_jobs;
use crate::observe::restores::list_restores;
use crate::output::Printer;
use crate::output::backup_status::{BackupSummary, RestoreWindow};
use crate::process::{Process, run_async, until_interrupted};

use super::logs::read_stored;
use super::site::Site;
use super::storages::Storages;

/// `backup show`.
pub fn show(request: &Request, args: &ShowArgs, process: &Process, printer: &mut Printer) -> Exit {
    let beside = Beside {
        image: args.image.clone(),
        ..Beside::default()
    };
    let work = async {
        let site = match (
            Site::find(request, args.target.as_ref(), None, process).await,
            &args.from,
        ) {
            (Err(failure), Some(place)) if failure.kind == Kind::NotFound => {
                let storages = Storages::new(request, &beside, process);
                let (backup, logs) = read_stored(&storages, place, |_| Ok(()), printer).await?;
                let window = until_interrupted(process.signals, async {
                    Ok(logs.window(&backup, None).await?)
                });
                let window = RestoreWindow::new(place.to_string(), window.await?);
                return Ok(BackupSummary::without_cluster(
                    &backup,
                    window,
                    process.clock.now(),
                ));
            }
            (site, _) => site?,
        };

        let seen = site.with_logs(request.pod_timeout).await?;
        let cron_jobs = backup_cron_jobs(&site.api, &seen).await;
        let window = find_window(&site, &seen, args, &beside, printer).await?;
        let restores = list_restores(&site.api, &seen).await.map_err(Into::into);
        Ok(BackupSummary::new(&seen, &cron_jobs, window).with_restores(restores))
    };
    match run_async(false, work) {
        Ok(summary) => printer.show(&summary),
        Err(failure) => printer.fail(&failure),
    }
}

/// Of the backup of `--from`, or else of the last recorded one, whose storage is not read.
async fn find_window(
    site: &Site<'_>,
    seen: &Snapshot,
    args: &ShowArgs,
    beside: &Beside,
    printer: &mut Printer,
) -> Result<Option<RestoreWindow>, Failure> {
    let journal = seen.objects.undertaking.known().ok();
    let recorded = journal.and_then(|journal| journal.backup.clone());
    let (place, (backup, logs)) = match (
        &args.from,
        recorded.and_then(|last| Some((last.place, last.description?))),
    ) {
        (Some(place), _) => (
            place.to_string(),
            read_stored(&site.storages(beside), place, |_| Ok(()), printer).await?,
        ),
        (None, Some((place, backup))) => (place, (*backup, LogCollection::empty()?)),
        (None, None) => return Ok(None),
    };

    let finding = async { Ok(logs.window(&backup, Some((&site.api, seen))).await?) };
    let window = until_interrupted(site.process.signals, finding).await?;
    let window = RestoreWindow::new(place, window);
    Ok(Some(RestoreWindow {
        includes_stored_logs: args.from.is_some(),
        ..window
    }))
}
