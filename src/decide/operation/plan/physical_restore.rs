//! The actions of a physical restore.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::decide::route::MemberTraffic;
use crate::model::backup::BackupDescription;
use crate::model::names::Ordinal;

/// The label on the PVCs that a restore creates. Its value is [`RestoreVolumes::restore_id`].
pub const RESTORE_LABEL: &str = "kubectl-mariadb/restore";

/// The backup to restore, and the time up to which binary logs are applied.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RestorePoint {
    /// An absolute path, `pvc/NAME/FILE` or `volumesnapshot/NAME`.
    #[serde(rename = "place")]
    pub location: String,
    pub backup: BackupDescription,
    /// Binary logs are applied up to this second.
    pub until: Option<Timestamp>,
}

impl RestorePoint {
    #[must_use]
    pub fn as_of(&self) -> Timestamp {
        self.until.unwrap_or(self.backup.as_of())
    }
}

/// The PVCs of the servers, and the names of those that the restore creates.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RestoreVolumes {
    #[serde(rename = "set")]
    pub stateful_set: String,
    /// The time at which the restore began, formatted for use in object names.
    #[serde(rename = "mark")]
    pub restore_id: String,
    pub datadir: String,
    #[serde(rename = "data")]
    pub data_claims: BTreeMap<Ordinal, String>,
    /// Whether the members encrypt their traffic, as the servers showed it before they stopped.
    #[serde(default)]
    pub member_traffic: MemberTraffic,
}

impl RestoreVolumes {
    /// The PVC on which the backup is restored first.
    #[must_use]
    pub fn staging_claim(&self) -> String {
        format!("{}-restore-{}", self.stateful_set, self.restore_id)
    }

    /// The PVC for the old data of a server.
    #[must_use]
    pub fn archive_claim(&self, ordinal: Ordinal) -> String {
        format!(
            "{}-before-{}",
            ordinal.pod_name(&self.stateful_set),
            self.restore_id
        )
    }
}

/// An action of a physical restore. Each one can safely be repeated.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum PhysicalRestoreAction {
    /// Restores the backup to the staging PVC with a temporary server, which gets the current
    /// accounts of the server `accounts_source`.
    #[serde(rename = "stage")]
    StageBackup {
        point: Box<RestorePoint>,
        #[serde(rename = "accounts")]
        accounts_source: Option<Ordinal>,
    },
    /// Creates the PVCs for the archives, and mounts each beside its data. Unless the topology is
    /// known, the files must show whether this is Galera.
    #[serde(rename = "reserve")]
    CreateArchiveClaims {
        #[serde(rename = "isKindKnown")]
        is_topology_known: bool,
    },
    /// Archives each data directory as `file`.
    #[serde(rename = "archive")]
    ArchiveData { file: String },
    /// Replaces each data directory that is archived as `file`. With Galera, the first member gets
    /// this state UUID, and the others none.
    #[serde(rename = "replace")]
    ReplaceData {
        file: String,
        state_uuid: Option<Uuid>,
    },
    /// Enables the scheduled events of the backup on one server.
    EnableEvents { ordinal: Ordinal },
    /// Deletes the staging PVC and, in an abort, the archive PVCs.
    #[serde(rename = "release")]
    DeleteClaims {
        #[serde(rename = "archives")]
        includes_archives: bool,
    },
}
