//! The `status` command.

use crate::api::Api;
use crate::api::Password;
use crate::api::objects::NamespaceScope;
use crate::cli::{self, CommandLine};
use crate::commands::cluster::connect_with_password;
use crate::decide::MissingFact;
use crate::decide::verdict::compute_verdict;
use crate::failure::{Exit, Failure};
use crate::model::cluster::snapshot::Snapshot;
use crate::model::cluster::uncreated_cluster::ClusterWithoutStatefulSet;
use crate::model::target_name::TargetName;
use crate::observe::applications::survey::may_keep_clients_out;
use crate::observe::applications::survey::observe_with_survey;
use crate::observe::objects::cron_jobs::ScheduleCronJobs;
use crate::observe::{self, Fleet, ObserveOptions};
use crate::output::Printer;
use crate::output::command_line::InheritedFlags;
use crate::output::progress::with_spinner;
use crate::output::status::{ClusterStatusReport, StatusList};
use crate::process::{Process, run_async};
use std::collections::BTreeSet;

use super::cluster::resolve_target;
use super::missing_password;

/// Runs `status`. A single cluster is shown in detail, and several clusters as a table with one row
/// each.
pub fn run_status(
    request: &CommandLine,
    args: &cli::StatusArgs,
    process: &Process,
    printer: &mut Printer,
) -> Exit {
    let flags = InheritedFlags::of(request, args.all_namespaces);
    let cluster_status = |snapshot: &Snapshot| {
        ClusterStatusReport::new(
            snapshot,
            &compute_verdict(snapshot),
            args.fail_on.min_severity(),
            &flags,
        )
    };
    let unmade_status = |unmade: &ClusterWithoutStatefulSet| {
        ClusterStatusReport::without_stateful_set(unmade, args.fail_on.min_severity(), &flags)
    };

    let mut check = async |entered_password: Option<Password>| {
        let api = connect_with_password(request, process, args.all_namespaces).await?;
        let api = if let Some(password) = entered_password {
            api.with_password(password)
        } else {
            api
        };
        let observe_options =
            ObserveOptions::new(request.pod_timeout, process.clock).with_exec(!args.no_exec);

        let mut printed = BTreeSet::new();
        let print_early = |snapshot: &Snapshot| {
            if args.all_namespaces && !may_keep_clients_out(snapshot) {
                printed.insert(snapshot.target.clone());
                printer.print_if_jsonl(&cluster_status(snapshot));
            }
        };
        let selection = ClusterSelection::from(args);
        let fleet = Box::pin(selection.observe(&api, observe_options, print_early)).await?;
        if args.target.is_some() {
            return Ok(fleet);
        }
        for cluster in fleet
            .clusters
            .iter()
            .filter(|it| !printed.contains(&it.target))
        {
            printer.print_if_jsonl(&cluster_status(cluster));
        }
        for unmade in &fleet.clusters_without_stateful_set {
            printer.print_if_jsonl(&unmade_status(unmade));
        }

        Ok(fleet)
    };

    let mut check = |entered_password| {
        run_async(
            process.signals,
            with_spinner(
                process.terminal,
                "reading the cluster",
                check(entered_password),
            ),
        )
    };

    let mut observed = check(None);
    if let Ok(Fleet {
        clusters,
        clusters_without_stateful_set,
        ..
    }) = &observed
        && let ([only], []) = (&clusters[..], &clusters_without_stateful_set[..])
        && !args.all_namespaces
    {
        match missing_password::prompt_if_password_missing(only, request, process) {
            Ok(None) => {}
            Ok(entered_password) => observed = check(entered_password),
            Err(failure) => return printer.print_failure(&failure),
        }
    }

    match observed {
        Ok(Fleet {
            clusters,
            clusters_without_stateful_set,
            unlisted,
        }) => {
            let items = clusters
                .iter()
                .map(cluster_status)
                .chain(clusters_without_stateful_set.iter().map(unmade_status))
                .collect();
            show_statuses(items, &unlisted, args.all_namespaces, printer)
        }
        Err(failure) => printer.print_failure(&failure),
    }
}

/// The clusters whose health a command reports.
pub(super) struct ClusterSelection<'a> {
    pub target: Option<&'a TargetName>,
    pub selector: Option<&'a str>,
    pub all_namespaces: bool,
}

impl<'a> From<&'a cli::StatusArgs> for ClusterSelection<'a> {
    fn from(args: &'a cli::StatusArgs) -> Self {
        Self {
            target: args.target.as_ref(),
            selector: args.selector.as_deref(),
            all_namespaces: args.all_namespaces,
        }
    }
}

impl ClusterSelection<'_> {
    /// Observes the clusters with their clients. `on_cluster` gets each listed one without them.
    pub async fn observe(
        &self,
        api: &Api,
        options: ObserveOptions,
        on_cluster: impl FnMut(&Snapshot),
    ) -> Result<Fleet, Failure> {
        let scope = api.scope(self.all_namespaces);
        let observation = async {
            if let Some(target) = self.target {
                let target = Box::pin(resolve_target(api, target)).await?;
                return Ok(observe::observe_named_target(api, &target, options)
                    .await?
                    .into());
            }
            let mut fleet =
                observe::observe_fleet(api, scope, self.selector, options, on_cluster).await?;
            if fleet.is_empty() {
                return Err(no_cluster_failure(scope, self.selector, &fleet.unlisted));
            }
            observe::ReservedVolumeLookup::default()
                .add_to(api, &mut fleet.clusters, options.pod_timeout)
                .await;
            // The table of several clusters prints no commands.
            if let [only] = fleet.clusters.as_mut_slice() {
                observe::add_facts_of_endangered_volumes(api, only, options).await;
                let scheduled =
                    ScheduleCronJobs::list(api, &only.target.namespace, options.pod_timeout).await;
                Box::pin(scheduled.add_with_states(api, only, options.pod_timeout)).await;
            }
            Ok(fleet)
        };
        observe_with_survey(api, scope, Box::pin(observation), options).await
    }
}

/// Shows a single cluster in full, or else a table with a row for each.
pub(super) fn show_statuses(
    mut items: Vec<ClusterStatusReport>,
    unlisted: &[MissingFact],
    always_as_table: bool,
    printer: &mut Printer,
) -> Exit {
    match items.pop() {
        Some(only) if items.is_empty() && !always_as_table => {
            printer.print_result(&only.with_listing_error(unlisted))
        }
        last => {
            items.extend(last);
            printer.print_result(&StatusList::new(items).with_listing_error(unlisted))
        }
    }
}

pub(super) fn no_cluster_failure(
    scope: NamespaceScope<'_>,
    selector: Option<&str>,
    unlisted: &[MissingFact],
) -> Failure {
    let mut failure = no_workload_failure(scope, selector);
    for MissingFact { subject, why, .. } in unlisted {
        failure.message = format!("{}; {subject} could not be listed: {why}", failure.message);
    }
    failure
}

fn no_workload_failure(scope: NamespaceScope<'_>, selector: Option<&str>) -> Failure {
    let labels = selector
        .map(|selector| format!(" with the labels {selector}"))
        .unwrap_or_default();
    match scope {
        NamespaceScope::Namespace(namespace) => {
            Failure::not_found(format!("no StatefulSet or Deployment{labels} in namespace {namespace} runs MariaDB"))
                .with_hint("use -n for another namespace, or -A for all")
        }
        NamespaceScope::AllNamespaces => Failure::not_found(format!("no StatefulSet or Deployment{labels} in any namespace runs MariaDB"))
            .with_hint("check that this is the right API server: `kubectl config get-contexts`, then --context"),
    }
}
