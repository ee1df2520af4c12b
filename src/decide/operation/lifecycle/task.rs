//! The state that the journal stores for each kind of operation, and its [`Procedure`].

use std::ops::{Deref, DerefMut};

use serde::{Deserialize, Serialize};

use crate::decide::galera::stop_record::BootstrapNode;
use crate::decide::helper::BootstrapTestResult;
use crate::decide::operation::galera::progress::BootstrapProgress;
use crate::decide::operation::galera::recover::RecoverProcedure;
use crate::decide::operation::galera::start::StartProcedure;
use crate::decide::operation::galera::stop::StopProcedure;
use crate::decide::operation::hold::ServerHold;
use crate::decide::operation::operator::scale::OperatorScale;
use crate::decide::operation::operator::suspension::{SuspendOperator, UnsuspendOperator};
use crate::decide::operation::password::PasswordChange;
use crate::decide::operation::procedure::Procedure;
use crate::decide::operation::pvc::expand::ExpandProcedure;
use crate::decide::operation::pvc::prune::PruneProcedure;
use crate::decide::operation::pvc::relocate::MoveProcedure;
use crate::decide::operation::rebuild::GaleraRebuild;
use crate::decide::operation::rebuild::replica::ReplicaRebuild;
use crate::decide::operation::repair::StartRepair;
use crate::decide::operation::repair::running::TableRepair;
use crate::decide::operation::restore::LogicalRestore;
use crate::decide::operation::restore::in_place::InPlaceRestore;
use crate::decide::operation::restore::physical::PhysicalRestore;
use crate::decide::operation::restore::staged::StagedRestore;
use crate::decide::operation::rolling::restart::RestartProcedure;
use crate::decide::operation::rolling::upgrade::Upgrade;
use crate::decide::operation::scale::ScaleProcedure;
use crate::decide::operation::stop_start::start::StartServers;
use crate::decide::operation::stop_start::stop::StopServers;
use crate::decide::operation::switchover::Switchover;

/// The kind of an operation, with the state that only this kind needs. State that all kinds share
/// is kept in `Memo`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Task {
    Stop(Box<StopProcedure>),
    Start(Box<StartProcedure>),
    /// `stop` without Galera.
    StopServers(Box<StopServers>),
    /// `start` without Galera.
    StartServers(Box<StartServers>),
    /// A recovery, with a bootstrap node that is elected or chosen by the user.
    Recover(Box<RecoverProcedure>),
    Suspend(SuspendOperator),
    Unsuspend(UnsuspendOperator),
    /// Gives a Galera member a new copy of the data.
    Rebuild(GaleraRebuild),
    /// Gives a replica a new copy of the data.
    #[serde(rename = "renewed")]
    RebuildReplica(ReplicaRebuild),
    Upgrade(Box<Upgrade>),
    Restart(RestartProcedure),
    Scale(Box<ScaleProcedure>),
    /// A change of the number of replicas that mariadb-operator carries out.
    #[serde(rename = "operated")]
    OperatorScale(OperatorScale),
    /// A switchover, or a failover.
    Switchover(Box<Switchover>),
    /// A restore into the databases in use.
    #[serde(rename = "restoring")]
    InPlaceRestore(Box<InPlaceRestore>),
    /// A restore through staging databases.
    #[serde(rename = "staging")]
    StagedRestore(Box<StagedRestore>),
    #[serde(rename = "replacing")]
    PhysicalRestore(Box<PhysicalRestore>),
    #[serde(rename = "pruning")]
    PrunePvcs(Box<PruneProcedure>),
    #[serde(rename = "expanding")]
    ExpandPvcs(Box<ExpandProcedure>),
    MovePvc(Box<MoveProcedure>),
    RepairStart(Box<StartRepair>),
    RepairTables(Box<TableRepair>),
    ChangePasswords(Box<PasswordChange>),
}

