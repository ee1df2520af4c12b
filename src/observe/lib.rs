//! Reads a cluster into a snapshot: API server and pods in parallel.
//!
//! [`observe_cluster`] and [`observe_fleet`] make the check that every command begins with, from
//! [`objects`] and the [`probe`] of each pod; [`watch`] repeats it. The other folders read what only
//! one feature needs. What cannot be read becomes an unknown fact with its reason.
//!
//! It changes nothing: a read that needs a helper pod is in `execute`. Of the plugin, it may use
//! `api`, `sql` and `model`, and `diagnose` to choose what else is worth reading.

pub mod backup;
pub mod config;
pub mod copy;
pub mod inspect;
pub mod next_start;
pub mod objects;
pub mod passwords;
pub mod probe;
pub mod progress;
pub mod volumes;
pub mod watch;

pub mod cluster;
mod options;
mod reading_script;
mod referenced_data;

use futures::future::LocalBoxFuture;
use futures::future::{join, join3, join5};

use api::lookup::workloads::{get_workload, list_pods_of};
use api::objects::{NamespaceScope, PodFilter, list_pods};
use api::{Api, CheckKind};
use diagnose::pvc::removed_replicas::may_have_removed_replicas;
use model::cluster::manager::ClusterManager;
use model::cluster::snapshot::Snapshot;
use model::cluster::topology::needs_journal_to_find_primary;
use model::cluster::uncreated_cluster::ClusterWithoutStatefulSet;
use model::failure::{Failure, FailureKind};
use model::kubernetes::target_name::TargetName;
use model::kubernetes::{VolumeSource, WorkloadKind};
use model::names::Target;

pub use cluster::binary_logs::{add_binlog_starts, add_binlog_starts_including_galera};
pub use cluster::bootstrap_node::{add_any_bootstrap_node, add_bootstrap_node};
pub use cluster::causal_read::is_view_intact;
pub use cluster::datadirs::{
    find_volume_nodes, observe_datadirs, recovered_positions_in_logs, sample_crash_looping_members,
};
pub use cluster::fleet::{Fleet, observe_clusters, observe_fleet, unlisted_kinds};
pub use cluster::outside::observe_members_outside_stateful_set;
pub use cluster::peer_sets::observe_if_it_has_peers;
pub use objects::extras::{add_node, read_all_nodes};
pub use objects::galera_options::add_galera_options;
pub use objects::journals::{
    find_operation_target, find_stop_target, inherit_restore, read_stop_record,
};
pub use options::{ObserveOptions, unknown_on_timeout};
pub use volumes::claim_nodes::{add_claim_nodes, add_facts_of_endangered_volumes};
pub use volumes::reserved::{ReservedVolumeLookup, add_reserved_volumes};
pub use volumes::storage;

use cluster::members::{
    apply_samples, member_node_names, observe_members, owned_pods, record_container_runs,
};
use cluster::peer_sets::{Extent, Neighbours};
use cluster::{binary_logs, witnesses};
use objects::declared::read_declared_image;
use objects::extras::OptionalObjectRequests;
use objects::journals::ListedJournals;
use objects::{assemble, cron_jobs, extras, failure_logs, jobs, manager, without_stateful_set};

use objects::revisions::read_revisions_in_use;

/// The ordinals whose pods are requested in advance, while the StatefulSet's size is still unknown.
/// This covers nearly every cluster.
const PREFETCHED_POD_ORDINALS: std::ops::Range<u32> = 0..9;

/// What a cluster's name refers to: a cluster, or a `MariaDB` object that has no StatefulSet.
#[derive(Clone, Debug, PartialEq)]
pub enum ObservedTarget {
    Cluster(Box<Snapshot>),
    WithoutStatefulSet(Box<ClusterWithoutStatefulSet>),
}

