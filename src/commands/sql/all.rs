//! Statements on all servers of a cluster, in parallel.

use futures::future::join_all;

use super::input::CheckedInput;
use super::place::{SqlContext, SqlServer};
use super::run::{Out, Running, find, unasked};
use crate::cli::{self, Request};
use crate::decide::sql::{ChosenRole, SqlEffect, any};
use crate::failure::{Exit, Failure};
use crate::model::sql::{Quoting, Statement};
use crate::output::Printer;
use crate::output::sql::Writer;
use crate::output::sql::side::{ServerAnswers, SqlComparison};
use crate::process::{Interrupts, Process, run_async};

/// Runs the input on all servers, and shows the results side by side.
pub fn statements(
    request: &Request,
    args: &cli::Sql,
    input: &CheckedInput,
    process: &Process,
    printer: &mut Printer,
) -> Exit {
    let work = async {
        let mut interrupts = Interrupts::new(process.signals);
        let place = find(request, args, process, &mut interrupts).await?;
        any(&place.seen)?;
        let ask = place.seen.members.iter().map(|(ordinal, member)| {
            let pod = place.seen.pod_name(*ordinal);
            let (place, interrupts) = (&place, Interrupts::new(process.signals));
            async move {
                match member.server.known() {
                    Ok(_) => one(request, args, input, place, pod, interrupts).await,
                    Err(why) => ServerAnswers {
                        failure: Some(unasked(&pod, why, &args.on)),
                        pod,
                        answers: Vec::new(),
                    },
                }
            }
        });
        Ok(join_all(ask).await)
    };
    // Split as most servers would: a server that reads quotes in another way shows a difference.
    let asked: Result<Vec<Statement>, Failure> = input
        .statements(Quoting::default())
        .and_then(|statements| statements.map(|next| Ok(next?.shown)).collect());
    match (run_async(false, work), asked) {
        (Ok(answered), Ok(asked)) => printer.show(&SqlComparison::new(&asked, answered)),
        (Err(failure), _) | (_, Err(failure)) => printer.fail(&failure),
    }
}

/// The results of one server. Ctrl-C stops each server separately.
async fn one(
    request: &Request,
    args: &cli::Sql,
    input: &CheckedInput,
    place: &SqlContext,
    pod: String,
    mut interrupts: Interrupts,
) -> ServerAnswers {
    let mut out = Out::held();
    let server = SqlServer {
        pod: place.pod(pod.clone()),
        role: ChosenRole::Named,
        effect: SqlEffect::Reads,
    };
    let asking = async {
        let mut running = Running::open(place, server, args, request.pod_timeout).await?;
        let statements = input.statements(running.standing.quoting)?;
        running.all(statements, &mut interrupts, &mut out).await
    };
    let failure = asking.await.err();
    let answers = if let Writer::Held(held) = out.writer {
        held.answers
    } else {
        Vec::new()
    };
    ServerAnswers {
        pod,
        answers,
        failure,
    }
}
