//! The `can-stop` command: whether a pod, node or zone can be stopped safely.

pub mod args;
pub mod screen;

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::{join, join_all};

use api::Api;
use api::lookup::disruption::{
    ensure_node_exists, get_local_volumes, list_disruption_budgets, list_nodes_of_zone,
};
use api::objects::NamespaceScope;
use api::process::run_async;
use diagnose::evidence::stability::MIN_SNAPSHOT_INTERVAL;
use diagnose::missing_facts;
use diagnose::verdict::compute_verdict;
use model::cluster::snapshot::Snapshot;
use model::fact::{Fact, Why};
use model::failure::{Exit, Failure, FailureKind};
use model::names::{Ordinal, Target};
use observe::ObserveOptions;
use plan::engine::can_stop::{
    CanStopAnswer, MemberShutdownMode, PodBudgetsAndVolumes, PodStopRequest, StopDecision,
    ToleratedLoad, decide_stop, decide_stop_from_two_snapshots,
};

use self::args::CanStopArgs;
use self::screen::{CanStopCluster, CanStopReport};
use crate::common::cluster::{connect_with_password, workload_of_pod};
use crate::common::context::CommandContext;
use crate::flags::global::GlobalArgs;
use crate::output::command_line::InheritedFlags;
use crate::output::progress::with_spinner;
use crate::verbs::status::screen::ClusterStatusReport;

/// What `can-stop` is asked about: a pod, node or zone, and the clusters that stopping it would
/// affect.
struct CanStopQuery {
    stop_target: String,
    notes: Vec<String>,
    clusters: Vec<(Snapshot, PodStopRequest)>,
}

/// Runs `can-stop`. It answers yes only if two observations of the cluster both show that stopping
/// is safe.
pub fn run_can_stop(args: &CanStopArgs, context: &mut CommandContext) -> Result<Exit, Failure> {
    let CommandContext {
        global,
        process,
        printer,
    } = context;
    let flags = InheritedFlags::of(global, true);
    let observe_options = ObserveOptions::new(global.pod_timeout, process.clock);

    let work = async {
        let api = connect_with_password(global, process, false).await?;

        let mut first = with_spinner(
            process.terminal,
            "reading the clusters",
            build_query(&api, global, args, observe_options),
        )
        .await?;
        let pod_context =
            read_budgets_and_local_volumes(&api, &first.clusters, observe_options).await;
        let decisions: Vec<StopDecision> = first
            .clusters
            .iter()
            .map(|(snapshot, stop_scope)| decide_stop(snapshot, stop_scope, &pod_context))
            .collect();

        if decisions.is_empty()
            || decisions
                .iter()
                .any(|decision| decision.answer() == CanStopAnswer::No)
        {
            return Ok((first, None, decisions));
        }

        let is_allowed = decisions.iter().all(|it| it.answer() == CanStopAnswer::Yes);
        let result = if is_allowed {
            "allows it"
        } else {
            "is incomplete"
        };
        printer.print_progress(&format!(
            "the first check {result}; the second one follows in {} s",
            MIN_SNAPSHOT_INTERVAL.as_secs()
        ));
        tokio::time::sleep(MIN_SNAPSHOT_INTERVAL + Duration::from_millis(100)).await;
        let second_check = join_all(first.clusters.iter().map(|(snapshot, _)| {
            observe::observe_cluster(&api, &snapshot.target, observe_options)
        }))
        .await;

        let mut clusters = Vec::new();
        let mut second = Vec::new();
        for (cluster, second_check) in std::mem::take(&mut first.clusters)
            .into_iter()
            .zip(second_check)
        {
            match second_check {
                Ok(snapshot) => {
                    clusters.push(cluster);
                    second.push(snapshot);
                }
                // It was deleted between the two checks, so its pods do not matter any more.
                Err(failure) if failure.kind == FailureKind::NotFound && args.pod.is_none() => {}
                Err(failure) => return Err(failure),
            }
        }

        first.clusters = clusters;
        let pairs = first.clusters.iter().zip(&second);
        let decisions = pairs
            .map(|((before, stop_scope), snapshot)| {
                decide_stop_from_two_snapshots(before, snapshot, stop_scope, &pod_context)
            })
            .collect();
        Ok((first, Some(second), decisions))
    };

    let (first, second, decisions) = run_async(process.signals, work)?;

    let mut is_forbidden = false;
    let clusters = first.clusters.iter().zip(&decisions).enumerate().map(
        |(index, ((before, _), decision))| {
            let after = second.as_ref().and_then(|second| second.get(index));
            let newest = after.unwrap_or(before);
            let checks: Vec<&Snapshot> = std::iter::once(before).chain(after).collect();
            is_forbidden |= missing_facts(newest)
                .required
                .iter()
                .any(|gap| matches!(gap.why, Why::Forbidden(_)));
            CanStopCluster::new(
                &checks,
                &ClusterStatusReport::new(newest, &compute_verdict(newest), None, &flags),
                decision,
            )
        },
    );

    let clusters = clusters.collect();
    Ok(printer.print_result(&CanStopReport::new(
        first.stop_target,
        clusters,
        first.notes,
        is_forbidden,
    )))
}

