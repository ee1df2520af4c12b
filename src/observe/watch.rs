//! Checks clusters continuously: objects are watched, pods are checked through open execs, and
//! every change results in a new view.

mod failure_reasons;
mod polling;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout_at};

use api::objects::{NamespaceScope, OwnedPod, PodFilter};
use api::watch::{WatchHandle, Watcher};
use api::{Api, PodRef};
use model::cluster::manager::ClusterManager;
use model::cluster::peer_sets::{group_into_clusters, may_be_incomplete};
use model::cluster::snapshot::{Member, Snapshot};
use model::fact::{Fact, WatchInterruption, Why};
use model::failure::Failure;
use model::kubernetes::{
    Claim, ContainerState, ControllerRef, EndpointSlice, Event, Node, Service, Workload,
    WorkloadKind, give_aliases_to_namesakes,
};
use model::names::Target;
use model::operator::{MariaDbObject, OperatorApiGroup};

use crate::cluster::binary_logs::BinlogStartLookup;
use crate::cluster::peer_sets::observe_if_it_has_peers;

use crate::objects::assemble;
use crate::objects::extras::OptionalObjects;
use crate::options::ObserveOptions;
use failure_reasons::FailureReasonCache;
use polling::{PollerHandle, PollingMode};

/// The maximum number of pods to which an exec is kept open. With more pods than this, a new exec
/// is started for every sample.
const MAX_OPEN_SESSIONS: usize = 32;
/// The maximum number of parallel execs when there are too many pods for open sessions.
const MAX_PARALLEL_SAMPLE_EXECS: usize = 8;
const MAX_SAMPLE_EXECS_PER_SECOND: u32 = 10;
/// How long a new view may wait for the first sample of a container that has just started.
const FIRST_SAMPLE_TIMEOUT: Duration = Duration::from_millis(400);
/// The time within which changes to the watched clusters are combined into one update.
const DEBOUNCE_INTERVAL: Duration = Duration::from_millis(30);

/// The clusters to watch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WatchSelection {
    /// One cluster with a single workload.
    One(Box<Workload>),
    /// One cluster that has several StatefulSets.
    WithPeers { target: Target, peers: Vec<String> },
    /// All clusters of one namespace or of all, or only those with these labels.
    Many {
        namespace: Option<String>,
        labels: Option<String>,
    },
}

impl WatchSelection {
    /// Selects the cluster that a StatefulSet belongs to.
    ///
    /// # Errors
    /// The StatefulSet may have peers, and they cannot be read.
    pub async fn for_cluster_of(
        api: &Api,
        set: &Workload,
        observe_options: ObserveOptions,
    ) -> Result<Self, Failure> {
        let target = set.target();

        Ok(
            match observe_if_it_has_peers(api, &target, observe_options).await? {
                Some(cluster) => {
                    let peers = cluster
                        .peer_workloads()
                        .iter()
                        .map(|peer| peer.name.clone());
                    let peers = peers.collect();
                    Self::WithPeers { target, peers }
                }
                None => Self::One(Box::new(set.clone())),
            },
        )
    }

    /// Whether the servers of the StatefulSet with this name are sampled.
    fn includes(&self, name: &str) -> bool {
        match self {
            Self::WithPeers { target, peers } => {
                target.name == name || peers.iter().any(|peer| peer == name)
            }
            Self::One(_) | Self::Many { .. } => true,
        }
    }

    /// Joins the snapshots of the watched StatefulSets into those of clusters.
    fn join_into_clusters(&self, snapshots: Vec<Snapshot>) -> Vec<Snapshot> {
        if let Self::WithPeers { target, .. } = self {
            let (own, peers): (Vec<_>, _) =
                snapshots.into_iter().partition(|it| it.target == *target);
            return Vec::from_iter(own.into_iter().next().map(|own| own.join_peers(peers)));
        }

        let sets = snapshots.iter().map(|it| it.target_workload().clone());
        let sets: Vec<Workload> = sets.collect();
        let (possible_peers, mut clusters): (_, Vec<_>) = snapshots
            .into_iter()
            .partition(|snapshot| may_be_incomplete(snapshot, &sets));
        clusters.extend(group_into_clusters(possible_peers));
        clusters.sort_by(|a, b| a.target.cmp(&b.target));
        clusters
    }

    fn scope(&self) -> NamespaceScope<'_> {
        match self {
            Self::One(workload) => NamespaceScope::Namespace(&workload.namespace),
            Self::WithPeers { target, .. } => NamespaceScope::Namespace(&target.namespace),
            Self::Many { namespace, .. } => namespace
                .as_deref()
                .map_or(NamespaceScope::AllNamespaces, NamespaceScope::Namespace),
        }
    }
}

