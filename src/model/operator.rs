//! Spec and status of a `MariaDB` object of mariadb-operator, as far as decisions depend on them.
//!
//! Field names differ between releases (`automaticFailover` became `autoFailover`,
//! `status.replicationStatus` became `status.replication.roles`, both in 25.10); the reader in
//! `api` knows them all. A condition may be outdated: it is not refreshed in several phases, and
//! there is no `observedGeneration`.

mod backup;
mod control_settings;
pub mod operator_version;

pub use backup::{BackupKind, BackupRun, BackupRunState, OperatorBackup};
pub use control_settings::OperatorControls;

use std::collections::BTreeMap;
use std::fmt;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::galera::position::GaleraPosition;
use crate::names::Ordinal;
use crate::replication::gtid::Gtid;

/// The API groups that serve `mariadbs`, all in version `v1alpha1`.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize,
)]
pub enum OperatorApiGroup {
    /// The API group `k8s.mariadb.com`, used since operator v0.0.26.
    MariaDb,
    /// The API group `enterprise.mariadb.com`, used by the Enterprise Operator.
    Enterprise,
    /// The API group `mariadb.mmontes.io`, used by operator v0.0.6 to v0.0.25.
    Mmontes,
    /// The API group `database.mmontes.io`, used up to operator v0.0.5.
    MmontesDatabase,
}

impl OperatorApiGroup {
    /// All API groups, newest first.
    pub const ALL: [Self; 4] = [
        Self::MariaDb,
        Self::Enterprise,
        Self::Mmontes,
        Self::MmontesDatabase,
    ];

    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::MariaDb => "k8s.mariadb.com",
            Self::Enterprise => "enterprise.mariadb.com",
            Self::Mmontes => "mariadb.mmontes.io",
            Self::MmontesDatabase => "database.mmontes.io",
        }
    }

    /// The API group of an `apiVersion` (`GROUP/VERSION`).
    #[must_use]
    pub fn from_api_version(api_version: &str) -> Option<Self> {
        let group = api_version.split('/').next()?;
        Self::ALL.into_iter().find(|known| known.name() == group)
    }
}

/// A `MariaDB` object of mariadb-operator, reduced to the fields that this program uses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MariaDbObject {
    pub api_group: OperatorApiGroup,
    pub name: String,
    pub namespace: String,
    pub uid: String,
    /// `metadata.generation`, which counts changes of the spec.
    pub generation: i64,
    pub deletion_timestamp: Option<Timestamp>,
    pub declared_image: crate::declared::DeclaredImage,
    pub spec: MariaDbSpec,
    pub status: MariaDbStatus,
}

/// The spec of a `MariaDB` object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MariaDbSpec {
    /// The server image. `None` for the operator's default.
    pub image: Option<String>,
    pub replicas: u32,
    /// `spec.suspend`: the operator does nothing, failover and recovery included.
    pub is_suspended: bool,
    /// `spec.updateStrategy.type`: `ReplicasFirstPrimaryLast` (the default), `RollingUpdate`,
    /// `OnDelete`, `Never`.
    pub update_strategy: Option<String>,
    /// `spec.updateStrategy.rollingUpdate.partition`. It applies only if the strategy is
    /// `RollingUpdate`.
    pub partition: Option<u32>,
    pub mode: ClusterMode,
    /// The ordinal of the desired primary: `primary.podIndex` under `spec.galera` or
    /// `spec.replication`.
    pub primary_index: Option<Ordinal>,
    /// Whether the operator fails over automatically (`primary.autoFailover`, named
    /// `automaticFailover` before 25.10).
    pub auto_failover: Option<bool>,
    /// Whether a replication cluster is to be semi-synchronous (`replication.semiSyncEnabled`).
    pub is_semi_sync: bool,
    /// Whether the operator recovers the Galera cluster automatically (`galera.recovery.enabled`).
    pub recovery_enabled: Option<bool>,
    /// `galera.recovery.forceClusterBootstrapInPod`: the next recovery bootstraps that pod,
    /// whatever data it has. The operator never clears it.
    pub force_bootstrap_pod: Option<String>,
    /// The cluster size below which the operator starts a recovery
    /// (`galera.recovery.minClusterSize`), as a number or a percentage.
    pub min_cluster_size: Option<String>,
    /// `spec.maxScaleRef.name`. If it is set, the operator does no failover of its own.
    pub max_scale_ref: Option<String>,
    /// The image of the init or agent container that the operator adds to the pods. It is an image
    /// of the operator itself.
    pub data_plane_image: Option<String>,
    /// `replication.replica.bootstrapFrom`: the `PhysicalBackup` that the operator uses as a
    /// template when it copies the data for a new replica.
    pub replica_bootstrap_backup: Option<String>,
    /// `replication.replica.recovery.enabled`: the operator replaces the data of replicas whose
    /// replication has failed.
    pub is_replica_recovery_enabled: bool,
    /// `spec.maintenance`, while it is enabled (26.6 and later).
    pub maintenance: Option<MaintenanceMode>,
    /// `spec.multiCluster.primary`: the cluster from which the other clusters replicate. `None`
    /// unless multi-cluster mode is enabled.
    pub primary_cluster: Option<String>,
    /// `spec.pointInTimeRecoveryRef.name`. If it is set, the operator archives the primary's binary
    /// logs.
    pub point_in_time_recovery_ref: Option<String>,
}

