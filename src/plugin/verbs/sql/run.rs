//! Runs statements one after the other on one server.

use std::collections::VecDeque;
use std::io;
use std::time::Duration;

use api::permission::MayBeForbidden;
use api::process::{Process, SignalListener, run_async};
use api::sql::client::{
    ClientSession, SessionStatus, SqlLogin, SqlSessionError, StatementOutcome, StatementOutput,
    kill_connection, kill_query,
};
use diagnose::servers::server_choice::{ChosenServerRole, ServerSelector, SqlEffect};
use model::failure::{Exit, Failure, FailureKind};
use sql::statement::SplitStatement;

use super::args::SqlArgs;
use super::context::{ChosenServer, SqlContext};
use super::input::{InputStatement, InputStatements, ValidatedSqlInput};
use super::screen::buffered::BufferedResults;
use super::screen::{SqlOutputBuffer, SqlResultWriter};
use crate::common::context::CommandContext;
use crate::common::stored_logins::StoredLogins;
use crate::flags::global::GlobalArgs;
use crate::output::Printer;
use crate::output::command_line::InheritedFlags;
use crate::output::progress::with_spinner;

/// How long to wait for another result row before the buffered rows are printed. Rows are buffered
/// to determine the column widths of a table.
const IDLE_FLUSH_DELAY: Duration = Duration::from_millis(100);

/// Output is written in chunks of about this many bytes.
const OUTPUT_CHUNK_BYTES: usize = 32 << 10;

/// Timeout for killing a statement, which takes milliseconds unless the server hangs.
const KILL_TIMEOUT: Duration = Duration::from_secs(10);

/// How many bytes of a large input are sent ahead of the running statement.
const MAX_PIPELINED_BYTES: usize = 8 << 20;

const MAX_PIPELINED_STATEMENTS: usize = 4096;

/// Runs all statements of the input; stops at the first that fails.
pub fn run_on_one_server(
    args: &SqlArgs,
    input: &ValidatedSqlInput,
    context: &mut CommandContext,
) -> Result<Exit, Failure> {
    let CommandContext {
        global,
        process,
        printer,
    } = context;
    let task_printer = &mut *printer;
    let work = async {
        let mut interrupts = SignalListener::new(process.signals);
        let context = load_context(global, args, process, &mut interrupts).await?;
        let server = context.choose_server(args, input.effect())?;
        print_chosen_server(&server, task_printer);
        Box::pin(context.ensure_statements_fit(&server, input.load_program(), process.clock))
            .await?;
        if let Some(note) = input.skipped_notices_note() {
            task_printer.print_remark(note);
        }
        if input.is_truncated_dump() {
            task_printer.print_remark("the dump is incomplete: mariadb-dump ends with `-- Dump completed`, and this file does not");
        }

        let mut runner =
            StatementRunner::connect(&context, server, args, input.is_large(), global.pod_timeout)
                .await?;
        runner.warn_if_commit_is_required(task_printer);
        let statements = input.statements(runner.session_status.quoting)?;
        let mut output = ResultSink::printing_to(task_printer, &runner.server.pod.name);
        let result = runner
            .run_all(statements, &mut interrupts, &mut output)
            .await;

        let failure = result.as_ref().err();
        output.writer.finish(failure, &mut output.output_buffer);
        let flush_result = output.flush();
        if input.may_change_accounts()
            && failure.is_none_or(|failure| failure.kind != FailureKind::Interrupted)
        {
            let logins = StoredLogins::check(&context.api, &context.snapshot).await;
            for warning in logins.describe_problems(&InheritedFlags::of(global, false)) {
                task_printer.print_progress(&warning);
            }
        }
        Ok(match (failure, flush_result) {
            (Some(failure), _) => task_printer.print_failure_to_stderr_only(failure),
            (None, Err(error)) if error.kind() != io::ErrorKind::BrokenPipe => {
                task_printer.print_failure_to_stderr_only(&output_failure(&error))
            }
            (None, _) => Exit::Ok,
        })
    };

    run_async(false, work)
}

/// Connects to the cluster and reads its state, before any statement runs. Ctrl-C cancels this.
pub async fn load_context(
    global: &GlobalArgs,
    args: &SqlArgs,
    process: &Process,
    interrupts: &mut SignalListener,
) -> Result<SqlContext, Failure> {
    let loading = with_spinner(
        process.terminal,
        "reading the cluster",
        SqlContext::load(global, args, process),
    );
    tokio::select! {
        biased;
        context = loading => context,
        signal = interrupts.next_signal() => Err(Failure::new(FailureKind::Interrupted, format!("interrupted by {signal}; no statement was run"))),
    }
}