/// The state of the watched clusters at one moment.
#[derive(Clone, Debug, PartialEq)]
pub struct ClustersView {
    /// The clusters, sorted by namespace and name.
    pub clusters: Vec<Snapshot>,
    /// The current outage of the API server, if any. During an outage, `clusters` holds the last
    /// known state.
    pub outage: Option<WatchInterruption>,
    /// The permission that the user lacks, if that prevents seeing any cluster.
    pub missing_permission: Option<String>,
}

/// A running watch of clusters. Dropping it ends every request.
pub struct ClusterWatch {
    views: tokio::sync::watch::Receiver<Option<ClustersView>>,
    task: tokio::task::JoinHandle<()>,
}

impl Drop for ClusterWatch {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl ClusterWatch {
    /// Starts watching the selected clusters. `sample_interval` is the time between two samples of
    /// a server; it applies when there are few enough pods to keep an exec open to each.
    #[must_use]
    pub fn start(
        api: &Api,
        selection: &WatchSelection,
        observe_options: ObserveOptions,
        sample_interval: Duration,
    ) -> Self {
        let (sender, views) = tokio::sync::watch::channel(None);
        let mut engine = ViewBuilder::new(api, selection, observe_options, sample_interval);
        let mut volumes = crate::ReservedVolumeLookup::default();
        let mut log_starts = BinlogStartLookup::default();
        let task = tokio::spawn(async move {
            loop {
                let mut view = engine.next_view().await;
                if view.outage.is_none() {
                    volumes
                        .add_to(
                            &engine.watcher.api,
                            &mut view.clusters,
                            observe_options.pod_timeout,
                        )
                        .await;
                    log_starts
                        .add_to(&engine.watcher.api, &mut view.clusters, observe_options)
                        .await;
                }
                if sender.send(Some(view)).is_err() {
                    return;
                }
            }
        });
        Self { views, task }
    }

    /// Waits for the next state of the watched clusters. The first call waits until the state is
    /// complete, or until the pod timeout. Later calls wait for a change and return the newest
    /// state. Cancelling a call loses no change.
    pub async fn next_view(&mut self) -> ClustersView {
        loop {
            // The sender exists as long as the task, and the task as long as this value.
            if self.views.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
            if let Some(view) = self.views.borrow_and_update().clone() {
                return view;
            }
        }
    }
}

struct ViewBuilder {
    selection: WatchSelection,
    watcher: Watcher,
    observe_options: ObserveOptions,
    sample_interval: Duration,
    objects: WatchedObjects,
    nodes: NodeWatches,
    /// The watches of `MariaDB` objects, for the API groups that own a StatefulSet.
    mariadb_object_watches: BTreeMap<OperatorApiGroup, WatchHandle<MariaDbObject>>,
    namespace: Option<String>,
    pollers: BTreeMap<ContainerRunKey, PollerHandle>,
    failure_reasons: FailureReasonCache,
    exec_permits: Arc<Semaphore>,
    outages: tokio::sync::watch::Receiver<Option<WatchInterruption>>,
    /// The most recent state of the clusters from a time when the API server was reachable.
    last_view: Option<ClustersView>,
}

struct WatchedObjects {
    sets: WatchHandle<Workload>,
    pods: WatchHandle<OwnedPod>,
    /// The Deployments and single pods, if many clusters are watched.
    other_workloads: Vec<WatchHandle<Workload>>,
    /// Their pods, by the uid of the workload.
    pods_of_others: BTreeMap<String, WatchHandle<OwnedPod>>,
    claims: WatchHandle<Claim>,
    services: WatchHandle<Service>,
    slices: WatchHandle<EndpointSlice>,
    events: WatchHandle<Event>,
}

/// The watches of nodes. For one cluster only its own nodes are watched, because there may be
/// thousands.
enum NodeWatches {
    OfCluster(BTreeMap<String, WatchHandle<Node>>),
    All(WatchHandle<Node>),
}

/// Identifies one run of a polled container. A restart of the container changes the key.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct ContainerRunKey {
    pod: PodRef,
    pod_uid: String,
    restarts: u32,
    running_since: Option<Timestamp>,
}

