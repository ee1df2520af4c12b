//! `top --since`: the statements of the slow log, ranked by their total time.

use std::time::Duration;

use serde::Serialize;

use api::PodRef;
use api::process::run_async;
use diagnose::evidence::exit::ensure_exec_is_permitted;
use diagnose::exit_code_of_unread;
use diagnose::report::command::{NextCommand, Verb};
use diagnose::servers::server_choice::ensure_has_members;
use model::cluster::slow_log::{
    SHORT_STATEMENT_BYTES, SlowLogSettings, SlowLogSummary, SlowStatement,
};
use model::containers::redaction::may_contain_secret;
use model::fact::Why;
use model::failure::{Exit, Failure};
use model::kubernetes::target_name::TargetName;
use model::names::Target;
use observe::inspect::slow_log::read_slow_log;
use observe::{ObserveOptions, observe_named_cluster};

use crate::common::cluster::connect_and_select;
use crate::common::context::CommandContext;
use crate::output::CommandOutput;
use crate::output::arrow::Arrow;
use crate::output::command_line::InheritedFlags;
use crate::output::progress::with_spinner;
use crate::output::style::TextStyle;
use crate::output::styled::{Column, Span, StyledText};

const SHOWN_STATEMENTS: usize = 8;
const MAX_SILENCE: Duration = Duration::from_secs(30);

/// What was slow on the servers of a cluster.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SlowStatements {
    namespace: String,
    name: String,
    /// The most total time first.
    statements: Vec<RankedStatement>,
    /// What the logs lack, and why. For display.
    notes: Vec<String>,
    /// The command that explains the worst statement, or that turns the log on.
    #[cfg_attr(test, schemars(with = "Vec<String>"))]
    next: Vec<Arrow>,
    #[serde(skip)]
    #[cfg_attr(test, schemars(skip))]
    exit: Exit,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct RankedStatement {
    /// With `?` for its values.
    statement: String,
    count: u64,
    total_seconds: f64,
    max_seconds: f64,
    rows_read: u64,
    rows_sent: u64,
    /// Of its slowest run. Empty if none was selected.
    database: String,
}

pub(super) fn rank_slow_statements(
    target: Option<&TargetName>,
    period: Duration,
    context: &mut CommandContext,
) -> Result<Exit, Failure> {
    let CommandContext {
        global,
        process,
        printer,
    } = context;
    let work = async {
        let (api, name) = connect_and_select(global, target, process).await?;
        let reading = async {
            let options = ObserveOptions::new(global.pod_timeout, process.clock);
            let snapshot = Box::pin(observe_named_cluster(&api, &name, options)).await?;
            ensure_has_members(&snapshot)?;
            ensure_exec_is_permitted(&snapshot)?;
            let since = if period.is_zero() {
                0
            } else {
                snapshot
                    .taken_at
                    .as_second()
                    .saturating_sub_unsigned(period.as_secs())
            };
            let (mut summary, mut logs) = (SlowLogSummary::new(since), Vec::new());
            for (ordinal, member) in &snapshot.members {
                let pod = PodRef::for_member(&snapshot, *ordinal);
                let log = match member.server.as_result() {
                    Ok(_) => {
                        read_slow_log(
                            &api,
                            &pod,
                            since,
                            MAX_SILENCE.max(global.pod_timeout),
                            &mut summary,
                        )
                        .await
                    }
                    Err(why) => Err(why.clone()),
                };
                logs.push((pod.name, log));
            }
            Ok(SlowStatements::new(
                &snapshot.target,
                summary.into_ranking(),
                &logs,
                &InheritedFlags::of(global, false),
            ))
        };
        with_spinner(process.terminal, "reading the slow log", Box::pin(reading)).await
    };
    let report = run_async(process.signals, work)?;
    Ok(printer.print_result(&report))
}

/// `None` unless the server can explain the statement, and its text may be shown.
fn explain_command(cluster: &str, statement: &SlowStatement) -> Option<NextCommand> {
    let run = &statement.slowest;
    let text = run
        .text
        .as_ref()
        .filter(|text| text.len() <= SHORT_STATEMENT_BYTES)
        .filter(|text| !may_contain_secret(text) || !statement.form.contains('?'))?;
    let first_word = statement
        .form
        .trim_start_matches('(')
        .split(' ')
        .next()?
        .to_uppercase();
    // The server explains a change only in a session that may write. It must be the only statement.
    let permission: &[&str] = match first_word.as_str() {
        "SELECT" | "WITH" if !statement.form.to_uppercase().ends_with("FOR UPDATE") => &[],
        "SELECT" | "UPDATE" | "DELETE" if !text.contains(';') => &["--write"],
        _ => return None,
    };
    let database = if run.database.is_empty() {
        Vec::new()
    } else {
        vec!["-D", &run.database]
    };
    let explain = format!("EXPLAIN {text}");
    Some(
        Verb::Sql.with_arguments(
            [
                &[cluster, "--on", &run.pod][..],
                &database,
                permission,
                &["-e", &explain],
            ]
            .concat(),
        ),
    )
}