/// Prints which server was chosen to run the statements, if it could have been another one.
pub fn print_chosen_server(server: &ChosenServer, printer: &mut Printer) {
    if matches!(
        server.role,
        ChosenServerRole::SyncedGaleraMember
            | ChosenServerRole::Replica
            | ChosenServerRole::Primary
    ) {
        printer.print_remark(&format!("on {}, {}", server.pod.name, server.role));
    }
}

/// Runs statements in a session on one server, and can kill them.
pub struct StatementRunner<'a> {
    context: &'a SqlContext,
    pub server: ChosenServer,
    session: ClientSession,
    pub session_status: SessionStatus,
    /// The number of pipelined statements that finished while a kill was being carried out.
    statements_finished_during_kill: usize,
}

/// The destination of statement results: the terminal, or a buffer.
pub struct ResultSink<'p> {
    pub writer: SqlResultWriter,
    output_buffer: SqlOutputBuffer,
    /// The printer that shows the results. `None` if the results are buffered instead of printed.
    printer: Option<&'p mut Printer>,
}

impl<'p> ResultSink<'p> {
    /// A sink that prints results as they arrive.
    pub fn printing_to(printer: &'p mut Printer, pod: &str) -> Self {
        Self {
            writer: printer.sql_writer(pod),
            output_buffer: SqlOutputBuffer::default(),
            printer: Some(printer),
        }
    }

    /// A sink that buffers the results, so that they can be compared.
    pub fn buffering() -> Self {
        Self {
            writer: SqlResultWriter::Buffered(BufferedResults::default()),
            output_buffer: SqlOutputBuffer::default(),
            printer: None,
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        self.printer.as_mut().map_or(Ok(()), |printer| {
            printer.flush_sql_output(&mut self.output_buffer)
        })
    }

    fn write_output(&mut self, received: StatementOutput) -> Option<StatementOutcome> {
        let writer = &mut self.writer;
        let page = &mut self.output_buffer;
        match received {
            StatementOutput::Columns(columns) => writer.set_columns(columns, page),
            StatementOutput::Row(row) => writer.push_row(row, page),
            StatementOutput::EndOfResultSet => writer.end_result_set(page),
            StatementOutput::Done(done) => {
                writer.end_statement(&done, page);
                return Some(done);
            }
        }
        None
    }

    fn size_limit_error(&self) -> Option<String> {
        if let SqlResultWriter::Buffered(buffered) = &self.writer {
            buffered.size_limit_error()
        } else {
            None
        }
    }
}

/// How a statement ended.
pub enum StatementEnd {
    Done(StatementOutcome),
    /// The statement was stopped because stdout was closed, for example by `| head`.
    StdoutClosed,
}

impl<'a> StatementRunner<'a> {
    /// Connects to the server. If the statements may change data, this also verifies that the
    /// server is still writable.
    ///
    /// # Errors
    /// If the server cannot be queried, or is no longer writable.
    pub async fn open(
        context: &'a SqlContext,
        server: ChosenServer,
        args: &SqlArgs,
        timeout: Duration,
    ) -> Result<Self, Failure> {
        Self::connect(context, server, args, false, timeout).await
    }

    /// Opens a session. With `is_pipelined`, statements are sent before earlier ones have ended.
    async fn connect(
        context: &'a SqlContext,
        server: ChosenServer,
        args: &SqlArgs,
        is_pipelined: bool,
        timeout: Duration,
    ) -> Result<Self, Failure> {
        let api = &context.api;
        let login = &SqlLogin {
            memory_limit: context.memory_limit_of(&server.pod),
            ..context.login.clone()
        };
        let opened = if is_pipelined {
            ClientSession::open_pipelined(api, &server.pod, login, !args.write, timeout).await
        } else {
            ClientSession::open(api, &server.pod, login, !args.write, timeout).await
        };
        let (session, session_status) =
            opened.map_err(|error| connect_failure(&server.pod.name, &error, &args.server()))?;

        if server.statement_effect == SqlEffect::ChangesData && session_status.is_server_read_only {
            return Err(Failure::refused(format!(
                "{} became read-only after it was checked",
                server.pod.name
            )));
        }

        Ok(Self {
            context,
            server,
            session,
            session_status,
            statements_finished_during_kill: 0,
        })
    }

    pub fn warn_if_commit_is_required(&self, printer: &mut Printer) {
        if self.session_status.requires_commit {
            printer.print_remark(&format!(
                "autocommit is off on {}: changes without COMMIT are rolled back",
                self.server.pod.name
            ));
        }
    }

