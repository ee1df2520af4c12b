//! A cluster that does not exist yet.

use jiff::Timestamp;

use crate::cluster::failing_container::FailingContainer;
use crate::names::Target;
use crate::operator::MariaDbObject;

/// A `MariaDB` object for which no StatefulSet exists.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterWithoutStatefulSet {
    pub observed_at: Timestamp,
    pub mariadb_object: MariaDbObject,
    /// The failing containers of the operator's Jobs. Empty if they were not read.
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
