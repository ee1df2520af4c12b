//! `operation abort --give-up`: ends an operation that neither `resume` nor `abort` can finish.

use std::time::Instant;

use crate::api::Api;
use crate::carry_out::journal::StoredJournal;
use crate::carry_out::operation::check;
use crate::cli::Request;
use crate::cli::operation::Going;
use crate::cli::write::DryRun;
use crate::decide::operation::give_up::by_hand;
use crate::decide::operation::journal::Operation;
use crate::decide::operation::resumption::held_by;
use crate::decide::operation::switchover::outcome::writable_servers;
use crate::failure::{Exit, Failure};
use crate::model::names::Target;
use crate::output::Printer;
use crate::output::operation::{OperationMessages, OperationOutput};
use crate::output::prompt;
use crate::process::{Pace, Process, until_interrupted};

use super::desk::{Desk, run, untouched};

pub(super) fn give_up(
    request: &Request,
    args: &Going,
    process: &mut Process,
    printer: &mut Printer,
) -> Exit {
    run(
        request,
        (args.target.as_ref(), args.write),
        process,
        printer,
        async |desk, api, target| unlock(desk, api, target).await,
    )
}

async fn unlock(
    desk: &mut Desk<'_>,
    api: &Api,
    target: &Target,
) -> Result<OperationOutput, Failure> {
    let Some(found) = StoredJournal::read(api, target)
        .await?
        .filter(StoredJournal::locks)
    else {
        return Ok(OperationMessages::nothing_to_resume(target));
    };
    let operation = found
        .journal
        .as_ref()
        .ok()
        .and_then(|journal| journal.current.as_ref());
    let told = OperationMessages::of_given_up(target, operation, desk.flags.clone());
    if let Some(holder) = found.holder() {
        let pace = desk.process.pace;
        desk.printer
            .brief(|out| told.watches(holder, pace.silence, out));
        let still = stands_still(api, target, &found, pace);
        if !until_interrupted(desk.process.signals, still)
            .await
            .map_err(untouched)?
        {
            return Ok(told.refused(&held_by(target, holder), true));
        }
    }
    let bootstrap_node = operation
        .and_then(|operation| operation.memo.bootstrap_node)
        .map(|node| node.ordinal);
    let seen = until_interrupted(
        desk.process.signals,
        Box::pin(check(api, target, desk.depth, bootstrap_node)),
    )
    .await
    .map_err(untouched)?;
    let left = by_hand(&seen, found.journal.as_ref().ok());
    if desk.write.dry_run != DryRun::None {
        return Ok(told.given_up(left, true));
    }
    if !desk.write.yes {
        if !desk.asker.can_ask() {
            return Ok(told.no_terminal());
        }
        let question = told.asks_to_give_up();
        let asked = desk.asker.confirm(&question, desk.printer);
        let answer = until_interrupted(desk.process.signals, async { Ok(asked.await) })
            .await
            .map_err(untouched)?;
        if answer != prompt::Confirmation::Yes {
            return Ok(told.declined());
        }
    }
    found
        .give_up(api, target, &desk.holder.who, desk.process.clock.now())
        .await?;
    let writers =
        writable_servers(&seen).filter(|_| operation.is_some_and(Operation::moves_primary));
    Ok(told.given_up(left, false).with_state(writers.as_deref()))
}

/// Whether the operation does not change for as long as a heartbeat may stop (safety E1).
async fn stands_still(
    api: &Api,
    target: &Target,
    found: &StoredJournal,
    pace: Pace,
) -> Result<bool, Failure> {
    let began = Instant::now();
    while began.elapsed() < pace.silence {
        tokio::time::sleep(pace.silence / 20).await;
        if !StoredJournal::read(api, target)
            .await?
            .is_some_and(|now| now.is_as(found))
        {
            return Ok(false);
        }
    }
    Ok(true)
}