impl ViewBuilder {
    fn new(
        api: &Api,
        selection: &WatchSelection,
        observe_options: ObserveOptions,
        sample_interval: Duration,
    ) -> Self {
        let watcher = Watcher::new(api, observe_options.clock);
        let outages = watcher.reachability.subscribe();

        let scope = selection.scope();
        let (sets, pods, nodes) = match selection {
            WatchSelection::One(workload) => {
                let label_selector = workload.label_selector();
                let pods = PodFilter::LabelSelector(&label_selector);
                let sets = watcher.watch_workloads(
                    workload.kind,
                    scope,
                    Some(&workload.object_name),
                    None,
                );
                (
                    sets,
                    watcher.watch_pods(scope, &pods),
                    NodeWatches::OfCluster(BTreeMap::new()),
                )
            }
            WatchSelection::WithPeers { .. } => (
                watcher.watch_workloads(WorkloadKind::StatefulSet, scope, None, None),
                watcher.watch_pods(scope, &PodFilter::AnyStatefulSet),
                NodeWatches::OfCluster(BTreeMap::new()),
            ),
            WatchSelection::Many { labels, .. } => {
                let sets = watcher.watch_workloads(
                    WorkloadKind::StatefulSet,
                    scope,
                    None,
                    labels.as_deref(),
                );
                (
                    sets,
                    watcher.watch_pods(scope, &PodFilter::AnyStatefulSet),
                    NodeWatches::All(watcher.watch_nodes(None)),
                )
            }
        };

        let other_workloads = match selection {
            WatchSelection::Many { labels, .. } => [WorkloadKind::Deployment, WorkloadKind::Pod]
                .map(|kind| watcher.watch_workloads(kind, scope, None, labels.as_deref()))
                .into(),
            _ => Vec::new(),
        };
        let objects = WatchedObjects {
            other_workloads,
            pods_of_others: BTreeMap::new(),
            sets,
            pods,
            claims: watcher.watch_claims(scope),
            services: watcher.watch_services(scope),
            slices: watcher.watch_endpoint_slices(scope),
            events: watcher.watch_events(scope),
        };

        let exec_permits = Arc::new(Semaphore::new(MAX_PARALLEL_SAMPLE_EXECS));
        let namespace = scope.namespace().map(str::to_owned);
        let mariadb_object_watches = BTreeMap::new();
        let pollers = BTreeMap::new();
        let failure_reasons = FailureReasonCache::default();
        Self {
            selection: selection.clone(),
            watcher,
            observe_options,
            sample_interval,
            objects,
            nodes,
            mariadb_object_watches,
            namespace,
            pollers,
            failure_reasons,
            exec_permits,
            outages,
            last_view: None,
        }
    }

    async fn next_view(&mut self) -> ClustersView {
        if self.last_view.is_none() {
            return self.first_view().await;
        }

        self.wait_for_change().await;
        let deadline = Instant::now() + FIRST_SAMPLE_TIMEOUT;
        loop {
            let view = self.build_view();
            if view.outage.is_some() || self.has_sampled_all(&view) || Instant::now() >= deadline {
                return view;
            }
            // Every new container is unchecked for a moment, which is no change.
            drop(timeout_at(deadline, self.wait_for_change()).await);
        }
    }

    async fn first_view(&mut self) -> ClustersView {
        // Objects have the time limits of their requests. The time of the pods starts when their
        // names are known.
        let mut deadline = None;
        loop {
            let view = self.build_view();
            let has_objects = self.objects.sets.has_response() && self.objects.pods.has_response();
            let has_outage = view.outage.is_some();
            if has_outage
                || (has_objects && self.is_complete(&view))
                || deadline.is_some_and(|deadline| Instant::now() >= deadline)
            {
                self.last_view = Some(view.clone());
                return view;
            }

            if has_objects && deadline.is_none() {
                deadline = Some(
                    Instant::now() + self.observe_options.pod_timeout + Duration::from_millis(200),
                );
            }
            match deadline {
                Some(deadline) => drop(timeout_at(deadline, self.wait_for_change()).await),
                None => self.wait_for_change().await,
            }
        }
    }

    fn is_complete(&self, view: &ClustersView) -> bool {
        let WatchedObjects {
            claims,
            services,
            slices,
            events,
            ..
        } = &self.objects;
        let nodes = match &self.nodes {
            NodeWatches::OfCluster(nodes) => nodes.values().all(WatchHandle::has_response),
            NodeWatches::All(nodes) => nodes.has_response(),
        };
        let extras = claims.has_response()
            && services.has_response()
            && slices.has_response()
            && events.has_response()
            && self
                .objects
                .other_workloads
                .iter()
                .all(WatchHandle::has_response)
            && self
                .objects
                .pods_of_others
                .values()
                .all(WatchHandle::has_response);
        extras
            && nodes
            && self
                .mariadb_object_watches
                .values()
                .all(WatchHandle::has_response)
            && self.has_sampled_all(view)
    }

