//! The `backup create` command.

pub mod args;

use std::time::{Duration, Instant};

use api::permission::MayBeForbidden as _;
use api::process::{Process, run_async, run_until_interrupted, with_time_limit};
use diagnose::backup::operator_dumps::operator_omits_accounts;
use diagnose::backup::request::{BackupRequest, choose_backup_location};
use diagnose::backup::source::choose_backup_source;
use diagnose::manager::maintenance::explain_drained_dump;
use diagnose::operation::goal::Goal;
use diagnose::report::advice::ADMINISTRATOR_HINT;
use diagnose::servers::limited_account::limited_account;
use diagnose::servers::version::unsupported::ensure_is_supported;
use execute::backup::operator_backup::OperatorBackupRequest;
use execute::backup::storage::snapshot::PendingVolumeSnapshot;
use execute::backup::storage::stream::StreamWriter;
use execute::backup::storage::{Storage, StorageError};
use execute::backup::{BackupTask, prepare_backup_task};
use model::backup::encryption::KEEP_KEY_NOTE;
use model::backup::place::{BackupLocation, NewBackupDestination};
use model::backup::{BackupCreationMethod, BackupDescription, join_database_names};
use model::cluster::snapshot::Snapshot;
use model::failure::{Exit, Failure, FailureKind};
use model::operator::BackupKind;
use observe::ObserveOptions;

use self::args::{BackupCreateArgs, BackupMethod};
use super::screen::OperatorBackupReport;
use crate::common::backup::cluster::ClusterHandle;
use crate::common::backup::new_file::ensure_can_create_backup;
use crate::common::backup::storages::StorageAccess;
use crate::common::context::CommandContext;
use crate::flags::backup::HelperPodArgs;
use crate::flags::global::GlobalArgs;
use crate::output::Printer;
use crate::output::transfer::{ExpectedSize, report_transfer};

/// Runs `backup create`.
pub fn run_backup_create(
    args: &BackupCreateArgs,
    context: &mut CommandContext,
) -> Result<Exit, Failure> {
    let CommandContext {
        global,
        process,
        printer,
    } = context;
    let method = backup_request(args)
        .resolve_method()
        .map_err(|why| Failure::usage(why.to_string()))?;
    if let Some(NewBackupDestination::OperatorObject(kind, name)) = &args.to {
        return run_operator_backup((*kind, name), args, context);
    }

    let creating = create_and_record_backup(method, global, args, process, printer);
    let (place, backup) = run_async(false, creating)?;
    Ok(printer.show_new_backup(&place, &backup))
}

fn backup_request(args: &BackupCreateArgs) -> BackupRequest<'_> {
    BackupRequest {
        destination: args.to.as_ref(),
        method: args.method.map(|method| match method {
            BackupMethod::Logical => BackupCreationMethod::Logical,
            BackupMethod::Physical => BackupCreationMethod::Physical,
            BackupMethod::Snapshot => BackupCreationMethod::Snapshot,
        }),
        has_source_flag: args.source_pod().is_some(),
        has_database_flag: !args.database.is_empty(),
        has_snapshot_class_flag: args.snapshot_class.is_some(),
        has_no_accounts_flag: args.no_accounts,
        is_encrypted: args.encrypt_with.is_some(),
    }
}

