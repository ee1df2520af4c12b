//! The actions of a physical restore.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::decide::route::MemberTraffic;
use crate::model::backup::Backup;
use crate::model::names::Ordinal;

/// The label of the PVCs of a restore. Its value is [`RestoreVolumes::mark`].
pub const RESTORE_LABEL: &str = "kubectl-mariadb/restore";

/// What is restored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RestorePoint {
    /// An absolute path, `pvc/NAME/FILE` or `volumesnapshot/NAME`.
    pub place: String,
    pub backup: Backup,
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
    pub set: String,
    /// When the restore began, as part of a name.
    pub mark: String,
    pub datadir: String,
    pub data: BTreeMap<Ordinal, String>,
    /// As the servers showed it before they stopped.
    #[serde(default)]
    pub member_traffic: MemberTraffic,
}

impl RestoreVolumes {
    /// The PVC on which the backup is restored first.
    #[must_use]
    pub fn staging(&self) -> String {
        format!("{}-restore-{}", self.set, self.mark)
    }

    /// The PVC for the old data of a server.
    #[must_use]
    pub fn archive(&self, ordinal: Ordinal) -> String {
        format!("{}-before-{}", ordinal.pod(&self.set), self.mark)
    }
}

/// Each can be repeated.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum FileAction {
    /// Restores the backup to the staging PVC, with a temporary server. It gets the current accounts of the server `accounts`.
    Stage {
        point: Box<RestorePoint>,
        accounts: Option<Ordinal>,
    },
    /// Creates the PVCs for the archives, and mounts each beside its data. Unless the kind of cluster is known, the files must show it.
    Reserve { is_kind_known: bool },
    /// Archives each data directory as `file`.
    Archive { file: String },
    /// Replaces each data directory that is archived as `file`. With Galera, the first member gets this state UUID, and the others none.
    Replace {
        file: String,
        state_uuid: Option<Uuid>,
    },
    /// Enables the scheduled events of the backup on one server.
    EnableEvents { ordinal: Ordinal },
    /// Deletes the staging PVC and, in an abort, those for archives.
    Release { archives: bool },
}
