//! What manages the cluster, and the state that it reports.

use jiff::Timestamp;
use serde::Serialize;

use model::cluster::manager::{ClusterManager, OperatorObjects};
use model::cluster::snapshot::Snapshot;
use model::fact::{Fact, Why};
use model::kubernetes::PodLayout;
use model::operator::{ClusterMode, Condition, MariaDbObject, OperatorBackup};

use crate::output::age::format_age;
use crate::output::unknown::{UnknownReason, value_or_unknown_reason};

/// What manages the cluster's StatefulSet: mariadb-operator, a Helm chart, or neither.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ManagerStatus {
    pub kind: ManagerKind,
    /// The chart that created the StatefulSet. `null` if it is not a known chart.
    pub chart: Option<ChartStatus>,
    /// The operator that manages the cluster. `null` if there is none.
    pub operator: Option<OperatorStatus>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub enum ManagerKind {
    /// The cluster is managed by mariadb-operator.
    Operator,
    /// No operator manages the cluster. `workloadKind` says what runs its servers.
    StatefulSet,
}

/// The Bitnami Helm chart that created the StatefulSet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ChartStatus {
    pub name: String,
    pub version: Option<String>,
}

/// The state of mariadb-operator and of the cluster's `MariaDB` object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct OperatorStatus {
    /// API group of the `MariaDB` object.
    #[serde(rename = "group")]
    pub api_group: String,
    pub name: String,
    /// Whether the `MariaDB` object owns the StatefulSet. If not, the two only have the same name.
    #[serde(rename = "owns")]
    pub owns_stateful_set: bool,
    /// The version of the running operator, according to its Deployment.
    pub version: Option<String>,
    /// Why the version of the operator is unknown. `null` if it is known.
    #[serde(rename = "versionUnknown")]
    pub version_unknown_reason: Option<UnknownReason>,
    /// What the `MariaDB` object reports. It may differ from the state of the servers.
    #[serde(rename = "says")]
    pub mariadb_object_status: Option<OperatorObjectStatus>,
    /// Why the `MariaDB` object could not be read. `null` if it was read.
    #[serde(rename = "saysUnknown")]
    pub mariadb_object_unknown_reason: Option<UnknownReason>,
    pub backups: Option<Vec<BackupStatus>>,
    /// Why the backup objects could not be read. `null` if they were read.
    #[serde(rename = "backupsUnknown")]
    pub backups_unknown_reason: Option<UnknownReason>,
}

/// The settings and status of a cluster according to its `MariaDB` object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(rename = "OperatorWords"))]
pub struct OperatorObjectStatus {
    pub mode: OperatorMode,
    /// The desired number of members (`spec.replicas`).
    pub replicas: u32,
    #[serde(rename = "suspended")]
    pub is_suspended: bool,
    /// The primary according to the operator (`status.currentPrimary`).
    pub primary: Option<String>,
    /// The ordinal of the desired primary (`primary.podIndex`).
    #[serde(rename = "wantedPrimaryIndex")]
    pub desired_primary_index: Option<u32>,
    /// The pod in which a bootstrap is forced (`galera.recovery.forceClusterBootstrapInPod`).
    #[serde(rename = "forceBootstrapIn")]
    pub force_bootstrap_pod: Option<String>,
    /// The version of the operator that created the pods. The running operator may be newer. `null`
    /// if unknown.
    #[serde(rename = "dataPlaneVersion")]
    pub pod_creator_operator_version: Option<String>,
    pub conditions: Vec<ConditionStatus>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub enum OperatorMode {
    Galera,
    Replication,
    Standalone,
}

/// A condition of the `MariaDB` object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ConditionStatus {
    pub name: String,
    /// Whether the condition is true. `null` if its status is `Unknown`.
    #[serde(rename = "holds")]
    pub is_true: Option<bool>,
    pub reason: String,
    pub message: String,
    pub since: Option<Timestamp>,
}

/// A `Backup` or `PhysicalBackup` of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct BackupStatus {
    /// The kind of the object: `Backup` or `PhysicalBackup`.
    pub kind: String,
    pub name: String,
    /// The cron schedule. `null` if the object makes a single backup.
    pub schedule: Option<String>,
    #[serde(rename = "suspended")]
    pub is_suspended: bool,
    /// The time of the last successful run, according to the object's Jobs or its condition. The
    /// backup itself was not verified.
    pub last_success: Option<Timestamp>,
    /// Why the newest run failed. `null` if it did not fail.
    #[serde(rename = "failing")]
    pub last_failure: Option<String>,
}

impl ManagerStatus {
    pub(super) fn new(snapshot: &Snapshot) -> Self {
        let PodLayout { chart, .. } = &snapshot.target_workload().pod_layout;
        let manager = &snapshot.objects.manager;
        Self {
            kind: if matches!(manager, ClusterManager::Operator(_)) {
                ManagerKind::Operator
            } else {
                ManagerKind::StatefulSet
            },
            chart: chart.as_ref().map(|chart| ChartStatus {
                name: chart.kind.name().to_owned(),
                version: chart.version.clone(),
            }),
            operator: manager.operator().map(OperatorStatus::new),
        }
    }

