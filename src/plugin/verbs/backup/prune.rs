//! The `backup prune` command.

pub mod args;
pub mod screen;

use std::collections::BTreeSet;

use api::process::{Process, run_async, run_until_interrupted};
use diagnose::backup::prune::PrunePlan;
use diagnose::manifests::schedules::source::ScheduledBackups;
use execute::backup::storage::{Storage, StorageError};
use model::failure::{Exit, Failure};

use self::args::BackupPruneArgs;
use self::screen::PrunedBackups;
use crate::common::backup::storages::{StorageAccess, StorageOpener};
use crate::common::confirm::ensure_confirmed;
use crate::common::context::CommandContext;
use crate::flags::backup::HelperPodArgs;
use crate::flags::global::GlobalArgs;
use crate::flags::write::DryRun;
use crate::output::Printer;
use crate::output::prompt::Prompter;
use crate::output::transfer::{ExpectedSize, report_transfer};

/// Runs `backup prune`.
pub fn run_backup_prune(
    args: &BackupPruneArgs,
    context: &mut CommandContext,
) -> Result<Exit, Failure> {
    let CommandContext {
        global,
        process,
        printer,
    } = context;
    let mut asker = Prompter::new(process);
    let work = Box::pin(prune_folder(global, args, process, &mut asker, printer));
    let report = run_async(false, work)?;
    Ok(printer.print_result(&report))
}

async fn prune_folder(
    global: &GlobalArgs,
    args: &BackupPruneArgs,
    process: &Process,
    asker: &mut Prompter,
    printer: &mut Printer,
) -> Result<PrunedBackups, Failure> {
    let helper_args = HelperPodArgs {
        like: args.like.clone(),
        image: args.image.clone(),
        timeout: args.write.timeout,
    };
    let storages = StorageOpener::new(global, &helper_args, process);
    let now = process.clock.now();
    let schedule = storages.find_schedule(&args.folder).await?;
    let args = &BackupPruneArgs {
        folder: match &schedule {
            Some(schedule) => schedule.folder.clone(),
            None => storages.resolve_folder(&args.folder).await?,
        },
        ..args.clone()
    };

    let planning = async |storage: &dyn Storage| {
        plan_prune(storage, args, schedule.as_ref(), now, printer).await
    };
    let plan = storages
        .with_storage(&args.folder, StorageAccess::Read, planning)
        .await?;
    let is_dry_run = args.write.dry_run != DryRun::None;
    let report = PrunedBackups::new(&args.folder, &plan, is_dry_run, now);
    if is_dry_run || plan.deletions().next().is_none() {
        return Ok(report);
    }

    printer.print_to_stderr(|out| report.render_plan(out));
    if !args.write.yes {
        let question = format!(
            "Delete {}? This is irreversible.",
            report.describe_deletions()
        );
        let answer = async { Ok(asker.confirm(&question, printer).await) };
        ensure_confirmed(run_until_interrupted(process.signals, answer).await?)?;
    }

    let deleting =
        async |storage: &dyn Storage| delete_planned_backups(storage, args, &plan, printer).await;
    storages
        .with_storage(&args.folder, StorageAccess::Write, deleting)
        .await?;
    Ok(report)
}

/// Plans which backups to delete. If a backup that would be kept turns out to be damaged, the plan
/// is recomputed.
async fn plan_prune(
    storage: &dyn Storage,
    args: &BackupPruneArgs,
    schedule: Option<&ScheduledBackups>,
    now: jiff::Timestamp,
    printer: &mut Printer,
) -> Result<PrunePlan, Failure> {
    let mut files = storage.list_files(&args.folder.path()).await?;
    if files.is_empty() {
        // This fails for a mistyped folder, and for the name of a file.
        storage.list_backups(&args.folder.path()).await?;
    }
    files.retain(|file| schedule.is_none_or(|it| it.has_made(file)));

    let mut verified = BTreeSet::new();
    let mut damaged = BTreeSet::new();
    loop {
        let plan = PrunePlan::new(&files, &damaged, args.keep, args.include_earlier_data, now);
        let unverified = plan
            .backups_to_verify()
            .find(|it| !verified.contains(&it.name));
        let Some(backup) = unverified.filter(|_| !args.no_verify).cloned() else {
            return Ok(plan);
        };

        let place = args.folder.join(&backup.name);
        printer.print_progress(&format!("verifying {place}"));
        let mut report_bytes = report_transfer(ExpectedSize::Approximate(backup.size_bytes));
        match storage
            .verify_backup(&place.path(), &mut report_bytes)
            .await
        {
            Ok(_) => verified.insert(backup.name),
            Err(StorageError::UnusableBackup(_)) => damaged.insert(backup.name),
            Err(error) => return Err(Failure::from(error).with_detail("nothing was deleted")),
        };
    }
}

async fn delete_planned_backups(
    storage: &dyn Storage,
    args: &BackupPruneArgs,
    plan: &PrunePlan,
    printer: &mut Printer,
) -> Result<(), Failure> {
    // The confirmation prompt may have been open for a long time.
    for backup in plan.backups_to_verify() {
        let place = args.folder.join(&backup.name);
        if storage.find_file(&place.path()).await?.is_none() {
            let message = format!("{place} was deleted in the meantime; nothing else was deleted");
            return Err(Failure::refused(message).with_hint("repeat the command"));
        }
    }

    for backup in plan.deletions() {
        let place = args.folder.join(&backup.name);
        storage.delete_backup(&place.path()).await?;
        printer.print_progress(&format!("deleted {place}"));
    }
    Ok(())
}
