//! PVCs with everything that expansion and deletion depend on, and the contents of a data
//! directory.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use jiff::Timestamp;
use uuid::Uuid;

use super::disk::{DataDirState, ServerProcess, StateFile};
use crate::fact::{Fact, Why};
use crate::replication::gtid::GtidState;

/// A `PersistentVolumeClaim`, with the fields that its expansion and deletion depend on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PvcDetails {
    pub name: String,
    pub uid: String,
    pub labels: BTreeMap<String, String>,
    pub deletion_timestamp: Option<Timestamp>,
    /// The pod among the PVC's `ownerReferences`. The PVC is deleted together with it (safety B2).
    pub owner_pod: Option<String>,
    pub phase: String,
    /// The size that the PVC requests (`spec.resources.requests.storage`).
    pub requested_size: Option<String>,
    /// The actual size of the PVC's volume (`status.capacity.storage`).
    pub capacity: Option<String>,
    pub storage_class: Option<String>,
    /// The `PersistentVolume` that the PVC is bound to.
    pub volume_name: Option<String>,
    /// Whether the PVC never had a volume, and names no source of data for one.
    pub is_blank: bool,
    /// The types of the conditions that are true, such as `Resizing` or `FileSystemResizePending`.
    pub conditions: Vec<String>,
    /// `status.allocatedResourceStatuses.storage`: how far an expansion is, in the words of
    /// Kubernetes.
    pub resize_status: Option<String>,
    /// If `pvc move` has left this PVC behind, the one that has the data since.
    pub successor: Option<String>,
}

impl PvcDetails {
    /// The reclaim policy of the bound volume. `policies` maps `PersistentVolume` names to their
    /// policies.
    #[must_use]
    pub fn reclaim_policy(&self, policies: &Fact<BTreeMap<String, String>>) -> Fact<String> {
        match (&self.volume_name, policies.as_result()) {
            (None, _) => Fact::Unknown(Why::Failed("it has no volume".to_owned())),
            (Some(name), Ok(policies)) => policies.get(name).cloned().map_or_else(
                || Fact::Unknown(Why::Failed(format!("there is no PersistentVolume {name}"))),
                Fact::Known,
            ),
            (Some(_), Err(why)) => Fact::Unknown(why.clone()),
        }
    }

    /// Whether Kubernetes reports that the PVC is being expanded.
    #[must_use]
    pub fn is_expanding(&self) -> bool {
        self.conditions
            .iter()
            .any(|condition| matches!(condition.as_str(), "Resizing" | "FileSystemResizePending"))
    }

    /// The PVC's resize status, if it says that the storage does not support the requested size.
    /// Only this error is final; Kubernetes retries after any other.
    #[must_use]
    pub fn infeasible_resize_status(&self) -> Option<&str> {
        self.resize_status
            .as_deref()
            .filter(|status| status.ends_with("Infeasible"))
    }
}

/// The pods that mount each PVC. If there are none: `deployment/NAME`, if its pods would.
pub type PodsByPvc = BTreeMap<String, BTreeSet<String>>;

/// What must be known to delete or expand the PVCs of a StatefulSet: the PVCs, their pods, reclaim
/// policies and StorageClasses.
#[derive(Clone, Debug, PartialEq)]
pub struct StorageDetails {
    pub pvcs: Fact<Vec<PvcDetails>>,
    pub pods_by_pvc: Fact<PodsByPvc>,
    /// The reclaim policy of each `PersistentVolume`, by name.
    pub reclaim_policies: Fact<BTreeMap<String, String>>,
    /// The volumes that are known to outlast a PVC that is being deleted, each with the name of the
    /// future PVC for which it is reserved.
    pub retained_volumes: BTreeMap<String, Option<String>>,
    /// They are read only if a PVC is missing or new.
    pub reserved_volumes: Fact<Vec<ReservedVolume>>,
    /// It is read only if the servers may leave their volumes for reserved ones.
    pub has_user_database: Fact<bool>,
    /// The StorageClasses by name. `Known(None)` if there is no such class.
    pub storage_classes: BTreeMap<String, Fact<Option<StorageClass>>>,
}

