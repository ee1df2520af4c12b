//! The shell: statements from a prompt, one after the other, in one session.

use std::time::Instant;

use api::PodRef;
use api::lookup::workloads::list_pods_of;
use api::process::progress::ScreenInUse;
use api::process::{SignalListener, run_async};
use diagnose::servers::server_choice::{
    ChosenServerRole, ServerSelector, SqlEffect, ensure_no_data_change, ensure_only_reads,
};
use model::failure::{Exit, Failure};
use sql::statement::shell::{ShellInput, parse_shell_line};
use sql::statement::{SplitStatement, split_statements};

use super::args::SqlArgs;
use super::context::{ChosenServer, SqlContext};
use super::run::{ResultSink, StatementEnd, StatementRunner, load_context, print_chosen_server};
use super::screen::editor::{LineEditor, PromptInput};
use crate::common::context::CommandContext;
use crate::flags::global::{GlobalArgs, OutputFormat};
use crate::output::Printer;

const SHELL_HELP: &str = "\
A statement ends with ; or \\g, or with \\G for one line per column. It may have several lines.
\\c or Ctrl-C discards what is typed. Ctrl-C during a statement stops it on the server. \\q or Ctrl-D quits.";

/// Fails if the arguments cannot be used with a shell: `--on all`, or an output format other than a
/// table.
pub fn validate_shell_args(global: &GlobalArgs, args: &SqlArgs) -> Result<(), Failure> {
    if args.server() == ServerSelector::All {
        return Err(Failure::usage("--on all has no prompt")
            .with_hint("give the statements with -e, -f or stdin"));
    }
    if !matches!(
        global.output.format,
        OutputFormat::Table | OutputFormat::Wide
    ) {
        return Err(Failure::usage("the prompt prints only tables")
            .with_hint("give the statements with -e, -f or stdin"));
    }
    Ok(())
}

/// Runs the interactive SQL shell until the user quits.
pub fn run_shell(args: &SqlArgs, context: &mut CommandContext) -> Result<Exit, Failure> {
    let CommandContext {
        global,
        process,
        printer,
    } = context;
    let _screen = ScreenInUse::begin();
    let task_printer = &mut *printer;
    let work = async {
        let mut interrupts = SignalListener::new(process.signals);
        let context = load_context(global, args, process, &mut interrupts).await?;
        let editor = LineEditor::open().map_err(|problem| {
            Failure::other(format!(
                "this terminal cannot be used for a prompt: {problem}"
            ))
        })?;

        let mut shell = SqlShell::start(&context, global, args, editor, task_printer).await?;
        shell.run_prompt_loop(&mut interrupts, task_printer).await;
        Ok(Exit::Ok)
    };

    run_async(false, work)
}

struct SqlShell<'a> {
    context: &'a SqlContext,
    global: &'a GlobalArgs,
    args: &'a SqlArgs,
    editor: LineEditor,
    /// Runs the statements on the server. `None` after the connection was lost, until the next
    /// statement reconnects.
    runner: Option<StatementRunner<'a>>,
    pod: PodRef,
    statement_effect: SqlEffect,
    database: Option<String>,
    /// Lines that do not form a complete statement yet.
    pending_input: String,
    delimiter: String,
}

impl<'a> SqlShell<'a> {
    async fn start(
        context: &'a SqlContext,
        global: &'a GlobalArgs,
        args: &'a SqlArgs,
        editor: LineEditor,
        printer: &mut Printer,
    ) -> Result<Self, Failure> {
        let server = if args.write {
            // A replica, or a read-only primary: statements that change only this server can run
            // there.
            let writable_server = context.choose_server(args, SqlEffect::ChangesData);
            writable_server.or_else(|refusal| {
                context
                    .choose_server(args, SqlEffect::ChangesServerSettings)
                    .map_err(|_| refusal)
            })?
        } else {
            context.choose_server(args, SqlEffect::ReadsOnly)?
        };
        print_chosen_server(&server, printer);

        let statement_effect = server.statement_effect;
        let pod = server.pod.clone();
        let runner = StatementRunner::open(context, server, args, global.pod_timeout).await?;
        runner.warn_if_commit_is_required(printer);

        let mode = match statement_effect {
            SqlEffect::ReadsOnly => "read-only: --write allows changes",
            SqlEffect::ChangesServerSettings => {
                "--write: statements may change settings and replication of this server, but no data"
            }
            SqlEffect::ChangesData => "--write: statements may change data",
        };
        let version = runner
            .session_status
            .version
            .split('-')
            .next()
            .unwrap_or_default();
        printer.print_remark(&format!(
            "MariaDB {version}, {mode}; \\h for help, \\q to quit"
        ));

        let database = runner.session_status.database.clone();
        let pending_input = String::new();
        Ok(Self {
            context,
            global,
            args,
            editor,
            runner: Some(runner),
            pod,
            statement_effect,
            database,
            pending_input,
            delimiter: ";".to_owned(),
        })
    }

