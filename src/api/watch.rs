//! Lists objects once, and then watches them, so that the copy in memory follows the API server.
//!
//! There is one task for each kind of object. If the API server has forgotten the version (410), it
//! lists again. After an error it waits for the API server ([`ApiReachability`]) or retries with
//! increasing pauses; the last objects stay until then.

mod task;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::sync::Notify;

use model::cluster::applications::pods::{claim_names, has_ended, name_of};
use model::fact::{Fact, WatchInterruption, Why};
use model::kubernetes::{Claim, EndpointSlice, Event, Node, Service, Workload, WorkloadKind};
use model::operator::{MariaDbObject, OperatorApiGroup};

use crate::lookup::workloads::{workloads_request, workloads_selector};
use crate::process::Clock;

use crate::Api;
use crate::connection::reachability::ApiReachability;
use crate::objects::raw;
use crate::objects::{ByNamespace, NamespaceScope, OwnedPod, PodFilter, operator_group_path};
use task::WatchTask;

/// The namespace and name of an object.
type NamespacedName = (String, String);

/// Starts watches, and holds what all of their tasks share.
#[derive(Clone)]
pub struct Watcher {
    pub api: Api,
    pub reachability: ApiReachability,
    pub clock: Clock,
    /// Wakes waiting tasks whenever the state of a watch changes.
    pub change_notifier: Arc<Notify>,
}

/// A handle to a running watch, which gives access to the current objects of one kind. Dropping the
/// handle ends the watch.
pub struct WatchHandle<T> {
    state: Arc<Mutex<WatchState<T>>>,
    task: tokio::task::JoinHandle<()>,
}

struct WatchState<T> {
    objects: BTreeMap<NamespacedName, T>,
    /// Why the objects are unknown: they were not listed yet, or a permission is missing.
    unknown_reason: Option<Why>,
    /// The start time and reason of an ongoing failure to read the watched objects; `None` while
    /// requests succeed.
    outage: Option<WatchInterruption>,
    /// The number of failed requests since the last success.
    consecutive_failures: u32,
    /// Whether changes may have been missed, because the watch could not continue from a list.
    has_gap: bool,
    /// Whether the API server has accepted a watch request.
    has_opened: bool,
    /// Those of `objects` that were deleted.
    deleted: BTreeSet<NamespacedName>,
}

impl<T> Drop for WatchHandle<T> {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl<T: Clone> WatchHandle<T> {
    /// Whether the API server has responded at least once, even with an error.
    #[must_use]
    pub fn has_response(&self) -> bool {
        self.state().unknown_reason != Some(Why::NotRequested)
    }

    /// Why the objects are unknown; `None` if they are known.
    #[must_use]
    pub fn unknown_reason(&self) -> Option<Why> {
        self.state().unknown_reason.clone()
    }

    /// All objects, sorted by namespace and name.
    #[must_use]
    pub fn objects(&self) -> Fact<Vec<T>> {
        let state = self.state();
        match &state.unknown_reason {
            None => Fact::Known(state.objects.values().cloned().collect()),
            Some(why) => Fact::Unknown(why.clone()),
        }
    }

    #[must_use]
    pub fn by_namespace(&self) -> Fact<ByNamespace<T>> {
        let state = self.state();
        if let Some(why) = &state.unknown_reason {
            return Fact::Unknown(why.clone());
        }

        let mut grouped = ByNamespace::new();
        for ((namespace, _), object) in &state.objects {
            grouped
                .entry(namespace.clone())
                .or_default()
                .push(object.clone());
        }
        Fact::Known(grouped)
    }

    /// The start time and the reason of the current failure to read the objects; `None` if there is
    /// no failure.
    #[must_use]
    pub fn outage(&self) -> Option<WatchInterruption> {
        self.state().outage.clone()
    }

    #[must_use]
    pub fn has_opened(&self) -> bool {
        self.state().has_opened
    }

    /// Whether changes since the first list may have been skipped.
    #[must_use]
    pub fn has_gap(&self) -> bool {
        self.state().has_gap
    }

    /// Only for a watch that keeps past objects.
    #[must_use]
    pub fn has_seen_deletion(&self, name: &str) -> bool {
        self.state().deleted.iter().any(|it| it.1 == name)
    }

