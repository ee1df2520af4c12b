//! PVCs with everything that expansion and deletion depend on, and the contents of a data directory.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::disk::{Disk, ServerProcess, StateFile};
use super::fact::{Fact, Why};
use super::gtid::GtidState;

/// A `PersistentVolumeClaim`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Volume {
    pub name: String,
    pub uid: String,
    pub labels: BTreeMap<String, String>,
    pub deletion: Option<Timestamp>,
    /// The pod among its `ownerReferences`: the PVC is deleted with it (safety B2).
    pub deleted_with: Option<String>,
    pub phase: String,
    /// `spec.resources.requests.storage`.
    pub requested: Option<String>,
    /// `status.capacity.storage`.
    pub capacity: Option<String>,
    pub class: Option<String>,
    /// The `PersistentVolume` it is bound to.
    pub volume: Option<String>,
    /// Types of the conditions that hold: `Resizing`, `FileSystemResizePending` …
    pub conditions: Vec<String>,
    /// `status.allocatedResourceStatuses.storage`: how far an expansion is, in the words of Kubernetes.
    pub resize: Option<String>,
}

impl Volume {
    /// `policies`: by `PersistentVolume`.
    #[must_use]
    pub fn reclaim_policy(&self, policies: &Fact<BTreeMap<String, String>>) -> Fact<String> {
        match (&self.volume, policies.known()) {
            (None, _) => Fact::Unknown(Why::Failed("it has no volume".to_owned())),
            (Some(name), Ok(policies)) => policies.get(name).cloned().map_or_else(
                || Fact::Unknown(Why::Failed(format!("there is no PersistentVolume {name}"))),
                Fact::Known,
            ),
            (Some(_), Err(why)) => Fact::Unknown(why.clone()),
        }
    }

    /// Whether Kubernetes reports that it is being expanded.
    #[must_use]
    pub fn grows(&self) -> bool {
        self.conditions
            .iter()
            .any(|condition| matches!(condition.as_str(), "Resizing" | "FileSystemResizePending"))
    }

    /// Why an expansion cannot succeed any more: the storage does not support the size. After other errors, Kubernetes tries
    /// again.
    #[must_use]
    pub fn cannot_grow(&self) -> Option<&str> {
        self.resize
            .as_deref()
            .filter(|status| status.ends_with("Infeasible"))
    }
}

/// The pods that mount each PVC.
pub type Mounts = BTreeMap<String, BTreeSet<String>>;

/// The PVCs of a StatefulSet, and what their deletion or expansion depends on.
#[derive(Clone, Debug, PartialEq)]
pub struct VolumeFacts {
    pub volumes: Fact<Vec<Volume>>,
    pub mounts: Fact<Mounts>,
    /// Reclaim policies by `PersistentVolume`.
    pub reclaim: Fact<BTreeMap<String, String>>,
    /// By name. `Known(None)`: there is no such class.
    pub classes: BTreeMap<String, Fact<Option<StorageClass>>>,
    /// The size in each claim template.
    pub template_sizes: BTreeMap<String, String>,
}

impl Default for VolumeFacts {
    fn default() -> Self {
        Self {
            volumes: Fact::Unknown(Why::NotAsked),
            mounts: Fact::Unknown(Why::NotAsked),
            reclaim: Fact::Unknown(Why::NotAsked),
            classes: BTreeMap::new(),
            template_sizes: BTreeMap::new(),
        }
    }
}

/// A `StorageClass`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StorageClass {
    pub name: String,
    /// `allowVolumeExpansion`.
    pub expands: bool,
}

/// The contents of a data directory without a running server, as far as its files show them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Holds {
    /// No file at all.
    Nothing,
    /// The position at the graceful shutdown of a Galera member. `alone`: as [`Disk::was_alone`].
    At { uuid: Uuid, seqno: u64, alone: bool },
    /// The positions at the graceful shutdown of a server without Galera, by the names of its binary logs.
    Logged(BTreeMap<String, GtidState>),
    /// Why the position is unknown.
    Unknown(String),
}

impl Holds {
    /// Reads the files of a server that does not run. A seqno counts only without `gvwstate.dat` (safety A3).
    #[must_use]
    pub fn at_rest(files: &Disk) -> Self {
        if files.empty {
            return Self::Nothing;
        }
        let unknown = |why: &str| Self::Unknown(why.to_owned());
        if files.process != ServerProcess::None {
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
                Some(seqno) => Self::At {
                    uuid: state.uuid,
                    seqno,
                    alone: files.was_alone(),
                },
                None => unknown("its server did not stop cleanly: grastate.dat says seqno -1"),
            },
            StateFile::Empty => unknown("its grastate.dat is empty: a first SST never completed"),
            StateFile::Malformed { problem, .. } => {
                Self::Unknown(format!("its grastate.dat is unreadable: {problem}"))
            }
            StateFile::Absent if files.logs_in_innodb => unknown(
                "its binary log is stored in InnoDB, and no file of a stopped server shows where that ends",
            ),
            StateFile::Absent if files.logged.is_empty() => unknown(
                "it has no grastate.dat, and no binary log that was closed: its server did not stop cleanly, or logs elsewhere",
            ),
            StateFile::Absent => Self::Logged(files.logged.clone()),
        }
    }
}

impl fmt::Display for Holds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Nothing => f.write_str("empty"),
            Self::At { uuid, seqno, .. } => write!(f, "{uuid}:{seqno}"),
            Self::Logged(logs) => {
                let logs: Vec<String> = logs.values().map(ToString::to_string).collect();
                f.write_str(&logs.join("; "))
            }
            Self::Unknown(why) => f.write_str(why),
        }
    }
}