/// Observes the cluster that the user named, in the current namespace.
///
/// # Errors
/// The StatefulSet or its pods cannot be read, or the user wrote `mariadb/NAME` for a StatefulSet
/// that has no `MariaDB` object.
pub async fn observe_named_cluster(
    api: &Api,
    name: &TargetName,
    observe_options: ObserveOptions,
) -> Result<Snapshot, Failure> {
    let target = Target {
        namespace: api.namespace().to_owned(),
        name: name.name().to_owned(),
    };
    let snapshot = observe_cluster(api, &target, observe_options).await?;
    ensure_kind_matches(name, &snapshot)?;
    Ok(snapshot)
}

/// Observes the cluster that the user named, including its journal and its last scheduled backup.
/// The name may also refer to a `MariaDB` object that has no StatefulSet, unless it has the prefix
/// `sts/`.
pub async fn observe_named_target(
    api: &Api,
    name: &TargetName,
    observe_options: ObserveOptions,
) -> Result<ObservedTarget, Failure> {
    let target = Target {
        namespace: api.namespace().to_owned(),
        name: name.name().to_owned(),
    };

    let journals = ListedJournals::list(
        api,
        NamespaceScope::Namespace(&target.namespace),
        observe_options.pod_timeout,
    );
    let scheduled =
        cron_jobs::ScheduleCronJobs::list(api, &target.namespace, observe_options.pod_timeout);
    let observed = Box::pin(observe_target(
        api,
        &target,
        Extent::WholeCluster,
        observe_options,
    ));
    let (found, journals, scheduled) = join3(observed, journals, scheduled).await;
    let mut found = found?;

    if let ObservedTarget::Cluster(snapshot) = &mut found {
        journals.add_to_snapshot(snapshot);
        Box::pin(add_any_bootstrap_node(api, snapshot, observe_options)).await;
        Box::pin(scheduled.add_with_states(api, snapshot, observe_options.pod_timeout)).await;
        add_reserved_volumes(api, snapshot, observe_options.pod_timeout).await;
        Box::pin(add_galera_options(
            api,
            snapshot,
            observe_options.pod_timeout,
        ))
        .await;
        Box::pin(add_facts_of_endangered_volumes(
            api,
            snapshot,
            observe_options,
        ))
        .await;
    }

    match (&found, name) {
        (ObservedTarget::Cluster(snapshot), _) => ensure_kind_matches(name, snapshot)?,
        (
            ObservedTarget::WithoutStatefulSet(unmade),
            TargetName::Workload(WorkloadKind::StatefulSet, _),
        ) => {
            return Err(without_stateful_set::missing_stateful_set_failure(unmade));
        }
        (ObservedTarget::WithoutStatefulSet(_), _) => {}
    }

    Ok(found)
}

/// Fails if the user wrote `mariadb/NAME`, but the StatefulSet of that name has no `MariaDB`
/// object.
pub fn ensure_kind_matches(name: &TargetName, snapshot: &Snapshot) -> Result<(), Failure> {
    match (name, &snapshot.objects.manager) {
        (TargetName::MariaDb(name), ClusterManager::StatefulSet) => {
            let namespace = &snapshot.target.namespace;
            let kind = snapshot.target_workload().kind;
            let message = format!(
                "no MariaDB {name} is seen in namespace {namespace}, only a {kind} of that name"
            );
            Err(Failure::not_found(message).with_hint(format!(
                "name the {kind} instead: {}",
                TargetName::Workload(kind, name.clone())
            )))
        }
        _ => Ok(()),
    }
}

/// Observes one cluster with all its StatefulSets. Each takes two rounds of parallel requests the
/// first time, and then one.
///
/// # Errors
/// The StatefulSet or its pods cannot be read. Anything else that cannot be read is marked as
/// unknown in the snapshot.
pub fn observe_cluster<'f>(
    api: &'f Api,
    target: &'f Target,
    observe_options: ObserveOptions,
) -> LocalBoxFuture<'f, Result<Snapshot, Failure>> {
    Box::pin(observe_with_primary_record(
        api,
        target,
        Extent::WholeCluster,
        observe_options,
    ))
}

