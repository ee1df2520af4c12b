//! The `wait` command.

pub mod args;
pub mod screen;

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use api::Api;
use api::lookup::names::list_mariadb_names;
use api::lookup::workloads::get_workload;
use api::objects::get_mariadb_object;
use api::process::{Terminal, run_async};
use diagnose::report::finding::Severity;
use diagnose::verdict::compute_verdict;
use model::cluster::snapshot::Snapshot;
use model::fact::Fact;
use model::failure::{Exit, Failure, FailureKind};
use model::kubernetes::Workload;
use model::kubernetes::target_name::TargetName;
use model::operator::{MariaDbObject, OperatorApiGroup};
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
        let observe_options = ObserveOptions::new(global.pod_timeout, process.clock);
        let found = find_workload(&api, args).await?;
        let met = wait_until_conditions_met(
            (&api, observe_options),
            found,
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
    mut found: Found,
    args: &WaitArgs,
    printer: &mut Printer,
    last_snapshot: &mut Option<Snapshot>,
    unmet_conditions: &mut Vec<String>,
) -> Result<(), Failure> {
    let mut waiting = ConditionWaiter::new(args.wishes.clone());
    let mut surveys = SurveyWatch::default();
    let mut reporter = WaitReporter::new(&args.wishes);
    let set = loop {
        match found {
            Found::Workload(set) => break set,
            Found::Uncreated(object) => {
                *unmet_conditions = vec![format!(
                    "MariaDB {} has no StatefulSet yet: {}",
                    object.name,
                    object.describe_status()
                )];
                reporter.report_unmet_conditions(unmet_conditions, printer);
                sleep(SERVER_POLL_INTERVAL).await;
                found = find_workload(api, args).await?;
            }
        }
    };

    let selection = WatchSelection::for_cluster_of(api, &set, options).await?;
    let mut watching = ClusterWatch::start(api, &selection, options, SERVER_POLL_INTERVAL);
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

enum Found {
    Workload(Box<Workload>),
    /// The operator creates the StatefulSet only after its first Jobs.
    Uncreated(Box<MariaDbObject>),
}

async fn find_workload(api: &Api, args: &WaitArgs) -> Result<Found, Failure> {
    let workload = async {
        let target = select_target(api, args.target.as_ref(), Terminal::default()).await?;
        get_workload(api, &target.namespace, &target.name).await
    };
    let not_found = match workload.await {
        Ok(set) => return Ok(Found::Workload(Box::new(set))),
        Err(failure) if failure.kind == FailureKind::NotFound => failure,
        Err(failure) => return Err(failure),
    };

    let name = match &args.target {
        Some(TargetName::AnyKind(name) | TargetName::MariaDb(name)) => name.clone(),
        Some(_) => return Err(not_found),
        None => match list_mariadb_names(api, api.namespace()).await.as_deref() {
            Ok([only]) => only.clone(),
            _ => return Err(not_found),
        },
    };
    match get_mariadb_object(api, OperatorApiGroup::MariaDb, api.namespace(), &name).await {
        Fact::Known(Some(object)) => Ok(Found::Uncreated(Box::new(object))),
        _ => Err(not_found),
    }
}
