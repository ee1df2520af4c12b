//! The actions that the steps of an operation carry out, and the properties of each kind of action.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::decide::helper::GrastateChange;
use crate::decide::manager::rollout::RolloutSettings;
use crate::decide::operation::plan::staged_restore::RestoreStep;
use crate::model::backup::BackupFileInfo;
use crate::model::kubernetes::RoleLabel;
use crate::model::names::{Ordinal, Target};
use crate::model::operator::OperatorControls;
use crate::model::ordinal_range::OrdinalRange;

use crate::decide::operation::plan::physical_restore::{PhysicalRestoreAction, RestoreVolumes};
use crate::decide::stop_record::{BootstrapNode, ClusterStopRecord};

/// The move of the primary role from one server to another, in a switchover or a failover.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PrimaryMove {
    pub from: Ordinal,
    pub to: Ordinal,
    /// The Services that select only the primary, and will select the new one.
    pub services: Vec<String>,
    /// The label that marks the primary's pod. It moves together with the Services.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "label")]
    pub role_label: Option<RoleLabel>,
    /// The promotion has begun, which is irreversible (safety F6).
    #[serde(default)]
    #[serde(rename = "promoting")]
    pub has_begun_promotion: bool,
    /// Replicas whose server was not running when the move began.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    #[serde(rename = "away")]
    pub absent_replicas: BTreeSet<Ordinal>,
    /// In a failover: the replicas that cannot replicate from the new primary and are left
    /// unchanged, each with the reason.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[serde(rename = "detached")]
    pub detached_replicas: Vec<(Ordinal, String)>,
    /// In a failover: the user has accepted the loss of the transactions that only these replicas
    /// have received.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    #[serde(rename = "forfeited")]
    pub forfeited_replicas: BTreeSet<Ordinal>,
    /// The old primary's semi-synchronous replication settings, if the new primary does not have it
    /// enabled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub semi_sync: Option<SemiSyncWait>,
}

/// How a primary waits for the acknowledgement of a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SemiSyncWait {
    pub timeout_ms: u64,
    #[serde(rename = "afterSync")]
    pub waits_after_sync: bool,
}