    /// Whether every member with a running database container has been sampled.
    fn has_sampled_all(&self, view: &ClustersView) -> bool {
        !self.observe_options.should_exec
            || !view
                .clusters
                .iter()
                .flat_map(|snapshot| snapshot.members.values())
                .any(can_be_sampled)
    }

    async fn wait_for_change(&mut self) {
        let changed = Arc::clone(&self.watcher.change_notifier);
        tokio::select! {
            () = changed.notified() => sleep(DEBOUNCE_INTERVAL).await,
            _ = self.outages.changed() => {}
        }
    }

    /// Builds the current view of the watched clusters. It also starts polling new pods, and stops
    /// polling those that are gone.
    fn build_view(&mut self) -> ClustersView {
        let outage = self.current_outage();
        if let (Some(outage), Some(last_view)) = (&outage, &self.last_view) {
            return ClustersView {
                outage: Some(outage.clone()),
                ..last_view.clone()
            };
        }

        let now = self.observe_options.clock.now();
        let mut clusters = self.initial_snapshots(now);
        self.add_samples(&mut clusters);
        self.add_optional_objects(&mut clusters);
        for snapshot in &mut clusters {
            self.failure_reasons
                .add_to_snapshot(&self.watcher, snapshot, self.observe_options);
        }

        let view = ClustersView {
            clusters: self.selection.join_into_clusters(clusters),
            outage,
            missing_permission: self.find_missing_permission(),
        };
        if self.last_view.is_some() {
            self.last_view = Some(view.clone());
        }
        view
    }

    /// The current outage, if the API server cannot be reached or does not return the required
    /// objects.
    fn current_outage(&self) -> Option<WatchInterruption> {
        let WatchedObjects { sets, pods, .. } = &self.objects;
        self.watcher
            .reachability
            .current_outage()
            .or_else(|| sets.outage())
            .or_else(|| pods.outage())
    }

    fn find_missing_permission(&self) -> Option<String> {
        let whys = [
            self.objects.sets.unknown_reason(),
            self.objects.pods.unknown_reason(),
        ];
        whys.into_iter().flatten().find_map(|why| {
            if let Why::Forbidden(permission) = why {
                Some(permission)
            } else {
                None
            }
        })
    }

    fn initial_snapshots(&mut self, now: Timestamp) -> Vec<Snapshot> {
        let objects = &mut self.objects;
        let (Fact::Known(mut sets), Fact::Known(pods)) =
            (objects.sets.objects(), objects.pods.by_namespace())
        else {
            return Vec::new();
        };

        let mut earlier_watches = std::mem::take(&mut objects.pods_of_others);
        for watch in &objects.other_workloads {
            for workload in watch.objects().known_items() {
                let pod_watch = earlier_watches.remove(&workload.uid).unwrap_or_else(|| {
                    let scope = NamespaceScope::Namespace(&workload.namespace);
                    self.watcher
                        .watch_pods(scope, &PodFilter::LabelSelector(&workload.label_selector()))
                });
                objects
                    .pods_of_others
                    .insert(workload.uid.clone(), pod_watch);
                sets.push(workload.clone());
            }
        }
        give_aliases_to_namesakes(&mut sets);
        sets.retain(|set| self.selection.includes(&set.name));

        let snapshot = |mut set: Workload| {
            if let WatchSelection::One(selected) = &self.selection {
                set.name.clone_from(&selected.name);
            }
            let own_watch = objects
                .pods_of_others
                .get(&set.uid)
                .map(WatchHandle::objects);
            let candidates = match &own_watch {
                Some(watched) => Some(watched.known()?),
                None => pods.get(&set.namespace),
            };
            let own = candidates
                .into_iter()
                .flatten()
                .filter(|it| it.belongs_to(&set));
            let own = own.map(|it| it.pod.clone()).collect();
            Some(assemble::initial_snapshot(set, own, now))
        };
        sets.into_iter().filter_map(snapshot).collect()
    }

