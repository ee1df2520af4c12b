//! The manager of a StatefulSet: mariadb-operator, or only Kubernetes.

use serde::{Deserialize, Serialize};

use super::fact::{Fact, Why};
use super::kubernetes::StatefulSet;
use super::operator::{OperatorApiGroup, OperatorBackup, OperatorVersion, OperatorView};
use super::operator_version::{self, OperatorDeployment};

/// What creates and changes the StatefulSet. StatefulSets of the Bitnami chart and hand-written
/// ones are both [`Manager::StatefulSet`]; only their [`PodLayout`](super::kubernetes::PodLayout)
/// differs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Manager {
    Operator(Box<Operator>),
    StatefulSet,
}

/// What is known about the mariadb-operator objects of a StatefulSet that the operator manages.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Operator {
    /// The API group of the `MariaDB` object.
    pub group: OperatorApiGroup,
    /// The name of the `MariaDB` object, which is also that of the StatefulSet.
    pub name: String,
    /// The `MariaDB` object owns the StatefulSet (`ownerReferences`). If `false`, they only have
    /// the same name.
    #[serde(rename = "owns")]
    pub owns_stateful_set: bool,
    /// The spec and status of the `MariaDB` object. Commands also work without the permission to
    /// read it.
    pub view: Fact<OperatorView>,
    /// The cluster's `Backup` and `PhysicalBackup` objects, each with the Jobs that were observed
    /// for it.
    pub backups: Fact<Vec<OperatorBackup>>,
    /// The mariadb-operator Deployments, one of which manages this cluster. Optional, and not read
    /// while watching.
    pub deployments: Fact<Vec<OperatorDeployment>>,
}

impl Operator {
    /// The version of the operator that is running now.
    #[must_use]
    pub fn version(&self) -> Fact<OperatorVersion> {
        operator_version::common_version(&self.deployments)
    }
}

impl Manager {
    /// Determines the manager of `set` from its owner reference and from `found`, the `MariaDB`
    /// object of the same name (`Known(None)` if there is none). `found` was looked up in the group
    /// that [`Self::lookup_api_group`] returns.
    #[must_use]
    pub fn detect(set: &StatefulSet, found: Fact<Option<OperatorView>>) -> Self {
        let owner = set.owner.as_ref().and_then(|owner| {
            owner
                .operator_api_group()
                .map(|group| (group, &owner.name, &owner.uid))
        });

        let (group, name, owns_stateful_set, view) = match (owner, found) {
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
            (None, Fact::Known(Some(view))) => {
                (view.group, view.name.clone(), false, Fact::Known(view))
            }
            // There is no sign of an operator, so nothing is missing.
            (None, Fact::Known(None) | Fact::Unknown(_)) => return Self::StatefulSet,
        };

        let backups = Fact::Unknown(Why::NotAsked);
        let deployments = Fact::Unknown(Why::NotAsked);
        Self::Operator(Box::new(Operator {
            group,
            name,
            owns_stateful_set,
            view,
            backups,
            deployments,
        }))
    }

    /// The group in which the `MariaDB` object is looked up: that of the owner, else the current
    /// one.
    #[must_use]
    pub fn lookup_api_group(set: &StatefulSet) -> OperatorApiGroup {
        set.owner
            .as_ref()
            .and_then(super::kubernetes::ControllerRef::operator_api_group)
            .unwrap_or(OperatorApiGroup::MariaDb)
    }

    #[must_use]
    pub fn operator(&self) -> Option<&Operator> {
        match self {
            Self::Operator(operator) => Some(operator),
            Self::StatefulSet => None,
        }
    }

    /// Spec and status of the `MariaDB` object, if it could be read.
    #[must_use]
    pub fn operator_view(&self) -> Option<&OperatorView> {
        self.operator()?.view.known().ok()
    }
}

#[cfg(test)]
mod tests;
