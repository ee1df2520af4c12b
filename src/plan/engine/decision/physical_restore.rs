//! The actions of a physical restore.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use model::backup::BackupDescription;
use model::names::Ordinal;

/// The backup to restore, and the time up to which binary logs are applied.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RestorePoint {
    /// Where the backup is stored: an absolute path, `pvc/NAME/FILE` or `volumesnapshot/NAME`.
    #[serde(rename = "place")]
    pub backup_location: String,
    pub backup: BackupDescription,
    /// The time up to which binary logs are applied on top of the backup, for a point-in-time
    /// restore.
    #[serde(rename = "until")]
    pub replay_binlogs_until: Option<Timestamp>,
}

impl RestorePoint {
    #[must_use]
    pub(crate) fn restored_data_timestamp(&self) -> Timestamp {
        self.replay_binlogs_until.unwrap_or(self.backup.as_of())
    }
}

/// The volumes involved in a physical restore: the servers' data PVCs, and the values from which
/// the restore's own PVCs are named.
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
    pub data_pvc_names: BTreeMap<Ordinal, String>,
    /// A digest of the variables in `subPathExpr`, if there are any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sub_path_digest: Option<String>,
}

impl RestoreVolumes {
    /// The name of the temporary PVC to which the backup is restored before it replaces any data.
    #[must_use]
    pub fn staging_pvc_name(&self) -> String {
        format!("{}-restore-{}", self.stateful_set, self.restore_id)
    }

    /// The name of the PVC that keeps a copy of a server's old data.
    #[must_use]
    pub fn old_data_pvc_name(&self, ordinal: Ordinal) -> String {
        format!("{}-before-{}", ordinal.name(), self.restore_id)
    }
}

/// An action of a physical restore. Each one can safely be repeated.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum PhysicalRestoreAction {
    /// Restores the backup to the staging PVC, using a temporary server. The current user accounts
    /// are copied into it from `server_to_copy_accounts_from`.
    #[serde(rename = "stage")]
    StageBackup {
        #[serde(rename = "point")]
        restore_point: Box<RestorePoint>,
        #[serde(rename = "accounts")]
        server_to_copy_accounts_from: Option<Ordinal>,
    },
    /// Creates the PVCs that will keep a copy of the old data, and mounts each one together with
    /// its server's data volume. If `is_topology_known` is false, the data files must reveal
    /// whether this is a Galera cluster.
    #[serde(rename = "reserve")]
    CreateOldDataPvcs {
        #[serde(rename = "isKindKnown")]
        is_topology_known: bool,
    },
    /// Saves each server's old data directory in an archive file named `file`.
    #[serde(rename = "archive")]
    ArchiveOldData { file: String },
    /// Replaces each data directory with the restored backup, provided that its old contents are
    /// saved in the archive `file`. In a Galera cluster, the first member gets `state_uuid`, and
    /// the others get no state UUID.
    #[serde(rename = "replace")]
    ReplaceData {
        file: String,
        state_uuid: Option<Uuid>,
    },
    /// Enables the scheduled events of the backup on one server.
    #[serde(rename = "enableEvents")]
    EnableScheduledEvents { ordinal: Ordinal },
    /// Deletes the staging PVC. An abort also deletes the PVCs that were created for copies of the
    /// old data.
    #[serde(rename = "release")]
    DeleteTemporaryPvcs {
        #[serde(rename = "archives")]
        includes_old_data_pvcs: bool,
    },
}
