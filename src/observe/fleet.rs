//! Checks many clusters at once.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::future::{FutureExt, join3, join4, try_join};
use futures::stream::{FuturesUnordered, StreamExt};
use tokio::sync::Semaphore;

use super::depth::Depth;
use super::extras::{self, Extras};
use super::journals::Journals;
use super::members::{is_of, nodes_of, observe_members, pods_of, take};
use super::{Found, assemble, jobs, logs, manager};
use crate::api::Api;
use crate::api::objects::{Pods, Scope, list_pods, list_stateful_sets};
use crate::failure::Failure;
use crate::model::fact::Why;
use crate::model::names::Target;
use crate::model::snapshot::Snapshot;
use crate::model::unmade::Unmade;

/// The maximum number of parallel execs.
const FAN_OUT: usize = 32;

/// What exists in one namespace, or in all.
#[derive(Clone, Debug, PartialEq)]
pub struct Fleet {
    /// By namespace and name.
    pub clusters: Vec<Snapshot>,
    pub unmade: Vec<Unmade>,
    /// Why the list may be incomplete.
    pub unlisted: Option<Why>,
}

impl Fleet {
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.clusters.is_empty() && self.unmade.is_empty()
    }
}

/// The only cluster of this name.
impl From<Found> for Fleet {
    fn from(found: Found) -> Self {
        let (clusters, unmade) = match found {
            Found::Cluster(seen) => (vec![*seen], Vec::new()),
            Found::Unmade(unmade) => (Vec::new(), vec![*unmade]),
        };
        Self {
            clusters,
            unmade,
            unlisted: None,
        }
    }
}

/// The clusters to check.
struct ClusterFilter<'a> {
    scope: Scope<'a>,
    selector: Option<&'a str>,
    /// Include `MariaDB` objects without a StatefulSet.
    unmade: bool,
    /// Include the journals of operations.
    journals: bool,
}

/// Every cluster of a namespace, or of all. The number of lists does not depend on the number of clusters; then all pods are checked.
/// `each` is called with every cluster as soon as it is complete.
///
/// # Errors
/// The StatefulSets or their pods cannot be listed.
pub async fn fleet(
    api: &Api,
    scope: Scope<'_>,
    selector: Option<&str>,
    depth: Depth,
    each: impl FnMut(&Snapshot),
) -> Result<Fleet, Failure> {
    // The selector is for labels of StatefulSets, so it excludes objects without one.
    Box::pin(observe_all(
        api,
        ClusterFilter {
            scope,
            selector,
            unmade: selector.is_none(),
            journals: true,
        },
        depth,
        |_| true,
        each,
    ))
    .await
}

/// Only clusters whose objects `are_meant`; the pods of the others are not checked.
///
/// # Errors
/// The StatefulSets or their pods cannot be listed.
pub async fn clusters(
    api: &Api,
    scope: Scope<'_>,
    depth: Depth,
    are_meant: impl Fn(&Snapshot) -> bool,
) -> Result<Vec<Snapshot>, Failure> {
    let which = ClusterFilter {
        scope,
        selector: None,
        unmade: false,
        journals: false,
    };
    Ok(Box::pin(observe_all(api, which, depth, are_meant, |_| ()))
        .await?
        .clusters)
}

/// Its future is large: callers box it.
async fn observe_all(
    api: &Api,
    which: ClusterFilter<'_>,
    depth: Depth,
    are_meant: impl Fn(&Snapshot) -> bool,
    mut each: impl FnMut(&Snapshot),
) -> Result<Fleet, Failure> {
    let ClusterFilter {
        scope,
        selector,
        unmade,
        journals,
    } = which;
    let extras = Extras::ask(api, scope);
    let managers = manager::AskedAll::ask(api, scope, unmade);
    let needed = try_join(
        list_stateful_sets(api, scope, selector),
        list_pods(api, scope, &Pods::OfAnySet),
    );
    let (sets, mut listed) = needed.await?;
    let several = sets.len() > 1;
    let owners = manager::owners(&sets);
    let mut snapshots: Vec<Snapshot> = Vec::with_capacity(sets.len());
    for set in sets {
        let (own, others) = listed
            .remove(&set.namespace)
            .unwrap_or_default()
            .into_iter()
            .partition::<Vec<_>, _>(|pod| is_of(&set, pod));
        listed.insert(set.namespace.clone(), others);
        let pods = pods_of(&set, own.into_iter());
        snapshots.push(assemble::snapshot(set, pods, depth.clock.now()));
    }
    let all: BTreeSet<Target> = snapshots
        .iter()
        .map(|snapshot| snapshot.target.clone())
        .collect();
    snapshots.retain(are_meant);
    let nodes: Vec<String> = if several {
        Vec::new()
    } else {
        snapshots.iter().flat_map(nodes_of).collect()
    };
    // In parallel with the execs, for all clusters at once: optional facts delay no pod.
    let beside = async {
        let asked = async {
            if several {
                extras::all_nodes(api, depth.pod_timeout).await
            } else {
                extras::nodes(api, nodes, depth.pod_timeout).await
            }
        };
        let managers = Box::pin(managers.wait(api, owners, scope, depth.pod_timeout));
        let journals = async {
            if journals {
                Some(Journals::list(api, scope, depth.pod_timeout).await)
            } else {
                None
            }
        };
        Arc::new(join4(extras.wait(depth.pod_timeout), asked, managers, journals).await)
    }
    .shared();
    let permits = Semaphore::new(FAN_OUT);
    let mut checks: FuturesUnordered<_> = snapshots
        .into_iter()
        .map(|mut snapshot| async {
            let (limit, permits) = (depth.pod_timeout, Some(&permits));
            let ended = logs::of_failed_runs(api, &snapshot, limit, permits);
            let (samples, ended, beside) = join3(
                observe_members(api, &snapshot, depth, permits),
                ended,
                beside.clone(),
            )
            .await;
            let (found, nodes, managers, journals) = &*beside;
            take(&mut snapshot, samples);
            logs::tell(api, &mut snapshot, ended, limit, permits).await;
            found.share(&mut snapshot);
            snapshot.objects.nodes.clone_from(nodes);
            snapshot.objects.manager = managers.of(&snapshot.objects.stateful_set);
            if let Some(journals) = journals {
                journals.share(&mut snapshot);
            }
            // The table has one row for each cluster and no room for them, and the number of lists must not depend on the number of
            // clusters.
            if !several {
                jobs::tell(api, &mut snapshot, limit).await;
            }
            snapshot
        })
        .collect();
    let mut clusters = Vec::new();
    while let Some(snapshot) = checks.next().await {
        each(&snapshot);
        clusters.push(snapshot);
    }
    clusters.sort_by(|a, b| a.target.cmp(&b.target));
    if !unmade {
        return Ok(Fleet {
            clusters,
            unmade: Vec::new(),
            unlisted: None,
        });
    }
    let (_, _, managers, _) = &*beside.clone().await;
    let taken = depth.clock.now();
    let mut unmade: Vec<Unmade> = managers
        .unmade(&all)
        .into_iter()
        .map(|view| Unmade {
            taken,
            view,
            failed_jobs: Vec::new(),
        })
        .collect();
    if let ([only], true) = (&mut unmade[..], clusters.is_empty()) {
        only.failed_jobs = jobs::failing(api, &only.view, taken, depth.pod_timeout).await;
    }
    Ok(Fleet {
        clusters,
        unmade,
        unlisted: managers.unlisted(),
    })
}
