//! Checks clusters continuously: objects are watched, pods are checked through open execs, and every change results in a new view.

mod asking;
mod reasons;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use tokio::sync::{Notify, Semaphore};
use tokio::time::{Instant, sleep, timeout_at};

use crate::api::objects::{OwnedPod, Pods, Scope};
use crate::api::reach::Reach;
use crate::api::watch::{Followed, Watcher};
use crate::api::{Api, PodRef};
use crate::model::fact::{Fact, Lost, Why};
use crate::model::kubernetes::{
    Claim, ContainerState, EndpointSlice, Event, Node, Owner, Service, StatefulSet,
};
use crate::model::manager::Manager;
use crate::model::names::Target;
use crate::model::operator::{ApiGroup, OperatorView};
use crate::model::snapshot::{Member, Snapshot};

use super::assemble;
use super::depth::Depth;
use super::extras::ListedExtras;
use super::members::pods_of;
use asking::{Asking, PollingPace};
use reasons::Reasons;

/// The maximum number of open execs. With more pods, each check is an exec of its own.
const SESSIONS: usize = 32;
/// With more pods than that: the maximum number of parallel execs, and of execs in one second.
const CHECKS: usize = 8;
const CHECKS_A_SECOND: u32 = 10;
/// How long a new view may wait for the first sample of a container that has just started.
const NEW_POD: Duration = Duration::from_millis(400);
/// Changes within this time are combined.
const TOGETHER: Duration = Duration::from_millis(30);

/// The clusters to watch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Watched {
    /// One cluster, with the labels by which its StatefulSet selects pods.
    One {
        target: Target,
        selector: BTreeMap<String, String>,
    },
    /// All clusters of one namespace or of all, or only those with these labels.
    Many {
        namespace: Option<String>,
        labels: Option<String>,
    },
}

impl Watched {
    /// One StatefulSet, as an earlier check has shown it.
    #[must_use]
    pub fn one(set: &StatefulSet) -> Self {
        let target = Target {
            namespace: set.namespace.clone(),
            name: set.name.clone(),
        };
        Self::One {
            target,
            selector: set.selector.clone(),
        }
    }

    fn scope(&self) -> Scope<'_> {
        match self {
            Self::One { target, .. } => Scope::Namespace(&target.namespace),
            Self::Many { namespace, .. } => namespace
                .as_deref()
                .map_or(Scope::AllNamespaces, Scope::Namespace),
        }
    }
}

/// What is known at one moment.
#[derive(Clone, Debug, PartialEq)]
pub struct View {
    /// By namespace and name.
    pub clusters: Vec<Snapshot>,
    /// The API server does not respond: this is the last known state.
    pub lost: Option<Lost>,
    /// The missing permission without which no cluster is visible.
    pub forbidden: Option<String>,
}

/// Watched clusters. Dropping this ends every request.
pub struct Watching {
    views: tokio::sync::watch::Receiver<Option<View>>,
    task: tokio::task::JoinHandle<()>,
}

impl Drop for Watching {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Watching {
    /// Starts to watch. `every`: the time from one sample of a server to the next, if its exec can stay open.
    #[must_use]
    pub fn start(api: &Api, watched: &Watched, depth: Depth, every: Duration) -> Self {
        let (sender, views) = tokio::sync::watch::channel(None);
        let mut engine = Engine::new(api, watched, depth, every);
        let task = tokio::spawn(async move {
            loop {
                let view = engine.next().await;
                if sender.send(Some(view)).is_err() {
                    return;
                }
            }
        });
        Self { views, task }
    }

