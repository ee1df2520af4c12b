//! What a trial changes in a cluster, or adds to a command, for the command to work.

use super::SupportColumn;
use crate::testing::shape::{ClusterKind, ClusterShape, ManifestSource, MariadbSeries};

/// A cell with a condition does not say "works".
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SupportCondition {
    SingleMemberService,
    ScaledToZero,
    BinaryLogs,
    ExternalRouting,
    ReplicasAsTarget,
    LtsSkip,
    NoAutoFailover,
    OddMembers,
}

impl SupportCondition {
    /// The notes of the page, in the order of their numbers.
    pub(super) const NOTES: [(Self, &'static str); 8] = [
        (
            Self::SingleMemberService,
            "You add a Service that selects one member.",
        ),
        (
            Self::ScaledToZero,
            "After a scale to 0, you add `--replicas`; the operator is suspended first instead.",
        ),
        (
            Self::BinaryLogs,
            "You enable `log_bin` and `log_slave_updates` on all servers.",
        ),
        (
            Self::ExternalRouting,
            "You add `--routing external`, and move the clients: no Service selects the primary.",
        ),
        (
            Self::ReplicasAsTarget,
            "You name the replicas' StatefulSet for `scale`, `pvc prune` and `upgrade --partition`.",
        ),
        (
            Self::LtsSkip,
            "You add `--allow-lts-skip`, because the trial goes from 10.11 to 11.8.",
        ),
        (Self::NoAutoFailover, "You switch `autoFailover` off."),
        (Self::OddMembers, "You scale to an odd number of members."),
    ];

    /// Whether the trial of `column` on `shape` runs under this condition.
    #[must_use]
    pub fn applies_to(self, shape: &ClusterShape, column: SupportColumn) -> bool {
        use ManifestSource::{Operator, Textbook, TwoSets};
        use SupportColumn::{
            Bootstrap, Failover, PvcPrune, ScaleIn, ScaleOut, Switchover, Upgrade,
        };

        let source = shape.source;
        let is_galera = shape.kind == ClusterKind::Galera;
        match (self, column) {
            (Self::SingleMemberService, Switchover) => is_galera && source != Operator,
            (Self::ScaledToZero, Bootstrap) => true,
            (Self::BinaryLogs, Switchover) | (Self::ExternalRouting, Switchover | Failover) => {
                source == Textbook
            }
            (Self::ReplicasAsTarget, ScaleOut | ScaleIn | PvcPrune | Upgrade) => source == TwoSets,
            (Self::LtsSkip, Upgrade) => is_galera && shape.version == MariadbSeries::V10_11,
            (Self::NoAutoFailover, Failover) => source == Operator,
            (Self::OddMembers, ScaleOut | ScaleIn) => is_galera && source == Operator,
            _ => false,
        }
    }
}
