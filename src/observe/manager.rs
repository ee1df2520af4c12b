//! Observes which operator manages a StatefulSet, and what its `MariaDB` object reports. These are
//! optional facts, which delay no others.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::join_all;
use tokio::task::JoinHandle;

use super::options::{fact_within, join_fact_task};
use crate::api::objects::{
    BackupOwner, ByNamespace, NamespaceScope, OwnedNamespaceScope, get_operator_view,
    list_backup_runs, list_backups, list_operator_views,
};
use crate::api::{Api, groups, versions};
use crate::model::fact::{Fact, Why};
use crate::model::kubernetes::{ControllerRef, StatefulSet};
use crate::model::manager::Manager;
use crate::model::names::Target;
use crate::model::operator::{
    BackupKind, BackupRun, OperatorApiGroup, OperatorBackup, OperatorView,
};
use crate::model::operator_version::OperatorDeployment;

/// A running request for the `MariaDB` object with the name of the StatefulSet. It uses the current
/// API group, because the owner is not known yet.
pub struct ManagerLookup(JoinHandle<Fact<Option<OperatorView>>>);

impl ManagerLookup {
    pub fn spawn(api: &Api, namespace: &str, name: &str) -> Self {
        let api = api.clone();
        let namespace = namespace.to_owned();
        let name = name.to_owned();
        Self(tokio::spawn(async move {
            get_operator_view(&api, OperatorApiGroup::MariaDb, &namespace, &name).await
        }))
    }

    /// Waits for the `MariaDB` object, up to `limit` from now.
    pub async fn wait(self, limit: Duration) -> Fact<Option<OperatorView>> {
        fact_within(limit, join_fact_task(self.0)).await
    }
}