    /// The first complete view, or the incomplete one after the time limit of the pods. Each further call returns the newest view after a
    /// change. Cancelling a call loses no change.
    pub async fn next(&mut self) -> View {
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

struct Engine {
    watcher: Watcher,
    depth: Depth,
    every: Duration,
    objects: WatchedObjects,
    nodes: Nodes,
    /// Of the API groups that own a StatefulSet.
    operators: BTreeMap<ApiGroup, Followed<OperatorView>>,
    scope: Option<String>,
    asking: BTreeMap<PodKey, Asking>,
    reasons: Reasons,
    permits: Arc<Semaphore>,
    reached: tokio::sync::watch::Receiver<Option<Lost>>,
    /// The last view while the API server responded.
    last: Option<View>,
}

struct WatchedObjects {
    sets: Followed<StatefulSet>,
    pods: Followed<OwnedPod>,
    claims: Followed<Claim>,
    services: Followed<Service>,
    slices: Followed<EndpointSlice>,
    events: Followed<Event>,
}

/// For one cluster, only its own nodes: there may be thousands.
enum Nodes {
    Own(BTreeMap<String, Followed<Node>>),
    All(Followed<Node>),
}

/// A container that is checked. A restart makes it another one.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct PodKey {
    pod: PodRef,
    uid: String,
    restarts: u32,
    since: Option<Timestamp>,
}

impl Engine {
    fn new(api: &Api, watched: &Watched, depth: Depth, every: Duration) -> Self {
        let reach = Reach::new(api, depth.clock);
        let reached = reach.follow();
        let watcher = Watcher {
            api: api.clone(),
            reach,
            clock: depth.clock,
            changed: Arc::new(Notify::new()),
        };
        let scope = watched.scope();
        let (sets, pods, nodes) = match watched {
            Watched::One { target, selector } => {
                let own: Vec<String> = selector
                    .iter()
                    .map(|(key, value)| format!("{key}={value}"))
                    .collect();
                let own = own.join(",");
                let pods = if own.is_empty() {
                    Pods::OfAnySet
                } else {
                    Pods::Selected(&own)
                };
                let sets = watcher.stateful_sets(scope, Some(&target.name), None);
                (
                    sets,
                    watcher.pods(scope, &pods),
                    Nodes::Own(BTreeMap::new()),
                )
            }
            Watched::Many { labels, .. } => {
                let sets = watcher.stateful_sets(scope, None, labels.as_deref());
                (
                    sets,
                    watcher.pods(scope, &Pods::OfAnySet),
                    Nodes::All(watcher.nodes(None)),
                )
            }
        };
        let objects = WatchedObjects {
            sets,
            pods,
            claims: watcher.claims(scope),
            services: watcher.services(scope),
            slices: watcher.endpoint_slices(scope),
            events: watcher.events(scope),
        };
        let permits = Arc::new(Semaphore::new(CHECKS));
        let scope = scope.namespace().map(str::to_owned);
        let (operators, asking, reasons) = (BTreeMap::new(), BTreeMap::new(), Reasons::default());
        Self {
            watcher,
            depth,
            every,
            objects,
            nodes,
            operators,
            scope,
            asking,
            reasons,
            permits,
            reached,
            last: None,
        }
    }

    async fn next(&mut self) -> View {
        if self.last.is_none() {
            return self.first().await;
        }
        self.change().await;
        let deadline = Instant::now() + NEW_POD;
        loop {
            let view = self.view();
            if view.lost.is_some() || self.has_asked(&view) || Instant::now() >= deadline {
                return view;
            }
            // Every new container is unchecked for a moment, which is no change.
            drop(timeout_at(deadline, self.change()).await);
        }
    }

    async fn first(&mut self) -> View {
        // Objects have the time limits of their requests. The time of the pods starts when their names are known.
        let mut deadline = None;
        loop {
            let view = self.view();
            let known = self.objects.sets.is_known() && self.objects.pods.is_known();
            let lost = view.lost.is_some();
            if lost
                || (known && self.is_complete(&view))
                || deadline.is_some_and(|deadline| Instant::now() >= deadline)
            {
                self.last = Some(view.clone());
                return view;
            }
            if known && deadline.is_none() {
                deadline =
                    Some(Instant::now() + self.depth.pod_timeout + Duration::from_millis(200));
            }
            match deadline {
                Some(deadline) => drop(timeout_at(deadline, self.change()).await),
                None => self.change().await,
            }
        }
    }

