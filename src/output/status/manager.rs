//! What manages the cluster, and the state that it reports.

use jiff::Timestamp;
use serde::Serialize;

use super::unknown::{Unknown, split};
use crate::model::fact::{Fact, Why};
use crate::model::kubernetes::Layout;
use crate::model::manager::{Manager, Operator};
use crate::model::operator::{ClusterMode, Condition, OperatorBackup, OperatorView};
use crate::model::snapshot::Snapshot;
use crate::output::age::age;

/// What manages the StatefulSet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ManagerStatus {
    pub kind: ManagerKind,
    /// The chart that created the StatefulSet. `null`: no known chart.
    pub chart: Option<ChartStatus>,
    /// The operator. `null`: there is none.
    pub operator: Option<OperatorStatus>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub enum ManagerKind {
    /// mariadb-operator.
    Operator,
    /// Only Kubernetes: a chart, or a StatefulSet of your own.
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

/// mariadb-operator and its object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct OperatorStatus {
    /// API group of the `MariaDB` object.
    pub group: String,
    pub name: String,
    /// Whether the object owns the StatefulSet. If not, they only have the same name.
    pub owns: bool,
    /// The version of the running operator, by its Deployment.
    pub version: Option<String>,
    /// Why `version` is `null`.
    pub version_unknown: Option<Unknown>,
    /// What the object reports. It may differ from the state of the servers.
    pub says: Option<OperatorWords>,
    /// Why `says` is `null`.
    pub says_unknown: Option<Unknown>,
    pub backups: Option<Vec<BackupStatus>>,
    /// Why `backups` is `null`.
    pub backups_unknown: Option<Unknown>,
}

/// The `MariaDB` object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct OperatorWords {
    pub mode: OperatorMode,
    /// `spec.replicas`.
    pub replicas: u32,
    pub suspended: bool,
    /// `status.currentPrimary`.
    pub primary: Option<String>,
    /// `primary.podIndex`: the desired primary.
    pub wanted_primary_index: Option<u32>,
    /// `galera.recovery.forceClusterBootstrapInPod`.
    pub force_bootstrap_in: Option<String>,
    /// The version of the operator that created the pods. The operator itself may be newer. `null`: unknown.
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

/// A condition of the object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ConditionStatus {
    pub name: String,
    /// The status. `null`: `Unknown`.
    pub holds: Option<bool>,
    pub reason: String,
    pub message: String,
    pub since: Option<Timestamp>,
}

/// A `Backup` or `PhysicalBackup` of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct BackupStatus {
    /// `Backup` or `PhysicalBackup`.
    pub kind: String,
    pub name: String,
    /// The cron schedule. `null`: it runs once.
    pub schedule: Option<String>,
    pub suspended: bool,
    /// The last successful run, according to its jobs or its condition. The result was not verified.
    pub last_success: Option<Timestamp>,
    /// Why the newest run failed. `null`: it did not fail.
    pub failing: Option<String>,
}

impl ManagerStatus {
    pub(super) fn new(seen: &Snapshot) -> Self {
        let Layout { chart, .. } = &seen.objects.stateful_set.layout;
        let manager = &seen.objects.manager;
        Self {
            kind: if matches!(manager, Manager::Operator(_)) {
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

    /// A line below the headline; `None` without operator and chart.
    pub(super) fn words(&self, now: Timestamp) -> Option<String> {
        let Some(operator) = &self.operator else {
            let chart = self.chart.as_ref()?;
            let version = chart
                .version
                .as_ref()
                .map(|version| format!(" {version}"))
                .unwrap_or_default();
            return Some(format!("made by the Bitnami chart {}{version}", chart.name));
        };
        if !operator.owns {
            return Some(format!(
                "not owned by the MariaDB object {} of the same name",
                operator.name
            ));
        }
        let version = match (&operator.version, &operator.version_unknown) {
            (Some(version), _) => format!(" {version}"),
            (None, Some(unknown)) if unknown.reason != Why::NotAsked.reason() => {
                " (version ?)".to_owned()
            }
            (None, _) => String::new(),
        };
        let suspended = if operator.says.as_ref().is_some_and(|says| says.suspended) {
            ", suspended"
        } else {
            ""
        };
        let backup = operator
            .last_backup(now)
            .map(|words| format!("; {words}"))
            .unwrap_or_default();
        Some(format!(
            "managed by mariadb-operator{version}{suspended}{backup}"
        ))
    }
}

impl OperatorStatus {
    fn new(operator: &Operator) -> Self {
        let (version, version_unknown) = split(&operator.version(), ToString::to_string);
        let (says, says_unknown) = split(&operator.view, OperatorWords::new);
        let (backups, backups_unknown) = split(&operator.backups, |backups| {
            backups.iter().map(BackupStatus::new).collect::<Vec<_>>()
        });
        Self {
            group: operator.group.name().to_owned(),
            name: operator.name.clone(),
            owns: operator.owns,
            version,
            version_unknown,
            says,
            says_unknown,
            backups,
            backups_unknown,
        }
    }
}

impl OperatorStatus {
    /// Of an object without a StatefulSet: its backups were not read.
    pub(super) fn of_unmade(view: &OperatorView) -> Self {
        Self::new(&Operator {
            group: view.group,
            name: view.name.clone(),
            owns: true,
            view: Fact::Known(view.clone()),
            backups: Fact::Unknown(Why::NotAsked),
            deployments: Fact::Unknown(Why::NotAsked),
        })
    }

    fn last_backup(&self, now: Timestamp) -> Option<String> {
        let backups = self.backups.as_ref()?;
        let newest = backups
            .iter()
            .filter_map(|backup| Some((backup.last_success?, &backup.name)))
            .max();
        Some(match newest {
            Some((at, name)) => format!("last backup {} ago ({name})", age(at, now)),
            None if backups.is_empty() => "no Backup or PhysicalBackup".to_owned(),
            None => "no backup has succeeded yet".to_owned(),
        })
    }
}

impl OperatorWords {
    fn new(view: &OperatorView) -> Self {
        let condition = |condition: &Condition| ConditionStatus {
            name: condition.name.clone(),
            holds: condition.holds,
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
            suspended: view.spec.suspended,
            primary: view.status.current_primary.clone(),
            wanted_primary_index: view.spec.primary_index.map(|index| index.0),
            force_bootstrap_in: view.spec.force_bootstrap_in.clone(),
            data_plane_version: view.data_plane().map(|version| version.to_string()),
            conditions: view.status.conditions.iter().map(condition).collect(),
        }
    }
}

impl BackupStatus {
    fn new(backup: &OperatorBackup) -> Self {
        Self {
            kind: backup.kind.name().to_owned(),
            name: backup.name.clone(),
            schedule: backup.schedule.clone(),
            suspended: backup.suspended,
            last_success: backup.last_success(),
            failing: backup.last_failure().map(|(_, why)| why),
        }
    }
}
