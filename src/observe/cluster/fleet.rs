//! Checks many clusters at once.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::future::{FutureExt, join_all, join3, join4, try_join, try_join_all};
use futures::stream::{FuturesUnordered, StreamExt};
use tokio::sync::Semaphore;

use api::Api;
use api::lookup::workloads::{ListedWorkloads, list_pods_of, list_workloads};
use api::objects::{ByNamespace, OwnedPod};
use api::objects::{NamespaceScope, PodFilter, list_pods};
use diagnose::MissingFact;
use diagnose::pvc::removed_replicas::may_have_removed_replicas;
use model::cluster::peer_sets::{SpecRelation, group_into_clusters, may_be_incomplete};
use model::cluster::snapshot::Snapshot;
use model::cluster::uncreated_cluster::ClusterWithoutStatefulSet;
use model::failure::Failure;
use model::kubernetes::Workload;
use model::names::Target;
use model::operator::MariaDbObject;

use super::members::{apply_samples, member_node_names, observe_members, owned_pods};
use super::witnesses;
use crate::ObservedTarget;
use crate::objects::declared::read_declared_image;
use crate::objects::extras::{self, OptionalObjectRequests};
use crate::objects::journals::ListedJournals;
use crate::objects::{assemble, failure_logs, jobs, manager};
use crate::options::ObserveOptions;

/// The maximum number of parallel execs.
const MAX_PARALLEL_EXECS: usize = 32;

/// The clusters of one namespace, or of all.
#[derive(Clone, Debug, PartialEq)]
pub struct Fleet {
    /// The clusters, sorted by namespace and name.
    pub clusters: Vec<Snapshot>,
    pub clusters_without_stateful_set: Vec<ClusterWithoutStatefulSet>,
    /// The kinds of objects that could not be listed.
    pub unlisted: Vec<MissingFact>,
}

impl Fleet {
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.clusters.is_empty() && self.clusters_without_stateful_set.is_empty()
    }
}

/// A fleet that consists of one named cluster.
impl From<ObservedTarget> for Fleet {
    fn from(observed: ObservedTarget) -> Self {
        let (clusters, clusters_without_stateful_set) = match observed {
            ObservedTarget::Cluster(snapshot) => (vec![*snapshot], Vec::new()),
            ObservedTarget::WithoutStatefulSet(unmade) => (Vec::new(), vec![*unmade]),
        };
        Self {
            clusters,
            clusters_without_stateful_set,
            unlisted: Vec::new(),
        }
    }
}

#[must_use]
pub fn unlisted_kinds(listed: &ListedWorkloads) -> Vec<MissingFact> {
    let unlisted = listed.unlisted.iter();
    unlisted
        .map(|(kind, why)| MissingFact {
            subject: kind.resource(),
            pod: None,
            why: why.clone(),
        })
        .collect()
}

/// Selects which clusters are observed, and what is included.
struct ClusterFilter<'a> {
    scope: NamespaceScope<'a>,
    selector: Option<&'a str>,
    /// Whether to include `MariaDB` objects without a StatefulSet.
    include_without_stateful_set: bool,
    /// Whether to include the journals of operations.
    include_journals: bool,
}

/// Observes every cluster of a namespace, or of all. The number of list requests does not depend on
/// the number of StatefulSets. `on_cluster` is called with each cluster as soon as it is complete.
///
/// # Errors
/// The StatefulSets or their pods cannot be listed.
pub async fn observe_fleet(
    api: &Api,
    scope: NamespaceScope<'_>,
    selector: Option<&str>,
    observe_options: ObserveOptions,
    on_cluster: impl FnMut(&Snapshot),
) -> Result<Fleet, Failure> {
    // The selector is for labels of StatefulSets, so it excludes objects without one.
    Box::pin(observe_matching_clusters(
        api,
        ClusterFilter {
            scope,
            selector,
            include_without_stateful_set: selector.is_none(),
            include_journals: true,
        },
        observe_options,
        |_| true,
        on_cluster,
    ))
    .await
}

/// Observes the clusters whose Kubernetes objects satisfy `is_selected`. The pods of other clusters
/// are not queried.
///
/// # Errors
/// The StatefulSets or their pods cannot be listed.
pub async fn observe_clusters(
    api: &Api,
    scope: NamespaceScope<'_>,
    observe_options: ObserveOptions,
    is_selected: impl Fn(&Snapshot) -> bool,
) -> Result<Fleet, Failure> {
    let filter = ClusterFilter {
        scope,
        selector: None,
        include_without_stateful_set: false,
        include_journals: false,
    };
    Box::pin(observe_matching_clusters(
        api,
        filter,
        observe_options,
        is_selected,
        |_| (),
    ))
    .await
}

