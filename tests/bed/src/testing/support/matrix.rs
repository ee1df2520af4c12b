//! The rows and columns of `docs/support.md`: kinds of cluster, and commands.

use crate::testing::shape::{ClusterKind, ClusterShape, MariadbSeries};

/// A common kind of cluster.
pub struct SupportRow {
    pub title: &'static str,
    pub description: &'static str,
    /// Its name is also that of the row, in the trial and in the stored results.
    pub shape: ClusterShape,
}

/// The rows, in the order of the page.
#[must_use]
pub fn support_rows() -> Vec<SupportRow> {
    use ClusterKind::{Galera, Replication, Single};
    use MariadbSeries::{V10_11, V11_8};

    let row = |title, description, shape| SupportRow {
        title,
        description,
        shape: ClusterShape {
            storage_class: "bed-xfs-grow",
            size: "768Mi",
            // The bed has three nodes, and `scale` adds members.
            has_anti_affinity: false,
            ..shape
        },
    };
    vec![
        row(
            "single server",
            "a StatefulSet of one pod, with a PodDisruptionBudget",
            ClusterShape::new(Single, V11_8),
        ),
        row(
            "Deployment",
            "a single server with a named PVC and the default strategy, `RollingUpdate`",
            ClusterShape::deployment(V11_8),
        ),
        row(
            "Galera",
            "a StatefulSet of three members, with `OrderedReady`",
            ClusterShape::new(Galera, V11_8),
        ),
        row(
            "replication, roles by ordinal",
            "a StatefulSet of three servers, in which the ordinal decides the role at every start. \
             Only ordinal 0 has a binary log, and no Service selects it",
            ClusterShape::textbook(V11_8),
        ),
        row(
            "Bitnami replication (imitation)",
            "a StatefulSet for the primary and one for two replicas, with roles as flags and random server \
             ids: an imitation of Bitnami's chart `mariadb` and its image",
            ClusterShape::two_sets(V10_11),
        ),
        row(
            "Bitnami Galera (imitation)",
            "three members in an imitation of the chart `mariadb-galera` and its image, with our \
             own start script",
            ClusterShape::bitnami(V10_11),
        ),
        row(
            "operator: single server",
            "a `MariaDB` object of mariadb-operator",
            ClusterShape::operator(Single, V11_8),
        ),
        row(
            "operator: replication",
            "the same with three servers, without `bootstrapFrom`",
            ClusterShape::operator(Replication, V11_8),
        ),
        row(
            "operator: Galera",
            "the same with three Galera members",
            ClusterShape::operator(Galera, V11_8),
        ),
    ]
}

/// A command, or one use of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SupportColumn {
    Status,
    Sql,
    Backup,
    Restore,
    ScaleOut,
    ScaleIn,
    PvcPrune,
    PvcExpand,
    Rebuild,
    Restart,
    Switchover,
    Grastate,
    Recover,
    Bootstrap,
    Upgrade,
    Failover,
}

impl SupportColumn {
    /// The order of a run: each cell finds what it requires, and those that change
    /// a cluster for good come last.
    pub const ALL: [Self; 16] = [
        Self::Status,
        Self::Sql,
        Self::Backup,
        Self::Restore,
        Self::ScaleOut,
        Self::ScaleIn,
        Self::PvcPrune,
        Self::PvcExpand,
        Self::Rebuild,
        Self::Restart,
        Self::Switchover,
        Self::Grastate,
        Self::Recover,
        Self::Bootstrap,
        Self::Upgrade,
        Self::Failover,
    ];

    /// The name in the stored results, and in a selection of cells.
    #[must_use]
    pub const fn key(self) -> &'static str {
        match self {
            Self::Status => "status",
            Self::Sql => "sql",
            Self::Backup => "backup",
            Self::Restore => "restore",
            Self::ScaleOut => "scale-out",
            Self::ScaleIn => "scale-in",
            Self::PvcPrune => "prune",
            Self::PvcExpand => "expand",
            Self::Rebuild => "rebuild",
            Self::Restart => "restart",
            Self::Switchover => "switchover",
            Self::Grastate => "grastate",
            Self::Recover => "recover",
            Self::Bootstrap => "bootstrap",
            Self::Upgrade => "upgrade",
            Self::Failover => "failover",
        }
    }

    /// The heading of the column, and what its cells do and check.
    pub(super) const fn heading_and_description(self) -> (&'static str, &'static str) {
        match self {
            Self::Status => ("`status`", "lists every pod, and reports no error"),
            Self::Sql => ("`sql`", "writes a row, and reads it on all servers"),
            Self::Backup => (
                "`backup create`",
                "writes a dump with known rows to a local file",
            ),
            Self::Restore => ("`restore`", "brings back deleted rows on all servers"),
            Self::ScaleOut => (
                "`scale` out",
                "adds one member; with the operator's Galera, two",
            ),
            Self::ScaleIn => ("`scale` in", "removes them again"),
            Self::PvcPrune => ("`pvc prune`", "leaves only the members' PVCs"),
            Self::PvcExpand => ("`pvc expand`", "the file system grows in every pod"),
            Self::Rebuild => (
                "`rebuild`",
                "a table that only one member has is gone afterwards",
            ),
            Self::Restart => ("`restart`", "every pod is replaced"),
            Self::Switchover => (
                "`switchover`",
                "moves the primary, and moves it back. With Galera, it moves a Service that \
                 selects one member",
            ),
            Self::Grastate => (
                "`galera grastate`",
                "reads the files of all running members",
            ),
            Self::Recover => (
                "`galera recover`",
                "all servers are killed at once, without a saved view. The state UUID stays",
            ),
            Self::Bootstrap => (
                "`galera bootstrap`",
                "the set is scaled to 0, all pods stop at once, and `galera grastate` elects the member from their \
                 volumes. The state UUID stays",
            ),
            Self::Upgrade => (
                "`upgrade --partition`",
                "only the last pod gets the image, and then all. The imitations go from 10.11 to \
                 11.8, the others to another image of 11.8",
            ),
            Self::Failover => (
                "`failover`",
                "the primary shuts down, and cannot start until a replica is promoted. The trial \
                 then runs the commands that the plugin prints until the cluster is healthy, and \
                 moves the primary back",
            ),
        }
    }

    /// Whether the command has to work on this kind of cluster.
    #[must_use]
    pub fn applies_to(self, kind: ClusterKind) -> bool {
        match self {
            Self::Grastate | Self::Recover | Self::Bootstrap => kind == ClusterKind::Galera,
            Self::ScaleOut | Self::ScaleIn | Self::PvcPrune | Self::Rebuild | Self::Switchover => {
                kind != ClusterKind::Single
            }
            Self::Failover => kind == ClusterKind::Replication,
            _ => true,
        }
    }
}