    /// Runs statements up to the first that fails, or until stdout is closed.
    pub async fn run_all(
        &mut self,
        mut statements: InputStatements,
        interrupts: &mut SignalListener,
        output: &mut ResultSink<'_>,
    ) -> Result<(), Failure> {
        let mut in_flight = VecDeque::new();
        loop {
            self.send_next_statements(&mut statements, &mut in_flight)?;
            let Some(statement) = in_flight.pop_front() else {
                break;
            };

            let end = self
                .receive_results(&statement.display_form, interrupts, output)
                .await;
            let end = end.map_err(|failure| {
                if self.session.is_pipelined() {
                    failure.with_detail(&format!(
                        "all statements before {} have run",
                        statement.location()
                    ))
                } else {
                    failure
                }
            });

            match end? {
                StatementEnd::Done(StatementOutcome { error: None, .. }) => {}
                StatementEnd::Done(StatementOutcome {
                    error: Some(error), ..
                }) => {
                    let location_suffix = if statements.has_multiple_statements {
                        format!(" (statement in {})", statement.location())
                    } else {
                        String::new()
                    };
                    return Err(Failure::other(format!(
                        "{} reports {error}{location_suffix}",
                        self.server.pod.name
                    )));
                }
                StatementEnd::StdoutClosed => {
                    let is_last = in_flight.is_empty() && statements.next().is_none();
                    if is_last || self.server.statement_effect == SqlEffect::ReadsOnly {
                        return Ok(());
                    }
                    let message = format!(
                        "the output was closed, so the statements from {} on may not have run",
                        statement.location()
                    );
                    return Err(Failure::other(message)
                        .with_hint("check their effect, and send the output to a file"));
                }
            }
        }

        self.session.close();
        Ok(())
    }

    /// Sends the next statement to the server. A pipelined session sends several, up to the limits
    /// on the number and size of unfinished statements.
    fn send_next_statements(
        &mut self,
        statements: &mut InputStatements,
        in_flight: &mut VecDeque<InputStatement>,
    ) -> Result<(), Failure> {
        let max_in_flight = if self.session.is_pipelined() {
            MAX_PIPELINED_STATEMENTS
        } else {
            1
        };

        // Small statements are sent in batches.
        if in_flight.len() > max_in_flight / 2 {
            return Ok(());
        }

        let mut bytes: usize = in_flight
            .iter()
            .map(|statement| statement.bytes().len())
            .sum();
        while in_flight.len() < max_in_flight && bytes < MAX_PIPELINED_BYTES {
            let Some(statement) = statements.next().transpose()? else {
                break;
            };
            if self.session.is_pipelined() {
                self.session.enqueue(statement.bytes(), statement.quoting);
            } else {
                self.session
                    .start_statement(statement.bytes(), self.session_status.quoting);
            }
            bytes += statement.bytes().len();
            in_flight.push_back(statement);
        }
        Ok(())
    }

    /// Runs one statement, and writes its results to `output`.
    ///
    /// # Errors
    /// If it is interrupted, the session is lost, or the results are too large to buffer.
    pub async fn run_one(
        &mut self,
        statement: &SplitStatement,
        interrupts: &mut SignalListener,
        output: &mut ResultSink<'_>,
    ) -> Result<StatementEnd, Failure> {
        self.session
            .start_statement(&statement.text, self.session_status.quoting);
        self.receive_results(statement, interrupts, output).await
    }

    /// Writes the results of the oldest statement in flight to `output`, until that statement ends.
    async fn receive_results(
        &mut self,
        statement: &SplitStatement,
        interrupts: &mut SignalListener,
        output: &mut ResultSink<'_>,
    ) -> Result<StatementEnd, Failure> {
        output
            .writer
            .begin_statement(statement, &mut output.output_buffer);
        loop {
            let received = tokio::select! {
                biased;
                signal = interrupts.next_signal() => return Err(self.stop_on_interrupt(signal, interrupts).await),
                received = self.session.next_output() => received.map_err(|why| self.connection_lost_failure(&why))?,
                () = tokio::time::sleep(IDLE_FLUSH_DELAY) => {
                    output.writer.flush_rows(&mut output.output_buffer);
                    if output.flush().is_err() {
                        return self.stop_on_closed_stdout().await;
                    }
                    continue;
                }
            };

            let done = output.write_output(received);
            if (done.is_some() || output.output_buffer.stdout.len() >= OUTPUT_CHUNK_BYTES)
                && output.flush().is_err()
            {
                return self.stop_on_closed_stdout().await;
            }
            if let Some(done) = done {
                self.session_status = done.session_status.clone();
                return Ok(StatementEnd::Done(done));
            }

            if let Some(problem) = output.size_limit_error() {
                let _ = self.kill_statement().await;
                return Err(
                    Failure::other(format!("{problem}: that is too much to compare"))
                        .with_hint("use LIMIT, or query one server with --on POD"),
                );
            }
        }
    }

    /// Whether the session can run another statement.
    pub const fn can_run_next_statement(&self) -> bool {
        self.session.is_idle()
    }

