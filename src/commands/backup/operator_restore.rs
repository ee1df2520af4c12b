//! `restore --method operator`.

use super::confirm::ensure_confirmed;
use super::site::Site;
use super::storages::Access;
use crate::api::PodRef;
use crate::api::writes::{Resource, read};
use crate::carry_out::backup::job::{JobError, Jobs};
use crate::carry_out::backup::operator_restore::OperatorRestore;
use crate::carry_out::backup::reader::read_dump;
use crate::carry_out::backup::storage::Storage;
use crate::cli::Request;
use crate::cli::backup::Beside;
use crate::cli::operation::Restore;
use crate::cli::write::DryRun;
use crate::commands::cluster::changed_target;
use crate::decide::backup::operator_restore::{
    DumpedTables, OperatorRestoreError, decompressed_copy, restore_object, superseded_runs,
};
use crate::decide::restore::scope::Selection;
use crate::decide::schedules::object_reference;
use crate::decide::sql::{On, SqlEffect, choose};
use crate::failure::{Exit, Failure, Kind};
use crate::model::backup::place::{OperatorObject, Place};
use crate::model::operator::BackupKind;
use crate::observe::restores::list_restores;
use crate::output::Printer;
use crate::output::operator_restore::OperatorRestoreReport;
use crate::output::prompt::Asker;
use crate::process::{Process, limited, run_async, until_interrupted};

/// `restore --method operator`.
pub fn restore_by_operator(
    request: &Request,
    args: &Restore,
    process: &mut Process,
    printer: &mut Printer,
) -> Exit {
    let mut asker = Asker::new(process);
    let work = Box::pin(run_restore(request, args, process, &mut asker, printer));
    match run_async(false, work) {
        Ok(report) => printer.show(&report),
        Err(failure) => printer.fail(&failure),
    }
}

async fn run_restore(
    request: &Request,
    args: &Restore,
    process: &Process,
    asker: &mut Asker,
    printer: &mut Printer,
) -> Result<OperatorRestoreReport, Failure> {
    let source = requested_backup(args)?;
    let (named, write) = (args.whole.target.as_ref(), args.whole.write);
    let site = Site::find(request, named, None, process).await?;
    if write.yes {
        changed_target(&site.api, named, true, process.terminal).await?;
    }

    let (api, target) = (&site.api, &site.target);
    let snapshot = site.seen(request.pod_timeout).await?;
    let operator = snapshot.objects.manager.operator();
    let group = operator
        .ok_or_else(|| OperatorRestoreError::NoOperator(target.name.clone()))?
        .group;
    let journal = snapshot.objects.undertaking.known().ok();
    if let Some(unfinished) = journal.and_then(|journal| journal.unfinished.as_ref()) {
        let (cluster, goal) = (target.name.clone(), unfinished.goal.clone());
        return Err(OperatorRestoreError::Unfinished { cluster, goal }.into());
    }

    let primary = choose(&snapshot, &On::Primary, SqlEffect::Data)?.ordinal;
    let runs = list_restores(api, &snapshot)
        .await
        .map_err(JobError::from)?;
    let superseded = superseded_runs(&runs)?;

    let (file, dumped) = Box::pin(verify_newest_dump(&site, &args.from, printer)).await?;
    let read = async |resource, name: &str| {
        let object = read(api, resource, &target.namespace, name).await;
        object.map_err(JobError::from)
    };
    let object = restore_object(
        &read(Resource::MariaDbs(group), &target.name).await?,
        &read(Resource::Backups(group, source.kind), &source.name).await?,
        file.path().rsplit('/').next().unwrap_or_default(),
        &process.clock.now().strftime("%Y%m%d%H%M%S").to_string(),
    )?;
    let restore = OperatorRestore {
        jobs: Jobs {
            api,
            namespace: &target.namespace,
            check_interval: process.pace.check,
        },
        group,
        primary: PodRef::of(&snapshot.objects.stateful_set, primary),
    };

    let mut report =
        OperatorRestoreReport::planned(target, &file, object_reference(&object), &dumped);
    if write.dry_run != DryRun::Client {
        restore.check(&object).await?;
    }
    if write.dry_run != DryRun::None {
        return Ok(report);
    }

    printer.brief(|out| report.show_plan(out));
    if !write.yes {
        let question = "Replace these tables?";
        let answer = async { Ok(asker.confirm_loss(question, &target.name, printer).await) };
        ensure_confirmed(until_interrupted(process.signals, answer).await?)?;
    }

    let running = async {
        let created = restore.run(&object, &superseded, |text| printer.progress(text));
        Ok(dumped.ensure_loaded(&created.await?)?)
    };
    let running = limited(
        write.timeout,
        "the restore has not ended",
        Box::pin(running),
    );
    let result = until_interrupted(process.signals, running).await;
    result.map_err(|failure| match failure.kind {
        Kind::Interrupted | Kind::TimedOut => failure
            .and(&format!("{} continues", report.object))
            .hint(format!("`backup show {}` shows its end", target.name)),
        _ => failure.and("the databases may be restored in part"),
    })?;
    report.dry_run = false;

    if let Err(failure) = Box::pin(delete_decompressed_copy(&site, &file)).await {
        printer.progress(&format!(
            "a decompressed copy of {file} may remain beside it: {failure}"
        ));
    }
    Ok(report)
}

fn requested_backup(args: &Restore) -> Result<OperatorObject, OperatorRestoreError> {
    let object = match &args.from {
        Place::Local(path) => path.to_str().and_then(OperatorObject::parse),
        _ => None,
    };
    let is_whole = args.to_time.is_none()
        && args.save_to.is_none()
        && args.replicas.is_none()
        && args.selection() == Selection::default();
    object
        .filter(|object| is_whole && object.kind == BackupKind::Logical)
        .ok_or(OperatorRestoreError::UnsupportedRequest)
}

/// Reads the newest complete dump of a `Backup` object to its end.
async fn verify_newest_dump(
    site: &Site<'_>,
    object: &Place,
    printer: &mut Printer,
) -> Result<(Place, DumpedTables), Failure> {
    let beside = Beside::default();
    let storages = site.storages(&beside);
    let file = storages.resolve(object).await?;

    let folder = tempfile::tempdir().map_err(|error| {
        Failure::new(
            Kind::Other,
            format!("no temporary folder can be created: {error}"),
        )
    })?;
    let copy = storages.local_backup(&file, folder.path(), printer).await?;
    let dumped = read_dump(&copy.path).and_then(DumpedTables::scan);
    let dumped = dumped.map_err(|source| OperatorRestoreError::Damaged {
        file: file.to_string(),
        source,
    })?;
    Ok((file, dumped))
}

async fn delete_decompressed_copy(site: &Site<'_>, file: &Place) -> Result<(), Failure> {
    let Some(copy) = decompressed_copy(file) else {
        return Ok(());
    };
    let deleting = async |storage: &dyn Storage| Ok(storage.delete_file(&copy).await?);
    let beside = Beside::default();
    site.storages(&beside)
        .open(file, Access::Write, deleting)
        .await
}
