//! `operation …`: shows, resumes and aborts operations. The commands that start one are in [`begin`].

mod begin;
mod desk;
mod give_up;
mod restore;

use crate::api::Api;
use crate::api::connect::connect;
use crate::api::custody::custody;
use crate::api::objects::get_stateful_set;
use crate::carry_out::journal::{Held, Unwritten, all};
use crate::carry_out::operation::check_for;
use crate::carry_out::prepare::{stands_still, unseen, whole_set};
use crate::cli::Request;
use crate::cli::operation::{Going, OperationVerb, TargetArgs};
use crate::cli::write::DryRun;
use crate::commands::cluster::changed_target;
use crate::decide::operation::goal::Goal;
use crate::decide::operation::intent::Intent;
use crate::decide::operation::journal::{Holder, Operation};
use crate::decide::operation::resumption::{held_by, unfinished};
use crate::decide::operation::switchover::outcome::writable_servers;
use crate::decide::operation::upgrade::UpgradeRequest;
use crate::decide::volumes::prune::autoscaled;
use crate::failure::{Exit, Failure};
use crate::model::names::Target;
use crate::output::Printer;
use crate::output::command_line::OwnFlags;
use crate::output::operation::{JournalList, JournalStatus, OperationMessages, OperationOutput};
use crate::process::{Process, run_async, until_interrupted};

use desk::{Desk, carry_out, confirm, run, shown, untouched};

pub use begin::{bootstrap, change, expand, prune, recover};
pub use restore::restore;

/// `operation …`.
pub fn operations(
    request: &Request,
    verb: &OperationVerb,
    process: &mut Process,
    printer: &mut Printer,
) -> Exit {
    match verb {
        OperationVerb::List => list(request, process, printer),
        OperationVerb::Show(args) => show(request, args, process, printer),
        OperationVerb::Stop(args) => ask_to_stop(request, args, process, printer),
        OperationVerb::Resume(args) => continue_operation(request, args, false, process, printer),
        OperationVerb::Abort(args) if args.give_up => {
            give_up::give_up(request, &args.going, process, printer)
        }
        OperationVerb::Abort(args) => {
            continue_operation(request, &args.going, true, process, printer)
        }
    }
}

fn continue_operation(
    request: &Request,
    args: &Going,
    abort: bool,
    process: &mut Process,
    printer: &mut Printer,
) -> Exit {
    run(
        request,
        (args.target.as_ref(), args.write),
        process,
        printer,
        async |desk, api, target| resume(request, desk, api, target, abort).await,
    )
}

async fn resume(
    request: &Request,
    desk: &mut Desk<'_>,
    api: &Api,
    target: &Target,
    abort: bool,
) -> Result<OperationOutput, Failure> {
    let (clock, pace) = (desk.process.clock, desk.process.pace);
    let set = whole_set(api, target).await?;
    let mut held = Held::read(api, target, desk.holder.clone(), clock, pace.patience).await?;
    let Some(current) = held.journal.current.clone() else {
        let same = held.journal.set_uid == set["metadata"]["uid"].as_str().unwrap_or_default();
        if !abort
            && same
            && held
                .journal
                .rests(&get_stateful_set(api, &target.namespace, &target.name).await?)
        {
            // It is complete up to its partition; the rest of the rollout is a new operation.
            return Box::pin(begin::begin(
                desk,
                api,
                target,
                &Intent::Upgrade(UpgradeRequest::default()),
                false,
            ))
            .await;
        }
        return Ok(OperationMessages::nothing_to_resume(target));
    };
    let told = OperationMessages::of_operation(target, &current, desk.flags.clone());
    if held.journal.set_uid != set["metadata"]["uid"].as_str().unwrap_or_default() {
        return Ok(told.of_another_set());
    }
    // Like `restore` itself: it may take hours, and clients wait for its end.
    if matches!(current.goal, Goal::Restore | Goal::Replace) && !request.has_timeout {
        desk.deadline = None;
    }
    if let Some(answer) = still_held(desk, &told, &mut held).await? {
        return Ok(answer);
    }
    let Some(mut operation) = held.journal.current.clone() else {
        return Ok(OperationMessages::nothing_to_resume(target));
    };
    if (operation.started, operation.goal.yields()) != (current.started, current.goal.yields()) {
        return Ok(told.refused(&unfinished(target, &operation), true));
    }
    let checking = check_for(
        operation.goal,
        api,
        target,
        desk.depth,
        operation.memo.bootstrap_node.map(|node| node.ordinal),
    );
    let seen = until_interrupted(desk.process.signals, Box::pin(checking))
        .await
        .map_err(untouched)?;
    let mut remaining = operation.resume(&seen, abort).map_err(unseen)?;
    if operation.goal == Goal::Prune && !operation.aborting {
        remaining = autoscaled(&target.name, &custody(api, &target.namespace, &set).await)
            .map_or(remaining, Err);
    }
    let plan = match remaining {
        Ok(plan) => plan,
        Err(refusal) => {
            if desk.write.dry_run == DryRun::None {
                held.drop_if_yielding().await;
            }
            let writers = writable_servers(&seen).filter(|_| operation.moves_primary());
            let refused = told.refused(&refusal, held.journal.current.is_some());
            return Ok(refused.with_state(writers.as_deref()));
        }
    };
    let told = told.about(&operation.task);
    if desk.write.dry_run != DryRun::None {
        return Ok(told.planned(&plan, None));
    }
    if !operation.aborting && !plan.is_within(&operation.plan) {
        desk.printer.brief(|out| told.other_plan(out));
    }
    if let Some(answer) = confirm(desk, &told, &plan).await? {
        return Ok(answer);
    }
    operation.holder = Some(desk.holder.clone());
    operation.plan = plan;
    if let Err(why) = held
        .write(|journal| {
            journal.current = Some(Operation {
                beat: beat(journal),
                ..operation.clone()
            });
        })
        .await
    {
        return told.not_taken(why);
    }
    Box::pin(carry_out(desk, api, &told, &set, &mut held)).await
}

