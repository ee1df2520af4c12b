//! The state that the journal stores for each kind of operation, and its [`Procedure`].

use std::ops::{Deref, DerefMut};

use serde::{Deserialize, Serialize};

use diagnose::galera::stop_record::BootstrapNode;
use diagnose::manifests::helper::BootstrapTestResult;
use diagnose::operation::goal::Goal;
use model::cluster::snapshot::Snapshot;
use model::fact::Why;

use crate::engine::decision::Decision;
use crate::engine::decision::memo::Memo;
use crate::engine::procedure::Procedure;
use crate::operations::config::SettingsChange;
use crate::operations::edit_rollout::EditRollout;
use crate::operations::galera::progress::BootstrapProgress;
use crate::operations::galera::recover::RecoverProcedure;
use crate::operations::galera::start::StartProcedure;
use crate::operations::galera::stop::StopProcedure;
use crate::operations::operator::failover::decide_failover_around_operator;
use crate::operations::operator::scale::OperatorScale;
use crate::operations::operator::scale::suspended::decide_suspended_scale;
use crate::operations::operator::stuck_switchover::EndStuckSwitchover;
use crate::operations::operator::suspension::{SuspendOperator, UnsuspendOperator};
use crate::operations::passwords::PasswordChange;
use crate::operations::pvc::expand::ExpandProcedure;
use crate::operations::pvc::prune::PruneProcedure;
use crate::operations::pvc::relocate::MoveProcedure;
use crate::operations::rebuild::GaleraRebuild;
use crate::operations::rebuild::replica::ReplicaRebuild;
use crate::operations::repair::StartRepair;
use crate::operations::repair::running::TableRepair;
use crate::operations::replication::switchover::Switchover;
use crate::operations::resize::LimitsChange;
use crate::operations::restore::LogicalRestore;
use crate::operations::restore::in_place::InPlaceRestore;
use crate::operations::restore::physical::PhysicalRestore;
use crate::operations::restore::staged::StagedRestore;
use crate::operations::rolling::restart::RestartProcedure;
use crate::operations::scale::ScaleProcedure;
use crate::operations::stop_start::start::StartServers;
use crate::operations::stop_start::stop::StopServers;
use crate::operations::upgrade::Upgrade;
use crate::operations::upgrade::undo::UndoUpgrade;

