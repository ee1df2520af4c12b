//! How far mariadb-operator may act on a cluster.

use serde::{Deserialize, Serialize};

use super::MariaDbObject;

/// The settings of a `MariaDB` object that control whether the operator acts, and how it recovers
/// the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct OperatorControls {
    /// Whether the operator is paused for this cluster (`spec.suspend`).
    #[serde(rename = "suspended")]
    pub is_suspended: bool,
    /// Whether the operator recovers the Galera cluster automatically
    /// (`spec.galera.recovery.enabled`). `None` if it is not set.
    #[serde(rename = "recovers")]
    pub recovery_enabled: Option<bool>,
    /// The pod that the operator's next recovery must bootstrap
    /// (`spec.galera.recovery.forceClusterBootstrapInPod`).
    #[serde(rename = "force")]
    pub force_bootstrap_pod: Option<String>,
}

impl OperatorControls {
    #[must_use]
    pub fn from_mariadb_object(view: &MariaDbObject) -> Self {
        let spec = &view.spec;
        Self {
            is_suspended: spec.is_suspended,
            recovery_enabled: spec.recovery_enabled,
            force_bootstrap_pod: spec.force_bootstrap_pod.clone(),
        }
    }

    /// Lists the settings for the user.
    #[must_use]
    pub fn describe(&self) -> String {
        let recovers = self.recovery_enabled.map_or_else(String::new, |recovers| {
            format!(", recovery.enabled {recovers}")
        });
        let force = self.force_bootstrap_pod.as_deref().unwrap_or("not set");
        format!(
            "suspend {}{recovers}, forceClusterBootstrapInPod {force}",
            self.is_suspended
        )
    }
}