/// One change to the cluster or the journal, or one read by helper pods. Every write of an
/// operation is an `Action`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum Action {
    /// Sets `replicas` and `ordinals.start` of the StatefulSet.
    #[serde(rename = "range")]
    SetOrdinalRange {
        from: OrdinalRange,
        to: OrdinalRange,
    },
    /// Sets `persistentVolumeClaimRetentionPolicy.whenScaled`.
    #[serde(rename = "whenScaled")]
    SetWhenScaled {
        #[serde(rename = "delete")]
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
    /// Removes the record of the stop, because the cluster is running again.
    #[serde(rename = "forget")]
    RemoveStopRecord,
    /// Deletes pods of the StatefulSet, each only if it is still the pod that was observed (safety
    /// B1).
    DeletePods { ordinals: Vec<Ordinal> },
    /// Reads all facts about the data directories of stopped members with helper pods.
    #[serde(rename = "read")]
    ReadDataDirectories { ordinals: Vec<Ordinal> },
    /// Reads the volumes of other StatefulSets of the same Galera cluster (safety A11).
    #[serde(rename = "readOutside")]
    ReadOutsideVolumes { sets: Vec<Target> },
    /// Runs position recovery in these data directories (safety A4).
    #[serde(rename = "recover")]
    RecoverPositions { datadirs: BTreeMap<Ordinal, String> },
    /// Records the bootstrap node and the state UUID in the journal.
    #[serde(rename = "elect")]
    ElectBootstrapNode {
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
    /// Creates the bootstrap pod, which runs outside of the StatefulSet on the volume of `ordinal`
    /// (safety A6). With `holds_traffic`, no Service sends clients to it.
    #[serde(rename = "bootstrap")]
    CreateBootstrapPod {
        ordinal: Ordinal,
        #[serde(default)]
        #[serde(rename = "holds")]
        holds_traffic: bool,
        /// The ordinal whose host name the bootstrap pod takes. `None`: it uses its own.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[serde(rename = "host")]
        borrowed_host: Option<Ordinal>,
    },
    /// Records in the journal that the bootstrap pod of `ordinal` takes the host name of `host`,
    /// and deletes the bootstrap pod that did not start.
    #[serde(rename = "borrowHost")]
    BorrowHostName { ordinal: Ordinal, host: Ordinal },
    /// Pauses the operation until the user has checked the data of the bootstrap node and resumes
    /// it (safety A10).
    #[serde(rename = "hold")]
    PauseForDataCheck { ordinal: Ordinal },
    /// Deletes the bootstrap pod, whose server shuts down gracefully.
    #[serde(rename = "endBootstrap")]
    DeleteBootstrapPod { ordinal: Ordinal },
    /// Discards the election and the data it was based on, so that the operation continues as a
    /// recovery (safety A8). The bootstrap pod of the ordinal `ended_bootstrap_pod` is deleted
    /// first.
    #[serde(rename = "beginAgain")]
    DiscardElection {
        #[serde(rename = "ended")]
        ended_bootstrap_pod: Option<Ordinal>,
    },
    /// Removes the position from a data directory, so that the next start takes an SST. A server
    /// may be running on the directory (safety B10). `pod_uid` identifies the existing pod, if
    /// there is one.
    #[serde(rename = "reset")]
    InvalidatePosition {
        ordinal: Ordinal,
        datadir: String,
        #[serde(rename = "pod")]
        pod_uid: Option<String>,
    },
    /// Deletes a PVC, but only if it still has the observed uid.
    #[serde(rename = "deleteClaim")]
    DeletePvc { name: String, uid: String },
    /// Requests another size for a PVC, only if it still requests `from`.
    #[serde(rename = "expandClaim")]
    ExpandPvc {
        name: String,
        uid: String,
        from: String,
        to: String,
    },
    /// Reads the volumes of ordinals that are not members, as far as helper pods can.
    #[serde(rename = "readVolumes")]
    ReadLeftoverVolumes { ordinals: Vec<Ordinal> },
    /// Creates the PVCs of a new ordinal, as large as those of `sized_like`. `operation_marker`
    /// identifies the operation that creates them.
    #[serde(rename = "claim")]
    CreatePvcs {
        ordinal: Ordinal,
        #[serde(rename = "like")]
        sized_like: Ordinal,
        #[serde(rename = "mark")]
        operation_marker: String,
    },
    /// Copies the data and the replication source of `donor` to the empty volume of a new ordinal.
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
    /// Runs the StatefulSet's start program in a pod without its data. Also reads the files of
    /// `ordinals_to_read`, with helper pods beside the running servers.
    #[serde(rename = "tryStart")]
    TrialStart {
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
        provider_path: Option<String>,
    },
    /// Sets the image in the pod template and the partition in one change. `revision` is the
    /// revision that the template had at that time, if the rollout is to continue with it.
    #[serde(rename = "rollout")]
    SetRollout {
        from: RolloutSettings,
        to: RolloutSettings,
        revision: Option<String>,
    },
    /// Evicts a pod: a PodDisruptionBudget may refuse it (safety B9).
    #[serde(rename = "evict")]
    EvictPod { ordinal: Ordinal },
    /// Makes a server read-only: the old primary of a switchover, or a replica of mariadb-operator.
    #[serde(rename = "close")]
    MakeReadOnly { ordinal: Ordinal },
    /// Converts the system tables of one server to the version that it runs.
    #[serde(rename = "convert")]
    UpgradeSystemTables { ordinal: Ordinal },
    /// Makes a primary writable again.
    #[serde(rename = "open")]
    MakeWritable { ordinal: Ordinal },
    /// Checks that the replication account is known, and records in the journal which server is to
    /// replace the primary.
    #[serde(rename = "handOver")]
    BeginPrimaryMove {
        #[serde(rename = "handover")]
        primary_move: PrimaryMove,
    },
    /// Moves the scheduled events of `from` to the new primary, and records in the journal that the
    /// switchover has ended.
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
    /// Adds labels to a pod.
    #[serde(rename = "label")]
    AddPodLabels {
        ordinal: Ordinal,
        labels: BTreeMap<String, String>,
    },
    /// Makes a replica apply its relay log, and waits a few seconds for it to finish.
    #[serde(rename = "apply")]
    ApplyRelayLog { ordinal: Ordinal },
    /// Ends a server's own replication and makes it writable.
    #[serde(rename = "promote")]
    PromoteReplica {
        ordinal: Ordinal,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        semi_sync: Option<SemiSyncWait>,
    },
    /// Deletes the pod of a server that does not respond, with a grace period of 1 s, and waits
    /// until it is gone.
    #[serde(rename = "fence")]
    FencePod { ordinal: Ordinal },
    /// Copies the data of `donor` to a replica's volume, next to the replica's own data.
    #[serde(rename = "copy")]
    CopyFromDonor {
        ordinal: Ordinal,
        donor: Ordinal,
        datadir: String,
        #[serde(rename = "mark")]
        operation_marker: String,
    },
    /// Replaces the data of a stopped replica with the copy that [`Self::CopyFromDonor`] made.
    #[serde(rename = "place")]
    ReplaceDataWithCopy {
        ordinal: Ordinal,
        datadir: String,
        #[serde(rename = "mark")]
        operation_marker: String,
    },
    /// Deletes the copy that [`Self::CopyFromDonor`] made.
    #[serde(rename = "discard")]
    DiscardDonorCopy { ordinal: Ordinal, datadir: String },
    /// Stops the server of a pod and keeps the Pod object with a finalizer, so that the StatefulSet
    /// cannot create a new pod.
    #[serde(rename = "park")]
    StopAndHoldPod { ordinal: Ordinal },
    /// Removes the finalizer of [`Self::StopAndHoldPod`], so that the StatefulSet creates a new
    /// pod.
    #[serde(rename = "unpark")]
    ReleaseHeldPod { ordinal: Ordinal },
    /// Sets how long a primary waits for the acknowledgement of a replica
    /// (`rpl_semi_sync_master_timeout`).
    #[serde(rename = "acknowledge")]
    SetSemiSyncTimeout { ordinal: Ordinal, milliseconds: u64 },
    /// Sets the quorum weight (`pc.weight`) of a running Galera member.
    #[serde(rename = "setWeight")]
    SetQuorumWeight { ordinal: Ordinal, weight: u32 },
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
    /// Drops `databases_to_drop`, then loads the dump from a local file, which replaces
    /// `databases`.
    #[serde(rename = "load")]
    LoadDump {
        ordinal: Ordinal,
        file: String,
        dump: Option<BackupFileInfo>,
        databases: Vec<String>,
        #[serde(rename = "drops")]
        databases_to_drop: Vec<String>,
    },
    /// Runs one step of a restore through staging databases on this server.
    #[serde(rename = "restore")]
    StagedRestoreStep { ordinal: Ordinal, step: RestoreStep },
    /// Runs one step of a physical restore.
    #[serde(rename = "files")]
    PhysicalRestoreStep {
        volumes: Box<RestoreVolumes>,
        action: PhysicalRestoreAction,
    },
    /// Asks mariadb-operator to make another server the primary, without data loss.
    #[serde(rename = "movePrimary")]
    OperatorSwitchover { to: Ordinal },
    /// Asks mariadb-operator to run another number of replicas. If this cancels a failed scale-out,
    /// `failure_reason` says why it failed.
    #[serde(rename = "replicas")]
    SetOperatorReplicas {
        from: u32,
        to: u32,
        #[serde(rename = "failed")]
        failure_reason: Option<String>,
    },
}

/// What the operation loop has to know about a kind of action.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ActionProperties {
    pub required_checks: RequiredChecks,
    /// Whether the action counts as a change. An operation that has begun no such action has
    /// nothing to revert or to complete.
    pub counts_as_change: bool,
    /// No client can write until the action is done, so an interrupt takes effect only afterwards.
    pub defers_interrupt: bool,
    /// A server-side dry run shows whether the API server would accept the action.
    pub supports_dry_run: bool,
    /// The action can safely be tried again after any error.
    pub is_repeatable: bool,
    /// The action has a result that the cluster does not show afterwards, so the journal must store
    /// it.
    pub has_result_to_store: bool,
}

