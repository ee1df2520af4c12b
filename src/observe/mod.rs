//! Reads a cluster into a snapshot: API server and pods in parallel.

pub mod activity;
pub mod comparison;
mod datadirs;
pub mod probe;
pub mod restores;
pub mod storage;
pub mod watch;

mod assemble;
mod binary_logs;
mod bootstrap_node;
mod certificate;
pub mod cron_jobs;
mod depth;
mod extras;
mod fleet;
mod jobs;
mod journals;
mod logs;
mod lost;
mod manager;
mod members;
mod outside;
mod server;
mod unmade;

use futures::future::{join, join3, join4, try_join};

use crate::api::Api;
use crate::api::objects::{Pods, Scope, get_stateful_set, list_pods};
use crate::failure::{Failure, Kind};
use crate::model::kubernetes::VolumeSource;
use crate::model::manager::Manager;
use crate::model::names::Target;
use crate::model::snapshot::Snapshot;
use crate::model::target_name::TargetName;
use crate::model::topology::needs_recorded_primary;
use crate::model::unmade::Unmade;

pub use binary_logs::{binary_logs, every_binary_log};
pub use bootstrap_node::bootstrap_node;
pub use datadirs::{catch, datadirs, homes, in_logs};
pub use depth::{Depth, within};
pub use extras::add_node;
pub use fleet::{Fleet, clusters, fleet};
pub use lost::{nodes_of_claims, nodes_of_waiting_pods};
pub use outside::outside_members;

use extras::Extras;
use journals::Journals;
use members::{nodes_of, observe_members, pods_of, take};

/// The ordinals whose pods are listed before the StatefulSet is read: enough for nearly every cluster.
const LIKELY_ORDINALS: std::ops::Range<u32> = 0..9;

/// What exists under a name.
#[derive(Clone, Debug, PartialEq)]
pub enum Found {
    Cluster(Box<Snapshot>),
    Unmade(Box<Unmade>),
}

/// The cluster that the user named, in the current namespace.
///
/// # Errors
/// Those of [`cluster`]; `mariadb/NAME` names a StatefulSet without a `MariaDB` object.
pub async fn named(api: &Api, name: &TargetName, depth: Depth) -> Result<Snapshot, Failure> {
    let target = Target {
        namespace: api.namespace().to_owned(),
        name: name.name().to_owned(),
    };
    let seen = cluster(api, &target, depth).await?;
    is_of_kind(name, &seen)?;
    Ok(seen)
}

/// The same for commands that accept a `MariaDB` object without a StatefulSet.
///
/// # Errors
/// Those of [`named`]; only `sts/NAME` requires a StatefulSet.
pub async fn found(api: &Api, name: &TargetName, depth: Depth) -> Result<Found, Failure> {
    let target = Target {
        namespace: api.namespace().to_owned(),
        name: name.name().to_owned(),
    };
    let journals = Journals::list(api, Scope::Namespace(&target.namespace), depth.pod_timeout);
    let scheduled = cron_jobs::last_scheduled_backup(api, &target, depth.pod_timeout);
    let observed = Box::pin(observe_one(api, &target, depth));
    let (found, journals, scheduled) = join3(observed, journals, scheduled).await;
    let mut found = found?;
    if let Found::Cluster(seen) = &mut found {
        journals.share(seen);
        seen.objects.scheduled_backup = scheduled;
        Box::pin(nodes_of_waiting_pods(api, seen, depth)).await;
    }
    match (&found, name) {
        (Found::Cluster(seen), _) => is_of_kind(name, seen)?,
        (Found::Unmade(unmade), TargetName::StatefulSet(_)) => {
            return Err(unmade::no_cluster(unmade));
        }
        (Found::Unmade(_), _) => {}
    }
    Ok(found)
}

/// Whether the cluster is of the kind that the user named.
///
/// # Errors
/// `mariadb/NAME` names a StatefulSet without a `MariaDB` object.
pub fn is_of_kind(name: &TargetName, seen: &Snapshot) -> Result<(), Failure> {
    match (name, &seen.objects.manager) {
        (TargetName::MariaDb(name), Manager::StatefulSet) => {
            let namespace = &seen.target.namespace;
            let message = format!(
                "no MariaDB {name} is seen in namespace {namespace}, only a StatefulSet of that name"
            );
            Err(Failure::new(Kind::NotFound, message)
                .hint(format!("name the StatefulSet instead: sts/{name}")))
        }
        _ => Ok(()),
    }
}

