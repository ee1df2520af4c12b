//! The `doctor` command.

pub mod args;
pub mod screen;

use futures::future::FutureExt as _;
use futures::stream;
use futures::stream::StreamExt as _;

use api::connection::connect;
use api::lookup::volumes::list_provisioning_classes;
use api::process::{Process, run_async};
use api::secret::with_password_from_secret;
use api::writes::{ChangeFailure, ResourceKind, read_object};
use api::{Api, Password};
use diagnose::ClusterState;
use diagnose::manifests::helper::{HelperBuilder, HelperKind};
use diagnose::verdict::compute_verdict;
use execute::helper::HelperRunner;
use execute::helper::pod_admission::find_obstacle_to_next_pod;
use model::cluster::audit::AuditFacts;
use model::cluster::member_lookup::member_pod;
use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::failure::{Exit, Failure};
use model::names::secret_key::SecretKey;
use model::schedules::BackupCronJob;
use observe::backup::schemas::read_hidden_databases;
use observe::inspect::doctor::read_audit_facts;
use observe::{Fleet, ObserveOptions};
use plan::inspect::doctor::{Audit, audit_cluster, audit_without_stateful_set};

use self::args::DoctorArgs;
use self::screen::{AuditList, AuditReport};
use crate::common::context::CommandContext;
use crate::common::missing_password::prompt_if_password_missing;
use crate::common::planners::Planners;
use crate::flags::global::GlobalArgs;
use crate::output::command_line::InheritedFlags;
use crate::output::progress::with_spinner;
use crate::verbs::status::ClusterSelection;

/// Each cluster takes one exec for each server, and about six requests.
const MAX_PARALLEL_CLUSTERS: usize = 8;

/// Runs `doctor`. A single cluster is shown in detail, and several as a table with one row each.
pub fn run_doctor(args: &DoctorArgs, context: &mut CommandContext) -> Result<Exit, Failure> {
    let CommandContext {
        global,
        process,
        printer,
    } = context;
    let (fleet, audits) = read_with_password_prompt(global, args, process)?;

    let password_from = global.password_from.as_ref();
    let flags = InheritedFlags::new(&global.connection, password_from, args.all_namespaces);
    let fail_on = args.fail_on.min_severity();
    let audited = fleet.clusters.iter().zip(&audits).map(|(snapshot, audit)| {
        AuditReport::new(&snapshot.target, snapshot.taken_at, audit, fail_on, &flags)
    });
    let uncreated = fleet.clusters_without_stateful_set.iter().map(|cluster| {
        let audit = audit_without_stateful_set(cluster);
        AuditReport::new(
            &cluster.target(),
            cluster.observed_at,
            &audit,
            fail_on,
            &flags,
        )
    });
    let reports: Vec<AuditReport> = audited.chain(uncreated).collect();

    Ok(match reports.as_slice() {
        [only] if !args.all_namespaces => printer.print_result(only),
        _ => printer.print_result(&AuditList::new(reports, &fleet.unlisted)),
    })
}

fn read_with_password_prompt(
    global: &GlobalArgs,
    args: &DoctorArgs,
    process: &Process,
) -> Result<(Fleet, Vec<Audit>), Failure> {
    let read = |password| {
        let reading = Box::pin(read_clusters(global, args, process, password));
        let reading = with_spinner(process.terminal, "reading the cluster", reading);
        run_async(process.signals, reading)
    };

    let (fleet, audits) = read(None)?;
    if let [only] = fleet.clusters.as_slice()
        && !args.all_namespaces
        && let Some(password) = prompt_if_password_missing(only, global, process)?
    {
        return read(Some(password));
    }
    Ok((fleet, audits))
}

