//! The kinds of operations.

use serde::{Deserialize, Serialize};

use crate::model::snapshot::Snapshot;
use crate::model::topology::Topology;

/// The goal of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Goal {
    /// Every member stopped in order, the last one recorded.
    Stop,
    /// The member that stopped last is bootstrapped, then the others join.
    Start,
    /// A Galera cluster without a primary component, recovered.
    Recover,
    /// A new copy of the data for one member of a running cluster.
    Rebuild,
    /// As `Recover`, with the bootstrap node that the user chooses.
    Bootstrap,
    /// Another number of members, one at a time.
    Scale,
    /// mariadb-operator suspended for the cluster.
    Suspend,
    /// mariadb-operator resumed for the cluster.
    Unsuspend,
    /// Another image, one pod after the other.
    Upgrade,
    /// Every pod, or one, replaced by a new one.
    Restart,
    /// Another primary, while the old one responds.
    Switchover,
    /// Another primary, while the old one does not respond.
    Failover,
    /// The databases of a backup in place of those that there are.
    Restore,
    /// The files of a backup in place of every data directory.
    Replace,
    /// Left-over PVCs deleted, if the members have their data.
    Prune,
    /// Larger data volumes.
    Expand,
}

/// What an operation does to the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Every member is stopped.
    Stops,
    /// The cluster is started while no server runs.
    Bootstraps,
    /// Pods are stopped or started while the others run.
    MovesPods,
    /// mariadb-operator is told how far it may act.
    Steers,
    /// Another server becomes the primary.
    MovesPrimary,
    /// Databases are replaced.
    Loads,
    /// PVCs are changed, each independently of the others.
    ChangesClaims,
}

impl Goal {
    /// The command, as it is typed.
    #[must_use]
    pub const fn verb(self) -> &'static str {
        match self {
            Self::Stop => "stop",
            Self::Start => "start",
            Self::Recover => "galera recover",
            Self::Rebuild => "rebuild",
            Self::Bootstrap => "galera bootstrap",
            Self::Scale => "scale",
            Self::Suspend => "suspend",
            Self::Unsuspend => "unsuspend",
            Self::Upgrade => "upgrade",
            Self::Restart => "restart",
            Self::Switchover => "switchover",
            Self::Failover => "failover",
            Self::Restore | Self::Replace => "restore",
            Self::Prune => "pvc prune",
            Self::Expand => "pvc expand",
        }
    }

    /// What the user can do once it is irreversible.
    #[must_use]
    pub const fn instead_of_abort(self) -> &'static str {
        match self {
            Self::Stop => "complete it, then start the cluster",
            Self::Start | Self::Recover | Self::Bootstrap => "complete it, then stop the cluster",
            Self::Suspend | Self::Unsuspend => "run the opposite command",
            Self::Replace => "complete it, then restore the archive of the old data",
            Self::Scale => "complete it, then scale back",
            Self::Rebuild => "complete it, so that the member has complete data again",
            Self::Upgrade => {
                "complete it, because a newer server has opened data, or the former state is unknown"
            }
            Self::Restart
            | Self::Switchover
            | Self::Failover
            | Self::Restore
            | Self::Prune
            | Self::Expand => "complete it",
        }
    }

    #[must_use]
    pub const fn effect(self) -> Effect {
        match self {
            Self::Stop => Effect::Stops,
            Self::Start | Self::Recover | Self::Bootstrap | Self::Replace => Effect::Bootstraps,
            Self::Rebuild | Self::Scale | Self::Upgrade | Self::Restart => Effect::MovesPods,
            Self::Suspend | Self::Unsuspend => Effect::Steers,
            Self::Switchover | Self::Failover => Effect::MovesPrimary,
            Self::Restore => Effect::Loads,
            Self::Prune | Self::Expand => Effect::ChangesClaims,
        }
    }

    /// Whether mariadb-operator is suspended until the end of the operation.
    #[must_use]
    pub const fn steers(self) -> bool {
        matches!(
            self.effect(),
            Effect::Stops | Effect::Bootstraps | Effect::Loads
        )
    }

    /// Whether mariadb-operator continues as before when it is done. After a stop it stays suspended.
    #[must_use]
    pub const fn gives_back(self) -> bool {
        matches!(self.effect(), Effect::Bootstraps | Effect::Loads)
    }

    /// Whether it leaves nothing incomplete after any step. Then it may end at any time, and any other operation may take its place: a slow
    /// expansion must not delay a failover.
    #[must_use]
    pub const fn yields(self) -> bool {
        matches!(self.effect(), Effect::ChangesClaims)
    }

    /// Whether the cluster is bootstrapped.
    #[must_use]
    pub const fn bootstraps(self) -> bool {
        matches!(self.effect(), Effect::Bootstraps)
    }

    /// Whether pods are stopped or started.
    #[must_use]
    pub const fn moves_pods(self) -> bool {
        matches!(
            self.effect(),
            Effect::Stops | Effect::Bootstraps | Effect::MovesPods
        )
    }

    /// Whether the data directories are read to find the bootstrap node.
    #[must_use]
    pub const fn elects(self) -> bool {
        matches!(self, Self::Recover | Self::Bootstrap)
    }

    /// Whether the steps are known only after the volumes were read, and are confirmed then.
    #[must_use]
    pub const fn reads_first(self) -> bool {
        self.elects() || matches!(self, Self::Prune)
    }

    /// Whether the first step relies on what servers report of each other: for 6.3 s after a network partition begins, both sides report
    /// Primary (safety G1).
    #[must_use]
    pub fn settles(self, seen: &Snapshot) -> bool {
        match self.effect() {
            Effect::Stops | Effect::MovesPods => true,
            Effect::MovesPrimary | Effect::Loads => !self.is_proven_by_positions(seen),
            Effect::Steers => self == Self::Unsuspend,
            Effect::Bootstraps | Effect::ChangesClaims => false,
        }
    }

    /// Whether clients cannot write until it is done. Then the check before each step is the only one: it decides anew whether the primary
    /// responds, and a server that hangs costs the time limit of a pod in every check.
    #[must_use]
    pub fn is_urgent(self) -> bool {
        self == Self::Failover
    }

    /// Whether two checks in succession are enough for every step and for the end: what replicating servers have is proven by their
    /// positions.
    #[must_use]
    pub fn is_proven_by_positions(self, seen: &Snapshot) -> bool {
        let by_positions = matches!(self.effect(), Effect::MovesPrimary | Effect::Loads);
        self.is_urgent() || by_positions && Topology::of(seen) != Topology::Galera
    }

    /// Whether it is for Galera clusters only.
    #[must_use]
    pub const fn is_of_galera(self) -> bool {
        matches!(self.effect(), Effect::Stops | Effect::Bootstraps) || matches!(self, Self::Rebuild)
    }
}