/// The refusal if another client still carries the operation out.
async fn still_held(
    desk: &mut Desk<'_>,
    told: &OperationMessages<'_>,
    held: &mut Held<'_>,
) -> Result<Option<OperationOutput>, Failure> {
    let holder = |held: &Held<'_>| held.journal.current.as_ref()?.holder.clone();
    let (Some(before), pace) = (holder(held), desk.process.pace) else {
        return Ok(None);
    };
    desk.printer
        .brief(|out| told.watches(Some(&before), pace.silence, out));
    let is_still = until_interrupted(desk.process.signals, stands_still(held, pace))
        .await
        .map_err(untouched)?;
    Ok((!is_still).then(|| told.refused(&held_by(told.target, holder(held).as_ref()), true)))
}

/// The heartbeat continues from its last value.
fn beat(journal: &crate::decide::operation::journal::Journal) -> u64 {
    journal
        .current
        .as_ref()
        .map_or(0, |operation| operation.beat)
}

fn list(request: &Request, process: &Process, printer: &mut Printer) -> Exit {
    let flags = OwnFlags::new(&request.connection, request.password_from.as_ref(), false);
    let work = async {
        let api = connect(
            &(&request.connection).into(),
            &process.env,
            process.home.as_deref(),
        )
        .await?;
        all(&api, api.namespace()).await
    };
    match run_async(process.signals, work) {
        Ok(found) => printer.show(&JournalList {
            items: found
                .iter()
                .map(|(target, journal)| JournalStatus::new(target, journal, &flags))
                .collect(),
        }),
        Err(failure) => printer.fail(&failure),
    }
}

fn show(request: &Request, args: &TargetArgs, process: &Process, printer: &mut Printer) -> Exit {
    let flags = OwnFlags::new(&request.connection, request.password_from.as_ref(), false);
    let work = async {
        let api = connect(
            &(&request.connection).into(),
            &process.env,
            process.home.as_deref(),
        )
        .await?;
        let target = changed_target(&api, args.target.as_ref(), false, process.terminal).await?;
        let held = Held::read(
            &api,
            &target,
            reader(process),
            process.clock,
            process.pace.patience,
        )
        .await?;
        Ok(JournalStatus::new(&target, &held.journal, &flags))
    };
    match run_async(process.signals, work) {
        Ok(journal) => printer.show(&journal),
        Err(failure) => printer.fail(&failure),
    }
}

fn ask_to_stop(
    request: &Request,
    args: &TargetArgs,
    process: &Process,
    printer: &mut Printer,
) -> Exit {
    let flags = OwnFlags::new(&request.connection, request.password_from.as_ref(), false);
    let work = async {
        let api = connect(
            &(&request.connection).into(),
            &process.env,
            process.home.as_deref(),
        )
        .await?;
        let target = changed_target(&api, args.target.as_ref(), false, process.terminal).await?;
        let mut held = Held::read(
            &api,
            &target,
            reader(process),
            process.clock,
            process.pace.patience,
        )
        .await?;
        let Some(current) = held.journal.current.clone() else {
            return Ok(OperationMessages::nothing_to_resume(&target));
        };
        let told = OperationMessages::of_operation(&target, &current, flags.clone());
        let Some(holder) = &current.holder else {
            return Ok(told.stands_already());
        };
        match held.ask_to_stop().await {
            Ok(()) => Ok(told.asked_to_stop(holder)),
            Err(Unwritten::TakenOver(_)) => Ok(told.stands_already()),
            Err(Unwritten::Failed(failure)) => Err(failure),
        }
    };
    shown(run_async(process.signals, work), printer)
}

/// For commands that only read the journal, or request a stop.
fn reader(process: &Process) -> Holder {
    Holder {
        who: process.who.clone(),
        session: String::new(),
    }
}