/// A snapshot of each workload with its pods. `listed` are those of all StatefulSets, by namespace.
async fn initial_snapshots(
    api: &Api,
    sets: &[Workload],
    mut listed: ByNamespace<OwnedPod>,
    observe_options: ObserveOptions,
) -> Result<Vec<Snapshot>, Failure> {
    let mut snapshots: Vec<Snapshot> = Vec::with_capacity(sets.len());
    // No label tells the pods of these workloads from those of all other applications.
    let (stateful_sets, others): (Vec<_>, Vec<_>) =
        sets.iter().cloned().partition(Workload::is_stateful_set);
    for batch in others.chunks(MAX_PARALLEL_EXECS) {
        let lists = try_join_all(batch.iter().map(|it| list_pods_of(api, it))).await?;
        snapshots.extend(batch.iter().zip(lists).map(|(workload, pods)| {
            assemble::initial_snapshot(workload.clone(), pods, observe_options.clock.now())
        }));
    }
    for set in stateful_sets {
        let (own, others) = listed
            .remove(&set.namespace)
            .unwrap_or_default()
            .into_iter()
            .partition::<Vec<_>, _>(|pod| pod.belongs_to(&set));
        listed.insert(set.namespace.clone(), others);
        let pods = owned_pods(&set, own.into_iter());
        snapshots.push(assemble::initial_snapshot(
            set,
            pods,
            observe_options.clock.now(),
        ));
    }
    Ok(snapshots)
}

fn retain_selected_and_related(
    snapshots: &mut Vec<Snapshot>,
    is_selected: impl Fn(&Snapshot) -> bool,
) {
    let selected: Vec<Workload> = snapshots
        .iter()
        .filter(|snapshot| is_selected(snapshot))
        .map(|snapshot| snapshot.target_workload().clone())
        .collect();
    snapshots.retain(|snapshot| {
        let is_related = |set| SpecRelation::between(set, snapshot.target_workload()).is_some();
        is_selected(snapshot) || selected.iter().any(is_related)
    });
}

/// Joins the snapshots of workloads that form one cluster.
async fn join_peers(
    api: &Api,
    possible_peers: Vec<Snapshot>,
    is_selected: impl Fn(&Snapshot) -> bool,
    observe_options: ObserveOptions,
    permits: &Semaphore,
) -> Vec<Snapshot> {
    let mut joined = group_into_clusters(possible_peers);
    joined.retain(is_selected);
    let inquiries = joined.iter_mut().map(async |snapshot| {
        witnesses::add_testimonies(api, snapshot, observe_options, Some(permits)).await;
        let limit = observe_options.pod_timeout;
        Box::pin(super::replica_option::add_primary_option_file(
            api, snapshot, limit,
        ))
        .await;
    });
    join_all(inquiries).await;
    joined
}

/// `are_all` is whether there is no other cluster.
async fn observe_without_stateful_set(
    api: &Api,
    objects: Vec<MariaDbObject>,
    are_all: bool,
    observe_options: ObserveOptions,
) -> Vec<ClusterWithoutStatefulSet> {
    let observed_at = observe_options.clock.now();
    let mut clusters: Vec<ClusterWithoutStatefulSet> = objects
        .into_iter()
        .map(|mariadb_object| ClusterWithoutStatefulSet {
            observed_at,
            mariadb_object,
            failing_job_containers: Vec::new(),
        })
        .collect();
    if let ([only], true) = (&mut clusters[..], are_all) {
        only.failing_job_containers = jobs::find_failing_jobs(
            api,
            &only.mariadb_object,
            observed_at,
            observe_options.pod_timeout,
        )
        .await;
    }
    clusters
}

