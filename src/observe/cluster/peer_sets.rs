//! Finds and observes the other StatefulSets of a cluster.

use futures::future::{join, try_join_all};

use api::Api;
use api::lookup::workloads::list_stateful_sets;
use api::objects::NamespaceScope;
use model::cluster::peer_sets::{
    SpecRelation, could_be_peers, has_unidentified_partners, may_have_peers, take_cluster,
};
use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::failure::{Failure, FailureKind};
use model::kubernetes::Workload;
use model::names::Target;

use crate::objects::journals::ListedJournals;
use crate::{ObserveOptions, ObservedTarget, observe_target};

/// The maximum number of StatefulSets that are queried only because they might be peers. Those
/// that a spec or a journal names are queried in any case.
const MAX_POSSIBLE_PEERS: usize = 16;

/// Which StatefulSets an observation covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Extent {
    TargetOnly,
    WholeCluster,
}

/// The other MariaDB StatefulSets in a target's namespace.
#[derive(Default)]
pub struct Neighbours {
    observed: Vec<Snapshot>,
    unobserved: Vec<Workload>,
    /// `None` if there are no neighbours.
    journals: Option<ListedJournals>,
    why_unlisted: Option<Why>,
}

impl Neighbours {
    /// Lists the neighbours of `own`, and observes those whose specs relate them to it.
    pub(crate) async fn observe_related(
        api: &Api,
        own: &Workload,
        extent: Extent,
        observe_options: ObserveOptions,
    ) -> Result<Self, Failure> {
        let sets = match extent {
            Extent::TargetOnly => Vec::new(),
            Extent::WholeCluster => match list_neighbours(api, own).await {
                Err(failure) if failure.kind == FailureKind::Forbidden => {
                    let why_unlisted = Some(Why::Forbidden("list statefulsets".to_owned()));
                    return Ok(Self {
                        why_unlisted,
                        ..Self::default()
                    });
                }
                listed => listed?,
            },
        };
        if sets.is_empty() {
            return Ok(Self::default());
        }

        let (related, unobserved): (Vec<_>, _) = sets
            .into_iter()
            .partition(|set| SpecRelation::between(own, set).is_some());
        let scope = NamespaceScope::Namespace(&own.namespace);
        let (observed, journals) = join(
            observe_each(api, &related, observe_options),
            ListedJournals::list(api, scope, observe_options.pod_timeout),
        )
        .await;

        Ok(Self {
            observed: observed?,
            unobserved,
            journals: Some(journals),
            why_unlisted: None,
        })
    }

    /// Returns the snapshot of the whole cluster. More neighbours are observed if a journal names
    /// them, or if the servers report a partner that is still unidentified.
    pub(crate) async fn complete_cluster(
        mut self,
        api: &Api,
        mut target: Snapshot,
        observe_options: ObserveOptions,
    ) -> Result<Snapshot, Failure> {
        let Some(journals) = &self.journals else {
            target.why_peers_unknown = self.why_unlisted;
            return Ok(target);
        };
        // The summaries are left to the caller: an operation must not see itself as unfinished.
        let add_records = |snapshot: &mut Snapshot| journals.add_records_to_snapshot(snapshot);
        add_records(&mut target);
        self.observed.iter_mut().for_each(add_records);

        let mut cluster = take_cluster(target.clone(), &mut self.observed.clone());
        let search_limit = if has_unidentified_partners(&cluster) {
            MAX_POSSIBLE_PEERS
        } else {
            0
        };
        let is_recorded = |set: &Workload| {
            cluster.workloads().any(|member| {
                journals.recorded_peers(member).names.contains(&set.name)
                    || journals.recorded_peers(set).names.contains(&member.name)
            })
        };
        let (mut more, others): (Vec<_>, Vec<_>) =
            self.unobserved.into_iter().partition(is_recorded);
        more.extend(others.into_iter().take(search_limit));

        if !more.is_empty() {
            let mut found = observe_each(api, &more, observe_options).await?;
            found.iter_mut().for_each(add_records);
            self.observed.extend(found);
            cluster = take_cluster(target, &mut self.observed);
        }
        Ok(cluster)
    }
}

/// Observes the cluster of `target` if it has several StatefulSets. No server is queried if the
/// namespace has no other candidate.
///
/// # Errors
/// A StatefulSet or its pods cannot be read.
pub async fn observe_if_it_has_peers(
    api: &Api,
    target: &Target,
    observe_options: ObserveOptions,
) -> Result<Option<Snapshot>, Failure> {
    let sets = list_visible_sets(api, &target.namespace).await?;
    let own = sets.iter().find(|set| set.name == target.name);
    if !own.is_some_and(|own| sets.iter().any(|set| could_be_peers(own, set))) {
        return Ok(None);
    }

    let cluster = Box::pin(crate::observe_cluster(api, target, observe_options)).await?;
    Ok(Some(cluster).filter(|cluster| cluster.has_peers()))
}

/// Lists the StatefulSets that could be peers of `own`.
async fn list_neighbours(api: &Api, own: &Workload) -> Result<Vec<Workload>, Failure> {
    if !may_have_peers(own) {
        return Ok(Vec::new());
    }

    let mut sets = list_stateful_sets(api, NamespaceScope::Namespace(&own.namespace), None).await?;
    sets.retain(|set| could_be_peers(own, set));
    Ok(sets)
}

/// Lists the MariaDB StatefulSets of a namespace. A user who may not list them sees none.
async fn list_visible_sets(api: &Api, namespace: &str) -> Result<Vec<Workload>, Failure> {
    match list_stateful_sets(api, NamespaceScope::Namespace(namespace), None).await {
        Err(failure) if failure.kind == FailureKind::Forbidden => Ok(Vec::new()),
        listed => listed,
    }
}

/// Observes each StatefulSet by itself. One that was deleted since it was listed is left out.
async fn observe_each(
    api: &Api,
    sets: &[Workload],
    observe_options: ObserveOptions,
) -> Result<Vec<Snapshot>, Failure> {
    let observations = sets.iter().map(async |set| {
        let target = set.target();
        let observation = observe_target(api, &target, Extent::TargetOnly, observe_options);
        match Box::pin(observation).await {
            Ok(ObservedTarget::Cluster(snapshot)) => Ok(Some(*snapshot)),
            Ok(ObservedTarget::WithoutStatefulSet(_)) => Ok(None),
            Err(failure) if failure.kind == FailureKind::NotFound => Ok(None),
            Err(failure) => Err(failure),
        }
    });
    Ok(try_join_all(observations)
        .await?
        .into_iter()
        .flatten()
        .collect())
}