    /// The line below the headline that names the operator or the chart. `None` if there is
    /// neither.
    pub(super) fn summary_line(&self, now: Timestamp) -> Option<String> {
        let Some(operator) = &self.operator else {
            let chart = self.chart.as_ref()?;
            let version = chart
                .version
                .as_ref()
                .map(|version| format!(" {version}"))
                .unwrap_or_default();
            return Some(format!("made by the Bitnami chart {}{version}", chart.name));
        };

        if !operator.owns_stateful_set {
            return Some(format!(
                "not owned by the MariaDB object {} of the same name",
                operator.name
            ));
        }

        let version = match (&operator.version, &operator.version_unknown_reason) {
            (Some(version), _) => format!(" {version}"),
            (None, Some(unknown)) if unknown.reason != Why::NotRequested.reason_code() => {
                " (version ?)".to_owned()
            }
            (None, _) => String::new(),
        };
        let suspended = if operator
            .mariadb_object_status
            .as_ref()
            .is_some_and(|reported| reported.is_suspended)
        {
            ", suspended"
        } else {
            ""
        };
        let backup = operator
            .describe_last_backup(now)
            .map(|words| format!("; {words}"))
            .unwrap_or_default();

        Some(format!(
            "managed by mariadb-operator{version}{suspended}{backup}"
        ))
    }
}

impl OperatorStatus {
    fn new(operator: &OperatorObjects) -> Self {
        let (version, version_unknown_reason) =
            value_or_unknown_reason(&operator.operator_version(), ToString::to_string);
        let (mariadb_object_status, mariadb_object_unknown_reason) =
            value_or_unknown_reason(&operator.mariadb_object, OperatorObjectStatus::new);
        let (backups, backups_unknown_reason) =
            value_or_unknown_reason(&operator.backups, |backups| {
                backups.iter().map(BackupStatus::new).collect::<Vec<_>>()
            });

        Self {
            api_group: operator.api_group.name().to_owned(),
            name: operator.name.clone(),
            owns_stateful_set: operator.owns_stateful_set,
            version,
            version_unknown_reason,
            mariadb_object_status,
            mariadb_object_unknown_reason,
            backups,
            backups_unknown_reason,
        }
    }
}

impl OperatorStatus {
    /// Creates the operator status for a `MariaDB` object that has no StatefulSet. The status does
    /// not include backups.
    pub(super) fn without_stateful_set(view: &MariaDbObject) -> Self {
        Self::new(&OperatorObjects {
            api_group: view.api_group,
            name: view.name.clone(),
            owns_stateful_set: true,
            mariadb_object: Fact::Known(view.clone()),
            backups: Fact::Unknown(Why::NotRequested),
            deployments: Fact::Unknown(Why::NotRequested),
        })
    }

    fn describe_last_backup(&self, now: Timestamp) -> Option<String> {
        let backups = self.backups.as_ref()?;
        let newest = backups
            .iter()
            .filter_map(|backup| Some((backup.last_success?, &backup.name)))
            .max();

        Some(match newest {
            Some((at, name)) => format!("last backup {} ago ({name})", format_age(at, now)),
            None if backups.is_empty() => "no Backup or PhysicalBackup".to_owned(),
            None => "no backup has succeeded yet".to_owned(),
        })
    }
}

impl OperatorObjectStatus {
    fn new(view: &MariaDbObject) -> Self {
        let condition = |condition: &Condition| ConditionStatus {
            name: condition.name.clone(),
            is_true: condition.status,
            reason: condition.reason.clone(),
            message: condition.message.clone(),
            since: condition.since,
        };

        Self {
            mode: match view.spec.mode {
                ClusterMode::Galera => OperatorMode::Galera,
                ClusterMode::Replication => OperatorMode::Replication,
                ClusterMode::Standalone => OperatorMode::Standalone,
            },
            replicas: view.spec.replicas,
            is_suspended: view.spec.is_suspended,
            primary: view.status.current_primary.clone(),
            desired_primary_index: view.spec.primary_index.map(|index| index.number()),
            force_bootstrap_pod: view.spec.force_bootstrap_pod.clone(),
            pod_creator_operator_version: view
                .data_plane_version()
                .map(|version| version.to_string()),
            conditions: view.status.conditions.iter().map(condition).collect(),
        }
    }
}

impl BackupStatus {
    fn new(backup: &OperatorBackup) -> Self {
        Self {
            kind: backup.kind.kind_name().to_owned(),
            name: backup.name.clone(),
            schedule: backup.schedule.clone(),
            is_suspended: backup.is_suspended,
            last_success: backup.last_success(),
            last_failure: backup.last_failure_time_and_reason().map(|(_, why)| why),
        }
    }
}