/// What the operator's maintenance mode does. The operator enforces it every 10 s.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MaintenanceMode {
    /// Whether the cluster's Services select no pod during maintenance.
    pub is_cordoned: bool,
    /// Whether the operator closes existing connections during maintenance.
    pub drains_connections: bool,
    /// Whether the operator makes every server read-only during maintenance.
    pub read_only: bool,
}

impl MaintenanceMode {
    /// Whether the maintenance mode keeps clients from connecting or writing.
    #[must_use]
    pub const fn restricts_clients(self) -> bool {
        self.is_cordoned || self.read_only
    }
}

impl fmt::Display for MaintenanceMode {
    /// Lists the enabled options, such as `cordon, readOnly`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts = [
            ("cordon", self.is_cordoned),
            ("drainConnections", self.drains_connections),
            ("readOnly", self.read_only),
        ];
        let enabled: Vec<&str> = parts
            .into_iter()
            .filter(|(_, is_on)| *is_on)
            .map(|(name, _)| name)
            .collect();

        f.write_str(if enabled.is_empty() { "enabled" } else { "" })?;
        f.write_str(&enabled.join(", "))
    }
}

/// The requested kind of cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClusterMode {
    Galera,
    Replication,
    /// A single server.
    Standalone,
}

/// The status of a `MariaDB` object.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MariaDbStatus {
    pub conditions: Vec<Condition>,
    pub current_primary: Option<String>,
    pub current_primary_index: Option<Ordinal>,
    /// The time at which the operator first saw the primary failing. The operator counts the delay
    /// before a failover from it.
    pub primary_failing_since: Option<Timestamp>,
    /// The role of each pod: `Primary`, `Replica`, `PrimaryReplica` or `Unknown`; before 25.10
    /// `Master`, `Slave` or `NotConfigured`.
    pub roles: BTreeMap<String, String>,
    /// The state of the operator's last Galera recovery. The operator keeps it afterwards, so
    /// `Some` does not mean that a recovery is running.
    pub recovery: Option<GaleraRecovery>,
    /// The first ordinal that a running replication scale-out adds (`status.scaleOutInitialIndex`).
    /// `None` if no scale-out runs.
    pub scale_out_initial_index: Option<Ordinal>,
    pub server_certificate_not_after: Option<Timestamp>,
    /// The last GTID that the operator has archived
    /// (`status.pointInTimeRecovery.lastArchivedGtid`).
    pub last_archived_gtid: Option<Gtid>,
}

/// The state of the operator's Galera recovery (`status.galeraRecovery`).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GaleraRecovery {
    /// The `grastate.dat` of each pod, as the operator's agents read it.
    pub grastates: BTreeMap<String, RecordedGrastate>,
    /// The position of each pod, as the operator's recovery Jobs found it with `--wsrep-recover`.
    pub recovered_positions: BTreeMap<String, GaleraPosition>,
    pub bootstrap_pod: Option<String>,
    pub bootstrap_at: Option<Timestamp>,
    pub has_restarted_pods: bool,
}

/// The `grastate.dat` of one pod, as the operator recorded it in `status.galeraRecovery.state`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordedGrastate {
    pub position: GaleraPosition,
    pub safe_to_bootstrap: bool,
}

/// One condition of an object of the operator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Condition {
    /// The condition's type, such as `Ready`, `GaleraReady`, `Updated` or `Complete`.
    pub name: String,
    /// Whether the condition is `True` or `False`; `None` if it is `Unknown`.
    pub status: Option<bool>,
    pub reason: String,
    pub message: String,
    pub since: Option<Timestamp>,
}

impl fmt::Display for Condition {
    /// Formats the condition as `False (SwitchPrimary: Switching primary to 'db-0')`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let status = match self.status {
            Some(true) => "True",
            Some(false) => "False",
            None => "Unknown",
        };
        write!(f, "{status} ({}: {})", self.reason, self.message)
    }
}

