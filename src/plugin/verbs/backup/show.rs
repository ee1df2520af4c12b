//! The `backup show` command.

pub mod args;
pub mod screen;

use api::process::{run_async, run_until_interrupted};
use diagnose::evidence::exit::ensure_exec_is_permitted;
use execute::backup::logs::BinlogCollection;
use model::cluster::snapshot::Snapshot;
use model::failure::{Exit, Failure, FailureKind};
use observe::objects::cron_jobs::list_backup_cron_jobs;
use observe::objects::restores::list_restores;

use self::args::BackupShowArgs;
use self::screen::{BackupSummary, RestoreWindow};
use super::logs::read_description_and_binlogs;
use crate::common::backup::cluster::ClusterHandle;
use crate::common::backup::storages::StorageOpener;
use crate::common::context::CommandContext;
use crate::flags::backup::HelperPodArgs;
use crate::output::Printer;

/// Runs `backup show`.
pub fn run_backup_show(
    args: &BackupShowArgs,
    context: &mut CommandContext,
) -> Result<Exit, Failure> {
    let CommandContext {
        global,
        process,
        printer,
    } = context;
    let helper_args = HelperPodArgs {
        image: args.image.clone(),
        ..HelperPodArgs::default()
    };
    let work = async {
        let cluster = match (
            ClusterHandle::find(global, args.target.as_ref(), None, process).await,
            &args.from,
        ) {
            (Err(failure), Some(place)) if failure.kind == FailureKind::NotFound => {
                let storages = StorageOpener::new(global, &helper_args, process);
                let (backup, logs) =
                    read_description_and_binlogs(&storages, place, |_| Ok(()), printer).await?;
                let window = run_until_interrupted(process.signals, async {
                    Ok(logs.restore_window(&backup, None).await?)
                });
                let window = RestoreWindow::new(place.to_string(), window.await?);
                return Ok(BackupSummary::for_missing_cluster(
                    &backup,
                    window,
                    process.clock.now(),
                ));
            }
            (cluster, _) => cluster?,
        };

        let snapshot = cluster.observe_with_binary_logs(global.pod_timeout).await?;
        let (cron_jobs, window, restores) = tokio::join!(
            list_backup_cron_jobs(&cluster.api, &snapshot),
            Box::pin(find_restore_window(
                &cluster,
                &snapshot,
                args,
                &helper_args,
                printer
            )),
            list_restores(&cluster.api, &snapshot),
        );
        let summary = BackupSummary::new(&snapshot, &cron_jobs, window?);
        Ok(summary.with_restores(restores.map_err(Into::into)))
    };

    let summary = run_async(false, work)?;
    Ok(printer.print_result(&summary))
}

/// Finds the period for which a point-in-time restore is possible. It starts from the backup given
/// with `--from`. Without that flag, it starts from the last backup in the cluster's journal, and
/// ignores binary logs that are stored with it.
async fn find_restore_window(
    cluster: &ClusterHandle<'_>,
    snapshot: &Snapshot,
    args: &BackupShowArgs,
    helper_args: &HelperPodArgs,
    printer: &mut Printer,
) -> Result<Option<RestoreWindow>, Failure> {
    // The period depends on the servers' logs. Without `--from`, it is only an addition.
    if let Err(failure) = ensure_exec_is_permitted(snapshot) {
        return if args.from.is_some() {
            Err(failure)
        } else {
            Ok(None)
        };
    }

    let journal = snapshot.objects.journal_summary.known();
    let recorded = journal.and_then(|journal| journal.last_backup.clone());

    let (place, (backup, logs)) = match (
        &args.from,
        recorded.and_then(|last| Some((last.location, last.description?))),
    ) {
        (Some(place), _) => (
            place.to_string(),
            read_description_and_binlogs(
                &cluster.storage_opener(helper_args),
                place,
                |_| Ok(()),
                printer,
            )
            .await?,
        ),
        (None, Some((place, backup))) => (place, (*backup, BinlogCollection::empty()?)),
        (None, None) => return Ok(None),
    };

    let computing = async {
        Ok(logs
            .restore_window(&backup, Some((&cluster.api, snapshot)))
            .await?)
    };
    let window = run_until_interrupted(cluster.process.signals, computing).await?;
    let window = RestoreWindow::new(place, window);
    Ok(Some(RestoreWindow {
        includes_stored_binlogs: args.from.is_some(),
        lacks_binary_log: backup.gtid.is_none()
            && snapshot.servers().map(|it| it.binlog.is_enabled).max() == Some(false),
        ..window
    }))
}