async fn build_query(
    api: &Api,
    global: &GlobalArgs,
    args: &CanStopArgs,
    observe_options: ObserveOptions,
) -> Result<CanStopQuery, Failure> {
    if let Some(pod) = &args.pod {
        return build_pod_query(api, &pod.0, observe_options).await;
    }
    let (stop_target, nodes) = match (&args.node, &args.zone) {
        (Some(node), _) => {
            ensure_node_exists(api, node).await?;
            (format!("node {node}"), BTreeSet::from([node.clone()]))
        }
        (None, Some(zone)) => (format!("zone {zone}"), list_nodes_of_zone(api, zone).await?),
        (None, None) => {
            return Err(Failure::usage("name a pod, --node or --zone"));
        }
    };

    let only_namespace = global.connection.namespace.as_deref();
    let scope = only_namespace.map_or(NamespaceScope::AllNamespaces, NamespaceScope::Namespace);
    let fleet = observe::observe_clusters(api, scope, observe_options, |snapshot| {
        !members_on_nodes(snapshot, &nodes).is_empty()
    })
    .await;
    let fleet = fleet.map_err(|failure| match (failure.kind, only_namespace) {
        (FailureKind::Forbidden, None) => failure
            .with_hint("a node is shared by all namespaces; -n checks only the clusters of one"),
        _ => failure,
    })?;

    let notes = only_namespace.map(|namespace| {
        format!(
            "only namespace {namespace} was checked: other namespaces may have servers there, too"
        )
    });
    let unlisted = fleet
        .unlisted
        .iter()
        .map(|it| format!("servers in {} were not checked: {}", it.subject, it.why));
    let clusters = fleet.clusters.into_iter().map(|snapshot| {
        let stop_scope = PodStopRequest {
            ordinals: members_on_nodes(&snapshot, &nodes),
            stops_nodes_too: true,
            tolerated_load: ToleratedLoad::NearlyIdle,
            shutdown_mode: MemberShutdownMode::PossiblyAbrupt,
        };
        (snapshot, stop_scope)
    });

    Ok(CanStopQuery {
        stop_target,
        notes: notes.into_iter().chain(unlisted).collect(),
        clusters: clusters.collect(),
    })
}

/// The members of a cluster whose pods are on these nodes.
fn members_on_nodes(snapshot: &Snapshot, nodes: &BTreeSet<String>) -> BTreeSet<Ordinal> {
    let is_on_nodes = |ordinal: &Ordinal| {
        let pod = snapshot.members[ordinal].pod.as_ref();
        pod.and_then(|pod| pod.node.as_ref())
            .is_some_and(|node| nodes.contains(node))
    };
    snapshot
        .members
        .keys()
        .copied()
        .filter(is_on_nodes)
        .collect()
}

async fn build_pod_query(
    api: &Api,
    pod: &str,
    observe_options: ObserveOptions,
) -> Result<CanStopQuery, Failure> {
    let namespace = api.namespace();
    let not_found = || {
        Failure::not_found(format!(
            "there is no pod {pod} of a MariaDB server in namespace {namespace}"
        ))
        .with_hint("`kubectl mariadb status` shows the pods of every cluster of the namespace")
    };

    let target = Target {
        namespace: namespace.to_owned(),
        name: workload_of_pod(api, pod).await?.name,
    };
    let snapshot = observe::observe_cluster(api, &target, observe_options).await?;
    let mut members = snapshot.members.keys().copied();
    let ordinal = members
        .find(|it| snapshot.pod_name(*it) == pod)
        .ok_or_else(not_found)?;
    let stop_scope = PodStopRequest {
        ordinals: BTreeSet::from([ordinal]),
        stops_nodes_too: false,
        tolerated_load: ToleratedLoad::NearlyIdle,
        shutdown_mode: MemberShutdownMode::PossiblyAbrupt,
    };

    Ok(CanStopQuery {
        stop_target: format!("pod {namespace}/{pod}"),
        notes: Vec::new(),
        clusters: vec![(snapshot, stop_scope)],
    })
}

/// Reads the PodDisruptionBudgets and local volumes of the affected pods, in parallel. Either is
/// reported as unknown if it cannot be read within the pod timeout.
async fn read_budgets_and_local_volumes(
    api: &Api,
    clusters: &[(Snapshot, PodStopRequest)],
    observe_options: ObserveOptions,
) -> PodBudgetsAndVolumes {
    let namespaces: BTreeSet<&str> = clusters
        .iter()
        .map(|(snapshot, _)| snapshot.target.namespace.as_str())
        .collect();
    let claims = clusters.iter().flat_map(|(snapshot, stop_scope)| {
        let claim_names = stop_scope
            .ordinals
            .iter()
            .filter_map(|ordinal| snapshot.members.get(ordinal)?.pod.as_ref())
            .flat_map(|pod| &pod.claim_names);
        let claim_names: BTreeSet<&String> = claim_names.collect();
        snapshot
            .known_claims()
            .filter(move |claim| claim_names.contains(&claim.name))
    });
    let volumes: BTreeSet<&str> = claims
        .filter_map(|claim| claim.volume_name.as_deref())
        .collect();

    let budgets = join_all(
        namespaces
            .into_iter()
            .map(|namespace| list_disruption_budgets(api, NamespaceScope::Namespace(namespace))),
    );
    let (disruption_budgets, local_volumes) = join(
        observe::unknown_on_timeout(observe_options.pod_timeout, async {
            concat_if_all_known(budgets.await)
        }),
        observe::unknown_on_timeout(observe_options.pod_timeout, get_local_volumes(api, volumes)),
    )
    .await;
    PodBudgetsAndVolumes {
        disruption_budgets,
        local_volumes,
    }
}

/// Concatenates lists; the result is unknown if any of them is.
fn concat_if_all_known<T>(facts: Vec<Fact<Vec<T>>>) -> Fact<Vec<T>> {
    let mut all = Vec::new();
    for fact in facts {
        match fact {
            Fact::Known(items) => all.extend(items),
            Fact::Unknown(why) => return Fact::Unknown(why),
        }
    }
    Fact::Known(all)
}