impl Task {
    #[must_use]
    pub fn server_holds(&self) -> Vec<&ServerHold> {
        match self {
            Self::RepairStart(repair) => vec![&repair.hold],
            Self::ChangePasswords(change) => change.holds().collect(),
            _ => Vec::new(),
        }
    }

    /// How far the bootstrap has come, if this kind of operation can bootstrap a Galera cluster.
    #[must_use]
    pub fn bootstrap_progress(&self) -> Option<&BootstrapProgress> {
        match self {
            Self::Start(start) => Some(&start.progress),
            Self::Recover(recover) => Some(&recover.progress),
            Self::PhysicalRestore(restore) => Some(&restore.bootstrap_progress),
            _ => None,
        }
    }

    pub fn bootstrap_progress_mut(&mut self) -> Option<&mut BootstrapProgress> {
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

impl Deref for Task {
    type Target = dyn Procedure;

    fn deref(&self) -> &Self::Target {
        match self {
            Self::Stop(procedure) => procedure.as_ref(),
            Self::Start(procedure) => procedure.as_ref(),
            Self::StopServers(procedure) => procedure.as_ref(),
            Self::StartServers(procedure) => procedure.as_ref(),
            Self::Recover(procedure) => procedure.as_ref(),
            Self::Suspend(procedure) => procedure,
            Self::Unsuspend(procedure) => procedure,
            Self::Rebuild(procedure) => procedure,
            Self::RebuildReplica(procedure) => procedure,
            Self::Restart(procedure) => procedure,
            Self::OperatorScale(procedure) => procedure,
            Self::Upgrade(procedure) => procedure.as_ref(),
            Self::Scale(procedure) => procedure.as_ref(),
            Self::Switchover(procedure) => procedure.as_ref(),
            Self::InPlaceRestore(procedure) => procedure.as_ref(),
            Self::StagedRestore(procedure) => procedure.as_ref(),
            Self::PhysicalRestore(procedure) => procedure.as_ref(),
            Self::PrunePvcs(procedure) => procedure.as_ref(),
            Self::ExpandPvcs(procedure) => procedure.as_ref(),
            Self::MovePvc(procedure) => procedure.as_ref(),
            Self::RepairStart(procedure) => procedure.as_ref(),
            Self::RepairTables(procedure) => procedure.as_ref(),
            Self::ChangePasswords(procedure) => procedure.as_ref(),
        }
    }
}

impl DerefMut for Task {
    fn deref_mut(&mut self) -> &mut Self::Target {
        match self {
            Self::Stop(procedure) => procedure.as_mut(),
            Self::Start(procedure) => procedure.as_mut(),
            Self::StopServers(procedure) => procedure.as_mut(),
            Self::StartServers(procedure) => procedure.as_mut(),
            Self::Recover(procedure) => procedure.as_mut(),
            Self::Suspend(procedure) => procedure,
            Self::Unsuspend(procedure) => procedure,
            Self::Rebuild(procedure) => procedure,
            Self::RebuildReplica(procedure) => procedure,
            Self::Restart(procedure) => procedure,
            Self::OperatorScale(procedure) => procedure,
            Self::Upgrade(procedure) => procedure.as_mut(),
            Self::Scale(procedure) => procedure.as_mut(),
            Self::Switchover(procedure) => procedure.as_mut(),
            Self::InPlaceRestore(procedure) => procedure.as_mut(),
            Self::StagedRestore(procedure) => procedure.as_mut(),
            Self::PhysicalRestore(procedure) => procedure.as_mut(),
            Self::PrunePvcs(procedure) => procedure.as_mut(),
            Self::ExpandPvcs(procedure) => procedure.as_mut(),
            Self::MovePvc(procedure) => procedure.as_mut(),
            Self::RepairStart(procedure) => procedure.as_mut(),
            Self::RepairTables(procedure) => procedure.as_mut(),
            Self::ChangePasswords(procedure) => procedure.as_mut(),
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
