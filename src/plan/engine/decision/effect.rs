//! What each action does to members. The guards judge these effects, and know no action.

use diagnose::manager::declared_cluster_mode;
use diagnose::manager::rollout::RolloutSettings;
use model::cluster::member_lookup::{member_pod, responding_server};
use model::cluster::snapshot::Snapshot;
use model::kubernetes::ordinal_range::OrdinalRange;
use model::names::Ordinal;
use model::operator::ClusterMode;

use crate::engine::decision::volume_move::MoveStep;

use super::action::Action;
use super::maintenance::{EditedObject, Maintenance, ObjectEdit, Remedy};
use super::physical_restore::PhysicalRestoreAction;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// The pod is deleted, and Kubernetes creates a new one unless the member was removed.
    Replaces(Ordinal),
    /// The server is stopped until a later step starts it in a new pod.
    Holds(Ordinal),
    /// The workload no longer runs the member.
    Removes(Ordinal),
    Starts(Ordinal),
    /// A helper pod needs the member's volume.
    Mounts(Ordinal),
    /// A server in a helper pod opens the member's data.
    Opens(Ordinal),
    Copies {
        from: Ordinal,
        to: Ordinal,
    },
    /// A server that is no replica stops accepting writes.
    BlocksWrites(Ordinal),
    /// The next pod gets a tested copy of the data.
    Relocates(Ordinal),
    /// mariadb-operator applies what has changed while it was suspended, which can replace pods.
    ResumesOperator,
}

impl Action {
    /// There is no wildcard arm, so a new action has to declare its effects.
    #[must_use]
    pub fn effects(&self, snapshot: &Snapshot) -> Vec<Effect> {
        use Effect::{BlocksWrites, Copies, Holds, Mounts, Replaces, Starts};
        let range = snapshot.ordinal_range();
        let block_writes = |members: &[Ordinal]| {
            let is_writer = |it: &Ordinal| {
                responding_server(snapshot, *it).is_some_and(|it| it.channels.is_empty())
            };
            Vec::from_iter(members.iter().copied().filter(is_writer).map(BlocksWrites))
        };

        match self {
            Self::SetOrdinalRange { from, to } => range_effects(*from, *to),
            Self::SetOperatorReplicaCount { from, to, .. } => {
                let mut effects = range_effects(range.with_replicas(*from), range.with_replicas(*to));
                // The size is part of the pod template (safety F5).
                if declared_cluster_mode(snapshot) == Some(ClusterMode::Galera) {
                    effects.extend(range.with_replicas(*from.min(to)).ordinals().map(Replaces));
                }
                effects
            }
            Self::SetImageAndPartition { to, .. } => rollout_effects(snapshot, to),
            Self::SetOperatorSettings { from, to } if from.is_suspended && !to.is_suspended => {
                vec![Effect::ResumesOperator]
            }
            Self::DeletePods { ordinals } => ordinals.iter().copied().map(Replaces).collect(),
            Self::EvictPod { ordinal } | Self::FencePod { ordinal, .. } => vec![Replaces(*ordinal)],
            Self::RecreatePod => vec![Replaces(range.first)],
            Self::EditObject { ordinal, edit, .. }
                if edit.object == EditedObject::Workload && !snapshot.workload_of(*ordinal).is_stateful_set() =>
            {
                vec![Replaces(*ordinal)]
            }
            Self::StopServerAndHoldPod { ordinal } => vec![Holds(*ordinal)],
            Self::ReleaseHeldPod { ordinal }
            | Self::CreateMemberPod { ordinal }
            | Self::CreateBootstrapPod { ordinal, .. } => vec![Starts(*ordinal)],
            Self::SeedVolume { ordinal, donor, .. } | Self::CopyFromDonor { ordinal, donor, .. } => {
                vec![Mounts(*ordinal), Copies { from: *donor, to: *ordinal }]
            }
            Self::ReadStateFiles { ordinals } | Self::ReadDataDirectories { ordinals } => {
                ordinals.iter().copied().map(Mounts).collect()
            }
            Self::RecoverPositions { datadirs } => {
                datadirs.keys().flat_map(|member| [Mounts(*member), Effect::Opens(*member)]).collect()
            }
            Self::WriteGrastate { ordinal, .. }
            | Self::InvalidateGaleraPosition { ordinal, .. }
            | Self::ReplaceDataWithCopy { ordinal, .. }
            | Self::RemoveBootstrapFile { ordinal, .. }
            | Self::EraseData { ordinal, .. }
            | Self::DiscardDonorCopy { ordinal, .. } => vec![Mounts(*ordinal)],
            Self::WriteGvwstate { bootstrap_node, .. } => vec![Mounts(bootstrap_node.ordinal)],
            Self::Maintain { ordinal, work, .. } => maintenance_effects(snapshot, *ordinal, work),
            Self::PhysicalRestoreStep { volumes, action } => match action {
                PhysicalRestoreAction::CreateOldDataPvcs { .. }
                | PhysicalRestoreAction::ArchiveOldData { .. }
                | PhysicalRestoreAction::ReplaceData { .. } => {
                    volumes.data_pvc_names.keys().copied().map(Mounts).collect()
                }
                PhysicalRestoreAction::StageBackup { .. }
                | PhysicalRestoreAction::EnableScheduledEvents { .. }
                | PhysicalRestoreAction::DeleteTemporaryPvcs { .. } => Vec::new(),
            },
            Self::MakeReadOnly { ordinal } => block_writes(&[*ordinal]),
            Self::SetReadOnly { ordinals, read_only: true } => block_writes(ordinals),

            // A bootstrap pod is no pod of a member, and has to go in any case.
            Self::DeleteBootstrapPod { .. }
            | Self::ChangeBootstrapHostName { .. }
            | Self::DiscardElection { .. }
            // The journal, and objects that replace no pod.
            | Self::RecordStop { .. }
            | Self::RemoveStopRecord
            | Self::RecordBootstrapNode { .. }
            | Self::PauseForDataCheck { .. }
            | Self::BeginPrimaryMove { .. }
            | Self::SetPvcRetentionWhenScaled { .. }
            | Self::SetPeerPvcRetention { .. }
            | Self::SetDeploymentStrategy { .. }
            | Self::RestoreCurrentRevision { .. }
            | Self::SetOperatorSettings { .. }
            | Self::SetOperatorStorageSize { .. }
            | Self::RecordOperatorPrimary { .. }
            | Self::RequestOperatorSwitchover { .. }
            | Self::RepointServices { .. }
            | Self::RouteClients { .. }
            | Self::AddPodLabels { .. }
            | Self::EditObject { .. }
            | Self::ExpandPvc { .. }
            // Volumes that no server uses, and trials that may fail.
            | Self::CreatePvcs { .. }
            | Self::DeletePvc { .. }
            | Self::ReadLeftoverVolumes { .. }
            | Self::ReadOtherStatefulSetVolumes { .. }
            | Self::TestPodStartup { .. }
            | Self::TestImage { .. }
            // Work in a server that keeps running.
            | Self::SetReadOnly { read_only: false, .. }
            | Self::MakeWritable { .. }
            | Self::ReleaseWriteLock { .. }
            | Self::DrainConnections { .. }
            | Self::ClearSafeToBootstrap { .. }
            | Self::UpgradeSystemTables { .. }
            | Self::FinishPrimaryMove { .. }
            | Self::RepointReplicas { .. }
            | Self::ApplyRelayLog { .. }
            | Self::PromoteReplica { .. }
            | Self::SetSemiSyncTimeout { .. }
            | Self::SetQuorumWeight { .. }
            | Self::SetDesync { .. }
            | Self::PreferDonors { .. }
            | Self::DumpDatabases { .. }
            | Self::LoadDump { .. }
            | Self::StagedRestoreStep { .. }
            | Self::ResetBinaryLog { .. }
            | Self::LogEmptyTransaction { .. }
            | Self::SetReplicaPosition { .. }
            | Self::DiscardSetupStatements { .. }
            | Self::ProvideReplicationAccount { .. }
            | Self::ChangePasswords { .. }
            | Self::SetVariables { .. }
            | Self::CheckVariables { .. }
            | Self::RepairTable { .. } => Vec::new(),
        }
    }
}