    fn is_complete(&self, view: &View) -> bool {
        let WatchedObjects {
            claims,
            services,
            slices,
            events,
            ..
        } = &self.objects;
        let nodes = match &self.nodes {
            Nodes::Own(nodes) => nodes.values().all(Followed::is_known),
            Nodes::All(nodes) => nodes.is_known(),
        };
        let extras =
            claims.is_known() && services.is_known() && slices.is_known() && events.is_known();
        extras && nodes && self.operators.values().all(Followed::is_known) && self.has_asked(view)
    }

    /// Whether every server that can be checked has been checked.
    fn has_asked(&self, view: &View) -> bool {
        !self.depth.exec
            || !view
                .clusters
                .iter()
                .flat_map(|snapshot| snapshot.members.values())
                .any(is_askable)
    }

    async fn change(&mut self) {
        let changed = Arc::clone(&self.watcher.changed);
        tokio::select! {
            () = changed.notified() => sleep(TOGETHER).await,
            _ = self.reached.changed() => {}
        }
    }

    /// The current view. Starts to check new pods, and stops to check those that are gone.
    fn view(&mut self) -> View {
        let lost = self.lost();
        if let (Some(lost), Some(last)) = (&lost, &self.last) {
            return View {
                lost: Some(lost.clone()),
                ..last.clone()
            };
        }
        let now = self.depth.clock.now();
        let mut clusters = self.snapshots(now);
        self.ask(&mut clusters);
        self.share(&mut clusters);
        for seen in &mut clusters {
            self.reasons.tell(&self.watcher, seen, self.depth);
        }
        let view = View {
            clusters,
            lost,
            forbidden: self.forbidden(),
        };
        if self.last.is_some() {
            self.last = Some(view.clone());
        }
        view
    }

    /// The API server cannot be reached, or does not return what is required.
    fn lost(&self) -> Option<Lost> {
        let WatchedObjects { sets, pods, .. } = &self.objects;
        self.watcher
            .reach
            .lost()
            .or_else(|| sets.lost())
            .or_else(|| pods.lost())
    }

    fn forbidden(&self) -> Option<String> {
        let whys = [self.objects.sets.unknown(), self.objects.pods.unknown()];
        whys.into_iter().flatten().find_map(|why| {
            if let Why::Forbidden(permission) = why {
                Some(permission)
            } else {
                None
            }
        })
    }

    fn snapshots(&self, now: Timestamp) -> Vec<Snapshot> {
        let (Fact::Known(sets), Fact::Known(mut pods)) =
            (self.objects.sets.all(), self.objects.pods.by_namespace())
        else {
            return Vec::new();
        };
        let snapshot = |set: StatefulSet| {
            let (own, others) = pods
                .remove(&set.namespace)
                .unwrap_or_default()
                .into_iter()
                .partition::<Vec<_>, _>(|pod| pod.controller.as_ref() == Some(&set.uid));
            pods.insert(set.namespace.clone(), others);
            let own = pods_of(&set, own.into_iter());
            assemble::snapshot(set, own, now)
        };
        sets.into_iter().map(snapshot).collect()
    }

