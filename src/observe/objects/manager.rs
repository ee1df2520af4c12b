//! Observes which operator manages a StatefulSet, and what its `MariaDB` object reports. These are
//! optional facts, which delay no others.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::join_all;
use tokio::task::JoinHandle;

use api::Api;
use api::lookup::{groups, versions};
use api::objects::{
    BackupOwner, ByNamespace, NamespaceScope, OwnedNamespaceScope, get_mariadb_object,
    list_backup_runs, list_backups, list_mariadb_objects,
};
use model::cluster::manager::ClusterManager;
use model::fact::{Fact, Why};
use model::kubernetes::{ControllerRef, Workload};
use model::names::Target;
use model::operator::operator_version::OperatorDeployment;
use model::operator::{BackupKind, BackupRun, MariaDbObject, OperatorApiGroup, OperatorBackup};

use crate::options::{join_read_task, unknown_on_timeout};

/// An in-flight request for the `MariaDB` object that has the same name as a StatefulSet. It is
/// sent before the StatefulSet's owner is known, so it assumes the operator's current API group.
pub struct MariaDbObjectRequest(JoinHandle<Fact<Option<MariaDbObject>>>);

impl MariaDbObjectRequest {
    pub fn spawn(api: &Api, namespace: &str, name: &str) -> Self {
        let api = api.clone();
        let namespace = namespace.to_owned();
        let name = name.to_owned();
        Self(tokio::spawn(async move {
            get_mariadb_object(&api, OperatorApiGroup::MariaDb, &namespace, &name).await
        }))
    }

    /// Waits for the `MariaDB` object, up to `limit` from now.
    pub async fn wait(self, limit: Duration) -> Fact<Option<MariaDbObject>> {
        unknown_on_timeout(limit, join_read_task(self.0)).await
    }
}

/// Determines what manages a StatefulSet, such as mariadb-operator. `lookup` supplies the `MariaDB`
/// object of the current API group. Older API groups and backups are only requested if the
/// StatefulSet's owner reference calls for them.
pub(crate) async fn observe_manager(
    api: &Api,
    set: &Workload,
    lookup: MariaDbObjectRequest,
    limit: Duration,
) -> ClusterManager {
    let scope = NamespaceScope::Namespace(&set.namespace);
    let group = ClusterManager::api_group_to_search(set);
    let view = async {
        match group {
            OperatorApiGroup::MariaDb => lookup.wait(limit).await,
            older => {
                unknown_on_timeout(
                    limit,
                    get_mariadb_object(api, older, &set.namespace, &set.name),
                )
                .await
            }
        }
    };

    let read_context = |group| {
        Box::pin(read_backups_and_deployments(
            api,
            [group].into(),
            scope,
            limit,
        ))
    };
    let owner_context = async {
        match set
            .owner
            .as_ref()
            .and_then(ControllerRef::operator_api_group)
        {
            Some(group) => Some(read_context(group).await),
            None => None,
        }
    };
    let (view, owner_context) = tokio::join!(view, owner_context);

    let mut manager = ClusterManager::detect(set, view);
    if let ClusterManager::Operator(operator) = &mut manager {
        let (backups, deployments) = match owner_context {
            Some(context) => context,
            // The object only has the same name.
            None => read_context(operator.api_group).await,
        };
        operator.backups =
            backups.backups_of_cluster(operator.api_group, &set.namespace, &operator.name);
        operator.deployments = deployments;
    }
    manager
}

/// Reads the backup objects and the operator Deployments for these API groups. No request is sent
/// if `groups` is empty.
async fn read_backups_and_deployments(
    api: &Api,
    groups: BTreeSet<OperatorApiGroup>,
    scope: NamespaceScope<'_>,
    limit: Duration,
) -> (OperatorBackups, OperatorDeployments) {
    tokio::join!(
        OperatorBackups::list(api, groups.clone(), scope, limit),
        read_operator_deployments(api, &groups, limit)
    )
}

/// Reads the Deployments of the operators that serve these API groups. Only mariadb-operator can be
/// found, because the labels of other operators are not known.
async fn read_operator_deployments(
    api: &Api,
    groups: &BTreeSet<OperatorApiGroup>,
    limit: Duration,
) -> OperatorDeployments {
    if groups
        .iter()
        .all(|group| *group == OperatorApiGroup::Enterprise)
    {
        return Fact::Unknown(Why::NotRequested);
    }
    unknown_on_timeout(limit, versions::list_operator_deployments(api)).await
}

type OperatorDeployments = Fact<Vec<OperatorDeployment>>;

