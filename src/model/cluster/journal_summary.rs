//! The part of the journal that `status` reads: an unfinished operation, a stop, the last backup.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::backup::LastBackup;
use crate::replication::gtid::GtidList;
use crate::replication::log_event::LogPosition;

/// The label, as `(key, value)`, on every ConfigMap that holds an operation journal.
pub const JOURNAL_LABEL: (&str, &str) = ("app.kubernetes.io/managed-by", "kubectl-mariadb");

/// The part of a cluster's journal that `status` reads.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct JournalSummary {
    #[serde(rename = "unfinished")]
    pub unfinished_operation: Option<UnfinishedOperation>,
    /// When and by whom the cluster was stopped with the `stop` command. `None` if it was not.
    #[serde(rename = "stopped")]
    pub stop_record: Option<StopRecord>,
    /// The last backup that this program made of the cluster. It may be from an earlier StatefulSet
    /// of the same name.
    #[serde(rename = "backup")]
    pub last_backup: Option<LastBackup>,
    /// When a temporary server has last restored a backup of the cluster, and read all its tables.
    #[serde(skip)]
    pub backup_tested_at: Option<Timestamp>,
    /// Whether the unfinished operation is a restore that has begun to load in place.
    #[serde(skip)]
    pub is_overwriting_databases: bool,
    /// Whether it is a restore in the middle of its swap.
    #[serde(skip)]
    pub is_swapping_tables: bool,
    #[serde(skip)]
    pub gitops_pauses: Vec<GitOpsPauseSummary>,
    #[serde(skip)]
    pub move_record: Option<MoveRecord>,
    #[serde(skip)]
    pub open_move: Option<OpenMove>,
    /// When the last `config set` has ended.
    #[serde(skip)]
    pub settings_changed_at: Option<Timestamp>,
}

/// That `copy --final` has moved the data of a workload to another cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MoveRecord {
    /// A later workload of the same name has not moved.
    pub workload_uid: String,
    pub at: Timestamp,
    pub namespace: String,
    pub name: String,
    /// The new cluster as its user knew it, such as `shop/db in context prod`.
    pub description: String,
    pub is_in_same_context: bool,
}

/// A move whose target is catching up with its source. The journals of both have this record.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct OpenMove {
    pub source: MoveSide,
    pub target: MoveSide,
    /// The context of the source, if it is not that of the target.
    pub source_context: Option<String>,
    /// The arguments of `copy`, without `--final` and `--catch-up`.
    pub arguments: Vec<String>,
    /// Whether the last command was to switch, and not only to catch up.
    pub is_final: bool,
    pub started_at: Timestamp,
    /// When the target last had all changes, and their end. It may have later ones, too.
    pub level: Option<(Timestamp, LogPosition)>,
    /// The databases that are moved, each with what the target has had under its name.
    pub databases: BTreeMap<String, EarlierDatabase>,
    /// The accounts that the move has created on the target.
    pub accounts: BTreeSet<String>,
    /// A `REVOKE` for each grant that the move gives to the other accounts of the target.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub revocations: BTreeSet<String>,
    /// The `binlog_format` that the source gets back, if the move has made it log rows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub earlier_log_format: Option<String>,
    /// Whether the target has not loaded the move's dump yet. The tables that it has are its own then.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub awaits_load: bool,
    /// Whether clients may write to the target. Only the Services and the stop of the source are left.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_complete: bool,
    /// The commands that switch the clients of a complete move. They are only shown.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub client_commands: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MoveSide {
    pub workload_uid: String,
    pub namespace: String,
    pub name: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum EarlierDatabase {
    Absent,
    Empty {
        collation: String,
    },
    /// No abort touches it: only the move's load has saved its objects, if that has run.
    Used,
}

impl std::fmt::Display for MoveSide {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}/{}", self.namespace, self.name)
    }
}

impl OpenMove {
    /// A later workload of the same name has no part in it.
    #[must_use]
    pub fn concerns(&self, workload_uid: &str) -> bool {
        self.source.workload_uid == workload_uid || self.target.workload_uid == workload_uid
    }

    /// The time since which the source must keep its binary logs.
    #[must_use]
    pub fn needs_logs_since(&self) -> Timestamp {
        self.level.as_ref().map_or(self.started_at, |it| it.0)
    }
}

