//! Statements one after the other, on one server.

use std::collections::VecDeque;
use std::io;
use std::time::Duration;

use super::input::{CheckedInput, InputStatement, Statements};
use super::place::{SqlContext, SqlServer};
use crate::api::sql::client::{
    Done, Session, SessionStatus, StatementOutput, kill_connection, kill_query,
};
use crate::cli::{self, Request};
use crate::decide::sql::{ChosenRole, On, SqlEffect};
use crate::failure::{Exit, Failure, Kind};
use crate::model::fact::Why;
use crate::model::sql::Statement;
use crate::output::Printer;
use crate::output::progress::during;
use crate::output::sql::held::BufferedResults;
use crate::output::sql::{Page, Writer};
use crate::process::{Interrupts, Process, run_async};

/// Rows that are held back for their table are shown after this long without another one.
const PAUSE: Duration = Duration::from_millis(100);
/// Output is written in pieces of about this size.
const PIECE: usize = 32 << 10;
/// A statement that is killed is gone in milliseconds, unless the server hangs.
const KILL: Duration = Duration::from_secs(10);
/// So much of a large input is sent ahead of the statement that runs.
const AHEAD_BYTES: usize = 8 << 20;
const AHEAD_STATEMENTS: usize = 4096;

/// Runs all statements of the input; stops at the first that fails.
pub fn statements(
    request: &Request,
    args: &cli::Sql,
    input: &CheckedInput,
    process: &Process,
    printer: &mut Printer,
) -> Exit {
    let printing = &mut *printer;
    let work = async {
        let mut interrupts = Interrupts::new(process.signals);
        let place = find(request, args, process, &mut interrupts).await?;
        let server = place.server(args, input.effect())?;
        note(&server, printing);
        if input.is_cut() {
            printing.remark("the dump is incomplete: mariadb-dump ends with `-- Dump completed`, and this file does not");
        }
        let mut running =
            Running::connect(&place, server, args, input.is_large(), request.pod_timeout).await?;
        let statements = input.statements(running.standing.quoting)?;
        let mut out = Out::to(printing, &running.server.pod.name);
        let ended = running.all(statements, &mut interrupts, &mut out).await;
        let failure = ended.as_ref().err();
        out.writer.finish(failure, &mut out.page);
        let written = out.put();
        Ok(match (failure, written) {
            (Some(failure), _) => printing.tell(failure),
            (None, Err(problem)) if problem.kind() != io::ErrorKind::BrokenPipe => {
                printing.tell(&unwritable(&problem))
            }
            (None, _) => Exit::Ok,
        })
    };
    match run_async(false, work) {
        Ok(exit) => exit,
        Err(failure) => printer.fail(&failure),
    }
}

/// Checks the cluster. An interrupt ends this: no statement has run yet.
pub async fn find(
    request: &Request,
    args: &cli::Sql,
    process: &Process,
    interrupts: &mut Interrupts,
) -> Result<SqlContext, Failure> {
    let finding = during(
        process.terminal,
        "reading the cluster",
        SqlContext::find(request, args, process),
    );
    tokio::select! {
        biased;
        found = finding => found,
        signal = interrupts.next() => Err(Failure::new(Kind::Interrupted, format!("interrupted by {signal}; no statement was run"))),
    }
}

/// Prints which server was chosen, if it could have been another one.
pub fn note(server: &SqlServer, printer: &mut Printer) {
    if matches!(
        server.role,
        ChosenRole::Synced | ChosenRole::Replica | ChosenRole::Primary
    ) {
        printer.remark(&format!("on {}, {}", server.pod.name, server.role));
    }
}

/// A session on one server, and what it takes to stop its statements.
pub struct Running<'a> {
    place: &'a SqlContext,
    pub server: SqlServer,
    session: Session,
    pub standing: SessionStatus,
    /// How many statements that were sent ahead have ended before a kill took effect.
    ended_before_kill: usize,
}

/// Where the results go.
pub struct Out<'p> {
    pub writer: Writer,
    page: Page,
    /// `None`: they are kept.
    printer: Option<&'p mut Printer>,
}

impl<'p> Out<'p> {
    /// Written as they come.
    pub fn to(printer: &'p mut Printer, pod: &str) -> Self {
        Self {
            writer: printer.sql_writer(pod),
            page: Page::default(),
            printer: Some(printer),
        }
    }

    /// Kept, to be compared.
    pub fn held() -> Self {
        Self {
            writer: Writer::Held(BufferedResults::default()),
            page: Page::default(),
            printer: None,
        }
    }

    fn put(&mut self) -> io::Result<()> {
        self.printer
            .as_mut()
            .map_or(Ok(()), |printer| printer.put(&mut self.page))
    }

    fn take(&mut self, told: StatementOutput) -> Option<Done> {
        let (writer, page) = (&mut self.writer, &mut self.page);
        match told {
            StatementOutput::Columns(columns) => writer.columns(columns, page),
            StatementOutput::Row(row) => writer.row(row, page),
            StatementOutput::EndOfSet => writer.end_of_set(page),
            StatementOutput::Done(done) => {
                writer.done(&done, page);
                return Some(done);
            }
        }
        None
    }