/// The `MariaDB` objects of one API group.
type MariaDbObjectsByNamespace = Fact<ByNamespace<MariaDbObject>>;

/// Requests for the `MariaDB` objects of many StatefulSets, in the current API group.
pub struct MariaDbListRequests {
    current_api_group_request: JoinHandle<MariaDbObjectsByNamespace>,
    /// The request that discovers which of the operator's API groups exist. These groups are
    /// searched for `MariaDB` objects that have no StatefulSet, because no owner reference names
    /// the group of such an object.
    served_groups_request: Option<JoinHandle<Fact<BTreeSet<OperatorApiGroup>>>>,
}

/// What was read about the operators that manage many StatefulSets: their `MariaDB` objects,
/// backups and Deployments.
pub struct ObservedManagers {
    mariadb_objects_by_group: BTreeMap<OperatorApiGroup, MariaDbObjectsByNamespace>,
    served_groups: Fact<BTreeSet<OperatorApiGroup>>,
    backups: OperatorBackups,
    deployments: OperatorDeployments,
}

impl MariaDbListRequests {
    /// Starts listing the `MariaDB` objects in the background. With `include_without_stateful_set`,
    /// it also discovers which of the operator's API groups exist.
    pub fn spawn(api: &Api, scope: NamespaceScope<'_>, include_without_stateful_set: bool) -> Self {
        let task_api = api.clone();
        let scope = OwnedNamespaceScope::from(scope);
        let current_api_group_request = tokio::spawn(async move {
            list_mariadb_objects(&task_api, OperatorApiGroup::MariaDb, scope.as_scope()).await
        });
        let api = api.clone();
        Self {
            current_api_group_request,
            served_groups_request: include_without_stateful_set
                .then(|| tokio::spawn(async move { groups::discover_operator_groups(&api).await })),
        }
    }

    /// Waits for the list of `MariaDB` objects in the current API group. It also lists the objects
    /// of the other API groups in `owners`. The number of requests does not depend on the number of
    /// StatefulSets.
    pub async fn wait(
        self,
        api: &Api,
        owners: BTreeSet<OperatorApiGroup>,
        scope: NamespaceScope<'_>,
        limit: Duration,
    ) -> ObservedManagers {
        let is_older = |group: &OperatorApiGroup| *group != OperatorApiGroup::MariaDb;
        let list_group = |group| async move {
            (
                group,
                unknown_on_timeout(limit, list_mariadb_objects(api, group, scope)).await,
            )
        };
        let owned = join_all(owners.iter().copied().filter(is_older).map(list_group));
        let others = async {
            let Some(served) = self.served_groups_request else {
                return (Fact::Unknown(Why::NotRequested), Vec::new());
            };
            let served = unknown_on_timeout(limit, join_read_task(served)).await;
            let others = served
                .known_items()
                .copied()
                .filter(|group| is_older(group) && !owners.contains(group));
            let others = join_all(others.map(list_group)).await;
            (served, others)
        };

        let (current_views, owned, (served_groups, others), (backups, deployments)) = tokio::join!(
            unknown_on_timeout(limit, join_read_task(self.current_api_group_request)),
            owned,
            others,
            read_backups_and_deployments(api, owners.clone(), scope, limit)
        );

        let views = owned
            .into_iter()
            .chain(others)
            .chain([(OperatorApiGroup::MariaDb, current_views)]);
        ObservedManagers {
            mariadb_objects_by_group: views.collect(),
            served_groups,
            backups,
            deployments,
        }
    }
}

impl ObservedManagers {
    /// What manages one of the StatefulSets.
    pub(crate) fn manager_of(&self, set: &Workload) -> ClusterManager {
        let view = match self
            .mariadb_objects_by_group
            .get(&ClusterManager::api_group_to_search(set))
        {
            Some(Fact::Known(found)) => {
                let in_namespace = found.get(&set.namespace).into_iter().flatten();
                Fact::Known(
                    in_namespace
                        .into_iter()
                        .find(|view| view.name == set.name)
                        .cloned(),
                )
            }
            Some(Fact::Unknown(why)) => Fact::Unknown(why.clone()),
            None => Fact::Unknown(Why::NotRequested),
        };

        let mut manager = ClusterManager::detect(set, view);
        if let ClusterManager::Operator(operator) = &mut manager {
            operator.backups =
                self.backups
                    .backups_of_cluster(operator.api_group, &set.namespace, &operator.name);
            if operator.api_group != OperatorApiGroup::Enterprise {
                operator.deployments.clone_from(&self.deployments);
            }
        }
        manager
    }

