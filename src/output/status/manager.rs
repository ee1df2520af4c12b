//! What manages the cluster, and the state that it reports.

use jiff::Timestamp;
use serde::Serialize;

use super::unknown::{UnknownReason, split_fact};
use crate::model::fact::{Fact, Why};
use crate::model::kubernetes::PodLayout;
use crate::model::manager::{ClusterManager, OperatorObjects};
use crate::model::operator::{ClusterMode, Condition, MariaDbObject, OperatorBackup};
use crate::model::snapshot::Snapshot;
use crate::output::age::format_age;

/// What manages the StatefulSet.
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
    /// Only Kubernetes manages the cluster: a chart, or a StatefulSet of your own.
    StatefulSet,
}

/// A Bitnami chart.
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
    pub group: String,
    pub name: String,
    /// Whether the `MariaDB` object owns the StatefulSet. If not, the two only have the same name.
    #[serde(rename = "owns")]
    pub owns_stateful_set: bool,
    /// The version of the running operator, according to its Deployment.
    pub version: Option<String>,
    /// Why `version` is `null`.
    pub version_unknown: Option<UnknownReason>,
    /// What the `MariaDB` object reports. It may differ from the state of the servers.
    #[serde(rename = "says")]
    pub reported: Option<OperatorObjectStatus>,
    /// Why the `MariaDB` object could not be read, if the field `says` is `null`.
    #[serde(rename = "saysUnknown")]
    pub reported_unknown: Option<UnknownReason>,
    pub backups: Option<Vec<BackupStatus>>,
    /// Why `backups` is `null`.
    pub backups_unknown: Option<UnknownReason>,
}

/// What the `MariaDB` object reports.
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
    pub data_plane_version: Option<String>,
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
        let PodLayout { chart, .. } = &snapshot.objects.stateful_set.layout;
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

        let version = match (&operator.version, &operator.version_unknown) {
            (Some(version), _) => format!(" {version}"),
            (None, Some(unknown)) if unknown.reason != Why::NotAsked.reason_code() => {
                " (version ?)".to_owned()
            }
            (None, _) => String::new(),
        };
        let suspended = if operator
            .reported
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
        let (version, version_unknown) = split_fact(&operator.version(), ToString::to_string);
        let (reported, reported_unknown) = split_fact(&operator.view, OperatorObjectStatus::new);
        let (backups, backups_unknown) = split_fact(&operator.backups, |backups| {
            backups.iter().map(BackupStatus::new).collect::<Vec<_>>()
        });

        Self {
            group: operator.group.name().to_owned(),
            name: operator.name.clone(),
            owns_stateful_set: operator.owns_stateful_set,
            version,
            version_unknown,
            reported,
            reported_unknown,
            backups,
            backups_unknown,
        }
    }
}

impl OperatorStatus {
    /// The status of a `MariaDB` object without a StatefulSet. Its backups were not read.
    pub(super) fn without_stateful_set(view: &MariaDbObject) -> Self {
        Self::new(&OperatorObjects {
            group: view.group,
            name: view.name.clone(),
            owns_stateful_set: true,
            view: Fact::Known(view.clone()),
            backups: Fact::Unknown(Why::NotAsked),
            deployments: Fact::Unknown(Why::NotAsked),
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
            desired_primary_index: view.spec.primary_index.map(|index| index.0),
            force_bootstrap_pod: view.spec.force_bootstrap_pod.clone(),
            data_plane_version: view.data_plane_version().map(|version| version.to_string()),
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
            last_failure: backup.last_failure().map(|(_, why)| why),
        }
    }
}