    async fn run_prompt_loop(&mut self, interrupts: &mut SignalListener, printer: &mut Printer) {
        loop {
            self.editor.show_prompt(&self.prompt());
            match self.read_line(printer).await {
                PromptInput::EndOfInput => return,
                PromptInput::Interrupted => {
                    if self.pending_input.is_empty() {
                        printer.print_remark("\\q or Ctrl-D quits");
                    }
                    self.pending_input.clear();
                }
                PromptInput::Line(line) => match parse_shell_line(&self.pending_input, &line) {
                    ShellInput::Quit => return,
                    ShellInput::Help => SHELL_HELP
                        .lines()
                        .for_each(|line| printer.print_remark(line)),
                    ShellInput::Empty => {}
                    ShellInput::Clear => self.pending_input.clear(),
                    ShellInput::Sql(text) => {
                        self.pending_input.push_str(&text);
                        self.run_complete_statements(interrupts, printer).await;
                    }
                },
            }
        }
    }

    /// Waits for the user to enter a line. A connection that is lost during the wait is reported.
    async fn read_line(&mut self, printer: &mut Printer) -> PromptInput {
        loop {
            let Some(runner) = &mut self.runner else {
                return self.editor.next_input().await;
            };
            tokio::select! {
                biased;
                line = self.editor.next_input() => return line,
                failure = runner.wait_for_disconnect() => {
                    self.runner = None;
                    printer.print_remark("");
                    printer.print_remark(&format!("{}; the next statement reconnects, without @variables and open transactions", failure.message));
                }
            }
        }
    }

    fn prompt(&self) -> String {
        let label = self.database.as_ref().map_or_else(
            || self.pod.name.clone(),
            |database| format!("{}/{database}", self.pod.name),
        );
        if self.pending_input.is_empty() {
            format!("{label}> ")
        } else {
            format!("{:>1$} ", "->", label.len() + 1)
        }
    }

    async fn run_complete_statements(
        &mut self,
        interrupts: &mut SignalListener,
        printer: &mut Printer,
    ) {
        let quoting = self
            .runner
            .as_ref()
            .map(|runner| runner.session_status.quoting)
            .unwrap_or_default();

        let split = match split_statements(&self.pending_input, quoting, &self.delimiter) {
            Ok(split) => split,
            Err(problem) => {
                self.pending_input.clear();
                printer.print_failure_to_stderr_only(&Failure::usage(problem.message));
                return;
            }
        };

        self.delimiter = split.delimiter;
        self.pending_input = if split.remainder.trim().is_empty() {
            String::new()
        } else {
            split.remainder
        };

        for statement in &split.statements {
            self.editor.add_to_history(&statement.text);
            if let Err(failure) = self.run_statement(statement, interrupts, printer).await {
                printer.print_failure_to_stderr_only(&failure);
                return;
            }
        }
    }

    async fn run_statement(
        &mut self,
        statement: &SplitStatement,
        interrupts: &mut SignalListener,
        printer: &mut Printer,
    ) -> Result<(), Failure> {
        let mut runner = match self.runner.take() {
            Some(runner) => runner,
            None => self.reconnect().await?,
        };

        let allowed = match self.statement_effect {
            SqlEffect::ReadsOnly => ensure_only_reads(statement, runner.session_status.quoting),
            SqlEffect::ChangesServerSettings => {
                ensure_no_data_change(statement, runner.session_status.quoting)
            }
            SqlEffect::ChangesData => Ok(()),
        };
        if let Err(refusal) = allowed {
            self.runner = Some(runner);
            return Err(refusal);
        }

        let started_at = Instant::now();
        let mut output = ResultSink::printing_to(printer, &self.pod.name);
        let result = runner.run_one(statement, interrupts, &mut output).await;
        drop(output);

        match result {
            Ok(StatementEnd::Done(done)) => {
                self.database.clone_from(&done.session_status.database);
                self.runner = Some(runner);
                match done.error {
                    Some(error) => {
                        return Err(Failure::other(format!("{} reports {error}", self.pod.name)));
                    }
                    None => printer
                        .print_remark(&format!("{:.3} s", started_at.elapsed().as_secs_f64())),
                }
            }
            Ok(StatementEnd::StdoutClosed) => {}
            Err(failure) => {
                // After a statement was stopped, the session continues.
                self.runner = Some(runner).filter(StatementRunner::can_run_next_statement);
                return Err(failure);
            }
        }
        Ok(())
    }

    async fn reconnect(&mut self) -> Result<StatementRunner<'a>, Failure> {
        // The successor of a Deployment's pod has another name.
        let workload = self.context.snapshot.target_workload();
        if !workload.is_stateful_set()
            && workload.replicas == 1
            && let [pod] = &list_pods_of(&self.context.api, workload).await?[..]
        {
            self.pod.name.clone_from(&pod.name);
        }
        let server = ChosenServer {
            pod: self.pod.clone(),
            role: ChosenServerRole::NamedByUser,
            statement_effect: self.statement_effect,
        };
        StatementRunner::open(self.context, server, self.args, self.global.pod_timeout).await
    }
}
