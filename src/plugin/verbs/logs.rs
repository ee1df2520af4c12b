//! The `logs` command.

pub mod args;
pub mod screen;

use std::io;

use jiff::Timestamp;

use api::Api;
use api::exec::line_stream::LogRange;
use api::process::run_async;
use diagnose::servers::logs::{ContainerChoice, LogSelection, OperatorChoice, RunChoice};
use diagnose::{MissingFact, MissingFacts};
use execute::operation::journal::StoredJournal;
use model::cluster::snapshot::Snapshot;
use model::containers::logs::LogKind;
use model::fact::Why;
use model::failure::{Exit, Failure, FailureKind};
use model::kubernetes::target_name::TargetName;
use observe::ObserveOptions;
use observe::inspect::logs::{LogQuery, LogUpdate, MergedLogs, observe_cluster_objects};
use plan::inspect::logs::TimelineBuilder;
use plan::lifecycle::journal::Journal;

use self::args::LogsArgs;
use self::screen::timeline::Timeline;
use self::screen::{LogsOutput, describe_unread};
use crate::common::cluster::connect_and_select;
use crate::common::context::CommandContext;
use crate::flags::global::OutputFormat;
use crate::output::Printer;
use crate::output::progress::with_spinner;

/// Runs `logs`.
pub fn run_logs(args: &LogsArgs, context: &mut CommandContext) -> Result<Exit, Failure> {
    let CommandContext {
        global,
        process,
        printer,
    } = context;
    if let Some(failure) = unsupported_format_failure(args, printer.format()) {
        return Err(failure);
    }

    let options = ObserveOptions::new(global.pod_timeout, process.clock).with_exec(!args.no_exec);
    let since = args.period.start(process.clock.now());
    let work = async {
        let (api, name) = connect_and_select(global, args.target.as_ref(), process).await?;
        let snapshot = observe_cluster_objects(&api, &name, options).await?;

        if args.timeline {
            let reading = Box::pin(read_timeline(&api, &snapshot, args, since, options));
            let timeline = with_spinner(process.terminal, "reading the logs", reading).await;
            Ok(printer.print_result(&timeline))
        } else {
            let logs = open_logs(&api, &snapshot, args, since, options).await?;
            print_logs(logs, &snapshot, args, printer).await
        }
    };

    match run_async(process.signals, work) {
        Err(failure) if args.follow && failure.kind == FailureKind::Interrupted => {
            Ok(Exit::Interrupted)
        }
        result => result,
    }
}

fn unsupported_format_failure(args: &LogsArgs, format: OutputFormat) -> Option<Failure> {
    let message = match format {
        OutputFormat::Name => "logs cannot be used with -o name",
        OutputFormat::Json | OutputFormat::Yaml if args.follow => {
            "--follow cannot be used with -o json or -o yaml, which are single documents"
        }
        _ => return None,
    };
    Some(Failure::usage(message).with_hint("use -o jsonl for a document per line"))
}

async fn open_logs(
    api: &Api,
    snapshot: &Snapshot,
    args: &LogsArgs,
    since: Option<Timestamp>,
    options: ObserveOptions,
) -> Result<MergedLogs, Failure> {
    let selection = selection_of(args, snapshot);
    selection
        .check(snapshot)
        .map_err(|problem| Failure::not_found(problem.to_string()))?;

    let range = LogRange {
        since,
        tail: u32::try_from(args.tail).ok(),
        should_follow: args.follow,
    };
    let logs = MergedLogs::open(api, snapshot, LogQuery { selection, range }, options).await;
    if logs.is_empty() && !args.follow {
        let reason = if args.previous {
            "no container has restarted, so there is no previous log"
        } else {
            "there is no pod to read, and Kubernetes keeps no logs of deleted pods"
        };
        let name = &snapshot.target.name;
        let hint = format!("`kubectl mariadb logs {name} --timeline` shows what is known");
        return Err(Failure::not_found(reason).with_hint(hint));
    }
    Ok(logs)
}

