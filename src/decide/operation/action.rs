//! What a step does.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::decide::helper::StateChange;
use crate::model::backup::Dump;
use crate::model::kubernetes::{RoleLabel, StatefulSet};
use crate::model::names::{Ordinal, Target};
use crate::model::operator::Steering;

use super::replace::files::{FileAction, RestoreVolumes};
use super::restore::staged::RestoreStep;
use super::stopped::{BootstrapNode, Stopped};

/// The ordinals of a StatefulSet, `[start, start + replicas)`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Range {
    pub start: u32,
    pub replicas: u32,
}

impl Range {
    #[must_use]
    pub const fn of(set: &StatefulSet) -> Self {
        Self {
            start: set.start,
            replicas: set.replicas,
        }
    }

    pub fn ordinals(self) -> impl DoubleEndedIterator<Item = Ordinal> {
        (self.start..self.start.saturating_add(self.replicas)).map(Ordinal)
    }

    /// The first ordinal above it.
    #[must_use]
    pub const fn end(self) -> u32 {
        self.start.saturating_add(self.replicas)
    }

    #[must_use]
    pub const fn with(self, replicas: u32) -> Self {
        Self { replicas, ..self }
    }
}

/// What decides which pods run what.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Rollout {
    /// Of the database container in the pod template.
    pub image: String,
    /// Pods of an index below this keep their revision: ordinals below `ordinals.start + partition`.
    pub partition: u32,
    /// `spec.updateStrategy.type` of the `MariaDB` object. `None`: no operator manages the StatefulSet.
    #[serde(default)]
    pub strategy: Option<String>,
}

/// A primary that is being replaced.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PrimaryMove {
    pub from: Ordinal,
    pub to: Ordinal,
    /// The Services that select only the primary, and will select the new one.
    pub services: Vec<String>,
    /// The label that marks the pod of the primary, and moves with the Services.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub label: Option<RoleLabel>,
    /// The promotion has begun, which is irreversible (safety F6).
    #[serde(default)]
    pub promoting: bool,
    /// Replicas that ran no server when it was begun.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub away: BTreeSet<Ordinal>,
    /// Of a failover: replicas that cannot replicate from the new primary and stay as they are, with the reason.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub detached: Vec<(Ordinal, String)>,
    /// Of a failover: the user has accepted the loss of what only these replicas have received.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub forfeited: BTreeSet<Ordinal>,
    /// The semi-synchronous replication of the old primary, if the new one does not have it enabled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub semi_sync: Option<SemiSyncWait>,
}

/// How a primary waits for the acknowledgement of a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SemiSyncWait {
    pub timeout_ms: u64,
    pub after_sync: bool,
}

