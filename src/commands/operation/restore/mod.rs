//! Turns the arguments of `restore` into an operation that either loads a dump from a local file or
//! replaces the data directories.

pub(super) mod logical;

use std::path::Path;

use crate::api::Api;
use crate::carry_out::backup::physical_restore::sub_path::read_sub_path_digest;
use crate::carry_out::operation::prepare::missing_information_failure;
use crate::cli::CommandLine;
use crate::cli::backup::HelperPodArgs;
use crate::cli::operation::{RestoreArgs, RestoreMethod};
use crate::cli::write::DryRun;
use crate::commands::backup::{AccessibleBackup, ClusterHandle, restore_by_operator};
use crate::commands::operation::context::run_with_context;
use crate::commands::operation::new_operation::begin_operation;
use crate::commands::operation::restored_login::admit_application;
use crate::decide::operation::lifecycle::intent::Intent;
use crate::decide::operation::plan::physical_restore::RestorePoint;
use crate::decide::operation::restore::physical::PhysicalRestoreRequest;
use crate::decide::restore::scope::RestoreSelection;
use crate::failure::{Exit, Failure};
use crate::model::backup::BackupCreationMethod;
use crate::model::backup::place::BackupLocation;
use crate::model::cluster::snapshot::Snapshot;
use crate::observe::{ObserveOptions, observe_if_it_has_peers};
use crate::output::Printer;
use crate::process::{Process, run_async};

/// Runs `restore`.
pub fn run_restore(
    request: &CommandLine,
    args: &RestoreArgs,
    process: &mut Process,
    printer: &mut Printer,
) -> Exit {
    if args.method == RestoreMethod::Operator {
        if args.decrypt_with.is_some() {
            return printer.print_failure(
                &Failure::usage("mariadb-operator cannot decrypt a backup")
                    .with_hint("leave out --method operator"),
            );
        }
        return restore_by_operator(request, args, process, printer);
    }

    if args.method == RestoreMethod::Physical {
        return match run_async(
            false,
            prepare_physical_restore(request, args, process, printer),
        ) {
            Ok((restore_request, local_copy)) => {
                let intent = Intent::PhysicalRestore(Box::new(restore_request));
                let (exit, may_be_resumed) =
                    run_restore_operation(&intent, (request, args), None, process, printer);
                if let Some(copy) = local_copy.filter(|_| may_be_resumed) {
                    if copy.readable_location != copy.original_location {
                        announce_kept_file(&copy.readable_location, printer);
                    }
                    copy.keep_on_disk();
                }
                exit
            }
            Err(failure) => printer.print_failure(&failure),
        };
    }

    logical::run_logical_restore(request, args, process, printer)
}

/// Also returns whether `operation resume` may still need the local copy of the backup.
fn run_restore_operation(
    intent: &Intent,
    (request, args): (&CommandLine, &RestoreArgs),
    earlier_api: Option<&Api>,
    process: &mut Process,
    printer: &mut Printer,
) -> (Exit, bool) {
    let change = &args.cluster_change;
    let mut may_have_begun = false;
    let exit = run_with_context(
        request,
        (change.target.as_ref(), change.write),
        process,
        printer,
        async |context, api, target| {
            let api = &api.with_logins_of(earlier_api.unwrap_or(api));
            // An interruption can cancel the next call.
            may_have_begun = true;
            let output = begin_operation(context, api, target, intent, change.gitops_paused).await;
            may_have_begun = context.may_have_begun;
            Ok(Box::pin(admit_application(context, api, target, output?)).await)
        },
    );
    (
        exit,
        may_have_begun && may_be_unfinished(exit, request, args, process),
    )
}

fn may_be_unfinished(
    exit: Exit,
    request: &CommandLine,
    args: &RestoreArgs,
    process: &Process,
) -> bool {
    if matches!(exit, Exit::Failed | Exit::Refused) {
        let checking = async {
            let cluster =
                ClusterHandle::find(request, args.cluster_change.target.as_ref(), None, process)
                    .await?;
            Ok(cluster.is_known_to_be_idle(request.pod_timeout).await)
        };
        return !run_async(process.signals, Box::pin(checking)).unwrap_or(false);
    }
    matches!(
        exit,
        Exit::TimedOut | Exit::Interrupted | Exit::Forbidden | Exit::Unobserved
    )
}