fn selection_of(args: &LogsArgs, snapshot: &Snapshot) -> LogSelection {
    let files = [
        (LogKind::ErrorFile, !args.no_exec),
        (LogKind::Sst, !args.no_exec),
        (LogKind::Slow, args.slow),
    ];
    let named_pod = (args.target.iter().map(TargetName::name))
        .filter(|name| *name != snapshot.target.name && snapshot.ordinal_of_pod(name).is_some());
    let pods = named_pod.chain(args.pod.iter().map(|pod| pod.0.as_str()));

    LogSelection {
        pods: pods.map(str::to_owned).collect(),
        containers: (args.container.clone())
            .map_or(ContainerChoice::Server, ContainerChoice::Named),
        runs: if args.previous {
            RunChoice::Previous
        } else {
            RunChoice::Current
        },
        files: Vec::from_iter(files.iter().filter(|it| it.1).map(|it| it.0)),
        operator: if args.operator {
            OperatorChoice::Required
        } else {
            OperatorChoice::Omitted
        },
    }
}

async fn print_logs(
    mut logs: MergedLogs,
    snapshot: &Snapshot,
    args: &LogsArgs,
    printer: &mut Printer,
) -> Result<Exit, Failure> {
    let pod_names = snapshot.members.keys().map(|it| snapshot.pod_name(*it));
    let name_width = pod_names.map(|name| name.len()).max().unwrap_or_default();
    let formatter = printer.log_formatter(name_width, args.timestamps);
    let mut output = LogsOutput::new(&snapshot.target);

    while let Some(update) = logs.next_update().await {
        let mut lines = match update {
            LogUpdate::Lines(lines) => lines,
            LogUpdate::Unread(unread) => {
                printer.print_remark(&format!("warning: {}", describe_unread(&unread)));
                continue;
            }
        };
        lines.retain(|line| args.grep.as_ref().is_none_or(|it| it.is_match(&line.text)));

        let Some(text) = formatter.format_lines(&lines) else {
            output.add_lines(&lines)?;
            continue;
        };
        match printer.print_part(&text) {
            Ok(()) => {}
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => return Ok(Exit::Ok),
            Err(error) => {
                let message = format!("the output cannot be written: {error}");
                return Err(Failure::other(message));
            }
        }
    }

    Ok(printer.print_result(&output.with_unread(&logs.into_unread())))
}

async fn read_timeline(
    api: &Api,
    snapshot: &Snapshot,
    args: &LogsArgs,
    since: Option<Timestamp>,
    options: ObserveOptions,
) -> Timeline {
    let mut query = LogQuery {
        selection: LogSelection::for_timeline(snapshot),
        range: LogRange {
            since,
            ..LogRange::default()
        },
    };
    query.selection.files.retain(|_| !args.no_exec);

    let mut builder = TimelineBuilder::new(snapshot);
    let read_logs = async {
        let mut logs = MergedLogs::open(api, snapshot, query, options).await;
        while let Some(update) = logs.next_update().await {
            if let LogUpdate::Lines(lines) = update {
                lines.iter().for_each(|line| builder.add_line(line));
            }
        }
        logs.into_unread()
    };
    let mut other_unread = MissingFacts::default();
    let (mut unread, journals) =
        tokio::join!(read_logs, read_records(api, snapshot, &mut other_unread));
    unread.optional.extend(other_unread.optional);

    let mut incidents = builder.finish(&journals, since);
    if let Some(pattern) = &args.grep {
        incidents.retain(|it| {
            [&it.text]
                .into_iter()
                .chain(&it.pods)
                .any(|it| pattern.is_match(it))
        });
    }
    Timeline::new(snapshot, &incidents, &unread)
}

/// Reads the journal of each StatefulSet, and adds to `unread` what a timeline lacks beside logs.
pub(super) async fn read_records(
    api: &Api,
    snapshot: &Snapshot,
    unread: &mut MissingFacts,
) -> Vec<(String, Journal)> {
    let mut add_unread = |subject, why| {
        let pod = None;
        unread.optional.push(MissingFact { subject, pod, why });
    };
    if let Err(why) = snapshot.objects.events.as_result() {
        add_unread("events", why.clone());
    }

    let mut journals = Vec::new();
    for set in snapshot.workloads() {
        let stored = StoredJournal::read(api, &snapshot.target.sibling(&set.name)).await;
        match stored.map(|stored| stored.map(|it| it.journal)) {
            Ok(None) => {}
            Ok(Some(Ok(journal))) => journals.push((set.name.clone(), journal)),
            Ok(Some(Err(problem))) => add_unread("journal", Why::Failed(problem.to_string())),
            Err(failure) if failure.kind == FailureKind::Forbidden => {
                let permission = format!("get configmaps in namespace {}", set.namespace);
                add_unread("journal", Why::Forbidden(permission));
            }
            Err(failure) => add_unread("journal", Why::Failed(failure.message)),
        }
    }
    journals
}