/// Reads the requested clusters, and the audit of each in the same order.
async fn read_clusters(
    global: &GlobalArgs,
    args: &DoctorArgs,
    process: &Process,
    entered_password: Option<Password>,
) -> Result<(Fleet, Vec<Audit>), Failure> {
    let connection = (&global.connection).into();
    let api = connect(&connection, &process.env, process.home.as_deref()).await?;
    let password_from = global.password_from.as_ref();
    let mut api = with_password_from_secret(api, password_from, args.all_namespaces).await?;
    if let Some(password) = entered_password {
        api = api.with_password(password);
    }

    let limit = global.pod_timeout;
    let options = ObserveOptions::new(limit, process.clock);
    let selection = ClusterSelection {
        target: args.target.as_ref(),
        selector: None,
        all_namespaces: args.all_namespaces,
    };
    let fleet = Box::pin(selection.observe(&api, options, |_| ())).await?;

    let nodes = observe::read_all_nodes(&api, limit).shared();
    let classes = observe::unknown_on_timeout(limit, list_provisioning_classes(&api)).shared();
    let is_single = fleet.clusters.len() == 1 && !args.all_namespaces;
    let audits = stream::iter(&fleet.clusters)
        .map(async |snapshot| {
            // The reads of an audit share the CPU limit of a server.
            let mut servers = snapshot.servers_by_member();
            let is_limited = servers.any(|(member, _)| snapshot.cpu_limit_of(member).is_some());
            let limit = if is_limited {
                limit.max(api.slow_server_timeout())
            } else {
                limit
            };
            let mut facts =
                read_audit_facts(&api, snapshot, nodes.clone(), classes.clone(), limit).await;
            if facts
                .backup_cron_jobs
                .known_items()
                .any(BackupCronJob::uses_application_account)
            {
                facts.hidden_databases = Box::pin(read_hidden_databases(&api, snapshot))
                    .await
                    .map_err(Into::into)
                    .into();
            }
            facts.missing_backup_keys = find_missing_keys(&api, snapshot, &facts).await;
            (facts.helper_rejection, facts.next_pod_rejection) = tokio::join!(
                observe::unknown_on_timeout(
                    limit,
                    Box::pin(try_helper(&api, snapshot, &facts, process)).map(Into::into)
                ),
                observe::unknown_on_timeout(
                    limit,
                    Box::pin(try_next_pods(&api, snapshot, &facts)).map(Into::into)
                ),
            );
            let audit = audit_cluster(snapshot, &facts);
            if !is_single || compute_verdict(snapshot).state == ClusterState::Healthy {
                return audit;
            }
            let planners = Planners::new((global, process), &api, Some(snapshot));
            Box::pin(planners.ask(&snapshot.target, |it| {
                audit.corrected(&snapshot.target.name, it)
            }))
            .await
        })
        .buffered(MAX_PARALLEL_CLUSTERS)
        .collect()
        .await;
    Ok((fleet, audits))
}

async fn find_missing_keys(api: &Api, snapshot: &Snapshot, facts: &AuditFacts) -> Vec<SecretKey> {
    let jobs = facts
        .backup_cron_jobs
        .known_items()
        .filter(|it| it.makes_backups() && !it.is_suspended);
    let mut missing = Vec::new();
    for key in jobs.filter_map(|it| {
        it.installed
            .as_ref()?
            .variables
            .get("KEY_SECRET")?
            .parse::<SecretKey>()
            .ok()
    }) {
        let secret = read_object(
            api,
            ResourceKind::Secrets,
            &snapshot.target.namespace,
            &key.name,
        )
        .await;
        if secret.map_or_else(
            |why| why == ChangeFailure::NotFound,
            |it| it["data"][&key.key].is_null(),
        ) {
            missing.push(key);
        }
    }
    missing
}

/// Asks the API server whether it would admit a helper pod, and returns its objection.
async fn try_helper(
    api: &Api,
    snapshot: &Snapshot,
    facts: &AuditFacts,
    process: &Process,
) -> Result<Option<String>, Why> {
    let set = snapshot.target_workload();
    let pod_template = &facts
        .definitions
        .required()?
        .get(&set.name)
        .ok_or(Why::NotRequested)?
        .pod_template;
    let builder = HelperBuilder { set, pod_template };
    // The second one needs no PVC.
    let helper = builder
        .volume_helper(set.first_ordinal(), HelperKind::Inspect, None, None)
        .or_else(|_| builder.image_test_helper(&set.pod_layout.image, None))
        .map_err(|it| Why::Failed(it.to_string()))?;
    let runner = HelperRunner::new(api, &set.namespace, process.clock, process.pace.check);
    match runner.find_rejected_helpers(&[helper]).await.pop_first() {
        None => Ok(None),
        Some((_, ChangeFailure::Rejected(why))) => Ok(Some(why)),
        Some((_, other)) => Err(other.into()),
    }
}

/// The same for the next pod of each workload.
async fn try_next_pods(
    api: &Api,
    snapshot: &Snapshot,
    facts: &AuditFacts,
) -> Result<Option<String>, Why> {
    for set in snapshot.workloads() {
        let definition = facts
            .definitions
            .required()?
            .get(&set.name)
            .ok_or(Why::NotRequested)?;
        if let Some(member) = set
            .desired_ordinals()
            .find(|it| member_pod(snapshot, *it).is_some())
            && let Some(why) =
                find_obstacle_to_next_pod(api, snapshot, member, &definition.pod_template, None)
                    .await?
        {
            return Ok(Some(why));
        }
    }
    Ok(None)
}
