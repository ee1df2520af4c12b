//! The `status --watch` command.

use std::time::Duration;

use api::Password;
use api::connection::connect;
use api::lookup::workloads::{get_workload, list_workloads};
use api::process::keys::{KeyReader, ScreenSignal, ScreenSignalListener};
use api::process::{Process, Terminal, run_async};
use diagnose::verdict::compute_verdict;
use model::cluster::peer_sets::without_declared_peers;
use model::cluster::snapshot::Snapshot;
use model::failure::{Exit, Failure, FailureKind};
use observe::ObserveOptions;
use observe::inspect::client_access::survey::SurveyWatch;
use observe::watch::{ClusterWatch, ClustersView, WatchSelection};

use super::args::StatusArgs;
use super::screen::{ClusterStatusReport, StatusHistory};
use crate::common::cluster::{connect_with_password, no_cluster_failure, resolve_target};
use crate::common::context::CommandContext;
use crate::common::missing_password;
use crate::flags::global::{GlobalArgs, OutputFormat};
use crate::output::command_line::InheritedFlags;

/// How often each server is queried during `status --watch`.
const SERVER_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Runs `status --watch`: shows every change until the user quits. After `q`, the exit code
/// reflects the last status shown. After Ctrl-C, it is the exit code for an interruption.
pub fn run_status_watch(args: &StatusArgs, context: &mut CommandContext) -> Result<Exit, Failure> {
    let CommandContext {
        global,
        process,
        printer,
    } = context;
    if let Some(failure) = unsupported_format_failure(printer.format()) {
        return Err(failure);
    }

    let flags = InheritedFlags::of(global, args.all_namespaces);
    let cluster_status = |snapshot: &Snapshot| {
        ClusterStatusReport::new(
            snapshot,
            &compute_verdict(snapshot),
            args.fail_on.min_severity(),
            &flags,
        )
    };
    let mut history = StatusHistory::new(args.all_namespaces);

    // Ask before the terminal switches to reading single keys, because the password is read as a
    // line.
    let entered_password = prompt_for_password_once(global, args, process)?;

    // With `| less` the keys are those of less.
    let terminal = Terminal {
        stdin_is: process.terminal.stdin_is && printer.can_show_live_screen(),
        ..process.terminal
    };
    let mut keys = KeyReader::new(terminal, &mut process.stdin);

    let work = async {
        let api = connect_with_password(global, process, args.all_namespaces).await?;
        let api = if let Some(password) = entered_password {
            api.with_password(password)
        } else {
            api
        };
        let observe_options =
            ObserveOptions::new(global.pod_timeout, process.clock).with_exec(!args.no_exec);

        let watched = select_clusters_to_watch(&api, args, observe_options).await?;
        let mut signals = ScreenSignalListener::new(terminal);
        let mut watching =
            ClusterWatch::start(&api, &watched, observe_options, SERVER_POLL_INTERVAL);
        let mut surveys = SurveyWatch::default();
        let scope = api.scope(args.all_namespaces);
        loop {
            let is_output_open = tokio::select! {
                view = watching.next_view() => {
                    let ClustersView { mut clusters, outage, missing_permission } = view;
                    if let Some(permission) = missing_permission {
                        return Err(watch_forbidden_failure(&permission));
                    }
                    if outage.is_none() {
                        surveys.add_to(&api, scope, &mut clusters, observe_options).await;
                    }
                    history.record_statuses(clusters.iter().map(cluster_status).map(|status| status.with_connection_loss(outage.as_ref())).collect(), outage.as_ref());
                    history.print_changes(printer)
                }
                signal = signals.next_signal() => match signal {
                    ScreenSignal::Redraw => {
                        printer.invalidate_live_screen();
                        history.print_changes(printer)
                    }
                    ScreenSignal::Suspend => {
                        printer.end_live_screen();
                        keys.suspend();
                        true
                    }
                },
                () = keys.wait_for_quit() => return Ok(()),
            };
            if !is_output_open {
                return Ok(());
            }
        }
    };

    let result = run_async(process.signals, work);
    drop(keys);
    match result {
        Ok(()) => Ok(history.finish(printer)),
        Err(failure) if failure.kind == FailureKind::Interrupted => {
            history.finish(printer);
            Ok(Exit::Interrupted)
        }
        Err(failure) => Err(failure),
    }
}

/// Prompts for a database password before the watch starts, if one is needed. To find that out, it
/// observes the cluster once without printing anything. There is no prompt when several clusters
/// are watched.
fn prompt_for_password_once(
    global: &GlobalArgs,
    args: &StatusArgs,
    process: &Process,
) -> Result<Option<Password>, Failure> {
    if !missing_password::can_prompt_for_password(global, process)
        || args.all_namespaces
        || args.no_exec
    {
        return Ok(None);
    }

    let observe_options = ObserveOptions::new(global.pod_timeout, process.clock);
    let check = async {
        let api = connect(
            &(&global.connection).into(),
            &process.env,
            process.home.as_deref(),
        )
        .await?;
        let target = match select_clusters_to_watch(&api, args, observe_options).await? {
            WatchSelection::One(workload) => workload.target(),
            WatchSelection::WithPeers { target, .. } => target,
            WatchSelection::Many { .. } => return Ok(None),
        };
        observe::observe_cluster(&api, &target, observe_options)
            .await
            .map(Some)
    };

    match run_async(process.signals, check)? {
        Some(snapshot) => missing_password::prompt_if_password_missing(&snapshot, global, process),
        None => Ok(None),
    }
}

/// Returns an error if `--watch` cannot use this output format. Formats such as JSON and YAML print
/// one document, and a series of them could not be parsed.
pub fn unsupported_format_failure(format: OutputFormat) -> Option<Failure> {
    let format_name = match format {
        OutputFormat::Table | OutputFormat::Wide | OutputFormat::Jsonl => return None,
        OutputFormat::Json => "json",
        OutputFormat::Yaml => "yaml",
        OutputFormat::Name => "name",
    };
    Some(
        Failure::usage(format!(
            "--watch cannot be used with -o {format_name}, which is a single document"
        ))
        .with_hint("use -o jsonl for a document per change, or omit --watch"),
    )
}

/// The failure if the user may not list or watch the objects of a cluster.
pub fn watch_forbidden_failure(permission: &str) -> Failure {
    Failure::new(FailureKind::Forbidden, format!("you may not {permission}")).with_hint(format!(
        "you need the permission to {permission}, and to watch the same"
    ))
}

/// Selects the clusters for `status --watch`. This is the named cluster or the only one, and
/// otherwise all clusters.
async fn select_clusters_to_watch(
    api: &api::Api,
    args: &StatusArgs,
    observe_options: ObserveOptions,
) -> Result<WatchSelection, Failure> {
    if let Some(target) = &args.target {
        let target = Box::pin(resolve_target(api, target)).await?;
        let set = get_workload(api, api.namespace(), target.name()).await?;
        return WatchSelection::for_cluster_of(api, &set, observe_options).await;
    }

    let scope = api.scope(args.all_namespaces);
    let listed = list_workloads(api, scope, args.selector.as_deref()).await?;
    match without_declared_peers(&listed.found)[..] {
        [] => Err(no_cluster_failure(
            scope,
            args.selector.as_deref(),
            &observe::unlisted_kinds(&listed),
        )),
        [only] if !args.all_namespaces => {
            WatchSelection::for_cluster_of(api, only, observe_options).await
        }
        _ => Ok(WatchSelection::Many {
            namespace: (!args.all_namespaces).then(|| api.namespace().to_owned()),
            labels: args.selector.clone(),
        }),
    }
}