    /// Adds the newest samples to the members that can be checked.
    fn ask(&mut self, clusters: &mut [Snapshot]) {
        if !self.depth.exec {
            return;
        }
        let running = |snapshot: &Snapshot| {
            snapshot
                .members
                .values()
                .filter(|member| is_askable(member))
                .count()
        };
        let total: usize = clusters.iter().map(running).sum();
        let pace = if total <= SESSIONS {
            PollingPace::Session(self.every)
        } else {
            let every =
                Duration::from_secs(1) * u32::try_from(total).unwrap_or(u32::MAX) / CHECKS_A_SECOND;
            PollingPace::Observations {
                every,
                permits: Arc::clone(&self.permits),
            }
        };
        let mut wanted = BTreeSet::new();
        for snapshot in clusters {
            let layout = snapshot.objects.stateful_set.layout.clone();
            for member in snapshot
                .members
                .values_mut()
                .filter(|member| is_askable(member))
            {
                let Some(pod) = &member.pod else { continue };
                let Some(container) = pod
                    .containers
                    .iter()
                    .find(|container| container.name == layout.container)
                else {
                    continue;
                };
                let ContainerState::Running { since } = container.state else {
                    continue;
                };
                let place = PodRef {
                    namespace: snapshot.target.namespace.clone(),
                    name: pod.name.clone(),
                    container: layout.container.clone(),
                };
                let key = PodKey {
                    pod: place.clone(),
                    uid: pod.uid.clone(),
                    restarts: container.restarts,
                    since,
                };
                let asking = self.asking.entry(key.clone()).or_insert_with(|| {
                    Asking::start(&self.watcher, place, &layout, self.depth, pace.clone())
                });
                if let Some(sample) = asking.last(self.depth.pod_timeout) {
                    member.server = sample.server;
                    member.files = sample.files;
                }
                wanted.insert(key);
            }
        }
        self.asking.retain(|key, _| wanted.contains(key));
    }

    fn share(&mut self, clusters: &mut [Snapshot]) {
        let mut events = self.objects.events.by_namespace();
        if let Fact::Known(events) = &mut events {
            events
                .values_mut()
                .for_each(|events| events.sort_by_key(|event| event.last));
        }
        let found = ListedExtras {
            claims: self.objects.claims.by_namespace(),
            services: self.objects.services.by_namespace(),
            slices: self.objects.slices.by_namespace(),
            events,
        };
        let nodes = self.nodes_of(clusters);
        for snapshot in clusters {
            found.share(snapshot);
            snapshot.objects.nodes.clone_from(&nodes);
            self.manage(snapshot);
        }
    }

    /// Backups are not watched: they do not change while a user watches a cluster.
    fn manage(&mut self, snapshot: &mut Snapshot) {
        let set = &snapshot.objects.stateful_set;
        let Some(group) = set.owner.as_ref().and_then(Owner::operator) else {
            return;
        };
        let scope = self
            .scope
            .as_deref()
            .map_or(Scope::AllNamespaces, Scope::Namespace);
        let watcher = &self.watcher;
        let views = self
            .operators
            .entry(group)
            .or_insert_with(|| watcher.operator_views(scope, group));
        let own = views.all().map(|views| {
            views
                .into_iter()
                .find(|view| (&view.namespace, &view.name) == (&set.namespace, &set.name))
        });
        snapshot.objects.manager = Manager::of(set, own);
    }

    fn nodes_of(&mut self, clusters: &[Snapshot]) -> Fact<Vec<Node>> {
        match &mut self.nodes {
            Nodes::All(nodes) => nodes.all(),
            Nodes::Own(followed) => {
                let names: BTreeSet<String> = clusters.iter().flat_map(super::nodes_of).collect();
                followed.retain(|name, _| names.contains(name));
                for name in names {
                    let watcher = &self.watcher;
                    followed
                        .entry(name)
                        .or_insert_with_key(|name| watcher.nodes(Some(name)));
                }
                let found: Result<Vec<Vec<Node>>, Why> = followed
                    .values()
                    .map(|node| node.all().known().cloned().map_err(Clone::clone))
                    .collect();
                Fact::from(found.map(|nodes| nodes.into_iter().flatten().collect()))
            }
        }
    }
}

/// Its container runs, so its server can be checked.
fn is_askable(member: &Member) -> bool {
    member.server == Fact::Unknown(Why::NotAsked)
}