/// Defines [`Task`] from one row for each kind: its [`Procedure`], and its key in the journal.
macro_rules! define_tasks {
    ($($(#[$doc:meta])* $kind:ident($procedure:ty) = $key:literal,)*) => {
        /// The kind of an operation, with the state that only this kind needs. State that all kinds
        /// share is kept in `Memo`.
        #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
        #[expect(clippy::large_enum_variant, reason = "an operation has only one")]
        pub enum Task {
            $($(#[$doc])* #[serde(rename = $key)] $kind($procedure),)*
        }

        impl Task {
            pub(super) const STORED_KEYS: &[&str] = &[$($key),*];
        }

        impl Deref for Task {
            type Target = dyn Procedure;

            fn deref(&self) -> &Self::Target {
                match self {
                    $(Self::$kind(procedure) => procedure.as_procedure(),)*
                }
            }
        }

        impl DerefMut for Task {
            fn deref_mut(&mut self) -> &mut Self::Target {
                match self {
                    $(Self::$kind(procedure) => procedure.as_procedure_mut(),)*
                }
            }
        }
    };
}

define_tasks! {
    Stop(Box<StopProcedure>) = "stop",
    Start(Box<StartProcedure>) = "start",
    /// `stop` without Galera.
    StopServers(Box<StopServers>) = "stopServers",
    /// `start` without Galera.
    StartServers(Box<StartServers>) = "startServers",
    /// A recovery, with a bootstrap node that is elected or chosen by the user.
    Recover(Box<RecoverProcedure>) = "recover",
    Suspend(SuspendOperator) = "suspend",
    Unsuspend(UnsuspendOperator) = "unsuspend",
    /// Gives a Galera member a new copy of the data.
    Rebuild(GaleraRebuild) = "rebuild",
    /// Gives a replica a new copy of the data.
    RebuildReplica(ReplicaRebuild) = "renewed",
    Upgrade(Box<Upgrade>) = "upgrade",
    UndoUpgrade(Box<UndoUpgrade>) = "undoUpgrade",
    Restart(RestartProcedure) = "restart",
    Scale(Box<ScaleProcedure>) = "scale",
    /// A change of the number of replicas that mariadb-operator carries out.
    OperatorScale(OperatorScale) = "operated",
    /// A switchover, or a failover.
    Switchover(Box<Switchover>) = "switchover",
    /// A failover while a switchover of mariadb-operator hangs.
    EndStuckSwitchover(Box<EndStuckSwitchover>) = "endStuckSwitchover",
    /// A restore into the databases in use.
    InPlaceRestore(Box<InPlaceRestore>) = "restoring",
    /// A restore through staging databases.
    StagedRestore(Box<StagedRestore>) = "staging",
    PhysicalRestore(Box<PhysicalRestore>) = "replacing",
    PrunePvcs(Box<PruneProcedure>) = "pruning",
    ExpandPvcs(Box<ExpandProcedure>) = "expanding",
    MovePvc(Box<MoveProcedure>) = "movePvc",
    RepairStart(Box<StartRepair>) = "repairStart",
    RepairTables(Box<TableRepair>) = "repairTables",
    ChangePasswords(Box<PasswordChange>) = "changePasswords",
    Configure(Box<EditRollout<SettingsChange>>) = "configure",
    Resize(Box<EditRollout<LimitsChange>>) = "resize",
}

/// Reaches a procedure whether or not it is boxed.
trait AsProcedure: Procedure + Sized + 'static {
    fn as_procedure(&self) -> &(dyn Procedure + 'static) {
        self
    }

    fn as_procedure_mut(&mut self) -> &mut (dyn Procedure + 'static) {
        self
    }
}

impl<P: Procedure + 'static> AsProcedure for P {}

impl Task {
    #[must_use]
    pub(super) fn as_upgrade_mut(&mut self) -> Option<&mut Upgrade> {
        match self {
            Self::Upgrade(upgrade) => Some(upgrade),
            Self::UndoUpgrade(undo) => Some(&mut undo.rollout),
            _ => None,
        }
    }

    #[must_use]
    pub(super) fn as_upgrade(&self) -> Option<&Upgrade> {
        match self {
            Self::Upgrade(upgrade) => Some(upgrade),
            Self::UndoUpgrade(undo) => Some(&undo.rollout),
            _ => None,
        }
    }

    #[must_use]
    pub fn as_switchover(&self) -> Option<&Switchover> {
        match self {
            Self::Switchover(switchover) => Some(switchover),
            _ => None,
        }
    }

    /// The decision of a procedure that suspends mariadb-operator only for a part of its steps.
    pub(crate) fn decide_with_own_suspension(
        &self,
        goal: Goal,
        snapshot: &Snapshot,
        memo: &Memo,
    ) -> Option<Result<Decision, Why>> {
        match self {
            Self::Switchover(failover) if goal == Goal::Failover => {
                Some(decide_failover_around_operator(snapshot, memo, failover))
            }
            Self::EndStuckSwitchover(ending) => Some(ending.decide(snapshot, memo)),
            Self::Scale(scale) if memo.original_operator_settings.is_some() => {
                Some(decide_suspended_scale(snapshot, memo, scale))
            }
            _ => None,
        }
    }

    /// How far the bootstrap has come, if this kind of operation can bootstrap a Galera cluster.
    #[must_use]
    pub(crate) fn bootstrap_progress(&self) -> Option<&BootstrapProgress> {
        match self {
            Self::Start(start) => Some(&start.progress),
            Self::Recover(recover) => Some(&recover.progress),
            Self::PhysicalRestore(restore) => Some(&restore.bootstrap_progress),
            _ => None,
        }
    }

    pub(crate) fn bootstrap_progress_mut(&mut self) -> Option<&mut BootstrapProgress> {
        match self {
            Self::Start(start) => Some(&mut start.progress),
            Self::Recover(recover) => Some(&mut recover.progress),
            Self::PhysicalRestore(restore) => Some(&mut restore.bootstrap_progress),
            _ => None,
        }
    }

    /// The member that bootstraps the cluster, once it is known. For `stop`, the one that will do
    /// so at the next start.
    #[must_use]
    pub fn bootstrap_node(&self) -> Option<BootstrapNode> {
        match self {
            Self::Stop(stop) => stop.member_to_stop_last,
            _ => self.bootstrap_progress()?.bootstrap_node,
        }
    }

    /// The result of testing in a helper pod whether the cluster can be bootstrapped. `None` if no
    /// test has run.
    #[must_use]
    pub fn startup_test_result(&self) -> Option<&BootstrapTestResult> {
        match self {
            Self::Stop(stop) => stop.startup_test_result.as_ref(),
            _ => self.bootstrap_progress()?.startup_test_result.as_ref(),
        }
    }
}

impl From<LogicalRestore> for Task {
    fn from(restore: LogicalRestore) -> Self {
        match restore {
            LogicalRestore::Staged(procedure) => Self::StagedRestore(procedure),
            LogicalRestore::InPlace(procedure) => Self::InPlaceRestore(procedure),
        }
    }
}