impl SlowStatements {
    fn new(
        target: &Target,
        ranking: Vec<SlowStatement>,
        logs: &[(String, Result<SlowLogSettings, Why>)],
        flags: &InheritedFlags,
    ) -> Self {
        let mut commands = Vec::from_iter(
            ranking
                .iter()
                .take(SHOWN_STATEMENTS)
                .find_map(|statement| explain_command(&target.name, statement)),
        );
        let (mut notes, mut options) = (Vec::new(), std::collections::BTreeSet::new());
        for (pod, log) in logs {
            match log {
                Err(why) => notes.push(format!("The log of {pod} is missing: {why}.")),
                Ok(log) if log.is_on && !log.uses_file && log.uses_table => {
                    notes.push(format!("{pod} logs slow statements only to the table mysql.slow_log, which is not summed up here."));
                    let query = "SELECT start_time, query_time, db, sql_text FROM mysql.slow_log ORDER BY query_time DESC LIMIT 10";
                    commands.push(Verb::Sql.with_arguments([
                        target.name.as_str(),
                        "--on",
                        pod,
                        "-e",
                        query,
                    ]));
                }
                Ok(log) if !log.is_on || !log.uses_file => {
                    notes.push(format!("{pod} writes no slow log file. Once it does, repeat this command after the next slow spell."));
                    options.insert("slow_query_log=ON");
                    options.extend((!log.uses_file).then_some("log_output=FILE,TABLE"));
                    options.extend((log.threshold_seconds > 1.0).then_some("long_query_time=1"));
                }
                Ok(log) => {
                    notes.push(format!(
                        "The log has only statements of {} s or more.",
                        log.threshold_seconds
                    ));
                    options.extend(
                        (ranking.is_empty() && log.threshold_seconds > 1.0)
                            .then_some("long_query_time=1"),
                    );
                }
            }
        }
        notes.dedup();
        if commands.is_empty() && !options.is_empty() {
            commands.push(
                Verb::SetConfig.with_arguments([target.name.as_str()].into_iter().chain(options)),
            );
        }

        let seconds = |microseconds| Duration::from_micros(microseconds).as_secs_f64();
        let statements = ranking.into_iter().map(|sum| RankedStatement {
            statement: sum.form,
            count: sum.count,
            total_seconds: seconds(sum.total_microseconds),
            max_seconds: seconds(sum.slowest.microseconds),
            rows_read: sum.rows_read,
            rows_sent: sum.rows_sent,
            database: sum.slowest.database,
        });
        Self {
            namespace: target.namespace.clone(),
            name: target.name.clone(),
            statements: statements.collect(),
            notes,
            next: flags.format_commands(&commands, &target.namespace),
            exit: exit_code_of_unread(logs.iter().filter_map(|(_, log)| log.as_ref().err())),
        }
    }
}

impl CommandOutput for SlowStatements {
    const KIND: &'static str = "SlowStatements";

    fn render(&self, wide: bool, out: &mut StyledText) {
        let count: u64 = self.statements.iter().map(|it| it.count).sum();
        let seconds: f64 = self.statements.iter().map(|it| it.total_seconds).sum();
        let found = if count == 0 {
            "no slow log file has a statement of that time".to_owned()
        } else {
            format!("slow statements: {count}, with {seconds:.1} s in all")
        };
        out.push_wrapped(
            Vec::new(),
            TextStyle::Heading,
            &format!("{}/{}: {found}", self.namespace, self.name),
        );

        let shown = &self.statements[..self.statements.len().min(if wide {
            usize::MAX
        } else {
            SHOWN_STATEMENTS
        })];
        if !shown.is_empty() {
            out.end_line();
            let columns = [
                "#",
                "TOTAL",
                "COUNT",
                "SLOWEST",
                "READ PER ROW SENT",
                "DATABASE",
            ]
            .map(|header| Column {
                header,
                drop_priority: 0,
            });
            let rows = shown.iter().zip(1..).map(|(it, rank)| {
                let ratio = it.rows_read.checked_div(it.rows_sent).map_or_else(
                    || format!("{} for none", it.rows_read),
                    |ratio| ratio.to_string(),
                );
                let cells = [
                    format!("{rank}"),
                    format!("{:.1}s", it.total_seconds),
                    it.count.to_string(),
                    format!("{:.2}s", it.max_seconds),
                    ratio,
                    it.database.clone(),
                ];
                Vec::from(cells.map(Span::plain))
            });
            out.push_table(&columns, &Vec::from_iter(rows));
            out.end_line();
            for (it, rank) in shown.iter().zip(1..) {
                out.push_shortened(
                    vec![Span::plain(format!("{rank}  "))],
                    TextStyle::Plain,
                    &it.statement,
                    if wide { usize::MAX } else { 1 },
                );
            }
        }
        out.end_line();
        if shown.len() < self.statements.len() {
            out.push_line(
                TextStyle::Faint,
                format!(
                    "-o wide adds {} more, and whole statements.",
                    self.statements.len() - shown.len()
                ),
            );
        }
        for note in &self.notes {
            out.push_wrapped(Vec::new(), TextStyle::Plain, note);
        }
        out.push_arrows(&self.next);
    }

    fn name_lines(&self) -> Vec<String> {
        self.statements
            .iter()
            .map(|it| it.statement.clone())
            .collect()
    }

    fn exit_status(&self) -> Exit {
        self.exit
    }
}
