//! What `pvc move` copies, and how the server then gets the copy.

use jiff::Timestamp;
use model::cluster::member_lookup::member_pod;
use model::cluster::snapshot::Snapshot;
use model::kubernetes::ContainerState;
use model::names::Ordinal;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::maintenance::ObjectEdit;

/// On the PVC that a move creates. Its value is that PVC's name.
pub const CREATED_ANNOTATION: &str = "kubectl-mariadb/created-by-move";
/// Lets `status` notice that an old manifest has taken the new PVC away. Each line is an earlier place of the data.
pub const MOVED_ANNOTATION: &str = "kubectl-mariadb/moved-from";
/// On the PVC that keeps a former volume. Its value is the PVC that had the volume.
pub const FORMER_ANNOTATION: &str = "kubectl-mariadb/former-volume-of";
/// On a PVC that the pod template named before a move. Its value is the PVC that took its place.
pub const REPLACED_ANNOTATION: &str = "kubectl-mariadb/replaced-by";
/// On a PVC with outdated files or an unused copy. A move deletes them only while their listing has this digest.
pub const DISPOSABLE_ANNOTATION: &str = "kubectl-mariadb/disposable-files";

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct VolumeMove {
    /// Tells its unfinished copy from that of another move.
    pub id: String,
    /// The server's `volumeMount` that has the data. Its volume does not exist if that is in the container.
    pub mount: Value,
    pub datadir: String,
    /// Its [`Snapshot::data_place`], and the earlier ones in further lines.
    pub old_place: String,
    /// Whether the binary log is on the moved volume, if there is one.
    pub includes_binlog: bool,
    /// The PVC that gets the copy.
    pub claim: String,
    /// `None` if the user has created it.
    pub claim_spec: Option<Value>,
    /// Whether it is a former volume of this server, whose files are replaced.
    pub replaces_files: bool,
    /// `None` if the server is stopped for the copy.
    pub running_source: Option<RunningSource>,
    /// A copy of a server that did not start need not start either.
    pub was_running: bool,
    pub switch: VolumeSwitch,
    /// The PVC that had the data, if the pod template gets another one.
    pub left_claim: Option<LeftClaim>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LeftClaim {
    pub name: String,
    /// Whether it may have other files than those of the server.
    pub is_shared: bool,
    /// Whether a move back may delete what the server's mount has there.
    pub allows_return: bool,
}

/// A server whose files may be out of reach once its pod ends.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RunningSource {
    pub pod_uid: String,
    pub restart_count: u32,
    pub was_read_only: bool,
    pub data_bytes: u64,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum VolumeSwitch {
    /// The pod template names the new PVC.
    Edit(ObjectEdit),
    /// The server's PVC keeps its name, so that no `kubectl apply` or `helm upgrade` leads back to the old files.
    Rebind {
        old: Box<Binding>,
        new: Option<Box<Binding>>,
        former_claim: String,
    },
}

/// A PVC and its volume, before the move changes either.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Binding {
    pub name: String,
    pub volume: String,
    pub reclaim_policy: String,
    /// Labels, annotations and owners that belong to the name.
    pub metadata: Value,
    /// The annotations that belong to the volume.
    pub volume_annotations: Value,
    pub spec: Value,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum MoveStep {
    Prepare,
    Copy,
    Switch(CopyWitness),
    /// Ends a copy, and lets a running server accept writes again.
    Release,
    Discard {
        has_files: bool,
    },
}

/// While this stays the same, no client has written since the copy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CopyWitness {
    /// That of the workload.
    pub generation: i64,
    /// The session that holds the global read lock of a running server.
    pub lock_session: Option<String>,
    /// For [`DISPOSABLE_ANNOTATION`]: that of the files of a stopped server.
    pub old_digest: Option<String>,
    /// That of the files on the new volume.
    pub new_digest: Option<String>,
    /// Whether the copy is not alone there.
    #[serde(default)]
    pub has_foreign_files: bool,
    /// Until this time, no other pod has had the new volume.
    pub unshared_until: Option<Timestamp>,
}

impl CopyWitness {
    /// For [`DISPOSABLE_ANNOTATION`] on the new PVC.
    #[must_use]
    pub fn disposable_digest(&self) -> Option<&str> {
        self.new_digest
            .as_deref()
            .filter(|_| !self.has_foreign_files)
    }
}

pub enum MoveResult {
    Prepared(Option<Box<Binding>>),
    Copied(CopyWitness),
    /// The server still has its old files.
    Failed(String),
    /// Another client has put the new PVC into the pod template. A server may have run on it, so its files stay.
    TakenOver(String),
    /// Another pod has had the new PVC during the copy. Any file there may be its own, so all stay.
    Shared(String),
    /// The copy was not deleted.
    Kept(String),
}

impl RunningSource {
    /// Whether the container still runs that had the data when the move began.
    #[must_use]
    pub fn is_intact(&self, snapshot: &Snapshot, member: Ordinal) -> bool {
        let pod = member_pod(snapshot, member)
            .filter(|it| it.uid == self.pod_uid && it.deletion_timestamp.is_none());
        pod.and_then(|it| snapshot.server_container_in(it))
            .is_some_and(|it| {
                it.restart_count == self.restart_count
                    && matches!(it.state, ContainerState::Running { .. })
            })
    }
}

impl VolumeMove {
    /// The PVC that the server has afterwards.
    #[must_use]
    pub(crate) fn final_claim(&self) -> &str {
        match &self.switch {
            VolumeSwitch::Edit(_) => &self.claim,
            VolumeSwitch::Rebind { old, .. } => &old.name,
        }
    }

    #[must_use]
    pub fn mount_path(&self) -> &str {
        self.mount["mountPath"].as_str().unwrap_or(&self.datadir)
    }
}
