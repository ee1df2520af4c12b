//! What all commands that write have in common: confirm, carry out, report the result.

use std::cell::Cell;
use std::path::Path;
use std::time::Instant;

use serde_json::Value;

use crate::api::Api;
use crate::api::connect::connect;
use crate::api::secret::with_password;
use crate::carry_out::journal::Held;
use crate::carry_out::operation::{OperationEnd, OperationEvent, Run, check};
use crate::cli::Request;
use crate::cli::write::Write;
use crate::commands::backup::save_errant;
use crate::commands::cluster::changed_target;
use crate::decide::operation::journal::{Holder, Operation};
use crate::decide::operation::plan::Plan;
use crate::decide::operation::switchover::outcome::writable_servers;
use crate::decide::operation::task::Task;
use crate::failure::{Exit, Failure, Kind};
use crate::model::names::{Ordinal, Target};
use crate::model::snapshot::Snapshot;
use crate::model::target_name::TargetName;
use crate::observe::Depth;
use crate::output::Printer;
use crate::output::command_line::OwnFlags;
use crate::output::operation::{OperationMessages, OperationOutput, Progress};
use crate::output::progress::WaitIndicator;
use crate::output::prompt::{self, Asker};
use crate::process::{Interrupts, Process, run_async, until_interrupted};

pub struct Desk<'a> {
    pub process: &'a Process,
    pub printer: &'a mut Printer,
    pub asker: Asker,
    pub flags: OwnFlags,
    pub write: Write,
    pub depth: Depth,
    pub holder: Holder,
    pub deadline: Option<Instant>,
    pub interrupts: &'a Cell<u32>,
}