/// A change of the cluster, or of what is known about it. Everything that is written passes through here.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum Action {
    /// Sets `replicas` and `ordinals.start` of the StatefulSet.
    Range { from: Range, to: Range },
    /// Sets `persistentVolumeClaimRetentionPolicy.whenScaled`.
    WhenScaled { delete: bool },
    /// Reads the state files of stopped members with helper pods.
    Inspect { ordinals: Vec<Ordinal> },
    /// Records beside the journal how the cluster was stopped.
    Record { stopped: Box<Stopped> },
    /// Removes that record: the cluster runs again.
    Forget,
    /// Deletes pods of the StatefulSet, each only if it is still the one that was seen (safety B1).
    DeletePods { ordinals: Vec<Ordinal> },
    /// Reads everything that is known of the data directories of stopped members, also with helper pods.
    Read { ordinals: Vec<Ordinal> },
    /// Reads the volumes of other StatefulSets of the same Galera cluster (safety A11).
    ReadOutside { sets: Vec<Target> },
    /// Runs position recovery in these data directories (safety A4).
    Recover { datadirs: BTreeMap<Ordinal, String> },
    /// Notes the bootstrap node and the state UUID in the journal.
    Elect {
        #[serde(rename = "founder")]
        bootstrap_node: BootstrapNode,
    },
    /// Changes `grastate.dat` of a stopped member (safety A5).
    Write {
        ordinal: Ordinal,
        datadir: String,
        change: StateChange,
    },
    /// Writes a `gvwstate.dat` that names only this member.
    Form {
        #[serde(rename = "founder")]
        bootstrap_node: BootstrapNode,
        datadir: String,
    },
    /// Closes the client connections to a server, each after its transaction, and the last ones after this time.
    Drain { ordinal: Ordinal, seconds: u64 },
    /// Creates the bootstrap pod: it runs outside of the StatefulSet, on the volume of one ordinal (safety A6). `holds`: no Service sends
    /// clients to it.
    Bootstrap {
        ordinal: Ordinal,
        #[serde(default)]
        holds: bool,
        /// The ordinal whose host name it takes. `None`: its own.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        host: Option<Ordinal>,
    },
    /// Notes in the journal that the bootstrap pod of `ordinal` takes the host name of `host`, and deletes the one that did not start.
    BorrowHost { ordinal: Ordinal, host: Ordinal },
    /// Stops here until the user has checked the data of the bootstrap node and resumes the operation (safety A10).
    Hold { ordinal: Ordinal },
    /// Deletes the bootstrap pod, whose server shuts down gracefully.
    EndBootstrap { ordinal: Ordinal },
    /// Discards the election and what it was based on: from here on this is a recovery (safety A8). `ended`: the bootstrap pod of this
    /// ordinal is deleted first.
    BeginAgain { ended: Option<Ordinal> },
    /// Removes the position from a data directory, so that the next start takes an SST. A server may run on it (safety B10). `pod`: uid of
    /// the pod that exists.
    Reset {
        ordinal: Ordinal,
        datadir: String,
        pod: Option<String>,
    },
    /// Deletes a PVC, only if it is still the one that was seen.
    DeleteClaim { name: String, uid: String },
    /// Requests another size for a PVC, only if it still requests `from`.
    ExpandClaim {
        name: String,
        uid: String,
        from: String,
        to: String,
    },
    /// Reads the volumes of ordinals that are no members with helper pods, as far as that is possible.
    ReadVolumes { ordinals: Vec<Ordinal> },
    /// Creates the PVCs of a new ordinal, as large as those of `like`. `mark`: the operation that creates them.
    Claim {
        ordinal: Ordinal,
        like: Ordinal,
        mark: String,
    },
    /// Copies the data of `donor`, and what it replicates from, to the empty volume of a new ordinal.
    Seed {
        ordinal: Ordinal,
        donor: Ordinal,
        datadir: String,
    },
    /// Sets how far mariadb-operator may act (safety F4).
    Steer { from: Steering, to: Steering },
    /// Sets `safe_to_bootstrap` to 0 in the `grastate.dat` of a running member.
    Unflag { ordinal: Ordinal, datadir: String },
    /// Runs the start program of the StatefulSet in a pod without its data, and reads the files of `reads` with pods beside the servers.
    TryStart {
        ordinal: Ordinal,
        datadir: String,
        reads: Vec<Ordinal>,
    },
    /// Starts an image in a pod without any volume, and asks its server for its version.
    Try {
        image: String,
        /// The path of the Galera library that it must have. `None`: it requires none.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        provider: Option<String>,
    },
    /// Sets the image in the pod template and the partition, in one change. `revision`: the one that the template had then, if it
    /// is the one to continue with.
    Rollout {
        from: Rollout,
        to: Rollout,
        revision: Option<String>,
    },
    /// Evicts a pod: a PodDisruptionBudget may refuse it (safety B9).
    Evict { ordinal: Ordinal },
    /// Makes a server read-only: the old primary of a switchover, or a replica of mariadb-operator.
    #[serde(rename = "close")]
    MakeReadOnly { ordinal: Ordinal },
    /// Converts the system tables of one server to its version.
    Convert { ordinal: Ordinal },
    /// Makes a primary writable again.
    #[serde(rename = "open")]
    MakeWritable { ordinal: Ordinal },
    /// Checks that the replication account is known, and notes in the journal which server is to replace the primary.
    #[serde(rename = "handOver")]
    BeginPrimaryMove {
        #[serde(rename = "handover")]
        primary_move: PrimaryMove,
    },
    /// Has the scheduled events of `from` run on the new primary, and notes in the journal that no switchover is under way.
    #[serde(rename = "handedOver")]
    FinishPrimaryMove {
        ordinal: Ordinal,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        from: Option<Ordinal>,
    },
    /// Has these servers replicate from `source`.
    Follow {
        ordinals: Vec<Ordinal>,
        source: Ordinal,
    },
    /// Has Services that select the pod of one ordinal select that of another, and moves the label with the role.
    Lead {
        services: Vec<String>,
        from: Ordinal,
        to: Ordinal,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        label: Option<RoleLabel>,
    },
    /// Adds labels to a pod.
    Label {
        ordinal: Ordinal,
        labels: BTreeMap<String, String>,
    },
    /// Has a replica apply its relay log, and waits some seconds for that.
    Apply { ordinal: Ordinal },
    /// Ends a server's own replication and makes it writable.
    Promote {
        ordinal: Ordinal,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        semi_sync: Option<SemiSyncWait>,
    },
    /// Deletes the pod of a server that does not respond, with a grace period of 1 s, and waits until it is gone.
    Fence { ordinal: Ordinal },
    /// Copies the data of `donor` beside that of a replica.
    Copy {
        ordinal: Ordinal,
        donor: Ordinal,
        datadir: String,
        mark: String,
    },
    /// Deletes the data of a replica that does not run, and puts that copy into its place.
    Place {
        ordinal: Ordinal,
        datadir: String,
        mark: String,
    },
    /// Deletes that copy.
    Discard { ordinal: Ordinal, datadir: String },
    /// Stops the server of a pod, and keeps the StatefulSet from creating another one: a finalizer holds the Pod object.
    Park { ordinal: Ordinal },
    /// Removes that finalizer, so that the StatefulSet creates another pod.
    Unpark { ordinal: Ordinal },
    /// Sets how long a primary waits for the acknowledgement of a replica (`rpl_semi_sync_master_timeout`).
    Acknowledge { ordinal: Ordinal, milliseconds: u64 },
    /// Sets the quorum weight (`pc.weight`) of a running Galera member.
    SetWeight { ordinal: Ordinal, weight: u32 },
    /// Makes these servers read-only or writable.
    Seal {
        ordinals: Vec<Ordinal>,
        read_only: bool,
    },
    /// Dumps databases of a server to a local file.
    Save {
        ordinal: Ordinal,
        databases: Vec<String>,
        file: String,
    },
    /// Drops the databases in `drops`, and loads the dump in a local file, which replaces `databases`.
    Load {
        ordinal: Ordinal,
        file: String,
        dump: Option<Dump>,
        databases: Vec<String>,
        drops: Vec<String>,
    },
    /// A step of a restore through staging databases, on this server.
    Restore { ordinal: Ordinal, step: RestoreStep },
    /// A part of a physical restore.
    Files {
        volumes: Box<RestoreVolumes>,
        action: FileAction,
    },
    /// Has mariadb-operator make another server the primary, without loss.
    MovePrimary { to: Ordinal },
    /// Has mariadb-operator run another number of replicas. `failed`: why the scale-out that this cancels has failed.
    Replicas {
        from: u32,
        to: u32,
        failed: Option<String>,
    },
}