fn range_effects(from: OrdinalRange, to: OrdinalRange) -> Vec<Effect> {
    let only_in = |one: OrdinalRange, other: OrdinalRange| {
        one.ordinals()
            .filter(move |it| !(other.start()..other.end()).contains(&it.number()))
    };
    let removals = only_in(from, to).rev().map(Effect::Removes);
    removals
        .chain(only_in(to, from).map(Effect::Starts))
        .collect()
}

/// A rollout replaces the pods from its partition on, the highest first, unless they are current.
fn rollout_effects(snapshot: &Snapshot, to: &RolloutSettings) -> Vec<Effect> {
    let set = snapshot.target_workload();
    let is_outdated = |member: &Ordinal| {
        member_pod(snapshot, *member).is_some_and(|pod| {
            if set.pod_layout.image == to.image {
                pod.revision.as_ref() != Some(&set.update_revision)
            } else {
                let mut containers = pod.containers.iter();
                !containers
                    .any(|it| it.name == set.pod_layout.server_container && it.image == to.image)
            }
        })
    };
    let released = (to.partition..set.replicas)
        .rev()
        .map(|it| set.ordinal_range().nth(it));
    released.filter(is_outdated).map(Effect::Replaces).collect()
}

fn maintenance_effects(snapshot: &Snapshot, member: Ordinal, work: &Maintenance) -> Vec<Effect> {
    match work {
        Maintenance::RemoveHelper => Vec::new(),
        Maintenance::Move(plan, step) => match (step, &plan.running_source) {
            (MoveStep::Prepare | MoveStep::Copy, None) => vec![Effect::Mounts(member)],
            (MoveStep::Copy, Some(_)) => vec![Effect::BlocksWrites(member)],
            (MoveStep::Switch(_), Some(_)) => {
                vec![Effect::Relocates(member), Effect::Removes(member)]
            }
            (
                MoveStep::Prepare
                | MoveStep::Switch(_)
                | MoveStep::Release
                | MoveStep::Discard { .. },
                _,
            ) => Vec::new(),
        },
        Maintenance::TestStart | Maintenance::SetPasswords(_) | Maintenance::AddPasswordsOfPods => {
            vec![Effect::Mounts(member), Effect::Opens(member)]
        }
        Maintenance::Apply(remedy) | Maintenance::Revert(remedy) => match remedy {
            Remedy::Edit(ObjectEdit {
                object: EditedObject::ConfigMap(_),
                ..
            }) => Vec::new(),
            Remedy::Edit(_) | Remedy::RollBack { .. } => snapshot
                .workload_of(member)
                .desired_ordinals()
                .map(Effect::Replaces)
                .collect(),
            Remedy::Files(_) | Remedy::Salvage(_) => {
                vec![Effect::Mounts(member), Effect::Opens(member)]
            }
            Remedy::ChangeOwner(_)
            | Remedy::RecoverWith(_)
            | Remedy::ReplaceData(_)
            | Remedy::Shell => vec![Effect::Mounts(member)],
        },
    }
}