/// How many checks of the cluster must lead to the same step before it runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequiredChecks {
    /// One check: the step only changes the journal, according to what the servers report.
    One,
    /// Two consecutive checks: the step changes nothing, or a network partition cannot produce the
    /// state that leads to it.
    TwoConsecutive,
    /// Two checks that are several seconds apart.
    TwoSpacedApart,
}

const OBJECT_CHANGE: ActionProperties = ActionProperties {
    required_checks: RequiredChecks::TwoSpacedApart,
    counts_as_change: true,
    defers_interrupt: false,
    supports_dry_run: true,
    is_repeatable: false,
    has_result_to_store: false,
};
const HELPER_POD_READ: ActionProperties = ActionProperties {
    required_checks: RequiredChecks::TwoConsecutive,
    counts_as_change: false,
    is_repeatable: true,
    has_result_to_store: true,
    ..OBJECT_CHANGE
};
const HELPER_POD_WRITE: ActionProperties = ActionProperties {
    has_result_to_store: true,
    ..OBJECT_CHANGE
};
const SQL_STATEMENT: ActionProperties = ActionProperties {
    supports_dry_run: false,
    is_repeatable: true,
    ..OBJECT_CHANGE
};
const WRITE_ENABLING_STATEMENT: ActionProperties = ActionProperties {
    required_checks: RequiredChecks::TwoConsecutive,
    defers_interrupt: true,
    ..SQL_STATEMENT
};
const JOURNAL_ENTRY: ActionProperties = ActionProperties {
    supports_dry_run: false,
    has_result_to_store: true,
    ..OBJECT_CHANGE
};