    fn too_much(&self) -> Option<String> {
        if let Writer::Held(held) = &self.writer {
            held.too_much()
        } else {
            None
        }
    }
}

/// How a statement ended.
pub enum StatementEnd {
    Done(Done),
    /// stdout has no reader any more; the statement was stopped.
    NoReader,
}

impl<'a> Running<'a> {
    /// Connects to the server. If data may change it must still be writable.
    ///
    /// # Errors
    /// The server cannot be queried, or is not writable any more.
    pub async fn open(
        place: &'a SqlContext,
        server: SqlServer,
        args: &cli::Sql,
        limit: Duration,
    ) -> Result<Self, Failure> {
        Self::connect(place, server, args, false, limit).await
    }

    /// `is_pipelined`: statements are sent before earlier ones have ended.
    async fn connect(
        place: &'a SqlContext,
        server: SqlServer,
        args: &cli::Sql,
        is_pipelined: bool,
        limit: Duration,
    ) -> Result<Self, Failure> {
        let (api, login) = (&place.api, &place.login);
        let opened = if is_pipelined {
            Session::open_pipelined(api, &server.pod, login, !args.write, limit).await
        } else {
            Session::open(api, &server.pod, login, !args.write, limit).await
        };
        let (session, standing) =
            opened.map_err(|why| unasked(&server.pod.name, &why, &args.on))?;
        if server.effect == SqlEffect::Data && standing.read_only {
            return Err(Failure::new(
                Kind::Refused,
                format!("{} became read-only after it was checked", server.pod.name),
            ));
        }
        Ok(Self {
            place,
            server,
            session,
            standing,
            ended_before_kill: 0,
        })
    }

    /// Runs statements up to the first that fails, or until stdout is closed.
    ///
    /// # Errors
    /// Why it ended before the last one.
    pub async fn all(
        &mut self,
        mut statements: Statements,
        interrupts: &mut Interrupts,
        out: &mut Out<'_>,
    ) -> Result<(), Failure> {
        let mut sent = VecDeque::new();
        loop {
            self.send_ahead(&mut statements, &mut sent)?;
            let Some(statement) = sent.pop_front() else {
                break;
            };
            let end = self.await_end(&statement.shown, interrupts, out).await;
            let end = end.map_err(|failure| {
                if self.session.is_pipelined() {
                    failure.and(&format!(
                        "all statements before {} have run",
                        statement.location()
                    ))
                } else {
                    failure
                }
            });
            match end? {
                StatementEnd::Done(Done { error: None, .. }) => {}
                StatementEnd::Done(Done {
                    error: Some(error), ..
                }) => {
                    let place = if statements.has_several {
                        format!(" (statement in {})", statement.location())
                    } else {
                        String::new()
                    };
                    return Err(Failure::new(
                        Kind::Other,
                        format!("{} reports {error}{place}", self.server.pod.name),
                    ));
                }
                StatementEnd::NoReader => {
                    let is_last = sent.is_empty() && statements.next().is_none();
                    if is_last || self.server.effect == SqlEffect::Reads {
                        return Ok(());
                    }
                    let message = format!(
                        "the output was closed, so the statements from {} on may not have run",
                        statement.location()
                    );
                    return Err(Failure::new(Kind::Other, message)
                        .hint("check their effect, and send the output to a file"));
                }
            }
        }
        self.session.end();
        Ok(())
    }

    /// Sends the next statement or, in a pipelined session, as many as may be on their way.
    fn send_ahead(
        &mut self,
        statements: &mut Statements,
        sent: &mut VecDeque<InputStatement>,
    ) -> Result<(), Failure> {
        let most = if self.session.is_pipelined() {
            AHEAD_STATEMENTS
        } else {
            1
        };
        // Small statements are sent in batches.
        if sent.len() > most / 2 {
            return Ok(());
        }
        let mut bytes: usize = sent.iter().map(|statement| statement.bytes().len()).sum();
        while sent.len() < most && bytes < AHEAD_BYTES {
            let Some(statement) = statements.next().transpose()? else {
                break;
            };
            if self.session.is_pipelined() {
                self.session.enqueue(statement.bytes(), statement.quoting);
            } else {
                self.session.run(statement.bytes(), self.standing.quoting);
            }
            bytes += statement.bytes().len();
            sent.push_back(statement);
        }
        Ok(())
    }

    /// Runs one statement; its results go to `out`.
    ///
    /// # Errors
    /// It was interrupted, the session was lost, or there is more than can be kept.
    pub async fn one(
        &mut self,
        statement: &Statement,
        interrupts: &mut Interrupts,
        out: &mut Out<'_>,
    ) -> Result<StatementEnd, Failure> {
        self.session.run(&statement.text, self.standing.quoting);
        self.await_end(statement, interrupts, out).await
    }