/// What a command has printed when its operation ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "testing", derive(schemars::JsonSchema))]
pub struct OperationResult {
    /// The name of the command, such as `restore`.
    pub operation: String,
    #[cfg_attr(feature = "testing", schemars(with = "String"))]
    pub ended: Timestamp,
    pub message: String,
    pub notes: Vec<String>,
    /// The commands that it has suggested.
    pub next: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GitOpsPauseSummary {
    /// The workload whose journal has the pause.
    pub workload: String,
    pub owners: Vec<String>,
    pub paused_at: Timestamp,
    /// Whether the pods are held until a sync has been checked.
    pub holds_pods: bool,
}

impl JournalSummary {
    /// Adds what the journal of a peer StatefulSet says about the whole cluster.
    #[must_use]
    pub fn join_peer(self, peer: Self) -> Self {
        let backups = self.last_backup.into_iter().chain(peer.last_backup);
        Self {
            unfinished_operation: self.unfinished_operation.or(peer.unfinished_operation),
            stop_record: self.stop_record,
            move_record: self.move_record.or(peer.move_record),
            open_move: self.open_move.or(peer.open_move),
            settings_changed_at: self.settings_changed_at.max(peer.settings_changed_at),
            is_overwriting_databases: self.is_overwriting_databases
                || peer.is_overwriting_databases,
            is_swapping_tables: self.is_swapping_tables || peer.is_swapping_tables,
            gitops_pauses: [self.gitops_pauses, peer.gitops_pauses].concat(),
            backup_tested_at: self.backup_tested_at.max(peer.backup_tested_at),
            last_backup: backups.max_by_key(|backup| backup.as_of),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct UnfinishedOperation {
    /// The operation's name in the journal, such as `stop` or `recover`.
    #[serde(rename = "goal")]
    pub name: String,
    #[serde(rename = "started")]
    pub started_at: Timestamp,
    /// The last heartbeat of the client that runs the operation, by that client's clock.
    #[serde(rename = "renewed")]
    pub last_heartbeat_at: Timestamp,
    /// The client that runs the operation, if any.
    #[serde(rename = "holder")]
    pub executing_client: Option<ClientIdentity>,
}

impl UnfinishedOperation {
    #[must_use]
    pub fn is_running(&self, now: Timestamp) -> bool {
        self.executing_client.is_some() && is_heartbeat_recent(self.last_heartbeat_at, now)
    }
}

/// Whether the client of an operation seems to be alive. This compares two clocks, so it only chooses
/// words and suggestions, and never permits a takeover (safety E1).
#[must_use]
pub fn is_heartbeat_recent(heartbeat_at: Timestamp, now: Timestamp) -> bool {
    const HEARTBEAT_TIMEOUT_SECS: i64 = 60;
    now.duration_since(heartbeat_at).as_secs() < HEARTBEAT_TIMEOUT_SECS
}

/// Identifies a client of this program, as `user@host`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ClientIdentity {
    #[serde(rename = "who")]
    pub user_at_host: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StopRecord {
    #[serde(rename = "at")]
    pub stopped_at: Timestamp,
    #[serde(rename = "by")]
    pub stopped_by: String,
}

/// The volumes of replicas that had no data of their own when `scale` removed them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RemovedReplicas {
    /// The generation of the StatefulSet afterwards. While it lasts, no pod has used the volumes.
    pub generation: i64,
    /// The primary's position when the pods were gone. They have replicated nothing beyond it.
    pub position: GtidList,
    pub pvc_uids: Vec<String>,
}

/// What the journal of one StatefulSet records about its peers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecordedPeers {
    /// The peers of an unfinished operation or of a promotion. Both interrupt replication, so the
    /// servers may not show that they belong together.
    pub names: BTreeSet<String>,
    /// When the journal's last promotion began.
    pub promoted_at: Option<Timestamp>,
}

/// The name of the ConfigMap that holds the journal of a StatefulSet.
#[must_use]
pub fn journal_name(set: &str) -> String {
    format!("kubectl-mariadb.{set}")
}

/// How far a stored operation has come with a restore. `backup.sh` looks for `"loading":true`, too.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct RestoreProgress {
    task: RestoreTask,
    /// Where journal formats 1 and 2 have the task.
    memo: RestoreTask,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct RestoreTask {
    restoring: Option<RestoreFlags>,
    staging: Option<RestoreFlags>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct RestoreFlags {
    loading: bool,
    swapping: bool,
}

impl RestoreProgress {
    #[must_use]
    pub fn is_loading_in_place(&self) -> bool {
        let restore = self
            .task
            .restoring
            .as_ref()
            .or(self.memo.restoring.as_ref());
        restore.is_some_and(|it| it.loading)
    }

    #[must_use]
    pub fn is_swapping_tables(&self) -> bool {
        let restore = self.task.staging.as_ref().or(self.memo.staging.as_ref());
        restore.is_some_and(|it| it.swapping)
    }
}

impl super::snapshot::Snapshot {
    /// Where `copy --final` has moved the data of this cluster, if it has.
    #[must_use]
    pub fn move_record(&self) -> Option<&MoveRecord> {
        self.objects.journal_summary.known()?.move_record.as_ref()
    }

    /// The unfinished move of which this cluster is the source or the target.
    #[must_use]
    pub fn open_move(&self) -> Option<&OpenMove> {
        self.objects.journal_summary.known()?.open_move.as_ref()
    }

    /// The unfinished move of which this cluster is the source.
    #[must_use]
    pub fn outgoing_move(&self) -> Option<&OpenMove> {
        let is_source = |open: &&OpenMove| {
            self.workloads()
                .any(|it| it.uid == open.source.workload_uid)
        };
        self.open_move().filter(is_source)
    }
}