impl Action {
    #[must_use]
    pub const fn properties(&self) -> ActionProperties {
        match self {
            Self::SetOrdinalRange { .. }
            | Self::SetWhenScaled { .. }
            | Self::DeletePods { .. }
            | Self::CreateBootstrapPod { .. }
            | Self::DeletePvc { .. }
            | Self::SetOperatorSettings { .. }
            | Self::SetRollout { .. }
            | Self::EvictPod { .. }
            | Self::FencePod { .. }
            | Self::SetOperatorReplicas { .. }
            | Self::StopAndHoldPod { .. }
            | Self::ReleaseHeldPod { .. } => OBJECT_CHANGE,
            // No dry run is possible: the bootstrap pod does not exist yet when the plan is
            // validated.
            Self::DeleteBootstrapPod { .. } => ActionProperties {
                supports_dry_run: false,
                ..OBJECT_CHANGE
            },
            Self::ExpandPvc { .. } => ActionProperties {
                has_result_to_store: true,
                ..OBJECT_CHANGE
            },
            Self::ReadStateFiles { .. }
            | Self::ReadLeftoverVolumes { .. }
            | Self::ReadDataDirectories { .. }
            | Self::TrialStart { .. }
            | Self::TestImage { .. } => HELPER_POD_READ,
            Self::ReadOutsideVolumes { .. } => ActionProperties {
                supports_dry_run: false,
                ..HELPER_POD_READ
            },
            // Position recovery writes no more than any start of the server does.
            Self::RecoverPositions { .. } => ActionProperties {
                counts_as_change: false,
                ..HELPER_POD_WRITE
            },
            Self::WriteGrastate { .. }
            | Self::CreatePvcs { .. }
            | Self::SeedVolume { .. }
            | Self::CopyFromDonor { .. }
            | Self::ReplaceDataWithCopy { .. }
            | Self::DiscardDonorCopy { .. }
            | Self::OperatorSwitchover { .. } => HELPER_POD_WRITE,
            Self::PhysicalRestoreStep {
                action: PhysicalRestoreAction::EnableEvents { .. },
                ..
            } => ActionProperties {
                required_checks: RequiredChecks::TwoConsecutive,
                has_result_to_store: true,
                ..SQL_STATEMENT
            },
            Self::PhysicalRestoreStep { .. } => ActionProperties {
                required_checks: RequiredChecks::TwoConsecutive,
                ..HELPER_POD_WRITE
            },
            Self::WriteGvwstate { .. } | Self::InvalidatePosition { .. } => ActionProperties {
                is_repeatable: true,
                ..HELPER_POD_WRITE
            },
            Self::ClearSafeToBootstrap { .. }
            | Self::MakeReadOnly { .. }
            | Self::SetSemiSyncTimeout { .. }
            | Self::SetQuorumWeight { .. }
            | Self::SetReadOnly {
                read_only: true, ..
            } => SQL_STATEMENT,
            // A replica applies its relay log by itself anyway.
            Self::ApplyRelayLog { .. } => ActionProperties {
                counts_as_change: false,
                ..SQL_STATEMENT
            },
            Self::UpgradeSystemTables { .. } => ActionProperties {
                has_result_to_store: true,
                ..SQL_STATEMENT
            },
            Self::DrainConnections { .. } => ActionProperties {
                required_checks: RequiredChecks::TwoConsecutive,
                has_result_to_store: true,
                ..SQL_STATEMENT
            },
            Self::MakeWritable { .. }
            | Self::RepointReplicas { .. }
            | Self::PromoteReplica { .. }
            | Self::SetReadOnly {
                read_only: false, ..
            } => WRITE_ENABLING_STATEMENT,
            Self::RepointServices { .. } | Self::AddPodLabels { .. } => ActionProperties {
                supports_dry_run: true,
                is_repeatable: false,
                ..WRITE_ENABLING_STATEMENT
            },
            Self::RecordStop { .. }
            | Self::ElectBootstrapNode { .. }
            | Self::PauseForDataCheck { .. }
            | Self::DiscardElection { .. }
            | Self::BorrowHostName { .. }
            | Self::LoadDump { .. } => JOURNAL_ENTRY,
            Self::RemoveStopRecord | Self::FinishPrimaryMove { .. } => ActionProperties {
                required_checks: RequiredChecks::One,
                ..JOURNAL_ENTRY
            },
            Self::BeginPrimaryMove { .. } => ActionProperties {
                required_checks: RequiredChecks::One,
                counts_as_change: false,
                ..JOURNAL_ENTRY
            },
            Self::StagedRestoreStep { .. } => ActionProperties {
                required_checks: RequiredChecks::One,
                ..JOURNAL_ENTRY
            },
            Self::DumpDatabases { .. } => ActionProperties {
                required_checks: RequiredChecks::TwoConsecutive,
                counts_as_change: false,
                ..JOURNAL_ENTRY
            },
        }
    }