impl Default for StorageDetails {
    fn default() -> Self {
        Self {
            pvcs: Fact::Unknown(Why::NotRequested),
            pods_by_pvc: Fact::Unknown(Why::NotRequested),
            reclaim_policies: Fact::Unknown(Why::NotRequested),
            retained_volumes: BTreeMap::new(),
            reserved_volumes: Fact::Unknown(Why::NotRequested),
            has_user_database: Fact::Unknown(Why::NotRequested),
            storage_classes: BTreeMap::new(),
        }
    }
}

/// A `PersistentVolume` that only a new PVC of the name `claim` can get.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReservedVolume {
    pub name: String,
    pub claim: String,
    /// The PVC that it still refers to. That reference must be removed first.
    pub claim_uid: Option<String>,
    /// Kubernetes records it since 1.29.
    pub released_at: Option<jiff::Timestamp>,
    pub created_at: Option<jiff::Timestamp>,
    pub capacity: String,
    pub storage_class: String,
    pub access_modes: Vec<String>,
}

impl ReservedVolume {
    #[must_use]
    pub const fn is_released(&self) -> bool {
        self.claim_uid.is_some()
    }
}

/// A Kubernetes `StorageClass`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StorageClass {
    pub name: String,
    /// Whether PVCs of this class can be expanded (`allowVolumeExpansion`).
    pub allows_expansion: bool,
    /// Whether its parameter `shared` is `yes`.
    pub is_shared: bool,
}

/// The contents of a data directory without a running server, as far as its files show them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StoredData {
    /// No file at all.
    Empty,
    /// A Galera member shut down gracefully at this position. `was_sole_member` is the result of
    /// [`DataDirState::was_sole_member`].
    StoppedAtGaleraPosition {
        uuid: Uuid,
        seqno: u64,
        was_sole_member: bool,
    },
    /// A server without Galera shut down gracefully. The map has the last position of each binary
    /// log, by log name.
    StoppedAtBinlogPosition(BTreeMap<String, GtidState>),
    /// The position is unknown; the text is the reason.
    Unknown(String),
}

impl StoredData {
    /// Determines what a stopped server's data directory contains. The seqno in `grastate.dat` is
    /// trusted only if there is no `gvwstate.dat` (safety A3).
    #[must_use]
    pub fn from_stopped_server(files: &DataDirState) -> Self {
        if files.is_empty {
            return Self::Empty;
        }

        let unknown = |why: &str| Self::Unknown(why.to_owned());
        if files.process != ServerProcess::NotRunning {
            return unknown("a server runs on it");
        }

        match &files.grastate {
            StateFile::Parsed(state) if state.uuid.is_nil() => {
                unknown("its grastate.dat has a zero UUID, so its data cannot be compared")
            }
            StateFile::Parsed(_) if files.gvwstate != StateFile::Absent => {
                unknown("its server did not stop cleanly: gvwstate.dat is still there")
            }
            StateFile::Parsed(state) => match state.seqno {
                Some(seqno) => Self::StoppedAtGaleraPosition {
                    uuid: state.uuid,
                    seqno,
                    was_sole_member: files.was_sole_member(),
                },
                None => unknown("its server did not stop cleanly: grastate.dat says seqno -1"),
            },
            StateFile::Empty => unknown("its grastate.dat is empty: a first SST never completed"),
            StateFile::Malformed { problem, .. } => {
                Self::Unknown(format!("its grastate.dat is unreadable: {problem}"))
            }
            StateFile::Absent if files.has_innodb_binlog => unknown(
                "its binary log is stored in InnoDB, and no file of a stopped server shows where that ends",
            ),
            StateFile::Absent if files.binlog_states.is_empty() => unknown(
                "it has no grastate.dat, and no binary log that was closed: its server did not stop cleanly, or logs elsewhere",
            ),
            StateFile::Absent => Self::StoppedAtBinlogPosition(files.binlog_states.clone()),
        }
    }
}

impl fmt::Display for StoredData {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Empty => f.write_str("empty"),
            Self::StoppedAtGaleraPosition { uuid, seqno, .. } => write!(f, "{uuid}:{seqno}"),
            Self::StoppedAtBinlogPosition(logs) if logs.values().all(GtidState::is_empty) => {
                f.write_str("no logged transaction")
            }
            Self::StoppedAtBinlogPosition(logs) => {
                let logs: Vec<String> = logs.values().map(ToString::to_string).collect();
                f.write_str(&logs.join("; "))
            }
            Self::Unknown(why) => f.write_str(why),
        }
    }
}