/// Makes the backup, and records it for `status`.
async fn create_and_record_backup(
    method: BackupCreationMethod,
    global: &GlobalArgs,
    args: &BackupCreateArgs,
    process: &Process,
    printer: &mut Printer,
) -> Result<(BackupLocation, BackupDescription), Failure> {
    let cluster = ClusterHandle::find(global, args.target.as_ref(), None, process).await?;

    let requested_place = match &args.to {
        Some(NewBackupDestination::BackupLocation(BackupLocation::Local(folder)))
            if folder.is_dir() =>
        {
            Some(BackupLocation::Local(folder.join("")))
        }
        Some(NewBackupDestination::BackupLocation(place)) => Some(place.clone()),
        _ => None,
    };
    let place = choose_backup_location(
        requested_place,
        method,
        args.encrypt_with.is_some(),
        &cluster.target.name,
        process.clock.now(),
    );
    ensure_can_create_backup(&place)?;
    if place.is_stdin_or_stdout()
        && (method == BackupCreationMethod::Physical || args.encrypt_with.is_some())
        && process.terminal.stdout_is
    {
        let failure =
            Failure::usage("an encrypted or physical backup is not written to a terminal");
        return Err(failure.with_hint("redirect the output, or name a file"));
    }

    let snapshot = cluster.observe(global.pod_timeout).await?;
    ensure_is_supported(&snapshot)?;
    if let Some(user) = limited_account(&snapshot) {
        if method != BackupCreationMethod::Logical {
            let message = format!("{user} may not lock the server to copy its files");
            let hint = format!("use --method logical, or {ADMINISTRATOR_HINT}");
            return Err(Failure::refused(message).with_hint(hint));
        }
        printer.print_progress(&format!(
            "logged in as {user}, which sees only its own databases (MDB910)"
        ));
    }
    if let Ok(journal) = snapshot.objects.journal_summary.as_result()
        && (journal.unfinished_operation.as_ref())
            .is_some_and(|it| it.name == Goal::LogicalRestore.command_name())
    {
        printer.print_progress(
            "warning: a restore has not ended, so this backup may have half-restored databases",
        );
    }
    let backup = Box::pin(create_backup_at(
        &place, method, &cluster, &snapshot, args, printer,
    ))
    .await
    .map_err(|failure| explain_drained_dump(&snapshot, failure))?;
    // It is not known whether the reader of stdout has kept the backup.
    if !place.is_stdin_or_stdout()
        && !backup.is_incomplete
        && let Err(denied) = cluster.record_last_backup(&place, &backup).await
    {
        printer.print_progress(&format!("`status` will not show this backup, because it could not be recorded in the cluster: {denied}"));
    }

    Ok((place, backup))
}

/// Awaits `work`, unless Ctrl-C or the time limit ends it first.
async fn await_or_cancel<T>(
    process: &Process,
    limit: Duration,
    work: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    let result = run_until_interrupted(
        process.signals,
        with_time_limit(limit, "no backup was made", work),
    )
    .await;
    result.map_err(add_note_if_interrupted)
}

fn add_note_if_interrupted(failure: Failure) -> Failure {
    if failure.kind == FailureKind::Interrupted {
        failure.with_detail("no backup was made")
    } else {
        failure
    }
}

/// Makes mariadb-operator run the backup that is defined by an existing `Backup` or
/// `PhysicalBackup` object.
fn run_operator_backup(
    (kind, name): (BackupKind, &str),
    args: &BackupCreateArgs,
    context: &mut CommandContext,
) -> Result<Exit, Failure> {
    let CommandContext {
        global,
        process,
        printer,
    } = context;
    let work = async {
        let cluster = ClusterHandle::find(global, args.target.as_ref(), None, process).await?;
        let observation = observe::observe_cluster(
            &cluster.api,
            &cluster.target,
            ObserveOptions::new(global.pod_timeout, process.clock).with_exec(false),
        );

        let snapshot = observation.await?;
        let manager = &snapshot.objects.manager;
        // A scheduled dump is made by a Job alone.
        if kind == BackupKind::Physical
            && manager
                .mariadb_object()
                .is_some_and(|view| view.spec.is_suspended)
        {
            let why = format!(
                "mariadb-operator is suspended for {}, and starts no backup",
                cluster.target.name
            );
            return Err(Failure::refused(why)
                .with_hint("run `unsuspend` first, or name a local file or a PVC"));
        }

        let group = manager.operator().map(|operator| operator.api_group);
        let group = group.ok_or_else(|| {
            Failure::refused(format!(
                "{} is not managed by mariadb-operator",
                cluster.target.name
            ))
            .with_hint("name a local file or a PVC")
        })?;

        let operator_backup = OperatorBackupRequest {
            api: &cluster.api,
            group,
            kind,
            target: &cluster.target,
            name,
        };
        let timestamp = process.clock.now().strftime("%Y%m%d%H%M%S").to_string();
        let started_at = Instant::now();
        let work_in_progress = async {
            let report_progress = |text: &str| printer.print_progress(text);
            let job_result = operator_backup
                .run(&timestamp, process.pace.check, report_progress)
                .await;
            job_result.map_err(Failure::from)
        };
        let job = await_or_cancel(process, args.timeout, Box::pin(work_in_progress)).await?;
        Ok(OperatorBackupReport::new(
            &cluster.target,
            kind,
            name,
            job,
            started_at.elapsed(),
            operator_omits_accounts(&snapshot, kind, name),
        ))
    };
    let report = run_async(false, work)?;
    Ok(printer.print_result(&report))
}