/// One cluster: two rounds of requests, each in parallel.
///
/// # Errors
/// The StatefulSet or its pods cannot be read. Everything else that cannot be read is an unknown fact.
pub async fn cluster(api: &Api, target: &Target, depth: Depth) -> Result<Snapshot, Failure> {
    let mut seen = without_journal(api, target, depth).await?;
    if needs_recorded_primary(&seen) {
        let scope = Scope::Namespace(&target.namespace);
        let journals = Box::pin(Journals::list(api, scope, depth.pod_timeout)).await;
        seen.objects.recorded_primary = journals.recorded_primary(&seen);
    }
    Ok(seen)
}

async fn without_journal(api: &Api, target: &Target, depth: Depth) -> Result<Snapshot, Failure> {
    match Box::pin(observe_one(api, target, depth)).await? {
        Found::Cluster(seen) => Ok(*seen),
        Found::Unmade(unmade) => Err(unmade::no_cluster(&unmade)),
    }
}

/// One cluster with its journal.
///
/// # Errors
/// Those of [`cluster`].
pub async fn with_journal(api: &Api, target: &Target, depth: Depth) -> Result<Snapshot, Failure> {
    let journals = Journals::list(api, Scope::Namespace(&target.namespace), depth.pod_timeout);
    let (seen, journals) = join(without_journal(api, target, depth), journals).await;
    let mut seen = seen?;
    journals.share(&mut seen);
    Ok(seen)
}

/// Its future is large: callers box it.
async fn observe_one(api: &Api, target: &Target, depth: Depth) -> Result<Found, Failure> {
    let scope = Scope::Namespace(&target.namespace);
    let extras = Extras::ask(api, scope);
    let asked = manager::ManagerLookup::ask(api, &target.namespace, &target.name);
    let likely = Pods::Ordinals {
        set: &target.name,
        ordinals: LIKELY_ORDINALS,
    };
    let needed = try_join(
        get_stateful_set(api, &target.namespace, &target.name),
        list_pods(api, scope, &likely),
    )
    .await;
    let (set, listed) = match needed {
        Ok(needed) => needed,
        Err(failure) if failure.kind == Kind::NotFound => {
            let today = asked.wait(depth.pod_timeout).await;
            return Box::pin(unmade::instead(api, target, today, failure, depth))
                .await
                .map(|unmade| Found::Unmade(Box::new(unmade)));
        }
        Err(failure) => return Err(failure),
    };
    let mut pods = pods_of(&set, listed.into_values().flatten());
    if set
        .wanted()
        .any(|ordinal| !LIKELY_ORDINALS.contains(&ordinal.0))
    {
        let wanted = Pods::Ordinals {
            set: &target.name,
            ordinals: set.start..set.start.saturating_add(set.replicas),
        };
        let more = list_pods(api, scope, &wanted).await?;
        pods.extend(pods_of(&set, more.into_values().flatten()));
    }
    let mut snapshot = assemble::snapshot(set, pods, depth.clock.now());
    // The execs come first: they reuse the connections of the first round.
    let nodes: Vec<String> = nodes_of(&snapshot);
    let limit = depth.pod_timeout;
    let (samples, nodes, manager, ended) = join4(
        observe_members(api, &snapshot, depth, None),
        extras::nodes(api, nodes, limit),
        Box::pin(manager::of(
            api,
            &snapshot.objects.stateful_set,
            asked,
            limit,
        )),
        logs::of_failed_runs(api, &snapshot, limit, None),
    )
    .await;
    take(&mut snapshot, samples);
    Box::pin(logs::tell(api, &mut snapshot, ended, limit, None)).await;
    extras.wait(limit).await.share(&mut snapshot);
    snapshot.objects.nodes = nodes;
    snapshot.objects.manager = manager;
    let layout = &mut snapshot.objects.stateful_set.layout;
    if layout.node.is_none()
        && layout
            .mounts
            .iter()
            .any(|mount| matches!(mount.source, VolumeSource::HostPath(_)))
    {
        layout.node = extras::only_node(api, limit).await;
    }
    Box::pin(jobs::tell(api, &mut snapshot, limit)).await;
    Box::pin(binary_logs::if_in_doubt(api, &mut snapshot, depth)).await;
    Ok(Found::Cluster(Box::new(snapshot)))
}