    /// Adds the newest sample of each running database container to its member in `clusters`.
    fn add_samples(&mut self, clusters: &mut [Snapshot]) {
        if !self.observe_options.should_exec {
            return;
        }

        let running = |snapshot: &Snapshot| {
            snapshot
                .members
                .values()
                .filter(|member| can_be_sampled(member))
                .count()
        };
        let total: usize = clusters.iter().map(running).sum();
        let pace = if total <= MAX_OPEN_SESSIONS {
            PollingMode::LongLivedExec(self.sample_interval)
        } else {
            let sample_interval = Duration::from_secs(1) * u32::try_from(total).unwrap_or(u32::MAX)
                / MAX_SAMPLE_EXECS_PER_SECOND;
            PollingMode::ExecPerSample {
                interval: sample_interval,
                permits: Arc::clone(&self.exec_permits),
            }
        };

        let mut active_keys = BTreeSet::new();
        for snapshot in clusters {
            let layout = snapshot.target_workload().pod_layout.clone();
            for member in snapshot
                .members
                .values_mut()
                .filter(|member| can_be_sampled(member))
            {
                let Some(pod) = &member.pod else { continue };
                let Some(container) = pod
                    .containers
                    .iter()
                    .find(|container| container.name == layout.server_container)
                else {
                    continue;
                };
                let ContainerState::Running {
                    since: running_since,
                } = container.state
                else {
                    continue;
                };

                let pod_ref = PodRef {
                    namespace: snapshot.target.namespace.clone(),
                    name: pod.name.clone(),
                    container: layout.server_container.clone(),
                };
                let key = ContainerRunKey {
                    pod: pod_ref.clone(),
                    pod_uid: pod.uid.clone(),
                    restarts: container.restart_count,
                    running_since,
                };
                let poller = self.pollers.entry(key.clone()).or_insert_with(|| {
                    PollerHandle::start(
                        &self.watcher,
                        pod_ref,
                        &layout,
                        self.observe_options,
                        pace.clone(),
                    )
                });
                if let Some(sample) = poller.latest_sample(self.observe_options.pod_timeout) {
                    member.server = sample.server;
                    member.data_dir = sample.files;
                }
                active_keys.insert(key);
            }
        }

        self.pollers.retain(|key, _| active_keys.contains(key));
    }

    fn add_optional_objects(&mut self, clusters: &mut [Snapshot]) {
        let mut events = self.objects.events.by_namespace();
        if let Fact::Known(events) = &mut events {
            events
                .values_mut()
                .for_each(|events| events.sort_by_key(|event| event.last_seen_at));
        }

        let found = OptionalObjects {
            claims: self.objects.claims.by_namespace(),
            services: self.objects.services.by_namespace(),
            slices: self.objects.slices.by_namespace(),
            events,
        };
        let nodes = self.watch_cluster_nodes(clusters);
        for snapshot in clusters {
            found.add_to_snapshot(snapshot);
            snapshot.objects.nodes.clone_from(&nodes);
            self.add_manager(snapshot);
        }
    }

    /// Adds the `MariaDB` object of the operator that owns the StatefulSet. Backups are not
    /// watched: they do not change while a user watches a cluster.
    fn add_manager(&mut self, snapshot: &mut Snapshot) {
        let set = snapshot.target_workload();
        let Some(group) = set
            .owner
            .as_ref()
            .and_then(ControllerRef::operator_api_group)
        else {
            return;
        };

        let scope = self
            .namespace
            .as_deref()
            .map_or(NamespaceScope::AllNamespaces, NamespaceScope::Namespace);
        let watcher = &self.watcher;
        let views = self
            .mariadb_object_watches
            .entry(group)
            .or_insert_with(|| watcher.watch_mariadb_objects(scope, group));
        let own = views.objects().map(|views| {
            views
                .into_iter()
                .find(|view| (&view.namespace, &view.name) == (&set.namespace, &set.name))
        });
        snapshot.objects.manager = ClusterManager::detect(set, own);
    }

    fn watch_cluster_nodes(&mut self, clusters: &[Snapshot]) -> Fact<Vec<Node>> {
        match &mut self.nodes {
            NodeWatches::All(nodes) => nodes.objects(),
            NodeWatches::OfCluster(watches) => {
                let names: BTreeSet<String> =
                    clusters.iter().flat_map(crate::member_node_names).collect();
                watches.retain(|name, _| names.contains(name));
                for name in names {
                    let watcher = &self.watcher;
                    watches
                        .entry(name)
                        .or_insert_with_key(|name| watcher.watch_nodes(Some(name)));
                }
                let found: Result<Vec<Vec<Node>>, Why> = watches
                    .values()
                    .map(|node| node.objects().as_result().cloned().map_err(Clone::clone))
                    .collect();
                Fact::from(found.map(|nodes| nodes.into_iter().flatten().collect()))
            }
        }
    }
}

/// Whether the member's database container is running, so that its server can be queried.
fn can_be_sampled(member: &Member) -> bool {
    member.server == Fact::Unknown(Why::NotRequested)
}
