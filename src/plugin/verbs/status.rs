//! The `status` command.

pub mod args;
pub mod screen;
mod settled;
pub mod watch;

use std::collections::BTreeSet;

use api::process::{Process, run_async};
use api::{Api, Password};
use diagnose::MissingFact;
use diagnose::report::way_on::{Prospects, correct_findings};
use diagnose::verdict::{Verdict, compute_verdict};
use model::cluster::snapshot::Snapshot;
use model::cluster::uncreated_cluster::ClusterWithoutStatefulSet;
use model::failure::{Exit, Failure};
use model::kubernetes::target_name::TargetName;
use observe::inspect::client_access::survey::{may_keep_clients_out, observe_with_survey};
use observe::objects::cron_jobs::ScheduleCronJobs;
use observe::{Fleet, ObserveOptions};

use self::args::StatusArgs;
use self::screen::{ClusterStatusReport, StatusList};
use self::settled::run_settled_status;
use self::watch::run_status_watch;
use crate::common::cluster::{connect_with_password, no_cluster_failure, resolve_target};
use crate::common::context::CommandContext;
use crate::common::missing_password;
use crate::common::planners::Planners;
use crate::flags::global::GlobalArgs;
use crate::output::Printer;
use crate::output::command_line::InheritedFlags;
use crate::output::progress::with_spinner;

/// Runs `status`. A single cluster is shown in detail, and several clusters as a table with one row
/// each.
pub fn run_status(args: &StatusArgs, context: &mut CommandContext) -> Result<Exit, Failure> {
    if args.settled {
        return run_settled_status(args, context);
    }
    if args.watch {
        return run_status_watch(args, context);
    }

    let CommandContext {
        global,
        process,
        printer,
    } = context;
    let flags = InheritedFlags::of(global, args.all_namespaces);
    let cluster_status = |snapshot: &Snapshot, verdict: &Verdict| {
        ClusterStatusReport::new(snapshot, verdict, args.fail_on.min_severity(), &flags)
    };
    let unmade_status = |unmade: &ClusterWithoutStatefulSet| {
        ClusterStatusReport::without_stateful_set(unmade, args.fail_on.min_severity(), &flags)
    };

    let mut check = async |entered_password: Option<Password>| {
        let api = connect_with_password(global, process, args.all_namespaces).await?;
        let api = if let Some(password) = entered_password {
            api.with_password(password)
        } else {
            api
        };
        let observe_options =
            ObserveOptions::new(global.pod_timeout, process.clock).with_exec(!args.no_exec);

        let mut printed = BTreeSet::new();
        let print_early = |snapshot: &Snapshot| {
            if args.all_namespaces && !may_keep_clients_out(snapshot) {
                printed.insert(snapshot.target.clone());
                printer.print_if_jsonl(&cluster_status(snapshot, &compute_verdict(snapshot)));
            }
        };
        let selection = ClusterSelection::from(args);
        let fleet = Box::pin(selection.observe(&api, observe_options, print_early)).await?;
        let verdicts = judge_clusters(&fleet, args, (global, process), &api).await;
        if args.target.is_some() {
            return Ok((fleet, verdicts));
        }
        for (cluster, verdict) in fleet.clusters.iter().zip(&verdicts) {
            if !printed.contains(&cluster.target) {
                printer.print_if_jsonl(&cluster_status(cluster, verdict));
            }
        }
        for unmade in &fleet.clusters_without_stateful_set {
            printer.print_if_jsonl(&unmade_status(unmade));
        }

        Ok((fleet, verdicts))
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
    if let Ok((
        Fleet {
            clusters,
            clusters_without_stateful_set,
            ..
        },
        _,
    )) = &observed
        && let ([only], []) = (&clusters[..], &clusters_without_stateful_set[..])
        && !args.all_namespaces
        && let Some(password) = missing_password::prompt_if_password_missing(only, global, process)?
    {
        observed = check(Some(password));
    }

    let (
        Fleet {
            clusters,
            clusters_without_stateful_set,
            unlisted,
        },
        verdicts,
    ) = observed?;
    let items = (clusters.iter().zip(&verdicts))
        .map(|(snapshot, verdict)| cluster_status(snapshot, verdict))
        .chain(clusters_without_stateful_set.iter().map(unmade_status))
        .collect();
    Ok(show_statuses(
        items,
        &unlisted,
        args.all_namespaces,
        printer,
    ))
}

/// The verdict of each cluster. The planners are asked about the commands of one that is shown alone.
async fn judge_clusters(
    fleet: &Fleet,
    args: &StatusArgs,
    context: (&GlobalArgs, &Process),
    api: &Api,
) -> Vec<Verdict> {
    let mut verdicts = Vec::from_iter(fleet.clusters.iter().map(compute_verdict));
    if let ([snapshot], [verdict]) = (&fleet.clusters[..], &mut verdicts[..])
        && !args.all_namespaces
        && !args.no_exec
    {
        let correct = |prospects: &mut Prospects| {
            let mut findings = verdict.findings.clone();
            correct_findings(&mut findings, &snapshot.target.name, prospects);
            findings
        };
        let planners = Planners::new(context, api, Some(snapshot));
        verdict.findings = Box::pin(planners.ask(&snapshot.target, correct)).await;
    }
    verdicts
}

/// The clusters whose health a command reports.
pub(super) struct ClusterSelection<'a> {
    pub target: Option<&'a TargetName>,
    pub selector: Option<&'a str>,
    pub all_namespaces: bool,
}

impl<'a> From<&'a StatusArgs> for ClusterSelection<'a> {
    fn from(args: &'a StatusArgs) -> Self {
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
        let options = ObserveOptions {
            reads_declared_image: true,
            ..options
        };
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
                Box::pin(observe::add_any_bootstrap_node(api, only, options)).await;
                Box::pin(observe::add_galera_options(api, only, options.pod_timeout)).await;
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