    fn state(&self) -> MutexGuard<'_, WatchState<T>> {
        lock_state(&self.state)
    }
}

fn lock_state<T>(state: &Mutex<WatchState<T>>) -> MutexGuard<'_, WatchState<T>> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Which objects to watch, and how to parse one.
struct WatchSpec<T> {
    group: &'static str,
    resource: &'static str,
    namespace: Option<String>,
    label_selector: Option<String>,
    field_selector: Option<String>,
    parse: fn(Value) -> Result<Option<T>, serde_json::Error>,
    /// Whether an object stays when it is deleted, or when `parse` no longer returns it. Repeated
    /// lists are then no substitute for the verb `watch`.
    keeps_past_objects: bool,
}

/// A pod, and the PVCs that it names.
#[derive(Clone)]
pub struct ClaimUser {
    pub pod: String,
    pub claims: Vec<String>,
}

impl Watcher {
    #[must_use]
    pub fn new(api: &Api, clock: Clock) -> Self {
        Self {
            api: api.clone(),
            reachability: ApiReachability::new(api, clock),
            clock,
            change_notifier: Arc::default(),
        }
    }

    /// Watches the workloads that run MariaDB: one by its name, or those that a label selector
    /// matches.
    #[must_use]
    pub fn watch_workloads(
        &self,
        kind: WorkloadKind,
        scope: NamespaceScope<'_>,
        name: Option<&str>,
        label_selector: Option<&str>,
    ) -> WatchHandle<Workload> {
        self.start_watch(WatchSpec {
            group: workloads_request(kind, scope).api_group_path,
            resource: kind.resource(),
            namespace: scope.namespace().map(str::to_owned),
            label_selector: workloads_selector(kind, label_selector).filter(|_| name.is_none()),
            field_selector: name.map(|name| format!("metadata.name={name}")),
            parse: if kind == WorkloadKind::StatefulSet {
                |object| Ok(from_value::<raw::RawWorkload>(object)?.into_model())
            } else {
                |object| Ok(from_value::<raw::deployment::ListedWorkload>(object)?.0)
            },
            keeps_past_objects: false,
        })
    }

    #[must_use]
    pub fn watch_pods(
        &self,
        scope: NamespaceScope<'_>,
        filter: &PodFilter<'_>,
    ) -> WatchHandle<OwnedPod> {
        let parse = |object| {
            Ok(from_value::<raw::RawPod>(object)?
                .into_model()
                .map(drop_namespace))
        };
        self.start_watch(WatchSpec {
            label_selector: Some(filter.label_selector()),
            ..unfiltered_watch_spec("/api/v1", "pods", scope, parse)
        })
    }

    /// Collects the pods with a PVC that are pending or running now, or at any later time.
    #[must_use]
    pub fn collect_claim_users(&self, scope: NamespaceScope<'_>) -> WatchHandle<ClaimUser> {
        let parse = |pod: Value| {
            let user = ClaimUser {
                pod: name_of(&pod).to_owned(),
                claims: claim_names(&pod).map(str::to_owned).collect(),
            };
            Ok((!user.claims.is_empty() && !has_ended(&pod)).then_some(user))
        };
        self.start_watch(WatchSpec {
            keeps_past_objects: true,
            ..unfiltered_watch_spec("/api/v1", "pods", scope, parse)
        })
    }

    #[must_use]
    pub fn watch_claims(&self, scope: NamespaceScope<'_>) -> WatchHandle<Claim> {
        self.start_watch(unfiltered_watch_spec(
            "/api/v1",
            "persistentvolumeclaims",
            scope,
            |object| {
                Ok(from_value::<raw::RawMemberClaim>(object)?
                    .into_model()
                    .map(drop_namespace))
            },
        ))
    }

    #[must_use]
    pub fn watch_services(&self, scope: NamespaceScope<'_>) -> WatchHandle<Service> {
        self.start_watch(unfiltered_watch_spec(
            "/api/v1",
            "services",
            scope,
            |object| {
                Ok(from_value::<raw::RawService>(object)?
                    .into_model()
                    .map(drop_namespace))
            },
        ))
    }