/// Connects, finds the cluster, runs `work`, and shows its result.
pub fn run(
    request: &Request,
    (named, write): (Option<&TargetName>, Write),
    process: &mut Process,
    printer: &mut Printer,
    work: impl AsyncFnOnce(&mut Desk<'_>, &Api, &Target) -> Result<OperationOutput, Failure>,
) -> Exit {
    let (interrupts, signals) = (Cell::new(0), process.signals);
    let mut desk = Desk {
        asker: Asker::new(process),
        flags: OwnFlags::new(&request.connection, request.password_from.as_ref(), false),
        write,
        depth: Depth {
            exec: true,
            pod_timeout: request.pod_timeout,
            clock: process.clock,
        },
        holder: Holder {
            who: process.who.clone(),
            session: process.session(),
        },
        deadline: (!write.timeout.is_zero()).then(|| Instant::now() + write.timeout),
        interrupts: &interrupts,
        process,
        printer,
    };
    let work = async {
        let api = connect(
            &(&request.connection).into(),
            &desk.process.env,
            desk.process.home.as_deref(),
        )
        .await?;
        let api = with_password(api, request.password_from.as_ref(), false)
            .await?
            .showing_changes(write.show_requests);
        let target = changed_target(&api, named, write.yes, desk.process.terminal).await?;
        Box::pin(work(&mut desk, &api, &target)).await
    };
    let answer = run_async(false, leave_at_the_second(signals, &interrupts, work));
    shown(answer, printer)
}

/// A second Ctrl-C ends the program at once; the first one ends the operation after its current step.
async fn leave_at_the_second<T>(
    signals: bool,
    interrupts: &Cell<u32>,
    work: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    let mut heard = Interrupts::new(signals);
    let second = async {
        while interrupts.get() < 2 {
            heard.next().await;
            interrupts.set(interrupts.get() + 1);
        }
    };
    tokio::select! {
        biased;
        result = work => result,
        () = second => Err(Failure::new(Kind::Interrupted, "exited at once; the current step may be incomplete")
            .hint("`kubectl mariadb operation show` shows its progress; `operation resume` continues after 60 s")),
    }
}

pub fn shown(answer: Result<OperationOutput, Failure>, printer: &mut Printer) -> Exit {
    match answer {
        Ok(OperationOutput::Refused(refused)) => printer.show(&refused),
        Ok(OperationOutput::Planned(planned)) => printer.show(&planned),
        Ok(OperationOutput::Ended(ended)) => printer.show(&ended),
        Ok(OperationOutput::Volumes(change)) => printer.show(&change),
        Err(failure) => printer.fail(&failure),
    }
}

pub fn untouched(failure: Failure) -> Failure {
    if failure.kind == Kind::Interrupted {
        failure.and("nothing was changed")
    } else {
        failure
    }
}

/// `Some`: it was not confirmed.
pub async fn confirm(
    desk: &mut Desk<'_>,
    told: &OperationMessages<'_>,
    plan: &Plan,
) -> Result<Option<OperationOutput>, Failure> {
    let planned = told.plan(plan, None);
    desk.printer.brief(|out| planned.steps(out));
    if desk.write.yes {
        return Ok(None);
    }
    if !desk.asker.can_ask() {
        return Ok(Some(told.no_terminal()));
    }
    let question = told.question();
    let asked = async {
        if plan.discards_data() {
            desk.asker
                .confirm_loss(&question, &told.subject(), desk.printer)
                .await
        } else {
            desk.asker.confirm(&question, desk.printer).await
        }
    };
    let answer = until_interrupted(desk.process.signals, async { Ok(asked.await) })
        .await
        .map_err(untouched)?;
    Ok((answer != prompt::Confirmation::Yes).then(|| told.declined()))
}

pub async fn carry_out(
    desk: &mut Desk<'_>,
    api: &Api,
    told: &OperationMessages<'_>,
    set: &Value,
    held: &mut Held<'_>,
) -> Result<OperationOutput, Failure> {
    let run = Run {
        api,
        target: told.target,
        depth: desk.depth,
        pace: desk.process.pace,
        set,
        interrupts: desk.interrupts,
        deadline: desk.deadline,
    };
    let waiting = WaitIndicator::new(desk.process.terminal, "running");
    let mut end = loop {
        let printer = &mut *desk.printer;
        let mut tell = |event: &OperationEvent<'_>| {
            waiting.aside();
            printer.step(&Progress::new(event));
            waiting.back();
        };
        match waiting
            .during(Box::pin(run.carry_out(held, &mut tell)))
            .await
        {
            // The files were read, and decide how it continues: this plan is confirmed as well.
            OperationEnd::Changed(plan)
                if held
                    .operation()
                    .is_some_and(|operation| operation.goal.reads_first()) =>
            {
                let told = &told.as_in(held);
                if let Some(answer) = confirm(desk, told, &plan).await.transpose() {
                    held.drop_if_yielding().await;
                    if answer.is_err() || told.goal.yields() {
                        return answer;
                    }
                    let begun = held
                        .journal
                        .current
                        .iter()
                        .flat_map(|operation| &operation.begun)
                        .map(|step| step.id.clone());
                    return Ok(told.left_open(&begun.collect::<Vec<_>>()));
                }
                let holder = desk.holder.clone();
                let taken = held.write(|journal| {
                    if let Some(operation) = &mut journal.current {
                        operation.holder = Some(holder.clone());
                        operation.plan.clone_from(&plan);
                    }
                });
                if let Err(why) = taken.await {
                    return told.not_taken(why);
                }
            }
            end => break end,
        }
    };
    if matches!(end, OperationEnd::Refused(_)) {
        held.drop_if_yielding().await;
    }
    let Some(operation) = held.operation() else {
        return Ok(OperationMessages::nothing_to_resume(told.target));
    };
    if let (OperationEnd::Done { seen, remarks }, Task::Switchover(switchover)) =
        (&mut end, &operation.task)
        && switchover.has_diverged(seen)
        && !operation.aborting
    {
        remarks.push(
            Box::pin(saved(
                desk.depth,
                api,
                seen,
                (switchover.from, switchover.to),
            ))
            .await,
        );
    }
    if let Some(answer) = told
        .as_in(held)
        .ended_volumes(&end)
        .filter(|_| !operation.aborting)
    {
        return answer;
    }
    let writers = Box::pin(writers_at_end(&run, operation, &end)).await;
    let has_reverted_itself = held.journal.current.is_none() && operation.task.failure().is_some();
    match end {
        OperationEnd::Failed(failure) if has_reverted_itself => Err(failure),
        OperationEnd::Failed(failure) => {
            let failure = told.failed(failure, held.journal.current.as_ref());
            Err(match writers {
                Some(writers) => failure.and(&writers.replacen("No ", "no ", 1)),
                None => failure,
            })
        }
        end => Ok(told
            .ended(end, operation, &held.journal)
            .with_state(writers.as_deref())),
    }
}

/// Which server accepts writes at the end of an operation that moves the primary, read from the
/// servers.
async fn writers_at_end(
    run: &Run<'_>,
    operation: &Operation,
    end: &OperationEnd,
) -> Option<String> {
    if !operation.moves_primary() {
        return None;
    }
    if let OperationEnd::Done { seen, .. } = end {
        return writable_servers(seen);
    }

    match check(run.api, run.target, run.depth, None).await {
        Ok(seen) => writable_servers(&seen),
        Err(_) => {
            Some("No server could be queried, so it is unknown which one accepts writes".to_owned())
        }
    }
}

/// Saves the transactions that only a former primary has, and returns the remark about it. The failover has succeeded either way.
async fn saved(
    depth: Depth,
    api: &Api,
    seen: &mut Snapshot,
    servers: (Ordinal, Ordinal),
) -> String {
    let pod = seen.pod_name(servers.0);
    let file = format!(
        "{pod}-errant-{}.sql",
        depth.clock.now().strftime("%Y%m%dT%H%M%SZ")
    );
    match save_errant(api, seen, depth, servers, Path::new(&file)).await {
        Ok(saved) => saved.summary(),
        Err(failure) => format!(
            "Run `kubectl mariadb backup errant {pod} --to {file}` before the rebuild: {}.",
            failure.message
        ),
    }
}
