//! What `doctor` reads in addition to a snapshot.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::cluster::dropped_clients::DroppedClient;
use crate::cluster::load::ServerLoad;
use crate::cluster::programs::ServerPrograms;
use crate::cluster::settings::{ConfigSources, ServerSettings};
use crate::fact::Fact;
use crate::kubernetes::Node;
use crate::kubernetes::disruption::DisruptionBudget;
use crate::kubernetes::other_controllers::OtherControllers;
use crate::names::Ordinal;
use crate::names::secret_key::SecretKey;
use crate::passwords::CheckedCredentials;
use crate::schedules::BackupCronJob;

/// The configuration of one cluster, as far as a snapshot does not contain it.
#[derive(Clone, Debug, PartialEq)]
pub struct AuditFacts {
    /// The definition of each workload of the cluster, by name.
    pub definitions: Fact<BTreeMap<String, SetDefinition>>,
    /// The memory limit of each server that has one, in bytes. It is read from the pod, because a
    /// `LimitRange` does not show in the template.
    pub memory_limits: Fact<BTreeMap<Ordinal, u64>>,
    pub credentials: CheckedCredentials,
    /// Those that log in without a password or a certificate, as `user@host`.
    pub open_accounts: Fact<Vec<String>>,
    /// Of each server that responds.
    pub load: BTreeMap<Ordinal, Fact<ServerLoad>>,
    /// Of each server that responds.
    pub programs: BTreeMap<Ordinal, Fact<ServerPrograms>>,
    /// Of the last day, and since the last change of settings.
    pub dropped_clients: Fact<Vec<DroppedClient>>,
    pub budgets: Fact<Vec<DisruptionBudget>>,
    /// All nodes, also those without a member.
    pub nodes: Fact<Vec<Node>>,
    pub provisioning_classes: Fact<Vec<ProvisioningClass>>,
    pub backup_cron_jobs: Fact<Vec<BackupCronJob>>,
    /// The databases that the plugin's account does not see. They are listed only for a schedule that
    /// uses the account of the application.
    pub hidden_databases: Fact<Vec<String>>,
    /// The keys of encrypted schedules that are known not to exist.
    pub missing_backup_keys: Vec<SecretKey>,
    /// Why the API server rejects a helper pod in a dry run, if it does.
    pub helper_rejection: Fact<Option<String>>,
    /// The same for the next pod of a member.
    pub next_pod_rejection: Fact<Option<String>>,
    /// The global variables of each server that responds.
    pub variables: BTreeMap<Ordinal, Fact<GlobalVariables>>,
    /// The same with their origins, and the options of the next start.
    pub settings: BTreeMap<Ordinal, Fact<ServerSettings>>,
    /// By the name of the workload.
    pub config_sources: Fact<BTreeMap<String, ConfigSources>>,
    /// The cluster's Helm release. Empty if it has none.
    pub release: Fact<crate::declared::StoredRelease>,
    /// The tables that are not InnoDB tables with a primary key. They are read only for Galera.
    pub unusual_tables: Fact<UnusualTables>,
}

/// A StorageClass that creates a volume for a new PVC.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProvisioningClass {
    pub name: String,
    pub is_default: bool,
}

/// How a workload defines its pods, and what may change that definition.
#[derive(Clone, Debug, PartialEq)]
pub struct SetDefinition {
    /// `spec.template`, as the API server returned it.
    pub pod_template: Value,
    pub controllers: OtherControllers,
}

/// The rows of `SHOW GLOBAL VARIABLES`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GlobalVariables(pub BTreeMap<String, String>);

impl GlobalVariables {
    /// The value of a variable, or `None` if this version of the server lacks it.
    #[must_use]
    pub fn text(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    #[must_use]
    pub fn number(&self, name: &str) -> Option<u64> {
        self.text(name)?.parse().ok()
    }
}

/// The tables of one member that are outside InnoDB, or have no primary key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnusualTables {
    pub member: Ordinal,
    pub tables: Vec<UnusualTable>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnusualTable {
    pub database: String,
    pub name: String,
    pub engine: String,
    /// A unique key of `NOT NULL` columns counts as a primary key, as it does for the server.
    pub lacks_primary_key: bool,
}

/// The container of this name in a pod or a pod template, or `null`.
#[must_use]
pub fn container_named<'a>(pod: &'a Value, name: &str) -> &'a Value {
    let mut containers = pod["spec"]["containers"].as_array().into_iter().flatten();
    containers
        .find(|container| container["name"] == name)
        .unwrap_or(&Value::Null)
}