/// What the loop of operations has to know about a kind of action.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Nature {
    pub checks: Checks,
    /// An operation that has begun nothing else has nothing to revert or to complete.
    pub changes: bool,
    /// No client can write until it is done: an interrupt takes effect only after it.
    pub awaited: bool,
    /// The API server says in a dry run whether it would accept it.
    pub tested: bool,
    /// It does no harm to try it again, whatever the error was.
    pub repeatable: bool,
    /// The journal keeps a result of it that the cluster does not show afterwards.
    pub kept: bool,
}

/// How many checks must lead to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Checks {
    /// It only changes the journal, as the servers report.
    One,
    /// Two in succession: it changes nothing, or a network partition does not look like this.
    Two,
    /// Two that are some seconds apart.
    Apart,
}

const OBJECT: Nature = Nature {
    checks: Checks::Apart,
    changes: true,
    awaited: false,
    tested: true,
    repeatable: false,
    kept: false,
};
const READ: Nature = Nature {
    checks: Checks::Two,
    changes: false,
    repeatable: true,
    kept: true,
    ..OBJECT
};
const HELPER: Nature = Nature {
    kept: true,
    ..OBJECT
};
const STATEMENT: Nature = Nature {
    tested: false,
    repeatable: true,
    ..OBJECT
};
const AWAITED: Nature = Nature {
    checks: Checks::Two,
    awaited: true,
    ..STATEMENT
};
const NOTE: Nature = Nature {
    tested: false,
    kept: true,
    ..OBJECT
};