    #[must_use]
    pub fn watch_endpoint_slices(&self, scope: NamespaceScope<'_>) -> WatchHandle<EndpointSlice> {
        self.start_watch(unfiltered_watch_spec(
            "/apis/discovery.k8s.io/v1",
            "endpointslices",
            scope,
            |object| {
                Ok(from_value::<raw::RawEndpointSlice>(object)?
                    .into_model()
                    .map(drop_namespace))
            },
        ))
    }

    /// Watches the events that may show a problem.
    #[must_use]
    pub fn watch_events(&self, scope: NamespaceScope<'_>) -> WatchHandle<Event> {
        let parse = |object| {
            Ok(from_value::<raw::RawEvent>(object)?
                .into_model()
                .map(drop_namespace))
        };
        self.start_watch(WatchSpec {
            field_selector: Some(crate::objects::problem_events_selector()),
            ..unfiltered_watch_spec("/api/v1", "events", scope, parse)
        })
    }

    /// Watches the `MariaDB` objects of one API group of mariadb-operator.
    #[must_use]
    pub fn watch_mariadb_objects(
        &self,
        scope: NamespaceScope<'_>,
        group: OperatorApiGroup,
    ) -> WatchHandle<MariaDbObject> {
        fn parse_view(
            object: Value,
            group: OperatorApiGroup,
        ) -> Result<Option<MariaDbObject>, serde_json::Error> {
            Ok(Some(
                from_value::<raw::RawMariaDb>(object)?.into_model(group),
            ))
        }

        let parse: fn(Value) -> Result<Option<MariaDbObject>, serde_json::Error> = match group {
            OperatorApiGroup::MariaDb => |object| parse_view(object, OperatorApiGroup::MariaDb),
            OperatorApiGroup::Enterprise => {
                |object| parse_view(object, OperatorApiGroup::Enterprise)
            }
            OperatorApiGroup::Mmontes => |object| parse_view(object, OperatorApiGroup::Mmontes),
            OperatorApiGroup::MmontesDatabase => {
                |object| parse_view(object, OperatorApiGroup::MmontesDatabase)
            }
        };
        self.start_watch(unfiltered_watch_spec(
            operator_group_path(group),
            "mariadbs",
            scope,
            parse,
        ))
    }

    /// Watches one node, or all.
    #[must_use]
    pub fn watch_nodes(&self, name: Option<&str>) -> WatchHandle<Node> {
        let parse = |object| Ok(Some(from_value::<raw::RawNode>(object)?.into_model()));
        let field_selector = name.map(|name| format!("metadata.name={name}"));
        self.start_watch(WatchSpec {
            field_selector,
            ..unfiltered_watch_spec("/api/v1", "nodes", NamespaceScope::AllNamespaces, parse)
        })
    }

    fn start_watch<T: Send + 'static>(&self, spec: WatchSpec<T>) -> WatchHandle<T> {
        let state = WatchState {
            objects: BTreeMap::new(),
            unknown_reason: Some(Why::NotRequested),
            outage: None,
            consecutive_failures: 0,
            has_gap: false,
            has_opened: false,
            deleted: BTreeSet::new(),
        };
        let state = Arc::new(Mutex::new(state));

        let task = WatchTask {
            watcher: self.clone(),
            spec,
            state: Arc::clone(&state),
        };
        WatchHandle {
            state,
            task: tokio::spawn(task.run()),
        }
    }
}

fn unfiltered_watch_spec<T>(
    group: &'static str,
    resource: &'static str,
    scope: NamespaceScope<'_>,
    parse: fn(Value) -> Result<Option<T>, serde_json::Error>,
) -> WatchSpec<T> {
    WatchSpec {
        group,
        resource,
        namespace: scope.namespace().map(str::to_owned),
        label_selector: None,
        field_selector: None,
        parse,
        keeps_past_objects: false,
    }
}

fn from_value<T: DeserializeOwned>(object: Value) -> Result<T, serde_json::Error> {
    serde_json::from_value(object)
}

fn drop_namespace<A, B>((_, object): (A, B)) -> B {
    object
}