/// Observes one StatefulSet as if it had no peers. Fails like [`observe_cluster`].
pub async fn observe_stateful_set(
    api: &Api,
    target: &Target,
    observe_options: ObserveOptions,
) -> Result<Snapshot, Failure> {
    observe_with_primary_record(api, target, Extent::TargetOnly, observe_options).await
}

async fn observe_with_primary_record(
    api: &Api,
    target: &Target,
    extent: Extent,
    observe_options: ObserveOptions,
) -> Result<Snapshot, Failure> {
    if let Some(at_hand) = api.snapshot_at_hand()
        && at_hand.target == *target
        && (matches!(extent, Extent::WholeCluster) || !at_hand.has_peers())
    {
        return Ok(at_hand.clone());
    }
    let api = &api.begin_check(CheckKind::Snapshot, target);
    let mut snapshot = observe_without_journal(api, target, extent, observe_options).await?;
    Box::pin(volumes::sharing::mark_unshared_claims(api, &mut snapshot)).await;
    // The journals of a cluster with peers have been read already.
    if !snapshot.has_peers()
        && (needs_journal_to_find_primary(&snapshot)
            || diagnose::replication::roles::members_held_by_failover(&snapshot)
                .next()
                .is_some()
            || may_have_removed_replicas(&snapshot))
    {
        let scope = NamespaceScope::Namespace(&target.namespace);
        let journals = Box::pin(ListedJournals::list(
            api,
            scope,
            observe_options.pod_timeout,
        ))
        .await;
        journals.add_records_to_snapshot(&mut snapshot);
    }
    Ok(snapshot)
}

async fn observe_without_journal(
    api: &Api,
    target: &Target,
    extent: Extent,
    observe_options: ObserveOptions,
) -> Result<Snapshot, Failure> {
    match Box::pin(observe_target(api, target, extent, observe_options)).await? {
        ObservedTarget::Cluster(snapshot) => Ok(*snapshot),
        ObservedTarget::WithoutStatefulSet(unmade) => {
            Err(without_stateful_set::missing_stateful_set_failure(&unmade))
        }
    }
}

/// Adds the backups that the journal and the schedules know.
pub async fn add_backups(api: &Api, snapshot: &mut Snapshot, limit: std::time::Duration) {
    let namespace = &snapshot.target.namespace;
    let (journals, scheduled) = join(
        ListedJournals::list(api, NamespaceScope::Namespace(namespace), limit),
        cron_jobs::ScheduleCronJobs::list(api, namespace, limit),
    )
    .await;
    journals.add_summary_to_snapshot(snapshot);
    scheduled.add_to_snapshot(snapshot);
}

/// Observes one cluster and reads its journal. Unlike [`observe_cluster`], it always reads the
/// journal.
pub async fn observe_with_journal(
    api: &Api,
    target: &Target,
    observe_options: ObserveOptions,
) -> Result<Snapshot, Failure> {
    let journals = ListedJournals::list(
        api,
        NamespaceScope::Namespace(&target.namespace),
        observe_options.pod_timeout,
    );
    let (snapshot, journals) = join(
        observe_without_journal(api, target, Extent::WholeCluster, observe_options),
        journals,
    )
    .await;
    let mut snapshot = snapshot?;
    journals.add_to_snapshot(&mut snapshot);
    Ok(snapshot)
}

