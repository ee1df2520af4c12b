//! `backup prune`.

use std::collections::BTreeSet;

use super::confirm::ensure_confirmed;
use super::storages::{Access, Storages};
use crate::carry_out::backup::storage::{Storage, StorageError};
use crate::cli::Request;
use crate::cli::backup::{Beside, PruneArgs};
use crate::cli::write::DryRun;
use crate::decide::backup::prune::PrunePlan;
use crate::failure::{Exit, Failure, Kind};
use crate::output::Printer;
use crate::output::backup_prune::PrunedBackups;
use crate::output::prompt::Asker;
use crate::output::transfer::ExpectedSize;
use crate::process::{Process, run_async, until_interrupted};

/// `backup prune`.
pub fn prune(
    request: &Request,
    args: &PruneArgs,
    process: &mut Process,
    printer: &mut Printer,
) -> Exit {
    let mut asker = Asker::new(process);
    let work = Box::pin(prune_folder(request, args, process, &mut asker, printer));
    match run_async(false, work) {
        Ok(report) => printer.show(&report),
        Err(failure) => printer.fail(&failure),
    }
}

async fn prune_folder(
    request: &Request,
    args: &PruneArgs,
    process: &Process,
    asker: &mut Asker,
    printer: &mut Printer,
) -> Result<PrunedBackups, Failure> {
    let beside = Beside {
        like: args.like.clone(),
        image: args.image.clone(),
        timeout: args.write.timeout,
    };
    let storages = Storages::new(request, &beside, process);
    let now = process.clock.now();

    let planning = async |storage: &dyn Storage| plan_prune(storage, args, now, printer).await;
    let plan = storages.open(&args.folder, Access::Read, planning).await?;
    let is_dry_run = args.write.dry_run != DryRun::None;
    let report = PrunedBackups::new(&args.folder, &plan, is_dry_run, now);
    if is_dry_run || plan.deletions().next().is_none() {
        return Ok(report);
    }

    printer.brief(|out| report.show_plan(out));
    if !args.write.yes {
        let question = format!(
            "Delete {}? This is irreversible.",
            report.deleted_in_words()
        );
        let answer = async { Ok(asker.confirm(&question, printer).await) };
        ensure_confirmed(until_interrupted(process.signals, answer).await?)?;
    }

    let deleting =
        async |storage: &dyn Storage| delete_planned(storage, args, &plan, printer).await;
    storages.open(&args.folder, Access::Write, deleting).await?;
    Ok(report)
}

/// Plans again whenever a backup that the plan relies on turns out to be damaged.
async fn plan_prune(
    storage: &dyn Storage,
    args: &PruneArgs,
    now: jiff::Timestamp,
    printer: &mut Printer,
) -> Result<PrunePlan, Failure> {
    let files = storage.list(&args.folder.path()).await?;
    if files.is_empty() {
        // It fails for a mistyped folder, and for the name of a file.
        storage.list_backups(&args.folder.path()).await?;
    }

    let (mut verified, mut damaged) = (BTreeSet::new(), BTreeSet::new());
    loop {
        let plan = PrunePlan::new(&files, &damaged, args.keep, now);
        let unverified = plan.relied_on().find(|it| !verified.contains(&it.name));
        let Some(backup) = unverified.filter(|_| !args.no_verify).cloned() else {
            return Ok(plan);
        };

        let place = args.folder.join(&backup.name);
        printer.progress(&format!("verifying {place}"));
        let mut progress = printer.transfer(ExpectedSize::About(backup.size_bytes));
        match storage.verify(&place.path(), &mut progress).await {
            Ok(_) => verified.insert(backup.name),
            Err(StorageError::Unusable(_)) => damaged.insert(backup.name),
            Err(error) => return Err(Failure::from(error).and("nothing was deleted")),
        };
    }
}

async fn delete_planned(
    storage: &dyn Storage,
    args: &PruneArgs,
    plan: &PrunePlan,
    printer: &mut Printer,
) -> Result<(), Failure> {
    // The question may have been open for a long time.
    for backup in plan.relied_on() {
        let place = args.folder.join(&backup.name);
        if storage.find(&place.path()).await?.is_none() {
            let message = format!("{place} was deleted in the meantime; nothing else was deleted");
            return Err(Failure::new(Kind::Refused, message).hint("repeat the command"));
        }
    }

    for backup in plan.deletions() {
        let place = args.folder.join(&backup.name);
        storage.delete_backup(&place.path()).await?;
        printer.progress(&format!("deleted {place}"));
    }
    Ok(())
}
