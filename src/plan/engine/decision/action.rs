//! The actions that the steps of an operation carry out, and the properties of each kind of action.

mod properties;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use diagnose::manager::rollout::RolloutSettings;
use diagnose::manifests::helper::GrastateChange;
use model::backup::BackupFileInfo;
use model::cluster::settings::VariableValue;
use model::kubernetes::RoleLabel;
use model::kubernetes::ordinal_range::OrdinalRange;
use model::kubernetes::revision::Revision;
use model::names::{Ordinal, Target};
use model::operator::OperatorControls;
use model::replication::gtid::GtidList;
use model::volumes::quantity::Quantity;

use diagnose::galera::stop_record::{BootstrapNode, ClusterStopRecord};

use crate::engine::decision::maintenance::{Maintenance, ObjectEdit};
use crate::engine::decision::passwords::{AccountChange, PasswordWork};
use crate::engine::decision::physical_restore::{PhysicalRestoreAction, RestoreVolumes};
use crate::engine::decision::staged_restore::RestoreStep;
pub use properties::RequiredSnapshots;

/// The move of the primary role from one server to another, in a switchover or a failover.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PrimaryMove {
    pub from: Ordinal,
    pub to: Ordinal,
    /// The names of the Services that select only the primary's pod. They are changed to select the
    /// new primary.
    #[serde(rename = "services")]
    pub primary_service_names: Vec<String>,
    /// The label that marks the primary's pod. It moves together with the Services.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "label")]
    pub role_label: Option<RoleLabel>,
    /// Whether the promotion of the new primary has begun. A promotion is irreversible (safety F6).
    #[serde(default)]
    #[serde(rename = "promoting")]
    pub has_begun_promotion: bool,
    /// Replicas whose server was not running when the move began.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    #[serde(rename = "away")]
    pub down_replicas: BTreeSet<Ordinal>,
    /// The servers that cannot replicate from the new primary and are left unchanged,
    /// each with the reason.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[serde(rename = "detached")]
    pub unattachable_replicas_with_reasons: Vec<(Ordinal, String)>,
    /// In a failover: the replicas that have received transactions that the new primary lacks, or
    /// that do not respond and may have. The user has accepted the loss of those transactions.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    #[serde(rename = "forfeited")]
    pub replicas_with_accepted_loss: BTreeSet<Ordinal>,
    /// The semi-synchronous replication settings that the new primary gets: those of the old one,
    /// or its own after a failover. `None` if it is not to be enabled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "semiSync")]
    pub semi_sync_to_copy: Option<SemiSyncWaitSettings>,
    /// Whether the move suspends mariadb-operator, and hands the result back to it. A failover does
    /// that around its move.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub suspends_operator: bool,
}

/// The settings of semi-synchronous replication that control how a primary waits for a replica's
/// acknowledgement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SemiSyncWaitSettings {
    pub timeout_ms: u64,
    #[serde(rename = "afterSync")]
    pub is_wait_point_after_sync: bool,
}

/// Whether a failover goes on if the user may not keep its old primary stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum HoldNeed {
    /// The clients still use the address of that server.
    Required,
    IfPermitted,
}

