//! What each kind of action needs and affects.

use diagnose::manager::rollout::RolloutSettings;
use diagnose::manifests::helper::GrastateChange;
use model::kubernetes::ordinal_range::OrdinalRange;
use model::names::Ordinal;
use model::operator::OperatorControls;

use crate::engine::decision::maintenance::Maintenance;
use crate::engine::decision::staged_restore::RestoreStep;
use crate::engine::decision::volume_move::MoveStep;

use super::Action;
use crate::engine::decision::physical_restore::PhysicalRestoreAction;

/// The properties of a kind of action that determine how it is run, retried and interrupted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ActionProperties {
    pub required_snapshots: RequiredSnapshots,
    /// Whether the action counts as a change to the cluster. An operation that has started no such
    /// action can end without an abort.
    pub counts_as_cluster_change: bool,
    /// Whether Ctrl-C takes effect only after this action, because clients cannot write until the
    /// action is done.
    pub defers_ctrl_c: bool,
    /// Whether a server-side dry run can show if the API server would accept the action.
    pub supports_dry_run: bool,
    /// The action can safely be tried again after any error.
    pub is_safe_to_retry: bool,
    /// Whether the action's result must be stored in the journal, because it cannot be read from
    /// the cluster later.
    pub has_result_to_store: bool,
}

/// How many snapshots of the cluster must lead to the same next step before that step is run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequiredSnapshots {
    /// The step runs after a single snapshot of the cluster. Used for steps that only record in the
    /// journal what the servers report.
    One,
    /// The step runs after two snapshots of the cluster, with no delay between them. Used if the
    /// step changes nothing, or if a network partition cannot make the step look necessary.
    TwoConsecutive,
    /// Two snapshots taken several seconds apart, so that a network partition that has just begun
    /// is noticed.
    TwoWithDelayBetween,
}

const KUBERNETES_WRITE_ACTION_PROPERTIES: ActionProperties = ActionProperties {
    required_snapshots: RequiredSnapshots::TwoWithDelayBetween,
    counts_as_cluster_change: true,
    defers_ctrl_c: false,
    supports_dry_run: true,
    is_safe_to_retry: false,
    has_result_to_store: false,
};
const VOLUME_READ_ACTION_PROPERTIES: ActionProperties = ActionProperties {
    required_snapshots: RequiredSnapshots::TwoConsecutive,
    counts_as_cluster_change: false,
    is_safe_to_retry: true,
    has_result_to_store: true,
    ..KUBERNETES_WRITE_ACTION_PROPERTIES
};
const VOLUME_WRITE_ACTION_PROPERTIES: ActionProperties = ActionProperties {
    has_result_to_store: true,
    ..KUBERNETES_WRITE_ACTION_PROPERTIES
};
const SQL_ACTION_PROPERTIES: ActionProperties = ActionProperties {
    supports_dry_run: false,
    is_safe_to_retry: true,
    ..KUBERNETES_WRITE_ACTION_PROPERTIES
};
const WRITE_OUTAGE_ACTION_PROPERTIES: ActionProperties = ActionProperties {
    required_snapshots: RequiredSnapshots::TwoConsecutive,
    defers_ctrl_c: true,
    ..SQL_ACTION_PROPERTIES
};
const JOURNAL_WRITE_ACTION_PROPERTIES: ActionProperties = ActionProperties {
    supports_dry_run: false,
    has_result_to_store: true,
    ..KUBERNETES_WRITE_ACTION_PROPERTIES
};

impl Action {
    #[must_use]
    pub(crate) const fn promoted_member(&self) -> Option<Ordinal> {
        match self {
            Self::PromoteReplica { ordinal, .. }
            | Self::RequestOperatorSwitchover { to: ordinal } => Some(*ordinal),
            _ => None,
        }
    }

