//! A cluster that does not exist yet.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::model::names::Target;
use crate::model::operator::MariaDbObject;
use crate::model::start_failure::FailingContainer;

/// A `MariaDB` object for which no StatefulSet exists.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ClusterWithoutStatefulSet {
    #[serde(rename = "taken")]
    pub observed_at: Timestamp,
    #[serde(rename = "view")]
    pub mariadb_object: MariaDbObject,
    /// The failing containers of the operator's Jobs. Empty if they were not read.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[serde(rename = "failedJobs")]
    pub failing_job_containers: Vec<FailingContainer>,
}

impl ClusterWithoutStatefulSet {
    /// The namespace and name that the cluster will have.
    #[must_use]
    pub fn target(&self) -> Target {
        Target {
            namespace: self.mariadb_object.namespace.clone(),
            name: self.mariadb_object.name.clone(),
        }
    }
}
