//! A cluster that does not exist yet.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::names::Target;
use super::operator::OperatorView;
use super::start_failure::FailingContainer;

/// A `MariaDB` object without a StatefulSet of its name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct UncreatedCluster {
    #[serde(rename = "taken")]
    pub taken_at: Timestamp,
    pub view: OperatorView,
    /// The operator's Jobs that are failing. Optional.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failed_jobs: Vec<FailingContainer>,
}

impl UncreatedCluster {
    /// The namespace and name that the cluster will have.
    #[must_use]
    pub fn target(&self) -> Target {
        Target {
            namespace: self.view.namespace.clone(),
            name: self.view.name.clone(),
        }
    }
}