    /// The name of the PVC that this action deletes or expands.
    #[must_use]
    pub fn pvc_name(&self) -> Option<&str> {
        match self {
            Self::DeletePvc { name, .. } | Self::ExpandPvc { name, .. } => Some(name),
            _ => None,
        }
    }

    /// The ordinal range before and after this action, if the action changes it.
    #[must_use]
    pub const fn range_change(&self) -> Option<(OrdinalRange, OrdinalRange)> {
        match self {
            Self::SetOrdinalRange { from, to } => Some((*from, *to)),
            _ => None,
        }
    }

    /// The image and partition before and after this action, if the action sets them.
    #[must_use]
    pub const fn rollout_change(&self) -> Option<(&RolloutSettings, &RolloutSettings)> {
        match self {
            Self::SetRollout { from, to, .. } => Some((from, to)),
            _ => None,
        }
    }

    /// The operator's settings before and after this action, if the action changes them.
    #[must_use]
    pub const fn operator_settings_change(&self) -> Option<(&OperatorControls, &OperatorControls)> {
        match self {
            Self::SetOperatorSettings { from, to } => Some((from, to)),
            _ => None,
        }
    }

    /// Whether this action can run in parallel with adjacent independent actions. Writing the
    /// position of a stopped member depends on no other member. Removing a position runs alone,
    /// because the reason for it is then visible only in the files of the other members.
    #[must_use]
    pub fn can_run_in_parallel(&self) -> bool {
        let writes_position = |change: &GrastateChange| {
            change
                .after
                .as_ref()
                .is_some_and(|state| state.seqno.is_some())
        };

        match self {
            Self::WriteGrastate { change, .. } => writes_position(change),
            // A trial start mounts no data.
            Self::TrialStart {
                ordinals_to_read, ..
            } => ordinals_to_read.is_empty(),
            _ => false,
        }
    }

    /// Whether this action only lets the StatefulSet start more members. A joiner does no harm,
    /// even if the network was partitioned a moment ago.
    #[must_use]
    pub const fn only_starts_members(&self) -> bool {
        matches!(self, Self::SetOrdinalRange { from, to } if to.replicas > from.replicas && to.start <= from.start && to.end() >= from.end())
    }

    /// Whether this action runs after members have joined, and relies on them.
    #[must_use]
    pub const fn relies_on_joined_members(&self) -> bool {
        matches!(
            self,
            Self::DeleteBootstrapPod { .. } | Self::SetWhenScaled { deletes_pvcs: true }
        )
    }

    /// Whether this action can be interrupted at any moment, because it changes nothing that
    /// clients use.
    #[must_use]
    pub const fn is_interruptible(&self) -> bool {
        matches!(
            self,
            Self::StagedRestoreStep {
                step: RestoreStep::Stage,
                ..
            }
        )
    }

    /// Whether this action waits for locked tables, and blocks clients while it waits.
    #[must_use]
    pub const fn waits_for_locks(&self) -> bool {
        matches!(self, Self::MakeReadOnly { .. } | Self::SetReadOnly { .. })
    }

    /// Whether this action makes a server read-only, directly or through mariadb-operator.
    #[must_use]
    pub const fn makes_read_only(&self) -> bool {
        matches!(
            self,
            Self::MakeReadOnly { .. }
                | Self::SetReadOnly {
                    read_only: true,
                    ..
                }
                | Self::OperatorSwitchover { .. }
        )
    }
}
