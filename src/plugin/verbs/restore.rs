//! Turns the arguments of `restore` into an operation that either loads a dump from a local file or
//! replaces the data directories.

pub mod application_login;
pub mod args;
pub mod logical;
mod operator;
pub mod screen;
mod source;

use std::path::Path;

use api::Api;
use api::process::{Process, run_async};
use execute::operation::prepare::missing_information_failure;
use execute::restore::physical::sub_path::read_sub_path_digest;
use model::backup::BackupCreationMethod;
use model::backup::place::BackupLocation;
use model::cluster::snapshot::Snapshot;
use model::failure::{Exit, Failure};
use observe::{ObserveOptions, observe_if_it_has_peers};
use plan::engine::decision::physical_restore::RestorePoint;
use plan::lifecycle::intent::Intent;
use plan::operations::restore::logical::scope::RestoreSelection;
use plan::operations::restore::physical::PhysicalRestoreRequest;

use self::application_login::admit_application;
use self::args::{RestoreArgs, RestoreMethod};
use self::operator::restore_by_operator;
use self::source::resolve_restore_source;
use crate::common::backup::accessible::AccessibleBackup;
use crate::common::backup::cluster::ClusterHandle;
use crate::common::context::CommandContext;
use crate::common::operation::new_operation::begin_operation;
use crate::common::operation::request::OperationRequest;
use crate::flags::backup::HelperPodArgs;
use crate::flags::global::GlobalArgs;
use crate::flags::write::DryRun;
use crate::output::Printer;

pub fn run_restore(args: &RestoreArgs, context: &mut CommandContext) -> Result<Exit, Failure> {
    context.global.backup_key.clone_from(&args.decrypt_with);
    let args = &resolve_restore_source(&context.global, args, &context.process)?;

    match args.method {
        RestoreMethod::Logical => Ok(logical::run_logical_restore(args, context)),
        RestoreMethod::Physical => run_physical_restore(args, context),
        RestoreMethod::Operator if args.decrypt_with.is_some() => {
            Err(Failure::usage("mariadb-operator cannot decrypt a backup")
                .with_hint("leave out --method operator"))
        }
        RestoreMethod::Operator => restore_by_operator(args, context),
    }
}

fn run_physical_restore(args: &RestoreArgs, context: &mut CommandContext) -> Result<Exit, Failure> {
    let CommandContext {
        global,
        process,
        printer,
    } = context;
    let preparing = prepare_physical_restore(global, args, process, printer);
    let (restore_request, local_copy) = run_async(false, preparing)?;

    let intent = Intent::PhysicalRestore(Box::new(restore_request));
    let (exit, may_be_resumed) = run_restore_operation(async |_| Ok((intent, None)), args, context);
    if let Some(copy) = local_copy.filter(|_| may_be_resumed) {
        if copy.readable_location != copy.original_location {
            announce_kept_file(&copy.readable_location, &mut context.printer);
        }
        copy.keep_on_disk();
    }
    Ok(exit)
}

/// Shows the result or the failure at once. Also returns whether `operation resume` may still need
/// the local copy of the backup, which can take further requests.
fn run_restore_operation(
    prepare: impl AsyncFnOnce(&mut CommandContext) -> Result<(Intent, Option<Api>), Failure>,
    args: &RestoreArgs,
    context: &mut CommandContext,
) -> (Exit, bool) {
    let change = args.cluster_change.skipping_rehearsal(args.skip_rehearsal);
    let mut may_have_begun = false;
    let work = async {
        let (intent, connected) = Box::pin(prepare(context)).await?;
        let request = OperationRequest::new(
            (change.target.as_ref(), change.write),
            async |context, api, target| {
                // An interruption can cancel the next call.
                may_have_begun = true;
                let output =
                    begin_operation(context, api, target, &intent, change.gitops_paused).await;
                may_have_begun = context.may_have_begun;
                Ok(Box::pin(admit_application(context, api, target, output?)).await)
            },
        );
        Box::pin(request.run_with(connected, context)).await
    };
    let result = run_async(false, work);
    let exit = context.printer.conclude(result);
    (
        exit,
        may_have_begun && may_be_unfinished(exit, &context.global, args, &context.process),
    )
}

fn may_be_unfinished(
    exit: Exit,
    global: &GlobalArgs,
    args: &RestoreArgs,
    process: &Process,
) -> bool {
    if matches!(exit, Exit::Failed | Exit::Refused) {
        let checking = async {
            let cluster =
                ClusterHandle::find(global, args.cluster_change.target.as_ref(), None, process)
                    .await?;
            Ok(cluster.is_known_to_be_idle(global.pod_timeout).await)
        };
        return !run_async(process.signals, Box::pin(checking)).unwrap_or(false);
    }
    matches!(
        exit,
        Exit::TimedOut | Exit::Interrupted | Exit::Forbidden | Exit::Unobserved
    )
}

async fn prepare_physical_restore(
    global: &GlobalArgs,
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
            "leave it out for -D, --table, --into, --replace, --accounts, --map-collations, --to-innodb and --from -",
        ));
    }

    let site =
        ClusterHandle::find(global, args.cluster_change.target.as_ref(), None, process).await?;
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
    ensure_binlogs_cover_time(&site, global, args, printer).await?;

    let observe_options = ObserveOptions::new(global.pod_timeout, process.clock);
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
    global: &GlobalArgs,
    args: &RestoreArgs,
    printer: &mut Printer,
) -> Result<(), Failure> {
    if let Some(until) = args.to_time {
        let beside = HelperPodArgs::default();
        Box::pin(site.collect_binlog_changes_until(
            &args.from,
            until,
            &beside,
            global.pod_timeout,
            printer,
        ))
        .await?;
    }
    Ok(())
}

fn announce_kept_file(file: &dyn std::fmt::Display, printer: &mut Printer) {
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