async fn prepare_physical_restore(
    request: &CommandLine,
    args: &RestoreArgs,
    process: &Process,
    printer: &mut Printer,
) -> Result<(PhysicalRestoreRequest, Option<AccessibleBackup>), Failure> {
    if args.save_to.is_some() {
        return Err(
            Failure::usage("--method physical keeps the old data on PVCs")
                .with_hint("leave out --save-to"),
        );
    }
    if args.selection() != RestoreSelection::default() || args.reads_stdin() {
        let failure = Failure::usage(
            "--method physical replaces all databases and accounts by those of a stored backup",
        );
        return Err(failure.with_hint(
            "leave it out for -D, --table, --into, --replace, --accounts and --from -",
        ));
    }

    let site =
        ClusterHandle::find(request, args.cluster_change.target.as_ref(), None, process).await?;
    let (backup, later_time_note) = site
        .storage_opener(&HelperPodArgs::default())
        .describe_with_later_time(&args.from)
        .await?;
    if let Some(note) = later_time_note.filter(|_| args.to_time.is_none()) {
        printer.print_progress(&note);
    }
    let backup = backup.without_databases();
    if backup.method == BackupCreationMethod::Logical {
        return Err(Failure::usage(format!("{} is a dump in SQL", args.from))
            .with_hint("leave out --method physical"));
    }
    ensure_binlogs_cover_time(&site, request, args, printer).await?;

    let observe_options = ObserveOptions::new(request.pod_timeout, process.clock);
    let cluster = observe_if_it_has_peers(&site.api, &site.target, observe_options).await?;
    let peer_stateful_set = (cluster.iter().flat_map(Snapshot::workloads))
        .find(|set| set.name != site.target.name && set.replicas > 0)
        .map(|set| set.name.clone());

    let sub_path_digest = Box::pin(read_sub_path_digest(
        &site.api,
        &site.stateful_set,
        &site.workload_json,
    ))
    .await
    .map_err(missing_information_failure)?;

    let local_copy =
        if peer_stateful_set.is_none() && args.cluster_change.write.dry_run == DryRun::None {
            Some(
                AccessibleBackup::prepare(
                    &args.from,
                    &site.storage_opener(&HelperPodArgs::default()),
                    printer,
                )
                .await?,
            )
        } else {
            None
        };
    if let (Some(local_copy), Some(_)) = (&local_copy, args.to_time) {
        local_copy
            .download_stored_binlogs(&site.storage_opener(&HelperPodArgs::default()))
            .await?;
    }

    let backup = match &local_copy {
        Some(copy) if backup.encryption.is_some() => {
            copy.describe(&site).await?.without_databases()
        }
        _ => backup,
    };
    let backup_location = match local_copy
        .as_ref()
        .map_or(&args.from, |local_copy| &local_copy.readable_location)
    {
        BackupLocation::Local(file) => absolute_path_string(file)?,
        place => place.to_string(),
    };
    let new_state_uuid = process
        .session()
        .parse()
        .map_err(|problem| Failure::other(format!("no state UUID: {problem}")))?;

    Ok((
        PhysicalRestoreRequest {
            restore_point: RestorePoint {
                backup_location,
                backup,
                replay_binlogs_until: args.to_time,
            },
            backup_argument: backup_argument(args),
            member_count: args.replicas,
            new_state_uuid,
            sub_path_digest,
            peer_stateful_set,
        },
        local_copy,
    ))
}

/// Makes a path absolute, because the operation may be resumed from another working directory.
fn absolute_path_string(path: &Path) -> Result<String, Failure> {
    let path = std::path::absolute(path).map_err(|problem| Failure::other(problem.to_string()))?;
    path.to_str()
        .map(str::to_owned)
        .ok_or_else(|| Failure::usage(format!("{} is not valid UTF-8", path.display())))
}

/// Fails if the binary logs do not cover the whole period from the backup to the requested restore
/// time.
async fn ensure_binlogs_cover_time(
    site: &ClusterHandle<'_>,
    request: &CommandLine,
    args: &RestoreArgs,
    printer: &mut Printer,
) -> Result<(), Failure> {
    if let Some(until) = args.to_time {
        let beside = HelperPodArgs::default();
        Box::pin(site.collect_binlog_changes_until(
            &args.from,
            until,
            &beside,
            request.pod_timeout,
            printer,
        ))
        .await?;
    }
    Ok(())
}

pub(super) fn announce_kept_file(file: &dyn std::fmt::Display, printer: &mut Printer) {
    printer.print_progress(&format!(
        "{file} stays for `operation resume`, and is not encrypted; delete {file}* afterwards"
    ));
}

/// The value of `--from`, with the flag for its key.
fn backup_argument(args: &RestoreArgs) -> String {
    match &args.decrypt_with {
        Some(key) => format!("{} --decrypt-with {key}", args.from),
        None => args.from.to_string(),
    }
}