impl Action {
    #[must_use]
    pub const fn nature(&self) -> Nature {
        match self {
            Self::Range { .. }
            | Self::WhenScaled { .. }
            | Self::DeletePods { .. }
            | Self::Bootstrap { .. }
            | Self::DeleteClaim { .. }
            | Self::Steer { .. }
            | Self::Rollout { .. }
            | Self::Evict { .. }
            | Self::Fence { .. }
            | Self::Replicas { .. }
            | Self::Park { .. }
            | Self::Unpark { .. } => OBJECT,
            // The bootstrap pod does not exist before.
            Self::EndBootstrap { .. } => Nature {
                tested: false,
                ..OBJECT
            },
            Self::ExpandClaim { .. } => Nature {
                kept: true,
                ..OBJECT
            },
            Self::Inspect { .. }
            | Self::ReadVolumes { .. }
            | Self::Read { .. }
            | Self::TryStart { .. }
            | Self::Try { .. } => READ,
            Self::ReadOutside { .. } => Nature {
                tested: false,
                ..READ
            },
            // It writes no more than any start of the server does.
            Self::Recover { .. } => Nature {
                changes: false,
                ..HELPER
            },
            Self::Write { .. }
            | Self::Claim { .. }
            | Self::Seed { .. }
            | Self::Copy { .. }
            | Self::Place { .. }
            | Self::Discard { .. }
            | Self::MovePrimary { .. } => HELPER,
            Self::Files {
                action: FileAction::EnableEvents { .. },
                ..
            } => Nature {
                checks: Checks::Two,
                kept: true,
                ..STATEMENT
            },
            Self::Files { .. } => Nature {
                checks: Checks::Two,
                ..HELPER
            },
            Self::Form { .. } | Self::Reset { .. } => Nature {
                repeatable: true,
                ..HELPER
            },
            Self::Unflag { .. }
            | Self::MakeReadOnly { .. }
            | Self::Acknowledge { .. }
            | Self::SetWeight { .. }
            | Self::Seal {
                read_only: true, ..
            } => STATEMENT,
            // It does no more than a replica does by itself.
            Self::Apply { .. } => Nature {
                changes: false,
                ..STATEMENT
            },
            Self::Convert { .. } => Nature {
                kept: true,
                ..STATEMENT
            },
            Self::Drain { .. } => Nature {
                checks: Checks::Two,
                kept: true,
                ..STATEMENT
            },
            Self::MakeWritable { .. }
            | Self::Follow { .. }
            | Self::Promote { .. }
            | Self::Seal {
                read_only: false, ..
            } => AWAITED,
            Self::Lead { .. } | Self::Label { .. } => Nature {
                tested: true,
                repeatable: false,
                ..AWAITED
            },
            Self::Record { .. }
            | Self::Elect { .. }
            | Self::Hold { .. }
            | Self::BeginAgain { .. }
            | Self::BorrowHost { .. }
            | Self::Load { .. } => NOTE,
            Self::Forget | Self::FinishPrimaryMove { .. } => Nature {
                checks: Checks::One,
                ..NOTE
            },
            Self::BeginPrimaryMove { .. } => Nature {
                checks: Checks::One,
                changes: false,
                ..NOTE
            },
            Self::Restore { .. } => Nature {
                checks: Checks::One,
                ..NOTE
            },
            Self::Save { .. } => Nature {
                checks: Checks::Two,
                changes: false,
                ..NOTE
            },
        }
    }