/// Observes one cluster, or its `MariaDB` object if it has no StatefulSet. The future is large, so
/// callers box it.
async fn observe_target(
    api: &Api,
    target: &Target,
    extent: Extent,
    observe_options: ObserveOptions,
) -> Result<ObservedTarget, Failure> {
    let api = &api.begin_check(CheckKind::Snapshot, target);
    let scope = NamespaceScope::Namespace(&target.namespace);
    let extras = OptionalObjectRequests::spawn(api, scope);
    let manager_lookup = manager::MariaDbObjectRequest::spawn(api, &target.namespace, &target.name);
    let likely_pods = PodFilter::Ordinals {
        set: &target.name,
        ordinals: PREFETCHED_POD_ORDINALS,
    };

    let required = join(
        get_workload(api, &target.namespace, &target.name),
        list_pods(api, scope, &likely_pods),
    )
    .await;
    let (set, listed) = match required {
        (Ok(set), listed) => (set, listed),
        (Err(failure), listed) if failure.kind == FailureKind::NotFound => {
            let pods = listed.into_iter().flatten().flat_map(|(_, pods)| pods);
            let failure = without_stateful_set::with_held_pod_hint(failure, target, pods);
            let current_view = manager_lookup.wait(observe_options.pod_timeout).await;
            return Box::pin(without_stateful_set::find_mariadb_object(
                api,
                target,
                current_view,
                failure,
                observe_options,
            ))
            .await
            .map(|unmade| ObservedTarget::WithoutStatefulSet(Box::new(unmade)));
        }
        (Err(failure), _) => return Err(failure),
    };

    let pods = if set.is_stateful_set() && set.ordinal_range().end() <= PREFETCHED_POD_ORDINALS.end
    {
        owned_pods(&set, listed?.into_values().flatten())
    } else {
        list_pods_of(api, &set).await?
    };

    let mut snapshot = assemble::initial_snapshot(set, pods, observe_options.clock.now());
    record_container_runs(api, &snapshot);
    // The execs come first: they reuse the connections of the first round.
    let nodes: Vec<String> = member_node_names(&snapshot);
    let limit = observe_options.pod_timeout;
    let (samples, (nodes, revision_templates), (manager, declared_image), failed_runs, neighbours) =
        join5(
            observe_members(api, &snapshot, observe_options, None),
            join(
                extras::read_nodes(api, nodes, limit),
                Box::pin(read_revisions_in_use(
                    api,
                    snapshot.target_workload(),
                    limit,
                )),
            ),
            Box::pin(async {
                let set = snapshot.target_workload();
                let manager = manager::observe_manager(api, set, manager_lookup, limit).await;
                let declared = read_declared_image(api, set, &manager, observe_options).await;
                (manager, declared)
            }),
            failure_logs::read_failed_run_logs(api, &snapshot, limit, None),
            Box::pin(Neighbours::observe_related(
                api,
                snapshot.target_workload(),
                extent,
                observe_options,
            )),
        )
        .await;

    apply_samples(&mut snapshot, samples);
    Box::pin(failure_logs::add_failure_reasons(
        api,
        &mut snapshot,
        failed_runs,
        limit,
        None,
    ))
    .await;
    extras.wait(limit).await.add_to_snapshot(&mut snapshot);
    snapshot.objects.nodes = nodes;
    snapshot.target_workload_mut().revision_templates = revision_templates;
    snapshot.target_workload_mut().next_applied_image = declared_image;
    snapshot.objects.manager = manager;

    let layout = &mut snapshot.target_workload_mut().pod_layout;
    if layout.pinned_node.is_none()
        && layout
            .mounts
            .iter()
            .any(|mount| matches!(mount.source, VolumeSource::HostPath(_)))
    {
        layout.pinned_node = extras::only_node_name(api, limit).await;
    }

    Box::pin(jobs::add_failing_jobs(api, &mut snapshot, limit)).await;
    let mut snapshot =
        Box::pin(neighbours?.complete_cluster(api, snapshot, observe_options)).await?;
    Box::pin(witnesses::add_testimonies(
        api,
        &mut snapshot,
        observe_options,
        None,
    ))
    .await;
    Box::pin(binary_logs::add_binlog_starts_if_needed(
        api,
        &mut snapshot,
        observe_options,
    ))
    .await;
    Box::pin(cluster::local_tables::add_unreplicated_tables(
        api,
        &mut snapshot,
        limit,
    ))
    .await;
    Box::pin(cluster::replica_option::add_primary_option_file(
        api,
        &mut snapshot,
        limit,
    ))
    .await;
    Ok(ObservedTarget::Cluster(Box::new(snapshot)))
}