    #[must_use]
    pub const fn properties(&self) -> ActionProperties {
        match self {
            Self::SetOrdinalRange { .. }
            | Self::SetPvcRetentionWhenScaled { .. }
            | Self::SetPeerPvcRetention { .. }
            | Self::DeletePods { .. }
            | Self::CreateBootstrapPod { .. }
            | Self::DeletePvc { .. }
            | Self::SetOperatorSettings { .. }
            | Self::SetImageAndPartition { .. }
            | Self::EvictPod { .. }
            | Self::RecreatePod
            | Self::RestoreCurrentRevision { .. }
            | Self::SetDeploymentStrategy { .. }
            | Self::FencePod { .. }
            | Self::SetOperatorReplicaCount { .. }
            | Self::RecordOperatorPrimary { .. }
            | Self::CreateMemberPod { .. }
            | Self::StopServerAndHoldPod { .. }
            | Self::ReleaseHeldPod { .. } => KUBERNETES_WRITE_ACTION_PROPERTIES,
            // No dry run is possible: the bootstrap pod does not exist yet when the plan is
            // validated.
            Self::DeleteBootstrapPod { .. } => ActionProperties {
                supports_dry_run: false,
                ..KUBERNETES_WRITE_ACTION_PROPERTIES
            },
            Self::ExpandPvc { .. } | Self::SetOperatorStorageSize { .. } => ActionProperties {
                has_result_to_store: true,
                ..KUBERNETES_WRITE_ACTION_PROPERTIES
            },
            Self::ReadStateFiles { .. }
            | Self::ReadLeftoverVolumes { .. }
            | Self::ReadDataDirectories { .. }
            | Self::TestPodStartup { .. }
            | Self::TestImage { .. } => VOLUME_READ_ACTION_PROPERTIES,
            Self::ReadOtherStatefulSetVolumes { .. } => ActionProperties {
                supports_dry_run: false,
                ..VOLUME_READ_ACTION_PROPERTIES
            },
            // Position recovery writes no more than any start of the server does.
            Self::RecoverPositions { .. } => ActionProperties {
                counts_as_cluster_change: false,
                ..VOLUME_WRITE_ACTION_PROPERTIES
            },
            Self::WriteGrastate { .. }
            | Self::CreatePvcs { .. }
            | Self::SeedVolume { .. }
            | Self::CopyFromDonor { .. }
            | Self::ReplaceDataWithCopy { .. }
            | Self::DiscardDonorCopy { .. }
            | Self::EraseData { .. }
            | Self::RequestOperatorSwitchover { .. } => VOLUME_WRITE_ACTION_PROPERTIES,
            Self::PhysicalRestoreStep {
                action: PhysicalRestoreAction::EnableScheduledEvents { .. },
                ..
            } => ActionProperties {
                required_snapshots: RequiredSnapshots::TwoConsecutive,
                has_result_to_store: true,
                ..SQL_ACTION_PROPERTIES
            },
            Self::PhysicalRestoreStep { .. }
            | Self::Maintain { .. }
            | Self::ChangePasswords { .. } => ActionProperties {
                required_snapshots: RequiredSnapshots::TwoConsecutive,
                ..VOLUME_WRITE_ACTION_PROPERTIES
            },
            Self::WriteGvwstate { .. }
            | Self::RemoveBootstrapFile { .. }
            | Self::InvalidateGaleraPosition { .. } => ActionProperties {
                is_safe_to_retry: true,
                ..VOLUME_WRITE_ACTION_PROPERTIES
            },
            Self::ClearSafeToBootstrap { .. }
            | Self::MakeReadOnly { .. }
            | Self::ResetBinaryLog { .. }
            | Self::LogEmptyTransaction { .. }
            | Self::SetReplicaPosition { .. }
            | Self::SetSemiSyncTimeout { .. }
            | Self::SetQuorumWeight { .. }
            | Self::SetReadOnly {
                read_only: true, ..
            } => SQL_ACTION_PROPERTIES,
            // A replica applies its relay log by itself anyway.
            Self::ApplyRelayLog { .. } => ActionProperties {
                counts_as_cluster_change: false,
                ..SQL_ACTION_PROPERTIES
            },
            Self::UpgradeSystemTables { .. }
            | Self::DiscardSetupStatements { .. }
            | Self::ProvideReplicationAccount { .. } => ActionProperties {
                has_result_to_store: true,
                ..SQL_ACTION_PROPERTIES
            },
            Self::DrainConnections { .. } => ActionProperties {
                required_snapshots: RequiredSnapshots::TwoConsecutive,
                has_result_to_store: true,
                ..SQL_ACTION_PROPERTIES
            },
            Self::MakeWritable { .. }
            | Self::RepointReplicas { .. }
            | Self::PromoteReplica { .. }
            | Self::SetReadOnly {
                read_only: false, ..
            } => WRITE_OUTAGE_ACTION_PROPERTIES,
            Self::ReleaseWriteLock { .. } => ActionProperties {
                required_snapshots: RequiredSnapshots::One,
                ..SQL_ACTION_PROPERTIES
            },
            Self::RouteClients { .. } | Self::SetDesync { .. } => ActionProperties {
                required_snapshots: RequiredSnapshots::One,
                ..WRITE_OUTAGE_ACTION_PROPERTIES
            },
            Self::RepointServices { .. } | Self::AddPodLabels { .. } => ActionProperties {
                supports_dry_run: true,
                is_safe_to_retry: false,
                ..WRITE_OUTAGE_ACTION_PROPERTIES
            },
            Self::RecordStop { .. }
            | Self::RecordBootstrapNode { .. }
            | Self::PauseForDataCheck { .. }
            | Self::DiscardElection { .. }
            | Self::ChangeBootstrapHostName { .. }
            | Self::RepairTable { .. }
            | Self::LoadDump { .. } => JOURNAL_WRITE_ACTION_PROPERTIES,
            Self::RemoveStopRecord | Self::FinishPrimaryMove { .. } => ActionProperties {
                required_snapshots: RequiredSnapshots::One,
                ..JOURNAL_WRITE_ACTION_PROPERTIES
            },
            Self::BeginPrimaryMove { .. } => ActionProperties {
                required_snapshots: RequiredSnapshots::One,
                counts_as_cluster_change: false,
                ..JOURNAL_WRITE_ACTION_PROPERTIES
            },
            Self::StagedRestoreStep { .. } => ActionProperties {
                required_snapshots: RequiredSnapshots::One,
                ..JOURNAL_WRITE_ACTION_PROPERTIES
            },
            Self::SetVariables { .. } | Self::CheckVariables { .. } | Self::PreferDonors { .. } => {
                ActionProperties {
                    required_snapshots: RequiredSnapshots::One,
                    has_result_to_store: true,
                    ..SQL_ACTION_PROPERTIES
                }
            }
            Self::EditObject { .. } => ActionProperties {
                required_snapshots: RequiredSnapshots::One,
                ..VOLUME_WRITE_ACTION_PROPERTIES
            },
            Self::DumpDatabases { .. } => ActionProperties {
                required_snapshots: RequiredSnapshots::TwoConsecutive,
                counts_as_cluster_change: false,
                ..JOURNAL_WRITE_ACTION_PROPERTIES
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
    pub(crate) const fn old_and_new_ordinal_range(&self) -> Option<(OrdinalRange, OrdinalRange)> {
        match self {
            Self::SetOrdinalRange { from, to } => Some((*from, *to)),
            _ => None,
        }
    }

    /// The image and partition before and after this action, if the action sets them.
    #[must_use]
    pub(crate) const fn old_and_new_rollout(&self) -> Option<(&RolloutSettings, &RolloutSettings)> {
        match self {
            Self::SetImageAndPartition { from, to, .. } => Some((from, to)),
            _ => None,
        }
    }

    /// The operator's settings before and after this action, if the action changes them.
    #[must_use]
    pub(crate) const fn old_and_new_operator_settings(
        &self,
    ) -> Option<(&OperatorControls, &OperatorControls)> {
        match self {
            Self::SetOperatorSettings { from, to } => Some((from, to)),
            _ => None,
        }
    }

    /// Whether this action can run at the same time as adjacent steps that also allow it.
    ///
    /// An action that writes a stopped member's Galera position is allowed to, because it involves
    /// no other member. An action that removes a position is not, because afterwards only the other
    /// members' files show why it was removed.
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
            Self::TestPodStartup {
                ordinals_to_read, ..
            } => ordinals_to_read.is_empty(),
            _ => false,
        }
    }

    /// Whether this action only makes the StatefulSet start more members. That is harmless even if
    /// a network partition has just begun.
    #[must_use]
    pub(crate) const fn only_starts_members(&self) -> bool {
        matches!(self, Self::SetOrdinalRange { from, to } if to.replicas > from.replicas && to.start() <= from.start() && to.end() >= from.end())
    }

    /// Whether this action is safe only after the other Galera members have joined the bootstrap
    /// node. Deleting the bootstrap pod is one such action.
    #[must_use]
    pub(crate) const fn requires_all_members_joined(&self) -> bool {
        matches!(
            self,
            Self::DeleteBootstrapPod { .. }
                | Self::SetPvcRetentionWhenScaled { deletes_pvcs: true }
        )
    }

    /// Whether this action can be interrupted at any moment, because it changes nothing that
    /// clients use.
    #[must_use]
    pub fn is_interruptible(&self) -> bool {
        matches!(self, Self::Maintain { work, .. } if matches!(**work, Maintenance::Move(_, MoveStep::Prepare | MoveStep::Copy)))
            || matches!(
                self,
                Self::StagedRestoreStep {
                    step: RestoreStep::LoadIntoStaging,
                    ..
                }
            )
    }

    /// Whether this action waits for locked tables, and blocks clients while it waits.
    #[must_use]
    pub const fn waits_for_locks(&self) -> bool {
        matches!(self, Self::MakeReadOnly { .. } | Self::SetReadOnly { .. })
    }

    /// Whether this action makes a server read-only.
    #[must_use]
    pub const fn makes_read_only(&self) -> bool {
        matches!(
            self,
            Self::MakeReadOnly { .. }
                | Self::SetReadOnly {
                    read_only: true,
                    ..
                }
        )
    }
}