/// Observes the clusters that match both `filter` and `is_selected`. Callers box the returned
/// future, because it is large.
async fn observe_matching_clusters(
    api: &Api,
    filter: ClusterFilter<'_>,
    observe_options: ObserveOptions,
    is_selected: impl Fn(&Snapshot) -> bool,
    mut on_cluster: impl FnMut(&Snapshot),
) -> Result<Fleet, Failure> {
    let scope = filter.scope;
    let extras = OptionalObjectRequests::spawn(api, scope);
    let managers =
        manager::MariaDbListRequests::spawn(api, scope, filter.include_without_stateful_set);
    let needed = try_join(
        list_workloads(api, scope, filter.selector),
        list_pods(api, scope, &PodFilter::AnyStatefulSet),
    );
    let (workloads, listed) = needed.await?;
    let mut unlisted = unlisted_kinds(&workloads);
    let sets = workloads.found;

    let has_several = sets.len() > 1;
    let owners = manager::owner_groups(&sets);
    let mut snapshots = initial_snapshots(api, &sets, listed, observe_options).await?;

    let all_targets: BTreeSet<Target> = snapshots
        .iter()
        .filter(|it| it.target_workload().is_stateful_set())
        .map(|snapshot| snapshot.target.clone())
        .collect();
    retain_selected_and_related(&mut snapshots, &is_selected);
    let nodes: Vec<String> = if has_several {
        Vec::new()
    } else {
        snapshots.iter().flat_map(member_node_names).collect()
    };

    // In parallel with the execs, for all clusters at once: optional facts delay no pod.
    let shared_facts = async {
        let nodes_request = async {
            if has_several {
                extras::read_all_nodes(api, observe_options.pod_timeout).await
            } else {
                extras::read_nodes(api, nodes, observe_options.pod_timeout).await
            }
        };
        let managers = Box::pin(managers.wait(api, owners, scope, observe_options.pod_timeout));
        let journals = async {
            if filter.include_journals {
                Some(ListedJournals::list(api, scope, observe_options.pod_timeout).await)
            } else {
                None
            }
        };
        Arc::new(
            join4(
                extras.wait(observe_options.pod_timeout),
                nodes_request,
                managers,
                journals,
            )
            .await,
        )
    }
    .shared();

    let journals_on_demand = ListedJournals::list(api, scope, observe_options.pod_timeout)
        .map(Arc::new)
        .shared();

    let permits = Semaphore::new(MAX_PARALLEL_EXECS);
    let mut checks: FuturesUnordered<_> = snapshots
        .into_iter()
        .map(|mut snapshot| async {
            let limit = observe_options.pod_timeout;
            let permits = Some(&permits);
            let failed_runs = failure_logs::read_failed_run_logs(api, &snapshot, limit, permits);
            let with_declared_image = async {
                let (shared, set) = (shared_facts.clone().await, snapshot.target_workload());
                let manager = shared.2.manager_of(set);
                let declared = read_declared_image(api, set, &manager, observe_options);
                (Box::pin(declared).await, shared)
            };
            let (samples, failed_runs, (declared_image, shared)) = join3(
                observe_members(api, &snapshot, observe_options, permits),
                failed_runs,
                with_declared_image,
            )
            .await;
            snapshot.target_workload_mut().next_applied_image = declared_image;
            let (optional_objects, nodes, managers, journals) = &*shared;
            apply_samples(&mut snapshot, samples);
            failure_logs::add_failure_reasons(api, &mut snapshot, failed_runs, limit, permits)
                .await;
            optional_objects.add_to_snapshot(&mut snapshot);
            snapshot.objects.nodes.clone_from(nodes);
            snapshot.objects.manager = managers.manager_of(snapshot.target_workload());
            if let Some(journals) = journals {
                journals.add_to_snapshot(&mut snapshot);
            } else if may_have_removed_replicas(&snapshot) {
                let journals = journals_on_demand.clone().await;
                journals.add_records_to_snapshot(&mut snapshot);
            }
            if !may_be_incomplete(&snapshot, &sets) {
                Box::pin(witnesses::add_testimonies(
                    api,
                    &mut snapshot,
                    observe_options,
                    permits,
                ))
                .await;
            }
            Box::pin(super::binary_logs::add_binlog_starts_if_needed(
                api,
                &mut snapshot,
                observe_options,
            ))
            .await;
            // Failing Jobs are only read for a single cluster: a table has no room for them, and
            // the number of lists must not depend on the number of clusters.
            if !has_several {
                jobs::add_failing_jobs(api, &mut snapshot, limit).await;
            }
            snapshot
        })
        .collect();

    let mut clusters = Vec::new();
    let mut possible_peers = Vec::new();
    while let Some(snapshot) = checks.next().await {
        if may_be_incomplete(&snapshot, &sets) {
            possible_peers.push(snapshot);
        } else {
            on_cluster(&snapshot);
            clusters.push(snapshot);
        }
    }
    let joined = join_peers(api, possible_peers, &is_selected, observe_options, &permits).await;
    joined.iter().for_each(&mut on_cluster);
    clusters.extend(joined);
    clusters.sort_by(|a, b| a.target.cmp(&b.target));

    if !filter.include_without_stateful_set {
        return Ok(Fleet {
            clusters,
            clusters_without_stateful_set: Vec::new(),
            unlisted,
        });
    }

    let (_, _, managers, _) = &*shared_facts.clone().await;
    unlisted.extend(managers.incomplete_reason().map(|why| MissingFact {
        subject: "mariadbs",
        pod: None,
        why,
    }));
    let objects = managers.objects_without_stateful_set(&all_targets);
    let clusters_without_stateful_set =
        observe_without_stateful_set(api, objects, clusters.is_empty(), observe_options).await;
    Ok(Fleet {
        clusters,
        clusters_without_stateful_set,
        unlisted,
    })
}