/// One unit of work in an operation: a change to the cluster or the journal, or a read of volumes
/// by helper pods. An operation writes only through actions.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum Action {
    /// Sets `replicas` and `ordinals.start` of the workload whose members these are. The members of a
    /// held rollout keep their revisions.
    #[serde(rename = "range")]
    SetOrdinalRange {
        from: OrdinalRange,
        to: OrdinalRange,
    },
    /// Sets `persistentVolumeClaimRetentionPolicy.whenScaled`.
    #[serde(rename = "whenScaled")]
    SetPvcRetentionWhenScaled {
        #[serde(rename = "delete")]
        deletes_pvcs: bool,
    },
    /// The same for another StatefulSet of the cluster.
    SetPeerPvcRetention {
        stateful_set: String,
        deletes_pvcs: bool,
    },
    /// Reads the state files of stopped members with helper pods.
    #[serde(rename = "inspect")]
    ReadStateFiles { ordinals: Vec<Ordinal> },
    /// Records in the journal how the cluster was stopped.
    #[serde(rename = "record")]
    RecordStop {
        #[serde(rename = "stopped")]
        stop_record: Box<ClusterStopRecord>,
    },
    /// Removes the saved details of the last `stop` from the journal, because the cluster is
    /// running again.
    #[serde(rename = "forget")]
    RemoveStopRecord,
    /// Deletes pods of the StatefulSet, each only if it is still the pod that was observed (safety
    /// B1).
    DeletePods { ordinals: Vec<Ordinal> },
    /// Reads the data directories of stopped members in full detail, using helper pods.
    #[serde(rename = "read")]
    ReadDataDirectories { ordinals: Vec<Ordinal> },
    /// Reads the volumes of other StatefulSets of the same Galera cluster (safety A11).
    #[serde(rename = "readOutside")]
    ReadOtherStatefulSetVolumes {
        #[serde(rename = "sets")]
        stateful_sets: Vec<Target>,
    },
    /// Recovers the Galera position (`--wsrep-recover`) from each of the given data directories
    /// (safety A4).
    #[serde(rename = "recover")]
    RecoverPositions { datadirs: BTreeMap<Ordinal, String> },
    /// Records the bootstrap node and the state UUID in the journal.
    #[serde(rename = "elect")]
    RecordBootstrapNode {
        #[serde(rename = "founder")]
        bootstrap_node: BootstrapNode,
    },
    /// Changes `grastate.dat` of a stopped member (safety A5).
    #[serde(rename = "write")]
    WriteGrastate {
        ordinal: Ordinal,
        datadir: String,
        change: GrastateChange,
    },
    /// Removes the option file with which mariadb-operator bootstraps a member.
    RemoveBootstrapFile { ordinal: Ordinal, path: String },
    /// Writes a `gvwstate.dat` that names only the bootstrap node.
    #[serde(rename = "form")]
    WriteGvwstate {
        #[serde(rename = "founder")]
        bootstrap_node: BootstrapNode,
        datadir: String,
    },
    /// Closes each client connection to a server after its transaction, and all remaining ones
    /// after `timeout_seconds`.
    #[serde(rename = "drain")]
    DrainConnections {
        ordinal: Ordinal,
        #[serde(rename = "seconds")]
        timeout_seconds: u64,
    },
    /// Creates the bootstrap pod on the volume of `ordinal` (safety A6). This is a temporary pod
    /// that the StatefulSet does not own. If `blocks_service_traffic` is set, no Service sends
    /// clients to it.
    #[serde(rename = "bootstrap")]
    CreateBootstrapPod {
        ordinal: Ordinal,
        #[serde(default)]
        #[serde(rename = "holds")]
        blocks_service_traffic: bool,
        /// The ordinal whose host name the bootstrap pod takes. `None`: it uses its own.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[serde(rename = "host")]
        host_name_ordinal: Option<Ordinal>,
    },
    /// Deletes a bootstrap pod that failed to start, so that it can be retried under another
    /// member's host name. The journal records that the next bootstrap pod for `ordinal` uses the
    /// host name of `host_name_ordinal`.
    #[serde(rename = "borrowHost")]
    ChangeBootstrapHostName {
        ordinal: Ordinal,
        #[serde(rename = "host")]
        host_name_ordinal: Ordinal,
    },
    /// Pauses the operation until the user has checked the data of the bootstrap node and resumes
    /// it (safety A10).
    #[serde(rename = "hold")]
    PauseForDataCheck { ordinal: Ordinal },
    /// Deletes the bootstrap pod, whose server shuts down gracefully.
    #[serde(rename = "endBootstrap")]
    DeleteBootstrapPod { ordinal: Ordinal },
    /// Discards the choice of bootstrap node and the data on which it was based. The operation then
    /// continues as a new recovery (safety A8). If `bootstrap_pod_to_delete` is set, the bootstrap
    /// pod of that ordinal is deleted first.
    #[serde(rename = "beginAgain")]
    DiscardElection {
        #[serde(rename = "ended")]
        bootstrap_pod_to_delete: Option<Ordinal>,
    },
    /// Removes the Galera position from a data directory, so that the member takes an SST at its
    /// next start. This works even while a server runs on the directory (safety B10). `pod_uid`
    /// identifies the member's current pod, if it has one.
    #[serde(rename = "reset")]
    InvalidateGaleraPosition {
        ordinal: Ordinal,
        datadir: String,
        #[serde(rename = "pod")]
        pod_uid: Option<String>,
    },
    /// Deletes a PVC, but only if it still has the observed uid.
    #[serde(rename = "deleteClaim")]
    DeletePvc { name: String, uid: String },
    /// Changes the requested size of a PVC to `to`, provided that it is still `from`.
    #[serde(rename = "expandClaim")]
    ExpandPvc {
        name: String,
        uid: String,
        from: String,
        to: String,
    },
    /// Reads the leftover volumes of ordinals that are not members, as far as helper pods can read
    /// them.
    #[serde(rename = "readVolumes")]
    ReadLeftoverVolumes { ordinals: Vec<Ordinal> },
    /// Creates the PVCs of a new ordinal, with the same sizes as those of `size_source_ordinal`.
    /// `operation_id` identifies the operation that creates them.
    #[serde(rename = "claim")]
    CreatePvcs {
        ordinal: Ordinal,
        #[serde(rename = "like")]
        size_source_ordinal: Ordinal,
        #[serde(rename = "mark")]
        operation_id: String,
    },
    /// Fills the empty volume of a new replica with a copy of the data and replication settings of
    /// `donor`.
    #[serde(rename = "seed")]
    SeedVolume {
        ordinal: Ordinal,
        donor: Ordinal,
        datadir: String,
    },
    /// Changes the settings that limit what mariadb-operator may do to the cluster (safety F4).
    #[serde(rename = "steer")]
    SetOperatorSettings {
        from: OperatorControls,
        to: OperatorControls,
    },
    /// Sets `safe_to_bootstrap` to 0 in the `grastate.dat` of a running member.
    #[serde(rename = "unflag")]
    ClearSafeToBootstrap { ordinal: Ordinal, datadir: String },
    /// Tests how the pod of `ordinal` starts, by running its entrypoint in a helper pod without its
    /// data. Also reads the files of `ordinals_to_read` with helper pods, while their servers keep
    /// running.
    #[serde(rename = "tryStart")]
    TestPodStartup {
        ordinal: Ordinal,
        datadir: String,
        #[serde(rename = "reads")]
        ordinals_to_read: Vec<Ordinal>,
    },
    /// Starts an image in a pod without any volume, and asks its server for its version.
    #[serde(rename = "try")]
    TestImage {
        image: String,
        /// The path of the Galera library that the image must contain. `None`: no library is
        /// required.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[serde(rename = "provider")]
        galera_library_path: Option<String>,
    },
    /// Sets the pod template's image and the rollout partition in a single change. If
    /// `template_revision` is set, the rollout is meant to continue with that revision of the pod
    /// template.
    #[serde(rename = "rollout")]
    SetImageAndPartition {
        from: RolloutSettings,
        to: RolloutSettings,
        #[serde(rename = "revision")]
        template_revision: Option<String>,
    },
    /// Gives a StatefulSet without pods the template of this revision, which thereby becomes its
    /// current one. The next [`Self::SetOrdinalRange`] brings the newer template back.
    RestoreCurrentRevision { revision: Revision },
    /// Evicts a pod through the Eviction API. A PodDisruptionBudget may refuse the eviction (safety
    /// B9).
    #[serde(rename = "evict")]
    EvictPod { ordinal: Ordinal },
    /// Restarts a Deployment as `kubectl rollout restart` does, but with the strategy `Recreate`.
    RecreatePod,
    /// Sets `spec.strategy` of a Deployment.
    SetDeploymentStrategy { strategy: serde_json::Value },
    /// Makes a server read-only. The old primary of a switchover also gets the write lock, which
    /// stops the accounts that `read_only` does not.
    #[serde(rename = "close")]
    MakeReadOnly { ordinal: Ordinal },
    /// Moves the scheduled events of a former primary to `primary`, and ends its write lock once no
    /// client comes there to write.
    ReleaseWriteLock { ordinal: Ordinal, primary: Ordinal },
    /// Upgrades a server's system tables to the MariaDB version that the server runs.
    #[serde(rename = "convert")]
    UpgradeSystemTables { ordinal: Ordinal },
    /// Makes a primary writable again.
    #[serde(rename = "open")]
    MakeWritable { ordinal: Ordinal },
    /// Begins a switchover or failover by recording in the journal which server is to replace the
    /// primary. First checks that the replication account is known.
    #[serde(rename = "handOver")]
    BeginPrimaryMove {
        #[serde(rename = "handover")]
        primary_move: PrimaryMove,
    },
    /// Moves the scheduled events of `from` to the new primary, gives replicas the source that their
    /// pod template names, and records in the journal that the switchover has ended.
    #[serde(rename = "handedOver")]
    FinishPrimaryMove {
        ordinal: Ordinal,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        from: Option<Ordinal>,
    },
    /// Makes these servers replicate from `source`.
    #[serde(rename = "follow")]
    RepointReplicas {
        ordinals: Vec<Ordinal>,
        source: Ordinal,
    },
    /// Changes Services that select the pod `from` to select the pod `to`, and moves the role label
    /// with them.
    #[serde(rename = "lead")]
    RepointServices {
        services: Vec<String>,
        from: Ordinal,
        to: Ordinal,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[serde(rename = "label")]
        role_label: Option<RoleLabel>,
    },
    /// Lets a Service select another Galera member for a while. Without the permission, it does nothing.
    RouteClients {
        service: String,
        from: Ordinal,
        to: Ordinal,
    },
    /// Adds labels to a pod.
    #[serde(rename = "label")]
    AddPodLabels {
        ordinal: Ordinal,
        labels: BTreeMap<String, String>,
    },
    /// Makes a replica apply its relay log, and waits a few seconds for it to finish.
    #[serde(rename = "apply")]
    ApplyRelayLog { ordinal: Ordinal },
    /// Promotes a replica to primary: ends its replication and makes it writable.
    #[serde(rename = "promote")]
    PromoteReplica {
        ordinal: Ordinal,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[serde(rename = "semiSync")]
        semi_sync_to_apply: Option<SemiSyncWaitSettings>,
    },
    /// Deletes the pod of a server that does not respond, with a grace period of 1 s, and waits
    /// until that server has ended.
    #[serde(rename = "fence")]
    FencePod {
        ordinal: Ordinal,
        /// Set if a finalizer then keeps the server stopped, also beyond the operation.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        hold: Option<HoldNeed>,
    },
    /// Copies the data of `donor` to a replica's volume, next to the replica's own data.
    #[serde(rename = "copy")]
    CopyFromDonor {
        ordinal: Ordinal,
        donor: Ordinal,
        datadir: String,
        #[serde(rename = "mark")]
        copy_id: String,
    },
    /// Replaces the data of a stopped replica with the copy that [`Self::CopyFromDonor`] made.
    #[serde(rename = "place")]
    ReplaceDataWithCopy {
        ordinal: Ordinal,
        datadir: String,
        #[serde(rename = "mark")]
        copy_id: String,
    },
    /// Deletes the copy that [`Self::CopyFromDonor`] made.
    #[serde(rename = "discard")]
    DiscardDonorCopy { ordinal: Ordinal, datadir: String },
    /// Deletes the databases and logs of a held Galera member, so that it starts as a new one.
    EraseData { ordinal: Ordinal, datadir: String },
    /// Stops a pod's server, and keeps the Pod object in place with a finalizer so that the
    /// StatefulSet cannot create a replacement.
    #[serde(rename = "park")]
    StopServerAndHoldPod { ordinal: Ordinal },
    /// Removes the finalizer that [`Self::StopServerAndHoldPod`] added, so that the StatefulSet
    /// creates a new pod. A failed primary first gets the file that makes it start read-only.
    #[serde(rename = "unpark")]
    ReleaseHeldPod { ordinal: Ordinal },
    /// Sets how long a primary waits for the acknowledgement of a replica
    /// (`rpl_semi_sync_master_timeout`). Only stored journals have it.
    #[serde(rename = "acknowledge")]
    SetSemiSyncTimeout { ordinal: Ordinal, milliseconds: u64 },
    /// Sets the quorum weight (`pc.weight`) of a running Galera member.
    #[serde(rename = "setWeight")]
    SetQuorumWeight { ordinal: Ordinal, weight: u32 },
    /// Sets `wsrep_desync` of a Galera member. While it is on, the member is not chosen as a donor.
    SetDesync { ordinal: Ordinal, is_desynced: bool },
    /// Lets Galera members prefer these donors at their next start, or ends that if there are none.
    PreferDonors { donors: BTreeSet<Ordinal> },
    /// Makes these servers read-only or writable.
    #[serde(rename = "seal")]
    SetReadOnly {
        ordinals: Vec<Ordinal>,
        read_only: bool,
    },
    /// Dumps databases of a server to a local file.
    #[serde(rename = "save")]
    DumpDatabases {
        ordinal: Ordinal,
        databases: Vec<String>,
        file: String,
    },
    /// Loads a dump from a local file, which replaces the contents of `databases`.
    /// `databases_to_drop` are dropped first.
    #[serde(rename = "load")]
    LoadDump {
        ordinal: Ordinal,
        file: String,
        #[serde(rename = "dump")]
        dump_file_info: Option<BackupFileInfo>,
        databases: Vec<String>,
        #[serde(rename = "drops")]
        databases_to_drop: Vec<String>,
    },
    /// Runs one step of a staged restore on the server `ordinal`. A staged restore loads the dump
    /// into temporary databases before it replaces any table.
    #[serde(rename = "restore")]
    StagedRestoreStep { ordinal: Ordinal, step: RestoreStep },
    /// Runs one step of a physical restore.
    #[serde(rename = "files")]
    PhysicalRestoreStep {
        volumes: Box<RestoreVolumes>,
        action: PhysicalRestoreAction,
    },
    /// Asks mariadb-operator to point the Services of a Galera cluster to another member.
    #[serde(rename = "movePrimary")]
    RequestOperatorSwitchover { to: Ordinal },
    /// Asks mariadb-operator to change the number of replicas. If this cancels a failed scale-out,
    /// `scale_out_failure_reason` says why it failed.
    #[serde(rename = "replicas")]
    SetOperatorReplicaCount {
        from: u32,
        to: u32,
        #[serde(rename = "failed")]
        scale_out_failure_reason: Option<String>,
    },
    /// Names the primary in the spec and the status of the `MariaDB` object, so that the suspended
    /// mariadb-operator adopts it without a switchover.
    RecordOperatorPrimary { ordinal: Ordinal },
    /// Deletes the binary logs of a replica that was the primary.
    ResetBinaryLog { ordinal: Ordinal },
    /// Gives the binary log of a primary a transaction that changes nothing.
    LogEmptyTransaction { ordinal: Ordinal },
    /// Stops the replication of a server, and sets its `gtid_slave_pos`. Without a position, the
    /// server forgets its source, too.
    SetReplicaPosition {
        ordinal: Ordinal,
        position: Option<GtidList>,
    },
    /// Empties the binary log of a rebuilt replica, if only its `postStart` hook has written there.
    DiscardSetupStatements { ordinal: Ordinal },
    /// Creates the pod of a member, which the StatefulSet then adopts.
    CreateMemberPod { ordinal: Ordinal },
    /// Creates a replication account on the primary and saves it there, unless one is saved.
    ProvideReplicationAccount { primary: Ordinal },
    /// Raises the size of the volumes in the `MariaDB` object, and waits until mariadb-operator has
    /// recreated the StatefulSet.
    SetOperatorStorageSize { size: Quantity },
    /// Works on a member whose server is held. `node` is where its pod ran.
    Maintain {
        ordinal: Ordinal,
        node: Option<String>,
        work: Box<Maintenance>,
    },
    ChangePasswords {
        accounts: Box<AccountChange>,
        work: PasswordWork,
    },
    /// Repairs a table of a running server, without writing to its binary log.
    RepairTable {
        ordinal: Ordinal,
        database: String,
        table: String,
    },
    /// Runs `SET GLOBAL` on a server, and reads the values back.
    SetVariables {
        ordinal: Ordinal,
        values: Vec<VariableValue>,
    },
    /// Compares the variables of the servers with these values.
    CheckVariables {
        values: BTreeMap<Ordinal, Vec<VariableValue>>,
    },
    /// Edits an object of the workload of `ordinal`. A hold is an update strategy that keeps
    /// Kubernetes or mariadb-operator from replacing pods during the operation.
    EditObject {
        ordinal: Ordinal,
        edit: Box<ObjectEdit>,
        is_hold: bool,
    },
}