    /// Waits until the idle session is lost, and returns the reason.
    pub async fn wait_for_disconnect(&mut self) -> Failure {
        loop {
            if let Err(why) = self.session.next_output().await {
                let message = format!("the connection to {} was lost: {why}", self.server.pod.name);
                return Failure::other(message);
            }
        }
    }

    /// Stops the running statement after stdout was closed, for example by `| head`.
    async fn stop_on_closed_stdout(&mut self) -> Result<StatementEnd, Failure> {
        // The result is not used; a statement that cannot be stopped ends by itself.
        let _ = self.kill_statement().await;
        Ok(StatementEnd::StdoutClosed)
    }

    /// Stops the running statement, and reports its state. A second interrupt exits at once.
    async fn stop_on_interrupt(
        &mut self,
        signal: &'static str,
        interrupts: &mut SignalListener,
    ) -> Failure {
        let pod = self.server.pod.name.clone();
        let connection_id = self.session_status.connection_id;
        let killed = tokio::select! {
            biased;
            second_signal = interrupts.next_signal() => {
                let message = format!("exited at the second {second_signal}; the statement may still run on {pod} (connection {connection_id})");
                return Failure::new(FailureKind::Interrupted, message).with_hint(format!("see SHOW PROCESSLIST, or stop it with KILL QUERY {connection_id}"));
            }
            killed = self.kill_statement() => killed,
        };

        let message = match killed {
            Ok(()) => format!(
                "interrupted by {signal}: the statement was stopped on {pod} and is gone from its process list (connection {connection_id})"
            ),
            Err(why) => format!(
                "interrupted by {signal}; the statement may still run on {pod} (connection {connection_id}), it could not be stopped: {why}"
            ),
        };

        let failure = Failure::new(FailureKind::Interrupted, message);
        match self.statements_finished_during_kill {
            0 => failure,
            count => failure.with_detail(&format!(
                "before that, {count} more had ended than are shown"
            )),
        }
    }

    /// Kills the running statement over a second connection. Meanwhile, the statement's output is
    /// read and discarded. A server that is blocked on sending output would otherwise not notice
    /// the kill.
    async fn kill_statement(&mut self) -> Result<(), SqlSessionError> {
        let SqlContext { api, login, .. } = self.context;
        let pod = &self.server.pod;
        let connection_id = self.session_status.connection_id;
        let is_pipelined = self.session.is_pipelined();

        let killing = async {
            if is_pipelined {
                kill_connection(api, pod, login, connection_id, KILL_TIMEOUT).await
            } else {
                kill_query(api, pod, login, connection_id, KILL_TIMEOUT).await
            }
        };

        let session = &mut self.session;
        let ended_count = &mut self.statements_finished_during_kill;
        let draining = async {
            while (is_pipelined || !session.is_idle())
                && let Ok(received) = session.next_output().await
            {
                match received {
                    StatementOutput::Done(StatementOutcome { error: None, .. }) if is_pipelined => {
                        *ended_count += 1;
                    }
                    StatementOutput::Done(_) => break,
                    _ => {}
                }
            }
        };

        let (killed, ()) = futures::future::join(killing, async {
            let _ = tokio::time::timeout(KILL_TIMEOUT, draining).await;
        })
        .await;
        killed
    }

    fn connection_lost_failure(&self, error: &SqlSessionError) -> Failure {
        let pod = &self.server.pod.name;
        let connection_id = self.session_status.connection_id;
        let message = format!(
            "the connection to {pod} was lost, the statement may or may not have run to its end: {error}"
        );
        let cause = self.context.memory_limit_of(&self.server.pod).map_or(
            "",
            |_| "; a row of many megabytes also ends it, if the container has little free memory",
        );
        Failure::other(message).with_hint(format!("check its effect before you run it again; it was connection {connection_id} of {pod}{cause}"))
    }
}

/// The failure for a server that could not be connected to.
pub fn connect_failure(pod: &str, error: &SqlSessionError, on: &ServerSelector) -> Failure {
    let kind = if error.missing_permission().is_some() {
        FailureKind::Forbidden
    } else {
        FailureKind::Unobserved
    };
    let failure = Failure::new(kind, format!("{pod} cannot be queried: {error}"));

    match (error.missing_permission(), on) {
        (Some(permission), _) => {
            failure.with_hint(format!("you need the permission to {permission}"))
        }
        _ if error.is_timeout() => {
            failure.with_hint("set a longer --pod-timeout, or see `kubectl mariadb status`")
        }
        _ => failure.with_hint("see `kubectl mariadb status`"),
    }
}

fn output_failure(error: &io::Error) -> Failure {
    Failure::other(format!("the output cannot be written: {error}"))
}