    /// Passes on the results of the oldest statement that was sent.
    async fn await_end(
        &mut self,
        statement: &Statement,
        interrupts: &mut Interrupts,
        out: &mut Out<'_>,
    ) -> Result<StatementEnd, Failure> {
        out.writer.statement(statement, &mut out.page);
        loop {
            let told = tokio::select! {
                biased;
                signal = interrupts.next() => return Err(self.stop(signal, interrupts).await),
                told = self.session.next() => told.map_err(|why| self.lost(&why))?,
                () = tokio::time::sleep(PAUSE) => {
                    out.writer.pause(&mut out.page);
                    if out.put().is_err() {
                        return self.no_reader().await;
                    }
                    continue;
                }
            };
            let done = out.take(told);
            if (done.is_some() || out.page.stdout.len() >= PIECE) && out.put().is_err() {
                return self.no_reader().await;
            }
            if let Some(done) = done {
                self.standing = done.now.clone();
                return Ok(StatementEnd::Done(done));
            }
            if let Some(problem) = out.too_much() {
                let _ = self.kill().await;
                return Err(Failure::new(
                    Kind::Other,
                    format!("{problem}: that is too much to compare"),
                )
                .hint("use LIMIT, or query one server with --on POD"));
            }
        }
    }

    /// Whether another statement may follow.
    pub const fn in_step(&self) -> bool {
        self.session.in_step()
    }

    /// Waits for nothing in particular: it returns when the session is lost.
    pub async fn watch(&mut self) -> Failure {
        loop {
            if let Err(why) = self.session.next().await {
                let message = format!("the connection to {} was lost: {why}", self.server.pod.name);
                return Failure::new(Kind::Other, message);
            }
        }
    }

    /// stdout was closed, for example by `| head`.
    async fn no_reader(&mut self) -> Result<StatementEnd, Failure> {
        // The result is not used; a statement that cannot be stopped ends by itself.
        let _ = self.kill().await;
        Ok(StatementEnd::NoReader)
    }

    /// Stops the running statement, and reports its state. A second interrupt exits at once.
    async fn stop(&mut self, signal: &'static str, interrupts: &mut Interrupts) -> Failure {
        let (pod, id) = (self.server.pod.name.clone(), self.standing.connection);
        let killed = tokio::select! {
            biased;
            again = interrupts.next() => {
                let message = format!("exited at the second {again}; the statement may still run on {pod} (connection {id})");
                return Failure::new(Kind::Interrupted, message).hint(format!("see SHOW PROCESSLIST, or stop it with KILL QUERY {id}"));
            }
            killed = self.kill() => killed,
        };
        let message = match killed {
            Ok(()) => format!(
                "interrupted by {signal}: the statement was stopped on {pod} and is gone from its process list (connection {id})"
            ),
            Err(why) => format!(
                "interrupted by {signal}; the statement may still run on {pod} (connection {id}), it could not be stopped: {why}"
            ),
        };
        let failure = Failure::new(Kind::Interrupted, message);
        match self.ended_before_kill {
            0 => failure,
            count => failure.and(&format!(
                "before that, {count} more had ended than are shown"
            )),
        }
    }

    /// Kills the statement over a second connection, and discards its output meanwhile: a server that waits for its client does not
    /// notice the kill.
    async fn kill(&mut self) -> Result<(), Why> {
        let SqlContext { api, login, .. } = self.place;
        let (pod, id, is_pipelined) = (
            &self.server.pod,
            self.standing.connection,
            self.session.is_pipelined(),
        );
        let killing = async {
            if is_pipelined {
                kill_connection(api, pod, login, id, KILL).await
            } else {
                kill_query(api, pod, login, id, KILL).await
            }
        };
        let (session, ended) = (&mut self.session, &mut self.ended_before_kill);
        let draining = async {
            while let Ok(told) = session.next().await {
                match told {
                    StatementOutput::Done(Done { error: None, .. }) if is_pipelined => *ended += 1,
                    StatementOutput::Done(_) => break,
                    _ => {}
                }
            }
        };
        let (killed, ()) = futures::future::join(killing, async {
            let _ = tokio::time::timeout(KILL, draining).await;
        })
        .await;
        killed
    }

    fn lost(&self, why: &Why) -> Failure {
        let (pod, id) = (&self.server.pod.name, self.standing.connection);
        let message = format!(
            "the connection to {pod} was lost, the statement may or may not have run to its end: {why}"
        );
        Failure::new(Kind::Other, message).hint(format!(
            "check its effect before you run it again; it was connection {id} of {pod}"
        ))
    }
}

/// Why a server could not be connected to.
pub fn unasked(pod: &str, why: &Why, on: &On) -> Failure {
    let kind = if matches!(why, Why::Forbidden(_)) {
        Kind::Forbidden
    } else {
        Kind::Unobserved
    };
    let failure = Failure::new(kind, format!("{pod} cannot be queried: {why}"));
    match (why, on) {
        (Why::Forbidden(permission), _) => {
            failure.hint(format!("you need the permission to {permission}"))
        }
        (Why::TimedOut(_), _) => {
            failure.hint("set a longer --pod-timeout, or see `kubectl mariadb status`")
        }
        _ => failure.hint("see `kubectl mariadb status`"),
    }
}

fn unwritable(problem: &io::Error) -> Failure {
    Failure::new(
        Kind::Other,
        format!("the output cannot be written: {problem}"),
    )
}