impl Condition {
    /// Since 26.3, `Ready` repeats this failure of `BinlogsArchived`.
    #[must_use]
    pub fn is_about_log_archive(&self) -> bool {
        self.reason == "ArchiveBinlogsError"
    }
}

impl MariaDbStatus {
    #[must_use]
    pub fn condition(&self, name: &str) -> Option<&Condition> {
        self.conditions
            .iter()
            .find(|condition| condition.name == name)
    }

    /// Whether the object is Ready, or would be if its binary logs could be archived: that failure
    /// stops only the operator's backups.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        self.condition("Ready")
            .is_some_and(|ready| ready.status == Some(true) || ready.is_about_log_archive())
    }

    /// The error at which the operator's last reconciliation has stopped.
    #[must_use]
    pub fn error(&self) -> Option<&str> {
        let ready = self.condition("Ready")?;
        let has_failed = ready.reason == "Failed" || ready.reason.ends_with("Error");
        (has_failed && !self.is_ready()).then_some(&ready.message)
    }

    /// Whether the operator has confirmed that it is suspended. It does so only after it has
    /// finished its current work.
    #[must_use]
    pub fn is_suspended(&self) -> bool {
        self.condition("Ready")
            .is_some_and(|ready| ready.status == Some(false) && ready.reason == "Suspended")
    }

    /// Whether the condition exists and is False, which is how the operator shows that something is
    /// in progress.
    #[must_use]
    pub fn is_condition_false(&self, name: &str) -> bool {
        self.condition(name)
            .is_some_and(|condition| condition.status == Some(false))
    }
}

/// A version of the operator, from the tag of its image: `25.10.4`, `v0.38.1`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct OperatorVersion {
    pub major: u32,
    pub minor: u32,
    pub patch: u32,
}

impl OperatorVersion {
    #[must_use]
    pub const fn new(major: u32, minor: u32, patch: u32) -> Self {
        Self {
            major,
            minor,
            patch,
        }
    }

    /// The version in the tag of an image. `None` for a digest, `latest`, or a custom tag.
    #[must_use]
    pub(crate) fn from_image(image: &str) -> Option<Self> {
        let (_, tag) = image.split('@').next()?.rsplit_once(':')?;
        // If the colon belongs to a registry port, a path follows it, which does not parse as a
        // version.
        let number = tag.trim_start_matches('v').split(['-', '+']).next()?;
        let mut parts = number.split('.').map(|part| part.parse::<u32>().ok());
        let version = Self::new(parts.next()??, parts.next()??, parts.next()??);
        parts.next().is_none().then_some(version)
    }
}

impl fmt::Display for OperatorVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.major, self.minor, self.patch)
    }
}

impl MariaDbObject {
    /// Whether the operator bootstraps the cluster by itself after an outage.
    #[must_use]
    pub fn recovers_galera(&self) -> bool {
        !self.spec.is_suspended
            && self.spec.recovery_enabled == Some(true)
            && self.spec.mode == ClusterMode::Galera
    }

    /// Whether both the spec and the status name this primary.
    #[must_use]
    pub fn names_primary(&self, primary: Ordinal) -> bool {
        self.status.current_primary_index == Some(primary)
            && (self.spec.primary_index).is_none_or(|wanted| wanted == primary)
    }

    /// The maintenance mode that the operator enforces now. `None` if there is none, or if the
    /// operator is suspended.
    #[must_use]
    pub fn active_maintenance(&self) -> Option<MaintenanceMode> {
        self.spec.maintenance.filter(|_| !self.spec.is_suspended)
    }

    /// The state of the cluster that the operator reports, for the user.
    #[must_use]
    pub fn describe_status(&self) -> String {
        let readiness = match self.status.condition("Ready") {
            Some(ready) => format!("its condition Ready is {ready}"),
            None => "the operator has not reported a status yet: check that it runs and watches this namespace".to_owned(),
        };

        let suspended = if self.spec.is_suspended {
            "; it is suspended"
        } else {
            ""
        };
        let deletion = if self.deletion_timestamp.is_some() {
            "; it is being deleted"
        } else {
            ""
        };

        format!("{readiness}{suspended}{deletion}")
    }

    /// The version of the operator that created the pods, from the image of their agent container.
    /// The running operator may be newer, because `updateStrategy.autoUpdateDataPlane` is off by
    /// default.
    #[must_use]
    pub fn data_plane_version(&self) -> Option<OperatorVersion> {
        OperatorVersion::from_image(self.spec.data_plane_image.as_deref()?)
    }
}

#[cfg(test)]
mod tests;