/// Determines what manages one StatefulSet. The object of `lookup` is not requested again; an older
/// API group and backups are requested only if an owner reference names one.
pub async fn observe_manager(
    api: &Api,
    set: &StatefulSet,
    lookup: ManagerLookup,
    limit: Duration,
) -> Manager {
    let scope = NamespaceScope::Namespace(&set.namespace);
    let group = Manager::lookup_api_group(set);
    let view = async {
        match group {
            OperatorApiGroup::MariaDb => lookup.wait(limit).await,
            older => {
                fact_within(
                    limit,
                    get_operator_view(api, older, &set.namespace, &set.name),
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

    let mut manager = Manager::detect(set, view);
    if let Manager::Operator(operator) = &mut manager {
        let (backups, deployments) = match owner_context {
            Some(context) => context,
            // The object only has the same name.
            None => read_context(operator.group).await,
        };
        operator.backups =
            backups.backups_of_cluster(operator.group, &set.namespace, &operator.name);
        operator.deployments = deployments;
    }
    manager
}

/// Reads the backups and the Deployments of the operators of these API groups. It sends no request
/// if there are none.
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

/// The Deployments of the operators of these API groups. Only those of mariadb-operator itself have
/// a known label.
async fn read_operator_deployments(
    api: &Api,
    groups: &BTreeSet<OperatorApiGroup>,
    limit: Duration,
) -> OperatorDeployments {
    if groups
        .iter()
        .all(|group| *group == OperatorApiGroup::Enterprise)
    {
        return Fact::Unknown(Why::NotAsked);
    }
    fact_within(limit, versions::list_operator_deployments(api)).await
}

type OperatorDeployments = Fact<Vec<OperatorDeployment>>;

/// The `MariaDB` objects of one API group.
type OperatorViews = Fact<ByNamespace<OperatorView>>;

/// Requests for the `MariaDB` objects of many StatefulSets, in the current API group.
pub struct ManagersLookup {
    current_views: JoinHandle<OperatorViews>,
    /// The served API groups, in which to look for objects without a StatefulSet: no owner
    /// reference names their group.
    served: Option<JoinHandle<Fact<BTreeSet<OperatorApiGroup>>>>,
}

/// The `MariaDB` objects of many StatefulSets.
pub struct ObservedManagers {
    views: BTreeMap<OperatorApiGroup, OperatorViews>,
    served: Fact<BTreeSet<OperatorApiGroup>>,
    backups: OperatorBackups,
    deployments: OperatorDeployments,
}

impl ManagersLookup {
    /// Sends the requests. With `include_without_stateful_set`, it also discovers the served API
    /// groups.
    pub fn spawn(api: &Api, scope: NamespaceScope<'_>, include_without_stateful_set: bool) -> Self {
        let task_api = api.clone();
        let scope = OwnedNamespaceScope::from(scope);
        let current_views = tokio::spawn(async move {
            list_operator_views(&task_api, OperatorApiGroup::MariaDb, scope.as_scope()).await
        });
        let api = api.clone();
        Self {
            current_views,
            served: include_without_stateful_set
                .then(|| tokio::spawn(async move { groups::discover_operator_groups(&api).await })),
        }
    }

    /// Waits for the objects, and requests those of other API groups that the StatefulSets name as
    /// owners. The number of lists does not depend on the number of StatefulSets.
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
                fact_within(limit, list_operator_views(api, group, scope)).await,
            )
        };
        let owned = join_all(owners.iter().copied().filter(is_older).map(list_group));
        let others = async {
            let Some(served) = self.served else {
                return (Fact::Unknown(Why::NotAsked), Vec::new());
            };
            let served = fact_within(limit, join_fact_task(served)).await;
            let others = served
                .known()
                .into_iter()
                .flatten()
                .copied()
                .filter(|group| is_older(group) && !owners.contains(group));
            let others = join_all(others.map(list_group)).await;
            (served, others)
        };

        let (current_views, owned, (served, others), (backups, deployments)) = tokio::join!(
            fact_within(limit, join_fact_task(self.current_views)),
            owned,
            others,
            read_backups_and_deployments(api, owners.clone(), scope, limit)
        );

        let views = owned
            .into_iter()
            .chain(others)
            .chain([(OperatorApiGroup::MariaDb, current_views)]);
        ObservedManagers {
            views: views.collect(),
            served,
            backups,
            deployments,
        }
    }
}

impl ObservedManagers {
    /// What manages one of the StatefulSets.
    pub fn manager_of(&self, set: &StatefulSet) -> Manager {
        let view = match self.views.get(&Manager::lookup_api_group(set)) {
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
            None => Fact::Unknown(Why::NotAsked),
        };

        let mut manager = Manager::detect(set, view);
        if let Manager::Operator(operator) = &mut manager {
            operator.backups =
                self.backups
                    .backups_of_cluster(operator.group, &set.namespace, &operator.name);
            if operator.group != OperatorApiGroup::Enterprise {
                operator.deployments.clone_from(&self.deployments);
            }
        }
        manager
    }

    /// The `MariaDB` objects whose StatefulSet is not in `sets`.
    pub fn views_without_stateful_set(&self, sets: &BTreeSet<Target>) -> Vec<OperatorView> {
        let views = self
            .views
            .values()
            .filter_map(|views| views.known().ok())
            .flat_map(BTreeMap::values)
            .flatten();
        let has_set = |view: &&OperatorView| {
            sets.contains(&Target {
                namespace: view.namespace.clone(),
                name: view.name.clone(),
            })
        };
        views.filter(|view| !has_set(view)).cloned().collect()
    }

    /// Why the list of `MariaDB` objects may be incomplete. An API group that is not served is no
    /// reason, because it has no objects.
    pub fn incomplete_reason(&self) -> Option<Why> {
        match &self.served {
            Fact::Unknown(why) => Some(why.clone()),
            Fact::Known(served) => served
                .iter()
                .find_map(|group| self.views.get(group)?.known().err().cloned()),
        }
    }
}

/// The API groups of the operators that own these StatefulSets.
pub fn owner_groups<'a>(
    sets: impl IntoIterator<Item = &'a StatefulSet>,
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
    listed: BTreeMap<OperatorApiGroup, [BackupsByNamespace; 2]>,
    runs: Fact<ByNamespace<(BackupOwner, BackupRun)>>,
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
                listed: BTreeMap::new(),
                runs: Fact::Unknown(Why::NotAsked),
            };
        }
        let of_group = |group| async move {
            let kind = |kind| fact_within(limit, list_backups(api, group, kind, scope));
            let (logical, physical) =
                tokio::join!(kind(BackupKind::Logical), kind(BackupKind::Physical));
            (group, [logical, physical])
        };
        let (listed, runs) = tokio::join!(
            join_all(groups.into_iter().map(of_group)),
            fact_within(limit, list_backup_runs(api, scope))
        );
        Self {
            listed: listed.into_iter().collect(),
            runs,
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
        for listed in self.listed.get(&group).into_iter().flatten() {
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

        if self.listed.contains_key(&group) {
            Fact::Known(cluster_backups)
        } else {
            Fact::Unknown(Why::NotAsked)
        }
    }

    fn runs_of_backup(&self, namespace: &str, backup: &OperatorBackup) -> Fact<Vec<BackupRun>> {
        match &self.runs {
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
