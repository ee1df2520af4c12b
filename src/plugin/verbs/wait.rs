//! The `wait` command.

pub mod args;
pub mod screen;

use std::time::Duration;

use tokio::time::{Instant, timeout};

use api::Api;
use api::lookup::workloads::get_workload;
use api::process::{Terminal, run_async};
use diagnose::report::finding::Severity;
use diagnose::verdict::compute_verdict;
use model::cluster::snapshot::Snapshot;
use model::failure::{Exit, Failure, FailureKind};
use model::kubernetes::Workload;
use observe::ObserveOptions;
use observe::inspect::client_access::survey::SurveyWatch;
use observe::watch::{ClusterWatch, ClustersView, WatchSelection};
use plan::inspect::wait::{ConditionWaiter, WaitCondition, WaitProgress};

use self::args::WaitArgs;
use self::screen::{WaitReport, WaitReporter};
use crate::common::cluster::{connect_with_password, select_target};
use crate::common::context::CommandContext;
use crate::output::Printer;
use crate::output::command_line::InheritedFlags;
use crate::verbs::status::screen::ClusterStatusReport;
use crate::verbs::status::watch::watch_forbidden_failure;

/// How often each server is queried while waiting. A change is then noticed within half a second.
const SERVER_POLL_INTERVAL: Duration = Duration::from_millis(400);

/// Runs `wait`: waits until two observations of the cluster meet all conditions, and shows the
/// second one.
pub fn run_wait(args: &WaitArgs, context: &mut CommandContext) -> Result<Exit, Failure> {
    let CommandContext {
        global,
        process,
        printer,
    } = context;
    let started_at = Instant::now();
    let flags = InheritedFlags::of(global, false);
    let mut last_snapshot: Option<Snapshot> = None;
    let mut unmet_conditions = vec!["the cluster has not been read yet".to_owned()];

    let work = async {
        let api = connect_with_password(global, process, false).await?;
        let set = find_workload(&api, args).await?;
        let observe_options = ObserveOptions::new(global.pod_timeout, process.clock);

        let mut watching = ClusterWatch::start(
            &api,
            &WatchSelection::for_cluster_of(&api, &set, observe_options).await?,
            observe_options,
            SERVER_POLL_INTERVAL,
        );
        let met = wait_until_conditions_met(
            (&api, observe_options),
            &mut watching,
            args,
            printer,
            &mut last_snapshot,
            &mut unmet_conditions,
        );
        if args.timeout.is_zero() {
            met.await
        } else {
            timeout(args.timeout, met).await.unwrap_or(Ok(()))
        }
    };

    let result = run_async(process.signals, work);
    let exit = match result {
        Ok(()) if unmet_conditions.is_empty() => Exit::Ok,
        Ok(()) => Exit::TimedOut,
        Err(failure) if failure.kind == FailureKind::Interrupted => Exit::Interrupted,
        Err(failure) => return Err(failure),
    };

    let status = last_snapshot.map(|snapshot| {
        ClusterStatusReport::new(
            &snapshot,
            &compute_verdict(&snapshot),
            Some(Severity::Error),
            &flags,
        )
    });
    Ok(printer.print_result(&WaitReport::new(
        &args.wishes,
        exit,
        started_at.elapsed(),
        unmet_conditions,
        status,
    )))
}

/// Watches the cluster until it meets all conditions. `unmet_conditions` is kept up to date with
/// the conditions that are not met yet.
async fn wait_until_conditions_met(
    (api, options): (&Api, ObserveOptions),
    watching: &mut ClusterWatch,
    args: &WaitArgs,
    printer: &mut Printer,
    last_snapshot: &mut Option<Snapshot>,
    unmet_conditions: &mut Vec<String>,
) -> Result<(), Failure> {
    let mut waiting = ConditionWaiter::new(args.wishes.clone());
    let mut surveys = SurveyWatch::default();
    let mut reporter = WaitReporter::new(&args.wishes);
    loop {
        let ClustersView {
            mut clusters,
            outage,
            missing_permission,
        } = watching.next_view().await;
        if let Some(permission) = missing_permission {
            return Err(watch_forbidden_failure(&permission));
        }

        if outage.is_none() && args.wishes.contains(&WaitCondition::Healthy) {
            surveys
                .add_to(api, api.scope(false), &mut clusters, options)
                .await;
        }
        let snapshot = clusters.pop();
        let unmet = match (&outage, &snapshot) {
            (Some(outage), _) => vec![outage.reason.clone()],
            (None, None) => vec!["the cluster does not exist any more".to_owned()],
            (None, Some(snapshot)) => match waiting.evaluate(snapshot) {
                WaitProgress::Done => Vec::new(),
                WaitProgress::Confirming => {
                    vec!["met in one check; a second one must confirm it".to_owned()]
                }
                WaitProgress::NotYet(unmet) => unmet,
                WaitProgress::Impossible(why) => {
                    return Err(Failure::other(format!(
                        "the condition can never be met: {why}"
                    )));
                }
                WaitProgress::Forbidden(permission) => {
                    return Err(Failure::new(
                        FailureKind::Forbidden,
                        format!("you may not {permission}"),
                    )
                    .with_hint("the condition cannot be checked without this permission"));
                }
            },
        };

        *unmet_conditions = unmet;
        *last_snapshot = snapshot.or(last_snapshot.take());
        if unmet_conditions.is_empty() {
            return Ok(());
        }
        reporter.report_unmet_conditions(unmet_conditions, printer);
    }
}

async fn find_workload(api: &Api, args: &WaitArgs) -> Result<Workload, Failure> {
    let target = select_target(api, args.target.as_ref(), Terminal::default()).await?;
    get_workload(api, &target.namespace, &target.name).await
}
