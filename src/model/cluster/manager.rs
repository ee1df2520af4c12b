//! The manager of a StatefulSet: mariadb-operator, or only Kubernetes.

use crate::fact::{Fact, Why};
use crate::kubernetes::Workload;
use crate::operator::operator_version::{self, OperatorDeployment};
use crate::operator::{MariaDbObject, OperatorApiGroup, OperatorBackup, OperatorVersion};

/// What manages the StatefulSet: mariadb-operator, or only Kubernetes. The Bitnami chart and
/// hand-written manifests both count as [`ClusterManager::StatefulSet`], and differ only in their
/// [`PodLayout`](crate::kubernetes::PodLayout).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClusterManager {
    Operator(Box<OperatorObjects>),
    StatefulSet,
}

/// The mariadb-operator objects of a cluster: its `MariaDB` object, its backups and the operator's
/// Deployments.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OperatorObjects {
    /// The API group of the `MariaDB` object.
    pub api_group: OperatorApiGroup,
    /// The name of the `MariaDB` object, which is also that of the StatefulSet.
    pub name: String,
    /// Whether the `MariaDB` object owns the StatefulSet (`ownerReferences`). If not, the two only
    /// have the same name.
    pub owns_stateful_set: bool,
    /// The spec and status of the `MariaDB` object. Unknown if the user may not read it; commands
    /// still work then.
    pub mariadb_object: Fact<MariaDbObject>,
    /// The cluster's `Backup` and `PhysicalBackup` objects, each with the Jobs that were observed
    /// for it.
    pub backups: Fact<Vec<OperatorBackup>>,
    /// All Deployments of mariadb-operator; one of them manages this cluster. They may be unknown,
    /// and are not read while watching.
    pub deployments: Fact<Vec<OperatorDeployment>>,
}

impl OperatorObjects {
    /// The version of the operator that is running now.
    #[must_use]
    pub fn operator_version(&self) -> Fact<OperatorVersion> {
        operator_version::shared_operator_version(&self.deployments)
    }
}

impl ClusterManager {
    /// Determines whether mariadb-operator or only Kubernetes manages `set`, from its owner
    /// reference and from `found`.
    ///
    /// `found` is the `MariaDB` object of the same name, or `Known(None)` if there is none. Look it
    /// up in the API group [`Self::api_group_to_search`].
    #[must_use]
    pub fn detect(set: &Workload, found: Fact<Option<MariaDbObject>>) -> Self {
        let owner = set.owner.as_ref().and_then(|owner| {
            owner
                .operator_api_group()
                .map(|group| (group, &owner.name, &owner.uid))
        });

        let (api_group, name, owns_stateful_set, mariadb_object) = match (owner, found) {
            (Some((group, name, uid)), Fact::Known(Some(view))) => {
                (group, name.clone(), *uid == view.uid, Fact::Known(view))
            }
            (Some((group, name, _)), Fact::Known(None)) => {
                let why = format!(
                    "there is no MariaDB {name} in {}, although it owns the StatefulSet",
                    group.name()
                );
                (group, name.clone(), true, Fact::Unknown(Why::Failed(why)))
            }
            (Some((group, name, _)), Fact::Unknown(why)) => {
                (group, name.clone(), true, Fact::Unknown(why))
            }
            (None, Fact::Known(Some(view))) if set.is_stateful_set() => {
                (view.api_group, view.name.clone(), false, Fact::Known(view))
            }
            // There is no sign of an operator, so nothing is missing.
            (None, _) => return Self::StatefulSet,
        };

        let backups = Fact::Unknown(Why::NotRequested);
        let deployments = Fact::Unknown(Why::NotRequested);
        Self::Operator(Box::new(OperatorObjects {
            api_group,
            name,
            owns_stateful_set,
            mariadb_object,
            backups,
            deployments,
        }))
    }

    /// The API group in which to look for the `MariaDB` object of `set`. This is the group of the
    /// StatefulSet's owner, or `k8s.mariadb.com` if no operator owns it.
    #[must_use]
    pub fn api_group_to_search(set: &Workload) -> OperatorApiGroup {
        set.owner
            .as_ref()
            .and_then(crate::kubernetes::ControllerRef::operator_api_group)
            .unwrap_or(OperatorApiGroup::MariaDb)
    }

    #[must_use]
    pub fn operator(&self) -> Option<&OperatorObjects> {
        match self {
            Self::Operator(operator) => Some(operator),
            Self::StatefulSet => None,
        }
    }

    /// Spec and status of the `MariaDB` object, if it could be read.
    #[must_use]
    pub fn mariadb_object(&self) -> Option<&MariaDbObject> {
        self.operator()?.mariadb_object.known()
    }
}

#[cfg(test)]
mod tests;
