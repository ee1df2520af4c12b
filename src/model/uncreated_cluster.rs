//! A cluster that does not exist yet.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::names::Target;
use super::operator::MariaDbObject;
use super::start_failure::FailingContainer;

/// A `MariaDB` object for which no StatefulSet exists.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct UncreatedCluster {
    #[serde(rename = "taken")]
    pub taken_at: Timestamp,
    pub view: MariaDbObject,
    /// The failing containers of the operator's Jobs. Empty if they were not read.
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