/// Makes the backup at `place`. The remains of a failed backup are deleted, even after Ctrl-C.
async fn create_backup_at(
    place: &BackupLocation,
    method: BackupCreationMethod,
    cluster: &ClusterHandle<'_>,
    snapshot: &Snapshot,
    args: &BackupCreateArgs,
    printer: &mut Printer,
) -> Result<BackupDescription, Failure> {
    let api = &cluster.api;
    let process = cluster.process;
    let choice = choose_backup_source(snapshot, args.source_pod())?;

    let mut key = None;
    if let Some(source) = &args.encrypt_with {
        key.insert(
            cluster
                .storage_opener(&HelperPodArgs::default())
                .read_key(source, "--encrypt-with")
                .await?,
        )
        .ensure_strong()?;
        printer.print_progress(KEEP_KEY_NOTE);
    }
    let task = BackupTask {
        method,
        key,
        ..await_or_cancel(
            process,
            args.timeout,
            prepare_backup_task(
                (&cluster.api, cluster.process.clock),
                snapshot,
                choice.ordinal,
                &args.database,
                !args.no_accounts,
            ),
        )
        .await?
    };

    let names: Vec<&str> = task
        .contents
        .databases
        .iter()
        .map(|database| database.name.as_str())
        .collect();
    printer.print_progress(&format!(
        "backing up {} on {}, {}",
        join_database_names(&names),
        task.pod.name,
        choice.role
    ));

    let previous_size = snapshot
        .last_backup()
        .filter(|last| last.method == method && args.database.is_empty())
        .and_then(|last| last.size_bytes);
    let expected_size = previous_size.map_or(
        ExpectedSize::Uncompressed(task.contents.data_bytes()),
        ExpectedSize::Approximate,
    );
    let explain = |failure: Failure| Failure {
        message: format!("the backup failed: {}", failure.message),
        ..failure
    };

    match place {
        BackupLocation::Snapshot(name) => {
            let claim = snapshot.data_pvc_name(choice.ordinal).map_err(|why| {
                Failure::refused(why.to_string()).with_hint("use --method physical")
            })?;
            let datadir = snapshot.server_folders(choice.ordinal).swap_remove(0).path;
            let volume_snapshot = PendingVolumeSnapshot::new(
                api,
                name,
                args.snapshot_class.as_deref(),
                process.pace.check,
            );
            let work_in_progress = async {
                volume_snapshot
                    .take_snapshot(&task, &claim, &datadir, |text| printer.print_progress(text))
                    .await
                    .map_err(|error| explain(error.to_failure()))
            };
            let result = await_or_cancel(process, args.timeout, Box::pin(work_in_progress)).await;
            volume_snapshot.delete_if_incomplete().await;
            result
        }
        _ if place.is_stdin_or_stdout() => {
            let stdout = StreamWriter(printer.take_stdout());
            let work_in_progress = async {
                let result = task.stream_to(stdout, report_transfer(expected_size)).await;
                result.map_err(|error| explain(error.into()))
            };
            await_or_cancel(process, args.timeout, Box::pin(work_in_progress)).await
        }
        _ => {
            let path = place.path();
            let work_in_progress = async |storage: &dyn Storage| {
                if storage.find_file(&path).await?.is_some() {
                    return Err(StorageError::AlreadyExists(place.to_string()).into());
                }
                let result = task
                    .create_in_storage(storage, &path, report_transfer(expected_size))
                    .await;
                result.map_err(|error| explain(error.into()))
            };
            let helper_args = HelperPodArgs {
                timeout: args.timeout,
                ..HelperPodArgs::default()
            };
            let storages = cluster.storage_opener(&helper_args);
            storages
                .with_storage(place, StorageAccess::Write, work_in_progress)
                .await
                .map_err(add_note_if_interrupted)
        }
    }
}