    /// The `MariaDB` objects whose StatefulSet is not in `sets`.
    pub(crate) fn objects_without_stateful_set(
        &self,
        sets: &BTreeSet<Target>,
    ) -> Vec<MariaDbObject> {
        let views = self
            .mariadb_objects_by_group
            .values()
            .filter_map(|views| views.known())
            .flat_map(BTreeMap::values)
            .flatten();
        let has_set = |view: &&MariaDbObject| {
            sets.contains(&Target {
                namespace: view.namespace.clone(),
                name: view.name.clone(),
            })
        };
        views.filter(|view| !has_set(view)).cloned().collect()
    }

    /// Returns why the list of `MariaDB` objects may be incomplete, or `None` if it is complete. An
    /// API group that does not exist counts as completely listed.
    pub fn incomplete_reason(&self) -> Option<Why> {
        match &self.served_groups {
            Fact::Unknown(why) => Some(why.clone()),
            Fact::Known(served) => served.iter().find_map(|group| {
                self.mariadb_objects_by_group
                    .get(group)?
                    .as_result()
                    .err()
                    .cloned()
            }),
        }
    }
}

/// The API groups of the operators that own these StatefulSets.
pub(crate) fn owner_groups<'a>(
    sets: impl IntoIterator<Item = &'a Workload>,
) -> BTreeSet<OperatorApiGroup> {
    sets.into_iter()
        .filter_map(|set| {
            set.owner
                .as_ref()
                .and_then(ControllerRef::operator_api_group)
        })
        .collect()
}

type BackupsByNamespace = Fact<ByNamespace<(String, OperatorBackup)>>;

/// The operator's backups in some API groups, and the Jobs that ran them.
struct OperatorBackups {
    backups_by_group: BTreeMap<OperatorApiGroup, [BackupsByNamespace; 2]>,
    backup_runs: Fact<ByNamespace<(BackupOwner, BackupRun)>>,
}

impl OperatorBackups {
    /// Lists the backups of these API groups, and their Jobs. Without groups, no request is sent.
    async fn list(
        api: &Api,
        groups: BTreeSet<OperatorApiGroup>,
        scope: NamespaceScope<'_>,
        limit: Duration,
    ) -> Self {
        if groups.is_empty() {
            return Self {
                backups_by_group: BTreeMap::new(),
                backup_runs: Fact::Unknown(Why::NotRequested),
            };
        }
        let of_group = |group| async move {
            let kind = |kind| unknown_on_timeout(limit, list_backups(api, group, kind, scope));
            let (logical, physical) =
                tokio::join!(kind(BackupKind::Logical), kind(BackupKind::Physical));
            (group, [logical, physical])
        };
        let (listed, backup_runs) = tokio::join!(
            join_all(groups.into_iter().map(of_group)),
            unknown_on_timeout(limit, list_backup_runs(api, scope))
        );
        Self {
            backups_by_group: listed.into_iter().collect(),
            backup_runs,
        }
    }

    /// The backups of one cluster with their runs.
    fn backups_of_cluster(
        &self,
        group: OperatorApiGroup,
        namespace: &str,
        cluster: &str,
    ) -> Fact<Vec<OperatorBackup>> {
        let mut cluster_backups = Vec::new();
        for listed in self.backups_by_group.get(&group).into_iter().flatten() {
            match listed {
                Fact::Unknown(why) => return Fact::Unknown(why.clone()),
                Fact::Known(found) => {
                    let in_namespace = found
                        .get(namespace)
                        .into_iter()
                        .flatten()
                        .filter(|(owner_name, _)| owner_name == cluster);
                    cluster_backups.extend(in_namespace.map(|(_, backup)| OperatorBackup {
                        runs: self.runs_of_backup(namespace, backup),
                        ..backup.clone()
                    }));
                }
            }
        }

        if self.backups_by_group.contains_key(&group) {
            Fact::Known(cluster_backups)
        } else {
            Fact::Unknown(Why::NotRequested)
        }
    }

    fn runs_of_backup(&self, namespace: &str, backup: &OperatorBackup) -> Fact<Vec<BackupRun>> {
        match &self.backup_runs {
            Fact::Known(found) => {
                let in_namespace = found
                    .get(namespace)
                    .into_iter()
                    .flatten()
                    .filter(|(owner, _)| owner.refers_to(backup));
                Fact::Known(in_namespace.map(|(_, run)| run.clone()).collect())
            }
            Fact::Unknown(why) => Fact::Unknown(why.clone()),
        }
    }
}
