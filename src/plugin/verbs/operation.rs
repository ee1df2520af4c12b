//! The `operation` commands: they show, stop, resume and abort operations.

pub mod args;
mod give_up;
pub mod screen;

use api::Api;
use api::connection::connect;
use api::process::{Process, run_async};
use execute::operation::journal::{JournalHandle, list_operation_journals};
use model::failure::{Exit, Failure};
use model::names::Target;
use observe::find_operation_target;
use plan::lifecycle::events::JournalWriteError;
use plan::lifecycle::journal::LockHolder;

use self::args::{AbortArgs, ContinueArgs, OperationArgs, OperationVerb, ResumeArgs, TargetArgs};
use self::screen::{JournalList, JournalStatus};
use crate::common::cluster::select_target_to_change;
use crate::common::context::CommandContext;
use crate::common::operation::request::{OperationRequest, print_operation_output};
use crate::common::operation::resume::{Resumption, resume_operation};
use crate::flags::global::GlobalArgs;
use crate::output::command_line::InheritedFlags;
use crate::output::operation::OperationMessages;
use crate::verbs::copy::open_move::continue_move;
use crate::verbs::restore::application_login::admit_application;

/// Runs a subcommand of `operation`.
pub fn run_operation(args: &OperationArgs, context: &mut CommandContext) -> Result<Exit, Failure> {
    match &args.verb {
        OperationVerb::List => list_operations(context),
        OperationVerb::Show(args) => show_operation(args, context),
        OperationVerb::Stop(args) => request_operation_stop(args, context),
        OperationVerb::Resume(args) => resume_request(args).run(context),
        OperationVerb::Abort(args) => abort_request(args).run(context),
    }
}

pub fn resume_request(args: &ContinueArgs) -> OperationRequest<'_> {
    continuation(
        &args.resume,
        Resumption {
            is_committed: args.committed,
            ..Resumption::default()
        },
    )
}

pub fn abort_request(args: &AbortArgs) -> OperationRequest<'_> {
    if args.give_up {
        give_up::request(&args.resume)
    } else {
        continuation(&args.resume, Resumption::ABORT)
    }
}

fn continuation<'a>(args: &ResumeArgs, mut request: Resumption<'a>) -> OperationRequest<'a> {
    request.confirms_same_data = args.same_data;
    OperationRequest::new(
        (args.target.as_ref(), args.write),
        async move |context, api, target| {
            context.is_resuming = true;
            let target = find_operation_target(api, target).await;
            let output = resume_operation(context, api, &target, request).await?;
            let output = Box::pin(admit_application(context, api, &target, output)).await;
            Box::pin(continue_move(context, api, &target, output, request)).await
        },
    )
}

fn list_operations(context: &mut CommandContext) -> Result<Exit, Failure> {
    let CommandContext {
        global,
        process,
        printer,
    } = context;
    let flags = InheritedFlags::of(global, false);
    let work = async {
        let api = connect(
            &(&global.connection).into(),
            &process.env,
            process.home.as_deref(),
        )
        .await?;
        list_operation_journals(&api, api.namespace()).await
    };

    let items = run_async(process.signals, work)?
        .iter()
        .map(|(target, journal)| JournalStatus::new(target, journal, &flags, process.clock.now()))
        .collect();
    Ok(printer.print_result(&JournalList { items }))
}

fn show_operation(args: &TargetArgs, context: &mut CommandContext) -> Result<Exit, Failure> {
    let CommandContext {
        global,
        process,
        printer,
    } = context;
    let flags = InheritedFlags::of(global, false);
    let work = async {
        let (api, target) = connect_to_operation(global, args, process).await?;
        let handle = JournalHandle::read(
            &api,
            &target,
            lock_holder_without_session(process),
            process.clock,
            process.pace.patience,
        )
        .await?;
        Ok(JournalStatus::new(
            &target,
            &handle.journal,
            &flags,
            process.clock.now(),
        ))
    };

    let journal = run_async(process.signals, work)?;
    Ok(printer.print_result(&journal))
}

fn request_operation_stop(
    args: &TargetArgs,
    context: &mut CommandContext,
) -> Result<Exit, Failure> {
    let CommandContext {
        global,
        process,
        printer,
    } = context;
    let flags = InheritedFlags::of(global, false);
    let work = async {
        let (api, target) = connect_to_operation(global, args, process).await?;
        let mut handle = JournalHandle::read(
            &api,
            &target,
            lock_holder_without_session(process),
            process.clock,
            process.pace.patience,
        )
        .await?;

        let Some(current) = handle.journal.current_operation.clone() else {
            return Ok(OperationMessages::nothing_to_resume_output(&target));
        };
        let messages = OperationMessages::from_operation(&target, &current, flags.clone());
        let Some(holder) = &current.lock_holder else {
            return Ok(messages.operation_not_running_output());
        };

        match handle.request_stop().await {
            Ok(()) => Ok(messages.stop_requested_output(holder)),
            Err(JournalWriteError::TakenOver(_)) => Ok(messages.operation_not_running_output()),
            Err(JournalWriteError::Failed(failure)) => Err(failure),
        }
    };

    Ok(print_operation_output(
        run_async(process.signals, work)?,
        printer,
    ))
}

/// Returns a lock holder with an empty session id. It is for commands that never take the lock,
/// because they only read the journal or request a stop.
fn lock_holder_without_session(process: &Process) -> LockHolder {
    LockHolder {
        user_at_host: process.who.clone(),
        session_id: String::new(),
    }
}

/// Connects, and finds the workload whose journal has the cluster's operation.
async fn connect_to_operation(
    global: &GlobalArgs,
    args: &TargetArgs,
    process: &Process,
) -> Result<(Api, Target), Failure> {
    let flags = (&global.connection).into();
    let api = connect(&flags, &process.env, process.home.as_deref()).await?;
    let named =
        select_target_to_change(&api, args.target.as_ref(), false, process.terminal).await?;
    let target = find_operation_target(&api, &named).await;
    Ok((api, target))
}
