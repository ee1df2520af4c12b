//! Statements on all servers of a cluster, in parallel.

use futures::future::join_all;

use api::PodRef;
use api::process::{SignalListener, run_async};
use api::sql::client::SqlSessionError;
use diagnose::servers::server_choice::{ChosenServerRole, SqlEffect, ensure_has_members};
use model::failure::{Exit, Failure};
use model::names::Ordinal;
use sql::statement::{Quoting, SplitStatement};

use super::args::SqlArgs;
use super::context::{ChosenServer, SqlContext};
use super::input::ValidatedSqlInput;
use super::run::{ResultSink, StatementRunner, connect_failure, load_context};
use super::screen::SqlResultWriter;
use super::screen::side_by_side::{BufferedServerResults, SqlComparison};
use crate::common::context::CommandContext;
use crate::flags::global::GlobalArgs;

/// Runs the SQL statements on all servers, and shows the results side by side.
pub fn run_on_all_servers(
    args: &SqlArgs,
    input: &ValidatedSqlInput,
    context: &mut CommandContext,
) -> Result<Exit, Failure> {
    let (global, process) = (&context.global, &context.process);
    let work = async {
        let mut interrupts = SignalListener::new(process.signals);
        let context = load_context(global, args, process, &mut interrupts).await?;
        ensure_has_members(&context.snapshot)?;

        let queries = context.snapshot.members.iter().map(|(ordinal, member)| {
            let pod = context.snapshot.pod_name(*ordinal);
            let context = &context;
            let interrupts = SignalListener::new(process.signals);
            async move {
                match member.server.as_result() {
                    Ok(_) => query_server(global, args, input, context, *ordinal, interrupts).await,
                    Err(why) => BufferedServerResults {
                        failure: Some(connect_failure(
                            &pod,
                            &SqlSessionError::NotStarted(why.clone()),
                            &args.server(),
                        )),
                        pod,
                        statement_results: Vec::new(),
                    },
                }
            }
        });
        Ok(join_all(queries).await)
    };

    // Split the input as most servers would. A server with other quoting rules shows up as a
    // difference.
    let statements: Result<Vec<SplitStatement>, Failure> =
        input.statements(Quoting::default()).and_then(|stream| {
            stream
                .map(|statement| Ok(statement?.display_form))
                .collect()
        });

    let answers = run_async(false, work)?;
    let comparison = SqlComparison::new(&statements?, answers);
    Ok(context.printer.print_result(&comparison))
}

/// Runs the SQL statements on one server and collects the results. Each call handles Ctrl-C for its
/// own server.
async fn query_server(
    global: &GlobalArgs,
    args: &SqlArgs,
    input: &ValidatedSqlInput,
    context: &SqlContext,
    member: Ordinal,
    mut interrupts: SignalListener,
) -> BufferedServerResults {
    let mut output = ResultSink::buffering();
    let server = ChosenServer {
        pod: PodRef::for_member(&context.snapshot, member),
        role: ChosenServerRole::NamedByUser,
        statement_effect: SqlEffect::ReadsOnly,
    };

    let run_statements = async {
        let mut runner = StatementRunner::open(context, server, args, global.pod_timeout).await?;
        let run_on_all_servers = input.statements(runner.session_status.quoting)?;
        runner
            .run_all(run_on_all_servers, &mut interrupts, &mut output)
            .await
    };
    let failure = run_statements.await.err();

    let statement_results = if let SqlResultWriter::Buffered(buffered) = output.writer {
        buffered.statement_results
    } else {
        Vec::new()
    };
    BufferedServerResults {
        pod: context.snapshot.pod_name(member),
        statement_results,
        failure,
    }
}