    /// The PVC that it deletes or expands.
    #[must_use]
    pub fn claim(&self) -> Option<&str> {
        match self {
            Self::DeleteClaim { name, .. } | Self::ExpandClaim { name, .. } => Some(name),
            _ => None,
        }
    }

    /// Of a change of the range: what it was and what it becomes.
    #[must_use]
    pub const fn range(&self) -> Option<(Range, Range)> {
        match self {
            Self::Range { from, to } => Some((*from, *to)),
            _ => None,
        }
    }

    /// Of a change of image or partition: what it was and what it becomes.
    #[must_use]
    pub const fn rollout(&self) -> Option<(&Rollout, &Rollout)> {
        match self {
            Self::Rollout { from, to, .. } => Some((from, to)),
            _ => None,
        }
    }

    /// Of a change of the operator's settings: what they were and what they become.
    #[must_use]
    pub const fn steering(&self) -> Option<(&Steering, &Steering)> {
        match self {
            Self::Steer { from, to } => Some((from, to)),
            _ => None,
        }
    }

    /// Whether it runs beside its neighbours that are of the same kind: it writes the position of a stopped member, and depends on no
    /// other one. A position is removed on its own: only the files of the others show then why.
    #[must_use]
    pub fn is_independent(&self) -> bool {
        let writes = |change: &StateChange| {
            change
                .after
                .as_ref()
                .is_some_and(|state| state.seqno.is_some())
        };
        match self {
            Self::Write { change, .. } => writes(change),
            // A trial start mounts no data.
            Self::TryStart { reads, .. } => reads.is_empty(),
            _ => false,
        }
    }

    /// Whether it only lets the StatefulSet start more members. A joiner does no harm, whatever the network did a moment ago.
    #[must_use]
    pub const fn only_starts(&self) -> bool {
        matches!(self, Self::Range { from, to } if to.replicas > from.replicas && to.start <= from.start && to.end() >= from.end())
    }

    /// Whether it follows when members have joined, and relies on them.
    #[must_use]
    pub const fn completes(&self) -> bool {
        matches!(
            self,
            Self::EndBootstrap { .. } | Self::WhenScaled { delete: true }
        )
    }

    /// Whether it may be left at any moment, because it changes nothing that clients use.
    #[must_use]
    pub const fn is_interruptible(&self) -> bool {
        matches!(
            self,
            Self::Restore {
                step: RestoreStep::Stage,
                ..
            }
        )
    }

    /// Whether it waits for locked tables, and clients wait with it.
    #[must_use]
    pub const fn waits_for_locks(&self) -> bool {
        matches!(self, Self::MakeReadOnly { .. } | Self::Seal { .. })
    }

    /// Whether it makes a server read-only, directly or through mariadb-operator.
    #[must_use]
    pub const fn makes_read_only(&self) -> bool {
        matches!(
            self,
            Self::MakeReadOnly { .. }
                | Self::Seal {
                    read_only: true,
                    ..
                }
                | Self::MovePrimary { .. }
        )
    }
}
