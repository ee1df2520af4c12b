//! A cluster that does not exist yet.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::names::Target;
use super::operator::OperatorView;
use super::start_failure::FailedStart;

/// A `MariaDB` object without a StatefulSet of its name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Unmade {
    pub taken: Timestamp,
    pub view: OperatorView,
    /// Jobs of the operator that fail. Optional.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failed_jobs: Vec<FailedStart>,
}

impl Unmade {
    /// The cluster it would be.
    #[must_use]
    pub fn target(&self) -> Target {
        Target {
            namespace: self.view.namespace.clone(),
            name: self.view.name.clone(),
        }
    }
}
